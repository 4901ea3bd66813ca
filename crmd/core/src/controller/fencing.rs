//! Fencing: the coordinator's jobs, and running devices on this node.
//!
//! A job tries the attempts that [`devices`](super::devices) gives until one succeeds. Success is a
//! device's word and nothing else (R3). A job whose attempts have all failed waits, longer each
//! time, and tries again as long as the plan wants the node fenced. Jobs run beside transitions:
//! an abort does not wait for them.

pub(super) mod first;
mod orders;
mod records;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::scalar::milliseconds;
use crm_core::transition::{Action, Ending};
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    Agent, Answer, AskFence, FenceOrder, FenceOutcome, FencingUnderWay,
};

use super::Controller;
use super::devices::{Step, WATCHDOG, Wanted, attempts};
use super::effects::FenceVerdict;
use super::status::property;
use super::wire::ring_to_wire;

/// How long a job waits for a record that would make it needless.
const RECORD_PATIENCE: Duration = Duration::from_secs(2);
/// Time a device gets unless `stonith-timeout` says otherwise.
const STONITH_TIMEOUT_MS: u64 = 60_000;
/// Between the end of a device's time and giving up on its answer.
const ANSWER_MARGIN: Duration = Duration::from_secs(5);
/// First wait after a failed job; doubled each time up to the last.
const BACK_OFF: Duration = Duration::from_secs(1);
const BACK_OFF_MAX: Duration = Duration::from_secs(60);
/// So often a node is tried before it is given up for a while (`stonith-max-attempts`).
const ATTEMPTS: u32 = 10;
const GIVEN_UP: Duration = Duration::from_secs(5 * 60);
/// Questions of clients that are known as answered by a fencing; they matter for a moment.
const REMEMBERED: usize = 64;
/// What a record names when a human has confirmed.
pub(super) const HUMAN: &str = "manual confirmation";

/// Devices answer with the number of a job, and many members listen. So no two coordinators use the same numbers, nor
/// do two lives of one: each counts from a place that its incarnation gives.
pub(super) fn before_first_job(incarnation: &str) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    incarnation.bytes().fold(0xcbf2_9ce4_8422_2325, mix) & !0xf_ffff
}

/// Whether two fencing actions serve the same request: `off` and `reboot` do, and neither serves one for `on`.
pub(super) fn same_purpose(one: &str, other: &str) -> bool {
    (one == "on") == (other == "on")
}

/// All jobs of a coordinator.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    jobs: Vec<Job>,
}

#[derive(Debug)]
pub(super) struct Job {
    id: u64,
    target: String,
    action: String,
    client: String,
    askers: Vec<(NodeId, u64)>,
    /// The plan wants it (not only a client).
    planned: bool,
    /// For this one by the plan, or by who asks; none: not even as long as the device says.
    delay: Option<Duration>,
    attempts: Vec<Vec<Step>>,
    /// Attempt, step within it, executor of its device.
    at: (usize, usize, usize),
    /// A device has been asked in this go: the job's own delay is over.
    delayed: bool,
    /// A device of this attempt has succeeded.
    helped: bool,
    state: State,
    failures: u32,
    errors: Vec<String>,
}

/// An order to a device that this member has seen, and its outcome.
#[derive(Clone, Debug)]
pub(super) struct Witnessed {
    target: String,
    action: String,
    device: String,
    executor: String,
    client: String,
    /// Names the order: who tells of what came of it, tells of the same.
    order: String,
    last: bool,
    success: bool,
    failed: bool,
    /// The target has been in the ring since: what the device did is over.
    back: bool,
    /// This member has sent the record of it.
    told: bool,
    /// The target was in the ring when this was ordered.
    was_here: bool,
    /// The target has said that it ends by its own watchdog.
    heeded: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum State {
    /// The next device is to be asked.
    Due,
    /// All attempts have failed; again at this time.
    Waiting(Duration),
    /// A device is at work until this time.
    Running(Duration),
    /// Its end has been sent to all and not come back yet.
    Ended,
}

impl Job {
    /// Where it stands.
    fn step(&self) -> Option<&Step> {
        self.attempts.get(self.at.0)?.get(self.at.1)
    }

