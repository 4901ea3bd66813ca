//! Merges what returning nodes have committed into the replica that has won a synchronization.
//!
//! - The *holders* are the members that have the winning replica ("ours"). Only the first of them merges, and all
//!   members adopt its result before anything is scheduled.
//! - A *returning side* consists of the nodes that share another replica ("theirs").
//! - A *chain* is the digest that identifies a history of commits.
//!
//! The changes of a side are applied together, if they [disturb](disturbance) nothing. Otherwise they are *set aside*:
//! one commit applies them and the next reverts them, so that the history keeps them, and they are listed as a
//! *conflict*. The records about a replicated clone follow its [primary](primaries). Changes that the returning side
//! has itself set aside earlier are [inherited].
//!
//! For example, A and B were apart, and A's replica wins. B has changed the IP address of a resource that runs on A.
//! That change would restart the resource, so it is set aside. The configuration stays as A had it, and lists a
//! conflict, which names the revision whose undo would apply B's change.
//!
//! Further terms:
//!
//! - A *revision* is the history's record of one commit. Its field `made` identifies the commit, `before` is the chain
//!   before it, and `merged` is the chain of the replica that it has merged, if any.
//! - The [mark](crate::replication::Mark) of a replica shows where it began to differ from others. `parting` is the
//!   commit at which its partition began to serve although absent nodes could have newer commits. `branch` is the last
//!   commit before those that were made while the partition could not open an era. `provisional` is the newest commit
//!   that was accepted without being acknowledged.
//! - *Records* are what agents have written into the configuration about a resource's data. *Facts* are properties that
//!   describe the cluster itself, such as `dc-version`.
//! - A [`Branch`] is what one returning node has sent: its replica and its status.

mod disturbance;
mod inherited;
mod primaries;

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::{self, Element, changed_objects, impose, restart};
use crm_core::model::ownership::{conflict, keep_facts, replicated};
use crm_core::model::status::{NodeState, Standing, StatusMut};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Commit;

use super::replica::{Chain, Replica};
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::membership::Branch;
use crate::controller::outbox::Outbox;
use crate::revisions::{name, version_of};
use inherited::Inherited;
pub use primaries::ban_to_lift;

const SCHEMA: &str = "validate-with";

/// This member's replica, after all `branches` have been merged. `holders` are the members that share it.
pub fn merge(
    cx: &Context,
    holders: &BTreeSet<NodeId>,
    branches: &BTreeMap<NodeId, Branch>,
    out: &mut Outbox,
) -> Replica {
    let mut sides: BTreeMap<&[u8], Vec<(NodeId, &Branch)>> = BTreeMap::new();
    // Nodes with the same chain have the same replica, and form one side.
    for (node, branch) in branches {
        sides.entry(&branch.replica.chain).or_default().push((*node, branch));
    }

    let mut merged = cx.replica().clone();
    for returning in sides.into_values() {
        let names = cx.roster.names_of(returning.iter().map(|(node, _)| node));
        let (first_node, branch) = returning[0];

        // `adopt` parses the replica that was sent, and replaces this copy by it.
        let mut other = cx.replica().clone();
        if let Err(why) = other.adopt(&branch.replica) {
            // A member has serialized this replica, so it was damaged in a way that the ring did not detect.
            let text = format!("the configuration of {names} cannot be read: {why}");
            out.log_failure("commit", &cx.name_of(first_node), "", text);
            continue;
        }

        let reunion = Reunion { cx, holders, returning: &returning, names: &names, other: &other };
        merged = reunion.merge_into(merged, out);
    }
    merged
}

/// Whether a replica has all commits of another, or has merged them.
pub fn includes(replica: &Replica, other: &Replica) -> bool {
    ancestors(replica).any(|chain| chain == other.chain())
}

/// Logs the commits that the merge has added to this member's replica, which was `before`.
pub fn log(cx: &Context, before: &Replica, out: &mut Outbox) {
    let newest_first = cx.replica().revisions().iter().take_while(|revision| {
        let is_merge = !revision.merged.is_empty();
        is_merge && version_of(revision.made.as_ref()) > before.version().configuration()
    });

    for revision in Vec::from_iter(newest_first).into_iter().rev() {
        let number = name(version_of(revision.made.as_ref()));
        let command = revision.commit.as_ref().map_or("", |commit| &commit.command);
        out.log(
            "commit",
            &revision.node,
            "",
            format!("configuration revision {number}: {command}"),
        );
    }
}

