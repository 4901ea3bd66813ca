//! Protocols of lines: SMTP, FTP, IMAP, POP, NNTP, SIP, Redis, and whatever sends a text.

use regex::bytes::Regex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::{Outcome, Pattern, Route, broken, tls};

/// Bytes that may come before the expected answer.
const LIMIT: usize = 64 << 10;

/// How the lines travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// TLS over TCP.
    Tls,
    /// A datagram there, and one back.
    Udp,
}

/// A part of a conversation.
#[derive(Clone, Debug)]
pub enum Step {
    /// We say this.
    Say(Vec<u8>),
    /// We say no more.
    Hush,
    /// An answer like the first has to come; one like the second is a refusal.
    Hear(Regex, Regex),
    /// The answer, or one of its lines, has to match.
    Find(Pattern),
}

/// A conversation.
#[derive(Clone, Debug)]
pub struct Dialogue {
    /// The name of the protocol.
    pub protocol: &'static str,
    /// How it is held.
    pub transport: Transport,
    /// What is said.
    pub steps: Vec<Step>,
}

/// A pattern of this program.
fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a constant expression is right")
}

fn hear(good: &str, bad: &str) -> Step {
    Step::Hear(pattern(good), pattern(bad))
}

fn say(text: &str) -> Step {
    Step::Say(text.as_bytes().to_vec())
}

/// A word that a protocol puts between quotes.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

impl Dialogue {
    fn new(protocol: &'static str, transport: Transport, steps: Vec<Step>) -> Self {
        Self { protocol, transport, steps }
    }

    /// A mail server greets and accepts `hello`, a HELO or EHLO command.
    pub fn smtp(hello: &str) -> Self {
        let refused = "(?m)^[45]\\d\\d ";
        let steps = vec![
            hear("(?m)^220 ", refused),
            say(&format!("{hello}\r\n")),
            hear("(?m)^250 ", refused),
            say("QUIT\r\n"),
        ];
        Self::new("SMTP", Transport::Tcp, steps)
    }

    /// A file server lets a user in.
    pub fn ftp(user: &str, password: &str) -> Self {
        let refused = "(?m)^[45]\\d\\d ";
        let steps = vec![
            hear("(?m)^220 ", refused),
            say(&format!("USER {user}\r\n")),
            hear("(?m)^(331|230) ", refused),
            say(&format!("PASS {password}\r\n")),
            hear("(?m)^(230|202) ", refused),
            say("QUIT\r\n"),
        ];
        Self::new("FTP", Transport::Tcp, steps)
    }

    /// A mailbox server greets and, if a user is named, lets him in.
    pub fn imap(transport: Transport, login: Option<(&str, &str)>) -> Self {
        let mut steps = vec![hear("(?m)^\\* (OK|PREAUTH)", "(?m)^\\* BYE")];
        if let Some((user, password)) = login {
            steps.push(say(&format!("a LOGIN {} {}\r\n", quoted(user), quoted(password))));
            steps.push(hear("(?m)^a OK", "(?m)^a (NO|BAD)"));
        }
        steps.push(say("z LOGOUT\r\n"));
        Self::new("IMAP", transport, steps)
    }

    /// The same for the older protocol.
    pub fn pop(transport: Transport, login: Option<(&str, &str)>) -> Self {
        let heard = || hear("(?m)^\\+OK", "(?m)^-ERR");
        let mut steps = vec![heard()];
        if let Some((user, password)) = login {
            let words = [format!("USER {user}\r\n"), format!("PASS {password}\r\n")];
            steps.extend(words.iter().flat_map(|word| [say(word), heard()]));
        }
        steps.push(say("QUIT\r\n"));
        Self::new("POP3", transport, steps)
    }

    /// A news server greets.
    pub fn nntp() -> Self {
        Self::new("NNTP", Transport::Tcp, vec![hear("^2", "^[^2]"), say("QUIT\r\n")])
    }

