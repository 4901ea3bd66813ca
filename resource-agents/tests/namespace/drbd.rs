//! Our DRBD agent beside LINBIT's, on the same states of a simulated kernel module: exit statuses, promotion scores
//! and calls are equal, except for the differences that `docs/design/lrm.md` lists.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, SFlag, mknod};

use crate::{Call, Case};

pub const CASES: &[Case] = &[
    ("side_by_side_drbd_8_states", states_of_8),
    ("side_by_side_drbd_9_states", states_of_9),
    ("side_by_side_drbd_actions", actions),
    ("killed_start_of_drbd", killed_start),
];

const DISKS: [&str; 8] = [
    "UpToDate",
    "Consistent",
    "Outdated",
    "Inconsistent",
    "Diskless",
    "Failed",
    "Attaching",
    "Negotiating",
];
/// Connection states without a peer, which both versions have.
const DISCONNECTED: [&str; 8] = [
    "StandAlone",
    "Disconnecting",
    "Unconnected",
    "Timeout",
    "BrokenPipe",
    "NetworkFailure",
    "ProtocolError",
    "TearDown",
];
const V8: &str = "8.4.11";
const V9: &str = "9.2.12";

fn original() -> PathBuf {
    let root = std::env::var_os("CRM_DRBD_UTILS").unwrap_or("/".into());
    Path::new(&root).join("usr/lib/ocf/resource.d/linbit/drbd")
}

/// Why a case cannot run here.
pub fn obstacle(name: &str) -> Option<String> {
    if name.contains("drbd") && !nix::unistd::geteuid().is_root() {
        return Some("only root can create a device node".to_owned());
    }
    (name.starts_with("side_by_side_drbd") && !original().exists())
        .then(|| "drbd-utils is neither installed nor unpacked in CRM_DRBD_UTILS".to_owned())
}

/// The simulated module and tools.
struct Kernel(tempfile::TempDir);

/// What an action did.
#[derive(Debug, PartialEq)]
struct Effect {
    code: i32,
    score: String,
    calls: Vec<String>,
}

impl Kernel {
    fn new() -> Self {
        let kernel = Self(tempfile::tempdir().unwrap());
        let path = |name: &str| kernel.0.path().join(name);
        kernel.write("tool", include_str!("drbd.sh"));
        fs::set_permissions(path("tool"), fs::Permissions::from_mode(0o755)).unwrap();
        for name in ["drbdadm", "drbdsetup", "modprobe", "modinfo", "crm_master", "crm_resource"] {
            symlink("tool", path(name)).unwrap();
        }
        symlink("/bin/true", path("sleep")).unwrap();
        mknod(&path("device"), SFlag::S_IFBLK, Mode::empty(), 0).unwrap();
        kernel.write("drbd.conf", "");
        kernel.write("located", "");
        // A /proc in which /proc/drbd can be created.
        let none = None::<&str>;
        mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), none).unwrap();
        fs::create_dir("/run/proc").unwrap();
        mount(Some("/proc"), "/run/proc", none, MsFlags::MS_BIND | MsFlags::MS_REC, none).unwrap();
        mount(Some("tmpfs"), "/proc", Some("tmpfs"), MsFlags::empty(), none).unwrap();
        symlink("/run/proc/self", "/proc/self").unwrap();
        kernel.load(V8);
        kernel
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn load(&self, version: &str) {
        self.write("version", &format!("{version}\n"));
        fs::write("/proc/drbd", format!("version: {version} (api:1)\n")).unwrap();
    }

    fn configure(&self, call: Call, parameters: &str) -> Call {
        let tools = self.0.path().to_str().unwrap();
        let common = "drbd_resource=r0 wfc_timeout=0 CRM_meta_notify=true CRM_meta_clone_max=2 \
            CRM_meta_clone_node_max=1 CRM_meta_master_max=1 CRM_meta_master_node_max=1 \
            CRM_meta_interval=10000 CRM_meta_on_node=n2 crm_feature_set=3.16.2";
        let pairs = common.split_whitespace().chain(parameters.split_whitespace());
        let call = call.set("PATH", &format!("{tools}:/usr/bin:/bin")).set("HA_SBIN_DIR", tools);
        let call =
            call.set("HA_LOGFILE", "/dev/null").param("drbdconf", &format!("{tools}/drbd.conf"));
        pairs.filter_map(|pair| pair.split_once('=')).fold(call, |call, (k, v)| call.param(k, v))
    }

    /// The effects of ours and of the original, each starting from `state`.
    fn both(&self, state: &str, action: &str, parameters: &str) -> [Effect; 2] {
        let theirs = Call::script(original().to_str().unwrap(), "drbd");
        [Call::ours("drbd"), theirs].map(|call| {
            [("state", state), ("score", "kept"), ("calls", "")]
                .iter()
                .for_each(|(n, t)| self.write(n, t));
            let code = self.configure(call, parameters).run(action).code;
            let calls = self.read("calls").lines().map(str::to_owned).collect();
            Effect { code, score: self.read("score").trim().to_owned(), calls }
        })
    }

    /// Checks that both agents do the same, and returns it.
    fn same(&self, state: &str, action: &str, parameters: &str) -> Effect {
        let [ours, mut theirs] = self.both(state, action, parameters);
        // Difference: a connection that DRBD has given up is reported.
        if action == "monitor" && state.contains("StandAlone") {
            theirs.code = if theirs.code == 8 { 191 } else { 190 };
        }
        assert_eq!(ours, theirs, "{action} with {parameters:?} in\n{state}");
        ours
    }

    /// Checks a difference in the score of a monitor.
    fn scores(&self, state: &str, wanted: [&str; 2]) {
        assert_eq!(self.both(state, "monitor", "").map(|effect| effect.score), wanted, "{state}");
    }
}

