//! The authority in the server's directory: it signs the server's certificate at the first start, and
//! those of clusters when somebody asks.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};

use super::{Identity, IdentityError, SERVER};

/// The authority's name; a signature names it, so that it never changes.
const NAME: &str = "QNet CA";

/// A certificate cannot be made or read.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A file.
    #[error("{path}: {source}")]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The directory has certificates of somebody else.
    #[error(
        "{0} has no ca.key: new certificates must be signed where the existing ones were made. To begin anew, remove \
         the directory and give every cluster a new certificate"
    )]
    NoKey(PathBuf),
    /// A cluster's name.
    #[error(
        "a cluster name may contain letters, digits, `_`, `-` and `.`, and must start with a \
         letter or digit"
    )]
    Name,
    /// The library.
    #[error("cannot make a certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// Reading them again.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// The server's directory.
#[derive(Clone, Debug)]
pub struct Authority {
    directory: PathBuf,
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // No clock has to be right for a cluster to keep its quorum.
    params.not_before = date_time_ymd(2000, 1, 1);
    params.not_after = date_time_ymd(2120, 1, 1);
    params
}

fn authority_params() -> CertificateParams {
    let mut params = params(NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

impl Authority {
    /// Opens the directory, and makes it with all that the server needs if it is not there.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn open(directory: &Path) -> Result<Authority, AuthorityError> {
        let authority = Authority { directory: directory.to_owned() };
        if authority.path("ca.pem").exists() {
            return Ok(authority);
        }
        let made = fs::create_dir_all(directory)
            .and_then(|()| fs::set_permissions(directory, Permissions::from_mode(0o700)));
        made.map_err(|source| AuthorityError::File { path: directory.to_owned(), source })?;
        let key = KeyPair::generate()?;
        let certificate = authority_params().self_signed(&key)?;
        authority.write("ca.key", &key.serialize_pem())?;
        let server = issue(SERVER, &Issuer::new(authority_params(), key), &certificate.pem())?;
        authority.write("server.pem", &server)?;
        // Last: whoever finds it finds everything.
        authority.write("ca.pem", &certificate.pem())?;
        Ok(authority)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn read(&self, name: &str) -> Result<String, AuthorityError> {
        let path = self.path(name);
        fs::read_to_string(&path).map_err(|source| AuthorityError::File { path, source })
    }

    /// Nobody but the owner reads it, and it is never there in part.
    fn write(&self, name: &str, text: &str) -> Result<PathBuf, AuthorityError> {
        let path = self.path(name);
        match crm_text::atomic::put(&path, text.as_bytes(), 0o600) {
            Ok(()) => Ok(path),
            Err(source) => Err(AuthorityError::File { path, source }),
        }
    }

    /// What the server shows.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn server(&self) -> Result<Identity, AuthorityError> {
        let text = self.read("server.pem")? + &self.read("ca.pem")?;
        Ok(Identity::from_pem(text.as_bytes())?)
    }

    fn issuer(&self) -> Result<(Issuer<'static, KeyPair>, String), AuthorityError> {
        if !self.path("ca.key").exists() {
            return Err(AuthorityError::NoKey(self.directory.clone()));
        }
        let key = KeyPair::from_pem(&self.read("ca.key")?)?;
        Ok((Issuer::new(authority_params(), key), self.read("ca.pem")?))
    }

    /// Makes key and certificate for all nodes of a cluster; the file to copy to them.
    ///
    /// # Errors
    /// The name or a file.
    pub fn sign(&self, cluster: &str) -> Result<PathBuf, AuthorityError> {
        check(cluster)?;
        let (issuer, certificate) = self.issuer()?;
        self.write(&format!("cluster-{cluster}.pem"), &issue(cluster, &issuer, &certificate)?)
    }
}

/// A new key with its certificate and that of the authority.
fn issue(
    name: &str,
    issuer: &Issuer<'_, KeyPair>,
    authority: &str,
) -> Result<String, AuthorityError> {
    let key = KeyPair::generate()?;
    let certificate = params(name).signed_by(&key, issuer)?;
    Ok(key.serialize_pem() + &certificate.pem() + authority)
}

/// The name becomes part of a file's name.
fn check(cluster: &str) -> Result<(), AuthorityError> {
    let sound = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let begins = cluster.starts_with(|c: char| c.is_ascii_alphanumeric());
    if begins && cluster.len() <= 64 && cluster.chars().all(sound) {
        Ok(())
    } else {
        Err(AuthorityError::Name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_made_once_and_signs_for_clusters() {
        let directory = tempfile::tempdir().unwrap();
        let place = directory.path().join("qnetd");
        let authority = Authority::open(&place).unwrap();
        let first = authority.read("ca.pem").unwrap();
        assert_eq!(Authority::open(&place).unwrap().read("ca.pem").unwrap(), first);
        authority.server().unwrap().server(true).unwrap();
        let bundle = authority.sign("web").unwrap();
        let identity = Identity::from_pem(&fs::read(&bundle).unwrap()).unwrap();
        assert_eq!(super::super::owner(&identity.chain[0]).as_deref(), Some("web"));
        identity.client().unwrap();
        // Its key is nobody else's business.
        let mode = fs::metadata(&bundle).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0);
        for name in ["", "../x", ".x", "a b", "a/b"] {
            assert!(matches!(authority.sign(name), Err(AuthorityError::Name)), "{name}");
        }
        fs::remove_file(place.join("ca.key")).unwrap();
        assert!(matches!(authority.sign("web"), Err(AuthorityError::NoKey(_))));
    }
}
