//! What the cluster would do: the scheduler asked about a configuration that is not in force, or
//! about an event that did not happen.

pub mod environment;
pub mod forecast;
pub mod outlook;

use std::cell::OnceCell;
use std::ops::Deref;
use std::time::{SystemTime, UNIX_EPOCH};

use crm_core::cib::{Element, upgrade};
use crm_core::explain::{self, Reason};
use crm_core::model::status::{StatusMut, planning, remote_state};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{ActionIx, Cluster, NodeIx, Role, RscIx};
use crm_core::scheduler::{self, Input, Plan, Recorded};
use crm_core::transition::{AgentRef, Injections, inject, simulate};
use crm_language::configuration::Configuration;
use serde::Serialize;

use crate::problems::Attachment;
use crate::summary::{Line, RscLine, summary};

/// Why there is no prediction.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The schema of the CIB is unknown.
    #[error(transparent)]
    Schema(#[from] crm_core::cib::UpgradeError),
    /// The question names a node or resource that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// An event or an action cannot be applied to the CIB.
    #[error("simulate: {0}")]
    Simulation(String),
}

/// One thing that would happen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Effect {
    /// `start`, `stop`, `move`, `restart`, `fence (reboot)`, ...
    pub action: String,
    /// The resource or the node.
    pub subject: String,
    /// Where: a node, or from which to which, with roles if there are some.
    pub place: String,
    /// It is needed and cannot be done now.
    pub blocked: bool,
    /// Something that runs would be touched.
    pub disturbs: bool,
    /// Why, from the nearest reason to the event.
    pub because: Vec<Reason>,
}

impl Effect {
    /// True if both are the same thing, whatever the reasons are.
    fn is_like(&self, other: &Effect) -> bool {
        let what = |e: &Effect| (e.action.clone(), e.subject.clone(), e.place.clone(), e.blocked);
        what(self) == what(other)
    }
}

/// Effects as lines, each with its reasons below it; those with the same reasons share them.
pub fn write(effects: &[Effect], out: &mut String) {
    if effects.is_empty() {
        out.push_str("  nothing\n");
    }
    let wide = |of: fn(&Effect) -> &str| effects.iter().map(|e| of(e).len()).max().unwrap_or(0);
    let (verbs, subjects) = (wide(|e| &e.action), wide(|e| &e.subject));
    for (at, effect) in effects.iter().enumerate() {
        let Effect { action, subject, place, .. } = effect;
        let line = format!("  {action:verbs$}  {subject:subjects$}  {place}");
        out.push_str(line.trim_end());
        out.push_str(if effect.blocked { "  cannot be done now\n" } else { "\n" });
        if effects.get(at + 1).is_some_and(|next| next.because == effect.because) {
            continue;
        }
        for reason in &effect.because {
            out.push_str(&format!("      because {reason}\n"));
        }
    }
}

/// The time, in seconds since 1970.
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// A `cib` document with another configuration, in a form the scheduler reads.
///
/// # Errors
/// The document is of a schema that nobody knows.
pub fn document(base: &Element, configuration: &Element) -> Result<Element, Error> {
    let mut cib = base.clone();
    cib.retain(|c| c.name() != "configuration");
    let child = crm_core::cib::Child::Element(configuration.clone().into());
    cib.nodes_mut().insert(0, child);
    cib.child_or_insert("status");
    Ok(upgrade(&cib)?)
}

/// A `cib` document that several questions are asked about: the histories in its status, the bulk of it,
/// are read once.
pub struct Snapshot {
    cib: Element,
    recorded: OnceCell<Recorded>,
}

impl Snapshot {
    /// Nothing is read before the first question.
    pub fn new(cib: Element) -> Snapshot {
        Snapshot { cib, recorded: OnceCell::new() }
    }

    fn recorded(&self) -> &Recorded {
        self.recorded.get_or_init(|| Recorded::of(&self.cib))
    }
}

impl Deref for Snapshot {
    type Target = Element;

    fn deref(&self) -> &Element {
        &self.cib
    }
}

/// A status that somebody tries the configuration with.
pub struct Trial {
    /// Where it comes from.
    pub origin: String,
    /// A document with it; its configuration is not used.
    pub cib: Element,
    /// What was changed in it, in words.
    pub changes: Vec<String>,
}

