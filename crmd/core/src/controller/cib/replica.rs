//! The replicated document of one member: configuration, status, and the chain of commits.
//!
//! The configuration changes only by commits. Each raises the epoch of the version, extends the hash [`Chain`], and
//! adds a *revision*, which has the inverse patch and so can reconstruct the configuration before it. A change of the
//! status raises only `num_updates`. All members apply the same commits, so the checks here must give the same result
//! on each.
//!
//! Terms:
//!
//! - A [`Link`] identifies a commit by its version and its chain digest. The *head* is the newest commit.
//! - The [`Mark`] belongs to the [commit rule](crate::replication). It names the latest *era* (a period in which one
//!   view may commit) and the newest acknowledged commit, and is only kept here.
//! - A *provisional* commit is applied although it cannot be acknowledged.
//! - A commit with the `merge` flag, such as one that sets a node attribute, is *rebased*: it applies to whatever
//!   version is current.
//! - A *reunion* combines the replicas of two partitions that meet again.
//!
//! A commit reaches the replica in one of three ways: from the ring ([`Replica::commit`]), from the log on disk
//! ([`Replica::replay`]), or from a reunion. All three end in `Replica::advance`.

mod chain;
mod entry;
mod wire;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;

use crm_core::cib::schema::{stays_valid, validate};
use crm_core::cib::{Element, Patch, Version, changed_objects, parse};
use crm_core::edit::empty_configuration;
use crm_core::model::properties::clock::COMMIT_TIME_FORMAT;
use crm_core::model::status::{self, StatusMut, saved};
use crm_core::scheduler::model::Release;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer;

use crate::replication::{Head, Mark};
use crate::revisions::{Past, Revisions};
pub use chain::{Chain, Link, head, version_at};
pub use entry::{LogEntry, Note};
use wire::link_to_wire;
pub use wire::{links_from_wire, mark_from_wire, mark_to_wire};

/// How many links of the chain are kept to recognize forked histories.
const KEPT_LINKS: usize = 64;
/// The schema of a new cluster: pcs 0.11 and crmsh 4, which most distributions have, know nothing newer.
/// `configure upgrade` brings a cluster to the newest schema, and to the scheduler's rules for it. All members begin
/// with the same document, whichever release they run.
const FIRST_SCHEMA: &str = "pacemaker-3.9";
/// The feature set that belongs to [`FIRST_SCHEMA`].
const FIRST_FEATURE_SET: &str = "3.16.1";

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
        /// The current version of the configuration.
        current: Version,
    },
    /// The change is invalid.
    #[error("{0}")]
    Invalid(String),
}

fn invalid(error: impl ToString) -> CommitError {
    CommitError::Invalid(error.to_string())
}

/// This member's copy of the CIB, with its recent history.
#[derive(Clone, Debug)]
pub struct Replica {
    cib: Element,
    chain: Chain,
    /// The newest commits, newest first.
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
    /// A replica with the configuration that was on disk. Of the status, only the nodes that have announced a restart
    /// of their daemons are kept, because their resources keep running.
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
    pub fn restore_status(&mut self, durable: saved::Durable) {
        StatusMut::new(&mut self.cib).recall(durable);
    }

    /// Drops the state of a node.
    pub fn forget_state(&mut self, node: NodeId) {
        StatusMut::new(&mut self.cib).forget_node(node);
    }

    /// Adopts the revisions that were on disk, as far as they lead to this document. Newer ones are dropped, and so
    /// are all if none has produced this document.
    pub fn restore_revisions(&mut self, mut revisions: Revisions) {
        revisions.back_to(self.chain);
        self.revisions = revisions;
    }

    /// The revisions of the newest commits.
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

    /// The document's version.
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

    /// [`Replica::links`] as a field of a message.
    pub fn links_to_wire(&self) -> Vec<peer::Link> {
        self.links.iter().copied().map(link_to_wire).collect()
    }

    /// The newest links of the chain, newest first.
    pub fn links(&self) -> &VecDeque<Link> {
        &self.links
    }

    /// Whether this replica contains a commit. One that is older than the links that are kept is assumed to be there.
    pub fn has(&self, link: Link) -> bool {
        let (version, _) = link;
        self.links.contains(&link) || self.links.back().is_some_and(|(oldest, _)| version < *oldest)
    }

