//! A cluster that runs a released executable is upgraded node by node, and serves meanwhile.
//!
//! `CRM_RELEASED=path` names the released executable; without it there is nothing to compare with.

use std::path::PathBuf;

use crm_lab::LabError;
use crm_tests::skip;
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{Scene, Stage};

const HOSTS: [&str; 3] = ["u1", "u2", "u3"];
const RELEASED: &str = "/srv/released/crm";
const SCENES: &[Scene] = &[Scene {
    name: "a_cluster_is_upgraded_node_by_node",
    needs: &["/usr/lib/ocf/resource.d/pacemaker/Dummy"],
    users: false,
    play: upgrade,
}];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let released =
        || skip::variable("CRM_RELEASED", "the executable of an older release").map(drop);
    SCENES.iter().map(|scene| scene.case(hosts, released)).collect()
}

fn hosts() -> Result<Stage, LabError> {
    let released = PathBuf::from(std::env::var_os("CRM_RELEASED").unwrap_or_default());
    let program = std::fs::read(&released)
        .map_err(|e| LabError::Host(format!("{}: {e}", released.display())))?;
    let files = [
        (RELEASED.into(), 0o755, program),
        ("/srv/daemon".into(), 0o644, RELEASED.as_bytes().to_vec()),
    ];
    Stage::with_files(&[&HOSTS], &files)
}

/// On how many hosts the service runs, as its agent left it there.
fn copies(stage: &Stage) -> usize {
    let runs =
        |host: &&&str| stage.sh(host, "find /run/ -name Dummy-service.state | grep -q .").is_ok();
    HOSTS.iter().filter(runs).count()
}

fn upgrade(stage: &Stage) -> Result<(), Failed> {
    stage.up(&HOSTS)?;
    stage.configure(
        "u1",
        "primitive switch stonith:external/switch params hostlist='u1 u2 u3'\n\
         primitive service ocf:pacemaker:Dummy op monitor interval=1s",
    )?;
    stage.rest(&HOSTS)?;
    for (number, host) in HOSTS.iter().enumerate() {
        let daemon = stage.processes(host, RELEASED);
        let daemon = daemon.first().ok_or_else(|| format!("{host} has no released daemon"))?;
        stage.sh(host, &format!("rm /srv/daemon; kill {daemon}"))?;
        stage.until(&format!("{host} runs the new daemon"), || {
            stage.processes(host, RELEASED).is_empty() && !stage.processes(host, "crmd").is_empty()
        })?;
        stage.rest(&HOSTS)?;
        // Members of both releases commit, and all of them have it.
        for (at, from) in HOSTS.iter().enumerate() {
            let name = format!("step-{number}-{at}");
            stage.sh(from, &format!("crm crm_attribute -n {name} -v {from}"))?;
            for host in HOSTS {
                stage.until(&format!("{host} has {name}"), || {
                    stage
                        .sh(host, &format!("crm crm_attribute -n {name} -G -q"))
                        .is_ok_and(|value| value == *from)
                })?;
            }
        }
        assert_eq!(copies(stage), 1, "after the upgrade of {host}");
        if number == 0 {
            crash_between(stage)?;
        }
    }
    let switched: Vec<String> = stage.lab.power_log().into_iter().map(|e| e.host).collect();
    assert_eq!(switched, ["u3", "u3"], "only the node that crashed was switched off and on");
    newer_rules(stage)
}

/// With the newest schema the cluster decides as Pacemaker 3 does; that starts and stops nothing.
fn newer_rules(stage: &Stage) -> Result<(), Failed> {
    let operations =
        || stage.sh("u1", "crm cibadmin -Q -o status | grep -o 'transition-magic=\"[^\"]*'");
    let before = operations()?;
    assert_eq!(stage.sh("u1", "crm configure schema")?, "pacemaker-3.9");
    stage.sh("u1", "crm configure upgrade")?;
    stage.rest(&HOSTS)?;
    assert_eq!(stage.sh("u3", "crm configure schema")?, "pacemaker-4.0");
    assert_eq!((operations()?, copies(stage)), (before, 1));
    Ok(())
}

/// A node that still has the old release crashes while the first one has the new release.
fn crash_between(stage: &Stage) -> Result<(), Failed> {
    stage.lab.power_off("u3")?;
    stage.until("u3 was switched on again", || stage.lab.is_on("u3"))?;
    stage.rest(&HOSTS)?;
    assert_eq!(copies(stage), 1, "after a crash of u3");
    Ok(())
}
