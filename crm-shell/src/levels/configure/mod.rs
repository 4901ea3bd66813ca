//! Editing the configuration.

mod delete;
pub mod listing;
pub mod load;
pub mod revisions;
pub mod rsctest;

use crm_client::failure::{Failure, Outcome};
use crm_core::cib::Element;
use crm_core::cib::schema::Schema;
use crm_core::rules::Moment;
use crm_core::scalar::milliseconds;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_language::{Kind, Style, World};

use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, commit, define, open, say_consequences};
use crate::level::Level;
use crate::session::Session;
use crate::usage::Given;

const fn statement(
    kind: Kind,
    name: &'static str,
    usage: &'static str,
    about: &'static str,
) -> Command {
    let complete: &'static [Argument] = match kind {
        Kind::Node => &[Argument::Statement(Kind::Node)],
        _ => &[Argument::Statement(Kind::Primitive)],
    };
    Command::new(name, usage, about, (0, None), complete, Action::Run(object))
}

/// Its commands.
pub const COMMANDS: &[Command] = &[
    statement(Kind::Node, "node", "node [<id>:] <name>[:<type>] [attributes n=v ...] [utilization n=v ...]", "define a node, or attributes of one"),
    statement(Kind::Primitive, "primitive", "primitive <id> {[class:[provider:]]type | @template} [params n=v ...] [meta n=v ...] [op <name> n=v ...]", "define a resource")
        .old(&["resource"]),
    statement(Kind::Template, "rsc_template", "rsc_template <id> [class:[provider:]]type [params n=v ...] [meta n=v ...] [op ...]", "define what several resources have in common"),
    statement(Kind::Group, "group", "group <id> <rsc> [<rsc> ...] [params n=v ...] [meta n=v ...]", "resources that start in this order on one node"),
    statement(Kind::Clone, "clone", "clone <id> <rsc> [params n=v ...] [meta n=v ...]", "run a resource or group on several nodes"),
    statement(Kind::Master, "ms", "ms <id> <rsc> [params n=v ...] [meta n=v ...]", "old notation of 'clone ... meta promotable=true'").aliases(&["master"]),
    statement(Kind::Bundle, "bundle", "bundle <id> {docker|podman} n=v ... [network n=v ...] [storage ...] [primitive <rsc>] [meta n=v ...]", "run a resource in containers")
        .help("'podman' needs the schema pacemaker-4.0, which 'upgrade' brings."),
    statement(Kind::Location, "location", "location <id> {<rsc> | /pattern/ | { <rsc> ... }} [role=R] {<score>: <node> | rule ...}", "prefer or forbid nodes"),
    statement(Kind::Colocation, "colocation", "colocation <id> <score>: <rsc>[:<role>] <rsc>[:<role>] ...", "keep resources together, or apart with a negative score").old(&["collocation"]),
    statement(Kind::Order, "order", "order <id> [Mandatory:|Optional:|Serialize:] <rsc>[:<action>] <rsc>[:<action>] ... [symmetrical=bool]", "start (or promote, ...) one thing after the other"),
    statement(Kind::Ticket, "rsc_ticket", "rsc_ticket <id> <ticket>: <rsc>[:<role>] ... [loss-policy=P]", "run only where the ticket is"),
    statement(Kind::Monitor, "monitor", "monitor <rsc>[:<role>] <interval>[:<timeout>]", "add a monitor operation \
                        to a resource"),
    statement(Kind::Property, "property", "property [<set>:] <name>=<value> ...", "set cluster properties"),
    statement(Kind::RscDefaults, "rsc_defaults", "rsc_defaults [<set>:] <name>=<value> ...", "set meta attributes of all resources"),
    statement(Kind::OpDefaults, "op_defaults", "op_defaults [<set>:] <name>=<value> ...", "set attributes of all operations"),
    statement(Kind::Fencing, "fencing_topology", "fencing_topology [<node>:] <device>[,<device> ...] ...", "which devices fence a node, and in which order").aliases(&["fencing-topology"]),
    statement(Kind::Role, "role", "role <id> {read|write|deny} {xpath:X | ref:ID | type:TAG [attr:A] | <short form>} ...", "define an access role"),
    statement(Kind::AclTarget, "acl_target", "acl_target <id> [name=<user>] <role> [<role> ...]", "grant access roles to a user"),
    statement(Kind::User, "user", "user <id> {role:<role> | <rule>} ...", "old notation of acl_target"),
    statement(Kind::Tag, "tag", "tag <id>: <rsc> [<rsc> ...]", "a name for several resources"),
    statement(Kind::Alert, "alert", "alert <id> <path> [attributes n=v ...] [meta n=v ...] [select ...] [to <recipient>] ...", "run a program when something happens"),
    statement(Kind::Primitive, "xml", "xml '<element .../>'", "define any object as XML"),
    Command::new("show", "show [xml] [ids] [changed] [<id>|<pattern>|type:<T>|tag:<T>|related:<X>|obscure:<P> ...]", "print the configuration, or some objects of it", (0, None), &[Argument::Object], Action::Run(show))
        .help("'ids' keeps every id that is not automatic, so that nothing is lost; 'save' and 'edit' always do."),
    Command::new("edit", "edit [xml] [<id> ...]", "edit objects in $EDITOR", (0, None), &[Argument::Object], Action::Run(load::edit)),
    Command::new("filter", "filter <program> [xml] [<id> ...]", "pass objects as text through a program", (1, None), &[Argument::Any, Argument::Object], Action::Run(load::filter)),
    Command::new("delete", "delete [--force] <id> [<id> ...]", "delete objects, properties or defaults", (1, None), &[Argument::Object], Action::Run(delete::delete)).unlisted("[-f|--force]").old(&["rm"]),
    Command::new("default-timeouts", "default-timeouts <id> [<id> ...]", "set the timeouts that the agents \
                        recommend", (1, None), &[Argument::Resource], Action::Run(default_timeouts)).aliases(&["default_timeouts"]),
    Command::new("rename", "rename <old> <new>", "rename an object", (2, Some(2)), &[Argument::Object], Action::Run(rename))
        .help("A resource keeps its group, constraints, holds and secrets. It keeps running if its agent is known to ignore the ID,\n\
               as those for addresses, file systems, units and DRBD do. Otherwise it restarts, with what depends on it."),
    Command::new("modgroup", "modgroup <group> {add <rsc> [after|before <rsc>] | remove <rsc>}", "add or remove members of a group", (3, Some(5)), &[Argument::Resource, Argument::OneOf(&["add", "remove"]), Argument::Resource, Argument::OneOf(&["after", "before"]), Argument::Resource], Action::Run(modgroup)),
    Command::new("set", "set <id>.[<operation>.][<interval>.]<name> <value>", "change one value that exists", (2, Some(2)), &[Argument::Object], Action::Run(set)),
    Command::new("get_property", "get_property [--true] [<name> ...]", "print cluster properties", (0, None), &[Argument::Property], Action::Run(get_property)).unlisted("[-t|--true]").old(&["get-property"]),
    Command::new("refresh", "refresh", "discard uncommitted changes and reload the configuration", (0, Some(0)), &[], Action::Run(refresh)),
    Command::new("erase", "erase [nodes]", "delete everything, or the nodes", (0, Some(1)), &[Argument::OneOf(&["nodes"])], Action::Run(delete::erase)),
    Command::new("load", "load [xml] [--compat] {replace|update|push} <file>", "read objects from a file", (0, Some(4)), &[Argument::OneOf(&["replace", "update", "push", "xml", "--compat"]), Argument::File], Action::Run(load::load)),
    Command::new("save", "save [xml] [<id> ...] <file>", "write objects to a file", (0, None), &[Argument::File], Action::Run(load::save)),
    Command::new("verify", "verify", "check everything", (0, Some(0)), &[], Action::Run(verify)),
    Command::new("validate-all", "validate-all <rsc>", "let the agent check the parameters of a resource", (1, Some(1)), &[Argument::Resource], Action::Run(validate_all)).aliases(&["validate_all"]),
    Command::new("diff", "diff", "show uncommitted changes", (0, Some(0)), &[], Action::Run(diff)),
    Command::new("commit", "commit [force] [replace] [confirmed <time>] [--reason <text>] [--dry-run]", "apply the changes to the cluster", (0, Some(7)), &[Argument::OneOf(&["force", "replace", "confirmed", "--reason", "--dry-run"])], Action::Run(do_commit)).unlisted("[-m|--reason <text>]")
        .help("force: commit even if the checks found errors. replace: overwrite concurrent commits instead of merging with them.\n\
               confirmed 5m: roll back after five minutes unless 'confirm' is run; use it for changes that may cut off your access.\n\
               --reason (or -m): record a reason in the history. --dry-run: show the effects without committing."),
    Command::new("confirm", "confirm [--reason <text>]", "keep what was committed with 'commit confirmed'", (0, Some(2)), &[Argument::OneOf(&["--reason"])], Action::Run(revisions::confirm)).unlisted("[-m|--reason <text>]"),
    Command::new("undo", "undo [<revision>] [--reason <text>] [--dry-run]", "revert the last commit, or the given \
                        revision", (0, Some(4)), &[Argument::OneOf(&["--reason", "--dry-run"])], Action::Run(revisions::undo)).unlisted("[-m|--reason <text>]")
        .help("Later commits are kept. If they changed the same objects, the conflicts are listed and nothing is \
               reverted."),
    Command::new("rollback", "rollback <revision> [--reason <text>] [--dry-run]", "restore the configuration of a \
                        revision", (1, Some(4)), &[Argument::Any, Argument::OneOf(&["--reason", "--dry-run"])], Action::Run(revisions::rollback)).unlisted("[-m|--reason <text>]")
        .help("All later commits are reverted. 'configure history' lists the revisions."),
    Command::new("simulate", "simulate [nograph] [scores] [utilization] [actions]", "what the changes would cause, without committing them", (0, None), &[Argument::OneOf(&["scores", "utilization", "actions", "nograph"])], Action::Run(crate::what_if::uncommitted)).aliases(&["ptest"]),
    Command::new("lint", "lint", "look for common mistakes", (0, Some(0)), &[], Action::Run(crate::what_if::lint)),
    Command::new("schema", "schema [<name>]", "print or set the schema", (0, Some(1)), &[], Action::Run(schema)),
    Command::new("upgrade", "upgrade [force]", "move to the newest schema", (0, Some(1)), &[Argument::OneOf(&["force"])], Action::Run(upgrade)),
    Command::new("graph", "graph [dot|svg [<file>]]", "the configuration as a graph", (0, Some(3)), &[Argument::OneOf(&["dot", "svg"]), Argument::File], Action::Run(graph)),
    Command::new("rsctest", "rsctest <rsc> [<rsc> ...]", "test resources, committed or not: start, monitor and stop \
                        them on this node", (1, None), &[Argument::Resource], Action::Run(rsctest::rsctest))
        .help("In the given order, and stopped in the reverse one. They must be new, stopped or unmanaged, so that the cluster\ndoes not act on them at the same time. On other nodes: run it there."),
    Command::new("ra", "ra [<command>]", "the agents of this machine", (0, None), &[], Action::Level(Level::Ra)),
    Command::new("template", "template [<command>]", "configurations from wizards, in steps", (0, None), &[], Action::Level(Level::Template)),
    Command::new("assist", "assist [<command>]", "help with larger changes", (0, None), &[], Action::Level(Level::Assist)),
    Command::new("cibstatus", "cibstatus [<command>]", "a simulated status for testing the configuration", (0, None), &[], Action::Level(Level::CibStatus)),
    Command::new("history", "history [<revision>|all|<command>]", "who changed the configuration, when, how and why", (0, Some(1)), &[Argument::Any], Action::Entry(Level::History, revisions::history))
        .help("Without arguments: the newest commits. With a revision: what it changed. The commands are those of the level history."),
    Command::new("cib", "cib [<command>]", "shadow copies of the configuration, for trying changes", (0, None), &[], Action::Level(Level::Cib)),
];

