//! Between the kernel's attributes and our types. Numbers are those of `linux/ip_vs.h`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crm_netlink::{Reader, Writer, garbled};
use nix::libc::{AF_INET, AF_INET6, IPPROTO_SCTP, IPPROTO_TCP, IPPROTO_UDP};

use super::state::{ServerState, ServiceState, SyncDaemon, SyncRole, Timeouts, Traffic};
use crate::table::{
    Change, Family, Forwarding, Name, Persistence, Protocol, Server, Service, ServiceId, Tunnel,
    TunnelKind,
};

const NEW_SERVICE: u8 = 1;
const SET_SERVICE: u8 = 2;
const DEL_SERVICE: u8 = 3;
pub const GET_SERVICE: u8 = 4;
const NEW_SERVER: u8 = 5;
const SET_SERVER: u8 = 6;
const DEL_SERVER: u8 = 7;
pub const GET_SERVER: u8 = 8;
pub const NEW_DAEMON: u8 = 9;
pub const DEL_DAEMON: u8 = 10;
pub const GET_DAEMON: u8 = 11;
pub const SET_CONFIG: u8 = 12;
pub const GET_CONFIG: u8 = 13;

/// Attributes of a request.
pub const SERVICE: u16 = 1;
pub const SERVER: u16 = 2;
pub const DAEMON: u16 = 3;
const TIMEOUTS: [u16; 3] = [4, 5, 6];

/// Attributes of a service.
mod service {
    pub const FAMILY: u16 = 1;
    pub const PROTOCOL: u16 = 2;
    pub const ADDRESS: u16 = 3;
    pub const PORT: u16 = 4;
    pub const MARK: u16 = 5;
    pub const SCHEDULER: u16 = 6;
    pub const FLAGS: u16 = 7;
    pub const TIMEOUT: u16 = 8;
    pub const NETMASK: u16 = 9;
    pub const TRAFFIC: u16 = 10;
    pub const ENGINE: u16 = 11;
    pub const TRAFFIC_64: u16 = 12;
}

/// Attributes of a real server.
mod server {
    pub const ADDRESS: u16 = 1;
    pub const PORT: u16 = 2;
    pub const FORWARDING: u16 = 3;
    pub const WEIGHT: u16 = 4;
    pub const UPPER: u16 = 5;
    pub const LOWER: u16 = 6;
    pub const ACTIVE: u16 = 7;
    pub const INACTIVE: u16 = 8;
    pub const PERSISTENT: u16 = 9;
    pub const TRAFFIC: u16 = 10;
    pub const FAMILY: u16 = 11;
    pub const TRAFFIC_64: u16 = 12;
    pub const TUNNEL_KIND: u16 = 13;
    pub const TUNNEL_PORT: u16 = 14;
    pub const TUNNEL_FLAGS: u16 = 15;
}

/// Attributes of a sync daemon.
mod daemon {
    pub const STATE: u16 = 1;
    pub const INTERFACE: u16 = 2;
    pub const ID: u16 = 3;
}

/// Flags of a service.
const PERSISTENT: u32 = 1;
const ONE_PACKET: u32 = 4;
const SCHEDULER_FLAGS: u32 = 0x38;

/// Forwarding methods, in the lowest three bits of a server's flags.
const METHODS: u32 = 7;
const MASQUERADE: u32 = 0;
const LOCAL: u32 = 1;
const TUNNEL: u32 = 2;
const DIRECT: u32 = 3;

fn family_number(family: Family) -> u16 {
    let number = match family {
        Family::V4 => AF_INET,
        Family::V6 => AF_INET6,
    };
    u16::try_from(number).unwrap_or_default()
}

fn family(number: u16) -> Option<Family> {
    [Family::V4, Family::V6].into_iter().find(|family| family_number(*family) == number)
}

