//! Explores a cluster of two real controllers with one service: every order of faults, repairs, views, timeouts, steps of
//! fence agents and actions of an operator, within [`Bounds`].
//!
//! A step includes all that follows from it at once: messages, writes, plans and resource agents. Their interleavings
//! are left to [`log`](super::log) and to the random simulations. The model sees a controller only through its inputs, its
//! effects and a [summary](daemon::Summary), so it does not depend on their internals.

mod daemon;
mod devices;
mod graph;
mod hosts;
mod properties;
mod rings;
mod setups;
mod tests;
mod witness;

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::time::Duration;

use crm_api::proto;
use crm_core::cib::{Element, restart};
use crm_messaging::group::{Departure, NodeId};

use super::{Model, fingerprint};
use crate::controller::{Input, Request, RequestId};
use crate::simulation::edits::set_meta;
use hosts::Host;
use properties::Ledger;
use setups::{Bug, DISGUISED_RESTART, SERVICE, Setup};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const NODES: [NodeId; 2] = [N1, N2];

/// The duration of a step, so that no two have the same timestamp.
const STEP: Duration = Duration::from_millis(10);
/// Timers that expire within this time belong to the step that has set them.
const MOMENT: Duration = Duration::from_millis(300);
/// A cluster in which nothing changes for this long is at rest. It exceeds the longest wait: that of an outdated node
/// for a restart of 120 s, the fencing delay and `stonith-timeout`.
const HORIZON: Duration = Duration::from_secs(200);
const RESTART_WITHIN: Duration = Duration::from_secs(15);

fn peer(node: NodeId) -> NodeId {
    NodeId(3 - node.0)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    // The cluster's own progress.
    /// The node's ring gives up on its peer.
    Miss(NodeId),
    /// The two form a ring.
    Meet,
    /// The witness gives its vote to a node that is alone.
    Vote(NodeId),
    /// The node's fence agent with this index cuts the power of its target.
    AgentOff(NodeId, usize),
    AgentOn(NodeId, usize),
    AgentConfirms(NodeId, usize),
    /// Time passes until something changes.
    Wait,

    // The operator.
    /// Follows the advice in the node's status: powers its peer off, and confirms that.
    Clearstate(NodeId),
    Commit(NodeId),
    /// Commits that the service is to be stopped.
    Hold(NodeId),
    /// Commits that the service is to be restarted.
    RestartService(NodeId),

    // Repairs.
    Reconnect,
    WitnessReturns,
    PowerOn(NodeId),
    /// The machine has booted, or its cluster was stopped. Its daemon starts.
    Start(NodeId),

    Fault(Fault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Cut,
    WitnessFails,
    PowerLoss(NodeId),
    /// The node has to be fenced although it is a member.
    FenceRequest(NodeId),
    /// The daemon dies, and its supervisor replaces it.
    Crash(NodeId),
    Restart(NodeId),
    Stop(NodeId),
    /// All writes fail until the machine has rebooted.
    DiskFails(NodeId),
    /// A fence agent stalls before its power cut for as long as its target needs to power on, boot and join. That boot looks
    /// like one that has followed the reset, so its loss needs another fencing (R3).
    JoinBeforeReset,
}

/// How many faults and commits a path may have. All other steps are unlimited.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    faults: u8,
    commits: u8,
}

#[derive(Clone)]
struct Pair {
    setup: Setup,
    now: Duration,
    hosts: [Host; 2],
    is_cut: bool,
    /// The node that has the vote of the witness for itself.
    vote: Option<NodeId>,
    has_lost_witness: bool,
    faults: u8,
    ledger: Ledger,
    /// The node whose service the current step must not disturb.
    protected: Option<NodeId>,
    /// Whether the daemons' events are printed.
    is_logged: bool,
    /// Inputs that are due within the current step.
    due: VecDeque<(NodeId, Input)>,
}

/// Times, counters and ring numbers are left out, so that paths which lead to the same situation are merged.
impl Hash for Pair {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let [first, second] = &self.hosts;
        (&self.hosts, self.is_cut, self.faults, &self.ledger).hash(state);
        (self.vote, self.has_lost_witness).hash(state);
        first.disk.mark().era.cmp(&second.disk.mark().era).hash(state);
        first.disk.mark().served_at_ms.cmp(&second.disk.mark().served_at_ms).hash(state);
        first.last_ring.cmp(&second.last_ring).hash(state);
    }
}

