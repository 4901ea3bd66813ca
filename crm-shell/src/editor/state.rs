//! The configuration that is being edited, and what was done to it.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::Path;

use crm_client::access::Note;
use crm_client::files::read_text;
use crm_client::predict::Snapshot;
use crm_core::cib::Element;
use crm_language::configuration::{Configuration, Object};
use crm_language::draft::{Draft, Secret};
use crm_language::{Kind, is_member};

use super::steps::Step;

/// A configuration that is being edited.
pub struct Editor {
    /// The `cib` element that was read.
    pub base: Snapshot,
    /// Its configuration, without and with the changes.
    pub(super) draft: Draft,
    /// A batch has committed it, and it is written when the batch ends well.
    pub pending: Option<Configuration>,
    /// The part of `pending` that a `commit` has asked for. The rest was committed by leaving the level.
    pub explicit: Option<Configuration>,
    /// The commits within `pending` that are written and awaited one by one, oldest first.
    steps: Vec<Step>,
    /// A dry run in a batch has shown the changes, so only a `commit` applies them.
    pub is_previewed: bool,
    /// What others commit meanwhile is replaced instead of kept: `commit replace`.
    pub replaces: bool,
    /// What is kept with the commit; its command is found when it is made.
    pub note: Note,
    /// The lines that changed something, without secrets.
    typed: Vec<String>,
    /// The configuration when the line began that is carried out now.
    begun: Element,
}

impl Deref for Editor {
    type Target = Draft;

    fn deref(&self) -> &Draft {
        &self.draft
    }
}

impl DerefMut for Editor {
    fn deref_mut(&mut self) -> &mut Draft {
        &mut self.draft
    }
}

fn read_secret(referrer: &str, secret: Secret<'_>) -> Result<String, String> {
    let value = match secret {
        Secret::Variable(name) => std::env::var(name)
            .map_err(|_| format!("the environment variable {name} is not set"))?,
        Secret::File(path) => {
            let path = Path::new(referrer).parent().unwrap_or(Path::new("")).join(path);
            read_text(&path.to_string_lossy())?.trim_end_matches(['\r', '\n']).to_string()
        }
    };
    if value.is_empty() { Err(format!("{secret} is empty")) } else { Ok(value) }
}

impl Editor {
    pub(super) fn new(base: Element) -> Editor {
        let start = Configuration::new(&base);
        let mut draft = Draft::new(start);
        draft.read_secret = read_secret;
        Editor {
            begun: draft.start.root().clone(),
            draft,
            base: Snapshot::new(base),
            pending: None,
            explicit: None,
            steps: Vec::new(),
            is_previewed: false,
            replaces: false,
            note: Note::default(),
            typed: Vec::new(),
        }
    }

    /// True if something was changed and not committed.
    pub fn is_changed(&self) -> bool {
        differ(&self.now, self.pending.as_ref().unwrap_or(&self.start))
    }

    /// Whether a batch has committed something that is not written yet.
    pub fn has_unwritten_commits(&self) -> bool {
        !self.steps.is_empty()
            || self.pending.as_ref().is_some_and(|pending| differ(pending, &self.start))
    }

    /// Makes what was committed since the last step a commit of its own, which is awaited. `line` is the current one.
    pub fn end_step(&mut self, line: &str) {
        let previous = self.steps.last().map_or(&self.start, |step| &step.wanted);
        let Some(wanted) = self.pending.clone().filter(|pending| differ(pending, previous)) else {
            return;
        };

        let step = Step { is_awaited: true, ..self.step(wanted, line) };
        self.steps.push(step);
        self.typed.clear();
        self.note = Note::default();
        self.replaces = false;
    }

    /// Removes what was committed, in the order in which it is to be written.
    pub(super) fn take_steps(&mut self, line: &str) -> Vec<Step> {
        let mut steps = std::mem::take(&mut self.steps);
        let is_new =
            |pending: &Configuration| steps.last().is_none_or(|step| differ(pending, &step.wanted));
        let rest = self.pending.take().filter(is_new);

        steps.extend(rest.map(|wanted| self.step(wanted, line)));
        steps
    }

    fn step(&self, wanted: Configuration, line: &str) -> Step {
        let note = Note { command: self.command(line), ..self.note.clone() };
        Step { wanted, note, replaces: self.replaces, is_awaited: false }
    }

    /// The number of objects that were added, changed or deleted.
    pub fn changes(&self) -> usize {
        differences(self.pending.as_ref().unwrap_or(&self.start), &self.now).len()
    }

    /// A line is about to be carried out.
    pub fn begin_line(&mut self) {
        self.begun = self.now.root().clone();
    }

    /// It has been carried out: if it changed something it is kept for the record.
    pub fn end_line(&mut self, line: &str) {
        if self.now.root() != &self.begun {
            self.typed.push(line.to_string());
            self.begin_line();
        }
    }

    /// The command that a commit is made by: the lines that changed something, as they were typed.
    fn command(&self, line: &str) -> String {
        /// Of more than these the number is kept.
        const LINES: usize = 10;
        let mut lines: Vec<&str> = self.typed.iter().map(String::as_str).collect();
        let changes = self.now.root() != &self.begun;
        lines.extend(
            Some(line).filter(|line| !line.is_empty() && (changes || self.typed.is_empty())),
        );
        let more = lines.len().saturating_sub(LINES);
        lines.truncate(LINES);
        match (lines.is_empty(), more) {
            (true, _) => "crm configure".to_string(),
            (false, 0) => format!("crm {}", lines.join("; ")),
            (false, more) => format!("crm {}; and {more} more", lines.join("; ")),
        }
    }
}

fn differ(one: &Configuration, other: &Configuration) -> bool {
    one.root() != other.root() || one.schema_name() != other.schema_name()
}

/// What differs: `+` with the name of what is new, `~` of what has changed, `-` of what is gone. A
/// container has not changed when one of its members has.
fn differences(old: &Configuration, new: &Configuration) -> Vec<String> {
    // A resource and a node may have the same name.
    let by_name = |all: Vec<Object<'_>>| -> BTreeMap<(bool, String), Element> {
        let name = |o: &Object<'_>| o.element.attr("uname").unwrap_or(o.id).to_string();
        all.iter().map(|o| ((o.kind == Kind::Node, name(o)), without_members(o.element))).collect()
    };
    let (old, new) = (by_name(old.objects()), by_name(new.objects()));
    let changed = new.iter().filter_map(|(key, element)| match old.get(key) {
        None => Some(format!("+{}", key.1)),
        Some(was) if was != element => Some(format!("~{}", key.1)),
        Some(_) => None,
    });
    let gone = old.keys().filter(|key| !new.contains_key(key)).map(|key| format!("-{}", key.1));
    changed.chain(gone).collect()
}

/// An element with the names of its members instead of what they are.
fn without_members(element: &Element) -> Element {
    let mut own = element.clone();
    for member in own.children_mut().filter(|c| is_member(c)) {
        *member = Element::new(member.name()).with("id", member.id().unwrap_or_default());
    }
    own
}
