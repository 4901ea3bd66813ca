//! The packets of the ring. The first byte is the kind, and numbers are little-endian.
//!
//! Decoding never panics, and allocates little more than the size of its input: every list is bounded by [`MAX_NODES`]
//! or [`MAX_RTR`].

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};

use super::types::{Incarnation, Seq};
use crate::group::{NodeId, RingId};
use crate::quorum::{Ballot, QuorumConfig};

/// The most nodes in a list.
pub const MAX_NODES: usize = 128;
/// The most retransmission requests in one token.
pub const MAX_RTR: usize = 64;
/// The compatibility level of the protocol, which nodes announce in their probes. A node of level 0 is too old to join.
pub const LEVEL: u8 = 1;
/// The size of a data packet without its payload, at most.
pub const DATA_OVERHEAD: usize = 1 + 12 + 8 + 4 + 1 + 20;

/// This bit is set in the attempt number of every join message.
const JOIN_MARK: u64 = 1 << 61;

/// The first byte of each packet.
mod kind {
    pub const PROBE: u8 = 1;
    pub const TOKEN: u8 = 2;
    pub const DATA: u8 = 3;
    pub const JOIN: u8 = 4;
    pub const COMMIT: u8 = 5;
    pub const WAKE: u8 = 6;
    pub const HELD: u8 = 7;
    pub const PART: u8 = 8;
}

/// A packet of the ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    /// A sign of life, for the failure detector.
    Probe(Probe),
    /// The regular token.
    Token(Token),
    /// Ordered messages.
    Data(Data),
    /// A proposal for the next ring.
    Join(Join),
    /// The commit token.
    Commit(CommitToken),
    /// Asks the representative to release the token that it holds.
    Wake(RingId),
    /// The representative has received the token with this `token_seq`, and holds it.
    Held(RingId, u64),
    /// A part of a commit token that is too large for one packet.
    Part(Part),
}

/// Reports the sender's ring, and whom it hears.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The sender's installed ring.
    pub ring: RingId,
    /// The sender is in the Operational state.
    pub operational: bool,
    /// The members of that ring, except for those that have restarted.
    pub members: Vec<NodeId>,
    /// One entry for each other node.
    pub contacts: Vec<Contact>,
    /// The number of further bytes, which bring a full-size probe to the largest packet size.
    pub padding: usize,
    /// The statement of the sender's quorum register. It is sent within the padding, if it fits.
    pub statement: Bytes,
    /// The sender's [`LEVEL`], in the last byte of the padding.
    pub level: u8,
}

impl Probe {
    /// Whether the probe is padded, and so has a level.
    pub fn is_full_size(&self) -> bool {
        self.padding > 0
    }
}

/// What a probe reports about one other node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The other node.
    pub node: NodeId,
    /// The time since the sender last heard it, at most [`Contact::NEVER`].
    pub age: Duration,
    /// It is not in the sender's ring, and the sender would take it in.
    pub accepted: bool,
    /// Its host refuses the sender's packets, because no process listens.
    pub refused: bool,
}

impl Contact {
    /// The largest age, which also stands for a node that has never been heard.
    pub const NEVER: Duration = Duration::from_millis(u32::MAX as u64);
}

/// The regular token: the right to broadcast. Most fields have their names from the paper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// Its ring.
    pub ring: RingId,
    /// Increases whenever the token is forwarded, so that a retransmitted copy can be recognized.
    pub token_seq: u64,
    /// The highest sequence number that any packet of this ring has.
    pub seq: Seq,
    /// "All received up to": no member is known to lack a packet up to this one.
    pub aru: Seq,
    /// The member that has set `aru` below `seq`.
    pub aru_id: Option<NodeId>,
    /// The flow control count: how many packets all members have sent in the latest rotation.
    pub fcc: u32,
    /// How many packets all members are waiting to send.
    pub backlog: u32,
    /// A member that cannot take new messages at present. No member orders any meanwhile.
    pub congested: Option<NodeId>,
    /// In Recovery, how many members have retransmitted all that they had to.
    pub recovered_members: u32,
    /// The token's `seq` when the last member had retransmitted its old packets. The ring is installed when all members
    /// have the packets up to this one.
    pub install_seq: Option<Seq>,
    /// The retransmission requests: packets that some member lacks.
    pub rtr: Vec<Seq>,
}

