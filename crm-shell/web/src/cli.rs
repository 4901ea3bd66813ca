//! The command line of `crm web`.

use std::io::Write as _;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use clap::{Parser, Subcommand};
use crm_client::access;
use crm_lrm::BuiltIn;
use crm_messaging::address;
use crm_service::journal::{self, Priority};
use crm_service::manager::{self, NotifyState};

use crate::app::App;
use crate::auth::control::{self, Request};
use crate::auth::tokens::Tokens;
use crate::auth::users;
use crate::cluster::Cluster;
use crate::{http, lock, sys};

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
    /// Where the certificate, the API tokens and the control socket are kept.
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
        Some(command) => {
            control::send(&arguments.state_dir, &command.into()).map(|text| print(&text))
        }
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
            Command::Token(TokenCommand::Create { name, user, read_only }) => {
                Request::CreateToken { name, user, read_only }
            }
            Command::Token(TokenCommand::List) => Request::ListTokens,
            Command::Token(TokenCommand::Revoke { name }) => Request::RevokeToken { name },
        }
    }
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
    let mut app = App { clusters, ..App::new(cluster, built_in, address.port()) };
    app.tls = !no_tls && (is_live || is_exposed || cert.is_some());
    let hostname = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let scheme = if app.tls { "https" } else { "http" };
    let url = match address.ip().is_unspecified() {
        true => format!("{scheme}://{hostname}:{}/", address.port()),
        false => format!("{scheme}://{address}/"),
    };
    let control = is_live.then(|| control::bind(&state_dir)).transpose()?;
    let names = vec![hostname, "localhost".into(), "127.0.0.1".into(), address.ip().to_string()];
    let tls =
        app.tls.then(|| http::tls::acceptor(cert.zip(key), is_live.then_some(&state_dir), names));
    let tls = tls.transpose()?;
    if is_live {
        app.passwords = Some(sys::check_password);
        app.tokens = Mutex::new(Tokens::open(state_dir.join("tokens.json"))?);
        print(&format!("Web console: {url}\nLog in with a password, or run 'crm web login'."));
    } else {
        let secret =
            lock(&app.sessions).permanent_link(users::own()).map_err(|error| error.text)?;
        print(&format!("Web console: {url}#login={secret}"));
    }
    let app = Arc::new(app);
    if let Some(control) = control {
        control::serve(control, app.clone(), url).map_err(|error| error.to_string())?;
    }
    manager::notify(&[NotifyState::Ready]);
    http::server::run(app, listener, tls, true).map_err(|error| error.to_string())
}
