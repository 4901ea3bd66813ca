//! Commands that take a resource.

use libtest_mimic::Failed;

use crate::stage::{Stage, prints, refuses};

use super::actions;

const HOSTS: &[&str] = &["k1", "k2"];

const KINDS: &str = "property stonith-enabled=false
rsc_defaults resource-stickiness=100
primitive p ocf:test:Recorded
primitive ga ocf:test:Recorded meta target-role=Started
primitive gb ocf:test:Recorded
group g ga gb
primitive c ocf:test:Recorded
clone cc c
primitive m ocf:test:Recorded
clone mc m meta promotable=true
primitive ha ocf:test:Recorded
primitive hb ocf:test:Recorded
group h ha hb
clone hc h
bundle b docker image=example
primitive ta ocf:test:Recorded
primitive tb ocf:test:Recorded
clone tc tb
tag t ta tc";

/// A name, and the primitives that it stands for, each once per instance.
const CASES: &[(&str, &[&str])] = &[
    ("p", &["p"]),
    ("g", &["ga", "gb"]),
    ("cc", &["c", "c"]),
    ("mc", &["m", "m"]),
    ("h", &["ha", "ha", "hb", "hb"]),
    ("hc", &["ha", "ha", "hb", "hb"]),
    ("b", &["b-docker-0"]),
    ("t", &["ta", "tb", "tb"]),
];

/// Runs a command, and returns the primitives that it stopped and those that it started.
fn effect(stage: &Stage, command: &str) -> Result<[Vec<String>; 2], Failed> {
    stage.sh("k1", command)?;
    let all = actions(stage, HOSTS)?;
    let names = |action: &str| {
        let lines = all.iter().filter_map(|line| line.strip_prefix(action)?.split(' ').next());
        lines.map(str::to_owned).collect()
    };
    Ok([names("stop "), names("start ")])
}

fn expect(stage: &Stage, command: &str, stopped: &[&str], started: &[&str]) -> Result<(), Failed> {
    let found = effect(stage, command)?;
    if found == [stopped, started] {
        Ok(())
    } else {
        Err(format!("{command}: stopped and started {found:?}").into())
    }
}

fn on_all(stage: &Stage, script: &str) -> Result<(), Failed> {
    HOSTS.iter().try_for_each(|host| stage.sh(host, script).map(drop))
}

pub fn every_kind(stage: &Stage) -> Result<(), Failed> {
    stage.up(HOSTS)?;
    stage.configure("k1", KINDS)?;
    let renumbered = "printf 'node 1: k2\\nnode 2: k1\\n' | crm configure load update - && crm configure show type:node";
    prints(stage, "k1", renumbered, "node 1: k1")?;
    refuses(
        stage,
        "k1",
        "echo 'node 1: staging' | crm configure load update -",
        "node 1 is k1 in cluster.conf",
    )?;

    restart_after_failure(stage)?;
    prints(stage, "k1", "crm configure order reversed Mandatory: gb ga", "wait for each other")?;
    stage.sh("k1", "crm -w configure delete reversed")?;

    for (name, all) in CASES {
        let before = stage.sh("k1", "crm cibadmin -Q -o resources")?;
        expect(stage, &format!("crm resource restart {name}"), all, all)?;
        assert_eq!(stage.sh("k1", "crm cibadmin -Q -o resources")?, before, "restart {name}");
        prints(stage, "k1", &format!("crm resource locate {name}"), "is running on")?;
        prints(stage, "k1", &format!("crm resource operations {name}"), &format!("{}: ", all[0]))?;
        for [off, on] in [["unmanage @", "manage @"], ["maintenance @ on", "maintenance @ off"]] {
            let [off, on] =
                [off, on].map(|words| format!("crm resource {}", words.replace('@', name)));
            expect(
                stage,
                &format!("{off} && ! crm resource restart {name} && crm resource stop {name}"),
                &[],
                &[],
            )?;
            expect(stage, &on, all, &[])?;
            expect(stage, &format!("crm resource start {name}"), &[], all)?;
        }
        failures(stage, name, all)?;
        placement(stage, name, all)?;
    }
    stage.sh("k1", "crm -w resource demote mc")?;
    assert!(!stage.sh("k1", "crm resource locate mc")?.contains("Promoted"));
    stage.sh("k1", "crm -w resource promote mc")?;
    for node in ["k1", "k2"] {
        stage.sh("k1", &format!("crm resource move mc {node} --wait"))?;
        prints(stage, "k1", "crm resource locate mc", &format!("{node} Promoted"))?;
    }
    actions(stage, HOSTS)?;
    expect(stage, "crm crm_resource --restart -r cc", &["c", "c"], &["c", "c"])?;
    expect(stage, "crm resource param g set colour red", &["ga", "gb"], &["ga", "gb"])?;
    prints(
        stage,
        "k1",
        "crm resource meta c set priority 3 && crm resource meta c show priority",
        "3",
    )
}

