//! What this machine's files say of its cluster. A repeated `cluster init` or `join` compares its arguments with that.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;

use crm_client::failure::{Failure, Outcome};
use crm_client::paths;
use crm_language::message::Message;
use crm_messaging::config::{AuthKey, ClusterConf, NodeConf, local_addresses, recall_local};
use serde_json::json;

use crate::conf_file;
use crate::session::Session;

/// How a machine becomes free for another cluster.
pub(super) const LEAVE: &str = "to leave that cluster, run 'crm cluster remove NODE' on another member, or 'crm cluster stop' \
    on its last one; then move /etc/crm and /var/lib/crm away";

/// The host name and the addresses of this machine.
pub(super) fn this_machine() -> Result<(String, BTreeSet<IpAddr>), Failure> {
    let host = nix::unistd::gethostname().map_err(|error| format!("host name: {error}"))?;
    let addresses = local_addresses().map_err(|error| format!("network interfaces: {error}"))?;
    Ok((host.to_string_lossy().into_owned(), addresses))
}

/// This machine as a member of a cluster.
pub(super) struct Membership {
    pub conf: ClusterConf,
    pub node: NodeConf,
    pub key: AuthKey,
}

impl Membership {
    /// None without a cluster.conf.
    pub(super) fn read() -> Result<Option<Membership>, Failure> {
        if !paths::cluster_conf().exists() {
            return Ok(None);
        }
        let conf = conf_file::read_nodes()?;
        let (host, addresses) = this_machine()?;
        let node = recall_local(&conf, &host, &addresses, &paths::state())
            .map_err(|_| removed(&conf))?
            .clone();
        let key = AuthKey::load(&paths::authkey()).map_err(|error| error.to_string())?;
        Ok(Some(Membership { conf, node, key }))
    }

    /// Fails if a setting was given, and is not the one in force.
    pub(super) fn require<T: PartialEq + Display>(
        &self,
        setting: &str,
        wanted: Option<T>,
        actual: T,
        help: &str,
    ) -> Outcome {
        let Some(wanted) = wanted.filter(|wanted| *wanted != actual) else { return Ok(()) };
        let text = format!(
            "this machine is in the cluster {} already, and its {setting} is {actual}, not {wanted}; nothing was changed",
            self.conf.totem.cluster_name
        );
        Err(Message::error(text).help(help).into())
    }

    /// Fails unless this node has the name and the addresses that were given.
    pub(super) fn require_node(&self, name: Option<&str>, addresses: &[String]) -> Outcome {
        self.require("node name", name, &self.node.name, "'crm node rename' changes it")?;
        let normal =
            |text: &String| text.parse::<IpAddr>().map_or(text.clone(), |it| it.to_string());
        let own: Vec<String> = self.node.used_addresses().iter().map(normal).collect();
        let foreign = addresses.iter().map(normal).find(|address| !own.contains(address));
        self.require("address", foreign, own.join(","), "'crm cluster address' changes it")
    }

    /// Reports that there is nothing to do. A daemon that was stopped stays so.
    pub(super) fn report_unchanged(&self, session: &mut Session) -> Outcome {
        session.note(format!(
            "{} is a node of the cluster {} already; nothing was changed",
            self.node.name, self.conf.totem.cluster_name
        ));
        if session.access.state(None).is_err() {
            session.warn("the cluster is not running on this node; 'crm cluster start' starts it");
        }
        self.print_json(session, false)
    }

    fn print_json(&self, session: &mut Session, changed: bool) -> Outcome {
        if !session.printer.json {
            return Ok(());
        }
        let running = session.access.state(None).is_ok();
        session.printer.print_json(&json!({
            "changed": changed, "cluster": self.conf.totem.cluster_name, "node": self.node.name,
            "addresses": self.node.used_addresses(), "running": running,
        }))
    }
}

/// The error of a machine that has the files of a cluster, but is not in its node list.
pub(super) fn removed(conf: &ClusterConf) -> Failure {
    let text = format!(
        "this machine has the files of the cluster {}, but is not one of its nodes; nothing was changed",
        conf.totem.cluster_name
    );
    Message::error(text).help("if it was removed, move /etc/crm and /var/lib/crm away").into()
}

/// The result for programs, after this machine has become a member.
pub(super) fn report_new(session: &mut Session) -> Outcome {
    match session.printer.json {
        true => Membership::read()?.map_or(Ok(()), |own| own.print_json(session, true)),
        false => Ok(()),
    }
}
