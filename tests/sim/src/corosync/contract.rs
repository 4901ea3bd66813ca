//! The guarantees of [`crm_messaging::group`], checked on every event that an adapter passes up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher as _};

use bytes::Bytes;
use crm_messaging::group::{Event, NodeId, RingId, View};

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Where a daemon is.
#[derive(Default)]
struct Place {
    ring: Option<RingId>,
    count: usize,
    /// Of its view and all events in it.
    digest: u64,
    is_behind_gap: bool,
    undelivered: VecDeque<Bytes>,
    /// An operator has told it to continue without the votes of other nodes.
    is_forced: bool,
}

/// What the members of one view have been told.
struct Record {
    members: BTreeSet<NodeId>,
    quorate: bool,
    /// The longest sequence of messages without a gap.
    log: Vec<u64>,
    /// The digest with which each member has come, and who has joined from its point of view.
    arrivals: BTreeMap<NodeId, (u64, BTreeSet<NodeId>)>,
}

#[derive(Default)]
pub struct Contract {
    places: BTreeMap<NodeId, Place>,
    views: BTreeMap<RingId, Record>,
    /// Survives restarts.
    last_ring: BTreeMap<NodeId, RingId>,
}

impl Contract {
    pub fn start(&mut self, node: NodeId) {
        self.places.insert(node, Place::default());
    }

    pub fn continue_without(&mut self, node: NodeId) {
        self.places.entry(node).or_default().is_forced = true;
    }

    pub fn sent(&mut self, node: NodeId, message: &Bytes) {
        self.places.entry(node).or_default().undelivered.push_back(message.clone());
    }

    pub fn check(&mut self, node: NodeId, event: &Event) {
        let place = self.places.entry(node).or_default();
        match event {
            Event::View(view) => self.check_view(node, view),
            Event::Gap => (place.is_behind_gap, place.digest) = (true, hash(place.digest)),
            Event::Message { from, data } => {
                if *from == node {
                    assert!(
                        place.undelivered.pop_front().as_ref() == Some(data),
                        "{node} gets its messages out of order"
                    );
                }
                let (message, ring) =
                    (hash((from, data)), place.ring.expect("a message before the first view"));
                let record = self.views.get_mut(&ring).unwrap();
                assert!(
                    record.members.contains(from),
                    "{node} gets a message of {from}, which is no member"
                );
                if !place.is_behind_gap {
                    record.log.extend((record.log.len() == place.count).then_some(message));
                    assert_eq!(
                        record.log[place.count], message,
                        "silent gap: {node} in {ring:?} at {}",
                        place.count
                    );
                }
                (place.count, place.digest) = (place.count + 1, hash((place.digest, message)));
            }
            Event::ListInForce(_) | Event::Silence(_) | Event::Failed(_) => {}
        }
    }

    fn check_view(&mut self, node: NodeId, view: &View) {
        let last = self.last_ring.insert(node, view.ring);
        assert!(
            last.is_none_or(|last| last.seq < view.ring.seq),
            "the ring of {node} goes from {last:?} to {view:?}"
        );
        let is_forced = |member| self.places.get(member).is_some_and(|place| place.is_forced);
        assert!(
            !view.quorate
                || 2 * view.votes >= view.expected_votes
                || view.members.iter().any(is_forced),
            "a minority of daemons has quorum: {view:?}"
        );
        let record = self.views.entry(view.ring).or_insert_with(|| Record {
            members: view.members.clone(),
            quorate: view.quorate,
            log: Vec::new(),
            arrivals: BTreeMap::new(),
        });
        assert_eq!(
            (&record.members, record.quorate),
            (&view.members, view.quorate),
            "two views are {:?}",
            view.ring
        );
        let place = self.places.entry(node).or_default();
        for (other, (digest, joined)) in &record.arrivals {
            let is_together = !view.joined.contains(other);
            assert_eq!(
                is_together,
                !joined.contains(&node),
                "{node} and {other} disagree on who joined {view:?}"
            );
            assert!(
                !is_together || *digest == place.digest,
                "{node} and {other} come together with different messages"
            );
        }
        record.arrivals.insert(node, (place.digest, view.joined.clone()));
        (place.ring, place.count, place.digest, place.is_behind_gap) =
            (Some(view.ring), 0, hash(view.ring), false);
    }
}
