//! A probe that is written as a URL, such as `http://192.0.2.100/health`.
//!
//! The scheme selects the protocol. A URL is not secret, so it cannot have a login.

use std::net::SocketAddr;
use std::time::Duration;

use super::dialogue::{Dialogue, Transport};
use super::dns::Dns;
use super::http::{Http, request_target};
use super::ldap::Ldap;
use super::{Outcome, Probe, Sql, ask};
use crate::config::names::split_port;

const SCHEMES: &str = "http, https, tcp, mysql, postgresql, redis, smtp, imap, imaps, pop3, pop3s, ftp, ldap, ldaps, dns";

/// A server, and what it is asked.
#[derive(Clone, Debug)]
pub struct Target {
    /// A name, or an address without brackets.
    pub host: String,
    /// The port in the URL, or that of its scheme.
    pub port: u16,
    probe: Probe,
}

impl Target {
    /// Reads a URL.
    ///
    /// # Errors
    /// What is wrong with it. The text does not repeat the URL, which may have a password.
    pub fn parse(url: &str) -> Result<Target, String> {
        if url.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err("a URL cannot contain blanks or line breaks".into());
        }
        let (scheme, rest) =
            url.split_once("://").ok_or("it must be a URL, such as http://192.0.2.100/health")?;
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("a URL cannot contain a login; use check-command for one".into());
        }

        let (host, port) = split_port(authority);
        let host = host.trim_matches(['[', ']']);
        if host.is_empty() {
            return Err("the URL has no host".into());
        }

        let path = path.strip_prefix('/').unwrap_or(path);
        let (usual_port, probe) = probe_for(&scheme.to_ascii_lowercase(), authority, path)?;
        let port = match port {
            Some(port) => port.parse().ok().filter(|port| *port > 0),
            None => usual_port,
        };
        let port = port.ok_or("the URL needs a port from 1 to 65535")?;

        let probe = if matches!(probe, Probe::Connect) { Probe::connect(port) } else { probe };
        Ok(Target { host: host.into(), port, probe })
    }

    /// The addresses of its host.
    ///
    /// # Errors
    /// The name cannot be resolved in time.
    pub async fn resolve(&self, timeout: Duration) -> Result<Vec<SocketAddr>, String> {
        let lookup = tokio::net::lookup_host((self.host.as_str(), self.port));
        match tokio::time::timeout(timeout, lookup).await {
            Ok(Ok(addresses)) => Ok(addresses.collect()),
            Ok(Err(error)) => Err(format!("{} cannot be resolved: {error}", self.host)),
            Err(_) => Err(format!("{} was not resolved within {timeout:?}", self.host)),
        }
    }

    /// Asks one address after the other, as a client would, until one gives a good answer.
    pub async fn ask(&self, addresses: &[SocketAddr], timeout: Duration) -> Outcome {
        let shares = u32::try_from(addresses.len().max(1)).unwrap_or(u32::MAX);
        let mut outcome = Err(format!("{} has no address", self.host));
        for &address in addresses {
            outcome = ask(&self.probe, &address.into(), timeout / shares).await.map(drop);
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }
}

/// The scheme whose usual port this is, or else `http`.
pub fn usual_scheme(port: u16) -> &'static str {
    let has_port =
        |scheme: &&str| probe_for(scheme, "", "").is_ok_and(|(usual, _)| usual == Some(port));
    SCHEMES.split(", ").find(has_port).unwrap_or("http")
}

/// The usual port of a scheme, and its probe.
fn probe_for(scheme: &str, authority: &str, path: &str) -> Result<(Option<u16>, Probe), String> {
    let page = |tls| {
        Probe::Http(Http {
            tls,
            path: request_target(&format!("/{path}")),
            host: Some(authority.into()),
            // A server that sends its clients elsewhere serves.
            status: vec![200..=399],
            ..Http::default()
        })
    };
    let directory = |tls| {
        let base = path.into();
        Probe::Ldap(Ldap { tls, user: String::new(), password: String::new(), base, name: None })
    };

    let (port, probe) = match scheme {
        "tcp" => return Ok((None, Probe::Connect)),
        "http" => (80, page(false)),
        "https" => (443, page(true)),
        "mysql" => (3306, Probe::Mysql(Sql::default())),
        "postgresql" => (5432, Probe::Postgres(Sql::default())),
        "redis" => (6379, Probe::Dialogue(Dialogue::redis("", ""))),
        "smtp" => (25, Probe::Dialogue(Dialogue::smtp("EHLO localhost"))),
        "imap" => (143, Probe::Dialogue(Dialogue::imap(Transport::Tcp, None))),
        "imaps" => (993, Probe::Dialogue(Dialogue::imap(Transport::Tls, None))),
        "pop3" => (110, Probe::Dialogue(Dialogue::pop(Transport::Tcp, None))),
        "pop3s" => (995, Probe::Dialogue(Dialogue::pop(Transport::Tls, None))),
        "ftp" => (21, Probe::Dialogue(Dialogue::ftp("anonymous", "crm@localhost"))),
        "ldap" => (389, directory(false)),
        "ldaps" => (636, directory(true)),
        "dns" => {
            (53, Probe::Dns(Dns { name: path.into(), record: None, tcp: false, answer: None }))
        }
        _ => return Err(format!("the scheme {scheme} is none of {SCHEMES}")),
    };
    Ok((Some(port), probe))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    #[test]
    fn the_port_is_that_of_the_scheme_unless_one_is_given() {
        let place = |url| Target::parse(url).map(|target| (target.host, target.port)).unwrap();

        assert_eq!(place("HTTPS://shop.example?full"), ("shop.example".into(), 443));
        assert_eq!(place("tcp://[2001:db8::1]:8080"), ("2001:db8::1".into(), 8080));
        assert_eq!([443, 3306, 8080].map(usual_scheme), ["https", "mysql", "http"]);
        for scheme in SCHEMES.split(", ") {
            assert_eq!(Target::parse(&format!("{scheme}://host:1")).unwrap().port, 1);
        }
    }

    #[test]
    fn a_mistake_is_named_without_the_url() {
        for (url, mistake) in [
            ("192.0.2.100/health", "must be a URL"),
            ("htp://192.0.2.100/", "none of http,"),
            ("tcp://192.0.2.100", "needs a port"),
            ("http://192.0.2.100:0/", "needs a port"),
            ("http:///health", "no host"),
            ("http://a/ HTTP/1.1\r\nX: y", "line breaks"),
            ("mysql://root:hunter2@db", "cannot contain a login"),
        ] {
            let error = Target::parse(url).unwrap_err();
            assert!(error.contains(mistake) && !error.contains("hunter2"), "{url}: {error}");
        }
    }

    #[tokio::test]
    async fn a_page_is_requested_by_name_from_the_first_address_that_answers() {
        let closed = TcpListener::bind("127.0.0.2:0").await.unwrap().local_addr().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [closed, listener.local_addr().unwrap()];
        let target = Target::parse("http://shop.example:8080/health?full#top").unwrap();

        for (status, passes) in [("302 Found", true), ("503 Service Unavailable", false)] {
            let serve = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
                }
                stream.write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes()).await.unwrap();
                String::from_utf8(request).unwrap()
            };
            let (request, outcome) = tokio::join!(serve, target.ask(&addresses, TIMEOUT));

            assert!(
                request.starts_with("GET /health?full HTTP/1.1\r\nHost: shop.example:8080\r\n")
            );
            assert_eq!(outcome.is_ok(), passes, "{outcome:?}");
        }
    }
}
