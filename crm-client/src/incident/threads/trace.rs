//! The pass over a log that finds the thread of each event.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use crm_api::event::{Code, PreviousEnd};
use crm_api::proto::Event;
use crm_core::model::marks;
use crm_core::model::status::history::base;

use super::{Kind, Thread, Threads, blackout};
use crate::incident::contact::Contacts;
use crate::incident::downtime::Nodes;
use crate::incident::log::{Fact, Log};
use crate::incident::services::Catalog;

/// The most threads that one transition continues. Further ones replace the least important.
const MAX_ORIGINS: usize = 16;
/// A disk that keeps failing is reported every 10 s. A report after a longer time begins a new thread.
const DISK_REPETITION_MS: u64 = 15_000;
/// Events without a known cause form one thread while they are at most this far apart.
const REPETITION_MS: u64 = 60_000;

/// How closely a thread concerns an action.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    None,
    OtherFailure,
    Request,
    SameNode,
    ConnectedService,
    SameService,
}

impl<'a> Threads<'a> {
    pub fn trace(log: &Log<'a>, catalog: &Catalog, nodes: &Nodes<'_, 'a>) -> Threads<'a> {
        let mut tracer = Tracer {
            log,
            catalog,
            nodes,
            threads: Threads::default(),
            contacts: Contacts::default(),
            last_loss: None,
            unknown: None,
            disks: HashMap::new(),
            failures: HashMap::new(),
            starts: HashMap::new(),
            quorum: HashMap::new(),
            duplicates: HashMap::new(),
        };
        for (at, fact) in log.facts.iter().enumerate() {
            let thread = fact.what.and_then(|code| tracer.assign(at, code));
            thread.into_iter().for_each(|thread| tracer.contacts.note(fact, thread));
            thread.into_iter().for_each(|thread| tracer.note_quorum(fact, thread));
            tracer.threads.of_event.push(thread);
        }
        let mut threads = tracer.threads;
        (0..threads.all.len())
            .for_each(|at| threads.all[at].same_as = threads.all[threads.all[at].same_as].same_as);
        threads
    }
}

struct Tracer<'l, 'a> {
    log: &'l Log<'a>,
    catalog: &'l Catalog,
    nodes: &'l Nodes<'l, 'a>,
    threads: Threads<'a>,
    contacts: Contacts<'a>,
    last_loss: Option<usize>,
    /// The newest thread without a known cause, and when it was last continued.
    unknown: Option<(usize, u64)>,
    disks: HashMap<&'a str, (usize, u64)>,
    /// The newest failure of each resource.
    failures: HashMap<&'a str, usize>,
    /// The newest start or promotion of each resource on each node.
    starts: HashMap<(&'a str, &'a str), usize>,
    /// The thread of each resource that was found on several nodes, and has not been stopped since.
    duplicates: HashMap<&'a str, usize>,
    /// The thread in which each node has last lost quorum, and until when.
    quorum: HashMap<&'a str, (usize, u64)>,
}

impl<'a> Tracer<'_, 'a> {
    fn assign(&mut self, at: usize, code: Code) -> Option<usize> {
        let fact = &self.log.facts[at];
        let inherited = self.log.causes(at).find_map(|cause| self.threads.of_event(cause));
        if matches!(code, Code::FencingNeeded | Code::ConfirmedOff) {
            self.fail_restart(fact.subject());
        }
        Some(match code {
            Code::TransitionBegun => {
                let mut origins = self.origins(at);
                if origins.is_empty() {
                    origins.push(self.unknown(at));
                }
                self.threads.origins.insert(at, origins);
                return None;
            }
            Code::TransitionEnded | Code::Output | Code::Stopped | Code::Exited => return None,
            Code::Regrouped | Code::Renamed | Code::RenamedInPlace => return None,
            Code::Condition if let Some(thread) = self.start_behind_wait(fact) => thread,
            Code::Condition if fact.is_unserved() => {
                let thread = self.begin(at, Kind::Failure);
                self.concern(thread, &fact.resource, fact.time);
                self.failures.insert(&fact.event.resource, at);
                thread
            }
            // A monitor that gives up on a hung server ends the condition just before it fails.
            Code::ConditionEnded if let Some(thread) = self.ended_fault(fact) => {
                self.failures.insert(&fact.event.resource, at);
                thread
            }
            Code::Attribute if let Some(thread) = self.fault_behind_mark(fact) => thread,
            Code::Condition
            | Code::ConditionEnded
            | Code::ServiceDown
            | Code::ServiceDegraded
            | Code::Lapse
            | Code::TermBegun
            | Code::ServiceState
            | Code::ServiceRestated
            | Code::StateEnded => return None,
            Code::Result => return self.result(at),
            Code::Suspected | Code::Lost | Code::Unresponsive => self.silence(at),
            Code::Paused | Code::Stalled | Code::Started => {
                let is_orderly = code == Code::Started
                    && matches!(
                        PreviousEnd::named(&fact.action),
                        PreviousEnd::Orderly | PreviousEnd::Unknown
                    );
                let mut related = self.contacts.of_account(fact);
                // A stall that its daemon could not report any more has lasted until the watchdog reset the node.
                let stall = self.log.cause(at, Code::Stalled).filter(|it| {
                    !self.log.facts[*it].is_witnessed()
                        && PreviousEnd::named(&fact.action) == PreviousEnd::Reset
                });
                related.extend(stall.and_then(|it| self.threads.of_event(it)));
                if fact.is_reset() {
                    let others = blackout::earlier_resets(self.log, at);
                    related.extend(others.filter_map(|other| self.threads.of_event(other)));
                }
                self.join(at, related, if is_orderly { Kind::Routine } else { Kind::Node })
            }
            Code::Joined => {
                let thread = self.begin(at, Kind::Routine);
                let earlier = inherited.or_else(|| self.contacts.of_join(fact));
                earlier.into_iter().for_each(|earlier| self.threads.append(thread, earlier));
                thread
            }
            Code::FencingNeeded => self.fencing(at),
            Code::MultiplyActive => {
                let origins = self.origins(at).into_iter();
                let split = origins
                    .map(|it| self.threads.incident(it))
                    .find(|it| self.threads.get(*it).kind == Kind::Node);
                // The scheduler takes a resource for active wherever its probe has failed.
                let failure = self.closest(at).filter(|(it, relation)| {
                    self.threads.get(*it).kind == Kind::Failure
                        && *relation == Relation::SameService
                });
                // Every plan reports it again until it is stopped.
                let earlier = self.duplicates.get(fact.resource.as_str()).copied();
                let known = split.or(earlier).or(failure.map(|it| it.0));
                let thread = known.unwrap_or_else(|| self.begin(at, Kind::Failure));
                self.duplicates.insert(&fact.event.resource, thread);
                thread
            }
            Code::DiskFailed => {
                let known = self
                    .disks
                    .get(fact.subject())
                    .filter(|(_, last)| last + DISK_REPETITION_MS >= fact.time);
                let thread = known.map(|it| it.0).unwrap_or_else(|| self.begin(at, Kind::Failure));
                self.disks.insert(fact.subject(), (thread, fact.time));
                thread
            }
            Code::DiskRecovered => self.disks.remove(fact.subject())?.0,
            Code::FencingRequested | Code::ConfirmedOff | Code::FencingOrdered | Code::Fenced => {
                let is_request = matches!(code, Code::FencingRequested | Code::ConfirmedOff);
                let absence = inherited.or_else(|| self.contacts.of_absent(fact.subject()));
                match absence.or_else(|| self.blackout_before(fact)) {
                    Some(thread) => thread,
                    None if is_request => self.begin(at, Kind::Request),
                    None => self.unknown(at),
                }
            }
            Code::Commit if fact.action == Event::RECORDED => self.begin(at, Kind::Routine),
            Code::Commit | Code::Cleanup | Code::TicketChanged => self.begin(at, Kind::Request),
            Code::StopRequested | Code::RestartAnnounced | Code::Left => {
                inherited.unwrap_or_else(|| self.begin(at, Kind::Request))
            }
            Code::QuorumLost | Code::QuorumGained | Code::Attribute => {
                let kind = match () {
                    () if fact.failed => Kind::Failure,
                    () if code == Code::Attribute && fact.action == "standby" => Kind::Request,
                    () => Kind::Routine,
                };
                // A view in which some nodes join and others are lost costs quorum through the loss.
                let causes = self.log.causes(at).filter_map(|cause| self.threads.of_event(cause));
                causes
                    .max_by_key(|it| self.threads.get(*it).kind)
                    .or_else(|| self.interrupted_quorum_loss(fact))
                    .unwrap_or_else(|| self.begin(at, kind))
            }
            Code::Aborted => inherited.unwrap_or_else(|| {
                let loss =
                    self.last_loss.filter(|loss| self.log.facts[*loss].is_recorded_by(&fact.node));
                let recent =
                    loss.filter(|loss| self.log.facts[*loss].time + REPETITION_MS >= fact.time);
                recent
                    .and_then(|loss| self.threads.of_event(loss))
                    .unwrap_or_else(|| self.begin(at, Kind::Node))
            }),
            Code::LeaseExpired | Code::FencingFailed => {
                inherited.or_else(|| self.contacts.of_absent(fact.subject()))?
            }
            Code::HeardAgain
            | Code::PowerOn
            | Code::PowerOff
            | Code::PowerUnknown
            | Code::LeaseOverrun => inherited?,
        })
    }

