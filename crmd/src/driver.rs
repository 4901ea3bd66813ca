//! The main loop. One task owns the controller, feeds it inputs and performs its effects.
//!
//! Each duty is a part with private state. [`Driver::next_input`] lists the sources of input by priority, and
//! [`Driver::perform`] routes each effect to its part. Work that may block runs in the [`background`].

mod alarm;
mod background;
mod batching;
mod clients;
mod conditions;
mod configuration;
mod disk;
mod disk_probe;
mod drbd;
mod events;
mod fencer;
mod group;
mod lone_writers;
mod machine;
mod node_queries;
mod observer;
mod output;
mod planner;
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

use crate::clock;
use crate::executor::Executor;
use crate::executor::remote::Remotes;
use crate::history_fetch::HistoryFetch;
use crate::running::Running;
use crate::scores::ScoreFile;
use alarm::Alarm;
use background::Completion;
pub use background::{Background, Completions};
pub use clients::Clients;
pub use configuration::Configuration;
pub use disk::Disk;
pub use disk_probe::DiskProbe;
pub use events::{Beginning, EventLog};
pub use fencer::Fencer;
pub use group::Group;
use group::GroupInput;
pub use lone_writers::LoneWriters;
pub use node_queries::NodeQueries;
pub use observer::Observer;
pub use output::AgentOutput;
pub use planner::Planner;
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
    /// Finds out whether that works.
    pub disk_probe: DiskProbe,
    /// The runtime files from which the next daemon adopts running resources.
    pub running: Running,
    /// The runtime file from which agents read their promotion scores.
    pub scores: ScoreFile,
    /// The runtime file from which the DRBD agent learns that its copy misses writes.
    pub lone_writers: LoneWriters,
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
    /// What failed agents and units have printed.
    pub output: AgentOutput,
    /// Readiness checks, notifications and the archive of incidents.
    pub observer: Observer,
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
    /// The problems of this machine that the controller knows of.
    troubles: Vec<Trouble>,
    late_plan: Option<Trouble>,
}

/// Runs until the daemon has left the cluster or cannot continue. `cib_directory` receives the final checkpoint.
pub async fn run(controller: Controller, parts: Parts, cib_directory: PathBuf) -> End {
    let (started, alarm) = (Instant::now(), Alarm::new());
    let mut driver = Driver {
        controller,
        parts,
        started,
        alarm,
        fatal: None,
        troubles: Vec::new(),
        late_plan: None,
    };
    let end = loop {
        let step = match driver.next_input().await {
            Ok(Some(input)) => driver.step(input),
            Ok(None) => Ok(()),
            Err(end) => Err(end),
        };
        if let Err(end) = step {
            break end;
        }
    };
    driver.parts.events.record_end(&end);
    if end == End::Clean {
        driver.parts.disk.checkpoint(cib_directory).await;
    }
    end
}

impl Driver {
    /// Waits until something happens. Returns `None` if that does not concern the controller.
    async fn next_input(&mut self) -> Result<Option<Input>, End> {
        let held = self.parts.clients.held_until(self.started.elapsed());
        let wake = self.controller.wake_at().into_iter().chain(held).min();
        self.alarm.set(wake.map(|at| self.started + at));
        let Parts { group, results, remotes, disk, completions, clients, supervision, .. } =
            &mut self.parts;
        let (heartbeat, notices) = supervision.split();
        Ok(tokio::select! {
            biased;
            // These two come first, so that a busy loop is not mistaken for a hung disk or a hung daemon.
            Some(stored) = disk.next_report() => Some(stored),
            () = heartbeat.next_second() => self.every_second()?,
            input = group.next() => return self.on_group(input),
            Some(result) = results.recv() => Some(Input::Operation(Box::new(result))),
            Some(completion) = completions.recv() => {
                // A client that has repaired something must not find the problem after its answer.
                self.report_troubles()?;
                self.on_completion(completion)?
            }
            Some(input) = remotes.recv() => Some(input),
            Some(request) = clients.recv(), if held.is_none() => {
                self.parts.clients.accept(request, self.parts.group.engine(), self.started.elapsed())
            }
            notice = notices.next() => Some(match notice {
                SupervisionInput::Stop => Input::Stop,
                SupervisionInput::Watchdog(watchdog) => {
                    self.parts.group.engine().set_watchdog(watchdog.armed);
                    Input::Watchdog(watchdog)
                }
                SupervisionInput::Stalled(stall) => Input::Share(Box::new(self.parts.events.stalled(stall))),
            }),
            () = self.alarm.rings() => Some(Input::Tick),
        })
    }

