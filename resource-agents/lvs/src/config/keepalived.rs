//! The virtual servers of a `keepalived.conf`. The rest of such a file is about addresses, which are
//! resources of the cluster here.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::block::unique;
use super::check::byte_pattern;
use super::names::Names;
use super::text::{unquoted, without_comment, words};
use super::{Check, Config, Note, Place, Question, RealServer, VirtualService};
use crate::probe::Probe;
use crate::probe::dialogue::Dialogue;
use crate::probe::dns::Dns;
use crate::probe::http::Http;
use crate::probe::program::Program;
use crate::table::{
    Family, Forwarding, Name, Persistence, Protocol, Server, Service, ServiceId, Tunnel, prefix,
};

/// How deep blocks may lie in each other.
const DEPTH: usize = 16;

/// A line with what is between the braces behind it.
#[derive(Debug)]
struct Node {
    place: Place,
    words: Vec<String>,
    inner: Vec<Node>,
}

/// Whether a text is in this format.
pub fn is_such(text: &str) -> bool {
    let first = |line: &str| line.split_whitespace().next().unwrap_or_default().to_owned();
    text.lines().any(|line| {
        let names = ["virtual_server", "virtual_server_group", "vrrp_instance", "global_defs"];
        line.contains('{') && names.contains(&first(line).trim_end_matches('{'))
            || line.starts_with("virtual_server ")
    })
}

/// Reads the virtual servers.
pub fn read(text: &str, names: &Names) -> Result<(Config, Vec<Note>), Note> {
    let nodes = parse(text)?;
    let mut reader = Reader { names, notes: Vec::new(), groups: BTreeMap::new() };
    for node in nodes.iter().filter(|node| node.name() == "virtual_server_group") {
        reader.groups.insert(node.word(1), node);
    }
    let mut services = Vec::new();
    for node in &nodes {
        match node.name() {
            "virtual_server" => services.extend(reader.services(node)?),
            "virtual_server_group" | "global_defs" => {}
            name if name.starts_with("vrrp_") => reader.notes.push(node.place.note(format!(
                "{name} has no effect: its addresses are resources of the cluster (IPaddr2)"
            ))),
            name => reader.notes.push(node.place.note(format!("{name} has no effect"))),
        }
    }
    unique(&services)?;
    let services = services.into_iter().map(|(_, service)| service).collect();
    let config = Config { services, clean_stop: true, ..Config::default() };
    Ok((config, reader.notes))
}

fn parse(text: &str) -> Result<Vec<Node>, Note> {
    // The innermost open block is the last; the first is the file.
    let mut open: Vec<Vec<Node>> = vec![Vec::new()];
    let mut last = Place::Line(1);
    for (at, line) in text.lines().enumerate() {
        let place = Place::Line(at + 1);
        let line = without_comment(line, &['#', '!']);
        let mut rest = line.trim();
        while !rest.is_empty() {
            if let Some(after) = rest.strip_prefix('}') {
                let inner = open.pop().unwrap_or_default();
                let block = open.last_mut().and_then(|outer| outer.last_mut());
                block.ok_or_else(|| place.note("this brace closes nothing"))?.inner = inner;
                rest = after.trim_start();
                continue;
            }
            let end = brace(rest);
            let found = words(&rest[..end]).into_iter().map(|word| word.text).collect::<Vec<_>>();
            if let Some(outer) = open.last_mut().filter(|_| !found.is_empty()) {
                outer.push(Node { place, words: found, inner: Vec::new() });
            }
            rest = &rest[end..];
            if let Some(after) = rest.strip_prefix('{') {
                if open.len() > DEPTH || open.last().is_none_or(Vec::is_empty) {
                    return Err(place.note("this brace does not open a known block"));
                }
                open.push(Vec::new());
                last = place;
                rest = after.trim_start();
            }
        }
    }
    match open.len() {
        1 => Ok(open.remove(0)),
        _ => Err(last.note("the block that begins here has no end")),
    }
}

/// Where the first brace outside quotes is.
fn brace(text: &str) -> usize {
    let mut quoted = false;
    let found = text.find(|c: char| {
        quoted ^= c == '"';
        !quoted && (c == '{' || c == '}')
    });
    found.unwrap_or(text.len())
}

