//! `crmadmin` and `crm_node`: the daemon's own state, and nodes.

use std::process::ExitCode;

use crm_api::proto::Member;
use crm_core::cib::Element;
use crm_lrm::BuiltIn;

use super::super::health;
use super::super::options::commands::{Commands, command};
use super::super::options::{COMMON, Group, Value, opt};
use super::{Done, Failure, Run, Tool, now};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CRMADMIN: Tool = Tool {
    name: "crmadmin",
    purpose: "Query the state of the cluster's controller",
    groups: &[
        COMMON,
        Group {
            title: "Commands",
            options: &[
                opt('D', "dc_lookup", Value::None, "Show the name of the coordinator (DC)"),
                opt(
                    'S',
                    "status",
                    Value::Required("NODE"),
                    "Show the state of the controller on NODE",
                ),
                opt('P', "pacemakerd", Value::None, "Show the state of the daemon on this node"),
                opt(
                    'N',
                    "nodes",
                    Value::OptionalWord("TYPE"),
                    "List nodes: all, cluster, guest, remote",
                ),
                opt('t', "timeout", Value::Required("TIME"), "Time to wait for an answer"),
                opt('B', "bash-export", Value::None, "List nodes as 'export NAME=ID'"),
                opt('i', "ipc-name", Value::Required("NAME"), "Ignored: there is one daemon"),
                opt('q', "quiet", Value::None, "Show only the value"),
            ],
        },
    ],
    commands: Commands::last_given(&[
        command("dc_lookup status pacemakerd").uses("timeout").ignores(&["bash-export ipc-name"]),
        command("nodes").uses("bash-export").ignores(&["timeout ipc-name"]),
    ]),
    style: Style::Plain,
    body: admin,
};

/// Runs `crmadmin` (O-160 to O-162).
pub(super) fn crmadmin(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRMADMIN.main(arguments, carried)
}

fn admin(run: &mut Run<'_>) -> Done {
    let quiet = run.quiet();
    if run.options.has("nodes") {
        return list_nodes(run);
    }
    run.limit_requests();
    if run.options.has("dc_lookup") {
        let dc = run.access.state(None)?.dc;
        run.out.element(Element::new("dc").with("node_name", &dc));
        match (quiet, dc.is_empty()) {
            (true, true) => {}
            (true, false) => run.say(&dc),
            (false, true) => run.say("Designated Controller is: not yet elected"),
            (false, false) => run.say(&format!("Designated Controller is: {dc}")),
        }
        return Ok(Exit::OK);
    }
    if let Some(node) = run.options.last("status").map(str::to_string) {
        let state = run.access.state(None)?;
        let known = state.members.iter().any(|m| m.name == node && m.online);
        if !known {
            let text = "error: No reply received from controller before timeout (30000ms)";
            return Err(Failure::new(Exit(124), text));
        }
        let controller = if node == state.dc {
            state.dc_controller
        } else if node == state.local_node {
            state.controller
        } else {
            "S_NOT_DC".into()
        };
        let line = format!("Controller on {node} in state {controller}: ok");
        run.say(if quiet { &controller } else { &line });
        let element = Element::new("crmd").with("node_name", node).with("state", controller);
        run.out.element(element.with("result", "ok"));
        return Ok(Exit::OK);
    }
    if run.options.has("pacemakerd") {
        return daemon(run);
    }
    run.out.error("error: Must specify a command option");
    Ok(CRMADMIN.usage(run))
}

/// Whether the daemon of this node answers.
pub(super) fn daemon(run: &mut Run<'_>) -> Done {
    run.access.state(None)?;
    let now = now().epoch;
    let line = if run.quiet() { "running".into() } else { health::line(now) };
    run.say(&line);
    run.out.element(health::element(now));
    Ok(Exit::OK)
}

fn list_nodes(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let wanted = run.options.last("nodes").unwrap_or("all").to_string();
    let includes = |kind: &str| wanted.split(',').any(|w| w == "all" || w == kind);
    let mut lines = Vec::new();
    let nodes =
        cib.at(&["configuration", "nodes"]).into_iter().flat_map(|n| n.children_named("node"));
    for node in nodes.filter(|n| n.attr("type") != Some("remote")) {
        let (name, id) = (node.attr("uname").unwrap_or_default(), node.id().unwrap_or_default());
        lines.push(("cluster", name.to_string(), id.to_string()));
    }
    let resources = cib.at(&["configuration", "resources"]);
    let all = || resources.into_iter().flat_map(Element::descendants);
    let guests = all().filter(|e| e.name() == "nvpair" && e.attr("name") == Some("remote-node"));
    lines.extend(guests.filter_map(|p| p.attr("value")).map(|v| ("guest", v.into(), v.into())));
    let remotes = all().filter(|e| {
        e.name() == "primitive"
            && e.attr("provider") == Some("pacemaker")
            && e.attr("type") == Some("remote")
    });
    lines.extend(remotes.filter_map(Element::id).map(|id| ("remote", id.into(), id.into())));
    lines.retain(|(kind, _, _)| includes(kind));
    if lines.is_empty() {
        run.say("No nodes configured");
    }
    let mut list = Element::new("nodes");
    for (kind, name, id) in lines {
        list.push(Element::new("node").with("type", kind).with("name", &name).with("id", &id));
        let line = match (run.options.has("bash-export"), run.quiet()) {
            (true, _) => format!("export {name}={id}"),
            (false, true) => name,
            (false, false) => format!("{kind} node: {name} ({id})"),
        };
        run.say(&line);
    }
    run.out.element(list);
    Ok(Exit::OK)
}

