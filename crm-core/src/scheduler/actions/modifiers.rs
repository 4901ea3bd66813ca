//! The effect of one modifier on the two actions of a link, by the kind of resource
//!

use std::sync::Arc;

use crate::scheduler::model::{
    ActionIx, Fact, Key, Marks, NodeIx, OrderFlags, Reason, Relation, Role, RscIx, Task, Variant,
    View,
};
use crate::scheduler::placement::{best_first, leave};

use super::Plan;
use super::collective::basic;
use super::primitive;
use super::probes::assigned_node;
use super::propagate::{Changed, Job, Propagation};
use super::request::first_of_task;

/// One modifier of a link at work.
#[derive(Clone, Copy)]
pub(super) struct Effect {
    pub first: ActionIx,
    pub then: ActionIx,
    /// The node that it is about, if it is about one.
    pub node: Option<NodeIx>,
    /// The marks that `first` is seen with from there.
    pub seen: Marks,
    pub modifier: OrderFlags,
}

impl Propagation<'_> {
    /// Through the kind of `by`, on the actions of `then`'s parts too.
    pub(super) fn by_variant(&mut self, by: RscIx, effect: Effect) -> Changed {
        match self.plan[by].variant {
            Variant::Primitive => self.pair(effect),
            Variant::Group(_) => self.through_parts(effect, false),
            Variant::Clone(_) | Variant::Bundle(_) => {
                if self.plan[effect.then].rsc.is_none() {
                    Changed::default()
                } else if self.interleaves(effect.first, effect.then) {
                    self.through_pairs(effect)
                } else {
                    self.through_parts(effect, true)
                }
            }
        }
    }

    /// On an action of a collective, then on those of its parts. What follows an instance is looked at
    /// at once.
    fn through_parts(&mut self, effect: Effect, instances: bool) -> Changed {
        let mut changed = self.pair(effect);
        let Some(whole) = self.plan[effect.then].rsc else { return changed };
        let task = self.plan[effect.then].task.clone();
        for part in parts(self.plan, whole) {
            let Some(then) = first_of_task(self.plan, part, &task, effect.node) else { continue };
            if instances && !self.seen_on(then, effect.node).runnable() {
                continue;
            }
            let of_part = self.by_variant(part, Effect { then, ..effect });
            changed.merge(of_part);
            if instances && of_part.then {
                for i in (0..self.plan[then].after.len()).rev() {
                    let link = self.plan[then].after[i];
                    self.run_now(Job::Update(self.plan[link].then));
                }
            }
        }
        changed
    }

    /// Whether instances wait for their partners only.
    fn interleaves(&self, first: ActionIx, then: ActionIx) -> bool {
        let (a, b) = (&self.plan[first], &self.plan[then]);
        let (Some(a_rsc), Some(b_rsc)) = (a.rsc, b.rsc) else { return false };
        let many = |r: RscIx| self.plan[r].variant.is_many();
        let leaving = matches!(b.task, Task::Stop | Task::Demote);
        a_rsc != b_rsc
            && many(a_rsc)
            && many(b_rsc)
            && self.plan.interleaves(if leaving { a_rsc } else { b_rsc })
    }

    /// Each instance of `then` with its partner.
    fn through_pairs(&mut self, effect: Effect) -> Changed {
        let Effect { first, then, node, modifier, .. } = effect;
        let mut changed = Changed::default();
        let (Some(a_rsc), Some(b_rsc)) = (self.plan[first].rsc, self.plan[then].rsc) else {
            return changed;
        };
        let then_task = self.plan[then].task.clone();
        let first_task = match &self.plan[first].key {
            Key::Notify(_, about) => about.clone(),
            _ => self.plan[first].task.clone(),
        };
        let current = matches!(first_task, Task::Stopped | Task::Demoted);
        for instance in parts(self.plan, b_rsc) {
            let Some(partner) = partner(self.plan, instance, a_rsc, current) else {
                let needed = OrderFlags::FIRST_RUNNABLE | OrderFlags::THEN_REQ;
                if !current && modifier.intersects(needed) {
                    changed.then |= self.unassign(instance, first);
                }
                continue;
            };
            let before = part_action(self.plan, partner, &first_task, node, true);
            let after = part_action(self.plan, instance, &then_task, node, false);
            let (Some(before), Some(after)) = (before, after) else { continue };
            if self.add_link(before, after, modifier) {
                changed.merge(Changed { first: true, then: true });
            }
            let seen = self.seen_on(before, node);
            let Some(by) = self.plan[after].rsc else { continue };
            changed
                .merge(self.by_variant(by, Effect { first: before, then: after, seen, ..effect }));
        }
        changed
    }

    /// An instance without a partner does not run.
    fn unassign(&mut self, instance: RscIx, first: ActionIx) -> bool {
        let leaves = self.plan.leaves(instance);
        let mut placed = false;
        for leaf in leaves {
            // Its node has one resource less, which counts where partners are looked for (P-97).
            if let Some(node) = self.plan[leaf].assigned.take() {
                let utilization = self.plan[leaf].utilization.clone();
                leave(&mut self.plan[node], leaf, &utilization);
                placed = true;
            }
            self.plan[leaf].next_role = Role::Stopped;
            let reason = Reason::Action(first, self.by);
            self.plan.run.journal.resource(leaf, Fact::Unassigned, reason);
            primitive::unassigned(self.plan, leaf);
            for ix in self.plan[leaf].actions.clone() {
                self.touch(ix);
            }
        }
        placed
    }

    /// The effect on one pair of actions, given the marks `first` is seen with.
    fn pair(&mut self, effect: Effect) -> Changed {
        let Effect { first, then, seen, modifier, .. } = effect;
        let (a, b) = (self.plan[first].marks, self.plan[then].marks);
        match modifier {
            OrderFlags::ASYMMETRIC => self.hold_asymmetric(first, then),
            OrderFlags::FIRST_REQ if b.required() => {
                if seen.required() {
                    self.clear_because(first, Marks::OPTIONAL, then);
                }
                if seen.has(Marks::MIGRATE_RUNNABLE) && !b.has(Marks::MIGRATE_RUNNABLE) {
                    self.clear_because(first, Marks::MIGRATE_RUNNABLE, then);
                }
            }
            OrderFlags::PROMOTED_FIRST_REQ if b.required() && self.leaves_promoted(then) => {
                self.clear_because(first, Marks::OPTIONAL, then);
                if !b.has(Marks::MIGRATE_RUNNABLE) {
                    self.clear_because(first, Marks::MIGRATE_RUNNABLE, then);
                }
            }
            OrderFlags::MIGRATE_FIRST => {
                if !b.has(Marks::MIGRATE_RUNNABLE | Marks::RUNNABLE) {
                    self.clear_because(first, Marks::RUNNABLE, then);
                }
                if b.required() {
                    self.clear_because(first, Marks::OPTIONAL, then);
                }
            }
            OrderFlags::PSEUDO_LEFT if !a.runnable() => {
                self.clear_because(then, Marks::MIGRATE_RUNNABLE, first);
                if b.pseudo() {
                    self.plan[then].marks.clear(Marks::PSEUDO);
                    self.touch(then);
                }
            }
            OrderFlags::FIRST_RUNNABLE if b.runnable() && !seen.runnable() => {
                self.clear_because(then, Marks::RUNNABLE, first);
                self.clear_because(then, Marks::MIGRATE_RUNNABLE, first);
            }
            OrderFlags::THEN_REQ
                if b.optional() && seen.required() && !a.has(Marks::MIGRATE_RUNNABLE) =>
            {
                self.clear_because(then, Marks::OPTIONAL, first);
            }
            OrderFlags::RESTART => self.restart(first, then),
            _ => {}
        }
        let then_changed = self.plan[then].marks != b;
        let in_collective = self.plan[then].rsc.is_some_and(|r| self.plan[r].parent.is_some());
        if then_changed && in_collective {
            self.run_now(Job::Update(then));
        }
        Changed { first: self.plan[first].marks != a, then: then_changed }
    }

    fn leaves_promoted(&self, then: ActionIx) -> bool {
        self.plan[then].rsc.is_some_and(|r| self.plan[r].role == Role::Promoted)
    }

    /// If `first` of an asymmetric order cannot be done, `then` is held back: it is required but
    /// cannot be done, so a running resource may even be stopped for it (A-222, first row).
    fn hold_asymmetric(&mut self, first: ActionIx, then: ActionIx) {
        let Some(rsc) = self.plan[then].rsc else { return };
        if self.plan[first].marks.runnable() {
            return;
        }
        let (role, action) = (state(self.plan, rsc), &self.plan[then]);
        let only_there = || active_only_on(self.plan, rsc, action.node);
        let unaffected = match action.task {
            Task::Stop if action.marks.required() && self.plan.release.needed_stops_are_held() => {
                false
            }
            Task::Stop => role == Role::Stopped,
            Task::Start => action.marks.optional() && role >= Role::Started && only_there(),
            _ => false,
        };
        if unaffected {
            return;
        }
        self.clear_because(then, Marks::OPTIONAL, first);
        self.clear_because(then, Marks::RUNNABLE, first);
    }

    /// If a resource has to start, or cannot start, it is stopped first.
    fn restart(&mut self, first: ActionIx, then: ActionIx) {
        let (a, b) = (&self.plan[first], &self.plan[then]);
        let same = a.rsc == b.rsc;
        let managed = b.rsc.is_some_and(|r| self.plan[r].managed);
        let cannot_start = !b.marks.runnable() && managed && same;
        if b.marks.optional() && !cannot_start {
            return;
        }
        if a.marks.runnable() || b.marks.required() {
            self.clear_because(first, Marks::OPTIONAL, then);
        }
        if !self.plan[then].marks.has(Marks::MIGRATE_RUNNABLE) {
            self.clear_because(first, Marks::MIGRATE_RUNNABLE, then);
        }
        let a = self.plan[first].marks;
        if a.required() && !a.runnable() {
            self.clear_because(then, Marks::RUNNABLE, first);
        }
    }

    /// What must be where something cannot start does not start either.
    pub(super) fn hold_dependents(&mut self, ix: ActionIx) {
        let action = &self.plan[ix];
        let Some(rsc) = action.rsc else { return };
        let start = action.task == Task::Start;
        if action.marks.runnable() || !(start || action.task == Task::Promote) {
            return;
        }
        let whole = self.plan.outermost(rsc);
        let possible = self.plan[whole].children.iter().any(|&c| {
            let part = first_of_task(self.plan, c, &action.task, None);
            part.is_none_or(|p| self.plan[p].marks.runnable())
        });
        if possible {
            return;
        }
        let text: Arc<str> = format!("colocation with {}", self.plan[rsc].id).into();
        for &colocation in &self.plan[whole].with_this {
            let c = &self.plan[colocation];
            if c.score.is_infinite() && (start || c.primary_role == Some(Role::Promoted)) {
                let promoted = c.dependent_role == Some(Role::Promoted);
                let task = if promoted { Task::Promote } else { Task::Start };
                let reason = Reason::Action(ix, Relation::Colocation(colocation));
                self.requests.push(Job::HoldTask(c.dependent, task, text.clone(), reason));
            }
        }
        self.push_requests();
    }

    /// Holds a task of a resource, then of its parts.
    pub(super) fn hold_task(&mut self, rsc: RscIx, task: &Task, text: &Arc<str>, reason: Reason) {
        let r = &self.plan[rsc];
        for &ix in r.actions.iter().rev().filter(|&&a| self.plan[a].task == *task) {
            self.requests.push(Job::Hold(ix, text.clone(), reason));
        }
        for &part in &r.children {
            self.requests.push(Job::HoldTask(part, task.clone(), text.clone(), reason));
        }
        self.push_requests();
    }

    /// Holds one action, then what depends on it.
    pub(super) fn hold(&mut self, ix: ActionIx, text: &str, reason: Reason) {
        let action = &mut self.plan[ix];
        if action.marks.runnable() {
            action.marks.clear(Marks::RUNNABLE);
            action.set_reason(text, false);
            self.plan.run.journal.held(ix, reason);
            self.touch(ix);
            self.requests.push(Job::HoldDependents(ix));
            self.requests.push(Job::Update(ix));
            self.push_requests();
        }
    }
}

