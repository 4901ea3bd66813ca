//! Updates of node attributes, single ones and streams of them.

use std::collections::VecDeque;

use crm_api::proto::{AttributeReply, AttributeUpdate};
use crm_core::acl::Policy;
use crm_core::cib::Element;
use crm_core::model::attributes::{AttributeChange, node_id};
use crm_core::model::status::{self, NodeState};
use crmd_core::controller::{Reply, Request as Wanted};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::authorize::{Access, denied};
use super::requests::{ControllerHandle, REQUEST_TIMEOUT, await_reply};
use super::{OPEN_REQUESTS, sanitize};
use crate::gate::Origin;

/// One answer for each update of a stream.
pub(super) type Answers = ReceiverStream<Result<AttributeReply, Status>>;

/// What a client learns of a successful update.
pub(super) fn answer(reply: Reply) -> AttributeReply {
    match reply {
        Reply::Provisional(_, provisional) => {
            AttributeReply { provisional, ..AttributeReply::default() }
        }
        _ => AttributeReply::default(),
    }
}

/// Authorizes attribute updates and submits them.
#[derive(Clone)]
pub(super) struct Attributes {
    controller: ControllerHandle,
    access: Access,
}

impl Attributes {
    pub(super) fn new(controller: ControllerHandle, access: Access) -> Attributes {
        Attributes { controller, access }
    }

    /// Hands an update to the controller, if its sender may make it.
    pub(super) async fn submit(
        &self,
        origin: Origin,
        mut update: AttributeUpdate,
    ) -> Result<oneshot::Receiver<Reply>, Status> {
        let caller = self.access.member(origin).await?;
        let wanted = update.clone();
        // Whatever its roles are, the agents of a joined host need their scores and dampened attributes.
        let is_own = caller.is_joined() && update.node == caller.name;
        let is_granted = is_own
            && (update.transient
                || caller.has_default_rights(&self.controller.current_cib().await?.cib));
        if !is_granted {
            self.access.check(&caller, move |policy, cib| may_update(policy, cib, &wanted)).await?;
        }
        update.author = caller.name;
        sanitize(&mut update.command);
        self.controller.submit(Wanted::UpdateAttribute(update)).await
    }

    /// Makes the updates of a stream in their order. Rights are checked for each one: a stream may last for days.
    pub(super) fn stream(self, origin: Origin, mut updates: Streaming<AttributeUpdate>) -> Answers {
        let (answers, stream) = mpsc::channel(OPEN_REQUESTS);
        tokio::spawn(async move {
            let mut open = VecDeque::new();
            while let Some(first) = updates.message().await.transpose() {
                let mut next = Some(first);
                // What has arrived meanwhile goes along, and shares a message of the ring.
                while let Some(update) = next.take() {
                    // A permanent attribute is a commit. It may have to be made again, and would be overtaken.
                    let is_transient = update.as_ref().is_ok_and(|update| update.transient);
                    let reply = async { self.submit(origin.clone(), update?).await }.await;
                    if is_transient && reply.is_ok() && open.len() + 1 < OPEN_REQUESTS {
                        next = arrived(&mut updates).await;
                    }
                    open.push_back(reply);
                }
                while let Some(reply) = open.pop_front() {
                    let outcome = async { await_reply(reply?, REQUEST_TIMEOUT).await }.await;
                    let is_refused = outcome.is_err();
                    let sent = answers.send(outcome.map(answer)).await;
                    if is_refused || sent.is_err() {
                        return;
                    }
                }
            }
        });
        ReceiverStream::new(stream)
    }
}

/// Dampening and the private flag apply to the attribute on all nodes, so setting them needs write access on all.
fn may_update(policy: &Policy, cib: &Element, update: &AttributeUpdate) -> Result<(), Status> {
    if policy.changes_all(cib) {
        return Ok(());
    }
    if node_id(cib, &update.node).is_none() {
        return Err(Status::not_found(format!("node '{}' is not known", update.node)));
    }
    let is_global =
        update.delay_ms.is_some() || update.change_delay || update.delay_only || update.private;
    let others = status::node_states(cib)
        .filter_map(NodeState::id)
        .filter(|_| update.transient && is_global);
    std::iter::once(update.node.as_str()).chain(others).try_for_each(|node| {
        let change = AttributeChange {
            node,
            name: &update.name,
            value: update.value.as_deref(),
            delta: update.delta,
            transient: update.transient,
            set: &update.set,
        };
        policy.allows_attribute(cib, &change, update.utilization).map_err(denied)
    })
}

/// The next update, if there is no need to wait for it.
async fn arrived(
    updates: &mut Streaming<AttributeUpdate>,
) -> Option<Result<AttributeUpdate, Status>> {
    tokio::select! {
        biased;
        update = updates.message() => update.transpose(),
        () = std::future::ready(()) => None,
    }
}
