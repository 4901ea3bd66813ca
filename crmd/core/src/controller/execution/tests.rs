use std::time::Duration;

use crm_lrm::operation::CallId;
use crm_messaging::proto::peer::Agent;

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
        implementation: None,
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

fn agent_order(operation: &str, kind: &str) -> Order {
    let agent = Agent { class: "ocf".into(), provider: "crm".into(), kind: kind.into() };
    let (key, resource) = (operation.into(), "a".into());
    Order { key, resource, operation: operation.into(), agent: Some(agent), ..Order::default() }
}

fn executed(output: Output) -> Operation {
    match output.effects.into_iter().next_back() {
        Some(Effect::Execute(operation)) => *operation,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_demotion_without_an_order_does_not_fail_because_the_resource_has_stopped() {
    let cx = context(NO_FENCING);
    for (is_ordered, exit, reports) in [
        (false, ExitCode::NOT_RUNNING, 0),
        (false, ExitCode::ERROR, 1),
        (true, ExitCode::NOT_RUNNING, 1),
    ] {
        let mut execution = Execution::default();
        let order = Order { key: "3:12:0:dc".into(), ..agent_order("demote", "Stateful") };
        execution.inherit([("a".into(), Service { promoted: true, ..service_of(&order) })].into());
        let demotion = executed(output(|out| match is_ordered {
            true => execution.execute(&cx, order, out),
            false => execution.execute_unordered(&cx, operation_of(&order), out),
        }));
        let policy = StopPolicy { awaits_plan: false, retried: &BTreeSet::new() };
        let outcome = output(|out| execution.on_result(&cx, &result(demotion, exit), policy, out));
        assert_eq!(outcome.sent().len(), reports, "{outcome:?}");
        let is_failed =
            |event: &Event| matches!(event, Event::Resource(ResourceEvent::Failed { .. }));
        assert!(outcome.events.iter().any(is_failed), "the stop would not follow: {outcome:?}");
    }
}

#[test]
fn the_agent_that_started_a_resource_takes_it_down() {
    let (cx, mut execution) = (context(&[]), Execution::default());
    let mut agent_of = |operation, configured| {
        let order = agent_order(operation, configured);
        executed(output(|out| execution.execute(&cx, order, out))).agent.kind
    };
    assert_eq!(agent_of("start", "Old"), "Old");
    assert_eq!(["notify", "demote", "stop"].map(|it| agent_of(it, "New")), ["Old"; 3]);
    assert_eq!(agent_of("start", "New"), "New");
}

#[test]
fn a_probe_that_a_new_agent_misses_is_repeated_with_the_old_one() {
    let (cx, mut execution) = (context(&[]), Execution::default());
    let policy = StopPolicy { awaits_plan: false, retried: &BTreeSet::new() };
    output(|out| execution.execute(&cx, agent_order("start", "Old"), out));
    let probe = executed(output(|out| execution.execute(&cx, agent_order("monitor", "New"), out)));
    let absent = result(probe, ExitCode::NOT_RUNNING);
    let again = executed(output(|out| execution.on_result(&cx, &absent, policy, out)));
    let found = output(|out| execution.on_result(&cx, &result(again, ExitCode::OK), policy, out));
    let [Body::Result(found)] = &found.sent()[..] else { panic!("{found:?}") };
    assert_eq!((found.rc, &found.agent), (0, &agent_order("start", "Old").agent));
}

#[test]
fn an_instance_that_an_older_release_has_renamed_keeps_its_id_to_itself() {
    use crm_lrm::operation::{ID_USED_BY, STARTED_AS};

    let agent = Some(Agent { class: "ocf".into(), ..Agent::default() });
    let meta = [(STARTED_AS.to_string(), "job".to_string())].into();
    let mut execution = Execution::default();
    execution.inherit(
        [("job-old".into(), Service { agent: agent.clone(), meta, ..Service::default() })].into(),
    );
    let addressed = |resource: &str| {
        let mut order =
            Order { resource: resource.into(), agent: agent.clone(), ..Order::default() };
        execution.add_rename_params(&mut order);
        Vec::from_iter(order.params)
    };

    assert_eq!(addressed("job-old"), [(STARTED_AS.into(), "job".into())]);
    assert_eq!(addressed("job"), [(ID_USED_BY.into(), "job-old".into())]);
    assert_eq!(addressed("other"), []);
}
