//! The words of a message: what is affected, since when, why, what the cluster is doing, and at most one command.

use std::collections::{BTreeMap, BTreeSet};

use crm_client::describe::{node_list, offset_time};
use crm_client::incident::{Outage, OutageKind, total_impact};
use crm_client::problems::{Code, Problem, Severity};
use crm_client::service::Service;
use crm_core::redact::one_line;
use crm_core::scalar::step;

use super::advice::{shortened, up_to_first_command};
use super::alarm::REPETITION_S;
use super::causes::{Cause, Role, Subject};
use super::facts::Activity;
use super::failures::{Failure, seconds};
use super::view::View;
use crate::notify::MAX_SUBJECT;

/// The bytes of a reason in a subject, and in a body.
const SHORT_REASON: usize = 110;
const LONG_REASON: usize = 260;
/// The most different states of services that a message lists.
const STATES: usize = 3;

/// What a message is written from.
pub struct Account<'a> {
    pub subject: &'a Subject,
    pub cause: &'a Cause,
    pub view: &'a View,
    pub since: Option<i64>,
    /// What the last message has called wrong.
    pub title: &'a str,
    /// All that the alarm has concerned.
    pub services: &'a BTreeSet<String>,
    /// Those that the last message has called down, and that are up.
    pub up_again: Vec<&'a String>,
    pub failure: Option<&'a Failure>,
    /// No message has named that failure.
    pub is_failure_new: bool,
    /// Its fault keeps returning.
    pub is_repeating: bool,
    /// Its node has reported itself, from a partition without quorum.
    pub has_lacked_quorum: bool,
}

/// A message without its label.
pub struct Text {
    pub subject: String,
    pub body: String,
}

impl Text {
    fn new(subject: String, lines: &[(&str, Option<String>)]) -> Text {
        let lines =
            lines.iter().filter_map(|(name, value)| Some(format!("{name}: {}\n", value.as_ref()?)));
        Text { subject, body: lines.collect() }
    }

    /// Adds that the fault has occurred `count` times.
    pub fn repeated(self, count: usize) -> Text {
        let minutes = REPETITION_S / 60;
        let remark = format!(" ({count} times within {minutes} minutes)");
        let subject = one_line(&self.subject, MAX_SUBJECT - remark.len());

        Text { subject: format!("{subject}{remark}"), ..self }
    }
}

/// The reasons that add something to a subject, as far as that is shown.
fn beyond(subject: &str, reasons: impl IntoIterator<Item = String>) -> Option<String> {
    let shown = one_line(subject, MAX_SUBJECT);
    let new = Vec::from_iter(reasons.into_iter().filter(|reason| !shown.contains(reason.as_str())));
    (!new.is_empty()).then(|| new.join(". "))
}

/// What is wrong, in a few words.
pub fn title(cause: &Cause) -> String {
    cause.findings.first().map(|finding| reason(finding, SHORT_REASON)).unwrap_or_default()
}

/// The beginning of an alarm, or an update.
pub fn wrong(account: &Account<'_>) -> Text {
    let Account { cause, view, .. } = account;
    let activity = Activity::of(cause, view);

    let new_failure = account.failure.filter(|_| account.is_failure_new);
    let is_explained = cause.findings.first().is_some_and(|own| Role::of(own.code) <= Role::Fault);
    let title = match new_failure {
        Some(failure) if !is_explained || activity != Activity::Blocked => failure.title.clone(),
        _ => account.present_title(),
    };

    let verb = |count| if count == 1 { "is" } else { "are" };
    let subject = if !cause.down.is_empty() {
        // A node that is only cut off keeps serving until it is fenced.
        let is_unfenced = |finding: &Problem| {
            matches!(
                finding.code,
                Code::NodeUnclean | Code::FencingFailed | Code::FencingUnconfirmed
            )
        };
        let is_known =
            cause.down.iter().filter_map(|name| view.service(name)).all(Service::has_outage);
        let is_certain = is_known && view.is_quorate && !cause.findings.iter().any(is_unfenced);
        let verb = if is_certain { verb(cause.down.len()) } else { "may be" };
        let up = names(account.up_again.iter().copied());
        let progress = if up.is_empty() { up } else { format!(" (up again: {up})") };
        format!("{} {verb} down{progress}: {title}", names(&cause.down))
    } else if let Some(impact) = new_failure.and(account.impact()) {
        format!("{title}; {impact}")
    } else if !account.up_again.is_empty() {
        let up = names(account.up_again.iter().copied());
        format!("{up} {} up again, but {title}", verb(account.up_again.len()))
    } else {
        title
    };

    // An outage can be much newer than its alarm.
    let outages = cause.down.iter().filter_map(|name| view.service(name)?.since);
    let since = new_failure.map(|failure| failure.began).or(outages.min()).or(account.since);

    let advice = cause.findings.first().filter(|_| !activity.is_under_way()).map(advice);
    let lines = [
        ("Affected", account.states()),
        ("Since", since.map(offset_time)),
        ("Why", beyond(&subject, reasons(account, activity))),
        ("The cluster", account.waiting(activity).or(doing(activity).map(String::from))),
        ("To do", advice),
    ];
    Text::new(subject, &lines)
}

