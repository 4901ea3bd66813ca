//! Makes a message smaller without touching its end, which has the command.

use crate::notify::{Batch, Message};

/// A body of at most this many bytes is not divided.
const SMALL_BODY: usize = 400;
/// A shortened message keeps this many of its last lines.
const KEPT_LINES: usize = 3;

/// Two messages with the same subject, divided between lines if there are several.
pub fn halves(message: &Message) -> Option<[Message; 2]> {
    let body = message.body.trim_end();
    if body.len() <= SMALL_BODY {
        return None;
    }

    let middle = body.floor_char_boundary(body.len() / 2);
    let line_starts = body.match_indices('\n').map(|(index, _)| index + 1);
    let nearest = line_starts.min_by_key(|start| start.abs_diff(middle));
    let (head, tail) = message.body.split_at(nearest.unwrap_or(middle));

    Some([head, tail].map(|part| Message { body: part.into(), ..message.clone() }))
}

/// The subject and the last lines of a batch with one message.
pub fn shortened(batch: &Batch) -> Option<Batch> {
    let [message] = &batch.messages[..] else { return None };
    let (end_of_omitted, _) = message.body.trim_end().rmatch_indices('\n').nth(KEPT_LINES - 1)?;
    let body = format!("...{}", &message.body[end_of_omitted..]);

    let mut remarks = batch.remarks.clone();
    remarks.push("The full text was refused.".into());
    Some(Batch { messages: vec![Message { body, ..message.clone() }], remarks })
}
