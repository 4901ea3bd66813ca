//! Publishes cluster events: to the log, the history on disk, watching clients and alert agents.

use std::time::Instant;

use crm_api::event::Code;
use crm_api::proto::Event;
use crm_core::cib::Element;
use crm_lrm::alerts::Alerts;
use crmd_core::controller::{AlertNews, Series};

use crate::journal::{Journal, MAX_TEXT};
use crate::server::Watchers;
use crate::{alerts, clock, logging};

/// See the module's description.
pub struct EventLog {
    journal: Journal,
    watchers: Watchers,
    alerts: Alerts,
    started: Instant,
}

impl EventLog {
    /// Publishes to these destinations.
    pub fn new(journal: Journal, watchers: Watchers, alerts: Alerts) -> EventLog {
        EventLog { journal, watchers, alerts, started: Instant::now() }
    }

    /// Logs an event that happens now, stores it and sends it to the watchers.
    pub(super) fn record(&mut self, mut event: Event) {
        event.time_ms = clock::wall_ms();
        event.uptime_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        event.text = crm_core::redact::one_line(&event.text, MAX_TEXT).into_owned();
        // The node that has the output logs all of it.
        if event.code() != Some(Code::Output) {
            logging::log_event(&event, event.exit_code.map(|code| (event.action.as_str(), code)));
        }
        let event = self.journal.event(event);
        self.watchers.publish(event);
    }

    pub(super) fn membership_failure(&mut self, text: &str) {
        self.record(Event {
            kind: "membership".into(),
            text: text.into(),
            failed: true,
            ..Event::default()
        });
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
