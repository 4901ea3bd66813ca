//! Services that run on a node, but cannot serve there.

use crm_api::trouble::Trouble;
use crm_core::cib::{parse, remote};
use crm_core::model::marks;
use crm_core::rules::Moment;
use crm_core::scalar::condition::{NO_ANSWER, NO_CARRIER, RESYNC, Severity};
use crm_core::{checks, scheduler};

use super::*;
use crate::controller::Input;

const MINUTE: u64 = 60_000;
const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

impl World {
    fn constrain(&mut self, constraint: &str) {
        let constraint = parse(constraint).unwrap();
        self.change(N1, |configuration| {
            configuration.child_or_insert("constraints").push(constraint)
        });
        self.rest();
    }

    /// Replaces the conditions that a node reports about a resource.
    fn set_condition(&mut self, node: NodeId, resource: &str, condition: Option<(&str, Severity)>) {
        let trouble = condition.map(|(code, severity)| Trouble::Condition {
            resource: resource.into(),
            node: format!("n{}", node.0),
            severity,
            code: code.into(),
            progress: None,
            text: "it is broken".into(),
            advice: "".into(),
            delay_s: None,
        });
        self.feed(node, Input::Troubles(trouble.into_iter().collect()));
    }

    /// For this long, `a` fails its check whenever it runs on one of these nodes. Returns where it has run.
    fn fail_check_on(&mut self, broken: &[NodeId], time: u64) -> Vec<u32> {
        let mut places = Vec::new();
        for _ in 0..time / 1000 {
            let hosts = self.runs_where("a");
            for (node, ..) in self.states() {
                let fails = hosts.contains(&node) && broken.contains(&node);
                self.set_condition(node, "a", fails.then_some((NO_ANSWER, Severity::Critical)));
            }
            places.extend(hosts.iter().map(|node| node.0));
            self.run_for(1000);
        }
        places.dedup();
        places
    }

    /// A node publishes a good answer of `a`.
    fn answer_check(&mut self, node: NodeId) {
        let cib = self.coordinator().replica().cib().clone();
        let cluster = scheduler::status(&scheduler::Input::new(&cib, Moment::default()));
        let host = cluster.node_named(&format!("n{}", node.0)).unwrap();
        let start = checks::all(&cib, &cluster)[0].start_on(&cluster, host);

        self.feed(node, Input::Answers([("a".into(), checks::Answer::Good.value(start))].into()));
        self.run_for(3000);
    }

    fn marks(&self) -> Vec<String> {
        let all = marks::all(self.coordinator().replica().cib());
        all.iter().map(|mark| format!("{} {}", mark.node, mark.attribute())).collect()
    }

    fn has_failures(&self) -> bool {
        let status = self.coordinator().replica().cib().to_string();
        status.contains("fail-count-") || status.contains("_last_failure_")
    }
}

/// A cluster that runs `a` on n1. It prefers that node, and has no stickiness.
fn with_home(nodes: u32) -> World {
    let mut w = world(nodes, 1, true);
    w.constrain("<rsc_location id='home' rsc='a' node='n1' score='100'/>");
    assert_eq!(w.location("a"), N1);
    w
}

/// The same, but it stays wherever it runs.
fn with_stickiness(nodes: u32) -> World {
    let mut w = with_home(nodes);
    set_meta(&mut w, "resource-stickiness", "1000");
    w
}

fn set_meta(w: &mut World, name: &str, value: &str) {
    w.change(N1, |configuration| {
        remote::imply_meta(configuration.find_id_mut("a").unwrap(), name, value)
    });
    w.rest();
}

fn crash(w: &mut World) -> NodeId {
    w.break_resource("a");
    w.run_for(10_000);
    w.location("a")
}

#[test]
fn a_service_that_does_not_answer_moves_and_needs_no_cleanup() {
    let mut w = with_stickiness(2);

    assert_eq!(w.fail_check_on(&[N1], 3000), [1, 2]);
    assert_eq!(w.fail_check_on(&[N1], 11 * MINUTE), [2]);
    assert_eq!((w.marks(), w.has_failures()), (vec![], false));

    assert_eq!(w.fail_check_on(&[N2], 3000), [2, 1]);
}

