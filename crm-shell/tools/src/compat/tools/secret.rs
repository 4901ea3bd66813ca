//! `cibsecret`: parameters whose value is kept out of the configuration. Ours is `crm resource secret`.

use std::io::BufRead as _;
use std::process::ExitCode;

use crm_api::proto::SecretUpdate;
use crm_client::paths;
use crm_core::cib::Element;
use crm_core::cib::attributes::{PairName, set_pair};
use crm_lrm::BuiltIn;
use crm_lrm::secrets::{self, REFERENCE};

use super::super::options::commands::{Commands, command};
use super::super::options::{Group, PLAIN, Value, opt};
use super::resource::{configured, edit};
use super::{Done, Failure, Run, Tool};
use crate::exit::Exit;
use crate::render::report::Style;

pub(super) const CIBSECRET: Tool = Tool {
    name: "cibsecret",
    purpose: "Keep values of parameters out of the configuration\n\n\
              Commands: set RSC PARAM [VALUE], get RSC PARAM, check RSC PARAM, stash RSC PARAM,\n\
              unstash RSC PARAM, delete RSC PARAM, sync",
    groups: &[
        Group {
            title: "Options",
            options: &[opt('C', "no-cib", Value::None, "Do not change the configuration")],
        },
        PLAIN,
    ],
    commands: Commands::last_given(&[command("").uses("no-cib")]),
    style: Style::Plain,
    body: work,
};

/// Runs `cibsecret`.
pub(super) fn cibsecret(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CIBSECRET.main(arguments, carried)
}

fn fatal(exit: Exit, text: &str) -> Failure {
    Failure::new(exit, format!("ERROR: {text}"))
}

fn work(run: &mut Run<'_>) -> Done {
    let words = run.options.operands.clone();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let alone = run.options.has("no-cib");
    let (command, rsc, name, value) = match words.as_slice() {
        // Every change reaches all nodes, those that are down when they come back.
        ["sync"] => return Ok(Exit::OK),
        ["set", rsc, name] => ("set", *rsc, *name, Some(typed()?)),
        ["set", rsc, name, value] => ("set", *rsc, *name, Some((*value).to_string())),
        [command @ ("get" | "check" | "stash" | "unstash" | "delete"), rsc, name] => {
            (*command, *rsc, *name, None)
        }
        _ => return Ok(CIBSECRET.usage(run)),
    };
    let cib = run.cib()?;
    let resource = configured(&cib, rsc)
        .ok_or_else(|| fatal(Exit::NO_SUCH, &format!("Resource '{rsc}' not found")))?;
    let sets = resource.children_named("instance_attributes").flat_map(Element::children);
    let current = sets.filter(|p| p.attr("name") == Some(name)).find_map(|p| p.attr("value"));
    let current = current.map(str::to_string);
    let is_secret = alone || current.as_deref() == Some(REFERENCE);
    let of = format!("resource {rsc} parameter {name}");
    if alone && matches!(command, "stash" | "unstash") {
        let text = format!("no access to Pacemaker, {command} not supported");
        return Err(fatal(Exit::USAGE, &text));
    }
    let known = || secrets::read(&paths::secrets(), rsc, name).ok();
    match command {
        "get" | "check" => {
            if !is_secret {
                let text = format!("{of} not set as secret, nothing to check");
                return Err(fatal(Exit::CONFIG, &text));
            }
            let kept = known().ok_or_else(|| fatal(Exit(72), &format!("no value for {of}")))?;
            if command == "get" {
                run.say(&kept);
            }
        }
        "set" | "stash" => {
            let value = match (command, value, current) {
                ("stash", _, None) => {
                    return Err(fatal(Exit::NO_SUCH, &format!("nothing to stash for {of}")));
                }
                ("stash", _, Some(_)) if is_secret => {
                    let text = format!("{of} already set as secret, nothing to stash");
                    return Err(fatal(Exit(108), &text));
                }
                ("stash", _, Some(current)) => current,
                (_, Some(value), Some(current)) if !is_secret && current != value => {
                    let text = format!("CIB value different for {of}; please delete it first");
                    return Err(fatal(Exit::CONFIG, &text));
                }
                (_, value, _) => value.unwrap_or_default(),
            };
            keep(run, rsc, name, Some(&value))?;
            refer(run, rsc, name, Some(REFERENCE), alone)?;
        }
        "unstash" => {
            let text = format!("nothing to unstash for {of}");
            let value = known().ok_or_else(|| fatal(Exit::NO_SUCH, &text))?;
            refer(run, rsc, name, Some(&value), alone)?;
            keep(run, rsc, name, None)?;
        }
        _ => {
            refer(run, rsc, name, None, alone)?;
            keep(run, rsc, name, None)?;
        }
    }
    Ok(Exit::OK)
}

/// A value that must not stand on the command line, where others can see it.
fn typed() -> Result<String, Failure> {
    let mut line = String::new();
    let read = std::io::stdin().lock().read_line(&mut line);
    read.map_err(|e| fatal(Exit::NO_INPUT, &e.to_string()))?;
    Ok(line.trim_end_matches('\n').to_string())
}

/// What the configuration says in place of the value.
fn refer(
    run: &mut Run<'_>,
    rsc: &str,
    name: &str,
    value: Option<&str>,
    alone: bool,
) -> Result<(), Failure> {
    if alone {
        return Ok(());
    }
    let set = format!("{rsc}-instance_attributes");
    let pair =
        PairName { tag: "instance_attributes", set: None, default_set: &set, id: None, name };
    let put = |configuration: &mut Element| {
        let found = configuration.child_mut("resources").and_then(|r| r.find_id_mut(rsc));
        let gone = || fatal(Exit::NO_SUCH, &format!("Resource '{rsc}' not found"));
        set_pair(found.ok_or_else(gone)?, &pair, value);
        Ok(())
    };
    // The value itself has no place in the record of who changed what.
    edit(run, put, &format!("cibsecret: {rsc} {name}"))
}

/// Keeps or forgets the value, on every node.
fn keep(run: &mut Run<'_>, rsc: &str, name: &str, value: Option<&str>) -> Result<(), Failure> {
    if run.access.is_live() {
        return Ok(run.access.update_secret(&SecretUpdate {
            resource: rsc.to_string(),
            parameter: name.to_string(),
            value: value.map(str::to_string),
        })?);
    }
    let kept = match value {
        Some(value) => secrets::store(&paths::secrets(), rsc, name, value),
        None => secrets::remove(&paths::secrets(), rsc, name).map(drop),
    };
    kept.map_err(|error| fatal(Exit::ERROR, &format!("{rsc} {name}: {error}")))
}
