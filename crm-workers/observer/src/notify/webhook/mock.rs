//! An HTTP server on the loopback interface, for the tests.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;
use ureq::http::Uri;

#[derive(Clone, Debug)]
pub struct Request {
    /// The path and the query.
    pub target: String,
    pub bytes: usize,
    pub document: Value,
}

pub struct Mock {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

/// Further headers may follow the status.
pub fn answer(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}")
}

impl Mock {
    pub fn start(respond: impl Fn(&Request) -> String + Send + 'static) -> Mock {
        Mock::with_tls(None, respond)
    }

    pub fn with_tls(
        tls: Option<Arc<ServerConfig>>,
        respond: impl Fn(&Request) -> String + Send + 'static,
    ) -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Mock { address: listener.local_addr().unwrap(), requests: Arc::default() };

        let requests = Arc::clone(&mock.requests);
        std::thread::spawn(move || {
            let record = |request: Request| {
                let response = respond(&request);
                requests.lock().unwrap().push(request);
                response
            };
            for socket in listener.incoming().flatten() {
                // A client may reject the certificate, or stop reading.
                let _ = match tls.clone().map(|config| ServerConnection::new(config).unwrap()) {
                    Some(connection) => serve(StreamOwned::new(connection, socket), record),
                    None => serve(socket, record),
                };
            }
        });
        mock
    }

    pub fn url(&self, target: &str) -> Uri {
        format!("http://{}{target}", self.address).parse().unwrap()
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

fn serve(stream: impl Read + Write, respond: impl Fn(Request) -> String) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    reader.read_exact(&mut body)?;

    let response = respond(Request {
        target: head.split(' ').nth(1).unwrap().into(),
        bytes: body.len(),
        document: serde_json::from_slice(&body).unwrap(),
    });
    reader.get_mut().write_all(response.as_bytes())?;
    reader.get_mut().flush()
}
