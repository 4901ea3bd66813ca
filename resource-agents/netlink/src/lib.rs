//! Requests to the kernel over netlink, for addresses, interfaces and ipvs alike.

mod attributes;
pub mod route;

use std::convert::Infallible;
use std::io;
use std::time::Duration;

pub use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REPLACE};
use netlink_packet_core::{
    NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
pub use netlink_sys::protocols::{NETLINK_GENERIC, NETLINK_ROUTE};
use netlink_sys::{Socket, SocketAddr};

pub use self::attributes::{Reader, Writer, garbled};

const HEADER: usize = 16;
/// How often an interrupted dump is requested; the pauses in between add up to about 5 s.
const DUMP_ATTEMPTS: u64 = 200;

/// The most bytes of a batch in one datagram, which must fit into the socket's send buffer.
const BATCH_BYTES: usize = 128 * 1024;

/// What the kernel is asked.
pub struct Request {
    /// The type of the message: `RTM_...`, or the number of a generic family.
    pub kind: u16,
    /// They must have `NLM_F_ACK` or `NLM_F_DUMP`: without them the kernel does not say when it is done.
    pub flags: u16,
    /// The fixed part that messages of this type have. That of an answer is as long.
    pub header: Vec<u8>,
    /// What follows it.
    pub attributes: Writer,
}

/// Takes the fixed part and the attributes of an answer.
pub type Answer<'a> = &'a mut dyn FnMut(&[u8], Reader<'_>) -> io::Result<()>;

/// A socket to the kernel, in the network namespace in which it was opened.
pub struct Connection {
    socket: Socket,
    sequence: u32,
}

impl Connection {
    /// Opens one for [`NETLINK_ROUTE`] or [`NETLINK_GENERIC`].
    pub fn open(protocol: isize) -> io::Result<Connection> {
        let mut socket = Socket::new(protocol)?;
        socket.bind_auto()?;
        socket.connect(&SocketAddr::new(0, 0))?;
        Ok(Connection { socket, sequence: 0 })
    }

    /// Sends a request that has no answer but its success.
    pub fn change(&mut self, request: &Request) -> io::Result<()> {
        self.ask(request, &mut |_, _| Ok(()))
    }

    /// Sends changes together, and returns those that the kernel refused, by their position. It executes the others
    /// all the same. Of hundreds of refusals only the first fit into the receive buffer, so read the result back.
    pub fn change_all(&mut self, requests: &[Request]) -> io::Result<Vec<(usize, io::Error)>> {
        let (first, mut refused, mut batch) =
            (self.sequence.wrapping_add(1), Vec::new(), Vec::new());
        for (at, request) in requests.iter().enumerate() {
            // Only refusals are answered then.
            batch.extend(self.encode(request, request.flags & !NLM_F_ACK));
            batch.resize(batch.len().next_multiple_of(4), 0);
            if batch.len() >= BATCH_BYTES || at + 1 == requests.len() {
                self.socket.send(&std::mem::take(&mut batch), 0)?;
                self.collect_refusals(first, &mut refused)?;
            }
        }
        refused.retain(|(at, _)| *at < requests.len());
        Ok(refused)
    }

    /// The kernel has queued all answers by the time that a `send` returns.
    fn collect_refusals(
        &self,
        first: u32,
        refused: &mut Vec<(usize, io::Error)>,
    ) -> io::Result<()> {
        loop {
            let mut answer = Vec::with_capacity(4096);
            match self.socket.recv(&mut answer, nix::libc::MSG_DONTWAIT) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.raw_os_error() != Some(nix::libc::ENOBUFS) => {
                    return Err(error);
                }
                _ => {}
            }
            if let Ok(message) = NetlinkMessage::<Raw>::deserialize(&answer)
                && let NetlinkPayload::Error(error) = message.payload
                && error.code.is_some()
            {
                let at = message.header.sequence_number.wrapping_sub(first);
                refused.push((at as usize, error.to_io()));
            }
        }
    }

    /// Sends a request and passes each answer to `answer`. A dump that a concurrent change interrupted may lack
    /// entries, so it is requested again; `answer` sees only a consistent one.
    pub fn ask(&mut self, request: &Request, answer: Answer<'_>) -> io::Result<()> {
        let mut previous = None;
        for attempt in 0..DUMP_ATTEMPTS {
            let Some(bodies) = self.exchange(request)? else {
                std::thread::sleep(Duration::from_millis(attempt / 4));
                continue;
            };
            // The kernel removes an address before it marks dumps as interrupted, so only two equal counts are proof.
            if request.kind == nix::libc::RTM_GETADDR
                && previous.replace(bodies.len()) != Some(bodies.len())
            {
                std::thread::sleep(Duration::from_millis(attempt / 4));
                continue;
            }
            return bodies.iter().try_for_each(|body| {
                let parts = body.split_at_checked(request.header.len());
                let (header, attributes) = parts.ok_or_else(|| garbled("its header is cut off"))?;
                answer(header, Reader::new(attributes)?)
            });
        }
        Err(io::Error::other("the kernel's list kept changing while it was read"))
    }

    /// Sends a request and collects its answers; `None` if the kernel marked them as inconsistent.
    fn exchange(&mut self, request: &Request) -> io::Result<Option<Vec<Vec<u8>>>> {
        let bytes = self.encode(request, request.flags);
        self.socket.send(&bytes, 0)?;
        let (mut bodies, mut is_consistent) = (Vec::new(), true);
        loop {
            let (answers, _) = self.socket.recv_from_full()?;
            let mut rest = answers.as_slice();
            while !rest.is_empty() {
                let message = NetlinkMessage::<Raw>::deserialize(next_message(&mut rest)?)
                    .map_err(|error| {
                        io::Error::new(io::ErrorKind::InvalidData, error.to_string())
                    })?;
                // Left over from an earlier request that failed before all its answers were read.
                if message.header.sequence_number != self.sequence {
                    continue;
                }
                is_consistent &= message.header.flags & NLM_F_DUMP_INTR == 0;
                match message.payload {
                    NetlinkPayload::Error(error) if error.code.is_some() => {
                        return Err(error.to_io());
                    }
                    NetlinkPayload::Done(done) if done.code < 0 => {
                        return Err(io::Error::from_raw_os_error(done.code.saturating_neg()));
                    }
                    NetlinkPayload::Error(_) | NetlinkPayload::Done(_) => {
                        return Ok(is_consistent.then_some(bodies));
                    }
                    NetlinkPayload::InnerMessage(Raw(_, body)) => bodies.push(body),
                    _ => {}
                }
            }
        }
    }

    /// A request as it is sent, with the next sequence number.
    fn encode(&mut self, request: &Request, flags: u16) -> Vec<u8> {
        let request =
            Raw(request.kind, [&request.header[..], &request.attributes.bytes()].concat());
        self.sequence = self.sequence.wrapping_add(1);
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | flags;
        header.sequence_number = self.sequence;
        let mut request = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(request));
        request.finalize();
        let mut bytes = vec![0; request.buffer_len()];
        request.serialize(&mut bytes);
        bytes
    }
}

