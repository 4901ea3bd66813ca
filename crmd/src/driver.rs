//! Drives the controller: one task owns it, feeds it what happens, and does what it says.

use std::collections::{BTreeMap, VecDeque};
use std::future::pending;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use crm_api::proto;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crm_lrm::alerts::Alerts;
use crm_lrm::operation::{AgentName, OperationResult};
use crm_lrm::secrets::Secret;
use crm_lrm::{FenceAction, FenceDevice, Lrm};
use crm_messaging::config::ClusterConf;
use crm_messaging::engine::{Events, Handle, list_that_counts};
use crm_messaging::group::{Event as RingEvent, ListId, NodeId, SendError};
use crm_messaging::proto::peer::{Finding, Inquiry, inquiry};
use crm_witness::Report;
use crmd_core::controller::replica::Replica;
use crmd_core::controller::{
    AlertNews, Controller, Durable, Effect, FENCE_TEST, FenceTask, FenceVerdict, Input, Now,
    Planned, Reply, Request, RequestId, watchdog_wait,
};
use crmd_core::files;
use crmd_core::storage::Job;
use crmd_core::watch::PULSES;
use tokio::signal::unix::Signal;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;

use crate::alarm::Alarm;
use crate::batching::Batch;
use crate::guardian::{Guardian, reported};
use crate::journal::Journal;
use crate::nodelist::{self, Prepared};
use crate::reload::{InForce, Read};
use crate::running::Running;
use crate::scores::ScoreFile;
use crate::server::{Door, ToController, Watchers};
use crate::{alerts, doorman, fence_test, remote, ringstate};

/// Messages that wait for room in the ring; beyond this something is very wrong.
const MAX_OUTBOX: usize = 1_000_000;

/// Messages or requests that the controller takes in one go.
const TOGETHER: usize = 256;

/// Secrets that wait for the disk.
const MAX_SECRETS: usize = 4096;

/// How often the guardian hears that this loop goes round.
const SIGN_OF_LIFE: Duration = Duration::from_secs(1);

/// So long without quorum a node asks others whether it has missed a change of the node list.
const NEWS_AFTER: Duration = Duration::from_secs(5);

/// Everything the controller is connected to.
pub struct Surroundings {
    /// Who may use the socket.
    pub door: Door,
    /// Watches over this daemon.
    pub guardian: Guardian,
    /// Into the ring.
    pub ring: Handle,
    /// Out of the ring.
    pub events: Events,
    /// The executor.
    pub lrm: Lrm,
    /// Its results.
    pub results: mpsc::Receiver<OperationResult>,
    /// To the disk.
    pub storage: std::sync::mpsc::Sender<Vec<Job>>,
    /// From the disk.
    pub stored: mpsc::UnboundedReceiver<Result<Durable, String>>,
    /// From local clients.
    pub requests: mpsc::Receiver<ToController>,
    /// Where it is kept what resources run with.
    pub running: Running,
    /// Where agents find their promotion scores.
    pub scores: ScoreFile,
    /// Where state is kept.
    pub state: PathBuf,
    /// The cluster's key, and where the doors of other nodes are.
    pub keys: crate::keys::Keys,
    /// See `keys`.
    pub doors: BTreeMap<NodeId, SocketAddr>,
    /// Where secrets are kept.
    pub secrets: PathBuf,
    /// What of cluster.conf is in force.
    pub in_force: InForce,
    /// To those who watch.
    pub watchers: Watchers,
    /// What is remembered.
    pub journal: Journal,
    /// What the quorum device says, if there is one.
    pub witness: Option<watch::Receiver<Report>>,
    /// SIGTERM and SIGINT.
    pub signals: [Signal; 2],
}

/// How the daemon ended.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// Everything was handed over.
    Clean,
    /// In words.
    Failed(String),
}

/// What plans and devices come back with.
enum Background {
    Planned(Box<Planned>),
    Fenced(u64, String, FenceVerdict),
    Found(Finding),
    /// cluster.conf, for the answer that this begins.
    Config(Finding, Box<Result<Read, String>>),
    /// A node list, ready for the ring.
    Nodes(Box<Result<Prepared, String>>),
    /// cluster.conf has the node list that counts, or cannot be written.
    Written(ListId, Result<(), String>),
    /// Another member's cluster.conf, with a newer node list than this node's.
    News(Box<ClusterConf>),
}