    /// No other device has to succeed in this attempt after the one that is asked.
    fn is_last(&self) -> bool {
        let after =
            self.attempts.get(self.at.0).into_iter().flat_map(|a| a.iter().skip(self.at.1 + 1));
        after.into_iter().all(|step| step.spare)
    }

    /// The target is off, whatever comes of what is being done.
    fn is_spare(&self) -> bool {
        self.step().is_some_and(|step| step.spare)
    }

    fn executor(&self) -> Option<NodeId> {
        self.step()?.device.executors.get(self.at.2).copied()
    }

    /// From the first attempt on.
    fn begin(&mut self) {
        self.at = (0, 0, 0);
        self.state = State::Due;
    }
}

impl Jobs {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.jobs
            .iter()
            .filter_map(|j| match j.state {
                State::Waiting(at) | State::Running(at) => Some(at),
                State::Due | State::Ended => None,
            })
            .min()
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.jobs.is_empty()
    }

    pub(super) fn is_at_work(&self) -> bool {
        self.jobs.iter().any(|job| matches!(job.state, State::Running(_) | State::Ended))
    }

    /// In words, for each node whose device is at work.
    pub(super) fn under_way(&self) -> impl Iterator<Item = String> + '_ {
        self.jobs.iter().filter(|j| matches!(j.state, State::Running(_))).map(|j| {
            match j.is_spare() {
                true => Trouble::SwitchedOn.text(&[&j.target]),
                false => Trouble::BeingFenced.text(&[&j.target, &j.action]),
            }
        })
    }

    /// Jobs whose device is at work, or whose end is not known to all yet. What only switches the
    /// target on again is no fencing any more.
    fn begun(&self) -> impl Iterator<Item = FencingUnderWay> + '_ {
        let begun = |j: &&Job| matches!(j.state, State::Running(_) | State::Ended) && !j.is_spare();
        self.jobs.iter().filter(begun).filter_map(|j| {
            Some(FencingUnderWay {
                target: j.target.clone(),
                action: j.action.clone(),
                client: j.client.clone(),
                executor: j.executor()?.0,
            })
        })
    }

    /// Drops jobs that nobody wants any more, unless a device is at work.
    pub(super) fn keep_wanted(&mut self, wanted: impl Fn(&str, &str) -> bool) {
        self.jobs.retain_mut(|j| {
            j.planned = wanted(&j.target, &j.action);
            j.planned || !j.askers.is_empty() || matches!(j.state, State::Running(_) | State::Ended)
        });
    }
}

impl Controller {
    /// The plan wants a node fenced.
    pub(super) fn request_fencing(&mut self, action: &Action) {
        let Some(target) = action.node.as_ref().map(|n| n.name.clone()) else { return };
        let what = action.meta("stonith_action").unwrap_or("reboot").to_string();
        let delay = action.meta("priority_fencing_delay").and_then(milliseconds).unwrap_or(0);
        let text = match &action.reason {
            Some(reason) => format!("{target} must be fenced ({what}): {reason}"),
            None => format!("{target} must be fenced ({what})"),
        };
        self.event("fencing", &target, "", text);
        self.add_job(&target, &what, "scheduler", Some(Duration::from_millis(delay)), None);
        self.grant_grace(&target);
        self.await_record(&target);
        self.run_fencing();
    }

    /// A plan may be ready sooner than the record of a fencing that an earlier coordinator has ordered. That record
    /// ends the job.
    fn await_record(&mut self, target: &str) {
        let is_back = self.witnessed.values().any(|seen| seen.target == target && seen.back);
        if self.is_being_fenced(target) && !is_back {
            self.put_off(target, self.now.mono + RECORD_PATIENCE);
        }
    }

