//! The timeline of an incident. Similar events are one step, so that it stays short in a large cluster.

use std::collections::{BTreeSet, HashMap};

use crm_api::event::Code;

use super::log::{Fact, Log};
use super::loss::Verdict;
use super::services::Catalog;
use super::types::Step;
use super::words::{outcome, some};

/// Similar events belong to one step if they are at most this far apart, or repeat a failure.
const SIMILAR_MS: u64 = 60_000;
/// The same for the operations of different services.
const TOGETHER_MS: u64 = 1000;

/// A step whose text is `before`, the names, `after` and the places.
struct Draft<'a> {
    before: String,
    names: Vec<&'a str>,
    after: &'static str,
    places: BTreeSet<&'a str>,
    count: usize,
    /// The newest event.
    at: usize,
}

impl<'a> Draft<'a> {
    fn new(before: impl Into<String>, at: usize) -> Draft<'a> {
        Draft {
            before: before.into(),
            names: Vec::new(),
            after: "",
            places: BTreeSet::new(),
            count: 1,
            at,
        }
    }

    fn named(before: &str, name: &'a str, after: &'static str, at: usize) -> Draft<'a> {
        Draft { names: vec![name], after, ..Draft::new(before, at) }
    }

    fn text(&self, fact: &Fact<'_>) -> String {
        let mut seen = BTreeSet::new();
        let names = some(self.names.iter().filter(|it| seen.insert(**it)));
        let mut text = format!("{}{names}{}{}", self.before, self.after, some(&self.places));
        if self.count > 1 && self.names.is_empty() && fact.failed {
            text.push_str(&format!(" ({} times)", self.count));
        }
        text
    }
}

/// The steps for the events of an incident. `nodes` are those that have failed in it.
pub fn steps(
    log: &Log<'_>,
    catalog: &Catalog,
    events: &[usize],
    verdict: Option<&Verdict<'_>>,
    nodes: &BTreeSet<&str>,
) -> Vec<Step> {
    let mut drafts: Vec<Draft<'_>> = Vec::new();
    let mut recent: HashMap<(String, &'static str, &str), usize> = HashMap::new();
    for &at in events {
        let Some(mut draft) = draft(log, at, verdict, nodes) else { continue };
        let fact = &log.facts[at];
        // A step has several resources on one node, or one resource on several nodes.
        let subjects =
            if draft.places.is_empty() { ["", ""] } else { [fact.subject(), &fact.event.resource] };
        let keys = subjects.map(|subject| (draft.before.clone(), draft.after, subject));
        let earlier = keys.iter().filter_map(|key| recent.get(key).copied()).find(|it| {
            let it = &drafts[*it];
            let is_close = log.facts[it.at].time + SIMILAR_MS >= fact.time;
            // The same operation on another node is a new attempt, unless it is that of a clone.
            let is_parallel = it.places == draft.places
                || (log.facts[it.at].causes == fact.causes
                    && it.names.iter().all(|name| draft.names.contains(name)));
            let is_repeated = fact.is(Code::Result)
                && it.places == draft.places
                && it.names.len() < 64
                && draft.names.iter().any(|name| it.names.contains(name))
                && log.facts[it.at].causes != fact.causes;
            // A step has the time of its last operation, so another service joins it only at about the same time.
            let last = &log.facts[it.at];
            let service = |fact: &Fact<'_>| catalog.service_of(&fact.resource, fact.time);
            let is_alike = service(fact) == service(last) || last.time + TOGETHER_MS >= fact.time;
            (fact.failed && draft.names.is_empty())
                || (is_close && is_parallel && is_alike && !is_repeated)
        });
        if let Some(earlier) = earlier.map(|it| &mut drafts[it]) {
            earlier.names.append(&mut draft.names);
            earlier.places.append(&mut draft.places);
            earlier.count += 1;
            // A series of operations is complete with the last, and anything else has happened with the first.
            earlier.at = if fact.is(Code::Result) && !fact.failed { at } else { earlier.at };
        } else {
            // Operations before and after a failure or a return are different steps.
            if fact.failed || fact.is(Code::Joined) {
                recent.retain(|(_, after, _), _| *after != " on ");
            } else if fact.action == "promote" {
                // Otherwise the later start of a replica would move that of the primary behind its promotion.
                recent.retain(|(.., subject), _| *subject != fact.resource);
            }
            recent.extend(keys.map(|key| (key, drafts.len())));
            drafts.push(draft);
        }
    }
    drafts.sort_by_key(|it| it.at);
    let step = |draft: &Draft<'_>| {
        let fact = &log.facts[draft.at];
        Step {
            time_ms: fact.time,
            text: draft.text(fact),
            failed: fact.failed,
            output: log.output(draft.at),
        }
    };
    drafts.iter().map(step).collect()
}

