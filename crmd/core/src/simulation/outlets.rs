//! Fence devices that name the wrong machine, and agents that reach their devices at the same moment.

use crm_messaging::totem::Timing;

use super::interruptions::{cluster, use_agent_with_status};
use super::scenario::{Fencing, Quorum, Scenario};
use super::two_nodes::pair;
use super::world::{Model, Status};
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
fn a_failed_fencing_is_not_held_against_a_device_that_answers_again() {
    let mut w = cluster(Scenario::new(2, Quorum::TwoNode, Fencing::Power), 1, Timing::default());

    (w.power.status, w.fencing_works) = (Status::AlwaysOn, false);
    w.crash(N2);
    w.run_for(20_000);
    w.boot(N2);
    w.run_for(20_000);

    assert_eq!((defects(&w), w.troubles()), (vec![None], vec![]));
}

fn untested(w: &World, node: NodeId) -> Vec<String> {
    w.controller_of(node).state_reply().untested_fencing
}

fn reboot_all(w: &mut World) {
    [N1, N2].into_iter().for_each(|node| w.crash(node));
    [N1, N2].into_iter().for_each(|node| w.boot(node));
    w.merge_all();
    w.run_for(30_000);
}

#[test]
fn a_reset_with_a_new_boot_proves_a_device_for_that_node() {
    for bmc in [Model::IPMI, Model::CYCLING, Model { confirmation: 20_000, ..Model::CYCLING }] {
        let mut w = resets::cluster(2, bmc, false);
        assert_eq!(untested(&w, N1), ["n1", "n2"]);

        w.request_fencing(N1, N2, "reboot");
        w.run_for(40_000);
        assert_eq!(untested(&w, N1), ["n1"], "{bmc:?}");

        reboot_all(&mut w);
        assert_eq!([untested(&w, N1), untested(&w, N2)], [["n1"], ["n1"]], "{bmc:?}");
    }
}

/// A pair whose device has confirmed a fencing of n2, which is in standby, without switching it.
fn pair_with_a_disproved_device() -> World {
    let mut w = resets::cluster(2, Model::IPMI, true);
    w.change(N1, |configuration| {
        edits::set_node_attribute(configuration, "n2", "standby", Some("on"))
    });
    w.rest();

    w.lies = true;
    w.request_fencing_test(N1, N2);
    w.run_to("the daemon of n2 exits", |w| !w.is_up(N2));
    w.lies = false;

    // The service manager starts it again.
    w.run_for(5_000);
    w.boot(N2);
    w.run_for(10_000);
    w
}

fn disproved(w: &World) -> Vec<(String, String)> {
    w.controller_of(N1).disproved_devices()
}

#[test]
fn a_device_is_disproved_by_the_boot_that_it_has_confirmed_as_ended() {
    let mut w = pair_with_a_disproved_device();
    assert_eq!(disproved(&w), [("fence".to_string(), "n2".to_string())]);

    reboot_all(&mut w);
    w.change(N1, |configuration| {
        configuration.find_id_mut("fence").unwrap().set_attr("id", "renamed");
    });
    w.rest();
    assert_eq!(disproved(&w), [("renamed".to_string(), "n2".to_string())]);

    w.fence_calls.clear();
    let request = w.request_fencing(N1, N2, "reboot");
    w.run_for(30_000);
    assert!(!w.acknowledged(request) && w.fence_calls.is_empty());
}

/// As with a suspended guest, which its agent takes for off, and then resumes.
#[test]
fn a_node_that_rejoins_before_a_false_confirmation_counts_again() {
    let mut w = resets::cluster(3, Model::SLOW_LOGIN, false);
    w.change(N1, |configuration| {
        edits::set_node_attribute(configuration, "n2", "standby", Some("on"))
    });
    w.rest();

    w.lies = true;
    w.split(&[N2]);
    w.run_to("the order", |w| w.fencer_of(N2).is_some());
    w.merge_all();
    w.run_to("the daemon of n2 exits", |w| !w.is_up(N2));
    w.lies = false;

    w.run_for(5_000);
    w.boot(N2);
    w.run_for(10_000);

    let members = w.controller_of(N1).state_reply().members;
    assert!(members.iter().all(|member| member.online && !member.pending), "{members:?}");
}

