//! Follows a configuration file to the files and users that it names. The few directives that matter have the same shape in
//! nginx, Apache, HAProxy, DRBD and MySQL: a keyword and a value at the beginning of a statement.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crm_api::observation::{Need, Outcome};

use super::host::{Host, digest};

/// The most files of one configuration.
const MAX_FILES: usize = 200;

/// A configuration with everything that it includes.
#[derive(Debug, Default)]
pub struct Content {
    pub lines: Vec<String>,
    /// Some of it was not read, for example because it is on shared storage.
    is_partial: bool,
}

impl Content {
    /// Whether a server could parse it without leaving the operating system's storage.
    pub fn is_whole(&self) -> bool {
        !self.is_partial && !self.lines.is_empty()
    }
}

impl Host<'_> {
    /// The lines that are not `shared` may differ between the nodes.
    pub fn configuration(&mut self, main: &Path, shared: fn(&str) -> bool) -> Content {
        // The paths in Red Hat's httpd.conf are relative to its ServerRoot.
        let mut root = main.parent().unwrap_or(main).to_path_buf();
        let (mut waiting, mut seen, mut content) =
            (vec![main.to_path_buf()], BTreeSet::new(), Content::default());
        while let Some(file) = waiting.pop() {
            if seen.len() >= MAX_FILES || !self.storage.is_local(&file) {
                content.is_partial = true;
                continue;
            } else if !seen.insert(file.clone()) {
                continue;
            }
            let is_pattern = file.to_string_lossy().contains('*');
            if is_pattern || file.is_dir() {
                waiting.extend(self.expand(&if is_pattern { file } else { file.join("*") }));
                continue;
            }
            let lines = self.file(&file, shared);
            for (keyword, value) in lines.iter().flat_map(|line| directives(line)) {
                content.is_partial |=
                    keyword.starts_with("ssl") && !self.storage.is_local(&root.join(value));
                match keyword.as_str() {
                    "serverroot" => root = value.into(),
                    "includeoptional" if !value.contains('*') => {}
                    "include" | "includeoptional" | "!include" => waiting.push(root.join(value)),
                    "!includedir" => waiting.push(root.join(value).join("*.cnf")),
                    "ssl_certificate" | "sslcertificatefile" => {
                        drop(self.file(&root.join(value), |_| true))
                    }
                    "ssl_certificate_key" | "sslcertificatekeyfile" => self.path(&root.join(value)),
                    "access_log" | "error_log" | "errorlog" | "customlog" => {
                        Path::new(value).parent().into_iter().for_each(|it| self.path(it))
                    }
                    "user" => self.user(value, false),
                    _ => {}
                }
            }
            content.lines.extend(lines);
        }
        content
    }

    /// The files of a pattern with one `*` in its last component. Their names are compared between the nodes.
    fn expand(&mut self, pattern: &Path) -> Vec<PathBuf> {
        let Some((prefix, suffix)) =
            pattern.file_name().and_then(|name| name.to_str()?.split_once('*'))
        else {
            return Vec::new();
        };
        let entries = pattern
            .parent()
            .and_then(|directory| directory.read_dir().ok())
            .into_iter()
            .flatten()
            .flatten();
        let fits = |name: &String| {
            name.starts_with(prefix) && name.ends_with(suffix) && !name.starts_with('.')
        };
        let names: BTreeSet<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(fits).collect();
        let files: Vec<PathBuf> = names.iter().map(|name| pattern.with_file_name(name)).collect();
        let local: Vec<_> = files
            .iter()
            .filter(|it| self.storage.is_local(it))
            .map(|it| it.to_string_lossy().into_owned())
            .collect();
        let listing = format!(
            "{} file{} ({})",
            local.len(),
            if local.len() == 1 { "" } else { "s" },
            digest(&local)
        );
        self.add(Need::File, &pattern.to_string_lossy(), Outcome::Present(listing));
        files
    }
}

fn directives(line: &str) -> impl Iterator<Item = (String, &str)> {
    line.split('#').next().unwrap_or_default().split([';', '{', '}']).filter_map(directive)
}

/// The keyword in lowercase, and a value without variables.
fn directive(statement: &str) -> Option<(String, &str)> {
    let mut words = statement.split_whitespace();
    let (keyword, value) = (words.next()?, words.next()?.trim_matches(['"', '\'']));
    (!value.is_empty() && !value.contains(['$', '=', ':', '?', '[']))
        .then(|| (keyword.to_ascii_lowercase(), value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readiness::storage::Storage;

    #[test]
    fn included_files_and_users_are_checked_and_comments_do_not_count() {
        let directory = tempfile::tempdir().unwrap();
        let main = directory.path().join("main");
        std::fs::write(&main, "user no-such-user;\ninclude main;\ninclude *.conf;\n").unwrap();
        let checks = |site: &[u8]| {
            std::fs::write(directory.path().join("a.conf"), site).unwrap();
            let mut host = Host::new(Storage::default(), &[]);
            host.configuration(&main, |_| true);
            host.found
        };
        let found = checks(b"listen 80;\nssl_certificate_key a.key;\n");
        let absent = found.iter().filter(|it| matches!(it.outcome, Outcome::Absent(_)));
        assert_eq!(
            Vec::from_iter(absent.filter_map(|it| it.subject.rsplit('/').next())),
            ["no-such-user", "a.key"]
        );
        assert_eq!(checks(b"# \xe4\r\n\tlisten  80;\r\nssl_certificate_key a.key;"), found);
        assert!(checks(b"server { ssl_certificate_key a.key; }").contains(found.last().unwrap()));
        assert_ne!(checks(b"listen 81;\nssl_certificate_key a.key;\n"), found);
    }
}
