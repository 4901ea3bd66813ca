//! Refuses to form a cluster with a member whose release is older than 0.5.
//!
//! That member would write another status than this one. It does not know that it is refused, and neither does a member
//! of release 0.5, so this daemon cannot exclude it and continue: there would be two coordinators. Instead, this daemon
//! stops [synchronizing](super::sync) once it has all `Hello`s. It sends no state and adopts none, so no store changes.
//!
//! The other members wait for it, and nothing is planned meanwhile. What follows depends on this node:
//!
//! - If they would fence it or take over its resources, it *keeps them waiting*, by sending an empty [`Part`] every
//!   second. Each restarts their timeout. All resources stay where they are until an operator replaces a daemon.
//! - Otherwise it lets their timeout expire. If they have a majority, they exclude it as [silent](super::silence).
//!
//! The refusal ends with the first view that has no such member.

use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Part, Silent};

use super::{Membership, Phase, unique_count};
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_to_wire;

/// The interval at which the timeout of the other members is restarted.
const PART_INTERVAL: Duration = Duration::from_secs(1);

impl Membership {
    /// Whether the view has a member that this one refuses.
    pub fn has_refused_member(&self) -> bool {
        self.peers.too_old().next().is_some()
    }

    /// Whether this member has stopped synchronizing, and the others have not excluded it.
    pub fn is_refusing(&self) -> bool {
        matches!(self.phase, Phase::Refusing { .. })
    }

    /// The position that this member reports in its `Hello`.
    ///
    /// A member of release 0.5 accepts any node that joins. If it had the same position as this one, it could complete
    /// the synchronization in its place, and would not notice a refusal. Beside such a member, the position is
    /// therefore unique.
    pub(super) fn reported_position(&self, local: NodeId) -> Option<(RingId, u64)> {
        let (ring, applied) = self.position?;
        if self.peers.has_previous_release() {
            return Some((ring, unique_count(applied, local)));
        }
        Some((ring, applied))
    }

    /// Stops synchronizing.
    pub fn refuse(&mut self, now: Duration) {
        self.phase = Phase::Refusing { next_part_at: now };
        self.silence.deadline = None;
    }

    /// Restarts the timeout of the other members if that is due and `is_needed`.
    pub fn keep_others_waiting(&mut self, now: Duration, is_needed: bool, out: &mut Outbox) {
        let ring = Some(ring_to_wire(self.ring()));
        let Phase::Refusing { next_part_at } = &mut self.phase else { return };
        if now < *next_part_at {
            return;
        }

        *next_part_at = now + PART_INTERVAL;
        if is_needed {
            out.send(Body::Part(Part { ring, ..Part::default() }));
        }
    }

    /// The timeout of another member has expired during the refusal.
    pub(super) fn on_silent_while_refusing(&mut self, local: NodeId, silent: &Silent) {
        let nodes = silent.nodes.iter().map(|&id| NodeId(id));
        self.silence.nodes.extend(nodes.clone());
        self.excluded.extend(nodes);

        if self.is_silent(local) {
            self.queue.clear();
            self.phase = Phase::Excluded;
        }
    }
}

/// A problem for each member that this one refuses.
pub fn refusals(cx: &Context) -> Vec<Trouble> {
    let peers = cx.membership.peers();
    let refusal =
        |node| Trouble::Refused { node: cx.name_of(node), version: peers.version_of(node).into() };
    peers.too_old().map(refusal).collect()
}
