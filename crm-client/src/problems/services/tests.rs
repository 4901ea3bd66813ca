//! A pair with fencing: `disk` is a promotable DRBD clone, and the group `web` of `ip` and `db` runs with its primary on n1.

mod evidence;

use crm_api::observation::{Check, FenceDefect, Need, NodeReport, Outcome, Unchecked};
use crm_api::proto::{Member, StateReply};
use crm_api::trouble::Trouble;
use crm_core::checks::{self, Answer, Start};
use crm_core::cib::{Element, parse};
use crm_core::model::status::StatusMut;
use crm_core::scalar::condition::Severity::{Notice, Warning};
use crm_core::scalar::condition::{PEER_UNREACHABLE, REPLICATION_FILTERED, TABLE_REFUSED};
use crm_core::scheduler::Recorded;

use super::*;
use crate::access::Sight;
use crate::clock::now;
use crate::service::Observed;

struct Pair {
    cib: Element,
    daemon: Daemon,
}

impl Pair {
    fn new() -> Pair {
        Pair::with_quorum("two_node: 1")
    }

    fn with_quorum(quorum: &str) -> Pair {
        let [disk, ip, db] =
            [("disk", "drbd"), ("ip", "IPaddr2"), ("db", "mysql")].map(|(id, kind)| {
                let promoted = format!("<op id='{id}-9' name='monitor' interval='9s' role='Promoted'/>");
                let promoted = if id == "disk" { &promoted } else { "" };
                format!(
                    "<primitive id='{id}' class='ocf' provider='crm' type='{kind}'><operations>\
                     <op id='{id}-10' name='monitor' interval='10s'/>{promoted}</operations></primitive>"
                )
            });
        let name = "<instance_attributes id='a'><nvpair id='r' name='drbd_resource' value='r0'/></instance_attributes>";
        let disk = disk.replace("</primitive>", &format!("{name}</primitive>"));
        let text = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
             <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
             <primitive id='power' class='stonith' type='fence_x'/><group id='web'>{ip}{db}</group>\
             <clone id='disks'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>{disk}</clone>\
             </resources><constraints><rsc_colocation id='c' rsc='web' with-rsc='disks' with-rsc-role='Promoted' score='INFINITY'/>\
             <rsc_location id='home' rsc='disks' role='Promoted' node='n1' score='100'/></constraints></configuration><status/></cib>"
        );
        let (cib, nodes_up) = (parse(&text).unwrap(), vec!["n1".into(), "n2".into()]);
        let question = crm_assess::Question { nodes_up, ..Default::default() };
        let cib = crm_assess::predict(&cib, &Recorded::of(&cib), &Default::default(), &question)
            .unwrap()
            .cib;
        let member = |id| Member { id, name: format!("n{id}"), online: true, ..Member::default() };
        let state = StateReply {
            dc: "n1".into(),
            quorate: true,
            members: vec![member(1), member(2)],
            ..Default::default()
        };
        let nodes = [1, 2]
            .map(|n| format!("node {{\nname: n{n}\nnodeid: {n}\nring0_addr: 127.0.0.{n}\n}}\n"))
            .concat();
        let conf = format!(
            "totem {{\ncluster_name: t\n}}\nquorum {{\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
        );
        let agents = Check {
            need: Need::Agent,
            subject: "all agents".into(),
            resources: ["power", "disk", "ip", "db"].map(String::from).into(),
            outcome: present(""),
            inputs: String::new(),
        };
        let report =
            NodeReport { checks: vec![agents], checked_at: Some(now()), ..NodeReport::default() };
        let reports = ["n1", "n2"].map(|node| (node.to_string(), report.clone())).into();
        let observed = Observed { reports, ..Observed::default() };
        Pair { cib, daemon: Daemon { reply: Ok(state), conf, observed } }
    }

    fn constrain(mut self, constraint: &str) -> Pair {
        let constraints = self.cib.at_mut(&["configuration", "constraints"]).unwrap();
        constraints.push(parse(constraint).unwrap());
        self
    }

    fn attribute(mut self, node: &str, name: &str, value: &str) -> Pair {
        StatusMut::new(&mut self.cib).set_transient(node, name, Some(value));
        self
    }

    fn report(mut self, node: &str, change: impl FnOnce(&mut NodeReport)) -> Pair {
        change(self.daemon.observed.reports.entry(node.into()).or_default());
        self
    }

    fn check(self, node: &str, id: &str, need: Need, outcome: Outcome) -> Pair {
        let check = Check {
            need,
            subject: "x".into(),
            resources: vec![id.into()],
            outcome,
            inputs: String::new(),
        };
        self.report(node, |it| it.checks.push(check))
    }

    /// Gives `web` a check, for which n1 has published this answer.
    fn check_web(mut self, answer: Option<Answer>) -> Pair {
        let meta = "<meta_attributes id='w'><nvpair id='u' name='check' value='tcp://web:1'/></meta_attributes>";
        self.cib.find_id_mut("web").unwrap().push(parse(meta).unwrap());

        let start = self.start_of_web();
        let value = answer.map(|answer| answer.value(start));
        self.attribute("n1", "#answer-db", &value.unwrap_or_default())
    }

    fn start_of_web(&self) -> Option<Start> {
        let cluster = self.assess().cluster;
        checks::all(&self.cib, &cluster)[0].start_on(&cluster, cluster.node_named("n1")?)
    }

    fn assess(&self) -> Assessment {
        Assessment::for_user(&self.cib, Sight::Whole, Some(&self.daemon), now())
    }

    /// Checks the state of `web`, and the codes of the problems.
    #[track_caller]
    fn expect(&self, summary: &str, codes: &str) -> Vec<Problem> {
        let Assessment { services, problems, .. } = self.assess();
        let mut found = Vec::from_iter(problems.iter().map(|it| it.code.as_str()));
        found.dedup();
        let web = services.iter().find(|it| it.name == "web").unwrap();
        assert_eq!((&*web.summary(), &*found.join(" ")), (summary, codes), "{problems:#?}");
        problems
    }
}

