//! Tree to text.

use std::borrow::Cow;
use std::fmt::{self, Write};

use quick_xml::escape::partial_escape as escape;

use super::element::{Child, Element};

impl Element {
    /// The document as Pacemaker's tools print it: two blanks a level, one element a line.
    pub fn to_pretty(&self) -> String {
        self.to_pretty_with_cdata(&[])
    }

    /// As [`Element::to_pretty`]; the text in elements that have one of these names and no attributes is a `CDATA`
    /// section, if it can be one.
    pub fn to_pretty_with_cdata(&self, cdata: &[&str]) -> String {
        let mut out = String::new();
        // Writing to a String cannot fail.
        let _ = self.write(&mut out, Some(0), cdata);
        out
    }

    fn write(&self, out: &mut impl Write, indent: Option<usize>, cdata: &[&str]) -> fmt::Result {
        let pad = |out: &mut dyn Write, by| match indent {
            Some(depth) => write!(out, "{:1$}", "", (depth + by) * 2),
            None => Ok(()),
        };
        let newline = if indent.is_some() { "\n" } else { "" };
        pad(out, 0)?;
        ["<", self.name()].iter().try_for_each(|part| out.write_str(part))?;
        self.attrs().try_for_each(|(name, value)| write_attribute(out, name, value))?;
        if self.nodes().is_empty() {
            return write!(out, "/>{newline}");
        }
        write!(out, ">")?;
        if self.nodes().iter().all(|c| matches!(c, Child::Text(_))) {
            let (name, text) = (self.name(), self.text());
            return match cdata.contains(&name) && self.attrs().len() == 0 && !text.contains("]]>") {
                true => write!(out, "<![CDATA[{text}]]></{name}>{newline}"),
                false => write!(out, "{}</{name}>{newline}", escape(text)),
            };
        }
        write!(out, "{newline}")?;
        for child in self.nodes() {
            match child {
                Child::Element(e) => e.write(out, indent.map(|d| d + 1), cdata)?,
                Child::Comment(c) => {
                    pad(out, 1)?;
                    write!(out, "<!--{c}-->{newline}")?;
                }
                Child::Text(t) => {
                    pad(out, 1)?;
                    write!(out, "{}{newline}", escape(&**t))?;
                }
            }
        }
        pad(out, 0)?;
        write!(out, "</{}>{newline}", self.name())
    }
}

/// One attribute, with the blank before it.
pub(super) fn write_attribute(out: &mut impl Write, name: &str, value: &str) -> fmt::Result {
    [" ", name, "=\"", &attribute_value(value), "\""]
        .iter()
        .try_for_each(|part| out.write_str(part))
}

/// Escapes a value so that reading it back gives the same characters, line ends included.
fn attribute_value(value: &str) -> Cow<'_, str> {
    if !value.bytes().any(|b| matches!(b, b'<' | b'>' | b'&' | b'"' | ..b' ')) {
        return value.into();
    }
    let escaped = escape(value);
    if escaped.contains(['"', '\n', '\t', '\r']) {
        let escaped = escaped.replace('"', "&quot;").replace('\n', "&#10;");
        escaped.replace('\t', "&#9;").replace('\r', "&#13;").into()
    } else {
        escaped
    }
}

impl fmt::Display for Element {
    /// The document on one line, without white space between elements.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, None, &[])
    }
}

#[cfg(test)]
mod tests {
    use crate::cib::{Child, Element, ParseLimits, parse, parse_with_limits};

    #[test]
    fn a_document_survives_a_round_trip() {
        let text = "<a z=\"1\" b=\"&lt;&#10;&amp;&quot;\"><!-- note --><b/><c>x &gt; y</c></a>";
        let tree = parse(text).unwrap();
        assert_eq!(parse(&tree.to_string()).unwrap(), tree);
        assert_eq!(parse(&tree.to_pretty()).unwrap(), tree);
        assert_eq!(tree.attr("b"), Some("<\n&\""));
        assert_eq!(tree.child("c").unwrap().text(), "x > y");
        // Found by the fuzzer: a line end of another system before text.
        let tree = parse("<a>\rx&#13;y<b/></a>").unwrap();
        assert_eq!(tree.text(), "\nx\ry");
        assert_eq!(parse(&tree.to_string()).unwrap(), tree);
    }

    #[test]
    fn blanks_belong_to_the_text_that_they_begin() {
        for text in ["<a>\n  &gt;b<c/> </a>", "<a>\n  >b\n<c/></a>"] {
            let read = parse(text).unwrap();
            assert!(
                matches!(&read.nodes()[0], Child::Text(t) if t.starts_with(char::is_whitespace))
            );
            assert_eq!(parse(&read.to_string()).unwrap(), read, "{text}");
        }
        assert!(parse("<a> <!-- c --> &#32; </a>").unwrap().nodes().len() == 1, "only a comment");
    }

    #[test]
    fn text_that_would_end_a_cdata_section_is_escaped() {
        let tree = parse("<a><b>&lt;x/&gt;</b><b>]]&gt;</b><c>&lt;</c></a>").unwrap();
        let wanted = "<a>\n  <b><![CDATA[<x/>]]></b>\n  <b>]]&gt;</b>\n  <c>&lt;</c>\n</a>\n";
        assert_eq!(tree.to_pretty_with_cdata(&["b"]), wanted);
    }

    #[test]
    fn clones_share_until_changed() {
        let a = parse("<a><b id='1'/><c id='2'/></a>").unwrap();
        let mut b = a.clone();
        b.find_id_mut("1").unwrap().set_attr("x", "y");
        assert_eq!(a.find_id("1").unwrap().attr("x"), None);
        let shared = |e: &Element| match &e.nodes()[1] {
            Child::Element(c) => std::sync::Arc::as_ptr(c),
            _ => unreachable!(),
        };
        assert_eq!(shared(&a), shared(&b));
    }

    #[test]
    fn refusals_say_where() {
        let e = parse("<a>\n  <b x='1' x='2'/>\n</a>").unwrap_err();
        assert_eq!((e.line, e.column), (2, 3));
        for bad in [
            "",
            "<a>",
            "<a/><b/>",
            "<!DOCTYPE a [<!ENTITY x 'y'>]><a>&x;</a>",
            "<a>&x;</a>",
            "x<a/>",
            "</a>",
            "<a>\0</a>",
            "<a>&#27;</a>",
            "<a><b'c'/></a>",
            "<a 1='x'/>",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
        let deep = "<a>".repeat(1_000_000);
        assert!(parse(&deep).unwrap_err().message.contains("deeper"));
        let limits = ParseLimits { elements: 2, ..ParseLimits::default() };
        assert!(parse_with_limits("<a><b/><b/></a>", limits).is_err());
    }
}
