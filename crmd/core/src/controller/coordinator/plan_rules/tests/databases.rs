//! When a replica is promoted while its primary is being stopped.

use std::collections::BTreeMap;

use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_core::transition::{ActionIx, ActionKind, Graph};
use crm_rules::plan::Situation;

use super::left_out;

/// A node whose instance has this score and last operation. The digest is that of no parameters.
fn node_state(id: u32, score: u32, operation: &str, result: u32) -> String {
    format!(
        "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' expected='member'>
           <transient_attributes id='{id}'><instance_attributes id='t{id}'>
             <nvpair id='score{id}' name='master-db' value='{score}'/>
           </instance_attributes></transient_attributes>
           <lrm id='{id}'><lrm_resources><lrm_resource id='db' class='ocf' provider='crm' type='mysql'>
             <lrm_rsc_op id='db_last_0' operation='{operation}' call-id='1' rc-code='{result}' op-status='0'
               interval='0' transition-key='1:1:0:x' op-digest='f2317cad3d54cec5d7d7aa7d0bf35cf8'/>
           </lrm_resource></lrm_resources></lrm>
         </node_state>"
    )
}

/// n1 is in standby, after this operation.
fn standby(operation: &str, result: u32) -> String {
    format!(
        "<cib have-quorum='1'><configuration>
           <crm_config><cluster_property_set id='options'>
             <nvpair id='fencing' name='stonith-enabled' value='false'/>
           </cluster_property_set></crm_config>
           <nodes>
             <node id='1' uname='n1'><instance_attributes id='a'>
               <nvpair id='standby' name='standby' value='on'/>
             </instance_attributes></node>
             <node id='2' uname='n2'/>
           </nodes>
           <resources><clone id='c'>
             <meta_attributes id='m'>
               <nvpair id='m1' name='promotable' value='true'/><nvpair id='m2' name='notify' value='true'/>
             </meta_attributes>
             <primitive id='db' class='ocf' provider='crm' type='mysql'/>
           </clone></resources><constraints/>
         </configuration><status>{}{}</status></cib>",
        node_state(1, 200, operation, result),
        node_state(2, 100, "start", 0)
    )
}

/// The changes of role that the plan has, with `<` between those that are ordered.
fn order(xml: &str) -> String {
    let cib = crm_core::cib::parse(xml).unwrap();
    let nodes = BTreeMap::new();
    let now = Moment::default();
    let scheduled = scheduler::schedule(&Input::new(&cib, now)).graph;
    let graph = Situation::new(&cib, &nodes, now, true, false)
        .without_rule(left_out())
        .select(scheduled, |_, _, _| {})
        .graph;
    assert_eq!(graph.deadlocked().count(), 0);

    let chains = graph.included().map(|(ix, _)| longest_chain(&graph, ix));
    chains.max_by_key(Vec::len).unwrap().join(" < ")
}

fn longest_chain(graph: &Graph, last: ActionIx) -> Vec<&str> {
    let earlier = graph.inputs(last).into_iter().map(|input| longest_chain(graph, input));
    let mut chain = earlier.max_by_key(Vec::len).unwrap_or_default();

    let action = graph.get(last).unwrap();
    if action.kind == ActionKind::RscOp && action.operation != "notify" {
        chain.push(&action.operation);
    }
    chain
}

#[test]
fn a_demoted_server_stops_after_the_promotion() {
    assert_eq!(order(&standby("promote", 0)), "demote < promote < stop");
    assert_eq!(order(&standby("demote", 0)), "promote < stop");
}

#[test]
fn drbd_stops_after_the_promotion_only_if_the_copies_are_equal() {
    let behind = standby("promote", 0).replace("mysql", "drbd");
    assert_eq!(order(&behind), "demote < stop < promote");
    assert_eq!(order(&behind.replace("'100'", "'200'")), "demote < promote < stop");
}

#[test]
fn a_director_needs_no_notifications_for_that() {
    let planned = standby("promote", 0).replace("mysql", "ipvs").replace("'notify'", "'note'");
    assert_eq!(order(&planned), "demote < promote < stop");
}

#[test]
fn a_server_whose_demotion_has_failed_stops_first() {
    assert_eq!(order(&standby("demote", 1)), "stop < promote");
}

#[test]
fn other_agents_and_starts_keep_the_order() {
    let planned = standby("promote", 0);
    assert_eq!(order(&planned.replace("'crm'", "'site'")), "demote < stop < promote");
    assert_eq!(order(&planned.replace("'start'", "'stop'")), "demote < stop < start < promote");
}

#[test]
fn a_failed_primary_starts_after_the_promotion_only_if_it_has_nothing_to_add() {
    let failed = |mode: &str| {
        let record = format!("<nvpair id='record' name='db-primary' value='n1 {mode} 1'/>");
        standby("demote", 1)
            .replace("'on'", "'off'")
            .replace("'200'", "'1'")
            .replace("value='false'/>", &format!("value='false'/>{record}"))
    };

    assert_eq!(order(&failed("semi-sync")), "stop < promote < start");
    assert_eq!(order(&failed("async")), "stop < start < promote");
}

/// Whether n2 is promoted after a stop has failed on n1.
fn is_promoted(recorded_primary: &str, has_fencing: bool) -> bool {
    let record = format!("<nvpair id='record' name='db-primary' value='{recorded_primary}'/>");
    let xml = standby("stop", 1)
        .replacen("db_last_0", "db_last_failure_0", 1)
        .replace("value='false'/>", &format!("value='{has_fencing}'/>{record}"))
        .replace("</resources>", "<primitive id='f' class='stonith' type='x'/></resources>");
    let cib = crm_core::cib::parse(&xml).unwrap();

    let now = Moment::default();
    let input = Situation::new(&cib, &BTreeMap::new(), now, true, false)
        .without_rule(left_out())
        .scheduler_input();
    let graph = scheduler::schedule(&Input::new(&input, now)).graph;
    graph.included().any(|(_, action)| action.operation == "promote" && action.resource.is_some())
}

#[test]
fn a_primary_that_may_still_run_gets_no_successor() {
    assert!(!is_promoted("n1 alone 2", false));
    assert!(!is_promoted("", false));
}

#[test]
fn neither_a_stuck_replica_nor_a_fenced_primary_prevents_a_promotion() {
    assert!(is_promoted("n2 alone 2", false));
    assert!(is_promoted("n1 alone 2", true));
}