const UNTESTED: &str = "up, failover untested";
const EXPOSED: &str = "up, not protected";

fn present(digest: &str) -> Outcome {
    Outcome::Present(digest.into())
}

#[test]
fn a_hold_is_a_notice_and_a_failure_is_a_warning() {
    Pair::new().expect(UNTESTED, "");
    let held = Pair::new().attribute("n2", "standby", "on").expect(EXPOSED, "service-unprotected");
    assert!(held[0].help().contains("'crm node online n2'"), "{held:?}");
    Pair::new().attribute("n1", "maintenance", "on").expect("unknown", "node-maintenance");
    Pair::new()
        .attribute("n2", "maintenance", "on")
        .expect(EXPOSED, "node-maintenance service-unprotected");
    Pair::with_quorum("").expect(EXPOSED, "service-unprotected");
}

#[test]
fn a_maintenance_becomes_a_warning_after_a_day() {
    for (age_s, codes) in
        [(86_000, "node-maintenance"), (86_400, "maintenance-overdue node-maintenance")]
    {
        let mut pair = Pair::new().attribute("n1", "maintenance", "on");
        let since = &mut pair.daemon.observed.bulletin.maintenance_since;
        since.insert("node-maintenance/n1".into(), now() - age_s);

        let problems = pair.expect("unknown", codes);
        assert_eq!(problems[0].commands(), ["crm node ready n1"]);
    }
}

#[test]
fn a_defect_of_the_active_node_offers_the_move_to_a_node_without_one() {
    let offers_move = |lacking: &str, ready: &str| {
        let no_route = Outcome::Absent("it has no default route".into());
        let pair = Pair::new().check(lacking, "ip", Need::Resource, no_route);
        let problems = pair.check(ready, "ip", Need::Resource, present("")).assess().problems;

        let defect = problems.iter().find(|problem| problem.code == Code::NodeNotReady).unwrap();
        defect.commands().iter().find(|command| command.contains("move")).map(ToString::to_string)
    };

    assert_eq!(offers_move("n1", "n2").unwrap(), "crm resource move web n2 --wait");
    assert_eq!(offers_move("n2", "n1"), None);
}

#[test]
fn one_copy_of_the_data_is_no_protection() {
    let problems =
        Pair::new().attribute("n2", "master-disk", "10").expect(EXPOSED, "protection-lost");
    assert_eq!(
        problems[0].text,
        "disks, web would not survive if n1 fails: disk has no up-to-date copy of the data on n2"
    );
}