struct Driver {
    controller: Controller,
    around: Surroundings,
    alerts: Alerts,
    started: Instant,
    outbox: VecDeque<Bytes>,
    /// What the present step has for the disk, and the one copy of the replica that all of it shares.
    jobs: Vec<Job>,
    copy: Option<Arc<Replica>>,
    replies: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    batch: Batch,
    next_request: u64,
    background: mpsc::UnboundedSender<Background>,
    /// To the thread that writes secrets: a disk may take its time, and the controller may not.
    secrets: SyncSender<Secret>,
    leaving: bool,
    /// Services run without quorum and fencing: the guardian wants to hear this loop more often.
    is_in_lease: bool,
    /// Why this daemon ends at once.
    gave_up: Option<String>,
    offset_s: i32,
    /// The node list that the ring was told last and that cluster.conf does not have yet, and the
    /// newest one that counts.
    next_nodes: Option<ListId>,
    counts: ListId,
    /// Since when there is no quorum, and when others are asked whether this node has missed something.
    alone_since: Option<Instant>,
    /// Taken from the ring, and not yet heard by the controller.
    next_event: Option<RingEvent>,
    /// The newest plan's number, document and time, until it is known whether they are kept.
    planned_from: Option<(u64, Element, u64)>,
}

/// Runs until the daemon has left the ring, or cannot go on.
pub async fn run(controller: Controller, around: Surroundings) -> End {
    let (background, mut finished) = mpsc::unbounded_channel();
    let secrets = match keep_secrets(around.secrets.clone()) {
        Ok(secrets) => secrets,
        Err(error) => return End::Failed(format!("no thread for secrets: {error}")),
    };
    let counts = list_that_counts(&around.state);
    let mut driver = Driver {
        controller,
        alerts: Alerts::new(&around.lrm),
        around,
        started: Instant::now(),
        outbox: VecDeque::new(),
        jobs: Vec::new(),
        copy: None,
        replies: BTreeMap::new(),
        batch: Batch::default(),
        next_request: 0,
        background,
        secrets,
        leaving: false,
        is_in_lease: false,
        gave_up: None,
        offset_s: crate::clock::utc_offset_s(),
        planned_from: None,
        next_nodes: None,
        counts,
        alone_since: Some(Instant::now()),
        next_event: None,
    };
    let mut sign_of_life = tokio::time::interval(SIGN_OF_LIFE);
    let mut sign_in_lease = tokio::time::interval(PULSES);
    sign_in_lease.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut words = match driver.around.guardian.words() {
        Ok(words) => words,
        Err(error) => {
            return End::Failed(format!("cannot read from the supervisor process: {error}"));
        }
    };
    tokio::spawn(driver.around.guardian.clone().beat(driver.around.ring.clone()));
    let mut alarm = Alarm::new();
    let mut health = driver.controller.health();
    loop {
        let held = driver.batch.holds_until(driver.started.elapsed());
        let wake = driver.controller.wake_at().into_iter().chain(held).min();
        alarm.set(wake.map(|at| driver.started + at));
        let around = &mut driver.around;
        let [terminate, interrupt] = &mut around.signals;
        let input = tokio::select! {
            biased;
            // First, for a busy loop is a living one. It is due once a second only.
            _ = sign_of_life.tick() => {
                around.guardian.alive(health);
                around.scores.follow(driver.controller.replica().cib());
                driver.ask_for_news();
                let Some((percent, cores)) = load() else { continue };
                Input::Load { percent, cores }
            }
            _ = sign_in_lease.tick(), if driver.is_in_lease => {
                around.guardian.alive(health);
                continue;
            }
            event = next_event(&mut driver.next_event, &mut around.events) => match event {
                Some(RingEvent::View(view)) => {
                    driver.alone_since = (!view.quorate).then(Instant::now);
                    if view.quorate {
                        around.running.stamp_quorum();
                    }
                    Input::View(view)
                }
                Some(RingEvent::Counts(list)) => {
                    driver.counts = list.max(driver.counts);
                    driver.write_nodes();
                    continue;
                }
                Some(RingEvent::Message { from, data }) => Input::Message { from, data },
                Some(RingEvent::Gap) => Input::Gap,
                Some(RingEvent::Failed(reason)) => return End::Failed(reason),
                None if driver.leaving => break,
                None => return End::Failed("the ring has stopped".into()),
            },
            sent = send_next(&around.ring, driver.outbox.front()) => {
                driver.outbox.pop_front();
                if sent == Err(SendError::TooLarge) {
                    tracing::error!("a message was too large for the ring and was dropped");
                }
                continue;
            }
            Some(result) = around.results.recv() => Input::Operation(Box::new(result)),
            Some(stored) = around.stored.recv() => Input::Stored(stored),
            Some(done) = finished.recv() => match done {
                Background::Planned(planned) => Input::Planned(*planned),
                Background::Fenced(job, device, verdict) => {
                    Input::FenceDone { job, device, verdict }
                }
                Background::Found(finding) => Input::Found(Box::new(finding)),
                Background::Config(finding, read) => {
                    let finding = driver.take_config(finding, *read);
                    Input::Found(Box::new(finding))
                }
                Background::Nodes(prepared) => {
                    driver.take_nodes(*prepared);
                    continue;
                }
                Background::Written(list, outcome) => {
                    if let Err(why) = outcome {
                        driver.trouble(format!("cluster.conf cannot be written: {why}"));
                    }
                    Input::Counts(list)
                }
                Background::News(conf) => {
                    // Nobody shows a list that does not.
                    driver.counts = conf.list.max(driver.counts);
                    Input::News(conf)
                }
            },
            Some(request) = around.requests.recv(), if held.is_none() => driver.accept(request),
            _ = terminate.recv() => Input::Stop,
            _ = interrupt.recv() => Input::Stop,
            Ok(Some(line)) = words.next_line() => match reported(&line) {
                Some(watchdog) => Input::Watchdog(watchdog),
                None => continue,
            },
            report = next_report(&mut around.witness) => {
                driver.controller.device_says(report);
                continue;
            }
            () = alarm.rings() => Input::Tick,
        };
        let now = driver.now();
        let inputs = driver.gather(input);
        for effect in driver.controller.handle_all(now, inputs) {
            driver.perform(effect);
        }
        driver.flush();
        let now = driver.controller.health();
        if std::mem::replace(&mut health, now) != now {
            driver.around.guardian.alive(now);
        }
        if let Some(reason) = driver.gave_up {
            return End::Failed(reason);
        }
        if driver.outbox.len() > MAX_OUTBOX {
            return End::Failed("too many messages are waiting to be sent to the cluster".into());
        }
    }
    let around = driver.around;
    crate::checkpoint::write(around.state.join("cib"), around.storage, around.stored).await;
    End::Clean
}

