//! The task of one link: it connects, and then drives a [`Session`] until either side ends it.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crm_core::cib::Element;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::frame::{self, Decoder, MAX_FRAME};
use crate::link::{Command, Event, Failure, Target};
use crate::message;
use crate::session::{Output, Session};
use crate::tls::{self, Credentials, HandshakeError, Stream};

/// The wait after the first failed attempt. It doubles up to the maximum.
const RETRY: Duration = Duration::from_millis(100);
const MAX_RETRY: Duration = Duration::from_secs(1);
/// A new attempt notices a host that has come up sooner than the kernel's retransmissions would.
const TCP_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for the TLS handshake, and again for signing on.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Messages that may wait for the proxy.
const PROXY_QUEUE: usize = 256;
/// The proxy's messages wait while this many requests are unanswered.
const PROXY_WINDOW: usize = 16;

/// Answers the commands that agents and administrators run on a remote host.
pub trait Proxy: Send + Sync + 'static {
    /// Called once for each established connection, inside the runtime. Both channels carry whole `lrmd_ipc_proxy`
    /// elements, and close with the connection.
    fn attach(
        &self,
        node: &str,
        from_remote: mpsc::Receiver<Element>,
        to_remote: mpsc::Sender<Element>,
    );
}

/// Ends every IPC session at once.
#[derive(Clone, Copy, Debug)]
pub struct NoProxy;

impl Proxy for NoProxy {
    fn attach(&self, _: &str, _: mpsc::Receiver<Element>, _: mpsc::Sender<Element>) {}
}

/// Chooses the key or the certificates for a node.
pub trait CredentialSource: Send + Sync + 'static {
    /// Called on a blocking thread before each handshake.
    ///
    /// # Errors
    /// Why there are none, for the administrator.
    fn credentials(&self, target: &Target) -> Result<Credentials, String>;
}

/// What all links share.
#[derive(Clone)]
pub struct Client {
    /// See [`Proxy`].
    pub proxy: Arc<dyn Proxy>,
    /// See [`CredentialSource`].
    pub credentials: Arc<dyn CredentialSource>,
}

type Problem = (Failure, String);

impl Client {
    /// Runs a link until it fails or `commands` is closed.
    pub async fn run(
        &self,
        target: &Target,
        mut commands: mpsc::UnboundedReceiver<Command>,
        events: mpsc::Sender<Event>,
    ) {
        let signed_on = tokio::select! {
            signed_on = retry(target, || self.sign_on(target)) => signed_on,
            // No command comes before the link is up, so this is the end of the channel.
            _ = commands.recv() => return,
        };
        let last = match signed_on {
            Ok((connection, early)) => {
                connection.serve(self, target, early, &mut commands, &events).await
            }
            Err((kind, reason)) => Some(Event::Failed { kind, reason }),
        };
        if let Some(event) = last {
            let _ = events.send(event).await;
        }
    }

    /// Waits until the host completes a TLS handshake, without signing on.
    pub async fn probe(&self, target: &Target) -> Event {
        match retry(target, || self.open(target, false)).await {
            Ok((mut stream, _)) => {
                let _ = timeout(MAX_RETRY, stream.shutdown()).await;
                Event::Connected { uptime: None }
            }
            Err((kind, reason)) => Event::Failed { kind, reason },
        }
    }

    async fn open(
        &self,
        target: &Target,
        carries_orders: bool,
    ) -> Result<(Stream, SocketAddr), Problem> {
        let unreachable = |why: &dyn std::fmt::Display| (Failure::Unreachable, why.to_string());
        let tcp = timeout(TCP_TIMEOUT, TcpStream::connect((target.server.as_str(), target.port)))
            .await
            .map_err(|_| unreachable(&"the host does not answer"))?
            .map_err(|error| match error.kind() {
                std::io::ErrorKind::ConnectionRefused => unreachable(&"no daemon listens there"),
                _ => unreachable(&error),
            })?;
        let peer = tcp.peer_addr().map_err(|error| unreachable(&error))?;
        if carries_orders {
            // The kernel would keep sending orders after the link has ended, even after this process has. They could
            // arrive when another member has taken over.
            let socket = socket2::SockRef::from(&tcp);
            socket.set_linger(Some(Duration::ZERO)).map_err(|error| unreachable(&error))?;
        }
        let (source, wanted) = (Arc::clone(&self.credentials), target.clone());
        let credentials = tokio::task::spawn_blocking(move || source.credentials(&wanted))
            .await
            .unwrap_or_else(|error| Err(error.to_string()))
            .map_err(|why| (Failure::Credentials, why))?;
        match timeout(STEP_TIMEOUT, tls::connect(tcp, &credentials)).await {
            Ok(Ok(stream)) => Ok((stream, peer)),
            Ok(Err(HandshakeError::Io(error))) => Err(unreachable(&error)),
            Ok(Err(error)) => Err((Failure::Credentials, error.to_string())),
            Err(_) => Err(unreachable(&"the TLS handshake timed out")),
        }
    }

