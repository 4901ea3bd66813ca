//! The files in the runtime directory of each machine, and the supervisor's use of them.

use super::*;
use crate::controller::Saved;
use crate::stops::{self, Sequence, StopRules};

impl World {
    pub(super) fn save(&mut self, node: NodeId, name: &str, text: Option<String>) {
        match text {
            Some(text) => self.saved.insert((node, name.into()), (text, self.now)),
            None => self.saved.remove(&(node, name.into())),
        };
    }

    pub(super) fn saved(&self, node: NodeId, name: &str) -> Option<Saved> {
        let (text, at) = self.saved.get(&(node, name.into()))?;
        Some(Saved { text: text.clone(), age: Duration::from_millis(self.now - at) })
    }

    /// Empties the runtime directory, as a reboot does.
    pub fn remove_saved(&mut self, node: NodeId) {
        self.saved.retain(|(on, _), _| *on != node);
    }

    /// The rules by which the supervisor of a node stops its resources.
    pub fn stop_rules(&self, node: NodeId) -> StopRules {
        let saved = self.saved(node, stops::FILE);
        saved.and_then(|saved| StopRules::parse(&saved.text)).unwrap_or_default()
    }

    /// The supervisor stops what a daemon has left running. Its agents take no time.
    pub(super) fn release(&mut self, node: NodeId) {
        let rules = self.stop_rules(node);
        let mut running = self.kept.remove(&node).unwrap_or_default();
        let owed = running.iter().filter(|(id, service)| rules.covers(id, service));
        let mut sequence = Sequence::default();
        sequence.extend(owed.map(|(id, _)| id.clone()));
        while let Some(op) = sequence.ready(&rules.order, &running, |_| false, Duration::ZERO).pop()
        {
            self.note_operation(node, &op);
            self.check_operation(node, &op.action, &op.resource);
            if op.action == "demote" {
                self.safety.promoted.remove(&node);
                running.entry(op.resource).or_default().promoted = false;
            } else {
                running.remove(&op.resource);
                self.safety.note_stop((node, op.resource.clone()), true);
                self.active.remove(&(node, op.resource));
            }
        }
        self.kept.insert(node, running);
    }

    pub(super) fn note_operation(&mut self, node: NodeId, op: &Operation) {
        self.operations.push((self.now, node, format!("{} {}", op.action, op.resource)));
    }

    /// The simulated time.
    pub fn time(&self) -> Ms {
        self.now
    }

    /// The controller of a node.
    pub fn controller_of(&self, node: NodeId) -> &Controller {
        &self.nodes[&node].controller
    }
}
