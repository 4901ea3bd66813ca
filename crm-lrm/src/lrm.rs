//! The handle through which the daemon runs agents, and the thread behind it.
//!
//! All bookkeeping is in [`Schedule`]; here are only the clock, the processes and the channel of
//! results. Agents are started and watched by one thread of their own: starting one blocks until it
//! executes, which must hold up nobody else, and what belongs to a run happens in one place, without
//! a thread that wakes another one (a third of the cost of a monitor).

mod drbd;
mod exits;
mod inherited;
mod runs;
mod shortage;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crm_scalar::condition::Condition;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::agents::{Agent, AgentPaths, BuiltIn, Catalog, Interface};
use crate::calls::{self, Surroundings};
use crate::fencing::{Lists, Purpose, Question, Sessions, Silent};
use crate::leftover::{self, Leftover, Note};
use crate::metadata::{self, Metadata, MetadataError};
use crate::operation::{
    AgentName, CallId, ExecutionStatus, ExitCode, ID_USED_BY, Implementation, Operation,
    OperationResult,
};
use crate::process::{self, Abort, Command, Limits, Program, Resident};
use crate::schedule::{self, CallInfo, CallState, Moment, RunEnd, Schedule};
use crate::secrets::{self, SecretError};
use crate::systemd::{Systemd, SystemdPlaces, unit_name};

/// How an executor is set up.
#[derive(Clone, Debug)]
pub struct LrmConfig {
    /// This node, for the agents.
    pub node_name: String,
    /// The run-time directory; its `bin` has our commands under their peers' names.
    pub run_dir: PathBuf,
    /// Where agents are.
    pub paths: AgentPaths,
    /// The agents that this executable carries.
    pub built_in: Vec<BuiltIn>,
    /// How many agents may run at a time.
    pub max_running: usize,
    /// From SIGTERM to SIGKILL when an agent's time is over.
    pub kill_grace: Duration,
    /// Where systemd is.
    pub systemd: SystemdPlaces,
    /// Where secrets lie that the CIB only refers to.
    pub secrets: PathBuf,
    /// Where it is noted which agents are changing a resource, so that an executor that follows a
    /// killed one waits for them; memory that a reboot clears. None: nothing is noted.
    pub in_flight: Option<PathBuf>,
    /// Ask agents for their meta-data, and hand it out with the results.
    pub describe: bool,
    /// Further variables for every agent.
    pub environment: BTreeMap<String, String>,
}

impl Default for LrmConfig {
    /// The field's places, half a second of grace, and eight agents a processor (at least 32):
    /// agents mostly wait, and a few that hang must not hold up every monitor of the node.
    fn default() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            node_name: String::new(),
            run_dir: PathBuf::from("/run/crm"),
            paths: AgentPaths::default(),
            built_in: Vec::new(),
            max_running: (8 * processors).max(32),
            kill_grace: Duration::from_millis(500),
            systemd: SystemdPlaces::default(),
            secrets: PathBuf::from("/var/lib/crm/secrets"),
            in_flight: None,
            describe: false,
            environment: BTreeMap::new(),
        }
    }
}

/// The executor. Clones are the same executor; the last one dropped ends its thread (resource agents
/// that are running live on).
#[derive(Clone, Debug)]
pub struct Lrm {
    shared: Arc<Shared>,
    /// Dropped with the last handle: the thread ends.
    _alive: Arc<watch::Sender<()>>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    catalog: Catalog,
    around: Surroundings,
    limits: Limits,
    metadata: metadata::Cache,
    systemd: Systemd,
    secrets: PathBuf,
    in_flight: Option<PathBuf>,
    describe: bool,
    started: Instant,
    state: Mutex<State>,
    failures: Mutex<inherited::Failures>,
    runtime: tokio::runtime::Handle,
    sessions: Sessions,
    lists: Lists,
    silent: Silent,
    /// Something was put into the schedule.
    work: Notify,
    /// Something ended.
    ended: Notify,
    /// A DRBD resource is monitored.
    uses_drbd: Notify,
}

