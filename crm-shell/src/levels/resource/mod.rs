//! Starting, stopping, moving and looking at resources.

mod failures;
mod moves;
mod restart;
pub mod secret;
mod trace;

use crm_core::cib::Element;
use crm_language::configuration::{Configuration, references};
use crm_language::message::Message;
use crm_language::{Kind, is_member, vocabulary::boolean};
use serde_json::json;

use self::failures::{cleanup, failcount, refresh};
use self::moves::{ban, clear, do_move};
use self::restart::restart;
use crate::change::{change, delete_checked, not_found, set_checked};
use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, Editor, open};
use crate::failure::{Failure, Outcome};
use crate::places::Places;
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
    Command::new("restart", "restart <rsc> [<rsc> ...]", "stop resources and start them again", (0, None), RSC, Action::Run(restart))
        .help("Waits, and fails unless everything that ran before runs again. The cluster completes the restart even if the command is interrupted."),
    Command::new("promote", "promote <rsc>", "let a promotable clone have promoted instances", (1, Some(1)), RSC, Action::Run(promote)),
    Command::new("demote", "demote <rsc>", "demote all instances of a promotable clone", (1, Some(1)), RSC, Action::Run(demote)),
    Command::new("manage", "manage <rsc>", "let the cluster manage a resource again", (1, Some(1)), RSC, Action::Run(manage)),
    Command::new("unmanage", "unmanage <rsc>", "keep monitoring a resource, but do not start or stop it", (1, Some(1)), RSC, Action::Run(unmanage)),
    Command::new("maintenance", "maintenance <rsc> [on|off]", "do not start, stop or monitor a resource", (1, Some(2)), &[Argument::Resource, Argument::OneOf(&["on", "off"])], Action::Run(maintenance)),
    Command::new("move", "move <rsc> [<node>] [<lifetime>] [force] [--wait]", "move a resource to another node", (1, Some(5)), RSC_NODE, Action::Run(do_move))
        .old(&["migrate"])
        .help("Leaves a constraint (cli-prefer-... or cli-ban-...) until 'clear'. With a lifetime, such as 10m, 2h or PT10M, the cluster removes it when that expires. --wait refuses a move that is not possible now; otherwise it waits until the resource runs there and removes the constraint, unless the resource would then move again. For a promotable clone, the promoted role moves."),
    Command::new("ban", "ban <rsc> [<node>] [<lifetime>] [force]", "keep a resource off a node", (1, Some(4)), RSC_NODE, Action::Run(ban))
        .help("Until 'clear', or for a lifetime as in 'move'."),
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

/// The resources that a name means: itself, or what a tag names.
fn named(configuration: &Configuration, id: &str) -> Vec<String> {
    // Tags may name tags, also in a circle.
    let (mut found, mut seen, mut open) = (Vec::new(), std::collections::BTreeSet::new(), vec![id]);
    while let Some(id) = open.pop() {
        match configuration.find(id).filter(|_| seen.insert(id)) {
            Some(o) if o.kind == Kind::Tag => {
                open.extend(o.element.children().rev().filter_map(Element::id))
            }
            Some(o) if o.kind.is_resource() => found.push(id.to_string()),
            _ => {}
        }
    }
    found
}

/// [`named`], or an error about the argument at `at`.
fn targets(
    configuration: &Configuration,
    id: &str,
    call: &Call<'_>,
    at: usize,
) -> Result<Vec<String>, Failure> {
    Some(named(configuration, id))
        .filter(|ids| !ids.is_empty())
        .ok_or_else(|| not_found(id, call, at))
}

/// Checks that the first argument is one resource.
fn require(configuration: &Configuration, call: &Call<'_>) -> Outcome {
    let id = &call.arguments[0].text;
    if configuration.find_resource(id).is_some() {
        return Ok(());
    }
    let members = targets(configuration, id, call, 0)?.join(", ");
    Err(Message::error(format!("{id} is a tag, and {} takes one resource", call.command.name))
        .at(call.place(0))
        .help(format!("name one of {members}"))
        .into())
}

/// The primitives in a resource or a tag. A name that is not configured stands for itself.
fn primitives(editor: &Editor, id: &str) -> Vec<String> {
    let ids = Some(named(&editor.now, id))
        .filter(|ids| !ids.is_empty())
        .unwrap_or_else(|| vec![id.into()]);
    ids.iter().flat_map(|id| crm_client::resources::primitives(&editor.base, id)).collect()
}

fn is_promotable(configuration: &Configuration, id: &str) -> bool {
    match configuration.find_resource(id).map(|object| object.kind) {
        Some(Kind::Master) => true,
        Some(Kind::Clone) => {
            configuration.value(id, "meta_attributes", "promotable").and_then(boolean) == Some(true)
        }
        _ => false,
    }
}

/// Where a meta attribute of a resource belongs: at the clone around it, but at a group member
/// itself.
fn owner(configuration: &Configuration, id: &str) -> String {
    match configuration.find_resource(id).and_then(|o| o.parent.cloned()) {
        Some(parent) if parent.name() != "group" => {
            owner(configuration, parent.id().unwrap_or_default())
        }
        _ => id.to_string(),
    }
}

