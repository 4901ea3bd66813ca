//! Results that a crash of the daemon, or a blocked executor, must not lose.

use std::time::Duration;

use crm_lrm::operation::{ExecutionStatus, ExitCode};

use crate::common::Bench;

const LONG: Duration = Duration::from_secs(600);
/// Beyond the kernel's limit, so no process has it.
const PID: i32 = 5_000_000;

/// The results of a probe, a stop and another probe of a stopped resource, after an agent of the previous daemon has ended.
async fn after(action: &str, status: Option<u8>) -> Vec<ExitCode> {
    let notes = tempfile::tempdir().expect("a directory");
    std::fs::write(notes.path().join("db"), format!("{PID} 1 1000 {action}\n")).expect("a note");
    if let Some(status) = status {
        crm_lrm::leftover::record_exit(notes.path(), PID, status);
    }
    let mut bench = Bench::with(|config| config.in_flight = Some(notes.path().into()));
    bench.agent("db", "[ $1 = stop ] || exit 7");
    let mut results = Vec::new();
    for action in ["monitor", "stop", "monitor"] {
        results.push(bench.once("db", action, LONG).await.exit);
    }
    assert!(!notes.path().join("db").exists());
    results
}

#[tokio::test]
async fn a_stop_of_the_previous_daemon_has_failed_unless_its_success_is_known() {
    let [ok, error, stopped] = [ExitCode::OK, ExitCode::ERROR, ExitCode::NOT_RUNNING];
    assert_eq!(after("stop", Some(0)).await, [stopped, ok, stopped]);
    assert_eq!(after("stop", Some(1)).await, [error, error, stopped]);
    assert_eq!(after("stop", None).await, [error, error, stopped]);
    assert_eq!(after("start", Some(1)).await, [error, ok, stopped]);
}

#[tokio::test]
async fn an_operation_times_out_while_the_executor_is_blocked() {
    let notes = tempfile::tempdir().expect("a directory");
    let mut bench = Bench::with(|config| config.in_flight = Some(notes.path().into()));
    // Opening a pipe for writing blocks until it has a reader.
    let note = notes.path().join("db");
    nix::unistd::mkfifo(&note, nix::sys::stat::Mode::S_IRWXU).expect("a pipe");
    bench.agent("db", "exit 0");
    let result = bench.once("db", "start", Duration::from_millis(1)).await;
    assert_eq!(result.status, ExecutionStatus::Timeout);
    assert!(result.exit_reason.contains("could not be run"), "{}", result.exit_reason);
    std::fs::read(&note).expect("the note");
    assert_eq!(bench.once("db", "stop", LONG).await.exit, ExitCode::OK);
}
