//! Which instances of a promotable clone are promoted (P-117 to P-127).

use crate::scheduler::model::{
    Cause, Colocation, Contribution, Location, NodeIx, Role, RscIx, TicketDependency, View,
};
use crate::{Score, ScoreSum};

use super::colocation::has_influence;
use super::instances::ColocationScores;
use super::promotion::promotion_score;
use super::sort::merge_sort;
use super::{Placing, ScoreLine, ban_everywhere};

impl Placing<'_> {
    /// Adds promotion scores to the instances' tables and priorities, once (P-120).
    pub(super) fn add_promotion_scores(&mut self, clone: RscIx) {
        if std::mem::replace(&mut self.c[clone].promotion_added, true) {
            return;
        }
        for instance in self.c[clone].children.clone() {
            let nodes: Vec<NodeIx> = self.c[instance].allowed.iter().map(|(n, _)| n).collect();
            for node in nodes {
                if !self.c[node].available() {
                    continue;
                }
                let score = promotion_score(self.c, instance, node).unwrap_or_default();
                if score > ScoreSum::ZERO {
                    self.c[instance].allowed.add(node, score.clamped(), Cause::PromotionScore);
                }
                let priority = self.c[instance].priority.max(score);
                self.c[instance].priority = priority;
            }
        }
    }

    /// Decides which instances are promoted (P-121 to P-123).
    pub(super) fn choose_roles(&mut self, clone: RscIx) {
        self.c[clone].allowed.reset_counts();
        for instance in self.c[clone].children.clone() {
            self.set_promotion_index(clone, instance);
        }
        self.sort_for_promotion(clone);
        let instances = self.c[clone].children.clone();
        // Pacemaker overlooks these if they are groups on a node in maintenance (P-192).
        let is_fixed: Vec<bool> =
            instances.iter().map(|&instance| !self.fixed_promoted(instance).is_empty()).collect();
        let mut taken = is_fixed.iter().map(|&is_fixed| u32::from(is_fixed)).sum();
        let mut promoted = 0;
        for (&instance, is_fixed) in instances.iter().zip(is_fixed) {
            let node = self.location_of(instance);
            if self.c.show_scores {
                let score = self.c[instance].promotion_index.clamped();
                self.lines.push(ScoreLine::Promotion { rsc: instance, node, score });
            }
            self.record_promotion(instance, node);
            let is_chosen = self.is_promoted(clone, instance, promoted);
            let yields = is_chosen && !is_fixed && !self.has_room(clone, taken);
            self.c[instance].yields_promotion = yields;
            if is_chosen && !yields {
                promoted += 1;
                taken += u32::from(!is_fixed);
                self.promote(instance);
                if let Some(node) = node {
                    self.c[clone].allowed.count_instance(node);
                }
            } else {
                self.leave_unpromoted(instance);
            }
        }
        if instances.iter().any(|&instance| self.c[instance].yields_promotion) {
            // What depends on the Promoted role keeps running.
            for instance in instances {
                for leaf in self.fixed_promoted(instance) {
                    self.set_next_role(leaf, Role::Promoted);
                    self.set_next_role(instance, Role::Promoted);
                }
            }
        }
    }

    /// The leaves of an instance that are promoted, and that no plan can demote because they are unmanaged.
    fn fixed_promoted(&self, instance: RscIx) -> Vec<RscIx> {
        let is_fixed = |&leaf: &RscIx| {
            let r = &self.c[leaf];
            !r.managed && r.role == Role::Promoted && !r.active_on.is_empty()
        };
        self.c.leaves(instance).into_iter().filter(is_fixed).collect()
    }

    /// Whether `promoted-max` allows one more instance.
    fn has_room(&self, clone: RscIx, promoted: u32) -> bool {
        let clone = &self.c[clone];
        clone.clone_data().is_some_and(|data| promoted < data.promoted_max || !clone.managed)
    }

    /// Keeps the score that decides about an instance, for the explanation.
    fn record_promotion(&mut self, instance: RscIx, node: Option<NodeIx>) {
        if !self.c.record {
            return;
        }
        let score = self.c[instance].promotion_index.clamped();
        let promotion = self.c.promotions.entry(instance).or_default();
        (promotion.node, promotion.score) = (node, score);
    }

    /// The priority of an instance for promotion, and its place in the order (P-121).
    fn set_promotion_index(&mut self, clone: RscIx, instance: RscIx) {
        if self.current_role_of(instance) == Role::Started {
            self.count_as_unpromoted(instance);
        }
        let Some(node) = self.location_of(instance) else { return };
        let next_role = self.next_role_of(instance);
        match next_role {
            Role::Unknown | Role::Started => match promotion_score(self.c, instance, node) {
                Some(score) => self.set_priority(instance, score, Cause::PromotionScore),
                None => self.set_priority(instance, Score::new(-1).into(), Cause::NoPromotionScore),
            },
            Role::Unpromoted | Role::Stopped => {
                self.set_priority(instance, Score::MINUS_INFINITY.into(), Cause::NextRoleStopped);
            }
            Role::Promoted => {
                let priority = self.c[instance].priority;
                self.set_priority(instance, priority, Cause::PromotionScore);
            }
        }
        for owner in [instance, clone] {
            for ix in self.c[owner].locations.clone().into_iter().rev() {
                if let Some(score) = promoted_preference(&self.c[ix], node) {
                    self.add_priority(instance, score, Cause::Location(ix));
                }
            }
        }
        for ix in self.c[instance].this_with.clone() {
            self.apply_this_with(instance, ix);
        }
        if next_role == Role::Promoted {
            self.record_step(instance, Score::INFINITY, true, Cause::Unmanaged);
            self.c[instance].promotion_index = Score::INFINITY.into();
        } else {
            self.c[instance].promotion_index = self.c[instance].priority;
        }
    }

    /// Replaces the priority of a promotable instance.
    pub(super) fn set_priority(&mut self, instance: RscIx, score: ScoreSum, cause: Cause) {
        self.c[instance].priority = score;
        self.record_step(instance, score.clamped(), true, cause);
    }

    /// Adds to the priority of a promotable instance.
    pub(super) fn add_priority(&mut self, instance: RscIx, score: Score, cause: Cause) {
        self.c[instance].priority = (self.c[instance].priority.clamped() + score).into();
        self.record_step(instance, score, false, cause);
    }

    /// Keeps a step towards an instance's promotion score, for the explanation.
    fn record_step(&mut self, instance: RscIx, score: Score, set: bool, cause: Cause) {
        if !self.c.record {
            return;
        }
        let Some(node) = self.location_of(instance) else { return };
        let step = Contribution { node, score, set, cause };
        self.c.promotions.entry(instance).or_default().own.push(step);
    }

    /// The role Started of a promotable instance means Unpromoted.
    fn count_as_unpromoted(&mut self, rsc: RscIx) {
        for part in self.c.descendants(rsc) {
            if self.c[part].role == Role::Started {
                self.c[part].role = Role::Unpromoted;
            }
        }
    }

    /// Lets colocations about the Promoted role change the order, and sorts (P-122).
    fn sort_for_promotion(&mut self, clone: RscIx) {
        self.show_bundle_colocations(clone);
        self.c[clone].merging = true;
        for instance in self.c[clone].children.clone() {
            let index = self.c[instance].promotion_index;
            if let Some(node) = self.location_of(instance).filter(|_| index >= ScoreSum::ZERO) {
                self.c[clone].allowed.add(node, index.clamped(), Cause::PromotionIndex);
            }
        }
        let promoted = |role: Option<Role>| role == Some(Role::Promoted);
        let once = self.c.release.promotion_follows_once();
        for ix in self.c[clone].this_with.clone() {
            let Colocation { primary, score, dependent_role, .. } = self.c[ix];
            if promoted(dependent_role) && !once {
                let mut how = self.merging(clone, ix);
                how.active = !score.is_infinite();
                self.merge_into(primary, &how);
            }
        }
        for ix in self.c[clone].with_this.clone() {
            let Colocation { dependent, primary, primary_role, .. } = self.c[ix];
            if promoted(primary_role) && has_influence(self.c, ix, primary) {
                let mut how = self.merging(clone, ix);
                (how.active, how.nonneg) = (true, true);
                self.merge_into(dependent, &how);
            }
        }
        self.ban_without_ticket(clone);
        for instance in self.c[clone].children.clone() {
            self.take_index_from_clone(clone, instance);
        }
        self.sort_by_promotion(clone);
        self.c[clone].merging = false;
    }

    /// Without the ticket for the Promoted role no node is good for it (P-60).
    fn ban_without_ticket(&mut self, clone: RscIx) {
        let lost = |d: &&TicketDependency| {
            let ticket = &self.c[d.ticket];
            d.rsc == clone && d.role == Some(Role::Promoted) && (!ticket.granted || ticket.standby)
        };
        let causes: Vec<Cause> = self
            .c
            .ticket_dependencies
            .iter()
            .filter(lost)
            .map(|d| Cause::Ticket(d.ticket))
            .collect();
        for cause in causes {
            ban_everywhere(self.c, clone, cause);
        }
    }

    /// The final index of an instance (P-122 step 6).
    fn take_index_from_clone(&mut self, clone: RscIx, instance: RscIx) {
        // The instance's own next role: of a group that of its first member.
        let r = &self.c[instance];
        if !r.managed && r.next_role == Role::Promoted {
            self.c[instance].promotion_index = Score::INFINITY.into();
            self.record_step(instance, Score::INFINITY, true, Cause::Unmanaged);
            return;
        }
        let Some(node) = self.location_of(instance) else {
            if self.c.release.inactive_are_last() {
                self.c[instance].promotion_index = Score::MINUS_INFINITY.into();
            }
            return;
        };
        if self.c[instance].promotion_index >= ScoreSum::ZERO
            && let Some(score) = self.c[clone].allowed.score(node)
        {
            self.c[instance].promotion_index = score.into();
            if self.c.record {
                let steps = self.c[clone].allowed.contributions().iter().copied();
                let shared = steps.filter(|step| step.node == node).collect();
                self.c.promotions.entry(instance).or_default().shared = shared;
            }
        }
    }

    fn sort_by_promotion(&mut self, clone: RscIx) {
        let mut instances = self.c[clone].children.clone();
        let mut cache = ColocationScores::new();
        merge_sort(&mut instances, &mut |a, b| {
            let (index_a, index_b) = (self.c[a].promotion_index, self.c[b].promotion_index);
            let (role_a, role_b) = (self.current_role_of(a), self.current_role_of(b));
            index_b
                .cmp(&index_a)
                .then_with(|| role_b.cmp(&role_a))
                .then_with(|| self.compare_instances(a, b, &mut cache))
        });
        self.c[clone].children = instances;
    }

    /// Whether an instance, in its turn, is promoted (P-123).
    fn is_promoted(&self, clone: RscIx, instance: RscIx, promoted: u32) -> bool {
        self.c[instance].promotion_index >= ScoreSum::ZERO
            && self.has_room(clone, promoted)
            && self.can_promote(clone, instance)
            // Its own: that of a group is the role of its first member.
            && (self.c[instance].role == Role::Promoted || !self.frozen())
    }

    /// Whether an instance and its members could be promoted where they are (P-124).
    fn can_promote(&self, clone: RscIx, rsc: RscIx) -> bool {
        if !self.c[rsc].children.iter().all(|&member| self.can_promote(clone, member)) {
            return false;
        }
        let Some(node) = self.location_of(rsc) else { return false };
        let managed = self.c[rsc].managed;
        if managed {
            if self.c[rsc].priority < ScoreSum::ZERO
                || !self.c[node].available()
                || !self.container_is_assigned(node)
            {
                return false;
            }
        } else if self.current_role_of(rsc) != Role::Promoted {
            return false;
        }
        let per_node = self.c[clone].clone_data().map_or(0, |c| c.promoted_node_max);
        let entry = self.c[clone].allowed.get(node);
        entry.is_some_and(|e| !managed || u32::from(e.count) < per_node)
    }

    /// For a guest node, whether its container has exactly one node.
    fn container_is_assigned(&self, node: NodeIx) -> bool {
        let container = self.c.guest_container(node);
        container.is_none_or(|container| self.location_of(container).is_some())
    }

    fn promote(&mut self, instance: RscIx) {
        for part in self.c.descendants(instance) {
            if self.c[part].next_role == Role::Unknown {
                self.set_next_role(part, Role::Promoted);
            }
        }
    }

    fn leave_unpromoted(&mut self, instance: RscIx) {
        for part in self.c.descendants(instance) {
            let assigned = !self.locations_of(part).is_empty();
            let role = if assigned { Role::Unpromoted } else { Role::Stopped };
            self.set_next_role(part, role);
        }
    }
}

