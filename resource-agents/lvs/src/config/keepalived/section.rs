//! Reads the statements of one block, and reports every statement that nothing has read.

use std::cell::{Cell, RefCell};
use std::str::FromStr;
use std::time::Duration;

use crate::config::Note;
use crate::keepalived::Node;

const NO_MAIL: &str = "no mail is sent; changes are logged";
const NO_SCRIPT: &str = "the script is not run; changes are logged";
const ADDRESSES: &str = "configure addresses as cluster resources (IPaddr2)";

/// Keywords of keepalived that have no effect here, and why.
const IGNORED: &[(&str, &str)] = &[
    ("SSL", "checks send no client certificate and verify none"),
    ("checker_log_all_failures", "only changes of state are logged"),
    ("ha_suspend", "every director checks its servers"),
    ("hashed", "the kernel sets this flag itself"),
    ("init_file", "the file is not written; the value counts while the file is missing"),
    ("log_all_failures", "only changes of state are logged"),
    ("lvs_flush", "services that the director did not create are left alone"),
    ("lvs_sync_daemon", "set the parameter sync_interface of the resource"),
    ("lvs_timeouts", "set them with 'ipvsadm --set'"),
    ("net_namespace", "the director stays in the network namespace of the cluster"),
    ("net_namespace_ipvs", "the director stays in the network namespace of the cluster"),
    ("notification_email", NO_MAIL),
    ("notification_email_from", NO_MAIL),
    ("notify_down", NO_SCRIPT),
    ("notify_up", NO_SCRIPT),
    ("omega", "no script is run when the director stops"),
    ("quorum_down", NO_SCRIPT),
    ("quorum_up", NO_SCRIPT),
    ("regex_stack", "patterns need no stack"),
    ("smtp_alert", NO_MAIL),
    ("smtp_connect_timeout", NO_MAIL),
    ("smtp_server", NO_MAIL),
    ("snmp_name", "there is no SNMP agent"),
    ("static_ipaddress", ADDRESSES),
    ("vrrp_instance", ADDRESSES),
    ("warmup", "first checks run at once, and later ones are spread over the interval"),
];

/// The warnings about a configuration.
#[derive(Default)]
pub struct Warnings(pub RefCell<Vec<Note>>);

impl Warnings {
    pub fn add(&self, node: &Node, text: impl Into<String>) {
        self.0.borrow_mut().push(node.origin.note(text));
    }
}

/// A block that is being read. When it is dropped, its unread statements become warnings.
pub struct Section<'a> {
    /// The keyword of the block; empty for the top level.
    name: &'a str,
    statements: Vec<(&'a Node, Cell<bool>)>,
    warnings: &'a Warnings,
}

impl<'a> Section<'a> {
    pub fn new(name: &'a str, nodes: &'a [Node], warnings: &'a Warnings) -> Self {
        let statements = nodes.iter().map(|node| (node, Cell::new(false))).collect();
        Self { name, statements, warnings }
    }

    /// The block of a statement whose first `words` words have been read.
    pub fn of(node: &'a Node, words: usize, warnings: &'a Warnings) -> Self {
        let section = Self::new(node.keyword(), node.children(), warnings);
        section.expect_words(node, words);
        section
    }

    /// The statements with one of these keywords.
    pub fn all(&self, keywords: &[&str]) -> Vec<&'a Node> {
        let found = self.statements.iter().filter(|(node, _)| keywords.contains(&node.keyword()));
        found.inspect(|(_, read)| read.set(true)).map(|(node, _)| *node).collect()
    }

    /// The last of them, which overrides the others.
    pub fn last(&self, keywords: &[&str]) -> Option<&'a Node> {
        let mut all = self.all(keywords);
        let last = all.pop()?;
        for node in all.into_iter().filter(|node| node.words != last.words) {
            self.warn(node, format!("has no effect: line {} overrides it", last.origin.line));
        }
        if !last.children().is_empty() {
            self.warn(last, "takes no block; the block is ignored");
        }
        Some(last)
    }

    /// A warning that begins with the keyword of the statement.
    pub fn warn(&self, node: &Node, text: impl std::fmt::Display) {
        self.warnings.add(node, format!("{} {text}", node.keyword()));
    }

    /// The same for a statement that keepalived treats in the same way.
    pub fn warn_as_keepalived(&self, node: &Node, text: impl std::fmt::Display) {
        let note = node.origin.note(format!("{} {text}", node.keyword()));
        self.warnings.0.borrow_mut().push(Note { is_as_in_keepalived: true, ..note });
    }

    /// Reports the words of a statement after the first `count`.
    pub fn expect_words(&self, node: &Node, count: usize) {
        if let Some(extra) = node.words.get(count..).filter(|extra| !extra.is_empty()) {
            self.warn(node, format!("is followed by \"{}\", which is ignored", extra.join(" ")));
        }
    }

    /// The argument of a statement. As in keepalived, an invalid one is reported and ignored.
    pub fn value<T>(
        &self,
        keywords: &[&str],
        expected: &str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Option<T> {
        let node = self.last(keywords)?;
        self.expect_words(node, 2);
        if node.legacy_encoding && !node.word(1).is_ascii() {
            self.warn(node, "is not UTF-8 and is read as Latin-1");
        }
        let value = parse(node.word(1));
        if value.is_none() {
            self.warn(node, format!("has no effect: \"{}\" is not {expected}", node.word(1)));
        }
        value
    }

    pub fn text(&self, keyword: &str) -> Option<&'a str> {
        self.value(&[keyword], "a value", |text| (!text.is_empty()).then_some(text))
    }

    pub fn number<T: FromStr>(&self, keywords: &[&str]) -> Option<T> {
        self.value(keywords, "a number in the allowed range", |text| text.parse().ok())
    }

    /// Seconds, perhaps with a fraction, of at least `least`.
    pub fn time(&self, keyword: &str, least: f64) -> Option<Duration> {
        self.value(&[keyword], &format!("a time from {least} to 1000000 seconds"), |text| {
            text.parse().ok().filter(|s| (least..=1e6).contains(s)).map(Duration::from_secs_f64)
        })
    }

    /// A keyword that may be followed by a truth value.
    pub fn switch(&self, keyword: &str) -> Option<bool> {
        self.value(&[keyword], "yes or no", |text| match text {
            "" | "on" | "true" | "yes" => Some(true),
            "off" | "false" | "no" => Some(false),
            _ => None,
        })
    }

    /// A keyword that takes no value; keepalived only sees whether it is there.
    pub fn flag(&self, keyword: &str) -> bool {
        self.last(&[keyword]).inspect(|node| self.expect_words(node, 1)).is_some()
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        for (node, _) in self.statements.iter().filter(|(_, read)| !read.get()) {
            let keyword = node.keyword();
            if keyword == "nat_mask" {
                self.warn_as_keepalived(node, "has no effect: keepalived ignores it, too");
                continue;
            }

            let why = match IGNORED.iter().find(|(known, _)| *known == keyword) {
                Some((_, why)) => (*why).to_owned(),
                None if keyword.starts_with("vrrp_") => "the cluster replaces VRRP".to_owned(),
                None if self.name == "global_defs" => "the director does not use it".to_owned(),
                None if crate::keepalived::TOP_LEVEL.contains(&keyword) => match self.name {
                    "" => "the director does not use it".to_owned(),
                    name => format!("it is inside {name}; is a '}}' missing before it?"),
                },
                None if self.name.is_empty() => "it is not a top-level keyword".to_owned(),
                None => format!("it is not a keyword of {}", self.name),
            };
            self.warn(node, format!("has no effect: {why}"));
        }
    }
}
