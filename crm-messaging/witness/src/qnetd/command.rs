//! `crm qnetd`, and the name `corosync-qnetd`.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand, ValueEnum};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, UnixListener};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use super::{serve, shown};
use crate::server::{ClusterStatus, Rules};
use crate::tls::Authority;
use crate::wire::Tls;

/// The most clients without `-m`: what a small machine bears, and more than anybody has.
const MOST_CLIENTS: usize = 10_000;
/// File descriptors kept free for the listeners, the status socket and connections that are being closed.
const RESERVED_FILES: usize = 64;

/// A witness for clusters: gives one vote to one side when the nodes of a cluster are parted.
///
/// It speaks the protocol of corosync-qnetd. It runs in the foreground on a host that belongs to none of
/// its clusters.
#[derive(Debug, Parser)]
#[command(name = "crm qnetd", args_conflicts_with_subcommands = true, disable_version_flag = true)]
struct Command {
    #[command(subcommand)]
    task: Option<Task>,
    #[command(flatten)]
    server: ServerOptions,
    /// Its certificates and the authority that signs those of clusters; made at the first start.
    #[arg(long, env = "CRM_QNETD_DIR", default_value = "/etc/crm/qnetd", global = true)]
    directory: PathBuf,
    /// Where its status is asked for.
    #[arg(long, env = "CRM_RUN_DIR", default_value = "/run/crm", global = true)]
    run_directory: PathBuf,
}

#[derive(Debug, Args)]
struct ServerOptions {
    /// Listens on IPv4 only.
    #[arg(short = '4', conflicts_with = "ipv6")]
    ipv4: bool,
    /// Listens on IPv6 only.
    #[arg(short = '6')]
    ipv6: bool,
    /// Logs all details.
    #[arg(short = 'd', action = clap::ArgAction::Count)]
    debug: u8,
    /// Stays in the foreground, as always.
    #[arg(short = 'f')]
    foreground: bool,
    /// The address to listen on; all by default.
    #[arg(short = 'l', value_name = "ADDRESS")]
    listen: Option<IpAddr>,
    /// The TCP port.
    #[arg(short = 'p', value_name = "PORT", default_value_t = 5403)]
    port: u16,
    /// Whether clients use TLS. Without it anybody who reaches this host can take a cluster's vote.
    #[arg(short = 's', value_name = "TLS", default_value = "required")]
    tls: TlsChoice,
    /// Whether clients need a certificate with the name of their cluster.
    #[arg(short = 'c', value_name = "ON", default_value = "on")]
    certificate: Switch,
    /// The most clients at the same time; 0: 10000.
    #[arg(short = 'm', value_name = "CLIENTS", default_value_t = 0)]
    most: usize,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TlsChoice {
    On,
    Off,
    #[value(alias = "req")]
    Required,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Shows connected clusters, their nodes, and who has the vote.
    Status {
        /// For programs.
        #[arg(long)]
        json: bool,
    },
    /// Makes the certificate of a cluster: one file to copy to /etc/crm/witness.pem on all its nodes.
    Sign {
        /// The cluster's `cluster_name`.
        cluster: String,
    },
}

/// Runs the program with its arguments.
pub fn run(arguments: &[String]) -> ExitCode {
    let words = std::iter::once("crm qnetd").chain(arguments.iter().map(String::as_str));
    let command = match Command::try_parse_from(words) {
        Ok(command) => command,
        Err(error) => {
            // Without anybody to read it the status still says it.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    let socket = command.run_directory.join("qnetd.sock");
    let done = match &command.task {
        Some(Task::Status { json }) => status(&socket, *json),
        Some(Task::Sign { cluster }) => sign(&command.directory, cluster),
        None => server(&command, &socket),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            let _ = writeln!(std::io::stderr(), "crm qnetd: {why}");
            ExitCode::FAILURE
        }
    }
}

fn say(text: &str) -> Result<(), String> {
    std::io::stdout().write_all(text.as_bytes()).map_err(|error| error.to_string())
}

fn status(socket: &Path, json: bool) -> Result<(), String> {
    let mut answer = String::new();
    let asked = UnixStream::connect(socket).and_then(|mut s| s.read_to_string(&mut answer));
    asked.map_err(|error| {
        format!("no server answers on {}: {error}; start it with `crm qnetd`", socket.display())
    })?;
    if json {
        return say(&(answer + "\n"));
    }
    let value = serde_json::from_str(&answer).map_err(|error| error.to_string())?;
    say(&shown::text(&value))
}

fn sign(directory: &Path, cluster: &str) -> Result<(), String> {
    let authority = Authority::open(directory).map_err(|error| error.to_string())?;
    let file = authority.sign(cluster).map_err(|error| error.to_string())?;
    say(&format!(
        "{}\nCopy it to /etc/crm/witness.pem on every node of `{cluster}`; it has a secret key.\n",
        file.display()
    ))
}

fn server(command: &Command, socket: &Path) -> Result<(), String> {
    let options = &command.server;
    let level = if options.debug > 0 { tracing::Level::DEBUG } else { tracing::Level::INFO };
    // Another subscriber only exists where this runs within a test.
    let _ = tracing_subscriber::fmt().with_max_level(level).with_writer(std::io::stderr).try_init();
    let rules = Rules {
        tls: match options.tls {
            TlsChoice::On => Tls::Supported,
            TlsChoice::Off => Tls::Unsupported,
            TlsChoice::Required => Tls::Required,
        },
        client_certificate: options.certificate == Switch::On,
    };
    let tls = if rules.tls == Tls::Unsupported {
        None
    } else {
        let authority = Authority::open(&command.directory).map_err(|error| error.to_string())?;
        let identity = authority.server().map_err(|error| error.to_string())?;
        let config =
            identity.server(rules.client_certificate).map_err(|error| error.to_string())?;
        Some(config)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let addresses = match (options.listen, options.ipv4, options.ipv6) {
            (Some(address), ..) => vec![address],
            (None, true, _) => vec![Ipv4Addr::UNSPECIFIED.into()],
            (None, _, true) => vec![Ipv6Addr::UNSPECIFIED.into()],
            // The wildcard of IPv6 takes both, where the host has it.
            (None, false, false) => {
                vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()]
            }
        };
        let listener = listener(&addresses, options.port)?;
        let asked = answer(socket)?;
        let most = client_limit(if options.most == 0 { MOST_CLIENTS } else { options.most });
        let shown = listener.local_addr().map_err(|error| error.to_string())?;
        tracing::info!("a witness for clusters on {shown}");
        let caught = |kind| signal(kind).map_err(|error| error.to_string());
        let mut ends = [caught(SignalKind::terminate())?, caught(SignalKind::interrupt())?];
        let [terminate, interrupt] = &mut ends;
        tokio::select! {
            () = serve(vec![listener], rules, tls, most, asked) => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        // Who asks later sees at once that nobody is there.
        let _ = std::fs::remove_file(socket);
        Ok(())
    })
}

/// Raises the limit of open files for `wanted` clients, and returns how many clients it allows.
fn client_limit(wanted: usize) -> usize {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return wanted };
    let needed = (wanted.saturating_add(RESERVED_FILES) as u64).min(hard);
    let raised = soft < needed && setrlimit(Resource::RLIMIT_NOFILE, needed, hard).is_ok();
    let files = usize::try_from(if raised { needed } else { soft }).unwrap_or(usize::MAX);
    let allowed = files.saturating_sub(RESERVED_FILES).clamp(1, wanted);
    if allowed < wanted {
        tracing::warn!(
            "the limit of {files} open files allows {allowed} clients, not {wanted}; raise it (LimitNOFILE=, ulimit -n)"
        );
    }
    allowed
}

