//! Configuration changes that originate on this node, from the request until the client is answered.
//!
//! The [CIB component](super::cib) applies delivered commits and decides when they are durable.

mod dropped;
mod pipeline;
mod provisional;
mod remote_nodes;
mod size;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::{AttributeUpdate, CommitRequest, commit_request};
use crm_core::cib::schema::Schema;
use crm_core::cib::{Element, Patch, Version, parse, remote};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::ownership::Purpose;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{self, Commit};
use crm_rules::nodes::node_entries;

use super::authority::{Acceptance, Edit};
use super::cib::CLUSTER_USER;
use super::cib::Rejection;
use super::context::Context;
use super::events::Event;
use super::lifecycle::Lifecycle;
use super::membership::Capability;
use super::outbox::Outbox;
use super::replica::{CommitError, Link, Replica, too_new, with_feature_set};
use super::roster::removed::deletion_obstacle;
use super::{Refusal, Reply, Request, RequestId};

/// How long a client waits before the outcome of its change is reported as unknown.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a change without a base is rebuilt because another commit came first.
const MAX_TRIES: u32 = 16;

/// A remote node whose entry has the ID of its connection. Releases without remote nodes reject that as a duplicate.
fn entry_beside_connection(cib: &Element) -> Option<&str> {
    let entries = node_entries(cib).filter(|entry| entry.attr("type") == Some("remote"));
    entries.filter_map(Element::id).find(|id| remote::connection(cib, id).is_some())
}

/// The note of a commit that the cluster makes by itself.
pub fn by_cluster(command: impl Into<String>) -> Commit {
    Commit { author: CLUSTER_USER.into(), command: command.into(), ..Commit::default() }
}

/// What a client wants changed.
#[derive(Clone, Debug)]
enum Intent {
    /// A change of the version that the client has named. It is never rebuilt.
    Pinned,
    /// A change of whatever configuration is current.
    Configuration(Box<CommitRequest>),
    /// A permanent node attribute.
    Attribute(AttributeUpdate),
}

/// One attempt to commit a client's change.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    client: RequestId,
    tries: u32,
    /// How many requests are waiting in other components.
    other_requests: usize,
}

/// A client that waits for its commit.
#[derive(Clone, Debug)]
struct Pending {
    client: RequestId,
    deadline: Duration,
    edit: Edit,
    stage: Stage,
}

#[derive(Clone, Debug)]
enum Stage {
    /// The commit is on its way through the ring.
    Sent { intent: Intent, tries: u32 },
    /// It has been applied, and is not on enough disks yet.
    Applied { link: Link, is_attribute: bool, is_provisional: bool },
}

/// The commits that this node has sent.
#[derive(Clone, Debug, Default)]
pub struct Commits {
    pending: BTreeMap<u64, Pending>,
    pipeline: pipeline::Pipeline,
    dropped: Option<dropped::DroppedVersions>,
    size: size::SizeLimit,
}

