//! A third machine boots with the disk, the name and the address of the active node of a pair.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, prints};

const PAIR: [&str; 2] = ["n1", "n2"];
const COPY: &str = "copy";
const NEEDS: &[&str] = &["/usr/sbin/ip"];

/// The copy's daemon starts when the scene has given it its disk.
const BOOT: &str = "#!/bin/sh\n\
    until [ $(hostname) != copy ]; do sleep 0.05; done\n\
    while :; do crm crmd; done\n";

/// Nothing but the refusal keeps a node of this cluster from acting alone.
const CONFIGURATION: &str = "property no-quorum-policy=ignore dc-deadtime=3s stonith-action=off
    primitive power stonith:external/switch params hostlist=\"n1 n2\"
    primitive app ocf:crm:Dummy params state=/run/app op monitor interval=1s
    location home app 10: n1";

const SCENES: &[Scene] = &[Scene {
    name: "a_copy_is_refused_until_it_is_made_to_replace_the_original",
    needs: NEEDS,
    users: false,
    play: refusal,
}];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || {
        let conf = stage::conf(&PAIR, 11).replace("quorum {", "quorum {\n two_node: 1");
        let files = [("/etc/crm/cluster.conf", 0o644, &*conf), ("/srv/boot", 0o755, BOOT)];
        Stage::new(&[&PAIR, &[COPY]], &files)
    })
}

fn until(stage: &Stage, host: &str, script: &str) -> Result<(), Failed> {
    stage.until(script, || stage.sh(host, script).is_ok())
}

fn boot_copy(stage: &Stage) -> Result<(), Failed> {
    stage.lab.power_on(COPY)?;
    let disk = stage.lab.disk_root(COPY)?;
    let archive = "tar -cf /srv/disk.tar --exclude .reserve /var/lib/crm || [ $? = 1 ]";
    stage.sh("n1", archive)?;
    let content = stage.lab.disk("n1", "/srv/disk.tar").ok_or("the archive is missing")?;
    std::fs::write(disk.join("srv/disk.tar"), content)?;

    let become_n1 = "set -e; tar -xf /srv/disk.tar -C /
        ip address flush dev eth0; ip address add 10.94.0.11/24 dev eth0; hostname n1";
    stage.sh(COPY, become_n1).map(drop)
}

fn refusal(stage: &Stage) -> Result<(), Failed> {
    stage.up(&PAIR)?;
    stage.sh("n1", &format!("echo '{CONFIGURATION}' | crm -F configure load update -"))?;
    until(stage, "n1", "test -e /run/app")?;
    stage.rest(&PAIR)?;
    let views = || stage.sh("n1", "crm metrics | grep ^crm_views_total");
    let views_before = views()?;

    boot_copy(stage)?;
    until(stage, COPY, "crm status 2>&1 | grep 'refused as a copy of n1'")?;
    stage.sh(COPY, "! crm status 2>&1 | grep -E 'clearstate|no-quorum'")?;
    until(stage, "n1", "crm status 2>&1 | grep 'two machines claim to be n1'")?;
    prints(stage, "n2", "crm --json status", "node-duplicated")?;

    // The copy has carried out its first plan, and a commit has passed between the others.
    until(
        stage,
        COPY,
        "grep 'transition .* is complete' /var/log/crm.log && crm crmadmin -S n1 2>&1 | grep S_IDLE",
    )?;
    stage.sh("n1", "crm -w configure property cluster-delay=70s && test -e /run/app")?;
    stage.sh(COPY, "test ! -e /run/app")?;
    assert_eq!(views()?, views_before);
    assert!(PAIR.iter().all(|host| stage.lab.is_on(host)));

    // The loss of the original does not admit the copy, but a restart of its daemon does.
    stage.lab.power_off("n1")?;
    until(stage, "n2", "test -e /run/app")?;
    stage.sh(COPY, "test ! -e /run/app && crm cluster restart")?;
    until(stage, COPY, "test -e /run/app")?;
    stage.sh("n2", "test ! -e /run/app")?;

    // No second machine is heard any more.
    until(stage, "n2", "crm --json status > /run/status && ! grep node-duplicated /run/status")
}