/// Like the daemon's plans, those of a forecast do not count on remote nodes that have yet to answer.
fn without_awaited(cib: &Element) -> Element {
    let mut cib = cib.clone();
    planning::keep_awaited_stopped(&mut cib);
    cib
}

/// Lets the awaited remote nodes answer that are supposed to come up. Returns the other injections.
fn end_waiting(cib: &mut Element, injections: &Injections) -> Injections {
    let mut rest = injections.clone();
    rest.nodes_up.retain(|name| {
        let is_awaited = remote_state::find(cib, name).is_some_and(|state| state.is_awaited());
        if is_awaited {
            StatusMut::new(cib).remote(name).set_awaited(false);
        }
        !is_awaited
    });
    rest
}

fn decide(cib: &Element, recorded: &Recorded) -> scheduler::Schedule {
    decide_as_given(&without_awaited(cib), recorded)
}

fn decide_as_given(cib: &Element, recorded: &Recorded) -> scheduler::Schedule {
    let input = Input {
        recorded: Some(recorded),
        record: true,
        show_scores: false,
        ..Input::new(cib, Moment { epoch: now(), offset: 0 })
    };
    scheduler::schedule(&input)
}

/// The cluster as the status has it, nothing decided.
///
/// # Errors
/// See [`document`].
pub fn as_it_is(base: &Element) -> Result<Cluster, Error> {
    let configuration = base.child("configuration").cloned();
    let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
    let cib = document(base, &configuration)?;
    Ok(scheduler::status(&Input::new(&cib, Moment { epoch: now(), offset: 0 })))
}

/// Everything that a scheduled cluster would do.
fn effects(plan: &Plan) -> Vec<Effect> {
    let because = |action: Option<ActionIx>| {
        action.map_or_else(Vec::new, |ix| explain::action(plan, ix).because)
    };
    let effect = |line: &Line| match line {
        Line::Node(line) => Effect {
            action: line.task.to_lowercase(),
            subject: line.node.clone(),
            place: String::new(),
            blocked: false,
            disturbs: true,
            because: because(Some(line.action)),
        },
        Line::Resource(line) => Effect {
            action: line.verb.to_lowercase(),
            subject: line.resource.clone(),
            place: line.details.clone(),
            blocked: line.blocked,
            disturbs: disturbs(line),
            because: because(line.action),
        },
    };
    summary(plan).lines.iter().map(effect).collect()
}

/// What is only started or promoted was not in use.
fn disturbs(line: &RscLine) -> bool {
    !matches!(line.verb, "Start" | "Promote")
}

/// What a change of the configuration would cause beyond what is going to happen anyway.
///
/// # Errors
/// See [`document`].
pub fn of_change(base: &Snapshot, new: &Configuration) -> Result<Vec<Effect>, Error> {
    let old = base.child("configuration").cloned();
    let old = old.unwrap_or_else(|| Element::new("configuration"));
    let foreseen = |configuration: &Element| {
        let cib = document(base, configuration)?;
        Ok::<_, Error>(effects(&decide(&cib, base.recorded()).plan))
    };
    let (before, mut after) = (foreseen(&old)?, foreseen(new.root())?);
    after.retain(|effect| !before.iter().any(|other| other.is_like(effect)));
    Ok(after)
}

/// An event to pretend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Nodes fail.
    NodeLoss(Vec<String>),
    /// Nodes come up.
    NodeUp(Vec<String>),
    /// A resource fails on a node.
    Failure(String, String),
    /// The partition loses quorum.
    QuorumLoss,
}

/// Where everything runs: (resource, nodes).
pub type Placement = Vec<(String, String)>;

/// What would come of an event.
pub struct Outcome {
    /// What would happen.
    pub effects: Vec<Effect>,
    /// Where everything runs now.
    pub before: Placement,
    /// Where everything would run after it.
    pub after: Placement,
}

