//! Merges the provisional commits of another partition into the replica that has won a synchronization.
//!
//! Only the first holder does this, and all members adopt its result before anything is scheduled. Where both sides have
//! changed an object, the winning replica prevails. The other version is committed first, so that the history keeps it.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::schema::Schema;
use crm_core::cib::{Element, changed_objects, impose};
use crm_core::model::ownership::{conflict, keep_records};
use crm_core::model::status::history;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{Commit, State};

use super::replica::{Chain, CommitError, Replica};
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::revisions::{name, version_of};

const SCHEMA: &str = "validate-with";
/// How many objects of an invalid combination are tried one by one. Each needs a validation.
const MAX_TRIED: usize = 100;

/// This member's replica with the changes of all `branches`. `holders` are the members that share it.
pub fn merge(
    cx: &Context,
    holders: &BTreeSet<NodeId>,
    branches: &BTreeMap<NodeId, State>,
    out: &mut Outbox,
) -> Replica {
    let mut merged = cx.replica().clone();
    for (node, branch) in branches {
        let (node, mut other) = (cx.name_of(*node), cx.replica().clone());
        let outcome = other.adopt(branch).and_then(|()| {
            let reunion = Reunion { cx, holders, node: &node, other: &other };
            reunion.merge_into(merged.clone()).map_err(|error| error.to_string())
        });
        match outcome {
            Ok(replica) => merged = replica,
            Err(why) => {
                let text = format!("the provisional changes of {node} cannot be merged: {why}");
                out.log_failure("commit", &node, "", text);
            }
        }
    }
    merged
}

/// Whether a replica has all commits of another, or has merged them.
pub fn includes(replica: &Replica, other: &Replica) -> bool {
    ancestors(replica).any(|chain| chain == other.chain())
}

/// Logs the commits that the merge has added to this member's replica, which was `before`.
pub fn log(cx: &Context, before: &Replica, out: &mut Outbox) {
    let newer = cx.replica().revisions().iter().take_while(|it| {
        !it.merged.is_empty() && version_of(it.made.as_ref()) > before.version().configuration()
    });
    for revision in Vec::from_iter(newer).into_iter().rev() {
        let (number, command) = (
            name(version_of(revision.made.as_ref())),
            revision.commit.as_ref().map_or("", |it| &it.command),
        );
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
    let earlier = replica.revisions().iter().flat_map(|it| [&it.merged, &it.before]);
    let earlier = earlier.filter_map(|digest| Chain::from_bytes(digest));
    let branch = replica.mark().branch.map(|head| Chain(head.digest));
    std::iter::once(replica.chain()).chain(earlier).chain(branch)
}

/// The document that a replica had when its chain was this one.
fn document_at(replica: &Replica, chain: Chain) -> Option<Element> {
    if replica.chain() == chain {
        return Some(replica.cib().clone());
    }
    let next = replica.revisions().iter().find(|it| it.before[..] == chain.0)?;
    let around =
        replica.revisions().around(replica.cib(), replica.chain(), version_of(next.made.as_ref()));
    around.ok().map(|(before, _)| before)
}

/// The newest document from which both descend, unless neither can reconstruct it any more.
fn common_ancestor(ours: &Replica, theirs: &Replica) -> Option<Element> {
    let known: BTreeSet<Chain> = ancestors(ours).collect();
    let common = ancestors(theirs).find(|chain| known.contains(chain))?;
    document_at(theirs, common).or_else(|| document_at(ours, common))
}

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

/// The changes of both since `base`, and whether any conflict. In a conflict, `preferred` prevails.
fn combine(base: &Element, preferred: &Element, other: &Element) -> (Element, bool) {
    let (both, conflicts) =
        impose(&configuration(base), &configuration(other), &configuration(preferred));
    let mut new =
        if preferred.attr(SCHEMA) == base.attr(SCHEMA) { other } else { preferred }.clone();
    *new.child_or_insert("configuration") = both;
    (new, !conflicts.is_empty())
}

/// Changes `start` towards an invalid `goal`, object by object, and leaves out those that would make it invalid. An example is a
/// constraint on a resource that the other side has deleted.
fn approach(start: &Element, goal: &Element, is_valid: impl Fn(&Element) -> bool) -> Element {
    fn objects(cib: &Element) -> BTreeMap<(&str, &str), &Element> {
        let sections = cib.child("configuration").into_iter().flat_map(Element::children);
        sections
            .flat_map(|section| {
                section.children().filter_map(|it| Some(((section.name(), it.id()?), it)))
            })
            .collect()
    }
    let (old, new) = (objects(start), objects(goal));
    let differing: BTreeSet<_> =
        old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).collect();
    let (mut result, mut open) =
        (start.clone(), Vec::from_iter(differing.into_iter().take(MAX_TRIED)));
    // The second round takes the objects that depend on others.
    for _ in 0..2 {
        open.retain(|&&(section, id)| {
            let mut attempt = result.clone();
            let parent = attempt.child_or_insert("configuration").child_or_insert(section);
            match (parent.find_child_mut(|it| it.id() == Some(id)), new.get(&(section, id))) {
                (Some(object), Some(&wanted)) => *object = wanted.clone(),
                (None, Some(&wanted)) => parent.push(wanted.clone()),
                (_, None) => parent.retain(|it| it.id() != Some(id)),
            }
            let is_taken = is_valid(&attempt);
            if is_taken {
                result = attempt;
            }
            !is_taken
        });
    }
    result
}