fn set_meta(
    session: &mut Session,
    call: &Call<'_>,
    ids: &[String],
    name: &str,
    value: &str,
) -> Outcome {
    change(session, |session| {
        let editor = open(session)?;
        let (mut owners, mut own) = (Vec::new(), Vec::new());
        for (at, id) in ids.iter().enumerate() {
            let targets = targets(&editor.now, id, call, at)?;
            owners.extend(targets.iter().map(|target| owner(&editor.now, target)));
        }
        for owner in &owners {
            // What the members say would win over what is set here.
            let element = editor.now.find_resource(owner).map(|o| o.element);
            let below = element.into_iter().flat_map(|e| e.descendants().skip(1));
            let names = below.filter(|e| is_member(e)).filter_map(Element::id);
            let has = |m: &&str| editor.now.value(m, "meta_attributes", name).is_some();
            own.extend(names.filter(has).map(str::to_string));
        }
        let follow = follows(session, name, value, &owners, &own);
        let editor = open(session)?;
        if name == "target-role" {
            cancel_restarts(&mut editor.now, &owners);
        }
        for owner in &owners {
            editor.now.set_value(owner, "meta_attributes", name, value)?;
        }
        for member in own.iter().filter(|m| follow && !owners.contains(m)) {
            editor.now.delete_value(member, "meta_attributes", name)?;
        }
        Ok(())
    })
}

/// An explicit role replaces a restart that is under way.
fn cancel_restarts(configuration: &mut Configuration, ids: &[String]) {
    let mut cib = configuration.document();
    if crm_core::cib::restart::pending_in(&cib).is_empty() {
        return;
    }
    for id in ids {
        let resource =
            cib.at_mut(&["configuration", "resources"]).and_then(|all| all.find_id_mut(id));
        resource.into_iter().for_each(crm_core::cib::restart::remove);
    }
    *configuration = Configuration::new(&cib);
}

/// Whether members with a value of their own shall follow their container: the option
/// `manage-children`. Only at the prompt somebody can be asked.
fn follows(
    session: &mut Session,
    name: &str,
    value: &str,
    owners: &[String],
    own: &[String],
) -> bool {
    match session.options.value("manage_children").as_str() {
        "never" => false,
        "ask" if session.interactive && !own.is_empty() => {
            let (own, owners) = (own.join(", "), owners.join(", "));
            session.ask(&format!("{own} has a {name} of its own. Let it follow {owners} ({value})"))
        }
        _ => true,
    }
}

fn at_least_one(call: &Call<'_>) -> Outcome {
    if call.arguments.is_empty() {
        let text =
            format!("{} takes at least 1 argument: {}", call.command.name, call.command.usage);
        return Err(Message::error(text).at(call.place(0)).into());
    }
    Ok(())
}

fn start(session: &mut Session, call: &Call<'_>) -> Outcome {
    at_least_one(call)?;
    set_meta(session, call, &call.texts(), "target-role", "Started")
}

fn stop(session: &mut Session, call: &Call<'_>) -> Outcome {
    at_least_one(call)?;
    set_meta(session, call, &call.texts(), "target-role", "Stopped")
}

fn role(session: &mut Session, call: &Call<'_>, role: &str) -> Outcome {
    let id = call.arguments[0].text.clone();
    let editor = open(session)?;
    require(&editor.now, call)?;
    if !is_promotable(&editor.now, &id) {
        return Err(Message::error(format!("{id} is not a promotable clone"))
            .at(call.place(0))
            .into());
    }
    set_meta(session, call, &[id], "target-role", role)
}

fn promote(session: &mut Session, call: &Call<'_>) -> Outcome {
    role(session, call, "Master")
}

fn demote(session: &mut Session, call: &Call<'_>) -> Outcome {
    role(session, call, "Slave")
}

fn manage(session: &mut Session, call: &Call<'_>) -> Outcome {
    set_meta(session, call, &call.texts(), "is-managed", "true")
}

fn unmanage(session: &mut Session, call: &Call<'_>) -> Outcome {
    set_meta(session, call, &call.texts(), "is-managed", "false")
}

fn maintenance(session: &mut Session, call: &Call<'_>) -> Outcome {
    let on = match call.get(1).map(|w| w.to_lowercase()).as_deref() {
        None | Some("on" | "true") => "true",
        Some("off" | "false") => "false",
        Some(other) => {
            let text = format!("maintenance: expected on or off, found '{other}'");
            return Err(Message::error(text).at(call.place(1)).into());
        }
    };
    set_meta(session, call, &[call.arguments[0].text.clone()], "maintenance", on)
}

// === values ===

