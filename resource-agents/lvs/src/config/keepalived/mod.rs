//! The virtual servers of a `keepalived.conf`. The rest of such a file is about addresses, which are
//! cluster resources here.
//!
//! What keepalived reports and then ignores is a warning here, too. Errors are the mistakes that would
//! lose a service or a server, and protective settings that cannot be honoured.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::names::Names;
use super::{Check, Config, Note, Quorum, RealServer, VirtualService};
use crate::keepalived::{Node, Tree};
use crate::table::{
    Family, Forwarding, Name, Persistence, Protocol, SCHEDULERS, Server, Service, ServiceId,
    Tunnel, TunnelKind, prefix, scheduler_flags,
};

mod checker;
mod group;
mod page;
mod script;
mod section;

use checker::Inherited;
use group::Listener;
use script::ScriptPolicy;
use section::{Section, Warnings};

/// keepalived's default for `persistence_timeout`, in seconds.
const PERSISTENCE: u32 = 360;
/// The limit for the entries of the table, which groups can multiply.
const MAX_SERVERS: usize = 200_000;
const METHOD: &[&str] = &["lb_kind", "lvs_method"];

/// Reads the virtual servers.
pub fn read(tree: &Tree, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    let warnings = Warnings(tree.warnings.clone().into());
    let services = services(tree, names, &warnings)?;
    let mut notes = warnings.0.into_inner();
    notes.sort();
    notes.dedup();
    Ok((Config { services, clean_stop: true, ..Config::default() }, notes))
}

fn services(tree: &Tree, names: &Names, warnings: &Warnings) -> Result<Vec<VirtualService>, Note> {
    let top = Section::new("", &tree.nodes, warnings);
    let by_name =
        |keywords| top.all(keywords).into_iter().map(|node| (node.word(1), node)).collect();
    let reader = Reader {
        names,
        warnings,
        groups: by_name(&["virtual_server_group"]),
        files: by_name(&["track_file", "vrrp_track_file"]),
        scripts: ScriptPolicy::read(&top.all(&["global_defs"]), warnings),
    };
    let mut services: Vec<VirtualService> = Vec::new();
    let mut positions = BTreeMap::new();
    let mut room = MAX_SERVERS;
    let blocks = top.all(&["virtual_server"]);
    for node in &blocks {
        for service in reader.virtual_server(node, &mut room)? {
            let at = *positions.entry(service.id).or_insert(services.len());
            let Some(first) = services.get_mut(at) else {
                services.push(service);
                continue;
            };
            let text = "is defined twice; its real servers are merged, and the first options count";
            warnings.add(node, format!("{} {text}", service.id));
            for real in service.servers {
                if first.servers.iter().all(|known| known.at != real.at) {
                    first.servers.push(real);
                }
            }
        }
    }
    for node in top.all(&["virtual_server_group"]) {
        let is_used =
            blocks.iter().any(|user| [user.word(1), user.word(2)] == ["group", node.word(1)]);
        if !is_used || !std::ptr::eq(reader.groups[node.word(1)], node) {
            top.warn(node, "has no effect: no virtual_server uses it");
        }
    }
    let checks = services.iter().flat_map(|service| &service.servers).flat_map(|real| &real.checks);
    let mut questions = checks.flat_map(|check| &check.questions);
    if !questions.any(|question| matches!(question.probe, crate::probe::Probe::File(_))) {
        reader
            .files
            .values()
            .for_each(|node| top.warn(node, "has no effect: no FILE_CHECK uses it"));
    }
    Ok(services)
}

/// What all virtual servers of a file have in common.
struct Reader<'a> {
    names: &'a Names,
    warnings: &'a Warnings,
    groups: BTreeMap<&'a str, &'a Node>,
    files: BTreeMap<&'a str, &'a Node>,
    scripts: ScriptPolicy<'a>,
}

