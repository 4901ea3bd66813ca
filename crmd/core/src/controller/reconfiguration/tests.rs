use crm_core::model::status;
use crm_messaging::group::View;

use super::*;
use crate::controller::testing::*;
use crate::controller::{Controller, Input};

#[test]
fn only_one_change_is_in_progress() {
    let (cx, mut changes) = (context(&[]), Reconfiguration::default());
    let list = |nodes| NodeList::from(&Listing::of(&settings(nodes, 1).conf));
    let first = output(|out| changes.decide(&cx, (N2, 1), &list(4), out)).sent();
    assert!(matches!(&first[..], [Body::Nodes(list)] if list.nodes.len() == 4), "{first:?}");
    let second = output(|out| changes.decide(&cx, (N3, 1), &list(5), out)).sent();
    assert!(
        matches!(&second[..], [Body::Answer(a)] if a.message.contains("another change")),
        "{second:?}"
    );
}

#[test]
fn a_list_under_which_the_members_lose_quorum_is_refused() {
    let list = NodeList::from(&Listing::of(&settings(6, 1).conf));
    let sent =
        output(|out| Reconfiguration::default().decide(&context(&[]), (N1, 1), &list, out)).sent();
    assert!(matches!(&sent[..], [Body::Answer(a)] if a.message.contains("3 of 6")), "{sent:?}");
}

/// Each member learns at its own time that the list is in effect, and commits may be ordered meanwhile.
#[test]
fn members_count_by_a_new_node_list_from_the_same_message_on() {
    let votes = |members: &[Controller]| -> Vec<u32> {
        members.iter().map(|member| member.context.cib.total_votes()).collect()
    };
    let deliver = |members: &mut [Controller], body: Body| {
        members.iter_mut().for_each(|member| _ = handle(member, message(N1, body.clone())));
    };
    for nodes in [2, 4] {
        let (mut members, list) = (controllers(&[]), changed_list(nodes));
        deliver(&mut members, Body::Nodes((&list).into()));
        let mut sent = handle(&mut members[0], Input::ListInForce(list.id)).sent().into_iter();
        assert_eq!(votes(&members), [3; 3]);
        let announcement = sent.find(|body| matches!(body, Body::Nodes(list) if list.in_effect));
        deliver(&mut members, announcement.unwrap());
        assert_eq!(votes(&members), [nodes; 3]);
    }
}

/// Only the first member has the list with n4 when the record of a fencing of n4 is delivered.
#[test]
fn a_record_for_a_node_that_only_some_members_know_is_written_by_none() {
    let (mut members, list) = (controllers(&[]), changed_list(4));
    let first = &mut members[0];
    first.reconfiguration.adopt(&mut first.context.lists(), list.clone(), &mut first.out);
    let ahead = Hello { list_ring: list.id.ring, list_step: list.id.step, ..Hello::default() };
    let hellos = BTreeMap::from([(N1, ahead), (N2, Hello::default()), (N3, Hello::default())]);
    let record = Body::Fenced(crm_messaging::proto::peer::Fenced {
        target: "n4".into(),
        action: "reboot".into(),
        ..Default::default()
    });
    for member in &mut members {
        let has_state =
            |it: &Controller| status::node_state(it.context.document(), NodeId(4)).is_some();
        member.reconfiguration.on_hellos(&hellos);
        handle(member, message(N1, record.clone()));
        assert!(!has_state(member));
        handle(member, message(N1, Body::Nodes((&list).into())));
        handle(member, message(N1, record.clone()));
        assert!(has_state(member));
    }
}

/// Whether n4 is ruled out decides whether a half of the nodes may commit.
#[test]
fn a_member_that_has_missed_a_new_node_rules_out_the_same_nodes_as_the_others() {
    let (mut members, list) = (controllers(&[]), changed_list(4));
    for member in &mut members[..2] {
        member.reconfiguration.adopt(&mut member.context.lists(), list.clone(), &mut member.out);
    }
    // Only the first two members have the list when the era opens.
    let next = View { joined: [N1, N2, N3].into(), ..view(2, 3) };
    install(&mut members, &next);
    assert!(members[2].context.may_commit() && members[2].context.roster.newest().id == list.id);
    assert_eq!(members[0].context.cib.ruled_out(), members[2].context.cib.ruled_out());
}
