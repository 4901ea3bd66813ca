//! [Changes](crate::model::change) of the configuration that the cluster is still carrying out. Clients do not see this
//! section, because it has parameters.
//!
//! ```xml
//! <changes>
//!   <renamed old="fs" new="db-fs"/>
//!   <removal>
//!     <definitions>(a resources section as text)</definitions>
//!     <removed resource="store"/>
//!     <active resource="store" node="2"/>
//!     <order first="db-fs" then="store"/>
//!     <successor resource="new-store"/>
//!   </removal>
//! </changes>
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::history::{LIST, ResourceHistory, base};
use super::remote_state::{self, Phase};
use super::{NodeState, Standing, StatusMut, entries, failures, node_state, node_states, part};
use crate::cib::attributes::value_of;
use crate::cib::{Element, parse};
use crate::model::change::{self, primitives};
use crate::model::properties::Properties;
use crate::scalar::is_true;

pub(super) const SECTION: &str = "changes";
const RENAMED: &str = "renamed";
const REMOVAL: &str = "removal";
/// How many renames of earlier commits are remembered.
const MAX_RENAMES: usize = 64;

/// The resources that one commit has removed.
#[derive(Debug)]
pub struct Removal {
    /// A `resources` section that disables them.
    pub definitions: Element,
    /// What started first, and what then.
    pub order: Vec<(String, String)>,
    /// The primitives that it has added or changed, and whether each is a removed one under another ID.
    pub successors: BTreeMap<String, bool>,
}

/// A [`Removal`] in the status.
#[derive(Clone, Copy, Debug)]
pub struct Recorded<'a> {
    cib: &'a Element,
    entry: &'a Element,
}

/// The removals that have not been completed.
pub fn removals(cib: &Element) -> impl Iterator<Item = Recorded<'_>> {
    entries(cib, SECTION)
        .filter(|it| it.name() == REMOVAL)
        .map(move |entry| Recorded { cib, entry })
}

/// The old and new IDs of the resources that were last renamed in place, oldest first.
pub fn renames(cib: &Element) -> impl Iterator<Item = (&str, &str)> {
    entries(cib, SECTION).filter_map(|it| it.attr("old").zip(it.attr("new")))
}

/// Whether a document has this section.
pub fn are_recorded(cib: &Element) -> bool {
    part(cib, SECTION).is_some()
}

/// The name of a history, which may have an instance number, after a rename; none if that is of another resource.
pub fn renamed(name: &str, (old, new): (&str, &str)) -> Option<String> {
    Some(format!("{new}{}", name.strip_prefix(old).filter(|_| base(name) == old)?))
}

/// Whether a resource needs a stop, or is busy.
pub(crate) fn may_run(history: ResourceHistory<'_>) -> bool {
    history.is_busy() || history.is_started() && history.activity().is_some()
}

fn is_stopped_instance(cib: &Element, part: &Element) -> bool {
    let history = || node_state(cib, part.attr("node")?)?.resource(part.attr("resource")?);
    part.name() == "active" && history().is_some_and(|it| !may_run(it))
}

fn is_in_maintenance(cib: &Element, state: NodeState<'_>) -> bool {
    let mut nodes = cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
    let permanent =
        nodes.find(|it| it.id() == state.id()).and_then(|it| value_of(it, "maintenance"));
    is_true(state.attribute("maintenance").or(permanent))
}

impl<'a> Recorded<'a> {
    /// The removed primitives.
    pub fn resources(self) -> BTreeSet<&'a str> {
        self.entry.children_named("removed").filter_map(|it| it.attr("resource")).collect()
    }

    /// See [`Removal::definitions`]. It may still have primitives that are no longer among the [`resources`](Self::resources).
    pub fn definitions(self) -> Option<Element> {
        parse(&self.entry.child("definitions")?.text()).ok()
    }

    /// See [`Removal::order`].
    pub fn order(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.entry.children().filter_map(|it| it.attr("first").zip(it.attr("then")))
    }

    /// See [`Removal::successors`].
    pub fn successors(self) -> impl Iterator<Item = (&'a str, bool)> {
        self.entry
            .children_named("successor")
            .filter_map(|it| Some((it.attr("resource")?, it.attr("twin").is_some())))
    }

    /// The nodes on which something may still run, each with its name there.
    pub fn remainder(self) -> impl Iterator<Item = (NodeState<'a>, &'a str)> {
        let (cib, resources) = (self.cib, self.resources());
        let histories =
            node_states(cib).flat_map(|state| state.resources().map(move |it| (state, it)));
        let known =
            histories.filter(move |(_, it)| resources.contains(base(it.id())) && may_run(*it));
        // A new daemon has no history. A cleanup during maintenance is the way to let a resource go without a stop.
        let awaits_probe = move |(state, name): &(NodeState<'_>, &str)| {
            let properties = || Properties::in_force(cib);
            state.resource(name).is_none()
                && state.number().is_some()
                && properties().probes_at_startup()
                && !(properties().is_in_maintenance() || is_in_maintenance(cib, *state))
        };
        let places = self
            .entry
            .children_named("active")
            .filter_map(move |it| node_state(cib, it.attr("node")?).zip(it.attr("resource")));
        let all = known.map(|(state, it)| (state, it.id())).chain(places.filter(awaits_probe));
        all.filter(|(state, _)| {
            state.number().is_none() || state.standing() != Some(Standing::Left)
        })
    }

    /// Whether everything has stopped.
    pub fn is_complete(self) -> bool {
        self.remainder().next().is_none()
    }

    /// Whether an instance has stopped since the last [`StatusMut::end_removals`].
    pub fn has_advanced(self) -> bool {
        self.entry.children().any(|it| is_stopped_instance(self.cib, it))
    }

    /// Whether a reachable node has something to stop, and nothing is known that blocks a stop. A lost node does not count:
    /// starts wait for its fencing anyway.
    pub fn is_progressing(self) -> bool {
        let takes_orders = |state: NodeState<'_>| match state.number() {
            Some(_) => matches!(
                state.standing(),
                Some(Standing::Member | Standing::Pending | Standing::Away)
            ),
            None => state.name().is_some_and(|it| remote_state::phase(self.cib, it) == Phase::Up),
        };
        let mut reachable = self.remainder().filter(|(state, _)| takes_orders(*state)).peekable();
        reachable.peek().is_some()
            && reachable.all(|(state, name)| {
                let activity = state.resource(name).and_then(ResourceHistory::activity);
                !is_in_maintenance(self.cib, state)
                    && !activity.is_some_and(|it| it.has_failed_stop)
            })
    }
}