/// Its findings have disappeared without a repair.
pub fn unobserved(account: &Account<'_>, reason: &str) -> Text {
    let lines = [
        ("Affected", account.states()),
        ("Since", account.since.map(offset_time)),
        ("Why", Some(shortened(reason, LONG_REASON))),
        ("The cluster", Some("keeps this alarm open until it sees the repair".into())),
    ];

    let is_running = |name: &String| account.view.service(name).is_some_and(Service::is_running);
    let may_be_down =
        |failure: &&Failure| failure.has_outage() && !failure.services.iter().all(is_running);

    let subject = match account.failure.filter(|_| account.is_failure_new).filter(may_be_down) {
        Some(failure) => format!("{} may be down: {}", names(&failure.services), failure.title),
        None => format!("no longer observed: {}", account.title),
    };
    Text::new(subject, &lines)
}

/// Services are up, and the alarm cannot end yet.
pub fn improved(account: &Account<'_>) -> Text {
    let new_failure = account.failure.filter(|_| account.is_failure_new);
    let subject = match new_failure {
        Some(failure) => account.with_impact(failure),
        None if account.up_again.is_empty() => format!("over for now: {}", account.title),
        None => format!("up again: {}", names(account.up_again.iter().copied())),
    };
    let length = match account.is_repeating {
        true => format!(" for {} minutes", REPETITION_S / 60),
        false => String::new(),
    };

    let lines = [
        ("Affected", account.states()),
        ("Since", account.since.map(offset_time)),
        ("It was", beyond(&subject, [account.title.into()])),
        ("Impact", beyond(&subject, account.impact())),
        (
            "The cluster",
            Some(format!("keeps this alarm open until everything has stayed right{length}")),
        ),
        ("To do", account.cause.with_role(Role::FailedOperation).next().map(advice)),
    ];
    Text::new(subject, &lines)
}

/// The only message of a failure that the cluster has repaired.
pub fn recovered(account: &Account<'_>) -> Text {
    let subject = account.failure.map_or(account.title.into(), |own| account.with_impact(own));
    account.ending(subject)
}

/// Everything is seen to be right.
pub fn resolved(account: &Account<'_>) -> Text {
    let up = account.up();
    let ending = match account.subject {
        Subject::Node(node) if account.has_lacked_quorum => format!("{node} has quorum again"),
        Subject::Node(node) => format!("{node} is back in the cluster"),
        _ if up.is_none() => account.title.into(),
        _ => format!("it was: {}", account.title),
    };

    let subject = up.map_or(ending.clone(), |up| format!("{up}; {ending}"));
    account.ending(subject)
}

/// What it was about no longer exists, or is no longer wanted.
pub fn obsolete(account: &Account<'_>, reason: &str) -> Text {
    account.ending(reason.into())
}

