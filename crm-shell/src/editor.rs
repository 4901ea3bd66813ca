//! Editing the configuration in a session: opening, checking, committing.

mod state;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use crm_client::access::AccessError;
use crm_client::problems::{Daemon, failover_advice, manages_nothing};
use crm_client::render::status::duration;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_language::check::{self, About, Finding};
use crm_language::configuration::{Configuration, Consequence, merge};
use crm_language::message::{Message, Place, Severity, Source};
use crm_language::vocabulary::boolean;
use crm_language::{Notes, Reference, SchemaVersion, Statement, Word, World, legacy, parse};

use crate::conflict;
use crate::failure::{Failure, Outcome};
use crate::level::Level;
use crate::session::Session;
use crate::settings::Checks;
use crm_client::predict::{self, now};

pub use state::Editor;

/// The configuration that is being edited; read now if it was not yet.
///
/// # Errors
/// The CIB cannot be read.
pub fn open(session: &mut Session) -> Result<&mut Editor, Failure> {
    if session.editor.is_none() {
        let cib = match session.access.cib() {
            Ok(cib) => cib,
            Err(error) => {
                session.lost = session.access.is_live();
                return Err(error.into());
            }
        };
        if cib.attr("validate-with") == Some("none") {
            let text = "schema 'none' does not exist, so nothing is checked against one";
            let help = "set validate-with of the document to a schema, such as pacemaker-3.9";
            session.printer.say(&Message::error(text).help(help));
        }
        session.editor = Some(Editor::new(cib));
    }
    match &mut session.editor {
        Some(editor) => Ok(editor),
        None => Err("the configuration cannot be opened".into()),
    }
}

/// What the grammar must know of this session.
pub struct SessionWorld<'a> {
    configuration: &'a Configuration,
    providers: BTreeMap<String, String>,
}

impl World for SessionWorld<'_> {
    fn provider(&self, agent_type: &str) -> String {
        self.providers.get(agent_type).cloned().unwrap_or_else(|| "heartbeat".into())
    }

    fn nodes(&self) -> Vec<String> {
        self.configuration.node_names()
    }

    fn schema(&self) -> SchemaVersion {
        self.configuration.schema()
    }
}

/// Reads one statement with what this session knows.
///
/// # Errors
/// The fault in the statement, ready to be said.
pub fn read(
    session: &mut Session,
    words: &[Word],
    source: &Rc<Source>,
) -> Result<Statement, Failure> {
    let mut providers = BTreeMap::new();
    let defines = words.first().is_some_and(|w| {
        matches!(&*w.text.to_lowercase(), "primitive" | "rsc_template" | "resource")
    });
    if let Some(agent) = words.get(2).filter(|_| defines) {
        let kind = agent.text.strip_prefix("ocf:").unwrap_or(&agent.text);
        if !kind.contains(':') && !kind.starts_with('@') {
            let all = session.agents.providers(kind);
            let best = ["heartbeat", "pacemaker"].iter().find(|p| all.iter().any(|a| a == *p));
            let provider = best.map(|b| b.to_string()).or(all.first().cloned());
            providers.extend(provider.map(|p| (kind.to_string(), p)));
        }
    }
    let editor = open(session)?;
    let world = SessionWorld { configuration: &editor.now, providers };
    parse(words, &world, &Notes::default()).map_err(|fault| {
        let place = Place { source: source.clone(), span: fault.span };
        Message::error(fault.message).at(Some(place)).into()
    })
}

/// Adds what a statement defines, and says what its check finds.
///
/// # Errors
/// The statement is wrong, or cannot be added.
pub fn define(session: &mut Session, words: &[Word], source: &Rc<Source>) -> Outcome {
    let statement = read(session, words, source)?;
    let mut statements = crate::notation::converted(session, statement)?.into_iter();
    statements.try_for_each(|statement| add(session, statement, words, source))
}

