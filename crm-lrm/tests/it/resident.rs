//! Agents that stay between the runs of a recurring monitor.

use std::path::Path;
use std::time::Duration;

use crm_lrm::BuiltIn;
use crm_lrm::operation::{ExecutionStatus, ExitCode, OperationResult};

use crate::common::{Bench, gone, kill, operation, pid_in, until};

const OFTEN: Duration = Duration::from_millis(5);
const LONG: Duration = Duration::from_secs(60);

/// Runs the file `step` for each monitor, with the number of the run as `$run`. Every answer is 1, a failure, since
/// each of those is reported.
const AGENT: &str = r#"
cd "$OCF_RESKEY_place"; run=0
[ "$2" = --stay ] || exit 7
while :; do
    run=$((run + 1)); . ./step
    echo "ocf-exit-reason:$$ $run" >&2
    printf '\001' >&0
    [ "$(head -c 1 | wc -c)" = 1 ] || exit 0
done"#;

fn bench(step: &str) -> Bench {
    let bench = Bench::with(|config| {
        config.paths.own_executable = "/bin/sh".into();
        config.built_in = vec![BuiltIn {
            class: "ocf".into(),
            provider: Some("crm".into()),
            kind: "Staying".into(),
            stands_in_for: Vec::new(),
            args: ["-c", AGENT, "agent"].map(String::from).to_vec(),
            stays: true,
        }];
    });
    std::fs::write(bench.path("step"), step).expect("it can be written");
    bench
}

fn monitor(bench: &Bench, interval: Duration, timeout: Duration) {
    let place = bench.path("");
    let params = [("place", place.to_str().expect("a plain path"))];
    bench.lrm.execute(operation("r", "ocf:crm:Staying", "monitor", interval, timeout, &params));
}

/// The process that has answered, and the number of that run.
fn who(result: &OperationResult) -> (u32, u32) {
    let (process, run) = result.exit_reason.split_once(' ').expect("the agent has answered");
    (process.parse().expect("a number"), run.parse().expect("a number"))
}

#[tokio::test]
async fn one_process_makes_all_runs_and_ends_with_the_operation() {
    let mut bench = bench("");
    monitor(&bench, OFTEN, LONG);
    let first = bench.result().await;
    assert_eq!((first.status, first.exit), (ExecutionStatus::Done, ExitCode::ERROR));
    let (process, _) = who(&first);
    assert_eq!(who(&bench.result().await), (process, 2));
    assert_eq!(who(&bench.result().await), (process, 3));
    assert!(bench.lrm.cancel("r", "monitor", OFTEN));
    while bench.result().await.status != ExecutionStatus::Cancelled {}
    assert!(!Path::new(&format!("/proc/{process}")).exists(), "it has ended and is reaped");
}

#[tokio::test]
async fn a_probe_does_not_stay() {
    let mut bench = bench("");
    monitor(&bench, Duration::ZERO, LONG);
    assert_eq!(bench.result().await.exit, ExitCode::NOT_RUNNING);
}

#[tokio::test]
async fn a_process_that_has_died_is_replaced() {
    let mut bench = bench("");
    monitor(&bench, Duration::from_millis(300), LONG);
    let (process, _) = who(&bench.result().await);
    kill(process);
    // On a slow machine it may have answered again, or have been killed in a run.
    let next = loop {
        let result = bench.result().await;
        if result.status == ExecutionStatus::Done && who(&result).0 != process {
            break who(&result);
        }
    };
    assert_eq!(next.1, 1);
}

#[tokio::test]
async fn a_run_that_hangs_is_killed_with_its_children_and_the_next_one_works() {
    let step = "if [ $run = 2 ] && [ ! -e child ]; then sleep 1000 & echo $! > child; wait; fi";
    let mut bench = bench(step);
    monitor(&bench, OFTEN, Duration::from_secs(2));
    let has_hung = |bench: &Bench| bench.path("child").exists();
    while bench.result().await.status != ExecutionStatus::Timeout || !has_hung(&bench) {}
    while bench.result().await.status != ExecutionStatus::Done {}
    let child = pid_in(&bench.path("child"));
    until(|| gone(child)).await;
}
