//! What a disk of sbd looks like, byte for byte (version 2.1, that of sbd 1.x).
//!
//! The first sector is the header. Two sectors follow for each slot: whose it is, and the last message
//! to that node. Numbers are big-endian.

use std::time::Duration;

/// Slots that a new disk has.
pub const SLOTS: u8 = 255;
/// The longest name of a node, in bytes.
pub const LONGEST_NAME: usize = 63;

const MAGIC: &[u8; 8] = b"SBD_SBD_";
const VERSION: u8 = 2;
const MINOR_VERSION: u8 = 1;
/// Everything that a sector has to say is in so many bytes at its beginning.
const USED: usize = 2 + LONGEST_NAME;

/// What the nodes that share a disk have agreed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// A node whose watchdog is not fed for so long is reset.
    pub watchdog: Duration,
    /// Whoever has written its name into a free slot waits so long before it believes that it has it.
    pub allocate: Duration,
    /// How often a node looks for messages.
    pub poll: Duration,
    /// So long after it was written a message has had its effect.
    pub msgwait: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        let [watchdog, allocate, poll, msgwait] = [5, 2, 1, 10].map(Duration::from_secs);
        Timeouts { watchdog, allocate, poll, msgwait }
    }
}

/// The first sector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Disks of minor version 0 have no number of their own.
    pub uuid: Option<[u8; 16]>,
    /// Slots on the disk.
    pub slots: u8,
    /// Bytes in a sector.
    pub sector: u32,
    /// For all nodes.
    pub timeouts: Timeouts,
}

/// Why a sector is no header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoHeader {
    /// It has never been one.
    #[error("it is not initialised for sbd; run 'crm sbd -d DEVICE create', which overwrites it")]
    Missing,
    /// Another version of sbd has made it.
    #[error("it has sbd format version {0}; only version 2 is supported")]
    Version(u8),
    /// Somebody has made it anew, or the slot of this node is another one's.
    #[error("it was changed while this node was using it; restart the cluster on this node")]
    Changed,
    /// The disk was copied from one with other sectors.
    #[error("it was initialised with sectors of {written} bytes and has sectors of {actual}")]
    Sector {
        /// What the header says.
        written: u32,
        /// What the disk says.
        actual: usize,
    },
}

impl Header {
    /// The header of a new disk.
    pub fn new(uuid: [u8; 16], sector: usize, timeouts: Timeouts) -> Header {
        let sector = u32::try_from(sector).unwrap_or(u32::MAX);
        Header { uuid: Some(uuid), slots: SLOTS, sector, timeouts }
    }

    /// The bytes of the sector.
    pub fn encode(&self) -> Vec<u8> {
        let Timeouts { watchdog, allocate, poll, msgwait } = self.timeouts;
        let seconds = |time: Duration| u32::try_from(time.as_secs()).unwrap_or(u32::MAX);
        let mut bytes = Vec::with_capacity(self.sector as usize);
        bytes.extend(MAGIC);
        // Two bytes that mean nothing bring the numbers to where C expects them.
        bytes.extend([VERSION, self.slots, 0, 0]);
        for number in
            [self.sector].into_iter().chain([watchdog, allocate, poll, msgwait].map(seconds))
        {
            bytes.extend(number.to_be_bytes());
        }
        match self.uuid {
            Some(uuid) => {
                bytes.push(MINOR_VERSION);
                bytes.extend(uuid);
            }
            None => bytes.push(0),
        }
        bytes.resize(self.sector as usize, 0);
        bytes
    }

