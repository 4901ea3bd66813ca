//! [Changes](crate::model::change) of the configuration that the cluster is still carrying out. Clients do not see this
//! section, because it has parameters.
//!
//! ```xml
//! <changes>
//!   <renamed old="fs" new="db-fs" stated="true"/>
//!   <removal>
//!     <definitions>(a resources section as text)</definitions>
//!     <removed resource="store"/>
//!     <active resource="store" node="2"/>
//!     <replaced instance="job" node="1"/>
//!     <order first="db-fs" then="store"/>
//!     <successor resource="cache"/>
//!     <successor resource="new-store" was="store"><after resource="store" twin="true"/></successor>
//!   </removal>
//! </changes>
//! ```

use std::collections::BTreeSet;

use super::history::{LIST, ResourceHistory, base};
use super::remote_state::{self, Phase};
use super::{NodeState, Standing, StatusMut, entries, failures, node_state, node_states, part};
use crate::cib::attributes::value_of;
use crate::cib::{Element, parse};
use crate::model::change::identity::Identity;
use crate::model::change::removal::{Awaited, Removal, Successor};
use crate::model::change::tree::{self, primitives};
use crate::model::marks;
use crate::model::properties::Properties;
use crate::scalar::is_true;

pub(super) const SECTION: &str = "changes";
const RENAMED: &str = "renamed";
const REMOVAL: &str = "removal";
const REPLACED: &str = "replaced";
/// How many renames of earlier commits are remembered.
const MAX_RENAMES: usize = 64;

/// A resource that has been renamed in place.
#[derive(Clone, Copy, Debug)]
pub struct Renamed<'a> {
    /// The ID that it had.
    pub old: &'a str,
    /// The ID that it has got.
    pub new: &'a str,
}

/// Why a successor must not start yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    /// It may collide with a removed resource. That does not count if the removal cannot advance.
    Precaution,
    /// A removed resource for the same thing may still run.
    Twin,
}

/// The removal of resources by one commit.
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

/// The resources that were last renamed in place, oldest first.
pub fn renames(cib: &Element) -> impl Iterator<Item = Renamed<'_>> {
    entries(cib, SECTION)
        .filter_map(|entry| Some(Renamed { old: entry.attr("old")?, new: entry.attr("new")? }))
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

/// The name of the instance that a part of a removal waits for.
fn instance(part: &Element) -> Option<&str> {
    match part.name() {
        "active" => part.attr("resource"),
        REPLACED => part.attr("instance"),
        _ => None,
    }
}

fn is_stopped_instance(cib: &Element, part: &Element) -> bool {
    let Some(name) = instance(part) else { return false };
    let state = part.attr("node").and_then(|node| node_state(cib, node));
    state.and_then(|state| state.resource(name)).is_some_and(|history| !may_run(history))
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

    /// The IDs that are still configured, but whose old instances have to stop before a successor starts.
    pub fn replaced(self) -> impl Iterator<Item = &'a str> {
        self.entry.children_named(REPLACED).filter_map(instance).map(base)
    }

    /// A `resources` section that disables the removed primitives. It may still have some that are no longer among the
    /// [`resources`](Self::resources).
    pub fn definitions(self) -> Option<Element> {
        parse(&self.entry.child("definitions")?.text()).ok()
    }

    /// What started first, and what then.
    pub fn order(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.entry.children().filter_map(|it| it.attr("first").zip(it.attr("then")))
    }

    /// Whether any resource has had to wait for it.
    pub fn has_successors(self) -> bool {
        self.entry.child("successor").is_some()
    }

    /// The successors that still wait.
    pub fn waiting(self) -> Vec<(&'a str, Wait)> {
        let removed = self.resources();
        let running = BTreeSet::from_iter(self.remainder().map(|(_, name)| base(name)));

        let wait_of = |successor: &Element| {
            let reason = |is_twin| if is_twin { Wait::Twin } else { Wait::Precaution };
            if successor.child("after").is_none() {
                return Some(reason(successor.attr("twin").is_some() && !removed.is_empty()));
            }
            let awaited = successor.children().filter_map(|after| {
                let id = after.attr("resource").filter(|id| running.contains(id))?;
                // A replaced instance may be reloaded instead of stopped.
                Some(reason(after.attr("twin").is_some() && removed.contains(id)))
            });
            awaited.max()
        };
        let successors = self.entry.children_named("successor");
        successors.filter_map(|entry| Some((entry.attr("resource")?, wait_of(entry)?))).collect()
    }

    /// Whether a stop since the last [`StatusMut::end_removals`] has ended the wait of a successor.
    pub fn has_released_successor(self) -> bool {
        let stopped = self.entry.children().filter(|part| is_stopped_instance(self.cib, part));
        let stopped = BTreeSet::from_iter(stopped.filter_map(instance).map(base));
        let waiting = BTreeSet::from_iter(self.waiting().into_iter().map(|(id, _)| id));

        self.entry.children_named("successor").any(|successor| {
            let mut awaited = successor.children().filter_map(|after| after.attr("resource"));
            awaited.any(|id| stopped.contains(id))
                && successor.attr("resource").is_some_and(|id| !waiting.contains(id))
        })
    }

    /// The old IDs of the primitives that are renamed with a restart.
    pub fn former_ids(self) -> impl Iterator<Item = &'a str> {
        self.entry.children_named("successor").filter_map(|successor| successor.attr("was"))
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
        let place =
            move |part: &'a Element| node_state(cib, part.attr("node")?).zip(instance(part));
        let unprobed = self.entry.children().filter_map(place).filter(awaits_probe);
        let replaced = self.entry.children_named(REPLACED).filter_map(place);
        let replaced = replaced.filter(|(state, name)| state.resource(name).is_some_and(may_run));

        let all = known.map(|(state, history)| (state, history.id())).chain(unprobed);
        let present = all.chain(replaced).filter(|(state, _)| {
            state.number().is_none() || state.standing() != Some(Standing::Left)
        });

        // What has never run is given up. Its stop would fail again, and get the node fenced.
        present.filter(|(state, name)| !marks::is_untried(*state, base(name)))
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

