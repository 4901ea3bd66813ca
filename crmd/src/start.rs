//! From configuration, key and state on disk to a running daemon.

mod environment;

use std::hash::{BuildHasher as _, RandomState};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use crm_lrm::alerts::Alerts;
use crm_lrm::calls::settings::{IMPORT_FLAG, Variables};
use crm_lrm::{BuiltIn, Lrm, LrmConfig, neighbors};
use crm_messaging::config::{
    AuthKey, ClusterConf, EngineKind, LoggingConf, Severity, list_record, local_addresses,
    recall_local, remember_local,
};
use crm_messaging::engine::EngineConfig;
use crm_messaging::join::Tokens;
use crm_witness::Follower;
use crmd_core::controller::{Controller, LastRun, Settings};
use crmd_core::storage;
use tokio::sync::mpsc;

use self::environment::Environment;
use crate::account::Traces;
use crate::driver::{
    self, AgentOutput, Background, Beginning, Clients, Configuration, Disk, DiskProbe, End,
    EventLog, FenceStateFile, Fencer, Group, NodeQueries, Observer, Parts, Planner, Supervision,
};
use crate::engine::corosync_api;
use crate::history_fetch::HistoryFetch;
use crate::history_reply::HistorySource;
use crate::join_service::JoinService;
use crate::journal::Journal;
use crate::keys::Keys;
use crate::logging::say;
use crate::reload::InForce;
use crate::remote_hosts::RemoteHosts;
use crate::running::Running;
use crate::scores::ScoreFile;
use crate::supervisor::{self, GUARDED, RELEASE, Supervisor};
use crate::{adopt, engine, gate, logging, modes, nodelist, notify, server};

/// The exit status beside a running Pacemaker. The unit does not retry after it, or the daemon would start unnoticed as
/// soon as Pacemaker stops.
const EXIT_CONFLICT: u8 = 78;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const PRODUCT_UUID: &str = "/sys/class/dmi/id/product_uuid";

/// Results and requests that may wait for the controller.
const QUEUE: usize = 1024;

/// Without fencing: how long a daemon that finds services of an earlier one has to join the others
/// before it stops them, if nobody knows when the earlier one ended.
const LEAST_LEASE: Duration = Duration::from_millis(500);

/// What the executable brings along.
#[derive(Clone, Debug)]
pub struct Carried {
    /// Its agents.
    pub agents: Vec<BuiltIn>,
    /// Makes links to the executable, under every name it answers to, in a directory.
    pub make_links: fn(&Path) -> Result<(), String>,
}

/// Where things are; each has an environment override.
struct Places {
    config: PathBuf,
    authkey: PathBuf,
    state: PathBuf,
    run: PathBuf,
}

impl Places {
    fn from_environment() -> Places {
        let place = |name: &str, default: &str| {
            std::env::var_os(name).filter(|v| !v.is_empty()).map_or(default.into(), PathBuf::from)
        };
        Places {
            config: place("CRM_CONFIG", "/etc/crm/cluster.conf"),
            authkey: place("CRM_AUTHKEY", "/etc/crm/authkey"),
            state: place("CRM_STATE_DIR", "/var/lib/crm"),
            run: place("CRM_RUN_DIR", "/run/crm"),
        }
    }

    /// A daemon with a cluster.conf of its own, as in a demo, is not this machine's cluster manager.
    fn are_the_machines(&self) -> bool {
        self.config == Path::new("/etc/crm/cluster.conf")
    }

    fn shared_with_corosync(&self) -> Option<adopt::Places> {
        let [config, authkey, state, run] =
            [&self.config, &self.authkey, &self.state, &self.run].map(PathBuf::clone);
        self.are_the_machines().then(|| adopt::Places {
            root: "/".into(),
            config,
            authkey,
            state,
            run,
        })
    }

    fn socket(&self) -> PathBuf {
        self.run.join("crm.sock")
    }

    fn history(&self) -> PathBuf {
        self.state.join("history")
    }