    /// The wait for the first answer is a part of the start.
    fn start_behind_wait(&self, fact: &Fact<'a>) -> Option<usize> {
        let start = self.starts.get(&(base(&fact.event.resource), fact.subject()))?;
        self.threads.of_event(*start).filter(|_| fact.awaits_answer())
    }

    /// The thread of the fault for which the coordinator has set or removed a mark.
    fn fault_behind_mark(&self, fact: &Fact<'a>) -> Option<usize> {
        let (_, resource) = marks::Kind::of_attribute(&fact.action)?;
        self.recent_failure(resource, fact.time)
    }

    /// The thread of a failure of a resource, if it is so recent that the coordinator's rule may still act on it.
    fn recent_failure(&self, resource: &str, time: u64) -> Option<usize> {
        const REACTION_MS: u64 = 30_000;
        /// For a condition that has not ended: a monitor gives up on a hung server only at its timeout.
        const HANG_MS: u64 = 300_000;

        let failure = *self.failures.get(resource)?;
        let fact = &self.log.facts[failure];
        let window_ms = if fact.is_unserved() { HANG_MS } else { REACTION_MS };
        let is_recent = fact.time + window_ms >= time;
        self.threads.of_event(failure).filter(|_| is_recent)
    }

    /// The thread of the condition that a fact ends, if that was the newest failure of its resource.
    fn ended_fault(&self, end: &Fact<'_>) -> Option<usize> {
        let at = *self.failures.get(end.event.resource.as_str())?;
        let report = &self.log.facts[at];
        let is_same =
            report.is_unserved() && report.node == end.node && report.action == end.action;

        self.threads.of_event(at).filter(|_| is_same)
    }

