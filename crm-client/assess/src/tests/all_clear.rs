//! Clusters that look resilient and are not, each with the change that makes it so.

use std::time::Duration;

use crm_core::rules::Moment;

use super::*;

fn with_fence_time(layout: &Layout, seconds: u64) -> Report {
    let settings = Settings { fence_time: Some(Duration::from_secs(seconds)), ..layout.settings() };
    assess(&Baseline::new(&layout.cib(), &settings).unwrap(), &Scope::default(), &|_, _| true)
        .unwrap()
}

#[test]
fn a_stop_may_outlast_the_lease() {
    let mut layout =
        Layout { properties: vec![NO_FENCING], devices: String::new(), ..Layout::web(3) };
    finds(
        &layout.report(),
        &["n1 is cut off: web may run twice | *may take 40 s to stop* | *at least 40 s"],
    );
    assert_eq!(impact(&layout.report(), "n1 fails", "web").verdict, Verdict::Moved);
    layout.properties.push(("quorum-lease", "40s"));
    finds(&layout.report(), &[]);
}

#[test]
fn a_recorded_stop_decides_whether_the_lease_is_enough() {
    let layout =
        Layout { properties: vec![NO_FENCING], resources: primitive("web", ""), ..Layout::web(3) };
    // It has run on n2, and was stopped there.
    let moved = edited(&layout.cib(), "node=\"n1\" score", "node=\"n2\" score");
    let moved = Baseline::new(&moved, &layout.settings()).unwrap().cib;
    finds(&layout.assess(&moved, false), &[]);
    let slow = edited(&moved, "exec-time=\"0\"", "exec-time=\"8000\"");
    finds(&layout.assess(&slow, false), &["n2 is cut off: web runs twice | *takes 8 s to stop"]);
}

#[test]
fn a_rebooted_node_that_acts_alone_fences_the_survivor() {
    let ignores = ("no-quorum-policy", "ignore");
    let mut layout = Layout { properties: vec![ignores], ..Layout::web(2) };
    finds(
        &layout.report(),
        &["n2 is cut off: web may stay down | *n2 acts alone*rebooting each other"],
    );
    layout.properties = vec![ignores, ("startup-fencing", "false")];
    finds(&layout.report(), &["n2 is cut off: web runs twice | *startup-fencing=false"]);
    layout.properties = vec![ignores, ("stonith-action", "off")];
    finds(&layout.report(), &[]);
    (layout.properties, layout.quorum) = (Vec::new(), "two_node: 1\nwait_for_all: 0");
    finds(&layout.report(), &["n2 is cut off: web may stay down | with wait_for_all: 0"]);
}

#[test]
fn the_head_start_in_a_fence_race_must_cover_the_fencing() {
    let mut layout = Layout::web(2);
    layout.devices =
        device("power", &[("pcmk_host_check", "none"), ("pcmk_delay_base", "n1:1s;n2:0")]);
    finds(
        &with_fence_time(&layout, 4),
        &["may stay down | *head start of 1 s is shorter than the 4 s"],
    );
    layout.devices = layout.devices.replace("n1:1s", "n1:10s");
    finds(&with_fence_time(&layout, 4), &[]);
}

#[test]
fn an_address_stays_on_an_instance_that_nothing_monitors() {
    let mut layout = Layout::web(2);
    layout.resources += &format!("<clone id='proxies'>{}</clone>", primitive("proxy", ""));
    layout.constraints +=
        "<rsc_colocation id='with' rsc='web' with-rsc='proxies' score='INFINITY'/>";
    finds(&layout.report(), &[]);
    layout.resources = layout.resources.replace("id='proxy-m'", "id='proxy-m' enabled='false'");
    finds(&layout.report(), &["proxy fails on n1: web stays down | proxy has no monitor"]);
}

