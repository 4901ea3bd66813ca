use crm_api::event::Code as What;
use crm_api::proto::FencingUnderWay;
use crm_core::cib::parse;

use super::waits::time;
use super::*;
use crate::access::FileAccess;

const NOW: u64 = 1_800_000_000;
const MEMBER: &str = "in_ccm='true' crmd='online' join='member' expected='member'";
const LEASED: &str = "in_ccm='true' crmd='offline' join='down' expected='member'";
const LOST: &str = "in_ccm='false' crmd='offline' join='down' expected='member'";
const FENCED: &str =
    "in_ccm='false' crmd='offline' join='down' expected='down' crm-debug-origin='fenced'";

/// Two nodes. `db` comes before `app`, and prefers n2 like `other`; `idle` is disabled.
#[derive(Default)]
struct Scene {
    properties: Vec<(&'static str, &'static str)>,
    n2: Option<&'static str>,
    /// Starts on n2, each with its executor's status.
    starts: Vec<(&'static str, i32)>,
    status: String,
    state: StateReply,
    past: Past,
}

impl Scene {
    fn cib(&self) -> Element {
        let agent = "class='ocf' provider='heartbeat' type='Dummy'";
        let pair = |(name, value): &(&str, &str)| {
            format!("<nvpair id='{name}' name='{name}' value='{value}'/>")
        };
        let all = self.properties.iter().chain(&[("enable-startup-probes", "false")]);
        let properties: String = all.map(pair).collect();
        let start = |(id, status): &(&str, i32)| {
            let (call, rc) = if *status < 0 { (-1, 193) } else { (5, 0) };
            format!(
                "<lrm_resource id='{id}' {agent}><lrm_rsc_op id='{id}_last_0' operation='start' \
                 operation_key='{id}_start_0' call-id='{call}' rc-code='{rc}' op-status='{status}' interval='0' \
                 transition-key='1:1:0:x' last-rc-change='{}'/></lrm_resource>",
                NOW - 15
            )
        };
        let starts: String = self.starts.iter().map(start).collect();
        let (n2, status) = (self.n2.unwrap_or(MEMBER), &self.status);
        let stopped = pair(&("target-role", "Stopped"));
        let text = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config>\
             <cluster_property_set id='o'>{properties}</cluster_property_set></crm_config><nodes>\
             <node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
             <primitive id='power' class='stonith' type='fence_x'/><primitive id='db' {agent}><operations>\
             <op id='s' name='start' interval='0' timeout='60s'/></operations></primitive>\
             <primitive id='app' {agent}/><primitive id='other' {agent}/><primitive id='idle' {agent}>\
             <meta_attributes id='m'>{stopped}</meta_attributes></primitive></resources><constraints>\
             <rsc_order id='order' first='db' then='app'/><rsc_location id='l1' rsc='db' node='n2' score='9'/>\
             <rsc_location id='l2' rsc='other' node='n2' score='9'/></constraints></configuration><status>\
             <node_state id='1' uname='n1' {MEMBER}/><node_state id='2' uname='n2' {n2}><lrm id='2'>\
             <lrm_resources>{starts}</lrm_resources></lrm></node_state>{status}</status></cib>"
        );
        parse(&text).unwrap()
    }

    fn with(mut self, trouble: &Trouble) -> Scene {
        self.state.add_trouble(trouble);
        self
    }

    fn why(&self, name: &str) -> Explanation {
        let cib = Snapshot::new(self.cib());
        let mut predictor = Predictor::new(&mut FileAccess::in_memory(self.cib()), &cib).unwrap();
        predictor.daemon = Some(Daemon {
            observed: Default::default(),
            reply: Ok(self.state.clone()),
            conf: String::new(),
        });
        predictor.settings.now.epoch = i64::try_from(NOW).unwrap();
        predictor.explain(name, None, false, &self.past).unwrap()
    }

    #[track_caller]
    fn says(&self, name: &str, words: &str) {
        let text = self.why(name).text;
        assert!(text.contains(words), "{text}");
    }

    fn rule(&self, name: &str) -> Option<String> {
        self.why(name).json["rule"]["name"].as_str().map(String::from)
    }

