//! Gives each event of the history its ID and its causes.
//!
//! A component names the causes that only it knows. This module adds those that follow from what is under way for a node
//! or the partition, such as the fencing order that precedes the loss of its target. No decision reads any of it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crm_api::event::{self, Code};
use crm_api::proto::Event;
use crm_core::model::status::history::TransitionKey;
use crm_messaging::proto::peer::Result as OpResult;

/// The most causes of one event.
const MAX_CAUSES: usize = 32;
/// The most nodes that are followed. Clients can have any host fenced, and so choose the names.
const MAX_NODES: usize = 4096;

/// Distinct event IDs. Of too many, the first are kept, because they are closest to the first cause.
#[derive(Clone, Debug, Default)]
pub struct Causes(Vec<u64>);

impl Causes {
    pub fn add(&mut self, ids: impl IntoIterator<Item = u64>) {
        for id in ids {
            if self.0.len() < MAX_CAUSES && !self.0.contains(&id) {
                self.0.push(id);
            }
        }
    }

    pub fn ids(&self) -> &[u64] {
        &self.0
    }

    pub fn take(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.0)
    }
}

/// The ID of the event with which a transition begins. Every member derives it from the key of a result.
pub fn transition_id(coordinator: &str, number: u64) -> u64 {
    event::id(format_args!("transition {coordinator} {number}"))
}

/// The ID of the event for a result on `node`. Its sender knows it before the result is delivered.
pub fn result_id(node: &str, result: &OpResult) -> u64 {
    let OpResult {
        key, resource, operation, call_id, rc, last_change, exec_ms, exit_reason, ..
    } = result;
    event::id(format_args!(
        "{node} {key} {resource} {operation} {call_id} {rc} {last_change} {exec_ms} {exit_reason}"
    ))
}

/// The ID of the transition that has ordered an operation, if one has.
pub fn ordered_by(result: &OpResult) -> Option<u64> {
    let key = TransitionKey::parse(&result.key).filter(|key| key.transition > 0)?;
    Some(transition_id(&key.coordinator, key.transition))
}

/// What is under way for one node, as IDs of events.
#[derive(Clone, Debug, Default)]
struct Trail {
    /// It has announced a stop or a restart.
    intent: Option<u64>,
    suspicion: Option<u64>,
    departure: Option<u64>,
    /// The scheduler or a client wants it fenced.
    fencing_need: Option<u64>,
    fencing_order: Option<u64>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    /// Identifies the input that is being handled. It is equal on all members for an ordered message or a view.
    occasion: u64,
    /// The events of that input.
    current: Causes,
    /// How many inputs were not ordered.
    local_inputs: u64,
    nodes: BTreeMap<String, Trail>,
    /// The changes of the membership since this member was last in sync.
    view: Causes,
    /// This daemon did not run for longer than the failure timeout, and until when a loss can follow from that. If all
    /// nodes were paused together, none does.
    pause: Option<(u64, Duration)>,
    now: Duration,
    quorum_loss: Option<u64>,
}

impl Recorder {
    /// The next events follow from something that all members see at the same position.
    pub fn begin_shared(&mut self, occasion: fmt::Arguments<'_>) {
        self.occasion = event::id(occasion);
        self.current.0.clear();
    }

    /// The next events follow from something that only this daemon sees.
    pub fn begin_local(&mut self, incarnation: &str, now: Duration) {
        self.now = now;
        self.pause.take_if(|(_, until)| now > *until);
        self.local_inputs += 1;
        let count = self.local_inputs;
        self.begin_shared(format_args!("{incarnation} {count}"));
    }

    /// The events of the input that is being handled.
    pub fn current(&self) -> &[u64] {
        self.current.ids()
    }

    /// This member is in sync again. Returns the changes of the membership since it last was.
    pub fn end_view_change(&mut self) -> Vec<u64> {
        self.pause = None;
        self.view.take()
    }