fn draft<'a>(
    log: &Log<'a>,
    at: usize,
    verdict: Option<&Verdict<'_>>,
    nodes: &BTreeSet<&str>,
) -> Option<Draft<'a>> {
    let fact = &log.facts[at];
    let node = fact.subject();
    // Each side of a partition tells the same story about the other.
    let is_failed_node = nodes.contains(node) || verdict.is_none_or(|it| it.lost.is_empty());
    Some(match fact.what? {
        Code::Result => return operation(fact, at),
        Code::Suspected if is_failed_node && verdict.is_some() => {
            Draft::named("", node, " suspected (no heartbeats)", at)
        }
        Code::HeardAgain if is_failed_node => Draft::named("", node, " was heard again", at),
        Code::Lost if is_failed_node => Draft::named("", node, " declared lost", at),
        Code::Left => Draft::named("", node, " left the cluster", at),
        Code::Joined if nodes.contains(node) && fact.is_witnessed() => {
            Draft::named("", node, " rejoined", at)
        }
        Code::QuorumLost if fact.failed => {
            Draft::new(format!("{} lost quorum", some(fact.recorders)), at)
        }
        Code::Fenced => Draft::named(
            "",
            node,
            if fact.action == "off" { " fenced (powered off)" } else { " fenced (rebooted)" },
            at,
        ),
        Code::MultiplyActive => {
            Draft::named("", &fact.event.resource, " may be active on several nodes", at)
        }
        Code::LeaseExpired if is_failed_node => Draft::named("the lease of ", node, " expired", at),
        Code::ConfirmedOff => {
            // Pacemaker's name for a confirmation without a client.
            let author = if fact.author == "human" { "an administrator" } else { &fact.author };
            Draft::new(format!("{author} confirmed that {node} is off"), at)
        }
        Code::FencingOrdered if fact.duration > 0 => Draft::new(&fact.text, at),
        Code::FencingNeeded
        | Code::FencingRequested
        | Code::FencingFailed
        | Code::Unresponsive
        | Code::Aborted
        | Code::StopRequested
        | Code::RestartAnnounced
        | Code::LeaseOverrun
        | Code::DiskFailed
        | Code::DiskRecovered
        | Code::Cleanup
        | Code::TicketChanged => Draft::new(&fact.text, at),
        Code::Commit if !fact.detail.is_empty() => Draft::new(
            format!("revision {} committed on {node}: {}", fact.revision, fact.detail),
            at,
        ),
        Code::Commit => Draft::new(format!("revision {} committed on {node}", fact.revision), at),
        _ => return None,
    })
}

fn operation<'a>(fact: &Fact<'a>, at: usize) -> Option<Draft<'a>> {
    let (node, resource) = (fact.subject(), fact.event.resource.as_str());
    if fact.is_failed_operation() {
        let why = outcome(fact.exit_code, fact.timed_out, &fact.reason);
        return Some(Draft::new(
            format!("{} of {resource} failed on {node}: {why}", fact.action),
            at,
        ));
    }
    let (verb, preposition) = match fact.action.as_str() {
        "start" => ("started ", " on "),
        "stop" => ("stopped ", " on "),
        "promote" => ("promoted ", " on "),
        "demote" => ("demoted ", " on "),
        "migrate_from" => ("migrated ", " to "),
        _ => return None,
    };
    Some(Draft { places: BTreeSet::from([node]), ..Draft::named(verb, resource, preposition, at) })
}
