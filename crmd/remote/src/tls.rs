//! TLS streams: GnuTLS with Pacemaker's credentials, and rustls with the certificates of joined hosts.
//!
//! rustls has no pre-shared keys, and refuses certificates that Pacemaker accepts, such as those of version 1. It is
//! used with Pacemaker's certificates only where GnuTLS is not installed.

mod gnutls;
mod sys;
mod x509;

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError, ClientConfig, Error};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::frame::Frame;
pub use sys::{Certificates, load_gnutls};
pub use x509::x509_from_files;

/// The variable with a GnuTLS priority string.
pub const PRIORITIES: &str = "PCMK_tls_priorities";

/// The files of X.509, all in PEM.
#[derive(Clone, Debug)]
pub struct CertificateFiles {
    /// The certificates of the CA.
    pub ca: PathBuf,
    /// This side's certificate.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// A revocation list.
    pub revoked: Option<PathBuf>,
}

/// What a [`Stream`] can do.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// An established TLS connection. Each write begins a new record.
pub type Stream = Box<dyn Io>;

/// How a client and a server recognize each other.
#[derive(Clone)]
pub enum Credentials {
    /// Pacemaker's key or certificates.
    Gnutls(Gnutls),
    /// Certificates for rustls.
    X509(Arc<ClientConfig>),
}

/// The credentials of either side of a GnuTLS session.
#[derive(Clone)]
pub struct Gnutls {
    /// What proves this side's identity.
    pub secret: Secret,
    /// A GnuTLS priority string, in place of `NORMAL`.
    pub priorities: Option<String>,
}

/// See [`Gnutls`].
#[derive(Clone)]
pub enum Secret {
    /// A pre-shared key.
    Key(Arc<[u8]>),
    /// Both sides show a certificate, and only its chain to the CA is checked.
    Certificates(Arc<Certificates>),
}

impl Gnutls {
    /// Sets up a session without connecting it.
    ///
    /// # Errors
    /// GnuTLS cannot be loaded, or rejects the priorities.
    pub fn check(&self) -> Result<(), String> {
        sys::Session::new(sys::Role::Client, self).map(drop)
    }
}

/// Why there is no TLS connection.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The connection ended before the peer had judged the credentials.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// One side does not accept the other's credentials.
    #[error("{0}")]
    Rejected(String),
    /// GnuTLS cannot be used on this machine.
    #[error("{0}")]
    Unavailable(String),
}

/// Performs the client's handshake.
///
/// # Errors
/// See [`HandshakeError`].
pub async fn connect(tcp: TcpStream, credentials: &Credentials) -> Result<Stream, HandshakeError> {
    let name = ServerName::from(tcp.peer_addr()?.ip());
    let socket = Socket::new(tcp)?;
    match credentials {
        Credentials::Gnutls(own) => gnutls::handshake(socket, sys::Role::Client, own).await,
        Credentials::X509(config) => {
            match TlsConnector::from(Arc::clone(config)).connect(name, socket).await {
                Ok(stream) => Ok(Box::new(stream)),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    Err(HandshakeError::Rejected(rejection(&error)))
                }
                Err(error) => Err(error.into()),
            }
        }
    }
}

/// Describes a client's error of the kind `InvalidData`. The verifier of a joined host's certificate, and that host's
/// own verifier, report a wrong fingerprint as a failure of the application's verification.
pub fn rejection(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)) => {
            "the host's certificate is not the one that it joined with".into()
        }
        Some(Error::AlertReceived(AlertDescription::AccessDenied)) => {
            "the host does not accept this cluster's certificate".into()
        }
        _ => error.to_string(),
    }
}

/// Makes a connection send at once, and repeat a lost message at short intervals. With the usual doubling intervals, it
/// would stay silent for up to twice as long as the network was down.
///
/// # Errors
/// The connection has failed.
pub fn minimize_delays(tcp: &TcpStream) -> io::Result<()> {
    // A sandbox may lack this option, which only delays the recovery from an outage.
    let _ = socket2::SockRef::from(tcp).set_tcp_thin_linear_timeouts(true);
    tcp.set_nodelay(true)
}

/// Performs the server's handshake with GnuTLS.
///
/// # Errors
/// See [`HandshakeError`].
pub async fn accept(tcp: TcpStream, credentials: &Gnutls) -> Result<Stream, HandshakeError> {
    gnutls::handshake(Socket::new(tcp)?, sys::Role::Server, credentials).await
}

/// Sends a frame with its header in a record of its own. pacemaker-remoted stalls or loses frames otherwise.
///
/// # Errors
/// The connection has failed.
pub async fn write_frame(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    frame: &Frame,
) -> io::Result<()> {
    stream.write_all(&frame.header).await?;
    stream.write_all(&frame.payload).await?;
    stream.flush().await
}

/// A TCP connection that acknowledges at once what it reads. pacemaker-remoted writes header and payload separately with
/// Nagle's algorithm on, so a delayed acknowledgement would hold up each of its frames for 40 ms.
struct Socket(TcpStream);

impl Socket {
    fn new(tcp: TcpStream) -> io::Result<Socket> {
        minimize_delays(&tcp)?;
        Ok(Socket(tcp))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.0).poll_read(cx, buffer))?;
        // A failure costs only time.
        let _ = socket2::SockRef::from(&self.0).set_tcp_quickack(true);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