#[derive(Debug)]
struct State {
    schedule: Schedule,
    runs: BTreeMap<CallId, runs::Running>,
    /// By resource: a run that was reported as overdue. Its channel closes when it really ends.
    blocked: BTreeMap<String, watch::Sender<Abort>>,
    unstarted: shortage::Unstarted,
    exits: exits::Exits,
    drbd: drbd::Reading,
    /// What recurring calls run, and the agent that it was made for.
    programs: BTreeMap<CallId, (Agent, Program)>,
    /// The agents that wait for the next run of their recurring call.
    residents: BTreeMap<CallId, Resident>,
    /// STONITH resources that were started here and not stopped.
    devices: BTreeSet<String>,
}

impl Lrm {
    /// Starts an executor. Results go to `results` in order; a receiver that lags delays new runs,
    /// never time-outs.
    ///
    /// # Errors
    /// The system refuses a thread, or what a thread needs to wait for events.
    pub fn new(config: LrmConfig, results: mpsc::Sender<OperationResult>) -> io::Result<Self> {
        let ocf_root = config.paths.ocf.first().map_or_else(PathBuf::new, |p| calls::ocf_root(p));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let shared = Arc::new(Shared {
            around: Surroundings {
                node_name: config.node_name,
                bin_dir: config.run_dir.join("bin"),
                ocf_root,
                extra: config.environment,
            },
            catalog: Catalog { paths: config.paths, built_in: config.built_in },
            limits: Limits { timeout: Duration::ZERO, kill_grace: config.kill_grace, note: None },
            metadata: metadata::Cache::default(),
            systemd: Systemd::new(config.systemd),
            secrets: config.secrets,
            in_flight: config.in_flight,
            describe: config.describe,
            started: Instant::now(),
            state: Mutex::new(State {
                schedule: Schedule::new(config.max_running),
                runs: BTreeMap::new(),
                blocked: BTreeMap::new(),
                unstarted: shortage::Unstarted::default(),
                exits: exits::Exits::default(),
                drbd: Ok(Vec::new()),
                programs: BTreeMap::new(),
                residents: BTreeMap::new(),
                devices: BTreeSet::new(),
            }),
            failures: Mutex::default(),
            runtime: runtime.handle().clone(),
            sessions: Sessions::default(),
            lists: Lists::default(),
            silent: Silent::default(),
            work: Notify::new(),
            ended: Notify::new(),
            uses_drbd: Notify::new(),
        });
        let (alive, gone) = watch::channel(());
        // Held before anything can be asked for.
        let leftovers = hold_leftovers(&shared);
        let (watched, late_results) = (Arc::clone(&shared), results.downgrade());
        let enforce = move || runs::enforce_deadlines(&watched, &late_results);
        std::thread::Builder::new().name("deadlines".to_owned()).spawn(enforce)?;
        let own = Arc::clone(&shared);
        std::thread::Builder::new().name("executor".to_owned()).spawn(move || {
            runtime.block_on(async {
                leftovers.into_iter().for_each(|left| await_leftover(&own, left));
                tokio::spawn(crate::threads::keep_one_ready());
                tokio::spawn(watch_units(Arc::clone(&own)));
                tokio::spawn(watch_drbd(Arc::clone(&own)));
                // As a task: to wake what `block_on` itself waits for takes a system call.
                let _ = tokio::spawn(runs::drive(own, results, gone)).await;
            });
        })?;
        Ok(Self { shared, _alive: Arc::new(alive) })
    }

    /// Accepts an operation and returns its number; never waits.
    pub fn execute(&self, operation: Operation) -> CallId {
        if drbd::monitored_by(&operation).is_some() {
            self.shared.uses_drbd.notify_one();
        }
        self.shared.change(|schedule, now| schedule.execute(operation, now))
    }

    /// Takes back an operation; `false` if there is none. Its end is reported in any case.
    pub fn cancel(&self, resource: &str, action: &str, interval: Duration) -> bool {
        self.shared.change(|schedule, now| schedule.cancel(resource, action, interval, now))
    }

    /// Every call that has not ended.
    pub fn calls(&self) -> Vec<CallInfo> {
        self.shared.state().schedule.calls()
    }

    /// The calls whose agent runs now.
    pub fn running(&self) -> Vec<CallInfo> {
        self.calls().into_iter().filter(|call| call.state == CallState::Running).collect()
    }

