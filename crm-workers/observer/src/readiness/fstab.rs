//! Whether the system mounts a directory at boot. systemd cannot be asked, because it reads fstab only when it reloads.

use std::io::ErrorKind;
use std::path::Path;

use crm_api::observation::{Need, Outcome};

use super::host::{self, Host};

pub const PATH: &str = "/etc/fstab";

pub fn subject(directory: &str) -> String {
    format!("the mount point {directory}")
}

impl Host<'_> {
    /// Only the cluster may mount the directory. `fstab` is the path of the table.
    pub fn mount_point(&mut self, directory: &str, fstab: &str) {
        let subject = subject(directory);
        match host::read(Path::new(fstab)) {
            Ok(table) if mounts_at_boot(&table, directory) => {
                let reason = format!(
                    "{fstab} mounts {directory} at boot, outside the cluster's control; its line needs the option noauto, and no x-systemd.automount"
                );
                self.add(Need::File, &subject, Outcome::Failed(reason));
            }
            Err(error) if error.kind() != ErrorKind::NotFound => {
                self.give_up(Need::File, &subject, &format!("{fstab} cannot be read: {error}"));
            }
            _ => self.add(Need::File, &subject, Outcome::Present(String::new())),
        }
    }
}

fn mounts_at_boot(table: &str, directory: &str) -> bool {
    table.lines().any(|line| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [device, mount_point, ref rest @ ..] = fields[..] else { return false };
        let options = Vec::from_iter(rest.get(1).into_iter().flat_map(|list| list.split(',')));
        // systemd sets up an automount at boot even with noauto.
        let is_manual = options.contains(&"noauto") && !options.contains(&"x-systemd.automount");

        !device.starts_with('#')
            && Path::new(&mount_point.replace(r"\040", " ")) == Path::new(directory)
            && !is_manual
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readiness::host::Finding;
    use crate::readiness::storage::Storage;

    #[test]
    fn a_table_that_cannot_be_read_is_no_all_clear() {
        let storage = Storage::default();
        let mut host = Host::new(&storage, &[]);
        host.mount_point("/srv", "/");
        assert!(matches!(&host.found[..], [Finding::CouldNotTell(check)] if !check.is_expected));
    }

    #[test]
    fn only_a_line_without_noauto_counts() {
        let table = "/dev/a /srv/my\\040db/ xfs defaults 0 0\n#/dev/b /old xfs defaults\n\n/dev/c /held ext4 ro,noauto 0 0";
        let found = ["/srv/my db", "/old", "/held", "/srv"]
            .map(|directory| mounts_at_boot(table, directory));
        assert_eq!(found, [true, false, false, false]);
    }

    #[test]
    fn noauto_does_not_prevent_an_automount() {
        assert!(mounts_at_boot("/dev/a /srv xfs noauto,x-systemd.automount 0 0", "/srv"));
    }
}
