//! A virtual service as a list of options: from a block of `ldirectord.cf`, or from the parameters of a
//! resource, which have the same names.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::check::{Kind, question};
use super::names::{Names, split_port};
use super::text::quoted_texts;
use super::{Check, Note, Place, RealServer, VirtualService};
use crate::probe::http::Url;
use crate::table::{
    Family, Forwarding, Name, Persistence, Protocol, SCHEDULERS, Server, Service, ServiceId,
    Tunnel, prefix, scheduler_flags,
};

/// Addresses that a range may have.
const RANGE: u32 = 4096;

/// Why an option that ldirectord has does nothing here.
const IDLE: &[(&str, &str)] = &[
    ("callback", "nothing is called when the file changes: keep it the same on all nodes yourself"),
    ("execute", "start a resource for that file"),
    ("fork", "checks always run in parallel"),
    ("supervised", "the cluster supervises"),
    ("readdquiescent", "a server that is missing in the kernel is put back"),
    ("emailalert", "no mail is sent; changes are logged"),
    ("emailalertfrom", "no mail is sent; changes are logged"),
    ("emailalertfreq", "no mail is sent; changes are logged"),
    ("emailalertstatus", "no mail is sent; changes are logged"),
    ("smtp", "no mail is sent; changes are logged"),
    ("monitorfile", "changes are in the log, single checks are not"),
    ("load", "ldirectord ignores it, too"),
    ("servicename", "services are named by their address"),
    ("comment", "it is only a description"),
];

/// Everything that can be said of a virtual service, or of all.
#[derive(Clone, Debug, Default)]
pub struct Options {
    texts: BTreeMap<&'static str, (Place, String)>,
    reals: Vec<(Place, String)>,
    /// Of all services.
    pub(super) clean_stop: Option<(Place, bool)>,
    pub(super) maintenance: Option<PathBuf>,
    pub(super) reload: bool,
    pub(super) log: Option<PathBuf>,
}

/// Options of a service, which are looked up for all services if they are not there.
const TEXTS: &[&str] = &[
    "checktimeout",
    "negotiatetimeout",
    "checkinterval",
    "checkcount",
    "failurecount",
    "successcount",
    "retryinterval",
    "slowstart",
    "fallback",
    "fallback6",
    "fallbackcommand",
    "quiescent",
];
/// Those of one service only.
const OWN: &[&str] = &[
    "checktype",
    "service",
    "checkcommand",
    "checkport",
    "request",
    "receive",
    "httpmethod",
    "virtualhost",
    "login",
    "passwd",
    "database",
    "secret",
    "scheduler",
    "persistent",
    "netmask",
    "protocol",
    "ops",
    "schedflags",
];

impl Options {
    /// Takes an option. The note says that it has no effect.
    pub fn set(
        &mut self,
        place: Place,
        key: &str,
        value: &str,
        of_service: bool,
    ) -> Result<Option<Note>, Note> {
        if let Some((_, why)) = IDLE.iter().find(|(idle, _)| *idle == key) {
            return Ok(Some(place.note(format!("{key} has no effect: {why}"))));
        }
        if matches!(key, "real" | "real6") && of_service {
            self.reals.push((place, value.to_owned()));
            return Ok(None);
        }
        let yes = || match value {
            "yes" => Ok(true),
            "no" => Ok(false),
            _ => Err(place.note(format!("{key} is \"{value}\", but must be yes or no"))),
        };
        match key {
            "cleanstop" => self.clean_stop = Some((place, yes()?)),
            "autoreload" if !of_service => self.reload = yes()?,
            "maintenancedir" if !of_service => self.maintenance = Some(value.into()),
            "logfile" if !of_service => {
                if !value.starts_with('/') {
                    let why = "logfile has no effect: a syslog facility cannot be chosen";
                    return Ok(Some(place.note(why)));
                }
                self.log = Some(value.into());
            }
            _ => {
                let own: &[&str] = if of_service { OWN } else { &[] };
                let Some(key) = TEXTS.iter().chain(own).find(|known| **known == key) else {
                    let elsewhere = OWN.contains(&key) || matches!(key, "real" | "real6");
                    return Err(place.note(if elsewhere {
                        format!("\"{key}\" belongs to a virtual service: indent it below one, by a tab or four blanks")
                    } else {
                        format!("\"{key}\" is not a known option")
                    }));
                };
                if let Some((before, old)) = self.texts.insert(key, (place, value.to_owned()))
                    && old != value
                {
                    return Ok(Some(
                        before.note(format!("{key} has no effect: {place} overrides it")),
                    ));
                }
            }
        }
        Ok(None)
    }

