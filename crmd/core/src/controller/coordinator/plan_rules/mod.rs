//! The plan rules that need the coordinator's own state. [`crm_rules::plan`] has the list of all rules, and applies it.
//!
//! A *plan rule* is a named deviation from the scheduler: it rewrites the scheduler's `input`, changes its `graph`, or
//! omits actions from a `selection`. Its [`Verdict`] reports whether actions were left to a later plan. [`Situation`]
//! applies the rules in order, and calls back into [`Live`] for those that a client cannot evaluate.

mod migrations;
mod probes;
mod quorum;
mod remote;
#[cfg(test)]
mod tests;
mod unseen;

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::properties::{name, override_value};
use crm_core::model::status::planning;
use crm_core::transition::Graph;
use crm_rules::plan::{DaemonRules, Selection, Situation, Verdict};

use crate::controller::cib::calls::Host;
use crate::controller::context::Context;
use crate::controller::roster::removed;

/// The document that the scheduler would get now.
pub fn scheduler_input(cx: &Context) -> Element {
    Live::new(cx).situation().scheduler_input()
}

/// The coordinator's own state, with which it implements [`DaemonRules`]. docs/design/plan-rules.md describes each
/// rule.
pub(super) struct Live<'a> {
    pub cx: &'a Context,
    /// The nodes that have rejoined while they are being fenced.
    pub to_evacuate: &'a [&'a str],
    /// The nodes that have just joined, while stops wait for their probes.
    pub unprobed: Option<&'a BTreeSet<Host>>,
}

impl<'a> Live<'a> {
    /// The state with no nodes to evacuate or to probe.
    pub fn new(cx: &'a Context) -> Live<'a> {
        Live { cx, to_evacuate: &[], unprobed: None }
    }

    /// The coordinator's own partition, to which all rules apply.
    pub fn situation(&self) -> Situation<'_> {
        let cx = self.cx;
        // The absent node of a pair may be serving with a quorum of its own. This partition is then frozen: it keeps
        // its resources running, but starts nothing.
        let may_have_missed_commits = cx.is_outdated();
        // Without fencing, only an operator can confirm that the absent node is off.
        let is_frozen = may_have_missed_commits || cx.awaits_confirmation();
        let situation =
            Situation::new(cx.document(), cx.nodes(), cx.moment(), cx.has_quorum(), is_frozen);

        #[cfg(test)]
        let situation = situation.without_rule(tests::left_out());

        situation.in_daemon(self)
    }
}

impl DaemonRules for Live<'_> {
    fn migrate_connections(&self, input: &mut Element) {
        remote::migrate_connections(self.cx, input);
    }

    fn show_unconnected_remote_nodes(&self, input: &mut Element) {
        remote::show_unconnected(self.cx, input);
    }

    fn show_remote_holds(&self, input: &mut Element) {
        remote::show_holds(self.cx, input);
    }

    fn add_unseen_guests(&self, input: &mut Element) {
        remote::add_unseen_guests(self.cx, input);
    }

    fn spare_unseen_remote_nodes(&self, input: &mut Element) {
        unseen::spare_remote_nodes(self.cx, input);
    }

    fn restore_removed_nodes(&self, input: &mut Element) {
        removed::restore_entries(self.cx, input);
    }

    fn mark_unlisted_nodes(&self, input: &mut Element) {
        removed::mark_unlisted(self.cx, input);
    }

    fn keep_newcomers_idle(&self, input: &mut Element) {
        quorum::keep_newcomers_idle(self.cx, input);
    }

    fn withhold_stale_promotions(&self, input: &mut Element) {
        quorum::withhold_promotions(self.cx, input);
    }

    /// Manages nothing on the Corosync engine if fencing is disabled. Recovery would then rely on a lost node stopping
    /// its resources in time, but that engine may be too slow to report to the node that it has lost quorum.
    fn require_fencing(&self, input: &mut Element) {
        if self.cx.lacks_required_fencing() {
            override_value(input, name::MAINTENANCE, "true");
        }
    }

    /// Shows the nodes in `to_evacuate` as in standby, because their fencing is about to reset them.
    fn evacuate_rejoined_targets(&self, input: &mut Element) {
        for node in self.to_evacuate {
            planning::evacuate_before_reset(input, node);
        }
    }

    fn fence_together(&self, graph: &mut Graph) -> Verdict {
        quorum::fence_together(self.cx, graph)
    }

    fn add_announcements(&self, graph: &mut Graph) {
        remote::add_announcements(self.cx, graph);
    }

    fn omit_on_newcomers(&self, selection: &mut Selection) -> Verdict {
        quorum::omit_on_newcomers(self.cx, selection)
    }

    fn omit_restarts_after_migration(&self, selection: &mut Selection) -> Verdict {
        migrations::omit_restarts(self.cx, selection)
    }

    fn omit_until_located(&self, selection: &mut Selection) -> Verdict {
        migrations::omit_until_located(self.cx, selection)
    }

    fn omit_stops_until_probed(&self, selection: &mut Selection) -> Verdict {
        probes::omit_stops(self.cx, self.unprobed, selection)
    }
}