    /// Completes an event of this daemon.
    pub fn complete(&mut self, event: &mut Event) {
        if event.id == 0 {
            let Event { kind, node, resource, text, .. } = &*event;
            event.id = event::id(format_args!("{} {kind} {node} {resource} {text}", self.occasion));
        }
        let implied = self.follow(event);
        if event.causes.is_empty() {
            event.causes = implied;
        }

        // These only describe a commit, and must not displace it from the causes of a transition.
        if !matches!(event.code(), Some(Code::Regrouped | Code::Renamed | Code::RenamedInPlace)) {
            self.current.add([event.id]);
        }
    }

    /// Notes what an event means for later ones. Returns the causes that earlier ones imply for it.
    pub fn follow(&mut self, event: &Event) -> Vec<u64> {
        let Some(code) = event.code() else { return Vec::new() };
        match code {
            Code::QuorumLost | Code::QuorumGained => {
                self.quorum_loss = (code == Code::QuorumLost).then_some(event.id);
                self.view.0.clone()
            }
            Code::Paused => {
                if event.duration_ms >= event.interval_ms {
                    self.pause =
                        Some((event.id, self.now + Duration::from_millis(event.interval_ms)));
                }
                Vec::new()
            }
            // Without an order, a node stops resources only because it has no quorum.
            Code::Result if matches!(event.action.as_str(), "stop" | "demote") => {
                Vec::from_iter(self.quorum_loss)
            }
            Code::LeaseOverrun => Vec::from_iter(self.quorum_loss),
            Code::Result | Code::Output | Code::TransitionBegun | Code::TransitionEnded => {
                Vec::new()
            }
            _ => self.follow_node(code, event).into_iter().flatten().collect(),
        }
    }

    /// Notes that a member has left or joined the ring.
    pub fn note_view_event(&mut self, id: u64) {
        self.view.add([id]);
    }

    fn follow_node(&mut self, code: Code, event: &Event) -> Vec<Option<u64>> {
        if self.nodes.len() >= MAX_NODES {
            self.nodes.clear();
        }
        let pause = self.pause.map(|(id, _)| id);
        let (trail, id) = (self.nodes.entry(event.node.clone()).or_default(), Some(event.id));
        match code {
            // An announcement is repeated in each view.
            Code::StopRequested | Code::RestartAnnounced => {
                let first = trail.intent;
                trail.intent = first.or(id);
                vec![first]
            }
            Code::Attribute if event.action == "shutdown" => vec![trail.intent],
            Code::Suspected => {
                trail.suspicion = id;
                vec![trail.fencing_order, pause]
            }
            Code::PowerOn | Code::PowerOff | Code::PowerUnknown => vec![trail.suspicion],
            Code::HeardAgain => vec![trail.suspicion.take()],
            Code::Lost => {
                trail.departure = id;
                vec![trail.fencing_order, trail.suspicion.take(), trail.intent.take(), pause]
            }
            Code::Left => {
                (trail.departure, trail.suspicion) = (id, None);
                vec![trail.intent.take()]
            }
            Code::Unresponsive => {
                trail.departure = id;
                Vec::new()
            }
            Code::Joined => {
                let departure = trail.departure;
                *trail = Trail { fencing_need: trail.fencing_need, ..Trail::default() };
                vec![departure]
            }
            Code::LeaseExpired | Code::ConfirmedOff => vec![trail.departure.or(trail.intent)],
            Code::FencingNeeded | Code::FencingRequested => {
                trail.fencing_need = id;
                Vec::new()
            }
            Code::FencingOrdered => {
                trail.fencing_order = id;
                vec![trail.fencing_need.or(trail.departure)]
            }
            // The order stays, because a device can be faster than the ring.
            Code::Fenced => vec![trail.fencing_order.or(trail.fencing_need.take())],
            Code::FencingFailed => vec![trail.fencing_order.take().or(trail.fencing_need)],
            Code::Aborted => vec![trail.fencing_order],
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests;
