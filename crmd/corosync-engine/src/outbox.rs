//! This node's messages, from when they are queued until CPG has delivered them back.
//!
//! Corosync may drop a message that it has accepted, and it reports no error. Frames are therefore numbered and kept.
//! Receivers accept them only in sequence, and after a loss all that are outstanding are sent again.

use std::collections::VecDeque;

use bytes::Bytes;
use crm_messaging::engine::MAX_MESSAGE;
use crm_messaging::group::SendError;

use crate::wire::Piece;

/// The most content in a frame. Above 1 MiB libcpg would fragment by itself, and give up at any change of the group.
const FRAME: usize = 64 << 10;
/// What a message is counted as beyond its length.
const OVERHEAD: usize = 16;
/// The most frames with content that are outstanding.
const WINDOW: usize = 16;
/// No message is accepted while more than this is queued.
const MAX_QUEUED: usize = 16 << 20;

/// The content of one frame.
#[derive(Clone)]
pub struct Content {
    pub sequence: u64,
    pub pieces: Vec<Piece>,
    pub leaves: bool,
}

#[derive(Default)]
pub struct Outbox {
    messages: VecDeque<Bytes>,
    bytes: usize,
    /// The first message that is not completely in a frame, and how much of it is.
    cursor: (usize, usize),
    outstanding: VecDeque<Content>,
    /// How many of the outstanding frames have been sent since the last loss.
    sent: usize,
    sequence: u64,
}

impl Outbox {
    pub fn push(&mut self, message: &Bytes) -> Result<(), SendError> {
        if message.len() > MAX_MESSAGE {
            return Err(SendError::TooLarge);
        }
        if self.bytes > MAX_QUEUED {
            return Err(SendError::Full);
        }
        self.bytes += message.len() + OVERHEAD;
        self.messages.push_back(message.clone());
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.outstanding.is_empty()
    }

    /// Removes all messages.
    pub fn take(&mut self) -> VecDeque<Bytes> {
        std::mem::take(self).messages
    }

    /// A view begins. An unfinished message starts again, because new members lack its beginning.
    pub fn restart(&mut self) {
        *self = Outbox {
            messages: std::mem::take(&mut self.messages),
            bytes: self.bytes,
            ..Outbox::default()
        };
    }

    /// A frame was lost. Returns how many are sent again.
    pub fn rewind(&mut self) -> usize {
        std::mem::take(&mut self.sent)
    }

    /// Adds the announcement of a clean leave. The outbox must be empty.
    pub fn push_leave(&mut self) {
        self.add_frame(Vec::new(), true);
    }

    fn add_frame(&mut self, pieces: Vec<Piece>, leaves: bool) {
        self.sequence += 1;
        self.outstanding.push_back(Content { sequence: self.sequence, pieces, leaves });
    }

    /// The next frame to send, if the window has room.
    pub fn next(&mut self) -> Option<Content> {
        if self.sent == self.outstanding.len()
            && self.sent < WINDOW
            && self.cursor.0 < self.messages.len()
        {
            let pieces = self.cut();
            self.add_frame(pieces, false);
        }
        let content = self.outstanding.get(self.sent)?.clone();
        self.sent += 1;
        Some(content)
    }

    fn cut(&mut self) -> Vec<Piece> {
        let (mut pieces, mut room) = (Vec::new(), FRAME);
        while let Some(message) = self.messages.get(self.cursor.0).filter(|_| room > 0) {
            let (index, start) = self.cursor;
            let end = message.len().min(start + room);
            let continues = end < message.len();
            pieces.push(Piece { data: message.slice(start..end), continues });
            room = room.saturating_sub(end - start + OVERHEAD);
            self.cursor = if continues { (index, end) } else { (index + 1, 0) };
        }
        pieces
    }

    /// The oldest outstanding frame has been accepted. Returns the number of messages that it completes.
    pub fn acknowledge(&mut self) -> usize {
        let Some(content) = self.outstanding.pop_front() else { return 0 };
        self.sent = self.sent.saturating_sub(1);
        let complete = content.pieces.iter().filter(|piece| !piece.continues).count();
        self.bytes -=
            self.messages.drain(..complete).map(|message| message.len() + OVERHEAD).sum::<usize>();
        self.cursor.0 -= complete;
        complete
    }
}
