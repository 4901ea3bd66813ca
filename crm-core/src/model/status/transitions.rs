//! The changes of a node's membership, and what ends with each. The daemon, the simulator and the predictor share them.

use super::StatusMut;
use super::nodes::{
    AWAY, NAME, NodeState, NodeStateMut, ORIGIN, Standing, StateId, TAG, boot, is_expected,
    node_named,
};
use crate::cib::Element;
use crate::model::properties::clock;

/// The attributes that express a standing. An unreachable node stays as `expected` as it was.
pub(super) fn attributes(standing: Standing, expected: &str) -> [(&'static str, &str); 4] {
    let (present, daemon, join, expected) = match standing {
        Standing::Member => ("true", "online", "member", "member"),
        Standing::Pending => ("true", "online", "pending", "down"),
        Standing::Lost => ("false", "offline", "down", expected),
        Standing::Leased => ("true", "offline", "down", expected),
        Standing::Away => ("true", "online", "pending", "member"),
        Standing::Left | Standing::Fenced => ("false", "offline", "down", "down"),
    };
    [("in_ccm", present), ("crmd", daemon), ("join", join), ("expected", expected)]
}

fn origin(standing: Standing) -> &'static str {
    match standing {
        Standing::Member | Standing::Pending => "join",
        Standing::Lost | Standing::Leased | Standing::Left => "view",
        Standing::Away => "restart",
        Standing::Fenced => "fenced",
    }
}

impl NodeStateMut<'_> {
    /// Erases what a node loses when it is off: its operation history and its transient attributes.
    pub fn erase_contents(&mut self) {
        self.erase_history();
        self.erase_attributes();
    }

    /// Replaces the operation history and the transient attributes by those that the node has sent.
    pub fn adopt_contents(&mut self, sent: NodeState<'_>) {
        self.erase_contents();
        let is_content = |part: &&Element| matches!(part.name(), "lrm" | "transient_attributes");
        sent.0.children().filter(is_content).for_each(|part| self.0.push(part.clone()));
    }
}

impl StatusMut<'_> {
    /// Writes the standing of a member, and erases what ends with it.
    ///
    /// Transient attributes end with the membership, except in an announced restart. That includes a lost node's,
    /// because a `shutdown` request would otherwise keep the crashed node from being fenced. The operation history ends
    /// only when the node is known to be off.
    pub fn set_standing(&mut self, id: impl StateId, name: &str, standing: Standing) {
        let may_run =
            standing == Standing::Away || (standing == Standing::Lost && is_expected(self.cib, id));
        let departure = may_run.then(|| clock::time_of_departure(self.cib)).flatten();
        let mut state = self.node(id, name);
        clock::record_departure(state.0, departure);
        state.0.set_attr(NAME, name);
        let expected = state.0.attr("expected").unwrap_or("down").to_string();
        let [present, daemon, join, expected] = attributes(standing, &expected);
        for (name, value) in [present, daemon, (ORIGIN, origin(standing)), join, expected] {
            state.0.set_attr(name, value);
        }
        if standing != Standing::Away {
            state.set(AWAY, None);
        }
        match standing {
            Standing::Away => {}
            // It has rejoined, so why it could not be fenced no longer matters.
            Standing::Member => state.set_fence_error(None),
            Standing::Fenced => state.erase_contents(),
            Standing::Pending | Standing::Lost | Standing::Leased | Standing::Left => {
                state.erase_attributes();
            }
        }
    }

    /// [`StatusMut::set_standing`] by name. Returns false, and changes nothing, if the node has no state.
    pub fn set_standing_of(&mut self, name: &str, standing: Standing) -> bool {
        let id = node_named(self.cib, name).and_then(NodeState::id).map(str::to_string);
        id.map(|id| self.set_standing(&id, name, standing)).is_some()
    }

    /// Records that the daemon of a node restarts within `seconds`.
    pub fn set_away(&mut self, id: impl StateId, name: &str, seconds: u64) {
        self.set_standing(id, name, Standing::Away);
        self.node(id, name).0.set_attr(AWAY, seconds.to_string());
    }

    /// Resets the state of a node whose daemon has just started. Its history is erased, so that its resources are
    /// probed. Unless it has rebooted, it keeps its transient attributes, such as fail counts and promotion scores,
    /// except for `shutdown`.
    pub fn start_afresh(&mut self, id: impl StateId, name: &str, boot_id: &str) {
        if boot(self.cib, id) == Some(boot_id) {
            self.node(id, name).erase_history();
            self.set_transient(name, "shutdown", None);
        } else {
            self.node(id, name).erase_contents();
        }
    }

    /// Adds the state of a node that is offline and not expected.
    pub fn add_offline_node(&mut self, id: &str, name: &str) {
        let mut state = Element::new(TAG).with("id", id).with(NAME, name);
        attributes(Standing::Left, "").iter().for_each(|(name, value)| state.set_attr(name, value));
        self.section().push(state);
    }
}
