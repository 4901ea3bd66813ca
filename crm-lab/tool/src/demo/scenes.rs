//! The scenes: each does something to the cluster and tells what was observed from outside.

use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime};

use crm_lab::{PowerMode, Report};

use super::files;
use super::narrator::Narrator;
use super::stage::{Crash, NODES, Outcome, SERVICE, Stage};

/// How long anything may take before a scene gives up.
const LONG: Duration = Duration::from_secs(60);
/// How long a service that must stay down is watched.
const WATCH_DOWN: Duration = Duration::from_secs(5);
/// How long a short interruption lasts, and how long the cluster is watched afterwards.
const INTERRUPTION: Duration = Duration::from_millis(1500);
const WATCH_AFTER: Duration = Duration::from_millis(2500);

/// A scene: its title, what it is about, and what plays it.
pub(super) struct Scene {
    pub(super) title: &'static str,
    pub(super) about: &'static str,
    pub(super) play: fn(&Stage, &mut Narrator) -> Outcome,
}

/// All scenes, in order.
pub(super) const SCENES: &[Scene] = &[
    Scene {
        title: "Start",
        about: "Three nodes boot. A configuration of nine lines goes in through the shell.",
        play: start,
    },
    Scene {
        title: "By hand",
        about: "'crm node standby' moves the service off a node, 'crm node online' makes the node eligible again.",
        play: by_hand,
    },
    Scene {
        title: "The web server hangs",
        about: "Its process still exists, so its monitor finds nothing. A check requests the page, as a client would.",
        play: hang,
    },
    Scene {
        title: "Short interruption",
        about: "The active node's cable is pulled for 1.5 seconds. The power switch reports that the node is on, so the \
                cluster waits: nothing is fenced, stopped or moved.",
        play: short_interruption,
    },
    Scene {
        title: "Cut off, but alive",
        about: "The active node's cable is pulled. It keeps serving in its partition, and no other node may take \
                over until it is fenced.",
        play: cut_but_alive,
    },
    Scene {
        title: "Cut off, and the power switch refuses",
        about: "The same with a STONITH device that fails: the service must stay down until it works.",
        play: |stage, tell| cut_with_bad_switch(stage, tell, PowerMode::Refuses),
    },
    Scene {
        title: "Cut off, and the power switch does not respond",
        about: "The same with a STONITH device that never answers.",
        play: |stage, tell| cut_with_bad_switch(stage, tell, PowerMode::Silent),
    },
    Scene {
        title: "Crash",
        about: "Cable cut and everything on the active node killed, at once. The power switch reports that the node \
                is off, so recovery does not wait for the failure timeout.",
        play: crash,
    },
    Scene {
        title: "Minority",
        about: "Two cables are pulled: every node is alone. Without quorum the service is stopped.",
        play: minority,
    },
    Scene {
        title: "Power cut",
        about: "All nodes are killed at once and powered on again: nothing that was committed is lost.",
        play: power_cut,
    },
    Scene {
        title: "The incident of the crash",
        about: "Any node that survived can explain the crash: its cause, what the cluster did, and how long the service \
                was down.",
        play: incident,
    },
];

fn text(e: impl ToString) -> String {
    e.to_string()
}

/// The node that serves, by the page that the client gets and by its addresses.
fn active(stage: &Stage) -> Outcome<&'static str> {
    stage.until(LONG, "one node with the address, and its page at the client", || {
        let page = stage.client.last();
        stage.holder().is_some_and(|h| page.as_deref().is_some_and(|p| p.contains(h)))
    })?;
    stage.holder().ok_or_else(|| "the service moved during the check".into())
}

fn others(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|n| *n != node).collect()
}

fn start(stage: &Stage, tell: &mut Narrator) -> Outcome {
    for node in NODES {
        stage.lab.power_on(node).map_err(text)?;
    }
    let begin = Instant::now();
    stage.until_settled()?;
    tell.seen(&format!("three daemons, one membership, a coordinator: {}", tell.since(begin)));
    let begin = Instant::now();
    feed(stage, "node1", files::WEB_CRM)?;
    tell.did("crm configure < docs/examples/web.crm");
    let node = active(stage)?;
    tell.seen(&format!(
        "http://{SERVICE}/ answers from {node}: {} after the batch began",
        tell.since(begin)
    ));
    if node != "node1" {
        return Err(format!("the service is on {node}, and the configuration prefers node1"));
    }
    stage.until(LONG, "the web server's process", || stage.serves(node))?;
    stage.until_settled()
}

