//! Finds out whether a change of the configuration would disturb a service, by planning with and without the change.
//!
//! Nothing runs yet after a power failure, so the comparison also covers what would be started and promoted.
//!
//! A [reunion](super) applies the changes of a returning partition only if they disturb nothing. [`find`] runs the
//! scheduler on both configurations, and compares the two [`Outcome`]s, so whatever would happen anyway does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crm_core::cib::Element;
use crm_core::model::change::{primitives, resources};
use crm_core::model::ownership::replicated;
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, NodeState, StatusMut, history};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Role};
use crm_core::scheduler::{Input, Schedule, schedule};
use crm_core::transition::ActionKind;

/// What a change would do, with the ID of the primitive. Its text completes the sentence "they would ...".
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Disturbance {
    Stop(String),
    Demotion(String),
    /// The resource would be restarted, reloaded or moved.
    Interruption(String),
    Unmanaged(String),
    Fencing,
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Disturbance::Stop(id) => write!(f, "stop {id}"),
            Disturbance::Demotion(id) => write!(f, "demote {id}"),
            Disturbance::Interruption(id) => write!(f, "restart or move {id}"),
            Disturbance::Unmanaged(id) => write!(f, "leave {id} unmanaged"),
            Disturbance::Fencing => f.write_str("change how nodes are fenced"),
        }
    }
}

/// The most serious disturbance that the configuration of `after` causes, and that of `before` does not.
///
/// Both documents have the same status.
pub(super) fn find(before: Element, after: Element, now: Moment) -> Option<Disturbance> {
    if before.child("configuration") == after.child("configuration") {
        return None;
    }
    if has_other_fencing(&before, &after) {
        return Some(Disturbance::Fencing);
    }

    // `published` gives the document as the scheduler normally sees it, without the private parts of the status.
    let before = status::published(&with_promotion_scores(before));
    let after = status::published(&with_promotion_scores(after));
    let old = Outcome::of(&schedule(&Input::new(&before, now)));
    let new = Outcome::of(&schedule(&Input::new(&after, now)));

    if let Some(loss) = lost_service(&old, &new) {
        return Some(loss);
    }
    if let Some((id, _node)) = new.interruptions.difference(&old.interruptions).next() {
        return Some(Disturbance::Interruption(id.clone()));
    }

    // A changed agent or parameter counts even if the plan has no stop for it, as with a reload.
    let redefined =
        old.roles.keys().find(|id| definition(&before, id) != definition(&after, id))?;
    Some(Disturbance::Interruption(redefined.clone()))
}

/// The first primitive that runs under the `old` plan, and that the `new` plan leaves unmanaged, stops or demotes.
fn lost_service(old: &Outcome, new: &Outcome) -> Option<Disturbance> {
    for (id, old_role) in &old.roles {
        if new.unmanaged.contains(id) && !old.unmanaged.contains(id) {
            return Some(Disturbance::Unmanaged(id.clone()));
        }
        let Some(new_role) = new.roles.get(id) else {
            return Some(Disturbance::Stop(id.clone()));
        };
        if *old_role == Role::Promoted && *new_role != Role::Promoted {
            return Some(Disturbance::Demotion(id.clone()));
        }
    }
    None
}

/// What a plan does with the services.
#[derive(Default)]
struct Outcome {
    /// The highest role of each primitive that is to run.
    roles: BTreeMap<String, Role>,
    unmanaged: BTreeSet<String>,
    /// The primitives that are stopped, demoted or migrated, each with the node.
    interruptions: BTreeSet<(String, String)>,
}

