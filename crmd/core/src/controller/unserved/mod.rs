//! The rule for a service that runs on a node, but cannot serve there.
//!
//! Its inputs are the [`faults`]. The service moves if another node can take it. Otherwise it is restarted once, where
//! that can help, and then left running. docs/design/serving.md has the reasons.
//!
//! Every member follows the faults, and the coordinator acts. It records what it has done as [`marks`] in the status,
//! from which the plan rule `avoided-nodes` derives the move. A restart is a reported failure that is not counted.

mod faults;
mod remedies;
mod untried;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::proto::Event as Entry;
use crm_api::trouble::Trouble;
use crm_core::checks::Answer;
use crm_core::cib::Version;
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::status::{self, history};
use crm_messaging::group::{NodeId, RingId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, Failure, Forget, Result as OpResult, Settle};
use crm_rules::stacks::Stack;

use super::Observations;
use super::cib::calls::{self, Host};
use super::context::Context;
use super::coordinator::plan_rules::scheduler_input;
use super::outbox::Outbox;
use faults::{CRASHES, Complaint, Faults, MEMORY, Place};
use remedies::{Edit, Outlook, Remedy, handles_own_failures};

/// The least time between two reviews that only a change of the status calls for. Each places all resources.
const REVIEW_SPACING: Duration = Duration::from_secs(1);
/// How long a remedy may take to show in the status. The same place gets no further one meanwhile, so that a move which
/// the target cannot complete is not repeated at once.
const REMEDY_SPACING: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub struct Unserved {
    faults: Faults,
    /// The second crashes that have been delivered since the last review.
    crashes: Vec<Complaint>,
    recent_runs: untried::RecentRuns,
    /// Present while this member coordinates.
    acting: Option<Acting>,
}

/// The coordinator's part of the state.
#[derive(Clone, Debug)]
struct Acting {
    ring: RingId,
    /// When it began to coordinate. Marks that it has not set itself count from then.
    since: Duration,
    /// When the next review is due, whatever the status is.
    review_at: Option<Duration>,
    /// While there are faults or marks: the version and the time of the last review. A new version calls for another.
    reviewed: Option<(Version, Duration)>,
    /// When each place last got a remedy.
    remedied_at: BTreeMap<Place, Duration>,
    /// The places of which the history already says that the service stays there.
    staying: BTreeSet<Place>,
}

impl Unserved {
    pub fn wake_at(&self, cx: &Context) -> Option<Duration> {
        self.acting.as_ref().filter(|_| may_act(cx))?.review_due(cx)
    }

    /// A member's report of its problems has been delivered.
    pub fn on_troubles(&mut self, cx: &Context, from: NodeId, troubles: &[Trouble]) {
        let has_changed = self.faults.on_troubles(&cx.name_of(from), troubles, cx.now.mono);
        if has_changed {
            self.review_now(cx);
        }
    }

    pub fn begin_view(&mut self, cx: &Context, view: &View) {
        for (node, _) in &view.departed {
            let name = cx.name_of(*node);
            self.faults.on_troubles(&name, &[], cx.now.mono);
            self.faults.forget_crashes(|_, node| node == name);
        }
    }

    /// The result of an operation has been delivered.
    pub fn on_result(
        &mut self,
        cx: &Context,
        observations: &Observations,
        from: NodeId,
        result: &OpResult,
        out: &mut Outbox,
    ) {
        self.recent_runs.on_result(result, cx.now.mono);
        if untried::on_result(cx, observations, &self.recent_runs, from, result, out)
            && let Some(acting) = &mut self.acting
        {
            acting.review_by(cx.now.mono + REMEDY_SPACING);
        }

        let is_start = matches!(result.operation.as_str(), "start" | "promote");
        if !is_start && !is_crash(result) {
            return;
        }

        let node = cx.name_of_host(&Host::of(from, &result.remote));
        let place = Place { resource: history::base(&result.resource).into(), node };
        if is_start {
            self.faults.on_start(&place);
        } else if self.faults.on_crash(place.clone(), cx.now.mono) {
            let reason = "it has failed twice within 10 minutes".into();
            self.crashes.push(Complaint { place, fault: &CRASHES, reason });
            self.review_now(cx);
        }
    }

    /// The change of an attribute has been delivered. The mark of a client ends like those of this rule.
    pub fn on_attribute(&mut self, cx: &Context, change: &AttributeChange) {
        if let Some((_, resource)) = Kind::of_attribute(&change.name) {
            self.faults.on_past_fault(resource, cx.now.mono);
            self.review_now(cx);
        }
    }

    /// A cleanup has been delivered. That of an administrator lets the rule start afresh, unless it names an operation.
    pub fn on_cleanup(&mut self, cx: &Context, forget: &Forget, out: &mut Outbox) {
        let is_by_client = forget.request != 0;
        if !is_by_client || !forget.operation.is_empty() {
            return;
        }

        let is_selected = |resource: &str, node: &str| {
            let mut named = forget.others.iter().chain([&forget.resource]);
            (forget.node.is_empty() || forget.node == node)
                && named.any(|id| id.is_empty() || history::base(id) == resource)
        };
        self.faults.forget_crashes(is_selected);

        if cx.is_coordinator() {
            let mut removed = marks::all(cx.document());
            removed.retain(|mark| is_selected(&mark.resource, &mark.node));
            send_edit(&Edit { removed, added: Vec::new() }, out);
        }
    }

