//! What the demo and `crm lab` offer to the web console: a daemon to talk to, fault injection, and the client's view.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crm_lab::{Client, Lab};
use crm_web::machines::{Controls, DemoMachine, DemoSpan, Fault};

/// A handle on the machines of the demo or of a lab.
pub struct LabControls {
    lab: Arc<Lab>,
    client: Option<Client>,
    /// The node whose daemon the console uses.
    serving: Mutex<Option<String>>,
}

impl LabControls {
    /// Controls for all hosts of `lab`, with the client that polls their service, if there is one.
    pub fn new(lab: Arc<Lab>, client: Option<Client>) -> LabControls {
        LabControls { lab, client, serving: Mutex::default() }
    }

    fn is_connected(&self, name: &str) -> bool {
        !self.lab.is_cut(name) && self.lab.partition(name) == 0
    }
}

impl Controls for LabControls {
    fn root(&self) -> Option<PathBuf> {
        let mut serving = self.serving.lock().unwrap_or_else(PoisonError::into_inner);
        let candidates = serving.take().into_iter().chain(self.lab.names().into_iter().rev());
        let running = candidates.filter(|name| self.lab.is_on(name));
        *serving = running.min_by_key(|name| (self.lab.is_paused(name), !self.is_connected(name)));
        self.lab.root(serving.as_ref()?)
    }

    fn machines(&self) -> Vec<DemoMachine> {
        let machine = |name: String| DemoMachine {
            powered: self.lab.is_on(&name),
            connected: self.is_connected(&name),
            name,
        };
        self.lab.names().into_iter().map(machine).collect()
    }

    fn apply(&self, node: &str, fault: Fault) -> Result<(), String> {
        let lab = &self.lab;
        match fault {
            Fault::PullCable => lab.set_cut(node, true),
            Fault::PlugCable => lab.reconnect(node),
            Fault::Crash => lab.power_off(node),
            Fault::PowerOn => lab.reconnect(node).and_then(|()| lab.power_on(node)),
        }
        .map_err(|error| error.to_string())
    }

    fn client(&self, window: Duration) -> Vec<DemoSpan> {
        let now = Instant::now();
        let mut spans: Vec<DemoSpan> = Vec::new();
        let start = now.checked_sub(window).unwrap_or(now);
        for probe in self.client.iter().flat_map(|client| client.since(start).probes) {
            let page = probe.page.map(|page| page.trim().to_string());
            if spans.last().is_some_and(|last| last.page == page) {
                continue;
            }
            let age = now.saturating_duration_since(probe.at);
            let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            if let Some(last) = spans.last_mut() {
                last.duration_ms = last.age_ms.saturating_sub(age_ms);
            }
            spans.push(DemoSpan { age_ms, duration_ms: age_ms, page });
        }
        spans
    }
}
