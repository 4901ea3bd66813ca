//! Collecting a report: what a node knows about itself and the past, in a directory that another can read.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crm_api::proto::{Event, EventQuery, InputInfo};
use crm_client::history::report::{
    EVENTS, INPUTS, conceal, log_of, masked, output, secrets, without_key,
};
use crm_core::cib::Element;
use crm_language::agents::Agents;
use crm_language::configuration::Configuration;
use crm_language::{Kind, agent};
use regex::Regex;

use super::units;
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
    let cib = session.access.cib();
    let hidden = names_to_mask(&wanted.hidden, cib.as_ref().ok());
    let wanted = &Wanted { hidden, ..wanted.clone() };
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
    match cib {
        Ok(cib) => documents(session, &writer, &cib, wanted)?,
        Err(e) => remarks.push(format!("no configuration: {e}")),
    }
    past(session, &writer, wanted, &mut remarks)?;
    match crm_client::files::read_cluster_conf(&wanted.config) {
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

/// The patterns of `obscure_pattern`, the well-known names, and the names of parameters that are stored as secrets:
/// older transition inputs may have their values. An empty `obscure_pattern` turns masking off.
fn names_to_mask(configured: &[String], cib: Option<&Element>) -> Vec<String> {
    if configured.is_empty() {
        return Vec::new();
    }
    let pairs = cib.into_iter().flat_map(Element::descendants);
    let stored = pairs.filter(|pair| pair.attr("value") == Some(crm_lrm::secrets::REFERENCE));
    let stored = stored.filter_map(|pair| pair.attr("name")).map(str::to_string);
    let all = configured.iter().cloned().chain(crm_core::redact::secret_patterns()).chain(stored);
    all.map(|name| name.to_lowercase())
        .collect::<std::collections::BTreeSet<_>>()
        .into_iter()
        .collect()
}

struct Writer {
    place: PathBuf,
    secrets: Option<Regex>,
}

impl Writer {
    /// Writes a file without the secrets that stand in its text.
    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        self.write_masked(name, &self.conceal(text))
    }

    fn conceal<'a>(&self, text: &'a str) -> std::borrow::Cow<'a, str> {
        self.secrets.as_ref().map_or(text.into(), |secrets| conceal(secrets, text))
    }

    /// Writes a document with its secrets masked. Masking its text instead could break its syntax.
    fn write_document(
        &self,
        name: &str,
        cib: &Element,
        hidden: &[String],
    ) -> Result<Element, Failure> {
        let mut shown = masked(cib, hidden);
        self.conceal_attributes(&mut shown);
        self.write_masked(name, &shown.to_pretty())?;
        Ok(shown)
    }

    /// Masks secrets inside other values, such as `options="--password=x"`.
    fn conceal_attributes(&self, element: &mut Element) {
        let assignments = element.attrs().filter(|(_, value)| value.contains('='));
        let concealed: Vec<(String, String)> =
            assignments.map(|(name, value)| (name.into(), self.conceal(value).into())).collect();
        concealed.iter().for_each(|(name, value)| element.set_attr(name, value));
        element.children_mut().for_each(|child| self.conceal_attributes(child));
    }

    /// Writes a text that is masked already.
    fn write_masked(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.place.join(name);
        crm_client::files::write_private(&path, text.as_bytes())
            .map_err(|e| format!("cannot write {}: {e}", path.display()).into())
    }
}

fn documents(
    session: &mut Session,
    writer: &Writer,
    cib: &Element,
    wanted: &Wanted,
) -> Result<(), Failure> {
    let shown = writer.write_document("cib.xml", cib, &wanted.hidden)?;
    let configuration = Configuration::new(&shown);
    let style = configuration.style();
    let mut text = String::new();
    for object in configuration.select(&[], &configuration)?.objects {
        text.push_str(&configuration.show(&object, &style));
        text.push('\n');
    }
    writer.write_masked("configuration.txt", &text)?;
    // A status that cannot be printed is missing from the report, no more.
    let status = session.text_of(|s| crate::status::print(s, &["ops".to_string()]));
    writer.write("status.txt", &status.unwrap_or_default())?;
    for (_, unit) in units::managed(&configuration) {
        if let Some(journal) = units::journal(&unit, wanted.from_ms, wanted.to_ms) {
            writer.write(&format!("{unit}.log"), &journal)?;
        }
    }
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
        Ok(mut events) => {
            if events.len() >= crm_client::history::MAX_ANSWER {
                remarks
                    .push(format!("events older than the newest {}; use -f and -t", events.len()));
            }
            events
                .iter_mut()
                .for_each(|event| event.text = writer.conceal(&event.text).into_owned());
            writer.write_masked(EVENTS, &lines(&events))?;
        }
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
                writer.write_document(&file, &cib, &wanted.hidden)?;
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
