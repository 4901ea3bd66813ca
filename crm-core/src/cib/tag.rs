//! Tags with their attributes, as they are read.

use std::ops::Range;
use std::sync::Arc;

use memchr::{memchr, memchr2};
use quick_xml::XmlVersion;
use quick_xml::events::attributes::Attribute as Escaped;
use quick_xml::name::QName;

use super::element::Element;
use crate::interner::Interner;

/// A tag that was read, and what is known from it of the next one in its place.
///
/// Attributes are most of a document, and taking them apart is most of reading it. But most tags
/// have the names of the one before and many of its values: what is written alike needs only to be
/// compared. Hence not the library's iterator, which takes many times as long.
#[derive(Default)]
pub struct Tag {
    /// All of it, as it is written.
    text: String,
    name: Arc<str>,
    attributes: Vec<Attribute>,
    /// How many attributes are read of the tag that is being read; the others are those of the one
    /// before.
    count: usize,
    /// Where in the text of the one before the first of the others is.
    before: usize,
    alike: bool,
}

/// One attribute, ` NAME="VALUE"` with the blanks before it.
struct Attribute {
    name: Arc<str>,
    /// What is before its value, in bytes.
    value: usize,
    /// All of it, in bytes.
    length: usize,
    /// The value, if it means something else than what is written.
    meant: Option<Box<str>>,
    /// Whether the tag before had another value.
    new: bool,
}

/// What ends a tag that opens an element.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum End {
    /// `>`
    Open,
    /// `/>`
    Empty,
}

impl Tag {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Names and values in document order.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parts().map(|(begin, attribute)| (&*attribute.name, self.value(begin, attribute)))
    }

    /// True if the tag before in this place had the same name, and attributes of the same names in
    /// the same order. "Before" does not reach back over the beginning of what is taken
    /// [aside](super::Aside).
    pub fn is_alike(&self) -> bool {
        self.alike
    }

    /// Those of the [`attributes`](Tag::attributes) that the tag before did not have; all, unless
    /// the two are [alike](Tag::is_alike).
    pub fn news(&self) -> impl Iterator<Item = (&str, &str)> {
        let news = self.parts().filter(|(_, attribute)| attribute.new || !self.alike);
        news.map(|(begin, attribute)| (&*attribute.name, self.value(begin, attribute)))
    }

    /// The element that it opens.
    pub(super) fn element(&self) -> Element {
        let pair = |(begin, attribute): (usize, &Attribute)| {
            (attribute.name.clone(), self.value(begin, attribute).into())
        };
        Element::with_parts(self.name.clone(), self.parts().map(pair).collect())
    }

    /// The attributes, and where in the text each begins.
    fn parts(&self) -> impl Iterator<Item = (usize, &Attribute)> {
        let mut end = 1 + self.name.len();
        self.attributes.iter().map(move |attribute| {
            let begin = end;
            end += attribute.length;
            (begin, attribute)
        })
    }

    fn value<'a>(&'a self, begin: usize, attribute: &'a Attribute) -> &'a str {
        let written = || &self.text[begin + attribute.value..begin + attribute.length - 1];
        attribute.meant.as_deref().unwrap_or_else(written)
    }

    /// Reads the tag at the beginning of a text, and says how it ends and how long it is.
    ///
    /// # Errors
    /// The tag goes on behind the text, is not well-formed, has an attribute twice, or more than
    /// `most` of them. Nothing is known of it then.
    pub(super) fn read(
        &mut self,
        text: &[u8],
        most: usize,
        names: &mut Interner,
    ) -> Result<(End, usize), String> {
        let read = self.read_parts(text, most, names);
        let read = read.and_then(|(end, length)| {
            self.text.clear();
            self.text.push_str(std::str::from_utf8(&text[..length]).map_err(|e| e.to_string())?);
            Ok((end, length))
        });
        if read.is_err() {
            *self = Tag::default();
        }
        read
    }

    fn read_parts(
        &mut self,
        text: &[u8],
        most: usize,
        names: &mut Interner,
    ) -> Result<(End, usize), String> {
        self.count = 0;
        self.before = 1 + self.name.len();
        let mut at = self.read_name(text, names)?;
        loop {
            at = self.follow(text, at);
            let rest = &text[at..];
            let blanks = rest.iter().take_while(|b| is_blank(**b)).count();
            let (end, length) = match rest[blanks..] {
                [b'>', ..] => (End::Open, 1),
                [b'/', b'>', ..] => (End::Empty, 2),
                _ => {
                    at = self.other(text, at, most, names)?;
                    continue;
                }
            };
            if self.count < self.attributes.len() {
                self.attributes.truncate(self.count);
                self.alike = false;
            }
            return Ok((end, at + blanks + length));
        }
    }

    /// Reads `<NAME` and says how long it is.
    fn read_name(&mut self, text: &[u8], names: &mut Interner) -> Result<usize, String> {
        let rest = text.strip_prefix(b"<").unwrap_or_default();
        let ends = |at: &usize| rest.get(*at).is_some_and(|b| ends_tag_name(*b));
        let length = self.name.len();
        self.alike = length > 0 && rest.starts_with(self.name.as_bytes()) && ends(&length);
        if self.alike {
            return Ok(1 + length);
        }
        let length = (0..rest.len()).find(ends).ok_or("a tag is not closed")?;
        let name = std::str::from_utf8(&rest[..length]).map_err(|error| error.to_string())?;
        check_name(name)?;
        self.name = names.share(name);
        Ok(1 + length)
    }

    /// Reads attributes as long as they are those that the tag before had here, with values that
    /// mean what is written. Takes and returns a position in the text.
    fn follow(&mut self, text: &[u8], mut at: usize) -> usize {
        let text_before = self.text.as_bytes();
        // Up to here the tag before goes on as this one does.
        let mut same = 0;
        while let Some(attribute) = self.attributes.get_mut(self.count) {
            let (begin, end) = (self.before, self.before + attribute.length);
            if same < begin {
                same = begin + common(&text_before[begin..], &text[at..]);
            }
            attribute.new = same < end;
            if attribute.new {
                let value = begin + attribute.value;
                if same < value || attribute.meant.is_some() {
                    break;
                }
                let rest = &text[at + same - begin..];
                let Some(more) = find(text_before[value - 1], rest) else { break };
                if !rest[..more].iter().all(|b| is_plain(*b)) {
                    break;
                }
                attribute.length = same - begin + more + 1;
                same = 0;
            }
            at += attribute.length;
            self.before = end;
            self.count += 1;
        }
        at
    }

    /// Reads the next attribute, whatever it is. Takes and returns a position in the text.
    #[cold]
    fn other(
        &mut self,
        text: &[u8],
        begin: usize,
        most: usize,
        names: &mut Interner,
    ) -> Result<usize, String> {
        let tag = &self.name;
        let wrong = |what: &str| format!("in <{tag}>: {what}");
        let (name, written) = split(&text[begin..]).map_err(wrong)?;
        if self.count >= most {
            return Err(format!("<{tag}> has more than {most} attributes"));
        }
        let (value, length) = (written.start, written.end + 1);
        let written = std::str::from_utf8(&text[begin..][written]);
        let meant = written.map_err(|error| error.to_string()).and_then(|text| meant(name, text));
        let meant = meant.map_err(|what| format!("in <{tag} {name}=...>: {what}"))?;
        let new = Attribute { name: names.share(name), value, length, meant, new: true };
        match self.attributes.get_mut(self.count) {
            Some(known) if *known.name == *name => {
                self.before += known.length;
                *known = new;
            }
            _ => {
                check_name(name)?;
                self.attributes.truncate(self.count);
                self.alike = false;
                if self.attributes.iter().any(|known| *known.name == *name) {
                    return Err(format!("<{tag}> has the attribute '{name}' twice"));
                }
                self.attributes.push(new);
            }
        }
        self.count += 1;
        Ok(begin + length)
    }
}

