//! What an event reports, apart from its text.

use crate::legacy;
use crate::proto::Event;

impl Event {
    /// The action of a membership event for a node that has joined the ring, or a remote node that is connected.
    pub const JOINED: &str = "joined";
    /// The action of a membership event for a node that was removed from the node list.
    pub const REMOVED: &str = "removed";

    /// The field `action`, also for an event that was recorded by a release without that field.
    pub fn action(&self) -> &str {
        if self.action.is_empty() { legacy::event_action(self) } else { &self.action }
    }

    /// The event with the fields that an older release does not record.
    #[must_use]
    pub fn completed(self) -> Event {
        let exit_code = self.exit_code.or_else(|| legacy::event_exit_code(&self));
        let action_count = self.action_count.or_else(|| legacy::event_action_count(&self));
        let fenced =
            if self.fenced.is_empty() { legacy::event_fenced(&self) } else { self.fenced.clone() };
        Event { action: self.action().into(), exit_code, action_count, fenced, ..self }
    }
}
