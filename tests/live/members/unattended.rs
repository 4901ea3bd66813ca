//! Setup that can be repeated, and backups.

use libtest_mimic::Failed;

use super::{bare, undisturbed};
use crate::stage::{Stage, prints, refuses};

const ERASE: &str = "crm cluster stop && rm -r /etc/crm /var/lib/crm/*";
const RESTORE: &str = "crm cluster restore /srv/backup";
/// Everything that a command could change: the files, the daemon, the tokens and the configuration.
const STATE: &str = "cksum /etc/crm/*; ls -R /var/lib/crm/tokens; cat /run/crm/started-by-init; \
    crm cibadmin -Q -o configuration; crm configure history; true";

fn form(stage: &Stage) -> Result<String, Failed> {
    ["a", "b"].iter().try_for_each(|host| bare(stage, host))?;
    prints(
        stage,
        "a",
        "crm --json cluster init name=shop address=10.94.0.11",
        r#""changed":true"#,
    )?;
    stage.sh("a", "crm corosync set totem.token 8000 && crm corosync reload")?;
    let token = stage.sh("a", "crm cluster token")?;
    let join = format!("crm cluster join 10.94.0.11 --token {token}");
    prints(stage, "b", &format!("{join} --json"), r#""changed":true"#)?;
    stage.configure(
        "a",
        "property stonith-enabled=false\nprimitive s lsb:counted\nlocation at s inf: a\n\
         primitive d ocf:crm:Dummy\nnode b attributes rack=7",
    )?;
    stage.sh("a", "crm resource secret d set fake hunter2")?;
    stage.rest(&["a", "b"])?;
    Ok(join)
}

pub(super) fn repeated_setup(stage: &Stage) -> Result<(), Failed> {
    let join = form(stage)?;
    let state = || Ok::<_, Failed>([stage.sh("a", STATE)?, stage.sh("b", STATE)?]);
    let before = state()?;
    let unchanged = "of the cluster shop already; nothing was changed";
    let init = "crm cluster init name=shop";
    prints(stage, "a", &format!("{init} node=a address=10.94.0.11 transport=knet"), unchanged)?;
    prints(stage, "b", &format!("{init} --json"), r#""changed":false"#)?;
    prints(stage, "b", &join, unchanged)?;
    prints(stage, "b", "crm cluster join 10.94.0.11 name=b address=10.94.0.12", unchanged)?;
    for (setting, reason) in [
        ("name=other", "its name is shop, not other"),
        ("node=z", "its node name is a, not z"),
        ("address=10.94.0.12", "its address is 10.94.0.11, not 10.94.0.12"),
        ("transport=udpu", "its transport is knet, not udpu"),
        (
            "schema=pacemaker-$(crm configure schema | grep -q 4.0 && echo 3.9 || echo 4.0)",
            "its schema is",
        ),
    ] {
        refuses(stage, "a", &format!("{init} {setting}"), reason)?;
    }
    refuses(stage, "b", &format!("{join} name=z"), "its node name is b, not z")?;
    stage.up(&["c"])?;
    refuses(stage, "b", "crm cluster join 10.94.0.13", "has another cluster key")?;
    assert_eq!(state()?, before);

    // A stopped node stays stopped, and learns from the member that it was removed.
    stage.sh("b", "crm cluster stop")?;
    prints(stage, "b", &format!("{join} && ! crm cluster status"), "is not running on this node")?;
    stage.sh("a", "crm cluster remove b")?;
    refuses(stage, "b", &join, "is not one of its nodes")?;
    undisturbed(stage, "a")
}

fn copy_backup(stage: &Stage, host: &str) -> Result<(), Failed> {
    let file = stage.sh("a", "cat /srv/backup")?;
    stage.sh(host, &format!("umask 077; cat > /srv/backup <<'END'\n{file}\nEND")).map(drop)
}

pub(super) fn backup(stage: &Stage) -> Result<(), Failed> {
    form(stage)?;
    prints(
        stage,
        "a",
        "umask 0; crm cluster backup /srv/backup; stat -c mode=%a /srv/backup",
        "mode=600",
    )?;
    prints(stage, "a", RESTORE, "No changes")?;
    let show = "crm apply --export; crm resource secret d show fake";
    let saved = stage.sh("a", show)?;

    stage.sh("a", "crm resource secret d set fake other && crm node standby b")?;
    stage
        .configure("a", "delete at\nproperty batch-limit=7\nnode b attributes rack=8 standby=on")?;
    let before = stage.sh("a", STATE)?;
    prints(stage, "a", &format!("{RESTORE} --dry-run"), "Secrets to restore:\n  fake of d")?;
    stage.sh("a", "sed s/hunter2/hunter3/ /srv/backup > /srv/damaged")?;
    refuses(stage, "a", "crm cluster restore /srv/damaged", "checksum does not match")?;
    assert_eq!(stage.sh("a", STATE)?, before);
    prints(stage, "a", "crm resource secret d show fake", "other")?;
    prints(stage, "a", RESTORE, "standby=on of the node b")?;
    assert_eq!(stage.sh("b", show)?, saved);
    prints(stage, "a", &format!("{RESTORE} --json"), r#""changed":false"#)?;
    undisturbed(stage, "a")?;
    stage.sh("a", "mv /var/lib/crm/secrets/d/fake /srv/fake")?;
    refuses(stage, "a", "crm cluster backup /srv/backup", "the secret fake of d cannot be read")?;
    stage.sh("a", "mv /srv/fake /var/lib/crm/secrets/d/fake")?;
    stage.sh(
        "a",
        "cp -p /etc/crm/authkey /srv/key && head -c 256 /dev/urandom > /etc/crm/authkey",
    )?;
    refuses(stage, "a", RESTORE, "may be that of another cluster")?;
    stage.sh("a", "cp -p /srv/key /etc/crm/authkey")?;

    // Both machines are lost. c and d take their places, at other addresses.
    stage.up(&["c"])?;
    copy_backup(stage, "c")?;
    refuses(
        stage,
        "c",
        RESTORE,
        "belongs to the cluster c, but the backup is of the cluster shop",
    )?;
    stage.sh("c", &format!("touch /run/halt && {ERASE}"))?;
    bare(stage, "d")?;
    copy_backup(stage, "d")?;
    ["a", "b"].iter().try_for_each(|host| stage.lab.power_off(host))?;
    let restore = format!("{RESTORE} a=10.94.0.13 b=10.94.0.14");
    refuses(stage, "c", RESTORE, "no address of the backup's nodes")?;
    refuses(stage, "c", &format!("{RESTORE} z=10.94.0.13"), "has no node z")?;
    prints(stage, "c", &format!("{restore} --dry-run && ! test -e /etc/crm"), "become its node a")?;
    // At the same time, as configuration management would.
    std::thread::scope(|scope| {
        let restore = &restore;
        let both = ["c", "d"].map(|host| scope.spawn(move || stage.sh(host, restore)));
        both.into_iter().try_for_each(|run| run.join().map_err(|_| "a panic")?.map(drop))
    })?;
    prints(stage, "d", &restore, "No changes")?;
    assert_eq!(stage.sh("d", show)?, saved);
    stage.sh("c", "crm cluster wait && ! test -e /run/counted && crm maintenance off")?;
    stage.until("the service runs", || stage.sh("c", "test -e /run/counted").is_ok())?;

    // A single new machine does not rewind the cluster.
    stage.sh("c", "crm configure property batch-limit=9")?;
    stage.sh("d", ERASE)?;
    prints(stage, "d", &restore, "keeps its configuration")?;
    prints(stage, "d", "crm configure show", "batch-limit=9")
}

pub(super) fn restore_alone(stage: &Stage) -> Result<(), Failed> {
    form(stage)?;
    stage.sh("a", "crm cluster backup /srv/backup")?;
    ["b", "a"].iter().try_for_each(|host| stage.sh(host, ERASE).map(drop))?;
    prints(stage, "a", RESTORE, "'crm cluster continue'")?;
    prints(stage, "a", "crm -F cluster continue", "is restored, in maintenance mode")?;
    prints(stage, "a", "crm resource secret d show fake", "hunter2")?;
    prints(stage, "a", "crm configure show", "rack=7")?;
    stage.sh("a", "crm maintenance off")?;
    stage.until("the service runs", || stage.sh("a", "test -e /run/counted").is_ok())
}