impl Token {
    /// The token with which a ring starts.
    pub fn first(ring: RingId) -> Token {
        Token {
            ring,
            token_seq: 1,
            seq: Seq(0),
            aru: Seq(0),
            aru_id: None,
            fcc: 0,
            backlog: 0,
            congested: None,
            recovered_members: 0,
            install_seq: None,
            rtr: Vec::new(),
        }
    }

    /// Records whether a member is congested. A member clears only its own mark.
    pub fn set_congested(&mut self, member: NodeId, is_congested: bool) {
        if is_congested {
            self.congested = Some(member);
        } else if self.congested == Some(member) {
            self.congested = None;
        }
    }
}

/// A packet of the total order: the paper's regular message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Data {
    /// Its ring.
    pub ring: RingId,
    /// Its sequence number.
    pub seq: Seq,
    /// The node whose messages it carries.
    pub sender: NodeId,
    /// Its old ring and its sequence number there, if Recovery retransmits it.
    pub recovered: Option<(RingId, Seq)>,
    /// Chunks of messages, see [`super::pack`].
    pub payload: Bytes,
}

/// A join message. The proposed members are `proc_set` without `fail_set`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// Increases whenever the sender's proposal changes. It is below 2^60.
    pub attempt: u64,
    /// It is encoded in the lowest bit of the word that holds `attempt`.
    pub sender_state: SenderState,
    /// The highest ring sequence number to which the sender has committed.
    pub ring_seq: u64,
    /// This is the farewell of a node that stops.
    pub leaving: bool,
    /// The nodes that the sender considers.
    pub proc_set: BTreeSet<NodeId>,
    /// Those of them that it excludes.
    pub fail_set: BTreeSet<NodeId>,
}

/// The state of the sender of a join message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SenderState {
    /// Its ring keeps working while it negotiates a merge.
    #[default]
    Operational,
    /// It has left its ring.
    Gather,
}

/// The commit token, which collects and distributes the states of a new ring's members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitToken {
    /// The new ring.
    pub ring: RingId,
    /// Increases whenever the token is forwarded.
    pub token_seq: u32,
    /// One for each member, in the order of their IDs.
    pub entries: Vec<CommitEntry>,
}

impl CommitToken {
    /// The members of the new ring.
    pub fn members(&self) -> BTreeSet<NodeId> {
        self.entries.iter().map(|entry| entry.node).collect()
    }
}

/// One member's entry in the commit token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitEntry {
    /// The member.
    pub node: NodeId,
    /// The member fills this in during the first rotation.
    pub state: Option<MemberState>,
}

/// What a member brings into a new ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberState {
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The ring that it comes from.
    pub old_ring: RingId,
    /// It has received all packets of that ring up to this one.
    pub aru: Seq,
    /// The highest packet of that ring that it has received.
    pub high_seq: Seq,
    /// How many packets it can take in one rotation.
    pub window_size: u32,
    /// Its vote on whether the new ring has quorum.
    pub ballot: Ballot,
}

/// A part of a commit token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// Its position among the parts, from 0.
    pub index: u8,
    /// The number of parts.
    pub count: u8,
    /// The commit token with some of its entries.
    pub token: CommitToken,
}

/// A packet is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// It ends too early.
    #[error("the packet is truncated")]
    Short,
    /// A kind, flag or count is out of range.
    #[error("the packet contains an invalid value")]
    Value,
}

impl From<TryGetError> for WireError {
    fn from(_: TryGetError) -> WireError {
        WireError::Short
    }
}

impl Packet {
    /// Whether these bytes begin as a [`Packet::Probe`].
    pub fn is_probe(bytes: &[u8]) -> bool {
        bytes.first() == Some(&kind::PROBE)
    }

    fn kind(&self) -> u8 {
        match self {
            Packet::Probe(_) => kind::PROBE,
            Packet::Token(_) => kind::TOKEN,
            Packet::Data(_) => kind::DATA,
            Packet::Join(_) => kind::JOIN,
            Packet::Commit(_) => kind::COMMIT,
            Packet::Wake(_) => kind::WAKE,
            Packet::Held(..) => kind::HELD,
            Packet::Part(_) => kind::PART,
        }
    }

