//! How long a wait for the cluster lasts, and what it reports meanwhile.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crm_core::cib::Element;
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::scheduler::input::op_timeout;

use super::POLL;
use crate::access::AccessError;
use crate::client::{Client, WAIT};
use crate::describe::duration;
use crate::error::{Error, Reason, Result};
use crate::predict::{as_it_is, now};
use crate::{dampening, sys};

/// How often a wait looks at the operations that are running.
const SLICE: Duration = Duration::from_secs(2);
/// An operation is slow when it has taken this many times as long as any recorded one, and at least [`MIN_SLOW_MS`].
const SLOW_FACTOR: i64 = 3;
const MIN_SLOW_MS: i64 = 10_000;
/// The `op-status` of an operation that has no result yet.
const STATUS_PENDING: i32 = -1;

/// The end of a wait.
pub(crate) struct Deadline {
    began: Instant,
    at: Instant,
    /// An operation that is running when it expires extends it, once.
    is_flexible: bool,
    /// The operations that have extended it.
    awaited: BTreeSet<String>,
    /// The operations that were reported as slow.
    announced: BTreeSet<String>,
    /// What the user can do instead of waiting.
    way_out: Option<String>,
}

impl Deadline {
    /// One that the user has chosen.
    pub(crate) fn fixed(timeout: Duration) -> Deadline {
        let began = Instant::now();
        Deadline {
            began,
            at: began + timeout,
            is_flexible: false,
            awaited: BTreeSet::new(),
            announced: BTreeSet::new(),
            way_out: None,
        }
    }

    /// One that does not expire while an operation is within its own timeout.
    pub(crate) fn flexible(timeout: Duration) -> Deadline {
        Deadline { is_flexible: true, ..Deadline::fixed(timeout) }
    }

    /// The same, with what the user can do about a slow operation.
    pub(crate) fn with_way_out(self, way_out: String) -> Deadline {
        Deadline { way_out: Some(way_out), ..self }
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.time_left().is_zero()
    }

    fn time_left(&self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// Gives each operation the rest of its timeout, and the steps after it the usual time.
    fn extend_for(&mut self, operations: &[Operation]) {
        for operation in operations {
            if self.is_flexible && self.awaited.insert(operation.to_string()) {
                let left_ms = (operation.timeout_ms - operation.age_ms).max(0).cast_unsigned();
                self.at = self.at.max(Instant::now() + Duration::from_millis(left_ms) + WAIT);
            }
        }
    }
}

/// An operation that has been ordered, and has not ended.
struct Operation {
    action: String,
    resource: String,
    node: String,
    age_ms: i64,
    timeout_ms: i64,
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the {} of {} on {}", self.action, self.resource, self.node)
    }
}

impl Operation {
    fn all(cib: &Element) -> Result<Vec<Operation>> {
        let cluster = as_it_is(cib)?;

        let mut all = Vec::new();
        for history in cluster.histories.iter().filter(|history| cluster[history.node].online) {
            for op in
                history.ops.iter().filter(|op| op.status == STATUS_PENDING && op.interval == 0)
            {
                let (Some(rsc), Some(task)) = (history.rsc, &op.task) else { continue };
                all.push(Operation {
                    action: task.as_str().into(),
                    resource: base(&history.id).into(),
                    node: cluster[history.node].name.to_string(),
                    age_ms: op
                        .last_change
                        .map_or(0, |at| now().saturating_sub(at).saturating_mul(1000)),
                    timeout_ms: op_timeout(&cluster, rsc, task, 0),
                });
            }
        }
        Ok(all)
    }

    /// The longest time that a CIB records for a successful operation of this kind, on any node.
    fn longest_recorded_ms(&self, cib: &Element) -> Option<i64> {
        let histories = status::node_states(cib).flat_map(NodeState::resources);
        let own = histories.filter(|history| base(history.id()) == self.resource);
        let operations = own.flat_map(|history| history.operations());
        let alike = operations.filter(|op| op.name() == self.action && op.has_succeeded());
        alike.filter_map(|op| op.run_ms()).max().map(u64::cast_signed)
    }