    fn environment(&self) -> Environment {
        if self.are_the_machines() { Environment::read() } else { Environment::default() }
    }
}

/// Runs the daemon in the foreground until it has stopped: this process watches over it.
pub fn run(arguments: &[String], carried: Carried) -> ExitCode {
    let link = match arguments {
        [] => {
            modes::restrict_umask();
            let places = Places::from_environment();
            // Before the supervisor exists, which would stop the resources of a daemon that fails to start.
            if neighbors::conflicts_with_pacemaker(&places.config) {
                say(&format!("crmd: {}; {}", neighbors::PACEMAKER_RUNS, neighbors::PACEMAKER_HELP));
                return ExitCode::from(EXIT_CONFLICT);
            }
            take_over(&places);
            let node = node_name(&places).unwrap_or_default();
            let boot = kernel_text(BOOT_ID).unwrap_or_default();
            let running = Running::new(places.run.join("running"), boot);
            return supervisor::run(&places.run, &node, places.history(), &running);
        }
        [word, parent, score] if word == GUARDED => match supervisor::attach(parent, score) {
            Ok(link) => link,
            Err(error) => {
                say(&format!("crmd: {error}"));
                return ExitCode::from(64);
            }
        },
        [word, after @ ..] if word == RELEASE => return release(after, carried),
        [option] if matches!(option.as_str(), "--help" | "-h") => {
            say_out(
                "Usage: crmd\n\nRuns the cluster daemon in the foreground. SIGTERM stops it \
                 cleanly: resources are moved away first.\n\nCRM_CONFIG (/etc/crm/cluster.conf), \
                 CRM_AUTHKEY (/etc/crm/authkey), CRM_STATE_DIR (/var/lib/crm) and CRM_RUN_DIR\n\
                 (/run/crm) name other places; CRM_LOG sets what is logged.",
            );
            return ExitCode::SUCCESS;
        }
        [option] if matches!(option.as_str(), "--version" | "-V") => {
            say_out(concat!("crmd ", env!("CARGO_PKG_VERSION")));
            return ExitCode::SUCCESS;
        }
        [other, ..] => {
            say(&format!("crmd: unexpected argument '{other}' (try --help)"));
            return ExitCode::from(64);
        }
    };
    crate::panics::make_fatal();
    let code = match start(carried, link) {
        Ok(End::Clean) => ExitCode::SUCCESS,
        Ok(End::Failed(reason)) => {
            logging::error_everywhere(&reason);
            ExitCode::FAILURE
        }
        Err(error) => {
            say(&format!("crmd: {error}"));
            ExitCode::FAILURE
        }
    };
    logging::finish();
    code
}

/// Takes what was written for Corosync, unless this node has its files in places of its own, or a daemon uses them.
fn take_over(places: &Places) {
    let Some(shared) = places.shared_with_corosync() else { return };
    let Ok(_lock) = lock(places) else { return };
    if places.run.join(IMPORT_FLAG).exists() {
        shared.forget_import();
    }
    let done = shared.adopt_for_start().and_then(|taken| {
        taken.iter().for_each(|text| logging::notice(&format!("crmd: {text}")));
        shared.mark_configured()
    });
    if let Err(error) = done {
        say(&format!("crmd: {error}"));
    }
}

/// Stops what a daemon has left running. After a time, unless there is another daemon by then.
fn release(after: &[String], carried: Carried) -> ExitCode {
    supervisor::unblock_signals();
    let places = Places::from_environment();
    if let Some(ms) = after.first().and_then(|ms| ms.parse().ok()) {
        std::thread::sleep(Duration::from_millis(ms));
        if lock(&places).is_err() {
            return ExitCode::SUCCESS;
        }
    }
    let run = || -> Result<ExitCode, String> {
        let node = &node_name(&places)?;
        let conf = ClusterConf::load(&places.config).ok();
        let log = conf.as_ref().map(|c| &c.logging);
        let boot = kernel_text(BOOT_ID)?;
        let running = Running::new(places.run.join("running"), boot);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|e| e.to_string())?.block_on(async {
            let (done, results) = mpsc::channel(QUEUE);
            let variables = places.environment().for_agents;
            let lrm = Lrm::new(executor(&places, node, carried.agents, log, variables), done);
            let lrm = lrm.map_err(|e| format!("cannot run agents: {e}"))?;
            Ok(supervisor::release(&lrm, results, &running).await)
        })
    };
    run().unwrap_or_else(|error| {
        say(&format!("crmd: cannot stop the running resources: {error}"));
        ExitCode::FAILURE
    })
}

