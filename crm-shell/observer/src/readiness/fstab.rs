//! Whether the system mounts a directory at boot. systemd cannot be asked, because it reads fstab only when it reloads.

use std::path::Path;

pub const PATH: &str = "/etc/fstab";

/// `table` is the content of [`PATH`].
pub fn mounts_at_boot(table: &str, directory: &str) -> bool {
    table.lines().any(|line| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [device, mount_point, ref rest @ ..] = fields[..] else { return false };
        let mut options = rest.get(1).into_iter().flat_map(|list| list.split(','));

        !device.starts_with('#')
            && Path::new(&mount_point.replace(r"\040", " ")) == Path::new(directory)
            && !options.any(|option| option == "noauto")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_without_noauto_counts() {
        let table = "/dev/a /srv/my\\040db/ xfs defaults 0 0\n#/dev/b /old xfs defaults\n\n/dev/c /held ext4 ro,noauto 0 0";
        let found = ["/srv/my db", "/old", "/held", "/srv"]
            .map(|directory| mounts_at_boot(table, directory));
        assert_eq!(found, [true, false, false, false]);
    }
}
