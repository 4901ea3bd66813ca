//! Interpreting one entry (I-135 to I-151), and what remains after all of them (I-157 to I-169).

use crate::Score;
use crate::model::status::history::failed_resource;
use crate::scheduler::input::fencing::mark_for_fencing;
use crate::scheduler::input::ops::recorded_config;
use crate::scheduler::input::{demands, digests, failcount};
use crate::scheduler::model::{
    Cause, CheckKind, Cluster, DeferredCheck, Fact, FailedOp, HistoryIx, NodeFact, NodeIx, OnFail,
    Reason, Remark, Role, RscIx, Scoring, Severity, Subject, Task, Verdict,
};

use super::running::add_running;
use super::{Entry, Reader};

pub(super) mod status {
    //! `op-status` (I-136).
    pub const PENDING: i32 = -1;
    pub const DONE: i32 = 0;
    pub const CANCELLED: i32 = 1;
    pub const NOT_SUPPORTED: i32 = 3;
    pub const ERROR: i32 = 4;
    pub const HARD: i32 = 5;
    pub const FATAL: i32 = 6;
    pub const NOT_INSTALLED: i32 = 7;
    pub const NOT_CONNECTED: i32 = 8;
    pub const NO_FENCE_DEVICE: i32 = 10;
    pub const NO_SECRETS: i32 = 11;
}

pub(super) mod rc {
    //! `rc-code` (I-137).
    pub const OK: i32 = 0;
    pub const INVALID_PARAM: i32 = 2;
    pub const UNIMPLEMENTED: i32 = 3;
    pub const PRIVILEGES: i32 = 4;
    pub const NOT_INSTALLED: i32 = 5;
    pub const NOT_CONFIGURED: i32 = 6;
    pub const NOT_RUNNING: i32 = 7;
    pub const PROMOTED: i32 = 8;
    pub const FAILED_PROMOTED: i32 = 9;
    pub const DEGRADED: i32 = 190;
    pub const DEGRADED_PROMOTED: i32 = 191;
    pub const PENDING: i32 = 193;
}

/// An entry's result while it is being interpreted.
#[derive(Clone, Copy)]
pub(super) struct Outcome {
    pub rc: i32,
    pub status: i32,
}

/// A probe whose failure says that the resource cannot run there (I-139).
pub(super) fn maskable_probe(cluster: &Cluster, entry: Entry) -> bool {
    let op = entry.op(cluster);
    op.is_probe()
        && (matches!(op.rc, rc::INVALID_PARAM | rc::NOT_INSTALLED)
            || op.status == status::NOT_INSTALLED)
        && cluster.bundle_of(entry.rsc).is_none()
}

/// The resource, or what all its interchangeable instances are in.
pub(super) fn shared(cluster: &Cluster, rsc: RscIx) -> RscIx {
    if cluster[rsc].unique { rsc } else { cluster.top_of(rsc) }
}

/// Makes the resource active in the role that is lowest for it (I-145).
pub(super) fn set_active(cluster: &mut Cluster, rsc: RscIx) {
    let promotable = cluster[rsc].promotable;
    cluster[rsc].role = if promotable { Role::Unpromoted } else { Role::Started };
}

/// Lists an entry among the failed actions that the status shows, unless its node is offline or the
/// same operation is listed (I-150, I-151).
pub(super) fn list_failed(cluster: &mut Cluster, entry: Entry) {
    if !cluster[entry.node].online {
        return;
    }
    let key = entry.op(cluster).key.clone();
    let known = cluster
        .failed_ops
        .iter()
        .any(|f| cluster[f.history].node == entry.node && cluster[f.history].ops[f.op].key == key);
    if !known {
        cluster.failed_ops.push(FailedOp { history: entry.history, op: entry.at });
    }
}

