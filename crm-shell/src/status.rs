//! `status`: the cluster at a glance, and with options the forms of `crm_mon`.

use std::io::{IsTerminal as _, Write};

use crm_client::failure::{Failure, Outcome};
use crm_client::overview::{Overview, take};
use crm_client::predict::now;
use crm_client::problems;
use crm_core::cib::{Element, parse};
use crm_tools::compat::console::Collected;
use crm_tools::compat::{mon, simulate};

use crate::overview::{self, Look};
use crate::session::Session;

/// `crm status`. A terminal gets one screen, or with `full` the complete overview, which a pipe always gets. With crmsh's
/// other words for options, it prints what `crm_mon` shows.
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

    let words: Vec<String> = words.iter().filter(|word| !word.is_empty()).cloned().collect();
    if words.is_empty() && session.printer.json {
        let overview = look_at(session)?;
        return session.printer.print_json(&overview);
    }

    let size = terminal_size();
    let is_overview = words.is_empty() || (words == ["full"] && size.is_some());
    if is_overview && !session.wants_crmsh_format() {
        let overview = look_at(session)?.with_devices_last();
        let fancy = session.printer.fancy;
        let text = match size.filter(|_| words.is_empty()) {
            Some(size) => overview::screen(&overview, size.map(usize::from), fancy),
            None => {
                overview::text(&overview, Look { fancy, width: size.map(|[columns, _]| columns) })
            }
        };
        session.printer.print(&text);
        return Ok(());
    }
    if words == ["simple"] && session.shadow.is_none() {
        let mut sink = Collected::default();
        let exit = mon::simple_status(session.access.as_mut(), &mut sink);
        return finish(session, &sink, exit.0);
    }
    if session.wants_crmsh_format() || words.iter().any(|word| word.starts_with('-')) {
        return as_crmsh(session, &words);
    }
    with_problems(session, &words)
}

/// The columns and rows of the terminal that the output goes to. None also for one that is too small to read on.
fn terminal_size() -> Option<[u16; 2]> {
    // Without a terminal, asking for its size starts other programs.
    if !std::io::stdout().is_terminal() {
        return None;
    }

    let (columns, rows) = ratatui::crossterm::terminal::size().ok()?;
    (columns >= 40 && rows >= 10).then_some([columns, rows])
}

/// The option of `crm_mon` for a word of crmsh.
fn mon_option(word: &str) -> Result<&'static str, Failure> {
    Ok(match word {
        "bynode" | "bynodes" => "-n",
        "inactive" => "-r",
        "ops" => "-o",
        "timing" => "-t",
        "failcounts" => "-f",
        "verbose" => "-V",
        "full" => "-ncrft",
        "detail" => "-R",
        "brief" => "-b",
        "tickets" => "-c",
        "simple" => "-s",
        "noheaders" => "-D",
        "html" => "--output-as=html",
        "xml" => "--output-as=xml",
        "quiet" => "-Q",
        other => return Err(format!("status: no such option: '{other}'").into()),
    })
}

/// Only the output of `crm_mon`: a script that searches it for a resource must find no further lines.
fn as_crmsh(session: &mut Session, words: &[String]) -> Outcome {
    let mut arguments = vec!["-1".to_string()];
    if words.is_empty() {
        arguments.push("-r".into());
    }

    let mut may_be_value = false;
    for word in words {
        let is_option = word.starts_with('-');
        arguments.push(match mon_option(word) {
            Err(_) if is_option || may_be_value => word.clone(),
            option => option?.into(),
        });
        may_be_value = is_option;
    }
    run_mon(session, arguments)
}

/// The output of `crm_mon` with inactive resources, between the problems and the leftover constraints.
///
/// # Errors
/// A word is not known, or the CIB cannot be read.
pub fn with_problems(session: &mut Session, words: &[String]) -> Outcome {
    let mut arguments = vec!["-1".to_string(), "-r".into()];
    for word in words {
        match word.as_str() {
            "verbose" | "full" => arguments.push("-A".into()),
            "quiet" => {}
            other => arguments.push(mon_option(other)?.into()),
        }
    }

    let text = !words.iter().any(|w| matches!(w.as_str(), "html" | "xml" | "simple"));
    if text && session.shadow.is_none() && session.access.is_live() {
        troubles(session);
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
    Ok(take(session.access.as_mut(), &cib)?)
}

/// Constraints that moves and bans left; they are easily forgotten.
fn leftovers(session: &mut Session) -> Outcome {
    let left = crm_client::overview::leftovers(&session.access.cib()?, now());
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
    session.printer.print("Problems:\n");
    for problem in problems::cause_first(&all) {
        session.printer.print(&format!("  * {}\n", problem.text));
    }
    session.printer.print("\n");
}

/// The part about resources.
///
/// # Errors
/// The CIB cannot be read.
pub fn resources(session: &mut Session) -> Outcome {
    let arguments = vec!["-1".into(), "-r".into(), "--include=none,resources".into()];
    let (mut sink, exit) = output_of_mon(session, arguments)?;
    // For a running cluster, crm_mon always begins with a line about its daemon.
    if let Some((_, rest)) =
        sink.out.split_once('\n').filter(|_| exit == 0 && session.access.is_live())
    {
        sink.out = rest.into();
    }
    finish(session, &sink, exit)
}

fn run_mon(session: &mut Session, arguments: Vec<String>) -> Outcome {
    let (sink, exit) = output_of_mon(session, arguments)?;
    finish(session, &sink, exit)
}

fn output_of_mon(
    session: &mut Session,
    mut arguments: Vec<String>,
) -> Result<(Collected, u8), Failure> {
    let shadow = shadow_file(session)?;
    if let Some(file) = &shadow {
        arguments.push("--xml-file".into());
        arguments.push(file.path().to_string_lossy().into_owned());
    }
    let mut sink = Collected::default();
    let exit = mon::run(&arguments, &mut sink);
    Ok((sink, exit.0))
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