/// The patterns of parameters whose values are not shown.
pub fn hidden(session: &Session) -> Vec<String> {
    session.options.hidden()
}

fn object(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.command.name == "property" {
        match call.get(1) {
            Some("--help" | "-h") => return explain_property(session, call),
            _ if call.arguments.is_empty() && open(session)?.now.schema().has_newer_language() => {
                return get_property(session, call);
            }
            _ => {}
        }
    }
    let mut words = vec![call.name.clone()];
    words[0].text = call.command.name.to_string();
    words.extend_from_slice(call.arguments);
    define(session, &words, call.source)
}

fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (mut hide, mut xml, mut ids) = (Vec::new(), false, false);
    let mut wanted = Vec::new();
    for word in call.texts() {
        match word.strip_prefix("obscure:") {
            Some(pattern) => hide.push(pattern.to_string()),
            None if word == "xml" => xml = true,
            None if word == "ids" => ids = true,
            None => wanted.push(word),
        }
    }
    if hide.is_empty() {
        hide = session.options.hidden();
    }
    let json = session.printer.json;
    let sorted = session.options.is_set("sort_elements");
    let unicode = json || session.printer.terminal || session.access.is_live();
    let editor = open(session)?;
    let style = Style { hidden: hide, ids, unicode, ..editor.now.style() };
    let mut strange = Vec::new();
    let selection = editor.now.select(&wanted, &editor.start);
    let selection = selection.map(|s| if sorted { s } else { s.in_document_order(&editor.now) });
    let text = match selection {
        Ok(selection) if json => {
            let all = editor.now.listed(&selection.objects, &style);
            return session.printer.print_json(&all);
        }
        Ok(selection) if xml => {
            load::cib_xml(&editor.base, &editor.now, &selection.objects, &style)
        }
        Ok(selection) => {
            let mut texts = Vec::new();
            for o in &selection.objects {
                let mut faults = Vec::new();
                texts.push(editor.now.show_noting(o, &style, &mut faults));
                strange.extend(
                    faults
                        .into_iter()
                        .map(|f| format!("{} {}: shown as XML; {f}", o.kind.keyword(), o.id)),
                );
            }
            let text = texts.join("\n");
            listed(session, text)?
        }
        Err(e) => return Err(Message::error(e.to_string()).at(call.place(0)).into()),
    };
    session.page(&text);
    for text in strange {
        session.printer.say(&Message::error(text));
    }
    Ok(())
}

