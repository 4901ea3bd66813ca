//! Chooses what to do about the services that cannot serve, and which marks have served their purpose.
//!
//! Whether a move is possible is left to the scheduler: the marks are set in a copy of its input, and the placement
//! shows where the service would serve then.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::agents::{Facts, Manages};
use crm_core::checks::{self, Answer, is_changing, is_serving};
use crm_core::cib::Element;
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::status::StatusMut;
use crm_core::model::status::history::REPORTED_FAILURE;
use crm_core::rules::Moment;
use crm_core::scalar::condition::NO_ANSWER;
use crm_core::scheduler::Placement;
use crm_core::scheduler::input::op_config;
use crm_core::scheduler::model::{Cluster, NodeIx, OnFail, OpDef, RscIx, Task, View as _};
use crm_rules::plan::avoided::{ban_marked_nodes, place, serving_node};
use crm_rules::stacks::{Stack, Stacks};

use super::faults::{CRASHES, Complaint, Fault, Faults, Place};

/// The marks to remove, and then those to set.
#[derive(Debug, Default)]
pub struct Edit {
    pub removed: Vec<Mark>,
    pub added: Vec<Mark>,
}

/// What is done about a complaint.
#[derive(Debug)]
pub enum Remedy {
    /// The edit moves the service to this node.
    Move { to: String, edit: Edit },
    /// The instance that is recorded under this name is restarted.
    Restart { instance: String, mark: Mark },
    /// The service stays as it is. If it has been moved already, this is the node that it came from.
    Stay { came_from: Option<String> },
}

/// The cluster as the next plan will see it.
pub struct Outlook<'a> {
    /// The scheduler's input.
    input: Element,
    now: Moment,
    placement: Placement,
    pub stacks: Stacks,
    pub marks: Vec<Mark>,
    faults: &'a Faults,
}

