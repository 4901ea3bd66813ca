use super::*;
use crate::controller::testing::*;

#[test]
fn a_fence_request_is_repeated_unless_it_is_in_progress_and_is_answered_by_the_record() {
    let (cx, mut requests) = (context(&[]), Requests::default());
    requests.fence(
        CLIENT,
        FenceRequest { node: "n3".into(), ..Default::default() },
        &mut Outbox::default(),
    );
    assert_eq!(output(|out| requests.repeat(|_| false, out)).sent().len(), 1);
    assert!(output(|out| requests.repeat(|node| node == "n3", out)).is_empty());
    let record = |action: &str| Fenced {
        target: "n3".into(),
        action: action.into(),
        success: true,
        ..Fenced::default()
    };
    assert!(output(|out| requests.on_fenced(&cx, &record("on"), out)).is_empty());
    assert_eq!(output(|out| requests.on_fenced(&cx, &record("off"), out)).replies(), ["Fence"]);
}

#[test]
fn a_node_query_ends_at_its_timeout() {
    let (mut cx, mut requests) = (context(&[]), Requests::default());
    requests.query_nodes(&cx, CLIENT, reload(Default::default()), &mut Outbox::default());
    assert!(output(|out| requests.finish_node_queries(&cx, out)).is_empty());
    pass(&mut cx, 15_000);
    assert_eq!(output(|out| requests.finish_node_queries(&cx, out)).replies(), ["Reloaded"]);
    assert_eq!(requests.pending(), 0);
}
