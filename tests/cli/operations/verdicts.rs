//! Over random cluster states: all views of health agree, and a resource that is down is always among the problems.

use std::collections::BTreeSet;

use crm_api::trouble::Trouble;
use serde_json::Value;

use super::cluster::{Found, Layout, Node, Running, pairs, primitive, with_promoted_monitor};

/// The problems of a cluster, after checking that every command reports the same ones.
pub fn agreed(cluster: &Running) -> Vec<Value> {
    let listed = cluster.run("status --json").json()["troubles"].clone();
    let problems = listed.as_array().unwrap().clone();
    let field =
        |problem: &Value, name: &str| problem[name].as_str().unwrap_or_default().to_string();
    let count = |severity: &str| problems.iter().filter(|p| p["severity"] == severity).count();

    let health = cluster.run("cluster health --json");
    assert_eq!(health.json()["problems"], listed);
    let is_ok = count("critical") + count("warning") == 0;
    assert_eq!((&health.json()["healthy"], health.status), (&Value::from(is_ok), u8::from(!is_ok)));
    let strict = cluster.run("cluster health --fail-on notice");
    assert_eq!(strict.status, u8::from(!problems.is_empty()));
    let outage = cluster.run("cluster health --fail-on critical");
    assert_eq!(outage.status, u8::from(count("critical") > 0), "{}", outage.text);

    let status = cluster.run("status").text;
    assert_eq!(status.contains("No problems."), problems.is_empty(), "{status}");
    for problem in &problems {
        let text = field(problem, "text");
        assert!(status.contains(&text) && outage.text.contains(&text), "{text}");
        let steps = problem["steps"].as_array().unwrap();
        assert!(steps.iter().any(|step| step["command"].is_string()), "no next command: {problem}");
        for step in steps {
            super::advice::check_step(&serde_json::from_value(step.clone()).unwrap());
        }
    }

    let simple = cluster.run("status simple");
    let verdict = if is_ok { "CLUSTER OK: " } else { "CLUSTER WARN: " };
    assert!(simple.text.starts_with(verdict) && simple.text.lines().count() == 1, "{simple:?}");
    assert_eq!(simple.status, u8::from(!is_ok));

    if cluster.state.is_some() {
        let metrics = cluster.run("metrics").text;
        let has = |line: String| assert!(metrics.lines().any(|l| l == line), "{line}\n{metrics}");
        has(format!("crm_troubles {}", problems.len()));
        for severity in ["critical", "warning", "notice"] {
            has(format!("crm_problems{{severity=\"{severity}\"}} {}", count(severity)));
        }
        let series = |p: &Value| {
            let [code, severity, subject] = ["code", "severity", "subject"].map(|n| field(p, n));
            format!("crm_problem{{code=\"{code}\",severity=\"{severity}\",subject=\"{subject}\"}}")
        };
        let wanted: BTreeSet<String> = problems.iter().map(series).collect();
        let exported = metrics.lines().filter(|line| line.starts_with("crm_problem{"));
        let mut exported: Vec<&str> = exported.map(|l| l.rsplit_once(' ').unwrap().0).collect();
        exported.sort_unstable();
        assert_eq!(exported, wanted.iter().map(String::as_str).collect::<Vec<_>>());
    }
    problems
}

/// SplitMix64.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % bound as u64).unwrap()
    }

    fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