impl Model for Pair {
    type Step = Step;
    type Bounds = Bounds;

    fn steps(&self, bounds: Bounds) -> Vec<Step> {
        let mut steps = self.ring_steps();
        // The ring is faster than timeouts and people.
        let is_stable = steps.is_empty();
        if self.has_overtaken_agent() && steps.contains(&Step::Meet) {
            steps.retain(|step| *step != Step::Meet);
            steps.extend(
                (self.faults < bounds.faults).then_some(Step::Fault(Fault::JoinBeforeReset)),
            );
        }
        steps.extend(self.agent_steps());
        steps.extend(is_stable.then_some(Step::Wait));
        steps.extend(self.is_cut.then_some(Step::Reconnect));
        steps.extend(self.has_lost_witness.then_some(Step::WitnessReturns));
        for node in NODES {
            let Some(process) = &self.host(node).process else {
                if self.host(node).is_on {
                    steps.push(Step::Start(node));
                } else if !self.is_held_off(node) {
                    steps.push(Step::PowerOn(node));
                }
                continue;
            };
            let needs_operator = process.daemon.summary().advises_clearstate && process.is_alone();
            // An operator cannot promise that a machine stays off while an agent is switching it.
            if is_stable && needs_operator && self.agents().next().is_none() {
                steps.push(Step::Clearstate(node));
            }
            if self.ledger.commits < bounds.commits {
                steps.extend([Step::Commit(node), Step::Hold(node), Step::RestartService(node)]);
            }
        }
        if self.faults < bounds.faults {
            steps.extend(self.possible_faults().into_iter().map(Step::Fault));
        }
        steps
    }

    fn take(&mut self, step: Step) {
        self.now += STEP;
        let meets = matches!(step, Step::Meet | Step::Fault(Fault::JoinBeforeReset));
        self.protected = self.rightful_server().filter(|_| meets);
        match step {
            Step::Miss(node) => self.form(&[node], Departure::Lost),
            Step::Vote(node) => self.give_vote(node),
            Step::Meet => self.form(&NODES, Departure::Lost),
            Step::AgentOff(node, at) => self.agent_cuts_power(node, at),
            Step::AgentOn(node, at) => self.agent_restores_power(node, at),
            Step::AgentConfirms(node, at) => self.agent_confirms(node, at),
            Step::Wait => self.wait(),
            Step::Clearstate(node) => {
                self.note_clearstate(node);
                self.power_off(peer(node));
                self.request_fencing(node, true);
            }
            Step::Commit(node) => self.commit(node),
            Step::Hold(node) => self.interrupt_service(node, properties::HOLD, |configuration| {
                set_meta(configuration, SERVICE, "target-role", "Stopped");
            }),
            Step::RestartService(node) => self.restart_service(node),
            Step::Reconnect => self.is_cut = false,
            Step::WitnessReturns => self.has_lost_witness = false,
            Step::PowerOn(node) => self.power_on(node),
            Step::Start(node) => self.start_daemon(node),
            Step::Fault(fault) => self.inject(fault),
        }
        self.settle();
        let end = self.now + MOMENT;
        while self.ring_steps().is_empty() && self.tick_until(end) {}
        self.check_state();
        if meets {
            self.check_has_joined();
        }
    }
}

impl Pair {
    fn host(&self, node: NodeId) -> &Host {
        &self.hosts[node.0 as usize - 1]
    }

    fn host_mut(&mut self, node: NodeId) -> &mut Host {
        &mut self.hosts[node.0 as usize - 1]
    }

    fn possible_faults(&self) -> Vec<Fault> {
        let mut faults = Vec::from_iter((!self.is_cut).then_some(Fault::Cut));
        faults.extend(self.has_witness().then_some(Fault::WitnessFails));
        for node in NODES.into_iter().filter(|node| self.host(*node).process.is_some()) {
            faults.extend(
                [Fault::PowerLoss, Fault::Crash, Fault::Restart, Fault::Stop]
                    .map(|fault| fault(node)),
            );
            faults.extend((!self.host(node).has_failed_disk).then_some(Fault::DiskFails(node)));
            if self.setup.has_fencing() && self.are_together() {
                faults.push(Fault::FenceRequest(node));
            }
        }
        faults
    }

