//! The local socket behind `crm web login`, `session` and `token`. The kernel reports who is calling.

use std::fs::Permissions;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crm_client::describe::offset_time;
use crm_client::predict::now;
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use nix::unistd::{Group, Uid, chown};
use serde::{Deserialize, Serialize};

use super::accounts::Account;
use super::sessions::Sessions;
use super::tokens::{Listed, Wanted};
use super::{Authority, Refusal, Result, users};
use crate::{lock, log};

const SOCKET: &str = "control.sock";
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REQUEST: u64 = 4096;

#[derive(Deserialize, Serialize)]
pub enum Request {
    Login { user: Option<String> },
    CreateToken { wanted: Wanted, user: Option<String> },
    ListTokens,
    RevokeToken { name: String },
    ListSessions,
    EndSession { id: String },
    EndSessionsOf { user: String },
}

/// What a command prints.
#[derive(Deserialize, Serialize)]
pub struct Output {
    pub text: String,
    pub warning: Option<String>,
}

type Answer = std::result::Result<Output, String>;

/// Asks the running server.
pub fn send(directory: &Path, request: &Request) -> Answer {
    let socket = directory.join(SOCKET);
    let exchange = || -> io::Result<Answer> {
        let mut stream = UnixStream::connect(&socket)?;
        stream.set_read_timeout(Some(6 * TIMEOUT))?;
        stream.write_all(&serde_json::to_vec(request)?)?;
        stream.shutdown(Shutdown::Write)?;
        Ok(serde_json::from_reader(io::BufReader::new(stream))?)
    };
    exchange().map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied => {
            format!("you may not use {}: ask root to add you to the group {}", socket.display(), users::GROUP)
        }
        _ => format!(
            "the web console is not running ({}: {error}); start it with 'systemctl enable --now crm-web'",
            socket.display()
        ),
    })?
}

/// Creates the state directory and the socket in it.
pub fn bind(directory: &Path) -> std::result::Result<UnixListener, String> {
    let socket = directory.join(SOCKET);
    if UnixStream::connect(&socket).is_ok() {
        return Err(format!(
            "another 'crm web' uses {}; --state-dir chooses another directory",
            directory.display()
        ));
    }
    let bind = || -> io::Result<UnixListener> {
        std::fs::DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
        // Left by an earlier process. If it cannot be removed, binding reports that.
        let _ = std::fs::remove_file(&socket);
        let listener = UnixListener::bind(&socket)?;
        let group = Group::from_name(users::GROUP).ok().flatten();
        let is_shared = group.is_some_and(|group| chown(&socket, None, Some(group.gid)).is_ok());
        std::fs::set_permissions(
            &socket,
            Permissions::from_mode(if is_shared { 0o660 } else { 0o600 }),
        )?;
        Ok(listener)
    };
    bind().map_err(|error| {
        format!("{}: {error}; --state-dir chooses another directory", socket.display())
    })
}

/// Answers requests in a thread. `url` is that of the console.
pub fn serve(listener: UnixListener, authority: Arc<Authority>, url: String) -> io::Result<()> {
    let converse = move |mut stream: UnixStream| -> io::Result<()> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let caller = users::name_of(Uid::from_raw(getsockopt(&stream, PeerCredentials)?.uid()));
        let request = serde_json::from_reader((&stream).take(MAX_REQUEST))?;
        let answer: Answer =
            answer(&authority, &url, &caller, request).map_err(|it| it.to_string());
        stream.write_all(&serde_json::to_vec(&answer)?)
    };
    // A client that goes away, or sends nonsense, only loses its own answer.
    let accept = move || listener.incoming().flatten().for_each(|stream| _ = converse(stream));
    std::thread::Builder::new().name("control".into()).spawn(accept).map(drop)
}

