use super::*;
use crate::controller::testing::{context, output};

#[test]
fn the_state_is_committed_once_for_each_configuration() {
    let cx = context(&[]);
    assert!(output(|out| Pending::new(None).run(&cx, out)).is_empty());
    let mut pending = Pending::new(Some(StartState::Standby));
    let events = output(|out| pending.run(&cx, out)).events;
    let [Event::ClusterCommit { patch, note }] = &events[..] else { panic!("{events:?}") };
    assert!(!patch.is_empty());
    assert_eq!(note.command, "crmd: n1 is set to start in standby");
    assert!(output(|out| pending.run(&cx, out)).is_empty());
}
