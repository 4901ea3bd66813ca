//! `corosync-cfgtool`: the links of the ring, and what a running ring can be told.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use crm_api::proto::{FileCopy, FileQuery, ReloadRequest};
use crm_client::{files, paths};
use crm_lrm::BuiltIn;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, long, opt};
use super::super::{Done, Failure, Run, Tool};
use super::{Node, Ring};
use crate::exit::Exit;
use crate::render::report::Style;

/// How long the daemons may take to write a new node list into their files.
const WRITTEN_WITHIN: Duration = Duration::from_secs(10);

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

/// `-R`: every daemon reads the file again, if all have the same one. Its node list becomes that of the running cluster.
fn reload(run: &mut Run<'_>) -> Done {
    run.say("Reloading corosync.conf...");
    crm_client::reload::prepare(&mut *run.access)?;
    same_everywhere(run, Duration::ZERO)?;
    let conf = files::read_text(&paths::cluster_conf().display().to_string())
        .map_err(|text| Failure::new(Exit::ERROR, text))?;
    run.access.change_nodes(&conf)?;
    // The daemons write a new list into the files, each in its own time.
    let copies = same_everywhere(run, WRITTEN_WITHIN)?;
    let sha1 = copies.first().map(|copy| copy.sha1.clone()).unwrap_or_default();
    let request = ReloadRequest { sha1 };
    let mut nodes = run.access.reload(&request)?;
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

/// The digests of cluster.conf of all nodes that run, which must be the same within this time. A node that is away reads
/// its own when it starts.
fn same_everywhere(run: &mut Run<'_>, patience: Duration) -> Result<Vec<FileCopy>, Failure> {
    let end = Instant::now() + patience;
    loop {
        let query = FileQuery { digest_only: true, ..FileQuery::default() };
        let mut copies = run.access.read_file(&query)?;
        copies.retain(|copy| copy.trouble.is_empty());
        if copies.windows(2).all(|pair| pair[0].sha1 == pair[1].sha1) {
            return Ok(copies);
        }
        if Instant::now() >= end {
            let text = "cluster.conf is not the same on all nodes: see 'crm corosync diff'";
            return Err(Failure::new(Exit::ERROR, text));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}
