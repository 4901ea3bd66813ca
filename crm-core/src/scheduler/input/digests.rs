//! Whether a recorded operation is still as it is configured (I-188 to I-192): its digests are
//! compared with those of the parameters that it would have now.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use crate::scalar::compare_versions;
use crate::scheduler::digest::{digest, filter, listed};
use crate::scheduler::model::{
    Cluster, Configured, ConfiguredKey, HistoryIx, NodeIx, RscIx, Shared, Table, Task, Verdict,
    View, ruled,
};

use super::ops::{op_params, op_timeout_on};

/// Compares a history entry with the configuration (I-189).
pub fn compare(
    view: &mut impl View,
    rsc: RscIx,
    node: NodeIx,
    history: HistoryIx,
    op: usize,
) -> Verdict {
    let key = key(view.cluster(), rsc, node, history, op);
    // Taken out while the cluster is asked what is configured.
    let mut known = std::mem::take(&mut view.run().digests.configured);
    let now = match known.entry(key) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => {
            view.recheck_params(rsc, None);
            view.recheck_params(rsc, Some(node));
            let made = configured(view, new.key(), history, op);
            new.insert(made)
        }
    };
    let cluster = view.cluster();
    let expired = cluster.expired_recurring.contains(&(history, op));
    let entry = &cluster[history].ops[op];
    let recorded = entry.rare().restart_digest.as_deref();
    let restart = now.restart.as_deref();
    let needs_restart =
        restart.is_some_and(|now| expired || recorded.is_some_and(|recorded| recorded != now));
    now.verdict = match entry.digest.as_deref() {
        _ if needs_restart => Verdict::Restart,
        None => Verdict::Unknown,
        Some(recorded) if *recorded == *now.main => Verdict::Match,
        // What was found before, or that the operation has parameters of its own.
        Some(_) if entry.interval == 0 && now.verdict == Verdict::Restart => Verdict::Restart,
        Some(_) => Verdict::All,
    };
    let verdict = now.verdict;
    view.run().digests.configured = known;
    verdict
}

/// Which configured operation an entry is compared with.
fn key(
    cluster: &Cluster,
    rsc: RscIx,
    node: NodeIx,
    history: HistoryIx,
    op: usize,
) -> ConfiguredKey {
    let entry = &cluster[history].ops[op];
    (rsc, node, entry.task.clone().unwrap_or(Task::Start), entry.interval)
}

/// The digests that the first entry of an operation asks for.
fn configured(
    view: &mut impl View,
    key: &ConfiguredKey,
    history: HistoryIx,
    op: usize,
) -> Configured {
    let cluster = view.cluster();
    let rare = cluster[history].ops[op].rare();
    let expired = cluster.expired_recurring.contains(&(history, op));
    let (main, own, restart) = if rare.restart_digest.is_some() || expired {
        let (mut main, own) = main_parameters(cluster, key, address(view, key.0));
        let all = digest(&main).into();
        if let Some(list) = &rare.force_restart {
            main.retain(|name| listed(list, name));
        }
        (all, own, Some(digest(&main).into()))
    } else {
        let (main, own) = main_digest(view, key);
        (main, own, None)
    };
    let verdict = if key.3 == 0 && own { Verdict::Restart } else { Verdict::Match };
    Configured { main, restart, first: (history, op), verdict }
}

/// Digest of the main set, and whether the operation has parameters of its own. Most resources of
/// a large cluster are instances, which have the same.
fn main_digest(view: &mut impl View, key: &ConfiguredKey) -> (Arc<str>, bool) {
    let rsc = key.0;
    let definition = Arc::as_ptr(&view.cluster()[rsc].ops) as usize;
    let place = (definition, key.2.clone(), key.3);
    let shared = !varies(view.cluster(), rsc);
    if shared
        && let Some(known) = view.run().digests.shared.get(&place).cloned()
        && same_definition(view.cluster(), known.rsc, rsc)
    {
        return (known.main, known.own);
    }
    let (main, own) = main_parameters(view.cluster(), key, address(view, rsc));
    let main: Arc<str> = digest(&main).into();
    if shared {
        view.run().digests.shared.insert(place, Shared { rsc, main: main.clone(), own });
    }
    (main, own)
}

