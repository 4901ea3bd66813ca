//! Fence devices that name the wrong machine, and agents that reach their devices at the same moment.

use crm_messaging::totem::Timing;

use super::interruptions::{cluster, use_agent_with_status};
use super::scenario::{Fencing, Quorum, Scenario};
use super::two_nodes::pair;
use super::world::Status;
use super::*;
use crate::controller::Input;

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
fn a_device_that_has_failed_to_fence_is_defective_until_it_answers() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    use_agent_with_status(&mut w);
    w.run_for(5_000);
    assert_eq!(defects(&w), [None]);

    (w.power.status, w.fencing_works) = (Status::Failing, false);
    w.crash(N2);
    w.run_for(20_000);
    w.boot(N2);
    w.run_for(20_000);
    let found = defects(&w);
    assert!(
        matches!(&found[..], [Some(defect)] if defect.starts_with("it could not fence n2")),
        "{found:?}"
    );

    (w.power.status, w.fencing_works) = (Status::Honest, true);
    w.run_for(70_000);
    assert_eq!(defects(&w), [None]);
}

#[test]
fn a_device_without_a_status_action_is_defective_from_a_failed_fencing_to_the_next_success() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N1).w;
    w.power.status = Status::Unsupported;
    use_agent_with_status(&mut w);
    w.run_for(5_000);
    assert_eq!(defects(&w), []);

    for works in [false, true] {
        w.fencing_works = works;
        w.crash(N2);
        w.run_for(20_000);
        w.boot(N2);
        w.run_for(20_000);
        assert_eq!(defects(&w).iter().flatten().count(), usize::from(!works), "{:?}", defects(&w));
    }
}

#[test]
fn an_answer_does_not_clear_a_device_that_has_refused_to_switch() {
    let mut w = cluster(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, Timing::default());

    (w.power.status, w.fencing_works) = (Status::AlwaysOn, false);
    w.crash(N2);
    w.run_for(20_000);
    w.boot(N2);
    w.run_for(70_000);
    assert!(matches!(&defects(&w)[..], [Some(_)]), "{:?}", defects(&w));

    w.restart_daemon(N1);
    w.run_for(20_000);
    w.feed(N1, Input::DevicesTested);
    w.run_for(20_000);
    assert!(matches!(&defects(&w)[..], [Some(_)]), "{:?}", defects(&w));

    w.stop(N1);
    w.run_for(20_000);
    w.crash(N1);
    w.boot(N1);
    w.run_for(20_000);
    assert!(matches!(&defects(&w)[..], [Some(_)]), "after a reboot: {:?}", defects(&w));

    for status in [Status::Failing, Status::AlwaysOn] {
        w.power.status = status;
        w.feed(N1, Input::DevicesTested);
        w.run_for(20_000);
    }
    assert!(matches!(&defects(&w)[..], [Some(_)]), "{:?}", defects(&w));

    w.fencing_works = true;
    w.crash(N2);
    w.run_for(20_000);
    w.boot(N2);
    w.run_for(20_000);
    assert_eq!(defects(&w), [None]);
}

#[test]
fn a_device_that_calls_a_running_node_off_fences_only_after_it_has_seen_it_on() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
    use_agent_with_status(&mut w);
    w.power.status = Status::AlwaysOff;
    w.run_for(3_700_000);

    w.crash(N2);
    w.run_for(20_000);
    assert_eq!((w.fence_calls.len(), w.runs_where("a")), (0, vec![]));

    // As when a virtual machine has moved to the hypervisor of this device.
    w.power.status = Status::AlwaysOn;
    w.run_to("the service is recovered", |w| w.runs_where("a") == [N1]);
}

#[test]
fn the_refusal_outlasts_a_restart_of_the_daemon_and_a_new_timeout() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
    use_agent_with_status(&mut w);
    w.power.status = Status::AlwaysOff;
    w.run_for(3_700_000);

    w.change(N1, |configuration| {
        let device = configuration.child_or_insert("resources").find_id_mut("fence").unwrap();
        let set = "<instance_attributes id='more'>\
            <nvpair id='more-timeout' name='pcmk_reboot_timeout' value='120s'/></instance_attributes>";
        device.push(crm_core::cib::parse(set).unwrap());
    });
    w.run_for(100);
    w.crash(N2);
    w.run_for(20_000);
    w.restart_daemon(N1);
    w.run_for(120_000);

    assert_eq!(w.controller_of(N1).refused_devices(), [("fence".to_string(), "n2".to_string())]);
    assert_eq!((w.fence_calls.len(), w.runs_where("a")), (0, vec![]));
}

#[test]
fn a_stand_in_for_tests_fences_whatever_its_status_says() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
    w.change(N1, |configuration| {
        let device = configuration.child_or_insert("resources").find_id_mut("fence");
        device.unwrap().set_attr("type", "fence_dummy");
    });
    w.power.status = Status::AlwaysOff;
    w.run_for(3_700_000);

    w.crash(N2);
    w.run_to("the service is recovered", |w| w.runs_where("a") == [N1]);
}

#[test]
fn a_node_that_loses_power_just_before_a_query_is_still_fenced() {
    for lead_ms in (0..600).step_by(100) {
        let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
        use_agent_with_status(&mut w);
        w.run_for(5_000);

        w.feed(N1, Input::DevicesTested);
        w.crash(N2);
        w.run_for(lead_ms);
        w.feed(N1, Input::DevicesTested);

        w.run_to("the service is recovered", |w| w.runs_where("a") == [N1]);
    }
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
