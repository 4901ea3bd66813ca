//! Finds the primitives that are *stopped on purpose*. The administrator keeps them from running without having
//! disabled them: through a resource that they depend on, or with a location rule about the time.
//!
//! A ban or a standby that leaves a service without a node does not count as intended, and remains an outage.
//!
//! [`Intent::read`] starts from three direct causes: a target role, a ticket that is not granted, and a rule about the
//! time. It passes each cause on to whatever depends on that resource. For example, if `fs` is disabled and `db` must
//! run with it, `db` "does not run, because fs is disabled". That is a notice instead of a critical problem.
//!
//! A cause keeps a primitive either from starting or only from being promoted; see [`NeededRole`]. In a dependency, the
//! *dependent* cannot run without the *primary*. The *leaves* of a resource are the instances of its primitives.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{
    Cause, Cluster, Location, NodeIx, Resource, Role, RscIx, View as _,
};

use crate::dependencies::{self, Dependency};

/// The first cause for each primitive, as a clause, by its ID.
type Causes = BTreeMap<String, String>;

/// The role that a primitive needs, or is kept from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NeededRole {
    /// It has to run.
    Started,
    /// It has to be promoted.
    Promoted,
}

impl NeededRole {
    /// The promoted role, or else the started one.
    pub fn promoted_if(is_promoted: bool) -> NeededRole {
        if is_promoted { NeededRole::Promoted } else { NeededRole::Started }
    }
}

/// Whether the configuration has a resource, and does not stop it.
pub fn is_enabled(cluster: &Cluster, rsc: RscIx) -> bool {
    let resource = &cluster[rsc];
    !resource.orphan && target_role(resource) != Some(Role::Stopped) && !cluster.options.stop_all
}

/// Whether an instance only serves while it is promoted.
pub fn is_promotable(cluster: &Cluster, leaf: RscIx) -> bool {
    let top = &cluster[cluster.top_of(leaf)];
    if let Some(clone) = top.clone_data()
        && clone.promotable
    {
        return clone.promoted_max > 0;
    }
    top.bundle_data().is_some_and(|bundle| bundle.promoted_max > 0)
}

/// The primitives that are not meant to run or to be promoted, with the causes.
#[derive(Default)]
pub struct Intent {
    stopped: Causes,
    /// These may run, but are not meant to be promoted.
    unpromoted: Causes,
    /// The top-level resources that wait for a ticket.
    awaiting_ticket: BTreeSet<RscIx>,
}

impl Intent {
    /// Finds the direct causes, and passes them on to all dependents. `plan` must have the record of its scores.
    pub fn read(cib: &Element, cluster: &Cluster, plan: &Plan) -> Intent {
        let mut intent = Intent::default();
        intent.add_disabled(plan);
        intent.add_tickets(cib, cluster, plan);
        intent.add_time_rules(plan, &LocationRules::read(cib));

        if !intent.stopped.is_empty() || !intent.unpromoted.is_empty() {
            let dependencies = dependencies::all(&plan.constraints);
            // Repeat until the causes have reached the end of every chain.
            while intent.add_dependents(plan, &dependencies) {}
        }
        intent
    }

    /// Why a primitive is not meant to reach `role`.
    pub fn cause(&self, id: &str, role: NeededRole) -> Option<&String> {
        match role {
            NeededRole::Started => self.stopped.get(id),
            NeededRole::Promoted => self.stopped.get(id).or(self.unpromoted.get(id)),
        }
    }

    /// Whether a top-level resource, or a member of it, waits for a ticket.
    pub fn awaits_ticket(&self, top: RscIx) -> bool {
        self.awaiting_ticket.contains(&top)
    }

    /// The first cause that applies to any primitive in a resource.
    pub fn cause_within(&self, plan: &Plan, rsc: RscIx, role: NeededRole) -> Option<&String> {
        plan.leaves(rsc).into_iter().find_map(|leaf| self.cause(&plan[leaf].xml_id, role))
    }

    /// Records that `cause` keeps the primitives in a resource from `role`. Returns whether one of them was new.
    fn add(&mut self, plan: &Plan, rsc: RscIx, role: NeededRole, cause: &str) -> bool {
        let causes = match role {
            NeededRole::Started => &mut self.stopped,
            NeededRole::Promoted => &mut self.unpromoted,
        };

        let previous_count = causes.len();
        for leaf in plan.leaves(rsc) {
            causes.entry(plan[leaf].xml_id.to_string()).or_insert_with(|| cause.into());
        }
        causes.len() > previous_count
    }

