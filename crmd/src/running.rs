//! What the resources of this node run with, kept over the end of a daemon.
//!
//! A file a resource in the run-time directory, in which passwords may be: nobody else can read it.
//! It holds as long as the kernel that it names: after a boot nothing runs.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_lrm::operation::Implementation;
use crm_messaging::proto::peer::Agent;
use crmd_core::controller::{LastRun, Saved, Service};
use serde::{Deserialize, Serialize};

use crate::clock::uptime;

const QUORUM: &str = crm_api::MEMBER_FILE;
/// Follows the boot id there during an announced restart.
const RESTARTING: &str = " restarting";
/// In the runtime directory: when a daemon last entered a view with quorum.
const QUORUM_AT: &str = "quorate-at";
/// In the runtime directory: the files of [`Running::save`].
const SAVED: &str = "saved";
/// Files that are read, at most, and bytes of each.
const FILES_MAX: usize = 10_000;
const BYTES_MAX: u64 = 1 << 20;

/// What is kept of a resource.
#[derive(Debug, Serialize, Deserialize)]
struct Kept {
    /// The kernel's boot id.
    boot: String,
    parameters: BTreeMap<String, String>,
    /// Class, provider and type of the agent; earlier versions did not keep them.
    #[serde(default)]
    agent: Option<[String; 3]>,
    #[serde(default)]
    meta: BTreeMap<String, String>,
    #[serde(default)]
    promoted: bool,
    #[serde(default)]
    implementation: Option<String>,
}

/// The files.
#[derive(Debug)]
pub(crate) struct Running {
    directory: PathBuf,
    boot: String,
}

/// Forgets in this run-time directory that this node has been with a quorum: that was another cluster.
pub(crate) fn forget_quorum(run: &Path) {
    let _ = fs::remove_file(run.join(QUORUM));
    let _ = fs::remove_dir_all(run.join(SAVED));
}

impl Running {
    pub(crate) fn new(directory: PathBuf, boot: String) -> Running {
        Running { directory, boot }
    }

    /// Leaves this for the next daemon. If the write fails, that daemon waits for the other nodes, which is safe.
    pub(crate) fn record(&self, run: LastRun) {
        let path = self.directory.with_file_name(QUORUM);
        let _ = match run {
            LastRun::Left => fs::remove_file(path),
            LastRun::Restarting => fs::write(path, format!("{}{RESTARTING}", self.boot)),
            LastRun::Active => fs::write(path, &self.boot),
        };
    }

    /// What the previous daemon on this kernel has recorded.
    pub(crate) fn last_run(&self) -> LastRun {
        let text = fs::read_to_string(self.directory.with_file_name(QUORUM)).unwrap_or_default();
        match text.strip_prefix(&self.boot) {
            Some("") => LastRun::Active,
            Some(RESTARTING) => LastRun::Restarting,
            _ => LastRun::Left,
        }
    }

    /// The daemon has entered a view with quorum.
    pub(crate) fn stamp_quorum(&self) {
        self.save(QUORUM_AT, Some(&format!("{:?}", uptime())));
    }

    /// A value that changes whenever a daemon enters a view with quorum.
    pub(crate) fn last_quorum(&self) -> Option<String> {
        self.saved(QUORUM_AT).map(|saved| saved.text)
    }

    /// Writes or removes a file for the supervisor and the next daemon. Its first line has the boot id and the uptime.
    pub(crate) fn save(&self, name: &str, text: Option<&str>) {
        let path = self.directory.with_file_name(SAVED).join(name);
        let written = text.map(|text| {
            let ms = uptime().unwrap_or_default().as_millis();
            write(&path, format!("{} {ms}\n{text}", self.boot).as_bytes())
        });
        if let Some(Err(error)) = &written {
            tracing::warn!("cannot write {}: {error}", path.display());
        }
        if !matches!(written, Some(Ok(()))) {
            // An outdated file would be worse than none.
            let _ = fs::remove_file(path);
        }
    }

    /// A file that was saved since the machine booted.
    pub(crate) fn saved(&self, name: &str) -> Option<Saved> {
        let content = fs::read_to_string(self.directory.with_file_name(SAVED).join(name)).ok()?;
        let (head, text) = content.split_once('\n')?;
        let (boot, ms) = head.split_once(' ')?;
        let written = Duration::from_millis(ms.parse().ok()?);
        let age = uptime().map_or(Duration::MAX, |now| now.saturating_sub(written));
        (boot == self.boot).then(|| Saved { text: text.to_string(), age })
    }