impl<'a> Reader<'a> {
    /// The services of one block: one, or those of a group. `room` is how many servers may still be added.
    fn virtual_server(
        &self,
        node: &'a Node,
        room: &mut usize,
    ) -> Result<Vec<VirtualService>, Note> {
        let section = Section::of(node, 3, self.warnings);
        let listeners = self.listeners(node)?;
        let method = forwarding(&section, METHOD)?.unwrap_or(Forwarding::Masquerade);
        let inherited = Inherited::default().with(&section);
        let weight = section.number(&["weight"]).unwrap_or(1);
        let quiescent = section.switch("inhibit_on_failure").unwrap_or(false);
        let mut reals = Vec::new();
        for real in section.all(&["real_server"]) {
            reals.push((real, self.real_server(real, method, weight, quiescent, &inherited)?));
        }
        let fallback = match section.last(&["sorry_server"]) {
            Some(line) => {
                section.expect_words(line, 3);
                let forwarding = forwarding(&section, &["sorry_server_lvs_method"])?;
                let forwarding = forwarding.unwrap_or(method);
                Some((self.address(line)?, Server { forwarding, weight: 1, upper: 0, lower: 0 }))
            }
            None => None,
        };
        let fallback_quiescent = section.flag("sorry_server_inhibit");
        let quorum = Quorum {
            weight: section.number(&["quorum"]).unwrap_or(1),
            hysteresis: section.number(&["hysteresis"]).unwrap_or(0),
        };
        let servers = reals.iter().map(|(_, real)| (real.at, real.server)).chain(fallback);
        let ids = self.ids(node, &section, &listeners, &servers.collect::<Vec<_>>());
        let options = options(node, &section, &ids);
        if reals.is_empty() {
            section.warn_as_keepalived(node, "has no real_server and is ignored, as by keepalived");
            return Ok(Vec::new());
        }
        *room = room.checked_sub(ids.len() * reals.len()).ok_or_else(|| {
            node.origin.note(format!("the table would have more than {MAX_SERVERS} real servers"))
        })?;
        let service = |(id, service)| {
            let servers = self.placed(id, &reals);
            let total = servers.iter().map(|real| u64::from(real.server.weight)).sum::<u64>();
            let weight = quorum.weight.min(total).max(1);
            if weight < quorum.weight {
                section
                    .warn(node, format!("has a quorum above its total weight; {weight} is used"));
            }
            VirtualService {
                id,
                service,
                servers,
                fallback: fallback.map(|(at, server)| (in_table(id, at, server), server)),
                fallback_command: None,
                fallback_quiescent,
                quorum: Some(Quorum { weight, hysteresis: quorum.hysteresis.min(weight - 1) }),
                slow_start: Duration::ZERO,
            }
        };
        Ok(ids.iter().copied().zip(options).map(service).collect())
    }

    fn listeners(&self, node: &Node) -> Result<Vec<Listener>, Note> {
        if node.word(1) != "group" {
            let words = node.words.get(1..).unwrap_or_default();
            return group::listeners(words, self.names).map_err(|text| node.origin.note(text));
        }
        let name = node.word(2);
        let missing = || node.origin.note(format!("there is no virtual_server_group \"{name}\""));
        let mut all = Vec::new();
        for line in self.groups.get(name).ok_or_else(missing)?.children() {
            all.extend(group::listeners(&line.words, self.names).map_err(|t| line.origin.note(t))?);
            if all.len() > MAX_SERVERS {
                return Err(line.origin.note("the group has too many addresses"));
            }
        }
        Ok(all)
    }

    fn ids(
        &self,
        node: &Node,
        section: &Section<'_>,
        listeners: &[Listener],
        servers: &[(SocketAddr, Server)],
    ) -> Vec<ServiceId> {
        let protocol = section.value(&["protocol"], "TCP, UDP or SCTP", |text| {
            let all = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
            all.into_iter().find(|known| known.to_string().eq_ignore_ascii_case(text))
        });
        if protocol.is_none() && listeners.iter().any(|l| matches!(l, Listener::Address(_))) {
            section.warn_as_keepalived(
                node,
                "has no protocol, so it is UDP, as in keepalived; add 'protocol TCP' for TCP",
            );
        }
        // The family of a firewall mark follows from the servers, preferably from those without a tunnel.
        let given = section.value(&["ip_family"], "inet or inet6", group::family);
        let direct =
            servers.iter().find(|(_, server)| !matches!(server.forwarding, Forwarding::Tunnel(_)));
        let only_six = servers.iter().all(|(at, _)| at.is_ipv6()).then_some(Family::V6);
        let family = given.or(direct.map(|(at, _)| Family::of(at.ip()))).or(only_six);
        let id = |listener: &Listener| match *listener {
            Listener::Address(at) => ServiceId::Address(protocol.unwrap_or(Protocol::Udp), at),
            Listener::Mark(mark, own) => {
                ServiceId::Mark(mark, own.or(family).unwrap_or(Family::V4))
            }
        };
        listeners.iter().map(id).collect()
    }