impl Reader<'_> {
    /// Interprets one entry: has it expired, what does its result mean, and what follows (I-138).
    pub(super) fn entry(
        &mut self,
        cluster: &mut Cluster,
        entry: Entry,
        last_failure: &mut Option<usize>,
        on_fail: &mut OnFail,
    ) {
        let op = entry.op(cluster);
        let Some(task) = op.task.clone() else { return };
        let about_role = matches!(
            task,
            Task::Monitor
                | Task::Start
                | Task::Stop
                | Task::Promote
                | Task::Demote
                | Task::MigrateTo
                | Task::MigrateFrom
        ) || task.as_str() == "asyncmon";
        let ignored = matches!(&task, Task::Notify)
            || !about_role && cluster.release.other_tasks_say_nothing()
            || op.status == status::CANCELLED && cluster.release.other_tasks_say_nothing()
            || task.as_str() == "meta-data"
            || !(status::PENDING..=status::NO_SECRETS).contains(&op.status);
        if ignored {
            return;
        }
        let mut outcome = Outcome { rc: op.rc, status: op.status };
        let original_rc = op.rc;
        let expired = op.status != status::NOT_INSTALLED && expiry(cluster, entry);
        self.remap(cluster, entry, &mut outcome, on_fail, expired);
        if expired && forget_expired(cluster, entry, outcome, original_rc) {
            return;
        }
        if maskable_probe(cluster, entry) {
            let target = entry.op(cluster).target_rc;
            self.success(cluster, entry, target, *last_failure, on_fail);
            list_failed(cluster, entry);
            let banned = shared(cluster, entry.rsc);
            cluster.add_score(banned, entry.node, Score::MINUS_INFINITY, Cause::Failure);
            entry.note_failure(cluster, banned);
            return;
        }
        match outcome.status {
            status::CANCELLED => {}
            status::PENDING if has_failed_since(cluster, entry, *last_failure) => {}
            status::PENDING => pending(cluster, entry, &task),
            status::DONE => self.success(cluster, entry, outcome.rc, *last_failure, on_fail),
            _ => self.unsuccessful(cluster, entry, outcome, last_failure, on_fail),
        }
    }

    /// Everything that is neither done nor pending (I-144, I-149).
    fn unsuccessful(
        &mut self,
        cluster: &mut Cluster,
        entry: Entry,
        outcome: Outcome,
        last_failure: &mut Option<usize>,
        on_fail: &mut OnFail,
    ) {
        let Entry { rsc, node, .. } = entry;
        let op = entry.op(cluster);
        let task = op.task.clone().unwrap_or(Task::Monitor);
        let config = recorded_config(cluster, rsc, &task, op, node);
        for text in &config.complaints {
            let subject = Subject::object(&cluster[rsc].xml_id);
            cluster.run.say(Severity::ConfigError, subject, text.clone());
        }
        let everyone = shared(cluster, rsc);
        let ban = Score::MINUS_INFINITY;
        if outcome.status == status::NOT_INSTALLED {
            if config.on_fail == OnFail::Ignore {
                *on_fail = OnFail::Ban;
            }
            cluster.add_score(everyone, node, ban, Cause::Failure);
            entry.note_failure(cluster, everyone);
            self.failure(cluster, entry, outcome, &config, last_failure, on_fail);
            return;
        }
        if outcome.status == status::NOT_CONNECTED
            && cluster[node].is_remote()
            && let Some(connection) = cluster[node].connection.filter(|c| cluster[*c].managed)
        {
            cluster[connection].failed = true;
            cluster[connection].must_stop = true;
            let reason = entry.reason(Remark::Failed);
            cluster.run.journal.resource_first(connection, Fact::Failed, reason);
        }
        let container_stop = config.on_fail == OnFail::RestartContainer && task == Task::Stop;
        if config.on_fail == OnFail::Ignore || container_stop {
            let target = entry.op(cluster).target_rc;
            self.success(cluster, entry, target, *last_failure, on_fail);
            cluster[rsc].failure_ignored = true;
            list_failed(cluster, entry);
            if container_stop && *on_fail <= OnFail::Recover {
                *on_fail = OnFail::RestartContainer;
                entry.note_failure(cluster, rsc);
            }
            return;
        }
        self.failure(cluster, entry, outcome, &config, last_failure, on_fail);
        match outcome.status {
            status::HARD | status::NO_FENCE_DEVICE | status::NO_SECRETS => {
                cluster.add_score(everyone, node, ban, Cause::Failure);
                entry.note_failure(cluster, everyone);
            }
            status::FATAL => {
                cluster.add_score_everywhere(everyone, ban, Cause::Failure);
                entry.note_failure(cluster, everyone);
            }
            _ => {}
        }
    }

    /// Section 14
    pub(super) fn settle(
        &mut self,
        cluster: &mut Cluster,
        rsc: RscIx,
        node: NodeIx,
        history: HistoryIx,
        on_fail: OnFail,
    ) {
        if cluster[rsc].role != Role::Unknown {
            mark_known(cluster, rsc, node);
        }
        check_down_node(cluster, rsc, node, history);
        let failure = Reason::Resource(rsc, Fact::FailedOn(node));
        let response = if cluster[node].unclean { OnFail::Ignore } else { on_fail };
        self.respond(cluster, rsc, node, response);
        // The remote node behind a failed connection has to be fenced even if nobody ever saw it
        // (I-161).
        if cluster[rsc].failed
            && cluster[rsc].is_remote_connection
            && let Some(remote) = cluster.node_named(&cluster[rsc].id.clone())
            && cluster[remote].unclean
        {
            cluster[remote].unseen = false;
        }
        if cluster[rsc].role > Role::Stopped {
            if cluster[rsc].orphan {
                let text = format!(
                    "Detected active orphan {} running on {}",
                    cluster[rsc].id, cluster[node].name
                );
                let subject = Subject::object(&cluster[rsc].xml_id);
                cluster.run.say(Severity::Warning, subject, text);
            }
            add_running(cluster, rsc, node, on_fail != OnFail::Ignore);
            match response {
                OnFail::Ignore => {}
                OnFail::Demote | OnFail::Block => {
                    cluster[rsc].failed = true;
                    cluster.run.journal.resource_first(rsc, Fact::Failed, failure);
                }
                _ => fail(cluster, rsc, failure),
            }
        } else if !self.forget_numbered_name(cluster, rsc) {
            demands::no_stop(cluster, rsc, node);
        }
        // While a migration is under way, the resource is active at its target even if the source
        // has stopped it (I-156).
        let r = &mut cluster[rsc];
        let source = r.partial_migration.is_some_and(|p| p.source == node);
        if r.role == Role::Stopped && source && !r.active_on.is_empty() {
            r.role = Role::Started;
        }
    }

    /// Does what is configured for the failure of an operation (`on-fail`): stop, ban, block, fence
    /// and so on (I-159).
    fn respond(&mut self, cluster: &mut Cluster, rsc: RscIx, node: NodeIx, response: OnFail) {
        let active = cluster[rsc].role > Role::Stopped;
        let failure = Reason::Resource(rsc, Fact::FailedOn(node));
        let stop = |cluster: &mut Cluster, rsc| {
            demands::require(cluster, rsc, Task::Stop, node, failure);
        };
        match response {
            OnFail::Ignore => {}
            OnFail::Demote => {
                cluster[rsc].failed = true;
                cluster.run.journal.resource_first(rsc, Fact::Failed, failure);
                demands::require(cluster, rsc, Task::Demote, node, failure);
            }
            OnFail::Recover => {
                if active {
                    fail(cluster, rsc, failure);
                    stop(cluster, rsc);
                }
            }
            OnFail::ResetRemote => reset_remote(cluster, rsc, node, active),
            OnFail::RestartContainer => {
                fail(cluster, rsc, failure);
                match cluster[rsc].container {
                    Some(container) if cluster.bundle_of(rsc).is_some() => {
                        self.stop_later.push((container, failure));
                    }
                    Some(container) => stop(cluster, container),
                    None if active => stop(cluster, rsc),
                    None => {}
                }
            }
            OnFail::Ban => {
                cluster.add_score(rsc, node, Score::MINUS_INFINITY, Cause::Failure);
            }
            OnFail::Block => {
                cluster[rsc].managed = false;
                cluster[rsc].blocked = true;
                cluster.run.journal.resource_first(rsc, Fact::Blocked, failure);
            }
            OnFail::Stop => {
                cluster[rsc].next_role = Role::Stopped;
                cluster.run.journal.resource(rsc, Fact::NextRole, failure);
            }
            OnFail::Standby => {
                cluster[node].standby = true;
                cluster[node].standby_on_fail = true;
                cluster.run.journal.node(node, NodeFact::Standby, failure);
            }
            OnFail::Fence => {
                let text = format!("{} failed there", cluster[rsc].id);
                mark_for_fencing(cluster, node, failure, &text, false);
            }
        }
    }
}

