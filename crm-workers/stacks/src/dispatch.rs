//! Sends a [`Task`] to the daemons of cluster nodes, and collects the results.

use crm_api::task::Task;
use crm_api::topic::Topic;
use crm_client::dialog::Dialog;
use crm_client::failure::Failure;
use serde::de::DeserializeOwned;

/// Runs a task on these nodes at the same time, and returns their results in the same order. A task that changes
/// the nodes is announced first.
///
/// # Errors
/// The task has failed. The message has a line for each node on which it has.
pub fn run_on_all<T: DeserializeOwned>(
    dialog: &mut dyn Dialog,
    nodes: &[String],
    task: Task,
) -> Result<Vec<T>, Failure> {
    // To the daemon, an empty list means all nodes.
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    if crm_client::sys::interrupted() {
        return Err(crm_client::Error::Interrupted.into());
    }

    let names = nodes.join(", ");
    if let Some(change) = task.change() {
        dialog.note(format!("{names}: {change}"));
    }
    let _progress = dialog.progress(format!("waiting for {names}"));
    let replies = dialog.access().query_nodes(&Topic::Task(Box::new(task)), nodes)?;

    let mut results = Vec::new();
    let mut errors = Vec::new();
    for node in nodes {
        let reply = replies.iter().find(|reply| reply.node.eq_ignore_ascii_case(node));
        let result = match reply {
            None => Err("it has not answered".into()),
            Some(reply) if !reply.trouble.is_empty() => Err(reply.trouble.clone()),
            // The content is the task's own `Result`, in JSON.
            Some(reply) => serde_json::from_slice(&reply.content)
                .unwrap_or_else(|error| Err(format!("its answer cannot be read: {error}"))),
        };
        match result {
            Ok(result) => results.push(result),
            Err(reason) => errors.push(format!("{node}: {reason}")),
        }
    }

    if errors.is_empty() { Ok(results) } else { Err(errors.join("\n").into()) }
}

/// Runs a task on one node, and returns its result.
///
/// # Errors
/// The task has failed, or the node has not answered.
pub fn run_on<T: DeserializeOwned>(
    dialog: &mut dyn Dialog,
    node: &str,
    task: Task,
) -> Result<T, Failure> {
    run_on_all(dialog, &[node.into()], task)?
        .pop()
        .ok_or_else(|| format!("{node} has not answered").into())
}