fn add(
    session: &mut Session,
    mut statement: Statement,
    words: &[Word],
    source: &Rc<Source>,
) -> Outcome {
    let named = statement.id.as_ref().map(|i| i.span.clone());
    if let Some(better) = &statement.deprecated {
        let old = words.first().map_or("ms", |w| &w.text);
        session.warn(format!("'{old}' is the old notation; write \"{better}\""));
    }
    normalize(session, &mut statement);
    crate::advice::follow(session, &mut statement.element);
    convert_pasted_dump(session, &mut statement)?;
    // At the prompt and on the command line a name that nothing has is a slip.
    refuse_missing(session, &statement, source, source.name.is_none())?;
    let editor = open(session)?;
    let place = named.map(|span| Place { source: source.clone(), span });
    let added = editor
        .now
        .add(statement)
        .map_err(|e| Failure::from(Message::error(e.to_string()).at(place)))?;
    editor.remember(&added.id, words, source);
    let missing: Vec<Message> = added
        .missing
        .iter()
        .map(|m| {
            let text = format!("{} refers to missing object {m}; it is left out", added.id);
            Message::error(text)
                .at(editor.definitions.place_of(&added.id, Some(&About::Word(m.clone()))))
        })
        .collect();
    missing.iter().for_each(|m| session.printer.say(m));
    say_consequences(session, &added.consequences);
    unmask(session, &added.id)?;
    check_object(session, &added.id)
}

/// Properties with a `dc-version` were printed by a cluster, not typed. Those that today's schema refuses are converted
/// as `load` does it, and each is named. A batch fails instead, as it does in crmsh, and is told of `load`.
fn convert_pasted_dump(session: &mut Session, statement: &mut Statement) -> Outcome {
    let is_dump = statement.element.children().any(|pair| pair.attr("name") == Some("dc-version"));
    if !session.interactive || !is_dump || open(session)?.now.schema() < SchemaVersion(3, 0) {
        return Ok(());
    }
    let (defaults, changes) = legacy::todays_properties(std::iter::once(statement));
    changes.into_iter().for_each(|change| session.note(change));
    for (kind, name, value) in defaults {
        let pair = Element::new("nvpair").with("name", name).with("value", value);
        let mut set = Statement::new(kind, Element::new(kind.tag()).with_child(pair));
        set.id = kind.default_id().map(Reference::unplaced);
        open(session)?.now.add(set).map_err(|e| e.to_string())?;
    }
    Ok(())
}

/// Refuses a container some of whose members do not exist, where crmsh makes it without them. A batch may
/// do that (unless it is `strict`), but not with what is nearly the name of a resource.
///
/// # Errors
/// Every member that is missing.
pub fn refuse_missing(
    session: &mut Session,
    statement: &Statement,
    source: &Rc<Source>,
    strict: bool,
) -> Outcome {
    if !statement.kind.is_container() {
        return Ok(());
    }
    let missing = open(session)?.now.missing_members(statement);
    if !strict && missing.iter().all(|(_, near)| near.is_none()) {
        return Ok(());
    }
    let owner = statement.id.as_ref().map(|i| i.id.as_str()).unwrap_or_default();
    let mut faults = missing.into_iter().map(|(member, near)| {
        let near = near.map(|n| format!("; did you mean '{n}'?")).unwrap_or_default();
        let text = format!("{owner} refers to missing object {}{near}", member.id);
        Message::error(text).at(Some(Place { source: source.clone(), span: member.span }))
    });
    let Some(first) = faults.next() else { return Ok(()) };
    faults.for_each(|fault| session.printer.say(&fault));
    Err(first.into())
}

/// What was typed or loaded may come from a listing in which secrets are masked: a masked value
/// stands for the one in force.
///
/// # Errors
/// There is none in force that it could stand for.
pub fn unmask(session: &mut Session, id: &str) -> Outcome {
    let hidden = session.options.hidden();
    let Some(editor) = &mut session.editor else { return Ok(()) };
    let Some(name) = editor.now.unmask(id, &editor.start, &hidden) else { return Ok(()) };
    let text = format!("{id}: the value of {name} is masked, and there is none in force for it");
    let place = editor.definitions.place_of(id, Some(&About::Attribute(name.clone())));
    Err(Message::error(text).at(place).help("give the value itself").into())
}

