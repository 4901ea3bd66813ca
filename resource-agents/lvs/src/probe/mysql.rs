//! MySQL and MariaDB: a login and a query.
//!
//! A server blocks a host after `max_connect_errors` abandoned handshakes, and logs every session that
//! ends without `COM_QUIT`. So a check always completes the login, and always says goodbye.

use std::sync::atomic::Ordering;

use ring::digest::{SHA256, digest};
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::tls::{self, Duplex, Stream};
use super::{Outcome, Route, Sql, broken, rsa};

/// The usual port.
pub const PORT: u16 = 3306;
/// The limit for one packet, in bytes.
const LIMIT: usize = 1 << 20;

const OK: u8 = 0;
const ERROR: u8 = 0xff;
const END: u8 = 0xfe;
const MORE: u8 = 1;
const COM_QUIT: u8 = 1;
const COM_QUERY: u8 = 3;
/// Errors with which a working server refuses a user: access denied, unknown plugin, TLS required.
const ACCESS_DENIED: [u16; 6] = [1044, 1045, 1251, 1524, 1698, 3159];

/// Protocol 4.1, secure connection, authentication plugins.
const CAPABILITIES: u32 = 0x0000_0200 | 0x0000_8000 | 0x0008_0000;
const WITH_DATABASE: u32 = 8;
const WITH_TLS: u32 = 0x800;

const NATIVE: &str = "mysql_native_password";
const CACHING_SHA2: &str = "caching_sha2_password";
const SHA256_PASSWORD: &str = "sha256_password";
const NOT_MYSQL: &str = "the answer is not that of MySQL";

/// Logs in, over TLS if the server offers it, and runs the query if there is one. Without a user, a
/// server that denies access to an unknown user passes.
pub async fn ask(query: &Sql, route: &Route) -> Outcome {
    // A server with only obsolete TLS versions would count each attempt as a handshake error.
    let avoid_tls = query.avoid_tls.swap(false, Ordering::Relaxed);
    let (mut plain, greeting) = greeted(route.tcp().await?).await?;
    if greeting.offers_tls && query.user.is_some() && !avoid_tls {
        plain.write(&login_header(query, true)).await?;
        if let Ok(stream) = tls::start(plain.stream, route.to.ip(), None).await {
            let sequence = plain.sequence;
            let secure: Connection<Stream> = Connection { stream, sequence, tls: true };
            return secure.session(query, &greeting).await;
        }
        let (plain, greeting) = greeted(route.tcp().await?).await?;
        return without_tls(plain, query, &greeting).await;
    }
    match avoid_tls {
        true => without_tls(plain, query, &greeting).await,
        false => plain.session(query, &greeting).await,
    }
}

/// TLS stays off for as long as checks pass without it.
async fn without_tls(plain: Connection<TcpStream>, query: &Sql, greeting: &Greeting) -> Outcome {
    let outcome = plain.session(query, greeting).await;
    query.avoid_tls.store(outcome.is_ok(), Ordering::Relaxed);
    outcome
}

/// Completes the handshake of an open connection as an unknown user.
pub async fn log_in_and_leave(stream: TcpStream) -> Outcome {
    let (connection, greeting) = greeted(stream).await?;
    connection.session(&Sql::default(), &greeting).await
}

async fn greeted(stream: TcpStream) -> Result<(Connection<TcpStream>, Greeting), String> {
    let mut connection = Connection { stream, sequence: 0, tls: false };
    let greeting = connection.read().await?;
    if greeting.first() == Some(&ERROR) {
        return Err(refusal(&greeting).1);
    }
    Ok((connection, Greeting::read(&greeting).ok_or(NOT_MYSQL)?))
}

fn is_end(packet: &[u8]) -> bool {
    packet.first() == Some(&END) && packet.len() < 9
}

