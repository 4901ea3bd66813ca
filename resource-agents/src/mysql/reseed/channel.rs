//! The TLS connection for one copy. Each side makes a key for it, and trusts only the certificate that the other has
//! published through the cluster.
//!
//! The replica listens and is the TLS server. The primary connects, and only writes. Certificates are passed as
//! hexadecimal text, in the form in which they appear in the [node attributes](super::state).

use std::io::{self, Error, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS13;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned,
};
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};

use crate::mysql::hex;

/// The host name in both certificates.
const NAME: &str = "reseed";
/// The timeout for opening a connection, and for each step of its handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// The timeout for a pause of the copy.
const SILENCE: Duration = Duration::from_secs(600);
/// How often the primary tries to connect. A replica that has just been replaced is unreachable until its old hardware
/// address has expired.
const ATTEMPTS: usize = 6;
/// The interval of the probes that detect a peer without power.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// The replica's end. Reading fails unless the primary has closed the connection properly.
pub type Incoming = StreamOwned<ServerConnection, TcpStream>;
/// The primary's end.
pub type Outgoing = StreamOwned<ClientConnection, TcpStream>;

/// A key and its certificate.
pub struct Identity {
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
}

/// Listens on all addresses, without blocking.
pub fn listen(port: u16) -> io::Result<TcpListener> {
    listen_on((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_| listen_on((Ipv4Addr::UNSPECIFIED, port).into()))
}

fn listen_on(address: SocketAddr) -> io::Result<TcpListener> {
    const BACKLOG: i32 = 8;

    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;

    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Tries each address of a host in turn, up to [`ATTEMPTS`] times. The error is that of the last attempt.
fn connect_with_retries(host_and_port: (&str, u16)) -> io::Result<TcpStream> {
    let addresses = Vec::from_iter(host_and_port.to_socket_addrs()?);

    let mut last_error = ErrorKind::AddrNotAvailable.into();
    for address in addresses.repeat(ATTEMPTS) {
        match TcpStream::connect_timeout(&address, HANDSHAKE) {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

#[allow(deprecated, reason = "the executable's other TLS connections use this provider too")]
fn provider() -> Arc<CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

/// A trust store with nothing but this certificate, which is given in hexadecimal digits.
fn trusting_only(certificate: &str) -> io::Result<RootCertStore> {
    let der = hex::decode(certificate).ok_or(ErrorKind::InvalidData)?;

    let mut roots = RootCertStore::empty();
    roots.add(der.into()).map_err(Error::other)?;
    Ok(roots)
}

/// Enables keepalive probes, and sets the timeout for reading and writing.
fn set_timeouts(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)?;

    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))
}

impl Identity {
    /// Generates a key and a self-signed certificate.
    pub fn new() -> io::Result<Self> {
        let generated =
            rcgen::generate_simple_self_signed([NAME.to_owned()]).map_err(Error::other)?;
        let key = PrivateKeyDer::Pkcs8(generated.signing_key.serialize_der().into());
        Ok(Self { certificate: generated.cert.der().clone(), key })
    }

    /// The certificate as text.
    pub fn certificate(&self) -> String {
        hex::encode(&self.certificate)
    }

    /// Completes the handshake with a caller that must have the certificate `peer`.
    pub fn accept(&self, mut stream: TcpStream, peer: &str) -> io::Result<Incoming> {
        let provider = provider();
        let verifier = WebPkiClientVerifier::builder_with_provider(
            trusting_only(peer)?.into(),
            provider.clone(),
        );
        let verifier = verifier.build().map_err(Error::other)?;

        let configure = || {
            let mut config = ServerConfig::builder_with_provider(provider)
                .with_protocol_versions(&[&TLS13])?
                .with_client_cert_verifier(verifier)
                .with_single_cert(vec![self.certificate.clone()], self.key.clone_key())?;
            // The primary never reads, and closing a socket with unread data would reset the connection.
            config.send_tls13_tickets = 0;
            ServerConnection::new(config.into())
        };
        let mut connection = configure().map_err(Error::other)?;

        set_timeouts(&stream, HANDSHAKE)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut stream)?;
        }

        set_timeouts(&stream, SILENCE)?;
        Ok(StreamOwned::new(connection, stream))
    }

    /// Connects to a host that must have the certificate `peer`.
    pub fn connect(&self, address: (&str, u16), peer: &str) -> io::Result<Outgoing> {
        let roots = trusting_only(peer)?;
        let name = NAME.try_into().map_err(Error::other)?;

        let configure = || {
            let config = ClientConfig::builder_with_provider(provider())
                .with_protocol_versions(&[&TLS13])?
                .with_root_certificates(roots)
                .with_client_auth_cert(vec![self.certificate.clone()], self.key.clone_key())?;
            ClientConnection::new(config.into(), name)
        };
        let mut connection = configure().map_err(Error::other)?;

        let mut stream = connect_with_retries(address)?;
        set_timeouts(&stream, SILENCE)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut stream)?;
        }
        Ok(StreamOwned::new(connection, stream))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn only_a_complete_stream_between_the_two_peers_is_read() {
        let [primary, replica, other] = [(); 3].map(|()| Identity::new().unwrap());
        let transfer = |sender: &Identity, receiver: &Identity, is_complete: bool| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let port = listener.local_addr().unwrap().port();
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    let mut stream = sender.connect(("127.0.0.1", port), &replica.certificate())?;
                    stream.write_all(b"data")?;
                    if is_complete {
                        stream.conn.send_close_notify();
                    }
                    stream.flush()
                });
                let stream = receiver.accept(listener.accept().unwrap().0, &primary.certificate());
                stream.and_then(io::read_to_string).ok()
            })
        };
        assert_eq!(transfer(&primary, &replica, true).as_deref(), Some("data"));
        assert_eq!(transfer(&primary, &replica, false), None);
        assert_eq!(transfer(&other, &replica, true), None);
        assert_eq!(transfer(&primary, &other, true), None);
    }
}
