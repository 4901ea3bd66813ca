//! Stops the resources of one node in order, without a coordinator.
//!
//! The daemon does this when it loses quorum in a cluster without fencing. The supervisor does it when there is no
//! daemon, from the [`StopRules`] that the last daemon saved.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::lease::{StopOrder, step};
use crm_core::model::status::history::base;
use crm_lrm::operation::{AgentName, Operation};
use serde::{Deserialize, Serialize};

use crate::controller::Service;
use crate::controller::cib::configuration::DEFAULT_TIMEOUT_MS;

/// The name under which the rules are saved.
pub const FILE: &str = "stop-rules";
/// The delay before a failed stop is retried.
pub const RETRY: Duration = Duration::from_secs(5);

/// Which resources a node stops by itself, and in which order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopRules {
    /// The order.
    #[serde(with = "SavedOrder")]
    pub order: StopOrder,
    /// Unmanaged resources. They keep running, and no other node starts them.
    pub exempt: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "StopOrder")]
struct SavedOrder {
    successors: BTreeMap<String, BTreeSet<String>>,
    timeouts: BTreeMap<String, u64>,
}

impl StopRules {
    /// Reads saved rules.
    pub fn parse(text: &str) -> Option<StopRules> {
        serde_json::from_str(text).ok()
    }

    /// Whether the node must stop this resource. Fence devices run no process, and nothing can be stopped without an
    /// agent.
    pub fn covers(&self, resource: &str, service: &Service) -> bool {
        let is_service = service.agent.as_ref().is_some_and(|agent| agent.class != "stonith");
        is_service && !self.exempt.contains(resource)
    }
}

/// The resources that remain to be stopped.
#[derive(Clone, Debug, Default)]
pub struct Sequence {
    remaining: BTreeMap<String, Progress>,
}

#[derive(Clone, Debug, Default)]
struct Progress {
    /// As in a transition, a failed demotion is followed by a stop.
    demote_failed: bool,
    retry_at: Option<Duration>,
}

impl Sequence {
    /// Adds resources.
    pub fn extend(&mut self, resources: impl IntoIterator<Item = String>) {
        resources.into_iter().for_each(|resource| _ = self.remaining.entry(resource).or_default());
    }

    /// Removes a resource that has stopped, or need not stop any more.
    pub fn remove(&mut self, resource: &str) {
        self.remaining.remove(resource);
    }

    /// Removes the resources that do not satisfy `keep`.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.remaining.retain(|resource, _| keep(resource));
    }

    /// The resources that have not stopped yet.
    pub fn remaining(&self) -> impl Iterator<Item = &str> {
        self.remaining.keys().map(String::as_str)
    }

    /// Records a failed operation. A stop is retried, and the steps after it keep waiting.
    pub fn failed(&mut self, resource: &str, action: &str, now: Duration) {
        match (self.remaining.get_mut(resource), action) {
            (Some(progress), "demote") => progress.demote_failed = true,
            (Some(progress), "stop") => progress.retry_at = Some(now + RETRY),
            _ => {}
        }
    }

    /// When the next retry is due.
    pub fn wake_at(&self) -> Option<Duration> {
        self.remaining.values().filter_map(|progress| progress.retry_at).min()
    }

    /// The operations that can begin now. `is_busy` reports the resources with an operation in progress.
    pub fn ready(
        &mut self,
        order: &StopOrder,
        running: &BTreeMap<String, Service>,
        is_busy: impl Fn(&str) -> bool,
        now: Duration,
    ) -> Vec<Operation> {
        self.remaining.retain(|resource, _| running.contains_key(resource));
        let mut unfinished = Vec::new();
        let mut candidates = Vec::new();
        for (resource, progress) in &mut self.remaining {
            let Some(service) = running.get(resource) else { continue };
            progress.retry_at.take_if(|at| now >= *at);
            let action =
                if service.promoted && !progress.demote_failed { "demote" } else { "stop" };
            unfinished.extend([step(base(resource), action), step(base(resource), "stop")]);
            if progress.retry_at.is_none() && !is_busy(resource) {
                candidates.push((resource, service, action));
            }
        }
        if candidates.is_empty() {
            return Vec::new();
        }
        let waiting = order.waiting_for(unfinished.iter().map(String::as_str));
        let ready = candidates.into_iter().filter_map(|(resource, service, action)| {
            let name = step(base(resource), action);
            let timeout = order.timeouts.get(&name).copied().unwrap_or(DEFAULT_TIMEOUT_MS);
            (!waiting.contains(name.as_str()))
                .then(|| operation(resource, service, action, timeout))
        });
        ready.collect()
    }
}