fn protocol_number(protocol: Protocol) -> u16 {
    let number = match protocol {
        Protocol::Tcp => IPPROTO_TCP,
        Protocol::Udp => IPPROTO_UDP,
        Protocol::Sctp => IPPROTO_SCTP,
    };
    u16::try_from(number).unwrap_or_default()
}

/// An address in the 16 bytes that the kernel has for both families.
fn address_bytes(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V4(v4) => {
            let [a, b, c, d] = v4.octets();
            [a, b, c, d, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]
        }
        IpAddr::V6(v6) => v6.octets(),
    }
}

fn address(bytes: &[u8], family: Family) -> Option<IpAddr> {
    match family {
        Family::V4 => Some(IpAddr::V4(Ipv4Addr::from(*bytes.first_chunk::<4>()?))),
        Family::V6 => Some(IpAddr::V6(Ipv6Addr::from(*bytes.first_chunk::<16>()?))),
    }
}

/// What names a service.
pub fn service_key(id: &ServiceId) -> Writer {
    let key = Writer::default().put(service::FAMILY, family_number(id.family()).to_ne_bytes());
    match id {
        ServiceId::Address(protocol, at) => key
            .put(service::PROTOCOL, protocol_number(*protocol).to_ne_bytes())
            .put(service::ADDRESS, address_bytes(at.ip()))
            .put(service::PORT, at.port().to_be_bytes()),
        ServiceId::Mark(mark, _) => key.put(service::MARK, mark.to_ne_bytes()),
    }
}

fn whole_service(id: &ServiceId, wanted: &Service) -> Writer {
    let mut flags = u32::from(wanted.scheduler_flags) << 3 & SCHEDULER_FLAGS;
    if wanted.persistence.is_some() {
        flags |= PERSISTENT;
    }
    if wanted.one_packet {
        flags |= ONE_PACKET;
    }
    let whole = Persistence { seconds: 0, prefix: id.family().bits() };
    let persistence = wanted.persistence.unwrap_or(whole);
    let netmask = match id.family() {
        // A mask in the order of networks; for IPv6 the length of the prefix as a plain number.
        Family::V4 => {
            let host = 32 - u32::from(persistence.prefix.min(32));
            u32::MAX.checked_shl(host).unwrap_or(0).to_be_bytes()
        }
        Family::V6 => u32::from(persistence.prefix).to_ne_bytes(),
    };
    // The second number is the mask of what counts in the first.
    let flags = [flags.to_ne_bytes(), (PERSISTENT | ONE_PACKET | SCHEDULER_FLAGS).to_ne_bytes()];
    let writer = service_key(id)
        .text(service::SCHEDULER, wanted.scheduler.as_str())
        .put(service::FLAGS, flags.concat())
        .put(service::TIMEOUT, persistence.seconds.to_ne_bytes())
        .put(service::NETMASK, netmask);
    match &wanted.engine {
        Some(engine) => writer.text(service::ENGINE, engine.as_str()),
        None => writer,
    }
}

fn server_key(at: &SocketAddr) -> Writer {
    Writer::default()
        .put(server::ADDRESS, address_bytes(at.ip()))
        .put(server::PORT, at.port().to_be_bytes())
        .put(server::FAMILY, family_number(Family::of(at.ip())).to_ne_bytes())
}

fn whole_server(at: &SocketAddr, wanted: &Server) -> Writer {
    let (method, tunnel) = match wanted.forwarding {
        Forwarding::Masquerade => (MASQUERADE, None),
        Forwarding::Local => (LOCAL, None),
        Forwarding::Tunnel(tunnel) => (TUNNEL, Some(tunnel)),
        Forwarding::Direct => (DIRECT, None),
    };
    let writer = server_key(at)
        .put(server::FORWARDING, method.to_ne_bytes())
        .put(server::WEIGHT, wanted.weight.to_ne_bytes())
        .put(server::UPPER, wanted.upper.to_ne_bytes())
        .put(server::LOWER, wanted.lower.to_ne_bytes());
    match tunnel.filter(|tunnel| *tunnel != Tunnel::default()) {
        Some(tunnel) => writer
            .put(server::TUNNEL_KIND, [tunnel.kind as u8])
            .put(server::TUNNEL_PORT, tunnel.port.to_be_bytes())
            .put(server::TUNNEL_FLAGS, tunnel.flags.to_ne_bytes()),
        None => writer,
    }
}

