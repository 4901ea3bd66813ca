//! What the service manager's unit needs of the shell.

pub(crate) mod drop_ins;
pub(crate) mod settings;

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use crm_client::access::{self, Access, AccessError};
use crm_client::{Client, Observer, Planned, Question};
use crm_language::message::Message;

use self::settings::UNIT;
use crate::levels::cluster::{continuation, state_disk, takes_the_quorum};
use crate::printer::Printer;

/// A unit of its own only where Corosync is the engine.
const COROSYNC: &str = "corosync.service";
/// How long the others wait for the daemon to come back before they take the node for lost.
const BACK_WITHIN: Duration = Duration::from_secs(120);
/// How long a stop waits for a copy that is catching up. The other half of `TimeoutStopSec` is for the resources.
const DATA_WITHIN: Duration = Duration::from_secs(15 * 60);
/// How often it is asked whether the daemon has ended.
const LOOK: Duration = Duration::from_millis(100);

/// `crm unit-stop`, for `ExecStop=`: ends the daemon as the job of the service manager wants it. A restart
/// is announced to the other nodes, and services go on meanwhile; a stop moves them away first.
///
/// With `--check`, nothing is stopped, and the exit status is 1 if a restart could not leave the services running.
pub fn stop(arguments: &[String]) -> ExitCode {
    let mut printer = Printer::default();
    if arguments == ["--check"] {
        let Some(refusal) = refusal_of_restart(&mut *access::open()) else {
            return ExitCode::SUCCESS;
        };
        printer.say(&refusal);
        return ExitCode::FAILURE;
    }
    if !arguments.is_empty() {
        printer.say(&Message::error("usage: crm unit-stop [--check]"));
        return ExitCode::from(2);
    }

    let cluster = &mut *access::open();
    let back_within = restarts_in_place(&mut printer).then_some(BACK_WITHIN);
    if back_within.is_none() {
        guard(cluster, &mut printer);
    }
    match end(cluster, back_within) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The service manager sends SIGTERM next, which is a clean stop.
            printer.say(&Message::error(format!("unit-stop: {error}")));
            ExitCode::FAILURE
        }
    }
}

/// Whether the job is a restart from which the daemon returns at once.
fn restarts_in_place(printer: &mut Printer) -> bool {
    let jobs = jobs();
    if !is_restart(&jobs, UNIT) {
        return false;
    }

    let problem = delay_of_corosync(&jobs).or_else(|| drop_ins::prepare_restart().err());
    let Some(problem) = problem else { return true };
    printer.say(&Message::warning(format!("moving the resources away, because {problem}")));
    false
}

/// The daemon has to wait for a Corosync that restarts with it.
fn delay_of_corosync(jobs: &str) -> Option<String> {
    if !is_restart(jobs, COROSYNC) {
        return None;
    }
    let settings = drop_ins::read(COROSYNC).ok()?;
    let delay = settings.preparations().find(|command| command.is_sleep())?;
    Some(format!("{delay} delays the restart of Corosync"))
}

/// Why a restart of the daemon would not leave the services running.
fn refusal_of_restart(cluster: &mut dyn Access) -> Option<Message> {
    let state = cluster.state(None).ok()?;

    let groups = state.groups_on(&state.local_node).join(", ");
    if !groups.is_empty() {
        let text = format!("the daemon is not restarted, because {groups} is in use on this node");
        let help = "run 'crm node standby', 'crm cluster restart' and 'crm node online' to use the new version";
        return Some(Message::error(text).help(help));
    }

    if let Some(problem) = state_disk::problem() {
        let text = format!("the daemon is not restarted, because {problem}");
        let help = "repair the disk, then run 'crm cluster restart' to use the new version";
        return Some(Message::error(text).help(help));
    }

    if let Some(problem) = drop_ins::read(UNIT).map_or_else(Some, |unit| drop_ins::obstacle(&unit))
    {
        let text = format!("the daemon is not restarted, because {problem}");
        let help = format!("{} and 'crm cluster restart'", drop_ins::remedy());
        return Some(Message::error(text).help(help));
    }

    if continuation::rests_on_confirmation(&state)
        && let Some(outage) = Client::new(cluster).cost(Planned::QuorumLoss).outages.first()
    {
        let text = format!(
            "the daemon is not restarted, because its quorum rests on a confirmation, without which {outage}"
        );
        let help = "run 'crm cluster restart' when the other nodes are back or removed, to use the new version";
        return Some(Message::error(text).help(help));
    }

    let text = match takes_the_quorum(cluster, &state) {
        Ok(false) => return None,
        Ok(true) => {
            "the daemon is not restarted, because the other nodes would lose quorum and stop their resources"
        }
        Err(_) => {
            "the daemon is not restarted, because it has not said whether the other nodes need its vote"
        }
    };
    Some(
        Message::error(text)
            .help("run 'crm cluster restart' when all nodes are online, to use the new version"),
    )
}

