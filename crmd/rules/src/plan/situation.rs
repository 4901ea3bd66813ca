//! The facts about a partition on which the plan rules decide.
//!
//! The coordinator builds a [`Situation`] for its own partition, and a client builds one for a real or simulated CIB.
//! The methods that apply the rules to it are in the [parent module](super).

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::rules::Moment;
use crm_core::scheduler::model::Cluster;
use crm_core::scheduler::{self, Input};
use crm_messaging::group::NodeId;

use super::{Busy, DaemonRules};

/// The state of a partition for which a plan is made.
pub struct Situation<'a> {
    /// The unchanged CIB. Rules read this, and rewrite a copy for the scheduler.
    pub(super) cib: &'a Element,
    /// The names of all cluster nodes, whether or not they are members of this partition.
    pub(super) nodes: &'a BTreeMap<NodeId, String>,
    pub(super) now: Moment,
    pub(super) has_quorum: bool,
    /// The partition waits for an absent node, and must start nothing new.
    pub(super) is_frozen: bool,
    /// The operations in progress, whose outcomes the plan does not know.
    pub(super) busy: Busy,
    /// The rules that need the coordinator's own state; `None` in a client.
    pub(super) daemon: Option<&'a dyn DaemonRules>,
    /// The name of a rule that a test has disabled.
    pub(super) left_out: Option<&'a str>,
    /// Computed on first use.
    analysis: OnceCell<Analysis>,
}

/// The scheduler's view of the cluster.
pub(super) struct Analysis {
    /// The CIB after the rules have rewritten it.
    pub input: Element,
    /// The nodes and resources that the scheduler reads from that input.
    pub cluster: Arc<Cluster>,
}

impl<'a> Situation<'a> {
    /// A partition as a client sees it, with no operation in progress. One that `is_frozen` waits for an absent node
    /// that may have a newer configuration or a quorum of its own.
    pub fn new(
        cib: &'a Element,
        nodes: &'a BTreeMap<NodeId, String>,
        now: Moment,
        has_quorum: bool,
        is_frozen: bool,
    ) -> Situation<'a> {
        Situation {
            cib,
            nodes,
            now,
            has_quorum,
            is_frozen,
            busy: Busy::default(),
            daemon: None,
            left_out: None,
            analysis: OnceCell::new(),
        }
    }

    /// Enables the rules that only the coordinator applies.
    #[must_use]
    pub fn in_daemon(self, daemon: &'a dyn DaemonRules) -> Situation<'a> {
        Situation { daemon: Some(daemon), ..self }
    }

    /// Disables the rule with this name. The tests use this to prove that each rule has a test that fails without it.
    #[must_use]
    pub fn without_rule(self, left_out: Option<&'a str>) -> Situation<'a> {
        Situation { left_out, ..self }
    }

    /// Adds the operations that are in progress.
    #[must_use]
    pub fn with_busy(self, busy: Busy) -> Situation<'a> {
        Situation { busy, ..self }
    }

    pub(super) fn properties(&self) -> Properties<'a> {
        Properties::in_force(self.cib)
    }

    /// Analyzes the cluster as the scheduler would. The first call is expensive: it repeats a part of a scheduler run.
    ///
    /// A rule that rewrites the input must not call this, because the analysis applies those rules itself.
    pub(super) fn analysis(&self) -> &Analysis {
        self.analysis.get_or_init(|| {
            let input = self.scheduler_input();
            let cluster = scheduler::status(&Input::new(&input, self.now));
            Analysis { input, cluster: Arc::new(cluster) }
        })
    }
}
