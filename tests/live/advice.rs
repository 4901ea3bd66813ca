//! The command that a problem advises is accepted in that state, and ends the problem.

use std::cell::RefCell;

use libtest_mimic::Failed;
use serde_json::Value;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

const SCENES: &[Scene] = &[
    scene("maintenance_failures_and_unconfirmed_commits", one_node),
    scene("no_quorum", no_quorum),
    scene("held_resources", held_resources),
    scene("a_daemon_that_restarts", restarting_daemon),
    scene("a_node_that_cannot_be_fenced", not_fenceable),
    scene("an_unconfirmed_peer_and_a_node_that_starts_alone", unfenced_pair),
    scene("a_peer_that_may_have_commits", peer_with_commits),
];

/// An action fails while the file `/srv/fail-ACTION` exists.
const SERVICE: &str = "#!/bin/sh
[ -e /srv/fail-$1 ] && exit 1
case $1 in
start) touch /run/service;;
stop) rm -f /run/service;;
status) [ -e /run/service ] || exit 3;;
esac
";
const THREE: &[&str] = &["a", "b", "c"];
const PAIR: &[&str] = &["p", "q"];
const STOP: &str = "touch /run/halt && crm -F cluster stop";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || {
        Stage::new(&[THREE, PAIR, &["solo"]], &[("/etc/init.d/service", 0o755, SERVICE)])
    })
}

/// A problem as one host reports it.
struct Problem<'a> {
    stage: &'a Stage,
    host: &'a str,
    code: &'a str,
    /// A part of its text, since several problems share a code.
    about: &'a str,
}

fn problem<'a>(stage: &'a Stage, host: &'a str, code: &'a str, about: &'a str) -> Problem<'a> {
    Problem { stage, host, code, about }
}

impl Problem<'_> {
    /// Waits until the problem is reported, or until it is not. Returns it, or null.
    fn wait(&self, is_wanted: bool) -> Result<Value, Failed> {
        let (last, found) = (RefCell::new(String::new()), RefCell::new(None));
        let is_so = || {
            last.replace(
                self.stage.sh(self.host, "crm cluster health --json || true").unwrap_or_default(),
            );
            let health: Value = serde_json::from_str(&last.borrow()).unwrap_or_default();
            let Some(all) = health["problems"].as_array() else { return false };
            let is_it =
                |p: &&Value| p["code"] == self.code && p["text"].to_string().contains(self.about);
            found.replace(all.iter().find(is_it).cloned());
            found.borrow().is_some() == is_wanted
                && all.iter().all(|p| p["code"] != "state-unavailable")
        };
        let what = format!("{} ({}) is reported: {is_wanted}", self.code, self.about);
        let waited = self.stage.until(&what, is_so);
        waited.map_err(|_| format!("not seen: {what}; last: {}", last.borrow()))?;
        Ok(found.into_inner().unwrap_or_default())
    }

    /// Waits for the problem, runs its advised command that starts with `choice` on each host, and waits for its end.
    fn ends_by(&self, choice: &str, hosts: &[&str]) -> Result<(), Failed> {
        let advice = self.wait(true)?;
        let steps = advice["steps"].as_array().into_iter().flatten();
        let command = steps
            .filter_map(|step| step["command"].as_str())
            .find_map(|it| it.strip_prefix("crm ").filter(|it| it.starts_with(choice)));
        let command = command.ok_or_else(|| format!("'{choice}' is not advised: {advice}"))?;
        // Unlike -F, -y only answers the question.
        hosts
            .iter()
            .try_for_each(|host| self.stage.sh(host, &format!("crm -y {command}")).map(drop))?;
        self.wait(false).map(drop)
    }
}

fn runs_on(stage: &Stage, host: &str) -> Result<(), Failed> {
    stage.until(&format!("the service runs on {host}"), || {
        stage.sh(host, "test -e /run/service").is_ok()
    })
}

/// Starts a cluster in which the service runs on the last host, and otherwise prefers the first.
fn form(stage: &Stage, hosts: &[&str], configuration: &str) -> Result<(), Failed> {
    let (first, last) = (hosts[0], hosts[hosts.len() - 1]);
    stage.up(hosts)?;
    if hosts.len() == 2 {
        let two_node = r"sed -i 's/quorum {/quorum {\n two_node: 1/' /etc/crm/cluster.conf";
        for host in hosts {
            stage.sh(host, &format!("{two_node} && {STOP}"))?;
        }
        hosts.iter().try_for_each(|host| stage.sh(host, "crm cluster start").map(drop))?;
        stage.rest(hosts)?;
    }
    let service = "primitive s lsb:service op monitor interval=1s";
    let places = format!("location home s 100: {last}\nlocation spare s 50: {first}");
    stage.configure(first, &format!("{configuration}\n{service}\n{places}"))?;
    runs_on(stage, last)?;
    stage.rest(hosts)
}

const UNFENCED: &str = "property stonith-enabled=false";
const FENCED: &str = "primitive power stonith:external/switch params hostlist=\"a b c p q\"";

