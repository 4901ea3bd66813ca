//! The server's decisions: who is connected, which partition of each cluster has the vote, and how it
//! is handed over.
//!
//! Whatever algorithm a cluster has, its vote is in one partition at a time: it is taken from the old
//! one, every node of that confirms, and only then the new one gets it. Of a node that is gone without
//! a word the server waits until its claim has run out, which no node keeps longer than for
//! [`CLAIM`] times its interval after its last message.
//!
//! A state machine: messages, connections and the time go in, [`Output`]s come out.

mod choice;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crm_messaging::group::NodeId;

use crate::wire::{
    Algorithm, Heuristics, Kind, LARGEST, ListKind, Message, Refusal, Tag, TieBreaker, Tls, Vote,
};
use choice::{Choice, Seat};
pub use status::{ClusterStatus, NodeStatus};

/// Who has not introduced itself for so long is disconnected.
const INTRODUCTION: Duration = Duration::from_secs(10);
/// Intervals that a client may ask for; those of corosync-qnetd.
const INTERVALS: std::ops::RangeInclusive<u32> = 1_000..=120_000;
/// After so many tenths of its interval without a message a client is gone; as corosync-qnetd.
const SILENCE: u32 = 15;
/// After so many tenths of its interval without the server no client claims the vote: corosync's
/// votequorum waits for `timeout`, which is 1.25 intervals.
const CLAIM: u32 = 13;
/// A cluster's name and a list of its nodes.
const LONGEST_NAME: usize = 255;
const MOST_NODES: usize = 128;

/// A connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// What clients must bring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Whether TLS is there.
    pub tls: Tls,
    /// With TLS, clients need a certificate with their cluster's name.
    pub client_certificate: bool,
}

/// What is to be done for a client.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Send it a message.
    Send(ClientId, Message),
    /// Begin TLS with it, then call [`Server::secured`].
    StartTls(ClientId),
    /// Disconnect it after everything was sent, and say why. It is forgotten already.
    Close(ClientId, String),
}

/// A client that has introduced itself.
#[derive(Debug)]
struct Member {
    cluster: String,
    interval: Duration,
    seat: Seat,
    /// The last vote info, and whether its answer is missing.
    told: u32,
    unanswered: Option<Vote>,
    /// What it was told last, and the last yes or no.
    vote: Option<Vote>,
    verdict: Option<Vote>,
    config_version: Option<u64>,
}

#[derive(Debug)]
struct Client {
    address: String,
    /// The cluster that it has named.
    name: Option<String>,
    /// TLS has begun; with the name in its certificate.
    secured: Option<Option<String>>,
    since: Instant,
    heard: Instant,
    member: Option<Member>,
}

/// What the server knows about a cluster beside its connected nodes.
#[derive(Debug)]
struct Cluster {
    algorithm: Algorithm,
    /// Who shall have the vote.
    chosen: BTreeSet<NodeId>,
    /// The vote is being taken from the others; then the chosen ones get it.
    handing_over: bool,
    /// Nodes that are gone with the vote, and when their claim has run out.
    gone: BTreeMap<NodeId, Instant>,
}

/// See the module.
#[derive(Debug)]
pub struct Server {
    rules: Rules,
    clients: BTreeMap<ClientId, Client>,
    clusters: BTreeMap<String, Cluster>,
    outputs: Vec<Output>,
}

impl Server {
    /// Without clients.
    pub fn new(rules: Rules) -> Server {
        Server { rules, clients: BTreeMap::new(), clusters: BTreeMap::new(), outputs: Vec::new() }
    }

    /// What is to be done, in order; empties the list.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Somebody has connected.
    pub fn connected(&mut self, id: ClientId, address: String, now: Instant) {
        let (since, heard) = (now, now);
        let client = Client { address, name: None, secured: None, since, heard, member: None };
        self.clients.insert(id, client);
    }

