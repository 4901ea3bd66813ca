//! Text to tree, with bounds on everything that comes from outside.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};
use std::sync::Arc;

use quick_xml::Reader;
use quick_xml::events::{BytesRef, BytesStart, Event};

use super::element::{Child, Element};
use super::lines::{Lines, Place};
use super::tag::{End, Tag, is_blank};
use crate::interner::Interner;

/// What a document may cost before it is refused.
#[derive(Clone, Copy, Debug)]
pub struct ParseLimits {
    /// Nested elements.
    pub depth: usize,
    /// Elements in all.
    pub elements: usize,
    /// Attributes of one element.
    pub attributes: usize,
}

impl Default for ParseLimits {
    fn default() -> ParseLimits {
        ParseLimits { depth: 128, elements: 8_000_000, attributes: 256 }
    }
}

/// Why a document was refused, and where (line and column count from 1).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct ParseError {
    /// Line of the trouble.
    pub line: usize,
    /// Column of the trouble, in characters.
    pub column: usize,
    /// What is wrong.
    pub message: String,
}

/// Why nothing could be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The source failed.
    #[error(transparent)]
    Source(#[from] io::Error),
    /// The document was refused.
    #[error(transparent)]
    Document(#[from] ParseError),
}

/// Takes parts of a document for itself while it is read: what is inside them never becomes
/// elements. The rules for what is well-formed, and the limits, are the same there.
pub trait Aside {
    /// Whether the inside of the element that was just opened is taken. `open` are the elements
    /// that are open, the outermost first, with what they contain so far.
    fn takes(&mut self, open: &[Element]) -> bool;

    /// A tag inside of what is taken.
    fn open(&mut self, tag: &Tag);

    /// The end of the latest tag that is open.
    fn close(&mut self);
}

/// Takes nothing.
impl Aside for () {
    fn takes(&mut self, _: &[Element]) -> bool {
        false
    }

    fn open(&mut self, _: &Tag) {}

    fn close(&mut self) {}
}

/// Parses one document with the default limits.
///
/// # Errors
/// Malformed XML, a document type declaration (no entity is ever expanded but the five
/// predefined ones and character references), or a limit exceeded.
pub fn parse(text: &str) -> Result<Element, ParseError> {
    parse_with_limits(text, ParseLimits::default())
}

/// [`parse`] with other limits.
///
/// # Errors
/// As [`parse`].
pub fn parse_with_limits(text: &str, limits: ParseLimits) -> Result<Element, ParseError> {
    read(text.as_bytes(), limits, &mut ()).map_err(|error| match error {
        ReadError::Document(refused) => refused,
        ReadError::Source(error) => Place::START.refuse(error.to_string()),
    })
}

/// Reads one document piece by piece; `aside` may take parts of it.
///
/// # Errors
/// The source failed, or the document is refused as by [`parse`].
pub fn read(
    source: impl Read,
    limits: ParseLimits,
    aside: &mut dyn Aside,
) -> Result<Element, ReadError> {
    let mut reader = Reader::from_reader(Lines::new(source));
    // The builder knows what is open.
    reader.config_mut().check_end_names = false;
    reader.config_mut().allow_unmatched_ends = true;
    let mut builder = Builder {
        limits,
        aside,
        inside: 0,
        names: Interner::default(),
        stack: Vec::new(),
        depth: 0,
        tags: Vec::new(),
        elements: 0,
        root: None,
    };
    let mut buffer = Vec::new();
    let mut behind_tag = false;
    loop {
        if behind_tag && builder.root.is_none() && builder.tag_of(reader.get_mut())? {
            continue;
        }
        reader.get_mut().set_mark();
        buffer.clear();
        let event = reader.read_event_into(&mut buffer);
        behind_tag = matches!(event, Ok(Event::Start(_) | Event::Empty(_) | Event::End(_)));
        let step = match event {
            Ok(Event::Eof) => {
                let place = reader.get_ref().mark();
                return Ok(builder.finish().map_err(|text| place.refuse(text))?);
            }
            Err(quick_xml::Error::Io(error)) => {
                return Err(io::Error::new(error.kind(), error).into());
            }
            Ok(event) if builder.root.is_none() => builder.event(&event),
            Ok(Event::Comment(_) | Event::PI(_)) => Ok(()),
            Ok(Event::Text(t)) if t.trim().is_empty() => Ok(()),
            Ok(_) => Err("unexpected content after the document".into()),
            Err(error) => Err(error.to_string()),
        };
        step.map_err(|text| reader.get_ref().mark().refuse(text))?;
    }
}

struct Builder<'a> {
    limits: ParseLimits,
    aside: &'a mut dyn Aside,
    /// Open tags inside of what is taken, the one around them included.
    inside: usize,
    names: Interner,
    stack: Vec<Element>,
    /// Open tags.
    depth: usize,
    /// The latest tag at each depth: first those that are open. Tags that are alike are at the same
    /// depth.
    tags: Vec<Tag>,
    elements: usize,
    root: Option<Element>,
}

