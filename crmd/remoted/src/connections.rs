//! Accepts connections of members, and moves frames between them and the main loop.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crm_core::cib::Element;
use crm_remote::credentials;
use crm_remote::frame::{self, Decoder, MAX_FRAME};
use crm_remote::tls::{self, Stream};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

use crate::server::ClientId;

/// Handshakes at a time. One more replaces the oldest, so idle connections cannot lock the members out.
const MAX_HANDSHAKES: usize = 32;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Messages that may wait for a client. A client that lets more accumulate is disconnected.
const SEND_QUEUE: usize = 32_768;
/// No request is read while this many messages wait for the client.
const BACKLOG: usize = 256;
/// How long a client may take to accept one frame.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// Anyone who reaches the port can cause failed handshakes, so at most one is logged in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// How members are authenticated.
#[derive(Clone, Debug)]
pub(crate) enum Authentication {
    /// Pacemaker's key or certificates. They are read for each connection, so they can be replaced at any time.
    Pacemaker(credentials::Settings),
    Certificates(Arc<ServerConfig>),
}

pub(crate) enum Event {
    /// Dropping the sender closes the connection.
    Connected(ClientId, SocketAddr, mpsc::Sender<Element>),
    Message(ClientId, Element),
    Disconnected(ClientId, String),
}

/// Accepts connections for ever.
pub(crate) async fn accept(
    listener: TcpListener,
    authentication: Authentication,
    events: mpsc::Sender<Event>,
) {
    let mut handshakes = JoinSet::new();
    let mut pending: VecDeque<AbortHandle> = VecDeque::new();
    let (mut last_id, mut next_log) = (0, Instant::now());
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((stream, peer)) = accepted else {
                    // Out of descriptors, usually.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                };
                pending.retain(|handshake| !handshake.is_finished());
                if pending.len() >= MAX_HANDSHAKES && let Some(oldest) = pending.pop_front() {
                    oldest.abort();
                }
                let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                let authentication = authentication.clone();
                pending.push_back(handshakes.spawn(async move {
                    let outcome = timeout(HANDSHAKE_TIMEOUT, handshake(stream, authentication)).await;
                    (peer, outcome.unwrap_or_else(|_| Err("the handshake timed out".into())))
                }));
            }
            Some(done) = handshakes.join_next() => match done {
                Ok((peer, Ok(Some(stream)))) => {
                    last_id += 1;
                    tokio::spawn(serve(last_id, peer, stream, events.clone()));
                }
                Ok((peer, Err(reason))) if Instant::now() >= next_log => {
                    next_log = Instant::now() + LOG_INTERVAL;
                    tracing::warn!("refused a connection from {peer}: {reason}");
                }
                _ => {}
            },
        }
    }
}

/// Returns no stream for a client that only tests whether the port is open.
async fn handshake(
    stream: TcpStream,
    authentication: Authentication,
) -> Result<Option<Stream>, String> {
    if !matches!(stream.peek(&mut [0]).await, Ok(1)) {
        return Ok(None);
    }
    tls::minimize_delays(&stream).map_err(|error| error.to_string())?;
    let stream: Stream = match authentication {
        Authentication::Pacemaker(settings) => {
            tls::accept(stream, &settings.for_gnutls()?).await.map_err(|error| error.to_string())?
        }
        Authentication::Certificates(config) => {
            let accepted = tokio_rustls::TlsAcceptor::from(config).accept(stream).await;
            Box::new(accepted.map_err(|error| error.to_string())?)
        }
    };
    Ok(Some(stream))
}

async fn serve(id: ClientId, peer: SocketAddr, stream: Stream, events: mpsc::Sender<Event>) {
    let (sender, queue) = mpsc::channel(SEND_QUEUE);
    if events.send(Event::Connected(id, peer, sender)).await.is_err() {
        return;
    }
    let (reader, writer) = tokio::io::split(stream);
    // Its one permit is held while the backlog is too long.
    let gate = Semaphore::new(1);
    let end = tokio::select! {
        end = read(id, reader, &events, &gate) => end,
        end = write(writer, queue, &gate) => end,
    };
    let reason = match end {
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => error.to_string(),
        _ => "closed by the member".into(),
    };
    let _ = events.send(Event::Disconnected(id, reason)).await;
}

async fn read(
    id: ClientId,
    mut reader: impl AsyncRead + Unpin,
    events: &mpsc::Sender<Event>,
    gate: &Semaphore,
) -> io::Result<()> {
    let mut decoder = Decoder::new(MAX_FRAME);
    let mut buffer = vec![0; 16 << 10];
    loop {
        while let Some(message) = decoder.next_message().map_err(io::Error::other)? {
            drop(gate.acquire().await);
            if events.send(Event::Message(id, message)).await.is_err() {
                return Ok(());
            }
        }
        match reader.read(&mut buffer).await? {
            0 => return Ok(()),
            length => decoder.push(&buffer[..length]),
        }
    }
}

async fn write(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Element>,
    gate: &Semaphore,
) -> io::Result<()> {
    let mut counter = 0;
    while let Some(message) = queue.recv().await {
        let _closed = (queue.len() >= BACKLOG).then(|| gate.try_acquire());
        counter += 1;
        let frame = frame::encode(counter, &message);
        timeout(SEND_TIMEOUT, tls::write_frame(&mut writer, &frame)).await??;
    }
    timeout(SEND_TIMEOUT, writer.shutdown()).await?
}
