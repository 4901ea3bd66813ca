//! The parameter `restore`: a background process, the *watcher*, adds the address again if something else removes it.
//!
//! A marker file exists while the address belongs on this node. The watcher holds the marker's lock while it adds the
//! address, and a stop removes the marker under that lock, so the address never returns after a stop. A second lock,
//! on the file `*.watcher` beside the marker, ensures that only one watcher runs.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sys::socket::{MsgFlags, recv};

use super::kernel::{self, with_step};
use super::netlink::{Netlink, Plan, is_link_local};
use super::precedence::Precedence;
use super::wanted::Wanted;
use super::{announce, background};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::resident::{drain, network_events};
use crate::state;

/// The value of a `nic` argument if no interface is named.
const NO_NIC: &str = "";

/// The path of a marker; `nic` is [`NO_NIC`] if no interface is named. Several interfaces may have the same
/// link-local address, so the name of its marker includes the interface.
fn marker(context: &Context, ip: IpAddr, nic: &str) -> PathBuf {
    let zone = if is_link_local(ip) && nic != NO_NIC { format!("%{nic}") } else { String::new() };
    state::directory(context).join(format!("IPaddr2-{ip}{zone}.restore"))
}

fn own_marker(context: &Context, wanted: &Wanted) -> PathBuf {
    marker(context, wanted.ip, wanted.nic.as_deref().unwrap_or(NO_NIC))
}

/// Whether the address belongs on this node, even if it is missing at this moment.
pub fn is_kept(context: &Context, ip: IpAddr, nic: &str) -> bool {
    marker(context, ip, nic).exists()
}

/// Takes the lock that a watcher holds for as long as it runs. Returns `None` if another process has it.
fn try_watcher_lock(marker: &Path) -> io::Result<Option<File>> {
    let file = File::create(marker.with_extension("watcher"))?;
    Ok(file.try_lock().is_ok().then_some(file))
}

/// Marks the address as belonging on this node, and starts a watcher unless one runs.
pub fn keep(context: &Context, wanted: &Wanted) -> Result<(), Failure> {
    let marker = own_marker(context, wanted);
    with_step(mark_and_start_watcher(context, &marker), || {
        format!("starting to watch {}", wanted.ip)
    })
}

fn mark_and_start_watcher(context: &Context, marker: &Path) -> io::Result<()> {
    fs::create_dir_all(state::directory(context))?;
    File::options().create(true).append(true).open(marker)?;

    // This only tests the lock: the file is dropped at once, so that the new watcher can take it.
    let has_watcher = try_watcher_lock(marker)?.is_none();
    if !has_watcher {
        background::spawn(context, "serve")?;
    }
    Ok(())
}

/// Removes the marker, so that the address is no longer restored. The watcher exits at the next network
/// event, which the removal of the address causes.
pub fn release(context: &Context, wanted: &Wanted) -> Result<(), Failure> {
    let current_marker = own_marker(context, wanted);
    // A watcher that release 0.2 has started uses the name without the interface, even for a link-local address.
    let legacy_marker = marker(context, wanted.ip, NO_NIC);

    for path in [current_marker, legacy_marker] {
        with_step(remove_marker(&path), || format!("removing {}", path.display()))?;
    }
    Ok(())
}

fn remove_marker(path: &Path) -> io::Result<()> {
    let Ok(marker) = File::open(path) else { return Ok(()) };
    marker.lock()?;

    // The old watcher keeps its lock until it exits. Without this file, the next start creates a new one, finds it
    // unlocked, and starts a watcher of its own.
    let _ = fs::remove_file(path.with_extension("watcher"));
    fs::remove_file(path)
}

/// The watcher, which is the action `serve`. It checks the address after each network event, until the marker is gone.
pub fn watch(context: &Context, wanted: &Wanted) -> Outcome {
    let step = || format!("watching {}", wanted.ip);
    let path = own_marker(context, wanted);
    let Ok(marker) = File::open(&path) else { return Ok(Code::Ok) };
    let Some(_watcher_lock) = with_step(try_watcher_lock(&path), step)? else {
        return Ok(Code::Ok);
    };

    let events = with_step(network_events(), step)?;
    let mut netlink = kernel::open()?;
    let mut precedence = Precedence::observe(&mut netlink)?;
    loop {
        with_step(marker.lock(), step)?;
        // The open file outlives its name. It has no links once a stop has removed it.
        let is_marker_removed = with_step(marker.metadata(), step)?.nlink() == 0;
        if is_marker_removed {
            return Ok(Code::Ok);
        }
        // The address works in any order.
        let _ = precedence.give_way(&mut netlink, |ip| ip == wanted.ip);
        let restored = restore_if_missing(context, &mut netlink, wanted)?;
        with_step(marker.unlock(), step)?;

        if let Some(plan) = restored {
            precedence.on_restored();
            let _ = announce::once(&plan, wanted.packets);
        }

        // Wait for the next event. Its content does not matter, and neither does that of the queued ones.
        let _ = recv(events.as_raw_fd(), &mut [0; 64], MsgFlags::empty());
        drain(&events);
    }
}

/// Adds the address if it is missing, and returns what was added. If it cannot be added, as when the interface is gone,
/// the next monitor reports that.
fn restore_if_missing(
    context: &Context,
    netlink: &mut Netlink,
    wanted: &Wanted,
) -> Result<Option<Plan>, Failure> {
    if !wanted.present(netlink)?.is_empty() {
        return Ok(None);
    }
    let Ok(plan) = wanted.plan(netlink) else { return Ok(None) };

    let nodad = true;
    let noprefixroute = context.is_true("noprefixroute");
    let added = netlink.add_address(&plan, (nodad, noprefixroute));
    Ok(added.is_ok().then_some(plan))
}