/// I-159 for the connection of a remote node: the node is fenced, and reached again.
fn reset_remote(cluster: &mut Cluster, rsc: RscIx, node: NodeIx, active: bool) {
    let failure = Reason::Resource(rsc, Fact::FailedOn(node));
    fail(cluster, rsc, failure);
    let remote = cluster.node_named(&cluster[rsc].id.clone());
    if let Some(remote) = remote.filter(|_| cluster.options.fencing)
        && cluster.is_plain_remote(remote)
        && !cluster[remote].remote_was_fenced
    {
        let text = "remote connection is unrecoverable";
        mark_for_fencing(cluster, remote, failure, text, false);
    }
    if active {
        demands::require(cluster, rsc, Task::Stop, node, failure);
    }
    if cluster[rsc].reconnect_interval > 0 {
        cluster[rsc].next_role = Role::Stopped;
        cluster.run.journal.resource(rsc, Fact::NextRole, failure);
    }
}

fn fail(cluster: &mut Cluster, rsc: RscIx, reason: Reason) {
    cluster[rsc].failed = true;
    cluster[rsc].must_stop = true;
    cluster.run.journal.resource_first(rsc, Fact::Failed, reason);
}

/// Notes that the state of the resource on the node is known, so no probe is needed there (I-157).
fn mark_known(cluster: &mut Cluster, rsc: RscIx, node: NodeIx) {
    let mut next = Some(rsc);
    while let Some(r) = next {
        if !cluster[r].known_on.contains(&node) {
            cluster[r].known_on.push(node);
        }
        next = if cluster[r].unique { None } else { cluster[r].parent };
    }
}

