//! What the demo and `crm lab` offer to the web console: a daemon to talk to, fault injection, and the client's view.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::{Client, Lab};

/// The web console. It is a trait because its crate depends on this one.
pub trait Console {
    /// Opens a loopback port. It is called before the demo enters its own network namespace, and again inside.
    ///
    /// # Errors
    /// The port cannot be opened.
    fn listen(&mut self, port: u16) -> std::io::Result<()>;

    /// Serves in the background, and returns a URL that logs in.
    ///
    /// # Errors
    /// The server cannot be started.
    fn serve(&mut self, controls: Controls) -> Result<String, String>;
}

/// Something that is done to a machine from outside.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Disconnects it from the service network.
    PullCable,
    /// Reconnects it.
    PlugCable,
    /// Kills all its processes.
    Crash,
    /// Connects and boots it.
    PowerOn,
}

/// The physical state of a node.
#[derive(Debug, Serialize)]
pub struct Machine {
    name: String,
    powered: bool,
    connected: bool,
}

/// A period in which the client got the same answer to every request.
#[derive(Debug, Serialize)]
pub struct Span {
    /// How long ago it began.
    age_ms: u128,
    duration_ms: u128,
    /// None if the requests failed.
    page: Option<String>,
}

/// A handle on the machines of the demo or of a lab.
pub struct Controls {
    lab: Arc<Lab>,
    client: Option<Client>,
    /// The node whose daemon the console uses.
    serving: Mutex<Option<String>>,
}

impl Controls {
    /// Controls for all hosts of `lab`, with the client that polls their service, if there is one.
    pub fn new(lab: Arc<Lab>, client: Option<Client>) -> Controls {
        Controls { lab, client, serving: Mutex::default() }
    }

    /// The root directory of a running node. The same node is used until it is disconnected, paused or powered off.
    pub fn root(&self) -> Option<PathBuf> {
        let mut serving = self.serving.lock().unwrap_or_else(PoisonError::into_inner);
        let candidates = serving.take().into_iter().chain(self.lab.names().into_iter().rev());
        let running = candidates.filter(|name| self.lab.is_on(name));
        *serving = running.min_by_key(|name| (self.lab.is_paused(name), !self.is_connected(name)));
        self.lab.root(serving.as_ref()?)
    }

    fn is_connected(&self, name: &str) -> bool {
        !self.lab.is_cut(name) && self.lab.partition(name) == 0
    }

    /// The state of every machine.
    pub fn machines(&self) -> Vec<Machine> {
        let machine = |name: String| Machine {
            powered: self.lab.is_on(&name),
            connected: self.is_connected(&name),
            name,
        };
        self.lab.names().into_iter().map(machine).collect()
    }

    /// Injects or repairs a fault.
    ///
    /// # Errors
    /// There is no such node, or the lab has failed.
    pub fn apply(&self, node: &str, fault: Fault) -> Result<(), String> {
        let lab = &self.lab;
        match fault {
            Fault::PullCable => lab.set_cut(node, true),
            Fault::PlugCable => lab.reconnect(node),
            Fault::Crash => lab.power_off(node),
            Fault::PowerOn => lab.reconnect(node).and_then(|()| lab.power_on(node)),
        }
        .map_err(|error| error.to_string())
    }

    /// What the client saw during the last `window`, oldest first.
    pub fn client(&self, window: Duration) -> Vec<Span> {
        let now = Instant::now();
        let mut spans: Vec<Span> = Vec::new();
        let start = now.checked_sub(window).unwrap_or(now);
        for probe in self.client.iter().flat_map(|client| client.since(start).probes) {
            let page = probe.page.map(|page| page.trim().to_string());
            if spans.last().is_some_and(|last| last.page == page) {
                continue;
            }
            let age_ms = now.saturating_duration_since(probe.at).as_millis();
            if let Some(last) = spans.last_mut() {
                last.duration_ms = last.age_ms.saturating_sub(age_ms);
            }
            spans.push(Span { age_ms, duration_ms: age_ms, page });
        }
        spans
    }
}
