//! Objects as text, out of the shell and back: `load`, `save`, `edit`, `filter`.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::{Command as Process, Stdio};
use std::rc::Rc;

use crm_client::files::read_text;
use crm_core::cib::{self, Child, Element, needs_upgrade, upgrade};
use crm_language::configuration::{Configuration, Object, references};
use crm_language::legacy;
use crm_language::message::{Message, Place, Source};
use crm_language::{
    Content, Kind, Reference, SchemaVersion, Statement, Style, Word, World as _, is_member,
    is_reference, lines, xml_lines,
};

use crate::command::Call;
use crate::editor::{self, open, say_consequences, say_gone};
use crate::failure::{Failure, Outcome};
use crate::notation;
use crate::session::Session;

/// How loaded objects meet those that are there.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    /// Objects of the same name are replaced, sets are merged.
    Update,
    /// Everything else goes.
    Replace,
    /// As update, and objects that are not in the file go.
    Push,
}

/// A statement and the words it was made of.
struct Loaded {
    statement: Statement,
    words: Vec<Word>,
    source: Rc<Source>,
}

impl Loaded {
    /// Where it begins.
    fn place(&self) -> Option<Place> {
        let word = self.words.first()?;
        Some(Place { source: self.source.clone(), span: word.span.clone() })
    }
}

/// `load [xml] {replace|update|push} <file>`
pub fn load(session: &mut Session, call: &Call<'_>) -> Outcome {
    let mut words = call.texts();
    let xml = words.first().is_some_and(|w| w == "xml");
    if xml {
        words.remove(0);
    }
    let compat = words.iter().any(|w| w == "--compat");
    words.retain(|w| w != "--compat");
    let [method, file] = words.as_slice() else {
        let text = format!("load takes a method and a file: {}", call.command.usage);
        return Err(Message::error(text).at(call.place(0)).into());
    };
    let method = match method.as_str() {
        "update" => Method::Update,
        "replace" => Method::Replace,
        "push" => Method::Push,
        other => {
            let text = format!("load: Unknown method '{other}'; expected replace, update or push");
            return Err(Message::error(text).at(call.place(0)).into());
        }
    };
    let text = read_text(file)?;
    let mut loaded =
        if xml || text.trim_start().starts_with("<?xml") || text.trim_start().starts_with("<cib") {
            from_xml(session, &text, file)?
        } else {
            from_text(session, Source { name: Some(file.clone()), text })?
        };
    replace_old_properties(session, &mut loaded)?;
    if compat {
        let statements = loaded.iter_mut().map(|l| &mut l.statement);
        let changes = legacy::translate(statements);
        loaded.retain(|l| !l.statement.kind.is_set() || l.statement.element.children().count() > 0);
        changes.into_iter().for_each(|c| session.note(c));
    }
    enter(session, method, loaded)
}

/// Dumps of old clusters have properties that today's schema refuses. They are brought to what they are
/// today, and each is named.
fn replace_old_properties(session: &mut Session, loaded: &mut Vec<Loaded>) -> Outcome {
    if open(session)?.now.schema() < SchemaVersion(3, 0) {
        return Ok(());
    }
    let old = loaded.iter_mut().map(|l| &mut l.statement);
    let (defaults, changes) = legacy::todays_properties(old);
    changes.into_iter().for_each(|change| session.note(change));
    loaded.retain(|l| {
        l.statement.kind != Kind::Property || l.statement.element.children().count() > 0
    });
    for (kind, name, value) in defaults {
        let says = |l: &&mut Loaded| l.statement.kind == kind;
        let set = match loaded.iter_mut().find(says) {
            Some(set) => set,
            None => {
                let source = Rc::new(Source::default());
                let mut statement = Statement::new(kind, Element::new(kind.tag()));
                statement.id = kind.default_id().map(Reference::unplaced);
                loaded.push(Loaded { statement, words: Vec::new(), source });
                let Some(new) = loaded.last_mut() else { continue };
                new
            }
        };
        let pairs = &mut set.statement.element;
        if !pairs.children().any(|p| p.attr("name") == Some(&name)) {
            pairs.push(Element::new("nvpair").with("name", name).with("value", value));
        }
    }
    Ok(())
}

/// Loads the text of a configuration, instead of what is there or beside it.
///
/// # Errors
/// What is wrong with the text; nothing has changed then.
pub fn load_text(session: &mut Session, name: &str, text: String, replace: bool) -> Outcome {
    let loaded = from_text(session, Source { name: Some(name.into()), text })?;
    enter(session, if replace { Method::Replace } else { Method::Update }, loaded)
}