impl<'a> Outlook<'a> {
    pub fn new(input: Element, now: Moment, faults: &'a Faults) -> Outlook<'a> {
        let placement = place(&input, now);
        let stacks = Stacks::new(&placement);
        let marks = marks::all(&input);
        Outlook { input, now, placement, stacks, marks, faults }
    }

    pub fn cluster(&self) -> &Cluster {
        self.placement.cluster()
    }

    /// The remedy for each complaint that the rule may act on now; at most one for a stack on a node.
    pub fn remedies(&self, complaints: Vec<Complaint>) -> Vec<(Complaint, Remedy)> {
        let mut cases = BTreeMap::new();
        for complaint in complaints {
            if let Some(stack) = self.stacks.of(&complaint.place.resource)
                && let Some(instance) = self.affected_instance(&complaint, stack)
            {
                let edit = self.edit_for_move(&complaint, stack);
                cases
                    .entry((stack, complaint.place.node.clone()))
                    .or_insert((complaint, instance, edit));
            }
        }

        // One placement answers for all stacks, of which a lost carrier may concern hundreds.
        let edits: Vec<&Edit> = cases.values().filter_map(|(_, _, edit)| edit.as_ref()).collect();
        let afterwards = (!edits.is_empty()).then(|| self.placement_after(&edits));

        let mut remedies = Vec::new();
        for ((stack, node), (complaint, instance, edit)) in cases {
            let hosts = afterwards
                .as_ref()
                .map(|placement| self.hosts_in(placement, &complaint.place.resource));
            let target =
                hosts.filter(|all| !all.contains(&node)).and_then(|mut all| all.pop_first());

            let remedy = match edit.zip(target) {
                Some((edit, to)) => Remedy::Move { to, edit },
                None => self.remedy_in_place(&complaint, stack, instance),
            };
            remedies.push((complaint, remedy));
        }
        remedies
    }

    /// The instance that a complaint is about, unless the rule has to leave it alone for now.
    fn affected_instance(&self, complaint: &Complaint, stack: Stack) -> Option<RscIx> {
        let cluster = self.cluster();
        let node = cluster.node_named(&complaint.place.node)?;
        let mut instances = self.stacks.instances(&complaint.place.resource).iter().copied();
        let instance = instances.find(|&leaf| cluster[leaf].active_on.contains(&node))?;

        let parts = || self.stacks.leaves(stack).iter().map(|&leaf| &cluster[leaf]);
        let is_held = parts().any(|part| part.active_on.contains(&node) && !part.managed);
        let is_service =
            !cluster[instance].is_fence_device && !cluster[instance].is_remote_connection;
        if is_held || cluster[node].maintenance || !is_service {
            return None;
        }

        if *complaint.fault == CRASHES {
            let hosts = self.hosts_in(&self.placement, &complaint.place.resource);
            let would_serve_here = hosts.contains(&complaint.place.node);
            return (would_serve_here && !handles_own_failures(cluster, instance))
                .then_some(instance);
        }

        // A check is likely to use the service's address, so it says nothing about the node while that is stopped.
        let lacks_address = parts().any(|part| {
            Facts::of(&part.agent).manages == Manages::Address && part.active_on.is_empty()
        });
        let is_misleading = complaint.fault.code == NO_ANSWER && lacks_address;
        let is_settled = is_serving(&cluster[instance], node) && !parts().any(is_changing);
        (is_settled && !is_misleading && self.stays_on(instance, node)).then_some(instance)
    }

    /// Whether the next plan lets an instance serve on this node.
    fn stays_on(&self, instance: RscIx, node: NodeIx) -> bool {
        serving_node(&self.placement, instance) == Some(node)
    }

    fn marks_of(&self, stack: Stack, kind: Kind) -> impl Iterator<Item = &Mark> {
        let of_kind = self.marks.iter().filter(move |mark| mark.kind == kind);
        of_kind.filter(move |mark| self.stacks.of(&mark.resource) == Some(stack))
    }

    /// The marks that would move a stack to a node that has no fault; none if it must not move.
    fn edit_for_move(&self, complaint: &Complaint, stack: Stack) -> Option<Edit> {
        let cluster = self.cluster();
        let Place { resource, node } = &complaint.place;
        if !self.hosts_in(&self.placement, resource).contains(node) {
            return None;
        }

        let is_experiment = complaint.fault.standby_lag.is_none();
        if is_experiment && self.marks_of(stack, Kind::Moved).next().is_some() {
            return None;
        }

        let mut avoided = BTreeMap::new();
        for (place, code) in self.faults.exclusions() {
            if self.stacks.of(&place.resource) == Some(stack) {
                avoided.insert(place.node.as_str(), code);
            }
        }
        avoided.insert(&complaint.place.node, complaint.fault.code);
        if cluster.nodes.iter().all(|node| !node.available() || avoided.contains_key(&*node.name)) {
            return None;
        }

        let avoid = |(node, fault): (&str, &str)| Mark {
            node: node.into(),
            fault: fault.into(),
            ..mark_for(complaint, Kind::Avoid)
        };
        let mut added: Vec<Mark> = avoided.into_iter().map(avoid).collect();
        added.extend(is_experiment.then(|| mark_for(complaint, Kind::Moved)));
        let removed = self.marks_of(stack, Kind::Avoid).cloned().collect();
        Some(Edit { removed, added })
    }

    fn remedy_in_place(&self, complaint: &Complaint, stack: Stack, instance: RscIx) -> Remedy {
        let cluster = self.cluster();
        let node = &complaint.place.node;
        let was_restarted = self.marks_of(stack, Kind::Restarted).any(|mark| mark.node == *node);
        // With another `on-fail` among the defaults of operations, a failure would stop the service or fence its node.
        let on_fail = op_config(cluster, instance, &Task::parse(REPORTED_FAILURE), 0).on_fail;

        if complaint.fault.restart_helps && !was_restarted && on_fail == OnFail::Recover {
            let resource = &cluster[instance];
            let name = if resource.unique { &resource.id } else { &resource.xml_id };
            let mark = mark_for(complaint, Kind::Restarted);
            return Remedy::Restart { instance: name.to_string(), mark };
        }

        let earlier = self.marks_of(stack, Kind::Moved).find(|mark| mark.node != *node);
        Remedy::Stay { came_from: earlier.map(|mark| mark.node.clone()) }
    }

    fn placement_after(&self, edits: &[&Edit]) -> Placement {
        let mut input = self.input.clone();
        for edit in edits {
            let mut status = StatusMut::new(&mut input);
            for mark in &edit.removed {
                status.set_transient(&mark.node, &mark.attribute(), None);
            }
            for mark in &edit.added {
                status.set_transient(&mark.node, &mark.attribute(), Some(&mark.fault));
            }
        }

        ban_marked_nodes(&mut input, self.now);
        place(&input, self.now)
    }

    /// The nodes on which the [movers](Stacks::movers) of a primitive serve, in a placement of the same configuration.
    fn hosts_in(&self, placement: &Placement, primitive: &str) -> BTreeSet<String> {
        let instances = self.stacks.movers(self.cluster(), primitive).iter();
        let nodes = instances.filter_map(|&instance| serving_node(placement, instance));
        nodes.map(|node| placement.cluster()[node].name.to_string()).collect()
    }

    /// The marks that are not needed any more. `is_calm` reports whether a stack has long been without a fault.
    pub fn obsolete_marks(&self, is_calm: impl Fn(Stack) -> bool) -> Vec<Mark> {
        let mut obsolete = Vec::new();
        let mut expired = Edit::default();
        for mark in &self.marks {
            let Some(stack) = self.stacks.of(&mark.resource) else {
                obsolete.push(mark.clone());
                continue;
            };

            match mark.kind {
                Kind::Avoid if self.has_returned(mark) || self.has_recovered(mark, stack) => {
                    obsolete.push(mark.clone());
                }
                // Something else has undone the move, so another one would be no circle.
                Kind::Moved if self.has_returned(mark) => obsolete.push(mark.clone()),
                Kind::Avoid if is_calm(stack) => expired.removed.push(mark.clone()),
                Kind::Restarted if self.has_answered(mark) => obsolete.push(mark.clone()),
                Kind::Moved | Kind::Restarted if is_calm(stack) => obsolete.push(mark.clone()),
                Kind::Untried if !self.is_failed(mark) => obsolete.push(mark.clone()),
                Kind::Avoid | Kind::Moved | Kind::Restarted | Kind::Untried => {}
            }
        }

        // Nothing has shown that these nodes work again, so a mark stays if its removal would move the service back.
        if !expired.removed.is_empty() {
            let afterwards = self.placement_after(&[&expired]);
            let has_no_effect = |mark: &Mark| {
                self.hosts_in(&afterwards, &mark.resource)
                    == self.hosts_in(&self.placement, &mark.resource)
            };
            obsolete.extend(expired.removed.iter().filter(|mark| has_no_effect(mark)).cloned());
        }
        obsolete
    }

    /// Whether the primitive of a mark has failed on that node, and has not been stopped since.
    fn is_failed(&self, mark: &Mark) -> bool {
        let cluster = self.cluster();
        let Some(node) = cluster.node_named(&mark.node) else { return false };

        let mut instances =
            self.stacks.instances(&mark.resource).iter().map(|&leaf| &cluster[leaf]);
        instances.any(|instance| instance.failed && instance.active_on.contains(&node))
    }

    /// Whether the service runs on the node of a mark after all, because of a hold or for lack of another node.
    fn has_returned(&self, mark: &Mark) -> bool {
        let cluster = self.cluster();
        let Some(node) = cluster.node_named(&mark.node) else { return false };

        let mut instances = self.stacks.movers(cluster, &mark.resource).iter();
        instances.any(|&leaf| is_serving(&cluster[leaf], node) && self.stays_on(leaf, node))
    }

    /// Whether the service of a mark passes its check there again. A restart that has helped may then be repeated.
    fn has_answered(&self, mark: &Mark) -> bool {
        let cluster = self.cluster();
        let Some(node) = cluster.node_named(&mark.node) else { return false };
        let mut places = self.faults.exclusions().map(|(place, _)| place);
        if places.any(|place| place.node == mark.node && place.resource == mark.resource) {
            return false;
        }

        checks::all(&self.input, cluster).iter().any(|check| {
            check.subject == mark.resource
                && check.is_due_on(cluster, node)
                && check.answer_on(cluster, node) == Some(Answer::Good)
        })
    }

    /// Whether the fault of a mark is one that a standby reports, and its node no longer does.
    fn has_recovered(&self, mark: &Mark, stack: Stack) -> bool {
        let is_hidden = Fault::named(&mark.fault).is_some_and(|fault| fault.standby_lag.is_none());
        let mut places = self.faults.exclusions().map(|(place, _)| place);
        let is_excluded = places
            .any(|place| place.node == mark.node && self.stacks.of(&place.resource) == Some(stack));
        !is_hidden && !is_excluded
    }
}

fn mark_for(complaint: &Complaint, kind: Kind) -> Mark {
    Mark {
        kind,
        resource: complaint.place.resource.clone(),
        node: complaint.place.node.clone(),
        fault: complaint.fault.code.into(),
    }
}

/// Whether the configuration says what a failed monitor of an instance leads to, by `migration-threshold` or `on-fail`.
pub fn handles_own_failures(cluster: &Cluster, instance: RscIx) -> bool {
    let resource = &cluster[instance];
    let has_threshold = resource.meta.get("migration-threshold").is_some();

    let has_on_fail = |op: &OpDef| {
        op.name == Task::Monitor
            && op_config(cluster, instance, &op.name, op.interval).meta.get("on-fail").is_some()
    };
    has_threshold || resource.ops.iter().any(has_on_fail)
}
