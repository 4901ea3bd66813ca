//! The client's side: what corosync-qdevice does, for the ring of this node.
//!
//! The server's word is a claim on its vote: it names the partition that has it, and ends by itself
//! unless the server answers. The client tells the server an interval and speaks four times as often;
//! the server takes a client for gone after one and a half of these intervals, the client gives the
//! claim up one interval after the last message that the server has surely received. So nobody else
//! has the vote before this node knows that it has lost it.
//!
//! While the nodes are enough without the vote the interval is short, so that the server soon knows
//! who is gone. Once they depend on the vote it is long, so that a short silence costs no quorum.
//!
//! A state machine: messages, what the ring tells and the time go in, [`Order`]s come out.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crm_messaging::group::{NodeId, RingId};
use crm_messaging::quorum::{Claim, Partition};

use crate::wire::{
    Algorithm, Heuristics, Kind, ListKind, Message, NodeInfo, Refusal, Tag, TieBreaker, Tls, Vote,
};

/// Requests whose answers are missing; with more the server is as good as gone.
const MOST_UNANSWERED: usize = 64;
/// Signs of life in one interval.
const ECHOES: u32 = 4;

/// How the server is to decide, and how long it may be silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The cluster's name: the server counts nodes of the same name together.
    pub cluster: String,
    /// This node.
    pub node: NodeId,
    /// See [`Algorithm`].
    pub algorithm: Algorithm,
    /// Who wins a tie.
    pub tie_breaker: TieBreaker,
    /// In a tie the partition that had the vote keeps it.
    pub keep_active: bool,
    /// `Unsupported` never begins TLS, `Supported` does if the server can, `Required` insists.
    pub tls: Tls,
    /// The interval while the vote is needed.
    pub patient: Duration,
    /// The interval while it is not.
    pub brisk: Duration,
    /// This node checks itself before it tells its partition.
    pub checks: bool,
}

/// What is to be done with the connection.
#[derive(Clone, Debug, PartialEq)]
pub enum Order {
    /// Send a message.
    Send(Message),
    /// Begin TLS after everything was sent, then call [`Client::secured`].
    StartTls,
    /// Check this node, then call [`Client::checked`].
    Check,
    /// Disconnect; why, in words that follow "the server ...".
    Close(String),
}

/// How far the connection is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Apart,
    Greeting,
    Securing,
    Introducing,
    Working,
}

/// See the module.
#[derive(Debug)]
pub struct Client {
    settings: Settings,
    phase: Phase,
    partition: Partition,
    /// The result of this node's checks, if it has any.
    heuristics: Option<Heuristics>,
    /// This node could not make full use of the vote.
    yields: bool,
    /// The server accepts heuristics.
    takes_heuristics: bool,
    /// The partition is told when this node has been checked.
    checking: bool,
    sequence: u32,
    /// Requests without an answer, with when they were sent.
    unanswered: VecDeque<(u32, Instant)>,
    /// When the youngest request was sent that has an answer.
    alive: Instant,
    /// The interval that the server knows, and the one that it was told after that, with when.
    interval: Duration,
    changing: Option<(Duration, Instant)>,
    echo_at: Instant,
    /// The partition that the server was told last, and with which message.
    told: Option<(RingId, BTreeSet<NodeId>)>,
    asked: u32,
    /// The last word was yes, for these nodes. `firm`: it holds for new views, too.
    granted: Option<BTreeSet<NodeId>>,
    firm: bool,
    /// Counts the changes of the claim.
    number: u64,
    verdict: Option<Vote>,
    /// Vote infos that took the vote: they are answered when the ring does without it.
    obeying: Vec<u32>,
    orders: Vec<Order>,
}

impl Client {
    /// Not connected yet.
    pub fn new(settings: Settings, partition: Partition, now: Instant) -> Client {
        Client {
            interval: settings.brisk,
            settings,
            phase: Phase::Apart,
            partition,
            heuristics: None,
            yields: false,
            takes_heuristics: false,
            checking: false,
            sequence: 0,
            unanswered: VecDeque::new(),
            alive: now,
            changing: None,
            echo_at: now,
            told: None,
            asked: 0,
            granted: None,
            firm: false,
            number: 0,
            verdict: None,
            obeying: Vec::new(),
            orders: Vec::new(),
        }
    }

