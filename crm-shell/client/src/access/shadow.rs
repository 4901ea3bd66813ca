//! Shadow CIBs: copies of the configuration in files, to try things on. `CIB_shadow` names the one
//! that every command works on.

use std::path::{Path, PathBuf};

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
