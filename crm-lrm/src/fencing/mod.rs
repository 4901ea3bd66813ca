//! Fencing through a device: the call that the daemon makes when a node has to be cut off.
//!
//! Success means that the device said so within the time. Everything else, silence included, is
//! a failure with a reason for people; the caller must not recover anything on its strength.

mod budget;
mod device;
mod lists;
mod power;
mod question;
mod sessions;
mod silent;
mod survey;
mod switching;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crm_scalar::secret;

use crate::Lrm;
use crate::agents::{AgentError, Interface};
use crate::calls::device_command;
use crate::lrm::Shared;
use crate::metadata::Metadata;
use crate::operation::{ExecutionStatus, ExitCode, Operation};
use crate::output::exit_reason;
use crate::process::{Abort, Ending, Finished};
use crate::secrets::SecretError;
use crate::stonith::{self, FenceAction, HostCheck, Request};

pub use device::{FenceDevice, FenceResult};
pub(crate) use lists::Lists;
pub use power::PowerStatus;
use question::Answer;
pub(crate) use question::Question;
pub(crate) use sessions::Sessions;
pub(crate) use silent::Silent;
pub use survey::{Doubt, Survey, Surveys};
pub use switching::Switching;
pub(crate) use turns::Purpose;

/// Parameters by which agents are told where a program of another project is, and our command that
/// does the same: corosync's for the cluster's name and the numbers of its nodes, and sbd's.
const PROGRAMS: [(&str, &str); 2] =
    [("corosync_cmap_path", "corosync-cmapctl"), ("sbd_path", "sbd")];

/// An agent that has failed after so long is not asked again soon what it can do.
const LONG_WAIT: Duration = Duration::from_secs(5);

/// Why a device was not even asked.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Secret(#[from] SecretError),
}

impl Lrm {
    /// Has a device act on a node, and waits for its word.
    ///
    /// `pcmk_off_timeout` (`_on_`, `_reboot_`) replaces `timeout`; `pcmk_off_retries` is the
    /// number of tries within it. A device whose agent cannot reboot switches off.
    ///
    /// A start or monitor of the device gives way to this. An `on` itself gives way to the fencing of another node, and is
    /// repeated afterwards. The agent is killed if this process ends.
    pub async fn fence(
        &self,
        device: &FenceDevice,
        action: FenceAction,
        target: &str,
        timeout: Duration,
    ) -> FenceResult {
        self.fence_unless(device, action, target, timeout, watch::channel(Abort::No).1).await
    }

    /// The same, but the agent is neither started nor retried once `canceled` is set. One that is running is left to finish,
    /// except with [`Abort::AtOnce`]. The status is [`ExecutionStatus::Cancelled`] only if it was never started, or killed.
    /// That includes an `on` that was still waiting when a fencing of the same node was requested.
    pub async fn fence_unless(
        &self,
        device: &FenceDevice,
        action: FenceAction,
        target: &str,
        timeout: Duration,
        canceled: watch::Receiver<Abort>,
    ) -> FenceResult {
        let agent = self.described(device).await;
        let action = match action {
            FenceAction::Reboot if !knows(agent.as_deref(), action) => FenceAction::Off,
            _ => action,
        };
        let request = Request::Act(action, target);
        let timeout = stonith::timeout(&device.params, action.as_str()).unwrap_or(timeout);
        let agent = agent.as_deref();
        let purpose = if action == FenceAction::On { Purpose::PowerOn } else { Purpose::Fencing };
        match self.ask_for(purpose, device, agent, request, timeout, canceled).await {
            Ok(Answer { finished, is_retry_deferred }) => {
                FenceResult { is_retry_deferred, ..judge(device, finished, timeout) }
            }
            Err(error) => refused(&error),
        }
    }

    /// Looks whether a device can be used.
    pub async fn check_device(&self, device: &FenceDevice, timeout: Duration) -> FenceResult {
        self.judged(device, Request::Monitor, timeout).await
    }

