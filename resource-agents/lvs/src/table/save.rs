//! The text that `ipvsadm --save -n` writes and `ipvsadm --restore` reads.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};

use super::{
    Family, Forwarding, Name, Persistence, Pool, Protocol, Server, Service, ServiceId, Table,
    Tunnel, TunnelKind,
};
use crate::config::names::{Names, split_port};

/// Seconds of persistence where `-p` has no number. The manual page of ipvsadm says 300; the program uses this.
const PERSISTENCE: u32 = 360;
/// Names of the flags of schedulers, with their bits.
const FLAGS: &[(&str, u8)] = &[
    ("flag-1", 1),
    ("flag-2", 2),
    ("flag-3", 4),
    ("sh-fallback", 1),
    ("sh-port", 2),
    ("mh-fallback", 1),
    ("mh-port", 2),
];

/// The table as text.
pub fn write(table: &Table) -> String {
    let mut text = String::new();
    for (id, pool) in table {
        let name = service_words(id);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "-A {name} {}", option_words(id, &pool.service));
        for (at, server) in &pool.servers {
            let _ = write!(text, "-a {name} -r {at} {}", forwarding_words(server.forwarding));
            let _ = write!(text, " -w {}", server.weight);
            for (option, value) in [("-x", server.upper), ("-y", server.lower)] {
                if value > 0 {
                    let _ = write!(text, " {option} {value}");
                }
            }
            text.push('\n');
        }
    }
    text
}

fn service_words(id: &ServiceId) -> String {
    match id {
        ServiceId::Address(Protocol::Tcp, at) => format!("-t {at}"),
        ServiceId::Address(Protocol::Udp, at) => format!("-u {at}"),
        ServiceId::Address(Protocol::Sctp, at) => format!("--sctp-service {at}"),
        ServiceId::Mark(mark, Family::V4) => format!("-f {mark}"),
        ServiceId::Mark(mark, Family::V6) => format!("-f {mark} -6"),
    }
}

fn option_words(id: &ServiceId, service: &Service) -> String {
    let mut words = format!("-s {}", service.scheduler);
    if let Some(Persistence { seconds, prefix }) = service.persistence {
        let _ = write!(words, " -p {seconds}");
        match id.family() {
            family if prefix == family.bits() => {}
            Family::V4 => {
                let _ = write!(words, " -M {}", mask(prefix));
            }
            Family::V6 => {
                let _ = write!(words, " -M {prefix}");
            }
        }
    }
    if let Some(engine) = &service.engine {
        let _ = write!(words, " --pe {engine}");
    }
    if service.one_packet {
        words.push_str(" -o");
    }
    let flags = flag_words(service);
    if !flags.is_empty() {
        let _ = write!(words, " -b {}", flags.join(","));
    }
    words
}

/// Flags by the names that they have for this scheduler.
pub(crate) fn flag_words(service: &Service) -> Vec<&'static str> {
    let prefix = format!("{}-", service.scheduler);
    let bits = [1, 2, 4].into_iter().filter(|bit| service.scheduler_flags & bit != 0);
    let name = |bit| {
        let mut names = FLAGS.iter().filter(|(_, of)| *of == bit).map(|(name, _)| *name);
        names.clone().find(|name| name.starts_with(&prefix)).or_else(|| names.next())
    };
    bits.filter_map(name).collect()
}

fn forwarding_words(forwarding: Forwarding) -> String {
    let checksum = |flags| match flags {
        1 => " --tun-csum",
        2 => " --tun-remcsum",
        _ => " --tun-nocsum",
    };
    match forwarding {
        Forwarding::Masquerade => "-m".to_owned(),
        Forwarding::Direct | Forwarding::Local => "-g".to_owned(),
        Forwarding::Tunnel(Tunnel { kind: TunnelKind::Ipip, .. }) => "-i".to_owned(),
        Forwarding::Tunnel(Tunnel { kind: TunnelKind::Gue, port, flags }) => {
            format!("-i --tun-type gue --tun-port {port}{}", checksum(flags))
        }
        Forwarding::Tunnel(Tunnel { kind: TunnelKind::Gre, flags, .. }) => {
            format!("-i --tun-type gre{}", checksum(flags))
        }
    }
}

