//! What the options of a service mean as questions to its servers.

use std::net::SocketAddr;

use super::Question;
use super::block::Lookup;
use crate::probe::dialogue::{Dialogue, Transport};
use crate::probe::dns::Dns;
use crate::probe::http::{Http, Url, request_target};
use crate::probe::ldap::Ldap;
use crate::probe::program::Program;
use crate::probe::radius::Radius;
use crate::probe::{Pattern, Probe, Sql};
use crate::table::{Protocol, ServiceId};

/// How servers are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// They are not, and are well.
    On,
    /// They are not, and are down.
    Off,
    /// By an echo.
    Ping,
    /// By a connection.
    Connect,
    /// By a program.
    External { perl: bool },
    /// By a question in the language of the service, after so many connections.
    Negotiate { service: &'static str, connects: u32 },
}

/// The service of a port that is not in [`SERVICES`].
const UNKNOWN: &str = "unknown";

/// Services with their ports.
const SERVICES: &[(&str, u16)] = &[
    ("ftp", 21),
    ("smtp", 25),
    ("dns", 53),
    ("http", 80),
    ("pop", 110),
    ("nntp", 119),
    ("imap", 143),
    ("ldap", 389),
    ("https", 443),
    ("submission", 587),
    ("ldaps", 636),
    ("imaps", 993),
    ("pops", 995),
    ("oracle", 1521),
    ("radius", 1812),
    ("http_proxy", 3128),
    ("mysql", 3306),
    ("sip", 5060),
    ("pgsql", 5432),
    ("redis", 6379),
    ("simpletcp", 0),
    ("none", 0),
];

impl Kind {
    /// Reads `checktype` and `service`; an error names the option.
    pub fn read(kind: &str, service: &str, id: &ServiceId) -> Result<Self, (&'static str, String)> {
        let connects = match kind {
            "" | "negotiate" => 0,
            "connect" if matches!(id, ServiceId::Address(Protocol::Udp, _)) => {
                return Ok(Self::Ping);
            }
            "connect" => return Ok(Self::Connect),
            "ping" => return Ok(Self::Ping),
            "external" => return Ok(Self::External { perl: false }),
            "external-perl" => return Ok(Self::External { perl: true }),
            "on" => return Ok(Self::On),
            "off" => return Ok(Self::Off),
            number => number.parse().map_err(|_| {
                let kinds =
                    "connect, negotiate, ping, external, external-perl, on, off or a number";
                ("checktype", format!("\"{number}\" is none of {kinds}"))
            })?,
        };
        let port = match id {
            ServiceId::Address(_, at) => at.port(),
            ServiceId::Mark(..) => 0,
        };
        let found = match service {
            "" => SERVICES.iter().find(|(_, usual)| port > 0 && *usual == port),
            name => Some(SERVICES.iter().find(|(known, _)| *known == name).ok_or_else(|| {
                let all: Vec<_> = SERVICES.iter().map(|(name, _)| *name).collect();
                ("service", format!("\"{name}\" is none of {}", all.join(", ")))
            })?),
        };
        let service = found.map_or(UNKNOWN, |(name, _)| *name);
        Ok(Self::Negotiate { service, connects })
    }

    /// Whether neither the options nor the port select a check.
    pub fn is_missing(self) -> bool {
        matches!(self, Self::Negotiate { service: UNKNOWN, .. })
    }

