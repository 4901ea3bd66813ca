//! The sessions of one connection: their envelopes, their order and their bounds.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crm_core::cib::Element;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};

use crate::cluster::{Cluster, Failure, Host, ack, number, payload};
use crate::{attrd, cib, controld, fenced};

/// Sessions that one remote host may have at a time.
pub(crate) const MAX_SESSIONS: usize = 256;
/// Requests that may wait in one session.
pub(crate) const MAX_QUEUED: usize = 256;
/// The size of all waiting requests of one remote host, in bytes.
const MAX_QUEUED_BYTES: usize = 32 << 20;
/// The longest session ID. Pacemaker uses UUIDs.
const MAX_ID_LENGTH: usize = 128;
/// How often a session that has subscribed to changes of the CIB is updated.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(1);
/// The bit of `lrmd_ipc_msg_flags` that is set if the client blocks until it has a response.
const WAITS: u32 = 0x200;

/// The daemon that a client believes it is connected to.
enum Server {
    Cib(Box<cib::Session>),
    Attrd,
    Controld,
    Fenced,
}

impl Server {
    fn named(name: &str) -> Option<Server> {
        Some(match name {
            "cib_rw" | "cib_shm" => Server::Cib(Box::new(cib::Session::new(true))),
            "cib_ro" => Server::Cib(Box::new(cib::Session::new(false))),
            "attrd" => Server::Attrd,
            "crmd" => Server::Controld,
            "stonith-ng" => Server::Fenced,
            _ => return None,
        })
    }
}

/// A request with its envelope, and its share of [`MAX_QUEUED_BYTES`].
type Queued = (Element, OwnedSemaphorePermit);

