//! What the others would like: merging the preferences of colocated resources (P-80 to P-85).

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::Score;
use crate::scheduler::constraints::Side;
use crate::scheduler::model::{
    Cause, ColocationIx, NodeIx, RscIx, ScoreEntry, ScoreTable, Severity, Subject, Variant,
};

use super::Placing;
use super::colocation::{Place, Places, has_influence};
use super::stack::with_room;

/// How preferences are merged (P-80).
#[derive(Clone, Debug)]
pub(super) struct Merge {
    /// What the preferences are multiplied with.
    pub factor: f32,
    /// Which colocations are followed: those with the other resource as dependent
    /// ([`Side::Primary`], the usual direction) or as primary.
    pub follow: Side,
    /// Only raise scores.
    pub nonneg: bool,
    /// Undo a branch that leaves no usable node.
    pub active: bool,
    /// The colocation through which the preferences come.
    pub through: ColocationIx,
    /// Whose table it is.
    pub target: RscIx,
}

impl Placing<'_> {
    /// The way to merge the other side of a colocation at its own strength.
    pub(super) fn merging(&self, target: RscIx, ix: ColocationIx) -> Merge {
        let colocation = &self.c[ix];
        Merge {
            factor: factor(colocation.score),
            follow: Side::Primary,
            nonneg: false,
            active: false,
            through: ix,
            target,
        }
    }

    /// Updates a table with the preferences of `rsc` and of the resources colocated with it
    /// (P-80).
    pub(super) fn merge(&mut self, rsc: RscIx, table: &mut ScoreTable, how: &Merge) {
        if self.c[rsc].merging || !self.has_merges_left() {
            return;
        }
        self.c[rsc].merging = true;
        if let Some(merged) = with_room(|| self.merged(rsc, table, how)) {
            *table = merged;
        }
        self.c[rsc].merging = false;
    }

    /// Counts a merge; false if there were so many that no more are done.
    fn has_merges_left(&mut self) -> bool {
        let left = self.merges_left.checked_sub(1);
        if left.is_none() {
            let text = "There are too many colocations between the same resources: some preferences are ignored";
            self.c.run.say_once(Severity::ConfigWarning, Subject::Cluster, text);
        }
        self.merges_left = left.unwrap_or(0);
        left.is_some()
    }

    /// Updates the table of the target with the preferences of `from` (P-80).
    pub(super) fn merge_into(&mut self, from: RscIx, how: &Merge) {
        let target = how.target;
        // A copy, as the merge may come across the target's own table.
        let mut table = self.c[target].allowed.clone();
        self.merge(from, &mut table, how);
        self.c[target].allowed = table;
    }

    fn merged(&mut self, rsc: RscIx, table: &ScoreTable, how: &Merge) -> Option<ScoreTable> {
        let mut work = table.clone();
        if matches!(self.c[rsc].variant, Variant::Group(_)) {
            if self.c.release.parts_see_colocations() {
                // The members lead to everything that the group sees.
                let first = *self.c[rsc].children.first()?;
                self.merge(first, &mut work, how);
                return Some(work);
            }
            let first = *self.c[rsc].children.first()?;
            self.merge(first, &mut work, how);
        } else {
            self.add_matching(&mut work, rsc, how);
        }
        if self.any_usable(&work) {
            self.merge_colocated(rsc, &mut work, how);
        } else if how.active {
            return None;
        }
        if how.nonneg {
            settle_impossible(&mut work, Cause::ImpossiblePreference);
        }
        Some(work)
    }

    /// Merges what follows `rsc`, or what it follows (P-80 step 3).
    fn merge_colocated(&mut self, rsc: RscIx, work: &mut ScoreTable, how: &Merge) {
        let list = match (how.follow, &self.c[rsc].variant) {
            (Side::Dependent, _) => self.c[rsc].this_with.clone(),
            (Side::Primary, Variant::Group(_)) => {
                let last = self.c[rsc].children.last().map_or(rsc, |&last| last);
                self.c[last].with_this.clone()
            }
            (Side::Primary, _) => self.c[rsc].with_this.clone(),
        };
        let (fades, outer) = (self.c.release.wishes_fade(), how.factor);
        // In this order, for the rounding.
        let strength = |score: Score| match outer {
            _ if fades => outer * single(score) / single(Score::INFINITY),
            _ if outer < 0.0 => -factor(score),
            _ => factor(score),
        };
        for ix in list {
            let colocation = &self.c[ix];
            let other = match how.follow {
                Side::Dependent => colocation.primary,
                Side::Primary if !has_influence(self.c, ix, colocation.primary) => continue,
                Side::Primary => colocation.dependent,
            };
            let inner =
                Merge { factor: strength(colocation.score), active: true, through: ix, ..*how };
            self.merge(other, work, &inner);
        }
    }

    /// The table of a resource with the preferences of all it is colocated with (P-11).
    pub(super) fn preferences(&mut self, rsc: RscIx) -> ScoreTable {
        self.c[rsc].merging = true;
        let last = self.c[rsc].children.last().copied();
        let group = matches!(self.c[rsc].variant, Variant::Group(_));
        let mut work = match last.filter(|_| group) {
            Some(last) => self.preferences(last),
            None => self.c[rsc].allowed.clone(),
        };
        let leads_on = !(group && self.c.release.parts_see_colocations());
        if leads_on && self.any_usable(&work) {
            // A factor of one only: the sign of what is followed further is positive.
            if let Some(&through) = self.c[rsc].this_with.first() {
                let how = Merge {
                    factor: 1.0,
                    follow: Side::Dependent,
                    nonneg: false,
                    active: false,
                    through,
                    target: rsc,
                };
                self.merge_colocated(rsc, &mut work, &how);
            }
        }
        self.c[rsc].merging = false;
        work
    }

    /// Adds the preferences of one resource, multiplied, to a table (P-81).
    fn add_matching(&mut self, work: &mut ScoreTable, rsc: RscIx, how: &Merge) {
        let places = self.places_of(how.through, Place::Name);
        let theirs = self.wishes_of(rsc, how.through);
        let shared = places.is_some() || self.has_guests;
        let best = shared.then(|| self.best_by_place(rsc, &theirs, &places));
        let clinging = self.clinging(how);
        let cause = Cause::Colocation(how.through, rsc);
        work.add_each(|node, entry| {
            let score = match &best {
                Some(best) => best.get(&self.place_for(how.target, Some(node), &places)).copied(),
                None => theirs.score(node).filter(|_| self.c[node].available()),
            };
            let score = score.unwrap_or(Score::MINUS_INFINITY);
            if how.factor < 0.0 && score < Score::ZERO && clinging.is_none_or(|it| it >= -score) {
                return None;
            }
            Some((addition(entry, score, how)?, cause))
        });
    }

    /// How much the resource that is to be elsewhere holds on to its node, if it may be pushed away:
    /// by one that can be on one node only (N-32). Normally what that one dislikes is no reason.
    fn clinging(&self, how: &Merge) -> Option<Score> {
        let colocation = &self.c[how.through];
        let (dependent, primary) = (colocation.dependent, colocation.primary);
        let allowed = self.c[dependent].allowed.matching(|entry| entry.score >= Score::ZERO);
        let pushes = self.c.release.makes_room()
            && how.factor < 0.0
            && has_influence(self.c, how.through, primary)
            && allowed.count() == 1;
        pushes.then(|| self.c[primary].stickiness)
    }

    /// The scores of a resource. Those of a later member of a group lack what the group prefers, which
    /// its first member has; what an administrator colocates with that member counts it (N-36).
    fn wishes_of(&self, rsc: RscIx, through: ColocationIx) -> Cow<'_, ScoreTable> {
        let own = Cow::Borrowed(&self.c[rsc].allowed);
        let colocation = &self.c[through];
        let Some(parent) = self.c[rsc].parent else { return own };
        let is_later = matches!(self.c[parent].variant, Variant::Group(_))
            && self.c[parent].children.first() != Some(&rsc);
        let is_meant = colocation.dependent == rsc && colocation.internal.is_none();
        if !is_later || !is_meant || !self.c.release.members_know_locations() {
            return own;
        }
        let mut table = own.into_owned();
        for &ix in self.c[parent].locations.iter().rev() {
            let location = &self.c[ix];
            if location.role.is_some_and(|role| role != self.c[rsc].next_role) {
                continue;
            }
            for &(node, score) in &location.nodes {
                let cause = Cause::Location(ix);
                if !table.add(node, score, cause) {
                    table.insert(node, score, self.c.initial_discovery(node), cause);
                }
            }
        }
        Cow::Owned(table)
    }

    /// The highest score on available nodes of each place.
    fn best_by_place(
        &self,
        rsc: RscIx,
        theirs: &ScoreTable,
        places: &Places,
    ) -> BTreeMap<u32, Score> {
        let mut best = BTreeMap::new();
        for (node, entry) in theirs.matching(|entry| !entry.score.is_forbidden()) {
            if self.c[node].available() {
                let score = best
                    .entry(self.place_for(rsc, Some(node), places))
                    .or_insert(Score::MINUS_INFINITY);
                *score = entry.score.max(*score);
            }
        }
        best
    }
}

