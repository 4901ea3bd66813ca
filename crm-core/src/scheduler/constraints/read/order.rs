//! `rsc_order`.

use std::sync::Arc;

use crate::scalar::{is_true, parse_int};
use crate::scheduler::constraints::Constraints;
use crate::scheduler::constraints::orderings::order;
use crate::scheduler::model::{
    Demand, OrderFlags, OrderOrigin, OrderSide, Ordering, Release, RscIx, Severity, Subject, Task,
};

use super::Reader;
use super::targets::{Set, Target};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Mandatory,
    Optional,
    Serialize,
}

/// Which of the orderings of a constraint is made.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relation {
    /// The only one of an asymmetric constraint.
    Only,
    /// The one that is written, of a symmetric constraint.
    Forward,
    /// The one that follows from it.
    Inverse,
}

/// What an order means for its two actions, by its kind and direction.
fn modifiers(release: Release, kind: Kind, first: &Task, relation: Relation) -> OrderFlags {
    match (kind, relation) {
        (Kind::Optional, _) => OrderFlags::ORDER,
        (Kind::Serialize, _) if release.serializes_apart() => OrderFlags::SERIALIZE,
        (Kind::Serialize, _) => OrderFlags::ORDER | OrderFlags::SERIALIZE,
        (Kind::Mandatory, Relation::Only) => OrderFlags::ORDER | OrderFlags::ASYMMETRIC,
        (Kind::Mandatory, Relation::Inverse) => OrderFlags::ORDER | OrderFlags::FIRST_REQ,
        (Kind::Mandatory, Relation::Forward) => {
            let flags = OrderFlags::ORDER | OrderFlags::THEN_REQ;
            match first {
                Task::Start | Task::Promote => flags | OrderFlags::FIRST_RUNNABLE,
                _ => flags,
            }
        }
    }
}

/// The action that undoes another; for the way back of a symmetric order.
fn invert(task: &Task) -> Option<Task> {
    Some(match task {
        Task::Start => Task::Stop,
        Task::Stop => Task::Start,
        Task::Promote => Task::Demote,
        Task::Demote => Task::Promote,
        Task::Promoted => Task::Demoted,
        Task::Demoted => Task::Promoted,
        Task::Running => Task::Stopped,
        Task::Stopped => Task::Running,
        _ => return None,
    })
}

fn action(set: &Set) -> Task {
    set.action.as_deref().map_or(Task::Start, Task::parse)
}

impl Reader<'_, '_> {
    /// Reads the constraint into orderings.
    pub(super) fn ordering(&self, constraints: &mut Constraints) {
        let kind = self.kind(constraints, self.element.attr("kind"), self.element.attr("score"));
        let symmetrical = self.element.attr("symmetrical").map(|v| is_true(Some(v)));
        let symmetric = self.is_symmetric(constraints, kind, symmetrical);
        let sets = self.finder.sets(constraints, self.doc, self.element);
        if !sets.is_empty() {
            self.order_sets(constraints, &sets, kind, symmetric, symmetrical);
            return;
        }
        let (Some(first), Some(then)) = (self.element.attr("first"), self.element.attr("then"))
        else {
            self.complain(
                constraints,
                format!("Ignoring constraint '{}' without resources", self.id),
            );
            return;
        };
        let found = (self.finder.target(constraints, first), self.finder.target(constraints, then));
        let first_action = self.element.attr("first-action").unwrap_or("start");
        let then_action = self.element.attr("then-action").unwrap_or(first_action);
        match found {
            (Target::Unknown, _) => self.no_such(constraints, first),
            (_, Target::Unknown) => self.no_such(constraints, then),
            (Target::One(a), Target::One(b)) => {
                let sides = (
                    self.order_instance(constraints, a, "first-instance"),
                    self.order_instance(constraints, b, "then-instance"),
                );
                if let (Some(a), Some(b)) = sides {
                    let first = (a, Task::parse(first_action));
                    let then = (b, Task::parse(then_action));
                    self.order_two(constraints, first, then, kind, symmetric);
                }
            }
            _ => {
                // A tag or template stands for all of its resources, in no order among themselves
                //
                let mut sets = [first, then].map(|id| self.finder.set_of(constraints, id, None));
                sets[0].action = self.element.attr("first-action").map(Arc::from);
                sets[1].action = self.element.attr("then-action").map(Arc::from);
                self.order_sets(constraints, &sets, kind, symmetric, symmetrical);
            }
        }
    }

    /// Reads `kind`; a score of 0 is the old way to say that the order is optional.
    fn kind(&self, constraints: &mut Constraints, kind: Option<&str>, score: Option<&str>) -> Kind {
        match kind.map(str::to_ascii_lowercase).as_deref() {
            None => match score.and_then(parse_int) {
                Some(0) => Kind::Optional,
                Some(_) | None => Kind::Mandatory,
            },
            Some("mandatory") => Kind::Mandatory,
            Some("optional") => Kind::Optional,
            Some("serialize") => Kind::Serialize,
            Some(other) => {
                let text = format!(
                    "Resetting 'kind' for constraint {} to 'Mandatory' because '{other}' is not \
                     valid",
                    self.id
                );
                self.complain_of(other, constraints, text);
                Kind::Mandatory
            }
        }
    }

