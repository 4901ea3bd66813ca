//! Compares a file with the table of all keys: what has no effect is named, and a slip is told from
//! a setting of another program.

use std::ops::Range;

use super::Diagnostic;
use super::keys::{Effect, FILE, Key, Kind};
use super::syntax::{Section, Setting};

/// Remarks about everything in the file that does not do what it says.
pub(super) fn check(root: &Section, remarks: &mut Vec<Diagnostic>) {
    for setting in &root.settings {
        let message = format!("`{}` is outside any section and is ignored", setting.key);
        remarks.push(Diagnostic::warning(setting.key_span.clone(), message));
    }
    sections(root, &FILE, remarks);
}

/// The remark that a file gets for a setting with this path, if its key or one of its sections is unknown.
pub fn unknown_path(path: &str) -> Option<Diagnostic> {
    let (sections, key) = path.rsplit_once('.')?;
    let mut kind = &FILE;
    for name in sections.split('.') {
        let known = kind.sections.iter().map(|kind| kind.name);
        kind = match kind.sections.iter().find(|kind| kind.name == name) {
            Some(inner) => inner,
            None => return Some(unknown("section", name, 0..0, known)),
        };
    }
    kind.key(key).is_none().then(|| unknown("key", key, 0..0, kind.keys.iter().map(|key| key.name)))
}

fn sections(outer: &Section, kind: &Kind, remarks: &mut Vec<Diagnostic>) {
    for section in &outer.sections {
        match kind.sections.iter().find(|kind| kind.name == section.name) {
            Some(kind) => {
                section.settings.iter().for_each(|s| setting(s, kind, remarks));
                sections(section, kind, remarks);
            }
            None => {
                let names = kind.sections.iter().map(|kind| kind.name);
                remarks.push(unknown("section", &section.name, section.span.clone(), names));
            }
        }
    }
}

fn setting(setting: &Setting, kind: &Kind, remarks: &mut Vec<Diagnostic>) {
    let Setting { key: name, value, key_span, .. } = setting;
    let same = |other: &&str| other.eq_ignore_ascii_case(value);
    remarks.push(match kind.key(name) {
        None => unknown("key", name, key_span.clone(), kind.keys.iter().map(|key| key.name)),
        Some(Key { effect: Effect::Works, .. }) => return,
        Some(Key { effect: Effect::Always(as_with), .. }) if as_with.iter().any(same) => return,
        Some(Key { effect: Effect::Missing, .. }) if ["", "off"].iter().any(same) => return,
        Some(Key { effect: Effect::Missing, about, .. }) => {
            Diagnostic::error(key_span.clone(), format!("`{name}` is not supported: {about}"))
                .help("the cluster starts without it; remove it when nothing depends on it")
        }
        Some(Key { about, .. }) => {
            Diagnostic::note(key_span.clone(), format!("`{name}` has no effect: {about}"))
        }
    });
}

fn unknown(
    what: &str,
    word: &str,
    span: Range<usize>,
    mut known: impl Iterator<Item = &'static str>,
) -> Diagnostic {
    let remark = Diagnostic::warning(span, format!("unknown {what} `{word}` is ignored"));
    match known.find(|candidate| one_slip(word, candidate)) {
        Some(candidate) => remark.help(format!("did you mean `{candidate}`?")),
        None => remark,
    }
}

/// Whether one letter was left out, added, changed or swapped with its neighbour.
fn one_slip(word: &str, candidate: &str) -> bool {
    let (a, b) = (word.as_bytes(), candidate.as_bytes());
    let head = a.iter().zip(b).take_while(|(x, y)| x == y).count();
    let tail =
        a[head..].iter().rev().zip(b[head..].iter().rev()).take_while(|(x, y)| x == y).count();
    match (&a[head..a.len() - tail], &b[head..b.len() - tail]) {
        ([], []) => false,
        ([_], [] | [_]) | ([], [_]) => true,
        ([w, x], [y, z]) => w == z && x == y,
        _ => false,
    }
}
