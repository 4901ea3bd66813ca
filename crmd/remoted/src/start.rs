//! From the command line to a running daemon.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crm_lrm::{BuiltIn, Lrm, LrmConfig};
use crm_service::fields::TextOnly;
use crm_service::journal::{self, Journal, Priority};
use crm_service::manager::{self, NotifyState};
use nix::sys::signal::SigSet;
use nix::sys::socket::{setsockopt, sockopt};
use nix::sys::stat::{Mode, umask};
use tokio::net::{TcpListener, TcpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::daemon::{Daemon, Inputs};
use crate::settings::{Options, Settings, USAGE};
use crate::{connections, init, instance, local_socket};

/// Requests and results that may wait for the main loop.
const QUEUE: usize = 16;

/// Creates links to the executable, under the names of its commands, in a directory.
type MakeLinks = fn(&Path) -> Result<(), String>;

/// Runs the remote daemon in the foreground. `agents` are those that are built into the executable.
pub fn run(arguments: &[String], agents: Vec<BuiltIn>, make_links: MakeLinks) -> ExitCode {
    let print = |text: &str| {
        let _ = writeln!(io::stdout(), "{text}");
        ExitCode::SUCCESS
    };
    let fail = |text: &str, status: u8| {
        journal::print(Priority::Error, &format!("crm remoted: {text}"));
        ExitCode::from(status)
    };
    let options = match Options::parse(arguments) {
        Ok(options) if options.help => return print(USAGE),
        Ok(options) if options.version => {
            return print(concat!("crm remoted ", env!("CARGO_PKG_VERSION")));
        }
        Ok(options) => options,
        Err(error) => return fail(&format!("{error} (try --help)"), 64),
    };
    if std::process::id() == 1 {
        return init::supervise().unwrap_or_else(|error| fail(&error.to_string(), 1));
    }
    match Settings::load(options).and_then(|settings| start(settings, agents, make_links)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, 1),
    }
}

fn start(settings: Settings, agents: Vec<BuiltIn>, make_links: MakeLinks) -> Result<(), String> {
    // Agents inherit both.
    umask(Mode::from_bits_truncate(0o022));
    SigSet::all().thread_unblock().map_err(|error| error.to_string())?;
    manager::detach_from_environment();
    let journal = start_logging(&settings)?;
    let run = &settings.run;
    let bin = run.join("bin");
    fs::create_dir_all(&bin).map_err(|e| format!("cannot create {}: {e}", bin.display()))?;
    let lock = instance::lock(run)?;
    local_socket::remove_stale(run)?;
    if let Err(error) = make_links(&bin) {
        tracing::warn!("agents will not find the cluster's commands: {error}");
    }
    // Many agents keep their state there, and report it themselves if it is missing.
    let _ = fs::create_dir_all("/run/resource-agents");
    let (done, results) = mpsc::channel(QUEUE);
    let lrm = Lrm::new(executor(&settings, agents), done);
    let lrm = lrm.map_err(|error| format!("cannot run agents: {error}"))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let handle = |kind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
        let terminate = handle(SignalKind::terminate())?;
        let interrupt = handle(SignalKind::interrupt())?;
        // The terminal from which the daemon was started may close.
        let _hangup = handle(SignalKind::hangup())?;
        let port = settings.port;
        let listener = listen(settings.address, port).await;
        let listener = listener.map_err(|e| format!("cannot listen on TCP port {port}: {e}"))?;
        let (events, connections) = mpsc::channel(QUEUE);
        let accept = connections::accept(listener, settings.authentication.clone(), events);
        let listener = tokio::spawn(accept).abort_handle();
        instance::set_listening(&lock, port).map_err(|e| format!("{}: {e}", run.display()))?;
        tracing::info!("crm {} is listening on TCP port {port}", env!("CARGO_PKG_VERSION"));
        manager::notify(&[NotifyState::Ready]);
        Daemon::new(lrm, run, settings.state.join("secrets"))
            .run(Inputs { listener, connections, results, terminate, interrupt })
            .await;
        tracing::info!("the remote daemon has stopped");
        journal.iter().for_each(|journal| journal.flush(Duration::from_millis(200)));
        Ok(())
    })
}

/// Without an address it listens on all, for IPv4 too.
async fn listen(address: Option<IpAddr>, port: u16) -> io::Result<TcpListener> {
    if let Some(address) = address {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        // At boot, the address may appear later.
        setsockopt(&socket, sockopt::IpFreebind, &true)?;
        socket.bind((address, port).into())?;
        return socket.listen(128);
    }
    let Ok(socket) = TcpSocket::new_v6() else {
        return TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await;
    };
    setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(128)
}

fn executor(settings: &Settings, agents: Vec<BuiltIn>) -> LrmConfig {
    let facility = if Path::new("/dev/log").exists() { "daemon" } else { "none" };
    let mut environment = BTreeMap::from([("HA_LOGFACILITY".into(), facility.into())]);
    environment
        .extend(settings.logfile.iter().map(|f| ("HA_LOGFILE".into(), f.display().to_string())));
    environment.extend(settings.for_agents.clone());
    environment.insert("CRM_RUN_DIR".into(), settings.run.display().to_string());
    LrmConfig {
        // The holder names the node in each operation.
        node_name: nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned(),
        run_dir: settings.run.clone(),
        built_in: agents,
        secrets: settings.state.join("secrets"),
        in_flight: Some(settings.run.join("agents")),
        environment,
        ..LrmConfig::default()
    }
}

/// Logs to the journal and to the logfile, or else to standard error.
fn start_logging(settings: &Settings) -> Result<Option<Journal>, String> {
    let journal = manager::has_journal().then(|| Journal::start("crm-remoted")).transpose();
    let journal = journal.map_err(|error| format!("no thread for the journal: {error}"))?;
    let writer = match settings.logfile.clone() {
        None if journal.is_some() => BoxMakeWriter::new(io::sink),
        None => BoxMakeWriter::new(io::stderr),
        Some(path) => {
            // If the directory cannot be created, opening the file reports why.
            let _ = path.parent().map(fs::create_dir_all);
            let open =
                |path: &Path| File::options().append(true).create(true).mode(0o640).open(path);
            open(&path).map_err(|e| format!("cannot write the log {}: {e}", path.display()))?;
            // Lines are rare. Opening the file for each one makes log rotation work without a signal.
            BoxMakeWriter::new(move || -> Box<dyn io::Write> {
                match open(&path) {
                    Ok(file) => Box::new(file),
                    Err(_) => Box::new(io::stderr()),
                }
            })
        }
    };
    let level = if settings.verbose { LevelFilter::DEBUG } else { LevelFilter::INFO };
    let text = tracing_subscriber::fmt::layer().fmt_fields(TextOnly).with_writer(writer);
    let text = text.with_ansi(false).with_target(false);
    let subscriber = tracing_subscriber::registry().with(level).with(text).with(journal.clone());
    subscriber.try_init().map(|()| journal).map_err(|e| e.to_string())
}
