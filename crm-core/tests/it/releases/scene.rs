//! Small clusters, and what the scheduler makes of them. Attributes and pairs are written `name=value name=value`.

use std::fmt::Debug;

use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Release, Resource, Role, RscIx, View};
use crm_core::scheduler::{Input, Schedule, schedule};

/// The time of every scene, in seconds of the epoch.
const NOW: i64 = 10_000;
/// The digest of an operation without parameters.
const NO_PARAMETERS: &str = "f2317cad3d54cec5d7d7aa7d0bf35cf8";

fn split(words: &str) -> impl Iterator<Item = (&str, &str)> {
    words.split_whitespace().filter_map(|word| word.split_once('='))
}

fn set_all(element: &mut Element, attributes: &str) {
    split(attributes).for_each(|(name, value)| element.set_attr(name, value));
}

pub fn element(tag: &'static str, attributes: &str) -> Element {
    let mut element = Element::new(tag);
    set_all(&mut element, attributes);
    element
}

/// A set of name/value pairs.
pub fn pairs(tag: &'static str, words: &str) -> Element {
    let pair = |(name, value)| Element::new("nvpair").with("name", name).with("value", value);
    split(words).map(pair).fold(Element::new(tag), Element::with_child)
}

pub fn primitive(id: &str, meta: &str) -> Element {
    element("primitive", &format!("id={id} class=ocf provider=test type=Agent"))
        .with_child(pairs("meta_attributes", meta))
}

/// A primitive with one configured operation.
pub fn with_operation(id: &str, op: Element) -> Element {
    primitive(id, "").with_child(Element::new("operations").with_child(op))
}

pub fn group(id: &str, meta: &str, members: &str) -> Element {
    let group = Element::new("group").with("id", id).with_child(pairs("meta_attributes", meta));
    members.split(' ').map(|member| primitive(member, "")).fold(group, Element::with_child)
}

pub fn clone(id: &str, meta: &str, inner: Element) -> Element {
    Element::new("clone")
        .with("id", id)
        .with_child(pairs("meta_attributes", meta))
        .with_child(inner)
}

/// A bundle whose containers are called `ID-podman-0` and so on.
pub fn bundle(id: &str, containers: &str, inner: Option<Element>) -> Element {
    let bundle = Element::new("bundle")
        .with("id", id)
        .with_child(element("podman", &format!("image=i {containers}")))
        .with_child(element("network", "control-port=3121"));
    inner.into_iter().fold(bundle, Element::with_child)
}

/// A set of resources in a constraint.
pub fn set(attributes: &str, members: &str) -> Element {
    let members = members.split(' ').map(|id| Element::new("resource_ref").with("id", id));
    members.fold(element("resource_set", attributes), Element::with_child)
}

/// A rule that holds on one node.
pub fn rule_for(node: &str, attributes: &str) -> Element {
    let test = element("expression", &format!("id=e attribute=#uname operation=eq value={node}"));
    element("rule", &format!("id=r {attributes}")).with_child(test)
}

/// A cluster of the online nodes `n1`, `n2` and so on, with quorum, and without fencing or probes.
pub struct Scene {
    cib: Element,
    calls: u32,
}

impl Scene {
    pub fn new(nodes: u32, options: &str, resources: impl IntoIterator<Item = Element>) -> Scene {
        let options = format!("{options} stonith-enabled=false enable-startup-probes=false");
        let (mut members, mut status) = (Element::new("nodes"), Element::new("status"));
        for node in 1..=nodes {
            let name = format!("id={node} uname=n{node}");
            members.push(element("node", &name));
            let online = format!("{name} in_ccm=true crmd=online join=member expected=member");
            status.push(element("node_state", &online));
        }
        let resources = resources.into_iter().fold(Element::new("resources"), Element::with_child);
        let configuration = Element::new("configuration")
            .with_child(
                Element::new("crm_config").with_child(pairs("cluster_property_set", &options)),
            )
            .with_child(members)
            .with_child(resources)
            .with_child(Element::new("constraints"));
        let cib = element("cib", "have-quorum=1").with_child(configuration).with_child(status);
        Scene { cib, calls: 0 }
    }