/// Loads objects from XML beside what is there.
///
/// # Errors
/// What is wrong with the document; nothing has changed then.
pub fn load_xml(session: &mut Session, name: &str, text: &str) -> Outcome {
    let loaded = from_xml(session, text, name)?;
    let editor = open(session)?;
    let before = editor.now.clone();
    let outcome = apply(session, loaded, false);
    if outcome.is_err()
        && let Some(editor) = &mut session.editor
    {
        editor.now = before;
    }
    outcome
}

fn enter(session: &mut Session, method: Method, mut loaded: Vec<Loaded>) -> Outcome {
    let mut names: BTreeSet<String> = BTreeSet::new();
    for item in &loaded {
        let kind = item.statement.kind;
        let once = !kind.is_set() && kind != Kind::Monitor;
        let id = id_of(&item.statement);
        if kind == Kind::Node {
            // A remote node has the name of the resource that connects to it.
            continue;
        }
        if !names.insert(id.clone()) && once {
            let message = Message::error(format!("the file defines {id} twice"));
            return Err(message.at(item.place()).into());
        }
    }
    let editor = open(session)?;
    let before = editor.now.clone();
    let existing: Vec<String> = ids(&editor.now);
    if method == Method::Replace {
        let mut gone = editor.now.erase();
        gone.retain(|(id, _)| !names.contains(id));
        say_gone(session, gone, None);
        // Pairs that were there keep their place among those that are new.
        loaded.iter_mut().for_each(|l| keep_order(&before, &mut l.statement));
    }
    let locations = loaded.iter().filter(|l| l.statement.kind == Kind::Location);
    let locations: Vec<String> = locations.map(|l| id_of(&l.statement)).collect();
    let outcome = apply(session, loaded, method != Method::Replace).and_then(|()| {
        if method != Method::Push {
            return notation::drop_stale_parts(session, &locations);
        }
        let gone: Vec<String> = existing.into_iter().filter(|e| !names.contains(e)).collect();
        let goes: BTreeSet<&str> = gone.iter().map(String::as_str).collect();
        let now = &mut open(session)?.now;
        for constraint in now.objects().iter().filter(|o| o.kind.is_constraint()) {
            let lost = references(constraint.element).into_iter().find(|r| goes.contains(r));
            if let Some(lost) = lost.filter(|_| names.contains(constraint.id)) {
                let id = constraint.id;
                return Err(format!("{id} references {lost}, which the file does not have").into());
            }
        }
        let report = now.delete(&gone)?;
        say_consequences(session, &report);
        Ok(())
    });
    if outcome.is_err()
        && let Some(editor) = &mut session.editor
    {
        editor.now = before;
    }
    outcome
}

/// Adds what a text defines to the configuration that is edited; ids that are there already are a
/// fault, sets of properties are merged.
///
/// # Errors
/// What is wrong with the text, or that something is there already; nothing has changed then.
pub fn add_text(session: &mut Session, name: &str, text: String) -> Outcome {
    let loaded = from_text(session, Source { name: Some(name.into()), text })?;
    let editor = open(session)?;
    let before = editor.now.clone();
    let clash = loaded.iter().find(|l| {
        let kind = l.statement.kind;
        !kind.is_set() && kind != Kind::Node && editor.now.find(&id_of(&l.statement)).is_some()
    });
    if let Some(clash) = clash {
        let text = format!("{} is there already", id_of(&clash.statement));
        return Err(Message::error(text).help("choose another id, or delete it first").into());
    }
    let outcome = apply(session, loaded, true);
    if outcome.is_err()
        && let Some(editor) = &mut session.editor
    {
        editor.now = before;
    }
    outcome
}

fn keep_order(before: &Configuration, statement: &mut Statement) {
    let Some(old) = before.find(&id_of(statement)).filter(|o| o.kind == statement.kind) else {
        return;
    };
    if !statement.kind.is_set() {
        return;
    }
    let names: Vec<Option<&str>> = old.element.children().map(|p| p.attr("name")).collect();
    let rank = |c: &Child| match c {
        Child::Element(e) if e.name() == "nvpair" => {
            names.iter().position(|n| *n == e.attr("name")).unwrap_or(usize::MAX)
        }
        _ => 0,
    };
    statement.element.nodes_mut().sort_by_key(rank);
}

