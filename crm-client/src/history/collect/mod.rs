//! Collects a report: what the nodes know about themselves and the past, in a directory that can be read anywhere.

mod local;
mod others;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crm_api::history_query::Period;
use crm_api::proto::{Event, EventQuery, StateReply};
use crm_core::cib::Element;
use crm_language::configuration::Configuration;

use super::report::{self, CIB, EVENTS, FETCHED, UNREACHED};
use super::{MAX_ANSWER, units};
use crate::access::Access;
use crate::error::{Error, Result};
pub use local::Machine;
use writer::Writer;

/// The newest transition inputs that are taken along: so many of this node, and so many of all others.
const MAX_INPUTS: usize = 500;

/// What is to be in a report.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Events and inputs since then, in milliseconds of the epoch.
    pub from_ms: u64,
    /// Until then; 0: until now.
    pub to_ms: u64,
    /// Names of parameters whose values are masked (`passw*`).
    pub hidden: Vec<String>,
    /// The members to collect from, beside the local one. None: all.
    pub nodes: Option<Vec<String>>,
}

/// A report as a `.tar.gz` file.
#[derive(Clone, Debug, Default)]
pub struct Archive {
    /// Its content.
    pub bytes: Vec<u8>,
    /// What it lacks, as in its `report.txt`.
    pub remarks: Vec<String>,
}

/// Collects a report through the daemon alone, and packs it with `name` as its top directory. This requires the right to
/// read the whole CIB. Without the right to write it, the logs and cluster.conf are missing.
///
/// # Errors
/// The daemon cannot be asked or refuses the user, there is no `tar`, or temporary files cannot be written.
pub fn archive(access: &mut dyn Access, name: &str, wanted: &Wanted) -> Result<Archive> {
    if Path::new(name).file_name().is_none_or(|last| last != name) {
        return Err(Error::invalid(format!("'{name}' cannot be the name of a report's directory")));
    }
    // A report in which everything is missing would hide a refusal.
    access.events(&EventQuery { limit: 1, ..EventQuery::default() })?;
    let failed = |e: std::io::Error| Error::invalid(format!("temporary files: {e}"));
    let temporary = tempfile::tempdir().map_err(failed)?;
    let [directory, file] =
        ["", ".tar.gz"].map(|ending| temporary.path().join(format!("{name}{ending}")));
    let remarks = collect(access, &directory, wanted, None)?;
    report::pack(&directory, &file)?;
    Ok(Archive { bytes: std::fs::read(file).map_err(failed)?, remarks })
}

/// Writes a report into `directory`, which must be new or empty. What could not be had is returned and listed in
/// `report.txt`, instead of failing the rest. Without `machine`, the local node's log comes from its daemon.
///
/// # Errors
/// The directory cannot be written.
pub fn collect(
    access: &mut dyn Access,
    directory: &Path,
    wanted: &Wanted,
    machine: Option<Machine<'_>>,
) -> Result<Vec<String>> {
    let (cib, state) = (access.cib(), access.state(None));
    let hidden = names_to_mask(&wanted.hidden, cib.as_ref().ok());
    let host = || nix::unistd::gethostname().ok().and_then(|h| h.into_string().ok());
    let node = match &state {
        Ok(state) => state.local_node.clone(),
        Err(_) => host().unwrap_or_else(|| "node".into()),
    };
    let root = Writer::new(directory, hidden.clone(), cib.as_ref().ok());
    let writer = root.of_node(&node)?;
    let mut it = Collector { access, wanted, units: BTreeSet::new(), remarks: Vec::new() };
    match &state {
        Ok(state) => writer.write("state.txt", &format!("{state:#?}\n"))?,
        Err(e) => {
            it.remarks.push(format!("no state of the daemon, and nothing of other nodes: {e}"))
        }
    }
    let configuration = match cib {
        Ok(cib) => Some(documents(&writer, &cib)?),
        Err(e) => {
            it.remarks.push(format!("no configuration: {e}"));
            None
        }
    };
    it.units.extend(configuration.iter().flat_map(units::managed).map(|(_, unit)| unit));
    match machine {
        Some(machine) => {
            machine.collect(&writer, configuration.as_ref(), wanted, &mut it.remarks)?
        }
        None => it.logs_of(&writer, &node)?,
    }
    let mut fetched = it.own_events(&writer)?;
    it.own_inputs(&writer)?;

    let asked = state.as_ref().map(|state| others(state, wanted)).unwrap_or_default();
    let unreached: BTreeMap<String, String> = it.members(&root, &asked)?.into_iter().collect();
    it.remarks
        .extend(unreached.iter().map(|(node, why)| format!("{node} could not be reached: {why}")));
    fetched.retain(|event| {
        !asked.contains(&event.recorder) || unreached.contains_key(&event.recorder)
    });
    if !fetched.is_empty() {
        writer.write_events(FETCHED, fetched)?;
    }
    if let Some(json) = serde_json::to_string(&unreached).ok().filter(|_| !unreached.is_empty()) {
        writer.write_masked(UNREACHED, &json)?;
    }
    root.write("report.txt", &summary(&node, &hidden, &it.remarks))?;
    Ok(it.remarks)
}

