//! Takes over what was set up for Corosync on a machine where this program has its place.
//!
//! `pcs cluster setup` and playbooks write corosync.conf and a key to every node, and then start the units `corosync`
//! and `pacemaker`, which are other names of ours there. The files stay where they are, so that a playbook that runs again
//! finds nothing to change: cluster.conf becomes a symbolic link, and our key a hard link.

mod destruction;

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use crm_messaging::config::{AuthKey, ClusterConf};
use crmd_core::files;

use crate::running;

/// Corosync's files, and its program: where that is, they are its own.
const CONF: &str = "etc/corosync/corosync.conf";
const KEY: &str = "etc/corosync/authkey";
const PROGRAM: &str = "usr/sbin/corosync";
/// Who comes from Pacemaker has this, and decides himself when: `crm cluster import`.
const CIB: &str = "var/lib/pacemaker/cib/cib.xml";

/// Where this node has its own.
pub(crate) struct Own<'a> {
    pub(crate) config: &'a Path,
    pub(crate) authkey: &'a Path,
    pub(crate) state: &'a Path,
    pub(crate) run: &'a Path,
}

/// Makes Corosync's files this node's, if they were written after its own. Says so in words.
///
/// # Errors
/// They cannot be used, or not all of them could be written; the next start tries again. The state of an old cluster may
/// be set aside by then, but it never comes into the new one.
pub(crate) fn adopt(root: &Path, own: &Own<'_>) -> Result<Option<String>, String> {
    let (conf, key) = (root.join(CONF), root.join(KEY));
    let is_linked = is_file(&conf) && fs::read_link(own.config).is_ok_and(|to| to == conf);
    let has_news =
        if is_linked { is_newer(&key, own.authkey) } else { is_newer(&conf, own.config) };
    if !has_news || root.join(PROGRAM).exists() || pacemaker_has_run(&root.join(CIB)) {
        return Ok(None);
    }
    ClusterConf::load(&conf)?;
    let failed = |path: &Path| {
        let path = path.display().to_string();
        move |error: io::Error| format!("{path}: {error}")
    };
    let mut new_key = None;
    if is_file(&key) {
        AuthKey::load(&key).map_err(|error| error.to_string())?;
        new_key = Some(files::read_own(&key)?.content);
    }
    let mut anew = String::new();
    if destruction::has_happened(root) {
        let former = destruction::set_aside(own.state).map_err(failed(own.state))?;
        running::forget_quorum(own.run);
        anew = format!(
            "; the previous cluster was destroyed, and its state is kept in {}",
            former.display()
        );
    }
    if let Some(new) = new_key {
        // No hard link leads to another file system.
        link(own.authkey, |new| fs::hard_link(&key, new))
            .or_else(|_| files::put(own.authkey, &new, Permissions::from_mode(0o400)))
            .map_err(failed(own.authkey))?;
    }
    link(own.config, |new| symlink(&conf, new)).map_err(failed(own.config))?;
    let (conf, config) = (conf.display(), own.config.display());
    Ok(Some(format!("{conf} was written for this node: {config} is a link to it now{anew}")))
}

/// Prepares the detection of the next `pcs cluster destroy`. Call it after [`adopt`] has succeeded.
///
/// # Errors
/// The marker cannot be written.
pub(crate) fn mark_configured(root: &Path, own: &Own<'_>) -> Result<(), String> {
    // A start between `destroy` and `setup` finds a dangling link, and must leave the evidence for the next one.
    if own.config.exists() { destruction::place_marker(root) } else { Ok(()) }
}

/// Playbooks put a property into a CIB of their own making before the first start. Only Pacemaker's has nodes.
fn pacemaker_has_run(cib: &Path) -> bool {
    let has_nothing = |text: String| !text.contains("<node ") && !text.contains("<primitive ");
    cib.exists() && !fs::read_to_string(cib).is_ok_and(has_nothing)
}

/// Replaces `path` in one step by the link that `make` makes.
fn link(path: &Path, make: impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("/"));
    // Dropped, it removes the name that a rename between two links of one file leaves.
    let new = tempfile::Builder::new().make_in(directory, make)?;
    fs::rename(new.path(), path)?;
    fs::File::open(directory)?.sync_all()
}

fn is_file(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|about| about.is_file())
}