/// A parameter `a-b` of an agent that has `a_b` means that one.
pub fn normalize(session: &mut Session, statement: &mut Statement) {
    let e = &statement.element;
    let has_dash = |e: &Element| {
        let sets = e.children().filter(|c| c.name() == "instance_attributes");
        sets.flat_map(Element::children).any(|p| p.attr("name").is_some_and(|n| n.contains('-')))
    };
    if !has_dash(e) {
        return;
    }
    let (Some(class), Some(kind)) = (e.attr("class"), e.attr("type")) else { return };
    let Some(metadata) = session.agents.metadata(class, e.attr("provider"), kind) else { return };
    for set in statement.element.children_mut().filter(|c| c.name() == "instance_attributes") {
        for pair in set.children_mut() {
            let Some(name) = pair.attr("name").map(str::to_string) else { continue };
            let other = name.replace('-', "_");
            if metadata.parameter(&name).is_none() && metadata.parameter(&other).is_some() {
                pair.set_attr("name", other);
            }
        }
    }
}

/// Checks one object as soon as it is defined; constraints wait for the commit, because what they
/// refer to may come later.
fn check_object(session: &mut Session, id: &str) -> Outcome {
    let later = session.options.value("check_frequency") == "on-verify";
    if session.options.checks == Checks::Never || later {
        return Ok(());
    }
    let Session { editor: Some(editor), agents, .. } = session else { return Ok(()) };
    let mut findings: Vec<Finding> = Vec::new();
    if let Some(object) = editor.now.find(id).filter(|o| !o.kind.is_constraint()) {
        let mut context = check::Context { configuration: &editor.now, agents: agents.as_mut() };
        findings = check::semantic(&mut context, &object);
    }
    if session.access.is_live() {
        findings.iter_mut().for_each(Finding::apply_live_rules);
    }
    say(session, id, &findings);
    Ok(())
}

/// Says findings that have not been said yet; the number of errors among all of them.
fn say(session: &mut Session, id: &str, findings: &[Finding]) -> usize {
    let mut errors = 0;
    for finding in findings {
        errors += usize::from(finding.blocks);
        let Some(editor) = &mut session.editor else { continue };
        if !editor.said.insert(finding.text.clone()) {
            continue;
        }
        let place = editor.definitions.place_of(id, finding.about.as_ref());
        let message = Message {
            severity: finding.severity,
            text: finding.text.clone(),
            place,
            help: finding.help.clone(),
        };
        session.printer.say(&message);
    }
    errors
}

/// What checking a whole configuration found.
#[derive(Clone, Copy, Debug, Default)]
pub struct Verdict {
    /// Errors of shape: the document would be refused.
    pub shape: usize,
    /// Errors that force can override.
    pub other: usize,
}

