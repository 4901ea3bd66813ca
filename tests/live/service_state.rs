//! The state of a service, the readiness checks, notifications and the archive, on a pair with fencing.

use libtest_mimic::Failed;
use serde_json::Value;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

const PAIR: [&str; 2] = ["n1", "n2"];

/// An agent whose actions first run the commands in `/srv/ACTION`.
const AGENT: &str = "#!/bin/sh\n[ -e /srv/$1 ] && . /srv/$1\nexec crm agent crm Dummy \"$@\"\n";
const SENDMAIL: &str =
    "#!/bin/sh\n[ -e /srv/no-mail ] && { echo no relay >&2; exit 75; }\ncat >> /srv/mail\n";
const FILES: &[(&str, u32, &str)] = &[
    ("/srv/App", 0o755, AGENT),
    ("/usr/local/sbin/sendmail", 0o755, SENDMAIL),
    ("/srv/mail", 0o644, ""),
    ("/etc/app.conf", 0o644, "port 1\n"),
];
const CONFIGURATION: &str = "rsc_defaults resource-stickiness=100
    property stonith-action=off
    primitive power stonith:external/switch params hostlist=\"n1 n2\"
    primitive app ocf:own:App params config=/etc/app.conf op monitor interval=1s op stop timeout=900s
    location home app 10: n1";

const SCENES: &[Scene] = &[
    scene("holds_and_an_unready_standby_end_the_all_clear", all_clear),
    scene("a_short_run_proves_a_failover_until_the_definition_changes", tested_failover),
    scene("a_slow_stop_is_an_outage", slow_stop),
    scene("an_undelivered_notification_survives_its_coordinator", notifications),
    scene("a_power_loss_takes_two_messages", power_loss),
    scene("a_condition_is_not_resolved_by_a_hold", unobserved),
    scene("a_service_that_serves_nobody_is_an_incident_that_outlives_its_events", archive),
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || {
        let conf = stage::conf(&PAIR, 11).replace("quorum {", "quorum {\n two_node: 1");
        Stage::new(&[&PAIR], &[FILES, &[("/etc/crm/cluster.conf", 0o644, &conf)]].concat())
    })
}

fn up(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    for host in PAIR {
        s.sh(host, "rm /usr/lib/ocf && mkdir -p /usr/lib/ocf/resource.d/own && cp /srv/App /usr/lib/ocf/resource.d/own")?;
    }
    s.sh("n1", &format!("echo '{CONFIGURATION}' | crm -F configure load update -"))?;
    s.rest(&PAIR)
}

fn until(s: &Stage, host: &str, script: &str) -> Result<(), Failed> {
    s.until(script, || s.sh(host, script).is_ok())
}

/// Health renews the checks, so both nodes have these codes at once.
fn expect(s: &Stage, codes: &str) -> Result<(), Failed> {
    for host in PAIR {
        let health: Value =
            serde_json::from_str(&s.sh(host, "crm --json cluster health 2> /dev/null; true")?)?;
        let found = health["problems"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it["code"].as_str());
        assert_eq!(Vec::from_iter(found).join(" "), codes, "{health:#}");
    }
    Ok(())
}

fn all_clear(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    expect(s, "")?;
    let switch = "/usr/lib/stonith/plugins/external/switch";
    let break_device = format!(
        "cp {switch} /srv/switch && sed -i '1a [ $1 = status ] && exit 1' {switch} && ! crm cluster fence-test && cp /srv/switch {switch}"
    );
    for (fault, repair, codes) in [
        ("crm -w resource ban app n2", "crm -w resource clear app", "service-unprotected"),
        ("crm -w node maintenance n1", "crm -w node ready n1", "node-maintenance"),
        (
            "echo port 2 > /etc/app.conf",
            "crm resource meta app set readiness-checks presence",
            "service-files-differ",
        ),
        (
            "rm /etc/app.conf",
            "! crm assess && touch /etc/app.conf",
            "node-not-ready protection-lost",
        ),
        (&break_device, "crm cluster fence-test", "protection-lost node-not-fenceable"),
        (
            "crm configure alert a /srv/none 2>&1 | grep 'cannot send'",
            "crm configure delete a",
            "alert-failed",
        ),
    ] {
        s.sh("n2", fault)?;
        expect(s, codes)?;
        s.sh("n2", repair)?;
        expect(s, "")?;
    }
    s.sh(
        "n1",
        "crm cluster health --nagios | grep '^CLUSTER OK: 1 of 1 services up, 1 protected'",
    )?;
    s.sh("n1", "crm configure alert a /bin/false && crm resource restart app")?;
    until(
        s,
        "n2",
        "crm status | grep 'alerts cannot be sent from n1: /bin/false: it exited with status 1'",
    )
}

fn tested_failover(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    until(s, "n2", "crm status | grep -x 'Services running, failover untested: app'")?;
    s.sh("n2", "crm status | grep ': crm resource move app n2 --wait$'")?;
    expect(s, "")?;

    s.sh("n1", "crm -w node standby n1 && crm node online n1 && crm -w resource move app n1")?;
    until(s, "n2", "crm status | grep -x 'Services running, fencing untested: app'")?;
    s.sh("n2", "crm status | grep ': crm cluster fence-test --for-real n1$'")?;

    s.sh("n2", "crm -F cluster fence-test --for-real n1")?;
    until(
        s,
        "n2",
        "crm why app | head -n 1 | grep '^app is running, protected: n2 would take it over'",
    )?;
    for command in ["status", "why app"] {
        until(s, "n2", &format!("crm {command} | grep -x '  failover last tested [0-9hms]* ago'"))?;
    }

    s.sh("n1", "crm resource refresh app")?;
    s.sh("n2", "crm cluster stop")?;
    s.sh("n1", "crm cluster stop")?;
    for host in PAIR {
        s.lab.power_off(host)?;
    }
    s.up(&PAIR)?;
    until(s, "n2", "crm metrics | grep -x 'crm_service_failover_tested{service=\"app\"} 1'")?;

    s.sh("n1", "crm resource param app set fake other")?;
    until(s, "n2", "crm why app | grep 'last run: .*its definition has changed since'")?;
    until(s, "n2", "crm status | grep -x 'Services running, failover untested: app'")
}

