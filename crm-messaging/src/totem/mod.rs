//! The Totem single-ring protocol, as a state machine without input or output.
//!
//! The protocol is described in Amir, Moser, Melliar-Smith, Agarwal and Ciarfella, "The Totem Single-Ring Ordering and
//! Membership Protocol", ACM TOCS 13(4), 1995. [`Ring`] is one node's instance. It receives packets, messages and the
//! time, and returns [`Effect`]s.
//!
//! # Ordering
//!
//! The members of a *ring* pass a *token* in the order of their node IDs; the lowest is the *representative*. Only the
//! holder of the token broadcasts, and it takes each packet's sequence number from the token. All members deliver in
//! that order. The token also collects retransmission requests, and the *aru* ("all received up to"): the sequence
//! number up to which no member lacks a packet. See `token`, `token_ring` and `deliver`.
//!
//! # A membership change
//!
//! Suppose that node 3 of the ring {1, 2, 3} crashes.
//!
//! 1. **Operational** (`probe`, `detector`, `membership`). Every node sends *probes*, which report when it last heard
//!    each other node. Once neither survivor has heard node 3 for the failure timeout, both enter Gather.
//! 2. **Gather** (`gather`, `choice`, `join`). Each survivor computes the best ring from what the probes report, here
//!    {1, 2}, and proposes it in *join messages*. There is *consensus* when all proposed members propose the same.
//! 3. **Commit** (`commit`). The representative, node 1, sends a *commit token* around the new ring twice. In the first
//!    rotation, each member enters what it has received in its old ring, and its ballot for quorum. In the second,
//!    each reads the entries of the others.
//! 4. **Recovery** (`recovery`). The new ring's token starts. Members of the same old ring retransmit that ring's
//!    packets until all have the same ones. Each then delivers them, *installs* the new ring, reports it to the
//!    application as a *view*, and is Operational again.
//!
//! A failure in Commit or Recovery leads back to Gather. When a node joins, the ring stays Operational during step 2,
//! and goes directly to Commit.
//!
//! # Deviations from the paper
//!
//! - **Failures are detected by probes.** The token loss timeout and the consensus timeout are only backstops. A ring
//!   is therefore formed as soon as there is consensus, and proof that a node is off shortens the wait.
//! - **Join messages are compared, not merged.** Each node computes its proposal itself, so one faulty node cannot
//!   make the others exclude each other.
//! - **A ring keeps working while it negotiates a merge,** so an outsider cannot interrupt it.
//! - **One view replaces the transitional and the regular configuration.** It lists who departed and who joined, and
//!   whether it has quorum. A node that loses quorum first installs a ring of itself alone, which needs no answer.
//! - **Delivery is agreed, never safe:** a member may deliver a message before the others have it.
//! - **A count in the token ends Recovery,** instead of a retransmission flag.
//! - **A node that fails to receive excludes itself,** instead of being excluded by the others.
//! - **An idle token is held** by the representative, until a member asks for it.
//! - **Messages are packed and fragmented** (`pack`), so sequence numbers count packets.
//! - **A node can announce that it leaves** (`leave`), and **allows for its own pauses** (`resume`).
//! - **Ring sequence numbers are reserved on disk in advance,** so that a membership change rarely waits for a write.
//!
//! # Guarantees
//!
//! The simulation in `crm_sim::ring` checks that the members of a ring deliver the same messages in the same order,
//! that nodes which move together to the next view have delivered the same messages before it, and that at most one
//! partition has quorum. `docs/design/messaging.md` has the arguments and the timeouts.

mod buffer;
mod choice;
mod commit;
mod deliver;
mod detector;
mod gather;
mod join;
mod leave;
mod membership;
mod nodeset;
mod outdated;
mod pack;
mod parts;
mod pauses;
mod probe;
mod recovery;
mod refusal;
mod relist;
mod resume;
mod ring;
mod state;
mod suspect;
mod suspicion;
mod timing;
mod token;
mod token_ring;
mod types;
pub mod wire;
mod witness;

pub use ring::{CHANGE, RESERVE, Ring};
pub use timing::Timing;
pub use types::{Counters, Effect, Incarnation, RingConfig, Seq, Target, Time};