/// A listing as the reader wants to see it.
fn listed(session: &Session, text: String) -> Result<String, Failure> {
    if session.printer.capitals {
        return Ok(listing::capitals(&text));
    }
    if !session.printer.fancy || session.printer.captured.is_some() {
        return Ok(text);
    }
    let scheme = session.options.value("colorscheme");
    Ok(listing::Scheme::parse(&scheme)?.paint(&text))
}

fn default_timeouts(session: &mut Session, call: &Call<'_>) -> Outcome {
    open(session)?;
    for id in call.texts() {
        timeouts_of(session, &id)?;
    }
    Ok(())
}

fn timeouts_of(session: &mut Session, id: &str) -> Outcome {
    let is_live = session.access.is_live();
    let Session { editor: Some(editor), agents, printer, .. } = session else { return Ok(()) };
    let object = editor.now.require(id)?;
    if object.kind != Kind::Primitive {
        return Err(format!("{id} is not a primitive").into());
    }
    let resolved = editor.now.resolved(object.element).unwrap_or_else(|| object.element.clone());
    let promotable = object.parent.is_some_and(|p| {
        p.name() == "master" || {
            let id = p.id().unwrap_or_default();
            editor.now.value(id, "meta_attributes", "promotable") == Some("true")
        }
    });
    let own: Vec<Element> = object
        .element
        .children()
        .filter(|c| c.name() == "operations")
        .flat_map(Element::children)
        .cloned()
        .collect();
    let class = resolved.attr("class").unwrap_or("ocf");
    let kind = resolved.attr("type").unwrap_or_default();
    let Some(metadata) = agents.metadata(class, resolved.attr("provider"), kind) else {
        return Err(
            format!("{id}: no such resource agent: {}", crm_language::agent(&resolved)).into()
        );
    };
    let mut implied = vec!["start", "stop"];
    if promotable {
        implied.extend(["promote", "demote"]);
    }
    for op in &own {
        let name = op.attr("name").unwrap_or_default();
        implied.retain(|i| *i != name);
        let advice = metadata.operation(name, op.attr("role"), None);
        if let (Some(timeout), Some(op_id)) = (advice.and_then(|a| a.timeout.clone()), op.id()) {
            let longer =
                op.attr("timeout").filter(|own| milliseconds(own) > milliseconds(&timeout));
            if let Some(longer) = longer.filter(|_| is_live) {
                let text =
                    format!("{id}: the {name} timeout is lowered from {longer} to {timeout}");
                printer.say(&Message::warning(text));
            }
            editor.now.set_op_attribute(id, op_id, "timeout", &timeout);
        }
    }
    for name in implied {
        let Some(timeout) = metadata.operation(name, None, None).and_then(|a| a.timeout.clone())
        else {
            continue;
        };
        let op =
            Element::new("op").with("name", name).with("timeout", timeout).with("interval", "0");
        editor.now.add_operation(id, op)?;
    }
    Ok(())
}

