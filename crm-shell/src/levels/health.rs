//! `cluster health`: what is in the way.

use crm_core::cib::{Element, upgrade_fully};
use crm_core::rules::Moment;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use serde_json::json;

use crate::levels::conf_file::read_config;
use crate::session::{Call, Failure, Outcome, Session};
use crate::what_if::now;

/// `health [upgrade]`
pub fn health(session: &mut Session, call: &Call<'_>) -> Outcome {
    let findings = match (call.get(0), call.get(1)) {
        (None, _) => findings(session)?,
        (Some("upgrade" | "sles16"), None | Some("--local")) => {
            let now = Moment { epoch: now(), offset: 0 };
            let upgraded = upgrade_fully(&session.access.cib()?, now);
            upgraded.map_or_else(|error| vec![error.to_string()], |upgraded| upgraded.lost)
        }
        (Some("upgrade" | "sles16"), Some("--fix" | "-f")) => {
            let message = Message::error("health only checks; it cannot fix anything");
            let help = "run 'crm configure upgrade' to upgrade the configuration";
            return Err(message.at(call.place(1)).help(help).into());
        }
        (Some("hawk2"), _) => {
            let message = Message::error(
                "there are no ssh keys of hacluster to check: the daemons need none",
            );
            return Err(message
                .at(call.place(0))
                .help("run 'crm cluster health' to check the cluster")
                .into());
        }
        _ => return Err(call.usage()),
    };
    let healthy = findings.is_empty();
    if session.printer.json {
        session.printer.print_json(&json!({ "healthy": healthy, "findings": findings }))?;
    } else if healthy {
        session.printer.print("no problems found");
    }
    findings.into_iter().for_each(|finding| session.warn(finding));
    if healthy { Ok(()) } else { Err(Failure::Said) }
}

/// What is in the way: the daemon's troubles, members that cannot be reached, names that do not
/// fit, and clocks that differ.
pub fn findings(session: &mut Session) -> Result<Vec<String>, Failure> {
    let state = session.access.state(None)?;
    let mut all = state.troubles;
    if !state.quorate && !all.iter().any(|t| t.contains("quorum")) {
        all.push("this partition has no quorum".into());
    }
    let reached: Vec<&str> =
        state.members.iter().filter(|m| m.online).map(|m| m.name.as_str()).collect();
    let cib = session.access.cib()?;
    let known = Configuration::new(&cib);
    // A machine that has no cluster.conf to read still has the names in the CIB.
    let config = read_config().unwrap_or_default();
    let listed = crm_tools::cluster_conf::node_names(&config);
    for name in &listed {
        if !reached.contains(&name.as_str()) {
            let address = crm_tools::cluster_conf::address_of(&config, name);
            let at = address.map_or(String::new(), |a| format!(" ({a})"));
            all.push(format!("{name}{at} is not reached: it is not in the ring"));
        }
    }
    for node in known.objects().iter().filter(|o| o.kind == crm_language::Kind::Node) {
        let name = node.element.attr("uname").unwrap_or(node.id);
        let member = node.element.attr("type").is_none_or(|t| matches!(t, "normal" | "member"));
        if member && !listed.is_empty() && !listed.iter().any(|l| l == name) {
            all.push(format!("{name} is in the configuration and not in cluster.conf"));
        }
    }
    all.extend(skewed(&cib));
    Ok(all)
}

/// The name of the attribute in which the agent `ocf:crm:ClockSkew` records what is wrong.
const CLOCK_HEALTH: &str = "#health-clock";

/// Nodes whose clocks differ, as their agents have recorded it.
fn skewed(cib: &Element) -> Vec<String> {
    let states = cib.child("status").into_iter().flat_map(|s| s.children_named("node_state"));
    let mut all = Vec::new();
    for state in states {
        let name = state.attr("uname").unwrap_or_default();
        let mut pairs = state.descendants().filter(|e| e.name() == "nvpair");
        let value = pairs.find(|p| p.attr("name") == Some(CLOCK_HEALTH));
        if let Some(colour @ ("red" | "yellow")) = value.and_then(|p| p.attr("value")) {
            all.push(format!("the clock of {name} differs from the others' ({colour})"));
        }
    }
    all
}