/// Pretends an event.
///
/// # Errors
/// A node or resource that nobody knows.
pub fn pretend(base: &Snapshot, event: &Event) -> Result<Outcome, Error> {
    let configuration = base.child("configuration").cloned();
    let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
    let mut cib = document(base, &configuration)?;
    let at = now();
    // An event changes the histories of few nodes. The others are read once.
    let recorded = base.recorded();
    let as_it_is = |cib: &Element| {
        let moment = Moment { epoch: at, offset: 0 };
        let input = Input { recorded: Some(recorded), ..Input::new(cib, moment) };
        placement(&scheduler::status(&input))
    };
    let before = as_it_is(&cib);
    let mut injections = Injections::default();
    match event {
        Event::NodeLoss(nodes) => injections.nodes_fail = nodes.clone(),
        Event::NodeUp(nodes) => injections.nodes_up = nodes.clone(),
        Event::Failure(resource, node) => {
            let interval = monitor_interval(&cib, resource);
            injections.operations = vec![format!("{resource}_monitor_{interval}@{node}=1")];
        }
        Event::QuorumLoss => injections.quorum = Some("false".into()),
    }
    let injections = end_waiting(&mut cib, &injections);
    let agents = agents(&cib);
    let agent_of = |id: &str| agents.iter().find(|(n, _)| n == id).map(|(_, a)| a.clone());
    inject(&mut cib, &injections, &agent_of, at).map_err(|e| Error::Simulation(e.to_string()))?;
    let schedule = decide(&cib, recorded);
    let effects = effects(&schedule.plan);
    let missing = injections.missing();
    let known = |name: &str| schedule.plan.named(name).is_some();
    simulate(&schedule.graph, &mut cib, &known, &[], missing, at)
        .map_err(|e| Error::Simulation(e.to_string()))?;
    let after = as_it_is(&cib);
    Ok(Outcome { effects, before, after })
}

/// The interval of the monitor that would find a failure, in milliseconds. A resource without one is
/// looked at now and then, as if it had one.
fn monitor_interval(cib: &Element, resource: &str) -> u64 {
    let configuration = Configuration::new(cib);
    let id = resource.split_once(':').map_or(resource, |(id, _)| id);
    let element = configuration.find_resource(id).and_then(|o| configuration.resolved(o.element));
    let operations = element.iter().flat_map(Element::descendants).filter(|e| e.name() == "op");
    let monitors = operations.filter(|o| o.attr("name") == Some("monitor"));
    let interval = |o: &Element| crm_core::scalar::milliseconds(o.attr("interval")?);
    monitors.filter_map(interval).find(|i| *i > 0).unwrap_or(10_000)
}

/// The agent of every primitive of a document.
pub fn agents(cib: &Element) -> Vec<(String, AgentRef)> {
    let configuration = Configuration::new(cib);
    let objects = configuration.objects();
    objects
        .iter()
        .filter(|o| o.kind == crm_language::Kind::Primitive)
        .filter_map(|o| {
            let e = configuration.resolved(o.element)?;
            let agent = AgentRef {
                class: e.attr("class").unwrap_or_default().into(),
                provider: e.attr("provider").map(Into::into),
                kind: e.attr("type").unwrap_or_default().into(),
            };
            Some((o.id.to_string(), agent))
        })
        .collect()
}

fn placement(cluster: &Cluster) -> Placement {
    let mut out = Vec::new();
    for resource in &cluster.resources {
        if !resource.is_primitive() || resource.orphan {
            continue;
        }
        let nodes: Vec<&str> = resource.active_on.iter().map(|&n| &*cluster[n].name).collect();
        let role = if resource.role == Role::Promoted { " (promoted)" } else { "" };
        let place =
            if nodes.is_empty() { "-".to_string() } else { format!("{}{role}", nodes.join(", ")) };
        out.push((resource.id.to_string(), place));
    }
    out
}

