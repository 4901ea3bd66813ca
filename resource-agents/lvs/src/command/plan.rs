//! The output of `crm lvs check`: everything that a configuration means. Passwords are left out.

use std::time::Duration;

use crate::config::{Check, Config, Question, RealServer, VirtualService};
use crate::probe::dialogue::{Step, Transport};
use crate::probe::dns::RECORDS;
use crate::probe::http::Http;
use crate::probe::udp::Udp;
use crate::probe::{Pattern, Probe, Sql};
use crate::table::{Forwarding, TunnelKind, flag_words};

/// Describes a configuration.
pub fn plan(config: &Config) -> String {
    let mut lines = Vec::new();
    if config.services.is_empty() {
        lines.push("no service in this file".to_owned());
    }
    for service in &config.services {
        lines.push(format!("{}  {}", service.id, options(service)));
        for real in &service.servers {
            lines.push(format!("  {}  {}", real.at, server(real)));
            for check in &real.checks {
                lines.extend(self::check(check));
            }
        }
        if let Some((at, server)) = service.fallback {
            let when = match service.quorum {
                Some(quorum) if quorum.weight > 1 => "the quorum is lost",
                _ => "all real servers are down",
            };
            let idle = if service.fallback_quiescent { ", otherwise weight 0" } else { "" };
            let how = forwarding(server.forwarding);
            lines.push(format!("  {at}  is the fallback while {when}, {how}{idle}"));
        }
        if let Some(command) = &service.fallback_command {
            lines.push(format!("  fallback command: {command}"));
        }
    }
    lines.extend(config.log.iter().map(|path| format!("log file: {}", path.display())));
    lines.extend(
        config.maintenance.iter().map(|d| format!("maintenance directory: {}", d.display())),
    );
    lines.extend(config.reload.then(|| "the file is reloaded when it changes".to_owned()));
    if !config.clean_stop && !config.services.is_empty() {
        lines.push("the services stay in the kernel when the director stops".to_owned());
    }
    lines.join("\n") + "\n"
}

