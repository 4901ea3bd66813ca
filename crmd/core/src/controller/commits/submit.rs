//! Turns a client's request into a commit, checks it, and broadcasts it.
//!
//! The request is first applied to a *base* replica, which gives a [`Proposal`]. If the client has named a version, the
//! base is the current replica. Otherwise it is the tip of the [pipeline](super::pipeline), which includes the local
//! commits that are still in flight.
//!
//! Terms:
//!
//! - A change is *pinned* if its client has named the base. It fails if another commit comes first; any other change is
//!   then rebuilt in a further [`Attempt`].
//! - An [`Edit`] classifies a change. A partition that cannot acknowledge commits accepts only some kinds, and those
//!   [provisionally](super::provisional). One kind is a *record*: a resource agent's note about its resource's data.
//! - `other_requests` is the number of local requests that wait in other components. Only the [size limit](super::size)
//!   needs it, to know when nothing is in flight.

use std::collections::BTreeMap;

use crm_api::proto::{AttributeUpdate, CommitRequest};
use crm_core::cib::{Element, Patch, Version};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::ownership::Purpose;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{self, Commit};
use crm_rules::nodes::node_entries;

use super::{
    Attempt, COMMIT_TIMEOUT, Commits, Intent, Pending, Stage, build, changed_document, remote_nodes,
};
use crate::controller::authority::{Acceptance, Edit};
use crate::controller::cib::replica::{CommitError, Replica, with_feature_set};
use crate::controller::context::Context;
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::roster::removed;
use crate::controller::{Refusal, RequestId};

/// A document that is to be committed.
struct Proposal {
    new: Element,
    edit: Edit,
    /// The author, command and so on: the commit without its base and patch.
    metadata: Commit,
    /// A commit is made even if the document equals its base.
    even_if_empty: bool,
    intent: Intent,
}

/// Why a request is refused before anything is sent.
struct Refused {
    kind: Refusal,
    text: String,
}

impl Refused {
    fn invalid(text: String) -> Refused {
        Refused { kind: Refusal::Invalid, text }
    }

    fn not_now(text: String) -> Refused {
        Refused { kind: Refusal::NotNow, text }
    }

    fn send_to(self, client: RequestId, out: &mut Outbox) {
        out.refuse(client, self.kind, self.text);
    }
}

impl Commits {
    /// Sends a client's change of the configuration.
    pub fn submit(
        &mut self,
        cx: &Context,
        client: RequestId,
        request: Box<CommitRequest>,
        other_requests: usize,
        out: &mut Outbox,
    ) {
        let attempt = Attempt { client, tries: 0, other_requests };
        self.try_configuration(cx, attempt, request, out);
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
            let why = "permanent utilization is changed by a commit";
            return out.refuse(client, Refusal::Invalid, why);
        }
        if let Err(why) = cx.check_accepts_changes() {
            return out.refuse(client, Refusal::NotNow, why);
        }

