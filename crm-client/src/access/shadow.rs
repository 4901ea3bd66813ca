//! Shadow CIBs: copies of the configuration in files, to try things on. `CIB_shadow` names the one
//! that every command works on.

use std::path::{Path, PathBuf};

use crm_core::cib::{Child, Element};
use crm_core::model::change::{Renames, Trail};

/// How the comment begins that names the revision of the cluster from which a copy was made.
const COPY_OF: &str = "copy of revision ";
/// The same for the renames of one commit to the copy, which follow as `old=new`.
const RENAMED: &str = "renamed ";

/// Where Pacemaker's tools and crmsh look for copies; where it exists, it is shared with them.
const SHARED: &str = "/var/lib/pacemaker/cib";

/// The copy that the environment names, if it names one.
pub fn in_use() -> Option<String> {
    std::env::var("CIB_shadow").ok().filter(|name| !name.is_empty())
}

/// Where the copies are, the place of new ones first: `CIB_shadow_dir`, or beside `CIB_file`, or with the
/// daemon's state; users who cannot write there have them in their home directory.
fn directories() -> Vec<PathBuf> {
    let named = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(directory) = named("CIB_shadow_dir") {
        return vec![directory.into()];
    }
    if let Some(file) = named("CIB_file") {
        return vec![Path::new(&file).parent().map(Path::to_path_buf).unwrap_or_default()];
    }
    if !nix::unistd::geteuid().is_root() {
        return vec![std::env::home_dir().unwrap_or_default().join(".cib")];
    }
    if let Some(state) = named("CRM_STATE_DIR") {
        return vec![PathBuf::from(state).join("shadow")];
    }
    let own = PathBuf::from("/var/lib/crm/shadow");
    if Path::new(SHARED).is_dir() { vec![SHARED.into(), own] } else { vec![own] }
}

/// The file of a copy: where it is, or where it would be made.
pub fn path(name: &str) -> PathBuf {
    let files: Vec<PathBuf> =
        directories().into_iter().map(|d| d.join(format!("shadow.{name}"))).collect();
    let there = files.iter().find(|file| file.exists());
    there.or(files.first()).cloned().unwrap_or_default()
}

/// The names of all copies.
pub fn names() -> Vec<String> {
    let entries = directories().into_iter().flat_map(std::fs::read_dir).flatten().flatten();
    let mut names: Vec<String> = entries
        .filter_map(|e| e.file_name().into_string().ok())
        .filter_map(|n| n.strip_prefix("shadow.").map(str::to_string))
        .collect();
    names.sort();
    names.dedup();
    names
}

/// Marks a document as a copy of a revision of the cluster.
pub fn mark_as_copy(cib: &mut Element, revision: &str) {
    cib.nodes_mut().push(Child::Comment(format!("{COPY_OF}{revision}").into()));
}

/// The revision of the cluster from which a copy was made; none for any other document.
pub fn revision_of(copy: &Element) -> Option<&str> {
    comments(copy, COPY_OF).next()
}

/// Remembers in a copy of the cluster's CIB what a commit to it has renamed.
pub(super) fn record_renames(copy: &mut Element, renames: &Renames) {
    if renames.is_empty() || revision_of(copy).is_none() {
        return;
    }
    // A comment must not contain `--` or end with `-`, and an ID has no `~`.
    let pairs = renames.iter().map(|(old, new)| format!("{old}={new}").replace('-', "~"));
    let text = format!("{RENAMED}{}", Vec::from_iter(pairs).join(" "));
    copy.nodes_mut().push(Child::Comment(text.into()));
}

/// What has been renamed in a copy since it was made.
pub fn renames_in(copy: &Element) -> Renames {
    let mut trail = Trail::default();
    for commit in comments(copy, RENAMED).map(|text| text.replace('~', "-")) {
        trail.rename(commit.split(' ').filter_map(|pair| pair.split_once('=')).collect());
    }
    trail.net()
}

fn comments<'a>(cib: &'a Element, prefix: &'static str) -> impl Iterator<Item = &'a str> {
    cib.nodes().iter().filter_map(move |child| match child {
        Child::Comment(text) => text.trim().strip_prefix(prefix),
        _ => None,
    })
}
