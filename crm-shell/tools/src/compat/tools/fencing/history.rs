//! What was fenced, as the cluster has recorded it in the status.

use crm_api::proto;
use crm_client::describe::{ctime, offset_time};
use crm_core::cib::Element;
use crm_core::model::status::fencing::State;

use super::super::{Done, Run};
use super::found;
use crate::compat::mon::fencing::{self, Attempt};
use crate::exit::Exit;

/// `--history`.
pub(super) fn show(run: &mut Run<'_>, node: &str) -> Done {
    run.limit_requests();
    let target = Some(node).filter(|n| *n != "*");
    let (clean, broadcast) = (run.options.has("cleanup"), run.options.has("broadcast"));
    if clean && !run.quiet() {
        let whose = target.map_or(String::new(), |node| format!(" for node {node}"));
        run.say(&format!("cleaning up fencing-history{whose}"));
    }
    if broadcast && !run.quiet() {
        // Every node's status has the same history: this says only that it is that of all.
        run.say("gather fencing-history from all nodes");
    }
    if clean {
        let request = proto::CleanupRequest {
            node: target.unwrap_or_default().into(),
            fencing: true,
            ..proto::CleanupRequest::default()
        };
        run.access.cleanup(&request)?;
        return Ok(Exit::OK);
    }
    let mut cib = run.cib()?;
    fencing::add_pending(&mut cib, &mut *run.access);
    let every = run.options.has("verbose");
    let told = fencing::told(&cib, target, every);
    let mut list =
        Element::new("list").with("name", "fencing history").with("count", told.len().to_string());
    told.iter().for_each(|one| list.push(fencing::event(one)));
    run.out.element(list);
    if run.quiet() {
        let newest = told.iter().find(|one| one.state == State::Successful);
        newest.into_iter().for_each(|one| run.say(&one.completed.to_string()));
        return Ok(Exit::OK);
    }
    if !told.is_empty() {
        run.say("Fencing history:");
    }
    for one in &told {
        run.say(&format!("  * {}", fencing::words(one, &told, every, true)));
    }
    found(run, "event", told.len());
    Ok(Exit::OK)
}

/// `--last`.
pub(super) fn last(run: &mut Run<'_>, node: &str) -> Done {
    let cib = run.cib()?;
    let nodes = cib.at(&["configuration", "nodes"]).into_iter().flat_map(Element::children);
    let by_number = nodes.filter(|n| n.id() == Some(node)).find_map(|n| n.attr("uname"));
    let name = if run.options.has("as-node-id") { by_number.unwrap_or(node) } else { node };
    let all = fencing::attempts(&cib);
    let was = |a: &&Attempt<'_>| {
        a.state == State::Successful && a.action != "on" && a.target.eq_ignore_ascii_case(name)
    };
    match all.iter().find(was) {
        Some(one) => {
            run.say(&format!("Node {node} last fenced at: {}", ctime(one.completed)));
            let when = offset_time(one.completed);
            run.out.element(Element::new("last-fenced").with("target", node).with("when", when));
        }
        None => run.say(&format!("Node {node} has never been fenced")),
    }
    Ok(Exit::OK)
}
