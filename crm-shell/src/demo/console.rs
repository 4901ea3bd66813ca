//! What the demo offers to the web console: a daemon to talk to, fault injection, and the client's view.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crm_lab::{Client, Lab};
use serde::{Deserialize, Serialize};

use super::stage::{NODES, Stage};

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
    name: &'static str,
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

/// A handle on the demo's machines.
pub struct Controls {
    lab: Arc<Lab>,
    client: Client,
    /// The node whose daemon the console uses.
    serving: Mutex<&'static str>,
}

impl Controls {
    pub(super) fn new(stage: &Stage) -> Controls {
        let serving = Mutex::new(NODES[NODES.len() - 1]);
        Controls { lab: stage.lab.clone(), client: stage.client.clone(), serving }
    }

    /// The root directory of a running node. The same node is used until it is cut off or powered off.
    pub fn root(&self) -> Option<PathBuf> {
        let mut serving = self.serving.lock().unwrap_or_else(PoisonError::into_inner);
        let candidates = || std::iter::once(*serving).chain(NODES.into_iter().rev());
        let connected = candidates().find(|n| self.lab.is_on(n) && !self.lab.is_cut(n));
        *serving = connected.or_else(|| candidates().find(|n| self.lab.is_on(n)))?;
        self.lab.root(*serving)
    }

    /// The state of every machine.
    pub fn machines(&self) -> Vec<Machine> {
        let machine = |name| Machine {
            name,
            powered: self.lab.is_on(name),
            connected: !self.lab.is_cut(name),
        };
        NODES.into_iter().map(machine).collect()
    }

    /// Injects or repairs a fault.
    ///
    /// # Errors
    /// There is no such node, or the lab has failed.
    pub fn apply(&self, node: &str, fault: Fault) -> Result<(), String> {
        let lab = &self.lab;
        match fault {
            Fault::PullCable => lab.set_cut(node, true),
            Fault::PlugCable => lab.set_cut(node, false),
            Fault::Crash => lab.power_off(node),
            Fault::PowerOn => lab.set_cut(node, false).and_then(|()| lab.power_on(node)),
        }
        .map_err(|error| error.to_string())
    }

    /// What the client saw during the last `window`, oldest first.
    pub fn client(&self, window: Duration) -> Vec<Span> {
        let now = Instant::now();
        let mut spans: Vec<Span> = Vec::new();
        for probe in self.client.since(now.checked_sub(window).unwrap_or(now)).probes {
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
