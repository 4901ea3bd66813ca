//! The fence agent for [`Bmcs`](super::bmcs::Bmcs). It ends with its daemon, which can leave a host off and a session open.

use crm_lrm::fencing::Switching;

use super::bmcs::{Model, Session, Step};
use super::*;

/// How old a report that a node is off may be when it confirms a fencing.
const REPORT_VALID_FOR: Ms = 10_000;

/// An agent that has logged in.
#[derive(Debug)]
pub struct FenceAgent {
    pub task: FenceTask,
    model: Model,
    session: Session,
    next: Step,
    switching: Switching,
}

impl World {
    /// The model of the BMCs, if the cluster is fenced by those.
    pub(super) fn bmc(&self) -> Option<Model> {
        self.surroundings.bmc.filter(|_| !self.is_fabric && !self.self_fencing.sbd)
    }

    pub(super) fn start_fence_agent(&mut self, node: NodeId, mut task: FenceTask, model: Model) {
        let Some(session) = self.power.bmcs.log_in(&task.target, self.now) else {
            self.seen.note("BMC without a free session");
            let verdict = FenceVerdict::Failed("the device has no free session".into());
            return self
                .feed(node, Input::FenceDone { job: task.job, device: task.device, verdict });
        };

        if model.login >= Model::SLOW_LOGIN.login {
            self.seen.note("BMC with a slow login");
        }

        let switching = match (task.cuts_power && !task.own, model.cycles) {
            (true, false) => Switching::OffAndOn,
            (true, true) => Switching::Reset,
            (false, _) => Switching::Unknown,
        };
        if switching == Switching::OffAndOn {
            task.action = "off".into();
        }

        let (time, next) = model.next(&task.action, None);
        let agent = FenceAgent { task, model, session, next, switching };
        self.schedule_at(node, time, Later::FenceStep(agent));
    }

    /// Only a device that can switch off and on has a final status.
    pub(super) fn can_confirm_by_status(&self) -> bool {
        self.bmc().is_some_and(|bmc| !bmc.cycles)
    }

    /// Completes a task without an agent, because its device has reported the target as off (R3).
    pub(super) fn confirm_by_status(&mut self, node: NodeId, task: FenceTask) {
        let target = self.member_named(&task.target).expect("only members are queried");
        let has_just_booted =
            self.power.on_since.get(&target).is_some_and(|at| self.now < at + REPORT_VALID_FOR);
        assert!(
            !self.has_power(target) || has_just_booted,
            "R3: {target} is confirmed as off, and was not"
        );

        self.seen.note("final status confirms");
        self.fenced.insert(target);
        let verdict = FenceVerdict::Done(Switching::OffAndOn);
        self.schedule_at(node, 1, Later::FenceEnded(task.job, task.device, verdict));
    }

    pub(super) fn continue_fence_agent(&mut self, node: NodeId, agent: FenceAgent) {
        let (step, target) = (agent.next, agent.task.target.as_str());
        self.trace(node, format_args!("its fence agent for {target}: {step:?}"));
        match (step, self.member_named(target)) {
            (Step::Off, Some(member)) => {
                self.fenced.insert(member);
                self.fencings += 1;
                self.crash(member);
            }
            (Step::Off, None) => self.switch_host_off(target),
            (Step::On, Some(member)) => self.switch_on(member),
            (Step::On, None) => self.switch_host_on(target),
            (Step::Confirm, _) => {
                self.power.bmcs.log_out(agent.session);
                self.seen.note("BMC confirms");
                let FenceTask { job, device, .. } = agent.task;
                let verdict = FenceVerdict::Done(agent.switching);
                return self.feed(node, Input::FenceDone { job, device, verdict });
            }
        }
        let (time, next) = agent.model.next(&agent.task.action, Some(step));
        self.schedule_at(node, time, Later::FenceStep(FenceAgent { next, ..agent }));
    }

    pub(super) fn kill_fence_agent(&mut self, node: NodeId, job: u64) {
        self.cancel_fence(node, job);
        let Some(later) = self.nodes.get_mut(&node).map(|n| &mut n.later) else { return };
        let is_running = |_: &_, what: &mut Later| matches!(what, Later::FenceStep(FenceAgent { task, .. }) | Later::Fenced(task, _) if task.job == job);
        let killed = later.extract_if(.., is_running).next();
        if let Some((_, Later::FenceStep(FenceAgent { task, .. }) | Later::Fenced(task, _))) =
            killed
        {
            self.schedule_at(node, 1, Later::FenceEnded(job, task.device, FenceVerdict::Canceled));
        }
    }

    /// Whether an agent has cut the power of a machine, and has neither restored it nor confirmed that it is off.
    pub fn is_held_off(&self, name: &str) -> bool {
        let holds = |agent: &FenceAgent| {
            matches!(
                (&*agent.task.action, agent.next),
                ("reboot", Step::On) | ("off", Step::Confirm)
            ) && agent.task.target == name
        };
        let mut all = self.nodes.values().flat_map(|n| n.later.values());
        all.any(|later| matches!(later, Later::FenceStep(agent) if holds(agent)))
    }
}