fn rename(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (old, new) = (&call.arguments[0].text, &call.arguments[1].text);
    let is_live = session.access.is_live();
    let cib = if is_live { session.access.cib()? } else { Element::clone(&open(session)?.base) };
    crate::request::with_client(session, |client| client.check_rename(&cib, old))?;
    match is_live || crm_client::access::shadow::revision_of(&cib).is_some() {
        true => Ok(open(session)?.rename(old, new)?),
        // In a file, the result is exactly that of crmsh.
        false => Ok(open(session)?.now.rename(old, new)?),
    }
}

fn modgroup(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let (group, action, member) = (&words[0], words[1].as_str(), &words[2]);
    if !matches!(action, "add" | "remove") {
        let text = format!("modgroup: Unknown command '{action}'; expected add or remove");
        return Err(Message::error(text).at(call.place(1)).into());
    }
    let position = match (words.get(3).map(String::as_str), words.get(4)) {
        (None, _) => None,
        (Some("after"), Some(other)) if action == "add" => Some((1, other)),
        (Some("before"), Some(other)) if action == "add" => Some((0, other)),
        _ => return Err(call.usage()),
    };
    let editor = open(session)?;
    let Some(object) = editor.now.find(group) else {
        return Err(Message::error(format!("group {group} does not exist"))
            .at(call.place(0))
            .into());
    };
    if object.kind != Kind::Group {
        return Err(Message::error(format!("{group} is not a group")).at(call.place(0)).into());
    }
    let mut members: Vec<String> = object
        .element
        .children()
        .filter(|c| crm_language::is_member(c))
        .filter_map(Element::id)
        .map(str::to_string)
        .collect();
    let at = |name: &str| members.iter().position(|m| m == name);
    let no_member = |name: &str, index: usize| {
        Message::error(format!("{name}: not member of {group}")).at(call.place(index))
    };
    if action == "remove" {
        let Some(here) = at(member) else { return Err(no_member(member, 2).into()) };
        members.remove(here);
        if members.is_empty() {
            return Err(
                format!("{member} is the last one in {group}; delete the group instead").into()
            );
        }
    } else {
        let target = match position {
            Some((offset, other)) => match at(other) {
                Some(here) => here + offset,
                None => return Err(no_member(other, 4).into()),
            },
            None => members.len(),
        };
        if editor.now.find_resource(member).is_none() {
            return Err(Message::error(format!("object {member} does not exist"))
                .at(call.place(2))
                .into());
        }
        if at(member).is_some() {
            let text = format!("{member} is already in {group}");
            return Err(Message::error(text).at(call.place(2)).into());
        }
        members.insert(target, member.clone());
    }
    let statement = load::regroup(object.element, &members);
    let added = editor.now.replace(statement, false)?;
    say_consequences(session, &added.consequences);
    Ok(())
}

