//! Parses the output of `drbdsetup events2 --now`.
//!
//! Each line has the form `exists KIND KEY:VALUE ...` and describes one object: a `resource`, a `device` (a local
//! volume), a `connection` to a peer, or a `peer-device` (a volume of that peer).

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde::de::value::{Error, StrDeserializer};

use crate::stall::{Counters, Requests};
use crate::status::{Connection, Disk, FULLY_IN_SYNC, Peer, PeerVolume, Status, Volume};

/// The prefixes of the replication states in which one side catches up.
const RESYNC_PHASES: [&str; 7] =
    ["StartingSync", "WFBitMap", "WFSyncUUID", "Sync", "PausedSync", "Ahead", "Behind"];

/// One line of the output.
struct Object<'a> {
    kind: &'a str,
    /// Its `KEY:VALUE` pairs.
    fields: Vec<(&'a str, &'a str)>,
}

impl<'a> Object<'a> {
    fn read(line: &'a str) -> Option<Object<'a>> {
        let mut words = line.trim_start().strip_prefix("exists ")?.split_whitespace();
        Some(Object {
            kind: words.next()?,
            fields: words.filter_map(|word| word.split_once(':')).collect(),
        })
    }

    /// Returns the value of a field, or "" if the line lacks the field.
    fn get(&self, key: &str) -> &'a str {
        self.fields.iter().find(|(name, _)| *name == key).map_or("", |(_, value)| *value)
    }

    /// Parses a field as the name of a variant of [`Disk`].
    fn disk(&self, key: &str) -> Disk {
        let name = StrDeserializer::<Error>::new(self.get(key));
        Disk::deserialize(name).unwrap_or(Disk::DUnknown)
    }

    fn counter(&self, key: &str) -> Option<u64> {
        self.get(key).parse().ok()
    }

    fn volume_number(&self) -> u32 {
        self.get("volume").parse().unwrap_or(0)
    }
}

/// Returns the resources that are up, sorted by name.
pub fn read(text: &str) -> Vec<Status> {
    let mut resources: BTreeMap<&str, Vec<Object<'_>>> = BTreeMap::new();
    for object in text.lines().filter_map(Object::read) {
        resources.entry(object.get("name")).or_default().push(object);
    }

    resources
        .iter()
        .map(|(name, objects)| read_status(name, objects))
        .filter(Status::is_up)
        .collect()
}

/// Returns the resource with this name, which may be down.
pub fn read_one(text: &str, name: &str) -> Status {
    let status = read(text).into_iter().find(|status| status.name == name);
    status.unwrap_or_else(|| Status { name: name.into(), ..Status::default() })
}

fn of_kind<'a>(objects: &'a [Object<'a>], kind: &str) -> impl Iterator<Item = &'a Object<'a>> {
    objects.iter().filter(move |object| object.kind == kind)
}

/// Builds the status of a resource from all of its objects.
fn read_status(name: &str, objects: &[Object<'_>]) -> Status {
    let volumes: Vec<Volume> = of_kind(objects, "device").map(read_volume).collect();
    let peers = of_kind(objects, "connection")
        .map(|connection| read_peer(connection, objects, &volumes))
        .collect();

    let primary = of_kind(objects, "resource").any(|resource| resource.get("role") == "Primary");
    let awaits_fencing = of_kind(objects, "resource")
        .flat_map(|resource| resource.get("suspended").split(','))
        .any(|reason| reason == "fencing");

    Status { name: name.into(), primary, awaits_fencing, peers, volumes, ..Status::default() }
}

fn read_volume(device: &Object<'_>) -> Volume {
    let disk = device.disk("disk");
    Volume {
        number: device.volume_number(),
        disk,
        is_client: device.get("client") == "yes" && disk == Disk::Diskless,
        has_quorum: device.get("quorum") != "no",
        size_kib: device.get("size").parse().ok(),
    }
}

fn read_peer(connection: &Object<'_>, objects: &[Object<'_>], local_volumes: &[Volume]) -> Peer {
    let node_id = connection.get("peer-node-id");
    let devices: Vec<&Object<'_>> = of_kind(objects, "peer-device")
        .filter(|device| device.get("peer-node-id") == node_id)
        .collect();

    let name = match connection.get("conn-name") {
        // DRBD 8.4 does not name its only peer.
        "" | "peer" => None,
        name => Some(name.into()),
    };
    Peer {
        name,
        connection: read_connection_state(connection, &devices),
        primary: connection.get("role") == "Primary",
        volumes: devices.iter().map(|device| read_peer_volume(device, local_volumes)).collect(),
    }
}

fn read_connection_state(connection: &Object<'_>, peer_devices: &[&Object<'_>]) -> Connection {
    let is_replication_off = !peer_devices.is_empty()
        && peer_devices.iter().all(|device| device.get("replication") == "Off");

    match connection.get("connection") {
        // The handshake has yet to compare the data, and may still find a split brain.
        "Connected" if is_replication_off => Connection::Pending("WFReportParams".into()),
        "Connected" => Connection::Connected,
        "StandAlone" => Connection::StandAlone,
        phase => Connection::Pending(phase.into()),
    }
}