/// Starts the thread that writes secrets, in their order.
fn keep_secrets(directory: PathBuf) -> std::io::Result<SyncSender<Secret>> {
    let (sender, secrets) = sync_channel::<Secret>(MAX_SECRETS);
    let keep = move || {
        for secret in secrets {
            if let Err(error) = crm_lrm::secrets::keep(&directory, &secret) {
                let (resource, parameter) = (&secret.resource, &secret.parameter);
                tracing::error!("the secret {parameter} of {resource} is not kept: {error}");
            }
        }
    };
    std::thread::Builder::new().name("secrets".into()).spawn(keep)?;
    Ok(sender)
}

/// The next event of the ring. Nothing is lost if this is cancelled.
async fn next_event(taken: &mut Option<RingEvent>, events: &mut Events) -> Option<RingEvent> {
    match taken.take() {
        None => events.recv().await,
        known => known,
    }
}

/// The next word of the quorum device.
async fn next_report(witness: &mut Option<watch::Receiver<Report>>) -> proto::QuorumDevice {
    let Some(reports) = witness else { return pending().await };
    // Without its task there is nothing more to say.
    if reports.changed().await.is_err() {
        return pending().await;
    }
    let Report { says, in_trouble, since } = reports.borrow_and_update().clone();
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    proto::QuorumDevice { says, in_trouble, since_ms: u64::try_from(since).unwrap_or(0) }
}

async fn send_next(ring: &Handle, message: Option<&Bytes>) -> Result<(), SendError> {
    match message {
        Some(message) => ring.send(message.clone()).await,
        None => pending().await,
    }
}

