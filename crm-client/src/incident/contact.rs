//! Finds the events of different nodes that describe the same loss of contact.
//!
//! Nodes that cannot hear each other cannot name each other's events as causes. Their accounts belong together if they
//! are about the same nodes, and the contact was not restored in between.

use std::collections::{BTreeMap, HashMap, HashSet};

use crm_api::event::{Code, PreviousEnd};

use super::log::Fact;

/// A suspicion that has neither ended nor led to a loss this long after its timeout is from a daemon that died.
const STALE_MS: u64 = 10_000;
/// A daemon that is replaced this soon after a pause or a stall is replaced because of it.
pub const REPLACEMENT_MS: u64 = 5000;
/// Nodes whose last heartbeats are at most this far apart have fallen silent together.
const TOGETHER_MS: u64 = 250;
/// A daemon's ring runs before its history does, so its start can be recorded this long after the others have seen it join.
const EARLY_JOIN_MS: u64 = 500;
/// How long after its start a daemon's first views may come.
const FIRST_VIEWS_MS: u64 = 30_000;

/// One node does not hear another.
#[derive(Clone, Copy)]
struct Gap {
    thread: usize,
    onset: u64,
    is_lost: bool,
    /// When it has ended, or becomes stale.
    until: u64,
    is_over: bool,
    /// The other node has lost this one, too, so it was running.
    is_mutual: bool,
    /// The other node's daemon has ended, so it has nothing to add.
    is_final: bool,
}

/// See the module. Its methods return the threads to which an event belongs.
#[derive(Default)]
pub struct Contacts<'a> {
    /// By the silent node, and then by the one that misses it.
    gaps: HashMap<&'a str, BTreeMap<&'a str, Gap>>,
    /// The thread and the time of each node's newest pause, stall or start.
    accounts: HashMap<&'a str, (usize, u64)>,
    starts: HashMap<&'a str, (usize, u64)>,
    /// The thread and the recorders of a fencing from which a node has not returned.
    fencing: HashMap<&'a str, (usize, &'a [String])>,
    without_quorum: HashSet<&'a str>,
}

impl<'a> Contacts<'a> {
    fn gaps_of(&self, node: &str) -> impl Iterator<Item = (&'a str, &Gap)> {
        self.gaps.get(node).into_iter().flatten().map(|(observer, gap)| (*observer, gap))
    }

    /// For a suspicion or a loss.
    pub fn of_silence(&self, fact: &Fact<'a>) -> Vec<usize> {
        let (node, began) = (fact.subject(), fact.onset());
        let same =
            self.gaps_of(node).filter(|(_, it)| !it.is_lost && !it.is_over && it.until >= began);
        let mut threads: Vec<usize> = same.map(|(_, gap)| gap.thread).collect();
        for recorder in fact.recorders {
            let own = self.gaps.values().filter_map(|all| all.get(recorder.as_str()));
            let together = own
                .filter(|it| !it.is_lost && !it.is_over && it.onset.abs_diff(began) <= TOGETHER_MS);
            threads.extend(together.map(|gap| gap.thread));
            let reverse = self.gaps.get(recorder.as_str()).and_then(|all| all.get(node));
            let is_answer =
                |it: &&Gap| it.until >= began && !it.is_final && !(it.is_over && it.is_mutual);
            threads.extend(reverse.filter(is_answer).map(|gap| gap.thread));
        }
        // A new daemon replaces its predecessor in the ring only after it has tried to form a ring of its own.
        let since_start =
            fact.began().saturating_sub(if fact.is(Code::Lost) { fact.interval } else { 0 });
        let since = if self.has_just_started(node) { since_start } else { began };
        let account = self.accounts.get(node).filter(|(_, time)| *time >= since);
        // A node misses the others while it does not run itself.
        let recorders = fact.recorders.iter().filter(|it| !self.has_just_started(it));
        let pauses = recorders
            .filter_map(|it| self.accounts.get(it.as_str()))
            .filter(|(_, time)| *time >= began);
        threads.extend(account.into_iter().chain(pauses).map(|(thread, _)| *thread));
        threads
    }

