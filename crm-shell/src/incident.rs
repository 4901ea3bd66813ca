//! `incident`: lists incidents, explains one, or sums up the availability of the services.

use crm_client::failure::{Failure, Outcome};
use crm_client::history::{self, History};
use crm_client::incident::{self, Analysis, Incident};

use crate::command::Call;
use crate::history::session::past;
use crate::session::Session;
use crate::usage::Given;

/// The long help of the command.
pub const HELP: &str = "\
Without a name: one line for each incident, oldest first. A failure is a lost node or a failed resource or disk, a planned \
incident is an administrator's action that has interrupted a service, and a minor one has disturbed nothing.
last, the beginning of an ID, or a resource or node for its newest failure: the first cause, the timeline, how long each service was down or ran twice, why the new \
node was chosen, what is still to be done, and what is unknown. 'last' skips minor incidents.
availability: the outages, the downtime and the mean time to recovery of each service.
--since, --until: a period, as in 'history limit': '2026-11-20 14:30', '14:30', yesterday, 2h, 3d.
--markdown: everything, for a ticket or a post-mortem.
--from: read a directory or an archive of 'crm report' instead of the cluster.
It merges the histories of all reachable nodes, and requires the right to read the whole CIB.";

struct Request<'a> {
    /// With its position.
    name: Option<(usize, &'a str)>,
    since_ms: Option<u64>,
    until_ms: Option<u64>,
    is_markdown: bool,
    report: Option<&'a str>,
}

fn parse<'a>(call: &'a Call<'_>) -> Result<Request<'a>, Failure> {
    let given = Given::read(call)?;
    let now = jiff::Zoned::now();
    let request = Request {
        name: given.operand()?.map(|name| (name.at, name.text)),
        since_ms: given.last("--since", |time| history::instant(time, &now))?,
        until_ms: given.last("--until", |time| history::instant(time, &now))?,
        is_markdown: given.has("--markdown"),
        report: given.last("--from", |path| match path {
            "" => Err("--from needs a directory or an archive of 'crm report'".into()),
            path => Ok(path),
        })?,
    };

    if request.since_ms.zip(request.until_ms).is_some_and(|(since, until)| since > until) {
        return Err("the period ends before it begins".into());
    }
    Ok(request)
}

/// `incident`.
pub fn incident(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut request = parse(call)?;
    if request.is_markdown && session.printer.json {
        return Err("choose either --json or --markdown".into());
    }
    request.since_ms = request.since_ms.or(session.history.from_ms);
    request.until_ms = request.until_ms.or(session.history.to_ms);
    let Some(report) = request.report else {
        // At the prompt, more may have happened since the last command.
        session.history.refresh();
        return answer(session, call, &request);
    };
    let mut history = History::default();
    history.set_source(report)?;
    let previous = std::mem::replace(&mut session.history, history);
    let outcome = answer(session, call, &request);
    session.history = previous;
    outcome
}

fn answer(session: &mut Session, call: &Call<'_>, request: &Request<'_>) -> Outcome {
    let mut analysis = past(session, incident::read)?;
    match request.name {
        None | Some((_, "list")) => list(session, &analysis, request),
        Some((_, "availability")) => {
            let availability = analysis.availability(request.since_ms, request.until_ms);
            analysis.notes.iter().for_each(|note| session.note(note));
            match (session.printer.json, request.is_markdown) {
                (true, _) => return session.printer.print_json(&availability),
                (false, true) => session.page(&incident::availability_markdown(&availability)),
                (false, false) => session.page(&incident::availability_text(&availability)),
            }
            Ok(())
        }
        Some((at, name)) => {
            if name == "last" && request.since_ms.or(request.until_ms).is_some() {
                analysis.incidents =
                    analysis.between(request.since_ms, request.until_ms).cloned().collect();
            }
            let found = analysis.find(name).map_err(|error| {
                analysis.notes.iter().for_each(|note| session.note(note));
                error.to_message().at(call.place(at))
            })?;
            let found =
                past(session, |history, access| Ok(incident::complete(found, history, access)))?;
            match (session.printer.json, request.is_markdown) {
                (true, _) => return session.printer.print_json(&found),
                (false, true) => session.page(&incident::markdown(&found)),
                (false, false) => session.page(&incident::text(&found)),
            }
            Ok(())
        }
    }
}

fn list(session: &mut Session, analysis: &Analysis, request: &Request<'_>) -> Outcome {
    let all: Vec<&Incident> = analysis.between(request.since_ms, request.until_ms).collect();
    analysis.notes.iter().for_each(|note| session.note(note));
    if session.printer.json {
        let mut all: Vec<Incident> = all.into_iter().cloned().collect();
        past(session, |history, access| {
            incident::add_details(&mut all, history, access);
            Ok(())
        })?;
        return session.printer.print_json(&all);
    }
    match (all.is_empty(), request.is_markdown) {
        (true, _) if analysis.incidents.is_empty() => session.note("the history has no incident"),
        (true, _) => session.note("there was no incident in this period"),
        (false, true) => session.page(&incident::list_markdown(&all)),
        (false, false) => {
            session.page(&all.iter().map(|it| incident::line(it) + "\n").collect::<String>())
        }
    }
    Ok(())
}