fn feed(stage: &Stage, node: &str, batch: &str) -> Outcome {
    use std::io::Write;
    let mut command = stage.lab.command(node, &["crm", "configure"]).map_err(text)?;
    let mut child = command.stdin(Stdio::piped()).spawn().map_err(text)?;
    if let Some(mut input) = child.stdin.take() {
        input.write_all(batch.as_bytes()).map_err(text)?;
    }
    let status = child.wait().map_err(text)?;
    if status.success() { Ok(()) } else { Err(format!("crm configure failed with {status}")) }
}

fn by_hand(stage: &Stage, tell: &mut Narrator) -> Outcome {
    let old = active(stage)?;
    let begin = Instant::now();
    stage.crm(old, &["node", "standby"])?;
    tell.did(&format!("crm node standby    (on {old})"));
    stage
        .until(LONG, "the service on another node", || stage.holder().is_some_and(|h| h != old))?;
    let new = active(stage)?;
    tell.outage(
        "standby",
        &format!("the service moved from {old} to {new}"),
        &stage.client.since(begin),
    );
    stage.crm(old, &["node", "online"])?;
    tell.did(&format!("crm node online     (on {old})"));
    stage.until_settled()?;
    stays(stage, new)?;
    tell.seen(&format!("it stays on {new}: stickiness 100 beats the preference of 50 for node1"));
    Ok(())
}

