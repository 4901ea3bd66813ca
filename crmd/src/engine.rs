//! The interface to the group communication engine: membership views, totally ordered messages and quorum.
//!
//! The rest of the daemon uses only [`Engine`] and [`EventStream`]. [`ring`] implements them with our Totem ring, and
//! [`corosync`] with a running Corosync. Every implementation must keep the guarantees of [`crm_messaging::group`]. In particular, it must report gaps, use
//! ring IDs that only increase, and end a quorate view promptly, because commits and leases depend on these.
//! [`corosync_api`] is an optional layer on top of an engine, with the same interface.

pub mod corosync;
pub mod corosync_api;
pub mod ring;

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto::{QuorumDevice, StateReply};
use crm_messaging::config::{ClusterConf, Keyring};
use crm_messaging::engine::Nodes;
use crm_messaging::group::{Event, NodeId, SendError, Takeover};
use crm_messaging::totem::Timing;

/// The result of an asynchronous trait method. All such methods here are cancel-safe.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The sending and controlling side of an engine. It is shared between threads, and no method blocks.
pub trait Engine: Send + Sync {
    /// Queues messages from the front of `messages` for all members, including this node.
    ///
    /// # Errors
    /// Why the first remaining message was not queued.
    fn multicast_all(&self, messages: &mut VecDeque<Bytes>) -> Result<(), SendError>;

    /// Queues one message, waiting while the send queue is full.
    fn send(&self, message: Bytes) -> BoxFuture<'_, Result<(), SendError>>;

    /// Leaves the group once all queued messages are ordered. The [`EventStream`] then ends.
    fn leave(&self);

    /// Called before the daemon announces a restart, during which its resources keep running.
    ///
    /// # Errors
    /// Other programs use the engine, and would fail. The restart must be refused with this text.
    fn prepare_restart(&self) -> Result<(), String> {
        Ok(())
    }

    /// Whether the newest view has quorum, even if that view has not been read from the [`EventStream`] yet.
    fn is_quorate(&self) -> bool;

    /// Whether a view has been formed, and is held back until the watchdogs of absent nodes have expired.
    fn withholds_view(&self) -> bool {
        false
    }

    /// The time from the failure of a node until the view without it, unless cluster.conf determines that.
    fn external_timeout(&self) -> Option<Duration> {
        None
    }

    /// Whether all ring links had lost their carrier when the peer fell silent.
    fn is_unplugged(&self) -> bool {
        false
    }

    /// The nodes whose ID two machines use.
    fn twins(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Whether a peer has refused this node as a copy of another machine. It never has quorum again.
    fn is_refused(&self) -> bool {
        false
    }

    /// How soon the other members may exclude this node if its process stops running now.
    fn time_to_exclusion(&self) -> Duration;

    /// A hint that `node` has been fenced, so that failure detection need not wait for it.
    fn declare_dead(&self, node: NodeId);

    /// A hint that a silent `node` is probably off. It has not been fenced, and nothing else may rely on this.
    fn presume_dead(&self, node: NodeId);

    /// Ends `wait_for_all`: an operator has confirmed that the absent nodes are off.
    fn stop_waiting(&self);

    /// Lets all other nodes together have quorum without these, which an operator has confirmed as off.
    fn continue_without(&self, nodes: BTreeSet<NodeId>);

    /// Applies new failure detection timeouts.
    fn set_timing(&self, timing: Timing);

    /// This node's watchdog is armed with this timeout, or not at all. An engine that does not end a quorum promptly must
    /// then withhold a view until the lost nodes have stopped feeding theirs.
    fn set_watchdog(&self, _timeout: Option<Duration>) {}

    /// Sets what the other nodes wait for before they take over the resources of this one. An engine may use that to keep
    /// a quorum that is in doubt for longer.
    fn set_takeover(&self, _takeover: Takeover) {}

    /// Begins a change of the node list. [`Event::ListInForce`] reports when it is in force.
    fn set_nodes(&self, nodes: Nodes);

    /// Follows [`Engine::set_nodes`] with the rest of the new configuration, for an engine that publishes it.
    fn conf_changed(&self, _conf: &ClusterConf) {}

    /// Uses these cluster keys for every message that is queued from now on.
    fn set_keys(&self, keys: Keyring);

    /// Adds the engine's statistics and warnings to a status reply.
    fn add_status(&self, state: &mut StateReply);
}

/// The receiving side of an engine. Dropping it stops the engine.
pub trait EventStream: Send {
    /// The next event, or `None` once the engine has stopped.
    fn recv(&mut self) -> BoxFuture<'_, Option<Event>>;

    /// The next event, if one is already queued.
    fn try_recv(&mut self) -> Option<Event>;
}

/// The client of a quorum device. Its vote is part of the views.
pub trait DeviceClient: Send {
    /// The next report, for display only. Never completes if there will be no more.
    fn next(&mut self) -> BoxFuture<'_, QuorumDevice>;

    /// Sets whether the device should prefer any other partition to that of this node.
    fn set_yielding(&self, yields: bool);
}

/// A running engine.
pub struct Connection {
    /// Sends messages and changes settings.
    pub engine: Arc<dyn Engine>,
    /// Delivers views and messages.
    pub events: Box<dyn EventStream>,
    /// Present if a quorum device is configured.
    pub device: Option<Box<dyn DeviceClient>>,
}