impl Builder<'_> {
    /// Reads the next tag without the help of the library, if nothing is odd about it and it lies
    /// within the piece that was read; else, nothing happens but that blanks are skipped.
    ///
    /// Nearly all of a document is such tags. The library looks at each quotation mark of a tag,
    /// copies the tag and cannot see what is alike in all of them: that takes many times as long.
    /// Only to be used behind a tag, where blanks mean nothing.
    fn tag_of<R: Read>(&mut self, lines: &mut Lines<R>) -> Result<bool, ReadError> {
        let piece = lines.fill_buf()?;
        // Blanks before anything but a tag may be the beginning of a text.
        let blanks = piece.iter().take_while(|byte| is_blank(**byte)).count();
        if !matches!(piece[blanks..], [b'<', next, ..] if !matches!(next, b'!' | b'?')) {
            return Ok(false);
        }
        lines.consume(blanks);
        lines.set_mark();
        let text = lines.fill_buf()?;
        let length = match text {
            [b'<', b'/', rest @ ..] => {
                let Some(open) = self.innermost() else { return Ok(false) };
                if !rest.strip_prefix(open.as_bytes()).is_some_and(|rest| rest.starts_with(b">")) {
                    return Ok(false);
                }
                let length = open.len() + "</>".len();
                self.close();
                length
            }
            _ => {
                let most = self.limits.attributes;
                let (tag, names) = self.next_tag();
                let Ok((end, length)) = tag.read(text, most, names) else { return Ok(false) };
                self.open().map_err(|text| lines.mark().refuse(text))?;
                if end == End::Empty {
                    self.close();
                }
                length
            }
        };
        lines.consume(length);
        Ok(true)
    }

    /// The name of the innermost element that is open.
    fn innermost(&self) -> Option<&str> {
        Some(self.tags[self.depth.checked_sub(1)?].name())
    }

    /// Where the next tag that opens an element belongs.
    fn next_tag(&mut self) -> (&mut Tag, &mut Interner) {
        if self.tags.len() <= self.depth {
            self.tags.resize_with(self.depth + 1, Tag::default);
        }
        (&mut self.tags[self.depth], &mut self.names)
    }

    fn event(&mut self, event: &Event<'_>) -> Result<(), String> {
        match event {
            Event::Start(tag) => self.take(tag)?,
            Event::Empty(tag) => {
                self.take(tag)?;
                self.close();
            }
            Event::End(tag) => {
                let name = tag.name().into_inner();
                match self.innermost() {
                    None => return Err(format!("</{name}> has no start tag")),
                    Some(open) if open != name => {
                        return Err(format!("</{name}> stands where <{open}> has to end"));
                    }
                    Some(_) => self.close(),
                }
            }
            Event::Text(text) => self.text(&plain(text))?,
            Event::CData(text) => self.text(&plain(text))?,
            Event::GeneralRef(reference) => self.text(&referenced(reference)?)?,
            Event::Comment(text) => self.add(Child::Comment((**text).into())),
            Event::DocType(_) => return Err("document type declarations are not accepted".into()),
            Event::Decl(_) | Event::PI(_) | Event::Eof => {}
        }
        Ok(())
    }

    fn take(&mut self, start: &BytesStart<'_>) -> Result<(), String> {
        let most = self.limits.attributes;
        let name = start.name().into_inner();
        let text = format!("<{name}{}>", start.attributes_raw());
        let (tag, names) = self.next_tag();
        let read = tag.read(text.as_bytes(), most, names)?;
        if read != (End::Open, text.len()) || tag.name() != name {
            return Err(format!("'{text}' is not a tag"));
        }
        self.open()
    }

    /// Opens the element whose tag was read.
    fn open(&mut self) -> Result<(), String> {
        self.elements += 1;
        if self.depth >= self.limits.depth {
            return Err(format!("elements are nested deeper than {}", self.limits.depth));
        }
        if self.elements > self.limits.elements {
            return Err(format!("more than {} elements", self.limits.elements));
        }
        let tag = &self.tags[self.depth];
        self.depth += 1;
        if self.inside > 0 {
            self.inside += 1;
            self.aside.open(tag);
            return Ok(());
        }
        self.stack.push(tag.element());
        if self.aside.takes(&self.stack) {
            self.inside = 1;
            // Who takes this knows nothing of the tags before.
            self.tags.truncate(self.depth);
        }
        Ok(())
    }

    /// Closes the innermost element that is open.
    fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        if self.inside > 0 {
            self.inside -= 1;
            if self.inside > 0 {
                self.aside.close();
                return;
            }
        }
        self.drop_blanks();
        if let Some(done) = self.stack.pop() {
            if self.stack.is_empty() {
                self.root = Some(done);
            } else {
                self.add(Child::Element(Arc::new(done)));
            }
        }
    }

    fn text(&mut self, text: &str) -> Result<(), String> {
        // As characters or as references to them.
        let control =
            |c: &char| c.is_ascii_control() && !matches!(c, '\t' | '\n' | '\r' | '\u{7f}');
        if let Some(c) = text.chars().find(control) {
            return Err(format!("the character U+{:04X} is not allowed in text", u32::from(c)));
        }
        let Some(open) = self.stack.last_mut() else {
            return if text.trim().is_empty() {
                Ok(())
            } else {
                Err("text outside the document element".into())
            };
        };
        if self.inside > 0 {
            return Ok(());
        }
        if let Some(Child::Text(last)) = open.nodes_mut().last_mut() {
            *last = format!("{last}{text}").into();
        } else {
            open.nodes_mut().push(Child::Text(text.into()));
        }
        Ok(())
    }

    /// Blanks between tags mean nothing; only at the next tag is it known that they are no
    /// beginning of a text.
    fn drop_blanks(&mut self) {
        let Some(open) = self.stack.last_mut().filter(|_| self.inside == 0) else { return };
        if let Some(Child::Text(text)) = open.nodes().last()
            && text.trim().is_empty()
        {
            open.nodes_mut().pop();
        }
    }

    fn add(&mut self, child: Child) {
        self.drop_blanks();
        if let Some(open) = self.stack.last_mut().filter(|_| self.inside == 0) {
            open.nodes_mut().push(child);
        }
    }

    fn finish(&mut self) -> Result<Element, String> {
        self.root.take().ok_or_else(|| match self.stack.last() {
            Some(open) => format!("the document ends inside <{}>", open.name()),
            None => "no element found".into(),
        })
    }
}

/// Character data with the line ends that XML gives it. What is written later would be read as
/// something else otherwise.
fn plain(text: &str) -> Cow<'_, str> {
    if text.contains('\r') {
        return text.replace("\r\n", "\n").replace('\r', "\n").into();
    }
    text.into()
}

/// What a reference stands for.
fn referenced(reference: &BytesRef<'_>) -> Result<String, String> {
    match reference.resolve_char_ref() {
        Ok(Some(character)) => Ok(character.to_string()),
        Ok(None) => quick_xml::escape::resolve_predefined_entity(reference)
            .map(str::to_string)
            .ok_or_else(|| format!("unknown entity '&{};'", &**reference)),
        Err(error) => Err(error.to_string()),
    }
}
