//! Commits: which are taken, when their clients are told, and what the disk has to do with it.
//!
//! The rule is that of [`crate::replication`]; this is where it meets the ring, the disk and the clients. Where a
//! member of the view does not know eras, all decide as its version does (`eras` is false).

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::Version;
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Commit, Fenced, Stored};

use super::clients::{Remake, Waiting};
use super::effects::Durable;
use super::features::Feature;
use super::fencing::HUMAN;
use super::replica::{CommitError, LogEntry, head, version_at};
use super::wire::{ring_from_wire, ring_to_wire};
use super::{Controller, Effect, Refusal, Reply};
use crate::replication::{Closed, Electorate, Index, Mark, NO_ERA, Word};

/// How long a client waits for a commit before it is told that its fate is not known.
pub(super) const COMMIT_PATIENCE: Duration = Duration::from_secs(15);
/// How often a disk that refused is tried again.
const STORAGE_RETRY: Duration = Duration::from_secs(10);
/// A disk that says nothing for so long counts as broken.
const STORAGE_PATIENCE: Duration = Duration::from_secs(5);

/// Why a commit that was delivered was not made.
enum Unmade {
    Refused(CommitError),
    /// The view may not commit.
    Closed,
    /// It came at the end of a view: it is sent again, in the next one.
    TooLate,
}

impl Controller {
    // --- eras -----------------------------------------------------------------------------------

    /// All members of the view have one replica now. `taken`: this one has just taken it from another.
    pub(super) fn begin_era(&mut self, view: &View, taken: bool) {
        let before = self.replica.mark();
        let speaks = |n: &NodeId| self.speakers.contains(n) || self.silence.nodes.contains(n);
        self.eras = view.members.iter().all(speaks);
        let merges = |n: &NodeId| self.mergers.contains(n) || self.silence.nodes.contains(n);
        self.merges = self.eras && view.members.iter().all(merges);
        let mut begins = false;
        if self.eras {
            // A quorum device has votes, but no copy of the configuration. Older releases count it as a missing disk.
            let minorities = self.all_support(Feature::Release02);
            let device = self.settings.conf.quorum_options.device.filter(|_| minorities);
            let expected = view.expected_votes.saturating_sub(device.map_or(0, |d| d.votes));
            let electorate = Electorate {
                minorities,
                era: view.ring,
                members: view.members.difference(&self.refused).copied().collect(),
                quorate: view.quorate,
                expected: expected.max(self.protocol.votes()),
            };
            if let Some(mark) = self.protocol.settle(electorate, &before) {
                self.replica.set_mark(mark);
                begins = true;
            }
        } else if view.quorate && before.era != NO_ERA {
            // This copy goes on by the old rule, and is newer than those that do not.
            self.replica.set_mark(Mark { era: view.ring, alone: false, ..before });
        }
        if taken {
            self.write(Effect::Snapshot);
        } else if begins || self.replica.mark() != before {
            // Also the same mark once more: what the disk has is told anew.
            self.write_mark();
        }
    }

    pub(super) fn write_mark(&mut self) {
        let version = self.replica.version().configuration();
        self.write(Effect::Mark(self.replica.mark(), version));
    }

    /// A node that is not here has ended: fenced, or a human says so.
    pub(super) fn note_ended(&mut self, node: NodeId, fenced: &Fenced) {
        let word = if fenced.device == HUMAN { Word::Operator } else { Word::Ended };
        self.exclude(node, word);
        if word == Word::Operator {
            self.stop_waiting_for_absent();
        }
    }

    /// A node that is not here cannot have newer commits.
    pub(super) fn exclude(&mut self, node: NodeId, word: Word) {
        if let Some(mark) = self.protocol.exclude(node, word, &self.replica.mark()) {
            self.replica.set_mark(mark);
            self.write_mark();
        }
    }

    pub(super) fn on_gap(&mut self) {
        match self.is_in_step() {
            true => self.deliver_gap(),
            false => self.held.push(super::membership::Delivered::Gap),
        }
    }

