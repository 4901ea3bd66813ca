//! TLS between the members and a joined remote host.
//!
//! Each side has a self-signed certificate that is used for this one host, and knows the fingerprint of the other's.
//! There is no authority and no expiry date: a certificate is valid for as long as its fingerprint is configured.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};
use sha2::{Digest as _, Sha256};

/// A new certificate with its private key.
pub struct Identity {
    /// The certificate, followed by the key.
    pub pem: String,
    /// The SHA-256 digest of the certificate, in hexadecimal.
    pub fingerprint: String,
}

impl Identity {
    /// Generates a key and a certificate with this common name.
    ///
    /// # Errors
    /// The system has no random bytes.
    pub fn generate(name: &str) -> Result<Identity, String> {
        let generate = || {
            let key = rcgen::KeyPair::generate()?;
            let mut parameters = rcgen::CertificateParams::default();
            parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
            let certificate = parameters.self_signed(&key)?;
            let fingerprint = fingerprint(certificate.der());
            Ok(Identity { pem: certificate.pem() + &key.serialize_pem(), fingerprint })
        };
        generate().map_err(|error: rcgen::Error| format!("cannot generate a certificate: {error}"))
    }
}

fn fingerprint(certificate: &[u8]) -> String {
    Sha256::digest(certificate).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Normalizes a fingerprint. The notation of `openssl x509 -fingerprint -sha256` is accepted too.
///
/// # Errors
/// It is no SHA-256 digest.
pub fn parse_fingerprint(text: &str) -> Result<String, String> {
    let digits = text.replace(':', "").to_ascii_lowercase();
    match digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        true => Ok(digits),
        false => Err("a fingerprint must have 64 hexadecimal digits (SHA-256)".into()),
    }
}

/// The configuration of a member that presents `identity` and accepts only the host with this fingerprint.
///
/// # Errors
/// The identity or the fingerprint is malformed.
pub fn client_config(identity: &str, host: &str) -> Result<Arc<ClientConfig>, String> {
    let (chain, key) = read_identity(identity.as_bytes())?;
    let verifier = Pinned::new(host)?;
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13]);
    let builder = builder.map_err(|error| error.to_string())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(builder.with_client_auth_cert(chain, key).map_err(|error| error.to_string())?))
}

/// The configuration of a host that presents `identity` and accepts only the cluster with this fingerprint.
pub(crate) fn server_config(identity: &[u8], cluster: &str) -> Result<Arc<ServerConfig>, String> {
    let (chain, key) = read_identity(identity)?;
    server_with(Pinned::new(cluster)?, chain, key)
}

/// A server that requires a client certificate which `verifier` accepts.
pub(crate) fn server_with(
    verifier: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, String> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| {
            builder.with_client_cert_verifier(verifier).with_single_cert(chain, key)
        })
        .map_err(|error| format!("the certificate cannot be used with its key: {error}"))?;
    // A resumed session would skip the verifier.
    config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

#[expect(deprecated, reason = "ring is the only cryptography library in this executable")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn read_identity(
    pem: &[u8],
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    // The parser's error may quote the text, which is a secret.
    let certificate =
        CertificateDer::from_pem_slice(pem).map_err(|_| "no PEM certificate found")?;
    let key = PrivateKeyDer::from_pem_slice(pem).map_err(|_| "no PEM private key found")?;
    Ok((vec![certificate], key))
}

/// Accepts one certificate, from a peer that proves to have its key.
#[derive(Debug)]
struct Pinned {
    fingerprint: String,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Pinned {
    fn new(fingerprint: &str) -> Result<Arc<Pinned>, String> {
        let algorithms = provider().signature_verification_algorithms;
        Ok(Arc::new(Pinned { fingerprint: parse_fingerprint(fingerprint)?, algorithms }))
    }

    fn check(&self, certificate: &[u8]) -> Result<(), Error> {
        match fingerprint(certificate) == self.fingerprint {
            true => Ok(()),
            false => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }
}

/// The methods that the verifiers of both roles have in common.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, certificate, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(certificate).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Pinned {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(certificate).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the host completes a handshake.
    async fn handshake(client: Arc<ClientConfig>, server: Arc<ServerConfig>) -> bool {
        let (near, far) = tokio::io::duplex(1 << 16);
        let name = ServerName::try_from("host").unwrap();
        let connect = tokio_rustls::TlsConnector::from(client).connect(name, near);
        let (_stream, accepted) =
            tokio::join!(connect, tokio_rustls::TlsAcceptor::from(server).accept(far));
        accepted.is_ok()
    }

    #[tokio::test]
    async fn each_side_accepts_only_the_pinned_certificate() {
        let [cluster, host, other] =
            ["cluster", "r1", "r2"].map(|n| Identity::generate(n).unwrap());
        let client = |own: &Identity| client_config(&own.pem, &host.fingerprint).unwrap();
        let server =
            |own: &Identity| server_config(own.pem.as_bytes(), &cluster.fingerprint).unwrap();
        assert!(handshake(client(&cluster), server(&host)).await);
        assert!(!handshake(client(&other), server(&host)).await, "a host commands another");
        assert!(!handshake(client(&cluster), server(&other)).await, "a host poses as another");
    }

    #[tokio::test]
    async fn a_member_is_told_that_the_host_has_another_certificate() {
        let [cluster, host, other] =
            ["cluster", "r1", "r2"].map(|n| Identity::generate(n).unwrap());
        let client = client_config(&cluster.pem, &host.fingerprint).unwrap();
        let server = server_config(other.pem.as_bytes(), &cluster.fingerprint).unwrap();
        let (near, far) = tokio::io::duplex(1 << 16);
        let name = ServerName::try_from("host").unwrap();
        let connect = tokio_rustls::TlsConnector::from(client).connect(name, near);
        let (refused, _) =
            tokio::join!(connect, tokio_rustls::TlsAcceptor::from(server).accept(far));
        let reason = crm_remote::tls::rejection(&refused.unwrap_err());
        assert_eq!(reason, "the host's certificate is not the one that it joined with");
    }

    #[test]
    fn malformed_input_is_refused() {
        assert_eq!(parse_fingerprint(&["AB"; 32].join(":")), Ok("ab".repeat(32)));
        assert!(parse_fingerprint("abcd").is_err() && parse_fingerprint(&"x".repeat(64)).is_err());
        assert!(client_config("text", &"ab".repeat(32)).unwrap_err().contains("no PEM"));
    }
}