/// Something that was active on a node that is down may still run there, so the node has to be
/// fenced (I-158).
fn check_down_node(cluster: &mut Cluster, rsc: RscIx, node: NodeIx, history: HistoryIx) {
    let (r, n) = (&cluster[rsc], &cluster[node]);
    if r.role <= Role::Stopped || n.online || n.maintenance || !r.managed {
        return;
    }
    let id = r.id.clone();
    let reason = Reason::History(history, Remark::Active);
    if cluster.is_guest(node) {
        fail(cluster, rsc, reason);
    } else if !cluster.options.fencing {
        return;
    } else if let Some(connection) = cluster[node].connection
        && cluster[node].is_remote()
        && !cluster[connection].failed
    {
        cluster[node].unseen = true;
        let text = format!(
            "{id} is active there (fencing will be revoked if remote connection can be \
                 re-established elsewhere)"
        );
        mark_for_fencing(cluster, node, reason, &text, false);
        return;
    }
    let text = format!("{id} is thought to be active there");
    mark_for_fencing(cluster, node, reason, &text, false);
}

/// Whether the failure of the same operation is recorded apart from it, and not older: then it is
/// not pending any more (N-29).
fn has_failed_since(cluster: &Cluster, entry: Entry, last_failure: Option<usize>) -> bool {
    let Some(at) = last_failure.filter(|_| cluster.release.failures_end_waiting()) else {
        return false;
    };
    let (op, failure) = (entry.op(cluster), &cluster[entry.history].ops[at]);
    let since = op.last_change.zip(failure.last_change);
    op.task == failure.task
        && op.interval == failure.interval
        && since.is_some_and(|(begun, failed)| failed >= begun)
}