    /// Redis answers PING, after AUTH if there is a user (Redis 6 and later) or a password.
    pub fn redis(user: &str, password: &str) -> Self {
        let mut steps = Vec::new();
        if !user.is_empty() || !password.is_empty() {
            let words =
                if user.is_empty() { &["AUTH", password][..] } else { &["AUTH", user, password] };
            // As bulk strings, in which no character is special.
            let bulk: String = words.iter().map(|w| format!("${}\r\n{w}\r\n", w.len())).collect();
            steps.push(say(&format!("*{}\r\n{bulk}", words.len())));
            steps.push(hear("^\\+OK", "^-.*"));
        }
        steps.extend([say("PING\r\n"), hear("^\\+PONG", "^-.*")]);
        Self::new("Redis", Transport::Tcp, steps)
    }

    /// A telephone server says what it can.
    pub fn sip(transport: Transport, user: &str) -> Self {
        let protocol = if transport == Transport::Udp { "UDP" } else { "TCP" };
        let request = format!(
            "OPTIONS sip:{user} SIP/2.0\r\nVia: SIP/2.0/{protocol} localhost;rport;branch=z9hG4bKcrm\r\n\
             Max-Forwards: 70\r\nTo: <sip:{user}>\r\nFrom: <sip:{user}>;tag=crm\r\nCall-ID: crm\r\n\
             CSeq: 1 OPTIONS\r\nContact: <sip:{user}>\r\nAccept: application/sdp\r\n\
             Content-Length: 0\r\n\r\n"
        );
        Self::new("SIP", transport, vec![say(&request), hear("^SIP/2.0 200 ", "^SIP/2.0 [3-6]")])
    }

    /// Any server: sends a text and looks for another in the answer.
    pub fn text(transport: Transport, request: &str, answer: Pattern) -> Self {
        let steps = vec![say(request), Step::Hush, Step::Find(answer)];
        Self::new("text", transport, steps)
    }

    /// Holds the conversation.
    pub async fn ask(&self, route: &Route) -> Outcome {
        match self.transport {
            Transport::Tcp => self.talk(route.tcp().await?).await,
            Transport::Tls => self.talk(tls::connect(route, None).await?).await,
            Transport::Udp => self.exchange(route).await,
        }
    }

