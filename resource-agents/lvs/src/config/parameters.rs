//! A configuration in the parameters of a resource: services that are alike, with the same servers.

use super::block::{Block, Options, unique};
use super::names::Names;
use super::{Config, Note, Place};
use crate::table::Family;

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
    for address in get("virtual").unwrap_or_default().split_whitespace() {
        let family = if address.starts_with('[') { Family::V6 } else { Family::V4 };
        let mut block = Block::new(place("virtual"), family, address);
        block.options = options.clone();
        services.push(block.finish(&Options::default(), names, &mut notes)?);
    }
    if services.is_empty() {
        return Err(place("virtual").note("it names no service: give an address with a port"));
    }
    unique(&services)?;
    let services = services.into_iter().map(|(_, service)| service).collect();
    Ok((Config { services, clean_stop: true, ..Config::default() }, notes))
}

#[cfg(test)]
mod tests {
    use super::*;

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