/// `drbdsetup sh-status` of 8.4, which the original reads, and its `events2`. Disk states are separated by commas, one for each volume.
fn eight(role: &str, disks: &str, connection: &str, peer: &str, peer_disks: &str) -> String {
    let volume = |(number, (disk, peer_disk))| {
        format!(
            "_minor={number}\n_res_name=r0\n_volume={number}\n_known=Configured\n_cstate={connection}\n\
             _role={role}\n_peer={peer}\n_disk={disk}\n_pdsk={peer_disk}\n\n_sh_status_process\n"
        )
    };
    let link = match connection {
        "WFConnection" => "Connecting",
        _ if DISCONNECTED.contains(&connection) => connection,
        _ => "Connected",
    };
    let variables: String =
        disks.split(',').zip(peer_disks.split(',')).enumerate().map(volume).collect();
    variables
        + &nine(role, disks, &[&format!("{link} {peer} {peer_disks}")]).replace("peer0", "peer")
}

/// `drbdsetup events2 --now` of 9. A peer is `CONNECTION ROLE DISKS`; the disk `Client` is diskless on purpose.
fn nine(role: &str, disks: &str, peers: &[&str]) -> String {
    let disk = |state| if state == "Client" { ("Diskless", "yes") } else { (state, "no") };
    let (mut head, mut tail) =
        (format!("exists resource name:r0 role:{role} suspended:no\n"), String::new());
    for (id, peer) in peers.iter().enumerate() {
        let [connection, role, disks] = peer.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{peer}")
        };
        let peer = format!("name:r0 peer-node-id:{id} conn-name:peer{id}");
        head += &format!("exists connection {peer} connection:{connection} role:{role}\n");
        let replication = if connection == "Connected" { "Established" } else { "Off" };
        for (volume, (state, client)) in disks.split(',').map(disk).enumerate() {
            let state = if connection == "Connected" {
                state
            } else {
                state.strip_prefix("Diskless").map_or(state, |_| "DUnknown")
            };
            tail += &format!(
                "exists peer-device {peer} volume:{volume} replication:{replication} peer-disk:{state} \
                 peer-client:{client} resync-suspended:no\n"
            );
        }
    }
    for (volume, (state, client)) in disks.split(',').map(disk).enumerate() {
        head += &format!(
            "exists device name:r0 volume:{volume} minor:{volume} disk:{state} client:{client} quorum:yes\n"
        );
    }
    head + &tail + "exists -\n"
}

