//! Whether the configuration can fence every node.

use crm_core::devices::{Device, Devices};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{NodeIx, NodeKind};
use crm_lrm::stonith::{HostCheck, host_check, is_static_host};

use super::remote::is_deleted;
use super::{Assessment, Code, Problem};

pub(super) fn check(it: &Assessment, now: Moment, all: &mut Vec<Problem>) {
    let options = &it.cluster.options;
    let several = it.cluster.nodes.len() > 1;
    if !options.fencing {
        if several && !all.iter().any(|problem| problem.code == Code::FencingDisabled) {
            let text =
                "fencing is off: an unreachable node may still run what is started elsewhere";
            let help = "define a fence device, then 'crm configure property stonith-enabled=true'";
            all.push(Problem::new(Code::FencingDisabled, "", text, help));
        }
    } else if !options.have_fence_device {
        let text = "fencing is on and there is no fencing device: nothing may start";
        let help = "define one: 'crm configure primitive NAME stonith:AGENT params ...'";
        all.push(Problem::new(Code::NoFenceDevice, "", text, help));
    } else if several && !options.have_watchdog {
        let devices = Devices::new(&it.cib, now);
        // A guest is fenced by stopping its resource.
        let needs_device = |ix: &&NodeIx| {
            it.cluster[**ix].kind == NodeKind::Member
                || it.cluster.is_plain_remote(**ix) && !is_deleted(&it.cluster, **ix)
        };
        for &node in it.cluster.node_order.iter().filter(needs_device) {
            let name = &*it.cluster[node].name;
            if !devices.iter().any(|device| may_fence(device, name)) {
                let text = format!(
                    "no fencing device lists {name}: if it fails, its resources cannot be recovered"
                );
                let help = "add it to the host list of a device, then run 'crm cluster fence-test'";
                all.push(Problem::new(Code::NodeNotFenceable, name, text, help));
            }
        }
    }
}

/// False only if the parameters rule the node out. A device that has to be asked is trusted here;
/// `crm cluster fence-test` asks it.
fn may_fence(device: Device<'_>, node: &str) -> bool {
    let params = device.params(None);
    match host_check(&params, None) {
        HostCheck::StaticList => is_static_host(&params, node),
        // The plug-ins of cluster-glue answer with one of these parameters. Entries may be `NODE:VM` or `NODE=VM`.
        HostCheck::DynamicList if !device.kind().starts_with("fence_") => {
            let list = params.get("hostlist").or(params.get("hostname"));
            list.filter(|list| *list != "AUTO").is_none_or(|list| {
                list.split([' ', '\t', ',', ';', ':', '=']).any(|w| w.eq_ignore_ascii_case(node))
            })
        }
        HostCheck::DynamicList | HostCheck::Status | HostCheck::None => true,
    }
}