    /// Adds a section to the configuration.
    pub fn section(mut self, section: Element) -> Scene {
        self.cib.child_or_insert("configuration").push(section);
        self
    }

    pub fn constraint(mut self, constraint: Element) -> Scene {
        let all = self.cib.child_or_insert("configuration").child_or_insert("constraints");
        let id = format!("c{}", all.children().count());
        all.push(constraint.with("id", id));
        self
    }

    pub fn prefers(self, rsc: &str, node: &str, score: &str) -> Scene {
        self.constraint(element("rsc_location", &format!("rsc={rsc} node={node} score={score}")))
    }

    /// A colocation; `score` may be followed by further attributes.
    pub fn with(self, rsc: &str, primary: &str, score: &str) -> Scene {
        let attributes = format!("rsc={rsc} with-rsc={primary} score={score}");
        self.constraint(element("rsc_colocation", &attributes))
    }

    pub fn order(self, first: &str, then: &str, more: &str) -> Scene {
        self.constraint(element("rsc_order", &format!("first={first} then={then} {more}")))
    }

    /// Changes the configured node with this number.
    pub fn node(mut self, node: usize, change: impl FnOnce(&mut Element)) -> Scene {
        let nodes = self.cib.child_or_insert("configuration").child_or_insert("nodes");
        change(nodes.children_mut().nth(node - 1).unwrap_or_else(|| panic!("no node {node}")));
        self
    }

    pub fn attributes(self, node: usize, words: &str) -> Scene {
        self.node(node, |node| node.push(pairs("instance_attributes", words)))
    }

    fn state_of(&mut self, node: usize) -> &mut Element {
        let state = self.cib.child_or_insert("status").children_mut().nth(node - 1);
        state.unwrap_or_else(|| panic!("no node {node}"))
    }

    /// Replaces the state of a node.
    pub fn state(mut self, node: usize, attributes: &str) -> Scene {
        *self.state_of(node) = element("node_state", &format!("id={node} {attributes}"));
        self
    }

    pub fn transient(mut self, node: usize, pairs: Element) -> Scene {
        self.state_of(node).child_or_insert("transient_attributes").push(pairs);
        self
    }

    /// Records an operation, which is a success unless `more` replaces attributes of its entry.
    pub fn ran(mut self, node: usize, rsc: &str, task: &str, more: &str) -> Scene {
        self.calls += 1;
        let (call, interval) = (self.calls, split(more).find(|(name, _)| *name == "interval"));
        let interval = interval.map_or("0", |(_, value)| value);
        let key = format!("{rsc}_{task}_{interval}");
        let mut entry = element(
            "lrm_rsc_op",
            &format!(
                "id={key} operation_key={key} operation={task} interval=0 call-id={call} rc-code=0 op-status=0 \
                 op-digest={NO_PARAMETERS} last-rc-change={call} transition-key={call}:1:0:00000000-0000-0000-0000-000000000000"
            ),
        );
        set_all(&mut entry, more);
        let agent = match rsc.contains("-podman-") {
            true => "provider=heartbeat type=podman",
            false => "provider=test type=Agent",
        };
        let all = self.state_of(node).child_or_insert("lrm").child_or_insert("lrm_resources");
        if !all.children().any(|history| history.id() == Some(rsc)) {
            all.push(element("lrm_resource", &format!("id={rsc} class=ocf {agent}")));
        }
        if let Some(history) = all.children_mut().find(|history| history.id() == Some(rsc)) {
            history.push(entry);
        }
        self
    }

    pub fn started(self, node: usize, rsc: &str) -> Scene {
        self.ran(node, rsc, "start", "")
    }

