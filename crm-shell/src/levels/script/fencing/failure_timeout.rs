//! Raises the failure timeout for platforms whose machines pause.

use std::time::Duration;

use crm_api::proto::{FileQuery, ReloadRequest, StateReply};
use crm_client::failure::{Failure, Outcome};
use crm_client::{paths, reload};
use crm_language::message::Message;
use crm_messaging::config::{ClusterConf, Editor, EngineKind};
use crm_stacks::fencing::Platform;

use crate::conf_file;
use crate::levels::cluster::remote;
use crate::session::Session;

/// What is to be done about it.
pub(super) enum FailureTimeout {
    Sufficient,
    Raise(Duration),
    /// It is too short, but the administrator has chosen it, or the nodes' files differ.
    Advise(Duration),
}

impl FailureTimeout {
    pub fn examine(
        session: &mut Session,
        state: &StateReply,
        conf: &ClusterConf,
        platform: &Platform,
    ) -> Result<FailureTimeout, Failure> {
        let Some(wanted) = platform.failure_timeout().filter(|wanted| in_force(state) < *wanted)
        else {
            return Ok(FailureTimeout::Sufficient);
        };

        let copies = session.access.read_file(&FileQuery::default())?;
        let are_equal = copies.windows(2).all(|pair| reload::agree(&pair[0], &pair[1]));
        let is_default = conf.totem.token.is_none() && conf.totem.profile.is_none();
        if are_equal && is_default && conf.engine != EngineKind::Corosync {
            return Ok(FailureTimeout::Raise(wanted));
        }
        Ok(FailureTimeout::Advise(wanted))
    }

    /// Its line in the plan.
    pub fn step(&self) -> Option<String> {
        let FailureTimeout::Raise(wanted) = self else { return None };
        Some(format!(
            "raise the failure timeout to {} s, for snapshots and migrations",
            wanted.as_secs()
        ))
    }

    pub fn warn(&self, session: &mut Session) {
        if let FailureTimeout::Advise(wanted) = self {
            let text = "the failure timeout is left as it is, so a snapshot or a migration may get a node fenced";
            session.printer.say(&Message::warning(text).help(advice(*wanted)));
        }
    }

    /// Writes cluster.conf on all nodes, and reloads it.
    pub fn apply(&self, session: &mut Session) -> Outcome {
        let FailureTimeout::Raise(wanted) = *self else { return Ok(()) };
        let text = conf_file::read_config()?;
        let mut editor = Editor::new(&text);
        editor
            .add("totem.token", &wanted.as_millis().to_string(), None)
            .map_err(|_| "cluster.conf has several sections 'totem'")?;

        conf_file::write(
            session,
            &editor.apply(),
            &format!("totem.token is {} now", wanted.as_millis()),
        )?;
        remote::give(session, paths::cluster_conf().display().to_string(), Vec::new())?;
        let nodes = session.access.reload(&ReloadRequest::default())?;

        match nodes.iter().find(|node| !node.trouble.is_empty()) {
            Some(node) => {
                let text = format!("{} has not reloaded cluster.conf: {}", node.node, node.trouble);
                Err(Message::error(text).help(advice(wanted)).into())
            }
            None => Ok(()),
        }
    }
}

fn in_force(state: &StateReply) -> Duration {
    Duration::from_millis(state.ring.as_ref().map_or(0, |ring| ring.failure_timeout_ms))
}

fn advice(wanted: Duration) -> String {
    format!("set totem.token to {} on all nodes, and run 'crm corosync reload'", wanted.as_millis())
}