    /// The packet's bytes.
    pub fn encode(&self) -> Bytes {
        let capacity = match self {
            Packet::Data(data) => data.payload.len() + DATA_OVERHEAD,
            _ => 128,
        };
        let mut out = BytesMut::with_capacity(capacity);

        out.put_u8(self.kind());
        match self {
            Packet::Probe(probe) => put_probe(&mut out, probe),
            Packet::Token(token) => put_token(&mut out, token),
            Packet::Data(data) => put_data(&mut out, data),
            Packet::Join(join) => put_join(&mut out, join),
            Packet::Commit(token) => put_commit(&mut out, token),
            Packet::Wake(ring) => put_ring(&mut out, *ring),
            Packet::Held(ring, token_seq) => {
                put_ring(&mut out, *ring);
                out.put_u64_le(*token_seq);
            }
            Packet::Part(part) => {
                out.put_slice(&[part.index, part.count]);
                put_commit(&mut out, &part.token);
            }
        }
        out.freeze()
    }

    /// Reads a packet. Its payload shares the memory of `bytes`.
    ///
    /// # Errors
    /// The packet is malformed.
    pub fn decode(mut bytes: Bytes) -> Result<Packet, WireError> {
        let input = &mut bytes;

        let packet = match input.try_get_u8()? {
            kind::PROBE => Packet::Probe(get_probe(input)?),
            kind::TOKEN => Packet::Token(get_token(input)?),
            kind::DATA => Packet::Data(get_data(input)?),
            kind::JOIN => Packet::Join(get_join(input)?),
            kind::COMMIT => Packet::Commit(get_commit(input)?),
            kind::WAKE => Packet::Wake(get_ring(input)?),
            kind::HELD => Packet::Held(get_ring(input)?, get_counter(input)?),
            kind::PART => Packet::Part(get_part(input)?),
            _ => return Err(WireError::Value),
        };

        if input.has_remaining() { Err(WireError::Value) } else { Ok(packet) }
    }
}

fn put_probe(out: &mut BytesMut, probe: &Probe) {
    put_ring(out, probe.ring);
    out.put_u8(u8::from(probe.operational));

    put_length(out, probe.members.len());
    for member in &probe.members {
        out.put_u32_le(member.0);
    }

    put_length(out, probe.contacts.len());
    for contact in &probe.contacts {
        out.put_u32_le(contact.node.0);
        out.put_u32_le(u32::try_from(contact.age.as_millis()).unwrap_or(u32::MAX));
        out.put_u8(u8::from(contact.accepted));
        out.put_u8(u8::from(contact.refused));
    }

    if probe.is_full_size() {
        put_padding(out, probe);
    }
}

/// The padding consists of the statement's length, the statement, zeros, and the level.
fn put_padding(out: &mut BytesMut, probe: &Probe) {
    let room = probe.padding - 1;
    let level_at = out.len() + room;

    if let Ok(length) = u16::try_from(probe.statement.len())
        && size_of::<u16>() + probe.statement.len() <= room
    {
        out.put_u16_le(length);
        out.put_slice(&probe.statement);
    }

    out.put_bytes(0, level_at - out.len());
    out.put_u8(probe.level);
}

fn get_probe(input: &mut Bytes) -> Result<Probe, WireError> {
    let ring = get_ring(input)?;
    let operational = get_bool(input)?;
    let members = get_list(input, MAX_NODES, get_node)?;
    let contacts = get_list(input, MAX_NODES, get_contact)?;

    let padding = input.split_to(input.len());
    let statement = statement_in(padding.clone());

    // The statement of an outdated node may fill the padding, and its last byte is then no level.
    let has_level = statement.is_empty() || size_of::<u16>() + statement.len() < padding.len();
    let level = padding.last().copied().filter(|_| has_level).unwrap_or(0);

    Ok(Probe { ring, operational, members, contacts, padding: padding.len(), statement, level })
}

fn get_contact(input: &mut Bytes) -> Result<Contact, WireError> {
    Ok(Contact {
        node: get_node(input)?,
        age: Duration::from_millis(u64::from(input.try_get_u32_le()?)),
        accepted: get_bool(input)?,
        refused: get_bool(input)?,
    })
}

