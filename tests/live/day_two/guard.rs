//! The warnings before work that would leave a service down, and the outcome of `-w` after it.

use crm_tests::terminal::Terminal;
use libtest_mimic::Failed;

use super::actions;
use crate::stage::{Stage, has, prints, refuses};

const HOSTS: &[&str] = &["w1", "w2"];

/// `web` runs on w1, with the promoted instance of `mc`.
fn stack(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\nprimitive m ocf:test:Recorded\nclone mc m meta promotable=true\n\
         primitive web ocf:test:Recorded\ncolocation with inf: web mc:Promoted\n\
         order after Mandatory: mc:promote web:start",
    )?;
    actions(stage, HOSTS)?;

    stage.sh("w1", "crm -w resource move mc w1")?;
    actions(stage, HOSTS).map(drop)
}

pub fn warnings(stage: &Stage) -> Result<(), Failed> {
    stack(stage)?;
    for routine in [
        "node standby w1",
        "node online w1",
        "resource restart mc",
        "resource stop web",
        "resource start web",
        "node standby w2",
    ] {
        let output = stage.sh("w1", &format!("crm -w {routine} 2>&1"))?;
        assert!(!output.contains("WARNING"), "{routine}: {output}");
    }
    actions(stage, HOSTS)?;

    for command in ["node standby w1", "resource ban web w1", "cluster stop"] {
        let mut terminal = Terminal::start(stage.lab.command("w1", &["crm"])?)?;
        terminal.prompt("# ")?;
        terminal.line(command)?;
        has(&terminal.before("Continue anyway (y/n)? ")?, "web would stay down")?;

        terminal.press("n\r")?;
        terminal.prompt("# ")?;
        terminal.line("quit")?;
        terminal.leave()?;
    }
    assert_eq!(actions(stage, HOSTS)?, [""; 0]);

    // An outage that was asked for is stated, and is no question.
    let mut terminal = Terminal::start(stage.lab.command("w1", &["crm"])?)?;
    terminal.prompt("# ")?;
    terminal.line("resource stop mc")?;
    has(&terminal.prompt("# ")?, "web would stay down")?;
    terminal.line("quit")?;
    terminal.leave()?;
    stage.sh("w1", "crm -w resource start mc")?;

    // The prompt does not answer from what it has read for an earlier line.
    let mut terminal = Terminal::start(stage.lab.command("w1", &["crm", "configure"])?)?;
    terminal.prompt("# ")?;
    terminal.line("show web")?;
    terminal.prompt("# ")?;
    stage.sh("w1", "crm resource meta web set priority 4711")?;
    terminal.line("show web")?;
    terminal.before("4711")?;
    terminal.prompt("# ")?;

    // The options of a refused commit do not remain for the next one.
    for line in ["property batch-limit=4712", "commit confirmed 1s", "commit"] {
        terminal.line(line)?;
        terminal.prompt("# ")?;
    }
    prints(stage, "w1", "crm configure show", "batch-limit=4712")?;
    terminal.line("quit")?;
    terminal.leave()?;

    // A script continues, and its wait succeeds, because nothing has failed.
    prints(stage, "w1", "crm -w node standby w1 2>&1", "web would stay down")?;
    stage.sh("w1", "test ! -e /run/state-web").map(drop)
}

pub fn remnants(stage: &Stage) -> Result<(), Failed> {
    stack(stage)?;
    stage.sh("w1", "crm -w maintenance on")?;

    prints(stage, "w1", "crm node standby w1", "keeps running on w1")?;
    refuses(stage, "w1", "crm -w node standby w1", "web still runs on w1")?;
    prints(stage, "w1", "crm -w -F node standby w1", "WARNING: web still runs on w1")
}

pub fn dampened_rule(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure("w1", "property stonith-enabled=false")?;
    let definitions = "primitive reach ocf:crm:ping params host_list=127.0.0.1 dampen=3s\nclone reach-clone reach\n\
        primitive web ocf:test:Recorded\nlocation connected web rule -inf: not_defined pingd or pingd number:lte 0";
    stage.sh("w1", &format!("crm -w configure <<END\n{definitions}\nEND"))?;
    prints(stage, "w1", "crm resource locate web", "running on")?;

    let patching = "crm -w node standby w2
        until [ $(crm cibadmin -Q -o status | grep -c 'name=.pingd') = 1 ]; do sleep 0.1; done
        crm -w node online w2 && crm -w node standby w1";
    let output = stage.sh("w1", &format!("exec 2>&1\n{patching}"))?;
    assert!(!output.contains("WARNING"), "{output}");
    prints(stage, "w1", "crm resource locate web", "running on: w2")
}