fn ids(configuration: &Configuration) -> Vec<String> {
    let style = |k: Kind| k != Kind::Node;
    configuration.objects().iter().filter(|o| style(o.kind)).map(|o| o.id.to_string()).collect()
}

fn id_of(statement: &Statement) -> String {
    match statement.kind {
        Kind::Fencing => "fencing_topology".into(),
        _ => statement.id.as_ref().map(|i| i.id.clone()).unwrap_or_default(),
    }
}

/// Reads every statement of a text; all faults are said.
fn from_text(session: &mut Session, source: Source) -> Result<Vec<Loaded>, Failure> {
    let source = Rc::new(source);
    let mut out: Vec<Loaded> = Vec::new();
    let mut comments = Vec::new();
    let mut failed = false;
    for line in lines(&source.text) {
        match line.content {
            Content::Blank => {}
            Content::Comment(c) => comments.push(c),
            Content::OpenQuote(at) => {
                failed = true;
                let place = Place { source: source.clone(), span: at..at + 1 };
                let text = "syntax: the quote that is opened here is never closed";
                session.printer.say(&Message::error(text).at(Some(place)));
            }
            Content::Words(words) => match editor::read(session, &words, &source) {
                Ok(mut statement) => {
                    statement.comments = std::mem::take(&mut comments);
                    editor::normalize(session, &mut statement);
                    for statement in notation::converted(session, statement)? {
                        out.push(Loaded {
                            statement,
                            words: words.clone(),
                            source: source.clone(),
                        });
                    }
                }
                Err(failure) => {
                    failed = true;
                    if let Failure::Message(message) = failure {
                        session.printer.say(&message);
                    }
                }
            },
        }
    }
    if failed { Err(Failure::Said) } else { Ok(out) }
}

