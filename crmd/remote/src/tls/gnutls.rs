//! Moves the records of a GnuTLS session between its memory buffers and a socket.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::sys::{Role, Session};
use super::{Gnutls, HandshakeError, Secret, Socket, Stream};

/// No more is encrypted while this many bytes wait for the socket.
const MAX_UNSENT: usize = 64 << 10;

struct GnutlsStream {
    socket: Socket,
    session: Session,
}

pub(super) async fn handshake(
    socket: Socket,
    role: Role,
    credentials: &Gnutls,
) -> Result<Stream, HandshakeError> {
    let session = Session::new(role, credentials).map_err(HandshakeError::Unavailable)?;
    let mut stream = GnutlsStream { socket, session };
    let mut has_heard = false;
    let rejected = |why: &str| {
        HandshakeError::Rejected(match credentials.secret {
            // A peer with another key only closes the session, without naming a reason.
            Secret::Key(_) => format!("the keys differ ({why})"),
            Secret::Certificates(_) => format!("the handshake with certificates failed ({why})"),
        })
    };
    loop {
        let step = stream.session.handshake();
        let sent = poll_fn(|cx| stream.poll_send(cx)).await;
        if step.map_err(|why| rejected(&why))?.is_some() {
            sent?;
            return Ok(Box::new(stream));
        }
        sent?;
        match poll_fn(|cx| stream.poll_receive(cx)).await? {
            true => has_heard = true,
            false if has_heard => return Err(rejected("the peer ended the handshake")),
            false => return Err(io::Error::from(io::ErrorKind::ConnectionReset).into()),
        }
    }
}

impl GnutlsStream {
    /// Writes all pending records to the socket.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.session.outgoing().is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(cx, self.session.outgoing()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => _ = self.session.outgoing().drain(..sent),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Gives the session what the socket has. Returns false at the end of the stream.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let mut bytes = [0; 8192];
        let mut buffer = ReadBuf::new(&mut bytes);
        ready!(Pin::new(&mut self.socket).poll_read(cx, &mut buffer))?;
        self.session.feed(buffer.filled());
        Poll::Ready(Ok(!buffer.filled().is_empty()))
    }
}

impl AsyncRead for GnutlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            let read = self.session.read(buffer.initialize_unfilled()).map_err(io::Error::other)?;
            if let Some(length) = read {
                buffer.advance(length);
                return Poll::Ready(Ok(()));
            }
            if !ready!(self.poll_receive(cx))? {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl AsyncWrite for GnutlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.session.outgoing().len() >= MAX_UNSENT {
            ready!(self.poll_send(cx))?;
        }
        Poll::Ready(self.session.write(bytes).map_err(io::Error::other))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.session.close();
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
