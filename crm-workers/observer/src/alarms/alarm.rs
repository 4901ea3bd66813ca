//! The life of one alarm.
//!
//! - It is *pending* from its first finding or failure until one of them is due. A failure has a deadline, which later
//!   ones do not postpone. If everything is right before that, its only message says so.
//! - It is *open* from its first message. Each new fact that has lasted is an update.
//! - It is *resolved* when everything has been seen to be right for a while. What is unknown keeps it open.
//!
//! An alarm is *repeating* once its fault has occurred [`MAX_OCCURRENCES`] times. It then stays open, and its updates
//! are limited.

use std::collections::{BTreeMap, BTreeSet};

use crm_client::problems::Severity;
use serde::{Deserialize, Serialize};

use super::causes::{Cause, Role, Subject};
use super::facts::{self, Current, Fact, Timer, WARNING_S};
use super::failures::Failure;
use super::proof::{self, Proof, Verdict};
use super::text::{self, Account, Text};
use super::view::View;
use crate::notify::{Kind, Label, Message};

/// An alarm ends when everything has been right for this long, so that a monitor has run meanwhile.
const CONFIRMED_S: i64 = 10;
/// The same for a failure that was repaired before it was seen.
const REPAIRED_S: i64 = 3;
/// How long the end waits for an outage that has another cause.
const DEFERRED_S: i64 = 600;
/// A service that was reported as down is reported as up after this time, unless its alarm is about to end.
const UP_AGAIN_S: i64 = 5;
/// The deadline for the loss of a node or an outage. Any other failure has that of a warning.
const URGENT_S: i64 = 10;
/// The limit on the updates of a repeating alarm does not delay an outage that has lasted this long.
const OUTAGE_S: i64 = 20;
/// What comes back within this time is a repetition.
pub const REPETITION_S: i64 = 1800;
const MAX_OCCURRENCES: usize = 3;
/// The most occurrences that are remembered.
const MAX_COUNTED: usize = 1000;
/// The least time between two updates of a repeating alarm. It does not delay the loss of a node or a lasting outage.
const UPDATE_PAUSE_S: i64 = 300;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    subject: Subject,
    #[serde(default)]
    episode: Episode,
    /// When its fault has begun within the last [`REPETITION_S`].
    #[serde(default)]
    occurrences: Vec<i64>,
    #[serde(default)]
    last_message: Option<i64>,
    /// When a message has last reported a failure or an outage, by the services that it concerned.
    #[serde(default)]
    told_outages: BTreeMap<String, i64>,
    /// The resources whose failed operations have been reported, and have not been cleaned up.
    #[serde(default)]
    told_operations: BTreeSet<String>,
}

/// From the first finding or failure to the end of the alarm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Episode {
    since: Option<i64>,
    /// None until the first message.
    kind: Option<Kind>,
    /// What the last message has called wrong.
    title: String,
    services: BTreeSet<String>,
    proofs: BTreeSet<Proof>,
    /// Since when each fact has been true.
    facts: Vec<(Fact, i64)>,
    /// The facts of the last message.
    told: BTreeSet<Fact>,
    /// The findings of all messages.
    ever_told: BTreeSet<Fact>,
    /// The ID of the latest failure.
    failure: Option<String>,
    is_failure_untold: bool,
    /// When the failures since the last message have to be reported.
    deadline: Option<i64>,
    is_repeating: bool,
}

impl Alarm {
    pub fn new(subject: Subject) -> Alarm {
        Alarm {
            subject,
            episode: Episode::default(),
            occurrences: Vec::new(),
            last_message: None,
            told_outages: BTreeMap::new(),
            told_operations: BTreeSet::new(),
        }
    }

    pub fn subject(&self) -> &Subject {
        &self.subject
    }

    pub fn is_open(&self) -> bool {
        self.episode.kind.is_some()
    }

    /// Whether it has anything to remember.
    pub fn is_needed(&self) -> bool {
        self.episode != Episode::default()
            || !self.occurrences.is_empty()
            || !self.told_operations.is_empty()
    }

