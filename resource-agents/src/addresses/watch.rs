//! The process that puts addresses back when something else removes them.
//!
//! Its standard input is a locked file. The lock shows that it runs, and it exits once the file is deleted. That is done,
//! and looked at, only under the lock of the record, so no address returns after a stop or a reload has removed it.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::MetadataExt as _;

use nix::sys::socket::{MsgFlags, recv};

use super::change;
use super::entry::Entry;
use super::kernel::{self, Kernel};
use super::record::{self, Record};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::ipaddr2::precedence::Precedence;
use crate::ipaddr2::{open, with_step};
use crate::resident::{drain, network_events};

const EXTENSION: &str = "watcher";

/// Starts the process if it is wanted and does not run.
pub fn begin(context: &Context, wanted: &[Entry]) -> Result<(), Failure> {
    if wanted.is_empty() || !context.is_true("restore") {
        return Ok(());
    }
    let path = record::path(context, EXTENSION);
    let start = || {
        let file = File::open(&path).or_else(|_| File::create(&path))?;
        if file.try_lock().is_ok() {
            super::background(context, "serve").stdin(file).spawn()?;
        }
        Ok(())
    };
    with_step(start(), || "starting to watch the addresses".to_owned())
}

/// Ends the restoration. The process exits at the next change of an address.
pub fn end(context: &Context) -> Result<(), Failure> {
    let path = record::path(context, EXTENSION);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => with_step(removed, || format!("removing {}", path.display())),
    }
}

/// The process.
pub fn serve(context: &Context, wanted: &[Entry]) -> Outcome {
    let what = || "watching the addresses".to_owned();
    let own = File::from(with_step(io::stdin().as_fd().try_clone_to_owned(), what)?);
    let (events, mut kernel) = (with_step(network_events(), what)?, Kernel::open()?);
    let mut netlink = open()?;
    let mut precedence = Precedence::observe(&mut netlink)?;
    loop {
        let record = Record::lock(context)?;
        let metadata = with_step(own.metadata(), what)?;
        if !metadata.is_file() || metadata.nlink() == 0 {
            return Ok(Code::Ok);
        }

        // The addresses work in any order.
        let _ = precedence.give_way(&mut netlink, |ip| wanted.iter().any(|entry| entry.ip == ip));

        // An address with another prefix is left to the monitor: two watchers would replace each other's for ever.
        let present = kernel.present(wanted).map(|present| kernel::entries(&present));
        let absent = present.map(|present| change::dropped(wanted, &present)).unwrap_or_default();
        // What cannot be restored is reported by the next monitor.
        let _ = kernel.establish(&absent, &[], &[]);
        let _ = kernel.announce(&absent);
        if !absent.is_empty() {
            precedence.on_restored();
        }
        drop(record);

        let _ = recv(events.as_raw_fd(), &mut [0; 64], MsgFlags::empty());
        drain(&events);
    }
}