    /// Schedules the cluster as a CIB with the feature set of a release.
    pub fn under(&self, release: Release) -> Outcome {
        let text = self.cib.clone().with("crm_feature_set", release.feature_set()).to_string();
        let cib = parse(&text).unwrap_or_else(|error| panic!("{error}"));
        let input = Input::new(&cib, Moment { epoch: NOW, offset: 0 });
        let done = schedule(&Input { show_scores: true, show_utilization: true, ..input });
        Outcome { graph: done.graph.to_element(), done }
    }

    /// Asserts that `observed` is `before` under all releases older than `since`, and `after` under the others.
    #[track_caller]
    pub fn changes<T: PartialEq<U> + Debug, U: Debug + Copy>(
        &self,
        since: Release,
        observed: impl Fn(&Outcome) -> T,
        (before, after): (U, U),
    ) {
        let seen = Release::ALL.map(|release| observed(&self.under(release)));
        assert_eq!(seen, Release::ALL.map(|release| if release < since { before } else { after }));
    }
}

/// The scheduler's result. Actions are named by their key and their node, if they have one: `A_start_0 n1`.
pub struct Outcome {
    pub done: Schedule,
    pub graph: Element,
}

impl Outcome {
    pub fn ix(&self, id: &str) -> RscIx {
        let plan = &self.done.plan;
        plan.resource(id).unwrap_or_else(|| panic!("no resource {id}"))
    }

    /// A resource as it was read.
    pub fn read(&self, id: &str) -> &Resource {
        &self.done.plan.cluster()[self.ix(id)]
    }

    /// The node that a primitive is to run on, or `-`.
    pub fn node(&self, id: &str) -> String {
        let plan = &self.done.plan;
        plan[self.ix(id)].assigned.map_or("-".into(), |node| plan[node].name.to_string())
    }

    /// The final score of a resource on a node, or `-`.
    pub fn score(&self, id: &str, node: &str) -> String {
        let plan = &self.done.plan;
        let score = plan.node_named(node).and_then(|node| plan[self.ix(id)].allowed.score(node));
        score.map_or("-".into(), |score| score.to_string())
    }

    /// The nodes on which instances of a primitive are to be promoted.
    pub fn promoted(&self, id: &str) -> String {
        let plan = &self.done.plan;
        let instances = (0..).map(|number| format!("{id}:{number}"));
        let instances = instances.map_while(|id| Some((plan.resource(&id)?, id)));
        let promoted = instances.filter(|(rsc, _)| plan[*rsc].next_role == Role::Promoted);
        promoted.map(|(_, id)| self.node(&id)).collect::<Vec<_>>().join(" ")
    }

    fn synapse(&self, name: &str) -> Option<&Element> {
        self.graph.children().find(|synapse| holds(synapse.child("action_set"), name).is_some())
    }

    pub fn action(&self, name: &str) -> Option<&Element> {
        holds(self.synapse(name)?.child("action_set"), name)
    }

    pub fn does(&self, name: &str) -> bool {
        self.synapse(name).is_some()
    }

    /// Whether an action has another one among its inputs.
    pub fn waits(&self, name: &str, first: &str) -> bool {
        let synapse = self.synapse(name).unwrap_or_else(|| panic!("no {name} in {}", self.graph));
        holds(synapse.child("inputs"), first).is_some()
    }

    /// A meta-attribute of an action, or `-`.
    pub fn meta(&self, name: &str, meta: &str) -> String {
        let action = self.action(name).unwrap_or_else(|| panic!("no {name} in {}", self.graph));
        let value =
            action.child("attributes").and_then(|all| all.attr(&format!("CRM_meta_{meta}")));
        value.unwrap_or("-").to_owned()
    }
}

fn holds<'a>(part: Option<&'a Element>, name: &str) -> Option<&'a Element> {
    let (key, node) = name.split_once(' ').map_or((name, None), |(key, node)| (key, Some(node)));
    let keyed = |action: &&Element| action.attr("operation_key") == Some(key);
    part?.descendants().filter(keyed).find(|action| action.attr("on_node") == node)
}
