//! What each resource sees of colocations, by the newer rules (N-34, N-35): its own, and what those
//! pass on that it is in, or that are in it. The older rules hand lists on while they assign (P-102,
//! P-112).

use crate::Score;
use crate::scheduler::constraints::{Side, insert_into};
use crate::scheduler::model::{ColocationIx, RscIx, Variant, View};

use super::Placing;
use super::colocation::has_influence;

/// The colocations of a resource itself, as dependent and as primary.
#[derive(Clone, Debug, Default)]
pub(super) struct Own([Vec<ColocationIx>; 2]);

/// The list of colocations that one resource sees, in the making.
struct Seen {
    /// Who sees it.
    by: RscIx,
    side: Side,
    /// It is inside a bundle, and only its role is left to be chosen (N-52).
    roles: bool,
    list: Vec<ColocationIx>,
}

impl Placing<'_> {
    /// Completes the lists of all resources.
    pub(super) fn complete_lists(&mut self) {
        let own = |placing: &mut Self, rsc: RscIx| {
            let placed = &mut placing.c[rsc];
            Own([std::mem::take(&mut placed.this_with), std::mem::take(&mut placed.with_this)])
        };
        let all: Vec<RscIx> = (0..self.c.resources.len()).map(RscIx::next).collect();
        self.own = all.iter().map(|&rsc| own(self, rsc)).collect();
        if self.c.colocations.is_empty() {
            return;
        }
        for rsc in all {
            self.c[rsc].this_with = self.seen_by(rsc, Side::Dependent, false);
            self.c[rsc].with_this = self.seen_by(rsc, Side::Primary, false);
        }
    }

    /// A member of a group is left alone from now on: the later ones see what the group must follow.
    pub(super) fn pass_over_member(&mut self, leaf: RscIx) {
        let group = self.c[leaf].parent.filter(|&it| self.c[it].group_data().is_some());
        let Some(group) = group.filter(|_| self.c.release.parts_see_colocations()) else { return };
        if self.own[group.ix()].0[side_index(Side::Dependent)].is_empty() {
            return;
        }
        for member in self.c[group].children.clone() {
            self.c[member].this_with = self.seen_by(member, Side::Dependent, false);
        }
    }

    /// Renews the lists of instances that are about to be placed, where these depend on which nodes are available:
    /// remote nodes become so when their connections are placed (N-35).
    pub(super) fn review_instances(&mut self, instances: &[RscIx]) {
        let release = self.c.release;
        if !release.parts_see_colocations() || release.instances_see_everything() {
            return;
        }
        let parts: Vec<RscIx> = instances.iter().flat_map(|&it| self.c.descendants(it)).collect();
        for rsc in parts {
            self.c[rsc].this_with = self.seen_by(rsc, Side::Dependent, false);
            self.c[rsc].with_this = self.seen_by(rsc, Side::Primary, false);
        }
    }

    /// What is promotable inside a bundle sees the bundle's colocations once only roles are left to
    /// be chosen (N-52).
    pub(super) fn show_bundle_colocations(&mut self, rsc: RscIx) {
        if self.c.release.bundles_have_roles()
            && self.c[rsc].promotable
            && self.is_inside_bundle(rsc)
        {
            self.c[rsc].this_with = self.seen_by(rsc, Side::Dependent, true);
            self.c[rsc].with_this = self.seen_by(rsc, Side::Primary, true);
        }
    }

    fn seen_by(&mut self, rsc: RscIx, side: Side, roles: bool) -> Vec<ColocationIx> {
        let mut seen = Seen { by: rsc, side, roles, list: Vec::new() };
        self.look(rsc, &mut seen);
        seen.list
    }

    /// Adds what a resource passes on.
    fn look(&mut self, rsc: RscIx, seen: &mut Seen) {
        let parent = self.c[rsc].parent;
        match self.c[rsc].variant {
            Variant::Primitive if rsc != seen.by => self.add_some(rsc, seen, true, false),
            Variant::Primitive | Variant::Clone(_) => {
                self.pass_on(rsc, seen);
                if let Some(parent) = parent {
                    self.look(parent, seen);
                }
            }
            Variant::Group(_) => self.look_at_group(rsc, seen),
            Variant::Bundle(_) => {
                if seen.by == rsc || seen.roles || self.instances_of(rsc).contains(&seen.by) {
                    self.pass_on(rsc, seen);
                }
            }
        }
    }

    /// Adds the colocations of a resource, or those of them that its instances see. In 2.1.6, instances that are on
    /// every node anyway see only what keeps them from one (N-35).
    fn pass_on(&mut self, rsc: RscIx, seen: &mut Seen) {
        if rsc == seen.by || self.c.release.instances_see_everything() {
            return self.add_all(rsc, seen);
        }
        let own = self.own[rsc.ix()].0[side_index(seen.side)].clone();
        let scarce = !own.is_empty() && self.has_spare_nodes(rsc);
        for ix in own {
            let score = self.c[ix].score;
            let counts = scarce || score < Score::ZERO;
            let counts = match seen.side {
                Side::Dependent => counts || score.is_infinite(),
                Side::Primary => counts && has_influence(self.c, ix, seen.by),
            };
            if counts {
                insert_into(self.c, &mut seen.list, seen.side, ix);
            }
        }
    }

    /// Whether a clone or bundle has fewer instances than nodes that are available to it.
    fn has_spare_nodes(&self, rsc: RscIx) -> bool {
        let instances = match self.c[rsc].clone_data() {
            Some(clone) => clone.max as usize,
            None => self.instances_of(rsc).len(),
        };
        self.c[rsc].allowed.iter().filter(|&(node, _)| self.c[node].available()).count() > instances
    }

    /// The first member follows what the group follows, and others follow the last one; the group sees
    /// what is configured for single members, too.
    fn look_at_group(&mut self, group: RscIx, seen: &mut Seen) {
        let members = self.c[group].children.clone();
        let end = match seen.side {
            Side::Dependent => members.first(),
            Side::Primary => members.last(),
        };
        let Some(&end) = end else { return };
        if seen.by != group && seen.by != end {
            if seen.side == Side::Dependent {
                // Members follow each other, but not one that is left alone.
                let before = members.iter().take_while(|&&member| member != seen.by);
                if before.into_iter().any(|&member| !self.c[member].managed) {
                    self.add_some(group, seen, false, true);
                }
            }
            return;
        }
        self.add_all(group, seen);
        if let Some(parent) = self.c[group].parent {
            self.look(parent, seen);
        }
        let colocated = self.c[group].group_data().is_some_and(|data| data.colocated);
        if colocated && self.c.release.groups_see_members() {
            let by = seen.by;
            for member in members.into_iter().filter(|&member| member != by) {
                self.look(member, seen);
            }
        }
    }

    /// Adds those of a resource that are configured, or mandatory.
    fn add_some(&mut self, rsc: RscIx, seen: &mut Seen, configured: bool, mandatory: bool) {
        for ix in self.own[rsc.ix()].0[side_index(seen.side)].clone() {
            let it = &self.c[ix];
            if (!configured || it.internal.is_none()) && (!mandatory || it.score.is_infinite()) {
                insert_into(self.c, &mut seen.list, seen.side, ix);
            }
        }
    }

    /// Adds all those of a resource. Where some are known already, newer releases add the first one as
    /// often as there are any, and so do we, to decide as they do (N-39).
    fn add_all(&mut self, rsc: RscIx, seen: &mut Seen) {
        let own = self.own[rsc.ix()].0[side_index(seen.side)].clone();
        if seen.list.is_empty() {
            seen.list = own;
            return;
        }
        let repeats = self.c.release.repeats_first_colocation();
        for &ix in &own {
            insert_into(self.c, &mut seen.list, seen.side, if repeats { own[0] } else { ix });
        }
    }
}

fn side_index(side: Side) -> usize {
    match side {
        Side::Dependent => 0,
        Side::Primary => 1,
    }
}
