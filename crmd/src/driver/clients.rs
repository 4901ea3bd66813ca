//! Pairs the requests of local clients with the controller's replies.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crmd_core::controller::{Input, Reply, Request, RequestId};
use tokio::sync::{mpsc, oneshot};

use super::batching::{Batch, ChangeKind};
use crate::engine::Engine;
use crate::server::{SocketMode, ToController};

/// Requests of disconnected clients are forgotten after this many further requests.
const SWEEP_INTERVAL: u64 = 256;

/// The open requests of local clients.
pub struct Clients {
    requests: mpsc::Receiver<ToController>,
    socket: SocketMode,
    /// Where to send the reply to each unanswered request.
    open: BTreeMap<RequestId, oneshot::Sender<Reply>>,
    /// The ID of the latest request.
    last_id: u64,
    /// The changes in flight, for group commit.
    batch: Batch,
}

impl Clients {
    /// Serves the requests that arrive on `requests`.
    pub fn new(requests: mpsc::Receiver<ToController>, socket: SocketMode) -> Clients {
        Clients { requests, socket, open: BTreeMap::new(), last_id: 0, batch: Batch::default() }
    }

    /// The time until which new requests are held back to form a batch, if they are.
    pub(super) fn held_until(&self, now: Duration) -> Option<Duration> {
        self.batch.holds_until(now)
    }

    /// The next request. Cancel-safe.
    pub(super) async fn recv(&mut self) -> Option<ToController> {
        self.requests.recv().await
    }

    /// The next request, if it is already queued.
    pub(super) fn try_recv(&mut self) -> Option<ToController> {
        self.requests.try_recv().ok()
    }

    /// Registers a request, and returns it as an input for the controller. A restart that `engine` does not allow is
    /// refused here.
    pub(super) fn accept(
        &mut self,
        request: ToController,
        engine: &dyn Engine,
        now: Duration,
    ) -> Option<Input> {
        match request {
            ToController::Stop => Some(Input::Stop),
            ToController::Restart(within, reply) => {
                let verdict = engine.prepare_restart();
                let may_restart = verdict.is_ok();
                let _ = reply.send(verdict);
                may_restart.then_some(Input::Restart { within })
            }
            ToController::Request(request, reply) => {
                let id = self.register(reply);
                if let Some(kind) = change_kind(&request) {
                    self.batch.add(id, kind, now);
                }
                Some(Input::Client { id, request })
            }
        }
    }

    /// Assigns an ID to a request, and keeps the channel for its reply.
    fn register(&mut self, reply: oneshot::Sender<Reply>) -> RequestId {
        if self.last_id.is_multiple_of(SWEEP_INTERVAL) {
            self.open.retain(|_, sender| !sender.is_closed());
        }

        self.last_id += 1;
        let id = RequestId(self.last_id);
        self.open.insert(id, reply);
        id
    }

    /// Delivers a reply, unless the client has disconnected.
    pub(super) fn reply(&mut self, id: RequestId, reply: Reply, now: Duration) {
        self.batch.answered(id, now);
        if let Some(sender) = self.open.remove(&id) {
            let _ = sender.send(reply);
        }
    }

    /// Applies `status-for-everyone` to the socket.
    pub(super) fn update_socket_mode(&mut self, cib: &Element) {
        self.socket.update(cib);
    }
}

/// How a request counts for group commit. `None` if it is not part of a batch.
fn change_kind(request: &Request) -> Option<ChangeKind> {
    match request {
        Request::UpdateAttribute(update) if update.transient => Some(ChangeKind::Transient),
        Request::UpdateAttribute(_) | Request::Commit(_) => Some(ChangeKind::Commit),
        _ => None,
    }
}
