//! Starting, stopping, moving and looking at resources.

mod failures;
mod moves;
pub mod secret;
mod trace;

use crm_client::failure::{Failure, Outcome};
use crm_client::resources::names::{self, named};
use crm_client::resources::operations::recorded;
use crm_client::resources::places::Places;
use crm_client::{Action as Request, ValueSet, value_owner};
use crm_core::cib::Element;
use crm_language::Kind;
use crm_language::configuration::{Configuration, references};
use crm_language::message::Message;
use serde_json::json;

use self::failures::{cleanup, failcount, refresh};
use self::moves::{ban, clear, do_move};
use crate::change::not_found;
use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, open};
use crate::request;
use crate::session::Session;

const SHOW_SET: &[&str] = &["set", "delete", "show"];
const RSC: &[Argument] = &[Argument::Resource];
const RSC_NODE: &[Argument] = &[Argument::Resource, Argument::Node];
const VALUE: &[Argument] =
    &[Argument::Resource, Argument::OneOf(SHOW_SET), Argument::Any, Argument::Any];
const PARAMETER: &[Argument] =
    &[Argument::Resource, Argument::OneOf(SHOW_SET), Argument::Parameter, Argument::Any];
const META: &[Argument] =
    &[Argument::Resource, Argument::OneOf(SHOW_SET), Argument::Meta, Argument::Any];
const OPERATION: &[Argument] = &[Argument::Resource, Argument::Operation, Argument::Any];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new("status", "status [<rsc> ...]", "where resources run, and what is wrong with them", (0, None), RSC, Action::Run(status)).old(&["show", "list"]),
    Command::new("locate", "locate [<rsc> ...]", "the nodes that resources run on", (0, None), RSC, Action::Run(locate)),
    Command::new("start", "start <rsc> [<rsc> ...]", "start resources", (0, None), RSC, Action::Run(start)),
    Command::new("stop", "stop <rsc> [<rsc> ...]", "stop resources", (0, None), RSC, Action::Run(stop)),
    Command::new("restart", "restart <rsc> [<rsc> ...]", "stop resources and start them again", (0, None), RSC, Action::Run(restart)),
    Command::new("promote", "promote <rsc>", "let a promotable clone have promoted instances", (1, Some(1)), RSC, Action::Run(promote)),
    Command::new("demote", "demote <rsc>", "demote all instances of a promotable clone", (1, Some(1)), RSC, Action::Run(demote)),
    Command::new("manage", "manage <rsc>", "let the cluster manage a resource again", (1, Some(1)), RSC, Action::Run(manage)),
    Command::new("unmanage", "unmanage <rsc>", "keep monitoring a resource, but do not start or stop it", (1, Some(1)), RSC, Action::Run(unmanage)),
    Command::new("maintenance", "maintenance <rsc> [on|off]", "do not start, stop or monitor a resource", (1, Some(2)), &[Argument::Resource, Argument::OneOf(&["on", "off"])], Action::Run(maintenance)),
    Command::new("move", "move <rsc> [<node>] [<lifetime>] [force] [--wait]", "move a resource to another node", (1, Some(5)), RSC_NODE, Action::Run(do_move))
        .old(&["migrate"]),
    Command::new("ban", "ban <rsc> [<node>] [<lifetime>] [force]", "keep a resource off a node", (1, Some(4)), RSC_NODE, Action::Run(ban)),
    Command::new("clear", "clear <rsc> [<node>]", "remove the constraints that move and ban created", (1, Some(2)), RSC_NODE, Action::Run(clear)).aliases(&["unban"]).old(&["unmove", "unmigrate"]),
    Command::new("cleanup", "cleanup [<rsc>] [<node>] [force]", "clear the failures of a resource and of everything in it", (0, Some(3)), RSC_NODE, Action::Run(cleanup)),
    Command::new("refresh", "refresh [<rsc>] [<node>] [force]", "clear the operation history and probe again", (0, Some(3)), RSC_NODE, Action::Run(refresh)).old(&["reprobe"]),
    Command::new("failcount", "failcount <rsc> {set <node> <value> [<operation> [<interval>]] | delete <node> | show <node>}", "the number of failures on a node", (3, Some(6)), &[Argument::Resource, Argument::OneOf(SHOW_SET), Argument::Node], Action::Run(failcount)),
    Command::new("meta", "meta <rsc> {set <name> <value> | delete <name> | show <name>}", "meta attributes", (3, Some(4)), META, Action::Run(meta)),
    Command::new("param", "param <rsc> {set <name> <value> | delete <name> | show <name>}", "parameters", (3, Some(4)), PARAMETER, Action::Run(param)),
    Command::new("utilization", "utilization <rsc> {set <name> <value> | delete <name> | show <name>}", "the node \
                        capacity that a resource requires", (3, Some(4)), VALUE, Action::Run(utilization)),
    Command::new("constraints", "constraints <rsc>", "the constraints that apply to a resource", (1, Some(1)), RSC, Action::Run(constraints)),
    Command::new("why", "why <rsc> [<node>]", "why a resource is where it is, or does not run", (1, Some(2)), RSC_NODE, Action::Run(crate::what_if::why)),
    Command::new("operations", "operations [<rsc>] [<node>]", "the operation history of resources", (0, Some(2)), RSC_NODE, Action::Run(operations)),
    Command::new("scores", "scores", "the scores that decide placement", (0, Some(0)), &[], Action::Run(scores)),
    Command::new("trace", "trace <rsc> [<op>] [<interval>] [<directory>]", "let the agent write a trace of what it does", (1, Some(4)), OPERATION, Action::Run(trace::trace)),
    Command::new("untrace", "untrace <rsc> [<op>] [<interval>]", "end a trace", (1, Some(3)), OPERATION, Action::Run(trace::untrace)),
    Command::new("secret", "secret <rsc> {set|stash|unstash|delete|show|check|sync} <param> [<value>]", "parameters that are kept out of the configuration", (3, Some(4)), &[Argument::Resource, Argument::OneOf(secret::ACTIONS), Argument::Parameter, Argument::Any], Action::Run(secret::secret))
        .help("The values are stored in files that only root can read, the same on every node; the configuration \
               contains lrm://. A node that is down gets them when it joins; sync sends this node's value to all."),
];

