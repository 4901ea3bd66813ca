//! The nodes that `cluster start`, `restart`, `enable` and `disable` act on. Others are reached through ssh, as by
//! crmsh, because their daemons need not run.

use crm_client::failure::{Failure, Outcome};
use crm_language::message::Message;
use crm_messaging::config::NodeConf;

use super::power::{listening, local_node, ssh, ssh_failure};
use crate::command::Call;
use crate::conf_file;
use crate::session::Session;

/// The nodes that a command names.
pub struct Targets {
    /// This node is among them.
    pub has_local: bool,
    /// They are all nodes of a cluster of several.
    pub is_whole_cluster: bool,
    others: Vec<NodeConf>,
}

/// Whether a name means this node. That needs no cluster.conf, which a remote node lacks.
pub fn is_local(session: &mut Session, name: &str) -> bool {
    name == "localhost"
        || nix::unistd::gethostname().is_ok_and(|host| host == name)
        || session.access.state(None).is_ok_and(|state| state.local_node == name)
}

impl Targets {
    /// Reads node names and `--all`; without either, it is this node.
    pub fn read(session: &mut Session, call: &Call<'_>) -> Result<Targets, Failure> {
        let (own, names): (Vec<String>, Vec<String>) =
            call.texts().into_iter().partition(|name| is_local(session, name));
        if names.is_empty() {
            return Ok(Targets { has_local: true, is_whole_cluster: false, others: Vec::new() });
        }

        let conf = conf_file::read_nodes()?;
        let means = |name: &String, node: &NodeConf| name == "--all" || *name == node.name;
        if let Some(unknown) =
            names.iter().find(|name| !conf.nodes.iter().any(|node| means(name, node)))
        {
            let text = format!("'{unknown}' is not a node in cluster.conf; nothing was changed");
            return Err(Message::error(text).help(format!("usage: {}", call.command.usage)).into());
        }

        let local = local_node(&conf)?;
        let is_named = |node: &NodeConf| names.iter().any(|name| means(name, node));
        let has_local = !own.is_empty() || is_named(&local);
        let others: Vec<NodeConf> = conf
            .nodes
            .iter()
            .filter(|node| node.id != local.id && is_named(node))
            .cloned()
            .collect();
        let is_whole_cluster =
            has_local && !others.is_empty() && others.len() + 1 == conf.nodes.len();
        Ok(Targets { has_local, is_whole_cluster, others })
    }

    /// Starts the daemons of the other nodes at the same time, unless they run.
    pub fn start_others(mut self, session: &mut Session) -> Outcome {
        if self.others.is_empty() {
            return Ok(());
        }

        let running = listening(&conf_file::read_nodes()?)?;
        for node in self.others.iter().filter(|node| running.contains(&node.name)) {
            session.note(format!("the cluster runs on {} already", node.name));
        }
        self.others.retain(|node| !running.contains(&node.name));

        let command = "crm cluster start";
        self.require_ssh(session, command)?;
        run(session, &self.others, command)
    }

    /// Runs `crm cluster ACTION` on one other node after the other, until it fails on one.
    pub fn run_on_others(&self, session: &mut Session, action: &str) -> Outcome {
        let force = if session.options.force { " -F" } else { "" };
        let yes = if session.options.answer == Some(true) { " -y" } else { "" };
        let command = format!("crm{force}{yes} cluster {action}");

        self.require_ssh(session, &command)?;
        self.others.chunks(1).try_for_each(|node| run(session, node, &command))
    }

    /// Fails unless all other nodes can be reached.
    pub fn require_ssh(&self, session: &Session, command: &str) -> Outcome {
        let unreachable = ssh(session, &Vec::from_iter(&self.others), "crm --version");
        if unreachable.is_empty() {
            return Ok(());
        }

        let help = format!("set up ssh keys, or run '{command}' on each node");
        Err(ssh_failure(&format!("'{command}' was run on no node"), &unreachable).help(help).into())
    }
}

fn run(session: &mut Session, nodes: &[NodeConf], command: &str) -> Outcome {
    let failed = ssh(session, &Vec::from_iter(nodes), command);
    for node in nodes.iter().filter(|node| failed.iter().all(|(name, _)| *name != node.name)) {
        session.note(format!("ran '{command}' on {}", node.name));
    }
    if failed.is_empty() {
        return Ok(());
    }

    let message = ssh_failure(&format!("'{command}' did not succeed on every node"), &failed);
    Err(message.help("fix that, and repeat the command for the remaining nodes").into())
}
