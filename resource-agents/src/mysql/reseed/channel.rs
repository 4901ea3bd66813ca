//! The TLS connection for one copy. Each side makes a key for it, and trusts only the certificate that the other has
//! published through the cluster.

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

const NAME: &str = "reseed";
/// The limits for opening a connection and for each step of its handshake, and for a pause of the copy.
const HANDSHAKE: Duration = Duration::from_secs(10);
const SILENCE: Duration = Duration::from_secs(600);
/// A replica that has just been replaced is unreachable until its old hardware address has expired.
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
    let bind = |address: SocketAddr| -> io::Result<TcpListener> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
        if address.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        socket.listen(8).map(|()| socket.into())
    };
    bind((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_| bind((Ipv4Addr::UNSPECIFIED, port).into()))
}

#[allow(deprecated, reason = "the executable's other TLS connections use this provider too")]
fn provider() -> Arc<CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

fn only(certificate: &str) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots
        .add(hex::decode(certificate).ok_or(ErrorKind::InvalidData)?.into())
        .map_err(Error::other)?;
    Ok(roots)
}

fn limit(stream: &TcpStream, time: Duration) -> io::Result<()> {
    SockRef::from(stream)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    stream.set_read_timeout(Some(time)).and_then(|()| stream.set_write_timeout(Some(time)))
}

impl Identity {
    /// Makes a new one.
    pub fn new() -> io::Result<Self> {
        let made = rcgen::generate_simple_self_signed([NAME.to_owned()]).map_err(Error::other)?;
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        Ok(Self { certificate: made.cert.der().clone(), key })
    }

    /// The certificate as text.
    pub fn certificate(&self) -> String {
        hex::encode(&self.certificate)
    }

    /// Completes the handshake with a caller that must have the certificate `peer`.
    pub fn accept(&self, mut stream: TcpStream, peer: &str) -> io::Result<Incoming> {
        let provider = provider();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(only(peer)?.into(), provider.clone());
        let verifier = verifier.build().map_err(Error::other)?;
        let open = || {
            let mut config = ServerConfig::builder_with_provider(provider)
                .with_protocol_versions(&[&TLS13])?
                .with_client_cert_verifier(verifier)
                .with_single_cert(vec![self.certificate.clone()], self.key.clone_key())?;
            // The primary never reads, and closing a socket with unread data would reset the connection.
            config.send_tls13_tickets = 0;
            ServerConnection::new(config.into())
        };
        let mut connection = open().map_err(Error::other)?;
        limit(&stream, HANDSHAKE)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut stream)?;
        }
        limit(&stream, SILENCE).map(|()| StreamOwned::new(connection, stream))
    }

    /// Connects to a host that must have the certificate `peer`.
    pub fn connect(&self, address: (&str, u16), peer: &str) -> io::Result<Outgoing> {
        let (roots, name) = (only(peer)?, NAME.try_into().map_err(Error::other)?);
        let open = || {
            let config = ClientConfig::builder_with_provider(provider())
                .with_protocol_versions(&[&TLS13])?
                .with_root_certificates(roots)
                .with_client_auth_cert(vec![self.certificate.clone()], self.key.clone_key())?;
            ClientConnection::new(config.into(), name)
        };
        let mut connection = open().map_err(Error::other)?;
        let mut stream = Err(ErrorKind::AddrNotAvailable.into());
        for address in Vec::from_iter(address.to_socket_addrs()?).repeat(ATTEMPTS) {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&address, HANDSHAKE));
        }
        let mut stream = stream?;
        limit(&stream, SILENCE)?;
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
