mod cluster;

use crm_api::proto::commit_request::Change;
use crm_api::proto::{AttributeUpdate, CleanupRequest, CommitRequest, FenceRequest};
use crm_core::model::status;

use super::*;
use crate::controller::Request;
use crate::controller::testing::view;
use crate::simulation::edits::set_meta;
use cluster::Cluster;

const REMOTE: &str = "<primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>";
const WEB: &str = "<primitive id='web' class='ocf' provider='heartbeat' type='Dummy'><operations>\
                   <op id='m' name='monitor' interval='10s'/></operations></primitive>";
/// Without a monitor, only a probe finds that it has stopped.
const DB: &str = "<primitive id='db' class='ocf' provider='heartbeat' type='Dummy'/>";
const GUEST: &str = "<primitive id='vm' class='ocf' provider='heartbeat' type='VirtualDomain'>\
                     <meta_attributes id='vm-meta'><nvpair id='g' name='remote-node' value='g1'/>\
                     <nvpair id='a' name='allow-migrate' value='true'/></meta_attributes></primitive>";
const NOTHING: [&str; 0] = [];

fn prefer(all: &[(&str, &str, i32)]) -> String {
    let location = |(rsc, node, score): &(&str, &str, i32)| {
        format!("<rsc_location id='{rsc}-{node}' rsc='{rsc}' node='{node}' score='{score}'/>")
    };
    all.iter().map(location).collect()
}

/// `holder` is the first choice for the connection and n2 the second; web prefers r1, and then n2.
fn unsettled(holder: &str, properties: &str) -> Cluster {
    let places = [("r1", holder, 100), ("r1", "n2", 50), ("web", "r1", 100), ("web", "n2", 50)];
    Cluster::new(&format!("{REMOTE}{WEB}"), &prefer(&places), properties)
}

fn usual(holder: &str) -> Cluster {
    let mut cluster = unsettled(holder, "");
    assert_eq!(cluster.settle(), [&format!("{holder} connects r1"), "r1 start web"]);
    cluster
}

fn guest() -> Cluster {
    let places = [("vm", "n3", 100), ("vm", "n2", 50), ("web", "g1", 100)];
    let mut cluster = Cluster::new(&format!("{GUEST}{WEB}"), &prefer(&places), "");
    cluster.settle();
    assert!(cluster.running.contains(&("g1".into(), "web".into())));
    cluster
}

fn set(cluster: &mut Cluster, node: &str, name: &str, value: &str) {
    cluster.request(Request::UpdateAttribute(AttributeUpdate {
        node: node.into(),
        name: name.into(),
        value: Some(value.into()),
        transient: true,
        ..AttributeUpdate::default()
    }));
}

#[test]
fn a_service_that_runs_there_already_is_found_before_it_starts_elsewhere() {
    let places = [("r1", "n1", 100), ("web", "n2", 100)];
    let mut cluster = Cluster::new(&format!("{REMOTE}{WEB}"), &prefer(&places), "");
    cluster.running.insert(("r1".into(), "web".into()));
    assert_eq!(cluster.settle(), ["n1 connects r1", "r1 stop web", "n2 start web"]);
}

#[test]
fn a_silent_node_is_fenced_once_and_returns_without_a_cleanup() {
    let mut cluster = usual("n1");
    cluster.failing.insert("r1".into(), Failure::Unreachable);
    cluster.event(1, "r1", Event::Silent);
    assert_eq!(cluster.settle(), ["fence r1", "n2 start web"]);
    assert!(cluster.members[&1].state_reply().idle);
    cluster.failing.clear();
    assert_eq!(cluster.settle(), ["n1 connects r1", "n2 stop web", "r1 start web"]);
}

