//! The replicated document of one member: configuration, status, and the chain of commits.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;

use crm_core::cib::schema::{Schema, stays_valid, validate};
use crm_core::cib::{Element, Patch, Version, changed_objects, parse};
use crm_core::edit::empty_configuration;
use crm_core::model::properties::clock::COMMIT_TIME_FORMAT;
use crm_core::model::properties::{older_name, written};
use crm_core::model::status::{self, StatusMut, saved};
use crm_core::scheduler::model::Release;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer;
use sha2::{Digest, Sha256};

use crate::controller::wire::{ring_from_wire, ring_to_wire};
use crate::replication::{Head, Index, Mark, Parting};
use crate::revisions::{Past, Revisions, version_of};

/// Links of the chain that are kept to recognise forked histories.
const KEPT_LINKS: usize = 64;
/// The schema of a new cluster: pcs 0.11 and crmsh 4, which most distributions have, know nothing newer.
/// `configure upgrade` brings a cluster to the newest one, and to the decisions that go with it. Members begin
/// with the same document, whichever release they are.
const FIRST_SCHEMA: &str = "pacemaker-3.9";
/// The feature set that goes with it.
const FIRST_FEATURE_SET: &str = "3.16.1";

/// Digest of all commits up to one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Chain(pub [u8; 32]);

impl Chain {
    /// The digest after a commit.
    #[must_use]
    pub fn after(&self, version: Version, patch: &str) -> Chain {
        let mut hash = Sha256::new();
        hash.update(self.0);
        hash.update(version.admin_epoch.to_le_bytes());
        hash.update(version.epoch.to_le_bytes());
        hash.update(patch.as_bytes());
        Chain(hash.finalize().into())
    }

    /// Reads what [`Display`](std::fmt::Display) wrote.
    pub fn parse(text: &str) -> Option<Chain> {
        let mut out = [0; 32];
        if text.len() != 64 || !text.is_ascii() {
            return None;
        }
        for (i, byte) in out.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&text[i * 2..i * 2 + 2], 16).ok()?;
        }
        Some(Chain(out))
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Chain> {
        bytes.try_into().ok().map(Chain)
    }
}

impl std::fmt::Display for Chain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut halves = self.0.as_chunks().0.iter();
        halves.try_for_each(|half| write!(f, "{:032x}", u128::from_be_bytes(*half)))
    }
}

impl std::fmt::Debug for Chain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0[..4].iter().try_for_each(|b| write!(f, "{b:02x}"))
    }
}

/// One link: which version had which chain digest.
pub type Link = (Version, Chain);

/// The metadata that is stored with a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Note {
    /// The user who made it.
    pub author: String,
    /// On which node; empty if a release from before there were notes has made it.
    pub node: String,
    /// By which command.
    pub command: String,
    /// Why, in the author's words.
    pub reason: String,
    /// When, in milliseconds of the epoch.
    pub time_ms: u64,
    /// It is reverted after this many seconds unless it is confirmed; 0 if it needs no confirmation.
    pub trial_s: u32,
    /// The resources that confirm it by being up when that time ends.
    pub awaited: Vec<String>,
    /// The earlier commit that this one confirms or reverts.
    pub settles: Option<Version>,
    /// The new IDs of the resources that it has renamed, by their old IDs.
    pub renames: BTreeMap<String, String>,
}

impl Note {
    fn of(commit: &peer::Commit, node: &str) -> Note {
        Note {
            author: commit.author.clone(),
            node: node.to_string(),
            command: commit.command.clone(),
            reason: commit.reason.clone(),
            time_ms: commit.time_ms,
            trial_s: commit.trial_s,
            awaited: commit.awaited.clone(),
            settles: commit.settles.as_ref().map(|link| version_of(Some(link))),
            renames: commit.renames.clone(),
        }
    }

    /// The commit with this note and another patch.
    fn with(&self, patch: String) -> peer::Commit {
        let link = |v: Version| peer::Link {
            admin_epoch: v.admin_epoch,
            epoch: v.epoch,
            ..peer::Link::default()
        };
        peer::Commit {
            author: self.author.clone(),
            command: self.command.clone(),
            reason: self.reason.clone(),
            time_ms: self.time_ms,
            trial_s: self.trial_s,
            awaited: self.awaited.clone(),
            settles: self.settles.map(link),
            renames: self.renames.clone(),
            patch,
            ..peer::Commit::default()
        }
    }
}