    /// Changes the status. Returns whether it differs afterwards; only then does the version advance.
    pub fn update_status(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) -> bool {
        self.update(|cib| change(&mut StatusMut::new(cib)))
    }

    /// Like [`Replica::update_status`], with access to the whole document.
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
        let next = self.version().next_update();
        self.cib.set_attr("num_updates", next.num_updates.to_string());
    }

    /// Raises the count of status updates to at least this number.
    pub fn count_from(&mut self, num_updates: u64) {
        let version = self.version();
        if num_updates > version.num_updates {
            Version { num_updates, ..version }.write(&mut self.cib);
        }
    }

    /// Applies a commit from the node `origin`. One that is based on an old version is rejected (invariant C4), unless
    /// its `merge` flag allows that.
    ///
    /// # Errors
    /// The commit is stale or invalid. The replica is then unchanged.
    pub fn commit(&mut self, commit: &peer::Commit, origin: &str) -> Result<LogEntry, CommitError> {
        let current = self.version().configuration();
        let base = Version { admin_epoch: commit.admin_epoch, epoch: commit.epoch, num_updates: 0 };
        if base != current && !commit.merge {
            return Err(CommitError::Stale { base, current });
        }

        // The `merge` flag lets the patch apply to another document than the one from which it was made.
        let is_rebased = commit.merge && (base != current || commit.chain[..] != self.chain.0);
        let (new, inverse) = match self.apply_patch(commit) {
            Ok(applied) => applied,
            // The change conflicts with another one. It is not invalid, but has to be rebuilt on the current version.
            Err(_) if is_rebased => return Err(CommitError::Stale { base, current }),
            Err(error) => return Err(error),
        };

        // A patch that raises `admin_epoch` gets the version that it asks for. Any other gets the next epoch.
        let requested = Version::of(&new);
        let version = if requested.admin_epoch > current.admin_epoch {
            Version { num_updates: 0, ..requested }
        } else {
            current.next_epoch()
        };
        Ok(self.append(commit, origin, version, new, &inverse))
    }

    /// Commits a document that takes account of `other`, the replica of another partition. The commit is provisional,
    /// and its version exceeds those of both. It cannot be replayed from the log, so the replica has to be stored
    /// whole.
    ///
    /// The document is not validated: whatever one side has accepted must fit into the history, and must be revertible.
    pub(super) fn commit_reunion(
        &mut self,
        new: Element,
        other: &Replica,
        note: peer::Commit,
        origin: &str,
    ) {
        let before = self.head();
        let base = self.version().max(other.version()).configuration();
        let patch = Patch::between(&self.cib, &new).to_xml(base, base.next_epoch());
        let inverse = Patch::between(&new, &self.cib);
        let commit =
            peer::Commit { admin_epoch: base.admin_epoch, epoch: base.epoch, patch, ..note };

        // `append` takes the document's version as the one before the commit. That must be `base`, which is higher if
        // `other` is ahead.
        base.write(&mut self.cib);
        self.append(&commit, origin, base.next_epoch(), new, &inverse);
        // This notes in the new revision which replica it has merged.
        self.revisions.record_merged(other.chain);

        // A reunion takes place during a synchronization, before the view can open an era.
        let is_in_era = false;
        self.mark = self.mark.with_provisional(before, self.head(), is_in_era);
    }

    /// Installs `new`, the result of a commit, under this version, and returns the commit's log entry.
    fn append(
        &mut self,
        commit: &peer::Commit,
        origin: &str,
        version: Version,
        mut new: Element,
        inverse: &Patch,
    ) -> LogEntry {
        version.write(&mut new);
        set_last_writer(&mut new, commit, origin);

        let entry = LogEntry {
            version,
            chain: self.chain.after(version, &commit.patch),
            patch: commit.patch.clone(),
            note: Note::of(commit, origin),
            mark: self.mark,
        };
        self.advance(&entry, new, inverse);
        entry
    }

    /// Applies a commit's patch to a copy of the document and validates it. Returns that copy, and the inverse patch.
    fn apply_patch(&self, commit: &peer::Commit) -> Result<(Element, Patch), CommitError> {
        let diff = parse(&commit.patch)
            .map_err(|error| invalid(format!("the patch cannot be read: {error}")))?;
        let patch = Patch::from_xml(&diff).map_err(invalid)?;
        check_paths(&patch)?;

        let (new, inverse) = patch.apply_reversibly(&self.cib).map_err(invalid)?;
        check_document(&self.cib, &new)?;
        Ok((new, inverse))
    }

    /// Whether a document could be committed now.
    pub fn would_accept(&self, new: &Element) -> bool {
        check_document(&self.cib, new).is_ok()
    }

    /// Advances to the document that a commit has produced, and records its revision and its link.
    fn advance(&mut self, entry: &LogEntry, new: Element, inverse: &Patch) {
        let revision = self.revision_of(entry, &new, inverse);
        self.revisions.add(revision);

        self.cib = new;
        self.chain = entry.chain;
        self.links.push_front((entry.version, entry.chain));
        self.links.truncate(KEPT_LINKS);
        // A commit that awaits confirmation must stay revertible, so the revisions after it cannot be discarded. If
        // there are too many, the oldest of them are combined into one.
        self.revisions.merge_surplus(&self.cib, self.chain);
    }

    /// The revision for a commit that leads from the current document to `new`.
    fn revision_of(&self, entry: &LogEntry, new: &Element, inverse: &Patch) -> peer::Revision {
        let empty = Element::new("configuration");
        let before = self.cib.child("configuration").unwrap_or(&empty);
        let after = new.child("configuration").unwrap_or(&empty);
        let inverse_xml = inverse.to_xml(entry.version, self.version().configuration());

        peer::Revision {
            made: Some(link_to_wire((entry.version, entry.chain))),
            before: self.chain.0.to_vec().into(),
            node: entry.note.node.clone(),
            commit: Some(entry.note.to_commit(inverse_xml)),
            objects: changed_objects(before, after),
            ..peer::Revision::default()
        }
    }

    /// Replaces this replica by that of another member.
    ///
    /// # Errors
    /// The document or its digest cannot be read; this replica is unchanged.
    pub fn adopt(&mut self, state: &peer::State) -> Result<(), String> {
        let cib = parse(&state.cib).map_err(|error| error.to_string())?;
        let chain = Chain::from_bytes(&state.chain).ok_or("its digest is malformed")?;
        let links: VecDeque<Link> = links_from_wire(&state.links).take(KEPT_LINKS).collect();
        // A sender whose release has no eras sends no mark.
        let mark = state.copy.as_ref().map_or(self.mark, mark_from_wire);

        let revisions = if state.revisions.is_empty() {
            // The sender's release keeps no revisions, so those of the common history are kept from this replica.
            self.take_common_revisions(&links)
        } else {
            Revisions::from_wire(state.revisions.clone())
        };

        *self = Replica { cib, chain, links, mark, revisions };
        Ok(())
    }

    /// Removes the revisions, and returns those up to the newest commit that is also in `other_links`.
    fn take_common_revisions(&mut self, other_links: &VecDeque<Link>) -> Revisions {
        let newest_common = self.links.iter().find(|link| other_links.contains(link));
        // Without a common link, only the empty history is shared.
        let common_chain = newest_common.map_or(Chain::default(), |(_, chain)| *chain);

        let mut revisions = std::mem::take(&mut self.revisions);
        revisions.back_to(common_chain);
        revisions
    }

    /// Replays a commit from the log on disk, which this member had applied before its restart.
    ///
    /// # Errors
    /// The entry does not continue this replica, so the log is damaged from that entry on.
    pub fn replay(&mut self, entry: &LogEntry) -> Result<(), String> {
        if self.chain.after(entry.version, &entry.patch) != entry.chain {
            return Err("the digest does not continue the chain".into());
        }

        let diff = parse(&entry.patch).map_err(|error| error.to_string())?;
        let patch = Patch::from_xml(&diff).map_err(|error| error.to_string())?;
        let (mut new, inverse) =
            patch.apply_reversibly(&self.cib).map_err(|error| error.to_string())?;

        entry.version.write(&mut new);
        // The patch does not have the attributes that name the writer, so they are set as the original commit set them.
        // The next patch was made from a document that had those values.
        let without_patch = entry.note.to_commit(String::new());
        set_last_writer(&mut new, &without_patch, &entry.note.node);

        self.advance(entry, new, &inverse);
        self.mark = entry.mark;
        Ok(())
    }
}

