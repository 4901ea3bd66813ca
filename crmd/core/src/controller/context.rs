//! The facts that all components may read.
//!
//! Components get `&Context`, so they cannot change it. Those that apply ordered messages get a [`StatusWriter`], which
//! adds write access to the CIB's status section and nothing else. Reconfiguration gets a [`ListWriter`]. Only
//! the router holds `&mut Context`.
//!
//! A *node* is any machine in the node list, and a *member* is a node in the current *view*, which is the membership
//! that the ring has agreed on. Remote and guest nodes are never members. Their orders go through a *holder*, the
//! member that has the connection.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status;
use crm_core::model::status::remote_state::{self, RemoteState};
use crm_core::model::status::{Standing, StatusMut};
use crm_core::rules::Moment;
use crm_messaging::group::{NodeId, RingId, View};
use crm_messaging::proto::peer::Ring;
use crm_messaging::totem::Timing;

use super::authority::Authority;
use super::cib::calls::Host;
use super::cib::replica::Replica;
use super::cib::{self, Cib};
use super::membership::{self, Membership};
use super::outbox::Outbox;
use super::roster::Roster;
use super::wire::{ring_from_wire, ring_to_wire};
use super::{LastRun, Now, Settings};
use crate::replication::Mark;

/// The time, and the four components that own shared facts.
#[derive(Clone, Debug)]
pub struct Context {
    pub now: Now,
    /// Seconds east of UTC.
    pub utc_offset_s: i32,
    /// The node list, and the settings of this daemon.
    pub roster: Roster,
    /// The view, and whether its members are synchronized.
    pub membership: Membership,
    /// The replicated document, and which commits are durable.
    pub cib: Cib,
    /// What this partition may do.
    pub authority: Authority,
}

impl Context {
    /// The context with the replica that was on disk, before the first view.
    pub fn new(settings: Settings, mut replica: Replica) -> Context {
        // After an announced restart, this node must not count as the last member: the peer may have returned and
        // committed changes that this disk has not stored.
        if settings.last_run == LastRun::Restarting {
            replica.set_mark(Mark { alone: false, ..replica.mark() });
        }

        let roster = Roster::new(settings);
        let cib = Cib::new(&roster, replica);
        let authority = Authority::new(roster.settings(), cib.replica().cib());

        Context {
            now: Now::default(),
            utc_offset_s: roster.settings().utc_offset_s,
            roster,
            membership: Membership::default(),
            cib,
            authority,
        }
    }

    /// Write access to the status section.
    pub fn status(&mut self) -> StatusWriter<'_> {
        StatusWriter(self)
    }

    /// Write access to the node list.
    pub fn lists(&mut self) -> ListWriter<'_> {
        ListWriter(self)
    }

    /// The membership component, and the facts that it reads.
    pub fn membership_mut(&mut self) -> (&mut Membership, membership::Env<'_>) {
        let env = membership::Env { now: self.now.mono, roster: &self.roster, cib: &self.cib };
        (&mut self.membership, env)
    }

    /// The CIB component, and the facts that it reads.
    pub fn cib_mut(&mut self) -> (&mut Cib, cib::Env<'_>) {
        let env =
            cib::Env { now: self.now.mono, roster: &self.roster, membership: &self.membership };
        (&mut self.cib, env)
    }

    /// The wall clock, for date rules.
    pub fn moment(&self) -> Moment {
        let epoch = i64::try_from(self.now.wall_ms / 1000).unwrap_or(i64::MAX);
        Moment { epoch, offset: self.utc_offset_s }
    }

    pub fn settings(&self) -> &Settings {
        self.roster.settings()
    }

    /// The failure timeout that follows from cluster.conf. An external engine may use another.
    pub fn configured_failure_timeout(&self) -> Duration {
        let conf = &self.settings().conf;
        Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after
    }

    /// The number of this node.
    pub fn local(&self) -> NodeId {
        self.roster.local()
    }

    pub fn local_name(&self) -> String {
        self.name_of(self.local())
    }

    /// Every known node, with its name.
    pub fn nodes(&self) -> &BTreeMap<NodeId, String> {
        &self.settings().nodes
    }

    pub fn name_of(&self, node: NodeId) -> String {
        self.roster.name_of(node)
    }

    /// The node with this name or number.
    pub fn node_named(&self, name: &str) -> Option<NodeId> {
        self.roster.node_named(name)
    }

    /// The name of a member or a remote node.
    pub fn name_of_host(&self, host: &Host) -> String {
        match host {
            Host::Member(node) => self.name_of(*node),
            Host::Remote(name) => name.clone(),
        }
    }

    /// The member with this name or number, or else the remote node that has a state under this name.
    pub fn host_named(&self, name: &str) -> Option<Host> {
        if let Some(node) = self.node_named(name) {
            return Some(Host::Member(node));
        }

        let is_remote = remote_state::find(self.document(), name).is_some();
        is_remote.then(|| Host::Remote(name.into()))
    }

    /// Whether the status or the configuration has a remote or guest node of this name.
    pub fn is_remote_node(&self, name: &str) -> bool {
        self.node_named(name).is_none() && remote_state::is_node(self.document(), name)
    }

    /// The member of the view through which orders reach a remote node.
    pub fn holder_of(&self, state: RemoteState<'_>) -> Option<NodeId> {
        let holder = self.node_named(state.holder()?)?;
        self.is_member(holder).then_some(holder)
    }

    /// Like [`Context::holder_of`], by the remote node's name.
    pub fn holder_of_node(&self, name: &str) -> Option<NodeId> {
        self.holder_of(remote_state::find(self.document(), name)?)
    }

    /// The current view. `None` before the first one.
    pub fn view(&self) -> Option<&View> {
        self.membership.view()
    }

    pub fn ring(&self) -> RingId {
        self.membership.ring()
    }

    /// The current ring, as a field of a message.
    pub fn wire_ring(&self) -> Option<Ring> {
        Some(ring_to_wire(self.ring()))
    }

    /// The members of the view, including excluded ones.
    pub fn members(&self) -> &BTreeSet<NodeId> {
        self.membership.members()
    }

    pub fn is_member(&self, node: NodeId) -> bool {
        self.members().contains(&node)
    }

    /// Whether the node with this name is in the view.
    pub fn is_member_named(&self, name: &str) -> bool {
        self.node_named(name).is_some_and(|node| self.is_member(node))
    }

    /// Whether this member is synchronized with the other members of its view.
    pub fn is_in_sync(&self) -> bool {
        self.membership.is_in_sync()
    }

    /// Whether the view in which this member last synchronized has quorum.
    pub fn has_quorum(&self) -> bool {
        self.membership.has_quorum()
    }

    pub fn is_coordinator(&self) -> bool {
        self.membership.coordinator() == Some(self.local())
    }

    /// Whether a message comes from the coordinator of the current ring. Invariant D1 allows only one coordinator at a
    /// time, so orders from another node or ring are ignored.
    pub fn is_from_coordinator(&self, from: NodeId, ring: Option<&Ring>) -> bool {
        self.membership.coordinator() == Some(from) && ring_from_wire(ring) == self.ring()
    }

    pub fn replica(&self) -> &Replica {
        self.cib.replica()
    }

    /// The CIB document.
    pub fn document(&self) -> &Element {
        self.replica().cib()
    }

    /// The cluster properties in force.
    pub fn properties(&self) -> Properties<'_> {
        Properties::in_force(self.document())
    }

    /// The state of a node, as the status section records it.
    pub fn standing(&self, node: NodeId) -> Option<Standing> {
        status::standing(self.document(), node)
    }
}

