//! What the nodes of the demo have on their disks.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The configuration that the demo feeds to `crm configure`.
pub(super) const WEB_CRM: &str = include_str!("../../../../docs/examples/web.crm");

const WEBSERVER: &str = include_str!("files/webserver");
const NGINX: &str = include_str!("files/nginx.conf");
const FENCE_AGENT: &str = include_str!("files/fence_demo");

/// Path, mode and content of every file that the demo adds to a node.
pub(super) fn of_node(name: &str, switch: SocketAddr) -> Vec<(PathBuf, u32, Vec<u8>)> {
    let file = |path: &str, mode, text: &[u8]| (PathBuf::from(path), mode, text.to_vec());
    let agent = FENCE_AGENT.replace("@SWITCH@", &switch.to_string());
    vec![
        file("/etc/init.d/webserver", 0o755, WEBSERVER.as_bytes()),
        file("/etc/webserver.conf", 0o644, NGINX.as_bytes()),
        file("/usr/sbin/fence_demo", 0o755, agent.as_bytes()),
        file("/srv/web/index.html", 0o644, format!("served by {name}\n").as_bytes()),
        file("/var/log/nginx/.keep", 0o644, b""),
    ]
}

/// True where the machine has an nginx for the nodes to use.
pub(super) fn has_nginx() -> bool {
    ["/usr/sbin/nginx", "/usr/bin/nginx"].iter().any(|p| Path::new(p).exists())
}
