//! Whether the configuration can fence every node.

use crm_api::proto::StateReply;
use crm_assess::delay;
use crm_core::cib::Element;
use crm_core::devices::{Device, Devices};
use crm_core::model::properties::Properties;
use crm_core::rules::Moment;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, NodeIx, NodeKind, Resource};
use crm_core::scheduler::{self, Input};
use crm_lrm::stonith::{HostCheck, Params, host_check, is_static_host};

use super::remote::is_deleted;
use super::{Assessment, Code, Problem, has_code, steps};

pub(super) fn check(assessment: &Assessment, known: &[Problem]) -> Vec<Problem> {
    let cluster = &*assessment.cluster;

    if relies_on_devices(cluster) {
        unfenceable(&assessment.cib, cluster, cluster.now)
    } else if cluster.options.fencing && !cluster.options.have_fence_device {
        let text = "fencing is on and there is no fencing device: nothing may start";
        let define = Step::repair("crm configure primitive NAME stonith:AGENT params PARAMETERS")
            .with_placeholders(&["NAME", "AGENT", "PARAMETERS"])
            .which("defines one by hand");
        vec![Problem::new(Code::NoFenceDevice, "", text, [run_wizard(), define])]
    } else if !cluster.options.fencing
        && cluster.nodes.len() > 1
        && !has_code(known, Code::FencingDisabled)
    {
        let text = "fencing is off: an unreachable node may still run what is started elsewhere";
        vec![Problem::new(Code::FencingDisabled, "", text, [steps::enable_fencing()])]
    } else {
        Vec::new()
    }
}

/// Whether only the configured devices can fence a node.
fn relies_on_devices(cluster: &Cluster) -> bool {
    let options = &cluster.options;
    options.fencing
        && options.have_fence_device
        && !options.have_watchdog
        && cluster.nodes.len() > 1
}

fn run_wizard() -> Step {
    Step::repair("crm script run fencing")
}

/// The problem of an unclean node that the cluster will not fence by itself.
pub(super) fn awaits_operator(
    assessment: &Assessment,
    state: Option<&StateReply>,
    node: &str,
) -> Option<Problem> {
    let cluster = &*assessment.cluster;
    if assessment.manages_nothing || !cluster.options.fencing {
        return None;
    }

    if relies_on_devices(cluster) && has_only_manual_devices(&assessment.cib, cluster.now, node) {
        let text = format!("{node} must be fenced by hand; recovery waits for your confirmation");
        return Some(Problem::new(
            Code::FencingUnconfirmed,
            node,
            text,
            [steps::confirm_off(node)],
        ));
    }

    // An administrator can have a node fenced even in maintenance mode.
    let is_being_fenced =
        state.is_some_and(|state| state.fencing.iter().any(|fencing| fencing.target == node));
    if !cluster.options.maintenance || assessment.quorate == Some(false) || is_being_fenced {
        return None;
    }

    let text = format!("{node} is lost, and is not fenced while maintenance mode is on");
    let step =
        steps::end_maintenance().which("lets the cluster fence it and recover its resources");
    Some(Problem::new(Code::FencingFailed, node, text, [step]))
}

fn has_only_manual_devices(cib: &Element, now: Moment, node: &str) -> bool {
    let devices = Devices::new(cib, now);
    let mut able = devices.iter().filter(|device| may_fence(*device, node)).peekable();
    able.peek().is_some() && able.all(|device| crm_assess::is_manual(device.kind()))
}

