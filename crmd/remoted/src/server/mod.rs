//! The decisions of the remote daemon: messages, results and time come in, [`Effect`]s go out.
//!
//! Several members may be connected, but only the one that signed on last, the *holder*, is obeyed.

mod calls;
mod lease;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crm_core::cib::Element;
use crm_lrm::operation::{Operation, OperationResult};
use crm_remote::message::{self, Kind};
use nix::errno::Errno;

use crate::tunnel;
use calls::Calls;
use lease::Lease;
pub(crate) use lease::TICK;

/// Identifies a connection whose TLS handshake is complete.
pub(crate) type ClientId = u64;
/// Orders the holders of a cluster: the ring and the transition in which the connection was started.
type Term = (u64, u64);

/// Connections at a time. One more replaces the oldest that is not the holder's.
const MAX_CLIENTS: usize = 16;
/// How long a connection stays open without being the holder's. A former holder needs it while the connection moves.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long after a holder's last message earlier terms are refused. A cluster that is created anew begins with a low
/// term, and must not be locked out for ever.
const TERM_MEMORY: Duration = Duration::from_secs(30);
/// How long to wait for the answer to a shutdown request.
const SHUTDOWN_ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// What the driver has to do.
#[derive(Debug)]
pub(crate) enum Effect {
    Send(ClientId, Element),
    /// Close a connection after what was sent to it.
    Close(ClientId),
    Execute(Box<Operation>),
    Cancel {
        resource: String,
        action: String,
        interval: Duration,
    },
    /// End all sessions of local commands, and accept new ones if true.
    ServeCommands(bool),
    /// A message for such a session.
    ToCommand(Element),
    /// Exit the process.
    Exit,
}

/// The machine's watchdog.
pub(crate) trait Watchdog {
    /// Arms it unless it is armed, and returns its timeout.
    fn arm(&mut self) -> Result<Duration, String>;
    fn feed(&mut self);
    fn disarm(&mut self);
}

#[derive(Debug)]
struct Client {
    peer: String,
    has_signed_on: bool,
    /// When it connected, or was replaced as the holder.
    idle_since: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shutdown {
    Requested(Duration),
    Accepted,
}

/// The state of the daemon. Times are counted from its start.
pub(crate) struct Server<W> {
    clients: BTreeMap<ClientId, Client>,
    holder: Option<ClientId>,
    term: Term,
    holder_heard: Duration,
    calls: Calls,
    lease: Lease<W>,
    shutdown: Option<Shutdown>,
    last_call: i32,
    effects: VecDeque<Effect>,
}

/// A refused request: the error number for the reply, and the reason.
type Refusal = (Errno, String);

impl<W: Watchdog> Server<W> {
    pub(crate) fn new(watchdog: W) -> Server<W> {
        Server {
            clients: BTreeMap::new(),
            holder: None,
            term: (0, 0),
            holder_heard: Duration::ZERO,
            calls: Calls::default(),
            lease: Lease::new(watchdog),
            shutdown: None,
            last_call: 0,
            effects: VecDeque::new(),
        }
    }

    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub(crate) fn on_connect(&mut self, id: ClientId, peer: String, now: Duration) {
        let oldest = self.clients.keys().copied().find(|id| Some(*id) != self.holder);
        if let Some(oldest) = oldest.filter(|_| self.clients.len() >= MAX_CLIENTS) {
            self.close(oldest);
        }
        self.clients.insert(id, Client { peer, has_signed_on: false, idle_since: now });
    }

    pub(crate) fn on_disconnect(&mut self, id: ClientId, reason: &str) {
        let Some(client) = self.clients.remove(&id) else { return };
        if self.holder.take_if(|holder| *holder == id).is_none() {
            return;
        }
        tracing::info!("the connection from {} has ended: {reason}", client.peer);
        self.effects.push_back(Effect::ServeCommands(false));
        // A former holder is never obeyed again, so it must not believe that it still has a connection.
        let former = self.clients.iter().filter(|(_, client)| client.has_signed_on);
        former.map(|(id, _)| *id).collect::<Vec<_>>().into_iter().for_each(|id| self.close(id));
        self.calls.on_last_client_gone(&mut self.effects);
        if self.shutdown.is_some() {
            self.exit();
        }
    }

