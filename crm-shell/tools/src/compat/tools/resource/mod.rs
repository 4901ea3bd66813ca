//! `crm_resource` (O-170 to O-173).

mod agents;
mod change;
mod commands;
mod constraints;
mod execute;
mod history;
pub mod places;
mod restart;
mod show;
mod why;

use std::process::ExitCode;

use crm_core::cib::Element;
use crm_core::scheduler::model::View as _;
use crm_core::scheduler::model::{Cluster, RscIx};
use crm_lrm::BuiltIn;

use super::super::options::{COMMON, Group, Value, long, old, opt};
use super::{Done, Failure, Run, Tool, cluster, described, usage};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CRM_RESOURCE: Tool = Tool {
    name: NAME,
    purpose: "Query and change resources",
    groups: &[
        Group {
            title: "Queries",
            options: &[
                opt('L', "list", Value::None, "List all resources with their state"),
                opt('l', "list-raw", Value::None, "List the ids of all instances"),
                opt('O', "list-operations", Value::None, "List the current operations"),
                opt('o', "list-all-operations", Value::None, "List all recorded operations"),
                long(
                    "list-options",
                    Value::Required("fencing|primitive"),
                    "List the meta attributes that the cluster supports",
                ),
                long("list-standards", Value::None, "List the classes of agents"),
                long("list-ocf-providers", Value::None, "List the providers of OCF agents"),
                long("list-agents", Value::Required("CLASS[:PROVIDER]"), "List agents"),
                long(
                    "list-ocf-alternatives",
                    Value::Required("AGENT"),
                    "List the providers of an agent",
                ),
                long("show-metadata", Value::Required("AGENT"), "Show the metadata of an agent"),
                opt('q', "query-xml", Value::None, "Show the definition of a resource"),
                opt('w', "query-xml-raw", Value::None, "The same, without expanding templates"),
                opt('g', "get-parameter", Value::Required("NAME"), "Show a parameter"),
                opt(
                    'G',
                    "get-property",
                    Value::Required("NAME"),
                    "Show an attribute of the definition",
                ),
                opt('W', "locate", Value::None, "Show where a resource runs"),
                opt('a', "constraints", Value::None, "Show the constraints on a resource"),
                opt('A', "stack", Value::None, "The same, including colocated resources"),
                opt('Y', "why", Value::None, "Show why resources do not run"),
                long("digests", Value::None, "Show the digests of the parameters"),
            ],
        },
        Group {
            title: "Commands",
            options: &[
                opt('p', "set-parameter", Value::Required("NAME"), "Set a parameter (with -v)"),
                opt('d', "delete-parameter", Value::Required("NAME"), "Delete a parameter"),
                opt('M', "move", Value::None, "Move a resource, leaving a constraint"),
                opt('B', "ban", Value::None, "Ban a resource from a node with a constraint"),
                opt(
                    'U',
                    "clear",
                    Value::None,
                    "Remove the constraints created by --move and --ban",
                ),
                opt('C', "cleanup", Value::None, "Forget failures"),
                opt('R', "refresh", Value::None, "Clear the history and probe again"),
                opt('F', "fail", Value::None, "Report a failure of a resource"),
                opt('D', "delete", Value::None, "Remove a resource from the configuration"),
                long("restart", Value::None, "Stop a resource and start it again"),
                long("wait", Value::None, "Wait until the cluster is idle"),
                long("validate", Value::OptionalWord("LEVEL"), "Have the agent check parameters"),
                long("force-start", Value::None, "Start it on this node, bypassing the cluster"),
                long("force-stop", Value::None, "Stop it on this node, bypassing the cluster"),
                long(
                    "force-promote",
                    Value::None,
                    "Promote it on this node, bypassing the cluster",
                ),
                long("force-demote", Value::None, "Demote it on this node, bypassing the cluster"),
                long(
                    "force-check",
                    Value::OptionalWord("LEVEL"),
                    "Monitor it on this node, bypassing the cluster",
                ),
            ],
        },
        Group {
            title: "Options",
            options: &[
                opt('r', "resource", Value::Required("RSC"), "The resource"),
                opt('N', "node", Value::Required("NODE"), "The node"),
                old(Some('H'), "host-uname", "node", Value::Required("NODE")),
                opt('v', "parameter-value", Value::Required("VALUE"), "The value"),
                opt('m', "meta", Value::None, "A meta attribute"),
                opt('z', "utilization", Value::None, "A utilization attribute"),
                long("element", Value::None, "An attribute of the definition, such as description"),
                long("all", Value::None, "With --list-options: advanced and deprecated ones, too"),
                opt('s', "set-name", Value::Required("ID"), "The attribute set"),
                opt('i', "nvpair", Value::Required("ID"), "The id of the attribute"),
                opt('n', "operation", Value::Required("OP"), "Only this operation"),
                opt('I', "interval", Value::Required("TIME"), "With this interval"),
                opt('t', "resource-type", Value::Required("TYPE"), "The kind of object to delete"),
                opt('u', "lifetime", Value::Required("PERIOD"), "Lifetime of the constraint"),
                opt('T', "timeout", Value::Required("TIME"), "How long to wait"),
                opt('f', "force", Value::None, "Force the operation"),
                opt('e', "expired", Value::None, "With --clear: only expired constraints"),
                long("promoted", Value::None, "Only the promoted role"),
                old(None, "master", "promoted", Value::None),
                long("recursive", Value::None, "Follow colocations (with -p, -a)"),
                long(
                    "class",
                    Value::Required("CLASS"),
                    "With --validate or --force-*, in place of -r",
                ),
                long(
                    "provider",
                    Value::Required("PROVIDER"),
                    "With --validate or --force-*, in place of -r",
                ),
                long(
                    "agent",
                    Value::Required("AGENT"),
                    "With --validate or --force-*, in place of -r",
                ),
                long("option", Value::Required("NAME=VALUE"), "A parameter for --agent"),
            ],
        },
        COMMON,
    ],
    commands: commands::COMMANDS,
    style: Style::Fancy,
    body: work,
};

