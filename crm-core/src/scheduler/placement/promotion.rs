//! Promotion scores, as agents set them in node attributes (P-117 to P-119).

use crate::model::status::history;
use crate::scheduler::model::{NodeIx, RscIx, View, attribute_source, takes_from_host};
use crate::{Score, ScoreSum};

use super::Placement;

/// The promotion score of an instance on a node, `None` if none is set or counts; of a cloned
/// group the sum of its members' (P-117, P-119).
pub(super) fn promotion_score(placement: &Placement, rsc: RscIx, node: NodeIx) -> Option<ScoreSum> {
    let children = &placement[rsc].children;
    if children.is_empty() {
        return leaf_promotion_score(placement, rsc, node).map(ScoreSum::from);
    }
    let mut scores =
        children.iter().filter_map(|&c| promotion_score(placement, c, node)).peekable();
    scores.peek()?;
    Some(scores.sum())
}

fn leaf_promotion_score(placement: &Placement, leaf: RscIx, node: NodeIx) -> Option<Score> {
    let r = &placement[leaf];
    let container = placement.container_behind(node).filter(|_| {
        placement.release.scores_follow_containers()
            && r.decided
            && takes_from_host(placement, leaf)
    });
    let source = match container {
        Some(container) => placement[container].assigned?,
        None => attribute_source(placement, leaf, node)?,
    };
    let value = |name: &str| placement[source].attr(&format!("master-{name}"));
    let text = value(r.history_id()).or_else(|| {
        let base = history::base(&r.id);
        (!r.unique).then(|| value(base)).flatten()
    })?;
    score_applies(placement, leaf, node).then(|| placement.options.score(text))
}

/// Whether the score of an instance on a node counts (P-118).
fn score_applies(placement: &Placement, leaf: RscIx, node: NodeIx) -> bool {
    let r = &placement[leaf];
    let allowed = r.allowed.score(node).is_some_and(|score| score >= Score::ZERO);
    if !allowed {
        return false;
    }
    if !r.unique {
        let twins = twins_of(placement, leaf);
        let active = twins.iter().copied().find(|&t| placement[t].active_on.contains(&node));
        match active {
            Some(active) if active == leaf => return true,
            None if twins.iter().any(|&t| placement[t].known_on.contains(&node)) => return true,
            _ => {}
        }
    }
    let unknown = r.active_on.is_empty() && r.known_on.is_empty();
    unknown || r.known_on.contains(&node) || r.active_on.contains(&node)
}

/// The leaves with the same base id in all instances of the clone.
fn twins_of(placement: &Placement, leaf: RscIx) -> Vec<RscIx> {
    let base = history::base(&placement[leaf].id);
    let leaves = placement.leaves(placement.top_of(leaf));
    leaves.into_iter().filter(|&l| history::base(&placement[l].id) == base).collect()
}
