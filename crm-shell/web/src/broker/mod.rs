//! The privileged part of `crm web`. It authenticates users, and does for them what the HTTP server cannot.
//!
//! [`Request`] is all that the server can ask for. The broker does not trust the server: every request for a user
//! carries that user's credential, and none names a user, a file or a program. `docs/design/trust.md` has the reasons.

mod channel;
pub mod instances;
mod link;
pub mod process;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::sync::Arc;

use crm_api::proto::StateReply;
use crm_client::Client;
use crm_client::access::{AccessError, Sight};
use crm_client::predict::now;
use crm_core::model::status;
use nix::unistd::Uid;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::auth::accounts::Account;
use crate::auth::tokens::Wanted;
use crate::auth::{Authority, Credential, Identity, Proof, Refusal, Result, digest, users};
use crate::cluster::Cluster;
use crate::error::Message;
use crate::{lock, sys};
pub use link::Link;

/// A request, with the type of its answer.
#[derive(Deserialize, Serialize)]
pub enum Request {
    /// [`Login`](crate::auth::Login).
    LogIn(Proof, IpAddr),
    /// A digest of the cluster's state, or none if the daemon does not answer.
    Pulse,
    /// One empty answer for each event of the daemon.
    Follow,
    /// [`Reading`](instances::Reading). It omits the resources if their version is still `known`.
    Instances { known: Option<String> },
    /// Something for the user who has this credential.
    For(Credential, Task),
}

#[derive(Deserialize, Serialize)]
pub enum Task {
    /// [`Identity`].
    Identify {
        is_activity: bool,
    },
    LogOut,
    /// A list of [`Listed`](crate::auth::tokens::Listed).
    ListTokens,
    /// [`Created`](crate::auth::tokens::Created).
    CreateToken(Wanted),
    /// An optional warning.
    RevokeToken(String),
    /// An empty answer, followed by the descriptor of a connection that the daemon attributes to the user.
    Connect,
    /// The XML of the whole CIB if the user may read its status, for predictions.
    WholeCib,
    /// This node's virtual services as `crm lvs --json` shows them, or none without a director.
    Lvs,
    /// The output of `drbdsetup`; empty if DRBD is not loaded.
    Drbd,
    /// The diagnostics of completing a postponed import.
    ResumeImport,
}

pub struct Broker {
    pub cluster: Cluster,
    pub authority: Arc<Authority>,
}

fn value(answer: impl Serialize) -> Result<Value> {
    serde_json::to_value(answer).map_err(Refusal::internal)
}

impl From<AccessError> for Refusal {
    fn from(error: AccessError) -> Refusal {
        match error {
            AccessError::Denied(_) => Refusal::Forbidden(error.to_string()),
            _ => Refusal::Unavailable(error.to_string()),
        }
    }
}

fn not_an_answer() -> Result<Value> {
    Err(Refusal::internal("this request has no single answer"))
}

impl Broker {
    fn answer(&self, request: Request) -> Result<Value> {
        match request {
            Request::LogIn(proof, address) => value(self.authority.log_in(&proof, address)?),
            Request::Pulse => value(self.pulse().map(digest)),
            Request::Instances { known } => value(instances::read(
                self.cluster.access(users::own()).as_mut(),
                known.as_deref(),
            )?),
            Request::For(credential, task) => self.perform(&credential, task),
            Request::Follow => not_an_answer(),
        }
    }

