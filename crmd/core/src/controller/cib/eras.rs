//! What the CIB component does when the view or the node list changes.
//!
//! A new view ends the *era*, the period in which the previous view could commit. The members then describe their
//! replicas in a `Hello`, adopt the same replica, and begin a new era if the [commit rule](crate::replication) allows
//! it. If it does not, an era can still begin later: when an absent node is ruled out, or the node list changes.
//!
//! A view change calls [`Cib::end_era`]. If nodes have joined, [`Cib::compare`], [`Cib::adopt`] (on the members that
//! receive the winning replica) and [`Cib::finish_exchange`] follow. [`Cib::begin_era`] comes last.
//!
//! Terms:
//!
//! - The *replica*, or copy, is a member's CIB. Its *mark* is stored with it, and names its latest era.
//! - The *exchange* is the transfer of the winning replica to the *receivers*, the members that had another one.
//! - An absent node is *ruled out* if it cannot have newer commits. A view without a majority needs that, or an
//!   operator's confirmation, for every absent node.
//! - A partition *serves* while it may run resources. When partitions meet and none is serving, the one that served
//!   last wins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::cib::Version;
use crm_messaging::group::{NodeId, View};
use crm_messaging::invariant;
use crm_messaging::proto::peer::{Hello, State};

use super::replica::links_from_wire;
use super::{Cib, Env};
use crate::controller::events::FencedNode;
use crate::controller::membership::{Exchange, Membership, claims};
use crate::controller::outbox::Outbox;
use crate::controller::{Effect, Listing};
use crate::replication::{DownEvidence, Electorate};

impl Cib {
    /// Ends the era, because a view begins or a member is readmitted to it. `joined` are the members that were not with
    /// this node in the previous era.
    pub fn end_era(&mut self, members: &BTreeSet<NodeId>, joined: &BTreeSet<NodeId>) {
        self.protocol.enter(members, joined);
        self.disk.repeat_report();
    }

    /// Forgets what a node that has left the view had reported about its disk.
    pub fn forget_disk_of(&mut self, node: NodeId) {
        self.stored.remove(&node);
        self.failed_disks.remove(&node);
    }

    /// Records that this member has missed messages that others may have applied. It accepts no further commit until
    /// the next view.
    pub fn note_gap(&mut self) {
        self.protocol.gap();
    }

    /// Learns what the members report about their replicas and disks.
    pub fn compare(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        self.protocol.compare(&claims(hellos));

        let failed = hellos.iter().filter(|(_, hello)| !hello.storage_ok);
        self.failed_disks = failed.map(|(&node, _)| (node, None)).collect();
    }

    /// Replaces the replica by that of another member. It is unchanged if the state cannot be read.
    pub fn adopt(&mut self, state: &State) -> Result<(), String> {
        self.replica.adopt(state)
    }

    /// Completes the state transfer, after which all members have the same replica.
    pub fn finish_exchange(&mut self, exchange: &Exchange, membership: &Membership, local: NodeId) {
        self.adopt_highest_update_count(&exchange.hellos);
        self.adopt_latest_service_time(&exchange.hellos);
        self.note_stored_versions(exchange, membership, local);
    }

    /// Continues the count of status updates from the highest that any member has shown for this configuration, so that
    /// no client sees the version decrease.
    fn adopt_highest_update_count(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let current = self.replica.version().configuration();
        let highest = hellos
            .values()
            .filter(|hello| newest_version(hello) == Some(current))
            .filter_map(|hello| hello.num_updates)
            .max();

        if let Some(num_updates) = highest {
            self.replica.count_from(num_updates);
        }
    }

    /// Adopts the latest time at which any member has served. The member that serves next then stores a later time than
    /// all of these, even if its clock is behind.
    fn adopt_latest_service_time(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let mut mark = self.replica.mark();
        for copy in hellos.values().filter_map(|hello| hello.copy.as_ref()) {
            mark.served_at_ms = mark.served_at_ms.max(copy.served_at_ms);
        }
        self.replica.set_mark(mark);
    }

    /// Records the version on each member's disk, for the members that have kept the replica that their `Hello`
    /// describes.
    fn note_stored_versions(
        &mut self,
        exchange: &Exchange,
        membership: &Membership,
        local: NodeId,
    ) {
        for (&node, hello) in &exchange.hellos {
            let is_hello_outdated = exchange.resolution.receivers.contains(&node)
                || membership.has_failed_transfer(node);

            if let Some(version) = newest_version(hello)
                && !is_hello_outdated
            {
                self.stored.insert(node, version);
            } else {
                self.stored.remove(&node);
            }
        }

        // A `Hello` has the version in memory, which is not on disk while a write is outstanding. The end of that
        // write reports the version again.
        if self.disk.is_writing() {
            self.stored.remove(&local);
        }
    }

