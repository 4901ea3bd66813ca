//! Turns threads, verdicts and outages into incidents.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::event::{COMMAND_ATTRIBUTES, Code};
use crm_api::proto::Event;
use crm_core::model::marks;
use crm_core::model::status::history::base;

use super::log::{Fact, Log};
use super::loss::{Verdict, Verdicts};
use super::outages::{Found, Origin};
use super::services::Catalog;
use super::threads::{Kind, Threads};
use super::types::{Cause, Class, Incident, OutageKind, Placement};
use super::{advice, steps, words};

/// The most aliases of one incident.
const MAX_ALIASES: usize = 64;

/// The first 32 of an event ID's 48 bits.
pub fn id(event: &Event) -> String {
    format!("{:08x}", (event.id >> 16) & 0xffff_ffff)
}

/// The incidents by their first threads. A commit or a join that has disturbed nothing is none.
pub fn incidents(
    log: &Log<'_>,
    catalog: &Catalog,
    threads: &Threads<'_>,
    verdicts: &Verdicts<'_>,
    outages: &BTreeMap<Origin, Vec<Found>>,
) -> BTreeMap<Origin, Incident> {
    let mut events: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for at in 0..log.facts.len() {
        threads
            .of_event(at)
            .into_iter()
            .for_each(|it| events.entry(threads.incident(it)).or_default().push(at));
    }
    let mut all = BTreeMap::new();
    for (thread, events) in events {
        let found = outages.get(&Origin::Thread(thread)).map_or(&[][..], Vec::as_slice);
        let is_fencing =
            |at: &usize| matches!(log.facts[*at].what, Some(Code::Fenced | Code::FencingFailed));
        let is_departure = matches!(
            log.facts[threads.get(thread).root].what,
            Some(Code::StopRequested | Code::RestartAnnounced)
        );
        if threads.is_failure(thread)
            || is_departure
            || !found.is_empty()
            || events.iter().any(is_fencing)
        {
            let parts =
                Parts { log, catalog, threads, thread, events, verdict: verdicts.get(&thread) };
            all.insert(Origin::Thread(thread), parts.compose(found));
        }
    }
    all
}

/// The cause for which an event stands.
fn cause_of(log: &Log<'_>, at: usize) -> Cause {
    let fact = &log.facts[at];
    let (node, resource, author, reason) =
        (fact.node.clone(), fact.resource.clone(), fact.author.clone(), fact.reason.clone());
    match fact.what {
        Some(Code::Result) if fact.failed => Cause::OperationFailed {
            node,
            resource,
            action: fact.action.clone(),
            interval_ms: fact.interval,
            exit_code: fact.exit_code,
            timed_out: fact.timed_out,
            reason,
            output: log.output(at),
        },
        Some(Code::Commit) => Cause::Commit {
            node,
            author,
            command: fact.detail.clone(),
            reason,
            revision: fact.revision.clone(),
        },
        Some(Code::StopRequested | Code::Left) => Cause::CleanStop { node },
        Some(Code::RestartAnnounced) => Cause::Restart { node },
        Some(Code::FencingRequested | Code::ConfirmedOff) => {
            Cause::RequestedFencing { node, author }
        }
        Some(Code::DiskFailed) => Cause::DiskFailed { node, reason },
        Some(Code::QuorumLost) if fact.failed => Cause::QuorumLost,
        Some(Code::MultiplyActive) => Cause::MultiplyActive { resource },
        Some(Code::Joined | Code::Started) => Cause::NodeJoined { node },
        Some(Code::Attribute) => condition_behind(log, at)
            .unwrap_or(Cause::Attribute { node, name: fact.action.clone() }),
        Some(Code::Condition) => Cause::Condition { node, resource, reason },
        Some(Code::Cleanup) => Cause::Cleanup { resource },
        Some(Code::TicketChanged) => Cause::Ticket,
        _ => Cause::Unknown,
    }
}

