use std::time::Duration;

use crm_lrm::operation::CallId;

use super::*;
use crate::controller::testing::*;

fn execute(execution: &mut Execution, cx: &Context, operation: &str, ip: &str) -> Operation {
    let params = [("ip".to_string(), ip.to_string())].into();
    let order = Order {
        key: operation.into(),
        resource: "a".into(),
        operation: operation.into(),
        params,
        ..Order::default()
    };
    match output(|out| execution.execute(cx, order, out)).effects.pop() {
        Some(Effect::Execute(operation)) => *operation,
        other => panic!("{other:?}"),
    }
}

fn result(operation: Operation, exit: ExitCode) -> OperationResult {
    OperationResult {
        operation,
        call_id: CallId(1),
        status: ExecutionStatus::Done,
        exit,
        exit_reason: String::new(),
        stdout: Vec::new(),
        stderr: Vec::new(),
        queue_time: Duration::ZERO,
        metadata: None,
        exec_time: Duration::ZERO,
    }
}

/// Otherwise the node would not stop the resource when it loses quorum.
#[test]
fn a_probe_that_ends_after_the_order_to_start_does_not_hide_the_resource() {
    let (cx, mut execution) = (context(&[]), Execution::default());
    let probe = result(execute(&mut execution, &cx, "monitor", "x"), ExitCode::NOT_RUNNING);
    let start = result(execute(&mut execution, &cx, "start", "x"), ExitCode::OK);
    for result in [probe, start] {
        let policy = StopPolicy { awaits_plan: false, retried: &BTreeSet::new() };
        output(|out| execution.on_result(&cx, &result, policy, out));
        assert!(execution.running().contains_key("a"), "after {}", result.operation.action);
    }
}

#[test]
fn a_resource_is_stopped_with_the_parameters_of_its_start() {
    let (cx, mut execution) = (context(&[]), Execution::default());
    execute(&mut execution, &cx, "start", "old");
    assert_eq!(execute(&mut execution, &cx, "stop", "new").params["ip"], "old");
}

#[test]
fn a_failed_stop_is_not_reported_while_it_is_retried() {
    let (cx, mut execution) = (context(&[]), Execution::default());
    for (retried, reports) in [(BTreeSet::new(), 1), (["a".to_string()].into(), 0)] {
        let result = result(execute(&mut execution, &cx, "stop", "x"), ExitCode::ERROR);
        let policy = StopPolicy { awaits_plan: false, retried: &retried };
        assert_eq!(
            output(|out| execution.on_result(&cx, &result, policy, out)).sent().len(),
            reports
        );
        assert!(!execution.is_busy());
    }
}
