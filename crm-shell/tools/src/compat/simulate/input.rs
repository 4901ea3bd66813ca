//! Reading and preparing the CIB (O-19 to O-26).

use std::fmt::Display;
use std::fs::File;
use std::io::Read;

use crm_client::access;
use crm_client::sys;
use crm_core::cib::schema::{Schema, validate};
use crm_core::cib::{self, CURRENT_SCHEMA, Element, ParseLimits, upgrade};
use crm_core::model::status;
use crm_core::rules::Moment;
use crm_core::scheduler::model::Release;
use crm_core::scheduler::{Recorded, Recorder};
use encoding_rs_io::DecodeReaderBytesBuilder;

use super::options::Source;
use crate::exit::Exit;

/// Why there is no input: the line for standard error and the exit code.
pub type Refusal = (String, Exit);

/// What was read.
pub struct Snapshot {
    /// The document.
    pub cib: Element,
    /// Its histories, if they were taken out of it.
    pub recorded: Option<Recorded>,
}

/// From this size on, in bytes, a file is worth preparing the heap for.
const LARGE: u64 = 2 << 20;
/// What a run allocates for each byte of a large file, at the most and rounded up.
const GROWTH: u64 = 4;

/// Reads the document and makes it fit for the scheduler. Unless the `whole` document is needed
/// later, histories, the bulk of a large one, become records at once. `release` says whose rules count,
/// if not the document's own.
///
/// # Errors
/// What is wrong with the source or the document.
pub fn read(source: &Source, whole: bool, release: Option<Release>) -> Result<Snapshot, Refusal> {
    let mut snapshot = match source {
        Source::Live => {
            let cib = access::open().cib();
            let cib = cib.map_err(|error| (error.to_string(), Exit::DISCONNECTED))?;
            Snapshot { cib, recorded: None }
        }
        Source::File(path) => {
            let file = File::open(path).map_err(|error| unreadable(path, &error))?;
            let size = file.metadata().map_or(0, |m| m.len());
            if size >= LARGE {
                sys::expect_allocations(size.saturating_mul(GROWTH));
            }
            document(path, file, whole, release)?
        }
        Source::Pipe => document("standard input", std::io::stdin().lock(), whole, release)?,
    };
    status::add_section(&mut snapshot.cib);
    Ok(snapshot)
}

fn unreadable(name: &str, error: &dyn Display) -> Refusal {
    (format!("{name}: {error}"), Exit::SOFTWARE)
}

fn document(
    name: &str,
    source: impl Read,
    whole: bool,
    release: Option<Release>,
) -> Result<Snapshot, Refusal> {
    // The parser checks UTF-8 itself.
    let source = DecodeReaderBytesBuilder::new().utf8_passthru(true).build(source);
    let limits = ParseLimits::default();
    let (cib, recorded) = if whole {
        (cib::read(source, limits, &mut ()), None)
    } else {
        let mut recorder = Recorder::default();
        let cib = cib::read(source, limits, &mut recorder);
        (cib, Some(recorder.finish()))
    };
    let cib = cib.map_err(|error| unreadable(name, &error))?;
    if cib.name() != "cib" {
        let text = format!("{name}: the document is a <{}>, not a <cib>", cib.name());
        return Err((text, Exit::NO_INPUT));
    }
    let refused = |error: &dyn Display| (format!("{name}: {error}"), Exit::CONFIG);
    if release.unwrap_or_else(|| Release::of(&cib)) == Release::V3 {
        named_exactly(&cib).map_err(|error| refused(&error))?;
    }
    let cib = upgrade(&cib).map_err(|error| refused(&error))?;
    // I-19
    let violations = validate(&cib).map_err(|schema| refused(&unknown(&schema)))?;
    if !violations.is_empty() {
        let lines: Vec<String> = violations.iter().map(|v| format!("{name}: {v}")).collect();
        return Err((lines.join("\n"), Exit::CONFIG));
    }
    Ok(Snapshot { cib, recorded })
}

/// Pacemaker 3 reads no document that does not name its schema, as the schema is written (N-5).
fn named_exactly(cib: &Element) -> Result<(), String> {
    let Some(name) = cib.attr("validate-with") else {
        return Err("the document has no validate-with attribute".to_string());
    };
    let schema = Schema::named(name).filter(|s| s.to_string() == name && *s != Schema::Next);
    schema.map(|_| ()).ok_or_else(|| unknown(name))
}

fn unknown(schema: &str) -> String {
    format!("there is no schema '{schema}'; use validate-with=\"{CURRENT_SCHEMA}\"")
}

/// The scheduler's "now", and the line that says so (O-25, O-26).
pub struct Clock {
    /// The time.
    pub now: Moment,
    /// The information line; none if the wall clock is used.
    pub line: Option<String>,
}

/// Picks the clock: what the user set, what the document says, what the wall says.
///
/// # Errors
/// The time that the user set cannot be read.
pub fn clock(cib: &Element, set: Option<&str>, wall: i64) -> Result<Clock, Refusal> {
    let wall = Moment::local(wall);
    if let Some(text) = set {
        let now = Moment::parse(text, wall)
            .ok_or_else(|| (format!("'{text}' is not an ISO 8601 time"), Exit::USAGE))?;
        let line = Some(format!("Setting effective cluster time: {text}"));
        return Ok(Clock { now, line });
    }
    match cib.attr("execution-date").and_then(|t| t.parse::<i64>().ok()) {
        Some(epoch) => {
            let date = date_text(epoch);
            let line = Some(format!("Using the original execution date of: {date}"));
            Ok(Clock { now: Moment::local(epoch), line })
        }
        None => Ok(Clock { now: wall, line: None }),
    }
}

fn date_text(epoch: i64) -> String {
    jiff::Timestamp::from_second(epoch)
        .map_or_else(|_| epoch.to_string(), |time| time.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

#[cfg(test)]
mod tests {
    use super::{Release, clock, document};
    use crm_core::cib::parse;

    #[test]
    fn the_documents_own_clock_yields_to_the_users() {
        let cib = parse("<cib execution-date='1623419665'/>").unwrap();
        let own = clock(&cib, None, 0).unwrap();
        let line = "Using the original execution date of: 2021-06-11 13:54:25Z";
        assert_eq!((own.now.epoch, own.line.as_deref()), (1_623_419_665, Some(line)));
        let set = clock(&cib, Some("2020-01-01 00:00:00Z"), 0).unwrap();
        assert_eq!(set.now.epoch, 1_577_836_800);
    }

    #[test]
    fn another_document_is_refused() {
        for whole in [true, false] {
            assert!(document("x", &b"<pacemaker-result/>"[..], whole, None).is_err());
            assert!(document("x", &b"<cib"[..], whole, None).is_err());
            assert!(document("x", &b"<cib/>"[..], whole, None).is_ok());
            let new = Some(Release::V3);
            assert!(document("x", &b"<cib/>"[..], whole, new).is_err(), "no schema");
            let odd = &b"<cib validate-with='Pacemaker-4.0'/>"[..];
            assert!(document("x", odd, whole, new).is_err(), "another spelling");
        }
    }
}