/// The name of this node. What is wrong with cluster.conf may be why there is no daemon: it is the host's
/// then.
fn node_name(places: &Places) -> Result<String, String> {
    let hostname = nix::unistd::gethostname().map_err(|e| e.to_string())?;
    let hostname = hostname.to_string_lossy().into_owned();
    let conf = ClusterConf::load(&places.config).ok();
    let addresses = local_addresses().unwrap_or_default();
    let local =
        conf.as_ref().and_then(|c| recall_local(c, &hostname, &addresses, &places.state).ok());
    Ok(local.map_or(hostname.clone(), |l| l.name.clone()))
}

/// How agents are run on this node.
fn executor(
    places: &Places,
    node: &str,
    agents: Vec<BuiltIn>,
    log: Option<&LoggingConf>,
    variables: Variables,
) -> LrmConfig {
    let run = ("CRM_RUN_DIR".to_string(), places.run.display().to_string());
    LrmConfig {
        node_name: node.to_string(),
        run_dir: places.run.clone(),
        built_in: agents,
        paths: crm_lrm::agents::AgentPaths { any_fence_name: true, ..Default::default() },
        secrets: places.state.join("secrets"),
        in_flight: Some(places.run.join(supervisor::AGENT_NOTES)),
        describe: true,
        // Our commands, called by agents, are to find this daemon.
        environment: log
            .into_iter()
            .flat_map(logging::for_agents)
            .chain(variables)
            .chain([run, (crm_core::scalar::condition::SUPPORTED.into(), "1".into())])
            .collect(),
        ..LrmConfig::default()
    }
}

