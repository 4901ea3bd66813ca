//! Objects as text, out of the shell and back: `load`, `save`, `edit`, `filter`.

use std::io::Write as _;
use std::process::{Command as Process, Stdio};

use crm_client::failure::{Failure, Outcome};
use crm_client::files::read_text;
use crm_client::resources::places::Places;
use crm_core::cib::{Child, Element};
use crm_core::edit::empty_configuration;
use crm_core::model::ownership;
use crm_language::configuration::{Configuration, Object};
use crm_language::draft::Method;
use crm_language::message::Message;
use crm_language::{Kind, Reference, Statement, Style, is_reference, written, xml_lines};

use crate::command::Call;
use crate::editor::{self, open};
use crate::session::Session;
use crate::usage::Given;

/// `load [xml] {replace|update|push} <file>`
pub fn load(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let mut words = given.words();
    let xml = words.first() == Some(&"xml");
    if xml {
        words.remove(0);
    }
    let compat = given.has("--compat");
    let [method, file] = words[..] else {
        let text = format!("load takes a method and a file: {}", call.command.usage);
        return Err(Message::error(text).at(call.place(0)).into());
    };
    let method = match method {
        "update" => Method::Update,
        "replace" => Method::Replace,
        "push" => Method::Push,
        other => {
            let text = format!("load: Unknown method '{other}'; expected replace, update or push");
            return Err(Message::error(text).at(call.place(0)).into());
        }
    };
    let text = read_text(file)?;
    editor::edit(session, |editing| editing.load_file(file, text, xml, compat, method))
}

/// Loads the text of a configuration, instead of what is there or beside it.
///
/// # Errors
/// What is wrong with the text; nothing has changed then.
pub fn load_text(session: &mut Session, name: &str, text: String, replace: bool) -> Outcome {
    let method = if replace { Method::Replace } else { Method::Update };
    editor::edit(session, |editing| editing.load_text(name, text, method))
}

/// Adds the objects that a text defines, and merges its sets of properties.
///
/// # Errors
/// What is wrong with the text, or that an object exists; nothing has changed then.
pub fn add_text(session: &mut Session, name: &str, text: String) -> Outcome {
    editor::edit(session, |editing| editing.add_text(name, text))
}

/// A statement for a group with other members.
pub fn regroup(group: &Element, members: &[String]) -> Statement {
    let mut statement = Statement::of_element(
        Kind::Group,
        group,
        Reference::unplaced(group.id().unwrap_or_default()),
    );
    statement.embedded.clear();
    statement.members = members.iter().map(|m| Reference::unplaced(m)).collect();
    statement
}

/// `save [xml] [<id> ...] <file>`
pub fn save(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut words = call.texts();
    let Some(file) = words.pop() else {
        let text = format!("save takes at least 1 argument: {}", call.command.usage);
        return Err(Message::error(text).at(call.place(0)).into());
    };
    let xml = words.first().is_some_and(|w| w == "xml");
    if xml {
        words.remove(0);
    }
    let is_live = session.access.is_live();
    let editor = open(session)?;
    let mut saved = editor.now.clone();
    if is_live && words.is_empty() {
        // They describe the data as it is now, and would be wrong when the file is loaded.
        saved.edit(|root| ownership::remove(root, &[ownership::Kind::Record]));
    }
    let selection = saved.select(&words, &editor.start)?.in_loading_order(&saved);
    let style = Style { ids: true, ..saved.style() };
    let text = if xml {
        cib_xml(&editor.base, &saved, &selection.objects, &style)
    } else {
        let texts: Vec<String> = selection.objects.iter().map(|o| saved.show(o, &style)).collect();
        texts.join("\n") + "\n"
    };
    if file == "-" {
        session.printer.print(&text);
        return Ok(());
    }
    crm_client::files::replace(std::path::Path::new(&file), text.as_bytes(), true)
        .map_err(|e| Failure::from(format!("could not open {file}: {e}")))
}

