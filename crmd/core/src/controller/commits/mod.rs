//! Configuration changes that originate on this node, from the request until the client is answered.
//!
//! A client's commit passes through these stages:
//!
//! 1. `submit.rs` checks the request, turns it into a patch against a *base* version, and broadcasts it.
//! 2. When the ring delivers it, the [CIB component](super::cib) of every member applies or rejects it. If another
//!    commit came first, it is rebuilt on the new version, unless the client has named the base.
//! 3. The client is answered when the CIB component reports the commit as *durable*, that is, on enough disks. A
//!    partition that cannot acknowledge commits may accept it *provisionally* instead (`provisional.rs`).
//!
//! Three further parts support these stages:
//!
//! - The [pipeline] predicts the result of the local commits in flight, so that the next one can build on them.
//! - [Dropped versions](dropped) are those that this node has shown to clients for commits that the cluster has not
//!   kept. They are skipped with empty commits, so that no version has two meanings.
//! - The [size] limit refuses requests that would make the CIB too large.
//!
//! Terms:
//!
//! - The *replica* is this member's copy of the CIB. A [`Link`] identifies one of its commits by the version and the
//!   *chain*, a digest of all commits so far.
//! - `other_requests` is the number of local requests that wait in other components. See [`Commits::is_quiet`].
//! - The *metadata* of a commit are its author, command and so on: a [`Commit`] without its base and patch.

mod dropped;
mod pipeline;
mod provisional;
mod remote_nodes;
mod size;
mod submit;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::{AttributeUpdate, CommitRequest, commit_request};
use crm_core::cib::schema::Schema;
use crm_core::cib::{Element, Patch, Version, parse};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Commit;
use crm_messaging::proto::peer::envelope::Body;

use super::authority::{Acceptance, Edit};
use super::cib::replica::{CommitError, Link, Replica};
use super::cib::{CLUSTER_USER, Rejection};
use super::context::Context;
use super::events::Event;
use super::lifecycle::Lifecycle;
use super::outbox::Outbox;
use super::{Refusal, Reply, Request, RequestId};

/// How long a client waits before the outcome of its change is reported as unknown.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a change without a base is rebuilt because another commit came first.
const MAX_TRIES: u32 = 16;

/// The metadata of a commit that the cluster makes by itself.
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

impl Intent {
    fn is_attribute(&self) -> bool {
        matches!(self, Intent::Attribute(_))
    }
}

/// One attempt to commit a client's change.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    client: RequestId,
    /// How many earlier attempts have lost against another commit.
    tries: u32,
    /// How many local requests wait in other components, for [`Commits::is_quiet`].
    other_requests: usize,
}

/// A client that waits for its commit.
#[derive(Clone, Debug)]
struct Pending {
    client: RequestId,
    deadline: Duration,
    /// The kind of change, which decides whether a partition may accept it.
    edit: Edit,
    stage: Stage,
}

impl Pending {
    fn is_accepted_provisionally(&self, cx: &Context) -> bool {
        cx.accept(&self.edit) == Ok(Acceptance::Provisional)
    }
}

/// How far a client's commit has progressed.
#[derive(Clone, Debug)]
enum Stage {
    /// The commit is on its way through the ring.
    Sent { intent: Intent, tries: u32 },
    /// The commit has been applied, and is not on enough disks yet.
    Applied { link: Link, is_attribute: bool, is_provisional: bool },
}

/// The commits that this node has sent.
#[derive(Clone, Debug, Default)]
pub struct Commits {
    /// The waiting clients, by the request number of their commit.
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

    /// When the next client times out.
    pub fn wake_at(&self) -> Option<Duration> {
        self.pending.values().map(|pending| pending.deadline).min()
    }

    /// Sends a change of the current configuration for which no client waits.
    pub fn send_own(&mut self, cx: &Context, patch: &Patch, metadata: Commit, out: &mut Outbox) {
        // The pipeline has not predicted this commit, so its prediction is void.
        self.pipeline.clear();
        out.send(Body::Commit(build(cx, cx.replica(), patch, metadata)));
    }

    /// Whether no request of a local client is in flight, here or in another component. The size limit estimates the
    /// bytes of all such requests, and resets that estimate when there are none.
    fn is_quiet(&self, other_requests: usize) -> bool {
        other_requests == 0 && self.pending.is_empty()
    }

    /// Handles the `outcome` of any member's commit. If the commit is a local one, it is sent again, refused to its
    /// client, or kept until it is durable.
    pub fn on_delivered(
        &mut self,
        cx: &Context,
        from: NodeId,
        commit: Commit,
        outcome: Result<Version, Rejection>,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        let is_own = from == cx.local();
        // The pipeline predicts only successful local commits. Anything else ends the prediction.
        if is_own && outcome.is_ok() {
            self.pipeline.on_own_commit_applied(commit.request, cx.replica().chain());
        } else {
            self.pipeline.clear();
        }
        if !is_own {
            return;
        }

        match outcome {
            // The commit arrived while its view was ending, and was not applied, so it is sent again. That needs no
            // retry limit: it is delivered in the next view, and can be too late again only if that view ends too.
            Err(Rejection::TooLate) => out.send(Body::Commit(commit)),
            Err(Rejection::ReadOnly) if self.may_become_provisional(cx, &commit) => {
                out.send(Body::Commit(Commit { provisional: true, ..commit }));
            }
            outcome => self.on_own_outcome(cx, &commit, outcome, other_requests, out),
        }
    }

