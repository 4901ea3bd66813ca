//! Another node list in the same text: comments, order and every other line stay as they are.

use super::editor::Editor;
use super::reader::Reader;
use super::syntax::{self, Section};
use super::{ClusterConf, MAX_LINKS, NodeConf};
use crate::group::{ListId, NodeId};

/// The file's text with these nodes, and the number of their list.
///
/// # Errors
/// In words: the text cannot be read, or not changed in this way.
pub fn with_nodes(text: &str, nodes: &[NodeConf], list: ListId) -> Result<String, String> {
    let shown = |error: super::Diagnostic| error.render("cluster.conf", text);
    let root = syntax::parse(text).map_err(shown)?;
    let mut edits = Editor::new(text);
    let mut known: Vec<NodeId> = Vec::new();
    for section in root.named("nodelist").flat_map(|list| list.named("node")) {
        // What cannot be read is no node: it would keep every daemon from starting.
        let Some(old) = Reader::default().node(section) else {
            return Err("a node in the list has no number or no address".into());
        };
        match nodes.iter().find(|node| node.id == old.id) {
            Some(new) => change(&mut edits, section, &old, new),
            None => edits.delete(section.lines.clone()),
        }
        known.push(old.id);
    }
    let new: String = nodes.iter().filter(|node| !known.contains(&node.id)).map(block).collect();
    match root.named("nodelist").last() {
        Some(section) => {
            edits.set(section, "change", &list.to_string());
            edits.insert(edits.last_line(section), new);
        }
        None => {
            edits.insert(text.len(), format!("\nnodelist {{\n    change: {list}\n{new}}}\n"));
        }
    }
    let text = edits.apply();
    let read = ClusterConf::parse("cluster.conf", &text).map_err(|error| error.to_string())?;
    let mut wanted = nodes.to_vec();
    wanted.sort_by_key(|node| node.id);
    if read.nodes == wanted && read.list == list {
        Ok(text)
    } else {
        Err("the node list is written in a way that the daemon cannot change".into())
    }
}

/// The file's text for a cluster that has another name now, and `first` before.
///
/// # Errors
/// In words: the text cannot be read, or not changed in this way.
pub fn with_name(text: &str, name: &str, first: &str) -> Result<String, String> {
    let root = syntax::parse(text).map_err(|error| error.render("cluster.conf", text))?;
    let mut edits = Editor::new(text);
    match root.named("totem").last() {
        Some(section) => {
            edits.set(section, "cluster_name", name);
            if name != first || section.setting("founded_as").is_some() {
                edits.set(section, "founded_as", first);
            }
        }
        None if name == first => {}
        None => {
            let new =
                format!("totem {{\n    cluster_name: {name}\n    founded_as: {first}\n}}\n\n");
            edits.insert(0, new);
        }
    }
    let text = edits.apply();
    let read = ClusterConf::parse("cluster.conf", &text).map_err(|error| error.to_string())?;
    if read.totem.cluster_name == name && read.totem.first_name() == first {
        Ok(text)
    } else {
        Err("the name of the cluster is written in a way that the daemon cannot change".into())
    }
}

fn block(node: &NodeConf) -> String {
    let mut lines =
        format!("    node {{\n        name: {}\n        nodeid: {}\n", node.name, node.id);
    for (link, address) in node.links() {
        lines.push_str(&format!("        ring{link}_addr: {address}\n"));
    }
    if node.votes != 1 {
        lines.push_str(&format!("        quorum_votes: {}\n", node.votes));
    }
    lines + "    }\n"
}