    pub(crate) fn on_message(&mut self, id: ClientId, request: &Element, now: Duration) {
        let Some(has_signed_on) = self.clients.get(&id).map(|client| client.has_signed_on) else {
            return;
        };
        self.lease.check(self.calls.may_be_active(), now);
        if self.lease.has_expired() {
            return self.close(id);
        }
        let is_holder = self.holder == Some(id);
        if is_holder {
            self.holder_heard = now;
        }
        self.last_call = self.last_call.checked_add(1).unwrap_or(1);
        let call = self.last_call;
        let operation = request.attr("lrmd_op").unwrap_or_default();
        let success = Element::new("lrmd_reply").with("lrmd_rc", "0");
        let outcome = match operation {
            "register" if !has_signed_on => self.sign_on(id, request, success, now),
            _ if !has_signed_on => Err((Errno::EPERM, "the client has not signed on".into())),
            "lrmd_rsc_poke" => Ok(success),
            _ if !is_holder => Err((Errno::ESTALE, "another member holds the connection".into())),
            "lrmd_check" => match self.check_watchdog(request, now) {
                checked if request.attr("crm_reply") == Some("true") => checked.map(|()| success),
                // Pacemaker expects no reply, so closing the connection is the refusal.
                Ok(()) => return,
                Err((_, reason)) => {
                    tracing::error!("the cluster requires a watchdog: {reason}");
                    return self.close(id);
                }
            },
            // The order may have been delayed in the network until the cluster took this host for reset.
            "lrmd_rsc_exec" if self.lease.is_over(now) && calls::may_start(request) => {
                Err((Errno::ETIMEDOUT, "the watchdog lease of this host has run out".into()))
            }
            "ipc_fwd" => {
                self.on_proxy_message(request, now);
                Ok(success)
            }
            _ => self.calls.handle(operation, request, call, success, &mut self.effects),
        };
        let is_done = outcome.is_ok();
        let reply = outcome.unwrap_or_else(|(errno, reason)| {
            // A client asks whether a resource is registered, and cancels what may not exist.
            if errno != Errno::ENODEV {
                let peer = self.clients.get(&id).map_or("", |client| &client.peer);
                tracing::warn!("refused {operation:.40} from {peer}: {reason}");
            }
            let code = (-(errno as i32)).to_string();
            Element::new("lrmd_reply").with("lrmd_rc", code).with("crm_error", reason)
        });
        let reply = reply.with("lrmd_callid", call.to_string());
        self.effects
            .push_back(Effect::Send(id, message::stamp(reply, Kind::Reply, message::id(request))));
        match operation {
            "register" if is_done => self.on_new_holder(id, request, now),
            "register" if !has_signed_on => self.close(id),
            "lrmd_rsc_poke" | "lrmd_rsc_register" | "lrmd_rsc_unregister" if is_done => {
                let mut notice = notification(operation).with("lrmd_callid", call.to_string());
                if let Some(resource) =
                    calls::arguments(request).and_then(|a| a.attr("lrmd_rsc_id"))
                {
                    notice.set_attr("lrmd_rsc_id", resource);
                }
                self.notify(id, notice.with("lrmd_rc", "0"));
            }
            _ => {}
        }
    }

    pub(crate) fn on_result(&mut self, result: &OperationResult, unix_time: Duration) {
        if let Some(notice) = self.calls.on_result(result, unix_time) {
            self.notify_all(None, &notice);
        }
    }

    /// A session of a local command has a message for the holder.
    pub(crate) fn on_command_message(&mut self, message: Element) {
        if let Some(holder) = self.holder {
            self.notify(holder, message);
        }
    }

    /// The daemon was asked to exit. It first lets the cluster stop the resources.
    pub(crate) fn on_terminate(&mut self, now: Duration) {
        match (self.holder, self.shutdown) {
            (None, _) => self.exit(),
            (Some(holder), None) => self.request_shutdown(holder, now),
            (Some(_), Some(_)) => {
                tracing::info!("still waiting for the cluster to stop the resources")
            }
        }
    }

    /// Must be called at least every [`TICK`].
    pub(crate) fn on_tick(&mut self, now: Duration) {
        self.lease.feed(self.calls.may_be_active(), now);
        // The lease runs from when a question was sent, so a delayed answer cannot extend it.
        if self.lease.is_armed() {
            let session = format!("{}{}", tunnel::LEASE, now.as_millis());
            let question = Element::new("lrmd_ipc_msg").with_child(Element::new("lease"));
            self.on_command_message(message::proxy("request", &session).with_child(question));
        }
        let is_idle = |(id, client): &(&ClientId, &Client)| {
            Some(**id) != self.holder && now >= client.idle_since + IDLE_TIMEOUT
        };
        let idle: Vec<ClientId> = self.clients.iter().filter(is_idle).map(|(id, _)| *id).collect();
        idle.into_iter().for_each(|id| self.close(id));
        if matches!(self.shutdown, Some(Shutdown::Requested(at)) if now >= at + SHUTDOWN_ANSWER_TIMEOUT)
        {
            tracing::warn!("the cluster has not answered the shutdown request");
            self.exit();
        }
    }

