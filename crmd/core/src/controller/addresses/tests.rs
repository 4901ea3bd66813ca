use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Agent, Fenced};

use super::*;
use crate::controller::testing::*;
use crate::controller::{Controller, Input};

fn agent(provider: &str, kind: &str) -> Option<Agent> {
    Some(Agent { class: "ocf".into(), provider: provider.into(), kind: kind.into() })
}

/// Three members, of which the first runs these resources.
fn running(resources: &[(&str, Option<Agent>)]) -> Vec<Controller> {
    let service = |agent: &Option<Agent>| Service { agent: agent.clone(), ..Service::default() };
    let services = resources.iter().map(|(id, agent)| (id.to_string(), service(agent)));

    let mut members = controllers(&[]);
    members[0].execution.inherit(services.collect());
    members
}

/// A successful operation on the resource `ip`.
fn report(from: NodeId, operation: &str, call_id: u64) -> Input {
    let result = OpResult {
        key: format!("{call_id}:1:0:dc"),
        resource: "ip".into(),
        agent: agent("heartbeat", "IPaddr2"),
        operation: operation.into(),
        operation_key: history::operation_key("ip", operation, 0),
        call_id,
        ..OpResult::default()
    };
    message(from, Body::Result(result))
}

/// Passes an input to a member, and completes the announcements that follow. Returns their resources and agents.
fn announced_after(member: &mut Controller, mut input: Input) -> Vec<String> {
    let mut announced = Vec::new();
    loop {
        let effects = handle(member, input).effects.into_iter();
        let mut operations = effects.filter_map(|effect| match effect {
            Effect::Execute(operation) if operation.action == ACTION => Some(*operation),
            _ => None,
        });
        let Some(operation) = operations.next() else { return announced };
        assert!(operations.next().is_none(), "only one runs at a time");

        announced.push(format!("{} {}", operation.resource, operation.agent));
        input = Input::Operation(Box::new(success(operation)));
    }
}

fn success(operation: Operation) -> OperationResult {
    OperationResult {
        operation,
        call_id: crm_lrm::operation::CallId(1),
        status: ExecutionStatus::Done,
        exit: ExitCode::OK,
        exit_reason: String::new(),
        stdout: Vec::new(),
        stderr: Vec::new(),
        queue_time: Duration::ZERO,
        exec_time: Duration::ZERO,
        metadata: None,
        implementation: None,
    }
}

#[test]
fn an_address_is_announced_once_its_last_other_copy_has_stopped() {
    let n1 = &mut running(&[("ip", agent("heartbeat", "IPaddr2"))])[0];

    for input in [report(N1, "start", 1), report(N2, "start", 1), report(N3, "start", 1)] {
        assert!(announced_after(n1, input).is_empty());
    }
    assert!(announced_after(n1, report(N2, "stop", 2)).is_empty());
    assert_eq!(announced_after(n1, report(N3, "stop", 2)), ["ip ocf:crm:IPaddr2"]);
    assert!(announced_after(n1, Input::Tick).is_empty());
}

#[test]
fn all_addresses_and_nothing_else_are_announced_after_a_fencing() {
    let mut members = running(&[
        ("ip", agent("heartbeat", "IPaddr2")),
        ("other", agent("site", "IPaddr2")),
        ("server", agent("heartbeat", "nginx")),
        ("set", agent("crm", "addresses")),
    ]);
    install(&mut members[..2], &view(2, 2));
    let fenced =
        Fenced { target: "n3".into(), action: "off".into(), success: true, ..Fenced::default() };

    let announced = announced_after(&mut members[0], message(N1, Body::Fenced(fenced)));

    assert_eq!(announced, ["ip ocf:crm:IPaddr2", "set ocf:crm:addresses"]);
}

#[test]
fn a_node_without_quorum_does_not_attract_clients() {
    let n1 = &mut running(&[("ip", agent("heartbeat", "IPaddr2"))])[0];
    handle(n1, report(N2, "start", 1));

    assert!(announced_after(n1, Input::View(view(2, 1))).is_empty());
    assert!(n1.is_in_sync());
}
