//! Distributes what the members' observers have found. Of that, the controller's decisions read only the state of DRBD,
//! and whether a resource has ever run.
//!
//! A report ends with its node's membership. The ledger outlives the coordinator that has written it: every member keeps the
//! one with the highest serial number.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use crm_api::observation::{MAX_BYTES, NodeReport};
use crm_api::proto::ObservationReply;
use crm_drbd::Status;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{Observation, envelope::Body};
use serde_json::Value;

use super::context::Context;
use super::outbox::Outbox;

/// See the module's description.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    reports: BTreeMap<NodeId, Bytes>,
    /// The state of DRBD in each of those reports.
    drbd: BTreeMap<NodeId, Vec<Status>>,
    ledger: (u64, Bytes),
    /// The last ledger that each member has sent.
    sent_ledgers: BTreeMap<NodeId, Bytes>,
}

impl Observations {
    /// Begins with a ledger in which no resource has run. Any ledger of the watch has a higher serial number.
    pub(super) fn begin_ledger(&mut self) {
        self.ledger = (0, Bytes::from_static(br#"{"bulletin":{"runs":{}}}"#));
    }

    /// The report of each member.
    pub fn reports(&self) -> &BTreeMap<NodeId, Bytes> {
        &self.reports
    }

    /// The DRBD resources that are up, each with the member that has reported it.
    pub fn drbd(&self) -> impl Iterator<Item = (NodeId, &Status)> {
        self.drbd.iter().flat_map(|(node, all)| all.iter().map(|status| (*node, status)))
    }

    /// The newest ledger with its serial number, which is 0 before the watch has first run.
    pub fn ledger(&self) -> &(u64, Bytes) {
        &self.ledger
    }

    /// Whether the ledger records no run of a primitive. Without a readable ledger, that is not known.
    pub fn has_never_run(&self, primitive: &str) -> bool {
        let Ok(ledger) = serde_json::from_slice::<Value>(&self.ledger.1) else { return false };
        let Some(runs) = ledger.pointer("/bulletin/runs") else { return false };

        let mut by_node = runs[primitive].as_object().into_iter().flat_map(|nodes| nodes.values());
        by_node.all(|run| run["ran_ms"].is_null())
    }

    /// The members' last ledgers, apart from the newest.
    pub fn replaced_ledgers(&self) -> BTreeSet<&[u8]> {
        self.sent_ledgers
            .values()
            .filter(|sent| **sent != self.ledger.1)
            .map(Bytes::as_ref)
            .collect()
    }

    pub(super) fn reply(&self, cx: &Context) -> ObservationReply {
        let reports = self.reports.iter().map(|(node, report)| (cx.name_of(*node), report.clone()));
        let (ledger_serial, ledger) = self.ledger.clone();
        ObservationReply { reports: reports.collect(), ledger, ledger_serial, ..Default::default() }
    }

    pub(super) fn publish(&mut self, local: NodeId, own: Observation, out: &mut Outbox) {
        self.accept(local, &own);
        out.send(Body::Observation(own));
    }

    pub(super) fn accept(&mut self, from: NodeId, message: &Observation) {
        // A copy does not keep the buffer of a whole batch of messages alive.
        let bounded = |data: &Bytes| {
            (1..=MAX_BYTES).contains(&data.len()).then(|| Bytes::copy_from_slice(data))
        };
        if let Some(report) = bounded(&message.report) {
            let parsed: NodeReport = serde_json::from_slice(&report).unwrap_or_default();
            self.drbd.insert(from, parsed.drbd);
            self.reports.insert(from, report);
        }
        if let Some(ledger) = bounded(&message.ledger) {
            self.sent_ledgers.insert(from, ledger.clone());
            self.ledger = std::mem::take(&mut self.ledger).max((message.ledger_serial, ledger));
        }
    }

    pub(super) fn begin_view(&mut self, local: NodeId, view: &View, out: &mut Outbox) {
        for (node, _) in &view.departed {
            self.reports.remove(node);
            self.drbd.remove(node);
            self.sent_ledgers.remove(node);
        }

        let report = self.reports.get(&local).cloned().unwrap_or_default();
        let (ledger_serial, ledger) = self.ledger.clone();
        let has_news = !report.is_empty() || !ledger.is_empty();
        if has_news && !view.joined.is_empty() {
            out.send(Body::Observation(Observation { report, ledger, ledger_serial }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_ledger_shows_that_a_resource_has_never_run() {
        let mut all = Observations::default();
        assert!(!all.has_never_run("new"));
        all.begin_ledger();
        assert!(all.has_never_run("new"));

        let ledger =
            r#"{"bulletin":{"runs":{"old":{"n1":{"ran_ms":5}},"failed":{"n1":{"failed_ms":5}}}}}"#;
        all.ledger = (1, ledger.into());
        assert_eq!(["old", "failed", "new"].map(|id| all.has_never_run(id)), [false, true, true]);
    }

    #[test]
    fn the_ledger_of_a_node_that_returns_does_not_replace_a_newer_one() {
        let mut all = Observations::default();
        let message = |report: &'static str, ledger_serial, ledger: &'static str| Observation {
            report: report.into(),
            ledger: ledger.into(),
            ledger_serial,
        };
        all.accept(NodeId(1), &message("one", 0, ""));
        all.accept(NodeId(1), &message("", 7, "new"));
        all.accept(NodeId(2), &message("two", 6, "old"));
        assert_eq!(*all.ledger(), (7, Bytes::from("new")));
        assert_eq!(Vec::from_iter(all.replaced_ledgers()), [b"old"]);
        assert_eq!(Vec::from_iter(all.reports().values().cloned()), ["one", "two"]);
    }
}
