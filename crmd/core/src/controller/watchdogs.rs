//! Who has a watchdog armed, and what the cluster makes of it.
//!
//! `stonith-watchdog-timeout` says that a lost node counts as reset after a time, because its watchdog does
//! that. As soon as it is set every daemon has its guardian arm the watchdog, and tells the others by a
//! private attribute. `have-watchdog` is true when every node has one.
//!
//! A member that has to be fenced and that no device can fence is told so by the order to wait for its watchdog: it
//! lets its watchdog end it.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::devices::Devices;
use crm_core::scalar::milliseconds;
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, FenceOutcome};

use super::devices::WATCHDOG;
use super::membership::Phase;
use super::status::{self, property, property_is_on};
use super::{Controller, Watchdog, private_attributes};

/// The attribute: the time-out of the node's watchdog in seconds, 0 if it has none that works.
const ARMED: &str = "#watchdog";
/// Another one: the node ends by its watchdog when it hears that this is wanted.
const OBEYS: &str = "#watchdog-obeys";
/// How long a node that has joined may say nothing of its watchdog before it counts as one without.
const PATIENCE: Duration = Duration::from_secs(10);

/// What the guardian has to know to feed the watchdog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// This node is in a partition with quorum.
    pub quorate: bool,
    /// The cluster relies on watchdogs: this one has to be armed.
    pub guarded: bool,
    /// Another partition may fence this node in spite of its quorum.
    pub contested: bool,
}

impl Health {
    /// Whether quorum entitles this node to feed its watchdog. A node that is fenced through sbd disks must not rely on
    /// a quorum that the other side can have, too: unable to read the disks, it would miss the message.
    pub fn permits_feeding(self, has_sbd_disks: bool) -> bool {
        self.quorate && !(has_sbd_disks && self.contested)
    }

    /// Whether the watchdog has to be armed now. A node that has never been able to read its sbd disks needs one as
    /// well, as soon as it can be given resources.
    pub fn needs_watchdog(self, has_sbd_disks: bool) -> bool {
        self.guarded || (has_sbd_disks && self.permits_feeding(true))
    }
}

/// What this member knows of watchdogs.
#[derive(Debug, Default)]
pub(super) struct Watchdogs {
    own: Watchdog,
    /// What was told to the others last, and in which ring.
    told: Option<(RingId, String)>,
    /// Since when a member has said nothing.
    silent_since: Option<Duration>,
    /// Nodes that are away and had one when they went: that stays true whatever is known of those that are here.
    went_with_one: BTreeSet<NodeId>,
    /// The longest time-out that any node has had.
    longest: Duration,
    /// This node is to end by its watchdog.
    is_condemned: bool,
}

impl Controller {
    /// What the guardian is told, each second and whenever it changes.
    pub fn health(&self) -> Health {
        // Who takes no part is fenced as if it had no quorum.
        let takes_part = !matches!(self.phase, Phase::Refused) && !self.watchdogs.is_condemned;
        let quorate = takes_part && self.view.as_ref().is_some_and(|view| view.quorate);
        let guarded = quorate && self.is_in_step() && self.wants_watchdogs();
        Health { quorate, guarded, contested: self.may_be_fenced() }
    }

    /// How long this node is away, if it has announced that it will be back.
    pub fn back_within(&self) -> Option<Duration> {
        self.restart.within
    }

    /// The guardian has said how the watchdog is.
    pub(super) fn on_watchdog(&mut self, watchdog: Watchdog) {
        if !watchdog.trouble.is_empty() && watchdog.trouble != self.watchdogs.own.trouble {
            let node = self.name_of(self.settings.local);
            let text = format!("{node} cannot rely on its watchdog: {}", watchdog.trouble);
            self.tell("fencing", &node, "", text, true);
        }
        self.watchdogs.own = watchdog;
    }

    fn wants_watchdogs(&self) -> bool {
        self.configured_wait().is_some()
    }

    /// Whether a node that no device can fence ends by its own watchdog.
    pub fn relies_on_watchdogs(&self) -> bool {
        self.wants_watchdogs() && property_is_on(self.replica.cib(), "have-watchdog", false)
    }

    /// `stonith-watchdog-timeout`; zero if the cluster is to find it by itself, none if it is off, or if
    /// nobody is reset by it: each of two nodes has quorum alone.
    fn configured_wait(&self) -> Option<Duration> {
        self.written_wait().filter(|_| !self.is_two_node())
    }

    /// Whether watchdogs are the only way to fence a node.
    pub(super) fn has_only_watchdogs(&self) -> bool {
        let devices = || Devices::new(self.replica.cib(), self.moment());
        self.wants_watchdogs() && devices().iter().all(|device| device.kind().ends_with(WATCHDOG))
    }

    fn written_wait(&self) -> Option<Duration> {
        let cib = self.replica.cib();
        let text = property(cib, "stonith-watchdog-timeout")?.trim();
        if !property_is_on(cib, "stonith-enabled", true) {
            return None;
        }
        if text.starts_with('-') {
            return Some(Duration::ZERO);
        }
        milliseconds(text).map(Duration::from_millis).filter(|time| !time.is_zero())
    }

    /// Remembers the time-outs of all watchdogs. What a node has said of its own goes with the node, and whoever
    /// coordinates then has to know it.
    pub(super) fn note_watchdogs(&mut self) {
        let cib = self.replica.cib();
        let nodes = self.settings.nodes.keys();
        let seconds = nodes.filter_map(|&node| said(cib, node, ARMED)?.parse().ok());
        let longest = Duration::from_secs(seconds.max().unwrap_or_default());
        let own = self.watchdogs.own.armed.unwrap_or_default();
        self.watchdogs.longest = self.watchdogs.longest.max(longest).max(own);
    }

