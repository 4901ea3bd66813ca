//! `cluster health`: the list of problems, with an exit status.

mod advice;
mod nagios;
mod own_unit;

use std::time::{Duration, Instant};

use crm_client::access::AccessError;
use crm_client::describe::node_list;
use crm_client::problems::{self, Assessment, Code, Examination, Problem, Severity};
use crm_client::service::Service;
use crm_core::cib::upgrade_fully;
use crm_core::model::status::history::base;
use crm_core::rules::Moment;
use crm_core::scalar::condition::{PEER_UNREACHABLE, RESYNC};
use crm_language::message::Message;
use serde_json::json;

use crate::session::{Call, Failure, Outcome, Session};

/// How long the check waits for probes, and for a replica that has just started.
const SETTLE_LIMIT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(500);

/// How long it may take to simulate the loss of each node of a large cluster.
const PREDICTION_LIMIT: Duration = Duration::from_secs(20);

/// The long help of the command.
pub const HELP: &str = "\
Has every node repeat its readiness checks, lists all problems, and adds as notes what 'configure verify', 'lint' and
'assess' find. The exit status is 1 if there is a warning or a critical problem, or one of the severity after --fail-on.
--nagios: the output of a monitoring plug-in. The exit status is 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN).
'upgrade' (in crmsh, 'sles16 [--local]') lists the settings that 'configure upgrade' would drop.";

/// `health [--fail-on <severity> | --nagios | upgrade]`
pub fn health(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.arguments.iter().any(|argument| argument.text == "--nagios") {
        nagios::check(session, call);
        return Ok(());
    }

    match (call.get(0), call.get(1)) {
        _ if call.get(2).is_some() => Err(call.usage()),
        (None, _) => report(session, Severity::Warning),
        (Some("--fail-on"), Some(name)) => {
            let Some(lowest) = Severity::ALL.into_iter().find(|s| s.as_str() == name) else {
                let text =
                    format!("'{name}' is not a severity; expected critical, warning or notice");
                return Err(Message::error(text).at(call.place(1)).into());
            };
            report(session, lowest)
        }
        (Some("upgrade" | "sles16"), None | Some("--local")) => upgrade(session),
        (Some("upgrade" | "sles16"), Some("--fix" | "-f")) => {
            let message = Message::error("health only checks; it cannot fix anything");
            let help = "run 'crm configure upgrade' to upgrade the configuration";
            Err(message.at(call.place(1)).help(help).into())
        }
        (Some("sbd"), _) => {
            let text = "there is no separate check of SBD";
            let help = "'crm cluster health' reports nodes that SBD does not protect, and 'crm sbd status' shows the \
                        disks, watchdogs and timeouts";
            Err(Message::error(text).at(call.place(0)).help(help).into())
        }
        (Some("hawk2"), _) => {
            let text = "there are no ssh keys of hacluster to check: the daemons need none";
            let help = "run 'crm cluster health' to check the cluster";
            Err(Message::error(text).at(call.place(0)).help(help).into())
        }
        _ => Err(call.usage()),
    }
}

fn assess(session: &mut Session) -> Result<Assessment, AccessError> {
    let cib = session.access.cib()?;
    problems::assess(&cib, session.access.as_mut())
}

/// Until its probes have finished, as after an upgrade, the cluster does not know whether a resource is healthy.
fn assess_after_probes(session: &mut Session) -> Result<Assessment, AccessError> {
    let first = assess(session)?;
    let is_probing = first.problems.iter().any(|problem| problem.code == Code::ResourceProbing);
    if !is_probing || !session.access.is_live() {
        return Ok(first);
    }
    // If the wait fails, the problems show what the cluster is still doing.
    let _ = crate::daemon::idle_within(session, SETTLE_LIMIT);
    assess(session)
}

/// Whether a monitor misses a replica of a resource that has just started. The next monitors end that if the replica is healthy.
fn awaits_replica(assessment: &Assessment) -> bool {
    let cluster = &*assessment.cluster;
    let is_recent = |time: i64| {
        let age = u64::try_from(cluster.now.epoch.saturating_sub(time));
        age.is_ok_and(|seconds| seconds < SETTLE_LIMIT.as_secs())
    };
    let has_just_changed = |id: &str| {
        let histories = cluster.histories.iter().filter(|history| base(&history.id) == base(id));
        histories.flat_map(|history| &history.ops).filter_map(|op| op.last_change).any(is_recent)
    };

    assessment.problems.iter().any(|problem| {
        let code = problem.condition.as_ref().map(|condition| condition.code.as_str());
        problem.code == Code::ConditionWarning
            && matches!(code, Some(PEER_UNREACHABLE | RESYNC))
            && problem.subject.as_deref().is_some_and(has_just_changed)
    })
}

