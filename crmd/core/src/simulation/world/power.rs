//! Failure timeouts, paused and booting machines, and the power status that fence devices report.

use crm_lrm::PowerStatus;
use crm_messaging::totem::{CHANGE, Timing};

use super::bmcs::{Bmcs, Session};
use super::*;
use crate::controller::PowerQuery;

/// How long an honest device needs for a status.
const ANSWER: Ms = 30;

/// How fence devices answer a status query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Honest,
    /// The query times out.
    Slow,
    Failing,
    AlwaysOn,
    AlwaysOff,
}

#[derive(Default)]
pub struct Power {
    pub status: Status,
    /// How many queries there were.
    pub queries: u64,
    /// How much longer a fence device takes.
    pub switching_time: Ms,
    /// The SMBIOS UUIDs that the next daemons find.
    pub machines: BTreeMap<NodeId, String>,
    pub(super) bmcs: Bmcs,
    /// When the machines that are booting start their daemons.
    pub(super) booting: BTreeMap<NodeId, Ms>,
    /// When each running machine began to boot.
    pub(super) on_since: BTreeMap<NodeId, Ms>,
}

impl World {
    pub(super) fn has_power(&self, node: NodeId) -> bool {
        self.is_up(node)
            || self.supervisors.runs(node)
            || !self.runs_on(node).is_empty()
            || self.power.booting.contains_key(&node)
    }

    /// A machine that is off begins to boot, if the surroundings have such hosts.
    pub fn switch_on(&mut self, node: NodeId) {
        if let Some(time) = self.surroundings.boot_time.filter(|_| !self.has_power(node)) {
            self.power.booting.insert(node, self.now + time);
            self.power.on_since.entry(node).or_insert(self.now);
        }
    }

    /// Whether a machine is being reset, so that an administrator can neither start it nor rely on it to stay off.
    pub fn is_resetting(&self, node: NodeId) -> bool {
        self.power.booting.contains_key(&node) || self.is_held_off(&World::name(node))
    }

    pub(super) fn finish_boots(&mut self) {
        let due: Vec<_> = self.power.booting.extract_if(.., |_, at| *at <= self.now).collect();
        for (node, _) in due {
            self.seen.note("boot after a reset");
            self.boot(node);
        }
    }

    /// All rings use these times from now on, also after a restart.
    pub fn set_timing(&mut self, timing: Timing) {
        let Some(rings) = &mut self.wires else { return };
        rings.timing = timing;
        for node in rings.ids() {
            rings.with(node, |ring, now| ring.set_timing(timing, now));
        }
        if !self.nodes.is_empty() {
            self.run_for(supervisors::ms(CHANGE));
        }
    }

    /// What the daemon of a node reports to its supervisor with each pulse, in whole milliseconds.
    pub(super) fn time_to_exclusion(&self, node: NodeId) -> Duration {
        let ring = self.wires.as_ref().and_then(|rings| rings.nodes.get(&node)?.as_ref());
        let time = ring.map(|it| it.station.ring.time_to_exclusion(it.station.now()));
        Duration::from_millis(time.map_or(0, supervisors::ms))
    }

    /// The daemon and its supervisor do not run for a time, while the watchdog does.
    pub fn pause_machine(&mut self, node: NodeId, time: Ms) {
        self.stop_process(node, time);
        self.supervisors.paused_until.insert(node, self.now + time);
    }

    /// The fence devices that have received their command: when each strikes, who has run it, and its target.
    pub fn fencings_in_flight(&self) -> Vec<(Ms, NodeId, String)> {
        let all = self.nodes.iter().flat_map(|(node, n)| n.later.iter().map(move |it| (*node, it)));
        let begun = all.filter_map(|(node, ((at, _), later))| match later {
            Later::Fenced(task, begins) if *begins <= self.now => {
                Some((*at, node, task.target.clone()))
            }
            _ => None,
        });
        begun.collect()
    }

    /// What a fenced or restarted node, or a touched resource, would change.
    pub fn disturbances(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let changes = self.operations.iter().filter(|(.., what)| !what.starts_with("monitor"));
        let rings: Vec<RingId> = self.nodes.values().map(|n| n.inspect().ring()).collect();
        (self.fence_delays.len(), self.boots.clone(), changes.count(), rings)
    }

    pub(super) fn query_power(&mut self, node: NodeId, query: PowerQuery) {
        self.power.queries += 1;
        let is_slow = self.power.status == Status::Slow;
        let answer = ANSWER + self.bmc().map_or(0, |bmc| bmc.login);
        let time = if is_slow { supervisors::ms(query.timeout) } else { answer };
        let session = self.bmc().and_then(|_| self.power.bmcs.log_in(&query.target, self.now));
        self.schedule_at(node, time, Later::PowerStatus(Box::new(query), session));
    }

    /// For how long status queries keep an ideal device busy. It accepts one session at a time, and a query that gets no
    /// answer has not opened one.
    pub(super) fn device_busy_for(&self, device: &str) -> Ms {
        if self.power.status == Status::Slow {
            return 0;
        }
        let all = self.nodes.values().flat_map(|n| &n.later);
        let queries = all.filter(
            |(_, later)| matches!(later, Later::PowerStatus(it, None) if it.device.id == device),
        );
        queries.map(|((at, _), _)| at.saturating_sub(self.now)).max().unwrap_or(0)
    }

    pub(super) fn answer_query(
        &mut self,
        node: NodeId,
        query: PowerQuery,
        session: Option<Session>,
    ) {
        let is_on = self.member_named(&query.target).is_some_and(|it| self.has_power(it));
        let is_refused = self.bmc().is_some() && session.is_none();
        // An agent that is killed at its timeout does not log out.
        if let Some(session) = session.filter(|_| self.power.status != Status::Slow) {
            self.power.bmcs.log_out(session);
        }
        let status = match self.power.status {
            _ if is_refused => PowerStatus::Failed("it has no free session".into()),
            Status::Honest if is_on => PowerStatus::On,
            Status::AlwaysOn => PowerStatus::On,
            Status::Honest | Status::AlwaysOff => PowerStatus::Off,
            Status::Slow => PowerStatus::TimedOut("it does not answer".into()),
            Status::Failing => PowerStatus::Failed("it refuses the login".into()),
        };
        self.feed(node, Input::PowerStatus { round: query.round, device: query.device.id, status });
    }
}
