//! Pages by HTTP and HTTPS.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use md5::{Digest as _, Md5};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::tls::{self, Stream};
use super::{Outcome, Pattern, Route, broken};
use crate::config::names::split_port;

/// The limit for a response, in bytes.
const LIMIT: usize = 4 << 20;
/// The limit for its headers.
const HEADER: usize = 64 << 10;
/// The limit for redirects in a row, as in ldirectord.
const REDIRECTS: usize = 7;

/// A request, and the response that it must get.
#[derive(Clone, Debug)]
pub struct Http {
    /// Use HTTPS.
    pub tls: bool,
    /// Send HEAD instead of GET.
    pub head: bool,
    /// Send HTTP/1.0 instead of HTTP/1.1.
    pub version_1_0: bool,
    /// The path, or a whole URL for a proxy.
    pub path: String,
    /// The Host header; by default the address of the server.
    pub host: Option<String>,
    /// The status codes that pass.
    pub status: Vec<RangeInclusive<u16>>,
    /// The pattern that the body must match.
    pub text: Option<Pattern>,
    /// The body must not match it instead.
    pub negated: bool,
    /// As in keepalived, the pattern is also applied to the response with its header.
    pub with_header: bool,
    /// Where a match may begin: in the body, or with `with_header` in the whole response.
    pub offsets: RangeInclusive<usize>,
    /// Look for the pattern in the target of a redirect, if that is on the same server.
    pub follow: bool,
    /// The MD5 digest that the body must have.
    pub digest: Option<[u8; 16]>,
}

impl Default for Http {
    fn default() -> Self {
        Self {
            tls: false,
            head: false,
            version_1_0: false,
            path: "/".to_owned(),
            host: None,
            status: vec![200..=299],
            text: None,
            negated: false,
            with_header: false,
            offsets: 0..=usize::MAX,
            follow: false,
            digest: None,
        }
    }
}

/// The parts of an absolute URL.
#[derive(Debug, PartialEq, Eq)]
pub struct Url<'a> {
    /// The scheme is https.
    pub tls: bool,
    /// The host as written.
    pub host: &'a str,
    /// The port, or that of the scheme.
    pub port: u16,
    /// What follows the first slash.
    pub path: &'a str,
}

impl<'a> Url<'a> {
    /// Splits an `http` or `https` URL.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (tls, rest) = match text.split_once("://")? {
            ("http", rest) => (false, rest),
            ("https", rest) => (true, rest),
            _ => return None,
        };
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = split_port(authority);
        let port = port.map_or(Some(if tls { 443 } else { 80 }), |port| port.parse().ok())?;
        Some(Self { tls, host, port, path })
    }
}

/// A URL as a client sends it: without its fragment, and with the bytes outside of ASCII percent-encoded.
pub fn request_target(url: &str) -> String {
    let bytes = url.bytes().take_while(|byte| *byte != b'#');
    let encoded = |byte: u8| match byte.is_ascii() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    bytes.map(encoded).collect()
}

impl Http {
    /// Requests the page and judges the response.
    pub async fn ask(&self, route: &Route) -> Outcome {
        let mut redirected: Option<(Self, Route)> = None;
        for _ in 0..=REDIRECTS {
            let (page, route) = redirected.as_ref().map_or((self, route), |(p, r)| (p, r));
            let (head, body) = page.fetch(route).await?;
            let outcome = page.judge(&head, &body);
            let location = head.location.filter(|_| self.follow && head.status / 100 == 3);
            match location.and_then(|location| page.redirect(&location, route)) {
                Some(next) if outcome.is_err() => redirected = Some(next),
                _ => return outcome,
            }
        }
        Err(format!("more than {REDIRECTS} redirects"))
    }

    /// The request for the target of a redirect, unless that is on another host.
    fn redirect(&self, location: &str, route: &Route) -> Option<(Self, Route)> {
        let (mut page, mut route) = (self.clone(), route.clone());
        let location = location.split('#').next()?;
        if let Some(url) = Url::parse(location) {
            let is_named = self.host.as_deref().is_some_and(|host| split_port(host).0 == url.host);
            if !is_named && url.host.trim_matches(['[', ']']).parse() != Ok(route.to.ip()) {
                return None;
            }
            // A URL with the name of the service has its port, too, not that of this server.
            if !is_named || url.tls != self.tls {
                route.to.set_port(url.port);
            }
            (page.tls, page.path) = (url.tls, format!("/{}", url.path));
        } else if location.starts_with("//") || location.contains("://") {
            return None;
        } else if location.starts_with('/') {
            page.path = location.to_owned();
        } else {
            let (directory, _) = self.path.split('?').next()?.rsplit_once('/')?;
            page.path = format!("{directory}/{location}");
        }
        Some((page, route))
    }

