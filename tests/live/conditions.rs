//! What agents find out about a resource that has not failed: conditions, and probes that exclude a node.

use libtest_mimic::Failed;
use serde_json::{Value, json};

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const PAIR: [&str; 2] = ["n1", "n2"];

/// An agent whose monitor first runs the commands in a file.
const AGENT: &str =
    "#!/bin/sh\n[ $1 = monitor ] && . /srv/monitor\nexec crm agent crm Dummy \"$@\"\n";
const INSTALL: &str = "rm /usr/lib/ocf && mkdir -p /usr/lib/ocf/resource.d/own && cp /srv/App /usr/lib/ocf/resource.d/own";
const APP: &str = "primitive app ocf:own:App op monitor interval=1s";

const VIRTUAL_MACHINES: &str = include_str!("../../docs/guide/virtual-machines.md");
/// The provider's part of that page's script. Its API is a file, and is down while `/srv/outage` exists.
const PROVIDER: &str = "ADDRESS=10.94.0.100 NIC=eth0 SELF=this
assign() { [ ! -e /srv/outage ] && echo $SELF > /srv/holder && echo assigned >> /srv/calls; }
holder() { [ ! -e /srv/outage ] && cat /srv/holder; }
";

const SCENES: &[Scene] = &[
    Scene {
        name: "a_condition_is_shown_everywhere_and_ends_by_itself",
        needs: &[],
        users: false,
        play: shown,
    },
    Scene { name: "a_peer_in_standby_is_only_a_notice", needs: &[], users: false, play: standby },
    Scene {
        name: "a_failed_probe_on_the_standby_is_a_warning",
        needs: &[],
        users: false,
        play: probe,
    },
    Scene {
        name: "an_outage_of_a_providers_api_stops_nothing",
        needs: &["/usr/bin/ip"],
        users: false,
        play: api_outage,
    },
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || {
        Stage::new(&[&PAIR], &[("/srv/App", 0o755, AGENT), ("/srv/monitor", 0o644, "")])
    })
}

fn up(s: &Stage, resources: &str) -> Result<(), Failed> {
    s.up(&PAIR)?;
    PAIR.iter().try_for_each(|host| s.sh(host, INSTALL).map(drop))?;
    s.configure("n1", &format!("property stonith-enabled=false\n{resources}"))?;
    s.rest(&PAIR)
}

fn set_monitor(s: &Stage, host: &str, command: &str) -> Result<(), Failed> {
    s.sh(host, &format!("echo '{command}' > /srv/monitor")).map(drop)
}

/// The problems of the resource.
fn problems(s: &Stage, host: &str) -> Result<Vec<Value>, Failed> {
    let status: Value = serde_json::from_str(&s.sh(host, "crm --json status")?)?;
    let all = status["troubles"].as_array().ok_or("the status has no list of problems")?;
    Ok(all
        .iter()
        .filter(|problem| problem["subject"] == "app" && problem["code"] != "service-unprotected")
        .cloned()
        .collect())
}

fn await_codes(s: &Stage, codes: &[&str]) -> Result<(), Failed> {
    let has_codes = |host| {
        problems(s, host)
            .is_ok_and(|all| all.iter().map(|it| &it["code"]).eq(codes.iter().copied()))
    };
    s.until(&format!("both nodes report {codes:?}"), || PAIR.into_iter().all(has_codes))
}

fn shown(s: &Stage) -> Result<(), Failed> {
    up(s, &format!("{APP}\nlocation home app 100: n2"))?;
    let operations = s.sh("n1", "crm --json resource operations app")?;
    set_monitor(
        s,
        "n2",
        r#"crm condition warning rebuild "the index is rebuilt" --progress 40 --advice wait"#,
    )?;
    await_codes(s, &["condition-warning"])?;
    let problem = &problems(s, "n1")?[0];
    assert_eq!(
        [&problem["text"], &problem["help"]],
        ["app on n2: the index is rebuilt (rebuild, 40% done)", "wait"]
    );
    assert_eq!(
        problem["condition"],
        json!({ "code": "rebuild", "node": "n2", "text": "the index is rebuilt", "progress": 40 })
    );
    s.sh("n1", "! crm cluster health && crm cluster health --fail-on critical")?;

    set_monitor(s, "n2", "")?;
    await_codes(s, &[])?;
    assert_eq!(s.sh("n1", "crm --json resource operations app")?, operations);

    set_monitor(s, "n2", "crm condition critical empty nothing")?;
    await_codes(s, &["condition-critical"])?;
    s.sh("n1", "crm -w resource start app && crm -w resource stop app")?;
    await_codes(s, &[])
}