fn statement_in(mut padding: Bytes) -> Bytes {
    match padding.try_get_u16_le().map(usize::from) {
        Ok(length) if length <= padding.len() => padding.split_to(length),
        _ => Bytes::new(),
    }
}

fn put_data(out: &mut BytesMut, data: &Data) {
    put_ring(out, data.ring);
    out.put_u64_le(data.seq.0);
    out.put_u32_le(data.sender.0);

    out.put_u8(u8::from(data.recovered.is_some()));
    if let Some((old_ring, old_seq)) = data.recovered {
        put_ring(out, old_ring);
        out.put_u64_le(old_seq.0);
    }

    out.put_slice(&data.payload);
}

fn get_data(input: &mut Bytes) -> Result<Data, WireError> {
    let ring = get_ring(input)?;
    let seq = Seq(get_counter(input)?);
    let sender = get_node(input)?;

    let is_recovered = get_bool(input)?;
    let recovered =
        if is_recovered { Some((get_ring(input)?, Seq(get_counter(input)?))) } else { None };

    let payload = input.split_to(input.len());
    Ok(Data { ring, seq, sender, recovered, payload })
}

fn get_part(input: &mut Bytes) -> Result<Part, WireError> {
    let index = input.try_get_u8()?;
    let count = input.try_get_u8()?;
    if index >= count || usize::from(count) > MAX_NODES {
        return Err(WireError::Value);
    }

    Ok(Part { index, count, token: get_commit(input)? })
}

fn put_token(out: &mut BytesMut, token: &Token) {
    put_ring(out, token.ring);
    out.put_u64_le(token.token_seq);
    out.put_u64_le(token.seq.0);
    out.put_u64_le(token.aru.0);
    out.put_u32_le(token.aru_id.map_or(0, |node| node.0));
    out.put_u32_le(token.fcc);
    out.put_u32_le(token.backlog);
    out.put_u32_le(token.congested.map_or(0, |node| node.0));
    out.put_u32_le(token.recovered_members);
    out.put_u64_le(token.install_seq.map_or(u64::MAX, |seq| seq.0));
    put_length(out, token.rtr.len());
    for seq in &token.rtr {
        out.put_u64_le(seq.0);
    }
}

fn get_token(input: &mut Bytes) -> Result<Token, WireError> {
    let node = |id: u32| (id != 0).then_some(NodeId(id));
    Ok(Token {
        ring: get_ring(input)?,
        token_seq: get_counter(input)?,
        seq: Seq(get_counter(input)?),
        aru: Seq(get_counter(input)?),
        aru_id: node(input.try_get_u32_le()?),
        fcc: get_small_counter(input)?,
        backlog: get_small_counter(input)?,
        congested: node(input.try_get_u32_le()?),
        recovered_members: get_small_counter(input)?,
        install_seq: Some(input.try_get_u64_le()?).filter(|seq| *seq != u64::MAX).map(Seq),
        rtr: get_list(input, MAX_RTR, |input| Ok(Seq(get_counter(input)?)))?,
    })
}

fn put_join(out: &mut BytesMut, join: &Join) {
    let is_gathering = join.sender_state == SenderState::Gather;
    out.put_u64_le(JOIN_MARK | (join.attempt << 1) | u64::from(is_gathering));

    out.put_u64_le(join.ring_seq);
    out.put_u8(u8::from(join.leaving));
    put_set(out, &join.proc_set);
    put_set(out, &join.fail_set);
}

fn get_join(input: &mut Bytes) -> Result<Join, WireError> {
    let word = get_counter(input)?;
    if word & JOIN_MARK == 0 {
        return Err(WireError::Value);
    }

    Ok(Join {
        attempt: (word & !JOIN_MARK) >> 1,
        sender_state: if word & 1 == 1 { SenderState::Gather } else { SenderState::Operational },
        ring_seq: get_counter(input)?,
        leaving: get_bool(input)?,
        proc_set: get_set(input)?,
        fail_set: get_set(input)?,
    })
}

fn put_commit(out: &mut BytesMut, token: &CommitToken) {
    put_ring(out, token.ring);
    out.put_u32_le(token.token_seq);
    put_length(out, token.entries.len());
    for entry in &token.entries {
        put_entry(out, entry);
    }
}