/// A commit as it is written to disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The configuration version after the commit.
    pub version: Version,
    /// The chain after the commit.
    pub chain: Chain,
    /// The `<diff format="2">` text.
    pub patch: String,
    /// Who made it, when, how and why.
    pub note: Note,
    /// The era mark at the time of the commit.
    pub mark: Mark,
}

/// Why a commit was refused. The replica is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// It is based on an older configuration, or on one that was not kept.
    #[error(
        "the configuration has changed meanwhile: it is at {current}, the change was made from {base}"
    )]
    Stale {
        /// The base of the change.
        base: Version,
        /// What it is now.
        current: Version,
    },
    /// The change is invalid.
    #[error("{0}")]
    Invalid(String),
}

/// The document of this member.
#[derive(Clone, Debug)]
pub struct Replica {
    cib: Element,
    chain: Chain,
    links: VecDeque<Link>,
    mark: Mark,
    revisions: Revisions,
}

/// The document of a cluster that has never been configured.
pub fn empty_cib() -> Element {
    let mut cib = Element::new("cib")
        .with("crm_feature_set", FIRST_FEATURE_SET)
        .with("validate-with", FIRST_SCHEMA)
        .with("epoch", "0")
        .with("num_updates", "0")
        .with("admin_epoch", "0");
    cib.push(empty_configuration());
    status::add_section(&mut cib);
    cib
}

impl Replica {
    /// A replica with the configuration that was on disk. Of the status, only the nodes in an announced restart are
    /// kept.
    pub fn from_disk(mut cib: Element, chain: Chain, links: VecDeque<Link>) -> Replica {
        StatusMut::new(&mut cib).keep_only_restarts();
        let revisions = Revisions::default();
        let mut replica = Replica { cib, chain, links, mark: Mark::default(), revisions };
        if replica.links.is_empty() {
            replica.links.push_front((replica.version().configuration(), chain));
        }
        replica
    }

    /// Adds the parts of the status that an earlier daemon has stored.
    pub fn recall(&mut self, durable: saved::Durable) {
        StatusMut::new(&mut self.cib).recall(durable);
    }

    /// Drops the state of a node.
    pub fn forget_state(&mut self, node: NodeId) {
        StatusMut::new(&mut self.cib).forget_node(node);
    }

    /// Adopts the revisions that were on disk, as far as they lead to this document.
    pub fn remember(&mut self, mut revisions: Revisions) {
        revisions.back_to(self.chain);
        self.revisions = revisions;
    }

    /// The newest commits.
    pub fn revisions(&self) -> &Revisions {
        &self.revisions
    }

    /// The newest commits, with what is needed to reconstruct earlier configurations.
    pub fn past(&self) -> Past {
        Past { revisions: self.revisions.clone(), cib: self.cib.clone(), chain: self.chain }
    }

    /// The era mark of this copy.
    pub fn mark(&self) -> Mark {
        self.mark
    }

    /// Replaces the era mark.
    pub fn set_mark(&mut self, mark: Mark) {
        self.mark = mark;
    }

    /// The document.
    pub fn cib(&self) -> &Element {
        &self.cib
    }

    /// Its version.
    pub fn version(&self) -> Version {
        Version::of(&self.cib)
    }

    /// The digest of all commits.
    pub fn chain(&self) -> Chain {
        self.chain
    }

    /// The newest commit.
    pub fn head(&self) -> Head {
        head((self.version().configuration(), self.chain))
    }

    /// The newest links of the chain, newest first.
    pub fn links_to_wire(&self) -> Vec<peer::Link> {
        self.links
            .iter()
            .map(|(v, c)| peer::Link {
                admin_epoch: v.admin_epoch,
                epoch: v.epoch,
                chain: c.0.to_vec().into(),
            })
            .collect()
    }

    /// The same, for the snapshot on disk.
    pub fn links(&self) -> &VecDeque<Link> {
        &self.links
    }