#[test]
fn a_copy_that_is_not_current_is_no_protection_whatever_its_score() {
    let pair = |first: &str, second: &str| {
        Pair::new()
            .report("n1", |report| report.drbd = crm_drbd::read(first))
            .report("n2", |report| report.drbd = crm_drbd::read(second))
    };

    let primary = crm_drbd::example("Primary Connected Secondary UpToDate UpToDate");
    let secondary = crm_drbd::example("Secondary Connected Primary UpToDate UpToDate");
    pair(&primary, &secondary).expect(UNTESTED, "");

    let differing = secondary.replace("out-of-sync:0", "out-of-sync:64");
    let problems = pair(&primary, &differing).expect(EXPOSED, "protection-lost");
    assert_eq!(problems[0].commands(), ["crm repair rebuild r0 n2", "crm assess"]);

    let accepted = crm_drbd::example("Primary StandAlone Unknown UpToDate Outdated");
    let abandoned = crm_drbd::example("Secondary StandAlone Unknown UpToDate Outdated");
    pair(&accepted, &abandoned).expect(EXPOSED, "protection-lost");
}

#[test]
fn the_daemons_ban_on_a_copy_is_a_loss_of_protection_and_no_choice() {
    let ban = crm_core::model::ownership::drbd_bans::by_daemon("n1", "disks");
    Pair::new().constrain(&ban.to_string()).expect(EXPOSED, "protection-lost");
}

#[test]
fn an_instance_that_would_take_over_with_a_loss_is_no_protection() {
    let reporting = |resource: &str, node: &str, code: &str, severity| {
        let (resource, node, code) = (resource.into(), node.into(), code.into());
        let (text, advice) = ("it is incomplete".into(), "complete it".into());
        let trouble = Trouble::Condition {
            resource,
            node,
            code,
            severity,
            progress: None,
            text,
            advice,
            delay_s: None,
        };

        let mut pair = Pair::new();
        pair.daemon.reply.as_mut().unwrap().add_trouble(&trouble);
        pair
    };

    for code in ["no-real-server", "no-greeting", "volume-stalled"] {
        reporting("disk", "n2", code, Warning).expect(EXPOSED, "condition-warning protection-lost");
    }

    reporting("disk", "n1", "unsafe-setting", Warning)
        .expect(EXPOSED, "condition-warning protection-lost");
    reporting("disk", "n1", "semi-sync-off", Notice)
        .expect(EXPOSED, "condition-notice service-unprotected");

    let filtered = reporting("disk", "n2", REPLICATION_FILTERED, Notice);
    let problems = filtered.expect(EXPOSED, "condition-notice service-unprotected");
    assert_eq!(
        problems[1].text,
        "disks, web would not survive if n1 fails: disk on n2: it is incomplete"
    );

    for (resource, node) in [("disk", "n2"), ("disk", "n1"), ("db", "n1")] {
        reporting(resource, node, TABLE_REFUSED, Warning)
            .expect(EXPOSED, "condition-warning protection-lost");
    }
    reporting("db", "n1", PEER_UNREACHABLE, Warning)
        .expect(EXPOSED, "condition-warning protection-lost");
    // With DRBD, the state of each copy decides.
    reporting("disk", "n1", PEER_UNREACHABLE, Warning).expect(UNTESTED, "condition-warning");
}

#[test]
fn the_wait_for_a_first_answer_is_work_in_progress() {
    for (code, is_idle) in [("answer-awaited", false), ("check-unusable", true)] {
        let mut pair = Pair::new();
        pair.daemon.reply.as_mut().unwrap().add_trouble(&Trouble::Condition {
            resource: "db".into(),
            node: "n1".into(),
            code: code.into(),
            severity: Warning,
            progress: None,
            text: code.into(),
            advice: "read its log".into(),
            delay_s: None,
        });

        let state = StateReply { idle: true, ..Default::default() };
        assert_eq!(pair.assess().is_idle(&state), is_idle, "{code}");
    }
}