    /// A node that may be about to come back gets a moment for it.
    fn grant_grace(&mut self, target: &str) {
        let (Some((until, away)), Some(node)) = (&self.grace, self.node_named(target)) else {
            return;
        };
        if !away.contains(&node) || self.now.mono >= *until {
            return;
        }
        self.put_off(target, *until);
    }

    /// Lets the jobs for a target wait that have not begun and that no client has asked for.
    fn put_off(&mut self, target: &str, until: Duration) {
        let Some(duty) = &mut self.duty else { return };
        let jobs = duty.jobs.jobs.iter_mut().filter(|j| j.target == target);
        for job in jobs.filter(|j| j.state == State::Due && j.askers.is_empty()) {
            job.state = State::Waiting(until);
        }
    }

    /// A client wants a node fenced, or says that it is off.
    pub(super) fn ask_fencing(&mut self, asker: NodeId, request: u64, ask: &AskFence) {
        let refuse = |message: String| Answer {
            to: asker.0,
            request,
            success: false,
            message,
            ..Answer::default()
        };
        if self.fenced_for.contains(&(asker, request)) {
            // It asked again before it heard.
            return;
        }
        let Some((target, name)) = self.fencing_target(&ask.node) else {
            let text = format!("there is no node '{}'", ask.node);
            return self.send(Body::Answer(refuse(text)));
        };
        let here = self.view.as_ref().is_some_and(|v| v.members.contains(&target));
        if ask.confirm {
            if here {
                let text = format!("{name} is in the cluster: it is not off");
                return self.send(Body::Answer(refuse(text)));
            }
            let message = "an operator has confirmed that it is off".to_string();
            self.send(Body::Fenced(self.record(&name, "off", HUMAN, "", true, message, 0)));
            return self.send(Body::Answer(Answer { success: true, ..refuse(String::new()) }));
        }
        if !self.quorate {
            let text = "this partition has no quorum and may not fence".to_string();
            return self.send(Body::Answer(refuse(text)));
        }
        if let Some(text) = self.authority_trouble().filter(|_| self.is_outdated()) {
            return self.send(Body::Answer(refuse(format!("{name} is not fenced, and {text}"))));
        }
        let action = if ask.action.is_empty() { "reboot" } else { &ask.action };
        let client = Some(&ask.client).filter(|client| !client.is_empty());
        let client = client.cloned().unwrap_or_else(|| self.name_of(asker));
        let delay = u64::try_from(ask.delay_s).ok().map(Duration::from_secs);
        self.add_job(&name, action, &client, delay, Some((asker, request)));
        self.run_fencing();
    }

    fn add_job(
        &mut self,
        target: &str,
        action: &str,
        client: &str,
        delay: Option<Duration>,
        asker: Option<(NodeId, u64)>,
    ) {
        self.fence_jobs += 1;
        let id = self.fence_jobs;
        let Some(duty) = &mut self.duty else { return };
        let same = |j: &&mut Job| j.target == target && same_purpose(&j.action, action);
        let job = match duty.jobs.jobs.iter_mut().find(same) {
            Some(job) => job,
            None => {
                duty.jobs.jobs.push(Job {
                    id,
                    target: target.to_string(),
                    action: action.to_string(),
                    client: client.to_string(),
                    askers: Vec::new(),
                    planned: false,
                    delay,
                    attempts: Vec::new(),
                    at: (0, 0, 0),
                    delayed: false,
                    helped: false,
                    state: State::Due,
                    failures: 0,
                    errors: Vec::new(),
                });
                let last = duty.jobs.jobs.len() - 1;
                &mut duty.jobs.jobs[last]
            }
        };
        match asker {
            // A client does not wait for the back-off. It asks again after a change of membership.
            Some(asker) => {
                if !job.askers.contains(&asker) {
                    job.askers.push(asker);
                }
                if matches!(job.state, State::Waiting(_)) {
                    job.state = State::Due;
                }
            }
            None => job.planned = true,
        }
    }

