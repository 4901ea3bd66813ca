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
