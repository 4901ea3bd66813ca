//! `--move`, `--ban` and `--clear`: constraints that stay until somebody takes them away.

use crm_client::resources::moves::{ban_id, constraint, end_after, is_leftover, preference_id};
use crm_core::cib::Element;
use crm_core::cib::requests::requests;
use crm_core::scheduler::model::{Cluster, Variant};

use super::super::{Done, Failure, Run, cluster, usage};
use super::show::{active, performing};
use super::{NAME, configured, edit, named, node, not_found, resource};
use crate::exit::Exit;

const PROMOTED: &str = "Promoted";
const STARTED: &str = "Started";

/// When a constraint ends, as `--lifetime` says.
fn lifetime(run: &mut Run<'_>) -> Result<Option<String>, Failure> {
    let Some(text) = run.options.last("lifetime") else { return Ok(None) };
    let span: jiff::Span = text.parse().map_err(|_| {
        let text = format!(
            "Invalid duration specified: {text}\nPlease refer to \
             https://en.wikipedia.org/wiki/ISO_8601#Durations for examples of valid durations"
        );
        Failure::new(Exit::USAGE, text)
    })?;
    let end = end_after(span).map_err(|e| usage(NAME, &e.to_string()))?;
    run.out.info(&format!("Migration will take effect until: {end}"));
    Ok(Some(end))
}

