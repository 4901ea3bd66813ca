//! Mistakes are refused, or cost no more than their correction.

use libtest_mimic::Failed;

use super::actions;
use crate::stage::{Stage, prints, refuses};

const HOSTS: &[&str] = &["w1", "w2"];

fn pair(stage: &Stage, definitions: &str) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure("w1", &format!("property stonith-enabled=false\n{definitions}"))?;
    actions(stage, HOSTS).map(drop)
}

fn on_both(stage: &Stage, command: &str) -> Result<(), Failed> {
    HOSTS.iter().try_for_each(|host| stage.sh(host, command).map(drop))
}

pub fn fresh_checks(stage: &Stage) -> Result<(), Failed> {
    pair(stage, "primitive web ocf:test:Recorded meta readiness-command='test ! -e /srv/broken'")?;
    stage.sh("w1", "crm cluster health || true")?;

    // The stored results of the checks are still good. An administrator's own check proves nothing about a start.
    on_both(stage, "touch /srv/broken")?;
    prints(stage, "w1", "crm resource restart web", "WARNING: web would stay down")?;
    assert_eq!(actions(stage, HOSTS)?.len(), 2);
    Ok(())
}

pub fn restart(stage: &Stage) -> Result<(), Failed> {
    pair(
        stage,
        "primitive ip ocf:test:Recorded\nprimitive web ocf:test:Recorded\ngroup shop ip web",
    )?;

    on_both(stage, "touch /srv/fail-start-web")?;
    refuses(stage, "w1", "crm resource restart web", "web start on w")?;
    actions(stage, HOSTS)?;

    on_both(stage, "rm /srv/fail-start-web")?;
    prints(stage, "w1", "crm resource start shop", "'crm resource restart shop' tries again")?;
    prints(stage, "w1", "crm resource restart web", "cleared the failures of web")?;
    prints(stage, "w1", "crm resource locate web", "running on")
}

pub fn untried(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure(
        "w1",
        "primitive power stonith:external/switch params hostlist=\"w1 w2\"\nprimitive old ocf:test:Recorded\nproperty stonith-enabled=true",
    )?;
    actions(stage, HOSTS)?;

    on_both(stage, "touch /srv/fail-start-new /srv/fail-stop-new")?;
    stage.sh("w1", "! crm -w configure primitive new ocf:test:Recorded")?;
    prints(stage, "w1", "crm status", "blocked")?;
    let done = actions(stage, HOSTS)?;
    assert!(done.len() == 2 && done.iter().all(|action| action.contains(" new ")), "{done:?}");

    prints(stage, "w1", "! crm configure delete new", "its stop has failed")?;
    prints(stage, "w1", "! crm resource stop odl", "did you mean 'old'?")?;
    prints(stage, "w1", "! crm why odl", "did you mean 'old'?")?;

    // The error advises this.
    stage.sh("w1", "crm configure undo")?;
    let is_forgotten = "! crm cibadmin -Q -o status | grep -E 'untried|\"new\"'";
    stage.until("it is forgotten", || stage.sh("w1", is_forgotten).is_ok())?;
    assert_eq!(actions(stage, HOSTS)?, [""; 0]);

    // A script does not pause between the two.
    stage.sh("w1", "! crm -w configure primitive new ocf:test:Recorded && crm configure undo")?;
    stage.until("it is forgotten again", || stage.sh("w1", is_forgotten).is_ok())?;

    stage.sh("w1", "! crm -w configure primitive new ocf:test:Recorded")?;
    on_both(stage, "! grep 'must be fenced' /var/log/crm.log")?;

    on_both(stage, "rm /srv/fail-*")?;
    stage.sh("w1", "crm -w resource cleanup new")?;
    prints(stage, "w1", "crm resource locate new", "running on")
}

pub fn slips(stage: &Stage) -> Result<(), Failed> {
    pair(stage, "primitive Dummy ocf:test:Recorded\nproperty batch-limit=7")?;
    let earlier = stage.sh("w1", "crm configure show")?;

    let primitive = "primitive m ocf:test:Recorded";
    for (input, meaning) in [
        ("resource stop Dummy", "is a command of the top level"),
        ("node standby w2", "is a command of the top level"),
        (
            &format!("{primitive} op monitor interval=30s target-role=Stopped"),
            "write 'meta target-role=Stopped'",
        ),
        ("group g Dummy target-role=Stopped", "write 'meta target-role=Stopped'"),
        (
            &format!("{primitive} op monitor interval=10s \\\ngroup g m Dummy"),
            "remove the backslash",
        ),
        (&format!("{primitive} meta is-managed false"), "write 'meta is-managed=VALUE'"),
        (&format!("{primitive} op stop timeout=2 min"), "timeout=2min"),
        (&format!("{primitive} op stop timeout=1m30s"), "is not a duration"),
        (&format!("{primitive} op stop timeout=1.5m"), "is not a duration"),
        ("op_defaults timeout=1m30s", "is not a duration"),
        (
            "primitive a ocf:crm:IPaddr2 params ip=10.94.1.100 cidr_netmask=255.0.255.0",
            "is not a netmask",
        ),
        ("location l Dummy 10: w3", "there is no node w3"),
    ] {
        refuses(stage, "w1", &format!("crm configure 2>&1 <<'END'\n{input}\nEND"), meaning)?;
    }
    refuses(stage, "w1", "crm resource clear Dummy w3", "w3")?;
    assert_eq!(stage.sh("w1", "crm configure show")?, earlier);

    stage
        .sh("w1", "crm configure delete batch-limit && ! crm configure show | grep batch-limit")
        .map(drop)
}

pub fn contention(stage: &Stage) -> Result<(), Failed> {
    pair(stage, "")?;
    let at_once = |command: &str| {
        let script = format!(
            "for n in $(seq 50); do {{ {command} > /srv/said-$n 2>&1 || echo FAILED >> /srv/said-$n; }} & done; wait; cat /srv/said-*"
        );
        stage.sh("w1", &script)
    };

    let said = at_once("crm configure primitive r$n ocf:test:Recorded meta target-role=Stopped")?;
    assert!(!said.contains("FAILED"), "{said}");
    assert_eq!(at_once("crm resource meta r$n set priority $n")?, "");
    assert_eq!(stage.sh("w2", "crm configure show | grep -c priority=")?, "50");

    actions(stage, HOSTS)?;
    let said = at_once("crm cluster health --fail-on critical")?;
    assert!(!said.contains("FAILED") && !said.contains("node-not-checked"), "{said}");
    Ok(())
}

pub fn missing_secret(stage: &Stage) -> Result<(), Failed> {
    pair(stage, "")?;
    stage.sh("w1", "! crm -w configure primitive web ocf:test:Recorded params colour=lrm://")?;

    prints(stage, "w1", "crm resource secret web set colour red", "cleared the failures of web")?;
    stage.sh("w1", "crm cluster wait")?;
    prints(stage, "w1", "crm resource locate web", "running on")
}