    async fn talk(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Outcome {
        let mut heard = Vec::new();
        for (at, step) in self.steps.iter().enumerate() {
            match step {
                // The last word is a farewell: whether it arrives does not matter.
                Step::Say(text) if at + 1 == self.steps.len() => {
                    let _ = stream.write_all(text).await;
                }
                Step::Say(text) => {
                    heard.clear();
                    stream.write_all(text).await.map_err(broken)?;
                }
                Step::Hush => stream.shutdown().await.map_err(broken)?,
                Step::Hear(..) | Step::Find(_) => {
                    while !step.is_satisfied(&heard)? {
                        if heard.len() > LIMIT {
                            return Err(format!("no expected answer in {} KiB", LIMIT >> 10));
                        }
                        if stream.read_buf(&mut heard).await.map_err(broken)? == 0 {
                            return Err(unexpected(&heard));
                        }
                    }
                }
            }
        }
        Ok(())
    }

    async fn exchange(&self, route: &Route) -> Outcome {
        let socket = route.udp()?;
        for step in &self.steps {
            match step {
                Step::Say(text) => {
                    socket.send(text).await.map_err(broken)?;
                }
                Step::Hush => {}
                Step::Hear(..) | Step::Find(_) => {
                    let mut heard = vec![0; LIMIT];
                    let length = socket.recv(&mut heard).await.map_err(broken)?;
                    heard.truncate(length);
                    if !step.is_satisfied(&heard)? {
                        return Err(unexpected(&heard));
                    }
                }
            }
        }
        Ok(())
    }
}

impl Step {
    /// Whether the expected answer is there; a refusal is an error.
    fn is_satisfied(&self, heard: &[u8]) -> Result<bool, String> {
        match self {
            Self::Hear(good, _) if good.is_match(heard) => Ok(true),
            // Only whole lines: a code may be cut off.
            Self::Hear(_, bad) if heard.contains(&b'\n') && bad.is_match(heard) => {
                Err(unexpected(heard))
            }
            Self::Hear(..) => Ok(false),
            Self::Find(pattern) => {
                let mut lines = heard.split_inclusive(|byte| *byte == b'\n');
                Ok(pattern.is_match(heard) || lines.any(|line| pattern.is_match(line)))
            }
            Self::Say(_) | Self::Hush => Ok(true),
        }
    }
}

fn unexpected(heard: &[u8]) -> String {
    let text = String::from_utf8_lossy(heard);
    let line: String = text.lines().last().unwrap_or_default().chars().take(200).collect();
    if line.is_empty() {
        "the connection was closed without an answer".to_owned()
    } else {
        format!("it answered: {line}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    /// A server that says the first text at once, and each other after a line from the client.
    async fn serve(texts: &'static [&'static str]) -> Route {
        mock::tcp(move |mut stream| async move {
            for (at, text) in texts.iter().enumerate() {
                if at > 0 {
                    let mut line = Vec::new();
                    while !line.ends_with(b"\n") && stream.read_buf(&mut line).await.unwrap() > 0 {}
                }
                stream.write_all(text.as_bytes()).await.unwrap();
            }
        })
        .await
    }

    #[tokio::test]
    async fn servers_that_greet_and_let_in_are_well() {
        let login = Some(("user", "pass"));
        for (dialogue, texts) in [
            (Dialogue::smtp("EHLO a"), &["220-a\r\n220 b\r\n", "250-SIZE\r\n250 HELP\r\n"][..]),
            (Dialogue::ftp("a", "b"), &["220 hello\r\n", "331 who\r\n", "230 in\r\n"]),
            (Dialogue::imap(Transport::Tcp, login), &["* OK hi\r\n", "* x\r\na OK in\r\n"]),
            (Dialogue::pop(Transport::Tcp, login), &["+OK\r\n", "+OK\r\n", "+OK\r\n"]),
            (Dialogue::nntp(), &["201 read only\r\n"]),
            (Dialogue::redis("", ""), &["", "+PONG\r\n"]),
            (Dialogue::sip(Transport::Tcp, "a@b"), &["", "SIP/2.0 200 OK\r\n\r\n"]),
        ] {
            assert_eq!(dialogue.ask(&serve(texts).await).await, Ok(()), "{texts:?}");
        }
    }

    #[tokio::test]
    async fn refusals_are_told_in_the_server_s_words() {
        for (dialogue, texts, words) in [
            (Dialogue::smtp("EHLO a"), &["421 too busy\r\n"][..], "it answered: 421 too busy"),
            (Dialogue::redis("", ""), &["", "-LOADING x\r\n"], "it answered: -LOADING x"),
            (Dialogue::nntp(), &[], "the connection was closed without an answer"),
        ] {
            assert_eq!(dialogue.ask(&serve(texts).await).await, Err(words.to_owned()));
        }
    }

    #[tokio::test]
    async fn any_text_by_tcp_and_udp() {
        let answer = || Pattern::new("(?i)^fine$").unwrap();
        let tcp = Dialogue::text(Transport::Tcp, "how are you\n", answer());
        assert_eq!(tcp.ask(&serve(&["", "well,\nfine\nthanks\n"]).await).await, Ok(()));
        let udp = Dialogue::text(Transport::Udp, "how are you", answer());
        let at = mock::udp(|asked| if asked == b"how are you" { b"FINE".into() } else { vec![] });
        assert_eq!(udp.ask(&at.await).await, Ok(()));
        let at = mock::udp(|_| b"ill".into());
        assert_eq!(udp.ask(&at.await).await, Err("it answered: ill".to_owned()));
    }
}
