//! A configuration in the parameters of a resource: services that are alike, with the same servers.

use std::collections::BTreeMap;

use super::block::{Block, Options, unique};
use super::check::Kind;
use super::names::Names;
use super::{Config, Note, Place, VirtualService};
use crate::table::{Family, Protocol, ServiceId};

/// The ports on which a page is requested with TLS by default.
const HTTPS_PORTS: [u16; 2] = [443, 8443];

/// Parameters that are options of `ldirectord.cf` with the same meaning.
pub const PARAMETERS: &[&str] = &[
    "scheduler",
    "persistent",
    "netmask",
    "protocol",
    "checktype",
    "service",
    "checkcommand",
    "checkport",
    "request",
    "receive",
    "virtualhost",
    "login",
    "passwd",
    "database",
    "checktimeout",
    "checkinterval",
    "retryinterval",
    "failurecount",
    "successcount",
    "quiescent",
    "slowstart",
    "fallback",
];

/// Makes a configuration of parameters. `virtual` and `real` are lists of addresses; a real server may have
/// its weight behind a star.
pub fn from_parameters<'a>(
    get: impl Fn(&'static str) -> Option<&'a str>,
    names: &Names,
) -> Result<(Config, Vec<Note>), Note> {
    let place = Place::Parameter;
    let mut options = Options::default();
    let mut notes = Vec::new();
    let method = get("forward").unwrap_or("gate");
    for real in get("real").unwrap_or_default().split_whitespace() {
        let (address, weight) = real.split_once('*').unwrap_or((real, "1"));
        let line = format!("{address} {method} {weight}");
        notes.extend(options.set(place("real"), "real", &line, true)?);
    }
    for name in PARAMETERS {
        if let Some(value) = get(name) {
            notes.extend(options.set(place(name), name, value, true)?);
        }
    }

    let mut services = Vec::new();
    let mut checks = Vec::new();
    for address in get("virtual").unwrap_or_default().split_whitespace() {
        let family = if address.starts_with('[') { Family::V6 } else { Family::V4 };
        let mut block = Block::new(place("virtual"), family, address);
        block.options = options.clone();
        if block.check(names)?.is_missing() {
            let (_, unchecked) =
                block.clone().finish(&Options::default(), names, &mut Vec::new())?;
            if let Some((name, value)) = default_check(&unchecked, &options) {
                block.options.set(place(name), name, value, true)?;
            }
        }

        checks.push(block.check(names)?);
        services.push(block.finish(&Options::default(), names, &mut notes)?);
    }
    if services.is_empty() {
        return Err(place("virtual").note("it names no service: give an address with a port"));
    }
    unique(&services)?;

    let unused_parameters = unused_parameters(&checks, &options);
    let services = services.into_iter().map(|(_, service)| service).collect();
    Ok((Config { services, clean_stop: true, unused_parameters, ..Config::default() }, notes))
}

/// The option that selects a check for a service whose port is not a well-known one. There is none unless its
/// servers are known to listen on a TCP port: a wrong check would take all of them out.
fn default_check(
    service: &VirtualService,
    options: &Options,
) -> Option<(&'static str, &'static str)> {
    let is_set = |name| options.get(name).is_some();
    // With a login, the request is a query: the HTTP check has no authentication.
    let has_page = is_set("request") && !is_set("login");
    let is_tcp = match service.id {
        ServiceId::Address(protocol, _) => protocol == Protocol::Tcp,
        ServiceId::Mark(..) => has_page || is_set("checkport"),
    };

    let checks = service.servers.iter().flat_map(|server| &server.checks);
    let questions = checks.flat_map(|check| &check.questions);
    let ports: Vec<u16> = questions.map(|question| question.route.to.port()).collect();
    if !is_tcp || ports.contains(&0) {
        return None;
    }

    let has_tls = ports.iter().any(|port| HTTPS_PORTS.contains(port));
    Some(match (has_page, has_tls) {
        (true, true) => ("service", "https"),
        (true, false) => ("service", "http"),
        (false, _) => ("checktype", "connect"),
    })
}

