//! Who is who: certificates of the server and of clusters.
//!
//! As with corosync-qnetd, one authority signs the server's certificate, which has the name
//! `Qnetd Server`, and one for each cluster with the cluster's name. All nodes of a cluster share theirs.

mod authority;
mod blank;
mod der;
pub mod nss;

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};

pub use authority::{Authority, AuthorityError};
pub(crate) use blank::Renamed;

/// The name in the certificates of all such servers.
pub const SERVER: &str = "Qnetd Server";

/// A key with its certificates, and those of the authorities that are trusted.
#[derive(Debug)]
pub struct Identity {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Vec<CertificateDer<'static>>,
}

/// Certificates cannot be used, in words that say what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct IdentityError(String);

/// What encrypts and signs. Other algorithms would need a second library that does the same.
#[allow(deprecated, reason = "only because `ring` has no post-quantum algorithms")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn wrong(path: &Path, why: impl std::fmt::Display) -> IdentityError {
    IdentityError(format!("{}: {why}", path.display()))
}

impl Identity {
    /// Reads key, certificate and the authority's certificate from one text.
    ///
    /// # Errors
    /// One of them is missing.
    pub fn from_pem(text: &[u8]) -> Result<Identity, IdentityError> {
        let missing = |what: &str| IdentityError(format!("there is no {what} in it"));
        let key = PrivateKeyDer::from_pem_slice(text).map_err(|_| missing("private key"))?;
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
        let all =
            all.map_err(|error| IdentityError(format!("a certificate is damaged: {error}")))?;
        let own_issuer = |c: &CertificateDer<'_>| der::names(c).is_some_and(|(by, of)| by == of);
        let (roots, chain): (Vec<_>, Vec<_>) = all.into_iter().partition(own_issuer);
        if chain.is_empty() {
            return Err(missing("CA-signed certificate"));
        }
        if roots.is_empty() {
            return Err(missing("CA certificate"));
        }
        Ok(Identity { chain, key, roots })
    }

    /// The certificates of this node's cluster: from `own`, or what corosync-qdevice has left.
    ///
    /// # Errors
    /// There are none that can be read, and how to make them.
    pub fn of_cluster(own: &Path, exported: &nss::Exported) -> Result<Identity, IdentityError> {
        match std::fs::read(own) {
            Ok(text) => return Identity::from_pem(&text).map_err(|why| wrong(own, why)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(wrong(own, error)),
        }
        let text = exported.get().map_err(IdentityError)?.ok_or_else(|| {
            IdentityError(format!(
                "{} is missing. Create it with `crm qnetd sign CLUSTER` on the quorum \
                 device's host, and copy it to every node",
                own.display()
            ))
        })?;
        Identity::from_pem(&text).map_err(|why| wrong(Path::new(nss::DATABASE), why))
    }

    fn trusted(&self) -> Result<RootCertStore, IdentityError> {
        let mut store = RootCertStore::empty();
        for root in &self.roots {
            let refused = |e| IdentityError(format!("the CA certificate was rejected: {e}"));
            store.add(root.clone()).map_err(refused)?;
        }
        Ok(store)
    }

    /// For a node: it shows its certificate and trusts the server of the same authority.
    ///
    /// # Errors
    /// Key and certificate do not belong together, or are of a kind that is not known.
    pub fn client(self) -> Result<Arc<ClientConfig>, IdentityError> {
        let provider = provider();
        let roots = self.trusted()?;
        let verifier = Arc::new(IsServer { roots, provider: Arc::clone(&provider) });
        let builder =
            ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        builder
            .and_then(|builder| {
                let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
                builder.with_client_auth_cert(self.chain, self.key)
            })
            .map(Arc::new)
            .map_err(|error| IdentityError(format!("key and certificate cannot be used: {error}")))
    }

    /// For the server: it shows its certificate; with `clients` it asks for theirs.
    ///
    /// # Errors
    /// As [`Identity::client`].
    pub fn server(self, clients: bool) -> Result<Arc<ServerConfig>, IdentityError> {
        let provider = provider();
        let roots = Arc::new(self.trusted()?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let verifier = if clients { verifier } else { verifier.allow_unauthenticated() };
        let verifier = verifier
            .build()
            .map_err(|error| IdentityError(format!("the CA cannot be used: {error}")))?;
        let verifier = Arc::new(blank::Signatures(verifier));
        let cipher_suites = blank::suites(&provider.cipher_suites);
        // Clients bring a key for one of these, and need not ask a second time. A stronger one would be
        // asked for first.
        let kx_groups = vec![X25519, SECP256R1];
        let provider = CryptoProvider { cipher_suites, kx_groups, ..provider.as_ref().clone() };
        ServerConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .and_then(|builder| {
                let builder = builder.with_client_cert_verifier(verifier);
                builder.with_single_cert(self.chain, self.key)
            })
            .map(Arc::new)
            .map_err(|error| IdentityError(format!("key and certificate cannot be used: {error}")))
    }
}

/// The name that a certificate was given to.
pub fn owner(certificate: &CertificateDer<'_>) -> Option<String> {
    der::names(certificate).and_then(|(_, subject)| der::common_name(subject))
}

/// The server is who shows a certificate of that name, not who has some host name: such certificates
/// name none. Clusters have certificates of the same authority and must not pass for it.
#[derive(Debug)]
struct IsServer {
    roots: RootCertStore,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for IsServer {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(certificate)?,
            &self.roots,
            intermediates,
            now,
            self.provider.signature_verification_algorithms.all,
        )?;
        if owner(certificate).as_deref() != Some(SERVER) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, known)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, known)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