/// The score that a location entry has for the Promoted role on a node.
fn promoted_preference(location: &Location, node: NodeIx) -> Option<Score> {
    let entries = location.nodes.iter().filter(|_| location.role == Some(Role::Promoted));
    entries.copied().find(|&(n, _)| n == node).map(|(_, score)| score)
}

#[cfg(test)]
mod tests {
    use crate::cib::parse;
    use crate::rules::Moment;
    use crate::scheduler::model::Role;
    use crate::scheduler::{Input, Plan, schedule};

    /// A promotable clone of a group of `a` and `b` on the nodes `n1`, `n2`, ...: for each its
    /// attributes and histories.
    fn scheduled(attributes: &str, options: &str, nodes: &[(String, String)]) -> Plan {
        let member = |id: &str| {
            format!("<primitive id='{id}' class='ocf' provider='pacemaker' type='Stateful'/>")
        };
        let (mut members, mut states) = (String::new(), String::new());
        for (id, (scores, histories)) in (1..).zip(nodes) {
            members += &format!(
                "<node id='{id}' uname='n{id}'><instance_attributes id='i{id}'>{scores}\
                 </instance_attributes></node>"
            );
            states += &format!(
                "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' \
                 expected='member'><lrm id='{id}'><lrm_resources>{histories}</lrm_resources></lrm>\
                 </node_state>"
            );
        }
        let text = format!(
            "<cib crm_feature_set='3.16.1' {attributes}><configuration><crm_config>\
             <cluster_property_set id='o'><nvpair id='f' name='stonith-enabled' value='false'/>\
             {options}</cluster_property_set></crm_config><nodes>{members}</nodes><resources>\
             <clone id='c'><meta_attributes id='m'><nvpair id='m1' name='promotable' value='true'/>\
             </meta_attributes><group id='g'>{}{}</group></clone></resources><constraints/>\
             </configuration><status>{states}</status></cib>",
            member("a"),
            member("b"),
        );
        schedule(&Input::new(&parse(&text).unwrap(), Moment { epoch: 10_000, offset: 0 })).plan
    }