impl Commits {
    /// How many clients are waiting.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    pub fn wake_at(&self) -> Option<Duration> {
        self.pending.values().map(|pending| pending.deadline).min()
    }

    /// Sends a client's change of the configuration. `other_requests`: how many are waiting in other components.
    pub fn submit(
        &mut self,
        cx: &Context,
        client: RequestId,
        request: Box<CommitRequest>,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        self.try_configuration(cx, Attempt { client, tries: 0, other_requests }, request, out);
    }

    /// Like [`Commits::submit`], for a permanent node attribute.
    pub fn submit_attribute(
        &mut self,
        cx: &Context,
        client: RequestId,
        update: AttributeUpdate,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        if update.utilization {
            return out.refuse(
                client,
                Refusal::Invalid,
                "permanent utilization is changed by a commit",
            );
        }
        match cx.check_accepts_changes() {
            Ok(()) => {
                self.try_attribute(cx, Attempt { client, tries: 0, other_requests }, update, out)
            }
            Err(why) => out.refuse(client, Refusal::NotNow, why),
        }
    }

    /// Sends a change of the current configuration for which no client waits.
    pub fn send_own(&mut self, cx: &Context, patch: &Patch, note: Commit, out: &mut Outbox) {
        self.pipeline.clear();
        out.send(Body::Commit(build(cx, cx.replica(), patch, note)));
    }

    fn try_configuration(
        &mut self,
        cx: &Context,
        attempt: Attempt,
        request: Box<CommitRequest>,
        out: &mut Outbox,
    ) {
        let client = attempt.client;
        if let Some(base) = &request.base {
            let base = Version { admin_epoch: base.admin_epoch, epoch: base.epoch, num_updates: 0 };
            let current = cx.replica().version().configuration();
            if base != current || self.may_have_dropped(base) {
                return out.refuse(
                    client,
                    Refusal::Stale,
                    CommitError::Stale { base, current }.to_string(),
                );
            }
        }
        let base = if request.base.is_some() { cx.replica() } else { self.pipeline.tip(cx) };
        let new = match changed_document(base.cib(), &request) {
            Ok(new) => with_feature_set(base.cib(), new, cx.all_support(Capability::Release03)),
            Err(why) => return out.refuse(client, Refusal::Invalid, why),
        };
        if let Some(why) = too_new(cx.document(), &new) {
            return out.refuse(client, Refusal::Invalid, why);
        }
        let members: Vec<String> = cx.nodes().keys().map(|node| cx.name_of(*node)).collect();
        if let Some(why) = remote_nodes::obstacle(base.cib(), &new, &members) {
            return out.refuse(client, Refusal::Invalid, why);
        }
        let obstacle = deletion_obstacle(cx, &new);
        if let Some(why) = obstacle.or_else(|| remote_nodes::deletion_obstacle(cx, &new)) {
            return out.refuse(client, Refusal::NotNow, why);
        }
        let settles = request.settles.map(|v| peer::Link {
            admin_epoch: v.admin_epoch,
            epoch: v.epoch,
            ..peer::Link::default()
        });
        let note = Commit {
            author: request.author.clone(),
            command: crm_core::redact::declared::conceal(&request.command, &new),
            reason: request.reason.clone(),
            trial_s: request.trial_s,
            awaited: request.awaited.clone(),
            settles,
            orderly: request.orderly,
            renames: request.renames.clone(),
            reverts_since_ms: request.reverts_since_ms,
            ..Commit::default()
        };
        let even_if_empty = request.always;
        let mut edit = match (request.by_agent, even_if_empty && request.change.is_none()) {
            (true, _) => Edit::with_purpose(Purpose::Record),
            (false, true) => Edit::with_purpose(Purpose::Other),
            (false, false) => Edit::between(base.cib(), &new),
        };
        edit.involves_confirmation = request.trial_s > 0 || request.settles.is_some();
        let intent =
            if request.base.is_some() { Intent::Pinned } else { Intent::Configuration(request) };
        self.propose(cx, attempt, Proposal { new, edit, note, even_if_empty, intent }, out);
    }

    fn try_attribute(
        &mut self,
        cx: &Context,
        attempt: Attempt,
        update: AttributeUpdate,
        out: &mut Outbox,
    ) {
        let mut new = self.pipeline.tip(cx).cib().clone();
        let change = AttributeChange {
            node: &update.node,
            name: &update.name,
            value: update.value.as_deref(),
            delta: update.delta,
            transient: false,
            set: &update.set,
        };
        if !set_attribute(&mut new, &change) {
            return out.refuse(
                attempt.client,
                Refusal::NotFound,
                format!("node '{}' is not known", update.node),
            );
        }
        let author = if update.author.is_empty() { "root" } else { &update.author };
        let command = match update.command.as_str() {
            "" => format!("attribute {} of {}", update.name, update.node),
            command => command.to_string(),
        };
        let note = Commit { author: author.to_string(), command, ..Commit::default() };
        let edit = match update.by_agent {
            true => Edit::with_purpose(Purpose::Record),
            false => Edit::between(self.pipeline.tip(cx).cib(), &new),
        };
        let intent = Intent::Attribute(update);
        self.propose(cx, attempt, Proposal { new, edit, note, even_if_empty: false, intent }, out);
    }

    fn propose(&mut self, cx: &Context, attempt: Attempt, proposal: Proposal, out: &mut Outbox) {
        let Proposal { new, edit, note, even_if_empty, intent } = proposal;
        let (client, deadline) = (attempt.client, cx.now.mono + COMMIT_TIMEOUT);
        if let Some(node) = entry_beside_connection(&new).filter(|_| !cx.supports_remote_nodes()) {
            let why = format!(
                "a member of the cluster has an older release, which does not accept the entry of the remote \
                 node {node}: upgrade that member first"
            );
            return out.refuse(client, Refusal::Invalid, why);
        }
        let is_provisional = match cx.check_restarts(&edit).and_then(|()| cx.accept(&edit)) {
            Ok(acceptance) => acceptance == Acceptance::Provisional,
            Err(why) => return out.refuse(client, Refusal::NotNow, why),
        };
        let is_pinned = matches!(intent, Intent::Pinned);
        let base = if is_pinned { cx.replica() } else { self.pipeline.tip(cx) };
        let patch = Patch::between(base.cib(), &new);
        if patch.is_empty() && !even_if_empty {
            // An earlier request made the same change, which may still be in flight or on too few disks.
            let link = (base.version().configuration(), base.chain());
            let stage = Stage::Applied {
                link,
                is_attribute: matches!(intent, Intent::Attribute(_)),
                is_provisional,
            };
            self.pending.insert(out.next_request(), Pending { client, deadline, edit, stage });
            return out.raise(Event::DurabilityAwaited);
        }
        let mut commit = build(cx, base, &patch, note);
        let is_quiet = self.is_quiet(attempt.other_requests);
        if let Err(why) = self.size.admit_commit(cx, is_quiet, &new, &patch, commit.patch.len()) {
            return out.refuse(client, Refusal::Invalid, why);
        }
        (commit.request, commit.provisional) = (out.next_request(), is_provisional);
        // An absolute value is right whatever others commit. A patch with several changes replaces more than that value.
        let sets_value = matches!(&intent, Intent::Attribute(update) if update.delta.is_none());
        commit.merge =
            cx.all_support(Capability::MergedCommits) && sets_value && patch.changes().len() == 1;
        if is_pinned {
            self.pipeline.clear();
        } else if !commit.merge {
            self.pipeline.push(cx, &commit);
        }
        let stage = Stage::Sent { intent, tries: attempt.tries };
        self.pending.insert(commit.request, Pending { client, deadline, edit, stage });
        out.send(Body::Commit(commit));
    }

    /// Whether no request of a local client is in flight.
    fn is_quiet(&self, other_requests: usize) -> bool {
        other_requests == 0 && self.pending.is_empty()
    }

    /// The commit of some member has been applied or rejected.
    pub fn on_delivered(
        &mut self,
        cx: &Context,
        from: NodeId,
        commit: Commit,
        outcome: Result<Version, Rejection>,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        let (is_own, chain) = (from == cx.local(), cx.replica().chain());
        self.pipeline.on_delivered((is_own && outcome.is_ok()).then_some((commit.request, chain)));
        if !is_own {
            return;
        }
        if matches!(outcome, Err(Rejection::TooLate)) {
            return out.send(Body::Commit(commit));
        }
        // It was sent before this partition lost its era.
        let is_accepted =
            |pending: &Pending| cx.accept(&pending.edit) == Ok(Acceptance::Provisional);
        if matches!(outcome, Err(Rejection::ReadOnly))
            && !commit.provisional
            && self.pending.get(&commit.request).is_some_and(is_accepted)
        {
            return out.send(Body::Commit(Commit { provisional: true, ..commit }));
        }
        let Some(Pending { client, deadline, edit, stage: Stage::Sent { intent, tries } }) =
            self.pending.remove(&commit.request)
        else {
            return;
        };
        match outcome {
            Ok(version) => {
                let stage = Stage::Applied {
                    link: (version, chain),
                    is_attribute: matches!(intent, Intent::Attribute(_)),
                    is_provisional: commit.provisional,
                };
                self.pending.insert(commit.request, Pending { client, deadline, edit, stage });
                out.raise(Event::DurabilityAwaited);
            }
            Err(Rejection::Refused(stale @ CommitError::Stale { .. })) => {
                let retry = Attempt { client, tries: tries + 1, other_requests };
                match intent {
                    Intent::Configuration(request) if tries < MAX_TRIES => {
                        self.try_configuration(cx, retry, request, out)
                    }
                    Intent::Attribute(update) if tries < MAX_TRIES => {
                        self.try_attribute(cx, retry, update, out)
                    }
                    _ => out.refuse(client, Refusal::Stale, stale.to_string()),
                }
            }
            Err(Rejection::Refused(invalid)) => {
                out.refuse(client, Refusal::Invalid, invalid.to_string())
            }
            Err(Rejection::ReadOnly | Rejection::TooLate) => {
                out.refuse(client, Refusal::NotNow, cx.why_read_only())
            }
        }
    }

    /// Answers the clients whose commits are on enough disks now, or were replaced by others that are.
    pub fn on_durable(&mut self, cx: &Context, durable: Version, out: &mut Outbox) {
        self.pending.retain(|_, pending| {
            let Stage::Applied { link, is_attribute, .. } = pending.stage else { return true };
            if link.0 > durable {
                return true;
            }
            if cx.replica().has(link) {
                out.reply(pending.client, success(link.0, is_attribute));
            } else {
                let text = "the change was not kept: this node was cut off before it was replicated. Repeat the \
                        change";
                out.refuse(pending.client, Refusal::NotNow, text);
            }
            false
        });
    }

    /// Too few disks work, so no applied commit will be acknowledged.
    pub fn abandon_unconfirmed(&mut self, cx: &Context, out: &mut Outbox) {
        self.give_up(cx, |pending| cx.accept(&pending.edit).is_err(), out);
    }

    /// The applied commits were merged into another replica, where they may have lost a conflict.
    pub fn note_merged(&mut self, cx: &Context, out: &mut Outbox) {
        self.give_up(cx, |_| true, out);
    }

    /// Reports an unknown outcome to the clients whose timeout has expired, and to those whose applied commit
    /// `is_abandoned`.
    fn give_up(&mut self, cx: &Context, is_abandoned: impl Fn(&Pending) -> bool, out: &mut Outbox) {
        self.pending.retain(|_, pending| {
            let is_late = pending.deadline <= cx.now.mono;
            let text = match pending.stage {
                Stage::Sent { .. } if is_late => "the cluster has not accepted the change in time; it may still do so",
                Stage::Applied { .. } if is_late || is_abandoned(pending) => {
                    "the change was made here, but too few disks have confirmed it: it is not known whether it will be \
                     kept"
                }
                _ => return true,
            };
            out.refuse(pending.client, Refusal::Unknown, format!("{text}. Check 'crm configure show' before you repeat it"));
            false
        });
    }

    /// Runs the timers, and sends the next empty commit if a dropped version has to be skipped.
    pub fn advance(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        self.size.recheck(cx);
        self.answer_provisional(cx, out);
        self.give_up(cx, |_| false, out);
        self.dropped.take_if(|dropped| dropped.is_passed(cx));
        let can_commit = cx.is_in_sync() && cx.may_commit() && !lifecycle.has_left();
        if can_commit && self.dropped.as_mut().is_some_and(|dropped| dropped.take_turn(cx)) {
            let note = by_cluster("crmd: skip the version of a commit that was not kept");
            self.send_own(cx, &Patch::default(), note, out);
        }
    }

    /// In a new view, the commits in flight may not be applied.
    pub fn begin_view(&mut self) {
        self.pipeline.clear();
    }

    /// The replica, which was `before`, may have been replaced by another member's.
    pub fn note_dropped(&mut self, cx: &Context, before: &Replica) {
        if let Some(dropped) = dropped::DroppedVersions::detect(cx, before, self.dropped.as_ref()) {
            self.dropped = Some(dropped);
        }
    }

    /// Whether clients may have seen this version for a commit that was not kept.
    pub fn may_have_dropped(&self, version: Version) -> bool {
        self.dropped.as_ref().is_some_and(|dropped| dropped.covers(version))
    }

    /// Until when readers of the CIB wait for such versions to be skipped, if they do.
    pub fn readers_wait_until(&self, cx: &Context) -> Option<Duration> {
        self.dropped.as_ref()?.readers_wait_until(cx)
    }

    /// Checks a request that adds to the status section against the size limit.
    pub fn admit_status_change(
        &mut self,
        cx: &Context,
        request: &Request,
        other_requests: usize,
    ) -> Result<(), String> {
        self.size.admit_request(cx, self.is_quiet(other_requests), request)
    }

    /// A message of this length has been applied.
    pub fn note_delivered(&mut self, cx: &Context, from: NodeId, bytes: usize) {
        self.size.note_delivered(cx, bytes, from == cx.local());
    }

    /// The replica has been replaced by one of this length.
    pub fn note_replaced(&mut self, cx: &Context, bytes: usize) {
        self.size.note_replaced(cx, bytes);
    }

    /// The warning for a CIB that approaches its size limit.
    pub fn warning(&self, cx: &Context) -> Option<String> {
        self.size.warning(cx)
    }

    #[cfg(test)]
    pub fn set_size_limit(&mut self, bytes: usize) {
        self.size = size::SizeLimit::of(bytes);
    }
}

