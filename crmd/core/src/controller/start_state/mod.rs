//! Puts this node in standby, or online, when it joins after a start (`PCMK_node_start_state`).
//!
//! The commit is sent as soon as the node is synchronized, and thus before the results of its probes, which every start
//! of a resource on it waits for.

use crm_core::cib::Patch;
use crm_core::model::attributes::{AttributeChange, set_attribute};

use super::cib::replica::Chain;
use super::commits::by_cluster;
use super::context::Context;
use super::events::Event;
use super::outbox::Outbox;

/// The state in which a node joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartState {
    /// It runs no resources until an administrator puts it online.
    Standby,
    /// It leaves standby.
    Online,
}

impl StartState {
    /// Reads the setting. With `default` the node keeps its state.
    ///
    /// # Errors
    /// The value is unknown; the error lists the known ones.
    pub fn parse(value: &str) -> Result<Option<StartState>, &'static str> {
        match value.to_ascii_lowercase().as_str() {
            "standby" => Ok(Some(StartState::Standby)),
            "online" => Ok(Some(StartState::Online)),
            "default" | "" => Ok(None),
            _ => Err("expected standby, online or default"),
        }
    }
}

/// A start state that the configuration does not have yet.
#[derive(Clone, Debug, Default)]
pub struct Pending {
    wanted: Option<StartState>,
    /// The configuration on which the commit in flight is based. Another commit may overtake it.
    sent_for: Option<Chain>,
}

impl Pending {
    pub fn new(wanted: Option<StartState>) -> Pending {
        Pending { wanted, sent_for: None }
    }

    /// Commits the state, unless the configuration has it or a commit is in flight.
    pub fn run(&mut self, cx: &Context, out: &mut Outbox) {
        let Some(wanted) = self.wanted else { return };
        if !cx.is_in_sync() || cx.check_writable().is_err() {
            self.sent_for = None;
            return;
        }
        let chain = Some(cx.replica().chain());
        if self.sent_for == chain {
            return;
        }
        self.sent_for = chain;
        let (value, state) = match wanted {
            StartState::Standby => ("on", "in standby"),
            StartState::Online => ("off", "online"),
        };
        let (node, mut new) = (cx.name_of(cx.local()), cx.document().clone());
        let change = AttributeChange {
            node: &node,
            name: "standby",
            value: Some(value),
            delta: None,
            transient: false,
            set: "",
        };
        // The commit that adds the entry of a new node leads here again.
        if !set_attribute(&mut new, &change) {
            return;
        }
        let patch = Patch::between(cx.document(), &new);
        if patch.is_empty() {
            self.wanted = None;
            return;
        }
        let note = Box::new(by_cluster(format!("crmd: {node} is set to start {state}")));
        out.raise(Event::ClusterCommit { patch, note });
    }
}

#[cfg(test)]
mod tests;