/// The first of these addresses that this host can listen on.
fn listener(addresses: &[IpAddr], port: u16) -> Result<TcpListener, String> {
    let mut why = String::new();
    for address in addresses {
        let at = SocketAddr::new(*address, port);
        if let Some(warning) = crm_messaging::address::warning(at) {
            tracing::warn!("{warning}");
        }
        let opened = crm_messaging::address::listen(at).and_then(|listener| {
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        });
        match opened {
            Ok(listener) => return Ok(listener),
            Err(error) => why = format!("cannot listen on {at}: {error}"),
        }
    }
    Err(why + "; is another qnetd running here?")
}

/// Answers whoever connects to the socket with the status.
fn answer(socket: &Path) -> Result<mpsc::Receiver<oneshot::Sender<Vec<ClusterStatus>>>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", socket.display());
    if UnixStream::connect(socket).is_ok() {
        return Err(format!("another qnetd is running on {}", socket.display()));
    }
    if let Some(directory) = socket.parent() {
        std::fs::create_dir_all(directory).map_err(failed)?;
    }
    // One that nobody answers on was left by a crash.
    let _ = std::fs::remove_file(socket);
    let listener = UnixListener::bind(socket).map_err(failed)?;
    std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o660)).map_err(failed)?;
    let (ask, asked) = mpsc::channel::<oneshot::Sender<Vec<ClusterStatus>>>(1);
    tokio::spawn(async move {
        loop {
            let Ok((mut stream, _)) = listener.accept().await else {
                // Probably out of file descriptors, which passes.
                tokio::time::sleep(super::ACCEPT_RETRY).await;
                continue;
            };
            let (answer, status) = oneshot::channel();
            if ask.send(answer).await.is_err() {
                return;
            }
            let Ok(status) = status.await else { return };
            let text = shown::json(&status).to_string();
            // Whoever does not read it has to ask again.
            let sent = stream.write_all(text.as_bytes());
            let _ = tokio::time::timeout(super::PATIENCE, sent).await;
        }
    });
    Ok(asked)
}
