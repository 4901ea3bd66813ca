//! A disk that two nodes share, with persistent reservations: `tgtd` has it, and who is fenced cannot write to it
//! any more. The nodes are played by `initiator.py`, whose sessions last as those of a kernel.

use std::path::Path;
use std::process::{Command, Stdio};

use crm_lrm::operation::AgentName;
use crm_lrm::{FenceAction, FenceDevice};
use libtest_mimic::Failed;
use nix::sys::stat::{Mode, SFlag, makedev, mknod};

use super::place::{Place, Running, free_port, params, script, until, wait_for};
use super::{LONG, check, described};

pub const NEEDS: &[&str] = &["root", "tgtd", "tgtadm", "libiscsi.so.7"];
const TARGET: &str = "iqn.2026-01.test:disk";
/// The system's own, for which the agents are made, too.
const PYTHON: &str = "/usr/bin/python3";
/// A number that no driver has: the disk is only looked at.
const NOBODYS: u64 = 250;

/// Starts the disk and the nodes' sessions. Returns how a node asks it.
fn disk(place: &Place, room: &Path) -> Result<(Vec<Running>, [String; 2]), String> {
    let at = |name: &str| room.join(name).display().to_string();
    let file = std::fs::File::create(at("disk.img")).map_err(|e| e.to_string())?;
    file.set_len(16 << 20).map_err(|e| e.to_string())?;
    let port = free_port()?;
    let portal = format!("127.0.0.1:{port}");
    let daemon = place.start(room, "tgtd", &["-f", "--iscsi", &format!("portal={portal}")])?;
    wait_for(port)?;
    for order in [
        format!("--op new --mode target --tid 1 -T {TARGET}"),
        format!("--op new --mode logicalunit --tid 1 --lun 1 -b {}", at("disk.img")),
        "--op bind --mode target --tid 1 -I ALL".into(),
    ] {
        let mut command = Command::new(place.program("tgtadm")?);
        let output = command.args(["--lld", "iscsi"]).args(order.split(' ')).output();
        let output = output.map_err(|e| format!("tgtadm: {e}"))?;
        if !output.status.success() {
            return Err(format!("tgtadm {order}: {}", String::from_utf8_lossy(&output.stderr)));
        }
    }
    let program = at("initiator.py");
    std::fs::write(&program, include_str!("initiator.py")).map_err(|e| e.to_string())?;
    let library = place.library("libiscsi.so.7")?;
    let sessions = Command::new(PYTHON)
        .args([&program, "serve", &library.to_string_lossy(), &at("socket"), &portal, TARGET])
        .args(["n1", "n2"])
        .stdin(Stdio::null())
        .spawn()
        .map_err(|e| format!("{PYTHON}: {e}"))?;
    let sessions = Running::from(sessions);
    until("the nodes use the disk", || Path::new(&at("socket")).exists())?;
    let ask = |node: &str| {
        let text =
            format!("#!/bin/sh\nexec {PYTHON} {program} ask {} {node} \"$@\"\n", at("socket"));
        script(&room.join(node), &text).map(|()| at(node))
    };
    Ok((vec![sessions, daemon], [ask("n1")?, ask("n2")?]))
}

pub async fn reservations(place: &Place) -> Result<(), Failed> {
    let room = place.room()?;
    let (programs, nodes) = disk(place, &room)?;
    let device = room.join("disk");
    mknod(&device, SFlag::S_IFBLK, Mode::S_IRUSR, makedev(NOBODYS, 0))?;
    let name = room.join("cluster");
    script(&name, "#!/bin/sh\necho 'totem.cluster_name (str) = demo'\n")?;
    let lrm = place.lrm()?;
    described(&lrm, "fence_scsi").await?;
    let fence = |from: &str| FenceDevice {
        id: "disk".into(),
        agent: AgentName { class: "stonith".into(), provider: None, kind: "fence_scsi".into() },
        params: params([
            ("devices", &device.to_string_lossy()),
            ("key_value", "hash"),
            ("corosync_cmap_path", &name.to_string_lossy()),
            ("sg_persist_path", from),
            ("sg_turs_path", from),
            ("pcmk_host_list", "n1 n2"),
        ]),
    };
    let writes = |node: &str| Command::new(node).arg("write").output().map(|o| o.status.success());
    // Each node registers itself before it runs anything; what this one has done last it knows itself by.
    for (node, from) in [("n2", &nodes[1]), ("n1", &nodes[0])] {
        check(
            lrm.acts_only_on_target(&fence(from), FenceAction::On).await,
            "where it unfences",
            &node,
        )?;
        let said = lrm.fence(&fence(from), FenceAction::On, node, LONG).await;
        check(said.confirmed(), "unfencing", &(node, &said))?;
        check(writes(from)?, "it cannot write", &node)?;
    }
    let said = lrm.fence(&fence(&nodes[0]), FenceAction::Off, "n2", LONG).await;
    check(said.confirmed(), "fencing", &said)?;
    check(!writes(&nodes[1])? && writes(&nodes[0])?, "who can write is wrong", &"after fencing")?;
    // Nobody cuts itself off, and without the disk nobody is cut off.
    let said = lrm.fence(&fence(&nodes[0]), FenceAction::Off, "n1", LONG).await;
    check(!said.confirmed(), "it has fenced itself", &said)?;
    let said = lrm.fence(&fence(&nodes[1]), FenceAction::On, "n2", LONG).await;
    check(said.confirmed() && writes(&nodes[1])?, "n2 does not come back", &said)?;
    let said = lrm.fence(&fence(&nodes[0]), FenceAction::On, "n1", LONG).await;
    check(said.confirmed(), "n1 stays registered", &said)?;
    drop(programs);
    let said = lrm.fence(&fence(&nodes[0]), FenceAction::Off, "n2", LONG).await;
    check(!said.confirmed() && said.reason.contains(": "), "it counts without a disk", &said)
}