    /// Whether this replica contains a commit. One that is older than the links that are kept is assumed to be there.
    pub fn has(&self, link: Link) -> bool {
        self.links.contains(&link) || self.links.back().is_some_and(|oldest| link.0 < oldest.0)
    }

    /// Changes the status, and the version with it if anything is different afterwards.
    pub fn update_status(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) -> bool {
        self.update(|cib| change(&mut StatusMut::new(cib)))
    }

    pub(super) fn update(&mut self, change: impl FnOnce(&mut Element)) -> bool {
        let before = self.cib.clone();
        change(&mut self.cib);
        if self.cib == before {
            return false;
        }
        self.count_update();
        true
    }

    /// Like [`Replica::update_status`], for a change that is known to make a difference. It is made in place, because a
    /// comparison would copy the path to it, including the list of all resources of a node.
    pub fn change_status(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) {
        change(&mut StatusMut::new(&mut self.cib));
        self.count_update();
    }

    fn count_update(&mut self) {
        self.cib.set_attr("num_updates", self.version().next_update().num_updates.to_string());
    }

    /// Raises the count of status updates to at least this number.
    pub fn count_from(&mut self, num_updates: u64) {
        let version = self.version();
        if num_updates > version.num_updates {
            Version { num_updates, ..version }.write(&mut self.cib);
        }
    }

    /// Applies a commit. Its base must be the current version (C4), unless it may be merged.
    ///
    /// # Errors
    /// The change does not fit; nothing has changed.
    pub fn commit(&mut self, commit: &peer::Commit, origin: &str) -> Result<LogEntry, CommitError> {
        let current = self.version().configuration();
        let base = Version { admin_epoch: commit.admin_epoch, epoch: commit.epoch, num_updates: 0 };
        let stale = CommitError::Stale { base, current };
        let fits = !commit.merge || (base == current && commit.chain[..] == self.chain.0);
        if base != current && !commit.merge {
            return Err(stale);
        }
        // A merged change that conflicts with another is not invalid: it has to be rebuilt on the current version.
        let (new, back) = self.changed(commit).map_err(|why| if fits { why } else { stale })?;
        let asked = Version::of(&new);
        let version = if asked.admin_epoch > current.admin_epoch {
            Version { num_updates: 0, ..asked }
        } else {
            current.next_epoch()
        };
        Ok(self.append(commit, origin, version, new, &back))
    }

    /// Commits a document that takes account of `other`, the replica of another partition. The commit is provisional, and
    /// its version exceeds those of both. It cannot be replayed from the log, so the replica has to be stored whole.
    ///
    /// The document is not validated: whatever one side has accepted must fit into the history, and must be revertible.
    pub(super) fn commit_merged(
        &mut self,
        new: Element,
        other: &Replica,
        note: peer::Commit,
        origin: &str,
    ) {
        let before = self.head();
        let base = self.version().max(other.version()).configuration();
        let patch = Patch::between(&self.cib, &new).to_xml(base, base.next_epoch());
        let back = Patch::between(&new, &self.cib);
        let commit =
            peer::Commit { admin_epoch: base.admin_epoch, epoch: base.epoch, patch, ..note };

        base.write(&mut self.cib);
        self.append(&commit, origin, base.next_epoch(), new, &back);
        self.revisions.note_merged(other.chain);
        self.mark = self.mark.with_provisional(before, self.head(), false);
    }

    /// Makes `new`, the result of a commit, the document of this version. `back` is the inverse patch.
    fn append(
        &mut self,
        commit: &peer::Commit,
        origin: &str,
        version: Version,
        mut new: Element,
        back: &Patch,
    ) -> LogEntry {
        version.write(&mut new);
        stamp(&mut new, commit, origin);
        let entry = LogEntry {
            version,
            chain: self.chain.after(version, &commit.patch),
            patch: commit.patch.clone(),
            note: Note::of(commit, origin),
            mark: self.mark,
        };
        self.advance(&entry, new, back);
        entry
    }

    /// The document with a commit's change, and the inverse patch.
    fn changed(&self, commit: &peer::Commit) -> Result<(Element, Patch), CommitError> {
        let diff = parse(&commit.patch)
            .map_err(|e| CommitError::Invalid(format!("the patch cannot be read: {e}")))?;
        let patch = Patch::from_xml(&diff).map_err(|e| CommitError::Invalid(e.to_string()))?;
        check_paths(&patch)?;
        let (new, back) =
            patch.apply_reversibly(&self.cib).map_err(|e| CommitError::Invalid(e.to_string()))?;
        check_document(&self.cib, &new)?;
        Ok((new, back))
    }

