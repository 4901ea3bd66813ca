//! Simulated changes to the status, written as Pacemaker's `crm_simulate` writes them (O-30 to O-37, O-56).
//!
//! They differ from a daemon's in their attribute order, their IDs and their count of status updates, all of which
//! appear in that tool's output. Nodes are addressed by name.

use super::failures::Kind;
use super::history::{self, Agent, entry_ids, recorded_name};
use super::nodes::{self, NodeState, NodeStateMut, Standing};
use super::tickets::{self, Switch};
use super::{QUORUM, SECTION, StatusMut, remote_state, transient, transitions};
use crate::cib::Element;
use crate::cib::attributes::xml_id;
use crate::cib::remote::names_connection;
use crate::scheduler::model::Release;

/// Who made a simulated entry.
const ORIGIN: &str = "crm_simulate";
/// Who made the state of a node that was fenced.
const FENCING_ORIGIN: &str = "simulate_fencing_action";
/// The cluster identity in simulated transition keys.
const NOBODY: &str = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";

/// A node that neither the status section nor the configuration knows. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Node '{0}' is not known; add it to the configuration, or inject it with --node-up")]
pub struct UnknownNode(pub String);

/// A result to record.
#[derive(Clone, Debug)]
pub struct Outcome<'a> {
    /// `start`, `monitor`, ...
    pub task: &'a str,
    /// Milliseconds.
    pub interval_ms: u64,
    /// The exit code.
    pub rc: i32,
    /// The exit code that would be a success.
    pub expected_rc: i32,
    /// What the agent said; recorded if it failed.
    pub exit_reason: &'a str,
    /// Of a notification: `pre` or `post`, and what is announced.
    pub notify: Option<(&'a str, &'a str)>,
    /// Of a migration: source and target.
    pub migration: Option<(&'a str, &'a str)>,
    /// Digest of the parameters, if they are known.
    pub digest: Option<String>,
    /// When, in seconds of the epoch.
    pub time: i64,
}

/// The resource an entry is about.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The name under which it is recorded, unless a record exists.
    pub id: &'a str,
    /// The name by which it is shown; a record of this name is continued before one of `id`.
    pub shown: &'a str,
    /// The name that its operations bear; that of the record if there is none.
    pub operations: Option<&'a str>,
    /// Its agent.
    pub agent: Agent<'a>,
}

/// What happens to a node that is not there yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Missing<'a> {
    /// Whether a node that is not in the section `nodes` is added there, with its name as id: also
    /// a remote node, a guest or the node of a bundle, which is a member from then on.
    pub configure: bool,
    /// The id for a state that has to be made; otherwise it is looked up.
    pub id: Option<&'a str>,
}

/// A CIB whose status is being changed.
#[derive(Debug)]
pub struct StatusEditor<'a> {
    cib: &'a mut Element,
    release: Release,
}

impl<'a> StatusEditor<'a> {
    /// An editor of `cib`, which is the whole document.
    pub fn new(cib: &'a mut Element) -> StatusEditor<'a> {
        StatusEditor { cib, release: Release::default() }
    }

    /// Writes results as that release does.
    #[must_use]
    pub fn like(self, release: Release) -> StatusEditor<'a> {
        StatusEditor { release, ..self }
    }

    /// Whose results are written.
    pub fn release(&self) -> Release {
        self.release
    }

    /// The whole document, to change the configuration.
    pub fn cib(&mut self) -> &mut Element {
        self.cib
    }

    /// Notes a change of the configuration in the version numbers (O-33).
    pub fn configuration_changed(&mut self) {
        bump(self.cib, "epoch");
        self.cib.set_attr("num_updates", "0");
    }

    /// Notes a change of the status in the version numbers.
    pub fn status_changed(&mut self) {
        bump(self.cib, "num_updates");
    }

    fn status(&mut self) -> &mut Element {
        self.cib.child_or_insert(SECTION)
    }

    /// Records the quorum in the user's spelling.
    pub fn set_quorum(&mut self, value: &str) {
        if set_all(self.cib, &[(QUORUM, value)]) {
            self.status_changed();
        }
    }

