use super::*;
use crate::controller::testing::*;

#[test]
fn only_a_majority_acts_and_commits() {
    let majority = context_after_loss(2, &[]);
    assert!(majority.may_act() && majority.check_writable().is_ok());
    let minority = context_after_loss(1, &[]);
    assert!(!minority.may_act());
    assert!(minority.check_writable().unwrap_err().contains("no quorum"));
}

#[test]
fn a_daemon_that_was_never_active_does_not_resume_after_a_restart() {
    let mut authority = Authority::default();
    assert!(output(|out| authority.note_leaving(true, false, out)).is_empty());
    authority.note_active(false, &mut Outbox::default());
    let left = output(|out| authority.note_leaving(true, false, out));
    assert!(matches!(left.effects[..], [Effect::RecordRun(LastRun::Restarting)]));
}