    /// What is to be done, in order; empties the list.
    pub fn take_orders(&mut self) -> Vec<Order> {
        std::mem::take(&mut self.orders)
    }

    /// The first thing that is to be done.
    pub fn next_order(&mut self) -> Option<Order> {
        (!self.orders.is_empty()).then(|| self.orders.remove(0))
    }

    /// The claim on the vote, for the ring.
    pub fn claim(&self) -> Claim {
        let until = self.alive + self.interval;
        let until = match self.changing {
            // The server counts with the shorter one from when it hears of it at the earliest.
            Some((next, told)) => until.min(self.alive.max(told) + next.min(self.interval)),
            None => until,
        };
        let members = self.granted.clone().unwrap_or_default();
        Claim { number: self.number, members, firm: self.firm, until }
    }

    /// The server's last yes or no, while it answers.
    pub fn verdict(&self) -> Option<Vote> {
        self.verdict.filter(|_| self.phase == Phase::Working)
    }

    /// The server has taken this node in.
    pub fn is_working(&self) -> bool {
        self.phase == Phase::Working
    }

    fn grant(&mut self, granted: Option<BTreeSet<NodeId>>, firm: bool) {
        if (&self.granted, self.firm) != (&granted, firm) {
            (self.granted, self.firm) = (granted, firm);
            self.number += 1;
        }
    }