fn set(session: &mut Session, call: &Call<'_>) -> Outcome {
    let editor = open(session)?;
    editor
        .now
        .set_path(&call.arguments[0].text, &call.arguments[1].text)
        .map_err(|e| Message::error(e.to_string()).at(call.place(0)))?;
    Ok(())
}

/// `property <name> --help`
fn explain_property(session: &mut Session, call: &Call<'_>) -> Outcome {
    let name = call.get(0).unwrap_or_default().trim_end_matches('=');
    let Some(property) = crm_language::properties::find(name) else {
        let message = Message::error(format!("there is no cluster property '{name}'"));
        return Err(message.help("'get_property' lists them").at(call.place(0)).into());
    };
    let mut text = format!("{}: {}\n", property.name, property.about);
    if let crm_language::properties::Kind::OneOf(values) = property.kind {
        text.push_str(&format!("    one of: {}\n", values.join(", ")));
    }
    if !property.default.is_empty() {
        text.push_str(&format!("    default: {}\n", property.default));
    }
    session.printer.print(&text);
    Ok(())
}

fn get_property(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let truth = given.has("--true");
    let names = given.words();
    let json = session.printer.json;
    let configuration = open(session)?.now.clone();
    let properties = configuration.properties();
    if json && !truth {
        let wanted = |name: &str| names.is_empty() || names.contains(&name);
        let unknown = names
            .iter()
            .find(|n| properties.text(n).is_none() && crm_language::properties::find(n).is_none());
        if let Some(name) = unknown {
            return Err(format!("get_property: {name} not found: it is not set").into());
        }
        let known =
            crm_language::properties::PROPERTIES.iter().filter(|p| wanted(p.name)).map(|p| {
                let set = properties.text(p.name);
                serde_json::json!({ "name": p.name, "value": set.unwrap_or(p.default),
                "default": p.default, "set": set.is_some(), "about": p.about })
            });
        let own =
            names.iter().filter(|n| crm_language::properties::find(n).is_none()).map(|name| {
                serde_json::json!({ "name": name, "value": properties.text(name),
                "default": null, "set": true, "about": null })
            });
        let all: Vec<serde_json::Value> = known.chain(own).collect();
        return session.printer.print_json(&all);
    }
    let mut out = String::new();
    if names.is_empty() {
        for p in crm_language::properties::PROPERTIES {
            let value = properties.text(p.name);
            let shown = value.unwrap_or(p.default);
            let from = if value.is_some() { "set" } else { "default" };
            out.push_str(&format!("{:27} {:12} ({from}) {}\n", p.name, shown, p.about));
        }
    }
    for name in names {
        let known =
            crm_language::properties::find(name).map(|p| p.default).filter(|d| !d.is_empty());
        match properties.text(name).or(known) {
            Some(value) if truth => {
                let yes = crm_language::vocabulary::boolean(value) == Some(true);
                out.push_str(if yes { "true\n" } else { "false\n" });
            }
            Some(value) => out.push_str(&format!("{value}\n")),
            None if truth => out.push_str("false\n"),
            None => return Err(format!("get_property: {name} not found: it is not set").into()),
        }
    }
    session.printer.print(&out);
    Ok(())
}

