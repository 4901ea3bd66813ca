use super::*;
use crate::controller::testing::*;

#[test]
fn a_removed_node_stays_known_until_the_list_is_in_effect() {
    let mut roster = Roster::new(settings(3, 1));
    let id = ListId { ring: 5, step: 1 };
    let list = Listing { id, ..Listing::of(&settings(2, 1).conf) };
    assert!(roster.adopt(list.clone(), &mut Outbox::default()));
    assert!(!roster.adopt(list, &mut Outbox::default()), "a list is adopted once");
    assert!(!roster.is_stable() && roster.removed_nodes().is_empty());
    assert!(roster.put_into_effect(id) && !roster.put_into_effect(id));
    assert!(roster.removed_nodes().is_empty(), "other members may not know yet");
    assert!(roster.agree() && !roster.agree());
    assert_eq!(roster.removed_nodes(), [N3]);
    roster.retire(N3, true);
    assert_eq!((roster.node_named("n3"), roster.votes(&[N1, N3])), (Some(N3), 1));
    roster.retire(N3, false);
    assert_eq!(roster.node_named("n3"), None);
}

#[test]
fn a_lost_node_cannot_be_removed_before_it_is_fenced() {
    let cx = context_after_loss(2, &[]);
    assert_eq!(removed::removal_obstacle(&cx, N2), None);
    assert!(removed::removal_obstacle(&cx, N3).unwrap().contains("may still run resources"));
}
