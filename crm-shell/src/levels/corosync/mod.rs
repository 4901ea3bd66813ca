//! `cluster.conf`, in the syntax of corosync.conf.

pub mod links;

use std::path::PathBuf;

use crm_api::proto::{Event, EventQuery, FileQuery, Member};
use crm_client::describe::ctime;
use crm_client::history::report;
use crm_client::paths;
use crm_language::message::Message;
use crm_messaging::config::{
    Ambiguous, ClusterConf, Editor, Entry, NodeConf, entries, unknown_path, with_nodes,
};
use crm_messaging::group::{ListId, NodeId};
use serde_json::{Value, json};

use crate::conf_file::on_corosync::{self, RingOnly};
use crate::conf_file::{AFTER, RESTART, read_config, read_nodes, set_nodes, write};
use crate::levels::cluster::compare;
use crate::session::{Call, Failure, Outcome, Session};
use crate::table::{Action, Argument, Command};

/// What is left to do after a change of the node list, which `push` does not copy.
const AFTER_NODES: &str = "'crm corosync reload' applies the new node list on all nodes";

/// What is left to do after an edit that may have changed the node list, the options of links, or both.
fn after_edit(old: &str, new: &str) -> &'static str {
    let differs = |in_list: bool| {
        let part = |text: &str| -> Vec<(String, String)> {
            let all = entries(text).into_iter().map(|entry| (entry.path, entry.value));
            all.filter(|(path, _)| path.starts_with("nodelist.") == in_list).collect()
        };
        part(old) != part(new)
    };
    match (differs(true), differs(false)) {
        (false, _) => AFTER,
        (true, false) => AFTER_NODES,
        (true, true) => {
            "'crm corosync reload' applies the new node list on all nodes; 'crm corosync push' then copies the \
             other changes, and another reload applies them"
        }
    }
}

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new("show", "show", "print cluster.conf", (0, Some(0)), &[], Action::Run(show)),
    Command::new(
        "get",
        "get <path>",
        "print a value, such as totem.token or nodelist.node.name",
        (1, Some(1)),
        &[Argument::Any],
        Action::Run(get),
    ),
    Command::new(
        "set",
        "set <path> <value> [<index>]",
        "change a value; the index, from 0, selects one of several",
        (2, Some(3)),
        &[Argument::Any],
        Action::Run(set),
    ),
    Command::new(
        "edit",
        "edit",
        "edit cluster.conf in $EDITOR",
        (0, Some(0)),
        &[],
        Action::Run(edit),
    ),
    Command::new(
        "status",
        "status [ring|quorum|cpg|qdevice|qnetd]",
        "members and quorum of the ring, or the quorum device",
        (0, Some(1)),
        &[Argument::OneOf(&["ring", "quorum", "cpg", "qdevice", "qnetd"])],
        Action::Run(status),
    ),
    Command::new(
        "add-node",
        "add-node <address> [<name>]",
        "add a node to the running cluster, or to cluster.conf while it is stopped",
        (1, Some(2)),
        &[],
        Action::Run(add_node),
    )
    .aliases(&["add_node"]),
    Command::new(
        "del-node",
        "del-node <name>",
        "remove a node from the running cluster, or from cluster.conf while it is stopped",
        (1, Some(1)),
        &[Argument::Node],
        Action::Run(del_node),
    )
    .aliases(&["del_node"]),
    Command::new(
        "link",
        "link [show | {add | update <number>} <node>=<address> ... [options <name>=[<value>] ...] | remove <number>]",
        "the addresses of nodes on each link of the ring",
        (0, None),
        &[Argument::OneOf(links::ACTIONS), Argument::Any],
        Action::Run(links::link),
    )
    .help("Options are the keys of totem.interface, such as mcastport; one without a value is removed."),
    Command::new(
        "reload",
        "reload",
        "apply cluster.conf to the running cluster: nodes, addresses, votes, logging and ring timeouts change \
         immediately",
        (0, Some(0)),
        &[],
        Action::Run(compare::reload),
    ),
    Command::new(
        "diff",
        "diff [--checksum] [<node> ...]",
        "compare cluster.conf of other nodes with that of this one",
        (0, None),
        &[Argument::Node],
        Action::Run(compare::corosync_diff),
    ),
    Command::new(
        "pull",
        "pull <node>",
        "copy cluster.conf from another node",
        (1, Some(1)),
        &[Argument::Node],
        Action::Run(pull),
    )
    .help("The other node's daemon sends the file. The differences are shown first; the old file is kept beside it\n\
           as cluster.conf.before-pull."),
    Command::new(
        "push",
        "push [<node> ...]",
        "copy cluster.conf to the other nodes, or to some",
        (0, None),
        &[Argument::Node],
        Action::Run(crate::levels::cluster::remote::push),
    ),
    Command::new(
        "log",
        "log",
        "print the log of this node's daemon, its end if it is long",
        (0, Some(0)),
        &[],
        Action::Run(log),
    ),
];

