//! `status`: the cluster at a glance, and with options the forms of `crm_mon`.

use std::io::{IsTerminal as _, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use crm_api::proto::{Event, EventQuery};
use crm_client::access::Access;
use crm_client::problems::{self, Daemon};
use crm_core::cib::{Element, parse};
use crm_tools::compat::console::Collected;
use crm_tools::compat::{mon, simulate};

use crate::failure::{Failure, Outcome};
use crate::overview::{self, Happening, Look, Overview, Seen};
use crate::session::Session;

/// `crm status`: without options the overview; with crmsh's words for options, what `crm_mon`
/// shows.
///
/// # Errors
/// An option is not known, or the CIB cannot be read.
pub fn print(session: &mut Session, words: &[String]) -> Outcome {
    if let [word] = words
        && matches!(word.as_str(), "--watch" | "watch" | "-w")
    {
        if !std::io::stdout().is_terminal() {
            let text = "status --watch needs a terminal; 'crm status' prints once";
            return Err(text.into());
        }
        return overview::watch::run(session);
    }
    if words.is_empty() {
        let overview = look_at(session)?;
        if session.printer.json {
            return session.printer.print_json(&overview);
        }
        let fancy = session.printer.fancy;
        // Without a terminal, asking for its size starts other programs.
        let size = if fancy { ratatui::crossterm::terminal::size().ok() } else { None };
        // Less than this is no terminal that anybody reads on.
        let look = Look { fancy, width: size.map(|(columns, _)| columns).filter(|w| *w >= 40) };
        session.printer.print(&overview::text(&overview, look));
        return Ok(());
    }
    if words == ["simple"] && session.shadow.is_none() {
        let mut sink = Collected::default();
        let exit = mon::simple_status(session.access.as_mut(), &mut sink);
        return finish(session, &sink, exit.0);
    }
    let mut arguments = vec!["-1".to_string(), "-r".into()];
    let text = !words.iter().any(|w| matches!(w.as_str(), "html" | "xml" | "simple"));
    if text && session.shadow.is_none() && session.access.is_live() {
        troubles(session);
    }
    for word in words {
        let option = match word.as_str() {
            "bynode" | "bynodes" => "-n",
            "inactive" => "-r",
            "ops" => "-o",
            "timing" => "-t",
            "failcounts" => "-f",
            "verbose" | "full" => "-A",
            "detail" => "-R",
            "brief" => "-b",
            "tickets" => "-c",
            "simple" => "-s",
            "noheaders" => "-D",
            "html" => "--output-as=html",
            "xml" => "--output-as=xml",
            "quiet" => continue,
            other => return Err(format!("status: no such option: '{other}'").into()),
        };
        arguments.push(option.into());
    }
    run_mon(session, arguments)?;
    if text { leftovers(session) } else { Ok(()) }
}

/// The overview of the cluster, or of the document in use.
///
/// # Errors
/// The CIB cannot be read, or its schema is not known.
pub fn look_at(session: &mut Session) -> Result<Overview, Failure> {
    let cib = session.access.cib()?;
    let live = session.shadow.is_none() && session.access.is_live();
    if live {
        problems::require_status(&cib)?;
    }
    let cib = crm_core::cib::upgrade(&cib).map_err(|e| Failure::from(e.to_string()))?;
    let seen = if live { ask(session.access.as_mut()) } else { Seen::default() };
    Ok(overview::overview(&cib, &seen, now()))
}

fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    i64::try_from(now).unwrap_or(i64::MAX)
}

