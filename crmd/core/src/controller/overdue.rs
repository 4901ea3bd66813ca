//! Results that never come: the daemon or the message that would have brought them is gone. What was
//! under way is unknown then, and is looked at again.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Failure, Forget};

use super::history::{self, TransitionKey};
use super::status::{DEFAULT_TIMEOUT_MS, cluster_delay, property_is_on};
use super::{Controller, Effect};

/// How often the coordinator looks for operations that it has not ordered itself.
const LOOK: Duration = Duration::from_secs(10);

/// Operations that no transition waits for, and when their results are given up.
#[derive(Debug, Default)]
pub(super) struct Overdue {
    /// By transition key.
    inherited: BTreeMap<String, Duration>,
    look_at: Duration,
}

impl Overdue {
    /// Postpones the search for overdue operations to the next tick. It reads every history, and an order to
    /// fence should not wait for that.
    pub(super) fn put_off(&mut self, now: Duration) {
        self.look_at = now + Duration::from_millis(1);
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        Some(self.look_at)
    }
}

impl Controller {
    /// Gives up results of what an earlier coordinator has ordered, or this one before the membership changed.
    /// Whatever else it has ordered has a deadline in its transition.
    pub(super) fn watch_pending(&mut self) {
        let now = self.now.mono;
        let Some(duty) = self.duty.as_ref().filter(|duty| now >= duty.overdue.look_at) else {
            return;
        };
        let is_awaited = |key: &str| {
            let key = TransitionKey::parse(key);
            let own = key.filter(|k| k.coordinator == self.settings.incarnation);
            own.is_some_and(|k| duty.transitions().any(|t| t.number == k.transition))
        };
        let pending: Vec<(NodeId, String, String)> = self
            .pending()
            .filter_map(|(node, id, op)| Some((node, id.to_string(), op.attr("transition-key")?)))
            .filter(|(_, _, key)| !is_awaited(key))
            .map(|(node, id, key)| (node, id, key.to_string()))
            .collect();
        let patience = match pending.is_empty() {
            true => Duration::ZERO,
            false => longest_timeout(self.replica.cib()) + cluster_delay(self.replica.cib()),
        };
        let Some(duty) = &mut self.duty else { return };
        let overdue = &mut duty.overdue;
        overdue.look_at = now + LOOK;
        overdue.inherited.retain(|key, _| pending.iter().any(|(_, _, k)| k == key));
        let mut late = Vec::new();
        for (node, resource, key) in pending {
            if now >= *overdue.inherited.entry(key).or_insert(now + patience) {
                late.push((node, resource));
            }
        }
        late.into_iter().for_each(|(node, resource)| self.end_unanswered(node, &resource));
    }

    /// The result of an operation has not come in time. Its record is ended, so that the resource is
    /// looked at again: whether it runs is not known (D3). Where probes are switched off it counts as
    /// failed, and is stopped before it is started anywhere.
    pub(super) fn end_unanswered(&mut self, node: NodeId, resource: &str) {
        let operation = history::pending(self.replica.cib(), node)
            .find(|(id, _)| *id == resource)
            .map(|(_, op)| op.attr("operation").unwrap_or("operation").to_string());
        let Some(operation) = operation else { return };
        let name = self.name_of(node);
        let text =
            format!("{name} did not report the result of the {operation} of {resource} in time");
        self.out.push(Effect::Warn(text.clone()));
        if property_is_on(self.replica.cib(), "enable-startup-probes", true) {
            self.send(Body::Forget(Forget {
                resource: resource.to_string(),
                node: name,
                history_only: true,
                ..Forget::default()
            }));
        } else {
            self.send(Body::Failure(Failure {
                resource: resource.to_string(),
                node: name,
                reason: text,
                time_s: self.now.wall_ms / 1000,
                ..Failure::default()
            }));
        }
    }
}

/// The longest time-out that the configuration gives any operation: that of an order which another
/// coordinator has given is not on record.
fn longest_timeout(cib: &Element) -> Duration {
    let configuration = cib.child("configuration").into_iter().flat_map(Element::descendants);
    let timeouts = configuration.filter_map(|e| match (e.name(), e.attr("name")) {
        ("op", _) => milliseconds(e.attr("timeout")?),
        ("nvpair", Some("timeout")) => milliseconds(e.attr("value")?),
        _ => None,
    });
    Duration::from_millis(timeouts.max().unwrap_or(0).max(DEFAULT_TIMEOUT_MS))
}