    /// Adds the primitives whose target role stops or demotes them.
    fn add_disabled(&mut self, plan: &Plan) {
        for rsc in plan.all_resources().filter(|&rsc| plan[rsc].is_primitive()) {
            // The cluster does not apply the target role to an unmanaged resource, so it keeps running.
            if !plan[rsc].managed && !plan[rsc].active_on.is_empty() {
                continue;
            }

            let id = &plan[rsc].xml_id;
            match target_role(&plan[rsc]) {
                Some(Role::Stopped) => {
                    self.add(plan, rsc, NeededRole::Started, &format!("{id} is disabled"));
                }
                Some(Role::Unpromoted) => {
                    self.add(plan, rsc, NeededRole::Promoted, &format!("{id} is demoted"));
                }
                _ => {}
            }
        }
    }

    /// Adds the resources that wait for a ticket, in order to start or to be promoted.
    fn add_tickets(&mut self, cib: &Element, cluster: &Cluster, plan: &Plan) {
        let gated = awaiting_tickets(cib, cluster);
        if gated.is_empty() {
            return;
        }

        for &top in &cluster.top {
            let leaves = cluster.leaves(top);
            let is_wanted = |leaf: &RscIx| is_enabled(cluster, *leaf) && cluster[*leaf].managed;
            let is_excluded = |leaf: &RscIx| {
                let owners = std::iter::successors(Some(*leaf), |&rsc| cluster[rsc].parent);
                let mut steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
                let is_inactive = cluster[*leaf].active_on.is_empty();
                is_inactive
                    && plan[*leaf].assigned.is_none()
                    && steps.any(|step| matches!(step.cause, Cause::Ticket(_)))
            };
            let lacks_promotion = |leaf: &RscIx| {
                is_promotable(cluster, *leaf) && cluster[*leaf].role != Role::Promoted
            };

            let mut waiting: Vec<(RscIx, NeededRole)> = Vec::new();
            for leaf in leaves.iter().filter(|leaf| is_wanted(leaf) && is_excluded(leaf)) {
                waiting.push((*leaf, NeededRole::Started));
            }
            if gated.contains(&*cluster[top].xml_id) && leaves.iter().all(lacks_promotion) {
                waiting.push((top, NeededRole::Promoted));
            }

            for (rsc, role) in waiting {
                self.add(plan, rsc, role, &format!("{} waits for its ticket", plan[rsc].xml_id));
                self.awaiting_ticket.insert(top);
            }
        }
    }

    /// Adds the resources that a rule about the time excludes from all nodes that other constraints allow.
    ///
    /// Only fixed locations count as exclusions. If a rule excludes node A at night, and a failure excludes node B, the
    /// resource is meant to run on B, so it has an outage.
    fn add_time_rules(&mut self, plan: &Plan, rules: &LocationRules<'_>) {
        for location in plan.locations.iter() {
            let Some(constraint) = rules.timed.get(&*location.id) else { continue };
            if !is_restricting(plan, location) {
                continue;
            }

            let rsc = location.rsc;
            let role = NeededRole::promoted_if(location.role == Some(Role::Promoted));
            if plan.node_order.iter().all(|&node| rules.excludes(plan, rsc, role, node)) {
                let id = &plan[rsc].xml_id;
                let cause = format!("location '{constraint}' excludes {id} at this time");
                self.add(plan, rsc, role, &cause);
            }
        }
    }

    /// Passes the causes on along each dependency, and to the next member of each group. Returns whether that has
    /// added anything.
    fn add_dependents(&mut self, plan: &Plan, dependencies: &[Dependency]) -> bool {
        let mut has_grown = false;

        for Dependency { dependent, primary } in dependencies {
            let primary_role = NeededRole::promoted_if(primary.is_promoted);
            let dependent_role = NeededRole::promoted_if(dependent.is_promoted);
            if let Some(cause) = self.cause_within(plan, primary.resource, primary_role).cloned() {
                has_grown |= self.add(plan, dependent.resource, dependent_role, &cause);
            }
        }

        for group in plan.all_resources().filter(|&rsc| plan[rsc].group_data().is_some()) {
            let members = plan.children(group);
            for (&member, &next) in members.iter().zip(members.iter().skip(1)) {
                if let Some(cause) = self.cause_within(plan, member, NeededRole::Started).cloned() {
                    has_grown |= self.add(plan, next, NeededRole::Started, &cause);
                }
            }
        }

        has_grown
    }
}

