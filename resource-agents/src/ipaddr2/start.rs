//! Adds the address, checks that no other host has it, and announces it.
//!
//! DAD is the kernel's duplicate address detection for IPv6.
//!
//! [`Wanted`] is the address as the parameters describe it, and a [`Plan`] completes it with the interface and the
//! prefix on this host. The interface is saved in a [`record`], so that a stop finds the address there. `with_step`
//! adds a description of the step to an error.

use std::net::IpAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::kernel::{self, link_by_index, require_link, with_step};
use super::netlink::{LabelChange, Netlink, Plan};
use super::wanted::Wanted;
use super::{announce, background, lvs, record};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::warn;

/// With `run_arping`: how long to wait for another host to claim the address.
const ARP_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two checks whether DAD has finished.
const DAD_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The action `start`.
pub fn start(context: &Context, wanted: &Wanted) -> Outcome {
    let mut netlink = kernel::open()?;

    // An address that is already there needs no start, unless DAD has disabled it. It is then removed and added again.
    if let Some(address) = wanted.present(&mut netlink)?.first() {
        if !address.dad_failed {
            record::save_interface(context, wanted, address.index);
            return Ok(Code::Ok);
        }
        with_step(netlink.delete_address(address), || {
            format!("removing the duplicate {}", wanted.ip)
        })?;
    }

    let plan = wanted.plan(&mut netlink)?;
    if wanted.lvs_support {
        lvs::leave_loopback(context, &mut netlink, wanted.ip)?;
    }
    if context.is_true("run_arping") {
        let probed = announce::is_claimed_by_another_host(&plan, ARP_PROBE_TIMEOUT);
        if with_step(probed, || format!("asking for {}", plan.ip))? {
            return Err(duplicate_failure(plan.ip));
        }
    }

    add_address(context, &mut netlink, wanted, &plan)?;
    lvs::change_label(context, &mut netlink, wanted, LabelChange::Add);

    // `arp_bg` counts as true unless it is given.
    let announces_in_foreground = context.text("arp_bg").is_some() && !context.is_true("arp_bg");
    if announces_in_foreground {
        return announce_repeatedly(context, wanted);
    }
    announce_in_background(context, wanted, &plan);
    Ok(Code::Ok)
}

/// Brings the interface up, adds the address, and waits until the address is usable.
fn add_address(
    context: &Context,
    netlink: &mut Netlink,
    wanted: &Wanted,
    plan: &Plan,
) -> Result<(), Failure> {
    let nic = &plan.nic;
    with_step(netlink.set_up(plan.index), || format!("bringing {nic} up"))?;
    require_link(context, netlink, plan.index)?;

    record::save_interface(context, wanted, plan.index);
    let nodad = context.is_true("nodad");
    let noprefixroute = context.is_true("noprefixroute");
    let added = netlink.add_address(plan, (nodad, noprefixroute));
    with_step(added, || format!("adding {}/{} to {nic}", plan.ip, plan.prefix))?;

    if plan.ip.is_ipv6() && !nodad {
        wait_for_dad(netlink, wanted, plan, context.timeout())?;
    }
    Ok(())
}

/// Waits until the kernel has made sure that no other host has the address. Otherwise removes the address and fails.
fn wait_for_dad(
    netlink: &mut Netlink,
    wanted: &Wanted,
    plan: &Plan,
    timeout: Duration,
) -> Result<(), Failure> {
    let started = Instant::now();
    loop {
        let entries = wanted.present(netlink)?;
        let Some(address) = entries.iter().find(|address| address.index == plan.index) else {
            let reason = format!("{} vanished from {} while it was added", plan.ip, plan.nic);
            return Err(Failure::new(Code::Error, reason));
        };

        if address.dad_failed {
            let _ = netlink.delete_address(address);
            return Err(duplicate_failure(plan.ip));
        }
        if !address.tentative {
            return Ok(());
        }

        if started.elapsed() >= timeout {
            let _ = netlink.delete_address(address);
            let reason = format!(
                "duplicate detection for {} does not end: has {} a link?",
                plan.ip, plan.nic
            );
            return Err(Failure::new(Code::Error, reason));
        }
        sleep(DAD_POLL_INTERVAL);
    }
}

fn duplicate_failure(ip: IpAddr) -> Failure {
    Failure::new(Code::Error, format!("another host has {ip} already; stop it there first"))
}

/// Leaves the announcements to a background process, so that they do not delay the start: closing a packet socket
/// waits for the kernel's whole network stack, which takes seconds on a busy machine.
fn announce_in_background(context: &Context, wanted: &Wanted, plan: &Plan) {
    if context.integer("arp_count") == 0 {
        return;
    }

    if let Err(error) = background::spawn(context, "announce") {
        warn(&format!("the address is announced only once: {error}"));
        if let Err(error) = announce::once(plan, wanted.packets) {
            warn(&format!("announcing {} on {} failed: {error}", plan.ip, plan.nic));
        }
    }
}

/// Sends `arp_count` announcements. This is also the action `announce`.
pub fn announce_repeatedly(context: &Context, wanted: &Wanted) -> Outcome {
    let interval = Duration::from_millis(context.integer("arp_interval").unsigned_abs());
    let mut netlink = kernel::open()?;

    for round in 0..context.integer("arp_count") {
        if round > 0 {
            sleep(interval);
        }

        // The address may have moved to another node in the meantime, which must not lose its traffic to this one.
        let entries = wanted.present(&mut netlink)?;
        let Some(address) = entries.first() else { break };
        let Some(link) = link_by_index(&mut netlink, address.index)? else { break };
        let _ = announce::once(&Plan::of(address, &link), wanted.packets);
    }
    Ok(Code::Ok)
}