        let attempt = Attempt { client, tries: 0, other_requests };
        self.try_attribute(cx, attempt, update, out);
    }

    /// Makes the first or a further attempt to commit a change of the configuration.
    pub(super) fn try_configuration(
        &mut self,
        cx: &Context,
        attempt: Attempt,
        request: Box<CommitRequest>,
        out: &mut Outbox,
    ) {
        let sent = self
            .propose_configuration(cx, request)
            .and_then(|proposal| self.send(cx, attempt, proposal, out));
        if let Err(refused) = sent {
            refused.send_to(attempt.client, out);
        }
    }

    /// Like [`Commits::try_configuration`], for a permanent node attribute.
    pub(super) fn try_attribute(
        &mut self,
        cx: &Context,
        attempt: Attempt,
        update: AttributeUpdate,
        out: &mut Outbox,
    ) {
        let sent = self
            .propose_attribute(cx, update)
            .and_then(|proposal| self.send(cx, attempt, proposal, out));
        if let Err(refused) = sent {
            refused.send_to(attempt.client, out);
        }
    }

    fn propose_configuration(
        &self,
        cx: &Context,
        request: Box<CommitRequest>,
    ) -> Result<Proposal, Refused> {
        self.check_named_base(cx, &request)?;

        let is_pinned = request.base.is_some();
        let base = self.base(cx, is_pinned);
        let new = changed_document(base.cib(), &request).map_err(Refused::invalid)?;
        let new = with_feature_set(base.cib(), new);
        check_configuration(cx, base.cib(), &new)?;

        let metadata = metadata_of(&request, &new);
        let edit = edit_of(&request, base.cib(), &new);
        let even_if_empty = request.always;
        let intent = if is_pinned { Intent::Pinned } else { Intent::Configuration(request) };
        Ok(Proposal { new, edit, metadata, even_if_empty, intent })
    }

    /// The replica to which a change is applied. [`Self::check_named_base`] ensures that a pinned one names it.
    fn base<'a>(&'a self, cx: &'a Context, is_pinned: bool) -> &'a Replica {
        if is_pinned { cx.replica() } else { self.pipeline.tip(cx) }
    }

    /// Refuses a pinned request as stale in two cases:
    ///
    /// - Its base is not the current version.
    /// - Its base is a [dropped version](super::dropped), so the client may have read a different configuration under
    ///   the same number.
    fn check_named_base(&self, cx: &Context, request: &CommitRequest) -> Result<(), Refused> {
        let Some(named) = &request.base else { return Ok(()) };

        let base = Version { admin_epoch: named.admin_epoch, epoch: named.epoch, num_updates: 0 };
        let current = cx.replica().version().configuration();
        if base != current || self.may_have_dropped(base) {
            let text = CommitError::Stale { base, current }.to_string();
            return Err(Refused { kind: Refusal::Stale, text });
        }
        Ok(())
    }

    fn propose_attribute(
        &self,
        cx: &Context,
        update: AttributeUpdate,
    ) -> Result<Proposal, Refused> {
        let base = self.pipeline.tip(cx).cib();
        let change = AttributeChange {
            node: &update.node,
            name: &update.name,
            value: update.value.as_deref(),
            delta: update.delta,
            transient: false,
            set: &update.set,
        };

        let mut new = base.clone();
        if !set_attribute(&mut new, &change) {
            let text = format!("node '{}' is not known", update.node);
            return Err(Refused { kind: Refusal::NotFound, text });
        }

        let metadata = metadata_of_attribute(&update);
        // Whatever a resource agent writes counts as a record.
        let edit = if update.by_agent {
            Edit::with_purpose(Purpose::Record)
        } else {
            Edit::between(base, &new)
        };
        Ok(Proposal {
            new,
            edit,
            metadata,
            even_if_empty: false,
            intent: Intent::Attribute(update),
        })
    }

    /// Broadcasts a proposal as a commit, and registers its client as waiting.
    fn send(
        &mut self,
        cx: &Context,
        attempt: Attempt,
        proposal: Proposal,
        out: &mut Outbox,
    ) -> Result<(), Refused> {
        let Proposal { new, edit, metadata, even_if_empty, intent } = proposal;
        let client = attempt.client;
        let deadline = cx.now.mono + COMMIT_TIMEOUT;

        cx.check_restarts(&edit).map_err(Refused::not_now)?;
        let acceptance = cx.accept(&edit).map_err(Refused::not_now)?;
        let is_provisional = acceptance == Acceptance::Provisional;

        let is_pinned = matches!(intent, Intent::Pinned);
        let base = self.base(cx, is_pinned);
        let patch = Patch::between(base.cib(), &new);
        if patch.is_empty() && !even_if_empty {
            // The base has this change already, so nothing is sent. The commit that made it may still be in flight or
            // on too few disks, so the client waits until the base is durable.
            let link = (base.version().configuration(), base.chain());
            let stage =
                Stage::Applied { link, is_attribute: intent.is_attribute(), is_provisional };
            self.pending.insert(out.next_request(), Pending { client, deadline, edit, stage });
            out.raise(Event::DurabilityAwaited);
            return Ok(());
        }

        let mut commit = build(cx, base, &patch, metadata);
        let is_quiet = self.is_quiet(attempt.other_requests);
        self.size
            .admit_commit(cx, is_quiet, &new, &patch, commit.patch.len())
            .map_err(Refused::invalid)?;

        commit.request = out.next_request();
        commit.provisional = is_provisional;
        commit.merge = may_merge(&intent, &patch);
        if is_pinned {
            // It is based on the real replica instead of the tip, so the prediction is void.
            self.pipeline.clear();
        } else if commit.merge {
            // It applies to whatever is current on delivery, so its result cannot be predicted. Its delivery clears
            // the pipeline, like that of any unexpected commit.
        } else {
            self.pipeline.push(cx, &commit);
        }

        let stage = Stage::Sent { intent, tries: attempt.tries };
        self.pending.insert(commit.request, Pending { client, deadline, edit, stage });
        out.send(Body::Commit(commit));
        Ok(())
    }
}