    /// Moves every job on as far as it goes.
    pub(super) fn run_fencing(&mut self) {
        let now = self.now.mono;
        let Some(duty) = &mut self.duty else { return };
        let mut late = Vec::new();
        for job in &mut duty.jobs.jobs {
            match job.state {
                State::Waiting(at) if now >= at => job.state = State::Due,
                State::Running(at) if now >= at => late.push(job.id),
                _ => {}
            }
        }
        for id in late {
            self.fence_step_failed(id, "no answer in time".into(), false);
        }
        let due: Vec<u64> = self
            .duty
            .iter()
            .flat_map(|d| &d.jobs.jobs)
            .filter(|j| j.state == State::Due)
            .map(|j| j.id)
            .collect();
        for id in due {
            self.ask_device(id);
        }
    }

    /// Fencing that has begun and not ended, as this coordinator has it; nobody else has any.
    pub(super) fn fencing_under_way(&self) -> Vec<FencingUnderWay> {
        self.duty.iter().flat_map(|duty| duty.jobs.begun()).collect()
    }

    fn job_mut(&mut self, id: u64) -> Option<&mut Job> {
        self.duty.as_mut()?.jobs.jobs.iter_mut().find(|j| j.id == id)
    }

    /// Sends the order for the next device of a job, or ends the attempt.
    fn ask_device(&mut self, id: u64) {
        let cib = self.replica.cib().clone();
        let timeout =
            property(&cib, "stonith-timeout").and_then(milliseconds).unwrap_or(STONITH_TIMEOUT_MS);
        let members: BTreeMap<NodeId, String> = self
            .view
            .iter()
            .flat_map(|v| v.members.iter())
            .filter(|m| !self.refused.contains(m))
            .map(|&m| (m, self.name_of(m)))
            .collect();
        let (local, ring, now) = (self.settings.local, ring_to_wire(self.ring()), self.now.mono);
        let moment = self.moment();
        let Some(target) = self.job_mut(id).map(|job| job.target.clone()) else { return };
        let watchdog = self.watchdog_wait(&target);
        let is_first =
            self.node_named(&target).is_none_or(|node| members.keys().any(|m| *m <= node));
        let Some(job) = self.job_mut(id) else { return };
        if job.at == (0, 0, 0) {
            // The side that `priority-fencing-delay` holds back also waits `pcmk_delay_max`, or the two could cancel out.
            let is_first = is_first && job.delay.is_none_or(|delay| delay.is_zero());
            let (target, action) = (&*job.target, &*job.action);
            let now = moment;
            let wanted =
                Wanted { target, action, members: &members, local, is_first, now, watchdog };
            job.attempts = attempts(&cib, &wanted);
            job.helped = false;
            job.delayed = false;
            job.errors.clear();
        }
        let Some(Step { device, action, spare }) = job.step().cloned() else {
            return self.fence_job_failed(id);
        };
        let Some(executor) = job.executor() else {
            let text = format!("{} cannot be run on any member", device.id);
            return self.fence_step_failed(id, text, true);
        };
        let device = device.on(executor);
        // The job's own delay is for the whole of it.
        let own = job.delay.map(|delay| if job.delayed { Duration::ZERO } else { delay });
        job.delayed = true;
        let delay = own.map_or(Duration::ZERO, |own| device.delay + own);
        let configured = |action: &str| {
            let name = format!("pcmk_{action}_timeout");
            device.params.get(&name).and_then(|text| milliseconds(text)).unwrap_or(0)
        };
        // A device that cannot reboot switches off, with the time that it has for that.
        let other = if action == "reboot" { "off" } else { &action };
        let span = timeout.max(configured(&action)).max(configured(other));
        job.state = State::Running(now + delay + Duration::from_millis(span) + ANSWER_MARGIN);
        let order = FenceOrder {
            ring: Some(ring),
            job: id,
            executor: executor.0,
            target: job.target.clone(),
            purpose: job.action.clone(),
            client: job.client.clone(),
            last: job.is_last(),
            action,
            spare,
            device: device.id,
            agent: Some(Agent {
                class: "stonith".into(),
                provider: String::new(),
                kind: device.kind,
            }),
            params: device.params.into_iter().collect(),
            timeout_ms: timeout,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
            check: true,
        };
        self.send(Body::FenceOrder(order));
    }