fn start(carried: Carried, link: Supervisor) -> Result<End, String> {
    let places = Places::from_environment();
    // An unconfigured machine gets its error before anything is created.
    ClusterConf::load(&places.config)?;
    let key = AuthKey::load(&places.authkey).map_err(|e| e.to_string())?;
    // Recovery may replace cluster.conf, and must not touch a change that a running daemon has staged.
    let _lock = await_lock(&places)?;
    let next_nodes = nodelist::recover(&places.config, &places.state)?;
    let conf = list_record::numbered(ClusterConf::load(&places.config)?, &places.state);
    let hostname = nix::unistd::gethostname().map_err(|e| e.to_string())?;
    let addresses = local_addresses().map_err(|e| format!("no network interfaces: {e}"))?;
    let local = recall_local(&conf, &hostname.to_string_lossy(), &addresses, &places.state)
        .map_err(|e| e.to_string())?
        .clone();
    let log = logging::start(&conf.logging)?;
    let errors = conf.warnings.iter().filter(|remark| remark.severity == Severity::Error);
    let mut unprotected: Vec<String> =
        errors.map(|error| format!("cluster.conf: {}", error.message)).collect();
    for (severity, remark) in conf.remarks() {
        match severity {
            // What does not protect as the file says must not be found in a logfile only.
            Severity::Error if conf.logging.logfile.is_some() => logging::error_everywhere(&remark),
            Severity::Error => tracing::error!("{remark}"),
            Severity::Warning | Severity::Note => tracing::warn!("{remark}"),
        }
    }
    prepare_directories(&places, &carried)?;
    if let Err(error) = remember_local(&local, &hostname.to_string_lossy(), &places.state) {
        tracing::warn!("cannot record this node's ID in {}: {error}", places.state.display());
    }
    if conf.list > list_record::number(&places.state)
        && let Err(error) = list_record::store(&conf, &places.state)
    {
        tracing::warn!("cannot record the node list: {error}");
    }
    if conf.corosync_api {
        corosync_api::check_no_lockspaces()?;
    }
    let cib_dir = places.state.join("cib");
    let last_alive = storage::space::last_probe(&cib_dir);
    let (replica, remarks) = storage::open(&cib_dir).map_err(|e| e.to_string())?;
    remarks.iter().for_each(|r| tracing::warn!("{r}"));
    let history = places.history();
    let journal = Journal::start(&history)
        .map_err(|e| format!("cannot keep a history in {}: {e}", history.display()))?;
    let boot = kernel_text(BOOT_ID)?;
    let running = Running::new(places.run.join("running"), boot.clone());
    let Environment { for_agents, start_state, problem } = places.environment();
    if let Some(problem) = problem {
        tracing::error!("{problem}");
        unprotected.push(format!("{}: {problem}", local.name));
    }
    // A node that takes over running resources, after a restart or an import, has not left the cluster.
    let is_imported = std::fs::remove_file(places.run.join(IMPORT_FLAG)).is_ok();
    let start_state = start_state.filter(|_| !is_imported && running.last_run() == LastRun::Left);
    let boot_age_ms =
        crate::clock::age_of_boot().and_then(|age| i64::try_from(age.as_millis()).ok());
    let settings = Settings {
        incarnation: kernel_text("/proc/sys/kernel/random/uuid")?,
        boot,
        booted_by_ms: boot_age_ms.map(|age| -age),
        version: env!("CARGO_PKG_VERSION").to_string(),
        utc_offset_s: crm_core::rules::Moment::now().offset,
        last_input: journal.last_input(),
        last_run: running.last_run(),
        machine: kernel_text(PRODUCT_UUID).ok(),
        ..Settings::new(&conf, local.id)
    };
    let beginning = Beginning {
        node: local.name.clone(),
        incarnation: settings.incarnation.clone(),
        boot: settings.boot.clone(),
        traces: Traces::take(&history, &running, &settings.boot, last_alive),
    };
    let mut ring =
        EngineConfig::new(&conf, local.id, key, places.state.clone()).map_err(|e| e.to_string())?;
    ring.last_ring = replica.mark().era.seq;
    let device = (conf.engine == EngineKind::Ring)
        .then(|| Follower::new(&conf, local.id, places.config.with_file_name("witness.pem")))
        .flatten();
    let api =
        conf.corosync_api.then(|| corosync_api::bind(&conf, local.id, &ring.nodes, &places.run));
    let api = api.transpose().unwrap_or_else(|error| {
        // The resources that do not need the API can still be managed.
        let text = format!(
            "{} cannot serve Corosync's client API: {error}. Stop corosync if it runs, then run 'crm cluster restart'",
            local.name
        );
        tracing::error!("{text}");
        unprotected.push(text);
        None
    });
    let agents_log = conf.logging.clone();
    let in_force = InForce::new(places.config.clone(), conf, log);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|e| e.to_string())?;
    let end = runtime.block_on(async {
        let secrets = crm_lrm::secrets::all(&places.state.join("secrets"));
        let lease = supervisor::take_lease(&places.run).unwrap_or(LEAST_LEASE);
        let controller = Controller::new(settings, replica);
        ring.list.config = controller.initial_quorum();
        // Left by `cluster start --wait-for-all`, for this start only.
        let waits_for_all = std::fs::remove_file(places.run.join("wait-for-all")).is_ok();
        ring.list.config.wait_for_all |= waits_for_all;
        let controller = match &next_nodes {
            Some(next) => controller.with_next_nodes(next),
            None => controller,
        };
        // A node that inherits running resources has a past, even if no ledger records it yet.
        let is_new = !is_imported
            && running.last_run() == LastRun::Left
            && journal.archive().ledger().is_none();
        let controller = controller
            .with_secrets(secrets)
            .with_fence_state(FenceStateFile::load(&places.state))
            .with_running(running.all())
            .with_saved(|name| running.saved(name))
            .with_unprotected(unprotected)
            .with_new_ledger(is_new)
            .with_start_state(start_state)
            .with_lease(lease);
        let kept = Kept { running, journal, beginning, supervisor: link, device, api };
        let lrm = executor(&places, &local.name, carried.agents, Some(&agents_log), for_agents);
        serve(&places, &local.name, controller, ring, kept, in_force, lrm).await
    });
    // A panic of a task that is being dropped must not turn a clean exit into a restart.
    drop(std::panic::take_hook());
    // Threads that still work for somebody (a plan, a device) are not waited for.
    runtime.shutdown_background();
    end
}

