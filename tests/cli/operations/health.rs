//! The problems of particular clusters, and the documents that depend on the catalog of codes.

use crm_api::proto::{LinkState, PeerState, RingState};
use crm_api::trouble::Trouble;
use crm_client::problems::{Code, Severity};
use crm_tools::compat::console::Collected;

use super::cluster::Found::{MonitorFailed, NotProbed, Promoted, StartFailed, Started, Stopped};
use super::cluster::{Layout, Node, Running, pairs, primitive, with_promoted_monitor};
use super::verdicts::agreed;

/// `CODE SUBJECT` of each problem, on which all commands agree.
fn codes(cluster: &Running) -> Vec<String> {
    let line = |problem: &serde_json::Value| {
        let words = [&problem["code"], &problem["subject"]].map(|word| word.as_str());
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    let mut all: Vec<String> = agreed(cluster).iter().map(line).collect();
    all.dedup();
    all
}

fn web_with(change: impl FnOnce(&mut Layout)) -> Running {
    let mut layout = Layout::web();
    change(&mut layout);
    layout.cluster()
}

#[test]
fn a_working_cluster_has_no_problem_even_with_a_node_in_standby() {
    assert_eq!(codes(&Layout::web().cluster()), [""; 0]);
    assert_eq!(codes(&web_with(|web| web.nodes[2] = Node::Standby)), [""; 0]);
}

#[test]
fn a_service_that_failed_everywhere_is_an_outage_with_a_short_reason() {
    let cluster = web_with(|web| web.set("nginx", &[StartFailed; 3]));
    assert_eq!(codes(&cluster), ["resource-stopped nginx", "operation-failed nginx"]);
    let problems = agreed(&cluster);
    assert_eq!(problems[0]["text"], "nginx does not run: its start failed on n1, n2, n3");
    assert!(problems[1]["help"].as_str().unwrap().contains("'crm incident nginx'"));
    let why = cluster.run("why web").text;
    assert!(why.starts_with("web: nginx does not run; the rest runs on n1\n"), "{why}");

    let why = Layout::web().cluster().run("why web").text;
    assert!(why.starts_with("web is running, failover untested: n"), "{why}");
    assert!(why.contains("\n\nweb: it runs on n1\n"), "{why}");
}

#[test]
fn a_fail_count_is_reported_after_its_failed_operation_is_gone() {
    let mut cluster = web_with(|web| web.set("nginx", &[Started, StartFailed, Stopped]));
    assert_eq!(agreed(&cluster).len(), 1);
    let status = cluster.cib.child_mut("status").unwrap();
    let state = status.find_child_mut(|state| state.attr("uname") == Some("n2")).unwrap();
    let histories = state.at_mut(&["lrm", "lrm_resources"]).unwrap();
    let history = histories.find_child_mut(|history| history.id() == Some("nginx")).unwrap();
    history.retain(|op| op.id() == Some("nginx_last_0"));
    assert_eq!(codes(&cluster), ["operation-failed nginx"]);
    assert_eq!(agreed(&cluster)[0]["text"], "nginx cannot run on n2 because of its fail count");

    let document = cluster.cib.to_string().replace("value=\"INFINITY\"", "value=\"1\"");
    cluster.cib = crm_core::cib::parse(&document).unwrap();
    assert_eq!(codes(&cluster), ["operation-failed nginx"]);
    assert_eq!(agreed(&cluster)[0]["text"], "nginx has failed on n2 and has not been cleaned up");
}

#[test]
fn a_service_that_only_fail_counts_keep_down_gets_the_advice_to_clean_up() {
    let mut cluster = web_with(|web| web.set("nginx", &[StartFailed; 3]));
    let status = cluster.cib.child_mut("status").unwrap();
    for state in status.children_mut() {
        let histories = state.at_mut(&["lrm", "lrm_resources"]).unwrap();
        let history = histories.find_child_mut(|history| history.id() == Some("nginx")).unwrap();
        history.retain(|op| op.id() == Some("nginx_last_0"));
    }

    assert_eq!(codes(&cluster), ["resource-stopped nginx"]);
    let problems = agreed(&cluster);
    assert!(problems[0]["help"].as_str().unwrap().ends_with("'crm resource cleanup nginx'"));
}

#[test]
fn nothing_running_because_all_nodes_are_in_standby_is_an_outage() {
    let cluster = web_with(|web| {
        web.nodes = vec![Node::Standby; 3];
        ["power", "vip", "nginx"].iter().for_each(|id| web.set(id, &[Stopped; 3]));
    });
    let wanted = [
        "resource-stopped vip",
        "resource-stopped nginx",
        "fence-device-stopped power",
        "all-nodes-standby",
    ];
    assert_eq!(codes(&cluster), wanted);
}

#[test]
fn a_start_that_waits_for_a_fence_device_is_an_outage() {
    let cluster = web_with(|web| {
        web.resources = primitive("vip", "");
        web.found = vec![("vip".into(), vec![Stopped; 3])];
    });
    assert_eq!(codes(&cluster), ["resource-stopped vip", "no-fence-device"]);
}

#[test]
fn a_failed_monitor_is_a_warning_while_the_cluster_recovers() {
    let mut cluster = web_with(|web| web.set("nginx", &[MonitorFailed, Stopped, Stopped]));
    assert_eq!(
        codes(&cluster),
        ["service-down web", "resource-starting nginx", "operation-failed nginx"],
        "it failed in 1970"
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let recent = cluster.cib.to_string().replace("change=\"1000\"", &format!("change=\"{now}\""));
    cluster.cib = crm_core::cib::parse(&recent).unwrap();
    assert_eq!(codes(&cluster), ["resource-starting nginx", "operation-failed nginx"]);
}

#[test]
fn the_health_check_waits_for_probes_and_reports_those_that_do_not_finish() {
    let mut cluster = web_with(|web| web.set("nginx", &[NotProbed; 3]));
    assert_eq!(codes(&cluster), ["resource-probing nginx"]);
    // A monitor that recovers nothing gives 'assess' a finding.
    let blocking = "id='nginx-monitor' on-fail='block'";
    let idle =
        web_with(|web| web.resources = web.resources.replace("id='nginx-monitor'", blocking));
    cluster.when_idle = Some(idle.cib);
    let health = cluster.run("cluster health");
    assert_eq!((health.status, health.text.lines().next()), (0, Some("no problems found")));
    for source in ["[configure verify]", "[lint]", "[assess]"] {
        assert!(health.text.contains(source), "{}", health.text);
    }
}

#[test]
fn a_chosen_risk_is_listed_and_is_no_alarm() {
    let cluster = web_with(|web| web.properties.push(("stonith-enabled", "false")));
    assert_eq!(codes(&cluster), ["fencing-disabled"]);
    assert_eq!(cluster.run("cluster health --fail-on warning").status, 0);
    assert!(cluster.run("status simple").text.contains("; notice: fencing is off"));
    let wrong = cluster.run("cluster health --fail-on error");
    assert!(wrong.status == 1 && wrong.text.contains("expected critical"), "{wrong:?}");
}

#[test]
fn a_database_needs_a_promoted_instance_and_all_its_replicas() {
    let with = |states: &[_]| {
        codes(&web_with(|web| {
            let meta = pairs("meta_attributes", "db", &[("promotable", "true")]);
            let drbd = with_promoted_monitor(&primitive("drbd", ""), "drbd");
            web.resources += &format!("<clone id='db'>{meta}{drbd}</clone>");
            web.set("drbd", states);
        }))
    };
    assert_eq!(with(&[Promoted, Started, Started]), [""; 0]);
    assert_eq!(with(&[Started; 3]), ["resource-not-promoted db"]);
    assert_eq!(
        with(&[Promoted, Started, StartFailed]),
        ["clone-degraded drbd", "operation-failed drbd"]
    );
    let broken = ["resource-not-promoted db", "clone-degraded drbd", "operation-failed drbd"];
    assert_eq!(with(&[Started, Started, StartFailed]), broken);
}

#[test]
fn a_clone_is_not_degraded_by_a_node_from_which_it_is_banned() {
    let cluster = web_with(|web| {
        web.resources += &format!("<clone id='copies'>{}</clone>", primitive("copy", ""));
        web.constraints +=
            "<rsc_location id='not-there' rsc='copies' node='n3' score='-INFINITY'/>";
        web.set("copy", &[Started, Started, StartFailed]);
    });

    assert_eq!(codes(&cluster), ["operation-failed copy"]);
}

#[test]
fn a_site_without_the_ticket_has_no_outage() {
    let cluster = web_with(|web| {
        web.constraints = "<rsc_ticket id='t' ticket='shop' rsc='web' loss-policy='stop'/>".into();
        ["vip", "nginx"].iter().for_each(|id| web.set(id, &[Stopped; 3]));
    });
    assert_eq!(codes(&cluster), ["resource-awaits-ticket vip", "resource-awaits-ticket nginx"]);
}

#[test]
fn a_node_that_no_device_lists_is_named() {
    let with = |agent: &str, name: &str, hosts: &str| {
        codes(&web_with(|web| {
            let parameters = format!("name='{name}' value='{hosts}'");
            web.resources =
                web.resources.replace("name='pcmk_host_list' value='n1 n2 n3'", &parameters);
            web.resources = web.resources.replace("fence_x", agent);
        }))
    };
    assert_eq!(with("fence_x", "pcmk_host_list", "n1,N2"), ["node-not-fenceable n3"]);
    assert_eq!(
        with("fence_x", "pcmk_host_map", "n1:1;n3:3"),
        ["node-not-fenceable n2", "service-unprotected web"]
    );
    assert_eq!(
        with("external/ssh", "hostlist", "n2 n3"),
        ["node-not-fenceable n1", "service-unprotected web"]
    );
    assert_eq!(with("fence_x", "ip", "192.0.2.1"), [""; 0], "the device has to be asked");
}

#[test]
fn a_service_on_a_node_whose_disk_has_failed_is_not_called_up() {
    let serving = |node: &str| {
        let mut cluster = Layout::web().cluster();
        let error = "it has not answered for 10 s".into();
        cluster.state().add_trouble(&Trouble::Disk { node: node.into(), error });
        cluster.run("status --json").json()["services"][0]["serving"].clone()
    };

    assert_eq!(serving("n1"), "unknown");
    assert_eq!(serving("n3"), "up");
}

#[test]
fn a_node_with_another_name_in_the_node_list_is_reported() {
    let mut cluster = Layout::web().cluster();
    cluster.state().members[2].name = "db1".into();
    // The node that would take over has no report under its name.
    assert_eq!(codes(&cluster), ["node-not-listed n3", "protection-unknown"]);

    cluster.state().members[2].online = false;
    assert_eq!(codes(&cluster), ["node-not-listed n3", "node-offline db1", "protection-unknown"]);
}

#[test]
fn what_the_daemon_reports_gets_a_code_and_is_listed_once() {
    let mut cluster = web_with(|web| web.nodes[0] = Node::Unreachable);
    cluster.state().local_node = "n2".into();
    let unfenced = Trouble::CannotBeFenced { node: "n1".into(), error: "no route to n3".into() };
    cluster.state().add_trouble(&unfenced);
    cluster.state().add_trouble(&Trouble::Other("n3 has another key".into()));
    let wanted = [
        "fencing-failed n1",
        "resource-unclean vip",
        "resource-unclean nginx",
        "daemon-warning",
        "fence-device-stopped power",
    ];
    assert_eq!(codes(&cluster), wanted);
}

#[test]
fn a_start_that_waits_for_a_confirmation_is_an_outage() {
    let mut cluster = web_with(|web| {
        web.nodes[2] = Node::Offline;
        web.set("nginx", &[Stopped; 3]);
    });
    cluster.state().add_trouble(&Trouble::HeldUnmanaged {
        resources: vec!["nginx".into()],
        node: "n3".into(),
    });
    assert_eq!(codes(&cluster), ["fencing-unconfirmed n3", "resource-stopped nginx"]);
}

#[test]
fn the_loss_of_a_redundant_link_is_a_warning() {
    let mut cluster = Layout::web().cluster();
    let links = [true, false].map(|up| LinkState { up, lost: 3, ..LinkState::default() }).into();
    let peers = vec![PeerState { name: "n2".into(), links, ..PeerState::default() }];
    cluster.state().ring = Some(RingState { peers, ..RingState::default() });
    assert_eq!(codes(&cluster), ["link-down n2"]);
}

#[test]
fn a_missing_address_is_reported_once_for_this_node() {
    let mut cluster = Layout::web().cluster();
    let links = [true, false].map(|up| LinkState { up, lost: 3, ..LinkState::default() }).into();
    let peers = vec![PeerState { name: "n2".into(), links, ..PeerState::default() }];
    let missing_addresses = [(1, "192.0.2.11".into())].into();
    cluster.state().ring = Some(RingState { peers, missing_addresses, ..RingState::default() });
    assert_eq!(codes(&cluster), ["link-down n1"]);
}

#[test]
fn denied_real_time_priority_is_advice_for_a_short_timeout_and_no_problem() {
    let mut cluster = Layout::web().cluster();
    for (failure_timeout_ms, is_advised) in [(600, true), (3000, false)] {
        let ring = RingState { priority_denied: true, failure_timeout_ms, ..RingState::default() };
        cluster.state().ring = Some(ring);
        assert_eq!(crm_client::problems::realtime_advice(cluster.state()).is_some(), is_advised);
        assert_eq!(codes(&cluster), [""; 0]);
    }
}

#[test]
fn a_daemon_that_does_not_report_its_state_is_not_healthy() {
    let cluster = Running { state: None, ..Layout::web().cluster() };
    assert_eq!(codes(&cluster), ["state-unavailable"]);
}

#[test]
fn a_node_that_never_joined_is_offline_after_its_simulated_fencing() {
    let cib = "<cib validate-with='pacemaker-4.0' crm_feature_set='3.20.1' epoch='1' num_updates='0' admin_epoch='0' \
        have-quorum='1' dc-uuid='1'><configuration><crm_config><cluster_property_set id='o'>\
        <nvpair id='o1' name='node-pending-timeout' value='2h'/></cluster_property_set></crm_config>\
        <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
        <resources><primitive id='f' class='stonith' type='fence_x'/></resources><constraints/></configuration><status>\
        <node_state id='1' uname='n1' in_ccm='1000' crmd='1000' join='member' expected='member'/>\
        <node_state id='2' in_ccm='1000' crmd='0'/></status></cib>";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), cib).unwrap();
    let arguments = ["--release", "3", "-S", "-x", file.path().to_str().unwrap()].map(String::from);
    let mut said = Collected::default();
    crm_tools::compat::simulate::run(&arguments, &mut said);
    let (before, revised) = said.out.split_once("Revised").unwrap();
    assert!(before.contains("Fencing n2") && revised.contains("OFFLINE: [ n2 ]"), "{}", said.out);
}

#[test]
fn the_reference_lists_every_code() {
    let page = include_str!("../../../docs/reference/problems.md");
    let row = |code: &Code| {
        let subject = serde_json::to_value(code.scope()).unwrap();
        let (severity, subject) = (code.severity().as_str(), subject.as_str().unwrap().to_string());
        format!("| `{code}` | {severity} | {subject} | {} |\n", code.meaning())
    };
    let table: String = Code::ALL.iter().map(row).collect();
    assert!(page.contains(&format!("--- |\n{table}\n")), "the table should be:\n{table}");
}

/// `promtool test rules` checks what the rules do; this checks that they fit the catalog.
#[test]
fn every_code_has_exactly_one_alert_rule() {
    let rules = include_str!("../../../packaging/prometheus/crm.rules.yml");
    let mut covered = Vec::new();
    for rule in rules.split("- alert: ").skip(1) {
        let Some((_, rest)) = rule.split_once("crm_problem{code=~\"") else { continue };
        for name in rest.split('"').next().unwrap().split('|') {
            let code = Code::ALL.iter().find(|code| code.as_str() == name);
            covered.push(*code.unwrap_or_else(|| panic!("{name} is no code")));
        }
    }
    covered.sort();
    // A site that waits for its ticket is in its normal state, and the metrics do not ask the nodes for their units and agents.
    let silent = [
        Code::ResourceAwaitsTicket,
        Code::ResourceStoppedOnPurpose,
        Code::UnitOverridden,
        Code::UnitConflict,
        Code::UnitTimeout,
        Code::AgentDiffers,
        Code::NodeNotChecked,
        Code::ChecksNotPermitted,
        // CrmServiceDown covers these, by the state of their service.
        Code::ResourceStopped,
        Code::ResourceUnclean,
        Code::ResourceNotPromoted,
        Code::ServiceDown,
        Code::ServiceInterrupted,
    ];
    let alerting = Code::ALL.iter().filter(|code| !silent.contains(code));
    for code in alerting.clone() {
        assert!(
            covered.contains(code),
            "add {} to an alert in packaging/prometheus/crm.rules.yml, or to `silent` in this test",
            code.as_str()
        );
    }
    assert_eq!(covered, alerting.copied().collect::<Vec<_>>());
    assert_eq!(Code::ResourceAwaitsTicket.severity(), Severity::Notice);
}
