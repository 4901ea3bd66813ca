//! The newest commits: who made them, when, how and why, and the way back to what was before.
//!
//! Every member makes the same commits, and so has the same revisions. Each one has the patch that takes it
//! back: the configuration at any of them is found from the one in force, and no second copy of it is kept. The
//! digests of the chain of commits tell whether the steps follow each other. Bounded in number and size; the
//! oldest go first. A commit that awaits confirmation is never dropped: the revisions after it are merged instead.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crm_api::proto;
use crm_core::cib::{Element, Patch, Version, parse};
use crm_messaging::proto::peer::{Commit, Link, Revision};
use prost::Message as _;

use crate::controller::cib::replica::Chain;

/// Revisions that are kept.
const MOST: usize = 500;
/// Bytes that all of them take, as long as there is more than one.
const MOST_BYTES: usize = 8 << 20;
/// While a commit awaits confirmation, more revisions are kept. So many of the surplus are merged into one.
const MERGED: usize = MOST;

/// What is remembered, newest first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Revisions {
    /// Shared, since the disk is given a copy of the replica with every commit.
    all: Arc<VecDeque<Arc<Revision>>>,
    bytes: usize,
    /// How many of them were made on trial: as a rule none, and then nobody has to look for them.
    tried: usize,
}

/// Why the configuration at a revision is not known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unknown {
    /// It is older than all that are kept, or was never made.
    #[error("there is no revision {0}: 'crm configure history' lists the available revisions")]
    Revision(String),
    /// A step between it and the present is missing, or cannot be taken.
    #[error("the configuration of revision {0} is no longer kept")]
    Gap(String),
}

/// The name of a revision: the epoch of the configuration, with the `admin_epoch` before it if there is one.
pub fn name(version: Version) -> String {
    match version.admin_epoch {
        0 => version.epoch.to_string(),
        admin => format!("{admin}.{}", version.epoch),
    }
}

/// The version that a link names.
pub fn version_of(link: Option<&Link>) -> Version {
    let link = link.cloned().unwrap_or_default();
    Version { admin_epoch: link.admin_epoch, epoch: link.epoch, num_updates: 0 }
}

fn wire_version(v: Version) -> proto::Version {
    proto::Version { admin_epoch: v.admin_epoch, epoch: v.epoch, num_updates: v.num_updates }
}

fn was_tried(revision: &Revision) -> bool {
    revision.commit.as_ref().is_some_and(|commit| commit.trial_s > 0)
}

fn chain_of(link: Option<&Link>) -> &[u8] {
    link.map_or(&[], |l| &l.chain)
}

impl Revisions {
    /// From what another member or the disk has, newest first.
    pub fn from_wire(all: Vec<Revision>) -> Revisions {
        let mut revisions = Revisions::default();
        all.into_iter().rev().for_each(|revision| revisions.add(revision));
        revisions
    }

    /// All revisions, newest first.
    pub fn to_wire(&self) -> Vec<Revision> {
        self.all.iter().map(|revision| Revision::clone(revision)).collect()
    }

    /// Remembers a commit that has just been made.
    pub fn add(&mut self, revision: Revision) {
        self.bytes += revision.encoded_len();
        self.tried += usize::from(was_tried(&revision));
        Arc::make_mut(&mut self.all).push_front(Arc::new(revision));
        while self.all.len() > MOST || (self.bytes > MOST_BYTES && self.all.len() > 1) {
            let oldest = self.all.back().map(|r| version_of(r.made.as_ref()));
            let on_trial = self.trials().any(|t| Some(version_of(t.made.as_ref())) == oldest);
            if on_trial {
                break;
            }
            let Some(gone) = Arc::make_mut(&mut self.all).pop_back() else { break };
            self.bytes -= gone.encoded_len();
            self.tried -= usize::from(was_tried(&gone));
        }
    }

    /// Bounds the revisions that are only kept as the way back to a commit that awaits confirmation, by merging them
    /// into one. `cib` is the current document, and `chain` its digest.
    pub fn merge_surplus(&mut self, cib: &Element, chain: Chain) {
        let Some(surplus) = self.surplus() else { return };
        let (newest, oldest) = (&self.all[surplus.start], &self.all[surplus.end - 1]);
        let [from, to] = [oldest, newest].map(|r| version_of(r.made.as_ref()));
        let since = version_of(self.all[surplus.end].made.as_ref());
        // Where the way back is broken already, the patch stays empty. The revert then reports that it is impossible.
        let patch = self.span(cib, chain, from, to).map_or_else(
            |_| String::new(),
            |(before, after)| Patch::between(&after, &before).to_xml(to, since),
        );
        let merged = Revision {
            made: newest.made.clone(),
            before: oldest.before.clone(),
            node: newest.node.clone(),
            commit: Some(Commit {
                author: "hacluster".into(),
                command: format!(
                    "crmd: all commits after revision {} up to {}, merged",
                    name(since),
                    name(to)
                ),
                time_ms: newest.commit.as_ref().map_or(0, |commit| commit.time_ms),
                patch,
                ..Commit::default()
            }),
            ..Revision::default()
        };
        let all = Arc::make_mut(&mut self.all);
        all.drain(surplus.clone());
        all.insert(surplus.start, Arc::new(merged));
        self.recount();
    }