/// A member that an earlier failure keeps down is not started, which must not look like a successful restart.
fn restart_after_failure(stage: &Stage) -> Result<(), Failed> {
    on_all(stage, "touch /srv/fail-start-gb")?;
    refuses(stage, "k1", "crm resource restart g", "did not start again")?;
    on_all(stage, "rm /srv/fail-*")?;
    prints(stage, "k1", "crm resource restart g", "cleared the failures of gb")?;
    actions(stage, HOSTS).map(drop)
}

/// The start fails everywhere, and each way of cleaning up brings the resource back.
fn failures(stage: &Stage, name: &str, all: &[&str]) -> Result<(), Failed> {
    let mut cleanups = vec![format!("crm resource cleanup {name}")];
    if name == "hc" {
        cleanups.push("crm crm_resource --cleanup -r hc".into());
        cleanups.push("crm resource refresh hc".into());
        cleanups
            .push("crm resource failcount hc delete k1 && crm crm_failcount -D -r hc -N k2".into());
    }
    for cleanup in cleanups {
        on_all(stage, &format!("touch /srv/fail-start-{}", all[0]))?;
        refuses(stage, "k1", &format!("crm resource restart {name}"), "did not start again")?;
        prints(stage, "k1", &format!("crm resource failcount {name} show k1"), "INFINITY")?;
        on_all(stage, "rm /srv/fail-*")?;
        actions(stage, HOSTS)?;
        let [_, started] = effect(stage, &cleanup)?;
        let count = |names: &[&str]| names.iter().filter(|name| **name == all[0]).count();
        assert_eq!(
            count(&started.iter().map(String::as_str).collect::<Vec<_>>()),
            count(all),
            "{cleanup}"
        );
        prints(stage, "k1", &format!("crm resource failcount {name} show k2"), "value=0")?;
    }
    // Forgetting the history of what runs restarts nothing.
    prints(
        stage,
        "k1",
        &format!("crm resource refresh {name}"),
        &format!("Cleaned up {}", all[0]),
    )?;
    expect(stage, "true", &[], &[])
}

fn placement(stage: &Stage, name: &str, all: &[&str]) -> Result<(), Failed> {
    if name == "t" {
        refuses(stage, "k1", "crm resource move t k2", "t is a tag")?;
        return prints(
            stage,
            "k1",
            "crm resource ban tc k1 && crm -w resource clear t",
            "removed cli-ban-tc-on-k1",
        );
    }
    let runs = |host: &str| stage.sh(host, &format!("test -e /run/state-{}", all[0])).is_ok();
    stage.sh("k1", &format!("crm -w resource ban {name} k1"))?;
    assert!(!runs("k1") && runs("k2"), "ban {name}");
    stage.sh("k1", &format!("crm -w resource move {name} k1"))?;
    assert!(runs("k1"), "move {name}");
    prints(stage, "k1", &format!("crm resource clear {name}"), "removed cli-prefer-")?;
    actions(stage, HOSTS).map(drop)
}

pub fn restart(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["r1"])?;
    stage.configure(
        "r1",
        "property stonith-enabled=false\nprimitive p ocf:test:Recorded op stop timeout=300s",
    )?;
    actions(stage, &["r1"])?;
    let interrupted = |command: &str, meanwhile: &str| {
        let script = format!(
            "touch /srv/hold-stop-p; {command} & until grep -qs stop /srv/record; do sleep 0.05; done
             kill -9 $! && {meanwhile} && rm /srv/hold-stop-p"
        );
        stage.sh("r1", &script)
    };
    for command in ["crm resource restart p", "crm crm_resource --restart -r p"] {
        interrupted(command, "true")?;
        stage.until("p has started again", || stage.sh("r1", "grep start /srv/record").is_ok())?;
        assert_eq!(actions(stage, &["r1"])?, ["start p r1", "stop p r1"]);
        assert!(!stage.sh("r1", "crm configure show")?.contains("target-role"));
    }
    // A stop during the restart wins, and the next restart starts it.
    interrupted("crm resource restart p", "crm resource stop p")?;
    assert_eq!(actions(stage, &["r1"])?, ["stop p r1"]);
    stage.sh("r1", "crm resource restart p")?;
    assert_eq!(actions(stage, &["r1"])?, ["start p r1"]);
    stage.sh("r1", "crm resource meta p set target-role '#default' && crm resource restart p")?;
    assert_eq!(actions(stage, &["r1"])?, ["start p r1", "stop p r1"]);
    prints(
        stage,
        "r1",
        "crm crm_resource -r p -p deployed -v 1 2>&1",
        "\"deployed\" is not known",
    )?;
    assert_eq!(actions(stage, &["r1"])?, ["start p r1", "stop p r1"]);
    stage.sh("r1", "crm configure tag t p && crm -w resource stop t && crm resource restart t")?;
    assert_eq!(actions(stage, &["r1"])?, ["start p r1", "stop p r1"]);
    stage.sh("r1", "touch /srv/fail-stop-p")?;
    refuses(stage, "r1", "crm resource restart p", "p has failed on r1")?;
    refuses(stage, "r1", "crm cluster stop --all", "could not stop p on r1")?;
    assert!(!stage.sh("r1", "crm status; true")?.contains("standby"));
    Ok(())
}

