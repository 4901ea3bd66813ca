//! How a machine that is in no cluster yet talks to a member: over TCP, sealed by a secret that both
//! have. The secret is a one-time [`Token`], or the cluster's key where a member has missed something.
//!
//! ```text
//! caller: "crmdoor1", name of the secret (8 bytes), nonce (32 bytes)
//! member: a byte (0: go on, else a refusal), nonce (32 bytes)
//! both:   length (4 bytes), content sealed with AES-256-GCM
//! ```
//!
//! The keys, one for each direction, are HKDF-SHA256(salt: both nonces, secret: the secret). Each
//! side's first sealed content proves that it has the secret and is of now: nobody else can know the
//! keys, and no key is used twice. A token has 128 random bits, so that trying out is hopeless, and
//! nothing better than HKDF is needed. Who records a conversation and learns the secret later can read
//! it; that is why a token is used once and lives for minutes.

mod tokens;

use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use prost::Message as _;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SecureRandom, SystemRandom};

pub use tokens::{LIFE, Token, Tokens};

use crate::proto::peer::{DoorReply, DoorRequest};

const MAGIC: &[u8; 8] = b"crmdoor1";
const NONCE: usize = 32;
const TAG: usize = 16;
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// The largest content: a configuration file, and something beside it.
pub const LARGEST: usize = 2 << 20;

/// The length of the caller's first message.
pub const GREETING: usize = MAGIC.len() + 8 + NONCE;

/// Names a secret without telling it.
pub type SecretName = [u8; 8];

/// Why a conversation did not come about, or has ended.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The connection broke, or nothing came in time.
    #[error("the connection broke: {0}")]
    Connection(#[from] std::io::Error),
    /// The other side is no cluster member of this kind.
    #[error("the program at that address is not a crm daemon that accepts new nodes")]
    Foreign,
    /// The member knows no such secret.
    #[error(
        "the member does not know this token: it is mistyped, was used already, or was made on \
         another node\nmake a new one there with 'crm cluster token'"
    )]
    Unknown,
    /// The member knows it, but its time is over.
    #[error("the token has expired\nmake a new one on the member with 'crm cluster token'")]
    Expired,
    /// The member has no free slot.
    #[error("the member is busy with other join requests; try again in a few seconds")]
    Busy,
    /// The other side does not have the secret that it says it has.
    #[error("the other side has another secret")]
    Unauthentic,
    /// A content is larger than any that makes sense.
    #[error("the message of the other side is too large")]
    TooLarge,
}

struct Direction {
    key: LessSafeKey,
    count: u64,
}

impl Direction {
    fn nonce(&mut self) -> Nonce {
        let mut bytes = [0; 12];
        bytes[4..].copy_from_slice(&self.count.to_le_bytes());
        self.count += 1;
        Nonce::assume_unique_for_key(bytes)
    }
}

/// A conversation.
pub struct Channel<S> {
    stream: S,
    send: Direction,
    receive: Direction,
}

impl<S> std::fmt::Debug for Channel<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Channel(..)")
    }
}

/// The public name of a secret.
pub fn name_of(secret: &[u8]) -> SecretName {
    let mut name = SecretName::default();
    // Of 32 bytes that tell nothing about the secret.
    if let Some(bytes) = expand(secret, &[], b"name") {
        name.copy_from_slice(&bytes[..8]);
    }
    name
}

struct Bytes32;

impl ring::hkdf::KeyType for Bytes32 {
    fn len(&self) -> usize {
        32
    }
}

fn expand(secret: &[u8], salt: &[u8], purpose: &[u8]) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    let root = Salt::new(HKDF_SHA256, salt).extract(secret);
    root.expand(&[b"crm door 1 ", purpose], Bytes32).ok()?.fill(&mut bytes).ok()?;
    Some(bytes)
}

fn direction(secret: &[u8], salt: &[u8], purpose: &[u8]) -> Result<Direction, JoinError> {
    let key = expand(secret, salt, purpose).and_then(|k| UnboundKey::new(&AES_256_GCM, &k).ok());
    Ok(Direction { key: LessSafeKey::new(key.ok_or(JoinError::Unauthentic)?), count: 0 })
}

