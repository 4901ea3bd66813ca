//! Measures the round-trip time and the packet loss of each link.
//!
//! Every second each node sends each peer an echo request on each link, which the peer answers on the same link.
//! The results serve only for monitoring.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::group::NodeId;
use crate::totem::Time;

/// The interval between echo requests.
pub const ASK_EVERY: Duration = Duration::from_secs(1);
/// A request that is not answered within this time counts as lost.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The quality of a link to a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quality {
    /// The smoothed round-trip time, once a request has been answered.
    pub round_trip: Option<Duration>,
    /// Requests whose answer has come or is overdue, since the start.
    pub asked: u64,
    /// Those without one.
    pub lost: u64,
}

#[derive(Debug, Default)]
struct Path {
    quality: Quality,
    last: u32,
    open: VecDeque<(u32, Time)>,
}

/// All links to all peers.
#[derive(Debug, Default)]
pub struct Echoes {
    paths: BTreeMap<(NodeId, usize), Path>,
}

impl Echoes {
    /// Records a request to a peer on a link, and returns its number.
    pub fn ask(&mut self, peer: NodeId, link: usize, now: Time) -> u32 {
        let path = self.paths.entry((peer, link)).or_default();
        path.expire_requests(now);
        path.last = path.last.wrapping_add(1);
        path.open.push_back((path.last, now));
        path.last
    }

    /// Records an answer.
    pub fn answered(&mut self, peer: NodeId, link: usize, number: u32, now: Time) {
        let Some(path) = self.paths.get_mut(&(peer, link)) else { return };
        path.expire_requests(now);
        let Some(place) = path.open.iter().position(|(open, _)| *open == number) else { return };
        let Some((_, at)) = path.open.remove(place) else { return };
        let took = now.since(at);
        let quality = &mut path.quality;
        quality.asked += 1;
        quality.round_trip = Some(quality.round_trip.map_or(took, |old| (old * 7 + took) / 8));
    }

    /// What is known of a link to a peer.
    pub fn quality(&self, peer: NodeId, link: usize) -> Quality {
        self.paths.get(&(peer, link)).map_or(Quality::default(), |path| path.quality)
    }

    /// Forgets peers.
    pub fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.paths.retain(|(peer, _), _| keep(*peer));
    }
}

impl Path {
    fn expire_requests(&mut self, now: Time) {
        while self.open.front().is_some_and(|(_, at)| now.since(*at) > TIMEOUT) {
            self.open.pop_front();
            self.quality.asked += 1;
            self.quality.lost += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_answered_late_or_twice_counts_once() {
        let (mut echoes, peer) = (Echoes::default(), NodeId(2));
        let at = |ms| Time::since_start(Duration::from_millis(ms));
        let first = echoes.ask(peer, 0, at(0));
        echoes.answered(peer, 0, first, at(8));
        echoes.answered(peer, 0, first, at(9));
        assert_eq!(echoes.quality(peer, 0).round_trip, Some(Duration::from_millis(8)));
        let lost = echoes.ask(peer, 0, at(1000));
        let next = echoes.ask(peer, 0, at(3100));
        echoes.answered(peer, 0, lost, at(3101));
        echoes.answered(peer, 0, next, at(3116));
        let quality = echoes.quality(peer, 0);
        assert_eq!((quality.asked, quality.lost), (3, 1));
        assert_eq!(quality.round_trip, Some(Duration::from_millis(9)), "7/8 of 8 and 1/8 of 16");
        assert_eq!(echoes.quality(peer, 1), Quality::default());
    }
}