    fn waits(&self, name: &str) -> Vec<String> {
        let waits = self.why(name).json["waits"].as_array().cloned().unwrap_or_default();
        waits.iter().map(|wait| wait["kind"].as_str().unwrap().to_string()).collect()
    }
}

/// An event about n2, some seconds ago.
fn event(id: u64, code: What, ago: u64, causes: &[u64]) -> Event {
    let (time_ms, causes) = ((NOW - ago) * 1000, causes.to_vec());
    Event { id, time_ms, causes, action: "reboot".into(), ..Event::new(code, "n2", String::new()) }
}

fn without_fencing() -> Scene {
    Scene {
        properties: vec![("stonith-enabled", "false")],
        n2: Some(LEASED),
        starts: vec![("db", 0)],
        status: "<leases><lease node='2' ms='30000'/></leases>".into(),
        ..Scene::default()
    }
}

#[test]
fn a_lease_holds_up_what_ran_there_and_its_dependents() {
    let mut scene = without_fencing().with(&Trouble::Leased { node: "n2".into() });
    scene.says("db", "until the lease of 30s has expired, or n2 is back\n");
    scene.past.recent = vec![event(1, What::Lost, 12, &[])];
    for name in ["db", "app", "n2"] {
        scene.says(name, "or n2 is back (about 18s left)");
        let text = scene.why(name).text;
        assert!(!text.contains("fenc"), "{text}");
    }
    assert!(["other", "idle", "n1"].iter().all(|name| scene.waits(name).is_empty()));
}

#[test]
fn a_rewrite_of_the_input_that_holds_a_start_back_is_named() {
    let leased = without_fencing().with(&Trouble::Leased { node: "n2".into() });
    leased.says("db", "Held back by the rule absent-in-maintenance: resources stay on a node");
    assert_eq!((leased.rule("other"), leased.rule("idle")), (None, None));
    let unconfirmed = without_fencing().with(&Trouble::Unconfirmed { node: "n2".into() });
    assert_eq!(unconfirmed.rule("other").as_deref(), Some("frozen-partition"));
}

#[test]
fn a_related_operation_is_named_unless_the_start_is_ordered_after_it() {
    let scene = |resource| Scene { starts: vec![(resource, -1)], ..Scene::default() };
    assert_eq!(scene("app").rule("db").as_deref(), Some("related-operation"));
    assert_eq!(scene("app").rule("other"), None);
    assert_eq!((scene("db").rule("db"), scene("db").rule("app")), (None, None));
}

#[test]
fn a_confirmation_is_named_with_its_command() {
    let trouble = Trouble::Unconfirmed { node: "n2".into() };
    let scene = without_fencing().with(&trouble);
    scene.says("db", "until n2 is back, or you power it off and run 'crm node clearstate n2'");
    assert_eq!(scene.why("n2").awaited, [trouble]);
}

#[test]
fn a_fencing_is_due_delayed_under_way_or_failing() {
    let node = || "n2".to_string();
    let lost = || Scene { n2: Some(LOST), starts: vec![("db", 0)], ..Scene::default() };
    let due = || lost().with(&Trouble::NotYetFenced { node: node() });
    due().says("db", "Waiting for the fencing of n2, which is due");
    let mut scene = due().with(&Trouble::BeingFenced { node: node(), action: "reboot".into() });
    let (action, executor) = ("reboot".into(), "n1".into());
    let job = FencingUnderWay { target: node(), action, executor, ..Default::default() };
    scene.state.fencing.push(job);
    let order = Event { resource: "power".into(), ..event(1, What::FencingOrdered, 5, &[]) };
    scene.past.recent = vec![Event { duration_ms: 15_000, ..order.clone() }];
    scene.says("app", "the device power has acted, after its delay of 15s (about 10s left)");
    assert_eq!(scene.waits("n2"), ["fencing"]);
    scene.past.recent = vec![order];
    scene.says("n2", "(reboot), which n1 runs\n  until the device power reports the result");
    let failing = lost().with(&Trouble::CannotBeFenced { node: node(), error: "no route".into() });
    failing.says("db", "which has failed: no route\n  until another attempt succeeds");
}