/// The code and words of an error.
fn refusal(packet: &[u8]) -> (u16, String) {
    let code = packet.get(1..3).map_or(0, |two| u16::from_le_bytes([two[0], two[1]]));
    let words = String::from_utf8_lossy(packet.get(3..).unwrap_or_default());
    // Newer servers put a mark and five letters in front.
    let words = if words.starts_with('#') { words.get(6..).unwrap_or_default() } else { &words };
    (code, format!("it answered: {words}"))
}

/// What of the server's greeting is needed.
struct Greeting {
    salt: Vec<u8>,
    plugin: String,
    offers_tls: bool,
}

impl Greeting {
    fn read(packet: &[u8]) -> Option<Self> {
        let (10, rest) = (*packet.first()?, &packet[1..]) else { return None };
        let version = rest.iter().position(|byte| *byte == 0)?;
        let rest = rest.get(version + 1..)?;
        // Number of the connection, 8 bytes of salt, and 19 of no interest before the rest of it.
        let mut salt = rest.get(4..12)?.to_vec();
        salt.extend(rest.get(31..43).unwrap_or_default());
        let plugin = rest.get(44..).unwrap_or_default();
        let end = plugin.iter().position(|byte| *byte == 0).unwrap_or(plugin.len());
        let plugin = String::from_utf8_lossy(&plugin[..end]).into_owned();
        let capabilities = u16::from_le_bytes(*rest.get(13..)?.first_chunk()?);
        Some(Self { salt, plugin, offers_tls: u32::from(capabilities) & WITH_TLS != 0 })
    }
}

/// The beginning of a login packet. By itself it requests TLS.
fn login_header(query: &Sql, tls: bool) -> Vec<u8> {
    let database = if query.database.is_empty() { 0 } else { WITH_DATABASE };
    let capabilities = CAPABILITIES | database | if tls { WITH_TLS } else { 0 };
    let mut packet = capabilities.to_le_bytes().to_vec();
    packet.extend((1_u32 << 24).to_le_bytes());
    // UTF-8, and reserved bytes.
    packet.push(33);
    packet.extend([0; 23]);
    packet
}

fn login(query: &Sql, greeting: &Greeting, tls: bool) -> Vec<u8> {
    // The server switches to the plugin of the account if that is another.
    let plugin = if greeting.plugin == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE };
    let proof = proof(plugin, &query.password, &greeting.salt);
    let mut packet = login_header(query, tls);
    packet.extend(query.user.as_deref().unwrap_or("crm-check").as_bytes());
    packet.push(0);
    packet.push(u8::try_from(proof.len()).unwrap_or_default());
    packet.extend(proof);
    if !query.database.is_empty() {
        packet.extend(query.database.as_bytes());
        packet.push(0);
    }
    packet.extend(plugin.as_bytes());
    packet.push(0);
    packet
}

/// The response to the challenge of `caching_sha2_password` or `mysql_native_password`.
fn proof(plugin: &str, password: &str, salt: &[u8]) -> Vec<u8> {
    if password.is_empty() {
        return Vec::new();
    }
    let mix = |a: &[u8], b: &[u8]| a.iter().zip(b).map(|(a, b)| a ^ b).collect();
    if plugin == CACHING_SHA2 {
        let hash = |bytes: &[u8]| digest(&SHA256, bytes);
        let once = hash(password.as_bytes());
        let twice = hash(once.as_ref());
        return mix(once.as_ref(), hash(&[twice.as_ref(), salt].concat()).as_ref());
    }
    let once = Sha1::digest(password);
    let twice = Sha1::digest(once);
    mix(&once, &Sha1::digest([salt, &twice[..]].concat()))
}

struct Connection<S> {
    stream: S,
    sequence: u8,
    tls: bool,
}

impl<S: Duplex> Connection<S> {
    async fn session(mut self, query: &Sql, greeting: &Greeting) -> Outcome {
        self.write(&login(query, greeting, self.tls)).await?;
        if let Err((code, why)) = self.authenticate(&query.password, &greeting.salt).await? {
            let unknown = query.user.is_none() && ACCESS_DENIED.contains(&code);
            return if unknown { Ok(()) } else { Err(why) };
        }
        let outcome = match &query.query {
            Some(text) => self.query(text).await,
            None => Ok(()),
        };
        self.sequence = 0;
        // The verdict does not depend on the goodbye.
        let _ = self.write(&[COM_QUIT]).await;
        outcome
    }

