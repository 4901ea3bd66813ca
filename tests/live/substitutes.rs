//! Built-in agents as substitutes for installed ones, on nodes that differ in what is installed.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const PAIR: [&str; 2] = ["n1", "n2"];

/// An installed agent that leaves a trace of its calls.
const STATEFUL: &str =
    "#!/bin/sh\necho $1 >> /var/log/installed\nexec crm agent crm Stateful \"$@\"\n";
const INSTALL: &str = "mkdir -p /usr/lib/ocf/resource.d/pacemaker && cp /srv/Stateful /usr/lib/ocf/resource.d/pacemaker";
const CLONE: &str = "property stonith-enabled=false no-quorum-policy=ignore\n\
    primitive db ocf:pacemaker:Stateful op monitor interval=1s role=Promoted op monitor interval=2s role=Unpromoted\n\
    clone dbs db meta promotable=true notify=true";

const SCENES: &[Scene] = &[
    Scene {
        name: "no_substitute_joins_an_installed_agent",
        needs: &[],
        users: false,
        play: beside_installed,
    },
    Scene {
        name: "an_agent_that_cannot_be_read_is_not_called_missing",
        needs: &[],
        users: false,
        play: without_descriptors,
    },
    Scene {
        name: "a_substitute_keeps_its_clone_until_it_stops",
        needs: &[],
        users: false,
        play: installed_later,
    },
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&PAIR], &[("/srv/Stateful", 0o755, STATEFUL)]))
}

/// Starts both nodes without any installed agent.
fn up(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    PAIR.iter()
        .try_for_each(|host| s.sh(host, "rm /usr/lib/ocf && touch /var/log/installed").map(drop))
}

fn run(s: &Stage, command: &str) -> Result<(), Failed> {
    s.sh("n1", command)?;
    s.rest(&PAIR)
}

/// The nodes on which the clone is active, and those on which the substitute runs it.
fn places(s: &Stage) -> Result<[String; 2], Failed> {
    let status: serde_json::Value = serde_json::from_str(&s.sh("n1", "crm --json status")?)?;
    let list = |field: &str, name: fn(&serde_json::Value) -> Option<&str>| {
        let all = status["resources"][0][field].as_array().into_iter().flatten();
        let mut names: Vec<&str> = all.filter_map(name).collect();
        names.sort_unstable();
        names.join(" ")
    };
    Ok([
        list("places", |place| place["node"].as_str()),
        list("built_in_on", serde_json::Value::as_str),
    ])
}

fn health(s: &Stage) -> Result<String, Failed> {
    s.sh("n1", "crm cluster health 2>&1 || true")
}

fn beside_installed(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", INSTALL)?;
    s.sh(
        "n1",
        "mkdir /usr/lib/ocf/resource.d/own && cp /srv/Stateful /usr/lib/ocf/resource.d/own",
    )?;
    s.configure("n1", &format!("{CLONE}\nprimitive own ocf:own:Stateful params state=/run/own"))?;
    s.rest(&PAIR)?;
    assert_eq!(places(s)?, ["n1", ""]);
    let said = health(s)?;
    for expected in [
        "cannot join",
        "the built-in agent on n2",
        "ocf:own:Stateful is not installed or not executable on n2",
    ] {
        assert!(said.contains(expected), "{expected}: {said}");
    }

    s.sh("n2", INSTALL)?;
    run(s, "crm resource cleanup db && crm resource ban own n2")?;
    assert_eq!(places(s)?, ["n1 n2", ""]);
    assert!(!health(s)?.contains(": agent-"), "{}", health(s)?);
    s.sh("n2", "echo '# newer' >> /usr/lib/ocf/resource.d/pacemaker/Stateful")?;
    assert!(health(s)?.contains("agent-differs"), "{}", health(s)?);
    s.sh("n2", "mkdir /usr/lib/ocf/resource.d/own && install -m 644 /srv/Stateful /usr/lib/ocf/resource.d/own")?;
    run(s, "crm resource clear own")?;
    assert!(
        health(s)?.contains("ocf:own:Stateful is not installed or not executable on n2"),
        "{}",
        health(s)?
    );
    Ok(())
}

fn without_descriptors(stage: &Stage) -> Result<(), Failed> {
    up(stage)?;
    for host in PAIR {
        stage.sh(host, INSTALL)?;
    }
    stage.configure("n1", "property stonith-enabled=false\nprimitive db ocf:pacemaker:Stateful")?;
    stage.rest(&PAIR)?;

    for pid in stage.processes("n2", "crmd") {
        stage.sh("n2", &format!("prlimit --pid {pid} --nofile=3:"))?;
    }

    let report = health(stage)?;
    assert!(!report.contains("is not installed"), "{report}");
    assert!(report.contains("the resource agents on n2 were not checked"), "{report}");
    Ok(())
}

fn installed_later(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.configure("n1", CLONE)?;
    s.rest(&PAIR)?;
    assert_eq!(places(s)?, ["n1 n2", "n1 n2"]);
    assert!(s.sh("n1", "crm status")?.contains("promotable clone (built-in agent)"));

    PAIR.iter().try_for_each(|host| s.sh(host, INSTALL).map(drop))?;
    for command in
        ["resource refresh db", "node standby n1", "node online n1", "-F cluster restart"]
    {
        run(s, &format!("crm {command}"))?;
    }
    assert_eq!(places(s)?, ["n1 n2", "n1 n2"]);
    for host in PAIR {
        s.sh(host, "crm crm_resource -r db --force-check || true")?;
        assert_eq!(s.sh(host, "grep -v meta-data /var/log/installed || true")?, "", "on {host}");
    }

    for command in ["stop", "refresh", "start"] {
        run(s, &format!("crm resource {command} dbs"))?;
    }
    assert_eq!(places(s)?, ["n1 n2", ""]);

    s.configure(
        "n1",
        "primitive one ocf:pacemaker:Stateful params state=/run/one op monitor interval=1s",
    )?;
    run(s, "crm resource stop dbs")?;
    let is_marked =
        || s.sh("n1", "crm status || true").is_ok_and(|said| said.contains("(built-in agent)"));
    assert!(!is_marked());
    PAIR.iter().try_for_each(|host| s.sh(host, "rm -r /usr/lib/ocf").map(drop))?;
    s.until("the status shows that the substitute has taken over", is_marked)
}