fn standby(s: &Stage) -> Result<(), Failed> {
    up(s, &format!("{APP}\nclone apps app"))?;
    set_monitor(s, "n1", "crm condition warning peer-unreachable alone")?;
    await_codes(s, &["condition-warning"])?;
    s.sh("n1", "crm -w node standby n2 && crm cluster health")?;
    await_codes(s, &["condition-notice"])
}

fn probe(s: &Stage) -> Result<(), Failed> {
    up(s, &format!("{APP}\nlocation home app 100: n1"))?;
    for status in [2, 5] {
        set_monitor(s, "n2", &format!("exit {status}"))?;
        s.sh("n1", "crm resource refresh app n2")?;
        s.rest(&PAIR)?;
        await_codes(s, &["probe-failed"])?;
        s.sh("n1", "crm resource ban app n2")?;
        await_codes(s, &[])?;
        s.sh("n1", "crm resource clear app")?;
    }
    set_monitor(s, "n2", "")?;
    s.sh("n1", "crm resource refresh app")?;
    s.rest(&PAIR)?;
    await_codes(s, &[])
}

/// The `sh` block of the page on virtual machines that begins with this text.
fn block(beginning: &str) -> Result<&'static str, Failed> {
    let mut blocks = VIRTUAL_MACHINES.split("```").filter_map(|part| part.strip_prefix("sh\n"));
    let found = blocks.find(|block| block.starts_with(beginning));
    found.ok_or_else(|| format!("the page has no block that begins with '{beginning}'").into())
}

fn api_outage(s: &Stage) -> Result<(), Failed> {
    let script = block("#!/bin/sh")?.replace("/etc/floating-ip.sh", "/srv/provider");
    let install = format!(
        "cat > /srv/floating-ip <<'END'\n{script}END\n\
         cat > /srv/provider <<'END'\n{PROVIDER}END\n\
         chmod +x /srv/floating-ip"
    );
    let resource = block("crm configure primitive floating")?
        .replace("crm configure primitive floating", "primitive app")
        .replace("/usr/local/sbin", "/srv")
        .replace("interval=30s", "interval=1s")
        .replace("failure-timeout=60s", "failure-timeout=2s");
    s.up(&PAIR)?;
    PAIR.iter().try_for_each(|host| s.sh(host, &install).map(drop))?;
    s.configure(
        "n1",
        &format!("property stonith-enabled=false\n{resource}location home app 100: n1"),
    )?;
    s.rest(&PAIR)?;

    let on_both = |command| PAIR.iter().try_for_each(|host| s.sh(host, command).map(drop));
    on_both("touch /srv/outage")?;
    await_codes(s, &["condition-warning"])?;
    assert_eq!(problems(s, "n2")?[0]["condition"]["code"], "state-unknown");
    on_both("rm /srv/outage")?;
    await_codes(s, &[])?;

    on_both("touch /srv/outage")?;
    s.sh("n1", "crm resource refresh app")?;
    s.rest(&PAIR)?;
    stage::prints(s, "n1", "crm resource locate app", "n1")?;
    stage::prints(s, "n1", "ip -o address show to 10.94.0.100", "eth0")?;
    on_both("rm /srv/outage")?;
    s.sh("n1", "crm resource cleanup app")?;
    s.rest(&PAIR)?;
    await_codes(s, &[])?;

    assert_eq!(s.sh("n1", "cat /srv/calls")?.trim(), "assigned", "it was started once");
    s.sh("n2", "[ ! -e /srv/calls ]")?;

    // A stop needs no API. A start does, and is retried without a cleanup.
    let has_address = |host| s.sh(host, "ip -o address | grep -F 10.94.0.100/").is_ok();
    on_both("touch /srv/outage")?;
    s.sh("n1", "crm -w resource stop app && crm resource start app")?;
    s.until("the start has failed", || {
        problems(s, "n1")
            .is_ok_and(|all| all.iter().any(|problem| problem["code"] == "operation-failed"))
    })?;
    assert!(!PAIR.into_iter().any(has_address));
    on_both("rm /srv/outage")?;
    s.until("the address is back", || PAIR.into_iter().any(has_address))
}
