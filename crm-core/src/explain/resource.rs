//! Why a resource is where it is, or why it does not run.

use crate::scalar::step::Step;
use crate::scheduler::Plan;
use std::sync::Arc;

use serde::Serialize;

use crate::Score;
use crate::scheduler::model::{Fact, NodeIx, Reason, Role, RscIx};

use super::chain::{self, ActionReport};
use super::clause::Clause;
use super::facts::is_to_stop;
use super::names::{self, Labels};
use super::{Contribution, NodeScore, facts, score_as_text, scores, steps};

/// What is to be known about a resource.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ResourceReport {
    /// Its id.
    pub resource: Arc<str>,
    /// What it is called in a sentence. The ID of an instance, or of a part of a bundle, is generated.
    pub label: String,
    /// Its role now.
    pub role: &'static str,
    /// Its role after the transition.
    pub next_role: &'static str,
    /// Where it is active now.
    pub active: Vec<Arc<str>>,
    /// Where it will run.
    pub assigned: Option<Arc<str>>,
    /// What decided.
    pub verdict: Verdict,
    /// For a primitive that changes or does not run: why, back to the event.
    pub because: Vec<Clause>,
    /// For a primitive that has a node and cannot start there now: what holds it.
    pub held: Vec<Clause>,
    /// For one that does not run and should: what a person can do about it.
    #[serde(serialize_with = "rendered")]
    pub remedy: Option<Step>,
    /// For a resource that gets no node: what keeps it from each one.
    pub obstacles: Vec<Obstacle>,
    /// What is to be done to it, and why.
    pub actions: Vec<ActionReport>,
    /// The scores on every node.
    pub scores: Vec<NodeScore>,
    /// How its promotion score came about, for instances of promotable clones.
    pub promotion: Option<PromotionReport>,
    /// Reports about what is inside, for groups, clones and bundles.
    pub parts: Vec<ResourceReport>,
    /// What all its instances are called.
    #[serde(skip)]
    pub(super) member: String,
    /// It is an instance of a bundle's service, so the nodes that it is active on are not hosts.
    #[serde(skip)]
    pub(super) is_in_container: bool,
    #[serde(skip)]
    pub(super) nodes: Arc<Labels>,
}

/// What keeps a resource from a node, and what would help.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Obstacle {
    /// The node.
    pub node: Arc<str>,
    /// What is in the way, back to the event.
    pub because: Vec<Clause>,
    /// What a person can do about it.
    #[serde(serialize_with = "rendered")]
    pub remedy: Option<Step>,
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn rendered<S: serde::Serializer>(remedy: &Option<Step>, serializer: S) -> Result<S::Ok, S::Error> {
    remedy.as_ref().map(Step::to_string).serialize(serializer)
}

impl Obstacle {
    /// The nearest reason, in one clause.
    pub fn reason(&self) -> &str {
        self.because.first().map_or("", |clause| clause.text.as_str())
    }
}

/// How the promotion score of an instance came about.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PromotionReport {
    /// Where the instance will be.
    pub node: Option<Arc<str>>,
    /// The score that decided.
    #[serde(serialize_with = "score_as_text")]
    pub score: Score,
    /// The instance's own score, step by step.
    pub own: Vec<Contribution>,
    /// What the clone's score on the node added, step by step; if it counts, it includes the
    /// instance's own score and ends at the score that decided.
    pub shared: Vec<Contribution>,
}

/// Why a resource gets the node it gets, or none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// No other available node has a higher score.
    BestScore,
    /// Several nodes have the highest score; it is active on this one, or this one has the
    /// fewest resources, or its name comes first.
    AmongEquals,
    /// It stays where it is because it is not managed.
    NotManaged,
    /// It is to be stopped.
    NextRoleStopped,
    /// `stop-all-resources` is set.
    StopAll,
    /// Every node is banned or unavailable.
    NoUsableNode,
    /// Its parts are placed one by one.
    SeeParts,
}

impl ResourceReport {
    /// Only what is about one node, here and inside.
    #[must_use]
    pub fn on_node(mut self, node: &str) -> ResourceReport {
        self.obstacles.retain(|o| &*o.node == node);
        self.scores.retain(|s| &*s.node == node);
        self.actions.retain(|a| a.node.as_deref() == Some(node));
        self.parts = self.parts.into_iter().map(|part| part.on_node(node)).collect();
        self
    }
}

