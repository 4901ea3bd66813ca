//! The daemon's settings: its command line, `remote.conf`, and the environment variables of pacemaker-remoted.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_lrm::calls::settings::{Variables, for_agents};
use crm_remote::credentials::{self, CertificateFiles, read_key};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

use crate::connections::Authentication;
use crate::enrollment::{self, DEFAULT_PORT, Enrollment, parse_port};
use crate::pinned;

pub(crate) const USAGE: &str = "\
Usage: crm remoted [OPTION ...]

Runs the daemon of a remote node in the foreground. On SIGTERM it has the cluster stop its resources, and exits.

Options:
  -p, --port PORT      listen on this TCP port (default: remote.conf, PCMK_remote_port, or 3121)
      --address IP     listen on this address (default: PCMK_remote_address, or all)
  -l, --logfile FILE   log to this file (default: PCMK_logfile, or standard error)
  -V, --verbose        log more
      --version        print the version

Members are authenticated with the first of these that exists:
  1. /etc/crm/remote.conf and remote.key, written by 'crm cluster join --remote'
  2. the certificates in PCMK_ca_file, PCMK_cert_file, PCMK_key_file and PCMK_crl_file
  3. the pre-shared key in PCMK_authkey_location or /etc/pacemaker/authkey (needs GnuTLS)

Variables are read from the environment, and from the files crm and pacemaker in /etc/default or /etc/sysconfig.";

/// The command line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) help: bool,
    pub(crate) version: bool,
    verbose: bool,
    port: Option<u16>,
    address: Option<IpAddr>,
    logfile: Option<PathBuf>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Options, String> {
        let mut options = Options::default();
        let mut words = arguments.iter().map(String::as_str);
        while let Some(word) = words.next() {
            let (name, attached) = word.split_once('=').map_or((word, None), |(n, v)| (n, Some(v)));
            let mut value =
                || attached.or_else(|| words.next()).ok_or_else(|| format!("{name} needs a value"));
            match name {
                "-p" | "--port" => options.port = Some(parse_port(value()?)?),
                "--address" => options.address = Some(parse_address(value()?)?),
                "-l" | "--logfile" => options.logfile = Some(value()?.into()),
                "-V" | "--verbose" => options.verbose = true,
                "-h" | "-?" | "--help" => options.help = true,
                "-$" | "--version" => options.version = true,
                _ => return Err(format!("unexpected argument '{word}'")),
            }
        }
        Ok(options)
    }
}

fn parse_address(text: &str) -> Result<IpAddr, String> {
    text.parse().map_err(|_| format!("'{text}' is not an IP address"))
}

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) port: u16,
    pub(crate) address: Option<IpAddr>,
    pub(crate) authentication: Authentication,
    pub(crate) logfile: Option<PathBuf>,
    pub(crate) verbose: bool,
    pub(crate) run: PathBuf,
    pub(crate) state: PathBuf,
    pub(crate) for_agents: Variables,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn parsed<T>(
    variables: &Variables,
    name: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let text = variables.get(name).filter(|text| !text.is_empty());
    text.map(|text| parse(text)).transpose().map_err(|error| format!("{name}: {error}"))
}

impl Settings {
    pub(crate) fn load(options: Options) -> Result<Settings, String> {
        let enrollment = Enrollment::load()?;
        let port = options.port.or(enrollment.as_ref().map(|joined| joined.port));
        let variables = credentials::variables()?;
        let logfile = variables.get("PCMK_logfile");
        let logfile = logfile.filter(|file| !file.is_empty() && *file != "none").map(PathBuf::from);
        Ok(Settings {
            port: port
                .or(parsed(&variables, "PCMK_remote_port", parse_port)?)
                .unwrap_or(DEFAULT_PORT),
            address: options.address.or(parsed(&variables, "PCMK_remote_address", parse_address)?),
            authentication: authentication(enrollment, &variables)?,
            for_agents: for_agents(&variables).collect(),
            logfile: options.logfile.or(logfile),
            verbose: options.verbose,
            run: variable("CRM_RUN_DIR").unwrap_or("/run/crm".into()).into(),
            state: variable("CRM_STATE_DIR").unwrap_or("/var/lib/crm".into()).into(),
        })
    }
}

fn authentication(
    enrollment: Option<Enrollment>,
    variables: &Variables,
) -> Result<Authentication, String> {
    if let Some(Enrollment { cluster_fingerprint, .. }) = enrollment {
        let path = enrollment::key_path();
        let config = pinned::server_config(&read_key(&path)?, &cluster_fingerprint);
        let config = config.map_err(|error| format!("{}: {error}", path.display()))?;
        return Ok(Authentication::Certificates(config));
    }
    let settings = credentials::Settings::new(variables);
    if let Some(files) = settings.certificates_for_rustls() {
        return with_authority(files).map(Authentication::Certificates);
    }
    if settings.certificates.is_none() {
        read_key(settings.key_file()).map_err(|error| {
            format!(
                "{error}; join a cluster with 'crm cluster join --remote', or copy its key there"
            )
        })?;
    }
    settings.for_gnutls()?;
    Ok(Authentication::Pacemaker(settings))
}

/// Accepts every client whose certificate the authority has signed, as Pacemaker does.
fn with_authority(files: &CertificateFiles) -> Result<Arc<ServerConfig>, String> {
    let CertificateFiles { ca, certificate, key, revoked } = files;
    let authority = ca.display();
    let mut roots = RootCertStore::empty();
    for root in read_pem::<CertificateDer<'_>>(ca)? {
        roots.add(root).map_err(|error| format!("{authority}: {error}"))?;
    }
    let revoked = revoked.as_deref().map(read_pem::<CertificateRevocationListDer<'_>>);
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), pinned::provider())
        .with_crls(revoked.transpose()?.unwrap_or_default())
        .only_check_end_entity_revocation()
        .build()
        .map_err(|error| format!("{authority}: {error}"))?;
    let key = PrivateKeyDer::from_pem_slice(&read_key(key)?)
        .map_err(|_| format!("{}: no unencrypted PEM private key found", key.display()))?;
    pinned::server_with(verifier, read_pem(certificate)?, key)
}

fn read_pem<T: PemObject>(file: &Path) -> Result<Vec<T>, String> {
    let path = file.display();
    match T::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<T>, _>>) {
        Ok(all) if all.is_empty() => Err(format!("{path}: no PEM data of the expected kind found")),
        all => all.map_err(|error| format!("{path}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn options_are_those_of_pacemaker_remoted() {
        let options = parse("--port=4000 -l /a=b -V").unwrap();
        assert_eq!((options.port, options.logfile), (Some(4000), Some("/a=b".into())));
        for line in ["--port", "--port 0", "--address host", "start"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn an_authority_needs_usable_files() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, content: &str| {
            std::fs::write(directory.path().join(name), content).unwrap();
            directory.path().join(name)
        };
        let own = file("own", &pinned::Identity::generate("r1").unwrap().pem);
        let junk = file("junk", "text");
        let files = |ca: &PathBuf, key: &PathBuf, revoked| CertificateFiles {
            ca: ca.clone(),
            certificate: own.clone(),
            key: key.clone(),
            revoked,
        };
        assert!(with_authority(&files(&own, &own, None)).is_ok());
        for wrong in [
            files(&junk, &own, None),
            files(&own, &junk, None),
            files(&own, &own, Some(junk.clone())),
        ] {
            assert!(with_authority(&wrong).unwrap_err().contains("junk"));
        }
    }
}