pub fn harmful_roll(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\nlocation home web 100: w1\n\
         primitive web ocf:test:Recorded meta readiness-command='test ! -e /srv/broken'",
    )?;
    actions(stage, HOSTS)?;

    for _attempt in 0..2 {
        refuses(stage, "w1", "crm cluster roll -- touch /srv/broken", "w1 is not drained")?;
        stage.sh("w1", "test -e /run/state-web && test ! -e /srv/broken")?;
    }

    // A check that has failed before the roll may be wrong, and only causes a warning.
    stage.sh("w1", "crm cluster roll --abort")?;
    prints(stage, "w1", "crm cluster roll -- true 2>&1", "the roll is complete").map(drop)
}

pub fn broken_replica(stage: &Stage) -> Result<(), Failed> {
    stack(stage)?;
    stage.sh("w1", "crm -w node status-attr w2 set master-m -INFINITY")?;

    let cause = "mc, web would stay down: m cannot be promoted on w2";
    refuses(
        stage,
        "w1",
        "crm -w node standby w1",
        &format!("nothing was changed, because {cause}"),
    )?;
    assert_eq!(actions(stage, HOSTS)?, [""; 0]);

    let output = stage.sh("w1", "! crm -F -w node standby w1 2>&1")?;
    has(&output, cause)?;
    has(&output, "'crm node online w1' ends the standby")?;

    let output = stage.sh("w1", "crm -w configure rsc_defaults resource-stickiness=1 2>&1")?;
    has(&output, "WARNING: as before the change, ")?;

    stage.sh("w1", "crm -w node online w1 && test -e /run/state-web").map(drop)
}

/// b3 only provides the quorum.
pub fn absent_peer(stage: &Stage) -> Result<(), Failed> {
    const ALL: &[&str] = &["b1", "b2", "b3"];
    stage.up(ALL)?;
    stage.configure(
        "b1",
        "property stonith-enabled=false\nprimitive web ocf:test:Recorded\nlocation home web 100: b1\n\
         location never web -inf: b3",
    )?;
    actions(stage, ALL)?;

    stage.sh("b2", "touch /run/halt && crm cluster stop")?;
    stage.rest(&["b1", "b3"])?;
    prints(stage, "b1", "crm -w node standby b1 2>&1", "web would stay down")?;
    stage.sh("b1", "crm -w node online b1")?;

    // The same absence, but after a failure.
    stage.lab.power_off("b2")?;
    stage.lab.power_on("b2")?;
    stage.rest(ALL)?;
    stage.lab.power_off("b2")?;
    stage.rest(&["b1", "b3"])?;

    refuses(stage, "b1", "crm -w node standby b1", "'crm node online b1' ends the standby")?;
    stage.sh("b1", "crm -w node online b1 && test -e /run/state-web").map(drop)
}

pub fn earlier_failures(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\nprimitive web ocf:test:Recorded\nlocation home web 100: w1",
    )?;
    actions(stage, HOSTS)?;

    // The service moves to w2, which is then the last usable node.
    stage.sh("w1", "touch /srv/fail-start-web && crm -w resource restart web")?;
    actions(stage, HOSTS)?;
    for work in ["resource move web w1", "resource ban web w2", "node standby w2"] {
        refuses(stage, "w1", &format!("crm -w {work}"), "nothing was changed")?;
    }
    assert_eq!(actions(stage, HOSTS)?, [""; 0]);
    refuses(stage, "w1", "crm -F -w node standby w2", "web would stay down")?;

    for unrelated in
        ["node standby w1", "configure rsc_defaults resource-stickiness=1", "node online w1"]
    {
        stage.sh("w1", &format!("crm -w {unrelated}"))?;
    }
    refuses(stage, "w1", "crm -w resource cleanup web w2", "the change is in force, but web")?;

    stage.sh("w1", "crm -w node online w2")?;
    stage.sh("w2", "test -e /run/state-web").map(drop)
}
