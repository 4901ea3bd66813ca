//! Changes of several clients that come at the same time.

use super::*;
use crate::controller::cib::replica::CommitError;
use crm_messaging::proto::peer::Commit;

fn update(id: u64, name: &str, transient: bool) -> Input {
    let update = proto::AttributeUpdate {
        node: "n1".into(),
        name: name.into(),
        value: Some(id.to_string()),
        transient,
        ..proto::AttributeUpdate::default()
    };
    Input::Client { id: RequestId(id), request: Request::UpdateAttribute(update) }
}

#[test]
fn attributes_that_are_set_together_share_a_message_and_every_client_is_answered() {
    let mut alone = Alone::new();
    let now = Now { mono: Duration::from_millis(alone.ms), wall_ms: 1_000_000 };
    let inputs = [update(1, "a", true), update(2, "b", true), update(3, "c", true)];
    let sent: Vec<_> = alone.controller.handle_all(now, inputs).into_iter().collect();
    let messages = sent.into_iter().filter_map(|effect| match effect {
        Effect::Send(data) => Some(data),
        _ => None,
    });
    let messages: Vec<_> = messages.collect();
    assert_eq!(messages.len(), 1);
    let data = messages[0].clone();
    let effects = alone.controller.handle(now, Input::Message { from: ME, data });
    let answered = effects.iter().filter_map(|effect| match effect {
        Effect::Reply(id, Reply::Done) => Some(id.0),
        _ => None,
    });
    assert_eq!(answered.collect::<Vec<_>>(), [1, 2, 3]);
    let value = |id: &str| alone.controller.replica().cib().find_id(id)?.attr("value");
    assert_eq!([value("status-1-a"), value("status-1-c")], [Some("1"), Some("3")]);
}

fn set(replica: &Replica, name: &str, value: &str) -> Commit {
    let mut new = replica.cib().clone();
    let change = crm_core::model::attributes::AttributeChange {
        node: "1",
        name,
        value: Some(value),
        ..Default::default()
    };
    assert!(crm_core::model::attributes::set_attribute(&mut new, &change));
    let v = replica.version();
    let patch = crm_core::cib::Patch::between(replica.cib(), &new);
    Commit {
        admin_epoch: v.admin_epoch,
        epoch: v.epoch,
        chain: replica.chain().0.to_vec().into(),
        patch: patch.to_xml(v, v.next_epoch()),
        ..Commit::default()
    }
}

#[test]
fn a_commit_that_may_be_merged_is_made_from_what_is_there() {
    let mut cib = empty_cib();
    let node = crm_core::cib::Element::new("node").with("id", "1").with("uname", "n1");
    cib.at_mut(&["configuration", "nodes"]).unwrap().push(node);
    let mut replica = Replica::from_disk(cib, Chain::default(), VecDeque::new());
    replica.commit(&set(&replica.clone(), "a", "1"), "n1").unwrap();
    let [mut b, mut b_too, mut a] =
        [("b", "1"), ("b", "2"), ("a", "2")].map(|(name, value)| set(&replica, name, value));
    replica.commit(&set(&replica.clone(), "z", "1"), "n2").unwrap();
    let before = replica.version();
    assert!(matches!(replica.commit(&a, "n1"), Err(CommitError::Stale { .. })));
    [&mut a, &mut b, &mut b_too].into_iter().for_each(|commit| commit.merge = true);
    let entry = replica.commit(&a, "n1").unwrap();
    assert_eq!(entry.version, before.next_epoch());
    replica.commit(&b, "n1").unwrap();
    // Both would make the same element: the later one has to be made from the other.
    assert!(matches!(replica.commit(&b_too, "n1"), Err(CommitError::Stale { .. })));
    let value = |name: &str| replica.cib().find_id(&format!("nodes-1-{name}"))?.attr("value");
    assert_eq!(["a", "b", "z"].map(value), [Some("2"), Some("1"), Some("1")]);
}
