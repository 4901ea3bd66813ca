//! Requests of local clients that belong to no other component: reading the CIB, cleanups, requests for the
//! coordinator, and queries to other nodes.
//!
//! Most of them are sent to the members as a message with a request number. The client waits until the result with that
//! number is delivered.

mod node_queries;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::{CleanupRequest, FailRequest, FenceRefusal, FenceReply, FenceRequest};
use crm_core::model::status;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Answer, Ask, AskFence, Failure, Fenced, Finding, Forget, ask};

use super::context::Context;
use super::fencing::same_purpose;
use super::outbox::Outbox;
use super::roster::removed;
use super::{Refusal, Reply, RequestId};
pub use node_queries::{
    ask as ask_nodes, command_limit, on_node_query, read_file, reload, run_command, topic_of,
    write_file,
};

/// How long after its start a daemon waits for the other members before it shows its configuration.
const STARTUP_DELAY: Duration = Duration::from_secs(2);

/// A member that has sent a request to the coordinator, and the number of that request.
pub type Asker = (NodeId, u64);

/// On the coordinator: answers a request.
pub fn answer((to, request): Asker, success: bool, message: String, out: &mut Outbox) {
    out.send(Body::Answer(Answer { to: to.0, request, success, message, ..Answer::default() }));
}

/// On the coordinator: answers a request for fencing with a failure whose cause clients tell apart.
pub fn refuse_fencing(
    (to, request): Asker,
    cause: FenceRefusal,
    message: String,
    out: &mut Outbox,
) {
    let fence_refusal = cause.into();
    out.send(Body::Answer(Answer {
        to: to.0,
        request,
        message,
        fence_refusal,
        ..Answer::default()
    }));
}

/// A client whose request the coordinator has answered, and whose reply another component completes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answered {
    State(RequestId),
    NodeList(RequestId),
}

/// The clients that are waiting for a reply. The keys of the maps are request numbers.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    /// Reads of the CIB that came before this node could answer them, with the section.
    deferred_reads: Vec<(RequestId, String)>,
    cleanups: BTreeMap<u64, RequestId>,
    failures: BTreeMap<u64, RequestId>,
    for_coordinator: BTreeMap<u64, (RequestId, ask::What)>,
    /// The requests in `for_coordinator` that the coordinator may not know and that were not sent again yet, ascending.
    unrepeated: Vec<u64>,
    node_queries: node_queries::NodeQueries,
}

impl Requests {
    /// How many clients are waiting for other members.
    pub fn pending(&self) -> usize {
        self.cleanups.len()
            + self.failures.len()
            + self.for_coordinator.len()
            + self.node_queries.len()
    }

    /// How many clients are waiting to read the CIB.
    pub fn deferred_reads(&self) -> usize {
        self.deferred_reads.len()
    }

    pub fn wake_at(&self, cx: &Context, readers_wait: Option<Duration>) -> Option<Duration> {
        let reads_due_at = if self.deferred_reads.is_empty() {
            None
        } else {
            reads_deferred_until(cx, readers_wait)
        };
        reads_due_at.into_iter().chain(self.node_queries.wake_at()).min()
    }

    /// Replies with a section of the CIB, or defers the reply.
    ///
    /// `readers_wait` is the time until which the version of the CIB may be lower than one that clients have seen.
    pub fn read_cib(
        &mut self,
        cx: &Context,
        client: RequestId,
        section: String,
        readers_wait: Option<Duration>,
        out: &mut Outbox,
    ) {
        match reads_deferred_until(cx, readers_wait) {
            Some(_) => self.deferred_reads.push((client, section)),
            None => out.reply(client, cib_section(cx, &section)),
        }
    }

    pub fn answer_deferred_reads(
        &mut self,
        cx: &Context,
        readers_wait: Option<Duration>,
        out: &mut Outbox,
    ) {
        if reads_deferred_until(cx, readers_wait).is_some() {
            return;
        }

        for (client, section) in self.deferred_reads.drain(..) {
            out.reply(client, cib_section(cx, &section));
        }
    }

