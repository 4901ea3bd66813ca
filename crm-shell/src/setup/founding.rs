//! Keeps setup scripts working that expect `cluster init` to only write files, as it did at first.
//!
//! Such a script runs `corosync add-node` for each other node, copies the files, and starts the daemons, possibly in
//! the foreground. By then `init` has started a daemon, which would refuse a node list that costs it quorum, and which
//! holds the lock. A first node without resources has nothing to lose, so its daemon is restarted or replaced instead.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_client::access::{LiveAccess, socket_path};
use crm_client::failure::Outcome;
use crm_client::paths;
use crm_core::cib::Element;
use crm_language::agents::Installed;
use crm_messaging::config::NodeConf;

use crate::session::{Options, Session};
use crate::{conf_file, daemon};

/// A daemon without resources stops at once; this only bounds the wait.
const STOP_WITHIN: Duration = Duration::from_secs(60);

/// Whether the daemon is the one that `init` has started, has never heard from another node, and has no resources.
fn is_unused(state: &StateReply, cib: &Element) -> bool {
    let is_provisional = std::fs::read_to_string(marker()).is_ok_and(|it| it == state.incarnation);
    let mut peers = state.ring.iter().flat_map(|ring| &ring.peers);
    let has_resources =
        cib.at(&["configuration", "resources"]).is_some_and(|all| all.children().next().is_some());
    is_provisional && peers.all(|peer| peer.silent_ms.is_none()) && !has_resources
}

/// Whether `nodes` adds a third or later node to an unused cluster.
pub(crate) fn applies(state: &StateReply, cib: &Element, nodes: &[NodeConf]) -> bool {
    let only_adds = nodes.len() > state.members.len()
        && state.members.iter().all(|member| nodes.iter().any(|node| node.name == member.name));
    nodes.len() > 2 && only_adds && is_unused(state, cib)
}

/// Makes `text` the initial cluster.conf of the cluster, and restarts the daemon with it.
pub(crate) fn restart_with(session: &mut Session, state: &StateReply, text: &str) -> Outcome {
    conf_file::write(
        session,
        &conf_file::of_new_cluster(text),
        "the cluster has no quorum until a majority of its nodes runs: copy cluster.conf and the key to the other \
         nodes, and run 'crm cluster start' there",
    )?;
    // The recorded voters are those of the shorter list, under which this node would keep quorum alone.
    let voters = paths::state().join("electorates");
    if let Err(error) = std::fs::remove_file(&voters)
        && error.kind() != ErrorKind::NotFound
    {
        return Err(format!("cannot remove {}: {error}", voters.display()).into());
    }
    session.access.shutdown(None)?;
    if !await_exit(session, state) {
        let text =
            "cluster.conf is written, but the daemon has not stopped; run 'crm cluster restart'";
        return Err(text.into());
    }
    daemon::start_here(session)?;
    mark_provisional(session);
    Ok(())
}

/// The file that names the incarnation of the daemon that `init` has started.
fn marker() -> PathBuf {
    socket_path().with_file_name("started-by-init")
}

/// Records that nobody asked for the running daemon explicitly.
pub(crate) fn mark_provisional(session: &mut Session) {
    if let Ok(state) = session.access.state(None) {
        // Without the file, a second daemon is refused as usual.
        let _ = std::fs::write(marker(), state.incarnation);
    }
}

/// Before `crm crmd` starts: stops the daemon that `init` has started, provided that its cluster is still unused.
pub fn make_way_for_daemon() {
    if !marker().exists() {
        return;
    }
    let access = Box::new(LiveAccess::new(socket_path()));
    let mut session = Session::new(access, Box::new(Installed::new(&[])), Options::default());
    if let Ok(state) = session.access.state(None)
        && session.access.cib().is_ok_and(|cib| is_unused(&state, &cib))
        && session.access.shutdown(None).is_ok()
    {
        session.note("replacing the daemon that 'crm cluster init' has started");
        await_exit(&mut session, &state);
    }
    let _ = std::fs::remove_file(marker());
}

/// Waits until the daemon has exited and released its lock, which it does after closing its socket.
fn await_exit(session: &mut Session, state: &StateReply) -> bool {
    let end = Instant::now() + STOP_WITHIN;
    if !daemon::has_ended(session, &state.incarnation, STOP_WITHIN) {
        return false;
    }
    // A supervisor may already have started the next one.
    while daemon::is_locked() && session.access.state(None).is_err() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(50));
    }
    true
}
