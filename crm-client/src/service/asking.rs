//! How soon the answer of a service is known.

/// How long a node may take to publish an answer, from the beginning of a start. It publishes none if it cannot ask.
pub(crate) const PUBLICATION_S: u64 = 10;
