//! Frames: a header of 40 bytes in the sender's byte order, one XML element, and a NUL.

use crm_core::cib::{Element, ParseLimits, parse_with_limits};

/// The size of the header.
pub const HEADER: usize = 40;
/// The largest frame that a peer may send. The protocol itself has no limit.
pub const MAX_FRAME: usize = 16 << 20;

const MAGIC: u32 = 0xBADA_DBBD;
const VERSION: u32 = 1;
/// An operation has one XML attribute for each of its parameters.
const LIMITS: ParseLimits = ParseLimits { depth: 128, elements: 500_000, attributes: 4096 };

/// An encoded message. pacemaker-remoted needs its two parts in separate TLS records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The header.
    pub header: [u8; HEADER],
    /// The XML text and its NUL.
    pub payload: Vec<u8>,
}

/// Why a stream cannot be read any further.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The header does not begin with the protocol's magic number.
    #[error("the peer does not speak Pacemaker's remote protocol")]
    Foreign,
    /// No release of Pacemaker compresses frames.
    #[error("the peer sent a compressed frame, which is not supported")]
    Compressed,
    /// The sizes in the header contradict each other.
    #[error("the peer sent a frame whose sizes do not add up")]
    Sizes,
    /// The size and the limit.
    #[error("the peer sent a frame of {0} bytes; the limit is {1}")]
    TooLarge(usize, usize),
    /// The parser's complaint.
    #[error("the peer sent a frame that is not XML: {0}")]
    Xml(String),
}

/// Encodes a message. `counter` numbers the sender's frames.
pub fn encode(counter: u64, message: &Element) -> Frame {
    let mut payload = message.to_string().into_bytes();
    payload.push(0);
    let size = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes();
    let mut header = [0; HEADER];
    header[0..4].copy_from_slice(&MAGIC.to_le_bytes());
    header[4..8].copy_from_slice(&VERSION.to_le_bytes());
    header[8..16].copy_from_slice(&counter.to_le_bytes());
    header[24..28].copy_from_slice(&size(HEADER + payload.len()));
    header[28..32].copy_from_slice(&size(HEADER));
    header[36..40].copy_from_slice(&size(payload.len()));
    Frame { header, payload }
}

/// Cuts a byte stream into messages.
#[derive(Debug)]
pub struct Decoder {
    buffer: Vec<u8>,
    limit: usize,
}

impl Decoder {
    /// A decoder that refuses frames of more than `limit` bytes.
    pub fn new(limit: usize) -> Decoder {
        Decoder { buffer: Vec::new(), limit }
    }

    /// Adds received bytes. The buffer stays bounded if [`Decoder::next_message`] is then called until it has no more.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next complete message.
    ///
    /// # Errors
    /// The frame is invalid. An invalid header is reported before its payload arrives.
    pub fn next_message(&mut self) -> Result<Option<Element>, FrameError> {
        let Some(header) = self.buffer.first_chunk::<HEADER>() else { return Ok(None) };
        let (offset, total) = extent(header)?;
        if total > self.limit {
            return Err(FrameError::TooLarge(total, self.limit));
        }
        let Some(payload) = self.buffer.get(offset..total) else { return Ok(None) };
        // Agents' output is passed on in whatever encoding it has.
        let text = String::from_utf8_lossy(payload.strip_suffix(&[0]).unwrap_or(payload));
        let message = parse_with_limits(&text, LIMITS)
            .or_else(|_| parse_with_limits(&without_controls(&text), LIMITS))
            .map_err(|error| FrameError::Xml(error.to_string()))?;
        self.buffer = self.buffer.split_off(total);
        Ok(Some(message))
    }
}