    fn perform(&self, credential: &Credential, task: Task) -> Result<Value> {
        let is_activity = matches!(task, Task::Identify { is_activity: true });
        let identity = self.authority.identify(credential, is_activity)?;
        let (Identity { user, uid, read_only, .. }, tokens) = (&identity, &self.authority.tokens);
        match task {
            Task::RevokeToken(_) | Task::ResumeImport if *read_only => {
                Err(Refusal::Forbidden("this API token is read-only".into()))
            }
            // Otherwise revoking a leaked token would not be enough.
            Task::CreateToken(_) if credential.is_token => Err(Refusal::Forbidden(
                "a token cannot create tokens; log in, or use 'crm web token create'".into(),
            )),
            Task::Identify { .. } => value(&identity),
            Task::LogOut => {
                lock(&self.authority.sessions).close(&credential.secret);
                Ok(Value::Null)
            }
            Task::ListTokens => value(tokens.visible_to(user)),
            Task::CreateToken(wanted) => value(tokens.create(
                user,
                &Account { name: user.clone(), uid: *uid },
                &wanted,
                now(),
            )?),
            Task::RevokeToken(name) => value(tokens.revoke(&name, user, now())?),
            Task::WholeCib => value(self.whole_cib(user)?),
            Task::Lvs => {
                let view = crm_lvs::command::has_director().then(crm_lvs::command::look);
                value(view.transpose().map_err(Refusal::Unavailable)?)
            }
            Task::Drbd => value(drbd_state().map_err(Refusal::Unavailable)?),
            Task::ResumeImport => value(self.resume_import(user)?),
            Task::Connect => not_an_answer(),
        }
    }

    /// A connection on which the daemon sees the credential's user, and therefore applies that user's ACLs.
    fn connect(&self, credential: &Credential) -> Result<UnixStream> {
        let Identity { uid, .. } = self.authority.identify(credential, false)?;
        let Cluster::Daemon(socket) = &self.cluster else {
            return Err(Refusal::internal("there is no daemon"));
        };
        sys::connect_as(Uid::from_raw(uid), socket).map_err(|e| Refusal::Unavailable(e.to_string()))
    }

    /// Calls `notify` for each event, until it returns false or the daemon is gone, which [`Request::Pulse`] reports.
    fn follow(&self, notify: &mut dyn FnMut() -> bool) {
        let _ = self.cluster.access(users::own()).follow(None, &mut |_| notify());
    }

    fn pulse(&self) -> Option<String> {
        match &self.cluster {
            Cluster::File(cib) | Cluster::Report { cib, .. } => {
                cib.metadata().ok().map(|file| format!("{:?} {}", file.modified().ok(), file.len()))
            }
            live => live.access(users::own()).state(None).ok().map(fingerprint),
        }
    }

    fn whole_cib(&self, user: &str) -> Result<Option<String>> {
        let mut access = self.cluster.access(user);
        let seen = access.cib()?;
        Ok(match access.sight()? {
            Sight::Whole => Some(seen.to_string()),
            Sight::PartOf(whole) if status::section(&seen).is_some() => Some(whole.to_string()),
            Sight::PartOf(_) | Sight::Part => None,
        })
    }

    /// The file to import is one that root has named, and the commit is the user's.
    fn resume_import(&self, user: &str) -> Result<Vec<Message>> {
        let mut access = self.cluster.access(user);
        let mut client = Client::new(access.as_mut());
        client.resume_import().map_err(|error| Refusal::Invalid(error.to_string()))?;
        Ok(client.take_messages().iter().map(Message::from).collect())
    }
}

/// The state without its counters and clocks.
fn fingerprint(mut state: StateReply) -> String {
    let peers = state.ring.take().map(|ring| ring.peers).unwrap_or_default();
    let links: Vec<bool> = peers.iter().flat_map(|peer| &peer.links).map(|link| link.up).collect();
    state.trials.iter_mut().for_each(|trial| trial.left_ms = 0);
    format!("{state:?} {links:?}")
}

fn drbd_state() -> std::result::Result<String, String> {
    if !std::path::Path::new(crm_drbd::MODULE).exists() {
        return Ok(String::new());
    }
    let output = Command::new("timeout")
        .args(["5", "drbdsetup"])
        .args(crm_drbd::QUERY)
        .stdin(Stdio::null())
        .output();
    let output = output.map_err(|error| format!("drbdsetup: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!(
            "drbdsetup failed ({}): {}",
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        )),
    }
}
