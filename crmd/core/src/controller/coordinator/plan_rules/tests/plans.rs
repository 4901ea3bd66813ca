//! Plans for states that the simulations rarely reach, or in which a second rule hides the lack of the first.

use crm_core::cib::{parse, restart};
use crm_core::model::status::{Standing, StatusMut};
use crm_core::scalar::secret::DECLARED;
use crm_core::scheduler::{Input, schedule};
use crm_core::transition::{Action, ActionIx, Mark};

use super::super::*;
use super::left_out;
use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::testing::*;

const A: &str = "<primitive id='a' class='ocf' provider='heartbeat' type='Dummy'/>";
const B: &str = "<primitive id='b' class='ocf' provider='heartbeat' type='Dummy'/>";
const DEVICE: &str = "<primitive id='fence' class='stonith' type='fence_ipmilan'/>";
const A_THEN_B: &str = "<rsc_order id='order' first='a' then='b'/>";

/// The last operation of a resource on a node, and its exit code.
type Record = (u32, &'static str, &'static str, u8);

/// Gives a context these resources, constraints and operations, and an entry for each node.
fn with(mut cx: Context, resources: &[&str], constraints: &str, records: &[Record]) -> Context {
    let nodes = "<node id='1' uname='n1'/><node id='2' uname='n2'/><node id='3' uname='n3'/>";
    let sections =
        [("nodes", nodes), ("resources", &resources.concat()), ("constraints", constraints)];
    cx.cib.tamper(|cib| {
        for (name, content) in sections {
            let section = parse(&format!("<{name}>{content}</{name}>")).unwrap();
            *cib.child_or_insert("configuration").child_or_insert(name) = section;
        }
        records.iter().for_each(|record| add_record(cib, *record));
    });
    cx
}

/// The digest is that of no parameters.
fn add_record(cib: &mut Element, (node, resource, operation, code): Record) {
    let agent = match resource {
        "fence" => "class='stonith' type='fence_ipmilan'",
        _ => "class='ocf' provider='heartbeat' type='Dummy'",
    };
    let expected = if operation == "monitor" { 7 } else { 0 };
    let history = format!(
        "<lrm_resource id='{resource}' {agent}><lrm_rsc_op id='{resource}_last_0' operation='{operation}' call-id='1' \
         rc-code='{code}' op-status='0' interval='0' transition-key='1:1:{expected}:x' \
         op-digest='f2317cad3d54cec5d7d7aa7d0bf35cf8'/></lrm_resource>"
    );

    let state = cib.child_or_insert("status").find_id_mut(&node.to_string()).unwrap();
    state.child_or_insert("lrm").child_or_insert("lrm_resources").push(parse(&history).unwrap());
}

/// The resource `a` with a parameter.
fn with_parameter(pair: &Element) -> String {
    A.replace(
        "/>",
        &format!("><instance_attributes id='i'>{pair}</instance_attributes></primitive>"),
    )
}

/// A plan after all rules. Its actions are named by their keys and nodes.
struct Plan(Selection);

impl Plan {
    fn of(cx: &Context) -> Plan {
        Plan::in_situation(cx, Live::new(cx).situation())
    }

    fn in_situation(cx: &Context, situation: Situation<'_>) -> Plan {
        let situation = situation.without_rule(left_out());
        let input = situation.scheduler_input();
        let mut graph = schedule(&Input::new(&input, cx.moment())).graph;
        situation.revise(&mut graph);
        Plan(situation.select(graph, |_, _, _| {}))
    }

    fn find(&self, name: &str) -> Option<(ActionIx, &Action)> {
        let has_name = |action: &Action| {
            action.node.as_ref().is_some_and(|node| format!("{} {}", action.key, node.name) == name)
        };
        self.0.graph.included().find(|(_, action)| has_name(action))
    }

    /// An action of the plan, and all that precede it.
    fn up_to(&self, name: &str) -> BTreeSet<ActionIx> {
        let Some((last, _)) = self.find(name) else { panic!("no {name} in {:?}", self.keys()) };
        let mut all = BTreeSet::from([last]);
        let mut open = vec![last];
        while let Some(ix) = open.pop() {
            open.extend(self.0.graph.inputs(ix).into_iter().filter(|input| all.insert(*input)));
        }
        all
    }