    /// The value of an option, unless it is empty.
    pub fn get(&self, key: &str) -> Option<(Place, &str)> {
        let (place, text) = self.texts.get(key)?;
        Some((*place, text.as_str())).filter(|(_, text)| !text.is_empty())
    }
}

/// A virtual service and what is said of it.
#[derive(Clone)]
pub struct Block {
    place: Place,
    family: Family,
    address: String,
    /// Its options.
    pub options: Options,
}

/// What is said of a service, and of all where it says nothing.
pub struct Lookup<'a> {
    own: &'a Options,
    global: &'a Options,
}

impl<'a> Lookup<'a> {
    fn get(&self, key: &str) -> Option<(Place, &'a str)> {
        self.own.get(key).or_else(|| self.global.get(key))
    }

    /// A text; empty if it is not there.
    pub fn text(&self, key: &str) -> &'a str {
        self.get(key).map_or("", |(_, text)| text)
    }

    /// Where a text is; the place of the service is for those that are not there.
    pub fn place(&self, key: &str, otherwise: Place) -> Place {
        self.get(key).map_or(otherwise, |(place, _)| place)
    }

    fn number(&self, key: &str, least: u32) -> Result<Option<u32>, Note> {
        let Some((place, text)) = self.get(key) else { return Ok(None) };
        match text.parse() {
            Ok(number) if number >= least => Ok(Some(number)),
            _ => Err(place.note(format!("{key} is \"{text}\", but must be a number from {least}"))),
        }
    }

    /// Seconds, or a time with a unit.
    fn time(&self, key: &str) -> Result<Option<Duration>, Note> {
        let Some((place, text)) = self.get(key) else { return Ok(None) };
        let wrong =
            || place.note(format!("{key} is \"{text}\", but must be a time like 5 or 500ms"));
        time(text).ok_or_else(wrong).map(Some)
    }

    fn is_yes(&self, key: &str) -> Result<bool, Note> {
        match self.get(key) {
            None | Some((_, "no" | "false" | "off" | "0")) => Ok(false),
            Some((_, "yes" | "true" | "on" | "1")) => Ok(true),
            Some((place, text)) => {
                Err(place.note(format!("{key} is \"{text}\", but must be yes or no")))
            }
        }
    }
}

/// Seconds, or a time with a unit.
pub fn time(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let seconds = match unit {
        "" | "s" => 1.0,
        "ms" => 0.001,
        "m" | "min" => 60.0,
        _ => return None,
    };
    let number = number.trim().parse::<f64>().ok().filter(|n| (0.0..=1e6).contains(n))?;
    Some(Duration::from_secs_f64(number * seconds))
}

/// The port of a server in the kernel. Without NAT a packet keeps the port of the service.
fn port_in_table(id: ServiceId, forwarding: Forwarding, written: Option<u16>) -> u16 {
    match (id, written) {
        (ServiceId::Address(_, at), _) if forwarding != Forwarding::Masquerade => at.port(),
        (ServiceId::Address(_, at), None) => at.port(),
        (_, written) => written.unwrap_or(0),
    }
}

fn forwarding(word: &str) -> Result<Forwarding, String> {
    match word {
        "gate" => Ok(Forwarding::Direct),
        "masq" => Ok(Forwarding::Masquerade),
        "ipip" => Ok(Forwarding::Tunnel(Tunnel::default())),
        _ => Err(format!("packets are forwarded by gate, masq or ipip, not by \"{word}\"")),
    }
}