    /// The revisions between those that are kept anyway and the newest commit that awaits confirmation, if they are
    /// too many or too large.
    fn surplus(&self) -> Option<Range<usize>> {
        if self.all.len() <= MOST + MERGED && self.bytes <= 2 * MOST_BYTES {
            return None;
        }
        let trial = self.trials().next()?;
        let end = self.all.iter().position(|r| r.made == trial.made)?;
        let mut bytes = 0;
        let fits = |revision: &&Arc<Revision>| {
            bytes += revision.encoded_len();
            bytes <= MOST_BYTES
        };
        let start = self.all.iter().take(MOST.min(end)).take_while(fits).count();
        // The oldest one may be the result of the last merge, which does not become smaller by another.
        let added = self.all.range(start..end).rev().skip(1);
        let is_due =
            end - start >= MERGED || added.map(|r| r.encoded_len()).sum::<usize>() > MOST_BYTES;
        is_due.then_some(start..end)
    }

    /// The newest commit has merged the changes of another partition, whose chain ends with `chain`.
    pub fn record_merged(&mut self, chain: Chain) {
        if let Some(newest) = Arc::make_mut(&mut self.all).front_mut() {
            Arc::make_mut(newest).merged = chain.0.to_vec().into();
        }
        self.recount();
    }

    /// Revisions, newest first.
    pub fn iter(&self) -> impl Iterator<Item = &Revision> {
        self.all.iter().map(|revision| &**revision)
    }

    /// Keeps what ends with this digest, and what was before it: the rest was never made, or is made again.
    pub fn back_to(&mut self, chain: Chain) {
        match self.all.iter().position(|r| chain_of(r.made.as_ref()) == chain.0) {
            Some(at) => _ = Arc::make_mut(&mut self.all).drain(..at),
            None => self.all = Arc::default(),
        }
        self.recount();
    }

    fn recount(&mut self) {
        self.bytes = self.all.iter().map(|r| r.encoded_len()).sum();
        self.tried = self.all.iter().filter(|r| was_tried(r)).count();
    }

    /// Commits on trial that nobody has confirmed or taken back, newest first.
    pub fn trials(&self) -> impl Iterator<Item = &Revision> {
        let mut settled = BTreeSet::new();
        self.all.iter().take_while(|_| self.tried > 0).map(|r| &**r).filter(move |revision| {
            let commit = revision.commit.as_ref();
            if let Some(link) = commit.and_then(|c| c.settles.as_ref()) {
                settled.insert(version_of(Some(link)));
            }
            was_tried(revision) && !settled.contains(&version_of(revision.made.as_ref()))
        })
    }

    /// The configuration before and after a commit, found from the document in force, whose chain ends with
    /// `chain`. Both are `cib` elements without status.
    ///
    /// # Errors
    /// See [`Unknown`].
    pub fn around(
        &self,
        cib: &Element,
        chain: Chain,
        version: Version,
    ) -> Result<(Element, Element), Unknown> {
        self.span(cib, chain, version, version)
    }

    /// The configuration before the commit `version` and after the commit `last`, which is not older.
    fn span(
        &self,
        cib: &Element,
        chain: Chain,
        version: Version,
        last: Version,
    ) -> Result<(Element, Element), Unknown> {
        let wanted = |r: &Arc<Revision>| version_of(r.made.as_ref()) == version;
        if !self.all.iter().any(wanted) {
            return Err(Unknown::Revision(name(version)));
        }
        let gap = || Unknown::Gap(name(version));
        let mut after = bare(cib);
        let mut after_last = None;
        let mut at = chain.0.to_vec();
        for revision in self.all.iter() {
            let commit = revision.commit.as_ref().ok_or_else(gap)?;
            if chain_of(revision.made.as_ref()) != at {
                return Err(gap());
            }
            let back = parse(&commit.patch).ok().and_then(|diff| Patch::from_xml(&diff).ok());
            let before = back.and_then(|back| back.apply(&after).ok()).ok_or_else(gap)?;
            if version_of(revision.made.as_ref()) == last {
                after_last = Some(bare(&after));
            }
            if wanted(revision) {
                return Ok((bare(&before), after_last.ok_or_else(gap)?));
            }
            at = revision.before.to_vec();
            after = before;
        }
        Err(gap())
    }
}