    fn sign_on(
        &mut self,
        id: ClientId,
        request: &Element,
        reply: Element,
        now: Duration,
    ) -> Result<Element, Refusal> {
        if !request.attr("lrmd_protocol_version").is_some_and(|version| version.starts_with("1.")) {
            return Err((Errno::EPROTO, "the protocol version is not supported".into()));
        }
        // Pacemaker has no terms.
        if let Some(text) = request.attr("crm_term") {
            let term = parse_term(text).ok_or((Errno::EINVAL, "the term is malformed".into()))?;
            if term < self.term && now < self.holder_heard + TERM_MEMORY {
                let (ring, transition) = self.term;
                let reason = format!(
                    "another member has taken over the connection (term {ring}.{transition} is later than {text})"
                );
                return Err((Errno::ESTALE, reason));
            }
            self.term = term;
        }
        Ok(reply
            .with("lrmd_op", "register")
            .with("lrmd_clientid", id.to_string())
            .with("lrmd_protocol_version", "1.1")
            .with("uptime", now.as_secs().to_string())
            .with("crm_version", env!("CARGO_PKG_VERSION")))
    }

    fn on_new_holder(&mut self, id: ClientId, request: &Element, now: Duration) {
        if let Some(former) = self.holder.replace(id).and_then(|id| self.clients.get_mut(&id)) {
            former.idle_since = now;
        }
        if let Some(client) = self.clients.get_mut(&id) {
            client.has_signed_on = true;
            self.lease.renew(client.idle_since);
            tracing::info!("{} holds the connection", client.peer);
        }
        self.holder_heard = now;
        self.notify_all(Some(id), &notification("lrmd_rsc_new_client"));
        self.effects.push_back(Effect::ServeCommands(request.attr("crm_term").is_some()));
        if self.shutdown.is_some() {
            self.request_shutdown(id, now);
        }
    }

    fn check_watchdog(&mut self, request: &Element, now: Duration) -> Result<(), Refusal> {
        let timeout = request.descendants().find_map(|element| element.attr("lrmd_watchdog"));
        self.lease.configure(timeout.unwrap_or("0"), now).map_err(|reason| (Errno::EINVAL, reason))
    }

    fn on_proxy_message(&mut self, message: &Element, now: Duration) {
        let asked = message.attr("lrmd_ipc_session").and_then(|id| id.strip_prefix(tunnel::LEASE));
        if let Some(ms) = asked.and_then(|ms| ms.parse().ok()) {
            return self.lease.renew(Duration::from_millis(ms).min(now));
        }
        match (message.attr("lrmd_ipc_op"), self.shutdown) {
            (Some("shutdown_ack"), Some(_)) => self.shutdown = Some(Shutdown::Accepted),
            (Some("shutdown_nack"), Some(_)) => {
                tracing::info!("the node is in maintenance, so its resources keep running");
                self.lease.release();
                self.effects.push_back(Effect::Exit);
            }
            _ => self.effects.push_back(Effect::ToCommand(message.clone())),
        }
    }

    fn request_shutdown(&mut self, holder: ClientId, now: Duration) {
        tracing::info!("asking the cluster to stop the resources of this node");
        self.shutdown = Some(Shutdown::Requested(now));
        self.notify(holder, message::proxy("shutdown_req", "0"));
    }

    /// With resources left running the watchdog stays armed, since the cluster will take this host for reset.
    fn exit(&mut self) {
        match self.calls.may_be_active() {
            true => tracing::warn!("exiting while resources may still be running"),
            false => self.lease.release(),
        }
        self.effects.push_back(Effect::Exit);
    }

    fn close(&mut self, id: ClientId) {
        self.effects.push_back(Effect::Close(id));
        self.on_disconnect(id, "closed by this daemon");
    }

    fn notify(&mut self, id: ClientId, notice: Element) {
        self.effects.push_back(Effect::Send(id, message::stamp(notice, Kind::Notify, 0)));
    }

    fn notify_all(&mut self, except: Option<ClientId>, notice: &Element) {
        let clients = self.clients.iter().filter(|(id, c)| c.has_signed_on && Some(**id) != except);
        for id in clients.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.notify(id, notice.clone());
        }
    }
}

fn notification(operation: &str) -> Element {
    Element::new("lrmd_notify").with("lrmd_op", operation)
}

fn parse_term(text: &str) -> Option<Term> {
    let (ring, transition) = text.split_once('.')?;
    Some((ring.parse().ok()?, transition.parse().ok()?))
}