#[test]
fn absent_nodes_hold_up_only_what_has_work() {
    let scene = Scene::default().with(&Trouble::WaitingForNodes { nodes: vec!["n2".into()] });
    assert_eq!([scene.waits("db"), scene.waits("n2")], [["nodes"], ["nodes"]]);
    assert!(scene.waits("idle").is_empty() && scene.waits("n1").is_empty());
}

#[test]
fn a_running_operation_has_its_time_and_timeout() {
    let scene = Scene { starts: vec![("db", -1)], ..Scene::default() };
    let expected = format!(
        "Waiting for the start of db on n2, which was ordered at {}\n  until its agent exits, or reaches \
         the timeout of 1m00s (about 45s left)",
        time((NOW - 15) * 1000)
    );
    ["db", "app", "n2"].into_iter().for_each(|name| scene.says(name, &expected));
    assert!(scene.waits("other").is_empty());
}

#[test]
fn a_limit_is_named_only_where_it_is_reached() {
    let scene = |properties| Scene { properties, starts: vec![("db", -1)], ..Scene::default() };
    scene(vec![("batch-limit", "1")])
        .says("other", "batch-limit limits the actions in the cluster");
    let limited = scene(vec![("node-action-limit", "1")]);
    limited.says("other", "node-action-limit limits the operations on n2 to 1 at a time");
    assert_eq!(limited.waits("db"), ["operation"]);
    let mut roomy = scene(vec![("batch-limit", "2"), ("migration-limit", "1")]);
    assert!(roomy.waits("other").is_empty());
    roomy.state.load_limits.insert("n2".into(), 1);
    roomy.says("other", "load-threshold limits the operations on n2");
}

fn fenced(client: &str, ago: u64) -> Scene {
    let status = format!(
        "<fence_history><fence_event target='n2' action='reboot' device='power' client='{client}' \
         status='success' completed='{}'/></fence_history>",
        NOW - ago
    );
    Scene { n2: Some(FENCED), status, ..Scene::default() }
}

fn failed_stop() -> Vec<Event> {
    let failure = |id, action: &str| Event {
        resource: "db:0".into(),
        action: action.into(),
        failed: true,
        exit_code: Some(1),
        reason: "busy".into(),
        ..event(id, What::Result, 100, &[])
    };
    vec![
        failure(1, "monitor"),
        event(2, What::TransitionBegun, 100, &[1]),
        failure(3, "stop"),
        event(4, What::TransitionBegun, 100, &[2, 3]),
        Event { reason: "db failed there".into(), ..event(5, What::FencingNeeded, 100, &[4]) },
        Event { resource: "power".into(), ..event(6, What::FencingOrdered, 100, &[5]) },
        // An effect of the fencing.
        event(7, What::Lost, 99, &[6]),
        Event { author: "scheduler".into(), ..event(8, What::Fenced, 98, &[6]) },
    ]
}

#[test]
fn a_past_fencing_is_followed_to_its_cause_also_after_the_return() {
    let mut scene = fenced("scheduler", 98);
    scene.past.fencing = failed_stop();
    let cause = format!(
        "(reboot by power), as the cluster had decided\n  because the stop of db on n2 failed at {} \
         (error: busy)\n  'crm incident'",
        time((NOW - 100) * 1000)
    );
    scene.says("n2", "n2 is offline\n  because it was fenced, and has not rejoined\n");
    scene.says("n2", &cause);
    scene.n2 = None;
    scene.says("n2", &cause);
    scene.past.fencing.drain(..4);
    scene.says("n2", "because db failed there");
    assert!(scene.why("n1").json.get("last_fencing").is_none());
}

#[test]
fn the_status_stands_in_for_events_that_are_missing_or_older() {
    fenced("scheduler", 5).says("n2", "the reason is not among the events");
    let mut scene = fenced("alice", 5);
    scene.past.fencing = failed_stop();
    scene.says("n2", "(reboot by power), at the request of alice\n  'crm incident'");
}
