//! The ring: who is with whom, and one order of messages for all of them.

use crm_messaging::group::Silence;
use crm_messaging::proto::peer::envelope::Body;

use super::*;
use crate::controller::wire;

impl World {
    /// All live nodes come into one ring.
    pub fn merge_all(&mut self) {
        if self.cables(|_, _| false) {
            return;
        }
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        self.form(&all, &BTreeSet::new());
    }

    /// `some` are cut off from the rest.
    pub fn split(&mut self, some: &[NodeId]) {
        if self.cables(|a, b| some.contains(&a) != some.contains(&b)) {
            return;
        }
        let cut: Vec<NodeId> = some.iter().copied().filter(|n| self.is_up(*n)).collect();
        let rest: Vec<NodeId> = self.nodes.keys().copied().filter(|n| !cut.contains(n)).collect();
        self.form(&cut, &BTreeSet::new());
        self.form(&rest, &BTreeSet::new());
    }

    /// Everybody is cut off from everybody, at the same moment.
    pub fn scatter(&mut self) {
        if self.cables(|_, _| true) {
            return;
        }
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        all.iter().for_each(|n| self.form(&[*n], &BTreeSet::new()));
    }

    /// `some` come into one ring, without the rest.
    pub fn meet(&mut self, some: &[NodeId]) {
        if self.cables(|a, b| !(some.contains(&a) && some.contains(&b))) {
            return;
        }
        let rings: BTreeSet<RingId> =
            some.iter().filter_map(|n| Some(self.nodes.get(n)?.ring)).collect();
        for ring in rings {
            self.reform(ring, |n| !some.contains(&n), &BTreeSet::new());
        }
        self.form(some, &BTreeSet::new());
    }

    pub(super) fn reform(
        &mut self,
        ring: RingId,
        keep: impl Fn(NodeId) -> bool,
        left: &BTreeSet<NodeId>,
    ) {
        let members = self.rings.get(&ring).map(|r| r.members.clone()).unwrap_or_default();
        let rest: Vec<NodeId> =
            members.into_iter().filter(|n| keep(*n) && self.is_up(*n)).collect();
        self.form(&rest, left);
    }

    /// A new ring of `members`. Those that come from the same ring first take what that ring has
    /// ordered, all of them the same.
    pub(super) fn form(&mut self, members: &[NodeId], left: &BTreeSet<NodeId>) {
        if members.is_empty() || self.has_wires() {
            return;
        }
        for &node in members {
            while self.take_one(node) {}
        }
        let members: BTreeSet<NodeId> =
            members.iter().copied().filter(|n| self.is_up(*n)).collect();
        let Some(&lowest) = members.first() else { return };
        self.last_ring += 1;
        let id = RingId { seq: self.last_ring, representative: lowest };
        let before: BTreeMap<NodeId, RingId> =
            members.iter().map(|n| (*n, self.nodes[n].ring)).collect();
        self.rings.insert(id, Ring { members: members.clone(), order: Vec::new() });
        if members.len() == self.count as usize || members.iter().any(|n| self.seen_all.contains(n))
        {
            self.seen_all.extend(members.iter().copied());
        }
        let waits = self.waits_for_all && !self.seen_all.contains(&lowest);
        let alone = self.two_node && self.count == 2 && !waits;
        for &node in &members {
            let old = before[&node];
            let came: BTreeSet<NodeId> =
                before.iter().filter(|(_, r)| **r == old).map(|(n, _)| *n).collect();
            let was = self.rings.get(&old).map(|r| r.members.clone()).unwrap_or_default();
            let view = View {
                ring: id,
                joined: members.difference(&came).copied().collect(),
                departed: was
                    .difference(&came)
                    .map(|n| match left.contains(n) {
                        true => (*n, Departure::Left),
                        false => (*n, Departure::Lost),
                    })
                    .collect(),
                quorate: alone || members.len() * 2 > self.count as usize,
                votes: u32::try_from(members.len()).unwrap(),
                expected_votes: self.count,
                members: members.clone(),
            };
            // This ring loses a node at once, so the failure timeout is zero.
            let is_lost = |it: &&(NodeId, Departure)| it.1 == Departure::Lost;
            for &(lost, _) in view.departed.iter().filter(is_lost) {
                let (length, timeout) = (Duration::ZERO, Duration::ZERO);
                let began = Silence::Began { node: lost, length, timeout };
                self.feed(node, Input::Silence(began));
            }
            let n = self.nodes.get_mut(&node).unwrap();
            n.ring = id;
            n.quorate = view.quorate;
            n.taken = 0;
            self.feed(node, Input::View(view));
        }
    }

    /// The ring orders the next message of one of its members.
    pub(super) fn order_one(&mut self, node: NodeId) -> bool {
        let Some(n) = self.nodes.get_mut(&node) else { return false };
        let (Some(message), ring) = (n.unsent.pop_front(), n.ring) else { return false };
        self.rings.get_mut(&ring).unwrap().order.push((node, message));
        true
    }

    pub(super) fn take_one(&mut self, node: NodeId) -> bool {
        if self.has_wires() {
            return self.take_heard(node);
        }
        let Some(n) = self.nodes.get_mut(&node) else { return false };
        let Some(ring) = self.rings.get(&n.ring) else { return false };
        let Some((from, data)) = ring.order.get(n.taken).cloned() else { return false };
        n.taken += 1;
        let data = match self.bug {
            Some(Bug::AnyBaseWillDo) => self.with_base_of(node, data),
            _ => data,
        };
        let again = match wire::decode(data.clone()) {
            Some(Body::Result(mut result))
                if self.bug == Some(Bug::ResultsCountTwice) && result.rc != 0 =>
            {
                result.call_id += 1;
                Some(wire::encode(Body::Result(result)))
            }
            _ => None,
        };
        let input = if from == GAP { Input::Gap } else { Input::Message { from, data } };
        self.feed(node, input);
        again.into_iter().for_each(|data| self.feed(node, Input::Message { from, data }));
        true
    }

    /// A change as if it had been made from what this node has.
    fn with_base_of(&self, node: NodeId, data: Bytes) -> Bytes {
        let Some(Body::Commit(mut commit)) = wire::decode(data.clone()) else { return data };
        let replica = self.nodes[&node].controller.replica();
        let version = replica.version();
        (commit.admin_epoch, commit.epoch) = (version.admin_epoch, version.epoch);
        commit.chain = replica.chain().0.to_vec().into();
        wire::encode(Body::Commit(commit))
    }
}
