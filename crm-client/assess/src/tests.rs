//! The layouts that users run, each with the mistakes that are typical of it.

mod all_clear;
mod questions;

use crm_core::cib::{Element, parse};
use crm_core::scalar::step::Step;
use crm_messaging::config::{ClusterConf, EngineKind};

use crate::*;

const WITNESS: &str = "device {\nmodel: net\nnet {\nhost: 192.0.2.9\ntls: off\n}\n}";
const NO_FENCING: (&str, &str) = ("stonith-enabled", "false");

fn pairs(tag: &str, id: &str, pairs: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("<nvpair id='{id}-{tag}-{name}' name='{name}' value='{value}'/>")
    };
    format!("<{tag} id='{id}-{tag}'>{}</{tag}>", pairs.iter().map(pair).collect::<String>())
}

fn primitive(id: &str, inside: &str) -> String {
    format!(
        "<primitive id='{id}' class='ocf' provider='crm' type='x'>{inside}<operations>\
         <op id='{id}-m' name='monitor' interval='10s'/></operations></primitive>"
    )
}

fn device(id: &str, params: &[(&str, &str)]) -> String {
    format!(
        "<primitive id='{id}' class='stonith' type='fence_x'>{}</primitive>",
        pairs("instance_attributes", id, params)
    )
}

fn ban(id: &str, rsc: &str, node: &str) -> String {
    format!("<rsc_location id='{id}' rsc='{rsc}' node='{node}' score='-INFINITY'/>")
}

/// A configuration, whose resources the baseline starts.
#[derive(Clone)]
struct Layout {
    nodes: usize,
    quorum: &'static str,
    properties: Vec<(&'static str, &'static str)>,
    devices: String,
    resources: String,
    constraints: String,
    topology: String,
    node_content: String,
}

impl Layout {
    /// The group `web` on n1, and a power switch with a delay.
    fn web(nodes: usize) -> Layout {
        Layout {
            nodes,
            quorum: "two_node: 1",
            properties: Vec::new(),
            devices: device("power", &[("pcmk_host_check", "none"), ("pcmk_delay_max", "10s")]),
            resources: format!(
                "<group id='web'>{}{}</group>",
                primitive("vip", ""),
                primitive("app", "")
            ),
            constraints: "<rsc_location id='home' rsc='web' node='n1' score='50'/>".into(),
            topology: String::new(),
            node_content: String::new(),
        }
    }

    /// The same group on the primary of DRBD.
    fn drbd() -> Layout {
        let mut layout = Layout::web(2);
        let monitor = "<op id='disk-p' name='monitor' interval='5s' role='Promoted'/></operations>";
        let disk = primitive("disk", "").replace("</operations>", monitor);
        let meta = pairs("meta_attributes", "disks", &[("promotable", "true"), ("notify", "true")]);
        layout.resources += &format!("<clone id='disks'>{meta}{disk}</clone>");
        layout.constraints += "<rsc_colocation id='with' rsc='web' with-rsc='disks' with-rsc-role='Promoted' \
            score='INFINITY'/><rsc_order id='after' first='disks' first-action='promote' then='web' then-action='start'/>";
        layout
    }

    fn settings(&self) -> Settings {
        let node = |n| format!("node {{\nnodeid: {n}\nname: n{n}\nring0_addr: 192.0.2.{n}\n}}\n");
        let nodes: String = (1..=self.nodes).map(node).collect();
        let text = format!(
            "totem {{\ncluster_name: c\n}}\nnodelist {{\n{nodes}}}\nquorum {{\n{}\n}}\n",
            self.quorum
        );
        Settings {
            conf: Some(ClusterConf::parse("cluster.conf", &text).unwrap()),
            ..Settings::default()
        }
    }

    /// The CIB with everything started.
    fn cib(&self) -> Element {
        let Layout { devices, resources, constraints, topology, .. } = self;
        let node = |n| {
            format!(
                "<node id='{n}' uname='n{n}'>{}</node>",
                self.node_content.replace('#', &format!("{n}"))
            )
        };
        let nodes: String = (1..=self.nodes).map(node).collect();
        let properties = pairs("cluster_property_set", "o", &self.properties);
        let text = format!(
            "<cib validate-with='pacemaker-3.9' crm_feature_set='3.16.2'>\
             <configuration><crm_config>{properties}</crm_config><nodes>{nodes}</nodes>\
             <resources>{devices}{resources}</resources><constraints>{constraints}</constraints>\
             <fencing-topology>{topology}</fencing-topology></configuration><status/></cib>"
        );
        Baseline::new(&parse(&text).unwrap(), &self.settings()).unwrap().cib
    }