/// The resources that a name means, or an error about the argument at `at`.
fn targets(
    configuration: &Configuration,
    id: &str,
    call: &Call<'_>,
    at: usize,
) -> Result<Vec<String>, Failure> {
    names::targets(configuration, id).map_err(|_| not_found(configuration, id, call, at))
}

/// Checks that the first argument is one resource.
fn require(configuration: &Configuration, call: &Call<'_>) -> Outcome {
    names::require_resource(configuration, &call.arguments[0].text, call.command.name)
        .map_err(|error| call.locate(error))
}

fn act(session: &mut Session, call: &Call<'_>, action: Request) -> Outcome {
    request::apply(session, call, &action).map(drop)
}

fn at_least_one(call: &Call<'_>) -> Result<Vec<String>, Failure> {
    if call.arguments.is_empty() {
        let text =
            format!("{} takes at least 1 argument: {}", call.command.name, call.command.usage);
        return Err(Message::error(text).at(call.place(0)).into());
    }
    Ok(call.texts())
}

fn start(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Start(at_least_one(call)?))
}

fn stop(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Stop(at_least_one(call)?))
}

fn restart(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Restart(at_least_one(call)?))
}

fn promote(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Promote(call.arguments[0].text.clone()))
}

fn demote(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Demote(call.arguments[0].text.clone()))
}

fn manage(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Manage(call.arguments[0].text.clone()))
}

fn unmanage(session: &mut Session, call: &Call<'_>) -> Outcome {
    act(session, call, Request::Unmanage(call.arguments[0].text.clone()))
}

