use std::os::unix::fs::PermissionsExt;

use tempfile::TempDir;
use tokio::sync::mpsc;

use super::*;
use crate::operation::{AgentName, ExecutionStatus};
use crate::{AgentPaths, FenceAction, LrmConfig};

const LONG: Duration = Duration::from_secs(600);

/// An executor with an agent that logs its actions. The status of `n1` is on, of `n2` off and of `n3` an error; that of
/// `slow` holds the only session until the directory `answer` exists. Fencing fails without a session, and for `broken`.
fn bench() -> (TempDir, Lrm) {
    let root = tempfile::tempdir().unwrap();
    let script = format!(
        r#"#!/bin/sh
cd {}
[ "$1" = -o ] && action=$2 || eval "$(cat)"
[ "$action" = metadata ] || echo "$action $nodename" >> log
[ "$action" = metadata ] || echo "$action $PCMK_service" >> services
case $action.$nodename in
metadata.*) echo '<resource-agent name="fence_test"><actions><action name="off"/><action name="list"/>
    <action name="status"/></actions></resource-agent>' ;;
list.*) printf 'n1\nn2\nn3\nslow\n' ;;
status.n1) ;;
off.broken) until [ -d answer ]; do sleep 0.01; done; exit 1 ;;
off.slow) [ ! -d session ] || {{ mkdir answer; exit 1; }} ;;
off.*) ;;
status.n3) echo 'no route' >&2; exit 1 ;;
status.slow) mkdir session; until [ -d answer ]; do sleep 0.01; done; rmdir session ;;
status.*) exit 2 ;;
esac
"#,
        root.path().display()
    );
    let agent = root.path().join("fence_test");
    std::fs::write(&agent, script).unwrap();
    std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755)).unwrap();
    let paths = AgentPaths { fence: vec![root.path().into()], ..AgentPaths::default() };
    let config = LrmConfig { run_dir: root.path().join("run"), paths, ..LrmConfig::default() };
    (root, Lrm::new(config, mpsc::channel(1).0).unwrap())
}

fn device() -> FenceDevice {
    let agent = AgentName::parse("stonith:fence_test").unwrap();
    FenceDevice { id: "power".into(), agent, params: [].into() }
}

#[tokio::test]
async fn only_a_listed_host_is_asked_about_and_only_once() {
    let (root, lrm) = bench();
    let mut answers = Vec::new();
    for host in ["n1", "n2", "n3", "unlisted"] {
        answers.push(lrm.power_status(&device(), host, LONG).await);
    }
    let failed = PowerStatus::Failed("power failed with exit code 1: no route".into());
    assert_eq!(answers, [PowerStatus::On, PowerStatus::Off, failed, PowerStatus::Unsupported]);
    let log = std::fs::read_to_string(root.path().join("log")).unwrap();
    assert_eq!(log, "list \nstatus n1\nstatus n2\nstatus n3\n");
}

#[tokio::test]
async fn every_action_tells_the_agent_to_lift_its_short_limits() {
    let (root, lrm) = bench();

    lrm.power_status(&device(), "n1", LONG).await;
    lrm.check_device(&device(), LONG).await;
    lrm.fence(&device(), FenceAction::Off, "n1", LONG).await;

    let services = std::fs::read_to_string(root.path().join("services")).unwrap();
    let expected =
        ["list", "status", "monitor", "off"].map(|action| format!("{action} pacemaker-fenced\n"));
    assert_eq!(services, expected.concat());
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn log(root: &TempDir) -> String {
    std::fs::read_to_string(root.path().join("log")).unwrap_or_default()
}

#[tokio::test]
async fn fencing_does_not_wait_for_a_query_and_no_second_query_starts() {
    let ((root, lrm), device) = (bench(), device());
    let beside = async {
        until(|| root.path().join("session").exists()).await;
        let second = lrm.power_status(&device, "n1", LONG).await;
        let fenced = lrm.fence(&device, FenceAction::Off, "n1", LONG).await;
        std::fs::create_dir(root.path().join("answer")).unwrap();
        (second, fenced.confirmed())
    };
    let results = tokio::join!(lrm.power_status(&device, "slow", LONG), beside);
    assert_eq!(results, (PowerStatus::On, (PowerStatus::Busy, true)));
    assert_eq!(log(&root), "list \nstatus slow\noff n1\n");
}

#[tokio::test]
async fn a_try_that_a_query_has_locked_out_does_not_count() {
    let ((root, lrm), mut device) = (bench(), device());
    device.params.insert("pcmk_off_retries".into(), "1".into());
    let fence = async {
        until(|| root.path().join("session").exists()).await;
        lrm.fence(&device, FenceAction::Off, "slow", LONG).await
    };
    let (status, fenced) = tokio::join!(lrm.power_status(&device, "slow", LONG), fence);
    assert!(status == PowerStatus::On && fenced.confirmed(), "{status:?} {fenced:?}");
}

#[tokio::test]
async fn a_canceled_fencing_is_neither_started_nor_killed_nor_retried() {
    let ((root, lrm), mut device) = (bench(), device());
    device.params.insert("pcmk_off_retries".into(), "5".into());
    let (cancel, canceled) = watch::channel(Abort::No);
    let fence = || lrm.fence_unless(&device, FenceAction::Off, "broken", LONG, canceled.clone());
    let operator = async {
        until(|| !log(&root).is_empty()).await;
        cancel.send_replace(Abort::Gently);
        std::fs::create_dir(root.path().join("answer")).unwrap();
    };
    let (first, ()) = tokio::join!(fence(), operator);
    assert_eq!(first.reason, "power failed with exit code 1");
    assert_eq!(fence().await.status, ExecutionStatus::Cancelled);
    assert_eq!(log(&root), "off broken\n");
}

#[tokio::test]
async fn a_fence_agent_is_killed_on_request() {
    let ((root, lrm), device) = (bench(), device());
    let (cancel, canceled) = watch::channel(Abort::No);
    let operator = async {
        until(|| !log(&root).is_empty()).await;
        cancel.send_replace(Abort::AtOnce);
    };
    let (result, ()) = tokio::join!(
        lrm.fence_unless(&device, FenceAction::Off, "broken", LONG, canceled),
        operator
    );
    assert_eq!((result.status, &*log(&root)), (ExecutionStatus::Cancelled, "off broken\n"));
}