fn refresh(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let changed = session.editor.as_ref().is_some_and(editor::Editor::is_changed);
    if changed && session.interactive && !session.ask("All changes will be dropped. Continue") {
        return Ok(());
    }
    // What a batch has committed stays, on the base that it was made from.
    match session.editor.as_mut().and_then(|it| Some((it.pending.clone()?, it))) {
        Some((pending, editor)) => (editor.now, editor.is_previewed) = (pending, false),
        None => session.editor = None,
    }
    Ok(())
}

fn verify(session: &mut Session, _call: &Call<'_>) -> Outcome {
    verify_all(session)
}

/// Checks everything, changed or not.
pub fn verify_all(session: &mut Session) -> Outcome {
    let verdict = editor::verify(session, true)?;
    if session.printer.json {
        let (shape, other) = (verdict.shape, verdict.other);
        let value = serde_json::json!({ "valid": shape + other == 0, "schema_errors": shape, "errors": other });
        session.printer.print_json(&value)?;
    }
    if verdict.shape + verdict.other > 0 { Err(Failure::Said) } else { Ok(()) }
}

fn validate_all(session: &mut Session, call: &Call<'_>) -> Outcome {
    let id = call.arguments[0].text.clone();
    let editor = open(session)?;
    let object = editor.now.require(&id)?;
    if object.kind != Kind::Primitive {
        return Err(Message::error(format!("Not a primitive: {id}")).at(call.place(0)).into());
    }
    let Some(resolved) = editor.now.resolved(object.element) else {
        return Err(format!("{id}: its template does not exist").into());
    };
    crate::levels::ra::validate_element(session, &id, &resolved)
}

fn diff(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let editor = open(session)?;
    let (start, now) = (editor.start.clone(), editor.now.clone());
    print_changes(session, &start, &now)
}

