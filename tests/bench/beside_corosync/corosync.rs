//! Corosync's nodes: the daemon, and a client by its own library in front of it.

use std::path::Path;
use std::process::Command;

use crm_bench::peers::{Host, Lab};

use super::node::{NODES, Node};

const CLIENT: &str = include_str!("cpg.c");
/// `$1` is the client, and `$2` the number of nodes.
const NODE: &str = "corosync -f > /dev/null 2>&1 &\necho $!\nexec \"$1\" \"$2\"";

/// Builds the client, or says why that is not possible.
pub fn prepare(dir: &Path) -> Result<(), String> {
    let found = Command::new("corosync").arg("-v").output();
    found.map_err(|error| format!("it cannot be run: {error}"))?;
    let source = dir.join("cpg.c");
    std::fs::write(&source, CLIENT).map_err(|error| error.to_string())?;
    let built = Command::new("cc")
        .args(["-O2", "-o"])
        .args([&dir.join("cpg"), &source])
        .arg("-l:libcpg.so.4")
        .status()
        .map_err(|error| format!("cc cannot be run: {error}"))?;
    if built.success() { Ok(()) } else { Err("its client cannot be built".into()) }
}

pub fn start(lab: &Lab, dir: &Path) -> Vec<Node> {
    let mut conf = String::from(
        "totem {\nversion: 2\ncluster_name: bench\ntransport: knet\ncrypto_cipher: aes256\n\
         crypto_hash: sha256\n}\nquorum {\nprovider: corosync_votequorum\n}\n\
         logging {\nto_syslog: no\nto_stderr: no\n}\nnodelist {\n",
    );
    for (id, Host { name, address, .. }) in (1..).zip(&lab.hosts) {
        conf += &format!("node {{\nname: {name}\nnodeid: {id}\nring0_addr: {address}\n}}\n");
    }
    conf += "}\n";
    let start = |host: &Host| {
        std::fs::write(host.root.join("etc/corosync/corosync.conf"), &conf).unwrap();
        std::fs::write(host.root.join("etc/corosync/authkey"), [7; 256]).unwrap();
        Node::start(host, host.command(NODE).arg(dir.join("cpg")).arg(NODES.to_string()))
    };
    lab.hosts.iter().map(start).collect()
}
