//! Writes changes of the running cluster's node list to cluster.conf, in a way that survives a crash.
//!
//! Every node list has an ID, which grows with each change. A new list is *in force* once the ring has adopted it for
//! counting votes. cluster.conf must not have the list before then, so a change takes two steps:
//!
//! 1. [`prepare`] writes the future cluster.conf to the *pending file*, `cluster.conf.next` in the state directory.
//! 2. [`finish`] copies the pending file to cluster.conf when the ring reports that the list is in force.
//!
//! Between the steps, the members *agree* to the list in the ring, which stores that on disk.
//!
//! If the daemon dies between the steps, the next one calls [`recover`], which consults the ring's stored state.
//!
//! cluster.conf may be managed by an external tool, as when it is a link to corosync.conf. Such a tool does not write
//! the list's ID, so the ID is also recorded in the state directory; see [`list_record`].

use std::path::{Path, PathBuf};

use crm_messaging::config::{ClusterConf, EngineKind, list_record};
use crm_messaging::engine::{Nodes, has_agreed_to, list_in_force_on_disk};
use crmd_core::controller::Listing;
use crmd_core::files;
use crmd_core::nodelist::{Recovery, recovery, with_listing};

/// The permissions of the pending file.
const PENDING_FILE_MODE: u32 = 0o644;

/// A node list that is in the pending file, and can be passed to the ring.
#[derive(Debug)]
pub struct Prepared {
    /// The future content of cluster.conf.
    pub conf: ClusterConf,
    /// Its nodes with resolved addresses, for the ring.
    pub nodes: Nodes,
}

/// Reads cluster.conf. If an external tool has written it without the ID of its node list, adds the recorded ID.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn load(conf_path: &Path, state_dir: &Path) -> Result<ClusterConf, String> {
    let conf = read_conf(conf_path)?;
    Ok(list_record::numbered(conf, state_dir))
}

/// The first step of a change: writes the pending file, which is cluster.conf with the new node list. Resolves host
/// names, so it may block.
///
/// # Errors
/// A file cannot be read or written, or the list is unusable. cluster.conf is unchanged.
pub fn prepare(conf_path: &Path, state_dir: &Path, list: &Listing) -> Result<Prepared, String> {
    let current = read_conf(conf_path)?;
    let conf = with_listing(&current, list)?;
    let nodes = Nodes::new(&conf).map_err(|error| error.to_string())?;

    let pending_path = pending_path(state_dir);
    crm_text::atomic::put(&pending_path, conf.text().as_bytes(), PENDING_FILE_MODE)
        .map_err(|error| file_error(&pending_path, error))?;
    Ok(Prepared { conf, nodes })
}

/// The second step, once the list is in force: copies the pending file to cluster.conf, and removes it. A cluster.conf
/// that an external tool manages is left alone if it already has these nodes.
///
/// # Errors
/// A file cannot be read or written. The next start of the daemon tries again.
pub fn finish(conf_path: &Path, state_dir: &Path) -> Result<(), String> {
    let pending_path = pending_path(state_dir);
    let pending_text =
        std::fs::read(&pending_path).map_err(|error| file_error(&pending_path, error))?;
    let pending = ClusterConf::from_bytes("cluster.conf", &pending_text)?;

    // Record the ID first, so that `load` recognizes a tool's file that has the same nodes.
    list_record::store(&pending, state_dir)?;
    let has_new_list = load(conf_path, state_dir).is_ok_and(|current| current.list == pending.list);
    let is_updated_by_tool = has_new_list && crate::adopt::is_from_tool(conf_path, state_dir);

    if !is_updated_by_tool {
        let is_private = false;
        crm_text::atomic::replace(conf_path, &pending_text, is_private)
            .map_err(|error| file_error(conf_path, error))?;
    }

    std::fs::remove_file(&pending_path).map_err(|error| file_error(&pending_path, error))
}

/// Handles a pending file that an earlier daemon has left behind. Called at startup.
///
/// - If its list is in force, the change is finished.
/// - If this node has agreed to the list, but it is not in force yet, the file stays and its content is returned.
/// - Otherwise the file is removed.
///
/// # Errors
/// A file cannot be written or removed.
pub fn recover(conf_path: &Path, state_dir: &Path) -> Result<Option<ClusterConf>, String> {
    let pending_path = pending_path(state_dir);
    if !pending_path.exists() {
        return Ok(None);
    }

    let pending = read_if_valid(&pending_path);
    let current = read_if_valid(conf_path);
    let (Some(pending), Some(current)) = (pending, current) else {
        discard(&pending_path)?;
        return Ok(None);
    };

    // On Corosync, the pending file itself is this node's agreement.
    let has_agreed =
        current.engine == EngineKind::Corosync || has_agreed_to(state_dir, pending.list);
    let list_in_force = list_in_force_on_disk(state_dir);

    match recovery(current.list, pending.list, list_in_force, has_agreed) {
        Recovery::Continue => return Ok(Some(pending)),
        Recovery::Finish => finish(conf_path, state_dir)?,
        Recovery::Discard => discard(&pending_path)?,
    }
    Ok(None)
}

