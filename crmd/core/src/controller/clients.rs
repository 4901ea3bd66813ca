//! Requests of local clients.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto;
use crm_core::cib::attributes::{AttributeChange, set_attribute};
use crm_core::cib::schema::Schema;
use crm_core::cib::{Element, Patch, Version, parse};
use crm_core::scheduler::model::Release;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{
    Answer, Ask, AskFence, AskState, AttributeChange as AttributeMessage, Commit, Failure, Fenced,
    Forget, Link as WireLink, Settle, ask,
};
use prost::Message as _;

use super::private_attributes::{self, pairs};
use super::replica::{CommitError, Link, Replica, too_new};
use super::{Controller, Effect, Refusal, Reply, Request, RequestId, status};

/// How often a change without a base is made again because somebody else was faster.
const MAX_TRIES: u32 = 16;
/// So long after its start a daemon waits for the others before it shows its configuration.
const EARLY: Duration = Duration::from_secs(2);
/// Requests under way for local clients.
const MAX_WAITING: usize = 4096;
/// Bytes from which on a message of several changes takes no more.
const SHARED_MESSAGE: usize = 32 << 10;

/// What a client of this node waits for.
#[derive(Debug)]
pub(super) enum Waiting {
    /// A commit on its way through the ring.
    Commit {
        id: RequestId,
        remake: Remake,
        tries: u32,
        /// When the client is told that it is not known what became of it.
        until: Duration,
    },
    /// A commit that has been made and is not yet on enough disks.
    Durable {
        id: RequestId,
        link: Link,
        attribute: bool,
        until: Duration,
    },
    Attribute(RequestId),
    Secret(RequestId),
    Cleanup(RequestId),
    Fail(RequestId),
    /// A question to members about their machines.
    Inquiry(super::inquiry::Open),
    /// A question to the coordinator.
    Ask {
        id: RequestId,
        what: ask::What,
    },
}

/// How to make a commit again from a newer base.
#[derive(Clone, Debug)]
pub(super) enum Remake {
    /// Never: the client named the base.
    No,
    /// The whole new configuration.
    Configuration(Box<proto::CommitRequest>),
    /// A permanent attribute.
    Attribute(proto::AttributeUpdate),
}

