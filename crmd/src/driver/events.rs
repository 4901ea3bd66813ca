//! Publishes cluster events: to the log, the history on disk, watching clients and alert agents.

use std::path::PathBuf;

use crm_api::proto;
use crm_core::cib::Element;
use crm_lrm::alerts::Alerts;
use crm_lrm::operation::OperationResult;
use crm_messaging::proto::peer::Step;
use crm_service::agent_output;
use crmd_core::controller::{AlertNews, Series};

use crate::journal::{Journal, MAX_TEXT};
use crate::server::Watchers;
use crate::{alerts, clock, logging};

/// See the module's description.
pub struct EventLog {
    journal: Journal,
    watchers: Watchers,
    alerts: Alerts,
    node: String,
    secrets: PathBuf,
}

/// An event that happens now.
pub(super) fn event(
    kind: &str,
    node: String,
    resource: String,
    text: &str,
    failed: bool,
    step: Option<Box<Step>>,
) -> proto::Event {
    let step = step.map(|step| *step).unwrap_or_default();
    proto::Event {
        time_ms: clock::wall_ms(),
        kind: kind.to_string(),
        node,
        resource,
        text: crm_core::redact::one_line(text, MAX_TEXT).into_owned(),
        seq: 0,
        transition: step.number,
        input: step.input,
        detail: step.detail,
        action_count: step.action_count,
        fenced: step.fenced,
        failed,
        ..proto::Event::default()
    }
}

impl EventLog {
    /// Publishes to these destinations. `secrets` is the directory with the values that the log must not contain.
    pub fn new(
        journal: Journal,
        watchers: Watchers,
        alerts: Alerts,
        node: &str,
        secrets: PathBuf,
    ) -> EventLog {
        EventLog { journal, watchers, alerts, node: node.to_string(), secrets }
    }

    /// Logs an event, stores it and sends it to the watchers.
    pub(super) fn record(&mut self, event: proto::Event) {
        logging::log_event(&event, event.exit_code.map(|code| (event.action.as_str(), code)));
        let event = self.journal.event(event);
        self.watchers.publish(event);
    }

    /// Logs the output of a failed agent. Masking its secrets reads files, so the main loop does not wait for it.
    pub(super) fn log_output(&self, result: OperationResult) {
        let (node, secrets) = (self.node.clone(), self.secrets.clone());
        tokio::task::spawn_blocking(move || agent_output::log(&result, &node, &secrets));
    }

    pub(super) fn membership_failure(&mut self, text: &str) {
        self.record(event("membership", String::new(), String::new(), text, true, None));
    }

    pub(super) fn save_scheduler_input(
        &mut self,
        series: Series,
        number: u64,
        now_s: u64,
        cib: Element,
    ) {
        self.journal.input(series, number, now_s, cib);
    }

    /// Calls the alert agents that `cib` configures for this event.
    pub(super) fn alert(&self, cib: &Element, news: &AlertNews) {
        self.alerts.retain(|id| crm_core::alerts::knows(cib, id));
        for (target, event) in alerts::calls(cib, news, &jiff::Zoned::now()) {
            if !self.alerts.send(&target, event) {
                tracing::warn!(alert = target.id, "too many events wait for this recipient");
            }
        }
    }
}
