//! The main loop. One task owns the controller, feeds it inputs and performs its effects.
//!
//! The controller does no I/O. Each kind of I/O belongs to one of the [`Parts`], which has private state. A *step*
//! hands the controller one batch of inputs and performs the resulting effects.
//!
//! [`Driver::next_input`] lists the sources of input by priority, and [`Driver::perform`] routes each effect to its
//! part. Work that may block runs in the [`background`].
//!
//! - The *supervisor* is the parent process. It gets this loop's heartbeats, and feeds the watchdog.
//! - The *observer* is a child process for readiness checks and notifications. Its *ledger* is its state between runs.
//! - A *trouble* is a problem that `crm status` shows. The parts find those of this machine, and the controller
//!   publishes them.
//! - The *replica* is this node's copy of the CIB.
//! - A node list is *in force* once the ring counts votes by it; see [`crate::nodelist`].

mod alarm;
mod background;
mod batching;
mod checks;
mod clients;
mod conditions;
mod configuration;
mod disk;
mod disk_probe;
mod drbd;
mod events;
mod fence_state;
mod fencer;
mod group;
mod machine;
mod node_queries;
mod observer;
mod output;
mod planner;
mod recording;
mod refusal;
mod supervision;
mod violations;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_api::trouble::Trouble;
use crm_lrm::operation::OperationResult;
use crm_messaging::group::Event;
use crmd_core::controller::{Controller, Effect, Input, Now, Reply};
use crmd_core::storage::Job;
use tokio::sync::mpsc;

use crate::adopt::CibCopy;
use crate::clock;
use crate::executor::Executor;
use crate::executor::remote::Remotes;
use crate::history_fetch::HistoryFetch;
use crate::running::Running;
use crate::scores::ScoreFile;
use alarm::Alarm;
use background::Completion;
pub use background::{Background, Completions};
pub use checks::Checks;
pub use clients::Clients;
pub use configuration::Configuration;
pub use disk::Disk;
pub use disk_probe::DiskProbe;
pub use events::{Beginning, EventLog};
pub use fence_state::FenceStateFile;
pub use fencer::Fencer;
pub use group::Group;
use group::GroupInput;
pub use node_queries::NodeQueries;
pub use observer::Observer;
pub use output::AgentOutput;
pub use planner::Planner;
pub use recording::Recording;
pub use supervision::Supervision;
use supervision::SupervisionInput;

/// The most inputs that the controller handles as one batch.
const MAX_BATCH: usize = 256;

/// How the daemon ended.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// It left the cluster in an orderly way.
    Clean,
    /// It could not continue, for this reason.
    Failed(String),
}

/// Everything that the controller is connected to.
pub struct Parts {
    /// The group communication engine.
    pub group: Group,
    /// Where resource operations run.
    pub executor: Box<dyn Executor>,
    /// The results of those operations.
    pub results: mpsc::Receiver<OperationResult>,
    /// The links to remote and guest nodes.
    pub remotes: Remotes,
    /// Runs fence agents.
    pub fencer: Fencer,
    /// Runs the scheduler.
    pub planner: Planner,
    /// Persistent storage.
    pub disk: Disk,
    /// The copy of the configuration for pcs. A daemon with files in places of its own keeps none.
    pub cib_copy: Option<CibCopy>,
    /// The file that records which fence devices are proved, and which nodes have to be powered on.
    pub fence_state: FenceStateFile,
    /// Tests whether the disk can be written to.
    pub disk_probe: DiskProbe,
    /// The runtime files from which the next daemon adopts running resources.
    pub running: Running,
    /// The runtime file from which agents read their promotion scores.
    pub scores: ScoreFile,
    /// Requests of local clients.
    pub clients: Clients,
    /// Requests of other members about this machine.
    pub queries: NodeQueries,
    /// cluster.conf, the node list and the cluster key.
    pub configuration: Configuration,
    /// The event history, its watchers and alert agents.
    pub events: EventLog,
    /// Fetches the events of members that have joined.
    pub fetch: HistoryFetch,
    /// Collects the output of failed agents and units.
    pub output: AgentOutput,
    /// Readiness checks, notifications and the archive of incidents.
    pub observer: Observer,
    /// Asks the services whether they serve, and watches the carriers of their addresses.
    pub checks: Checks,
    /// The record of the services' states.
    pub recording: Recording,
    /// The supervisor process and signals.
    pub supervision: Supervision,
    /// Results of background work.
    pub completions: Completions,
}

