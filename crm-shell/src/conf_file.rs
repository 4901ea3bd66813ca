//! `cluster.conf` of this node: reading it, changing it, and giving it to the running cluster.

pub mod on_corosync;

use std::time::{Duration, Instant};

use crm_api::proto::{FileCopy, FileQuery};
pub use crm_client::cluster_conf::{read_config, read_nodes};
use crm_client::paths;
use crm_language::message::Message;
use crm_messaging::config::without;
use crm_messaging::config::{ClusterConf, NodeConf, list_record, syntax, with_nodes};

use crate::session::{Failure, Outcome, Session};

/// A cluster.conf without the number of its node list. Nodes that have the number and not the state that belongs to it
/// wait for somebody who has: in a new cluster that is nobody.
pub(crate) fn of_new_cluster(text: &str) -> String {
    without(text, |entry| entry.path == "nodelist.change")
}

/// Why the daemon could not read a file.
fn fault(name: &str, text: &str) -> Option<String> {
    let wrong = ClusterConf::parse(name, text).err()?.to_string();
    Some(wrong.strip_prefix("error: ").unwrap_or(&wrong).to_string())
}

/// Whether a file that the daemon cannot read only lacks something yet, as it did `before`.
fn may_be_completed(name: &str, before: Option<String>, text: &str) -> bool {
    syntax::parse(text).is_ok() && before.is_none_or(|before| fault(name, &before).is_some())
}

/// What is left to do when the file of this node has changed.
pub const AFTER: &str = "'crm corosync push' copies cluster.conf to the other nodes; 'crm corosync \
     reload' then applies it and reports what needs a restart";

/// The same where nodes were added or taken away.
pub const RESTART: &str = "copy cluster.conf to all nodes and restart the cluster on each";

/// Writes cluster.conf and says what is left to do (`after`). What the daemon could not read is not
/// written. Only a file that lacks something, and did before, may be completed step by step; it is no
/// file for other nodes yet.
pub fn write(session: &mut Session, text: &str, after: &str) -> Outcome {
    let path = paths::cluster_conf();
    let name = path.display().to_string();
    let wrong = fault(&name, text);
    let before = read_config().ok();
    if let Some(wrong) = wrong.as_ref().filter(|_| !may_be_completed(&name, before, text)) {
        return Err(Message::error(format!("not written: {wrong}"))
            .help("'corosync edit' opens the file")
            .into());
    }
    crm_client::files::encode_edited(&path, text)
        .and_then(|bytes| crm_client::files::replace(&path, &bytes, false))
        .map_err(|e| Failure::from(format!("could not open {}: {e}", path.display())))?;
    match wrong {
        Some(wrong) => session.warn(format!("written, but not complete yet: {wrong}")),
        None => session.note(after),
    }
    Ok(())
}

/// Gives the running cluster another node list; while it is stopped, cluster.conf alone.
pub fn set_nodes(session: &mut Session, conf: &ClusterConf, nodes: &[NodeConf]) -> Outcome {
    let text = with_nodes(conf.text(), nodes, conf.list)?;
    if let Ok(state) = session.access.state(None)
        && crate::setup::founding::applies(&state, &session.access.cib()?, nodes)
    {
        return crate::setup::founding::restart_with(session, &state, &text);
    }
    take(session, &text)
}

/// Lets the running cluster take the nodes and the name of this cluster.conf; while it is stopped, the file
/// is written here.
pub fn take(session: &mut Session, text: &str) -> Outcome {
    if session.access.is_live() && session.access.state(None).is_ok() {
        return change(session, text).map(drop);
    }
    write(session, text, RESTART)
}

/// How long the daemon of this node may take to write cluster.conf after the coordinator has.
const WRITTEN_WITHIN: Duration = Duration::from_secs(10);

/// Gives the running cluster the nodes and the name of this cluster.conf, and waits until the file of this node
/// has them, too: the next command begins with it. Whether anything has changed.
pub fn change(session: &mut Session, text: &str) -> Result<bool, Failure> {
    let own_list = || read_nodes().map(|conf| conf.list.max(list_record::number(&paths::state())));
    let before = own_list()?;
    crm_client::reload::submit_nodes(session.access.as_mut(), text)?;

    let copies = session.access.read_file(&FileQuery::default())?;
    let list = |copy: &FileCopy| ClusterConf::from_bytes("", &copy.content).ok().map(|c| c.list);
    let newest = copies.iter().filter_map(list).max().unwrap_or_default();
    let end = Instant::now() + WRITTEN_WITHIN;
    while own_list()? < newest && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(newest.max(own_list()?) > before)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "totem {\n  token: 1000\n}\nnodelist {\n  node {\n    ring0_addr: 10.0.0.1\n    name: n1\n  }\n  node {\n    ring0_addr: 10.0.0.2\n    name: n2\n  }\n}\n";

    #[test]
    fn a_node_list_loses_its_number_and_nothing_else() {
        let text = "nodelist {\n  node {\n    name: change\n  }\n  change: 2.2\n}\n";
        assert_eq!(of_new_cluster(text), text.replace("  change: 2.2\n", ""));
    }

    #[test]
    fn a_broken_file_is_not_changed_and_an_incomplete_one_is() {
        let may = |before: &str, text: &str| may_be_completed("x", Some(before.into()), text);
        let broken = "totem {\n  version 2\n}\n";
        let wrong = fault("x", broken).unwrap();
        assert!(wrong.contains('2') && !may(broken, broken), "{wrong}");
        let begun = "totem {\n  version: 2\n}\n";
        assert!(fault("x", begun).is_some() && may(begun, begun) && !may(TEXT, begun));
        assert!(fault("x", TEXT).is_none(), "{:?}", fault("x", TEXT));
    }
}
