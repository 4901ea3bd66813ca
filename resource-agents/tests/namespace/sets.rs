//! The agent `addresses`.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::time::{Duration, Instant};

use crm_netlink::{Connection, NETLINK_ROUTE, Reader, route};
use nix::libc;
use nix::sys::socket::{self, AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockType};

use crate::network::{addresses, cable};
use crate::{Call, Case};

pub const CASES: &[Case] = &[
    ("addresses_500_come_are_announced_and_go", many),
    ("addresses_a_reload_touches_only_what_changed", reload),
    ("addresses_are_restored_until_they_are_dropped", restoration),
    ("addresses_that_are_restored_first_give_way_to_the_nodes_own", precedence),
    ("addresses_a_probe_adds_nothing", probe),
    ("addresses_are_handed_from_one_resource_to_another", handover),
    ("addresses_link_local_ones_belong_to_their_link", link_local),
    ("addresses_mistakes_are_explained", mistakes),
];

fn set(list: &str) -> Call {
    Call::ours("addresses").param("addresses", list).param("nic", "v0").param("arp_count", "0")
}

fn recurring(call: Call) -> Call {
    call.set("OCF_RESKEY_CRM_meta_interval", "10000")
}

fn single(ip: &str) -> Call {
    let call = Call::ours("IPaddr2").param("ip", ip).param("nic", "v0").param("arp_count", "0");
    call.param("cidr_netmask", "24").set("OCF_RESOURCE_INSTANCE", "single")
}

/// Every address as `NIC ADDRESS/PREFIX`.
fn listed() -> Vec<String> {
    addresses().iter().map(|line| line.rsplit_once(' ').unwrap().0.to_owned()).collect()
}

fn remove(ip: &str, prefix: u8) {
    change(libc::RTM_DELADDR, ip, prefix);
}

fn change(kind: u16, ip: &str, prefix: u8) {
    let index = nix::net::if_::if_nametoindex("v0").unwrap();
    let request = route::address(kind, ip.parse().unwrap(), prefix, index);
    Connection::open(NETLINK_ROUTE).unwrap().change(&request).unwrap();
}

