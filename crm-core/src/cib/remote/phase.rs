//! The phase of a remote node's connection, which the daemon records in its `node_state`. Pacemaker records none.

use super::Element;

const ATTRIBUTE: &str = "connection_state";

/// What is known of a remote node's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has never been connected. Its state exists only for a fencing error, and the scheduler does not see it.
    Unseen,
    /// Its holder has a connection, or had one when it was last a member.
    Up,
    /// Its holder has given the connection up. Its resources keep running.
    Released,
    /// The connection has failed.
    Lost,
    /// The connection was stopped by a plan.
    Stopped,
    /// It has been fenced or, as a guest, stopped.
    Fenced,
}

const PHASES: [(Phase, &str); 5] = [
    (Phase::Up, "up"),
    (Phase::Released, "released"),
    (Phase::Lost, "lost"),
    (Phase::Stopped, "stopped"),
    (Phase::Fenced, "fenced"),
];

impl Phase {
    /// The phase in a `node_state`.
    pub fn of(state: &Element) -> Phase {
        let word = state.attr(ATTRIBUTE);
        let found = PHASES.iter().find(|(_, known)| word == Some(known));
        found.map_or(Phase::Unseen, |(phase, _)| *phase)
    }

    /// Records it in a `node_state`.
    pub fn write(self, state: &mut Element) {
        if let Some((_, word)) = PHASES.iter().find(|(known, _)| *known == self) {
            state.set_attr(ATTRIBUTE, word);
        }
    }

    /// Whether the node's history has everything that may run there; none if nothing is known of the node.
    pub fn is_accounted_for(self) -> Option<bool> {
        match self {
            Phase::Stopped | Phase::Fenced => Some(true),
            Phase::Up | Phase::Released | Phase::Lost => Some(false),
            Phase::Unseen => None,
        }
    }
}
