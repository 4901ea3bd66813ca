//! Nodes.

mod clearstate;

use crm_api::proto::CleanupRequest;
use crm_client::failure::{Failure, Outcome};
use crm_client::overview::NodeRow;
use crm_client::resources::names::require_node;
use crm_client::{Action as Request, Error};
use crm_core::cib::attributes::value_of;
use crm_core::cib::{Element, remote};
use crm_core::model::attributes::{AttributeChange, set_utilization};
use crm_core::model::status::{self, Join, remote_state};
use crm_language::message::Message;
use crm_language::{Style, pair};
use serde_json::{Map, Value, json};

use crate::change::change;
use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, open};
use crate::request;
use crate::session::Session;
use crate::usage::Given;

const NODE: &[Argument] = &[Argument::Node];
const VALUE: &[Argument] =
    &[Argument::Node, Argument::OneOf(&["set", "delete", "show"]), Argument::Any, Argument::Any];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "status",
        "status",
        "the nodes as the configuration has them",
        (0, Some(1)),
        NODE,
        Action::Run(status),
    ),
    Command::new(
        "show",
        "show [<node>]",
        "nodes, their ids and attributes",
        (0, Some(1)),
        NODE,
        Action::Run(show),
    )
    .old(&["list"]),
    Command::new(
        "standby",
        "standby [<node> ...] [--all] [reboot|forever]",
        "move everything off a node and keep it off",
        (0, None),
        NODE,
        Action::Run(standby),
    ),
    Command::new(
        "online",
        "online [<node> ...] [--all]",
        "let a node run resources again",
        (0, None),
        NODE,
        Action::Run(online),
    ).old(&["unstandby"]),
    Command::new(
        "maintenance",
        "maintenance [<node>]",
        "put a node in maintenance mode: its resources are not managed or monitored",
        (0, Some(1)),
        NODE,
        Action::Run(maintenance),
    ).unlisted("[--all]"),
    Command::new(
        "ready",
        "ready [<node>]",
        "end the maintenance of a node",
        (0, Some(1)),
        NODE,
        Action::Run(ready),
    ).unlisted("[--all]"),
    Command::new(
        "rename",
        "rename <node> <name>",
        "rename a node in cluster.conf, constraints and fence host lists",
        (2, Some(2)),
        &[Argument::Node, Argument::Any],
        Action::Run(crate::lifecycle::rename::node),
    )
    .help("Resources keep running. The cluster is in maintenance mode while the daemon of that node restarts. All\nnodes must be online. After an interruption, repeat the command."),
    Command::new(
        "fence",
        "fence <node>",
        "have a node powered off or reset by its fencing device",
        (1, Some(1)),
        NODE,
        Action::Run(fence),
    ),
    Command::new(
        "clearstate",
        "clearstate <node>",
        "confirm that a node is off, after you have made sure",
        (1, Some(1)),
        NODE,
        Action::Run(clearstate::run),
    ),
    Command::new(
        "delete",
        "delete <node>",
        "remove a node that has left permanently",
        (1, Some(1)),
        NODE,
        Action::Run(delete),
    ),
    Command::new(
        "attribute",
        "attribute <node> {set <name> <value> | delete <name> | show <name>}",
        "permanent attributes of a node",
        (3, Some(4)),
        VALUE,
        Action::Run(attribute),
    ),
    Command::new(
        "status-attr",
        "status-attr <node> {set <name> <value> | delete <name> | show <name>}",
        "transient attributes, which are cleared when the node leaves",
        (3, Some(4)),
        VALUE,
        Action::Run(transient),
    ),
    Command::new(
        "utilization",
        "utilization <node> {set <name> <value> | delete <name> | show <name>}",
        "the capacity of a node",
        (3, Some(4)),
        VALUE,
        Action::Run(utilization),
    ),
    Command::new(
        "why",
        "why <node>",
        "why a node is in its state, and what its fencing waits for",
        (1, Some(1)),
        NODE,
        Action::Run(crate::what_if::why_node),
    ),
    Command::new(
        "server",
        "server [<node> ...]",
        "addresses of nodes",
        (0, None),
        NODE,
        Action::Run(server),
    ),
];

/// The node a command is about: an argument, or this one.
fn this_node(session: &mut Session) -> Result<String, Failure> {
    if session.access.is_live() {
        return Ok(session.access.state(None)?.local_node);
    }
    let name = nix::unistd::gethostname().map_err(|e| Failure::from(format!("host name: {e}")))?;
    Ok(name.to_string_lossy().into_owned())
}