fn wanted_role(run: &Run<'_>) -> &'static str {
    if run.options.has("promoted") { PROMOTED } else { STARTED }
}

/// The one node where the resource is active (or promoted), for commands without a node.
fn only_node(run: &Run<'_>, cib: &Element, name: &str) -> Result<String, Failure> {
    let nodes = active(&cluster(cib), name);
    let promoted: Vec<&String> = nodes.iter().filter(|(_, p)| *p).map(|(n, _)| n).collect();
    if let [(node, _)] = nodes.as_slice() {
        return Ok(node.clone());
    }
    let promotable = configured(cib, name).is_some_and(|e| {
        let metas = e.children_named("meta_attributes").flat_map(Element::children);
        let is =
            |p: &Element| p.attr("name") == Some("promotable") && p.attr("value") == Some("true");
        e.name() == "master" || metas.into_iter().any(is)
    });
    if let ([node], true) = (promoted.as_slice(), wanted_role(run) == PROMOTED) {
        return Ok((*node).clone());
    }
    let count = nodes.len();
    let text = match promotable {
        true => format!(
            "{NAME}: Resource '{name}' not moved: active in {count} locations (promoted in {}).\n\
             To prevent '{name}' from running on a specific location, specify a node.\
             To prevent '{name}' from being promoted at a specific location, specify a node and \
             the --promoted option.",
            promoted.len()
        ),
        false => format!(
            "{NAME}: Resource '{name}' not moved: active in {count} locations.\n\
             To prevent '{name}' from running on a specific location, specify a node."
        ),
    };
    Err(Failure::new(Exit::USAGE, text))
}

fn place(run: &mut Run<'_>, name: &str, node: &str, role: &str, ban: bool) -> Done {
    let end = lifetime(run)?;
    if ban && !run.quiet() {
        let verb = if role == PROMOTED { "being promoted" } else { "running" };
        let end = if run.is_newer() { "." } else { "" };
        run.say(&format!(
            "WARNING: Creating rsc_location constraint 'cli-ban-{name}-on-{node}' with a score of -INFINITY for resource {name} on {node}.\n\
             \tThis will prevent {name} from {verb} on {node} until the constraint is removed using the clear option or by editing the CIB with an appropriate tool{end}\n\
             \tThis will be the case even if {node} is the last node in the cluster"
        ));
    }
    let constraint = constraint(name, node, ban, role, end.as_deref());
    let remove = |configuration: &mut Element, id: &str| {
        configuration.child_or_insert("constraints").retain(|c| c.id() != Some(id));
    };
    let add = |configuration: &mut Element| {
        remove(configuration, constraint.id().unwrap_or_default());
        configuration.child_or_insert("constraints").push(constraint.clone());
    };
    // Bans from other nodes stay.
    let prefers = |c: &mut Element| remove(c, &preference_id(name));
    let bans = |c: &mut Element| remove(c, &ban_id(name, node));
    let steps: &[&dyn Fn(&mut Element)] = if ban { &[&add] } else { &[&prefers, &bans, &add] };
    let verb = if ban { "ban" } else { "move" };
    let command = format!("crm_resource --{verb} -r {name} -N {node}");
    // In a copy each step is a change of its own, as Pacemaker counts them. A cluster never sees half of it.
    let at_once = if run.access.is_live() { steps.len() } else { 1 };
    for steps in steps.chunks(at_once) {
        let change = |configuration: &mut Element| {
            steps.iter().for_each(|step| step(configuration));
            Ok(())
        };
        edit(run, change, &command)?;
    }
    Ok(Exit::OK)
}

/// What `-r` names, which must be a whole resource: instances of a clone cannot be placed one by one.
pub(super) fn whole(run: &Run<'_>, cib: &Element) -> Result<String, Failure> {
    let name = resource(run)?;
    configured(cib, &name).ok_or_else(|| not_found("Resource", &name))?;
    if name.contains(':') {
        let text = format!(
            "{NAME}: Cannot operate on clone resource instance '{name}'\nError performing operation: Invalid parameter"
        );
        return Err(Failure::new(Exit(2), text));
    }
    Ok(name)
}

/// `--move`.
pub(super) fn go(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let name = whole(run, &cib)?;
    let Some(node) = node(run, &cib)? else {
        let node = only_node(run, &cib, &name)?;
        let role = wanted_role(run);
        return place(run, &name, &node, role, true);
    };
    let cluster = cluster(&cib);
    let (name, role) = what_moves(run, &cluster, name);
    let mut there = active(&cluster, &name);
    let is_single = there.len() == 1;
    // Of a promotable clone, the promoted instance moves.
    let is_promotable = named(&cluster, &name).first().is_some_and(|rsc| cluster[*rsc].promotable);
    if is_promotable && (role == PROMOTED || there.iter().any(|(_, promoted)| *promoted)) {
        there.retain(|(_, promoted)| *promoted);
    }
    let force = run.options.has("force");
    let is_there = matches!(&there[..], [(only, _)] if *only == node);
    if is_there && is_single && !force {
        return Err(performing(Exit(108)));
    }
    place(run, &name, &node, role, false)?;
    // Forced, it may not come back either.
    if let ([(old, _)], true, false) = (there.as_slice(), force, is_there) {
        place(run, &name, old, role, true)?;
    }
    Ok(Exit::OK)
}

/// The resource and the role that a move to a node is about. Only a promotable clone has a promoted role.
fn what_moves(run: &mut Run<'_>, cluster: &Cluster, name: String) -> (String, &'static str) {
    let top = named(cluster, &name).first().map(|rsc| &cluster[cluster.top_of(*rsc)]);
    let Some(top) = top.filter(|_| wanted_role(run) == PROMOTED) else {
        return (name, wanted_role(run));
    };
    if matches!(top.variant, Variant::Bundle(_)) {
        return (name, PROMOTED);
    }
    if !top.promotable {
        run.out.info(&format!("Ignoring --promoted option: {name} is not promotable"));
        return (name, STARTED);
    }
    if *top.id != *name {
        run.out.info(&format!("Using parent '{}' for move instead of '{name}'.", top.id));
    }
    (top.id.to_string(), PROMOTED)
}

/// `--ban`.
pub(super) fn ban(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let name = whole(run, &cib)?;
    let node = match node(run, &cib)? {
        Some(node) => node,
        None => only_node(run, &cib, &name)?,
    };
    let role = wanted_role(run);
    place(run, &name, &node, role, true)
}

/// `--clear`. With `--expired` no resource need be named.
pub(super) fn clear(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let expired_only = run.options.has("expired");
    let name = match run.options.has("resource") || !expired_only {
        true => Some(whole(run, &cib)?),
        false => None,
    };
    let node = node(run, &cib)?;
    let now = jiff::Timestamp::now();
    let over = |c: &Element| {
        let end = c.descendants().find_map(|e| e.attr("end"));
        end.and_then(|e| e.replace(' ', "T").parse::<jiff::Timestamp>().ok())
            .is_some_and(|e| e < now)
    };
    let is_on_node = |c: &Element| {
        let by_rule =
            || c.descendants().find(|e| e.attr("attribute") == Some("#uname"))?.attr("value");
        node.is_none() || c.attr("node").or_else(by_rule) == node.as_deref()
    };
    let (force, is_any_role) = (run.options.has("force"), wanted_role(run) != PROMOTED);
    let wanted = |c: &Element| match (&name, expired_only) {
        // Forced, a move to another node is undone too.
        (Some(name), false) => {
            is_leftover(c, name, node.as_deref()) || (force && c.id() == Some(&preference_id(name)))
        }
        (name, _) => {
            over(c)
                && name.as_deref().is_none_or(|n| c.attr("rsc") == Some(n))
                && is_on_node(c)
                && (is_any_role || matches!(c.attr("role"), Some(PROMOTED | "Master")))
        }
    };
    let removed: Vec<String> =
        requests(&cib).filter(|c| wanted(c)).filter_map(Element::id).map(str::to_string).collect();
    if removed.is_empty() {
        return Ok(Exit::OK);
    }
    let change = |configuration: &mut Element| {
        configuration
            .child_or_insert("constraints")
            .retain(|c| !removed.iter().any(|id| c.id() == Some(id)));
        Ok(())
    };
    edit(run, change, "crm_resource --clear")?;
    removed.iter().for_each(|id| run.out.info(&format!("Removing constraint: {id}")));
    Ok(Exit::OK)
}