/// The user for whom a caller asks.
fn subject(caller: &str, user: Option<String>) -> Result<Account> {
    let user = user.unwrap_or_else(|| caller.into());
    // Not hacluster: a login as root would give it more than it has.
    if user != caller && caller != users::own() && caller != "root" {
        return Err(Refusal::Forbidden("only root may act for another user".into()));
    }
    users::admit(&user)?;
    Account::named(&user)
}

pub fn answer(authority: &Authority, url: &str, caller: &str, request: Request) -> Result<Output> {
    users::admit(caller)?;
    let may_manage = |user: &str| user == caller || users::is_administrator(caller);
    let sessions = || lock(&authority.sessions);
    let end = |is_meant: &dyn Fn(&str, &str) -> bool| {
        let count =
            sessions().end(Instant::now(), |id, user| may_manage(user) && is_meant(id, user));
        let text = format!("{count} {}", if count == 1 { "session" } else { "sessions" });
        log(&format!("{caller} ended {text}"));
        (count, format!("{text} ended"))
    };
    let text = match request {
        Request::Login { user } => {
            format!("{url}#login={}", sessions().link(subject(caller, user)?, Instant::now())?)
        }
        Request::CreateToken { wanted, user } => {
            let made = authority.tokens.create(caller, &subject(caller, user)?, &wanted, now())?;
            return Ok(Output { text: made.secret, warning: made.warning });
        }
        Request::RevokeToken { name } => {
            let warning = authority.tokens.revoke(&name, caller, now())?;
            return Ok(Output { text: format!("token {name} is revoked"), warning });
        }
        Request::ListTokens => token_table(&authority.tokens.visible_to(caller)),
        Request::ListSessions => session_table(&sessions(), &may_manage),
        Request::EndSession { id } => match end(&|own, _| own == id) {
            (0, _) => {
                let text = format!("there is no session {id}; 'crm web session list' shows them");
                return Err(Refusal::NotFound(text));
            }
            (_, text) => text,
        },
        Request::EndSessionsOf { user } if may_manage(&user) => end(&|_, own| own == user).1,
        Request::EndSessionsOf { .. } => {
            return Err(Refusal::Forbidden("only root may end another user's sessions".into()));
        }
    };
    Ok(Output { text, warning: None })
}

fn token_table(tokens: &[Listed]) -> String {
    let row = |[name, user, access, created, expires, used, nodes]: [&str; 7]| {
        format!("{name:24} {user:16} {access:10} {created:26} {expires:26} {used:26} {nodes}")
    };
    let time = |time: Option<i64>| time.map_or_else(|| "never".into(), offset_time);
    let rows = tokens.iter().map(|token| {
        let access = if token.read_only { "read-only" } else { "full" };
        let nodes = if token.shared { "all nodes" } else { "this node" };
        let [created, expires, used] =
            [Some(token.created), token.expires, token.last_used].map(time);
        row([&token.name, &token.user, access, &created, &expires, &used, nodes])
    });
    let header = row(["NAME", "USER", "ACCESS", "CREATED", "EXPIRES", "LAST USED", "VALID ON"]);
    Vec::from_iter([header].into_iter().chain(rows)).join("\n")
}

fn session_table(sessions: &Sessions, is_shown: &dyn Fn(&str) -> bool) -> String {
    let row = |[id, user, address, created, used]: [&str; 5]| {
        format!("{id:8} {user:16} {address:24} {created:26} {used}")
    };
    let time = |at: Instant| offset_time(now().saturating_sub_unsigned(at.elapsed().as_secs()));
    let shown = sessions.list(Instant::now()).filter(|(_, it)| is_shown(&it.account.name));
    let rows = shown.map(|(id, session)| {
        let address = session.address.map(|it| it.to_string()).unwrap_or_default();
        row([id, &session.account.name, &address, &time(session.created), &time(session.used)])
    });
    let header = row(["ID", "USER", "FROM", "LOGIN", "LAST REQUEST"]);
    Vec::from_iter([header].into_iter().chain(rows)).join("\n")
}
