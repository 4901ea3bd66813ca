//! Tells the files of the operating system from those on other storage, without touching the latter. Such storage may be
//! absent on a standby, may hang, and must not be busy when the cluster unmounts it.

use std::path::{Component, Path, PathBuf};

/// The usual mount points of an operating system.
const SYSTEM: [&str; 13] = [
    "/",
    "/bin",
    "/etc",
    "/home",
    "/lib",
    "/opt",
    "/root",
    "/sbin",
    "/usr",
    "/usr/local",
    "/var",
    "/var/lib",
    "/var/log",
];
/// What is there may exist only while a service runs.
const VOLATILE: [&str; 2] = ["/run", "/tmp"];
const MAX_LINKS: usize = 16;

#[derive(Debug, Default)]
pub struct Storage {
    /// What the cluster mounts or links.
    managed: Vec<PathBuf>,
    other: Vec<PathBuf>,
}

impl Storage {
    pub fn new<'a>(mountinfo: &str, managed: impl Iterator<Item = &'a str>) -> Storage {
        let mounts = mountinfo
            .lines()
            .filter_map(|line| line.split(' ').nth(4))
            .filter(|it| !SYSTEM.contains(it));
        let other = mounts.chain(VOLATILE).map(|it| it.replace("\\040", " ").into()).collect();
        Storage {
            managed: managed.filter(|it| it.starts_with('/')).map(PathBuf::from).collect(),
            other,
        }
    }

    /// Whether a path leads to the operating system's storage. The file need not exist.
    pub fn is_local(&self, path: &Path) -> bool {
        self.follow(path).is_some_and(|end| !self.is_boundary(&end))
    }

    /// Whether a path leads to storage that moves with a service.
    pub fn is_managed(&self, path: &Path) -> bool {
        self.managed.iter().any(|it| path.starts_with(it))
            || self.follow(path).is_some_and(|end| self.managed.contains(&end))
    }

    fn is_boundary(&self, path: &PathBuf) -> bool {
        self.managed.contains(path) || self.other.contains(path)
    }

    /// Resolves symbolic links, up to the first directory that is not the operating system's.
    fn follow(&self, path: &Path) -> Option<PathBuf> {
        let mut path = Some(path).filter(|it| it.is_absolute())?.to_path_buf();
        'links: for _ in 0..MAX_LINKS {
            let (mut reached, mut rest) = (PathBuf::new(), path.components());
            while let Some(part) = rest.next() {
                if part == Component::ParentDir {
                    reached.pop();
                    continue;
                }
                reached.push(part);
                if self.is_boundary(&reached) {
                    break;
                } else if let Ok(target) = reached.read_link() {
                    path = reached.parent()?.join(target).join(rest.as_path());
                    continue 'links;
                }
            }
            return Some(reached);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_link_into_shared_storage_is_not_local_even_if_it_dangles() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        symlink("shared/etc", root.join("conf")).unwrap();
        symlink("loop", root.join("loop")).unwrap();
        let storage = Storage { managed: vec![root.join("shared")], other: vec![root.join("nfs")] };
        let judge =
            |path: &str| (storage.is_local(&root.join(path)), storage.is_managed(&root.join(path)));
        assert_eq!(judge("missing/a.conf"), (true, false));
        assert_eq!(judge("conf/a.conf"), (false, true));
        assert_eq!([judge("x/../nfs/a"), judge("loop")], [(false, false); 2]);
    }
}
