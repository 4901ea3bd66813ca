//! Removes the address from the resource's interface, and leaves it on all other interfaces.
//!
//! [`Wanted`] is the address as the parameters describe it. An *entry* is one occurrence of that IP address in the
//! kernel, with an interface and a prefix. The [`record`] has the interface that the last start used. A *set* is a
//! resource of the agent `ocf:crm:addresses`, which manages many addresses at once.

use nix::libc;

use super::kernel::{self, entries_of, link_by_name, promote_secondaries, with_step};
use super::netlink::{Address, LabelChange, Netlink};
use super::wanted::Wanted;
use super::{lvs, record};
use crate::declare::{Code, Context, Failure, Outcome};
use crate::warn;

/// The kernel's entries for the address, with any prefix.
struct Entries {
    /// Those on the resource's interface, which a stop removes.
    own: Vec<Address>,
    /// Those on other interfaces.
    foreign: Vec<Address>,
}

/// The action `stop`.
pub fn stop(context: &Context, wanted: &Wanted) -> Outcome {
    let mut netlink = kernel::open()?;
    let entries = find_entries(context, &mut netlink, wanted)?;

    if entries.own.iter().any(|address| belongs_to_set(context, &mut netlink, address)) {
        warn(&format!("{} stays, because an ocf:crm:addresses resource has it too", wanted.ip));
        record::forget_interface(context, wanted)?;
        return Ok(Code::Ok);
    }

    for address in &entries.own {
        remove_address(context, &mut netlink, wanted, address)?;
    }

    let remaining = find_entries(context, &mut netlink, wanted)?;
    if !remaining.own.is_empty() {
        let reason = format!("{} is still configured after its removal", wanted.ip);
        return Err(Failure::new(Code::Error, reason));
    }
    for address in &remaining.foreign {
        warn_of_foreign_entry(&mut netlink, address);
    }

    let _ = record::forget_interface(context, wanted);
    if wanted.lvs_support {
        lvs::return_to_loopback(context, &mut netlink, wanted.ip)?;
    }
    Ok(Code::Ok)
}

fn find_entries(
    context: &Context,
    netlink: &mut Netlink,
    wanted: &Wanted,
) -> Result<Entries, Failure> {
    let mut own = wanted.present(netlink)?;

    // An interface is the resource's if it has a matching entry, is named by `nic`, or was used by the last start.
    let mut own_interfaces: Vec<u32> = own.iter().map(|address| address.index).collect();
    if let Some(name) = &wanted.nic
        && let Some(link) = link_by_name(netlink, name)?
    {
        own_interfaces.push(link.index);
    }
    if let Some(index) = record::saved_interface(context, wanted) {
        own_interfaces.push(index);
    }

    let mut foreign = Vec::new();
    for address in entries_of(netlink, wanted.ip)? {
        // An LVS real server has the address on the loopback interface.
        if address.is_on_loopback() || own.contains(&address) {
            continue;
        }

        if own_interfaces.contains(&address.index) {
            own.push(address);
        } else {
            foreign.push(address);
        }
    }
    Ok(Entries { own, foreign })
}

/// Whether an `ocf:crm:addresses` resource that is active on this node has taken the address over.
fn belongs_to_set(context: &Context, netlink: &mut Netlink, address: &Address) -> bool {
    for entry in crate::addresses::record::of_others(context) {
        if entry.ip == address.ip
            && let Ok(Some(link)) = netlink.link(&entry.nic)
            && link.index == address.index
        {
            return true;
        }
    }
    false
}

fn remove_address(
    context: &Context,
    netlink: &mut Netlink,
    wanted: &Wanted,
    address: &Address,
) -> Result<(), Failure> {
    keep_secondaries(netlink, address);

    let deleted = netlink.delete_address(address);
    let was_gone =
        deleted.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EADDRNOTAVAIL));
    if !was_gone {
        with_step(deleted, || format!("removing {}", wanted.ip))?;
    }

    lvs::change_label(context, netlink, wanted, LabelChange::Remove);
    if context.is_true("flush_routes") {
        // Newer kernels have no route cache, so a failure does not matter.
        let _ = std::fs::write("/proc/sys/net/ipv4/route/flush", "1");
    }
    Ok(())
}

/// By default, removing the first IPv4 address of a network also removes the others of that network. Prevents that.
fn keep_secondaries(netlink: &mut Netlink, address: &Address) {
    if address.secondary || address.ip.is_ipv6() {
        return;
    }

    if let Ok(Some(link)) = netlink.link_by_index(address.index) {
        promote_secondaries(&link);
    }
}

fn warn_of_foreign_entry(netlink: &mut Netlink, address: &Address) {
    let interface = match netlink.link_by_index(address.index) {
        Ok(Some(link)) => link.name,
        _ => address.index.to_string(),
    };
    warn(&format!(
        "{}/{} remains on the interface {interface}, where this resource did not add it; \
         remove it unless that is intended",
        address.ip, address.prefix
    ));
}
