//! What tools of the field look for beside our commands: corosync's configuration, what Pacemaker's daemons
//! say of their options, and its schemas. The daemon puts it where they look, if nobody else has.
//!
//! A file that is there belongs to somebody, and stays. Nothing of the cluster depends on any of this, so
//! that a failure (a read-only `/usr`) is nobody's trouble.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crm_core::cib::Element;
use crm_core::cib::schema::Schema;

use crate::{files, paths};

/// Daemons whose `metadata` tools ask for.
const DAEMONS: [&str; 4] =
    ["pacemaker-based", "pacemaker-controld", "pacemaker-fenced", "pacemaker-schedulerd"];

const KEY: &str = "etc/corosync/authkey";

/// Makes what is missing. Only for a node that has its files in the usual places: whoever runs a daemon
/// elsewhere has a machine that is not to change. `executable` is our program.
pub fn provide(executable: &Path) {
    if paths::cluster_conf() == Path::new("/etc/crm/cluster.conf") {
        provide_below(Path::new("/"), executable);
    }
}

/// Makes the key available at Corosync's path, from which guides copy it to the other nodes.
pub fn provide_key() {
    if paths::authkey() == Path::new("/etc/crm/authkey") {
        let _ = link(&paths::authkey(), &Path::new("/").join(KEY));
    }
}

fn provide_below(root: &Path, executable: &Path) {
    let conf = paths::cluster_conf();
    let _ = link(&conf, &root.join("etc/corosync/corosync.conf"));
    let _ = link(&paths::authkey(), &root.join(KEY));
    // pcs lists what is in it.
    let _ = fs::create_dir_all(root.join("etc/corosync/uidgid.d"));
    for name in DAEMONS {
        let _ = link(executable, &root.join("usr/lib/pacemaker").join(name));
    }
    let schemas = root.join("usr/share/pacemaker");
    if has_its_own(&schemas) {
        return;
    }
    for schema in Schema::releases().filter(|s| *s >= Schema::OLDEST_USABLE) {
        let _ = write(&schemas.join(format!("{schema}.rng")), || schema.grammar());
    }
    let _ = write(&schemas.join("api/api-result.rng"), results);
}

/// Whether Pacemaker's own schemas are there. Its commands would take newer ones for theirs.
fn has_its_own(schemas: &Path) -> bool {
    let files = fs::read_dir(schemas).into_iter().flatten().flatten();
    files.into_iter().any(|file| file.path().extension().is_some_and(|kind| kind == "xsl"))
}

/// Whether pcs and crmsh would check our output against the schemas of Pacemaker 2, which lack `pacemaker-4.0`. That is
/// so where our commands have replaced Pacemaker's and the package pacemaker-common is still installed.
pub fn has_leftover_schemas() -> bool {
    std::env::current_exe()
        .is_ok_and(|executable| has_leftover_schemas_below(Path::new("/"), &executable))
}

fn has_leftover_schemas_below(root: &Path, executable: &Path) -> bool {
    leftover_schemas(root, executable).is_some_and(|at| !at.join("pacemaker-4.0.rng").exists())
}

/// The directory with Pacemaker's own schemas, if our commands have replaced Pacemaker's.
fn leftover_schemas(root: &Path, executable: &Path) -> Option<PathBuf> {
    let schemas = root.join("usr/share/pacemaker");
    let is_ours =
        root.join("usr/sbin/cibadmin").canonicalize().is_ok_and(|file| file == executable);
    (is_ours && has_its_own(&schemas)).then_some(schemas)
}

/// The minor version of the API schema against which pcs checks our output, if Pacemaker has left one.
pub fn leftover_api_version() -> Option<u32> {
    api_version(&leftover_schemas(Path::new("/"), &std::env::current_exe().ok()?)?)
}

fn api_version(schemas: &Path) -> Option<u32> {
    let names = fs::read_dir(schemas.join("api")).ok()?.flatten().map(|file| file.file_name());
    let minor = |name: &str| name.strip_prefix("api-result-2.")?.strip_suffix(".rng")?.parse().ok();
    names.filter_map(|name| minor(name.to_str()?)).max()
}