#[test]
fn a_node_that_has_recovered_stays_online_in_maintenance() {
    use crm_core::scheduler::{self, Input};
    let monitored = REMOTE.replace(
        "/>",
        "><operations><op id='rm' name='monitor' interval='30s'/></operations></primitive>",
    );
    for connection in [REMOTE, &monitored] {
        let places = prefer(&[("r1", "n1", 100), ("web", "r1", 100)]);
        let mut cluster = Cluster::new(&format!("{connection}{WEB}"), &places, "");
        cluster.settle();
        cluster.event(1, "r1", Event::Silent);
        assert!([cluster.settle(), cluster.settle()].concat().contains(&"r1 start web".into()));
        let mut cib = cluster.cib().clone();
        assert!(cib.to_string().contains("fail-count-r1"));
        let pair = "<nvpair id='mm' name='maintenance-mode' value='true'/>";
        cib.find_id_mut("options").unwrap().push(crm_core::cib::parse(pair).unwrap());
        let now = crm_core::rules::Moment { epoch: 2000, offset: 0 };
        let seen = scheduler::status(&Input::new(&cib, now));
        let node = &seen[seen.node_named("r1").unwrap()];
        assert!(node.online && !node.shutdown && node.running.len() == 1, "{cib}");
    }
}

#[test]
fn a_corrected_key_is_noticed_within_seconds_however_long_it_was_wrong() {
    let mut cluster = usual("n1");
    cluster.failing.insert("r1".into(), Failure::Credentials);
    cluster.event(1, "r1", Event::ShutdownRequested);
    (0..8).for_each(|_| _ = cluster.settle());
    cluster.failing.clear();
    assert_eq!(cluster.settle(), ["n1 connects r1", "n2 stop web", "r1 start web"]);
}

#[test]
fn a_resource_overrides_the_failure_timeout() {
    let pair =
        |id, value| format!("<nvpair id='{id}' name='remote-failure-timeout' value='{value}'/>");
    let own =
        format!("><meta_attributes id='own'>{}</meta_attributes></primitive>", pair("o", "9s"));
    let resources = format!("{}{}", REMOTE.replace("/>", &own), REMOTE.replace("r1", "r2"));
    let places = prefer(&[("r1", "n1", 100), ("r2", "n1", 100)]);
    let mut cluster = Cluster::new(&resources, &places, &pair("p", "10ms"));
    cluster.settle();
    let timeouts = cluster.links.values().map(|target| target.dead_after.as_millis());
    assert_eq!(timeouts.collect::<Vec<_>>(), [9000, 300]);
}

#[test]
fn a_daemon_that_restarts_at_once_is_not_fenced_unless_it_was_running_an_agent() {
    let mut cluster = usual("n1");
    cluster.event(1, "r1", Event::Lost { reason: "closed".into() });
    assert_eq!(cluster.settle(), ["n1 connects r1"]);
    assert_eq!(cluster.monitors, ["web through n1", "web through n1"]);
    cluster.hanging.insert("r1 stop web".into());
    set(&mut cluster, "r1", "standby", "on");
    assert_eq!(cluster.settle(), ["r1 stop web"]);
    cluster.failing.insert("r1".into(), Failure::Unreachable);
    cluster.event(1, "r1", Event::Lost { reason: "closed".into() });
    assert_eq!(cluster.settle(), ["fence r1", "n2 start web"]);
}

#[test]
fn a_wrong_key_gets_a_node_fenced_only_if_nothing_is_known_of_it() {
    let mut unknown = unsettled("n1", "");
    unknown.failing.insert("r1".into(), Failure::Credentials);
    assert_eq!(unknown.settle().iter().filter(|line| *line == "fence r1").count(), 1);

    let mut trusted = unsettled("n1", "<nvpair id='s' name='startup-fencing' value='false'/>");
    trusted.failing.insert("r1".into(), Failure::Credentials);
    assert!(!trusted.settle().contains(&"fence r1".to_string()));
    trusted.failing.clear();
    assert!([trusted.settle(), trusted.settle()].concat().contains(&"r1 start web".to_string()));

    let mut cluster = usual("n1");
    cluster.failing.insert("r1".into(), Failure::Credentials);
    cluster.event(1, "r1", Event::ShutdownRequested);
    assert_eq!(cluster.settle(), ["r1 stop web", "n2 start web"]);
    let warnings = cluster.members[&1].state_reply().troubles;
    assert!(warnings.iter().any(|text| text.contains("r1 stays offline")), "{warnings:?}");
}

