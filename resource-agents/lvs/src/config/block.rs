//! A virtual service as a list of options: from a block of `ldirectord.cf`, or from the parameters of a
//! resource, which have the same names.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use super::check::{Kind, question};
use super::names::Names;
use super::text::words;
use super::{Check, Note, Place, RealServer, VirtualService};
use crate::table::{
    Family, Forwarding, Name, Persistence, Protocol, Server, Service, ServiceId, Tunnel, prefix,
    scheduler_flags,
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
    ("emailalert", "no mail is sent: changes are in the log"),
    ("emailalertfrom", "no mail is sent: changes are in the log"),
    ("emailalertfreq", "no mail is sent: changes are in the log"),
    ("emailalertstatus", "no mail is sent: changes are in the log"),
    ("smtp", "no mail is sent: changes are in the log"),
    ("monitorfile", "changes are in the log, single checks are not"),
    ("load", "it is not a known option"),
];

/// Everything that can be said of a virtual service, or of all.
#[derive(Clone, Debug, Default)]
pub struct Options {
    texts: BTreeMap<&'static str, (Place, String)>,
    reals: Vec<(Place, String)>,
    /// Of all services.
    pub(super) clean_stop: Option<bool>,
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
    "servicename",
    "comment",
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
            "cleanstop" => self.clean_stop = Some(yes()?),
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
                        format!("\"{key}\" belongs to a virtual service: indent it below one")
                    } else {
                        format!("\"{key}\" is not a known option")
                    }));
                };
                self.texts.insert(key, (place, value.to_owned()));
            }
        }
        Ok(None)
    }

    fn get(&self, key: &str) -> Option<(Place, &str)> {
        let (place, text) = self.texts.get(key)?;
        Some((*place, text.as_str())).filter(|(_, text)| !text.is_empty())
    }
}

/// A virtual service and what is said of it.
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
        let (number, unit) =
            text.split_at(text.find(|c: char| c.is_alphabetic()).unwrap_or(text.len()));
        let milliseconds = match unit {
            "" | "s" => Some(1000.0),
            "ms" => Some(1.0),
            "m" | "min" => Some(60_000.0),
            _ => None,
        };
        let number = number.trim().parse::<f64>().ok().filter(|n| (0.0..=1e6).contains(n));
        let time =
            number.zip(milliseconds).map(|(n, unit)| Duration::from_secs_f64(n * unit / 1000.0));
        let wrong =
            || place.note(format!("{key} is \"{text}\", but must be a time like 5 or 500ms"));
        time.ok_or_else(wrong).map(Some)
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

