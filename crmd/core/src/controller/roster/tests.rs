use std::collections::VecDeque;

use crm_core::model::status::Standing;

use super::*;
use crate::controller::Controller;
use crate::controller::cib::replica::{Chain, Replica, empty_cib};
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

/// n3 has missed its removal. The others have restarted since, so neither their node list nor their status has it.
#[test]
fn a_removed_node_that_returns_gets_the_same_state_everywhere() {
    let replica = Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new());
    let mut all = [settings(2, 1), settings(2, 2), settings(3, 3)];
    all[..2].iter_mut().for_each(|settings| settings.conf.list = changed_list(2).id);
    let mut members = all.map(|settings| Controller::new(settings, replica.clone()));
    install(&mut members, &View { votes: 2, expected_votes: 2, ..view(1, 3) });
    for cx in members.iter().map(|member| &member.context) {
        assert_eq!((cx.standing(N3), cx.roster.votes(&[N3])), (Some(Standing::Member), 0));
        assert_eq!(cx.document(), members[2].context.document());
    }
}
