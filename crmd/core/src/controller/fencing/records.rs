//! The end of a fencing: what all members keep of it.

use crm_core::transition::Ending;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Answer, AttributeChange, Fenced};

use super::super::Controller;
use super::super::status::property;
use super::super::wire::ring_to_wire;
use super::{ATTEMPTS, BACK_OFF, BACK_OFF_MAX, GIVEN_UP, REMEMBERED, State, same_purpose};

impl Controller {
    /// What a node's attributes say after the unfencing that the plan wanted: when it was, and what
    /// the devices were like, so that the scheduler can see that they have changed.
    pub(super) fn unfenced(&self, target: &str) -> Vec<AttributeChange> {
        let running = self.duty.as_ref().and_then(|d| d.running.as_ref());
        let Some((_, action)) = running.and_then(|r| r.fencing(target, "on").next()) else {
            return Vec::new();
        };
        let change = |name: &str, value: &str| AttributeChange {
            node: target.to_string(),
            name: name.to_string(),
            value: Some(value.to_string()),
            ..AttributeChange::default()
        };
        let now = (self.now.wall_ms / 1000).to_string();
        let digests = [("#digests-all", "digests_all"), ("#digests-secure", "digests_secure")];
        let digests =
            digests.iter().filter_map(|(name, meta)| Some(change(name, action.meta(meta)?)));
        [change("#node-unfenced", &now)].into_iter().chain(digests).collect()
    }

    pub(super) fn fence_job_failed(&mut self, id: u64) {
        let now = self.now.mono;
        let most = property(self.replica.cib(), "stonith-max-attempts");
        let most = most.and_then(|n| n.trim().parse().ok()).filter(|n| *n > 0).unwrap_or(ATTEMPTS);
        let Some(job) = self.job_mut(id) else { return };
        let mut message = if job.errors.is_empty() {
            format!("no fencing device is configured that could fence {}", job.target)
        } else {
            job.errors.join("; ")
        };
        job.at = (0, 0, 0);
        let mut wait = BACK_OFF.saturating_mul(1 << job.failures.min(6)).min(BACK_OFF_MAX);
        job.failures += 1;
        if job.failures >= most {
            (job.failures, wait) = (0, GIVEN_UP);
            let minutes = GIVEN_UP.as_secs() / 60;
            message.push_str(&format!(
                "; retries are suspended for {minutes} minutes after {most} attempts, 'crm node fence {}' retries \
                 immediately",
                job.target
            ));
        }
        job.state = State::Waiting(now + wait);
        let (target, action) = (job.target.clone(), job.action.clone());
        let failed = self.record(&target, &action, "", "", false, message, id);
        self.send(Body::Fenced(failed));
    }

    #[allow(clippy::too_many_arguments)]
    pub(super) fn record(
        &self,
        target: &str,
        action: &str,
        device: &str,
        executor: &str,
        success: bool,
        message: String,
        job: u64,
    ) -> Fenced {
        let here = self.node_named(target);
        let here = self.view.as_ref().zip(here).is_some_and(|(v, node)| v.members.contains(&node));
        let unnoticed = success && action != "on" && here && self.still_in_view(target);
        let client = self
            .duty
            .iter()
            .flat_map(|d| &d.jobs.jobs)
            .find(|j| j.id == job)
            .map_or_else(|| "human".to_string(), |j| j.client.clone());
        Fenced {
            target: target.to_string(),
            action: action.to_string(),
            device: device.to_string(),
            executor: executor.to_string(),
            client,
            success,
            message,
            time_ms: self.now.wall_ms,
            job,
            attributes: Vec::new(),
            returned: false,
            order: String::new(),
            unnoticed_in: unnoticed.then(|| ring_to_wire(self.ring())),
        }
    }

    /// The end of a job is in every member's status.
    pub(in crate::controller) fn fencing_recorded(&mut self, fenced: &Fenced) {
        let answers = |target: &str, action: &str| {
            target == fenced.target && same_purpose(action, &fenced.action)
        };
        self.witnessed.retain(|_, w| !answers(&w.target, &w.action));
        if fenced.success && fenced.action != "on" {
            self.note_fenced(&fenced.target);
        }
        let Some(duty) = &mut self.duty else { return };
        let mut askers = Vec::new();
        for job in duty.jobs.jobs.iter_mut().filter(|j| answers(&j.target, &j.action)) {
            askers.append(&mut job.askers);
        }
        duty.jobs.jobs.retain(|j| !answers(&j.target, &j.action) || (!fenced.success && j.planned));
        if fenced.success {
            if self.fenced_for.len() >= REMEMBERED {
                self.fenced_for.clear();
            }
            self.fenced_for.extend(&askers);
        }
        for (to, request) in askers {
            self.send(Body::Answer(Answer {
                to: to.0,
                request,
                success: fenced.success,
                message: fenced.message.clone(),
                ..Answer::default()
            }));
        }
        let outcome = if fenced.success { Ending::Done } else { Ending::Failed };
        let before = self.transition_progress();
        self.finish_fencing(&fenced.target, &fenced.action, outcome);
        if !fenced.success || before == self.transition_progress() {
            self.replan("a node has been fenced, or could not be");
        }
    }
}
