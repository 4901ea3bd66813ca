//! What an incident blames for its longest phase.

use super::*;

/// The fencing of the member n1 is ordered at 60 s. It falls silent at `reset_at`, and is lost after the timeout.
fn advice_on_fencing(reset_at: u64, confirmed_at: u64) -> String {
    let mut story = Story::new();
    let request = story.add(60_000, Code::FencingRequested, "n1", &[]).id;
    let order = story.add(60_000, Code::FencingOrdered, "n1", &[request]);
    order.resource = "power".into();
    let order = order.id;

    story.by("n2 n3").lose(reset_at, "n1");
    for entry in story.entries.iter_mut().rev().take(2) {
        entry.event.causes.insert(0, order);
    }

    let fenced = story.add(confirmed_at, Code::Fenced, "n1", &[order]).id;
    let plan = story.plan(confirmed_at, &[fenced]);
    story.recover(confirmed_at, plan);
    story.only().advice.concat()
}

#[test]
fn the_wait_for_a_new_ring_is_not_blamed_on_the_fence_device() {
    let advice = advice_on_fencing(60_400, 63_500);
    assert!(advice.starts_with("Fencing took 4.0s, of which 3.0s passed until"), "{advice}");
}

#[test]
fn a_device_that_acts_or_confirms_late_is_slow() {
    for (reset_at, confirmed_at) in [(70_000, 73_100), (60_100, 65_000)] {
        let advice = advice_on_fencing(reset_at, confirmed_at);
        assert!(advice.ends_with("A faster device shortens that."), "{advice}");
    }
}
