//! Sealing, and knowing that a packet is of this start of its sender and of now.
//!
//! Every start of a daemon draws a random session. Its key is
//! HKDF-SHA256(salt: session, secret: authkey, info: protocol, cluster name, sender), its nonces
//! are a counter with a random salt: no key and nonce ever come together twice. Packets are sealed with
//! AES-256-GCM; the whole header is authenticated with them.
//!
//! A receiver takes packets of a session only after the session's owner has answered a challenge
//! that the receiver drew at random for it and uses once. So recorded packets of an earlier
//! start, of either side, are refused; recorded packets of this start by their counter.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, UnboundKey};
use ring::hkdf::{self, HKDF_SHA256};
use ring::rand::{SecureRandom, SystemRandom};

use super::header::{ClusterTag, HEADER, Header, Kind, Reject, Salt, SessionId, TAG, field};
use super::replay::ReplayWindow;
use super::twin::OtherSession;
use crate::config::{AuthKey, Keyring};
use crate::group::NodeId;
use crate::totem::{Incarnation, Time};

/// A hello's content: whether there is a challenge and an answer, and both.
const HELLO_CONTENT: usize = 2 + 2 * NONCE;
const NONCE: usize = 16;
/// How often a peer that has not answered yet is asked, and at most is answered.
const ASK_EVERY: Duration = Duration::from_millis(50);
const ANSWER_EVERY: Duration = Duration::from_millis(5);

/// How many replaced sessions of a peer are remembered.
const PAST: usize = 32;

type Secret = [u8; NONCE];

/// Fills bytes that nobody can guess. The simulation has its own, so that its runs can be repeated.
pub type Random = Box<dyn FnMut(&mut [u8]) -> std::io::Result<()> + Send>;

/// The random bytes of the system.
pub fn system_random() -> Random {
    let (random, start) = (SystemRandom::new(), Instant::now());
    Box::new(move |bytes| {
        random.fill(bytes).map_err(|_| std::io::Error::other("no random bytes"))?;
        // A kernel that is not told that its snapshot was restored repeats its random bytes for a while. The
        // nanosecond at which they are asked for differs even then.
        let time = start.elapsed().as_nanos().to_le_bytes();
        bytes.iter_mut().zip(time).for_each(|(byte, time)| *byte ^= time);
        Ok(())
    })
}

/// A packet that was opened, in place.
#[derive(Debug, PartialEq, Eq)]
pub struct Opened<'a> {
    /// Its sender.
    pub from: NodeId,
    /// The sender's start.
    pub incarnation: Incarnation,
    /// Grows with each packet of that start.
    pub number: u64,
    /// Its content.
    pub content: Content<'a>,
}

/// What was in a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// A packet of the ring.
    Ring(&'a [u8]),
    /// On which links the sender hears this node.
    Links(u8),
    /// A question that is to be answered at once on the same link.
    Ask(u32),
    /// The answer.
    Answer(u32),
    /// Was sent by multicast, and says whether the multicast packets of this node arrive at the sender.
    Beacon(bool),
    /// The sender has had packets of this session that this node has not sent yet: its memory was restored from a
    /// snapshot.
    Restored,
}

struct Session {
    id: SessionId,
    /// One for each accepted cluster key.
    keys: Vec<LessSafeKey>,
    window: ReplayWindow,
}

struct Peer {
    /// Sessions that a newer one has replaced. They are over, whoever still speaks in one.
    past: VecDeque<SessionId>,
    /// The last of these that has proved to be alive.
    twin: Option<SessionId>,
    other: Option<OtherSession>,
    /// What this peer must answer before a session of it is accepted.
    challenge: Secret,
    accepted: Option<Session>,
    ask_at: Time,
    /// When it was last asked because of packets of an unknown session, and when a challenge of it was last
    /// answered. Both are limited, and neither may use up the other: where both sides start at once, every
    /// question comes right behind such a packet.
    prompted_at: Option<Time>,
    answered_at: Option<Time>,
}