    /// Changes a ticket, without recording the time of a grant.
    pub fn switch_ticket(&mut self, id: &str, switch: Switch) {
        let (name, value) = switch.pair();
        if tickets::find(self.cib, id).and_then(|ticket| ticket.attribute(name)) != Some(value) {
            StatusMut::new(self.cib).ticket(id).set_attr(name, value);
            self.status_changed();
        }
    }

    /// The state of the node `name`, which is created if it is missing (O-32).
    ///
    /// # Errors
    /// The name is unknown; the document is unchanged.
    pub fn node_state(
        &mut self,
        name: &str,
        missing: Missing<'_>,
    ) -> Result<NodeState<'_>, UnknownNode> {
        self.state_mut(name, missing).map(|state| NodeState(state))
    }

    fn state_mut(&mut self, name: &str, missing: Missing<'_>) -> Result<&mut Element, UnknownNode> {
        let is_node = |e: &Element| e.name() == "node" && e.attr("uname") == Some(name);
        if missing.configure && !self.cib.descendants().any(is_node) {
            let node = Element::new("node").with("id", name).with("uname", name);
            self.cib.child_or_insert("configuration").child_or_insert("nodes").push(node);
            self.configuration_changed();
        }
        let is_it = |e: &Element| e.name() == nodes::TAG && e.attr("uname") == Some(name);
        if self.status().position(is_it).is_none() {
            let id = missing.id.map(String::from).or_else(|| self.known_id(name));
            let id = id.ok_or_else(|| UnknownNode(name.to_string()))?;
            // The state of a node whose controller has never joined has no name yet.
            let is_nameless = |e: &Element| {
                e.name() == nodes::TAG && e.id() == Some(&id) && e.attr("uname").is_none()
            };
            match self.status().find_child_mut(is_nameless) {
                Some(state) => state.set_attr("uname", name),
                None => {
                    let state = Element::new(nodes::TAG).with("id", &id).with("uname", name);
                    self.status().push(state);
                }
            }
            self.status_changed();
        }
        self.status().find_child_mut(is_it).ok_or_else(|| UnknownNode(name.to_string()))
    }

    /// The id that goes with a name: of a configured node, of a remote node or a guest that a
    /// resource outside all collectives makes, or of one whose state is all that is left of it.
    fn known_id(&self, name: &str) -> Option<String> {
        let is_it = |value: Option<&str>| value.is_some_and(|v| v.eq_ignore_ascii_case(name));
        let section = |path: [&str; 2], tag| {
            let found = self.cib.at(&path).into_iter();
            found.flat_map(move |section| section.children_named(tag))
        };
        if let Some(node) =
            section(["configuration", "nodes"], "node").find(|node| is_it(node.attr("uname")))
        {
            let is_remote = node.attr("type").is_some_and(|t| t.eq_ignore_ascii_case("remote"));
            return node.attr(if is_remote { "uname" } else { "id" }).map(String::from);
        }
        let guest_of = |primitive: &'_ Element| {
            let sets = primitive.children_named("meta_attributes");
            let mut pairs = sets.flat_map(|set| set.children_named("nvpair"));
            let pair = pairs
                .find(|pair| pair.attr("name") == Some("remote-node") && is_it(pair.attr("value")));
            pair.and_then(|pair| pair.attr("value")).map(String::from)
        };
        for primitive in section(["configuration", "resources"], "primitive") {
            if names_connection(primitive) && is_it(primitive.id()) {
                return primitive.id().map(String::from);
            }
            if let Some(guest) = guest_of(primitive) {
                return Some(guest);
            }
        }
        let state = remote_state::all(self.cib).find(|state| is_it(Some(state.name())))?;
        state.node().name().map(String::from)
    }

    /// Marks the node as a member (O-30). With `fail`, its membership is lost all the same.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn node_up(
        &mut self,
        name: &str,
        missing: Missing<'_>,
        fail: bool,
    ) -> Result<(), UnknownNode> {
        let mut values = transitions::attributes(Standing::Member, "");
        if fail {
            values[0] = transitions::attributes(Standing::Lost, "")[0];
        }
        if set_membership(self.state_mut(name, missing)?, values, ORIGIN) {
            self.status_changed();
        }
        Ok(())
    }

    /// Marks the node as gone and forgets its history and transient attributes (O-30, O-52).
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn node_down(&mut self, name: &str, missing: Missing<'_>) -> Result<(), UnknownNode> {
        self.gone(name, missing, ORIGIN, false)
    }

    /// As [`node_down`](StatusEditor::node_down), by fencing.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn node_fenced(&mut self, name: &str, missing: Missing<'_>) -> Result<(), UnknownNode> {
        self.gone(name, missing, FENCING_ORIGIN, true)
    }

    /// `replaced`: the whole entry is written anew, which counts even if nothing is different.
    fn gone(
        &mut self,
        name: &str,
        missing: Missing<'_>,
        origin: &str,
        replaced: bool,
    ) -> Result<(), UnknownNode> {
        let state = self.state_mut(name, missing)?;
        let values = transitions::attributes(Standing::Fenced, "");
        let changes = usize::from(set_membership(state, values, origin) || replaced)
            + usize::from(NodeState(state).has_history())
            + usize::from(NodeState(state).attribute_owner().is_some());
        NodeStateMut(state).erase_contents();
        for _ in 0..changes {
            self.status_changed();
        }
        Ok(())
    }

    /// Sets a transient attribute; the value `value++` is resolved as on a live cluster (O-36).
    /// It is part of the change that records the result which it belongs to.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn set_transient(
        &mut self,
        node: &str,
        missing: Missing<'_>,
        name: &str,
        value: &str,
    ) -> Result<(), UnknownNode> {
        let release = self.release;
        let state = self.state_mut(node, missing)?;
        let node_id = state.id().unwrap_or(node).to_string();
        let section = part_with_id(state, transient::TAG, &node_id);
        let set = part_with_id(section, "instance_attributes", &node_id);
        // The pair is known by its id: one of the same name under another id stays as it is.
        let mut id = xml_id(&format!("{}-{name}", set.id().unwrap_or(&node_id)));
        // Pacemaker 3 makes a valid XML id of one that begins with a digit.
        if release == Release::V3 && id.starts_with(|first: char| first.is_ascii_digit()) {
            id.replace_range(..1, "_");
        }
        let known = |e: &Element| e.name() == "nvpair" && e.id() == Some(&id);
        let old = set.children().find(|e| known(e)).and_then(|e| e.attr("value"));
        let value = if value == "value++" {
            let count = old.and_then(|v| v.parse::<i64>().ok()).unwrap_or(0);
            count.saturating_add(1).to_string()
        } else {
            value.to_string()
        };
        let pair = set.find_child_or_push(known, || Element::new("nvpair").with("id", &id));
        pair.set_attr("name", name);
        pair.set_attr("value", value);
        Ok(())
    }

    /// Sets a transient attribute to what `value` makes of its present value, which is empty if there is none.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn update_transient(
        &mut self,
        node: &str,
        name: &str,
        value: impl FnOnce(&str) -> String,
    ) -> Result<(), UnknownNode> {
        let owner = self.state_mut(node, Missing::default())?.child_mut(transient::TAG);
        let mut sets = owner.into_iter().flat_map(Element::children_mut);
        let pair = sets.find_map(|set| set.find_child_mut(|pair| pair.attr("name") == Some(name)));
        drop(sets);
        let Some(pair) = pair else {
            return self.set_transient(node, Missing::default(), name, &value(""));
        };
        pair.set_attr("value", value(pair.attr("value").unwrap_or_default()));
        Ok(())
    }

    /// Counts the failure of an operation (O-36). Pacemaker 3 sets the count to infinity if the failure `is_fatal`.
    /// Returns the attributes with the values that were requested.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn count_failure(
        &mut self,
        node: &str,
        missing: Missing<'_>,
        (resource, operation): (&str, (&str, u64)),
        is_fatal: bool,
        time: i64,
    ) -> Result<[(String, String); 2], UnknownNode> {
        let [count, last] = [Kind::Count, Kind::Time].map(|it| it.name(resource, Some(operation)));
        let release = self.release;
        let all = self.node_state(node, missing)?.attributes();
        let before = match Vec::from_iter(all.filter(|(name, _)| *name == count))[..] {
            [(_, only)] => only.parse().unwrap_or(0i32),
            _ => 0,
        };
        let value = match release {
            Release::V3 if is_fatal => "INFINITY".to_string(),
            _ if release.counts_injected_failures() => before.saturating_add(1).to_string(),
            _ => "value++".to_string(),
        };
        let attributes = [(count, value), (last, time.to_string())];
        for (name, value) in &attributes {
            self.set_transient(node, missing, name, value)?;
        }
        Ok(attributes)
    }

    /// Erases the last failure of a resource. A new one would otherwise inherit attributes of that entry.
    pub fn forget_last_failure(&mut self, node: &str, resource: &str) {
        if let Some(id) = nodes::node_named(self.cib, node).and_then(NodeState::id) {
            let id = id.to_string();
            StatusMut::new(self.cib).forget_last_failure(&id, resource, "", None);
        }
    }

    /// Gives a resource an empty history on a node, unless it has one.
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn add_history(
        &mut self,
        node: &str,
        missing: Missing<'_>,
        subject: Subject<'_>,
    ) -> Result<(), UnknownNode> {
        self.record_of(node, missing, subject).map(drop)
    }

    /// Records `outcome` in the history of the node (O-37, O-53, O-56).
    ///
    /// # Errors
    /// As [`node_state`](StatusEditor::node_state).
    pub fn record(
        &mut self,
        node: &str,
        missing: Missing<'_>,
        subject: Subject<'_>,
        outcome: &Outcome<'_>,
    ) -> Result<(), UnknownNode> {
        let release = self.release;
        let (record, ambiguous) = self.record_of(node, missing, subject)?;
        let name = record.id().unwrap_or(subject.id).to_string();
        let mut origin = vec![("crm_feature_set", release.feature_set().to_string())];
        origin.extend((release == Release::V3).then(|| ("on_node", node.to_string())));
        record_in(record, subject.operations.unwrap_or(&name), ambiguous, outcome, origin);
        self.status_changed();
        Ok(())
    }

    /// The history of a resource on a node, which is created if it is missing, and whether its name is ambiguous.
    /// Pacemaker does not find an ambiguous name and counts its calls anew, but writes to the first history of that name.
    fn record_of(
        &mut self,
        node: &str,
        missing: Missing<'_>,
        subject: Subject<'_>,
    ) -> Result<(&mut Element, bool), UnknownNode> {
        let state = self.state_mut(node, missing)?;
        let node_id = state.id().unwrap_or(node).to_string();
        let resources =
            part_with_id(state, history::TAG, &node_id).child_or_insert(history::LIST[1]);
        let is_of = |e: &Element, id: &str| e.name() == history::RESOURCE && e.id() == Some(id);
        let count = |id: &str| resources.children().filter(|e| is_of(e, id)).count();
        let name = if count(subject.shown) == 1 { subject.shown } else { subject.id };
        let is_ambiguous = count(name) > 1;
        let new = || {
            let mut new = Element::new(history::RESOURCE).with("id", name);
            subject.agent.write(&mut new);
            new
        };
        Ok((resources.find_child_or_push(|e| is_of(e, name), new), is_ambiguous))
    }
}