    /// The parameters that only some checks read, each with whether this one does.
    pub fn parameters(self, has_login: bool) -> [(&'static str, bool); 9] {
        let service = match self {
            Self::Negotiate { service, .. } => service,
            _ => "none",
        };
        let connects = self == Self::Connect || !matches!(service, "none" | UNKNOWN);
        let is_web = matches!(service, "http" | "https" | "http_proxy");
        let is_sql = matches!(service, "mysql" | "pgsql");
        let is_mailbox = matches!(service, "imap" | "imaps" | "pop" | "pops");
        let reads_response = is_web || matches!(service, "simpletcp" | "dns" | "ldap" | "ldaps");
        let authenticates = matches!(service, "ftp" | "redis" | "ldap" | "ldaps" | "radius")
            || has_login && (is_sql || is_mailbox);

        [
            ("service", self.negotiates()),
            ("checkcommand", matches!(self, Self::External { .. })),
            ("checkport", connects),
            ("request", reads_response || is_sql && has_login),
            ("receive", reads_response),
            ("virtualhost", is_web),
            ("login", authenticates || service == "sip"),
            ("passwd", authenticates),
            ("database", is_sql),
        ]
    }

    /// Whether it is more than a sign of life.
    pub fn negotiates(self) -> bool {
        matches!(self, Self::Negotiate { .. })
    }

    /// The well-known port of the service.
    pub fn usual_port(self) -> Option<u16> {
        let Self::Negotiate { service, .. } = self else { return None };
        SERVICES.iter().find(|(name, port)| *name == service && *port > 0).map(|(_, port)| *port)
    }

    /// Whether it requests URLs with this scheme.
    pub fn fetches(self, url: &Url<'_>) -> bool {
        let scheme = if url.tls { "https" } else { "http" };
        matches!(self, Self::Negotiate { service, .. } if service == scheme)
    }

    /// Connections between two questions.
    pub fn connects(self) -> u32 {
        match self {
            Self::Negotiate { connects, .. } => connects,
            _ => 0,
        }
    }
}

/// A regular expression of the configuration; an empty one is none.
fn pattern(text: &str) -> Result<Option<Pattern>, String> {
    (!text.is_empty()).then(|| Pattern::new(text)).transpose()
}

/// What the server `at` is asked, and at which address. A server may have texts of its own for what is
/// sent and expected. The second part says what of the options has no effect.
pub fn question(
    kind: Kind,
    say: &Lookup<'_>,
    id: &ServiceId,
    at: SocketAddr,
    mut asked: SocketAddr,
    texts: [Option<&str>; 2],
) -> Result<(Question, Option<String>), String> {
    let [request, receive] = texts;
    let request = request.unwrap_or_else(|| say.text("request"));
    let receive = receive.unwrap_or_else(|| say.text("receive"));
    let mut note = None;
    let probe = match kind {
        Kind::On => Probe::Always,
        Kind::Off => Probe::Never,
        Kind::Ping => Probe::Ping,
        Kind::Connect => Probe::connect(asked.port()),
        Kind::External { perl } => Probe::Program(program(perl, say.text("checkcommand"), id, at)),
        Kind::Negotiate { service, .. } => {
            if asked.port() == 0 {
                asked.set_port(kind.usual_port().unwrap_or(0));
            }
            if service == "oracle" {
                note = Some("oracle is only checked by a connection".to_owned());
            }
            if service == "ftp" && !receive.is_empty() {
                note = Some(
                    "request and receive have no effect: ftp is checked by a login".to_owned(),
                );
            }
            if service == "redis" && !(request.is_empty() && receive.is_empty()) {
                note =
                    Some("request and receive have no effect: redis is checked by PING".to_owned());
            }
            if matches!(service, "mysql" | "pgsql")
                && say.text("login").is_empty()
                && !request.is_empty()
            {
                note = Some("request has no effect without a login".to_owned());
            }
            negotiate(service, say, id, request, receive)?
        }
    };
    if asked.port() == 0 && matches!(probe, Probe::Connect | Probe::Http(_) | Probe::Dialogue(_)) {
        return Err("it has no port that could be checked: name one, or set checkport".to_owned());
    }
    Ok((Question { probe, route: asked.into() }, note))
}

/// The arguments are the service's address and port, and the server's.
fn program(perl: bool, command: &str, id: &ServiceId, at: SocketAddr) -> Program {
    let (address, port) = match id {
        ServiceId::Address(_, at) => (at.ip().to_string(), at.port()),
        ServiceId::Mark(mark, _) => (mark.to_string(), 0),
    };
    let command = if command.is_empty() { "/bin/true" } else { command };
    let mut words: Vec<String> = perl.then(|| "perl".to_owned()).into_iter().collect();
    words.extend(command.split_whitespace().map(str::to_owned));
    words.extend([address, port.to_string(), at.ip().to_string(), at.port().to_string()]);
    Program::new(words)
}

fn negotiate(
    service: &str,
    say: &Lookup<'_>,
    id: &ServiceId,
    request: &str,
    receive: &str,
) -> Result<Probe, String> {
    let udp = matches!(id, ServiceId::Address(Protocol::Udp, _));
    let plain = if udp { Transport::Udp } else { Transport::Tcp };
    let (user, password) = (say.text("login"), say.text("passwd"));
    let login = (!user.is_empty()).then_some((user, password));
    let or = |text: &str, otherwise: &str| {
        if text.is_empty() { otherwise.to_owned() } else { text.to_owned() }
    };
    // What is a path for web servers begins with a stroke, which others do not want.
    let bare = request.strip_prefix('/').unwrap_or(request);
    let in_lines: &[&str] = match service {
        "http" | "https" | "http_proxy" => &[request, say.text("virtualhost")],
        "ftp" | "imap" | "imaps" | "pop" | "pops" | "sip" => &[user, password],
        _ => &[],
    };
    if in_lines.iter().any(|text| text.contains(['\r', '\n'])) {
        return Err(format!(
            "request, virtualhost, login and passwd of {service} cannot contain a line break"
        ));
    }
    Ok(match service {
        "http" | "https" | "http_proxy" => {
            let path = match service {
                "http_proxy" => bare.to_owned(),
                _ => format!("/{bare}"),
            };
            let host = say.text("virtualhost");
            Probe::Http(Http {
                tls: service == "https",
                head: say.text("httpmethod").eq_ignore_ascii_case("head"),
                path: request_target(&path),
                host: (!host.is_empty()).then(|| host.to_owned()),
                // A server that sends its clients elsewhere serves.
                status: vec![200..=399],
                text: pattern(receive)?,
                follow: service != "http_proxy",
                ..Http::default()
            })
        }
        "smtp" | "submission" => Probe::Dialogue(Dialogue::smtp("EHLO localhost")),
        "ftp" => {
            let password = or(password, "crm@localhost");
            Probe::Dialogue(Dialogue::ftp(&or(user, "anonymous"), &password))
        }
        "imap" => Probe::Dialogue(Dialogue::imap(Transport::Tcp, login)),
        "imaps" => Probe::Dialogue(Dialogue::imap(Transport::Tls, login)),
        "pop" => Probe::Dialogue(Dialogue::pop(Transport::Tcp, login)),
        "pops" => Probe::Dialogue(Dialogue::pop(Transport::Tls, login)),
        "nntp" => Probe::Dialogue(Dialogue::nntp()),
        "redis" => Probe::Dialogue(Dialogue::redis(user, password)),
        "sip" => Probe::Dialogue(Dialogue::sip(plain, &or(user, "crm@localhost"))),
        "simpletcp" => {
            let answer = Pattern::new(receive)?;
            Probe::Dialogue(Dialogue::text(plain, &bare.replace("\\n", "\n"), answer))
        }
        "dns" => Probe::Dns(Dns {
            name: bare.to_owned(),
            record: None,
            tcp: !udp,
            answer: pattern(receive)?,
        }),
        "ldap" | "ldaps" => Probe::Ldap(Ldap {
            tls: service == "ldaps",
            user: user.to_owned(),
            password: password.to_owned(),
            base: bare.to_owned(),
            name: pattern(receive)?,
        }),
        "radius" => Probe::Radius(Radius {
            user: user.to_owned(),
            password: password.to_owned(),
            secret: say.text("secret").to_owned(),
        }),
        "mysql" | "pgsql" => {
            let sql = Sql {
                user: (!user.is_empty()).then(|| user.to_owned()),
                password: password.to_owned(),
                database: say.text("database").to_owned(),
                query: (!bare.is_empty() && !user.is_empty()).then(|| bare.to_owned()),
                ..Sql::default()
            };
            if service == "mysql" { Probe::Mysql(sql) } else { Probe::Postgres(sql) }
        }
        "oracle" => Probe::Connect,
        UNKNOWN => Probe::Missing,
        _ => Probe::Always,
    })
}
