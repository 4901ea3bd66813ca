//! What gives way to a fencing or a status query, and what becomes of it afterwards.

use std::time::Duration;

use crm_lrm::operation::{AgentName, ExecutionStatus, ExitCode};
use crm_lrm::{FenceAction, FenceDevice, PowerStatus};

use crate::common::{Bench, gone, operation, pid_in, until};

const LONG: Duration = Duration::from_secs(600);
const AGENT: &str = "stonith:fence_test";

/// An action such as `off-n2` logs itself, hangs in a child while `hold-off-n2` exists, and fails if `fail-off-n2` does.
/// If `exclusive` exists, it also fails while a monitor is running.
const SCRIPT: &str = r#"#!/bin/sh
cd "${0%/*}/.."
eval "$(cat)"
if [ "$action" = metadata ]; then
    echo '<resource-agent name="fence_test"><actions><action name="off"/><action name="on"/>
        <action name="list"/><action name="status"/></actions></resource-agent>'
    exit
fi
name=$action${nodename:+-$nodename}
if [ -e exclusive ] && [ "$name" != monitor ] && kill -0 "$(cat agent-monitor)"; then
    echo "refused-$name" >> log
    exit 1
fi
echo $$ > "agent-$name"
sh -c 'echo $$ > "child-$0"; echo "$0" >> log; while [ -e "hold-$0" ]; do sleep 0.01; done' "$name"
[ "$action" != list ] || printf 'n1\nn2\n'
[ ! -e "fail-$name" ]
"#;

/// An executor with [`SCRIPT`], and these of its marker files.
fn bench(markers: &[&str]) -> Bench {
    let bench = Bench::new();
    bench.program("sbin/fence_test", SCRIPT.as_bytes());
    for marker in markers {
        std::fs::write(bench.path(marker), "").expect("a marker");
    }
    bench
}

fn device(params: &[(&str, &str)]) -> FenceDevice {
    FenceDevice {
        id: "pdu".into(),
        agent: AgentName::parse(AGENT).expect("a well-formed name"),
        params: params.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
    }
}

fn listing_device() -> FenceDevice {
    device(&[("pcmk_host_list", "n1 n2")])
}

fn log(bench: &Bench) -> Vec<String> {
    let text = std::fs::read_to_string(bench.path("log")).unwrap_or_default();
    text.lines().map(String::from).collect()
}

async fn begun(bench: &Bench, action: &str) {
    until(|| log(bench).iter().any(|line| line == action)).await;
}

async fn ended(bench: &Bench, action: &str) {
    let processes = ["agent", "child"].map(|kind| pid_in(&bench.path(&format!("{kind}-{action}"))));
    until(|| processes.into_iter().all(gone)).await;
}

fn release(bench: &Bench, action: &str) {
    std::fs::remove_file(bench.path(&format!("hold-{action}"))).expect("it is held");
}

fn execute(bench: &Bench, action: &str, interval: Duration) {
    let one_try = [("pcmk_monitor_retries", "1")];
    bench.lrm.execute(operation("pdu", AGENT, action, interval, LONG, &one_try));
}

/// Fences n2 while an action hangs. That is released only after its agent was interrupted and the fencing has begun.
async fn fence_during(bench: &Bench, action: &str) {
    begun(bench, action).await;
    let device = listing_device();
    let watch = async {
        begun(bench, "off-n2").await;
        ended(bench, action).await;
        release(bench, action);
        release(bench, "off-n2");
    };

    let (result, ()) = tokio::join!(bench.lrm.fence(&device, FenceAction::Off, "n2", LONG), watch);
    assert!(result.confirmed(), "{result:?}");
}

#[tokio::test]
async fn a_start_or_monitor_gives_way_and_reports_only_its_repetition() {
    let cases = [
        ("start", Duration::ZERO, "unused", ExitCode::OK),
        ("start", Duration::ZERO, "fail-monitor", ExitCode::ERROR),
        ("monitor", LONG, "unused", ExitCode::OK),
    ];
    for (action, interval, marker, exit) in cases {
        let mut bench = bench(&["hold-monitor", "hold-off-n2", marker]);
        execute(&bench, action, interval);

        fence_during(&bench, "monitor").await;

        let result = bench.result().await;
        assert_eq!((result.status, result.exit), (ExecutionStatus::Done, exit), "{action}");
        assert_eq!(log(&bench), ["monitor", "off-n2", "monitor"], "{action}");
    }
}