fn await_addresses(is_reached: impl Fn() -> bool) {
    let end = Instant::now() + Duration::from_secs(60);
    while !is_reached() {
        assert!(Instant::now() < end, "the addresses stay {:?}", listed());
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The kernel's notifications of addresses.
struct Journal(OwnedFd);

impl Journal {
    fn open() -> Self {
        let (family, flags) = (AddressFamily::Netlink, SockFlag::SOCK_CLOEXEC);
        let events = socket::socket(family, SockType::Raw, flags, None).unwrap();
        let groups = (libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR).cast_unsigned();
        socket::bind(events.as_raw_fd(), &NetlinkAddr::new(0, groups)).unwrap();
        Self(events)
    }

    /// The addresses that were removed since the last call.
    fn removed(&self) -> Vec<String> {
        let (mut all, mut message) = (Vec::new(), [0; 4096]);
        while let Ok(end) = socket::recv(self.0.as_raw_fd(), &mut message, MsgFlags::MSG_DONTWAIT) {
            if message[4..6] == libc::RTM_DELADDR.to_ne_bytes() {
                let ip = route::ip(&Reader::new(&message[24..end]).unwrap(), libc::IFA_ADDRESS);
                all.push(format!("{}/{}", ip.unwrap(), message[17]));
            }
        }
        all.sort();
        all
    }
}

fn many() {
    cable("v0", "v1");
    let ipv4: BTreeSet<Ipv4Addr> =
        (1..=450).map(|n| Ipv4Addr::from_bits(0x0a5b_0000 + n)).collect();
    let words = |all: Vec<String>| all.join(" ");
    let call = set(&words(ipv4.iter().map(|ip| format!("{ip}/16")).collect()))
        .param("more_addresses", &words((1..=50).map(|n| format!("fd00:91::{n}/64")).collect()))
        // The listener's queue holds only a part of a round.
        .param("arp_count", "100")
        .param("arp_interval", "50");
    let protocol = socket2::Protocol::from(i32::from(0x0806_u16.to_be()));
    let mut wire =
        socket2::Socket::new(socket2::Domain::PACKET, socket2::Type::RAW, Some(protocol)).unwrap();
    wire.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    call.must("monitor", 7);
    for _ in 0..2 {
        call.must("start", 0);
        call.must("monitor", 0);
        assert_eq!(listed().len(), 500);
    }
    let (mut heard, mut packet) = (BTreeSet::new(), [0; 128]);
    while heard.len() < 50 {
        assert!(wire.read(&mut packet).expect("an announcement") >= 42);
        heard.insert(Ipv4Addr::new(packet[28], packet[29], packet[30], packet[31]));
    }
    assert!(heard.is_subset(&ipv4));
    for _ in 0..2 {
        call.must("stop", 0);
        call.must("monitor", 7);
        assert_eq!(listed(), [""; 0]);
    }
}

fn reload() {
    cable("v0", "v1");
    // The first is the primary address of its network, which the kernel removes together with the others.
    set("10.91.0.1/24 10.91.0.2/24 10.91.0.3/24 10.91.0.4/24 fd00::1/64 fd00::2/64")
        .must("start", 0);
    let journal = Journal::open();
    let changed =
        set("10.91.0.1/25 10.91.0.3/24 10.91.0.4/24,label=a 10.91.0.5 fd00::1/80 fd00::2/64");
    changed.must("reload-agent", 0);
    assert_eq!(journal.removed(), ["10.91.0.1/24", "10.91.0.2/24", "10.91.0.4/24", "fd00::1/64"]);
    let wanted = "v0 10.91.0.1/25,v0 10.91.0.3/24,v0 10.91.0.5/32,v0 fd00::1/80,v0 fd00::2/64,v0:a 10.91.0.4/24";
    assert_eq!(listed().join(","), wanted);
    changed.must("reload-agent", 0);
    assert_eq!(journal.removed(), [""; 0]);
    // A stop also removes what its parameters no longer name, and leaves the host's own.
    single("10.91.0.11").must("start", 0);
    set("10.91.0.3/24 10.91.0.300").must("stop", 0);
    assert_eq!(listed(), ["v0 10.91.0.11/24"]);
}

fn restoration() {
    cable("v0", "v1");
    let watched = |list| set(list).param("restore", "true");
    let await_list = |wanted: &[&str]| await_addresses(|| listed() == wanted);
    watched("10.91.0.1 10.91.0.2").must("start", 0);
    remove("10.91.0.1", 32);
    await_list(&["v0 10.91.0.1/32", "v0 10.91.0.2/32"]);
    watched("10.91.0.2").must("reload-agent", 0);
    remove("10.91.0.2", 32);
    await_list(&["v0 10.91.0.2/32"]);
    let unwatched = recurring(set("10.91.0.2"));
    unwatched.must("reload-agent", 0);
    remove("10.91.0.2", 32);
    assert!(unwatched.must("monitor", 1).stderr.contains("10.91.0.2/32 on v0"));
    unwatched.must("stop", 0);
    assert_eq!(listed(), [""; 0]);
}

fn precedence() {
    const OWN: &str = "10.91.0.9";
    cable("v0", "v1");
    change(libc::RTM_NEWADDR, OWN, 24);
    let services = [single("10.91.0.1"), set("10.91.0.2/24 10.91.0.3/24")]
        .map(|call| call.param("restore", "true"));
    for call in &services {
        call.must("start", 0);
    }

    // Both watchers have begun once they have restored an address.
    remove("10.91.0.1", 24);
    remove("10.91.0.2", 24);
    await_addresses(|| listed().len() == 4);

    remove(OWN, 24);
    await_addresses(|| listed().len() == 3);
    change(libc::RTM_NEWADDR, OWN, 24);

    let source = || {
        let socket = std::net::UdpSocket::bind("0.0.0.0:0").ok()?;
        socket.connect("10.91.0.200:9").ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    await_addresses(|| listed().len() == 4 && source() == OWN.parse().ok());

    for call in &services {
        call.must("stop", 0);
    }
    assert_eq!(listed(), ["v0 10.91.0.9/24"]);
}

fn probe() {
    cable("v0", "v1");
    single("10.91.0.1").must("start", 0);
    let call = set("10.91.0.1/24 10.91.0.2/24");
    call.must("monitor", 0);
    assert_eq!(listed(), ["v0 10.91.0.1/24"]);
    let (journal, call) = (Journal::open(), recurring(call));
    call.must("monitor", 0);
    assert_eq!((listed().len(), journal.removed().len()), (2, 0));
    call.must("stop", 0);
    assert_eq!(listed(), [""; 0]);
}

fn handover() {
    cable("v0", "v1");
    let (journal, old) = (Journal::open(), single("10.91.0.1").param("restore", "true"));
    old.must("start", 0);
    set("10.91.0.1/24").must("monitor", 0);
    old.must("stop", 0);
    let other = set("10.91.0.1/24").set("OCF_RESOURCE_INSTANCE", "other");
    other.must("start", 0);
    set("").must("reload-agent", 0);
    set("").must("stop", 0);
    assert_eq!(journal.removed(), [""; 0]);
    other.must("stop", 0);
    assert_eq!(journal.removed(), ["10.91.0.1/24"]);
}

fn link_local() {
    cable("v0", "v1");
    let links = || -> Vec<String> {
        let all = nix::ifaddrs::getifaddrs().unwrap();
        let ip = |it: &nix::ifaddrs::InterfaceAddress| {
            Some(IpAddr::from(it.address?.as_sockaddr_in6()?.ip()))
        };
        all.filter(|it| ip(it) == "fe80::1".parse().ok()).map(|it| it.interface_name).collect()
    };
    let (first, second) =
        (set("fe80::1/64"), set("fe80::1/64,nic=v1").set("OCF_RESOURCE_INSTANCE", "second"));
    first.must("start", 0);
    second.must("monitor", 7);
    second.must("start", 0);
    first.must("stop", 0);
    assert_eq!(links(), ["v1"]);
    second.must("stop", 0);
}

fn mistakes() {
    cable("v0", "v1");
    for (call, code, reason) in [
        (set("10.91.0.1 10.91.0.2/40"), 6, "\"10.91.0.2/40\" is not valid"),
        (set("10.91.0.1").param("nic", ""), 6, "has no interface"),
        (set("10.91.0.1 10.91.0.2,nic=v9"), 2, "no network interface \"v9\""),
    ] {
        assert!(call.must("start", code).stderr.contains(reason), "{reason}");
        assert_eq!(listed(), [""; 0]);
        call.must("stop", 0);
    }
    // The kernel refuses more of a batch than it can report.
    std::fs::write("/proc/sys/net/ipv6/conf/v0/disable_ipv6", "1").unwrap();
    let list: String = (1..=600).map(|n| format!(" fd00::{n}")).collect::<Vec<_>>().concat();
    let call = set(&format!("10.91.0.1{list}"));
    assert!(call.must("start", 4).stderr.contains("adding fd00::1/128 on v0"));
    call.must("stop", 0);
    assert_eq!(listed(), [""; 0]);
}