/// The strength of a colocation, in single precision as Pacemaker has it (P-176).
fn factor(score: Score) -> f32 {
    single(score) / single(Score::INFINITY)
}

/// Exact: scores have fewer bits than single precision.
#[allow(clippy::cast_precision_loss)]
fn single(score: Score) -> f32 {
    score.value() as f32
}

/// `factor` times `score`, rounded half away from zero; at least one point if neither is zero
/// (P-81, 3 and 4).
#[allow(clippy::cast_possible_truncation)]
fn scaled(factor: f32, score: Score) -> Score {
    let delta = Score::new((factor * single(score)).round() as i64);
    match delta {
        Score::ZERO if score == Score::ZERO || factor == 0.0 => Score::ZERO,
        Score::ZERO if factor > 0.0 => Score::new(1),
        Score::ZERO => Score::new(-1),
        delta => delta,
    }
}

/// What another resource's score adds to an entry. Instead of that, it may make the entry unusable.
fn addition(entry: &mut ScoreEntry, theirs: Score, how: &Merge) -> Option<Score> {
    if entry.unusable {
        return None;
    }
    let delta = scaled(how.factor, theirs);
    let sum = delta + entry.score;
    if how.nonneg && sum < Score::ZERO && entry.score >= Score::ZERO {
        entry.unusable = entry.score > Score::ZERO;
        return None;
    }
    Some(delta)
}

