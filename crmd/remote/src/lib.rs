//! Pacemaker's remote protocol, by which a cluster member runs resources on a machine outside the ring.
//!
//! [`frame`], [`message`] and [`session`] have no I/O. [`tls`] provides the streams, and [`client`] drives one session
//! per connection, as [`link`] commands it. `docs/design/remote.md` has the design.

pub mod client;
pub mod credentials;
pub mod frame;
pub mod link;
pub mod message;
pub mod session;
pub mod tls;