/// What the daemon adds to the CIB. Events are optional; a missing state is reported as a problem.
fn ask(access: &mut dyn Access) -> Seen {
    let mut events = |kinds: &[&str], limit: u32| -> Vec<Event> {
        let kinds = kinds.iter().map(|k| k.to_string()).collect();
        let query = EventQuery { kinds, limit, ..EventQuery::default() };
        access.events(&query).unwrap_or_default()
    };
    let kinds = ["membership", "quorum", "dc", "transition", "operation", "fencing", "commit"];
    Seen {
        events: worth_seeing(events(&kinds, 200)).into_iter().map(happening).collect(),
        joined: events(&["membership"], 100).into_iter().map(happening).collect(),
        attributes: events(&["attribute"], 100).into_iter().map(happening).collect(),
        revisions: access.revisions(None).map(|reply| reply.revisions).unwrap_or_default(),
        daemon: Daemon::ask(access),
    }
}

/// The newest events; half of the places are for those that mattered, which what happens all day would
/// push out of sight.
fn worth_seeing(events: Vec<Event>) -> Vec<Event> {
    let most = overview::RECENT as usize;
    let matters =
        |e: &Event| e.failed || matches!(e.kind.as_str(), "fencing" | "quorum" | "membership");
    let total = events.len();
    let weighty: Vec<usize> =
        (0..total).rev().filter(|at| matters(&events[*at])).take(most / 2).collect();
    let others = (0..total).rev().filter(|at| !weighty.contains(at));
    let mut chosen: Vec<usize> = others.take(most - weighty.len()).chain(weighty.clone()).collect();
    chosen.sort_unstable();
    let mut at = 0;
    let mut events = events;
    events.retain(|_| {
        at += 1;
        chosen.contains(&(at - 1))
    });
    events
}

fn happening(event: Event) -> Happening {
    Happening {
        time: i64::try_from(event.time_ms / 1000).unwrap_or(i64::MAX),
        node: event.node,
        text: event.text,
        failed: event.failed,
    }
}

/// Constraints that moves and bans left; they are easily forgotten.
fn leftovers(session: &mut Session) -> Outcome {
    let left = overview::leftovers(&session.access.cib()?, now());
    if !left.is_empty() {
        session.printer.print("\nLeft by 'resource move' and 'ban':\n");
        for line in left {
            session.printer.print(&format!("  * {line}\n"));
        }
    }
    Ok(())
}

/// The problems, above what `crm_mon` prints.
fn troubles(session: &mut Session) {
    // If the CIB cannot be read, `crm_mon` reports that next.
    let all = problems::ask(session.access.as_mut()).unwrap_or_default();
    if all.is_empty() {
        return;
    }
    session.printer.print("Trouble:\n");
    for problem in &all {
        session.printer.print(&format!("  * {}\n", problem.text));
    }
    session.printer.print("\n");
}

/// The part about resources.
///
/// # Errors
/// The CIB cannot be read.
pub fn resources(session: &mut Session) -> Outcome {
    run_mon(session, vec!["-1".into(), "-r".into(), "--include=none,resources".into()])
}

fn run_mon(session: &mut Session, mut arguments: Vec<String>) -> Outcome {
    let shadow = shadow_file(session)?;
    if let Some(file) = &shadow {
        arguments.push("--xml-file".into());
        arguments.push(file.path().to_string_lossy().into_owned());
    }
    let mut sink = Collected::default();
    let exit = mon::run(&arguments, &mut sink);
    finish(session, &sink, exit.0)
}

fn finish(session: &mut Session, sink: &Collected, code: u8) -> Outcome {
    session.printer.print(&sink.out);
    if code == 0 {
        return Ok(());
    }
    let said = sink.err.trim().to_string();
    Err(match (said.is_empty(), sink.out.is_empty()) {
        (false, _) => said.into(),
        // What was printed says it, as the one line for monitoring.
        (true, false) => Failure::Said,
        (true, true) => Failure::from(format!("failed with code {code}")),
    })
}

/// The document in use as a file of its own, which goes with the value, where `crm_mon` would look at
/// another one.
fn shadow_file(session: &mut Session) -> Result<Option<tempfile::NamedTempFile>, Failure> {
    if session.shadow.is_none() && crm_client::access::shadow::in_use().is_none() {
        return Ok(None);
    }
    let cib: Element = session.access.cib()?;
    Ok(Some(document_file(&cib)?))
}