    /// What the recurring monitors have last reported beside their results, each with its resource instance.
    pub fn conditions(&self) -> Vec<(String, Condition)> {
        let state = self.shared.state();
        let mut all = state.schedule.conditions();
        let monitors = state
            .schedule
            .recurring()
            .filter_map(|it| Some((&it.resource, drbd::monitored_by(it)?)));
        for (resource, name) in BTreeMap::from_iter(monitors) {
            all.extend(
                drbd::conditions(&state.drbd, name).into_iter().map(|it| (resource.clone(), it)),
            );
        }
        all
    }

    /// The DRBD resources that are known to be up on this node.
    pub fn drbd(&self) -> Vec<crm_drbd::Status> {
        self.shared.state().drbd.clone().unwrap_or_default()
    }

    /// The recurring calls.
    pub fn recurring(&self) -> Vec<CallInfo> {
        self.calls().into_iter().filter(|call| !call.interval.is_zero()).collect()
    }

    /// Takes back all that has not started and every recurring call; what changes a resource and
    /// is in flight runs to its end.
    pub fn stop_all(&self) {
        self.shared.change(Schedule::stop_all);
        self.shared.failures().forget_own();
    }

    /// Takes back everything that runs once and could leave a resource active, and kills it where it
    /// is in flight. What stops or demotes something goes on, and so do recurring operations.
    pub fn end_starts(&self) {
        self.shared.change(Schedule::end_starts);
    }

    /// Takes back everything and kills what is in flight.
    pub fn kill_all(&self) {
        self.shared.change(Schedule::kill_all);
    }

    /// Waits until nothing runs and nothing is due.
    pub async fn idle(&self) {
        loop {
            let ended = self.shared.ended.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            if self.shared.state().schedule.is_idle() {
                return;
            }
            ended.await;
        }
    }

    /// The agents of this node.
    pub fn catalog(&self) -> &Catalog {
        &self.shared.catalog
    }

    /// What an agent says of itself; it is asked once per version of its file.
    pub async fn metadata(&self, name: &AgentName) -> Result<Arc<Metadata>, MetadataError> {
        self.shared.metadata(name).await
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }
}

impl Shared {
    /// The state is a plain table: a panic elsewhere leaves it usable.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failures(&self) -> MutexGuard<'_, inherited::Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Moment {
        Moment(self.started.elapsed())
    }

    fn change<T>(&self, change: impl FnOnce(&mut Schedule, Moment) -> T) -> T {
        let outcome = change(&mut self.state().schedule, self.now());
        self.work.notify_one();
        outcome
    }

    /// The program of an operation, kept for the next run of a recurring one, unless it has a secret in it.
    fn program(
        &self,
        agent: &Agent,
        call: CallId,
        operation: &Operation,
    ) -> Result<Program, RunEnd> {
        if let Some((known, program)) = self.state().programs.get(&call)
            && known == agent
        {
            return Ok(program.clone());
        }
        let program = Program::from(&self.command(agent, operation)?);
        if !secrets::are_in(&operation.params) && !operation.interval.is_zero() {
            self.state().programs.insert(call, (agent.clone(), program.clone()));
        }
        Ok(program)
    }

    /// The command of an operation, with its secrets. A stop is made without those that cannot be
    /// had: it must be possible to stop what runs (as Pacemaker).
    fn command(&self, agent: &Agent, operation: &Operation) -> Result<Command, RunEnd> {
        let resolved = secrets::resolve(&self.secrets, &operation.resource, &operation.params);
        let params = match &resolved {
            Ok(params) => &**params,
            Err(error) if operation.action == "stop" => {
                tracing::warn!(resource = operation.resource, "stopped without a secret: {error}");
                &operation.params
            }
            Err(error) => {
                let exit = ExitCode::NOT_CONFIGURED;
                return Err(calls::immediate(ExecutionStatus::Error, exit, error.to_string()));
            }
        };
        Ok(calls::command(agent, operation, params, &self.around))
    }

    /// The parameters of a device, with its secrets.
    pub(crate) fn secrets_of(
        &self,
        resource: &str,
        params: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, SecretError> {
        Ok(secrets::resolve(&self.secrets, resource, params)?.into_owned())
    }

    /// Who uses which fencing device.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The metadata of an agent; it is requested once per version of the agent's file.
    pub(crate) async fn metadata(&self, name: &AgentName) -> Result<Arc<Metadata>, MetadataError> {
        self.metadata.get(&self.catalog.resolve(name)?, &self.around, name).await
    }

    /// What fencing devices have listed.
    pub(crate) fn lists(&self) -> &Lists {
        &self.lists
    }

    pub(crate) fn silent(&self) -> &Silent {
        &self.silent
    }

    /// The environment of a program that belongs to no resource.
    pub(crate) fn around(&self) -> &Surroundings {
        &self.around
    }

    /// The bounds of a run of this length.
    pub(crate) fn limits(&self, timeout: Duration) -> Limits {
        Limits { timeout, ..self.limits.clone() }
    }
}