    /// Reads the first sector of a disk.
    pub fn decode(bytes: &[u8]) -> Result<Header, NoHeader> {
        let field = |at: usize| bytes.get(at..at + 4).and_then(|b| b.try_into().ok());
        let number = |at| field(at).map(u32::from_be_bytes).ok_or(NoHeader::Missing);
        let seconds = |at| number(at).map(|s| Duration::from_secs(s.into()));
        if !bytes.starts_with(MAGIC) || bytes.len() < USED {
            return Err(NoHeader::Missing);
        }
        if bytes[8] != VERSION {
            return Err(NoHeader::Version(bytes[8]));
        }
        let sector = number(12)?;
        if sector as usize != bytes.len() {
            return Err(NoHeader::Sector { written: sector, actual: bytes.len() });
        }
        let timeouts = Timeouts {
            watchdog: seconds(16)?,
            allocate: seconds(20)?,
            poll: seconds(24)?,
            msgwait: seconds(28)?,
        };
        let uuid = bytes[33..49].try_into().ok().filter(|_| bytes[32] > 0);
        Ok(Header { uuid, slots: bytes[9], sector, timeouts })
    }

    /// The two versions, as people read them.
    pub fn version(&self) -> String {
        format!("{VERSION}.{}", if self.uuid.is_some() { MINOR_VERSION } else { 0 })
    }
}

/// What a node is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Nothing.
    Clear,
    /// To say that it reads its slot, by clearing it.
    Test,
    /// To reset itself.
    Reset,
    /// To switch itself off.
    Off,
    /// To stop looking at the disk.
    Exit,
    /// To write a dump of its memory, and reset.
    Crashdump,
    /// Nobody knows what.
    Unknown(u8),
}

impl Message {
    const WORDS: [(Message, &str); 6] = [
        (Message::Clear, "clear"),
        (Message::Test, "test"),
        (Message::Reset, "reset"),
        (Message::Off, "off"),
        (Message::Exit, "exit"),
        (Message::Crashdump, "crashdump"),
    ];

    /// The message of this name.
    pub fn parse(word: &str) -> Option<Message> {
        Message::WORDS.iter().find(|(_, name)| *name == word).map(|(message, _)| *message)
    }

    /// Its name.
    pub fn as_str(self) -> &'static str {
        let named = Message::WORDS.iter().find(|(message, _)| *message == self);
        named.map_or("undefined", |(_, name)| name)
    }

    /// Whether the node that finds it ends.
    pub fn is_fatal(self) -> bool {
        matches!(self, Message::Reset | Message::Off | Message::Crashdump)
    }

    fn to_byte(self) -> u8 {
        match self {
            Message::Unknown(byte) => byte,
            known => Message::WORDS.iter().zip(0..).find(|(w, _)| w.0 == known).map_or(0, |w| w.1),
        }
    }

    fn from_byte(byte: u8) -> Message {
        let known = Message::WORDS.get(usize::from(byte));
        known.map_or(Message::Unknown(byte), |(message, _)| *message)
    }
}

/// A slot that a node has, with the last message to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    /// Its place on the disk, from 0.
    pub number: u8,
    /// Whose it is.
    pub node: String,
    /// What the node was told.
    pub message: Message,
    /// By whom.
    pub from: String,
}

impl Slot {
    /// Whether this is the slot of a node. Names of nodes have no case.
    pub fn is_of(&self, node: &str) -> bool {
        self.node.eq_ignore_ascii_case(node)
    }

    /// Reads both sectors of a slot; none: it is free.
    pub fn decode(number: u8, owner: &[u8], mail: &[u8]) -> Option<Slot> {
        let (&in_use, node) = owner.split_first()?;
        let (&message, from) = mail.split_first()?;
        (in_use != 0).then(|| Slot {
            number,
            node: text(node),
            message: Message::from_byte(message),
            from: text(from),
        })
    }
}

/// The sector that says whose a slot is. The one after it has the message.
pub fn owner_sector(slot: u8) -> u64 {
    1 + 2 * u64::from(slot)
}

/// The sector with the message of a slot.
pub fn mail_sector(slot: u8) -> u64 {
    owner_sector(slot) + 1
}

/// The sector that gives a slot to a node.
pub fn owner(node: &str, sector: usize) -> Vec<u8> {
    labelled(1, node, sector)
}

/// The sector with a message.
pub fn mail(message: Message, from: &str, sector: usize) -> Vec<u8> {
    labelled(message.to_byte(), from, sector)
}

fn labelled(byte: u8, name: &str, sector: usize) -> Vec<u8> {
    let mut bytes = vec![byte];
    bytes.extend(name.bytes().take(LONGEST_NAME));
    bytes.resize(sector, 0);
    bytes
}