fn is_newer(theirs: &Path, own: &Path) -> bool {
    let written = |path: &Path| fs::metadata(path).and_then(|about| about.modified()).ok();
    is_file(theirs) && written(theirs) > written(own)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::{Duration, SystemTime};

    use super::*;

    const TEXT: &str = "totem {\n  cluster_name: web\n}\nnodelist {\n  node {\n    ring0_addr: \
                        10.0.0.1\n    name: n1\n    nodeid: 1\n  }\n}\n";

    struct Machine(tempfile::TempDir);

    impl Machine {
        fn new() -> Machine {
            let machine = Machine(tempfile::tempdir().unwrap());
            for directory in
                ["etc/corosync", "etc/crm", "usr/sbin", "state/cib", "run", "var/lib/pacemaker/cib"]
            {
                fs::create_dir_all(machine.path(directory)).unwrap();
            }
            machine
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        /// Writes a file so many seconds after the first ones.
        fn write(&self, name: &str, content: impl AsRef<[u8]>, second: u64) {
            let path = self.path(name);
            let _ = fs::remove_file(&path);
            files::put(&path, content.as_ref(), Permissions::from_mode(0o400)).unwrap();
            let file = fs::File::open(&path).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }

        fn adopt(&self) -> Result<Option<String>, String> {
            let at = |name| self.path(name);
            let (config, authkey) = (at("etc/crm/cluster.conf"), at("etc/crm/authkey"));
            let (state, run) = (at("state"), at("run"));
            let own = Own { config: &config, authkey: &authkey, state: &state, run: &run };
            adopt(self.0.path(), &own).inspect(|_| mark_configured(self.0.path(), &own).unwrap())
        }

        /// Writes Corosync's files with this key, and starts.
        fn set_up(&self, key: u8, second: u64) -> String {
            self.write(CONF, TEXT, second);
            self.write(KEY, [key; 256], second);
            let notice = self.adopt().unwrap().unwrap();
            assert_eq!(fs::read(self.path("etc/crm/authkey")).unwrap(), [key; 256]);
            notice
        }
    }

    #[test]
    fn a_new_cluster_becomes_this_nodes_and_keeps_its_state_with_another_key() {
        let machine = Machine::new();
        assert_eq!(machine.adopt(), Ok(None));
        machine.write(CONF, TEXT, 1);
        machine.write(KEY, [1; 256], 1);
        machine.write(CIB, "<cib><nodes/></cib>", 1);
        assert!(machine.adopt().unwrap().unwrap().contains("was written for this node"));
        assert_eq!(fs::read_to_string(machine.path("etc/crm/cluster.conf")).unwrap(), TEXT);
        assert!(is_file(&machine.path(CONF)) && is_file(&machine.path(KEY)));
        assert_eq!(machine.adopt(), Ok(None));
        // The same cluster with another file, in which the node keeps what it has.
        let later = u64::from(u32::MAX);
        machine.write(CONF, TEXT.replace("web", "shop"), later);
        assert!(fs::read_to_string(machine.path("etc/crm/cluster.conf")).unwrap().contains("shop"));
        machine.set_up(2, later);
        machine.set_up(1, later + 1);
        // As after a purge of Pacemaker's packages, or an upgrade from a release without the marker.
        fs::remove_dir_all(machine.path("var/lib/pacemaker")).unwrap();
        machine.set_up(3, later + 2);
        assert!(machine.path("state/cib").exists() && !machine.path("state/former").exists());
    }

    #[test]
    fn the_state_of_every_destroyed_cluster_is_set_aside_and_kept() {
        let machine = Machine::new();
        machine.write("state/watchdog-trial", "", 0);
        machine.set_up(1, 1);
        let archives = ["state/former", "state/former.2", "state/former.3"];
        for (second, archive) in (2..).zip(archives) {
            machine.write("state/data", archive, 0);
            for file in [CONF, KEY, "var/lib/pacemaker/crm/cib.marker"] {
                fs::remove_file(machine.path(file)).unwrap();
            }
            assert_eq!(machine.adopt(), Ok(None));
            assert!(machine.set_up(1, second).ends_with(archive));
            assert!(!machine.path("state/data").exists());
        }
        for archive in archives {
            assert_eq!(fs::read_to_string(machine.path(archive).join("data")).unwrap(), archive);
        }
        assert!(machine.path("state/watchdog-trial").exists());
    }

    #[test]
    fn what_belongs_to_somebody_else_or_is_older_or_wrong_stays() {
        let stays = |machine: &Machine| {
            let before = fs::read(machine.path(CONF)).unwrap();
            let said = machine.adopt();
            assert_eq!(fs::read(machine.path(CONF)).unwrap(), before);
            said
        };
        for owner in [PROGRAM, CIB] {
            let machine = Machine::new();
            machine.write(CONF, TEXT, 1);
            machine.write(owner, "<cib><nodes><node id='1'/></nodes></cib>", 1);
            assert_eq!(stays(&machine), Ok(None), "{owner}");
        }
        let machine = Machine::new();
        machine.write("etc/crm/cluster.conf", TEXT, 2);
        machine.write(CONF, TEXT, 1);
        assert_eq!(stays(&machine), Ok(None));
        machine.write(CONF, "totem {", 3);
        assert!(stays(&machine).is_err());
        // A key that is none.
        machine.write(CONF, TEXT, 3);
        machine.write(KEY, "short", 3);
        assert!(stays(&machine).is_err());
    }
}