/// Services may be there once only.
pub fn unique(services: &[(Place, VirtualService)]) -> Result<(), Note> {
    let mut seen = std::collections::BTreeSet::new();
    match services.iter().find(|(_, service)| !seen.insert(service.id)) {
        Some((place, service)) => Err(place.note(format!("{} is there twice", service.id))),
        None => Ok(()),
    }
}

impl Block {
    /// A service with this address or firewall mark.
    pub fn new(place: Place, family: Family, address: &str) -> Self {
        Self { place, family, address: address.to_owned(), options: Options::default() }
    }

    /// What it says as a whole.
    pub fn finish(
        self,
        global: &Options,
        names: &Names,
        notes: &mut Vec<Note>,
    ) -> Result<(Place, VirtualService), Note> {
        let say = Lookup { own: &self.options, global };
        let id = self.id(&say, names)?;
        let service = self.service(&say, id, notes)?;
        let template = self.template(&say, id, names)?;
        let mut servers = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        for (place, line) in &self.options.reals {
            let found = self.real(&say, *place, line, id, &template, names, notes);
            for real in found.map_err(|text| place.note(text))? {
                if seen.insert(real.at) {
                    servers.push(real);
                } else {
                    notes.push(
                        place.note(format!("{} is listed twice; the first one counts", real.at)),
                    );
                }
            }
        }
        if let Some((place, own)) = self.options.clean_stop
            && own != global.clean_stop.is_none_or(|(_, clean)| clean)
        {
            notes.push(
                place.note("cleanstop has no effect on one service: set it for the whole file"),
            );
        }
        let command = say.text("fallbackcommand");
        let service = VirtualService {
            id,
            service,
            servers,
            fallback: self.fallback(&say, id, names)?,
            fallback_command: (!command.is_empty()).then(|| command.to_owned()),
            fallback_quiescent: false,
            quorum: None,
            slow_start: say.time("slowstart")?.unwrap_or_default(),
        };
        Ok((self.place, service))
    }

    /// Its kind of check, which no global option affects.
    pub fn check(&self, names: &Names) -> Result<Kind, Note> {
        let say = Lookup { own: &self.options, global: &self.options };
        self.kind(&say, self.id(&say, names)?)
    }

    fn kind(&self, say: &Lookup<'_>, id: ServiceId) -> Result<Kind, Note> {
        Kind::read(say.text("checktype"), say.text("service"), &id)
            .map_err(|(key, text)| say.place(key, self.place).note(text))
    }

    fn id(&self, say: &Lookup<'_>, names: &Names) -> Result<ServiceId, Note> {
        let address = self.address.split_whitespace().next().unwrap_or_default();
        let wrong = |text: String| self.place.note(text);
        if let Ok(mark) = address.parse::<u32>() {
            let given = say.text("protocol");
            if mark == 0 || !matches!(given, "" | "fwm") {
                return Err(wrong(
                    "a firewall mark is greater than 0 and its protocol is fwm".into(),
                ));
            }
            return Ok(ServiceId::Mark(mark, self.family));
        }
        let (host, port) = split_port(address);
        let port = port.ok_or_else(|| wrong(format!("\"{address}\" has no port")))?;
        let port = names.port(port).map_err(wrong)?;
        let ip = names.host(host, self.family).map_err(wrong)?;
        let protocol = match say.text("protocol") {
            "" if port == 53 => Protocol::Udp,
            "" | "tcp" => Protocol::Tcp,
            "udp" => Protocol::Udp,
            "sctp" => Protocol::Sctp,
            other => {
                let place = say.place("protocol", self.place);
                return Err(place.note(format!("\"{other}\" is none of tcp, udp, sctp")));
            }
        };
        Ok(ServiceId::Address(protocol, SocketAddr::new(ip, port)))
    }

