//! Where a contribution comes from, in words.

use crate::Score;
use crate::scalar::step::Step;
use crate::scheduler::Plan;
use crate::scheduler::input::failcount;
use std::sync::Arc;

use serde::Serialize;

use crate::scheduler::model::{
    Block, Cause, ColocationIx, Location, NodeIx, Role, RscIx, View as _,
};

use super::names::{configured, name, place, replica_node};

/// What is named as the end of an explanation: something in the CIB, or a documented rule.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase", tag = "kind")]
pub enum Origin {
    /// An element of the CIB.
    Cib {
        /// Its `id`.
        id: Arc<str>,
    },
    /// A rule of the scheduler, as `docs/reference/scheduler` numbers them.
    Rule {
        /// Its number.
        rule: &'static str,
    },
    /// A recorded operation, or the history of a resource.
    Operation {
        /// Its `id`.
        id: Arc<str>,
        /// The node that it was recorded on.
        node: Arc<str>,
    },
    /// The state of a node.
    Node {
        /// Its name.
        node: Arc<str>,
    },
    /// A cluster option.
    Option {
        /// Its name.
        name: &'static str,
    },
}

/// A cause that can be shown.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Source {
    /// The id or rule.
    pub origin: Origin,
    /// One clause that says what it is.
    pub text: String,
    /// The other resource, if it is about one.
    pub resource: Option<Arc<str>>,
    /// The ID of its origin is shown after the text, because it is not obvious where to look.
    #[serde(skip)]
    pub(super) cites: bool,
}

impl Source {
    /// Describes what changed the score of `rsc` on `node`.
    pub(super) fn of(plan: &Plan, rsc: RscIx, node: NodeIx, cause: Cause) -> Source {
        match cause {
            Cause::Location(ix) => {
                let location = &plan[ix];
                if location.health {
                    let text = format!("health of the node under strategy '{}'", location.id);
                    return Source::rule("I-220", text);
                }
                let text = format!("location '{}'", location.id);
                Source::cib(location.id.clone(), text)
            }
            Cause::Colocation(ix, other) => colocation(plan, ix, rsc, other),
            Cause::Ticket(ix) => {
                let ticket = &plan[ix];
                let state = if ticket.granted { "in standby" } else { "not granted" };
                let text = format!("ticket '{}' is {state}", ticket.id);
                let mut dependencies = plan
                    .ticket_dependencies
                    .iter()
                    .filter(|d| d.ticket == ix && (d.rsc == rsc || plan.is_ancestor(d.rsc, rsc)));
                match dependencies.next() {
                    Some(dependency) => {
                        Source { cites: true, ..Source::cib(dependency.id.clone(), text) }
                    }
                    None => Source::rule("P-59", text),
                }
            }
            Cause::Stickiness => stickiness(plan, rsc),
            Cause::FailureThreshold => {
                let threshold = plan[rsc].migration_threshold;
                let mut counts =
                    plan.leaves(rsc).into_iter().map(|leaf| failcount::recorded(plan, leaf, node));
                let is_infinite = counts.any(|recorded| recorded.count == Score::INFINITY);
                let text = match is_infinite || threshold == Score::INFINITY {
                    true => "its fail count there is INFINITY, as after a failed start".into(),
                    false => format!("failures there reached migration-threshold ({threshold})"),
                };
                Source::rule("P-63", text)
            }
            Cause::Failure
                if plan.failed_ops.iter().all(|failed| plan[failed.history].node != node) =>
            {
                Source::rule(
                    "P-38",
                    "an operation failed on another node with an error that bans every node",
                )
            }
            Cause::NodeScore => node_score(plan, node),
            Cause::Orphan if plan[rsc].instance.is_some() => {
                Source::rule("P-30", "it is an instance beyond those that are configured")
            }
            other => by_rule(other),
        }
    }

    fn rule(rule: &'static str, text: impl Into<String>) -> Source {
        Source { origin: Origin::Rule { rule }, text: text.into(), resource: None, cites: false }
    }

    fn cib(id: Arc<str>, text: String) -> Source {
        Source { origin: Origin::Cib { id }, text, resource: None, cites: false }
    }
}