/// The configuration and its schema alone.
fn bare(cib: &Element) -> Element {
    let mut bare = cib.clone();
    bare.retain(|c| c.name() == "configuration");
    bare
}

/// The revisions and what they lead back from: enough to answer questions about them.
#[derive(Clone, Debug)]
pub struct Past {
    /// What is remembered.
    pub revisions: Revisions,
    /// The document in force.
    pub cib: Element,
    /// The digest of all its commits.
    pub chain: Chain,
}

impl Past {
    /// All revisions, or the one that is asked for with the configuration before and after it.
    ///
    /// # Errors
    /// That one is not known.
    pub fn answer(&self, query: &proto::RevisionQuery) -> Result<proto::RevisionReply, Unknown> {
        let mut reply = proto::RevisionReply::default();
        let wanted = query.version.map(|v| Version {
            admin_epoch: v.admin_epoch,
            epoch: v.epoch,
            num_updates: 0,
        });
        if let Some(version) = wanted {
            let (before, after) = self.revisions.around(&self.cib, self.chain, version)?;
            (reply.before, reply.after) = (before.to_string(), after.to_string());
        }
        let asked = |r: &&Arc<Revision>| wanted.is_none_or(|v| version_of(r.made.as_ref()) == v);
        reply.revisions = self.revisions.all.iter().filter(asked).map(|r| shown(r)).collect();
        Ok(reply)
    }
}

/// What clients are told of a commit.
fn shown(revision: &Revision) -> proto::Revision {
    let commit = revision.commit.clone().unwrap_or_default();
    proto::Revision {
        version: Some(wire_version(version_of(revision.made.as_ref()))),
        time_ms: commit.time_ms,
        author: commit.author,
        node: revision.node.clone(),
        command: commit.command,
        reason: commit.reason,
        objects: revision.objects.clone(),
        trial_s: commit.trial_s,
        settles: commit.settles.as_ref().map(|link| wire_version(version_of(Some(link)))),
        renames: commit.renames,
    }
}