/// A document as a file of its own, which goes with the value.
fn document_file(cib: &Element) -> Result<tempfile::NamedTempFile, Failure> {
    let failed = |e: std::io::Error| Failure::from(format!("a temporary file: {e}"));
    let mut file = tempfile::NamedTempFile::new().map_err(failed)?;
    file.write_all(cib.to_pretty().as_bytes()).map_err(failed)?;
    Ok(file)
}

/// The status in a document that is not in force.
///
/// # Errors
/// The document cannot be read.
pub fn of_document(session: &mut Session, cib: &Element) -> Outcome {
    let file = document_file(cib)?;
    let path = file.path().to_string_lossy().into_owned();
    let arguments = ["-1", "-r", "--xml-file", &path].map(str::to_string);
    let mut sink = Collected::default();
    let exit = mon::run(&arguments, &mut sink);
    finish(session, &sink, exit.0)
}

/// The scores of the configuration in force.
///
/// # Errors
/// The CIB cannot be read.
pub fn scores(session: &mut Session) -> Outcome {
    let cib = session.access.cib()?;
    if session.printer.json {
        return session.printer.print_json(&score_values(&cib)?);
    }
    run_simulate(session, &cib, vec!["-s".to_string()])
}

/// A score that placement found.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
struct ScoreValue {
    /// `allocation` or `promotion`.
    kind: &'static str,
    resource: String,
    /// None: the instance has no node.
    node: Option<String>,
    /// A number, `INFINITY` or `-INFINITY`.
    score: String,
    /// The step of placement, as Pacemaker names it; promotion is one step.
    step: Option<String>,
}

/// The scores of the text, in its order: as `crm_simulate` has them in its XML.
fn score_values(cib: &Element) -> Result<Vec<ScoreValue>, Failure> {
    let file = document_file(cib)?;
    let path = file.path().to_string_lossy();
    let arguments = ["-s", "--output-as=xml", "-x", &path].map(str::to_string);
    let mut sink = Collected::default();
    let exit = simulate::run(&arguments, &mut sink);
    if exit.0 != 0 {
        return Err(sink.err.trim().into());
    }
    let document = parse(&sink.out).map_err(|e| format!("the scores are not XML: {e}"))?;
    let all = document.child("allocations").into_iter().flat_map(Element::children);
    let value = |e: &Element| {
        let kind = match e.name() {
            "node_weight" => "allocation",
            "promotion_score" => "promotion",
            _ => return None,
        };
        let text = |name| e.attr(name).map(str::to_string);
        Some(ScoreValue {
            kind,
            resource: text("id")?,
            node: text("node"),
            score: text("score")?,
            step: text("function"),
        })
    };
    Ok(all.filter_map(value).collect())
}

/// `crm_simulate` on a document.
///
/// # Errors
/// The scheduler cannot read it.
pub fn run_simulate(session: &mut Session, cib: &Element, mut arguments: Vec<String>) -> Outcome {
    let file = document_file(cib)?;
    arguments.extend(["-x".to_string(), file.path().to_string_lossy().into_owned()]);
    let mut sink = Collected::default();
    let exit = simulate::run(&arguments, &mut sink);
    finish(session, &sink, exit.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_stays_in_sight_behind_daily_work() {
        let event = |seq: u64| Event {
            seq,
            kind: if seq == 3 { "fencing" } else { "operation" }.into(),
            failed: seq == 5,
            ..Event::default()
        };
        let seen = worth_seeing((0..100).map(event).collect());
        let seen: Vec<u64> = seen.into_iter().map(|e| e.seq).collect();
        assert_eq!(seen, [3, 5, 96, 97, 98, 99]);
        assert_eq!(worth_seeing((0..2).map(event).collect()).len(), 2);
    }
}
