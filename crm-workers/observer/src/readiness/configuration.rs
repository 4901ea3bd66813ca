//! Finds the files of a configuration, so that the nodes can compare them. Whether it is valid is for the server to say.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crm_api::observation::{Need, Outcome};

use super::host::Host;

/// The most files of one configuration.
const MAX_FILES: usize = 200;

/// A configuration with everything that it includes.
#[derive(Debug, Default)]
pub struct Content {
    pub lines: Vec<String>,
    /// Some of it is on storage that a standby may lack.
    pub is_partial: bool,
}

impl Host<'_> {
    /// The lines that are not `shared` may differ between the nodes.
    pub fn configuration(&mut self, main: &Path, shared: fn(&str) -> bool) -> Content {
        // The paths in Red Hat's httpd.conf are relative to its ServerRoot.
        let mut root = main.parent().unwrap_or(main).to_path_buf();
        let mut waiting = vec![main.to_path_buf()];
        let mut seen = BTreeSet::new();
        let mut content = Content::default();

        while let Some(file) = waiting.pop() {
            if seen.len() >= MAX_FILES {
                let subject = format!("further files of {}", main.display());
                self.skip(Need::File, &subject, &format!("only {MAX_FILES} are compared"));
                break;
            }
            if !seen.insert(file.clone()) {
                continue;
            }
            if !self.can_reach(Need::File, &file.to_string_lossy(), &file) {
                content.is_partial = true;
                continue;
            }

            let is_pattern = file.to_string_lossy().contains('*');
            if is_pattern || file.is_dir() {
                waiting.extend(self.expand(&if is_pattern { file } else { file.join("*") }));
                continue;
            }

            let lines = self.file(&file, shared);
            for (keyword, value) in lines.iter().flat_map(|line| directives(line)) {
                match keyword.as_str() {
                    "serverroot" => root = value.into(),
                    "includeoptional" if !value.contains('*') => {}
                    "include" | "includeoptional" | "!include" => waiting.push(root.join(value)),
                    "!includedir" => waiting.push(root.join(value).join("*.cnf")),
                    // A certificate that was renewed on one node only passes every test.
                    "ssl_certificate" | "sslcertificatefile" => {
                        _ = self.file(&root.join(value), |_| true)
                    }
                    _ => {}
                }
            }
            content.lines.extend(lines);
        }
        content
    }

    /// The files of a pattern with one `*` in its last component. Their names are compared between the nodes.
    fn expand(&mut self, pattern: &Path) -> Vec<PathBuf> {
        let subject = pattern.to_string_lossy();
        let parts = pattern.file_name().and_then(|name| name.to_str()?.split_once('*'));
        let Some(((prefix, suffix), directory)) = parts.zip(pattern.parent()) else {
            self.skip(Need::Directory, &subject, "only the last part of a path may be a pattern");
            return Vec::new();
        };

        let fits = |name: &String| {
            name.starts_with(prefix) && name.ends_with(suffix) && !name.starts_with('.')
        };
        let entries = directory.read_dir().into_iter().flatten().flatten();
        let names: BTreeSet<String> =
            entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(fits).collect();
        let names = Vec::from_iter(names.into_iter().take(MAX_FILES));

        self.add(Need::Directory, &subject, Outcome::Present(names.join("/")));
        names.iter().map(|name| directory.join(name)).collect()
    }
}

fn directives(line: &str) -> impl Iterator<Item = (String, &str)> {
    line.split('#').next().unwrap_or_default().split([';', '{', '}']).filter_map(directive)
}

/// The keyword in lowercase, and a value without variables.
fn directive(statement: &str) -> Option<(String, &str)> {
    let mut words = statement.split_whitespace();
    let keyword = words.next()?;
    let value = words.next()?.trim_matches(['"', '\'']);

    let is_literal = !value.is_empty() && !value.contains(['$', '=', ':', '?', '[']);
    is_literal.then(|| (keyword.to_ascii_lowercase(), value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readiness::storage::Storage;

    #[test]
    fn included_files_are_compared_and_comments_do_not_count() {
        let directory = tempfile::tempdir().unwrap();
        let main = directory.path().join("main");
        std::fs::write(&main, "include main;\ninclude *.conf;\n").unwrap();

        let storage = Storage::default();
        let checks = |site: &[u8]| {
            std::fs::write(directory.path().join("a.conf"), site).unwrap();
            let mut host = Host::new(&storage, &[]);
            host.configuration(&main, |_| true);
            host.found
        };

        let found = checks(b"listen 80;\n");
        assert_eq!(checks(b"# \xe4\r\n\tlisten  80;\r\n"), found);
        assert_ne!(checks(b"listen 81;\n"), found);
    }
}