    /// The same with a single try. None if the device is in use.
    pub async fn check_idle_device(
        &self,
        device: &FenceDevice,
        timeout: Duration,
    ) -> Option<FenceResult> {
        if self.shared().sessions().is_in_use(&device.id) {
            return None;
        }

        let mut without_retries = device.clone();
        without_retries.params.insert("pcmk_monitor_retries".into(), "1".into());
        Some(self.check_device(&without_retries, timeout).await)
    }

    /// Lets a device's agent check its parameters, without the device as a rule.
    pub async fn validate_device(&self, device: &FenceDevice, timeout: Duration) -> FenceResult {
        self.judged(device, Request::Validate, timeout).await
    }

    async fn judged(
        &self,
        device: &FenceDevice,
        request: Request<'_>,
        timeout: Duration,
    ) -> FenceResult {
        let agent = self.described(device).await;
        let timeout = stonith::timeout(&device.params, request.action()).unwrap_or(timeout);
        match self.ask(Purpose::Check, device, agent.as_deref(), request, timeout).await {
            Ok(finished) => judge(device, finished, timeout),
            Err(error) => refused(&error),
        }
    }

    /// Whether a device's agent knows an action. All plug-ins know what fencing needs, and so does
    /// who says nothing of itself, as far as anybody can tell.
    pub async fn knows(&self, device: &FenceDevice, action: FenceAction) -> bool {
        knows(self.described(device).await.as_deref(), action)
    }

    /// Whether the device's agent says that this action has to run on the node that it is about,
    /// as unfencing often must.
    pub async fn acts_only_on_target(&self, device: &FenceDevice, action: FenceAction) -> bool {
        self.described(device).await.is_some_and(|it| it.declares(action.as_str(), "on_target"))
    }

    /// Whether the device's agent says that its `on` is for unfencing a node that has started.
    pub async fn unfences_automatically(&self, device: &FenceDevice) -> bool {
        self.described(device).await.is_some_and(|it| it.declares("on", "automatic"))
    }

    /// Whether a device can fence a node, by its parameters or by asking it. A device that was never
    /// told how, and does not list its hosts, is asked for the status of this one.
    ///
    /// The error says why the device could not answer; it may still be able to fence. This precedes a fencing, so a
    /// start or monitor gives way to it.
    pub async fn can_fence(
        &self,
        device: &FenceDevice,
        target: &str,
        timeout: Duration,
    ) -> Result<bool, String> {
        self.covers(Purpose::Lookup, device, target, timeout).await
    }

    async fn covers(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        target: &str,
        timeout: Duration,
    ) -> Result<bool, String> {
        let agent = self.described(device).await;
        match stonith::host_check(&device.params, agent.as_deref()) {
            HostCheck::None => Ok(true),
            HostCheck::StaticList => Ok(stonith::is_static_host(&device.params, target)),
            HostCheck::Status => {
                self.status_of(purpose, device, agent.as_deref(), target, timeout).await
            }
            HostCheck::DynamicList => {
                let name = match self.is_plugin(device) {
                    true => target.to_owned(),
                    false => stonith::port(&device.params, target),
                };
                match self.hosts_of(purpose, device, agent.as_deref(), timeout).await {
                    Ok(hosts) => Ok(hosts.iter().any(|host| host.eq_ignore_ascii_case(&name))),
                    Err(reason) if device.params.contains_key("pcmk_host_check") => Err(reason),
                    Err(reason) => {
                        let status =
                            self.status_of(purpose, device, agent.as_deref(), target, timeout);
                        status.await.map_err(|other| format!("{reason}; {other}"))
                    }
                }
            }
        }
    }

    /// The hosts that a device itself lists, by the device's names.
    pub async fn device_hosts(
        &self,
        device: &FenceDevice,
        timeout: Duration,
    ) -> Result<Vec<String>, String> {
        let agent = self.described(device).await;
        self.list(Purpose::Check, device, agent.as_deref(), timeout).await
    }