    /// Sends a cleanup of the operation history or the fencing history.
    pub fn clean_up(
        &mut self,
        cx: &Context,
        client: RequestId,
        cleanup: CleanupRequest,
        out: &mut Outbox,
    ) {
        // The fencing history may have nodes that were removed since, so any name is valid there.
        let needs_known_node = !cleanup.fencing && !cleanup.node.is_empty();
        if needs_known_node
            && cx.node_named(&cleanup.node).is_none()
            && !cx.is_remote_node(&cleanup.node)
        {
            let why = format!("node '{}' is not known", cleanup.node);
            return out.refuse(client, Refusal::NotFound, why);
        }

        let request = out.next_request();
        self.cleanups.insert(request, client);
        out.send(Body::Forget(Forget {
            request,
            resource: cleanup.resource,
            others: cleanup.others,
            node: cleanup.node,
            failed_only: cleanup.failed_only,
            operation: cleanup.operation,
            interval_ms: cleanup.interval_ms,
            fencing: cleanup.fencing,
            ..Forget::default()
        }));
    }

    pub fn on_cleaned_up(&mut self, request: u64, cleaned: Vec<String>, out: &mut Outbox) {
        if let Some(client) = self.cleanups.remove(&request) {
            out.reply(client, Reply::Cleaned(cleaned));
        }
    }

    /// Sends a client's report that a resource has failed.
    pub fn fail(
        &mut self,
        cx: &Context,
        client: RequestId,
        failure: FailRequest,
        out: &mut Outbox,
    ) {
        let request = out.next_request();
        self.failures.insert(request, client);

        let time_s = cx.now.wall_ms / 1000;
        let FailRequest { resource, node, reason, .. } = failure;
        out.send(Body::Failure(Failure {
            request,
            resource,
            node,
            reason,
            time_s,
            ..Failure::default()
        }));
    }

    pub fn on_failure_recorded(
        &mut self,
        request: u64,
        outcome: Result<(), String>,
        out: &mut Outbox,
    ) {
        let Some(client) = self.failures.remove(&request) else { return };

        match outcome {
            Ok(()) => out.reply(client, Reply::Done),
            Err(why) => out.refuse(client, Refusal::NotFound, why),
        }
    }

    /// Asks the coordinator to fence a node, or to record that it is off.
    pub fn fence(&mut self, client: RequestId, request: FenceRequest, out: &mut Outbox) {
        let fence = AskFence {
            node: request.node,
            action: request.action,
            confirm: request.confirm,
            timeout_ms: request.timeout_ms,
            client: request.client,
            delay_s: request.delay_s,
            continue_without_absent: request.continue_without_absent,
            device_timeout_ms: request.device_timeout_ms,
            automatic_devices: request.automatic_devices,
            on_target_devices: request.on_target_devices,
            is_test: request.is_test,
        };
        self.ask(client, ask::What::Fence(fence), out);
    }

    /// Sends a request to the coordinator.
    pub fn ask(&mut self, client: RequestId, question: ask::What, out: &mut Outbox) {
        let request = out.next_request();
        self.for_coordinator.insert(request, (client, question.clone()));
        out.send(Body::Ask(Ask { request, what: Some(question) }));
    }

    /// Sends the open requests to the coordinator again, except for fencing in progress, whose record will answer them.
    pub fn repeat(&mut self, is_being_fenced: impl Fn(&str) -> bool, out: &mut Outbox) {
        self.unrepeated = self.for_coordinator.keys().copied().collect();
        self.repeat_deferred(is_being_fenced, out);
    }

    /// Sends the requests that [`Requests::repeat`] has held back, if their fencing has ended without a record.
    pub fn repeat_deferred(&mut self, is_being_fenced: impl Fn(&str) -> bool, out: &mut Outbox) {
        for request in std::mem::take(&mut self.unrepeated) {
            let Some((_, question)) = self.for_coordinator.get(&request) else { continue };

            match question {
                ask::What::Fence(fence) if fence.action != "on" && is_being_fenced(&fence.node) => {
                    self.unrepeated.push(request);
                }
                _ => out.send(Body::Ask(Ask { request, what: Some(question.clone()) })),
            }
        }
    }

