//! The controller: the state machine that makes all decisions of one daemon.
//!
//! It takes an [`Input`] and the time, and returns [`Effect`]s. It has no I/O, clock or randomness.
//!
//! The work is done by components, one per folder, whose fields are private to that folder. A component reads shared
//! facts from the `Context`, and puts effects and typed `Event`s into the `Outbox`. [`Controller`] owns the components
//! and only routes: `routing` has inputs, messages and events, and `view_change` the steps of a view change.
//!
//! It upholds these invariants of docs/design/invariants.md:
//!
//! - C3: synchronized members that have applied the same messages have equal documents.
//! - D1: only the coordinator of the current ring gives orders, and orders from another ring are ignored.
//! - R2: a start is ordered only by a plan that was made after the fencing it needs was confirmed.

// Components whose state all components may read.
mod authority;
pub(crate) mod cib;
mod membership;
mod roster;

// Components that work on that state.
mod addresses;
mod attributes;
mod changes;
mod commits;
mod continuation;
mod coordinator;
mod execution;
pub(crate) mod facts;
mod fencing;
mod housekeeping;
mod leases;
mod lifecycle;
mod lineage;
mod node_troubles;
mod observations;
mod operations;
mod reconfiguration;
mod remotes;
mod requests;
mod saved_status;
mod secrets;
mod serving;
mod start_state;
mod suspicions;
mod takeover;
mod tickets;
mod unserved;
mod watchdogs;

// What connects them.
mod alerts;
mod context;
mod effects;
mod events;
mod outbox;
mod receipts;
mod recorder;
mod report;
mod routing;
mod view_change;
pub mod wire;

#[cfg(test)]
pub mod hooks;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::proto::QuorumDevice;
use crm_lrm::secrets::Secret;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::NodeId;
use crm_messaging::quorum::QuorumConfig;

pub use cib::{configuration, replica};
pub use crm_remote::link as remote;
pub use effects::{
    AlertNews, Durable, Effect, FenceTask, FenceVerdict, Input, LastRun, Listing, Now, Planned,
    PowerQuery, Refusal, Reply, Request, RequestId, Saved, Series, Service, Watchdog,
};
pub use fencing::stored::Reason as RefusalReason;
pub use fencing::watchdog_wait;
pub use fencing::{FenceState, not_reset};
pub use observations::Observations;
pub use requests::{command_limit, topic_of};
pub use roster::Settings;
pub use start_state::StartState;
pub use suspicions::Sighting;
pub use watchdogs::Health;

use context::Context;
use outbox::Outbox;
use replica::Replica;

/// The state machine.
///
/// It has one field for each component, and no state of its own.
#[derive(Clone, Debug)]
pub struct Controller {
    context: Context,
    out: Outbox,
    addresses: addresses::Addresses,
    attributes: attributes::Attributes,
    commits: commits::Commits,
    coordination: coordinator::Coordination,
    execution: execution::Execution,
    fencing: fencing::Fencing,
    waiting_migrations: execution::migrations::HeldMigrations,
    housekeeping: housekeeping::Housekeeping,
    leases: leases::Leases,
    lifecycle: lifecycle::Lifecycle,
    node_troubles: node_troubles::NodeTroubles,
    observations: Observations,
    notices: report::Notices,
    reconfiguration: reconfiguration::Reconfiguration,
    remotes: remotes::Remotes,
    requests: requests::Requests,
    saved_status: saved_status::SavedStatus,
    secrets: secrets::Secrets,
    serving: serving::Serving,
    start_state: start_state::Pending,
    suspicions: suspicions::Suspicions,
    takeover: takeover::TakeoverRule,
    tickets: tickets::Tickets,
    unserved: unserved::Unserved,
    watchdogs: watchdogs::Watchdogs,
}

impl Controller {
    /// A controller with the replica that was on disk, before its first view.
    pub fn new(settings: Settings, replica: Replica) -> Controller {
        Controller {
            coordination: coordinator::Coordination::new(settings.last_input),
            fencing: fencing::Fencing::new(&settings.incarnation),
            context: Context::new(settings, replica),
            out: Outbox::default(),
            addresses: Default::default(),
            attributes: Default::default(),
            commits: Default::default(),
            execution: Default::default(),
            waiting_migrations: Default::default(),
            housekeeping: Default::default(),
            leases: Default::default(),
            lifecycle: Default::default(),
            node_troubles: Default::default(),
            observations: Default::default(),
            notices: Default::default(),
            reconfiguration: Default::default(),
            remotes: Default::default(),
            requests: Default::default(),
            saved_status: Default::default(),
            secrets: Default::default(),
            serving: Default::default(),
            start_state: Default::default(),
            suspicions: Default::default(),
            takeover: Default::default(),
            tickets: Default::default(),
            unserved: Default::default(),
            watchdogs: Default::default(),
        }
    }