/// What the daemon keeps beside its replica.
struct Kept {
    running: Running,
    journal: Journal,
    beginning: Beginning,
    supervisor: Supervisor,
    device: Option<Follower>,
    api: Option<crm_corosync_api::ipc::Server>,
}

async fn serve(
    places: &Places,
    node: &str,
    controller: Controller,
    ring: EngineConfig,
    Kept { running, journal, beginning, supervisor, device, api }: Kept,
    in_force: InForce,
    lrm: LrmConfig,
) -> Result<End, String> {
    let supervision = Supervision::new(supervisor.clone(), controller.health())?;
    let cib_directory = places.state.join("cib");
    let disk = Disk::start(&cib_directory, places.state.join("secrets"))?;
    let disk_probe = DiskProbe::start(cib_directory.clone())
        .map_err(|e| format!("cannot start the thread that probes the disk: {e}"))?;
    tokio::spawn(crm_lrm::threads::keep_one_ready());
    let (key, peers) = (ring.key.clone(), ring.nodes.clone());
    let kind = in_force.conf().engine;
    let local = peers.iter().find(|peer| peer.id == ring.local);
    let join_address = local.and_then(|peer| peer.addresses.first().copied());
    let local = ring.local;
    let mut connection = match kind {
        EngineKind::Ring => engine::ring::start(ring, device).map_err(|e| e.to_string())?,
        EngineKind::Corosync => engine::corosync::start(&ring, RandomState::new().hash_one(node))?,
    };
    if let Some(api) = api {
        connection = corosync_api::start(connection, api, local, peers.clone())
            .map_err(|e| format!("cannot start the thread for Corosync's client API: {e}"))?;
    }
    let engine = Arc::clone(&connection.engine);
    let keys =
        Keys::start(&places.authkey, key, node, places.shared_with_corosync(), Arc::clone(&engine))
            .map_err(|e| format!("cannot start the thread for the cluster key: {e}"))?;
    let (done, results) = mpsc::channel(QUEUE);
    let lrm = Lrm::new(lrm, done).map_err(|e| format!("cannot run agents: {e}"))?;
    let (ask, requests) = mpsc::channel(QUEUE);
    let join_service = JoinService {
        state: places.state.clone(),
        config: places.config.clone(),
        authkey: places.authkey.clone(),
        tokens: Tokens::new(&places.state),
        remote_tokens: Tokens::new(&places.state.join(crm_remoted::enrollment::TOKENS)),
        requests: ask.clone(),
    };
    if let Some(address) = join_address
        && let Err(error) = join_service.start(address)
    {
        tracing::warn!("no machine can join through this node: TCP on {address}: {error}");
    }
    let watchers = server::Watchers::default();
    let socket = places.socket();
    let open = gate::is_open(controller.replica().cib());
    if let Err(error) = crate::agent_updates::serve(&places.run, node, ask.clone()) {
        tracing::warn!(
            "agents have no socket for their attributes and call attrd_updater: {error}"
        );
    }
    let fetch = HistoryFetch::start(local, journal.archive(), ask.clone());
    let history = HistorySource {
        node: node.into(),
        archive: journal.archive(),
        config: places.config.clone(),
        run: places.run.clone(),
    };
    let (proxy, api) = server::start(&socket, ask, watchers.clone(), journal.archive(), node, open)
        .map_err(|e| format!("cannot serve on {}: {e}", socket.display()))?;
    let hosts = RemoteHosts::new(places.state.join("secrets"), api, Arc::new(proxy));
    logging::notice(&format!("crmd: {node} is ready"));
    notify::ready(node);
    tokio::spawn(supervisor.beat(Arc::clone(&engine)));
    let (background, completions) = Background::channel();
    let state = places.state.clone();
    let parts = Parts {
        group: Group::new(connection),
        executor: Box::new(lrm.clone()),
        results,
        remotes: crate::executor::remote::Remotes::new(hosts.clone(), hosts, lrm.clone()),
        fencer: Fencer::new(lrm.clone(), background.clone()),
        planner: Planner::new(background.clone()),
        checks: driver::Checks::default(),
        recording: driver::Recording::new(background.clone()),
        disk,
        cib_copy: places
            .shared_with_corosync()
            .map(|shared| adopt::CibCopy::start(shared, node, controller.replica())),
        fence_state: FenceStateFile::start(&places.state),
        disk_probe,
        running,
        scores: ScoreFile::new(&places.run, node),
        clients: Clients::new(requests, server::SocketMode::new(socket.clone(), open)),
        observer: Observer::new(journal.archive().ledger(), lrm.clone(), background.clone()),
        events: EventLog::start(journal, watchers, Alerts::new(&lrm), beginning),
        fetch,
        output: AgentOutput::new(node, places.state.join("secrets"), background.clone()),
        queries: NodeQueries::new(places.config.clone(), lrm, history, background.clone()),
        configuration: Configuration::new(in_force, keys, state, &peers, engine, background),
        supervision,
        completions,
    };
    let end = driver::run(controller, parts, cib_directory).await;
    // A client that comes later sees at once that nobody is there.
    let _ = std::fs::remove_file(&socket);
    Ok(end)
}