    async fn list(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        agent: Option<&Metadata>,
        timeout: Duration,
    ) -> Result<Vec<String>, String> {
        let asked = self.ask(purpose, device, agent, Request::Hosts, timeout).await;
        listed(device, asked.map_err(|error| error.to_string())?, timeout)
    }

    /// What a device lists, or has listed a moment ago; or, if it fails to, ever.
    async fn hosts_of(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        agent: Option<&Metadata>,
        timeout: Duration,
    ) -> Result<Vec<String>, String> {
        let lists = self.shared().lists();
        let known = lists.find(device, Instant::now());
        if let Some((hosts, true)) = known {
            return Ok(hosts);
        }
        match (self.list(purpose, device, agent, timeout).await, known) {
            (Ok(hosts), _) => {
                lists.keep(device, hosts.clone(), Instant::now());
                Ok(hosts)
            }
            (Err(_), Some((hosts, _))) => Ok(hosts),
            (Err(reason), None) => Err(reason),
        }
    }

    /// Whether the device has a status for a host: then it knows it.
    async fn status_of(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        agent: Option<&Metadata>,
        target: &str,
        timeout: Duration,
    ) -> Result<bool, String> {
        let asked = self.ask(purpose, device, agent, Request::StatusOf(target), timeout).await;
        let finished = asked.map_err(|error| error.to_string())?;
        match finished.ending {
            // On, off, and "no such host".
            Ending::Exited(0 | 2) => Ok(true),
            Ending::Exited(1) => Ok(false),
            _ => Err(judge(device, finished, timeout).reason),
        }
    }

    /// What a device's agent says of itself; nothing of one that does not answer, nor of a plug-in: all of
    /// them can do the same.
    ///
    /// On a busy machine an agent needs its time to say it. It gets that: who does not know that an agent cannot
    /// reboot, or acts only on the node that it is about, asks for the wrong thing.
    async fn described(&self, device: &FenceDevice) -> Option<Arc<Metadata>> {
        let (silent, begin) = (self.shared().silent(), Instant::now());
        if self.is_plugin(device) || silent.has(&device.agent, begin) {
            return None;
        }
        let described = self.metadata(&device.agent).await;
        if described.is_err() && begin.elapsed() > LONG_WAIT {
            silent.keep(&device.agent, Instant::now());
        }
        described.ok()
    }

    fn is_plugin(&self, device: &FenceDevice) -> bool {
        let agent = self.catalog().resolve(&device.agent);
        agent.is_ok_and(|agent| agent.interface != Interface::Fence)
    }

    async fn ask(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        described: Option<&Metadata>,
        request: Request<'_>,
        timeout: Duration,
    ) -> Result<Finished, Refusal> {
        let abort = watch::channel(Abort::No).1;
        Ok(self.ask_for(purpose, device, described, request, timeout, abort).await?.finished)
    }

    async fn ask_for(
        &self,
        purpose: Purpose,
        device: &FenceDevice,
        described: Option<&Metadata>,
        request: Request<'_>,
        timeout: Duration,
        abort: watch::Receiver<Abort>,
    ) -> Result<Answer, Refusal> {
        let shared = self.shared();
        let agent = self.catalog().resolve(&device.agent)?;
        let mut params = shared.secrets_of(&device.id, &device.params)?;
        add_our_programs(shared, described, &mut params);
        let command = device_command(&agent, shared.around(), &params, described, request);
        let target = match request {
            Request::Act(_, target) => Some(target),
            _ => None,
        };
        let question = Question {
            device: &device.id,
            params: &params,
            action: request.action(),
            target,
            program: &(&command).into(),
            timeout,
            purpose,
        };
        let limits = |left| shared.limits(left);
        Ok(question.put(shared.sessions(), limits, abort).await)
    }
}

