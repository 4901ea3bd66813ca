//! How many clients may be connected: so many that descriptors remain for the agents, the disk and the ring.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::{ReceiverStream, UnixListenerStream};
use tokio_stream::{Stream, StreamExt as _};
use tonic::transport::server::Connected;

use crate::gate::{Peer, RemoteHost};

/// As many descriptors as this process asks for. More would slow down services that close every one there
/// could be when they start.
const WANTED: u64 = 8192;
/// The part of them that clients may have.
const SHARE: u64 = 2;
/// Connections of root beyond that: an administrator must always get through.
const SPARE: usize = 64;
/// The part of the descriptors that the commands of remote hosts may have. Each needs two.
const REMOTE_SHARE: u64 = 4;
/// The pause after a connection could not be accepted.
const RETRY: Duration = Duration::from_millis(100);

/// Raises the limit of open files as far as it is useful and allowed, and returns it.
pub fn raise_limit() -> u64 {
    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else { return 1024 };
    let wanted = WANTED.min(hard);
    if soft < wanted && setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).is_ok() {
        return wanted;
    }
    soft
}

/// The connections of a socket as they come. One too many is closed at once.
pub fn accept(
    listener: UnixListener,
    files: u64,
) -> impl Stream<Item = std::io::Result<Connection>> + Send {
    let most = usize::try_from(files / SHARE).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
    let (clients, spare) = (Arc::new(Semaphore::new(most)), Arc::new(Semaphore::new(SPARE)));
    UnixListenerStream::new(listener).then(pause_after_error).filter_map(move |stream| {
        let stream = match stream {
            Ok(stream) => stream,
            Err(error) => return Some(Err(error)),
        };
        let uid = stream.peer_cred().ok().map(|peer| peer.uid());
        let is_root = uid == Some(0);
        let permit = clients.clone().try_acquire_owned();
        let permit = permit.or_else(|full| match is_root {
            true => spare.clone().try_acquire_owned(),
            false => Err(full),
        });
        Some(Ok(Connection { stream, peer: Peer::Local(uid), _permit: permit.ok()? }))
    })
}

/// Without a free descriptor the connection stays in the queue, and the next attempt would fail at once.
async fn pause_after_error<T>(accepted: std::io::Result<T>) -> std::io::Result<T> {
    if accepted.is_err() {
        tokio::time::sleep(RETRY).await;
    }
    accepted
}

/// The connections of remote hosts. They have a limit of their own, so they cannot lock local users out.
pub fn accept_remote(
    tunneled: mpsc::Receiver<(UnixStream, RemoteHost)>,
    files: u64,
) -> impl Stream<Item = std::io::Result<Connection>> + Send {
    let most = usize::try_from(files / REMOTE_SHARE / 2).unwrap_or(usize::MAX);
    let clients = Arc::new(Semaphore::new(most.min(Semaphore::MAX_PERMITS)));
    ReceiverStream::new(tunneled).filter_map(move |(stream, host)| {
        let permit = clients.clone().try_acquire_owned().ok()?;
        Some(Ok(Connection { stream, peer: Peer::Remote(host), _permit: permit }))
    })
}

/// A client, counted as long as it is connected.
#[derive(Debug)]
pub struct Connection {
    stream: UnixStream,
    peer: Peer,
    _permit: OwnedSemaphorePermit,
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn one_client_too_many_is_turned_away_until_another_leaves() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("s");
        let is_root = nix::unistd::geteuid().is_root();
        let most = if is_root { 2 + SPARE } else { 2 };
        let mut accepted = Box::pin(accept(UnixListener::bind(&socket).unwrap(), 2 * SHARE));
        let mut clients = Vec::new();
        let mut served = Vec::new();
        for _ in 0..most {
            clients.push(UnixStream::connect(&socket).await.unwrap());
            served.push(accepted.next().await.unwrap().unwrap());
        }
        let mut late = UnixStream::connect(&socket).await.unwrap();
        served.pop();
        // The late one is looked at first, while there is a place again: connect anew to fill it.
        served.push(accepted.next().await.unwrap().unwrap());
        let mut later = UnixStream::connect(&socket).await.unwrap();
        let next = tokio::spawn(async move { accepted.next().await.map(drop) });
        assert_eq!(later.read(&mut [0]).await.unwrap(), 0, "it is closed");
        next.abort();
        drop((clients, served));
        assert_eq!(late.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn a_failed_accept_is_not_repeated_at_once() {
        let begin = std::time::Instant::now();
        let result = pause_after_error::<()>(Err(nix::errno::Errno::EMFILE.into())).await;
        assert!(result.is_err() && begin.elapsed() >= RETRY);
    }
}
