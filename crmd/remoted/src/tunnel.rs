//! Carries connections to the daemon's API from a remote host to the member that holds its connection.
//!
//! Each local connection is a proxy session of the remote protocol for the server [`SERVER`]. Its messages are
//! `<data>` with bytes in Base64, and `<ack>`. A side sends at most `WINDOW` chunks that are not acknowledged, and
//! acknowledges a chunk once it has written it, so a slow reader delays only its own session.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use crm_core::cib::Element;
use crm_remote::message::proxy;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::sync::{Semaphore, mpsc};

/// The value of `lrmd_ipc_server` that identifies these sessions.
pub const SERVER: &str = "crm-api";
/// The prefix of session IDs with which a host tests that its holder is alive. No such session exists, so the holder
/// answers with `destroy`.
pub const LEASE: &str = "lease-";
/// Sessions of one host at a time.
pub const MAX_SESSIONS: usize = 48;
/// Bytes that the open sessions of one host may have sent to the member, which may still hold them in memory.
const MAX_UPLOAD: usize = 64 << 20;
const CHUNK: usize = 64 << 10;
const WINDOW: usize = 2;

/// An end of the tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The remote host, which opens sessions.
    Host,
    /// The member.
    Member,
}

/// The sessions of one connection. Dropping it closes them.
#[derive(Debug)]
pub struct Tunnel {
    end: End,
    outgoing: mpsc::Sender<Element>,
    sessions: BTreeMap<String, Session>,
}

#[derive(Debug)]
struct Session {
    chunks: mpsc::Sender<Vec<u8>>,
    credit: Arc<Semaphore>,
    received: usize,
    end: End,
}

impl Drop for Session {
    /// The host's relay still writes the rest of a reply. The member's must not wait for a host that has left.
    fn drop(&mut self) {
        if self.end == End::Member {
            self.credit.close();
        }
    }
}

impl Tunnel {
    /// An end that sends its messages to `outgoing`.
    pub fn new(end: End, outgoing: mpsc::Sender<Element>) -> Tunnel {
        Tunnel { end, outgoing, sessions: BTreeMap::new() }
    }

    /// Whether another session may be opened.
    pub fn has_room(&mut self) -> bool {
        self.sessions.retain(|_, session| !session.chunks.is_closed());
        self.sessions.len() < MAX_SESSIONS
    }

    /// Starts a session that relays `stream`.
    pub fn open(&mut self, id: &str, stream: UnixStream) {
        let (chunks, received) = mpsc::channel(WINDOW);
        let credit = Arc::new(Semaphore::new(WINDOW));
        let relay = Relay { id: id.to_owned(), end: self.end, outgoing: self.outgoing.clone() };
        tokio::spawn(relay.run(stream, received, Arc::clone(&credit)));
        self.sessions.insert(id.to_owned(), Session { chunks, credit, received: 0, end: self.end });
    }

    /// Handles a proxy message, and returns false if it belongs to no session of this tunnel. A message that breaks the
    /// rules ends its session.
    pub fn deliver(&mut self, message: &Element) -> bool {
        let id = message.attr("lrmd_ipc_session").unwrap_or_default();
        let open = self.sessions.values().filter(|session| !session.chunks.is_closed());
        let is_over_budget = self.end == End::Member
            && open.map(|session| session.received).sum::<usize>() > MAX_UPLOAD;
        let Some(session) = self.sessions.get_mut(id) else { return false };
        let payload = message.child("lrmd_ipc_msg").and_then(|all| all.children().next());
        let continues = match payload.map(|payload| (payload.name(), payload)) {
            Some(("ack", _)) if session.credit.available_permits() < WINDOW => {
                session.credit.add_permits(1);
                true
            }
            Some(("data", data)) => {
                let chunk = data.attr("base64").and_then(|text| BASE64.decode(text).ok());
                chunk.filter(|chunk| chunk.len() <= CHUNK && !is_over_budget).is_some_and(|chunk| {
                    session.received = session.received.saturating_add(chunk.len());
                    session.chunks.try_send(chunk).is_ok()
                })
            }
            _ => false,
        };
        if !continues {
            self.sessions.remove(id);
        }
        true
    }
}

