//! Checks where a web server would listen. Its own test cannot, because that may bind no port.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::ops::RangeInclusive;

use crm_api::observation::{Need, Outcome};

use super::host::{Finding, Host};
use super::needs::Params;

/// The most ports that are compared.
const MAX_PORTS: usize = 100;

/// A `listen` directive of nginx or Apache, or a `bind` line of HAProxy.
#[derive(Debug, PartialEq, Eq)]
struct Listener {
    /// None for all addresses.
    address: Option<IpAddr>,
    port: u16,
}

impl Host<'_> {
    /// `lines` are the whole configuration in the file `main`.
    pub fn listeners(&mut self, main: &str, lines: &[String]) {
        let listeners = Vec::from_iter(lines.iter().flat_map(|line| public_listeners(line)));

        let ports = BTreeSet::from_iter(listeners.iter().map(|listener| listener.port));
        let ports = Vec::from_iter(ports.iter().map(u16::to_string));
        if ports.len() > MAX_PORTS {
            self.skip(Need::Ports, main, &format!("there are more than {MAX_PORTS}"));
        } else {
            self.add(Need::Ports, main, Outcome::Present(ports.join(" ")));
        }

        for address in BTreeSet::from_iter(listeners.iter().filter_map(|listener| listener.address))
        {
            if self.may_be_prepared {
                let reason = "an earlier resource may add that address";
                self.skip(Need::ListeningAddress, &address.to_string(), reason);
            } else {
                self.listening_address(address);
            }
        }
    }

    /// The kernel decides, because `ip_nonlocal_bind` allows any address.
    fn listening_address(&mut self, address: IpAddr) {
        let subject = address.to_string();
        match UdpSocket::bind((address, 0)) {
            Ok(_) => self.add(Need::ListeningAddress, &subject, Outcome::Present(String::new())),
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
                let reason =
                    format!("it would listen on {address}, which is no address of that node");
                self.add(Need::ListeningAddress, &subject, Outcome::Absent(reason));
            }
            Err(error) => self.skip(Need::ListeningAddress, &subject, &error.to_string()),
        }
    }
}

/// The addresses in the parameters of any resource. A standby may get them only with the service.
pub fn service_addresses<'a>(resources: impl Iterator<Item = &'a Params>) -> BTreeSet<IpAddr> {
    let values = resources.flat_map(|params| params.values());
    let words = values.flat_map(|value| value.split([' ', '/', ',']));
    words.filter_map(|word| word.parse().ok()).collect()
}

/// Whether a finding concerns listening on one of these addresses.
pub fn concerns(finding: &Finding, addresses: &BTreeSet<IpAddr>) -> bool {
    let (need, subject) = finding.key();
    need == Need::ListeningAddress && subject.parse().is_ok_and(|own| addresses.contains(&own))
}

/// The listeners in a line that other hosts can reach.
fn public_listeners(line: &str) -> impl Iterator<Item = Listener> {
    let statements = line.split('#').next().unwrap_or_default().split([';', '{', '}']);
    let all = statements.flat_map(listeners_of);
    all.filter(|listener| !listener.address.is_some_and(|address| address.is_loopback()))
}

/// None for any other statement, and for a variable or a Unix socket.
fn listeners_of(statement: &str) -> Vec<Listener> {
    let mut words = statement.split_whitespace();
    let is_listening =
        words.next().is_some_and(|keyword| ["listen", "Listen", "bind"].contains(&keyword));
    let value = words.next().filter(|_| is_listening).unwrap_or_default();

    let mut listeners = Vec::new();
    for (address, ports) in value.split(',').filter_map(endpoint) {
        listeners.extend(ports.take(MAX_PORTS + 1).map(|port| Listener { address, port }));
    }
    listeners
}

/// Reads `ADDRESS`, `PORTS` or `HOST:PORTS`. The address is none for all addresses, and for a host name.
fn endpoint(text: &str) -> Option<(Option<IpAddr>, RangeInclusive<u16>)> {
    let literal = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let is_only_address = text == "*" || literal(text).is_some() && !text.starts_with(':');
    let (host, ports) =
        if is_only_address { (text, "80") } else { text.rsplit_once(':').unwrap_or(("", text)) };

    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let address =
        if host == "localhost" { Some(Ipv4Addr::LOCALHOST.into()) } else { literal(host) };
    Some((
        address.filter(|address| !address.is_unspecified()),
        first.parse().ok()?..=last.parse().ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readiness::storage::Storage;

    #[test]
    fn the_ports_that_other_hosts_can_reach_are_listed() {
        let text = "server { listen 8080; listen [::]:443 ssl; listen 127.0.0.1:81; } # listen 82;\n\
                    Listen 0.0.0.0:80\nbind *:8443 ssl\nbind :9000\nlisten stats\nlisten unix:/run/a.sock;";
        let storage = Storage::default();
        let mut host = Host::new(&storage, &[]);

        host.listeners("/etc/main.conf", &Vec::from_iter(text.lines().map(String::from)));

        let ports = Outcome::Present("80 443 8080 8443 9000".into());
        assert_eq!(host.found, [Finding::new(Need::Ports, "/etc/main.conf", ports)]);
    }

    #[test]
    fn other_spellings_give_the_same_ports() {
        for (line, expected) in [
            ("listen 9000-9001;", &[9000, 9001][..]),
            ("listen 0.0.0.0; listen [::];", &[80, 80]),
            ("listen www.example.org:8080; listen localhost:81;", &[8080]),
            ("bind :80,:::443", &[80, 443]),
        ] {
            let ports = Vec::from_iter(public_listeners(line).map(|listener| listener.port));
            assert_eq!(ports, expected, "{line}");
        }
    }

    #[test]
    fn an_address_of_the_cluster_is_not_expected_on_a_standby() {
        let params = Params::from([("addresses".into(), "192.0.2.7/24,nic=eth1 192.0.2.8".into())]);
        let addresses = service_addresses([&params].into_iter());
        let lack =
            |address| Finding::new(Need::ListeningAddress, address, Outcome::Absent("no".into()));

        assert!(concerns(&lack("192.0.2.7"), &addresses));
        assert!(!concerns(&lack("192.0.2.11"), &addresses));
        assert_eq!(listeners_of("listen 192.0.2.11:8090")[0].address, "192.0.2.11".parse().ok());
    }
}
