//! LVS and DRBD. Their state is in each node's kernel, not in the CIB.

use std::process::{Command, Stdio};

use crm_api::proto::CommandRequest;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_language::configuration::Configuration;
use serde_json::{Value, json};

use super::{Call, Reply, strings};
use crate::cluster::Cluster;
use crate::drbd;
use crate::error::{Error, Result};

/// The ids of the primitives with one of these agent types.
fn primitives(configuration: &Configuration, types: &[&str]) -> Vec<String> {
    let objects =
        configuration.objects().into_iter().filter(|o| o.kind == crm_language::Kind::Primitive);
    let resolved = objects.filter_map(|object| configuration.resolved(object.element));
    let wanted = resolved
        .filter(|primitive| primitive.attr("type").is_some_and(|kind| types.contains(&kind)));
    wanted.filter_map(|primitive| primitive.id().map(str::to_string)).collect()
}

fn local_drbd() -> std::result::Result<Vec<drbd::Volume>, String> {
    let output = Command::new("/bin/sh").args(["-c", drbd::COMMAND]).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("drbdsetup: {error}"))?;
    match output.status.success() {
        true => Ok(drbd::volumes(&String::from_utf8_lossy(&output.stdout))),
        false => Err(format!(
            "drbdsetup failed ({}): {}",
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        )),
    }
}

/// The volumes of a node, with the names of their peers.
fn named(mut volumes: Vec<drbd::Volume>, node: &str, cib: &Element) -> Vec<drbd::Volume> {
    if !volumes.is_empty() {
        drbd::name_peers(
            &mut volumes,
            node,
            &scheduler::status(&Input::new(cib, Moment::default())),
        );
    }
    volumes
}

/// A user gets the kernel's view of a stack only if the ACLs show one of its resources.
pub fn local(call: &Call) -> Result<Reply> {
    let mut connection = call.connect();
    let cib = connection.cib()?.0;
    let configuration = Configuration::new(&cib);
    let directors = primitives(&configuration, &["ipvs", "ldirectord"]);
    let disks = primitives(&configuration, &["drbd"]);
    let mut report = Value::Null;
    if matches!(call.app.cluster, Cluster::Daemon(_)) {
        let mut errors = Vec::new();
        let lvs = (!directors.is_empty() && crm_lvs::command::has_director())
            .then(crm_lvs::command::look);
        let lvs = lvs.and_then(|view| view.map_err(|error| errors.push(error)).ok());
        let volumes = (!disks.is_empty())
            .then(local_drbd)
            .and_then(|v| v.map_err(|error| errors.push(error)).ok());
        let node = connection.access.state(None)?.local_node;
        let volumes = named(volumes.unwrap_or_default(), &node, &cib);
        report = json!({ "node": node, "lvs": lvs, "drbd": volumes, "errors": errors });
    }
    Ok(json!({ "directors": directors, "drbd": disks, "local": report }).into())
}

/// Runs a fixed command through the daemons, which authorize and record it as they do `crm cluster run`.
pub fn query(call: &Call) -> Result<Reply> {
    let is_lvs = call.text("stack") == "lvs";
    let nodes = strings(&call.body["nodes"]);
    if nodes.is_empty() {
        return Err(Error::invalid("name at least one node"));
    }
    let command = if is_lvs { "crm lvs --json" } else { drbd::COMMAND }.into();
    let mut connection = call.connect();
    let answers =
        connection.access.run_command(&CommandRequest { command, nodes, timeout_ms: 10_000 })?;
    let cib = connection.access.cib()?;
    let reports = answers.into_iter().map(|answer| {
        let text = String::from_utf8_lossy(&answer.content);
        let lvs = serde_json::from_str::<Value>(&text).ok().filter(|_| is_lvs);
        let failed = !answer.trouble.is_empty() || is_lvs && lvs.is_none();
        let errors =
            Vec::from_iter(failed.then(|| format!("{} {text}", answer.trouble).trim().to_string()));
        let volumes = named(drbd::volumes(&text), &answer.node, &cib);
        json!({ "node": answer.node, "lvs": lvs, "drbd": volumes, "errors": errors })
    });
    Ok(reports.collect::<Value>().into())
}