/// The members of a group, the instances of a clone, or the containers of a bundle.
fn parts(plan: &Plan, rsc: RscIx) -> Vec<RscIx> {
    match &plan[rsc].variant {
        Variant::Bundle(bundle) => bundle.replicas.iter().map(|r| r.container).collect(),
        Variant::Primitive | Variant::Group(_) | Variant::Clone(_) => plan[rsc].children.clone(),
    }
}

/// The role of a resource now: of a collective, the highest of its parts'. Pacemaker never
/// knows that of a bundle.
pub(super) fn state(plan: &Plan, rsc: RscIx) -> Role {
    let r = &plan[rsc];
    match &r.variant {
        Variant::Primitive => r.role,
        Variant::Group(_) | Variant::Clone(_) => {
            r.children.iter().map(|&c| state(plan, c)).max().unwrap_or_default()
        }
        Variant::Bundle(_) => Role::Unknown,
    }
}

fn active_only_on(plan: &Plan, rsc: RscIx, node: Option<NodeIx>) -> bool {
    let mut nodes: Vec<NodeIx> =
        plan.leaves(rsc).iter().flat_map(|&l| plan[l].active_on.clone()).collect();
    nodes.sort_unstable();
    nodes.dedup();
    nodes.len() == 1 && nodes.first().copied() == node
}