/// Runs `crm_resource`.
pub(super) fn crm_resource(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_RESOURCE.main(arguments, carried)
}

const NAME: &str = "crm_resource";

/// What one command of the table does.
type Command = fn(&mut Run<'_>) -> Done;

/// Every command by the option that asks for it.
const BODIES: [(&str, Command); 36] = [
    ("list-options", |run| described::list(run, &[described::FENCING, described::PRIMITIVE])),
    ("list", show::list),
    ("list-raw", show::list_raw),
    ("list-operations", show::operations),
    ("list-all-operations", show::operations),
    ("locate", show::locate),
    ("query-xml", show::definition),
    ("query-xml-raw", show::definition),
    ("get-parameter", show::parameter),
    ("get-property", show::property),
    ("constraints", constraints::show),
    ("stack", constraints::show),
    ("why", why::show),
    ("list-standards", agents::standards),
    ("list-ocf-providers", agents::providers),
    ("list-ocf-alternatives", agents::providers),
    ("list-agents", agents::list),
    ("show-metadata", agents::metadata),
    ("validate", execute::execute),
    ("force-start", execute::execute),
    ("force-stop", execute::execute),
    ("force-promote", execute::execute),
    ("force-demote", execute::execute),
    ("force-check", execute::execute),
    ("set-parameter", change::parameter),
    ("delete-parameter", change::parameter),
    ("delete", change::delete),
    ("move", places::go),
    ("ban", places::ban),
    ("clear", places::clear),
    ("digests", history::digests),
    ("cleanup", history::cleanup),
    ("refresh", history::cleanup),
    ("fail", history::fail),
    ("wait", restart::wait),
    ("restart", restart::restart),
];

fn work(run: &mut Run<'_>) -> Done {
    let command = run.options.command();
    let takes_words = matches!(command, "digests" | "validate") || command.starts_with("force-");
    if !run.options.operands.is_empty() && !takes_words {
        let words = &run.options.operands;
        let count = words.len();
        let numbered =
            words.iter().enumerate().map(|(at, w)| format!("[{} of {count}] {w}\n", at + 1));
        let list: String = numbered.collect();
        return Err(usage(NAME, &format!("non-option ARGV-elements:\n{list}")));
    }
    let found = BODIES.iter().find(|(name, _)| *name == command);
    let (_, body) = found.ok_or_else(|| usage(NAME, &format!("--{command} is not implemented")))?;
    body(run)
}

/// The operands, which override parameters.
fn overrides(run: &Run<'_>) -> Result<Vec<(String, String)>, Failure> {
    let pair = |word: &String| match word.split_once('=') {
        Some((name, value)) => Ok((name.to_string(), value.to_string())),
        None => Err(usage(NAME, &format!("'{word}' is not NAME=VALUE"))),
    };
    run.options.operands.iter().map(pair).collect()
}

fn resource(run: &Run<'_>) -> Result<String, Failure> {
    let given = run.options.last("resource").map(str::to_string);
    given.ok_or_else(|| usage(NAME, "Must supply a resource id with -r"))
}

pub(super) fn not_found(what: &str, name: &str) -> Failure {
    let text =
        format!("{NAME}: {what} '{name}' not found\nError performing operation: No such object");
    Failure::new(Exit::NO_SUCH, text)
}

/// The resources that go by a name: an anonymous clone's instances share that of their definition.
fn named(cluster: &Cluster, name: &str) -> Vec<RscIx> {
    let all = || cluster.top.iter().flat_map(|top| cluster.descendants(*top));
    let exact: Vec<RscIx> = all().filter(|r| *cluster[*r].id == *name).collect();
    if !exact.is_empty() {
        return exact;
    }
    all().filter(|r| cluster[*r].id.split(':').next() == Some(name)).collect()
}

/// The primitives that a name stands for: the resource itself, or the leaves below it.
fn instances(cluster: &Cluster, name: &str) -> Vec<RscIx> {
    let mut leaves: Vec<RscIx> =
        named(cluster, name).iter().flat_map(|r| cluster.leaves(*r)).collect();
    leaves.sort();
    leaves.dedup();
    leaves
}

/// What is meant by `-r`, in a cluster that has it.
fn asked<'a>(
    run: &mut Run<'_>,
    cib: &'a Element,
) -> Result<(Cluster, RscIx, &'a Element), Failure> {
    let name = resource(run)?;
    let cluster = cluster(cib);
    let found = named(&cluster, &name).first().copied();
    match (found, configured(cib, &name)) {
        (Some(rsc), Some(element)) => Ok((cluster, rsc, element)),
        (_, _) => Err(not_found("Resource", &name)),
    }
}

