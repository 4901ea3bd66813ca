//! Fence devices that name the wrong machine, and agents that reach their devices at the same moment.

use crm_messaging::totem::Timing;

use super::interruptions::cluster;
use super::scenario::{Fencing, Quorum, Scenario};
use super::two_nodes::pair;
use super::world::Status;
use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn defects(w: &World) -> Vec<Option<String>> {
    w.controller_of(N1).sightings().into_iter().map(|sighting| sighting.defect).collect()
}

#[test]
fn a_device_that_calls_a_running_node_off_is_reported_and_not_believed() {
    let mut w = cluster(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, Timing::default());
    assert_eq!(defects(&w), [None]);

    w.power.status = Status::AlwaysOff;
    w.run_for(3_600_000);
    assert!(
        matches!(&defects(&w)[..], [Some(defect)] if defect.starts_with("it reports n2 as off"))
    );

    let before = w.disturbances();
    w.split(&[N2]);
    w.run_for(2_000);
    w.merge_all();
    w.run_for(5_000);
    assert_eq!(w.disturbances(), before);
}

#[test]
fn nodes_that_have_met_again_do_not_both_complete_a_fencing() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
    let starts = w.starts("a");
    // The agents keep trying to log in until the switch is back.
    w.power.switching_time = 15_000;
    w.scatter();
    w.run_to("both agents run", |w| w.fencings_in_flight().len() == 2);

    w.merge_all();
    w.run_for(45_000);

    assert_eq!((w.fencings, w.count_up()), (0, 2));
    assert_eq!((w.runs_where("a"), w.starts("a")), (vec![N2], starts));
}
