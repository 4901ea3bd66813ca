//! `apply`: makes the configuration match files, such as those in version control.

mod export;

use std::time::Duration;

use crm_client::failure::{Failure, Outcome};
use crm_client::files::read_text;
use crm_client::predict::Outlook;
use crm_client::{Commit, Guards, WAIT, Watch, Watched, revisions};
use crm_language::diff::{self, Change};
use crm_language::draft::{Declaration, Declared};
use crm_language::message::Message;
use serde_json::json;

use crate::assess::commit as failover;
use crate::command::Call;
use crate::editor::{self, open};
use crate::usage::Given;

use crate::request::{terms, with_client};
use crate::session::Session;

/// The exit status if a dry run has found that the cluster differs from the files.
const DRIFT: u8 = 3;

/// The text of `help apply`.
pub const HELP: &str = "Shows the difference and its effects, and commits. Standby, maintenance, manual stops, moves and bans stay, \
    and so does what agents have recorded. A renamed resource keeps running, and a removed one stops in its order.\n\
    --dry-run: change nothing; exit with 3 if there is a difference. --prune: delete what the files lack.\n\
    --no-disruption: refuse to stop, restart or move anything. --wait: fail unless the services come up.\n\
    --rollback-on-failure: also revert the commit then; the default time is 2m.\n\
    --export: print the configuration as such a file. A value ${env:NAME} or ${file:PATH} is read from there.";

/// How long the search for new single points of failure may take.
const FAILOVER_BUDGET: Duration = Duration::from_secs(10);

struct Request {
    files: Vec<String>,
    reason: String,
    is_dry_run: bool,
    prunes: bool,
    forbids_disruption: bool,
    waits: bool,
    rollback: Option<Duration>,
}

fn request(given: &Given<'_>) -> Result<Request, Failure> {
    const ROLLBACK: &str = "--rollback-on-failure";
    let rollback_time = given.last(ROLLBACK, |time| {
        revisions::confirmation_time(Some(time))
            .map_err(|_| format!("'{time}' is not a time such as 90s or 5m"))
    })?;

    Ok(Request {
        files: given.words().into_iter().map(String::from).collect(),
        reason: given.reason(),
        is_dry_run: given.has("--dry-run"),
        prunes: given.has("--prune"),
        forbids_disruption: given.has("--no-disruption"),
        waits: given.has("--wait"),
        rollback: given.has(ROLLBACK).then(|| rollback_time.unwrap_or(WAIT)),
    })
}

/// The command.
pub fn apply(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    let given = Given::read(call)?;
    let was_json = session.printer.json;
    session.printer.json |= given.has("--json");

    let outcome = match (given.has("--export"), call.arguments.len()) {
        (true, 1) => export::print(session),
        (false, _) if !given.operands.is_empty() => {
            request(&given).and_then(|request| run(session, &request))
        }
        _ => Err(call.usage()),
    };
    (session.editor, session.printer.json) = (None, was_json);
    outcome
}

fn run(session: &mut Session, request: &Request) -> Outcome {
    let read = |name: &String| Ok::<_, Failure>((name.clone(), read_text(name)?));
    let files = request.files.iter().map(read).collect::<Result<_, _>>()?;
    let declaration = Declaration {
        deleted_later: None,
        files,
        prunes: request.prunes,
        is_preview: request.is_dry_run,
    };
    let Declared { holds, overruled, secrets, objects } =
        editor::edit(session, |editing| editing.declare(&declaration))?;
    for (hold, command) in &overruled {
        let text = format!("{hold} stays in force, although the files have another value");
        session.printer.say(&Message::warning(text).help(format!("'{command}' ends this hold")));
    }
    let watch = match request.rollback {
        Some(time) => Watch::RollBack(time),
        None if request.waits || session.options.wait => Watch::Wait,
        None => Watch::No,
    };
    let guards = &Guards { no_disruption: request.forbids_disruption, watch, subjects: objects };
    let (holds, declares_secrets) =
        (Holds { all: holds, contradict_files: !overruled.is_empty() }, !secrets.is_empty());
    let hidden: Vec<String> = session.options.hidden().into_iter().chain(secrets).collect();
    let editor = open(session)?;
    let changes = match editor.is_changed() {
        true => diff::changes(&editor.start, &editor.now, &hidden),
        false => Vec::new(),
    };
    if changes.is_empty() {
        // A difference does not show IDs. They matter only where they declare a secret.
        if !declares_secrets {
            editor.now = editor.start.clone();
        }
        if !request.is_dry_run {
            execute(session, request, (&[], &Outlook::default()), guards)?;
        }
        return show(session, &changes, &Outlook::default(), &holds);
    }
    let verdict = editor::verify(session, false)?;
    if let Some(refusal) = verdict.refusal(session.options.force) {
        return Err(refusal
            .help("correct the files; -F overrides the errors that the schema allows")
            .into());
    }
    let outlook = editor::outlook(session)?;
    let warnings = failover::check(session, FAILOVER_BUDGET)?;
    let is_json = session.printer.json;
    if !is_json || request.is_dry_run {
        show(session, &changes, &outlook, &holds)?;
    }
    warnings.iter().for_each(|warning| session.printer.say(warning));
    if let Some(refusal) = guards.refusal(&outlook) {
        return Err(refusal.into());
    }
    if request.is_dry_run {
        session.exit_status = DRIFT;
        return Ok(());
    }
    if outlook.disturbs()
        && session.attended
        && !session.ask("This affects running resources. Apply")
    {
        return Err("nothing was changed".into());
    }
    execute(session, request, (&changes, &outlook), guards)?;
    match is_json {
        true => show(session, &changes, &outlook, &holds),
        false => {
            let plural = if changes.len() == 1 { "" } else { "s" };
            session.printer.print(&format!("\nApplied: {} object{plural} changed.", changes.len()));
            Ok(())
        }
    }
}

/// The holds that stay in force.
struct Holds {
    all: Vec<String>,
    contradict_files: bool,
}

fn show(session: &mut Session, changes: &[Change], outlook: &Outlook, holds: &Holds) -> Outcome {
    let Holds { all: holds, contradict_files } = holds;
    if session.printer.json {
        let Outlook { effects, notes, .. } = outlook;
        let changed = !changes.is_empty();
        let value = json!({ "changed": changed, "changes": changes, "effects": effects, "notes": notes, "holds": holds });
        return session.printer.print_json(&value);
    }
    let mut text: String = changes.iter().map(Change::lines).collect();
    match changes.is_empty() {
        true if *contradict_files => {
            text.push_str("No changes: only holds differ from the files.\n")
        }
        true => text.push_str("No changes: the configuration matches the files.\n"),
        false => text.push_str(&format!("\nEffects:\n{}", outlook.text(false))),
    }
    if !holds.is_empty() {
        text.push_str(&format!("\nHolds that stay in force:\n  {}\n", holds.join("\n  ")));
    }
    session.printer.print(&text);
    Ok(())
}

fn execute(
    session: &mut Session,
    request: &Request,
    preview: (&[Change], &Outlook),
    guards: &Guards,
) -> Outcome {
    let mut terms = terms(session);
    if !request.reason.is_empty() {
        terms.note.reason.clone_from(&request.reason);
    }
    let Some(editor) = session.editor.take() else { return Ok(()) };
    let commit =
        Commit { base: &editor.base, start: &editor.start, wanted: &editor.now, replaces: false };
    match with_client(session, |client| client.execute(commit, preview, guards, terms))? {
        Watched::InForce => Ok(()),
        Watched::RolledBack => Err(Failure::Said),
    }
}
