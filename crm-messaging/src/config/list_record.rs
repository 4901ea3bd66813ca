//! The node's own record of the node list in force and its number. A tool that writes cluster.conf knows no such number.

use std::path::Path;

use super::{ClusterConf, with_nodes};
use crate::engine::list_in_force_on_disk;
use crate::group::ListId;

/// In the state directory. It has the syntax of cluster.conf.
const FILE: &str = "node-list";

/// Records a list that is in force.
///
/// # Errors
/// The file cannot be written.
pub fn store(conf: &ClusterConf, state: &Path) -> Result<(), String> {
    if conf.list == ListId::default() {
        return Ok(());
    }
    let path = state.join(FILE);
    crm_text::atomic::put(&path, conf.text().as_bytes(), 0o600)
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// The record is void without the ring's electorate, which is deleted to found the cluster anew.
fn load(state: &Path) -> Option<ClusterConf> {
    let record = ClusterConf::load(&state.join(FILE)).ok()?;
    (record.list <= list_in_force_on_disk(state)).then_some(record)
}

/// The number of the recorded list.
pub fn number(state: &Path) -> ListId {
    load(state).map(|record| record.list).unwrap_or_default()
}

/// The configuration with the recorded number, if it has the recorded nodes and names.
pub fn numbered(conf: ClusterConf, state: &Path) -> ClusterConf {
    let applies = |record: &ClusterConf| {
        record.list > conf.list
            && record.nodes == conf.nodes
            && record.totem.cluster_name == conf.totem.cluster_name
            && record.totem.first_name() == conf.totem.first_name()
    };
    let Some(record) = load(state).filter(applies) else { return conf };

    let text = with_nodes(conf.text(), &conf.nodes, record.list).ok();
    text.and_then(|text| ClusterConf::parse(conf.path(), &text).ok()).unwrap_or(conf)
}