#[test]
fn a_moved_connection_keeps_services_attributes_and_monitors() {
    let mut cluster = usual("n3");
    set(&mut cluster, "r1", "mark", "1");
    set(&mut cluster, "n3", "standby", "on");
    assert_eq!(cluster.settle(), ["n2 connects r1"]);
    assert_eq!(cluster.monitors.last().unwrap(), "web through n2");
    assert_eq!(status::transient(cluster.cib(), "r1", "mark"), Some("1"));
    assert_eq!(cluster.links.len(), 1);
}

#[test]
fn so_does_one_whose_holder_dies_even_during_an_operation() {
    let mut cluster = usual("n3");
    cluster.hanging.insert("r1 stop web".into());
    set(&mut cluster, "r1", "standby", "on");
    assert_eq!(cluster.settle(), ["r1 stop web"]);
    cluster.install(&view(2, 2));
    assert_eq!(cluster.settle(), ["n2 connects r1", "fence n3", "r1 stop web", "n2 start web"]);
}

#[test]
fn a_host_that_reboots_while_its_connection_moves_is_probed() {
    let places = prefer(&[("r1", "n3", 100), ("r1", "n2", 50), ("db", "r1", 100)]);
    let mut cluster = Cluster::new(&format!("{REMOTE}{DB}"), &places, "");
    assert_eq!(cluster.settle(), ["n3 connects r1", "r1 start db"]);
    cluster.running.remove(&("r1".into(), "db".into()));
    cluster.uptime = Some(Duration::from_secs(1));
    set(&mut cluster, "n3", "standby", "on");
    assert_eq!(cluster.settle(), ["n2 connects r1", "r1 start db"]);
    assert!(cluster.planned.contains(&"n2 migrate_from r1".into()));
}

/// The replica of the majority lacks what the holder has stopped meanwhile.
#[test]
fn a_guest_is_probed_when_its_holder_returns_from_a_minority() {
    let places = prefer(&[("vm", "n3", 100), ("db", "g1", 100)]);
    let mut cluster = Cluster::new(&format!("{GUEST}{DB}"), &places, "");
    cluster.settle();
    assert!(cluster.running.remove(&("g1".into(), "db".into())));
    cluster.partition_briefly();
    assert_eq!(cluster.settle(), ["g1 start db"]);
}

#[test]
fn a_holder_without_quorum_stops_the_services_unless_another_member_connects() {
    for (is_taken_over, expected) in [(true, &NOTHING[..]), (false, &["r1 stop web"])] {
        let mut cluster = usual("n1");
        cluster.install(&view(2, 1));
        assert_eq!(cluster.settle(), NOTHING);
        if is_taken_over {
            cluster.event(1, "r1", Event::NewClient);
        }
        assert_eq!([cluster.settle(), cluster.settle()].concat(), expected);
        assert!(cluster.links.is_empty());
        assert_eq!(remote_state::phase(cluster.cib(), "r1"), Phase::Released);
    }
}

#[test]
fn a_service_is_stopped_with_its_old_parameters_after_its_connection_has_moved() {
    let port = "<instance_attributes id='own'><nvpair id='port' name='port' value='80'/></instance_attributes>";
    let unmonitored =
        "<primitive id='web' class='ocf' provider='heartbeat' type='Dummy'></primitive>";
    for (web, is_newcomer) in [(unmonitored, false), (WEB, true)] {
        let web = web.replace("</primitive>", &format!("{port}</primitive>"));
        let places = prefer(&[("r1", "n3", 100), ("r1", "n2", 50), ("web", "r1", 100)]);
        let mut cluster = Cluster::new(&format!("{REMOTE}{web}"), &places, "");
        cluster.settle();
        if is_newcomer {
            cluster.restart(2);
            cluster.settle();
        }
        set(&mut cluster, "n3", "standby", "on");
        assert_eq!(cluster.settle(), ["n2 connects r1"]);
        cluster.commit(|it| it.find_id_mut("port").unwrap().set_attr("value", "81"));
        assert_eq!(cluster.settle(), ["r1 stop web", "r1 start web"]);
        assert_eq!(cluster.parameters["r1 stop web"]["port"], "80");
    }
}

#[test]
fn another_client_causes_a_new_connection_and_no_fencing() {
    let mut cluster = usual("n1");
    cluster.event(1, "r1", Event::NewClient);
    assert_eq!(cluster.settle(), ["n1 connects r1"]);
}

