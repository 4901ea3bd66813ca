//! `corosync link`: the addresses that nodes have on each link of the ring.

use std::collections::{BTreeMap, BTreeSet};

use crm_client::failure::{Failure, Outcome};
use crm_language::message::Message;
use crm_messaging::config::{Editor, Entry, entries};
use serde_json::json;

use super::after_edit;
use crate::command::Call;
use crate::conf_file::on_corosync::{self, RingOnly};
use crate::conf_file::{read_config, write};
use crate::session::Session;

/// What can be done with a link.
pub const ACTIONS: &[&str] = &["show", "add", "update", "remove"];
/// Links are numbered from 0.
const MOST_LINKS: usize = 8;
/// The beginning of the keys that describe a link.
const INTERFACE: &str = "totem.interface.";

/// A node of cluster.conf.
#[derive(Default)]
struct Node {
    name: String,
    /// By link.
    addresses: BTreeMap<usize, Entry>,
}

fn nodes(text: &str) -> Vec<Node> {
    let mut nodes: BTreeMap<usize, Node> = BTreeMap::new();
    for entry in entries(text) {
        let Some(key) = entry.path.strip_prefix("nodelist.node.") else { continue };
        let node = nodes.entry(entry.block).or_default();
        let number = key.strip_prefix("ring").and_then(|k| k.strip_suffix("_addr"));
        match number.and_then(|n| n.parse().ok()) {
            Some(number) => _ = node.addresses.insert(number, entry),
            None if key == "name" => node.name = entry.value,
            None => {}
        }
    }
    nodes.into_values().collect()
}

fn numbers(nodes: &[Node]) -> BTreeSet<usize> {
    nodes.iter().flat_map(|node| node.addresses.keys().copied()).collect()
}

/// `link show|add|update|remove ...`
pub fn link(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.get(0).is_some_and(|action| action != "show") {
        on_corosync::refuse(RingOnly::NodeList)?;
    }
    let text = read_config()?;
    let nodes = nodes(&text);
    let save = |session: &mut Session, new: String| write(session, &new, after_edit(&text, &new));
    match call.get(0) {
        None | Some("show") => show(session, &text, &nodes),
        Some("add") => {
            let number = numbers(&nodes).last().map_or(0, |last| last + 1);
            if number >= MOST_LINKS {
                return Err(format!("there are {MOST_LINKS} links already").into());
            }
            let given = addresses(call, 1, &nodes)?;
            if let Some(node) = nodes.iter().find(|node| !given.contains_key(&node.name)) {
                let text = format!("{} needs an address on the new link, too", node.name);
                return Err(Message::error(text)
                    .help("give one for each node: NAME=ADDRESS")
                    .into());
            }
            let text = changed(&text, &nodes, number, &given);
            save(session, with_options(text, number, call)?)
        }
        Some("update") => {
            let number = known_link(call, &nodes)?;
            let given = addresses(call, 2, &nodes)?;
            let text = changed(&text, &nodes, number, &given);
            save(session, with_options(text, number, call)?)
        }
        Some("remove") => {
            let number = known_link(call, &nodes)?;
            if numbers(&nodes).len() == 1 {
                return Err(Message::error("the last link cannot be removed")
                    .at(call.place(1))
                    .into());
            }
            let (options, mut editor) = (options(&text, number), Editor::new(&text));
            let addresses = nodes.iter().filter_map(|node| node.addresses.get(&number));
            addresses.chain(&options).for_each(|entry| editor.remove(entry));
            save(session, editor.apply())
        }
        Some(other) => {
            let text = format!("expected one of {}, found '{other}'", ACTIONS.join(", "));
            Err(Message::error(text).at(call.place(0)).into())
        }
    }
}

fn show(session: &mut Session, text: &str, nodes: &[Node]) -> Outcome {
    let on = |number: usize| {
        nodes.iter().filter_map(move |n| Some((&*n.name, &*n.addresses.get(&number)?.value)))
    };
    if session.printer.json {
        let links = numbers(nodes).into_iter();
        let links = links.map(|n| json!({ "link": n, "nodes": on(n).collect::<BTreeMap<_, _>>() }));
        return session.printer.print_json(&links.collect::<Vec<_>>());
    }
    let mut out = String::new();
    for number in numbers(nodes) {
        out.push_str(&format!("link {number}\n"));
        on(number).for_each(|(name, address)| out.push_str(&format!("    {name}: {address}\n")));
        for Entry { path, value, .. } in options(text, number) {
            out.push_str(&format!("    option {}={value}\n", path.trim_start_matches(INTERFACE)));
        }
    }
    session.printer.print(&out);
    Ok(())
}

/// The number in the second place, if there is such a link.
fn known_link(call: &Call<'_>, nodes: &[Node]) -> Result<usize, Failure> {
    let text = call.get(1).unwrap_or_default();
    let known = numbers(nodes);
    text.parse().ok().filter(|number| known.contains(number)).ok_or_else(|| {
        let place = if call.get(1).is_some() { 1 } else { 0 };
        Message::error(format!("expected the number of a link, found '{text}'"))
            .help("'corosync link show' lists them")
            .at(call.place(place))
            .into()
    })
}

