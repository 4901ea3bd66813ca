//! What "protected" rests on: real runs, checks with a result, monitors, and a standby that works.

use crm_api::event::Code as What;
use crm_api::proto::Event;

use super::*;
use crate::service::{Evidence, Runs};

impl Pair {
    fn evidence(&self, name: &str) -> Evidence {
        let services = self.assess().services;
        services.into_iter().find(|service| service.name == name).unwrap().evidence
    }

    /// As a run of the coordinator's observer.
    fn watch(&mut self, events: &[Event]) -> Runs {
        let assessment = self.assess();
        let runs = &mut self.daemon.observed.bulletin.runs;
        runs.update(&assessment.cib, &assessment.cluster, events, true, 1_000_000);
        runs.clone()
    }

    fn with_trouble(mut self, trouble: &Trouble) -> Pair {
        self.daemon.reply.as_mut().unwrap().add_trouble(trouble);
        self
    }
}

/// Operations on n2, a second apart. An action that ends with `!` has failed.
fn results(first_s: u64, operations: &[(&str, &str)]) -> Vec<Event> {
    let event = |(second, (action, resource)): (u64, &(&str, &str))| Event {
        time_ms: second * 1000,
        resource: (*resource).into(),
        action: action.trim_end_matches('!').into(),
        failed: action.ends_with('!'),
        ..Event::new(What::Result, "n2", String::new())
    };
    (first_s..).zip(operations).map(event).collect()
}

fn switchover() -> Vec<Event> {
    let there = [("promote", "disk:1"), ("start", "ip"), ("start", "db")];
    let back = [("stop", "db"), ("stop", "ip"), ("demote", "disk:1")];
    results(100, &[there, back].concat())
}

fn condition(resource: &str, node: &str, code: &str) -> Trouble {
    Trouble::Condition {
        resource: resource.into(),
        node: node.into(),
        code: code.into(),
        severity: Warning,
        progress: None,
        text: "something is wrong".into(),
        advice: "repair it".into(),
        delay_s: None,
    }
}

#[test]
fn the_test_of_a_service_that_follows_a_check_leaves_no_constraint() {
    let rule = "<rsc_location id='elected' rsc='web'><rule id='by-check' score='10'>\
        <expression id='check' attribute='check' operation='defined'/></rule></rsc_location>";
    let mut pair = Pair::new();
    pair.cib
        .child_or_insert("configuration")
        .child_or_insert("constraints")
        .push(parse(rule).unwrap());
    pair.watch(&results(50, &[("start", "disk:1")]));

    let command = pair.evidence("web").test_command.unwrap();
    assert_eq!(command, "crm resource move web n2 --wait && crm resource clear web");
}

#[test]
fn a_failover_is_untested_until_the_service_has_run_on_the_other_node() {
    let mut pair = Pair::new();
    pair.watch(&results(50, &[("start", "disk:1")]));
    pair.expect(UNTESTED, "");

    let web = pair.assess().services.into_iter().find(|service| service.name == "web").unwrap();
    assert_eq!(web.protected, Some(true));
    assert_eq!(web.evidence.failover_tested_at, None);
    assert_eq!(web.evidence.test_command.unwrap(), "crm resource move web n2 --wait");
    assert_eq!(pair.evidence("disks").failover_tested, Some(false), "a replica is no proof");

    pair.watch(&switchover());
    pair.expect("up, protected", "");
    assert_eq!(pair.evidence("disks").failover_tested, Some(true));
    assert_eq!(pair.evidence("web").runs[1].last_ran, Some(103));
    assert_eq!(pair.evidence("web").failover_tested_at, Some(103));
    assert_eq!(pair.evidence("disks").failover_tested_at, Some(105));
}

#[test]
fn services_that_move_with_a_primary_share_one_test() {
    let mut pair = Pair::new();
    pair.watch(&results(50, &[("start", "disk:1")]));

    assert_eq!(pair.evidence("disks").test_command.unwrap(), "crm resource move web n2 --wait");
}

