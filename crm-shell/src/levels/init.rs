//! `cluster init`: the two files that make a first node, and its start.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crm_language::message::Message;
use crm_tools::paths;

use crate::command::Call;
use crate::failure::{Failure, Outcome};
use crate::levels::{daemon, join};
use crate::session::Session;

/// Bytes in a new key: as many as corosync-keygen makes, so that Corosync takes it, too ('cluster export').
const KEY_BYTES: usize = 256;

struct Wanted {
    cluster: String,
    node: String,
    address: Option<IpAddr>,
}

fn wanted(call: &Call<'_>) -> Result<Wanted, Failure> {
    let host = nix::unistd::gethostname().map_err(|e| Failure::from(format!("host name: {e}")))?;
    let mut out = Wanted {
        cluster: "cluster".into(),
        node: host.to_string_lossy().into_owned(),
        address: None,
    };
    for (at, word) in call.arguments.iter().enumerate() {
        match word.text.split_once('=') {
            Some(("name", value)) if !value.is_empty() => out.cluster = value.into(),
            Some(("node", value)) if !value.is_empty() => out.node = value.into(),
            Some(("address", value)) => {
                out.address = Some(value.parse().map_err(|_| {
                    Failure::from(
                        Message::error(format!("'{value}' is not an IP address"))
                            .at(call.place(at)),
                    )
                })?);
            }
            _ => return Err(call.usage()),
        }
    }
    let plain = |t: &str| t.chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
    if !plain(&out.cluster) || !plain(&out.node) {
        return Err("Invalid name: expected letters, digits, '.', '-' and '_'".into());
    }
    Ok(out)
}

/// The first address of this machine that others can reach.
fn own_address() -> Option<IpAddr> {
    let all = nix::ifaddrs::getifaddrs().ok()?;
    let addresses = all.filter_map(|i| {
        let storage = i.address?;
        let v4 = storage.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
        v4.or_else(|| storage.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
    });
    let mut usable: Vec<IpAddr> =
        addresses.filter(|a| !a.is_loopback() && !link_local(a)).collect();
    usable.sort_by_key(IpAddr::is_ipv6);
    usable.first().copied()
}

fn link_local(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(a) => a.is_link_local(),
        IpAddr::V6(a) => a.is_unicast_link_local(),
    }
}

pub(super) fn make(path: &Path, mode: u32, content: &[u8]) -> Outcome {
    let wrong = |e: std::io::Error| Failure::from(format!("{}: {e}", path.display()));
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).map_err(wrong)?;
    }
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(mode).open(path).map_err(wrong)?;
    file.write_all(content).and_then(|()| file.sync_all()).map_err(wrong)
}

/// Bytes that nobody can guess.
pub(super) fn random<const N: usize>() -> Result<[u8; N], Failure> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")
        .and_then(|mut f| f.read_exact(&mut bytes))
        .map_err(|e| Failure::from(format!("/dev/urandom: {e}")))?;
    Ok(bytes)
}

/// Makes a new key of a cluster.
pub(super) fn make_key(path: &Path) -> Outcome {
    make(path, 0o600, &random::<KEY_BYTES>()?)
}

/// Refuses on a machine that has a cluster already.
pub(super) fn belongs_to_none() -> Outcome {
    for file in [paths::cluster_conf(), paths::authkey()] {
        if file.exists() {
            return Err(Message::error(format!(
                "{} already exists; nothing was changed",
                file.display()
            ))
            .help("this node belongs to a cluster; move the file away first")
            .into());
        }
    }
    Ok(())
}

/// `cluster init [name=NAME] [node=NAME] [address=IP]`
pub fn init(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = wanted(call)?;
    let (config, key_file) = (paths::cluster_conf(), paths::authkey());
    belongs_to_none()?;
    let address = wanted.address.or_else(own_address).ok_or_else(|| {
        Failure::from("this machine has no address that others can reach; say address=IP")
    })?;
    let text = format!(
        "totem {{\n    version: 2\n    cluster_name: {}\n}}\n\nnodelist {{\n    node {{\n        \
         ring0_addr: {address}\n        name: {}\n        nodeid: 1\n    }}\n}}\n\nquorum {{\n    \
         provider: corosync_votequorum\n    \
         # Of two nodes one is enough; ignored with more.\n    two_node: 1\n}}\n",
        wanted.cluster, wanted.node
    );
    make_key(&key_file)?;
    make(&config, 0o644, text.as_bytes())?;
    session.note(format!("wrote {} and {}", config.display(), key_file.display()));
    daemon::start_here(session)?;
    daemon::start_at_boot(session);
    let token = join::make_token()?;
    session.note(format!(
        "{} is the first node of the cluster {}. On each other machine ('crm cluster token' here makes more \
         tokens, each is good once):\n  crm cluster join {address} --token {token}",
        wanted.node, wanted.cluster
    ));
    Ok(())
}