    /// Reads the whole result, since the server logs a client that leaves in the middle of it.
    async fn query(&mut self, text: &str) -> Outcome {
        self.sequence = 0;
        self.write(&[&[COM_QUERY], text.as_bytes()].concat()).await?;
        let first = self.read().await?;
        match first.first() {
            Some(&ERROR) => return Err(refusal(&first).1),
            // A statement without a result set.
            Some(&OK) => return Ok(()),
            _ => {}
        }
        // Columns up to an end marker, then rows up to another.
        while !is_end(&self.read().await?) {}
        let mut outcome = Err(format!("\"{text}\" gives no row"));
        loop {
            match self.read().await? {
                row if row.first() == Some(&ERROR) => return Err(refusal(&row).1),
                row if is_end(&row) => return outcome,
                _ => outcome = Ok(()),
            }
        }
    }

    /// Answers the server until it has accepted or refused the login.
    async fn authenticate(
        &mut self,
        password: &str,
        salt: &[u8],
    ) -> Result<Result<(), (u16, String)>, String> {
        let mut salt = salt.to_vec();
        let mut hint = String::new();
        let terminated = [password.as_bytes(), &[0]].concat();
        loop {
            let packet = self.read().await?;
            let answer = match packet.split_first() {
                Some((&OK, _)) => return Ok(Ok(())),
                Some((&ERROR, _)) => {
                    let (code, why) = refusal(&packet);
                    return Ok(Err((code, why + &hint)));
                }
                // A switch to another plugin, with a new salt.
                Some((&END, rest)) => {
                    let mut parts = rest.splitn(2, |byte| *byte == 0);
                    let plugin = String::from_utf8_lossy(parts.next().unwrap_or_default());
                    if let Some(new) = parts.next() {
                        salt = new[..new.len().min(20)].to_vec();
                    }
                    match &*plugin {
                        SHA256_PASSWORD if self.tls || password.is_empty() => terminated.clone(),
                        // Requests the public key.
                        SHA256_PASSWORD => vec![1],
                        NATIVE | CACHING_SHA2 => proof(&plugin, password, &salt),
                        other => {
                            hint = format!(" (the check cannot use the plugin {other})");
                            // The length of an ed25519 signature: a wrong password, not a broken handshake.
                            vec![0; 64]
                        }
                    }
                }
                // The password is not in the server's cache: send it, or request the public key.
                Some((&MORE, [4])) if self.tls => terminated.clone(),
                Some((&MORE, [4])) => vec![2],
                Some((&MORE, key)) if key.starts_with(b"-----") => {
                    let mixed = terminated.iter().zip(salt.iter().cycle()).map(|(a, b)| a ^ b);
                    // With an unusable key the server refuses the login in good order.
                    rsa::encrypt(key, &mixed.collect::<Vec<u8>>()).unwrap_or_default()
                }
                Some((&MORE, _)) => continue,
                _ => return Err(NOT_MYSQL.to_owned()),
            };
            self.write(&answer).await?;
        }
    }

    async fn read(&mut self) -> Result<Vec<u8>, String> {
        let mut head = [0; 4];
        self.stream.read_exact(&mut head).await.map_err(broken)?;
        let length = usize::from(head[0]) | usize::from(head[1]) << 8 | usize::from(head[2]) << 16;
        if length > LIMIT {
            return Err("the answer is too long".to_owned());
        }
        self.sequence = head[3].wrapping_add(1);
        let mut packet = vec![0; length];
        self.stream.read_exact(&mut packet).await.map_err(broken)?;
        Ok(packet)
    }

