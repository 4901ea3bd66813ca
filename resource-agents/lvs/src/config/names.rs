//! Names of hosts and ports in configurations.

use std::net::{IpAddr, ToSocketAddrs as _};

use nix::unistd::{Group, User};

use crate::probe::program::Account;
use crate::table::Family;

/// Finds addresses and ports.
pub struct Names {
    /// The text of `/etc/services`.
    services: Result<String, String>,
    /// The addresses of a host.
    resolve: fn(&str) -> Vec<IpAddr>,
    /// The name that the `@` lines of keepalived are compared with.
    own: String,
}

impl Names {
    /// As this host knows them.
    pub fn of_this_host() -> Self {
        let services = crm_text::read("/etc/services").map(crm_text::Text::lenient);
        let resolve = |host: &str| {
            let found = (host, 0).to_socket_addrs();
            found.into_iter().flatten().map(|at| at.ip()).collect()
        };
        let services = services.map_err(|error| error.to_string());
        let own = nix::unistd::gethostname().unwrap_or_default();
        Self { services, resolve, own: String::new() }.on_host(&own.to_string_lossy())
    }

    /// Names that are given.
    pub fn given(services: &str, resolve: fn(&str) -> Vec<IpAddr>) -> Self {
        Self { services: Ok(services.to_owned()), resolve, own: String::new() }
    }

    /// The same for the host with this name.
    pub fn on_host(self, name: &str) -> Self {
        Self { own: name.split('.').next().unwrap_or(name).to_owned(), ..self }
    }

    /// The name of the host, up to its first dot.
    pub fn own(&self) -> &str {
        &self.own
    }

    /// A local user, with this group or else the user's own.
    pub fn account(&self, user: &str, group: Option<&str>) -> Result<Account, String> {
        let found = User::from_name(user).ok().flatten();
        let found = found.ok_or_else(|| format!("there is no user \"{user}\" on this host"))?;
        let gid = match group {
            None => found.gid,
            Some(name) => {
                let group = Group::from_name(name).ok().flatten();
                group.ok_or_else(|| format!("there is no group \"{name}\" on this host"))?.gid
            }
        };
        Ok(Account { name: found.name, uid: found.uid.as_raw(), gid: gid.as_raw() })
    }

    /// An IPv6 address if the text has a colon, otherwise an IPv4 address.
    pub fn any_host(&self, text: &str) -> Result<IpAddr, String> {
        self.host(text, if text.contains(':') { Family::V6 } else { Family::V4 })
    }

    /// The same without the octal, hexadecimal and short forms of IPv4 that the resolver accepts: it takes
    /// 10.0.2.010 for 10.0.2.8, and 10.0.2 for 10.0.0.2.
    pub fn strict_host(&self, text: &str) -> Result<IpAddr, String> {
        let is_number = |part: &str| match part.strip_prefix("0x").or(part.strip_prefix("0X")) {
            Some(digits) => digits.bytes().all(|digit| digit.is_ascii_hexdigit()),
            None => part.bytes().all(|digit| digit.is_ascii_digit()),
        };
        let bare = text.trim_matches(['[', ']']);
        if bare.split('.').all(is_number) && bare.parse::<IpAddr>().is_err() {
            return Err(format!(
                "\"{text}\" is not an IPv4 address: write four numbers from 0 to 255 without leading zeros"
            ));
        }
        self.any_host(text)
    }

    /// An address of this family; IPv6 may be in brackets.
    pub fn host(&self, text: &str, family: Family) -> Result<IpAddr, String> {
        let bare = text.trim_start_matches('[').trim_end_matches(']');
        let fits = |ip: &IpAddr| Family::of(*ip) == family;
        let kind = if family == Family::V4 { "IPv4" } else { "IPv6" };
        if let Ok(ip) = bare.parse::<IpAddr>() {
            return if fits(&ip) { Ok(ip) } else { Err(format!("{ip} is not an {kind} address")) };
        }
        let found = (self.resolve)(bare).into_iter().find(fits);
        found.ok_or_else(|| format!("no {kind} address is known for \"{bare}\""))
    }

    /// Every address of a host.
    pub fn all(&self, host: &str) -> Vec<IpAddr> {
        (self.resolve)(host)
    }

    /// A port by number or name.
    pub fn port(&self, text: &str) -> Result<u16, String> {
        if let Ok(port) = text.parse() {
            return Ok(port);
        }
        let line = |line: &str| {
            let mut words = line.split('#').next()?.split_whitespace();
            let (name, number) = (words.next()?, words.next()?);
            let named = name == text || words.any(|alias| alias == text);
            named.then(|| number.split('/').next()?.parse().ok()).flatten()
        };
        let unreadable = |error| format!("the port \"{text}\" needs /etc/services: {error}");
        let found = self.services.as_ref().map_err(unreadable)?.lines().find_map(line);
        found.ok_or_else(|| format!("\"{text}\" is neither a port nor a service in /etc/services"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_and_hosts_have_names() {
        let services = "# x\nhttp 80/tcp www # WorldWideWeb\nhttp-alt 8080/tcp\n";
        let names = Names::given(services, |host| match host {
            "web" => vec!["fd00::1".parse().unwrap(), "10.0.0.1".parse().unwrap()],
            _ => vec![],
        });
        assert_eq!(
            (names.port("www"), names.port("http-alt"), names.port("7")),
            (Ok(80), Ok(8080), Ok(7))
        );
        assert!(names.port("WorldWideWeb").is_err() && names.port("70000").is_err());
        assert_eq!(names.host("web", Family::V4), Ok("10.0.0.1".parse().unwrap()));
        assert_eq!(names.host("[fd00::2]", Family::V6), Ok("fd00::2".parse().unwrap()));
        assert!(names.host("10.0.0.1", Family::V6).unwrap_err().contains("not an IPv6"));
        assert!(names.host("nobody", Family::V4).unwrap_err().contains("nobody"));
    }
}
