//! Watchdogs and an sbd disk, with the real rules for feeding.

use crm_sbd::Verdict;
use crm_sbd::permission::{Permission, handover_time};

use super::*;
use crate::controller::{Health, Watchdog};

/// The timeout of every watchdog.
pub const WATCHDOG: Ms = 5_000;
/// How long the sender of a message on the sbd disk waits before it takes the target for reset.
pub const MSGWAIT: Ms = 2 * WATCHDOG;
/// How long a watchdog that is left armed for an announced restart waits beyond the announced time.
const MARGIN: Ms = 10_000;

#[derive(Default)]
pub struct SelfFencing {
    /// The machines have watchdogs.
    pub watchdogs: bool,
    /// They share an sbd disk.
    pub sbd: bool,
    /// Machines that have a slot, but no sbd settings.
    pub unconfigured: BTreeSet<NodeId>,
    /// Machines that cannot reach it.
    pub no_disk: BTreeSet<NodeId>,
    /// Slots with a reset message.
    poisoned: BTreeSet<NodeId>,
    /// When each armed watchdog resets its machine.
    deadlines: BTreeMap<NodeId, Ms>,
    /// Of each supervisor that feeds one, with the time of its next look.
    feeders: BTreeMap<NodeId, (Permission, Ms)>,
    /// Machines whose supervisor does not hand the watchdog over for a restart, because nothing permits feeding.
    starving: BTreeSet<NodeId>,
    /// Daemons that know of their watchdog.
    told: BTreeSet<NodeId>,
}

impl SelfFencing {
    /// The machine has lost its power. The next supervisor clears its slot.
    pub fn forget(&mut self, node: NodeId) {
        self.deadlines.remove(&node);
        self.feeders.remove(&node);
    }

    pub fn daemon_starts(&mut self, node: NodeId) {
        self.told.remove(&node);
    }

    /// Writes a reset message; false if the sender cannot reach the disk.
    pub fn poison(&mut self, sender: NodeId, target: NodeId) -> bool {
        let reaches = !self.no_disk.contains(&sender);
        self.poisoned.extend(reaches.then_some(target));
        reaches
    }

    /// The daemon ends as it should, and is back within this time or not at all.
    pub fn leave(&mut self, node: NodeId, back_within: Option<Duration>, now: Ms) {
        match (self.feeders.remove(&node), back_within) {
            (Some(_), Some(_)) if self.starving.contains(&node) => {
                _ = self.deadlines.insert(node, now)
            }
            (Some(_), Some(time)) => {
                let ms = Duration::from_millis;
                let msgwait = self.sbd.then_some(ms(MSGWAIT));
                let time = handover_time(time + ms(MARGIN), ms(WATCHDOG), msgwait);
                self.deadlines.insert(node, now + supervisors::ms(time));
            }
            (None, Some(_)) => {}
            (_, None) => _ = self.deadlines.remove(&node),
        }
    }
}

impl World {
    pub(super) fn run_watchdogs(&mut self) {
        if !self.self_fencing.watchdogs {
            return;
        }
        for node in (1..=self.count).map(NodeId) {
            let is_late = self.self_fencing.deadlines.get(&node).is_some_and(|at| self.now >= *at);
            if is_late || !self.supervise(node) {
                self.trace(node, format_args!("it fences itself"));
                self.seen.note("self-fencing");
                self.crash(node);
                self.switch_on(node);
            }
        }
    }

    /// What the main loop of a daemon reports now, if it runs.
    fn health_of(&self, node: NodeId) -> Option<Health> {
        let daemon =
            self.nodes.get(&node).filter(|n| !self.hangs(node) && !n.inspect().has_left())?;
        let health = daemon.controller.health_with(self.withholds_view(node));
        let contested = health.contested && self.bug != Some(Bug::QuorumReplacesSbdDisk);
        Some(Health { contested, ..health })
    }

    /// One look of a node's supervisor; false if it ends the machine.
    fn supervise(&mut self, node: NodeId) -> bool {
        let (health, now, timeout) =
            (self.health_of(node), self.mono(), Duration::from_millis(WATCHDOG));
        let has_left = self.nodes.get(&node).is_some_and(|n| n.inspect().has_left());
        if !self.supervisors.runs(node) || has_left {
            self.self_fencing.feeders.remove(&node);
            return true;
        }
        if self.now < self.supervisors.resumes_at(node) {
            return true;
        }
        if self.self_fencing.unconfigured.contains(&node) {
            if health.is_some() && self.self_fencing.told.insert(node) {
                let watchdog = Watchdog { ignores_sbd: true, ..Watchdog::default() };
                self.feed(node, Input::Watchdog(watchdog));
            }
            return true;
        }
        let fencing = &mut self.self_fencing;
        let reads = fencing.sbd && !fencing.no_disk.contains(&node);
        let needed = health.is_some_and(|health| health.needs_watchdog(fencing.sbd));
        if !fencing.feeders.contains_key(&node) && (reads || needed) {
            let permission = Permission::new(now, timeout, fencing.sbd.into(), true);
            fencing.feeders.insert(node, (permission, self.now));
            if fencing.deadlines.insert(node, self.now + WATCHDOG).is_none() {
                fencing.poisoned.remove(&node);
            }
        }
        let Some((permission, next)) = fencing.feeders.get_mut(&node) else {
            // It has had neither its disk nor quorum since it booted. For sbd, that is a machine whose cluster has not started.
            let is_unarmed = fencing.sbd && !fencing.deadlines.contains_key(&node);
            if is_unarmed && self.runs_on(node).iter().all(|id| id == "fence") {
                self.safety.was_idle(node, self.now);
            }
            return true;
        };
        if let Some(health) = health {
            permission.record_quorum(now, health.permits_feeding(fencing.sbd));
        }
        if self.now >= *next {
            *next = self.now + supervisors::ms(Permission::interval(timeout));
            if reads && fencing.poisoned.contains(&node) {
                return false;
            } else if reads {
                permission.record_disk_read(now, 0);
            }
            let verdict = permission.verdict(now);
            let has_quorum = health.is_some_and(|health| health.permits_feeding(fencing.sbd));
            match verdict == Verdict::Starve || (fencing.sbd && !reads && !has_quorum) {
                true => fencing.starving.insert(node),
                false => fencing.starving.remove(&node),
            };
            match verdict {
                Verdict::Feed => _ = fencing.deadlines.insert(node, self.now + WATCHDOG),
                Verdict::Starve => {}
                Verdict::End => return false,
            }
        }
        if health.is_some() && !fencing.sbd && fencing.told.insert(node) {
            self.feed(
                node,
                Input::Watchdog(Watchdog { armed: Some(timeout), ..Watchdog::default() }),
            );
        }
        self.supervisor(node).hurry(Some(timeout));
        true
    }
}
