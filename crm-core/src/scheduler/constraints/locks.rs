//! Shutdown locks (I-212 to I-217).

use crate::scalar::parse_int;
use crate::scheduler::input::demands;
use crate::scheduler::model::{Cluster, Fact, Reason, RscIx, Task, Variant, View};

use super::Configured;

/// Decides which resources are locked, from history and from what runs now (I-214).
pub(super) fn settle(configured: &mut Configured) {
    for rsc in lockable(configured) {
        lock(configured, rsc);
    }
}

/// The resources that a lock keeps on its node, if they have one: with the option, primitives and
/// members of groups that are neither fence devices nor connections of remote nodes (I-214).
/// Connections of guests count under the older rules (N-78). History may note a lock of others; it binds nobody.
pub(super) fn lockable(cluster: &Cluster) -> Vec<RscIx> {
    let with_locks = |&rsc: &RscIx| match cluster[rsc].variant {
        Variant::Primitive | Variant::Group(_) => cluster.options.shutdown_lock,
        Variant::Clone(_) | Variant::Bundle(_) => false,
    };
    let wanted = |&rsc: &RscIx| {
        let r = &cluster[rsc];
        let connects = if cluster.release.guests_are_not_locked() {
            r.is_remote_connection
        } else {
            cluster.connects_remote(rsc)
        };
        !r.agent.class.is_empty() && !r.is_fence_device && !connects
    };
    let top = cluster.top.iter().copied().filter(with_locks);
    top.flat_map(|rsc| cluster.leaves(rsc)).filter(wanted).collect()
}

fn lock(configured: &mut Configured, rsc: RscIx) {
    let r = &configured[rsc];
    if let Some((node, _)) = r.lock {
        if !r.active_on.is_empty() {
            configured[rsc].lock = None;
            let reason = Reason::Resource(rsc, Fact::Locked);
            demands::require(configured, rsc, Task::LrmDelete, node, reason);
        }
    } else if let [node] = r.active_on[..] {
        let n = &configured[node];
        if n.shutdown && !n.unclean {
            let since = n.attr("shutdown").and_then(parse_int).filter(|s| *s > 0);
            configured[rsc].lock = Some((node, since.unwrap_or(configured.now.epoch)));
        }
    }
    let limit = configured.options.shutdown_lock_limit;
    if let Some((_, since)) = configured[rsc].lock.filter(|_| limit > 0) {
        configured.run.recheck(since + limit + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::{Input, status};

    #[test]
    fn a_shutdown_lock_binds_guests_but_no_fence_devices_remotes_or_instances() {
        let dummy = |id: &str, inside: &str| {
            format!(
                "<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'>{inside}\
                 </primitive>"
            )
        };
        let guest = "<meta_attributes id='m'><nvpair id='m1' name='remote-node' value='g1'/>\
                     </meta_attributes>";
        let cib = parse(&format!(
            "<cib><configuration><crm_config><cluster_property_set id='o'><nvpair id='o1' \
             name='shutdown-lock' value='true'/></cluster_property_set></crm_config><nodes/>\
             <resources><primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>\
             <primitive id='f' class='stonith' type='fence_x'/>{}<group id='g'>{}</group>\
             <clone id='c'>{}</clone></resources><constraints/></configuration><status/></cib>",
            dummy("vm", guest),
            dummy("member", ""),
            dummy("cloned", "")
        ));
        let cluster = status(&Input::new(&cib.unwrap(), Moment { epoch: 10_000, offset: 0 }));
        let mut bound: Vec<&str> =
            lockable(&cluster).into_iter().map(|r| &*cluster[r].id).collect();
        bound.sort_unstable();
        assert_eq!(bound, ["g1", "member", "vm"]);
    }
}