/// The parts that are there, separated by commas.
fn list<const N: usize>(parts: [Option<String>; N]) -> String {
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn time(time: Duration) -> String {
    if time.is_zero() { "0s".to_owned() } else { format!("{time:?}") }
}

fn options(whole: &VirtualService) -> String {
    let service = &whole.service;
    let (flags, quorum) = (flag_words(service), whole.quorum);
    let mask = service.persistence.map(|p| p.prefix).filter(|p| *p != whole.id.family().bits());
    list([
        Some(service.scheduler.to_string()),
        (!flags.is_empty()).then(|| flags.join(", ")),
        Some(match service.persistence {
            Some(persistence) => format!("persistent for {}s", persistence.seconds),
            None => "not persistent".to_owned(),
        }),
        mask.map(|prefix| format!("per /{prefix} network")),
        service.engine.as_ref().map(|engine| format!("persistence engine {engine}")),
        service.one_packet.then(|| "one-packet scheduling".to_owned()),
        quorum.filter(|q| q.weight > 1).map(|q| format!("quorum {}", q.weight)),
        quorum.filter(|q| q.hysteresis > 0).map(|q| format!("hysteresis {}", q.hysteresis)),
        (!whole.slow_start.is_zero())
            .then(|| format!("slow start over {}", time(whole.slow_start))),
    ])
}

fn forwarding(forwarding: Forwarding) -> String {
    let Forwarding::Tunnel(tunnel) = forwarding else {
        let nat = forwarding == Forwarding::Masquerade;
        return if nat { "NAT" } else { "direct routing" }.to_owned();
    };
    let checksum = [" with checksums", " with remote checksum offload"];
    let checksum = checksum.get(usize::from(tunnel.flags).wrapping_sub(1)).unwrap_or(&"");
    match tunnel.kind {
        TunnelKind::Ipip => "IPIP tunnel".to_owned(),
        TunnelKind::Gue => format!("GUE tunnel to port {}{checksum}", tunnel.port),
        TunnelKind::Gre => format!("GRE tunnel{checksum}"),
    }
}

fn server(real: &RealServer) -> String {
    let server = real.server;
    list([
        Some(format!("weight {}", server.weight)),
        Some(forwarding(server.forwarding)),
        (server.upper > 0).then(|| format!("upper threshold {}", server.upper)),
        (server.lower > 0).then(|| format!("lower threshold {}", server.lower)),
        real.quiescent.then(|| "weight 0 while down".to_owned()),
    ])
}

fn check(check: &Check) -> Vec<String> {
    if let [only @ Question { probe: Probe::Always | Probe::Missing | Probe::Never, .. }] =
        &check.questions[..]
    {
        return vec![format!("    {}", question(only))];
    }
    let retry = match check.fall > 1 && check.retry != check.interval {
        true => format!(" (retry after {})", time(check.retry)),
        false => String::new(),
    };
    let timing = list([
        Some(format!("checked every {}, timeout {}", time(check.interval), time(check.timeout))),
        Some(format!("down after {}{retry}, back after {}", check.fall, check.rise)),
        (check.connects > 0)
            .then(|| format!("with {} bare connections in between", check.connects)),
    ]);
    let questions = check.questions.iter().map(|q| format!("      {}", question(q)));
    std::iter::once(format!("    {timing}")).chain(questions).collect()
}

fn question(question: &Question) -> String {
    let route = &question.route;
    let expecting = |pattern: Option<&Pattern>| pattern.map(|p| format!("must match \"{p}\""));
    let what = match &question.probe {
        Probe::Always | Probe::Missing => return "not checked: always up".to_owned(),
        Probe::Never => return "not checked: always down".to_owned(),
        Probe::Ping => return format!("ping to {}", route.to.ip()),
        Probe::Program(program) => {
            let quote = |word: &String| match word.is_empty() || word.contains(' ') {
                true => format!("'{word}'"),
                false => word.clone(),
            };
            let command: Vec<_> = program.words.iter().map(quote).collect();
            return list([
                Some(format!("run {}", command.join(" "))),
                Some(format!("as {}", program.user.as_ref().map_or("root", |user| &user.name))),
                program.dynamic.map(|_| "the exit status sets the weight".to_owned()),
            ]);
        }
        Probe::File(file) => {
            let reverse = if file.reverse { " reverse" } else { "" };
            return format!("read {}, weight {}{reverse}", file.path.display(), file.weight);
        }
        Probe::Connect => "TCP connection".to_owned(),
        Probe::ConnectMysql => "TCP connection, ended with a MySQL handshake".to_owned(),
        Probe::Http(page) => http(page),
        Probe::Dialogue(dialogue) => {
            let transport = match dialogue.transport {
                Transport::Tcp => "TCP",
                Transport::Tls => "TLS",
                Transport::Udp => "UDP",
            };
            let pattern = dialogue.steps.iter().find_map(|step| match step {
                Step::Find(pattern) => Some(pattern),
                _ => None,
            });
            // What other protocols send may be a password.
            let greeting = dialogue.steps.iter().find_map(|step| match step {
                Step::Say(text) if dialogue.protocol == "SMTP" => Some(text.trim_ascii()),
                _ => None,
            });
            list([
                Some(format!("{} dialogue over {transport}", dialogue.protocol)),
                greeting.map(|text| String::from_utf8_lossy(text).into_owned()),
                expecting(pattern),
            ])
        }
        Probe::Dns(dns) => {
            let record = RECORDS.iter().find(|(_, code)| Some(*code) == dns.record);
            let record = record.map_or(String::new(), |(name, _)| format!("{name} of "));
            let transport = if dns.tcp { "TCP" } else { "UDP" };
            let query = format!("DNS query for {record}{} over {transport}", dns.name);
            list([Some(query), expecting(dns.answer.as_ref())])
        }
        Probe::Ldap(ldap) => list([
            Some(format!("LDAP{} search for \"{}\"", if ldap.tls { "S" } else { "" }, ldap.base)),
            (!ldap.user.is_empty()).then(|| format!("as {}", ldap.user)),
            expecting(ldap.name.as_ref()),
        ]),
        Probe::Mysql(query) => sql("MySQL", query),
        Probe::Postgres(query) => sql("PostgreSQL", query),
        Probe::Radius(radius) => format!("RADIUS login as {}", radius.user),
        Probe::Udp(datagram) => udp(datagram),
    };
    let from = route.source.map_or(String::new(), |ip| format!(" from {ip}"));
    list([
        Some(format!("{what}, at {}{from}", route.to)),
        (route.source_port != 0).then(|| format!("source port {}", route.source_port)),
        route.interface.as_ref().map(|name| format!("through {name}")),
        (route.mark != 0).then(|| format!("mark {}", route.mark)),
    ])
}

fn udp(udp: &Udp) -> String {
    let digits = |(byte, mask): (u8, u8)| {
        [4, 0].map(|shift| {
            let digit = char::from_digit(u32::from((byte >> shift) & 0xf), 16);
            digit.filter(|_| (mask >> shift) & 0xf != 0).unwrap_or('x')
        })
    };
    let payload: String = udp.payload.iter().flat_map(|byte| digits((*byte, 0xff))).collect();
    let reply = udp.reply.as_ref().map_or("cause no ICMP error".to_owned(), |reply| {
        let start: String = reply.iter().copied().flat_map(digits).collect();
        let begins = if start.is_empty() { "" } else { " that begins with " };
        format!(
            "get a reply of {} to {} bytes{begins}{start}",
            udp.length.start(),
            udp.length.end()
        )
    });
    format!("UDP datagram of {} bytes ({payload}), must {reply}", udp.payload.len())
}

fn http(page: &Http) -> String {
    let scheme = if page.tls { "HTTPS" } else { "HTTP" };
    let version = if page.version_1_0 { "/1.0" } else { "" };
    let method = if page.head { "HEAD" } else { "GET" };
    let status = page.status.iter().map(|range| match (range.start(), range.end()) {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    });
    let pattern = page.text.as_ref().map(|pattern| {
        let (not, flags) = (if page.negated { "not " } else { "" }, pattern.flags());
        let names = [
            (flags.caseless, "caseless"),
            (flags.dotall, "dotall"),
            (flags.multiline, "multiline"),
            (flags.extended, "extended"),
            (flags.ungreedy, "ungreedy"),
            (flags.dollar_endonly, "dollar_endonly"),
            (flags.utf, "utf"),
        ];
        match list(names.map(|(set, name)| set.then(|| name.to_owned()))).as_str() {
            "" => format!("must {not}match \"{pattern}\""),
            names => format!("must {not}match \"{pattern}\" ({names})"),
        }
    });
    let (first, last) = (*page.offsets.start(), *page.offsets.end());
    list([
        Some(format!("{scheme}{version} {method} {}", page.path)),
        page.host.as_ref().map(|host| format!("Host {host}")),
        Some(format!("status {}", status.collect::<Vec<_>>().join(" or "))),
        pattern,
        (first > 0).then(|| format!("from offset {first}")),
        (last < usize::MAX).then(|| format!("up to offset {last}")),
        page.digest.map(|digest| format!("digest {:032x}", u128::from_be_bytes(digest))),
    ])
}

fn sql(server: &str, query: &Sql) -> String {
    list([
        Some(match &query.user {
            Some(user) => format!("{server} login as {user}"),
            None => format!("{server} handshake"),
        }),
        (!query.database.is_empty()).then(|| format!("database {}", query.database)),
        query.query.as_ref().map(|text| format!("query \"{text}\"")),
    ])
}