/// What an operation that has not ended yet says about the resource (I-145).
fn pending(cluster: &mut Cluster, entry: Entry, task: &Task) {
    let Entry { rsc, node, .. } = entry;
    match task {
        Task::Start => {
            cluster[rsc].start_pending = true;
            let reason = entry.reason(Remark::Pending);
            cluster.run.journal.resource_first(rsc, Fact::StartPending, reason);
            set_active(cluster, rsc);
        }
        Task::Promote => cluster[rsc].role = Role::Promoted,
        Task::MigrateTo if cluster[node].unclean => {
            let target = entry.op(cluster).rare().migrate_target.clone();
            if let Some(target) = target.and_then(|name| cluster.node_named(&name)) {
                let reason = entry.reason(Remark::Pending);
                demands::require(cluster, rsc, Task::Stop, target, reason);
            }
        }
        _ => {}
    }
    if cluster[rsc].pending.is_none() && !entry.op(cluster).is_probe() {
        cluster[rsc].pending = Some((task.clone(), node));
    }
}

/// Whether the entry is older than the failure timeout; clears counts that are over (I-176 to
/// I-179).
fn expiry(cluster: &mut Cluster, entry: Entry) -> bool {
    let Entry { rsc, node, history, at } = entry;
    let op = entry.op(cluster);
    let last_failure = failed_resource(&op.id).is_some();
    let result = op.rc;
    let (probe, interval, last_change) = (op.is_probe(), op.interval, op.last_change);
    let timed = op.task == Some(Task::Start) || op.task == Some(Task::Monitor);
    let recurring_monitor = op.task == Some(Task::Monitor) && interval > 0;
    let mut expired = false;
    let mut in_force = Score::ZERO;
    let timeout = failcount::timeout(cluster, rsc);
    if let Some(changed) = last_change.filter(|_| timeout > 0) {
        let now = cluster.now.epoch;
        expired =
            now >= changed + timeout && !(recurring_monitor && waits_for_fencing(cluster, rsc));
        in_force = failcount::effective(cluster, rsc, node, Some((history, at))).count;
    }
    let mut clear = false;
    if expired {
        if failcount::recorded(cluster, rsc, node).count > Score::ZERO {
            if in_force == Score::ZERO {
                clear = true;
            } else {
                expired = false;
            }
        } else if last_failure && cluster[rsc].reconnect_interval > 0 {
            clear = true;
        }
    }
    if !expired && last_failure && timed {
        clear |= parameters_changed(cluster, entry);
    }
    if clear {
        let remark = if expired { Remark::Expired } else { Remark::Changed };
        demands::clear_failcount(cluster, rsc, node, entry.reason(remark));
    }
    let known_result = matches!(
        result,
        rc::OK | rc::NOT_RUNNING | rc::PROMOTED | rc::DEGRADED | rc::DEGRADED_PROMOTED
    );
    expired && !(probe && known_result)
}

/// Failed monitors of a reconnecting remote node stay until it was fenced (I-176).
fn waits_for_fencing(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster.options.fencing
        && cluster[rsc].reconnect_interval > 0
        && cluster
            .node_named(&cluster[rsc].id)
            .is_some_and(|remote| !cluster[remote].remote_was_fenced)
}

/// I-177; put off where the parameters depend on placement.
fn parameters_changed(cluster: &mut Cluster, entry: Entry) -> bool {
    let Entry { rsc, node, history, at } = entry;
    if digests::addressed_by_host(cluster, rsc) {
        let kind = CheckKind::LastFailure;
        cluster.deferred_checks.push(DeferredCheck { rsc, history, op: at, kind });
        return false;
    }
    let verdict = digests::compare(cluster, rsc, node, history, at);
    !matches!(verdict, Verdict::Match | Verdict::Unknown)
}

/// What is left of a failure that has expired; true if the entry is done with (I-142).
fn forget_expired(cluster: &mut Cluster, entry: Entry, outcome: Outcome, original_rc: i32) -> bool {
    let op = entry.op(cluster);
    let (target, interval) = (op.target_rc, op.interval);
    if maskable_probe(cluster, entry) && original_rc != target {
        if cluster[entry.rsc].role <= Role::Stopped {
            cluster[entry.rsc].role = Role::Unknown;
        }
        return true;
    }
    if outcome.rc == target {
        return false;
    }
    if interval == 0 {
        return true;
    }
    if cluster[entry.node].online && !cluster[entry.node].unclean {
        cluster.expired_recurring.insert((entry.history, entry.at));
        return true;
    }
    false
}
