//! Collecting a report: what a node knows about itself and the past, in a directory that another can read.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crm_core::cib::Element;
use crm_language::agents::Agents;
use crm_language::configuration::Configuration;
use crm_language::{Kind, agent};
use crm_messaging::proto::{Event, EventQuery, InputInfo};
use regex::Regex;

use super::report::{EVENTS, INPUTS, conceal, log_of, masked, output, secrets, without_key};
use crate::failure::Failure;
use crate::session::Session;

/// The newest transition inputs that are taken along.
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
    /// `cluster.conf`.
    pub config: PathBuf,
}

/// Writes a report of this node into `directory`, which must be new or empty. What could not be
/// had is listed in `report.txt` instead of failing the rest.
///
/// # Errors
/// The directory cannot be written.
pub fn collect(
    session: &mut Session,
    directory: &Path,
    wanted: &Wanted,
) -> Result<Vec<String>, Failure> {
    let mut remarks = Vec::new();
    let state = session.access.state(None);
    let host = || nix::unistd::gethostname().ok().and_then(|h| h.into_string().ok());
    let node = match &state {
        Ok(state) => state.local_node.clone(),
        Err(_) => host().unwrap_or_else(|| "node".into()),
    };
    let place = directory.join(&node);
    let writer = Writer { place: place.clone(), secrets: secrets(&wanted.hidden)? };
    // It has logs and configurations: for its owner only.
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(place.join(INPUTS))
        .map_err(|e| Failure::from(format!("cannot make {}: {e}", place.display())))?;
    match state {
        Ok(state) => writer.write("state.txt", &format!("{state:#?}\n"))?,
        Err(e) => remarks.push(format!("no state of the daemon: {e}")),
    }
    match session.access.cib() {
        Ok(cib) => documents(session, &writer, &cib, wanted)?,
        Err(e) => remarks.push(format!("no configuration: {e}")),
    }
    past(session, &writer, wanted, &mut remarks)?;
    match crm_tools::files::read_cluster_conf(&wanted.config) {
        Ok(text) => {
            writer.write("cluster.conf", &without_key(&text))?;
            log(&writer, &text, &mut remarks)?;
        }
        Err(e) => remarks.push(format!("no {}: {e}", wanted.config.display())),
    }
    writer.write("versions.txt", &versions())?;
    let mut text = format!(
        "Report of {node}, made by crm {}\nat {}\n\n",
        env!("CARGO_PKG_VERSION"),
        jiff::Zoned::now().strftime("%Y-%m-%d %H:%M:%S %:z")
    );
    text.push_str(
        "Each directory is one node's; put those of several nodes side by side, and\n'crm history \
         source DIRECTORY' reads them together. Values of parameters whose\nnames fit ",
    );
    text.push_str(&format!(
        "{} are masked; the key of the cluster is never in it.\n",
        wanted.hidden.join(", ")
    ));
    for remark in &remarks {
        text.push_str(&format!("\nMissing: {remark}\n"));
    }
    Writer { place: directory.to_path_buf(), ..writer }.write("report.txt", &text)?;
    Ok(remarks)
}

struct Writer {
    place: PathBuf,
    secrets: Option<Regex>,
}

impl Writer {
    /// Writes a file without the secrets that stand in its text.
    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.place.join(name);
        let text = match &self.secrets {
            Some(secrets) => conceal(secrets, text),
            None => text.into(),
        };
        std::fs::write(&path, text.as_bytes())
            .map_err(|e| format!("cannot write {}: {e}", path.display()).into())
    }
}

fn documents(
    session: &mut Session,
    writer: &Writer,
    cib: &Element,
    wanted: &Wanted,
) -> Result<(), Failure> {
    let shown = masked(cib, &wanted.hidden);
    writer.write("cib.xml", &shown.to_pretty())?;
    let configuration = Configuration::new(&shown);
    let style = configuration.style();
    let mut text = String::new();
    for object in configuration.select(&[], &configuration)?.objects {
        text.push_str(&configuration.show(&object, &style));
        text.push('\n');
    }
    writer.write("configuration.txt", &text)?;
    // A status that cannot be printed is missing from the report, no more.
    let status = session.text_of(|s| crate::status::print(s, &["ops".to_string()]));
    writer.write("status.txt", &status.unwrap_or_default())?;
    writer.write("agents.txt", &agents(session.agents.as_mut(), &configuration))
}