/// The name of the attribute at the beginning of a text, and where its value is.
fn split(text: &[u8]) -> Result<(&str, Range<usize>), &'static str> {
    if !text.first().is_some_and(|b| is_blank(*b)) {
        return Err("a space is missing before an attribute");
    }
    let open = memchr2(b'"', b'\'', text).ok_or("an attribute has no value in quotes")?;
    let length = memchr(text[open], &text[open + 1..]);
    let end = open + 1 + length.ok_or("the value of an attribute has no closing quote")?;
    let name = std::str::from_utf8(&text[..open]).ok();
    let name = name.and_then(|name| trim(name).strip_suffix('=')).map(trim);
    let name = name.filter(|name| !name.is_empty() && !name.bytes().any(ends_name));
    Ok((name.ok_or("an attribute is not NAME=\"VALUE\"")?, open + 1..end))
}

fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| u8::try_from(c).is_ok_and(is_blank))
}

/// What a value means, if that is not what is written.
fn meant(name: &str, value: &str) -> Result<Option<Box<str>>, String> {
    if !value.bytes().any(|b| matches!(b, b'&' | b'\t' | b'\n' | b'\r')) {
        return Ok(None);
    }
    let escaped = Escaped { key: QName(name), value: value.into() };
    let meant = escaped.normalized_value(XmlVersion::Implicit1_0);
    meant.map(|meant| Some(meant.into())).map_err(|error| error.to_string())
}

/// Names of XML; what is not ASCII is taken as it is.
fn check_name(name: &str) -> Result<(), String> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b":_-.".contains(&byte) || byte >= 0x80;
    let begins = |byte: &u8| !byte.is_ascii_digit() && !b"-.".contains(byte);
    if name.as_bytes().first().is_some_and(begins) && name.bytes().all(fits) {
        return Ok(());
    }
    Err(format!("'{name}' is not a name of an element or attribute"))
}

