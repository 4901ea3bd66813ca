//! Verifies a server's certificate against the host's trust store, and explains a rejection.

use jiff::Timestamp;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

#[expect(deprecated, reason = "ring is the only cryptography library in this executable")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Besides the usual chains, it accepts a server whose own certificate is in the store, as OpenSSL does.
///
/// `openssl req -x509` marks such a certificate as an authority, and by default names the host only in the subject.
#[derive(Debug)]
pub struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> TrustStore {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        let algorithms = provider().signature_verification_algorithms;
        TrustStore { certificates, roots, algorithms }
    }
}

impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let is_stored = self.certificates.iter().any(|stored| stored[..] == certificate[..]);

        let chain = verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        );
        match chain {
            // The period of validity has been checked before this error.
            Err(Error::InvalidCertificate(error)) if is_stored && is_authority(&error) => {}
            other => other?,
        }

        match verify_server_name(&parsed, name) {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if is_stored && presented.is_empty() && has_common_name(certificate, name) => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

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
}

fn is_authority(error: &CertificateError) -> bool {
    let CertificateError::Other(other) = error else { return false };
    matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}

fn has_common_name(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    /// In DER. The type of the string, its length and its characters follow.
    const COMMON_NAME: [u8; 5] = [6, 3, 85, 4, 3];

    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else { return false };
    let name = name.to_str();
    parsed.subject().windows(COMMON_NAME.len() + 2 + name.len()).any(|attribute| {
        matches!(attribute.strip_prefix(&COMMON_NAME), Some([_, length, value @ ..])
            if usize::from(*length) == name.len() && value.eq_ignore_ascii_case(name.as_bytes()))
    })
}

pub fn describe(error: &Error) -> String {
    let Error::InvalidCertificate(defect) = error else { return format!("TLS failed: {error}") };
    let defect = match defect {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired on {}", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}", date(*not_before))
        }
        CertificateError::NotValidForNameContext { expected, .. } => {
            format!("is not valid for the name {}", expected.to_str())
        }
        other if is_authority(other) || *other == CertificateError::UnknownIssuer => {
            "is not trusted: add it or its issuer to the trust store of every node".into()
        }
        other => format!("is invalid: {other}"),
    };
    format!("the server's certificate {defect}")
}

fn date(time: UnixTime) -> String {
    let moment = Timestamp::from_second(time.as_secs().cast_signed()).unwrap_or(Timestamp::MAX);
    moment.strftime("%Y-%m-%d %H:%M UTC").to_string()
}