/// The merge of one other replica.
struct Reunion<'a> {
    cx: &'a Context,
    holders: &'a BTreeSet<NodeId>,
    /// The node that has sent it.
    node: &'a str,
    other: &'a Replica,
}

impl Reunion<'_> {
    fn merge_into(&self, mut replica: Replica) -> Result<Replica, CommitError> {
        if includes(&replica, self.other) {
            return Ok(replica);
        }
        let (ours, theirs) = (replica.cib().clone(), self.other.cib());
        let base = common_ancestor(&replica, self.other);
        let is_valid = |new: &Element| replica.would_take(&with_configuration_of(&ours, new));
        let preferring = |preferred: &Element, other: &Element| match base
            .as_ref()
            .map(|base| combine(base, preferred, other))
        {
            Some((both, has_conflict)) if is_valid(&both) => (both, has_conflict),
            Some((both, _)) => (approach(preferred, &both, is_valid), true),
            None => (preferred.clone(), true),
        };
        let (mut winning, has_conflict) = preferring(&ours, theirs);
        let taken = format!("crmd: merge the provisional changes of {}", self.node);
        if !has_conflict {
            self.commit(&mut replica, &winning, taken)?;
            return Ok(replica);
        }
        let (losing, _) = preferring(theirs, &ours);
        self.commit(&mut replica, &losing, taken)?;
        self.mark_conflict(
            &mut winning,
            &ours,
            &configuration(&losing),
            &name(replica.version().next_epoch()),
        );
        let command = format!(
            "crmd: the changes of {} prevail over those of {}",
            self.cx.local_name(),
            self.node
        );
        self.commit(&mut replica, &winning, command)?;
        Ok(replica)
    }

    fn commit(
        &self,
        replica: &mut Replica,
        source: &Element,
        command: String,
    ) -> Result<(), CommitError> {
        let note = Commit { time_ms: self.cx.now.wall_ms, ..by_cluster(command) };
        replica.commit_merged(
            &with_configuration_of(replica.cib(), source),
            self.other,
            note,
            self.node,
        )
    }

    /// Records the conflict in `winning`. A disputed clone may stay promoted on the winning side, but nowhere else.
    fn mark_conflict(
        &self,
        winning: &mut Element,
        ours: &Element,
        losing: &Element,
        revision: &str,
    ) {
        let has_old_roles = winning
            .attr(SCHEMA)
            .and_then(Schema::named)
            .is_some_and(|it| (Schema::OLDEST..Schema::Release(3, 7)).contains(&it));
        let role = if has_old_roles { "Master" } else { "Promoted" };
        let winning = winning.child_or_insert("configuration");
        if !conflict::disputed_clones(winning, losing).is_empty() {
            // An agent's records make sense only together.
            keep_records(&configuration(ours), winning);
        }
        let objects = changed_objects(losing, winning);
        let objects: Vec<&str> =
            objects.iter().map(|it| it.trim_start_matches(['+', '-', '~'])).collect();
        for clone in conflict::disputed_clones(&winning.clone(), losing) {
            let is_promoted = |node: &&NodeId| {
                history::resources(ours, **node).any(|it| {
                    conflict::primitives(clone).any(|id| id == history::base(it.id()))
                        && it.activity().is_some_and(|it| it.is_promoted)
                })
            };
            let nodes: Vec<String> =
                self.holders.iter().filter(is_promoted).map(|it| self.cx.name_of(*it)).collect();
            let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
            conflict::restrict_promotion(winning, clone.id().unwrap_or_default(), role, &nodes);
        }
        let (winner, loser, objects) = (self.cx.local_name(), self.node, objects.join(", "));
        conflict::record(
            winning,
            revision,
            &format!("the version of {winner} has replaced that of {loser}: {objects}"),
        );
    }
}