struct Driver {
    controller: Controller,
    parts: Parts,
    /// The origin of the controller's monotonic time.
    started: Instant,
    alarm: Alarm,
    /// Set when the controller has decided to exit at once.
    fatal: Option<String>,
    /// The problems of this machine, as last reported to the controller.
    troubles: Vec<Trouble>,
    /// Set while a run of the scheduler is overdue.
    late_plan: Option<Trouble>,
}

/// Runs until the daemon has left the cluster or cannot continue. `cib_directory` receives the final checkpoint.
pub async fn run(controller: Controller, parts: Parts, cib_directory: PathBuf) -> End {
    let mut driver = Driver {
        controller,
        parts,
        started: Instant::now(),
        alarm: Alarm::new(),
        fatal: None,
        troubles: Vec::new(),
        late_plan: None,
    };

    let end = loop {
        if let Err(end) = driver.handle_next_input().await {
            break end;
        }
    };

    driver.parts.events.record_end(&end);
    if end == End::Clean {
        driver.parts.disk.checkpoint(cib_directory).await;
    }
    end
}

// In these methods, `Err(End)` ends the main loop. That includes an orderly exit.
impl Driver {
    /// One iteration of the main loop.
    async fn handle_next_input(&mut self) -> Result<(), End> {
        if let Some(input) = self.next_input().await? {
            self.step(input)?;
        }
        Ok(())
    }

    /// Waits until something happens. Returns `None` if that does not concern the controller.
    async fn next_input(&mut self) -> Result<Option<Input>, End> {
        // Wake up for the controller's next timer, or when client requests are no longer held back for group commit.
        let clients_held_until = self.parts.clients.held_until(self.started.elapsed());
        let wake_at = self.controller.wake_at().into_iter().chain(clients_held_until).min();
        self.alarm.set(wake_at.map(|offset| self.started + offset));

        let Parts {
            group, results, remotes, disk, completions, clients, supervision, checks, ..
        } = &mut self.parts;
        let (heartbeat, notices) = supervision.split();
        let input = tokio::select! {
            biased;
            // These two come first, so that a busy loop is not mistaken for a hung disk or a hung daemon.
            Some(stored) = disk.next_report() => Some(stored),
            () = heartbeat.next_second() => self.every_second()?,
            input = group.next() => return self.on_group(input),
            Some(result) = results.recv() => Some(Input::Operation(Box::new(result))),
            Some(completion) = completions.recv() => {
                // Update the problems first: a client that has repaired one must not see it again after the reply.
                self.report_troubles()?;
                self.on_completion(completion)?
            }
            Some(has_changed) = checks.next_result() => self.on_check_result(has_changed)?,
            Some(input) = remotes.recv() => Some(input),
            Some(request) = clients.recv(), if clients_held_until.is_none() => {
                self.parts.clients.accept(request, self.parts.group.engine(), self.started.elapsed())
            }
            notice = notices.next() => Some(self.on_supervision(notice)),
            () = self.alarm.rings() => Some(Input::Tick),
        };
        Ok(input)
    }

    /// Hands one batch of inputs to the controller, and performs the effects.
    fn step(&mut self, first: Input) -> Result<(), End> {
        let now = Now { mono: self.started.elapsed(), wall_ms: clock::wall_ms() };
        let inputs = self.batch(first);
        for effect in self.controller.handle_all(now, inputs) {
            self.perform(effect);
        }
        self.flush();
        self.parts.recording.advance(&self.controller, self.started.elapsed());

        // The engine may hold a new view back until the watchdogs of absent nodes have expired. The controller cannot
        // know that, but the health that the supervisor gets depends on it.
        let is_view_withheld = self.parts.group.engine().withholds_view();
        self.parts.supervision.set_health(self.controller.health_with(is_view_withheld));

        if let Some(reason) = self.fatal.take() {
            return Err(End::Failed(reason));
        }
        if self.parts.group.is_overloaded() {
            let reason = "too many messages are waiting to be sent to the cluster";
            return Err(End::Failed(reason.into()));
        }
        Ok(())
    }

    /// Adds already queued inputs of the same kind, so that their consequences are evaluated once.
    fn batch(&mut self, first: Input) -> Vec<Input> {
        let mut inputs = vec![first];
        while inputs.len() < MAX_BATCH
            && let Some(previous) = inputs.last()
            && let Some(next) = self.queued_input_like(previous)
        {
            inputs.push(next);
        }
        inputs
    }

