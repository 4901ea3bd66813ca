//! The director at work: checks, the kernel, and those who ask it something.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{Id, JoinSet};

use crate::config::names::Names;
use crate::config::{Config, Note, from_parameters, read_file};
use crate::director::{Change, Director, Event, Job, Selector, Target};
use crate::kernel::{SyncDaemon, SyncRole};
use crate::probe::program::Program;
use crate::probe::{Probe, Weighed, ask};

pub mod control;
mod keeper;
mod log;
mod outside;
mod sync;

use control::{Answer, Report, Request};
use keeper::Keeper;
pub use keeper::{Balancer, Refusal};
use log::Log;
use outside::Outside;
use sync::Claim;
pub use sync::SyncProblem;

/// Checks at a time. The next one waits; its time-out begins when it does.
const CHECKS: usize = 512;
/// How often files are looked at.
const LOOK: Duration = Duration::from_secs(1);
/// How often, in looks, the kernel's table and sync daemons are read anew.
const READ: u32 = 10;
/// Time for a program that is told of the fallback.
const TELL: Duration = Duration::from_secs(60);

/// What a director does with the services.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It distributes connections.
    Director,
    /// It knows everything, and waits.
    Backup,
}

/// Where the configuration comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// From a file, which may change.
    File(PathBuf),
    /// From the parameters of a resource.
    Parameters(BTreeMap<String, String>),
}

impl Source {
    /// Reads it. With the configuration comes what has no effect.
    pub fn read(&self) -> Result<(Config, Vec<Note>), String> {
        // A director must report every reload that fails.
        std::panic::catch_unwind(|| self.parse()).unwrap_or_else(|_| {
            Err("an internal error occurred while reading the configuration".to_owned())
        })
    }

    fn parse(&self) -> Result<(Config, Vec<Note>), String> {
        let names = Names::of_this_host();
        match self {
            Self::File(path) => read_file(path, &names),
            Self::Parameters(all) => {
                let get = |name: &str| all.get(name).map(String::as_str);
                from_parameters(get, &names).map_err(|note| note.to_string())
            }
        }
    }

    fn file(&self) -> Option<&Path> {
        match self {
            Self::File(path) => Some(path),
            Self::Parameters(_) => None,
        }
    }
}

/// What a director is told when it starts.
pub struct Settings {
    /// Its name: that of the resource.
    pub name: String,
    /// The directory of its socket and its notes.
    pub place: PathBuf,
    /// Where the configuration comes from.
    pub source: Source,
    /// What it begins as.
    pub role: Role,
    /// Servers that are taken out.
    pub out: Vec<Selector>,
    /// The interface and number for telling connections to other directors.
    pub sync: Option<(String, u8)>,
    /// Where changes are written.
    pub log: PathBuf,
}

/// Something from outside the loop.
enum Message {
    Asked(Request, oneshot::Sender<Answer>),
    /// The configuration, and the client that waits for the result.
    Read(Result<(Config, Vec<Note>), String>, Option<oneshot::Sender<Answer>>),
    Looked(Outside),
}

/// Distributes until it is told to end by SIGTERM.
pub fn run(settings: Settings, balancer: impl Balancer) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let (tell, told) = mpsc::channel(16);
        let service = Running::new(settings, balancer, tell)?;
        service.serve(told).await
    })
}

/// Whether a director that is not running has left services or a sync daemon in the kernel.
pub fn has_leftovers(place: &Path, name: &str) -> bool {
    note_of(place, name).exists() || Claim::of(place, name).exists()
}

/// Removes what a killed director has left in the kernel.
pub fn clean(place: &Path, name: &str, mut balancer: impl Balancer) -> Result<(), String> {
    // A spare sync daemon is harmless, whereas a failed stop gets the node fenced.
    let _ = Claim::of(place, name).release(&mut balancer);

    let note = note_of(place, name);
    if note.exists() {
        Keeper::open(balancer, note)?.own(BTreeSet::new())?;
    }
    let _ = std::fs::remove_file(place.join(format!("{name}.sock")));
    Ok(())
}