    /// The parameters of every resource of which an earlier daemon on this kernel has said that it
    /// runs. What cannot be read is as unknown as if it had not been written.
    pub(crate) fn all(&self) -> BTreeMap<String, Service> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let named = |path: PathBuf| Some((path.file_name()?.to_str()?.to_owned(), path));
        entries
            .take(FILES_MAX)
            .filter_map(|entry| named(entry.path()))
            .filter(|(name, _)| !name.starts_with('.'))
            .filter_map(|(resource, path)| Some((resource, self.read(&path)?)))
            .collect()
    }

    fn read(&self, path: &Path) -> Option<Service> {
        let small = fs::metadata(path).ok()?.len() <= BYTES_MAX;
        let kept: Kept = serde_json::from_slice(&fs::read(path).ok().filter(|_| small)?).ok()?;
        let agent = kept.agent.map(|[class, provider, kind]| Agent { class, provider, kind });
        let implementation = kept.implementation.as_deref().and_then(Implementation::parse);
        let Kept { boot, parameters, meta, promoted, .. } = kept;
        (boot == self.boot).then_some(Service { agent, parameters, meta, promoted, implementation })
    }

    /// Writes what a resource runs with, or that it does not run. Without the file everything goes
    /// on; only a daemon that follows would stop what is configured by then.
    pub(crate) fn keep(&self, resource: &str, service: Option<&Service>) {
        let plain = !resource.is_empty() && !resource.starts_with('.') && !resource.contains('/');
        if !plain {
            return;
        }
        let path = self.directory.join(resource);
        let Some(Service { agent, parameters, meta, promoted, implementation }) = service.cloned()
        else {
            return drop(fs::remove_file(path));
        };
        let agent = agent.map(|a| [a.class, a.provider, a.kind]);
        let implementation = implementation.map(|it| it.as_str().to_string());
        let kept =
            Kept { boot: self.boot.clone(), parameters, agent, meta, promoted, implementation };
        let content = serde_json::to_vec(&kept).map_err(std::io::Error::from);
        if let Err(error) = content.and_then(|content| write(&path, &content)) {
            tracing::warn!(
                "the parameters of the running {resource} cannot be saved in {}: {error}",
                path.display()
            );
        }
    }
}

/// Never half a file: the daemon may be killed at any time.
fn write(path: &Path, content: &[u8]) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    crm_text::atomic::write(path, content, 0o600, crm_text::atomic::Survives::Process, |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn saved_files_do_not_outlive_a_reboot() {
        let root = tempfile::tempdir().unwrap();
        let at = |boot: &str| Running::new(root.path().join("running"), boot.to_owned());
        at("b1").save("status", Some("two\nlines"));
        assert_eq!(at("b1").saved("status").unwrap().text, "two\nlines");
        assert_eq!(at("b2").saved("status"), None);
        at("b1").save("status", None);
        assert_eq!(at("b1").saved("status"), None);
    }

    #[test]
    fn what_runs_is_known_to_the_next_daemon_but_not_after_a_boot() {
        let root = tempfile::tempdir().unwrap();
        let at = |boot: &str| Running::new(root.path().join("running"), boot.to_owned());
        let agent = Agent { class: "ocf".into(), provider: "crm".into(), kind: "IPaddr2".into() };
        let with = Service {
            agent: Some(agent),
            parameters: [("ip".to_owned(), "10.0.0.1 \"x\"\n".to_owned())].into(),
            meta: [("CRM_meta_clone_max".to_owned(), "2".to_owned())].into(),
            promoted: true,
            implementation: Some(Implementation::BuiltIn),
        };
        assert!(at("b1").all().is_empty());
        for run in [LastRun::Left, LastRun::Active, LastRun::Restarting, LastRun::Left] {
            at("b1").record(run);
            assert_eq!((at("b1").last_run(), at("b2").last_run()), (run, LastRun::Left));
        }
        at("b1").keep("vip", Some(&with));
        at("b1").keep("db:0", Some(&Service::default()));
        at("b1").keep("../out", Some(&with));
        assert!(!root.path().join("out").exists());
        let all = at("b1").all();
        assert_eq!(all.keys().collect::<Vec<_>>(), ["db:0", "vip"]);
        assert_eq!(all["vip"], with);
        let mode = fs::metadata(root.path().join("running/vip")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(at("b2").all().is_empty(), "another kernel");
        at("b1").keep("vip", None);
        let old = r#"{"boot":"b1","parameters":{"a":"b"}}"#;
        fs::write(root.path().join("running/old"), old).unwrap();
        assert_eq!(at("b1").all()["old"].parameters["a"], "b", "of an earlier version");
        fs::remove_file(root.path().join("running/old")).unwrap();
        fs::write(root.path().join("running/db:0"), "{").unwrap();
        assert!(at("b1").all().is_empty());
    }
}