/// The other members to collect from.
fn others(state: &StateReply, wanted: &Wanted) -> Vec<String> {
    let all = || state.members.iter().map(|member| member.name.clone()).collect();
    let named: BTreeSet<String> = wanted.nodes.clone().unwrap_or_else(all).into_iter().collect();
    named.into_iter().filter(|name| *name != state.local_node).collect()
}

fn summary(node: &str, hidden: &[String], remarks: &[String]) -> String {
    let mut text = format!(
        "Report of {node}, made by crm {}\nat {}\n\nEach directory is one node's, and 'crm history source DIRECTORY' reads \
         them together.\nValues of parameters whose names fit {} are masked; the key of the cluster is never in it.\n",
        env!("CARGO_PKG_VERSION"),
        jiff::Zoned::now().strftime("%Y-%m-%d %H:%M:%S %:z"),
        hidden.join(", ")
    );
    text.extend(remarks.iter().map(|remark| format!("\nMissing: {remark}\n")));
    text
}

/// The patterns of `obscure_pattern`, the well-known names, and the names of parameters that are stored or declared as secrets:
/// older transition inputs may have their values. An empty `obscure_pattern` turns masking off.
fn names_to_mask(configured: &[String], cib: Option<&Element>) -> Vec<String> {
    if configured.is_empty() {
        return Vec::new();
    }
    let pairs = cib.into_iter().flat_map(Element::descendants);
    let stored = pairs.filter(|pair| {
        pair.attr("value") == Some(crm_lrm::secrets::REFERENCE)
            || crm_core::redact::declared::is_secret(pair)
    });
    let stored = stored.filter_map(|pair| pair.attr("name")).map(str::to_string);
    let all = configured.iter().cloned().chain([crm_core::redact::RULE.into()]).chain(stored);
    all.map(|name| name.to_lowercase()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Writes the CIB and the configuration. Returns the latter, without secrets.
fn documents(writer: &Writer, cib: &Element) -> Result<Configuration> {
    let configuration = Configuration::new(&writer.write_document(CIB, cib)?);
    let style = crm_language::Style { unicode: true, ..configuration.style() };
    let mut text = String::new();
    for object in configuration.select(&[], &configuration)?.objects {
        text.push_str(&configuration.show(&object, &style));
        text.push('\n');
    }
    writer.write_masked("configuration.txt", &text)?;
    Ok(configuration)
}

/// Asks the daemon, and notes what is missing.
struct Collector<'a> {
    access: &'a mut dyn Access,
    wanted: &'a Wanted,
    /// The systemd units that resources manage.
    units: BTreeSet<String>,
    remarks: Vec<String>,
}

impl Collector<'_> {
    fn period(&self) -> Period {
        let now_ms = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0);
        Period { from_ms: self.wanted.from_ms, to_ms: self.wanted.to_ms, now_ms }
    }

    /// Writes the local node's events. Returns those that it has fetched from other nodes.
    fn own_events(&mut self, writer: &Writer) -> Result<Vec<Event>> {
        let (since_ms, until_ms) = (self.wanted.from_ms, self.wanted.to_ms);
        let query = EventQuery { since_ms, until_ms, merged: true, ..EventQuery::default() };
        let events = self.access.events(&query).unwrap_or_else(|e| {
            self.remarks.push(format!("no events: {e}"));
            Vec::new()
        });
        let (own, fetched): (Vec<Event>, _) =
            events.into_iter().partition(|it| it.recorder.is_empty());
        if own.len() >= MAX_ANSWER {
            self.remarks.push(format!("events older than the newest {}; use -f and -t", own.len()));
        }
        // Even an empty file marks the directory as a node's.
        writer.write_events(EVENTS, own)?;
        Ok(fetched)
    }

    fn own_inputs(&mut self, writer: &Writer) -> Result<()> {
        let mut inputs = self.access.inputs().map(|list| list.inputs).unwrap_or_else(|e| {
            self.remarks.push(format!("no transition inputs: {e}"));
            Vec::new()
        });
        let period = self.period();
        inputs.retain(|input| period.contains(input.time_ms));
        if inputs.len() > MAX_INPUTS {
            self.remarks
                .push(format!("transition inputs but the newest {MAX_INPUTS} of {}", inputs.len()));
        }
        for info in &inputs[inputs.len().saturating_sub(MAX_INPUTS)..] {
            match self.access.input(&info.name) {
                Ok(cib) => writer.write_input(&info.name, info.time_ms, &cib)?,
                // Dropped meanwhile for a newer one, perhaps.
                Err(e) => self.remarks.push(format!("{}: {e}", info.name)),
            }
        }
        Ok(())
    }
}
