//! Sessions: encrypting packets, and proving that they come from a running daemon and not from a recording.
//!
//! Every start of a daemon draws a random session ID. The session's key is HKDF-SHA256(salt: session ID, secret: cluster
//! key, info: protocol, cluster name, sender). Packets are *sealed* with AES-256-GCM, which also authenticates the header.
//! The nonce is a counter with a random salt, so it never repeats under one key.
//!
//! A receiver accepts a session only after a handshake of *hello* packets, in which the session's owner answers a
//! random challenge that is used once. That rejects recordings from before the latest start of either side. The
//! counter rejects later ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use ring::aead::{Aad, LessSafeKey};
use ring::rand::{SecureRandom, SystemRandom};

use super::header::{ClusterTag, HEADER, Header, Kind, Reject, Salt, SessionId, TAG, field};
use super::hello::{Boot, Challenge, Hello};
use super::keys::{decrypt, derive, derive_all};
use super::replay::ReplayWindow;
use super::twin::Claimants;
use crate::config::{AuthKey, Keyring};
use crate::group::NodeId;
use crate::totem::{Incarnation, Time};

/// The interval between challenges to a peer that has no accepted session.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// The shortest interval between replies to packets of a session that is not accepted.
const ANSWER_EVERY: Duration = Duration::from_millis(5);

/// How many replaced sessions of a peer are remembered.
const PAST: usize = 32;

/// A source of unpredictable bytes. The simulation has its own, so that its runs can be repeated.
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

/// A packet that has been authenticated, and decrypted in place.
#[derive(Debug, PartialEq, Eq)]
pub struct Opened<'a> {
    /// Its sender.
    pub from: NodeId,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// Increases with each packet of that incarnation.
    pub number: u64,
    /// Its content.
    pub content: Content<'a>,
}

/// The content of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// A packet of the ring.
    Ring(&'a [u8]),
    /// On which links the sender hears this node.
    Links(u8),
    /// An echo request, which is to be answered at once on the same link.
    Ask(u32),
    /// An echo reply.
    Answer(u32),
    /// A multicast beacon, which reports whether the multicast packets of this node arrive at its sender.
    Beacon(bool),
    /// The sender has had packets of this session that this node has not sent yet: its memory was restored from a
    /// snapshot.
    Restored,
    /// The sender refuses this session, because it hears another machine with the same node ID.
    Refused,
}

struct Session {
    id: SessionId,
    /// One for each accepted cluster key.
    keys: Vec<LessSafeKey>,
    window: ReplayWindow,
}

struct Peer {
    /// Sessions that a newer one has replaced. They are never accepted again.
    past: VecDeque<SessionId>,
    /// The last of these that has answered a challenge, and so runs again.
    revived: Option<SessionId>,
    claimants: Claimants,
    /// What this peer must answer before a session of it is accepted.
    challenge: Challenge,
    accepted: Option<Session>,
    /// When it is challenged next, while it has no accepted session.
    ask_at: Time,
    /// When a packet of an unknown session last caused a challenge, and when a challenge of the peer was last answered.
    /// The rates are limited separately: if both sides start at once, each challenge directly follows such a packet.
    prompted_at: Option<Time>,
    answered_at: Option<Time>,
}

impl Peer {
    /// Accepts the session of this hello, which replaces any earlier one.
    fn accept(&mut self, hello: &Header, boot: Boot, keys: Vec<LessSafeKey>, now: Time) {
        if let Some(replaced) = self.accepted.take() {
            self.past.truncate(PAST - 1);
            self.past.push_front(replaced.id);
        }
        self.claimants.on_accepted(boot, now);

        let window = ReplayWindow::after(hello.counter);
        self.accepted = Some(Session { id: hello.session, keys, window });
    }
}

/// The sessions of this node and its peers.
pub struct Sessions {
    me: NodeId,
    boot: Boot,
    secrets: Keyring,
    cluster: String,
    tag: ClusterTag,
    id: SessionId,
    key: LessSafeKey,
    counter: u64,
    salt: Salt,
    /// The earliest `ask_at` of the peers without an accepted session.
    next_ask: Option<Time>,
    random: Random,
    peers: BTreeMap<NodeId, Peer>,
    /// Sealed handshake packets that wait to be sent.
    hellos: Vec<(NodeId, Vec<u8>)>,
    /// A session has been accepted since [`Sessions::take_acquainted`].
    acquainted: bool,
    /// The nodes whose ID two machines use.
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
        boot: Boot,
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
            boot,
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

