//! `corosync-cfgtool`: the links of the ring, and what a running ring can be told.

use std::fmt::Write as _;
use std::process::ExitCode;

use crm_api::proto::{FileCopy, FileQuery, ReloadRequest};
use crm_client::{files, paths};
use crm_lrm::BuiltIn;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, long, opt};
use super::super::{Done, Failure, Run, Tool};
use super::{Node, Ring};
use crate::exit::Exit;
use crate::render::report::Style;

pub(in super::super) const CFGTOOL: Tool = Tool {
    name: "corosync-cfgtool",
    purpose: "Show the links of the ring, and tell its daemons to read cluster.conf again",
    groups: &[Group {
        title: "Options",
        options: &[
            opt('s', "status", Value::None, "Show the links of this node"),
            opt('b', "brief", Value::None, "With -s: a letter for each node"),
            opt('n', "nodes", Value::None, "Show the other nodes with their links"),
            opt('a', "addresses", Value::Required("ID"), "Show the addresses of a node"),
            opt('R', "reload", Value::None, "Let all daemons read cluster.conf again"),
            opt('H', "shutdown", Value::None, "Stop the daemon of this node cleanly"),
            opt('h', "help", Value::None, "Show this"),
            opt('i', "link", Value::Required("LINK"), "With -s: only this link or address"),
            opt('L', "reopen-logs", Value::None, ""),
            opt('k', "kill", Value::Required("ID"), ""),
            long("force", Value::None, ""),
        ],
    }],
    commands: Commands::last_listed(&[
        command("status").uses("brief link").ignores(&["force"]),
        command("nodes").ignores(&["brief link force"]),
        command("addresses").ignores(&["brief link force"]),
        command("reload").ignores(&["brief link force"]),
        // Nothing can veto a shutdown here.
        command("shutdown").ignores(&["brief link force"]),
        command("reopen-logs").ignores(&["brief link force"]),
        command("kill").ignores(&["brief link force"]),
    ]),
    style: Style::Plain,
    body: work,
};

/// Runs `corosync-cfgtool`.
pub(in super::super) fn cfgtool(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    super::main(&CFGTOOL, arguments, carried)
}

const NO_DAEMON: &str = "Could not initialize corosync configuration API error CS_ERR_LIBRARY";

fn work(run: &mut Run<'_>) -> Done {
    let failure = |text: &str| Failure::new(Exit::ERROR, text);
    if run.options.has("kill") {
        return Err(failure("corosync-cfgtool: -k is not available; 'crm node fence' ends a node"));
    }
    if run.options.has("reopen-logs") {
        // The daemon opens its log by name for every line that it finds moved.
        return Ok(Exit::OK);
    }
    if run.options.has("shutdown") {
        run.access.shutdown(None)?;
        run.say("Shutting down corosync");
        return Ok(Exit::OK);
    }
    if run.options.has("reload") {
        return reload(run);
    }
    if let Some(id) = run.options.last("addresses").map(str::to_string) {
        let id: u32 = id
            .parse()
            .ok()
            .filter(|id| *id > 0)
            .ok_or_else(|| failure("The nodeid was not valid, try a positive number"))?;
        let ring = Ring::ask(run, NO_DAEMON)?;
        let nodes = ring.nodes();
        let node = nodes.iter().find(|n| n.id == id);
        let unknown = || failure(&format!("Could not get node address for nodeid {id}"));
        let addresses = node.ok_or_else(unknown)?.used_addresses().join(" ");
        run.say(&addresses);
        return Ok(Exit::OK);
    }
    if !run.options.has("status") && !run.options.has("nodes") {
        CFGTOOL.usage(run);
        return Ok(Exit::OK);
    }
    let ring = Ring::ask(run, NO_DAEMON)?;
    run.say(&format!("Local node ID {}, transport knet", ring.local_id()));
    let nodes = ring.nodes();
    let text = if run.options.has("nodes") { others(&nodes) } else { links(run, &nodes) };
    if !text.is_empty() {
        run.say(text.trim_end_matches('\n'));
    }
    Ok(Exit::OK)
}

/// The links of this node, each with the nodes that it leads to.
fn links(run: &Run<'_>, nodes: &[Node<'_>]) -> String {
    let Some(local) = nodes.iter().find(|n| n.local) else { return String::new() };
    let only = run.options.last("link");
    let mut text = String::new();
    for (link, address) in local.links() {
        if only.is_some_and(|only| {
            only != address && only != local.addresses[link] && only != link.to_string()
        }) {
            continue;
        }
        let _ = writeln!(text, "LINK ID {link} udp\n\taddr\t= {address}");
        let linked = nodes.iter().filter(|n| n.addresses.len() > link);
        if run.options.has("brief") {
            let letter = |n: &Node<'_>| match (n.local, n.is_connected(link)) {
                (true, _) => 'n',
                (false, true) => '3',
                (false, false) => '1',
            };
            let _ = writeln!(text, "\tstatus\t= {}", linked.map(letter).collect::<String>());
            continue;
        }
        text.push_str("\tstatus:\n");
        for node in linked {
            let word = match (node.local, node.is_connected(link)) {
                (true, _) => "localhost",
                (false, true) => "connected",
                (false, false) => "disconnected",
            };
            let _ = writeln!(text, "\t\tnodeid: {:>10}:\t{word}", node.id);
        }
    }
    text
}

fn others(nodes: &[Node<'_>]) -> String {
    let Some(local) = nodes.iter().find(|n| n.local) else { return String::new() };
    let mut text = String::new();
    for node in nodes.iter().filter(|n| !n.local && n.online) {
        let _ = writeln!(text, "nodeid: {} reachable", node.id);
        for ((link, from), (_, to)) in local.links().zip(node.links()) {
            let state = if node.is_connected(link) { " connected" } else { "" };
            let _ = writeln!(text, "   LINK: {link} udp ({from}->{to}) enabled{state}");
        }
        text.push('\n');
    }
    text
}

/// `-R`: every daemon reads the file again, if their files agree. Its node list becomes that of the running cluster.
fn reload(run: &mut Run<'_>) -> Done {
    run.say("Reloading corosync.conf...");
    crm_client::reload::prepare(&mut *run.access)?;
    let copies = agreeing_copies(run)?;
    let conf = files::read_text(&paths::cluster_conf().display().to_string())
        .map_err(|text| Failure::new(Exit::ERROR, text))?;
    crm_client::reload::submit_nodes(&mut *run.access, &conf)?;

    let mut nodes = run.access.reload(&ReloadRequest::default())?;
    nodes.retain(|node| copies.iter().any(|copy| copy.node == node.node));
    for node in nodes.iter().filter(|n| !n.trouble.is_empty()) {
        run.out.error(&format!("{}: {}", node.node, node.trouble));
    }
    let failed = nodes.iter().any(|n| !n.trouble.is_empty());
    if failed {
        return Ok(Exit::ERROR);
    }
    run.say("Done");
    Ok(Exit::OK)
}

/// cluster.conf of all online nodes. An offline node reads its own when it starts.
fn agreeing_copies(run: &mut Run<'_>) -> Result<Vec<FileCopy>, Failure> {
    let mut copies = run.access.read_file(&FileQuery::default())?;
    copies.retain(|copy| copy.trouble.is_empty());

    if copies.windows(2).all(|pair| crm_client::reload::agree(&pair[0], &pair[1])) {
        return Ok(copies);
    }
    let text = "cluster.conf is not the same on all nodes, in a setting that must agree: see 'crm corosync diff'";
    Err(Failure::new(Exit::ERROR, text))
}