fn operation(resource: &str, service: &Service, action: &str, timeout_ms: u64) -> Operation {
    let agent = service.agent.clone().unwrap_or_default();
    let mut params = service.parameters.clone();
    params.extend(service.meta.clone());
    if params.get("CRM_meta_notify").is_some_and(|value| value == "true") {
        // Agents such as DRBD's conclude from missing variables that notifications are not configured.
        for task in ["start", "stop", "promote", "demote"] {
            params.insert(format!("CRM_meta_notify_{task}_uname"), " ".into());
        }
    }
    Operation {
        resource: resource.to_string(),
        agent: AgentName {
            class: agent.class,
            provider: Some(agent.provider).filter(|provider| !provider.is_empty()),
            kind: agent.kind,
        },
        implementation: service.implementation_for(action, 0),
        action: action.into(),
        interval: Duration::ZERO,
        timeout: Duration::from_millis(timeout_ms),
        start_delay: Duration::ZERO,
        params,
        key: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// db on a promoted disk, and an unrelated vip.
    fn stack() -> (Sequence, StopOrder, BTreeMap<String, Service>) {
        let edges = [("stop db", "demote disk"), ("demote disk", "stop disk")];
        let successors = edges.map(|(first, then)| (first.to_string(), [then.to_string()].into()));
        let order = StopOrder {
            successors: successors.into(),
            timeouts: [("stop db".into(), 90_000)].into(),
        };
        let service =
            |id: &str| (id.into(), Service { promoted: id == "disk:1", ..Service::default() });
        let running: BTreeMap<String, Service> = ["db", "disk:1", "vip"].map(service).into();
        let mut sequence = Sequence::default();
        sequence.extend(running.keys().cloned());
        (sequence, order, running)
    }

    fn names(operations: &[Operation]) -> Vec<String> {
        operations.iter().map(|op| step(&op.resource, &op.action)).collect()
    }

    #[test]
    fn a_failed_stop_is_retried_and_holds_back_only_its_dependencies() {
        let (mut sequence, order, mut running) = stack();
        let first = sequence.ready(&order, &running, |_| false, Duration::ZERO);
        assert_eq!(names(&first), ["stop db", "stop vip"]);
        assert_eq!(first[0].timeout, Duration::from_secs(90));
        running.remove("vip");
        sequence.failed("db", "stop", Duration::ZERO);
        assert!(sequence.ready(&order, &running, |_| false, RETRY / 2).is_empty());
        assert_eq!(sequence.wake_at(), Some(RETRY));
        assert_eq!(names(&sequence.ready(&order, &running, |_| false, RETRY)), ["stop db"]);
        assert_eq!(sequence.wake_at(), None);
    }

    #[test]
    fn a_failed_demotion_is_followed_by_a_stop() {
        let (mut sequence, order, mut running) = stack();
        running.retain(|id, _| id == "disk:1");
        let now = Duration::ZERO;
        assert_eq!(names(&sequence.ready(&order, &running, |_| false, now)), ["demote disk:1"]);
        assert!(sequence.ready(&order, &running, |_| true, now).is_empty());
        sequence.failed("disk:1", "demote", now);
        assert_eq!(names(&sequence.ready(&order, &running, |_| false, now)), ["stop disk:1"]);
    }

    #[test]
    fn saved_rules_are_read_back() {
        let rules = StopRules { order: stack().1, exempt: ["vip".to_string()].into() };
        assert_eq!(StopRules::parse(&serde_json::to_string(&rules).unwrap()), Some(rules));
        assert_eq!(StopRules::parse("{"), None);
    }
}
