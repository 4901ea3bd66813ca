//! The lines of a file of keepalived or ldirectord. Both programs work on bytes, so a text that a health check expects,
//! or the name of an included file, may be in any encoding.

use std::borrow::Cow;

use crm_text::Text;

/// The lines with their numbers (from 1). In one that is not UTF-8, each character stands for one byte of the file.
pub fn numbered(text: &Text) -> impl Iterator<Item = (usize, Cow<'_, str>)> {
    (1..).zip(text.as_str().lines()).map(|(number, line)| match text.undecodable_line(number) {
        Some(bytes) => (number, bytes.iter().copied().map(char::from).collect()),
        None => (number, line.into()),
    })
}