fn check_node(session: &mut Session, name: &str, what: &str) -> Outcome {
    require_node(&open(session)?.now, name).map_err(|error| explain(session, what, error))
}

/// An error of the command `what`.
fn explain(session: &Session, what: &str, error: Error) -> Failure {
    match error {
        Error::NoSuchNode { .. } => {
            Message { text: format!("{what}: {error}"), ..error.to_message() }.into()
        }
        _ => request::advise(session, error),
    }
}

fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let only = call.get(0).map(str::to_string);
    if let Some(name) = &only {
        check_node(session, name, "show")?;
    }
    if session.printer.json {
        let mut nodes = crate::status::look_at(session)?.nodes;
        nodes.retain(|n| only.as_ref().is_none_or(|o| *o == n.name));
        let editor = open(session)?;
        let described = |row: &NodeRow| {
            let found = editor.now.find_node(&row.name);
            let mut value = serde_json::to_value(row).unwrap_or_default();
            if let Some(all) = value.as_object_mut() {
                all.extend(found.map(|o| configured(o.element)).unwrap_or_default());
            }
            value
        };
        let all: Vec<Value> = nodes.iter().map(described).collect();
        session.editor = None;
        return session.printer.print_json(&all);
    }
    let editor = open(session)?;

    let mut out = String::new();
    let mut configuration = editor.now.root().clone();
    for node in remote::nodes(editor.now.root()) {
        remote::add_entry(&mut configuration, &node.name);
    }
    let nodes = configuration.child("nodes").into_iter().flat_map(Element::children);
    let name_of =
        |node: &&Element| node.attr("uname").or(node.id()).unwrap_or_default().to_string();
    let mut nodes: Vec<&Element> = nodes.collect();
    nodes.sort_by_key(name_of);
    for node in nodes {
        let name = name_of(&node);
        if only.as_deref().is_some_and(|o| o != name) {
            continue;
        }
        let kind = node.attr("type").filter(|t| *t != "normal").unwrap_or("member");
        let id = node.id().unwrap_or_default();
        let label = if id == name { name.clone() } else { format!("{name}({id})") };
        let online = status::node_named(&editor.base, &name).is_some_and(|state| {
            let it = state.membership();
            match kind {
                "remote" => it.is_present == Some(true),
                _ => it.has_daemon && it.join == Join::Member,
            }
        });
        let offline = if online { "" } else { "(offline)" };
        out.push_str(&format!("{label}: {kind}{offline}\n"));
        if let Some(description) = node.attr("description") {
            out.push_str(&format!("\tdescription: {description}\n"));
        }
        for set in node.children_named("instance_attributes") {
            let pairs = set.children_named("nvpair");
            let pairs: Vec<String> = pairs.map(|p| pair(p, id, &Style::default())).collect();
            out.push_str(&format!("\t{}\n", pairs.join(" ")));
        }
    }
    session.editor = None;
    session.printer.print(&out);
    Ok(())
}

/// What the configuration says of a node, as fields.
fn configured(node: &Element) -> Map<String, Value> {
    let pairs = |tag: &str| -> Map<String, Value> {
        let sets = node.children().filter(|s| s.name() == tag).flat_map(Element::children);
        let all = sets.filter(|p| p.name() == "nvpair");
        all.filter_map(|p| Some((p.attr("name")?.to_string(), p.attr("value")?.into()))).collect()
    };
    let mut out = Map::new();
    out.insert("id".into(), node.id().into());
    out.insert(
        "type".into(),
        node.attr("type").filter(|t| *t != "normal").unwrap_or("member").into(),
    );
    out.insert("attributes".into(), pairs("instance_attributes").into());
    out.insert("utilization".into(), pairs("utilization").into());
    out
}

fn status(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let json = session.printer.json;
    let editor = open(session)?;
    if json {
        let nodes = editor.now.root().child("nodes").into_iter().flat_map(Element::children);
        let named = |node: &Element| {
            let mut value = configured(node);
            value.insert("name".into(), node.attr("uname").or(node.id()).into());
            Value::from(value)
        };
        let all: Vec<Value> = nodes.map(named).collect();
        return session.printer.print_json(&all);
    }
    let nodes = editor.now.root().child("nodes").cloned().unwrap_or_else(|| Element::new("nodes"));
    let text = nodes.to_pretty();
    session.printer.print(&text);
    Ok(())
}

