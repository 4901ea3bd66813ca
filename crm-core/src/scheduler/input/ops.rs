//! Configuration of one operation (I-108 to I-120).

use std::sync::Arc;

use crate::rules::{Context, Moment};
use crate::scalar::{parse_interval, parse_msec};
use crate::scheduler::model::{
    Blocks, Cluster, HistoryOp, Needs, NodeIx, OnFail, OpDef, Requires, Resource, Role, RscIx,
    Table, Task, combine,
};

/// Timeout of operations that have none, in ms (I-112).
pub const DEFAULT_TIMEOUT: i64 = 20_000;

/// What the configuration says about an operation of a resource.
#[derive(Clone, Debug)]
pub struct OpConfig {
    /// Final meta values: `interval`, `timeout` and `start-delay` in ms.
    pub meta: Table,
    /// `timeout`, ms.
    pub timeout: i64,
    /// Response to failure (I-115, I-116).
    pub on_fail: OnFail,
    /// Role after failure (I-117).
    pub fail_role: Role,
    /// What it needs (I-114).
    pub needs: Needs,
    /// What of the configuration was not valid, as sentences.
    pub complaints: Vec<String>,
}

/// The configured `op` of a key, disabled ones included if asked for (I-108).
pub fn find_op<'a>(
    cluster: &'a Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    disabled_too: bool,
) -> Option<&'a OpDef> {
    let find = |name: &str, ms: u32| {
        cluster[rsc].ops.iter().find(|op| {
            op.interval == ms
                && op.name.as_str().eq_ignore_ascii_case(name)
                && (disabled_too || op.enabled)
        })
    };
    find(task.as_str(), interval).or_else(|| match task {
        Task::MigrateTo | Task::MigrateFrom => find("migrate", 0),
        Task::Notify => find("notify", 0),
        _ => None,
    })
}

/// Everything about an operation (I-111 to I-118). `interval` in ms.
pub fn op_config(cluster: &Cluster, rsc: RscIx, task: &Task, interval: u32) -> OpConfig {
    op_config_on(cluster, rsc, task, interval, None)
}

/// As [`op_config`], with the node that rules may ask about (N-81).
pub fn op_config_on(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    node: Option<NodeIx>,
) -> OpConfig {
    configured(cluster, rsc, task, interval, find_op(cluster, rsc, task, interval, true), node)
}

/// Everything about an operation of the history. What is configured for it is found by the key that
/// it was recorded under, as Pacemaker does.
pub fn recorded_config(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    op: &HistoryOp,
    node: NodeIx,
) -> OpConfig {
    let names = std::iter::once(&cluster[rsc].id).chain(&cluster[rsc].history_name);
    let mut keys = names.map(|name| format!("{name}_{}_{}", task.as_str(), op.interval));
    let known = cluster.release.failures_find_their_operation() || keys.any(|key| *op.key == *key);
    let found = find_op(cluster, rsc, task, op.interval, true).filter(|_| known);
    configured(cluster, rsc, task, op.interval, found, Some(node))
}

/// Everything about the cancellation of an operation that the plan does not know otherwise: it
/// has what is configured for the operation, but rules see the name of a cancellation. Under
/// the newer rules it has the defaults only (N-64).
pub fn cancel_config(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    node: Option<NodeIx>,
) -> OpConfig {
    let op = find_op(cluster, rsc, task, interval, true);
    let op = op.filter(|_| !cluster.release.shows_what_counts());
    configured(cluster, rsc, &Task::Cancel, interval, op, node)
}

