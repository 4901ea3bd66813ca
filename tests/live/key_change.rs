//! A cluster that was set up through `/etc/corosync` gets another key.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const SCENES: &[Scene] =
    &[Scene { name: "only_a_destroyed_cluster_starts_empty", needs: &[], users: false, play }];

/// Runs the daemon once for each `/srv/running`, on a host without Corosync.
const BOOT: &str = "#!/bin/sh\n\
    while :; do until [ -e /srv/running ]; do sleep 0.05; done; crm crmd; rm /srv/running; done\n";
const SETUP: &str = "set -e
    rm -f /usr/sbin/corosync /etc/corosync; mkdir /etc/corosync
    mv /etc/crm/cluster.conf /etc/corosync/corosync.conf; mv /etc/crm/authkey /srv/old
    head -c 256 /dev/urandom > /srv/new";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    // A file in /usr/sbin gives the host its own copy of that directory.
    stage::cases(SCENES, || {
        Stage::new(&[&["a"]], &[("/srv/boot", 0o755, BOOT), ("/usr/sbin/corosync", 0o644, "")])
    })
}

fn play(stage: &Stage) -> Result<(), Failed> {
    let sh = |script: &str| stage.sh("a", script);
    let with_key = |key: &str, script: &str| {
        sh(&format!("install -m 400 /srv/{key} /etc/corosync/authkey && touch /srv/running"))?;
        stage.rest(&["a"])?;
        let output = sh(&format!("cmp /srv/{key} /etc/crm/authkey && {script}"));
        let supervisor = *stage.processes("a", "crmd").first().ok_or("there is no daemon")?;
        sh(&format!("kill {supervisor}"))?;
        stage.until("the daemon has exited", || sh("test ! -e /srv/running").is_ok())?;
        output
    };
    stage.lab.power_on("a")?;
    sh(SETUP)?;
    with_key("old", "crm crm_attribute -n mark -v precious")?;
    let read = "crm crm_attribute -n mark -G -q -d none";
    assert_eq!(with_key("new", read)?, "precious");
    assert_eq!(with_key("old", read)?, "precious");
    // As `pcs cluster destroy` does.
    sh("find /var/lib/pacemaker -name 'cib.*' -delete")?;
    assert_eq!(with_key("new", read)?, "none");
    sh("grep -rq precious /var/lib/crm/former").map(drop)
}
