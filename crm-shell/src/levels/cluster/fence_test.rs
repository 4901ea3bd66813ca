//! `cluster fence-test`: proves that every node can be switched off by somebody, before it has to be.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crm_api::proto::{FenceRequest, FileCopy};
use crm_api::topic::Topic;
use crm_language::message::Message;
use crm_lrm::Survey;
use crm_lrm::fencing::Surveys;
use serde_json::json;

use crate::command::Call;
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::session::Session;

/// How long a node may take to come back.
const BACK: Duration = Duration::from_secs(600);
const LOOK: Duration = Duration::from_secs(1);

/// What each node has heard from the devices that it may run.
type Answers = BTreeMap<String, Surveys>;

/// Who could switch a node off.
#[derive(Debug, Default, PartialEq, Eq)]
struct Verdict {
    /// Each way to do it: the devices that have to work together, and from where each works.
    ways: Vec<String>,
    /// Why other ways are none.
    troubles: Vec<String>,
}

/// `cluster fence-test [--for-real] [<node>]`.
pub fn fence_test(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let (options, names): (Vec<&String>, Vec<&String>) =
        words.iter().partition(|word| word.starts_with("--"));
    if options.iter().any(|option| *option != "--for-real") || names.len() > 1 {
        return Err(call.usage());
    }
    let state = session.access.state(None)?;
    let all: Vec<String> = state.members.iter().map(|member| member.name.clone()).collect();
    if let Some(unknown) = names.iter().find(|name| !all.contains(name)) {
        return Err(format!("there is no node '{unknown}'").into());
    }
    let nodes = if names.is_empty() { all } else { names.into_iter().cloned().collect() };
    let line = Progress::begin(&session.printer, "every node asks its fencing devices");
    let copies = session.access.read_file(&Topic::FenceDevices.query());
    drop(line);
    let (answers, silent) = read(copies?);
    let verdicts: Vec<(&String, Verdict)> =
        nodes.iter().map(|node| (node, judge(&answers, node))).collect();
    say(session, &verdicts)?;
    for (node, why) in &silent {
        session.warn(format!("{node} has not asked its devices: {why}"));
    }
    for device in nameless(&answers) {
        let text = format!(
            "{device} does not name its nodes: it is asked for them when one has to be fenced"
        );
        let cure = format!("crm resource param {device} set pcmk_host_list 'NODE ...'");
        session.printer.say(&Message::warning(text).help(cure));
    }
    if let Some((node, _)) = verdicts.iter().find(|(_, verdict)| verdict.ways.is_empty()) {
        return Err(Message::error(format!("no device can fence {node}"))
            .help("without fencing, its resources are not recovered elsewhere when it fails")
            .into());
    }
    match options.is_empty() {
        true => Ok(()),
        false => for_real(session, &nodes, &state.local_node),
    }
}

/// What was heard, and who has said nothing of it.
fn read(copies: Vec<FileCopy>) -> (Answers, Vec<(String, String)>) {
    let (mut answers, mut silent) = (Answers::new(), Vec::new());
    for copy in copies {
        match serde_json::from_slice(&copy.content) {
            Ok(surveys) if copy.trouble.is_empty() => _ = answers.insert(copy.node, surveys),
            _ => silent.push((copy.node, copy.trouble)),
        }
    }
    (answers, silent)
}

/// Devices that have to be asked which nodes they have.
fn nameless(answers: &Answers) -> Vec<String> {
    let surveys = answers.values().flat_map(|heard| &heard.devices);
    let mut devices: Vec<String> =
        surveys.filter(|survey| survey.is_asked).map(|survey| survey.device.clone()).collect();
    devices.sort();
    devices.dedup();
    devices
}

/// Who could switch a node off: all devices of one of its levels together, or without levels any device.
/// None of them helps if only the node itself can ask it.
fn judge(answers: &Answers, node: &str) -> Verdict {
    let others = || {
        let others = answers.iter().filter(|(from, _)| *from != node);
        others.flat_map(|(from, heard)| heard.devices.iter().map(move |survey| (from, survey)))
    };
    // All nodes have the same configuration.
    let known = answers.values().find_map(|heard| heard.levels.get(node));
    let mut levels = known.cloned().unwrap_or_default();
    if levels.is_empty() {
        let mut ids: Vec<&String> = others().map(|(_, survey)| &survey.device).collect();
        ids.sort();
        ids.dedup();
        levels = ids.into_iter().map(|id| vec![id.clone()]).collect();
    }
    let mut verdict = Verdict::default();
    for level in levels {
        let mut way = Vec::new();
        for device in &level {
            let asked: Vec<(&String, &Survey)> =
                others().filter(|(_, survey)| survey.device == *device).collect();
            let able =
                asked.iter().filter(|(_, survey)| survey.hosts.iter().any(|host| host == node));
            let able: Vec<&str> = able.map(|(from, _)| from.as_str()).collect();
            if !able.is_empty() {
                way.push(format!("{device} (from {})", able.join(", ")));
            }
            let about = |doubt: &&String| doubt.split(':').next() == Some(node);
            for (from, survey) in asked {
                let trouble = Some(&survey.trouble).filter(|trouble| !trouble.is_empty());
                let doubts = survey.doubts.iter().filter(about);
                for why in trouble.into_iter().chain(doubts) {
                    verdict.troubles.push(format!("{device} from {from}: {why}"));
                }
            }
        }
        if way.len() == level.len() {
            verdict.ways.push(way.join(" with "));
        }
    }
    if answers.values().any(|heard| heard.watchdog) {
        verdict.ways.push("its own watchdog".into());
    }
    verdict
}

