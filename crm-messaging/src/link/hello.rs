//! The content of a handshake packet: two flags, a challenge and an answer.

use super::header::field;

/// Random bytes that a peer has to send back, which proves that its session is live.
pub(super) type Challenge = [u8; 16];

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

    pub(super) fn bytes(&self) -> [u8; LENGTH] {
        let mut bytes = [0; LENGTH];
        bytes[0] = u8::from(self.challenge.is_some());
        bytes[1] = u8::from(self.answer.is_some());
        bytes[CHALLENGE_AT..ANSWER_AT].copy_from_slice(&self.challenge.unwrap_or_default());
        bytes[ANSWER_AT..].copy_from_slice(&self.answer.unwrap_or_default());
        bytes
    }
}