impl Outcome {
    fn of(schedule: &Schedule) -> Outcome {
        let mut outcome = Outcome::default();
        let plan = &schedule.plan;
        let cluster: &Cluster = &plan.constraints;

        for (resource, planned) in cluster.resources.iter().zip(&plan.resources) {
            // Only primitives count. `has_other_fencing` covers the fence devices.
            if !resource.children.is_empty() || resource.is_fence_device {
                continue;
            }

            let id = resource.xml_id.to_string();
            if !planned.managed {
                outcome.unmanaged.insert(id.clone());
            }
            if planned.assigned.is_some() && planned.next_role > Role::Stopped {
                let role = outcome.roles.entry(id).or_default();
                *role = planned.next_role.max(*role);
            }
        }

        for (_, action) in schedule.graph.included() {
            let interrupts = action.kind == ActionKind::RscOp
                && matches!(action.operation.as_str(), "stop" | "demote" | "migrate_to");
            if interrupts
                && let Some(resource) = &action.resource
                && let Some(node) = &action.node
                && resource.agent.class != "stonith"
            {
                outcome
                    .interruptions
                    .insert((history::base(&resource.id).into(), node.name.clone()));
            }
        }
        outcome
    }
}

/// Gives all nodes a promotion score for each replicated primitive that has none yet.
///
/// Agents publish their scores only once they run. Without any, nothing would be promoted under either configuration.
fn with_promotion_scores(mut cib: Element) -> Element {
    let source = cib.clone();
    let clones = source.child("configuration").map(replicated::clones).unwrap_or_default();

    for id in clones.into_iter().flat_map(primitives) {
        let attribute = format!("master-{id}");
        let has_score =
            |state: NodeState<'_>| state.known_attributes().contains_key(attribute.as_str());
        if status::node_states(&source).any(has_score) {
            continue;
        }

        for node in status::node_states(&source).filter_map(NodeState::name) {
            StatusMut::new(&mut cib).set_transient(node, &attribute, Some("1"));
        }
    }
    cib
}

/// The agent of a primitive and its parameters.
#[derive(PartialEq)]
struct Definition<'a> {
    /// Its class, provider, type and template.
    agent: [Option<&'a str>; 4],
    parameter_sets: Vec<&'a Element>,
}

fn definition<'a>(cib: &'a Element, id: &str) -> Option<Definition<'a>> {
    let primitive = cib
        .at(&["configuration", "resources"])?
        .descendants()
        .find(|part| part.id() == Some(id))?;

    Some(Definition {
        agent: ["class", "provider", "type", "template"].map(|name| primitive.attr(name)),
        parameter_sets: primitive.children_named("instance_attributes").collect(),
    })
}

/// Whether fencing would work differently: `stonith-enabled`, the quorum policy or the fencing levels differ, or a
/// fence device has been changed or removed. An additional device does not count.
fn has_other_fencing(before: &Element, after: &Element) -> bool {
    let old = Properties::in_force(before);
    let new = Properties::in_force(after);
    let levels_path = ["configuration", "fencing-topology"];

    old.is_fencing_enabled() != new.is_fencing_enabled()
        || old.quorum_policy() != new.quorum_policy()
        || before.at(&levels_path) != after.at(&levels_path)
        || changes_fence_device(before, after)
}

fn changes_fence_device(before: &Element, after: &Element) -> bool {
    // A document without a configuration has no resources.
    let old = before.child("configuration").map(resources).unwrap_or_default();
    let new = after.child("configuration").map(resources).unwrap_or_default();

    let is_device = |resource: &Element| {
        let template = resource.attr("template").and_then(|id| old.get(id).copied());
        template.unwrap_or(resource).attr("class") == Some("stonith")
    };

    old.iter()
        .filter(|(_, resource)| is_device(resource))
        .any(|(id, device)| new.get(id) != Some(device))
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    #[test]
    fn a_device_from_a_template_is_a_fence_device() {
        let cib = |class: &str, address: &str| {
            let text = format!(
                "<cib><configuration><resources><template id='t' class='{class}' type='x'/>\
                 <primitive id='bmc' template='t'><instance_attributes id='i'>\
                 <nvpair id='ip' name='ip' value='{address}'/></instance_attributes></primitive>\
                 </resources></configuration></cib>"
            );
            parse(&text).unwrap()
        };

        assert!(changes_fence_device(&cib("stonith", "old"), &cib("stonith", "new")));
        assert!(!changes_fence_device(&cib("stonith", "old"), &cib("stonith", "old")));
        assert!(!changes_fence_device(&cib("lsb", "old"), &cib("lsb", "new")));
    }
}
