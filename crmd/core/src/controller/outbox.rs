//! Where components put their output.

use crm_messaging::proto::peer::envelope::Body;

use super::events::{Change, Event};
use super::{Effect, Refusal, Reply, RequestId, wire};

/// Effects for the driver, and events for other components.
#[derive(Debug, Default)]
pub struct Outbox {
    effects: Vec<Effect>,
    events: Vec<Event>,
    last_request: u64,
}

fn event(
    kind: &'static str,
    node: &str,
    resource: &str,
    action: &str,
    text: String,
    failed: bool,
) -> Effect {
    let [node, resource, action] = [node, resource, action].map(str::to_string);
    Effect::Event { kind, node, resource, text, failed, step: None, action, exit_code: None }
}

impl Outbox {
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

    pub fn refuse(&mut self, client: RequestId, why: Refusal, text: impl Into<String>) {
        self.reply(client, Reply::Refused(why, text.into()));
    }

    /// Adds an entry to the event history that users see.
    pub fn log(&mut self, kind: &'static str, node: &str, resource: &str, text: String) {
        self.log_outcome(kind, node, resource, text, false);
    }

    /// Like [`Outbox::log`], for a failure.
    pub fn log_failure(&mut self, kind: &'static str, node: &str, resource: &str, text: String) {
        self.log_outcome(kind, node, resource, text, true);
    }

    /// Like [`Outbox::log`], for something that may have failed.
    pub fn log_outcome(
        &mut self,
        kind: &'static str,
        node: &str,
        resource: &str,
        text: String,
        failed: bool,
    ) {
        self.push(event(kind, node, resource, "", text, failed));
    }

    /// Like [`Outbox::log_outcome`], for an event about a node that clients recognize by its action.
    pub fn log_action(
        &mut self,
        kind: &'static str,
        action: &str,
        node: &str,
        text: String,
        failed: bool,
    ) {
        self.push(event(kind, node, "", action, text, failed));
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

    /// For the router.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// For the router, once it has dispatched all events.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        debug_assert!(self.events.is_empty(), "not dispatched: {:?}", self.events);
        std::mem::take(&mut self.effects)
    }
}