    /// Adds a node list that this node has accepted and that is not in effect yet.
    #[must_use]
    pub fn with_next_nodes(mut self, conf: &ClusterConf) -> Controller {
        self.reconfiguration.adopt(&mut self.context.lists(), Listing::of(conf), &mut self.out);
        self.reconfiguration.pass_to_ring(&self.context, &mut self.out);
        self
    }

    /// Whether this node would stop a resource by itself, as after a loss of quorum.
    #[cfg(test)]
    pub(crate) fn runs(&self, resource: &str) -> bool {
        self.execution.running().contains_key(resource)
    }

    /// The resources that have secrets.
    #[cfg(test)]
    pub(crate) fn owners_of_secrets(&self) -> Vec<String> {
        let existing = self.secrets.to_wire().into_iter().filter(|secret| secret.value.is_some());
        existing.map(|secret| secret.resource).collect()
    }

    /// Adds the secrets that are on this node's disk.
    #[must_use]
    pub fn with_secrets(mut self, secrets: Vec<Secret>) -> Controller {
        self.secrets.restore(&secrets);
        self
    }

    /// Adds what an earlier daemon has kept with [`Effect::KeepFenceState`].
    #[must_use]
    pub fn with_fence_state(mut self, state: FenceState) -> Controller {
        self.suspicions.restore(state.refusals.clone());
        self.fencing.restore(state);
        self
    }

    /// Adds the resources that an earlier daemon has left running since the machine booted.
    #[must_use]
    pub fn with_running(mut self, running: BTreeMap<String, Service>) -> Controller {
        self.execution.inherit(running);
        self
    }

    /// Adds the files that the previous daemon saved, which `read` returns by name. Call it after
    /// [`Controller::with_running`].
    #[must_use]
    pub fn with_saved(mut self, read: impl Fn(&str) -> Option<Saved>) -> Controller {
        let status = read(saved_status::FILE);
        self.saved_status.restore(&mut self.context.status(), status.as_ref(), &self.execution);

        let announced_restart = status.as_ref().and_then(saved_status::announced_restart);
        self.serving.set_announced_restart(announced_restart);

        let stop_rules = read(crate::stops::FILE);
        self.leases.restore_stop_rules(stop_rules.as_ref(), &self.execution);
        self
    }

    /// Sets the time within which a daemon that has inherited running resources must gain quorum.
    #[must_use]
    pub fn with_lease(mut self, left: Duration) -> Controller {
        self.leases.inherit(left, &self.execution);
        self
    }

    /// Adds a permanent warning for each protection that cluster.conf asks for and this daemon does not provide.
    #[must_use]
    pub fn with_unprotected(mut self, unprotected: Vec<String>) -> Controller {
        self.notices.unprotected = unprotected;
        self
    }

    /// Sets whether this node has neither a ledger nor running resources. It then knows of no run of any resource, until a
    /// member sends a ledger.
    #[must_use]
    pub fn with_new_ledger(mut self, is_new: bool) -> Controller {
        if is_new {
            self.observations.begin_ledger();
        }
        self
    }

    /// Sets the state in which this node joins.
    #[must_use]
    pub fn with_start_state(mut self, state: Option<StartState>) -> Controller {
        self.start_state = start_state::Pending::new(state);
        self
    }

    /// Handles one input, and returns the effects in the order in which they must be performed.
    pub fn handle(&mut self, now: Now, input: Input) -> Vec<Effect> {
        self.handle_all(now, [input])
    }

    /// Handles inputs that arrived together, and evaluates their consequences once.
    pub fn handle_all(&mut self, now: Now, inputs: impl IntoIterator<Item = Input>) -> Vec<Effect> {
        self.context.now = now;
        for input in inputs {
            self.route_input(input);
        }

        self.begin_local();
        self.advance();
        self.step(|this| this.start_state.run(&this.context, &mut this.out));

        self.out.take_effects()
    }

    /// The offset with which date rules are evaluated; see [`Input::UtcOffset`].
    pub fn utc_offset_s(&self) -> i32 {
        self.context.utc_offset_s
    }

    /// When [`Input::Tick`] is needed, unless another input comes first.
    pub fn wake_at(&self) -> Option<Duration> {
        let cx = &self.context;
        let readers_wait_until = self.commits.readers_wait_until(cx);

        let timers = [
            cx.membership.wake_at(),
            cx.cib.wake_at(),
            self.attributes.wake_at(cx),
            self.commits.wake_at(),
            self.coordination.wake_at(),
            self.fencing.wake_at(),
            self.housekeeping.wake_at(cx, || self.is_idle()),
            self.leases.wake_at(),
            self.lifecycle.wake_at(cx),
            self.remotes.wake_at(),
            self.requests.wake_at(cx, readers_wait_until),
            self.saved_status.wake_at(),
            self.serving.wake_at(cx),
            self.suspicions.wake_at(),
            self.tickets.wake_at(),
            self.secrets.wake_at(),
            self.unserved.wake_at(cx),
        ];
        timers.into_iter().flatten().min()
    }

