//! `crm report`.

use std::path::{Path, PathBuf};

use crm_client::failure::{Failure, Outcome};
use crm_client::history::{self, collect, report};
use crm_language::message::Message;

use crate::command::Call;
use crate::session::Session;

/// `report [<name>]`
pub fn report(session: &mut Session, call: &Call<'_>) -> Outcome {
    if session.shadow.is_some() {
        return Err(
            "a shadow CIB is in use; a report is about the cluster ('cib use' first)".into()
        );
    }
    crate::editor::settle(session)?;
    let now = jiff::Zoned::now();
    let mut wanted = Vec::new();
    let mut name = None;
    let mut words = call.arguments.iter().enumerate();
    while let Some((at, word)) = words.next() {
        let wrong = |text: String| Failure::from(Message::error(text).at(call.place(at)));
        match word.text.as_str() {
            "-d" => wanted.push(Choice::Directory),
            "-S" => wanted.push(Choice::Nodes(Vec::new())),
            "-n" => {
                let Some((_, names)) = words.next() else {
                    return Err(wrong("report: -n requires the names of nodes".into()));
                };
                let names = names.text.split([' ', ',']).filter(|name| !name.is_empty());
                wanted.push(Choice::Nodes(names.map(String::from).collect()));
            }
            // Collecting is always quick, and prints little.
            "-Q" | "-v" => {}
            option @ ("-f" | "-t") => {
                let Some((_, time)) = words.next() else {
                    return Err(wrong(format!("report: {option} requires a time")));
                };
                let time = history::instant(&time.text, &now).map_err(wrong)?;
                wanted.push(if option == "-f" { Choice::From(time) } else { Choice::To(time) });
            }
            option @ ("-u" | "-X") => {
                return Err(wrong(format!(
                    "report: omit {option}: the other nodes are reached through the cluster, not by ssh"
                )));
            }
            option if option.starts_with('-') => {
                return Err(wrong(format!("report: no such option: {option}")));
            }
            _ if name.is_some() => return Err(call.usage()),
            other => name = Some(other.to_string()),
        }
    }
    let stamp = now.strftime("%Y%m%d-%H%M%S");
    write(session, &name.unwrap_or_else(|| format!("crm-report-{stamp}")), &wanted)
}

/// A choice of what is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// A directory, not an archive.
    Directory,
    /// Events since, in milliseconds of the epoch.
    From(u64),
    /// Events until.
    To(u64),
    /// Of the other nodes, only these.
    Nodes(Vec<String>),
}

/// Writes a report of this name and prints where it is.
///
/// # Errors
/// Something of this name is there already, or it cannot be written.
pub fn write(session: &mut Session, name: &str, choices: &[Choice]) -> Outcome {
    let mut wanted =
        collect::Wanted { hidden: session.options.hidden(), ..collect::Wanted::default() };
    for choice in choices {
        match choice {
            Choice::From(time) => wanted.from_ms = *time,
            Choice::To(time) => wanted.to_ms = *time,
            Choice::Nodes(nodes) => wanted.nodes.get_or_insert_default().extend_from_slice(nodes),
            Choice::Directory => {}
        }
    }
    let packed = [".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tar.xz", ".tar.zst"];
    let suffix = packed.iter().find(|s| name.ends_with(*s));
    let base = suffix.and_then(|s| name.strip_suffix(s)).unwrap_or(name);
    let place = Path::new(base);
    let remarks = if choices.contains(&Choice::Directory) {
        vacant(place)?;
        let remarks = gather(session, place, &wanted)?;
        session.printer.print(base);
        remarks
    } else {
        let archive = PathBuf::from(format!("{base}{}", suffix.unwrap_or(&".tar.gz")));
        vacant(&archive)?;
        let failed = |e: std::io::Error| Failure::from(format!("temporary files: {e}"));
        let temporary = tempfile::tempdir().map_err(failed)?;
        let last = place.file_name().ok_or_else(|| Failure::from("a report needs a name"))?;
        let directory = temporary.path().join(last);
        let remarks = gather(session, &directory, &wanted)?;
        report::pack(&directory, &archive)?;
        session.printer.print(&archive.display().to_string());
        remarks
    };
    for remark in remarks {
        session.warn(format!("the report lacks something: {remark}"));
    }
    Ok(())
}

/// Writes the report into a directory. Returns what it lacks.
fn gather(
    session: &mut Session,
    directory: &Path,
    wanted: &collect::Wanted,
) -> Result<Vec<String>, Failure> {
    let config = std::env::var_os("CRM_CONFIG").filter(|c| !c.is_empty());
    // A status that cannot be printed is missing from the report, no more.
    let status = session.text_of(|s| crate::status::with_problems(s, &["ops".to_string()]));
    let machine = collect::Machine {
        config: config.map_or_else(|| "/etc/crm/cluster.conf".into(), PathBuf::from),
        status: status.unwrap_or_default(),
        agents: session.agents.as_mut(),
    };
    Ok(collect::collect(session.access.as_mut(), directory, wanted, Some(machine))?)
}

fn vacant(path: &Path) -> Outcome {
    if path.exists() {
        return Err(format!("{} is there already; choose another name", path.display()).into());
    }
    Ok(())
}