fn show(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let text = read_config()?;
    on_corosync::note_other_file(session);
    if session.printer.json {
        let value = |e: Entry| json!({ "path": e.path, "value": e.value, "block": e.block });
        let all: Vec<Value> = entries(&text).into_iter().map(value).collect();
        return session.printer.print_json(&all);
    }
    session.printer.print(&text);
    Ok(())
}

fn get(session: &mut Session, call: &Call<'_>) -> Outcome {
    let path = &call.arguments[0].text;
    let all = entries(&read_config()?);
    let own = || all.into_iter().filter(|e| e.path == *path).map(|e| e.value).collect();
    let values: Vec<String> = on_corosync::setting(path)?.unwrap_or_else(own);
    if values.is_empty() {
        return Err(Message::error(format!("{path} not found in cluster.conf"))
            .at(call.place(0))
            .into());
    }
    if session.printer.json {
        return session.printer.print_json(&values);
    }
    session.printer.print(&values.join("\n"));
    Ok(())
}

fn set(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (path, value) = (&call.arguments[0].text, &call.arguments[1].text);
    on_corosync::refuse_setting(path)?;
    let text = read_config()?;
    let changed = with_setting(&text, path, value, call)?;
    let mut after = if path.starts_with("nodelist.") { AFTER_NODES } else { AFTER };
    let engine = |text: &str| ClusterConf::parse("cluster.conf", text).ok().map(|conf| conf.engine);
    if engine(&text).zip(engine(&changed)).is_some_and(|(old, new)| old != new) {
        if !session.options.force && session.access.is_live() && session.access.state(None).is_ok()
        {
            return Err(Message::error(
                "not written: the engine cannot change while the cluster runs",
            )
            .help(
                "run 'crm cluster stop --all', then repeat this on every node; -F writes it anyway",
            )
            .into());
        }
        after = "daemons with different engines cannot form a cluster: stop all of them, and set this on every node \
                 before you start one";
    }
    if let Some(unknown) = unknown_setting(path) {
        // A misspelled restriction would leave the node open.
        if path.starts_with("security.") && !session.options.force {
            let text = format!("not written: {unknown}");
            return Err(Message::error(text).at(call.place(0)).help("-F sets it anyway").into());
        }
        session.warn(unknown);
    }
    write(session, &changed, after)
}

/// The text with a value for `path`. The third argument of the command selects one of several settings or, if there is
/// none yet, of several sections.
fn with_setting(text: &str, path: &str, value: &str, call: &Call<'_>) -> Result<String, Failure> {
    let Some((section, _)) = path.rsplit_once('.') else {
        return Err(format!("expected <section>.<key>, found '{path}'").into());
    };
    let not_selected = |what: &str, count: usize| match call.get(2) {
        Some(index) => {
            let text = format!("{what} occurs {count} times: '{index}' is not one of them");
            Failure::from(Message::error(text).help("they count from 0").at(call.place(2)))
        }
        None => {
            format!("{what} occurs more than once; give an index, from 0, or use 'corosync edit'")
                .into()
        }
    };
    let hits: Vec<Entry> = entries(text).into_iter().filter(|entry| entry.path == path).collect();
    let index =
        call.get(2).map(str::parse).transpose().map_err(|_| not_selected(path, hits.len()))?;
    let mut editor = Editor::new(text);
    if hits.is_empty() {
        editor.add(path, value, index).map_err(|Ambiguous(count)| not_selected(section, count))?;
    } else {
        let hit = index.or((hits.len() == 1).then_some(0)).and_then(|at| hits.get(at));
        editor.replace(hit.ok_or_else(|| not_selected(path, hits.len()))?, value);
    }
    Ok(editor.apply())
}