#[test]
fn it_does_not_return_to_its_preferred_node_before_a_cleanup() {
    let mut w = with_home(2);

    assert_eq!(w.fail_check_on(&[N1], 30 * MINUTE), [1, 2]);
    assert_eq!(w.marks(), ["n1 #avoid-a"]);

    w.clean_up(N2, "a", true);
    assert_eq!(w.fail_check_on(&[], 5000), [2, 1]);
}

#[test]
fn a_common_cause_costs_one_move_and_one_restart() {
    let mut w = with_home(3);
    let earlier_starts = w.starts("a");

    let places = w.fail_check_on(&[N1, N2, N3], 30 * MINUTE);
    assert_eq!(places.len(), 2, "{places:?}");
    assert_eq!(w.starts("a") - earlier_starts, 2);

    assert_eq!(w.fail_check_on(&[], 11 * MINUTE), places[1..]);
    assert!(!w.has_failures());
}

#[test]
fn the_last_node_restarts_it_once_whatever_its_migration_threshold_is() {
    let mut w = with_home(2);
    w.constrain("<rsc_location id='away' rsc='a' node='n2' score='-INFINITY'/>");
    set_meta(&mut w, "migration-threshold", "1");
    let earlier_starts = w.starts("a");

    assert_eq!(w.fail_check_on(&[N1], 20 * MINUTE), [1]);
    assert_eq!((w.starts("a") - earlier_starts, w.running("a")), (1, 1));
}

#[test]
fn a_restart_that_was_followed_by_an_answer_may_be_repeated_and_needs_no_cleanup() {
    let mut w = with_home(2);
    w.constrain("<rsc_location id='away' rsc='a' node='n2' score='-INFINITY'/>");
    set_meta(&mut w, checks::URL, "tcp://a:1");
    let earlier_starts = w.starts("a");

    for restarts in 1..=3 {
        w.fail_check_on(&[N1], 30_000);
        assert_eq!(w.starts("a") - earlier_starts, restarts);

        w.fail_check_on(&[], 1000);
        w.answer_check(N1);
        assert_eq!((w.marks(), w.has_failures()), (vec![], false));
    }
}

#[test]
fn what_follows_a_clone_leaves_the_instance_that_does_not_answer() {
    let mut w = with_home(3);
    w.constrain("<rsc_location id='away' rsc='a' node='n3' score='-INFINITY'/>");
    let clone = "<clone id='proxies'><primitive id='proxy' class='ocf' provider='heartbeat' type='Dummy'/></clone>";
    w.change(N1, |configuration| {
        configuration.child_or_insert("resources").push(parse(clone).unwrap())
    });
    w.rest();
    w.constrain("<rsc_colocation id='with' rsc='a' with-rsc='proxies' score='INFINITY'/>");
    let hangs = Some((NO_ANSWER, Severity::Critical));

    w.set_condition(N1, "proxy", hangs);
    w.run_for(MINUTE);
    assert_eq!((w.location("a"), w.running("proxy")), (N2, 3));

    w.crash(N2);
    w.rest();
    assert_eq!(w.location("a"), N1);
}

#[test]
fn it_returns_to_a_marked_node_only_while_no_other_is_left() {
    let mut w = with_home(3);
    w.constrain("<rsc_location id='away' rsc='a' node='n3' score='-INFINITY'/>");
    assert_eq!(w.fail_check_on(&[N1], 5000), [1, 2]);

    w.crash(N2);
    w.rest();
    assert_eq!(w.fail_check_on(&[N1], MINUTE), [1]);

    w.boot(N2);
    w.merge_all();
    assert_eq!(w.fail_check_on(&[N1], MINUTE), [1, 2]);
}

