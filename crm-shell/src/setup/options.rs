//! What the command lines of `cluster init` and `cluster join` share: this machine's address, and the options of crmsh.

use std::net::IpAddr;

use crm_client::failure::Failure;
use crm_language::message::Message;

use crate::command::Call;
use crate::usage::Operand;

/// Options for which there are other commands.
const REPLACED: &[(&[&str], &str)] = &[
    (
        &["-N", "--node", "--nodes"],
        "leave it out, and run 'crm cluster join -c THIS-HOST' on each other node",
    ),
    (
        &["-s", "--sbd-device", "-S", "--enable-sbd", "-w", "--watchdog"],
        "leave it out, and run 'crm sbd configure' when all nodes have joined",
    ),
    (&["-U", "--multicast"], "write transport=udp"),
    (&["-I", "--ipv6"], "give the IPv6 address with address="),
    (
        &["-i", "--interface", "-M", "--multi-heartbeats"],
        "begin with one link, and add another with 'crm corosync link add'",
    ),
    (&["--qnetd-hostname"], "leave it out, and then add quorum.device with 'crm corosync edit'"),
];

/// The error for an argument that cannot be used.
pub(super) fn unexpected(call: &Call<'_>, at: usize) -> Failure {
    let name = call.arguments[at].text.split('=').next().unwrap_or_default();
    let help = REPLACED.iter().find(|(names, _)| names.contains(&name)).map(|it| it.1.into());
    Message { help, ..call.usage_at(at) }.into()
}

/// The address that the argument of `-i` stands for.
pub(super) fn interface_address(
    call: &Call<'_>,
    interface: Operand<'_>,
) -> Result<IpAddr, Failure> {
    let Operand { at, text: name } = interface;
    name.parse().ok().or_else(|| own_address(Some(name))).ok_or_else(|| {
        let text =
            format!("this machine has no interface '{name}' with an address that others can reach");
        Message::error(text).at(call.place(at)).help("'ip address' lists the interfaces").into()
    })
}

/// The first address of this machine, or of one interface, that others can reach.
pub(super) fn own_address(interface: Option<&str>) -> Option<IpAddr> {
    let all = nix::ifaddrs::getifaddrs()
        .ok()?
        .filter(|it| interface.is_none_or(|name| it.interface_name == name));
    let addresses = all.filter_map(|i| {
        let storage = i.address?;
        let v4 = storage.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
        v4.or_else(|| storage.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
    });
    let mut usable: Vec<IpAddr> =
        addresses.filter(|a| !a.is_loopback() && !link_local(a)).collect();
    usable.sort_by_key(IpAddr::is_ipv6);
    usable.first().copied()
}

fn link_local(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(a) => a.is_link_local(),
        IpAddr::V6(a) => a.is_unicast_link_local(),
    }
}
