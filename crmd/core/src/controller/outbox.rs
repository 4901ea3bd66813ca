//! Collects the output of the components.
//!
//! An [`Effect`] leaves the controller, and the driver (the daemon's main loop) performs it. An [`Event`] stays inside,
//! and the router passes it to other components. An entry of the *event history*, which users see, is a
//! [`proto::Event`], and leaves as an effect.

use crm_api::proto;
use crm_messaging::proto::peer::Note;
use crm_messaging::proto::peer::envelope::Body;
use prost::Message as _;

use super::events::{Change, Event};
use super::recorder::Recorder;
use super::{Effect, Refusal, Reply, RequestId, wire};

/// Effects for the driver, and events for other components.
#[derive(Clone, Debug, Default)]
pub struct Outbox {
    effects: Vec<Effect>,
    events: Vec<Event>,
    /// The number that [`Outbox::next_request`] returned last.
    last_request: u64,
    /// Completes the entries of the event history, for example with their IDs.
    pub recorder: Recorder,
}

/// An entry of the event history that has no code by which programs could recognize it.
fn minor_entry(kind: &str, node: &str, resource: &str, text: String) -> proto::Event {
    proto::Event {
        kind: kind.into(),
        node: node.into(),
        resource: resource.into(),
        text,
        ..Default::default()
    }
}

impl Outbox {
    /// Adds an effect. Effects are performed in the order in which they are added.
    pub fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Broadcasts a message to all members, including this one, in total order.
    pub fn send(&mut self, body: Body) {
        self.push(Effect::Send(wire::encode(body)));
    }

    /// A number by which this member recognizes its own message, and the answers to it.
    pub fn next_request(&mut self) -> u64 {
        self.last_request += 1;
        self.last_request
    }

    pub fn reply(&mut self, client: RequestId, reply: Reply) {
        self.push(Effect::Reply(client, reply));
    }

    /// Replies to a client that its request is refused. `text` explains that to the user.
    pub fn refuse(&mut self, client: RequestId, why: Refusal, text: impl Into<String>) {
        self.reply(client, Reply::Refused(why, text.into()));
    }

    /// Adds an entry to the event history that users see. Returns its ID.
    pub fn record(&mut self, mut event: proto::Event) -> u64 {
        self.recorder.complete(&mut event);
        let id = event.id;
        self.push(Effect::Event(Box::new(event)));
        id
    }

    /// Like [`Outbox::record`], and also broadcasts the entry. It is for what only this node can observe, and the other
    /// members should still have on record if this node fails.
    pub fn share(&mut self, mut event: proto::Event) {
        self.recorder.complete(&mut event);
        self.send(Body::Note(Note { event: event.encode_to_vec().into() }));
        self.push(Effect::Event(Box::new(event)));
    }

    /// Records an event that another member has shared.
    pub fn record_note(&mut self, note: Note) {
        if let Ok(event) = proto::Event::decode(note.event) {
            self.recorder.follow(&event);
            self.push(Effect::Event(Box::new(event)));
        }
    }

    /// Records a minor event, which only people read.
    pub fn log(&mut self, kind: &'static str, node: &str, resource: &str, text: String) {
        self.record(minor_entry(kind, node, resource, text));
    }

    /// Like [`Outbox::log`], for a failure.
    pub fn log_failure(&mut self, kind: &'static str, node: &str, resource: &str, text: String) {
        self.record(proto::Event { failed: true, ..minor_entry(kind, node, resource, text) });
    }

    /// Like [`Outbox::log_failure`], for the histories of all members.
    pub fn share_failure(&mut self, kind: &'static str, text: String) {
        self.share(proto::Event { failed: true, ..minor_entry(kind, "", "", text) });
    }

    /// Like [`Outbox::log`], for an event about a node that clients recognize by its action.
    pub fn log_action(
        &mut self,
        kind: &'static str,
        action: &str,
        node: &str,
        text: String,
        failed: bool,
    ) {
        self.record(proto::Event {
            action: action.into(),
            failed,
            ..minor_entry(kind, node, "", text)
        });
    }

    /// Writes a warning to the daemon's log only.
    pub fn warn(&mut self, text: impl Into<String>) {
        self.push(Effect::Warn(text.into()));
    }

    /// Raises an event. The router dispatches it when the component has returned.
    pub fn raise(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Reports a change to the coordinator.
    pub fn changed(&mut self, change: Change) {
        self.raise(Event::Changed(change));
    }

    /// Asks the coordinator to abort its transition and plan again.
    pub fn replan(&mut self, reason: impl Into<String>) {
        self.changed(Change::Urgent { reason: reason.into() });
    }

    /// Removes the events that have been raised, for the router to dispatch.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Removes the effects. The router calls it once it has dispatched all events.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        debug_assert!(self.events.is_empty(), "not dispatched: {:?}", self.events);
        std::mem::take(&mut self.effects)
    }
}
