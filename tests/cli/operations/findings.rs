//! How the views present the list of findings, and what they report of checks that could not be made.

use crm_api::observation::NodeReport;
use crm_api::proto::FileCopy;
use crm_api::trouble::Trouble;
use crm_api::unit_query::{Strays, Unit, Units};
use crm_client::problems::{Assessment, Code, Daemon};
use crm_client::service::Observed;
use crm_core::scalar::condition::Severity;

use super::cluster::Found::{Started, Stopped};
use super::cluster::{Layout, Node, Running, pairs};

const MONITOR: &str = "<operations><op id='@-monitor' name='monitor' interval='10s'/></operations>";

/// Three members, of which n2 runs the given release and answers no query.
fn with_silent_member(version: &str) -> Running {
    let mut cluster = Running { silent: vec!["n2".into()], ..Layout::web().cluster() };
    for member in &mut cluster.state().members {
        member.daemon_version = if member.name == "n2" { version } else { "0.4.0" }.into();
    }
    cluster
}

#[test]
fn a_member_that_does_not_answer_is_one_warning() {
    let cluster = with_silent_member("0.4.0");

    let health = cluster.run("cluster health");
    assert_eq!(health.status, 1);
    assert!(!health.text.contains("no problems found"), "{health:?}");
    assert_eq!(health.text.matches("it has not answered in time").count(), 1, "{health:?}");
    assert!(health.text.contains("[warning: node-not-checked]"), "{health:?}");

    let nagios = cluster.run("cluster health --nagios");
    assert!(nagios.status == 1 && nagios.text.contains("on n2 were not checked"), "{nagios:?}");
}

#[test]
fn a_member_that_predates_the_checks_is_only_mentioned() {
    let health = with_silent_member("0.3.0").run("cluster health");

    let note = "on n2 were not checked: its release predates this check";
    assert!(health.status == 0 && health.text.contains(note), "{health:?}");
}

#[test]
fn a_user_who_may_not_run_the_checks_gets_no_all_clear() {
    let mut cluster = Running { denies_queries: true, ..Layout::web().cluster() };

    let health = cluster.run("cluster health");
    assert!(health.status == 0 && !health.text.contains("no problems found"), "{health:?}");
    let nagios = cluster.run("cluster health --nagios");
    let verdict = nagios.text.lines().next().unwrap();
    assert_eq!(nagios.status, 3);
    assert!(
        verdict.starts_with("CLUSTER UNKNOWN: ") && verdict.contains("not checked"),
        "{verdict}"
    );

    cluster.state().add_trouble(&Trouble::Disk { node: "n1".into(), error: "full".into() });
    assert_eq!(cluster.run("cluster health --nagios").status, 1, "a known problem decides");
}

#[test]
fn unknown_protection_is_not_reported_as_zero() {
    let cluster = Running { state: None, ..Layout::web().cluster() };

    let nagios = cluster.run("cluster health --nagios").text;

    assert!(nagios.contains("1 of 1 services up, protection unknown"), "{nagios}");
    assert!(nagios.contains(" protected=U;"), "{nagios}");
}

#[test]
fn all_nodes_in_standby_are_reported_before_their_consequences() {
    let idle = Layout { nodes: vec![Node::Standby; 3], ..Layout::default() }.cluster();
    assert!(idle.run("status").text.contains("[notice: all-nodes-standby]"));

    let mut layout = Layout { nodes: vec![Node::Standby; 3], ..Layout::web() };
    for id in ["power", "vip", "nginx"] {
        layout.set(id, &[Stopped; 3]);
    }
    let health = layout.cluster().run("cluster health").text;
    assert!(health.starts_with("INFO: every online node is in standby"), "{health}");
    let nagios = layout.cluster().run("cluster health --nagios").text;
    assert!(nagios.contains("no resource can run; vip does not run"), "{nagios}");
}