    /// What follows a missed message differs from side to side, so a count of messages no longer tells what a replica
    /// has. This one gets a position that no other node has.
    pub(super) fn deliver_gap(&mut self) {
        self.protocol.gap();
        if let Some((_, applied)) = &mut self.position {
            *applied |= 1 << 63 | u64::from(self.settings.local.0) << 31;
        }
    }

    // --- what is delivered ------------------------------------------------------------------------

    pub(super) fn deliver_commit(&mut self, from: NodeId, mut commit: Commit) {
        let origin = self.name_of(from);
        // It may have been sent in a view before this one, to others.
        commit.merge &= self.merges;
        let made = self.make(&commit, &origin);
        let chain = made.as_ref().ok().map(|entry| entry.chain);
        self.catch_up(from == self.settings.local, commit.request, chain);
        match made {
            Ok(entry) => {
                let (version, command) = (entry.version, entry.note.command.clone());
                self.begin_trial(version, entry.note.trial_s);
                self.write(Effect::Store(Box::new(entry)));
                let mut text = format!("configuration {version} by {}: {command}", commit.author);
                if !commit.reason.is_empty() {
                    text.push_str(&format!(" ({})", commit.reason));
                }
                self.event("commit", &origin, "", text);
                self.replan_for_commit();
                self.committed(from, commit.request, version);
            }
            Err(_) if from != self.settings.local => {}
            Err(Unmade::TooLate) => self.send(Body::Commit(commit)),
            Err(Unmade::Closed) => self.commit_refused(commit.request, None),
            Err(Unmade::Refused(why)) => self.commit_refused(commit.request, Some(why)),
        }
    }

    fn make(&mut self, commit: &Commit, origin: &str) -> Result<LogEntry, Unmade> {
        if !self.eras {
            return match self.quorate {
                true => self.replica.commit(commit, origin).map_err(Unmade::Refused),
                false => Err(Unmade::Closed),
            };
        }
        if !self.protocol.takes_entries() {
            let over = self.protocol.closed().is_none() || !self.is_in_step();
            return Err(if over { Unmade::TooLate } else { Unmade::Closed });
        }
        if !commit.merge && !commit.chain.is_empty() && commit.chain[..] != self.replica.chain().0 {
            // Made from a commit that was not kept, whose version another one has now.
            let base =
                Version { admin_epoch: commit.admin_epoch, epoch: commit.epoch, num_updates: 0 };
            let current = self.replica.version().configuration();
            return Err(Unmade::Refused(CommitError::Stale { base, current }));
        }
        self.replica.commit(commit, origin).map_err(Unmade::Refused)
    }

    pub(super) fn deliver_stored(&mut self, from: NodeId, stored: &Stored) {
        if !stored.trouble.is_empty() {
            self.diskless.insert(from);
            self.disk_troubles.insert(from, stored.trouble.clone());
            if !self.protocol.can_do_without(&self.diskless) {
                self.give_up_waiting(true);
            }
            return;
        }
        self.diskless.remove(&from);
        self.disk_troubles.remove(&from);
        self.deliver_promise(from, &stored.away);
        let index = Index(stored.admin_epoch, stored.epoch);
        let known = self.stored.entry(from).or_default();
        *known = version_at(index).max(*known);
        self.protocol.stored(from, ring_from_wire(stored.era.as_ref()), index);
        self.check_durable();
    }

    // --- clients ------------------------------------------------------------------------------------

    pub(super) fn commit_allowed(&self) -> Result<(), String> {
        if let Some(error) = &self.storage_error {
            return Err(format!("the disk of this node cannot be written: {error}"));
        }
        if !self.is_in_step() {
            return Err("this node has not joined the cluster yet".into());
        }
        if !self.may_commit() {
            return Err(self.refusal_text(None));
        }
        if self.eras && !self.protocol.can_do_without(&self.diskless) {
            return Err(
                "too few nodes can write to their disks; 'crm status' shows which cannot, and why"
                    .into(),
            );
        }
        Ok(())
    }

