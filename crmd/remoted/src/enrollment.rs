//! How a machine joins as a remote node, and what both sides store.
//!
//! The exchange runs over the join service of a member, sealed with a one-time token:
//!
//! 1. The host sends a [`Request`] with the fingerprint of its new certificate.
//! 2. The member answers with the fingerprint of a new certificate for the cluster ([`Reply`]).
//! 3. The host stores its [`Enrollment`], starts its daemon, and sends an empty message.
//! 4. The member checks that it reaches the daemon, stores the cluster's key as the secret [`IDENTITY`], configures
//!    the connection resource, and sends another [`Reply`].
//!
//! No private key crosses the network to or from the host.

use std::path::{Path, PathBuf};

use crate::pinned::parse_fingerprint;

/// The parameter of a connection resource that holds the fingerprint of the host's certificate.
pub const FINGERPRINT: &str = "fingerprint";
/// The secret parameter that holds the certificate and key with which members connect to the host.
pub const IDENTITY: &str = "identity";
/// The TCP port of the remote protocol.
pub const DEFAULT_PORT: u16 = 3121;
/// The subdirectory of a member's state directory for tokens that admit only remote nodes.
pub const TOKENS: &str = "remote";

/// The host's request. To a member that expects a new member, it looks like a join request without addresses, which is refused.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Request {
    /// The name of the node.
    #[prost(string, tag = "230")]
    pub name: String,
    /// The address or host name at which members reach it.
    #[prost(string, tag = "231")]
    pub server: String,
    /// The TCP port of its daemon.
    #[prost(uint32, tag = "232")]
    pub port: u32,
    /// The fingerprint of its certificate.
    #[prost(string, tag = "233")]
    pub fingerprint: String,
}

/// The member's reply.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Reply {
    /// Why a member that expects a request to become a member refuses.
    #[prost(string, tag = "1")]
    pub unsupported: String,
    /// Why the request is refused; empty on success.
    #[prost(string, tag = "230")]
    pub refusal: String,
    /// The name of the cluster.
    #[prost(string, tag = "231")]
    pub cluster: String,
    /// The fingerprint of the certificate with which members will connect.
    #[prost(string, tag = "232")]
    pub fingerprint: String,
}

/// Checks that a name can be both a node name and a resource ID.
///
/// # Errors
/// The rule that it breaks.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.len() <= 253
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if is_valid {
        return Ok(());
    }
    Err("the name of a remote node must begin with a letter, and may contain letters, digits, '.', '_' and '-'; \
         specify one with name="
        .into())
}

/// The settings of a joined host, as stored in `remote.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrollment {
    /// The TCP port to listen on.
    pub port: u16,
    /// The fingerprint of the certificate with which members connect.
    pub cluster_fingerprint: String,
}

/// The path of `remote.conf`, which is where cluster.conf would be.
pub fn conf_path() -> PathBuf {
    let conf = std::env::var_os("CRM_CONFIG").filter(|path| !path.is_empty());
    Path::new(&conf.unwrap_or("/etc/crm/cluster.conf".into())).with_file_name("remote.conf")
}

/// The path of the host's certificate and private key.
pub fn key_path() -> PathBuf {
    conf_path().with_file_name("remote.key")
}

impl Enrollment {
    /// Reads `remote.conf`, if this machine has joined.
    ///
    /// # Errors
    /// The file is unreadable or malformed.
    pub fn load() -> Result<Option<Enrollment>, String> {
        let path = conf_path();
        let text = crm_text::read_optional(&path).map_err(|error| error.to_string());
        let parsed = text.and_then(|text| text.map(|text| Self::parse(text.as_str())).transpose());
        parsed.map_err(|error| format!("{}: {error}", path.display()))
    }

    fn parse(text: &str) -> Result<Enrollment, String> {
        let (mut port, mut fingerprint) = (DEFAULT_PORT, None);
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.split('#').next().unwrap_or_default().trim();
            let at = |error: String| format!("line {number}: {error}");
            match line.split_once(':').map(|(key, value)| (key.trim(), value.trim())) {
                None if line.is_empty() => {}
                Some(("port", value)) => port = parse_port(value).map_err(at)?,
                Some(("cluster_fingerprint", value)) => {
                    fingerprint = Some(parse_fingerprint(value).map_err(at)?);
                }
                _ => return Err(at("expected 'port: N' or 'cluster_fingerprint: HEX'".into())),
            }
        }
        let missing =
            "cluster_fingerprint is missing; join again with 'crm -F cluster join --remote'";
        Ok(Enrollment { port, cluster_fingerprint: fingerprint.ok_or(missing)? })
    }

    /// The content of `remote.conf`.
    pub fn to_text(&self, node: &str, cluster: &str) -> String {
        let Enrollment { port, cluster_fingerprint } = self;
        format!(
            "# This machine is the remote node {node} of the cluster {}.\n\
             port: {port}\ncluster_fingerprint: {cluster_fingerprint}\n",
            cluster.escape_debug()
        )
    }
}

/// Parses a TCP port.
///
/// # Errors
/// It is not between 1 and 65535.
pub fn parse_port(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| format!("'{text}' is not a TCP port (1 to 65535)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_as_written_and_errors_name_their_line() {
        let enrollment = Enrollment { port: 4000, cluster_fingerprint: "ab".repeat(32) };
        let text = enrollment.to_text("r1", "web\nport: 1");
        assert_eq!(Enrollment::parse(&text), Ok(enrollment));
        assert!(Enrollment::parse(&format!("{text}prot: 1")).unwrap_err().starts_with("line 4"));
        assert!(Enrollment::parse("port: 0").unwrap_err().contains("not a TCP port"));
        assert!(Enrollment::parse("").unwrap_err().contains("is missing"));
    }

    #[test]
    fn names_are_resource_ids() {
        assert_eq!(check_name("web-1.example.org"), Ok(()));
        for name in ["", "1st", "a b", "a'b", "../x", "a:0"] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }
}