    /// The address and the port after a keyword. A missing port is 0.
    fn address(&self, node: &Node) -> Result<SocketAddr, Note> {
        let port = if node.word(2).is_empty() { Ok(0) } else { self.names.port(node.word(2)) };
        Ok(SocketAddr::new(self.ip(node)?, port.map_err(|text| node.origin.note(text))?))
    }

    fn ip(&self, node: &Node) -> Result<IpAddr, Note> {
        self.names.strict_host(node.word(1)).map_err(|text| node.origin.note(text))
    }

    /// A real server with the ports as they are written.
    fn real_server(
        &self,
        node: &'a Node,
        method: Forwarding,
        weight: u32,
        quiescent: bool,
        inherited: &Inherited<'a>,
    ) -> Result<RealServer, Note> {
        let section = Section::of(node, 3, self.warnings);
        let at = self.address(node)?;
        let server = Server {
            forwarding: forwarding(&section, METHOD)?.unwrap_or(method),
            weight: section
                .number::<i32>(&["weight"])
                .and_then(|w| w.try_into().ok())
                .unwrap_or(weight),
            upper: section.number(&["uthreshold"]).unwrap_or(0),
            lower: section.number(&["lthreshold"]).unwrap_or(0),
        };
        let quiescent = section.switch("inhibit_on_failure").unwrap_or(quiescent);
        let checks = self.checks(&section, at, server.weight, &inherited.with(&section))?;
        Ok(RealServer { at, server, quiescent, checks: checks.into_iter().map(Arc::new).collect() })
    }

    /// The real servers as the table of one service has them. The services of a group share their checks.
    fn placed(&self, id: ServiceId, reals: &[(&Node, RealServer)]) -> Vec<RealServer> {
        let mut seen = std::collections::BTreeSet::new();
        let mut servers = Vec::new();
        for (node, written) in reals {
            let at = in_table(id, written.at, written.server);
            let warn = |text: String| self.warnings.add(node, text);
            let tunnel = matches!(written.server.forwarding, Forwarding::Tunnel(_));
            if Family::of(at.ip()) != id.family() && !tunnel {
                warn(format!("{at} is ignored: only a tunnel can change the address family"));
                continue;
            }
            if !seen.insert(at) {
                warn(format!("real_server {at} is listed twice; the first one counts"));
                continue;
            }
            if ![0, at.port()].contains(&written.at.port()) && at.port() != 0 {
                let (port, checked) = (at.port(), written.at.port());
                warn(format!(
                    "only NAT can change the port: clients reach {port}, checks default to {checked}"
                ));
            }
            let mut checks = Vec::new();
            for check in &written.checks {
                if !check.questions.iter().any(checker::lacks_port) {
                    checks.push(Arc::clone(check));
                } else if at.port() == 0 {
                    warn("a check has no port and is ignored; add connect_port".to_owned());
                } else {
                    let mut check = Check::clone(check);
                    check.questions.iter_mut().for_each(|q| q.route.to.set_port(at.port()));
                    checks.push(Arc::new(check));
                }
            }
            if checks.is_empty() {
                checks.push(Arc::new(Check::none(at)));
            }
            servers.push(RealServer { at, checks, ..written.clone() });
        }
        servers
    }
}

/// The address of a server in the kernel: only NAT can change the port of the service.
fn in_table(id: ServiceId, mut at: SocketAddr, server: Server) -> SocketAddr {
    if server.forwarding != Forwarding::Masquerade || at.port() == 0 {
        at.set_port(match id {
            ServiceId::Address(_, service) => service.port(),
            ServiceId::Mark(..) => 0,
        });
    }
    at
}