fn draw() -> Result<[u8; NONCE], JoinError> {
    let mut nonce = [0; NONCE];
    let drawn = SystemRandom::new().fill(&mut nonce);
    drawn.map_err(|_| JoinError::Connection(std::io::Error::other("no random bytes")))?;
    Ok(nonce)
}

/// Begins a conversation with a member.
///
/// # Errors
/// Nobody has learnt the secret.
pub fn call<S: Read + Write>(mut stream: S, secret: &[u8]) -> Result<Channel<S>, JoinError> {
    let own = draw()?;
    stream.write_all(&[&MAGIC[..], &name_of(secret), &own].concat())?;
    let mut answer = [0; 1 + NONCE];
    stream.read_exact(&mut answer)?;
    match answer[0] {
        0 => {}
        1 => return Err(JoinError::Unknown),
        2 => return Err(JoinError::Expired),
        3 => return Err(JoinError::Busy),
        _ => return Err(JoinError::Foreign),
    }
    let salt = [&own, &answer[1..]].concat();
    let (send, receive) =
        (direction(secret, &salt, b"caller")?, direction(secret, &salt, b"member")?);
    Ok(Channel { stream, send, receive })
}

/// Answers a caller. `find` gives the secret of a name.
///
/// # Errors
/// The caller is told if it names no secret.
pub fn answer<S: Read + Write, B: AsRef<[u8]>>(
    mut stream: S,
    find: impl FnOnce(&SecretName) -> Result<B, JoinError>,
) -> Result<Channel<S>, JoinError> {
    let mut greeting = [0; GREETING];
    stream.read_exact(&mut greeting)?;
    answer_greeting(stream, &greeting, find)
}

/// Tells a caller whose greeting has been read that there is no free slot.
///
/// # Errors
/// The connection broke.
pub fn refuse_busy(mut stream: impl Write) -> std::io::Result<()> {
    stream.write_all(&[&[3], &[0; NONCE][..]].concat())
}

/// Like [`answer`], for a caller whose greeting has been read.
///
/// # Errors
/// See [`answer`].
pub fn answer_greeting<S: Read + Write, B: AsRef<[u8]>>(
    mut stream: S,
    call: &[u8; GREETING],
    find: impl FnOnce(&SecretName) -> Result<B, JoinError>,
) -> Result<Channel<S>, JoinError> {
    let (magic, rest) = call.split_at(MAGIC.len());
    let (name, theirs) = rest.split_at(8);
    if magic != MAGIC {
        return Err(JoinError::Foreign);
    }
    let mut named = SecretName::default();
    named.copy_from_slice(name);
    let own = draw()?;
    let secret = match find(&named) {
        Ok(secret) => secret,
        Err(error) => {
            let code = if matches!(error, JoinError::Expired) { 2 } else { 1 };
            stream.write_all(&[&[code], &own[..]].concat())?;
            return Err(error);
        }
    };
    stream.write_all(&[&[0], &own[..]].concat())?;
    let (secret, salt) = (secret.as_ref(), [theirs, &own].concat());
    let (receive, send) =
        (direction(secret, &salt, b"caller")?, direction(secret, &salt, b"member")?);
    Ok(Channel { stream, send, receive })
}

/// Begins a conversation with the member at an address. `patience` is for each of its answers.
///
/// # Errors
/// See [`call`].
pub fn connect(
    address: SocketAddr,
    secret: &[u8],
    patience: Duration,
) -> Result<Channel<TcpStream>, JoinError> {
    let stream = TcpStream::connect_timeout(&address, patience.min(CONNECT_WITHIN))?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    call(stream, secret)
}

impl Channel<TcpStream> {
    /// The address of this machine that the member sees.
    pub fn own_address(&self) -> Option<IpAddr> {
        self.stream.local_addr().ok().map(|address| address.ip())
    }
}

impl<S: Read + Write> Channel<S> {
    /// Asks a member something.
    ///
    /// # Errors
    /// It has another secret, or the connection broke.
    pub fn ask(&mut self, request: &DoorRequest) -> Result<DoorReply, JoinError> {
        self.send(&request.encode_to_vec())?;
        DoorReply::decode(&*self.receive()?).map_err(|_| JoinError::Foreign)
    }