fn change(edits: &mut Editor<'_>, section: &Section, old: &NodeConf, new: &NodeConf) {
    if old.name != new.name {
        edits.set(section, "name", &new.name);
    }
    if old.votes != new.votes {
        edits.set(section, "quorum_votes", &new.votes.to_string());
    }
    // A number that was made from the address must not change with it.
    if old.links().next() != new.links().next() {
        edits.set(section, "nodeid", &new.id.to_string());
    }
    for link in 0..MAX_LINKS {
        let key = format!("ring{link}_addr");
        match (new.addresses.get(link).filter(|address| !address.is_empty()), section.setting(&key))
        {
            (Some(address), Some(setting)) if setting.value == *address => {}
            (Some(address), _) => edits.set(section, &key, address),
            (None, Some(setting)) => edits.delete(edits.line(setting.key_span.start)),
            (None, None) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# ours
totem {
  cluster_name: web # do not change
}
nodelist {
  # the old one
  node {
    name: alice
    ring0_addr: 10.0.0.1
  }
  node {
    # in the cellar
    nodeid: 2
    name: bob
    ring0_addr: 10.0.0.2
    ring1_addr: 10.1.0.2
  }
}
quorum {
  two_node: 1
}
";

    fn node(id: u32, name: &str, addresses: &[&str], votes: u32) -> NodeConf {
        let addresses = addresses.iter().map(ToString::to_string).collect();
        NodeConf { id: NodeId(id), name: name.into(), addresses, votes }
    }

    const ALICE: u32 = 10 << 24 | 1;

    #[test]
    fn only_the_lines_that_must_change() {
        let list = ListId { ring: 42, step: 1 };
        let nodes = [
            node(2, "bob", &["10.0.0.9"], 1),
            node(3, "carol", &["10.0.0.3"], 2),
            node(ALICE, "alice", &["10.0.0.1"], 3),
        ];
        let text = with_nodes(TEXT, &nodes, list).unwrap();
        let expected = TEXT
            .replace("10.0.0.1\n", "10.0.0.1\n    quorum_votes: 3\n")
            .replace("10.0.0.2", "10.0.0.9")
            .replace("    ring1_addr: 10.1.0.2\n", "")
            .replace(
                "  }\n}\nquorum",
                "  }\n    change: 42.1\n    node {\n        name: carol\n        nodeid: 3\n        \
                 ring0_addr: 10.0.0.3\n        quorum_votes: 2\n    }\n}\nquorum",
            );
        assert_eq!(text, expected);
        let next = ListId { ring: 42, step: 2 };
        let text = with_nodes(&text, &nodes[..2], next).unwrap();
        assert!(text.contains("# the old one\n  node {\n    # in the cellar"), "{text}");
        assert!(text.contains("change: 42.2\n") && !text.contains("alice"), "{text}");
    }

    #[test]
    fn a_node_keeps_its_number_when_its_address_changes() {
        let text = "nodelist {\nnode {\nring0_addr: 10.0.0.1\n}\n}";
        let moved = [node(ALICE, &format!("node{ALICE}"), &["10.0.0.7"], 1)];
        let text = with_nodes(text, &moved, ListId::default()).unwrap();
        assert!(text.contains(&format!("nodeid: {ALICE}\n")), "{text}");
        assert!(with_nodes("nodelist {", &moved, ListId::default()).is_err());
    }

    #[test]
    fn a_new_name_leaves_the_first_one_in_the_keys() {
        let text = with_name(TEXT, "shop", "web").unwrap();
        assert!(text.contains("  cluster_name: shop\n  founded_as: web\n}\n"), "{text}");
        let again = with_name(&text, "store", "web").unwrap();
        let conf = ClusterConf::parse("f", &again).unwrap();
        assert_eq!((&*conf.totem.cluster_name, conf.totem.first_name()), ("store", "web"));
        // All of the line is the name.
        let name = "web # do not change";
        assert_eq!(with_name(TEXT, name, name).as_deref(), Ok(TEXT));
    }

    #[test]
    fn a_file_without_a_list_gets_one() {
        let alice = [node(1, "alice", &["10.0.0.1"], 1)];
        let text = with_nodes("totem {\n}\n", &alice, ListId::default()).unwrap();
        assert!(text.starts_with("totem {\n}\n\nnodelist {\n    change: 0.0\n    node {\n"));
    }
}