impl Account<'_> {
    /// What is wrong now, in a few words.
    pub fn present_title(&self) -> String {
        self.first_failure().map_or_else(|| title(self.cause), |failure| failure.title.clone())
    }

    /// The failure that has begun an outage, if it explains more than the first finding. The status keeps only the last
    /// failed operation, which matters while it blocks the recovery.
    fn first_failure(&self) -> Option<&Failure> {
        let is_operation = Role::of(self.cause.findings.first()?.code) == Role::FailedOperation;
        let is_blocked = Activity::of(self.cause, self.view) == Activity::Blocked;
        self.failure.filter(|failure| failure.has_outage() && is_operation && !is_blocked)
    }

    /// What an agent reports of a service that stays down although no node is unfenced. Whether that ends by itself, as a
    /// replica's backlog does, is not known here.
    fn waiting(&self, activity: Activity) -> Option<String> {
        let needs_person = |finding: &Problem| {
            Role::of(finding.code) <= Role::FailedOperation
                && finding.severity == Severity::Critical
        };
        if activity != Activity::Blocked || self.cause.findings.iter().any(needs_person) {
            return None;
        }

        let is_about_outage = |problem: &&Problem| {
            let service = problem.subject.as_deref().and_then(|id| self.view.service_with(id));
            let is_down = service.is_some_and(|service| self.cause.down.contains(&service.name));
            is_down && problem.condition.is_some() && !problem.misses_peer()
        };
        let condition = self.view.problems.iter().find(is_about_outage)?;
        Some(format!("waits, while {}", reason(condition, LONG_REASON)))
    }

    /// The sum of the outages that its services have had while it has lasted. None while one of them is down.
    fn impact(&self) -> Option<String> {
        let since = self.since?;
        let is_own = |outage: &&Outage| {
            let is_recent = outage.ended.is_none_or(|end| seconds(end.latest_ms) >= since);
            is_recent && self.services.contains(&outage.service)
        };
        let outages = self.view.history.iter().filter(is_own);

        let lasts =
            |outage: &Outage| outage.ended.is_none() && outage.kind != OutageKind::WritesBlocked;
        total_impact(outages.clone()).filter(|_| !outages.clone().any(lasts))
    }

    fn with_impact(&self, failure: &Failure) -> String {
        let impact = self.impact().map(|impact| format!("; {impact}"));
        format!("{}{}", failure.title, impact.unwrap_or_default())
    }

    /// The present state of its services. Those that are down for another cause are named too.
    fn states(&self) -> Option<String> {
        let own = self.services.iter().filter_map(|name| self.view.service(name));
        let others = self.view.outages().filter(|service| !self.services.contains(&service.name));

        let mut groups: BTreeMap<(bool, String), Vec<&String>> = BTreeMap::new();
        for service in own.chain(others) {
            groups.entry((!service.has_outage(), state(service))).or_default().push(&service.name);
        }

        let hidden: usize = groups.values().skip(STATES).map(Vec::len).sum();
        let shown = groups.into_iter().take(STATES);
        let mut parts: Vec<String> =
            shown.map(|((_, state), services)| format!("{} ({state})", names(services))).collect();
        parts.extend((hidden > 0).then(|| format!("{hidden} more")));
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Which of its services are up; none if none is.
    fn up(&self) -> Option<String> {
        let is_up = |name: &&String| self.view.service(name).is_some_and(Service::is_running);
        let up: Vec<&String> = self.services.iter().filter(is_up).collect();

        let verb = if up.len() == 1 { "is" } else { "are" };
        (!up.is_empty()).then(|| format!("{} {verb} up", names(up)))
    }

    fn ending(&self, subject: String) -> Text {
        let cause = self.failure.map_or(self.title, |failure| &failure.title);
        let cleanup = self.cause.with_role(Role::FailedOperation).next().map(advice);

        let lines = [
            ("Now", self.states()),
            ("Began", self.since.map(offset_time)),
            ("Cause", beyond(&subject, [cause.into()])),
            ("Impact", self.impact()),
            ("To do", cleanup),
        ];
        Text::new(subject, &lines)
    }
}

fn state(service: &Service) -> String {
    let runs = service.evidence.runs.iter().filter(|run| run.running);
    let nodes = names(runs.map(|run| &run.node));

    match service.is_running() && !nodes.is_empty() {
        true => format!("{}, on {nodes}", service.summary()),
        false => service.summary(),
    }
}

/// The failure, the finding that explains the rest, and what keeps a service down if that is something else.
fn reasons(account: &Account<'_>, activity: Activity) -> Vec<String> {
    if let Some(failure) = account.first_failure() {
        return vec![failure.title.clone()];
    }

    let findings = &account.cause.findings;
    let first = findings.first();
    let first_role = first.map(|finding| Role::of(finding.code));

    let repeats_finding = first_role == Some(Role::FailedOperation);
    let failure = account.failure.filter(|_| account.is_failure_new && !repeats_finding);

    // Where a resource will start can have changed by the time the message is read.
    let is_forecast = first_role == Some(Role::Interruption) && activity.is_under_way();
    let first = first.filter(|_| failure.is_none() || !is_forecast);

    let is_obstacle = first.is_some_and(|own| own.severity == Severity::Critical);
    let mut interruptions = account.cause.with_role(Role::Interruption);
    let obstacle = interruptions.next().filter(|_| activity == Activity::Blocked && !is_obstacle);

    let findings = first.into_iter().chain(obstacle).map(|finding| reason(finding, LONG_REASON));
    let mut all: Vec<String> =
        failure.map(|own| own.title.clone()).into_iter().chain(findings).collect();
    all.dedup();
    all
}

fn reason(finding: &Problem, limit: usize) -> String {
    shortened(finding.public_text(), limit)
}

fn advice(finding: &Problem) -> String {
    step::help(up_to_first_command(&finding.steps))
}

fn doing(activity: Activity) -> Option<&'static str> {
    match activity {
        Activity::Fencing => {
            Some("makes sure that the node runs nothing, and then recovers by itself")
        }
        Activity::Recovering => Some("is trying to recover it"),
        Activity::Repairing => Some("is repairing this by itself"),
        Activity::Blocked => Some("cannot continue by itself"),
        Activity::None => None,
    }
}

fn names<'a>(all: impl IntoIterator<Item = &'a String>) -> String {
    node_list(all.into_iter().map(String::as_str), ", ")
}
