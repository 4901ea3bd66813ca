//! Publishes cluster events: to the log, the history on disk, watching clients and alert agents.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use crm_api::event::{self, Code};
use crm_api::proto::Event;
use crm_core::cib::Element;
use crm_lrm::alerts::Alerts;
use crmd_core::controller::{AlertNews, Series};

use super::End;
use crate::account::{Stall, Traces};
use crate::journal::{Journal, MAX_TEXT};
use crate::server::Watchers;
use crate::{alerts, clock, logging};

/// See the module's description.
pub struct EventLog {
    journal: Journal,
    watchers: Watchers,
    alerts: Alerts,
    started: Instant,
    /// The name of this node.
    node: String,
    /// Identifies this start of the daemon.
    incarnation: String,
    /// How many events have got their ID here, because they do not come from the controller.
    numbered: u64,
}

/// What the first events of a daemon are made from.
pub struct Beginning {
    /// The name of this node.
    pub node: String,
    /// Identifies this start of the daemon.
    pub incarnation: String,
    /// The kernel's boot ID.
    pub boot: String,
    /// What is known of the previous daemon.
    pub(crate) traces: Traces,
}

impl EventLog {
    /// Publishes to these destinations, beginning with the end of the previous daemon and the start of this one.
    pub fn start(
        journal: Journal,
        watchers: Watchers,
        alerts: Alerts,
        beginning: Beginning,
    ) -> EventLog {
        let Beginning { node, incarnation, boot, traces } = beginning;
        let recent = journal.archive().recent();
        let stalled = traces.unrecorded_stall(&node, &recent);
        let first = traces.started(&node, stalled.as_ref().or(recent.last()));
        let started = Instant::now();
        let mut log =
            EventLog { journal, watchers, alerts, started, node, incarnation, numbered: 0 };
        if let Some(stalled) = stalled {
            log.publish(stalled);
        }
        log.record(first);
        log.journal.note_boot(boot);
        log
    }

    /// The event for a stall of this daemon that has just ended.
    pub(super) fn stalled(&self, stall: Stall) -> Event {
        stall.event(&self.node)
    }

    /// Records the last event of this daemon.
    pub(super) fn record_end(&mut self, end: &End) {
        let node = &self.node;
        let event = match end {
            End::Clean => {
                Event::new(Code::Stopped, node, format!("the daemon of {node} has stopped"))
            }
            End::Failed(reason) => {
                let text = format!("the daemon of {node} exits: {reason}");
                Event { reason: reason.clone(), ..Event::new(Code::Exited, node, text) }
            }
        };
        self.record(event);
    }

    /// Logs an event that happens now, stores it and sends it to the watchers.
    pub(super) fn record(&mut self, mut event: Event) {
        event.time_ms = clock::wall_ms();
        // 0 would mean that it is not known.
        event.uptime_ms =
            u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
        if event.id == 0 {
            self.numbered += 1;
            event.id = event::id(format_args!("daemon {} {}", self.incarnation, self.numbered));
        }
        self.publish(event);
    }

    fn publish(&mut self, mut event: Event) {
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

    pub(super) fn save_ledger(&mut self, ledger: &(u64, Bytes)) {
        self.journal.ledger(ledger);
    }

    pub(super) fn alert_failures(&self) -> BTreeMap<String, String> {
        self.alerts.failures()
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