fn maintenance(session: &mut Session, call: &Call<'_>) -> Outcome {
    let on = match call.get(1).map(|w| w.to_lowercase()).as_deref() {
        None | Some("on" | "true") => true,
        Some("off" | "false") => false,
        Some(other) => {
            let text = format!("maintenance: expected on or off, found '{other}'");
            return Err(Message::error(text).at(call.place(1)).into());
        }
    };
    let resource = call.arguments[0].text.clone();
    act(session, call, Request::ResourceMaintenance { resource, on })
}

// === values ===

fn values(session: &mut Session, call: &Call<'_>, set: ValueSet) -> Outcome {
    let words = call.texts();
    let (resource, name) = (words[0].clone(), words[2].clone());
    match (words[1].as_str(), words.get(3).cloned()) {
        ("show", None) => {
            let configuration = &open(session)?.now;
            require(configuration, call)?;
            let owner = value_owner(configuration, &resource, set, &name);
            let values = configuration.values(&owner, set.tag(), &name);
            let missing = || Message::error(format!("{resource}: {name} not found"));
            let value = values.first().ok_or_else(|| missing().at(call.place(2)))?.to_string();

            if values.iter().any(|other| *other != value) {
                session.warn(format!(
                    "{name} has different values in several sets, and the first need not be in force; 'crm configure \
                     show {owner}' shows all"
                ));
            }
            if session.printer.json {
                let value = json!({ "resource": resource, "name": name, "value": value });
                return session.printer.print_json(&value);
            }
            session.printer.print(&value);
            Ok(())
        }
        ("set", value @ Some(_)) | ("delete", value @ None) => {
            act(session, call, Request::SetValue { resource, set, name, value })
        }
        _ => Err(call.usage()),
    }
}

fn meta(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, ValueSet::Meta)
}

fn param(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, ValueSet::Parameters)
}

fn utilization(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, ValueSet::Utilization)
}

// === looking ===

fn status(session: &mut Session, call: &Call<'_>) -> Outcome {
    if session.printer.json {
        return rows(session, call);
    }
    if call.arguments.is_empty() {
        return crate::status::resources(session);
    }
    locate(session, call)
}

/// The resources of the overview, or those that are named, as JSON.
fn rows(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let configuration = &open(session)?.now;
    let expand = |name: String| {
        Some(named(configuration, &name)).filter(|ids| !ids.is_empty()).unwrap_or(vec![name])
    };
    let names: Vec<String> = call.texts().into_iter().flat_map(expand).collect();
    session.editor = None;
    let mut rows = crate::status::look_at(session)?.resources;
    if let Some(at) = names.iter().position(|n| !rows.iter().any(|r| r.name == *n)) {
        return Err(not_found(&open(session)?.now, &names[at], call, at));
    }
    rows.retain(|r| names.is_empty() || names.contains(&r.name));
    session.printer.print_json(&rows)
}

/// A daemon that has just started has no status yet, in which every resource would seem stopped.
fn require_known_status(session: &mut Session) -> Outcome {
    if !session.access.is_live() {
        return Ok(());
    }

    let cluster = crm_client::predict::as_it_is(&open(session)?.base)?;
    if cluster.nodes.is_empty() || cluster.nodes.iter().any(|node| node.online && !node.pending) {
        return Ok(());
    }
    let message =
        Message::error("the state of the resources is not known: this node has not joined yet");
    Err(message.help("repeat the command; 'crm status' shows what the node waits for").into())
}