pub(super) const CRM_NODE: Tool = Tool {
    name: "crm_node",
    purpose: "Query or change cluster membership information",
    groups: &[
        COMMON,
        Group {
            title: "Commands",
            options: &[
                opt('i', "cluster-id", Value::None, "Show this node's number"),
                opt('l', "list", Value::None, "List known nodes with their ID and state"),
                opt('n', "name", Value::None, "Show this node's name"),
                opt('p', "partition", Value::None, "Show the members of this partition"),
                opt('q', "quorum", Value::None, "Show 1 if this partition has quorum, else 0"),
                opt(
                    'N',
                    "name-for-id",
                    Value::Required("ID"),
                    "Show the name of the node with this ID",
                ),
                opt('R', "remove", Value::Required("NAME"), "Remove a stopped node (with --force)"),
                opt('f', "force", Value::None, "Force a dangerous operation"),
                opt('P', "purge", Value::None, ""),
            ],
        },
    ],
    commands: Commands::last_given(&[
        command("name cluster-id list partition quorum name-for-id").ignores(&["force purge"]),
        command("remove").uses("force").ignores(&["purge"]),
    ]),
    style: Style::Plain,
    body: node,
};

/// Runs `crm_node` (O-165).
pub(super) fn crm_node(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_NODE.main(arguments, carried)
}

fn node(run: &mut Run<'_>) -> Done {
    let (command, value) = (run.options.command(), run.subject());
    match command {
        "" => return Ok(CRM_NODE.usage(run)),
        "remove" => return remove_node(run, &value),
        // Agents call this often, and only XML needs the daemon's state.
        "name" if !run.out.is_xml() => {
            let name = run.local_node()?;
            run.say(&name);
            return Ok(Exit::OK);
        }
        _ => {}
    }
    let mut state = run.access.state(None)?;
    state.members.sort_by(|a, b| a.name.cmp(&b.name));
    let id_of = |name: &str| state.members.iter().find(|m| m.name == name).map_or(0, |m| m.id);
    let info = |id: u32| Element::new("node-info").with("nodeid", id.to_string());
    match command {
        "name" => {
            let name = run.local_node()?;
            run.out.element(info(id_of(&name)).with("uname", name));
        }
        "cluster-id" => {
            run.say(&id_of(&state.local_node).to_string());
            run.out.element(info(id_of(&state.local_node)));
        }
        "name-for-id" => {
            let found = state.members.iter().find(|m| m.id.to_string() == value);
            let unknown = || Failure::new(Exit::NO_HOST, "Node is not known to cluster");
            let member = found.ok_or_else(unknown)?;
            run.say(&member.name);
            run.out.element(info(member.id).with("uname", &member.name));
        }
        "list" | "partition" => list_members(run, &state.members, command == "list"),
        _ => {
            run.say(if state.quorate { "1" } else { "0" });
            run.out.element(Element::new("cluster-info").with("quorum", state.quorate.to_string()));
            return Ok(if state.quorate { Exit::OK } else { Exit(106) });
        }
    }
    Ok(Exit::OK)
}

/// All nodes, a line each, or those of this partition in one line.
fn list_members(run: &mut Run<'_>, members: &[Member], all: bool) {
    let (mut list, mut names) = (Element::new("nodes"), String::new());
    for member in members.iter().filter(|member| all || member.online) {
        let standing = if member.online { "member" } else { "lost" };
        match all {
            true => run.say(&format!("{} {} {standing}", member.id, member.name)),
            false => names.extend([&member.name, " "]),
        }
        let node = Element::new("node").with("id", member.id.to_string());
        list.push(node.with("name", &member.name).with("state", standing));
    }
    if !all {
        run.say(&names);
    }
    run.out.element(list);
}

fn remove_node(run: &mut Run<'_>, name: &str) -> Done {
    if !run.options.has("force") {
        let text = "The supplied command is considered dangerous.  To prevent accidental destruction \
                    of the cluster, the --force flag is required in order to proceed.";
        return Err(Failure::new(Exit::USAGE, text));
    }
    // The cluster itself may forget a node that is no longer listed at the same moment.
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        let Some(configuration) = changed.child_mut("configuration") else {
            return Err(Failure::new(Exit::CONFIG, "the CIB has no configuration"));
        };
        if let Some(nodes) = configuration.child_mut("nodes") {
            let is_name = nodes.children().any(|n| n.attr("uname") == Some(name));
            nodes.retain(|n| n.attr(if is_name { "uname" } else { "id" }) != Some(name));
        }
        run.commit(&cib, &changed, &format!("crm_node --remove {name}"))
    })?;
    Ok(Exit::OK)
}
