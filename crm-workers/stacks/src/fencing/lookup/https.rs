//! JSON requests through curl, which trusts the same certificates as the agents do.
//!
//! All options go to its standard input, so that no password or ticket is on a command line.

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use crm_language::message::Message;
use serde_json::Value;

use super::{Error, Query, Result};

const TIMEOUT_S: &str = "30";
const MAX_REPLY: &str = "16M";
/// The exit status of curl for a certificate that it cannot verify.
const UNTRUSTED: i32 = 60;

/// The options that all requests of a session share.
pub(super) struct Client<'a> {
    query: &'a Query<'a>,
    options: String,
}

impl<'a> Client<'a> {
    pub fn new(query: &'a Query<'a>) -> Client<'a> {
        let mut options = String::from("silent\nshow-error\ngloboff\n");
        if query.values.is_insecure {
            options += "insecure\n";
        }
        // The daemon, which runs the agents, does not have the proxy of this shell.
        options += &option("noproxy", "*");
        options += &option("max-time", TIMEOUT_S);
        options += &option("max-filesize", MAX_REPLY);
        options += &option("write-out", "\n%{http_code}");
        options += &option("header", "Accept: application/json");
        Client { query, options }
    }

    /// Adds basic authentication.
    pub fn with_password(mut self) -> Client<'a> {
        let credentials = format!("{}:{}", self.query.values.user, self.query.password);
        self.options += &option("user", &credentials);
        self
    }

    pub fn add_header(&mut self, name: &str, value: &str) {
        self.options += &option("header", &format!("{name}: {value}"));
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, "")
    }

    /// `form` is the body of a POST.
    pub fn send(&self, method: &str, path: &str, form: &str) -> Result<Value> {
        // A path may come from a reply, and must not change the host.
        if !path.starts_with('/') {
            return Err(self.not_understood(path));
        }
        let mut options = self.options.clone();
        options += &option("url", &format!("https://{}{path}", self.query.endpoint));
        options += &option("request", method);
        if method == "POST" {
            options += &option("data-raw", form);
        }

        let output = curl(&options).map_err(|error| format!("curl: {error}"))?;
        if output.status.code() == Some(UNTRUSTED) {
            let help = "install its CA on every node and use the name in the certificate, or add insecure=true";
            return Err(Error::Other(Message::error("its certificate is not trusted").help(help)));
        }
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            let text = format!("it does not answer: {}", reason.lines().next().unwrap_or_default());
            return Err(Error::Other(Message::error(text).help("check the address and the port")));
        }

        let reply = String::from_utf8_lossy(&output.stdout);
        match reply.rsplit_once('\n').unwrap_or_default() {
            (body, "200") => serde_json::from_str(body).map_err(|_| self.not_understood(path)),
            (_, "401") => {
                let text = format!("it refuses the login of {}", self.query.values.user);
                Err(Error::Login(Message::error(text).help("check the user and the password")))
            }
            (_, status) => {
                let text = format!("it answers {method} {path:?} with the HTTP status {status}");
                let help = "check the platform and the user's privileges, or name the machine with machine=NODE=NAME";
                Err(Error::Other(Message::error(text).help(help)))
            }
        }
    }

    fn not_understood(&self, path: &str) -> Error {
        format!("it does not answer like {} (at {path:?})", self.query.values.platform.name).into()
    }
}

fn curl(options: &str) -> std::io::Result<Output> {
    let mut command = Command::new("curl");
    command.args(["--disable", "--config", "-"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let mut child = command.spawn()?;
    if let Some(mut input) = child.stdin.take() {
        // The exit status tells why curl has not read it.
        let _ = input.write_all(options.as_bytes());
    }
    child.wait_with_output()
}

/// A line of curl's configuration.
fn option(name: &str, value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('"', "\\\"");
    format!("{name} = \"{}\"\n", value.replace('\n', "\\n").replace('\r', "\\r"))
}

/// Percent-encodes a part of a URL or a form.
pub(super) fn encode(text: &str) -> String {
    let encode_byte = |byte: u8| match byte {
        b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'-' | b'_' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode_byte).collect()
}