    /// Orders also hold the other way round unless they say otherwise; serializing ones never do
    ///
    fn is_symmetric(&self, constraints: &mut Constraints, kind: Kind, given: Option<bool>) -> bool {
        match (kind, given) {
            (Kind::Serialize, Some(true)) => {
                let text = format!(
                    "Ignoring 'symmetrical' for constraint {} because not valid with kind \
                     'Serialize'",
                    self.id
                );
                constraints.run.say(Severity::ConfigWarning, Subject::object(self.id), text);
                false
            }
            (Kind::Serialize, _) => false,
            (_, given) => given.unwrap_or(true),
        }
    }

    fn no_such(&self, constraints: &mut Constraints, id: &str) {
        let text =
            format!("Ignoring constraint '{}' because resource '{id}' does not exist", self.id);
        self.complain_of(id, constraints, text);
    }

    /// The instance that a legacy attribute selects.
    fn order_instance(
        &self,
        constraints: &mut Constraints,
        rsc: RscIx,
        attribute: &str,
    ) -> Option<RscIx> {
        let Some(number) = self.element.attr(attribute) else { return Some(rsc) };
        let found = constraints[rsc]
            .children
            .iter()
            .copied()
            .find(|c| constraints[*c].instance.is_some_and(|n| n.to_string() == number));
        if found.is_none() {
            let text = format!(
                "Ignoring constraint '{}' because resource '{}' has no instance '{number}'",
                self.id, constraints[rsc].id
            );
            self.complain(constraints, text);
        }
        found
    }

    /// Orders two actions, and their opposites if the order is symmetric.
    fn order_two(
        &self,
        constraints: &mut Constraints,
        first: (RscIx, Task),
        then: (RscIx, Task),
        kind: Kind,
        symmetric: bool,
    ) {
        let restart = kind == Kind::Optional && constraints[then.0].restart_type_restart;
        let relation = if symmetric { Relation::Forward } else { Relation::Only };
        let mut flags = modifiers(constraints.release, kind, &first.1, relation);
        if restart {
            flags |= OrderFlags::THEN_REQ;
        }
        let minimum = self.minimum(constraints, first.0);
        if minimum > 0 {
            self.order_minimum(constraints, &first, &then, flags, minimum);
        } else {
            self.add(constraints, task(&first), task(&then), flags);
        }
        if !symmetric {
            return;
        }
        let (Some(undo_first), Some(undo_then)) = (invert(&first.1), invert(&then.1)) else {
            let text =
                format!("Cannot invert constraint '{}' (please specify inverse manually)", self.id);
            constraints.run.say(Severity::ConfigWarning, Subject::object(self.id), text);
            return;
        };
        let mut flags = modifiers(constraints.release, kind, &undo_first, Relation::Inverse);
        if restart {
            flags |= OrderFlags::FIRST_REQ;
        }
        self.add(constraints, task(&(then.0, undo_then)), task(&(first.0, undo_first)), flags);
    }

    fn minimum(&self, constraints: &mut Constraints, first: RscIx) -> u32 {
        let r = &constraints[first];
        if r.clone_data().is_none() {
            return 0;
        }
        if let Some(text) = r.meta.get("clone-min") {
            return crate::scalar::parse_count(Some(text), 0);
        }
        let all = self.element.attr("require-all");
        if all.is_some() {
            let text = "'require-all' of orders is deprecated; clones have 'clone-min'";
            constraints.run.say_once(Severity::ConfigWarning, Subject::object(self.id), text);
        }
        let all = all.and_then(crate::scalar::parse_bool);
        u32::from(all == Some(false))
    }

    /// Has `then` wait until enough instances of `first` are there.
    fn order_minimum(
        &self,
        constraints: &mut Constraints,
        first: &(RscIx, Task),
        then: &(RscIx, Task),
        flags: OrderFlags,
        minimum: u32,
    ) {
        let name = format!("clone-one-or-more:{}", self.id);
        let gate = gate(constraints, &name, minimum);
        let into = OrderFlags::ONE_OR_MORE | OrderFlags::THEN_PRINTED;
        for instance in constraints[first.0].children.clone() {
            let side = OrderSide::task(instance, first.1.clone());
            self.add(constraints, side, gate.clone(), into);
        }
        let after = flags | OrderFlags::FIRST_RUNNABLE;
        self.add(constraints, gate.clone(), task(then), after);
    }