/// The context, with write access to the status section of the CIB.
///
/// All members must write the same status, so it is given only to code that runs at a fixed position in the message
/// order, or before the first view.
#[derive(Debug)]
pub struct StatusWriter<'a>(&'a mut Context);

impl Deref for StatusWriter<'_> {
    type Target = Context;

    fn deref(&self) -> &Context {
        self.0
    }
}

impl StatusWriter<'_> {
    /// Changes the status. Returns whether it differs afterwards; only then does the version advance.
    pub fn update(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) -> bool {
        self.0.cib.update_status(change)
    }

    /// Like [`StatusWriter::update`], but faster, for a change that is known to make a difference.
    pub fn change(&mut self, change: impl FnOnce(&mut StatusMut<'_>)) {
        self.0.cib.change_status(change);
    }

    /// Drops the state of a node without advancing the version.
    pub fn forget_node(&mut self, node: NodeId) {
        self.0.cib.forget_node_state(node);
    }

    /// Writes the durable parts of the status to disk: announced restarts, leases, facts and ticket revocations.
    pub fn persist(&mut self, out: &mut Outbox) {
        self.0.cib.write_mark(self.0.now.mono, out);
    }
}

/// The context, with write access to the node list and to the votes that follow from it.
#[derive(Debug)]
pub struct ListWriter<'a>(&'a mut Context);

impl Deref for ListWriter<'_> {
    type Target = Context;

    fn deref(&self) -> &Context {
        self.0
    }
}

impl ListWriter<'_> {
    pub fn roster_mut(&mut self) -> &mut Roster {
        &mut self.0.roster
    }

    /// Registers the newest node list, which is about to take effect. Commits then need a majority of both lists.
    pub fn add_votes(&mut self) {
        self.0.cib.add_votes(self.0.roster.newest());
    }

    /// Like [`ListWriter::add_votes`], for a list that other members had before this view.
    pub fn catch_up_on_votes(&mut self) {
        self.0.cib.catch_up_on_votes(self.0.roster.newest());
    }

    /// Adopts the votes of the newest list, which took effect while this node was offline.
    pub fn adopt_votes(&mut self) {
        self.0.cib.adopt_votes(self.0.roster.newest());
    }

    /// Puts the newest list into effect. Commits then need a majority of that list only.
    pub fn settle_votes(&mut self) {
        self.0.cib.settle_votes();
    }

    pub fn set_expected_votes(&mut self, votes: u32) {
        self.0.membership.set_expected_votes(votes);
    }

    /// Opens an era, so that commits are possible, if only the previous node list prevented that.
    pub fn retry_era(&mut self, out: &mut Outbox) {
        self.0.cib.retry_era(self.0.now.mono, out);
    }
}