/// Creates the state directory, and the links that agents call.
fn prepare_directories(places: &Places, carried: &Carried) -> Result<(), String> {
    modes::close(&places.state).map_err(|e| cannot_make(&places.state, &e))?;
    // Only our own directory: what is around a file that was put elsewhere is not ours.
    let own = Path::new("/etc/crm");
    let written = if places.config.starts_with(own) { own } else { &places.config };
    modes::protect(written).iter().for_each(|trouble| tracing::warn!("{trouble}"));
    let bin = places.run.join("bin");
    if let Err(error) = (carried.make_links)(&bin) {
        tracing::warn!("agents will not find our commands: {error}");
    }
    // Agents of the field expect it; without the right to make it they say so themselves.
    if let Err(error) = std::fs::create_dir_all("/run/resource-agents") {
        tracing::debug!("cannot make /run/resource-agents: {error}");
    }
    Ok(())
}

fn cannot_make(path: &Path, error: &std::io::Error) -> String {
    format!("cannot make {}: {error}", path.display())
}

/// Creates the run directory, and takes the lock that only one daemon has.
fn lock(places: &Places) -> Result<nix::fcntl::Flock<std::fs::File>, String> {
    modes::share(&places.run).map_err(|e| cannot_make(&places.run, &e))?;
    let path = places.run.join("crmd.lock");
    let file = std::fs::File::create(&path).map_err(|e| cannot_make(&path, &e))?;
    nix::fcntl::Flock::lock(file, nix::fcntl::FlockArg::LockExclusiveNonblock)
        .map_err(|_| format!("another crmd is running with {}", places.run.display()))
}

/// The same, but waits for a holder that serves no clients: a daemon that is exiting, or a process that only tests the lock.
fn await_lock(places: &Places) -> Result<nix::fcntl::Flock<std::fs::File>, String> {
    let end = std::time::Instant::now() + Duration::from_secs(2);
    loop {
        let locked = lock(places);
        if locked.is_ok()
            || std::time::Instant::now() >= end
            || std::os::unix::net::UnixStream::connect(places.socket()).is_ok()
        {
            return locked;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn kernel_text(path: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(path).map_err(|e| format!("cannot read {path}: {e}"))?;
    Ok(text.trim().to_string())
}

fn say_out(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}
