//! The local socket behind `crm web login` and `crm web token`. The kernel reports who is calling.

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

use super::users;
use crate::app::App;
use crate::error::{Error, Result};
use crate::{lock, log};

const SOCKET: &str = "control.sock";
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REQUEST: u64 = 4096;

#[derive(Deserialize, Serialize)]
pub enum Request {
    Login { user: Option<String> },
    CreateToken { name: String, user: Option<String>, read_only: bool },
    ListTokens,
    RevokeToken { name: String },
}

/// The text to print, or an error.
type Answer = std::result::Result<String, String>;

/// Asks the running server.
pub fn send(directory: &Path, request: &Request) -> Answer {
    let socket = directory.join(SOCKET);
    let exchange = || -> io::Result<Answer> {
        let mut stream = UnixStream::connect(&socket)?;
        stream.set_read_timeout(Some(2 * TIMEOUT))?;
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
pub fn serve(listener: UnixListener, app: Arc<App>, url: String) -> io::Result<()> {
    let converse = move |mut stream: UnixStream| -> io::Result<()> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let caller = users::name_of(Uid::from_raw(getsockopt(&stream, PeerCredentials)?.uid()));
        let request = serde_json::from_reader((&stream).take(MAX_REQUEST))?;
        let answer: Answer = answer(&app, &url, &caller, request).map_err(|error| error.text);
        stream.write_all(&serde_json::to_vec(&answer)?)
    };
    // A client that goes away, or sends nonsense, only loses its own answer.
    let accept = move || listener.incoming().flatten().for_each(|stream| _ = converse(stream));
    std::thread::Builder::new().name("control".into()).spawn(accept).map(drop)
}

pub fn answer(app: &App, url: &str, caller: &str, request: Request) -> Result<String> {
    users::admit(caller)?;
    let subject = |user: Option<String>| {
        let user = user.unwrap_or_else(|| caller.into());
        // Not hacluster: a login as root would give it more than it has.
        if user != caller && caller != users::own() && caller != "root" {
            return Err(Error::forbidden("only root may act for another user"));
        }
        users::admit(&user).map(|()| user)
    };
    match request {
        Request::Login { user } => {
            let secret = lock(&app.sessions).link(&subject(user)?, Instant::now())?;
            Ok(format!("{url}#login={secret}"))
        }
        Request::CreateToken { name, user, read_only } => {
            let user = subject(user)?;
            let secret = lock(&app.tokens).create(&name, &user, read_only, now())?;
            log(&format!("{caller} created the token {name} for {user}"));
            Ok(secret)
        }
        Request::RevokeToken { name } => {
            lock(&app.tokens).revoke(&name, caller)?;
            log(&format!("{caller} revoked the token {name}"));
            Ok(format!("token {name} is revoked"))
        }
        Request::ListTokens => {
            let mut text = format!("{:24} {:16} {:10} CREATED", "NAME", "USER", "ACCESS");
            for token in lock(&app.tokens).visible_to(caller) {
                let access = if token.read_only { "read-only" } else { "full" };
                text += &format!(
                    "\n{:24} {:16} {access:10} {}",
                    token.name,
                    token.user,
                    offset_time(token.created)
                );
            }
            Ok(text)
        }
    }
}
