//! The single checks of this machine. Each adds its result, or why it could not tell.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use crm_api::observation::{Check, Need, Outcome, Unchecked};
use crm_client::notifications::is_executable;
use nix::unistd::{Group, User};
use sha2::{Digest as _, Sha256};

use super::command;
use super::storage::Storage;

/// Where a program is searched that is named without a directory.
const PLACES: [&str; 7] =
    ["/usr/sbin", "/usr/libexec", "/usr/local/sbin", "/usr/bin", "/usr/local/bin", "/sbin", "/bin"];
/// How much of a file is read.
const MAX_FILE: u64 = 1 << 20;

/// What one check has found. It names no resource yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    Result(Check),
    CouldNotTell(Unchecked),
}

impl Finding {
    pub fn new(need: Need, subject: &str, outcome: Outcome) -> Finding {
        let subject = subject.into();
        Finding::Result(Check {
            need,
            subject,
            resources: Vec::new(),
            outcome,
            inputs: String::new(),
        })
    }

    /// The setup does not allow the check.
    pub fn skipped(need: Need, subject: &str, reason: &str) -> Finding {
        Finding::without_result(need, subject, reason, true)
    }

    /// A fault has prevented the check, or its result is not understood.
    pub fn unknown(need: Need, subject: &str, reason: &str) -> Finding {
        Finding::without_result(need, subject, reason, false)
    }

    fn without_result(need: Need, subject: &str, reason: &str, is_expected: bool) -> Finding {
        Finding::CouldNotTell(Unchecked {
            need,
            subject: subject.into(),
            resources: Vec::new(),
            reason: reason.into(),
            is_expected,
        })
    }

    /// What it is about.
    pub fn key(&self) -> (Need, String) {
        match self {
            Finding::Result(check) => (check.need, check.subject.clone()),
            Finding::CouldNotTell(check) => (check.need, check.subject.clone()),
        }
    }

    /// For a resource whose files and versions may differ between the nodes. The owner of shared files may not.
    pub fn without_digest(mut self) -> Finding {
        if let Finding::Result(Check { need, outcome: Outcome::Present(digest), .. }) = &mut self
            && *need != Need::Owner
        {
            digest.clear();
        }
        self
    }
}

/// This machine, as one job sees it.
pub struct Host<'a> {
    pub storage: &'a Storage,
    /// The results of the last run.
    pub previous: &'a [Check],
    /// An earlier resource may mount or create what is missing.
    pub may_be_prepared: bool,
    /// When its programs are killed.
    pub deadline: Instant,
    pub found: Vec<Finding>,
}

/// It is short, because a file may have a password that a whole digest would help to guess.
pub fn digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let sum = parts
        .into_iter()
        .fold(Sha256::new(), |sum, part| sum.chain_update(part).chain_update([0]))
        .finalize();
    format!("checksum {:02x}{:02x}{:02x}", sum[0], sum[1], sum[2])
}