#[test]
fn a_client_can_fence_a_remote_node() {
    let mut cluster = usual("n1");
    cluster.failing.insert("r1".into(), Failure::Unreachable);
    cluster.request(Request::Fence(FenceRequest { node: "r1".into(), ..FenceRequest::default() }));
    assert_eq!(cluster.settle(), ["fence r1", "n2 start web"]);
}

#[test]
fn a_new_daemon_on_the_holder_restarts_nothing() {
    let mut cluster = usual("n3");
    cluster.restart(3);
    assert_eq!(cluster.settle(), ["n3 connects r1"]);
    let mut cluster = guest();
    cluster.restart(3);
    assert_eq!(cluster.settle(), ["n3 connects g1"]);
}

#[test]
fn a_cleanup_restarts_nothing() {
    for (mut cluster, resource) in
        [(usual("n1"), "r1"), (guest(), "vm"), (guest(), "g1"), (guest(), "")]
    {
        let resource = resource.to_string();
        cluster.request(Request::Cleanup(CleanupRequest { resource, ..CleanupRequest::default() }));
        assert_eq!(cluster.settle(), NOTHING);
    }
}

#[test]
fn a_guest_may_pause_while_it_migrates() {
    let mut cluster = guest();
    cluster.hanging.insert("n3 migrate_to vm".into());
    set(&mut cluster, "n3", "standby", "on");
    assert_eq!(cluster.settle(), ["n3 migrate_to vm"]);
    set(&mut cluster, "n1", "reason-to-plan", "1");
    assert_eq!(cluster.settle(), NOTHING);
    assert_eq!(remote_state::phase(cluster.cib(), "g1"), Phase::Up);
    assert!(cluster.links[&(3, "g1".into())].dead_after > Duration::from_secs(10));

    let mut cluster = guest();
    set(&mut cluster, "n3", "standby", "on");
    let mut done = cluster.settle();
    done.sort();
    assert_eq!(done, ["n2 connects g1", "n2 migrate_from vm", "n3 migrate_to vm", "n3 stop vm"]);
    assert_eq!(cluster.monitors.last().unwrap(), "web through n2");
}

/// The guest is unmanaged, so it can be neither probed nor restarted.
#[test]
fn nothing_is_activated_while_a_running_guest_has_never_been_reached() {
    let unmanaged = GUEST.replace("'allow-migrate' value='true'", "'is-managed' value='false'");
    let mut cluster = Cluster::new(&format!("{unmanaged}{WEB}"), "", "");
    cluster.running.extend([("n3".into(), "vm".into()), ("g1".into(), "web".into())]);
    cluster.failing.insert("g1".into(), Failure::Unreachable);
    assert_eq!(cluster.settle(), NOTHING);
    assert_eq!(remote_state::phase(cluster.cib(), "g1"), Phase::Unseen);
}

#[test]
fn the_migration_of_an_unprobed_guest_does_not_count_as_its_stop() {
    let places = prefer(&[("vm", "n3", 100), ("web", "n2", 100)]);
    let mut cluster = Cluster::new(&format!("{GUEST}{WEB}"), &places, "");
    cluster.running.extend([("n3".into(), "vm".into()), ("g1".into(), "web".into())]);
    cluster.failing.insert("g1".into(), Failure::Unreachable);
    let done = cluster.settle();
    assert!(done.ends_with(&["n2 stop vm".into(), "n2 start web".into()]), "{done:?}");
}

/// The guest runs web on n3, and both prefer n2. A commit causes another plan before the operation has ended.
#[test]
fn nothing_is_activated_during_an_operation_on_a_guest_that_has_never_been_reached() {
    for operation in ["n3 migrate_to vm", "n3 monitor vm"] {
        let places = prefer(&[("vm", "n2", 100), ("web", "n2", 100)]);
        let mut cluster = Cluster::new(&format!("{GUEST}{WEB}"), &places, "");
        cluster.running.extend([("n3".into(), "vm".into()), ("g1".into(), "web".into())]);
        cluster.hanging.insert(operation.into());

        cluster.settle();
        assert!(cluster.hanging.is_empty(), "{operation} has not begun");
        assert_eq!(remote_state::phase(cluster.cib(), "g1"), Phase::Unseen);

        cluster.planned.clear();
        cluster.commit(|configuration| set_meta(configuration, "web", "priority", "1"));
        assert_eq!(cluster.settle(), NOTHING, "during {operation}");
        assert!(cluster.planned.contains(&"n2 start web".into()), "{:?}", cluster.planned);
    }
}