/// Whether parameters of operations may differ from node to node, or from time to time.
fn varies(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster[rsc].is_remote_connection
        || cluster.params_vary(rsc)
        || cluster[rsc].ops.iter().any(|op| ruled(&op.params))
}

/// Whether two resources are made from the same text, like instances.
fn same_definition(cluster: &Cluster, a: RscIx, b: RscIx) -> bool {
    let (mut left, mut right) = (cluster.owners(a), cluster.owners(b));
    Arc::ptr_eq(&cluster[a].ops, &cluster[b].ops)
        && cluster[a].agent == cluster[b].agent
        && loop {
            match (left.next(), right.next()) {
                (None, None) => break true,
                (Some(a), Some(b)) => {
                    if a != b && !Arc::ptr_eq(&cluster[a].param_blocks, &cluster[b].param_blocks) {
                        break false;
                    }
                }
                _ => break false,
            }
        }
}

/// True if only private parameters of an entry that was just compared differ, as far as a
/// sanitized document shows (I-188, I-190).
pub fn only_private_changed(
    view: &mut impl View,
    rsc: RscIx,
    node: NodeIx,
    history: HistoryIx,
    op: usize,
) -> bool {
    let key = key(view.cluster(), rsc, node, history, op);
    let first = view.run().digests.configured.get(&key).map(|now| now.first);
    let cluster = view.cluster();
    let Some(recorded) = cluster[history].ops[op].rare().secure_digest.as_deref() else {
        return false;
    };
    let Some((first, at)) = first.filter(|_| cluster.sanitized) else { return false };
    let first = &cluster[first].ops[at];
    let feature_set = first.feature_set.as_deref().or(cluster.options.feature_set.as_deref());
    let feature_set = feature_set.unwrap_or("3.16.1");
    let list = Some(first.rare().secure_params.as_deref().unwrap_or_default());
    let address = address(view, rsc);
    recorded == digest(&secure_parameters(cluster, &key, address, list, feature_set))
}

/// The main set, and whether the operation has parameters of its own (I-185).
fn main_parameters(
    cluster: &Cluster,
    (rsc, node, task, interval): &ConfiguredKey,
    address: Option<Arc<str>>,
) -> (Table, bool) {
    let (rsc, node, interval) = (*rsc, *node, *interval);
    let mut table = Table::default();
    if let Some(address) = address {
        table.set("addr", address);
    }
    let parameters = cluster.params(rsc, Some(node));
    let own = op_params(cluster, rsc, task, interval, Some(node));
    for (name, value) in parameters.pairs().iter().chain(own.pairs()) {
        table.set_default(name, value);
    }
    let timeout =
        (interval > 0).then(|| op_timeout_on(cluster, rsc, task, interval, node).to_string());
    filter(&mut table, timeout.as_deref());
    (table, !own.is_empty())
}

/// The address of a bundle connection that is to be reached at its container's host.
fn address(view: &impl View, rsc: RscIx) -> Option<Arc<str>> {
    let cluster = view.cluster();
    let container = cluster[rsc].container.filter(|_| addressed_by_host(cluster, rsc))?;
    let host = view.assigned(container).or(cluster[container].active_on.first().copied())?;
    Some(cluster[host].name.clone())
}

/// True for a bundle connection whose address is only known once the container is placed (I-177).
pub fn addressed_by_host(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster[rsc].is_remote_connection
        && cluster.bundle_of(rsc).is_some()
        && cluster.params(rsc, None).get("addr") == Some("#uname")
}

/// The parameters of an operation without the private ones, such as passwords (I-188).
fn secure_parameters(
    cluster: &Cluster,
    key: &ConfiguredKey,
    address: Option<Arc<str>>,
    list: Option<&str>,
    feature_set: &str,
) -> Table {
    let (rsc, node) = (key.0, key.1);
    let hidden = |name: &str| match list {
        Some(list) => listed(list, name),
        None => matches!(name, "passwd" | "password" | "user"),
    };
    let old = compare_versions(Some(feature_set), Some("3.16.0")).is_lt();
    let mut table = if old {
        let mut table = cluster.params(rsc, Some(node));
        filter(&mut table, None);
        if cluster[rsc].is_fence_device {
            table.retain(|name| !is_fencing_parameter(name));
        }
        table
    } else {
        main_parameters(cluster, key, address).0
    };
    // The set is filtered a second time, when nobody knows its interval any more: the timeout of
    // a recurring operation is lost.
    filter(&mut table, None);
    table.retain(|name| !hidden(name));
    table
}