    /// Takes an input that is already waiting at the source of `previous`, if inputs of that kind are batched.
    fn queued_input_like(&mut self, previous: &Input) -> Option<Input> {
        let Parts { group, clients, results, remotes, .. } = &mut self.parts;
        match previous {
            Input::Message { .. } => {
                let (from, data) = group.try_message()?;
                Some(Input::Message { from, data })
            }
            Input::Client { .. } => {
                let request = clients.try_recv()?;
                clients.accept(request, group.engine(), self.started.elapsed())
            }
            Input::Operation(_) => {
                let result = results.try_recv().ok()?;
                Some(Input::Operation(Box::new(result)))
            }
            Input::Remote { .. } => remotes.try_recv(),
            _ => None,
        }
    }

    /// Does the periodic work of the parts. Returns the machine's load, if it is known, as the next input.
    fn every_second(&mut self) -> Result<Option<Input>, End> {
        // Keep the runtime file for agents up to date, and ask for a newer node list if quorum has long been missing.
        self.parts.scores.follow(self.controller.replica().cib());
        self.parts.configuration.poll_peers();

        // A failed test of the disk counts as a failed write.
        if let Some(error) = self.parts.disk_probe.every_second() {
            self.step(Input::Stored(Err(error)))?;
        }

        // The controller has no clock, so it is notified when the time zone's offset changes.
        let utc_offset_s = crm_core::rules::Moment::now().offset;
        if utc_offset_s != self.controller.utc_offset_s() {
            self.step(Input::UtcOffset(utc_offset_s))?;
        }

        self.parts.recording.every_second();
        self.parts.recording.advance(&self.controller, self.started.elapsed());

        self.late_plan = self.parts.planner.every_second();
        self.parts.checks.every_second(&self.controller);
        self.report_troubles()?;
        if let Some(answers) = self.parts.checks.answers() {
            self.step(Input::Answers(answers))?;
        }

        let Parts { events, observer, group, checks, .. } = &mut self.parts;
        if checks.take_regained_carrier() {
            observer.repeat_readiness(self.started.elapsed());
        }
        events.save_ledger(self.controller.observations().ledger());
        // A refused copy must not send alarms about the services of the real cluster.
        if !group.engine().is_refused()
            && let Some(input) = observer.every_second(
                &self.controller,
                events.alert_failures(),
                self.started.elapsed(),
            )
        {
            self.step(input)?;
        }

        Ok(machine::load().map(|(percent, cores)| Input::Load { percent, cores }))
    }

    /// Collects the problems of this machine from the parts, and reports them to the controller if they have changed.
    fn report_troubles(&mut self) -> Result<(), End> {
        let Parts { configuration, disk, disk_probe, executor, checks, .. } = &self.parts;
        let node = self.controller.local_name();

        let mut troubles = configuration.troubles(&node);
        troubles.extend(disk_probe.trouble(&node));
        troubles.extend(disk.trouble(&node));
        troubles.extend(self.parts.cib_copy.as_ref().and_then(CibCopy::trouble));
        troubles.extend(self.late_plan.clone());
        troubles.extend(violations::trouble(&node));

        let mut found = checks.conditions();
        found.extend(executor.conditions().into_iter().map(conditions::Found::from));
        troubles.extend(conditions::troubles(&node, found));

        if troubles != self.troubles {
            self.troubles.clone_from(&troubles);
            self.step(Input::Troubles(troubles))?;
        }
        Ok(())
    }

    /// Publishes what a check has found, without waiting for the next second.
    fn on_check_result(&mut self, has_changed: bool) -> Result<Option<Input>, End> {
        if !has_changed {
            return Ok(None);
        }

        for lapse in self.parts.checks.take_lapses(&self.controller.local_name()) {
            self.step(Input::Share(Box::new(lapse)))?;
        }

        self.report_troubles()?;
        Ok(self.parts.checks.answers().map(Input::Answers))
    }

    /// Translates a signal or a notice from the supervisor into an input.
    fn on_supervision(&mut self, notice: SupervisionInput) -> Input {
        match notice {
            SupervisionInput::Stop => Input::Stop,
            SupervisionInput::Watchdog(watchdog) => {
                self.parts.group.engine().set_watchdog(watchdog.armed);
                Input::Watchdog(watchdog)
            }
            SupervisionInput::Stalled(stall) => {
                let event = self.parts.events.stalled(stall);
                // The controller logs the stall, and broadcasts it to the other members.
                Input::Share(Box::new(event))
            }
        }
    }

