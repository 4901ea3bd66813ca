//! A standby, a move or a ban that is awaited, and fails on the other node.

use crm_tests::terminal::Terminal;
use libtest_mimic::Failed;

use super::actions;
use crate::stage::{Stage, has, prints, refuses};

const HOSTS: &[&str] = &["w1", "w2"];

/// The group `shop` runs on w1.
fn shop(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\nprimitive ip ocf:test:Recorded\n\
         primitive web ocf:test:Recorded op start timeout=600s\n\
         group shop ip web meta resource-stickiness=100\nlocation home shop 10: w1",
    )?;
    actions(stage, HOSTS).map(drop)
}

/// The service runs on w1, and the configuration is `earlier`, apart from an ended standby.
fn require_restored(stage: &Stage, earlier: &str) -> Result<(), Failed> {
    stage.sh("w1", "test -e /run/state-ip && test -e /run/state-web")?;
    stage.sh("w2", "test ! -e /run/state-ip && test ! -e /run/state-web")?;

    assert_eq!(constraints(stage)?, earlier);
    stage.sh("w1", "! crm configure show | grep standby=on").map(drop)
}

fn constraints(stage: &Stage) -> Result<String, Failed> {
    stage.sh("w1", "crm configure show type:location")
}

pub fn failed_start(stage: &Stage) -> Result<(), Failed> {
    shop(stage)?;
    let earlier = constraints(stage)?;

    // The second status says that the parameters are wrong, which bans every node.
    for status in ["1", "6"] {
        stage.sh("w2", &format!("echo {status} > /srv/fail-start-web"))?;

        for (command, name) in [
            ("-w node standby w1", "the standby of w1"),
            ("-w resource move shop w2", "the move of shop"),
            ("resource move shop w2 --wait", "the move of shop"),
            ("-w resource ban shop w1", "the ban of shop"),
        ] {
            let output = stage.sh("w1", &format!("crm {command} 2>&1; test $? = 1"))?;
            has(&output, &format!("{name} was taken back, because "))?;
            has(&output, "the services are up again")?;
            require_restored(stage, &earlier)?;

            actions(stage, HOSTS)?;
            stage.sh("w1", "crm -w resource cleanup shop")?;
            assert_eq!(actions(stage, HOSTS)?, [""; 0], "the cleanup has repeated {name}");
        }
    }

    stage
        .sh("w2", "rm /srv/fail-start-web && crm -w node standby w1 && test -e /run/state-web")
        .map(drop)
}

pub fn interrupted(stage: &Stage) -> Result<(), Failed> {
    shop(stage)?;
    let earlier = constraints(stage)?;
    stage.sh("w2", "touch /srv/hold-start-web")?;

    let shell = ["sh", "-c", "echo $$ > /srv/pid; exec crm -w"];
    let mut terminal = Terminal::start(stage.lab.command("w1", &shell)?)?;
    terminal.prompt("# ")?;
    terminal.line("node standby w1")?;
    terminal.expect("the start of web on w2 has been running for")?;
    terminal.expect("Ctrl-C takes the standby of w1 back")?;

    stage.sh("w1", "kill -INT $(cat /srv/pid)")?;
    terminal.expect("taking the standby of w1 back")?;
    let is_recalled = "crm cibadmin -Q -o status | grep avoid-web";
    stage.until("web is recalled", || stage.sh("w1", is_recalled).is_ok())?;
    stage.sh("w2", "rm /srv/hold-start-web")?;
    has(&terminal.prompt("# ")?, "because you have interrupted it")?;
    terminal.line("quit")?;
    terminal.leave()?;

    require_restored(stage, &earlier)?;
    stage.sh("w1", "crm -w node standby w1").map(drop)
}

pub fn not_awaited(stage: &Stage) -> Result<(), Failed> {
    shop(stage)?;
    stage.sh("w2", "touch /srv/fail-start-web && crm node standby w1")?;
    actions(stage, HOSTS)?;

    let way_out = "'crm node online w1'";
    prints(stage, "w1", "crm status", way_out)?;
    prints(stage, "w1", "crm why web", way_out)?;
    refuses(stage, "w1", "crm cluster health", way_out)?;

    stage.sh("w1", "crm -w node online w1 && test -e /run/state-web").map(drop)
}