fn locate(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    require_known_status(session).inspect_err(|_| session.editor = None)?;
    if session.printer.json {
        return rows(session, call);
    }

    let mut ids = call.texts();
    let editor = open(session)?;
    if ids.is_empty() {
        let objects = editor.now.objects();
        let shown = objects.iter().filter(|o| o.kind.is_resource() && o.kind != Kind::Template);
        ids = shown.map(|o| o.id.to_string()).collect();
    }
    let mut out = String::new();
    let all = Places::of(&editor.base);
    let ids = ids.iter().enumerate().map(|(at, id)| targets(&editor.now, id, call, at));
    for id in &ids.collect::<Result<Vec<_>, _>>()?.concat() {
        let places = all.running(id);
        if places.is_empty() {
            out.push_str(&format!("resource {id} is NOT running\n"));
        }
        for place in places {
            let role = if place.promoted { " Promoted" } else { "" };
            out.push_str(&format!("resource {id} is running on: {}{role}\n", place.node));
        }
    }
    session.editor = None;
    session.printer.print(&out);
    Ok(())
}

fn constraints(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    let id = call.arguments[0].text.clone();
    let json = session.printer.json;
    let editor = open(session)?;
    targets(&editor.now, &id, call, 0)?;
    if json {
        let all = crm_client::resources::constraints(&editor.now, &id);
        return session.printer.print_json(&all);
    }
    let mut locations = String::new();
    let (mut on_me, mut on_others) = (String::new(), String::new());
    for object in editor.now.objects() {
        let e = object.element;
        let score = e.attr("score").or(e.attr("score-attribute")).unwrap_or_default();
        match object.kind {
            Kind::Location if references(e).contains(&id.as_str()) => {
                let node = e.attr("node").map_or("by rule".to_string(), |n| format!("Node {n}"));
                locations
                    .push_str(&format!("  * {node} (score={score}, id={}, rsc={id})\n", object.id));
            }
            Kind::Colocation => colocation(e, object.id, score, &id, &mut on_me, &mut on_others),
            _ => {}
        }
    }
    let mut out = String::new();
    if !locations.is_empty() {
        out.push_str(&format!("Locations:\n{locations}"));
    }
    if !on_me.is_empty() {
        out.push_str(&format!("Resources colocated with {id}:\n{on_me}"));
    }
    if !on_others.is_empty() {
        out.push_str(&format!("Resources {id} is colocated with:\n{on_others}"));
    }
    session.printer.print(&out);
    Ok(())
}

/// What a colocation says about one resource: who follows it, and whom it follows.
fn colocation(
    e: &Element,
    id: &str,
    score: &str,
    me: &str,
    on_me: &mut String,
    on_others: &mut String,
) {
    if e.attr("with-rsc") == Some(me) {
        on_me.push_str(&format!(
            "  * {} (score={score}, id={id})\n",
            e.attr("rsc").unwrap_or_default()
        ));
    }
    if e.attr("rsc") == Some(me) {
        on_others.push_str(&format!(
            "  * {} (score={score}, id={id})\n",
            e.attr("with-rsc").unwrap_or_default()
        ));
    }
    for set in
        e.children().filter(|c| c.name() == "resource_set" && c.attr("sequential") != Some("false"))
    {
        let members: Vec<&str> = set.children().filter_map(Element::id).collect();
        let set_id = set.id().unwrap_or(id);
        for pair in members.windows(2) {
            if pair[1] == me {
                on_others.push_str(&format!("  * {} (score={score}, id={set_id})\n", pair[0]));
            }
            if pair[0] == me {
                on_me.push_str(&format!("  * {} (score={score}, id={set_id})\n", pair[1]));
            }
        }
    }
}

fn operations(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let all = recorded(&open(session)?.base, call.get(0), call.get(1));
    session.editor = None;
    if session.printer.json {
        return session.printer.print_json(&json!(all));
    }
    let mut out = String::new();
    for op in all {
        let rc = op.exit_code.map_or("?".into(), |code| code.to_string());
        let every = Some(op.interval_ms).filter(|ms| *ms != 0).map(|ms| format!(" every {ms} ms"));
        let (name, every) = (op.operation, every.unwrap_or_default());
        out.push_str(&format!("{}: {name}{every} on {}: rc={rc}\n", op.resource, op.node));
    }
    session.printer.print(&out);
    Ok(())
}

fn scores(session: &mut Session, _call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    crate::status::scores(session)
}