/// Text of some objects and their names, for `edit` and `filter`.
fn text_of(
    session: &mut Session,
    ids: &[String],
    xml: bool,
    one_line: bool,
) -> Result<(String, Vec<String>), Failure> {
    let editor = open(session)?;
    let selection = editor.now.select(ids, &editor.start)?;
    let mut names: Vec<String> = selection.objects.iter().map(|o| o.id.to_string()).collect();
    let style = Style { ids: true, ..editor.now.style() };
    if xml {
        // The text has a member within its outermost container.
        let is_shown = |object: &Object<'_>| {
            let is_container =
                matches!(object.element.name(), "group" | "clone" | "master" | "bundle");
            is_container
                && selection.objects.iter().any(|chosen| {
                    chosen.kind.is_resource() && object.element.find_id(chosen.id).is_some()
                })
        };
        for container in editor.now.objects().into_iter().filter(is_shown) {
            if !names.iter().any(|name| name == container.id) {
                names.push(container.id.into());
            }
        }

        let plain = editor.now.style();
        return Ok((cib_xml(&editor.base, &editor.now, &selection.objects, &plain), names));
    }
    let texts: Vec<String> = selection
        .objects
        .iter()
        .map(|o| {
            let text = editor.now.show(o, &style);
            if one_line { text.replace(" \\\n\t", " ").replace(" \\\n", " ") } else { text }
        })
        .collect();
    Ok((texts.join("\n") + "\n", names))
}

fn put_back(session: &mut Session, text: String, names: &[String], xml: bool) -> Outcome {
    let before = open(session)?.now.clone();
    editor::edit(session, |editing| editing.replace_unless_emptied(names, text, xml))?;
    confirm_deletions(session, before)
}

/// Returns to the configuration `before` an edit if the user declines its deletions.
fn confirm_deletions(session: &mut Session, before: Configuration) -> Outcome {
    // At the prompt, the commit shows its effects and asks.
    if session.interactive || !session.access.is_live() || agrees_to_deletions(session, &before)? {
        return Ok(());
    }
    open(session)?.now = before;
    Err("nothing was changed".into())
}

/// Warns if an edit has deleted running resources, as a text that was cut short does, and asks on a terminal.
fn agrees_to_deletions(session: &mut Session, before: &Configuration) -> Result<bool, Failure> {
    let editor = open(session)?;
    let renames = editor.now.renames().between(before.root(), editor.now.root());
    let places = Places::of(&editor.base);

    let primitives = before.objects().into_iter().filter(|object| object.kind == Kind::Primitive);
    let is_deleted = |id: &&str| editor.now.find_resource(renames.new_id(id)).is_none();
    let deleted = primitives.map(|object| object.id).filter(is_deleted);
    let running: Vec<&str> = deleted.filter(|id| places.is_running(id)).collect();
    if running.is_empty() {
        return Ok(true);
    }

    session
        .warn(format!("the new text deletes resources that are running: {}", running.join(", ")));
    Ok(!session.attended || session.ask("Continue anyway"))
}

/// `filter <program> [xml] [<id> ...]`
pub fn filter(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut words = call.texts();
    let program = words.remove(0);
    let xml = words.first().is_some_and(|w| w == "xml");
    if xml {
        words.remove(0);
    }
    let (text, names) = text_of(session, &words, xml, true)?;
    let out = pipe(&program, &text)?;
    if out == text { Ok(()) } else { put_back(session, out, &names, xml) }
}

/// Lets the user edit a file.
///
/// # Errors
/// The editor cannot be started or fails.
pub fn in_editor(session: &Session, file: &std::path::Path) -> Outcome {
    let editor = session.options.value("editor");
    let status = Process::new("/bin/sh")
        .args(["-c", &format!("{editor} \"$1\""), "edit"])
        .arg(file)
        .status()
        .map_err(|e| Failure::from(format!("edit: {e}")))?;
    if !status.success() {
        let text = format!("edit: '{editor}' failed ({status}); nothing was changed");
        return Err(Message::error(text).help("the variable EDITOR names another editor").into());
    }
    Ok(())
}

/// Keeps what was edited and not taken over, and says where.
pub fn set_aside(session: &mut Session, file: tempfile::NamedTempFile) -> Failure {
    match file.keep() {
        Ok((_, path)) => session.note(format!("what you edited is kept in {}", path.display())),
        Err(e) => session.warn(format!("what you edited could not be kept: {}", e.error)),
    }
    Failure::Said
}