    /// Returns the connection, and its outputs up to [`Event::Connected`], which comes first.
    async fn sign_on(&self, target: &Target) -> Result<(Connection, Vec<Output>), Problem> {
        let (stream, peer) = self.open(target, true).await?;
        let mut connection = Connection::new(stream, peer, target);
        let deadline = Instant::now() + STEP_TIMEOUT;
        let mut early = Vec::new();
        loop {
            while let Some(output) = connection.next_output() {
                match output {
                    Output::Event(Event::Connected { .. }) => {
                        early.insert(0, output);
                        return Ok((connection, early));
                    }
                    _ if early.len() < PROXY_QUEUE => early.push(output),
                    _ => return Err((Failure::Refused, "it sends too many messages".into())),
                }
            }
            match timeout_at(deadline, connection.receive()).await {
                Ok(Ok(())) => {}
                Ok(Err((Failure::Unreachable, _)))
                    if connection.session.is_checking_watchdog()
                        && target.watchdog.as_deref() != Some("0") =>
                {
                    let why = "its daemon rejects stonith-watchdog-timeout: run sbd there with a shorter \
                               watchdog timeout, or list the nodes that have one in a fence_watchdog device";
                    return Err((Failure::Refused, why.into()));
                }
                Ok(Err(problem)) => return Err(problem),
                Err(_) => return Err((Failure::Unreachable, "its daemon does not answer".into())),
            }
        }
    }
}

/// Repeats an attempt until the target's time is over. A rejection ends it the second time: a daemon that is exiting
/// can look like one.
async fn retry<T, F: Future<Output = Result<T, Problem>>>(
    target: &Target,
    attempt: impl Fn() -> F,
) -> Result<T, Problem> {
    let deadline = Instant::now() + target.timeout;
    let (mut wait, mut last) = (RETRY, (Failure::Unreachable, "the host does not answer".into()));
    while let Ok(outcome) = timeout_at(deadline, attempt()).await {
        let problem = match outcome {
            Ok(done) => return Ok(done),
            Err(problem) => problem,
        };
        let was_rejected = last.0 != Failure::Unreachable;
        if !was_rejected || problem.0 != Failure::Unreachable {
            last = problem;
        }
        if was_rejected || timeout_at(deadline, sleep(wait)).await.is_err() {
            break;
        }
        wait = (wait * 2).min(MAX_RETRY);
    }
    Err((last.0, format!("cannot connect to {} port {}: {}", target.server, target.port, last.1)))
}

/// Completes when a port that could not be reached at first accepts a connection. It never does for a port that accepts
/// one at once: the network works then, and it is the daemon that does not answer.
async fn outage_ends(peer: SocketAddr, interval: Duration) {
    let is_reachable = || async move {
        let next = Instant::now() + interval;
        let is_accepted = matches!(timeout_at(next, TcpStream::connect(peer)).await, Ok(Ok(_)));
        if !is_accepted {
            sleep_until(next).await;
        }
        is_accepted
    };
    if is_reachable().await {
        return std::future::pending().await;
    }
    while !is_reachable().await {}
}

/// A session on a stream. Another task writes, so that a host that does not read cannot block the detection of that.
struct Connection {
    session: Session,
    peer: SocketAddr,
    reader: ReadHalf<Stream>,
    buffer: Box<[u8]>,
    decoder: Decoder,
    /// The session limits the requests that are unanswered, and with them this queue.
    unsent: mpsc::UnboundedSender<Element>,
    /// Dropped with the connection, which ends the writer.
    _is_open: tokio::sync::oneshot::Sender<()>,
}