    /// Handles activity of the group communication engine. Returns the input for the controller, if there is one.
    fn on_group(&mut self, input: GroupInput) -> Result<Option<Input>, End> {
        match input {
            GroupInput::Event(event) => self.on_group_event(event),
            // The state of the quorum device.
            GroupInput::Device(report) => {
                self.parts.observer.on_witness(&report);
                self.controller.set_quorum_device(report);
                Ok(None)
            }
            GroupInput::Sent => Ok(None),
            GroupInput::Left => Err(End::Clean),
        }
    }

    fn on_group_event(&mut self, event: Event) -> Result<Option<Input>, End> {
        match event {
            Event::View(view) => {
                self.parts.configuration.set_quorate(view.quorate);
                if view.quorate {
                    self.parts.running.stamp_quorum();
                    self.parts.observer.on_quorum();
                }
                self.parts.fetch.on_view(&view);

                let engine = self.parts.group.engine();
                self.controller.set_external_timeout(engine.external_timeout());
                self.controller.set_unplugged(engine.is_unplugged());
                Ok(Some(Input::View(view)))
            }
            Event::Message { from, data } => Ok(Some(Input::Message { from, data })),
            Event::Gap => Ok(Some(Input::Gap)),
            Event::Silence(silence) => {
                self.parts.fetch.on_silence(&silence);
                Ok(Some(Input::Silence(silence)))
            }
            Event::ListInForce(list) => {
                // The controller is notified after the write of cluster.conf; see `Completion::NodeListWritten`.
                self.parts.configuration.list_in_force(list);
                Ok(None)
            }
            Event::Failed(reason) => Err(End::Failed(reason)),
        }
    }

    /// Handles the result of background work. Returns the input for the controller, if there is one.
    fn on_completion(&mut self, completion: Completion) -> Result<Option<Input>, End> {
        let Parts { configuration, events, observer, .. } = &mut self.parts;
        let input = match completion {
            Completion::Input(input) => Some(input),
            // A member has asked this node to reload cluster.conf. The finding is the reply to that member.
            Completion::ConfigRead(reply, read) => {
                let finding = configuration.reload(reply, *read);
                Some(Input::Found(Box::new(finding)))
            }
            // The first step of a change of the node list has ended, so the ring can get the list.
            Completion::NodeListPrepared(outcome) => {
                match *outcome {
                    Ok(prepared) => {
                        self.controller.follow_conf(&prepared.conf);
                        configuration.apply_node_list(prepared);
                    }
                    Err(why) => {
                        let text = format!("the new node list cannot be applied here: {why}");
                        events.membership_failure(&text);
                    }
                }
                None
            }
            // The second step. The list is in force even if the file could not be written.
            Completion::NodeListWritten(list, outcome) => {
                if let Err(why) = outcome {
                    events.membership_failure(&format!("cluster.conf cannot be written: {why}"));
                }
                Some(Input::ListInForce(list))
            }
            // A peer's cluster.conf has a newer node list than this node's.
            Completion::NewerNodeList(conf) => {
                configuration.peer_has_list(conf.list);
                Some(Input::News(conf))
            }
            // A member has asked for a run of the observer, and waits for the reply.
            Completion::Requested(duty, reply) => {
                observer.request(duty, reply, &self.controller, self.started.elapsed());
                None
            }
            Completion::Observed(result) => {
                let inputs = observer.on_result(*result, &self.controller, self.started.elapsed());
                for input in inputs {
                    self.step(input)?;
                }
                None
            }
            Completion::Examined(examined) => {
                let now = self.started.elapsed();
                for input in self.parts.recording.on_examined(*examined, &self.controller, now) {
                    self.step(input)?;
                }
                self.parts.recording.on_shared(&self.controller, now);
                None
            }
        };
        Ok(input)
    }