    /// Hands one batch of inputs to the controller, and performs the effects.
    fn step(&mut self, first: Input) -> Result<(), End> {
        let now = Now { mono: self.started.elapsed(), wall_ms: clock::wall_ms() };
        let inputs = self.batch(first);
        for effect in self.controller.handle_all(now, inputs) {
            self.perform(effect);
        }
        self.flush();
        let is_view_withheld = self.parts.group.engine().withholds_view();
        self.parts.supervision.set_health(self.controller.health_with(is_view_withheld));
        if let Some(reason) = self.fatal.take() {
            return Err(End::Failed(reason));
        }
        if self.parts.group.is_overloaded() {
            return Err(End::Failed(
                "too many messages are waiting to be sent to the cluster".into(),
            ));
        }
        Ok(())
    }

    /// Adds already queued inputs of the same kind, so that their consequences are evaluated once.
    fn batch(&mut self, first: Input) -> Vec<Input> {
        let Parts { group, clients, results, remotes, .. } = &mut self.parts;
        let mut inputs = vec![first];
        while inputs.len() < MAX_BATCH {
            let next = match inputs.last() {
                Some(Input::Message { .. }) => {
                    group.try_message().map(|(from, data)| Input::Message { from, data })
                }
                Some(Input::Client { .. }) => clients.try_recv().and_then(|request| {
                    clients.accept(request, group.engine(), self.started.elapsed())
                }),
                Some(Input::Operation(_)) => {
                    results.try_recv().ok().map(|result| Input::Operation(Box::new(result)))
                }
                Some(Input::Remote { .. }) => remotes.try_recv(),
                _ => None,
            };
            let Some(next) = next else { break };
            inputs.push(next);
        }
        inputs
    }

    fn every_second(&mut self) -> Result<Option<Input>, End> {
        self.parts.scores.follow(self.controller.replica().cib());
        self.parts.lone_writers.every_second(&self.controller);
        self.parts.configuration.poll_peers();
        if let Some(error) = self.parts.disk_probe.every_second() {
            self.step(Input::Stored(Err(error)))?;
        }
        let offset = crm_core::rules::Moment::now().offset;
        if offset != self.controller.utc_offset_s() {
            self.step(Input::UtcOffset(offset))?;
        }
        self.late_plan = self.parts.planner.every_second();
        self.report_troubles()?;
        let Parts { events, observer, .. } = &mut self.parts;
        events.save_ledger(self.controller.observations().ledger());
        if let Some(news) =
            observer.every_second(&self.controller, events.alert_failures(), self.started.elapsed())
        {
            self.step(news)?;
        }
        Ok(machine::load().map(|(percent, cores)| Input::Load { percent, cores }))
    }

    fn report_troubles(&mut self) -> Result<(), End> {
        let Parts { configuration, disk_probe, executor, .. } = &self.parts;
        let mut troubles = configuration.troubles();
        troubles.extend(disk_probe.trouble(&self.controller.local_name()));
        troubles.extend(self.parts.disk.trouble(&self.controller.local_name()));
        troubles.extend(self.late_plan.clone());
        troubles.extend(violations::trouble(&self.controller.local_name()));
        troubles.extend(conditions::troubles(&self.controller.local_name(), executor.conditions()));
        if troubles != self.troubles {
            self.troubles.clone_from(&troubles);
            self.step(Input::Troubles(troubles))?;
        }
        Ok(())
    }

    fn on_group(&mut self, input: GroupInput) -> Result<Option<Input>, End> {
        Ok(match input {
            GroupInput::Event(Event::View(view)) => {
                self.parts.configuration.set_quorate(view.quorate);
                if view.quorate {
                    self.parts.running.stamp_quorum();
                    self.parts.observer.on_quorum();
                }
                self.parts.fetch.on_view(&view);
                self.controller.set_external_timeout(self.parts.group.engine().external_timeout());
                self.controller.set_unplugged(self.parts.group.engine().is_unplugged());
                Some(Input::View(view))
            }
            GroupInput::Event(Event::Message { from, data }) => Some(Input::Message { from, data }),
            GroupInput::Event(Event::Gap) => Some(Input::Gap),
            GroupInput::Event(Event::Silence(silence)) => {
                self.parts.fetch.on_silence(&silence);
                Some(Input::Silence(silence))
            }
            GroupInput::Event(Event::Counts(list)) => {
                self.parts.configuration.list_in_force(list);
                None
            }
            GroupInput::Event(Event::Failed(reason)) => return Err(End::Failed(reason)),
            GroupInput::Device(report) => {
                self.parts.observer.on_witness(&report);
                self.controller.device_says(report);
                None
            }
            GroupInput::Sent => None,
            GroupInput::Left => return Err(End::Clean),
        })
    }

