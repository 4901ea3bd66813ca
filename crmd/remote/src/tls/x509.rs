//! X.509 without GnuTLS: both sides show a certificate, and only its chain to the cluster's CA is checked.

use std::path::Path;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::{CertificateFiles, Credentials};

/// Reads a CA, this member's certificate and key, and optionally a revocation list, all in PEM.
///
/// # Errors
/// A file cannot be read or used; the message names it.
pub fn x509_from_files(files: &CertificateFiles) -> Result<Credentials, String> {
    let CertificateFiles { ca, certificate, key, revoked } = files;
    let revoked = revoked.as_deref();
    #[expect(deprecated, reason = "ring is the only cryptography library in this executable")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = RootCertStore::empty();
    for root in read_all(ca)? {
        roots.add(root).map_err(|error| unusable(ca, &error))?;
    }
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider))
        .with_crls(revoked.map(read_all).transpose()?.unwrap_or_default())
        .allow_unknown_revocation_status()
        .build()
        .map_err(|error| unusable(revoked.unwrap_or(ca), &error))?;
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyName(verifier)))
        .with_client_auth_cert(read_all(certificate)?, private)
        .map_err(|error| unusable(certificate, &error))?;
    Ok(Credentials::X509(Arc::new(config)))
}

fn unusable(file: &Path, error: &dyn std::fmt::Display) -> String {
    format!("cannot use {}: {error}", file.display())
}

fn read_all<T: PemObject>(file: &Path) -> Result<Vec<T>, String> {
    let items: Result<Vec<T>, _> = T::pem_file_iter(file).and_then(Iterator::collect);
    match items.map_err(|error| unusable(file, &error))? {
        items if items.is_empty() => Err(unusable(file, &"it has no PEM section of that kind")),
        items => Ok(items),
    }
}

/// Accepts a valid chain for any name. The name is checked last, so that error implies that all else is in order.
#[derive(Debug)]
struct AnyName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.0.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => Ok(ServerCertVerified::assertion()),
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