/// `edit [xml] [<id> ...]`
pub fn edit(session: &mut Session, call: &Call<'_>) -> Outcome {
    if !session.attended {
        return Err(Message::error("edit: there is no terminal to edit on")
            .at(call.place(0))
            .help("use 'filter', 'set' or 'load update' in scripts")
            .into());
    }
    let mut words = call.texts();
    let xml = words.first().is_some_and(|w| w == "xml");
    if xml {
        words.remove(0);
    }
    let (mut text, names) = text_of(session, &words, xml, false)?;
    let wrong = |e: std::io::Error| Failure::from(format!("edit: {e}"));
    let file = tempfile::Builder::new()
        .prefix("crm-")
        .suffix(if xml { ".xml" } else { ".crm" })
        .tempfile()
        .map_err(wrong)?;
    loop {
        std::fs::write(file.path(), &text).map_err(wrong)?;
        in_editor(session, file.path())?;
        let edited = read_text(&file.path().to_string_lossy())?;
        let edited: String =
            edited.lines().filter(|l| !l.starts_with("#! ")).map(|l| format!("{l}\n")).collect();
        if edited == text {
            return Ok(());
        }
        let before = open(session)?.now.clone();
        let heard = session.printer.captured.replace(String::new());
        let colour = std::mem::replace(&mut session.printer.colour, false);
        let outcome = editor::edit(session, |editing| {
            editing.replace_unless_emptied(&names, edited.clone(), xml)?;
            Ok(editing.check_changes(&before))
        });
        let failed = session.failed;
        if let Err(failure) = outcome.as_ref()
            && let Failure::Message(message) = failure
        {
            session.printer.say(message);
        }
        session.failed = failed;
        let said = session.printer.captured.take().unwrap_or_default();
        session.printer.captured = heard;
        session.printer.colour = colour;
        session.printer.print(&said);

        // Every fault as a comment above the text; they are taken out when it is read.
        let faults: String = said.lines().map(|l| format!("#! {l}\n")).collect();
        text = if xml { edited } else { format!("{faults}{edited}") };

        // An invalid value may stay, because a commit can be forced.
        if matches!(outcome, Ok(true)) && session.decide("Edit again") == Some(true) {
            open(session)?.now = before;
            continue;
        }

        // The user must see the warning before its question, so this is not captured.
        let outcome = outcome.and_then(|_| {
            confirm_deletions(session, before).inspect_err(|_| session.note("nothing was changed"))
        });
        if outcome.is_ok() {
            session.edited = (!session.interactive).then_some(file);
            return Ok(());
        }
        match session.decide("Edit again") {
            Some(true) => {}
            Some(false) => return Err(Failure::Said),
            None => return Err(set_aside(session, file)),
        }
    }
}

/// Objects as a `cib` document without status.
pub fn cib_xml(
    base: &Element,
    now: &Configuration,
    objects: &[Object<'_>],
    style: &Style,
) -> String {
    let mut cib = base.clone();
    cib.retain(|c| c.name() == "configuration");
    if cib.attr("validate-with").is_some() {
        cib.set_attr("validate-with", now.schema_name());
    }
    let mut configuration = now.root().clone();
    let chosen: Vec<&str> = objects.iter().map(|o| o.id).collect();
    let whole = objects.len() == now.objects().len();
    if !whole {
        configuration
            .retain(|s| s.name() != "fencing-topology" || chosen.contains(&"fencing_topology"));
        for section in configuration.children_mut().filter(|s| s.name() != "fencing-topology") {
            section.retain(|e| {
                let mut inside = e.descendants().filter(|d| !is_reference(d.name()));
                inside.any(|d| d.id().is_some_and(|id| chosen.contains(&id)))
            });
        }
        let required = empty_configuration();
        configuration.retain(|s| required.child(s.name()).is_some() || !s.nodes().is_empty());
    }
    if let Some(resources) = configuration.child_mut("resources") {
        // As crmsh prints them: templates before what is made of them.
        let is_template = |c: &Child| matches!(c, Child::Element(e) if e.name() == "template");
        resources.nodes_mut().sort_by_key(|c| !is_template(c));
    }
    crm_language::secrets::mask(&mut configuration, &style.hidden);
    cib.retain(|_| false);
    cib.push(configuration);
    let mut out = String::from("<?xml version=\"1.0\" ?>\n");
    if cib.descendants().any(written::has_syntax) && style.ids {
        out.extend([written::LITERAL_DOCUMENT, "\n"]);
    }
    xml_lines(&cib, 0, &mut out);
    out
}

/// Runs a program of the user's choice with text on its input; the text it prints.
pub fn pipe(program: &str, input: &str) -> Result<String, Failure> {
    let wrong = |e: std::io::Error| Failure::from(format!("filter '{program}': {e}"));
    let mut child = Process::new("/bin/sh")
        .args(["-c", program])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(wrong)?;
    let mut stdin = child.stdin.take();
    let text = input.to_string();
    let writer = std::thread::spawn(move || {
        if let Some(pipe) = &mut stdin {
            // A filter that does not read its input is not wrong.
            let _ = pipe.write_all(text.as_bytes());
        }
    });
    let out = child.wait_with_output().map_err(wrong)?;
    let _ = writer.join();
    if !out.status.success() {
        return Err(format!("filter '{program}' failed ({})", out.status).into());
    }
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}
