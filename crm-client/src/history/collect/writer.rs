//! Writes the files of a report, without secrets.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use crm_api::proto::Event;
use crm_core::cib::Element;
use crm_core::redact::{Concealer, masked};

use crate::error::{Error, Result};
use crate::history::report::{INPUTS, conceal_event};

/// Writes into one directory.
#[derive(Clone, Debug)]
pub(super) struct Writer {
    place: PathBuf,
    hidden: Vec<String>,
    secrets: Option<Concealer>,
}

impl Writer {
    /// For the report's own directory. `hidden` has the patterns for the names of secrets.
    pub(super) fn new(place: &Path, hidden: Vec<String>, cib: Option<&Element>) -> Writer {
        let secrets =
            Concealer::new(&hidden).map(|it| cib.into_iter().fold(it, Concealer::knowing));
        Writer { place: place.into(), secrets, hidden }
    }

    /// Creates the directory of a node.
    pub(super) fn of_node(&self, node: &str) -> Result<Writer> {
        let place = self.place.join(file_name(node));
        // It has logs and configurations: for its owner only.
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(place.join(INPUTS))
            .map_err(|e| Error::invalid(format!("cannot make {}: {e}", place.display())))?;
        Ok(Writer { place, ..self.clone() })
    }

    pub(super) fn write_events(&self, name: &str, events: Vec<Event>) -> Result<()> {
        let mut lines = String::new();
        for mut event in events {
            self.secrets.iter().for_each(|secrets| conceal_event(secrets, &mut event));
            lines.extend(serde_json::to_string(&event).map(|line| line + "\n"));
        }
        self.write_masked(name, &lines)
    }

    pub(super) fn write_input(&self, name: &str, time_ms: u64, cib: &Element) -> Result<()> {
        let file = format!("{INPUTS}/{}.xml", file_name(name));
        self.write_document(&file, cib)?;
        let time = UNIX_EPOCH + Duration::from_millis(time_ms);
        let file = std::fs::File::options().append(true).open(self.place.join(file));
        // Its age is told by its time; without it the order by number remains.
        let _ = file.and_then(|f| f.set_modified(time));
        Ok(())
    }

    pub(super) fn write_journal(&self, unit: &str, text: &str) -> Result<()> {
        self.write(&format!("{}.log", file_name(unit)), text)
    }

    /// Writes a file without the secrets that stand in its text.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<()> {
        self.write_masked(name, &self.conceal(text))
    }

    fn conceal<'a>(&self, text: &'a str) -> std::borrow::Cow<'a, str> {
        self.secrets.as_ref().map_or(text.into(), |secrets| secrets.conceal(text))
    }

    /// Writes a document with its secrets masked. Masking its text instead could break its syntax.
    pub(super) fn write_document(&self, name: &str, cib: &Element) -> Result<Element> {
        let mut shown = masked(cib, &self.hidden);
        self.conceal_attributes(&mut shown);
        self.write_masked(name, &shown.to_pretty())?;
        Ok(shown)
    }

    /// Masks secrets in other attributes, such as the reason of a failure.
    fn conceal_attributes(&self, element: &mut Element) {
        let assignments = element
            .attrs()
            .filter(|(name, value)| value.contains('=') || ["value", "exit-reason"].contains(name));
        let concealed: Vec<(String, String)> =
            assignments.map(|(name, value)| (name.into(), self.conceal(value).into())).collect();
        concealed.iter().for_each(|(name, value)| element.set_attr(name, value));
        element.children_mut().for_each(|child| self.conceal_attributes(child));
    }

    /// Writes a text that is masked already.
    pub(super) fn write_masked(&self, name: &str, text: &str) -> Result<()> {
        let path = self.place.join(name);
        crate::files::write_private(&path, text.as_bytes())
            .map_err(|e| Error::invalid(format!("cannot write {}: {e}", path.display())))
    }
}

/// A name from the cluster as one component of a path.
fn file_name(name: &str) -> String {
    match name {
        "" | "." | ".." => "_".into(),
        name => name.replace('/', "_"),
    }
}