/// The sessions of this node and its peers.
pub struct Sessions {
    me: NodeId,
    secrets: Keyring,
    cluster: String,
    tag: ClusterTag,
    id: SessionId,
    key: LessSafeKey,
    counter: u64,
    salt: Salt,
    /// When the next peer that is not known yet is to be asked.
    next_ask: Option<Time>,
    random: Random,
    peers: BTreeMap<NodeId, Peer>,
    /// Sealed handshake packets that wait to be sent.
    hellos: Vec<(NodeId, Vec<u8>)>,
    acquainted: bool,
    /// Nodes of which two machines speak.
    twins: BTreeSet<NodeId>,
}

impl std::fmt::Debug for Sessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions").field("me", &self.me).finish_non_exhaustive()
    }
}

impl Sessions {
    /// A new session of this node.
    ///
    /// # Errors
    /// The system has no random bytes.
    pub fn new(
        me: NodeId,
        cluster: &str,
        secret: AuthKey,
        peers: impl Iterator<Item = NodeId>,
        mut random: Random,
    ) -> std::io::Result<Sessions> {
        let id = SessionId::marked(draw(&mut random)?);
        let key = derive(&secret, cluster, me, &id)
            .ok_or_else(|| std::io::Error::other("the key for packets cannot be derived"))?;
        let digest = ring::digest::digest(&ring::digest::SHA256, cluster.as_bytes());
        let tag = field(digest.as_ref(), 0);
        let mut sessions = Sessions {
            me,
            secrets: Keyring { current: secret, others: Vec::new() },
            cluster: cluster.to_owned(),
            tag,
            id,
            key,
            counter: 0,
            salt: Salt::default(),
            next_ask: None,
            random,
            peers: BTreeMap::new(),
            hellos: Vec::new(),
            acquainted: false,
            twins: BTreeSet::new(),
        };
        sessions.listen_to(&peers.collect())?;
        Ok(sessions)
    }

    /// Packets of these nodes are accepted from now on once they have proved themselves, and of no
    /// others.
    ///
    /// # Errors
    /// The system has no random bytes for a new one; nothing has changed.
    pub fn listen_to(&mut self, nodes: &BTreeSet<NodeId>) -> std::io::Result<()> {
        let mut new = BTreeMap::new();
        for node in nodes.iter().filter(|n| **n != self.me && !self.peers.contains_key(n)) {
            let peer = Peer {
                past: VecDeque::new(),
                twin: None,
                other: None,
                challenge: draw(&mut self.random)?,
                accepted: None,
                ask_at: Time::default(),
                prompted_at: None,
                answered_at: None,
            };
            new.insert(*node, peer);
        }
        self.peers.retain(|node, _| nodes.contains(node));
        self.peers.append(&mut new);
        self.survey_peers();
        Ok(())
    }

    /// Uses other cluster keys from now on. Sessions, counters and replay windows continue.
    pub fn set_keys(&mut self, secrets: Keyring) {
        // Derivation fails only for a key length that AES-256 does not have.
        let Some(key) = derive(&secrets.current, &self.cluster, self.me, &self.id) else { return };
        self.key = key;
        for (node, peer) in &mut self.peers {
            if let Some(session) = &mut peer.accepted {
                session.keys = derive_all(&secrets, &self.cluster, *node, &session.id);
            }
        }
        self.secrets = secrets;
    }

    /// Works out what would otherwise be asked of all peers for every packet.
    fn survey_peers(&mut self) {
        let unknown = self.peers.values().filter(|peer| peer.accepted.is_none());
        self.next_ask = unknown.map(|peer| peer.ask_at).min();
    }

    /// What this start of the node is called in the ring.
    pub fn incarnation(&self) -> Incarnation {
        incarnation(&self.id)
    }

