//! Checks that the address is configured, and optionally checks the link and announces the address again.

use super::announce;
use super::kernel::{self, link_by_index, require_link};
use super::netlink::Plan;
use super::wanted::Wanted;
use crate::declare::{Code, Context, Failure, Outcome};

/// The action `monitor`.
pub fn monitor(context: &Context, wanted: &Wanted) -> Outcome {
    let mut netlink = kernel::open()?;
    let entries = wanted.present(&mut netlink)?;
    let Some(address) = entries.first() else { return Ok(Code::NotRunning) };

    // IPv6: the kernel's duplicate address detection has failed.
    if address.dad_failed {
        let reason = format!("another host has {} as well", wanted.ip);
        return Err(Failure::new(Code::Error, reason));
    }
    if context.is_probe() {
        return Ok(Code::Ok);
    }

    // With `monitor_link`, this fails if the interface has no carrier.
    require_link(context, &mut netlink, address.index)?;

    // The address works without these announcements, so a failure to send one is ignored.
    for _ in 0..context.integer("arp_count_refresh") {
        if let Some(link) = link_by_index(&mut netlink, address.index)? {
            let _ = announce::once(&Plan::of(address, &link), wanted.packets);
        }
    }
    Ok(Code::Ok)
}
