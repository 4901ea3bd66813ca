//! The steps that several checks advise.

use crm_core::scalar::step::{Advice, Step};

pub(super) fn why(name: &str) -> Step {
    Step::inspect(format!("crm why {name}"), "has the details")
}

pub(crate) fn incident(name: &str) -> Step {
    Step::inspect(format!("crm incident {name}"), "shows why")
}

pub(super) fn watch() -> Step {
    Step::inspect("crm status --watch", "shows the progress")
}

pub(super) fn log() -> Step {
    Step::inspect("crm corosync log", "shows the daemon's log")
}

pub(super) fn check_again() -> Step {
    Step::inspect("crm cluster health", "checks again")
}

/// A node behind a broken link looks as if it were off.
pub(super) fn check_network() -> Step {
    Step::manual("check the network and the firewalls (by default UDP ports 5405 to 5412)")
}

pub(super) fn start_daemon() -> Step {
    Step::repair("crm cluster start")
}

pub(super) fn restart_daemon() -> Step {
    Step::repair("crm cluster restart")
}

pub(super) fn confirm_off(node: &str) -> Step {
    Step::destructive(format!("crm node clearstate {node}"), format!("power {node} off"))
}

pub(super) fn enable_fencing() -> Step {
    Step::repair("crm configure property stonith-enabled=true").after("define a fence device")
}

pub(super) fn test_fencing() -> Step {
    Step::repair("crm cluster fence-test")
}

pub(super) fn end_maintenance() -> Step {
    Step::repair("crm maintenance off")
}

pub(super) fn cleanup(resource: &str) -> Step {
    Step::repair(format!("crm resource cleanup {resource}"))
}

pub(super) fn refresh(resource: &str) -> Step {
    Step::repair(format!("crm resource refresh {resource}"))
}

pub(super) fn edit(id: &str, purpose: impl Into<String>) -> Step {
    Step::repair(format!("crm configure edit {id}")).which(purpose)
}

/// The advice of an agent, which may be empty.
pub(super) fn of_agent(advice: &Advice) -> Vec<Step> {
    if advice.0.is_empty() { vec![next_of_agent(advice)] } else { advice.0.clone() }
}

/// The first of these steps.
pub(super) fn next_of_agent(advice: &Advice) -> Step {
    let first = advice.0.first().cloned();
    first.unwrap_or_else(|| Step::remark("it ends when the agent no longer reports it"))
}
