//! The checkers of a real server: `TCP_CHECK`, `HTTP_GET` and the others.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use super::section::Section;
use super::{Reader, page};
use crate::config::{Check, Note, Question};
use crate::keepalived::Node;
use crate::probe::dialogue::Dialogue;
use crate::probe::dns::{Dns, RECORDS};
use crate::probe::file::TrackedFile;
use crate::probe::udp::Udp;
use crate::probe::{Probe, Route};

const SECOND: Duration = Duration::from_secs(1);
const CHECKERS: &[&str] = &[
    "TCP_CHECK",
    "HTTP_GET",
    "SSL_GET",
    "SMTP_CHECK",
    "DNS_CHECK",
    "MISC_CHECK",
    "PING_CHECK",
    "UDP_CHECK",
    "FILE_CHECK",
];

/// Settings that a real server takes from its virtual server, and a checker from its real server.
#[derive(Clone, Default)]
pub struct Inherited<'a> {
    interval: Option<Duration>,
    retry_delay: Option<Duration>,
    timeout: Option<Duration>,
    retries: Option<u32>,
    virtualhost: Option<&'a str>,
}

impl<'a> Inherited<'a> {
    /// With the settings of a virtual or real server.
    pub fn with(&self, section: &Section<'a>) -> Self {
        Self {
            timeout: section.time("connect_timeout", 0.001).or(self.timeout),
            virtualhost: section.text("virtualhost").or(self.virtualhost),
            // Only a checker may have `retry 0`.
            retries: section.number(&["retry"]).map(NonZeroU32::get).or(self.retries),
            ..self.with_timing(section, &[])
        }
    }

    fn with_timing(&self, section: &Section<'a>, retry: &[&str]) -> Self {
        // Servers always start as in alpha mode: the first check decides.
        section.switch("alpha");
        Self {
            interval: section.time("delay_loop", 0.001).or(self.interval),
            retry_delay: section.time("delay_before_retry", 0.0).or(self.retry_delay),
            retries: section.number(retry).or(self.retries),
            ..self.clone()
        }
    }
}

/// Whether a question needs a port and has none yet.
pub fn lacks_port(question: &Question) -> bool {
    let portless = matches!(question.probe, Probe::Ping | Probe::Program(_) | Probe::File(_));
    !portless && question.route.to.port() == 0
}

impl<'a> Reader<'a> {
    /// The checks of the real server that is written as `at`.
    pub(super) fn checks(
        &self,
        real: &Section<'a>,
        at: SocketAddr,
        weight: u32,
        inherited: &Inherited<'a>,
    ) -> Result<Vec<Check>, Note> {
        for node in real.all(&["BFD_CHECK"]) {
            real.warn(node, "has no effect: BFD is not supported, so this check always passes");
        }
        let mut checks = Vec::new();
        for node in real.all(CHECKERS) {
            let section = Section::of(node, 1, self.warnings);
            if node.keyword() == "FILE_CHECK" {
                let probe = Probe::File(self.tracked_file(node, &section)?);
                let questions = vec![Question { probe, route: at.into() }];
                checks.push(Check { questions, interval: SECOND, ..Check::none(at) });
            } else {
                checks.extend(self.checker(node, &section, at, weight, inherited)?);
            }
        }
        Ok(checks)
    }

    /// One check, or none if keepalived ignores the block, or one for each `host` of an `SMTP_CHECK`.
    fn checker(
        &self,
        node: &'a Node,
        section: &Section<'a>,
        at: SocketAddr,
        weight: u32,
        inherited: &Inherited<'a>,
    ) -> Result<Vec<Check>, Note> {
        let kind = node.keyword();
        let http = kind.ends_with("_GET");
        let retry: &[&str] = if http { &["retry", "nb_get_retry"] } else { &["retry"] };
        let own = inherited.with_timing(section, retry);
        let interval = own.interval.unwrap_or(60 * SECOND);
        let (retries, retry_delay) = match kind {
            "DNS_CHECK" => (3, interval),
            "MISC_CHECK" => (0, SECOND),
            _ => (1, if http { 3 * SECOND } else { SECOND }),
        };
        let (route, timeout) = match kind {
            "MISC_CHECK" => (at.into(), section.time("misc_timeout", 0.001).unwrap_or(interval)),
            _ => {
                let timeout = section.time("connect_timeout", 0.001).or(own.timeout);
                (self.route(section, at.into())?, timeout.unwrap_or(5 * SECOND))
            }
        };
        let probes = match kind {
            "TCP_CHECK" => vec![Probe::connect(route.to.port())],
            "PING_CHECK" => {
                if route != route.to.into() {
                    section.warn(node, "ignores bindto, bind_if, bind_port and fwmark");
                }
                vec![Probe::Ping]
            }
            "SMTP_CHECK" => {
                let name = section.text("helo_name").unwrap_or("localhost");
                vec![Probe::Dialogue(Dialogue::smtp(&format!("HELO {name}")))]
            }
            "DNS_CHECK" => vec![Probe::Dns(dns(section))],
            "UDP_CHECK" => vec![Probe::Udp(udp(section)?)],
            "MISC_CHECK" => Vec::from_iter(self.script(node, section, weight)?.map(Probe::Program)),
            _ => page::pages(node, section, own.virtualhost, self.warnings)?,
        };
        let mut targets = Vec::new();
        for host in if kind == "SMTP_CHECK" { section.all(&["host"]) } else { Vec::new() } {
            let host = Section::of(host, 1, self.warnings);
            let timeout = host.time("connect_timeout", 0.001).unwrap_or(timeout);
            targets.push((self.route(&host, at.into())?, timeout));
        }
        if targets.is_empty() || route != at.into() {
            targets.insert(0, (route, timeout));
        }
        let check = |(route, timeout): (Route, Duration)| Check {
            questions: (probes.iter().cloned())
                .map(|probe| Question { probe, route: route.clone() })
                .collect(),
            connects: 0,
            interval,
            retry: own.retry_delay.unwrap_or(retry_delay),
            timeout,
            fall: own.retries.unwrap_or(retries).saturating_add(1),
            rise: 1,
        };
        Ok(targets.into_iter().filter(|_| !probes.is_empty()).map(check).collect())
    }