/// Where a director notes its services.
pub fn note_of(place: &Path, name: &str) -> PathBuf {
    place.join(format!("{name}.services"))
}

struct Running<B> {
    name: String,
    place: PathBuf,
    source: Source,
    role: Role,
    /// Whether the services are in the kernel.
    has_table: bool,
    /// Taken out by the configuration of the cluster, and by files of maintenance.
    out: [Vec<Selector>; 2],
    sync: Option<(String, u8)>,
    sync_problem: Option<SyncProblem>,
    director: Director,
    keeper: Keeper<B>,
    log: Log,
    checks: JoinSet<Weighed>,
    asked: HashMap<Id, Target>,
    tell: mpsc::Sender<Message>,
    /// What is wrong with the file as it is now.
    problem: Option<String>,
    stamp: Option<SystemTime>,
}

impl<B: Balancer> Running<B> {
    fn new(settings: Settings, balancer: B, tell: mpsc::Sender<Message>) -> Result<Self, String> {
        let Settings { name, place, source, role, out, sync, log } = settings;
        std::fs::create_dir_all(&place).map_err(|error| format!("{}: {error}", place.display()))?;
        let (config, notes) = source.read()?;
        let mut log = Log::new(config.log.clone().unwrap_or(log));
        notes.iter().for_each(|note| log.write(&note.to_string()));
        let keeper = Keeper::open(balancer, note_of(&place, &name))?;
        let director = Director::new(config, keeper.present(), Instant::now());
        let stamp = source.file().and_then(outside::stamp);
        let mut running = Self {
            name,
            place,
            source,
            role,
            has_table: false,
            out: [out, Vec::new()],
            sync,
            sync_problem: None,
            director,
            keeper,
            log,
            checks: JoinSet::new(),
            asked: HashMap::new(),
            tell,
            problem: None,
            stamp,
        };
        running.take_role(role)?;
        running.take_out();
        Ok(running)
    }

    async fn serve(mut self, mut told: mpsc::Receiver<Message>) -> Result<(), String> {
        let socket = self.place.join(format!("{}.sock", self.name));
        let listener = control::listen(&socket)?;
        tokio::spawn(control::serve(listener, self.tell.clone()));
        let signal = |kind| signal(kind).map_err(|error| error.to_string());
        let (mut end, mut again) =
            (signal(SignalKind::terminate())?, signal(SignalKind::hangup())?);
        let mut look = tokio::time::interval(LOOK);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut looks = 0;
        loop {
            self.begin_checks();
            self.put();
            let free = self.checks.len() < CHECKS;
            let next = self.director.next().filter(|_| free);
            let next = next.unwrap_or_else(|| Instant::now() + LOOK);
            tokio::select! {
                Some(done) = self.checks.join_next_with_id() => {
                    self.learn(done);
                    while let Some(done) = self.checks.try_join_next_with_id() {
                        self.learn(done);
                    }
                }
                () = tokio::time::sleep_until(next.into()) => {}
                Some(message) = told.recv() => self.take(message),
                _ = look.tick() => {
                    self.look();
                    looks += 1;
                    if looks % READ == 0 {
                        self.read_kernel();
                    }
                }
                _ = again.recv() => self.read_again(None),
                _ = end.recv() => break,
            }
        }
        let _ = std::fs::remove_file(&socket);
        self.stop();
        Ok(())
    }

    fn begin_checks(&mut self) {
        let now = Instant::now();
        while self.checks.len() < CHECKS
            && let Some(job) = self.director.due(now)
        {
            let target = job.target;
            let task = self.checks.spawn(perform(job));
            self.asked.insert(task.id(), target);
        }
    }

    fn learn(&mut self, done: Result<(Id, Weighed), tokio::task::JoinError>) {
        let (id, outcome) = match done {
            Ok(done) => done,
            Err(error) => (error.id(), Err("the check itself failed".to_owned())),
        };
        let Some(target) = self.asked.remove(&id) else { return };
        let events = self.director.learn(target, &outcome, Instant::now());
        self.tell(&events);
    }