/// Runs the monitors of a unit as soon as systemd signals that it is no longer active.
async fn watch_units(shared: Arc<Shared>) {
    let suspect = |unit: &str| {
        let monitors_it = |operation: &Operation| {
            is_recurring_monitor(operation)
                && matches!(operation.agent.class.as_str(), "systemd" | "service")
                && unit_name(&operation.agent.kind) == unit
        };
        shared.change(|schedule, now| schedule.expedite(monitors_it, now));
    };
    shared.systemd.watch(suspect).await;
}

async fn watch_drbd(shared: Arc<Shared>) {
    shared.uses_drbd.notified().await;
    let publish = |reading, has_changed: &dyn Fn(&str) -> bool| {
        shared.state().drbd = reading;
        let is_affected = |it: &Operation| drbd::monitored_by(it).is_some_and(has_changed);
        shared.change(|schedule, now| schedule.expedite(is_affected, now));
    };
    drbd::Follower { environment: shared.around.environment() }.run(publish).await;
}

/// Nothing of a resource is run while an agent of an earlier executor still changes it.
fn hold_leftovers(shared: &Shared) -> Vec<Leftover> {
    let Some(directory) = &shared.in_flight else { return Vec::new() };
    if let Err(error) = std::fs::create_dir_all(directory) {
        tracing::warn!(%error, path = %directory.display(), "cannot record which agents are running");
    }
    let leftovers: Vec<Leftover> = leftover::find(directory).collect();
    for left in &leftovers {
        tracing::info!(resource = left.resource, "waiting for an agent of an earlier daemon");
        shared.state().schedule.hold(&left.resource);
    }
    leftovers
}

fn await_leftover(shared: &Arc<Shared>, left: Leftover) {
    let shared = Arc::clone(shared);
    tokio::spawn(async move {
        let resource = left.resource.clone();
        if let Some(failure) = left.end().await {
            shared.failures().inherit(resource.clone(), failure);
        }
        shared.change(|schedule, now| schedule.release(&resource, now));
    });
}

/// How long a result waits for meta-data that takes longer than the operation.
const DESCRIBE_WAIT: Duration = Duration::from_secs(2);

/// A run, and what the agent says of itself.
async fn perform_described(
    shared: &Shared,
    call: CallId,
    operation: &Operation,
    aborted: watch::Receiver<Abort>,
) -> RunEnd {
    // This runs no agent, so it also works after the agent was uninstalled.
    if operation.agent.class == "stonith" && operation.action == "stop" {
        shared.state().devices.remove(&operation.resource);
        return calls::immediate(ExecutionStatus::Done, ExitCode::OK, String::new());
    }
    if let Some(owner) = operation.params.get(ID_USED_BY) {
        return calls::id_is_used(operation, owner);
    }
    let Operation { agent: name, resource, action, implementation: demanded, .. } = operation;
    let (agent, implementation) = match shared.catalog.resolve_as(name, *demanded) {
        Ok(found) => found,
        Err(error) => return calls::no_agent(&error),
    };
    if action == "start" && implementation == Some(Implementation::BuiltIn) {
        tracing::info!("{resource} is started by the built-in substitute for {name}");
    }
    RunEnd { implementation, ..perform_with(shared, &agent, call, operation, aborted).await }
}