fn pending_path(state_dir: &Path) -> PathBuf {
    state_dir.join("cluster.conf.next")
}

fn discard(pending_path: &Path) -> Result<(), String> {
    std::fs::remove_file(pending_path).map_err(|error| error.to_string())
}

/// Reads cluster.conf as it is written, without the recorded ID of its node list.
fn read_conf(conf_path: &Path) -> Result<ClusterConf, String> {
    let content = files::read_own(conf_path)?.content;
    ClusterConf::from_bytes(&conf_path.display().to_string(), &content)
}

/// Reads cluster.conf or the pending file. Returns `None` if it is unreadable or invalid.
fn read_if_valid(path: &Path) -> Option<ClusterConf> {
    let content = std::fs::read(path).ok()?;
    ClusterConf::from_bytes("cluster.conf", &content).ok()
}

fn file_error(path: &Path, error: impl std::fmt::Display) -> String {
    format!("{}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_messaging::config::NodeConf;
    use crm_messaging::group::{ListId, NodeId};

    const TEXT: &str = "# ours\nnodelist {\n  node {\n    name: a\n    nodeid: 1\n    ring0_addr: 10.0.0.1\n  }\n}\n";

    fn node(id: u32) -> NodeConf {
        let addresses = vec![format!("10.0.0.{id}")];
        let name = if id == 1 { "a".into() } else { format!("n{id}") };
        NodeConf { id: NodeId(id), name, addresses, votes: 1 }
    }

    #[test]
    fn the_file_of_a_tool_needs_no_number() {
        let directory = tempfile::tempdir().unwrap();
        let state = directory.path();
        let config = state.join("cluster.conf");
        std::os::unix::fs::symlink("corosync.conf", &config).unwrap();
        std::fs::write(&config, TEXT).unwrap();

        let list = ListId { ring: 7, step: 1 };
        let listing = Listing { id: list, nodes: vec![node(1)], ..Listing::default() };
        let electorates = state.join("electorates");
        std::fs::write(&electorates, "electorates 1\nin-force 7.1.1 1 0 0 1:1 7.1\n").unwrap();
        prepare(&config, state, &listing).unwrap();
        finish(&config, state).unwrap();
        assert_eq!(std::fs::read_to_string(&config).unwrap(), TEXT);
        assert_eq!(load(&config, state).unwrap().list, list);

        std::fs::write(&config, TEXT.replace("10.0.0.1", "10.0.0.9")).unwrap();
        assert_eq!(load(&config, state).unwrap().list, ListId::default(), "another list");

        std::fs::write(&config, TEXT).unwrap();
        std::fs::remove_file(electorates).unwrap();
        assert_eq!(load(&config, state).unwrap().list, ListId::default(), "founded anew");
    }

    #[test]
    fn a_daemon_that_died_in_between_leaves_the_file_that_counts() {
        let directory = tempfile::tempdir().unwrap();
        let (config, state) = (directory.path().join("cluster.conf"), directory.path().join("s"));
        std::fs::create_dir(&state).unwrap();
        std::fs::write(&config, TEXT).unwrap();
        let read = || std::fs::read_to_string(&config).unwrap();
        let list = ListId { ring: 7, step: 1 };
        let listing = Listing { id: list, nodes: vec![node(1), node(2)], ..Listing::default() };
        let prepared = prepare(&config, &state, &listing).unwrap();
        assert_eq!((prepared.nodes.peers.len(), read()), (2, TEXT.to_string()));
        // Nobody has agreed.
        assert_eq!(recover(&config, &state), Ok(None));
        assert!(read() == TEXT && !pending_path(&state).exists());
        // All have.
        prepare(&config, &state, &listing).unwrap();
        let known = |how| format!("electorates 1\n{how} 7.1.1 2 0 1 1:1,2:1 7.1\n");
        std::fs::write(state.join("electorates"), known("chosen")).unwrap();
        assert_eq!(recover(&config, &state).unwrap().map(|conf| conf.list), Some(list));
        assert_eq!(read(), TEXT, "it does not count yet");
        std::fs::write(state.join("electorates"), known("in-force")).unwrap();
        assert_eq!(recover(&config, &state), Ok(None));
        assert!(read().starts_with("# ours\n") && read().contains("change: 7.1\n"), "{}", read());
        assert_eq!(recover(&config, &state), Ok(None));
    }
}