/// Refuses a patch that changes anything but the configuration and the root element.
fn check_paths(patch: &Patch) -> Result<(), CommitError> {
    for path in patch.paths() {
        let is_allowed = path == "/cib"
            || path == "/cib/configuration"
            || path.starts_with("/cib/configuration/");
        if !is_allowed {
            return Err(CommitError::Invalid(format!(
                "a commit cannot change '{path}': only the configuration is committed"
            )));
        }
    }
    Ok(())
}

/// `new` with the feature set (`crm_feature_set`) that the cluster accepts. It selects the scheduler's rules.
pub(crate) fn with_feature_set(before: &Element, mut new: Element) -> Element {
    let current = before.attr("crm_feature_set");
    let requested = new.attr("crm_feature_set");
    if current.is_none() && requested.is_none() {
        return new;
    }

    let accepted = Release::feature_set_after(before, &new);
    if requested != Some(accepted) {
        let accepted = accepted.to_owned();
        new.set_attr("crm_feature_set", accepted);
    }
    new
}

/// The checks that every committed document must pass.
fn check_document(before: &Element, new: &Element) -> Result<(), CommitError> {
    // The common case, which needs no validation of the whole document.
    if new.child("configuration").is_some() && stays_valid(before, new) {
        return Ok(());
    }

    check_schema(before, new)?;

    let Some(configuration) = new.child("configuration") else {
        return Err(invalid("there is no <configuration> left"));
    };
    check_unique_ids(configuration)
}

