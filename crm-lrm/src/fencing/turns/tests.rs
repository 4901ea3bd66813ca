use super::Purpose::{Check, Fencing, Lookup, PowerOn, Query};
use super::Standing::{Beside, InTurn, Superseded, Waiting};
use super::*;

fn claim(purpose: Purpose) -> Claim {
    Claim { device: "pdu".into(), purpose, target: None, limit: 1 }
}

fn switching(purpose: Purpose, host: &str) -> Claim {
    Claim { target: Some(host.into()), ..claim(purpose) }
}

fn standings<const N: usize>(turns: &Turns, ids: [RequestId; N]) -> [Standing; N] {
    ids.map(|id| turns.standing(id).unwrap())
}

#[test]
fn each_request_takes_the_turn_of_a_lower_one_and_they_resume_by_precedence() {
    let mut turns = Turns::default();
    let claims = [claim(Check), switching(PowerOn, "n1"), claim(Lookup), switching(Fencing, "n2")];
    let ids @ [check, on, lookup, off] = claims.map(|claim| turns.enter(claim).unwrap());
    assert_eq!(standings(&turns, ids), [Beside, Beside, Beside, InTurn]);

    for id in [check, on, lookup] {
        turns.requeue(id);
    }
    assert_eq!(standings(&turns, ids), [Waiting, Waiting, Waiting, InTurn]);

    turns.leave(off);
    assert_eq!(standings(&turns, [check, on, lookup]), [Waiting, Waiting, InTurn]);
    turns.leave(lookup);
    assert_eq!(standings(&turns, [check, on]), [Waiting, InTurn]);
    turns.leave(on);
    assert_eq!(standings(&turns, [check]), [InTurn]);
    turns.leave(check);
    assert!(!turns.is_in_use("pdu"));
}

#[test]
fn fencings_share_a_device_in_order_of_arrival() {
    let mut turns = Turns::default();
    let ids @ [first, second, third] =
        ["n1", "n2", "n3"].map(|host| turns.enter(switching(Fencing, host)).unwrap());
    assert_eq!(standings(&turns, ids), [InTurn, Waiting, Waiting]);

    turns.leave(first);
    assert_eq!(standings(&turns, [second, third]), [InTurn, Waiting]);
}

#[test]
fn nothing_gives_way_while_a_turn_is_free_or_for_another_device() {
    let mut turns = Turns::default();
    let mut enter = |claim| turns.enter(Claim { limit: 2, ..claim }).unwrap();
    let on = enter(switching(PowerOn, "n1"));
    let check = enter(claim(Check));
    let elsewhere = enter(Claim { device: "bmc".into(), ..switching(Fencing, "n1") });
    assert_eq!(standings(&turns, [on, check, elsewhere]), [InTurn; 3]);
    assert!(!turns.was_crowded(check));

    let off = turns.enter(Claim { limit: 2, ..switching(Fencing, "n2") }).unwrap();
    assert_eq!(standings(&turns, [on, check, off]), [InTurn, Beside, InTurn]);
}

#[test]
fn powering_on_is_not_interrupted_for_a_fencing_of_the_same_host() {
    let mut turns = Turns::default();
    let on = turns.enter(switching(PowerOn, "n1")).unwrap();
    let off = turns.enter(switching(Fencing, "n1")).unwrap();
    assert_eq!(standings(&turns, [on, off]), [InTurn, Waiting]);

    turns.leave(on);
    assert_eq!(standings(&turns, [off]), [InTurn]);
}

#[test]
fn powering_on_never_follows_a_fencing_that_was_requested_after_it() {
    let mut turns = Turns::default();
    let interrupted = turns.enter(switching(PowerOn, "n1")).unwrap();
    let queued = turns.enter(switching(PowerOn, "n1")).unwrap();
    turns.enter(switching(Fencing, "n2")).unwrap();
    turns.enter(switching(Fencing, "n1")).unwrap();
    let later = turns.enter(switching(PowerOn, "n1")).unwrap();

    turns.requeue(interrupted);

    assert_eq!(standings(&turns, [interrupted, queued, later]), [Superseded, Superseded, Waiting]);
}

#[test]
fn a_query_runs_beside_a_check_and_takes_its_turn_only_on_request() {
    let mut turns = Turns::default();
    let check = turns.enter(claim(Check)).unwrap();
    let query = turns.enter(claim(Query)).unwrap();
    assert_eq!(standings(&turns, [check, query]), [InTurn, Beside]);
    assert!(turns.was_crowded(check) && turns.was_crowded(query));
    assert_eq!(turns.enter(claim(Query)), None);

    turns.requeue(query);
    assert_eq!(standings(&turns, [check, query]), [Beside, InTurn]);
    assert!(turns.is_crowded(query));

    turns.requeue(check);
    assert!(!turns.is_crowded(query));
}

#[test]
fn no_query_starts_while_the_device_switches() {
    for purpose in [PowerOn, Fencing] {
        let mut turns = Turns::default();
        turns.enter(switching(purpose, "n1")).unwrap();
        assert_eq!(turns.enter(claim(Query)), None);
    }
}