#[test]
fn a_peer_whose_disk_has_stalled_is_no_broken_link() {
    let mut pair = Pair::new();
    for (node, code) in [("n1", PEER_UNREACHABLE), ("n2", "volume-stalled")] {
        pair.daemon.reply.as_mut().unwrap().add_trouble(&Trouble::Condition {
            resource: "disk".into(),
            node: node.into(),
            code: code.into(),
            severity: Warning,
            progress: None,
            text: code.into(),
            advice: "check the link".into(),
            delay_s: None,
        });
    }

    let problems = pair.assess().problems;
    let lost_peer =
        problems.iter().find(|problem| problem.text.contains(PEER_UNREACHABLE)).unwrap();
    assert_eq!(lost_peer.help(), "the disk of n2 has stalled; repair that first");
}

#[test]
fn something_absent_counts_only_if_another_node_has_it_and_the_service_may_move() {
    let absent =
        || Pair::new().check("n2", "db", Need::File, Outcome::Absent("x does not exist".into()));
    absent().expect(UNTESTED, "");
    let mut pair = absent().check("n1", "db", Need::File, present(""));
    assert_eq!(
        pair.expect(EXPOSED, "node-not-ready protection-lost")[0].text,
        "n2 is not ready for db: x does not exist"
    );
    let ban = parse("<rsc_location id='never' rsc='disks' node='n2' score='-INFINITY'/>").unwrap();
    pair.cib.at_mut(&["configuration", "constraints"]).unwrap().push(ban);
    pair.expect(EXPOSED, "service-unprotected");
}

#[test]
fn a_certificate_that_has_expired_everywhere_is_mentioned_once() {
    let expired = || Outcome::Absent("x has expired".into());
    let on_standby = || Pair::new().check("n2", "db", Need::Certificate, expired());

    on_standby()
        .check("n1", "db", Need::Certificate, expired())
        .expect(UNTESTED, "certificate-expired");
    let renewed = on_standby().check("n1", "db", Need::Certificate, present(""));
    renewed.expect(EXPOSED, "node-not-ready protection-lost");
}

#[test]
fn another_uid_is_fatal_and_another_file_is_a_notice() {
    let differing = |need| {
        Pair::new().check("n1", "db", need, present("uid 1")).check(
            "n2",
            "db",
            need,
            present("uid 2"),
        )
    };
    let problems = differing(Need::Owner).expect(EXPOSED, "node-not-ready protection-lost");
    assert_eq!(
        problems[0].text,
        "n2 is not ready for db: the user x has uid 2 there, but uid 1 on n1"
    );
    differing(Need::File).expect(UNTESTED, "service-files-differ");
}

#[test]
fn a_dead_witness_counts_until_the_daemon_has_read_the_file_without_it() {
    let mut pair = Pair::with_quorum("two_node: 1");
    let device = crm_api::proto::QuorumDevice { in_trouble: true, ..Default::default() };
    pair.daemon.reply.as_mut().unwrap().device = Some(device);

    pair.expect(EXPOSED, "protection-lost");
}

#[test]
fn a_node_without_the_witness_is_named() {
    let mut pair =
        Pair::with_quorum("device {\nmodel: net\nvotes: 1\nnet {\nhost: 127.0.0.9\n}\n}");
    pair.daemon.reply.as_mut().unwrap().idle = true;
    let unused = pair.expect(UNTESTED, "quorum-device");
    assert!(unused[0].text.ends_with("is not using"), "{unused:?}");

    pair.daemon.reply.as_mut().unwrap().device = Some(Default::default());
    pair.expect(UNTESTED, "");
    let problems = pair
        .report("n2", |it| it.witness = Some("is unreachable".into()))
        .expect(EXPOSED, "quorum-device protection-lost");
    assert!(
        problems[0].text.ends_with("(on n2)")
            && problems[1].text.ends_with("n2 cannot reach the witness"),
        "{problems:?}"
    );
}

#[test]
fn a_failed_fence_test_concerns_the_other_node() {
    let defect =
        || vec![FenceDefect { device: "power".into(), target: None, reason: "no login".into() }];
    Pair::new()
        .report("n2", |it| it.fence_defects = defect())
        .expect(EXPOSED, "protection-lost node-not-fenceable");
    let problems = Pair::new()
        .report("n1", |it| it.fence_defects = defect())
        .expect(UNTESTED, "node-not-fenceable");
    assert_eq!(
        problems[0].text,
        "n2 cannot be fenced: power has failed its last test on n1: no login"
    );
}

