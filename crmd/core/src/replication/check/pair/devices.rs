//! The fence devices. An agent cuts the power, restores it and confirms in separate steps, and ends with its daemon. With
//! a device that switches off, a second agent restores the power.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use crm_lrm::PowerStatus;
use crm_lrm::fencing::Switching;
use crm_messaging::group::NodeId;

use super::{Bug, NODES, Pair, Step, peer};
use crate::controller::{FenceTask, FenceVerdict, Input, PowerQuery};

#[derive(Clone, Copy, Hash)]
enum Next {
    Off,
    On,
    Confirm,
}

#[derive(Clone)]
pub struct Agent {
    task: FenceTask,
    pub target: NodeId,
    /// Until then it can be canceled.
    pub delayed_until: Option<Duration>,
    pub deadline: Duration,
    next: Next,
    /// The two nodes have formed a ring since the order.
    has_met: bool,
    /// The present boot of the target began before the agent.
    follows_boot: bool,
}

impl Hash for Agent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.target, self.delayed_until.is_some(), self.next, self.has_met).hash(state);
        (self.follows_boot, self.task.ends_reboot).hash(state);
    }
}

fn node_named(name: &str) -> NodeId {
    NODES.into_iter().find(|node| format!("n{node}") == name).expect("the target is a node")
}

impl Pair {
    pub(super) fn agents(&self) -> impl Iterator<Item = &Agent> {
        self.hosts.iter().flat_map(|host| &host.process).flat_map(|process| &process.agents)
    }

    fn agents_mut(&mut self) -> impl Iterator<Item = &mut Agent> {
        self.hosts.iter_mut().flat_map(|host| &mut host.process).flat_map(|it| &mut it.agents)
    }

    pub(super) fn agent_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for node in NODES {
            let agents = self.host(node).process.iter().flat_map(|process| &process.agents);
            for (at, agent) in agents.enumerate().filter(|(_, it)| it.delayed_until.is_none()) {
                steps.push(match agent.next {
                    Next::Off => Step::AgentOff(node, at),
                    Next::On => Step::AgentOn(node, at),
                    Next::Confirm => Step::AgentConfirms(node, at),
                });
            }
        }
        steps
    }

    pub(super) fn start_agent(&mut self, node: NodeId, task: FenceTask) {
        assert_eq!(task.action, if task.ends_reboot { "on" } else { "reboot" });
        if task.is_off && self.setup.switches_off {
            let verdict = FenceVerdict::Done(Switching::OffAndOn);
            return self
                .post(node, Input::FenceDone { job: task.job, device: task.device, verdict });
        }

        let agent = Agent {
            target: node_named(&task.target),
            delayed_until: (!task.delay.is_zero()).then_some(self.now + task.delay),
            deadline: self.now + task.delay + task.timeout,
            next: if task.ends_reboot { Next::On } else { Next::Off },
            has_met: false,
            follows_boot: self.host(peer(node)).is_on,
            task,
        };
        self.process_mut(node).agents.push(agent);
    }

    pub(super) fn end_delays(&mut self) {
        let now = self.now;
        for node in NODES {
            self.end_delay_if(node, |agent| agent.delayed_until.is_some_and(|at| at <= now));
        }
    }

    pub(super) fn end_delay(&mut self, node: NodeId, job: u64, is_off: bool) {
        let is_waiting = |agent: &Agent| agent.task.job == job && agent.delayed_until.is_some();
        match self.process(node).agents.iter().position(is_waiting) {
            Some(at) if is_off && self.setup.switches_off => self.agent_confirms(node, at),
            _ => self.end_delay_if(node, is_waiting),
        }
    }

    fn end_delay_if(&mut self, node: NodeId, is_due: impl Fn(&Agent) -> bool) {
        let is_on = self.host(peer(node)).is_on;
        let agents = self.host_mut(node).process.iter_mut().flat_map(|it| &mut it.agents);
        for agent in agents.filter(|agent| is_due(agent)) {
            (agent.delayed_until, agent.follows_boot) = (None, is_on);
        }
    }

    pub(super) fn note_meeting(&mut self) {
        self.agents_mut().for_each(|agent| agent.has_met = true);
    }

    pub(super) fn note_power_loss(&mut self, node: NodeId) {
        let against = self.agents_mut().filter(|agent| agent.target == node);
        against.for_each(|agent| agent.follows_boot = false);
    }

    /// Whether an agent that can no longer be canceled is about to hit a boot that began after its start.
    pub(super) fn has_overtaken_agent(&self) -> bool {
        self.agents().any(|agent| {
            agent.delayed_until.is_none() && matches!(agent.next, Next::Off) && !agent.follows_boot
        })
    }

    /// Whether an agent is fencing this node, as opposed to powering it on.
    pub(super) fn is_being_fenced(&self, node: NodeId) -> bool {
        self.agents().any(|agent| agent.target == node && !agent.task.ends_reboot)
    }

    /// Whether an agent has switched this node off, and has yet to confirm that. No boot is that fast.
    pub(super) fn is_held_off(&self, node: NodeId) -> bool {
        let holds = |agent: &Agent| {
            agent.target == node && !agent.task.ends_reboot && matches!(agent.next, Next::Confirm)
        };
        self.setup.switches_off && self.agents().any(holds)
    }

    pub(super) fn cancel_agent(&mut self, node: NodeId, job: u64) {
        let is_waiting = |agent: &Agent| agent.task.job == job && agent.delayed_until.is_some();
        if let Some(at) = self.process(node).agents.iter().position(is_waiting) {
            self.end_agent(node, at, FenceVerdict::Canceled);
        }
    }

    pub(super) fn kill_agent(&mut self, node: NodeId, job: u64) {
        if let Some(at) = self.process(node).agents.iter().position(|agent| agent.task.job == job) {
            self.end_agent(node, at, FenceVerdict::Canceled);
        }
    }

    pub(super) fn agent_cuts_power(&mut self, node: NodeId, at: usize) {
        let next = if self.setup.switches_off { Next::Confirm } else { Next::On };
        let agent = &mut self.process_mut(node).agents[at];
        agent.next = next;
        let target = agent.target;
        self.note_reset(target);
        self.power_off(target);
    }

    pub(super) fn agent_restores_power(&mut self, node: NodeId, at: usize) {
        let agent = &mut self.process_mut(node).agents[at];
        agent.next = Next::Confirm;
        let target = agent.target;
        self.power_on(target);
    }

    pub(super) fn agent_confirms(&mut self, node: NodeId, at: usize) {
        let verdict = match self.setup.bug {
            Some(Bug::ConfirmationIsLost) => FenceVerdict::Failed("it did not answer".into()),
            _ if self.setup.switches_off => FenceVerdict::Done(Switching::OffAndOn),
            _ => FenceVerdict::Done(Switching::Reset),
        };
        self.end_agent(node, at, verdict);
    }

    fn end_agent(&mut self, node: NodeId, at: usize, verdict: FenceVerdict) {
        let FenceTask { job, device, .. } = self.process_mut(node).agents.remove(at).task;
        self.post(node, Input::FenceDone { job, device, verdict });
    }

    pub(super) fn answer_query(&mut self, node: NodeId, query: PowerQuery) {
        let is_lying = self.setup.bug == Some(Bug::StatusIsAlwaysOff);
        let is_on = self.host(node_named(&query.target)).is_on && !is_lying;
        self.post(
            node,
            Input::PowerStatus {
                round: query.round,
                device: query.device.id.clone(),
                status: if is_on { PowerStatus::On } else { PowerStatus::Off },
            },
        );
    }
}