/// The condition that an agent has reported together with a new promotion score or a mark, such as a failed disk.
fn condition_behind(log: &Log<'_>, at: usize) -> Option<Cause> {
    const TOGETHER_MS: u64 = 30_000;
    let score = &log.facts[at];
    let resource = match marks::Kind::of_attribute(&score.action) {
        Some((_, marked)) => marked,
        None => score.action.strip_prefix("master-")?,
    };
    let first = log.facts.partition_point(|it| it.time + TOGETHER_MS < score.time);
    let near = log.facts[first..].iter().take_while(|it| it.time < score.time + TOGETHER_MS);
    let own = near.filter(|it| it.is(Code::Condition) && base(&it.resource) == resource);
    let found = own.min_by_key(|it| (it.node != score.node, it.time.abs_diff(score.time)))?;
    Some(Cause::Condition {
        node: found.node.clone(),
        resource: resource.into(),
        reason: found.reason.clone(),
    })
}

struct Parts<'p, 'a> {
    log: &'p Log<'a>,
    catalog: &'p Catalog,
    threads: &'p Threads<'a>,
    thread: usize,
    events: Vec<usize>,
    verdict: Option<&'p Verdict<'a>>,
}

impl<'a> Parts<'_, 'a> {
    fn facts(&self) -> impl Iterator<Item = &Fact<'a>> {
        self.events.iter().map(|at| &self.log.facts[*at])
    }

    /// The commits and cleanups that the transition of an event has answered.
    fn requests_before(&self, at: usize) -> impl Iterator<Item = usize> {
        let causes = self
            .log
            .cause(at, Code::TransitionBegun)
            .into_iter()
            .flat_map(|it| self.log.causes(it));
        causes.filter(|it| matches!(self.log.facts[*it].what, Some(Code::Commit | Code::Cleanup)))
    }

    /// Its events, the operations that have ended its outages, and the requests that have led to any of them.
    fn with_context(&self, recoveries: impl Iterator<Item = usize>) -> Vec<usize> {
        let mut all: BTreeSet<usize> = self.events.iter().copied().chain(recoveries).collect();
        let is_action = |at: &&usize| self.log.facts[**at].action != "monitor";
        let root = self.threads.get(self.thread).root;
        let requests = all.iter().filter(is_action).flat_map(|at| self.requests_before(*at));
        let is_news = |at: &usize| *at > root && !self.is_note_of_agent(*at);
        all.extend(requests.filter(is_news).collect::<Vec<_>>());
        all.into_iter().collect()
    }

    /// Whether an agent has made a commit, to record its state in an attribute while one of its operations was running.
    fn is_note_of_agent(&self, at: usize) -> bool {
        const MAX_FOLLOWING: usize = 256;
        let commit = &self.log.facts[at];
        let was_running = |result: &Fact<'_>| {
            result.is(Code::Result) && result.node == commit.node && result.began() <= commit.time
        };

        let program = commit.detail.split(' ').next();
        program == Some("crm_attribute")
            && self.log.facts[at..].iter().take(MAX_FOLLOWING).any(was_running)
    }

    /// The other revisions that were planned together with the first cause, and may have stopped a service instead.
    fn rival_revisions(&self, root: usize) -> BTreeSet<&str> {
        let is_stop =
            |at: &&usize| matches!(self.log.facts[**at].action.as_str(), "stop" | "demote");
        let requests =
            self.events.iter().find(is_stop).into_iter().flat_map(|at| self.requests_before(*at));
        let others = requests.filter(|at| *at != root).map(|at| &self.log.facts[at]);
        others.filter(|it| it.is(Code::Commit)).map(|it| it.event.revision.as_str()).collect()
    }

    fn compose(&self, found: &[Found]) -> Incident {
        let (log, root) = (self.log, self.threads.get(self.thread).root);
        let anchor = &log.facts[self.verdict.map_or(root, |it| it.anchor)];
        let cause = self.verdict.map_or_else(|| cause_of(log, root), |it| it.cause.clone());
        let placements = found.iter().filter_map(|it| self.placement(it)).collect();
        let told = self.with_context(found.iter().filter_map(|it| it.recovered_by));
        let outages: Vec<_> = found.iter().map(|found| found.outage.clone()).collect();
        let nodes = self.nodes();
        let steps = steps::steps(log, self.catalog, &told, self.verdict, &nodes);
        let loss = self.verdict.filter(|verdict| !verdict.lost.is_empty());
        let began_ms = loss.map_or(log.facts[root].time, |verdict| verdict.time);
        let began_ms = steps.first().map_or(began_ms, |it| it.time_ms.min(began_ms));
        let is_open =
            outages.iter().any(|it| it.ended.is_none() && it.kind != OutageKind::Disabled);
        let ends = outages.iter().filter_map(|it| it.ended).map(|it| it.latest_ms);
        let last = ends.chain(steps.last().map(|it| it.time_ms)).max().unwrap_or(began_ms);
        let (evidence, unknown) = self.findings(&cause, root);
        let mut incident = Incident {
            id: id(anchor),
            aliases: self.aliases(anchor),
            class: self.class(&cause, !outages.is_empty()),
            began_ms,
            ended_ms: (!is_open).then_some(last),
            title: self.verdict.map_or_else(|| words::title(&cause), Verdict::title),
            impact: words::impact(&cause, &outages),
            resources: self
                .resources()
                .into_iter()
                .chain(outages.iter().map(|it| it.service.as_str()))
                .collect::<BTreeSet<_>>()
                .into_iter()
                .map(str::to_string)
                .collect(),
            nodes: nodes.into_iter().map(str::to_string).collect(),
            cause,
            evidence,
            steps,
            outages,
            placements,
            to_do: Vec::new(),
            advice: Vec::new(),
            unknown,
            is_summary: false,
        };
        // The coordinator has found that nothing would bring a service back.
        for report in BTreeSet::from_iter(found.iter().filter_map(|found| found.reported_by)) {
            let report = &log.facts[report];
            incident.class = Class::Failure;
            incident.evidence.push(format!("At {}: {}.", words::clock(report.time), report.reason));
        }

        let is_unknown = incident.outages.iter().any(|outage| outage.kind == OutageKind::Unknown);
        for start in self.facts().filter(|fact| is_unknown && fact.is_unsupervised_crash()) {
            incident.unknown.push(format!(
                "Whether the whole machine {} hung before its daemon ended. 'journalctl -u crm' there shows a watchdog timeout in that case.",
                start.node
            ));
        }

        incident.advice = advice::advice(&incident, &self.facts().collect::<Vec<_>>());
        incident
    }

    /// The IDs that it has had on the other side of a partition, or before the histories were merged.
    fn aliases(&self, anchor: &Fact<'_>) -> Vec<String> {
        let has_loss = self.facts().any(|it| it.is(Code::Lost));
        let candidates = self.facts().filter(|it| match it.what {
            Some(
                Code::Lost | Code::Unresponsive | Code::Aborted | Code::Started | Code::Paused,
            ) => true,
            Some(Code::Suspected | Code::Stalled | Code::HeardAgain) => !has_loss,
            _ => false,
        });
        candidates
            .filter(|it| self.verdict.is_some() && it.id != anchor.id)
            .take(MAX_ALIASES)
            .map(|it| id(it))
            .collect()
    }

    fn class(&self, cause: &Cause, has_outage: bool) -> Class {
        let has_recovery = self.facts().any(|it| match it.what {
            Some(Code::Result) => {
                matches!(it.action.as_str(), "start" | "stop" | "promote" | "demote")
                    && self
                        .catalog
                        .part_of(&it.resource)
                        .is_some_and(|it| self.catalog.parts[it].is_needed)
            }
            Some(Code::FencingNeeded | Code::LeaseExpired) => true,
            _ => false,
        });
        let root = &self.log.facts[self.threads.get(self.thread).root];
        let is_degraded = root.is_degraded();
        let has_failed_check = self.facts().any(|it| it.is_unserved() && !it.awaits_answer());
        // No event marks the moment at which a rule about the time begins to hold.
        let follows_time_rule = self.catalog.has_time_rules
            && root.is(Code::TransitionBegun)
            && root.causes.is_empty()
            && !self.threads.is_failure(self.thread);
        match cause {
            Cause::Silence { .. }
            | Cause::DaemonCrash { .. }
            | Cause::DaemonExit { .. }
            | Cause::DaemonHang { .. }
                if !has_outage && !has_recovery =>
            {
                Class::Minor
            }
            Cause::OperationFailed { .. } if is_degraded && !has_outage => Class::Minor,
            Cause::Attribute { name, .. } if !COMMAND_ATTRIBUTES.contains(&name.as_str()) => {
                Class::Failure
            }
            Cause::CleanStop { .. } | Cause::Restart { .. }
                if !has_outage && !self.facts().any(|it| it.is(Code::FencingNeeded)) =>
            {
                Class::Minor
            }
            Cause::Unknown if follows_time_rule => Class::Planned,
            Cause::Condition { .. } | Cause::Unknown => Class::Failure,
            _ if self.threads.is_failure(self.thread) || has_failed_check => Class::Failure,
            _ => Class::Planned,
        }
    }

    fn nodes(&self) -> BTreeSet<&'a str> {
        let is_about_node = |it: &&Fact<'a>| {
            matches!(
                it.what,
                Some(
                    Code::Fenced
                        | Code::FencingNeeded
                        | Code::FencingRequested
                        | Code::FencingFailed
                        | Code::DiskFailed
                        | Code::Left
                        | Code::StopRequested
                        | Code::RestartAnnounced
                )
            )
        };
        let lost = self.verdict.into_iter().flat_map(|it| &it.lost).copied();
        // The side that has lost a fencing race had wanted to fence the other.
        let is_wish_of_lost = |it: &Fact<'a>| {
            self.verdict.is_some_and(|verdict| {
                it.recorders.iter().all(|node| verdict.lost.contains(&node.as_str()))
            })
        };
        self.facts()
            .filter(is_about_node)
            .filter(|it| !is_wish_of_lost(it))
            .map(Fact::subject)
            .chain(lost)
            .collect()
    }

    fn resources(&self) -> BTreeSet<&str> {
        let results = self.facts().filter(|it| {
            it.is(Code::Result) && (it.is_failed_operation() || it.action != "monitor")
        });

        let mut names = BTreeSet::new();
        for result in results {
            let service = self.catalog.service_of(&result.resource, result.time);
            names.insert(base(&result.event.resource));
            names.extend(service.map(|service| self.catalog.services[service].name.as_str()));
        }
        names
    }

    /// The evidence, and what is unknown.
    fn findings(&self, cause: &Cause, root: usize) -> (Vec<String>, Vec<String>) {
        let (mut evidence, mut unknown) =
            self.verdict.map(|it| (it.evidence.clone(), it.unknown.clone())).unwrap_or_default();
        let (fact, thread) = (&self.log.facts[root], self.threads.get(self.thread));

        let order = thread.ordered_by.map(|order| self.threads.get(order));
        if let Some(request) = order.filter(|order| order.kind == Kind::Request) {
            let title = words::title(&cause_of(self.log, request.root));
            evidence.push(format!("It happened after {title}."));
        }

        match cause {
            Cause::Commit { node, reason, revision, .. } => {
                let reason = if reason.is_empty() { String::new() } else { format!(" Reason: {reason}") };
                evidence.push(format!("It was committed on {node} as revision {revision}.{reason}"));
                let rivals = self.rival_revisions(root);
                if !rivals.is_empty() {
                    unknown.push(format!("Whether revision {} stopped the service instead: the same transition answered it.", words::some(rivals)));
                }
            }
            Cause::OperationFailed { node, resource, output, reason, .. } if output.is_empty() && reason.is_empty() => {
                unknown.push(format!("Why {resource} failed: the history has no output of its agent. See the service's own log on {node}."));
            }
            Cause::Attribute { .. } | Cause::Ticket => evidence.push(format!("{}.", fact.text)),
            Cause::Unknown if fact.is(Code::TransitionBegun) && fact.causes.is_empty() => {
                evidence.push(format!("Transition {} began without a recorded event ({}).", fact.transition, fact.reason));
                unknown.push(format!("What changed; it may be a time-based rule or an expired failure. 'crm history transition {}' replays the decision.", fact.transition));
            }
            Cause::Unknown => unknown.push(
                "The first cause is older than the history, is in the history of an absent node, or was recorded by an older release.".into(),
            ),
            _ => {}
        }
        (evidence, unknown)
    }

    fn placement(&self, found: &Found) -> Option<Placement> {
        let result = &self.log.facts[found.recovered_by?];
        let transition =
            &self.log.facts[self.log.cause(found.recovered_by?, Code::TransitionBegun)?];
        Some(Placement {
            service: found.outage.service.clone(),
            resource: base(&result.resource).into(),
            node: result.node.clone(),
            promoted: result.action == "promote",
            transition: transition.transition,
            input: transition.input.clone(),
            coordinator: transition.node.clone(),
            why: None,
        })
    }
}