fn hang(stage: &Stage, tell: &mut Narrator) -> Outcome {
    /// Stops the server and its workers with a signal.
    const FREEZE: &str = r#"read pid < /run/webserver.pid
        for status in $(grep -ls "^PPid:.$pid\$" /proc/[0-9]*/status); do
            worker=${status%/status}; kill -STOP ${worker#/proc/}
        done
        kill -STOP $pid"#;

    let old = active(stage)?;
    let url = format!("http://{SERVICE}/");
    for (name, value) in [("check-timeout", "3s"), ("check", &url)] {
        stage.crm(old, &["resource", "meta", "webservice", "set", name, value])?;
        tell.did(&format!("crm resource meta webservice set {name} {value}"));
    }
    stage.until(LONG, "the first answer to the check", || {
        stage.crm(old, &["status"]).is_ok_and(|status| status.contains("Services up"))
    })?;

    let begin = Instant::now();
    if !stage.run(old, &["sh", "-c", FREEZE])?.status.success() {
        return Err(format!("the web server on {old} could not be stopped with a signal"));
    }
    tell.did(&format!("sent SIGSTOP to the web server on {old}"));
    stage
        .until(LONG, "the service on another node", || stage.holder().is_some_and(|h| h != old))?;
    let new = active(stage)?;
    tell.outage("hang", &format!("the service moved to {new}"), &stage.client.since(begin));

    // The other scenes are about whole nodes.
    stage.crm(new, &["resource", "meta", "webservice", "delete", "check"])?;
    stage.crm(new, &["resource", "cleanup", "webservice"])?;
    stage.until_settled()?;
    stays(stage, new)
}

fn stays(stage: &Stage, node: &str) -> Outcome {
    match stage.holder() {
        Some(holder) if holder == node => Ok(()),
        other => {
            Err(format!("the service did not stay on {node}: now {}", other.unwrap_or("nowhere")))
        }
    }
}

fn short_interruption(stage: &Stage, tell: &mut Narrator) -> Outcome {
    let node = active(stage)?;
    let begin = Instant::now();
    let undisturbed = |until: Instant| {
        while Instant::now() < until {
            stays(stage, node)?;
            if let Some(event) = stage.lab.power_log().iter().find(|e| e.asked >= begin) {
                return Err(format!("the power switch was asked to switch {}", event.host));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    };
    stage.lab.set_cut(node, true).map_err(text)?;
    tell.did(&format!("pulled the cable of {node}"));
    undisturbed(begin + INTERRUPTION)?;
    stage.lab.set_cut(node, false).map_err(text)?;
    tell.did(&format!("plugged it in again after {}", tell.since(begin)));
    // This lasts beyond the failure timeout, after which the node would have been fenced.
    undisturbed(Instant::now() + WATCH_AFTER)?;
    stage.until_settled()?;
    active(stage)?;
    stays(stage, node)?;
    if !stage.gains(begin).is_empty() || !stage.serves(node) {
        return Err(format!("the service on {node} was restarted"));
    }
    let events = stage.crm(others(node)[0], &["--json", "history", "events"])?;
    let events: Vec<serde_json::Value> =
        serde_json::from_str(&events).map_err(|e| e.to_string())?;
    for event in events.iter().filter(|event| event["kind"] == "suspicion") {
        tell.quote("crm history events", event["text"].as_str().unwrap_or_default());
    }
    tell.figure("interrupted", &format!("nothing was fenced, and the service stayed on {node}"));
    Ok(())
}

/// Checks that `old` was confirmed off before anybody else got the address.
fn fenced_before_takeover(stage: &Stage, old: &str, begin: Instant) -> Outcome<Instant> {
    let log = stage.lab.power_log();
    let off = log
        .iter()
        .find(|e| e.asked >= begin && e.host == old && e.verb == "off" && e.done)
        .and_then(|e| e.answered)
        .ok_or_else(|| format!("the power switch never confirmed that {old} is off"))?;
    match stage.gains(begin).into_iter().find(|(node, at)| *node != old && *at < off) {
        Some((node, _)) => Err(format!("{node} took the address before {old} was off")),
        None => Ok(off),
    }
}

fn cut_but_alive(stage: &Stage, tell: &mut Narrator) -> Outcome {
    let old = active(stage)?;
    let begin = Instant::now();
    stage.lab.set_cut(old, true).map_err(text)?;
    tell.did(&format!("pulled the cable of {old}"));
    if !(stage.lab.is_on(old) && stage.serves(old)) {
        return Err(format!("{old} does not keep serving in its partition"));
    }
    tell.seen(&format!("{old} is alive: its web server and its address are still there"));
    stage.until(LONG, "the node to be powered off", || !stage.lab.is_on(old))?;
    tell.seen(&format!("the power switch has powered {old} off: {}", tell.since(begin)));
    let new = active(stage)?;
    fenced_before_takeover(stage, old, begin)?;
    tell.outage(
        "cut off",
        &format!("only then {new} took the service"),
        &stage.client.since(begin),
    );
    rejoin(stage, tell, old, new)
}

fn rejoin(stage: &Stage, tell: &mut Narrator, back: &str, active: &str) -> Outcome {
    stage.lab.set_cut(back, false).map_err(text)?;
    stage.lab.power_on(back).map_err(text)?;
    tell.did(&format!("power on again for {back}"));
    stage.until_settled()?;
    stays(stage, active)?;
    tell.seen(&format!("{back} is back, and the service stays on {active}"));
    Ok(())
}

fn cut_with_bad_switch(stage: &Stage, tell: &mut Narrator, mode: PowerMode) -> Outcome {
    let old = active(stage)?;
    let witness = others(old)[0];
    if mode == PowerMode::Silent {
        stage.crm(witness, &["configure", "property", "stonith-timeout=3s"])?;
        tell.did("crm configure property stonith-timeout=3s");
    }
    stage.lab.set_power_mode(mode);
    let begin = Instant::now();
    stage.lab.set_cut(old, true).map_err(text)?;
    tell.did(&format!("pulled the cable of {old}; the power switch {}", words(mode)));
    stage.until(LONG, "a request to the power switch", || {
        stage.lab.power_log().iter().any(|e| e.asked >= begin && e.host == old)
    })?;
    let asked = Instant::now();
    while asked.elapsed() < WATCH_DOWN {
        if let Some((node, _)) = stage.gains(begin).first() {
            return Err(format!("{node} took the address although {old} was not fenced"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    if stage.client.since(asked).probes.iter().any(|p| p.at >= asked && p.page.is_some()) {
        return Err("the client got a page although no node may serve".into());
    }
    tell.seen(&format!(
        "{} s later the service is still down: {old} may be alive",
        WATCH_DOWN.as_secs()
    ));
    stage.until(LONG, "the reason in 'crm status'", || {
        stage.crm(witness, &["status"]).is_ok_and(|s| reason(&s, old).is_some())
    })?;
    let status = stage.crm(witness, &["status"])?;
    if let Some(line) = reason(&status, old) {
        tell.quote("crm status", line);
    }
    stage.lab.set_power_mode(PowerMode::Works);
    tell.did("repaired the power switch");
    stage.until(LONG, "the node to be powered off", || !stage.lab.is_on(old))?;
    let new = active(stage)?;
    fenced_before_takeover(stage, old, begin)?;
    tell.seen(&format!("{old} was fenced, only then {new} took the service"));
    rejoin(stage, tell, old, new)?;
    if mode == PowerMode::Silent {
        stage.crm(witness, &["configure", "property", "stonith-timeout=60s"])?;
    }
    Ok(())
}

fn words(mode: PowerMode) -> &'static str {
    match mode {
        PowerMode::Works => "works",
        PowerMode::Refuses => "answers with an error",
        PowerMode::Silent => "never answers",
    }
}

/// The line of a status that says why `node` is not fenced.
fn reason<'a>(status: &'a str, node: &str) -> Option<&'a str> {
    let wanted = format!("{node} cannot be fenced: ");
    status.lines().map(str::trim).find(|line| line.contains(&wanted))
}

fn crash(stage: &Stage, tell: &mut Narrator) -> Outcome {
    let old = active(stage)?;
    let (began, begin) = (SystemTime::now(), Instant::now());
    stage.lab.set_cut(old, true).map_err(text)?;
    stage.lab.power_off(old).map_err(text)?;
    tell.did(&format!("killed everything on {old} and pulled its cable"));
    stage.until(LONG, "the request to power the node off, confirmed", || {
        stage.lab.power_log().iter().any(|e| e.asked >= begin && e.host == old && e.done)
    })?;
    let off = fenced_before_takeover(stage, old, begin)?;
    tell.seen(&format!("{old} is confirmed off by the power switch: {}", tell.between(begin, off)));
    let new = active(stage)?;
    fenced_before_takeover(stage, old, begin)?;
    if let Some(at) = stage.gained(new, begin) {
        tell.seen(&format!("{new} has the address: {}", tell.between(begin, at)));
    }
    let (report, ended) = (stage.client.since(begin), SystemTime::now());
    tell.outage("crash", &format!("the page comes from {new}"), &report);
    stage.crash.set(Some(Crash {
        node: old,
        survivor: new,
        began,
        ended,
        outage: report.outage(),
        refused: refusals(&report, begin, began),
    }));
    rejoin(stage, tell, old, new)
}

/// When the first and the last request without a page were sent. `begin` and `began` are the same moment on two clocks.
fn refusals(
    report: &Report,
    begin: Instant,
    began: SystemTime,
) -> Option<(SystemTime, SystemTime)> {
    let failed = report.probes.iter().filter(|probe| probe.page.is_none());
    let mut times = failed.map(|probe| began + probe.at.saturating_duration_since(begin));

    let first = times.next()?;
    Some((first, times.next_back().unwrap_or(first)))
}

/// Checks that the incident begins with the loss of the crashed node, and that its bounds contain the client's outage.
fn incident(stage: &Stage, tell: &mut Narrator) -> Outcome {
    if stage.crash.get().is_none() {
        crash(stage, tell)?;
    }
    let Crash { node, survivor, began, ended, outage, refused } =
        stage.crash.take().ok_or("no node has crashed")?;
    let listed = stage.crm(survivor, &["--json", "incident"])?;
    let incidents: Vec<serde_json::Value> = serde_json::from_str(&listed).map_err(text)?;
    let is_the_crash = |incident: &&serde_json::Value| {
        incident["cause"]["kind"] == "node-lost"
            && incident["cause"]["node"] == node
            && time(&incident["began_ms"]).is_some_and(|at| at <= ended)
            && time(&incident["ended_ms"]).is_none_or(|at| at >= began)
    };
    let Some(incident) = incidents.iter().rfind(is_the_crash) else {
        let list = stage.crm(survivor, &["incident"])?;
        return Err(format!("{survivor} lists no incident for the crash of {node}:\n{list}"));
    };

    let id = incident["id"].as_str().ok_or("the incident has no ID")?;
    tell.did(&format!("crm incident {id}    (on {survivor})"));
    tell.screen(&stage.crm(survivor, &["incident", id])?);

    let missed = format!("the client missed the page for {} ms", outage.as_millis());
    check_bounds(incident, outage, refused).map_err(|error| format!("{error}, but {missed}"))?;
    tell.seen(&format!(
        "the first cause is the loss of {node}; {missed}, which is within these bounds"
    ));
    Ok(())
}

fn time(ms: &serde_json::Value) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms.as_u64()?))
}

/// Checks that the longest outage of an incident has room for that of the client, in its length and in its times.
fn check_bounds(
    incident: &serde_json::Value,
    missed: Duration,
    refused: Option<(SystemTime, SystemTime)>,
) -> Outcome {
    let mut outages = incident["outages"].as_array().into_iter().flatten();
    let outage =
        outages.find(|outage| outage["kind"] == "down").ok_or("the incident has no outage")?;

    let length = |name: &str| outage[name].as_u64().map(Duration::from_millis);
    let (least, most) =
        length("at_least_ms").zip(length("at_most_ms")).ok_or("the outage has no length")?;
    if !(least..=most).contains(&missed) {
        return Err(format!("the incident has an outage of {least:?} to {most:?}"));
    }

    let began = time(&outage["began"]["earliest_ms"]).ok_or("the outage has no beginning")?;
    let ended = time(&outage["ended"]["latest_ms"]).ok_or("the outage has not ended")?;
    match refused {
        Some((first, _)) if first < began => {
            Err("the outage begins after the first failed request".into())
        }
        Some((_, last)) if last > ended => {
            Err("the outage ends before the last failed request".into())
        }
        _ => Ok(()),
    }
}

fn minority(stage: &Stage, tell: &mut Narrator) -> Outcome {
    let old = active(stage)?;
    let begin = Instant::now();
    for node in others(old) {
        stage.lab.set_cut(node, true).map_err(text)?;
    }
    tell.did(&format!("pulled the cables of {}", others(old).join(" and ")));
    stage.until(LONG, "the address gone from every node", || stage.holder().is_none())?;
    stage.until(LONG, "the web server stopped", || !stage.serves(old))?;
    if !stage.lab.is_on(old) {
        return Err(format!("{old} was fenced by a node without quorum"));
    }
    tell.seen(&format!(
        "{old} is alone, without quorum, and has stopped the service: {}",
        tell.since(begin)
    ));
    stage.all_together()?;
    tell.did("plugged the cables in again");
    let new = active(stage)?;
    tell.seen(&format!("quorum is back, and {new} serves: {}", tell.since(begin)));
    Ok(())
}

fn power_cut(stage: &Stage, tell: &mut Narrator) -> Outcome {
    active(stage)?;
    for node in NODES {
        stage.lab.power_off(node).map_err(text)?;
    }
    tell.did("killed everything on every node");
    let begin = Instant::now();
    for node in NODES {
        stage.lab.power_on(node).map_err(text)?;
    }
    let node = active(stage)?;
    let report = stage.client.since(begin);
    let first = report.probes.iter().find(|p| p.at >= begin && p.page.is_some());
    let took = first.map(|p| tell.between(begin, p.at)).unwrap_or_default();
    tell.figure(
        "cold start",
        &format!("three nodes from nothing to the first page, from {node}: {took}"),
    );
    stage.until_settled()?;
    let shown = stage.crm(node, &["configure", "show"])?;
    if shown.contains("group webservice webip webstore webserver") {
        tell.seen("the configuration survived");
        Ok(())
    } else {
        Err(format!("the configuration is not what was committed:\n{shown}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_incident_must_contain_the_outage_of_the_client() {
        let outage = json!({
            "kind": "down",
            "began": { "earliest_ms": 1000 },
            "ended": { "latest_ms": 2300 },
            "at_least_ms": 200,
            "at_most_ms": 1300,
        });
        let check = |outages, first_ms: u64, last_ms: u64| {
            let refused = time(&json!(first_ms)).zip(time(&json!(last_ms)));
            let missed = Duration::from_millis(last_ms - first_ms);
            check_bounds(&json!({ "outages": outages }), missed, refused).is_ok()
        };

        assert!(check(json!([outage]), 1500, 2200));
        assert!(!check(json!([]), 1500, 2200));
        for (first_ms, last_ms) in [(1500, 1600), (900, 1600), (1800, 2400)] {
            assert!(!check(json!([outage]), first_ms, last_ms), "{first_ms} to {last_ms}");
        }
    }
}