    /// A sentence about it, if it is slow compared with the CIB `before`.
    fn slowness(&self, before: &Element) -> Option<String> {
        if self.age_ms < MIN_SLOW_MS {
            return None;
        }

        let comparison = match self.longest_recorded_ms(before) {
            Some(usual_ms) if self.age_ms < usual_ms.saturating_mul(SLOW_FACTOR) => return None,
            Some(usual_ms) => format!(", and has taken {} before", duration(usual_ms)),
            None => String::new(),
        };
        let age = duration(self.age_ms);
        let timeout = duration(self.timeout_ms);
        Some(format!("{self} has been running for {age}{comparison}; its timeout is {timeout}"))
    }
}

impl Client<'_> {
    /// Like [`wait`](Self::wait), after a change of the CIB `before`. It reports slow operations.
    pub(crate) fn await_idle(&mut self, before: &Element, deadline: &mut Deadline) -> Result<()> {
        self.await_transitions(before, deadline)?;
        if dampening::await_first_values(self.access, deadline.time_left()) {
            self.await_transitions(before, deadline)?;
        }
        Ok(())
    }

    fn await_transitions(&mut self, before: &Element, deadline: &mut Deadline) -> Result<()> {
        while self.access.is_live() {
            if sys::interrupted() {
                return Err(Error::Interrupted);
            }
            // Even after the deadline, the cluster gets one polling interval to report that it is idle.
            match self.wait_until_idle(deadline.time_left().clamp(POLL, SLICE)) {
                Err(Error::Access(AccessError::TimedOut(_))) => {}
                outcome => return outcome,
            }

            let running = Operation::all(&self.cib()?)?;
            self.announce_slow_operations(before, &running, deadline);

            if deadline.has_expired() {
                deadline.extend_for(&running);
            }
            if deadline.has_expired() {
                return Err(still_busy(deadline, running.first()));
            }
        }
        Ok(())
    }

    fn announce_slow_operations(
        &mut self,
        before: &Element,
        running: &[Operation],
        deadline: &mut Deadline,
    ) {
        for operation in running {
            let Some(slowness) = operation.slowness(before) else { continue };
            if deadline.announced.insert(operation.to_string()) {
                let way_out = deadline.way_out.iter().map(|way_out| format!(". {way_out}"));
                self.note(slowness + &String::from_iter(way_out));
            }
        }
    }
}

fn still_busy(deadline: &Deadline, running: Option<&Operation>) -> Error {
    let seconds = deadline.began.elapsed().as_secs();
    let text = match running {
        Some(operation) => format!("after {seconds} s, the cluster still waits for {operation}"),
        None => format!("after {seconds} s, the cluster is still not idle"),
    };
    Error::Unfinished(Reason::new(text).help("it continues; 'crm status' shows the progress"))
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    fn start(age_s: i64) -> Operation {
        Operation {
            action: "start".into(),
            resource: "app".into(),
            node: "n2".into(),
            age_ms: age_s * 1000,
            timeout_ms: 300_000,
        }
    }

    #[test]
    fn an_operation_is_slow_compared_with_the_recorded_ones() {
        let before = parse(
            "<cib><status><node_state id='1' uname='n1'><lrm><lrm_resources><lrm_resource id='app'>\
             <lrm_rsc_op id='app_last_0' operation='start' rc-code='0' op-status='0' exec-time='8000'/>\
             </lrm_resource></lrm_resources></lrm></node_state></status></cib>",
        )
        .unwrap();

        assert_eq!(start(23).slowness(&before), None);
        assert!(start(24).slowness(&before).unwrap().contains("has taken 8s before"));
    }

    #[test]
    fn a_running_operation_extends_a_flexible_deadline_once() {
        let mut fixed = Deadline::fixed(Duration::ZERO);
        fixed.extend_for(&[start(120)]);
        assert!(fixed.has_expired());

        let mut flexible = Deadline::flexible(Duration::ZERO);
        flexible.extend_for(&[start(120)]);
        assert!(flexible.time_left() > WAIT);

        flexible.at = Instant::now();
        flexible.extend_for(&[start(1)]);
        assert!(flexible.has_expired());
    }
}
