//! Keeps setup scripts working that expect `cluster init` to only write files, as it did at first.
//!
//! Such a script runs `corosync add-node` for each other node, copies the files, and starts the daemons, possibly in
//! the foreground. By then `init` has started a daemon, which would refuse a node list that costs it quorum, and which
//! holds the lock. A first node without resources has nothing to lose, so its daemon is restarted or replaced instead.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_core::cib::Element;
use crm_language::agents::Installed;
use crm_messaging::config::NodeConf;
use crm_messaging::proto::StateReply;
use crm_tools::access::{LiveAccess, socket_path};
use nix::fcntl::{Flock, FlockArg};

use super::{conf_file, daemon};
use crate::failure::Outcome;
use crate::session::{Options, Session};

/// A daemon without resources stops at once; this only bounds the wait.
const STOP_WITHIN: Duration = Duration::from_secs(60);

/// Whether only this node has ever run, and there are no resources.
fn is_unused(state: &StateReply, cib: &Element) -> bool {
    let is_alone = state.members.iter().all(|m| !m.online || m.name == state.local_node);
    let has_resources =
        cib.at(&["configuration", "resources"]).is_some_and(|all| all.children().next().is_some());
    let states = cib.child("status").into_iter().flat_map(|s| s.children_named("node_state"));
    let mut others = states.filter(|node| node.attr("uname") != Some(&state.local_node));
    is_alone && !has_resources && !others.any(|node| node.attr("expected") == Some("member"))
}

/// Whether `nodes` adds a third or later node to an unused cluster.
pub(super) fn applies(state: &StateReply, cib: &Element, nodes: &[NodeConf]) -> bool {
    let only_adds = nodes.len() > state.members.len()
        && state.members.iter().all(|member| nodes.iter().any(|node| node.name == member.name));
    nodes.len() > 2 && only_adds && is_unused(state, cib)
}

/// Writes cluster.conf and restarts the daemon with it.
pub(super) fn restart_with(session: &mut Session, state: &StateReply, text: &str) -> Outcome {
    let is_provisional = is_provisional(state);
    conf_file::write(
        session,
        text,
        "the cluster has no quorum until a majority of its nodes runs: copy cluster.conf and the key to the other \
         nodes, and run 'crm cluster start' there",
    )?;
    session.access.shutdown(None)?;
    if !await_exit(session, state) {
        return Err(
            "cluster.conf is written, but the daemon has not stopped; run 'crm cluster restart'"
                .into(),
        );
    }
    daemon::start_here(session)?;
    if is_provisional {
        mark_provisional(session);
    }
    Ok(())
}

/// The file that names the incarnation of the daemon that `init` has started.
fn marker() -> PathBuf {
    socket_path().with_file_name("started-by-init")
}

fn is_provisional(state: &StateReply) -> bool {
    std::fs::read_to_string(marker()).is_ok_and(|marked| marked == state.incarnation)
}

/// Records that nobody asked for the running daemon explicitly.
pub(super) fn mark_provisional(session: &mut Session) {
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
        && is_provisional(&state)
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
    let is_locked = || {
        let file = File::open(socket_path().with_file_name("crmd.lock"));
        file.is_ok_and(|file| Flock::lock(file, FlockArg::LockSharedNonblock).is_err())
    };
    if !daemon::has_ended(session, &state.incarnation, STOP_WITHIN) {
        return false;
    }
    // A supervisor may already have started the next one.
    while is_locked() && session.access.state(None).is_err() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(50));
    }
    true
}