    /// Whether the newest account of a node is a start.
    fn has_just_started(&self, node: &str) -> bool {
        self.accounts.get(node) == self.starts.get(node)
    }

    /// The absence that the start of a daemon ends, if its join has come first.
    fn ended_by_early_join(&self, start: &Fact<'a>) -> Option<usize> {
        let is_recent = |gap: &Gap| gap.until.saturating_add(EARLY_JOIN_MS) >= start.began();
        let mut gaps = self.gaps_of(start.subject()).map(|(_, gap)| gap);
        let gap = gaps.find(|it| it.is_lost && it.is_over && !it.is_final && is_recent(it));
        gap.filter(|_| start.is(Code::Started)).map(|gap| gap.thread)
    }

    /// For a node's own report of a pause, a stall or a start.
    pub fn of_account(&self, fact: &Fact<'a>) -> Vec<usize> {
        let (node, began) = (fact.subject(), fact.onset());
        // An orderly start ends only an orderly departure, and explains no silence.
        if fact.is(Code::Started) && PreviousEnd::named(&fact.action) == PreviousEnd::Orderly {
            let departures = self.gaps_of(node).filter(|(_, gap)| gap.is_final && !gap.is_over);
            return Vec::from_iter(departures.map(|(_, gap)| gap.thread).max());
        }
        // A node that has kept its quorum has a life of its own, although the other side still misses it. What began
        // before the loss belongs to it, however late it is reported.
        let is_apart =
            |gap: &Gap| gap.is_mutual && gap.onset <= began && !self.without_quorum.contains(node);
        let gaps = self.gaps_of(node).filter(|(_, gap)| gap.until >= began && !is_apart(gap));
        let is_start = fact.is(Code::Started);
        let gaps = gaps.filter(|(_, gap)| !(gap.is_over && gap.is_final));
        let fencing = self.fencing.get(node).filter(|_| is_start).map(|(thread, _)| *thread);
        // The supervisor replaces a daemon right after a stall or a pause.
        let is_replacement = is_start && PreviousEnd::named(&fact.action) == PreviousEnd::Hang;
        let since = began.saturating_sub(if is_replacement { REPLACEMENT_MS } else { 0 });
        let earlier = self
            .accounts
            .get(node)
            .filter(|(_, time)| *time >= since && !self.has_just_started(node));
        let gaps = gaps.map(|(_, gap)| gap.thread);
        gaps.chain(fencing)
            .chain(self.ended_by_early_join(fact))
            .chain(earlier.map(|(thread, _)| *thread))
            .collect()
    }

    /// The thread in which a node was lost, if it has not returned.
    pub fn of_absent(&self, node: &str) -> Option<usize> {
        let gaps =
            self.gaps_of(node).filter(|(_, gap)| gap.is_lost && !gap.is_over && !gap.is_mutual);
        gaps.map(|(_, gap)| gap.thread).max()
    }

    /// The thread in which a node was lost, unless it had returned before `since`.
    pub fn of_loss(&self, node: &str, since: u64) -> Option<usize> {
        let gaps = self.gaps_of(node).filter(|(_, gap)| gap.is_lost && gap.until >= since);
        gaps.map(|(_, gap)| gap.thread).max()
    }

    /// For a join without a recorded cause: the absence or the start of the node or of its recorder.
    pub fn of_join(&self, fact: &Fact<'a>) -> Option<usize> {
        let mut nodes =
            std::iter::once(fact.subject()).chain(fact.recorders.iter().map(String::as_str));
        nodes.find_map(|node| {
            let start =
                self.starts.get(node).filter(|(_, time)| time + FIRST_VIEWS_MS >= fact.time);
            start.map(|(thread, _)| *thread).or_else(|| self.of_absent(node))
        })
    }

