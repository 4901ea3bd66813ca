//! The command line of `crm web`.

use std::io::Write as _;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Parser, Subcommand};
use crm_client::access;
use crm_lrm::BuiltIn;
use crm_messaging::address;
use crm_service::journal::{self, Priority};
use crm_service::manager::{self, NotifyState};
use nix::unistd::Uid;

use crate::app::App;
use crate::auth::Authority;
use crate::auth::accounts::Accounts;
use crate::auth::control::{self, Output, Request};
use crate::auth::tokens::{DaemonVault, Tokens, Wanted};
use crate::auth::users;
use crate::broker::process::{self, Settings};
use crate::broker::{Broker, Link};
use crate::cluster::Cluster;
use crate::http::{server, tls};

const PORT: u16 = 7630;

/// Serve the web console and the HTTP API.
///
/// With --report or CIB_file it needs no cluster: it listens on the loopback address without TLS, and prints a link
/// that logs in.
#[derive(Parser)]
#[command(name = "crm web", bin_name = "crm web")]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The address to listen on [default: port 7630 of all addresses].
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Option<SocketAddr>,
    /// A PEM certificate chain [default: a generated, self-signed certificate].
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The PEM private key of the certificate.
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Serve plain HTTP, for a reverse proxy or an ssh tunnel. Allowed only on a loopback address.
    #[arg(long, conflicts_with = "cert")]
    no_tls: bool,
    /// Show a report of 'crm report' (an archive or a directory) instead of a cluster.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// List another cluster beside this one, by the URL of its console. Can be repeated.
    #[arg(long = "cluster", value_name = "URL", value_parser = origin)]
    clusters: Vec<String>,
    /// Print the OpenAPI document of the API, and exit.
    #[arg(long)]
    openapi: bool,
    /// Where the certificate, the control socket and this node's records of API tokens are kept.
    #[arg(
        long,
        value_name = "DIR",
        global = true,
        env = "CRM_WEB_DIR",
        default_value = "/var/lib/crm-web"
    )]
    state_dir: PathBuf,
}

#[derive(Subcommand)]
enum Command {
    /// Print a link that logs in once, within five minutes.
    Login {
        /// Log in as another user (root only).
        #[arg(long)]
        user: Option<String>,
    },
    /// Manage API tokens.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage the browser sessions of this node's console.
    #[command(subcommand)]
    Session(SessionCommand),
}

#[derive(Subcommand)]
enum SessionCommand {
    /// List your sessions; root sees all.
    List,
    /// End a session, or all sessions and unused links of a user.
    End {
        /// The ID that 'list' shows.
        #[arg(required_unless_present = "user", conflicts_with = "user")]
        id: Option<String>,
        /// The user (another one than you: root only).
        #[arg(long)]
        user: Option<String>,
    },
}

#[derive(Subcommand)]
enum TokenCommand {
    /// Create a token and print its secret.
    Create {
        /// A name for the token.
        name: String,
        /// The user whose ACLs apply (root only).
        #[arg(long)]
        user: Option<String>,
        /// Allow only requests that change nothing.
        #[arg(long)]
        read_only: bool,
        /// How long the token is valid, such as 90d or 12h [default: until it is revoked].
        #[arg(long, value_name = "TIME", value_parser = lifetime)]
        expires_in: Option<u64>,
    },
    /// List your tokens; root sees all.
    List,
    /// Revoke a token.
    Revoke {
        /// The name of the token.
        name: String,
    },
}