struct Relay {
    id: String,
    end: End,
    outgoing: mpsc::Sender<Element>,
}

impl Relay {
    async fn run(
        self,
        mut stream: UnixStream,
        mut chunks: mpsc::Receiver<Vec<u8>>,
        credit: Arc<Semaphore>,
    ) {
        if self.end == End::Host {
            let _ =
                self.outgoing.send(proxy("new", &self.id).with("lrmd_ipc_server", SERVER)).await;
        }
        let (reader, writer) = stream.split();
        // An error of either direction ends the session like an orderly close.
        let _ = tokio::select! {
            end = self.forward(reader, &credit) => end,
            end = self.receive(writer, &mut chunks) => end,
        };
        // The session keeps its slot until the other end is certain to see its end before the next one begins.
        let _ = self.outgoing.send(proxy("destroy", &self.id)).await;
    }

    async fn forward(&self, reader: ReadHalf<'_>, credit: &Semaphore) -> io::Result<()> {
        loop {
            // An idle session holds no buffer.
            reader.readable().await?;
            let mut chunk = vec![0; CHUNK];
            let length = match reader.try_read(&mut chunk) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                length => length?,
            };
            let data = Element::new("data").with("base64", BASE64.encode(&chunk[..length]));
            drop(chunk);
            credit.acquire().await.map_err(io::Error::other)?.forget();
            self.send(data).await?;
        }
    }

    async fn receive(
        &self,
        mut writer: WriteHalf<'_>,
        chunks: &mut mpsc::Receiver<Vec<u8>>,
    ) -> io::Result<()> {
        while let Some(chunk) = chunks.recv().await {
            writer.write_all(&chunk).await?;
            self.send(Element::new("ack")).await?;
        }
        Ok(())
    }

    async fn send(&self, payload: Element) -> io::Result<()> {
        let operation = if self.end == End::Host { "request" } else { "event" };
        let payload = Element::new("lrmd_ipc_msg").with_child(payload);
        let sent = self.outgoing.send(proxy(operation, &self.id).with_child(payload)).await;
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn session(end: End) -> (Tunnel, mpsc::Receiver<Element>, UnixStream) {
        let (outgoing, sent) = mpsc::channel(4);
        let (inner, outer) = UnixStream::pair().unwrap();
        let mut tunnel = Tunnel::new(end, outgoing);
        tunnel.open("1", inner);
        (tunnel, sent, outer)
    }

    #[tokio::test]
    async fn a_large_reply_arrives_whole_and_then_the_end() {
        let (mut host, mut upstream, mut client) = session(End::Host);
        let (mut member, mut downstream, mut server) = session(End::Member);
        assert_eq!(upstream.recv().await.unwrap().attr("lrmd_ipc_server"), Some(SERVER));
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    Some(message) = upstream.recv() => member.deliver(&message),
                    Some(message) = downstream.recv() => host.deliver(&message),
                };
            }
        });
        let reply: Vec<u8> = (0..1_000_000_u32).map(|n| (n % 251) as u8).collect();
        let expected = reply.clone();
        tokio::spawn(async move {
            assert_eq!(server.read_u8().await.unwrap(), 7);
            server.write_all(&reply).await.unwrap();
        });
        client.write_u8(7).await.unwrap();
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        assert!(received == expected);
    }

    #[tokio::test]
    async fn a_sender_that_ignores_the_window_or_the_format_loses_its_session() {
        let request = |payload| {
            proxy("request", "1").with_child(Element::new("lrmd_ipc_msg").with_child(payload))
        };
        let data = |text: &str| request(Element::new("data").with("base64", text));
        let oversized = BASE64.encode(vec![0; CHUNK + 1]);
        let violations = [
            vec![data("AAAA"); WINDOW + 1],
            vec![data("not Base64")],
            vec![data(&oversized)],
            vec![request(Element::new("ack"))],
        ];
        for messages in violations {
            let (mut member, _sent, _server) = session(End::Member);
            assert!(messages.iter().all(|message| member.deliver(message)));
            assert!(!member.deliver(&data("AAAA")));
        }
    }
}
