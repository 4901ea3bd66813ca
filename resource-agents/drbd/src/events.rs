//! Reads the output of `drbdsetup events2 --now`.

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde::de::value::{Error, StrDeserializer};

use crate::status::{Connection, Disk, Peer, PeerVolume, Status, Volume};

/// The beginnings of the phases of the replication in which one side catches up.
const RESYNC_PHASES: [&str; 7] =
    ["StartingSync", "WFBitMap", "WFSyncUUID", "Sync", "PausedSync", "Ahead", "Behind"];

/// One line.
struct Object<'a> {
    kind: &'a str,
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

    fn get(&self, key: &str) -> &'a str {
        self.fields.iter().find(|field| field.0 == key).map_or("", |field| field.1)
    }

    fn disk(&self, key: &str) -> Disk {
        Disk::deserialize(StrDeserializer::<Error>::new(self.get(key))).unwrap_or(Disk::DUnknown)
    }

    fn volume(&self) -> u32 {
        self.get("volume").parse().unwrap_or(0)
    }
}

/// The resources that are up, sorted by name.
pub fn read(text: &str) -> Vec<Status> {
    let mut resources: BTreeMap<&str, Vec<Object<'_>>> = BTreeMap::new();
    for object in text.lines().filter_map(Object::read) {
        resources.entry(object.get("name")).or_default().push(object);
    }
    resources.iter().map(|(name, objects)| status(name, objects)).filter(Status::is_up).collect()
}

/// One resource, which may be down.
pub fn read_one(text: &str, name: &str) -> Status {
    let found = read(text).into_iter().find(|it| it.name == name);
    found.unwrap_or_else(|| Status { name: name.into(), ..Status::default() })
}

fn status(name: &str, objects: &[Object<'_>]) -> Status {
    let all = |kind: &'static str| objects.iter().filter(move |it| it.kind == kind);
    let volumes = Vec::from_iter(all("device").map(|it| Volume {
        number: it.volume(),
        disk: it.disk("disk"),
        is_client: it.get("client") == "yes" && it.disk("disk") == Disk::Diskless,
        has_quorum: it.get("quorum") != "no",
        size_kib: it.get("size").parse().ok(),
    }));
    let devices = |id| all("peer-device").filter(move |device| device.get("peer-node-id") == id);
    let peers = all("connection").map(|it| Peer {
        name: Some(it.get("conn-name")).filter(|name| !["", "peer"].contains(name)).map(Into::into),
        connection: match it.get("connection") {
            // The comparison of the data follows, which may still find a split brain.
            "Connected"
                if devices(it.get("peer-node-id"))
                    .map(|it| it.get("replication") == "Off")
                    .min()
                    == Some(true) =>
            {
                Connection::Pending("WFReportParams".into())
            }
            "Connected" => Connection::Connected,
            "StandAlone" => Connection::StandAlone,
            phase => Connection::Pending(phase.into()),
        },
        primary: it.get("role") == "Primary",
        volumes: devices(it.get("peer-node-id"))
            .map(|device| peer_volume(device, &volumes))
            .collect(),
    });
    let primary = all("resource").any(|it| it.get("role") == "Primary");
    let awaits_fencing =
        all("resource").any(|it| it.get("suspended").split(',').any(|reason| reason == "fencing"));
    Status {
        name: name.into(),
        primary,
        awaits_fencing,
        peers: peers.collect(),
        volumes,
        isolated_since: None,
    }
}

fn is_resync(replication: &str) -> bool {
    RESYNC_PHASES.iter().any(|phase| replication.starts_with(phase))
}

fn peer_volume(object: &Object<'_>, own: &[Volume]) -> PeerVolume {
    let (number, replication) = (object.volume(), object.get("replication"));
    let out_of_sync_kib: Option<u64> = object.get("out-of-sync").parse().ok();
    // It has two decimals. DRBD 8.4 does not print it.
    let printed = object.get("done").replace('.', "").parse().ok();
    let computed = || {
        let size = own.iter().find(|it| it.number == number)?.size_kib?;
        size.saturating_sub(out_of_sync_kib?)
            .saturating_mul(10_000)
            .checked_div(size)?
            .try_into()
            .ok()
    };
    PeerVolume {
        number,
        disk: object.disk("peer-disk"),
        is_client: object.get("peer-client") == "yes",
        replication: replication.into(),
        in_sync: is_resync(replication).then(|| printed.or_else(computed).unwrap_or(0).min(10_000)),
        out_of_sync_kib,
    }
}

/// For tests: what DRBD 8.4 prints for `r0` in the state `ROLE CONNECTION PEER-ROLE DISK PEER-DISK`. As in `/proc/drbd`, the
/// phase of a resynchronization, which is 40 % done, may stand for the connection.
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