/// How each of the services of a block schedules.
fn options(node: &Node, section: &Section<'_>, ids: &[ServiceId]) -> Vec<Service> {
    let scheduler = section.value(&["lb_algo", "lvs_sched"], "a scheduler", |name| {
        SCHEDULERS.contains(&name).then_some(name)
    });
    let scheduler = scheduler.unwrap_or("wlc");
    let mut flags = 0;
    let names = ["flag-1", "flag-2", "flag-3", "sh-port", "sh-fallback", "mh-port", "mh-fallback"];
    for line in section.all(&names) {
        match line.keyword().split('-').next() {
            Some(of) if of == "flag" || of == scheduler => {
                flags |= scheduler_flags(line.keyword()).unwrap_or(0);
            }
            _ => section.warn(line, format!("has no effect with the scheduler {scheduler}")),
        }
    }
    let seconds = section.value(&["persistence_timeout"], "a number of seconds from 1", |text| {
        if text.is_empty() { Some(PERSISTENCE) } else { text.parse().ok().filter(|s| *s > 0) }
    });
    let engine = section.value(&["persistence_engine"], "a name", Name::new);
    let one_packet = section.flag("ops");
    let masks = [Family::V4, Family::V6].map(|family| {
        let used = ids.iter().any(|id| id.family() == family).then_some(family)?;
        section.value(&["persistence_granularity"], "a netmask", |text| prefix(text, used).ok())
    });
    let every_port = ids.iter().any(|id| matches!(id, ServiceId::Address(_, at) if at.port() == 0));
    let service = |id: &ServiceId| {
        let mask = masks[usize::from(id.family() == Family::V6)];
        let seconds = seconds.or((mask.is_some() || every_port).then_some(PERSISTENCE));
        let datagrams = matches!(id, ServiceId::Address(Protocol::Udp, _) | ServiceId::Mark(..));
        if one_packet && !datagrams {
            section.warn(node, "is not UDP, so ops has no effect");
        }
        let prefix = mask.unwrap_or(id.family().bits());
        Some(Service {
            scheduler: Name::new(scheduler)?,
            persistence: seconds.map(|seconds| Persistence { seconds, prefix }),
            engine: engine.clone(),
            one_packet: one_packet && datagrams,
            scheduler_flags: flags,
        })
    };
    ids.iter().filter_map(service).collect()
}

/// `NAT`, `DR`, or `TUN [type ipip|gue|gre] [port N] [nocsum|csum|remcsum]`.
fn forwarding(section: &Section<'_>, keywords: &[&str]) -> Result<Option<Forwarding>, Note> {
    let Some(line) = section.last(keywords) else { return Ok(None) };
    let wrong = |text: &str| line.origin.note(text);
    let method = match line.word(1).to_ascii_uppercase().as_str() {
        "NAT" => Some(Forwarding::Masquerade),
        "DR" => Some(Forwarding::Direct),
        "TUN" => None,
        other => return Err(wrong(&format!("\"{other}\" is none of NAT, DR, TUN"))),
    };
    if line.word(1).contains(|c: char| c.is_ascii_lowercase()) {
        section.warn(line, "is accepted in lower case; keepalived would ignore it");
    }
    if method.is_some() {
        section.expect_words(line, 2);
        return Ok(method);
    }
    let mut tunnel = Tunnel::default();
    let mut words = line.words.iter().skip(2).map(String::as_str);
    while let Some(word) = words.next() {
        match word {
            "type" => {
                tunnel.kind = match words.next() {
                    Some("ipip") => TunnelKind::Ipip,
                    Some("gue") => TunnelKind::Gue,
                    Some("gre") => TunnelKind::Gre,
                    _ => return Err(wrong("the type of a tunnel is ipip, gue or gre")),
                }
            }
            "port" => tunnel.port = words.next().and_then(|port| port.parse().ok()).unwrap_or(0),
            "nocsum" => tunnel.flags = 0,
            "csum" => tunnel.flags = 1,
            "remcsum" => tunnel.flags = 2,
            other => return Err(wrong(&format!("\"{other}\" is not an option of a tunnel"))),
        }
    }
    match (tunnel.kind, tunnel.port, tunnel.flags) {
        (TunnelKind::Ipip, 0, 0) | (TunnelKind::Gre, 0, 0 | 1) | (TunnelKind::Gue, 1.., _) => {
            Ok(Some(Forwarding::Tunnel(tunnel)))
        }
        _ => Err(wrong("gue needs a port; only gue takes a port or remcsum; ipip takes no csum")),
    }
}

#[cfg(test)]
#[path = "keepalived_test.rs"]
mod tests;