    /// How long after its loss, or after it was told to end, a node counts as reset by its own watchdog; none: it
    /// never does. Twice the longest time-out is the least that is safe.
    pub(super) fn watchdog_wait(&self, target: &str) -> Option<Duration> {
        // With `no-quorum-policy=ignore` a minority fences, too, but the majority keeps feeding its watchdogs.
        let configured = self.configured_wait().filter(|_| self.quorate)?;
        let cib = self.replica.cib();
        let all = property_is_on(cib, "have-watchdog", false);
        let node = self.node_named(target)?;
        // Who is still in the ring has quorum, and lives on unless it knows what the order means.
        let ends = !self.is_member(node) || said(cib, node, OBEYS).is_some();
        let wait = configured.max(2 * self.watchdogs.longest);
        // Nothing is known of a time-out: nobody can say that it is over.
        (all && ends && !self.watchdogs.longest.is_zero()).then_some(wait)
    }

    /// Whether a node is in the ring.
    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.view.as_ref().is_some_and(|view| view.members.contains(&node))
    }

    /// All have heard the order to wait for the watchdog of this node: it gets no more time.
    pub(super) fn end_by_watchdog(&mut self, job: u64) {
        self.watchdogs.is_condemned = true;
        let node = self.name_of(self.settings.local);
        let message = format!("{node} has to be fenced, and is reset by its own watchdog");
        self.tell("fencing", &node, WATCHDOG, message.clone(), true);
        // Only who has said this is believed to have heard it.
        let device = WATCHDOG.to_string();
        self.send(Body::FenceOutcome(FenceOutcome { job, device, message, ..Default::default() }));
    }

    /// Tells the others how the watchdog of this node is, if they do not know it.
    pub(super) fn tell_watchdog(&mut self) {
        let Watchdog { armed, trouble } = &self.watchdogs.own;
        let silent = armed.is_none() && trouble.is_empty();
        let value = armed.map_or(0, |timeout| timeout.as_secs()).to_string();
        let node = self.settings.local;
        if silent || !self.is_in_step() || !self.quorate || !self.is_known() {
            return;
        }
        let cib = self.replica.cib();
        let wanted = [(ARMED, value.clone()), (OBEYS, "1".to_string())];
        let unknown =
            |(name, value): &(&str, String)| said(cib, node, name).as_ref() != Some(value);
        let news: Vec<(&str, String)> = wanted.into_iter().filter(unknown).collect();
        if news.is_empty() {
            self.watchdogs.told = None;
            return;
        }
        let telling = Some((self.ring(), value));
        if self.watchdogs.told == telling {
            return;
        }
        self.watchdogs.told = telling;
        for (name, value) in news {
            self.send(Body::Attribute(AttributeChange {
                node: self.name_of(node),
                name: name.into(),
                value: Some(value),
                private: true,
                ..AttributeChange::default()
            }));
        }
    }

    /// Whether every node has an armed watchdog. Of nodes that are not here the last that was known holds:
    /// it is for them that somebody asks.
    pub(super) fn have_watchdog(&mut self) -> bool {
        self.note_watchdogs();
        let cib = self.replica.cib();
        let was = property_is_on(cib, "have-watchdog", false);
        let is_here = |node: &NodeId| self.view.as_ref().is_some_and(|v| v.members.contains(node));
        let (here, away): (BTreeSet<NodeId>, BTreeSet<NodeId>) =
            self.settings.nodes.keys().partition(|n| is_here(n));
        match was {
            true => self.watchdogs.went_with_one.clone_from(&away),
            false => self.watchdogs.went_with_one.retain(|node| away.contains(node)),
        }
        let said: Vec<Option<u64>> =
            here.into_iter().map(|node| said(cib, node, ARMED)?.parse().ok()).collect();
        if said.contains(&None) {
            let since = *self.watchdogs.silent_since.get_or_insert(self.now.mono);
            return was && !said.contains(&Some(0)) && self.now.mono < since + PATIENCE;
        }
        self.watchdogs.silent_since = None;
        !said.contains(&Some(0)) && away.is_subset(&self.watchdogs.went_with_one)
    }

    /// What the status says of watchdogs that the cluster relies on and does not have.
    pub(super) fn watchdog_troubles(&self) -> Vec<String> {
        let mut troubles = Vec::new();
        let own = &self.watchdogs.own.trouble;
        if !own.is_empty() {
            troubles.push(Trouble::OwnWatchdog.text(&[own]));
        }
        if self.is_two_node() && self.written_wait().is_some() {
            troubles.push(Trouble::IdleWatchdogs.text(&[]));
        }
        if !self.wants_watchdogs() {
            return troubles;
        }
        let cib = self.replica.cib();
        let others = self.settings.nodes.iter().filter(|(node, _)| **node != self.settings.local);
        let broken = others.filter(|(node, _)| said(cib, **node, ARMED).as_deref() == Some("0"));
        for (_, name) in broken {
            troubles.push(Trouble::NoWatchdog.text(&[name, name]));
        }
        troubles
    }
}

/// What a node has said of its watchdog.
fn said(cib: &Element, node: NodeId, name: &str) -> Option<String> {
    let value = private_attributes::value(status::node_state(cib, node)?, name)?;
    Some(value.to_string()).filter(|value| !value.is_empty())
}
