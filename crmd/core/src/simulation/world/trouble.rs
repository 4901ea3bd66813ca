//! Random trouble, and its end.

use super::*;
use crate::simulation::edits::end_node_maintenance;

impl World {
    pub fn trouble(&mut self) {
        let node = NodeId(1 + u32::try_from(self.random(u64::from(self.count))).unwrap());
        let kinds = if self.is_harsh { 14 } else { 11 };
        match (self.random(kinds), self.is_up(node)) {
            (0, true) => self.crash(node),
            (1, true) => self.split(&[node]),
            (2, true) => self.restart_daemon(node),
            (3, _) => self.merge_all(),
            (4, true) => self.stop(node),
            (5, true) => self.break_resource("a"),
            (6, _) => self.scatter(),
            (7, _) => self.fencing_works = !self.fencing_works,
            (8, _) => self.slow = if self.slow.is_some() { None } else { Some("c") },
            (9, _) => {
                let other = NodeId(1 + node.0 % self.count);
                let some: Vec<NodeId> =
                    [node, other].into_iter().filter(|n| self.is_up(*n)).collect();
                self.meet(&some);
            }
            (10, true) => self.announce_restart(node),
            (11 | 12, true) => {
                _ = self.full_disk.remove(&node) || self.full_disk.insert(node);
            }
            (13, true) => self.hang(node),
            (_, false) => {
                self.boot(node);
                self.merge_all();
            }
            _ => {}
        }
    }

    /// The daemon's main loop stands still; its ring does not.
    pub fn hang(&mut self, node: NodeId) {
        self.trace(node, format_args!("its main loop hangs"));
        self.frozen.insert(node);
    }

    /// The daemon and its supervisor stop running for an hour; resources and the watchdog do not.
    pub fn freeze_machine(&mut self, node: NodeId) {
        self.stop_process(node, 3_600_000);
        self.supervisors.forget(node);
    }

    /// Everything is switched on and connected.
    pub fn repair(&mut self) {
        self.fencing_works = true;
        self.slow = None;
        self.full_disk.clear();
        self.frozen.clear();
        // Clean stops that are under way come to their end, slow starts included.
        self.run_for(130_000);
        for n in (1..=self.count).map(NodeId) {
            if !self.is_up(n) {
                self.boot(n);
            }
        }
        self.merge_all();
    }

    /// Every machine that is off is switched on, and every daemon started.
    pub fn start_all(&mut self) {
        // An administrator reboots what was isolated before reconnecting it.
        self.isolated.clone().into_iter().for_each(|node| self.crash(node));
        for node in self.listed() {
            if !self.is_up(node) && !self.is_resetting(node) {
                self.boot(node);
            }
        }
    }

    /// Everything is repaired, and stays so. What has been begun comes to its end.
    pub fn heal(&mut self) {
        self.fencing_works = true;
        (self.slow, self.broken_stop, self.broken_start, self.lying_monitor) =
            (None, None, None, None);
        self.hanging_stop = None;
        self.full_disk.clear();
        self.no_witness.clear();
        self.self_fencing.no_disk.clear();
        self.toggle_witness(true);
        self.disturb(0, 0, 150);
        self.merge_all();
        for round in 0..260 {
            if round % 60 == 59 {
                // One that was removed while it was away has no quorum, but keeps its daemon.
                let listed = self.listed();
                let removed: Vec<NodeId> =
                    self.nodes.keys().copied().filter(|n| !listed.contains(n)).collect();
                removed.into_iter().for_each(|node| self.crash(node));
                self.continue_without_removed_node();
                self.confirm_unfinished_join();
                // Without fencing, a failed stop blocks a shutdown until it is cleaned up.
                let stopping = self.nodes.iter().find(|(_, n)| n.inspect().is_stopping());
                if let Some(node) = stopping.map(|(node, _)| *node) {
                    self.clean_up(node, "", true);
                    // So does a resource that is also active on a node in maintenance, until that ends.
                    if self.runs_on(node).iter().any(|id| self.runs_in_maintenance(id, node)) {
                        self.change(node, end_node_maintenance);
                    }
                }
            }
            self.start_all();
            self.run_for(500);
            let stops = |n: &Node| {
                let ends = n.inspect().is_stopping() || n.controller.back_within().is_some();
                ends || n.inspect().knows_failed_disk()
            };
            let stalls = self.nodes.keys().any(|node| self.disk_is_busy(*node));
            let waits = stalls || self.safety.awaits_fencing(self.now);
            let calm = self.frozen.is_empty() && self.stopped.is_empty() && !waits;
            // The ring lets a node wait that it has lost again and again.
            if calm && self.is_complete() && !self.nodes.values().any(stops) {
                return;
            }
        }
        panic!("the nodes do not all come back: {:?}", self.states());
    }

