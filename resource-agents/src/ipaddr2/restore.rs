//! Puts an address back when something else removes it.
//!
//! A marker file exists while the address belongs on this node. The watcher holds the marker's lock while it adds the
//! address, and a stop removes the marker under that lock, so the address never returns after a stop.

use std::fs::{self, File};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sys::socket::{MsgFlags, recv};

use super::netlink::is_link_local;
use super::network::Wanted;
use super::{announce, doing, open, present};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::resident::{drain, network_events};
use crate::state;

/// Several interfaces may have the same link-local address, so the name of its marker includes the interface.
fn marker(context: &Context, ip: IpAddr, nic: &str) -> PathBuf {
    let zone = if is_link_local(ip) && !nic.is_empty() { format!("%{nic}") } else { String::new() };
    state::directory(context).join(format!("IPaddr2-{ip}{zone}.restore"))
}

fn own_marker(context: &Context, wanted: &Wanted) -> PathBuf {
    marker(context, wanted.ip, wanted.nic.as_deref().unwrap_or_default())
}

/// Whether the address belongs on this node, even if it is missing at this moment.
pub fn is_kept(context: &Context, ip: IpAddr, nic: &str) -> bool {
    marker(context, ip, nic).exists()
}

/// The lock that the watcher holds for as long as it runs; `None` if one has it.
fn watcher_lock(marker: &Path) -> std::io::Result<Option<File>> {
    let file = File::create(marker.with_extension("watcher"))?;
    Ok(file.try_lock().is_ok().then_some(file))
}

/// Marks the address as belonging here, and starts a watcher unless one runs.
pub fn keep(context: &Context, wanted: &Wanted) -> Result<(), Failure> {
    let path = own_marker(context, wanted);
    let start = || {
        fs::create_dir_all(state::directory(context))?;
        File::options().create(true).append(true).open(&path)?;
        if watcher_lock(&path)?.is_some() {
            super::continue_in_background(context, "serve")?;
        }
        Ok(())
    };
    doing(start(), || format!("starting to watch {}", wanted.ip))
}

/// Ends the restoration. The watcher exits when the address is removed.
pub fn release(context: &Context, wanted: &Wanted) -> Result<(), Failure> {
    // A watcher that release 0.2 has started uses the name without the interface.
    for path in [own_marker(context, wanted), marker(context, wanted.ip, "")] {
        let Ok(file) = File::open(&path) else { continue };
        let released = file.lock().and_then(|()| {
            // The next start must not take a watcher that is about to exit for its own.
            let _ = fs::remove_file(path.with_extension("watcher"));
            fs::remove_file(&path)
        });
        doing(released, || format!("removing {}", path.display()))?;
    }
    Ok(())
}

/// The watcher.
pub fn watch(context: &Context, wanted: &Wanted) -> Outcome {
    let (what, path) = (|| format!("watching {}", wanted.ip), own_marker(context, wanted));
    let Ok(marker) = File::open(&path) else { return Ok(Code::Ok) };
    let Some(_alive) = doing(watcher_lock(&path), what)? else { return Ok(Code::Ok) };
    let (events, mut netlink) = (doing(network_events(), what)?, open()?);
    loop {
        doing(marker.lock(), what)?;
        if doing(marker.metadata(), what)?.nlink() == 0 {
            return Ok(Code::Ok);
        }
        let mut restored = None;
        // What cannot be restored, as when the interface is gone, is reported by the next monitor.
        if present(&mut netlink, wanted)?.is_empty()
            && let Ok(plan) = wanted.plan(&mut netlink)
            && netlink.add_address(&plan, (true, context.is_true("noprefixroute"))).is_ok()
        {
            restored = Some(plan);
        }
        doing(marker.unlock(), what)?;
        if let Some(plan) = restored {
            let _ = announce::once(&plan, wanted.packets);
        }
        let _ = recv(events.as_raw_fd(), &mut [0; 64], MsgFlags::empty());
        drain(&events);
    }
}