/// The child with this tag, which is created with this ID if it is missing.
fn part_with_id<'a>(parent: &'a mut Element, tag: &str, id: &str) -> &'a mut Element {
    parent.find_child_or_push(|child| child.name() == tag, || Element::new(tag).with("id", id))
}

fn set_membership(state: &mut Element, values: [(&str, &str); 4], origin: &str) -> bool {
    set_all(state, &values) | set_all(state, &[(nodes::ORIGIN, origin)])
}

fn record_in(
    record: &mut Element,
    name: &str,
    anew: bool,
    outcome: &Outcome<'_>,
    origin: Vec<(&str, String)>,
) {
    let earlier = history::ResourceHistory(record).operations().filter(|_| !anew);
    let call_id = 1 + earlier.filter_map(history::Operation::call_id).max().unwrap_or(0);
    let (rc, expected) =
        if outcome.notify.is_some() { (0, 0) } else { (outcome.rc, outcome.expected_rc) };
    let interval = outcome.interval_ms;
    let task = recorded_name(outcome.task);
    let ids = match outcome.notify {
        Some((kind, announced)) => vec![format!("{name}_{kind}_notify_{announced}_0")],
        None => entry_ids(name, task, interval, rc != expected),
    };
    let key = format!("{call_id}:-1:{expected}:{NOBODY}");
    let failed = rc != expected && !matches!(task, "migrate_to" | "migrate_from");
    let mut values = vec![
        ("operation_key", history::operation_key(name, task, interval)),
        ("operation", task.to_string()),
        ("crm-debug-origin", ORIGIN.to_string()),
        ("transition-key", key.clone()),
        ("transition-magic", format!("0:{rc};{key}")),
        ("exit-reason", if failed { outcome.exit_reason } else { "" }.to_string()),
        ("call-id", call_id.to_string()),
        ("rc-code", rc.to_string()),
        ("op-status", "0".to_string()),
        ("interval", interval.to_string()),
        ("last-rc-change", outcome.time.to_string()),
        ("exec-time", "0".to_string()),
        ("queue-time", "0".to_string()),
    ];
    values.splice(3..3, origin);
    if let Some((source, target)) = outcome.migration {
        values.push(("migrate_source", source.to_string()));
        values.push(("migrate_target", target.to_string()));
    }
    if let Some(digest) = &outcome.digest {
        values.push(("op-digest", digest.clone()));
    }
    for id in ids {
        let op = record.find_child_or_push(
            |op| op.name() == history::OPERATION && op.id() == Some(&id),
            || Element::new(history::OPERATION).with("id", &id),
        );
        values.iter().for_each(|(attribute, value)| op.set_attr(attribute, value));
    }
}