impl Connection {
    fn new(stream: Stream, peer: SocketAddr, target: &Target) -> Connection {
        let (reader, mut writer) = tokio::io::split(stream);
        let (unsent, messages) = mpsc::unbounded_channel();
        let (_is_open, closed) = tokio::sync::oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                // Nothing that is still queued is sent once the link has ended.
                biased;
                _ = closed => {}
                () = write_all(&mut writer, messages) => {}
            }
            let _ = timeout(MAX_RETRY, writer.shutdown()).await;
        });
        let (session, buffer) = (Session::new(target), vec![0; 16 << 10].into());
        Connection {
            session,
            peer,
            reader,
            buffer,
            decoder: Decoder::new(MAX_FRAME),
            unsent,
            _is_open,
        }
    }

    /// Queues the session's messages, up to its next output of another kind.
    fn next_output(&mut self) -> Option<Output> {
        loop {
            match self.session.next_output()? {
                // If the writer has failed, so will the reader.
                Output::Send(message) => _ = self.unsent.send(message),
                other => return Some(other),
            }
        }
    }

    /// Reads once, and gives the session the messages that are complete. Cancel-safe.
    async fn receive(&mut self) -> Result<(), Problem> {
        let closed = || (Failure::Unreachable, "its daemon closed the connection".to_string());
        let length = match self.reader.read(&mut self.buffer).await {
            Ok(0) => return Err(closed()),
            Ok(length) => length,
            Err(error) => {
                return Err(match error.kind() {
                    std::io::ErrorKind::UnexpectedEof => closed(),
                    // In TLS 1.3 a server rejects a certificate after the client's handshake has ended.
                    std::io::ErrorKind::InvalidData => {
                        (Failure::Credentials, tls::rejection(&error))
                    }
                    _ => (Failure::Unreachable, error.to_string()),
                });
            }
        };
        self.session.heard();
        self.decoder.push(&self.buffer[..length]);
        let refused = |why: String| (Failure::Refused, why);
        while let Some(message) = self.decoder.next_message().map_err(|e| refused(e.to_string()))? {
            self.session.receive(message).map_err(refused)?;
        }
        Ok(())
    }

    /// Returns the event that ends the link; none if the controller has ended it.
    async fn serve(
        mut self,
        client: &Client,
        target: &Target,
        early: Vec<Output>,
        commands: &mut mpsc::UnboundedReceiver<Command>,
        events: &mpsc::Sender<Event>,
    ) -> Option<Event> {
        let (to_proxy, from_remote) = mpsc::channel(PROXY_QUEUE);
        let (to_remote, mut from_proxy) = mpsc::channel(PROXY_WINDOW);
        client.proxy.attach(&target.node, from_remote, to_remote);
        let mut early = early.into_iter();
        let mut next_tick = Instant::now() + self.session.tick_interval();
        let mut outage = pin!(outage_ends(self.peer, self.session.tick_interval() / 2));
        let mut end = None;
        loop {
            while let Some(output) = early.next().or_else(|| self.next_output()) {
                match output {
                    Output::Event(event) => events.send(event).await.ok()?,
                    Output::Proxy(message) => self.pass_to_proxy(&to_proxy, message),
                    Output::Send(_) => {}
                }
            }
            if end.is_some() {
                return end;
            }
            tokio::select! {
                biased;
                command = commands.recv() => self.session.command(command?),
                Some(message) = from_proxy.recv(), if self.session.unanswered() < PROXY_WINDOW => {
                    self.session.forward(message);
                }
                // Before the timer, so that an answer that has arrived during a stall counts.
                received = self.receive() => end = received.err().map(|(_, reason)| Event::Lost { reason }),
                () = &mut outage, if self.session.is_overdue() => self.session.on_outage_over(),
                () = sleep_until(next_tick) => {
                    if !self.session.is_overdue() {
                        outage.set(outage_ends(self.peer, self.session.tick_interval() / 2));
                    }
                    next_tick = Instant::now() + self.session.tick_interval();
                    end = (!self.session.tick()).then_some(Event::Silent);
                }
            }
        }
    }

    /// An IPC session whose message cannot be queued is ended, so that its client does not wait for an answer.
    fn pass_to_proxy(&mut self, proxy: &mpsc::Sender<Element>, message: Element) {
        let Err(refused) = proxy.try_send(message) else { return };
        let message = refused.into_inner();
        if let Some(session) = message.attr("lrmd_ipc_session")
            && message.attr("lrmd_ipc_op") != Some("destroy")
        {
            self.session.forward(message::proxy("destroy", session));
        }
    }
}

async fn write_all(writer: &mut WriteHalf<Stream>, mut messages: mpsc::UnboundedReceiver<Element>) {
    let mut counter = 0;
    while let Some(message) = messages.recv().await {
        counter += 1;
        if tls::write_frame(writer, &frame::encode(counter, &message)).await.is_err() {
            return;
        }
    }
}