    fn review_now(&mut self, cx: &Context) {
        if let Some(acting) = &mut self.acting {
            acting.review_at = Some(cx.now.mono);
        }
    }

    /// On the coordinator: acts on the faults, and removes the marks that are no longer needed.
    pub fn advance(&mut self, cx: &Context, out: &mut Outbox) {
        let crashes = std::mem::take(&mut self.crashes);
        if !may_act(cx) {
            self.acting = None;
            return;
        }

        self.acting.take_if(|acting| acting.ring != cx.ring());
        let acting = self.acting.get_or_insert_with(|| Acting::new(cx));
        if acting.review_due(cx).is_some_and(|at| at <= cx.now.mono) {
            self.faults.expire(cx.now.mono);
            acting.review(cx, &self.faults, crashes, out);
        }
    }
}

/// A member of release 0.5 would count the failure of a restart, and would ignore the marks if it took over.
fn may_act(cx: &Context) -> bool {
    cx.is_in_sync()
        && cx.is_coordinator()
        && (cx.may_act() || cx.ignores_quorum())
        && !cx.membership.peers().has_previous_release()
}

/// Whether a recurring monitor has found that its resource has failed.
fn is_crash(result: &OpResult) -> bool {
    let is_monitor = result.operation == "monitor" && result.interval_ms > 0;
    is_monitor && calls::is_failure(result) && !calls::is_degraded(result)
}

impl Acting {
    fn new(cx: &Context) -> Acting {
        Acting {
            ring: cx.ring(),
            since: cx.now.mono,
            review_at: Some(cx.now.mono),
            reviewed: None,
            remedied_at: BTreeMap::new(),
            staying: BTreeSet::new(),
        }
    }

    fn review_due(&self, cx: &Context) -> Option<Duration> {
        let outdated = self.reviewed.filter(|(version, _)| *version != cx.replica().version());
        outdated.map(|(_, at)| at + REVIEW_SPACING).into_iter().chain(self.review_at).min()
    }

    fn review(&mut self, cx: &Context, faults: &Faults, crashes: Vec<Complaint>, out: &mut Outbox) {
        let now = cx.now.mono;
        self.review_at = faults.next_change(now);
        self.reviewed = None;
        self.remedied_at.retain(|_, at| now < *at + MEMORY);

        let mut complaints = crashes;
        complaints.extend(
            faults.complaints().filter(|(due, _)| *due <= now).map(|(_, complaint)| complaint),
        );
        self.staying.retain(|place| complaints.iter().any(|complaint| complaint.place == *place));
        if complaints.is_empty()
            && marks::all(cx.document()).is_empty()
            && self.remedied_at.is_empty()
        {
            return;
        }
        self.reviewed = Some((cx.replica().version(), now));

        let outlook = Outlook::new(scheduler_input(cx), cx.moment(), faults);
        if self.remove_obsolete_marks(cx, &outlook, faults, out) {
            // The remedies depend on the marks, and are chosen when the removal has been delivered.
            complaints.retain(|complaint| *complaint.fault == CRASHES);
        }

        complaints.retain(|complaint| self.is_ready_for(&complaint.place, now));
        for (complaint, remedy) in outlook.remedies(complaints) {
            self.apply(cx, complaint, remedy, out);
        }
    }

