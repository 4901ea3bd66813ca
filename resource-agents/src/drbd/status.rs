//! What DRBD says of a resource, and what follows for its promotion. Two languages: that of 8.4
//! (`drbdsetup sh-status`) and that of 9 (`drbdsetup events2 --now`).

use std::collections::BTreeMap;

/// State of a resource on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether the kernel knows it.
    pub configured: bool,
    /// This node may write.
    pub primary: bool,
    /// States of its own disks, by volume, without those that are diskless on purpose.
    pub disks: Vec<String>,
    /// This node has no disks on purpose.
    pub client: bool,
    /// Enough nodes are there to write.
    pub quorum: bool,
    /// The others.
    pub peers: Vec<Peer>,
}

/// Another node with the resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// Its name, where it is known.
    pub name: String,
    /// State of the connection.
    pub connection: String,
    /// It may write.
    pub primary: bool,
    /// States of its disks, by volume.
    pub disks: Vec<String>,
    /// How many of its volumes are diskless on purpose.
    pub client_volumes: usize,
}

/// The state of a disk that has the newest data.
pub const GOOD: &str = "UpToDate";

impl Peer {
    fn is_good(&self) -> bool {
        !self.disks.is_empty() && self.disks.iter().all(|disk| disk == GOOD)
    }

    /// DRBD 8.4 names the phase of a resynchronization in place of `Connected`.
    pub fn is_connected(&self) -> bool {
        const CONNECTED: [&str; 9] = [
            "Connected",
            "StartingSync",
            "WFBitMap",
            "WFSyncUUID",
            "Sync",
            "PausedSync",
            "Verify",
            "Ahead",
            "Behind",
        ];
        CONNECTED.iter().any(|state| self.connection.starts_with(state))
    }

    /// It has no disks on purpose.
    pub fn is_client(&self) -> bool {
        !self.disks.is_empty() && self.client_volumes == self.disks.len()
    }

    fn is_unknown(&self) -> bool {
        self.disks.is_empty() || self.disks.iter().any(|disk| disk == "DUnknown")
    }
}

/// The value behind `KEY:` among some words; empty if it is not there.
fn value<'a>(words: &[&'a str], key: &str) -> &'a str {
    let value = |word: &'a str| word.strip_prefix(key)?.strip_prefix(':');
    words.iter().copied().find_map(value).unwrap_or_default()
}

/// What to do with the promotion score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Score {
    /// This much.
    Set(u32),
    /// It must not be promoted.
    Remove,
    /// It is between two states: what was said before holds.
    Keep,
}

impl Status {
    /// Reads the variables that DRBD 8.4 prints, a block for each volume.
    pub fn read_84(text: &str) -> Self {
        let mut status = Self { quorum: true, ..Self::default() };
        let mut peer = Peer::default();
        for (name, value) in text.lines().filter_map(|line| line.trim().split_once('=')) {
            let value = value.trim_matches(['"', '\'']);
            match name {
                "_role" if matches!(value, "Primary" | "Secondary") => {
                    status.configured = true;
                    status.primary |= value == "Primary";
                }
                "_cstate" => value.clone_into(&mut peer.connection),
                "_peer" => peer.primary |= value == "Primary",
                "_disk" if !value.is_empty() => status.disks.push(value.to_owned()),
                "_pdsk" if !value.is_empty() => peer.disks.push(value.to_owned()),
                _ => {}
            }
        }
        if status.configured {
            status.peers.push(peer);
        }
        status
    }

