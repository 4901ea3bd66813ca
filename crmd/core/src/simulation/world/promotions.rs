//! An agent that records each promotion in a cluster property, as those of replicated databases do.

use crm_core::cib::Patch;

use super::*;
use crate::simulation::chaos::set_property;

/// The records of the agents on one node.
#[derive(Default)]
pub struct Records {
    /// The call that waits for each request.
    awaited: BTreeMap<u64, u64>,
    /// Whether the record of a call has been stored.
    answered: BTreeMap<u64, bool>,
}

/// Each record has a property of its own, so that a later one does not hide its loss.
fn property(request: u64) -> String {
    format!("promotion-{request}")
}

impl World {
    /// Whether an agent may promote. None if it has to write its record first.
    pub(super) fn may_promote(&mut self, node: NodeId, call: u64) -> Option<bool> {
        match self.surroundings.records_promotions {
            true => self.nodes.get_mut(&node)?.records.answered.remove(&call),
            false => Some(true),
        }
    }

    /// The promotion waits for its record. It fails if the commit is refused, and times out if there is no answer.
    pub(super) fn record_promotion(&mut self, node: NodeId, op: Box<Operation>, call: u64) {
        self.schedule_at(node, supervisors::ms(op.timeout), Later::TimedOut(op, call));
        let id = RequestId(self.number + 1_000_000);
        self.safety.promotion_records.push((id.0, property(id.0)));
        let Some(n) = self.nodes.get_mut(&node) else { return };
        n.records.awaited.insert(id.0, call);
        let (old, version) = (n.controller.replica().cib(), n.controller.replica().version());
        let mut new = old.clone();
        set_property(
            new.child_or_insert("configuration"),
            &property(id.0),
            Some(&World::name(node)),
        );
        let patch = Patch::between(old, &new).to_xml(version, version);
        let request = proto::CommitRequest {
            change: Some(proto::commit_request::Change::Patch(patch)),
            author: "root".into(),
            command: "crm_attribute".into(),
            by_agent: true,
            ..proto::CommitRequest::default()
        };
        self.feed(node, Input::Client { id, request: Request::Commit(Box::new(request)) });
    }

    /// A request has been answered. If an agent still waits for that, it continues.
    pub(super) fn resume_promotion(&mut self, node: NodeId, id: RequestId, is_stored: bool) {
        let Some(n) = self.nodes.get_mut(&node) else { return };
        let Some(call) = n.records.awaited.remove(&id.0) else { return };
        let is_it =
            |_: &_, later: &mut Later| matches!(later, Later::TimedOut(_, it) if *it == call);
        let Some((_, Later::TimedOut(op, _))) = n.later.extract_if(.., is_it).next() else {
            return;
        };
        n.records.answered.insert(call, is_stored);
        self.seen.note(if is_stored { "promotion recorded" } else { "promotion not recorded" });
        self.schedule_at(node, 0, Later::Ended(op, call));
    }
}