/// Command and attributes for a change.
pub fn request(change: &Change) -> (u8, Writer) {
    let with = |service: Writer| Writer::default().nest(SERVICE, service);
    match change {
        Change::AddService(id, wanted) => (NEW_SERVICE, with(whole_service(id, wanted))),
        Change::SetService(id, wanted) => (SET_SERVICE, with(whole_service(id, wanted))),
        Change::RemoveService(id) => (DEL_SERVICE, with(service_key(id))),
        Change::AddServer(id, at, wanted) => {
            (NEW_SERVER, with(service_key(id)).nest(SERVER, whole_server(at, wanted)))
        }
        Change::SetServer(id, at, wanted) => {
            (SET_SERVER, with(service_key(id)).nest(SERVER, whole_server(at, wanted)))
        }
        Change::RemoveServer(id, at) => {
            (DEL_SERVER, with(service_key(id)).nest(SERVER, server_key(at)))
        }
    }
}

/// A service of the kernel; `None` if it is of a protocol that is not known here.
pub fn read_service(found: &Reader<'_>) -> io::Result<Option<ServiceState>> {
    let family = family(found.u16(service::FAMILY)).ok_or_else(|| garbled("a service's family"))?;
    let id = match found.u32(service::MARK) {
        0 => {
            let number = found.u16(service::PROTOCOL);
            let known = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
            let Some(protocol) = known.into_iter().find(|p| protocol_number(*p) == number) else {
                return Ok(None);
            };
            let ip = found.get(service::ADDRESS).and_then(|bytes| address(bytes, family));
            let ip = ip.ok_or_else(|| garbled("a service without address"))?;
            ServiceId::Address(protocol, SocketAddr::new(ip, found.port(service::PORT)))
        }
        mark => ServiceId::Mark(mark, family),
    };
    let scheduler = Name::new(&found.text(service::SCHEDULER));
    let flags = found.get(service::FLAGS).and_then(|bytes| bytes.first_chunk::<4>());
    let flags = flags.map_or(0, |flags| u32::from_ne_bytes(*flags));
    let netmask = found.get(service::NETMASK).and_then(|bytes| bytes.first_chunk::<4>());
    let prefix = match (family, netmask) {
        (_, None) => family.bits(),
        (Family::V4, Some(mask)) => prefix_number(u32::from_be_bytes(*mask).leading_ones()),
        (Family::V6, Some(length)) => prefix_number(u32::from_ne_bytes(*length)),
    };
    let persistence = Persistence { seconds: found.u32(service::TIMEOUT), prefix };
    let service = Service {
        // A service whose scheduler was taken away has none.
        scheduler: scheduler.or_else(|| Name::new("none")).ok_or_else(|| garbled("a scheduler"))?,
        persistence: (flags & PERSISTENT != 0).then_some(persistence),
        engine: Name::new(&found.text(service::ENGINE)),
        one_packet: flags & ONE_PACKET != 0,
        scheduler_flags: ((flags & SCHEDULER_FLAGS) >> 3) as u8,
    };
    let traffic = read_traffic(found, [service::TRAFFIC_64, service::TRAFFIC])?;
    Ok(Some(ServiceState { id, service, traffic, servers: Vec::new() }))
}

fn prefix_number(length: u32) -> u8 {
    u8::try_from(length).unwrap_or(128)
}

