//! `MISC_CHECK`: the command, and the account that runs it.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::Reader;
use super::section::{Section, Warnings};
use crate::config::Note;
use crate::keepalived::{Node, shell_words};
use crate::probe::program::{Account, Program};

/// The account that runs scripts by default, if it exists.
const DEFAULT_USER: &str = "keepalived_script";

/// What `global_defs` says about scripts.
#[derive(Default)]
pub struct ScriptPolicy<'a> {
    /// `script_user`
    user: Option<&'a Node>,
    /// `enable_script_security`
    security: bool,
}

impl<'a> ScriptPolicy<'a> {
    pub fn read(blocks: &[&'a Node], warnings: &'a Warnings) -> Self {
        let mut policy = Self::default();
        for block in blocks {
            let section = Section::of(block, 1, warnings);
            // The parser has applied it.
            section.all(&["include_check"]);
            policy.user = section.last(&["script_user"]).or(policy.user);
            policy.security |= section.flag("enable_script_security");
        }
        policy
    }
}

impl Reader<'_> {
    /// The program of a `MISC_CHECK` for a server with this weight.
    pub(super) fn script(
        &self,
        node: &Node,
        section: &Section<'_>,
        weight: u32,
    ) -> Result<Option<Program>, Note> {
        let dynamic = section.flag("misc_dynamic").then_some(weight);
        let user = match section.last(&["user"]).or(self.scripts.user) {
            Some(line) => Some(self.account(line)?),
            None => self.names.account(DEFAULT_USER, None).ok(),
        };
        let Some(line) = section.last(&["misc_path"]) else {
            section.warn_as_keepalived(node, "has no misc_path and is ignored, as by keepalived");
            return Ok(None);
        };
        let wrong = || line.origin.note("misc_path needs a command with balanced quotes");
        let outer = shell_words(&line.text).ok_or_else(wrong)?;
        let command = outer.get(1).ok_or_else(wrong)?;
        if outer.len() > 2 {
            section.warn(
                line,
                "ignores the words after the first; put the whole command between quotes",
            );
        }
        let words = match command.strip_prefix('<') {
            // A redirection that tests whether a file or /dev/tcp/HOST/PORT can be opened.
            Some(_) => ["/bin/sh", "-c", command].map(str::to_owned).to_vec(),
            None => shell_words(command).ok_or_else(wrong)?,
        };
        let program = words.first().ok_or_else(wrong)?;
        let privileged = user.as_ref().is_none_or(|user| user.uid == 0 || user.gid == 0);
        match locate(program) {
            Some(path) if self.scripts.security && privileged => {
                if let Some(open) = writable_by_others(&path) {
                    return Err(line.origin.note(format!(
                        "enable_script_security forbids running {program} as root, because other \
                         users can modify {}; fix its permissions or set a user",
                        open.display()
                    )));
                }
            }
            Some(_) => {}
            None if self.scripts.security && privileged => {
                let why = "enable_script_security cannot verify it; the check is skipped, as by keepalived";
                section.warn_as_keepalived(line, format!("names {program}, which is not found, so {why}"));
                return Ok(None);
            }
            None => section.warn(
                line,
                format!("names {program}, which is not an executable file on this host; the check will fail, while keepalived would skip it"),
            ),
        }
        Ok(Some(Program { words, user, dynamic }))
    }

    fn account(&self, line: &Node) -> Result<Account, Note> {
        let group = Some(line.word(2)).filter(|group| !group.is_empty());
        self.names.account(line.word(1), group).map_err(|why| {
            line.origin.note(format!("{why}; the check will not run as another user instead"))
        })
    }
}

/// The executable file that a command names.
fn locate(program: &str) -> Option<PathBuf> {
    let is_executable =
        |path: &PathBuf| path.metadata().is_ok_and(|m| m.is_file() && m.mode() & 0o111 != 0);
    if program.contains('/') {
        return std::path::absolute(program).ok().filter(is_executable);
    }
    let directories = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    std::env::split_paths(&directories).map(|directory| directory.join(program)).find(is_executable)
}

/// The file, or a directory above it or above its link, that a user other than root can modify.
fn writable_by_others(path: &Path) -> Option<PathBuf> {
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let is_open = |path: &&Path| {
        !path.metadata().is_ok_and(|about| {
            let sticky = about.is_dir() && about.mode() & 0o1000 != 0;
            let shared =
                about.mode() & 0o002 != 0 || (about.mode() & 0o020 != 0 && about.gid() != 0);
            about.uid() == 0 && (sticky || !shared)
        })
    };
    target.ancestors().chain(path.ancestors()).find(is_open).map(Path::to_owned)
}
