//! cluster.conf follows the node list of the running cluster.
//!
//! A list that was ordered is first written beside the state (`cluster.conf.next`). It takes the place
//! of the file only when the ring says that it counts. If the daemon dies in between, the next one
//! finds out from the ring's own state whether it does.

use std::path::{Path, PathBuf};

use crm_messaging::config::{ClusterConf, EngineKind, list_record};
use crm_messaging::engine::{Nodes, has_agreed_to, list_that_counts};
use crmd_core::controller::Listing;
use crmd_core::files;
use crmd_core::nodelist::{Recovery, recovery, with_listing};

/// A list that is ready for the ring.
#[derive(Debug)]
pub struct Prepared {
    /// What cluster.conf will say.
    pub conf: ClusterConf,
    /// The same for the ring.
    pub nodes: Nodes,
}

fn next(state: &Path) -> PathBuf {
    state.join("cluster.conf.next")
}

/// Puts a node list into the text of cluster.conf and stores that beside the state. Resolves names.
///
/// # Errors
/// In words; cluster.conf is as it was.
pub fn prepare(config: &Path, state: &Path, list: &Listing) -> Result<Prepared, String> {
    let shown = config.display().to_string();
    let present = ClusterConf::from_bytes(&shown, &files::read_own(config)?.content)?;
    let conf = with_listing(&present, list)?;
    let nodes = Nodes::new(&conf).map_err(|e| e.to_string())?;
    let next = next(state);
    crm_text::atomic::put(&next, conf.text().as_bytes(), 0o644)
        .map_err(|e| format!("{}: {e}", next.display()))?;
    Ok(Prepared { conf, nodes })
}

/// cluster.conf, with the number of its node list also if a tool has written the file without one.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn load(config: &Path, state: &Path) -> Result<ClusterConf, String> {
    let content = files::read_own(config)?.content;
    let conf = ClusterConf::from_bytes(&config.display().to_string(), &content)?;
    Ok(list_record::numbered(conf, state))
}

/// The list counts: it is that of cluster.conf now. A tool's file that has these nodes stays as it is.
///
/// # Errors
/// In words. The next start tries again.
pub fn finish(config: &Path, state: &Path) -> Result<(), String> {
    let next = next(state);
    let text = std::fs::read(&next).map_err(|e| format!("{}: {e}", next.display()))?;
    let wanted = ClusterConf::from_bytes("cluster.conf", &text)?;
    list_record::store(&wanted, state)?;

    let is_current = load(config, state).is_ok_and(|present| present.list == wanted.list);
    if !(is_current && crate::adopt::is_from_tool(config, state)) {
        crm_text::atomic::replace(config, &text, false)
            .map_err(|e| format!("{}: {e}", config.display()))?;
    }
    std::fs::remove_file(&next).map_err(|e| format!("{}: {e}", next.display()))
}

/// At a start: finishes what an earlier daemon has begun, if it counts by now. Gives the list that this
/// node has agreed to and that does not count yet.
///
/// # Errors
/// In words: a file cannot be written.
pub fn recover(config: &Path, state: &Path) -> Result<Option<ClusterConf>, String> {
    let read = |path: &Path| {
        let bytes = std::fs::read(path).ok()?;
        ClusterConf::from_bytes("cluster.conf", &bytes).ok()
    };
    if !next(state).exists() {
        return Ok(None);
    }
    if let (Some(wanted), Some(present)) = (read(&next(state)), read(config)) {
        // On Corosync the prepared file itself is this node's agreement.
        let agreed = present.engine == EngineKind::Corosync || has_agreed_to(state, wanted.list);
        match recovery(present.list, wanted.list, list_that_counts(state), agreed) {
            Recovery::Finish => return finish(config, state).map(|()| None),
            Recovery::Continue => return Ok(Some(wanted)),
            Recovery::Discard => {}
        }
    }
    std::fs::remove_file(next(state)).map_err(|e| e.to_string())?;
    Ok(None)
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
        assert!(read() == TEXT && !next(&state).exists());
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