    /// A restart from which a node has not returned is a failure of that node.
    fn fail_restart(&mut self, node: &str) {
        let Some(thread) = self.contacts.of_absent(node) else { return };
        let thread = self.threads.resolve(thread);
        let thread = &mut self.threads.all[thread];
        if self.log.facts[thread.root].is(Code::RestartAnnounced) {
            thread.kind = Kind::Node;
        }
    }

    /// The thread of a quorum loss that a further loss continues, because quorum had returned only for a moment.
    fn interrupted_quorum_loss(&self, fact: &Fact<'a>) -> Option<usize> {
        const MOMENT_MS: u64 = 2000;

        let &(thread, regained) = self.quorum.get(fact.recorders.first()?.as_str())?;
        let is_continued = fact.time.checked_sub(regained).is_some_and(|pause| pause <= MOMENT_MS);
        let is_failure = self.threads.get(thread).kind == Kind::Failure;
        (fact.is(Code::QuorumLost) && fact.failed && is_failure && is_continued).then_some(thread)
    }

    fn note_quorum(&mut self, fact: &Fact<'a>, thread: usize) {
        for node in fact.recorders.iter().map(String::as_str) {
            match fact.what {
                Some(Code::QuorumLost) => _ = self.quorum.insert(node, (thread, u64::MAX)),
                Some(Code::QuorumGained) => {
                    self.quorum
                        .entry(node)
                        .and_modify(|(_, until)| *until = fact.latest().min(*until));
                }
                _ => return,
            }
        }
    }

    /// The thread of a quorum loss for which a node has aborted an operation, or stopped a resource by itself. The result
    /// may arrive only when quorum is back, and before the node's own history. Until then, its loss stands in.
    fn without_quorum(&self, fact: &Fact<'_>, transition: Option<usize>) -> Option<usize> {
        let since = match transition {
            Some(transition) if fact.timed_out => self.log.facts[transition].time,
            None if fact.causes.is_empty() && matches!(fact.action.as_str(), "stop" | "demote") => {
                fact.began().saturating_sub(REPETITION_MS)
            }
            _ => return None,
        };
        let own = self.quorum.get(fact.subject()).filter(|(_, until)| *until >= since);
        let loss = || self.contacts.of_loss(fact.subject(), since).filter(|_| transition.is_none());
        own.map(|it| it.0).or_else(loss)
    }