/// The nodes that no device can fence from another member.
fn unfenceable(cib: &Element, cluster: &Cluster, now: Moment) -> Vec<Problem> {
    let devices = Devices::new(cib, now);
    let members: Vec<&str> = cluster
        .nodes
        .iter()
        .filter(|node| node.kind == NodeKind::Member)
        .map(|node| &*node.name)
        .collect();
    let is_stopped =
        |rsc: &Resource| rsc.is_fence_device && !rsc.orphan && devices.find(&rsc.xml_id).is_none();
    let stopped_devices_of = |node: &str| {
        let stopped = cluster.all_resources().filter(|&rsc| is_stopped(&cluster[rsc]));
        let covering = stopped.filter(|&rsc| {
            let params = cluster.params(rsc, None);
            let params = params.iter().map(|(name, value)| (name.to_string(), value.to_string()));
            covers(&cluster[rsc].agent.kind, &params.collect(), node)
        });
        let ids = Vec::from_iter(covering.map(|rsc| &*cluster[rsc].xml_id));
        (!ids.is_empty()).then(|| ids.join(" "))
    };
    let problem = |name: &str| {
        let able: Vec<Device<'_>> =
            devices.iter().filter(|device| may_fence(*device, name)).collect();
        let may_run = |device: &Device<'_>| {
            members.iter().any(|other| *other != name && !device.preference(other).is_forbidden())
        };
        let (reason, steps) = match (able.first(), stopped_devices_of(name)) {
            (Some(_), _) if members == [name] || able.iter().any(may_run) => (
                format!(
                    "the fencing levels of {name} need {}, which is no enabled device that lists {name}",
                    missing_level_device(cib, name, &able)?
                ),
                vec![
                    steps::edit("fencing_topology", "lets you correct the levels"),
                    steps::test_fencing(),
                ],
            ),
            (Some(device), _) => (
                format!("{} may not run on any node that could fence {name}", device.id()),
                vec![
                    steps::test_fencing()
                        .after(format!("change the location constraints of {}", device.id())),
                ],
            ),
            (None, Some(ids)) => (
                format!("no enabled fencing device lists {name}"),
                vec![
                    Step::repair(format!("crm resource start {ids}")),
                    run_wizard().provided("the wizard has stopped it"),
                ],
            ),
            (None, None) => (
                format!("no fencing device lists {name}"),
                vec![
                    run_wizard(),
                    Step::manual(format!(
                        "or add {name} to the host list of a device that controls its machine"
                    )),
                ],
            ),
        };
        let text = format!("{reason}: if it fails, its resources cannot be recovered");
        Some(Problem::new(Code::NodeNotFenceable, name, text, steps))
    };
    // A guest is fenced by stopping its resource.
    let needs_device = |ix: &&NodeIx| {
        cluster[**ix].kind == NodeKind::Member
            || cluster.is_plain_remote(**ix) && !is_deleted(cluster, **ix)
    };
    cluster
        .node_order
        .iter()
        .filter(needs_device)
        .filter_map(|&ix| problem(&cluster[ix].name))
        .collect()
}

/// A device that the fencing levels of a node name in vain, if no level is complete. Devices outside the levels are
/// not used for such a node.
fn missing_level_device(cib: &Element, node: &str, able: &[Device<'_>]) -> Option<String> {
    let is_missing = |id: &String| able.iter().all(|device| device.id() != id);

    let levels = crm_assess::topology(cib, node).into_values();
    let gaps: Option<Vec<String>> =
        levels.map(|level| level.into_iter().find(is_missing)).collect();
    gaps?.into_iter().next()
}

/// The nodes that can be fenced with the configuration `before`, and not with `after`. The documents need no status.
pub fn newly_unfenceable(before: &Element, after: &Element, now: Moment) -> Vec<Problem> {
    let of = |cib: &Element| {
        let cluster = scheduler::status(&Input::new(cib, now));
        let needs_devices =
            cluster.options.fencing && !cluster.options.have_watchdog && cluster.nodes.len() > 1;
        (if needs_devices { unfenceable(cib, &cluster, now) } else { Vec::new() }, cluster)
    };
    let mut problems = of(after).0;
    if !problems.is_empty() {
        let (known, cluster) = of(before);
        let was_covered = |name: &String| {
            cluster.options.fencing
                && cluster.node_named(name).is_some()
                && !known.iter().any(|old| old.subject.as_ref() == Some(name))
        };
        problems.retain(|problem| problem.subject.as_ref().is_some_and(was_covered));
    }
    problems
}

/// Advises the removal of a fencing delay once a witness decides which node of a pair may fence.
pub fn needless_delay(cib: &Element, state: &StateReply, now: Moment) -> Option<String> {
    let has_witness = state.members.len() == 2 && state.device.is_some();
    if !has_witness || Properties::in_force(cib).ignores_quorum() {
        return None;
    }

    let is_delayed = |device: &Device<'_>| {
        let params = device.params(None);
        let is_first = false;
        state.members.iter().any(|target| !delay(&params, &target.name, is_first).is_zero())
    };
    let devices = Devices::new(cib, now);
    let id = devices.iter().find(is_delayed)?.id();
    Some(format!(
        "the delay of {id} only slows down a failover, because the witness decides a fence race; remove \
         pcmk_delay_base or pcmk_delay_max with 'crm configure edit {id}'"
    ))
}

/// False only if the parameters rule the node out. A device that has to be asked is trusted here;
/// `crm cluster fence-test` asks it.
fn may_fence(device: Device<'_>, node: &str) -> bool {
    covers(device.kind(), &device.params(None), node)
}

