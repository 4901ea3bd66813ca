//! The screens of the README's pair on a terminal of 80 by 24.

use crm_api::observation::{Check, Need, NodeReport, Outcome};
use crm_api::proto::StateReply;
use crm_client::overview::{Seen, overview};
use crm_client::problems::{Code, Daemon, Problem};
use crm_client::service::Observed;
use crm_core::cib::parse;
use crm_core::scalar::step::Step;

use super::*;
use crate::overview::watch::{self, Model};

const SIZE: [usize; 2] = [80, 24];
const ONLINE: &str = "in_ccm='true' crmd='online' join='member' expected='member'";
const LOST: &str = "in_ccm='false' crmd='offline' join='down' expected='member'";
const PRIMITIVES: [&str; 4] = ["fence-node1", "fence-node2", "vip", "nginx"];

fn agent(id: &str) -> &'static str {
    if id.starts_with("fence") {
        "class='stonith' type='fence_ipmilan'"
    } else {
        "class='ocf' provider='site' type='server'"
    }
}

fn primitive(id: &str) -> String {
    let monitor = format!("<op id='{id}-monitor' name='monitor' interval='10s'/>");
    format!("<primitive id='{id}' {}><operations>{monitor}</operations></primitive>", agent(id))
}

/// The state of a node on which the resources in `started` run, and those in `failed` have failed to start.
fn node_state(number: u8, membership: &str, started: &[&str], failed: &[&str]) -> String {
    let mut histories = String::new();
    let mut counts = String::new();

    for id in PRIMITIVES {
        let operation = |name: &str, task: &str, interval: u32, call: u8, rc: u8, expected: u8| {
            format!(
                "<lrm_rsc_op id='{id}_{name}' operation_key='{id}_{task}_{interval}' operation='{task}' interval='{interval}' \
                 call-id='{call}' rc-code='{rc}' op-status='0' last-rc-change='1000' op-digest='f2317cad3d54cec5d7d7aa7d0bf35cf8' \
                 transition-key='{call}:1:{expected}:x' transition-magic='0:{rc};{call}:1:{expected}:x'/>"
            )
        };

        let operations = if started.contains(&id) {
            operation("last_0", "start", 0, 5, 0, 0)
                + &operation("monitor_10000", "monitor", 10_000, 6, 0, 0)
        } else if failed.contains(&id) {
            counts += &format!(
                "<nvpair id='c{number}{id}' name='fail-count-{id}#start_0' value='INFINITY'/>"
            );
            operation("last_failure_0", "start", 0, 5, 1, 0)
                + &operation("last_0", "stop", 0, 6, 0, 0)
        } else {
            operation("last_0", "monitor", 0, 5, 7, 7)
        };
        histories += &format!("<lrm_resource id='{id}' {}>{operations}</lrm_resource>", agent(id));
    }

    format!(
        "<node_state id='{number}' uname='node{number}' {membership}><transient_attributes id='{number}'>\
         <instance_attributes id='t{number}'>{counts}</instance_attributes></transient_attributes>\
         <lrm id='{number}'><lrm_resources>{histories}</lrm_resources></lrm></node_state>"
    )
}

fn pair(states: &[String; 2], report: &NodeReport) -> Overview {
    let [first_device, second_device, vip, nginx] = PRIMITIVES.map(primitive);
    let cib = format!(
        "<cib validate-with='pacemaker-3.9' crm_feature_set='3.16.2' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
         <nodes><node id='1' uname='node1'/><node id='2' uname='node2'/></nodes>\
         <resources>{first_device}{second_device}<group id='web'>{vip}{nginx}</group></resources><constraints/>\
         <rsc_defaults><meta_attributes id='d'><nvpair id='s' name='resource-stickiness' value='100'/></meta_attributes></rsc_defaults>\
         </configuration><status>{}</status></cib>",
        states.concat()
    );

    let state = StateReply {
        cluster_name: "web".into(),
        quorate: true,
        dc: "node1".into(),
        idle: true,
        ..StateReply::default()
    };
    let reports = ["node1", "node2"].map(|node| (node.to_string(), report.clone())).into();
    let observed = Observed { reports, ..Observed::default() };
    let daemon = Some(Daemon { observed, reply: Ok(state), conf: String::new() });
    overview(&parse(&cib).unwrap(), &Seen { daemon, ..Seen::default() }, 1060)
}

fn healthy() -> Overview {
    let states = [
        node_state(1, ONLINE, &["fence-node2", "vip", "nginx"], &[]),
        node_state(2, ONLINE, &["fence-node1"], &[]),
    ];

    let check = Check {
        need: Need::Agent,
        subject: "ocf:site:server".into(),
        resources: vec!["vip".into(), "nginx".into()],
        outcome: Outcome::Present(String::new()),
        inputs: String::new(),
    };
    pair(&states, &NodeReport { checks: vec![check], ..NodeReport::default() })
}

fn after_failed_starts(report: &NodeReport) -> Overview {
    let states = [
        node_state(1, ONLINE, &["fence-node2", "vip"], &["nginx"]),
        node_state(2, ONLINE, &["fence-node1"], &["nginx"]),
    ];
    pair(&states, report)
}

fn with_a_typo() -> Overview {
    let reason =
        "nginx rejects its configuration: unexpected \"}\" in /etc/nginx/conf.d/new.conf:1";
    let check = Check {
        need: Need::Test,
        subject: "nginx -t".into(),
        resources: vec!["nginx".into()],
        outcome: Outcome::Failed(reason.into()),
        inputs: String::new(),
    };
    after_failed_starts(&NodeReport { checks: vec![check], ..NodeReport::default() })
}

fn with_a_lost_node() -> Overview {
    let states = [
        node_state(1, ONLINE, &["fence-node2"], &[]),
        node_state(2, LOST, &["fence-node1", "vip", "nginx"], &[]),
    ];
    pair(&states, &NodeReport::default())
}

#[test]
fn the_screens_are_as_reviewed() {
    let mut all = String::new();
    for overview in
        [healthy(), with_a_typo(), after_failed_starts(&NodeReport::default()), with_a_lost_node()]
    {
        all += &format!("$ crm status\n{}\n", screen(&overview, SIZE, false));
    }
    all += &format!(
        "$ crm status --watch\n{}",
        watch::tests::screen_of(&Model::new(with_a_typo()), 24)
    );

    assert!(all == include_str!("screens.txt"), "screens.txt differs from:\n{all}");
}

#[test]
fn what_does_not_fit_is_counted() {
    let mut overview = with_a_typo();
    let web = overview.services[0].clone();
    overview
        .services
        .extend((0..30).map(|number| Service { name: format!("app{number}"), ..web.clone() }));

    let offline = |number| {
        Problem::new(
            Code::LinkDown,
            &format!("n{number}"),
            "a link is down",
            [Step::manual("repair it")],
        )
    };
    overview.troubles.extend((0..30).map(offline));

    let text = screen(&overview, SIZE, false);
    assert!(text.lines().count() < 24 && text.lines().all(|line| line.len() <= 80), "{text}");
    assert!(text.contains("and 24 more services, of which 24 are down"), "{text}");
    assert!(text.contains("nginx rejects"), "{text}");

    let hidden = 30 - text.matches("a link is down").count();
    assert!(text.contains(&format!("has {hidden} more problems")), "{text}");
}
