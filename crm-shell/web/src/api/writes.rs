//! Writes that say what the configuration is to be, and change nothing when they are repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_client::access::Note;
use crm_client::predict::Effect;
use crm_client::{Changeset, Guards, Preview, Terms, Watch, Watched, revisions};
use crm_language::draft::Declaration;
use crm_language::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::objects::{self, Change};
use super::{Call, Written, written};
use crate::connection::Connection;
use crate::error::{Code, Error, Message, Result, Severity};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Check and predict the change, but do not make it.
    dry_run: bool,
    /// Answer when the cluster has carried the change out, and fail unless its services are up.
    wait: bool,
    /// Refuse a change that would stop, restart or move a resource.
    no_disruption: bool,
    /// Commit although the checks find errors, and delete what is in use.
    pub force: bool,
    /// Refuse the change unless the configuration is at this revision.
    revision: Option<String>,
    /// For the revision history.
    reason: String,
}

/// What a write has done, or in a dry run would do.
#[derive(Serialize, JsonSchema)]
pub struct Applied {
    /// False if the configuration was as requested already. No revision is made then.
    changed: bool,
    changes: Vec<Change>,
    /// How the cluster is predicted to react.
    effects: Vec<Effect>,
    /// The holds that stay in force although the request lacks them, such as standby or a manual stop.
    holds: Vec<String>,
    #[serde(flatten)]
    written: Written,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplyRequest {
    /// Statements or a CIB, as in a file for `crm apply`. It cannot refer to files or variables of the server.
    text: String,
    /// Delete the objects and properties that the text lacks.
    #[serde(default)]
    prune: bool,
    /// A time such as "2m", at most 10 minutes. The commit is reverted unless its services are up within it.
    rollback_on_failure: Option<String>,
}

/// The longest time for which a request may occupy a worker while it waits for a rollback.
const ROLLBACK: Duration = Duration::from_secs(600);

/// A write in progress.
pub struct Write<'a> {
    call: &'a Call,
    pub options: Options,
    pub connection: Connection,
    pub changeset: Changeset,
    pub revision: String,
    pub holds: Vec<String>,
    /// The objects that the request describes.
    pub subjects: BTreeSet<String>,
    watch: Watch,
}

/// Refuses a changeset in which the checks find errors.
pub fn check(connection: &mut Connection, changeset: &mut Changeset) -> Result<()> {
    let known = connection.messages.len();
    let verdict = connection.with(|client| Ok(client.verify(changeset)))?;
    if verdict.refusal(connection.settings.force).is_none() {
        if verdict.other > 0 {
            connection.messages.push(Message::from(&message::Message::info("commit forced")));
        }
        return Ok(());
    }
    let found = &connection.messages[known..];
    let first = found.iter().find(|it| it.severity == Severity::Error).or(found.first());
    let first = first.map(|it| format!(": {}", it.message)).unwrap_or_default();
    let text = match verdict.shape {
        0 => format!("not committed: the checks found errors, which 'force' overrides{first}"),
        _ => format!("not committed: the schema does not allow it{first}"),
    };
    Err(with_messages(connection, Error::invalid(text).code(Code::ChecksFailed)))
}

fn with_messages(connection: &mut Connection, error: Error) -> Error {
    Error { messages: std::mem::take(&mut connection.messages), ..error }
}

impl<'a> Write<'a> {
    pub fn begin(call: &'a Call, options: Options) -> Result<Write<'a>> {
        let mut connection = call.connect();
        connection.settings.force = options.force;
        let cib = connection.with(|client| client.cib_for_change())?;
        let revision = connection.with(|client| client.revision(&cib))?;
        if let Some(expected) = options.revision.clone().filter(|it| *it != revision) {
            return Err(crm_client::Error::Outdated { expected, current: revision }.into());
        }
        let watch = if options.wait { Watch::Wait } else { Watch::No };
        Ok(Write {
            call,
            options,
            connection,
            changeset: Changeset::new(cib),
            revision,
            holds: Vec::new(),
            subjects: BTreeSet::new(),
            watch,
        })
    }

    /// Checks, predicts and commits the changeset. `what` is for the revision history.
    pub fn finish(self, what: &str) -> Result<Applied> {
        let Write {
            call,
            options,
            mut connection,
            mut changeset,
            revision,
            holds,
            subjects,
            watch,
        } = self;
        let guards = Guards { no_disruption: options.no_disruption, watch, subjects };
        let (changed, mut changes, mut outlook) =
            (changeset.is_changed(), Vec::new(), Default::default());
        if changed {
            check(&mut connection, &mut changeset)?;
            let written;
            Preview { written, changes, outlook } =
                connection.with(|client| client.preview_changeset(&changeset))?;
            if let Some(refusal) = guards.refusal(&outlook) {
                return Err(Error::from(refusal).code(Code::Disruptive));
            }
            if options.dry_run
                && let Some(why) = objects::denial(&call.identity.user, &changeset.cib, &written)
            {
                return Err(Error::forbidden(why));
            }
        }
        if !options.dry_run {
            let note = Note {
                command: format!("crm web: {what}"),
                reason: options.reason,
                ..Note::default()
            };
            let terms = Terms { expected: options.revision, note };
            if connection.with(|client| {
                client.execute(changeset.as_commit(), (&changes, &outlook), &guards, terms)
            })? == Watched::RolledBack
            {
                let error = Error::invalid(
                    "the commit was rolled back, because its services did not come up",
                );
                return Err(with_messages(&mut connection, error.code(Code::RolledBack)));
            }
        }
        let (changes, effects) = (objects::changes(changes), outlook.effects);
        let written = match changed && !options.dry_run {
            true => written(connection),
            false => Written { revision: Some(revision), messages: connection.messages },
        };
        Ok(Applied { changed, changes, effects, holds, written })
    }
}

pub fn apply(call: &Call, options: Options, request: ApplyRequest) -> Result<Applied> {
    let mut write = Write::begin(call, options)?;
    if let Some(text) = &request.rollback_on_failure {
        let time = revisions::confirmation_time(Some(text)).ok().filter(|time| *time <= ROLLBACK);
        let wrong = || {
            Error::invalid(format!("rollback_on_failure: {text:?} is not a time from 1s to 10m"))
        };
        write.watch = Watch::RollBack(time.ok_or_else(wrong)?);
    }
    let declaration = Declaration {
        deleted_later: None,
        files: vec![("the text".into(), request.text)],
        prunes: request.prune,
        is_preview: false,
    };
    let declared =
        write.connection.with(|client| client.declare(&mut write.changeset, &declaration))?;
    (write.holds, write.subjects) = (declared.holds, declared.objects);
    write.finish("apply")
}