fn configured(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    op: Option<&OpDef>,
    node: Option<NodeIx>,
) -> OpConfig {
    let (mut meta, timeout) = timed_meta(cluster, rsc, task, interval, op, node);
    meta.remove("id");
    if interval > 0 {
        meta.set("interval", interval.to_string());
    } else {
        meta.remove("interval");
    }
    meta.set("timeout", timeout.to_string());
    let mut complaints = Vec::new();
    let mut said = said_on_fail(cluster, rsc, task, &meta);
    let wrong = said.take_if(|word| !may_respond(cluster, word, task, interval, op));
    if let Some(word) = &wrong {
        complaints.push(format!(
            "Resetting 'on-fail' for {task} of {} to default value because '{word}' is not \
             allowed for {task}",
            cluster[rsc].id
        ));
    }
    if cluster.release.shows_what_counts() {
        if wrong.is_some() {
            meta.remove("on-fail");
        } else if let Some(word) = said.as_deref().filter(|word| !says(&meta, word)) {
            meta.set("on-fail", word);
        }
    } else if said.as_deref() == Some("block") {
        meta.set("on-fail", "block");
    }
    let (on_fail, mut fail_role) = on_fail(cluster, rsc, task, interval, said, &mut complaints);
    if fail_role == Role::Unknown {
        let deprecated = meta.get("role_after_failure").and_then(Role::parse);
        let deprecated = deprecated.filter(|_| !cluster.release.forgets_old_options());
        fail_role = deprecated.filter(|r| *r != Role::Unknown).unwrap_or(match task {
            Task::Promote => Role::Unpromoted,
            _ => Role::Started,
        });
    }
    start_delay(cluster.now, interval, &mut meta);
    let needs = needs(cluster, rsc, task);
    OpConfig { meta, timeout, on_fail, fail_role, needs, complaints }
}

/// What is wrong with the configuration of an operation that is going to be an action, as
/// sentences.
pub fn complaints(cluster: &Cluster, rsc: RscIx, task: &Task, interval: u32) -> Vec<String> {
    // Only what to do on failure can be wrong, and hardly anybody says that.
    let said = |blocks: &Blocks| {
        blocks.iter().any(|block| block.pairs.iter().any(|(name, _)| &**name == "on-fail"))
    };
    let own = |op: &OpDef| op.name == *task && (op.attr("on-fail").is_some() || said(&op.meta));
    if !said(&cluster.op_defaults) && !cluster[rsc].ops.iter().any(own) {
        return Vec::new();
    }
    op_config(cluster, rsc, task, interval).complaints
}

/// The timeout of an operation in ms; the longest one if it depends on the node (N-81).
pub fn op_timeout(cluster: &Cluster, rsc: RscIx, task: &Task, interval: u32) -> i64 {
    let op = find_op(cluster, rsc, task, interval, true);
    let on = |node| timed_meta(cluster, rsc, task, interval, op, node).1;
    let has_rules = |blocks: &Blocks| blocks.iter().any(|block| !block.rules.is_empty());
    let varies = cluster.release.operations_see_nodes()
        && (has_rules(&cluster.op_defaults) || op.is_some_and(|op| has_rules(&op.meta)));
    let nodes = cluster.node_order.iter().filter(|_| varies);
    nodes.map(|&node| on(Some(node))).max().unwrap_or_else(|| on(None))
}

/// The timeout of an operation on a node in ms, as [`op_config_on`] has it.
pub fn op_timeout_on(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    node: NodeIx,
) -> i64 {
    let op = find_op(cluster, rsc, task, interval, true);
    timed_meta(cluster, rsc, task, interval, op, Some(node)).1
}

/// The combined meta values, and the timeout that they give (I-112).
fn timed_meta(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    op: Option<&OpDef>,
    node: Option<NodeIx>,
) -> (Table, i64) {
    let node = node.filter(|_| cluster.release.operations_see_nodes());
    let mut meta = merged_meta(cluster, rsc, task, interval, op, node);
    if cluster[rsc].is_fence_device
        && (*task == Task::Start || is_probe(task, interval))
        && let Some(timeout) = cluster.params(rsc, node).get("pcmk_monitor_timeout")
    {
        meta.set("timeout", timeout);
    }
    let counts = |ms: &i64| *ms != 0 || !cluster.release.zero_timeout_is_default();
    let timeout = meta.get("timeout").and_then(parse_msec).filter(counts);
    let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT);
    (meta, timeout)
}

/// Extra parameters of an operation on a node (I-113).
pub fn op_params(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    node: Option<NodeIx>,
) -> Table {
    let mut table = Table::default();
    let Some(op) = find_op(cluster, rsc, task, interval, true) else { return table };
    let attribute = |name: &str| -> Option<Arc<str>> {
        node.and_then(|n| cluster[n].attributes.get(name).cloned())
    };
    let context = Context { node: node.is_some().then_some(&attribute), ..cluster.rule_context() };
    combine(&op.params, &context, false, &mut table);
    table
}