/// The netmask with so many bits.
fn mask(prefix: u8) -> Ipv4Addr {
    Ipv4Addr::from(u32::MAX.checked_shl(32 - u32::from(prefix.min(32))).unwrap_or(0))
}

/// Reads a table with numeric addresses and ports. An error says in which line it is.
pub fn read(text: &str) -> Result<Table, String> {
    read_named(text, &Names::given("", |_| Vec::new()))
}

/// Reads a table that may have names of hosts and ports, as `ipvsadm --save` writes it without `-n`.
pub fn read_named(text: &str, names: &Names) -> Result<Table, String> {
    let mut table = Table::new();
    for (at, line) in text.lines().enumerate() {
        let words: Vec<&str> = {
            let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
            words.skip_while(|word| *word == "ipvsadm").collect()
        };
        if words.is_empty() {
            continue;
        }
        read_line(&words, &mut table, names).map_err(|why| format!("line {}: {why}", at + 1))?;
    }
    Ok(table)
}

/// What the words of one line say.
#[derive(Default)]
struct Line<'a> {
    service: Option<(Option<Protocol>, &'a str)>,
    six: bool,
    scheduler: Option<&'a str>,
    persistence: Option<u32>,
    mask: Option<&'a str>,
    engine: Option<&'a str>,
    one_packet: bool,
    flags: u8,
    server: Option<&'a str>,
    masquerade: bool,
    tunnel: Option<Tunnel>,
    weight: Option<u32>,
    upper: u32,
    lower: u32,
}

fn read_line(words: &[&str], table: &mut Table, names: &Names) -> Result<(), String> {
    let (command, rest) = words.split_first().ok_or("nothing is there")?;
    let line = Line::read(rest)?;
    let id = line.id(names)?;
    match *command {
        "-A" | "--add-service" => {
            let pool = Pool { service: line.options(id.family())?, servers: BTreeMap::new() };
            if table.insert(id, pool).is_some() {
                return Err(format!("{id} is there twice"));
            }
        }
        "-a" | "--add-server" => {
            let pool = table.get_mut(&id);
            let pool = pool.ok_or_else(|| format!("{id} has no line \"-A\" before this one"))?;
            let (at, server) = line.server(&id, names)?;
            if pool.servers.insert(at, server).is_some() {
                return Err(format!("{id} has the server {at} twice"));
            }
        }
        other => return Err(format!("\"{other}\" is neither -A nor -a")),
    }
    Ok(())
}

