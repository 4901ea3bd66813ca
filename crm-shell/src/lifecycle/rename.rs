//! `node rename` and `cluster rename`

mod references;

use std::time::Duration;

use crm_api::proto::StateReply;
use crm_api::topic::Topic;
use crm_client::dialog::wait_for;
use crm_client::failure::advise;
use crm_client::failure::{Failure, Outcome};
use crm_client::sys::Hangups;
use crm_core::cib::Element;
use crm_core::model::properties::name::{CLUSTER_NAME, MAINTENANCE};
use crm_core::model::properties::written;
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use super::{absent, ask_node, commit, quorate_state, record, wait_until_idle};
use crate::command::Call;
use crate::conf_file;
use crate::levels::cluster::remote;
use crate::session::Session;

const RECORD: &str = crm_client::problems::unfinished::RENAME;
const TIMEOUT: Duration = Duration::from_secs(300);

/// The constraints, fence devices and fencing levels that name a node.
pub fn objects_naming(cib: &Element, node: &str) -> Vec<String> {
    let configuration = cib.child("configuration").cloned();
    configuration.map(|mut copy| references::rename(&mut copy, node, "")).unwrap_or_default()
}

/// `cluster rename <name>`: cluster.conf, and the property `cluster-name`.
pub fn cluster(session: &mut Session, call: &Call<'_>) -> Outcome {
    remote::rename(session, call)?;
    if !session.access.is_live() || session.access.state(None).is_err() {
        return Ok(());
    }
    let (name, cib) = (&call.arguments[0].text, session.access.cib()?);
    if cib.descendants().any(|element| element.attr("attribute") == Some("#cluster-name")) {
        session.warn(format!(
            "the property cluster-name is unchanged, because rules depend on it: update them together \
             with 'property cluster-name={name}'"
        ));
        return Ok(());
    }
    commit(session, |cib| written::set_first(cib, CLUSTER_NAME, Some(name)))
}

/// `node rename <node> <name>`
pub fn node(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (old, new) = (call.arguments[0].text.as_str(), call.arguments[1].text.as_str());
    let state = quorate_state(session)?;
    let cib = session.access.cib()?;
    check(call, &state, &cib)?;
    let _hangups = Hangups::ignored();
    rename(session, old, new).map_err(|failure| {
        let help = format!(
            "the cluster may be in maintenance mode; 'crm node rename {old} {new}' continues"
        );
        advise(failure, help)
    })?;
    session.note(format!("{old} is now called {new}"));
    let cib = session.access.cib()?;
    for place in references::remaining(&cib, old) {
        session.warn(format!("{place} still mentions {old}; change it if it means the node"));
    }
    session.note(format!(
        "check fencing with 'crm cluster fence-test'. DRBD and some agents need the host name to be {new} too"
    ));
    Ok(())
}

fn check(call: &Call<'_>, state: &StateReply, cib: &Element) -> Outcome {
    let (old, new) = (call.arguments[0].text.as_str(), call.arguments[1].text.as_str());
    let refuse = |at: usize, text: String| Err(Message::error(text).at(call.place(at)).into());
    let is_plain = new.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if !is_plain || !new.starts_with(|c: char| c.is_ascii_alphanumeric()) || new.len() > 253 {
        return refuse(
            1,
            format!("'{new}' is not a valid node name: use letters, digits, '.', '-' and '_'"),
        );
    }
    if let Some(open) = record::read(cib, RECORD) {
        let [from, to] = ["from", "to"].map(|name| open.get(name).map_or("", String::as_str));
        if (from, to) == (old, new) {
            return Ok(());
        }
        return refuse(
            0,
            format!("another rename is unfinished: run 'crm node rename {from} {to}' first"),
        );
    }
    let is_listed = |name: &str| state.members.iter().any(|member| member.name == name);
    let configuration = Configuration::new(cib);
    // `corosync reload` may have changed the node list alone.
    let is_half_done = is_listed(new)
        && configuration.find_node(old).is_some()
        && configuration.find_node(new).is_none();
    if !is_listed(old) && !is_half_done {
        return refuse(0, format!("there is no node '{old}'"));
    }
    let names =
        configuration.node_names().into_iter().chain(state.members.iter().map(|m| m.name.clone()));
    if !is_half_done
        && names
            .into_iter()
            .any(|name| name == new || name != old && name.eq_ignore_ascii_case(new))
    {
        return refuse(1, format!("there is already a node '{new}'"));
    }
    match absent(state).as_slice() {
        [] => Ok(()),
        missing => Err(Message::error(format!("{} is offline", missing.join(", ")))
            .help("all nodes must be online for a rename")
            .into()),
    }
}

/// Maintenance mode keeps the cluster from acting while the node list, the constraints and the daemon disagree.
fn rename(session: &mut Session, old: &str, new: &str) -> Outcome {
    wait_until_idle(session, "the cluster to become idle", &[], TIMEOUT)?;
    session.note("entering maintenance mode; resources keep running");
    commit(session, |cib| {
        if record::read(cib, RECORD).is_none() {
            let before = Configuration::new(cib)
                .properties()
                .get(MAINTENANCE)
                .unwrap_or_default()
                .to_owned();
            written::replace_set(
                cib,
                RECORD,
                &[("from", old), ("to", new), ("maintenance-before", &before)],
            );
        }
        written::set_first(cib, MAINTENANCE, Some("true"));
    })?;
    wait_until_idle(session, "maintenance mode", &[], TIMEOUT)?;

    session.note("updating cluster.conf and the configuration");
    let conf = conf_file::read_nodes()?;
    let mut nodes = conf.nodes.clone();
    nodes.iter_mut().filter(|node| node.name == old).for_each(|node| node.name = new.to_owned());
    conf_file::set_nodes(session, &conf, &nodes)?;
    let mut changed = Vec::new();
    commit(session, |cib| {
        changed = references::rename(cib.child_or_insert("configuration"), old, new)
    })?;
    if !changed.is_empty() {
        session.note(format!("updated {}", changed.join(", ")));
    }

    session.note(format!("restarting the daemon of {new}"));
    restart_daemon(session, new)?;
    commit(session, |cib| {
        if let Some(record) = record::read(cib, RECORD) {
            written::set_first(
                cib,
                MAINTENANCE,
                record.get("maintenance-before").map(String::as_str),
            );
            written::replace_set(cib, RECORD, &[]);
        }
    })?;
    wait_until_idle(session, "the cluster to become idle", &[], TIMEOUT)
}

/// Agents get the name of their node from the daemon, which reads it when it starts.
fn restart_daemon(session: &mut Session, node: &str) -> Result<(), Failure> {
    let members = [node.to_owned()];
    wait_until_idle(session, "the cluster to become idle", &members, TIMEOUT)?;
    let before = ask_node(session, node, &Topic::DaemonPid)?;
    // The daemon may exit before it answers.
    let answer = ask_node(session, node, &Topic::RestartDaemon);
    let what = format!("the daemon of {node} to restart");
    let restarted = wait_for(session, &what, TIMEOUT, |session| {
        Ok(ask_node(session, node, &Topic::DaemonPid).ok().filter(|pid| *pid != before))
    });
    restarted.map_err(|failure| answer.err().map_or(failure, Failure::from))?;
    wait_until_idle(session, &format!("{node} to rejoin"), &members, TIMEOUT)
}
