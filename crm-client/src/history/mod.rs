//! The past: events and transition inputs, from the daemon or from reports.

pub mod collect;
mod members;
mod merge;
mod period;
mod read;
pub mod report;
mod transitions;
pub mod units;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crm_api::proto::Event;
use crm_core::cib::{Element, parse};
use regex::Regex;

pub use merge::{Entry, Merged, Missing, Recorded, merge};
pub use period::instant;
use read::Read;
pub use transitions::Transition;

use crate::access::{Access, AccessError};
use crate::error::{Error, Reason, Result};

/// The daemon returns at most this many events, the newest ones.
pub const MAX_ANSWER: usize = 100_000;

/// Where the past is read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The daemon of this node.
    Live,
    /// A directory with reports, which `crm report` made.
    Reports(PathBuf),
}

/// A kept transition input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// `pe-input-12`.
    pub name: String,
    /// 12.
    pub number: u64,
    /// When it was written, in milliseconds of the epoch.
    pub time_ms: u64,
    /// The node that has it.
    pub node: String,
    /// Its size.
    pub bytes: u64,
    /// Where it is; none: the daemon has it.
    file: Option<PathBuf>,
}

/// The past, and which part of it is looked at.
#[derive(Debug)]
pub struct History {
    /// Where it comes from.
    pub source: Source,
    /// Not before and not after, in milliseconds of the epoch.
    pub from_ms: Option<u64>,
    /// See `from_ms`.
    pub to_ms: Option<u64>,
    /// Events whose line fits one of these are not shown.
    pub exclude: Vec<Regex>,
    /// What values look like that are not shown (`password=...`).
    pub secrets: Option<crm_core::redact::Concealer>,
    /// Show what transitions do, line by line.
    pub detail: bool,
    /// Only these nodes; empty: all.
    pub nodes: BTreeSet<String>,
    /// Archives are unpacked here; it goes with the value.
    unpacked: Option<tempfile::TempDir>,
    read: Option<Read>,
}

impl Default for History {
    fn default() -> History {
        History {
            source: Source::Live,
            from_ms: None,
            to_ms: None,
            exclude: Vec::new(),
            secrets: None,
            detail: false,
            nodes: BTreeSet::new(),
            unpacked: None,
            read: None,
        }
    }
}

impl History {
    /// Reads from somewhere else from now on: `live`, a directory or an archive.
    ///
    /// # Errors
    /// It is not there or has no events; the source stays what it was.
    pub fn set_source(&mut self, place: &str) -> Result<()> {
        let (source, unpacked) = match place {
            "live" => (Source::Live, None),
            path => {
                let path = Path::new(path);
                let unpacked = if path.is_file() { Some(report::unpack(path)?) } else { None };
                let directory = unpacked.as_ref().map_or(path, |t| t.path()).to_path_buf();
                if report::node_directories(&directory).is_empty() {
                    return Err(Error::invalid(format!(
                        "{}: there is no report in it (a directory with events.jsonl, as 'crm \
                         report' makes it)",
                        path.display()
                    )));
                }
                (Source::Reports(directory), unpacked)
            }
        };
        self.source = source;
        self.unpacked = unpacked;
        self.read = None;
        Ok(())
    }

    /// Forgets what was read, so that it is read anew.
    pub fn refresh(&mut self) {
        self.read = None;
    }

    fn read(&mut self, access: &mut dyn Access) -> Result<&Read> {
        let period = (self.from_ms, self.to_ms);
        let read = match self.read.take().filter(|read| read.period.is_none_or(|p| p == period)) {
            Some(read) => read,
            None => match &self.source {
                Source::Live => read::live(access, period)?,
                Source::Reports(directory) => read::reports(directory),
            },
        };
        Ok(self.read.insert(read))
    }

    /// Whether the daemon may have older events in the period than those that were read.
    pub fn is_truncated(&self) -> bool {
        self.read.as_ref().is_some_and(|read| read.merged.is_truncated)
    }

    fn in_period(&self, time_ms: u64) -> bool {
        self.from_ms.is_none_or(|f| time_ms >= f) && self.to_ms.is_none_or(|t| time_ms <= t)
    }

    /// The events of all nodes that are looked at, oldest first.
    ///
    /// # Errors
    /// The daemon cannot be asked.
    pub fn events(&mut self, access: &mut dyn Access) -> Result<Vec<Event>> {
        let all = self.read(access)?.merged.entries.iter().map(|entry| entry.event.clone());
        Ok(Vec::from_iter(all).into_iter().filter_map(|event| self.seen(event)).collect())
    }

    /// The events of all nodes, with secrets masked. The period and the filters do not apply, because a cause may lie
    /// outside of them.
    ///
    /// # Errors
    /// The daemon cannot be asked.
    pub fn merged(&mut self, access: &mut dyn Access) -> Result<Merged> {
        let merged = self.read(access)?.merged.clone();
        Ok(self.masked(merged))
    }

    /// The same from the daemon of `node`, without routine events. It has at least that node's events from the number `seq`
    /// on, and those that it has fetched since `time_ms`.
    pub(crate) fn merged_from(
        &self,
        access: &mut dyn Access,
        node: &str,
        seq: u64,
        time_ms: u64,
    ) -> Result<Merged> {
        Ok(self.masked(read::live_from(access, node, seq, time_ms)?))
    }

    fn masked(&self, mut merged: Merged) -> Merged {
        if let Some(secrets) = &self.secrets {
            merged
                .entries
                .iter_mut()
                .for_each(|entry| report::conceal_event(secrets, &mut entry.event));
        }
        merged
    }

