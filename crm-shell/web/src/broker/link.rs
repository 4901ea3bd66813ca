//! How the server reaches the broker.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;

use crm_client::access::{self, Access, AccessError, Connector, Denial, LiveAccess};
use crm_core::cib::{Element, parse};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::channel::{Channel, receive};
use super::{Broker, Request, Task};
use crate::auth::{Credential, Refusal, Result};
use crate::sys;

/// All methods block.
pub enum Link {
    /// Where there are no privileges to separate: the demo, a file, or a console that root has not started.
    Local(Broker),
    Remote(Channel),
}

fn lost(error: io::Error) -> Refusal {
    Refusal::Unavailable(format!("the privileged part of 'crm web' does not answer: {error}"))
}

fn answer(stream: &UnixStream) -> Result<Value> {
    receive(stream, u32::MAX).map_err(lost)?
}

impl Link {
    pub fn ask<T: DeserializeOwned>(&self, request: Request) -> Result<T> {
        let answer = match self {
            Link::Local(broker) => broker.answer(request)?,
            Link::Remote(channel) => answer(&channel.open(&request).map_err(lost)?)?,
        };
        serde_json::from_value(answer).map_err(Refusal::internal)
    }

    /// Calls `notify` for each event of the daemon, until the daemon is gone.
    pub fn follow(&self, notify: impl Fn()) {
        match self {
            Link::Local(broker) => broker.follow(&mut || {
                notify();
                true
            }),
            Link::Remote(channel) => {
                let Ok(stream) = channel.open(&Request::Follow) else { return };
                while answer(&stream).is_ok() {
                    notify();
                }
            }
        }
    }

    /// Access for the user whom the broker has identified by this credential.
    pub fn access(&self, user: &str, credential: Option<&Credential>) -> Box<dyn Access> {
        match self {
            Link::Local(broker) => broker.cluster.access(user),
            Link::Remote(channel) => {
                let (channel, credential) = (channel.clone(), credential.cloned());
                let delegate = Delegate { channel, credential, socket: access::socket_path() };
                Box::new(LiveAccess::through(delegate.socket.clone(), Arc::new(delegate)))
            }
        }
    }
}

/// Has the broker reach the daemon for one user.
struct Delegate {
    channel: Channel,
    credential: Option<Credential>,
    socket: PathBuf,
}

impl Delegate {
    fn ask<T>(&self, task: Task, read: impl FnOnce(&UnixStream) -> Result<T>) -> access::Result<T> {
        let exchange = || {
            let credential = self.credential.clone().ok_or_else(Refusal::no_credential)?;
            read(&self.channel.open(&Request::For(credential, task)).map_err(lost)?)
        };
        exchange().map_err(|refusal| match refusal {
            Refusal::Unauthorized(text) | Refusal::Forbidden(text) => {
                AccessError::Denied(Denial::ByDaemon(text))
            }
            other => {
                AccessError::NoDaemon { socket: self.socket.clone(), reason: other.to_string() }
            }
        })
    }
}

impl Connector for Delegate {
    fn connect(&self) -> access::Result<UnixStream> {
        self.ask(Task::Connect, |stream| {
            answer(stream)?;
            Ok(sys::receive_descriptor(stream).map_err(lost)?.into())
        })
    }

    fn whole_cib(&self) -> access::Result<Option<Element>> {
        let cib = self.ask(Task::WholeCib, answer)?.as_str().map(parse).transpose();
        cib.map_err(|source| AccessError::Malformed { path: self.socket.clone(), source })
    }
}
