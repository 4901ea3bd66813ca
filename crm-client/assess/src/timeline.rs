//! When each action of a transition begins and ends. The coordinator's own executor decides what may run.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::scheduler::Plan;
use crm_core::transition::{Action, ActionIx, ActionKind, Ending, Executor};

use crate::fencing::{Request, Success};
use crate::report::Cause;
use crate::rules::{Partition, Rules};
use crate::services::{Change, Event, key};
use crate::{Ms, Name};

/// What a partition has done since a failure.
#[derive(Default)]
pub struct Timeline {
    /// The end of its last action.
    pub time: Ms,
    pub events: Vec<Event>,
    pub fenced: BTreeMap<Name, Success>,
    /// Why a node could not be fenced.
    pub unfenced: Option<Cause>,
    /// A stop or demotion under a lease has no recorded duration, and was given its whole timeout.
    pub has_assumed_timeout: bool,
}

/// Whether an action takes a node down.
pub fn is_fencing(action: &Action) -> bool {
    action.operation == "stonith" && action.meta("stonith_action") != Some("on")
}

impl Timeline {
    /// Runs a transition. Returns the actions that complete, in that order, without pseudo actions.
    pub fn execute(
        &mut self,
        rules: &Rules,
        plan: &Plan,
        executor: &mut Executor,
        partition: &Partition<'_>,
    ) -> Vec<ActionIx> {
        let is_urgent = !partition.has_quorum && rules.has_leases
            || executor.graph().included().any(|(_, action)| is_fencing(action));
        if !is_urgent {
            self.time = self.time.saturating_add(rules.transition_delay);
        }
        let (mut running, mut done) = (BTreeSet::new(), Vec::new());
        loop {
            for ix in executor.start_ready() {
                let action = executor.graph().get(ix);
                let end = action.and_then(|action| self.run(rules, plan, action, partition));
                running.extend(end.map(|end| (end, ix)));
            }
            let Some((end, ix)) = running.pop_first() else { return done };
            self.time = end;
            executor.finish(ix, Ending::Done);
            done.push(ix);
        }
    }

    /// When the action ends; none if it cannot succeed.
    fn run(
        &mut self,
        rules: &Rules,
        plan: &Plan,
        action: &Action,
        partition: &Partition<'_>,
    ) -> Option<Ms> {
        let Some(node) = action.node.as_ref().map(|node| node.name.as_str()) else {
            return Some(self.time);
        };
        if is_fencing(action) {
            return self.fence(rules, action, node, partition);
        }
        if action.operation == "stonith"
            && let Err(cause) = rules.fencing.unfence(node)
        {
            self.unfenced.get_or_insert(cause);
            return None;
        }
        let is_awaited = action.kind == ActionKind::RscOp && !action.is_recurring();
        let owner = action.owner.as_deref().filter(|_| is_awaited);
        let Some(resource) = owner.and_then(|id| plan.resource(id)).map(|rsc| &plan[rsc]) else {
            return Some(self.time);
        };
        let operation = action.operation.as_str();
        let change = match operation {
            "start" | "migrate_from" => Some(Change::Start),
            "promote" => Some(Change::Promote),
            "stop" => Some(Change::Stop),
            "demote" => Some(Change::Demote),
            _ => None,
        };
        // The other side starts the resource when the lease expires, so only a recorded time shows that it has stopped.
        let needs_bound = rules.has_leases
            && !partition.has_quorum
            && !resource.is_fence_device
            && matches!(change, Some(Change::Stop | Change::Demote))
            && rules.durations.recorded(resource, operation).is_none();
        self.has_assumed_timeout |= needs_bound;
        let timeout = action.timeout_ms().filter(|_| needs_bound);
        let begins = self.time.saturating_add(action.start_delay_ms());
        let ends = begins
            .saturating_add(timeout.unwrap_or_else(|| rules.durations.of(resource, operation)));
        self.events.extend(change.map(|change| Event {
            begins,
            ends,
            resource: Some(key(resource).clone()),
            node: node.into(),
            change,
            is_fault: false,
        }));
        Some(ends)
    }

    fn fence(
        &mut self,
        rules: &Rules,
        action: &Action,
        target: &str,
        partition: &Partition<'_>,
    ) -> Option<Ms> {
        let seconds =
            action.meta("priority_fencing_delay").and_then(|text| text.parse::<u32>().ok());
        let request = Request {
            target,
            members: &partition.members,
            has_quorum: partition.has_quorum,
            broken: partition.broken_devices,
            time: self.time,
            delay: Ms::from(seconds.unwrap_or(0)) * 1_000,
        };
        match rules.fencing.fence(&rules.voting, &request) {
            Ok(success) => {
                let (begins, ends) = (self.time, success.ends);
                self.events.push(Event {
                    begins,
                    ends,
                    is_fault: false,
                    ..Event::fault(None, target.into())
                });
                self.fenced.insert(target.into(), success);
                Some(ends)
            }
            Err(cause) => {
                self.unfenced.get_or_insert(cause);
                None
            }
        }
    }
}