    /// Whether a regular commit, which was rejected because this partition can no longer acknowledge commits, may be
    /// sent again as a provisional one. That happens at most once, and only while its client still waits.
    fn may_become_provisional(&self, cx: &Context, commit: &Commit) -> bool {
        let pending = self.pending.get(&commit.request);
        !commit.provisional && pending.is_some_and(|pending| pending.is_accepted_provisionally(cx))
    }

    /// Moves the client of a local commit to its next stage, or refuses its request.
    fn on_own_outcome(
        &mut self,
        cx: &Context,
        commit: &Commit,
        outcome: Result<Version, Rejection>,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        // No client waits for the cluster's own commits, or after its timeout.
        let Some(pending) = self.pending.remove(&commit.request) else { return };
        // A client whose commit is on its way is always in this stage.
        let Stage::Sent { intent, tries } = pending.stage else { return };
        let client = pending.client;

        match outcome {
            Ok(version) => {
                let stage = Stage::Applied {
                    link: (version, cx.replica().chain()),
                    is_attribute: intent.is_attribute(),
                    is_provisional: commit.provisional,
                };
                self.pending.insert(commit.request, Pending { stage, ..pending });
                // This leads to `on_durable` if the commit is durable already.
                out.raise(Event::DurabilityAwaited);
            }
            Err(Rejection::Refused(stale @ CommitError::Stale { .. })) => {
                let retry = Attempt { client, tries: tries + 1, other_requests };
                let may_retry = tries < MAX_TRIES;
                // Another commit came first, so the change is rebuilt on the new version.
                match intent {
                    Intent::Configuration(request) if may_retry => {
                        self.try_configuration(cx, retry, request, out)
                    }
                    Intent::Attribute(update) if may_retry => {
                        self.try_attribute(cx, retry, update, out)
                    }
                    // The client has named the base, or the change has lost too often.
                    _ => out.refuse(client, Refusal::Stale, stale.to_string()),
                }
            }
            Err(Rejection::Refused(invalid)) => {
                out.refuse(client, Refusal::Invalid, invalid.to_string())
            }
            // `TooLate` only completes the match: `on_delivered` has sent such a commit again.
            Err(Rejection::ReadOnly | Rejection::TooLate) => {
                out.refuse(client, Refusal::NotNow, cx.why_read_only())
            }
        }
    }

    /// Answers the clients whose commits have a version up to `durable`, the newest version on enough disks.
    ///
    /// The version alone does not prove success. If this node was cut off and has adopted the majority's replica,
    /// another commit may have taken that version.
    pub fn on_durable(&mut self, cx: &Context, durable: Version, out: &mut Outbox) {
        self.pending.retain(|_, pending| {
            let Stage::Applied { link, is_attribute, .. } = pending.stage else { return true };
            let (version, _) = link;
            if version > durable {
                return true;
            }

            if cx.replica().has(link) {
                out.reply(pending.client, success(version, is_attribute));
            } else {
                let text = "the change was not kept: this node was cut off before it was replicated. Repeat the \
                        change";
                out.refuse(pending.client, Refusal::NotNow, text);
            }
            false
        });
    }

    /// Called when too few disks work to acknowledge a commit. Reports an unknown outcome for the applied commits that
    /// cannot become provisional either.
    pub fn abandon_unconfirmed(&mut self, cx: &Context, out: &mut Outbox) {
        self.give_up(cx, |pending| cx.accept(&pending.edit).is_err(), out);
    }

    /// Called when this node's replica has been [merged](super::cib::reunion) into that of another partition. Reports
    /// an unknown outcome for all applied commits, because the merge may have reverted them.
    pub fn abandon_merged(&mut self, cx: &Context, out: &mut Outbox) {
        self.give_up(cx, |_| true, out);
    }

    /// Reports an unknown outcome to the clients whose timeout has expired, and to those whose commit has been applied
    /// and satisfies `is_abandoned`.
    fn give_up(&mut self, cx: &Context, is_abandoned: impl Fn(&Pending) -> bool, out: &mut Outbox) {
        const NOT_DELIVERED: &str =
            "the cluster has not accepted the change in time; it may still do so";
        const NOT_DURABLE: &str = "the change was made here, but too few disks have confirmed it: \
             it is not known whether it will be kept";

        self.pending.retain(|_, pending| {
            let is_late = pending.deadline <= cx.now.mono;
            let problem = match pending.stage {
                Stage::Sent { .. } if is_late => NOT_DELIVERED,
                Stage::Applied { .. } if is_late || is_abandoned(pending) => NOT_DURABLE,
                _ => return true,
            };

            let text = format!("{problem}. Check 'crm configure show' before you repeat it");
            out.refuse(pending.client, Refusal::Unknown, text);
            false
        });
    }