fn slow_stop(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh(
        "n1",
        "echo 'while [ -e /srv/stop ]; do sleep 1; done' > /srv/stop; crm resource move app n2",
    )?;
    until(s, "n2", "crm status | grep 'app is stopping on n1.*: service-'")?;
    s.sh(
        "n2",
        "! crm cluster health && crm metrics | grep -x 'crm_service_up{service=\"app\"} 0'",
    )?;
    until(s, "n2", "crm cluster health --nagios; [ $? = 2 ]")?;
    s.sh("n1", "rm /srv/stop")?;
    s.rest(&PAIR)?;
    expect(s, "")
}

fn notifications(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    let is_first = s.sh("n1", "crm status | grep 'coordinator n1'").is_ok();
    let [old, new] = if is_first { PAIR } else { ["n2", "n1"] };
    s.sh(old, "crm cluster notify add admin@example.com http://127.0.0.1:1/T0KEN && ! crm cluster notify test")?;
    s.sh(new, "! { crm cluster notify; crm cluster notify test; crm cibadmin -Q; crm history events; } 2>&1 | grep T0KEN")?;
    s.sh(old, "crm cluster notify add http://127.0.0.1:1/other 2>&1 | grep 'ID of this one is'")?;
    s.sh(
        old,
        "crm cluster notify test 2>&1 | grep -c 'n1 cannot notify 127.0.0.1 (notify-' | grep -x 2",
    )?;
    s.sh(old, "crm cluster notify remove http://127.0.0.1:1/other 127.0.0.1")?;
    s.sh(old, "crm cluster notify test > /srv/tested && touch /srv/no-mail")?;
    s.sh(old, "grep -x 'n1: handed to sendmail for admin@example.com' /srv/tested")?;
    s.sh(new, "grep -x 'To: admin@example.com' /srv/mail && crm crm_resource --fail -r app -N n1")?;
    until(s, new, "crm status | grep 'for admin@example.com are not delivered: .*no relay'")?;

    s.lab.power_off(old)?;
    for text in ["RECOVERED: app failed on n1", &format!("PROBLEM: .*{old}")] {
        until(s, new, &format!("grep '{text}' /srv/mail"))?;
    }
    until(s, new, "! crm status | grep alert-failed")?;
    s.sh(new, &format!("crm metrics | grep 'crm_last_fencing_timestamp_seconds.*{old}'")).map(drop)
}

/// The subjects of the mail that both nodes have sent.
fn subjects(s: &Stage) -> Result<Vec<String>, Failed> {
    let mut all = Vec::new();
    for host in PAIR {
        let lines = s.sh(host, "sed -n 's/^Subject: [^ ]* //p' /srv/mail")?;
        all.extend(lines.lines().map(String::from));
    }
    all.sort();
    Ok(all)
}

fn until_sent(s: &Stage, label: &str) -> Result<(), Failed> {
    s.until(label, || subjects(s).is_ok_and(|all| all.iter().any(|own| own.starts_with(label))))
}

fn power_loss(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", "crm cluster notify add admin@example.com && crm cluster wait 300")?;

    s.lab.power_off("n1")?;
    until(s, "n2", "grep '^Subject: .*PROBLEM: .*n1' /srv/mail")?;
    s.sh("n2", "! grep clearstate /srv/mail")?;

    s.up(&PAIR)?;
    until_sent(s, "RESOLVED: app is up; n1 is back in the cluster")?;

    // A slow boot adds an update.
    let mut sent = subjects(s)?;
    sent.retain(|subject| !subject.starts_with("WARNING"));
    assert_eq!(sent.len(), 2, "{sent:?}");
    Ok(())
}

fn unobserved(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", "crm cluster notify add admin@example.com")?;
    s.sh("n1", "echo 'crm condition warning slow \"one server is left\"' > /srv/monitor")?;
    until_sent(s, "WARNING: app on n1: one server is left")?;

    s.sh("n1", "crm -w node maintenance n1 && crm resource refresh app")?;
    until_sent(s, "UNKNOWN: no longer observed")?;
    assert_eq!(subjects(s)?.len(), 2);

    s.sh("n1", "rm /srv/monitor && crm -w node ready n1")?;
    until_sent(s, "RESOLVED: app is up")
}

fn archive(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", "echo 'crm condition critical empty \"no real server\"' > /srv/monitor")?;
    until(s, "n2", "crm incident | grep 'failure .*no real server.*STILL DOWN'")?;
    s.sh("n1", "! crm assess && rm /srv/monitor")?;
    until(s, "n2", "crm incident | grep 'app was down'")?;
    let incident = s.sh("n2", "crm --json incident last")?;
    s.sh("n2", r#"echo '{"is_urgent":true}' | crm observe archive && crm cluster stop && rm /var/lib/crm/history/events*"#)?;
    s.lab.power_off("n2")?;
    s.up(&PAIR)?;
    let [before, after]: [Value; 2] =
        [incident.parse()?, s.sh("n2", "crm --json incident app")?.parse()?];
    assert_eq!(
        ["id", "outages", "steps"].map(|it| &after[it]),
        ["id", "outages", "steps"].map(|it| &before[it])
    );
    Ok(())
}