    fn service(
        &self,
        say: &Lookup<'_>,
        id: ServiceId,
        notes: &mut Vec<Note>,
    ) -> Result<Service, Note> {
        let scheduler = match say.text("scheduler") {
            "" => "wrr",
            name => name,
        };
        let place = |key| say.place(key, self.place);
        if !SCHEDULERS.contains(&scheduler) {
            notes.push(place("scheduler").note(format!(
                "\"{scheduler}\" is not a known scheduler, and the kernel refuses the service unless \
                 it has a module of that name; the known ones are {}",
                SCHEDULERS.join(", ")
            )));
        }
        let scheduler = Name::new(scheduler).ok_or_else(|| {
            place("scheduler").note(format!("\"{scheduler}\" is not a scheduler"))
        })?;
        let netmask = match say.text("netmask") {
            "" => id.family().bits(),
            text => prefix(text, id.family()).map_err(|text| place("netmask").note(text))?,
        };
        let persistence = say.number("persistent", 0)?.filter(|seconds| *seconds > 0);
        let persistence = persistence.map(|seconds| Persistence { seconds, prefix: netmask });
        let flags = match say.text("schedflags") {
            "" => 0,
            text => scheduler_flags(text).map_err(|text| place("schedflags").note(text))?,
        };
        let mut one_packet = say.is_yes("ops")?;
        if one_packet && !matches!(id, ServiceId::Address(Protocol::Udp, _) | ServiceId::Mark(..)) {
            notes.push(place("ops").note("ops has no effect: the service is not UDP"));
            one_packet = false;
        }
        Ok(Service { persistence, one_packet, scheduler_flags: flags, ..Service::new(scheduler) })
    }

    /// How its servers are checked, as far as it is the same for all.
    fn template(&self, say: &Lookup<'_>, id: ServiceId, names: &Names) -> Result<Template, Note> {
        let place = |key| say.place(key, self.place);
        let kind = self.kind(say, id)?;
        let (keys, default) = match kind.negotiates() {
            true => (["negotiatetimeout", "checktimeout"], 30),
            false => (["checktimeout", "negotiatetimeout"], 5),
        };
        // Either option of the service precedes the global ones.
        let own = Lookup { own: say.own, global: say.own };
        let timeout = own.time(keys[0])?.or(own.time(keys[1])?);
        let timeout = timeout.or(say.time(keys[0])?).or(say.time(keys[1])?);
        let timeout = timeout.unwrap_or(Duration::from_secs(default));
        let interval = say.time("checkinterval")?.unwrap_or(Duration::from_secs(10));
        let count = say.number("checkcount", 1)?.filter(|_| kind == Kind::Ping);
        let fall = say.number("failurecount", 1)?.or(count).unwrap_or(1);
        if interval < Duration::from_millis(10) || timeout < Duration::from_millis(10) {
            return Err(place("checkinterval").note("interval and timeout are at least 10ms"));
        }
        let port = match say.text("checkport") {
            "" => None,
            text => Some(names.port(text).map_err(|text| place("checkport").note(text))?),
        };
        let retry = say.time("retryinterval")?.unwrap_or(interval).min(interval);
        let rise = say.number("successcount", 1)?.unwrap_or(1);
        let connects = kind.connects();
        let check = Check { questions: Vec::new(), connects, interval, retry, timeout, fall, rise };
        Ok(Template { kind, port, check, quiescent: say.is_yes("quiescent")? })
    }

