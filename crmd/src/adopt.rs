//! Keeps one configuration and one key, whether they are written to our paths or to Corosync's.
//!
//! `pcs cluster setup` and playbooks write corosync.conf and a key to every node, and then start the units `corosync`
//! and `pacemaker`, which are other names of ours there. The files stay where they are, so that a playbook that runs again
//! finds nothing to change: cluster.conf becomes a symbolic link, and our key a hard link.

mod cib_copy;
mod destruction;
mod pair;

use std::fs::{self};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crm_api::trouble::Trouble;
use crm_messaging::config::{AuthKey, ClusterConf};
use crmd_core::files;

pub use self::cib_copy::CibCopy;
use self::cib_copy::pacemaker_has_run;
use self::pair::{Pair, Source, link};
use crate::running;

/// Corosync's files. Where it is installed, they are its own.
const CONF: &str = "etc/corosync/corosync.conf";
const KEY: &str = "etc/corosync/authkey";

/// In the state directory; see [`Pair::imported`].
const IMPORTED_CONF: &str = "imported-conf-digest";

/// Whether cluster.conf is what somebody has written to Corosync's path.
pub(crate) fn is_from_tool(config: &Path, state: &Path) -> bool {
    let imported = fs::read_to_string(state.join(IMPORTED_CONF));
    config.is_symlink() || imported.is_ok_and(|digest| files::digest(config) == Some(digest))
}

/// Where this node has its files.
pub(crate) struct Places {
    /// What the paths of other programs are relative to.
    pub(crate) root: PathBuf,
    pub(crate) config: PathBuf,
    pub(crate) authkey: PathBuf,
    pub(crate) state: PathBuf,
    pub(crate) run: PathBuf,
}

/// For the configuration and the key, in this order: the file that has to take effect, if there are two.
type Sources = [Option<Source>; 2];

impl Places {
    fn pairs(&self) -> [Pair; 2] {
        [
            (&self.config, CONF, "conf-digest", IMPORTED_CONF),
            (&self.authkey, KEY, "key-digest", "imported-key-digest"),
        ]
        .map(|(own, theirs, record, imported)| Pair {
            own: own.clone(),
            theirs: self.root.join(theirs),
            record: self.state.join(record),
            imported: self.state.join(imported),
        })
    }

    /// Files that were never linked to ours count only if they are newer, and if no Pacemaker has used them.
    fn sources(&self) -> Sources {
        if crm_lrm::neighbors::has_corosync(&self.root) {
            return [None, None];
        }
        let [conf, key] = self.pairs();
        let is_unused = || !pacemaker_has_run(&self.root);
        let is_new_setup = conf.replaced().is_none() && conf.is_theirs_newer() && is_unused();
        let new_key = || match is_new_setup && key.is_split() {
            true => Some(Source::Theirs),
            false if !(conf.is_linked() && key.is_theirs_newer() && is_unused()) => None,
            false if conf.own.is_symlink() || !key.differs() => Some(Source::Theirs),
            // Release 0.3 has ignored this file, so the other nodes may not use it.
            false => Some(Source::Unclear),
        };
        [
            conf.replaced()
                .or(is_new_setup.then_some(Source::Theirs))
                .or_else(|| conf.changed_original()),
            key.replaced().or_else(new_key).or_else(|| key.changed_original()),
        ]
    }

    /// A new import has compared the files itself.
    pub(crate) fn forget_import(&self) {
        for pair in self.pairs() {
            let _ = fs::remove_file(pair.imported);
        }
        cib_copy::forget(self);
    }

    /// The problems of files that differ. Call it regularly, because it also follows the files that are linked.
    pub(crate) fn differences(&self, node: &str) -> Vec<Trouble> {
        let pairs = self.pairs();
        let was_imported =
            || !crm_lrm::neighbors::has_corosync(&self.root) && pacemaker_has_run(&self.root);
        for pair in &pairs {
            pair.remember();
            pair.remember_original(was_imported);
        }

        let differing = pairs
            .iter()
            .zip(self.sources())
            .filter(|(pair, source)| source.is_some() && pair.differs());
        let shown = |path: &Path| path.display().to_string();
        differing
            .map(|(pair, _)| Trouble::FilesDiffer {
                node: node.into(),
                own: shown(&pair.own),
                other: shown(&pair.theirs),
            })
            .collect()
    }

