//! The gRPC server on the local socket.
//!
//! [`service`] has the methods. They use [`authorize`] for access control, [`requests`] to reach the controller,
//! [`attributes`] for streams of updates and [`history`] for events. [`proxy`] makes the same requests for remote hosts.

mod attributes;
mod authorize;
mod history;
mod observations;
mod proxy;
mod requests;
mod service;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crm_api::proto::cluster_server::ClusterServer;
use crm_core::cib::Element;
use crm_core::redact;
use tokio::net::UnixListener;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tonic::Status;
use tonic::transport::Server;

use crate::journal::Archive;
use crate::remote_hosts::ApiConnections;
use crate::{connections, gate, modes};
use history::History;
pub use history::Watchers;
pub use proxy::RemoteProxy;
use requests::ControllerHandle;
pub use requests::ToController;
use service::Service;

/// The largest request, equal to the largest message of the ring.
const MESSAGE_LIMIT: usize = 64 << 20;
/// Requests that one connection may have open.
const OPEN_REQUESTS: usize = 256;

/// Keeps the socket's permissions in line with the property `status-for-everyone`.
#[derive(Debug)]
pub struct SocketMode {
    socket: PathBuf,
    open: bool,
}

impl SocketMode {
    /// For an existing socket. `open` means that every user may connect.
    pub fn new(socket: PathBuf, open: bool) -> SocketMode {
        SocketMode { socket, open }
    }

    /// Changes the permissions if the property has changed.
    pub fn update(&mut self, cib: &Element) {
        let open = gate::is_open(cib);
        if open != std::mem::replace(&mut self.open, open)
            && let Err(error) = modes::socket(&self.socket, open)
        {
            tracing::error!("cannot change the mode of {}: {error}", self.socket.display());
        }
    }
}

/// Serves on `socket` until the daemon exits, replacing a stale socket file. With `open`, every user may connect.
/// Returns the proxy through which remote hosts reach the same service with Pacemaker's commands, and the channel
/// for the connections of ours.
///
/// # Errors
/// The socket cannot be created.
pub fn start(
    socket: &Path,
    requests: mpsc::Sender<ToController>,
    watchers: Watchers,
    archive: Archive,
    node: &str,
    open: bool,
) -> std::io::Result<(RemoteProxy, ApiConnections)> {
    match std::fs::remove_file(socket) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let listener = UnixListener::bind(socket)?;
    modes::socket(socket, open)?;
    let service = Service::new(ControllerHandle(requests), History::new(watchers, archive), node);
    let service = Arc::new(service);
    let proxy = RemoteProxy::new(Arc::clone(&service));
    let service = ClusterServer::from_arc(service)
        .max_decoding_message_size(MESSAGE_LIMIT)
        .max_encoding_message_size(512 << 20);
    let files = connections::raise_limit();
    let (tunnel, tunneled) = mpsc::channel(OPEN_REQUESTS);
    let incoming =
        connections::accept(listener, files).merge(connections::accept_remote(tunneled, files));
    let server = Server::builder()
        .concurrency_limit_per_connection(OPEN_REQUESTS)
        .http2_keepalive_interval(Some(Duration::from_secs(30)))
        .http2_keepalive_timeout(Some(Duration::from_secs(20)))
        .max_concurrent_streams(Some(256))
        .serve_with_incoming(service, incoming);
    tokio::spawn(async move {
        if let Err(error) = server.await {
            tracing::error!("the local socket is closed: {error}");
        }
    });
    Ok((proxy, tunnel))
}

/// Runs CPU-intensive work on the thread pool.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    // Boxed, so that one task type is compiled per result type rather than per caller.
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|e| Status::internal(format!("the daemon could not do that: {e}")))
}

/// Reduces a client's text to one line of bounded length, for storage with a commit.
fn sanitize(text: &mut String) {
    const MAX_LENGTH: usize = 2048;
    *text = redact::one_line(text, MAX_LENGTH).into_owned();
}
