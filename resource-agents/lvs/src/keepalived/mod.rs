//! The syntax of `keepalived.conf`: a tree of all statements, each with its file and line.
//!
//! Comments, includes, `$` parameters, `@` conditions, `~SEQ` and `~LST` are resolved here. The tree
//! covers the whole file, VRRP included, and does not interpret keywords; [`crate::config`] takes the
//! virtual servers from it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_text::Text;

use crate::config::{Note, Place};

mod expand;
mod include;
mod words;

use expand::{Expander, Line};
pub use words::shell_words;

/// The limit for nested blocks.
const MAX_DEPTH: usize = 16;

/// The keywords that may stand outside of any block.
pub const TOP_LEVEL: &[&str] = &[
    "SSL",
    "bfd_instance",
    "child_wait_time",
    "garp_group",
    "global_defs",
    "instance",
    "interface_up_down_delays",
    "linkbeat_interfaces",
    "linkbeat_use_polling",
    "namespace_with_ipsets",
    "net_namespace",
    "net_namespace_ipvs",
    "static_ipaddress",
    "static_routes",
    "static_rules",
    "track_file",
    "track_group",
    "use_pid_dir",
    "virtual_server",
    "virtual_server_group",
    "vrrp_instance",
    "vrrp_script",
    "vrrp_sync_group",
    "vrrp_track_file",
    "vrrp_track_process",
];

/// Where a statement was written. For a statement from a multi-line parameter, that is where the
/// parameter was used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The file, unless the text came from elsewhere.
    pub file: Option<Arc<Path>>,
    /// The line, from 1.
    pub line: usize,
}

impl Origin {
    /// A warning or error about this place.
    pub fn note(&self, text: impl Into<String>) -> Note {
        Note { file: self.file.clone(), ..Place::Line(self.line).note(text) }
    }
}

/// A statement, with the block that follows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Where it is.
    pub origin: Origin,
    /// The keyword and its arguments. Double quotes group words and are removed.
    pub words: Vec<String>,
    /// The statement as written, after substitution. keepalived splits script commands and regular
    /// expressions with [`shell_words`] instead.
    pub text: String,
    /// The line was not UTF-8, and each character stands for one byte.
    pub legacy_encoding: bool,
    /// The statements between its braces, if it has braces.
    pub block: Option<Vec<Node>>,
}

impl Node {
    /// The first word.
    pub fn keyword(&self) -> &str {
        self.word(0)
    }

    /// A word by position; empty if there is none.
    pub fn word(&self, at: usize) -> &str {
        self.words.get(at).map_or("", String::as_str)
    }

    /// The statements in its block.
    pub fn children(&self) -> &[Self] {
        self.block.as_deref().unwrap_or_default()
    }
}

/// A whole configuration, as one host sees it.
#[derive(Clone, Debug, Default)]
pub struct Tree {
    /// The top-level statements, in order.
    pub nodes: Vec<Node>,
    /// Mistakes that keepalived tolerates.
    pub warnings: Vec<Note>,
    /// The files that `include` has read.
    pub included: Vec<PathBuf>,
}

/// Whether a text looks like a `keepalived.conf`.
pub fn is_keepalived(text: &str) -> bool {
    text.lines().any(|line| {
        let mut words = line.split([' ', '\t', '{']).filter(|word| !word.is_empty());
        let first = words.find(|word| !word.starts_with('@')).unwrap_or_default();
        TOP_LEVEL.contains(&first)
            || include::is_keyword(first)
            || first.starts_with("~SEQ")
            || first.starts_with("~LST")
            || (first.starts_with('$') && first.contains('='))
    })
}

/// Parses a configuration. Relative includes start at the directory of `file`. `host` selects the `@`
/// lines; keepalived uses the host name up to the first dot.
///
/// # Errors
/// An included file cannot be read, a strict include does not match, or a limit is exceeded.
pub fn parse(text: &Text, file: Option<&Path>, host: &str) -> Result<Tree, Note> {
    let (lines, tree) = Expander::new(host).run(text, file)?;
    let pieces: Vec<(&Line, &str)> = lines
        .iter()
        .flat_map(|line| words::split_at_braces(&line.text).map(move |piece| (line, piece)))
        .collect();
    let count = |brace| pieces.iter().filter(|(_, piece)| *piece == brace).count();
    let mut missing_openers = count("}").saturating_sub(count("{"));
    let mut builder = Builder { tree, open: Vec::new() };
    for (at, (line, piece)) in pieces.iter().enumerate() {
        match *piece {
            "{" => builder.open(&line.origin)?,
            "}" => builder.close(&line.origin),
            text => {
                let words = words::split(text);
                let braced = pieces.get(at + 1).is_some_and(|(_, next)| *next == "{");
                let unbraced = !braced && words.first().is_some_and(|word| needs_block(word));
                builder.siblings().push(Node {
                    origin: line.origin.clone(),
                    words,
                    text: text.to_owned(),
                    legacy_encoding: line.legacy_encoding,
                    block: None,
                });
                if text.matches('"').count() % 2 == 1 && !text.contains("\\\"") {
                    builder.warn(&line.origin, "a quotation mark is not closed");
                }
                if unbraced && missing_openers > 0 {
                    missing_openers -= 1;
                    builder.warn(&line.origin, "the '{' of this block is missing");
                    builder.open(&line.origin)?;
                }
            }
        }
    }
    while let Some(node) = builder.open.last() {
        let origin = node.origin.clone();
        builder.warn(&origin, "the '}' of this block is missing; it ends with the file");
        builder.close(&origin);
    }
    Ok(builder.tree)
}

/// Keywords whose block keepalived enters even if its `{` is missing.
fn needs_block(keyword: &str) -> bool {
    let blocks = [
        "global_defs",
        "vrrp_instance",
        "vrrp_script",
        "vrrp_sync_group",
        "authentication",
        "virtual_ipaddress",
        "virtual_server",
        "real_server",
        "url",
    ];
    blocks.contains(&keyword) || keyword.ends_with("_CHECK") || keyword.ends_with("_GET")
}

struct Builder {
    tree: Tree,
    /// The blocks that are not closed yet, innermost last.
    open: Vec<Node>,
}

impl Builder {
    fn siblings(&mut self) -> &mut Vec<Node> {
        match self.open.last_mut() {
            Some(node) => node.block.get_or_insert_default(),
            None => &mut self.tree.nodes,
        }
    }

    fn warn(&mut self, origin: &Origin, text: &str) {
        self.tree.warnings.push(origin.note(text));
    }

    fn open(&mut self, origin: &Origin) -> Result<(), Note> {
        if self.open.len() >= MAX_DEPTH {
            return Err(origin.note(format!("blocks are nested more than {MAX_DEPTH} deep")));
        }
        match self.siblings().pop_if(|node| node.block.is_none()) {
            Some(node) => self.open.push(Node { block: Some(Vec::new()), ..node }),
            None => self.warn(origin, "this '{' follows no keyword and is ignored"),
        }
        Ok(())
    }

    fn close(&mut self, origin: &Origin) {
        match self.open.pop() {
            Some(node) => self.siblings().push(node),
            None => self.warn(origin, "this '}' closes no block and is ignored"),
        }
    }
}

#[cfg(test)]
#[path = "syntax_test.rs"]
mod tests;