fn values(session: &mut Session, call: &Call<'_>, tag: &str) -> Outcome {
    let words = call.texts();
    // A value that the resource has itself wins over that of its clone.
    let place = |configuration: &Configuration, id: &str| match tag {
        "meta_attributes" if configuration.value(id, tag, &words[2]).is_none() => {
            owner(configuration, id)
        }
        _ => id.to_string(),
    };
    let (id, action, name) = (words[0].clone(), words[1].as_str(), words[2].clone());
    match (action, words.get(3)) {
        ("show", None) => {
            let editor = open(session)?;
            require(&editor.now, call)?;
            match editor.now.value(&place(&editor.now, &id), tag, &name).map(str::to_string) {
                Some(value) if session.printer.json => {
                    let value = json!({ "resource": id, "name": name, "value": value });
                    return session.printer.print_json(&value);
                }
                Some(value) => session.printer.print(&value),
                None => {
                    return Err(Message::error(format!("{id}: {name} not found"))
                        .at(call.place(2))
                        .into());
                }
            }
            Ok(())
        }
        ("set", Some(value)) => {
            let value = value.clone();
            change(session, |session| {
                let editor = open(session)?;
                require(&editor.now, call)?;
                let id = place(&editor.now, &id);
                let element = editor.now.find_resource(&id).map(|o| o.element);
                let members = element
                    .into_iter()
                    .flat_map(|e| e.descendants().skip(1))
                    .filter(|e| is_member(e));
                let overrides = |member: &&str| {
                    editor.now.value(member, tag, &name).is_some_and(|own| own != value)
                };
                let own = members
                    .filter_map(Element::id)
                    .filter(overrides)
                    .collect::<Vec<_>>()
                    .join(", ");
                set_checked(session, &id, tag, &name, &value)?;
                if !own.is_empty() && tag != "utilization" {
                    session.warn(format!(
                        "{own} has its own {name}, which takes precedence over that of {id}"
                    ));
                }
                Ok(())
            })
        }
        ("delete", None) => change(session, |session| {
            let editor = open(session)?;
            require(&editor.now, call)?;
            let id = place(&editor.now, &id);
            if tag == "instance_attributes" {
                return delete_checked(session, &id, tag, &name);
            }
            editor.now.delete_value(&id, tag, &name)?;
            Ok(())
        }),
        _ => Err(call.usage()),
    }
}

fn meta(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, "meta_attributes")
}

fn param(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, "instance_attributes")
}

fn utilization(session: &mut Session, call: &Call<'_>) -> Outcome {
    values(session, call, "utilization")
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
        return Err(not_found(&names[at], call, at));
    }
    rows.retain(|r| names.is_empty() || names.contains(&r.name));
    session.printer.print_json(&rows)
}

fn locate(session: &mut Session, call: &Call<'_>) -> Outcome {
    if session.printer.json {
        return rows(session, call);
    }
    editor::settle(session)?;
    session.editor = None;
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
        let mut objects = editor.now.objects();
        objects.retain(|o| o.kind.is_constraint() && references(o.element).contains(&id.as_str()));
        let all = editor.now.listed(&objects, &editor.now.style());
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
    let words = call.texts();
    let editor = open(session)?;
    let mut out = String::new();
    let mut all: Vec<serde_json::Value> = Vec::new();
    let wanted = words.first().map(|id| primitives(editor, id));
    let number = |o: &Element, name: &str| o.attr(name).and_then(|v| v.parse::<i64>().ok());
    let states = editor.base.child("status").into_iter().flat_map(Element::children);
    for state in states.filter(|s| s.name() == "node_state") {
        let node = state.attr("uname").or(state.id()).unwrap_or_default();
        if words.get(1).is_some_and(|n| n != node) {
            continue;
        }
        for history in state.descendants().filter(|e| e.name() == "lrm_resource") {
            let name = history.id().unwrap_or_default();
            let base = name.split_once(':').map_or(name, |(b, _)| b);
            if wanted.as_ref().is_some_and(|names| !names.iter().any(|name| name == base)) {
                continue;
            }
            for op in history.children().filter(|o| o.name() == "lrm_rsc_op") {
                all.push(json!({
                    "resource": name, "node": node, "operation": op.attr("operation"),
                    "interval_ms": number(op, "interval").unwrap_or(0),
                    "exit_code": number(op, "rc-code"), "status": number(op, "op-status"),
                    "reason": op.attr("exit-reason").filter(|r| !r.is_empty()),
                    "time": number(op, "last-rc-change"), "run_ms": number(op, "exec-time"),
                }));
                let rc = op.attr("rc-code").unwrap_or("?");
                let interval =
                    op.attr("interval").filter(|i| *i != "0").map(|i| format!(" every {i} ms"));
                out.push_str(&format!(
                    "{name}: {}{} on {node}: rc={rc}\n",
                    op.attr("operation").unwrap_or_default(),
                    interval.unwrap_or_default()
                ));
            }
        }
    }
    session.editor = None;
    if session.printer.json {
        return session.printer.print_json(&all);
    }
    session.printer.print(&out);
    Ok(())
}

fn scores(session: &mut Session, _call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    crate::status::scores(session)
}