fn states_of_8() {
    let kernel = Kernel::new();
    let mut states = vec![String::new()];
    for disk in DISKS {
        states.push(eight("Secondary", disk, "WFConnection", "Unknown", "DUnknown"));
        states.push(eight("Secondary", disk, "Connected", "Primary", "UpToDate"));
        states.push(eight("Primary", disk, "Connected", "Secondary", "UpToDate"));
        states.push(eight("Secondary", "UpToDate", "Connected", "Secondary", disk));
        let two = format!("UpToDate,{disk}");
        states.push(eight("Secondary", &two, "Connected", "Secondary", "Inconsistent,UpToDate"));
    }
    for connection in DISCONNECTED.into_iter().chain(["WFReportParams"]) {
        states.push(eight("Secondary", "UpToDate", connection, "Unknown", "DUnknown"));
    }
    for connection in
        ["StartingSyncT", "WFBitMapT", "WFSyncUUID", "SyncTarget", "PausedSyncT", "Behind"]
    {
        states.push(eight("Secondary", "Inconsistent", connection, "Primary", "UpToDate"));
    }
    for connection in
        ["StartingSyncS", "WFBitMapS", "SyncSource", "PausedSyncS", "Ahead", "VerifyS", "VerifyT"]
    {
        states.push(eight("Primary", "UpToDate", connection, "Secondary", "Inconsistent"));
    }
    states.push(eight("Primary", "UpToDate", "StandAlone", "Unknown", "Outdated"));
    for state in states {
        kernel.same(&state, "monitor", "adjust_master_score= unfence_if_all_uptodate=true");
    }
}

fn states_of_9() {
    let kernel = Kernel::new();
    kernel.load(V9);
    let (good, lost, client) = (
        "Connected Secondary UpToDate",
        "Connecting Unknown DUnknown",
        "Connected Secondary Client",
    );
    let mut states = vec!["exists -\n".to_owned(), nine("Secondary", "UpToDate", &[])];
    for disk in DISKS[..6].iter().chain(&["Detaching", "Client"]) {
        for peers in [&[good][..], &[lost], &[good, lost], &[good, client], &[lost, client]] {
            states.push(nine("Secondary", disk, peers));
        }
        states.push(nine("Primary", disk, &[good, lost]));
        states.push(nine("Primary", disk, &[good, client]));
        let (two, peer) =
            (format!("UpToDate,{disk}"), format!("Connected Secondary UpToDate,{disk}"));
        states.push(nine("Secondary", &two, &["Connecting Unknown DUnknown,DUnknown"]));
        states.push(nine("Secondary", "Inconsistent,UpToDate", &[&peer]));
    }
    for connection in DISCONNECTED {
        states.push(nine(
            "Secondary",
            "UpToDate",
            &[good, &format!("{connection} Unknown DUnknown")],
        ));
    }
    states.push(nine("Secondary", "UpToDate", &[good, "Connecting Unknown Client"]));
    let without_quorum =
        |role, disk| nine(role, disk, &[good, lost]).replace("quorum:yes", "quorum:no");
    states.extend(["Primary", "Secondary"].map(|role| without_quorum(role, "UpToDate")));
    for state in states {
        kernel.same(&state, "monitor", "unfence_if_all_uptodate=true");
    }
    assert_eq!(
        kernel.same(&nine("Secondary", "UpToDate", &[good, client]), "monitor", "").score,
        "10000"
    );
    assert_eq!(
        kernel.same(&nine("Secondary", "Client", &[good, good]), "monitor", "").score,
        "9999"
    );
    // Differences.
    kernel.scores(&without_quorum("Secondary", "Client"), ["none", "999"]);
    for disk in ["Attaching", "Negotiating"] {
        kernel.scores(&nine("Secondary", disk, &[lost]), ["kept", "1000"]);
    }
}

