//! The life of a remote node that runs `crm`, from joining to revocation.

use libtest_mimic::Failed;

use crate::stage::{Stage, has};

use super::{bare, undisturbed};

pub const MEMBERS: &[&str] = &["m1", "m2"];
pub const HOST: &str = "r1";
/// The address of m1.
const MEMBER: &str = "10.94.0.17";

/// The timeout is as long as the token, so that a busy machine does not get the host fenced.
const CONFIGURATION: &str = "\
primitive power stonith:external/switch params hostlist=\"m1 m2 r1\" password=hush
primitive s lsb:counted op monitor interval=1s
location at s 100: r1
location else s 50: m1
property stonith-enabled=true stonith-action=off remote-failure-timeout=8s";

/// Takes the place of a service manager from the next boot on.
const START_AT_BOOT: &str = "printf '#!/bin/sh\\nexec crm remoted -l /var/log/crm.log\\n' > /srv/new \
                             && mv /srv/new /srv/boot";

pub fn life_cycle(stage: &Stage) -> Result<(), Failed> {
    stage.up(MEMBERS)?;
    bare(stage, HOST)?;
    joins(stage)?;
    stage.sh("m1", &format!("crm -F configure <<'END'\n{CONFIGURATION}\nEND"))?;
    runs_on(stage, "s", HOST)?;
    has_few_rights(stage)?;

    for (from, to) in [("m1", "m2"), ("m2", "m1")] {
        stage.sh("m1", &format!("crm resource clear r1 && crm resource ban r1 {from}"))?;
        runs_on(stage, HOST, to)?;
    }
    has(&stage.sh(HOST, "crm attrd_updater -n link -Q")?, "value=\"up\"")?;
    undisturbed(stage, HOST)?;

    // The daemon exits only when its service has stopped, and the cluster reconnects by itself.
    has(&stage.sh(HOST, "crm cluster stop && cat /srv/record")?, "stop")?;
    runs_on(stage, "s", "m1")?;
    stage.sh(HOST, "crm cluster start")?;
    runs_on(stage, "s", HOST)?;
    assert!(stage.lab.power_log().is_empty(), "an orderly stop was fenced");

    stage.sh(HOST, START_AT_BOOT)?;
    stage.lab.set_cut(HOST, true)?;
    stage
        .until("the service has failed over", || stage.sh("m1", "test -e /run/counted").is_ok())?;
    assert!(!stage.lab.is_on(HOST), "the service runs twice");
    stage.lab.power_on(HOST)?;
    stage.lab.set_cut(HOST, false)?;
    runs_on(stage, "s", HOST)?;

    // A failure from which the node has recovered does not make it look offline in maintenance.
    let status = stage.sh("m1", "crm maintenance on && crm status; crm maintenance off")?;
    assert!(status.contains("maintenance") && !status.contains("r1 is offline"), "{status}");
    runs_on(stage, "s", HOST)?;

    is_revoked(stage)
}

fn joins(stage: &Stage) -> Result<(), Failed> {
    let token = stage.sh("m1", "crm cluster token --remote 2> /dev/null")?;
    let join = |more: &str| format!("crm cluster join {MEMBER} --token {token} {more} 2>&1");
    // None of these spends the token or leaves anything behind.
    for (arguments, reason) in [
        ("", "admits only a remote node"),
        ("--remote name=m2", "already has a node or resource named m2"),
        ("--remote address=127.0.0.1", "cannot connect to 127.0.0.1 port 3121"),
    ] {
        has(&stage.sh(HOST, &format!("! {}", join(arguments)))?, reason)?;
        assert_eq!(stage.sh(HOST, "ls /etc/crm 2> /dev/null || true")?, "");
    }
    stage.configure("m1", "property stonith-enabled=false remote-failure-timeout=8s")?;
    has(&stage.sh(HOST, &join("--remote"))?, "r1 is a remote node of the cluster m1 now")?;
    assert_eq!(stage.sh(HOST, "ls /etc/crm")?, "remote.conf\nremote.key");
    has(&stage.sh(HOST, &join("--remote"))?, "of the cluster m1 already; nothing was changed")?;
    for other in ["name=r2", "port=3200", "address=127.0.0.1"] {
        let said = stage.sh(HOST, &format!("! {}", join(&format!("--remote {other}"))))?;
        has(&said, "is a remote node already")?;
    }
    let elsewhere = join("--remote").replace(MEMBER, "10.94.0.99");
    has(&stage.sh(HOST, &format!("! {elsewhere}"))?, "did not join through")?;
    has(
        &stage.sh(HOST, &format!("! {}", join("--remote").replacen("crm", "crm -F", 1)))?,
        "was used already",
    )
}

