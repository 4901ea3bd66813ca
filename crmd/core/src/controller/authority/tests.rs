use std::collections::VecDeque;

use super::*;
use crate::controller::Controller;
use crate::controller::cib::replica::{Chain, Replica, empty_cib};
use crate::controller::testing::*;
use crate::replication::Mark;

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

/// The disk names n1 as the last of two nodes. If it has failed since, n2 may have returned and committed changes.
#[test]
fn the_last_node_does_not_resume_alone_if_its_disk_has_failed() {
    let may_act = [false, true].map(|has_failed_disk| {
        let mut previous = Authority::default();
        previous.note_active(has_failed_disk, &mut Outbox::default());
        let mut settings = Settings { last_run: previous.recorded, ..settings(2, 1) };
        settings.conf.quorum.two_node = true;
        let mut replica = Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new());
        replica.set_mark(Mark { era: view(1, 1).ring, alone: true, ..Mark::default() });
        let mut members = [Controller::new(settings, replica)];
        let alone = View { departed: Vec::new(), quorate: true, expected_votes: 2, ..view(2, 1) };
        install(&mut members, &alone);
        assert!(members[0].context.has_quorum());
        members[0].context.may_act()
    });
    assert_eq!(may_act, [true, false]);
}

#[test]
fn a_commit_right_after_a_restart_is_advised_to_wait() {
    let mut settings = Settings { last_run: LastRun::Restarting, ..settings(2, 1) };
    settings.conf.quorum.two_node = true;
    let replica = Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new());
    let mut members = [Controller::new(settings, replica)];
    let alone = View { departed: Vec::new(), quorate: true, expected_votes: 2, ..view(2, 1) };
    install(&mut members, &alone);

    let [early, late] = [1, 20].map(|seconds| {
        members[0].context.now.mono = std::time::Duration::from_secs(seconds);
        members[0].context.check_writable().unwrap_err()
    });

    assert!(early.contains("try again") && !early.contains("clearstate"), "{early}");
    assert!(late.contains("clearstate n2"), "{late}");
}
