//! Acknowledged ticket changes outlive partitions and restarts.

use crm_api::proto;
use crm_core::model::status;

use super::leases::{N1, N2, N3, changes, cluster, prefers, primitive};
use super::restarts::restart;
use super::*;
use crate::controller::Request;

fn ask(w: &mut World, node: NodeId, name: &str, value: bool) -> u64 {
    let set = [(name.to_string(), value.to_string())].into();
    let update = proto::TicketUpdate { ticket: "shop".into(), set, ..Default::default() };
    w.request(node, Request::UpdateTicket(update))
}

/// Grants or revokes the ticket, and returns whether that was acknowledged.
fn grant(w: &mut World, node: NodeId, granted: bool) -> bool {
    let id = ask(w, node, "granted", granted);
    w.run_for(100);
    w.answers[&id]
}

fn is_granted(w: &World, node: NodeId) -> bool {
    let state = status::tickets::find(w.controller_of(node).replica().cib(), "shop");
    state.is_some_and(|state| state.is_granted())
}

/// `db` runs on the first node, because its ticket is granted.
fn site(nodes: u32, fencing: bool) -> World {
    let needs = "<rsc_ticket id='t' ticket='shop' rsc='db' loss-policy='stop'/>";
    let mut w = cluster(nodes, fencing, &primitive("db"), &format!("{needs}{}", prefers("db", N1)));
    assert!(grant(&mut w, N1, true));
    w.rest();
    assert_eq!(w.runs_where("db"), [N1]);
    w.operations.clear();
    w
}

#[test]
fn a_partition_without_quorum_neither_grants_nor_activates() {
    let mut w = site(3, true);
    assert!(grant(&mut w, N1, false));
    w.scatter();
    w.run_for(1_000);
    let activation = ask(&mut w, N1, "standby", false);
    assert!(!grant(&mut w, N1, true) && !w.acknowledged(activation));
    w.merge_all();
    w.rest();
    assert_eq!(w.running("db"), 0);
}

#[test]
fn a_revocation_without_quorum_outlives_the_merge_a_restart_and_a_reboot() {
    let faults: [fn(&mut World, NodeId); 3] = [
        |_, _| {},
        World::restart_alone,
        |w, node| {
            w.crash(node);
            w.boot(node);
        },
    ];
    for (node, fault) in [N1, N3].into_iter().flat_map(|node| faults.map(|fault| (node, fault))) {
        let mut w = site(3, true);
        w.scatter();
        w.run_for(1_000);
        assert!(grant(&mut w, node, false));
        fault(&mut w, node);
        w.merge_all();
        w.rest();
        assert_eq!(changes(&w, &[N1, N2, N3]), ["stop db"]);
        assert!(!is_granted(&w, N2));
        assert!(grant(&mut w, N2, true));
        restart(&mut w, node, |_| {});
        assert_eq!(w.running("db"), 1, "a later grant counts");
    }
}

#[test]
fn a_revocation_that_no_disk_has_is_not_acknowledged() {
    let mut w = site(3, true);
    w.scatter();
    w.full_disk.insert(N2);
    w.run_for(1_000);
    assert!(!grant(&mut w, N2, false));
}

#[test]
fn of_changes_on_both_sides_of_a_partition_the_later_one_counts() {
    for is_granted_last in [true, false] {
        let mut w = site(3, false);
        w.split(&[N3]);
        w.run_for(2_000);
        let mut steps = [(N1, true), (N3, false)];
        steps.rotate_left(usize::from(is_granted_last));
        assert!(steps.iter().all(|(node, granted)| grant(&mut w, *node, *granted)));
        w.merge_all();
        w.rest();
        assert_eq!(is_granted(&w, N1), is_granted_last);
    }
}

#[test]
fn a_grant_that_only_its_sender_has_received_is_not_acknowledged() {
    let mut w = site(3, false);
    assert!(grant(&mut w, N1, false));
    let id = ask(&mut w, N3, "granted", true);
    w.cut_off_unheard(N3);
    w.run_for(2_000);
    assert!(!w.answers[&id]);
    w.merge_all();
    w.rest();
    assert!(!is_granted(&w, N1));
}

#[test]
fn a_restart_of_the_last_node_keeps_tickets_and_who_has_left() {
    for is_announced in [true, false] {
        let mut w = site(2, true);
        w.stop(N2);
        w.rest();
        w.run_for(600_000);
        if is_announced {
            restart(&mut w, N1, |w| w.run_for(30_000));
        } else {
            w.restart_daemon(N1);
        }
        w.run_for(60_000);
        assert!(is_granted(&w, N1) && w.fence_calls.is_empty());
        assert_eq!(changes(&w, &[N1]), [""; 0]);
    }
}

/// The ticket may have been granted to another site meanwhile.
#[test]
fn a_grant_ends_when_the_site_has_been_down() {
    let outages: [fn(&mut World); 3] = [
        |w| w.crash(N1),
        |w| w.stop(N1),
        |w| {
            w.announce_restart(N1);
            w.run_for(3_600_000);
        },
    ];
    for outage in outages {
        let mut w = site(1, true);
        outage(&mut w);
        w.run_for(5_000);
        w.boot(N1);
        w.rest();
        assert!(!is_granted(&w, N1) && w.running("db") == 0);
    }
}