/// The score that entries for a node start with. Guest and bundle nodes have no element.
fn node_score(plan: &Plan, node: NodeIx) -> Source {
    let text = match replica_node(plan, node) {
        Some(replica) => format!("{replica} runs only the service of its bundle"),
        None => format!("initial score of {}", place(plan, node)),
    };
    let connection = plan[node].connection;
    if connection.is_some_and(|c| plan.bundle_of(c).is_some()) {
        Source::rule("P-129", text)
    } else if connection.is_some_and(|c| plan[c].internal) {
        Source::rule("I-43", text)
    } else {
        Source::cib(plan[node].id.clone(), text)
    }
}

/// What a person can do about a cause that rules a node out.
pub(super) fn remedy(plan: &Plan, rsc: RscIx, node: NodeIx, cause: Cause) -> Option<Step> {
    if let Some(id) = unpromoted_primary(plan, node, cause) {
        let leaves = plan.resource(id).map(|clone| plan.leaves(clone)).unwrap_or_default();
        let is_demoted = leaves.iter().any(|&leaf| plan[leaf].goal == Some(Role::Unpromoted));
        return Some(if is_demoted {
            Step::repair(format!("crm resource promote {id}"))
        } else {
            Step::inspect(format!("crm why {id}"), format!("shows why {id} is not promoted"))
        });
    }
    let text = match cause {
        Cause::FailureThreshold | Cause::Failure => return Some(cleanup(plan, rsc, node)),
        Cause::NodeFull | Cause::EnoughInstances if plan.bundle_of(rsc).is_some() => {
            "add a node, or raise replicas-per-host"
        }
        Cause::Location(ix) => return Some(Step::manual(location_remedy(plan, &plan[ix], node))),
        Cause::Colocation(..) => "let the other resource run there, or change the colocation",
        Cause::Ticket(_) => "grant the ticket to this site",
        Cause::MultiplyActive => "stop the extra instances manually, then clean up",
        Cause::NextRoleStopped => "set target-role to Started, or clean up the failure",
        Cause::ShutdownLock => "start the node that it is locked to, or clear the lock",
        Cause::ExclusiveDiscovery => "allow discovery on this node",
        // The instance is meant for another node, whose obstacle is the one to remove.
        Cause::NodeFull => return None,
        Cause::EnoughInstances => "raise clone-max",
        Cause::ParentBanned => "see its clone or bundle",
        Cause::Capacity => "give the node more capacity, or move something away",
        Cause::NodeUnavailable => "make the node available",
        Cause::Orphan => "configure it again",
        _ => return None,
    };
    Some(Step::manual(text))
}

/// A rule that tests an attribute usually reports a fault, such as a failed check, and is right to ban the node.
fn location_remedy(plan: &Plan, location: &Location, node: NodeIx) -> String {
    if location.health {
        let attributes =
            plan[node].attributes.iter().filter(|(name, _)| name.starts_with("#health"));
        let values = Vec::from_iter(attributes.map(|(name, value)| format!("{name}={value}")));
        return format!("repair what {} reports with {}", place(plan, node), values.join(", "));
    }

    match &location.attribute {
        Some(attribute) => format!(
            "the rule tests the node attribute {attribute}; repair or change what sets it on {}",
            place(plan, node)
        ),
        None => "change or remove the location constraint".into(),
    }
}

/// The clone whose promoted role a colocation needs, if it has an instance on the node and is promoted nowhere.
pub(super) fn unpromoted_primary(plan: &Plan, node: NodeIx, cause: Cause) -> Option<&str> {
    let Cause::Colocation(ix, clone) = cause else { return None };
    let leaves = plan.leaves(clone);
    let is_needed = plan[clone].promotable && plan[ix].primary_role == Some(Role::Promoted);
    let is_there = leaves.iter().any(|&leaf| plan[leaf].assigned == Some(node));
    (is_needed && is_there && leaves.iter().all(|&leaf| plan[leaf].next_role != Role::Promoted))
        .then_some(&plan[clone].xml_id)
}

/// What to do about a failure.
pub(super) fn cleanup(plan: &Plan, rsc: RscIx, node: NodeIx) -> Step {
    let (id, place) = (configured(plan, rsc), place(plan, node));
    let fix = format!(
        "fix the failure on {place} ('crm history agents {id}' there has the agent's output)"
    );
    Step::repair(format!("crm resource cleanup {id}")).after(fix)
}

