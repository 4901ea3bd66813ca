//! `crm_failcount` (O-187).

use std::process::ExitCode;

use crm_core::model::status::failures::Kind;
use crm_lrm::BuiltIn;
use regex::Regex;

use super::super::options::commands::{Commands, command, warning};
use super::super::options::{Group, Opt, PLAIN, Value, old, opt};
use super::attribute::{OLD, Target};
use super::resource::{configured, not_found};
use super::{Done, Failure, Run, Tool, usage};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CRM_FAILCOUNT: Tool = Tool {
    name: "crm_failcount",
    purpose: "Query or forget the failures of a resource",
    groups: &[
        PLAIN,
        Group {
            title: "Commands and Options",
            options: &[
                opt('G', "query", Value::None, "Show the number of failures"),
                opt('D', "delete", Value::None, "Forget them"),
                Opt {
                    name: "update",
                    ..opt('v', "attr-value", Value::Required("0"), "Only 0: forget them")
                },
                opt('r', "resource", Value::Required("RSC"), "The resource"),
                opt('n', "operation", Value::Required("OP"), "Only failures of this operation"),
                opt('I', "interval", Value::Required("TIME"), "With this interval"),
                opt('N', "node", Value::Required("NODE"), "The node (default: this one)"),
                opt('q', "quiet", Value::None, "Show only the number"),
                old(None, "resource-id", "resource", Value::Required("RSC")),
                // There is one life-time, and no id.
                old(Some('l'), "lifetime", "lifetime", Value::Required("LIFETIME")),
                old(Some('i'), "attr-id", "id", Value::Required("ID")),
            ],
        },
        OLD,
    ],
    commands: Commands::last_given(&[
        command("").uses("query delete update resource operation interval node")
    ])
    .with(&[warning("lifetime id", "there is one fail count for each operation")]),
    style: Style::Plain,
    body: failcount,
};

/// Runs `crm_failcount` (O-187).
pub(super) fn crm_failcount(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_FAILCOUNT.main(arguments, carried)
}

fn failcount(run: &mut Run<'_>) -> Done {
    if run.options.values("update").any(|value| value != "0") {
        run.out.log("crm_failcount: warning: --attr-value has no effect: only 0 can be set");
    }
    let commands = run.options.among(&["query", "delete", "update"]);
    let command = commands.rev().find(|(_, value)| value.is_none_or(|value| value == "0"));
    let missing = || Failure::new(Exit::USAGE, "error: must specify a command");
    let forget = command.ok_or_else(missing)?.0 != "query";
    let resource = run.options.last("resource").map(str::to_string);
    let resource =
        resource.ok_or_else(|| Failure::new(Exit::USAGE, "error: resource name required"))?;
    let node = run.node()?;
    let operation = run.options.last("operation").map(str::to_string);
    let interval = run.options.last("interval").map_or(Ok(0), |t| {
        crm_core::scalar::milliseconds(t).ok_or_else(|| usage("crm_failcount", "Invalid interval"))
    })?;
    let interval_ms = operation.as_ref().map(|_| interval);
    if forget {
        let cib = run.cib()?;
        configured(&cib, &resource).ok_or_else(|| not_found("Resource", &resource))?;
        Target::node(node.clone(), String::new(), true)
            .check_node(&cib)
            .map_err(|_| not_found("Node", &node))?;
        let request = crm_api::proto::CleanupRequest {
            resource: resource.clone(),
            node: node.clone(),
            failed_only: true,
            operation: operation.unwrap_or_default(),
            interval_ms,
            ..Default::default()
        };
        crm_client::resources::cleanup(run.access.as_mut(), &cib, &request)?;
        run.out.info(&format!("Cleaned up {resource} on {node}"));
        return Ok(Exit::OK);
    }
    let name = Kind::Count.name(&resource, operation.as_deref().map(|op| (op, interval)));
    let end = if operation.is_none() { "(#|$)" } else { "$" };
    let pattern = Regex::new(&format!("^{}{end}", regex::escape(&name)))
        .map_err(|e| usage("crm_failcount", &e.to_string()))?;
    let cib = run.cib_without_history()?;
    let target = Target::matching(node, pattern);
    target.check_node(&cib)?;
    let total: i64 = target
        .pairs(&cib)
        .map(|p| match p.attr("value") {
            Some("INFINITY") => 1_000_000,
            value => value.and_then(|v| v.parse().ok()).unwrap_or(0),
        })
        .sum();
    let shown = if total >= 1_000_000 { "INFINITY".to_string() } else { total.to_string() };
    let line = format!("scope=status  name={name} value={shown}");
    let quiet = run.quiet();
    run.say(if quiet { &shown } else { &line });
    Ok(Exit::OK)
}