#[test]
fn it_does_not_move_if_a_dependent_would_stop() {
    let mut w = with_home(2);
    w.constrain("<rsc_location id='away' rsc='b' node='n2' score='-INFINITY'/>");
    w.constrain("<rsc_colocation id='with' rsc='b' with-rsc='a' score='INFINITY'/>");

    assert_eq!(w.fail_check_on(&[N1], MINUTE), [1]);
    assert_eq!(w.location("b"), N1);
}

#[test]
fn holds_are_respected() {
    let mut w = with_home(2);
    set_meta(&mut w, "is-managed", "false");
    let earlier_starts = w.starts("a");
    assert_eq!(w.fail_check_on(&[N1], MINUTE), [1]);
    assert_eq!(w.starts("a"), earlier_starts);

    let mut w = with_home(2);
    assert_eq!(w.fail_check_on(&[N1], 5000), [1, 2]);
    w.constrain("<rsc_location id='cli-prefer-a' rsc='a' node='n1' score='INFINITY'/>");
    assert_eq!(w.fail_check_on(&[N1], 20 * MINUTE), [1]);
}

#[test]
fn it_does_not_move_to_a_copy_that_is_not_current() {
    let mut w = with_home(2);
    w.set_condition(N2, "a", Some((RESYNC, Severity::Warning)));
    w.set_condition(N1, "a", Some((NO_CARRIER, Severity::Critical)));
    w.run_for(MINUTE);
    assert_eq!(w.location("a"), N1);

    w.set_condition(N2, "a", None);
    w.run_for(2000);
    assert_eq!(w.location("a"), N2);
}

#[test]
fn an_address_follows_the_carrier_unless_all_nodes_have_lost_it() {
    let mut w = with_home(3);
    let earlier_starts = w.starts("a");
    let lost = |severity| Some((NO_CARRIER, severity));

    // The nodes notice an outage of the switch, and its end, a little apart.
    w.set_condition(N1, "a", lost(Severity::Critical));
    w.run_for(2000);
    [N2, N3].into_iter().for_each(|node| w.set_condition(node, "a", lost(Severity::Notice)));
    w.run_for(MINUTE);
    w.set_condition(N3, "a", None);
    w.run_for(2000);
    assert_eq!(w.starts("a"), earlier_starts);

    w.run_for(2000);
    assert_eq!(w.location("a"), N3);
    w.set_condition(N1, "a", lost(Severity::Notice));
    w.run_for(MINUTE);
    assert_eq!(w.location("a"), N3);

    w.set_condition(N1, "a", None);
    w.run_for(5000);
    assert_eq!(w.location("a"), N1);
}

#[test]
fn the_second_crash_within_ten_minutes_moves_it_once() {
    let mut w = with_stickiness(2);
    assert_eq!(crash(&mut w), N1);
    w.run_for(10 * MINUTE);
    assert_eq!(crash(&mut w), N1);

    assert_eq!([(); 4].map(|()| crash(&mut w)), [N2; 4]);
}

#[test]
fn crashes_that_have_moved_it_need_no_cleanup() {
    let mut w = with_stickiness(2);
    assert_eq!([(); 2].map(|()| crash(&mut w)), [N1, N2]);

    w.run_for(11 * MINUTE);
    assert_eq!((w.marks(), w.has_failures()), (vec![], false));
}

#[test]
fn a_resource_with_its_own_threshold_keeps_its_handling_of_crashes() {
    let mut w = with_stickiness(2);
    set_meta(&mut w, "migration-threshold", "4");

    assert_eq!([(); 4].map(|()| crash(&mut w)), [N1, N1, N1, N2]);
}

#[test]
fn a_new_coordinator_knows_of_the_move() {
    let mut w = with_home(3);
    w.constrain("<rsc_location id='better' rsc='a' node='n2' score='200'/>");
    w.constrain("<rsc_location id='best' rsc='a' node='n3' score='300'/>");
    assert_eq!(w.coordinator_id(), N1);
    assert_eq!(w.fail_check_on(&[N3], 5000), [3, 2]);

    w.crash(N1);
    assert_eq!(w.fail_check_on(&[N2, N3], 20 * MINUTE), [2]);
}