fn covers(kind: &str, params: &Params, node: &str) -> bool {
    match host_check(params, None) {
        HostCheck::StaticList => is_static_host(params, node),
        // The plug-ins of cluster-glue answer with one of these parameters. Entries may be `NODE:VM` or `NODE=VM`.
        HostCheck::DynamicList if !kind.starts_with("fence_") => {
            let list = params.get("hostlist").or(params.get("hostname"));
            list.filter(|list| *list != "AUTO").is_none_or(|list| {
                list.split([' ', '\t', ',', ';', ':', '=']).any(|w| w.eq_ignore_ascii_case(node))
            })
        }
        HostCheck::DynamicList | HostCheck::Status | HostCheck::None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_manual_device_asks_for_a_confirmation() {
        for (kind, is_manual) in [("meatware", true), ("fence_ipmilan", false)] {
            let text = format!(
                "<cib><configuration><resources><primitive id='f' class='stonith' type='{kind}'/></resources></configuration></cib>"
            );
            let cib = crm_core::cib::parse(&text).unwrap();
            assert_eq!(has_only_manual_devices(&cib, Moment::default(), "n1"), is_manual);
        }
    }

    #[test]
    fn a_delay_is_needless_only_beside_a_witness() {
        let advice = |delay: &str, has_witness: bool| {
            let cib = crm_core::cib::parse(&format!(
                "<cib><configuration><resources><primitive id='bmc' class='stonith' type='fence_x'>\
                 <instance_attributes id='i'><nvpair id='d' name='pcmk_delay_base' value='{delay}'/>\
                 </instance_attributes></primitive></resources></configuration></cib>"
            ));
            let member =
                |name: &str| crm_api::proto::Member { name: name.into(), ..Default::default() };
            let state = StateReply {
                members: vec![member("n1"), member("n2")],
                device: has_witness.then(Default::default),
                ..StateReply::default()
            };
            needless_delay(&cib.unwrap(), &state, Moment::default())
        };

        assert!(advice("n1:10s", true).unwrap().contains("the delay of bmc"));
        assert_eq!(advice("n1:10s", false), None);
        assert_eq!(advice("0s", true), None);
    }

    #[test]
    fn a_change_that_leaves_a_node_without_a_usable_device_is_named() {
        let cib = |hosts: &str, meta: &str, constraints: &str| {
            crm_core::cib::parse(&format!(
                "<cib validate-with='pacemaker-3.9'><configuration><nodes><node id='1' uname='n1'/>\
                 <node id='2' uname='n2'/></nodes><resources><primitive id='bmc' class='stonith' type='fence_x'>\
                 <instance_attributes id='i'><nvpair id='h' name='pcmk_host_list' value='{hosts}'/>\
                 </instance_attributes><meta_attributes id='m'>{meta}</meta_attributes></primitive></resources>\
                 <constraints>{constraints}</constraints></configuration></cib>"
            ))
            .unwrap()
        };
        let healthy = cib("n1 n2", "", "");
        let new = |before: &Element, after: &Element| {
            let all = newly_unfenceable(before, after, Moment::default());
            let describe = |problem: Problem| format!("{} ({})", problem.text, problem.help());
            Vec::from_iter(all.into_iter().map(describe))
        };
        let banned =
            cib("n1 n2", "", "<rsc_location id='l' rsc='bmc' node='n2' score='-INFINITY'/>");
        assert!(matches!(&new(&healthy, &banned)[..], [it] if it.contains("could fence n1")));
        assert!(matches!(&new(&healthy, &cib("n1", "", ""))[..], [it] if it.contains("lists n2")));
        let stopped = cib("n1 n2", "<nvpair id='r' name='target-role' value='Stopped'/>", "");
        assert!(new(&healthy, &stopped)[0].contains("'crm resource start bmc'"));
        let of_n2 = cib("n2", "<nvpair id='r' name='target-role' value='Stopped'/>", "");
        assert!(
            matches!(&new(&healthy, &of_n2)[..], [n1, n2] if !n1.contains("bmc") && n2.contains("bmc"))
        );
        assert!(new(&banned, &banned).is_empty() && new(&banned, &healthy).is_empty());

        let with_levels = |levels: &[&str]| {
            let mut section = Element::new("fencing-topology");
            for (index, devices) in (1..).zip(levels) {
                let level = Element::new("fencing-level").with("target", "n2");
                section.push(level.with("index", format!("{index}")).with("devices", *devices));
            }
            let mut cib = healthy.clone();
            cib.child_or_insert("configuration").push(section);
            cib
        };
        assert!(new(&healthy, &with_levels(&["gone", "bmc"])).is_empty());
        assert!(new(&healthy, &with_levels(&["bmc,gone"]))[0].contains("levels of n2 need gone"));
    }
}
