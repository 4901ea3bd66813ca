//! Attributes of the node that agents set, for rules and for the health strategy.

use std::io::{self, Write as _};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::cluster_status::ClusterStatus;
use crate::declare::{Code, Context, Failure};

/// The exit statuses of `attrd_updater` and of the other commands for an attribute that is not set.
const NOT_FOUND: [i32; 2] = [78, 105];

/// The health of a node as the cluster knows it: values of `#health-...` attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Colour {
    /// Well.
    Green,
    /// To be watched.
    Yellow,
    /// Resources should leave.
    Red,
}

impl Colour {
    /// The attribute's value.
    pub fn name(self) -> &'static str {
        match self {
            Self::Green => "green",
            Self::Yellow => "yellow",
            Self::Red => "red",
        }
    }
}

/// Sets an attribute of this node; the parameter `dampen` says after which time it is passed on.
pub fn set(context: &Context, name: &str, value: &str) {
    if send(context, name, value).is_none() {
        tell(context, name, &["-U", value]);
    }
}

/// Hands a short and plain value to the daemon's socket for agents, which costs far less than `attrd_updater`. There
/// is no answer, which only an operation that recurs can afford.
fn send(context: &Context, name: &str, value: &str) -> Option<()> {
    let socket = run_directory_if_recurring(context)?.join("updates/socket");
    let delay = crm_scalar::milliseconds(context.text("dampen").unwrap_or("0"))?;
    let is_plain = |text: &str| text.len() < 2048 && text.bytes().all(|b| matches!(b, b' '..=b'~'));
    let sender = UnixDatagram::unbound().ok().filter(|_| is_plain(name) && is_plain(value))?;
    sender.set_nonblocking(true).ok()?;
    sender.send_to(format!("{name}\n{delay}\n{value}").as_bytes(), socket).ok().map(drop)
}

fn run_directory_if_recurring(context: &Context) -> Option<&Path> {
    let recurs = context.meta("interval").is_some_and(|interval| interval != "0");
    context.variable("CRM_RUN_DIR").filter(|_| recurs).map(Path::new)
}

/// Deletes it.
pub fn delete(context: &Context, name: &str) {
    tell(context, name, &["-D"]);
}

/// Without a cluster there is nobody to tell: that is said, and no failure.
fn tell(context: &Context, name: &str, arguments: &[&str]) {
    let dampen = context.text("dampen").unwrap_or("0");
    let status = Command::new(directory(context).join("attrd_updater"))
        .args(["-n", name, "-d", dampen])
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status();
    if !status.is_ok_and(|status| status.success()) {
        let _ = writeln!(io::stderr(), "WARNING: the attribute {name} could not be set");
    }
}

/// Says how much this instance wants to be promoted; `None`: it must not be.
pub fn promotion(context: &Context, score: Option<u32>) {
    if score.is_some_and(|score| is_repeated(context, score)) {
        return;
    }
    set_promotion(context, score.map(|score| score.to_string()).as_deref());
}

/// Whether the cluster has this score. The daemon's file may not show the
/// agent's latest change yet, so the agent's own record must agree with it.
pub fn has_promotion_score(context: &Context, score: u32) -> bool {
    let recorded = last_score(context).and_then(|path| std::fs::read_to_string(path).ok());
    recorded == Some(score.to_string()) && is_published(context, score)
}

/// The file with the score that this instance has set last. It is absent while a change is not confirmed.
fn last_score(context: &Context) -> Option<PathBuf> {
    let name = format!("promotion-score.{}", context.instance().replace('/', "_"));
    Some(Path::new(context.variable("CRM_RUN_DIR")?).join(name))
}

/// Rules out the promotion of this instance. A deleted score would not: a location constraint can outweigh it.
pub fn forbid_promotion(context: &Context) {
    set_promotion(context, Some("-INFINITY"));
}

fn set_promotion(context: &Context, score: Option<&str>) {
    let arguments = score.map_or(vec!["-D"], |score| vec!["-v", score]);
    // Without the record, the next notification only calls `crm_master` again.
    let record = last_score(context).inspect(|path| _ = std::fs::remove_file(path));
    let status = Command::new(directory(context).join("crm_master"))
        .args(["-Q", "-l", "reboot"])
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status();
    if !status.is_ok_and(|status| status.success()) {
        let _ = writeln!(io::stderr(), "WARNING: the promotion score could not be set");
    } else if let Some((path, score)) = record.zip(score) {
        let _ = std::fs::write(path, score);
    }
}

/// Whether a recurring monitor states the score that the daemon has already.
fn is_repeated(context: &Context, score: u32) -> bool {
    run_directory_if_recurring(context).is_some() && has_promotion_score(context, score)
}

/// Whether the daemon's file has this score.
fn is_published(context: &Context, score: u32) -> bool {
    let Some(run) = context.variable("CRM_RUN_DIR") else { return false };
    let known = std::fs::read_to_string(Path::new(run).join("promotion-scores"));
    let own = format!("{} {score}\n", current_id(context));
    known.is_ok_and(|known| known.split_inclusive('\n').any(|line| line == own))
}

/// What the cluster calls this instance, which may have been renamed since its start.
pub fn current_id(context: &Context) -> &str {
    context.variable(crm_scalar::RENAMED_TO).unwrap_or(context.instance())
}