impl Driver {
    fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            mono: self.started.elapsed(),
            wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// An input, and more of its kind that are there already: what follows from them is done once.
    fn gather(&mut self, first: Input) -> Vec<Input> {
        let mut inputs = vec![first];
        while inputs.len() < TOGETHER {
            let next = match inputs.last() {
                Some(Input::Message { .. }) => match self.around.events.try_recv() {
                    Some(RingEvent::Message { from, data }) => Some(Input::Message { from, data }),
                    other => {
                        self.next_event = other;
                        None
                    }
                },
                Some(Input::Client { .. }) => {
                    let request = self.around.requests.try_recv().ok();
                    request.map(|request| self.accept(request))
                }
                Some(Input::Operation(_)) => self
                    .around
                    .results
                    .try_recv()
                    .ok()
                    .map(|result| Input::Operation(Box::new(result))),
                _ => None,
            };
            let Some(next) = next else { break };
            inputs.push(next);
        }
        inputs
    }

    fn accept(&mut self, request: ToController) -> Input {
        match request {
            ToController::Stop => Input::Stop,
            ToController::Restart(within) => Input::Restart { within },
            ToController::Request(request, reply) => {
                // Clients that have gone away are forgotten from time to time.
                if self.next_request.is_multiple_of(256) {
                    self.replies.retain(|_, r| !r.is_closed());
                }
                self.next_request += 1;
                let id = RequestId(self.next_request);
                self.replies.insert(id, reply);
                let now = self.started.elapsed();
                match &request {
                    Request::Commit(_) => self.batch.add(id, true, now),
                    Request::UpdateAttribute(update) => self.batch.add(id, !update.transient, now),
                    _ => {}
                }
                Input::Client { id, request }
            }
        }
    }

    fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Send(message) => self.outbox.push_back(message),
            Effect::Execute(operation) => {
                self.around.lrm.execute(*operation);
            }
            Effect::Cancel { resource, action, interval } => {
                self.around.lrm.cancel(&resource, &action, interval);
            }
            Effect::CancelAll { resource } => {
                for call in self.around.lrm.recurring() {
                    if call.resource == resource {
                        self.around.lrm.cancel(&call.resource, &call.action, call.interval);
                    }
                }
            }
            Effect::EndStarts => self.around.lrm.end_starts(),
            Effect::Fence(task) => self.fence(task),
            Effect::LookUp { to, inquiry } => self.look_up(to, inquiry),
            Effect::SetNodes(list) => {
                let (config, state) =
                    (self.around.in_force.path().to_owned(), self.around.state.clone());
                let sender = self.background.clone();
                tokio::task::spawn_blocking(move || {
                    let prepared = nodelist::prepare(&config, &state, &list);
                    // The daemon may be ending.
                    let _ = sender.send(Background::Nodes(Box::new(prepared)));
                });
            }
            Effect::DeclareDead(node) => self.around.ring.declare_dead(node),
            Effect::StopWaiting => self.around.ring.stop_waiting(),
            Effect::RecordRun(run) => self.around.running.record(run),
            Effect::Store(entry) => self.store(|replica| Job::Append(entry, replica)),
            Effect::Snapshot => self.store(Job::Snapshot),
            Effect::Mark(mark, version) => self.store(|replica| Job::Mark(mark, version, replica)),
            Effect::Guard(instruction) => {
                self.is_in_lease = instruction.lease.is_some();
                self.around.guardian.instruct(instruction);
            }
            Effect::KeepSecret(secret) => {
                if let Err(TrySendError::Full(secret) | TrySendError::Disconnected(secret)) =
                    self.secrets.try_send(secret)
                {
                    let (resource, parameter) = (&secret.resource, &secret.parameter);
                    tracing::error!(
                        "the secret {parameter} of {resource} is not kept: the disk does not answer"
                    );
                }
            }
            Effect::KeepRunning { resource, service } => {
                // In memory, as a rule: not worth a thread.
                self.around.running.keep(&resource, service.as_ref());
            }
            Effect::Save { name, text } => self.around.running.save(name, text.as_deref()),
            Effect::Plan { generation, cib, now_s } => {
                self.planned_from = Some((generation, cib.clone(), now_s));
                self.plan(generation, cib, now_s);
            }
            Effect::KeepInput { generation, series, number } => {
                if let Some((_, cib, now_s)) = self.planned_from.take_if(|p| p.0 == generation) {
                    self.around.journal.input(series, number, now_s, cib);
                }
            }
            Effect::Reply(id, mut reply) => {
                self.batch.answered(id, self.started.elapsed());
                if let Reply::State(state) = &mut reply {
                    ringstate::add(state, &self.around.ring.stats());
                    state.troubles.extend(self.around.keys.problems());
                    state.needed_for_quorum = Some(
                        state.quorate
                            && self
                                .around
                                .in_force
                                .conf()
                                .lacks_quorum(&state.online_peers(), state.device_works()),
                    );
                }
                if let Some(sender) = self.replies.remove(&id) {
                    // A client that has gone away needs no answer.
                    let _ = sender.send(reply);
                }
            }
            Effect::Event { kind, node, resource, text, failed, step } => {
                let text = crm_core::redact::one_line(&text, crate::journal::MAX_TEXT).into_owned();
                tracing::info!("{kind}: {text}");
                let step = step.map(|s| *s).unwrap_or_default();
                let event = self.around.journal.event(proto::Event {
                    time_ms: self.now().wall_ms,
                    kind: kind.to_string(),
                    node,
                    resource,
                    text,
                    seq: 0,
                    transition: step.number,
                    input: step.input,
                    detail: step.detail,
                    failed,
                });
                self.around.watchers.tell(event);
            }
            Effect::Alert(news) => self.alert(&news),
            Effect::Warn(text) => tracing::warn!("{text}"),
            Effect::GiveUp { reason, reboot } => {
                if reboot {
                    restart_machine();
                }
                self.gave_up = Some(reason);
            }
            Effect::Leave => {
                self.flush();
                self.leaving = true;
                self.around.guardian.leaves(self.controller.back_within());
                self.around.lrm.stop_all();
                self.around.ring.leave();
            }
        }
    }

    fn alert(&self, news: &AlertNews) {
        let cib = self.controller.replica().cib();
        self.alerts.retain(|id| crm_core::alerts::knows(cib, id));
        for (target, event) in alerts::calls(cib, news, &jiff::Zoned::now()) {
            if !self.alerts.send(&target, event) {
                tracing::warn!(alert = target.id, "too many events wait for this recipient");
            }
        }
    }

    fn store(&mut self, job: impl FnOnce(Arc<Replica>) -> Job) {
        let copy = self.copy.get_or_insert_with(|| Arc::new(self.controller.replica().clone()));
        self.jobs.push(job(Arc::clone(copy)));
    }

    /// Hands over what the effects of one step have for the ring and the disk. Their threads are woken once, so
    /// messages share packets and commits share an `fdatasync`.
    fn flush(&mut self) {
        if let Err(SendError::TooLarge) = self.around.ring.multicast_all(&mut self.outbox) {
            self.outbox.pop_front();
            tracing::error!("a message was too large for the ring and was dropped");
        }
        if let Some(replica) = self.copy.take() {
            self.around.door.follow(replica.cib());
            if self.around.storage.send(std::mem::take(&mut self.jobs)).is_err() {
                tracing::error!("the storage thread has exited");
            }
        }
    }

    fn plan(&self, generation: u64, cib: Element, now_s: u64) {
        let sender = self.background.clone();
        let now = Moment { epoch: i64::try_from(now_s).unwrap_or(0), offset: self.offset_s };
        tokio::spawn(async move {
            let work = move || schedule(&SchedulerInput::new(&cib, now)).graph;
            let graph = tokio::task::spawn_blocking(work)
                .await
                .map_err(|e| format!("the scheduler failed: {e}"));
            // The daemon may be ending.
            let _ = sender.send(Background::Planned(Box::new(Planned { generation, graph })));
        });
    }

    /// Looks at this machine for a member, where it holds up nobody.
    fn look_up(&self, to: NodeId, inquiry: Inquiry) {
        let mut finding = Finding { to: to.0, request: inquiry.request, ..Finding::default() };
        let (sender, config) = (self.background.clone(), self.around.in_force.path().to_owned());
        if let Some(inquiry::What::Given(given)) = &inquiry.what
            && given.path == crm_messaging::link::rotation::PATH
        {
            return self.around.keys.request(given.content.to_vec(), move |answer| {
                match answer {
                    Ok(status) => finding.content = status.into(),
                    Err(why) => finding.trouble = why,
                }
                // The daemon may be ending.
                let _ = sender.send(Background::Found(finding));
            });
        }
        if let Some(inquiry::What::File(wanted)) = &inquiry.what
            && wanted.path == FENCE_TEST
        {
            let (lrm, devices) = (self.around.lrm.clone(), self.controller.devices_here());
            let levels = self.controller.fencing_levels();
            let watchdog = self.controller.relies_on_watchdogs();
            tokio::spawn(async move {
                finding.content = fence_test::ask(&lrm, devices, levels, watchdog).await.into();
                // The daemon may be ending.
                let _ = sender.send(Background::Found(finding));
            });
            return;
        }
        if let Some(inquiry::What::Command(wanted)) = inquiry.what {
            tokio::spawn(async move {
                let (printed, trouble) = remote::run(&wanted, &inquiry.author, config).await;
                (finding.content, finding.trouble) = (printed.into(), trouble);
                // The daemon may be ending.
                let _ = sender.send(Background::Found(finding));
            });
            return;
        }
        tokio::task::spawn_blocking(move || {
            let done = match inquiry.what {
                Some(inquiry::What::File(wanted)) => {
                    let (path, shown) = match wanted.path.as_str() {
                        "" => (config.display().to_string(), files::read_own(&config)),
                        path => (path.into(), files::read(path)),
                    };
                    finding.path = path;
                    match shown {
                        Ok(shown) => {
                            finding.sha1 = shown.sha1;
                            if !wanted.digest_only {
                                finding.content = shown.content.into();
                            }
                        }
                        Err(why) => finding.trouble = why,
                    }
                    Background::Found(finding)
                }
                Some(inquiry::What::Reload(wanted)) => {
                    let read = Read::from_file(&config, &wanted.sha1);
                    Background::Config(finding, Box::new(read))
                }
                Some(inquiry::What::Given(given)) => {
                    finding.path.clone_from(&given.path);
                    if let Err(why) = remote::write(&given, &inquiry.author, &config) {
                        finding.trouble = why;
                    }
                    Background::Found(finding)
                }
                Some(inquiry::What::Command(_)) | None => {
                    finding.trouble =
                        "this version of the daemon does not support the request".into();
                    Background::Found(finding)
                }
            };
            // The daemon may be ending.
            let _ = sender.send(done);
        });
    }

    /// Tells the ring of another node list.
    fn take_nodes(&mut self, prepared: Result<Prepared, String>) {
        let Prepared { conf, nodes } = match prepared {
            Ok(prepared) => prepared,
            Err(why) => {
                return self.trouble(format!("the new node list cannot be applied here: {why}"));
            }
        };
        if let Some(timing) = self.around.in_force.take_nodes(&conf) {
            self.around.ring.set_timing(timing);
        }
        let first = |peer: &crm_messaging::engine::Peer| Some((peer.id, *peer.addresses.first()?));
        self.around.doors = nodes.peers.iter().filter_map(first).collect();
        self.next_nodes = Some(conf.list);
        self.controller.follow_conf(&conf);
        self.around.ring.set_nodes(nodes);
        // Whoever hears of it late may have heard before that it counts.
        self.write_nodes();
    }

    /// Puts the new node list into cluster.conf, if it counts.
    fn write_nodes(&mut self) {
        let Some(list) = self.next_nodes.take_if(|list| *list <= self.counts) else { return };
        let (config, state) = (self.around.in_force.path().to_owned(), self.around.state.clone());
        let sender = self.background.clone();
        tokio::task::spawn_blocking(move || {
            let outcome = nodelist::finish(&config, &state);
            // The daemon may be ending.
            let _ = sender.send(Background::Written(list, outcome));
        });
    }

    /// Without quorum for long: maybe the cluster has changed while this node was away.
    fn ask_for_news(&mut self) {
        if self.alone_since.is_none_or(|since| since.elapsed() < NEWS_AFTER) {
            return;
        }
        self.alone_since = Some(Instant::now());
        let (key, list) = (self.around.keys.current(), self.around.in_force.list());
        let others: Vec<SocketAddr> = self.around.doors.values().copied().collect();
        let sender = self.background.clone();
        tokio::task::spawn_blocking(move || {
            let text = doorman::ask_for_news(&others, &key, list);
            if let Some(Ok(conf)) = text.map(|t| ClusterConf::parse("cluster.conf", &t)) {
                // The daemon may be ending.
                let _ = sender.send(Background::News(Box::new(conf)));
            }
        });
    }

    /// Something that people should see.
    fn trouble(&mut self, text: String) {
        let (node, resource) = (String::new(), String::new());
        let kind = "membership";
        self.perform(Effect::Event { kind, node, resource, text, failed: true, step: None });
    }

    fn take_config(&mut self, mut finding: Finding, read: Result<Read, String>) -> Finding {
        let outcome = read.and_then(|read| {
            let ring = self.around.ring.clone();
            self.around.in_force.take(&read, |timing| ring.set_timing(timing))
        });
        match outcome {
            Ok(change) => {
                change.taken.iter().for_each(|t| tracing::info!("cluster.conf: {t}"));
                change.later.iter().for_each(|l| tracing::warn!("cluster.conf: {l}"));
                finding.taken = change.taken;
                finding.later = change.later;
            }
            Err(why) => finding.trouble = why,
        }
        finding
    }

    fn fence(&self, task: FenceTask) {
        let (lrm, sender) = (self.around.lrm.clone(), self.background.clone());
        tokio::spawn(async move {
            let (job, device) = (task.job, task.device.clone());
            let verdict = match watchdog_wait(&task) {
                Some(wait) => {
                    tokio::time::sleep(wait).await;
                    FenceVerdict::Done
                }
                None => run_device(&lrm, task).await,
            };
            // The daemon may be ending.
            let _ = sender.send(Background::Fenced(job, device, verdict));
        });
    }
}