/// As [`perform_described`], with the agent that was found.
async fn perform_with(
    shared: &Shared,
    agent: &Agent,
    call: CallId,
    operation: &Operation,
    aborted: watch::Receiver<Abort>,
) -> RunEnd {
    let described = !matches!(&*operation.action, "stop" | "notify" | "migrate_to" | "meta-data");
    if !shared.describe || !described {
        return perform(shared, agent, call, operation, aborted).await;
    }
    let known = shared.metadata.known(agent, &operation.agent);
    if known.is_some() && operation.action != "reload-agent" {
        return RunEnd {
            metadata: known,
            ..perform(shared, agent, call, operation, aborted).await
        };
    }
    // Once an agent. In a place of its own, for it would make the future of every run larger.
    Box::pin(describe(shared, agent, call, operation, aborted)).await
}

/// A run, and beside it the question what the agent says of itself.
async fn describe(
    shared: &Shared,
    agent: &Agent,
    call: CallId,
    operation: &Operation,
    aborted: watch::Receiver<Abort>,
) -> RunEnd {
    let ask = async { shared.metadata.get(agent, &shared.around, &operation.agent).await.ok() };
    if operation.action == "reload-agent" {
        // Agents from before OCF 1.1 have another word for it.
        let metadata = ask.await;
        let action = metadata.as_ref().and_then(|m| m.reload_action()).unwrap_or("reload-agent");
        let reload = Operation { action: action.to_owned(), ..operation.clone() };
        return RunEnd { metadata, ..perform(shared, agent, call, &reload, aborted).await };
    }
    tokio::pin!(ask);
    let run = perform(shared, agent, call, operation, aborted);
    tokio::pin!(run);
    tokio::select! {
        end = &mut run => {
            let metadata = tokio::time::timeout(DESCRIBE_WAIT, ask).await.ok().flatten();
            RunEnd { metadata, ..end }
        }
        metadata = &mut ask => RunEnd { metadata, ..run.await },
    }
}

/// One run of one operation.
async fn perform(
    shared: &Shared,
    agent: &Agent,
    call: CallId,
    operation: &Operation,
    abort: watch::Receiver<Abort>,
) -> RunEnd {
    if agent.built_in
        && operation.action == "notify"
        && drbd::is_needless(&shared.state().drbd, &operation.params)
    {
        return calls::immediate(ExecutionStatus::Done, ExitCode::OK, String::new());
    }
    let device = agent.interface.is_of_device();
    if device && let Some(end) = shared.device_state(operation) {
        return end;
    }
    let mut end = if agent.interface == Interface::Systemd {
        let unit = agent.program.to_string_lossy().into_owned();
        // Large beside the run of a program.
        Box::pin(ask_systemd(shared, &unit, operation, abort)).await
    } else if is_recurring_monitor(operation) && shared.catalog.stays(agent) {
        Box::pin(ask_resident(shared, agent, call, operation, abort)).await
    } else {
        let completed = match agent.interface {
            Interface::Fence => {
                Box::pin(crate::fencing::with_our_programs(shared, operation)).await
            }
            _ => None,
        };
        let program = match shared.program(agent, call, completed.as_ref().unwrap_or(operation)) {
            Ok(program) => program,
            Err(end) => return end,
        };
        match device {
            true => Box::pin(ask_device(shared, agent.interface, operation, &program, abort)).await,
            false => run(shared, agent.interface, operation, &program, abort).await,
        }
    };
    // Only the reason of an agent that has run to its end is its own text.
    let is_own_text = end.status == ExecutionStatus::Done && !end.exit_reason.is_empty();
    if is_own_text && secrets::are_in(&operation.params) {
        end.exit_reason = secrets::mask(&end.exit_reason, &shared.secrets, operation);
    }
    if is_recurring_monitor(operation) {
        let mask = |text: &str| secrets::mask(text, &shared.secrets, operation);
        end.conditions = match agent.interface {
            Interface::Systemd if end.exit == ExitCode::OK => {
                shared.systemd.condition(&agent.program.to_string_lossy()).into_iter().collect()
            }
            _ => crate::output::conditions(&end.stderr, mask).into(),
        };
    }
    // Other agents log for themselves, and a recurring operation would repeat its warnings.
    if agent.built_in && operation.interval.is_zero() {
        for warning in crate::output::warnings(&end.stderr) {
            tracing::warn!("{} {}: {warning}", operation.action, operation.resource);
        }
    }
    if device && operation.action == "start" && end.exit == ExitCode::OK {
        shared.state().devices.insert(operation.resource.clone());
    }
    end
}