    /// Whether packets of a node are accepted.
    pub fn knows(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.accepted.is_some())
    }

    /// Draws the salt for the next packets of the ring. Their contents must be fixed by now: then a snapshot that
    /// is taken before they are sealed can only repeat the very same packets.
    pub fn draw_salt(&mut self) {
        // Without random bytes the counter still keeps the nonces apart.
        self.salt = draw(&mut self.random).unwrap_or(self.salt);
    }

    /// Appends a sealed packet of the ring to `out`; see [`Sessions::draw_salt`].
    pub fn seal(&mut self, to: Option<NodeId>, body: &[u8], out: &mut Vec<u8>) {
        self.seal_kind(Kind::Data, to, true, body, out);
    }

    /// A sealed packet that says on which links a peer is heard.
    pub fn seal_links(&mut self, to: NodeId, links: u8) -> Vec<u8> {
        self.single(Kind::Links, Some(to), true, &[links])
    }

    /// A sealed question, or the answer to one.
    pub fn seal_echo(&mut self, to: NodeId, answer: bool, number: u32) -> Vec<u8> {
        let [a, b, c, d] = number.to_le_bytes();
        self.single(Kind::Echo, Some(to), true, &[u8::from(answer), a, b, c, d])
    }

    /// A sealed packet that says whose multicast packets arrive here.
    pub fn seal_beacon(&mut self, heard: impl Iterator<Item = NodeId>) -> Vec<u8> {
        let body: Vec<u8> = heard.flat_map(|node| node.0.to_le_bytes()).collect();
        self.single(Kind::Beacon, None, true, &body)
    }

    /// Tells a peer that is not heard how far it has counted. If it was restored from a snapshot, all that it sends
    /// looks like a recording, and only in this way can it find that out.
    pub fn tell_counter(&mut self, node: NodeId) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let accepted = peer.accepted.as_ref().map(|session| (session.id, session.window.highest()));
        // A session that has been replaced is over, whatever its counter.
        let replaced = peer.twin.take().map(|id| (id, u64::MAX));
        for (id, highest) in accepted.into_iter().chain(replaced) {
            let body = [id.0.as_slice(), &highest.to_le_bytes()].concat();
            let packet = self.single(Kind::Counted, Some(node), true, &body);
            self.hellos.push((node, packet));
        }
    }

    /// A sealed packet with a salt of its own.
    fn single(&mut self, kind: Kind, to: Option<NodeId>, salted: bool, body: &[u8]) -> Vec<u8> {
        self.draw_salt();
        let mut packet = Vec::with_capacity(HEADER + body.len() + TAG);
        self.seal_kind(kind, to, salted, body, &mut packet);
        packet
    }

    fn seal_kind(
        &mut self,
        kind: Kind,
        to: Option<NodeId>,
        salted: bool,
        body: &[u8],
        out: &mut Vec<u8>,
    ) {
        self.counter += 1;
        let salt = salted.then_some(self.salt);
        let header =
            Header { kind, from: self.me, to, session: self.id, salt, counter: self.counter };
        let start = out.len();
        out.extend_from_slice(&header.bytes(self.tag));
        out.extend_from_slice(body);
        let (head, content) = out[start..].split_at_mut(HEADER);
        let sealed = self.key.seal_in_place_separate_tag(header.nonce(), Aad::from(head), content);
        match sealed {
            Ok(tag) => out.extend_from_slice(tag.as_ref()),
            // Only a content of 64 GiB is too long; nothing unsealed may get out.
            Err(_) => out.truncate(start),
        }
    }

    /// Judges and opens a packet in place. A handshake's packet gives `None`.
    ///
    /// # Errors
    /// Why it was dropped.
    pub fn open<'a>(
        &mut self,
        packet: &'a mut [u8],
        now: Time,
    ) -> Result<Option<Opened<'a>>, Reject> {
        let header = Header::read(packet, self.tag)?;
        if header.to.is_some_and(|to| to != self.me) {
            return Err(Reject::Unlisted);
        }
        let Some(peer) = self.peers.get_mut(&header.from) else { return Err(Reject::Unlisted) };
        let (head, content) = packet.split_at_mut(HEADER);
        if let Some(session) = peer.accepted.as_mut().filter(|s| s.id == header.session) {
            session.window.age(now);
            if !session.window.is_new(header.counter) {
                return Err(Reject::Replayed);
            }
            let body = decrypt(&session.keys, &header, head, content)?;
            session.window.accept(header.counter);
            if header.kind == Kind::Hello {
                self.on_hello(&header, body, None, now);
                return Ok(None);
            }
            let Some(content) = self.content(header.kind, body) else { return Ok(None) };
            let incarnation = incarnation(&header.session);
            let (from, number) = (header.from, header.counter);
            return Ok(Some(Opened { from, incarnation, number, content }));
        }
        let keys = derive_all(&self.secrets, &self.cluster, header.from, &header.session);
        let body = decrypt(&keys, &header, head, content)?;
        if let Some(accepted) = &peer.accepted {
            let (id, counters) = (header.session, (header.counter, accepted.window.highest()));
            let other = peer.other.get_or_insert_with(|| OtherSession::new(id, counters, now));
            if other.observe(id, counters, now) {
                self.twins.insert(header.from);
            }
        }
        if header.kind == Kind::Hello {
            self.on_hello(&header, body, Some(keys), now);
            return Ok(None);
        }
        // A peer that has started anew, or a recording: it may prove which.
        self.prompt(&header, now);
        Err(Reject::Replayed)
    }

    /// What an authentic packet has to say, if anything.
    fn content<'a>(&self, kind: Kind, body: &'a [u8]) -> Option<Content<'a>> {
        Some(match (kind, body) {
            (Kind::Links, [links]) => Content::Links(*links),
            (Kind::Echo, [0, _, _, _, _]) => Content::Ask(u32::from_le_bytes(field(body, 1))),
            (Kind::Echo, [_, _, _, _, _]) => Content::Answer(u32::from_le_bytes(field(body, 1))),
            (Kind::Beacon, _) => {
                Content::Beacon(body.as_chunks().0.contains(&self.me.0.to_le_bytes()))
            }
            (Kind::Counted, _) => {
                let highest = body.strip_prefix(&self.id.0)?.try_into().ok()?;
                return (u64::from_le_bytes(highest) > self.counter).then_some(Content::Restored);
            }
            _ => Content::Ring(body),
        })
    }

    /// An authentic hello; `keys` are those of its session, if that is not accepted yet.
    fn on_hello(
        &mut self,
        header: &Header,
        body: &[u8],
        keys: Option<Vec<LessSafeKey>>,
        now: Time,
    ) {
        if body.len() != HELLO_CONTENT {
            return;
        }
        let secret = |flag: usize, at: usize| (body[flag] == 1).then(|| field::<NONCE>(body, at));
        let (theirs, answer) = (secret(0, 2), secret(1, 2 + NONCE));
        let Some(peer) = self.peers.get_mut(&header.from) else { return };
        if peer.past.contains(&header.session) {
            // It answers a challenge of now: this is no recording.
            if answer == Some(peer.challenge) {
                self.twins.insert(header.from);
                peer.twin = Some(header.session);
            }
            self.prompt(header, now);
            return;
        }
        if let (Some(keys), Some(answer)) = (keys, answer)
            && answer == peer.challenge
            && let Ok(next) = draw(&mut self.random)
        {
            peer.challenge = next;
            let window = ReplayWindow::after(header.counter);
            self.acquainted = true;
            if let Some(old) = peer.accepted.take() {
                peer.past.truncate(PAST - 1);
                peer.past.push_front(old.id);
                let counters = (old.window.highest(), header.counter);
                peer.other = Some(OtherSession::new(old.id, counters, now));
            }
            peer.accepted = Some(Session { id: header.session, keys, window });
        }
        if let Some(theirs) = theirs {
            let accepted = peer.accepted.as_ref().is_some_and(|s| s.id == header.session);
            let soon = |at: Time| now.since(at) < ANSWER_EVERY;
            if accepted || !peer.answered_at.is_some_and(soon) {
                peer.answered_at = Some(now);
                self.hello(header.from, header.session.takes_salt(), !accepted, Some(theirs));
            }
        }
        self.survey_peers();
    }

    /// Asks the sender of a packet to prove itself, not too often.
    fn prompt(&mut self, header: &Header, now: Time) {
        let Some(peer) = self.peers.get_mut(&header.from) else { return };
        if peer.prompted_at.is_none_or(|at| now.since(at) >= ANSWER_EVERY) {
            peer.prompted_at = Some(now);
            self.hello(header.from, header.session.takes_salt(), true, None);
        }
    }

    fn hello(&mut self, to: NodeId, salted: bool, ask: bool, theirs: Option<Secret>) {
        let Some(peer) = self.peers.get(&to) else { return };
        let mut content = [0; HELLO_CONTENT];
        if ask {
            content[0] = 1;
            content[2..2 + NONCE].copy_from_slice(&peer.challenge);
        }
        if let Some(theirs) = theirs {
            content[1] = 1;
            content[2 + NONCE..].copy_from_slice(&theirs);
        }
        let packet = self.single(Kind::Hello, Some(to), salted, &content);
        self.hellos.push((to, packet));
    }

    /// Asks those that are not known yet; when it must be called again.
    pub fn tick(&mut self, now: Time) -> Option<Time> {
        if self.next_ask.is_none_or(|at| now < at) {
            return self.next_ask;
        }
        let due: Vec<NodeId> = self
            .peers
            .iter_mut()
            .filter(|(_, peer)| peer.accepted.is_none() && now >= peer.ask_at)
            .map(|(node, peer)| {
                peer.ask_at = now + ASK_EVERY;
                *node
            })
            .collect();
        for node in due {
            self.hello(node, true, true, None);
        }
        self.survey_peers();
        self.next_ask
    }

    /// Whether a session was accepted since this was last asked.
    pub fn take_acquainted(&mut self) -> bool {
        std::mem::take(&mut self.acquainted)
    }

    /// Nodes whose number two machines were seen to use since this was last asked. The one that
    /// started first is not listened to any more.
    pub fn take_twins(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.twins)
    }

    /// Handshake packets to send now.
    pub fn take_hellos(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        std::mem::take(&mut self.hellos)
    }
}