/// Sets attributes; whether that changed anything.
fn set_all(element: &mut Element, values: &[(&str, &str)]) -> bool {
    let new = |(name, value): &&(&str, &str)| element.attr(name) != Some(value);
    let changes: Vec<_> = values.iter().filter(new).collect();
    for (name, value) in &changes {
        element.set_attr(name, *value);
    }
    !changes.is_empty()
}

fn bump(cib: &mut Element, counter: &str) {
    let old = cib.attr(counter).and_then(|v| v.parse::<i64>().ok()).unwrap_or(0);
    cib.set_attr(counter, old.saturating_add(1).to_string());
}

#[cfg(test)]
mod tests {
    use super::{Agent, Missing, Outcome, StatusEditor, Subject, UnknownNode};
    use crate::cib::parse;

    const CIB: &str = "<cib epoch='1' num_updates='2'><configuration><nodes>\
        <node id='1' uname='n1'/></nodes></configuration><status/></cib>";

    fn outcome(task: &str, interval_ms: u64, rc: i32) -> Outcome<'_> {
        Outcome {
            task,
            interval_ms,
            rc,
            expected_rc: 0,
            exit_reason: "",
            notify: None,
            migration: None,
            digest: None,
            time: 100,
        }
    }

    #[test]
    fn records_of_one_resource_count_their_calls_and_overwrite_in_place() {
        let mut cib = parse(CIB).unwrap();
        let agent = Agent { class: "ocf", provider: "", kind: "Dummy" };
        let subject = Subject { id: "a", shown: "a:0", operations: None, agent };
        let mut editor = StatusEditor::new(&mut cib);
        for step in [outcome("monitor", 0, 0), outcome("start", 0, 0), outcome("monitor", 10, 7)] {
            editor.record("n1", Missing::default(), subject, &step).unwrap();
        }
        let history = cib.find_id("a").unwrap();
        let ops: Vec<_> = history
            .children()
            .map(|o| (o.id().unwrap(), o.attr("operation").unwrap(), o.attr("call-id").unwrap()))
            .collect();
        assert_eq!(ops, [("a_last_0", "start", "2"), ("a_last_failure_0", "monitor", "3")]);
        assert_eq!(cib.attr("num_updates"), Some("6"));
    }

    #[test]
    fn a_record_of_the_name_that_is_shown_is_continued() {
        let mut cib = parse(CIB).unwrap();
        let agent = Agent { class: "ocf", provider: "", kind: "Dummy" };
        let mut editor = StatusEditor::new(&mut cib);
        let injected = Subject { id: "a:0", shown: "a:0", operations: None, agent };
        let done = Subject { id: "a", shown: "a:0", operations: Some("a"), agent };
        for subject in [injected, done] {
            editor.record("n1", Missing::default(), subject, &outcome("start", 0, 0)).unwrap();
        }
        let history = cib.find_id("a:0").unwrap();
        let ids: Vec<_> = history.children().filter_map(|op| op.id()).collect();
        assert_eq!(ids, ["a:0_last_0", "a_last_0"]);
    }

    #[test]
    fn fail_counts_add_up_and_ids_stay_valid() {
        let mut cib = parse(CIB).unwrap();
        let mut editor = StatusEditor::new(&mut cib);
        let missing = Missing::default();
        for _ in 0..2 {
            editor.set_transient("n1", missing, "fail-count-a#monitor_0", "value++").unwrap();
        }
        let pair = cib.find_id("1-fail-count-a.monitor_0").unwrap();
        assert_eq!(pair.attr("value"), Some("2"));
        let mut cib = parse(
            "<cib><configuration/><status><node_state id='1' uname='n1'><transient_attributes \
             id='1'><instance_attributes id='t'><nvpair id='x' name='fail-count-a' value='4'/>\
             </instance_attributes></transient_attributes></node_state></status></cib>",
        )
        .unwrap();
        let mut editor = StatusEditor::new(&mut cib);
        editor.set_transient("n1", missing, "fail-count-a", "value++").unwrap();
        assert_eq!(cib.find_id("x").unwrap().attr("value"), Some("4"), "known by another id");
        assert_eq!(cib.find_id("t-fail-count-a").unwrap().attr("value"), Some("1"));
    }

    #[test]
    fn unknown_nodes_are_refused_or_configured() {
        let mut cib = parse(CIB).unwrap();
        let mut editor = StatusEditor::new(&mut cib);
        let refused = editor.node_up("n2", Missing::default(), false);
        assert_eq!(refused, Err(UnknownNode("n2".into())));
        editor.node_up("n2", Missing { configure: true, id: None }, false).unwrap();
        assert_eq!((cib.attr("epoch"), cib.attr("num_updates")), (Some("2"), Some("2")));
        assert!(cib.at(&["configuration", "nodes"]).unwrap().find_id("n2").is_some());
    }

    #[test]
    fn remote_nodes_are_known_by_what_makes_them_but_not_configured() {
        let text = "<cib><configuration><nodes/><resources>\
            <primitive id='vm'><meta_attributes id='m'><nvpair id='p' name='remote-node' \
            value='g1'/></meta_attributes></primitive></resources></configuration><status>\
            <node_state id='b-0' uname='b-0' remote_node='true'/></status></cib>";
        for (configure, added) in [(false, false), (true, true)] {
            let mut cib = parse(text).unwrap();
            let mut editor = StatusEditor::new(&mut cib);
            let missing = Missing { configure, id: None };
            for name in ["G1", "b-0"].iter().skip(usize::from(configure)) {
                editor.node_down(name, missing).unwrap();
            }
            assert_eq!(cib.at(&["configuration", "nodes"]).unwrap().children().count() == 1, added);
        }
    }
}