pub fn mistakes(stage: &Stage) -> Result<(), Failed> {
    let hosts = &["v1", "v2"];
    stage.up(hosts)?;
    stage.configure(
        "v1",
        "property stonith-enabled=false\nprimitive a ocf:test:Recorded\nprimitive b ocf:test:Recorded\ngroup g a b",
    )?;
    stage.sh("v1", "crm -w node standby v2")?;
    let before = stage.sh("v1", "crm configure show")?;
    for (command, text) in [
        ("resource param a set color red", "did you mean \"colour\"?"),
        ("crm_resource -r a -p color -v red", "did you mean \"colour\"?"),
        ("resource secret a set color red", "did you mean \"colour\"?"),
        ("resource meta a set target-role stoped", "stoped"),
        ("crm_resource -r a -m -p target-role -v stoped", "stoped"),
        ("resource move g v2 --wait", "cannot move to v2"),
        ("resource failcount g set v1 3", "name a primitive: a, b"),
        ("node rename v1 v2", "already a node"),
        ("node rename v9 v3", "no node 'v9'"),
        ("node rename v1 'a b'", "not a valid node name"),
        ("cluster roll -- true", "cannot carry the load of v1"),
    ] {
        refuses(stage, "v1", &format!("crm {command}"), text)?;
        assert_eq!(stage.sh("v1", "crm configure show")?, before, "{command}");
    }
    // A forced mistake does not stand in the way of the next change.
    stage
        .sh("v1", "crm -F resource param a set color red && crm resource param a set colour red")?;

    let both =
        "crm node standby --all && crm node online --all && crm -F configure undo > /dev/null";
    prints(stage, "v1", &format!("{both} && crm node show | grep -c standby=on"), "2")?;
    stage.sh("v1", "crm node online --all && crm resource move a v2")?;
    prints(stage, "v1", "crm resource clear b", "cli-prefer-a still applies to b")?;
    prints(stage, "v1", "crm resource clear g", "removed cli-prefer-a")?;
    prints(
        stage,
        "v1",
        "crm resource ban b v2 && crm resource clear g",
        "cli-ban-b-on-v2 still applies to g",
    )?;
    prints(stage, "v1", "crm -F resource clear g", "removed cli-ban-b-on-v2")?;
    prints(
        stage,
        "v1",
        "crm maintenance on g && crm maintenance off",
        "g is still in maintenance",
    )?;
    unexpected_stops(stage)?;
    prints(
        stage,
        "v1",
        "crm cluster rename shop && crm configure get_property cluster-name | sed s/^/=/",
        "=shop",
    )?;
    prints(stage, "v1", "crm corosync set totem.token 9000", "crm corosync push")?;

    let bare = "CRM_CONFIG=/tmp/new/conf CRM_AUTHKEY=/tmp/new/key CRM_RUN_DIR=/tmp/new/run";
    refuses(
        stage,
        "v1",
        &format!("{bare} crm cluster init address=192.0.2.99"),
        "not an address of this machine",
    )?;
    stage.sh("v1", "test ! -e /tmp/new && rm -rf /etc/corosync")?;
    refuses(stage, "v1", &format!("{bare} crm cluster start"), "'crm cluster join'")
}