    fn assess(&self, cib: &Element, pairs: bool) -> Report {
        let baseline = Baseline::new(cib, &self.settings()).unwrap();
        assess(&baseline, &Scope { pairs, resources: Vec::new() }, &|_, _| true).unwrap()
    }

    fn report(&self) -> Report {
        self.assess(&self.cib(), false)
    }
}

/// Compares the findings, one line each, with patterns in which `*` stands for any text.
#[track_caller]
fn finds(report: &Report, wanted: &[&str]) {
    let line = |f: &Finding| {
        format!("{} | {} | {}", headline(f), f.cause.reasons.join("; "), f.cause.help())
    };
    let found: Vec<String> = report.findings.iter().map(line).collect();
    let fits = |(line, pattern): (&String, &&str)| {
        pattern
            .split('*')
            .try_fold(line.as_str(), |rest, part| Some(rest.split_once(part)?.1))
            .is_some()
    };
    assert!(found.len() == wanted.len() && found.iter().zip(wanted).all(fits), "{found:#?}");
    assert_eq!(report.resilient, wanted.is_empty());
}

fn impact<'a>(report: &'a Report, failure: &str, service: &str) -> &'a Impact {
    let scenario = report.scenarios.iter().find(|scenario| scenario.failure == failure).unwrap();
    scenario.impacts.iter().find(|impact| impact.service == service).unwrap()
}

/// Edits the text of a CIB.
fn edited(cib: &Element, from: &str, to: &str) -> Element {
    let text = cib.to_string();
    assert!(text.contains(from), "no {from} in {text}");
    parse(&text.replace(from, to)).unwrap()
}

#[test]
fn on_corosync_detection_takes_the_time_that_the_daemon_reports() {
    let layout = Layout::drbd();
    let outage = |engine| {
        let mut settings = layout.settings();
        settings.conf.as_mut().unwrap().engine = engine;
        settings.reported_timeout = Some(std::time::Duration::from_millis(17_600));
        let baseline = Baseline::new(&layout.cib(), &settings).unwrap();
        let report = assess(&baseline, &Scope::default(), &|_, _| true).unwrap();
        impact(&report, "n1 fails", "web").outage_ms.unwrap()
    };
    assert_eq!(outage(EngineKind::Corosync) - outage(EngineKind::default()), 17_600 - 3_300);
}

#[test]
fn the_failure_of_a_unit_is_detected_without_waiting_for_the_monitor() {
    let outage = |agent: &str| {
        let mut layout = Layout::web(2);
        layout.resources = primitive("web", "").replace("class='ocf' provider='crm'", agent);
        impact(&layout.report(), "web fails on n1", "web").outage_ms.unwrap()
    };
    assert_eq!(outage("class='lsb'"), outage("class='systemd'") + 10_000);
}

#[test]
fn the_outage_is_detection_fencing_and_the_recorded_operations() {
    let layout = Layout::drbd();
    let report =
        layout.assess(&edited(&layout.cib(), "exec-time=\"0\"", "exec-time=\"2000\""), false);
    finds(&report, &[]);
    // n2 waits for pcmk_delay_max, fences, promotes, and starts two resources.
    let web = impact(&report, "n1 fails", "web");
    assert_eq!((web.verdict, &web.nodes[..]), (Verdict::Moved, &["n2".to_string()][..]));
    assert_eq!(web.outage_ms, Some(3_300 + 10_000 + 5_000 + 3 * 2_000));
    assert_eq!(impact(&report, "n2 fails", "disks").verdict, Verdict::Degraded);
    // The monitor, two stops and two starts.
    let web = impact(&report, "vip fails on n1", "web");
    assert_eq!(
        (web.outage_ms, &web.restarted[..]),
        (Some(10_000 + 4 * 2_000), &["app".to_string()][..])
    );
    let web = impact(&report, "disk fails on n1", "web");
    assert!(web.collateral && web.verdict == Verdict::Restarted, "{web:?}");
    assert_eq!(impact(&report, "quorum is lost", "web").verdict, Verdict::Lost);
}

