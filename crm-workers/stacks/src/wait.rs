//! Waits for the result of a setup or a repair, and reports the progress.
//!
//! A service is *protected* if another node could take it over.

use std::time::{Duration, Instant};

use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::problems::{self, Assessment, Code, Problem, Severity};
use crm_client::service::{Service, Serving};
use crm_language::message::Message;

const POLL: Duration = Duration::from_secs(1);
/// The shortest time between two progress notes.
const NOTE_PERIOD: Duration = Duration::from_secs(10);
/// How long the cluster may be idle, with no copy catching up, before the wait fails.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// How long the prediction of failovers may take, which matters in a large cluster.
const PREDICTION_BUDGET: Duration = Duration::from_secs(10);
/// A node that has just started a stack may be too busy to answer in time.
const READINESS_ATTEMPTS: usize = 6;
/// A request would otherwise queue behind the checks that the previous one has started.
const READINESS_PAUSE: Duration = Duration::from_secs(10);

/// Assesses the cluster's current state.
///
/// # Errors
/// The state cannot be read.
pub fn assess(dialog: &mut dyn Dialog) -> Result<Assessment, Failure> {
    let cib = dialog.access().cib()?;
    Ok(problems::assess_within(&cib, dialog.access(), PREDICTION_BUDGET)?)
}

/// Waits until the cluster is idle and `missing` returns `None`. The wait does not time out while the cluster acts
/// or the data of `resource` is being resynchronized.
///
/// # Errors
/// What is still missing at the timeout, or an interruption.
pub fn until(
    dialog: &mut dyn Dialog,
    resource: &str,
    missing: impl Fn(&Assessment) -> Option<Message>,
) -> Outcome {
    let mut last_progress = Instant::now();
    let mut last_note: Option<Note> = None;
    loop {
        std::thread::sleep(POLL);
        let state = dialog.access().state(None)?;
        let assessment = assess(dialog)?;
        let resync = describe_resync(&assessment, resource);
        let reason = match missing(&assessment) {
            Some(reason) => reason,
            None if state.idle => return Ok(()),
            None => Message::error("the cluster is busy"),
        };

        // Any running resynchronization counts: a paused one may be waiting for that of another resource.
        let is_resyncing = resync.is_some() && is_any_resync_running(&assessment);
        let is_acting = state.quorate && !state.idle;
        if is_resyncing || is_acting {
            last_progress = Instant::now();
        }

        if crm_client::sys::interrupted() {
            let help = "the cluster continues; 'crm status' shows the progress";
            return Err(Message::error("the wait was interrupted").help(help).into());
        }
        if last_progress.elapsed() >= IDLE_TIMEOUT {
            return Err(reason.into());
        }

        let text = match resync {
            Some(description) => description,
            None if state.idle => reason.text,
            // While the cluster acts, the reasons change too quickly to be of use.
            None => "the cluster is starting or stopping resources".into(),
        };
        let is_note_due = last_note
            .as_ref()
            .is_none_or(|note| note.printed_at.elapsed() >= NOTE_PERIOD && note.text != text);
        if is_note_due {
            dialog.note(format!("waiting: {text}"));
            last_note = Some(Note { printed_at: Instant::now(), text });
        }
    }
}

/// A progress note that has been printed.
struct Note {
    printed_at: Instant,
    text: String,
}

/// Describes the first resynchronization, running or paused, of the data that `resource` uses.
fn describe_resync(assessment: &Assessment, resource: &str) -> Option<String> {
    for data in assessment.replicated.iter().filter(|data| data.users.contains(resource)) {
        if let Some(copy) = data.copies.iter().find(|copy| copy.resync.is_some()) {
            return Some(data.describe(copy));
        }
    }
    None
}

fn is_any_resync_running(assessment: &Assessment) -> bool {
    let mut copies = assessment.replicated.iter().flat_map(|data| &data.copies);
    copies.any(|copy| copy.resync.is_some() && !copy.is_paused())
}

/// The first problem of these services that is a warning or worse. A failed operation is preferred, because it
/// explains more than its consequences do.
pub fn problem<'a>(assessment: &'a Assessment, services: &[&Service]) -> Option<&'a Problem> {
    let is_ours = |id: &str| services.iter().any(|service| service.has_part(id));
    assessment
        .problems
        .iter()
        .filter(|problem| problem.severity > Severity::Notice)
        .filter(|problem| problem.subject.as_deref().is_some_and(is_ours))
        .min_by_key(|problem| problem.code != Code::OperationFailed)
}

/// The services of a stack.
fn services<'a>(assessment: &'a Assessment, resources: &[String]) -> Vec<&'a Service> {
    let is_ours = |service: &&Service| resources.iter().any(|id| service.has_part(id));
    assessment.services.iter().filter(is_ours).collect()
}