fn get_commit(input: &mut Bytes) -> Result<CommitToken, WireError> {
    Ok(CommitToken {
        ring: get_ring(input)?,
        token_seq: get_small_counter(input)?,
        entries: get_list(input, MAX_NODES, get_entry)?,
    })
}

fn put_entry(out: &mut BytesMut, entry: &CommitEntry) {
    out.put_u32_le(entry.node.0);
    out.put_u8(u8::from(entry.state.is_some()));

    let Some(state) = entry.state else { return };
    out.put_u64_le(state.incarnation.0);
    put_ring(out, state.old_ring);
    out.put_u64_le(state.aru.0);
    out.put_u64_le(state.high_seq.0);
    out.put_u32_le(state.window_size);
    out.put_u32_le(state.ballot.votes);
    out.put_u32_le(state.ballot.config.expected_votes);
    out.put_u8(u8::from(state.ballot.config.two_node));
    out.put_u8(u8::from(state.ballot.config.wait_for_all));
    out.put_u8(u8::from(state.ballot.seen_all));
}

fn get_entry(input: &mut Bytes) -> Result<CommitEntry, WireError> {
    let node = get_node(input)?;
    if !get_bool(input)? {
        return Ok(CommitEntry { node, state: None });
    }

    let state = MemberState {
        incarnation: Incarnation(input.try_get_u64_le()?),
        old_ring: get_ring(input)?,
        aru: Seq(get_counter(input)?),
        high_seq: Seq(get_counter(input)?),
        window_size: get_small_counter(input)?,
        ballot: Ballot {
            votes: input.try_get_u32_le()?,
            config: QuorumConfig {
                expected_votes: input.try_get_u32_le()?,
                two_node: get_bool(input)?,
                wait_for_all: get_bool(input)?,
            },
            seen_all: get_bool(input)?,
        },
    };
    Ok(CommitEntry { node, state: Some(state) })
}

fn get_node(input: &mut Bytes) -> Result<NodeId, WireError> {
    Ok(NodeId(input.try_get_u32_le()?))
}

fn put_ring(out: &mut BytesMut, ring: RingId) {
    out.put_u64_le(ring.seq);
    out.put_u32_le(ring.representative.0);
}

fn get_ring(input: &mut Bytes) -> Result<RingId, WireError> {
    Ok(RingId { seq: get_counter(input)?, representative: get_node(input)? })
}

/// Reads a counter. No real one comes near the end of its range, and refusing such values keeps sums from overflowing.
fn get_counter(input: &mut Bytes) -> Result<u64, WireError> {
    Some(input.try_get_u64_le()?).filter(|n| *n < 1 << 62).ok_or(WireError::Value)
}

/// As [`get_counter`], for 32 bits.
fn get_small_counter(input: &mut Bytes) -> Result<u32, WireError> {
    Some(input.try_get_u32_le()?).filter(|n| *n < 1 << 30).ok_or(WireError::Value)
}

fn get_bool(input: &mut Bytes) -> Result<bool, WireError> {
    match input.try_get_u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(WireError::Value),
    }
}

fn put_length(out: &mut BytesMut, count: usize) {
    debug_assert!(count <= usize::from(u8::MAX), "lists on the wire are short");
    out.put_u8(count as u8);
}

fn get_list<T>(
    input: &mut Bytes,
    limit: usize,
    get: impl Fn(&mut Bytes) -> Result<T, WireError>,
) -> Result<Vec<T>, WireError> {
    let count = usize::from(input.try_get_u8()?);
    if count > limit {
        return Err(WireError::Value);
    }

    let mut list = Vec::with_capacity(count);
    for _ in 0..count {
        list.push(get(input)?);
    }
    Ok(list)
}

fn put_set(out: &mut BytesMut, set: &BTreeSet<NodeId>) {
    put_length(out, set.len());
    for node in set {
        out.put_u32_le(node.0);
    }
}

fn get_set(input: &mut Bytes) -> Result<BTreeSet<NodeId>, WireError> {
    let list = get_list(input, MAX_NODES, get_node)?;
    Ok(list.into_iter().collect())
}

#[cfg(test)]
mod tests;