    fn begin(&mut self, at: usize, kind: Kind) -> usize {
        let (fact, number) = (&self.log.facts[at], self.threads.all.len());
        // The node of a commit is only where it was typed.
        let is_about_node = kind >= Kind::Request && !fact.is(Code::Commit);
        self.threads.all.push(Thread {
            root: at,
            kind,
            ordered_by: None,
            same_as: number,
            sequel_of: None,
            nodes: is_about_node.then(|| fact.subject()).into_iter().collect(),
            services: BTreeSet::new(),
            circles: BTreeSet::new(),
        });
        number
    }

    fn unknown(&mut self, at: usize) -> usize {
        let time = self.log.facts[at].time;
        let known = self.unknown.filter(|(_, last)| last + REPETITION_MS >= time);
        let thread = known.map(|it| it.0).unwrap_or_else(|| self.begin(at, Kind::Unknown));
        self.unknown = Some((thread, time));
        thread
    }

    /// Unites the threads that an event belongs to, or begins one.
    fn join(&mut self, at: usize, related: Vec<usize>, kind: Kind) -> usize {
        let own = self.begin(at, kind);
        related.into_iter().fold(own, |thread, other| self.threads.unite(thread, other))
    }

    fn concern(&mut self, thread: usize, resource: &str, time: u64) {
        let thread = self.threads.resolve(thread);
        if let Some(service) = self.catalog.service_of(resource, time) {
            self.threads.all[thread].services.insert(service);
            self.threads.all[thread].circles.insert(self.catalog.services[service].circle);
        }
    }

    /// The threads of an event's causes, the most important first.
    fn origins(&self, at: usize) -> Vec<usize> {
        let mut all: Vec<usize> = Vec::new();
        for cause in self.log.causes(at) {
            all.extend(self.threads.of_event(cause));
            all.extend(
                self.threads
                    .origins
                    .get(&cause)
                    .into_iter()
                    .flatten()
                    .map(|it| self.threads.resolve(*it)),
            );
        }
        all.sort_by_key(|it| {
            Reverse((self.threads.get(*it).kind, self.threads.incident(*it) != *it, *it))
        });
        all.dedup();
        all.truncate(MAX_ORIGINS);
        all
    }

    fn relation(&self, thread: usize, fact: &Fact<'_>) -> Relation {
        let thread = self.threads.get(thread);
        let service = self.catalog.service_of(&fact.resource, fact.time);
        let circle = service.map(|it| self.catalog.services[it].circle);
        // The failure of one resource says nothing about the others on its node, but may have that node fenced.
        let is_about_node = thread.kind != Kind::Failure || service.is_none();
        match thread.kind {
            _ if service.is_some_and(|it| thread.services.contains(&it)) => Relation::SameService,
            _ if circle.is_some_and(|it| thread.circles.contains(&it)) => {
                Relation::ConnectedService
            }
            _ if is_about_node && thread.nodes.contains(fact.subject()) => Relation::SameNode,
            Kind::Request => Relation::Request,
            Kind::Failure | Kind::Node => Relation::OtherFailure,
            Kind::Routine | Kind::Unknown => Relation::None,
        }
    }

    /// The thread among the origins of an action that concerns it most closely.
    fn closest(&self, at: usize) -> Option<(usize, Relation)> {
        let fact = &self.log.facts[at];
        let rated = self.origins(at).into_iter().map(|it| (it, self.relation(it, fact)));
        rated.max_by_key(|(it, relation)| {
            let is_sequel = self.threads.incident(*it) != *it;
            (
                *relation,
                self.threads.is_failure(*it),
                is_sequel,
                self.threads.get(*it).kind,
                Reverse(*it),
            )
        })
    }