/// The node of an instance, if it is exactly one: where it is, or where it will be.
fn node_of(plan: &Plan, rsc: RscIx, current: bool) -> Option<NodeIx> {
    if !current {
        return assigned_node(plan, rsc);
    }
    let leaves = plan.leaves(rsc);
    let mut nodes = leaves.iter().flat_map(|&leaf| plan[leaf].active_on.iter().copied());
    let first = nodes.next()?;
    nodes.all(|n| n == first).then_some(first)
}

/// The instance of `of` that belongs to `instance`.
pub(super) fn partner(plan: &Plan, instance: RscIx, of: RscIx, current: bool) -> Option<RscIx> {
    let others = parts(plan, of);
    let on = |node: NodeIx| {
        others
            .iter()
            .copied()
            .find(|&o| !plan.any_blocked(o) && node_of(plan, o, current) == Some(node))
    };
    if let Some(node) = node_of(plan, instance, current) {
        return on(node);
    }
    best_first(plan, &plan.hosts, &plan[instance].allowed).into_iter().find_map(on)
}

/// The action of a part that a collective's task stands for. Of a bundle the containers are
/// asked, also for promotions, which only the inside has: those of bundles are never paired. Newer
/// rules ask the inside for what something else waits for, unless that is the end of the container,
/// and for promotions; it is on a node of its own (N-54).
fn part_action(
    plan: &Plan,
    part: RscIx,
    task: &Task,
    node: Option<NodeIx>,
    is_first: bool,
) -> Option<ActionIx> {
    let basic = basic(task);
    let wanted = if plan[part].is_primitive() { &basic } else { task };
    let asks_inside = match basic {
        Task::Promote | Task::Demote => true,
        Task::Stop => false,
        _ => is_first,
    };
    let inside = plan.release.services_are_asked().then(|| inside(plan, part)).flatten();
    match inside.filter(|_| asks_inside) {
        Some(service) => first_of_task(plan, service, wanted, None),
        None => first_of_task(plan, part, wanted, node),
    }
}