#[test]
fn a_real_test_or_another_outlet_ends_the_disproof() {
    let mut w = pair_with_a_disproved_device();
    w.request_fencing_test(N1, N2);
    w.run_for(40_000);
    assert_eq!((disproved(&w), untested(&w, N1)), (vec![], vec!["n1".to_string()]));

    let mut w = pair_with_a_disproved_device();
    add_parameter(&mut w, "pcmk_host_map", "n1:n1;n2:7");
    assert_eq!((disproved(&w), untested(&w, N1).len()), (vec![], 2));
}

#[test]
fn another_login_ends_a_proof_but_no_disproof() {
    let mut w = pair_with_a_disproved_device();
    add_parameter(&mut w, "ssl_insecure", "1");
    assert_eq!(disproved(&w), [("fence".to_string(), "n2".to_string())]);

    w.request_fencing_test(N1, N2);
    w.run_for(40_000);
    assert_eq!(untested(&w, N1), ["n1"]);

    add_parameter(&mut w, "username", "guest");
    assert_eq!(untested(&w, N1), ["n1", "n2"]);
}

fn add_parameter(w: &mut World, name: &str, value: &str) {
    let set = format!(
        "<instance_attributes id='set-{name}'><nvpair id='pair-{name}' name='{name}' value='{value}'/>\
         </instance_attributes>"
    );
    w.change(N1, |configuration| {
        configuration.find_id_mut("fence").unwrap().push(crm_core::cib::parse(&set).unwrap());
    });
    w.rest();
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
fn one_off_is_enough_if_the_node_is_heard_afterwards() {
    let mut w = pair(Quorum::TwoNode, Fencing::Power, N2).w;
    use_agent_with_status(&mut w);
    w.run_for(5_000);

    w.power.status = Status::AlwaysOff;
    w.feed(N1, Input::DevicesTested);
    w.run_for(2_500);
    w.crash(N2);
    w.run_for(20_000);
    assert_eq!((w.fence_calls.len(), w.runs_where("a")), (0, vec![]));

    w.crash(N1);
    w.boot(N1);
    w.run_for(5_000);
    assert_eq!(w.controller_of(N1).refused_devices(), [("fence".to_string(), "n2".to_string())]);
}

/// A pair whose device is proved for n2, which has then joined from another machine while the device failed.
fn pair_with_a_restored_node() -> World {
    let mut w = resets::cluster(2, Model::IPMI, true);
    use_agent_with_status(&mut w);
    w.power.machines.insert(N2, "original".into());
    w.request_fencing(N1, N2, "reboot");
    w.run_for(40_000);
    assert_eq!((untested(&w, N1), defects(&w)), (vec!["n1".to_string()], vec![None]));

    w.power.status = Status::Failing;
    w.power.machines.insert(N2, "restored".into());
    w.request_fencing(N1, N2, "reboot");
    w.run_for(40_000);
    w.fence_calls.clear();
    w
}

#[test]
fn a_node_on_another_machine_is_not_fenced_by_a_device_that_calls_it_off() {
    let mut w = pair_with_a_restored_node();
    assert_eq!([untested(&w, N1), untested(&w, N2)], [["n1", "n2"], ["n1", "n2"]]);
    assert!(matches!(defects(&w)[..], [Some(_)]));

    w.power.status = Status::AlwaysOff;
    w.crash(N2);
    w.run_for(60_000);

    assert!(w.fence_calls.is_empty());
}

#[test]
fn a_node_on_another_machine_is_fenced_once_the_device_reports_it_as_on() {
    let mut w = pair_with_a_restored_node();

    w.power.status = Status::AlwaysOn;
    w.crash(N2);

    w.run_to("the device is used", |w| !w.fence_calls.is_empty());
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