    /// The servers that a line names: one, or those of a range.
    #[allow(clippy::too_many_arguments, reason = "a line means something only with all of them")]
    fn real(
        &self,
        say: &Lookup<'_>,
        place: Place,
        line: &str,
        id: ServiceId,
        template: &Template,
        names: &Names,
        notes: &mut Vec<Note>,
    ) -> Result<Vec<RealServer>, String> {
        let (mut texts, line) = quoted_texts(line);
        let mut line = line
            .split_whitespace()
            .map(|word| word.trim_end_matches(','))
            .filter(|word| !word.is_empty())
            .peekable();
        let (hosts, port) = split_port(line.next().ok_or("no server is named")?);
        let (first, last) = hosts.split_once("->").map_or((hosts, None), |(a, b)| (a, Some(b)));
        let forwarding = forwarding(line.next().unwrap_or("gate"))?;
        let number = |text: &str| {
            text.parse::<u32>()
                .map_err(|_| format!("\"{text}\" is not a number in the allowed range"))
        };
        // ldirectord takes the first number as the weight, whatever precedes it: "gate -w 3".
        let is_number = |word: &&str| word.parse::<u32>().is_ok();
        let skipped = line.clone().position(|word| is_number(&word)).unwrap_or(0);
        for word in line.by_ref().take(skipped) {
            notes.push(place.note(format!("\"{word}\" before the weight is ignored")));
        }
        let weight = line.next_if(is_number).map_or(Ok(1), number)?;
        let mut server = Server { forwarding, weight, upper: 0, lower: 0 };
        for word in line {
            match word.split_once(':') {
                Some(("l", text)) => server.lower = number(text)?,
                Some(("u", text)) => server.upper = number(text)?,
                _ => return Err(format!("\"{word}\" has no meaning here")),
            }
        }
        let written = port.map(|text| names.port(text)).transpose()?.filter(|port| *port != 0);
        let port = port_in_table(id, forwarding, written);
        // The parameters of a resource give all services the same servers, so a port there is for NAT only.
        let in_file = matches!(place, Place::Line(_));
        let checked = template.port.or(written.filter(|_| in_file));
        if let Some(usual) = template.kind.usual_port().filter(|_| in_file && checked.is_none())
            && ![0, usual].contains(&port)
        {
            let text = format!(
                "port {port} is checked; ldirectord would check {usual}, as no port is given"
            );
            notes.push(place.note(text));
        }
        // A server's own request may be a whole URL, which names the host that is asked.
        let mut elsewhere = None;
        if let Some(url) = texts[0].and_then(Url::parse).filter(|url| template.kind.fetches(url)) {
            elsewhere = Some(SocketAddr::new(names.any_host(url.host)?, url.port));
            texts[0] = Some(url.path);
        }
        let first = names.host(first, self.family)?;
        let last = last.map(|last| names.host(last, self.family)).transpose()?;
        let mut servers = Vec::new();
        for ip in range(first, last.unwrap_or(first))? {
            let listed = SocketAddr::new(ip, written.filter(|_| in_file).unwrap_or(port));
            let asked = elsewhere.unwrap_or(SocketAddr::new(ip, checked.unwrap_or(port)));
            let (question, note) = question(template.kind, say, &id, listed, asked, texts)?;
            if let Some(note) =
                note.map(|text| place.note(text)).filter(|n| notes.last() != Some(n))
            {
                notes.push(note);
            }
            let checks =
                vec![Arc::new(Check { questions: vec![question], ..template.check.clone() })];
            let at = SocketAddr::new(ip, port);
            servers.push(RealServer { at, server, quiescent: template.quiescent, checks });
        }
        Ok(servers)
    }

    fn fallback(
        &self,
        say: &Lookup<'_>,
        id: ServiceId,
        names: &Names,
    ) -> Result<Option<(SocketAddr, Server)>, Note> {
        let key = if self.family == Family::V4 { "fallback" } else { "fallback6" };
        let Some((place, text)) = say.get(key) else { return Ok(None) };
        let mut line = text.split_whitespace();
        let (host, port) = split_port(line.next().unwrap_or_default());
        let mut find = || {
            let forwarding = forwarding(line.next().unwrap_or("gate"))?;
            let written = port.map(|text| names.port(text)).transpose()?;
            let port = port_in_table(id, forwarding, written);
            let at = SocketAddr::new(names.host(host, self.family)?, port);
            Ok((at, Server { forwarding, weight: 1, upper: 0, lower: 0 }))
        };
        find().map(Some).map_err(|text: String| place.note(text))
    }
}

/// What the checks of a service's servers have in common.
struct Template {
    kind: Kind,
    port: Option<u16>,
    check: Check,
    quiescent: bool,
}

fn range(first: IpAddr, last: IpAddr) -> Result<Vec<IpAddr>, String> {
    if first == last {
        return Ok(vec![first]);
    }
    let (IpAddr::V4(a), IpAddr::V4(b)) = (first, last) else {
        return Err("only IPv4 addresses can be given as a range".to_owned());
    };
    let (a, b) = (u32::from(a), u32::from(b));
    if a > b || b - a >= RANGE {
        return Err(format!("{first}->{last} is not a range with up to {RANGE} addresses"));
    }
    Ok((a..=b).map(|ip| IpAddr::V4(Ipv4Addr::from(ip))).collect())
}