    /// Whether a document could be committed now.
    pub fn would_take(&self, new: &Element) -> bool {
        check_document(&self.cib, new).is_ok()
    }

    /// Advances to the document that a commit has produced. `back` is the inverse patch.
    fn advance(&mut self, entry: &LogEntry, new: Element, back: &Patch) {
        let empty = Element::new("configuration");
        let [before, after] =
            [&self.cib, &new].map(|cib| cib.child("configuration").unwrap_or(&empty));
        let objects = changed_objects(before, after);
        let back = back.to_xml(entry.version, self.version().configuration());
        self.revisions.add(peer::Revision {
            made: Some(peer::Link {
                admin_epoch: entry.version.admin_epoch,
                epoch: entry.version.epoch,
                chain: entry.chain.0.to_vec().into(),
            }),
            before: self.chain.0.to_vec().into(),
            node: entry.note.node.clone(),
            commit: Some(entry.note.with(back)),
            objects,
            ..peer::Revision::default()
        });
        self.cib = new;
        self.chain = entry.chain;
        self.links.push_front((entry.version, entry.chain));
        self.links.truncate(KEPT_LINKS);
        self.revisions.merge_surplus(&self.cib, self.chain);
    }

    /// Takes another member's replica instead of this one.
    ///
    /// # Errors
    /// The document or its digest cannot be read; this replica is unchanged.
    pub fn adopt(&mut self, state: &peer::State) -> Result<(), String> {
        let cib = parse(&state.cib).map_err(|e| e.to_string())?;
        let chain = Chain::from_bytes(&state.chain).ok_or("its digest is malformed")?;
        let links: VecDeque<Link> = links_from_wire(&state.links).take(KEPT_LINKS).collect();
        let mut revisions = Revisions::from_wire(state.revisions.clone());
        if state.revisions.is_empty() {
            // The sender's release keeps no revisions, so those of the common history are kept from this replica.
            let common =
                self.links.iter().find(|link| links.contains(link)).map(|(_, chain)| *chain);
            revisions = std::mem::take(&mut self.revisions);
            revisions.back_to(common.unwrap_or_default());
        }
        *self = Replica {
            cib,
            chain,
            links,
            mark: state.copy.as_ref().map_or(self.mark, mark_from_wire),
            revisions,
        };
        Ok(())
    }

    /// Executes again, from the log, a commit that this member had made before it was restarted.
    ///
    /// # Errors
    /// The entry does not continue what is here: the log is damaged from here on.
    pub fn replay(&mut self, entry: &LogEntry) -> Result<(), String> {
        if self.chain.after(entry.version, &entry.patch) != entry.chain {
            return Err("the digest does not continue the chain".into());
        }
        let diff = parse(&entry.patch).map_err(|e| e.to_string())?;
        let patch = Patch::from_xml(&diff).map_err(|e| e.to_string())?;
        let (mut new, back) = patch.apply_reversibly(&self.cib).map_err(|e| e.to_string())?;
        entry.version.write(&mut new);
        // The same stamp as in the original commit, because the next patch may differ in nothing else.
        stamp(&mut new, &entry.note.with(String::new()), &entry.note.node);
        self.advance(entry, new, &back);
        self.mark = entry.mark;
        Ok(())
    }
}

/// Reads the links of a message, newest first.
pub fn links_from_wire(links: &[peer::Link]) -> impl Iterator<Item = Link> + '_ {
    links.iter().map(|l| {
        let v = Version { admin_epoch: l.admin_epoch, epoch: l.epoch, num_updates: 0 };
        // A link without a digest keeps its version, and matches no commit.
        (v, Chain::from_bytes(&l.chain).unwrap_or_default())
    })
}

/// The entry of the replicated log that a link stands for.
pub fn head((version, chain): Link) -> Head {
    Head { index: Index(version.admin_epoch, version.epoch), digest: chain.0 }
}

