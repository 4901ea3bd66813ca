//! A coordinator whose disk takes nothing hands over to a member whose disk works. Its services stay.

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::HandOver;
use crm_messaging::proto::peer::envelope::Body;

use super::Controller;
use super::coordinator::Duty;
use super::status::{self, Standing};
use super::wire::{ring_from_wire, ring_to_wire};

impl Controller {
    /// The lowest member that is fit to coordinate: its disk works, and it stays.
    pub(super) fn fittest(&self) -> Option<NodeId> {
        let cib = self.replica.cib();
        let is_fit = |m: &&NodeId| {
            !self.refused.contains(m)
                && !self.diskless.contains(m)
                && !status::is_shutting_down(cib, **m)
                && status::standing(cib, **m) != Some(Standing::Away)
        };
        self.view.iter().flat_map(|view| &view.members).find(is_fit).copied()
    }

    /// Hands over if the disk of this coordinator has failed. A device that is at work is waited for: the next
    /// coordinator would ask it again.
    pub(super) fn hand_over(&mut self) {
        let is_broken = self.diskless.contains(&self.settings.local);
        let ring = self.ring();
        // A member from before eras would go on with this coordinator.
        if !is_broken || !self.eras || self.handed_over == Some(ring) {
            return;
        }
        if self.duty.as_ref().is_none_or(|duty| duty.jobs.is_at_work()) {
            return;
        }
        let Some(to) = self.fittest() else { return };
        self.handed_over = Some(ring);
        self.send(Body::HandOver(HandOver { ring: Some(ring_to_wire(ring)), to: to.0 }));
    }

    /// From this place of the order on, another member coordinates (D1).
    pub(super) fn deliver_hand_over(&mut self, from: NodeId, order: &HandOver) {
        let to = NodeId(order.to);
        let is_here = self.view.as_ref().is_some_and(|view| view.members.contains(&to));
        let is_current = ring_from_wire(order.ring.as_ref()) == self.ring();
        if self.coordinator != Some(from) || !is_current || !is_here {
            return;
        }
        self.replica.update_status(|cib| cib.set_attr("dc-uuid", to.to_string()));
        let (old, new) = (self.name_of(from), self.name_of(to));
        let text =
            format!("{new} is now the coordinator (DC): the disk of {old} cannot be written");
        self.event("dc", &new, "", text);
        self.coordinator = Some(to);
        self.lay_down_duty();
        self.at_work.clear();
        self.duty = self.is_coordinator().then(|| Duty::new("the coordinator has handed over"));
        self.ask_again();
        self.testify();
    }
}