/// What has to be there before the operation may run: starts and promotions need a quorum or
/// finished fencing, depending on `requires` (I-114).
pub fn needs(cluster: &Cluster, rsc: RscIx, task: &Task) -> Needs {
    match (task, cluster[rsc].requires) {
        (Task::Start | Task::Promote, Requires::Fencing | Requires::Unfencing) => Needs::Fencing,
        (Task::Start | Task::Promote, Requires::Quorum) => Needs::Quorum,
        _ => Needs::Nothing,
    }
}

fn is_probe(task: &Task, interval: u32) -> bool {
    *task == Task::Monitor && interval == 0
}

/// Merges what `op_defaults`, the enabled monitor (for probes) and the `op` itself say (I-111,
/// steps 1 to 4).
fn merged_meta(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    op: Option<&OpDef>,
    node: Option<NodeIx>,
) -> Table {
    let resource = &cluster[rsc];
    let attribute = |name: &str| -> Option<Arc<str>> {
        node.and_then(|n| cluster[n].attributes.get(name).cloned())
    };
    let context = Context {
        node: node.is_some().then_some(&attribute),
        agent: Some(resource.agent.name()),
        operation: Some((task.as_str(), interval)),
        ..cluster.rule_context()
    };
    let mut meta = Table::default();
    let first_wins = cluster.release.first_value_wins();
    if !first_wins {
        combine(&cluster.op_defaults, &context, false, &mut meta);
        if let Some(timeout) = probe_timeout(resource, task, interval) {
            meta.set("timeout", timeout);
        }
    }
    if let Some(op) = op {
        if !first_wins && cluster.release.highest_set_wins() {
            // The last set wins, and they are sorted by falling scores.
            for equal in op.meta.chunk_by(|a, b| a.score == b.score).rev() {
                combine(equal, &context, true, &mut meta);
            }
        } else {
            combine(&op.meta, &context, !first_wins, &mut meta);
        }
        for (name, value) in &op.attributes {
            meta.set(name.clone(), value.clone());
        }
    }
    if first_wins {
        if let Some(timeout) = probe_timeout(resource, task, interval) {
            meta.set_default(&"timeout".into(), &timeout.into());
        }
        combine(&cluster.op_defaults, &context, false, &mut meta);
    }
    meta
}

/// The timeout that a probe has from the most frequent monitor, the first one of these.
fn probe_timeout<'r>(resource: &'r Resource, task: &Task, interval: u32) -> Option<&'r str> {
    let monitors =
        resource.ops.iter().filter(|op| op.enabled && op.interval > 0 && op.name == Task::Monitor);
    let shortest = monitors.filter(|_| is_probe(task, interval)).min_by_key(|op| op.interval);
    shortest.and_then(|op| op.attr("timeout"))
}

fn names_promoted(role: Option<&str>) -> bool {
    role.is_some_and(|r| r.eq_ignore_ascii_case("promoted") || r.eq_ignore_ascii_case("master"))
}

fn says(meta: &Table, word: &str) -> bool {
    meta.get("on-fail").is_some_and(|own| own.eq_ignore_ascii_case(word))
}

/// What the configuration says of a failure, in small letters. A demote that says nothing has it
/// from a monitor of the promoted role (I-116.1).
fn said_on_fail(cluster: &Cluster, rsc: RscIx, task: &Task, meta: &Table) -> Option<String> {
    if *task == Task::LrmDelete {
        return Some("ignore".to_string());
    }
    let own = meta.get("on-fail").map(str::to_ascii_lowercase);
    own.or_else(|| (*task == Task::Demote).then(|| monitor_on_fail(cluster, rsc)).flatten())
}

/// Whether an operation may respond to a failure like that (I-115).
fn may_respond(
    cluster: &Cluster,
    word: &str,
    task: &Task,
    interval: u32,
    op: Option<&OpDef>,
) -> bool {
    match (word, task) {
        ("stop" | "standby" | "demote", Task::Stop) => false,
        ("demote", _) if cluster.release.demotes_by_configuration() => op.is_some_and(|op| {
            let monitor = op.name == Task::Monitor && op.interval > 0;
            op.name == Task::Promote || monitor && names_promoted(op.attr("role"))
        }),
        ("demote", Task::Promote) => true,
        ("demote", Task::Demote) => op.is_none(),
        ("demote", _) => {
            let role = op.and_then(|op| op.attr("role"));
            *task == Task::Monitor && interval > 0 && names_promoted(role)
        }
        _ => true,
    }
}