    /// Whether a resource runs on a node other than `except` that is in maintenance.
    fn runs_in_maintenance(&self, resource: &str, except: NodeId) -> bool {
        self.runs_where(resource).into_iter().any(|on| on != except && self.is_in_maintenance(on))
    }

    /// Whether exactly the listed nodes run, and are one partition with quorum.
    fn is_complete(&self) -> bool {
        let listed: BTreeSet<NodeId> = self.listed().into_iter().collect();
        let sees_all =
            |n: &Node| n.inspect().view().is_some_and(|v| v.quorate && v.members == listed);
        let is_settled = self.lists_agree() && !self.is_corosync_busy();
        self.nodes.len() == listed.len() && self.nodes.values().all(sees_all) && is_settled
    }

    /// Repairs everything and waits, again if fencing that was still under way has taken nodes out meanwhile.
    pub fn heal_and_rest(&mut self) {
        for _ in 0..5 {
            self.heal();
            self.retire_removed();
            let has_lost_nodes = |w: &World| !w.is_complete() || !w.isolated.is_empty();
            self.rest_unless(|w| {
                has_lost_nodes(w)
                    || w.unfenceable_single_node().is_some()
                    || w.unfenceable_host().is_some()
            });
            if let Some(host) = self.unfenceable_host() {
                self.reboot_and_confirm_host(&host);
                continue;
            }
            if let Some(node) = self.unfenceable_single_node() {
                self.crash(node);
            }
            if !has_lost_nodes(self) {
                return;
            }
        }
        panic!("nodes are lost again and again: {:?}", self.states());
    }

    /// The only node of a cluster, if it must be fenced. It has no peer for that, so an administrator reboots it.
    fn unfenceable_single_node(&self) -> Option<NodeId> {
        let [node] = self.listed()[..] else { return None };
        let is_stuck = |trouble: &String| trouble.starts_with(&format!("n{node} cannot be fenced"));
        (self.is_up(node) && self.troubles_of(node).iter().any(is_stuck)).then_some(node)
    }

    /// An administrator powers off the machines that were removed, and confirms that for those that the cluster keeps.
    fn retire_removed(&mut self) {
        let listed = self.listed();
        for node in (1..=self.count).map(NodeId).filter(|node| !listed.contains(node)) {
            if !self.runs_on(node).is_empty() {
                self.crash(node);
            }
            if self.nodes.values().any(|n| n.inspect().knows_node(node)) {
                self.confirm_off(node);
            }
        }
    }

    /// Whether a node that has quorum is cut off from another one that may have it, too.
    pub fn may_have_rival(&self, node: NodeId) -> bool {
        self.conf().quorum.two_node
            && self.listed().into_iter().any(|other| self.is_cut(node, other))
    }

    /// Whether the other nodes of a healthy cluster keep quorum without this one.
    pub fn survives_without(&self, node: NodeId) -> bool {
        let conf = self.conf();
        let others: u32 =
            conf.nodes.iter().filter(|other| other.id != node).map(|other| other.votes).sum();
        let has_third_vote = conf.quorum.two_node || conf.quorum_options.device.is_some();
        let breaks_tie = conf.quorum_options.tie_breaker.is_some() && conf.nodes[0].id != node;
        let total = conf.quorum.expected_votes;
        2 * others > total || (2 * others == total && (has_third_vote || breaks_tie))
    }
}