/// The words `NAME=ADDRESS` from one place on.
fn addresses(
    call: &Call<'_>,
    from: usize,
    nodes: &[Node],
) -> Result<BTreeMap<String, String>, Failure> {
    let mut given = BTreeMap::new();
    for (place, word) in call.texts().iter().enumerate().skip(from) {
        let wrong = |text: String, help: &str| -> Failure {
            Message::error(text).help(help).at(call.place(place)).into()
        };
        if word == "options" {
            return Ok(given);
        }
        let pair = word.split_once('=').filter(|(_, address)| !address.is_empty());
        let Some((name, address)) = pair else {
            return Err(wrong(format!("expected NAME=ADDRESS, found '{word}'"), "name a node"));
        };
        if !nodes.iter().any(|node| node.name == name) {
            let text = format!("cluster.conf has no node '{name}'");
            return Err(wrong(text, "'corosync link show' lists them"));
        }
        given.insert(name.to_string(), address.to_string());
    }
    if given.is_empty() {
        return Err("expected NAME=ADDRESS".to_string().into());
    }
    Ok(given)
}

/// The text with these addresses on a link.
fn changed(text: &str, nodes: &[Node], number: usize, given: &BTreeMap<String, String>) -> String {
    let mut editor = Editor::new(text);
    for node in nodes {
        let Some(address) = given.get(&node.name) else { continue };
        if let Some(entry) = node.addresses.get(&number) {
            editor.replace(entry, address);
        } else if let Some(last) = node.addresses.values().next_back() {
            editor.add_below(last, &format!("ring{number}_addr"), address);
        }
    }
    editor.apply()
}

fn is_number(entry: &Entry) -> bool {
    matches!(entry.path.strip_prefix(INTERFACE), Some("linknumber" | "ringnumber"))
}

/// The line that gives an `interface` section this number.
fn section(text: &str, number: usize) -> Option<Entry> {
    entries(text).into_iter().find(|entry| is_number(entry) && entry.value == number.to_string())
}

fn options(text: &str, number: usize) -> Vec<Entry> {
    let block = section(text, number).map(|entry| entry.block);
    let is_option =
        |e: &Entry| Some(e.block) == block && e.path.starts_with(INTERFACE) && !is_number(e);
    entries(text).into_iter().filter(is_option).collect()
}

/// The text with what stands behind the word `options`.
fn with_options(mut text: String, number: usize, call: &Call<'_>) -> Result<String, Failure> {
    let words = call.texts();
    for (place, word) in words.iter().enumerate().skip_while(|(_, word)| *word != "options").skip(1)
    {
        let is_key =
            |key: &str| key == "mcastport" || key == "mcastaddr" || key.starts_with("knet_");
        let Some((key, value)) = word.split_once('=').filter(|(key, _)| is_key(key)) else {
            let message = Message::error(format!("expected an option of a link, found '{word}'"));
            return Err(message.help("for example mcastport=5415").at(call.place(place)).into());
        };
        text =
            with_option(&text, number, key, value).ok_or("cluster.conf has no section 'totem'")?;
    }
    Ok(text)
}

/// An empty value removes the option.
fn with_option(text: &str, number: usize, key: &str, value: &str) -> Option<String> {
    let mut editor = Editor::new(text);
    let old = options(text, number).into_iter().find(|old| old.path == format!("{INTERFACE}{key}"));
    match (old, section(text, number), value) {
        (Some(old), _, "") => editor.remove(&old),
        (Some(old), _, _) => editor.replace(&old, value),
        (None, _, "") => {}
        (None, Some(section), _) => editor.add_below(&section, key, value),
        (None, None, _) => {
            let is_of_totem =
                |entry: &Entry| entry.path.rsplit_once('.').is_some_and(|it| it.0 == "totem");
            let last = entries(text).into_iter().rfind(is_of_totem)?;
            editor.add_below(&last, "interface.linknumber", &number.to_string());
            let text = editor.apply();
            let mut editor = Editor::new(&text);
            editor.add_below(&section(&text, number)?, key, value);
            return Some(editor.apply());
        }
    }
    Some(editor.apply())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "nodelist {\n  node {\n    name: a\n    ring0_addr: 10.0.0.1\n  }\n  \
                        node {\n    ring0_addr: 10.0.0.2\n    name: b\n  }\n}\n";

    #[test]
    fn a_new_link_stands_below_the_last_one_of_each_node() {
        let given = [("a", "10.1.0.1"), ("b", "10.1.0.2")];
        let given = given.map(|(n, a)| (n.to_string(), a.to_string())).into();
        let new = changed(TEXT, &nodes(TEXT), 1, &given);
        assert!(new.contains("    ring0_addr: 10.0.0.1\n    ring1_addr: 10.1.0.1\n  }"), "{new}");
        assert!(new.contains("    ring1_addr: 10.1.0.2\n    name: b"), "{new}");
        assert_eq!(numbers(&nodes(&new)), BTreeSet::from([0, 1]));
    }

    #[test]
    fn options_are_added_changed_and_removed_in_the_section_of_their_link() {
        let set = |text: &str, number, key, value| with_option(text, number, key, value).unwrap();
        let shown = |text: &str, number| -> Vec<String> {
            options(text, number).into_iter().map(|option| option.value).collect()
        };
        let text = set("totem {\n    version: 2\n}\n", 1, "mcastport", "5415");
        let text = set(&set(&text, 0, "mcastport", "5500"), 1, "knet_link_priority", "7");
        assert_eq!([shown(&text, 0), shown(&text, 1)], [vec!["5500"], vec!["7", "5415"]]);
        let text = set(&set(&text, 1, "mcastport", ""), 0, "mcastport", "5501");
        assert_eq!([shown(&text, 0), shown(&text, 1)], [["5501"], ["7"]]);
        assert_eq!(with_option(TEXT, 0, "mcastport", "1"), None);
    }

    #[test]
    fn an_address_is_replaced_where_it_stands() {
        let given = BTreeMap::from([("b".to_string(), "10.9.0.2".to_string())]);
        let new = changed(TEXT, &nodes(TEXT), 0, &given);
        assert_eq!(new, TEXT.replace("10.0.0.2", "10.9.0.2"));
    }
}