#[test]
fn drbd_without_a_promotable_peer_is_the_root_cause_for_what_runs_on_it() {
    let mut layout = Layout::drbd();
    let mut cib = layout.cib();
    let state = cib
        .child_mut("status")
        .unwrap()
        .find_child_mut(|state| state.attr("uname") == Some("n2"))
        .unwrap();
    state.retain(|part| part.name() != "transient_attributes");
    finds(
        &layout.assess(&cib, false),
        &[
            "n1 fails: disks, web stay down | disk cannot be promoted on n2: no promotion score*replication",
        ],
    );
    layout.constraints += "<rsc_location id='drbd-fence-by-handler-r0' rsc='disks'><rule id='drbd-fence-by-handler-rule' \
        role='Promoted' score='-INFINITY'><expression id='e' attribute='#uname' operation='ne' value='n1'/></rule></rsc_location>";
    finds(
        &layout.report(),
        &["n1 fails: disks, web stay down | *drbd-fence-by-handler* | let DRBD resynchronize"],
    );
}

#[test]
fn a_leftover_ban_and_a_fail_count_come_with_their_commands() {
    let mut layout = Layout::web(2);
    let count = "<transient_attributes id='2'><instance_attributes id='t'>\
        <nvpair id='f' name='fail-count-app#start_0' value='INFINITY'/></instance_attributes></transient_attributes><lrm id=\"2\"";
    let report = layout.assess(&edited(&layout.cib(), "<lrm id=\"2\"", count), false);
    finds(
        &report,
        &[
            "n1 fails: web stays down | app cannot run on n2: *fail count there is INFINITY* | run 'crm resource cleanup app n2'",
        ],
    );
    layout.constraints += &ban("cli-ban-web-on-n2", "web", "n2");
    finds(
        &layout.report(),
        &["n1 fails: web stays down | *cli-ban-web-on-n2* | run 'crm resource clear web'"],
    );
}

#[test]
fn a_fail_count_below_the_threshold_counts_towards_it() {
    let mut layout = Layout::web(2);
    layout.resources =
        primitive("web", &pairs("meta_attributes", "web", &[("migration-threshold", "2")]));
    assert_eq!(impact(&layout.report(), "web fails on n1", "web").verdict, Verdict::Restarted);
    let count = "<transient_attributes id='1'><instance_attributes id='t'>\
        <nvpair id='f' name='fail-count-web#monitor_10000' value='1'/></instance_attributes></transient_attributes><lrm id=\"1\"";
    let report = layout.assess(&edited(&layout.cib(), "<lrm id=\"1\"", count), false);
    assert_eq!(impact(&report, "web fails on n1", "web").verdict, Verdict::Moved);
}

#[test]
fn a_stack_on_drbd_follows_a_member_that_cannot_restart() {
    let layout = Layout::drbd();
    let baseline = Baseline::new(&layout.cib(), &layout.settings()).unwrap();
    let scenario =
        baseline.simulate(&[Fault::Restart { resource: "app".into(), node: "n1".into() }]).unwrap();
    assert!(
        scenario.impacts.len() == 2 && scenario.impacts.iter().all(|i| i.nodes == ["n2"]),
        "{scenario:?}"
    );
}

#[test]
fn a_node_is_unfenced_only_once() {
    let mut layout = Layout::web(3);
    let provides = pairs("meta_attributes", "power", &[("provides", "unfencing")]);
    layout.devices = layout.devices.replace("</primitive>", &(provides + "</primitive>"));
    let report = layout.report();
    assert!(impact(&report, "app fails on n1", "web").restarted.is_empty());
    assert!(report.assumptions.iter().all(|text| !text.contains("pending")), "{report:?}");
}

#[test]
fn capacity_runs_out() {
    let mut layout = Layout::web(2);
    layout.properties.push(("placement-strategy", "utilization"));
    layout.node_content = pairs("utilization", "n#", &[("cpu", "1")]);
    layout.resources =
        ["web", "z"].map(|id| primitive(id, &pairs("utilization", id, &[("cpu", "1")]))).concat();
    let report = layout.report();
    assert!(
        report.findings.iter().all(|finding| finding.cause.reasons[0].contains("capacity")),
        "{report:#?}"
    );
    let failures: Vec<&String> =
        report.findings.iter().flat_map(|finding| &finding.failures).collect();
    assert!(
        ["n1 fails", "n2 fails"].iter().all(|wanted| failures.iter().any(|found| found == wanted))
    );
}

