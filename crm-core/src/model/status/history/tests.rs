use super::*;
use crate::cib::parse;
use crate::model::status::failures::Count;
use crate::model::status::{StatusMut, transient};

fn cib() -> Element {
    parse("<cib><configuration><nodes><node id='1' uname='n1'/></nodes></configuration></cib>")
        .unwrap()
}

fn call(operation: &'static str, interval_ms: u64, key: &'static str) -> Call<'static> {
    let agent = Agent { class: "ocf", provider: "heartbeat", kind: "IPaddr2" };
    let call = Call { resource: "ip", agent, digest: "d", time_s: 6, ..Call::default() };
    Call { operation, interval_ms, transition_key: key, ..call }
}

fn order(status: &mut StatusMut<'_>, call: &Call<'_>) {
    let key = operation_key(call.resource, call.operation, call.interval_ms);
    let order = Order { operation_key: &key, ..Order::default() };
    status.record_order(1, "n1", call, &order);
}

fn end(status: &mut StatusMut<'_>, call: &Call<'_>, call_id: u64, rc: i32) -> bool {
    status.record_result(1, "n1", call, &Outcome { call_id, rc, ..Outcome::default() })
}

fn entries(status: &StatusMut<'_>) -> Vec<String> {
    let all = resources(status.document(), 1).flat_map(ResourceHistory::operations);
    all.map(|op| format!("{} {}", op.id(), op.magic().unwrap())).collect()
}

#[test]
fn an_operation_is_pending_and_then_done() {
    let mut cib = cib();
    let (status, start) = (&mut StatusMut::new(&mut cib), call("start", 0, "5:1:0:dc"));
    order(status, &start);
    assert_eq!(entries(status), ["ip_last_0 -1:193;5:1:0:dc"]);
    assert_eq!(pending(status.document(), 1).count(), 1);
    assert!(end(status, &start, 3, 0));
    assert_eq!(
        resource(&cib, 1, "ip").unwrap().0.to_string(),
        "<lrm_resource id=\"ip\" class=\"ocf\" provider=\"heartbeat\" type=\"IPaddr2\">\
         <lrm_rsc_op id=\"ip_last_0\" operation_key=\"ip_start_0\" operation=\"start\" \
         crm-debug-origin=\"crmd\" crm_feature_set=\"3.16.1\" \
         transition-key=\"5:1:0:dc\" transition-magic=\"0:0;5:1:0:dc\" exit-reason=\"\" \
         on_node=\"n1\" call-id=\"3\" rc-code=\"0\" op-status=\"0\" interval=\"0\" \
         last-rc-change=\"6\" exec-time=\"0\" queue-time=\"0\" op-digest=\"d\"/>\
         </lrm_resource>"
    );
}

#[test]
fn a_failed_monitor_is_kept_beside_the_good_one_and_a_stop_ends_it() {
    let mut cib = cib();
    let (status, monitor) = (&mut StatusMut::new(&mut cib), call("monitor", 10, "6:1:0:dc"));
    order(status, &monitor);
    end(status, &monitor, 4, 0);
    assert!(end(status, &monitor, 4, 7));
    let (good, bad) = ("ip_monitor_10 0:0;6:1:0:dc", "ip_last_failure_0 0:7;6:1:0:dc");
    assert_eq!(entries(status), [bad, good], "the newer one first");
    end(status, &monitor, 4, 0);
    assert_eq!(entries(status), [good, bad]);
    // The clock has been set back.
    assert!(end(status, &Call { time_s: 2, ..monitor }, 4, 7));
    assert_eq!(entries(status), [bad, good]);
    let history = resource(status.document(), 1, "ip").unwrap();
    assert!(history.operations().all(|op| op.changed_at() == Some(6)));
    let stop = call("stop", 0, "7:2:0:dc");
    order(status, &stop);
    assert_eq!(entries(status), [bad, good, "ip_last_0 -1:193;7:2:0:dc"]);
    assert!(!end(status, &monitor, 4, 7), "the monitor has been superseded");
    end(status, &stop, 5, 0);
    assert!(!end(status, &monitor, 4, 7), "and stays so");
    order(status, &call("start", 0, "8:2:0:dc"));
    assert_eq!(entries(status), [bad, "ip_last_0 -1:193;8:2:0:dc"]);
}