#[test]
fn a_start_that_has_not_passed_its_check_is_no_test() {
    let mut events = switchover();
    let unanswered = Event {
        time_ms: 102_500,
        resource: "db".into(),
        action: crm_core::scalar::condition::ANSWER_AWAITED.into(),
        ..Event::new(What::Condition, "n2", String::new())
    };
    events.insert(3, unanswered);

    let mut pair = Pair::new();
    pair.watch(&events);
    assert_eq!(pair.evidence("web").failover_tested, Some(false));
}

#[test]
fn fencing_is_untested_until_a_device_has_reset_the_node_of_the_service() {
    for (untested, summary) in [("n1", "up, fencing untested"), ("n2", "up, protected")] {
        let mut pair = Pair::new();
        pair.watch(&switchover());
        pair.daemon.reply.as_mut().unwrap().untested_fencing = vec![untested.into()];

        pair.expect(summary, "");
        let command = pair.evidence("web").test_command;
        let names_test =
            command.is_some_and(|text| text.starts_with("crm cluster fence-test --for-real n1"));
        assert_eq!(names_test, untested == "n1");
    }
}

#[test]
fn the_record_does_not_change_in_an_idle_cluster() {
    let mut pair = Pair::new();
    let first = pair.watch(&switchover());

    assert_eq!(pair.watch(&switchover()), first);
    assert_eq!(pair.watch(&[]), first);
}

#[test]
fn a_new_parameter_makes_the_failover_untested_again() {
    let mut pair = Pair::new();
    pair.watch(&switchover());

    let set = "<instance_attributes id='i'><nvpair id='v' name='ip' value='192.0.2.1'/></instance_attributes>";
    let group = pair.cib.at_mut(&["configuration", "resources", "group"]).unwrap();
    group.children_mut().next().unwrap().push(parse(set).unwrap());
    pair.watch(&switchover());

    let evidence = pair.evidence("web");
    assert_eq!(evidence.failover_tested, Some(false));
    assert_eq!(evidence.failover_tested_at, None);
    assert!(evidence.runs[1].definition_changed);
    assert_eq!(pair.evidence("disks").failover_tested, Some(true));
}

#[test]
fn a_failed_start_or_first_monitor_refutes_an_earlier_run() {
    let mut first_monitor = results(200, &[("start", "db"), ("monitor!", "db"), ("stop", "db")]);
    first_monitor[1].interval_ms = 10_000;
    first_monitor[1].causes = vec![1];

    for failure in [results(200, &[("start!", "db"), ("stop", "db")]), first_monitor] {
        let mut pair = Pair::new();
        pair.watch(&[switchover(), failure].concat());

        pair.expect(UNTESTED, "");
        assert!(pair.evidence("web").runs[1].failed_since);
    }
}

#[test]
fn a_standby_that_has_not_answered_leaves_the_protection_unknown() {
    let mut silent = Pair::new();
    silent.daemon.observed.reports.remove("n2");
    let hanging = Pair::new().report("n2", |report| report.outdated = Some("a check hangs".into()));

    for pair in [silent, hanging] {
        let later = Assessment::for_user(&pair.cib, Sight::Whole, Some(&pair.daemon), now() + 60);

        assert!(later.services.iter().all(|service| service.protected.is_none()));
        assert_eq!(later.services[0].summary(), "up, protection unknown");
        assert_eq!(later.problems[0].code, Code::ProtectionUnknown);
    }
}

#[test]
fn a_service_without_a_monitor_is_unknown() {
    let mut pair = Pair::new();
    let group = pair.cib.at_mut(&["configuration", "resources", "group"]).unwrap();
    group.children_mut().for_each(|member| member.retain(|child| child.name() != "operations"));

    let problems = pair.expect("unknown", "protection-unknown");
    assert!(problems[0].text.ends_with("ip has no monitor, so its failure is not detected"));

    pair.attribute("n2", "master-disk", "10").expect("unknown", "protection-lost");
}

#[test]
fn a_standby_whose_disk_has_failed_or_is_full_is_no_protection() {
    let failed = |node: &str| Trouble::Disk { node: node.into(), error: "read-only".into() };

    let problems =
        Pair::new().with_trouble(&failed("n2")).expect(EXPOSED, "disk-failed protection-lost");
    assert!(problems[1].text.ends_with("fails: the disk of n2 cannot be written"), "{problems:?}");
    Pair::new().with_trouble(&failed("n1")).expect("unknown", "disk-failed");

    let full = |node| Pair::new().with_trouble(&condition("disk", node, "disk-full"));
    full("n2").expect(EXPOSED, "condition-warning protection-lost");
    full("n1").expect(UNTESTED, "condition-warning");
}

