//! The wizard's values, checked against the platform and the cluster's nodes.

use std::collections::BTreeMap;
use std::fmt;

use crm_core::scalar::parse_bool;

use super::platforms::{Kind, Login, PLATFORMS, Platform};
use crate::request::Request;

/// Where a hypervisor or a BMC answers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Endpoint {
    pub host: String,
    pub port: u16,
}

/// What the administrator has asked for.
#[derive(Debug)]
pub(super) struct Values {
    pub platform: &'static Platform,
    /// One for each node.
    pub endpoints: BTreeMap<String, Endpoint>,
    /// The machines that the administrator has named, by node.
    pub machines: BTreeMap<String, String>,
    pub user: String,
    pub key: Option<String>,
    pub is_insecure: bool,
    pub resets_self: Option<bool>,
}

impl Values {
    pub fn read(request: &Request) -> Result<Values, String> {
        let name = request.text("platform");
        let platform = PLATFORMS.iter().find(|platform| platform.name == name);
        let platform = platform.ok_or_else(|| format!("there is no platform '{name}'"))?;

        let key = request.get("key").map(str::to_owned);
        match (platform.login, &key) {
            (Login::Ssh, None) => {
                return Err(format!(
                    "{name} needs key=PATH: a private ssh key without a passphrase"
                ));
            }
            (Login::Https | Login::Ipmi, Some(_)) => {
                return Err(format!("{name} logs in with a password; leave out key"));
            }
            _ => {}
        }

        Ok(Values {
            platform,
            endpoints: endpoints(request, platform)?,
            machines: by_node(request, "machine")?,
            user: request.text("user").to_owned(),
            key,
            is_insecure: parse_bool(request.text("insecure")) == Some(true),
            resets_self: parse_bool(request.text("reset_self")),
        })
    }
}

fn endpoints(request: &Request, platform: &Platform) -> Result<BTreeMap<String, Endpoint>, String> {
    let address = request.text("address");
    let is_shared = platform.kind == Kind::Hypervisor && !address.contains('=');
    let addresses = if is_shared { BTreeMap::new() } else { by_node(request, "address")? };

    let mut endpoints = BTreeMap::new();
    for node in &request.members {
        let text = if is_shared { Some(address) } else { addresses.get(node).map(String::as_str) };
        let text = text.ok_or_else(|| format!("address: add {node}=HOST; every node needs one"))?;
        endpoints.insert(node.clone(), Endpoint::parse(text, platform.port)?);
    }
    Ok(endpoints)
}

/// Reads a list of `NODE=VALUE`. A word without `=` continues the previous value, because a VM's name may have blanks.
fn by_node(request: &Request, parameter: &str) -> Result<BTreeMap<String, String>, String> {
    let mut pairs: Vec<(&str, String)> = Vec::new();
    for word in request.words(parameter) {
        match (word.split_once('='), pairs.last_mut()) {
            (Some((node, value)), _) => pairs.push((node, value.to_owned())),
            (None, Some((_, value))) => *value += &format!(" {word}"),
            (None, None) => {
                return Err(format!(
                    "{parameter}: expected NODE={word}, with one entry for each node"
                ));
            }
        }
    }

    let mut values = BTreeMap::new();
    for (node, value) in pairs {
        if !request.members.iter().any(|member| member == node) {
            let members = request.members.join(", ");
            return Err(format!("{parameter}: there is no node {node}; the cluster has {members}"));
        }
        if values.insert(node.to_owned(), value).is_some() {
            return Err(format!("{parameter}: {node} is named twice"));
        }
    }
    Ok(values)
}

impl Endpoint {
    /// The agents put the host into URLs and command lines as it is, so an IPv6 address needs a name.
    fn parse(text: &str, default_port: u16) -> Result<Endpoint, String> {
        let (host, port) = match text.split_once(':') {
            Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)),
            None => (text, Some(default_port)),
        };
        let is_host = host.starts_with(|c: char| c.is_ascii_alphanumeric())
            && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));

        match port {
            Some(port) if is_host => Ok(Endpoint { host: host.to_owned(), port }),
            _ => Err(format!(
                "address: expected a host name or an IPv4 address with an optional port, found '{text}'"
            )),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}
