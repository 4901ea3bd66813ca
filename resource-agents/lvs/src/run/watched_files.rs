//! Polls the files that a running director watches: its configuration file, and the maintenance directory.
//!
//! A file in the maintenance directory takes the real server that it is named after out of service.

use std::path::Path;
use std::time::SystemTime;

use crate::config::names::Names;
use crate::director::Selector;

/// How many entries of the maintenance directory are read at most.
const MAX_MAINTENANCE_FILES: usize = 10_000;

/// The result of a poll.
pub struct FileState {
    /// The real servers that have a file in the maintenance directory.
    pub out: Vec<Selector>,
    /// The modification time of the configuration file.
    pub config_modified: Option<SystemTime>,
}

/// The modification time of a file, if it can be read.
pub fn modified(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Reads the state of the files. A configuration file that is missing at the moment counts as unchanged.
pub fn poll(
    maintenance_dir: Option<&Path>,
    config_file: Option<&Path>,
    last_modified: Option<SystemTime>,
) -> FileState {
    let names = Names::of_this_host();

    let mut out = Vec::new();
    if let Some(directory) = maintenance_dir
        && let Ok(entries) = std::fs::read_dir(directory)
    {
        for entry in entries.flatten().take(MAX_MAINTENANCE_FILES) {
            if let Some(file_name) = entry.file_name().to_str() {
                out.extend(servers(file_name, &names));
            }
        }
    }
    out.sort_by_key(|selector| (selector.ip, selector.port));

    let config_modified = config_file.and_then(modified).or(last_modified);
    FileState { out, config_modified }
}

/// The real servers that a file name selects. It is an address or a host name, with an optional port.
fn servers(name: &str, names: &Names) -> Vec<Selector> {
    if let Ok(selector) = name.parse() {
        return vec![selector];
    }

    let (host, port) = match name.rsplit_once(':') {
        Some((host, port)) => (host, port.parse().ok()),
        None => (name, None),
    };
    names.all(host).into_iter().map(|ip| Selector { ip, port }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_take_servers_out() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["10.0.0.12:80", "10.0.0.11", "[fd00::1]:80"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        let found = poll(Some(directory.path()), None, None);
        let found: Vec<_> = found.out.iter().map(ToString::to_string).collect();
        assert_eq!(found, ["10.0.0.11", "10.0.0.12:80", "[fd00::1]:80"]);
        let names = Names::given("", |host| match host {
            "web" => vec!["10.0.0.1".parse().unwrap()],
            _ => vec![],
        });
        assert_eq!(servers("web:81", &names), ["10.0.0.1:81".parse().unwrap()]);
        assert_eq!(servers("README", &names), []);
    }
}