    async fn write(&mut self, packet: &[u8]) -> Outcome {
        let length = u32::try_from(packet.len()).map_err(broken)?.to_le_bytes();
        let head = [length[0], length[1], length[2], self.sequence];
        self.sequence = self.sequence.wrapping_add(1);
        self.stream.write_all(&[&head, packet].concat()).await.map_err(broken)?;
        self.stream.flush().await.map_err(broken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    fn packet(sequence: u8, content: &[u8]) -> Vec<u8> {
        [&[u8::try_from(content.len()).unwrap(), 0, 0, sequence], content].concat()
    }

    /// The greeting of a server with the salt "12345678901234567890".
    fn greeting() -> Vec<u8> {
        let mut content = b"\x0a10.11-MariaDB\0\x01\0\0\x0012345678\0".to_vec();
        content.extend([0; 18]);
        content.extend(b"901234567890\0mysql_native_password\0");
        packet(0, &content)
    }

    async fn serve(answers: &'static [&'static [u8]]) -> Route {
        mock::tcp(move |mut stream| async move {
            stream.write_all(&greeting()).await.unwrap();
            for answer in answers {
                let mut asked = [0; 1024];
                let _ = stream.read(&mut asked).await.unwrap();
                stream.write_all(answer).await.unwrap();
            }
        })
        .await
    }

    fn query(user: Option<&str>, query: Option<&str>) -> Sql {
        let text = |text: &str| text.to_owned();
        Sql { user: user.map(text), query: query.map(text), ..Sql::default() }
    }

    const LET_IN: &[u8] = b"\x07\0\0\x02\0\0\0\x02\0\0\0";
    const DENIED: &[u8] = b"\x0b\0\0\x02\xff\x15\x04#28000no";

    #[tokio::test]
    async fn a_server_that_refuses_a_stranger_serves() {
        assert_eq!(ask(&query(None, None), &serve(&[DENIED]).await).await, Ok(()));
        let known = ask(&query(Some("me"), None), &serve(&[DENIED]).await).await;
        assert_eq!(known, Err("it answered: no".to_owned()));
    }

    #[tokio::test]
    async fn a_query_has_to_give_a_row() {
        // One column, its description, a mark; then a row or another mark.
        const ROW: &[u8] =
            b"\x01\0\0\x01\x01\x02\0\0\x02de\x05\0\0\x03\xfe\0\0\x02\0\x02\0\0\x04\x011\x05\0\0\x05\xfe\0\0\x02\0";
        const NONE: &[u8] =
            b"\x01\0\0\x01\x01\x02\0\0\x02de\x05\0\0\x03\xfe\0\0\x02\0\x05\0\0\x04\xfe\0\0\x02\0";
        let asked = query(Some("me"), Some("select 1"));
        assert_eq!(ask(&asked, &serve(&[LET_IN, ROW]).await).await, Ok(()));
        let none = ask(&asked, &serve(&[LET_IN, NONE]).await).await;
        assert_eq!(none, Err("\"select 1\" gives no row".to_owned()));
    }

    #[test]
    fn the_greeting_is_taken_apart() {
        let greeting = Greeting::read(&greeting()[4..]).unwrap();
        assert_eq!(greeting.salt, b"12345678901234567890");
        assert_eq!(greeting.plugin, "mysql_native_password");
        assert!(Greeting::read(b"SSH-2.0").is_none() && Greeting::read(b"\x0a8\0abc").is_none());
    }

    /// The server holds SHA1(SHA1(password)) and finds SHA1(password) with it in the proof.
    #[test]
    fn the_proof_can_be_verified_by_the_server() {
        let salt = b"12345678901234567890";
        let stored = Sha1::digest(Sha1::digest("secret"));
        let key = Sha1::digest([&salt[..], &stored].concat());
        let proof = proof("mysql_native_password", "secret", salt);
        let once: Vec<u8> = proof.iter().zip(key).map(|(a, b)| a ^ b).collect();
        assert_eq!(Sha1::digest(once), stored);
    }
}