/// The chains whose changes a replica is known to contain, newest first.
fn ancestors(replica: &Replica) -> impl Iterator<Item = Chain> {
    let from_history = replica
        .revisions()
        .iter()
        .flat_map(|revision| [&revision.merged, &revision.before])
        .filter_map(|digest| Chain::from_bytes(digest));

    let mark = replica.mark();
    let marked_heads = [mark.branch, mark.parting.map(|parting| parting.head)];
    let from_mark = marked_heads.into_iter().flatten().map(|head| Chain(head.digest));

    std::iter::once(replica.chain()).chain(from_history).chain(from_mark)
}

/// The document that a replica had at `chain`, if its history can still reconstruct it.
fn document_at(replica: &Replica, chain: Chain) -> Option<Element> {
    if replica.chain() == chain {
        return Some(replica.cib().clone());
    }

    let revisions = replica.revisions();
    let next = revisions.iter().find(|revision| revision.before[..] == chain.0)?;
    let next_version = version_of(next.made.as_ref());
    let (before, _after) = revisions.around(replica.cib(), replica.chain(), next_version).ok()?;
    Some(before)
}

/// The newest document from which both descend, unless neither can reconstruct it any more.
fn common_ancestor(ours: &Replica, theirs: &Replica) -> Option<Element> {
    let known: BTreeSet<Chain> = ancestors(ours).collect();
    let common = ancestors(theirs).find(|chain| known.contains(chain))?;
    document_at(theirs, common).or_else(|| document_at(ours, common))
}

/// A copy of the configuration section, which is empty if the document has none.
fn configuration(cib: &Element) -> Element {
    cib.child("configuration").cloned().unwrap_or_else(|| Element::new("configuration"))
}

/// `cib` with the configuration and the schema of `source`.
fn with_configuration_of(cib: &Element, source: &Element) -> Element {
    let mut new = cib.clone();
    *new.child_or_insert("configuration") = configuration(source);
    if let Some(schema) = source.attr(SCHEMA) {
        new.set_attr(SCHEMA, schema);
    }
    new
}

/// Whether `theirs` is only an old state of `ours`, for replicas without a known common ancestor. All of these hold:
///
/// - It has no provisional commits.
/// - It ends before the point at which `ours` has parted, if there is one.
/// - Its newest commit is in `ours`, or is older than all that `ours` remembers.
fn is_far_behind(theirs: &Replica, ours: &Replica) -> bool {
    let head = theirs.head();
    let precedes_parting =
        ours.mark().parting.is_none_or(|parting| head.index < parting.head.index);

    theirs.mark().provisional.is_none()
        && precedes_parting
        && ours.has((theirs.version().configuration(), theirs.chain()))
}

/// The base of the three-way merge, if it is known. If `theirs` has nothing new, that is its own document.
fn merge_base(ours: &Replica, theirs: &Replica) -> Option<Element> {
    if includes(ours, theirs) {
        return Some(theirs.cib().clone());
    }

    let ancestor = common_ancestor(ours, theirs);
    if ancestor.is_none() && is_far_behind(theirs, ours) {
        return Some(theirs.cib().clone());
    }
    ancestor
}

/// The three documents of a three-way merge. Only their schemas and configurations matter.
struct ThreeWayMerge {
    /// Their common ancestor, if it is known.
    base: Option<Element>,
    ours: Element,
    theirs: Element,
}

impl ThreeWayMerge {
    /// Prepares the documents, so that restart requests, facts and the list of conflicts do not count as changes of the
    /// returning side.
    fn new(base: Option<Element>, ours: Element, theirs: Element) -> ThreeWayMerge {
        let mut documents = ThreeWayMerge { base, ours, theirs };

        // The other side's restarts have ended with that partition, and the cluster maintains its facts by itself.
        let current = configuration(&documents.ours);
        for document in documents.base.iter_mut().chain([&mut documents.theirs]) {
            restart::finish_all(document);
            keep_facts(&current, document.child_or_insert("configuration"));
            // The conflicts of these documents name revisions of another history.
            conflict::replace(document.child_or_insert("configuration"), &[]);
        }
        documents
    }

