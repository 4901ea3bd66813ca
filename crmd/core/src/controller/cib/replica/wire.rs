//! Converts the links and the era mark of a replica to and from the fields of messages.
//!
//! A [`Link`] and a [`Head`] both identify a commit by its version and the digest of all commits up to it, so they
//! share the message `peer::Link`. The [`Mark`] is the state that the [commit rule](crate::replication) stores with a
//! replica. Its message is `peer::Copy`.

use crm_core::cib::Version;
use crm_messaging::proto::peer;

use super::chain::{Chain, Link, head};
use crate::controller::wire::{ring_from_wire, ring_to_wire};
use crate::replication::{Head, Index, Mark, Parting};

/// Reads the links of a message, newest first.
pub fn links_from_wire(links: &[peer::Link]) -> impl Iterator<Item = Link> + '_ {
    links.iter().map(link_from_wire)
}

fn link_from_wire(link: &peer::Link) -> Link {
    let version = Version { admin_epoch: link.admin_epoch, epoch: link.epoch, num_updates: 0 };
    // A link without a digest keeps its version, and matches no commit.
    let chain = Chain::from_bytes(&link.chain).unwrap_or_default();
    (version, chain)
}

pub(super) fn link_to_wire(link: Link) -> peer::Link {
    head_to_wire(head(link))
}

fn head_from_wire(link: &peer::Link) -> Head {
    head(link_from_wire(link))
}

fn head_to_wire(head: Head) -> peer::Link {
    let Index(admin_epoch, epoch) = head.index;
    peer::Link { admin_epoch, epoch, chain: head.digest.to_vec().into() }
}

/// A mark as a field of a message.
pub fn mark_to_wire(mark: &Mark) -> peer::Copy {
    peer::Copy {
        era: Some(ring_to_wire(mark.era)),
        alone: mark.alone,
        damaged: !mark.whole,
        acknowledged: Some(head_to_wire(mark.acknowledged)),
        branch: mark.branch.map(head_to_wire),
        provisional: mark.provisional.map(head_to_wire),
        parting_ring: mark.parting.map(|parting| ring_to_wire(parting.ring)),
        parting_head: mark.parting.map(|parting| head_to_wire(parting.head)),
        served_at_ms: mark.served_at_ms,
    }
}

/// The mark of another member's copy.
pub fn mark_from_wire(copy: &peer::Copy) -> Mark {
    // The default is the head of the empty log: no entry is known to be acknowledged.
    let acknowledged = copy.acknowledged.as_ref().map(head_from_wire).unwrap_or_default();
    let parting = copy.parting_head.as_ref().map(|link| Parting {
        ring: ring_from_wire(copy.parting_ring.as_ref()),
        head: head_from_wire(link),
    });

    Mark {
        era: ring_from_wire(copy.era.as_ref()),
        alone: copy.alone,
        whole: !copy.damaged,
        acknowledged,
        branch: copy.branch.as_ref().map(head_from_wire),
        provisional: copy.provisional.as_ref().map(head_from_wire),
        parting,
        served_at_ms: copy.served_at_ms,
    }
}
