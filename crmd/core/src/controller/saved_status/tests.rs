use crm_core::model::status;

use super::*;
use crate::controller::cib::replica::{Chain, Replica, empty_cib};
use crate::controller::testing::*;

#[test]
fn attributes_survive_a_restart_except_for_the_request_to_shut_down() {
    let mut cx = context(&[]);
    for name in ["pingd", "shutdown"] {
        cx.status().update(|status| _ = status.set_transient("n1", name, Some("1")));
    }
    let mut effects =
        output(|out| SavedStatus::default().save(&cx, &Lifecycle::default(), out)).effects;
    let Some(Effect::Save { text: Some(text), .. }) = effects.pop() else {
        panic!("nothing is saved")
    };
    let mut next =
        Context::new(settings(3, 1), Replica::from_disk(empty_cib(), Chain::default(), [].into()));
    let (mut saved_status, saved) = (SavedStatus::default(), Saved { text, age: Duration::ZERO });
    saved_status.restore(&mut next.status(), Some(&saved), &Execution::default());
    assert_eq!(
        ["pingd", "shutdown"].map(|name| status::transient(next.document(), N1, name)),
        [Some("1"), None]
    );
    assert!(saved_status.is_fresh(&next) && saved_status.for_hello(&next).contains("pingd"));
}
