use crm_core::cib::Patch;
use crm_messaging::proto::peer::{Commit, Stored};

use super::*;
use crate::controller::testing::*;
use crate::controller::wire::ring_to_wire;

fn commit(cx: &mut Context) -> Result<Version, Rejection> {
    let base = cx.replica().version();
    let patch = Patch::default().to_xml(base, base.next_epoch());
    let commit = Commit { epoch: base.epoch, patch, ..Commit::default() };
    let (cib, env) = cx.cib_mut();
    cib.apply_commit(env, N2, &commit, &mut Outbox::default())
}

#[test]
fn a_commit_is_durable_on_a_majority_of_disks() {
    let mut cx = context(&[]);
    let version = commit(&mut cx).unwrap();
    let stored =
        Stored { epoch: version.epoch, era: Some(ring_to_wire(cx.ring())), ..Stored::default() };
    let (cib, env) = cx.cib_mut();
    cib.on_stored(N1, &stored);
    assert!(cib.acknowledge(env) < Some(version));
    cib.on_stored(N3, &stored);
    assert_eq!(cib.acknowledge(env), Some(version));
}

#[test]
fn nothing_is_committed_without_quorum_or_after_a_gap() {
    assert!(matches!(commit(&mut context_after_loss(1, &[])), Err(Rejection::ReadOnly)));
    let mut cx = context(&[]);
    cx.cib.note_gap();
    assert!(matches!(commit(&mut cx), Err(Rejection::TooLate)));
}

#[test]
fn a_disk_that_does_not_respond_counts_as_failed() {
    let mut cx = context(&[]);
    commit(&mut cx).unwrap();
    pass(&mut cx, 5_000);
    let (cib, env) = cx.cib_mut();
    output(|out| cib.check_disk(env, false, out));
    let sent = output(|out| cib.report_disk_failure(env, false, out)).sent();
    assert!(output(|out| cib.report_disk_failure(env, false, out)).is_empty());
    assert!(matches!(&sent[..], [Body::Stored(stored)] if !stored.trouble.is_empty()));
    assert!(output(|out| cib.write_mark(env.now, out)).is_empty());
}
