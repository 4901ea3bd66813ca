//! Starts whose agent could not be executed, for lack of tasks, memory or descriptors.
//!
//! The cluster stops a resource after a failed start, and that stop cannot be executed either. Its failure would block the
//! resource or get the node fenced, although nothing has run. It therefore succeeds.

use std::collections::BTreeSet;

use nix::errno::Errno;

use crate::operation::Operation;
use crate::process::Ending;

/// The resources whose agent has not run since such a start.
#[derive(Debug, Default)]
pub(super) struct Unstarted(BTreeSet<String>);

impl Unstarted {
    /// Takes the end of every run, and adjusts that of such a stop.
    pub(super) fn adjust(&mut self, operation: &Operation, ending: &mut Ending) {
        let is_shortage = |number| {
            matches!(
                Errno::from_raw(number),
                Errno::EAGAIN | Errno::ENOMEM | Errno::EMFILE | Errno::ENFILE
            )
        };
        if !matches!(ending, Ending::NotStarted(error) if error.raw_os_error().is_some_and(is_shortage))
        {
            self.0.remove(&operation.resource);
        } else if operation.action == "start" {
            self.0.insert(operation.resource.clone());
        } else if operation.action == "stop" && self.0.remove(&operation.resource) {
            *ending = Ending::Exited(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::operation::AgentName;

    #[test]
    fn a_stop_needs_no_agent_only_if_none_has_run_for_the_start() {
        let mut unstarted = Unstarted::default();
        let mut succeeds = |action: &str, mut ending| {
            let operation = Operation {
                resource: "vip".into(),
                agent: AgentName { class: "lsb".into(), provider: None, kind: "vip".into() },
                implementation: None,
                action: action.into(),
                interval: Duration::ZERO,
                timeout: Duration::ZERO,
                start_delay: Duration::ZERO,
                params: Default::default(),
                key: String::new(),
            };
            unstarted.adjust(&operation, &mut ending);
            matches!(ending, Ending::Exited(0))
        };
        let refused = || Ending::NotStarted(Errno::EAGAIN.into());
        assert!(!succeeds("stop", refused()));
        assert!(!succeeds("start", refused()) && succeeds("stop", refused()));
        assert!(!succeeds("start", refused()) && !succeeds("start", Ending::Exited(1)));
        assert!(!succeeds("stop", refused()));
    }
}