/// The causes that a fixed sentence describes.
fn by_rule(cause: Cause) -> Source {
    let (rule, text) = match cause {
        Cause::Failure => ("P-38", "an operation failed there with an error that bans the node"),
        Cause::PromotionScore => ("P-120", "promotion score that the agent set there"),
        Cause::NoPromotionScore => ("P-121", "no promotion score is set there"),
        Cause::PromotionIndex => ("P-122", "promotion score of the instance there"),
        Cause::Unmanaged => ("P-29", "it runs there and is not managed"),
        Cause::Orphan => ("P-30", "it is no longer configured"),
        Cause::MultiplyActive => ("P-31", "it is active on several nodes, which is not allowed"),
        Cause::NextRoleStopped => ("P-94", "it is to be stopped (target-role or on-fail)"),
        Cause::ShutdownLock => ("P-61", "it is locked to a node that was shut down"),
        Cause::ExclusiveDiscovery => {
            ("P-65", "resource-discovery=exclusive allows other nodes only")
        }
        Cause::NotOnRemote => ("P-68", "it may not run on remote or guest nodes"),
        Cause::Container => ("P-69", "it belongs to the node of its container"),
        Cause::NodeUnavailable => ("P-113", "the node can take no instances now"),
        Cause::ParentBanned => ("P-113", "its clone or bundle may not run there"),
        Cause::NodeFull => ("P-113", "the node already has clone-node-max instances"),
        Cause::EnoughInstances => ("P-110", "clone-max instances are already placed elsewhere"),
        Cause::ImpossiblePreference => {
            ("P-80", "it is preferred there, but a resource colocated with it cannot run there")
        }
        Cause::Capacity => ("P-139", "the node does not have enough free capacity"),
        Cause::NodeScore
        | Cause::Location(_)
        | Cause::Colocation(..)
        | Cause::Ticket(_)
        | Cause::Stickiness
        | Cause::FailureThreshold => ("P-3", "addition of scores"),
    };
    Source::rule(rule, text)
}

/// Where a meta attribute of a resource is set.
pub(super) struct Meta {
    /// The ID of the block.
    pub(super) block: Arc<str>,
    /// The resource itself or what it is in; none for `rsc_defaults`.
    pub(super) holder: Option<RscIx>,
}

pub(super) fn meta(plan: &Plan, rsc: RscIx, name: &str) -> Option<Meta> {
    // What the cluster adds itself has no block in the document, and so no id.
    let has = |b: &&Block| !b.id.is_empty() && b.pairs.iter().any(|(n, _)| &**n == name);
    let own = |r: RscIx| {
        let block = plan[r].meta_blocks.iter().find(has)?;
        Some(Meta { block: block.id.clone(), holder: Some(r) })
    };
    let default = || {
        let block = plan.rsc_defaults.iter().find(has)?;
        Some(Meta { block: block.id.clone(), holder: None })
    };
    std::iter::successors(Some(rsc), |&r| plan[r].parent).find_map(own).or_else(default)
}

fn stickiness(plan: &Plan, rsc: RscIx) -> Source {
    let name = "resource-stickiness";
    match meta(plan, rsc, name) {
        Some(Meta { block, holder }) => Source {
            cites: holder.is_none(),
            ..Source::cib(block, format!("{name}, as it is active there"))
        },
        None => Source::rule("P-62", format!("{name} (default for clones), as it is active there")),
    }
}

/// A colocation, and the resource whose place or preference counts for `rsc`.
fn colocation(plan: &Plan, ix: ColocationIx, rsc: RscIx, other: RscIx) -> Source {
    let colocation = &plan[ix];
    let partner = name(plan, other);
    let primary_side = colocation.primary == other || plan.is_ancestor(colocation.primary, other);
    let called = |it: RscIx| if it == rsc { "it".to_string() } else { name(plan, it) };
    let mut source = match colocation.internal {
        Some(rule) => {
            let within = within(plan, colocation.dependent);
            let text = match primary_side {
                true => format!("{} follows {partner}{within}", called(colocation.dependent)),
                false => {
                    let primary = called(colocation.primary);
                    format!("preference of {partner}, which follows {primary}{within}")
                }
            };
            Source::rule(rule, text)
        }
        None => {
            let text = match primary_side {
                true => format!("colocation '{}', where {partner} is", colocation.id),
                false => format!("colocation '{}', preference of {partner}", colocation.id),
            };
            Source::cib(colocation.id.clone(), text)
        }
    };
    source.resource = Some(plan[other].id.clone());
    source
}

/// ` in the group web`, for a member of that group.
pub(super) fn within(plan: &Plan, rsc: RscIx) -> String {
    let group = plan[rsc].parent.filter(|&parent| plan[parent].group_data().is_some());
    group.map(|group| format!(" in the group {}", plan[group].xml_id)).unwrap_or_default()
}