    /// Notifies the controller that the ring is about to count votes by this cluster.conf.
    pub fn follow_conf(&mut self, conf: &ClusterConf) {
        self.context.roster.follow_conf(conf.clone());
    }

    /// Records the new state of this node's quorum device.
    pub fn set_quorum_device(&mut self, device: QuorumDevice) {
        self.notices.quorum_device = Some(device);
    }

    /// Records the failure timeout of an engine that does not follow cluster.conf.
    pub fn set_external_timeout(&mut self, timeout: Option<Duration>) {
        self.notices.external_timeout = timeout;
    }

    /// Records, before a view, whether all ring links of this node have lost their carrier.
    pub fn set_unplugged(&mut self, is_unplugged: bool) {
        self.notices.is_unplugged = is_unplugged;
    }

    /// The number of this node.
    pub fn local_id(&self) -> NodeId {
        self.context.local()
    }

    /// The name of this node.
    pub fn local_name(&self) -> String {
        self.context.local_name()
    }

    /// The replicated document.
    pub fn replica(&self) -> &Replica {
        self.context.replica()
    }

    /// Whether this member is synchronized with the other members of its view.
    pub fn is_in_sync(&self) -> bool {
        self.context.is_in_sync()
    }

    /// The coordinator (DC), as far as this member knows.
    pub fn coordinator(&self) -> Option<NodeId> {
        self.context.membership.coordinator()
    }

    /// The name of the coordinator; empty if there is none.
    pub fn coordinator_name(&self) -> String {
        self.coordinator().map(|node| self.context.name_of(node)).unwrap_or_default()
    }

    /// The quorum settings with which this daemon starts its ring.
    pub fn initial_quorum(&self) -> QuorumConfig {
        self.context.initial_quorum()
    }

    /// What the supervisor needs to know to feed the watchdog.
    pub fn health(&self) -> Health {
        let is_fence_target = self.fencing.targets_this_node(&self.context);
        self.watchdogs.health(&self.context, &self.execution, is_fence_target)
    }

    /// Like [`Controller::health`], for an engine that can withhold a view. While it does, this node has lost a peer.
    /// That peer may be fencing this node if the cluster has two nodes or ignores quorum.
    pub fn health_with(&self, is_view_withheld: bool) -> Health {
        let health = self.health();
        let peer_may_fence = is_view_withheld
            && health.quorate
            && (self.context.is_two_node() || self.context.ignores_quorum());

        Health { contested: health.contested || peer_may_fence, ..health }
    }

    /// Whether a node that no device can fence is reset by its own watchdog.
    pub fn relies_on_watchdogs(&self) -> bool {
        watchdogs::are_relied_on(&self.context)
    }

    /// The nodes that no sbd device can fence, because they do not watch their slot.
    pub fn nodes_ignoring_sbd(&self) -> Vec<String> {
        let nodes = self.context.nodes().values();
        nodes.filter(|name| self.watchdogs.ignores_sbd(&self.context, name)).cloned().collect()
    }

    /// If this daemon is restarting, the time within which it has announced that it will return.
    pub fn back_within(&self) -> Option<Duration> {
        self.lifecycle.restart_timeout()
    }

    /// The fence devices that this node may run.
    pub fn devices_here(&self) -> Vec<crm_lrm::FenceDevice> {
        fencing::local_devices(&self.context)
    }

    /// What the fence devices have last answered about the power of the other members.
    pub fn sightings(&self) -> Vec<Sighting> {
        self.suspicions.sightings(&self.context)
    }

    /// The fence devices that may control another machine than their target, as pairs of device ID and target name.
    pub fn refused_devices(&self) -> Vec<(String, String)> {
        let of_nodes = self.context.nodes().iter().flat_map(|(node, name)| {
            self.suspicions.refused_devices(&self.context, *node).map(|id| (id, name.clone()))
        });
        of_nodes.collect()
    }

    /// The fence devices that have confirmed a fencing which their target has survived, as pairs of the same form.
    pub fn disproved_devices(&self) -> Vec<(String, String)> {
        self.fencing.disproved_devices(&self.context)
    }

    /// Whether this member coordinates.
    pub fn is_coordinator(&self) -> bool {
        self.context.is_coordinator()
    }

    /// What the members' observers have found.
    pub fn observations(&self) -> &Observations {
        &self.observations
    }

    /// The fencing levels of every node, in the order in which they are tried.
    pub fn fencing_levels(&self) -> BTreeMap<String, Vec<Vec<String>>> {
        fencing::levels(&self.context)
    }
}