    /// TLS stands; `certificate` is the name in the client's certificate, which was checked.
    pub fn secured(&mut self, id: ClientId, certificate: Option<String>) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.secured = Some(certificate);
        }
    }

    /// The connection is over.
    pub fn disconnected(&mut self, id: ClientId, now: Instant) {
        let Some(Client { heard, member: Some(member), .. }) = self.clients.remove(&id) else {
            return;
        };
        let Some(cluster) = self.clusters.get_mut(&member.cluster) else { return };
        if member.seat.holds {
            cluster.gone.insert(member.seat.node, heard + member.interval * CLAIM / 10);
        }
        self.decide(&member.cluster, now);
        self.forget(&member.cluster, now);
    }

    /// A cluster of which nobody is connected and nobody may claim anything.
    fn forget(&mut self, name: &str, now: Instant) {
        let empty = self.seats(name).is_empty();
        self.clusters
            .retain(|n, c| n != name || !empty || c.gone.values().any(|until| *until > now));
    }

    /// What came in cannot be read.
    pub fn malformed(&mut self, id: ClientId, why: &str, now: Instant) {
        self.refuse(id, None, Refusal::Malformed);
        self.close(id, format!("it sends nonsense: {why}"), now);
    }

    /// Disconnects the oldest client that has not registered as a cluster node, preferring one that has sent nothing.
    /// Returns whether there was one.
    pub fn evict_unregistered(&mut self, now: Instant) -> bool {
        let unregistered = self.clients.iter().filter(|(_, client)| client.member.is_none());
        let victim = unregistered.min_by_key(|(id, client)| (client.name.is_some(), **id));
        let Some(id) = victim.map(|(id, _)| *id) else { return false };
        self.close(id, "it has not registered, and the server is full".to_owned(), now);
        true
    }

    fn close(&mut self, id: ClientId, why: String, now: Instant) {
        if self.clients.contains_key(&id) {
            self.outputs.push(Output::Close(id, why));
            self.disconnected(id, now);
        }
    }

    fn refuse(&mut self, id: ClientId, sequence: Option<u32>, error: Refusal) {
        let error = Some(error);
        self.send(id, Message { sequence, error, ..Message::new(Kind::ServerError) });
    }

    fn send(&mut self, id: ClientId, message: Message) {
        self.outputs.push(Output::Send(id, message));
    }

    /// A client has sent a message.
    pub fn message(&mut self, id: ClientId, message: Message, now: Instant) {
        let proven = self.is_proven(id);
        let Some(client) = self.clients.get_mut(&id) else { return };
        client.heard = now;
        let done = match message.kind {
            Kind::Preinit => self.preinit(id, &message),
            Kind::StartTls if self.rules.tls == Tls::Unsupported => Err(Refusal::Unexpected),
            Kind::StartTls if client.name.is_none() => Err(Refusal::PreinitRequired),
            Kind::StartTls if client.secured.is_some() => Err(Refusal::Unexpected),
            Kind::StartTls => {
                self.outputs.push(Output::StartTls(id));
                Ok(())
            }
            _ if self.rules.tls == Tls::Required && client.secured.is_none() => {
                Err(Refusal::TlsRequired)
            }
            _ if !proven => {
                let why = "its certificate does not have the name of its cluster";
                return self.close(id, why.to_owned(), now);
            }
            Kind::Init => self.init(id, &message),
            Kind::PreinitReply
            | Kind::InitReply
            | Kind::ServerError
            | Kind::SetOptionReply
            | Kind::EchoReply
            | Kind::NodeListReply
            | Kind::AskForVoteReply
            | Kind::VoteInfo
            | Kind::HeuristicsChangeReply => Err(Refusal::Unexpected),
            _ if client.member.is_none() => Err(Refusal::InitRequired),
            Kind::SetOption => self.set_option(id, &message),
            Kind::EchoRequest => {
                self.send(id, Message { kind: Kind::EchoReply, ..message.clone() });
                Ok(())
            }
            _ if message.sequence.is_none() => Err(Refusal::OptionMissing),
            Kind::NodeList => self.node_list(id, &message, now),
            Kind::AskForVote => self.ask_for_vote(id, &message, now),
            Kind::VoteInfoReply => {
                self.vote_taken(id, &message, now);
                Ok(())
            }
            Kind::HeuristicsChange => self.heuristics(id, &message, now),
        };
        if let Err(error) = done {
            self.refuse(id, message.sequence, error);
        }
    }

    /// With TLS a client belongs to the cluster that its certificate names.
    fn is_proven(&self, id: ClientId) -> bool {
        let Some(client) = self.clients.get(&id) else { return false };
        match &client.secured {
            Some(certificate) if self.rules.client_certificate => *certificate == client.name,
            _ => true,
        }
    }

    fn preinit(&mut self, id: ClientId, message: &Message) -> Result<(), Refusal> {
        let name = message.cluster_name.clone().filter(|name| !name.is_empty());
        let name = name.ok_or(Refusal::OptionMissing)?;
        let client = self.clients.get_mut(&id).ok_or(Refusal::Internal)?;
        // Who has introduced itself, or has begun to prove it, is of that cluster.
        if name.len() > LONGEST_NAME || client.secured.is_some() || client.member.is_some() {
            return Err(Refusal::Unexpected);
        }
        client.name = Some(name);
        let answer = Message {
            tls: Some(self.rules.tls),
            client_certificate: Some(self.rules.client_certificate),
            ..Message::answering(Kind::PreinitReply, message)
        };
        self.send(id, answer);
        Ok(())
    }

    fn init(&mut self, id: ClientId, message: &Message) -> Result<(), Refusal> {
        let refusal = match self.introduce(id, message) {
            Ok(name) => {
                if let Some(node) = message.node
                    && let Some(cluster) = self.clusters.get_mut(&name)
                {
                    // Who comes back claims nothing that it had before.
                    cluster.gone.remove(&node);
                }
                Refusal::None
            }
            Err(Refusal::PreinitRequired) => return Err(Refusal::PreinitRequired),
            Err(refusal) => refusal,
        };
        let numbers = |tags: &[Tag]| tags.iter().map(|tag| tag.number()).collect();
        let answer = Message {
            error: Some(refusal),
            kinds: Some(Kind::ALL.iter().map(|kind| kind.number()).collect()),
            tags: Some(numbers(Tag::ALL)),
            largest_request: Some(LARGEST as u32),
            largest_reply: Some(LARGEST as u32),
            algorithms: Some(Algorithm::ALL[1..].iter().map(|a| a.number()).collect()),
            ..Message::answering(Kind::InitReply, message)
        };
        self.send(id, answer);
        Ok(())
    }

    /// Takes a client into its cluster, whose name it returns.
    fn introduce(&mut self, id: ClientId, message: &Message) -> Result<String, Refusal> {
        let client = self.clients.get(&id).ok_or(Refusal::Internal)?;
        let name = client.name.clone().ok_or(Refusal::PreinitRequired)?;
        if client.member.is_some() {
            return Err(Refusal::Unexpected);
        }
        let missing = Refusal::OptionMissing;
        let (node, ring) = (message.node.ok_or(missing)?, message.ring.ok_or(missing)?);
        let tie_breaker = message.tie_breaker.ok_or(missing)?;
        let interval = checked(message.interval.ok_or(missing)?)?;
        let algorithm = match Algorithm::of_number(message.algorithm.ok_or(missing)?) {
            Some(Algorithm::FfSplit) => Algorithm::FfSplit,
            // The older form decides the same for two nodes.
            Some(Algorithm::Lms | Algorithm::TwoNodeLms) => Algorithm::Lms,
            Some(Algorithm::Test) | None => return Err(Refusal::UnknownAlgorithm),
        };
        for other in self.seats(&name) {
            if other.tie_breaker != tie_breaker {
                return Err(Refusal::TieBreaker);
            }
            if other.node == node {
                return Err(Refusal::DuplicateNode);
            }
        }
        let occupied = !self.seats(&name).is_empty();
        let cluster = self.clusters.entry(name.clone()).or_insert_with(|| Cluster {
            algorithm,
            chosen: BTreeSet::new(),
            handing_over: false,
            gone: BTreeMap::new(),
        });
        if cluster.algorithm != algorithm && occupied {
            return Err(Refusal::Algorithm);
        }
        cluster.algorithm = algorithm;
        let seat = Seat {
            node,
            ring,
            configured: BTreeSet::new(),
            members: BTreeSet::new(),
            heuristics: None,
            tie_breaker,
            keep_active: false,
            judged: false,
            holds: false,
        };
        let member = Member {
            cluster: name.clone(),
            interval,
            seat,
            told: 0,
            unanswered: None,
            vote: None,
            verdict: None,
            config_version: None,
        };
        if let Some(client) = self.clients.get_mut(&id) {
            client.member = Some(member);
        }
        Ok(name)
    }

    fn member(&mut self, id: ClientId) -> Result<&mut Member, Refusal> {
        let member = self.clients.get_mut(&id).and_then(|client| client.member.as_mut());
        member.ok_or(Refusal::InitRequired)
    }

    fn set_option(&mut self, id: ClientId, message: &Message) -> Result<(), Refusal> {
        let interval = message.interval.map(checked).transpose()?;
        let member = self.member(id)?;
        member.interval = interval.unwrap_or(member.interval);
        member.seat.keep_active = message.keep_active.unwrap_or(member.seat.keep_active);
        let answer = Message {
            interval: message.interval,
            keep_active: message.keep_active,
            ..Message::answering(Kind::SetOptionReply, message)
        };
        self.send(id, answer);
        Ok(())
    }

    fn node_list(&mut self, id: ClientId, message: &Message, now: Instant) -> Result<(), Refusal> {
        let kind = message.list.ok_or(Refusal::OptionMissing)?;
        let nodes: BTreeSet<NodeId> = message.nodes.iter().map(|node| node.id).collect();
        let member = self.member(id)?;
        let sound = nodes.contains(&member.seat.node) && nodes.len() <= MOST_NODES;
        let decides = match kind {
            ListKind::Configured | ListKind::Reconfigured if !sound => {
                return Err(Refusal::ConfiguredNodes);
            }
            ListKind::Configured | ListKind::Reconfigured => {
                member.config_version = message.config_version;
                member.seat.configured = nodes;
                !member.seat.members.is_empty()
            }
            ListKind::Members if !sound => return Err(Refusal::Members),
            ListKind::Members => {
                member.seat.ring = message.ring.ok_or(Refusal::OptionMissing)?;
                member.seat.members = nodes;
                member.seat.heuristics = message.heuristics;
                !member.seat.configured.is_empty()
            }
            ListKind::Quorum => {
                message.quorate.ok_or(Refusal::OptionMissing)?;
                let vote = Some(Vote::NoChange);
                return self.answer(id, Kind::NodeListReply, message, vote);
            }
        };
        let name = member.cluster.clone();
        let vote = if decides { self.decide(&name, now) } else { Vote::AskLater };
        self.answer(id, Kind::NodeListReply, message, Some(vote))
    }

    fn answer(
        &mut self,
        id: ClientId,
        kind: Kind,
        message: &Message,
        vote: Option<Vote>,
    ) -> Result<(), Refusal> {
        let member = self.member(id)?;
        member.vote = vote;
        let answer = Message {
            list: message.list,
            ring: Some(member.seat.ring),
            heuristics: message.heuristics.filter(|_| kind == Kind::HeuristicsChangeReply),
            vote,
            ..Message::answering(kind, message)
        };
        self.send(id, answer);
        Ok(())
    }

    fn ask_for_vote(
        &mut self,
        id: ClientId,
        message: &Message,
        now: Instant,
    ) -> Result<(), Refusal> {
        let name = self.member(id)?.cluster.clone();
        if self.clusters.get(&name).is_some_and(|c| c.algorithm == Algorithm::FfSplit) {
            return Err(Refusal::AlgorithmMessage);
        }
        let vote = self.decide(&name, now);
        self.answer(id, Kind::AskForVoteReply, message, Some(vote))
    }

    fn heuristics(&mut self, id: ClientId, message: &Message, now: Instant) -> Result<(), Refusal> {
        let result: Heuristics = message.heuristics.ok_or(Refusal::OptionMissing)?;
        let member = self.member(id)?;
        member.seat.heuristics = Some(result);
        let ready = !member.seat.members.is_empty() && !member.seat.configured.is_empty();
        let name = member.cluster.clone();
        let vote = if ready { self.decide(&name, now) } else { Vote::AskLater };
        self.answer(id, Kind::HeuristicsChangeReply, message, Some(vote))
    }

    fn members(&self, name: &str) -> impl Iterator<Item = (ClientId, &Member)> {
        let members = self.clients.iter().filter_map(|(id, c)| Some((*id, c.member.as_ref()?)));
        members.filter(move |(_, member)| member.cluster == name)
    }

    fn seats(&self, name: &str) -> Vec<Seat> {
        self.members(name).map(|(_, member)| member.seat.clone()).collect()
    }

    /// Chooses the partition that is to have the vote, and begins to hand it over. What to answer to
    /// the node that has asked.
    fn decide(&mut self, name: &str, now: Instant) -> Vote {
        let seats = self.seats(name);
        let Some(cluster) = self.clusters.get_mut(name) else { return Vote::AskLater };
        let choice = match cluster.algorithm {
            Algorithm::FfSplit => choice::ffsplit(&seats, &cluster.chosen),
            _ => choice::lms(&seats),
        };
        let Choice::Partition(chosen) = choice else {
            // Nobody gets anything before all have told how the cluster looks.
            cluster.handing_over = false;
            return Vote::Wait;
        };
        cluster.chosen.clone_from(&chosen);
        cluster.handing_over = true;
        let others: Vec<ClientId> = self
            .members(name)
            .filter(|(_, member)| !chosen.contains(&member.seat.node))
            .map(|(id, _)| id)
            .collect();
        others.into_iter().for_each(|id| self.tell(id, Vote::Nack));
        self.hand_over(name, now);
        Vote::NoChange
    }

    /// Gives the vote to those who are to have it, if nobody else can claim it any more.
    fn hand_over(&mut self, name: &str, now: Instant) {
        let Some(cluster) = self.clusters.get_mut(name).filter(|c| c.handing_over) else { return };
        cluster.gone.retain(|_, until| *until > now);
        let claimed = cluster.gone.keys().any(|node| !cluster.chosen.contains(node));
        let chosen = cluster.chosen.clone();
        let rivals =
            self.members(name).any(|(_, m)| !chosen.contains(&m.seat.node) && m.seat.holds);
        if claimed || rivals {
            return;
        }
        let winners: Vec<ClientId> = self
            .members(name)
            .filter(|(_, member)| chosen.contains(&member.seat.node))
            .map(|(id, _)| id)
            .collect();
        winners.into_iter().for_each(|id| self.tell(id, Vote::Ack));
        if let Some(cluster) = self.clusters.get_mut(name) {
            cluster.handing_over = false;
        }
    }

    /// Gives or takes the vote.
    fn tell(&mut self, id: ClientId, vote: Vote) {
        let Ok(member) = self.member(id) else { return };
        member.told = member.told.wrapping_add(1);
        member.unanswered = Some(vote);
        (member.vote, member.verdict) = (Some(vote), Some(vote));
        member.seat.judged = true;
        // It may act on this from now on; that it does not any more is only sure when it says so.
        member.seat.holds |= vote == Vote::Ack;
        let word = Message {
            sequence: Some(member.told),
            ring: Some(member.seat.ring),
            vote: Some(vote),
            ..Message::new(Kind::VoteInfo)
        };
        self.send(id, word);
    }

    fn vote_taken(&mut self, id: ClientId, message: &Message, now: Instant) {
        let Ok(member) = self.member(id) else { return };
        if message.sequence != Some(member.told) {
            return;
        }
        if member.unanswered.take() == Some(Vote::Nack) {
            member.seat.holds = false;
        }
        let name = member.cluster.clone();
        self.hand_over(&name, now);
    }

    /// When [`Server::tick`] must be called at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        let silent = self.clients.values().map(Client::patience);
        let claims = self.clusters.values().flat_map(|cluster| cluster.gone.values().copied());
        silent.chain(claims).min()
    }

    /// Disconnects who is silent, and gives away what nobody can claim any more.
    pub fn tick(&mut self, now: Instant) {
        let silent = self.clients.iter().filter(|(_, client)| client.patience() <= now);
        for id in silent.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close(id, "it was silent for too long".to_owned(), now);
        }
        for name in self.clusters.keys().cloned().collect::<Vec<_>>() {
            self.hand_over(&name, now);
            if let Some(cluster) = self.clusters.get_mut(&name) {
                cluster.gone.retain(|_, until| *until > now);
            }
            self.forget(&name, now);
        }
    }

    /// Clusters with their connected nodes.
    pub fn status(&self, now: Instant) -> Vec<ClusterStatus> {
        status::of(self, now)
    }
}

impl Client {
    /// How long it may be silent.
    fn patience(&self) -> Instant {
        match &self.member {
            Some(member) => self.heard + member.interval * SILENCE / 10,
            None => self.since + INTRODUCTION,
        }
    }
}

fn checked(interval: u32) -> Result<Duration, Refusal> {
    let sound = INTERVALS.contains(&interval);
    sound.then(|| Duration::from_millis(interval.into())).ok_or(Refusal::Interval)
}

#[cfg(test)]
mod tests;
