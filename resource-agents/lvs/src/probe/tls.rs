//! TLS connections to real servers.
//!
//! Certificates are neither verified nor parsed: a server is addressed by its IP address, while its
//! certificate names the service and is often self-signed, expired, or of X.509 version 1. Without a
//! trusted certificate the handshake signature proves nothing, so it is not verified either.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{ActiveKeyExchange, SupportedKxGroup, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, NamedGroup, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::Route;

/// A connection with or without TLS.
pub type Stream = Box<dyn Duplex>;

/// What both kinds of connection can do.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Duplex for T {}

/// Connects. `host` is sent as the server name (SNI), without a port that it may have.
pub async fn connect(route: &Route, host: Option<&str>) -> Result<Stream, String> {
    start(route.tcp().await?, route.to.ip(), host).await
}

/// Starts TLS on an open connection.
pub async fn start(stream: TcpStream, ip: IpAddr, host: Option<&str>) -> Result<Stream, String> {
    let name = host.and_then(|host| host.split(':').next());
    let name = name.and_then(|name| ServerName::try_from(name.to_owned()).ok());
    let connected = connector()?.connect(name.unwrap_or_else(|| ip.into()), stream).await;
    Ok(Box::new(connected.map_err(|error| format!("no TLS: {error}"))?))
}

#[allow(deprecated, reason = "a health check needs no post-quantum key exchange")]
fn connector() -> Result<TlsConnector, String> {
    static CONFIG: OnceLock<Result<Arc<ClientConfig>, String>> = OnceLock::new();
    let config = CONFIG.get_or_init(|| {
        let mut provider = ring::default_provider();
        provider.kx_groups.push(&AnnouncedP521);
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        let builder =
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate));
        let mut config = builder.with_no_client_auth();
        // Servers of one service share a name, and each check must exercise a whole handshake.
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    });
    config.clone().map(TlsConnector::from)
}

/// A TLS 1.2 server only uses a secp521r1 certificate if the client lists that curve. It is listed last, so
/// that the key exchange uses another.
#[derive(Debug)]
struct AnnouncedP521;

impl SupportedKxGroup for AnnouncedP521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        Err(Error::General("key exchange on secp521r1 is not supported".to_owned()))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![
            SignatureScheme::ECDSA_NISTP256_SHA256,
            SignatureScheme::ECDSA_NISTP384_SHA384,
            SignatureScheme::ECDSA_NISTP521_SHA512,
            SignatureScheme::ED25519,
            SignatureScheme::ED448,
            SignatureScheme::RSA_PSS_SHA256,
            SignatureScheme::RSA_PSS_SHA384,
            SignatureScheme::RSA_PSS_SHA512,
            SignatureScheme::RSA_PKCS1_SHA256,
            SignatureScheme::RSA_PKCS1_SHA384,
            SignatureScheme::RSA_PKCS1_SHA512,
            SignatureScheme::RSA_PKCS1_SHA1,
            // rsa_pss_pss_sha256, 384 and 512, for RSA-PSS keys. rustls accepts them only in TLS 1.3.
            SignatureScheme::Unknown(0x0809),
            SignatureScheme::Unknown(0x080a),
            SignatureScheme::Unknown(0x080b),
        ]
    }
}
