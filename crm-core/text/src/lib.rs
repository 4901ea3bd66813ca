//! Reads the text files that administrators edit.
//!
//! A file may be UTF-8, with or without a byte order mark, or UTF-16 with one. Lines may end with LF,
//! CRLF or CR; in the result they end with LF. A line that is not valid UTF-8 (typically a comment in
//! Latin-1 or GBK) is decoded as Latin-1, which keeps every byte. The caller chooses where its format
//! allows such lines: see [`Text`].

pub mod atomic;
pub mod environment;

use std::collections::HashSet;
use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use encoding_rs::UTF_8;
use encoding_rs::mem::{decode_latin1, encode_latin1_lossy};

/// The size limit of a configuration file, in bytes.
pub const CONFIG_LIMIT: u64 = 16 << 20;

/// Why the content of a file cannot be used as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotText {
    /// The line contains a NUL byte.
    Binary(usize),
    /// The file has a UTF-16 byte order mark, but is not valid UTF-16.
    DamagedUtf16,
    /// The line is not UTF-8, in a place where the encoding matters.
    NotUtf8(usize),
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Binary(line) => write!(
                f,
                "it has zero bytes in line {line}, so it is not text (UTF-16 needs a byte order mark)"
            ),
            Self::DamagedUtf16 => f.write_str("it is damaged UTF-16 text"),
            Self::NotUtf8(line) => {
                write!(f, "it is not UTF-8 text in line {line}; iconv can convert it")
            }
        }
    }
}

impl std::error::Error for NotText {}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(ErrorKind::InvalidData, error)
    }
}

/// The decoded content of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Text {
    text: String,
    /// The numbers (from 1, ascending) of the lines that were decoded as Latin-1.
    legacy: Vec<usize>,
}

impl Text {
    /// Decodes the content of a file.
    ///
    /// # Errors
    /// The content is binary or damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, NotText> {
        let (text, encoding, has_errors) = UTF_8.decode(bytes);
        if has_errors && encoding != UTF_8 {
            return Err(NotText::DamagedUtf16);
        }

        let mut text = text.into_owned();
        if text.contains('\r') {
            text = text.replace("\r\n", "\n").replace('\r', "\n");
        }
        if let Some((before, _)) = text.split_once('\0') {
            return Err(NotText::Binary(before.split('\n').count()));
        }

        Ok(if has_errors { Self::keeping_bytes(bytes) } else { Self { text, legacy: Vec::new() } })
    }

    /// A text whose undecodable lines keep every byte. Corosync, keepalived and ldirectord compare bytes, so a
    /// replacement character would change a cluster's name, or the answer that a health check expects.
    fn keeping_bytes(bytes: &[u8]) -> Self {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let raw_lines = bytes
            .split(|byte| *byte == b'\n')
            .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
            .flat_map(|line| line.split(|byte| *byte == b'\r'));

        let mut lines = Vec::new();
        let mut legacy = Vec::new();
        for (number, line) in (1..).zip(raw_lines) {
            if let Ok(line) = str::from_utf8(line) {
                lines.push(line.into());
            } else {
                lines.push(decode_latin1(line));
                legacy.push(number);
            }
        }
        Self { text: lines.join("\n"), legacy }
    }

    /// The text, with lines in unknown encodings as Latin-1.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The text, for formats whose own programs accept any bytes.
    pub fn lenient(self) -> String {
        self.text
    }

    /// The text, for formats in which every character matters.
    ///
    /// # Errors
    /// A line is not UTF-8.
    pub fn strict(self) -> Result<String, NotText> {
        self.legacy.first().map_or(Ok(self.text), |line| Err(NotText::NotUtf8(*line)))
    }

    /// The text, for formats with `#` comments whose values would be stored wrongly if their encoding
    /// were guessed.
    ///
    /// # Errors
    /// A line is not UTF-8 outside of its comment.
    pub fn strict_outside_comments(self) -> Result<String, NotText> {
        let wrong = self.legacy_lines().find(|(_, line)| !before_comment(line).is_ascii());
        match wrong {
            Some((number, _)) => Err(NotText::NotUtf8(number)),
            None => Ok(self.text),
        }
    }

    /// Whether the line with this number (from 1) was not UTF-8. Each of its characters is one byte of
    /// the file.
    pub fn is_legacy(&self, line: usize) -> bool {
        self.legacy.binary_search(&line).is_ok()
    }

    /// The bytes to write for an edited version of this text: UTF-8, except that unchanged lines in
    /// another encoding keep their original bytes.
    pub fn encode_edited(&self, edited: &str) -> Vec<u8> {
        let legacy: HashSet<&str> = self.legacy_lines().map(|(_, line)| line).collect();
        let lines = edited.split('\n').map(|line| match legacy.contains(line) {
            true => encode_latin1_lossy(line),
            false => line.as_bytes().into(),
        });
        lines.collect::<Vec<_>>().join(&b'\n')
    }

    fn legacy_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let text = if self.legacy.is_empty() { "" } else { &self.text };
        (1..).zip(text.split('\n')).filter(|(number, _)| self.is_legacy(*number))
    }
}

