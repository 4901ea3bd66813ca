//! The settings of a file by their paths, such as `totem.token`. These functions also work on a file with mistakes.

use super::syntax::{self, Section, Setting};

/// A setting, with the sections that it is in.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The sections and the key, separated by dots.
    pub path: String,
    /// The value.
    pub value: String,
    /// How many sections are opened before it. The settings of one `node` or `interface` section share that number.
    pub block: usize,
    pub(super) setting: Setting,
}

/// Every setting, in the order of the file.
pub fn entries(text: &str) -> Vec<Entry> {
    fn collect(section: &Section, prefix: &str, all: &mut Vec<Entry>, openings: &mut Vec<usize>) {
        all.extend(section.settings.iter().map(|setting| Entry {
            path: format!("{prefix}{}", setting.key),
            value: setting.value.clone(),
            block: 0,
            setting: setting.clone(),
        }));
        for inner in &section.sections {
            openings.push(inner.span.start);
            collect(inner, &format!("{prefix}{}.", inner.name), all, openings);
        }
    }
    let (mut all, mut openings) = (Vec::new(), Vec::new());
    collect(&syntax::parse_tolerantly(text).0, "", &mut all, &mut openings);
    all.sort_by_key(|entry| entry.setting.key_span.start);
    for entry in &mut all {
        entry.block = openings.partition_point(|at| *at < entry.setting.key_span.start);
    }
    all
}

/// Every key with its value. Nodes are numbered from 0, as in Corosync's database: `nodelist.node.0.name`.
pub fn keys(text: &str) -> Vec<(String, String)> {
    let mut nodes: Vec<usize> = Vec::new();
    let numbered = |entry: Entry| {
        let Some(key) = entry.path.strip_prefix("nodelist.node.") else {
            return (entry.path, entry.value);
        };
        if nodes.last() != Some(&entry.block) {
            nodes.push(entry.block);
        }
        (format!("nodelist.node.{}.{key}", nodes.len() - 1), entry.value)
    };
    entries(text).into_iter().map(numbered).collect()
}

/// The first address of the node with this name.
pub fn address_of(text: &str, name: &str) -> Option<String> {
    let all = entries(text);
    let named = all.iter().find(|e| e.path == "nodelist.node.name" && e.value == name)?;
    let is_address =
        |e: &&Entry| e.path.starts_with("nodelist.node.ring") && e.path.ends_with("_addr");
    let addresses = all.iter().filter(|e| e.block == named.block).filter(is_address);
    Some(addresses.min_by_key(|e| &e.path)?.value.clone())
}

/// The names of all nodes.
pub fn node_names(text: &str) -> Vec<String> {
    let all = entries(text).into_iter().filter(|e| e.path == "nodelist.node.name");
    all.map(|e| e.value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(text: &str) -> Vec<String> {
        keys(text).into_iter().map(|(key, value)| format!("{key}={value}")).collect()
    }

    #[test]
    fn comments_at_the_end_of_a_line_hide_and_change_nothing() {
        let text = "totem { # x\n token: 1000 # ms\n} # y\nnodelist {\n node {\n name: a # x\n \
                    ring1_addr: 10.1.0.1\n ring0_addr: 10.0.0.1\n }\n node {\n name: b\n }\n}\n";
        assert_eq!(listed(text)[..2], ["totem.token=1000", "nodelist.node.0.name=a"]);
        assert_eq!(listed(text)[4], "nodelist.node.1.name=b");
        assert_eq!(node_names(text), ["a", "b"]);
        assert_eq!(address_of(text, "a").as_deref(), Some("10.0.0.1"));
        assert_eq!(entries(text).iter().map(|e| e.block).collect::<Vec<_>>(), [1, 3, 3, 3, 4]);
    }

    #[test]
    fn a_mistake_hides_only_its_own_line() {
        let text =
            "}\ntotem {\n token 1\n a b {\n c: 1\n }\n version: 2\n}\nquorum {\n two_node: 1";
        assert_eq!(listed(text), ["totem.a b.c=1", "totem.version=2", "quorum.two_node=1"]);
        assert_eq!(syntax::parse(text).unwrap_err().line(text), 1);
        assert!(listed(&"a {\n".repeat(100_000)).is_empty());
    }
}
