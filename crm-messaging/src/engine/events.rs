//! The way from the ring's thread to the layer above.
//!
//! The channel itself has no bound, because the thread may not wait; the bytes in it are counted,
//! and the ring stops ordering new messages while a member has too many.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::mpsc;

use super::handle::Shared;
use crate::group::Event;

/// What the ring delivers, in order. Ends when the ring has stopped.
#[derive(Debug)]
pub struct Events {
    receiver: mpsc::UnboundedReceiver<Event>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
pub(super) struct EventSender {
    sender: mpsc::UnboundedSender<Event>,
    shared: Arc<Shared>,
    /// Weight of all events so far.
    delivered: u64,
    /// What waits for [`EventSender::flush`].
    gathered: Vec<Event>,
}

pub(super) fn channel(shared: Arc<Shared>) -> (EventSender, Events) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let events = Events { receiver, shared: Arc::clone(&shared) };
    (EventSender { sender, shared, delivered: 0, gathered: Vec::new() }, events)
}

/// What an event counts for: its bytes and the cost of keeping it.
fn weight(event: &Event) -> usize {
    match event {
        Event::Message { data, .. } => data.len() + 64,
        Event::Gap
        | Event::View(_)
        | Event::ListInForce(_)
        | Event::Silence(_)
        | Event::Failed(_) => 64,
    }
}

impl EventSender {
    /// Adds an event to those that [`EventSender::flush`] hands over.
    pub(super) fn push(&mut self, event: Event) {
        self.gathered.push(event);
    }

    /// Hands events over in one go, since to wake the layer above costs more than a message does. `false`: nobody
    /// takes events any more.
    pub(super) fn flush(&mut self) -> bool {
        let weight: usize = self.gathered.iter().map(weight).sum();
        self.delivered += weight as u64;
        self.shared.untaken.fetch_add(weight, Ordering::Relaxed);
        self.gathered.drain(..).all(|event| self.sender.send(event).is_ok())
    }

    /// The weight of all events so far, and of those that were not taken yet.
    pub(super) fn weights(&self) -> (u64, u64) {
        (self.delivered, self.shared.untaken.load(Ordering::Relaxed) as u64)
    }
}

impl Events {
    /// The next event; `None` after the ring has stopped. Nothing is lost if this is cancelled.
    pub async fn recv(&mut self) -> Option<Event> {
        let event = self.receiver.recv().await;
        self.taken(event)
    }

    /// The next event, if there is one already.
    pub fn try_recv(&mut self) -> Option<Event> {
        let event = self.receiver.try_recv().ok();
        self.taken(event)
    }

    /// Waits for the next event outside of an asynchronous program.
    pub fn blocking_recv(&mut self) -> Option<Event> {
        let event = self.receiver.blocking_recv();
        self.taken(event)
    }

    fn taken(&self, event: Option<Event>) -> Option<Event> {
        if let Some(event) = &event {
            self.shared.untaken.fetch_sub(weight(event), Ordering::Relaxed);
        }
        event
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        // Nobody can act on what the ring says: a member that only looks alive would harm.
        self.shared.stop();
    }
}
