//! What orderings mean for what must and what can be done: a fixed point over all links (A-215 to
//!
//!
//! An explicit stack takes the place of Pacemaker's recursion, in the same order, so that the
//! reasons that are recorded are the same too. An action is only looked at again when
//! something it depends on has changed.

use std::sync::Arc;

use crate::scheduler::model::{
    ActionIx, Key, LinkIx, Marks, NodeIx, NotifyKind, OrderFlags, OrderRule, Reason, Relation,
    RscIx, Task, Variant,
};

use super::Plan;
use super::modifiers::Effect;
use super::orderings::link;
use super::probes::assigned_node;
use super::request::with_key;
use super::{collective, notify};

/// Which side of a link changed.
#[derive(Clone, Copy, Default)]
pub(super) struct Changed {
    pub first: bool,
    pub then: bool,
}

impl Changed {
    pub(super) fn merge(&mut self, other: Changed) {
        self.first |= other.first;
        self.then |= other.then;
    }
}

/// Work that is left.
#[derive(Clone, Debug)]
pub(super) enum Job {
    /// Look at an action as the second of all its links.
    Update(ActionIx),
    /// Go on looking, from the link at this position downwards.
    Resume { then: ActionIx, position: usize, changed: bool, before: Marks },
    /// Hold what is colocated with something that cannot do this.
    HoldDependents(ActionIx),
    /// Hold this task of a resource and of its parts, with a text for people and the reason behind
    /// it.
    HoldTask(RscIx, Task, Arc<str>, Reason),
    /// Hold one action, with a text for people and the reason behind it.
    Hold(ActionIx, Arc<str>, Reason),
}

/// The state of the propagation.
pub(super) struct Propagation<'a> {
    pub(super) plan: &'a mut Plan,
    dirty: Vec<bool>,
    /// For each action how it looks, as far as that is known and has not changed since.
    looks: Vec<Option<Look>>,
    stack: Vec<Job>,
    /// What to do after the current link, in order.
    pub(super) requests: Vec<Job>,
    budget: u64,
    /// How many runs are inside each other.
    depth: u32,
    /// The relation that is being looked at.
    pub(super) by: Relation,
}

/// How the action of a collective looks.
#[derive(Clone)]
struct Look {
    /// From nowhere in particular.
    everywhere: Marks,
    /// Whether it looks like that from each node too (see [`seen::is_even`]); made when asked for.
    even: Option<bool>,
    /// From nodes that asked, by node.
    from: Vec<(NodeIx, Marks)>,
}

impl Look {
    fn new(everywhere: Marks) -> Look {
        Look { everywhere, even: None, from: Vec::new() }
    }
}

/// Of how many parts a collective may have for what is remembered of it to be checked, where
/// assertions are made: the check costs what remembering saves.
const CHECKED_PARTS: usize = 64;

/// How many runs may be inside each other. Only the texts of reasons depend on it.
const MAX_DEPTH: u32 = 100;

/// Everything from resolved links to settled marks. What is colocated with something that cannot
/// start is held first; `add_links` adds the links that depend on that.
pub(super) fn settle(plan: &mut Plan, add_links: fn(&mut Plan)) {
    let mut propagation = Propagation::new(plan);
    let all = || (0..propagation.dirty.len()).rev().map(ActionIx::next);
    for ix in all().collect::<Vec<_>>() {
        propagation.requests.push(Job::HoldDependents(ix));
        propagation.run_requests();
    }
    add_links(propagation.plan);
    propagation.dirty.fill(true);
    let all = || (0..propagation.dirty.len()).rev().map(ActionIx::next);
    for ix in all().collect::<Vec<_>>() {
        propagation.requests.push(Job::Update(ix));
        propagation.run_requests();
    }
}

