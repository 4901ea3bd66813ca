//! The beginning of the client protocol: enough to see that the server answers, without starting a client.

use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use socket2::{Domain, SockAddr, Socket, Type};

/// `CLIENT_LONG_PASSWORD`, `CLIENT_PROTOCOL_41`, `CLIENT_SECURE_CONNECTION` and `CLIENT_PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x0008_8201;
/// The largest packet that this client claims to accept.
const MAX_PACKET: u32 = 1 << 24;
/// The unused bytes in the response to the greeting.
const RESERVED: [u8; 23] = [0; 23];
/// An account has only a few authentication methods, each of which may need an answer.
const MAX_AUTH_ROUNDS: usize = 4;
/// For a socket, a timeout of zero would mean none.
const SHORTEST_TIMEOUT: Duration = Duration::from_millis(1);
/// The number of the character set.
const UTF8: u8 = 33;
const COM_QUIT: u8 = 1;
/// The first bytes of the server's packets.
const OK: u8 = 0;
const AUTH_SWITCH: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// A connection on which the server has sent its greeting.
pub struct Greeted {
    stream: UnixStream,
    /// The error number, if the greeting was an error such as "too many connections". That is an answer too.
    pub refusal: Option<u32>,
}

/// Reads a packet, and returns its sequence number and body. The header has three bytes of length, then that number.
fn receive(stream: &mut UnixStream) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 4];
    stream.read_exact(&mut header)?;

    let mut body = Vec::new();
    let length = u32::from_le_bytes([header[0], header[1], header[2], 0]);
    stream.take(length.into()).read_to_end(&mut body)?;
    Ok((header[3], body))
}

fn send(stream: &mut UnixStream, sequence: u8, body: &[u8]) -> io::Result<()> {
    let length = body.len().to_le_bytes();
    stream.write_all(&[&length[..3], &[sequence], body].concat())
}

/// Whether a server listens on the socket, and sends no greeting within `limit`. One that is starting or shutting down
/// refuses the connection instead.
pub fn is_silent(socket: &Path, limit: Duration) -> bool {
    Greeted::connect(socket, limit).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}

impl Greeted {
    /// Connects and reads the greeting.
    pub fn connect(socket: &Path, limit: Duration) -> io::Result<Self> {
        let unconnected = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        // This limits the wait for a place in the server's backlog, which a server that hangs lets fill up.
        unconnected.set_write_timeout(Some(limit.max(SHORTEST_TIMEOUT)))?;
        unconnected.connect(&SockAddr::unix(socket)?)?;

        let mut stream = UnixStream::from(OwnedFd::from(unconnected));
        stream.set_read_timeout(Some(limit))?;

        let (_, greeting) = receive(&mut stream)?;
        let refusal = match greeting[..] {
            [] => return Err(io::ErrorKind::UnexpectedEof.into()),
            [ERROR, low, high, ..] => Some(u16::from_le_bytes([low, high]).into()),
            _ => None,
        };
        Ok(Self { stream, refusal })
    }

    /// Logs in without a password and quits, so that the server logs no aborted connection.
    pub fn log_in(mut self, user: &str) -> io::Result<()> {
        let response = [
            &CAPABILITIES.to_le_bytes()[..],
            &MAX_PACKET.to_le_bytes(),
            &[UTF8],
            &RESERVED,
            user.as_bytes(),
            // The end of the user name, an empty password, and the authentication method.
            b"\0\0mysql_native_password\0",
        ];
        send(&mut self.stream, 1, &response.concat())?;

        for _ in 0..MAX_AUTH_ROUNDS {
            let (sequence, body) = receive(&mut self.stream)?;
            match body.first() {
                Some(&OK) => return send(&mut self.stream, 0, &[COM_QUIT]),
                // The server asks for another method, which gets an empty password too.
                Some(&AUTH_SWITCH) => send(&mut self.stream, sequence.wrapping_add(1), &[])?,
                _ => break,
            }
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }
}