/// Nodes that were wanted but are impossible for another count as slightly wanted (P-80 step 5).
fn settle_impossible(work: &mut ScoreTable, cause: Cause) {
    let marked: Vec<NodeIx> = work.matching(|entry| entry.unusable).map(|(n, _)| n).collect();
    for node in marked {
        work.update(node, |entry| entry.unusable = false);
        work.set(node, Score::new(1), cause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiny_preferences_count_as_one_point() {
        let weak = factor(Score::new(100));
        assert_eq!(scaled(weak, Score::new(77)), Score::new(1));
        assert_eq!(scaled(weak, Score::new(-1)), Score::new(1), "P-81 step 4, as odd as it is");
        assert_eq!(scaled(-weak, Score::new(77)), Score::new(-1));
        assert_eq!(scaled(weak, Score::MINUS_INFINITY), Score::new(-100));
        assert_eq!(scaled(weak, Score::ZERO), Score::ZERO);
        assert_eq!(scaled(factor(Score::INFINITY), Score::new(5)), Score::new(5));
    }

    #[test]
    fn a_wanted_but_impossible_node_ends_at_one() {
        let how = Merge {
            factor: 1.0,
            follow: Side::Primary,
            nonneg: true,
            active: true,
            through: ColocationIx(0),
            target: RscIx(0),
        };
        let cause = Cause::Colocation(ColocationIx(0), RscIx(0));
        let mut table = ScoreTable::new(false);
        let (wanted, indifferent) = (NodeIx(0), NodeIx(1));
        table.insert(wanted, Score::new(10), Default::default(), Cause::NodeScore);
        table.insert(indifferent, Score::ZERO, Default::default(), Cause::NodeScore);
        table.add_each(|_, entry| Some((addition(entry, Score::MINUS_INFINITY, &how)?, cause)));
        settle_impossible(&mut table, Cause::ImpossiblePreference);
        assert_eq!(table.score(wanted), Some(Score::new(1)));
        assert_eq!(table.score(indifferent), Some(Score::ZERO));
    }
}