    fn next_roles(plan: &Plan, ids: [&str; 2]) -> [Role; 2] {
        ids.map(|id| plan[plan.named(id).unwrap()].next_role)
    }

    fn score(member: &str) -> String {
        format!("<nvpair id='s-{member}' name='master-{member}' value='INFINITY'/>")
    }

    fn history(id: &str, last: &str) -> String {
        format!(
            "<lrm_resource id='{id}' class='ocf' provider='pacemaker' type='Stateful'>\
             <lrm_rsc_op id='{id}_last_0' operation='{last}' operation_key='{id}_{last}_0' \
             call-id='9' rc-code='0' op-status='0' interval='0' \
             transition-key='1:1:0:00000000-0000-0000-0000-000000000001'/></lrm_resource>"
        )
    }

    /// If the other instance is promoted already, it is demoted.
    #[test]
    fn a_promoted_group_on_a_node_in_maintenance_counts_towards_promoted_max() {
        let maintenance = "<nvpair id='off' name='maintenance' value='true'/>";
        let group = |last| history("a", last) + &history("b", last);
        for other in ["start", "promote"] {
            let nodes = [(score("a") + maintenance, group("promote")), (score("b"), group(other))];
            let plan = scheduled("have-quorum='1'", "", &nodes);
            assert_eq!(next_roles(&plan, ["a:0", "b:0"]), [Role::Promoted; 2], "P-192");
            assert_eq!(next_roles(&plan, ["a:1", "b:1"]), [Role::Unpromoted; 2], "{other}");
        }
    }

