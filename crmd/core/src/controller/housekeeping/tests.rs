use crm_api::proto::CommitRequest;

use super::*;
use crate::controller::testing::*;

#[test]
fn an_unconfirmed_commit_is_reverted_once_its_timeout_has_expired() {
    let (mut cx, mut housekeeping) = (context(&[]), Housekeeping::default());
    let version = cx.replica().version().configuration();
    housekeeping.on_commit(&cx, version, 60);
    pass(&mut cx, 59_999);
    assert!(output(|out| housekeeping.run(&cx, &Observations::default(), true, out)).is_empty());
    pass(&mut cx, 1);
    let events = output(|out| housekeeping.run(&cx, &Observations::default(), true, out)).events;
    assert!(matches!(&events[..], [Event::ClusterCommit { note, .. }] if note.settles.is_some()));
    assert!(
        output(|out| housekeeping.run(&cx, &Observations::default(), true, out)).is_empty(),
        "the revert is in flight"
    );
}

#[test]
fn the_confirmation_timeout_has_bounds() {
    let cx = context(&[]);
    let is_accepted =
        |trial_s| check_confirmation(&cx, &CommitRequest { trial_s, ..Default::default() }).is_ok();
    assert_eq!([0, 4, 5, 604_800, 604_801].map(is_accepted), [true, false, true, true, false]);
}