/// The response, and the role after failure as far as the response decides it (I-115, I-116).
fn on_fail(
    cluster: &Cluster,
    rsc: RscIx,
    task: &Task,
    interval: u32,
    said: Option<String>,
    complaints: &mut Vec<String>,
) -> (OnFail, Role) {
    let r = &cluster[rsc];
    let chosen = match said.as_deref() {
        None => None,
        Some("ignore" | "nothing") => Some((OnFail::Ignore, Role::Unknown)),
        Some("block") => Some((OnFail::Block, Role::Unknown)),
        Some("stop") => Some((OnFail::Stop, Role::Stopped)),
        Some("restart") => Some((OnFail::Recover, Role::Unknown)),
        Some("restart-container") => {
            r.container.is_some().then_some((OnFail::RestartContainer, Role::Unknown))
        }
        Some("standby") => Some((OnFail::Standby, Role::Unknown)),
        Some("fence") if cluster.options.fencing => Some((OnFail::Fence, Role::Unknown)),
        Some("fence") => {
            complaints.push(format!(
                "Resetting 'on-fail' for {task} of {} to 'stop' because 'fence' is not valid \
                 when fencing is disabled",
                r.id
            ));
            Some((OnFail::Stop, Role::Stopped))
        }
        Some("demote") => Some((OnFail::Demote, Role::Unknown)),
        Some("migrate") => Some((OnFail::Ban, Role::Unknown)),
        Some(other) => {
            complaints
                .push(format!("Ignoring invalid 'on-fail' value '{other}' for {task} of {}", r.id));
            None
        }
    };
    let touches_remote =
        cluster.connects_remote(rsc) && !is_probe(task, interval) && *task != Task::Start;
    match chosen {
        None if r.container.is_some() => (OnFail::RestartContainer, Role::Unknown),
        _ if touches_remote && !r.managed => (OnFail::Stop, Role::Stopped),
        None if touches_remote => {
            let role = if r.reconnect_interval > 0 { Role::Stopped } else { Role::Unknown };
            (OnFail::ResetRemote, role)
        }
        None if *task == Task::Stop && cluster.options.fencing => (OnFail::Fence, Role::Unknown),
        None if *task == Task::Stop => (OnFail::Block, Role::Unknown),
        None => (OnFail::Recover, Role::Unknown),
        Some(chosen) => chosen,
    }
}

/// What monitors of the promoted role say of a failure: the first one, or the last one under newer rules.
fn monitor_on_fail(cluster: &Cluster, rsc: RscIx) -> Option<String> {
    let mut words = cluster[rsc]
        .ops
        .iter()
        .filter(|op| {
            op.enabled
                && op.name == Task::Monitor
                && op.interval > 0
                && names_promoted(op.attr("role"))
        })
        .filter_map(|op| op.attr("on-fail"))
        .map(str::to_ascii_lowercase)
        .filter(|word| word != "demote");
    if cluster.release.shows_what_counts() { words.next_back() } else { words.next() }
}

/// The delay that is configured, or what is missing to the next multiple of the interval since
/// `interval-origin` (I-118).
fn start_delay(now: Moment, interval: u32, meta: &mut Table) {
    if let Some(text) = meta.get("start-delay") {
        let delay = parse_msec(text).unwrap_or(0).max(0);
        meta.set("start-delay", delay.to_string());
        return;
    }
    let seconds = i64::from(parse_interval(Some(&format!("{interval}ms"))) / 1000);
    if seconds == 0 {
        return;
    }
    let origin = meta.get("interval-origin").and_then(|text| Moment::parse(text, now));
    if let Some(origin) = origin {
        let since = (now.epoch - origin.epoch) % seconds;
        let delay = if since <= 0 { -since } else { seconds - since };
        meta.set("start-delay", (delay * 1000).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_reach_the_next_multiple_of_the_interval() {
        // An interval of 100 s that began at 30 s: at 10000 s, the next one begins in 30 s (I-118).
        let mut meta = Table::default();
        meta.set("interval-origin", "1970-01-01 00:00:30Z");
        start_delay(Moment { epoch: 10_000, offset: 0 }, 100_000, &mut meta);
        assert_eq!(meta.get("start-delay"), Some("30000"));
    }
}
