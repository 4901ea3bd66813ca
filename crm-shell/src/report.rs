//! `crm report`.

use std::path::{Path, PathBuf};

use crm_client::failure::{Failure, Outcome};
use crm_client::history::{self, collect, report};

use crate::command::Call;
use crate::session::Session;
use crate::usage::Given;

/// `report [<name>]`
pub fn report(session: &mut Session, call: &Call<'_>) -> Outcome {
    if session.shadow.is_some() {
        return Err(
            "a shadow CIB is in use; a report is about the cluster ('cib use' first)".into()
        );
    }
    crate::editor::settle(session)?;

    let given = Given::read(call)?;
    if let Some(option) = ["-u", "-X"].into_iter().find(|option| given.has(option)) {
        let reason = "the other nodes are reached through the cluster, not by ssh";
        return Err(format!("report: omit {option}: {reason}").into());
    }

    let now = jiff::Zoned::now();
    let mut wanted = Vec::new();
    wanted.extend(given.has("-d").then_some(Choice::Directory));
    wanted.extend(given.has("-S").then(|| Choice::Nodes(Vec::new())));
    for names in given.values("-n") {
        let names = names.text.split([' ', ',']).filter(|name| !name.is_empty());
        wanted.push(Choice::Nodes(names.map(String::from).collect()));
    }
    wanted.extend(given.last("-f", |time| history::instant(time, &now))?.map(Choice::From));
    wanted.extend(given.last("-t", |time| history::instant(time, &now))?.map(Choice::To));

    let name = given.operand()?.map(|name| name.text.to_string());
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
