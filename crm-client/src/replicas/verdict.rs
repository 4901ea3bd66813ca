//! Whether a MySQL replica is current. Its agent decides that, and publishes the verdict as the promotion score, which
//! the scheduler and the predictor read too. The conditions that the agent reports only explain the verdict.
//!
//! A replica is *current* if it has the data that it needs to replace the primary. The score is the node attribute
//! `master-ID`. A *condition* is a finding of the agent's monitor, such as a stopped replication.

use crm_core::Score;
use crm_core::scheduler::model::{Cluster, Node, Resource};

/// What the agent has published about a running instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// It has published no promotion score.
    #[default]
    Unknown,
    /// It may be promoted.
    Current,
    /// It must not be promoted.
    NotPromotable,
}

impl Verdict {
    /// Reads the promotion score of an instance from its node's attributes. A negative score forbids the promotion.
    pub(super) fn read(cluster: &Cluster, instance: &Resource, node: &Node) -> Verdict {
        let score = |id: &str| node.attr(&format!("master-{id}"));

        // The attribute is named after the instance as its history has it, or else after the primitive.
        match score(instance.history_id()).or_else(|| score(&instance.xml_id)) {
            None => Verdict::Unknown,
            Some(text) if cluster.options.score(text) < Score::ZERO => Verdict::NotPromotable,
            Some(_) => Verdict::Current,
        }
    }
}
