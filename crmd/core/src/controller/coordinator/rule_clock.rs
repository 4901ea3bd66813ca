//! Puts the date rules of cluster property sets into effect, by a commit whenever one has a new result.
//!
//! A property set can have a rule such as "on weekends". All members must use the same values, so they do not evaluate
//! it by their own clocks, but for a time that the coordinator commits. [`clock`] has the details.

use std::time::Duration;

use crm_core::cib::Patch;
use crm_core::model::properties::{Properties, clock};

use crate::controller::cib::replica::Chain;
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;

/// How often the rules are evaluated. They have a resolution of one second, and a `date_spec` does not announce its
/// next change.
const INTERVAL: Duration = Duration::from_secs(1);

/// When the rules of the property sets have to be evaluated.
#[derive(Clone, Debug, Default)]
pub(super) struct RuleClock {
    /// The configuration that was examined last, as the digest of all commits up to it.
    examined: Option<Chain>,
    /// When it is examined again; none if its property sets have no rules.
    due: Option<Duration>,
}

impl RuleClock {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.due
    }

    /// Evaluates the rules if the configuration has changed or the interval has passed, and commits a new result.
    pub(super) fn advance(&mut self, cx: &Context, out: &mut Outbox) {
        let configuration = cx.replica().chain();
        let has_changed = self.examined != Some(configuration);
        let is_due = self.due.is_some_and(|at| cx.now.mono >= at);
        if !has_changed && !is_due {
            return;
        }

        let cib = cx.document();
        let has_rules = Properties::in_force(cib).has_rules();
        self.examined = Some(configuration);
        self.due = has_rules.then_some(cx.now.mono + INTERVAL);
        if !has_rules || !cx.may_commit() {
            return;
        }

        // There is nothing to commit while the rules give the same results at the present time.
        let Some(updated) = clock::advanced(cib, cx.moment()) else { return };
        let patch = Patch::between(cib, &updated);
        let mut note = by_cluster("crmd");
        note.reason = "the rule of a property set has a new result".into();
        out.raise(Event::ClusterCommit { patch, note: Box::new(note) });
    }
}
