//! The attributes of a netlink message: values that are known by a number, and may hold attributes.

use std::io;

use netlink_packet_core::{DefaultNla, Emitable as _, NLA_F_NESTED, NLA_HEADER_SIZE, NlasIterator};

/// Attributes that are being written.
#[derive(Clone, Default)]
pub struct Writer(Vec<DefaultNla>);

impl Writer {
    /// Adds one with this value.
    pub fn put(mut self, kind: u16, value: impl AsRef<[u8]>) -> Self {
        self.0.push(DefaultNla::new(kind, value.as_ref().to_vec()));
        self
    }

    /// Adds a text, which ends with a zero.
    pub fn text(self, kind: u16, text: &str) -> Self {
        self.put(kind, [text.as_bytes(), &[0]].concat())
    }

    /// Adds one that holds others.
    pub fn nest(self, kind: u16, inner: Self) -> Self {
        self.put(kind | NLA_F_NESTED, inner.bytes())
    }

    /// All of them, as they are sent.
    pub fn bytes(&self) -> Vec<u8> {
        let all = self.0.as_slice();
        let mut bytes = vec![0; all.buffer_len()];
        all.emit(&mut bytes);
        bytes
    }
}

/// Attributes that were read: their kinds and values.
#[derive(Default)]
pub struct Reader<'a>(Vec<(u16, &'a [u8])>);

impl<'a> Reader<'a> {
    /// Reads a list of attributes. None may reach beyond its end.
    pub fn new(bytes: &'a [u8]) -> io::Result<Self> {
        let mut all = Vec::new();
        for attribute in NlasIterator::new(bytes) {
            let attribute = attribute.map_err(|error| garbled(&error.to_string()))?;
            let (kind, end) = (attribute.kind(), usize::from(attribute.length()));
            all.push((kind, &attribute.into_inner()[NLA_HEADER_SIZE..end]));
        }
        Ok(Self(all))
    }

    /// The value of one.
    pub fn get(&self, kind: u16) -> Option<&'a [u8]> {
        self.0.iter().find(|(found, _)| *found == kind).map(|(_, value)| *value)
    }

    /// The attributes in one; none if it is not there.
    pub fn nested(&self, kind: u16) -> io::Result<Self> {
        self.get(kind).map_or_else(|| Ok(Self::default()), Self::new)
    }

    /// A number of this size; 0 if it is not there or of another size.
    pub fn u16(&self, kind: u16) -> u16 {
        self.array(kind).map_or(0, u16::from_ne_bytes)
    }

    /// The same for 32 bits.
    pub fn u32(&self, kind: u16) -> u32 {
        self.array(kind).map_or(0, u32::from_ne_bytes)
    }

    /// A counter, which has 32 or 64 bits.
    pub fn counter(&self, kind: u16) -> u64 {
        let long = self.array(kind).map(u64::from_ne_bytes);
        long.unwrap_or_else(|| u64::from(self.u32(kind)))
    }

    /// A port, which is in the order of networks.
    pub fn port(&self, kind: u16) -> u16 {
        self.array(kind).map_or(0, u16::from_be_bytes)
    }

    /// A text up to its zero.
    pub fn text(&self, kind: u16) -> String {
        let bytes = self.get(kind).unwrap_or_default();
        let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
        String::from_utf8_lossy(&bytes[..end]).into_owned()
    }

    fn array<const N: usize>(&self, kind: u16) -> Option<[u8; N]> {
        self.get(kind)?.try_into().ok()
    }
}

/// An answer that makes no sense.
pub fn garbled(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the kernel's answer: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_come_back_as_they_were_written() {
        let inner = Writer::default().put(3, 7_u32.to_ne_bytes()).put(4, 80_u16.to_be_bytes());
        let bytes = Writer::default().text(1, "wlc").nest(2, inner).bytes();
        // Lengths count their own header, and every attribute begins at a multiple of four.
        assert_eq!(bytes[..4], [8_u16.to_ne_bytes(), 1_u16.to_ne_bytes()].concat());
        assert_eq!(bytes.len(), 8 + 4 + 8 + 8);
        let outer = Reader::new(&bytes).unwrap();
        let inner = outer.nested(2).unwrap();
        assert_eq!(
            (outer.text(1), inner.u32(3), inner.port(4), inner.counter(3)),
            ("wlc".into(), 7, 80, 7)
        );
        assert_eq!((inner.u32(9), inner.u16(3), outer.nested(9).unwrap().get(1)), (0, 0, None));
    }

    #[test]
    fn attributes_that_are_cut_off_are_an_error() {
        for bytes in [&[200, 0, 1, 0][..], &[2, 0, 1, 0], &[0]] {
            assert!(Reader::new(bytes).is_err(), "{bytes:?}");
        }
    }
}
