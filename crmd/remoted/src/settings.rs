//! The daemon's settings: its command line, `remote.conf`, and the environment variables of pacemaker-remoted.

use std::fs::File;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

use crate::connections::Authentication;
use crate::enrollment::{self, DEFAULT_PORT, Enrollment, parse_port};
use crate::pinned;

const MAX_KEY: usize = 64 << 10;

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
  3. the pre-shared key in PCMK_authkey_location or /etc/pacemaker/authkey (needs GnuTLS)";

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
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn parsed<T>(name: &str, parse: fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    variable(name).map(|text| parse(&text)).transpose().map_err(|error| format!("{name}: {error}"))
}

impl Settings {
    pub(crate) fn load(options: Options) -> Result<Settings, String> {
        let enrollment = Enrollment::load()?;
        let port = options.port.or(enrollment.as_ref().map(|joined| joined.port));
        let logfile = variable("PCMK_logfile").filter(|file| file != "none").map(PathBuf::from);
        Ok(Settings {
            port: port.or(parsed("PCMK_remote_port", parse_port)?).unwrap_or(DEFAULT_PORT),
            address: options.address.or(parsed("PCMK_remote_address", parse_address)?),
            authentication: authentication(enrollment)?,
            logfile: options.logfile.or(logfile),
            verbose: options.verbose,
            run: variable("CRM_RUN_DIR").unwrap_or("/run/crm".into()).into(),
            state: variable("CRM_STATE_DIR").unwrap_or("/var/lib/crm".into()).into(),
        })
    }
}

fn authentication(enrollment: Option<Enrollment>) -> Result<Authentication, String> {
    if let Some(Enrollment { cluster_fingerprint, .. }) = enrollment {
        let path = enrollment::key_path();
        let config = pinned::server_config(&read_key(&path)?, &cluster_fingerprint);
        let config = config.map_err(|error| format!("{}: {error}", path.display()))?;
        return Ok(Authentication::Certificates(config));
    }
    if let [Some(authority), Some(chain), Some(key)] =
        ["PCMK_ca_file", "PCMK_cert_file", "PCMK_key_file"].map(variable)
    {
        let config = with_authority(&authority, &chain, &key, variable("PCMK_crl_file"))?;
        return Ok(Authentication::Certificates(config));
    }
    let path = variable("PCMK_authkey_location").unwrap_or("/etc/pacemaker/authkey".into());
    read_key(path.as_ref()).map_err(|error| {
        format!("{error}; join a cluster with 'crm cluster join --remote', or copy its key there")
    })?;
    Ok(Authentication::SharedKey(path.into()))
}

/// Accepts every client whose certificate the authority has signed, as Pacemaker does.
fn with_authority(
    authority: &str,
    chain: &str,
    key: &str,
    revoked: Option<String>,
) -> Result<Arc<ServerConfig>, String> {
    let mut roots = RootCertStore::empty();
    for root in read_pem::<CertificateDer<'_>>(authority)? {
        roots.add(root).map_err(|error| format!("{authority}: {error}"))?;
    }
    let revoked = revoked.map(|path| read_pem::<CertificateRevocationListDer<'_>>(&path));
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), pinned::provider())
        .with_crls(revoked.transpose()?.unwrap_or_default())
        .only_check_end_entity_revocation()
        .build()
        .map_err(|error| format!("{authority}: {error}"))?;
    let key = PrivateKeyDer::from_pem_slice(&read_key(key.as_ref())?)
        .map_err(|_| format!("{key}: no unencrypted PEM private key found"))?;
    pinned::server_with(verifier, read_pem(chain)?, key)
}

fn read_pem<T: PemObject>(path: &str) -> Result<Vec<T>, String> {
    match T::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<T>, _>>) {
        Ok(all) if all.is_empty() => Err(format!("{path}: no PEM data of the expected kind found")),
        all => all.map_err(|error| format!("{path}: {error}")),
    }
}

pub(crate) fn read_key(path: &Path) -> Result<Vec<u8>, String> {
    let mut key = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_KEY as u64 + 1).read_to_end(&mut key));
    let problem = match read {
        Err(error) => error.to_string(),
        Ok(0) => "it is empty".into(),
        Ok(length) if length > MAX_KEY => format!("it is longer than {MAX_KEY} bytes"),
        Ok(_) => return Ok(key),
    };
    Err(format!("cannot use the key {}: {problem}", path.display()))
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
            directory.path().join(name).display().to_string()
        };
        let own = file("own", &pinned::Identity::generate("r1").unwrap().pem);
        let junk = file("junk", "text");
        assert!(with_authority(&own, &own, &own, None).is_ok());
        for (authority, key, revoked) in
            [(&junk, &own, None), (&own, &junk, None), (&own, &own, Some(&junk))]
        {
            assert!(
                with_authority(authority, &own, key, revoked.cloned())
                    .unwrap_err()
                    .contains("junk")
            );
        }
    }
}
