//! Why the scheduler has chosen a node, in one sentence.

use crm_core::Score;
use crm_core::cib::{Element, upgrade};
use crm_core::explain::{self, Contribution, NodeScore, Verdict};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Role, RscIx, Variant};
use crm_core::scheduler::{self, Input, Plan};

use super::types::Placement;
use super::words::some;

/// Repeats the decision of a transition, at the time that its input records. None if the schema is unknown.
pub fn replay(input: &Element) -> Option<Plan> {
    let epoch = input
        .attr("execution-date")
        .and_then(|it| it.parse().ok())
        .unwrap_or_else(crate::predict::now);
    let moment = Moment::local(epoch);
    let cib = upgrade(input).ok()?;
    Some(
        scheduler::schedule(&Input {
            record: true,
            show_scores: false,
            ..Input::new(&cib, moment)
        })
        .plan,
    )
}

/// The contribution that has moved a score furthest in its direction.
fn decisive(contributions: &[Contribution], is_positive: bool) -> Option<&str> {
    let real = contributions
        .iter()
        .filter(|it| it.score != Score::ZERO && (it.score > Score::ZERO) == is_positive);
    let step = if is_positive {
        real.rev().max_by_key(|it| it.score)
    } else {
        real.min_by_key(|it| it.score)
    };
    step.map(|it| it.source.text.as_str())
}

fn scored(score: Score, contributions: &[Contribution]) -> String {
    match decisive(contributions, score >= Score::ZERO) {
        Some(source) => format!("{score} ({source})"),
        None => score.to_string(),
    }
}

fn is_usable(score: &NodeScore) -> bool {
    score.unavailable.is_none() && score.score >= Score::ZERO
}

/// None if the replay does not make that choice, for example because another release has made it.
pub fn explain(plan: &Plan, placement: &Placement) -> Option<String> {
    let is_there =
        |rsc: &RscIx| plan[*rsc].assigned.is_some_and(|node| *plan[node].name == *placement.node);
    let instances: Vec<RscIx> =
        plan.all_resources().filter(|it| *plan[*it].xml_id == *placement.resource).collect();
    let chosen = instances.iter().copied().find(is_there)?;
    // The other members of a group follow the first.
    let group = plan[chosen]
        .parent
        .filter(|it| matches!(plan[*it].variant, Variant::Group(_)) && !placement.promoted);
    let report = explain::resource(
        plan,
        group.and_then(|it| plan[it].children.first().copied()).unwrap_or(chosen),
    );
    if placement.promoted {
        let promotion = report.promotion.filter(|_| plan[chosen].next_role == Role::Promoted)?;
        let rivals = instances
            .iter()
            .filter(|it| **it != chosen)
            .filter_map(|it| explain::resource(plan, *it).promotion);
        let rivals: Vec<String> =
            rivals.filter_map(|it| Some(format!("{} had {}", it.node?, it.score))).collect();
        return Some(match rivals.is_empty() {
            true => "it had the only instance left".into(),
            false => format!(
                "no promotion score was higher than its {}; {}",
                promotion.score,
                some(rivals)
            ),
        });
    }
    let (own, mut others): (Vec<&NodeScore>, Vec<&NodeScore>) =
        report.scores.iter().partition(|it| *it.node == *placement.node);
    let own = own.first()?;
    others.sort_by_key(|it| std::cmp::Reverse((is_usable(it), it.unavailable.is_none(), it.score)));
    let equals: Vec<_> = others
        .iter()
        .filter(|it| is_usable(it) && it.score == own.score)
        .map(|it| &it.node)
        .collect();
    Some(match others.first() {
        _ if report.verdict == Verdict::AmongEquals && !equals.is_empty() => {
            let rule = match matches!(&report.active[..], [only] if **only == *placement.node) {
                true => "it was active there",
                false => "the node with fewer resources wins, and then the first by name",
            };
            format!(
                "it tied with {} at score {}, and {rule}",
                some(equals),
                scored(own.score, &own.contributions)
            )
        }
        Some(next) if is_usable(next) => {
            format!(
                "it had the best score, {}; {} had {}",
                scored(own.score, &own.contributions),
                next.node,
                next.score
            )
        }
        Some(next) => {
            let obstacle = next
                .unavailable
                .or(decisive(&next.contributions, false))
                .unwrap_or("its score was negative");
            format!("it was the only eligible node ({}: {obstacle})", next.node)
        }
        None => "it was the only eligible node".into(),
    })
}
