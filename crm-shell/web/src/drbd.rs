//! The state of DRBD volumes, as the API presents it.

use std::collections::BTreeSet;

use crm_core::agents::{Facts, Manages};
use crm_core::scheduler::model::{Cluster, View as _};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Debug, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "DrbdVolume")]
pub struct Volume {
    resource: String,
    volume: String,
    role: String,
    disk: String,
    peers: Vec<Peer>,
}

#[derive(Debug, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "DrbdPeer")]
struct Peer {
    name: String,
    connection: String,
    role: String,
    disk: String,
    replication: String,
    /// Only during a resync.
    percent_in_sync: Option<f64>,
    out_of_sync_kib: Option<u64>,
}

/// What DRBD 8.4 prints instead of the name of its only peer.
const UNNAMED: &str = "peer";

/// Names the peers of `node` that DRBD has not named. That is the one other node on which the cluster runs the DRBD
/// resource, or the other member if there are two and both should run it.
pub fn name_peers(volumes: &mut [Volume], node: &str, cluster: &Cluster) {
    for Volume { resource, peers, .. } in volumes {
        let [peer] = &mut peers[..] else { continue };
        if peer.name != UNNAMED {
            continue;
        }
        let leaves = cluster.top.iter().flat_map(|&top| cluster.leaves(top));
        let instances: Vec<_> = leaves
            .filter(|&leaf| Facts::of(&cluster[leaf].agent).manages == Manages::Drbd)
            .filter(|&leaf| cluster.params(leaf, None).get("drbd_resource") == Some(resource))
            .collect();
        let active = instances.iter().flat_map(|&leaf| &cluster[leaf].active_on);
        let mut nodes: BTreeSet<&str> = active.map(|&at| &*cluster[at].name).collect();
        if cluster.nodes.len() == 2 && instances.len() == 2 {
            nodes.extend(cluster.nodes.iter().map(|member| &*member.name));
        }
        nodes.remove(node);
        if let [other] = Vec::from_iter(nodes)[..] {
            peer.name = other.into();
        }
    }
}

/// `text` is the output of `drbdsetup`.
pub fn volumes(text: &str) -> Vec<Volume> {
    let mut all = Vec::new();
    for status in crm_drbd::read(text) {
        all.extend(status.volumes.iter().map(|volume| Volume {
            resource: status.name.clone(),
            volume: volume.number.to_string(),
            role: role(status.primary).into(),
            disk: volume.disk.to_string(),
            peers: status.peers.iter().map(|it| peer(it, volume.number)).collect(),
        }));
    }
    all
}

fn role(is_primary: bool) -> &'static str {
    if is_primary { "Primary" } else { "Secondary" }
}

fn peer(peer: &crm_drbd::Peer, number: u32) -> Peer {
    let volume = peer.volumes.iter().find(|it| it.number == number);
    Peer {
        name: peer.name.as_deref().unwrap_or(UNNAMED).into(),
        connection: peer.connection.to_string(),
        role: if peer.is_connected() { role(peer.primary) } else { "Unknown" }.into(),
        disk: volume.map(|it| it.disk.to_string()).unwrap_or_default(),
        replication: volume.map(|it| it.replication.clone()).unwrap_or_default(),
        percent_in_sync: volume.and_then(|it| it.in_sync).map(|done| f64::from(done) / 100.0),
        out_of_sync_kib: volume.and_then(|it| it.out_of_sync_kib),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_of_drbd_8_4_gets_the_name_of_its_node() {
        use crm_core::scheduler::{Input, status};
        let name = |printed: &str, members: &str| {
            let nodes: String =
                members.chars().map(|name| format!("<node id='{name}' uname='{name}'/>")).collect();
            let cib = crm_core::cib::parse(&format!(
                "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes>{nodes}</nodes><resources>\
                 <clone id='c'><primitive id='d' class='ocf' provider='linbit' type='drbd'><instance_attributes id='i'>\
                 <nvpair id='p' name='drbd_resource' value='r0'/></instance_attributes></primitive></clone>\
                 </resources><constraints/></configuration><status/></cib>"
            ))
            .unwrap();
            let mut all = volumes(&format!(
                "exists connection name:r0 conn-name:{printed}\nexists device name:r0 volume:0\n"
            ));
            name_peers(&mut all, "a", &status(&Input::new(&cib, Default::default())));
            all.remove(0).peers.remove(0).name
        };
        assert_eq!([name("peer", "ab"), name("x", "ab"), name("peer", "abc")], ["b", "x", "peer"]);
    }

    #[test]
    fn resync_progress_is_reported_or_estimated() {
        let state = |rest: &str| {
            let mut all = volumes(&format!(
                "exists resource name:r0 role:Primary\n\
                 exists connection name:r0 conn-name:b connection:Connected role:Secondary\n\
                 exists device name:r0 volume:0 minor:0 disk:UpToDate size:1000\n\
                 exists peer-device name:r0 conn-name:b volume:0 peer-disk:Inconsistent {rest}\n\
                 exists -\n"
            ));
            assert_eq!(
                (all.len(), &*all[0].role, &*all[0].peers[0].disk),
                (1, "Primary", "Inconsistent")
            );
            all.remove(0).peers.remove(0).percent_in_sync
        };
        assert_eq!(state("replication:SyncSource out-of-sync:250 done:12.50"), Some(12.5));
        assert_eq!(state("replication:SyncSource out-of-sync:250"), Some(75.0));
        assert_eq!(state("replication:Established out-of-sync:0"), None);
    }
}
