//! `dlm_stonith`, the program that `dlm_controld` runs to have a failed node fenced.
//!
//! The scheduler normally fences the same node at the same moment. This program therefore first waits for that
//! fencing, and requests one only if there is none.

use std::io::{IsTerminal as _, Read as _, Write as _};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use crm_api::proto::{FenceRequest, StateReply};
use crm_core::cib::Element;
use crm_core::model::status::fencing::{Attempt, attempts};
use crm_core::model::status::{self, NodeState};
use crm_language::configuration::Configuration;

use crm_client::access::{self, Access};

const USAGE: &str = "Usage: dlm_stonith -n NODEID [-t FAIL_TIME]\n\n\
    Exits with 0 once the node is fenced. Without options, the line node=NODEID is read from standard input.";
/// How long the scheduler gets to begin fencing the node.
const GRACE: Duration = Duration::from_secs(3);
/// The timeout for waiting, and for a request of our own. `dlm_controld` then tries again.
const TIMEOUT: Duration = Duration::from_secs(300);
/// By how many seconds a fencing may precede the failure that `dlm_controld` reports, which notices it a little later.
const NOTICE_DELAY_S: u64 = 10;
const POLL: Duration = Duration::from_millis(100);
const MAX_INPUT: u64 = 64 << 10;

/// Runs the program.
pub fn main(arguments: &[String]) -> ExitCode {
    if matches!(arguments, [option] if option == "-h" || option == "--help") {
        let _ = writeln!(std::io::stdout(), "{USAGE}");
        return ExitCode::SUCCESS;
    }
    let mut input = String::new();
    if arguments.is_empty() && !std::io::stdin().is_terminal() {
        // Unreadable input names no node, which is reported below.
        let _ = std::io::stdin().take(MAX_INPUT).read_to_string(&mut input);
    }
    let outcome = match target(arguments, &input) {
        Some((node, failed_at)) => fence(&mut *access::open(), node, failed_at),
        None => Err(format!("expected the ID of a node\n{USAGE}")),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => {
            let _ = writeln!(std::io::stderr(), "dlm_stonith: {text}");
            ExitCode::FAILURE
        }
    }
}

/// The node's ID, and the time of its failure in seconds of the epoch.
fn target(arguments: &[String], input: &str) -> Option<(u32, Option<u64>)> {
    let given = |name: &str| input.lines().find_map(|line| line.strip_prefix(name));
    let (mut node, mut time) = (given("node="), given("fail_time="));
    for option in arguments.chunks(2) {
        match option {
            [name, value] if name == "-n" => node = Some(value),
            [name, value] if name == "-t" => time = Some(value),
            _ => return None,
        }
    }
    Some((node?.trim().parse().ok()?, time.and_then(|time| time.trim().parse().ok())))
}

fn fence(cluster: &mut dyn Access, node: u32, failed_at: Option<u64>) -> Result<(), String> {
    let before = cluster.cib().map_err(|e| e.to_string())?;
    let started = Instant::now();
    let mut last_seen_fencing = started;
    let name = loop {
        let state = cluster.state(None).map_err(|e| e.to_string())?;
        let member = state.members.iter().find(|member| member.id == node);
        // A node that was removed from the node list can still be fenced by its ID.
        let name = member.map_or_else(|| node.to_string(), |member| member.name.clone());
        if is_known_as_fenced(&state, node) {
            return Ok(());
        }
        // On the Corosync engine the daemon does not see DLM's members, so only the status can tell.
        let is_offline = state.quorate && member.is_some_and(|member| !member.online);
        if state.corosync_api().is_none()
            && is_offline
            && let Some(failed_at) = failed_at
            && is_down_by_fencing(&cluster.cib().map_err(|e| e.to_string())?, &name, failed_at)
        {
            return Ok(());
        }
        if state.fencing.iter().any(|job| job.target == name && job.action != "on") {
            last_seen_fencing = Instant::now();
        }
        if last_seen_fencing.elapsed() >= GRACE {
            break name;
        }
        if started.elapsed() >= TIMEOUT {
            return Err(format!(
                "the fencing of {name} has not ended within {} s",
                TIMEOUT.as_secs()
            ));
        }
        std::thread::sleep(POLL);
    };
    // A slow device may confirm a reboot only after the node has rejoined, which the daemon does not count.
    let now = cluster.cib().map_err(|e| e.to_string())?;
    if last_fencing(&now, &name).is_some_and(|last| Some(last) != last_fencing(&before, &name)) {
        return Ok(());
    }
    let action = Configuration::new(&now).properties().fencing_action();
    let request = FenceRequest {
        node: name.clone(),
        action: action.into(),
        timeout_ms: TIMEOUT.as_secs() * 1000,
        client: "dlm_stonith".into(),
        ..FenceRequest::default()
    };
    cluster.fence(&request).map(drop).map_err(|error| format!("{name} was not fenced: {error}"))
}

fn is_known_as_fenced(state: &StateReply, node: u32) -> bool {
    state.quorate && state.corosync_api().is_some_and(|api| api.fenced.contains(&node))
}

/// Whether a node was fenced for this failure, and has not been a member since.
fn is_down_by_fencing(cib: &Element, node: &str, failed_at: u64) -> bool {
    last_fencing(cib, node)
        .is_some_and(|it| it.completed.saturating_add(NOTICE_DELAY_S) >= failed_at)
        && status::node_named(cib, node).is_some_and(NodeState::was_fenced)
}

/// The newest record of a successful fencing of a node.
fn last_fencing<'a>(cib: &'a Element, node: &str) -> Option<Attempt<'a>> {
    attempts(cib).rfind(|attempt| attempt.target == node && attempt.has_fenced())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_comes_from_the_options_or_the_input() {
        let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(target(&[], "fail_time=17\nnode=3\n"), Some((3, Some(17))));
        assert_eq!(target(&words("-t 17 -n 2"), ""), Some((2, Some(17))));
        for wrong in ["", "-n", "-n two", "-n 2 -x 1"] {
            assert_eq!(target(&words(wrong), ""), None, "{wrong}");
        }
    }

    #[test]
    fn a_fencing_counts_only_if_it_is_recent_and_the_node_has_not_rejoined() {
        let cib = |origin: &str| {
            let text = format!(
                "<cib><status><node_state uname='a' crm-debug-origin='{origin}'/><fence_history>\
                 <fence_event target='a' action='reboot' status='success' completed='100'/>\
                 </fence_history></status></cib>"
            );
            crm_core::cib::parse(&text).unwrap()
        };
        assert!(is_down_by_fencing(&cib("fenced"), "a", 102));
        assert!(!is_down_by_fencing(&cib("fenced"), "a", 160));
        assert!(!is_down_by_fencing(&cib("view"), "a", 99));
    }

    #[test]
    fn failures_and_unfencing_are_no_evidence() {
        let cib = crm_core::cib::parse(
            "<cib><status><fence_history>\
             <fence_event target='a' action='off' status='success' completed='1'/>\
             <fence_event target='a' action='on' status='success' completed='2'/>\
             <fence_event target='a' action='reboot' status='failed' completed='3'/>\
             </fence_history></status></cib>",
        )
        .unwrap();
        assert_eq!(last_fencing(&cib, "a").unwrap().completed, 1);
        assert!(last_fencing(&cib, "b").is_none());
    }
}