fn targets(session: &mut Session, call: &Call<'_>) -> Result<Vec<String>, Failure> {
    let given = Given::read(call)?;
    if given.has("--all") {
        return Ok(open(session)?.now.all_node_names());
    }
    let names: Vec<String> = given
        .words()
        .into_iter()
        .filter(|word| !matches!(*word, "reboot" | "forever"))
        .map(String::from)
        .collect();
    if names.is_empty() {
        return Ok(vec![this_node(session)?]);
    }
    Ok(names)
}

fn act(session: &mut Session, what: &str, action: Request) -> Outcome {
    request::attempt(session, &action)?.map(drop).map_err(|error| explain(session, what, error))
}

fn standby(session: &mut Session, call: &Call<'_>) -> Outcome {
    let nodes = targets(session, call)?;
    let until_reboot = call.texts().iter().any(|w| w == "reboot");
    act(session, "standby", Request::Standby { nodes, until_reboot })
}

fn online(session: &mut Session, call: &Call<'_>) -> Outcome {
    let nodes = targets(session, call)?;
    act(session, "online", Request::Online(nodes))
}

fn maintenance(session: &mut Session, call: &Call<'_>) -> Outcome {
    let nodes = targets(session, call)?;
    act(session, "maintenance", Request::NodeMaintenance { nodes, on: true })
}

fn ready(session: &mut Session, call: &Call<'_>) -> Outcome {
    let nodes = targets(session, call)?;
    act(session, "ready", Request::NodeMaintenance { nodes, on: false })
}

fn fence(session: &mut Session, call: &Call<'_>) -> Outcome {
    match request::attempt(session, &Request::Fence(call.arguments[0].text.clone()))? {
        Ok(applied) => session.printer.print(&applied.fencing.unwrap_or_default()),
        Err(Error::Declined(_)) if session.attended || session.options.answer.is_some() => {}
        Err(Error::Declined(_)) => {
            let message = Message::error("fence: not done without a confirmation");
            return Err(message.help("confirm with -F or -y").into());
        }
        Err(error) => return Err(explain(session, "fence", error)),
    }
    Ok(())
}

/// `node delete <node>`.
pub fn delete(session: &mut Session, call: &Call<'_>) -> Outcome {
    let node = call.arguments[0].text.clone();
    editor::settle(session)?;
    session.editor = None;
    check_node(session, &node, "delete")?;
    let editor = open(session)?;
    if let Some(found) = remote::nodes(editor.now.root()).iter().find(|found| found.name == node) {
        let resource = found.resource.id().unwrap_or_default();
        return Err(Message::error(format!(
            "cannot delete {node}: the resource {resource} defines it"
        ))
        .help(format!(
            "run 'crm resource stop {resource}' and 'crm configure delete {resource}' first"
        ))
        .into());
    }
    let state = status::node_named(&editor.base, &node);
    if state.is_some_and(|state| state.membership().has_daemon) && !session.options.force {
        return Err(Message::error(format!("cannot delete {node}: it is online"))
            .help(format!("stop the cluster on {node} first, or use -F"))
            .into());
    }
    let forget = CleanupRequest { node: node.clone(), ..CleanupRequest::default() };
    // History of a node that is gone is of no use; a file without any is fine.
    let _ = session.access.cleanup(&forget);
    change(session, |session| {
        open(session)?.now.delete(std::slice::from_ref(&node))?;
        Ok(())
    })?;
    let remaining = crate::lifecycle::rename::objects_naming(&session.access.cib()?, &node);
    if !remaining.is_empty() {
        session.warn(format!("{node} is still named in {}", remaining.join(", ")));
    }
    // Daemons make the nodes of their cluster.conf known, and count their votes.
    let config = crate::conf_file::read_config().unwrap_or_default();
    if session.access.is_live() && crm_messaging::config::node_names(&config).contains(&node) {
        session.note(format!(
            "{node} is still in cluster.conf: it keeps its vote, and is listed again once a daemon restarts. 'crm \
             cluster remove {node}' removes it permanently"
        ));
    }
    Ok(())
}

fn attribute(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, false)
}

fn transient(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, true)
}

