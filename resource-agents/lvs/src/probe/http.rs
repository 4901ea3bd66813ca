//! Pages by HTTP and HTTPS.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use md5::{Digest as _, Md5};
use regex::bytes::Regex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::{Outcome, broken, tls};

/// Bytes of an answer that are looked at.
const LIMIT: usize = 1 << 20;
/// Bytes of its header.
const HEADER: usize = 64 << 10;

/// A page and what must be in it.
#[derive(Clone, Debug)]
pub struct Http {
    /// Ask by HTTPS.
    pub tls: bool,
    /// Ask for the header only.
    pub head: bool,
    /// The path, or a whole URL of a proxy.
    pub path: String,
    /// The name that the server is asked for; without one its address.
    pub host: Option<String>,
    /// Status codes that are well.
    pub status: RangeInclusive<u16>,
    /// What the page must hold.
    pub text: Option<Regex>,
    /// The MD5 digest that the page must have.
    pub digest: Option<[u8; 16]>,
}

impl Default for Http {
    fn default() -> Self {
        Self {
            tls: false,
            head: false,
            path: "/".to_owned(),
            host: None,
            status: 200..=299,
            text: None,
            digest: None,
        }
    }
}

impl Http {
    /// Asks for the page.
    pub async fn ask(&self, at: SocketAddr) -> Outcome {
        if self.tls {
            self.talk(tls::connect(at, self.host.as_deref()).await?, at).await
        } else {
            self.talk(super::connect(at).await?, at).await
        }
    }

    async fn talk(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        at: SocketAddr,
    ) -> Outcome {
        stream.write_all(self.request(at).as_bytes()).await.map_err(broken)?;
        let mut answer = Vec::new();
        let head = loop {
            if let Some(head) = Head::read(&answer)? {
                break head;
            }
            if answer.len() > HEADER {
                return Err("the header of the answer has no end".to_owned());
            }
            if stream.read_buf(&mut answer).await.map_err(broken)? == 0 {
                return Err("the connection was closed before an answer came".to_owned());
            }
        };
        if !self.status.contains(&head.status) {
            return Err(format!("the status is {}", head.line));
        }
        if self.text.is_none() && self.digest.is_none() {
            return Ok(());
        }
        while answer.len() < LIMIT && head.length.is_none_or(|end| answer.len() < end) {
            match stream.read_buf(&mut answer).await {
                Ok(0) => break,
                Ok(_) => {}
                // Many servers end TLS without saying so; what came before counts.
                Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(broken(error)),
            }
        }
        self.judge(&head, &answer[head.end..])
    }

    fn request(&self, at: SocketAddr) -> String {
        let method = if self.head { "HEAD" } else { "GET" };
        let host = self.host.clone().unwrap_or_else(|| at.to_string());
        format!(
            "{method} {} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: crm\r\nAccept: */*\r\n\
             Connection: close\r\n\r\n",
            self.path
        )
    }

    fn judge(&self, head: &Head, body: &[u8]) -> Outcome {
        let body = if head.chunked { unchunk(body) } else { body.to_vec() };
        if let Some(text) = self.text.as_ref().filter(|text| !text.is_match(&body)) {
            let mut why = format!("\"{text}\" is not in the page");
            if let Some(place) = &head.location {
                why += &format!(", which redirects to {place}: request that page instead");
            }
            return Err(why);
        }
        match self.digest {
            Some(digest) if Md5::digest(&body)[..] != digest => {
                Err("the page has another digest".to_owned())
            }
            _ => Ok(()),
        }
    }
}

/// What the header of an answer says.
struct Head {
    status: u16,
    /// Status and its words, for people.
    line: String,
    chunked: bool,
    location: Option<String>,
    /// Where the page begins.
    end: usize,
    /// Where it ends, if that is said.
    length: Option<usize>,
}

