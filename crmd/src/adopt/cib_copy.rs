//! Keeps a copy of the configuration at Pacemaker's path, from which `pcs config backup` reads it.
//!
//! `pcs config restore` writes that file, but so do `crm cluster export` and Pacemaker. The daemon cannot know whether the
//! cluster is to go back to its content. It therefore leaves such a file alone, and reports it until it is deleted.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::status;
use crmd_core::controller::replica::Replica;
use tokio::sync::watch;

use super::Places;

const CIB: &str = "var/lib/pacemaker/cib/cib.xml";
/// Pacemaker's last configuration, once the copy has taken its place. `pcs cluster destroy` deletes both files.
const ORIGINAL: &str = "var/lib/pacemaker/cib/cib.xml.imported";
/// In the state directory. It exists once there has been a copy.
const MARKER: &str = "has-cib-copy";

/// The first line of the copy. The package's script `neighbours` looks for it too.
const HEADER: &str = "<!-- A copy that crm keeps for pcs. Changes here have no effect. -->\n";
/// A restored copy has the header too, but pcs makes it writable.
const MODE: u32 = 0o400;

const RETRY: Duration = Duration::from_secs(2);

/// The main loop's connection to the task that writes the copy.
pub struct CibCopy {
    latest: watch::Sender<Arc<Replica>>,
    trouble: watch::Receiver<Option<Trouble>>,
}

impl CibCopy {
    pub(crate) fn start(places: Places, node: &str, replica: &Replica) -> CibCopy {
        let (latest, replicas) = watch::channel(Arc::new(replica.clone()));
        let (report, trouble) = watch::channel(None);
        tokio::spawn(keep_current(Arc::new(places), node.to_owned(), replicas, report));
        CibCopy { latest, trouble }
    }

    /// Has the copy written again, if `replica` has another configuration.
    pub(crate) fn follow(&self, replica: &Arc<Replica>) {
        let has_changed = self.latest.borrow().chain() != replica.chain();
        if has_changed {
            self.latest.send_replace(Arc::clone(replica));
        }
    }

    /// Why the file does not have the cluster's configuration.
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        self.trouble.borrow().clone()
    }
}

/// Commits that arrive during a write share the next one.
async fn keep_current(
    places: Arc<Places>,
    node: String,
    mut replicas: watch::Receiver<Arc<Replica>>,
    report: watch::Sender<Option<Trouble>>,
) {
    loop {
        let replica = Arc::clone(&replicas.borrow_and_update());
        let shared = Arc::clone(&places);
        let write = tokio::task::spawn_blocking(move || update(&shared, replica.cib()));
        let Ok(result) = write.await else { return };

        let trouble = result.err().map(|error| error.into_trouble(&node, &places.root.join(CIB)));
        let has_failed = trouble.is_some();
        report.send_replace(trouble);

        if has_failed {
            tokio::time::sleep(RETRY).await;
        } else if replicas.changed().await.is_err() {
            return;
        }
    }
}

#[derive(Debug)]
enum NotCopied {
    /// Another program has written the file.
    Replaced,
    Failed(io::Error),
}

impl NotCopied {
    fn into_trouble(self, node: &str, path: &Path) -> Trouble {
        let path = path.display().to_string();
        match self {
            NotCopied::Replaced => Trouble::CibReplaced { node: node.into(), path },
            NotCopied::Failed(error) => Trouble::Other(format!(
                "'pcs config backup' on {node} would save an old configuration: cannot write {path}: {error}"
            )),
        }
    }
}

fn update(places: &Places, document: &Element) -> Result<(), NotCopied> {
    if !can_pcs_back_up(places) {
        return Ok(());
    }

    let path = places.root.join(CIB);
    let marker = places.state.join(MARKER);
    if has_foreign_cluster(&path) {
        let [conf, _] = places.pairs();
        let is_being_imported = !marker.exists() && !conf.record.exists();
        if !is_being_imported {
            return Err(NotCopied::Replaced);
        }

        // The import reads the file after the daemon has started.
        if !document.descendants().any(|element| element.name() == "primitive") {
            return Ok(());
        }
        fs::rename(&path, places.root.join(ORIGINAL)).map_err(NotCopied::Failed)?;
    }

    write(&path, document, &marker).map_err(NotCopied::Failed)
}

fn write(path: &Path, document: &Element, marker: &Path) -> io::Result<()> {
    let mut configuration = document.clone();
    status::remove_section(&mut configuration);
    let text = format!("{HEADER}{}", configuration.to_pretty());
    crm_text::atomic::put(path, text.as_bytes(), MODE)?;

    if marker.exists() { Ok(()) } else { crm_text::atomic::put(marker, b"", 0o600) }
}

