//! XML input, with the line of each element.

use roxmltree::{Document, Node, ParsingOptions};

use crate::account::{Account, At, Concern, Fate};
use crate::{Input, Refusal};

/// The limit for nested elements, which bounds every recursion over a document.
const MAX_DEPTH: usize = 48;
/// The limit for elements and texts. A running cluster's CIB, which is read for a merge, includes the status.
const MAX_NODES: u32 = 4_000_000;

pub fn parse(input: &Input) -> Result<Document<'_>, Refusal> {
    parse_text(&input.name, input.text.as_str())
}

pub fn parse_text<'a>(name: &str, text: &'a str) -> Result<Document<'a>, Refusal> {
    // The parser itself recurses.
    if let Some(offset) = too_deep(text) {
        let at = At::new(name, text[..offset].matches('\n').count() + 1);
        return Err(at.refuse(format!("elements are nested more than {MAX_DEPTH} deep")));
    }
    let options = ParsingOptions {
        allow_dtd: !text.contains("<!ENTITY"),
        nodes_limit: MAX_NODES,
        ..Default::default()
    };
    Document::parse_with_options(text, options).map_err(|error| {
        At::new(name, error.pos().row as usize)
            .refuse(format!("the XML is not well-formed: {error}"))
    })
}

/// The offset of the first tag beyond [`MAX_DEPTH`].
fn too_deep(text: &str) -> Option<usize> {
    let (mut depth, mut at) = (0_usize, 0);
    loop {
        at += text[at..].find('<')?;
        let tag = &text[at..];
        let opaque = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>"), ("<!", ">")];
        if let Some((_, end)) = opaque.iter().find(|(start, _)| tag.starts_with(start)) {
            at += tag.find(end)?;
            continue;
        }
        let length = tag_length(tag)?;
        if tag.starts_with("</") {
            depth = depth.saturating_sub(1);
        } else if !tag[..length].ends_with('/') {
            depth += 1;
        }
        if depth > MAX_DEPTH {
            return Some(at);
        }
        at += length;
    }
}

/// The offset of the `>` that ends the tag at the start of `text`.
fn tag_length(text: &str) -> Option<usize> {
    let mut quote = None;
    text.find(|c| {
        match quote {
            None if c == '"' || c == '\'' => quote = Some(c),
            Some(open) if open == c => quote = None,
            _ => {}
        }
        quote.is_none() && c == '>'
    })
}

/// The child elements.
pub fn elements<'a, 'i>(node: Node<'a, 'i>) -> impl Iterator<Item = Node<'a, 'i>> {
    node.children().filter(Node::is_element)
}

/// The elements at a path of names below `node`.
pub fn path<'a, 'i>(node: Node<'a, 'i>, names: &[&str]) -> Vec<Node<'a, 'i>> {
    names.iter().fold(vec![node], |found, name| {
        found.into_iter().flat_map(elements).filter(|child| child.has_tag_name(*name)).collect()
    })
}

pub fn tag<'a>(node: Node<'a, '_>) -> &'a str {
    node.tag_name().name()
}

/// Records the fates of elements.
pub struct Ledger<'a> {
    file: &'a str,
    line_starts: Vec<usize>,
    pub account: &'a mut Account,
}

impl<'a> Ledger<'a> {
    pub fn new(input: &'a Input, account: &'a mut Account) -> Self {
        let line_starts = input.text.as_str().match_indices('\n').map(|(at, _)| at + 1).collect();
        Self { file: &input.name, line_starts, account }
    }

    fn line(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset) + 1
    }

    pub fn at(&self, node: Node<'_, '_>) -> At {
        At::new(self.file, self.line(node.range().start))
    }

    /// The lines of the start tag.
    fn lines(&self, node: Node<'_, '_>) -> Vec<At> {
        let start = node.range().start;
        let end =
            start + node.document().input_text().get(start..).and_then(tag_length).unwrap_or(0);
        (self.line(start)..=self.line(end)).map(|line| At::new(self.file, line)).collect()
    }

    pub fn record(&mut self, node: Node<'_, '_>, fate: Fate, detail: impl AsRef<str>) {
        for at in self.lines(node) {
            self.account.record(&at, fate, &detail);
        }
    }

    pub fn translated(&mut self, node: Node<'_, '_>, target: impl AsRef<str>) {
        self.record(node, Fate::Translated, target);
    }

    pub fn changed(&mut self, node: Node<'_, '_>, how: impl AsRef<str>) {
        self.record(node, Fate::Changed, how);
    }

    /// A difference that matters.
    pub fn matters(&mut self, node: Node<'_, '_>, concern: Concern, text: impl Into<String>) {
        let (at, text) = (self.at(node), text.into());
        self.changed(node, &text);
        self.account.matters(&at, concern, text);
    }

    /// A mistake for which the old program ignored an element.
    pub fn ignored(&mut self, node: Node<'_, '_>, why: impl AsRef<str>) {
        self.rest(node, Fate::Ignored, why.as_ref());
        self.mistake(node, why.as_ref());
    }

    pub fn mistake(&mut self, node: Node<'_, '_>, text: impl Into<String>) {
        let at = self.at(node);
        self.account.mistake(&at, text);
    }

    /// Gives a fate to an element and everything in it, where there is none yet.
    pub fn rest(&mut self, node: Node<'_, '_>, fate: Fate, detail: &str) {
        for element in node.descendants().filter(Node::is_element) {
            for at in self.lines(element) {
                self.account.record_default(&at, fate, detail);
            }
        }
    }
}