#[test]
fn fencing_needs_a_device_that_a_survivor_may_run() {
    let mut layout = Layout::web(3);
    layout.devices = device("ipmi", &[("pcmk_host_list", "n2 n3")]);
    finds(
        &layout.report(),
        &[
            "n1 fails, or n1 is cut off: web stays down | n1 cannot be fenced: no enabled fence device",
        ],
    );
    layout.devices += &device("own", &[("pcmk_host_list", "n1")]);
    finds(&layout.report(), &[]);
    layout.constraints += &(ban("a", "own", "n2") + &ban("b", "own", "n3"));
    finds(
        &layout.report(),
        &[
            "n1 fails, or n1 is cut off: web stays down | n1 cannot be fenced: own may not run on n2, n3",
        ],
    );
    layout.properties = vec![("have-watchdog", "true"), ("stonith-watchdog-timeout", "30s")];
    assert_eq!(impact(&layout.report(), "n1 fails", "web").outage_ms, Some(33_300));
}

#[test]
fn a_missing_fence_agent_is_not_blamed_on_constraints() {
    let mut layout = Layout::web(2);
    layout.constraints += "<rsc_location id='device' rsc='power' node='n1' score='50'/>";
    let missing = Obstacle {
        resource: "power".into(),
        node: "n2".into(),
        reason: "n2 lacks fence_x".into(),
        remedy: Step::manual("install it on n2"),
        is_conclusive: true,
    };
    let settings = Settings { obstacles: vec![missing], ..layout.settings() };

    let baseline = Baseline::new(&layout.cib(), &settings).unwrap();
    let cause = baseline.why_unfenceable(&"n1".into(), &[]).unwrap();
    assert_eq!(cause.reasons, ["n1 cannot be fenced: n2 lacks fence_x"]);
    assert_eq!(cause.help(), "install it on n2");
}

#[test]
fn a_second_fencing_level_removes_a_fatal_pair() {
    let mut layout = Layout::web(3);
    let is_fatal = |layout: &Layout| {
        let report = layout.assess(&layout.cib(), true);
        assert!(report.findings.iter().all(|finding| finding.depth == 2));
        report
            .scenarios
            .iter()
            .any(|scenario| scenario.failure == "n1 fails and fence device power fails")
    };
    assert!(is_fatal(&layout));
    layout.devices += &device("pdu", &[]);
    layout.topology = "<fencing-level id='l' target='n1' index='1' devices='power,pdu'/>".into();
    assert!(is_fatal(&layout));
    layout.topology += "<fencing-level id='m' target='n1' index='2' devices='pdu'/>";
    assert!(!is_fatal(&layout));
}

#[test]
fn two_nodes_need_a_tie_breaker() {
    let mut layout = Layout::web(2);
    layout.devices = device("power", &[]);
    finds(
        &layout.report(),
        &["n2 is cut off: web may stay down | both sides fence each other* | set pcmk_delay_max"],
    );
    layout.quorum = WITNESS;
    finds(&layout.report(), &[]);
    layout.quorum = "";
    finds(
        &layout.report(),
        &[
            "n1 fails, or n2 fails, or n2 is cut off: web stays down | no quorum: 1 of 2 votes remain",
        ],
    );
    (layout.quorum, layout.properties) = ("two_node: 1", vec![NO_FENCING]);
    finds(&layout.report(), &["n1 fails: web stays down | *crm node clearstate n1"]);
    layout.properties.push(("no-quorum-policy", "ignore"));
    finds(&layout.report(), &["n2 is cut off: web runs twice"]);
    (layout.quorum, layout.properties) = (WITNESS, vec![NO_FENCING, ("quorum-lease", "20s")]);
    assert_eq!(impact(&layout.report(), "n1 fails", "web").outage_ms, Some(3_300 + 20_000 + 500));
}

#[test]
fn a_failure_that_no_monitor_sees_is_not_recovered() {
    let mut layout = Layout::drbd();
    layout.resources = layout.resources.replace("interval='5s'", "interval='5s' enabled='false'");
    finds(
        &layout.report(),
        &["disk fails on n1: disks, web stay down | disk has no monitor for the promoted role"],
    );
    let mut layout = Layout::web(2);
    layout.resources = primitive("web", "").replace("interval=", "on-fail='block' interval=");
    finds(&layout.report(), &["web fails on n1: web stays down | *on-fail=block"]);
}