/// A document that is valid in its schema must stay valid; an invalid one may be repaired in steps.
fn check_schema(before: &Element, new: &Element) -> Result<(), CommitError> {
    let violation = match validate(new) {
        Ok(violations) => violations.first().map(ToString::to_string),
        Err(name) => Some(format!("there is no schema '{name}'")),
    };
    let Some(violation) = violation else { return Ok(()) };

    let was_valid = validate(before).is_ok_and(|violations| violations.is_empty());
    if was_valid {
        return Err(CommitError::Invalid(format!("the schema does not allow this: {violation}")));
    }
    Ok(())
}

fn check_unique_ids(configuration: &Element) -> Result<(), CommitError> {
    let mut owners = BTreeMap::new();

    for element in configuration.descendants() {
        let Some(id) = element.id() else { continue };
        // Roles and references name other elements; everything else owns its ID.
        if matches!(element.name(), "role" | "resource_ref" | "obj_ref") {
            continue;
        }

        // The entry of a remote node has the ID of its connection, and is unique among the nodes only.
        let is_remote = element.name() == "node" && element.attr("type") == Some("remote");
        if let Some(other) = owners.insert((id, is_remote), element.name()) {
            return Err(CommitError::Invalid(format!(
                "the id '{id}' is used twice, by a <{other}> and by a <{}>: \
                 give one of them another name",
                element.name()
            )));
        }
    }
    Ok(())
}

/// Records in the root element when, where and by whom the last commit was made.
fn set_last_writer(cib: &mut Element, commit: &peer::Commit, origin: &str) {
    let program = commit.command.split_whitespace().next().unwrap_or("crm");

    cib.set_attr("cib-last-written", wall_clock(commit.time_ms));
    cib.set_attr("update-origin", origin);
    cib.set_attr("update-client", program);
    cib.set_attr("update-user", &commit.author);
}

/// Formats a time like `Fri Nov 20 23:14:13 2026`, in UTC so that all members write the same. A time that is out of
/// range is written as the Unix epoch.
fn wall_clock(time_ms: u64) -> String {
    let seconds = i64::try_from(time_ms / 1000).unwrap_or(0);
    let time = jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::UNIX_EPOCH);

    let mut text = String::new();
    // Writing to a String cannot fail.
    let _ = write!(text, "{}", time.strftime(COMMIT_TIME_FORMAT));
    text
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
        assert!(!replica.would_accept(&theirs));

        replica.commit_reunion(theirs.clone(), &fresh(), peer::Commit::default(), "n2");
        replica.commit_reunion(ours.clone(), &fresh(), peer::Commit::default(), "n2");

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
            revisions: a.revisions().to_wire(),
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