    /// Why the view may not commit although it has quorum.
    pub(super) fn commit_trouble(&self) -> Option<String> {
        let names = |nodes: BTreeSet<NodeId>| {
            nodes.iter().map(|n| self.name_of(*n)).collect::<Vec<_>>().join(", ")
        };
        if !self.eras || !self.quorate || !self.is_in_step() {
            return None;
        }
        Some(match self.protocol.closed()? {
            Closed::NoView => return None,
            Closed::Unsure(nodes) => {
                let (names, command) = (names(nodes.clone()), self.clearstate(&nodes));
                Trouble::MayHaveCommits.text(&[&names, &command])
            }
            Closed::Unknown(nodes) if nodes.is_empty() => Trouble::LostCopies.text(&[]),
            Closed::Unknown(nodes) => {
                let (names, command) = (names(nodes.clone()), self.clearstate(&nodes));
                Trouble::LostCopy.text(&[&names, &names, &command])
            }
        })
    }

    /// The commands by which an operator says that the cluster is to go on without these nodes.
    pub(super) fn clearstate(&self, nodes: &BTreeSet<NodeId>) -> String {
        let command = |node: &NodeId| format!("'crm node clearstate {}'", self.name_of(*node));
        nodes.iter().map(command).collect::<Vec<_>>().join(" and ")
    }

    pub(super) fn refusal_text(&self, refusal: Option<CommitError>) -> String {
        match refusal {
            Some(error) => error.to_string(),
            None => self.commit_trouble().unwrap_or_else(|| {
                "this partition has no quorum, so nothing can be committed here: bring nodes back, or connect to \
                 the other side"
                    .into()
            }),
        }
    }

    /// A commit of a local client has been made.
    fn committed(&mut self, from: NodeId, request: u64, version: Version) {
        if from != self.settings.local {
            return;
        }
        if let Some(Waiting::Commit { id, remake, until, .. }) = self.waiting.remove(&request) {
            let attribute = matches!(remake, Remake::Attribute(_));
            let link = (version, self.replica.chain());
            self.waiting.insert(request, Waiting::Durable { id, link, attribute, until });
            self.check_durable();
        }
    }

