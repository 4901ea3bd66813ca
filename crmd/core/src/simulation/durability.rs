//! What a client was told is done is never lost, whatever fails (C1, C3, C5).

use super::*;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// C1, C5: the commit of a node that is cut off a moment later.
#[test]
fn a_minority_does_not_acknowledge() {
    let mut w = world(3, 1, true);
    let id = w.set_permanent(N1, "k1");
    w.cut_off_unheard(N1);
    w.run_for(40);
    let acknowledged = w.acknowledged(id);
    w.rest();
    let has = w.who_has("k1");
    assert!(!acknowledged || !has.is_empty(), "acknowledged, and now nobody has it");
}

/// C2, C4: a client of the node that was cut off has read a commit that is not kept.
#[test]
fn the_version_of_a_commit_that_has_yielded_is_passed_before_anybody_reads_again() {
    for kept in 0..3 {
        let mut w = world(3, 1, true);
        w.fencing_works = false;
        for name in ["u1", "u2"] {
            w.set_permanent(N1, name);
            w.hear(N1);
        }
        w.cut_off_unheard(N1);
        let shown = w.read_version(N1).configuration();
        for number in 0..kept {
            w.run_for(500);
            w.set_permanent(N2, &format!("k{number}"));
        }
        w.run_for(500);
        assert_eq!(w.who_has("u2"), [N1]);
        w.merge_all();
        // Asked in the very step in which the copy yields.
        while !w.who_has("u2").is_empty() {
            w.pass_one_message();
        }
        let version = w.read_version(N1);
        assert_eq!(version.configuration(), shown.next_epoch(), "{kept} commits of the majority");
    }
}

/// C1, C5: who was cut off for long does not bring the old configuration back.
fn old_wins(fencing: bool) {
    let mut w = world(3, 2, fencing);
    w.fencing_works = false;
    w.split(&[N3]);
    w.run_for(3_000);
    for k in ["k1", "k2", "k3"] {
        let id = w.set_permanent(N1, k);
        w.run_for(500);
        assert!(w.acknowledged(id));
    }
    assert_eq!(w.whose_disk_has("k3"), [N1, N2]);
    w.crash(N1);
    w.crash(N2);
    w.run_for(5_000);
    w.boot(N1);
    w.meet(&[N1, N3]);
    w.run_for(5_000);
    w.boot(N2);
    w.merge_all();
    w.run_for(5_000);
    let found = ["k1", "k2", "k3"].map(|k| (w.who_has(k), w.whose_disk_has(k)));
    assert!(found.iter().all(|f| !f.0.is_empty()), "acknowledged commits are gone: {found:?}");
}

#[test]
fn an_isolated_old_copy_does_not_win_without_fencing() {
    old_wins(false);
}

#[test]
fn an_isolated_old_copy_does_not_win_while_fencing_fails() {
    old_wins(true);
}

/// C1: what one node alone had, and was never acknowledged, does not win over what was.
#[test]
fn a_cold_start_keeps_what_was_acknowledged() {
    let mut w = world(3, 3, true);
    let lost: Vec<u64> = ["u1", "u2", "u3"]
        .iter()
        .map(|k| {
            let id = w.set_permanent(N1, k);
            w.hear(N1);
            id
        })
        .collect();
    w.cut_off_unheard(N1);
    w.crash(N1);
    let never = lost.iter().all(|id| !w.acknowledged(*id));
    w.run_for(5_000);
    let id = w.set_permanent(N2, "k1");
    w.run_for(500);
    assert!(never && w.acknowledged(id) && w.whose_disk_has("k1") == [N2, N3]);
    [N2, N3].iter().for_each(|n| w.crash(*n));
    [N1, N2, N3].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.run_for(60_000);
    let has = w.who_has("k1");
    let states = w.states();
    assert!(has.contains(&w.coordinator_id()), "acknowledged; has it: {has:?}; {states:?}");
}

/// C1, C5: two nodes of which each goes on alone.
#[test]
fn two_nodes_do_not_both_acknowledge() {
    let mut w = World::new(2, 4);
    w.two_node = true;
    [N1, N2].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
    w.rest();
    w.fencing_works = false;
    w.split(&[N2]);
    w.run_for(20);
    let (a, b) = (w.set_permanent(N1, "k1"), w.set_permanent(N2, "k2"));
    w.run_for(30);
    let both = (w.acknowledged(a), w.acknowledged(b));
    w.merge_all();
    w.run_for(5_000);
    let found = (w.who_has("k1"), w.who_has("k2"));
    let kept = (!both.0 || !found.0.is_empty()) && (!both.1 || !found.1.is_empty());
    assert!(kept, "acknowledged: {both:?}, after the heal: {found:?}; {:?}", w.states());
}