    fn review_by(&mut self, at: Duration) {
        self.review_at = Some(self.review_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// Whether a place may get another remedy. If not, it is reviewed again when it may.
    fn is_ready_for(&mut self, place: &Place, now: Duration) -> bool {
        let ready_at = self.remedied_at.get(place).map(|at| *at + REMEDY_SPACING);
        let Some(ready_at) = ready_at.filter(|at| *at > now) else { return true };

        self.review_by(ready_at);
        false
    }

    /// Removes them with the failures that have led to them. Returns whether there were any.
    fn remove_obsolete_marks(
        &mut self,
        cx: &Context,
        outlook: &Outlook<'_>,
        faults: &Faults,
        out: &mut Outbox,
    ) -> bool {
        let now = cx.now.mono;
        let cluster = outlook.cluster();
        let mut calm_at: BTreeMap<Stack, Duration> = BTreeMap::new();
        for stack in outlook.marks.iter().filter_map(|mark| outlook.stacks.of(&mark.resource)) {
            let parts = outlook.stacks.leaves(stack).iter().map(|&leaf| &cluster[leaf].xml_id);
            let last_fault = parts.filter_map(|id| faults.last_seen(id, now)).max();
            calm_at.insert(stack, last_fault.map_or(self.since, |at| at.max(self.since)) + MEMORY);
        }
        if let Some(next) = calm_at.values().filter(|at| **at > now).min() {
            self.review_by(*next);
        }

        let obsolete =
            outlook.obsolete_marks(|stack| calm_at.get(&stack).is_some_and(|at| *at <= now));
        let mut removed = Vec::new();
        for mark in obsolete {
            match mark.kind {
                Kind::Moved | Kind::Restarted => forget_failures(outlook, &mark, out),
                // The mark stays until a later review, because it also keeps the removal from probing the resource again.
                Kind::Untried if untried::is_left_over(cx, &mark) => {
                    untried::forget(&mark, out);
                    self.review_by(now + REMEDY_SPACING);
                    continue;
                }
                Kind::Untried | Kind::Avoid => {}
            }
            removed.push(mark);
        }

        let edit = Edit { removed, added: Vec::new() };
        send_edit(&edit, out);
        !edit.removed.is_empty()
    }

    fn apply(&mut self, cx: &Context, complaint: Complaint, remedy: Remedy, out: &mut Outbox) {
        let Complaint { place, reason, .. } = &complaint;
        let consequence = match &remedy {
            Remedy::Move { to, .. } => format!("moves to {to}"),
            Remedy::Restart { .. } => "is restarted there".into(),
            Remedy::Stay { .. } if !self.staying.insert(place.clone()) => return,
            Remedy::Stay { came_from: None } => "stays, because no other node can take it".into(),
            Remedy::Stay { came_from: Some(node) } => {
                format!("stays, because it has failed on {node} too")
            }
        };
        out.share(Entry {
            kind: "service".into(),
            node: place.node.clone(),
            resource: place.resource.clone(),
            text: format!(
                "{} cannot serve on {} ({reason}), and {consequence}",
                place.resource, place.node
            ),
            ..Entry::default()
        });

        match remedy {
            Remedy::Move { edit, .. } => send_edit(&edit, out),
            Remedy::Restart { instance, mark } => {
                send_edit(&Edit { removed: Vec::new(), added: vec![mark] }, out);
                out.send(Body::Failure(Failure {
                    resource: instance,
                    node: place.node.clone(),
                    reason: reason.clone(),
                    time_s: cx.now.wall_ms / 1000,
                    uncounted: true,
                    ..Failure::default()
                }));
            }
            Remedy::Stay { .. } => return,
        }
        self.remedied_at.insert(complaint.place, cx.now.mono);
    }
}

/// Erases the failures that the rule has dealt with, so that they need no cleanup. Those that a resource's own settings
/// act on stay, and so does a failed start or stop.
fn forget_failures(outlook: &Outlook<'_>, mark: &Mark, out: &mut Outbox) {
    let cluster = outlook.cluster();
    let Some(&instance) = outlook.stacks.instances(&mark.resource).first() else { return };

    let mut operations = vec![(history::REPORTED_FAILURE, 0)];
    if !handles_own_failures(cluster, instance) {
        let recurring = cluster[instance].ops.iter().filter(|op| op.interval > 0);
        operations.extend(recurring.map(|op| (op.name.as_str(), op.interval)));
    }

    for (operation, interval) in operations {
        out.send(Body::Forget(Forget {
            resource: mark.resource.clone(),
            node: mark.node.clone(),
            operation: operation.into(),
            interval_ms: Some(interval.into()),
            failed_only: true,
            counts_only: true,
            ..Forget::default()
        }));
    }
}

/// Sends all changes in one message, so that no plan sees only some of them.
fn send_edit(edit: &Edit, out: &mut Outbox) {
    let removed = edit.removed.iter().map(|mark| change(&mark.node, mark.attribute(), None));
    let added =
        edit.added.iter().map(|mark| change(&mark.node, mark.attribute(), Some(&mark.fault)));
    send_changes(removed.chain(added).collect(), out);
}

/// Brings this node's attributes into line with the results of its checks, whose [values](Answer::value) are given by
/// subject.
pub fn publish_answers(cx: &Context, answers: &BTreeMap<String, String>, out: &mut Outbox) {
    let Some(state) = status::node_state(cx.document(), cx.local()).filter(|_| cx.is_in_sync())
    else {
        return;
    };

    let attributes = state.attributes();
    let published: BTreeMap<&str, &str> =
        attributes.filter_map(|(name, value)| Some((Answer::subject_of(name)?, value))).collect();
    let subjects: BTreeSet<&str> =
        published.keys().copied().chain(answers.keys().map(String::as_str)).collect();

    let mut changes = Vec::new();
    for subject in subjects {
        let value = answers.get(subject).map(String::as_str);
        if value != published.get(subject).copied() {
            changes.push(change(&cx.local_name(), Answer::attribute(subject), value));
        }
    }
    send_changes(changes, out);
}

fn change(node: &str, name: String, value: Option<&str>) -> AttributeChange {
    AttributeChange { node: node.into(), name, value: value.map(Into::into), ..Default::default() }
}

fn send_changes(changes: Vec<AttributeChange>, out: &mut Outbox) {
    if !changes.is_empty() {
        out.send(Body::Settle(Settle { changes }));
    }
}