impl Node {
    fn name(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    fn word(&self, at: usize) -> &str {
        self.words.get(at).map_or("", String::as_str)
    }

    fn find(&self, names: &[&str]) -> Option<&Self> {
        self.inner.iter().rfind(|node| names.contains(&node.name()))
    }

    fn text(&self, names: &[&str]) -> Option<&str> {
        self.find(names).map(|node| node.word(1))
    }

    /// Whether a switch is there and not off.
    fn is_on(&self, name: &str) -> bool {
        self.find(&[name]).is_some_and(|node| !matches!(node.word(1), "no" | "false" | "off"))
    }

    fn number<T: std::str::FromStr>(&self, names: &[&str]) -> Result<Option<T>, Note> {
        let Some(node) = self.find(names) else { return Ok(None) };
        let wrong = |_| {
            node.place.note(format!("\"{}\" is not a number in the allowed range", node.word(1)))
        };
        node.word(1).parse().map(Some).map_err(wrong)
    }

    /// Seconds, with a fraction perhaps.
    fn time(&self, names: &[&str]) -> Result<Option<Duration>, Note> {
        let place = self.find(names).map_or(self.place, |node| node.place);
        let seconds: Option<f64> = self.number(names)?;
        let time = |seconds: f64| {
            let fits = (0.001..=1e6).contains(&seconds);
            let wrong =
                || place.note("this must be a time between a millisecond and a million seconds");
            fits.then(|| Duration::from_secs_f64(seconds)).ok_or_else(wrong)
        };
        seconds.map(time).transpose()
    }
}

struct Reader<'a> {
    names: &'a Names,
    notes: Vec<Note>,
    groups: BTreeMap<&'a str, &'a Node>,
}

/// What has no effect in a virtual or real server, and why.
const IDLE: &[(&str, &str)] = &[
    ("quorum", "the service is there as long as one server is"),
    ("hysteresis", "the service is there as long as one server is"),
    ("quorum_up", "changes are in the log"),
    ("quorum_down", "changes are in the log"),
    ("notify_up", "changes are in the log"),
    ("notify_down", "changes are in the log"),
    ("omega", "nothing is called at the end"),
    ("ha_suspend", "the cluster decides where the director is"),
    ("include", "name that file in a resource of its own"),
];

impl<'a> Reader<'a> {
    /// The services that a block describes: one, or those of a group.
    fn services(&mut self, node: &'a Node) -> Result<Vec<(Place, VirtualService)>, Note> {
        for inner in node.inner.iter().chain(node.inner.iter().flat_map(|inner| &inner.inner)) {
            if let Some((name, why)) = IDLE.iter().find(|(name, _)| *name == inner.name()) {
                self.notes.push(inner.place.note(format!("{name} has no effect: {why}")));
            }
        }
        let mut services = Vec::new();
        for id in self.ids(node)? {
            services.push((node.place, self.service(node, id)?));
        }
        Ok(services)
    }

    fn ids(&self, node: &Node) -> Result<Vec<ServiceId>, Note> {
        let protocol = match node.text(&["protocol"]).unwrap_or("TCP").to_ascii_uppercase().as_str()
        {
            "TCP" => Protocol::Tcp,
            "UDP" => Protocol::Udp,
            "SCTP" => Protocol::Sctp,
            other => return Err(node.place.note(format!("{other} is not a known protocol"))),
        };
        let six = node.text(&["ip_family"]) == Some("inet6");
        let family = if six { Family::V6 } else { Family::V4 };
        let id = |place: Place, words: &[String]| match words {
            [kind, mark, ..] if kind == "fwmark" => {
                let mark = mark.parse().ok().filter(|mark| *mark > 0);
                let wrong = || place.note("a firewall mark is a number greater than 0");
                mark.map(|mark| ServiceId::Mark(mark, family)).ok_or_else(wrong)
            }
            words => Ok(ServiceId::Address(protocol, self.address(place, words)?)),
        };
        if node.word(1) != "group" {
            return Ok(vec![id(node.place, &node.words[1..])?]);
        }
        let name = node.word(2);
        let group = self.groups.get(name);
        let group =
            group.ok_or_else(|| node.place.note(format!("there is no group \"{name}\"")))?;
        group.inner.iter().map(|line| id(line.place, &line.words)).collect()
    }