    /// Notes an event, which has been assigned to `thread`.
    pub fn note(&mut self, fact: &Fact<'a>, thread: usize) {
        let node = fact.subject();
        let recorders = || fact.recorders.iter().map(String::as_str);
        match fact.what {
            Some(Code::Suspected | Code::Lost | Code::Left | Code::Unresponsive) => {
                self.open(fact, thread)
            }
            Some(Code::HeardAgain) => {
                self.close(node, fact, |observer, gap| {
                    !gap.is_lost && fact.is_recorded_by(observer)
                });
                self.forget_account(node);
            }
            Some(Code::Joined) if fact.is_witnessed() => {
                self.close(node, fact, |observer, gap| {
                    !gap.is_mutual || fact.is_recorded_by(observer)
                });
                // They share a ring again, even if the history lacks the other side's record of that.
                for recorder in recorders() {
                    self.close(recorder, fact, |observer, gap| gap.is_mutual && observer == node);
                }
                self.accounts.remove(node);
                self.fencing.remove(node);
            }
            Some(Code::Paused | Code::Stalled) => {
                _ = self.accounts.insert(node, (thread, fact.latest()))
            }
            Some(Code::Started) => {
                match self.ended_by_early_join(fact) {
                    Some(_) => self.accounts.remove(node),
                    None => self.accounts.insert(node, (thread, fact.latest())),
                };
                self.starts.insert(node, (thread, fact.latest()));
                self.fencing.remove(node);
                self.forget_view_of(node);
                self.gaps.entry(node).or_default().values_mut().for_each(|gap| gap.is_final = true);
            }
            Some(Code::FencingOrdered | Code::Aborted) => {
                _ = self.fencing.insert(node, (thread, fact.recorders))
            }
            Some(Code::Fenced) => {
                // The loser of a fencing race has not carried out its own order.
                self.fencing
                    .retain(|_, (_, recorders)| !matches!(recorders, [only] if only == node));
                self.fencing.insert(node, (thread, &[]));
            }
            Some(Code::FencingFailed) => _ = self.fencing.remove(node),
            Some(Code::QuorumLost) => self.without_quorum.extend(recorders()),
            Some(Code::QuorumGained) => {
                recorders().for_each(|it| _ = self.without_quorum.remove(it))
            }
            _ => {}
        }
    }

    fn open(&mut self, fact: &Fact<'a>, thread: usize) {
        let (node, is_lost) = (fact.subject(), !fact.is(Code::Suspected));
        let until = if is_lost { u64::MAX } else { fact.latest() + fact.interval + STALE_MS };
        for recorder in fact.recorders.iter().filter(|it| *it != node) {
            let reverse = self.gaps.get_mut(recorder.as_str()).and_then(|all| all.get_mut(node));
            let reverse = reverse
                .filter(|it| is_lost && it.is_lost && !it.is_final && it.until >= fact.began());
            let is_mutual = reverse.map(|gap| gap.is_mutual = true).is_some();
            let gap = Gap {
                thread,
                onset: fact.onset(),
                is_lost,
                until,
                is_over: false,
                is_mutual,
                is_final: fact.is(Code::Left),
            };
            self.gaps.entry(node).or_default().insert(recorder, gap);
        }
    }

    fn close(&mut self, node: &str, fact: &Fact<'a>, is_meant: impl Fn(&str, &Gap) -> bool) {
        for (observer, gap) in self.gaps.get_mut(node).into_iter().flatten() {
            if !gap.is_over && is_meant(observer, gap) {
                (gap.is_over, gap.until) = (true, gap.until.min(fact.latest()));
            }
        }
    }

    /// A pause or a stall that the node has survived does not explain a later start.
    fn forget_account(&mut self, node: &str) {
        if !self.has_just_started(node) {
            self.accounts.remove(node);
        }
    }

    /// A new daemon misses nobody.
    fn forget_view_of(&mut self, observer: &str) {
        self.gaps.values_mut().for_each(|gaps| _ = gaps.remove(observer));
    }
}