fn agents(agents: &mut dyn Agents, configuration: &Configuration) -> String {
    let mut names: Vec<(String, String)> = Vec::new();
    for object in configuration.objects() {
        if object.kind != Kind::Primitive {
            continue;
        }
        let Some(e) = configuration.resolved(object.element) else { continue };
        let name = agent(&e);
        if names.iter().any(|(n, _)| *n == name) {
            continue;
        }
        let get = |a: &str| e.attr(a).unwrap_or_default();
        let known = agents.metadata(get("class"), e.attr("provider"), get("type"));
        let about = known.map_or("not on this node".to_string(), |m| m.short.clone());
        names.push((name, about));
    }
    names.iter().map(|(name, about)| format!("{name}: {}\n", about.trim())).collect()
}

fn past(
    session: &mut Session,
    writer: &Writer,
    wanted: &Wanted,
    remarks: &mut Vec<String>,
) -> Result<(), Failure> {
    let query =
        EventQuery { since_ms: wanted.from_ms, until_ms: wanted.to_ms, ..EventQuery::default() };
    match session.access.events(&query) {
        Ok(events) => writer.write(EVENTS, &lines(&events))?,
        Err(e) => {
            // The file marks the directory as a node's.
            writer.write(EVENTS, "")?;
            remarks.push(format!("no events: {e}"));
        }
    }
    let inputs = match session.access.inputs() {
        Ok(list) => list.inputs,
        Err(e) => {
            remarks.push(format!("no transition inputs: {e}"));
            return Ok(());
        }
    };
    let inside = |i: &&InputInfo| {
        i.time_ms >= wanted.from_ms && (wanted.to_ms == 0 || i.time_ms <= wanted.to_ms)
    };
    let inputs: Vec<InputInfo> = inputs.iter().filter(inside).cloned().collect();
    if inputs.len() > MAX_INPUTS {
        remarks.push(format!("transition inputs but the newest {MAX_INPUTS} of {}", inputs.len()));
    }
    for info in &inputs[inputs.len().saturating_sub(MAX_INPUTS)..] {
        match session.access.input(&info.name) {
            Ok(cib) => {
                let file = format!("{INPUTS}/{}.xml", info.name);
                writer.write(&file, &masked(&cib, &wanted.hidden).to_pretty())?;
                let time = UNIX_EPOCH + std::time::Duration::from_millis(info.time_ms);
                let file = std::fs::File::options().append(true).open(writer.place.join(file));
                // Its age is told by its time; without it the order by number remains.
                let _ = file.and_then(|f| f.set_modified(time));
            }
            // Dropped meanwhile for a newer one, perhaps.
            Err(e) => remarks.push(format!("{}: {e}", info.name)),
        }
    }
    Ok(())
}

fn lines(events: &[Event]) -> String {
    let line = |e: &Event| serde_json::to_string(e).map(|l| l + "\n").unwrap_or_default();
    events.iter().map(line).collect()
}

fn log(writer: &Writer, config: &str, remarks: &mut Vec<String>) -> Result<(), Failure> {
    match log_of(config) {
        Ok(text) => writer.write("log.txt", &text),
        Err(why) => {
            remarks.push(why);
            Ok(())
        }
    }
}

fn versions() -> String {
    let mut out = format!("crm {}\n", env!("CARGO_PKG_VERSION"));
    if let Ok(system) = nix::sys::utsname::uname() {
        let words = [system.sysname(), system.release(), system.machine()];
        let words: Vec<_> = words.iter().map(|w| w.to_string_lossy()).collect();
        out.push_str(&format!("{}\n", words.join(" ")));
    }
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    if let Some(name) = release.lines().find_map(|l| l.strip_prefix("PRETTY_NAME=")) {
        out.push_str(&format!("{}\n", name.trim_matches('"')));
    }
    let packages = ["resource-agents", "fence-agents", "drbd-utils", "ipvsadm", "ldirectord"];
    for package in packages {
        let version = output("dpkg-query", &["-W", "-f", "${Version}", package])
            .or_else(|| output("rpm", &["-q", "--qf", "%{VERSION}-%{RELEASE}", package]));
        if let Some(version) = version {
            out.push_str(&format!("{package} {version}\n"));
        }
    }
    out
}