/// Checks everything; with `all`, objects that were not changed too.
///
/// # Errors
/// The CIB cannot be read.
pub fn verify(session: &mut Session, all: bool) -> Result<Verdict, Failure> {
    let (interactive, is_live) = (session.interactive, session.access.is_live());
    let editor = open(session)?;
    if interactive {
        // What was said when it was typed is far up by now.
        editor.said.clear();
    }
    let mut verdict = Verdict::default();
    let Session { editor: Some(editor), agents, options, .. } = session else {
        return Ok(verdict);
    };
    let checks = options.checks;
    let mut findings: Vec<(String, Vec<Finding>)> = Vec::new();
    if checks != Checks::Never {
        let mut context = check::Context { configuration: &editor.now, agents: agents.as_mut() };
        for object in editor.now.objects() {
            let same = || editor.start.find(object.id).is_some_and(|o| o.element == object.element);
            if all || !same() {
                let mut found = check::semantic(&mut context, &object);
                if is_live {
                    found.iter_mut().for_each(Finding::apply_live_rules);
                }
                findings.push((object.id.to_string(), found));
            }
        }
    }
    let shape = check::schema(&editor.now);
    // The scheduler is not asked about a document that the schema refuses.
    let mut cluster = match shape.as_slice() {
        [] => check::cluster(&editor.now, Moment { epoch: now(), offset: 0 }),
        _ => Vec::new(),
    };
    if options.force {
        // Said all the same, but a forced commit does not fail over it.
        cluster.iter_mut().for_each(|f| f.severity = Severity::Warning);
    }
    if checks != Checks::Never {
        let mut context = check::Context { configuration: &editor.now, agents: agents.as_mut() };
        let found = check::unique(&mut context, &editor.start);
        findings.push((String::new(), found));
    }
    for (id, found) in &findings {
        let errors = say(session, id, found);
        if checks == Checks::Strict {
            verdict.other += errors;
        }
    }
    // A dangling reference is said by both; once is enough.
    let known: Vec<&Option<About>> =
        findings.iter().flat_map(|(_, f)| f).filter(|f| f.is_dangling).map(|f| &f.about).collect();
    let fresh = shape.iter().filter(|f| !(f.is_dangling && known.contains(&&f.about)));
    verdict.shape = shape.len();
    for finding in fresh.chain(&cluster) {
        let object = finding.object.as_deref().unwrap_or_default();
        say(session, object, std::slice::from_ref(finding));
    }
    verdict.other += cluster.iter().filter(|f| f.blocks).count();
    Ok(verdict)
}

/// `commit`: checks, and writes; in a batch it is written when the batch ends without an error.
///
/// # Errors
/// The checks found errors, or it cannot be written. The configuration in force is unchanged then.
pub fn commit(session: &mut Session, force: bool) -> Outcome {
    let editor = open(session)?;
    if !editor.is_changed() {
        if session.interactive {
            session.note("nothing to commit");
        }
        return Ok(());
    }
    let force = force || session.options.force;
    let verdict = verify(session, false)?;
    if verdict.shape > 0 {
        return Err("not committed: the schema does not allow it (see above)".into());
    }
    if verdict.other > 0 && !force {
        let question = "The checks found errors. Commit anyway";
        if !(session.interactive && session.ask(question)) {
            return Err(Message::error("not committed: the checks found errors (see above)")
                .help("correct them, or use 'commit force'")
                .into());
        }
    }
    if verdict.other > 0 && force {
        session.note("commit forced");
    }
    if session.interactive && !agreed(session)? {
        return Ok(());
    }
    let batch = !session.interactive;
    if let Some(editor) = &mut session.editor {
        editor.pending = Some(editor.now.clone());
    }
    if batch { Ok(()) } else { flush(session) }
}

/// Writes what was committed.
///
/// # Errors
/// It cannot be written, or somebody else committed meanwhile.
pub fn flush(session: &mut Session) -> Outcome {
    let Some(editor) = &mut session.editor else { return Ok(()) };
    let Some(pending) = editor.pending.take() else { return Ok(()) };
    let schema = pending.schema_name() != editor.start.schema_name();
    if schema || pending.root() != editor.start.root() {
        let is_changed = |name: &str| pending.property(name) != editor.start.property(name);
        let affects_failover = is_changed("stonith-enabled") || is_changed("no-quorum-policy");
        // If this fails, what was typed is still in `now`: the user may look, and try again.
        write(session, &pending)?;
        if pending.property("stonith-enabled").and_then(boolean) == Some(false) {
            warn_if_unmanaged(session);
        }
        if affects_failover
            && let Some(daemon) = Daemon::ask(session.access.as_mut())
            && let Ok(cib) = session.access.cib()
            && let Some(advice) = failover_advice(&cib, &daemon)
        {
            session.note(advice);
        }
    }
    let Some(editor) = &session.editor else { return Ok(()) };
    let open_changes = editor.now.root() != pending.root();
    let (now, trial) = (editor.now.clone(), editor.note.trial);
    session.editor = None;
    if let Some(trial) = trial {
        say_trial(session, trial);
    }
    if open_changes {
        open(session)?.now = now;
    }
    Ok(())
}