/// Why a resource is where it is, on all nodes or on one, or a node in its state; text, and the
/// same as JSON. A connection and its node have one name: `of_node` asks for the node.
///
/// # Errors
/// Nobody knows the name; see [`document`].
pub fn why(
    base: &Snapshot,
    name: &str,
    on: Option<&str>,
    of_node: bool,
) -> Result<(String, serde_json::Value), Error> {
    let configuration = base.child("configuration").cloned();
    let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
    let cib = document(base, &configuration)?;
    // The connection of an awaited node is not disabled, so it is explained as it will be once the node answers.
    let is_awaited = planning::awaited(&cib).any(|node| node == name);
    let plan = if is_awaited { decide_as_given } else { decide }(&cib, base.recorded()).plan;
    let was_fenced = find_node(&plan, name).is_some_and(|node| plan[node].remote_was_fenced);
    let awaited = match (is_awaited, was_fenced) {
        (true, true) => {
            "It has been fenced, and is connected again as soon as it answers. The plan for then:\n"
        }
        (true, false) => {
            "It is connected again once it is known to be clean and answers. The plan for then:\n"
        }
        (false, _) => "",
    };
    let json = |r: Result<serde_json::Value, serde_json::Error>| r.unwrap_or_default();
    // For a remote node, how it is attached comes first.
    let attachment = find_node(&plan, name).and_then(|node| Attachment::of(&plan, node));
    let with_attachment = |text: String, mut json: serde_json::Value| {
        let (Some(attachment), Some(fields)) = (&attachment, json.as_object_mut()) else {
            return Ok((text, json));
        };
        fields.insert("remote".into(), serde_json::json!(attachment));
        Ok((format!("{name} is {attachment}\n{awaited}{text}"), json))
    };
    if let Some(rsc) = find_resource(&plan, name).filter(|_| !of_node) {
        let mut report = explain::resource(&plan, rsc);
        if let Some(node) = on {
            let Some(node) = find_node(&plan, node) else {
                return Err(Error::NotFound(format!("why: there is no node {node}")));
            };
            report = report.on_node(&plan[node].name);
        }
        return with_attachment(report.to_string(), json(serde_json::to_value(&report)));
    }
    if let Some(node) = find_node(&plan, name) {
        let report = explain::node(&plan, node);
        return with_attachment(report.to_string(), json(serde_json::to_value(&report)));
    }
    let kind = if of_node { "node" } else { "resource or node" };
    Err(Error::NotFound(format!("why: {name} not found: there is no such {kind}")))
}

/// A resource by its id. What is configured in a clone or bundle has only instances: it is the whole.
fn find_resource(cluster: &Cluster, name: &str) -> Option<RscIx> {
    cluster.resource(name).or_else(|| {
        let instance = cluster.all_resources().find(|r| *cluster[*r].xml_id == *name)?;
        std::iter::successors(Some(instance), |r| cluster[*r].parent).last()
    })
}

fn find_node(cluster: &Cluster, name: &str) -> Option<NodeIx> {
    cluster.node_order.iter().copied().find(|&n| &*cluster[n].name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_a_clone_is_explained_by_its_own_name() {
        let cib = crm_core::cib::parse(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes>\
             <node id='1' uname='n1'/></nodes><resources><clone id='c'><group id='g'>\
             <primitive id='d' class='ocf' provider='heartbeat' type='Dummy'/></group></clone>\
             </resources><constraints/></configuration><status/></cib>",
        )
        .unwrap();
        let cib = Snapshot { cib, recorded: OnceCell::new() };
        for name in ["c", "g", "d"] {
            let (text, _) = why(&cib, name, None, false).unwrap();
            assert!(text.starts_with("c: "), "{name}: {text}");
        }
        assert!(why(&cib, "e", None, false).is_err() && why(&cib, "d", None, true).is_err());
    }

    #[test]
    fn nothing_is_said_to_start_on_a_remote_node_that_does_not_answer() {
        let text = "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config>\
             <cluster_property_set id='p'><nvpair id='f' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes><resources>\
             <primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>\
             <primitive id='d' class='ocf' provider='heartbeat' type='Dummy'/></resources><constraints>\
             <rsc_location id='l' rsc='d' node='r1' score='100'/></constraints></configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
             <node_state id='r1' uname='r1' remote_node='true' connection_state='fenced' awaited='true'/>\
             </status></cib>";
        let explain = |text: &str, name| {
            let cib = Snapshot::new(crm_core::cib::parse(text).unwrap());
            why(&cib, name, None, false).unwrap().0
        };
        let verdict = |text: &str| explain(text, "d").lines().next().unwrap().to_string();
        assert!(verdict(text).contains("n1"), "{}", verdict(text));
        assert!(verdict(&text.replace(" awaited='true'", "")).contains("r1"));
        assert!(explain(text, "r1").contains("The plan for then"));
        let base = Snapshot::new(crm_core::cib::parse(text).unwrap());
        let after = pretend(&base, &Event::NodeUp(vec!["r1".into()])).unwrap().after;
        assert!(after.contains(&("d".into(), "r1".into())), "{after:?}");
    }
}