    /// Sets the peers. Each is accepted after its handshake, and packets of all other nodes are rejected.
    ///
    /// # Errors
    /// The system has no random bytes for a new one; nothing has changed.
    pub fn listen_to(&mut self, nodes: &BTreeSet<NodeId>) -> std::io::Result<()> {
        let mut new = BTreeMap::new();
        for node in nodes.iter().filter(|n| **n != self.me && !self.peers.contains_key(n)) {
            let peer = Peer {
                past: VecDeque::new(),
                revived: None,
                claimants: Claimants::default(),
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
        self.schedule_challenges();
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

    /// Updates `next_ask`, so that [`Sessions::tick`] need not look at every peer.
    fn schedule_challenges(&mut self) {
        let unknown = self.peers.values().filter(|peer| peer.accepted.is_none());
        self.next_ask = unknown.map(|peer| peer.ask_at).min();
    }

    /// This daemon's incarnation in the ring.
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

    /// A sealed packet that reports on which links a peer is heard.
    pub fn seal_links(&mut self, to: NodeId, links: u8) -> Vec<u8> {
        self.seal_single(Kind::Links, Some(to), true, &[links])
    }

    /// A sealed echo request, or the answer to one.
    pub fn seal_echo(&mut self, to: NodeId, answer: bool, number: u32) -> Vec<u8> {
        let [a, b, c, d] = number.to_le_bytes();
        self.seal_single(Kind::Echo, Some(to), true, &[u8::from(answer), a, b, c, d])
    }

    /// A sealed beacon, which lists whose multicast packets arrive here.
    pub fn seal_beacon(&mut self, heard: impl Iterator<Item = NodeId>) -> Vec<u8> {
        let body: Vec<u8> = heard.flat_map(|node| node.0.to_le_bytes()).collect();
        self.seal_single(Kind::Beacon, None, true, &body)
    }

    /// A sealed notice that this session is refused, and still runs.
    pub fn seal_refused(&mut self, to: NodeId) -> Vec<u8> {
        let id = self.id;
        self.seal_single(Kind::Refused, Some(to), true, &id.0)
    }

    /// Sends a silent peer the highest counter that has been received from it. If it was restored from a snapshot, all
    /// its packets are rejected as replays, and it has no other way to detect that.
    pub fn tell_counter(&mut self, node: NodeId) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let accepted = peer.accepted.as_ref().map(|session| (session.id, session.window.highest()));
        // A session that has been replaced is over, whatever its counter.
        let replaced = peer.revived.take().map(|id| (id, u64::MAX));

        for (id, highest) in accepted.into_iter().chain(replaced) {
            let body = [id.0.as_slice(), &highest.to_le_bytes()].concat();
            let packet = self.seal_single(Kind::Counted, Some(node), true, &body);
            self.hellos.push((node, packet));
        }
    }

    /// A sealed packet with a salt of its own.
    fn seal_single(
        &mut self,
        kind: Kind,
        to: Option<NodeId>,
        salted: bool,
        body: &[u8],
    ) -> Vec<u8> {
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

    /// Authenticates a packet and decrypts it in place. Returns `None` if it has no content for the caller.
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
        let (head, sealed) = packet.split_at_mut(HEADER);

        let Some(session) = peer.accepted.as_mut().filter(|it| it.id == header.session) else {
            self.open_unaccepted(&header, head, sealed, now)?;
            return Ok(None);
        };

        // Only an authentic packet may use up its counter.
        session.window.age(now);
        if !session.window.is_new(header.counter) {
            return Err(Reject::Replayed);
        }
        let body = decrypt(&session.keys, &header, head, sealed)?;
        session.window.accept(header.counter);

        // A session that another peer has refused must not keep the original out.
        if is_notice_of_refusal(&header, body) {
            self.twins.insert(header.from);
        } else if session.window.highest() == header.counter {
            peer.claimants.on_holder_packet(now);
        }

        if header.kind == Kind::Hello {
            self.on_hello(&header, body, None, now);
            return Ok(None);
        }

        Ok(self.content(header.kind, body).map(|content| Opened {
            from: header.from,
            incarnation: incarnation(&header.session),
            number: header.counter,
            content,
        }))
    }

    /// Handles a packet of a session that is not accepted. Only a hello is valid there.
    fn open_unaccepted(
        &mut self,
        header: &Header,
        head: &[u8],
        sealed: &mut [u8],
        now: Time,
    ) -> Result<(), Reject> {
        let keys = derive_all(&self.secrets, &self.cluster, header.from, &header.session);
        let body = decrypt(&keys, header, head, sealed)?;
        if is_notice_of_refusal(header, body) {
            self.twins.insert(header.from);
            return Ok(());
        }
        self.check_for_twin(header, body, now);

        if header.kind == Kind::Hello {
            self.on_hello(header, body, Some(keys), now);
            return Ok(());
        }

        // This is a peer that has restarted, or a recording. Only the former can answer a challenge.
        self.prompt(header, now);
        Err(Reject::Replayed)
    }

    /// Refuses the session of this packet if it keeps counting beside the accepted one.
    fn check_for_twin(&mut self, header: &Header, body: &[u8], now: Time) {
        let Some(peer) = self.peers.get_mut(&header.from) else { return };

        // A replaced session that still runs is on a second machine, whatever its boot is.
        let names_boot = header.kind == Kind::Hello && !peer.past.contains(&header.session);
        let boot = Hello::read_boot(body).filter(|_| names_boot);
        if !peer.claimants.on_contender_packet(header.session, header.counter, boot, now) {
            return;
        }

        self.twins.insert(header.from);
        let refusal = self.seal_single(Kind::Refused, Some(header.from), true, &header.session.0);
        self.hellos.push((header.from, refusal));
    }

    /// Interprets the body of an authentic packet. Returns `None` if it needs no action.
    fn content<'a>(&self, kind: Kind, body: &'a [u8]) -> Option<Content<'a>> {
        match (kind, body) {
            (Kind::Links, [links]) => Some(Content::Links(*links)),
            (Kind::Echo, &[is_answer, a, b, c, d]) => {
                let number = u32::from_le_bytes([a, b, c, d]);
                Some(if is_answer == 0 { Content::Ask(number) } else { Content::Answer(number) })
            }
            (Kind::Beacon, _) => {
                let (heard, _) = body.as_chunks();
                Some(Content::Beacon(heard.contains(&self.me.0.to_le_bytes())))
            }
            (Kind::Refused, _) => (body == self.id.0).then_some(Content::Refused),
            (Kind::Counted, _) => {
                let highest = body.strip_prefix(&self.id.0)?.try_into().ok()?;
                (u64::from_le_bytes(highest) > self.counter).then_some(Content::Restored)
            }
            _ => Some(Content::Ring(body)),
        }
    }