fn incarnation(session: &SessionId) -> Incarnation {
    // Zero means: none was heard.
    Incarnation(u64::from_le_bytes(field(&session.0, 0)).max(1))
}

fn draw<const N: usize>(random: &mut Random) -> std::io::Result<[u8; N]> {
    let mut bytes = [0; N];
    random(&mut bytes)?;
    Ok(bytes)
}

/// Decrypts a packet in place with whichever key authenticates it.
fn decrypt<'a>(
    keys: &[LessSafeKey],
    header: &Header,
    head: &[u8],
    content: &'a mut [u8],
) -> Result<&'a [u8], Reject> {
    // A failed attempt overwrites the content. Outside a rotation there is no second attempt, and no copy.
    let sealed = (keys.len() > 1).then(|| content.to_vec());
    for key in keys {
        let opened = key.open_in_place(header.nonce(), Aad::from(head), content);
        if let Ok(length) = opened.map(|body| body.len()) {
            return Ok(&content[..length]);
        }
        if let Some(sealed) = &sealed {
            content.copy_from_slice(sealed);
        }
    }
    Err(Reject::Unauthentic(header.from))
}

fn derive_all(
    secrets: &Keyring,
    cluster: &str,
    sender: NodeId,
    session: &SessionId,
) -> Vec<LessSafeKey> {
    secrets.all().filter_map(|secret| derive(secret, cluster, sender, session)).collect()
}

fn derive(
    secret: &AuthKey,
    cluster: &str,
    sender: NodeId,
    session: &SessionId,
) -> Option<LessSafeKey> {
    let length = (cluster.len() as u64).to_le_bytes();
    let sender = sender.0.to_le_bytes();
    let info = [b"crm ring 1".as_slice(), &length, cluster.as_bytes(), &sender];
    let root = hkdf::Salt::new(HKDF_SHA256, &session.0).extract(secret.bytes());
    let key = root.expand(&info, &AES_256_GCM).ok()?;
    Some(LessSafeKey::new(UnboundKey::from(key)))
}

#[cfg(test)]
mod tests;