    /// Replies to every local client whose request a successful fencing fulfills. The coordinator may no longer know of
    /// these requests, which would then be repeated after the next view change.
    pub fn on_fenced(&mut self, cx: &Context, fenced: &Fenced, out: &mut Outbox) {
        self.for_coordinator.retain(|_, (client, question)| {
            let ask::What::Fence(request) = question else { return true };
            let is_answered = fulfills(cx, fenced, request);
            if is_answered {
                out.reply(
                    *client,
                    Reply::Fence(FenceReply { success: true, ..FenceReply::default() }),
                );
            }
            !is_answered
        });
    }

    /// Handles an answer of the coordinator, which is delivered to all members. Returns the client if another component
    /// has to complete the reply.
    pub fn on_answer(
        &mut self,
        cx: &Context,
        answer: &Answer,
        out: &mut Outbox,
    ) -> Option<Answered> {
        if answer.to != cx.local().0 {
            return None;
        }

        let (client, question) = self.for_coordinator.remove(&answer.request)?;
        let success = answer.success;
        let message = answer.message.clone();
        match question {
            ask::What::State(_) => return Some(Answered::State(client)),
            ask::What::Nodes(_) if success => return Some(Answered::NodeList(client)),
            ask::What::Nodes(_) => out.refuse(client, Refusal::NotNow, message),
            ask::What::Fence(_) => {
                let refusal = answer.fence_refusal;
                out.reply(client, Reply::Fence(FenceReply { success, message, refusal }));
            }
        }
        None
    }

    /// Sends a query that [`read_file`], [`write_file`], [`run_command`] or [`reload`] has prepared.
    pub fn query_nodes(
        &mut self,
        cx: &Context,
        client: RequestId,
        query: Result<node_queries::Query, Box<Reply>>,
        out: &mut Outbox,
    ) {
        match query {
            Ok(query) => self.node_queries.start(cx, client, query, out),
            Err(reply) => out.reply(client, *reply),
        }
    }

    pub fn on_node_reply(&mut self, cx: &Context, from: NodeId, reply: Finding, out: &mut Outbox) {
        self.node_queries.on_reply(cx, from, reply, out);
    }

    /// Answers the queries for which no further reply can come.
    pub fn finish_node_queries(&mut self, cx: &Context, out: &mut Outbox) {
        self.node_queries.finish(cx, out);
    }
}

/// Whether a fencing fulfills a client's request.
fn fulfills(cx: &Context, fenced: &Fenced, request: &AskFence) -> bool {
    fenced.success
        && !request.confirm
        && same_purpose(&request.action, &fenced.action)
        && is_same_node(cx, &request.node, &fenced.target)
}

/// Whether two names refer to the same node. Names that belong to no known node have to be equal.
fn is_same_node(cx: &Context, name: &str, other_name: &str) -> bool {
    let node = removed::find_node(cx, name);
    node == removed::find_node(cx, other_name) && (node.is_some() || name == other_name)
}

/// Until when reads of the CIB have to wait; none if they can be answered at once.
///
/// The version that a node shows must never decrease (invariant C2). A daemon that has just started has only what
/// reached its disk, which may be older than what it has shown before. The other members are about to send the rest.
fn reads_deferred_until(cx: &Context, readers_wait: Option<Duration>) -> Option<Duration> {
    let is_starting = cx.membership.last_quorate() == 0 && cx.now.mono < STARTUP_DELAY;
    let startup_wait = is_starting.then_some(STARTUP_DELAY);
    // `None` compares as less than any time, so this is the later of the waits that apply.
    startup_wait.max(readers_wait)
}

fn cib_section(cx: &Context, section: &str) -> Reply {
    let mut cib = status::published(cx.document());
    removed::mark_unlisted(cx, &mut cib);

    let element = match section {
        "" | "all" | "cib" => Some(&cib),
        "status" => status::section(&cib),
        "configuration" => cib.child(section),
        other => cib.at(&["configuration", other]),
    };

    match element {
        Some(element) => Reply::Cib {
            cib: element.clone(),
            version: cx.replica().version(),
            quorate: cx.has_quorum(),
        },
        None => Reply::Refused(Refusal::NotFound, format!("the CIB has no section '{section}'")),
    }
}

#[cfg(test)]
mod tests;
