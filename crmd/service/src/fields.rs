//! Splits the fields of a log entry into its text and its structured fields.
//!
//! A field named `crm.NAME` appears only in the journal, as `CRM_NAME`. All others are part of the text.

use std::fmt::{self, Write as _};

use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::Writer;

/// Bytes of a text or field; the rest is cut off.
const MAX_BYTES: usize = 16 << 10;

/// The fields of one entry.
#[derive(Debug, Default)]
pub(crate) struct Fields {
    pub(crate) text: String,
    /// Those that are not empty.
    pub(crate) structured: Vec<(Field, String)>,
}

impl Fields {
    pub(crate) fn of(entry: impl RecordFields) -> Fields {
        let mut fields = Fields::default();
        entry.record(&mut fields);
        fields.text = printable(&fields.text);
        fields
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        match is_structured(field) {
            true => self.record_debug(field, &format_args!("{value}")),
            false => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if is_structured(field) {
            let value = printable(&format!("{value:?}"));
            self.structured.extend((!value.is_empty()).then(|| (field.clone(), value)));
        } else if field.name() == "message" {
            self.text.insert_str(0, &format!("{value:?}"));
        } else {
            // Writing to a string cannot fail.
            let _ = write!(self.text, " {field}={value:?}");
        }
    }
}

fn is_structured(field: &Field) -> bool {
    field.name().starts_with("crm.")
}

/// Bounds a text and escapes its control characters, with which `journalctl` would show it as a binary blob.
fn printable(text: &str) -> String {
    let kept = &text[..text.floor_char_boundary(MAX_BYTES)];
    let mut result = String::with_capacity(kept.len());
    for c in kept.chars() {
        match c.is_control() && !matches!(c, '\n' | '\t') {
            true => result.extend(c.escape_default()),
            false => result.push(c),
        }
    }
    result.extend((kept.len() < text.len()).then_some('…'));
    result
}

/// Formats an entry for a log file or a terminal, without its structured fields.
#[derive(Clone, Copy, Debug)]
pub struct TextOnly;

impl<'w> FormatFields<'w> for TextOnly {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        writer.write_str(&Fields::of(fields).text)
    }
}