    fn result(&mut self, at: usize) -> Option<usize> {
        let fact = &self.log.facts[at];
        let (closest, transition) = (self.closest(at), self.log.cause(at, Code::TransitionBegun));
        if fact.action == "stop" && !fact.failed {
            self.duplicates.remove(fact.resource.as_str());
        }
        if matches!(fact.action.as_str(), "start" | "promote") {
            self.starts.insert((base(&fact.event.resource), fact.subject()), at);
        }
        if let Some(thread) = self.without_quorum(fact, transition) {
            return Some(thread);
        }
        if !fact.is_failed_operation() {
            let is_ordered = !fact.causes.is_empty() || fact.action != "monitor";
            return closest.map(|it| it.0).or_else(|| is_ordered.then(|| self.unknown(at)));
        }
        let consequence = closest.filter(|(thread, relation)| {
            self.threads.is_failure(*thread)
                && (transition.is_none() || *relation >= Relation::ConnectedService)
        });
        // A service that cannot serve is restarted by a reported failure, or its monitor finds that it was killed.
        let failed_check = self
            .recent_failure(&fact.resource, fact.time)
            .filter(|thread| self.log.facts[self.threads.get(*thread).root].is_unserved());
        // The connection to a remote node has the name of that node.
        let known = consequence.map(|it| it.0).or(failed_check).or_else(|| {
            self.contacts.of_absent(&fact.resource).filter(|it| self.threads.is_failure(*it))
        });
        let thread = known.unwrap_or_else(|| {
            let thread = self.begin(at, Kind::Failure);
            self.threads.all[thread].ordered_by = closest.map(|it| it.0);
            // Other instances may fail in the same transition.
            let origins = transition.and_then(|it| self.threads.origins.get_mut(&it));
            origins
                .into_iter()
                .filter(|it| it.len() < 2 * MAX_ORIGINS)
                .for_each(|it| it.push(thread));
            thread
        });
        self.concern(thread, &fact.resource, fact.time);
        let resolved = self.threads.resolve(thread);
        self.threads.all[resolved].nodes.insert(fact.subject());
        self.failures.insert(&fact.event.resource, at);
        Some(thread)
    }

    fn silence(&mut self, at: usize) -> usize {
        let (log, fact) = (self.log, &self.log.facts[at]);
        let mut related = self.contacts.of_silence(fact);
        // A node that falls silent during a clean stop has failed nevertheless.
        let was_silent = log.cause(at, Code::Suspected).is_some();
        let is_intent = |cause: usize| {
            matches!(log.facts[cause].what, Some(Code::StopRequested | Code::RestartAnnounced))
        };
        let causes = log.causes(at).filter(|cause| !(was_silent && is_intent(*cause)));
        related.extend(causes.filter_map(|cause| self.threads.of_event(cause)));
        let mut connection = None;
        if fact.is(Code::Lost) {
            let is_same_view = |other: &usize| {
                let other = &log.facts[*other];
                other.recorder == fact.recorder && other.seq.checked_add(1) == Some(fact.seq)
            };
            related.extend(
                self.last_loss
                    .replace(at)
                    .filter(is_same_view)
                    .and_then(|it| self.threads.of_event(it)),
            );
            let failure = self
                .failures
                .remove(fact.subject())
                .filter(|it| log.facts[*it].time + REPETITION_MS >= fact.time);
            connection =
                failure.filter(|_| fact.interval == 0).and_then(|it| self.threads.of_event(it));
        }
        related.extend(connection);
        let thread = self.join(at, related, Kind::Node);
        if connection == Some(thread) {
            self.threads.all[thread].kind = Kind::Node;
        }
        fact.active.iter().for_each(|resource| self.concern(thread, resource, fact.time));
        thread
    }

    fn fencing(&mut self, at: usize) -> usize {
        let (fact, closest) = (&self.log.facts[at], self.closest(at));
        // If two sides merge right after a plan, its transition is never recorded.
        let since = fact.began().saturating_sub(REPETITION_MS);
        let recent = self.contacts.of_loss(fact.subject(), since).filter(|_| closest.is_none());
        match (closest, self.contacts.of_absent(fact.subject()).or(recent)) {
            (Some((thread, Relation::SameNode)), _) | (_, Some(thread)) => thread,
            (Some((thread, _)), None) if self.is_reason_to_fence(thread) => thread,
            // A node that has not joined after a cold start is fenced, although nobody has seen it fail.
            _ => self.blackout_before(fact).unwrap_or_else(|| self.begin(at, Kind::Node)),
        }
    }

    /// The thread of a reset that no other node has seen, if the subject of an event has been absent ever since.
    fn blackout_before(&self, fact: &Fact<'a>) -> Option<usize> {
        let start = self.nodes.start_of_strangers(fact.recorders, fact.subject(), fact.time)?;
        let thread = self.threads.of_event(start)?;

        let root = &self.log.facts[self.threads.get(thread).root];
        (root.is_reset() && !self.catalog.is_remote(fact.subject())).then_some(thread)
    }

    fn is_reason_to_fence(&self, thread: usize) -> bool {
        let root = &self.log.facts[self.threads.get(thread).root];
        match root.what {
            Some(Code::Attribute) => root.action == "terminate",
            // A cold start begins with a commit that changes nothing.
            Some(Code::Commit) => !root.detail.is_empty(),
            Some(Code::TicketChanged) => true,
            _ => self.threads.is_failure(thread),
        }
    }
}