    /// Routes an effect to the part that performs it.
    fn perform(&mut self, effect: Effect) {
        let parts = &mut self.parts;
        let controller = &self.controller;

        match effect {
            // Messages and membership.
            Effect::Send(message) => parts.group.queue(message),
            Effect::DeclareDead(node) => parts.group.engine().declare_dead(node),
            Effect::PresumeDead(node) => parts.group.engine().presume_dead(node),
            Effect::StopWaiting => parts.group.engine().stop_waiting(),
            Effect::ContinueWithout(nodes) => parts.group.engine().continue_without(nodes),
            Effect::SetTakeover(takeover) => parts.group.engine().set_takeover(takeover),
            Effect::YieldVote(yields) => parts.group.yield_vote(yields),
            Effect::SetNodes(list) => parts.configuration.prepare_node_list(list),

            // Resource agents and fence agents.
            Effect::Execute(operation) => {
                let operation = drbd::with_fenced_nodes(*operation, controller.replica().cib());
                parts.executor.execute(operation);
            }
            Effect::Cancel { resource, action, interval } => {
                parts.executor.cancel(&resource, &action, interval);
            }
            Effect::CancelAll { resource } => parts.executor.cancel_recurring(&resource),
            Effect::EndStarts => parts.executor.abort_starts(),
            Effect::Remote { node, command } => parts.remotes.perform(node, command),
            Effect::Fence(task) => parts.fencer.start(task),
            Effect::CancelFence(job) => parts.fencer.cancel(job),
            Effect::KillFence(job) => parts.fencer.kill(job),
            Effect::EndFenceDelay { job, is_off } => parts.fencer.end_delay(job, is_off),
            Effect::QueryPower(query) => parts.fencer.query(*query),

            // The scheduler.
            Effect::Plan { generation, mut cib, now_s } => {
                if parts.group.engine().is_refused() {
                    refusal::confine(&mut cib, &controller.local_name());
                }
                parts.planner.start(generation, cib, now_s);
            }
            Effect::KeepInput { generation, series, number } => {
                if let Some((cib, now_s)) = parts.planner.take_input(generation) {
                    parts.events.save_scheduler_input(series, number, now_s, cib);
                }
            }

            // Storage.
            Effect::Store(entry) => {
                parts.disk.queue(controller.replica(), |replica| Job::Append(entry, replica));
            }
            Effect::Snapshot => parts.disk.queue(controller.replica(), Job::Snapshot),
            Effect::Mark(mark, version) => {
                parts.disk.queue(controller.replica(), |replica| {
                    Job::Mark(Box::new(mark), version, replica)
                });
            }
            Effect::KeepSecret(secret) => parts.disk.store_secret(secret),
            Effect::KeepFenceState(state) => parts.fence_state.store(state),
            // The runtime directory is normally in memory, so these need no thread.
            Effect::RecordRun(run) => parts.running.record(run),
            Effect::KeepRunning { resource, service } => {
                parts.running.keep(&resource, service.as_ref())
            }
            Effect::Save { name, text } => parts.running.save(name, text.as_deref()),

            // Requests of clients and of other members.
            Effect::Reply(id, mut reply) => {
                match &mut reply {
                    Reply::State(state) => parts.add_status(state),
                    Reply::Observations(observations) => {
                        parts.recording.add_times(observations, &controller.coordinator_name());
                    }
                    _ => {}
                }
                parts.clients.reply(id, reply, self.started.elapsed());
            }
            Effect::LookUp { to, inquiry } => {
                parts.queries.start(to, inquiry, controller, parts.configuration.keys());
            }

            // Events, alerts and the log.
            Effect::Event(event) => {
                parts.observer.on_event(&event, self.started.elapsed());
                parts.recording.on_event(&event);
                parts.events.record(*event);
            }
            Effect::LogOutput { result, event } => parts.output.collect(*result, event),
            Effect::Alert(news) => parts.events.alert(controller.replica().cib(), &news),
            Effect::Warn(text) => tracing::warn!("{text}"),

            // Supervision and exit.
            Effect::Guard(instruction) => parts.supervision.instruct(instruction),
            Effect::GiveUp { reason, reboot } => {
                if reboot {
                    machine::reboot();
                }
                parts.executor.shut_down();
                self.fatal = Some(reason);
            }
            Effect::Leave => self.leave(self.controller.back_within()),
        }
    }

    /// Submits the messages and writes of one step. The engine's and the disk's threads are woken once, so messages
    /// share packets and commits share an `fdatasync`.
    fn flush(&mut self) {
        self.parts.group.flush();
        if let Some(replica) = self.parts.disk.pending_replica() {
            self.parts.clients.update_socket_mode(replica.cib());
            if let Some(copy) = &self.parts.cib_copy {
                copy.follow(replica);
            }
        }
        self.parts.disk.flush();
    }

    /// Begins an orderly exit. The loop continues until [`GroupInput::Left`] arrives. `back_within` is set for a
    /// restart.
    fn leave(&mut self, back_within: Option<Duration>) {
        self.flush();
        self.parts.supervision.announce_exit(back_within);
        self.parts.executor.shut_down();
        self.parts.remotes.shut_down();
        self.parts.group.leave();
    }
}

impl Parts {
    /// Adds what the controller does not know to a status reply.
    fn add_status(&self, state: &mut StateReply) {
        self.group.engine().add_status(state);
        self.configuration.add_status(state);
    }
}
