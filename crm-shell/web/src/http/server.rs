//! Accepts connections, within the limits.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt as _;

use super::limits;
use crate::app::App;
use crate::{lock, log, watch};

/// Serves forever or, with `handles_signals`, until SIGINT or SIGTERM.
pub fn run(
    app: Arc<App>,
    listener: std::net::TcpListener,
    tls: Option<TlsAcceptor>,
    handles_signals: bool,
) -> io::Result<()> {
    watch::start(&app)?;
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(async {
        let accept = accept(TcpListener::from_std(listener)?, super::router(&app), tls);
        if !handles_signals {
            return accept.await;
        }
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        tokio::select! {
            outcome = accept => outcome,
            _ = interrupt.recv() => Ok(()),
            _ = terminate.recv() => Ok(()),
        }
    });
    runtime.shutdown_background();
    app.cluster.clean_up();
    outcome
}

/// Open connections by client address.
type Open = Arc<Mutex<BTreeMap<IpAddr, usize>>>;

/// The most connections in total, and from one address.
type Limit = (usize, usize);
const REGULAR: Limit = (limits::CONNECTIONS, limits::CONNECTIONS_PER_ADDRESS);
const SPARE: Limit = (limits::SPARE_CONNECTIONS, limits::SPARE_CONNECTIONS_PER_ADDRESS);

/// Marks a request on a connection beyond the regular limit, which serves only a health check.
#[derive(Clone, Copy)]
pub struct Spare;

/// One counted connection.
struct Slot(Open, IpAddr);

impl Slot {
    fn take(open: &Open, address: IpAddr, (total, per_address): Limit) -> Option<Slot> {
        let mut counts = lock(open);
        let is_full = counts.values().sum::<usize>() >= total
            || counts.get(&address).is_some_and(|own| *own >= per_address);
        (!is_full).then(|| {
            *counts.entry(address).or_default() += 1;
            Slot(open.clone(), address)
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.0).retain(|address, count| {
            *count -= usize::from(*address == self.1);
            *count > 0
        });
    }
}

trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

async fn accept(listener: TcpListener, router: Router, tls: Option<TlsAcceptor>) -> io::Result<()> {
    let (regular, spare) = (Open::default(), Open::default());
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let address = peer.ip().to_canonical();
                let slot = Slot::take(&regular, address, REGULAR);
                let is_spare = slot.is_none();
                if let Some(slot) = slot.or_else(|| Slot::take(&spare, address, SPARE)) {
                    tokio::spawn(serve(stream, slot, is_spare, router.clone(), tls.clone()));
                }
            }
            Err(error) => {
                log(&format!("cannot accept a connection: {error}"));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

/// Serves one connection. Its errors are the client's: a failed handshake, a timeout, a reset.
async fn serve(
    stream: TcpStream,
    slot: Slot,
    is_spare: bool,
    router: Router,
    tls: Option<TlsAcceptor>,
) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    // Drops a client that has vanished or stopped reading.
    let timeout_ms = u32::try_from(limits::TIMEOUT.as_millis()).ok()?;
    nix::sys::socket::setsockopt(&stream, nix::sys::socket::sockopt::TcpUserTimeout, &timeout_ms)
        .ok()?;
    let stream: Box<dyn Transport> = match tls {
        Some(tls) => Box::new(
            tokio::time::timeout(limits::HEADER_TIMEOUT, tls.accept(stream)).await.ok()?.ok()?,
        ),
        None => Box::new(stream),
    };
    let address = slot.1;
    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(address);
        if is_spare {
            request.extensions_mut().insert(Spare);
        }
        router.clone().oneshot(request)
    });
    let connection = http1::Builder::new()
        .keep_alive(!is_spare)
        .timer(TokioTimer::new())
        .header_read_timeout(limits::HEADER_TIMEOUT)
        .max_buf_size(limits::HEADER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let outcome = connection.await.ok();
    drop(slot);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_limited_by_address_and_in_total() {
        let open = Open::default();
        let fill = |host: u8| -> Vec<Slot> {
            std::iter::from_fn(|| Slot::take(&open, [192, 0, 2, host].into(), REGULAR)).collect()
        };
        let slots: Vec<_> = (1..=4).map(fill).collect();
        assert_eq!(slots[0].len(), limits::CONNECTIONS_PER_ADDRESS);
        assert_eq!(slots.iter().map(Vec::len).sum::<usize>(), limits::CONNECTIONS);
        drop(slots);
        assert!(lock(&open).is_empty());
    }
}
