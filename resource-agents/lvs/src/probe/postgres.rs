//! PostgreSQL: whether the server takes connections, and what it says to a query.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{hmac, pbkdf2};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::tls::{self, Stream};
use super::{Outcome, Route, Sql, broken};

/// Bytes of one message.
const LIMIT: usize = 1 << 20;
/// Rounds of a password's digest that a server may ask for.
const ROUNDS: u32 = 1_000_000;
/// It starts, stops or recovers.
const NOT_NOW: &str = "57P03";
/// `pg_hba.conf` has no line for the connection, or rejects it.
const NOT_AUTHORIZED: &str = "28000";
/// The message that asks the server for TLS.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// Why a session failed.
struct Failure {
    why: String,
    /// It might succeed with the other kind of connection.
    not_authorized: bool,
}

impl<T: Into<String>> From<T> for Failure {
    fn from(why: T) -> Self {
        Self { why: why.into(), not_authorized: false }
    }
}

/// Logs in, and runs the query if there is one. Like libpq with `sslmode=prefer`, it tries TLS first.
/// Without a user it is enough that the server accepts connections, as for `pg_isready`.
pub async fn ask(query: &Sql, route: &Route) -> Outcome {
    let mut stream = route.tcp().await?;
    let plain = |stream: TcpStream| session(Box::new(stream), query);
    if query.user.is_none() {
        return plain(stream).await.map_err(|failure| failure.why);
    }
    stream.write_all(&SSL_REQUEST).await.map_err(broken)?;
    let mut first = None;
    match stream.read_u8().await.map_err(broken)? {
        b'N' => return plain(stream).await.map_err(|failure| failure.why),
        b'S' => {
            if let Ok(secure) = tls::start(stream, route.to.ip(), None).await {
                match session(secure, query).await {
                    Err(failure) if failure.not_authorized => first = Some(failure),
                    other => return other.map_err(|failure| failure.why),
                }
            }
        }
        _ => {}
    }
    plain(route.tcp().await?).await.map_err(|second| match first {
        Some(first) if second.not_authorized => first.why,
        _ => second.why,
    })
}

async fn session(mut stream: Stream, query: &Sql) -> Result<(), Failure> {
    let user = query.user.as_deref().unwrap_or("crm-check");
    let database = if query.database.is_empty() { user } else { &query.database };
    let words = ["user", user, "database", database, "application_name", "crm"];
    let words: Vec<u8> = words.iter().flat_map(|word| [word.as_bytes(), &[0]].concat()).collect();
    let length = u32::try_from(words.len() + 9).map_err(broken)?;
    // Protocol 3.0.
    let start = [&length.to_be_bytes()[..], &[0, 3, 0, 0], &words, &[0]].concat();
    stream.write_all(&start).await.map_err(broken)?;
    if query.user.is_none() {
        return match read(&mut stream).await? {
            (b'R', _) => Ok(()),
            (b'E', error) if field(&error, b'C') != NOT_NOW => Ok(()),
            (_, other) => Err(refusal(&other).into()),
        };
    }
    log_in(&mut stream, user, &query.password).await?;
    let outcome = match &query.query {
        Some(text) => run(&mut stream, text).await,
        None => Ok(()),
    };
    // Otherwise the server logs a lost connection. The verdict does not depend on it.
    let _ = write(&mut stream, b'X', &[]).await;
    let _ = stream.shutdown().await;
    Ok(outcome?)
}

async fn run(stream: &mut Stream, text: &str) -> Outcome {
    write(stream, b'Q', &[text.as_bytes(), &[0]].concat()).await?;
    let mut outcome = Err(format!("\"{text}\" gives no row"));
    loop {
        match read(stream).await? {
            (b'E', error) if field(&error, b'V') != "ERROR" => return Err(refusal(&error)),
            (b'E', error) => outcome = Err(refusal(&error)),
            (b'D', _) => outcome = Ok(()),
            (b'Z', _) => return outcome,
            _ => {}
        }
    }
}

/// Until the server is ready for a query.
async fn log_in(stream: &mut Stream, user: &str, password: &str) -> Result<(), Failure> {
    let mut scram = None;
    loop {
        let (kind, message) = read(stream).await?;
        match kind {
            b'E' => {
                let not_authorized = field(&message, b'C') == NOT_AUTHORIZED;
                return Err(Failure { why: refusal(&message), not_authorized });
            }
            b'Z' => return Ok(()),
            b'R' => {}
            _ => continue,
        }
        let (way, rest) = message.split_at_checked(4).ok_or("the answer is cut off")?;
        match way[3] {
            0 => {}
            3 => write(stream, b'p', &[password.as_bytes(), &[0]].concat()).await?,
            5 => write(stream, b'p', digested(user, password, rest).as_bytes()).await?,
            10 => {
                let first = Scram::new()?;
                write(stream, b'p', &first.hello()?).await?;
                scram = Some(first);
            }
            11 => {
                let scram = scram.as_ref().ok_or("the server has skipped a step of the login")?;
                let answer = scram.answer(password, &String::from_utf8_lossy(rest))?;
                write(stream, b'p', answer.as_bytes()).await?;
            }
            // The server's own proof: whoever it is, it is asked nothing secret.
            12 => {}
            way => {
                return Err(format!(
                    "the server requests authentication method {way}, which is not supported"
                )
                .into());
            }
        }
    }
}