impl Controller {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request) {
        if self.waiting.len() + self.early.len() >= MAX_WAITING {
            return self.refuse(id, Refusal::NotNow, "too many requests are waiting".into());
        }
        if let Err(why) = self.admit_request(&request) {
            return self.refuse(id, Refusal::Invalid, why);
        }
        match request {
            Request::QueryCib { section } if self.is_early() => self.early.push((id, section)),
            Request::QueryCib { section } => self.query_cib(id, &section),
            Request::State if self.is_coordinator() && self.is_in_step() => {
                let state = self.state_reply();
                self.reply(id, Reply::State(Box::new(state)));
            }
            Request::State => {
                if self.coordinator.is_none() || !self.is_in_step() {
                    let state = self.state_reply();
                    return self.reply(id, Reply::State(Box::new(state)));
                }
                self.ask(id, ask::What::State(AskState { when_idle: false }));
            }
            Request::WaitIdle => self.ask(id, ask::What::State(AskState { when_idle: true })),
            Request::Fence(f) => self.ask(
                id,
                ask::What::Fence(AskFence {
                    node: f.node,
                    action: f.action,
                    confirm: f.confirm,
                    timeout_ms: f.timeout_ms,
                    client: f.client,
                    delay_s: f.delay_s,
                }),
            ),
            Request::QueryAttributes(query) => self.query_attributes(id, &query),
            Request::Past => {
                let past = Box::new(self.replica.past());
                self.reply(id, Reply::Past(past));
            }
            Request::Commit(request) => {
                match self.commit_allowed().and_then(|()| self.trial_allowed(&request)) {
                    Err(why) => self.refuse(id, Refusal::NotNow, why),
                    Ok(()) => {
                        let remake = match request.base {
                            Some(_) => Remake::No,
                            None => Remake::Configuration(request.clone()),
                        };
                        self.send_commit(id, &request, remake, 0);
                    }
                }
            }
            Request::UpdateAttribute(update) if update.utilization && !update.transient => {
                let text = "permanent utilization is changed by a commit";
                self.refuse(id, Refusal::Invalid, text.into());
            }
            Request::UpdateAttribute(update)
                if update.utilization && !Release::is_known_to_all(self.replica.cib()) =>
            {
                let text = "a member of the cluster has an older release, which does not support transient \
                        utilization: upgrade that node first";
                self.refuse(id, Refusal::NotNow, text.into());
            }
            Request::UpdateAttribute(update) if !update.transient => match self.commit_allowed() {
                Err(why) => self.refuse(id, Refusal::NotNow, why),
                Ok(()) => self.commit_attribute(id, update, 0),
            },
            Request::UpdateAttribute(update) => {
                let known = || {
                    private_attributes::is_known(self.replica.cib(), &update.name)
                        || self.damping.knows(&update.name)
                };
                if update.delay_only && !known() {
                    return self.reply(id, Reply::Done);
                }
                let said = update.delay_ms.map(Duration::from_millis);
                let change = update.change_delay || update.delay_only;
                let before = self.damping.delay(&update.name, None, false);
                let delay = self.damping.delay(&update.name, said, change);
                if update.delay_only {
                    if delay != before {
                        self.damping.end_wait(&update.name, self.now.mono);
                    }
                    return self.reply(id, Reply::Done);
                }
                let damped = !delay.is_zero() && !self.damping.is_full();
                let request = self.wait(Waiting::Attribute(id));
                let change = AttributeMessage {
                    request,
                    node: update.node,
                    name: update.name,
                    value: update.value,
                    delta: update.delta,
                    set: update.set,
                    damped,
                    delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
                    private: update.private,
                    utilization: update.utilization,
                };
                match damped {
                    true => self.send(Body::Attribute(change)),
                    false => self.attributes.push(change),
                }
            }
            Request::UpdateTicket(update) => self.update_ticket(id, update),
            Request::ReadFile(query) => self.read_file(id, query),
            Request::GiveFile(gift, author) => self.give_file(id, gift, author),
            Request::RunCommand(request, author) => self.run_command(id, request, author),
            Request::Reload(request) => self.reload(id, request),
            Request::ChangeNodes(text) => self.change_nodes(id, &text),
            Request::UpdateSecret(update) => self.update_secret(id, update),
            Request::Cleanup(c) => self.cleanup(id, c),
            Request::Fail(f) => {
                let request = self.wait(Waiting::Fail(id));
                self.send(Body::Failure(Failure {
                    request,
                    resource: f.resource,
                    node: f.node,
                    reason: f.reason,
                    time_s: self.now.wall_ms / 1000,
                }));
            }
        }
    }

    /// Changes of attributes that have come together share a message.
    pub(super) fn send_attributes(&mut self) {
        let mut together = Vec::new();
        let mut bytes = 0;
        for change in std::mem::take(&mut self.attributes) {
            bytes += change.encoded_len();
            together.push(change);
            if bytes >= SHARED_MESSAGE {
                self.send(Body::Settle(Settle { changes: std::mem::take(&mut together) }));
                bytes = 0;
            }
        }
        match together.len() {
            0 => {}
            1 => together.into_iter().for_each(|change| self.send(Body::Attribute(change))),
            _ => self.send(Body::Settle(Settle { changes: together })),
        }
    }

    pub(super) fn wait(&mut self, waiting: Waiting) -> u64 {
        self.requests += 1;
        self.waiting.insert(self.requests, waiting);
        self.requests
    }

    pub(super) fn reply(&mut self, id: RequestId, reply: Reply) {
        self.out.push(Effect::Reply(id, reply));
    }

    pub(super) fn refuse(&mut self, id: RequestId, why: Refusal, text: String) {
        self.reply(id, Reply::Refused(why, text));
    }

    /// A node that has just started has what its disk took, which may be less than it has shown before (C2). The
    /// others are about to tell it the rest. One whose commits have yielded is about to pass their versions.
    fn early_until(&self) -> Option<Duration> {
        let started = (self.last_quorate == 0 && self.now.mono < EARLY).then_some(EARLY);
        started.max(self.yielded_holds_until())
    }

    fn is_early(&self) -> bool {
        self.early_until().is_some()
    }

    /// Answers who has asked too early.
    pub(super) fn answer_early(&mut self) {
        if !self.early.is_empty() && !self.is_early() {
            let early = std::mem::take(&mut self.early);
            early.into_iter().for_each(|(id, section)| self.query_cib(id, &section));
        }
    }

    pub(super) fn early_wakes_at(&self) -> Option<Duration> {
        self.early_until().filter(|_| !self.early.is_empty())
    }

    fn query_cib(&mut self, id: RequestId, section: &str) {
        let mut cib = private_attributes::published(self.replica.cib());
        self.mark_strangers(&mut cib);
        let found = match section {
            "" | "all" | "cib" => Some(&cib),
            "status" | "configuration" => cib.child(section),
            other => cib.at(&["configuration", other]),
        };
        let reply = match found {
            Some(e) => Reply::Cib {
                cib: e.clone(),
                version: self.replica.version(),
                quorate: self.quorate,
            },
            None => {
                Reply::Refused(Refusal::NotFound, format!("the CIB has no section '{section}'"))
            }
        };
        self.reply(id, reply);
    }

    fn send_commit(
        &mut self,
        id: RequestId,
        request: &proto::CommitRequest,
        remake: Remake,
        tries: u32,
    ) {
        let current = self.replica.version().configuration();
        if let Some(base) = &request.base {
            let base = Version { admin_epoch: base.admin_epoch, epoch: base.epoch, num_updates: 0 };
            if base != current || self.may_have_yielded(base) {
                let stale = CommitError::Stale { base, current };
                return self.refuse(id, Refusal::Stale, stale.to_string());
            }
        }
        let new = match self.changed_document(request) {
            Ok(new) => new,
            Err(text) => return self.refuse(id, Refusal::Invalid, text),
        };
        if let Some(text) = too_new(self.replica.cib(), &new) {
            return self.refuse(id, Refusal::Invalid, text);
        }
        if let Some(text) = self.deletion_obstacle(&new) {
            return self.refuse(id, Refusal::NotNow, text);
        }
        let settles = request.settles.map(|v| WireLink {
            admin_epoch: v.admin_epoch,
            epoch: v.epoch,
            ..WireLink::default()
        });
        let note = Commit {
            author: request.author.clone(),
            command: request.command.clone(),
            reason: request.reason.clone(),
            trial_s: request.trial_s,
            settles,
            ..Commit::default()
        };
        self.propose(id, &new, note, request.always, remake, tries);
    }

    fn base_of(&self, request: &proto::CommitRequest) -> &Replica {
        if request.base.is_some() { &self.replica } else { self.newest() }
    }

    fn changed_document(&self, request: &proto::CommitRequest) -> Result<Element, String> {
        use proto::commit_request::Change;
        match &request.change {
            None if request.always => Ok(self.base_of(request).cib().clone()),
            None => Err("the request has no change".into()),
            Some(Change::Patch(text)) => {
                let diff = parse(text).map_err(|e| format!("the patch is not XML: {e}"))?;
                let patch = Patch::from_xml(&diff).map_err(|e| e.to_string())?;
                patch.apply(self.base_of(request).cib()).map_err(|e| e.to_string())
            }
            Some(Change::Configuration(text)) => {
                let new = parse(text).map_err(|e| format!("the configuration is not XML: {e}"))?;
                if new.name() != "configuration" {
                    return Err(format!("expected <configuration>, found <{}>", new.name()));
                }
                let mut cib = self.base_of(request).cib().clone();
                *cib.child_or_insert("configuration") = new;
                if !request.schema.is_empty() {
                    if Schema::named(&request.schema).is_none() {
                        return Err(format!("there is no schema '{}'", request.schema));
                    }
                    cib.set_attr("validate-with", &request.schema);
                }
                Ok(cib)
            }
        }
    }

    fn commit_attribute(&mut self, id: RequestId, update: proto::AttributeUpdate, tries: u32) {
        let mut new = self.newest().cib().clone();
        let change = AttributeChange {
            node: &update.node,
            name: &update.name,
            value: update.value.as_deref(),
            delta: update.delta,
            transient: false,
            set: &update.set,
        };
        if !set_attribute(&mut new, &change) {
            let text = format!("node '{}' is not known", update.node);
            return self.refuse(id, Refusal::NotFound, text);
        }
        let author = if update.author.is_empty() { "root" } else { &update.author };
        let command = match update.command.as_str() {
            "" => format!("attribute {} of {}", update.name, update.node),
            command => command.to_string(),
        };
        let note = Commit { author: author.to_string(), command, ..Commit::default() };
        self.propose(id, &new, note, false, Remake::Attribute(update), tries);
    }

    pub(super) fn commit_refused(&mut self, request: u64, refusal: Option<CommitError>) {
        let Some(Waiting::Commit { id, remake, tries, .. }) = self.waiting.remove(&request) else {
            return;
        };
        let stale = matches!(refusal, Some(CommitError::Stale { .. }));
        match (remake, stale && tries < MAX_TRIES) {
            (Remake::Configuration(r), true) => {
                self.send_commit(id, &r, Remake::Configuration(r.clone()), tries + 1);
            }
            (Remake::Attribute(update), true) => self.commit_attribute(id, update, tries + 1),
            _ => {
                let why = match &refusal {
                    None => Refusal::NotNow,
                    Some(CommitError::Stale { .. }) => Refusal::Stale,
                    Some(CommitError::Invalid(_)) => Refusal::Invalid,
                };
                self.refuse(id, why, self.refusal_text(refusal));
            }
        }
    }

    pub(super) fn attribute_done(&mut self, request: u64, known: bool, node: &str) {
        if let Some(Waiting::Attribute(id)) = self.waiting.remove(&request) {
            let text = format!("node '{node}' is not known");
            let reply = if known { Reply::Done } else { Reply::Refused(Refusal::NotFound, text) };
            self.reply(id, reply);
        }
    }

    fn query_attributes(&mut self, id: RequestId, query: &proto::AttributeQuery) {
        let cib = self.replica.cib();
        let mut found = Vec::new();
        for (&node, name) in &self.settings.nodes {
            if !(query.node.is_empty() || query.node == *name || query.node == node.to_string()) {
                continue;
            }
            let known: BTreeMap<&str, &str> = if query.transient {
                let state = status::node_state(cib, node);
                let mut known = state.map(private_attributes::known).unwrap_or_default();
                // Who asks is told what was said last, also while it waits to take effect.
                known.extend(self.damping.waiting(name).map(|(n, v)| (n, v.unwrap_or_default())));
                known
            } else {
                let nodes = cib.at(&["configuration", "nodes"]);
                let is = |n: &&Element| n.id() == Some(&node.to_string());
                nodes.and_then(|n| n.children().find(is)).map(pairs).unwrap_or_default()
            };
            for (attribute, value) in known {
                if query.name.is_empty() || query.name == attribute {
                    found.push(proto::Attribute {
                        node: name.clone(),
                        name: attribute.to_string(),
                        value: value.to_string(),
                    });
                }
            }
        }
        self.reply(id, Reply::Attributes(found));
    }

    fn cleanup(&mut self, id: RequestId, c: proto::CleanupRequest) {
        // Fencing of a node that has been removed since may be on record.
        if !c.fencing && !c.node.is_empty() && self.node_named(&c.node).is_none() {
            let text = format!("node '{}' is not known", c.node);
            return self.refuse(id, Refusal::NotFound, text);
        }
        let request = self.wait(Waiting::Cleanup(id));
        self.send(Body::Forget(Forget {
            request,
            resource: c.resource,
            node: c.node,
            failed_only: c.failed_only,
            operation: c.operation,
            interval_ms: c.interval_ms,
            fencing: c.fencing,
            ..Forget::default()
        }));
    }

    pub(super) fn forgotten(&mut self, request: u64, cleaned: Vec<String>) {
        if let Some(Waiting::Cleanup(id)) = self.waiting.remove(&request) {
            self.reply(id, Reply::Cleaned(cleaned));
        }
    }

    pub(super) fn failure_recorded(&mut self, request: u64, known: bool, failure: &Failure) {
        if let Some(Waiting::Fail(id)) = self.waiting.remove(&request) {
            let text =
                format!("'{}' has no operation history on '{}'", failure.resource, failure.node);
            let reply = if known { Reply::Done } else { Reply::Refused(Refusal::NotFound, text) };
            self.reply(id, reply);
        }
    }

    pub(super) fn ask(&mut self, id: RequestId, what: ask::What) {
        let request = self.wait(Waiting::Ask { id, what: what.clone() });
        self.send(Body::Ask(Ask { request, what: Some(what) }));
    }

    /// A new coordinator knows nothing of the questions put to the old one.
    pub(super) fn ask_again(&mut self) {
        let open: Vec<Ask> = self
            .waiting
            .iter()
            .filter_map(|(&request, w)| match w {
                // What is being done is answered by its record.
                Waiting::Ask { what: ask::What::Fence(fence), .. }
                    if fence.action != "on" && self.is_being_fenced(&fence.node) =>
                {
                    None
                }
                Waiting::Ask { what, .. } => Some(Ask { request, what: Some(what.clone()) }),
                _ => None,
            })
            .collect();
        open.into_iter().for_each(|ask| self.send(Body::Ask(ask)));
        self.check_durable();
    }

    /// A node has been fenced: that is the answer to every client here that wants it. Whoever
    /// coordinates may not know of them any more, and would be asked again after a change of members.
    pub(super) fn answer_fenced(&mut self, fenced: &Fenced) {
        let target = self.fencing_target(&fenced.target);
        let wants = |ask: &AskFence| {
            let same = super::fencing::same_purpose(&ask.action, &fenced.action);
            !ask.confirm && same && self.fencing_target(&ask.node) == target
        };
        let answered: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, w)| {
                matches!(w, Waiting::Ask { what: ask::What::Fence(ask), .. } if wants(ask))
            })
            .map(|(&request, _)| request)
            .collect();
        for request in answered {
            self.on_answer(&Answer {
                to: self.settings.local.0,
                request,
                success: true,
                ..Answer::default()
            });
        }
    }

    /// A question of some member's client; only the coordinator answers.
    pub(super) fn on_ask(&mut self, from: NodeId, ask: Ask) {
        if self.duty.is_none() {
            return;
        }
        match ask.what {
            Some(ask::What::Fence(fence)) => self.ask_fencing(from, ask.request, &fence),
            Some(ask::What::State(AskState { when_idle: true })) => {
                self.add_idler(from, ask.request);
            }
            Some(ask::What::State(_)) => self.answer_state(from, ask.request),
            Some(ask::What::Nodes(wanted)) => self.ask_nodes(from, ask.request, &wanted),
            None => {}
        }
    }

    pub(super) fn answer_idlers(&mut self) {
        if self.duty.as_ref().is_none_or(|d| d.idlers.is_empty()) || !self.is_idle() {
            return;
        }
        let idlers = self.duty.as_mut().map(|d| std::mem::take(&mut d.idlers)).unwrap_or_default();
        idlers.into_iter().for_each(|(to, request)| self.answer_state(to, request));
    }

    pub(super) fn answer_state(&mut self, to: NodeId, request: u64) {
        let state = self.state_reply();
        self.send(Body::Answer(Answer {
            to: to.0,
            request,
            success: true,
            message: String::new(),
            controller: state.controller,
            idle: state.idle,
            troubles: state.troubles,
            fencing: self.fencing_under_way(),
        }));
    }

    pub(super) fn on_answer(&mut self, answer: &Answer) {
        if answer.to != self.settings.local.0 {
            return;
        }
        let Some(Waiting::Ask { id, what }) = self.waiting.remove(&answer.request) else { return };
        match what {
            ask::What::Fence(_) => self.reply(
                id,
                Reply::Fence(proto::FenceReply {
                    success: answer.success,
                    message: answer.message.clone(),
                }),
            ),
            ask::What::Nodes(_) if answer.success => self.answer_when_settled(id),
            ask::What::Nodes(_) => self.refuse(id, Refusal::NotNow, answer.message.clone()),
            ask::What::State(_) => {
                let mut state = self.state_reply();
                state.idle = answer.idle;
                state.dc_controller = answer.controller.clone();
                state.fencing = self.fencing_in_words(&answer.fencing);
                for trouble in &answer.troubles {
                    if !state.troubles.contains(trouble) {
                        state.troubles.push(trouble.clone());
                    }
                }
                self.reply(id, Reply::State(Box::new(state)));
            }
        }
    }
}