/// A document that is to be committed.
struct Proposal {
    new: Element,
    edit: Edit,
    /// The commit without its change.
    note: Commit,
    even_if_empty: bool,
    intent: Intent,
}

fn success(version: Version, is_attribute: bool) -> Reply {
    if is_attribute { Reply::Done } else { Reply::Committed(version) }
}

/// The commit that applies `patch` to `base`.
fn build(cx: &Context, base: &Replica, patch: &Patch, note: Commit) -> Commit {
    let version = base.version();
    Commit {
        request: 0,
        admin_epoch: version.admin_epoch,
        epoch: version.epoch,
        patch: patch.to_xml(version, version.next_epoch()),
        time_ms: cx.now.wall_ms,
        chain: base.chain().0.to_vec().into(),
        ..note
    }
}

/// The document that a request makes of `base`.
fn changed_document(base: &Element, request: &CommitRequest) -> Result<Element, String> {
    match &request.change {
        None if request.always => Ok(base.clone()),
        None => Err("the request has no change".into()),
        Some(commit_request::Change::Patch(text)) => {
            let diff = parse(text).map_err(|e| format!("the patch is not XML: {e}"))?;
            let patch = Patch::from_xml(&diff).map_err(|e| e.to_string())?;
            patch.apply(base).map_err(|e| e.to_string())
        }
        Some(commit_request::Change::Configuration(text)) => {
            let new = parse(text).map_err(|e| format!("the configuration is not XML: {e}"))?;
            if new.name() != "configuration" {
                return Err(format!("expected <configuration>, found <{}>", new.name()));
            }
            let mut cib = base.clone();
            *cib.child_or_insert("configuration") = new;
            if !request.schema.is_empty() {
                if Schema::named(&request.schema).is_none() {
                    return Err(format!("there is no schema '{}'", request.schema));
                }
                cib.set_attr("validate-with", &request.schema);
            }
            if !request.feature_set.is_empty() {
                cib.set_attr("crm_feature_set", &request.feature_set);
            }
            Ok(cib)
        }
    }
}

#[cfg(test)]
mod tests;
