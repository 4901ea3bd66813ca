//! Copies of machines. A copy has the address of its original, and packets go to the one that announced it last.

use crm_messaging::group::{NodeId, View};
use crm_messaging::totem::Effect;

use super::network::Packet;
use super::node::{Node, Nonsense};
use super::world::World;

/// A running copy. The invariants do not cover what it delivers.
pub struct Twin {
    /// Its process.
    pub node: Node,
    /// The other nodes' packets reach it, instead of the original.
    pub has_address: bool,
    /// Its views so far.
    pub views: Vec<View>,
}

impl World {
    /// Boots a copy of a node's disk.
    pub fn start_copy(&mut self, id: NodeId, has_address: bool) {
        self.say(|| format!("a copy of {id:?} starts"));
        let node = self.new_node(id, true);
        self.copies.insert(id, Twin { node, has_address, views: Vec::new() });
    }

    /// Delivers a packet to a copy if it gets there. Returns it if it reaches the original.
    pub(super) fn divert_to_copy(&mut self, packet: Packet) -> Option<Packet> {
        let Some(copy) = self.copies.get_mut(&packet.to) else { return Some(packet) };
        if packet.multicast {
            copy.node.arrive(packet.clone(), self.now);
        } else if copy.has_address {
            copy.node.arrive(packet, self.now);
            return None;
        }
        Some(packet)
    }

    /// Gives a turn to the copies that are due.
    pub(super) fn step_copies(&mut self) {
        let mut sent = Vec::new();
        for (id, copy) in self.copies.iter_mut().filter(|(_, copy)| copy.node.next <= self.now) {
            let done = copy.node.turn(self.now, &mut Nonsense(0, &mut self.packet_rng), |_, _| ());
            copy.has_address |= done.has_announced;
            for effect in done.effects {
                if let Effect::View(view) = effect {
                    copy.views.push(view);
                }
            }
            sent.push((*id, done.sent));
        }

        for (id, packets) in sent {
            self.transmit(id, packets);
        }
    }
}
