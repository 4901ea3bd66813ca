//! The content of a handshake packet: two flags, a challenge and an answer.
//!
//! The first bytes of the challenge's field are the sender's [`Boot`], even if there is no challenge. An answer repeats
//! the whole field. A node of release 0.5 has random bytes or zeros there, so each of its starts looks like a new boot.

use super::header::field;

/// Random bytes that a peer has to send back, which proves that its session is live.
pub(super) type Challenge = [u8; 16];

/// Identifies one boot of one machine or container. Two daemons of a node cannot run in it at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Boot(pub [u8; BOOT_LENGTH]);

const BOOT_LENGTH: usize = 4;
const CHALLENGE_AT: usize = 2;
const ANSWER_AT: usize = CHALLENGE_AT + size_of::<Challenge>();
const LENGTH: usize = ANSWER_AT + size_of::<Challenge>();

#[derive(Clone, Copy)]
pub(super) struct Hello {
    /// The sender's challenge to the receiver.
    pub(super) challenge: Option<Challenge>,
    /// The receiver's challenge, sent back.
    pub(super) answer: Option<Challenge>,
}

impl Hello {
    pub(super) fn read(body: &[u8]) -> Option<Hello> {
        if body.len() != LENGTH {
            return None;
        }

        Some(Hello {
            challenge: (body[0] == 1).then(|| field(body, CHALLENGE_AT)),
            answer: (body[1] == 1).then(|| field(body, ANSWER_AT)),
        })
    }

    /// The boot of the sender of this hello.
    pub(super) fn read_boot(body: &[u8]) -> Option<Boot> {
        (body.len() == LENGTH).then(|| Boot(field(body, CHALLENGE_AT)))
    }

    /// Whether it answers this challenge.
    pub(super) fn answers(&self, challenge: &Challenge) -> bool {
        self.answer.is_some_and(|answer| answer[BOOT_LENGTH..] == challenge[BOOT_LENGTH..])
    }

    pub(super) fn bytes(&self, boot: Boot) -> [u8; LENGTH] {
        let mut bytes = [0; LENGTH];
        bytes[0] = u8::from(self.challenge.is_some());
        bytes[1] = u8::from(self.answer.is_some());
        bytes[CHALLENGE_AT..ANSWER_AT].copy_from_slice(&self.challenge.unwrap_or_default());
        bytes[CHALLENGE_AT..][..BOOT_LENGTH].copy_from_slice(&boot.0);
        bytes[ANSWER_AT..].copy_from_slice(&self.answer.unwrap_or_default());
        bytes
    }
}
