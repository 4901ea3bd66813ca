//! Puts an address back when something else removes it.
//!
//! A marker file exists while the address belongs on this node. The watcher holds the marker's lock while it adds the
//! address, and a stop removes the marker under that lock, so the address never returns after a stop.

use std::fs::{self, File};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use nix::sys::socket::{MsgFlags, recv};

use super::network::Wanted;
use super::{announce, doing, open, present};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::resident::{drain, network_events};
use crate::state;

fn marker(context: &Context, ip: IpAddr) -> PathBuf {
    state::directory(context).join(format!("IPaddr2-{ip}.restore"))
}

/// Whether the address belongs on this node, even if it is missing at this moment.
pub fn is_kept(context: &Context, ip: IpAddr) -> bool {
    marker(context, ip).exists()
}

/// The lock that the watcher holds for as long as it runs; `None` if one has it.
fn watcher_lock(context: &Context, ip: IpAddr) -> std::io::Result<Option<File>> {
    let file = File::create(marker(context, ip).with_extension("watcher"))?;
    Ok(file.try_lock().is_ok().then_some(file))
}

/// Marks the address as belonging here, and starts a watcher unless one runs.
pub fn keep(context: &Context, ip: IpAddr) -> Result<(), Failure> {
    let start = || {
        fs::create_dir_all(state::directory(context))?;
        File::options().create(true).append(true).open(marker(context, ip))?;
        if watcher_lock(context, ip)?.is_some() {
            super::continue_in_background(context, "serve")?;
        }
        Ok(())
    };
    doing(start(), || format!("starting to watch {ip}"))
}

/// Ends the restoration. The watcher exits when the address is removed.
pub fn release(context: &Context, ip: IpAddr) -> Result<(), Failure> {
    let path = marker(context, ip);
    let Ok(file) = File::open(&path) else { return Ok(()) };
    let released = file.lock().and_then(|()| {
        // The next start must not take a watcher that is about to exit for its own.
        let _ = fs::remove_file(path.with_extension("watcher"));
        fs::remove_file(&path)
    });
    doing(released, || format!("removing {}", path.display()))
}

/// The watcher.
pub fn watch(context: &Context, wanted: &Wanted) -> Outcome {
    let what = || format!("watching {}", wanted.ip);
    let Ok(marker) = File::open(marker(context, wanted.ip)) else { return Ok(Code::Ok) };
    let Some(_alive) = doing(watcher_lock(context, wanted.ip), what)? else { return Ok(Code::Ok) };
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