/// Reports about a resource and everything inside.
pub fn resource(plan: &Plan, rsc: RscIx) -> ResourceReport {
    report(plan, rsc, &Arc::new(Labels::of_nodes(plan)))
}

fn report(plan: &Plan, rsc: RscIx, nodes: &Arc<Labels>) -> ResourceReport {
    let r = &plan[rsc];
    let scores = scores(plan, rsc);
    let runs = r.assigned.is_some_and(|n| r.active_on.contains(&n)) || !r.managed;
    let held = if runs || r.assigned.is_none() { Vec::new() } else { chain::held(plan, rsc) };
    let stays = r.active_on[..] == *r.assigned.as_slice();
    let changes = !(stays && r.role == r.next_role && r.assigned.is_some());
    let because = if r.is_primitive() && (changes || r.failed) {
        chain::chain(plan, Some(Reason::Resource(rsc, Fact::Change)), false)
    } else {
        Vec::new()
    };
    let stopped = r.is_primitive() && r.managed && r.assigned.is_none();
    let remedy = if !held.is_empty() {
        facts::remedy(plan, &held)
    } else {
        facts::remedy(plan, &because).filter(|_| stopped)
    };
    ResourceReport {
        resource: r.id.clone(),
        label: match r.assigned {
            Some(_) => names::name(plan, rsc),
            None => names::subject(plan, rsc),
        },
        role: r.role.as_str(),
        next_role: r.next_role.as_str(),
        active: r.active_on.iter().map(|&n| plan[n].name.clone()).collect(),
        assigned: r.assigned.map(|n| plan[n].name.clone()),
        verdict: verdict(plan, rsc, &scores),
        because,
        held,
        remedy,
        obstacles: obstacles(plan, rsc),
        actions: chain::of(plan, &r.actions),
        scores,
        promotion: promotion(plan, rsc),
        parts: r.children.iter().map(|&child| report(plan, child, nodes)).collect(),
        member: match r.instance {
            Some(_) => names::configured(plan, rsc).into(),
            None => names::name(plan, rsc),
        },
        is_in_container: r.instance.is_some() && plan.bundle_of(rsc).is_some(),
        nodes: nodes.clone(),
    }
}

fn verdict(plan: &Plan, rsc: RscIx, scores: &[NodeScore]) -> Verdict {
    let r = &plan[rsc];
    if !r.is_primitive() {
        return Verdict::SeeParts;
    }
    if !r.managed {
        return Verdict::NotManaged;
    }
    let Some(assigned) = r.assigned else {
        return if plan.options.stop_all {
            Verdict::StopAll
        } else if r.goal == Some(Role::Stopped) || is_to_stop(plan, rsc) {
            Verdict::NextRoleStopped
        } else {
            Verdict::NoUsableNode
        };
    };
    let mine = r.allowed.score(assigned);
    let usable = scores.iter().filter(|s| s.unavailable.is_none());
    let equals = usable.filter(|s| Some(s.score) == mine).count();
    if equals > 1 { Verdict::AmongEquals } else { Verdict::BestScore }
}

/// For a managed leaf without a node that may run: what keeps it from each one.
fn obstacles(plan: &Plan, rsc: RscIx) -> Vec<Obstacle> {
    let r = &plan[rsc];
    if !r.is_primitive()
        || !r.managed
        || r.assigned.is_some()
        || plan.options.stop_all
        || is_to_stop(plan, rsc)
    {
        return Vec::new();
    }
    let obstacle = |&node: &NodeIx| {
        let because = chain::of_obstacle(plan, rsc, node);
        let cause = facts::blamed_ban(plan, rsc, node).map(|step| step.cause);
        let by_cause = cause.and_then(|cause| super::source::remedy(plan, rsc, node, cause));
        let remedy = by_cause.or_else(|| facts::remedy(plan, &because));
        Obstacle { node: plan[node].name.clone(), because, remedy }
    };
    plan.node_order.iter().map(obstacle).collect()
}

fn promotion(plan: &Plan, rsc: RscIx) -> Option<PromotionReport> {
    let promotion = plan.promotions.get(&rsc)?;
    let table = |record| promotion.node.map_or_else(Vec::new, |n| steps(plan, rsc, record, n));
    Some(PromotionReport {
        node: promotion.node.map(|n| plan[n].name.clone()),
        score: promotion.score,
        own: table(&promotion.own),
        shared: table(&promotion.shared),
    })
}