/// Whether pcs calls our commands, and could make a complete backup. It would archive a link instead of its content, so
/// where corosync.conf is one, it had better fail for lack of the CIB.
fn can_pcs_back_up(places: &Places) -> bool {
    let cibadmin = fs::read_link(places.root.join("usr/sbin/cibadmin"));
    let has_our_commands = cibadmin.is_ok_and(|target| target.ends_with("crm"));

    let conf = fs::symlink_metadata(places.root.join(super::CONF));
    let has_directory = places.root.join(CIB).parent().is_some_and(Path::is_dir);
    has_our_commands && has_directory && conf.is_ok_and(|metadata| metadata.is_file())
}

/// Whether another program has put a cluster's configuration there. Playbooks put a property into a CIB of their own making
/// before the first start, but that has no nodes. A file that cannot be read is not ours.
fn has_foreign_cluster(path: &Path) -> bool {
    let Ok(metadata) = fs::metadata(path) else { return false };
    let Ok(text) = fs::read_to_string(path) else { return true };

    let is_copy = text.starts_with(HEADER) && metadata.permissions().mode() & 0o777 == MODE;
    !is_copy && (text.contains("<node ") || text.contains("<primitive "))
}

/// Whether this machine comes from Pacemaker. Its administrator then decides when to run `crm cluster import`.
pub(super) fn pacemaker_has_run(root: &Path) -> bool {
    root.join(ORIGINAL).exists() || has_foreign_cluster(&root.join(CIB))
}

/// After a return to Pacemaker and another import, the file is Pacemaker's again.
pub(super) fn forget(places: &Places) {
    let _ = fs::remove_file(places.state.join(MARKER));
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::super::CONF;
    use super::super::tests::{Machine, TEXT};
    use super::*;

    const PACEMAKERS: &str = "<cib><nodes><node id='1'/></nodes></cib>";

    fn machine() -> Machine {
        let machine = Machine::new();
        symlink("../bin/crm", machine.path("usr/sbin/cibadmin")).unwrap();
        machine
    }

    fn with_resource(id: &str) -> Element {
        let text = format!(
            "<cib><configuration><resources><primitive id='{id}'/></resources></configuration><status><x/></status></cib>"
        );
        crm_core::cib::parse(&text).unwrap()
    }

    fn content(machine: &Machine, name: &str) -> String {
        fs::read_to_string(machine.path(name)).unwrap()
    }

    #[test]
    fn a_restored_file_is_reported_and_kept_until_it_is_deleted() {
        let machine = machine();
        machine.set_up(1, 1);
        let places = machine.places();
        for id in ["first", "saved"] {
            update(&places, &with_resource(id)).unwrap();
        }
        let backup = content(&machine, CIB);
        assert!(backup.contains("\"saved\"") && !backup.contains("<x"), "{backup}");
        assert!(crm_core::cib::parse(&backup).is_ok());
        assert!(!pacemaker_has_run(&places.root));

        crm_text::atomic::put(&machine.path(CIB), backup.as_bytes(), 0o600).unwrap();
        assert!(matches!(update(&places, &with_resource("later")), Err(NotCopied::Replaced)));
        assert_eq!(content(&machine, CIB), backup);

        fs::remove_file(machine.path(CIB)).unwrap();
        update(&places, &with_resource("later")).unwrap();
        assert!(content(&machine, CIB).contains("later"));
    }

    #[test]
    fn pacemakers_file_is_set_aside_when_it_has_been_imported() {
        let machine = machine();
        let places = machine.places();
        machine.write(CONF, TEXT, 1);
        machine.write(CIB, PACEMAKERS, 1);

        update(&places, &Element::new("cib")).unwrap();
        assert_eq!(content(&machine, CIB), PACEMAKERS);

        update(&places, &with_resource("imported")).unwrap();
        assert!(content(&machine, CIB).contains("imported"));
        assert_eq!(content(&machine, ORIGINAL), PACEMAKERS);
        assert!(pacemaker_has_run(&places.root));

        // As by an export, which Pacemaker is about to read.
        machine.write(CIB, PACEMAKERS, 2);
        assert!(matches!(update(&places, &with_resource("later")), Err(NotCopied::Replaced)));
        assert_eq!(content(&machine, CIB), PACEMAKERS);
    }

    #[test]
    fn there_is_no_copy_beside_pacemaker_or_a_linked_corosync_conf() {
        let beside_pacemaker = Machine::new();
        beside_pacemaker.write("usr/sbin/cibadmin", "", 1);
        beside_pacemaker.write(CONF, TEXT, 1);

        let linked = machine();
        linked.write("etc/crm/cluster.conf", TEXT, 1);
        symlink(linked.path("etc/crm/cluster.conf"), linked.path(CONF)).unwrap();

        for machine in [beside_pacemaker, linked] {
            update(&machine.places(), &with_resource("web")).unwrap();
            assert!(!machine.path(CIB).exists());
        }
    }
}
