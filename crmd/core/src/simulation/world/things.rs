//! Agents that are identified by what they manage, and not by their resource's ID.
//!
//! | parameter | meaning |
//! | --- | --- |
//! | `manages` | the thing, such as a mount point |
//! | `slow` | its stop takes longer than the default timeout |
//! | `by_name` | the agent finds whatever was started under its ID, and nothing else, as with a PID file |
//! | `broken` | it starts, but what `needs` it does not |

use crm_lrm::operation::STARTED_AS;

use super::*;

pub const SLOW_STOP: Ms = 25_000;

#[derive(Debug)]
pub struct Instance {
    name: String,
    is_by_name: bool,
    is_promoted: bool,
    is_broken: bool,
}

/// The beginning or the end of an operation that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub action: String,
    pub thing: String,
    pub resource: String,
    pub node: NodeId,
    pub is_end: bool,
    pub at: Ms,
}

#[derive(Debug, Default)]
pub struct Things {
    pub running: BTreeMap<(String, NodeId), Instance>,
    pub steps: Vec<Step>,
}

impl Things {
    fn note(
        &mut self,
        at: Ms,
        node: NodeId,
        op: &Operation,
        is_end: bool,
    ) -> Option<(String, NodeId)> {
        let thing = op.params.get("manages")?.clone();
        if matches!(&*op.action, "start" | "stop" | "promote" | "demote") {
            self.steps.push(Step {
                action: op.action.clone(),
                thing: thing.clone(),
                resource: op.resource.clone(),
                node,
                is_end,
                at,
            });
        }
        Some((thing, node))
    }

    /// Returns how much longer than usual the operation takes.
    pub(super) fn begin(&mut self, now: Ms, node: NodeId, op: &Operation) -> Ms {
        let runs =
            self.note(now, node, op, false).is_some_and(|place| self.running.contains_key(&place));
        if runs && op.action == "stop" && op.params.contains_key("slow") { SLOW_STOP } else { 0 }
    }

    /// The exit code; none for another kind of agent.
    pub(super) fn finish(&mut self, now: Ms, node: NodeId, op: &Operation) -> Option<i32> {
        let mut place = self.note(now, node, op, true)?;
        let (name, has) = (op.params.get(STARTED_AS).unwrap_or(&op.resource), |key: &str| {
            op.params.contains_key(key)
        });
        let namesake = self.running.iter().find(|((_, host), instance)| {
            *host == node && instance.is_by_name && instance.name == *name && has("by_name")
        });
        if let Some((found, _)) = namesake {
            place = found.clone();
        }
        let is_seen =
            self.running.get(&place).is_some_and(|it| !has("by_name") || it.name == *name);
        let mut elsewhere =
            self.running.iter().filter(|((thing, other), _)| *thing == place.0 && *other != node);
        let needed =
            op.params.get("needs").and_then(|thing| self.running.get(&(thing.clone(), node)));
        match &*op.action {
            "start" if needed.is_some_and(|it| it.is_broken) => return Some(1),
            "start" if !is_seen => {
                let is_twice = self.running.contains_key(&place)
                    || !has("CRM_meta_clone") && elsewhere.next().is_some();
                assert!(!is_twice, "{} runs twice, now also as {name} on {node}", place.0);
                self.running.insert(
                    place,
                    Instance {
                        name: name.clone(),
                        is_by_name: has("by_name"),
                        is_promoted: false,
                        is_broken: has("broken"),
                    },
                );
            }
            "stop" if is_seen => assert!(
                !self.running.remove(&place)?.is_promoted,
                "{name} stops without a demotion"
            ),
            "start" | "stop" | "notify" => {}
            _ if !is_seen => return Some(7),
            "monitor" => return Some(if self.running[&place].is_promoted { 8 } else { 0 }),
            action => {
                assert!(
                    action == "demote" || !elsewhere.any(|(_, it)| it.is_promoted),
                    "{} is promoted twice",
                    place.0
                );
                self.running.get_mut(&place)?.is_promoted = action == "promote";
            }
        }
        Some(0)
    }
}