    /// Sends something.
    ///
    /// # Errors
    /// The connection broke, or it is too large.
    pub fn send(&mut self, content: &[u8]) -> Result<(), JoinError> {
        let length = u32::try_from(content.len()).ok().filter(|_| content.len() <= LARGEST);
        let length = length.ok_or(JoinError::TooLarge)?.to_le_bytes();
        let mut sealed = content.to_vec();
        let nonce = self.send.nonce();
        let done = self.send.key.seal_in_place_append_tag(nonce, Aad::from(length), &mut sealed);
        done.map_err(|_| JoinError::TooLarge)?;
        self.stream.write_all(&[&length[..], &sealed].concat())?;
        Ok(self.stream.flush()?)
    }

    /// What the other side sends next.
    ///
    /// # Errors
    /// It has another secret, or the connection broke.
    pub fn receive(&mut self) -> Result<Vec<u8>, JoinError> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let size = u32::from_le_bytes(length) as usize;
        if size > LARGEST {
            return Err(JoinError::TooLarge);
        }
        // Grows with what comes, not with what is announced.
        let mut sealed = Vec::new();
        let whole = (size + TAG) as u64;
        if Read::by_ref(&mut self.stream).take(whole).read_to_end(&mut sealed)? as u64 != whole {
            return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
        }
        let nonce = self.receive.nonce();
        let opened = self.receive.key.open_in_place(nonce, Aad::from(length), &mut sealed);
        Ok(opened.map_err(|_| JoinError::Unauthentic)?.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

    /// What both sides make of each other's first content.
    fn talk(caller: &[u8], member: &'static [u8]) -> [Result<Vec<u8>, JoinError>; 2] {
        let (a, b) = UnixStream::pair().unwrap();
        let other = std::thread::spawn(move || {
            let mut channel = answer(b, |_| Ok(member))?;
            let heard = channel.receive()?;
            channel.send(b"welcome")?;
            Ok(heard)
        });
        let heard = call(a, caller).and_then(|mut channel| {
            channel.send(b"hello")?;
            channel.receive()
        });
        [heard, other.join().unwrap()]
    }

    #[test]
    fn only_who_has_the_secret_is_heard() {
        let [welcome, hello] = talk(b"secret", b"secret");
        assert_eq!((welcome.unwrap(), hello.unwrap()), (b"welcome".to_vec(), b"hello".to_vec()));
        let [welcome, hello] = talk(b"secret", b"another");
        assert!(matches!(hello, Err(JoinError::Unauthentic)), "{hello:?}");
        assert!(matches!(welcome, Err(JoinError::Connection(_))), "{welcome:?}");
    }

    #[test]
    fn a_refusal_says_why() {
        for (why, told) in [(JoinError::Expired, "has expired"), (JoinError::Unknown, "mistyped")] {
            let (a, b) = UnixStream::pair().unwrap();
            let member = std::thread::spawn(move || answer(b, |_| Err::<Vec<u8>, _>(why)).is_err());
            assert!(call(a, b"x").unwrap_err().to_string().contains(told));
            assert!(member.join().unwrap());
        }
    }

    #[test]
    fn a_full_member_reports_that_it_is_busy() {
        let (a, b) = UnixStream::pair().unwrap();
        refuse_busy(&b).unwrap();
        assert!(matches!(call(a, b"x"), Err(JoinError::Busy)));
    }

    #[test]
    fn noise_and_large_announcements_end_the_conversation() {
        let (mut a, b) = UnixStream::pair().unwrap();
        let member = std::thread::spawn(move || answer(b, |_| Ok(b"s")).map(drop));
        a.write_all(&[7; 48]).unwrap();
        assert!(matches!(member.join().unwrap(), Err(JoinError::Foreign)));
        let (a, b) = UnixStream::pair().unwrap();
        let member = std::thread::spawn(move || answer(b, |_| Ok(b"s"))?.receive());
        let mut channel = call(a, b"s").unwrap();
        channel.stream.write_all(&u32::MAX.to_le_bytes()).unwrap();
        assert!(matches!(member.join().unwrap(), Err(JoinError::TooLarge)));
    }
}