impl<'a> Propagation<'a> {
    fn new(plan: &'a mut Plan) -> Propagation<'a> {
        let (actions, links) = (plan.actions.len(), plan.links.len());
        Propagation {
            dirty: vec![true; actions],
            looks: vec![None; actions],
            stack: Vec::new(),
            requests: Vec::new(),
            // Marks change a few times each; this bound is only met by a cycle of remapped
            // relations that never settles.
            budget: 1_000 + 400 * (actions as u64 + links as u64),
            depth: 0,
            by: Relation::Rule(OrderRule::Restart),
            plan,
        }
    }

    /// Does something in the middle of a link, as far as the depth of such things allows; else
    /// right after it.
    pub(super) fn run_now(&mut self, job: Job) {
        if let Job::Update(ix) = job
            && !self.dirty[ix.ix()]
        {
            return;
        }
        if self.depth == MAX_DEPTH {
            self.requests.push(job);
            return;
        }
        self.depth += 1;
        let stack = std::mem::replace(&mut self.stack, vec![job]);
        let (requests, by) = (std::mem::take(&mut self.requests), self.by);
        self.run();
        self.by = by;
        self.stack = stack;
        self.requests = requests;
        self.depth -= 1;
    }

    fn run_requests(&mut self) {
        self.push_requests();
        self.run();
    }

    fn run(&mut self) {
        while let Some(job) = self.stack.pop() {
            if self.budget == 0 {
                self.stack.clear();
                self.requests.clear();
                return;
            }
            match job {
                Job::Update(then) => {
                    if self.dirty[then.ix()] {
                        self.dirty[then.ix()] = false;
                        self.budget -= 1;
                        self.begin(then);
                    }
                }
                Job::Resume { then, position, changed, before } => {
                    self.look_at(then, position, changed, before);
                }
                Job::HoldDependents(ix) => self.hold_dependents(ix),
                Job::HoldTask(rsc, task, text, reason) => {
                    self.hold_task(rsc, &task, &text, reason);
                }
                Job::Hold(ix, text, reason) => self.hold(ix, &text, reason),
            }
        }
    }

    /// What was asked for first is done first, before anything that was left earlier.
    pub(super) fn push_requests(&mut self) {
        self.stack.extend(self.requests.drain(..).rev());
    }

    /// An action that needs one of several others counts them anew each time, and cannot be done
    /// until there are enough (A-215, step 1).
    fn begin(&mut self, then: ActionIx) {
        let before = self.plan[then].marks;
        if before.has(Marks::REQUIRES_ANY) {
            let action = &mut self.plan[then];
            action.runnable_firsts = 0;
            action.required_firsts = action.required_firsts.max(1);
            action.marks.clear(Marks::RUNNABLE);
            if let Some(&link) = self.plan[then].before.first() {
                let (first, by) = (self.plan[link].first, self.plan.run.journal.of_link(link));
                self.plan.run.journal.held(then, Reason::Action(first, by));
            }
        }
        let position = self.plan[then].before.len();
        self.look_at(then, position, false, before);
    }

    /// Looks at the links below `position`, newest first, until one of them makes others (A-215,
    /// step 2).
    fn look_at(&mut self, then: ActionIx, position: usize, changed: bool, before: Marks) {
        let mut changed = changed;
        for position in (0..position).rev() {
            let link = self.plan[then].before[position];
            let first = self.plan[link].first;
            let effect = self.look_at_link(link);
            changed |= effect.then;
            if effect.first {
                self.request_after(first);
                self.requests.push(Job::Update(first));
            }
            if !self.requests.is_empty() {
                self.stack.push(Job::Resume { then, position, changed, before });
                self.push_requests();
                return;
            }
        }
        self.finish(then, changed, before);
    }

    /// If the action has changed, whatever comes after it is looked at again (A-215, steps 3 and
    /// 4).
    fn finish(&mut self, then: ActionIx, changed: bool, before: Marks) {
        let now = self.plan[then].marks;
        let changed = if now.has(Marks::REQUIRES_ANY) { now != before } else { changed };
        if !changed {
            return;
        }
        if now.has(Marks::REQUIRES_ANY) {
            self.touch(then);
        }
        if before.runnable() && !now.runnable() {
            self.requests.push(Job::HoldDependents(then));
        }
        self.requests.push(Job::Update(then));
        self.request_after(then);
        self.push_requests();
    }

    /// Asks for a look at everything after an action, newest link first.
    pub(super) fn request_after(&mut self, first: ActionIx) {
        for i in (0..self.plan[first].after.len()).rev() {
            let link = self.plan[first].after[i];
            self.requests.push(Job::Update(self.plan[link].then));
        }
    }

    /// One link: conditions, remapping, modifiers.
    fn look_at_link(&mut self, ix: LinkIx) -> Changed {
        let link = self.plan[ix];
        self.by = self.plan.run.journal.of_link(ix);
        let (first, then) = (link.first, link.then);
        let (first_node, then_node) = (self.place(first), self.place(then));
        if link.flags.contains(OrderFlags::SAME_NODE)
            && let (Some(a), Some(b)) = (first_node, then_node)
            && a != b
        {
            self.plan[ix].flags = OrderFlags::NONE;
            return Changed::default();
        }
        let owner = self.plan[first].rsc;
        if let Some(owner) = owner
            && link.flags.contains(OrderFlags::THEN_CANCELS)
            && self.plan[then].marks.required()
        {
            if self.plan[first].marks.required() {
                self.plan[first].marks.set(Marks::OPTIONAL);
                self.plan.run.journal.not_needed(first);
                self.touch(first);
            }
            if self.plan[first].task == Task::Reload {
                self.plan[owner].reload = false;
            }
        }
        let remapped = self.remap(first, then);
        if remapped == first {
            return self.apply_link(ix, first_node, then_node);
        }
        let added = super::orderings::link(self.plan, self.by, remapped, then, link.flags);
        if added.is_some() {
            self.plan[ix].flags = OrderFlags::NONE;
            self.dirty[then.ix()] = true;
        }
        Changed { first: false, then: added.is_some() }
    }

    /// The node of an action; a group starts where its members are assigned.
    fn place(&self, ix: ActionIx) -> Option<NodeIx> {
        let action = &self.plan[ix];
        match action.rsc {
            Some(rsc) if action.task == Task::Start && self.plan[rsc].group_data().is_some() => {
                assigned_node(self.plan, rsc)
            }
            _ => action.node,
        }
    }

    /// What follows a collective's action follows its completion (A-215, step 2).
    fn remap(&self, first: ActionIx, then: ActionIx) -> ActionIx {
        let (a, b) = (&self.plan[first], &self.plan[then]);
        let (Some(a_rsc), Some(b_rsc)) = (a.rsc, b.rsc) else { return first };
        let rsc = &self.plan[a_rsc];
        let Key::Op(task, 0) = &a.key else { return first };
        if rsc.is_primitive() || a_rsc == b_rsc || self.plan.is_ancestor(a_rsc, b_rsc) {
            return first;
        }
        let complete = match task {
            Task::Running | Task::Stopped | Task::Promoted | Task::Demoted => task.clone(),
            task => match notify::completed(task) {
                Some(complete) => complete,
                None => return first,
            },
        };
        let in_bundle = |p: RscIx| matches!(self.plan[p].variant, Variant::Bundle(_));
        let outermost = rsc.parent.is_none_or(|p| rsc.clone_data().is_some() && in_bundle(p));
        let notifies =
            if self.plan.release.only_clones_notify() { rsc.variant.is_many() } else { outermost };
        let key = if rsc.notify && notifies {
            Key::Notify(NotifyKind::ConfirmedPost, complete)
        } else {
            Key::once(complete)
        };
        with_key(self.plan, a_rsc, &key).next().unwrap_or(first)
    }

    /// All modifiers of a link in their order.
    fn apply_link(
        &mut self,
        ix: LinkIx,
        first_node: Option<NodeIx>,
        then_node: Option<NodeIx>,
    ) -> Changed {
        let link = self.plan[ix];
        let (first, then) = (link.first, link.then);
        let first_seen = self.seen(first, then_node);
        let then_seen = self.seen(then, first_node);
        let mut flags = link.flags;
        let mut node = self.plan[then].node;
        if flags.contains(OrderFlags::THEN_REQ_ON_NODE) {
            flags = flags.without(OrderFlags::THEN_REQ_ON_NODE) | OrderFlags::THEN_REQ;
            self.plan[ix].flags = flags;
            self.dirty[then.ix()] = true;
            node = self.plan[first].node;
        }
        let mut changed = Changed::default();
        let effect = Effect { first, then, node, seen: first_seen, modifier: OrderFlags::NONE };
        for modifier in MODIFIERS {
            if !flags.contains(modifier) {
                continue;
            }
            if modifier == OrderFlags::PROBE_RUN {
                let active =
                    self.plan[first].rsc.is_some_and(|r| !self.plan[r].active_on.is_empty());
                if !first_seen.runnable() && active {
                    self.plan[ix].flags = OrderFlags::NONE;
                    continue;
                }
                changed
                    .merge(self.modify(Effect { modifier: OrderFlags::FIRST_RUNNABLE, ..effect }));
                continue;
            }
            changed.merge(self.modify(Effect { modifier, ..effect }));
        }
        self.print(first, then, (first_seen, then_seen), flags);
        changed.merge(self.hold_after_blocked_stop(first, then, flags));
        changed
    }

    /// The marks of an action as an ordering sees it from a node, written back where they
    /// are the parts'.
    ///
    /// Every instance of a clone asks at each of its links how the whole clone looks, so what is
    /// found out is kept until [`Propagation::touch`] says that a part changed.
    pub(super) fn seen(&mut self, ix: ActionIx, node: Option<NodeIx>) -> Marks {
        let Some(rsc) = self.plan[ix].rsc.filter(|&r| !self.plan[r].is_primitive()) else {
            return self.plan[ix].marks;
        };
        let everywhere = self.everywhere(ix);
        let Some(node) = node.filter(|_| self.plan[rsc].clone_data().is_some()) else {
            return everywhere;
        };
        // A clone that can do it somewhere can do it.
        let runnable = if everywhere.runnable() { Marks::RUNNABLE } else { Marks::NONE };
        if let Some(there) = self.remembered(ix, node) {
            debug_assert!(
                self.plan[rsc].children.len() > CHECKED_PARTS
                    || there
                        == collective::marks(self.plan, ix, Some(node), &mut Vec::new()) | runnable
            );
            return there;
        }
        let there = self.seen_on(ix, Some(node)) | runnable;
        // Writing back may have forgotten the look, but no part changed.
        let look = self.looks[ix.ix()].get_or_insert_with(|| Look::new(everywhere));
        if let Err(at) = look.from.binary_search_by_key(&node, |&(n, _)| n) {
            look.from.insert(at, (node, there));
        }
        there
    }

    /// The marks of a collective's action from nowhere in particular.
    fn everywhere(&mut self, ix: ActionIx) -> Marks {
        if let Some(look) = &self.looks[ix.ix()] {
            return look.everywhere;
        }
        let everywhere = self.seen_on(ix, None);
        self.looks[ix.ix()] = Some(Look::new(everywhere));
        everywhere
    }

    /// How a clone's action looks from a node, if that was found out or follows from how it looks
    /// from nowhere.
    fn remembered(&mut self, ix: ActionIx, node: NodeIx) -> Option<Marks> {
        let look = self.looks[ix.ix()].as_mut()?;
        if let Ok(at) = look.from.binary_search_by_key(&node, |&(n, _)| n) {
            return Some(look.from[at].1);
        }
        let everywhere = look.everywhere;
        let even = || collective::is_even(self.plan, ix, everywhere.runnable());
        look.even.get_or_insert_with(even).then_some(everywhere)
    }

    /// The marks of an action on a node alone.
    pub(super) fn seen_on(&mut self, ix: ActionIx, node: Option<NodeIx>) -> Marks {
        let mut back = Vec::new();
        let marks = collective::marks(self.plan, ix, node, &mut back);
        self.write_back(back);
        marks
    }

    fn write_back(&mut self, back: collective::WrittenBack) {
        if back.is_empty() {
            return;
        }
        let mut changed = Vec::new();
        collective::write_back(self.plan, back, |ix| changed.push(ix));
        changed.into_iter().for_each(|ix| self.touch(ix));
    }

    /// A-219 for actions without a resource; else the resource's variant decides.
    fn modify(&mut self, effect: Effect) -> Changed {
        let Effect { first, then, seen: first_seen, modifier, .. } = effect;
        let by = if modifier == OrderFlags::FIRST_REQ { first } else { then };
        if let Some(rsc) = self.plan[by].rsc {
            return self.by_variant(rsc, effect);
        }
        let mut changed = Changed::default();
        let then_marks = self.plan[then].marks;
        if modifier == OrderFlags::THEN_REQ && first_seen.required() && then_marks.optional() {
            self.plan[then].marks.clear(Marks::OPTIONAL);
            self.plan.run.journal.needed(then, Reason::Action(first, self.by));
            changed.then = true;
        } else if modifier == OrderFlags::FIRST_RUNNABLE
            && !first_seen.runnable()
            && then_marks.runnable()
        {
            self.plan[then].marks.clear(Marks::RUNNABLE);
            self.plan.run.journal.held(then, Reason::Action(first, self.by));
            changed.then = true;
        } else if modifier == OrderFlags::ONE_OR_MORE && first_seen.runnable() {
            let action = &mut self.plan[then];
            action.runnable_firsts += 1;
            let enough = action.runnable_firsts >= action.required_firsts;
            if enough && !action.marks.runnable() {
                action.marks.set(Marks::RUNNABLE);
                changed.then = true;
            }
            return changed;
        } else if modifier == OrderFlags::FIRST_REQ
            && first_seen.required()
            && self.plan[first].marks.runnable()
        {
            self.plan[first].marks.clear(Marks::RUNNABLE);
            self.plan.run.journal.held(first, Reason::Action(then, self.by));
            self.touch(first);
            changed.first = true;
        }
        if changed.then {
            self.touch(then);
        }
        changed
    }

    /// What is shown although it needs not be done.
    fn print(
        &mut self,
        first: ActionIx,
        then: ActionIx,
        (first_seen, then_seen): (Marks, Marks),
        flags: OrderFlags,
    ) {
        let first_runs = self.plan[first].marks.runnable() && first_seen.required();
        if flags.contains(OrderFlags::THEN_PRINTED) && first_runs {
            self.plan[then].marks.set(Marks::PRINT_ALWAYS);
            self.plan.run.journal.shown(then, Reason::Action(first, self.by));
        }
        if flags.contains(OrderFlags::FIRST_PRINTED) && then_seen.required() {
            self.plan[first].marks.set(Marks::PRINT_ALWAYS);
            self.plan.run.journal.shown(first, Reason::Action(then, self.by));
        }
    }

    /// Nothing follows a stop that is blocked.
    fn hold_after_blocked_stop(
        &mut self,
        first: ActionIx,
        then: ActionIx,
        flags: OrderFlags,
    ) -> Changed {
        let strong = OrderFlags::THEN_REQ | OrderFlags::FIRST_REQ | OrderFlags::RESTART;
        let action = &self.plan[first];
        let blocked = action.rsc.is_some_and(|r| !self.plan[r].managed && self.plan[r].blocked);
        let holds = flags.intersects(strong)
            && blocked
            && action.task == Task::Stop
            && !action.marks.runnable();
        if holds && self.plan[then].marks.runnable() {
            self.plan[then].marks.clear(Marks::RUNNABLE);
            self.plan.run.journal.held(then, Reason::Action(first, self.by));
            self.touch(then);
            return Changed { first: false, then: true };
        }
        Changed::default()
    }

    /// Notes that an action's marks changed: everything that depends on them is worth a look.
    pub(super) fn touch(&mut self, ix: ActionIx) {
        self.touch_with_followers(ix);
        let Some(rsc) = self.plan[ix].rsc else { return };
        let task = collective::basic(&self.plan[ix].task);
        let mut above = self.plan[rsc].parent;
        while let Some(parent) = above {
            for i in 0..self.plan[parent].actions.len() {
                let own = self.plan[parent].actions[i];
                let about = match &self.plan[own].key {
                    Key::Notify(_, about) => collective::basic(about),
                    _ => collective::basic(&self.plan[own].task),
                };
                if about == task {
                    self.touch_with_followers(own);
                }
            }
            above = self.plan[parent].parent;
        }
    }

    fn touch_with_followers(&mut self, ix: ActionIx) {
        self.dirty[ix.ix()] = true;
        if let Some(look) = self.looks.get_mut(ix.ix()) {
            *look = None;
        }
        for i in 0..self.plan[ix].after.len() {
            let link = self.plan[ix].after[i];
            self.dirty[self.plan[link].then.ix()] = true;
        }
    }

    /// Removes a mark from an action because of another one, and says so.
    pub(super) fn clear_because(&mut self, ix: ActionIx, mark: Marks, because: ActionIx) {
        if !self.plan[ix].marks.has(mark) {
            return;
        }
        self.plan[ix].marks.clear(mark);
        self.touch(ix);
        let reason = Reason::Action(because, self.by);
        if mark == Marks::OPTIONAL {
            self.plan.run.journal.needed(ix, reason);
        } else if mark == Marks::RUNNABLE {
            self.plan.run.journal.held(ix, reason);
        }
        let cause = &self.plan[because];
        if cause.rsc == self.plan[ix].rsc {
            return;
        }
        let change = match mark {
            Marks::OPTIONAL => "required",
            Marks::MIGRATE_RUNNABLE => self.plan.release.not_migratable(),
            _ => "unrunnable",
        };
        let text = match cause.rsc {
            Some(rsc) => format!("{change} {} {}", self.plan[rsc].id, cause.task),
            None => format!("{change} {}", cause.task),
        };
        let overwrite = mark == Marks::MIGRATE_RUNNABLE && !self.plan.release.first_reason_stays();
        self.plan[ix].set_reason(&text, overwrite);
    }

    /// Links two actions during the propagation.
    pub(super) fn add_link(&mut self, first: ActionIx, then: ActionIx, flags: OrderFlags) -> bool {
        let added = link(self.plan, self.by, first, then, flags).is_some();
        if added {
            self.dirty[then.ix()] = true;
        }
        added
    }
}

/// The modifiers in the order in which they act.
const MODIFIERS: [OrderFlags; 11] = [
    OrderFlags::THEN_REQ,
    OrderFlags::RESTART,
    OrderFlags::FIRST_REQ,
    OrderFlags::PROMOTED_FIRST_REQ,
    OrderFlags::ONE_OR_MORE,
    OrderFlags::PROBE_RUN,
    OrderFlags::FIRST_RUNNABLE,
    OrderFlags::MIGRATE_FIRST,
    OrderFlags::PSEUDO_LEFT,
    OrderFlags::ORDER,
    OrderFlags::ASYMMETRIC,
];