impl Head {
    /// Reads it once it is there as a whole.
    fn read(bytes: &[u8]) -> Result<Option<Self>, String> {
        let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") else {
            let alien = bytes.len() >= 5 && !bytes.starts_with(b"HTTP/");
            return if alien { Err("the answer is not HTTP".to_owned()) } else { Ok(None) };
        };
        let text = String::from_utf8_lossy(&bytes[..end]);
        let mut lines = text.lines();
        let first = lines.next().unwrap_or_default();
        let line = first.split_once(' ').filter(|(version, _)| version.starts_with("HTTP/"));
        let line = line.map(|(_, line)| line.trim().to_owned()).unwrap_or_default();
        let status = line.get(..3).and_then(|code| code.parse().ok());
        let status = status.ok_or_else(|| "the answer is not HTTP".to_owned())?;
        let end = end + 4;
        let mut head = Self { status, line, chunked: false, location: None, end, length: None };
        for (name, value) in lines.filter_map(|line| line.split_once(':')) {
            let value = value.trim();
            match name.to_ascii_lowercase().as_str() {
                "transfer-encoding" => head.chunked = value.eq_ignore_ascii_case("chunked"),
                "location" => head.location = Some(value.to_owned()),
                "content-length" => {
                    head.length = value.parse().ok().and_then(|length| end.checked_add(length));
                }
                _ => {}
            }
        }
        Ok(Some(head))
    }
}

/// The page without the lengths between its chunks; as far as it makes sense.
fn unchunk(mut rest: &[u8]) -> Vec<u8> {
    let mut page = Vec::new();
    while let Some(end) = rest.windows(2).position(|two| two == b"\r\n") {
        let line = String::from_utf8_lossy(&rest[..end]);
        let length = line.split(';').next().unwrap_or_default().trim();
        let Ok(length @ 1..) = usize::from_str_radix(length, 16) else { break };
        rest = &rest[end + 2..];
        let chunk = &rest[..length.min(rest.len())];
        page.extend_from_slice(chunk);
        rest = rest.get(chunk.len() + 2..).unwrap_or_default();
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    fn wanted(text: &str) -> Http {
        Http { text: Some(Regex::new(text).unwrap()), ..Http::default() }
    }

    #[tokio::test]
    async fn status_and_text_decide() {
        const PAGE: &str = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nall is ok";
        let ask = async |page: &Http, answer| page.ask(mock::answer(answer).await).await;
        assert_eq!(ask(&Http::default(), PAGE).await, Ok(()));
        assert_eq!(ask(&wanted("is +ok$"), PAGE).await, Ok(()));
        let missing = ask(&wanted("healthy"), PAGE).await.unwrap_err();
        assert_eq!(missing, "\"healthy\" is not in the page");
        let down = "HTTP/1.1 503 Service Unavailable\r\n\r\n";
        let status = ask(&Http::default(), down).await.unwrap_err();
        assert_eq!(status, "the status is 503 Service Unavailable");
        let moved = "HTTP/1.1 302 Found\r\nLocation: /login\r\n\r\n";
        let anywhere = Http { status: 200..=399, ..wanted("healthy") };
        assert!(ask(&anywhere, moved).await.unwrap_err().contains("redirects to /login"));
        for nonsense in ["SSH-2.0-OpenSSH\r\n", "HTTP/1.1 huh\r\n\r\n", ""] {
            assert!(ask(&Http::default(), nonsense).await.is_err(), "{nonsense}");
        }
    }

    #[tokio::test]
    async fn pages_in_chunks_are_put_together() {
        let page = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                    4\r\nall \r\n5;x=y\r\nis ok\r\n0\r\n\r\n";
        assert_eq!(wanted("^all is ok$").ask(mock::answer(page).await).await, Ok(()));
        let digest = Some(Md5::digest(b"all is ok").into());
        let exact = Http { digest, ..Http::default() };
        assert_eq!(exact.ask(mock::answer(page).await).await, Ok(()));
        assert_eq!(unchunk(b"ffffffffffffffff\r\nabc"), b"abc");
    }

    #[tokio::test]
    async fn the_server_is_asked_for_the_name() {
        let at = mock::tcp(|mut stream| async move {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                stream.read_buf(&mut request).await.unwrap();
            }
            let request = String::from_utf8(request).unwrap();
            assert!(request.starts_with("HEAD /alive HTTP/1.1\r\nHost: shop.example\r\n"));
            stream.write_all(b"HTTP/1.1 204 None\r\n\r\n").await.unwrap();
        });
        let host = Some("shop.example".to_owned());
        let page = Http { head: true, path: "/alive".into(), host, ..Http::default() };
        assert_eq!(page.ask(at.await).await, Ok(()));
    }
}
