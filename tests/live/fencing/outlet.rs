//! A fence device that switches off and on, or only claims to.

use libtest_mimic::Failed;

use super::{begin_with, check};
use crate::stage::Stage;

const PAIR: [&str; 2] = ["n1", "n2"];
/// Installs an agent that uses the lab's power switch. It does nothing while `/srv/wrong-outlet` exists, and its `on`
/// waits while `/srv/hold-on` does.
const INSTALL: &str = r#"mkdir -p /usr/sbin.own && ln -sf /.machine/usr/sbin/* /usr/sbin.own
cat > /usr/sbin.own/fence_outlet <<'END'
#!/bin/sh
switch() { [ -e /srv/wrong-outlet ] || /usr/lib/stonith/plugins/external/switch $1 n2; }
case $(sed -n 's/^action=//p') in
metadata) echo '<resource-agent name="fence_outlet"><parameters/><actions><action name="reboot"/>
    <action name="off"/><action name="on"/><action name="monitor"/></actions></resource-agent>' ;;
off) switch off ;;
on) while [ -e /srv/hold-on ]; do sleep 0.1; done; switch on ;;
reboot) exit 1 ;;
esac
END
chmod 755 /usr/sbin.own/fence_outlet && ln -sfn sbin.own /usr/sbin"#;
const TEST: &str = "crm cluster fence-test n2";
const DRILL: &str = "crm -F cluster fence-test --for-real n2";
const HEALTH: &str = "crm cluster health";

fn begin(stage: &Stage) -> Result<(), Failed> {
    begin_with(stage, &PAIR)?;
    for host in PAIR {
        stage.sh(host, INSTALL)?;
    }
    stage.configure(
        "n1",
        "primitive bmc stonith:fence_outlet params pcmk_host_list=n2\n\
         fencing_topology n2: bmc",
    )?;
    stage.rest(&PAIR)?;
    check(stage, HEALTH, &["fencing untested: n1, n2;"])
}

/// The fencing is complete when the node is off, and the power-on outlasts the machine that owes it.
pub fn powers_on_after_a_reboot(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    stage.sh("n1", "touch /srv/hold-on")?;
    check(stage, "stonith_admin --reboot n2", &["=> 0"])?;
    stage.until("the duty is on the disk", || {
        stage.sh("n1", r#"grep '"target":"n2"' /var/lib/crm/fence-devices.json"#).is_ok()
    })?;

    stage.lab.power_off("n1")?;
    if stage.lab.is_on("n2") {
        return Err("n2 is on, although the agent has only switched it off".into());
    }

    stage.lab.power_on("n1")?;
    stage.sh("n1", "rm /srv/hold-on")?;
    stage.until("n2 is powered on", || stage.lab.is_on("n2"))
}

/// Only a real test ends the report, even after all nodes have rebooted.
pub fn is_disproved(stage: &Stage) -> Result<(), Failed> {
    begin(stage)?;
    stage.sh("n1", "touch /srv/wrong-outlet")?;
    check(stage, DRILL, &["n2 was not reset", "=> 1"])?;

    let refused = ["n2 can be fenced by NOBODY", "did not reset that node", "=> 1"];
    check(stage, TEST, &refused)?;
    check(stage, HEALTH, &["[critical: fence-device-failed]", "=> 1"])?;

    for host in PAIR {
        stage.lab.power_off(host)?;
    }
    stage.up(&PAIR)?;
    check(stage, TEST, &refused)?;

    stage.sh("n1", "rm /srv/wrong-outlet")?;
    check(stage, DRILL, &["n2 was fenced and is back", "=> 0"])?;
    check(stage, TEST, &["n2 can be fenced by bmc (from n1)", "=> 0"])?;
    check(stage, HEALTH, &["fencing untested: n1;"])
}
