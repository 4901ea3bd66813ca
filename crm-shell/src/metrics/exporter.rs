//! `metrics listen`: serves the metrics over HTTP for Prometheus.
//!
//! Each connection gets one response and is closed. Clients that do not send or do not read delay nobody else.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::thread::JoinHandle;
use std::time::Duration;

use crm_client::failure::{Failure, Outcome};
use crm_messaging::accept_queue::AcceptQueue;

use crate::metrics::{self, availability::Cache};
use crate::session::Session;

/// How long a client may leave its response unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Responses that may be in transit; further clients are disconnected.
const MAX_SENDING: usize = 64;
/// The longest request that is read.
const LONGEST: usize = 8 << 10;

/// Answers until the process is ended.
pub(crate) fn listen(session: &mut Session, place: &str) -> Outcome {
    let whole = if place.contains(':') { place.to_string() } else { format!("127.0.0.1:{place}") };
    let address: SocketAddr = whole.parse().map_err(|_| {
        format!(
            "'{place}' is not an address to listen on; expected 9664, 0.0.0.0:9664 or [::]:9664"
        )
    })?;
    let listener = crm_messaging::address::listen(address)
        .map_err(|e| format!("cannot listen on {address}: {e}"))?;
    let address = listener.local_addr().unwrap_or(address);
    if let Some(warning) = crm_messaging::address::warning(address) {
        session.warn(warning);
    }
    session.note(format!("metrics are at http://{address}/metrics"));
    let mut queue = AcceptQueue::new(listener, LONGEST, is_complete)
        .map_err(|e| format!("cannot listen on {address}: {e}"))?;
    let mut sending: Vec<JoinHandle<std::io::Result<()>>> = Vec::new();
    let mut availability = Cache::default();
    // The first scrape should have them.
    availability.get();
    loop {
        let client = queue.wait();
        sending.retain(|thread| !thread.is_finished());
        if sending.len() < MAX_SENDING {
            let response = respond(session, &mut availability, &client.received);
            sending
                .extend(std::thread::Builder::new().spawn(move || send(client.stream, &response)));
        }
    }
}

fn send(mut client: TcpStream, response: &str) -> std::io::Result<()> {
    client.set_write_timeout(Some(WRITE_TIMEOUT))?;
    client.write_all(response.as_bytes())
}

fn respond(session: &mut Session, availability: &mut Cache, request: &[u8]) -> String {
    let mut page = |session: &mut Session| match metrics::page(session) {
        Ok(page) => ("200 OK", page + availability.get()),
        Err(failure) => ("503 Service Unavailable", format!("{}\n", reason(&failure))),
    };
    let (status, text) = match wanted(request) {
        Some("/metrics" | "/") => page(session),
        Some(_) => ("404 Not Found", "the metrics are at /metrics\n".into()),
        None => ("400 Bad Request", "GET /metrics is understood\n".into()),
    };
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{text}",
        text.len()
    )
}

fn reason(failure: &Failure) -> &str {
    match failure {
        Failure::Message(message) => &message.text,
        Failure::Said => "the cluster does not answer",
    }
}

/// Whether the request has its empty line.
fn is_complete(request: &[u8]) -> bool {
    request.windows(4).any(|bytes| bytes == b"\r\n\r\n")
}

/// The path that a request asks for, without its query.
fn wanted(request: &[u8]) -> Option<&str> {
    let line = request.split(|byte| *byte == b'\r').next()?;
    let path = std::str::from_utf8(line).ok()?.strip_prefix("GET ")?.split(' ').next()?;
    path.split('?').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_get_names_a_page() {
        assert_eq!(wanted(b"GET /metrics?x=1 HTTP/1.1\r\nHost: a\r\n\r\n"), Some("/metrics"));
        assert_eq!(wanted(b"POST /metrics HTTP/1.1\r\n\r\n"), None);
        assert_eq!(wanted(b"\xff\xfe"), None);
    }

    #[test]
    fn a_reader_gets_its_page_or_the_reason() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let access = Box::new(crm_client::access::FileAccess::new(file.path().into()));
        let agents = Box::new(crm_language::agents::Installed::new(&[]));
        let mut session = Session::new(access, agents, crate::session::Options::default());
        let mut ask =
            |request: &str| respond(&mut session, &mut Cache::default(), request.as_bytes());
        let answer = ask("GET /metrics HTTP/1.1\r\n\r\n");
        assert!(
            answer.starts_with("HTTP/1.1 503 ") && answer.contains("running cluster"),
            "{answer}"
        );
        assert!(ask("GET /other HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404 "));
        assert!(ask("nonsense\r\n\r\n").starts_with("HTTP/1.1 400 "));
    }
}
