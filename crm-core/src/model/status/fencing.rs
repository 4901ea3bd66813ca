//! `fence_history`: one `fence_event` for each attempt to fence a node.

use super::{StatusMut, entries, part};
use crate::cib::Element;

const SECTION: &str = "fence_history";
const TAG: &str = "fence_event";
/// Attempts that are kept.
const KEPT: usize = 32;
/// The device of an attempt in which an administrator has confirmed that the node is off.
pub const OPERATOR: &str = "manual confirmation";

/// How far an attempt has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It is in progress. A cluster does not record that; see [`StatusMut::show_pending_fencing`].
    Pending,
    /// It has failed.
    #[default]
    Failed,
    /// It has succeeded.
    Successful,
}

/// One attempt. Texts are empty if they are not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempt<'a> {
    /// The node to be fenced.
    pub target: &'a str,
    /// `reboot`, `off` or `on`.
    pub action: &'a str,
    /// The fence device.
    pub device: &'a str,
    /// The node that ran the device.
    pub delegate: &'a str,
    /// The program or user that asked for it.
    pub client: &'a str,
    /// The node of that client.
    pub origin: &'a str,
    /// How far it has come.
    pub state: State,
    /// The message of the device.
    pub reason: &'a str,
    /// When it ended, in seconds of the epoch; 0 before.
    pub completed: u64,
    /// The ID of the coordinator's order.
    pub order: &'a str,
}

impl<'a> Attempt<'a> {
    fn read(event: &'a Element) -> Attempt<'a> {
        let text = |name| event.attr(name).unwrap_or_default();
        Attempt {
            target: text("target"),
            action: text("action"),
            device: text("device"),
            delegate: text("delegate"),
            client: text("client"),
            origin: text("origin"),
            state: match text("status") {
                "success" => State::Successful,
                "pending" => State::Pending,
                _ => State::Failed,
            },
            reason: text("exit-reason"),
            completed: text("completed").parse().unwrap_or(0),
            order: text("order"),
        }
    }

    fn to_xml(self) -> Element {
        let status = match self.state {
            State::Successful => "success",
            State::Pending => "pending",
            State::Failed => "failed",
        };
        let event = Element::new(TAG)
            .with("target", self.target)
            .with("action", self.action)
            .with("device", self.device)
            .with("delegate", self.delegate)
            .with("client", self.client)
            .with("status", status)
            .with("exit-reason", self.reason)
            .with("completed", self.completed.to_string());
        let optional = [("order", self.order), ("origin", self.origin)].into_iter();
        optional
            .filter(|(_, value)| !value.is_empty())
            .fold(event, |e, (n, value)| e.with(n, value))
    }

    /// Whether it has left its target off, or has reset it.
    pub fn has_fenced(&self) -> bool {
        self.state == State::Successful && self.action != "on"
    }
}

/// The recorded attempts, oldest first.
pub fn attempts(cib: &Element) -> impl DoubleEndedIterator<Item = Attempt<'_>> {
    entries(cib, SECTION).filter(|event| event.name() == TAG).map(Attempt::read)
}

/// The nodes that were fenced and have not returned, without those for which there is only an administrator's word.
pub fn fenced_by_devices(cib: &Element) -> impl Iterator<Item = &str> {
    let fenced =
        super::node_states(cib).filter(|state| state.was_fenced()).filter_map(|state| state.name());
    fenced.filter(|name| {
        let last = attempts(cib).rfind(|it| it.has_fenced() && it.target == *name);
        last.is_some_and(|it| !["", OPERATOR].contains(&it.device))
    })
}

impl StatusMut<'_> {
    /// Records an attempt that has ended. The oldest ones are dropped when there are many.
    pub fn record_fencing(&mut self, attempt: Attempt<'_>) {
        let history = self.section().child_or_insert(SECTION);
        history.push(attempt.to_xml());
        let surplus = history.nodes().len().saturating_sub(KEPT);
        history.nodes_mut().drain(..surplus);
    }

    /// Adds an attempt in progress to a copy of the document that is made for display.
    pub fn show_pending_fencing(&mut self, attempt: Attempt<'_>) {
        let event = Attempt { state: State::Pending, ..attempt }.to_xml();
        self.section().child_or_insert(SECTION).push(event);
    }

    /// Erases the attempts on a node, or on all. Returns `ACTION of NODE` for each.
    pub fn forget_fencing(&mut self, node: Option<&str>) -> Vec<String> {
        let is_meant = |attempt: &Attempt<'_>| node.is_none_or(|node| attempt.target == node);
        let text = |attempt: Attempt<'_>| format!("{} of {}", attempt.action, attempt.target);
        let forgotten = attempts(self.cib).filter(is_meant).map(text).collect();
        if part(self.cib, SECTION).is_some() {
            self.section().child_or_insert(SECTION).retain(|it| !is_meant(&Attempt::read(it)));
        }
        forgotten
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(completed: u64, target: &str) -> Attempt<'_> {
        Attempt { target, action: "off", completed, order: "o", ..Attempt::default() }
    }

    #[test]
    fn the_newest_attempts_are_kept() {
        let mut cib = Element::new("cib");
        (0..=32).for_each(|n| StatusMut::new(&mut cib).record_fencing(attempt(n, "a")));
        assert_eq!((attempts(&cib).count(), attempts(&cib).next()), (KEPT, Some(attempt(1, "a"))));
    }

    #[test]
    fn attempts_on_one_node_or_all_are_forgotten() {
        let mut cib = Element::new("cib");
        let mut status = StatusMut::new(&mut cib);
        assert!(status.forget_fencing(None).is_empty());
        ["a", "b", "a"].into_iter().for_each(|target| status.record_fencing(attempt(0, target)));
        assert_eq!(status.forget_fencing(Some("a")), ["off of a", "off of a"]);
        assert_eq!(status.forget_fencing(None), ["off of b"]);
        assert_eq!(attempts(&cib).count(), 0);
    }
}
