//! What the daemon takes from `/etc/default/crm` or `/etc/sysconfig/crm`.

use crm_lrm::calls::settings::{self, START_STATE, Variables};
use crmd_core::controller::StartState;

/// The settings of those files.
#[derive(Debug, Default)]
pub(super) struct Environment {
    pub(super) for_agents: Variables,
    pub(super) start_state: Option<StartState>,
    /// What cannot be used. That does not keep the daemon from starting, or from stopping resources.
    pub(super) problem: Option<String>,
}

impl Environment {
    pub(super) fn read() -> Environment {
        match settings::own() {
            Ok(variables) => Environment::of(&variables),
            Err(error) => {
                let problem = Some(format!("{error}; agents run without its variables"));
                Environment { problem, ..Environment::default() }
            }
        }
    }

    fn of(variables: &Variables) -> Environment {
        let value = variables.get(START_STATE).map_or("", String::as_str);
        let state = StartState::parse(value);
        Environment {
            for_agents: settings::for_agents(variables).collect(),
            start_state: state.unwrap_or_default(),
            problem: state.err().map(|why| format!("{START_STATE}={value} is ignored: {why}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_start_state_is_named_and_agents_keep_their_variables() {
        let with = |state: &str| {
            let pairs = [(START_STATE, state), ("https_proxy", "x")];
            Environment::of(&pairs.map(|(name, value)| (name.into(), value.into())).into())
        };
        assert_eq!(with("Standby").start_state, Some(StartState::Standby));
        let wrong = with("asleep");
        assert!(wrong.problem.unwrap().starts_with("PCMK_node_start_state=asleep is ignored"));
        assert_eq!(wrong.for_agents.into_keys().collect::<Vec<_>>(), ["https_proxy"]);
    }
}