fn say(session: &mut Session, verdicts: &[(&String, Verdict)]) -> Outcome {
    if session.printer.json {
        let node = |(node, verdict): &(&String, Verdict)| json!({ "node": node, "by": verdict.ways, "troubles": verdict.troubles });
        return session.printer.print_json(&verdicts.iter().map(node).collect::<Vec<_>>());
    }
    for (node, verdict) in verdicts {
        let ways = match verdict.ways.is_empty() {
            true => "NOBODY".to_string(),
            false => verdict.ways.join(", or "),
        };
        session.printer.print(&format!("{node} can be fenced by {ways}"));
        for trouble in &verdict.troubles {
            session.printer.print(&format!("    {trouble}"));
        }
    }
    Ok(())
}

/// Resets one node after the other, each when the one before is back.
pub(crate) fn for_real(session: &mut Session, nodes: &[String], own: &str) -> Outcome {
    for node in nodes.iter().filter(|node| *node != own) {
        let question = format!("Reset {node} now, without a clean stop of what runs there");
        if !session.ask(&question) {
            return Err("fence-test: not done without a confirmation (-F or -y)".into());
        }
        let line = Progress::begin(&session.printer, format!("{node} is being fenced"));
        let request =
            FenceRequest { node: node.clone(), action: "reboot".into(), ..FenceRequest::default() };
        session.access.fence(&request)?;
        line.say(format!("{node} is off; waiting until it is back"));
        let end = Instant::now() + BACK;
        loop {
            let members = session.access.state(None)?.members;
            if members.iter().any(|m| m.name == *node && m.online && !m.pending) {
                break;
            }
            if Instant::now() > end {
                return Err(Failure::from(format!(
                    "{node} was fenced and is not back after {} s",
                    BACK.as_secs()
                )));
            }
            std::thread::sleep(LOOK);
        }
        drop(line);
        session.printer.print(&format!("{node} was fenced and is back"));
    }
    if nodes.iter().any(|node| node == own) {
        session.note(format!(
            "{own} is this node: run 'crm cluster fence-test --for-real {own}' on another"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A device with the nodes that it knows, or why it cannot be used.
    fn survey(device: &str, hosts: &[&str], trouble: &str) -> Survey {
        let hosts = hosts.iter().map(ToString::to_string).collect();
        Survey { device: device.into(), hosts, trouble: trouble.into(), ..Survey::default() }
    }

    fn heard(devices: Vec<Survey>, levels: &[&[&str]]) -> Surveys {
        let level = |devices: &&[&str]| devices.iter().map(ToString::to_string).collect();
        let levels = [("n2".into(), levels.iter().map(level).collect())].into();
        Surveys { devices, levels, watchdog: false }
    }

    #[test]
    fn a_node_needs_somebody_else_who_can_switch_it_off() {
        let devices = vec![survey("a", &["n1", "n2"], ""), survey("b", &["n1"], "")];
        let answers: Answers = [
            ("n1".into(), heard(devices, &[])),
            ("n2".into(), heard(vec![survey("a", &[], "login denied")], &[])),
        ]
        .into();
        let verdict = judge(&answers, "n2");
        assert_eq!((verdict.ways, verdict.troubles.len()), (vec!["a (from n1)".into()], 0));
        // What n1 could do to itself is worth nothing.
        let verdict = judge(&answers, "n1");
        assert_eq!(verdict.ways, [""; 0]);
        assert_eq!(verdict.troubles, ["a from n2: login denied"]);
    }

    #[test]
    fn the_devices_of_a_level_are_needed_together() {
        let ways = |b: &[&str]| {
            let devices =
                vec![survey("a", &["n2"], ""), survey("b", b, ""), survey("d", &["n2"], "")];
            judge(&[("n1".into(), heard(devices, &[&["a", "b"], &["c"]]))].into(), "n2").ways
        };
        assert_eq!(ways(&["n2"]), ["a (from n1) with b (from n1)"]);
        assert_eq!(ways(&[]), [""; 0]);
    }
}
