//! Remote and guest nodes without fencing.
//!
//! A remote node has no lease, so its managed services are unprotected once no member reaches it. The random seeds
//! therefore draw one fault at a time from those that the manual promises to survive, and R1 has no exception.

use crm_api::proto::FenceRequest;

use super::*;
use crate::controller::Request;

/// The seeds of an ordinary test run.
const SEEDS: std::ops::Range<u64> = 0..8;
/// Enough for the connection's start to time out on every member.
const GIVEN_UP: u64 = 45_000;

/// The faults of the main family after which some member still reaches every host that runs something.
const SURVIVED: [&str; 11] = [
    "host crashes",
    "host reboots",
    "remote daemon stops",
    "remote service fails",
    "guest's resource fails",
    "holder crashes",
    "holder loses quorum",
    "holder stops",
    "holder and its hosts cut off",
    "all members cut off",
    "all members lose power",
];
/// Those that an unmanaged service survives too.
const SURVIVED_UNMANAGED: [&str; 6] = [
    "host freezes",
    "host cut off from all",
    "remote daemon dies",
    "remote daemon stops",
    "holder crashes",
    "holder and its hosts cut off",
];

/// Switches on or off something that makes s1 on r1 unmanaged.
type Unmanage = fn(&mut Element, bool);

const WAYS_TO_UNMANAGE: [Unmanage; 4] = [
    |it, is_on| set_node_attribute(it, "r1", "maintenance", is_on.then_some("true")),
    |it, is_on| set_property(it, "maintenance-mode", is_on.then_some("true")),
    |it, is_on| set_meta(it, "r1", "maintenance", &is_on.to_string()),
    |it, is_on| set_meta(it, "s1", "is-managed", &(!is_on).to_string()),
];

fn fault(name: &str) -> Event {
    *FAULTS.iter().find(|(known, ..)| *known == name).unwrap()
}

fn strike(w: &mut World, name: &str, host: &'static str) {
    w.trace(NodeId(1), format_args!("fault: {name}, {host}"));
    fault(name).2(w, NodeId(1), host);
}

/// Commits on a member that has quorum, whichever partition that is in.
fn administer_majority(w: &mut World, edit: impl FnOnce(&mut Element)) {
    let member = w.listed().into_iter().find(|&n| w.is_up(n) && w.is_quorate(n)).unwrap();
    let id = w.change(member, edit);
    w.run_for(GIVEN_UP);
    assert!(w.acknowledged(id));
}

#[test]
fn remote_nodes_without_fencing_survive_single_faults() {
    seeds::run(SEEDS, 2, |seed| {
        let mut w = drawn_cluster(seed, if seed % 4 == 3 { 5 } else { 3 }, Fencing::Off);
        for _ in 0..2 {
            if w.random(3) == 0 {
                // These two leave everything on r1 unmanaged.
                let unmanage = pick(&mut w, &WAYS_TO_UNMANAGE[..2]);
                administer(&mut w, |it| unmanage(it, true));
                let name = pick(&mut w, &SURVIVED_UNMANAGED);
                strike(&mut w, name, "r1");
            } else {
                let (name, host) = (pick(&mut w, &SURVIVED), pick(&mut w, &HOSTS));
                strike(&mut w, name, host);
            }
            let pause = w.random(GIVEN_UP);
            w.run_for(pause);
            recover(&mut w);
        }
    });
}

#[test]
fn a_holder_stops_the_services_of_a_host_that_is_cut_off_with_it() {
    let mut w = plain_cluster(3, Fencing::Off);
    strike(&mut w, "holder and its hosts cut off", "r1");
    w.run_for(GIVEN_UP);
    assert!(matches!(&w.places("s1")[..], [on] if on != "r1"), "{:?}", w.places("s1"));
}

/// The end of the maintenance does not release the hold.
#[test]
fn an_unmanaged_service_is_held_until_its_node_is_connected_again() {
    for (way, unmanage) in WAYS_TO_UNMANAGE.into_iter().enumerate() {
        for name in ["remote daemon dies", "holder and its hosts cut off"] {
            let mut w = plain_cluster(3, Fencing::Off);
            administer(&mut w, |it| set_meta(it, "dbs", "target-role", "Stopped"));
            administer(&mut w, |it| unmanage(it, true));
            strike(&mut w, name, "r1");
            w.run_for(GIVEN_UP);
            administer_majority(&mut w, |it| unmanage(it, false));
            assert_eq!(w.places("s1"), ["r1"], "{way}, {name}");
            repair(&mut w);
            administer(&mut w, |it| set_meta(it, "dbs", "target-role", "Started"));
            await_complete(&mut w, name);
            assert!(w.troubles().iter().all(|text| !text.contains("may still be running")));
        }
    }
}

#[test]
fn a_hold_outlives_all_members_and_ends_with_a_confirmation() {
    let mut w = plain_cluster(3, Fencing::Off);
    administer(&mut w, |it| WAYS_TO_UNMANAGE[0](it, true));
    strike(&mut w, "remote daemon stops", "r1");
    w.run_for(GIVEN_UP);
    strike(&mut w, "all members lose power", "r1");
    w.heal_and_rest();
    administer_majority(&mut w, |it| WAYS_TO_UNMANAGE[0](it, false));
    assert_eq!(w.places("s1"), ["r1"]);
    assert!(w.troubles().iter().any(|text| text.contains("crm node clearstate r1")));

    strike(&mut w, "host crashes", "r1");
    let confirm = FenceRequest { node: "r1".into(), confirm: true, ..FenceRequest::default() };
    w.request(NodeId(1), Request::Fence(confirm));
    w.run_for(GIVEN_UP);
    assert_eq!(w.places("s1").len(), 1, "{:?}", w.troubles());
}

#[test]
fn a_promoted_instance_is_held_too() {
    let mut w = plain_cluster(3, Fencing::Off);
    administer(&mut w, |it| {
        let home = "<rsc_location id='primary' rsc='dbs' role='Promoted' node='r1' score='1000'/>";
        add(it, "constraints", home);
    });
    administer(&mut w, |it| WAYS_TO_UNMANAGE[0](it, true));
    strike(&mut w, "remote daemon stops", "r1");
    w.run_for(GIVEN_UP);
    assert_eq!(promoted(&w), ["r1"]);
}

/// The machine is stopped when the lease expires, because that ends the service too.
#[test]
fn a_guest_keeps_running_while_its_service_stops_within_the_lease() {
    for (lease, is_spared) in [("10s", true), ("1s", false)] {
        let mut w = plain_cluster(3, Fencing::Off);
        administer(&mut w, |it| set_property(it, "quorum-lease", Some(lease)));
        w.on_host("g1", "its stops are slow", |host, _| host.stops_slowly = true);
        let host = w.location("vm");
        w.split(&[host]);
        w.run_while(GIVEN_UP, |w| w.runs_where("vm") == [host]);
        let guest = &w.remotes.hosts["g1"];
        assert_eq!((w.runs_where("vm").len(), guest.killed.is_empty()), (0, is_spared), "{lease}");
    }
}
