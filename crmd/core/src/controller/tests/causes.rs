//! The causes that the history records for transitions and results.

use crm_api::event::Code;

use super::*;

impl Alone {
    fn last(&self, code: Code) -> proto::Event {
        self.events.iter().rfind(|event| event.code() == Some(code)).unwrap().clone()
    }
}

#[test]
fn a_result_leads_back_to_the_commit_and_a_recovery_to_the_failure() {
    let mut n = at_rest();
    n.client(1, primitive("a"));
    n.planned(two_starts());
    let (commit, first) = (n.last(Code::Commit), n.last(Code::TransitionBegun));
    assert_eq!((commit.author.as_str(), &first.causes), ("root", &vec![commit.id]));
    n.ended(0, 1);
    let failure = n.last(Code::Result);
    assert!(failure.failed && failure.causes == [first.id], "{failure:?}");

    n.planned(one("stop", None));
    assert_eq!(n.last(Code::TransitionBegun).causes, [first.id, failure.id]);
}

#[test]
fn a_transition_is_not_blamed_on_what_was_settled_before() {
    let mut n = at_rest();
    n.client(1, primitive("a"));
    n.planned(one("start", None));
    n.ended(0, 0);
    n.ms += 50;
    n.client(2, primitive("without-effect"));
    n.planned(Graph::default());
    n.ms += 50;
    n.client(3, primitive("b"));
    n.planned(one("stop", None));
    assert_eq!(n.last(Code::TransitionBegun).causes, [n.last(Code::Commit).id]);
}

#[test]
fn a_shared_event_is_recorded_once_and_does_not_count_as_a_message() {
    let mut n = at_rest();
    let before = (n.events.len(), n.controller.context.membership.position());
    n.feed(Input::Share(Box::new(proto::Event::new(Code::Output, "n1", "it said this".into()))));
    assert_eq!((n.events.len() - 1, n.controller.context.membership.position()), before);
}