/// Changes that stop or keep down more than they name. The group `g` of `a` and `b` is in maintenance.
fn unexpected_stops(stage: &Stage) -> Result<(), Failed> {
    let run = |script: &str, wanted: &str| prints(stage, "v1", script, wanted);
    run(
        "printf 'delete g\\ngroup g a b\\n' | crm configure; crm -w maintenance off g; echo =$(crm configure show | grep -c maintenance=true)",
        "=0",
    )?;

    run(
        "crm configure filter \"sed 's/<primitive id=.b./& description=\\\"edited\\\"/'\" xml b; crm configure show b",
        "description=edited",
    )?;
    run(
        "crm maintenance on b; crm maintenance on g; crm maintenance off g",
        "b is still in maintenance",
    )?;
    stage.sh("v1", "crm -w maintenance off b; crm resource meta b delete maintenance")?;

    stage.sh("v1", "crm -w resource stop g; crm maintenance on")?;
    run("! crm -w resource start g", "a does not run")?;
    stage.sh("v1", "crm -w maintenance off")?;

    stage.sh("v1", "crm -w configure primitive late ocf:pacemaker:Dummy meta target-role=Stopped op stop timeout=1h")?;
    run(
        "crm -w configure modgroup g add late before b",
        "b stops, because the disabled late precedes it",
    )?;
    run("crm configure default-timeouts late", "the stop timeout is lowered from 1h")?;

    stage.sh("v1", "crm -w resource unmanage g; crm resource start late")?;
    run("crm cluster health || true", "'crm resource manage g' starts it")?;
    run("crm maintenance off g", "g is still unmanaged")?;
    run("crm maintenance on g; crm resource manage g", "g is still in maintenance")?;
    stage.sh("v1", "crm -w maintenance off g")?;

    stage.configure("v1", "rsc_template kind ocf:test:Recorded\nprimitive derived @kind")?;
    stage.sh("v1", "crm -w resource start derived")?;
    refuses(stage, "v1", "crm configure delete kind", "derived is running")?;

    let office =
        "crm configure rsc_defaults office: rule date spec weekdays=1-7 resource-stickiness=9";
    stage.sh(
        "v1",
        &format!("crm configure rsc_defaults resource-stickiness=1; {office}; {office}"),
    )?;
    run(
        "crm configure show > /srv/shown; crm configure load replace /srv/shown",
        "keep their present order",
    )
}

pub fn cleanups(stage: &Stage) -> Result<(), Failed> {
    let hosts = &["c1", "c2"];
    stage.up(hosts)?;
    stage.configure(
        "c1",
        "property stonith-enabled=false\nprimitive db ocf:crm:Stateful\nclone dbs db meta promotable=true notify=true\n\
         primitive address ocf:test:Recorded\ncolocation with inf: address dbs:Promoted\n\
         order after Mandatory: dbs:promote address:start\n\
         primitive a ocf:test:Recorded\nprimitive b ocf:test:Recorded\ngroup g a b meta migration-threshold=1\n\
         location home g 100: c1\nlocation away g 50: c2",
    )?;
    let recorded = actions(stage, hosts)?;
    assert!(recorded.iter().any(|line| line.starts_with("start address")), "{recorded:?}");
    stage.sh("c1", "crm resource refresh db")?;
    assert_eq!(actions(stage, hosts)?, [""; 0], "the address stays up");
    // With only the first member's failure gone, the group would move to c2.
    stage.sh("c1", "crm maintenance on && crm resource failcount a set c2 1 && crm resource failcount b set c1 1")?;
    refuses(stage, "c1", "crm -w maintenance off", "b does not run")?;
    actions(stage, hosts)?;
    stage.sh("c1", "crm resource cleanup g")?;
    assert_eq!(actions(stage, hosts)?, ["start b c1"]);
    refuses(stage, "c1", "crm crm_resource -r a --force-stop -N c2", "not on c2")
}

pub fn failed_takeover(stage: &Stage) -> Result<(), Failed> {
    let hosts = &["w1", "w2"];
    stage.up(hosts)?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\nprimitive web ocf:test:Recorded\nlocation home web 100: w1",
    )?;
    assert_eq!(actions(stage, hosts)?, ["start web w1"]);
    stage.sh("w2", "touch /srv/fail-start-web")?;

    refuses(stage, "w1", "crm -F -w node standby w1", "'crm node online w1' ends the standby")?;
    refuses(stage, "w1", "crm -w resource cleanup web", "the change is in force, but web")?;
    // The outage is not the result of this command.
    stage.sh("w1", "crm -w node attribute w2 set rack 4")?;

    actions(stage, hosts)?;
    stage.sh("w1", "crm -w node online w1")?;
    assert_eq!(actions(stage, hosts)?, ["start web w1"]);

    // The earlier failure still bans the resource from w2.
    refuses(stage, "w1", "crm -F -w node standby w1 reboot", "the change is in force, but web")?;
    stage.sh("w2", "rm /srv/fail-start-web")?;
    stage.sh("w1", "crm -w resource cleanup web")?;
    assert_eq!(actions(stage, hosts)?, ["start web w2", "stop web w1"]);
    Ok(())
}
