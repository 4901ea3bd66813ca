//! Drafts. The browser keeps a draft as a list of edits on top of a revision, and the server replays it.

use crm_client::access::Note;
use crm_client::predict::Outlook;
use crm_client::{Changeset, Edit, Terms, revisions};
use crm_language::configuration::Configuration;
use crm_language::{diff, is_bare, message, quote_word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::objects::{self, Change, ConfigObject};
use super::{Call, Written, equivalent, forecast, writes, written};
use crate::connection::Connection;
use crate::error::{Code, Error, Message, Result};
use crate::http::limits;

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Configuration")]
pub struct Objects {
    revision: String,
    objects: Vec<ConfigObject>,
}

/// Replaces the objects named in `replace` with those defined by `text`, or by one statement given as unquoted `words`.
/// Without a definition it deletes them. Objects that `replace` does not name are added; sets of properties or defaults
/// and nodes that exist are merged. An object that is replaced by `words` keeps its comments.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EditRequest {
    #[serde(default)]
    replace: Vec<String>,
    text: Option<String>,
    words: Option<Vec<String>>,
    /// The same as an edit without `replace`.
    merge: Option<bool>,
    /// The one object in `replace` gets this name, as by `crm configure rename`.
    rename: Option<String>,
}

/// Edits on top of a revision. The fields of a commit are ignored.
#[derive(Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DraftRequest {
    #[serde(flatten)]
    commit: CommitRequest,
    /// Skips the scheduler's forecast.
    #[serde(default)]
    check_only: bool,
}

#[derive(Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct CommitRequest {
    revision: String,
    edits: Vec<EditRequest>,
    /// That of a preview. The commit is refused if the nodes, the quorum or the predicted outcome have changed since.
    forecast: Option<String>,
    #[serde(default)]
    reason: String,
    /// A time such as "5m". The commit is rolled back unless it is confirmed within it.
    confirm_within: Option<String>,
    #[serde(default)]
    force: bool,
    /// Answer when the cluster has carried the commit out, and fail if a service is down because of it.
    #[serde(default)]
    wait: bool,
}

#[derive(Default, Serialize, JsonSchema)]
pub struct DraftPreview {
    forecast: Option<String>,
    revision: String,
    /// False if a commit would be refused.
    valid: bool,
    messages: Vec<Message>,
    /// Null if an edit cannot be applied.
    objects: Option<Vec<ConfigObject>>,
    changes: Vec<Change>,
    command: String,
    outlook: Option<Outlook>,
    denied: Option<String>,
}

pub fn show(call: &Call) -> Result<Objects> {
    let mut connection = call.connect();
    let (cib, revision) = connection.cib()?;
    let objects = objects::describe_all(&Configuration::new(&cib), connection.settings.hidden);
    Ok(Objects { revision, objects })
}

/// Words as one line of the crm language.
fn statement(words: &[String]) -> String {
    let quoted = |word: &String| match word.split_once('=') {
        Some((name, value)) if is_bare(name) => format!("{name}={}", quote_word(value)),
        _ => quote_word(word),
    };
    words.iter().map(quoted).collect::<Vec<_>>().join(" ")
}

fn parse(edit: &EditRequest) -> std::result::Result<Edit, &'static str> {
    let (ids, words) = (edit.replace.clone(), edit.words.as_deref().unwrap_or_default());
    if let Some(new) = &edit.rename {
        let has_more = edit.text.is_some() || edit.words.is_some() || edit.merge.is_some();
        return match &ids[..] {
            [old] if !has_more => Ok(Edit::Rename { old: old.clone(), new: new.into() }),
            _ => Err("a rename needs one object in replace, and no other field"),
        };
    }
    if edit.text.is_some() && !words.is_empty() {
        return Err("an edit has either text or words");
    }
    if words.iter().any(|word| word.contains(['\n', '\r'])) {
        return Err("a word cannot contain a line break");
    }
    let text = edit.text.clone().unwrap_or_else(|| statement(words));
    match (edit.merge == Some(true), ids.is_empty()) {
        (false, _) if !words.is_empty() => Ok(Edit::Fields { ids, text }),
        (false, _) => Ok(Edit::Replace { ids, text }),
        (true, true) => Ok(Edit::Merge(text)),
        (true, false) => Err("an edit cannot both merge and replace"),
    }
}

