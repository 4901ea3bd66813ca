//! Watches the cluster or the file for changes.

use std::sync::Arc;
use std::time::Duration;

use crate::app::App;
use crate::broker::Request;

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
        spawn(|app| {
            app.health.keep_reading(|known| app.broker.ask(Request::Instances { known }).ok())
        })?;
    }
    spawn(poll)
}

fn follow(app: &App) {
    loop {
        // `poll` reports a daemon that is gone.
        app.broker.follow(|| app.changes.announce());
        std::thread::sleep(POLL);
    }
}

fn poll(app: &App) {
    let mut last = None;
    loop {
        let current: Option<String> = app.broker.ask(Request::Pulse).ok().flatten();
        app.changes.set_available(current.is_some());
        if current != last {
            last = current;
            app.changes.announce();
        }
        std::thread::sleep(POLL);
    }
}
