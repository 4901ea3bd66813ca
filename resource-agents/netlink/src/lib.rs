//! Requests to the kernel over netlink, for addresses, interfaces and ipvs alike.

use std::io;

use netlink_packet_core::{
    NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
pub use netlink_sys::protocols::{NETLINK_GENERIC, NETLINK_ROUTE};
use netlink_sys::{Socket, SocketAddr};

const HEADER: usize = 16;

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

    /// Sends a request and hands each answer to `answer`, until the kernel says that it is done. `flags` must have
    /// `NLM_F_ACK` or `NLM_F_DUMP`: without them the kernel does not say so.
    pub fn exchange<A: NetlinkDeserializable>(
        &mut self,
        request: impl NetlinkSerializable,
        flags: u16,
        mut answer: impl FnMut(A),
    ) -> io::Result<()> {
        self.send(request, flags)?;
        loop {
            let (answers, _) = self.socket.recv_from_full()?;
            let mut rest = answers.as_slice();
            while !rest.is_empty() {
                let message = NetlinkMessage::<A>::deserialize(next_message(&mut rest)?).map_err(
                    |error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()),
                )?;
                match message.payload {
                    // It belongs to an earlier request, which has failed before all its answers were read.
                    _ if message.header.sequence_number != self.sequence => {}
                    NetlinkPayload::Error(error) if error.code.is_some() => {
                        return Err(error.to_io());
                    }
                    NetlinkPayload::Error(_) | NetlinkPayload::Done(_) => return Ok(()),
                    NetlinkPayload::InnerMessage(inner) => answer(inner),
                    _ => {}
                }
            }
        }
    }

    fn send(&mut self, request: impl NetlinkSerializable, flags: u16) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | flags;
        header.sequence_number = self.sequence;
        let mut request = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(request));
        request.finalize();
        let mut bytes = vec![0; request.buffer_len()];
        request.serialize(&mut bytes);
        self.socket.send(&bytes, 0).map(drop)
    }
}

/// A request for which no library has a type: its message type, and what follows the header.
pub struct Raw(pub u16, pub Vec<u8>);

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