    /// Copies one side's records about a clone into all three documents, so that the records cannot conflict.
    fn settle_records(&mut self, clone: &Element, takes_theirs: bool) {
        let source = configuration(if takes_theirs { &self.theirs } else { &self.ours });
        for document in self.base.iter_mut().chain([&mut self.ours, &mut self.theirs]) {
            replicated::copy_records(&source, document.child_or_insert("configuration"), clone);
        }
    }

    /// Our document with this configuration, and with their schema if they have changed it.
    fn combined(&self, configuration: Element) -> Element {
        let mut new = self.ours.clone();
        *new.child_or_insert("configuration") = configuration;

        let base_schema = self.base.as_ref().and_then(|base| base.attr(SCHEMA));
        if let Some(schema) = self.theirs.attr(SCHEMA)
            && Some(schema) != base_schema
        {
            new.set_attr(SCHEMA, schema);
        }
        new
    }

    /// The changes of both sides, or why they cannot be combined.
    fn merged(&self) -> Result<Element, String> {
        let base = self.base.as_ref().ok_or("the two histories have no known common revision")?;
        cib::merge(&configuration(base), &configuration(&self.ours), &configuration(&self.theirs))
            .map(|both| self.combined(both))
            .map_err(|objects| format!("both sides have changed {}", objects.join(", ")))
    }

    /// The document that the history of `replica` keeps if their changes are set aside.
    ///
    /// It has the changes of both sides, and theirs prevail in a conflict. If there is no base, or that combination is
    /// invalid, it is their whole document.
    fn document_for_history(&self, replica: &Replica) -> Element {
        let Some(base) = &self.base else { return self.theirs.clone() };

        let ours = configuration(&self.ours);
        let theirs = configuration(&self.theirs);
        let (imposed, _) = impose(&configuration(base), &ours, &theirs);
        let combined = self.combined(imposed);

        let is_valid = replica.would_accept(&with_configuration_of(replica.cib(), &combined));
        if is_valid { combined } else { self.theirs.clone() }
    }
}

/// The merge of the replica that some returning nodes share.
struct Reunion<'a> {
    cx: &'a Context,
    holders: &'a BTreeSet<NodeId>,
    returning: &'a [(NodeId, &'a Branch)],
    /// The names of the returning nodes, for messages.
    names: &'a str,
    /// The replica of the returning nodes.
    other: &'a Replica,
}