/// Prints the difference of two configurations.
///
/// # Errors
/// It has no form in JSON.
pub fn print_changes(session: &mut Session, old: &Configuration, new: &Configuration) -> Outcome {
    let hidden = session.options.hidden();
    if session.printer.json {
        return session.printer.print_json(&crm_language::diff::changes(old, new, &hidden));
    }
    session.printer.print(&crm_language::diff::configurations(old, new, &hidden));
    Ok(())
}

fn do_commit(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let reason = given.reason();

    let mut force = false;
    let mut replaces = false;
    let mut trial = None;
    let mut words = given.operands.iter();
    while let Some(word) = words.next() {
        match word.text {
            "force" => force = true,
            "replace" => replaces = true,
            "confirmed" => {
                let time = words.next().map(|time| time.text);
                trial = Some(crm_client::revisions::confirmation_time(time)?);
            }
            other => {
                let text = format!(
                    "syntax in commit: unexpected '{other}'; expected force, replace or confirmed"
                );
                return Err(given.error_at(*word, text));
            }
        }
    }
    if given.has("--dry-run") {
        return crate::what_if::preview(session);
    }
    let is_interactive = session.interactive;
    let editor = open(session)?;
    editor.replaces = replaces;
    let earlier_note = editor.note.clone();
    if !reason.is_empty() {
        editor.note.reason = reason;
    }
    // Without a wait, what a batch commits in steps is written at once.
    editor.note.trial = trial.or(editor.note.trial);
    editor.is_previewed = false;

    let outcome = commit(session, force);
    // A prompt writes at once, so the options of a commit that was declined or refused must not remain for the next.
    if is_interactive && let Some(editor) = &mut session.editor {
        editor.note = earlier_note;
        editor.replaces = false;
    }
    outcome?;

    if let Some(editor) = &mut session.editor {
        editor.explicit = editor.pending.clone();
        if session.options.wait && session.access.is_live() {
            editor.end_step(&session.line);
        }
    }
    Ok(())
}

fn is_schema(name: &str) -> bool {
    Schema::named(name).is_some_and(|s| s != Schema::Unchecked && s.to_string() == name)
}

fn schema(session: &mut Session, call: &Call<'_>) -> Outcome {
    let editor = open(session)?;
    let Some(name) = call.get(0) else {
        let name = editor.now.schema_name().to_string();
        if session.printer.json {
            return session.printer.print_json(&serde_json::json!({ "schema": name }));
        }
        session.printer.print(&name);
        return Ok(());
    };
    if !is_schema(name) {
        return Err(Message::error(format!("schema {name} does not exist"))
            .at(call.place(0))
            .help("schemas are named pacemaker-1.0 ... pacemaker-4.0")
            .into());
    }
    editor.now.set_schema(name);
    Ok(())
}

fn upgrade(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.get(0).is_some_and(|w| w != "force") {
        return Err(Message::error("upgrade: expected 'force' or nothing")
            .at(call.place(0))
            .into());
    }
    let editor = open(session)?;
    if Schema::named(editor.now.schema_name()).is_some_and(|s| s >= Schema::CURRENT) {
        session.note("the schema is the newest one already");
        return Ok(());
    }
    let moment = Moment::now();
    let lost = editor.now.upgrade(moment).map_err(|error| Message::error(error.to_string()))?;
    lost.into_iter().for_each(|text| session.warn(text));
    Ok(())
}

fn graph(session: &mut Session, call: &Call<'_>) -> Outcome {
    let kind = call.get(0).unwrap_or("dot");
    if !matches!(kind, "dot" | "svg") {
        return Err(Message::error(format!(
            "graph: output of kind '{kind}' is not supported; expected dot or svg"
        ))
        .at(call.place(0))
        .into());
    }
    let editor = open(session)?;
    let mut text = crm_language::graph::dot(&editor.now);
    if kind == "svg" {
        text = crm_language::graph::svg(&text)?;
    }
    match call.get(1) {
        None => session.printer.print(&text),
        Some(file) => {
            crm_client::files::replace(std::path::Path::new(file), text.as_bytes(), false)
                .map_err(|e| Failure::from(format!("could not open {file}: {e}")))?
        }
    }
    Ok(())
}