/// A real server of a service with addresses of this family.
pub fn read_server(found: &Reader<'_>, family_of_service: Family) -> Option<ServerState> {
    // Older kernels do not say it: there it is that of the service.
    let family = family(found.u16(server::FAMILY)).unwrap_or(family_of_service);
    let ip = address(found.get(server::ADDRESS)?, family)?;
    let kind = found.get(server::TUNNEL_KIND).and_then(|bytes| bytes.first());
    let tunnel = Tunnel {
        kind: match kind {
            Some(1) => TunnelKind::Gue,
            Some(2) => TunnelKind::Gre,
            _ => TunnelKind::Ipip,
        },
        port: found.port(server::TUNNEL_PORT),
        flags: found.u16(server::TUNNEL_FLAGS),
    };
    let forwarding = match found.u32(server::FORWARDING) & METHODS {
        MASQUERADE => Forwarding::Masquerade,
        TUNNEL => Forwarding::Tunnel(tunnel),
        DIRECT => Forwarding::Direct,
        _ => Forwarding::Local,
    };
    Some(ServerState {
        at: SocketAddr::new(ip, found.port(server::PORT)),
        server: Server {
            forwarding,
            weight: found.u32(server::WEIGHT),
            upper: found.u32(server::UPPER),
            lower: found.u32(server::LOWER),
        },
        active: found.u32(server::ACTIVE),
        inactive: found.u32(server::INACTIVE),
        persistent: found.u32(server::PERSISTENT),
        traffic: read_traffic(found, [server::TRAFFIC_64, server::TRAFFIC]).ok()?,
    })
}

/// Counters: those of 64 bits, or the older ones.
fn read_traffic(found: &Reader<'_>, kinds: [u16; 2]) -> io::Result<Traffic> {
    let kind = kinds.into_iter().find(|kind| found.get(*kind).is_some());
    let all = kind.map_or_else(|| Ok(Reader::default()), |kind| found.nested(kind))?;
    Ok(Traffic {
        connections: all.counter(1),
        packets_in: all.counter(2),
        packets_out: all.counter(3),
        bytes_in: all.counter(4),
        bytes_out: all.counter(5),
        connections_per_second: all.counter(6),
        bytes_in_per_second: all.counter(9),
        bytes_out_per_second: all.counter(10),
    })
}

pub fn read_timeouts(found: &Reader<'_>) -> Timeouts {
    let [tcp, tcp_fin, udp] = TIMEOUTS.map(|kind| found.u32(kind));
    Timeouts { tcp, tcp_fin, udp }
}

pub fn write_timeouts(timeouts: Timeouts) -> Writer {
    let values = [timeouts.tcp, timeouts.tcp_fin, timeouts.udp];
    let all = TIMEOUTS.into_iter().zip(values);
    all.fold(Writer::default(), |writer, (kind, value)| writer.put(kind, value.to_ne_bytes()))
}

const DIRECTOR: u32 = 1;
const BACKUP: u32 = 2;

pub fn daemon_role(role: SyncRole) -> Writer {
    let state = match role {
        SyncRole::Director => DIRECTOR,
        SyncRole::Backup => BACKUP,
    };
    Writer::default().put(daemon::STATE, state.to_ne_bytes())
}

pub fn write_daemon(wanted: &SyncDaemon) -> Writer {
    daemon_role(wanted.role)
        .text(daemon::INTERFACE, &wanted.interface)
        .put(daemon::ID, u32::from(wanted.id).to_ne_bytes())
}

pub fn read_daemon(found: &Reader<'_>) -> Option<SyncDaemon> {
    let role = match found.u32(daemon::STATE) {
        DIRECTOR => SyncRole::Director,
        BACKUP => SyncRole::Backup,
        _ => return None,
    };
    let id = u8::try_from(found.u32(daemon::ID)).ok()?;
    Some(SyncDaemon { role, interface: found.text(daemon::INTERFACE), id })
}

#[cfg(test)]
#[path = "convert_test.rs"]
mod tests;