/// Text up to its end in C, never longer than a name can be.
fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().take(LONGEST_NAME).position(|&b| b == 0);
    String::from_utf8_lossy(&bytes[..end.unwrap_or(LONGEST_NAME.min(bytes.len()))]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECTOR: usize = 512;
    /// What sbd 1.5.2 writes for these numbers.
    const ITS_HEADER: &[u8] = &[
        0x53, 0x42, 0x44, 0x5f, 0x53, 0x42, 0x44, 0x5f, 0x02, 0xff, 0x00, 0x00, 0x00, 0x00, 0x02,
        0x00, 0x00, 0x00, 0x00, 0x05, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00,
        0x00, 0x0a, 0x01, 0x75, 0x9c, 0x8c, 0xc9, 0x5b, 0x74, 0x43, 0x16, 0xa4, 0x33, 0xd0, 0xe5,
        0xfc, 0xfd, 0xc8, 0x40,
    ];

    fn header() -> Header {
        let uuid = u128::from_str_radix("759c8cc95b744316a433d0e5fcfdc840", 16).unwrap();
        Header::new(uuid.to_be_bytes(), SECTOR, Timeouts::default())
    }

    #[test]
    fn a_header_is_that_of_sbd() {
        let bytes = header().encode();
        assert_eq!((bytes.len(), &bytes[..ITS_HEADER.len()]), (SECTOR, ITS_HEADER));
        assert!(bytes[ITS_HEADER.len()..].iter().all(|&b| b == 0));
        assert_eq!(Header::decode(&bytes), Ok(header()));
    }

    #[test]
    fn what_is_no_header_is_told_apart() {
        let bytes = header().encode();
        assert_eq!(Header::decode(&[0; SECTOR]), Err(NoHeader::Missing));
        assert_eq!(Header::decode(&bytes[..20]), Err(NoHeader::Missing));
        let other = |at: usize, byte| {
            let mut bytes = bytes.clone();
            bytes[at] = byte;
            Header::decode(&bytes)
        };
        assert_eq!(other(8, 3), Err(NoHeader::Version(3)));
        assert_eq!(other(14, 16), Err(NoHeader::Sector { written: 4096, actual: SECTOR }));
        assert_eq!(other(32, 0).map(|h| (h.uuid, h.version())), Ok((None, "2.0".into())));
    }

    #[test]
    fn a_slot_has_an_owner_and_a_message() {
        let (owner, mail) = (owner("n1", SECTOR), mail(Message::Reset, "n2", SECTOR));
        assert_eq!((&owner[..4], &mail[..4]), (&b"\x01n1\0"[..], &b"\x02n2\0"[..]));
        let slot = Slot::decode(7, &owner, &mail).unwrap();
        assert_eq!((slot.is_of("N1"), slot.message, &*slot.from), (true, Message::Reset, "n2"));
        assert_eq!(Slot::decode(7, &[0; SECTOR], &mail), None);
        assert_eq!((owner_sector(254), mail_sector(254)), (509, 510));
    }

    #[test]
    fn no_byte_of_a_disk_is_too_strange() {
        let slot = Slot::decode(0, &[0xff; SECTOR], &[0xfe; SECTOR]).unwrap();
        assert_eq!((slot.message, slot.message.as_str()), (Message::Unknown(0xfe), "undefined"));
        assert_eq!(slot.node.chars().count(), LONGEST_NAME);
        assert_eq!(Slot::decode(0, &[], &[]), None);
        assert_eq!(Slot::decode(0, &[1], &[0]).map(|slot| slot.node), Some(String::new()));
    }

    #[test]
    fn messages_go_by_their_names() {
        for (number, (message, name)) in (0..).zip(Message::WORDS) {
            assert_eq!((Message::parse(name), message.as_str()), (Some(message), name));
            assert_eq!((message.to_byte(), Message::from_byte(number)), (number, message));
        }
        assert_eq!(Message::parse("undefined"), None);
    }
}