/// The part of a line before a `#` that begins a word outside quotes.
fn before_comment(line: &str) -> &str {
    let (mut quote, mut previous) = (None, ' ');
    for (at, c) in line.char_indices() {
        match (quote, c) {
            _ if previous == '\\' => {}
            (None, '#') if previous.is_ascii_whitespace() => return &line[..at],
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            _ => {}
        }
        previous = c;
    }
    line
}

/// Reads all of `source`, whose `size` may be known.
///
/// # Errors
/// It cannot be read, or has more than `limit` bytes.
pub fn read_bounded(source: impl Read, size: Option<u64>, limit: u64) -> io::Result<Vec<u8>> {
    let too_large = || {
        io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than {} MiB", limit >> 20))
    };
    if size.is_some_and(|size| size > limit) {
        return Err(too_large());
    }
    let mut bytes = Vec::with_capacity(usize::try_from(size.unwrap_or(0)).unwrap_or(0));
    source.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit { Err(too_large()) } else { Ok(bytes) }
}

/// Reads and decodes a configuration file.
///
/// # Errors
/// It cannot be read, is larger than [`CONFIG_LIMIT`], or is not text. The error does not name the file.
pub fn read(path: impl AsRef<Path>) -> io::Result<Text> {
    let file = std::fs::File::open(path)?;
    let size = file.metadata()?.len();
    Ok(Text::decode(&read_bounded(file, Some(size), CONFIG_LIMIT)?)?)
}

/// Like [`read`], for a file that need not exist.
///
/// # Errors
/// The file exists and cannot be read. Such a file must never be treated as an empty one.
pub fn read_optional(path: impl AsRef<Path>) -> io::Result<Option<Text>> {
    match read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8]) -> Text {
        Text::decode(bytes).unwrap()
    }

    #[test]
    fn encodings_and_line_ends_give_the_same_text() {
        let utf16 = |unit: fn(u16) -> [u8; 2]| {
            "\u{feff}a: é\r\n\r\nb\r\n".encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        for bytes in [
            "a: é\n\nb\n".into(),
            "\u{feff}a: é\r\n\r\nb\r\n".into(),
            "a: é\r\rb\r".into(),
            b"a: \xe9\n\r\nb\n".to_vec(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_str(), "a: é\n\nb\n", "{bytes:?}");
        }
        assert_eq!(Text::decode(b"a\nb\0"), Err(NotText::Binary(2)));
        assert_eq!(Text::decode(b"\xff\xfea"), Err(NotText::DamagedUtf16));
    }

    #[test]
    fn a_legacy_comment_does_not_change_other_lines() {
        let text = decode(b"# gr\xfc\xdf\nname=\xc3\xa9 \nx=1 # \xd6\xd0\n");
        assert_eq!(text.clone().strict(), Err(NotText::NotUtf8(1)));
        assert_eq!(text.strict_outside_comments().unwrap(), "# grüß\nname=é \nx=1 # ÖÐ\n");
        for value in
            [&b"\nx=\xfc\n"[..], b"\nx=\"a #\xfc\"\n", b"\nx=a#\xfc\n", b"\r\xfc", b"\r\n\xfc"]
        {
            assert_eq!(decode(value).strict_outside_comments(), Err(NotText::NotUtf8(2)));
        }
    }

    #[test]
    fn an_edit_keeps_the_bytes_of_unchanged_lines() {
        let text = decode(b"# \xd6\xd0\xce\xc4\r\ntoken: 1\r\n");
        let edited = text.as_str().replace("token: 1", "token: 2\nname: é");
        assert_eq!(text.encode_edited(&edited), b"# \xd6\xd0\xce\xc4\ntoken: 2\nname: \xc3\xa9\n");
    }

    #[test]
    fn only_a_missing_file_is_no_file() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
        assert_eq!(read_optional(directory.join("missing")).unwrap(), None);
        assert!(read_optional(directory).is_err());
        let endless = read_bounded(io::repeat(b'x'), None, 1 << 20).unwrap_err();
        assert_eq!(endless.to_string(), "it is larger than 1 MiB");
    }
}