/// The version of the configuration that ends with this entry.
pub fn version_at(Index(admin_epoch, epoch): Index) -> Version {
    Version { admin_epoch, epoch, num_updates: 0 }
}

/// A mark as a field of a message.
pub fn mark_to_wire(mark: &Mark) -> peer::Copy {
    let link = |Head { index: Index(admin_epoch, epoch), digest }| peer::Link {
        admin_epoch,
        epoch,
        chain: digest.to_vec().into(),
    };
    peer::Copy {
        era: Some(ring_to_wire(mark.era)),
        alone: mark.alone,
        damaged: !mark.whole,
        acknowledged: Some(link(mark.acknowledged)),
        branch: mark.branch.map(link),
        provisional: mark.provisional.map(link),
        parting_ring: mark.parting.map(|parting| ring_to_wire(parting.ring)),
        parting_head: mark.parting.map(|parting| link(parting.head)),
        served_at_ms: mark.served_at_ms,
    }
}

/// The mark of another member's copy.
pub fn mark_from_wire(copy: &peer::Copy) -> Mark {
    let read = |link: &Option<peer::Link>| links_from_wire(link.as_slice()).next().map(head);
    Mark {
        era: ring_from_wire(copy.era.as_ref()),
        alone: copy.alone,
        whole: !copy.damaged,
        acknowledged: read(&copy.acknowledged).unwrap_or_default(),
        branch: read(&copy.branch),
        provisional: read(&copy.provisional),
        parting: read(&copy.parting_head)
            .map(|head| Parting { ring: ring_from_wire(copy.parting_ring.as_ref()), head }),
        served_at_ms: copy.served_at_ms,
    }
}

/// A commit touches the configuration and nothing else.
fn check_paths(patch: &Patch) -> Result<(), CommitError> {
    let allowed =
        |p: &str| p == "/cib" || p == "/cib/configuration" || p.starts_with("/cib/configuration/");
    match patch.paths().find(|p| !allowed(p)) {
        None => Ok(()),
        Some(p) => Err(CommitError::Invalid(format!(
            "a commit cannot change '{p}': only the configuration is committed"
        ))),
    }
}

fn schema_of(cib: &Element) -> Schema {
    let name = cib.attr("validate-with");
    name.and_then(Schema::named).filter(|s| *s != Schema::Unchecked).unwrap_or(Schema::OLDEST)
}

/// Why a change cannot be proposed while a member runs an older release, which would refuse or misread it.
pub(crate) fn too_new(before: &Element, new: &Element) -> Option<String> {
    if Release::is_known_to_all(before) {
        return None;
    }
    let upgrade = "a member of the cluster has an older release, which does not know";
    let schema = schema_of(new);
    if schema > Schema::SECOND && schema > schema_of(before) {
        return Some(format!("{upgrade} schema {schema}: upgrade that node first"));
    }
    let names = |cib: &Element| -> Vec<&'static str> {
        written::pairs(cib).filter_map(|(name, _)| older_name(name)).collect()
    };
    let known = names(before);
    let older = names(new).into_iter().find(|name| !known.contains(name))?;
    Some(format!(
        "{upgrade} the newer name of '{older}': use the older one until that node is upgraded"
    ))
}

/// `new` with the feature set that the cluster takes. Unless it `may_change`, that is the one it has: an older member
/// would plan by other rules, and its upgrade would then move resources.
pub(crate) fn with_feature_set(before: &Element, mut new: Element, may_change: bool) -> Element {
    let (old, asked) = (before.attr("crm_feature_set"), new.attr("crm_feature_set"));
    let taken = match old {
        None if asked.is_none() => return new,
        _ if may_change => Release::feature_set_after(before, &new),
        old => old.unwrap_or(FIRST_FEATURE_SET),
    };
    if asked != Some(taken) {
        let taken = taken.to_owned();
        new.set_attr("crm_feature_set", taken);
    }
    new
}

