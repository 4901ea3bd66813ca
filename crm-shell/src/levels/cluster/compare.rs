//! Configuration files as the nodes have them: `cluster diff`, `corosync diff`, and
//! `corosync reload`. The daemons show each other what is asked for; there is no remote shell.

use crm_api::proto::{FileCopy, FileQuery, NodeReload, ReloadRequest};
use crm_client::failure::{Failure, Outcome};
use crm_core::redact::{MASK, is_hidden};
use crm_language::message::Message;
use serde_json::{Value, json};

use crate::command::Call;
use crate::conf_file::on_corosync;
use crate::session::Session;
use crate::usage::Given;

/// `cluster diff <file> [--checksum] [<node> ...]`.
pub fn cluster_diff(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let words = given.words();
    let Some((file, nodes)) = words.split_first() else {
        return Err(Message::error("expected a file").at(call.place(0)).into());
    };
    compare(session, file, given.has("--checksum"), nodes)
}

/// `corosync diff [--checksum] [<node> ...]`.
pub fn corosync_diff(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    compare(session, "", given.has("--checksum"), &given.words())
}

/// Compares a file, by default cluster.conf, of some nodes, by default all, with that of this node,
/// if it is among them or only one other is named; else with that of the first.
fn compare(session: &mut Session, file: &str, checksum: bool, nodes: &[&str]) -> Outcome {
    let own = session.access.state(None)?.local_node;
    let mut wanted: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    if (wanted.len() == 1 || checksum) && !wanted.is_empty() && !wanted.contains(&own) {
        wanted.push(own.clone());
    }
    let query = FileQuery { path: file.into(), nodes: wanted, digest_only: checksum };
    let mut copies = session.access.read_file(&query)?;
    // The one that the others are compared with comes first.
    copies.sort_by_key(|c| c.node != own);
    let hidden = session.options.hidden();
    let (good, bad): (Vec<&FileCopy>, Vec<&FileCopy>) =
        copies.iter().partition(|c| c.trouble.is_empty());
    let differences = match (checksum, good.split_first()) {
        (false, Some((base, rest))) => differences(base, rest, &hidden),
        _ => Vec::new(),
    };
    let name = copies.iter().find(|c| !c.path.is_empty()).map_or(file, |c| &c.path).to_string();
    if session.printer.json {
        let copy = |c: &FileCopy| {
            let trouble = (!c.trouble.is_empty()).then_some(&c.trouble);
            let sha1 = (!c.sha1.is_empty()).then_some(&c.sha1);
            json!({ "node": c.node, "sha1": sha1, "trouble": trouble })
        };
        let difference = |(node, with, text): &(String, String, String)| json!({ "node": node, "with": with, "diff": text });
        session.printer.print_json(&json!({
            "file": name,
            "copies": copies.iter().map(copy).collect::<Vec<Value>>(),
            "differences": differences.iter().map(difference).collect::<Vec<Value>>(),
        }))?;
    } else if checksum {
        session.printer.print(&checksums(&name, &good));
    } else {
        differences.iter().for_each(|(_, _, text)| session.printer.print(text));
        let same = good.windows(2).all(|w| w[0].sha1 == w[1].sha1);
        if same && good.len() > 1 {
            let names: Vec<&str> = good.iter().map(|c| c.node.as_str()).collect();
            session.note(format!("{name} is the same on {}", names.join(", ")));
        }
    }
    for copy in &bad {
        session.warn(format!("{}: {}", copy.node, copy.trouble));
    }
    if bad.is_empty() { Ok(()) } else { Err(Failure::Said) }
}

/// crmsh's form.
fn checksums(file: &str, copies: &[&FileCopy]) -> String {
    let mut out = format!("{:<16}  SHA1 checksum of {file}\n", "Host");
    for copy in copies {
        out.push_str(&format!("{:<16}: {}\n", copy.node, copy.sha1));
    }
    out
}

/// Node, the node it is compared with, and how its file becomes that one's.
fn differences(
    base: &FileCopy,
    rest: &[&FileCopy],
    hidden: &[String],
) -> Vec<(String, String, String)> {
    let text = |copy: &FileCopy| String::from_utf8_lossy(&copy.content).into_owned();
    let other = rest.iter().filter(|copy| copy.sha1 != base.sha1);
    other
        .map(|copy| {
            let mut diff = format!("--- {}\n+++ {}\n", copy.node, base.node);
            for line in crm_language::diff::unified(&text(copy), &text(base)).lines() {
                diff.push_str(&veiled(line, hidden));
                diff.push('\n');
            }
            (copy.node.clone(), base.node.clone(), diff)
        })
        .collect()
}

/// Text without what stands after the names of secrets.
pub fn without_secrets(text: &str, session: &Session) -> String {
    let hidden = session.options.hidden();
    text.lines().map(|line| veiled(line, &hidden) + "\n").collect()
}

/// A line without what stands after the name of a secret.
fn veiled(line: &str, hidden: &[String]) -> String {
    let is_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-');
    let mut start = None;
    for (at, c) in line.char_indices().chain([(line.len(), ' ')]) {
        match start {
            None if is_name(c) => start = Some(at),
            Some(from) if !is_name(c) => {
                // A sign of the diff may stand before the first name.
                let word = line[from..at].trim_start_matches('-');
                let rest = line[at..].trim_matches(|c: char| c == ';' || c.is_whitespace());
                // In cluster.conf, a token is a timeout.
                if !rest.is_empty() && word != "token" && is_hidden(hidden, word) {
                    return format!("{} {MASK}", &line[..at]);
                }
                start = None;
            }
            _ => {}
        }
    }
    line.to_string()
}

