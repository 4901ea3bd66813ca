//! Waits for the end of a setup or a repair, and shows how it goes.

use std::time::{Duration, Instant};

use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::problems::{self, Assessment, Code, Problem, Severity};
use crm_client::service::{Service, Serving};
use crm_language::message::Message;

const POLL: Duration = Duration::from_secs(1);
const NOTE_PERIOD: Duration = Duration::from_secs(10);
/// How long the cluster may be idle, with no copy catching up, before the wait fails.
const PATIENCE: Duration = Duration::from_secs(45);
/// For the prediction in a large cluster.
const BUDGET: Duration = Duration::from_secs(10);
/// A node that has just started a stack may be too busy to answer in time.
const READINESS_ATTEMPTS: usize = 6;
/// A request would otherwise queue behind the checks that the previous one has started.
const READINESS_PAUSE: Duration = Duration::from_secs(10);

/// The current state.
///
/// # Errors
/// It cannot be read.
pub fn assess(dialog: &mut dyn Dialog) -> Result<Assessment, Failure> {
    let cib = dialog.access().cib()?;
    Ok(problems::assess_within(&cib, dialog.access(), BUDGET)?)
}

/// Waits until the cluster is idle and `missing` finds nothing, for as long as the cluster acts or the data of `resource` is copied.
///
/// # Errors
/// What is still missing.
pub fn until(
    dialog: &mut dyn Dialog,
    resource: &str,
    missing: impl Fn(&Assessment) -> Option<Message>,
) -> Outcome {
    let (mut hopeful, mut noted) = (Instant::now(), None::<(Instant, String)>);
    loop {
        std::thread::sleep(POLL);
        let state = dialog.access().state(None)?;
        let it = assess(dialog)?;
        let mut data = it.replicated.iter().filter(|data| data.users.contains(resource));
        let resync = data.find_map(|data| {
            Some(data.describe(data.copies.iter().find(|copy| copy.resync.is_some())?))
        });
        let Some(message) =
            missing(&it).or((!state.idle).then(|| Message::error("the cluster is busy")))
        else {
            return Ok(());
        };
        // A paused resynchronization may be waiting for that of another resource.
        let mut copies = it.replicated.iter().flat_map(|data| &data.copies);
        let is_copying = copies.any(|copy| copy.resync.is_some() && !copy.is_paused());
        if resync.is_some() && is_copying || state.quorate && !state.idle {
            hopeful = Instant::now();
        }
        if crm_client::sys::interrupted() {
            return Err(Message::error("the wait was interrupted")
                .help("the cluster continues; 'crm status' shows the progress")
                .into());
        }
        if hopeful.elapsed() >= PATIENCE {
            return Err(message.into());
        }
        // While the cluster acts, the reasons change too quickly to be of use.
        let text = resync.unwrap_or(if state.idle {
            message.text
        } else {
            "the cluster is starting or stopping resources".into()
        });
        if noted.as_ref().is_none_or(|(time, last)| time.elapsed() >= NOTE_PERIOD && *last != text)
        {
            dialog.note(format!("waiting: {text}"));
            noted = Some((Instant::now(), text));
        }
    }
}

/// The first warning about one of these services, or worse. A failure says more than its consequences.
pub fn problem<'a>(it: &'a Assessment, services: &[&Service]) -> Option<&'a Problem> {
    let is_ours = |problem: &&Problem| {
        problem.subject.as_ref().is_some_and(|name| services.iter().any(|it| it.has_part(name)))
    };
    it.problems
        .iter()
        .filter(|it| it.severity > Severity::Notice)
        .filter(is_ours)
        .min_by_key(|it| it.code != Code::OperationFailed)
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
        (_, Some(risk)) if service.serving == Serving::Up => (risk.text.clone(), risk.help.clone()),
        (Some(problem), _) => (problem.text.clone(), problem.help.clone()),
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
/// They are not, and nothing is about to change that; a node could not be checked; or the test has failed.
pub fn for_protection(
    dialog: &mut dyn Dialog,
    resources: &[String],
    doubt: Option<&str>,
    test: impl FnOnce(&mut dyn Dialog) -> Outcome,
) -> Outcome {
    let Some(main) = resources.first() else { return Ok(()) };
    let missing = |assessment: &Assessment| lack_of_protection(assessment, resources);

    until(dialog, main, missing)?;
    // What the other nodes lack shows only beside one that runs the service.
    let unchecked = renew_readiness(dialog)?;
    until(dialog, main, missing)?;

    test(dialog)?;
    until(dialog, main, missing)?;

    let it = assess(dialog)?;
    let mut services = services(&it, resources);
    services.sort_by_key(|it| &it.name);
    if let Some(problem) = problem(&it, &services) {
        dialog.say(&Message::warning(&problem.text).help(&problem.help));
    }

    let names = Vec::from_iter(services.iter().map(|service| &*service.name)).join(", ");
    let test_command =
        untested(&it, resources).and_then(|service| service.evidence.test_command.as_ref());
    let report = match (conclusion(&names, &unchecked, doubt)?, test_command) {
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

/// Has all nodes repeat their readiness checks. Returns why some have not, if so.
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