/// A random cluster, and the primitives that are enabled in it.
fn random(dice: &mut Dice) -> (Layout, Vec<String>) {
    use Found::{MonitorFailed, NotProbed, Promoted, StartFailed, Started, StopFailed, Stopped};
    // Some clusters are left nearly undisturbed, so that healthy ones occur too.
    let rarity = dice.pick(&[3, 6, 40]);
    let mut layout = Layout { nodes: vec![Node::Online; 1 + dice.below(4)], ..Layout::default() };
    for node in layout.nodes.iter_mut().skip(1) {
        if dice.one_in(rarity) {
            *node = dice.pick(&[Node::Standby, Node::Offline, Node::Unreachable]);
        }
    }
    if dice.one_in(2 * rarity) {
        layout.nodes[0] = Node::Standby;
    }
    for property in
        [("stonith-enabled", "false"), ("maintenance-mode", "true"), ("symmetric-cluster", "false")]
    {
        if dice.one_in(3 * rarity) {
            layout.properties.push(property);
        }
    }
    let count = layout.nodes.len();
    let mut enabled = Vec::new();
    if !dice.one_in(3 * rarity) {
        layout.resources += &primitive("power", "");
        layout.set("power", &[&[Started], &[Stopped; 3][..count - 1]].concat());
    }
    for number in 0..=dice.below(3) {
        let top = format!("top{number}");
        let (is_group, shape) = (dice.one_in(2), dice.pick(&["plain", "clone", "promotable"]));
        let is_disabled = dice.one_in(8);
        let ids: Vec<String> =
            (0..=usize::from(is_group)).map(|n| format!("r{number}{n}")).collect();
        let role = pairs("meta_attributes", &ids[0], &[("target-role", "Stopped")]);
        let own = |id: &String| match is_disabled {
            true => primitive(id, &role.replace(&ids[0], id)),
            false => primitive(id, ""),
        };
        let mut xml: String = ids.iter().map(own).collect();
        if is_group {
            xml = format!("<group id='g{number}'>{xml}</group>");
        }
        if shape != "plain" {
            let promotable = [("promotable", if shape == "clone" { "false" } else { "true" })];
            xml = format!(
                "<clone id='{top}'>{}{xml}</clone>",
                pairs("meta_attributes", &top, &promotable)
            );
        }
        if shape == "promotable" {
            xml = ids.iter().fold(xml, |xml, id| with_promoted_monitor(&xml, id));
        }
        layout.resources += &xml;
        let home = dice.below(count);
        for id in &ids {
            let state = |node| match (dice.one_in(rarity), shape) {
                (true, _) => dice.pick(&[
                    NotProbed,
                    Stopped,
                    Stopped,
                    StartFailed,
                    MonitorFailed,
                    StopFailed,
                ]),
                (false, "promotable") if node == home => Promoted,
                (false, "plain") if node != home => Stopped,
                (false, _) => Started,
            };
            let states: Vec<Found> = (0..count).map(state).collect();
            layout.set(id, &states);
            if dice.one_in(2 * rarity) && shape == "plain" {
                let node = 1 + dice.below(count);
                layout.constraints += &format!(
                    "<rsc_location id='ban-{id}' rsc='{id}' node='n{node}' score='-INFINITY'/>"
                );
            }
        }
        enabled.extend(ids.into_iter().filter(|_| !is_disabled));
    }
    (layout, enabled)
}

#[test]
fn all_views_agree_and_no_outage_is_missed() {
    let (mut healthy, mut outages, mut codes) = (0, 0, BTreeSet::new());
    for seed in 0..200 {
        let mut dice = Dice(seed);
        let (layout, enabled) = random(&mut dice);
        let mut cluster = layout.cluster();
        if dice.one_in(12) {
            cluster.state().quorate = false;
            cluster.cib.set_attr("have-quorum", "0");
        }
        if dice.one_in(8) {
            let (node, error) = (|| "n1".to_string(), || "a | b".to_string());
            let troubles = [
                Trouble::Disk { node: node(), error: error() },
                Trouble::CannotBeFenced { node: node(), error: error() },
                Trouble::Hangs { node: node() },
                Trouble::FencingOff,
            ];
            cluster.state().add_trouble(dice.pick(&troubles.each_ref()));
        }
        let problems = std::panic::catch_unwind(|| agreed(&cluster));
        let problems = problems.unwrap_or_else(|_| panic!("seed {seed}: {layout:#?}"));
        // The expectation comes from the layout alone, not from the scheduler.
        let is_paused = layout.properties.contains(&("maintenance-mode", "true"));
        for (id, states) in layout.found.iter().filter(|(id, _)| enabled.contains(id)) {
            let works = states.iter().zip(&layout.nodes).any(|(state, node)| {
                matches!(state, Found::Started | Found::Promoted)
                    && matches!(node, Node::Online | Node::Standby)
            });
            let is_listed = problems.iter().any(|problem| {
                problem["subject"] == **id
                    && problem["code"] != "operation-failed"
                    && (is_paused || problem["severity"] != "notice")
            });
            assert!(works || is_listed, "seed {seed}: {id} is down: {problems:#?}\n{layout:#?}");
            outages += usize::from(!works);
        }
        healthy += usize::from(problems.is_empty());
        codes.extend(problems.iter().map(|problem| problem["code"].to_string()));
    }
    assert!(healthy >= 15 && outages >= 50 && codes.len() >= 15, "{healthy} {outages} {codes:?}");
}