#[tokio::test]
async fn a_monitor_that_waits_for_a_fencing_does_not_delay_a_stop() {
    let mut bench = bench(&["hold-monitor", "hold-off-n2"]);
    execute(&bench, "monitor", LONG);
    begun(&bench, "monitor").await;
    let lrm = bench.lrm.clone();
    tokio::spawn(async move { lrm.fence(&listing_device(), FenceAction::Off, "n2", LONG).await });
    begun(&bench, "off-n2").await;
    ended(&bench, "monitor").await;

    execute(&bench, "stop", Duration::ZERO);

    assert_eq!(bench.result().await.status, ExecutionStatus::Cancelled);
    assert_eq!(bench.result().await.exit, ExitCode::OK);
    assert_eq!(log(&bench), ["monitor", "off-n2"]);
}

#[tokio::test]
async fn a_survey_gives_way_and_is_completed_afterwards() {
    let bench = bench(&["hold-list", "hold-off-n2"]);
    let device = device(&[]);
    let nodes = ["n1".to_owned()];

    let (survey, ()) =
        tokio::join!(bench.lrm.survey(&device, &nodes, LONG), fence_during(&bench, "list"));

    assert_eq!(survey.hosts, nodes, "{survey:?}");
    assert_eq!(log(&bench), ["monitor", "list", "off-n2", "list"]);
}

#[tokio::test]
async fn the_list_that_a_fencing_needs_does_not_wait_for_a_start() {
    let bench = bench(&["hold-monitor"]);
    execute(&bench, "start", Duration::ZERO);
    begun(&bench, "monitor").await;

    assert_eq!(bench.lrm.can_fence(&device(&[]), "n2", LONG).await, Ok(true));
}

#[tokio::test]
async fn powering_on_gives_way_to_the_fencing_of_another_node_and_is_repeated() {
    let bench = bench(&["hold-on-n1", "hold-off-n2"]);
    let device = listing_device();

    let power_on = bench.lrm.fence(&device, FenceAction::On, "n1", LONG);
    let (result, ()) = tokio::join!(power_on, fence_during(&bench, "on-n1"));

    assert!(result.confirmed(), "{result:?}");
    assert_eq!(log(&bench), ["on-n1", "off-n2", "on-n1"]);
}

#[tokio::test]
async fn a_query_is_answered_beside_a_check() {
    let bench = bench(&["hold-monitor"]);
    let device = listing_device();
    let query = async {
        begun(&bench, "monitor").await;
        let status = bench.lrm.power_status(&device, "n2", LONG).await;
        release(&bench, "monitor");
        status
    };

    let (checked, status) = tokio::join!(bench.lrm.check_idle_device(&device, LONG), query);

    assert_eq!(status, PowerStatus::On);
    assert!(checked.is_some_and(|result| result.confirmed()));
    assert_eq!(log(&bench), ["monitor", "status-n2"]);
}

#[tokio::test]
async fn a_start_gives_its_session_to_a_query_that_the_device_has_refused() {
    let mut bench = bench(&["hold-monitor", "exclusive"]);
    execute(&bench, "start", Duration::ZERO);
    begun(&bench, "monitor").await;

    assert_eq!(bench.lrm.power_status(&listing_device(), "n2", LONG).await, PowerStatus::On);

    release(&bench, "monitor");
    assert_eq!(bench.result().await.exit, ExitCode::OK);
    assert_eq!(log(&bench), ["monitor", "refused-status-n2", "status-n2", "monitor"]);
}

/// The kernel closes the same descriptors when the daemon dies.
#[tokio::test]
async fn an_agent_and_its_child_end_with_their_owner() {
    let bench = bench(&["hold-off-n2"]);
    let device = listing_device();

    tokio::select! {
        result = bench.lrm.fence(&device, FenceAction::Off, "n2", LONG) => panic!("{result:?}"),
        () = begun(&bench, "off-n2") => {}
    }

    ended(&bench, "off-n2").await;
}