async fn run(
    shared: &Shared,
    interface: Interface,
    operation: &Operation,
    program: &Program,
    abort: watch::Receiver<Abort>,
) -> RunEnd {
    let changes = schedule::changes_state(&operation.action);
    let note = shared.in_flight.as_deref().filter(|_| changes);
    let note =
        note.and_then(|directory| Note::new(directory, &operation.resource, &operation.action));
    let limits = Limits { note, ..shared.limits(calls::effective_timeout(operation)) };
    let mut finished = process::run(program, &limits, abort).await;
    shared.state().unstarted.adjust(operation, &mut finished.ending);
    let end = calls::outcome(interface, operation, finished);
    shared.failures().conclude(operation, limits.note, end)
}

fn is_recurring_monitor(operation: &Operation) -> bool {
    operation.action == "monitor" && !operation.interval.is_zero()
}

/// One run of a recurring monitor by an agent that stays for the next one.
async fn ask_resident(
    shared: &Shared,
    agent: &Agent,
    call: CallId,
    operation: &Operation,
    abort: watch::Receiver<Abort>,
) -> RunEnd {
    let command = match shared.command(agent, operation) {
        Ok(command) => command,
        Err(end) => return end,
    };
    let limits = shared.limits(calls::effective_timeout(operation));
    let waiting = shared.state().residents.remove(&call);
    let (finished, resident) = Resident::run(waiting, command, &limits, abort).await;
    shared.state().residents.extend(resident.map(|resident| (call, resident)));
    calls::outcome(agent.interface, operation, finished)
}

/// Looks whether a fencing device can be used.
async fn ask_device(
    shared: &Shared,
    interface: Interface,
    operation: &Operation,
    program: &Program,
    abort: watch::Receiver<Abort>,
) -> RunEnd {
    let question = Question {
        device: &operation.resource,
        params: &operation.params,
        action: "monitor",
        target: None,
        program,
        timeout: calls::effective_timeout(operation),
        purpose: Purpose::Check,
    };
    let answer = question.put(shared.sessions(), |left| shared.limits(left), abort).await;
    calls::outcome(interface, operation, answer.finished)
}

/// One operation on a unit, within the time and until it is taken back.
async fn ask_systemd(
    shared: &Shared,
    unit: &str,
    operation: &Operation,
    mut abort: watch::Receiver<Abort>,
) -> RunEnd {
    let started = Instant::now();
    let limit = calls::effective_timeout(operation);
    let mut end = tokio::select! {
        (status, exit, reason) = shared.systemd.perform(unit, operation, started + limit) => {
            calls::immediate(status, exit, reason)
        }
        _ = process::ordered(&mut abort) => {
            calls::immediate(ExecutionStatus::Cancelled, ExitCode::ERROR, String::new())
        }
        () = sleep_until(started + limit) => {
            let reason = format!("{} of {unit} did not end within {limit:?}", operation.action);
            calls::immediate(ExecutionStatus::Timeout, ExitCode::ERROR, reason)
        }
    };
    end.exec_time = started.elapsed();
    end
}

impl Shared {
    /// A device is "running" where it was started: only start and a monitor of a started one ask
    /// the device itself (as Pacemaker's executor).
    fn device_state(&self, operation: &Operation) -> Option<RunEnd> {
        let state = self.state();
        let done = |exit| Some(calls::immediate(ExecutionStatus::Done, exit, String::new()));
        match operation.action.as_str() {
            "start" => None,
            "monitor" if state.devices.contains(&operation.resource) => None,
            // It was started under another ID, or the monitor would not have been ordered.
            "monitor" if !operation.interval.is_zero() => None,
            "monitor" => done(ExitCode::NOT_RUNNING),
            _ => done(ExitCode::UNIMPLEMENTED),
        }
    }
}