/// What runs inside a container of a bundle.
fn inside(plan: &Plan, container: RscIx) -> Option<RscIx> {
    let bundle = plan[plan.bundle_of(container)?].bundle_data()?;
    bundle.replicas.iter().find(|replica| replica.container == container)?.child
}

#[cfg(test)]
mod tests {
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::model::{Key, Task};
    use crate::scheduler::{Input, Plan, schedule};

    /// Two promotable bundles that interleave, one instance each, one promoted after the other.
    fn promoted_bundles() -> Plan {
        let (mut bundles, mut wishes) = (String::new(), String::new());
        for (name, port) in [("b1", 9998), ("b2", 9999)] {
            bundles += &format!(
                "<bundle id='{name}'><meta_attributes id='{name}-m'><nvpair id='{name}-i' \
                 name='interleave' value='true'/></meta_attributes>\
                 <podman image='x' replicas='1' promoted-max='1'/>\
                 <network control-port='{port}'/><primitive id='{name}-p' class='ocf' \
                 provider='pacemaker' type='Stateful'/></bundle>"
            );
            wishes += &format!(
                "<rsc_location id='{name}-l' rsc='{name}' node='{name}-0' role='Promoted' score='9'/>"
            );
        }
        let text = format!(
            "<cib have-quorum='1' crm_feature_set='3.16.1'><configuration><crm_config>\
             <cluster_property_set id='o'><nvpair id='s' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/></nodes>\
             <resources>{bundles}</resources><constraints>{wishes}<rsc_order id='o' first='b1' \
             first-action='promote' then='b2' then-action='promote'/></constraints>\
             </configuration><status><node_state id='1' uname='n1' in_ccm='true' crmd='online' \
             join='member' expected='member'/></status></cib>"
        );
        let cib = parse(&text).unwrap();
        schedule(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 })).plan
    }

    /// Without quorum nothing starts. The first instance of `c` finds no partner that could and gives
    /// up its node, so that this is the emptier one where the second instance looks first next time.
    #[test]
    fn an_instance_without_a_partner_makes_room_on_its_node() {
        let key = "5:1:0:00000000-0000-0000-0000-000000000001";
        let text = format!(
            "<cib crm_feature_set='3.16.1'><configuration><crm_config><cluster_property_set id='o'>\
             <nvpair id='s' name='stonith-enabled' value='false'/></cluster_property_set>\
             </crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>\
             <resources><clone id='a'><meta_attributes id='am'><nvpair id='am1' name='clone-max' \
             value='1'/></meta_attributes><primitive id='x' class='ocf' provider='heartbeat' \
             type='Dummy'/></clone><clone id='c'><meta_attributes id='cm'><nvpair id='cm1' \
             name='interleave' value='true'/></meta_attributes><primitive id='y' class='ocf' \
             provider='pacemaker' type='Stateful'/></clone><clone id='b'><group id='g'>\
             <primitive id='z' class='ocf' provider='heartbeat' type='Dummy'/></group></clone>\
             </resources><constraints><rsc_location id='l' rsc='c' resource-discovery='exclusive' \
             node='n2' score='10'/><rsc_order id='o1'><resource_set id='o1a'><resource_ref id='b'/>\
             </resource_set><resource_set id='o1b'><resource_ref id='c'/></resource_set></rsc_order>\
             <rsc_order id='o2' first='a' then='c'/></constraints></configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member'/>\
             <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member'><lrm id='2'>\
             <lrm_resources><lrm_resource id='z' class='ocf' provider='heartbeat' type='Dummy'>\
             <lrm_rsc_op id='z_last_0' operation_key='z_start_0' operation='start' interval='0' \
             call-id='1' rc-code='0' op-status='0' transition-key='{key}' \
             transition-magic='0:0;{key}'/></lrm_resource></lrm_resources></lrm></node_state>\
             </status></cib>"
        );
        let cib = parse(&text).unwrap();
        let schedule = schedule(&Input::new(&cib, Moment { epoch: 10_000, offset: 0 }));
        let drawing = schedule.graph.to_dot(false, false);
        let waits = "\"g:0_running_0\" -> \"y:1_start_0 <none>\"";
        assert!(drawing.contains(waits), "{drawing}");
    }

    #[test]
    fn promotions_of_bundles_wait_for_the_whole_other_bundle() {
        let plan = promoted_bundles();
        let promotion = |id: &str| {
            let rsc = plan.named(id).unwrap();
            let mut actions = plan[rsc].actions.iter().copied();
            actions.find(|&a| plan[a].key == Key::once(Task::Promote)).unwrap()
        };
        let follows =
            |first, then| plan.links.iter().any(|link| link.first == first && link.then == then);
        assert!(follows(promotion("b2"), promotion("b2-master")));
        assert!(!follows(promotion("b1-p:0"), promotion("b2-p:0")), "they are not paired");
    }
}