    fn inject(&mut self, fault: Fault) {
        self.faults += 1;
        self.ledger.note_fault(fault);
        match fault {
            Fault::Cut => self.is_cut = true,
            Fault::WitnessFails => self.lose_witness(),
            Fault::PowerLoss(node) => self.power_off(node),
            Fault::FenceRequest(node) => self.request_fencing(peer(node), false),
            Fault::Crash(node) => {
                self.end_daemon(node);
                self.start_daemon(node);
            }
            Fault::Restart(node) => self.post(node, Input::Restart { within: RESTART_WITHIN }),
            Fault::Stop(node) => self.post(node, Input::Stop),
            Fault::DiskFails(node) => self.host_mut(node).has_failed_disk = true,
            Fault::JoinBeforeReset => self.form(&NODES, Departure::Lost),
        }
    }

    fn request(&mut self, node: NodeId, id: RequestId, request: Request) {
        self.post(node, Input::Client { id, request });
    }

    /// A client of `node` wants its peer fenced, or confirms that it is off.
    fn request_fencing(&mut self, node: NodeId, confirm: bool) {
        let id = RequestId(u64::try_from(self.now.as_millis()).unwrap());
        let target = format!("n{}", peer(node));
        self.request(
            node,
            id,
            Request::Fence(proto::FenceRequest { node: target, confirm, ..Default::default() }),
        );
    }

    /// A client of `node` adds a property, whose name has the number of the request.
    fn commit(&mut self, node: NodeId) {
        let number = self.ledger.commits;
        self.ledger.commits += 1;
        self.change(node, RequestId(number.into()), |configuration| {
            let name = properties::property_of(number);
            let set = configuration.child_or_insert("crm_config").children_mut().next().unwrap();
            set.push(
                Element::new("nvpair").with("id", &*name).with("name", &*name).with("value", "1"),
            );
        });
    }

    fn restart_service(&mut self, node: NodeId) {
        let is_disguised = self.setup.bug == Some(Bug::RestartIsNotRecognized);

        self.interrupt_service(node, properties::RESTART, |configuration| {
            let service = configuration.find_id_mut(SERVICE).unwrap();
            restart::request(service);

            if is_disguised {
                let request = service.find_child_mut(restart::is_part_of_request).unwrap();
                request.set_attr("id", DISGUISED_RESTART);
            }
        });
    }

    fn interrupt_service(&mut self, node: NodeId, id: RequestId, edit: impl FnOnce(&mut Element)) {
        self.note_interruption_request();
        self.change(node, id, edit);
    }

    fn change(&mut self, node: NodeId, id: RequestId, edit: impl FnOnce(&mut Element)) {
        let replica = self.process(node).daemon.replica();
        let crm_core::cib::Version { admin_epoch, epoch, .. } = replica.version();
        let mut configuration = replica.cib().child("configuration").unwrap().clone();
        edit(&mut configuration);
        let request = proto::CommitRequest {
            base: Some(proto::Version { admin_epoch, epoch, num_updates: 0 }),
            change: Some(proto::commit_request::Change::Configuration(configuration.to_string())),
            author: "root".into(),
            ..Default::default()
        };
        self.request(node, id, Request::Commit(Box::new(request)));
    }

    /// Lets time pass until the state changes, but not beyond the timeout of a fence agent.
    fn wait(&mut self) {
        let before = fingerprint(self);
        let end = self.agents().map(|agent| agent.deadline).fold(self.now + HORIZON, Duration::min);
        while self.tick_until(end) && fingerprint(self) == before {}
    }

    /// Advances to the next timer, unless that is later than `end`.
    fn tick_until(&mut self, end: Duration) -> bool {
        let wake_at = |node| self.host(node).process.as_ref()?.daemon.wake_at();
        let timers = NODES.map(wake_at);
        let delays = self.agents().filter_map(|agent| agent.delayed_until);
        let Some(at) = timers.into_iter().flatten().chain(delays).min().filter(|at| *at < end)
        else {
            return false;
        };
        self.now = at.max(self.now + Duration::from_millis(1));
        for (node, timer) in NODES.into_iter().zip(timers) {
            if timer.is_some_and(|at| at <= self.now) {
                self.post(node, Input::Tick);
            }
        }
        self.end_delays();
        self.settle();
        true
    }
}