/// The role that the configuration asks for.
fn target_role(resource: &Resource) -> Option<Role> {
    resource.meta.get("target-role").and_then(Role::parse)
}

/// The IDs of the resources that a constraint ties to a ticket which this site does not hold.
fn awaiting_tickets<'a>(cib: &'a Element, cluster: &Cluster) -> BTreeSet<&'a str> {
    let is_held = |id: &str| {
        cluster.tickets.iter().any(|ticket| *ticket.id == *id && ticket.granted && !ticket.standby)
    };
    let sections = cib.at(&["configuration", "constraints"]).into_iter();
    let constraints = sections.flat_map(|section| section.children_named("rsc_ticket"));

    let mut ids = BTreeSet::new();
    for constraint in constraints.filter(|own| !own.attr("ticket").is_some_and(is_held)) {
        let listed = constraint.descendants().filter(|element| element.name() == "resource_ref");
        ids.extend(listed.filter_map(Element::id).chain(constraint.attr("rsc")));
    }
    ids
}

/// Whether a location currently keeps its resource off any node.
fn is_restricting(plan: &Plan, location: &Location) -> bool {
    let bans_a_node = location.nodes.iter().any(|(_, score)| score.is_forbidden());

    // In an opt-in cluster, a rule that matches no node withdraws the permission to run.
    let withdraws_permission = location.nodes.is_empty() && !plan.options.symmetric;
    bans_a_node || withdraws_permission
}

/// The *fixed* locations, whose result no failure can change. Each is identified by the ID of its constraint or rule.
#[derive(Default)]
struct LocationRules<'a> {
    /// Those that depend on the time, each with the ID of its constraint.
    timed: BTreeMap<&'a str, &'a str>,
    /// Those that always have the same result.
    constant: BTreeSet<&'a str>,
}

impl<'a> LocationRules<'a> {
    fn read(cib: &'a Element) -> LocationRules<'a> {
        let mut rules = LocationRules::default();
        let Some(section) = cib.at(&["configuration", "constraints"]) else { return rules };

        for constraint in section.children_named("rsc_location") {
            let Some(constraint_id) = constraint.id() else { continue };

            // In the constraint of a move or a ban, a date is only the lifetime.
            if constraint_id.starts_with("cli-") {
                continue;
            }

            // The scheduler names a location after its rule or, without a rule, after the constraint.
            for element in constraint.children_named("rule").chain([constraint]) {
                let Some(id) = element.id() else { continue };
                if may_read_changing_attribute(element) {
                    continue;
                }

                if element.descendants().any(|inner| inner.name() == "date_expression") {
                    rules.timed.insert(id, constraint_id);
                } else {
                    rules.constant.insert(id);
                }
            }
        }
        rules
    }

    fn is_fixed(&self, location: &Location) -> bool {
        self.timed.contains_key(&*location.id) || self.constant.contains(&*location.id)
    }

    /// Whether a resource cannot have `role` on a node: a fixed location bans it, or it lacks a location that permits
    /// it.
    fn excludes(&self, plan: &Plan, rsc: RscIx, role: NeededRole, node: NodeIx) -> bool {
        let applicable = plan.locations.iter().filter(|location| {
            let covers_resource = location.rsc == rsc || plan.is_ancestor(location.rsc, rsc);
            let covers_role = location.role.is_none() || role == NeededRole::Promoted;
            covers_resource && covers_role && self.is_fixed(location)
        });

        let mut scores = applicable.flat_map(|location| &location.nodes);
        let is_banned = scores.any(|(scored, score)| *scored == node && score.is_forbidden());
        is_banned || plan.lacks_location(rsc, node)
    }
}

/// Whether a rule may read a node attribute that an agent changes. Any attribute but the node's name may be one, and a
/// rule that is referenced by ID is not followed.
fn may_read_changing_attribute(rule: &Element) -> bool {
    rule.descendants().chain([rule]).any(|element| {
        element.attr("attribute").is_some_and(|name| name != "#uname")
            || element.attr("score-attribute").is_some()
            || element.attr("id-ref").is_some()
    })
}
