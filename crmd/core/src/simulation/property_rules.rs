//! Fencing that a rule switches off: either fencing or a lease protects a resource at all times (R1, R2).

use crm_core::cib::parse;
use crm_core::model::properties::{Properties, clock};

use super::scenario::{Fencing, Quorum, Scenario};
use super::*;

/// A cluster whose fencing ends after this many seconds. With fencing, a node without quorum keeps its resources.
fn fenced_for(seconds: i64) -> World {
    let scenario = Scenario::new(3, Quorum::Majority, Fencing::Power);
    let mut w = Scenario { policy: "freeze", slow_stop: true, ..scenario }.build(1);
    let epoch = clock::last_commit(w.coordinator().replica().cib()) + seconds;
    let start = jiff::Timestamp::from_second(epoch).unwrap().strftime("%Y-%m-%d %H:%M:%SZ");
    let set = format!(
        "<cluster_property_set id='window' score='1'><rule id='window-r' score='0'>\
         <date_expression id='window-d' operation='gt' start='{start}'/></rule>\
         <nvpair id='window-f' name='stonith-enabled' value='No'/></cluster_property_set>"
    );
    let id = w.change(NodeId(1), |it| it.child_or_insert("crm_config").push(parse(&set).unwrap()));
    w.rest();
    assert!(w.acknowledged(id));
    w
}

fn uses_leases(w: &World) -> Vec<bool> {
    w.listed()
        .into_iter()
        .map(|n| Properties::in_force(w.controller_of(n).replica().cib()).relies_on_leases())
        .collect()
}

#[test]
fn leases_replace_fencing_when_a_date_has_come() {
    let mut w = fenced_for(30);
    assert_eq!(uses_leases(&w), [false; 3]);
    w.run_for(35_000);
    assert_eq!(uses_leases(&w), [true; 3]);
    let node = w.location("d");
    w.split(&[node]);
    w.run_for(20_000);
    assert!(w.location("d") != node && w.fenced.is_empty());
}

#[test]
fn a_node_that_was_lost_before_that_date_is_still_fenced() {
    let mut w = fenced_for(30);
    let node = w.location("d");
    w.fencing_works = false;
    w.split(&[node]);
    w.run_for(60_000);
    assert_eq!((w.runs_where("d"), uses_leases(&w)), (vec![node], vec![false; 3]));
    w.confirm_off(node);
    w.crash(node);
    w.rest();
    assert!(
        w.location("d") != node
            && Properties::in_force(w.coordinator().replica().cib()).relies_on_leases()
    );
}