impl StatusMut<'_> {
    /// Records a removal, unless nothing of it runs.
    pub(crate) fn begin_removal(&mut self, Removal { definitions, order, successors }: &Removal) {
        let about = |tag: &str, id: &str| Element::new(tag).with("resource", id);
        let mut entry = Element::new(REMOVAL)
            .with_child(Element::new("definitions").with_text(&definitions.to_string()));
        primitives(definitions).for_each(|id| entry.push(about("removed", id)));
        let remainder = Recorded { cib: self.cib, entry: &entry }.remainder();
        let active = Vec::from_iter(
            remainder
                .filter_map(|(state, name)| Some(about("active", name).with("node", state.id()?))),
        );
        if active.is_empty() {
            return;
        }
        active.into_iter().for_each(|it| entry.push(it));
        order.iter().for_each(|(first, then)| {
            entry.push(Element::new("order").with("first", first).with("then", then))
        });
        for (id, is_twin) in successors {
            entry.push(if *is_twin {
                about("successor", id).with("twin", "true")
            } else {
                about("successor", id)
            });
        }
        self.section().child_or_insert(SECTION).push(entry);
    }

    /// Erases the removals that are complete, and the instances that have stopped: those lose their history, and would
    /// then be probed again.
    pub fn end_removals(&mut self) {
        let cib = &self.cib.clone();
        for entry in self.section().child_or_insert(SECTION).children_mut() {
            entry.retain(|it| !is_stopped_instance(cib, it));
        }
        self.retain_changes(|entry| {
            entry.name() != REMOVAL || !Recorded { cib, entry }.is_complete()
        });
    }

    /// Erases what is recorded about IDs that a commit has configured again, and the oldest renames.
    pub fn forget_outdated_changes(&mut self) {
        let Some(configuration) =
            self.cib.child("configuration").filter(|_| are_recorded(self.cib)).cloned()
        else {
            return;
        };
        let configured = change::resources(&configuration);
        let is_back = |id: Option<&str>| id.is_some_and(|id| configured.contains_key(base(id)));
        let mut surplus = MAX_RENAMES..renames(self.cib).count();
        for entry in self.section().child_or_insert(SECTION).children_mut() {
            entry.retain(|it| it.name() == "successor" || !is_back(it.attr("resource")));
        }
        self.retain_changes(|it| {
            it.name() != RENAMED || surplus.next().is_none() && !is_back(it.attr("old"))
        });
    }

    /// Erases the whole section.
    pub fn forget_changes(&mut self) {
        self.retain_changes(|_| false);
    }

    fn retain_changes(&mut self, keeps: impl FnMut(&Element) -> bool) {
        self.section().child_or_insert(SECTION).retain(keeps);
        self.section().retain(|part| part.name() != SECTION || !part.nodes().is_empty());
    }

    /// Gives the history, the fail counts and the promotion scores of a primitive to another ID. Its recurring operations
    /// have to be ordered again.
    pub(crate) fn rename_resource(&mut self, old: &str, new: &str) {
        let before = self.cib.clone();
        for (node, state) in node_states(&before).filter_map(|it| Some((it.id()?, it))) {
            self.forget_counts(node, new, None);
            for (name, value) in state.attributes() {
                if let Some(other) = renamed_attribute(name, (old, new)) {
                    self.set_transient(node, name, None);
                    self.set_transient(node, &other, Some(value));
                }
            }
            let Some(list) = self.existing_node(node).and_then(|it| it.0.at_mut(&LIST)) else {
                continue;
            };
            list.retain(|it| it.id().map(base) != Some(new));
            while let Some(history) = list.find_child_mut(|it| it.id().map(base) == Some(old)) {
                rename_history(history, old, new);
            }
        }
        self.section()
            .child_or_insert(SECTION)
            .push(Element::new(RENAMED).with("old", old).with("new", new));
    }
}

fn renamed_attribute(name: &str, ids: (&str, &str)) -> Option<String> {
    match failures::Name::parse(name) {
        Some(it) => Some(it.kind.name(&renamed(it.resource, ids)?, it.operation_parts())),
        None => Some(format!("master-{}", renamed(name.strip_prefix("master-")?, ids)?)),
    }
}

fn rename_history(history: &mut Element, old: &str, new: &str) {
    let recurring = Vec::from_iter(
        ResourceHistory(history)
            .operations()
            .filter(|op| op.recurs())
            .map(|op| op.id().to_string()),
    );
    history.retain(|op| !recurring.iter().any(|id| op.id() == Some(id)));
    let rename = |element: &mut Element| {
        for name in ["id", "operation_key"] {
            if let Some(rest) = element.attr(name).and_then(|it| it.strip_prefix(old)) {
                element.set_attr(name, format!("{new}{rest}"));
            }
        }
    };
    rename(history);
    history.children_mut().for_each(rename);
}
