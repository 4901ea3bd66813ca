//! Publishes cluster events: to the log, the history on disk, watching clients and alert agents.

use crm_api::proto;
use crm_core::cib::Element;
use crm_lrm::alerts::Alerts;
use crm_messaging::proto::peer::Step;
use crmd_core::controller::{AlertNews, Series};

use crate::journal::{Journal, MAX_TEXT};
use crate::server::Watchers;
use crate::{alerts, clock};

/// See the module's description.
pub struct EventLog {
    journal: Journal,
    watchers: Watchers,
    alerts: Alerts,
}

impl EventLog {
    /// Publishes to these destinations.
    pub fn new(journal: Journal, watchers: Watchers, alerts: Alerts) -> EventLog {
        EventLog { journal, watchers, alerts }
    }

    /// Logs an event, stores it and sends it to the watchers.
    pub(super) fn record(
        &mut self,
        kind: &str,
        node: String,
        resource: String,
        text: &str,
        failed: bool,
        step: Option<Box<Step>>,
    ) {
        let text = crm_core::redact::one_line(text, MAX_TEXT).into_owned();
        tracing::info!("{kind}: {text}");
        let step = step.map(|step| *step).unwrap_or_default();
        let event = self.journal.event(proto::Event {
            time_ms: clock::wall_ms(),
            kind: kind.to_string(),
            node,
            resource,
            text,
            seq: 0,
            transition: step.number,
            input: step.input,
            detail: step.detail,
            failed,
        });
        self.watchers.publish(event);
    }

    pub(super) fn membership_failure(&mut self, text: &str) {
        self.record("membership", String::new(), String::new(), text, true, None);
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