#[test]
fn only_what_a_change_makes_worse_is_a_regression() {
    let mut layout = Layout::web(2);
    layout.resources += &primitive("pinned", "");
    layout.constraints += &ban("old", "pinned", "n1");
    let before = layout.cib();
    let after = edited(&before, "</constraints>", &(ban("new", "web", "n1") + "</constraints>"));
    let found = regressions(&before, &after, &layout.settings(), &|_, _| true).unwrap().unwrap();
    assert_eq!(found.iter().map(headline).collect::<Vec<_>>(), ["n2 fails: web stays down"]);
    assert!(
        regressions(&after, &before, &layout.settings(), &|_, _| true).unwrap().unwrap().is_empty()
    );
    assert!(regressions(&before, &after, &layout.settings(), &|_, _| false).unwrap().is_none());
}

#[test]
fn a_cancelled_assessment_is_not_resilient() {
    let layout = Layout::web(3);
    let baseline = Baseline::new(&layout.cib(), &layout.settings()).unwrap();
    let report = assess(&baseline, &Scope::default(), &|_, _| false).unwrap();
    assert!(
        !report.resilient && render(&report, false).starts_with("Incomplete (1 service, 0 of ")
    );
}

#[test]
fn the_text_of_a_large_cluster_is_short() {
    let mut layout = Layout::web(6);
    for id in (0..20).map(|n| format!("r{n}")) {
        layout.resources += &primitive(&id, "").replace("interval='10s'", "interval='0'");
    }
    let report = layout.report();
    assert_eq!(report.findings.len(), 20);
    let (short, all) = (render(&report, false), render(&report, true));
    assert!(short.lines().count() < 65 && short.contains("15 more findings"), "{short}");
    assert!(all.contains("r19 has no monitor") && !all.contains("--all"), "{all}");
}

fn first_line(report: &Report) -> String {
    render(report, false).lines().next().unwrap().into()
}

#[test]
fn some_agents_cannot_fence_a_crashed_node() {
    for kind in ["meatware", "ssh", "external/ssh", "fence_kdump", "suicide"] {
        let mut layout = Layout::web(3);
        layout.devices = device("weak", &[]).replace("fence_x", kind);
        finds(&layout.report(), &[&format!("n1 fails*n1 cannot be fenced: weak ({kind})")]);
        layout.devices += &device("ipmi", &[]);
        finds(&layout.report(), &[]);
    }
}

#[test]
fn a_device_that_has_failed_on_all_survivors_or_is_stopped_does_not_fence() {
    let mut layout = Layout::web(3);
    layout.constraints += "<rsc_location id='p' rsc='power' node='n1' score='50'/>";
    let fail = |cib: &Element, n: u32| {
        let count = format!(
            "<transient_attributes id='{n}'><instance_attributes id='t{n}'><nvpair id='f{n}' \
             name='fail-count-power#start_0' value='INFINITY'/></instance_attributes></transient_attributes><lrm id=\"{n}\""
        );
        edited(cib, &format!("<lrm id=\"{n}\""), &count)
    };
    let cib = fail(&layout.cib(), 2);
    let report = layout.assess(&cib, false);
    finds(&report, &[]);
    assert!(report.warnings.contains(&"Fence device power has failed on n2.".into()));
    finds(
        &layout.assess(&fail(&cib, 3), false),
        &["n1 fails*power has failed on n2, n3*repair power"],
    );
    let stopped = pairs("meta_attributes", "power", &[("target-role", "Stopped")]);
    layout.devices = layout.devices.replace("</primitive>", &(stopped + "</primitive>"));
    finds(&layout.report(), &["n1 fails*power is stopped* | run 'crm resource start power'"]);
}

#[test]
fn what_does_not_run_is_not_resilient() {
    let mut layout = Layout::web(2);
    layout.resources += &primitive("db", "");
    let nowhere = |rsc: &str| ban("a", rsc, "n1") + &ban("b", rsc, "n2");
    for rsc in ["db", "app"] {
        layout.constraints = nowhere(rsc);
        let report = layout.report();
        assert!(!report.resilient && first_line(&report).starts_with("Incomplete; 1 service down"));
        assert!(report.warnings[0].contains(rsc), "{report:?}");
    }
    layout.constraints.clear();
    let stopped = pairs("meta_attributes", "off", &[("target-role", "Stopped")]);
    layout.resources += &primitive("off", &stopped);
    let baseline = Baseline::new(&layout.cib(), &layout.settings()).unwrap();
    for (names, resilient) in [(vec![], true), (vec!["web".into(), "off".into()], false)] {
        let scope = Scope { pairs: false, resources: names };
        assert_eq!(assess(&baseline, &scope, &|_, _| true).unwrap().resilient, resilient);
    }
    layout.resources.clear();
    assert!(!layout.report().resilient);
    let mut layout = Layout::drbd();
    layout.constraints = nowhere("disks").replace("score=", "role='Promoted' score=");
    let report = layout.report();
    assert!(!report.resilient && report.warnings[0].contains("promoted role of disks"));
}