/// Where the commands of the cluster are.
fn directory(context: &Context) -> &Path {
    Path::new(context.variable("HA_SBIN_DIR").unwrap_or("/usr/sbin"))
}

/// Runs a command of the cluster and returns its output, or `None` if it found nothing. If the cluster does not
/// answer, the failure has the code [`Code::Degraded`]. An agent that is run by hand may have no cluster.
fn ask(context: &Context, program: &str, arguments: &[&str]) -> Result<Option<String>, Failure> {
    let output = Command::new(directory(context).join(program))
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .output();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let error = match output {
        Ok(output) if output.status.success() => return Ok(Some(text(&output.stdout))),
        Ok(output) if NOT_FOUND.map(Some).contains(&output.status.code()) => return Ok(None),
        Ok(output) => text(&output.stderr),
        Err(error) => error.to_string(),
    };
    if context.variable("CRM_RUN_DIR").is_none() {
        return Ok(None);
    }
    Err(Failure::new(Code::Degraded, format!("{program} failed: {error}")))
}

/// The nodes that have an attribute, with its value.
pub fn everywhere(context: &Context, name: &str) -> Result<Vec<(String, String)>, Failure> {
    let text = ask(context, "attrd_updater", &["-n", name, "-Q", "-A"])?;
    Ok(text.unwrap_or_default().lines().filter_map(host_and_value).collect())
}

/// This resource's promotion score on a node, if it has one and the cluster answers.
pub fn promotion_of(context: &Context, node: &str) -> Option<u32> {
    published_score(context, node)?.parse().ok()
}

/// The text of that score, which may also be one that forbids the promotion.
pub fn published_score(context: &Context, node: &str) -> Option<String> {
    ask(context, "crm_master", &["-l", "reboot", "-N", node, "-G", "-q"]).ok()?
}

/// Whether the cluster has promoted this resource on another node.
pub fn is_promoted_elsewhere(context: &Context) -> bool {
    let located = ask(context, "crm_resource", &["--resource", current_id(context), "--locate"]);
    let own = context.node();
    located.ok().flatten().unwrap_or_default().lines().any(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        matches!(words[..], [.., node, "Promoted" | "Master"] if !node.eq_ignore_ascii_case(&own))
    })
}

/// The value of a cluster property.
pub fn property(context: &Context, name: &str) -> Result<Option<String>, Failure> {
    let value = ask(context, "crm_attribute", &["-t", "crm_config", "-n", name, "-G", "-q"])?;
    Ok(value.filter(|value| !value.is_empty()))
}

/// Sets a cluster property, and returns when the change is committed. A new property is put into `set`.
pub fn set_property(context: &Context, set: &str, name: &str, value: &str) -> Result<(), Failure> {
    let mut arguments = vec!["-t", "crm_config", "-n", name, "-v", value];
    if property(context, name)?.is_none() {
        arguments.extend(["-s", set]);
    }
    ask(context, "crm_attribute", &arguments).map(drop)
}

/// Deletes a cluster property, if it exists.
pub fn delete_property(context: &Context, name: &str) -> Result<(), Failure> {
    ask(context, "crm_attribute", &["-t", "crm_config", "-n", name, "-D"]).map(drop)
}

/// The state of the nodes and resources.
pub fn cluster_status(context: &Context) -> Result<ClusterStatus, Failure> {
    let xml = ask(context, "crm_mon", &["-1", "--output-as=xml"])?;
    Ok(ClusterStatus(xml.unwrap_or_default()))
}

/// A line like `name="x" host="node1" value="5"`.
fn host_and_value(line: &str) -> Option<(String, String)> {
    let part = |name: &str| {
        let (_, rest) = line.split_once(&format!("{name}=\""))?;
        Some(rest.split_once('"')?.0.to_owned())
    };
    Some((part("host")?, part("value")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recurring_operation_sends_an_attribute_without_waiting() {
        let run = tempfile::tempdir().unwrap();
        let context = |interval: &str| {
            let pairs = [
                ("CRM_RUN_DIR", run.path().to_str().unwrap()),
                ("OCF_RESKEY_CRM_meta_interval", interval),
                ("OCF_RESKEY_host_list", "192.0.2.1"),
                ("OCF_RESKEY_dampen", "3s"),
            ];
            let environment = pairs.map(|(name, value)| (name.into(), value.into()));
            Context::new(&crate::ping::AGENT, environment.into()).unwrap()
        };
        assert_eq!(send(&context("10000"), "pingd", "1"), None, "no daemon listens");
        std::fs::create_dir(run.path().join("updates")).unwrap();
        let daemon = UnixDatagram::bind(run.path().join("updates/socket")).unwrap();
        assert_eq!(send(&context("0"), "pingd", "1"), None);
        assert_eq!(send(&context("10000"), "pingd", "1\n2"), None);
        assert_eq!(send(&context("10000"), "pingd", "2"), Some(()));
        let mut buffer = [0; 64];
        let length = daemon.recv(&mut buffer).unwrap();
        assert_eq!(&buffer[..length], b"pingd\n3000\n2");
    }

    #[test]
    fn attributes_of_others_are_read() {
        let line = "name=\"pos\" host=\"node1\" value=\"0-1-7\"";
        assert_eq!(host_and_value(line), Some(("node1".into(), "0-1-7".into())));
        assert_eq!(host_and_value("Could not query"), None);
    }
}
