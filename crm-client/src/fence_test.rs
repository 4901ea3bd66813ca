//! Whether every node could be fenced. The members query their fence devices, and nothing is switched.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::proto::FileCopy;
use crm_api::topic::Topic;
use crm_lrm::Survey;
use crm_lrm::fencing::Surveys;
use schemars::JsonSchema;
use serde::Serialize;

use crate::access::{Access, Result};

/// What each node has heard from the devices that it may run.
type Answers = BTreeMap<String, Surveys>;

/// How a node could be fenced.
#[derive(Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "FenceVerdict")]
pub struct Verdict {
    /// The target.
    pub node: String,
    /// Each way to do it: the devices that have to work together, and from where each works.
    #[serde(rename = "by")]
    pub ways: Vec<String>,
    /// Why other ways do not work.
    pub troubles: Vec<String>,
}

/// What a test is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The verdicts are the result. A device that is disproved for a node does not count for it.
    Report,
    /// The nodes are fenced next. Such a device counts, because only a fencing can prove its repair.
    Drill,
}

/// The result of a test.
#[derive(Debug)]
pub struct FenceTest {
    /// One for each target.
    pub verdicts: Vec<Verdict>,
    /// The members that have not queried their devices, each with the reason.
    pub silent: Vec<(String, String)>,
    /// The devices that do not name their nodes, and are asked for them.
    pub nameless: Vec<String>,
    /// The devices that the fencing topology leaves out.
    pub unused: Vec<String>,
}

impl FenceTest {
    /// Tests the fencing of these nodes.
    ///
    /// # Errors
    /// The daemon cannot be asked, or refuses.
    pub fn run(access: &mut dyn Access, nodes: &[String], purpose: Purpose) -> Result<FenceTest> {
        let (answers, silent) = read(access.query_nodes(&Topic::FenceDevices, &[])?);
        let verdicts = nodes.iter().map(|node| judge(&answers, node, purpose)).collect();
        Ok(FenceTest {
            verdicts,
            silent,
            nameless: nameless(&answers),
            unused: unused(&answers, nodes),
        })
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

/// Devices that are in no level, if all of these nodes have levels.
fn unused(answers: &Answers, nodes: &[String]) -> Vec<String> {
    let Some(Surveys { levels, .. }) = answers.values().next() else { return Vec::new() };
    if nodes.iter().any(|node| levels.get(node).is_none_or(Vec::is_empty)) {
        return Vec::new();
    }
    let all = answers.values().flat_map(|heard| &heard.devices).map(|survey| &survey.device);
    let left_out =
        all.filter(|device| !levels.values().flatten().flatten().any(|it| it == *device));
    left_out.cloned().collect::<BTreeSet<_>>().into_iter().collect()
}

/// Who could switch a node off: all devices of one of its levels together, or without levels any device.
/// None of them helps if only the node itself can ask it.
fn judge(answers: &Answers, node: &str, purpose: Purpose) -> Verdict {
    let is_able = |survey: &Survey| {
        let is_disproved = survey.disproved.iter().any(|host| host == node);
        survey.hosts.iter().any(|host| host == node) && (!is_disproved || purpose == Purpose::Drill)
    };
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
    let mut verdict = Verdict { node: node.into(), ..Verdict::default() };
    for level in levels {
        let mut way = Vec::new();
        for device in &level {
            let asked: Vec<(&String, &Survey)> =
                others().filter(|(_, survey)| survey.device == *device).collect();
            let able = asked.iter().filter(|(_, survey)| is_able(survey));
            let able: Vec<&str> = able.map(|(from, _)| from.as_str()).collect();
            if !able.is_empty() {
                way.push(format!("{device} (from {})", able.join(", ")));
            }
            for (from, survey) in asked {
                let trouble = Some(&survey.trouble).filter(|trouble| !trouble.is_empty());
                let doubt = survey.doubt_about(node).map(|reason| format!("{node}: {reason}"));
                for why in trouble.into_iter().chain(&doubt) {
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
        let verdict = judge(&answers, "n2", Purpose::Report);
        assert_eq!((verdict.ways, verdict.troubles.len()), (vec!["a (from n1)".into()], 0));
        // What n1 could do to itself is worth nothing.
        let verdict = judge(&answers, "n1", Purpose::Report);
        assert_eq!(verdict.ways, [""; 0]);
        assert_eq!(verdict.troubles, ["a from n2: login denied"]);
    }

    #[test]
    fn a_disproved_device_counts_only_for_a_drill() {
        let failed = Survey { disproved: vec!["n2".into()], ..survey("a", &["n2", "n3"], "") };
        let answers: Answers = [("n1".into(), heard(vec![failed], &[]))].into();

        assert_eq!(judge(&answers, "n2", Purpose::Report).ways, [""; 0]);
        assert_eq!(judge(&answers, "n2", Purpose::Drill).ways, ["a (from n1)"]);
        assert_eq!(judge(&answers, "n3", Purpose::Report).ways, ["a (from n1)"]);
    }

    #[test]
    fn a_device_in_no_level_is_named() {
        let devices = vec![survey("a", &["n2"], ""), survey("b", &["n2"], "")];
        let answers: Answers = [("n1".into(), heard(devices, &[&["a"]]))].into();
        assert_eq!(unused(&answers, &["n2".into()]), ["b"]);
        assert_eq!(unused(&answers, &["n1".into(), "n2".into()]), [""; 0]);
    }

    #[test]
    fn the_devices_of_a_level_are_needed_together() {
        let ways = |b: &[&str]| {
            let devices =
                vec![survey("a", &["n2"], ""), survey("b", b, ""), survey("d", &["n2"], "")];
            judge(
                &[("n1".into(), heard(devices, &[&["a", "b"], &["c"]]))].into(),
                "n2",
                Purpose::Report,
            )
            .ways
        };
        assert_eq!(ways(&["n2"]), ["a (from n1) with b (from n1)"]);
        assert_eq!(ways(&[]), [""; 0]);
    }
}