/// Replaces the control characters that XML forbids, whether literal or escaped. pacemaker-remoted copies them from an
/// agent's output, and a colored log line must not cost the host its connection.
fn without_controls(text: &str) -> String {
    let is_forbidden = |code: u32| code < 0x20 && !matches!(code, 0x9 | 0xA | 0xD);
    let mut parts = text.split("&#");
    let mut clean = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let reference = part.split_once(';').and_then(|(number, rest)| {
            let hexadecimal = number.strip_prefix('x').map(|n| u32::from_str_radix(n, 16));
            Some((hexadecimal.unwrap_or_else(|| number.parse()).ok()?, rest))
        });
        match reference {
            Some((code, rest)) if is_forbidden(code) => clean.extend(["?", rest]),
            _ => clean.extend(["&#", part]),
        }
    }
    clean.replace(|c| is_forbidden(u32::from(c)), "?")
}

/// Where the payload begins and ends.
fn extent(header: &[u8; HEADER]) -> Result<(usize, usize), FrameError> {
    let bytes = |at: usize| [header[at], header[at + 1], header[at + 2], header[at + 3]];
    let read = match u32::from_le_bytes(bytes(0)) {
        MAGIC => u32::from_le_bytes,
        swapped if swapped == MAGIC.swap_bytes() => u32::from_be_bytes,
        _ => return Err(FrameError::Foreign),
    };
    let [total, offset, compressed, size] = [24, 28, 32, 36].map(|at| read(bytes(at)) as usize);
    if compressed != 0 {
        return Err(FrameError::Compressed);
    }
    if offset < HEADER || offset.checked_add(size) != Some(total) {
        return Err(FrameError::Sizes);
    }
    Ok((offset, total))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(message: &Element) -> Vec<u8> {
        let frame = encode(1, message);
        [&frame.header[..], &frame.payload].concat()
    }

    fn decode(bytes: &[u8]) -> Result<Option<Element>, FrameError> {
        let mut decoder = Decoder::new(1000);
        decoder.push(bytes);
        decoder.next_message()
    }

    #[test]
    fn messages_are_found_however_the_stream_is_cut() {
        let sent = [Element::new("a").with("text", "é \"<&\n"), Element::new("b")];
        let stream: Vec<u8> = sent.iter().flat_map(bytes).collect();
        for size in [1, 7, 41, 1000] {
            let (mut decoder, mut received) = (Decoder::new(1000), Vec::new());
            for chunk in stream.chunks(size) {
                decoder.push(chunk);
                received.extend(std::iter::from_fn(|| decoder.next_message().unwrap()));
            }
            assert_eq!(received, sent);
        }
    }

    #[test]
    fn a_big_endian_peer_is_understood() {
        let mut frame = bytes(&Element::new("a"));
        [0, 4, 24, 28, 32, 36].into_iter().for_each(|at| frame[at..at + 4].reverse());
        assert_eq!(decode(&frame), Ok(Some(Element::new("a"))));
    }

    #[test]
    fn invalid_frames_are_refused() {
        let changed = |at: usize, byte: u8| {
            let mut frame = bytes(&Element::new("a"));
            frame[at] = byte;
            decode(&frame).unwrap_err()
        };
        assert_eq!(changed(0, 0), FrameError::Foreign);
        assert_eq!(changed(32, 1), FrameError::Compressed);
        assert_eq!([changed(24, 99), changed(28, 0)], [FrameError::Sizes, FrameError::Sizes]);
        assert!(matches!(changed(HEADER, b'x'), FrameError::Xml(_)));
        let large = bytes(&Element::new("a").with("b", "x".repeat(1000)));
        assert_eq!(decode(&large[..HEADER]), Err(FrameError::TooLarge(large.len(), 1000)));
    }

    #[test]
    fn control_characters_in_an_agents_output_are_tolerated() {
        let mut frame = bytes(&Element::new("a").with("out", "_____[1m_\n_"));
        let at = frame.iter().position(|byte| *byte == b'_').unwrap();
        frame[at..at + 5].copy_from_slice(b"&#27;");
        frame[at + 8] = 1;
        let message = decode(&frame).unwrap().unwrap();
        assert!(message.attr("out").unwrap().contains("[1m"));
    }
}
