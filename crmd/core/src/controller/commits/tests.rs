use super::*;
use crate::controller::testing::*;

fn submit(commits: &mut Commits, cx: &Context, out: &mut Outbox) -> Commit {
    commits.submit(
        cx,
        CLIENT,
        Box::new(CommitRequest { always: true, ..Default::default() }),
        0,
        out,
    );
    let Some(Effect::Send(data)) = out.take_effects().pop() else { panic!("nothing was sent") };
    let Some(Body::Commit(commit)) = crate::controller::wire::decode(data) else {
        panic!("no commit")
    };
    commit
}

#[test]
fn commits_in_flight_build_on_each_other_until_the_view_changes() {
    let (cx, mut commits, out) = (context(&[]), Commits::default(), &mut Outbox::default());
    let base = cx.replica().version().epoch;
    assert_eq!([(); 2].map(|()| submit(&mut commits, &cx, out).epoch), [base, base + 1]);
    commits.begin_view();
    assert_eq!(submit(&mut commits, &cx, out).epoch, base);
}

#[test]
fn a_client_is_answered_only_when_its_commit_is_durable() {
    let (mut cx, mut commits) = (context(&[]), Commits::default());
    let before = cx.replica().version().configuration();
    let commit = submit(&mut commits, &cx, &mut Outbox::default());
    let (cib, env) = cx.cib_mut();
    let version = cib.apply_commit(env, N1, &commit, &mut Outbox::default()).unwrap();
    assert!(
        output(|out| commits.on_delivered(&cx, N1, commit, Ok(version), 0, out)).effects.is_empty()
    );
    assert!(output(|out| commits.on_durable(&cx, before, out)).is_empty());
    assert_eq!(output(|out| commits.on_durable(&cx, version, out)).replies(), ["Committed"]);
}

#[test]
fn the_outcome_is_unknown_after_the_timeout() {
    let (mut cx, mut commits) = (context(&[]), Commits::default());
    submit(&mut commits, &cx, &mut Outbox::default());
    pass(&mut cx, 15_000);
    assert_eq!(
        output(|out| commits.advance(&cx, &Lifecycle::default(), out)).replies(),
        ["Unknown"]
    );
}