/// What clients are told of a commit on trial.
pub fn shown_trial(revision: &Revision, left: Duration) -> proto::CommitTrial {
    proto::CommitTrial {
        is_watched: revision.commit.as_ref().is_some_and(|it| !it.awaited.is_empty()),
        version: Some(wire_version(version_of(revision.made.as_ref()))),
        author: revision.commit.as_ref().map(|c| c.author.clone()).unwrap_or_default(),
        node: revision.node.clone(),
        left_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit that adds a resource to what is there, as the replica records it.
    fn step(cib: &mut Element, epoch: u64, more: Commit) -> Revision {
        let before = cib.clone();
        let resource = Element::new("primitive").with("id", format!("p{epoch}"));
        cib.at_mut(&["configuration", "resources"]).unwrap().push(resource);
        let version = Version { admin_epoch: 0, epoch, num_updates: 0 };
        let patch = Patch::between(cib, &before).to_xml(version, version);
        let digest = |epoch: u64| vec![u8::try_from(epoch % 251).unwrap(); 32];
        let made = Link { admin_epoch: 0, epoch, chain: digest(epoch).into() };
        Revision {
            made: Some(made),
            before: digest(epoch - 1).into(),
            commit: Some(Commit { patch, ..more }),
            ..Revision::default()
        }
    }

    fn start() -> Element {
        parse("<cib validate-with='x'><configuration><resources/></configuration><status/></cib>")
            .unwrap()
    }

    fn chain(epoch: u8) -> Chain {
        Chain([epoch; 32])
    }

    fn at(epoch: u64) -> Version {
        Version { admin_epoch: 0, epoch, num_updates: 0 }
    }

    fn resources(cib: &Element) -> Vec<&str> {
        let all = cib.at(&["configuration", "resources"]).unwrap().children();
        all.filter_map(Element::id).collect()
    }

    #[test]
    fn every_document_is_found_from_the_one_in_force() {
        let (mut cib, mut revisions) = (start(), Revisions::default());
        for epoch in 1..=4 {
            revisions.add(step(&mut cib, epoch, Commit::default()));
        }
        let (before, after) = revisions.around(&cib, chain(4), at(3)).unwrap();
        assert_eq!(resources(&before), ["p1", "p2"]);
        assert_eq!(resources(&after), ["p1", "p2", "p3"]);
        assert!(before.child("status").is_none());
        assert_eq!(before.attr("validate-with"), Some("x"));
        let unknown = |chain, epoch| revisions.around(&cib, chain, at(epoch)).unwrap_err();
        assert_eq!(unknown(chain(4), 9), Unknown::Revision("9".into()));
        assert_eq!(unknown(chain(7), 2), Unknown::Gap("2".into()), "another document");
    }

    #[test]
    fn what_was_never_made_is_forgotten() {
        let (mut cib, mut revisions) = (start(), Revisions::default());
        let mut then = Element::new("none");
        for epoch in 1..=4 {
            revisions.add(step(&mut cib, epoch, Commit::default()));
            if epoch == 2 {
                then = cib.clone();
            }
        }
        revisions.back_to(chain(2));
        assert_eq!(resources(&revisions.around(&then, chain(2), at(2)).unwrap().0), ["p1"]);
        revisions.back_to(chain(9));
        assert_eq!(revisions, Revisions::default());
    }

    #[test]
    fn the_oldest_go_but_not_what_is_on_trial() {
        let mut revisions = Revisions::default();
        let mut commit = |epoch: u64, commit: Commit| {
            let made = Link { admin_epoch: 0, epoch, ..Link::default() };
            let (made, commit) = (Some(made), Some(commit));
            revisions.add(Revision { made, commit, ..Revision::default() });
            (revisions.all.len(), revisions.trials().map(|t| version_of(t.made.as_ref())).collect())
        };
        commit(1, Commit::default());
        commit(2, Commit { trial_s: 60, ..Commit::default() });
        let many = u64::try_from(MOST).unwrap() + 100;
        for epoch in 3..many {
            commit(epoch, Commit::default());
        }
        assert_eq!(commit(many, Commit::default()), (MOST + 99, vec![at(2)]));
        let settles = Some(Link { admin_epoch: 0, epoch: 2, ..Link::default() });
        assert_eq!(commit(many + 1, Commit { settles, ..Commit::default() }), (MOST, Vec::new()));
        assert_eq!(revisions.bytes, revisions.all.iter().map(|r| r.encoded_len()).sum::<usize>());
    }

    /// A commit awaits confirmation while `count` others each replace a value of `bytes` bytes.
    fn trial_outlasts(count: u64, bytes: usize) -> Revisions {
        let (mut cib, mut revisions) = (start(), Revisions::default());
        revisions.add(step(&mut cib, 1, Commit { trial_s: 60, ..Commit::default() }));
        let digest = |epoch: u64| Chain([u8::try_from(epoch % 251).unwrap(); 32]);
        for epoch in 2..=count {
            let before = cib.clone();
            let value = format!("{epoch}{}", "v".repeat(bytes));
            cib.find_id_mut("p1").unwrap().set_attr("description", value);
            let patch = Patch::between(&cib, &before).to_xml(at(epoch), at(epoch - 1));
            revisions.add(Revision {
                made: Some(Link { admin_epoch: 0, epoch, chain: digest(epoch).0.to_vec().into() }),
                before: digest(epoch - 1).0.to_vec().into(),
                commit: Some(Commit { patch, ..Commit::default() }),
                ..Revision::default()
            });
            revisions.merge_surplus(&cib, digest(epoch));
            assert!(revisions.all.len() <= MOST + MERGED + 1, "{epoch}");
            assert!(revisions.bytes <= 2 * MOST_BYTES + 8 * bytes, "{epoch}");
        }
        let trials: Vec<_> = revisions.trials().map(|t| version_of(t.made.as_ref())).collect();
        assert_eq!(trials, [at(1)]);
        let (before, after) = revisions.around(&cib, digest(count), at(1)).unwrap();
        assert_eq!((resources(&before), resources(&after)), (vec![], vec!["p1"]));
        assert_eq!(after.find_id("p1").unwrap().attr("description"), None);
        revisions
    }

    #[test]
    fn a_commit_that_awaits_confirmation_can_be_reverted_after_any_number_of_others() {
        let revisions = trial_outlasts(2600, 1);
        let newest = revisions.iter().take(MOST).map(|r| version_of(r.made.as_ref()).epoch);
        assert!(newest.eq((2101..=2600).rev()), "the newest ones are not merged");
        assert_eq!(Revisions::from_wire(revisions.to_wire()), revisions);
    }

    #[test]
    fn large_commits_after_one_that_awaits_confirmation_take_bounded_memory() {
        trial_outlasts(24, 1 << 20);
    }

    #[test]
    fn a_message_takes_what_has_room() {
        let (mut cib, mut revisions) = (start(), Revisions::default());
        for epoch in 1..=9 {
            revisions.add(step(&mut cib, epoch, Commit::default()));
        }
        assert_eq!(Revisions::from_wire(revisions.to_wire()), revisions);
    }
}