fn about(tag: &str, id: &str) -> Element {
    Element::new(tag).with("resource", id)
}

fn replaced_part(name: &str, node: &str) -> Element {
    Element::new(REPLACED).with("instance", name).with("node", node)
}

fn successor_part(Successor { id, awaited, renamed_from }: &Successor) -> Element {
    let marked = |part: Element, is_twin| if is_twin { part.with("twin", "true") } else { part };
    let mut part = about("successor", id);
    if let Some(former) = renamed_from {
        part.set_attr("was", former);
    }
    match awaited {
        Awaited::All { has_twin } => marked(part, *has_twin),
        Awaited::Named(named) => named.iter().fold(part, |part, (other, is_twin)| {
            part.with_child(marked(about("after", other), *is_twin))
        }),
    }
}

impl StatusMut<'_> {
    /// Records a removal, unless nothing of it runs.
    pub(crate) fn begin_removal(&mut self, removal: &Removal) {
        let Removal { definitions, replaced, order, successors } = removal;
        let mut entry = Element::new(REMOVAL)
            .with_child(Element::new("definitions").with_text(&definitions.to_string()));
        primitives(definitions).for_each(|id| entry.push(about("removed", id)));

        let remainder = Recorded { cib: self.cib, entry: &entry }.remainder();
        let mut instances = Vec::from_iter(
            remainder
                .filter_map(|(state, name)| Some(about("active", name).with("node", state.id()?))),
        );
        for state in node_states(self.cib) {
            let is_replaced = |history: &ResourceHistory<'_>| replaced.contains(base(history.id()));
            let running = state.resources().filter(is_replaced).filter(|history| may_run(*history));
            instances.extend(running.filter_map(|old| Some(replaced_part(old.id(), state.id()?))));
        }
        if instances.is_empty() {
            return;
        }

        instances.into_iter().for_each(|part| entry.push(part));
        for (first, then) in order {
            entry.push(Element::new("order").with("first", first).with("then", then));
        }
        successors.iter().for_each(|successor| entry.push(successor_part(successor)));
        self.section().child_or_insert(SECTION).push(entry);
    }

    /// Keeps waiting for the removed instances whose IDs a commit has given to other primitives.
    pub fn note_reused_ids(&mut self) {
        let cib = &self.cib.clone();
        let Some(configuration) = cib.child("configuration").filter(|_| are_recorded(cib)) else {
            return;
        };
        let configured = tree::resources(configuration);

        for entry in self.section().child_or_insert(SECTION).children_mut() {
            let Some(definitions) = Recorded { cib, entry }.definitions() else { continue };
            let is_reused = |id: &str| {
                let former = definitions.find_id(id).and_then(|old| Identity::of(old, &configured));
                let present = configured.get(id).map(|new| Identity::of(new, &configured));
                present.is_some_and(|present| present != former)
            };
            let reused = entry.children_named("active").filter_map(|part| {
                let name = instance(part).filter(|name| is_reused(base(name)))?;
                Some(replaced_part(name, part.attr("node")?))
            });
            Vec::from_iter(reused).into_iter().for_each(|part| entry.push(part));
        }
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
        let configured = tree::resources(&configuration);
        let is_back = |id: Option<&str>| id.is_some_and(|id| configured.contains_key(base(id)));
        let mut surplus = MAX_RENAMES..renames(self.cib).count();
        for entry in self.section().child_or_insert(SECTION).children_mut() {
            entry.retain(|it| it.name() == "successor" || !is_back(it.attr("resource")));
        }
        self.retain_changes(|it| {
            it.name() != RENAMED || surplus.next().is_none() && !is_back(it.attr("old"))
        });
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

        // Without `stated`, release 0.5 would keep calling the agent with the old ID.
        let entry = Element::new(RENAMED).with("old", old).with("new", new).with("stated", "true");
        self.section().child_or_insert(SECTION).push(entry);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    #[test]
    fn a_removal_does_not_wait_for_what_has_never_run() {
        let is_complete = |attribute: &str| {
            let cib = parse(&format!(
                "<cib><configuration/><status><node_state id='1' uname='n1'><transient_attributes id='1'>\
                 <instance_attributes id='t'><nvpair id='m' name='{attribute}' value='start'/></instance_attributes>\
                 </transient_attributes></node_state><changes><removal><removed resource='bad'/>\
                 <active resource='bad' node='1'/></removal></changes></status></cib>"
            ))
            .unwrap();
            removals(&cib).next().unwrap().is_complete()
        };

        assert!(is_complete("#untried-bad"));
        assert!(!is_complete("#untried-other"));
    }
}