/// The current revision, and the request's edits on top of it. The inner error is that of an invalid edit.
fn replay(
    connection: &mut Connection,
    request: &CommitRequest,
) -> Result<(String, Result<Changeset>)> {
    let edits = &request.edits;
    if edits.len() > limits::EDITS {
        return Err(Error::invalid(format!(
            "a draft has at most {} edits; commit it in parts",
            limits::EDITS
        )));
    }
    let cib = connection.with(|client| client.cib_for_change())?;
    let revision = connection.with(|client| client.revision(&cib))?;
    let edits: Vec<Edit> = match edits.iter().map(parse).collect() {
        Ok(edits) => edits,
        Err(text) => {
            return Ok((
                revision,
                Err(Error::from(message::Message::error(text)).code(Code::InvalidEdit)),
            ));
        }
    };
    let outcome =
        connection.with(|client| match client.changeset(cib, &request.revision, &edits) {
            Err(error @ crm_client::Error::Rejected(..)) => Ok(Err(error)),
            other => other.map(Ok),
        })?;
    let rejected = |error| Error { messages: connection.messages.clone(), ..Error::from(error) };
    Ok((revision, outcome.map_err(rejected)))
}

pub fn preview(call: &Call, request: DraftRequest) -> Result<DraftPreview> {
    let mut connection = call.connect();
    let (revision, mut changeset) = match replay(&mut connection, &request.commit)? {
        (revision, Ok(changeset)) => (revision, changeset),
        (revision, Err(error)) => {
            return Ok(DraftPreview {
                revision,
                messages: error.messages,
                ..DraftPreview::default()
            });
        }
    };
    let verdict = connection.with(|client| Ok(client.verify(&mut changeset)))?;
    let Changeset { cib, draft } = &changeset;
    let (changes, outlook, denied) = if verdict.shape == 0 && !request.check_only {
        let preview = connection.with(|client| client.preview_changeset(&changeset))?;
        let denied = objects::denial(&call.identity.user, cib, &preview.written);
        (preview.changes, Some(preview.outlook), denied)
    } else {
        (diff::changes(&draft.start, &draft.now, &connection.settings.hidden), None, None)
    };
    let forecast = outlook.as_ref().map(|outlook| forecast::of(cib, outlook));
    let changes = objects::changes(changes);
    let edits = request.commit.edits.iter();
    let renames: Vec<(&str, &str)> = edits
        .filter_map(|it| it.replace.first().map(String::as_str).zip(it.rename.as_deref()))
        .collect();
    let command = equivalent::commands(draft, &renames, &changes, &connection.settings.hidden);
    Ok(DraftPreview {
        forecast,
        revision,
        valid: verdict.shape + verdict.other == 0,
        messages: connection.messages,
        objects: Some(objects::describe_all(&draft.now, connection.settings.hidden)),
        command,
        changes,
        outlook,
        denied,
    })
}

pub fn commit(call: &Call, request: CommitRequest) -> Result<Written> {
    let within = request.confirm_within.as_deref();
    let trial = within.map(|time| revisions::confirmation_time(Some(time))).transpose()?;
    let mut connection = call.connect();
    let (revision, changeset) = replay(&mut connection, &request)?;
    let mut changeset = changeset?;
    forecast::check(request.forecast.as_deref(), || {
        let preview = connection.with(|client| client.preview_changeset(&changeset))?;
        Ok(forecast::of(&changeset.cib, &preview.outlook))
    })?;
    let (command, reason) = ("crm web: configure".into(), request.reason);
    let note = Note { command, reason, trial, ..Note::default() };
    let terms = Terms { expected: Some(revision), note };
    connection.settings.force = request.force;
    connection.settings.wait = request.wait;
    if changeset.is_changed() {
        writes::check(&mut connection, &mut changeset)?;
        let before = connection.with(|client| client.submit(changeset.as_commit(), &terms))?;
        connection.with(|client| client.await_change(&before))?;
    }
    Ok(written(connection))
}