/// Whether a commit gets the `merge` flag, with which it is applied even if its base is no longer current.
fn may_merge(intent: &Intent, patch: &Patch) -> bool {
    // The absolute value of an attribute is right whatever others commit. The result of an increment is not.
    let sets_value = matches!(intent, Intent::Attribute(update) if update.delta.is_none());
    // A patch with several changes replaces more than that value.
    sets_value && patch.changes().len() == 1
}

/// Checks a change from `base` to `new` against the state of the nodes.
fn check_configuration(cx: &Context, base: &Element, new: &Element) -> Result<(), Refused> {
    let members: Vec<String> = cx.nodes().keys().map(|node| cx.name_of(*node)).collect();
    if let Some(why) = remote_nodes::obstacle(base, new, &members) {
        return Err(Refused::invalid(why));
    }

    if let Some(why) = misnamed_node(cx.nodes(), base, new) {
        return Err(Refused::invalid(why));
    }

    if let Some(why) = removed::deletion_obstacle(cx, new) {
        return Err(Refused::not_now(why));
    }
    if let Some(why) = remote_nodes::deletion_obstacle(cx, new) {
        return Err(Refused::not_now(why));
    }
    Ok(())
}

/// Describes a new or changed entry that has the ID of a listed node, but another name. Results are recorded by ID and
/// orders are sent by name, so the cluster would lose track of what runs where.
fn misnamed_node(
    listed: &BTreeMap<NodeId, String>,
    base: &Element,
    new: &Element,
) -> Option<String> {
    let name_in =
        |cib, id: &str| node_entries(cib).find(|entry| entry.id() == Some(id))?.attr("uname");

    listed.iter().find_map(|(node, name)| {
        let id = node.to_string();
        let stated = name_in(new, &id)?;
        let is_new_mistake = !stated.eq_ignore_ascii_case(name) && name_in(base, &id) != Some(stated);
        is_new_mistake.then(|| {
            format!(
                "node {id} is {name} in cluster.conf, not {stated}: correct or remove that node's definition. To give \
                 a node another name, run 'crm node rename {name} NAME'"
            )
        })
    })
}

/// The metadata of the commit for a request. Secrets that `new` declares are concealed in the command.
fn metadata_of(request: &CommitRequest, new: &Element) -> Commit {
    // The version of the `commit confirmed` that this commit confirms or reverts.
    let settles = request.settles.map(|version| peer::Link {
        admin_epoch: version.admin_epoch,
        epoch: version.epoch,
        ..peer::Link::default()
    });

    Commit {
        author: request.author.clone(),
        command: crm_core::redact::declared::conceal(&request.command, new),
        reason: request.reason.clone(),
        trial_s: request.trial_s,
        awaited: request.awaited.clone(),
        settles,
        orderly: request.orderly,
        renames: request.renames.clone(),
        reverts_since_ms: request.reverts_since_ms,
        by_agent: request.by_agent,
        ..Commit::default()
    }
}

fn metadata_of_attribute(update: &AttributeUpdate) -> Commit {
    let author = if update.author.is_empty() { "root" } else { &update.author };
    let command = if update.command.is_empty() {
        format!("attribute {} of {}", update.name, update.node)
    } else {
        update.command.clone()
    };

    Commit { author: author.to_string(), command, by_agent: update.by_agent, ..Commit::default() }
}

/// Classifies the change from `base` to `new` that a request asks for.
fn edit_of(request: &CommitRequest, base: &Element, new: &Element) -> Edit {
    let asks_for_empty_commit = request.always && request.change.is_none();
    let mut edit = if request.by_agent {
        // Whatever a resource agent commits counts as a record.
        Edit::with_purpose(Purpose::Record)
    } else if asks_for_empty_commit {
        Edit::with_purpose(Purpose::Other)
    } else {
        Edit::between(base, new)
    };

    // A `commit confirmed` is never provisional, nor is the commit that confirms or reverts it.
    let awaits_confirmation = request.trial_s > 0;
    let confirms_or_reverts = request.settles.is_some();
    edit.involves_confirmation = awaits_confirmation || confirms_or_reverts;
    edit
}