#[test]
fn the_outage_includes_action_limits_and_delays() {
    let outage = |layout: &Layout, failure: &str| {
        let cib = edited(&layout.cib(), "exec-time=\"0\"", "exec-time=\"4000\"");
        let report = layout.assess(&cib, false);
        let scenario = report.scenarios.iter().find(|it| it.failure == failure).unwrap();
        scenario.impacts.iter().filter_map(|impact| impact.outage_ms).max().unwrap()
    };
    let mut layout = Layout::web(2);
    let ids = || (0..12).map(|n| format!("r{n}"));
    layout.resources = ids().map(|id| primitive(&id, "")).collect();
    layout.constraints =
        ids().map(|id| ban(&format!("at-{id}"), &id, "n2").replace("-INFINITY", "50")).collect();
    let (loss, restart) = (outage(&layout, "n2 fails"), outage(&layout, "r0 fails on n2"));
    layout.properties = vec![("node-action-limit", "2")];
    assert_eq!(outage(&layout, "n2 fails"), loss + 5 * 4_000);
    layout.properties = vec![("transition-delay", "30s")];
    assert_eq!(outage(&layout, "r0 fails on n2"), restart + 30_000);
    layout.properties.clear();
    let delay = "<op id='s' name='start' interval='0' start-delay='60s'/></operations>";
    layout.resources = layout.resources.replacen("</operations>", delay, 1);
    assert_eq!(outage(&layout, "n2 fails"), loss + 60_000);
}

#[test]
fn two_management_controllers_cannot_have_one_address() {
    let mut layout = Layout::web(3);
    let ipmi = |n: u32, ip: &str| {
        device(&format!("f{n}"), &[("ip", ip), ("pcmk_host_list", &format!("n{n}"))])
            .replace("fence_x", "fence_ipmilan")
    };
    layout.devices = ipmi(1, "192.0.2.1") + &ipmi(2, "192.0.2.2") + &ipmi(3, "192.0.2.3");
    finds(&layout.report(), &[]);
    layout.devices = layout.devices.replace("192.0.2.2", "192.0.2.1");
    finds(&layout.report(), &["n1 fails*web stays down | *f1 has the same address as f2"]);
}

#[test]
fn a_device_that_only_reports_success_is_no_fencing() {
    for kind in ["null", "fence_dummy", "fence_heuristics_ping"] {
        let mut layout = Layout::web(3);
        layout.devices = device("idle", &[]).replace("fence_x", kind);
        finds(
            &layout.report(),
            &[&format!("n1 fails*web may run twice | *idle ({kind}) reports success")],
        );
        layout.devices += &device("ipmi", &[]);
        layout.topology =
            "<fencing-level id='l' target-pattern='.*' index='1' devices='idle,ipmi'/>".into();
        finds(&layout.report(), &[]);
    }
}

#[test]
fn a_ban_during_office_hours_is_found_at_night() {
    let mut layout = Layout::web(2);
    layout.constraints += "<rsc_location id='office' rsc='web'><rule id='r' score='-INFINITY' boolean-op='and'>\
        <expression id='e' attribute='#uname' operation='eq' value='n2'/><date_expression id='d' operation='date_spec'>\
        <date_spec id='s' hours='9-16' weekdays='1-5'/></date_expression></rule></rsc_location>";
    let saturday_night = Moment::parse("2027-01-02 23:10:00Z", Moment::default()).unwrap();
    let settings = Settings { now: saturday_night, ..layout.settings() };
    let report =
        assess(&Baseline::new(&layout.cib(), &settings).unwrap(), &Scope::default(), &|_, _| true);
    finds(
        &report.unwrap(),
        &["n1 fails at 2027-01-04 09:00: web stays down | vip cannot run on n2: location"],
    );
}

#[test]
fn a_resource_that_needs_no_fencing_starts_before_its_node_is_fenced() {
    for policy in ["stop", "freeze"] {
        let requiring = |what| Layout {
            resources: primitive("web", &pairs("meta_attributes", "web", &[("requires", what)])),
            properties: vec![("no-quorum-policy", policy)],
            ..Layout::web(3)
        };
        for what in ["nothing", "quorum"] {
            finds(
                &requiring(what).report(),
                &["n1 is cut off: web runs twice | *attribute requires"],
            );
        }
        finds(&requiring("fencing").report(), &[]);
    }
}

#[test]
fn a_date_can_change_a_cluster_property() {
    let layout = Layout::web(3);
    let window = "<crm_config><cluster_property_set id='night' score='1'><rule id='r' score='0'>\
        <date_expression id='e' operation='date_spec'><date_spec id='s' hours='22'/></date_expression></rule>\
        <nvpair id='m' name='maintenance-mode' value='true'/></cluster_property_set>";
    let report = layout.assess(&edited(&layout.cib(), "<crm_config>", window), false);
    finds(&report, &["n1 fails at *22:00: web stays down | *maintenance"]);
}