fn is_free(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|e| e.kind() == io::ErrorKind::NotFound)
}

fn prepare(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

fn link(target: &Path, path: &PathBuf) -> io::Result<()> {
    if !is_free(path) {
        return Ok(());
    }
    prepare(path)?;
    symlink(target, path)
}

fn write(path: &Path, document: impl FnOnce() -> Element) -> io::Result<()> {
    if !is_free(path) {
        return Ok(());
    }
    prepare(path)?;
    files::replace(path, document().to_pretty().as_bytes(), false)
}

/// The schema of what our commands print as XML. It says that there is a result with a status; tools
/// refuse to read what they have no schema for.
fn results() -> Element {
    let any = |name: &str| Element::new(name).with_child(Element::new("anyName"));
    let reference = || Element::new("ref").with("name", "anything");
    let inside = Element::new("choice")
        .with_child(any("attribute").with_child(Element::new("text")))
        .with_child(Element::new("text"))
        .with_child(any("element").with_child(reference()));
    let anything = Element::new("define")
        .with("name", "anything")
        .with_child(Element::new("zeroOrMore").with_child(inside));
    let result = Element::new("element").with("name", "pacemaker-result").with_child(reference());
    Element::new("grammar")
        .with("xmlns", "http://relaxng.org/ns/structure/1.0")
        .with_child(Element::new("start").with_child(result))
        .with_child(anything)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_there_stays() {
        let root = tempfile::tempdir().unwrap();
        let conf = root.path().join("etc/corosync/corosync.conf");
        fs::create_dir_all(conf.parent().unwrap()).unwrap();
        fs::write(&conf, "somebody's").unwrap();
        provide_below(root.path(), Path::new("/usr/sbin/crm"));
        assert_eq!(fs::read_to_string(&conf).unwrap(), "somebody's");
        let daemon = root.path().join("usr/lib/pacemaker/pacemaker-fenced");
        assert_eq!(fs::read_link(daemon).unwrap(), Path::new("/usr/sbin/crm"));
        let schema = root.path().join("usr/share/pacemaker/pacemaker-3.9.rng");
        assert!(fs::read_to_string(schema).unwrap().contains("<element name=\"primitive\">"));
        let root = tempfile::tempdir().unwrap();
        let schemas = root.path().join("usr/share/pacemaker");
        fs::create_dir_all(&schemas).unwrap();
        fs::write(schemas.join("upgrade-2.10.xsl"), "").unwrap();
        provide_below(root.path(), Path::new("/usr/sbin/crm"));
        assert_eq!(fs::read_dir(schemas).unwrap().count(), 1);
    }

    #[test]
    fn the_newest_api_schema_counts() {
        let schemas = tempfile::tempdir().unwrap();
        assert_eq!(api_version(schemas.path()), None);
        fs::create_dir(schemas.path().join("api")).unwrap();
        for name in ["api-result", "api-result-2.9", "api-result-2.38", "crm_mon-2.40"] {
            fs::write(schemas.path().join(format!("api/{name}.rng")), "").unwrap();
        }
        assert_eq!(api_version(schemas.path()), Some(38));
    }

    #[test]
    fn schemas_of_pacemaker_2_are_noticed_beside_our_commands() {
        let root = tempfile::tempdir().unwrap();
        let (root, executable) = (root.path(), std::env::current_exe().unwrap());
        let schemas = root.join("usr/share/pacemaker");
        fs::create_dir_all(&schemas).unwrap();
        fs::write(schemas.join("upgrade-2.10.xsl"), "").unwrap();
        assert!(!has_leftover_schemas_below(root, &executable));
        link(&executable, &root.join("usr/sbin/cibadmin")).unwrap();
        assert!(has_leftover_schemas_below(root, &executable));
        fs::write(schemas.join("pacemaker-4.0.rng"), "").unwrap();
        assert!(!has_leftover_schemas_below(root, &executable));
    }
}