/// The checks that every committed document must pass.
///
/// A document that is valid in its schema stays valid; an invalid one may be repaired in steps. Members of an older
/// release do not know the newest schemas, so no member validates against those while there are any.
fn check_document(before: &Element, cib: &Element) -> Result<(), CommitError> {
    if cib.child("configuration").is_some() && stays_valid(before, cib) {
        return Ok(());
    }
    let is_newer = schema_of(before) > Schema::SECOND && !Release::is_known_to_all(before);
    let wrong = match validate(cib) {
        _ if is_newer => None,
        Ok(violations) => violations.first().map(ToString::to_string),
        Err(name) => Some(format!("there is no schema '{name}'")),
    };
    if let Some(wrong) = wrong
        && validate(before).is_ok_and(|v| v.is_empty())
    {
        return Err(CommitError::Invalid(format!("the schema does not allow this: {wrong}")));
    }
    let configuration = cib
        .child("configuration")
        .ok_or_else(|| CommitError::Invalid("there is no <configuration> left".into()))?;
    let mut seen = BTreeMap::new();
    for element in configuration.descendants() {
        let Some(id) = element.id() else { continue };
        // Roles and references name other elements; everything else owns its id.
        if matches!(element.name(), "role" | "resource_ref" | "obj_ref") {
            continue;
        }
        // The entry of a remote node has the ID of its connection, and is unique among the nodes only.
        let is_remote = element.name() == "node" && element.attr("type") == Some("remote");
        if let Some(other) = seen.insert((id, is_remote), element.name()) {
            return Err(CommitError::Invalid(format!(
                "the id '{id}' is used twice, by a <{other}> and by a <{}>: \
                 give one of them another name",
                element.name()
            )));
        }
    }
    Ok(())
}

fn stamp(cib: &mut Element, commit: &peer::Commit, origin: &str) {
    cib.set_attr("cib-last-written", wall_clock(commit.time_ms));
    cib.set_attr("update-origin", origin);
    cib.set_attr("update-client", commit.command.split_whitespace().next().unwrap_or("crm"));
    cib.set_attr("update-user", &commit.author);
}

