//! Envelopes to ring messages and back.

use std::time::Duration;

use bytes::Bytes;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::{self, Envelope, Ring, envelope::Body};
use prost::Message as _;

use crate::replication::Activity;

/// The ring message that carries `body`.
pub fn encode(body: Body) -> Bytes {
    Envelope { body: Some(body) }.encode_to_vec().into()
}

/// What a ring message carries; `None` if it cannot be read (a newer or a broken peer).
pub fn decode(data: Bytes) -> Option<Body> {
    Envelope::decode(data).ok()?.body
}

/// A ring ID as a field of a message.
pub fn ring_to_wire(ring: RingId) -> Ring {
    Ring { seq: ring.seq, representative: ring.representative.0 }
}

/// The ring that a message names. A missing field gives a ring that never exists.
pub fn ring_from_wire(ring: Option<&Ring>) -> RingId {
    ring.map_or(RingId { seq: 0, representative: NodeId(0) }, |r| RingId {
        seq: r.seq,
        representative: NodeId(r.representative),
    })
}

/// An activity as a field of a `Hello`.
pub fn activity_to_wire(
    Activity { runs_services, is_majority, serving_for }: Activity,
) -> peer::Activity {
    let serving_for_ms =
        serving_for.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    peer::Activity { runs_services, is_majority, serving_for_ms }
}

/// What the sender's partition was doing for clients; nothing, if its release does not say.
pub fn activity_of(hello: &peer::Hello) -> Activity {
    let peer::Activity { runs_services, is_majority, serving_for_ms } =
        hello.activity.unwrap_or_default();
    Activity { runs_services, is_majority, serving_for: serving_for_ms.map(Duration::from_millis) }
}
