//! Commits a translation as `crm apply` commits files: holds and records stay, and a repetition changes nothing.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_api::proto::Version;
use crm_client::access::Note;
use crm_client::{Action, Commit, Terms, revisions};
use crm_core::cib::Element;
use crm_import::Import;
use crm_language::Kind;
use crm_language::configuration::Configuration;
use crm_language::diff::{self, Change};
use crm_language::draft::{self, Declaration, Editing};
use crm_language::message::Message;

use super::Request;
use crate::request::{attempt, with_client};
use crate::session::{Failure, Outcome, Session};
use crate::{daemon, editor};

/// The limit for a commit that others keep getting ahead of.
const WAIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);

/// A cluster property or a default, as an import has set it.
pub struct Setting {
    /// The element of the configuration that has its set.
    pub section: String,
    pub name: String,
    pub value: String,
}

/// What an import changes.
#[derive(Default)]
pub struct Wanted {
    /// New and changed statements.
    pub text: String,
    /// The IDs of the objects that are deleted.
    pub removed: Vec<String>,
    /// These are deleted, unless somebody has given them another value.
    pub unset: Vec<Setting>,
    /// It changes an earlier import, so the difference and its effects are shown.
    pub is_repeated: bool,
}

/// A commit that was made.
pub struct Committed {
    /// The CIB before it.
    pub before: crm_client::Before,
    /// What it has changed of an earlier import.
    pub changes: Vec<Change>,
    version: Option<Version>,
}

impl Committed {
    /// Takes it back, and waits for the cluster.
    pub fn revert(&self, session: &mut Session) -> Outcome {
        // With -w, the failure that has led here would end the steps halfway, with the node in standby.
        let waits = std::mem::take(&mut session.options.wait);
        let outcome = self.undo(session);
        session.options.wait = waits;
        outcome
    }

    fn undo(&self, session: &mut Session) -> Outcome {
        let version = self.version.ok_or("the revision of the import is unknown")?;
        // The first import has disabled fencing. With fencing and no device, the cluster would stop nothing.
        let is_first = crm_client::import::primitives(&self.before) == 0;
        let node = session.access.state(None)?.local_node;
        if is_first {
            // The services are meant to stop, so this bypasses the guard of a standby.
            let standby = Action::SetNodeAttribute {
                node: node.clone(),
                name: "standby".into(),
                value: Some("on".into()),
                transient: true,
            };
            attempt(session, &standby)??;
            daemon::wait_idle(session)?;
        }
        attempt(session, &Action::Undo(Some(version)))??;
        if is_first {
            attempt(session, &Action::Online(vec![node]))??;
        }
        daemon::wait_idle(session)
    }

    /// Reports a failure of the new configuration, and returns to the one before.
    pub fn revert_after(&self, session: &mut Session, failure: Failure) -> Failure {
        if crm_client::sys::interrupted() {
            return failure;
        }
        if let Failure::Message(message) = failure {
            session.printer.say(&message);
        }
        let reverted =
            Message::error("the import is reverted: the cluster has its earlier configuration")
                .help("correct the files, then import them again");
        self.revert(session).err().unwrap_or_else(|| reverted.into())
    }
}

/// Deletes those of the objects that exist and are of a wanted kind.
fn delete(
    editing: &mut Editing<'_>,
    ids: &[String],
    is_wanted: fn(Kind) -> bool,
) -> draft::Result<()> {
    let objects = editing.draft.now.objects();
    let present: BTreeSet<&str> =
        objects.iter().filter(|it| is_wanted(it.kind)).map(|it| it.id).collect();
    let ids: Vec<String> = ids.iter().filter(|id| present.contains(id.as_str())).cloned().collect();
    if !ids.is_empty() {
        editing.draft.now.delete(&ids)?;
    }
    Ok(())
}