/// The origin becomes part of the content security policy, so it must be nothing more than that.
fn origin(url: &str) -> Result<String, String> {
    let url = url.trim_end_matches('/');
    let host = url.strip_prefix("https://").or(url.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-:".contains(c);
    match !host.is_empty() && host.chars().all(is_plain) {
        true => Ok(url.into()),
        false => Err("expected https://HOST:PORT, with a host name or an IPv4 address".into()),
    }
}

/// A time with its unit, in seconds.
fn lifetime(text: &str) -> Result<u64, String> {
    let seconds = |(unit, factor): (char, u64)| {
        text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(factor).filter(|time| *time > 0)
    };
    let units = [('s', 1), ('m', 60), ('h', 3600), ('d', 24 * 3600)];
    units
        .into_iter()
        .find_map(seconds)
        .ok_or("expected a number and s, m, h or d, such as 90d".into())
}

/// Runs `crm web`; `built_in` are the agents in this executable.
pub fn main(words: &[String], built_in: Vec<BuiltIn>) -> ExitCode {
    let words = std::iter::once("crm web").chain(words.iter().map(String::as_str));
    let mut arguments = match Arguments::try_parse_from(words) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    if arguments.openapi {
        print(&format!("{:#}", *crate::api::openapi::DOCUMENT));
        return ExitCode::SUCCESS;
    }
    let outcome = match arguments.command.take() {
        Some(command) => control::send(&arguments.state_dir, &command.into()).map(show),
        None if process::is_server() => serve_unprivileged(built_in),
        None => serve(arguments, built_in),
    };
    outcome.map_or_else(
        |text| {
            let _ = writeln!(std::io::stderr(), "ERROR: {text}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

impl From<Command> for Request {
    fn from(command: Command) -> Request {
        match command {
            Command::Login { user } => Request::Login { user },
            Command::Token(TokenCommand::Create { name, user, read_only, expires_in }) => {
                Request::CreateToken {
                    wanted: Wanted { name, read_only, lifetime_s: expires_in },
                    user,
                }
            }
            Command::Token(TokenCommand::List) => Request::ListTokens,
            Command::Token(TokenCommand::Revoke { name }) => Request::RevokeToken { name },
            Command::Session(SessionCommand::List) => Request::ListSessions,
            Command::Session(SessionCommand::End { user: Some(user), .. }) => {
                Request::EndSessionsOf { user }
            }
            Command::Session(SessionCommand::End { id, .. }) => {
                Request::EndSession { id: id.unwrap_or_default() }
            }
        }
    }
}

fn show(Output { text, warning }: Output) {
    if let Some(warning) = warning {
        let _ = writeln!(std::io::stderr(), "WARNING: {warning}");
    }
    print(&text);
}

fn print(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

fn source(report: Option<&Path>) -> Result<Cluster, String> {
    let cluster = match (report, access::file_in_use()) {
        (Some(report), _) => Cluster::report(report)?,
        (None, Some(file)) => Cluster::File(file),
        (None, None) => return Ok(Cluster::Daemon(access::socket_path())),
    };
    cluster.access(users::own()).cib().map_err(|error| error.to_string())?;
    Ok(cluster)
}

fn bind(wanted: Option<SocketAddr>, is_local: bool) -> Result<TcpListener, String> {
    let listener = match wanted {
        Some(wanted) => address::listen(wanted),
        None if is_local => address::listen((Ipv4Addr::LOCALHOST, PORT).into()),
        None => address::listen((Ipv6Addr::UNSPECIFIED, PORT).into())
            .or_else(|_| address::listen((Ipv4Addr::UNSPECIFIED, PORT).into())),
    };
    let listener = listener.map_err(|error| {
        let place = wanted.map_or_else(|| format!("port {PORT}"), |wanted| wanted.to_string());
        format!("cannot listen on {place}: {error}; --listen chooses another address")
    })?;
    if let Some(warning) = wanted.and_then(address::warning) {
        journal::print(Priority::Warning, &format!("WARNING: {warning}"));
    }
    Ok(listener)
}

/// The sessions, tokens and accounts of a console on a running cluster.
fn authority(cluster: &Cluster, state_dir: &Path) -> Result<Authority, String> {
    // Only root can read the cluster's key and secrets.
    let vault = Uid::effective().is_root().then(|| DaemonVault::new(cluster.clone()));
    let tokens = Tokens::open(state_dir, vault.map(|vault| Box::new(vault) as _))?;
    Ok(Authority { accounts: Accounts::of_system(), tokens, ..Authority::default() })
}

fn serve(arguments: Arguments, built_in: Vec<BuiltIn>) -> Result<(), String> {
    let Arguments { listen, cert, key, no_tls, report, clusters, state_dir, .. } = arguments;
    manager::detach_from_environment();
    let cluster = source(report.as_deref())?;
    let is_live = cluster.is_live();
    let is_exposed = listen.is_some_and(|address| !address.ip().is_loopback());
    if no_tls && is_exposed {
        return Err(
            "--no-tls would send passwords unencrypted; use it with a loopback address".into()
        );
    }
    let listener = bind(listen, no_tls || !is_live)?;
    let address = listener.local_addr().map_err(|error| error.to_string())?;
    let has_tls = !no_tls && (is_live || is_exposed || cert.is_some());
    let hostname = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let scheme = if has_tls { "https" } else { "http" };
    let url = match address.ip().is_unspecified() {
        true => format!("{scheme}://{hostname}:{}/", address.port()),
        false => format!("{scheme}://{address}/"),
    };
    let control = is_live.then(|| control::bind(&state_dir)).transpose()?;
    let certificate = has_tls.then(|| {
        tls::load(cert.zip(key), is_live.then_some(&state_dir), tls::names(&hostname, address.ip()))
    });
    let settings = Settings { certificate: certificate.transpose()?, clusters };
    let (authority, greeting) = match control {
        Some(control) => {
            let authority = Arc::new(authority(&cluster, &state_dir)?);
            let started = control::serve(control, authority.clone(), url.clone());
            started.and_then(|()| authority.start_upkeep()).map_err(|error| error.to_string())?;
            (authority, format!("{url}\nLog in with a password, or run 'crm web login'."))
        }
        None => {
            let authority = Authority::default();
            let secret = authority.permanent_link().map_err(|refusal| refusal.to_string())?;
            (authority.into(), format!("{url}#login={secret}"))
        }
    };
    let announce = || {
        print(&format!("Web console: {greeting}"));
        manager::notify(&[NotifyState::Ready]);
        Ok(())
    };
    let broker = Broker { cluster: cluster.clone(), authority };
    match is_live.then(process::server_account).transpose()?.flatten() {
        Some(account) => process::supervise(broker, &account, listener, &settings, announce),
        None => serve_http(cluster, Link::Local(broker), built_in, listener, settings, announce),
    }
}

/// The child of a `crm web` that root has started.
fn serve_unprivileged(built_in: Vec<BuiltIn>) -> Result<(), String> {
    let (channel, listener, settings) = process::drop_privileges()?;
    let (cluster, broker) = (Cluster::Daemon(access::socket_path()), Link::Remote(channel.clone()));
    serve_http(cluster, broker, built_in, listener, settings, || channel.report_ready())
}

fn serve_http(
    cluster: Cluster,
    broker: Link,
    built_in: Vec<BuiltIn>,
    listener: TcpListener,
    Settings { certificate, clusters }: Settings,
    announce: impl FnOnce() -> std::io::Result<()>,
) -> Result<(), String> {
    let tls = certificate.map(tls::acceptor).transpose()?;
    let port = listener.local_addr().map_err(|error| error.to_string())?.port();
    let app = App {
        clusters,
        tls: tls.is_some(),
        has_passwords: cluster.is_live(),
        ..App::new(cluster, broker, built_in, port)
    };
    let served = announce().and_then(|()| server::run(Arc::new(app), listener, tls, true));
    served.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lifetime_needs_a_unit() {
        assert_eq!(["90d", "12h", "5m", "1s"].map(lifetime), [7_776_000, 43_200, 300, 1].map(Ok));
        for wrong in ["", "d", "90", "0d", "-1d", "1w", "1é", "99999999999999999d"] {
            assert!(lifetime(wrong).is_err(), "{wrong}");
        }
    }
}
