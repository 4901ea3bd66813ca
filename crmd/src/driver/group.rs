//! The main loop's connection to the group communication engine, with the queue of outgoing messages.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use crm_api::proto::QuorumDevice;
use crm_messaging::group::{Event, NodeId, SendError};

use crate::engine::{Connection, DeviceClient, Engine, EventStream};

/// With more messages than this waiting for the engine, the daemon exits.
const MAX_OUTBOX: usize = 1_000_000;

/// What [`Group::next`] waits for.
pub(super) enum GroupInput {
    /// The engine delivered an event.
    Event(Event),
    /// The engine accepted a message that had to wait.
    Sent,
    /// The state of the quorum device changed.
    Device(QuorumDevice),
    /// This node has left the group as requested.
    Left,
}

/// Receives the engine's events and the quorum device's reports, and sends the controller's messages.
pub struct Group {
    engine: Arc<dyn Engine>,
    events: Box<dyn EventStream>,
    /// The client of the quorum device, if the cluster has one.
    device: Option<Box<dyn DeviceClient>>,
    /// Messages that the engine has not accepted yet.
    outbox: VecDeque<Bytes>,
    /// The event that ended a batch of messages. It is delivered next.
    peeked: Option<Event>,
    /// Set by [`Group::leave`]. The end of the event stream is then expected, and not a failure.
    is_leaving: bool,
}

impl Group {
    /// Takes over a running engine.
    pub fn new(Connection { engine, events, device }: Connection) -> Group {
        Group { engine, events, device, outbox: VecDeque::new(), peeked: None, is_leaving: false }
    }

    pub(super) fn engine(&self) -> &dyn Engine {
        &*self.engine
    }

    /// Sets whether this node yields the quorum device's vote to another partition. Does nothing without a device.
    pub(super) fn yield_vote(&self, yields: bool) {
        if let Some(device) = &self.device {
            device.set_yielding(yields);
        }
    }

    /// Waits until the engine delivers an event or accepts a queued message, or the quorum device reports. Cancel-safe.
    pub(super) async fn next(&mut self) -> GroupInput {
        if let Some(event) = self.peeked.take() {
            return GroupInput::Event(event);
        }

        // Without a queued message or without a device, the corresponding future never completes.
        let send_oldest = async {
            match self.outbox.front() {
                Some(message) => self.engine.send(message.clone()).await,
                None => pending().await,
            }
        };
        let device_report = async {
            match &mut self.device {
                Some(device) => device.next().await,
                None => pending().await,
            }
        };

        tokio::select! {
            biased;
            event = self.events.recv() => match event {
                Some(event) => GroupInput::Event(event),
                None if self.is_leaving => GroupInput::Left,
                None => GroupInput::Event(Event::Failed("the ring has stopped".into())),
            },
            sent = send_oldest => {
                self.outbox.pop_front();
                if sent == Err(SendError::TooLarge) {
                    log_oversized();
                }
                GroupInput::Sent
            }
            report = device_report => GroupInput::Device(report),
        }
    }

    /// Takes the sender and the data of the next event, if that is already queued and is a message. Any other event is
    /// kept for [`Group::next`].
    pub(super) fn try_message(&mut self) -> Option<(NodeId, Bytes)> {
        let next_event = self.peeked.take().or_else(|| self.events.try_recv());
        match next_event {
            Some(Event::Message { from, data }) => Some((from, data)),
            other => {
                self.peeked = other;
                None
            }
        }
    }

    /// Queues a message for the next [`Group::flush`].
    pub(super) fn queue(&mut self, message: Bytes) {
        self.outbox.push_back(message);
    }

    /// Hands the engine as many queued messages as it accepts. [`Group::next`] sends the rest.
    pub(super) fn flush(&mut self) {
        if let Err(SendError::TooLarge) = self.engine.multicast_all(&mut self.outbox) {
            self.outbox.pop_front();
            log_oversized();
        }
    }

    /// Whether so many messages are waiting that the daemon has to exit.
    pub(super) fn is_overloaded(&self) -> bool {
        self.outbox.len() > MAX_OUTBOX
    }

    /// Leaves the group. [`GroupInput::Left`] follows the remaining events.
    pub(super) fn leave(&mut self) {
        self.is_leaving = true;
        self.engine.leave();
    }
}

fn log_oversized() {
    tracing::error!("a message was too large for the ring and was dropped");
}