/// The type of a message, and what follows the header that all messages have.
struct Raw(u16, Vec<u8>);

impl NetlinkDeserializable for Raw {
    type Error = Infallible;

    fn deserialize(header: &NetlinkHeader, body: &[u8]) -> Result<Raw, Infallible> {
        Ok(Raw(header.message_type, body.to_vec()))
    }
}

impl NetlinkSerializable for Raw {
    fn message_type(&self) -> u16 {
        self.0
    }

    fn buffer_len(&self) -> usize {
        self.1.len()
    }

    fn serialize(&self, buffer: &mut [u8]) {
        buffer[..self.1.len()].copy_from_slice(&self.1);
    }
}

/// Takes the first message, and the padding behind it, from the bytes.
fn next_message<'a>(bytes: &mut &'a [u8]) -> io::Result<&'a [u8]> {
    let length = bytes.first_chunk().map_or(0, |length| u32::from_ne_bytes(*length) as usize);
    if !(HEADER..=bytes.len()).contains(&length) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a netlink message is cut off"));
    }
    let message = &bytes[..length];
    *bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_that_does_not_fit_is_an_error() {
        for (length, left) in [(17_u32, Some(4)), (24, Some(0)), (0, None), (15, None), (25, None)]
        {
            let bytes = [&length.to_ne_bytes()[..], &[0; 20]].concat();
            let mut rest = bytes.as_slice();
            assert_eq!(next_message(&mut rest).ok().map(|_| rest.len()), left, "{length}");
        }
    }
}