/// Parameters of fence devices that the cluster, not the device, reads (I-188).
fn is_fencing_parameter(name: &str) -> bool {
    const FIXED: [&str; 9] = [
        "provides",
        "stonith-timeout",
        "pcmk_action_limit",
        "pcmk_delay_base",
        "pcmk_delay_max",
        "pcmk_host_argument",
        "pcmk_host_check",
        "pcmk_host_list",
        "pcmk_host_map",
    ];
    let per_action = name
        .strip_prefix("pcmk_")
        .is_some_and(|rest| ["_action", "_timeout", "_retries"].iter().any(|s| rest.ends_with(s)));
    FIXED.contains(&name) || per_action
}

/// Digests of an unfencing device for a node, and whether the node knows others (I-192).
#[derive(Clone, Debug)]
pub struct FencingDigests {
    /// Unfencing is needed again.
    pub changed: bool,
    /// The node knows the digest without private parameters, and another one with them.
    pub only_private: bool,
    /// Digest of all parameters.
    pub all: String,
    /// Digest of all but private ones.
    pub secure: String,
}

/// The digests of a fence device's parameters, to compare with those that a node was unfenced with
/// (I-192).
pub fn fencing_digests(cluster: &Cluster, device: RscIx, node: NodeIx) -> FencingDigests {
    // No operation of this name exists: only the parameters themselves count.
    let key = (device, node, Task::other("on"), 0);
    let feature_set = cluster.options.feature_set.as_deref().unwrap_or("3.16.1");
    let mut main = cluster.params(device, Some(node));
    filter(&mut main, None);
    let all = digest(&main);
    let secure = digest(&secure_parameters(cluster, &key, None, None, feature_set));
    let r = &cluster[device];
    let known = |attribute: &str, value: &str| {
        let item = format!("{}:{}:{value}", r.id, r.agent.kind);
        cluster[node]
            .attr(attribute)
            .is_some_and(|list| list.split(',').any(|known| known.trim() == item))
    };
    let recorded = cluster[node].attr("#digests-all").is_some();
    let same = known("#digests-all", &all);
    let only_private = recorded && !same && known("#digests-secure", &secure);
    FencingDigests { changed: recorded && !same && !only_private, only_private, all, secure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_entry_compared_decides_which_digests_there_are() {
        // A restart digest is compared only if the first entry has one, too (I-189).
        let entry = |id: &str, more: &str| {
            format!(
                "<lrm_rsc_op id='{id}' operation_key='A_monitor_10000' operation='monitor' \
                 interval='10000' call-id='{}' rc-code='0' op-status='0' \
                 transition-key='1:1:0:00000000-0000-0000-0000-000000000000' {more}/>",
                id.len()
            )
        };
        let text = format!(
            "<cib><configuration><crm_config/><nodes><node id='1' uname='n1'/></nodes><resources>\
             <primitive id='A' class='ocf' provider='heartbeat' type='Dummy'/></resources>\
             <constraints/></configuration><status><node_state id='1' uname='n1'><lrm id='1'>\
             <lrm_resources><lrm_resource id='A' class='ocf' provider='heartbeat' type='Dummy'>\
             {}{}</lrm_resource></lrm_resources></lrm></node_state></status></cib>",
            entry("A_plain", ""),
            entry("A_reloadable", "op-restart-digest='other'")
        );
        let cib = crate::cib::parse(&text).unwrap();
        let now = crate::rules::Moment { epoch: 10_000, offset: 0 };
        let cluster = crate::scheduler::status(&crate::scheduler::Input::new(&cib, now));
        let (rsc, node, history) =
            (cluster.resource("A").unwrap(), cluster.histories[0].node, HistoryIx::next(0));
        let verdicts = |order: [usize; 2]| {
            let mut cluster = cluster.clone();
            order.map(|op| compare(&mut cluster, rsc, node, history, op))
        };
        assert_eq!(verdicts([0, 1]), [Verdict::Unknown, Verdict::Unknown]);
        assert_eq!(verdicts([1, 0]), [Verdict::Restart, Verdict::Unknown]);
    }
}
