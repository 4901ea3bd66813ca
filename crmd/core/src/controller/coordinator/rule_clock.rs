//! Commits that put the date rules of property sets into effect. `crm_core::model::properties::clock` has the reasons.

use std::time::Duration;

use crm_core::cib::Patch;
use crm_core::model::properties::{Properties, clock};

use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::replica::Chain;

/// Rules have a resolution of one second, and a `date_spec` does not announce its next change.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct RuleClock {
    /// The configuration that was examined last.
    examined: Option<Chain>,
    /// When it is examined again; none if it has no such rules.
    due: Option<Duration>,
}

impl RuleClock {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.due
    }

    pub(super) fn advance(&mut self, cx: &Context, out: &mut Outbox) {
        let (chain, cib) = (cx.replica().chain(), cx.document());
        let is_due = self.due.is_some_and(|at| cx.now.mono >= at);
        if self.examined.replace(chain) == Some(chain) && !is_due {
            return;
        }
        self.due = Properties::in_force(cib).has_rules().then_some(cx.now.mono + INTERVAL);
        if self.due.is_some()
            && cx.may_commit()
            && let Some(new) = clock::advanced(cib, cx.moment())
        {
            let mut note = by_cluster("crmd");
            note.reason = "the rule of a property set has a new result".into();
            out.raise(Event::ClusterCommit {
                patch: Patch::between(cib, &new),
                note: Box::new(note),
            });
        }
    }
}