    /// Writes what happened, and calls those who want to know.
    fn tell(&mut self, events: &[Event]) {
        for event in events {
            self.log.write(&event.to_string());
            let word = match event.what {
                Change::Sorry => "start",
                Change::NotSorry => "stop",
                _ => continue,
            };
            let services = &self.director.config().services;
            let command = services.iter().find(|service| service.id == event.service);
            if let Some(command) = command.and_then(|service| service.fallback_command.as_ref()) {
                let id = event.service.to_string();
                let (protocol, address) = id.split_once(' ').unwrap_or(("", &id));
                let script = format!("{command} \"$@\"");
                let words = ["/bin/sh", "-c", &script, "sh", word, address, protocol];
                let program = Program::new(words.map(str::to_owned).to_vec());
                tokio::spawn(async move { program.ask(TELL).await });
            }
        }
    }

    /// Brings the kernel up to date.
    fn put(&mut self) {
        let wanted = self.director.changes(Instant::now());
        if self.has_table && !wanted.is_empty() {
            let problems = self.keeper.put(&wanted);
            problems.iter().for_each(|problem| self.log.write_once(problem));
        }
    }

    fn read_kernel(&mut self) {
        self.keep_sync();
        match self.keeper.read() {
            // Somebody else may have changed it.
            Ok(()) => self.director.doubt_all(),
            Err(error) => self.log.write_once(&error),
        }
    }

    fn take_role(&mut self, role: Role) -> Result<(), String> {
        self.role = role;
        let config = self.director.config();
        self.has_table =
            role == Role::Director || (self.sync.is_some() && backup_needs_table(config));
        let services = config.services.iter().filter(|_| self.has_table);
        self.keeper.own(services.map(|service| service.id).collect())?;
        self.director.doubt_all();
        self.keep_sync();
        Ok(())
    }

    /// Makes sure that the sync daemon for the current role runs. A failure must not prevent a promotion.
    fn keep_sync(&mut self) {
        let Some((interface, id)) = &self.sync else { return };
        let role = match self.role {
            Role::Director => SyncRole::Director,
            Role::Backup => SyncRole::Backup,
        };
        let daemon = SyncDaemon { role, interface: interface.clone(), id: *id };

        let claim = Claim::of(&self.place, &self.name);
        self.sync_problem = claim.hold(self.keeper.balancer(), &daemon).err();
        if let Some(problem) = &self.sync_problem {
            self.log.write_once(&problem.to_string());
        }
    }