    /// The header of the final response, and its body if that is needed.
    async fn fetch(&self, route: &Route) -> Result<(Head, Vec<u8>), String> {
        let mut stream: Stream = match self.tls {
            true => tls::connect(route, self.host.as_deref()).await?,
            false => Box::new(route.tcp().await?),
        };
        stream.write_all(self.request(route.to).as_bytes()).await.map_err(broken)?;
        let mut answer = Vec::new();
        let head = loop {
            match Head::read(&answer)? {
                // An interim response such as "103 Early Hints" precedes the real one.
                Some(head) if head.status / 100 == 1 && !self.accepts(head.status) => {
                    answer.drain(..head.end);
                    continue;
                }
                Some(head) => break head,
                None if answer.len() > HEADER => {
                    return Err("the response header is too long".to_owned());
                }
                None => {}
            }
            if stream.read_buf(&mut answer).await.map_err(broken)? == 0 {
                return Err("the connection was closed before an answer came".to_owned());
            }
        };
        if !self.accepts(head.status) {
            return Err(format!("the status is {}", head.line));
        }
        if self.head || (self.text.is_none() && self.digest.is_none()) {
            return Ok((head, Vec::new()));
        }
        let is_complete = |answer: &[u8]| match head.chunked {
            true => answer.ends_with(b"\r\n0\r\n\r\n"),
            false => head.length.is_some_and(|end| answer.len() >= end),
        };
        let mut head = head.clone();
        while !is_complete(&answer) && !head.truncated {
            match stream.read_buf(&mut answer).await {
                Ok(0) => break,
                Ok(_) => head.truncated = answer.len() > LIMIT,
                // Many servers close TLS without an alert; what came before counts.
                Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(broken(error)),
            }
        }
        let body = answer.split_off(head.end);
        let body = if head.chunked { unchunk(&body) } else { body };
        Ok((head, body))
    }

    fn accepts(&self, status: u16) -> bool {
        self.status.iter().any(|range| range.contains(&status))
    }

    fn request(&self, at: SocketAddr) -> String {
        let method = if self.head { "HEAD" } else { "GET" };
        let host = self.host.clone().unwrap_or_else(|| at.to_string());
        format!(
            "{method} {} HTTP/1.{}\r\nHost: {host}\r\nUser-Agent: crm\r\nAccept: */*\r\n\
             Connection: close\r\n\r\n",
            self.path.replace(' ', "%20"),
            u8::from(!self.version_1_0),
        )
    }

    fn judge(&self, head: &Head, body: &[u8]) -> Outcome {
        let too_large = || Err(format!("the page is larger than {} MiB", LIMIT >> 20));
        if let Some(text) = &self.text {
            let is_in = |subject: &[u8]| {
                let start = text.find_from(subject, *self.offsets.start());
                start.is_some_and(|start| self.offsets.contains(&start))
            };
            let anywhere = self.offsets == (0..=usize::MAX);
            let found = match self.with_header {
                true => is_in(&[&head.bytes, body].concat()) || (anywhere && is_in(body)),
                false => is_in(body),
            };
            if found && self.negated {
                return Err(format!("\"{text}\" is in the page"));
            }
            if !found && head.truncated && *self.offsets.end() >= body.len() {
                return too_large();
            }
            if !found && !self.negated {
                let mut why = format!("\"{text}\" is not in the page");
                if let Some(place) = &head.location {
                    why += &format!(", which redirects to {place}: request that page instead");
                }
                return Err(why);
            }
        }
        match self.digest {
            Some(_) if head.truncated => too_large(),
            Some(digest) if Md5::digest(body)[..] != digest => {
                Err("the page has another digest".to_owned())
            }
            _ => Ok(()),
        }
    }
}

/// What the header of an answer says.
#[derive(Clone)]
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
    /// The header as it was received.
    bytes: Vec<u8>,
    /// The body was cut off at the limit.
    truncated: bool,
}