    fn keys(&self) -> Vec<&str> {
        self.0.graph.included().map(|(_, action)| action.key.as_str()).collect()
    }

    /// Whether an action of the plan can be executed.
    fn executes(&self, name: &str) -> bool {
        let mut actions = self.up_to(name).into_iter().map(|ix| self.0.graph.get(ix).unwrap());
        actions.all(|action| action.mark == Mark::Included && !self.0.omitted.contains(&action.id))
    }

    /// Whether one action of the plan waits for another.
    fn orders(&self, first: &str, then: &str) -> bool {
        self.up_to(first).is_subset(&self.up_to(then))
    }
}

#[test]
fn a_node_that_has_left_is_not_fenced_for_its_device() {
    let mut cx = with(context(&[]), &[DEVICE], "", &[(3, "fence", "start", 0)]);
    cx.cib.tamper(|cib| StatusMut::new(cib).set_standing(N3, "n3", Standing::Left));

    let plan = Plan::of(&cx);

    assert!(plan.executes("fence_start_0 n1"));
    assert!(plan.find("stonith-n3-reboot n3").is_none(), "{:?}", plan.keys());
}

#[test]
fn an_abandoned_restart_stops_nothing() {
    for is_abandoned in [false, true] {
        let mut cx = with(context(NO_FENCING), &[A], "", &[(1, "a", "start", 0)]);
        cx.cib.tamper(|cib| {
            restart::request(cib.child_or_insert("configuration").find_id_mut("a").unwrap());
            StatusMut::new(cib).set_restarts_abandoned(is_abandoned);
        });

        assert_eq!(Plan::of(&cx).find("a_stop_0 n1").is_none(), is_abandoned);
    }
}

#[test]
fn a_failed_stop_of_an_untried_resource_fences_nobody() {
    for is_untried in [false, true] {
        let mut cx = with(context(&[]), &[A, DEVICE], "", &[(2, "a", "stop", 1)]);
        let value = is_untried.then_some("start");
        cx.cib.tamper(|cib| {
            StatusMut::new(cib).set_transient("n2", "#untried-a", value);

            // A failed operation is recorded twice, and its key selects the `on-fail` that applies.
            let history = cib.child_or_insert("status").find_id_mut("a").unwrap();
            let stop = history.child_or_insert("lrm_rsc_op");
            stop.set_attr("operation_key", "a_stop_0");
            let failure = stop.clone();
            history.push(failure.with("id", "a_last_failure_0"));
        });

        let Plan(selection) = Plan::of(&cx);
        let fences = selection.graph.included().any(|(_, action)| action.operation == "stonith");
        assert_eq!(fences, !is_untried);
    }
}

#[test]
fn an_order_names_the_parameters_that_were_declared_as_secrets() {
    let mut pair = Element::new("nvpair").with("id", "p").with("name", "state").with("value", "x");
    crm_core::redact::declared::mark(&mut pair, Some("${env:STATE}"));

    let plan = Plan::of(&with(context(NO_FENCING), &[&with_parameter(&pair)], "", &[]));

    let (_, start) = plan.find("a_start_0 n1").unwrap();
    assert_eq!(start.meta(DECLARED.trim_start_matches("CRM_meta_")), Some("state"));
}

#[test]
fn a_minority_stops_without_the_probes_of_an_absent_node() {
    let records = [(1, "a", "start", 0), (1, "b", "start", 0)];
    let mut cx = with(context_after_loss(1, NO_FENCING), &[A, B], A_THEN_B, &records);
    cx.cib.tamper(|cib| StatusMut::new(cib).set_standing(N2, "n2", Standing::Leased));

    let plan = Plan::of(&cx);

    assert!(plan.executes("a_stop_0 n1"));
    assert!(plan.find("a_monitor_0 n2").is_none());
}

