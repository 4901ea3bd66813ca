//! Finds the fencings and failed operations that a CIB has recorded since an earlier one.
//!
//! These are the *setbacks* of a change: `--wait` reports them even if the cluster has recovered. A *grave* one fails
//! the request, and any other is a warning. The CIB's records are compared as sets, so the time in each distinguishes a
//! repeated failure from the earlier one.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status::{self, Standing};

/// A fencing or a failed operation. Setbacks are ordered by time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Setback {
    time: i64,
    pub text: String,
    /// A stop has failed, or a node was fenced that was a member before the change.
    pub is_grave: bool,
}

/// The setbacks that the CIB `current` records and the CIB `before` does not, oldest first.
pub(super) fn since(before: &Element, current: &Element) -> Vec<Setback> {
    // Both sets take the members from `before`, so that an old fencing is equally grave in both, and cancels out.
    let old = recorded_in(before, before);
    let all = recorded_in(current, before);
    all.into_iter().filter(|setback| !old.contains(setback)).collect()
}

/// All setbacks that `cib` records. `before` determines which nodes count as members.
fn recorded_in(cib: &Element, before: &Element) -> BTreeSet<Setback> {
    let mut setbacks = failed_operations(cib);

    for fencing in status::fencing::attempts(cib).filter(|attempt| attempt.has_fenced()) {
        // Fencing a node that was already lost before the change is not grave, because the change has not caused it.
        let standing = status::node_named(before, fencing.target).and_then(|node| node.standing());
        setbacks.insert(Setback {
            time: fencing.completed.cast_signed(),
            text: format!("{} was fenced", fencing.target),
            is_grave: standing == Some(Standing::Member),
        });
    }
    setbacks
}

fn failed_operations(cib: &Element) -> BTreeSet<Setback> {
    let mut setbacks = BTreeSet::new();

    for state in status::node_states(cib) {
        let Some(node) = state.name() else { continue };

        for history in state.resources() {
            for operation in history.operations() {
                if !operation.is_last_failure() {
                    continue;
                }
                let action = operation.name();
                // Monitors are left out, because a probe that finds a resource running is also recorded as a failure.
                if action == "monitor" {
                    continue;
                }
                let Some(time) = operation.changed_at() else { continue };

                let text = format!("{action} of {} failed on {node}", history.id());
                setbacks.insert(Setback { time, text, is_grave: action == "stop" });
            }
        }
    }
    setbacks
}