#[test]
fn a_cleanup_erases_what_it_selects() {
    let mut failed = cib();
    let status = &mut StatusMut::new(&mut failed);
    for (resource, rc) in [("ip:0", 1), ("db", 0)] {
        end(status, &Call { resource, ..call("start", 0, "5:1:0:dc") }, 3, rc);
    }
    for resource in ["ip:0", "ip:0", "deleted"] {
        status.count_failure(1, resource, ("start", 0), Count::Increment, 6);
    }
    let after = |cleanup: Cleanup<'_>| {
        let mut cib = failed.clone();
        let mut status = StatusMut::new(&mut cib);
        let (cleaned, left) = (status.clean_up(1, &cleanup).join(" "), entries(&status).len());
        (cleaned, left, transient(&cib, 1, "fail-count-ip:0#start_0") == Some("2"))
    };
    let ip = Cleanup { resource: "ip", ..Cleanup::default() };
    assert_eq!(after(Cleanup::default()), ("ip:0 db".into(), 0, false));
    assert_eq!(after(Cleanup { resource: "", failed_only: true, ..ip }), ("ip:0".into(), 1, false));
    assert_eq!(after(Cleanup { keeps_counts: true, ..ip }), ("ip:0".into(), 1, true));
    let of = |operation| after(Cleanup { operation, failed_only: true, ..ip });
    assert_eq!(of("start"), ("ip:0".into(), 1, false));
    assert_eq!(of("stop"), (String::new(), 3, true), "the failure of another operation stays");
    let counts = Cleanup { keeps_history: true, ..ip };
    assert_eq!(after(counts), ("ip:0".into(), 2, false));
    assert_eq!(after(Cleanup { operation: "stop", ..counts }), ("ip:0".into(), 3, true));

    let mut status = StatusMut::new(&mut failed);
    assert!(status.clean_up_file("n2", &Cleanup::default()).is_empty());
    assert_eq!(status.clean_up_file("n1", &ip), [("ip:0".to_string(), "n1".to_string())]);
    status.clean_up_file("", &Cleanup { resource: "deleted", ..ip });
    assert_eq!(node_state(&failed, 1).unwrap().attributes().count(), 0);
}

#[test]
fn each_instance_of_a_unique_clone_has_its_own_fail_count() {
    let mut cib = cib();
    let status = &mut StatusMut::new(&mut cib);
    for resource in ["ip:0", "ip:1", "ip"] {
        end(status, &Call { resource, ..call("start", 0, "5:1:0:dc") }, 3, 1);
        status.count_failure(1, resource, ("start", 0), Count::Increment, 6);
    }
    status.forget_counts(1, "ip:1", None);
    let counts = node_state(&cib, 1).unwrap().fail_counts();
    assert_eq!(Vec::from_iter(counts.map(|(name, value)| (name.resource, value))), [("ip:0", "1")]);
}

#[test]
fn keys_and_instance_names_are_read_back() {
    let text = "12:34:7:0a1b-2c";
    assert_eq!(TransitionKey::parse(text).unwrap().to_string(), text);
    for bad in ["", "1:2:3", "a:2:3:x"] {
        assert_eq!(TransitionKey::parse(bad), None, "{bad}");
    }
    assert_eq!(["a:b:12", "a:"].map(base), ["a:b", "a:"]);
}

#[test]
fn a_result_leaves_a_later_order_pending() {
    let mut cib = cib();
    let status = &mut StatusMut::new(&mut cib);
    let (probe, start) = (call("monitor", 0, "1:1:7:dc"), call("start", 0, "2:2:0:dc"));
    [probe, start].iter().for_each(|call| order(status, call));
    let outcome = |call_id, rc| Outcome { call_id, rc, ..Outcome::default() };
    status.record_result(1, "n1", &probe, &outcome(1, 7));
    assert_eq!(entries(status), ["ip_last_0 -1:193;2:2:0:dc"]);
    status.record_result(1, "n1", &start, &outcome(2, 0));
    assert_eq!(entries(status), ["ip_last_0 0:0;2:2:0:dc"]);
}
