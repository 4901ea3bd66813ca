//! What the rules know.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::rules::Moment;
use crm_core::scheduler::model::Cluster;
use crm_core::scheduler::{self, Input};
use crm_messaging::group::NodeId;

use super::Busy;
use crate::controller::cib::calls::Host;
use crate::controller::context::Context;

/// The state of a partition for which a plan is made.
pub struct Situation<'a> {
    pub(super) cib: &'a Element,
    pub(super) nodes: &'a BTreeMap<NodeId, String>,
    pub(super) now: Moment,
    pub(super) has_quorum: bool,
    pub(super) is_frozen: bool,
    pub(super) busy: Busy,
    pub(super) live: Option<Live<'a>>,
    /// The scheduler's input, and what the scheduler reads from it.
    analysis: OnceCell<(Element, Arc<Cluster>)>,
}

/// What only the coordinator knows.
pub(in crate::controller::coordinator) struct Live<'a> {
    pub cx: &'a Context,
    /// The nodes that have rejoined while they are being fenced.
    pub to_evacuate: &'a [&'a str],
    /// The nodes that have just joined, while stops wait for their probes.
    pub unprobed: Option<&'a BTreeSet<Host>>,
}

impl<'a> Live<'a> {
    pub fn new(cx: &'a Context) -> Live<'a> {
        Live { cx, to_evacuate: &[], unprobed: None }
    }
}

impl Deref for Live<'_> {
    type Target = Context;

    fn deref(&self) -> &Context {
        self.cx
    }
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
        let (busy, live, analysis) = Default::default();
        Situation { cib, nodes, now, has_quorum, is_frozen, busy, live, analysis }
    }

    /// The coordinator's own partition.
    pub(in crate::controller::coordinator) fn of(live: Live<'a>) -> Situation<'a> {
        let cx = live.cx;
        let is_frozen = cx.is_outdated() || cx.awaits_confirmation();
        let seen = Self::new(cx.document(), cx.nodes(), cx.moment(), cx.has_quorum(), is_frozen);
        Situation { live: Some(live), ..seen }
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