    /// Opens an era if the synchronized view may commit. `is_adopted`: the replica has just come from another member.
    pub fn begin_era(&mut self, env: Env<'_>, view: &View, is_adopted: bool, out: &mut Outbox) {
        if !invariant!(env.membership.is_in_sync(), "an era begins before the replicas are equal") {
            return;
        }

        let before = self.replica.mark();
        let has_begun = self.open_era_if_allowed(env, view);

        if is_adopted {
            // An adopted replica does not continue the log on disk, so it is written whole.
            self.disk.write(env.now, Effect::Snapshot, out);
        } else if has_begun || self.replica.mark() != before {
            // A new era needs a write even if the mark is unchanged: only a write makes this member report its disk.
            self.write_mark(env.now, out);
        }
    }

    /// Asks the commit rule for an era, and returns whether one has begun. The new mark is set, but not yet written.
    fn open_era_if_allowed(&mut self, env: Env<'_>, view: &View) -> bool {
        let electorate = self.electorate(env, view);
        let Some(mark) = self.protocol.settle(electorate, &self.replica.mark()) else {
            return false;
        };

        self.replica.set_mark(mark);
        true
    }

    /// Describes a synchronized view for the commit rule.
    fn electorate(&self, env: Env<'_>, view: &View) -> Electorate {
        // A quorum device has votes, but no copy of the configuration, so they are subtracted.
        let device = env.roster.settings().conf.quorum_options.device;
        let device_votes = device.map_or(0, |device| device.votes);
        let node_votes = view.expected_votes.saturating_sub(device_votes);

        Electorate {
            era: view.ring,
            members: env.membership.active_members().collect(),
            quorate: view.quorate,
            expected: node_votes.max(self.protocol.votes()),
        }
    }

    /// Passes on the evidence that an absent node is down, and stores the new mark if an era can then begin. The commit
    /// rule decides whether the evidence suffices to rule the node out.
    pub fn rule_out(
        &mut self,
        now: Duration,
        node: NodeId,
        evidence: DownEvidence,
        out: &mut Outbox,
    ) {
        if let Some(mark) = self.protocol.rule_out(node, evidence, &self.replica.mark()) {
            self.store_mark(now, mark, out);
        }
    }

    /// Calls [`Cib::rule_out`] for a fenced cluster node that is outside the view. Does nothing for other targets.
    pub fn on_fenced(&mut self, now: Duration, target: &FencedNode, out: &mut Outbox) {
        if let Some(node) = target.member()
            && let Some(evidence) = target.confirmed_down
        {
            self.rule_out(now, node, evidence, out);
        }
    }

    /// Whether an operator has just confirmed a node as off, and no other absent node is left unconfirmed.
    pub fn was_last_unconfirmed(&self, target: &FencedNode) -> bool {
        target.confirmed_down == Some(DownEvidence::Operator) && self.absent_nodes().is_empty()
    }

    /// Opens an era if the previous node list was the obstacle.
    pub fn retry_era(&mut self, now: Duration, out: &mut Outbox) {
        if let Some(mark) = self.protocol.begin(&self.replica.mark()) {
            self.store_mark(now, mark, out);
        }
    }

    /// Registers a node list that is about to take effect. Commits then need a majority of both lists.
    pub fn add_votes(&mut self, list: &Listing) {
        self.protocol.add_votes(votes_by_node(list));
    }

    /// Like [`Cib::add_votes`], for a list that other members had before this view.
    pub fn catch_up_on_votes(&mut self, list: &Listing) {
        self.protocol.catch_up_on_votes(votes_by_node(list));
    }

    /// Adopts a node list that took effect while this node was offline.
    pub fn adopt_votes(&mut self, list: &Listing) {
        self.protocol.adopt_votes(votes_by_node(list));
    }

    /// Puts the registered node list into effect. Commits then need a majority of that list only.
    pub fn settle_votes(&mut self) {
        self.protocol.settle_votes();
    }
}

/// The version of the configuration that a member has.
fn newest_version(hello: &Hello) -> Option<Version> {
    links_from_wire(&hello.links).next().map(|(version, _)| version)
}

fn votes_by_node(list: &Listing) -> BTreeMap<NodeId, u32> {
    list.nodes.iter().map(|node| (node.id, node.votes)).collect()
}
