//! How the views present the list of findings, and what they report of checks that could not be made.

use std::time::{Duration, Instant};

use crm_api::observation::NodeReport;
use crm_api::proto::FileCopy;
use crm_api::trouble::Trouble;
use crm_api::unit_query::{Strays, Unit, Units};
use crm_client::problems::{Assessment, Code, Daemon};
use crm_client::service::Observed;
use crm_core::cib::parse;
use crm_core::scalar::condition::Severity;

use super::cluster::Found::{Started, Stopped};
use super::cluster::{Found, Layout, Node, Running, pairs, primitive, with_promoted_monitor};

const MONITOR: &str = "<operations><op id='@-monitor' name='monitor' interval='10s'/></operations>";

#[test]
fn a_member_that_does_not_answer_is_one_warning() {
    let cluster = Running { silent: vec!["n2".into()], ..Layout::web().cluster() };

    let health = cluster.run("cluster health");
    assert_eq!(health.status, 1);
    assert!(!health.text.contains("no problems found"), "{health:?}");
    assert_eq!(health.text.matches("it has not answered in time").count(), 1, "{health:?}");
    assert!(health.text.contains("[warning: node-not-checked]"), "{health:?}");

    let nagios = cluster.run("cluster health --nagios");
    assert!(nagios.status == 1 && nagios.text.contains("on n2 were not checked"), "{nagios:?}");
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
fn a_group_whose_last_member_is_disabled_is_not_simply_up() {
    let mut layout = Layout::web();
    let disabled = pairs("meta_attributes", "nginx", &[("target-role", "Stopped")]);
    layout.resources =
        layout.resources.replace(&primitive("nginx", ""), &primitive("nginx", &disabled));
    layout.set("nginx", &[Stopped; 3]);
    let cluster = layout.cluster();

    let nagios = cluster.run("cluster health --nagios").text;

    assert!(nagios.contains("0 of 1 services up, 1 partly disabled"), "{nagios}");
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
fn a_standby_is_blamed_before_a_rule_that_follows_from_it() {
    let nodes = vec![Node::Online, Node::Standby, Node::Standby];
    let constraints = "<rsc_location id='elected' rsc='web'><rule id='r' score='-INFINITY'>\
        <expression id='e' attribute='#uname' operation='ne' value='n1'/></rule></rsc_location>";
    let layout = Layout { nodes, constraints: constraints.into(), ..Layout::web() };

    let health = layout.cluster().run("cluster health").text;

    assert!(health.contains("web would not survive"), "{health}");
    assert!(!health.contains("remove the location constraint"), "{health}");
}

#[test]
fn a_rule_that_reports_a_failed_check_is_not_to_be_removed() {
    let constraints = "<rsc_location id='elected' rsc='web'><rule id='r' score='-INFINITY'>\
        <expression id='e' attribute='#uname' operation='ne' value='n1'/>\
        <expression id='f' attribute='proxy' operation='not_defined'/></rule></rsc_location>";
    let layout = Layout { constraints: constraints.into(), ..Layout::web() };

    let health = layout.cluster().run("cluster health").text;

    assert!(health.contains("the rule tests the node attribute proxy"), "{health}");
    assert!(!health.contains("remove the location constraint"), "{health}");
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

#[test]
fn an_address_that_a_standby_has_too_is_a_problem() {
    let mut layout = Layout::web();
    layout.constraints = "<rsc_location id='home' rsc='web' node='n1' score='100'/>".into();

    let is_reported = |last_call| {
        let Running { cib, state, .. } = layout.cluster();
        let addresses = [("vip".into(), "192.0.2.7".into())].into();
        let stray_addresses =
            crm_api::observation::StrayAddresses { addresses, last_call: Some(last_call) };
        let report = NodeReport { stray_addresses, ..NodeReport::default() };
        let observed = Observed { reports: [("n2".into(), report)].into(), ..Observed::default() };
        let daemon = Daemon { reply: Ok(state.unwrap()), conf: String::new(), observed };

        let problems = Assessment::new(&cib, Some(&daemon), 2000).problems;
        problems.iter().any(|problem| problem.code == Code::ResourceMultipleActive)
    };
    assert!(is_reported(5));
    assert!(!is_reported(4), "n2 has run an operation since");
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
    for entry in nodes {
        let (node, check) = entry.split_once(':').unwrap_or((entry, "web"));
        cluster.state().add_trouble(&Trouble::Condition {
            resource: "router".into(),
            node: node.into(),
            severity: Severity::Warning,
            code: "check-failed".into(),
            progress: None,
            text: format!("its check {check} fails, which lowers its priority"),
            advice: "repair it".into(),
            delay_s: None,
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
fn a_resource_that_only_sends_mail_needs_no_monitor() {
    let serving = |agent: &str| {
        let mut layout = Layout::web();
        layout.resources =
            format!("<primitive id='vip' class='ocf' provider='crm' type='{agent}'/>");
        layout.found.retain(|(id, _)| id == "vip");
        layout.cluster().run("status --json").json()["services"][0]["serving"].clone()
    };

    assert_eq!([serving("MailTo"), serving("Dummy")], ["up", "unknown"]);
}

#[test]
fn a_weighted_check_that_fails_on_every_node_leaves_the_service_unknown() {
    assert_eq!(state_with_failing_check(&["n1", "n2"])["serving"], "up");
    assert_eq!(state_with_failing_check(&["n1:reader", "n2:writer", "n3:writer"])["serving"], "up");

    let service = state_with_failing_check(&["n1", "n2", "n3"]);
    assert_eq!(service["serving"], "unknown");
    assert_ne!(service["protected"], true);
    assert_eq!(service["reason"], "a check of router fails on every node");
}

#[test]
fn a_mistake_in_the_call_of_the_plug_in_is_unknown() {
    let cluster = Layout::web().cluster();

    for arguments in ["--nagios -t 5", "-t 5 --nagios", "--nagios --json"] {
        let nagios = cluster.run(&format!("cluster health {arguments}"));
        assert!(nagios.status == 3 && nagios.text.contains("CLUSTER UNKNOWN: "), "{nagios:?}");
    }
    assert_eq!(cluster.run("cluster health --fail-on warning surplus").status, 1);
}

#[test]
fn the_loss_of_a_node_comes_before_the_limits_on_changes() {
    let mut layout = Layout::web();
    layout.nodes[2] = Node::Unreachable;
    let mut cluster = layout.cluster();
    cluster.state().add_trouble(&Trouble::LimitedChanges { nodes: vec!["n3".into()] });

    let nagios = cluster.run("cluster health --nagios").text;
    let headline = nagios.lines().next().unwrap();
    assert!(headline.contains("; n3 is UNCLEAN") && !headline.contains("clearstate"), "{nagios}");

    let status = cluster.run("status").text;
    assert!(status.contains("Problems:\n  * n3 is UNCLEAN"), "{status}");
}

#[test]
fn a_disabled_service_is_listed_and_explained_without_scores() {
    let mut layout = Layout::web();
    let stopped = pairs("meta_attributes", "web", &[("target-role", "Stopped")]);
    layout.resources =
        layout.resources.replace("<group id='web'>", &format!("<group id='web'>{stopped}"));
    for id in ["vip", "nginx"] {
        layout.set(id, &[Stopped; 3]);
    }
    let cluster = layout.cluster();

    let status = cluster.run("status").text;
    assert!(status.contains("No problems.\nServices disabled: web\n"), "{status}");

    let why = cluster.run("why web").text;
    assert!(why.lines().nth(2).unwrap().contains("target-role") && !why.contains("n1: "), "{why}");
    assert!(cluster.run("why web n1").text.contains("n1: "));
}

/// The promotable clone `dbs` of the MySQL database `db`.
fn replicated_database(found: &[Found]) -> Running {
    let mut layout = Layout::web();
    let promotable = pairs("meta_attributes", "dbs", &[("promotable", "true")]);
    let database = with_promoted_monitor(&primitive("db", ""), "db").replace("Dummy", "mysql");
    layout.resources += &format!("<clone id='dbs'>{promotable}{database}</clone>");
    layout.set("db", found);

    let mut cluster = layout.cluster();
    let text = cluster.cib.to_pretty().replace("Dummy", "mysql");
    cluster.cib = parse(&text).unwrap();
    cluster
}

fn warning_of_database(code: &str, text: &str, advice: &str) -> Trouble {
    Trouble::Condition {
        resource: "db".into(),
        node: "n1".into(),
        severity: Severity::Warning,
        code: code.into(),
        progress: None,
        text: text.into(),
        advice: advice.into(),
        delay_s: None,
    }
}

#[test]
fn an_outage_of_a_clone_is_explained_with_each_error_once() {
    let mut cluster = replicated_database(&[Started, Found::StartFailed, Found::StartFailed]);
    let stopped = warning_of_database("stopped", "replication has stopped", "run 'START REPLICA'");
    cluster.state().add_trouble(&stopped);

    let why = cluster.run("why dbs").text;

    assert!(why.lines().next().unwrap().contains("db on n1: replication has stopped"), "{why}");
    assert!(why.contains("what would help: run 'START REPLICA'\n"), "{why}");
    assert_eq!(why.matches("on n2 failed").count(), 1, "{why}");
    assert!(why.lines().count() < 25, "{why}");
}

#[test]
fn a_repair_for_drbd_names_those_for_a_database() {
    let cluster = replicated_database(&[Found::Promoted, Started, Started]);

    let refusal = cluster.run("repair accept dbs n2");

    assert_eq!(refusal.status, 1);
    assert!(refusal.text.contains("'crm_attribute -n db-primary -v NODE'"), "{refusal:?}");
}

#[test]
fn the_health_check_waits_for_the_monitors_of_a_replica_that_has_just_started() {
    let health = |started: i64| {
        let mut cluster = replicated_database(&[Found::Promoted, Started, Started]);
        let text = cluster.cib.to_pretty().replace("\"1000\"", &format!("\"{started}\""));
        cluster.cib = parse(&text).unwrap();

        let healthy = cluster.state.clone();
        cluster.state().add_trouble(&warning_of_database("peer-unreachable", "it is alone", ""));
        cluster.later_state = healthy.map(|state| (Instant::now() + Duration::from_secs(5), state));
        cluster.run("cluster health").text
    };

    assert!(!health(crm_core::rules::Moment::now().epoch).contains("it is alone"));
    assert!(health(1000).contains("it is alone"));
}