/// How much this machine has to do, in percent of its cores, and their number.
fn load() -> Option<(u32, u32)> {
    let text = std::fs::read_to_string("/proc/loadavg").ok()?;
    let (whole, part) = text.split(' ').next()?.split_once('.')?;
    let percent = whole.parse::<u32>().ok()?.saturating_mul(100).saturating_add(part.parse().ok()?);
    let cores = u32::try_from(std::thread::available_parallelism().ok()?.get()).ok()?;
    Some((percent / cores, cores))
}

/// At once, and without asking what runs: others run it already.
fn restart_machine() {
    let ways: [&[&str]; 2] = [&["systemctl", "reboot", "--force", "--force"], &["reboot", "-f"]];
    for way in ways {
        let done = std::process::Command::new(way[0]).args(&way[1..]).status();
        if done.is_ok_and(|status| status.success()) {
            return;
        }
    }
    tracing::error!("this machine cannot be restarted: neither systemctl nor reboot does it");
}

async fn run_device(lrm: &Lrm, task: FenceTask) -> FenceVerdict {
    let device = FenceDevice {
        id: task.device,
        agent: AgentName { class: "stonith".into(), provider: None, kind: task.kind },
        params: task.params,
    };
    let action = match task.action.as_str() {
        "on" => FenceAction::On,
        "off" => FenceAction::Off,
        _ => FenceAction::Reboot,
    };
    tokio::time::sleep(task.delay).await;
    if action == FenceAction::On && !lrm.knows(&device, action).await {
        return FenceVerdict::Failed(format!("{} cannot power nodes on", device.agent));
    }
    if !task.own && lrm.acts_only_on_target(&device, action).await {
        let text = format!("{} acts only on the node that it is about", device.agent);
        return FenceVerdict::Failed(text);
    }
    if task.check {
        match lrm.can_fence(&device, &task.target, task.timeout).await {
            Ok(true) => {}
            Ok(false) => return FenceVerdict::NotMine,
            Err(reason) => {
                return FenceVerdict::Failed(format!("it does not list its hosts: {reason}"));
            }
        }
    }
    let result = lrm.fence(&device, action, &task.target, task.timeout).await;
    if result.confirmed() {
        FenceVerdict::Done
    } else if result.reason.is_empty() {
        FenceVerdict::Failed(format!("it failed with {}", result.exit.0))
    } else {
        FenceVerdict::Failed(result.reason)
    }
}