    /// The transition input `name` that `node` keeps: the fields `input` and `node` of a transition's first event.
    ///
    /// # Errors
    /// The node cannot be reached, or no longer has it.
    pub fn input(&mut self, access: &mut dyn Access, node: &str, name: &str) -> Result<Element> {
        if self.source != Source::Live {
            let kept =
                self.read(access)?.inputs.iter().find(|it| it.node == node && it.name == name);
            let missing = || {
                Error::invalid(format!(
                    "the report does not have the input {name}, which {node} keeps"
                ))
            };
            return read_document(kept.and_then(|it| it.file.as_deref()).ok_or_else(missing)?);
        }
        let local = match &self.read {
            Some(read) => read.merged.node.clone(),
            None => access.inputs()?.node,
        };
        if node == local {
            return Ok(access.input(name)?);
        }
        members::input(access, node, name).map_err(|error| match error {
            AccessError::Refused(why) | AccessError::Invalid(why) | AccessError::NotFound(why) => {
                Reason::new(format!("the input {name} cannot be fetched from {node}: {why}"))
                    .help(format!("only {node} keeps it: ask there, or read a report of that node ('history source')"))
                    .into()
            }
            other => other.into(),
        })
    }

    /// An event as it may be shown, without secrets; nothing if it is not looked at.
    pub fn seen(&self, mut event: Event) -> Option<Event> {
        if let Some(secrets) = &self.secrets {
            report::conceal_event(secrets, &mut event);
        }
        let of_nodes =
            self.nodes.is_empty() || event.node.is_empty() || self.nodes.contains(&event.node);
        let wanted = self.in_period(event.time_ms)
            && of_nodes
            && !self.exclude.iter().any(|x| x.is_match(&line(&event)));
        wanted.then_some(event)
    }

    /// The nodes that the past knows.
    ///
    /// # Errors
    /// The daemon cannot be asked.
    pub fn known_nodes(&mut self, access: &mut dyn Access) -> Result<BTreeSet<String>> {
        Ok(self.read(access)?.nodes.clone())
    }

    /// The kept inputs in the period, by number.
    ///
    /// # Errors
    /// The daemon cannot be asked.
    pub fn inputs(&mut self, access: &mut dyn Access) -> Result<Vec<Kept>> {
        let all = self.read(access)?.inputs.clone();
        Ok(all.into_iter().filter(|i| self.in_period(i.time_ms)).collect())
    }

    /// The transitions in the period, oldest first.
    ///
    /// # Errors
    /// The daemon cannot be asked.
    pub fn transitions(&mut self, access: &mut dyn Access) -> Result<Vec<Transition>> {
        let read = self.read(access)?;
        let all =
            transitions::gather(read.merged.entries.iter().map(|entry| &entry.event), &read.inputs);
        Ok(all.into_iter().filter(|t| self.in_period(t.begun_ms)).collect())
    }

    /// A transition by number (`12`), by place from the end (`0` the last, `-1` the one before)
    /// or by the name of its input (`pe-input-12`); without a name the last one.
    ///
    /// # Errors
    /// There is none.
    pub fn transition(
        &mut self,
        access: &mut dyn Access,
        name: Option<&str>,
    ) -> Result<Transition> {
        let all = self.transitions(access)?;
        let name = name.unwrap_or("0");
        let bare = name.strip_suffix(".xml").unwrap_or(name);
        let found = match bare.parse::<i64>() {
            Ok(n) if n > 0 => all.iter().rev().find(|t| i64::try_from(t.number) == Ok(n)),
            Ok(n) => usize::try_from(n.unsigned_abs()).ok().and_then(|n| all.iter().rev().nth(n)),
            Err(_) => all.iter().rev().find(|t| t.input == bare),
        };
        found.cloned().ok_or_else(|| {
            let text = match all.len() {
                0 => "no transition is known in this period".to_string(),
                n => format!(
                    "transition {name} is not among the {n} that are known in this period \
                     ('history transitions' lists them)"
                ),
            };
            Error::invalid(text)
        })
    }

    /// The document a transition was planned from; also `live`, and the path of a file.
    ///
    /// # Errors
    /// The node that keeps it cannot be reached, or no longer has it.
    pub fn document(&mut self, access: &mut dyn Access, name: Option<&str>) -> Result<Element> {
        match name {
            Some("live") => return Ok(access.cib()?),
            Some(path) if path.contains('/') || Path::new(path).is_file() => {
                return read_document(Path::new(path));
            }
            _ => {}
        }
        let transition = self.transition(access, name)?;
        self.input(access, &transition.node, &transition.input)
    }
}

fn read_document(path: &Path) -> Result<Element> {
    let text = std::fs::read_to_string(path)
        .map_err(|e| Error::invalid(format!("could not open {}: {e}", path.display())))?;
    parse(&text).map_err(|e| Error::invalid(format!("{}: {e}", path.display())))
}

/// An event as a line for people.
pub fn line(event: &Event) -> String {
    let mark = if event.failed { '!' } else { ' ' };
    let time = period::local(event.time_ms);
    // Older releases recorded line breaks as they came.
    let text = crm_core::redact::one_line(&event.text, usize::MAX);
    match event.recorder.as_str() {
        "" => format!("{time} {mark} {:<11} {text}", event.kind),
        recorder => {
            let recorder = crm_core::redact::one_line(recorder, usize::MAX);
            format!("{time} {mark} {:<11} {text} (recorded by {recorder})", event.kind)
        }
    }
}

/// The time of the epoch as people here read it.
pub fn time(time_ms: u64) -> String {
    period::local(time_ms)
}