/// Its holder restarts or is lost before the shutdown has finished. Without a connection it would have to be fenced.
#[test]
fn a_node_that_has_asked_to_shut_down_is_connected_again() {
    let leaving = || {
        let mut cluster = usual("n3");
        cluster.hanging.insert("r1 stop web".into());
        cluster.event(3, "r1", Event::ShutdownRequested);
        assert_eq!(cluster.settle(), ["r1 stop web"]);
        cluster
    };
    let mut cluster = leaving();
    cluster.restart(3);
    assert_eq!(cluster.settle(), ["n3 connects r1"]);
    let mut cluster = leaving();
    cluster.install(&view(2, 2));
    assert_eq!(cluster.settle(), ["n2 connects r1", "fence n3"]);
}

/// A start of the connection would fail after a minute on each member, and hold up other recoveries.
#[test]
fn the_exiting_daemon_of_a_node_that_has_shut_down_is_not_taken_for_its_return() {
    let mut cluster = usual("n3");

    cluster.event(3, "r1", Event::ShutdownRequested);
    let mut journal = cluster.run_for(Duration::from_secs(1));
    cluster.failing.insert("r1".into(), Failure::Unreachable);
    journal.extend(cluster.settle());
    assert!(!journal.iter().any(|entry| entry.contains("connects")), "{journal:?}");

    cluster.failing.clear();
    assert!(cluster.settle().contains(&"n3 connects r1".to_string()));
}

#[test]
fn a_lost_guest_is_restarted_once() {
    let mut cluster = guest();
    cluster.running.remove(&("g1".into(), "web".into()));
    cluster.hanging.insert("n3 start vm".into());
    cluster.event(3, "g1", Event::Silent);
    assert_eq!(cluster.settle(), ["n3 stop vm", "n3 start vm"]);
    assert_eq!(remote_state::phase(cluster.cib(), "g1"), Phase::Fenced);
}

/// Maintenance mode cancels monitors. An order for a node without a connection would fail, and be planned again.
#[test]
fn no_monitor_is_cancelled_without_a_connection() {
    let mut cluster = guest();
    cluster.hanging.extend(["n3 stop g1".into(), "n3 stop vm".into()]);
    cluster.event(3, "g1", Event::Silent);
    cluster.settle();
    cluster.planned.clear();
    let patch = "<diff format='2'><change operation='create' path='/cib/configuration/crm_config' position='0'>\
                 <cluster_property_set id='more'><nvpair id='mm' name='maintenance-mode' value='true'/>\
                 </cluster_property_set></change></diff>";
    let commit = CommitRequest { change: Some(Change::Patch(patch.into())), ..Default::default() };
    cluster.request(Request::Commit(Box::new(commit)));
    cluster.settle();
    assert!(crm_core::model::properties::Properties::in_force(cluster.cib()).is_in_maintenance());
    assert_eq!(remote_state::phase(cluster.cib(), "g1"), Phase::Lost);
    assert!(cluster.cib().find_id("web_monitor_10000").is_some());
    assert!(!cluster.planned.contains(&"g1 cancel web".into()), "{:?}", cluster.planned);
}

#[test]
fn a_node_in_maintenance_may_lose_its_connection() {
    let mut cluster = usual("n1");
    set(&mut cluster, "r1", "maintenance", "true");
    cluster.settle();
    cluster.event(1, "r1", Event::Silent);
    assert_eq!(cluster.settle(), ["n1 connects r1"]);
}

#[test]
fn a_remote_node_has_permanent_attributes() {
    let mut cluster = usual("n1");
    let (node, name, value) = ("r1".into(), "standby".into(), Some("on".into()));
    cluster.request(Request::UpdateAttribute(AttributeUpdate {
        node,
        name,
        value,
        ..Default::default()
    }));
    assert_eq!(cluster.settle(), ["r1 stop web", "n2 start web"]);
}