    /// A device of this node has answered.
    pub(super) fn on_fence_done(&mut self, job: u64, device: String, verdict: FenceVerdict) {
        let message = match &verdict {
            FenceVerdict::Failed(reason) => reason.clone(),
            FenceVerdict::Done | FenceVerdict::NotMine => String::new(),
        };
        self.send(Body::FenceOutcome(FenceOutcome {
            job,
            device,
            success: verdict == FenceVerdict::Done,
            not_mine: verdict == FenceVerdict::NotMine,
            message,
        }));
    }

    /// A device has answered somewhere.
    pub(super) fn on_fence_outcome(&mut self, from: NodeId, outcome: &FenceOutcome) {
        let executor = self.name_of(from);
        let mut forsaken = false;
        for ((coordinator, job), seen) in &mut self.witnessed {
            let is_its_own = seen.device == WATCHDOG && seen.target == executor;
            seen.heeded |= *job == outcome.job && is_its_own;
            if *job == outcome.job && seen.device == outcome.device && seen.executor == executor {
                seen.success |= outcome.success;
                seen.failed |= !outcome.success;
                forsaken |= seen.failed && self.coordinator != Some(*coordinator);
            }
        }
        self.testify();
        if forsaken {
            // Nobody tries another device unless somebody asks.
            self.ask_again();
        }
        let is_old = outcome.success && self.was_before_a_return(outcome.job);
        let Some(job) = self.job_mut(outcome.job) else { return };
        let step = job.step();
        let expected = matches!(job.state, State::Running(_))
            && step.is_some_and(|s| s.device.id == outcome.device)
            && job.executor() == Some(from);
        if !expected {
            return;
        }
        if is_old {
            job.begin();
            return self.ask_device(outcome.job);
        }
        // Of the devices that unfence, those that do not know the target have nothing to do.
        let unfences = step.is_some_and(|s| s.device.unfences);
        let spared = outcome.not_mine && job.action == "on" && unfences;
        job.helped |= outcome.success;
        if !outcome.success && !(spared && (job.helped || !job.is_last())) {
            let text = match outcome.not_mine {
                true => format!("{} does not know {}", outcome.device, job.target),
                false => format!("{} on {executor}: {}", outcome.device, outcome.message),
            };
            return self.fence_step_failed(outcome.job, text, outcome.not_mine);
        }
        self.fence_step_done(outcome.job);
    }

    /// A device has done it, or need not: the next step, or the end of the job.
    fn fence_step_done(&mut self, id: u64) {
        let Some(job) = self.job_mut(id) else { return };
        let more = job.attempts.get(job.at.0).is_some_and(|a| job.at.1 + 1 < a.len());
        if more {
            job.at = (job.at.0, job.at.1 + 1, 0);
            job.state = State::Due;
            return self.ask_device(id);
        }
        // Who has fenced it: not those that switch it on again.
        let mut fencers = job.attempts.get(job.at.0).into_iter().flatten().filter(|s| !s.spare);
        let device = fencers.next_back().map(|s| s.device.id.clone()).unwrap_or_default();
        let (target, action, from) = (job.target.clone(), job.action.clone(), job.executor());
        job.state = State::Ended;
        let witness = self.witnessed.get(&(self.settings.local, id));
        let witness = witness.map(|w| (w.executor.clone(), w.order.clone()));
        let unseen = || (from.map(|node| self.name_of(node)).unwrap_or_default(), String::new());
        let (executor, order) = witness.unwrap_or_else(unseen);
        let mut done = self.record(&target, &action, &device, &executor, true, String::new(), id);
        // Members from before eras do not keep it.
        done.order = if self.eras { order } else { String::new() };
        if action == "on" {
            done.attributes = self.unfenced(&target);
        }
        self.send(Body::Fenced(done));
    }

