//! The witness, with the algorithm `ffsplit`. Its vote stays with its holder, unless only that node yields it.

use crm_messaging::group::{Departure, NodeId};

use super::Pair;

impl Pair {
    pub(super) fn has_witness(&self) -> bool {
        self.setup.has_witness && !self.has_lost_witness
    }

    /// Whether the witness would give its vote to this node, which is alone.
    pub(super) fn may_get_vote(&self, node: NodeId) -> bool {
        let yields = |node| self.process(node).yields_vote;
        self.has_witness() && self.vote.is_none_or(|holder| yields(holder) && !yields(node))
    }

    pub(super) fn give_vote(&mut self, node: NodeId) {
        let holder = self.vote.replace(node);
        if holder.is_some() {
            self.ledger.note_freed_vote();
        }
        self.withdraw_vote(holder);
        self.form(&[node], Departure::Lost);
    }

    pub(super) fn lose_witness(&mut self) {
        self.has_lost_witness = true;
        let holder = self.vote.take();
        if holder.is_some() && self.is_cut {
            self.ledger.note_freed_vote();
        }
        self.withdraw_vote(holder);
    }

    fn withdraw_vote(&mut self, holder: Option<NodeId>) {
        if let Some(holder) = holder {
            self.form(&[holder], Departure::Lost);
        }
    }
}
