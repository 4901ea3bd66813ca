//! Merges what returning nodes have committed into the replica that has won a synchronization.
//!
//! The *winners* are the members that have that replica ("ours"). A *returning side* consists of the nodes that share
//! another one ("theirs"). The first winner merges, and all members adopt its result before anything is scheduled.
//!
//! The changes of a side are applied together, if they [disturb](disturbance) nothing. Otherwise they are *set aside*:
//! one commit applies them and the next reverts them, so that the history keeps them, and the configuration lists them
//! as a *conflict*.
//!
//! For example, A and B were apart, and A's replica wins. B has changed the IP address of a resource that runs on A.
//! That change would restart the resource, so it is set aside. The configuration stays as A had it, and lists a
//! conflict, which names the commit whose undo would apply B's change.
//!
//! Two parts of the configuration have rules of their own:
//!
//! - *Records* are what agents have written about the data of a replicated clone. They follow its [primary](primaries).
//! - Conflicts that the returning side lists from earlier reunions are [inherited].

mod ancestry;
mod disturbance;
mod inherited;
mod primaries;

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::{self, Element, changed_objects, impose, restart};
use crm_core::model::ownership::{conflict, keep_facts, replicated};
use crm_core::model::status::{NodeState, Standing, StatusMut};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Commit;

use super::replica::Replica;
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::membership::Branch as Submission;
use crate::controller::outbox::Outbox;
use crate::revisions::{name, version_of};
pub use ancestry::includes;
use inherited::Inherited;
use primaries::Ruling;
pub use primaries::ban_to_lift;

const SCHEMA: &str = "validate-with";

/// This member's replica, after the `submissions` have been merged into it. Each has the replica and the status that
/// one returning node has sent.
pub fn merge(
    cx: &Context,
    winners: &BTreeSet<NodeId>,
    submissions: &BTreeMap<NodeId, Submission>,
    out: &mut Outbox,
) -> Replica {
    let mut sides: BTreeMap<&[u8], Vec<(NodeId, &Submission)>> = BTreeMap::new();
    // Nodes with the same chain (the digest of all commits) have the same replica, and form one side.
    for (node, submission) in submissions {
        sides.entry(&submission.replica.chain).or_default().push((*node, submission));
    }

    let mut merged = cx.replica().clone();
    for returning in sides.into_values() {
        let names = cx.roster.names_of(returning.iter().map(|(node, _)| node));
        let (first_node, submission) = returning[0];

        // `adopt` parses the replica that was sent, and replaces this copy by it.
        let mut other = cx.replica().clone();
        if let Err(why) = other.adopt(&submission.replica) {
            // A member has serialized this replica, so it was damaged in a way that the ring did not detect.
            let text = format!("the configuration of {names} cannot be read: {why}");
            out.log_failure("commit", &cx.name_of(first_node), "", text);
            continue;
        }

        let reunion = Reunion { cx, winners, returning: &returning, names: &names, other: &other };
        merged = reunion.merge_into(merged, out);
    }
    merged
}

/// Logs the commits that the merge has added to this member's replica, which was `before`.
pub fn log(cx: &Context, before: &Replica, out: &mut Outbox) {
    // A revision is the history's entry for one commit. `made` identifies that commit, and `merged` is set in a merge.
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

/// The three documents of a three-way merge. Only their schemas and configurations matter.
struct ThreeWayMerge {
    /// Their common ancestor, if it is known.
    base: Option<Element>,
    ours: Element,
    theirs: Element,
}

impl ThreeWayMerge {
    /// Prepares the documents, so that only an operator's or an agent's changes count as those of the returning side.
    fn new(base: Option<Element>, ours: Element, theirs: Element) -> ThreeWayMerge {
        let mut documents = ThreeWayMerge { base, ours, theirs };

        let current = configuration(&documents.ours);
        for document in documents.base.iter_mut().chain([&mut documents.theirs]) {
            // Restarts that were requested on the other side have ended with that partition.
            restart::finish_all(document);
            // Properties that the cluster maintains by itself, such as `dc-version`, keep our values.
            keep_facts(&current, document.child_or_insert("configuration"));
            // The conflicts of these documents name commits of another history. `inherited` handles them.
            conflict::replace(document.child_or_insert("configuration"), &[]);
        }
        documents
    }

    /// Copies the records that a ruling keeps into all three documents, so that the records cannot conflict.
    fn settle_records(&mut self, ruling: &Ruling) {
        let clone = &ruling.clone;
        let source = configuration(if ruling.keeps_theirs { &self.theirs } else { &self.ours });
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

/// What becomes of the changes of a returning side.
enum Verdict {
    /// All of them take effect.
    Apply,
    /// They take effect, except for records about a clone whose primary stays on our side. No conflict is listed.
    SetAsideRecords,
    /// They are set aside, and listed as a conflict with this description.
    Conflict(String),
}

/// The merge of the replica that some returning nodes share.
struct Reunion<'a> {
    cx: &'a Context,
    winners: &'a BTreeSet<NodeId>,
    returning: &'a [(NodeId, &'a Submission)],
    /// The names of the returning nodes, for messages.
    names: &'a str,
    /// The replica of the returning nodes.
    other: &'a Replica,
}