impl Head {
    /// Reads it once it is there as a whole.
    fn read(bytes: &[u8]) -> Result<Option<Self>, String> {
        // Hand-written responders often end their lines with a bare line feed.
        let ends =
            |end: &usize| bytes[..*end].ends_with(b"\n\r\n") || bytes[..*end].ends_with(b"\n\n");
        let Some(end) = (2..=bytes.len()).find(ends) else {
            let alien = bytes.len() >= 5 && !bytes.starts_with(b"HTTP/");
            return if alien { Err("the answer is not HTTP".to_owned()) } else { Ok(None) };
        };
        let text = String::from_utf8_lossy(&bytes[..end]);
        let mut lines = text.lines();
        let first = lines.next().unwrap_or_default();
        let line = first.split_once(' ').filter(|(version, _)| version.starts_with("HTTP/"));
        let line = line.map(|(_, line)| line.trim().to_owned()).unwrap_or_default();
        let code = line.split_ascii_whitespace().next().filter(|code| code.len() == 3);
        let status = code.and_then(|code| code.parse().ok()).filter(|code| *code >= 100);
        let status = status.ok_or_else(|| "the answer is not HTTP".to_owned())?;
        let mut head = Self {
            status,
            line,
            chunked: false,
            location: None,
            end,
            length: None,
            bytes: bytes[..end].to_vec(),
            truncated: false,
        };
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
        Http { text: Some(Pattern::new(text).unwrap()), ..Http::default() }
    }

    #[tokio::test]
    async fn status_and_text_decide() {
        const PAGE: &str = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nall is ok";
        let ask = async |page: &Http, answer| page.ask(&mock::answer(answer).await).await;
        assert_eq!(ask(&Http::default(), PAGE).await, Ok(()));
        assert_eq!(ask(&wanted("is +ok$"), PAGE).await, Ok(()));
        let missing = ask(&wanted("healthy"), PAGE).await.unwrap_err();
        assert_eq!(missing, "\"healthy\" is not in the page");
        let down = "HTTP/1.1 503 Service Unavailable\r\n\r\n";
        let status = ask(&Http::default(), down).await.unwrap_err();
        assert_eq!(status, "the status is 503 Service Unavailable");
        let moved = "HTTP/1.1 302 Found\r\nLocation: /login\r\n\r\n";
        let anywhere = Http { status: vec![200..=399], ..wanted("healthy") };
        assert!(ask(&anywhere, moved).await.unwrap_err().contains("redirects to /login"));
        for nonsense in
            ["SSH-2.0-OpenSSH\r\n", "HTTP/1.1 huh\r\n\r\n", "HTTP/1.1 2000 OK\r\n\r\n", ""]
        {
            assert!(ask(&Http::default(), nonsense).await.is_err(), "{nonsense}");
        }
    }

    #[tokio::test]
    async fn interim_responses_bare_line_feeds_and_negation() {
        let ask = async |page: &Http, answer| page.ask(&mock::answer(answer).await).await;
        let hints = "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\n\nOK\n";
        assert_eq!(ask(&wanted("^OK$"), hints).await, Ok(()));
        let page = "HTTP/1.1 200 OK\r\n\r\nin MAINTENANCE";
        let negated = Http { negated: true, ..wanted("MAINTENANCE") };
        assert_eq!(ask(&negated, page).await.unwrap_err(), "\"MAINTENANCE\" is in the page");
        assert_eq!(ask(&Http { offsets: 4..=99, ..negated.clone() }, page).await, Ok(()));
        assert_eq!(ask(&Http { offsets: 0..=2, ..negated }, page).await, Ok(()));
    }

    #[test]
    fn a_request_has_no_fragment_and_only_ascii() {
        let page = Http { path: request_target("/a b/é?%41#end"), ..Http::default() };
        let request = page.request(([127, 0, 0, 1], 80).into());
        assert!(request.starts_with("GET /a%20b/%C3%A9?%41 HTTP"), "{request}");
    }

    #[test]
    fn redirects_stay_on_the_server() {
        let page = Http { path: "/a/b?c/d".into(), host: Some("shop".into()), ..Http::default() };
        let route = Route::from("10.0.0.1:8080".parse::<SocketAddr>().unwrap());
        let target = |location| {
            page.redirect(location, &route)
                .map(|(page, route)| format!("{}{}", route.to, page.path))
        };
        assert_eq!(target("x").unwrap(), "10.0.0.1:8080/a/x");
        assert_eq!(target("http://shop/x").unwrap(), "10.0.0.1:8080/x");
        assert_eq!(target("https://10.0.0.1").unwrap(), "10.0.0.1:443/");
        assert_eq!([target("http://other/x"), target("//other/x")], [None, None]);
    }

    #[tokio::test]
    async fn pages_in_chunks_are_put_together() {
        let page = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                    4\r\nall \r\n5;x=y\r\nis ok\r\n0\r\n\r\n";
        assert_eq!(wanted("^all is ok$").ask(&mock::answer(page).await).await, Ok(()));
        let digest = Some(Md5::digest(b"all is ok").into());
        let exact = Http { digest, ..Http::default() };
        assert_eq!(exact.ask(&mock::answer(page).await).await, Ok(()));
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
        assert_eq!(page.ask(&at.await).await, Ok(()));
    }
}
