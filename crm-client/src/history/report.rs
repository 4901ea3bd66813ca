//! Reports as files: directories and archives, without secrets.

use std::borrow::Cow;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command as Process, Stdio};
use std::time::UNIX_EPOCH;

use crm_api::proto::Event;
use crm_core::redact::{Concealer, MASK};
use crm_messaging::config::ClusterConf;

use super::Kept;
use crate::error::{Error, Result};

/// The events of a node, as the daemon keeps them.
pub const EVENTS: &str = "events.jsonl";
/// The events of other nodes that it had fetched, if those nodes could not be reached.
pub const FETCHED: &str = "fetched.jsonl";
/// The nodes that it could not reach for the report, with the reasons, as a JSON object.
pub const UNREACHED: &str = "unreached.json";
/// The CIB, which only the directory of the node that has made the report has.
pub const CIB: &str = "cib.xml";
/// The directory of its transition inputs.
pub const INPUTS: &str = "inputs";
/// The end of a log that is taken along.
const MAX_LOG: u64 = 8 << 20;

/// Masks the secrets in every field of an event that has free text.
pub fn conceal_event(secrets: &Concealer, event: &mut Event) {
    for text in [&mut event.text, &mut event.detail, &mut event.reason] {
        if let Cow::Owned(masked) = secrets.conceal(text) {
            *text = masked;
        }
    }
}

/// `cluster.conf` says where its key is, and may not say what it is.
pub fn without_key(text: &str) -> String {
    let line = |l: &str| match l.split_once(':') {
        Some((name, _)) if name.trim() == "key" => format!("{name}: {MASK}\n"),
        _ => format!("{l}\n"),
    };
    text.lines().map(line).collect()
}

/// The end of the daemon's log: of the file that this `cluster.conf` names, else of the journal.
///
/// # Errors
/// In words, why there is none.
pub fn log_of(config: &str) -> std::result::Result<String, String> {
    log_with(config, &["-t", "crmd", "-t", "crm"])
}

/// The same, with other options by which `journalctl` chooses lines.
pub fn log_with(config: &str, in_journal: &[&str]) -> std::result::Result<String, String> {
    let file = ClusterConf::parse("cluster.conf", config).ok().and_then(|c| c.logging.logfile);
    let Some(file) = file else {
        // Without systemd, 'cluster start' sends the daemon's output to this file.
        if !Path::new("/run/systemd/system").is_dir()
            && let Ok(text) = end_of(&crate::access::socket_path().with_file_name("crmd.err"))
        {
            return Ok(text);
        }
        let of_us = [in_journal, &["--no-pager", "-n", "20000"]].concat();
        return output("journalctl", &of_us)
            .ok_or_else(|| "no log: cluster.conf names no file and there is no journal".into());
    };
    end_of(&file).map_err(|e| format!("no log {}: {e}", file.display()))
}

/// What a program prints, if it is there and does its work.
pub fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let run = Process::new(program).args(arguments).stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&run.stdout).into_owned();
    (run.status.success() && !text.is_empty()).then_some(text)
}

fn end_of(file: &Path) -> std::io::Result<String> {
    use std::io::{Read as _, Seek as _, SeekFrom};
    let mut file = std::fs::File::open(file)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_LOG)))?;
    let mut bytes = Vec::new();
    file.take(MAX_LOG).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Makes an archive of a directory; its name says how it is packed (`.tar`, `.tar.gz`, ...).
///
/// # Errors
/// There is no `tar`, or it failed.
pub fn pack(directory: &Path, archive: &Path) -> Result<()> {
    let (parent, name) = match (directory.parent(), directory.file_name()) {
        (Some(parent), Some(name)) => (parent, name),
        _ => return Err(Error::invalid(format!("{} cannot be packed", directory.display()))),
    };
    let mut tar = Process::new("tar");
    tar.arg("--auto-compress")
        .arg("-cf")
        .arg(local(archive)?)
        .arg("-C")
        .arg(parent)
        .arg("--")
        .arg(name);
    let own = |e: std::io::Error| Error::invalid(format!("{}: {e}", archive.display()));
    std::fs::File::create(archive)
        .and_then(|f| f.set_permissions(std::fs::Permissions::from_mode(0o600)))
        .map_err(own)?;
    run_tar(tar)
}

/// Unpacks an archive into a directory that goes with the value.
///
/// # Errors
/// There is no `tar`, or the file is no archive.
pub fn unpack(archive: &Path) -> Result<tempfile::TempDir> {
    let place = tempfile::tempdir().map_err(|e| Error::invalid(format!("temporary files: {e}")))?;
    let mut tar = Process::new("tar");
    tar.arg("-xf").arg(local(archive)?).arg("-C").arg(place.path()).arg("--no-same-owner");
    run_tar(tar)?;
    Ok(place)
}

/// The path as `tar` takes it for a file: a colon before the first slash would name a host.
fn local(archive: &Path) -> Result<PathBuf> {
    std::path::absolute(archive).map_err(|e| Error::invalid(format!("{}: {e}", archive.display())))
}

fn run_tar(mut tar: Process) -> Result<()> {
    let run = tar.stdin(Stdio::null()).output();
    let run = run.map_err(|e| Error::invalid(format!("tar: {e}")))?;
    if run.status.success() {
        return Ok(());
    }
    Err(Error::invalid(format!("tar: {}", String::from_utf8_lossy(&run.stderr).trim())))
}

/// The nodes of which there is a report in a directory, and where.
pub fn node_directories(directory: &Path) -> Vec<(String, PathBuf)> {
    let mut found = Vec::new();
    gather(directory, 3, &mut found);
    found.sort();
    found
}

fn gather(directory: &Path, depth: usize, found: &mut Vec<(String, PathBuf)>) {
    if directory.join(EVENTS).is_file() {
        let path = directory.canonicalize().unwrap_or_else(|_| directory.to_path_buf());
        let name = path.file_name().and_then(|n| n.to_str()).unwrap_or("node").to_string();
        found.push((name, path));
        return;
    }
    if depth == 0 {
        return;
    }
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|t| t.is_dir()) {
            gather(&entry.path(), depth - 1, found);
        }
    }
}

/// The inputs in a directory.
pub(super) fn kept_inputs(directory: &Path, node: &str) -> Vec<Kept> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            let file = entry.file_name().into_string().ok()?;
            let name = file.strip_suffix(".xml")?;
            let number = name.strip_prefix("pe-")?.split_once('-')?.1.parse().ok()?;
            let meta = entry.metadata().ok()?;
            let time = meta.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
            Some(Kept {
                name: name.to_string(),
                number,
                time_ms: u64::try_from(time.as_millis()).ok()?,
                node: node.to_string(),
                bytes: meta.len(),
                file: Some(entry.path()),
            })
        })
        .collect()
}