/// Points an agent to our replacements for [`PROGRAMS`], unless they are configured: the originals may be missing.
fn add_our_programs(shared: &Shared, described: Option<&Metadata>, params: &mut stonith::Params) {
    for (parameter, command) in PROGRAMS {
        if stonith::takes(described, parameter) {
            let ours = format!("{}/crm {command}", shared.around().bin_dir.display());
            params.entry(parameter.to_owned()).or_insert(ours);
        }
    }
}

/// The start or monitor of a device with the same programs as a fencing action; `None` if the agent provides no
/// metadata in time.
pub(crate) async fn with_our_programs(shared: &Shared, operation: &Operation) -> Option<Operation> {
    if shared.silent().has(&operation.agent, Instant::now()) {
        return None;
    }
    let described = tokio::time::timeout(operation.timeout / 2, shared.metadata(&operation.agent));
    let described = described.await.ok()?.ok()?;
    let mut completed = operation.clone();
    add_our_programs(shared, Some(&described), &mut completed.params);
    Some(completed)
}

/// Whether an agent knows an action, as far as it says anything of itself.
fn knows(agent: Option<&Metadata>, action: FenceAction) -> bool {
    agent.is_none_or(|m| m.actions.is_empty() || m.has(action.as_str()))
}

/// The hosts in a device's answer to `list`.
fn listed(
    device: &FenceDevice,
    finished: Finished,
    timeout: Duration,
) -> Result<Vec<String>, String> {
    let text = String::from_utf8_lossy(&finished.stdout).into_owned();
    let result = judge(device, finished, timeout);
    if result.confirmed() { Ok(stonith::listed(&text)) } else { Err(result.reason) }
}

fn judge(device: &FenceDevice, finished: Finished, timeout: Duration) -> FenceResult {
    let Finished { ending, stdout, stderr, elapsed } = finished;
    let (status, exit, reason) = match ending {
        Ending::Exited(0) => (ExecutionStatus::Done, ExitCode::OK, String::new()),
        Ending::Exited(code) => {
            let mut said = exit_reason(&stderr);
            if said.is_empty() {
                said = stonith::last_words(&stdout, &stderr);
            }
            let said = secret::without_values(&said, secret::values(&device.params));
            let colon = if said.is_empty() { "" } else { ": " };
            let reason = format!("{} failed with exit code {code}{colon}{said}", device.id);
            (ExecutionStatus::Done, ExitCode::ERROR, reason)
        }
        Ending::TimedOut => {
            let said = secret::without_values(
                &stonith::last_words(&stdout, &stderr),
                secret::values(&device.params),
            );
            let before = if said.is_empty() { "" } else { "; its output: " };
            let reason = format!("{} did not answer within {timeout:?}{before}{said}", device.id);
            (ExecutionStatus::Timeout, ExitCode::ERROR, reason)
        }
        Ending::Signalled(signal) => {
            let reason = format!("{} was killed by signal {signal}", device.id);
            (ExecutionStatus::Error, ExitCode::ERROR, reason)
        }
        Ending::Aborted => (ExecutionStatus::Cancelled, ExitCode::ERROR, "taken back".to_owned()),
        Ending::NotStarted(error) => {
            let reason = format!("{} could not be started: {error}", device.agent);
            (ExecutionStatus::Error, ExitCode::ERROR, reason)
        }
    };
    FenceResult { status, exit, reason, elapsed, is_retry_deferred: false }
}

fn refused(error: &Refusal) -> FenceResult {
    let status = match error {
        Refusal::Agent(AgentError::Writable(_)) | Refusal::Secret(_) => ExecutionStatus::Error,
        Refusal::Agent(_) => ExecutionStatus::NotInstalled,
    };
    FenceResult {
        status,
        exit: ExitCode::NOT_INSTALLED,
        reason: error.to_string(),
        elapsed: Duration::ZERO,
        is_retry_deferred: false,
    }
}
