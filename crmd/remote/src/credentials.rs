//! The credentials that Pacemaker's settings name.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_lrm::calls::settings::{self, Variables};

use crate::client::CredentialSource;
use crate::link::Target;
pub use crate::tls::{CertificateFiles, PRIORITIES};
use crate::tls::{Certificates, Credentials, Gnutls, Secret, load_gnutls, x509_from_files};

/// The usual place of the pre-shared key.
pub const AUTHKEY: &str = "/etc/pacemaker/authkey";
/// The copy that `crm cluster import` keeps, because purging Pacemaker's packages deletes [`AUTHKEY`].
pub const KEPT_AUTHKEY: &str = "/etc/crm/pacemaker-authkey";
const KEY_LOCATION: &str = "PCMK_authkey_location";
const CERTIFICATES: [&str; 3] = ["PCMK_ca_file", "PCMK_cert_file", "PCMK_key_file"];
const REVOKED: &str = "PCMK_crl_file";
const MAX_KEY: u64 = 64 << 10;

/// Whether [`Settings`] reads this variable.
pub fn is_setting(name: &str) -> bool {
    [PRIORITIES, KEY_LOCATION, REVOKED].contains(&name) || CERTIFICATES.contains(&name)
}

/// Where the credentials are.
#[derive(Clone, Debug)]
pub struct Settings {
    /// They are used in place of the key if the CA, the certificate and its key are all set.
    pub certificates: Option<CertificateFiles>,
    key: Option<PathBuf>,
    priorities: Option<String>,
}

/// The variables of Pacemaker's and the cluster's environment files, overridden by Pacemaker's in the environment.
///
/// # Errors
/// A file exists and cannot be read.
pub fn variables() -> Result<Variables, String> {
    let mut variables = settings::with_pacemakers().map_err(|error| error.to_string())?;
    let inherited = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    variables.extend(inherited.filter(|(name, _)| name.starts_with("PCMK_")));
    Ok(variables)
}

impl Settings {
    /// Reads the variables. An empty one counts as unset.
    pub fn new(variables: &Variables) -> Settings {
        let value = |name: &str| variables.get(name).filter(|value| !value.is_empty()).cloned();
        let path = |name: &str| value(name).map(PathBuf::from);
        let certificates = match CERTIFICATES.map(path) {
            [Some(ca), Some(certificate), Some(key)] => {
                Some(CertificateFiles { ca, certificate, key, revoked: path(REVOKED) })
            }
            _ => None,
        };
        Settings { certificates, key: path(KEY_LOCATION), priorities: value(PRIORITIES) }
    }

    /// Reads the key or the certificates for GnuTLS.
    ///
    /// # Errors
    /// A file or the priorities cannot be used, or GnuTLS cannot be loaded.
    pub fn for_gnutls(&self) -> Result<Gnutls, String> {
        let secret = match &self.certificates {
            Some(files) => Secret::Certificates(Arc::new(Certificates::load(files)?)),
            None => Secret::Key(read_key(self.key_file())?.into()),
        };
        let credentials = Gnutls { secret, priorities: self.priorities.clone() };
        credentials.check().map(|()| credentials)
    }

    /// The certificates, if there is no GnuTLS to use them.
    pub fn certificates_for_rustls(&self) -> Option<&CertificateFiles> {
        self.certificates.as_ref().filter(|_| load_gnutls().is_err())
    }

    /// Reads the credentials of a member.
    ///
    /// # Errors
    /// See [`Settings::for_gnutls`].
    pub fn for_client(&self) -> Result<Credentials, String> {
        if self.certificates.is_none() {
            read_key(self.key_file())
                .map_err(|why| format!("{why}; copy it from the remote host"))?;
        }
        match self.certificates_for_rustls() {
            Some(files) => x509_from_files(files),
            None => self.for_gnutls().map(Credentials::Gnutls),
        }
    }

    /// The file with the pre-shared key.
    pub fn key_file(&self) -> &Path {
        let (usual, kept) = (Path::new(AUTHKEY), Path::new(KEPT_AUTHKEY));
        match self.key.as_deref().unwrap_or(usual) {
            file if file == usual && !usual.exists() && kept.exists() => kept,
            file => file,
        }
    }
}

/// This machine's [`Settings`]. The files are read for each connection, so a corrected key needs no restart.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pacemaker;

impl CredentialSource for Pacemaker {
    fn credentials(&self, _: &Target) -> Result<Credentials, String> {
        Settings::new(&variables()?).for_client()
    }
}

/// Reads a key.
///
/// # Errors
/// The file cannot be read, is empty, or is too long; the message names it.
pub fn read_key(path: &Path) -> Result<Vec<u8>, String> {
    let mut key = Vec::new();
    let read = std::fs::File::open(path).and_then(|f| f.take(MAX_KEY + 1).read_to_end(&mut key));
    let problem = match read {
        Err(error) => error.to_string(),
        Ok(0) => "it is empty".into(),
        Ok(length) if length as u64 > MAX_KEY => format!("it is longer than {MAX_KEY} bytes"),
        Ok(_) => return Ok(key),
    };
    Err(format!("cannot use the key {}: {problem}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_key_is_named() {
        let error = |path: &str| {
            Settings::new(&[(KEY_LOCATION.into(), path.into())].into()).for_client().err()
        };
        assert!(error("/dev/null").unwrap().contains("/dev/null: it is empty"));
        assert!(error("/dev/zero").unwrap().contains("longer than"));
    }
}
