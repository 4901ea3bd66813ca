//! `corosync-cmapctl`: what cluster.conf says and who is there, by the names that corosync has for it.
//!
//! Some fence agents ask it for the cluster's name and the numbers of nodes, from which they make the
//! keys of registrations on disks; pcs asks it for the members.

use std::collections::BTreeMap;
use std::process::ExitCode;

use crm_client::paths;
use crm_lrm::BuiltIn;

use super::super::super::options::commands::{Commands, command};
use super::super::super::options::{Group, Value, opt};
use super::super::{Done, Failure, Run, Tool};
use super::Ring;
use crate::exit::Exit;
use crate::render::report::Style;

pub(in super::super) const CMAPCTL: Tool = Tool {
    name: "corosync-cmapctl",
    purpose: "Show what cluster.conf says and who is there, by the names that corosync has for it",
    groups: &[Group {
        title: "Options",
        options: &[
            opt('g', "get", Value::None, "Show these keys, whole names only"),
            opt('q', "quiet", Value::None, "With -g: only the values"),
            opt('h', "help", Value::None, "Show this"),
            opt('b', "binary", Value::None, ""),
            opt('m', "map", Value::Required("MAP"), ""),
            opt('s', "set", Value::None, ""),
            opt('d', "delete", Value::None, ""),
            opt('D', "delete-all", Value::None, ""),
            opt('p', "load", Value::Required("FILE"), ""),
            opt('t', "track", Value::Required("KEY"), ""),
            opt('T', "track-all", Value::Required("PREFIX"), ""),
            opt('C', "clear", Value::Required("STATS"), ""),
        ],
    }],
    commands: Commands::last_listed(&[
        // No key has a binary value.
        command("get").by_default().uses("map").ignores(&["binary"]),
        command("set delete delete-all load clear track track-all").ignores(&["binary map"]),
    ]),
    style: Style::Plain,
    body: show,
};

/// Runs `corosync-cmapctl`.
pub(in super::super) fn cmapctl(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    super::main(&CMAPCTL, arguments, carried)
}

/// A key's type and value.
type Entry = (&'static str, String);

fn show(run: &mut Run<'_>) -> Done {
    let changes = ["set", "delete", "delete-all", "load", "clear", "track", "track-all"];
    if let Some(change) = changes.into_iter().find(|option| run.options.has(option)) {
        let text = format!(
            "corosync-cmapctl: --{change} is not available: keys are those of cluster.conf, which \
             'crm corosync set' changes"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    if let Some(map) = run.options.last("map").filter(|map| *map != "icmap") {
        let text = format!(
            "corosync-cmapctl: the map '{map}' is not available; 'crm corosync status' shows the ring"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    let keys = keys(run)?;
    let asked = run.options.operands.clone();
    if run.options.has("get") {
        let mut exit = Exit::OK;
        for name in asked {
            match keys.get(&name) {
                Some((_, value)) if run.options.has("quiet") => run.say(value),
                Some((kind, value)) => run.say(&format!("{name} ({kind}) = {value}")),
                None => {
                    run.out.error(&format!("Can't get key {name}. Error CS_ERR_NOT_EXIST"));
                    exit = Exit::ERROR;
                }
            }
        }
        return Ok(exit);
    }
    let wanted = |key: &str| asked.is_empty() || asked.iter().any(|p| key.starts_with(p.as_str()));
    let found: Vec<_> = keys.iter().filter(|(key, _)| wanted(key)).collect();
    for (key, (kind, value)) in &found {
        run.say(&format!("{key} ({kind}) = {value}"));
    }
    Ok(if found.is_empty() { Exit::ERROR } else { Exit::OK })
}

/// The keys of the file; if the daemon runs, those of the ring, too.
fn keys(run: &mut Run<'_>) -> Result<BTreeMap<String, Entry>, Failure> {
    let path = paths::cluster_conf();
    let wrong = |e| Failure::new(Exit::NO_INPUT, format!("{}: {e}", path.display()));
    let text = crm_client::files::read_cluster_conf(&path).map_err(wrong)?;
    let kind = |value: &str| if value.parse::<u32>().is_ok() { "u32" } else { "str" };
    let typed = |(key, value): (String, String)| match key.rsplit('.').next() {
        Some("name" | "cluster_name") => (key, ("str", value)),
        _ => (key, (kind(&value), value)),
    };
    let mut keys: BTreeMap<String, Entry> =
        crm_messaging::config::keys(&text).into_iter().map(typed).collect();
    let Ok(ring) = Ring::ask(run, "") else { return Ok(keys) };
    let mut set = |key: String, kind, value: String| keys.insert(key, (kind, value));
    if let Some(at) = ring.conf.nodes.iter().position(|n| n.name == ring.state.local_node) {
        set("nodelist.local_node_pos".into(), "u32", at.to_string());
    }
    for node in ring.nodes() {
        let member = format!("runtime.members.{}", node.id);
        let addresses = node.links();
        let ip: String = addresses.map(|(at, ip)| format!("r({at}) ip({ip}) ")).collect();
        set(format!("{member}.ip"), "str", ip);
        let status = if node.online { "joined" } else { "left" };
        set(format!("{member}.status"), "str", status.into());
    }
    let two_node = u8::from(ring.conf.quorum.two_node).to_string();
    set("runtime.votequorum.two_node".into(), "u8", two_node);
    set("runtime.votequorum.this_node_id".into(), "u32", ring.local_id().to_string());
    Ok(keys)
}
