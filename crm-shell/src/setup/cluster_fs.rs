//! The options `-g` and `-o` of `cluster init`, which prepare a cluster file system on a shared disk.
//!
//! A new cluster has one node and no fence device, so the resources are configured but not started. The device is
//! never formatted.

use std::os::unix::fs::FileTypeExt as _;

use crm_client::failure::Outcome;
use crm_core::cib::Element;
use crm_language::message::Message;
use crm_language::wizard;

use crate::editor;
use crate::levels::configure::load;
use crate::levels::script;
use crate::session::Session;

/// What `cluster init` adds to cluster.conf.
pub(super) const CONF: &str = "\nsystem {\n    corosync_api: yes\n}\n";
/// The mount point unless `-m` is given, as in crmsh.
const DIRECTORY: &str = "/srv/clusterfs";

/// The file system that the command line asks for.
pub(super) struct ClusterFs {
    /// `gfs2` or `ocfs2`.
    pub fstype: &'static str,
    pub device: String,
    pub directory: Option<String>,
}

impl ClusterFs {
    /// Refuses what could not work, before anything is changed.
    pub(super) fn check(&self, cluster: &str) -> Outcome {
        let refuse = |text: String, help: &str| {
            Err(Message::error(format!("{text}; nothing was changed")).help(help).into())
        };
        let is_block_device =
            std::fs::metadata(&self.device).is_ok_and(|data| data.file_type().is_block_device());
        if !self.device.starts_with('/') || !is_block_device {
            return refuse(
                format!("{} is not a block device", self.device),
                "name a disk that all nodes see, by a path in /dev/disk/by-id",
            );
        }
        if let Some(directory) =
            self.directory.as_ref().filter(|directory| !directory.starts_with('/'))
        {
            return refuse(
                format!("the mount point {directory} is not an absolute path"),
                "for example: -m /srv/shared",
            );
        }
        let limit = if self.fstype == "gfs2" { 32 } else { 16 };
        if cluster.len() > limit {
            return refuse(
                format!("{} allows at most {limit} characters in the cluster's name", self.fstype),
                "choose a shorter name with -n",
            );
        }
        Ok(())
    }

    /// Fails unless a resource mounts it.
    pub(super) fn require_in(&self, cib: &Element) -> Outcome {
        let directory = self.directory.as_deref().unwrap_or(DIRECTORY);
        let wanted = [("device", &*self.device), ("directory", directory), ("fstype", self.fstype)];
        let mounts_it = |resource: &Element| {
            let pairs =
                || resource.descendants().filter_map(|it| it.attr("name").zip(it.attr("value")));
            wanted.iter().all(|wanted| pairs().any(|pair| pair == *wanted))
        };
        if cib.descendants().any(|it| it.name() == "primitive" && mounts_it(it)) {
            return Ok(());
        }
        let text = format!(
            "this machine is in a cluster already, which does not mount {} at {directory} as {}; nothing was changed",
            self.device, self.fstype
        );
        Err(Message::error(text)
            .help("'crm script show cluster-fs' describes how to add it")
            .into())
    }

    /// Configures the stopped resources, and prints the remaining steps.
    pub(super) fn configure(&self, session: &mut Session, cluster: &str) -> Outcome {
        let (device, directory) = (&*self.device, self.directory.as_deref().unwrap_or(DIRECTORY));
        add_wizard(session, "dlm", &[("role", "Stopped")])?;
        add_wizard(
            session,
            "cluster-fs",
            &[("device", device), ("directory", directory), ("fstype", self.fstype)],
        )?;
        // Without the checks of a commit, which refuse any resource while there is no fence device.
        let editor = editor::open(session)?;
        editor.pending = Some(editor.now.clone());
        editor::flush(session)?;
        let mkfs = match self.fstype {
            "gfs2" => format!("mkfs.gfs2 -p lock_dlm -t {cluster}:shared -j NODES {device}"),
            _ => format!(
                "mkfs.ocfs2 --cluster-stack pcmk --cluster-name {cluster} -N NODES {device}"
            ),
        };
        let modules = match self.fstype {
            "ocfs2" => {
                "load the modules ocfs2 and ocfs2_stack_user on every node, also at boot, and run "
            }
            _ => "",
        };
        session.note(format!(
            "{device} is configured to be mounted at {directory}, but not started. After the other nodes have joined:\n  \
             1. configure a fence device, and set stonith-enabled=true\n  \
             2. unless the file system exists, create it, which erases the device: {mkfs}\n  \
             3. {modules}crm resource start dlm-clone"
        ));
        Ok(())
    }
}

/// Adds a wizard's statements to the configuration that is being edited.
fn add_wizard(session: &mut Session, name: &str, values: &[(&str, &str)]) -> Outcome {
    let values =
        values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let made = wizard::expand(&script::find(session, name)?, &values)
        .map_err(|faults| faults.join("\n"))?;
    load::add_text(session, name, made.configuration)
}
