//! A fence device that answers queries, but refuses to switch.

use libtest_mimic::Failed;

use super::{begin_with, check};
use crate::stage::Stage;

const PAIR: [&str; 2] = ["n1", "n2"];
/// Installs an agent that uses the lab's power switch, unless `/srv/refuse` exists.
const INSTALL: &str = r#"mkdir -p /usr/sbin.own && ln -sf /.machine/usr/sbin/* /usr/sbin.own
cat > /usr/sbin.own/fence_refusing <<'END'
#!/bin/sh
case $(sed -n 's/^action=//p') in
metadata) echo '<resource-agent name="fence_refusing"><parameters/><actions><action name="reboot"/>
    <action name="status"/><action name="monitor"/></actions></resource-agent>' ;;
reboot) [ ! -e /srv/refuse ] && /usr/lib/stonith/plugins/external/switch reset n2 ;;
esac
END
chmod 755 /usr/sbin.own/fence_refusing && ln -sfn sbin.own /usr/sbin && touch /srv/refuse"#;
const TEST: &str = "crm cluster fence-test n2";
const DRILL: &str = "crm -F cluster fence-test --for-real n2";

/// Only a fencing ends the report, even after all nodes have rebooted.
pub fn scene(stage: &Stage) -> Result<(), Failed> {
    begin_with(stage, &PAIR)?;
    for host in PAIR {
        stage.sh(host, INSTALL)?;
    }
    stage.configure(
        "n1",
        "primitive bmc stonith:fence_refusing params pcmk_host_list=n2 pcmk_reboot_retries=1\n\
         fencing_topology n2: bmc",
    )?;
    stage.rest(&PAIR)?;
    check(stage, TEST, &["n2 can be fenced by bmc (from n1)", "=> 0"])?;

    // The member begins to watch a new device a moment after the change.
    stage.until("a failed fencing is on the disk", || {
        stage.sh("n1", &format!("! {DRILL} && test -e /var/lib/crm/failed-fencings.json")).is_ok()
    })?;
    let refused = ["n2 can be fenced by NOBODY", "it has failed to fence n2", "=> 1"];
    check(stage, TEST, &refused)?;

    for host in PAIR {
        stage.lab.power_off(host)?;
    }
    stage.up(&PAIR)?;
    check(stage, TEST, &refused)?;

    stage.sh("n1", "rm /srv/refuse")?;
    check(stage, DRILL, &["n2 was fenced and is back", "=> 0"])?;
    check(stage, TEST, &["n2 can be fenced by bmc (from n1)", "=> 0"])
}
