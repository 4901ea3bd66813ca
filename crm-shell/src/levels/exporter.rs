//! `metrics listen`: the page of numbers by HTTP, for Prometheus.
//!
//! One reader at a time gets one page and is sent away. That is all that a collector needs, and nobody can
//! make it hold anything.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use crate::failure::{Failure, Outcome};
use crate::levels::metrics;
use crate::session::Session;

/// For a reader to say what it wants, and to take it.
const PATIENCE: Duration = Duration::from_secs(2);
/// The longest request that is read.
const LONGEST: usize = 8 << 10;

/// Answers until the process is ended.
pub(super) fn listen(session: &mut Session, place: &str) -> Outcome {
    let whole = if place.contains(':') { place.to_string() } else { format!("127.0.0.1:{place}") };
    let address: SocketAddr = whole.parse().map_err(|_| {
        format!(
            "'{place}' is not an address to listen on; expected 9664, 0.0.0.0:9664 or [::]:9664"
        )
    })?;
    let listener =
        TcpListener::bind(address).map_err(|e| format!("cannot listen on {address}: {e}"))?;
    let address = listener.local_addr().unwrap_or(address);
    session.note(format!("metrics are at http://{address}/metrics"));
    for reader in listener.incoming() {
        match reader {
            // A reader that went away is no reason to end.
            Ok(mut reader) => drop(serve(session, &mut reader)),
            // No descriptors, for example: it may pass.
            Err(_) => std::thread::sleep(PATIENCE),
        }
    }
    Ok(())
}

fn serve(session: &mut Session, reader: &mut TcpStream) -> std::io::Result<()> {
    reader.set_write_timeout(Some(PATIENCE))?;
    let request = request(reader)?;
    let page = |session: &mut Session| match metrics::page(session) {
        Ok(page) => ("200 OK", page),
        Err(failure) => ("503 Service Unavailable", format!("{}\n", reason(&failure))),
    };
    let (status, text) = match wanted(&request) {
        Some("/metrics" | "/") => page(session),
        Some(_) => ("404 Not Found", "the metrics are at /metrics\n".into()),
        None => ("400 Bad Request", "GET /metrics is understood\n".into()),
    };
    write!(
        reader,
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

/// The request up to its empty line.
fn request(reader: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let end = Instant::now() + PATIENCE;
    let mut request = Vec::new();
    let mut part = [0; 1024];
    while request.len() < LONGEST && !request.windows(4).any(|w| w == b"\r\n\r\n") {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(std::io::ErrorKind::TimedOut.into());
        }
        reader.set_read_timeout(Some(left))?;
        match reader.read(&mut part)? {
            0 => break,
            n => request.extend_from_slice(&part[..n]),
        }
    }
    Ok(request)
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
        let access = Box::new(crm_tools::access::FileAccess::new(file.path().into()));
        let agents = Box::new(crm_language::agents::Installed::new(&[]));
        let mut session = Session::new(access, agents, crate::session::Options::default());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let place = listener.local_addr().unwrap();
        let mut ask = |request: &str| {
            let mut client = TcpStream::connect(place).unwrap();
            client.write_all(request.as_bytes()).unwrap();
            serve(&mut session, &mut listener.accept().unwrap().0).unwrap();
            let mut answer = String::new();
            client.read_to_string(&mut answer).unwrap();
            answer
        };
        let answer = ask("GET /metrics HTTP/1.1\r\n\r\n");
        assert!(
            answer.starts_with("HTTP/1.1 503 ") && answer.contains("running cluster"),
            "{answer}"
        );
        assert!(ask("GET /other HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404 "));
        assert!(ask("nonsense\r\n\r\n").starts_with("HTTP/1.1 400 "));
    }
}
