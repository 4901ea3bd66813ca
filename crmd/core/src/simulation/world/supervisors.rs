//! The supervisor of each daemon, with the decisions of the real one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::NodeId;

use super::{Ms, World};
use crate::controller::{Input, Watchdog};
use crate::watch::{Act, End, Instruction, Pulse, Watch};

/// What a daemon without a note of its predecessor is given.
const LEAST_LEASE: Ms = 500;

#[derive(Default)]
pub struct Supervisors {
    all: BTreeMap<NodeId, Watch>,
    /// When what a daemon has left is stopped whose supervisor has ended with it.
    left: BTreeMap<NodeId, Ms>,
    /// Until when the next daemon has to be with the others.
    leases: BTreeMap<NodeId, Ms>,
    /// The members that a daemon was with when it died.
    mates: BTreeMap<NodeId, Vec<NodeId>>,
    /// Daemons that die of their start.
    pub cannot_start: BTreeSet<NodeId>,
    /// Supervisors whose machine is paused.
    pub paused_until: BTreeMap<NodeId, Ms>,
}

pub(super) fn ms(time: Duration) -> Ms {
    Ms::try_from(time.as_millis()).unwrap()
}

impl Supervisors {
    /// The machine has lost its power.
    pub fn forget(&mut self, node: NodeId) {
        self.all.remove(&node);
        self.left.remove(&node);
        self.leases.remove(&node);
        self.paused_until.remove(&node);
    }

    /// When the supervisor of a node can run again.
    pub fn resumes_at(&self, node: NodeId) -> Ms {
        self.paused_until.get(&node).copied().unwrap_or(0)
    }

    /// Whether the supervisor of a node runs.
    pub fn runs(&self, node: NodeId) -> bool {
        self.all.contains_key(&node)
    }

    /// Who has something to do next.
    pub fn next(&self) -> Option<(Ms, NodeId)> {
        let watches = self
            .all
            .iter()
            .map(|(node, watch)| (ms(watch.wake_at()).max(self.resumes_at(*node)), *node));
        watches.chain(self.left.iter().map(|(node, at)| (*at, *node))).min()
    }
}

impl World {
    pub(super) fn mono(&self) -> Duration {
        Duration::from_millis(self.now)
    }

    /// The supervisor of a node: it is there before its daemon.
    pub(super) fn supervisor(&mut self, node: NodeId) -> &mut Watch {
        let now = self.mono();
        let Supervisors { all, left, .. } = &mut self.supervisors;
        all.entry(node).or_insert_with(|| {
            let mut watch = Watch::new(now);
            assert_eq!(watch.due(now), Some(Act::Start));
            left.remove(&node).into_iter().for_each(|at| watch.inherit(Duration::from_millis(at)));
            watch
        })
    }

    pub(super) fn take_lease(&mut self, node: NodeId) -> Duration {
        // Tests replace daemons without their supervisor, which would have noted this.
        let running =
            self.supervisors.all.get(&node).and_then(|watch| watch.time_left(self.mono()));
        let least = running.map_or(LEAST_LEASE, ms).min(LEAST_LEASE);
        let until = self.supervisors.leases.remove(&node).unwrap_or(self.now + least);
        Duration::from_millis(until.max(self.now))
    }

    pub(super) fn instruct_supervisor(&mut self, node: NodeId, instruction: Instruction) {
        if !self.is_up(node) {
            // Said by a daemon on its way out.
            return;
        }
        self.trace(node, format_args!("its supervisor has the {instruction:?}"));
        let now = self.mono();
        let (quorate, patience) = (self.nodes[&node].quorate, self.time_to_exclusion(node));
        let watch = self.supervisor(node);
        watch.instructed(now, instruction);
        watch.felt(now, Pulse { quorate, patience });
    }

    /// The supervisor of every node has armed its watchdog.
    pub fn arm_watchdogs(&mut self, timeout: Duration) {
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            let watchdog = Watchdog { armed: Some(timeout), ..Watchdog::default() };
            self.feed(node, Input::Watchdog(watchdog));
        }
    }

    /// Nodes whose watchdogs are not fed any more.
    pub fn starving(&self) -> Vec<NodeId> {
        let starves = |(_, n): &(&NodeId, &super::Node)| !n.controller.health().quorate;
        self.nodes.iter().filter(starves).map(|(node, _)| *node).collect()
    }

    /// The daemon is no more; the machine is.
    pub(super) fn daemon_ended(&mut self, node: NodeId, end: End) {
        let now = self.mono();
        let Some(watch) = self.supervisors.all.get_mut(&node) else { return };
        let act = watch.ended(now, end);
        if let Some(left) = watch.time_left(now) {
            self.supervisors.leases.insert(node, self.now + ms(left));
        }
        if let Some(Act::Exit { release_after, .. }) = act {
            self.supervisors.all.remove(&node);
            if let Some(after) = release_after {
                self.supervisors.left.insert(node, self.now + ms(after));
            }
        }
    }

    /// The supervisor of a node looks what is due.
    pub(super) fn ask_supervisor(&mut self, node: NodeId) {
        if self.supervisors.left.remove(&node).is_some() {
            self.release(node);
        }
        let now = self.mono();
        let hangs = self.frozen.contains(&node);
        let runs = self.nodes.get(&node).filter(|_| !self.stopped.contains_key(&node));
        let daemon = runs.map(|n| (n.quorate, n.controller.health().quorate));
        let patience = self.time_to_exclusion(node);
        while let Some(watch) = self.supervisors.all.get_mut(&node) {
            if let Some((ring, main_loop)) = daemon {
                watch.felt(now, Pulse { quorate: ring, patience });
                if !hangs {
                    watch.heard(now, main_loop);
                }
            }
            let act = watch.due(now);
            act.iter().for_each(|act| self.trace(node, format_args!("its supervisor: {act:?}")));
            match act {
                Some(Act::Start) if self.supervisors.cannot_start.contains(&node) => {
                    self.daemon_ended(node, End::Died(137));
                }
                Some(Act::Start) => {
                    self.start_again(node);
                    if !self.is_up(node) {
                        // The node has been removed.
                        self.daemon_ended(node, End::Exited(1));
                    }
                }
                Some(Act::Kill) => {
                    self.frozen.remove(&node);
                    self.stopped.remove(&node);
                    let ring = self.nodes.get(&node).and_then(|n| self.rings.get(&n.ring));
                    let mates = ring.iter().flat_map(|ring| &ring.members).copied();
                    let mates = mates.filter(|mate| *mate != node).collect();
                    self.supervisors.mates.insert(node, mates);
                    self.kill_daemon(node);
                    self.daemon_ended(node, End::Died(137));
                }
                Some(Act::Release) => self.release(node),
                Some(Act::Exit { .. }) | None => return,
            }
        }
    }

    /// A daemon comes back to those that it was with.
    fn start_again(&mut self, node: NodeId) {
        let mates = self.supervisors.mates.remove(&node).unwrap_or_default();
        if self.is_up(node) {
            // Somebody else was faster.
            return;
        }
        self.boot(node);
        let Some(mate) = mates.into_iter().find(|mate| self.is_up(*mate)) else { return };
        let mut members: Vec<NodeId> =
            self.rings[&self.nodes[&mate].ring].members.iter().copied().collect();
        members.push(node);
        self.form(&members, &BTreeSet::new());
    }
}