fn one_node(stage: &Stage) -> Result<(), Failed> {
    let ends = |code, choice| problem(stage, "solo", code, "").ends_by(choice, &["solo"]);
    let run = |script: &str| stage.sh("solo", script);
    form(stage, &["solo"], UNFENCED)?;

    run("crm maintenance on")?;
    ends("maintenance", "maintenance")?;
    run("crm resource maintenance s on")?;
    ends("resource-unmanaged", "resource maintenance")?;
    run("crm configure property stop-all-resources=true")?;
    ends("all-resources-stopped", "configure property")?;

    for (limit, choice) in [(7, "configure confirm"), (8, "configure undo")] {
        stage.configure("solo", &format!("property batch-limit={limit}\ncommit confirmed 1h"))?;
        ends("commit-unconfirmed", choice)?;
        run("crm configure show | grep batch-limit=7")?;
    }

    runs_on(stage, "solo")?;
    stage.rest(&["solo"])?;
    run("rm /run/service")?;
    runs_on(stage, "solo")?;
    ends("operation-failed", "resource cleanup")?;

    stage.rest(&["solo"])?;
    run("touch /srv/fail-stop && crm resource stop s")?;
    problem(stage, "solo", "resource-blocked", "").wait(true)?;
    run("rm /srv/fail-stop")?;
    ends("resource-blocked", "resource cleanup")?;
    stage.until("the service has stopped", || run("test ! -e /run/service").is_ok())
}

fn no_quorum(stage: &Stage) -> Result<(), Failed> {
    form(stage, THREE, FENCED)?;
    let no_quorum = problem(stage, "a", "no-quorum", "");
    stage.sh("b", STOP)?;
    stage.sh("c", STOP)?;
    no_quorum.ends_by("cluster start", &["b", "c"])?;
    runs_on(stage, "c")?;
    stage.rest(THREE)?;

    stage.lab.power_off("b")?;
    stage.lab.power_off("c")?;
    no_quorum.wait(true)?;
    problem(stage, "a", "fencing-failed", "").ends_by("cluster continue", &["a"])?;
    no_quorum.wait(false)?;
    runs_on(stage, "a")
}

fn held_resources(stage: &Stage) -> Result<(), Failed> {
    form(stage, THREE, UNFENCED)?;
    stage.sh("a", "crm resource unmanage s")?;
    stage.rest(THREE)?;
    stage.sh("c", STOP)?;
    stage.lab.power_off("c")?;
    stage.sh("a", "crm resource manage s")?;
    problem(stage, "b", "fencing-unconfirmed", "unmanaged").ends_by("node clearstate", &["b"])?;
    runs_on(stage, "a")?;

    stage.lab.power_on("c")?;
    runs_on(stage, "c")?;
    stage.rest(THREE)?;
    stage.sh("c", "touch /srv/fail-stop && crm node standby c")?;
    problem(stage, "a", "resource-blocked", "").wait(true)?;
    stage.lab.power_off("c")?;
    problem(stage, "b", "fencing-unconfirmed", "a stop failed")
        .ends_by("node clearstate", &["b"])?;
    runs_on(stage, "a")
}

fn restarting_daemon(stage: &Stage) -> Result<(), Failed> {
    form(stage, THREE, FENCED)?;
    let restarts = problem(stage, "a", "node-joining", "restarts");
    // Without its key, the next daemon does not start.
    let fail_to_restart = "touch /run/halt && mv /etc/crm/authkey /srv && ! crm -F cluster restart";
    stage.sh("c", fail_to_restart)?;
    stage.sh("c", "mv /srv/authkey /etc/crm")?;
    restarts.ends_by("cluster start", &["c"])?;
    stage.rest(THREE)?;

    stage.sh("c", fail_to_restart)?;
    stage.lab.power_off("c")?;
    restarts.ends_by("node clearstate", &["a"])?;
    runs_on(stage, "a")
}

fn not_fenceable(stage: &Stage) -> Result<(), Failed> {
    form(stage, THREE, &FENCED.replace(" c ", " "))?;
    stage.lab.power_off("c")?;
    problem(stage, "b", "fencing-failed", "cannot be fenced").ends_by("node clearstate", &["b"])?;
    runs_on(stage, "a")
}

fn unfenced_pair(stage: &Stage) -> Result<(), Failed> {
    form(stage, PAIR, UNFENCED)?;
    stage.lab.power_off("q")?;
    problem(stage, "p", "fencing-unconfirmed", "not confirmed")
        .ends_by("node clearstate", &["p"])?;
    runs_on(stage, "p")?;

    stage.lab.power_off("p")?;
    stage.lab.power_on("q")?;
    problem(stage, "q", "fencing-unconfirmed", "started alone")
        .ends_by("node clearstate", &["q"])?;
    runs_on(stage, "q")?;
    stage.sh("q", "crm configure property batch-limit=7").map(drop)
}

fn peer_with_commits(stage: &Stage) -> Result<(), Failed> {
    form(stage, PAIR, UNFENCED)?;
    stage.sh("q", "crm corosync set quorum.wait_for_all 0")?;
    let read_only = problem(stage, "q", "configuration-read-only", "may have changed it");
    for (choice, host) in [("cluster start", "p"), ("node clearstate", "q")] {
        stage.rest(PAIR)?;
        for (host, script) in [("q", STOP), ("p", STOP), ("q", "crm cluster start")] {
            stage.sh(host, script)?;
        }
        read_only.ends_by(choice, &[host])?;
        stage.sh("q", &format!("crm configure property cluster-name={host}"))?;
    }
    Ok(())
}