/// Warns after a change that the cluster does not act on, because fencing is disabled on the Corosync engine.
pub fn warn_if_unmanaged(session: &mut Session) {
    if session.access.is_live() && session.access.state(None).is_ok_and(|s| manages_nothing(&s)) {
        session.warn(
            "the change is stored, but no resource is started, stopped or moved: on the Corosync engine resources are \
             not managed until stonith-enabled is true",
        );
    }
}

/// How often a commit is put on top of what others committed meanwhile.
const ATTEMPTS: usize = 5;

/// Commits; if somebody else committed meanwhile, says what, and commits on top of that: at the
/// prompt after a question, and never where both changed the same object.
fn write(session: &mut Session, pending: &Configuration) -> Outcome {
    let Some(editor) = &session.editor else { return Ok(()) };
    let (mut base, start) = (editor.base.clone(), editor.start.clone());
    let replaces = editor.replaces;
    let mut wanted = pending.root().clone();
    let mut note = editor.note.clone();
    note.command = editor.command(&session.line);
    if note.reason.is_empty() {
        note.reason = session.options.reason.clone();
    }
    for _ in 0..ATTEMPTS {
        if pending.schema_name() != start.schema_name() {
            base.set_attr("validate-with", pending.schema_name());
        }
        match session.access.commit_noted(&base, &wanted, &note) {
            Ok(()) => return Ok(()),
            Err(AccessError::Stale(_)) => {}
            Err(e) => {
                session.lost = session.access.is_live();
                return Err(not_known(session, &e).unwrap_or_else(|| e.into()));
            }
        }
        let fresh = session.access.cib()?;
        let theirs = Configuration::new(&fresh);
        let who = conflict::others(session.access.as_mut(), &base);
        let same_schema = theirs.schema_name() == pending.schema_name();
        if same_schema && theirs.root() == pending.root() {
            session.note(
                "the earlier commit of these changes has succeeded, although it was not answered",
            );
            return Ok(());
        }
        let hidden = session.options.hidden();
        let differs = crm_language::diff::configurations(&start, &theirs, &hidden);
        if replaces {
            // The user asked for exactly this; what is lost by it is said.
            if !differs.trim().is_empty() {
                let text = format!("what {who} committed meanwhile is replaced");
                session.warn(format!("{text}:\n{}", differs.trim_end()));
            }
            base = fresh;
            continue;
        }
        wanted = merge(start.root(), theirs.root(), pending.root()).map_err(|both| {
            let objects = both.join(", ");
            let sides = conflict::sides(&start, &theirs, pending, &hidden);
            let text = format!("not committed: {who} changed {objects} meanwhile, too:\n{sides}");
            Message::error(text.trim_end().to_string()).help(
                "nothing is lost: your changes are still here. 'commit replace' puts them in place of the \
                 conflicting ones, 'refresh' discards them and loads the current configuration",
            )
        })?;
        if !differs.trim().is_empty() {
            session.note(format!("{who} committed meanwhile:\n{}", differs.trim_end()));
            if session.interactive && !session.ask("Put your changes on top of that") {
                return Err("not committed; your changes are still here".into());
            }
        }
        base = fresh;
    }
    Err("not committed: other commits keep getting in between; try again".into())
}

/// What to say if it is not known whether a commit took place, and how to go on.
fn not_known(session: &Session, error: &AccessError) -> Option<Failure> {
    if !matches!(error, AccessError::Lost(_) | AccessError::TimedOut(_) | AccessError::Undecided(_))
    {
        return None;
    }
    let whole = "a commit is applied completely or not at all";
    let help = if !session.interactive {
        format!(
            "{whole}: once the daemon answers, check with 'crm configure show', and repeat this command if the \
             change is missing"
        )
    } else if session.levels.contains(&Level::Configure) {
        format!(
            "{whole}; what you typed is still here: once the daemon answers, 'commit' applies it, or reports that \
             it is already applied"
        )
    } else {
        format!(
            "{whole}: once the daemon answers, check with 'configure show', and repeat this command if the change \
             is missing"
        )
    };
    let what = if matches!(error, AccessError::Undecided(_)) { "confirmed" } else { "answered" };
    Some(Message::error(format!("the commit was not {what}: {error}")).help(help).into())
}

