//! What the shell reports about offline nodes and unmanaged resources, above all on the Corosync engine.

use crm_api::trouble::Trouble;
use crm_core::cib::Element;

use super::cluster::Found::{Started, Stopped};
use super::cluster::{Layout, Node, Running};
use super::verdicts::agreed;

/// A cluster whose services and fence device were last seen on n2, which is unreachable.
fn without_n2(properties: &[(&'static str, &'static str)], troubles: &[Trouble]) -> Running {
    let mut layout = Layout { properties: properties.into(), ..Layout::web() };
    layout.nodes[1] = Node::Unreachable;
    ["power", "vip", "nginx"].iter().for_each(|id| layout.set(id, &[Stopped, Started, Stopped]));
    let mut cluster = layout.cluster();
    troubles.iter().for_each(|trouble| cluster.state().add_trouble(trouble));
    cluster
}

/// Makes n2 a node that has left cleanly, and returns its state.
fn stop_n2(cluster: &mut Running) -> &mut Element {
    let status = cluster.cib.child_mut("status").unwrap();
    let state = status.find_child_mut(|state| state.attr("uname") == Some("n2")).unwrap();
    state.set_attr("expected", "down");
    state
}

/// One line for each problem.
fn problems(cluster: &Running) -> String {
    let line = |p: &serde_json::Value| {
        format!("{} {} {} {}\n", p["severity"], p["code"], p["text"], p["help"])
    };
    agreed(cluster).iter().map(line).collect::<String>().replace('"', "")
}

#[test]
fn without_fencing_nothing_is_said_to_start_or_to_have_stopped() {
    let cluster = without_n2(&[("stonith-enabled", "false")], &[Trouble::NeedsFencing]);
    let said = problems(&cluster);
    assert!(said.starts_with("critical resources-not-managed"), "{said}");
    assert!(
        said.contains("vip may still be running on n2") && said.contains("until it rejoins"),
        "{said}"
    );
    for wrong in ["will start", "does not run", "must be fenced", "maintenance off"] {
        assert!(!said.contains(wrong), "{said}");
    }
    let status = cluster.run("status").text;
    assert!(
        status.lines().any(|line| line.contains("nginx") && line.contains("maintenance")),
        "{status}"
    );
}

#[test]
fn a_resource_that_is_held_on_a_stopped_node_is_reported_once() {
    let held =
        Trouble::HeldUnmanaged { resources: vec!["nginx".into(), "vip".into()], node: "n2".into() };
    for properties in [&[("maintenance-mode", "true")][..], &[]] {
        let mut cluster = without_n2(properties, std::slice::from_ref(&held));
        stop_n2(&mut cluster);
        let said = problems(&cluster);
        assert_eq!(said.lines().filter(|line| line.contains("vip")).count(), 1, "{said}");
        assert!(!cluster.run("status").text.contains("UNCLEAN"));
    }
}

#[test]
fn a_fence_device_does_not_make_a_stopped_node_unclean() {
    let mut cluster = without_n2(&[], &[]);
    let histories = stop_n2(&mut cluster).at_mut(&["lrm", "lrm_resources"]).unwrap();
    histories.retain(|history| history.id() == Some("power"));
    let said = problems(&cluster);
    assert!(said.contains("node-offline") && !said.contains("UNCLEAN"), "{said}");
}

#[test]
fn a_fenced_node_is_reported_as_fenced() {
    let mut cluster = without_n2(&[], &[]);
    let state = stop_n2(&mut cluster);
    state.retain(|_| false);
    state.set_attr("crm-debug-origin", "fenced");
    assert!(problems(&cluster).contains("node-offline n2 is offline: it was fenced"));
}

#[test]
fn a_member_of_corosyncs_ring_is_not_to_be_removed_or_confirmed_off() {
    let empty = "<cib validate-with='pacemaker-3.9'><configuration/><status/></cib>";
    let mut cluster = Running::new(empty, 2);
    cluster.state().members[1].online = false;
    cluster.state().add_trouble(&Trouble::MayHaveCommits { nodes: vec!["n2".into()] });
    cluster.state().add_trouble(&Trouble::OnlyCorosync { node: "n2".into() });
    assert!(problems(&cluster).contains("Corosync runs there, but the daemon does not"));
    let status = cluster.run("status").text;
    for wrong in ["clearstate", "cluster remove", "0 of 0", "no fencing device"] {
        assert!(!status.contains(wrong), "{status}");
    }
    let refusal = cluster.run("node clearstate n2");
    assert!(refusal.status == 1 && refusal.text.contains("n2 is not off"), "{refusal:?}");
}
