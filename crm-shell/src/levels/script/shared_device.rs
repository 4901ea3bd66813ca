//! Checks of the device that the wizard `cluster-fs` is given.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crm_client::failure::Outcome;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_language::message::Message;

use crate::editor::open;
use crate::session::Session;

/// Refuses a logical volume that nothing would activate before the mount, and warns of a device that is missing or in use.
pub(super) fn check(
    session: &mut Session,
    wizard: &str,
    values: &BTreeMap<String, String>,
) -> Outcome {
    let Some(device) = values.get("device").filter(|_| wizard == "cluster-fs") else {
        return Ok(());
    };
    let configuration = open(session)?.now.root().clone();
    let filesystems = configuration
        .descendants()
        .filter(|resource| Facts::of_element(resource).manages == Manages::FileSystem);
    let names_it =
        |e: &Element| e.attr("name") == Some("device") && e.attr("value") == Some(device);
    for other in filesystems.filter(|resource| resource.descendants().any(names_it)) {
        session.warn(format!("{} already mounts {device}", other.id().unwrap_or_default()));
    }
    let is_provided = ["vg", "drbd_resource"].iter().any(|name| values.contains_key(*name));
    // This machine's devices say nothing about a configuration in a file.
    if is_provided || !session.access.is_live() {
        return Ok(());
    }
    let Ok(node) = fs::canonicalize(device) else {
        session.warn(format!(
            "{device} does not exist on this node; a logical volume needs vg=NAME, and DRBD needs drbd_resource=NAME"
        ));
        return Ok(());
    };
    let sysfs = Path::new("/sys/class/block").join(node.file_name().unwrap_or_default());
    match volume_group(&sysfs).filter(|_| !session.options.force) {
        Some(group) => Err(Message::error(format!(
            "{device} is a logical volume, and nothing would activate it before it is mounted; nothing was changed"
        ))
        .help(format!("add vg={group}; or use -F, and order the file system after the activation yourself"))
        .into()),
        None => Ok(()),
    }
}

/// The volume group of the block device with this sysfs directory, if it is a logical volume.
fn volume_group(sysfs: &Path) -> Option<String> {
    let read = |name: &str| fs::read_to_string(sysfs.join("dm").join(name)).ok();
    read("uuid").filter(|uuid| uuid.starts_with("LVM-"))?;
    // The name is `GROUP-VOLUME`, with the hyphens in both parts doubled.
    let name = read("name")?.replace("--", "/");
    Some(name.split_once('-')?.0.replace('/', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_logical_volume_has_a_volume_group() {
        let sysfs = tempfile::tempdir().unwrap();
        assert_eq!(volume_group(sysfs.path()), None);
        fs::create_dir(sysfs.path().join("dm")).unwrap();
        fs::write(sysfs.path().join("dm/name"), "my--store-web--data\n").unwrap();
        for (uuid, group) in [("LVM-abc\n", Some("my-store")), ("mpath-360\n", None)] {
            fs::write(sysfs.path().join("dm/uuid"), uuid).unwrap();
            assert_eq!(volume_group(sysfs.path()).as_deref(), group);
        }
    }
}