    /// Runs the timers, and sends the next empty commit if a dropped version has to be skipped.
    pub fn advance(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        self.size.recheck(cx);
        self.answer_provisional(cx, out);
        self.time_out_clients(cx, out);
        self.skip_dropped_versions(cx, lifecycle, out);
    }

    /// Gives up on the clients whose timeout has expired, and on no others.
    fn time_out_clients(&mut self, cx: &Context, out: &mut Outbox) {
        self.give_up(cx, |_| false, out);
    }

    /// Sends one empty commit at a time, until the version exceeds all that were [dropped].
    fn skip_dropped_versions(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        self.dropped.take_if(|dropped| dropped.are_skipped(cx));

        let can_commit = cx.is_in_sync() && cx.may_commit() && !lifecycle.has_left();
        let Some(dropped) = &mut self.dropped else { return };
        if can_commit && dropped.claim_next_commit(cx) {
            let metadata = by_cluster("crmd: skip the version of a commit that was not kept");
            self.send_own(cx, &Patch::default(), metadata, out);
        }
    }

    /// Stops building on the commits in flight, which a new view may never apply.
    pub fn begin_view(&mut self) {
        self.pipeline.clear();
    }

    /// Called when the replica `before` has been replaced by another member's. Records the versions that have to be
    /// skipped, if any.
    pub fn detect_dropped_versions(&mut self, cx: &Context, before: &Replica) {
        if let Some(dropped) = dropped::DroppedVersions::detect(cx, before, self.dropped.as_ref()) {
            self.dropped = Some(dropped);
        }
    }

    /// Whether clients may have seen this version for a commit that was not kept.
    pub fn may_have_dropped(&self, version: Version) -> bool {
        self.dropped.as_ref().is_some_and(|dropped| dropped.covers(version))
    }

    /// Until when readers of the CIB wait for dropped versions to be skipped. `None` if they need not wait.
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

    /// Counts an applied message of any kind, which is `bytes` long, towards the estimated size of the CIB.
    pub fn count_message(&mut self, cx: &Context, from: NodeId, bytes: usize) {
        self.size.count_message(cx, bytes, from == cx.local());
    }

    /// Records the size of the CIB, after the replica has been replaced by one that is `bytes` long.
    pub fn note_replaced(&mut self, cx: &Context, bytes: usize) {
        self.size.note_replaced(cx, bytes);
    }

    /// The warning for a CIB that approaches its size limit.
    pub fn warning(&self) -> Option<String> {
        self.size.warning()
    }

    #[cfg(test)]
    pub fn set_size_limit(&mut self, bytes: usize) {
        self.size = size::SizeLimit::of(bytes);
    }
}

/// The reply to a client whose change has been committed. The reply to an attribute update has no version.
fn success(version: Version, is_attribute: bool) -> Reply {
    if is_attribute { Reply::Done } else { Reply::Committed(version) }
}

/// The commit that applies `patch` to `base`, with this `metadata`. It has no request number.
fn build(cx: &Context, base: &Replica, patch: &Patch, metadata: Commit) -> Commit {
    let version = base.version();
    Commit {
        request: 0,
        admin_epoch: version.admin_epoch,
        epoch: version.epoch,
        patch: patch.to_xml(version, version.next_epoch()),
        time_ms: cx.now.wall_ms,
        chain: base.chain().0.to_vec().into(),
        ..metadata
    }
}

/// The document that results from applying a request to `base`.
fn changed_document(base: &Element, request: &CommitRequest) -> Result<Element, String> {
    match &request.change {
        // The client wants a new version although nothing changes.
        None if request.always => Ok(base.clone()),
        None => Err("the request has no change".into()),
        Some(commit_request::Change::Patch(xml)) => with_patch(base, xml),
        Some(commit_request::Change::Configuration(xml)) => with_configuration(base, xml, request),
    }
}

fn with_patch(base: &Element, xml: &str) -> Result<Element, String> {
    let diff = parse(xml).map_err(|error| format!("the patch is not XML: {error}"))?;
    let patch = Patch::from_xml(&diff).map_err(|error| error.to_string())?;
    patch.apply(base).map_err(|error| error.to_string())
}

/// `base` with its whole configuration replaced by `xml`, and with the request's schema and feature set, if it has any.
fn with_configuration(
    base: &Element,
    xml: &str,
    request: &CommitRequest,
) -> Result<Element, String> {
    let configuration =
        parse(xml).map_err(|error| format!("the configuration is not XML: {error}"))?;
    if configuration.name() != "configuration" {
        return Err(format!("expected <configuration>, found <{}>", configuration.name()));
    }

    let mut cib = base.clone();
    *cib.child_or_insert("configuration") = configuration;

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

#[cfg(test)]
mod tests;