const KINDS: [&str; 5] = ["primitive", "group", "clone", "master", "bundle"];

/// The definition of a resource; instance numbers are not part of its name.
pub(super) fn configured<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    let base = name.split(':').next().unwrap_or(name);
    let mut all = cib.at(&["configuration", "resources"])?.descendants();
    all.find(|e| KINDS.contains(&e.name()) && e.id() == Some(base))
}

/// The node that `-N` names, if it is one.
fn node(run: &Run<'_>, cib: &Element) -> Result<Option<String>, Failure> {
    let Some(node) = run.options.last("node") else {
        return Ok(None);
    };
    match crm_core::model::attributes::node_id(cib, node) {
        Some(_) => Ok(Some(node.to_string())),
        None => Err(not_found("Node", node)),
    }
}

/// The kind of sets that `-m` and `-z` choose.
fn set_tag(run: &Run<'_>) -> &'static str {
    match run.options.last_of(&["meta", "utilization"]) {
        Some("meta") => "meta_attributes",
        Some(_) => "utilization",
        None => "instance_attributes",
    }
}

/// Whether `--element` is meant, and no later `-m` or `-z`.
fn is_element(run: &Run<'_>) -> bool {
    run.options.last_of(&["meta", "utilization", "element"]) == Some("element")
}

/// Changes the configuration and commits it.
pub(super) fn edit(
    run: &mut Run<'_>,
    change: impl Fn(&mut Element) -> Result<(), Failure>,
    command: &str,
) -> Result<(), Failure> {
    run.until_current(|run| {
        let cib = run.cib()?;
        let mut changed = cib.clone();
        change(changed.child_or_insert("configuration"))?;
        run.commit(&cib, &changed, command)
    })
}