fn edit(editing: &mut Editing<'_>, wanted: &Wanted) -> draft::Result<()> {
    // Groups go first, since their members may join others. The rest goes last, or a group that stays would go with its
    // only member before it gets the new one. The difference shows what the deletions entail.
    delete(editing, &wanted.removed, |kind| kind == Kind::Group)?;
    if !wanted.text.trim().is_empty() {
        editing.declare(&Declaration {
            deleted_later: Some(wanted.removed.clone()),
            files: vec![("the imported configuration".into(), wanted.text.clone())],
            prunes: false,
            is_preview: false,
        })?;
    }
    delete(editing, &wanted.removed, |_| true)?;
    for Setting { section, name, value } in &wanted.unset {
        let is_own =
            |pair: &Element| pair.attr("name") == Some(name) && pair.attr("value") == Some(value);
        editing.draft.now.edit(|root| {
            let sets = root.child_mut(section).into_iter().flat_map(Element::children_mut);
            sets.for_each(|set| set.retain(|pair| !is_own(pair)));
        });
    }
    Ok(())
}

/// Commits what `wanted_for` makes of the current CIB and configuration, again if another host was faster. `None` if
/// that changes nothing.
pub fn commit(
    session: &mut Session,
    mut wanted_for: impl FnMut(&mut Session, &Element, &Configuration) -> Result<Wanted, Failure>,
) -> Result<Option<Committed>, Failure> {
    let end = Instant::now() + WAIT;
    loop {
        session.editor = None;
        let editor = editor::open(session)?;
        let (before, start) = (Element::clone(&editor.base), editor.start.clone());
        let wanted = wanted_for(session, &before, &start)?;
        let prepared = prepare(session, &wanted);
        let editor = session.editor.take();
        let (Some(changes), Some(editor)) = (prepared?, editor) else {
            return Ok(None);
        };
        let revision = with_client(session, |client| client.revision(&before))?;
        let version = revisions::version(&revision).map(|it| Version { epoch: it.epoch + 1, ..it });
        // Not the command line, which may have a token.
        let note = Note { command: "crm import --apply".into(), ..Note::default() };
        let terms = Terms { expected: Some(revision), note };
        let commit = Commit { base: &before, start: &start, wanted: &editor.now, replaces: false };
        match with_client(session, |client| client.submit(commit, &terms)) {
            Ok(before) => return Ok(Some(Committed { before, changes, version })),
            Err(error) if Instant::now() >= end || crm_client::sys::interrupted() => {
                let help = "this host is a member; run the same import again";
                return Err(error.to_message().help(help).into());
            }
            Err(_) => {
                session.lost = false;
                sleep(POLL);
            }
        }
    }
}

/// Edits the open configuration, and returns the changes to show. `None` if it stays as it is.
fn prepare(session: &mut Session, wanted: &Wanted) -> Result<Option<Vec<Change>>, Failure> {
    editor::edit(session, |editing| edit(editing, wanted))?;
    let hidden = session.options.hidden();
    let editor = editor::open(session)?;
    if !editor.is_changed() {
        return Ok(None);
    }
    if !wanted.is_repeated {
        return Ok(Some(Vec::new()));
    }

    let changes = diff::changes(&editor.start, &editor.now, &hidden);
    let outlook = editor::outlook(session)?;
    if outlook.disturbs() {
        session.note(format!("effects:\n{}", outlook.text(false).trim_end()));
        if session.attended && !session.ask("This affects running resources. Apply") {
            return Err("nothing was changed".into());
        }
    }
    Ok(Some(changes))
}

/// Merges this host's keepalived.conf into the cluster. Returns the translation that was committed, which is passed to
/// `before_commit` first.
pub fn commit_host(
    session: &mut Session,
    request: &Request,
    is_repeated: bool,
    mut before_commit: impl FnMut(&mut Session, &Import) -> Outcome,
) -> Result<(Import, Option<Committed>), Failure> {
    let mut last = None;
    let committed = commit(session, |session, cib, _| {
        let merged = request.translate(Some(cib.to_pretty()));
        let import = last.insert(merged.map_err(|refusal| super::refuse(session, &refusal))?);
        before_commit(session, import)?;
        let (text, removed) = (import.config.render(), import.config.removed.clone());
        Ok(Wanted { text, removed, is_repeated, ..Wanted::default() })
    })?;
    let import = last.ok_or("nothing was translated")?;
    import.config.left_behind.iter().for_each(|text| session.warn(text));
    Ok((import, committed))
}