    fn on_completion(&mut self, completion: Completion) -> Result<Option<Input>, End> {
        let Parts { configuration, events, observer, .. } = &mut self.parts;
        Ok(match completion {
            Completion::Input(input) => Some(input),
            Completion::ConfigRead(reply, read) => {
                Some(Input::Found(Box::new(configuration.reload(reply, *read))))
            }
            Completion::NodeListPrepared(prepared) => {
                match *prepared {
                    Ok(prepared) => {
                        self.controller.follow_conf(&prepared.conf);
                        configuration.apply_node_list(prepared);
                    }
                    Err(why) => events.membership_failure(&format!(
                        "the new node list cannot be applied here: {why}"
                    )),
                }
                None
            }
            Completion::NodeListWritten(list, outcome) => {
                if let Err(why) = outcome {
                    events.membership_failure(&format!("cluster.conf cannot be written: {why}"));
                }
                Some(Input::Counts(list))
            }
            Completion::NewerNodeList(conf) => {
                configuration.peer_has_list(conf.list);
                Some(Input::News(conf))
            }
            Completion::Requested(duty, reply) => {
                observer.request(duty, reply, &self.controller, self.started.elapsed());
                None
            }
            Completion::Observed(result) => {
                let inputs = observer.on_result(*result, &self.controller, self.started.elapsed());
                inputs.into_iter().try_for_each(|input| self.step(input))?;
                None
            }
        })
    }

    fn perform(&mut self, effect: Effect) {
        let (parts, controller) = (&mut self.parts, &self.controller);
        match effect {
            Effect::Send(message) => parts.group.queue(message),
            Effect::DeclareDead(node) => parts.group.engine().declare_dead(node),
            Effect::PresumeDead(node) => parts.group.engine().presume_dead(node),
            Effect::StopWaiting => parts.group.engine().stop_waiting(),
            Effect::ContinueWithout(nodes) => parts.group.engine().continue_without(nodes),
            Effect::SetTakeover(takeover) => parts.group.engine().set_takeover(takeover),
            Effect::YieldVote(yields) => parts.group.yield_vote(yields),
            Effect::SetNodes(list) => parts.configuration.prepare_node_list(list),

            Effect::Execute(operation) => parts
                .executor
                .execute(drbd::with_fenced_nodes(*operation, self.controller.replica().cib())),
            Effect::Cancel { resource, action, interval } => {
                parts.executor.cancel(&resource, &action, interval);
            }
            Effect::CancelAll { resource } => parts.executor.cancel_recurring(&resource),
            Effect::EndStarts => parts.executor.abort_starts(),
            Effect::Remote { node, command } => parts.remotes.perform(node, command),
            Effect::Fence(task) => parts.fencer.start(task),
            Effect::CancelFence(job) => parts.fencer.cancel(job),
            Effect::KillFence(job) => parts.fencer.kill(job),
            Effect::EndFenceDelay(job) => parts.fencer.end_delay(job),
            Effect::QueryPower(query) => parts.fencer.query(*query),

            Effect::Plan { generation, cib, now_s } => parts.planner.start(generation, cib, now_s),
            Effect::KeepInput { generation, series, number } => {
                if let Some((cib, now_s)) = parts.planner.take_input(generation) {
                    parts.events.save_scheduler_input(series, number, now_s, cib);
                }
            }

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
            // The runtime directory is normally in memory, so these need no thread.
            Effect::RecordRun(run) => parts.running.record(run),
            Effect::KeepRunning { resource, service } => {
                parts.running.keep(&resource, service.as_ref())
            }
            Effect::Save { name, text } => parts.running.save(name, text.as_deref()),

            Effect::Reply(id, mut reply) => {
                if let Reply::State(state) = &mut reply {
                    parts.add_status(state);
                }
                parts.clients.reply(id, reply, self.started.elapsed());
            }
            Effect::LookUp { to, inquiry } => {
                parts.queries.start(to, inquiry, controller, parts.configuration.keys());
            }

            Effect::Event(event) => {
                parts.observer.on_event(&event, self.started.elapsed());
                parts.events.record(*event);
            }
            Effect::LogOutput { result, event } => parts.output.collect(*result, event),
            Effect::Alert(news) => parts.events.alert(controller.replica().cib(), &news),
            Effect::Warn(text) => tracing::warn!("{text}"),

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
        }
        self.parts.disk.flush();
    }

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