    /// Orders the members of each set, and each set after the one before it.
    fn order_sets(
        &self,
        constraints: &mut Constraints,
        sets: &[Set],
        kind: Kind,
        symmetric: bool,
        given: Option<bool>,
    ) {
        let mut last: Option<&Set> = None;
        for set in sets {
            if let Some(id) = set.unknown.clone() {
                self.no_such(constraints, &id);
                return;
            }
            self.order_in_set(constraints, set, kind, given);
            if let Some(last) = last {
                let relation = if symmetric { Relation::Forward } else { Relation::Only };
                self.order_two_sets(constraints, last, set, kind, relation);
                if symmetric {
                    self.order_two_sets(constraints, set, last, kind, Relation::Inverse);
                }
            }
            last = Some(set);
        }
    }

    fn order_in_set(
        &self,
        constraints: &mut Constraints,
        set: &Set,
        kind: Kind,
        given: Option<bool>,
    ) {
        let kind = match &set.kind {
            Some(text) => self.kind(constraints, Some(text), None),
            None => kind,
        };
        let symmetric = self.is_symmetric(constraints, kind, set.symmetrical.or(given));
        let action = action(set);
        if set.members.len() < 2 {
            return;
        }
        let relation = if symmetric { Relation::Forward } else { Relation::Only };
        let flags = modifiers(constraints.release, kind, &action, relation);
        let side = |rsc: RscIx, action: &Task| OrderSide::task(rsc, action.clone());
        for (at, &member) in set.members.iter().enumerate() {
            let rest = &set.members[at + 1..];
            let followers = match kind {
                Kind::Serialize => rest,
                _ if set.sequential => &rest[..rest.len().min(1)],
                _ => &[],
            };
            for &follower in followers {
                self.add(constraints, side(member, &action), side(follower, &action), flags);
            }
        }
        if !symmetric || !set.sequential {
            return;
        }
        let Some(undo) = invert(&action) else { return };
        let flags = modifiers(constraints.release, kind, &undo, Relation::Inverse);
        for pair in set.members.windows(2) {
            self.add(constraints, side(pair[1], &undo), side(pair[0], &undo), flags);
        }
    }

    /// Orders two neighbouring sets. For the way back, `first` is the set that is written
    /// second.
    fn order_two_sets(
        &self,
        constraints: &mut Constraints,
        first: &Set,
        then: &Set,
        kind: Kind,
        relation: Relation,
    ) {
        let inverse = relation == Relation::Inverse;
        let tasks = (action(first), action(then));
        let (first_task, then_task) = if inverse {
            match (invert(&tasks.0), invert(&tasks.1)) {
                (Some(a), Some(b)) => (a, b),
                _ => return,
            }
        } else {
            tasks
        };
        let decides =
            if constraints.release.sets_ask_first_action() { &first_task } else { &then_task };
        let flags = modifiers(constraints.release, kind, decides, relation);
        let require_all = first.require_all || matches!(first_task, Task::Stop | Task::Demote);
        if !require_all {
            let gate = gate(constraints, &format!("one-or-more:{}", first.id), 1);
            let into = OrderFlags::ONE_OR_MORE | OrderFlags::THEN_PRINTED;
            for &rsc in &first.members {
                let side = OrderSide::task(rsc, first_task.clone());
                self.add(constraints, side, gate.clone(), into);
            }
            for &rsc in &then.members {
                let side = OrderSide::task(rsc, then_task.clone());
                let after = flags | OrderFlags::FIRST_RUNNABLE;
                self.add(constraints, gate.clone(), side, after);
            }
            return;
        }
        let firsts = end_of(first, !inverse);
        let thens = end_of(then, inverse);
        for &a in firsts {
            for &b in thens {
                let sides =
                    (OrderSide::task(a, first_task.clone()), OrderSide::task(b, then_task.clone()));
                self.add(constraints, sides.0, sides.1, flags);
            }
        }
    }

    fn add(
        &self,
        constraints: &mut Constraints,
        first: OrderSide,
        then: OrderSide,
        flags: OrderFlags,
    ) {
        let origin = OrderOrigin::Cib(self.id.into());
        order(constraints, Ordering { first, then, flags, origin });
    }
}

/// A synchronisation point without a resource, reached when `firsts` of the actions that are ordered
/// before it with [`OrderFlags::ONE_OR_MORE`] are runnable.
fn gate(constraints: &mut Constraints, name: &str, firsts: u32) -> OrderSide {
    let name: Arc<str> = name.into();
    constraints.run.demands.push(Demand::Gate(name.clone(), firsts));
    OrderSide::Gate(name)
}

/// The last or the first member of an explicitly sequential set, else all.
fn end_of(set: &Set, last: bool) -> &[RscIx] {
    let members = &set.members;
    if !set.explicitly_sequential {
        members
    } else if last {
        &members[members.len().saturating_sub(1)..]
    } else {
        &members[..members.len().min(1)]
    }
}

fn task(side: &(RscIx, Task)) -> OrderSide {
    OrderSide::task(side.0, side.1.clone())
}
