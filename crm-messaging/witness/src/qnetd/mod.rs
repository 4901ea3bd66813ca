//! The server as a program: one task decides, one serves each connection.

mod command;
mod shown;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep_until, timeout};

use crate::connection::{Broken, Connection};
use crate::server::{ClientId, ClusterStatus, Output, Rules, Server};
use crate::tls;
use crate::wire::{Kind, LARGEST, Message};

pub use command::run;

/// Messages for a client that it has not taken yet; with more it is disconnected.
const MOST_UNSENT: usize = 64;
/// What has happened and was not looked at yet.
const MOST_EVENTS: usize = 1024;
/// For beginning TLS, and for taking a message.
const PATIENCE: Duration = Duration::from_secs(5);

/// The pause after a connection could not be accepted.
const ACCEPT_RETRY: Duration = Duration::from_millis(200);

/// What happens.
enum Event {
    Connected(TcpStream, SocketAddr),
    Secured(ClientId, Option<String>),
    Message(ClientId, Message),
    Malformed(ClientId, String),
    Gone(ClientId),
    Status(oneshot::Sender<Vec<ClusterStatus>>),
}

/// What a connection's task is to do.
enum Task {
    Send(Bytes),
    StartTls,
    Close,
}

/// Takes connections and serves them for ever. `most`: clients at the same time.
async fn serve(
    listeners: Vec<TcpListener>,
    rules: Rules,
    tls: Option<Arc<ServerConfig>>,
    most: usize,
    mut status: mpsc::Receiver<oneshot::Sender<Vec<ClusterStatus>>>,
) {
    let (events, mut happened) = mpsc::channel(MOST_EVENTS);
    for listener in listeners {
        tokio::spawn(listen(listener, events.clone()));
    }
    let mut server = Server::new(rules);
    let mut clients: HashMap<ClientId, mpsc::Sender<Task>> = HashMap::new();
    let mut last = 0;
    loop {
        let deadline = server.deadline().unwrap_or_else(|| Instant::now() + PATIENCE);
        let event = tokio::select! {
            event = happened.recv() => event,
            Some(asked) = status.recv() => Some(Event::Status(asked)),
            () = sleep_until(deadline.into()) => None,
        };
        let now = Instant::now();
        match event {
            Some(Event::Connected(stream, address))
                if clients.len() < most || server.evict_unregistered(now) =>
            {
                last += 1;
                let id = ClientId(last);
                let (tasks, todo) = mpsc::channel(MOST_UNSENT);
                clients.insert(id, tasks);
                server.connected(id, address.to_string(), now);
                let connection = Connection::new(stream, LARGEST);
                tokio::spawn(attend(id, connection, tls.clone(), todo, events.clone()));
            }
            Some(Event::Connected(_, address)) => {
                tracing::warn!("{address} is refused: {most} clients are connected already");
            }
            Some(Event::Secured(id, certificate)) => server.secured(id, certificate),
            Some(Event::Message(id, message)) => server.message(id, message, now),
            Some(Event::Malformed(id, why)) => server.malformed(id, &why, now),
            Some(Event::Gone(id)) => {
                clients.remove(&id);
                server.disconnected(id, now);
            }
            // Whoever has asked may be gone.
            Some(Event::Status(asked)) => drop(asked.send(server.status(now))),
            None => {}
        }
        server.tick(now);
        perform(&mut server, &mut clients, now);
    }
}

/// Does what the server asks for.
fn perform(server: &mut Server, clients: &mut HashMap<ClientId, mpsc::Sender<Task>>, now: Instant) {
    loop {
        let outputs = server.take_outputs();
        if outputs.is_empty() {
            return;
        }
        for output in outputs {
            let (id, task) = match output {
                Output::Send(id, message) => (id, Task::Send(message.encode())),
                Output::StartTls(id) => (id, Task::StartTls),
                Output::Close(id, why) => {
                    tracing::info!("client {} is disconnected: {why}", id.0);
                    (id, Task::Close)
                }
            };
            let closes = matches!(task, Task::Close);
            // A client that takes nothing is dropped with what waits for it.
            let taken = clients.get(&id).is_some_and(|tasks| tasks.try_send(task).is_ok());
            if closes || !taken {
                clients.remove(&id);
                server.disconnected(id, now);
            }
        }
    }
}

async fn listen(listener: TcpListener, events: mpsc::Sender<Event>) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                if events.send(Event::Connected(stream, address)).await.is_err() {
                    return;
                }
                // Evicted connections must be closed as fast as new ones are accepted.
                tokio::task::yield_now().await;
            }
            Err(error) => {
                // Out of descriptors, most likely: others go meanwhile.
                tracing::warn!("cannot take a connection: {error}");
                tokio::time::sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

/// Serves one connection.
async fn attend(
    id: ClientId,
    mut connection: Connection,
    tls: Option<Arc<ServerConfig>>,
    mut todo: mpsc::Receiver<Task>,
    events: mpsc::Sender<Event>,
) {
    // After the word that TLS begins nothing in clear text comes any more.
    let mut begins = false;
    loop {
        let event = tokio::select! {
            task = todo.recv() => match task {
                Some(Task::Send(bytes)) => {
                    begins = false;
                    let sent = timeout(PATIENCE, connection.send(&bytes)).await;
                    if matches!(sent, Ok(Ok(()))) { continue } else { break }
                }
                Some(Task::StartTls) => {
                    let Some(config) = tls.clone() else { break };
                    let accepted = timeout(PATIENCE, connection.accept(config)).await;
                    let (secured, certificate) = match accepted {
                        Ok(Ok(accepted)) => accepted,
                        Ok(Err(error)) => {
                            tracing::info!("client {}: the TLS handshake failed: {error}", id.0);
                            drop(events.send(Event::Gone(id)).await);
                            return;
                        }
                        Err(_) => {
                            drop(events.send(Event::Gone(id)).await);
                            return;
                        }
                    };
                    (connection, begins) = (secured, false);
                    Event::Secured(id, certificate.as_ref().and_then(tls::owner))
                }
                Some(Task::Close) | None => break,
            },
            message = connection.receive(), if !begins => match message {
                Ok(message) => {
                    begins = message.kind == Kind::StartTls;
                    Event::Message(id, message)
                }
                Err(Broken::Nonsense(error)) => {
                    drop(events.send(Event::Malformed(id, error.to_string())).await);
                    // What is to be said about it still goes out.
                    while let Some(Task::Send(bytes)) = todo.recv().await {
                        drop(timeout(PATIENCE, connection.send(&bytes)).await);
                    }
                    break;
                }
                Err(_) => break,
            },
        };
        if events.send(event).await.is_err() {
            return;
        }
    }
    // The server may have ended meanwhile.
    drop(events.send(Event::Gone(id)).await);
}