/// Why a service of a stack is not up and protected, if so.
pub fn lack_of_protection(assessment: &Assessment, resources: &[String]) -> Option<Message> {
    let services = services(assessment, resources);
    let service = services
        .iter()
        .find(|service| service.serving != Serving::Up || service.protected != Some(true))?;

    let (reason, help) = match (problem(assessment, &services), &service.risk) {
        (_, Some(risk)) if service.serving == Serving::Up => (risk.text.clone(), risk.help()),
        (Some(problem), _) => (problem.text.clone(), problem.help()),
        _ => {
            let reason = service.reason.as_ref().or(service.evidence.doubt.as_ref());
            (reason.cloned().unwrap_or_default(), "see 'crm status'".into())
        }
    };
    let text = format!("{} is {}: {reason}", service.name, service.summary());
    Some(Message::error(text).help(format!("{help}. The stack stays configured")))
}

/// A service of a stack that has not run on the node that would take it over.
pub fn untested<'a>(assessment: &'a Assessment, resources: &[String]) -> Option<&'a Service> {
    let mut services = services(assessment, resources).into_iter();
    services.find(|service| service.evidence.failover_tested == Some(false))
}

/// Waits until the services of a stack are up and protected, and runs `test` on them. `doubt` is why clients may not be
/// served even then.
///
/// # Errors
/// The services are not up and protected in time, a node could not be checked, or the test has failed.
pub fn for_protection(
    dialog: &mut dyn Dialog,
    resources: &[String],
    doubt: Option<&str>,
    test: impl FnOnce(&mut dyn Dialog) -> Outcome,
) -> Outcome {
    let Some(main) = resources.first() else { return Ok(()) };
    let missing = |assessment: &Assessment| lack_of_protection(assessment, resources);

    // A check that ran during the start may have been inconclusive. Only its repetition ends that doubt.
    until(dialog, main, |assessment| {
        let is_ready =
            |service: &&Service| service.serving == Serving::Up && service.protected != Some(false);
        if services(assessment, resources).iter().all(is_ready) {
            return None;
        }
        missing(assessment)
    })?;

    // What the other nodes lack shows only in comparison with a node that runs the service.
    let unchecked = renew_readiness(dialog)?;
    until(dialog, main, missing)?;

    test(dialog)?;
    until(dialog, main, missing)?;

    report_protection(dialog, resources, &unchecked, doubt)
}

/// Prints the final report. `unchecked` has the reasons why nodes have not repeated their readiness checks.
fn report_protection(
    dialog: &mut dyn Dialog,
    resources: &[String],
    unchecked: &[String],
    doubt: Option<&str>,
) -> Outcome {
    let assessment = assess(dialog)?;
    let mut services = services(&assessment, resources);
    services.sort_by_key(|service| &service.name);
    if let Some(problem) = problem(&assessment, &services) {
        dialog.say(&Message::warning(&problem.text).help(problem.help()));
    }

    let names = Vec::from_iter(services.iter().map(|service| &*service.name)).join(", ");
    let test_command =
        untested(&assessment, resources).and_then(|service| service.evidence.test_command.as_ref());
    let report = match (conclusion(&names, unchecked, doubt)?, test_command) {
        (Some(warning), _) => warning,
        (None, Some(command)) => Message::info(format!("up, failover untested: {names}"))
            .help(format!("'{command}' tests it, and interrupts the service")),
        (None, None) => Message::info(format!("up and protected: {names}")),
    };
    dialog.say(&report);
    Ok(())
}

/// The warning that replaces the all-clear for running services, if there is one.
fn conclusion(
    names: &str,
    unchecked: &[String],
    doubt: Option<&str>,
) -> Result<Option<Message>, Failure> {
    if !unchecked.is_empty() {
        let reasons = unchecked.join("; ");
        let text = format!("{names}: up, but the protection is unknown, because {reasons}");
        let help = "repeat the command, or run 'crm cluster health'. The stack stays configured";
        return Err(Message::error(text).help(help).into());
    }

    Ok(doubt.map(|doubt| {
        Message::warning(format!("{names}: started, but clients may not be served: {doubt}"))
            .help("test the service from a client, before and after a move")
    }))
}

/// Has all nodes repeat their readiness checks. Returns the reasons why some have not.
fn renew_readiness(dialog: &mut dyn Dialog) -> Result<Vec<String>, Failure> {
    let assessment = assess(dialog)?;

    let mut reasons = Vec::<String>::new();
    for _ in 0..READINESS_ATTEMPTS {
        if let Some(reason) = reasons.first() {
            dialog.note(format!("waiting: {reason}"));
            std::thread::sleep(READINESS_PAUSE);
        }

        reasons = problems::renew_readiness(&assessment, dialog.access()).notes;
        if reasons.is_empty() || crm_client::sys::interrupted() {
            break;
        }
    }
    Ok(reasons)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_checked_stack_without_a_doubt_gets_the_all_clear() {
        assert!(matches!(conclusion("db", &[], None), Ok(None)));
        assert!(matches!(conclusion("db", &[], Some("no route")), Ok(Some(_))));
        assert!(conclusion("db", &["n2 has not answered".into()], None).is_err());
    }
}
