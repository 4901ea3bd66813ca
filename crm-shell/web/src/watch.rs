//! Watches the cluster or the file for changes.

use std::sync::Arc;
use std::time::Duration;

use crm_api::proto::StateReply;

use crate::app::App;
use crate::auth::users;
use crate::cluster::Cluster;

/// How often the daemon's state is compared. Not every change causes an event: a link that fails, for example.
const POLL: Duration = Duration::from_millis(500);

/// Starts the threads that watch the source for as long as the process runs.
pub fn start(app: &Arc<App>) -> std::io::Result<()> {
    let spawn = |work: fn(&App)| {
        let app = app.clone();
        std::thread::Builder::new().name("watch".into()).spawn(move || work(&app)).map(drop)
    };
    if app.cluster.is_live() {
        spawn(follow)?;
    }
    spawn(poll)
}

fn follow(app: &App) {
    loop {
        // `poll` reports a daemon that is gone.
        let _ = app.cluster.access(users::own()).follow(None, &mut |_| {
            app.changes.announce();
            true
        });
        std::thread::sleep(POLL);
    }
}

fn poll(app: &App) {
    let mut last = None;
    loop {
        let current = match &app.cluster {
            Cluster::File(cib) | Cluster::Report { cib, .. } => {
                cib.metadata().ok().map(|file| format!("{:?} {}", file.modified().ok(), file.len()))
            }
            live => live.access(users::own()).state(None).ok().map(fingerprint),
        };
        app.changes.set_available(current.is_some());
        if current != last {
            last = current;
            app.changes.announce();
        }
        std::thread::sleep(POLL);
    }
}

/// The state without its counters and clocks.
fn fingerprint(mut state: StateReply) -> String {
    let peers = state.ring.take().map(|ring| ring.peers).unwrap_or_default();
    let links: Vec<bool> = peers.iter().flat_map(|peer| &peer.links).map(|link| link.up).collect();
    state.trials.iter_mut().for_each(|trial| trial.left_ms = 0);
    format!("{state:?} {links:?}")
}