impl<'a> Line<'a> {
    fn read(words: &[&'a str]) -> Result<Self, String> {
        let mut line = Self::default();
        let mut words = words.iter().copied().peekable();
        while let Some(option) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("\"{option}\" needs a value"));
            match option {
                "-t" | "--tcp-service" => line.service = Some((Some(Protocol::Tcp), value()?)),
                "-u" | "--udp-service" => line.service = Some((Some(Protocol::Udp), value()?)),
                "--sctp-service" => line.service = Some((Some(Protocol::Sctp), value()?)),
                "-f" | "--fwmark-service" => line.service = Some((None, value()?)),
                "-6" | "--ipv6" => line.six = true,
                "-s" | "--scheduler" => line.scheduler = Some(value()?),
                "-p" | "--persistent" => {
                    let given = words.next_if(|word| word.parse::<u32>().is_ok());
                    line.persistence = given.map_or(Some(PERSISTENCE), |word| word.parse().ok());
                }
                "-M" | "--netmask" => line.mask = Some(value()?),
                "--pe" | "pe" => line.engine = Some(value()?),
                "-o" | "--ops" | "ops" => line.one_packet = true,
                "-b" | "--sched-flags" => line.flags = scheduler_flags(value()?)?,
                "-r" | "--real-server" => line.server = Some(value()?),
                "-g" | "--gatewaying" => {}
                "-m" | "--masquerading" => line.masquerade = true,
                "-i" | "--ipip" => {
                    line.tunnel.get_or_insert_default();
                }
                "--tun-type" => line.tunnel.get_or_insert_default().kind = tunnel(value()?)?,
                "--tun-port" => line.tunnel.get_or_insert_default().port = number(value()?)?,
                "--tun-nocsum" => line.tunnel.get_or_insert_default().flags = 0,
                "--tun-csum" => line.tunnel.get_or_insert_default().flags = 1,
                "--tun-remcsum" => line.tunnel.get_or_insert_default().flags = 2,
                "-w" | "--weight" => line.weight = Some(number(value()?)?),
                "-x" | "--u-threshold" => line.upper = number(value()?)?,
                "-y" | "--l-threshold" => line.lower = number(value()?)?,
                _ => return Err(format!("\"{option}\" is not a known option")),
            }
        }
        Ok(line)
    }

    fn id(&self, names: &Names) -> Result<ServiceId, String> {
        match self.service.ok_or("it names no service (-t, -u, -f)")? {
            (Some(protocol), text) => Ok(ServiceId::Address(protocol, address(text, 0, names)?)),
            (None, text) => {
                let family = if self.six { Family::V6 } else { Family::V4 };
                match number(text)? {
                    0 => Err("a firewall mark is greater than 0".to_owned()),
                    mark => Ok(ServiceId::Mark(mark, family)),
                }
            }
        }
    }

    fn options(&self, family: Family) -> Result<Service, String> {
        let name = |text: &str| Name::new(text).ok_or_else(|| format!("\"{text}\" is not a name"));
        let prefix = self.mask.map_or(Ok(family.bits()), |text| prefix(text, family))?;
        Ok(Service {
            scheduler: name(self.scheduler.unwrap_or("wlc"))?,
            persistence: self.persistence.map(|seconds| Persistence { seconds, prefix }),
            engine: self.engine.map(name).transpose()?,
            one_packet: self.one_packet,
            scheduler_flags: self.flags,
        })
    }

    fn server(&self, id: &ServiceId, names: &Names) -> Result<(SocketAddr, Server), String> {
        let port = match id {
            ServiceId::Address(_, at) => at.port(),
            ServiceId::Mark(..) => 0,
        };
        let mut at = address(self.server.ok_or("it names no real server (-r)")?, port, names)?;
        let forwarding = match self.tunnel {
            _ if self.masquerade => Forwarding::Masquerade,
            Some(tunnel) => Forwarding::Tunnel(tunnel),
            None => Forwarding::Direct,
        };
        if forwarding != Forwarding::Masquerade && matches!(id, ServiceId::Address(..)) {
            at.set_port(port);
        }
        let weight = self.weight.unwrap_or(1);
        Ok((at, Server { forwarding, weight, upper: self.upper, lower: self.lower }))
    }
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("\"{text}\" is not a number in the allowed range"))
}

fn tunnel(text: &str) -> Result<TunnelKind, String> {
    match text {
        "ipip" => Ok(TunnelKind::Ipip),
        "gue" => Ok(TunnelKind::Gue),
        "gre" => Ok(TunnelKind::Gre),
        _ => Err(format!("\"{text}\" is none of ipip, gue, gre")),
    }
}

/// The flags of a scheduler by their names, separated by commas.
pub(crate) fn scheduler_flags(text: &str) -> Result<u8, String> {
    text.split(',').try_fold(0, |all, word| {
        let flag = FLAGS.iter().find(|(name, _)| *name == word);
        flag.map(|(_, bit)| all | bit).ok_or_else(|| format!("\"{word}\" is not a scheduler flag"))
    })
}

/// An address, with a port if it has none.
fn address(text: &str, port: u16, names: &Names) -> Result<SocketAddr, String> {
    let (host, written) = split_port(text);
    // ipvsadm writes the name of an IPv6 host in brackets, too.
    let ip =
        if host.starts_with('[') { names.host(host, Family::V6) } else { names.any_host(host) };
    Ok(SocketAddr::new(ip?, written.map_or(Ok(port), |text| names.port(text))?))
}

/// The length of a netmask: as a mask for IPv4, as a number for IPv6.
pub(crate) fn prefix(text: &str, family: Family) -> Result<u8, String> {
    let wrong = || format!("\"{text}\" is not a netmask");
    if let Ok(prefix) = text.parse::<u8>() {
        return if (1..=family.bits()).contains(&prefix) { Ok(prefix) } else { Err(wrong()) };
    }
    let given = text.parse::<Ipv4Addr>().map_err(|_| wrong())?;
    let prefix = u8::try_from(u32::from(given).leading_ones()).map_err(|_| wrong())?;
    if family == Family::V4 && mask(prefix) == given { Ok(prefix) } else { Err(wrong()) }
}
