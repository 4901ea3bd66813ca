//! What is done on the machines of all nodes, and with the cluster as a whole: `cluster run`, `copy`,
//! `rename` and `address`. The daemons do it, for whoever may write the whole configuration.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use crm_api::proto::{CommandRequest, FileCopy, FileGift};
use crm_client::failure::{Failure, Outcome};
use crm_client::paths;
use crm_language::message::Message;
use crm_messaging::config::{ClusterConf, NodeConf, with_name};
use serde_json::json;

use crate::command::Call;
use crate::conf_file::on_corosync::{self, RingOnly};
use crate::progress::Progress;
use crate::session::Session;
use crate::usage::{self, Given};
use crate::{conf_file, daemon};

/// How long a command may take where nothing else is said.
const COMMAND_WITHIN: Duration = Duration::from_secs(60);

/// `cluster run <command> [--timeout=<seconds>] [<node> ...]`
pub fn run(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let seconds = given.last("--timeout", usage::seconds)?;
    let limit = seconds.map_or(COMMAND_WITHIN, |seconds| Duration::from_secs(seconds.into()));

    let mut words = given.words().into_iter().map(String::from);
    let command = words.next().ok_or_else(|| call.usage())?;
    let nodes = words.collect();
    let timeout_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
    let shown = crm_core::redact::shell_command(&command);
    let line = Progress::begin(&session.printer, format!("running {shown}"));
    let answers = session.access.run_command(&CommandRequest { command, nodes, timeout_ms })?;
    drop(line);
    let text = |answer: &FileCopy| String::from_utf8_lossy(&answer.content).into_owned();
    if session.printer.json {
        let told = |a: &FileCopy| {
            let trouble = (!a.trouble.is_empty()).then_some(&a.trouble);
            json!({ "node": a.node, "output": text(a), "trouble": trouble })
        };
        session.printer.print_json(&answers.iter().map(told).collect::<Vec<_>>())?;
    } else {
        for answer in &answers {
            session.printer.print(&format!("[{}]\n{}", answer.node, text(answer)));
        }
    }
    troubles(session, &answers)
}

fn troubles(session: &mut Session, answers: &[FileCopy]) -> Outcome {
    let bad: Vec<&FileCopy> = answers.iter().filter(|a| !a.trouble.is_empty()).collect();
    for answer in &bad {
        session.warn(format!("{}: {}", answer.node, answer.trouble));
    }
    if bad.is_empty() { Ok(()) } else { Err(Failure::Said) }
}

/// `cluster copy <file> [<node> ...]`
pub fn copy(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut words = call.arguments.iter().map(|word| word.text.clone());
    let path = words.next().unwrap_or_default();
    give(session, path, words.collect())
}

/// `corosync push [<node> ...]`
pub fn push(session: &mut Session, call: &Call<'_>) -> Outcome {
    let path = paths::cluster_conf().display().to_string();
    give(session, path, call.arguments.iter().map(|word| word.text.clone()).collect())
}

/// Gives a file of this machine to these nodes, or to all others.
pub fn give(session: &mut Session, path: String, nodes: Vec<String>) -> Outcome {
    let wrong = |e: std::io::Error| Failure::from(format!("could not open {path}: {e}"));
    let mode = std::fs::metadata(&path).map_err(wrong)?.permissions().mode();
    let content = crm_client::files::open_bounded(path.as_ref()).map_err(wrong)?.into();
    let gift = FileGift { path: path.clone(), content, mode: mode & 0o777, nodes };
    let answers = session.access.give_file(&gift)?;
    let done = answers.iter().filter(|answer| answer.trouble.is_empty());
    let done: Vec<&str> = done.map(|answer| answer.node.as_str()).collect();
    if !done.is_empty() {
        session.note(format!("{path} is on {} now", done.join(", ")));
    }
    troubles(session, &answers)
}

/// `cluster rename <name>`
pub fn rename(session: &mut Session, call: &Call<'_>) -> Outcome {
    on_corosync::refuse(RingOnly::Totem)?;
    let name = &call.arguments[0].text;
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c)) {
        let text = "Invalid name: expected letters, digits, '.', '-' and '_'";
        return Err(Message::error(text).at(call.place(0)).into());
    }
    let conf = conf_file::read_nodes()?;
    let text = with_name(conf.text(), name, conf.totem.first_name())?;
    conf_file::take(session, &text)
}

/// `cluster address <node> <ip>[,<ip>]`
pub fn address(session: &mut Session, call: &Call<'_>) -> Outcome {
    on_corosync::refuse(RingOnly::NodeList)?;
    let (name, addresses) = (&call.arguments[0].text, &call.arguments[1].text);
    let addresses: Vec<String> = addresses.split(',').map(str::to_string).collect();
    let conf = conf_file::read_nodes()?;
    let mut nodes = conf.nodes.clone();
    let Some(node) = nodes.iter_mut().find(|node| node.name == *name) else {
        let text = format!("node {name} not found in cluster.conf");
        return Err(Message::error(text).at(call.place(0)).into());
    };
    if node.links().count() != addresses.len() {
        let text = format!(
            "{name} has {} links, and {} addresses were given",
            node.links().count(),
            addresses.len()
        );
        return Err(Message::error(text).at(call.place(1)).into());
    }
    node.addresses = conf.on_links(&addresses);
    has_them(session, &conf, name, &addresses)?;
    conf_file::set_nodes(session, &conf, &nodes)?;
    daemon::wait_for_members(session, std::slice::from_ref(name))?;
    session.note(format!(
        "{name} is reached at {} now; remove its old address when 'crm cluster status' shows no problems",
        addresses.join(", ")
    ));
    Ok(())
}

/// The node must have its new addresses before the others use them. One that is off cannot be asked.
fn has_them(
    session: &mut Session,
    conf: &ClusterConf,
    name: &str,
    addresses: &[String],
) -> Outcome {
    let online = |node: &NodeConf| node.name == name;
    if !session.access.is_live() || !conf.nodes.iter().any(online) {
        return Ok(());
    }
    let state = session.access.state(None)?;
    if !state.members.iter().any(|m| m.name == name && m.online) {
        return Ok(());
    }
    let answers = session.access.query_nodes(&crm_api::topic::Topic::Addresses, &[name.into()])?;
    let Some(answer) = answers.first().filter(|answer| answer.trouble.is_empty()) else {
        return Ok(());
    };
    let known = String::from_utf8_lossy(&answer.content);
    for address in addresses {
        let has = match address.parse::<std::net::IpAddr>() {
            Ok(std::net::IpAddr::V4(_)) => known.split_whitespace().any(|word| word == address),
            Ok(std::net::IpAddr::V6(ip)) => {
                let plain: String = ip.octets().iter().map(|byte| format!("{byte:02x}")).collect();
                known.contains(&plain)
            }
            // A name.
            Err(_) => true,
        };
        if !has {
            let text = format!("{name} has no address {address} yet");
            let help = format!("add it there first: ip address add {address}/PREFIX dev INTERFACE");
            return Err(Message::error(text).help(help).into());
        }
    }
    Ok(())
}