    /// The problem of a configuration with which the next daemon would not start.
    pub(crate) fn invalid_conf(&self, node: &str) -> Option<Trouble> {
        // The next daemon would adopt a corosync.conf, unless that belongs to an installed Corosync.
        let has_substitute =
            || self.root.join(CONF).exists() && !crm_lrm::neighbors::has_corosync(&self.root);
        if matches!(self.config.try_exists(), Ok(false)) && !has_substitute() {
            return Some(Trouble::Other(format!(
                "the cluster could not start again on {node}, because {} is missing; copy it from another node",
                self.config.display()
            )));
        }

        let (path, content) =
            (self.config.display().to_string(), files::read_own(&self.config).ok()?.content);
        let error = ClusterConf::from_bytes(&path, &content).err()?;
        let error = error.lines().next().unwrap_or_default();
        Some(Trouble::Other(format!(
            "the cluster could not start again on {node} until its cluster.conf is corrected: {error}"
        )))
    }

    /// Links the files again before the daemon starts, and completes a `pcs cluster destroy`. Returns what it has done.
    ///
    /// # Errors
    /// They cannot be used, or not all of them could be written; the next start tries again. The state of an old cluster may
    /// be set aside by then, but it never comes into the new one.
    pub(crate) fn adopt_for_start(&self) -> Result<Vec<String>, String> {
        let (mut sources, is_destroyed) = (self.sources(), destruction::has_happened(&self.root));
        for source in sources.iter_mut().filter(|it| is_destroyed && **it == Some(Source::Unclear))
        {
            *source = Some(Source::Theirs);
        }
        self.check(sources)?;
        let mut former = None;
        if is_destroyed && sources.contains(&Some(Source::Theirs)) {
            former = Some(destruction::set_aside(&self.state).map_err(failed(&self.state))?);
            running::forget_quorum(&self.run);
        }
        let mut done = self.relink(sources)?;
        done.extend(former.map(|it| {
            format!("the previous cluster was destroyed, and its state is kept in {}", it.display())
        }));
        Ok(done)
    }

    /// Links the files again while the daemon runs.
    ///
    /// # Errors
    /// A file is invalid or cannot be written, or both paths have changed.
    pub(crate) fn adopt_for_reload(&self) -> Result<(), String> {
        let sources = self.sources();
        if let Some((pair, _)) =
            self.pairs().iter().zip(sources).find(|(_, it)| *it == Some(Source::Unclear))
        {
            let (own, theirs) = (pair.own.display(), pair.theirs.display());
            return Err(format!(
                "{own} and {theirs} differ, and both may have been changed: copy the right one over the other"
            ));
        }
        self.check(sources)?;
        self.relink(sources)?.iter().for_each(|text| tracing::info!("{text}"));
        Ok(())
    }

    /// No file is given up for one that is invalid.
    fn check(&self, [for_conf, for_key]: Sources) -> Result<(), String> {
        let [conf, key] = self.pairs();
        let path = |pair: Pair, source| match source? {
            Source::Theirs => Some(pair.theirs),
            Source::Own => Some(pair.own),
            Source::Unclear => None,
        };
        path(conf, for_conf).map(|path| ClusterConf::load(&path)).transpose()?;
        path(key, for_key)
            .map(|path| AuthKey::load(&path))
            .transpose()
            .map(drop)
            .map_err(|error| error.to_string())
    }

    fn relink(&self, sources: Sources) -> Result<Vec<String>, String> {
        let mut done = Vec::new();
        // The key comes first, because only a new configuration shows that a key belongs to a new setup.
        for (pair, source) in self.pairs().iter().zip(sources).rev() {
            let (file, other) = match source {
                Some(Source::Theirs) => (&pair.theirs, &pair.own),
                Some(Source::Own) => (&pair.own, &pair.theirs),
                Some(Source::Unclear) | None => continue,
            };
            if pair.is_copy() {
                let content = fs::read(file).map_err(failed(file))?;
                let mode = if *other == self.authkey { 0o400 } else { 0o644 };
                crm_text::atomic::put(other, &content, mode).map_err(failed(other))?;
                pair.remember_original(|| true);
                done.push(format!(
                    "{} has changed, and was copied to {}",
                    file.display(),
                    other.display()
                ));
                continue;
            }

            let linked = match *other == self.authkey {
                // No hard link leads to another file system.
                true => link(other, |new| fs::hard_link(file, new))
                    .or_else(|_| crm_text::atomic::put(other, &fs::read(file)?, 0o400)),
                false => link(other, |new| symlink(file, new)),
            };
            linked.map_err(failed(other))?;
            pair.remember();
            done.push(format!(
                "{} was written for this node: {} is a link to it now",
                file.display(),
                other.display()
            ));
        }
        Ok(done)
    }

