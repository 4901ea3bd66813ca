//! The single checks of this machine. Each adds its result, unless it cannot be made.

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use crm_api::observation::{Check, Need, Outcome};
use crm_client::notifications::is_executable;
use nix::unistd::User;
use sha2::{Digest as _, Sha256};

use super::storage::Storage;

/// Where a program is searched that is named without a directory.
const PLACES: [&str; 7] =
    ["/usr/sbin", "/usr/libexec", "/usr/local/sbin", "/usr/bin", "/usr/local/bin", "/sbin", "/bin"];
/// How much of a file is read.
const MAX_FILE: u64 = 1 << 20;

pub struct Host<'a> {
    pub storage: Storage,
    /// The results of the last run.
    previous: &'a [Check],
    /// Those for the current resource.
    pub found: Vec<Check>,
}

pub fn check(need: Need, subject: &str, outcome: Outcome) -> Check {
    Check { need, subject: subject.into(), resources: Vec::new(), outcome, inputs: String::new() }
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
    pub fn new(storage: Storage, previous: &'a [Check]) -> Host<'a> {
        Host { storage, previous, found: Vec::new() }
    }

    pub fn add(&mut self, need: Need, subject: &str, outcome: Outcome) {
        self.found.push(check(need, subject, outcome));
    }

    pub fn expect(&mut self, need: Need, subject: &str, is_present: bool, reason: String) {
        self.add(
            need,
            subject,
            if is_present { Outcome::Present(String::new()) } else { Outcome::Absent(reason) },
        );
    }

    /// Makes checks of things without which a start certainly fails.
    pub fn required<T>(&mut self, checks: impl FnOnce(&mut Self) -> T) -> T {
        let first = self.found.len();
        let result = checks(self);
        for check in &mut self.found[first..] {
            if let Outcome::Absent(reason) = &check.outcome {
                check.outcome = Outcome::Missing(reason.clone());
            }
        }
        result
    }

    /// Has a server parse its configuration, unless neither has changed since the last run.
    pub fn syntax(
        &mut self,
        server: &Path,
        config: &str,
        lines: &[String],
        parse: fn(&Path, &str) -> Option<Outcome>,
    ) {
        let installed = format!("{:?}", server.metadata().and_then(|file| file.modified()).ok());
        let (subject, inputs) =
            (format!("the server with {config}"), digest(lines.iter().chain([&installed])));
        let known = self.previous.iter().find(|it| it.subject == subject && it.inputs == inputs);
        let outcome = known.map(|it| it.outcome.clone()).or_else(|| parse(server, config));
        self.found.extend(
            outcome.map(|outcome| Check { inputs, ..check(Need::File, &subject, outcome) }),
        );
    }

    /// Returns the first of these programs that is installed.
    pub fn program(&mut self, names: &[&str]) -> Option<PathBuf> {
        let mut all: Vec<PathBuf> =
            names.iter().flat_map(|name| PLACES.map(|place| Path::new(place).join(name))).collect();
        all.dedup();
        let name = names.first().filter(|_| all.iter().all(|path| self.storage.is_local(path)))?;
        let found = all.into_iter().find(|path| is_executable(path));
        self.expect(
            Need::Program,
            name,
            found.is_some(),
            format!("the program {name} is missing or not executable"),
        );
        found
    }

    /// With `owns_shared_files`, the numeric IDs must be equal on all nodes.
    pub fn user(&mut self, name: &str, owns_shared_files: bool) {
        // A directory service that does not answer is no proof.
        let Ok(user) = User::from_name(name) else { return };
        self.expect(Need::User, name, user.is_some(), format!("the user {name} does not exist"));
        if let Some(User { uid, gid, .. }) = user.filter(|_| owns_shared_files) {
            self.add(Need::Owner, name, Outcome::Present(format!("uid {uid} and gid {gid}")));
        }
    }

    /// Checks that a file exists, without reading it.
    pub fn path(&mut self, path: &Path) {
        if self.storage.is_local(path) {
            let name = path.to_string_lossy();
            self.expect(Need::File, &name, path.exists(), format!("{name} does not exist"));
        }
    }

    /// Returns the lines of a file, without comments. Those that are `shared` are compared between the nodes.
    pub fn file(&mut self, path: &Path, shared: fn(&str) -> bool) -> Vec<String> {
        // Opening a pipe or a device could block.
        if !self.storage.is_local(path) || !path.is_file() {
            self.path(path);
            return Vec::new();
        }
        let (name, mut bytes) = (path.to_string_lossy(), Vec::new());
        match File::open(path).and_then(|file| file.take(MAX_FILE).read_to_end(&mut bytes)) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Vec::new(),
            Err(error) => {
                self.add(
                    Need::File,
                    &name,
                    Outcome::Absent(format!("{name} cannot be read: {error}")),
                );
                return Vec::new();
            }
        }
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
        let lines: Vec<String> =
            lines.filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])).collect();
        self.add(
            Need::File,
            &name,
            Outcome::Present(digest(lines.iter().filter(|line| shared(line)))),
        );
        lines
    }
}