/// An address and a port that may be missing.
pub fn split_port(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once(':') {
        Some((host, port))
            if !port.contains(']') && (!host.contains(':') || host.starts_with('[')) =>
        {
            (host, Some(port))
        }
        _ => (text, None),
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
        let service = self.service(&say, id)?;
        let template = self.template(&say, id, names)?;
        let mut servers = Vec::new();
        for (place, line) in &self.options.reals {
            let found = self.real(&say, *place, line, id, &template, names, notes);
            servers.extend(found.map_err(|text| place.note(text))?);
        }
        let mut seen = std::collections::BTreeSet::new();
        if let Some(twice) = servers.iter().find(|server| !seen.insert(server.at)) {
            return Err(self.place.note(format!("{id} has the server {} twice", twice.at)));
        }
        let command = say.text("fallbackcommand");
        let command: Vec<_> = words(command).into_iter().map(|word| word.text).collect();
        let service = VirtualService {
            id,
            service,
            servers,
            fallback: self.fallback(&say, id, names)?,
            fallback_command: (!command.is_empty()).then_some(command),
            quiescent: say.is_yes("quiescent")?,
            slow_start: say.time("slowstart")?.unwrap_or_default(),
        };
        Ok((self.place, service))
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

    fn service(&self, say: &Lookup<'_>, id: ServiceId) -> Result<Service, Note> {
        let scheduler = match say.text("scheduler") {
            "" => "wrr",
            name => name,
        };
        let place = |key| say.place(key, self.place);
        let scheduler = Name::new(scheduler).ok_or_else(|| {
            place("scheduler").note(format!("\"{scheduler}\" is not a scheduler"))
        })?;
        let netmask = match say.text("netmask") {
            "" => id.family().bits(),
            text => prefix(text, id.family()).map_err(|text| place("netmask").note(text))?,
        };
        let persistence = say.number("persistent", 1)?;
        let persistence = persistence.map(|seconds| Persistence { seconds, prefix: netmask });
        let flags = match say.text("schedflags") {
            "" => 0,
            text => scheduler_flags(text).map_err(|text| place("schedflags").note(text))?,
        };
        let one_packet = say.is_yes("ops")?;
        if one_packet && !matches!(id, ServiceId::Address(Protocol::Udp, _) | ServiceId::Mark(..)) {
            return Err(place("ops").note("only UDP can be distributed packet by packet"));
        }
        Ok(Service { persistence, one_packet, scheduler_flags: flags, ..Service::new(scheduler) })
    }

    /// How its servers are checked, as far as it is the same for all.
    fn template(&self, say: &Lookup<'_>, id: ServiceId, names: &Names) -> Result<Template, Note> {
        let place = |key| say.place(key, self.place);
        let kind = Kind::read(say.text("checktype"), say.text("service"), &id);
        let kind = kind.map_err(|(key, text)| place(key).note(text))?;
        let (check, negotiate) = (say.time("checktimeout")?, say.time("negotiatetimeout")?);
        let timeout = if kind.negotiates() {
            negotiate.or(check).unwrap_or(Duration::from_secs(30))
        } else {
            check.or(negotiate).unwrap_or(Duration::from_secs(5))
        };
        let interval = say.time("checkinterval")?.unwrap_or(Duration::from_secs(10));
        let count = say.number("checkcount", 1)?.filter(|_| kind == Kind::Ping);
        let fall = say.number("failurecount", 1)?.or(count).unwrap_or(1);
        if interval < Duration::from_millis(10) || timeout < Duration::from_millis(10) {
            return Err(place("checkinterval").note("interval and time-out are at least 10ms"));
        }
        let port = match say.text("checkport") {
            "" => None,
            text => Some(names.port(text).map_err(|text| place("checkport").note(text))?),
        };
        let retry = say.time("retryinterval")?.unwrap_or(interval).min(interval);
        let rise = say.number("successcount", 1)?.unwrap_or(1);
        let connects = kind.connects();
        let check = Check { questions: Vec::new(), connects, interval, retry, timeout, fall, rise };
        Ok(Template { kind, port, check })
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
        let line = words(line);
        let mut line = line.into_iter().peekable();
        let address = line.next().ok_or("no server is named")?.text;
        let (hosts, port) = split_port(&address);
        let (first, last) = hosts.split_once("->").map_or((hosts, None), |(a, b)| (a, Some(b)));
        let method = line.next().map_or_else(|| "gate".to_owned(), |word| word.text);
        let forwarding = forwarding(&method)?;
        let number = |text: &str| {
            text.parse::<u32>()
                .map_err(|_| format!("\"{text}\" is not a number in the allowed range"))
        };
        let weight = line.next_if(|word| !word.quoted && word.text.parse::<u32>().is_ok());
        let weight = weight.map_or(Ok(1), |word| number(&word.text))?;
        let request = line.next_if(|word| word.quoted).map(|word| word.text);
        let receive = line.next_if(|word| word.quoted).map(|word| word.text);
        let mut server = Server { forwarding, weight, upper: 0, lower: 0 };
        for word in line {
            match word.text.split_once(':') {
                Some(("l", text)) => server.lower = number(text)?,
                Some(("u", text)) => server.upper = number(text)?,
                _ => return Err(format!("\"{}\" has no meaning here", word.text)),
            }
        }
        let port = match (id, port) {
            // Without NAT a packet arrives as it was sent, with its port.
            (ServiceId::Address(_, at), _) if forwarding != Forwarding::Masquerade => at.port(),
            (ServiceId::Address(_, at), None) => at.port(),
            (_, Some(text)) => names.port(text)?,
            (ServiceId::Mark(..), None) => 0,
        };
        let first = names.host(first, self.family)?;
        let last = last.map(|last| names.host(last, self.family)).transpose()?;
        let mut servers = Vec::new();
        for ip in range(first, last.unwrap_or(first))? {
            let at = SocketAddr::new(ip, port);
            let asked = SocketAddr::new(ip, template.port.unwrap_or(port));
            let texts = [request.as_deref(), receive.as_deref()];
            let (question, note) = question(template.kind, say, &id, at, asked, texts)?;
            if let Some(text) = note {
                let note = place.note(text);
                if !notes.contains(&note) {
                    notes.push(note);
                }
            }
            let check = Check { questions: vec![question], ..template.check.clone() };
            servers.push(RealServer { at, server, check });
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
            let port = match (id, port) {
                (ServiceId::Address(_, at), None) => at.port(),
                (_, Some(port)) => names.port(port)?,
                (ServiceId::Mark(..), None) => 0,
            };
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