/// The daemon's remark, with its suggestion, if it does not know the key or a section of `path`.
fn unknown_setting(path: &str) -> Option<String> {
    let remark = unknown_path(path)?;
    Some(match remark.help {
        Some(help) => format!("{}; {help}", remark.message),
        None => remark.message,
    })
}

fn edit(session: &mut Session, call: &Call<'_>) -> Outcome {
    if !session.attended {
        return Err(Message::error("edit: there is no terminal to edit on")
            .at(call.place(0))
            .into());
    }
    let wrong = |e: std::io::Error| Failure::from(format!("edit: {e}"));
    // A file that is not there yet is written here for the first time.
    let before = crm_text::read_optional(paths::cluster_conf()).map_err(wrong)?.unwrap_or_default();
    let copy = tempfile::Builder::new().prefix("cluster-").suffix(".conf").tempfile();
    let copy = copy.map_err(wrong)?;
    std::fs::write(copy.path(), before.encode_edited(before.as_str())).map_err(wrong)?;
    loop {
        crate::levels::configure::load::in_editor(session, copy.path())?;
        let edited = crm_text::read(copy.path()).map_err(wrong)?.lenient();
        if edited == before.as_str() {
            return Ok(());
        }
        match write(session, &edited, after_edit(before.as_str(), &edited)) {
            Ok(()) => return Ok(()),
            Err(Failure::Message(message)) => session.printer.say(&message),
            Err(Failure::Said) => {}
        }
        match session.decide("Edit again") {
            Some(true) => {}
            Some(false) => return Err(Failure::Said),
            None => return Err(crate::levels::configure::load::set_aside(session, copy)),
        }
    }
}

/// `pull <node>`: the daemon of that node shows its file.
fn pull(session: &mut Session, call: &Call<'_>) -> Outcome {
    let node = &call.arguments[0].text;
    let query = FileQuery { nodes: vec![node.clone()], ..FileQuery::default() };
    let copies = session.access.read_file(&query)?;
    let Some(copy) = copies.into_iter().find(|c| c.node == *node) else {
        return Err(Message::error(format!("{node} shows nothing")).at(call.place(0)).into());
    };
    if !copy.trouble.is_empty() {
        return Err(Message::error(format!("{node}: {}", copy.trouble)).at(call.place(0)).into());
    }
    let theirs = crm_text::Text::decode(&copy.content)
        .map_err(|e| Failure::from(format!("could not read cluster.conf of {node}: {e}")))?
        .lenient();
    let own = read_config()?;
    if own == theirs {
        session.note(format!("cluster.conf is that of {node} already"));
        return Ok(());
    }
    let diff = crm_language::diff::unified(&own, &theirs);
    let veiled = compare::without_secrets(&diff, session);
    session.printer.print(&veiled);
    if session.attended && !session.ask("Take it over") {
        return Ok(());
    }
    let (path, mut kept) = (paths::cluster_conf(), paths::cluster_conf().into_os_string());
    kept.push(".before-pull");
    let kept = PathBuf::from(kept);
    crm_client::files::replace(&kept, own.as_bytes(), true)
        .map_err(|e| Failure::from(format!("could not open {}: {e}", kept.display())))?;
    let after = format!(
        "{} was copied from {node}, and the previous file is saved as {}; run 'corosync reload' when all nodes have \
         it",
        path.display(),
        kept.display()
    );
    write(session, &theirs, &after)
}

/// `log`: from the file that cluster.conf names, else from the journal.
fn log(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let text = report::log_of(&read_config()?)?;
    match crm_core::redact::Concealer::new(&crate::levels::configure::hidden(session)) {
        Some(secrets) => session.page(&secrets.conceal(&text)),
        None => session.page(&text),
    }
    Ok(())
}

