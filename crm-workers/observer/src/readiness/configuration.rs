//! Finds the files of a configuration, so that the nodes can compare them. Whether it is valid is for the server to say.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_api::observation::{Need, Outcome};
use jiff::Timestamp;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, RootCertStore};

use super::host::Host;

/// The most files of one configuration.
const MAX_FILES: usize = 200;
/// Where applications create their own directories, which a node lacks until they have run there.
const APPLICATION_STATE: [&str; 3] = ["/var/lib", "/var/cache", "/var/tmp"];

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
                    // The servers' own tests accept an expired certificate.
                    "ssl_certificate" | "sslcertificatefile" => self.certificate(&root.join(value)),
                    _ => {}
                }
            }
            for certificate in lines.iter().flat_map(|line| bound_certificates(line)) {
                self.certificate(certificate);
            }
            content.lines.extend(lines);
        }
        content
    }

    /// An expired certificate counts only if another node has a valid one, because a takeover then makes matters worse.
    fn certificate(&mut self, path: &Path) {
        // Without lines, the check of the file has the reason.
        let lines = self.file(path, |_| true);
        if lines.is_empty() {
            return;
        }

        let subject = path.to_string_lossy();
        let Some(validity) = validity(&lines.join("\n")) else {
            return self.skip(Need::Certificate, &subject, "its format is not understood");
        };

        let left = validity.end.duration_since(Timestamp::now());
        let date = validity.end.strftime("%Y-%m-%d");
        let verb = if left.is_negative() { "expired" } else { "expires" };
        let reason = format!("the certificate {subject} {verb} on {date}");

        let outcome = match left.is_negative() {
            true => Outcome::Absent(reason.clone()),
            false => Outcome::Present(String::new()),
        };
        self.add(Need::Certificate, &subject, outcome);

        if left < validity.end.duration_since(validity.start) / 10 {
            self.add(Need::Renewal, &subject, Outcome::Absent(reason));
        }
    }

    /// Checks the directories of nginx's logs, for a test that has ended before it opened all of them.
    pub fn log_directories(&mut self, content: &Content) {
        let all = content.lines.iter().flat_map(|line| directives(line));
        let logs =
            all.filter(|(keyword, _)| matches!(keyword.as_str(), "access_log" | "error_log"));
        let directories: BTreeSet<&Path> =
            logs.filter_map(|(_, log)| Path::new(log).parent()).collect();

        for directory in directories {
            self.directory(directory);
        }
    }

    /// A missing one counts only if another node has it.
    fn directory(&mut self, path: &Path) {
        let name = path.to_string_lossy();
        if !path.is_absolute() || !self.can_reach(Need::File, &name, path) {
            return;
        }

        let is_application_state = APPLICATION_STATE.iter().any(|top| path.starts_with(top));
        if (self.may_be_prepared || is_application_state) && !path.exists() {
            return self.skip(Need::File, &name, "it may be created when the service starts");
        }
        self.path(path);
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

/// The period of validity of the first certificate in a PEM text.
fn validity(pem: &str) -> Option<Range<Timestamp>> {
    let encoded = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let certificate = ParsedCertificate::try_from(&encoded).ok()?;

    // The library has no accessor for the period. But a verification at a time outside of it names the nearer limit.
    let limit_near = |seconds| {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let authorities = RootCertStore::empty();
        match verify_server_cert_signed_by_trust_anchor(&certificate, &authorities, &[], time, &[])
        {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidYetContext { not_before: limit, .. }
                | CertificateError::ExpiredContext { not_after: limit, .. },
            )) => Some(limit.as_secs().cast_signed()),
            _ => None,
        }
    };

    let start = Timestamp::from_second(limit_near(0).unwrap_or(0)).ok()?;
    let end = Timestamp::from_second(limit_near(u64::MAX)?).unwrap_or(Timestamp::MAX);
    Some(start..end)
}

/// The certificates in a `bind` line of HAProxy. A relative name depends on `crt-base`, and is left out.
fn bound_certificates(line: &str) -> Vec<&Path> {
    let words = Vec::from_iter(line.strip_prefix("bind ").unwrap_or_default().split(' '));
    let named = words.windows(2).filter(|pair| pair[0] == "crt" && pair[1].starts_with('/'));
    named.map(|pair| Path::new(pair[1])).collect()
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
    use crm_api::observation::Check;

    use super::*;
    use crate::readiness::host::Finding;
    use crate::readiness::storage::Storage;

    /// The reasons for what this machine lacks of a configuration.
    fn absences(text: &str) -> Vec<String> {
        let main = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&main, text).unwrap();

        let storage = Storage::default();
        let mut host = Host::new(&storage, &[]);
        host.configuration(main.path(), |_| true);

        let reasons = host.found.into_iter().filter_map(|finding| match finding {
            Finding::Result(Check { outcome: Outcome::Absent(reason), .. }) => Some(reason),
            _ => None,
        });
        reasons.collect()
    }

    #[test]
    fn the_directory_of_each_log_is_expected() {
        let line = "access_log /a.log; access_log off; error_log syslog:server=a; error_log /no-such-logs/b.log warn;";
        let storage = Storage::default();
        let mut host = Host::new(&storage, &[]);
        host.log_directories(&Content { lines: vec![line.into()], ..Content::default() });

        let absent = Outcome::Absent("/no-such-logs does not exist".into());
        let expected = [
            Finding::new(Need::File, "/", Outcome::Present(String::new())),
            Finding::new(Need::File, "/no-such-logs", absent),
        ];
        assert_eq!(host.found, expected);
    }

    #[test]
    fn an_expired_certificate_is_found() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display();

        let absences_if_it_ends_in = |year| {
            let mut params = rcgen::CertificateParams::new(["shop.example".to_string()]).unwrap();
            params.not_after = rcgen::date_time_ymd(year, 3, 1);
            let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();

            std::fs::write(&file, certificate.pem()).unwrap();
            absences(&format!("ssl_certificate {path};"))
        };
        let expired = format!("the certificate {path} expired on 2020-03-01");
        assert_eq!(absences_if_it_ends_in(2020), [expired.clone(), expired]);
        assert_eq!(absences(&format!("bind :443 ssl crt {path} alpn h2")).len(), 2);
        assert!(absences_if_it_ends_in(2200).is_empty());

        // It has been valid since 1975.
        let next_year = i32::from(jiff::Zoned::now().year()) + 1;
        let expiring = format!("the certificate {path} expires on {next_year}-03-01");
        assert_eq!(absences_if_it_ends_in(next_year), [expiring]);
    }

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
