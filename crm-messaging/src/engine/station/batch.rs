//! Packets that leave together: one system call sends many of one size to one receiver.

use crate::group::NodeId;
use crate::link::OVERHEAD;

/// What one call can carry: a UDP datagram's worth of segments.
pub(in crate::engine) const BATCH: usize = 64_000;

/// How packets get to their receivers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Route {
    /// To each over its best link.
    #[default]
    Unicast,
    /// To each over every link.
    EveryLink,
    /// As `Unicast`, but one multicast serves all who are known to get it.
    Multicast,
}

/// Sealed packets of one size for the same receivers.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) to: Vec<NodeId>,
    pub(super) route: Route,
    /// The size of each packet; only the last may be shorter.
    pub(super) segment: usize,
    pub(super) packets: Vec<u8>,
}

impl Batch {
    /// Whether a packet with a content of that size can follow.
    pub(super) fn takes(&self, receivers: &[NodeId], route: Route, content: usize) -> bool {
        let size = content + OVERHEAD;
        let same = self.to == receivers && self.route == route;
        let room = self.packets.len() + size <= BATCH && size <= self.segment;
        // A shorter packet can only be the last of its batch.
        let whole = self.segment > 0 && self.packets.len().is_multiple_of(self.segment);
        self.packets.is_empty() || (same && room && whole)
    }

    /// Where the next packet is to be sealed. The first one decides about the batch.
    pub(super) fn begin(
        &mut self,
        receivers: &[NodeId],
        route: Route,
        content: usize,
    ) -> &mut Vec<u8> {
        if self.packets.is_empty() {
            self.segment = content + OVERHEAD;
            self.route = route;
            self.to.clear();
            self.to.extend_from_slice(receivers);
        }
        &mut self.packets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: [NodeId; 2] = [NodeId(2), NodeId(3)];

    fn add(batch: &mut Batch, content: usize) {
        let packets = batch.begin(&TO, Route::Unicast, content);
        packets.resize(packets.len() + content + OVERHEAD, 0);
    }

    #[test]
    fn packets_of_one_size_go_together_and_a_shorter_one_ends_the_batch() {
        let mut batch = Batch::default();
        assert!(batch.takes(&TO, Route::Unicast, 100));
        add(&mut batch, 100);
        assert!(batch.takes(&TO, Route::Unicast, 100) && batch.takes(&TO, Route::Unicast, 10));
        assert!(!batch.takes(&TO, Route::Unicast, 101), "larger than the first");
        assert!(
            !batch.takes(&TO, Route::EveryLink, 100) && !batch.takes(&TO[..1], Route::Unicast, 100)
        );
        add(&mut batch, 10);
        assert!(!batch.takes(&TO, Route::Unicast, 10), "nothing can follow a shorter one");
        batch.packets.clear();
        assert!(batch.takes(&TO[..1], Route::EveryLink, 1400));
    }

    #[test]
    fn no_batch_is_larger_than_a_datagram() {
        let mut batch = Batch::default();
        let mut count = 0;
        while batch.takes(&TO, Route::Unicast, 1400) {
            add(&mut batch, 1400);
            count += 1;
        }
        assert_eq!(count, BATCH / (1400 + OVERHEAD));
    }
}
