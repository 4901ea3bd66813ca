use super::*;
use crate::controller::testing::*;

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