/// The older way: digests in hexadecimal digits, and a zero.
fn digested(user: &str, password: &str, salt: &[u8]) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let inner = hex(&Md5::digest([password.as_bytes(), user.as_bytes()].concat()));
    format!("md5{}\0", hex(&Md5::digest([inner.as_bytes(), salt].concat())))
}

/// The newer way (SCRAM-SHA-256, RFC 7677).
struct Scram {
    /// Empty: PostgreSQL goes by the name in the first message.
    user: &'static str,
    nonce: String,
}

impl Scram {
    fn new() -> Result<Self, String> {
        let mut random = [0; 18];
        SystemRandom::new().fill(&mut random).map_err(|_| "no random numbers".to_owned())?;
        Ok(Self { user: "", nonce: STANDARD.encode(random) })
    }

    fn bare(&self) -> String {
        format!("n={},r={}", self.user, self.nonce)
    }

    fn hello(&self) -> Result<Vec<u8>, String> {
        let text = format!("n,,{}", self.bare());
        let length = u32::try_from(text.len()).map_err(broken)?;
        Ok([b"SCRAM-SHA-256\0", &length.to_be_bytes()[..], text.as_bytes()].concat())
    }

    fn answer(&self, password: &str, challenge: &str) -> Result<String, String> {
        let part = |name: &str| challenge.split(',').find_map(|part| part.strip_prefix(name));
        let wrong = || "the server's challenge is malformed".to_owned();
        let nonce = part("r=").filter(|nonce| nonce.starts_with(&self.nonce)).ok_or_else(wrong)?;
        let salt = part("s=").and_then(|salt| STANDARD.decode(salt).ok()).ok_or_else(wrong)?;
        let rounds = part("i=").and_then(|rounds| rounds.parse().ok());
        let rounds = rounds.filter(|rounds: &NonZeroU32| rounds.get() <= ROUNDS);
        let rounds = rounds.ok_or_else(wrong)?;
        let mut salted = [0; 32];
        let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(algorithm, rounds, &salt, password.as_bytes(), &mut salted);
        let sign =
            |key: &[u8], text: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text);
        let key = sign(&salted, b"Client Key");
        let without = format!("c=biws,r={nonce}");
        let all = format!("{},{challenge},{without}", self.bare());
        let signature = sign(digest(&SHA256, key.as_ref()).as_ref(), all.as_bytes());
        let proof: Vec<u8> =
            key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
        Ok(format!("{without},p={}", STANDARD.encode(proof)))
    }
}

async fn read(stream: &mut Stream) -> Result<(u8, Vec<u8>), String> {
    let kind = stream.read_u8().await.map_err(broken)?;
    let length = usize::try_from(stream.read_u32().await.map_err(broken)?).map_err(broken)?;
    let length = length.checked_sub(4).filter(|length| *length <= LIMIT);
    let mut message = vec![0; length.ok_or("the answer is not that of PostgreSQL")?];
    stream.read_exact(&mut message).await.map_err(broken)?;
    Ok((kind, message))
}

async fn write(stream: &mut Stream, kind: u8, content: &[u8]) -> Outcome {
    let length = u32::try_from(content.len() + 4).map_err(broken)?;
    let message = [&[kind], &length.to_be_bytes()[..], content].concat();
    stream.write_all(&message).await.map_err(broken)
}

/// A part of an error: a letter, a text, and a zero.
fn field(error: &[u8], letter: u8) -> String {
    let mut parts = error.split(|byte| *byte == 0).filter_map(|part| part.split_first());
    let part = parts.find(|(first, _)| **first == letter);
    part.map(|(_, text)| String::from_utf8_lossy(text).into_owned()).unwrap_or_default()
}

fn refusal(error: &[u8]) -> String {
    format!("it answered: {}", field(error, b'M'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    #[tokio::test]
    async fn a_server_that_starts_does_not_serve() {
        let ask = async |answer| ask(&Sql::default(), &mock::answer(answer).await).await;
        assert_eq!(ask("R\0\0\0\x08\0\0\0\x05").await, Ok(()));
        assert_eq!(ask("E\0\0\0\x0eC28000\0Mx\0").await, Ok(()));
        let starting = ask("E\0\0\0\x12C57P03\0Mwait!\0").await;
        assert_eq!(starting, Err("it answered: wait!".to_owned()));
        assert!(ask("HTTP/1.1 400 Bad Request\r\n\r\n").await.is_err());
    }

    /// The example of RFC 7677, 3.
    #[test]
    fn the_proof_is_that_of_the_standard() {
        let scram = Scram { user: "user", nonce: "rOprNGfwEbeRWgbNEkqO".to_owned() };
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                         s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let answer = scram.answer("pencil", challenge).unwrap();
        assert!(answer.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{answer}");
        for bad in ["", "r=other,s=,i=1", "r=rOprNGfwEbeRWgbNEkqO,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=0"] {
            assert!(scram.answer("pencil", bad).is_err(), "{bad}");
        }
    }
}