    /// Handles an authentic hello. `keys` are those of its session, if that is not accepted yet.
    fn on_hello(
        &mut self,
        header: &Header,
        body: &[u8],
        keys: Option<Vec<LessSafeKey>>,
        now: Time,
    ) {
        let Some((hello, boot)) = Hello::read(body).zip(Hello::read_boot(body)) else { return };
        let Some(peer) = self.peers.get_mut(&header.from) else { return };
        let is_live = hello.answers(&peer.challenge);

        // A replaced session that is still live was restored from a snapshot, or runs on a second machine.
        if peer.past.contains(&header.session) {
            if is_live {
                peer.revived = Some(header.session);
            }
            self.prompt(header, now);
            return;
        }

        if is_live
            && let Some(keys) = keys
            && let Ok(next_challenge) = draw(&mut self.random)
        {
            peer.challenge = next_challenge;
            if peer.claimants.admits(header.session, boot, now) {
                peer.accept(header, boot, keys, now);
                self.acquainted = true;
            }
        }

        if let Some(their_challenge) = hello.challenge {
            let is_accepted = peer.accepted.as_ref().is_some_and(|it| it.id == header.session);
            let may_answer = peer.answered_at.is_none_or(|at| now.since(at) >= ANSWER_EVERY);

            if is_accepted || may_answer {
                peer.answered_at = Some(now);
                let challenge = (!is_accepted).then_some(peer.challenge);
                let reply = Hello { challenge, answer: Some(their_challenge) };
                self.queue_hello(header.from, reply, header.session.takes_salt());
            }
        }
        self.schedule_challenges();
    }

    /// Challenges the sender of a packet, at a limited rate.
    fn prompt(&mut self, header: &Header, now: Time) {
        let Some(peer) = self.peers.get_mut(&header.from) else { return };

        if peer.prompted_at.is_none_or(|at| now.since(at) >= ANSWER_EVERY) {
            peer.prompted_at = Some(now);
            let hello = Hello { challenge: Some(peer.challenge), answer: None };
            self.queue_hello(header.from, hello, header.session.takes_salt());
        }
    }

    fn queue_hello(&mut self, to: NodeId, hello: Hello, salted: bool) {
        let packet = self.seal_single(Kind::Hello, Some(to), salted, &hello.bytes(self.boot));
        self.hellos.push((to, packet));
    }

    /// Challenges the peers that have no accepted session. Returns when it must be called again.
    pub fn tick(&mut self, now: Time) -> Option<Time> {
        if self.next_ask.is_none_or(|at| now < at) {
            return self.next_ask;
        }

        let mut due = Vec::new();
        for (&node, peer) in &mut self.peers {
            if peer.accepted.is_none() && now >= peer.ask_at {
                peer.ask_at = now + ASK_EVERY;
                due.push((node, Hello { challenge: Some(peer.challenge), answer: None }));
            }
        }
        for (node, hello) in due {
            self.queue_hello(node, hello, true);
        }

        self.schedule_challenges();
        self.next_ask
    }

    /// Whether a session has been accepted since the last call.
    pub fn take_acquainted(&mut self) -> bool {
        std::mem::take(&mut self.acquainted)
    }

    /// The nodes whose ID two machines have used since the last call.
    pub fn take_twins(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.twins)
    }

    /// Handshake packets to send now.
    pub fn take_hellos(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        std::mem::take(&mut self.hellos)
    }
}

/// Whether the sender of a packet reports that its own session is refused.
fn is_notice_of_refusal(header: &Header, body: &[u8]) -> bool {
    header.kind == Kind::Refused && body == header.session.0
}

fn incarnation(session: &SessionId) -> Incarnation {
    // Zero stands for a node that has never been heard.
    Incarnation(u64::from_le_bytes(field(&session.0, 0)).max(1))
}

fn draw<const N: usize>(random: &mut Random) -> std::io::Result<[u8; N]> {
    let mut bytes = [0; N];
    random(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