impl Reunion<'_> {
    /// Merges the configuration of the returning side into `replica`, and then its list of conflicts.
    fn merge_into(&self, mut replica: Replica, out: &mut Outbox) -> Replica {
        let base = ancestry::merge_base(&replica, self.other);
        // The returning side may have listed new conflicts. Each is set aside again below, in commits of its own.
        let new_conflicts = inherited::added(base.as_ref(), &replica, self.other);
        // An operator there may also have dismissed a conflict, by removing it from the list. It then leaves ours too.
        let ours = inherited::without_dismissed(base.as_ref(), &replica, self.other);

        let documents = ThreeWayMerge::new(base, ours, self.other.cib().clone());
        self.merge_changes(&mut replica, documents);
        for conflict in &new_conflicts {
            self.inherit(&mut replica, conflict, out);
        }
        replica
    }

    /// Applies the changes in the returning side's current configuration, or sets them aside. What that side had itself
    /// set aside is left to [`Self::inherit`].
    ///
    /// Two documents are prepared:
    ///
    /// - `in_force` is the configuration that the cluster uses after the merge. It is *in force*, as opposed to being
    ///   only in the history.
    /// - `for_history` has all their changes, even the rejected ones. It is committed only if something is set aside,
    ///   and `in_force` then replaces it at once.
    fn merge_changes(&self, replica: &mut Replica, mut documents: ThreeWayMerge) {
        // This comes before the next step overwrites records, so that the history keeps even those that are dropped.
        let for_history = documents.document_for_history(replica);

        let (verdict, in_force) = self.settle_records_and_decide(&mut documents, replica);
        match verdict {
            Verdict::Apply => self.apply(replica, &in_force),
            Verdict::SetAsideRecords => self.set_aside(replica, for_history, in_force, None),
            Verdict::Conflict(description) => {
                self.set_aside(replica, for_history, in_force, Some(&description));
            }
        }
    }

    /// Overwrites the records in `documents` with those of the side that prevails, and then decides about their
    /// changes. Also returns the document that is to be in force afterwards.
    fn settle_records_and_decide(
        &self,
        documents: &mut ThreeWayMerge,
        replica: &Replica,
    ) -> (Verdict, Element) {
        let joint_status = self.joint_status(replica.cib());

        let rulings = primaries::decide(self, documents, &joint_status, replica);
        for ruling in &rulings {
            documents.settle_records(ruling);
        }
        let drops_their_records = rulings.iter().any(|ruling| ruling.drops_their_records);

        let (verdict, mut in_force) = match self.harmless_merge(documents, &joint_status, replica) {
            Ok(merged) if drops_their_records => (Verdict::SetAsideRecords, merged),
            Ok(merged) => (Verdict::Apply, merged),
            Err(reason) => {
                let description = self.describe_conflict(documents, &reason);
                (Verdict::Conflict(description), documents.ours.clone())
            }
        };

        // Copies of the data that may have diverged are banned from promotion, whatever the verdict.
        for ruling in &rulings {
            ruling.write_ban(self.cx, &mut in_force);
        }
        (verdict, in_force)
    }

    fn describe_conflict(&self, documents: &ThreeWayMerge, reason: &str) -> String {
        let names = self.names;
        format!(
            "the changes that {names} has made meanwhile ({}) are not applied, because {reason}",
            changes_of_theirs(documents)
        )
    }

    /// Commits the merged document. Even one without a change is committed once, so that the history shows their
    /// replica as merged.
    fn apply(&self, replica: &mut Replica, merged: &Element) {
        let is_unchanged = merged.child("configuration") == replica.cib().child("configuration");
        if is_unchanged && includes(replica, self.other) {
            return;
        }

        let names = self.names;
        self.commit(replica, merged, format!("crmd: merge the changes of {names}"));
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

    /// Makes two commits: `for_history`, which has the changes that are set aside, and then `in_force`, which
    /// stays. An operator can apply those changes by undoing the second commit. With a description, that commit is
    /// listed as a conflict.
    fn set_aside(
        &self,
        replica: &mut Replica,
        mut for_history: Element,
        mut in_force: Element,
        description: Option<&str>,
    ) {
        if let Some(description) = description {
            // The conflict names the second of the two commits below. Each takes the epoch after the newer replica's.
            let newest = replica.version().max(self.other.version());
            let revision = name(newest.next_epoch().next_epoch());
            conflict::record(in_force.child_or_insert("configuration"), &revision, description);
        }
        // Both commits get the same list of conflicts, so that the second does not touch the list. If it did, its undo
        // would fail as soon as a later conflict has changed the list again.
        conflict::replace(
            for_history.child_or_insert("configuration"),
            &conflict::listed(&in_force),
        );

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
        self.commit(replica, &in_force, command);
    }

    /// The document with the changes of both sides, or why theirs are not applied.
    fn harmless_merge(
        &self,
        documents: &ThreeWayMerge,
        joint_status: &Element,
        replica: &Replica,
    ) -> Result<Element, String> {
        let merged = documents.merged()?;
        if !replica.would_accept(&merged) {
            return Err("they do not fit the present configuration".into());
        }

        let before = with_configuration_of(joint_status, &documents.ours);
        let after = with_configuration_of(joint_status, &merged);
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

        for (node, submission) in self.returning {
            let mut state = status.node(node, &self.cx.name_of(*node));
            match &submission.node_state {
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
        replica.commit_reunion(new, self.other, note, &self.origin());
    }

    /// The name of the first returning node, to which commits and log entries are attributed.
    fn origin(&self) -> String {
        let (first_node, _) = self.returning[0];
        self.cx.name_of(first_node)
    }
}

/// The names of the objects that the returning side has changed. Without a base, those in which it differs from ours.
fn changes_of_theirs(documents: &ThreeWayMerge) -> String {
    let base = configuration(documents.base.as_ref().unwrap_or(&documents.ours));
    let objects = changed_objects(&base, &configuration(&documents.theirs));
    let names = objects.iter().map(|object| object.trim_start_matches(['+', '-', '~']));
    Vec::from_iter(names).join(", ")
}
