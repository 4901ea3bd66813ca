//! Reads the state of DRBD volumes from the output of `drbdsetup events2`, which DRBD 9 and 8.4.6 or later provide.

use std::collections::BTreeSet;

use crm_core::scheduler::model::{Cluster, View as _};
use schemars::JsonSchema;
use serde::Serialize;

/// A shell command that prints the state, or nothing if DRBD is not loaded.
pub const COMMAND: &str =
    "[ ! -e /proc/drbd ] || timeout 5 drbdsetup events2 --now --statistics all";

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
            .filter(|&leaf| &*cluster[leaf].agent.kind == "drbd")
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

/// The words of one line.
struct Object<'a>(Vec<&'a str>);

impl Object<'_> {
    fn get(&self, key: &str) -> &str {
        self.0.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix(':')).unwrap_or_default()
    }

    fn is(&self, kind: &str) -> bool {
        self.0.starts_with(&["exists", kind])
    }

    fn shares(&self, other: &Object<'_>, keys: &[&str]) -> bool {
        keys.iter().all(|key| self.get(key) == other.get(key))
    }
}

pub fn volumes(text: &str) -> Vec<Volume> {
    let all: Vec<Object<'_>> =
        text.lines().map(|l| Object(l.split_whitespace().collect())).collect();
    let volume = |device: &Object<'_>| {
        let resource = all.iter().find(|o| o.is("resource") && o.shares(device, &["name"]));
        let connections = all.iter().filter(|o| o.is("connection") && o.shares(device, &["name"]));
        let peer = |connection: &Object<'_>| {
            let mut disks = all.iter().filter(|o| o.is("peer-device"));
            let disk = disks.find(|o| {
                o.shares(connection, &["name", "conn-name"]) && o.shares(device, &["volume"])
            });
            peer(device, connection, disk.unwrap_or(&Object(Vec::new())))
        };
        Volume {
            resource: device.get("name").into(),
            volume: device.get("volume").into(),
            role: resource.map_or("Unknown", |resource| resource.get("role")).into(),
            disk: device.get("disk").into(),
            peers: connections.map(peer).collect(),
        }
    };
    all.iter().filter(|o| o.is("device")).map(volume).collect()
}

fn peer(device: &Object<'_>, connection: &Object<'_>, disk: &Object<'_>) -> Peer {
    let number = |text: &str| text.parse::<f64>().ok().filter(|n| n.is_finite());
    // DRBD 8.4 does not print `done`.
    let estimate = || {
        let size = number(device.get("size")).filter(|size| *size > 0.0)?;
        Some(100.0 * (1.0 - number(disk.get("out-of-sync"))? / size))
    };
    let is_syncing = disk.get("replication").contains("Sync");
    Peer {
        name: connection.get("conn-name").into(),
        connection: connection.get("connection").into(),
        role: connection.get("role").into(),
        disk: disk.get("peer-disk").into(),
        replication: disk.get("replication").into(),
        percent_in_sync: number(disk.get("done")).or_else(estimate).filter(|_| is_syncing),
        out_of_sync_kib: disk.get("out-of-sync").parse().ok(),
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