    fn route(&self, section: &Section<'a>, mut route: Route) -> Result<Route, Note> {
        let address = |keyword| {
            let line = section.last(&[keyword]).inspect(|line| section.expect_words(line, 2));
            line.map(|line| self.ip(line)).transpose()
        };
        let port = section.number(&["connect_port"]).map(std::num::NonZeroU16::get);
        route.to.set_port(port.unwrap_or(route.to.port()));
        route.to.set_ip(address("connect_ip")?.unwrap_or(route.to.ip()));
        route.source = address("bindto")?;
        route.source_port = section.number(&["bind_port"]).unwrap_or(0);
        route.interface = section.text("bind_if").map(str::to_owned);
        route.mark = section.number(&["fwmark"]).unwrap_or(0);
        Ok(route)
    }

    fn tracked_file(&self, node: &Node, section: &Section<'a>) -> Result<TrackedFile, Note> {
        let name = section.text("track_file").unwrap_or_default();
        let missing = || node.origin.note(format!("there is no track_file \"{name}\" with a file"));
        let definition = *self.files.get(name).ok_or_else(missing)?;
        let file = Section::of(definition, 2, self.warnings);
        let path = file.text("file").ok_or_else(missing)?.into();
        // The weight is always dynamic.
        section.flag("dynamic");
        let line = section.last(&["weight"]).or(file.last(&["weight"]));
        let weight = line.map_or(Ok(1), |line| {
            line.word(1).parse().map_err(|_| line.origin.note("the weight is not a number"))
        })?;
        let initial = definition.children().iter().rfind(|line| line.keyword() == "init_file");
        let initial = initial.and_then(|line| line.word(1).parse().ok()).unwrap_or(0);
        let reverse = line.is_some_and(|line| line.word(2) == "reverse");
        Ok(TrackedFile { path, weight, reverse, initial })
    }
}

fn dns(section: &Section<'_>) -> Dns {
    let record = |name: &str| {
        RECORDS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, code)| *code)
    };
    Dns {
        name: section.text("name").unwrap_or(".").to_owned(),
        record: section.value(&["type"], "a type of record", record).or(record("SOA")),
        tcp: false,
        answer: None,
    }
}

fn udp(section: &Section<'_>) -> Result<Udp, Note> {
    let bytes = |keyword| {
        let wrong = |line: &Node| line.origin.note(format!("{keyword} takes hexadecimal digits"));
        let line = section.last(&[keyword]);
        line.map(|line| hexadecimal(&line.words[1..]).ok_or_else(|| wrong(line))).transpose()
    };
    let payload = bytes("payload")?.map(|bytes| bytes.iter().map(|(byte, _)| *byte).collect());
    let least = section.number(&["min_reply_length"]).unwrap_or(0);
    Ok(Udp {
        payload: payload.unwrap_or_else(|| b"crm health check".to_vec()),
        reply: bytes("require_reply")?,
        length: least..=section.number(&["max_reply_length"]).unwrap_or(255),
    })
}

/// Bytes with the masks of their significant bits; `x` stands for any digit.
fn hexadecimal(words: &[String]) -> Option<Vec<(u8, u8)>> {
    let digit = |c: u8| match c {
        b'x' | b'X' => Some((0, 0)),
        _ => Some((u8::try_from(char::from(c).to_digit(16)?).ok()?, 0xf)),
    };
    let byte = |pair: &[u8]| {
        let (high, low) =
            (digit(if pair.len() == 2 { pair[0] } else { b'0' })?, digit(*pair.last()?)?);
        Some((high.0 << 4 | low.0, high.1 << 4 | low.1))
    };
    let words = words.iter().flat_map(|word| word.split_ascii_whitespace());
    words.flat_map(|word| word.as_bytes().chunks(2)).map(byte).collect()
}