    fn request(&mut self, message: Message, now: Instant) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.unanswered.push_back((self.sequence, now));
        self.orders.push(Order::Send(Message { sequence: Some(self.sequence), ..message }));
        self.sequence
    }

    fn close(&mut self, why: impl Into<String>) {
        self.orders.push(Order::Close(why.into()));
        self.disconnected();
    }

    /// There is a connection.
    pub fn connected(&mut self, now: Instant) {
        self.disconnected();
        self.orders.clear();
        self.phase = Phase::Greeting;
        let cluster_name = Some(self.settings.cluster.clone());
        self.request(Message { cluster_name, ..Message::new(Kind::Preinit) }, now);
    }

    /// The connection is over, and with it the claim: the server may give the vote to others.
    pub fn disconnected(&mut self) {
        self.phase = Phase::Apart;
        self.grant(None, false);
        self.verdict = None;
        self.told = None;
        self.checking = false;
        self.changing = None;
        self.unanswered.clear();
        self.obeying.clear();
    }

    /// TLS stands.
    pub fn secured(&mut self, now: Instant) {
        if self.phase == Phase::Securing {
            self.introduce(now);
        }
    }

    fn introduce(&mut self, now: Instant) {
        self.phase = Phase::Introducing;
        self.interval = self.settings.brisk;
        let init = Message {
            kinds: Some(Kind::ALL.iter().map(|kind| kind.number()).collect()),
            tags: Some(Tag::ALL.iter().map(|tag| tag.number()).collect()),
            node: Some(self.settings.node),
            algorithm: Some(self.settings.algorithm.number()),
            interval: Some(millis(self.interval)),
            tie_breaker: Some(self.settings.tie_breaker),
            ring: Some(self.partition.id),
            ..Message::new(Kind::Init)
        };
        self.request(init, now);
    }

    /// The server has sent a message.
    pub fn message(&mut self, message: &Message, now: Instant) {
        if let Some(place) = self.unanswered.iter().position(|(n, _)| Some(*n) == message.sequence)
            && message.kind != Kind::VoteInfo
        {
            // The server answers in order: what is older was received, too.
            if let Some((_, sent)) = self.unanswered.drain(..=place).next_back() {
                self.alive = self.alive.max(sent);
            }
        }
        let working = self.phase == Phase::Working;
        match message.kind {
            Kind::PreinitReply if self.phase == Phase::Greeting => self.greeted(message, now),
            Kind::InitReply if self.phase == Phase::Introducing => self.introduced(message, now),
            Kind::ServerError => {
                let error = message.error.unwrap_or(Refusal::Internal);
                self.refused(error);
            }
            Kind::EchoReply if working => {}
            Kind::SetOptionReply if working => {
                if let Some((interval, _)) = self.changing.filter(|_| message.interval.is_some()) {
                    self.interval = interval;
                    self.changing = None;
                }
            }
            Kind::NodeListReply | Kind::AskForVoteReply | Kind::HeuristicsChangeReply
                if working =>
            {
                // A word on an older partition says nothing about this one.
                let news = message.sequence.is_some_and(|n| n.wrapping_sub(self.asked) < 1 << 31);
                if let Some(vote) = message.vote.filter(|_| news) {
                    self.hear(vote, message.ring);
                }
            }
            Kind::VoteInfo if working => {
                let (Some(vote), Some(sequence)) = (message.vote, message.sequence) else {
                    return self.close("sends a vote without a number");
                };
                self.hear(vote, message.ring);
                if vote == Vote::Nack && self.obeying.len() < MOST_UNANSWERED {
                    self.obeying.push(sequence);
                    self.obey();
                } else {
                    self.confirm(sequence);
                }
            }
            kind => self.close(format!("sends an unexpected message ({kind:?})")),
        }
    }

    fn greeted(&mut self, message: &Message, now: Instant) {
        match (self.settings.tls, message.tls) {
            (_, None) => self.close("did not report whether it supports TLS"),
            (Tls::Unsupported, Some(Tls::Required)) => {
                self.close("requires TLS: remove `tls: off` from cluster.conf");
            }
            (Tls::Required, Some(Tls::Unsupported)) => self.close(
                "does not offer TLS, but cluster.conf has `tls: required`: start it with \
                 certificates",
            ),
            (Tls::Unsupported, _) | (_, Some(Tls::Unsupported)) => self.introduce(now),
            (Tls::Supported | Tls::Required, Some(_)) => {
                self.phase = Phase::Securing;
                self.request(Message::new(Kind::StartTls), now);
                // It has no answer but TLS itself.
                self.unanswered.clear();
                self.orders.push(Order::StartTls);
            }
        }
    }

    fn refused(&mut self, error: Refusal) {
        if error == Refusal::Interval {
            // Its shortest interval is longer; the next attempt asks for another one.
            self.settings.brisk = self.settings.patient.max(self.settings.brisk * 2);
        }
        self.close(format!("refuses this node: {error}"));
    }

    fn introduced(&mut self, message: &Message, now: Instant) {
        match message.error {
            Some(Refusal::None) => {}
            error => return self.refused(error.unwrap_or(Refusal::OptionMissing)),
        }
        let knows = |tag: Tag| message.tags.iter().flatten().any(|known| *known == tag.number());
        self.phase = Phase::Working;
        self.takes_heuristics = knows(Tag::Heuristics);
        self.echo_at = now + self.interval / ECHOES;
        if knows(Tag::KeepActive) && self.settings.algorithm == Algorithm::FfSplit {
            let keep_active = Some(self.settings.keep_active);
            self.request(Message { keep_active, ..Message::new(Kind::SetOption) }, now);
        }
        self.tell_configured(ListKind::Configured, now);
        self.announce(now);
    }

    fn tell_configured(&mut self, kind: ListKind, now: Instant) {
        let nodes = self.partition.configured.iter().map(|node| NodeInfo::new(*node)).collect();
        self.request(Message { list: Some(kind), nodes, ..Message::new(Kind::NodeList) }, now);
    }

    /// Tells the partition, after the checks if there are any.
    fn announce(&mut self, now: Instant) {
        if !self.settings.checks {
            self.tell_members(now);
        } else if !std::mem::replace(&mut self.checking, true) {
            self.orders.push(Order::Check);
        }
    }

    /// The server waits for the partition, and this for the checks.
    pub fn is_checking(&self) -> bool {
        self.checking
    }

    fn tell_members(&mut self, now: Instant) {
        let Partition { id, members, .. } = self.partition.clone();
        let list = Message {
            list: Some(ListKind::Members),
            ring: Some(id),
            heuristics: self.rank(),
            nodes: members.iter().map(|node| NodeInfo::new(*node)).collect(),
            ..Message::new(Kind::NodeList)
        };
        self.asked = self.request(list, now);
        self.told = Some((id, members));
        self.verdict = None;
    }

    /// The server's word on the vote.
    fn hear(&mut self, vote: Vote, ring: Option<RingId>) {
        let about = self.told.as_ref().filter(|(told, _)| Some(*told) == ring);
        match (vote, about) {
            (Vote::Ack, Some((_, members))) => {
                let members = members.clone();
                self.verdict = Some(vote);
                self.grant(Some(members), true);
            }
            // Whatever it was about: the server may give the vote to others now.
            (Vote::Nack, _) => {
                self.verdict = Some(vote);
                self.grant(None, false);
            }
            // Not decided: nobody else has it yet, but nothing new is to be built on it.
            (Vote::Wait | Vote::AskLater, _) => {
                let granted = self.granted.clone();
                self.grant(granted, false);
            }
            (Vote::NoChange | Vote::Ack, _) => {}
        }
    }

    fn confirm(&mut self, sequence: u32) {
        let sequence = Some(sequence);
        self.orders.push(Order::Send(Message { sequence, ..Message::new(Kind::VoteInfoReply) }));
    }

    /// Confirms that the vote is given up, once the ring knows that and does without it.
    fn obey(&mut self) {
        if self.partition.seen >= self.number && !self.partition.relies {
            std::mem::take(&mut self.obeying).into_iter().for_each(|n| self.confirm(n));
        }
    }

    /// The ring has another partition, or relies on the vote or does no longer.
    pub fn stands(&mut self, partition: Partition, now: Instant) {
        let before = std::mem::replace(&mut self.partition, partition);
        self.obey();
        if self.phase != Phase::Working {
            return;
        }
        if before.configured != self.partition.configured {
            // The node list has changed while the cluster runs.
            self.tell_configured(ListKind::Reconfigured, now);
        }
        if self.told.as_ref().is_none_or(|(told, _)| *told != self.partition.id) {
            self.announce(now);
        }
        self.adapt(now);
    }

    /// Tells the server another interval if the vote is needed now, or no longer.
    fn adapt(&mut self, now: Instant) {
        let Settings { patient, brisk, .. } = self.settings;
        let wanted = if self.partition.relies { patient } else { brisk };
        if self.changing.is_none() && self.interval != wanted {
            self.changing = Some((wanted, now));
            self.echo_at = self.echo_at.min(now + wanted / ECHOES);
            let interval = Some(millis(wanted));
            self.request(Message { interval, ..Message::new(Kind::SetOption) }, now);
        }
    }

    /// This node was checked.
    pub fn checked(&mut self, passed: bool, now: Instant) {
        let result = if passed { Heuristics::Pass } else { Heuristics::Fail };
        let news = self.heuristics.replace(result) != Some(result);
        if self.phase != Phase::Working {
            return;
        }
        if std::mem::take(&mut self.checking) {
            self.tell_members(now);
        } else if news {
            self.tell_rank(now);
        }
    }

    /// While this node `yields`, the server prefers any other partition, as if this node's checks had failed.
    pub fn set_yielding(&mut self, yields: bool, now: Instant) {
        let has_changed = std::mem::replace(&mut self.yields, yields) != yields;
        if has_changed && self.takes_heuristics && self.told.is_some() {
            self.tell_rank(now);
        }
    }

    /// The heuristics that the server is told.
    fn rank(&self) -> Option<Heuristics> {
        if self.yields && self.takes_heuristics { Some(Heuristics::Fail) } else { self.heuristics }
    }

    fn tell_rank(&mut self, now: Instant) {
        // A change has to name a result. The next partition is told without one again.
        let heuristics = Some(self.rank().unwrap_or(Heuristics::Pass));
        self.request(Message { heuristics, ..Message::new(Kind::HeuristicsChange) }, now);
    }

    /// When [`Client::tick`] must be called at the latest.
    pub fn deadline(&self) -> Option<Instant> {
        (self.phase == Phase::Working).then(|| self.echo_at.min(self.claim().until))
    }

    /// Speaks to the server, or gives it up.
    pub fn tick(&mut self, now: Instant) {
        if self.phase != Phase::Working {
            return;
        }
        let until = self.claim().until;
        if now >= until || self.unanswered.len() >= MOST_UNANSWERED {
            let silent = now.saturating_duration_since(self.alive).as_millis();
            return self.close(format!("has not answered for {silent} ms"));
        }
        if now >= self.echo_at {
            let next = self.changing.map_or(self.interval, |(next, _)| next.min(self.interval));
            self.echo_at = now + next / ECHOES;
            self.request(Message::new(Kind::EchoRequest), now);
            self.adapt(now);
        }
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
