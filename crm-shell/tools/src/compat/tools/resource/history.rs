//! Recorded operations: forgetting them, adding a failure, and their digests.

use crm_api::proto;
use crm_core::Score;
use crm_core::cib::Element;
use crm_core::model::properties::name::LAST_REFRESH;
use crm_core::scalar::milliseconds;
use crm_core::scheduler::digest::digest;
use crm_core::scheduler::input::ops::op_params;
use crm_core::scheduler::model::{Cause, Cluster, Discovery, RscIx, ScoreTable, Table, Task};

use super::super::attribute::Target;
use super::super::{Done, Failure, Run, cluster, now, usage};
use super::show::{active, performing};
use super::{NAME, asked, configured, instances, named, node, not_found, resource, why};
use crate::exit::Exit;

/// `--cleanup` and `--refresh`.
pub(super) fn cleanup(run: &mut Run<'_>) -> Done {
    let interval_ms = run.options.last("interval").map(|text| {
        milliseconds(text).ok_or_else(|| usage(NAME, &format!("'{text}' is not a valid interval")))
    });
    let interval_ms = interval_ms.transpose()?;
    let cib = run.cib()?;
    let name = run.options.last("resource").map(|name| extent(run, &cib, name)).transpose()?;
    let node = node(run, &cib)?;
    let request = proto::CleanupRequest {
        resource: name.clone().unwrap_or_default(),
        node: node.clone().unwrap_or_default(),
        failed_only: run.options.has("cleanup"),
        operation: run.options.last("operation").unwrap_or_default().to_string(),
        interval_ms,
        ..Default::default()
    };
    let cleaned = crm_client::resources::cleanup(run.access.as_mut(), &cib, &request)?;
    if run.access.is_live() {
        return tell(run, &cib, name.as_deref(), node.as_deref(), cleaned.len());
    }
    let place = node.as_deref().unwrap_or("all nodes");
    match (&name, cleaned.is_empty()) {
        (None, _) => run.out.info(&format!("Cleaned up all resources on {place}")),
        (Some(name), true) => run.out.info(&format!("Cleaned up {name} on {place}")),
        (Some(_), false) => cleaned.iter().for_each(|c| run.out.info(&format!("Cleaned up {c}"))),
    }
    Ok(Exit::OK)
}

/// What is cleaned up: the group or clone that a resource is in, or with `--force` only the resource.
fn extent(run: &Run<'_>, cib: &Element, name: &str) -> Result<String, Failure> {
    if configured(cib, name).is_none() {
        let is_orphan = crm_client::resources::is_orphan(cib, name);
        return if is_orphan { Ok(name.into()) } else { Err(not_found("Resource", name)) };
    }

    let cluster = cluster(cib);
    let rsc = named(&cluster, name).first().copied().filter(|_| !run.options.has("force"));
    Ok(rsc.map_or(name, |rsc| &*cluster[cluster.top_of(rsc)].id).to_string())
}

/// What Pacemaker says of a running cluster: a line for every place where the state of an instance
/// is known, whether or not something was forgotten there, then how many histories went.
fn tell(
    run: &mut Run<'_>,
    cib: &Element,
    name: Option<&str>,
    node: Option<&str>,
    forgotten: usize,
) -> Done {
    let refreshes = run.options.has("refresh");
    let mut replies = forgotten;
    if let Some(name) = name {
        let cluster = cluster(cib);
        for leaf in instances(&cluster, name) {
            for place in places(&cluster, leaf, node) {
                run.out.info(&format!("Cleaned up {} on {place}", cluster[leaf].id));
            }
        }
        if let Some(rsc) = named(&cluster, name).first().filter(|_| !refreshes && !run.quiet()) {
            why::check(run, &cluster, *rsc, node.and_then(|node| cluster.node_named(node)));
        }
    } else if refreshes {
        replies = 1;
    } else {
        let place = node.unwrap_or("all nodes");
        run.out.info(&format!("Cleaned up all resources on {place}"));
    }
    if replies > 0 {
        let word = if replies == 1 { "reply" } else { "replies" };
        run.out.info(&format!("Waiting for {replies} {word} from the controller"));
        (1..replies).for_each(|_| run.out.info("... got reply"));
        run.out.info("... got reply (done)");
    }
    if refreshes {
        // The option that tells tools when it was. Nothing depends on it.
        let _ = Target::option(LAST_REFRESH).change(run, Some(&now().epoch.to_string()));
    }
    Ok(Exit::OK)
}

