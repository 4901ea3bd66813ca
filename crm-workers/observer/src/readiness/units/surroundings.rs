//! What the start of a service unit needs of its host, beside the files that it runs and reads.

use std::path::{Path, PathBuf};

use crm_api::observation::Need;
use crm_lrm::systemd::ServiceDefinition;
use nix::sys::statvfs::{FsFlags, statvfs};

use crate::readiness::host::Host;
use crate::readiness::jobs::Job;

/// A path that prevents the start. That counts only if another node does not have it.
pub fn absence(path: &Path) -> Job {
    let subject = format!("the absence of {}", path.display());
    let path = path.to_path_buf();

    Job::new(Need::Resource, &subject.clone(), move |host| {
        if host.can_reach(Need::Resource, &subject, &path) {
            let reason = format!("{} exists, so a condition of the unit fails", path.display());
            host.expect(Need::Resource, &subject, !path.exists(), reason);
        }
    })
}

/// Most services cannot start without room for a PID file.
pub fn runtime_space() -> Job {
    const SUBJECT: &str = "the free space in /run";

    Job::new(Need::Resource, SUBJECT, |host| match statvfs("/run") {
        Ok(usage) => {
            // A file system without a size limit reports no blocks at all.
            let is_full = usage.blocks() > 0 && usage.blocks_free() == 0;
            host.expect(Need::Resource, SUBJECT, !is_full, "/run is full".into());
        }
        Err(error) => host.skip(Need::Resource, SUBJECT, &error.to_string()),
    })
}

/// Checks the directories of the files that receive a unit's output. systemd reports only the kind of an output.
pub fn output_directories(unit: &str, files: &[PathBuf], service: &ServiceDefinition) -> Job {
    let files = files.to_vec();
    let is_prepared = !service.preparations.is_empty();

    Job::new(Need::Resource, &format!("the output of {unit}"), move |host| {
        let lines = Vec::from_iter(files.iter().flat_map(|file| host.lines(file)).flatten());
        if is_prepared || lines.iter().any(|line| line.starts_with("LogsDirectory")) {
            return;
        }

        for setting in ["StandardOutput=", "StandardError="] {
            let value = lines.iter().rev().find_map(|line| line.strip_prefix(setting));
            let file = value
                .and_then(|value| value.split_once(":/"))
                .map(|(_, file)| Path::new("/").join(file));
            let directory = file.as_deref().and_then(Path::parent);
            if let Some(directory) = directory.filter(|path| !path.to_string_lossy().contains('%'))
            {
                host.path(directory);
            }
        }
    })
}

/// systemd cannot start a unit whose `StateDirectory=` or `LogsDirectory=` is on a read-only file system.
pub fn own_directories(unit: &str, files: &[PathBuf]) -> Job {
    const SETTINGS: [(&str, &str); 2] =
        [("StateDirectory=", "/var/lib"), ("LogsDirectory=", "/var/log")];
    let files = files.to_vec();

    Job::new(Need::Resource, &format!("the directories of {unit}"), move |host| {
        let lines = Vec::from_iter(files.iter().flat_map(|file| host.lines(file)).flatten());

        for (setting, parent) in SETTINGS {
            let value = lines.iter().rev().find_map(|line| line.strip_prefix(setting));
            for name in value.unwrap_or_default().split_whitespace() {
                writable_directory(host, &Path::new(parent).join(name));
            }
        }
    })
}

/// systemd creates a directory that does not exist, in the nearest one that does.
fn writable_directory(host: &mut Host<'_>, path: &Path) {
    let subject = format!("the file system of {}", path.display());
    if host.storage.obstacle(path).is_none()
        && let Some(usage) = path.ancestors().find_map(|directory| statvfs(directory).ok())
    {
        let is_writable = !usage.flags().contains(FsFlags::ST_RDONLY);
        host.expect(Need::Resource, &subject, is_writable, format!("{subject} is read-only"));
    }
}