#[test]
fn a_full_volume_moves_with_its_database() {
    let pair = Pair::new().with_trouble(&condition("db", "n1", "disk-full"));

    let problems = pair.expect(EXPOSED, "condition-warning protection-lost");
    assert!(problems[1].text.contains("db could not start again"), "{problems:?}");
}

#[test]
fn a_rule_on_a_transient_attribute_does_not_make_a_failure_a_chosen_risk() {
    let needs = "<rsc_location id='needs' rsc='web'><rule id='n' score='-INFINITY' boolean-op='or'>\
                 <expression id='e1' attribute='backend' operation='not_defined'/>\
                 <expression id='e2' attribute='backend' operation='lte' value='0'/></rule></rsc_location>";
    let pair = |value| {
        Pair::new()
            .attribute("n1", "backend", "1")
            .attribute("n2", "backend", value)
            .constrain(needs)
    };

    pair("1").expect(UNTESTED, "");
    pair("0").expect(EXPOSED, "protection-lost");
    pair("1")
        .check("n2", "db", Need::Program, Outcome::Failed("x is missing".into()))
        .expect(EXPOSED, "node-not-ready protection-lost");
    pair("1").attribute("n2", "standby", "on").expect(EXPOSED, "service-unprotected");
}

#[test]
fn the_constraint_is_the_reason_for_a_pinned_service() {
    let problems = Pair::new()
        .check("n2", "db", Need::Program, Outcome::Failed("x is missing".into()))
        .constrain("<rsc_location id='pin' rsc='web' node='n2' score='-INFINITY'/>")
        .expect(EXPOSED, "service-unprotected");

    let text = &problems[0].text;
    assert!(text.contains("'pin'") && !text.contains("ready"), "{text}");
}

#[test]
fn a_replica_of_redis_is_not_known_to_have_all_data() {
    let mut pair = Pair::new();
    assert_eq!(pair.evidence("disks").doubt, None);

    pair.cib = parse(&pair.cib.to_string().replace("\"drbd\"", "\"redis\"")).unwrap();
    let doubt = pair.evidence("web").doubt.unwrap();
    assert!(doubt.starts_with("the agent of disk does not report"), "{doubt}");
}

#[test]
fn a_service_that_has_ended_during_maintenance_is_a_warning_but_a_new_one_is_not() {
    let mut pair = Pair::new();
    let earlier_runs = pair.watch(&[]);
    let maintenance = "<cluster_property_set id='o'><nvpair id='mm' name='maintenance-mode' value='true'/></cluster_property_set>";
    pair.cib.at_mut(&["configuration", "crm_config"]).unwrap().push(parse(maintenance).unwrap());
    stop_as_probed(&mut pair.cib, "db");
    let codes =
        |pair: &Pair| Vec::from_iter(pair.assess().problems.iter().map(|problem| problem.code));

    pair.daemon.observed.bulletin.runs = Runs::default();
    assert!(!codes(&pair).contains(&Code::ResourceLeftStopped));

    pair.daemon.observed.bulletin.runs = earlier_runs;
    assert!(codes(&pair).contains(&Code::ResourceLeftStopped), "{:?}", codes(&pair));
}

/// Replaces a primitive's history on each node with a probe that has found it stopped.
fn stop_as_probed(element: &mut Element, primitive: &str) {
    if element.name() == "lrm_resource" && element.id() == Some(primitive) {
        let key = "1:1:7:00000000-0000-0000-0000-000000000000";
        let probe = format!(
            "<lrm_rsc_op id='{primitive}_last_0' operation='monitor' interval='0' call-id='1' rc-code='7' \
             op-status='0' transition-key='{key}' transition-magic='0:7;{key}'/>"
        );
        element.nodes_mut().clear();
        element.push(parse(&probe).unwrap());
    }
    element.children_mut().for_each(|child| stop_as_probed(child, primitive));
}