/// The online nodes where the state of an instance is known, in Pacemaker's order; or the one that
/// was asked for.
fn places(cluster: &Cluster, leaf: RscIx, node: Option<&str>) -> Vec<String> {
    if let Some(node) = node {
        return vec![node.to_string()];
    }
    let mut known = ScoreTable::new(false);
    for node in &cluster[leaf].known_on {
        known.insert(*node, Score::ZERO, Discovery::Always, Cause::NodeScore);
    }
    let mut places = cluster.walk(&known);
    places.reverse();
    places.retain(|(node, _)| cluster[*node].online);
    places.into_iter().map(|(node, _)| cluster[node].name.to_string()).collect()
}

/// `--fail`.
pub(super) fn fail(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let (cluster, rsc, _) = asked(run, &cib)?;
    let resource = resource(run)?;
    let node = match node(run, &cib)? {
        Some(node) => node,
        None => match active(&cluster, &cluster[rsc].id).as_slice() {
            [(only, _)] => only.clone(),
            _ => return Err(usage(NAME, "Must supply a node name with -N")),
        },
    };
    let reason = "asked for by crm_resource --fail".into();
    run.access.fail(&proto::FailRequest { resource, node, reason })?;
    Ok(Exit::OK)
}

/// `--digests`: of the parameters of a start, as the history of the node would have them.
pub(super) fn digests(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let (cluster, rsc, _) = asked(run, &cib)?;
    let node = node(run, &cib)?.ok_or_else(|| usage(NAME, "Must supply a node name with -N"))?;
    if !cluster[rsc].is_primitive() {
        return Err(performing(Exit(3)));
    }
    let at = cluster.node_named(&node);
    let mut table: Table = cluster.params(rsc, at);
    for (name, value) in op_params(&cluster, rsc, &Task::Start, 0, at).iter() {
        table.set(name, value);
    }
    let mut overrides = Table::default();
    super::overrides(run)?.into_iter().for_each(|(name, value)| overrides.set(name, value));
    let interval = overrides.get("CRM_meta_interval").and_then(|text| text.parse::<u32>().ok());
    let interval = interval.unwrap_or_default();
    // Of what the cluster itself adds only the time-out of recurring operations counts.
    overrides.retain(|name| {
        !name.starts_with("CRM_meta_") || name == "CRM_meta_timeout" && interval > 0
    });
    overrides.iter().for_each(|(name, value)| table.set(name, value));
    let (private, force_restart) = recorded_lists(&cluster, rsc, &node);
    let mut list = Element::new("digests").with("resource", &*cluster[rsc].id).with("node", &node);
    list.set_attr("task", "start");
    list.set_attr("interval", format!("{interval}ms"));
    let mut say = |run: &mut Run<'_>, kind: &str, words: &str, keep: &dyn Fn(&str) -> bool| {
        let mut some = table.clone();
        some.retain(keep);
        let hash = digest(&some);
        run.say(&format!("{hash} ({words} parameters)"));
        // The original has them in the order of its hash table, which often is this one.
        let mut parameters: Vec<(&str, &str)> = some.iter().collect();
        parameters.reverse();
        let parameters = parameters
            .into_iter()
            .fold(Element::new("parameters"), |e, (name, value)| e.with(name, value));
        let element = Element::new("digest").with("type", kind).with("hash", hash);
        list.push(element.with_child(parameters));
    };
    say(run, "all", "all", &|_| true);
    say(run, "nonprivate", "non-private", &|name| {
        !listed(&private, name) && name != "CRM_meta_timeout"
    });
    if let Some(names) = force_restart {
        say(run, "nonreloadable", "non-reloadable", &|name| listed(&names, name));
    }
    run.out.element(list);
    Ok(Exit::OK)
}

fn listed(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|n| n == name)
}

/// What the newest entries say about private parameters, and about those that need a restart.
fn recorded_lists(cluster: &Cluster, rsc: RscIx, node: &str) -> (String, Option<String>) {
    let at = cluster.node_named(node);
    let of_node = cluster.histories.iter().filter(|h| h.rsc == Some(rsc) && Some(h.node) == at);
    let ops: Vec<_> = of_node.flat_map(|h| h.ops.iter().rev()).collect();
    let private = ops.iter().find_map(|op| op.rare().secure_params.as_deref()).unwrap_or_default();
    let restart = ops.iter().find_map(|op| op.rare().force_restart.as_deref()).map(str::to_string);
    (private.to_string(), restart)
}
