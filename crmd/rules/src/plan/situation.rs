//! What the rules know.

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
    pub(super) cib: &'a Element,
    pub(super) nodes: &'a BTreeMap<NodeId, String>,
    pub(super) now: Moment,
    pub(super) has_quorum: bool,
    pub(super) is_frozen: bool,
    pub(super) busy: Busy,
    /// None in a client.
    pub(super) daemon: Option<&'a dyn DaemonRules>,
    pub(super) left_out: Option<&'a str>,
    /// The scheduler's input, and what the scheduler reads from it.
    analysis: OnceCell<(Element, Arc<Cluster>)>,
}

impl<'a> Situation<'a> {
    /// A partition as a client sees it, with no operation in progress. One that `is_frozen` waits for an absent node that
    /// may have a newer configuration or a quorum of its own.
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

    /// The same as the coordinator sees it, with the rules that only a daemon applies.
    #[must_use]
    pub fn in_daemon(self, daemon: &'a dyn DaemonRules) -> Situation<'a> {
        Situation { daemon: Some(daemon), ..self }
    }

    /// The same without the rule of this name. A test shows with this that another test needs the rule.
    #[must_use]
    pub fn without_rule(self, left_out: Option<&'a str>) -> Situation<'a> {
        Situation { left_out, ..self }
    }

    /// The same with operations in progress.
    #[must_use]
    pub fn with_busy(self, busy: Busy) -> Situation<'a> {
        Situation { busy, ..self }
    }

    pub(super) fn properties(&self) -> Properties<'a> {
        Properties::in_force(self.cib)
    }

    /// The scheduler's input, and what the scheduler reads from it. This is as slow as a part of a scheduler run.
    pub(super) fn analysis(&self) -> &(Element, Arc<Cluster>) {
        self.analysis.get_or_init(|| {
            let input = self.scheduler_input();
            let cluster = scheduler::status(&Input::new(&input, self.now));
            (input, Arc::new(cluster))
        })
    }
}
