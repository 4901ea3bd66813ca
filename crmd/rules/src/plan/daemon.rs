//! The rules that need the coordinator's own state. The controller implements them, and clients skip them.

use crm_core::cib::Element;
use crm_core::transition::Graph;

use super::{Selection, Verdict};

/// One method for each of these rules. [`RULES`](super::RULES) has their summaries and their order.
pub trait DaemonRules {
    /// The rule `hidden-remote-nodes`.
    fn hide_remote_nodes(&self, input: &mut Element);

    /// The rule `migrating-connections`.
    fn migrate_connections(&self, input: &mut Element);

    /// The rule `unconnected-remote-nodes`.
    fn show_unconnected_remote_nodes(&self, input: &mut Element);

    /// The rule `held-remote-resources`.
    fn show_remote_holds(&self, input: &mut Element);

    /// The rule `unseen-guests`.
    fn add_unseen_guests(&self, input: &mut Element);

    /// The rule `unseen-remote-nodes`.
    fn spare_unseen_remote_nodes(&self, input: &mut Element);

    /// The rule `removed-nodes`.
    fn restore_removed_nodes(&self, input: &mut Element);

    /// The rule `unlisted-nodes`.
    fn mark_unlisted_nodes(&self, input: &mut Element);

    /// The rule `idle-newcomers`.
    fn keep_newcomers_idle(&self, input: &mut Element);

    /// The rule `stale-records`.
    fn withhold_stale_promotions(&self, input: &mut Element);

    /// The rule `required-fencing`.
    fn require_fencing(&self, input: &mut Element);

    /// The rule `rejoined-targets`.
    fn evacuate_rejoined_targets(&self, input: &mut Element);

    /// The rule `fence-together`.
    fn fence_together(&self, graph: &mut Graph) -> Verdict;

    /// The rule `announcements`.
    fn add_announcements(&self, graph: &mut Graph);

    /// The rule `no-start-on-newcomers`.
    fn omit_on_newcomers(&self, selection: &mut Selection) -> Verdict;

    /// The rule `unsupported-remote-nodes`.
    fn omit_unsupported_remote_actions(&self, selection: &mut Selection) -> Verdict;

    /// The rule `lost-migration-target`.
    fn omit_restarts_after_migration(&self, selection: &mut Selection) -> Verdict;

    /// The rule `unlocated-migration`.
    fn omit_until_located(&self, selection: &mut Selection) -> Verdict;

    /// The rule `probe-before-stopping`.
    fn omit_stops_until_probed(&self, selection: &mut Selection) -> Verdict;
}
