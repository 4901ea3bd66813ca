//! Cases of Pacemaker's fencing suite that need a whole cluster (docs/reference/fencing.md).

use std::time::Duration;

use crm_messaging::group::NodeId;

use super::scenario::{Fencing, Quorum, Scenario};
use super::world::World;
use super::{DEVICE, PRIMITIVES, calls, world};

/// Three nodes and two devices, of which the first one cannot do what it is asked.
fn with_a_broken_device(levels: &str) -> World {
    let mut w = world(3, 71, true);
    let second = DEVICE.replace("'fence'", "'fence2'");
    w.configure(&format!("{PRIMITIVES}{DEVICE}{second}"), true);
    w.set_levels(levels);
    w.rest();
    w.broken_calls.insert(("fence", "reboot"));
    w
}

#[test]
fn what_one_device_cannot_do_the_next_one_does() {
    let levels = "<fencing-level id='l1' target='n3' index='1' devices='fence'/>\
        <fencing-level id='l2' target='n3' index='2' devices='fence2'/>";
    for levels in ["", levels] {
        let mut w = with_a_broken_device(levels);
        w.crash(NodeId(3));
        w.rest();
        // It may be the way from one of the nodes to the device that is broken.
        assert_eq!(calls(&w), ["fence reboot", "fence reboot", "fence2 reboot"]);
        w.all_run_once(&["a", "b", "c", "d"]);
    }
}

#[test]
fn who_wants_the_same_shares_one_fencing() {
    let mut w = world(3, 72, true);
    (0..5).for_each(|_| w.ask_fencing(NodeId(3)));
    w.rest();
    assert_eq!((calls(&w), w.fencings), (vec!["fence off".to_string()], 1));
}

#[test]
fn of_two_members_that_want_each_other_fenced_one_survives() {
    for seed in 0..8 {
        let mut w = Scenario::new(2, Quorum::TwoNode, Fencing::Power).build(seed);
        let requests =
            [(1, 2), (2, 1)].map(|(by, of)| w.request_fencing(NodeId(by), NodeId(of), "reboot"));
        w.run_for(3_000);
        assert_eq!((w.count_up(), w.fence_calls.len()), (1, 1), "seed {seed}");
        assert_eq!(requests.map(|id| w.answers.get(&id).copied()).iter().flatten().count(), 2);
    }
}

#[test]
fn a_delay_that_is_asked_for_is_for_the_first_device_only() {
    for (asked, waited) in [(3, [5, 2, 2]), (0, [2, 2, 2]), (-1, [0, 0, 0])] {
        let mut w = world(3, 73, true);
        let device = |id: &str| {
            let base = "<nvpair id='ID-d' name='pcmk_delay_base' value='2s'/>".replace("ID", id);
            let device = DEVICE.replace("'fence'", &format!("'{id}'")).replace("/>", ">");
            format!(
                "{device}<instance_attributes id='{id}-i'>{base}</instance_attributes></primitive>"
            )
        };
        w.configure(&format!("{PRIMITIVES}{}{}", device("fence"), device("fence2")), true);
        w.rest();
        w.broken_calls.insert(("fence", "off"));
        w.ask_fencing_after(asked, NodeId(3));
        w.rest();
        assert_eq!(calls(&w), ["fence off", "fence off", "fence2 off"]);
        let seconds: Vec<u64> = w.fence_delays.iter().map(Duration::as_secs).collect();
        assert_eq!(seconds, waited, "{asked}");
    }
}