    fn address(&self, place: Place, words: &[String]) -> Result<SocketAddr, Note> {
        let host = words.first().map_or("", String::as_str);
        let family = if host.contains(':') { Family::V6 } else { Family::V4 };
        let ip = self.names.host(host, family).map_err(|text| place.note(text))?;
        let port = self.names.port(words.get(1).map_or("0", String::as_str));
        Ok(SocketAddr::new(ip, port.map_err(|text| place.note(text))?))
    }

    fn service(&mut self, node: &Node, id: ServiceId) -> Result<VirtualService, Note> {
        let name = node.text(&["lb_algo", "lvs_sched"]).unwrap_or("wlc");
        let scheduler = Name::new(name);
        let scheduler =
            scheduler.ok_or_else(|| node.place.note(format!("\"{name}\" is not a scheduler")))?;
        let seconds = node.find(&["persistence_timeout"]).map(|line| match line.word(1) {
            "" => Ok(360),
            text => text.parse().map_err(|_| line.place.note("this must be a number of seconds")),
        });
        let mask = node.find(&["persistence_granularity"]);
        let mask = mask
            .map(|line| prefix(line.word(1), id.family()).map_err(|text| line.place.note(text)));
        let prefix = mask.transpose()?.unwrap_or(id.family().bits());
        let persistence = seconds.transpose()?.filter(|seconds| *seconds > 0);
        let service = Service {
            persistence: persistence.map(|seconds| Persistence { seconds, prefix }),
            engine: node.text(&["persistence_engine"]).and_then(Name::new),
            one_packet: node.is_on("ops"),
            ..Service::new(scheduler)
        };
        let method = forwarding(node, Forwarding::Masquerade, &["lb_kind", "lvs_method"])?;
        let mut servers: Vec<RealServer> = Vec::new();
        for real in node.inner.iter().filter(|inner| inner.name() == "real_server") {
            let server = self.real(node, real, id, method)?;
            if servers.iter().any(|other| other.at == server.at) {
                return Err(real.place.note(format!("{} is there twice", server.at)));
            }
            servers.push(server);
        }
        let fallback = match node.find(&["sorry_server"]) {
            None => None,
            Some(line) => {
                let names = ["sorry_server_lvs_method"];
                let forwarding = forwarding(node, method, &names)?;
                let at = self.placed(line, id, forwarding)?;
                Some((at, Server { forwarding, weight: 1, upper: 0, lower: 0 }))
            }
        };
        let quiescent = node.inner.iter().any(|real| real.is_on("inhibit_on_failure"))
            || node.is_on("inhibit_on_failure");
        let slow_start = Duration::ZERO;
        let fallback_command = None;
        Ok(VirtualService {
            id,
            service,
            servers,
            fallback,
            fallback_command,
            quiescent,
            slow_start,
        })
    }

    /// The address of a server: without NAT its port is that of the service.
    fn placed(&self, line: &Node, id: ServiceId, method: Forwarding) -> Result<SocketAddr, Note> {
        let mut at = self.address(line.place, &line.words[1..])?;
        if let ServiceId::Address(_, service) = id
            && (method != Forwarding::Masquerade || at.port() == 0)
        {
            at.set_port(service.port());
        }
        Ok(at)
    }

    fn real(
        &mut self,
        service: &Node,
        node: &Node,
        id: ServiceId,
        method: Forwarding,
    ) -> Result<RealServer, Note> {
        let forwarding = forwarding(node, method, &["lb_kind", "lvs_method"])?;
        let at = self.placed(node, id, forwarding)?;
        let weight = node.number(&["weight"])?.or(service.number(&["weight"])?).unwrap_or(1);
        let upper = node.number(&["uthreshold"])?.unwrap_or(0);
        let lower = node.number(&["lthreshold"])?.unwrap_or(0);
        let server = Server { forwarding, weight, upper, lower };
        let second = Duration::from_secs(1);
        let mut check = Check {
            questions: Vec::new(),
            connects: 0,
            interval: 60 * second,
            retry: second,
            timeout: 5 * second,
            fall: 1,
            rise: 1,
        };
        for checker in
            node.inner.iter().filter(|inner| !inner.inner.is_empty() || is_checker(inner))
        {
            let levels = [checker, node, service];
            let time =
                |names: &[&str]| levels.iter().find_map(|level| level.time(names).transpose());
            check.interval = time(&["delay_loop"]).transpose()?.unwrap_or(check.interval);
            check.retry = time(&["delay_before_retry"]).transpose()?.unwrap_or(check.retry);
            check.timeout =
                time(&["connect_timeout", "misc_timeout"]).transpose()?.unwrap_or(check.timeout);
            let retries = levels
                .iter()
                .find_map(|level| level.number::<u32>(&["retry", "nb_get_retry"]).transpose());
            check.fall = retries.transpose()?.unwrap_or(1).saturating_add(1);
            check.questions.extend(self.questions(service, checker, at)?);
        }
        check.retry = check.retry.min(check.interval);
        if check.questions.is_empty() {
            check.questions.push(Question { probe: Probe::Always, at });
        }
        Ok(RealServer { at, server, check })
    }