    /// Agents may say INFINITY for each member of a group. The sums are the same score, so the index
    /// decides nothing; the priorities are compared as they are.
    #[test]
    fn of_cloned_groups_the_one_with_more_members_that_want_it_is_promoted() {
        let nodes = [score("a"), score("a") + &score("b")].map(|scores| (scores, String::new()));
        let plan = scheduled("have-quorum='1'", "", &nodes);
        assert_eq!(next_roles(&plan, ["a:0", "b:0"]), [Role::Unpromoted; 2], "P-108, P-119");
        assert_eq!(next_roles(&plan, ["a:1", "b:1"]), [Role::Promoted; 2]);
    }

    /// Whether an instance is promoted already is asked of its first member (P-123).
    #[test]
    fn without_quorum_freeze_keeps_a_cloned_group_as_its_first_member_is() {
        let freeze = "<nvpair id='q' name='no-quorum-policy' value='freeze'/>";
        for (quorum, first, second, role) in [
            ("0", "promote", "start", Role::Promoted),
            ("0", "start", "promote", Role::Unpromoted),
            ("1", "start", "promote", Role::Promoted),
        ] {
            let nodes = [(score("a"), history("a", first) + &history("b", second))];
            let plan = scheduled(&format!("have-quorum='{quorum}'"), freeze, &nodes);
            assert_eq!(next_roles(&plan, ["a:0", "b:0"]), [role; 2], "{quorum}, {first} first");
        }
    }
}