fn values(session: &mut Session, call: &Call<'_>, transient: bool) -> Outcome {
    let words = call.texts();
    let (node, action, name) = (words[0].clone(), words[1].as_str(), words[2].clone());
    match (action, words.get(3).cloned()) {
        ("set", value @ Some(_)) | ("delete", value @ None) => {
            act(session, "attribute", Request::SetNodeAttribute { node, name, value, transient })
        }
        ("show", None) => {
            check_node(session, &node, "attribute")?;
            let editor = open(session)?;
            let value = if transient {
                status::node_named(&editor.base, &node).and_then(|state| state.attribute(&name))
            } else {
                let mut entries =
                    editor.now.root().child("nodes").into_iter().flat_map(Element::children);
                entries
                    .find(|it| it.attr("uname") == Some(&node))
                    .and_then(|it| value_of(it, &name))
            };
            let value = value.map(str::to_string);
            let Some(value) = value else {
                return Err(Message::error(format!("{node}: {name} not found"))
                    .at(call.place(2))
                    .into());
            };
            let scope = if transient { "status" } else { "nodes" };
            if session.printer.json {
                return session.printer.print_json(
                    &json!({ "node": node, "scope": scope, "name": name, "value": value }),
                );
            }
            session.printer.print(&format!("scope={scope}  name={name} value={value}"));
            Ok(())
        }
        _ => Err(call.usage()),
    }
}

fn utilization(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let (node, action, name) = (words[0].clone(), words[1].as_str(), words[2].clone());
    check_node(session, &node, "utilization")?;
    let id = open(session)?.now.find_node(&node).map(|o| o.id.to_string()).unwrap_or(node.clone());
    // A remote node has the ID of its connection, and may have no entry in `nodes` yet.
    let is_remote = remote_state::is_node(&open(session)?.base, &node);
    match (action, words.get(3).cloned()) {
        ("set", value @ Some(_)) | ("delete", value @ None) if is_remote => {
            let (node, name, value) = (node.as_str(), name.as_str(), value.as_deref());
            let change = AttributeChange { node, name, value, ..AttributeChange::default() };
            crate::lifecycle::commit(session, |cib| _ = set_utilization(cib, &change))
        }
        ("show", None) => {
            let editor = open(session)?;
            let value = match is_remote {
                true => editor.now.find_node(&node).and_then(|entry| {
                    let sets = entry.element.children_named("utilization");
                    let mut pairs = sets.flat_map(Element::children);
                    pairs.find(|pair| pair.attr("name") == Some(&name))?.attr("value")
                }),
                false => editor.now.value(&id, "utilization", &name),
            };
            let Some(value) = value.map(str::to_string) else {
                return Err(Message::error(format!("{node}: {name} not found"))
                    .at(call.place(2))
                    .into());
            };
            if session.printer.json {
                return session.printer.print_json(
                    &json!({ "node": node, "scope": "nodes", "name": name, "value": value }),
                );
            }
            session.printer.print(&format!("scope=nodes  name={name} value={value}"));
            Ok(())
        }
        ("set", Some(value)) => {
            change(session, |s| Ok(open(s)?.now.set_value(&id, "utilization", &name, &value)?))
        }
        ("delete", None) => change(session, |s| {
            open(s)?.now.delete_value(&id, "utilization", &name)?;
            Ok(())
        }),
        _ => Err(call.usage()),
    }
}

fn server(session: &mut Session, call: &Call<'_>) -> Outcome {
    let wanted = call.texts();
    let names = if wanted.is_empty() { open(session)?.now.node_names() } else { wanted };
    if session.wants_crmsh_format() {
        return print_host_names(session, &names);
    }

    let config = crate::conf_file::read_config()?;
    let address = |name: &String| {
        crm_messaging::config::address_of(&config, name).unwrap_or_else(|| name.clone())
    };
    if session.printer.json {
        let all = names.iter().map(|n| json!({ "name": n, "address": address(n) }));
        return session.printer.print_json(&all.collect::<Vec<Value>>());
    }
    let mut out = String::new();
    for name in names {
        out.push_str(&format!("{name}: {}\n", address(&name)));
    }
    session.printer.print(&out);
    Ok(())
}

/// As crmsh does: a member's name, or the host to which a remote node's connection goes.
fn print_host_names(session: &mut Session, nodes: &[String]) -> Outcome {
    let cib = session.access.cib()?;

    for node in nodes {
        let connection = remote::connection(&cib, node);
        let server = connection.and_then(|primitive| value_of(primitive, "server"));
        session.printer.print(&format!("{}\n", server.unwrap_or(node)));
    }
    Ok(())
}