/// `corosync reload`: every daemon reads cluster.conf again, provided that their files agree.
pub fn reload(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let with_new_key = crm_client::reload::prepare(session.access.as_mut())?;
    // The node list first: the daemons write it into the files of all nodes.
    let wanted = on_corosync::wanted_conf(crate::conf_file::read_config()?)?;
    let before = session.access.state(None)?.members;
    let has_changed = crate::conf_file::change(session, &wanted)?;
    for now in session.access.state(None)?.members {
        if let Some(old) = before.iter().find(|old| old.id == now.id && old.name != now.name) {
            let (old, new) = (&old.name, &now.name);
            session.warn(format!("{old} is called {new} only in the node list: 'crm node rename {old} {new}' completes that"));
        }
    }
    let mut known: Vec<String> = before.iter().map(|member| member.name.clone()).collect();
    known.extend(
        session.access.state(None)?.members.into_iter().filter(|m| m.online).map(|m| m.name),
    );
    let copies = session.access.read_file(&FileQuery::default())?;
    let own = session.access.state(None)?.local_node;
    let mine = copies.iter().find(|c| c.node == own).cloned().unwrap_or_default();
    if !mine.trouble.is_empty() {
        return Err(format!("{own}: {}", mine.trouble).into());
    }
    let other: Vec<&str> = copies
        .iter()
        .filter(|c| c.trouble.is_empty() && !crm_client::reload::agree(c, &mine))
        .map(|c| c.node.as_str())
        .collect();
    if !other.is_empty() && has_changed {
        session.note(
            "all nodes have the node list of this file now. Their files differ otherwise: whatever else \
             has changed is taken when all are the same ('corosync diff', 'corosync pull')",
        );
        return Ok(());
    }
    if !other.is_empty() {
        let text =
            format!("cluster.conf of {} differs from the one on this node", other.join(", "));
        return Err(Message::error(text)
            .help("'corosync diff' shows where; copy it to all nodes first")
            .into());
    }
    let mut nodes = session.access.reload(&ReloadRequest::default())?;
    for node in nodes.iter_mut().filter(|node| with_new_key.contains(&node.node)) {
        node.taken.push("the new key is in use".into());
    }
    // On Corosync this is how nodes are added, and they get their cluster.conf afterwards.
    if on_corosync::is_selected() {
        nodes.retain(|node| known.contains(&node.node));
    }
    if session.printer.json {
        let node = |n: &NodeReload| {
            let trouble = (!n.trouble.is_empty()).then_some(&n.trouble);
            json!({ "node": n.node, "taken": n.taken, "later": n.later, "trouble": trouble })
        };
        session.printer.print_json(&nodes.iter().map(node).collect::<Vec<Value>>())?;
    } else {
        for node in &nodes {
            let nothing = node.taken.is_empty() && node.later.is_empty();
            if nothing && node.trouble.is_empty() {
                let what =
                    if has_changed { "the node list has changed" } else { "nothing has changed" };
                session.printer.print(&format!("{}: {what}\n", node.node));
            }
            for taken in &node.taken {
                session.printer.print(&format!("{}: {taken}\n", node.node));
            }
        }
    }
    let mut whole = true;
    for node in &nodes {
        let troubles = Some(&node.trouble).filter(|t| !t.is_empty());
        for what in node.later.iter().chain(troubles) {
            session.warn(format!("{}: {what}", node.node));
            whole = false;
        }
    }
    if whole { Ok(()) } else { Err(Failure::Said) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(node: &str, content: &str, sha1: &str) -> FileCopy {
        FileCopy {
            node: node.into(),
            content: content.as_bytes().to_vec().into(),
            sha1: sha1.into(),
            ..FileCopy::default()
        }
    }

    #[test]
    fn only_what_differs_is_shown_and_no_secret() {
        let base = copy("n1", "a\nb\npasswd = new\nc\n", "1");
        let (same, other) = (copy("n2", "", "1"), copy("n3", "a\npasswd = old\nc\nd\n", "3"));
        let all = differences(&base, &[&same, &other], &["passw*".into()]);
        assert_eq!(all.len(), 1);
        let wanted = "--- n3\n+++ n1\n@@ -2 +2,2 @@\n-passwd ******\n+b\n+passwd ******\n\
                      @@ -4 +4,0 @@\n-d\n";
        assert_eq!(all[0].2, wanted);
    }

    #[test]
    fn checksums_have_the_form_of_crmsh() {
        let text = checksums("/etc/hosts", &[&copy("n1", "", "ab"), &copy("n2", "", "cd")]);
        let wanted = "Host              SHA1 checksum of /etc/hosts\n\
                      n1              : ab\nn2              : cd\n";
        assert_eq!(text, wanted);
    }

    #[test]
    fn a_secret_is_what_follows_its_name() {
        let hidden = ["passw*".to_string()];
        let veil = |line: &str| veiled(line, &hidden);
        assert_eq!(veil("-password: x y"), "-password ******");
        assert_eq!(veil("+  user=a passwd=b"), "+  user=a passwd ******");
        assert_eq!(veil("+passwd {"), "+passwd ******");
        assert_eq!(veil("+no secret in it"), "+no secret in it");
        assert_eq!(veil("+passwd"), "+passwd");
    }
}