fn unused_parameters(checks: &[Kind], options: &Options) -> Vec<String> {
    let has_login = options.get("login").is_some();
    let mut parameters: BTreeMap<&str, bool> = BTreeMap::new();
    for (name, is_read) in checks.iter().flat_map(|check| check.parameters(has_login)) {
        *parameters.entry(name).or_default() |= is_read;
    }

    parameters.retain(|name, is_read| !*is_read && options.get(name).is_some());
    parameters.into_keys().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Coverage;
    use crate::probe::Probe;

    fn read(given: &[(&str, &'static str)]) -> Result<Config, String> {
        let names = Names::given("http 80/tcp\n", |_| vec![]);
        let get = |name: &str| given.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);
        from_parameters(get, &names).map(|(config, _)| config).map_err(|note| note.to_string())
    }

    #[test]
    fn services_share_their_servers() {
        let config = read(&[
            ("virtual", "10.0.0.1:http 10.0.0.1:443"),
            ("real", "10.0.0.11 10.0.0.12*3"),
            ("checktype", "connect"),
            ("fallback", "127.0.0.1"),
        ]);
        let config = config.unwrap();
        let servers = |at: usize| {
            let all = config.services[at].servers.iter();
            all.map(|real| format!("{} {}", real.at, real.server.weight)).collect::<Vec<_>>()
        };
        assert_eq!(servers(0), ["10.0.0.11:80 1", "10.0.0.12:80 3"]);
        assert_eq!(servers(1), ["10.0.0.11:443 1", "10.0.0.12:443 3"]);
        assert_eq!(config.services[1].fallback.unwrap().0.to_string(), "127.0.0.1:443");
    }

    /// Reads `name=value` pairs that are separated by commas.
    fn with_one_server(parameters: &'static str) -> Config {
        let pairs = parameters.split(", ").map(|pair| pair.split_once('=').unwrap());
        read(&Vec::from_iter(pairs.chain([("real", "10.0.0.2")]))).unwrap()
    }

    #[test]
    fn every_tcp_server_is_checked() {
        for (parameters, expected) in [
            ("virtual=10.0.0.1:8080", "Connect 8080"),
            ("virtual=10.0.0.1:8080, checktype=negotiate", "Connect 8080"),
            ("virtual=10.0.0.1:8080, checktype=5", "Connect 8080"),
            ("virtual=10.0.0.1:8080, request=/health", "http /health 8080"),
            ("virtual=10.0.0.1:8443, request=health", "https /health 8443"),
            ("virtual=10.0.0.1:8443, request=/, checkport=81", "http / 81"),
            ("virtual=10.0.0.1:99, request=/, forward=masq, real=10.0.0.2:443", "https / 443"),
            ("virtual=10.0.0.1:3307, request=SELECT 1, login=lvs", "Connect 3307"),
            ("virtual=10.0.0.1:80 10.0.0.1:8080", "http / 80, Connect 8080"),
            ("virtual=7, checkport=8080", "Connect 8080"),
            ("virtual=7, real=10.0.0.2:8080, request=/health", "http /health 8080"),
            ("virtual=7, real=10.0.0.2:514", "Missing 514"),
            ("virtual=7, request=/health", "Missing 0"),
            ("virtual=10.0.0.1:0, persistent=60", "Missing 0"),
            ("virtual=10.0.0.1:514, protocol=udp", "Missing 514"),
            ("virtual=10.0.0.1:8080, checktype=on", "Always 8080"),
            ("virtual=10.0.0.1:8080, service=none", "Always 8080"),
        ] {
            let describe = |service: &VirtualService| {
                let question = &service.servers[0].checks[0].questions[0];
                let port = question.route.to.port();
                match &question.probe {
                    Probe::Http(page) if page.tls => format!("https {} {port}", page.path),
                    Probe::Http(page) => format!("http {} {port}", page.path),
                    other => format!("{other:?} {port}"),
                }
            };

            let checks = Vec::from_iter(with_one_server(parameters).services.iter().map(describe));
            assert_eq!(checks.join(", "), expected, "{parameters}");
        }
    }

    #[test]
    fn a_file_of_ldirectord_gets_no_default_check() {
        for (option, expected) in [
            ("request=/health", Coverage::Missing),
            ("checktype=on", Coverage::Disabled),
            ("service=http", Coverage::Checked),
        ] {
            let text = format!("virtual=10.0.0.1:8080\n\treal=10.0.0.2:8080 gate\n\t{option}\n");
            let (config, _) = crate::config::read(&text, &Names::given("", |_| vec![])).unwrap();
            assert_eq!(config.services[0].servers[0].coverage(), expected, "{option}");
        }
    }

    #[test]
    fn parameters_that_no_check_reads_are_listed() {
        for (parameters, expected) in [
            ("virtual=10.0.0.1:8080, request=/, receive=ok, virtualhost=shop", ""),
            ("virtual=10.0.0.1:80 10.0.0.1:25, request=/", ""),
            ("virtual=10.0.0.1:8080, receive=ok", "receive"),
            ("virtual=10.0.0.1:80, checktype=connect, service=http, request=/", "request service"),
            ("virtual=10.0.0.1:80, checkcommand=/bin/check, login=lvs", "checkcommand login"),
            ("virtual=10.0.0.1:80, checktype=ping, checkport=81", "checkport"),
            ("virtual=10.0.0.1:3306, request=SELECT 1", "request"),
            ("virtual=10.0.0.1:3306, request=SELECT 1, login=lvs, passwd=x, database=shop", ""),
        ] {
            let unused = with_one_server(parameters).unused_parameters;
            assert_eq!(unused.join(" "), expected, "{parameters}");
        }
    }

    #[test]
    fn mistakes_are_named_with_their_parameter() {
        for (given, words) in [
            (&[][..], "parameter \"virtual\": it names no service"),
            (&[("virtual", "10.0.0.1:80"), ("real", "10.0.0.2*x")], "parameter \"real\": \"x\""),
            (
                &[("virtual", "10.0.0.1:80"), ("real", "10.0.0.2"), ("request", "/\r\nX: y")],
                "parameter \"real\": request, virtualhost",
            ),
            (&[("virtual", "10.0.0.1:80"), ("checktype", "x")], "parameter \"checktype\": \"x\""),
            (
                &[("virtual", "10.0.0.1:80 10.0.0.1:80")],
                "parameter \"virtual\": tcp 10.0.0.1:80 is there",
            ),
        ] {
            let text = read(given).unwrap_err();
            assert!(text.starts_with(words), "{text}");
        }
    }
}
