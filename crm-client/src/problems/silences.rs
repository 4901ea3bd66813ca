//! Nodes that were almost declared failed.

use crm_api::proto::{NodeSuspicions, StateReply};
use crm_core::scalar::step::Step;

use super::{Code, Problem};

/// A silence of this percentage of the failure timeout is a near miss.
const NEAR_MISS_PERCENT: u64 = 60;

/// A notice for each node whose silence approached the timeout that is in force now. `conf` is the text of cluster.conf.
pub(super) fn near_misses(state: &StateReply, conf: &str) -> Vec<Problem> {
    let timeout = state.ring.as_ref().map_or(0, |ring| ring.failure_timeout_ms);
    let is_near = |node: &&NodeSuspicions| {
        timeout > 0 && node.longest_silence_ms > timeout.saturating_mul(NEAR_MISS_PERCENT) / 100
    };
    let notice = |NodeSuspicions { node, longest_silence_ms: silence, .. }: &NodeSuspicions| {
        let consequence = match *silence >= timeout {
            true => format!(", and is declared failed after {timeout} ms"),
            false => format!("; after {timeout} ms it would have been declared failed"),
        };
        let text = format!("{node} was silent for {silence} ms within the last day{consequence}");
        let token = silence.saturating_mul(2).div_ceil(1000).saturating_mul(1000);
        let has_profile =
            crm_messaging::config::entries(conf).iter().any(|it| it.path == "totem.profile");
        let mut set = Step::repair(format!("crm corosync set totem.token {token}"));
        if has_profile {
            set = set.after("remove totem.profile from cluster.conf");
        }
        let steps = [
            set.provided("such pauses or network outages are expected"),
            Step::repair("crm corosync push").which("distributes that"),
            Step::repair("crm corosync reload").which("applies it"),
        ];
        Problem::new(Code::NodeNearTimeout, node, text, steps)
    };
    state.suspicions.iter().filter(is_near).map(notice).collect()
}

#[cfg(test)]
mod tests {
    use crm_api::proto::RingState;

    use super::*;

    fn help(longest_silence_ms: u64, failure_timeout_ms: u64, conf: &str) -> Option<String> {
        let state = StateReply {
            ring: Some(RingState { failure_timeout_ms, ..RingState::default() }),
            suspicions: vec![NodeSuspicions { node: "n2".into(), count: 1, longest_silence_ms }],
            ..StateReply::default()
        };
        near_misses(&state, conf).pop().map(|problem| problem.help())
    }

    #[test]
    fn the_suggested_setting_ends_the_notice() {
        assert_eq!(help(1600, 3300, ""), None);
        assert!(
            help(2600, 3300, "")
                .unwrap()
                .contains("expected, then run 'crm corosync set totem.token 6000'")
        );
        assert_eq!(help(2600, 6000, ""), None);
        let calm = "totem {\n profile: calm\n}\n";
        assert!(help(4000, 5000, calm).unwrap().contains("remove totem.profile"));
    }
}