    fn take_out(&mut self) {
        let events = self.director.set_out(&self.out.concat(), Instant::now());
        self.tell(&events);
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Asked(request, client) => self.answer(request, client),
            Message::Read(result, client) => {
                let answer = match result {
                    Ok((config, notes)) => {
                        self.renew(config, &notes);
                        Answer::Done
                    }
                    Err(error) => {
                        let text = format!("the old configuration stays in force: {error}");
                        self.log.write(&text);
                        self.problem = Some(error);
                        Answer::Refused(text)
                    }
                };
                if let Some(client) = client {
                    let _ = client.send(answer);
                }
            }
            Message::Looked(found) => {
                if found.out != self.out[1] {
                    self.out[1] = found.out;
                    self.take_out();
                }
                if found.stamp != self.stamp {
                    self.stamp = found.stamp;
                    if self.director.config().reload {
                        self.read_again(None);
                    }
                }
            }
        }
    }

    fn answer(&mut self, request: Request, client: oneshot::Sender<Answer>) {
        let answer = match request {
            Request::Report => Answer::Report(Report {
                name: self.name.clone(),
                role: self.role,
                ready: self.director.is_ready(),
                file: self.source.file().map(Path::to_owned),
                problem: self.problem.clone(),
                sync_problem: self.sync_problem.clone(),
                refusals: self.keeper.refusals(),
                unused_parameters: self.director.config().unused_parameters.clone(),
                services: self.director.report(Instant::now()),
            }),
            Request::Role(role) => match self.take_role(role) {
                Ok(()) => {
                    self.put();
                    Answer::Done
                }
                Err(error) => Answer::Refused(error),
            },
            Request::Out(out) => match out.iter().map(|text| text.parse()).collect() {
                Ok(out) => {
                    self.out[0] = out;
                    self.take_out();
                    self.put();
                    Answer::Done
                }
                Err(error) => Answer::Refused(error),
            },
            Request::Update { source, out, sync } => {
                self.update(source, sync);
                return self.answer(Request::Out(out), client);
            }
            Request::Read => return self.read_again(Some(client)),
            Request::Source(source) => {
                self.source = source;
                self.read_again(None);
                Answer::Done
            }
        };
        // The client may have gone.
        let _ = client.send(answer);
    }

    fn update(&mut self, source: Source, sync: Option<(String, u8)>) {
        if sync != self.sync {
            self.release_sync();
            self.sync = sync;
            if let Err(error) = self.take_role(self.role) {
                self.log.write_once(&error);
            }
        }

        if source != self.source {
            self.source = source;
            self.read_again(None);
        }
    }

    /// Reads the configuration anew, where names may take their time.
    fn read_again(&mut self, client: Option<oneshot::Sender<Answer>>) {
        let (source, tell) = (self.source.clone(), self.tell.clone());
        tokio::task::spawn_blocking(move || {
            let _ = tell.blocking_send(Message::Read(source.read(), client));
        });
    }

    /// Goes on with another configuration. What serves goes on serving.
    fn renew(&mut self, config: Config, notes: &[Note]) {
        self.problem = None;
        self.log.write("the configuration was read again");
        notes.iter().for_each(|note| self.log.write(&note.to_string()));
        self.checks = JoinSet::new();
        self.asked.clear();
        self.director = Director::new(config, self.keeper.present(), Instant::now());
        if let Err(error) = self.take_role(self.role) {
            self.log.write_once(&error);
        }
        self.take_out();
    }

    /// Looks at the files that matter, if there are any.
    fn look(&self) {
        let config = self.director.config();
        let directory = config.maintenance.clone();
        let file = self.source.file().filter(|_| config.reload).map(Path::to_owned);
        if directory.is_some() || file.is_some() {
            let tell = self.tell.clone();
            let stamp = self.stamp;
            tokio::task::spawn_blocking(move || {
                let found = outside::look(directory.as_deref(), file.as_deref(), stamp);
                let _ = tell.blocking_send(Message::Looked(found));
            });
        }
    }

    fn stop(&mut self) {
        if self.director.config().clean_stop
            && let Err(error) = self.keeper.own(BTreeSet::new())
        {
            self.log.write(&error);
        }
        self.release_sync();
    }

    fn release_sync(&mut self) {
        self.sync_problem = None;
        if let Err(error) = Claim::of(&self.place, &self.name).release(self.keeper.balancer()) {
            self.log.write(&format!("the kernel's sync daemon cannot be stopped: {error}"));
        }
    }
}

/// Persistent clients and tunnelled connections survive a failover only if the kernel knew their servers when it learned
/// of them. But a backup that is a real server itself would distribute again what the director sends to it.
fn backup_needs_table(config: &Config) -> bool {
    let mut servers = config.services.iter().flat_map(|service| &service.servers).peekable();
    let is_local = |address| std::net::UdpSocket::bind((address, 0)).is_ok();
    servers.peek().is_some() && !servers.any(|server| is_local(server.at.ip()))
}

/// Runs a check: all of its questions.
pub async fn perform(job: Job) -> Weighed {
    let mut weight = 0;
    for question in &job.check.questions {
        let probe = match &question.probe {
            Probe::Mysql(_) if job.connect_only => &Probe::ConnectMysql,
            _ if job.connect_only => &Probe::Connect,
            probe => probe,
        };
        weight += ask(probe, &question.route, job.check.timeout).await?;
    }
    Ok(weight)
}

#[cfg(test)]
#[path = "run_test.rs"]
mod tests;