/// How much two texts have in common from their beginning.
fn common(a: &[u8], b: &[u8]) -> usize {
    let (x, y) = (a.as_chunks::<32>().0, b.as_chunks::<32>().0);
    let same = 32 * x.iter().zip(y).take_while(|(x, y)| x == y).count();
    let (a, b) = (&a[same..], &b[same..]);
    let (x, y) = (a.as_chunks::<8>().0, b.as_chunks::<8>().0);
    let words = x.iter().zip(y).map(|(x, y)| u64::from_le_bytes(*x) ^ u64::from_le_bytes(*y));
    if let Some((at, differs)) = words.enumerate().find(|(_, bits)| *bits != 0) {
        return same + 8 * at + (differs.trailing_zeros() / 8) as usize;
    }
    let words = 8 * x.len().min(y.len());
    let rest = a[words..].iter().zip(&b[words..]);
    same + words + rest.take_while(|(x, y)| x == y).count()
}

/// Where a byte is first. Most values are so short that a call takes longer than this.
fn find(byte: u8, text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    const HIGH: u64 = ONES << 7;
    let (words, _) = text.as_chunks::<8>();
    for (at, word) in words.iter().take(2).enumerate() {
        // Zero where the byte is. The lowest bit that is set behind this is that of the first one.
        let other = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
        let found = other.wrapping_sub(ONES) & !other & HIGH;
        if found != 0 {
            return Some(8 * at + (found.trailing_zeros() / 8) as usize);
        }
    }
    let begin = 8 * words.len().min(2);
    memchr(byte, &text[begin..]).map(|at| begin + at)
}

/// What means itself in a value, and is a character of its own.
fn is_plain(byte: u8) -> bool {
    matches!(byte, b' '..0x80) && byte != b'&'
}

/// What is no part of the name of a tag.
fn ends_tag_name(byte: u8) -> bool {
    is_blank(byte) || matches!(byte, b'/' | b'>')
}

/// What is no part of the name of an attribute.
fn ends_name(byte: u8) -> bool {
    is_blank(byte) || matches!(byte, b'=' | b'<' | b'>')
}

/// What XML takes for a blank.
pub(super) fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

#[cfg(test)]
mod tests {
    use super::Tag;
    use crate::cib::parse;
    use crate::interner::Interner;

    #[test]
    fn attributes_are_taken_apart() {
        let read = parse("<a one='1'\n two = \"it's\"\tthree='a&amp;b\nc' vier='ä'/>").unwrap();
        let pairs: Vec<_> = read.attrs().collect();
        assert_eq!(pairs, [("one", "1"), ("two", "it's"), ("three", "a&b c"), ("vier", "ä")]);
        let many: String = (0..40).map(|n| format!(" a{n}='{n}'")).collect();
        assert_eq!(parse(&format!("<a{many}/>")).unwrap().attr("a39"), Some("39"));
        assert!(parse(&format!("<a{many} a39=''/>")).unwrap_err().message.contains("twice"));
    }

    #[test]
    fn what_is_no_attribute_is_refused() {
        for bad in ["<a b/>", "<a b=/>", "<a b=c/>", "<a ='c'/>", "<a b='c'd='e'/>", "<a b 'c'/>"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn what_is_new_is_what_the_tag_before_did_not_have() {
        let (mut tag, mut names) = (Tag::default(), Interner::default());
        let mut news = |text: &str| {
            let read = tag.read(text.as_bytes(), 9, &mut names);
            let read = read.is_ok_and(|(_, length)| length == text.len());
            let pairs = tag.news().map(|(name, value)| format!("{name}={value}"));
            (read, tag.is_alike(), pairs.collect::<Vec<_>>().join(" "))
        };
        let expected = |alike: bool, text: &str| (true, alike, text.to_owned());
        assert_eq!(news("<a b='1' c='2'/>"), expected(false, "b=1 c=2"));
        assert_eq!(news("<a b='1' c='3' >"), expected(true, "c=3"));
        assert_eq!(news("<a b='&lt;' c='3'>"), expected(true, "b=<"));
        assert_eq!(news("<a b='&lt;' c='ä'>"), expected(true, "c=ä"));
        assert_eq!(news("<a b='&lt;1' c='ö'>"), expected(true, "b=<1 c=ö"));
        assert_eq!(news("<a b='&lt;&gt;' c='ö1'>"), expected(true, "b=<> c=ö1"));
        assert_eq!(news("<a b='&lt;' c='ä'>"), expected(true, "b=< c=ä"));
        assert_eq!(news("<a b = '&lt;' c='ä'>"), expected(true, "b=<"));
        assert_eq!(news("<a b = '&lt;'>"), expected(false, "b=<"));
        assert_eq!(news("<a b = '&lt;' d='1'>"), expected(false, "b=< d=1"));
        assert_eq!(news("<ab b = '&lt;' d='1'>"), expected(false, "b=< d=1"));
        assert_eq!(news("<ab b = '&lt;' d='1'"), (false, false, String::new()));
        assert_eq!(news("<ab b = '&lt;' d='1'/>"), expected(false, "b=< d=1"));
        assert_eq!(news("<ab b = '&lt;' d='1'/>"), expected(true, ""));
    }
}
