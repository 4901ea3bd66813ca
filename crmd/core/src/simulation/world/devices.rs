//! Simulated fence devices.

use super::*;

/// How long an agent tries to log in to a dead device.
pub const LOGIN_TIMEOUT: Ms = 20_000;

impl World {
    pub(super) fn fence(&mut self, node: NodeId, task: &FenceTask) {
        if watchdog_wait(task).is_some() {
            // Time has passed, and nothing else has been done.
            self.fencings += u64::from(self.self_fencing.watchdogs);
            let (job, device) = (task.job, task.device.clone());
            return self.feed(node, Input::FenceDone { job, device, verdict: DONE });
        }
        if self.fence_host(node, task) {
            return;
        }
        let target = self.member_named(&task.target).expect("a target is a node");
        self.fence_calls.push((task.device.clone(), task.action.clone(), target));
        let call = (task.device.as_str(), task.action.as_str());
        let broken = self.broken_calls.iter().any(|b| (b.0, b.1) == call);
        if self.deadly_call.take_if(|d| (d.0, d.1) == call).is_some() {
            return self.crash(node);
        }
        if self.dead_devices.contains(call.0) {
            let reason = "unable to connect".into();
            let verdict = FenceVerdict::FailedSlowly { reason, may_repeat: true };
            let failure = Later::FenceEnded(task.job, task.device.clone(), verdict);
            return self.schedule_at(node, LOGIN_TIMEOUT, failure);
        }
        if self.lies {
            let (job, device) = (task.job, task.device.clone());
            let verdict = FenceVerdict::Done(crm_lrm::fencing::Switching::Reset);
            return self.feed(node, Input::FenceDone { job, device, verdict });
        }
        let works = self.fencing_works && !broken && !self.isolated.contains(&node);
        if let Some(model) = self.bmc().filter(|_| works) {
            return self.start_fence_agent(node, task.clone(), model);
        }
        if self.self_fencing.sbd && works && self.self_fencing.poison(node, target) {
            return self.schedule_at(
                node,
                MSGWAIT,
                Later::Delivered(task.job, task.device.clone()),
            );
        }
        let verdict = if works && !self.self_fencing.sbd {
            if task.action == "on" {
                self.unfenced.push((task.device.clone(), node, target));
                let (job, device) = (task.job, task.device.clone());
                let verdict = DONE;
                return self.feed(node, Input::FenceDone { job, device, verdict });
            }
            self.fenced.insert(target);
            self.fencings += 1;
            if self.is_fabric {
                self.trace(target, format_args!("it is isolated"));
                self.isolated.insert(target);
                self.connect();
                let (job, device) = (task.job, task.device.clone());
                return self.feed(node, Input::FenceDone { job, device, verdict: DONE });
            }
            if self.missed_after > 0 {
                self.lose_power(target);
                self.nodes.remove(&target);
                self.schedule_at(node, self.missed_after, Later::Missed(target));
                let (job, device) = (task.job, task.device.clone());
                let verdict = DONE;
                return self.feed(node, Input::FenceDone { job, device, verdict });
            }
            if self.stands_still {
                return self.reboot_unnoticed(node, task, target);
            }
            self.crash(target);
            if self.reboots_at_once {
                self.boot(target);
                self.merge_all();
                self.schedule_at(
                    node,
                    self.answers_after,
                    Later::Confirmed(task.job, task.device.clone()),
                );
                return;
            }
            DONE
        } else {
            FenceVerdict::Failed("the device is broken".into())
        };
        let (job, device) = (task.job, task.device.clone());
        self.feed(node, Input::FenceDone { job, device, verdict });
    }

    pub(super) fn cancel_fence(&mut self, node: NodeId, job: u64) {
        let now = self.now;
        let Some(later) = self.nodes.get_mut(&node).map(|n| &mut n.later) else { return };
        let is_waiting = |_: &_, what: &mut Later| matches!(what, Later::Fenced(task, starts) if task.job == job && now < *starts);
        let canceled = later.extract_if(.., is_waiting).next();
        if let Some((_, Later::Fenced(task, _))) = canceled {
            self.seen.note("fencing canceled");
            self.schedule_at(node, 1, Later::FenceEnded(job, task.device, FenceVerdict::Canceled));
        }
    }

    pub(super) fn end_fence_delay(&mut self, node: NodeId, job: u64, is_off: bool) {
        let now = self.now;
        let Some(later) = self.nodes.get_mut(&node).map(|n| &mut n.later) else { return };
        let is_waiting = |_: &_, what: &mut Later| matches!(what, Later::Fenced(task, starts) if task.job == job && now < *starts);
        let ended: Vec<_> = later.extract_if(.., is_waiting).collect();
        for ((at, _), what) in ended {
            let Later::Fenced(task, starts) = what else { continue };
            if is_off && self.can_confirm_by_status() {
                self.confirm_by_status(node, task);
            } else {
                self.schedule_at(node, at - starts, Later::Fenced(task, now));
            }
        }
    }

    /// The device's word has been heard; what follows from it is sent into the next ring.
    pub(super) fn reboot_unnoticed(&mut self, node: NodeId, task: &FenceTask, target: NodeId) {
        self.lose_power(target);
        self.nodes.remove(&target);
        let (job, device) = (task.job, task.device.clone());
        self.feed(node, Input::FenceDone { job, device, verdict: DONE });
        for _ in 0..self.nodes[&node].unsent.len() {
            self.order_one(node);
        }
        for member in self.nodes.keys().copied().collect::<Vec<_>>() {
            while self.take_one(member) {}
        }
        self.boot(target);
        let members: Vec<NodeId> = self.nodes.keys().copied().collect();
        self.form(&members, &BTreeSet::new());
    }
}