/// `Fri Nov 20 23:14:13 2026`, in UTC so that all members write the same.
fn wall_clock(time_ms: u64) -> String {
    let seconds = i64::try_from(time_ms / 1000).unwrap_or(0);
    let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    let mut out = String::new();
    // Writing to a String cannot fail.
    let _ = write!(out, "{}", time.strftime(COMMIT_TIME_FORMAT));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit_of(replica: &Replica, change: impl FnOnce(&mut Element)) -> peer::Commit {
        let mut new = replica.cib().clone();
        change(&mut new);
        let v = replica.version();
        peer::Commit {
            admin_epoch: v.admin_epoch,
            epoch: v.epoch,
            patch: Patch::between(replica.cib(), &new).to_xml(v, v.next_epoch()),
            author: "root".into(),
            command: "crm configure".into(),
            time_ms: 1_795_216_453_000,
            ..peer::Commit::default()
        }
    }

    fn fresh() -> Replica {
        Replica::from_disk(empty_cib(), Chain::default(), VecDeque::new())
    }

    fn add_primitive(id: &'static str) -> impl FnOnce(&mut Element) {
        move |cib| {
            cib.at_mut(&["configuration", "resources"]).unwrap().push(
                Element::new("primitive").with("id", id).with("class", "lsb").with("type", "x"),
            );
        }
    }

    #[test]
    fn a_commit_moves_the_epoch_and_the_chain() {
        let mut a = fresh();
        let commit = commit_of(&a, add_primitive("x"));
        let entry = a.commit(&commit, "n1").unwrap();
        assert_eq!(a.version().to_string(), "0.1.0");
        assert_eq!(a.cib().attr("cib-last-written"), Some("Fri Nov 20 23:14:13 2026"));
        assert!(matches!(a.commit(&commit, "n1"), Err(CommitError::Stale { .. })));
        let mut b = fresh();
        b.replay(&entry).unwrap();
        assert_eq!((b.chain(), b.version()), (a.chain(), a.version()));
        assert_eq!(b.cib(), a.cib());
        assert!(b.replay(&entry).is_err(), "an entry is replayed once");
    }

    #[test]
    fn a_merge_keeps_a_configuration_that_this_side_would_refuse() {
        let mut replica = fresh();
        let ours = replica.cib().clone();
        let mut theirs = ours.clone();
        add_primitive("not an ID")(&mut theirs);
        assert!(!replica.would_take(&theirs));

        replica.commit_merged(theirs.clone(), &fresh(), peer::Commit::default(), "n2");
        replica.commit_merged(ours.clone(), &fresh(), peer::Commit::default(), "n2");

        let newest = replica.version().configuration();
        let (kept, current) =
            replica.revisions().around(replica.cib(), replica.chain(), newest).unwrap();
        assert_eq!(kept.child("configuration"), theirs.child("configuration"));
        assert_eq!(current.child("configuration"), ours.child("configuration"));
    }

    #[test]
    fn a_commit_is_remembered_with_its_author_and_the_way_back() {
        let mut a = fresh();
        let before = a.cib().child("configuration").cloned();
        let reason = "the web shop wants it".to_string();
        let first = peer::Commit { reason, ..commit_of(&a, add_primitive("x")) };
        let entry = a.commit(&first, "n1").unwrap();
        let second = commit_of(&a, |cib| cib.set_attr("validate-with", "pacemaker-3.8"));
        a.commit(&second, "n2").unwrap();
        let (was, is) = a.revisions().around(a.cib(), a.chain(), entry.version).unwrap();
        assert_eq!(was.child("configuration"), before.as_ref());
        assert_eq!(is.child("configuration"), a.cib().child("configuration"));
        assert_eq!(is.attr("validate-with"), Some(FIRST_SCHEMA), "of that time");
        let all = a.past().answer(&crm_api::proto::RevisionQuery::default()).unwrap().revisions;
        let told: Vec<_> =
            all.iter().map(|r| (&*r.node, &*r.reason, r.objects.join(" "))).collect();
        assert_eq!(
            told,
            [("n2", "", String::new()), ("n1", "the web shop wants it", "+x".to_string())]
        );
        // A member that executes the same from its log remembers the same.
        let mut b = fresh();
        b.replay(&entry).unwrap();
        assert_eq!(b.past().answer(&Default::default()).unwrap().revisions, all[1..]);
    }

    #[test]
    fn a_member_takes_the_memory_of_the_one_whose_replica_it_takes() {
        let mut a = fresh();
        let mut old = a.clone();
        for id in ["x", "y"] {
            a.commit(&commit_of(&a, add_primitive(id)), "n1").unwrap();
            if id == "x" {
                old = a.clone();
            }
        }
        let state = peer::State {
            cib: a.cib().to_string(),
            chain: a.chain().0.to_vec().into(),
            links: a.links_to_wire(),
            revisions: a.revisions().to_wire(usize::MAX),
            ..peer::State::default()
        };
        let mut b = fresh();
        b.adopt(&state).unwrap();
        assert_eq!(b.revisions(), a.revisions());
        // A release that remembers nothing does not make the others forget.
        let without = peer::State { revisions: Vec::new(), ..state };
        let kept = old.revisions().clone();
        old.adopt(&without).unwrap();
        assert_eq!(old.revisions(), &kept);
        assert!(
            old.revisions().around(old.cib(), old.chain(), a.version().configuration()).is_err()
        );
    }

    #[test]
    fn nonsense_is_refused_and_changes_nothing() {
        let mut a = fresh();
        let twice = commit_of(&a, |cib| {
            add_primitive("x")(cib);
            cib.at_mut(&["configuration", "constraints"])
                .unwrap()
                .push(Element::new("rsc_location").with("id", "x"));
        });
        let status = commit_of(&a, |c| c.child_mut("status").unwrap().set_attr("a", "b"));
        let gone = commit_of(&a, |c| c.retain(|e| e.name() != "configuration"));
        let torn = peer::Commit { patch: "<diff".into(), ..commit_of(&a, |_| {}) };
        for bad in [twice, status, gone, torn] {
            let before = a.clone();
            assert!(matches!(a.commit(&bad, "n1"), Err(CommitError::Invalid(_))), "{}", bad.patch);
            assert_eq!((a.cib(), a.chain()), (before.cib(), before.chain()));
        }
    }

    #[test]
    fn a_status_change_counts_only_if_something_is_different() {
        let mut a = fresh();
        assert!(!a.update_status(|_| {}));
        assert!(a.update_status(|status| status.set_quorum(true)));
        assert_eq!(a.version().num_updates, 1);
    }
}