#[test]
fn a_service_is_only_running_until_it_has_answered() {
    Pair::new().check_web(Some(Answer::Good)).expect(UNTESTED, "");

    // That answer is from an earlier start.
    let mut pair = Pair::new().check_web(None).attribute("n1", "#answer-db", "good@7");
    pair.expect("running, failover untested", "");

    let started_at = pair.start_of_web().unwrap().at_s;
    pair.daemon.observed.recorded.down.insert("web".into(), started_at - 20);
    let states = [1, 60].map(|age| {
        let assessment = Assessment::new(&pair.cib, Some(&pair.daemon), started_at + age);
        let web = assessment.services.into_iter().find(|service| service.name == "web").unwrap();
        (web.serving, web.answers)
    });
    assert_eq!(states, [(Serving::Down, false), (Serving::Up, false)]);

    let services = Pair::new().assess().services;
    let answering = services.iter().filter(|service| service.answers);
    assert_eq!(Vec::from_iter(answering.map(|service| &service.name)), ["web"]);
}

#[test]
fn an_avoided_node_is_not_known_to_protect_the_service() {
    let pair = Pair::new().attribute("n2", "#avoid-db", "no-answer");
    pair.expect("up, protection unknown", "node-avoided protection-unknown");

    // A replica shows whether its disk works, but not whether it would crash as the primary.
    let avoided = |fault| Pair::new().attribute("n2", "#avoid-disk", fault);
    avoided("volume-stalled").expect(UNTESTED, "node-avoided");
    avoided("crashes").expect("up, protection unknown", "node-avoided protection-unknown");
}

#[test]
fn an_outage_becomes_critical_whatever_its_reason() {
    let mut pair = Pair::new().check_web(Some(Answer::Awaited));
    pair.expect("down", "service-interrupted");
    pair.daemon.observed.recorded.down.insert("web".into(), now() - LASTING_S);
    pair.expect("down", "service-down");
}

#[test]
fn the_coordinators_prediction_holds_until_one_of_its_inputs_changes() {
    let mut pair = Pair::new();
    let mut forecast = pair.assess().forecast.unwrap();
    forecast.result = Err("planted".into());
    pair.daemon.observed.bulletin.forecast = Some(forecast);
    let pair = pair.attribute("n2", "db-position", "17");
    pair.expect("up, protection unknown", "protection-unknown");
    pair.attribute("n2", "master-disk", "9000").expect(UNTESTED, "");
}

#[test]
fn the_same_mistake_on_both_nodes_counts_but_shared_storage_does_not() {
    let missing = || Outcome::Missing("x does not exist".into());
    let pair = Pair::new().check("n2", "db", Need::File, missing());
    let on_shared_storage = Unchecked {
        need: Need::File,
        subject: "x".into(),
        resources: vec!["db".into()],
        reason: "it is on a volume of the cluster".into(),
        is_expected: true,
    };
    let pair = pair.report("n1", |report| report.unchecked.push(on_shared_storage));
    assert!(pair.assess().services.iter().all(|service| service.risk.is_none()));

    let pair = pair.report("n1", |report| report.unchecked.clear());
    pair.check("n1", "db", Need::File, missing()).expect(EXPOSED, "node-not-ready protection-lost");
}

#[test]
fn the_reason_of_an_agent_that_forbids_a_promotion_is_given() {
    let refusing = || Pair::new().attribute("n2", "master-disk", "-INFINITY");
    let explained = |mut pair: Pair| {
        pair.daemon.reply.as_mut().unwrap().add_trouble(&Trouble::Condition {
            resource: "disk".into(),
            node: "n2".into(),
            code: "replica-not-promotable".into(),
            severity: Warning,
            progress: None,
            text: "replication has stopped".into(),
            advice: "run 'START REPLICA' on n2".into(),
            delay_s: None,
        });
        pair
    };

    let problems = explained(refusing()).expect(EXPOSED, "condition-warning protection-lost");
    assert!(problems[1].text.contains("n1 fails: disk on n2: replication has stopped"));
    assert!(problems[1].help().starts_with("run 'START REPLICA' on n2"));

    let mut outage = explained(refusing().attribute("n1", "master-disk", "-INFINITY"));
    outage.cib = crm_assess::predict(
        &outage.cib,
        &Recorded::of(&outage.cib),
        &Default::default(),
        &Default::default(),
    )
    .unwrap()
    .cib;
    let problems = outage.assess().problems;
    let unpromoted = problems.iter().find(|problem| problem.code == Code::ResourceNotPromoted);
    assert!(unpromoted.unwrap().text.contains("; disk on n2: replication has stopped"));
}