fn is_resync(replication: &str) -> bool {
    RESYNC_PHASES.iter().any(|phase| replication.starts_with(phase))
}

fn read_peer_volume(device: &Object<'_>, local_volumes: &[Volume]) -> PeerVolume {
    let mut volume = PeerVolume {
        number: device.volume_number(),
        disk: device.disk("peer-disk"),
        is_client: device.get("peer-client") == "yes",
        replication: device.get("replication").into(),
        in_sync: None,
        out_of_sync_kib: device.get("out-of-sync").parse().ok(),
    };

    if is_resync(&volume.replication) {
        // `done` is a percentage with two decimals. DRBD 8.4 does not print it.
        let printed = device.get("done").replace('.', "").parse().ok();
        let in_sync = printed.or_else(|| compute_in_sync(&volume, local_volumes)).unwrap_or(0);
        volume.in_sync = Some(in_sync.min(FULLY_IN_SYNC));
    }
    volume
}

/// Computes [`PeerVolume::in_sync`] from the size of the volume and the amount that is out of sync.
fn compute_in_sync(peer_volume: &PeerVolume, local_volumes: &[Volume]) -> Option<u16> {
    let local = local_volumes.iter().find(|volume| volume.number == peer_volume.number)?;
    let size_kib = local.size_kib?;
    let in_sync_kib = size_kib.saturating_sub(peer_volume.out_of_sync_kib?);

    let share = in_sync_kib.saturating_mul(FULLY_IN_SYNC.into()).checked_div(size_kib)?;
    share.try_into().ok()
}

/// Returns the counters of those volumes of a resource that have a disk and all of their counters.
pub(crate) fn counters(text: &str, name: &str) -> Vec<Counters> {
    let objects: Vec<Object<'_>> =
        text.lines().filter_map(Object::read).filter(|object| object.get("name") == name).collect();

    of_kind(&objects, "device")
        .filter(|device| device.disk("disk") >= Disk::Inconsistent)
        .filter_map(|device| read_counters(device, &objects))
        .collect()
}

fn read_counters(device: &Object<'_>, objects: &[Object<'_>]) -> Option<Counters> {
    let volume = device.volume_number();

    let mut completed = 0_u64;
    for key in ["read", "written", "al-writes", "bm-writes"] {
        completed = completed.wrapping_add(device.counter(key)?);
    }

    let mut pending_at_peers = 0_u64;
    let mut sent_to_good_peers = Vec::new();
    for peer in of_kind(objects, "peer-device").filter(|peer| peer.volume_number() == volume) {
        if peer.get("replication") == "Off" {
            continue;
        }
        pending_at_peers = pending_at_peers.saturating_add(peer.counter("pending")?);
        if peer.disk("peer-disk") == Disk::UpToDate {
            sent_to_good_peers.push(peer.counter("sent")?);
        }
    }

    Some(Counters {
        volume,
        minor: device.counter("minor")?,
        disk: Requests { pending: device.counter("lower-pending")?, completed },
        written_kib: device.counter("written")?,
        sent_kib: sent_to_good_peers.into_iter().min(),
        pending_at_peers,
    })
}

/// For tests: what DRBD 8.4 prints for `r0` in the state `ROLE CONNECTION PEER-ROLE DISK PEER-DISK`.
///
/// As in `/proc/drbd`, the phase of a resynchronization may stand for the connection. It is then 40 % done.
#[doc(hidden)]
pub fn example(state: &str) -> String {
    let mut words = state.split_whitespace();
    let [role, link, peer, disk, peer_disk] =
        std::array::from_fn(|_| words.next().unwrap_or_default());

    let (connection, replication) = match link {
        "Connecting" | "StandAlone" => (link, "Off"),
        "Connected" => (link, "Established"),
        phase => ("Connected", phase),
    };
    let out_of_sync = if is_resync(replication) { 600 } else { 0 };

    format!(
        "exists resource name:r0 role:{role} suspended:no\n\
         exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:{peer}\n\
         exists device name:r0 volume:0 minor:0 disk:{disk} size:1000\n\
         exists peer-device name:r0 peer-node-id:0 volume:0 replication:{replication} peer-disk:{peer_disk} out-of-sync:{out_of_sync}\n\
         exists -\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_target_of_a_resynchronization_has_a_progress() {
        let target = example("Secondary SyncTarget Primary Inconsistent UpToDate");
        assert_eq!(read_one(&target, "r0").progress(), Some(40));
        assert_eq!(
            read_one(&target.replace("out-of-sync", "done:7.50 x"), "r0").progress(),
            Some(7)
        );
        for state in [
            "Primary SyncSource Secondary UpToDate Inconsistent",
            "Secondary VerifyT Primary Outdated UpToDate",
        ] {
            assert_eq!(read_one(&example(state), "r0").progress(), None);
        }
    }

    #[test]
    fn a_handshake_is_no_connection_yet() {
        assert!(
            !read_one(&example("Primary Off Unknown UpToDate Outdated"), "r0").peers[0]
                .is_connected()
        );
    }

    #[test]
    fn a_resource_without_volumes_is_down() {
        assert_eq!(read("exists resource name:r0 role:Secondary\nexists -\n"), []);
    }
}