/// Before a command that works on the configuration in force: write what a batch committed.
///
/// # Errors
/// See [`flush`].
pub fn settle(session: &mut Session) -> Outcome {
    if session.failed > 0 && !session.options.force {
        return Ok(());
    }
    flush(session)
}

/// Leaving `configure`: changes are committed; at a prompt only after a question, unless the
/// line that made them led through `configure` and back.
///
/// # Errors
/// See [`commit`].
pub fn leave(session: &mut Session, ask: bool) -> Outcome {
    let Some(editor) = &session.editor else { return Ok(()) };
    if !editor.is_changed() {
        return Ok(());
    }
    if session.interactive && ask {
        return match session.decide("There are changes that are not committed. Commit them") {
            Some(true) => commit(session, false),
            Some(false) => {
                session.editor = None;
                Ok(())
            }
            None => Err(Failure::Said),
        };
    }
    let earlier = session.failed;
    let outcome = commit(session, false);
    if earlier > 0 && outcome.is_ok() {
        return Ok(());
    }
    outcome
}

/// The end of a run: everything that was committed is written, unless there were errors.
///
/// # Errors
/// See [`flush`].
pub fn finish(session: &mut Session) -> Outcome {
    let changed = session
        .editor
        .as_ref()
        .and_then(|e| e.pending.as_ref().map(|p| p.root() != e.start.root()))
        .unwrap_or(false);
    if session.failed > 0 && !session.options.force {
        if changed {
            session.note("nothing was committed, because there were errors");
        }
        session.editor = None;
        return Ok(());
    }
    flush(session)
}

/// Says what else a change did.
pub fn say_consequences(session: &mut Session, report: &[Consequence]) {
    for item in report {
        session.note(match item {
            Consequence::Hanging(what) => format!("{what} deleted too, it was left hanging"),
            Consequence::Updated(what) => format!("constraint {what} updated"),
            Consequence::Redirected { constraint, from, to } => {
                format!("constraint {constraint} is about {to} now, it was about {from}")
            }
        });
    }
}

/// Says that a commit is on trial.
pub fn say_trial(session: &mut Session, trial: Duration) {
    let ms = i64::try_from(trial.as_millis()).unwrap_or(i64::MAX);
    session.warn(format!(
        "this commit is rolled back in {} unless you run 'crm configure confirm' on any node",
        duration(ms)
    ));
}

/// Before a commit at the prompt: shows the difference and its consequences, and asks if
/// something that runs would be touched.
///
/// # Errors
/// The configuration cannot be read.
pub fn agreed(session: &mut Session) -> Result<bool, Failure> {
    let warnings = crate::assess::commit::check(session, crate::assess::commit::BUDGET)?;
    let disturbs = announce(session)?;
    warnings.iter().for_each(|warning| session.printer.say(warning));
    Ok(!disturbs || session.ask("This affects running resources. Commit"))
}

/// Shows the difference and its consequences; true if something that runs would be touched.
///
/// # Errors
/// The configuration cannot be read.
pub fn announce(session: &mut Session) -> Result<bool, Failure> {
    let hidden = session.options.hidden();
    let editor = open(session)?;
    let mut out = crm_language::diff::configurations(&editor.start, &editor.now, &hidden);
    let effects = predict::of_change(&editor.base, &editor.now)?;
    if !effects.is_empty() {
        out.push_str("\nThis will cause:\n");
        predict::write(&effects, &mut out);
    }
    session.printer.print(&out);
    Ok(effects.iter().any(|e| e.disturbs))
}

/// Says what went along with something else when everything was erased. It is gone, as it should
/// be, so that this fails nothing.
pub fn say_gone(session: &mut Session, gone: Vec<(String, String)>, place: Option<Place>) {
    for (id, with) in gone {
        let text = format!("object {id} does not exist any more: it was deleted with {with}");
        session.printer.say(&Message::error(text).at(place.clone()));
    }
}