#[test]
fn a_minority_stops_a_resource_whose_dependent_is_unreachable() {
    let records = [(1, "a", "start", 0), (1, "b", "monitor", 7), (2, "b", "start", 0)];

    let plan = Plan::of(&with(context_after_loss(1, &[]), &[A, B, DEVICE], A_THEN_B, &records));

    assert!(plan.executes("a_stop_0 n1"));
}

#[test]
fn a_lost_node_is_fenced_although_its_entry_was_deleted() {
    let mut cx = with(context_after_loss(2, &[]), &[A, DEVICE], "", &[(3, "a", "start", 0)]);
    cx.cib.tamper(|cib| {
        let entries = cib.at_mut(&["configuration", "nodes"]).unwrap();
        entries.retain(|entry| entry.id() != Some("3"));
    });

    assert!(Plan::of(&cx).orders("stonith-n3-reboot n3", "a_start_0 n1"));
}

#[test]
fn a_clone_in_a_minority_stops_before_another_member_is_fenced() {
    let clone = format!("<clone id='all'>{A}</clone>");
    let records = [(1, "a", "start", 0), (2, "a", "start", 0), (2, "b", "stop", 1)];
    let mut cx = with(context(&[]), &[&clone, B, DEVICE], "", &records);
    cx.cib.tamper(|cib| StatusMut::new(cib).set_quorum(false));

    let plan = Plan::in_situation(
        &cx,
        Situation::new(cx.document(), cx.nodes(), cx.moment(), false, false),
    );

    assert!(!plan.orders("stonith-n2-reboot n2", "a_stop_0 n1"));
}

#[test]
fn a_promotion_waits_for_the_probes_on_other_nodes() {
    let clone = format!(
        "<clone id='all'>{A}<meta_attributes id='m'><nvpair id='m1' name='promotable' value='true'/>\
         <nvpair id='m2' name='clone-max' value='1'/></meta_attributes></clone>"
    );
    let mut cx = with(context(NO_FENCING), &[&clone], "", &[(1, "a", "start", 0)]);
    cx.cib.tamper(|cib| _ = StatusMut::new(cib).set_transient("n1", "master-a", Some("10")));

    assert!(Plan::of(&cx).orders("a_monitor_0 n2", "a_promote_0 n1"));
}

#[test]
fn a_restart_stops_only_after_the_probes_that_its_start_waits_for() {
    let changed = with_parameter(
        &Element::new("nvpair").with("id", "p").with("name", "state").with("value", "x"),
    );

    let plan = Plan::of(&with(context(NO_FENCING), &[&changed], "", &[(1, "a", "start", 0)]));

    assert!(plan.orders("a_stop_0 n1", "a_start_0 n1"));
    assert!(plan.orders("a_monitor_0 n2", "a_stop_0 n1"));
}

#[test]
fn a_node_whose_lease_runs_gets_no_order() {
    let plan = Plan::of(&with(context_after_loss(2, NO_FENCING), &[A], "", &[]));

    assert!(plan.executes("a_monitor_0 n2"));
    assert!(!plan.executes("a_monitor_0 n3"));
}

#[test]
fn a_frozen_partition_fences_no_member() {
    let cx = with(context(&[]), &[A, DEVICE], "", &[(2, "a", "stop", 1)]);
    for is_frozen in [false, true] {
        let situation = Situation::new(cx.document(), cx.nodes(), cx.moment(), true, is_frozen);

        assert_eq!(Plan::in_situation(&cx, situation).executes("stonith-n2-reboot n2"), !is_frozen);
    }
}

#[test]
fn nothing_moves_to_a_node_that_has_just_joined_before_it_is_probed() {
    let prefers_n3 = "<rsc_location id='home' rsc='a' node='n3' score='100'/>";
    let cx = with(context(NO_FENCING), &[A], prefers_n3, &[(1, "a", "start", 0)]);
    let joined = BTreeSet::from([Host::Member(N3)]);

    let plan =
        Plan::in_situation(&cx, Live { unprobed: Some(&joined), ..Live::new(&cx) }.situation());

    assert!(Plan::of(&cx).executes("a_stop_0 n1"));
    assert!(!plan.executes("a_stop_0 n1"));
}
