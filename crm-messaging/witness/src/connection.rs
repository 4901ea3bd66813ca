//! A stream of messages, in clear text or with TLS.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::tls::Renamed;
use crate::wire::{Inbox, Message, WireError};

#[derive(Debug)]
enum Stream {
    Clear(TcpStream),
    Secured(Box<TlsStream<Renamed>>),
}

/// Why there are no more messages.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Broken {
    #[error("the connection was closed")]
    Ended,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Nonsense(#[from] WireError),
    #[error("unencrypted data came after the request to start TLS")]
    Injected,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    inbox: Inbox,
}

impl Connection {
    /// For messages of at most that size.
    pub(crate) fn new(stream: TcpStream, largest: usize) -> Connection {
        // Without it an answer may wait for more to send; with an error there it only comes later.
        let _ = stream.set_nodelay(true);
        Connection { stream: Stream::Clear(stream), inbox: Inbox::new(largest) }
    }

    /// The next message. Nothing is lost if this is cancelled.
    pub(crate) async fn receive(&mut self) -> Result<Message, Broken> {
        loop {
            if let Some(message) = self.inbox.take()? {
                return Ok(message);
            }
            let missing = self.inbox.missing() as u64;
            let buffer = self.inbox.buffer();
            let read = match &mut self.stream {
                Stream::Clear(stream) => stream.take(missing).read_buf(buffer).await?,
                Stream::Secured(stream) => stream.take(missing).read_buf(buffer).await?,
            };
            if read == 0 {
                return Err(Broken::Ended);
            }
        }
    }

    pub(crate) async fn send(&mut self, bytes: &Bytes) -> io::Result<()> {
        match &mut self.stream {
            Stream::Clear(stream) => stream.write_all(bytes).await,
            Stream::Secured(stream) => {
                stream.write_all(bytes).await?;
                stream.flush().await
            }
        }
    }

    fn clear(self) -> Result<(TcpStream, usize), Broken> {
        match self.stream {
            Stream::Clear(stream) if self.inbox.is_empty() => Ok((stream, self.inbox.largest())),
            _ => Err(Broken::Injected),
        }
    }

    fn secured(stream: TlsStream<Renamed>, largest: usize) -> Connection {
        Connection { stream: Stream::Secured(Box::new(stream)), inbox: Inbox::new(largest) }
    }

    /// Begins TLS as the one who has connected.
    pub(crate) async fn connect(self, config: Arc<ClientConfig>) -> Result<Connection, Broken> {
        let (stream, largest) = self.clear()?;
        // The certificate is checked for what it says, not for a host's name.
        let name = ServerName::try_from("qnetd").map_err(io::Error::other)?;
        let stream = TlsConnector::from(config).connect(name, Renamed::new(stream)).await?;
        Ok(Connection::secured(stream.into(), largest))
    }

    /// Begins TLS as the server; with the client's certificate.
    pub(crate) async fn accept(
        self,
        config: Arc<ServerConfig>,
    ) -> Result<(Connection, Option<CertificateDer<'static>>), Broken> {
        let (stream, largest) = self.clear()?;
        let stream = TlsAcceptor::from(config).accept(Renamed::new(stream)).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let first = certificates.and_then(|all| all.first()).map(|c| c.clone().into_owned());
        Ok((Connection::secured(stream.into(), largest), first))
    }
}