fn actions() {
    let kernel = Kernel::new();
    for version in [V8, V9] {
        kernel.load(version);
        let state = |role, disk, connection, peer, peer_disk| match version {
            V8 => eight(role, disk, connection, peer, peer_disk),
            _ => nine(role, disk, &[&format!("{connection} {peer} {peer_disk}")]),
        };
        let secondary = state("Secondary", "UpToDate", "Connected", "Secondary", "UpToDate");
        let primary = state("Primary", "UpToDate", "Connected", "Secondary", "UpToDate");
        let beside = state("Secondary", "UpToDate", "Connected", "Primary", "UpToDate");
        let cut = state("Secondary", "UpToDate", "StandAlone", "Unknown", "DUnknown");
        kernel.write("up", &secondary);
        for action in ["promote", "demote", "reload"] {
            kernel.same(&secondary, action, "");
            kernel.same(&primary, action, "");
        }
        kernel.same("", "stop", "");
        kernel.same("", "monitor", "CRM_meta_interval=0");
        let outdated = state("Secondary", "Outdated", "StandAlone", "Unknown", "DUnknown");
        assert_eq!(kernel.same(&outdated, "promote", "CRM_meta_timeout=100").code, 1);

        for (located, score) in [("", "none"), ("resource r is running on: n1 Master\n", "10000")] {
            kernel.write("located", located);
            let effect =
                kernel.same(&beside, "monitor", "remove_master_score_if_peer_primary=unexpected");
            assert_eq!(effect.score, score);
        }
        kernel.write("located", "");
        kernel.same(&beside, "monitor", "remove_master_score_if_peer_primary=true");
        let starting = "CRM_meta_notify_type=pre CRM_meta_notify_operation=start";
        assert_eq!(kernel.same(&cut, "notify", starting).calls, ["adjust"]);
        let promoted = "CRM_meta_notify_type=post CRM_meta_notify_operation=promote CRM_meta_notify_master_uname=n1";
        kernel.same(&beside, "notify", promoted);
        let outdating = format!("{promoted} stop_outdates_secondary=true");
        assert_eq!(kernel.same(&cut, "notify", &outdating).calls, ["outdate"]);

        // Differences: ours needs fewer calls for the same result.
        let calls = |state: &str, action, parameters| {
            let [ours, theirs] = kernel.both(state, action, parameters);
            assert_eq!(
                (ours.code, &ours.score),
                (theirs.code, &theirs.score),
                "{action} in\n{state}"
            );
            [ours, theirs].map(|effect| effect.calls.join(" "))
        };
        let attach = "check-resize new-resource new-minor attach";
        assert_eq!(calls("", "start", ""), ["check-resize adjust", &format!("{attach} adjust")]);
        assert_eq!(calls(&primary, "stop", ""), ["secondary down", "secondary down down"]);
        assert_eq!(calls(&secondary, "notify", starting), ["", "adjust"]);
        kernel.write("stacked", "");
        let ours = if version == V8 { attach } else { "check-resize attach" };
        assert_eq!(calls("", "start", "connect_only_after_promote=true"), [ours, attach]);
        kernel.same(&secondary, "promote", "connect_only_after_promote=true");
        fs::remove_file(kernel.0.path().join("stacked")).unwrap();
        assert_eq!(kernel.both("", "promote", "CRM_meta_timeout=100").map(|e| e.code), [7, 1]);
    }
    let one_cut = nine(
        "Secondary",
        "UpToDate",
        &["Connected Primary UpToDate", "StandAlone Unknown DUnknown"],
    );
    kernel.same(&one_cut, "notify", "CRM_meta_notify_type=pre CRM_meta_notify_operation=start");
    kernel.load(V8);
    fs::remove_file("/proc/drbd").unwrap();
    assert_eq!(kernel.same("", "start", "require_drbd_module_version_ge=9.0.16").code, 5);
}

fn killed_start() {
    let kernel = Kernel::new();
    kernel.write("up", &eight("Secondary", "UpToDate", "Connected", "Secondary", "UpToDate"));
    kernel.write("state", "");
    crate::stops::kill_starts(&kernel.configure(Call::ours("drbd"), ""), || {
        vec![kernel.read("state")]
    });
}