#[test]
fn the_health_check_names_each_flaw_of_a_unit_once() {
    let mut layout = Layout::web();
    layout.resources += "<primitive id='one' class='systemd' type='one'/>";
    layout.set("one", &[Started, Stopped, Stopped]);
    let unit = Unit {
        id: "one.service".into(),
        start_timeout_ms: Some(90_000),
        stop_timeout_ms: Some(90_000),
        ..Unit::default()
    };
    let content = serde_json::to_vec(&Units::from([(unit.id.clone(), unit)])).unwrap();
    let reply = |node: &str| FileCopy {
        node: node.into(),
        content: content.clone().into(),
        ..FileCopy::default()
    };
    let cluster = Running { replies: ["n1", "n2", "n3"].map(reply).into(), ..layout.cluster() };

    let health = cluster.run("cluster health --json").json();

    let findings =
        ["problems", "advice"].into_iter().flat_map(|list| health[list].as_array().unwrap());
    let own = findings.filter(|finding| finding["subject"] == "one");
    let codes: Vec<&str> = own.filter_map(|finding| finding["code"].as_str()).collect();
    let count = |alike: &[&str]| codes.iter().filter(|code| alike.contains(code)).count();
    assert_eq!(count(&["unit-timeout", "short-stop"]), 1, "{codes:?}");
    assert_eq!(count(&["short-start"]), 1, "{codes:?}");
    assert!(!cluster.run("cluster health").text.contains("WARNING: one.service may take"));
}

/// The problems of the code `unit-enabled`, if n2 reports the unit of `nginx` as active after this call.
fn strays(layout: &Layout, last_call: u64) -> Vec<String> {
    let Running { cib, state, .. } = layout.cluster();
    let units = [("nginx".into(), "nginx.service".into())].into();
    let report = NodeReport {
        strays: Strays { units, last_call: Some(last_call) },
        ..NodeReport::default()
    };
    let observed = Observed { reports: [("n2".into(), report)].into(), ..Observed::default() };
    let daemon = Daemon { reply: Ok(state.unwrap()), conf: String::new(), observed };

    let problems = Assessment::new(&cib, Some(&daemon), 2000).problems.into_iter();
    problems
        .filter(|problem| problem.code == Code::UnitEnabled)
        .map(|problem| problem.text)
        .collect()
}

#[test]
fn a_unit_that_was_started_by_hand_is_a_problem_without_a_health_check() {
    let mut layout = Layout::web();
    layout.constraints = "<rsc_location id='home' rsc='web' node='n1' score='100'/>".into();

    assert_eq!(
        strays(&layout, 5),
        ["nginx.service is active on n2, where the cluster does not run nginx"]
    );
    assert_eq!(strays(&layout, 4), [""; 0], "n2 has run an operation since");

    layout.properties.push(("maintenance-mode", "true"));
    assert_eq!(strays(&layout, 5), [""; 0], "a unit may be started by hand during maintenance");
}

/// The state of an address that a VRRP router places, whose weighted check fails on these nodes.
fn state_with_failing_check(nodes: &[&str]) -> serde_json::Value {
    let mut layout = Layout::web();
    let parameters = pairs("instance_attributes", "router", &[("attribute", "score")]);
    layout.resources = format!(
        "<primitive id='vip' class='ocf' provider='heartbeat' type='Dummy'>{}</primitive>\
         <clone id='routers'><primitive id='router' class='ocf' provider='crm' type='vrrp'>{parameters}{}</primitive></clone>",
        MONITOR.replace('@', "vip"),
        MONITOR.replace('@', "router"),
    );
    layout.constraints =
        "<rsc_location id='election' rsc='vip'><rule id='r' score-attribute='score'>\
        <expression id='e' attribute='score' operation='defined'/></rule></rsc_location>"
            .into();
    layout.found.retain(|(id, _)| id == "vip");
    layout.set("router", &[Started; 3]);

    let mut cluster = layout.cluster();
    for node in nodes {
        cluster.state().add_trouble(&Trouble::Condition {
            resource: "router".into(),
            node: (*node).into(),
            severity: Severity::Warning,
            code: "check-failed".into(),
            progress: None,
            text: "its check web fails, which lowers its priority".into(),
            advice: "repair it".into(),
        });
    }
    let status = cluster.run("status --json").json();
    status["services"]
        .as_array()
        .unwrap()
        .iter()
        .find(|service| service["name"] == "vip")
        .unwrap()
        .clone()
}

#[test]
fn a_weighted_check_that_fails_on_every_node_leaves_the_service_unknown() {
    assert_eq!(state_with_failing_check(&["n1", "n2"])["serving"], "up");

    let service = state_with_failing_check(&["n1", "n2", "n3"]);
    assert_eq!(service["serving"], "unknown");
    assert_ne!(service["protected"], true);
    assert_eq!(service["reason"], "a check of router fails on every node");
}