    /// The coordinator's duty ends, or begins anew: devices that it has at work go on.
    pub(super) fn lay_down_duty(&mut self) {
        if let Some(duty) = self.duty.take() {
            let at_work = |job: &Job| matches!(job.state, State::Running(_));
            self.at_work = duty.jobs.jobs.into_iter().filter(at_work).collect();
        }
    }

    /// Jobs whose order has reached everybody and whose device's member has been there all the
    /// time are waited for: asking a device once more would reboot a node that is back already.
    pub(super) fn take_up_jobs(&mut self) {
        let mut at_work = std::mem::take(&mut self.at_work);
        let (Some(view), Some(duty)) = (&self.view, &mut self.duty) else { return };
        at_work.retain_mut(|job| {
            let stays = |node: &NodeId| view.members.contains(node) && !view.joined.contains(node);
            let heard = self.witnessed.contains_key(&(self.settings.local, job.id));
            if heard && job.is_spare() {
                // Whether the order has reached anybody is not known; switching on twice does no harm.
                job.state = State::Due;
                let step = job.attempts.get_mut(job.at.0).and_then(|a| a.get_mut(job.at.1));
                step.into_iter().for_each(|s| s.device.executors.retain(stays));
                job.at.2 = 0;
                return true;
            }
            heard && job.executor().is_some_and(|node| stays(&node))
        });
        duty.jobs.jobs = at_work;
    }

    /// Ends a job without another try: the device has failed, or says so, and the target is back. If
    /// it still has to be fenced, the next plan says that.
    fn call_off(&mut self, id: u64, error: &str) {
        let Some(duty) = &mut self.duty else { return };
        let Some(at) = duty.jobs.jobs.iter().position(|job| job.id == id) else { return };
        let Job { target, action, askers, .. } = duty.jobs.jobs.remove(at);
        self.witnessed.remove(&(self.settings.local, id));
        let message = format!("{error}; {target} has come back meanwhile and is not fenced again");
        self.tell("fencing", &target, "", message.clone(), true);
        for (to, request) in askers {
            let message = message.clone();
            self.send(Body::Answer(Answer { to: to.0, request, message, ..Answer::default() }));
        }
        self.finish_fencing(&target, &action, Ending::Failed);
        self.replan(&message);
    }

    /// A device has not done it: the next executor, or the next attempt; or nothing is lost by it.
    fn fence_step_failed(&mut self, id: u64, error: String, hopeless: bool) {
        let is_old = self.was_before_a_return(id);
        let Some(job) = self.job_mut(id) else { return };
        if job.is_spare() {
            if is_old {
                job.begin();
                return self.ask_device(id);
            }
            let (target, device) = (job.target.clone(), job.step().map(|s| s.device.id.clone()));
            let text = format!("{target} is off, but could not be powered on again: {error}");
            self.event("fencing", &target, &device.unwrap_or_default(), text);
            return self.fence_step_done(id);
        }
        if self.has_come_back(id) {
            return self.call_off(id, &error);
        }
        let Some(job) = self.job_mut(id) else { return };
        job.errors.push(error);
        let executors = job.step().map_or(0, |s| s.device.executors.len());
        job.at = if !hopeless && job.at.2 + 1 < executors {
            (job.at.0, job.at.1, job.at.2 + 1)
        } else {
            (job.at.0 + 1, 0, 0)
        };
        job.helped &= job.at.1 > 0;
        job.state = State::Due;
        self.ask_device(id);
    }
}
