//! Finds the files of a configuration, so that the nodes can compare them. Whether it is valid is for the server to say.

use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crm_api::observation::{Need, Outcome};
use jiff::Timestamp;
use nix::unistd::User;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, RootCertStore};

use super::host::Host;
use super::{command, sites};

/// The most files of one configuration.
const MAX_FILES: usize = 200;
/// The most paths that the user of a web server tries. Each takes a process.
const MAX_WORKER_PATHS: usize = 30;
/// What a new file system and Debian's package of nginx put into a document root.
const NO_CONTENT: [&str; 2] = ["lost+found", "index.nginx-debian.html"];
/// The original of the page that Debian's package of Apache copies there as `index.html`.
const APACHES_PAGE: &str = "/usr/share/apache2/default-site/index.html";
/// Where applications create their own directories, which a node lacks until they have run there.
const APPLICATION_STATE: [&str; 3] = ["/var/lib", "/var/cache", "/var/tmp"];

/// A configuration with everything that it includes.
#[derive(Debug, Default)]
pub struct Content {
    pub lines: Vec<String>,
    /// Some of it is on storage that a standby may lack.
    pub is_partial: bool,
    /// The document roots of a web server's sites.
    pub roots: BTreeSet<String>,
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
                    // The servers' own tests accept an expired certificate and a missing password file.
                    "ssl_certificate" | "sslcertificatefile" => self.certificate(&root.join(value)),
                    "auth_basic_user_file" | "authuserfile" if value.starts_with('/') => {
                        self.path(Path::new(value));
                    }
                    _ => {}
                }
            }
            for certificate in lines.iter().flat_map(|line| bound_certificates(line)) {
                self.certificate(certificate);
            }
            content.roots.extend(sites::roots(&lines).into_iter().map(String::from));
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
        match expiry(&lines.join("\n")) {
            Expiry::Ahead => self.add(Need::Certificate, &subject, Outcome::Present(String::new())),
            Expiry::Past(time) => {
                let date = time.strftime("%Y-%m-%d");
                let reason = format!("the certificate {} expired on {date}", path.display());
                self.add(Need::Certificate, &subject, Outcome::Absent(reason));
            }
            Expiry::Unknown => {
                self.skip(Need::Certificate, &subject, "its format is not understood")
            }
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

    /// A root without files counts only if it has some on another node.
    pub fn document_roots(&mut self, content: &Content) {
        for root in &content.roots {
            self.document_root(Path::new(root));
        }
    }

    /// Has the user of nginx's workers try the document roots and the password files, which its own test does not.
    /// A refusal counts only if another node has none.
    pub fn worker_access(&mut self, content: &Content) {
        let Some((user, group)) = worker(content) else { return };
        // The server's test reports a user that is missing.
        let Ok(Some(User { uid, gid, .. })) = User::from_name(user) else { return };
        let group = group.map_or_else(|| gid.to_string(), String::from);

        let mut paths = worker_paths(content);
        paths.retain(|(_, path)| {
            self.storage.obstacle(path).is_none() && !is_application_state(path) && path.exists()
        });
        if paths.len() > MAX_WORKER_PATHS {
            let subject = format!("the access of {user} to further files");
            self.skip(Need::Resource, &subject, &format!("only {MAX_WORKER_PATHS} are tried"));
        }

        for (mode, path) in paths.iter().take(MAX_WORKER_PATHS) {
            let subject = format!("the access of {user} to {}", path.display());
            match command::permits(&uid.to_string(), &group, mode, path, self.deadline) {
                Ok(is_permitted) => {
                    let reason = format!("the user {user} may not read {}", path.display());
                    self.expect(Need::Resource, &subject, is_permitted, reason);
                }
                Err(reason) => self.skip(Need::Resource, &subject, &reason),
            }
        }
    }

    /// Hidden files, such as ACME challenges, are no content.
    fn document_root(&mut self, path: &Path) {
        let subject = format!("the document root {}", path.display());
        if !self.can_reach(Need::Site, &subject, path) {
            return;
        }

        let is_content = |entry: DirEntry| {
            let name = entry.file_name();
            let is_hidden = name.as_encoded_bytes().starts_with(b".");
            !is_hidden
                && !NO_CONTENT.iter().any(|own| name == *own)
                && !is_apaches_page(&entry.path())
        };
        let lack = match path.read_dir().map(|entries| entries.flatten().any(is_content)) {
            Ok(true) => return self.add(Need::Site, &subject, Outcome::Present(String::new())),
            Ok(false) => "is empty",
            Err(error) if error.kind() == ErrorKind::NotFound => "does not exist",
            Err(error) => {
                return self.skip(Need::Site, &subject, &format!("it cannot be read: {error}"));
            }
        };

        if self.may_be_created(path) {
            return self.skip(Need::Site, &subject, "it may be filled when the service starts");
        }
        self.add(Need::Site, &subject, Outcome::Absent(format!("{} {lack}", path.display())));
    }

    /// Whether a directory may be created or filled only when the service starts.
    fn may_be_created(&self, path: &Path) -> bool {
        self.may_be_prepared || is_application_state(path)
    }

    /// A missing one counts only if another node has it.
    fn directory(&mut self, path: &Path) {
        let name = path.to_string_lossy();
        if !path.is_absolute() || !self.can_reach(Need::File, &name, path) {
            return;
        }

        if self.may_be_created(path) && !path.exists() {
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

fn is_apaches_page(file: &Path) -> bool {
    if !file.ends_with("index.html") {
        return false;
    }
    let Ok(original) = std::fs::read(APACHES_PAGE) else { return false };

    let has_its_size =
        file.metadata().is_ok_and(|metadata| metadata.len() == original.len() as u64);
    has_its_size && std::fs::read(file).is_ok_and(|content| content == original)
}

/// The user and the group in nginx's directive `user`.
fn worker(content: &Content) -> Option<(&str, Option<&str>)> {
    let values =
        content.lines.iter().find_map(|line| line.strip_prefix("user ")?.split(';').next())?;
    let mut words = values.split_whitespace();
    Some((words.next()?, words.next()))
}

/// What nginx opens only for a request, each with the option of `test` for the access that it needs. The
/// most important come first.
fn worker_paths(content: &Content) -> Vec<(&'static str, PathBuf)> {
    let all = content.lines.iter().flat_map(|line| directives(line));
    let password_files = all.filter(|(keyword, _)| keyword == "auth_basic_user_file");

    let password_files = BTreeSet::from_iter(password_files.map(|(_, file)| PathBuf::from(file)));
    let roots = || content.roots.iter().map(PathBuf::from);

    let mut paths = Vec::from_iter(password_files.into_iter().map(|file| ("-r", file)));
    paths.extend(roots().map(|root| ("-x", root)));
    paths.extend(roots().map(|root| ("-r", root.join("index.html"))));
    paths
}

/// When a certificate expires.
enum Expiry {
    Ahead,
    Past(Timestamp),
    Unknown,
}

/// For the first certificate in a PEM text.
fn expiry(pem: &str) -> Expiry {
    let Ok(encoded) = CertificateDer::from_pem_slice(pem.as_bytes()) else {
        return Expiry::Unknown;
    };
    let Ok(certificate) = ParsedCertificate::try_from(&encoded) else { return Expiry::Unknown };

    // Without an authority this always fails, but it checks the period of validity first.
    let authorities = RootCertStore::empty();
    let now = UnixTime::now();
    match verify_server_cert_signed_by_trust_anchor(&certificate, &authorities, &[], now, &[]) {
        Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after,
            ..
        })) => Timestamp::from_second(not_after.as_secs().cast_signed())
            .map_or(Expiry::Unknown, Expiry::Past),
        Err(rustls::Error::InvalidCertificate(
            CertificateError::BadEncoding | CertificateError::Expired,
        )) => Expiry::Unknown,
        _ => Expiry::Ahead,
    }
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

/// Whether a path is among those that an application may set up when it starts.
fn is_application_state(path: &Path) -> bool {
    APPLICATION_STATE.iter().any(|directory| path.starts_with(directory))
}

#[cfg(test)]
mod tests {
    use crm_api::observation::Check;

    use super::*;
    use crate::readiness::host::Finding;
    use crate::readiness::storage::Storage;

    /// The reasons for what this machine lacks of a configuration.
    fn absences(text: &str, may_be_prepared: bool) -> Vec<String> {
        let main = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&main, text).unwrap();

        let storage = Storage::default();
        let mut host = Host { may_be_prepared, ..Host::new(&storage, &[]) };
        let content = host.configuration(main.path(), |_| true);
        host.document_roots(&content);

        let reasons = host.found.into_iter().filter_map(|finding| match finding {
            Finding::Result(Check { outcome: Outcome::Absent(reason), .. }) => Some(reason),
            _ => None,
        });
        reasons.collect()
    }

    #[test]
    fn a_document_root_is_expected_unless_the_service_may_create_it() {
        let nginx = "server { root /no-such-site; location /a { root /; } }";
        assert_eq!(absences(nginx, false), ["/no-such-site does not exist"]);
        assert_eq!(absences("DocumentRoot \"/no-such-site\"", false), absences(nginx, false));

        assert!(absences(nginx, true).is_empty());
        assert!(
            absences("root html; root /srv/$host; root /var/lib/no-such-app;", false).is_empty()
        );
    }

    #[test]
    fn a_document_root_is_expected_to_have_files() {
        let root = tempfile::tempdir_in("/tmp").unwrap();
        let text = format!("root {};", root.path().display());
        std::fs::create_dir(root.path().join(".well-known")).unwrap();
        std::fs::create_dir(root.path().join("lost+found")).unwrap();
        std::fs::write(root.path().join("index.nginx-debian.html"), "").unwrap();
        assert_eq!(absences(&text, false), [format!("{} is empty", root.path().display())]);
        assert!(absences(&text, true).is_empty());

        std::fs::write(root.path().join("index.html"), "").unwrap();
        assert!(absences(&text, false).is_empty());
    }

    #[test]
    fn a_password_file_is_expected() {
        let reasons = absences("auth_basic_user_file /no-such-users;", false);
        assert_eq!(reasons, ["/no-such-users does not exist"]);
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
            absences(&format!("ssl_certificate {path};"), false)
        };
        let expired = format!("the certificate {path} expired on 2020-03-01");
        assert_eq!(absences_if_it_ends_in(2020), [expired]);
        assert_eq!(absences(&format!("bind :443 ssl crt {path} alpn h2"), false).len(), 1);
        assert!(absences_if_it_ends_in(2200).is_empty());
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

    #[test]
    fn the_workers_of_nginx_need_the_roots_and_the_password_files() {
        let lines = ["user www-data web;", "auth_basic_user_file /etc/users;"].map(String::from);
        let roots = ["/srv/site".to_string()].into();
        let content = Content { lines: lines.into(), roots, is_partial: false };

        assert_eq!(worker(&content), Some(("www-data", Some("web"))));
        let expected = [("-r", "/etc/users"), ("-x", "/srv/site"), ("-r", "/srv/site/index.html")];
        assert_eq!(
            worker_paths(&content),
            expected.map(|(mode, path)| (mode, PathBuf::from(path)))
        );
    }
}