fn has_few_rights(stage: &Stage) -> Result<(), Failed> {
    assert_eq!(stage.sh(HOST, "crm crm_node --name")?, HOST);
    has(&stage.sh(HOST, "crm status")?, "m2")?;
    stage.sh(HOST, "crm attrd_updater -n link -U up -d 0")?;
    let cib = stage.sh(HOST, "crm cibadmin --query")?;
    assert!(cib.contains("counted") && !cib.contains("hush"), "{cib}");
    let stop = "crm resource stop s";
    for command in [stop, "crm cluster token"] {
        has(&stage.sh(HOST, &format!("! {command} 2>&1"))?, "command on a member")?;
    }
    has(&stage.sh("m1", "! crm cluster remove r11 2>&1")?, "did you mean 'r1'?")?;
    let orders =
        ["crm cluster run true", "crm -F node fence m2", "crm cluster diff /etc/hosts m1 m2"];
    for command in [stop, "crm attrd_updater -N m1 -n link -U down"].iter().chain(&orders) {
        let said = stage.sh(HOST, &format!("! {command} 2>&1"))?;
        has(&said, "may not").or_else(|_| has(&said, "access control"))?;
    }

    // Access control lists can grant the whole configuration, but no power over other hosts.
    stage.configure("m1", "role all write xpath:/cib\nproperty enable-acl=true")?;
    let target = r#"<acl_target id="r1-rights" name="r1"><role id="all"/></acl_target>"#;
    stage.sh("m1", &format!("crm cibadmin --create --scope acls --xml-text '{target}'"))?;
    stage.until("r1 may change the configuration", || {
        stage.sh(HOST, "crm resource start s").is_ok()
    })?;
    for command in orders {
        has(&stage.sh(HOST, &format!("! {command} 2>&1"))?, "cluster member")?;
    }
    stage.sh("m1", "crm cibadmin --delete --xpath //acl_target").map(drop)
}

fn is_revoked(stage: &Stage) -> Result<(), Failed> {
    let find_key = "grep -rqs 'PRIVATE KEY' /var/lib/crm/secrets";
    let members_with_key = || MEMBERS.iter().filter(|m| stage.sh(m, find_key).is_ok()).count();
    assert_eq!(members_with_key(), MEMBERS.len());
    has(&stage.sh("m2", "crm cluster remove r1 2>&1")?, "its certificate is revoked")?;
    runs_on(stage, "s", "m1")?;
    stage.sh(HOST, "! test -e /run/counted && ! crm cibadmin --query")?;
    has(&stage.sh(HOST, "! crm status 2>&1")?, "no member is connected")?;
    assert!(!stage.sh("m1", "crm crm_mon -1")?.contains(HOST));
    stage.until("no member can connect to the host any more", || members_with_key() == 0)?;

    let token = stage.sh("m1", "crm cluster token 2> /dev/null")?;
    let again = format!("! crm cluster join --remote {MEMBER} --token {token} 2>&1");
    has(&stage.sh(HOST, &again)?, "no member is connected")?;
    stage.sh(HOST, &format!("crm -F cluster join --remote {MEMBER} --token {token} port=3200"))?;
    runs_on(stage, "s", HOST)
}

/// Waits until a resource runs on that node only, and the cluster is idle.
fn runs_on(stage: &Stage, resource: &str, node: &str) -> Result<(), Failed> {
    let locate =
        format!("crm cluster wait 5 && crm crm_resource --resource {resource} --locate --quiet");
    stage.until(&format!("{resource} runs on {node}"), || {
        stage.sh("m1", &locate).is_ok_and(|place| place == node)
    })
}