    /// Reads the events that DRBD 9 prints of what there is.
    pub fn read_9(text: &str, resource: &str) -> Self {
        let mut status = Self { quorum: true, ..Self::default() };
        let mut peers: BTreeMap<&str, Peer> = BTreeMap::new();
        let mut volumes = 0;
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [_, object, rest @ ..] = &words[..] else { continue };
            let get = |key: &str| value(rest, key);
            if words[0] != "exists" || get("name") != resource {
                continue;
            }
            let peer = get("peer-node-id");
            match *object {
                "resource" => {
                    status.configured = true;
                    status.primary = get("role") == "Primary";
                }
                "connection" => {
                    let peer = peers.entry(peer).or_default();
                    get("conn-name").clone_into(&mut peer.name);
                    get("connection").clone_into(&mut peer.connection);
                    peer.primary = get("role") == "Primary";
                }
                "device" => {
                    volumes += 1;
                    if (get("client"), get("disk")) != ("yes", "Diskless") {
                        status.disks.push(get("disk").to_owned());
                    }
                    status.quorum &= get("quorum") != "no";
                }
                "peer-device" => {
                    let peer = peers.entry(peer).or_default();
                    peer.disks.push(get("peer-disk").to_owned());
                    peer.client_volumes += usize::from(get("peer-client") == "yes");
                }
                _ => {}
            }
        }
        status.client = volumes > 0 && status.disks.is_empty();
        status.peers = peers.into_values().collect();
        status
    }

    fn has_only(&self, states: &[&str]) -> bool {
        !self.disks.is_empty() && self.disks.iter().all(|disk| states.contains(&&**disk))
    }

    /// All data can be read somewhere, and is the newest that is known.
    pub fn has_good_data(&self) -> bool {
        self.has_only(&[GOOD]) || self.has_good_peer()
    }

    /// The peers that store data; a diskless tie-breaker is none.
    fn storage_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| !peer.is_client())
    }

    /// Whether the state of some peer's disk is unknown.
    pub fn has_unknown_peer(&self) -> bool {
        self.storage_peers().any(Peer::is_unknown)
    }

    fn has_only_good_peers(&self) -> bool {
        self.has_good_peer() && self.storage_peers().all(Peer::is_good)
    }

    /// Whether every disk of every node is up to date.
    pub fn is_fully_replicated(&self) -> bool {
        self.quorum && self.has_only(&[GOOD]) && self.has_only_good_peers()
    }

    fn has_good_peer(&self) -> bool {
        self.peers.iter().any(Peer::is_good)
    }

    /// Another node may write.
    pub fn has_primary_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.primary)
    }

    /// Another node may write, and its data is good.
    pub fn has_healthy_primary_peer(&self) -> bool {
        self.has_primary_peer() && self.has_good_peer()
    }

    /// How much this node wants to be promoted. The four numbers are those of `adjust_master_score`.
    pub fn score(&self, [consistent, remote, alone, best]: [u32; 4]) -> Score {
        let set = |score| if score == 0 { Score::Remove } else { Score::Set(score) };
        if !self.configured || !self.quorum {
            return Score::Remove;
        }
        let all_good = self.has_only_good_peers();
        if self.client {
            return match self.has_good_peer() {
                true if self.primary || all_good => set(best.saturating_sub(1)),
                true => set(alone.saturating_sub(1)),
                false => Score::Remove,
            };
        }
        if self.has_only(&[GOOD]) {
            let lonely = !self.primary && self.has_unknown_peer();
            return set(if lonely { alone } else { best });
        }
        if self.has_good_peer() {
            return set(remote);
        }
        if self.disks.iter().any(|disk| matches!(&**disk, "Attaching" | "Negotiating")) {
            return Score::Keep;
        }
        if self.has_only(&[GOOD, "Consistent"]) { set(consistent) } else { Score::Remove }
    }

    /// Why it cannot be promoted, as far as its data is the reason.
    pub fn obstacle(&self, resource: &str) -> Option<String> {
        if self.has_good_data() {
            return None;
        }
        let bad = self.disks.iter().find(|disk| !matches!(&***disk, GOOD | "Consistent"))?;
        Some(format!(
            "the data of {resource} on this node is {bad}: bring the node with good data back. If that is lost \
             permanently, \"drbdadm primary --force {resource}\" accepts this data as it is"
        ))
    }

    /// What an administrator has to do about connections that DRBD has given up.
    pub fn trouble(&self, resource: &str) -> Option<String> {
        let cut = self.peers.iter().find(|peer| peer.connection == "StandAlone")?;
        let peer = if cut.name.is_empty() { "its peer" } else { &cut.name };
        // Short: a reason is cut off after 250 characters, and the commands are what matters.
        Some(format!(
            "{resource} is no longer replicated to {peer}. After a split brain, where changes may be lost: drbdadm \
             disconnect {resource}; drbdadm secondary {resource}; drbdadm connect --discard-my-data {resource}; then \
             on the other node: drbdadm connect {resource}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCORES: [u32; 4] = [0, 10, 1000, 10_000];

    fn old(role: &str, connection: &str, peer: &str, disk: &str, other: &str) -> Status {
        Status::read_84(&format!(
            "_minor=0\n_res_name=r0\n_known=Configured\n_cstate={connection}\n_role={role}\n_peer={peer}\n\
             _disk={disk}\n_pdsk={other}\n_flags_susp=\n\n_sh_status_process\n"
        ))
    }

    /// The states through which a pair of nodes goes.
    #[test]
    fn only_good_data_wants_to_be_promoted() {
        for (status, wanted) in [
            (
                old("Secondary", "Connected", "Secondary", "UpToDate", "UpToDate"),
                Score::Set(10_000),
            ),
            (old("Secondary", "Connected", "Primary", "UpToDate", "UpToDate"), Score::Set(10_000)),
            (old("Secondary", "WFConnection", "Unknown", "UpToDate", "DUnknown"), Score::Set(1000)),
            (old("Primary", "WFConnection", "Unknown", "UpToDate", "DUnknown"), Score::Set(10_000)),
            (old("Secondary", "SyncTarget", "Primary", "Inconsistent", "UpToDate"), Score::Set(10)),
            (
                old("Secondary", "WFConnection", "Unknown", "Inconsistent", "DUnknown"),
                Score::Remove,
            ),
            (old("Secondary", "WFConnection", "Unknown", "Outdated", "DUnknown"), Score::Remove),
            (old("Secondary", "WFConnection", "Unknown", "Consistent", "DUnknown"), Score::Remove),
            (old("Secondary", "WFConnection", "Unknown", "Diskless", "DUnknown"), Score::Remove),
            (old("Secondary", "WFReportParams", "Unknown", "Negotiating", "DUnknown"), Score::Keep),
            (Status::read_84(""), Score::Remove),
        ] {
            assert_eq!(status.score(SCORES), wanted, "{status:?}");
        }
    }

    const NINE: &str = "\
exists resource name:r0 role:Secondary suspended:no
exists connection name:r0 peer-node-id:1 conn-name:b connection:Connected role:Primary
exists connection name:r0 peer-node-id:2 conn-name:c connection:StandAlone role:Unknown
exists device name:r0 volume:0 minor:0 backing_dev:/dev/x disk:UpToDate client:no quorum:yes
exists peer-device name:r0 peer-node-id:1 conn-name:b volume:0 replication:Established peer-disk:UpToDate peer-client:no
exists peer-device name:r0 peer-node-id:2 conn-name:c volume:0 replication:Off peer-disk:DUnknown peer-client:no
exists resource name:r1 role:Primary suspended:no
exists -
";

    #[test]
    fn three_nodes_of_drbd_9() {
        let status = Status::read_9(NINE, "r0");
        assert!(status.configured && !status.primary && status.has_healthy_primary_peer());
        assert_eq!(status.score(SCORES), Score::Set(1000));
        assert!(status.trouble("r0").unwrap().contains("replicated to c."));
        let lonely = Status::read_9(&NINE.replace("quorum:yes", "quorum:no"), "r0");
        assert_eq!(lonely.score(SCORES), Score::Remove);
        let client = Status::read_9(
            &NINE.replace("disk:UpToDate client:no", "disk:Diskless client:yes"),
            "r0",
        );
        assert_eq!(client.score(SCORES), Score::Set(999));
        assert!(!Status::read_9(NINE, "r2").configured);
    }

    #[test]
    fn a_diskless_tie_breaker_scores_below_a_disk() {
        let tie_breaker = NINE
            .replace("StandAlone role:Unknown", "Connected role:Secondary")
            .replace("DUnknown peer-client:no", "Diskless peer-client:yes");
        assert_eq!(Status::read_9(&tie_breaker, "r0").score(SCORES), Score::Set(10_000));
        let itself = NINE
            .replace("disk:UpToDate client:no", "disk:Diskless client:yes")
            .replace("DUnknown", "UpToDate");
        assert_eq!(Status::read_9(&itself, "r0").score(SCORES), Score::Set(9999));
    }

    #[test]
    fn obstacles_name_the_way_out() {
        let outdated = old("Secondary", "WFConnection", "Unknown", "Outdated", "DUnknown");
        assert!(outdated.obstacle("r0").unwrap().contains("on this node is Outdated"));
        let synced = old("Secondary", "SyncTarget", "Primary", "Inconsistent", "UpToDate");
        assert_eq!(synced.obstacle("r0"), None);
        let split = old("Primary", "StandAlone", "Unknown", "UpToDate", "DUnknown");
        let trouble = split.trouble("r0").unwrap();
        assert!(trouble.contains("drbdadm connect --discard-my-data r0") && trouble.len() < 250);
        assert_eq!(synced.trouble("r0"), None);
    }
}