/// C1: an acknowledged commit is on a majority of the disks at that moment.
#[test]
fn what_was_acknowledged_is_on_a_majority_of_disks() {
    for hung in [false, true] {
        let mut w = world(3, 7, true);
        w.stop(N3);
        w.rest();
        if hung {
            w.hung_disk.insert(N2);
        } else {
            w.full_disk.insert(N2);
        }
        let id = w.set_permanent(N1, "k1");
        w.run_for(2_000);
        assert!(!w.acknowledged(id), "one disk of three");
        w.hung_disk.insert(N3);
        w.boot(N3);
        w.merge_all();
        w.run_for(2_000);
        let disks = w.whose_disk_has("k1");
        assert!(!w.acknowledged(id) || disks.len() > 1, "hung {hung}: acknowledged; on {disks:?}");
    }
}

/// Random trouble with clients that commit: what was acknowledged is there in the end.
fn commits(seed: u64, unheard: bool) {
    let mut w = world(3 + u32::try_from(seed % 3).unwrap(), seed, true);
    let mut asked = Vec::new();
    for i in 0..12 {
        for j in 0..w.random(3) {
            let node = w.any_up();
            let name = format!("k{i}x{j}");
            if let Some(node) = node {
                asked.push((w.set_permanent(node, &name), name));
            }
        }
        match (unheard && w.random(4) == 0, w.any_up()) {
            (true, Some(node)) => w.cut_off_unheard(node),
            _ => w.trouble(),
        }
        let pause = w.random(3_000);
        w.run_for(pause);
    }
    w.repair();
    w.run_for(60_000);
    let lost: Vec<_> =
        asked.iter().filter(|(id, k)| w.acknowledged(*id) && w.who_has(k).is_empty()).collect();
    assert!(lost.is_empty(), "C1: acknowledged and lost: {}", lost.len());
    w.rest();
    w.all_run_once(&["a", "b", "c", "d"]);
}

#[test]
fn random_trouble_loses_no_acknowledged_commit() {
    seeds::run(2_000_000..2_000_004, 2, |seed| commits(seed, false));
}

#[test]
fn random_trouble_with_unheard_messages_loses_none_either() {
    seeds::run(3_000_000..3_000_004, 2, |seed| commits(seed, true));
}

/// With `two_node`: who comes back from a loss of power alone does not know what the other has done meanwhile.
#[test]
fn one_of_two_nodes_that_restarts_alone_changes_nothing_before_it_meets_the_other() {
    let mut w = World::new(2, 5);
    (w.two_node, w.waits_for_all) = (true, false);
    [N1, N2].iter().for_each(|n| w.boot(*n));
    w.merge_all();
    w.rest();
    w.configure(&format!("{PRIMITIVES}{DEVICE}"), true);
    w.rest();
    w.crash(N2);
    w.rest();
    let id = w.set_permanent(N1, "k1");
    w.run_for(100);
    assert!(w.acknowledged(id), "the other is fenced");
    w.crash(N1);
    w.fencing_works = false;
    w.boot(N2);
    w.run_for(3_000);
    let early = w.set_permanent(N2, "k2");
    w.run_for(100);
    assert!(!w.acknowledged(early) && w.who_has("k2").is_empty());
    w.boot(N1);
    w.fencing_works = true;
    w.merge_all();
    w.rest();
    assert_eq!(w.who_has("k1"), [N1, N2]);
    let late = w.set_permanent(N2, "k3");
    w.run_for(100);
    assert!(w.acknowledged(late));
}

/// A client is told something in time, whatever the disks do.
#[test]
fn a_client_is_answered_although_disks_hang() {
    let mut w = world(3, 8, true);
    [N2, N3].iter().for_each(|n| _ = w.hung_disk.insert(*n));
    let id = w.set_permanent(N1, "k1");
    w.run_for(4_000);
    assert!(!w.answers.contains_key(&id));
    w.run_for(2_000);
    assert_eq!(w.answers.get(&id), Some(&false), "not known is no success");
    assert!(w.troubles().iter().any(|t| t.contains("the disk of n3 cannot be written")));
}
