//! The quorum device: the real qnetd client and server, the real arbiters of a quorum disk, or ping nodes.

use std::time::Instant;

use crm_messaging::config::{ClusterConf, DeviceModel};
use crm_messaging::quorum::Claim;
use crm_sim::witness::{Arbiters, Qnetd};
use crm_witness::wire::Algorithm;

use super::*;

pub(super) enum Witness {
    Net(Box<Qnetd>),
    Disk(Arbiters),
    /// The last claim of each daemon.
    Ping(BTreeMap<NodeId, Claim>),
}

impl Witness {
    pub(super) fn of(conf: &ClusterConf) -> Option<Witness> {
        Some(match conf.device.as_ref()?.model {
            DeviceModel::Net(_) if conf.text().contains("algorithm: lms") => {
                Witness::Net(Box::new(Qnetd::new(Algorithm::Lms)))
            }
            DeviceModel::Net(_) => Witness::Net(Box::new(Qnetd::new(Algorithm::FfSplit))),
            DeviceModel::Disk(_) => Witness::Disk(Arbiters::default()),
            DeviceModel::Ping(_) => Witness::Ping(BTreeMap::new()),
        })
    }
}

impl World {
    /// The ring of a node has started.
    pub(super) fn equip_witness(&mut self, node: NodeId) {
        let (Some(witness), Some(rings)) = (&mut self.witness, &self.wires) else { return };
        match witness {
            Witness::Net(qnetd) => qnetd.equip(rings, node),
            Witness::Disk(arbiters) => arbiters.equip(rings, node),
            Witness::Ping(claims) => _ = claims.remove(&node),
        }
    }

    pub(super) fn yield_vote(&mut self, node: NodeId, yields: bool) {
        if let Some(Witness::Net(qnetd)) = &mut self.witness {
            qnetd.set_yielding(node, yields);
        }
    }

    /// Stops the quorum server, or starts it again.
    pub fn toggle_witness(&mut self, runs: bool) {
        match &mut self.witness {
            Some(Witness::Net(qnetd)) if runs && !qnetd.is_running() => qnetd.start_server(),
            Some(Witness::Net(qnetd)) if !runs => qnetd.stop_server(),
            _ => {}
        }
    }

    pub(super) fn run_witness(&mut self) {
        let (Some(witness), Some(rings)) = (&mut self.witness, &mut self.wires) else { return };
        let cut: BTreeSet<NodeId> = self.no_witness.union(&self.isolated).copied().collect();
        match witness {
            Witness::Net(qnetd) => {
                qnetd.cut = cut;
                qnetd.step(rings);
            }
            Witness::Disk(arbiters) => {
                arbiters.cut = cut;
                arbiters.step(rings);
            }
            Witness::Ping(claims) => {
                for node in rings.ids() {
                    let members = BTreeSet::from_iter(Some(node).filter(|n| !cut.contains(n)));
                    let known = claims.get(&node);
                    if rings.runs(node) && known.is_none_or(|claim| claim.members != members) {
                        let number = known.map_or(1, |claim| claim.number + 1);
                        let claim = Claim { number, members, firm: true, until: Instant::now() };
                        claims.insert(node, claim.clone());
                        rings.with(node, |ring, now| ring.claim(claim, now));
                    }
                }
            }
        }
    }
}
