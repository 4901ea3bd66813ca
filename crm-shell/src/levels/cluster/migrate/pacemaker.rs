//! The files of a Pacemaker cluster, which the import reads and the export writes.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crm_client::files;
use crm_core::cib::Element;
use crm_language::configuration::Configuration;

use crate::session::{Failure, Outcome};

/// Where Corosync and Pacemaker keep what makes a cluster.
const COROSYNC: &str = "/etc/corosync";
const PACEMAKER: &str = "/var/lib/pacemaker/cib";

/// The three files of a cluster.
pub struct Files {
    pub conf: PathBuf,
    pub key: PathBuf,
    pub cib: PathBuf,
}

impl Files {
    /// Those in the directory that was named, or in the usual places.
    pub fn of(directory: Option<&str>) -> Files {
        let (of_ring, of_cib) = match directory {
            Some(directory) => (Path::new(directory), Path::new(directory)),
            None => (Path::new(COROSYNC), Path::new(PACEMAKER)),
        };
        Files {
            conf: of_ring.join("corosync.conf"),
            key: of_ring.join("authkey"),
            cib: of_cib.join("cib.xml"),
        }
    }
}

pub fn failed(path: &Path) -> impl Fn(std::io::Error) -> Failure + '_ {
    move |error| format!("{}: {error}", path.display()).into()
}

pub fn is_in_maintenance(document: &Element) -> bool {
    Configuration::new(document).properties().is_in_maintenance()
}

/// Writes a file in place of what is there. The usual place of corosync.conf may have a link to our own file.
pub fn write(path: &Path, content: &[u8], mode: u32) -> Outcome {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory).map_err(failed(directory))?;
    }
    if path.is_symlink() {
        std::fs::remove_file(path).map_err(failed(path))?;
    }
    files::replace(path, content, true).map_err(failed(path))?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).map_err(failed(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maintenance_is_a_property_that_is_true() {
        let document = |value: &str| {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id='a'><nvpair id='b' \
                 name='maintenance-mode' value='{value}'/></cluster_property_set></crm_config></configuration></cib>"
            );
            crm_core::cib::parse(&text).unwrap()
        };
        assert!(is_in_maintenance(&document("true")) && !is_in_maintenance(&document("false")));
    }
}