/// The objects of a document. An old one is upgraded first, if the one that they go into is not as old.
fn from_xml(session: &mut Session, text: &str, file: &str) -> Result<Vec<Loaded>, Failure> {
    let root = cib::parse(text).map_err(|e| {
        Failure::from(format!(
            "{file}:{}:{}: the XML cannot be parsed: {}",
            e.line, e.column, e.message
        ))
    })?;
    let mut wrapped = match root.name() {
        "configuration" => Element::new("cib").with_child(root),
        "cib" => root,
        other => {
            let text = format!("{file}: expected a <cib> or <configuration>, found <{other}>");
            return Err(Failure::from(text));
        }
    };
    let modern = open(session)?.now.schema() >= SchemaVersion(3, 0);
    if modern && needs_upgrade(&wrapped) {
        let schema = wrapped.attr("validate-with").unwrap_or_default().to_string();
        wrapped = upgrade(&wrapped).map_err(|e| Failure::from(format!("{file}: {e}")))?;
        session.note(format!("{file} has the schema {schema}; it is upgraded to the current one"));
    }
    let configuration = Configuration::new(&wrapped);
    let source = Rc::new(Source { name: Some(file.to_string()), text: String::new() });
    let top = configuration.objects();
    let mut out = Vec::new();
    for o in top.iter().filter(|o| o.parent.is_none()) {
        let statement = Statement::of_element(o.kind, o.element, Reference::unplaced(o.id));
        for statement in notation::converted(session, statement)? {
            out.push(Loaded { statement, words: Vec::new(), source: source.clone() });
        }
    }
    Ok(out)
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

/// Adds or replaces, simple objects first.
fn apply(session: &mut Session, mut loaded: Vec<Loaded>, merge: bool) -> Outcome {
    // Topology and tickets come after what they name, whatever the order of the text.
    loaded.sort_by_key(|l| l.statement.kind.rank());
    for item in loaded {
        let place = item.place();
        let Loaded { statement, words, source } = item;
        editor::refuse_missing(session, &statement, &source, true)?;
        let editor = open(session)?;
        let id = id_of(&statement);
        let exists = match statement.kind {
            Kind::Node => editor.now.find_node(&id).is_some(),
            Kind::Monitor => false,
            _ => editor.now.find(&id).is_some_and(|o| o.kind != Kind::Node),
        };
        let added =
            if exists { editor.now.replace(statement, merge) } else { editor.now.add(statement) };
        let added = added.map_err(|e| Message::error(e.to_string()).at(place))?;
        editor.remember(&added.id, &words, &source);
        editor::unmask(session, &added.id)?;
        say_consequences(session, &added.consequences);
    }
    Ok(())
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
    let editor = open(session)?;
    let selection = editor.now.select(&words, &editor.start)?;
    let style = Style { ids: true, ..editor.now.style() };
    let text = if xml {
        cib_xml(&editor.base, &editor.now, &selection.objects, &style)
    } else {
        let texts: Vec<String> =
            selection.objects.iter().map(|o| editor.now.show(o, &style)).collect();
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
    let names = selection.objects.iter().map(|o| o.id.to_string()).collect();
    let style = Style { ids: true, ..editor.now.style() };
    if xml {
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

/// Replaces the objects `names` with those that an edited text defines.
///
/// # Errors
/// The text is invalid; nothing has changed then.
pub fn put_back(session: &mut Session, text: String, names: &[String], xml: bool) -> Outcome {
    let loaded = if xml {
        from_xml(session, &text, "edited text")?
    } else {
        from_text(session, Source { name: Some("edited text".into()), text })?
    };
    let mut kept: BTreeSet<String> = loaded.iter().map(|l| id_of(&l.statement)).collect();
    let edited: BTreeSet<&String> = names.iter().collect();
    // XML has members inside of what they are in.
    let embedded = loaded.iter().flat_map(|l| &l.statement.embedded).flat_map(Element::descendants);
    kept.extend(embedded.filter(|e| is_member(e)).filter_map(Element::id).map(str::to_string));
    let editor = open(session)?;
    let before = editor.now.clone();
    for loaded in &loaded {
        let id = id_of(&loaded.statement);
        let foreign = !edited.contains(&id) && !loaded.statement.kind.is_set();
        if foreign && loaded.statement.kind != Kind::Node && editor.now.find(&id).is_some() {
            return Err(format!("{id} already exists, and is not part of what you edit").into());
        }
    }
    let is_node = |n: &String| editor.now.find(n).is_some_and(|o| o.kind == Kind::Node);
    let gone: Vec<String> =
        names.iter().filter(|n| !kept.contains(n.as_str()) && !is_node(n)).cloned().collect();
    let outcome = apply(session, loaded, false).and_then(|()| {
        let editor = open(session)?;
        let still: Vec<String> =
            gone.into_iter().filter(|g| editor.now.find(g).is_some()).collect();
        let report = editor.now.delete(&still)?;
        say_consequences(session, &report);
        Ok(())
    });
    if outcome.is_err()
        && let Some(editor) = &mut session.editor
    {
        editor.now = before;
    }
    outcome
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
        return Err(format!("edit: '{editor}' failed ({status}); nothing was changed").into());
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
        let heard = session.printer.captured.replace(String::new());
        let colour = std::mem::replace(&mut session.printer.colour, false);
        let outcome = put_back(session, edited.clone(), &names, xml);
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
        match outcome {
            Ok(()) => return Ok(()),
            Err(_) => {
                match session.decide("Edit again") {
                    Some(true) => {}
                    Some(false) => return Err(Failure::Said),
                    None => return Err(set_aside(session, file)),
                }
                // Every fault as a comment above the text; they are taken out when it is read.
                let faults: String = said.lines().map(|l| format!("#! {l}\n")).collect();
                text = if xml { edited } else { format!("{faults}{edited}") };
            }
        }
    }
}

/// The sections that every document has.
const ALWAYS: &[&str] = &["crm_config", "nodes", "resources", "constraints"];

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
        configuration.retain(|s| ALWAYS.contains(&s.name()) || !s.nodes().is_empty());
    }
    if let Some(resources) = configuration.child_mut("resources") {
        // As crmsh prints them: templates before what is made of them.
        let is_template = |c: &Child| matches!(c, Child::Element(e) if e.name() == "template");
        resources.nodes_mut().sort_by_key(|c| !is_template(c));
    }
    mask(&mut configuration, style);
    cib.retain(|_| false);
    cib.push(configuration);
    let mut out = String::from("<?xml version=\"1.0\" ?>\n");
    xml_lines(&cib, 0, &mut out);
    out
}

fn mask(e: &mut Element, style: &Style) {
    let hides = e
        .attr("name")
        .is_some_and(|n| style.hidden.iter().any(|p| crm_language::matches_glob(p, n)));
    if e.name() == "nvpair" && hides && e.attr("value").is_some() {
        e.set_attr("value", crm_language::MASK);
    }
    e.children_mut().for_each(|c| mask(c, style));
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
