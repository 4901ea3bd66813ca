use std::os::unix::fs::PermissionsExt;

use tempfile::TempDir;
use tokio::sync::mpsc;

use super::*;
use crate::operation::AgentName;
use crate::{AgentPaths, FenceAction, LrmConfig};

const LONG: Duration = Duration::from_secs(600);

/// An executor with an agent that logs its actions. The status of `n1` is on, of `n2` off and of `n3` an error; that of
/// `slow` never comes, and creates the directory `asked`.
fn bench() -> (TempDir, Lrm) {
    let root = tempfile::tempdir().unwrap();
    let script = format!(
        r#"#!/bin/sh
cd {}
[ "$1" = -o ] && action=$2 || eval "$(cat)"
[ "$action" = metadata ] || echo "$action $nodename" >> log
case $action.$nodename in
metadata.*) echo '<resource-agent name="fence_test"><actions><action name="off"/><action name="list"/>
    <action name="status"/></actions></resource-agent>' ;;
list.*) printf 'n1\nn2\nn3\nslow\n' ;;
status.n1 | off.*) ;;
status.n3) echo 'no route' >&2; exit 1 ;;
status.slow) mkdir asked; sleep 3600 ;;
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
        answers.push(lrm.power_status(&device(), host, LONG, watch::channel(Abort::No).1).await);
    }
    let failed = PowerStatus::Failed("power failed with exit code 1: no route".into());
    assert_eq!(answers, [PowerStatus::On, PowerStatus::Off, failed, PowerStatus::Unsupported]);
    let log = std::fs::read_to_string(root.path().join("log")).unwrap();
    assert_eq!(log, "list \nstatus n1\nstatus n2\nstatus n3\n");
}

#[tokio::test]
async fn a_query_that_hangs_frees_the_device_when_it_is_aborted() {
    let ((root, lrm), device) = (bench(), device());
    let (abort, aborted) = watch::channel(Abort::No);
    let fence = async {
        while !root.path().join("asked").exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        abort.send_replace(Abort::AtOnce);
        drop(abort);
        lrm.fence(&device, FenceAction::Off, "slow", LONG / 10).await
    };
    let (status, fenced) = tokio::join!(lrm.power_status(&device, "slow", LONG, aborted), fence);
    assert!(
        matches!(status, PowerStatus::Failed(_)) && fenced.confirmed(),
        "{status:?} {fenced:?}"
    );
}