    fn questions(
        &mut self,
        service: &Node,
        checker: &Node,
        at: SocketAddr,
    ) -> Result<Vec<Question>, Note> {
        let mut asked = at;
        if let Some(ip) = checker.text(&["connect_ip"]) {
            let family = if ip.contains(':') { Family::V6 } else { Family::V4 };
            asked.set_ip(self.names.host(ip, family).map_err(|text| checker.place.note(text))?);
        }
        asked.set_port(checker.number(&["connect_port"])?.unwrap_or(asked.port()));
        let probes = match checker.name() {
            "TCP_CHECK" => vec![Probe::Connect],
            "PING_CHECK" => vec![Probe::Ping],
            "SMTP_CHECK" => vec![Probe::Dialogue(Dialogue::smtp())],
            "DNS_CHECK" => {
                let name = checker.text(&["name"]).unwrap_or(".").to_owned();
                vec![Probe::Dns(Dns { name, tcp: false, answer: None })]
            }
            "MISC_CHECK" => {
                let path = checker.text(&["misc_path"]).unwrap_or_default();
                let words = words(unquoted(path)).into_iter().map(|word| word.text).collect();
                vec![Probe::Program(Program { words })]
            }
            "HTTP_GET" | "SSL_GET" => pages(service, checker)?,
            name => {
                let text = format!("{name} has no effect: the server is not checked by it");
                self.notes.push(checker.place.note(text));
                Vec::new()
            }
        };
        Ok(probes.into_iter().map(|probe| Question { probe, at: asked }).collect())
    }
}

fn is_checker(node: &Node) -> bool {
    node.name().ends_with("_CHECK") || node.name().ends_with("_GET")
}

fn pages(service: &Node, checker: &Node) -> Result<Vec<Probe>, Note> {
    let host = || service.text(&["virtualhost"]);
    let mut pages = Vec::new();
    for url in checker.inner.iter().filter(|inner| inner.name() == "url") {
        let host = url.text(&["virtualhost"]).or(checker.text(&["virtualhost"])).or_else(host);
        let wrong = |text: String| url.place.note(text);
        let status = match url.text(&["status_code"]) {
            None => 200..=299,
            Some(text) => {
                let (first, last) = text.split_once('-').unwrap_or((text, text));
                let both = first.parse().ok().zip(last.parse().ok());
                let (first, last) =
                    both.ok_or_else(|| wrong(format!("\"{text}\" is not a status")))?;
                first..=last
            }
        };
        let digest = url.text(&["digest"]).map(|text| {
            let digest = u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32);
            let digest = digest.map(u128::to_be_bytes);
            digest.ok_or_else(|| wrong(format!("\"{text}\" is not an MD5 digest")))
        });
        pages.push(Probe::Http(Http {
            tls: checker.name() == "SSL_GET",
            head: false,
            path: url.text(&["path"]).unwrap_or("/").to_owned(),
            host: host.map(str::to_owned),
            status,
            text: byte_pattern(url.text(&["regex"]).unwrap_or_default()).map_err(wrong)?,
            digest: digest.transpose()?,
        }));
    }
    if pages.is_empty() {
        return Err(checker.place.note("it names no url"));
    }
    Ok(pages)
}

fn forwarding(node: &Node, otherwise: Forwarding, names: &[&str]) -> Result<Forwarding, Note> {
    let Some(line) = node.find(names) else { return Ok(otherwise) };
    match line.word(1).to_ascii_uppercase().as_str() {
        "NAT" => Ok(Forwarding::Masquerade),
        "DR" => Ok(Forwarding::Direct),
        "TUN" => Ok(Forwarding::Tunnel(Tunnel::default())),
        other => Err(line.place.note(format!("{other} is none of NAT, DR, TUN"))),
    }
}

#[cfg(test)]
#[path = "keepalived_test.rs"]
mod tests;