#[test]
fn a_copy_that_has_not_started_is_no_protection_yet() {
    let mut pair = Pair::new();
    StatusMut::new(&mut pair.cib).set_transient("n2", "master-disk", None);
    let status = pair.cib.child_mut("status").unwrap();
    let second = status.children_mut().find(|state| state.attr("uname") == Some("n2")).unwrap();
    second.retain(|child| child.name() != "lrm");

    let services = pair.assess().services;

    for service in services {
        assert!(service.summary().ends_with(", protection unknown"), "{service:#?}");
        assert_eq!(service.evidence.doubt.unwrap(), "disk has not started on n2 yet");
    }
}

#[test]
fn a_missing_promotion_is_not_blamed_on_the_size_of_the_clone() {
    let it = Pair::new()
        .attribute("n1", "standby", "on")
        .attribute("n2", "master-disk", "-INFINITY")
        .assess();
    let plan = &it.schedule.plan;
    let why = |id| crm_core::explain::resource(plan, plan.resource(id).unwrap()).to_string();
    assert!(
        why("ip").contains("why disks is not promoted") && !why("ip").contains("clone-node-max"),
        "{}",
        why("ip")
    );
    assert!(!why("disks").contains("raise clone-node-max"), "{}", why("disks"));
}

#[test]
fn a_planned_promotion_names_no_node() {
    let mut pair = Pair::new();
    let demotion =
        "<rsc_location id='away' rsc='disks' role='Promoted' node='n1' score='-INFINITY'/>";
    let settled = pair.cib.to_string();
    pair.cib = parse(&settled.replace("rc-code=\"8\"", "rc-code=\"9\"")).unwrap();

    let problems = pair.constrain(demotion).assess().problems;

    let text = "disks has no promoted instance yet: a promotion is planned";
    assert!(problems.iter().any(|problem| problem.text == text), "{problems:#?}");
}

#[test]
fn a_demoted_clone_is_not_up() {
    let mut pair = Pair::new();
    let role = parse("<nvpair id='role' name='target-role' value='Unpromoted'/>").unwrap();
    pair.cib.find_id_mut("m").unwrap().push(role);
    let recorded = Recorded::of(&pair.cib);
    pair.cib = crm_assess::predict(&pair.cib, &recorded, &Default::default(), &Default::default())
        .unwrap()
        .cib;

    let services = pair.assess().services;

    let disks = services.iter().find(|service| service.name == "disks").unwrap();
    assert_eq!((&*disks.summary(), disks.has_outage()), ("stopped on purpose", false));
}

#[test]
fn a_member_that_is_being_fenced_is_no_protection() {
    let mut pair = Pair::new();
    let fencing = &mut pair.daemon.reply.as_mut().unwrap().fencing;
    fencing.push(Default::default());
    fencing[0].target = "n2".into();
    fencing[0].action = "reboot".into();

    let problems = pair.assess().problems;
    assert!(problems.iter().any(|problem| problem.code == Code::ProtectionLost), "{problems:#?}");
}

#[test]
fn a_disproved_device_is_critical_even_if_another_one_works() {
    let mut pair = Pair::new();
    let disproved = Trouble::DeviceDisproved { device: "power".into(), node: "n1".into() };
    pair.daemon.reply.as_mut().unwrap().add_trouble(&disproved);
    pair.expect(EXPOSED, "fence-device-failed protection-lost node-not-fenceable");

    let fallback = parse("<primitive id='pdu' class='stonith' type='fence_x'/>").unwrap();
    pair.cib.at_mut(&["configuration", "resources"]).unwrap().push(fallback);

    let codes = Vec::from_iter(pair.assess().problems.iter().map(|problem| problem.code));

    assert!(codes.contains(&Code::FenceDeviceFailed), "{codes:?}");
    assert!(!codes.contains(&Code::NodeNotFenceable), "{codes:?}");
}