impl<'a> Host<'a> {
    pub fn new(storage: &'a Storage, previous: &'a [Check]) -> Host<'a> {
        let deadline = Instant::now() + command::TIMEOUT;
        Host { storage, previous, may_be_prepared: false, deadline, found: Vec::new() }
    }

    pub fn add(&mut self, need: Need, subject: &str, outcome: Outcome) {
        self.found.push(Finding::new(need, subject, outcome));
    }

    /// See [`Finding::skipped`].
    pub fn skip(&mut self, need: Need, subject: &str, reason: &str) {
        self.found.push(Finding::skipped(need, subject, reason));
    }

    /// See [`Finding::unknown`].
    pub fn give_up(&mut self, need: Need, subject: &str, reason: &str) {
        self.found.push(Finding::unknown(need, subject, reason));
    }

    pub fn expect(&mut self, need: Need, subject: &str, is_present: bool, reason: String) {
        let outcome =
            if is_present { Outcome::Present(String::new()) } else { Outcome::Absent(reason) };
        self.add(need, subject, outcome);
    }

    /// Makes checks of things without which a start certainly fails.
    pub fn required<T>(&mut self, checks: impl FnOnce(&mut Self) -> T) -> T {
        let first = self.found.len();
        let result = checks(self);

        for finding in &mut self.found[first..] {
            if let Finding::Result(check) = finding
                && let Outcome::Absent(reason) = &check.outcome
            {
                check.outcome = Outcome::Missing(reason.clone());
            }
        }
        result
    }

    /// The outcome of a test that has failed. If an earlier resource may provide what it lacks, the active node decides.
    pub fn failure(&self, reason: String) -> Outcome {
        if self.may_be_prepared { Outcome::Missing(reason) } else { Outcome::Failed(reason) }
    }

    /// Whether a path may be touched. If not, the check of `subject` is recorded as skipped.
    pub fn can_reach(&mut self, need: Need, subject: &str, path: &Path) -> bool {
        let obstacle = self.storage.obstacle(path);
        obstacle.iter().for_each(|reason| self.skip(need, subject, reason));
        obstacle.is_none()
    }

    /// Returns the first of these programs that is installed.
    pub fn program(&mut self, names: &[&str]) -> Option<PathBuf> {
        let name = names.first()?;
        let mut candidates: Vec<PathBuf> =
            names.iter().flat_map(|name| PLACES.map(|place| Path::new(place).join(name))).collect();
        candidates.dedup();

        let is_usable =
            |path: &&PathBuf| self.storage.obstacle(path).is_none() && is_executable(path);
        let found = candidates.iter().find(is_usable).cloned();
        if found.is_some()
            || candidates.iter().all(|path| self.can_reach(Need::Program, name, path))
        {
            let reason = format!("the program {name} is missing or not executable");
            self.expect(Need::Program, name, found.is_some(), reason);
        }
        found
    }

    /// A power loss or a full disk during an installation can leave a program empty.
    pub fn program_size(&mut self, program: &Path) {
        if program.metadata().is_ok_and(|file| file.len() == 0) {
            let subject = format!("the size of {}", program.display());
            let reason = format!("the program {} is empty", program.display());
            self.add(Need::Resource, &subject, self.failure(reason));
        }
    }

    pub fn group(&mut self, subject: &str, name: &str) {
        match Group::from_name(name) {
            Ok(group) => {
                let reason = format!("the group {name} does not exist");
                self.expect(Need::Resource, subject, group.is_some(), reason);
            }
            Err(error) => {
                self.give_up(Need::Resource, subject, &format!("the lookup has failed: {error}"))
            }
        }
    }

    pub fn user(&mut self, name: &str) {
        match User::from_name(name) {
            Ok(user) => self.expect(
                Need::User,
                name,
                user.is_some(),
                format!("the user {name} does not exist"),
            ),
            Err(error) => {
                self.give_up(Need::User, name, &format!("the lookup has failed: {error}"))
            }
        }
    }

    /// The numeric IDs of a user who owns files on shared storage must be equal on all nodes.
    pub fn owner(&mut self, name: &str) {
        // The check of the user reports the other cases.
        if let Ok(Some(User { uid, gid, .. })) = User::from_name(name) {
            self.add(Need::Owner, name, Outcome::Present(format!("uid {uid} and gid {gid}")));
        }
    }

    /// Checks that a file exists, without reading it.
    pub fn path(&mut self, path: &Path) {
        let name = path.to_string_lossy();
        if !self.can_reach(Need::File, &name, path) {
            return;
        }
        match path.try_exists() {
            Ok(exists) => self.expect(Need::File, &name, exists, format!("{name} does not exist")),
            Err(error) => self.unreadable(&name, &error),
        }
    }

    /// Returns the lines of a file, without comments. Those that are `shared` are compared between the nodes.
    pub fn file(&mut self, path: &Path, shared: fn(&str) -> bool) -> Vec<String> {
        // Opening a pipe or a device could block.
        if self.storage.obstacle(path).is_some() || !path.is_file() {
            self.path(path);
            return Vec::new();
        }

        let name = path.to_string_lossy();
        let text = match read(path) {
            Ok(text) => text,
            Err(error) => {
                self.unreadable(&name, &error);
                return Vec::new();
            }
        };

        let lines = significant_lines(&text);
        let digest = digest(lines.iter().filter(|line| shared(line)));
        self.add(Need::File, &name, Outcome::Present(digest));
        lines
    }

    /// Lets the nodes compare a file. Whether it has to exist is for another check to say.
    pub fn content(&mut self, path: &Path) {
        if let Some(lines) = self.lines(path) {
            self.add_content(path, &lines);
        }
    }

    /// The same for a file whose absence has the effect of an empty one.
    pub fn optional_content(&mut self, path: &Path) {
        if self.storage.obstacle(path).is_none() && path.try_exists().is_ok_and(|exists| !exists) {
            return self.add_content(path, &[]);
        }
        self.content(path);
    }

    fn add_content(&mut self, path: &Path, lines: &[String]) {
        let subject = format!("the content of {}", path.display());
        let content = if lines.is_empty() { "none".into() } else { digest(lines) };
        self.add(Need::Resource, &subject, Outcome::Present(content));
    }

    /// The lines of a regular file without comments, if it is within reach. Nothing is recorded.
    pub fn lines(&self, path: &Path) -> Option<Vec<String>> {
        if self.storage.obstacle(path).is_some() || !path.is_file() {
            return None;
        }
        Some(significant_lines(&read(path).ok()?))
    }

    fn unreadable(&mut self, name: &str, error: &io::Error) {
        let reason = format!("{name} cannot be read: {error}");
        match error.kind() {
            // The service may run as a user who can read it, as on NFS with root_squash.
            io::ErrorKind::PermissionDenied => self.skip(Need::File, name, &reason),
            _ => self.add(Need::File, name, Outcome::Missing(reason)),
        }
    }
}

/// The lines of a text without comments, indentation and repeated blanks.
fn significant_lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    lines.filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])).collect()
}

/// The beginning of a text file in any encoding.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_optional_file_that_is_missing_equals_an_empty_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("defaults");
        let storage = Storage::default();
        let found = || {
            let mut host = Host::new(&storage, &[]);
            host.optional_content(&path);
            host.found
        };

        let missing = found();
        std::fs::write(&path, "# OPTIONS=-v\n").unwrap();
        assert_eq!(found(), missing);
        std::fs::write(&path, "OPTIONS=-v\n").unwrap();
        assert_ne!(found(), missing);
    }
}