    /// Whether a message about the same node or outage was sent after a failure had certainly begun.
    pub fn has_covered(&self, failure: &Failure) -> bool {
        let is_own_node =
            matches!(&self.subject, Subject::Node(node) if failure.nodes.contains(node));
        let about_node = self.last_message.filter(|_| is_own_node);

        let own_outages = self.told_outages.iter().filter(|(name, _)| failure.interrupts(name));
        let mut messages = own_outages.map(|(_, sent)| *sent).chain(about_node);
        let begun_by = failure.interrupted_by.unwrap_or(failure.began);
        messages.any(|sent| begun_by < sent)
    }

    /// Takes a new failure.
    pub fn note(&mut self, failure: &Failure, now: i64) {
        let is_covered = self.has_covered(failure);
        let is_urgent = !failure.nodes.is_empty() || !failure.outages.is_empty();
        let is_open = self.is_open();
        if is_covered && !is_open {
            return;
        }

        let episode = &mut self.episode;
        // The first failure of an alarm that is already open has been counted with that.
        let is_counted = is_open && episode.failure.is_none();
        episode.failure = failure.ids.first().cloned();
        episode.services.extend(failure.outages.iter().map(|outage| outage.service.clone()));
        episode.proofs.extend(failure.services.iter().cloned().map(Proof::Serves));
        if is_covered || is_open && !is_urgent {
            return;
        }

        let deadline = now + if is_urgent { URGENT_S } else { WARNING_S };
        episode.deadline = Some(episode.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
        episode.is_failure_untold = true;
        episode.since = episode.since.into_iter().chain([failure.began]).min();
        episode.facts.retain(|(fact, _)| !matches!(fact, Fact::Right | Fact::Settled));
        if !is_counted {
            self.count_occurrence(failure.began.min(now));
        }
    }

    fn count_occurrence(&mut self, began: i64) {
        self.occurrences.push(began);
        self.occurrences.drain(..self.occurrences.len().saturating_sub(MAX_COUNTED));
    }

    /// `told_exposed` are the services whose lost protection an open alarm reports.
    pub fn update(
        &mut self,
        cause: &Cause,
        view: &View,
        told_exposed: &[String],
        timer: &mut Timer,
    ) -> Option<Message> {
        self.occurrences.retain(|began| view.now - began < REPETITION_S);
        self.told_operations.retain(|told| failed_resources(cause).any(|own| own == told));

        if cause.is_active() {
            return self.while_wrong(cause, view, timer);
        }

        let has_untold_operation =
            failed_resources(cause).any(|resource| !self.told_operations.contains(resource));
        if !self.is_open() {
            if !self.episode.is_failure_untold && !has_untold_operation {
                self.episode = Episode::default();
                return None;
            }
            self.expect_repair(cause, view);
        }

        let verdict = self.verdict(view, told_exposed);
        self.without_findings(&verdict, cause, view, timer)
    }

    fn verdict(&self, view: &View, told_exposed: &[String]) -> Verdict {
        let is_of_node = matches!(self.subject, Subject::Node(_));

        let own_service = match &self.subject {
            Subject::Service(name) => view.service(name).filter(|service| service.wanted),
            _ => None,
        };
        let is_bystander = |name: &str| own_service.is_some_and(|own| own.name != name);

        let verdicts = self.episode.proofs.iter().map(|proof| {
            match (proof, proof.verdict(view, told_exposed)) {
                // A node's return is the news, even if one of its services has been given up meanwhile.
                (Proof::Serves(_), Verdict::Obsolete(_)) if is_of_node => Verdict::Right,
                // So is the state of its own service, if the same failure had interrupted another one.
                (Proof::Serves(name), Verdict::Obsolete(_)) if is_bystander(name) => Verdict::Right,
                (_, verdict) => verdict,
            }
        });
        verdicts.max().unwrap_or(Verdict::Right)
    }

    /// Corrects the times that lie in the future, because the clock was set back or another node's clock is ahead.
    pub fn heed_clock(&mut self, now: i64) {
        self.last_message.take_if(|sent| *sent > now);
        self.told_outages.retain(|_, sent| *sent <= now);

        let facts = self.episode.facts.iter_mut().map(|(_, since)| since);
        facts.chain(&mut self.occurrences).for_each(|time| *time = now.min(*time));
        self.episode.deadline = self.episode.deadline.map(|time| time.min(now + WARNING_S));
    }

    fn while_wrong(&mut self, cause: &Cause, view: &View, timer: &mut Timer) -> Option<Message> {
        let outages = cause.down.iter().filter_map(|name| view.service(name)?.since);
        let episode = &mut self.episode;
        episode.since = episode.since.or(outages.chain([view.now]).min());
        episode.services.extend(cause.services(view).cloned());
        episode.proofs.extend(proof::needed(&self.subject, cause, view));

        let mut facts = facts::of(&self.subject, cause, view, self.is_open());
        facts.extend(self.services_up_again(view));
        let has_new_fact = self.follow(&facts, view.now, timer);
        let has_new_failure = self.is_failure_due(cause, view, timer);
        if !has_new_fact && !has_new_failure {
            return None;
        }
        if !self.is_open() && self.episode.failure.is_none() {
            self.count_occurrence(view.now);
        }
        self.note_repetition();

        let is_critical = cause.findings.iter().any(|own| own.severity == Severity::Critical);
        let is_problem = has_new_failure || is_critical || !cause.down.is_empty();
        let label = if is_problem { Label::Problem } else { Label::Warning };

        let account = self.account(cause, view);
        let text = text::wrong(&account);
        self.episode.title = account.present_title();
        self.episode.told = facts.into_iter().map(|current| current.fact).collect();
        Some(self.send(label, text, cause, view))
    }

    /// A failure that nobody has been told of needs only its services back. Warnings that were too short do not count.
    fn expect_repair(&mut self, cause: &Cause, view: &View) {
        let failure = self.failure(view);
        let failed = failed_resources(cause).filter_map(|resource| view.service_with(resource));
        let failed: Vec<String> = failed.map(|service| service.name.clone()).collect();

        let title = failure.map(|failure| failure.title.clone());
        let episode = &mut self.episode;
        let title = title.unwrap_or_else(|| text::title(cause));
        // A failure can disappear from the view, as when a returning node's history gives its incident another cause.
        if !title.is_empty() {
            episode.title = title;
        }
        episode.proofs.retain(|proof| matches!(proof, Proof::Serves(_)));
        episode.proofs.extend(failed.iter().cloned().map(Proof::Serves));
        episode.services.extend(failed);
    }

    fn without_findings(
        &mut self,
        verdict: &Verdict,
        cause: &Cause,
        view: &View,
        timer: &mut Timer,
    ) -> Option<Message> {
        let is_right = matches!(verdict, Verdict::Right | Verdict::Obsolete(_));

        let mut facts = self.services_up_again(view);
        facts.extend(is_right.then_some(Current { fact: Fact::Right, hold_s: None }));
        if is_right && view.is_settled() {
            // The end of a repeating alarm is far away, so a repair that holds is worth an update.
            let hold_s = self.episode.is_repeating.then_some(UPDATE_PAUSE_S);
            facts.push(Current { fact: Fact::Settled, hold_s });
        }
        if matches!(verdict, Verdict::Unobserved(_)) {
            facts.push(Current { fact: Fact::Unobserved, hold_s: Some(WARNING_S) });
        }
        let has_new_fact = self.follow(&facts, view.now, timer);

        let may_end = !self.is_repetition() || self.episode.is_repeating;
        if may_end && self.is_confirmed(timer) {
            return Some(self.conclude(verdict, cause, view));
        }

        // An end that is near reports the services too.
        let is_end_near = is_right && view.is_settled() && may_end && !self.episode.is_repeating;
        let is_due = self.is_failure_due(cause, view, timer) || has_new_fact && !is_end_near;
        if !is_due {
            return None;
        }
        self.note_repetition();

        let account = self.account(cause, view);
        let (label, text) = match verdict {
            Verdict::Unobserved(reason) if account.up_again.is_empty() => {
                (Label::Unknown, text::unobserved(&account, reason))
            }
            _ => (Label::Warning, text::improved(&account)),
        };
        facts.retain(|current| current.fact != Fact::Unobserved || label == Label::Unknown);
        self.episode.told = facts.into_iter().map(|current| current.fact).collect();
        Some(self.send(label, text, cause, view))
    }

    /// Whether a failure that has not been reported is one too many.
    fn is_repetition(&self) -> bool {
        self.episode.is_failure_untold && self.occurrences.len() >= MAX_OCCURRENCES
    }

    /// A repeating alarm dates from the first of its occurrences.
    fn note_repetition(&mut self) {
        if self.occurrences.len() >= MAX_OCCURRENCES {
            let episode = &mut self.episode;
            episode.is_repeating = true;
            episode.since = episode.since.iter().chain(&self.occurrences).min().copied();
        }
    }

    fn is_confirmed(&self, timer: &mut Timer) -> bool {
        let hold_s = match () {
            () if self.episode.is_repeating => REPETITION_S,
            () if self.is_open() => CONFIRMED_S,
            () => REPAIRED_S,
        };

        self.episode.facts.iter().any(|(fact, since)| match fact {
            Fact::Settled => timer.has_lasted(*since, hold_s),
            Fact::Right => timer.has_lasted(*since, hold_s.max(DEFERRED_S)),
            _ => false,
        })
    }

    fn conclude(&mut self, verdict: &Verdict, cause: &Cause, view: &View) -> Message {
        let account = self.account(cause, view);
        let (label, text) = match verdict {
            Verdict::Obsolete(reason) => (Label::Ended, text::obsolete(&account, reason)),
            _ if !self.is_open() => (Label::Recovered, text::recovered(&account)),
            _ => (Label::Resolved, text::resolved(&account)),
        };
        let message = self.send(label, text, cause, view);

        self.episode = Episode::default();
        message
    }

    fn services_up_again(&self, view: &View) -> Vec<Current> {
        let reported = self.episode.told.iter().filter_map(|fact| match fact {
            Fact::Down(name) => view.service(name),
            _ => None,
        });

        let up = reported.filter(|service| service.is_running());
        up.map(|service| Fact::UpAgain(service.name.clone()))
            .map(|fact| Current { fact, hold_s: Some(UP_AGAIN_S) })
            .collect()
    }

    /// Records since when each fact has been true. Returns whether one that has not been told has lasted long enough.
    fn follow(&mut self, facts: &[Current], now: i64, timer: &mut Timer) -> bool {
        let known: BTreeMap<Fact, i64> = self.episode.facts.drain(..).collect();
        let mut is_due = false;

        for Current { fact, hold_s } in facts {
            let since = known.get(fact).copied().unwrap_or(now);
            self.episode.facts.push((fact.clone(), since));

            let Some(hold_s) = hold_s.filter(|_| !self.episode.told.contains(fact)) else {
                continue;
            };
            let is_unlimited = match fact {
                Fact::Down(_) | Fact::UpAgain(_) => true,
                // Another kind of fault is no repetition.
                Fact::Finding(..) => !self.episode.ever_told.contains(fact),
                _ => false,
            };
            is_due |= timer.has_lasted(since, hold_s) && (is_unlimited || self.has_paused(timer));
        }
        is_due
    }

    /// Whether the limit on the updates of a repeating alarm allows another one.
    fn has_paused(&self, timer: &mut Timer) -> bool {
        let last_message = self.last_message.filter(|_| self.episode.is_repeating);
        last_message.is_none_or(|sent| timer.has_lasted(sent, UPDATE_PAUSE_S))
    }

    /// While something is wrong, the loss of a node and an outage do not wait for their deadline.
    fn is_failure_due(&self, cause: &Cause, view: &View, timer: &mut Timer) -> bool {
        let Some(deadline) = self.episode.deadline else { return false };
        let failure = self.failure(view);
        let is_of_node = failure.is_some_and(|failure| !failure.nodes.is_empty());
        let has_impact = failure.is_some_and(|failure| !failure.outages.is_empty());

        let down_since = cause.down.iter().filter_map(|name| view.service(name)?.since).min();

        let is_urgent = cause.is_active() && (is_of_node || has_impact);
        let is_due = is_urgent || timer.has_lasted(deadline, 0);
        let is_unlimited = is_of_node && has_impact
            || down_since.is_some_and(|since| timer.has_lasted(since, OUTAGE_S));
        is_due && (is_unlimited || self.has_paused(timer))
    }

    fn failure<'a>(&self, view: &'a View) -> Option<&'a Failure> {
        let id = self.episode.failure.as_ref()?;
        view.failures.iter().find(|failure| failure.ids.contains(id))
    }

    fn account<'a>(&'a self, cause: &'a Cause, view: &'a View) -> Account<'a> {
        let episode = &self.episode;
        let is_reported_down = |name: &&String| episode.told.contains(&Fact::Down((*name).clone()));
        let is_up = |name: &&String| view.service(name).is_some_and(|own| own.is_running());

        Account {
            subject: &self.subject,
            cause,
            view,
            since: episode.since,
            title: &episode.title,
            services: &episode.services,
            up_again: episode.services.iter().filter(is_reported_down).filter(is_up).collect(),
            failure: self.failure(view),
            is_failure_new: episode.is_failure_untold,
            is_repeating: episode.is_repeating,
            has_lacked_quorum: episode.proofs.contains(&Proof::Quorum),
        }
    }

    /// Whether the next message adds a new finding to an open alarm, and is not about a further occurrence.
    fn reports_other_fault(&self) -> bool {
        let Episode { told, ever_told, is_failure_untold, .. } = &self.episode;
        let has_new_finding =
            told.difference(ever_told).any(|fact| matches!(fact, Fact::Finding(..)));
        self.is_open() && has_new_finding && !is_failure_untold
    }

    fn send(&mut self, label: Label, text: Text, cause: &Cause, view: &View) -> Message {
        let has_outage =
            !cause.down.is_empty() || self.failure(view).is_some_and(Failure::has_outage);
        let is_other_fault = cause.down.is_empty() && self.reports_other_fault();
        let episode = &mut self.episode;
        let present_kind = match () {
            () if episode.failure.is_some() || !cause.is_active() => Kind::Incident,
            () if !cause.down.is_empty() => Kind::Outage,
            () => Kind::Protection,
        };
        // Receivers page by the kind, so an outage raises that of a mere warning.
        let is_raised = |kind: &Kind| *kind == Kind::Protection && has_outage && label.is_open();
        let kind = episode.kind.filter(|kind| !is_raised(kind)).unwrap_or(present_kind);
        episode.kind = Some(kind);

        if episode.is_failure_untold || !cause.down.is_empty() {
            self.told_outages =
                episode.services.iter().map(|name| (name.clone(), view.now)).collect();
        }
        episode.is_failure_untold = false;
        episode.deadline = None;
        let findings = episode.told.iter().filter(|fact| matches!(fact, Fact::Finding(..)));
        episode.ever_told.extend(findings.cloned());

        self.last_message = Some(view.now);

        self.told_operations.extend(failed_resources(cause).cloned());

        let count = self.occurrences.len();
        let is_counted = episode.is_repeating && label.is_open() && count > 1 && !is_other_fault;
        let Text { subject, body } = if is_counted { text.repeated(count) } else { text };
        Message::new(kind, &self.subject.to_string(), label, &subject, &body)
    }
}

fn failed_resources(cause: &Cause) -> impl Iterator<Item = &String> {
    cause.with_role(Role::FailedOperation).filter_map(|finding| finding.subject.as_ref())
}