    /// Prepares the detection of the next `pcs cluster destroy`. Call it after [`Places::adopt_for_start`] has succeeded.
    ///
    /// # Errors
    /// The marker cannot be written.
    pub(crate) fn mark_configured(&self) -> Result<(), String> {
        // A start between `destroy` and `setup` finds a dangling link, and must leave the evidence for the next one.
        if self.config.exists() { destruction::place_marker(&self.root) } else { Ok(()) }
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    pub(super) const TEXT: &str = "totem {\n  cluster_name: web\n}\nnodelist {\n  node {\n    ring0_addr: \
                        10.0.0.1\n    name: n1\n    nodeid: 1\n  }\n}\n";

    const CIB: &str = "var/lib/pacemaker/cib/cib.xml";
    const OWN_CONF: &str = "etc/crm/cluster.conf";
    const OWN_KEY: &str = "etc/crm/authkey";

    pub(super) struct Machine(tempfile::TempDir);

    impl Machine {
        pub(super) fn new() -> Machine {
            let machine = Machine(tempfile::tempdir().unwrap());
            for directory in
                ["etc/corosync", "etc/crm", "usr/sbin", "state/cib", "run", "var/lib/pacemaker/cib"]
            {
                fs::create_dir_all(machine.path(directory)).unwrap();
            }
            machine
        }

        pub(super) fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        /// Writes a file so many seconds after the first ones.
        pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>, second: u64) {
            let path = self.path(name);
            let _ = fs::remove_file(&path);
            crm_text::atomic::put(&path, content.as_ref(), 0o400).unwrap();
            let file = fs::File::open(&path).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }

        pub(super) fn places(&self) -> Places {
            let [root, config, authkey, state, run] =
                ["", OWN_CONF, OWN_KEY, "state", "run"].map(|name| self.path(name));
            Places { root, config, authkey, state, run }
        }

        fn adopt(&self) -> Result<Option<String>, String> {
            let done = self.places().adopt_for_start()?;
            self.places().mark_configured().unwrap();
            Ok(done.last().cloned())
        }

        /// Writes Corosync's files with this key, and starts.
        pub(super) fn set_up(&self, key: u8, second: u64) -> String {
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
        assert!(!machine.path(CONF).is_symlink() && !machine.path(KEY).is_symlink());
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
    fn a_replaced_path_is_a_problem_until_a_reload_adopts_it_however_old_it_is() {
        let machine = Machine::new();
        let places = machine.places();
        let text = |name| TEXT.replace("web", name);
        for (own, theirs) in [(OWN_CONF, CONF), (OWN_KEY, KEY)] {
            machine.write(own, TEXT, 9);
            symlink(machine.path(own), machine.path(theirs)).unwrap();
            assert_eq!(places.differences("n1"), []);
            for (path, name) in [(theirs, "first"), (own, "second"), (theirs, "third")] {
                machine.write(path, text(name), 1);
                assert_eq!(places.differences("n1").len(), 1, "{path}");
                places.adopt_for_reload().unwrap();
                assert_eq!(
                    [own, theirs].map(|it| fs::read_to_string(machine.path(it)).unwrap()),
                    [name; 2].map(text)
                );
                assert_eq!(places.differences("n1"), []);
            }
        }
        machine.write(CONF, text("one"), 1);
        machine.write(OWN_CONF, text("other"), 2);
        assert!(places.adopt_for_reload().unwrap_err().contains("copy the right one"));
        assert_eq!((machine.adopt(), places.differences("n1").len()), (Ok(None), 1));
        assert_eq!(places.invalid_conf("n1"), None);
        machine.write(OWN_CONF, "totem {", 3);
        assert!(places.invalid_conf("n1").is_some());

        fs::remove_file(&places.config).unwrap();
        assert_eq!(places.invalid_conf("n1"), None, "corosync.conf would be adopted");
        fs::remove_file(places.root.join(CONF)).unwrap();
        assert!(places.invalid_conf("n1").is_some());
    }

    #[test]
    fn an_imported_file_is_followed_unless_that_would_lose_an_edit() {
        let machine = Machine::new();
        let places = machine.places();
        let own = || fs::read_to_string(machine.path(OWN_CONF)).unwrap();
        machine.write(CIB, "<cib><nodes><node id='1'/></nodes></cib>", 1);
        machine.write(CONF, TEXT, 1);
        machine.write(OWN_CONF, TEXT, 2);
        assert_eq!(places.differences("n1"), []);

        for name in ["first", "second"] {
            machine.write(CONF, TEXT.replace("web", name), 3);
            assert_eq!(places.differences("n1").len(), 1);
            places.adopt_for_reload().unwrap();
            assert!(own().contains(name));
            assert!(!machine.path(OWN_CONF).is_symlink(), "a purge would delete its target");
        }

        machine.write(OWN_CONF, TEXT.replace("web", "edited"), 4);
        assert_eq!(places.differences("n1"), [], "nobody manages the original");

        machine.write(CONF, TEXT, 5);
        assert_eq!(machine.adopt(), Ok(None));
        assert!(places.adopt_for_reload().is_err() && own().contains("edited"));
        assert_eq!(places.differences("n1").len(), 1);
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
        for owner in ["usr/sbin/corosync", CIB] {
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