    /// Answers the clients whose commits are on enough disks, and those whose commits have yielded to others.
    pub(super) fn check_durable(&mut self) {
        let Some(safe) = self.durable_version() else { return };
        let mut mark = self.replica.mark();
        if let Some(link) = self.replica.links().iter().find(|l| l.0 <= safe).filter(|_| self.eras)
        {
            if std::mem::replace(&mut mark.acknowledged, head(*link)) != head(*link) {
                self.note_acknowledged();
            }
            self.replica.set_mark(mark);
        }
        let done: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, w)| matches!(w, Waiting::Durable { link, .. } if link.0 <= safe))
            .map(|(&request, _)| request)
            .collect();
        for request in done {
            let Some(Waiting::Durable { id, link, attribute, .. }) = self.waiting.remove(&request)
            else {
                continue;
            };
            if !self.replica.has(link) {
                let text = "the change was not kept: this node was cut off before it was replicated. Repeat the \
                        change";
                self.refuse(id, Refusal::NotNow, text.into());
            } else if attribute {
                self.reply(id, Reply::Done);
            } else {
                self.reply(id, Reply::Committed(link.0));
            }
        }
    }

    /// Up to here commits are on enough disks.
    fn durable_version(&self) -> Option<Version> {
        if self.eras {
            return self.protocol.acknowledged().map(version_at);
        }
        // As the version before did: a majority of the node list, or every member of a smaller view.
        let view = self.view.as_ref()?;
        let majority = self.settings.nodes.len() / 2 + 1;
        let uniform = usize::try_from(view.expected_votes) == Ok(self.settings.nodes.len());
        let needed = if uniform { majority.min(view.members.len()) } else { view.members.len() };
        let mut disks: Vec<Version> =
            view.members.iter().filter_map(|m| self.stored.get(m).copied()).collect();
        disks.sort_unstable_by(|a, b| b.cmp(a));
        disks.get(needed.checked_sub(1)?).copied()
    }

    /// Clients get an answer in time, also where there is none to the question. `hopeless`: too few disks work.
    pub(super) fn give_up_waiting(&mut self, hopeless: bool) {
        let now = self.now.mono;
        let is_made = |w: &Waiting| matches!(w, Waiting::Durable { .. });
        let late: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, w)| {
                deadline(w).is_some_and(|until| until <= now) || (hopeless && is_made(w))
            })
            .map(|(&request, _)| request)
            .collect();
        for request in late {
            let (id, text) = match self.waiting.remove(&request) {
                Some(Waiting::Commit { id, .. }) => {
                    (id, "the cluster has not accepted the change in time; it may still do so")
                }
                Some(Waiting::Durable { id, .. }) => (
                    id,
                    "the change was made here, but too few disks have confirmed it: it is not known whether it will be \
                     kept",
                ),
                _ => continue,
            };
            let text = format!("{text}. Check 'crm configure show' before you repeat it");
            self.refuse(id, Refusal::Unknown, text);
        }
    }

    pub(super) fn commits_wake_at(&self) -> Option<Duration> {
        let silence = self.storage_asked.map(|since| since + STORAGE_PATIENCE);
        let clients = self.waiting.values().filter_map(deadline).min();
        [
            silence.filter(|_| self.storage_error.is_none()),
            self.storage_retry,
            self.mark_due,
            clients,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    // --- the disk -------------------------------------------------------------------------------------

    /// Has something written. A disk in trouble is not given more: once it works, it gets everything.
    fn write(&mut self, effect: Effect) {
        if self.storage_error.is_none() {
            self.storage_asked.get_or_insert(self.now.mono);
            self.out.push(effect);
        }
    }

    /// The local disk has taken what it was given, or has failed.
    pub(super) fn on_stored(&mut self, result: Result<Durable, String>) {
        match result {
            Ok(durable) => {
                let newest = (self.replica.mark().era, self.replica.version().configuration());
                let behind = (durable.era, durable.version) != newest;
                self.storage_asked = behind.then_some(self.now.mono);
                self.storage_retry = None;
                self.tickets.stored = durable.ticket_stamp;
                if self.storage_error.take().is_some() && behind {
                    self.write(Effect::Snapshot);
                }
                self.send(Body::Stored(Stored {
                    admin_epoch: durable.version.admin_epoch,
                    epoch: durable.version.epoch,
                    era: Some(ring_to_wire(durable.era)),
                    trouble: String::new(),
                    away: durable.away.iter().map(|n| n.0).collect(),
                }));
            }
            Err(error) => {
                self.storage_asked = None;
                self.storage_retry = Some(self.now.mono + STORAGE_RETRY);
                self.disk_fails(error);
            }
        }
    }

    fn disk_fails(&mut self, error: String) {
        let text = format!("the disk cannot be written: {error}");
        let node = self.name_of(self.settings.local);
        self.tell("commit", &node, "", text, true);
        let trouble = error.clone();
        self.storage_error = Some(error);
        self.send(Body::Stored(Stored { trouble, ..Stored::default() }));
    }

    /// Notices a disk that does not answer. One that refused is tried again, with everything.
    pub(super) fn watch_disk(&mut self) {
        self.record_acknowledged();
        let now = self.now.mono;
        let silent = self.storage_asked.is_some_and(|since| now >= since + STORAGE_PATIENCE);
        if silent && self.storage_error.is_none() {
            // Nothing more is given to it before it answers.
            let seconds = STORAGE_PATIENCE.as_secs();
            self.disk_fails(format!("it has not answered for {seconds} s"));
        }
        if self.storage_retry.is_some_and(|at| now >= at) {
            self.storage_retry = Some(now + STORAGE_RETRY);
            // What it was given last may still wait.
            if self.storage_asked.replace(now).is_none() {
                self.out.push(Effect::Snapshot);
            }
        }
    }
}

fn deadline(waiting: &Waiting) -> Option<Duration> {
    match waiting {
        Waiting::Commit { until, .. } | Waiting::Durable { until, .. } => Some(*until),
        _ => None,
    }
}