fn status(session: &mut Session, call: &Call<'_>) -> Outcome {
    match call.get(0) {
        // There is one process group, and it has the members of the ring.
        None | Some("ring" | "quorum" | "cpg") => {}
        Some(kind @ ("qdevice" | "qnetd")) => {
            let state = session.access.state(None)?;
            let Some(device) = state.device else {
                on_corosync::refuse(RingOnly::Device)?;
                let text = format!("there is no {kind}: the nodes alone have the votes here");
                return Err(Message::error(text).at(call.place(0)).into());
            };
            let since = ctime(i64::try_from(device.since_ms / 1000).unwrap_or_default());
            session.printer.print(&format!("quorum device {}, since {since}\n", device.says));
            return Ok(());
        }
        Some(other) => {
            let text = format!("expected ring, quorum, cpg, qdevice or qnetd, found '{other}'");
            return Err(Message::error(text).at(call.place(0)).into());
        }
    }
    let state = session.access.state(None)?;
    if session.printer.json {
        let member = |m: &Member| json!({ "name": m.name, "id": m.id, "online": m.online });
        let members: Vec<Value> = state.members.iter().map(member).collect();
        let value = json!({ "ring": state.ring_seq, "quorate": state.quorate, "members": members });
        return session.printer.print_json(&value);
    }
    let mut out =
        format!("ring {}, quorum: {}\n", state.ring_seq, if state.quorate { "yes" } else { "no" });
    for member in &state.members {
        let lost = if member.online { "" } else { " (not in the ring)" };
        out.push_str(&format!("  {} ({}){lost}\n", member.name, member.id));
    }
    session.printer.print(&out);
    Ok(())
}

fn add_node(session: &mut Session, call: &Call<'_>) -> Outcome {
    on_corosync::refuse(RingOnly::NewNode)?;
    let address = &call.arguments[0].text;
    let name = call.get(1).map_or(address.clone(), str::to_string);
    let conf = match read_nodes() {
        Ok(conf) => conf,
        // A file that lacks everything yet is completed node by node.
        Err(_) => return add_first_node(session, address, &name),
    };
    let taken = |n: &&NodeConf| n.name == name || n.addresses.contains(address);
    if let Some(known) = conf.nodes.iter().find(taken) {
        // Whoever says it on every node, as was needed once, is told so only.
        if session.access.is_live() && known.name == name && known.addresses.contains(address) {
            session.note(format!("{name} is a node of the cluster already"));
            return Ok(());
        }
        return Err(Message::error(format!("{address} is already in cluster.conf"))
            .at(call.place(0))
            .into());
    }
    let highest = conf.nodes.iter().map(|n| n.id.0).max().unwrap_or(0);
    let id = NodeId(highest.checked_add(1).ok_or("no node number is free")?);
    let mut nodes = conf.nodes.clone();
    let addresses = conf.on_links(std::slice::from_ref(address));
    nodes.push(NodeConf { id, name: name.clone(), addresses, votes: 1 });
    set_nodes(session, &conf, &nodes)?;
    if session.access.is_live() {
        session.note(format!(
            "{name} is a node of the cluster now. If it has no cluster.conf and key yet, 'crm cluster \
             token' here and 'crm cluster join' there bring them"
        ));
    }
    Ok(())
}

fn add_first_node(session: &mut Session, address: &str, name: &str) -> Outcome {
    let text = read_config()?;
    let first =
        NodeConf { id: NodeId(1), name: name.into(), addresses: vec![address.into()], votes: 1 };
    write(session, &with_nodes(&text, &[first], ListId::default())?, RESTART)
}

fn del_node(session: &mut Session, call: &Call<'_>) -> Outcome {
    let name = &call.arguments[0].text;
    let conf = read_nodes()?;
    let is_meant = |n: &NodeConf| n.name == *name || n.addresses.contains(name);
    let (gone, kept): (Vec<NodeConf>, Vec<NodeConf>) =
        conf.nodes.iter().cloned().partition(is_meant);
    if gone.is_empty() {
        // Whoever says it on every node, as was needed once, is told so only.
        let query = EventQuery { nodes: vec![name.clone()], limit: 100, ..EventQuery::default() };
        let past = session.access.events(&query).unwrap_or_default();
        if session.access.is_live()
            && past.iter().any(|event| event.kind == "membership" && event.action == Event::REMOVED)
        {
            session.note(format!("{name} is not in cluster.conf any more"));
            return Ok(());
        }
        return Err(Message::error(format!("node {name} not found in cluster.conf"))
            .at(call.place(0))
            .into());
    }
    set_nodes(session, &conf, &kept)
}

#[cfg(test)]
mod tests {
    use super::unknown_setting;

    #[test]
    fn a_misspelled_key_gets_a_suggestion() {
        let remark = unknown_setting("totem.tokn").unwrap();
        assert!(remark.contains("did you mean `token`?"), "{remark}");
        assert_eq!(unknown_setting("totem.token"), None);
    }
}
