//! The rules that need the coordinator's own state. The controller implements them, and clients skip them.
//!
//! This crate cannot depend on the controller, so the list of rules reaches them through this trait. The
//! implementation, with the reason for each rule, is in `crmd/core/src/controller/coordinator/plan_rules`.
//!
//! A method changes one of three things: the `input`, which is the scheduler's copy of the CIB; the `graph` that the
//! scheduler has computed; or the `selection` of the actions that may start. A [`Verdict`] reports whether it has left
//! actions to a later plan.

use crm_core::cib::Element;
use crm_core::transition::Graph;

use super::{Selection, Verdict};

/// One method for each of these rules. [`RULES`](super::RULES) has their order.
pub trait DaemonRules {
    /// The rule `migrating-connections`: the connection of a guest migrates with its virtual machine.
    fn migrate_connections(&self, input: &mut Element);

    /// The rule `unconnected-remote-nodes`: the resources of a remote node without a connection count as active.
    fn show_unconnected_remote_nodes(&self, input: &mut Element);

    /// The rule `held-remote-resources`: what was left running on a remote node still counts as running.
    fn show_remote_holds(&self, input: &mut Element);

    /// The rule `unseen-guests`: a running guest that has never been reached may run anything.
    fn add_unseen_guests(&self, input: &mut Element);

    /// The rule `unseen-remote-nodes`: a remote node that has never been reached is probed instead of fenced.
    fn spare_unseen_remote_nodes(&self, input: &mut Element);

    /// The rule `removed-nodes`: a node that may run resources counts even if its entry was deleted.
    fn restore_removed_nodes(&self, input: &mut Element);

    /// The rule `unlisted-nodes`: an entry for a machine outside the cluster counts as offline.
    fn mark_unlisted_nodes(&self, input: &mut Element);

    /// The rule `idle-newcomers`: a frozen minority places nothing on a node that has not had quorum since it started.
    fn keep_newcomers_idle(&self, input: &mut Element);

    /// The rule `stale-records`: replicated data is not promoted while an absent node may have newer records.
    fn withhold_stale_promotions(&self, input: &mut Element);

    /// The rule `required-fencing`: on the Corosync engine, nothing is managed without fencing.
    fn require_fencing(&self, input: &mut Element);

    /// The rule `rejoined-targets`: nothing runs on a node that has rejoined while it is being fenced.
    fn evacuate_rejoined_targets(&self, input: &mut Element);

    /// The rule `fence-together`: a partition that has never had quorum fences all absent nodes at once.
    fn fence_together(&self, graph: &mut Graph) -> Verdict;

    /// The rule `announcements`: the fencing of a guest and the maintenance of a remote node are recorded before the
    /// next action.
    fn add_announcements(&self, graph: &mut Graph);

    /// The rule `no-start-on-newcomers`: a frozen minority starts nothing on a node that has not had quorum since it
    /// started.
    fn omit_on_newcomers(&self, selection: &mut Selection) -> Verdict;

    /// The rule `lost-migration-target`: a minority does not restart a resource that may have migrated to a lost node.
    fn omit_restarts_after_migration(&self, selection: &mut Selection) -> Verdict;

    /// The rule `unlocated-migration`: the target of a migration stays, and nothing starts beside a migrating guest,
    /// until the resource is located.
    fn omit_until_located(&self, selection: &mut Selection) -> Verdict;

    /// The rule `probe-before-stopping`: nothing stops while nodes that have just joined are probed.
    fn omit_stops_until_probed(&self, selection: &mut Selection) -> Verdict;
}