/// Writes a client's messages to the journal.
struct Journal<'a>(&'a mut Printer);

impl Observer for Journal<'_> {
    fn report(&mut self, message: Message) {
        self.0.say(&message);
    }

    fn confirm(&mut self, _: &Question) -> bool {
        true
    }

    fn wait(&mut self, access: &mut dyn Access, timeout: Duration) -> crm_client::Result<()> {
        Ok(access.state(Some(timeout)).map(drop)?)
    }
}

/// The service manager cannot be refused, so the stop follows in any case. `crm -F cluster stop` ends the wait.
fn guard(cluster: &mut dyn Access, printer: &mut Printer) {
    let Ok(state) = cluster.state(None) else { return };
    let ends_quorum = takes_the_quorum(cluster, &state).unwrap_or(false);
    let shutdown = Planned::Shutdown { node: &state.local_node, ends_quorum };

    // The readiness checks are not repeated: their results could only change a warning.
    let mut journal = Journal(printer);
    let mut client = Client::new(cluster).with_observer(&mut journal);
    let objections = client.objections(shutdown, DATA_WITHIN);
    let outcome = objections.and_then(|objections| client.overrule(shutdown, &objections));
    if let Err(reason) = outcome {
        printer.say(&Message::warning(format!("stopping although {reason}")));
    }
}

/// The jobs of the service manager, one a line; nothing if it does not answer.
fn jobs() -> String {
    let listed = Command::new("systemctl").args(["list-jobs", "--plain", "--no-legend"]).output();
    listed.map(|o| String::from_utf8_lossy(&o.stdout).into_owned()).unwrap_or_default()
}

/// Whether the unit is stopped only to be started again: `NUMBER UNIT TYPE STATE`.
fn is_restart(jobs: &str, wanted: &str) -> bool {
    jobs.lines().any(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        matches!(*words, [_, unit, "restart" | "try-restart", ..] if unit == wanted)
    })
}

/// Asks the daemon to end and waits for it; the unit's own time-out ends the wait.
fn end(cluster: &mut dyn Access, back_within: Option<Duration>) -> Result<(), AccessError> {
    let before = match cluster.state(None) {
        Err(AccessError::NoDaemon { .. }) => return Ok(()),
        answer => answer?.incarnation,
    };
    let back_within = match cluster.shutdown(back_within) {
        // The service manager cannot be refused, so the node is drained instead.
        Err(AccessError::Refused(_)) if back_within.is_some() => {
            cluster.shutdown(None).map(|()| None)
        }
        outcome => outcome.map(|()| back_within),
    }?;
    let started = Instant::now();
    loop {
        match cluster.state(None) {
            Ok(state) if state.incarnation != before => return Ok(()),
            Err(AccessError::NoDaemon { .. }) => return Ok(()),
            // Agents that are at work end first; a restart does not wait for them for ever.
            _ if back_within.is_some_and(|limit| started.elapsed() >= limit) => return Ok(()),
            _ => std::thread::sleep(LOOK),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restart_of_our_own_unit_keeps_services_running() {
        assert!(is_restart("812 crm.service restart running\n", UNIT));
        assert!(is_restart("7 web.service start waiting\n812 crm.service restart running\n", UNIT));
        assert!(!is_restart("812 crm.service stop running\n", UNIT));
        assert!(!is_restart("812 other.service restart running\n", UNIT));
        assert!(!is_restart("No jobs running.\n", UNIT));
    }
}