/// Serves the sessions of the remote node `node` until `from_remote` ends. Both channels carry whole
/// `lrmd_ipc_proxy` elements.
pub async fn serve(
    node: String,
    cluster: Arc<dyn Cluster>,
    mut from_remote: mpsc::Receiver<Element>,
    to_remote: mpsc::Sender<Element>,
) {
    let mut sessions = Sessions {
        host: Arc::new(Host::new(node, cluster)),
        to_remote,
        open: HashMap::new(),
        slots: Arc::new(Semaphore::new(MAX_SESSIONS)),
        bytes: Arc::new(Semaphore::new(MAX_QUEUED_BYTES)),
    };
    while let Some(message) = from_remote.recv().await {
        let id = message.attr("lrmd_ipc_session").filter(|id| id.len() <= MAX_ID_LENGTH);
        let Some(id) = id.map(str::to_string) else { continue };
        let outcome = match message.attr("lrmd_ipc_op") {
            Some("new") => sessions.open(&id, message.attr("lrmd_ipc_server").unwrap_or_default()),
            Some("request") => sessions.enqueue(&id, message),
            // Requests that are queued are still executed: not every client waits for its last one.
            Some("destroy") => {
                sessions.open.remove(&id);
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(why) = outcome {
            sessions.host.log_refusal("a command", &why);
            sessions.open.remove(&id);
            let _ = sessions.to_remote.send(envelope("destroy", &id)).await;
        }
    }
}

struct Sessions {
    host: Arc<Host>,
    to_remote: mpsc::Sender<Element>,
    open: HashMap<String, mpsc::Sender<Queued>>,
    slots: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

impl Sessions {
    fn open(&mut self, id: &str, server: &str) -> Result<(), String> {
        let server =
            Server::named(server).ok_or_else(|| format!("there is no server '{server}'"))?;
        self.open.retain(|_, queue| !queue.is_closed());
        let slot = Arc::clone(&self.slots).try_acquire_owned();
        let slot = slot.map_err(|_| format!("the host already has {MAX_SESSIONS} sessions"))?;
        let (queue, requests) = mpsc::channel(MAX_QUEUED);
        self.open.insert(id.into(), queue);
        let (host, to_remote) = (Arc::clone(&self.host), self.to_remote.clone());
        let session = Session { id: id.into(), server, host, to_remote };
        tokio::spawn(async move {
            session.run(requests).await;
            drop(slot);
        });
        Ok(())
    }

    fn enqueue(&self, id: &str, message: Element) -> Result<(), String> {
        let queue = self.open.get(id).ok_or("its session is not open")?;
        let share = Arc::clone(&self.bytes).try_acquire_many_owned(size(&message));
        let share = share.map_err(|_| "the waiting requests of the host are too large")?;
        queue.try_send((message, share)).map_err(|_| "its session takes no more requests".into())
    }
}

/// Roughly the memory that a message occupies.
fn size(message: &Element) -> u32 {
    const OVERHEAD: usize = 64;
    let of = |element: &Element| {
        let attributes = element.attrs().map(|(name, value)| OVERHEAD + name.len() + value.len());
        OVERHEAD + element.name().len() + element.text().len() + attributes.sum::<usize>()
    };
    u32::try_from(message.descendants().map(of).sum::<usize>()).unwrap_or(u32::MAX)
}

fn envelope(operation: &str, session: &str) -> Element {
    Element::new("lrmd_ipc_proxy").with("lrmd_ipc_op", operation).with("lrmd_ipc_session", session)
}

/// One client. Its requests are answered in order.
struct Session {
    id: String,
    server: Server,
    host: Arc<Host>,
    to_remote: mpsc::Sender<Element>,
}

impl Session {
    async fn run(mut self, mut requests: mpsc::Receiver<Queued>) {
        let mut next_notification = Instant::now();
        // The queue of a connection that has ended is dropped: another member may hold the node by now.
        while !self.to_remote.is_closed() {
            let next = match &mut self.server {
                Server::Cib(cib) if cib.is_subscribed() => {
                    match timeout_at(next_notification, requests.recv()).await {
                        Ok(next) => next,
                        Err(_) => {
                            if let Some(changes) = cib.changes(&self.host).await {
                                self.send(envelope("event", &self.id), changes).await;
                            }
                            next_notification = Instant::now() + NOTIFY_INTERVAL;
                            continue;
                        }
                    }
                }
                _ => requests.recv().await,
            };
            let Some((message, _share)) = next else { return };
            // Some replies cannot express a failure. Closing the session makes the command report one.
            if let Err(failure) = self.answer(&message).await {
                self.host.log_refusal("a command", &failure.why);
                let _ = self.to_remote.send(envelope("destroy", &self.id)).await;
                return;
            }
        }
    }

    async fn answer(&mut self, message: &Element) -> Result<(), Failure> {
        let request = payload(message, "lrmd_ipc_msg").ok_or_else(Failure::unsupported)?;
        let response = (number::<u32>(message, "lrmd_ipc_msg_flags") & WAITS != 0).then(|| {
            let id = message.attr("lrmd_ipc_msg_id").unwrap_or("0");
            envelope("response", &self.id).with("lrmd_ipc_msg_id", id)
        });
        let (host, id) = (&self.host, &self.id);
        let reply = match &mut self.server {
            Server::Cib(cib) => cib.answer(host, id, request).await,
            Server::Attrd => attrd::answer(host, request).await?,
            Server::Fenced => fenced::answer(host, id, request).await,
            // The controller acknowledges a request, and sends its reply as an event.
            Server::Controld => {
                let reply = controld::answer(host, id, request).await?;
                if let Some(response) = response {
                    self.send(response, ack()).await;
                }
                if let Some(reply) = reply {
                    self.send(envelope("event", &self.id), reply).await;
                }
                return Ok(());
            }
        };
        match response {
            Some(response) => self.send(response, reply).await,
            None if reply.name() == "ack" => {}
            None => self.send(envelope("event", &self.id), reply).await,
        }
        Ok(())
    }

    async fn send(&self, envelope: Element, content: Element) {
        let message = envelope.with_child(Element::new("lrmd_ipc_msg").with_child(content));
        // This fails only when the connection has ended, which also ends the session.
        let _ = self.to_remote.send(message).await;
    }
}