#[test]
fn a_file_without_a_status_has_connectivity() {
    let mut layout = Layout::web(2);
    let params = pairs("instance_attributes", "p", &[("host_list", "a b"), ("multiplier", "100")]);
    let ping = primitive("p", &params).replace("type='x'", "type='ping'");
    layout.resources += &format!("<clone id='pings'>{ping}</clone>");
    layout.constraints += "<rsc_location id='c' rsc='web'><rule id='r' score='-INFINITY' boolean-op='or'>\
        <expression id='e' attribute='pingd' operation='not_defined'/>\
        <expression id='f' attribute='pingd' operation='lt' type='number' value='200'/></rule></rsc_location>";
    let report = layout.report();
    finds(&report, &[]);
    assert!(render(&report, true).contains("pings restarts an instance"));
}

#[test]
fn a_service_that_waits_for_an_unclean_node_is_down() {
    for properties in [vec![], vec![NO_FENCING]] {
        let layout = Layout { properties, ..Layout::drbd() };
        let mut cib = layout.cib();
        let status = cib.child_mut("status").unwrap();
        let state = status.find_child_mut(|state| state.attr("uname") == Some("n1")).unwrap();
        for (name, value) in
            [("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "member")]
        {
            state.set_attr(name, value);
        }
        let report = layout.assess(&cib, false);
        let line = first_line(&report);
        assert!(line.contains("unclean: n1; 2 services down"), "{line}");
        assert!(!report.resilient && report.services.is_empty());
    }
}

#[test]
fn maintenance_and_unmanaged_resources_are_named() {
    let layout = Layout::drbd();
    let has = |cib: &Element, failure: &str, service: &str, remedy: &str| {
        let report = layout.assess(cib, false);
        let cause = &impact(&report, failure, service).cause;
        assert!(cause.remedies[0].to_string().contains(remedy), "{failure}: {cause:?}");
    };
    let mut cib = layout.cib();
    let maintenance = pairs("instance_attributes", "n2", &[("maintenance", "true")]);
    let nodes = cib.at_mut(&["configuration", "nodes"]).unwrap();
    nodes.find_id_mut("2").unwrap().push(parse(&maintenance).unwrap());
    has(&cib, "n1 fails", "disks", "crm node ready n2");
    let mut cib = layout.cib();
    let unmanaged = pairs("meta_attributes", "app", &[("is-managed", "false")]);
    let resources = cib.at_mut(&["configuration", "resources"]).unwrap();
    resources.find_id_mut("app").unwrap().push(parse(&unmanaged).unwrap());
    has(&cib, "vip fails on n1", "web", "crm resource manage app");
    has(&cib, "disk fails on n1", "disks", "crm resource manage app");
}

#[test]
fn a_missing_location_and_every_ban_are_named() {
    let mut layout = Layout::drbd();
    layout.properties.push(("symmetric-cluster", "false"));
    for (rsc, node) in [("disks", "n1"), ("disks", "n2"), ("power", "n1"), ("power", "n2")] {
        layout.constraints += &ban(&format!("{rsc}-{node}"), rsc, node).replace("-INFINITY", "1");
    }
    finds(&layout.report(), &["n1 fails: web stays down | *symmetric-cluster=false* | *web on n2"]);
    let mut layout = Layout::web(2);
    layout.constraints += &(ban("b1", "web", "n2") + &ban("b2", "web", "n2"));
    finds(&layout.report(), &["n1 fails: web stays down | *'b2'; also location 'b1'"]);
}

#[test]
fn a_witness_that_is_ignored_is_a_warning() {
    let layout = Layout { quorum: "device {\nmodel: net\n}", ..Layout::web(2) };
    assert!(
        layout.report().warnings.iter().any(|text| text.contains("cluster.conf has no effect"))
    );
}

#[test]
fn the_remedy_for_a_fence_race_fits_the_configured_delays() {
    let mut layout = Layout::web(2);
    layout.devices = device("power", &[("pcmk_delay_base", "10s"), ("pcmk_delay_max", "10s")]);
    finds(&layout.report(), &["may stay down* | remove pcmk_delay_base"]);
    layout.devices = device("power", &[]);
    layout.properties.push(("priority-fencing-delay", "10s"));
    finds(&layout.report(), &["may stay down* | priority-fencing-delay gives no head start"]);
}
