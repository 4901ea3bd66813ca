//! Whether a change of the configuration would disturb a service. The scheduler plans with and without it.
//!
//! Nothing runs yet after a power failure, so the comparison also covers what would be started and promoted.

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

/// What a change would do. It displays as a predicate.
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

/// The gravest disturbance that the configuration of `after` causes, and that of `before` does not. Both have the same status.
pub(super) fn find(before: Element, after: Element, now: Moment) -> Option<Disturbance> {
    if before.child("configuration") == after.child("configuration") {
        return None;
    }
    if has_other_fencing(&before, &after) {
        return Some(Disturbance::Fencing);
    }

    let [before, after] = [before, after].map(|cib| status::published(&with_promotion_scores(cib)));
    let [old, new] = [&before, &after].map(|cib| Outcome::of(&schedule(&Input::new(cib, now))));
    let lost = old.roles.iter().find_map(|(id, role)| match new.roles.get(id) {
        _ if new.unmanaged.contains(id) && !old.unmanaged.contains(id) => {
            Some(Disturbance::Unmanaged(id.clone()))
        }
        None => Some(Disturbance::Stop(id.clone())),
        Some(new_role) => {
            (*role == Role::Promoted && new_role != role).then(|| Disturbance::Demotion(id.clone()))
        }
    });

    let interrupted = new.interruptions.difference(&old.interruptions).map(|(id, _)| id);
    let redefined = old.roles.keys().filter(|id| definition(&before, id) != definition(&after, id));
    lost.or_else(|| interrupted.chain(redefined).next().cloned().map(Disturbance::Interruption))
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
            if let Some((resource, node)) = action.resource.as_ref().zip(action.node.as_ref())
                && interrupts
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
fn definition<'a>(cib: &'a Element, id: &str) -> Option<([Option<&'a str>; 4], Vec<&'a Element>)> {
    let primitive = cib
        .at(&["configuration", "resources"])?
        .descendants()
        .find(|part| part.id() == Some(id))?;
    let agent = ["class", "provider", "type", "template"].map(|name| primitive.attr(name));
    Some((agent, primitive.children_named("instance_attributes").collect()))
}

/// Whether a fence device has been changed or removed, or the levels or the properties that decide who may act differ.
fn has_other_fencing(before: &Element, after: &Element) -> bool {
    let rules = |cib| {
        let properties = Properties::in_force(cib);
        (properties.is_fencing_enabled(), properties.quorum_policy())
    };
    let [old_levels, new_levels] =
        [before, after].map(|cib| cib.at(&["configuration", "fencing-topology"]));
    let [old, new] =
        [before, after].map(|cib| cib.child("configuration").map(resources).unwrap_or_default());
    let mut devices = old.iter().filter(|(_, resource)| resource.attr("class") == Some("stonith"));

    rules(before) != rules(after)
        || old_levels != new_levels
        || devices.any(|(id, device)| new.get(id) != Some(device))
}
