//! Reads the `cluster.conf` of this node.

use crm_messaging::config::ClusterConf;

use crate::failure::Failure;
use crate::paths;

/// The text of cluster.conf.
///
/// # Errors
/// It cannot be read.
pub fn read_config() -> Result<String, Failure> {
    let path = paths::cluster_conf();
    if paths::is_remote_node() && !path.exists() {
        return Err("a remote node has no cluster.conf: run this command on a member".into());
    }
    crate::files::read_cluster_conf(&path)
        .map_err(|e| format!("could not open {}: {e}", path.display()).into())
}

/// The node list of cluster.conf and its text.
pub fn read_nodes() -> Result<ClusterConf, Failure> {
    let name = paths::cluster_conf().display().to_string();
    ClusterConf::parse(&name, &read_config()?).map_err(|wrong| wrong.to_string().into())
}
