//! What to do, in which order (rules in `docs/reference/scheduler`).
//!
//! `request` makes actions, `orderings` relates them; the other modules each know one reason for doing
//! something; `resolve`, `propagate` and `modifiers` settle what must and can be done; `emit` writes the
//! graph.

mod bundle;
mod cleanup;
mod clone;
mod collective;
mod demands;
mod describe;
mod emit;
mod fencing;
mod group;
mod history;
mod internal;
mod located;
mod migration;
mod modifiers;
mod notify;
mod orderings;
mod plan;
mod primitive;
mod probe_order;
mod probes;
mod propagate;
mod recurring;
mod remote;
mod request;
mod resolve;
mod roles;
mod shutdown;
#[cfg(test)]
mod tests;
mod unfencing;

use super::model::{RscIx, Variant, View};
use super::placement::{Placement, ScoreLine};
use crate::transition::Graph;
pub use plan::{Plan, Planned};

/// Does something to a resource of any kind. Groups, clones and bundles are handed one for their
/// parts, so that only the function that tells the kinds apart knows all of them.
type Visit = fn(&mut Plan, RscIx);

/// What to do, and everything that it follows from.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// Everything known and decided.
    pub plan: Plan,
    /// Scores in the order in which they were fixed, and what was noticed on the way.
    pub scores: Vec<ScoreLine>,
    /// What to do, in which order.
    pub graph: Graph,
}

impl Schedule {
    /// Plans what it takes to get everything to its place (phases 4, 5 and 7 to 11).
    pub fn new(placement: Placement) -> Schedule {
        let (mut plan, decided) = Plan::new(placement);
        // What reading noticed was told with the status.
        let mut told = plan.notes_before;
        let mut notes = |plan: &Plan| -> Vec<ScoreLine> {
            let from = std::mem::replace(&mut told, plan.run.notes.len());
            plan.run.notes[from..].iter().cloned().map(ScoreLine::Note).collect()
        };
        demands::meet(&mut plan);
        for top in plan.cluster().top.clone() {
            internal::order_resource(&mut plan, top);
        }
        history::check(&mut plan);
        let mut scores = notes(&plan);
        scores.extend(decided.scores.iter().cloned());
        plan.follow(decided);
        let graph = settle(&mut plan);
        scores.extend(notes(&plan));
        Schedule { plan, scores, graph }
    }
}

/// Actions, their orderings, and the graph of what is left to do.
fn settle(plan: &mut Plan) -> Graph {
    give_up_unassigned(plan);
    history::check_deferred(plan);
    probes::create(plan);
    probes::clear_orphans(plan);
    for top in plan.top.clone() {
        create_resource(plan, top);
    }
    remote::order_actions(plan);
    fencing::plan(plan);
    resolve::resolve(plan);
    propagate::settle(plan, probe_order::add);
    resolve::disable_invalid(plan);
    located::settle(plan);
    emit::graph(plan)
}

/// Actions that exist already follow what placement decided; an instance that it never came to
/// keeps what it has.
fn give_up_unassigned(plan: &mut Plan) {
    for rsc in plan.all_resources() {
        let r = &plan[rsc];
        if r.is_primitive() && r.left_out {
            primitive::unassigned(plan, rsc);
        }
    }
}

/// The actions of a resource of any kind, those of its parts first.
fn create_resource(plan: &mut Plan, rsc: RscIx) {
    match &plan[rsc].variant {
        Variant::Primitive => primitive::create(plan, rsc),
        Variant::Group(_) => group::create_actions(plan, rsc, create_resource),
        Variant::Clone(_) => clone::create_actions(plan, rsc, create_resource),
        Variant::Bundle(_) => bundle::create_actions(plan, rsc, create_resource),
    }
}
