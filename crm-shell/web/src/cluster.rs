//! Where the console's data comes from: a daemon, a CIB file, a report, or the demo's lab.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_client::access::{Access, FileAccess, LiveAccess};
use crm_client::history::report;
use crm_language::agents::{Agents, Installed};
use crm_lrm::{AgentPaths, BuiltIn};
use tempfile::TempDir;

use crate::auth::users;
use crate::machines::Controls;

/// The source of all data.
#[derive(Clone)]
pub enum Cluster {
    /// The socket of a daemon.
    Daemon(PathBuf),
    File(PathBuf),
    Report {
        directory: PathBuf,
        cib: PathBuf,
        /// Where an archive was unpacked.
        unpacked: Option<Arc<TempDir>>,
    },
    Demo(Arc<dyn Controls>),
}

impl Cluster {
    /// Opens an archive or directory that `crm report` made.
    pub fn report(path: &Path) -> Result<Cluster, String> {
        let unpacked = (!path.is_dir()).then(|| report::unpack(path));
        let unpacked = unpacked.transpose().map_err(|error| error.to_string())?;
        let directory = unpacked.as_ref().map_or(path, TempDir::path).to_path_buf();
        let mut files =
            report::node_directories(&directory).into_iter().map(|(_, d)| d.join("cib.xml"));
        let cib = files.find(|file| file.is_file()).ok_or_else(|| {
            format!(
                "{}: this is not a report with a cib.xml; 'crm report' makes one",
                path.display()
            )
        })?;
        Ok(Cluster::Report { directory, cib, unpacked: unpacked.map(Arc::new) })
    }

    /// Removes an unpacked report. Threads share this value until the process exits, so it is never dropped.
    pub fn clean_up(&self) {
        if let Cluster::Report { unpacked: Some(directory), .. } = self
            && let Err(error) = std::fs::remove_dir_all(directory.path())
        {
            crate::log(&format!("{}: {error}", directory.path().display()));
        }
    }

    /// The name of this kind of source in the API.
    pub fn kind(&self) -> &'static str {
        match self {
            Cluster::Daemon(_) => "daemon",
            Cluster::File(_) => "file",
            Cluster::Report { .. } => "report",
            Cluster::Demo(_) => "demo",
        }
    }

    pub fn is_live(&self) -> bool {
        matches!(self, Cluster::Daemon(_) | Cluster::Demo(_))
    }

    /// Access with this process's rights, on behalf of a user. The daemon applies that user's ACLs and records the user as the author.
    pub fn access(&self, user: &str) -> Box<dyn Access> {
        let mut access: Box<dyn Access> = match self {
            Cluster::Daemon(socket) => Box::new(LiveAccess::new(socket.clone())),
            Cluster::File(cib) | Cluster::Report { cib, .. } => {
                Box::new(FileAccess::new(cib.clone()))
            }
            Cluster::Demo(demo) => Box::new(LiveAccess::new(on_node(demo, "run/crm/crm.sock"))),
        };
        access.act_as(if user == users::own() { "" } else { user });
        access
    }

    /// The agents that configurations are checked against.
    pub fn agents(&self, built_in: &[BuiltIn]) -> Box<dyn Agents> {
        let installed = Installed::new(built_in);
        let Cluster::Demo(demo) = self else { return Box::new(installed) };
        Box::new(installed.with_paths(AgentPaths {
            ocf: vec![on_node(demo, "usr/lib/ocf/resource.d")],
            lsb: on_node(demo, "etc/init.d"),
            heartbeat: on_node(demo, "etc/ha.d/resource.d"),
            stonith_plugins: vec![on_node(demo, "usr/lib/stonith/plugins")],
            ..AgentPaths::default()
        }))
    }
}

/// A path on a running node of the demo. While all nodes are off it must not lead to this machine's own files.
fn on_node(demo: &Arc<dyn Controls>, path: &str) -> PathBuf {
    demo.root().unwrap_or_else(|| "/proc/all-nodes-are-off".into()).join(path)
}
