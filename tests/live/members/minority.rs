//! The commands that the status advises when too few nodes are left are accepted, and bring the service back.

use libtest_mimic::Failed;
use serde_json::{Value, json};

use super::bare;
use crate::stage::{Stage, has};

const STOP: &str = "touch /run/halt && crm cluster stop";

/// A cluster of these hosts without fencing, in which a service runs.
fn form(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    stage.up(&["a"])?;
    let pair = r"sed -i 's/quorum {/quorum {\n two_node: 1/' /etc/crm/cluster.conf";
    stage.sh("a", &format!("{pair} && crm -F cluster restart"))?;
    stage.rest(&["a"])?;
    stage.configure(
        "a",
        "property stonith-enabled=false\nprimitive s lsb:counted\nlocation at s 100: a",
    )?;
    for (at, host) in hosts.iter().enumerate().skip(1) {
        bare(stage, host)?;
        let token = stage.sh("a", "crm cluster token 2> /dev/null")?;
        stage.sh(host, &format!("crm cluster join 10.94.0.11 --token {token}"))?;
        stage.rest(&hosts[..=at])?;
    }
    Ok(())
}

fn until(stage: &Stage, condition: &str) -> Result<(), Failed> {
    stage.until(condition, || stage.sh("a", condition).is_ok())
}

pub(super) fn last_of_four(stage: &Stage) -> Result<(), Failed> {
    form(stage, &["a", "b", "c", "d"])?;
    for host in ["d", "c", "b"] {
        stage.sh(host, STOP)?;
    }
    until(stage, "test ! -e /run/counted")?;
    has(&stage.sh("a", "! crm cluster health 2>&1")?, "'crm cluster continue'")?;
    has(&stage.sh("a", "! crm cluster continue 2>&1 < /dev/null")?, "without a confirmation")?;
    stage.sh("a", "! crm configure property batch-limit=7")?;

    has(&stage.sh("a", "crm -F cluster continue 2>&1")?, "continues without b, c, d")?;
    until(stage, "test -e /run/counted")?;
    stage.sh("a", "crm configure property batch-limit=7")?;
    for host in ["b", "c", "d"] {
        stage.sh("a", &format!("crm cluster remove {host}"))?;
    }
    stage.sh("a", "crm -F cluster restart")?;
    stage.rest(&["a"])?;
    stage.sh("a", "crm configure property batch-limit=8 && test -e /run/counted").map(drop)
}

/// Imports the backup of two nodes on one of them, where the import then waits for the other.
fn import_alone(stage: &Stage) -> Result<(), Failed> {
    form(stage, &["a", "b"])?;
    has(&stage.sh("a", "crm status")?, "does not fail over by itself")?;
    let commit = "crm configure property no-quorum-policy=freeze 2>&1";
    has(&stage.sh("a", commit)?, "does not fail over by itself")?;
    stage.sh("a", "crm cluster export /srv/backup")?;
    stage.sh("b", STOP)?;
    stage.sh("a", &format!("{STOP} && rm -r /etc/crm /var/lib/crm/*"))?;

    stage.sh("a", "crm cluster import /srv/backup")?;
    has(&stage.sh("a", "! crm cluster health 2>&1")?, "'crm node clearstate b'")
}

pub(super) fn restore(stage: &Stage) -> Result<(), Failed> {
    import_alone(stage)?;
    has(&stage.sh("a", "crm -F node clearstate b 2>&1")?, "1 resource is taken over")?;
    stage.sh("a", "crm maintenance off")?;
    until(stage, "test -e /run/counted")
}

/// The feature set of Pacemaker 2.1.8 survives an export and an import, and a change of it restarts nothing.
pub(super) fn feature_set(stage: &Stage) -> Result<(), Failed> {
    form(stage, &["a"])?;
    stage.sh("a", "crm configure schema pacemaker-3.9")?;
    stage.sh("a", r#"crm cibadmin --modify --xml-text '<cib crm_feature_set="3.19.5"/>'"#)?;
    stage.rest(&["a"])?;
    stage.sh("a", "test $(grep -c start /srv/record) = 1")?;
    has(&stage.sh("a", "crm cluster export /srv/backup 2>&1")?, "of Pacemaker 2.1.8")?;
    stage.sh("a", &format!("{STOP} && rm -r /etc/crm /var/lib/crm/*"))?;

    stage.sh("a", "crm cluster import /srv/backup")?;
    stage.rest(&["a"])?;
    has(&stage.sh("a", "crm cibadmin --query")?, r#"<cib crm_feature_set="3.19.5""#)?;
    has(&stage.sh("a", "crm cibadmin --empty")?, r#"<cib crm_feature_set="3.19.5""#)?;
    has(&stage.sh("a", "crm crm_mon -1r")?, "(maintenance)")
}

pub(super) fn restore_in_console(stage: &Stage) -> Result<(), Failed> {
    import_alone(stage)?;
    stage.sh("a", "setsid crm web --no-tls --listen 127.0.0.1:7630 > /srv/web.log 2>&1 &")?;
    until(stage, "crm web token create test > /srv/token")?;
    let api = |path: &str, options: &str| {
        let headers =
            r#"-H "Authorization: Bearer $(cat /srv/token)" -H 'Content-Type: application/json'"#;
        stage.sh(
            "a",
            &format!(
                "curl -sS --noproxy '*' {headers} http://127.0.0.1:7630/api/v1/{path} {options}"
            ),
        )
    };
    let overview: Value = serde_json::from_str(&api("overview", "")?)?;
    let action =
        json!({ "action": "confirm-fencing", "target": "b", "revision": overview["revision"] });
    has(&api("actions", &format!("-d '{action}'"))?, "1 resource is taken over")?;
    stage.sh("a", "crm maintenance off")?;
    until(stage, "test -e /run/counted")
}