impl Reunion<'_> {
    fn merge_into(&self, mut replica: Replica, out: &mut Outbox) -> Replica {
        let base = merge_base(&replica, self.other);
        let conflicts = inherited::added(base.as_ref(), &replica, self.other);
        let ours = inherited::without_dismissed(base.as_ref(), &replica, self.other);

        let documents = ThreeWayMerge::new(base, ours, self.other.cib().clone());
        self.merge_changes(&mut replica, documents);
        for conflict in &conflicts {
            self.inherit(&mut replica, conflict, out);
        }
        replica
    }

    /// Applies the changes that are in force on the returning side, or sets them aside.
    fn merge_changes(&self, replica: &mut Replica, mut documents: ThreeWayMerge) {
        let joint = self.joint_status(replica.cib());
        // This comes before `settle_records`, so that the history keeps even the records that are dropped.
        let for_history = documents.document_for_history(replica);

        let rulings = primaries::decide(self, &documents, &joint, replica);
        for ruling in &rulings {
            documents.settle_records(&ruling.clone, ruling.keeps_theirs);
        }

        // The result has the changes of both sides if that is harmless, and otherwise only ours. The bans on promotion
        // apply in both cases.
        let outcome = self.harmless_merge(&documents, &joint, replica);
        let mut result = outcome.clone().unwrap_or_else(|_| documents.ours.clone());
        for ruling in &rulings {
            ruling.write_ban(self.cx, &mut result);
        }

        let names = self.names;
        let drops_their_records = rulings.iter().any(|ruling| ruling.drops_their_records);
        if outcome.is_ok() && !drops_their_records {
            // Even without a change, one commit is made unless the history already includes their replica. It records
            // their chain as merged.
            let is_unchanged =
                result.child("configuration") == replica.cib().child("configuration");
            let is_already_merged = is_unchanged && includes(replica, self.other);
            if !is_already_merged {
                self.commit(replica, &result, format!("crmd: merge the changes of {names}"));
            }
            return;
        }

        // Something of theirs is not applied, and is set aside. If that is only their records, no conflict is listed.
        let description = outcome.err().map(|reason| {
            format!(
                "the changes that {names} has made meanwhile ({}) are not applied, because {reason}",
                changes_of_theirs(&documents)
            )
        });
        self.set_aside(replica, for_history, result, description.as_deref());
    }

    /// Sets aside again the changes that the returning side has set aside, unless all of them are in force here.
    fn inherit(&self, replica: &mut Replica, conflict: &Inherited, out: &mut Outbox) {
        let Some(for_history) = conflict.applied_to(replica) else {
            let text = format!(
                "a conflict is no longer listed, because the history of {} does not have its revision: {}",
                self.names, conflict.description
            );
            out.log_failure("commit", &self.origin(), "", text);
            return;
        };

        let current = replica.cib().clone();
        if with_configuration_of(&current, &for_history) != current {
            self.set_aside(replica, for_history, current, Some(&conflict.description));
        }
    }

    /// Makes two commits: `for_history`, which has the changes that are set aside, and then `result`, which stays in
    /// force. An operator can apply those changes by undoing the second commit. With a description, that commit is
    /// listed as a conflict.
    fn set_aside(
        &self,
        replica: &mut Replica,
        mut for_history: Element,
        mut result: Element,
        description: Option<&str>,
    ) {
        if let Some(description) = description {
            // The conflict names the second of the two commits below.
            let newest = replica.version().max(self.other.version());
            let revision = name(newest.next_epoch().next_epoch());
            conflict::record(result.child_or_insert("configuration"), &revision, description);
        }
        // Both commits get the same list of conflicts, so that the second does not touch the list. If it did, its undo
        // would fail as soon as a later conflict has changed the list again.
        conflict::replace(for_history.child_or_insert("configuration"), &conflict::listed(&result));

        let names = self.names;
        let command = match description {
            Some(_) => format!("crmd: set aside the changes of {names}"),
            None => format!("crmd: set aside what the agents on {names} have recorded"),
        };
        self.commit(
            replica,
            &for_history,
            format!("crmd: keep the changes of {names} in the history"),
        );
        self.commit(replica, &result, command);
    }

    /// The document with the changes of both sides, or why theirs are not applied.
    fn harmless_merge(
        &self,
        documents: &ThreeWayMerge,
        joint: &Element,
        replica: &Replica,
    ) -> Result<Element, String> {
        let merged = documents.merged()?;
        if !replica.would_accept(&merged) {
            return Err("they do not fit the present configuration".into());
        }

        let before = with_configuration_of(joint, &documents.ours);
        let after = with_configuration_of(joint, &merged);
        match disturbance::find(before, after, self.cx.moment()) {
            Some(disturbance) => Err(format!("they would {disturbance}")),
            None => Ok(merged),
        }
    }

    /// `cib` with the status that the members will have together: with quorum, all of them online, and with the state
    /// that each returning node has sent. A node whose daemon has just started sends none.
    fn joint_status(&self, cib: &Element) -> Element {
        let mut joint = cib.clone();
        let mut status = StatusMut::new(&mut joint);
        status.set_quorum(true);
        for node in self.cx.membership.active_members() {
            status.set_standing(node, &self.cx.name_of(node), Standing::Member);
        }

        for (node, branch) in self.returning {
            let mut state = status.node(node, &self.cx.name_of(*node));
            match &branch.node_state {
                Some(sent) => state.adopt_contents(NodeState::from_xml(sent)),
                None => state.erase_contents(),
            }
        }
        joint
    }

    /// Commits the configuration and the schema of `source`, as a merge of the returning side's replica.
    fn commit(&self, replica: &mut Replica, source: &Element, command: String) {
        let note = Commit { time_ms: self.cx.now.wall_ms, ..by_cluster(command) };
        let new = with_configuration_of(replica.cib(), source);
        replica.commit_merged(new, self.other, note, &self.origin());
    }

    /// The name of the first returning node, to which commits and log entries are attributed.
    fn origin(&self) -> String {
        let (first_node, _) = self.returning[0];
        self.cx.name_of(first_node)
    }
}

/// The names of the objects that the returning side has changed.
fn changes_of_theirs(documents: &ThreeWayMerge) -> String {
    let base = configuration(documents.base.as_ref().unwrap_or(&documents.ours));
    let objects = changed_objects(&base, &configuration(&documents.theirs));
    let names = objects.iter().map(|object| object.trim_start_matches(['+', '-', '~']));
    Vec::from_iter(names).join(", ")
}