fn examine(session: &mut Session) -> Result<Examination, AccessError> {
    let begin = Instant::now();
    let mut earlier = assess_after_probes(session)?;
    while awaits_replica(&earlier) && begin.elapsed() < SETTLE_LIMIT {
        std::thread::sleep(POLL);
        earlier = assess(session)?;
    }

    let mut examination = Examination::new(&earlier, session.access.as_mut(), PREDICTION_LIMIT)?;
    own_unit::examine(session.access.as_mut(), &mut examination);
    Ok(examination)
}

fn message(problem: &Problem) -> Message {
    let Problem { code, severity, text, .. } = problem;
    let help = problem.help();
    let text = format!("{text} [{}: {code}]", severity.as_str());
    match severity {
        Severity::Notice => Message::info(text).help(help),
        Severity::Warning | Severity::Critical => Message::warning(text).help(help),
    }
}

/// An untested failover is no problem, so it gets only a note.
fn untested_failovers(services: &[Service]) -> Option<String> {
    let untested =
        || services.iter().filter(|service| service.evidence.failover_tested == Some(false));
    let first = untested().next()?;
    let names = node_list(untested().map(|service| service.name.as_str()), ", ");

    let mut note = format!("failover untested: {names}");
    if let Some(command) = &first.evidence.test_command {
        note += &format!("; '{command}' tests {}", first.name);
    }
    Some(note)
}

/// The same for the nodes that no fence device has ever reset.
fn untested_fencing(nodes: &[String]) -> Option<String> {
    let first = nodes.first()?;
    let names = node_list(nodes.iter().map(String::as_str), ", ");
    Some(format!(
        "fencing untested: {names}; 'crm cluster fence-test --for-real {first}' on another node resets {first}"
    ))
}

/// Lists every problem, and fails if one has at least the severity `lowest`.
fn report(session: &mut Session, lowest: Severity) -> Outcome {
    let examination = examine(session)?;
    let advice = advice::collect(session, &examination)?;
    let Examination { assessment, notes, .. } = examination;
    let daemon = problems::Daemon::ask(session.access.as_mut());
    let failover = daemon.as_ref().and_then(|it| problems::failover_advice(&assessment.cib, it));
    let all = &assessment.problems;
    let worst = problems::worst(all);
    let healthy = worst < Some(lowest);

    if session.printer.json {
        let findings: Vec<&str> = all.iter().map(|problem| &*problem.text).collect();
        let value = json!({
            "healthy": healthy, "severity": worst, "findings": findings, "problems": all,
            "services": assessment.services, "advice": advice,
        });
        session.printer.print_json(&value)?;
    } else if all.is_empty() {
        session.printer.print("no problems found");
    }
    for problem in problems::cause_first(all) {
        session.printer.say(&message(problem));
    }

    if let Some(note) = untested_failovers(&assessment.services) {
        session.note(note);
    }
    let state = daemon.as_ref().and_then(problems::Daemon::state);
    if let Some(note) = state.and_then(|state| untested_fencing(&state.untested_fencing)) {
        session.note(note);
    }
    if let Some(note) =
        state.and_then(|state| problems::needless_delay(&assessment.cib, state, Moment::now()))
    {
        session.note(note);
    }
    for line in &advice {
        session.printer.say(&line.message());
    }
    notes.into_iter().chain(failover).for_each(|text| session.note(text));
    if let Some(advice) = state.and_then(problems::realtime_advice) {
        session.note(advice);
    }
    let is_member = state.is_some() && !crate::setup::remote::is_joined();
    if is_member && own_unit::stays_down_at_boot() {
        session.note("this node will not rejoin after a reboot; 'crm cluster enable' starts the cluster at boot");
    }
    if healthy { Ok(()) } else { Err(Failure::Said) }
}

/// What an upgrade to the newest schema would lose.
fn upgrade(session: &mut Session) -> Outcome {
    let upgraded = upgrade_fully(&session.access.cib()?, Moment::now());
    let findings = upgraded.map_or_else(|error| vec![error.to_string()], |new| new.lost);
    let healthy = findings.is_empty();
    if session.printer.json {
        session.printer.print_json(&json!({ "healthy": healthy, "findings": findings }))?;
    } else if healthy {
        session.printer.print("no problems found");
    }
    findings.into_iter().for_each(|finding| session.warn(finding));
    if healthy { Ok(()) } else { Err(Failure::Said) }
}

/// The problems to report at the end of a command that changed the membership, without those that the change itself
/// causes for a moment.
///
/// # Errors
/// The CIB cannot be read.
pub fn findings(session: &mut Session) -> Result<Vec<String>, Failure> {
    let passing = [
        Code::ResourceProbing,
        Code::ResourceStarting,
        Code::NodeJoining,
        Code::ServiceInterrupted,
        Code::ProtectionUnknown,
    ];
    let all = problems::ask(session.access.as_mut())?.into_iter();
    Ok(all.filter(|problem| !passing.contains(&problem.code)).map(|problem| problem.text).collect())
}
