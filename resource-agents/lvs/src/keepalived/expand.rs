//! keepalived's preprocessor: includes, `@` conditions, `$` parameters, `~SEQ` and `~LST`.

use std::collections::HashMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crm_text::Text;

use super::words::without_comment;
use super::{Origin, Tree, include};
use crate::config::Note;

/// The limit for nested includes, parameters and loops together.
const MAX_DEPTH: usize = 64;
/// The limit for the bytes that are processed, so that recursive definitions end.
const MAX_WORK: usize = 32 << 20;
/// What a step costs at least, in bytes.
const STEP: usize = 32;

/// A line after expansion.
pub struct Line {
    pub origin: Origin,
    pub text: String,
    pub legacy_encoding: bool,
}

/// The line of a file that is being expanded.
struct Source {
    origin: Origin,
    legacy_encoding: bool,
}

/// The variables of a loop, and their values in each round.
type Rounds = (Vec<String>, Vec<Vec<String>>);

pub struct Expander<'a> {
    host: &'a str,
    /// The lines of a multi-line value are separated by line feeds.
    parameters: HashMap<String, String>,
    include_checks: u8,
    work: usize,
    lines: Vec<Line>,
    warnings: Vec<Note>,
    included: Vec<PathBuf>,
}

impl<'a> Expander<'a> {
    pub fn new(host: &'a str) -> Self {
        let (parameters, lines, warnings) = Default::default();
        Self { host, parameters, include_checks: 0, work: 0, lines, warnings, included: Vec::new() }
    }

    /// Returns the lines, and a tree that still lacks their statements.
    pub fn run(mut self, text: &Text, file: Option<&Path>) -> Result<(Vec<Line>, Tree), Note> {
        self.file(text, file.map(Arc::from), 0)?;
        Ok((
            self.lines,
            Tree { nodes: Vec::new(), warnings: self.warnings, included: self.included },
        ))
    }

    fn file(&mut self, text: &Text, file: Option<Arc<Path>>, depth: usize) -> Result<(), Note> {
        let mut lines = (1..).zip(text.as_str().lines());
        while let Some((number, written)) = lines.next() {
            let origin = Origin { file: file.clone(), line: number };
            let source = Source { origin, legacy_encoding: text.is_legacy(number) };
            self.spend(written.len(), &source)?;
            let mut line = without_comment(written);
            let unconditional = condition(&line).map_or(line.as_str(), |(_, rest)| rest);
            if definition(unconditional).is_some() {
                while line.ends_with('\\') {
                    line.pop();
                    let mut uncommented =
                        lines.by_ref().filter(|(_, next)| !next.trim().starts_with(['#', '!']));
                    line.push('\n');
                    line += &without_comment(uncommented.next().map_or("", |(_, next)| next));
                }
            }
            self.line(line, &source, depth)?;
        }
        Ok(())
    }

    fn spend(&mut self, bytes: usize, source: &Source) -> Result<(), Note> {
        self.work += bytes.max(STEP);
        if self.work > MAX_WORK {
            let text = "the configuration expands without end or is too large; \
                        check its parameters, loops and includes";
            return Err(source.origin.note(text));
        }
        Ok(())
    }

    fn line(&mut self, mut text: String, source: &Source, depth: usize) -> Result<(), Note> {
        if depth > MAX_DEPTH {
            let text = "includes, parameters or loops are nested too deep; does one use itself?";
            return Err(source.origin.note(text));
        }
        loop {
            let line = text.trim_ascii();
            if line.is_empty() {
                return Ok(());
            }
            self.spend(line.len(), source)?;
            if let Some((host, rest)) = condition(line) {
                let (wanted, host) = host.strip_prefix('^').map_or((true, host), |h| (false, h));
                if (host == self.host) != wanted {
                    return Ok(());
                }
                text = rest.to_owned();
            } else if let Some((name, value)) = definition(line) {
                self.parameters.insert(name.to_owned(), value.trim_ascii().to_owned());
                return Ok(());
            } else if line.starts_with("~SEQ") || line.starts_with("~LST") {
                return self.repeat(line, source, depth);
            } else if let Some(replaced) = self.substitute_first(line, source) {
                if replaced.contains('\n') {
                    let mut lines = replaced.lines();
                    return lines
                        .try_for_each(|line| self.line(line.to_owned(), source, depth + 1));
                }
                text = replaced;
            } else {
                return self.statement(line, source, depth);
            }
        }
    }

    fn statement(&mut self, line: &str, source: &Source, depth: usize) -> Result<(), Note> {
        let (keyword, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
        if let Some(checks) = include::checks_of(keyword) {
            return self.include(rest.trim_ascii(), checks, source, depth);
        }
        if keyword == "include_check" {
            match include::with_settings(self.include_checks, rest) {
                Ok(checks) => self.include_checks = checks,
                Err(text) => self.warnings.push(source.origin.note(text)),
            }
        }
        if let Some(name) = undefined_parameter(line) {
            let text = format!("the parameter ${{{name}}} is not defined before this line");
            self.warnings.push(source.origin.note(text));
        }
        if !source.legacy_encoding && line.contains('\u{a0}') {
            let text = "this line has a no-break space (U+00A0), which does not separate words; \
                        replace it with a space";
            self.warnings.push(source.origin.note(text));
        }
        let Source { origin, legacy_encoding } = source;
        let (origin, legacy_encoding) = (origin.clone(), *legacy_encoding);
        self.lines.push(Line { origin, text: line.to_owned(), legacy_encoding });
        Ok(())
    }

    fn include(
        &mut self,
        pattern: &str,
        checks: u8,
        source: &Source,
        depth: usize,
    ) -> Result<(), Note> {
        let origin = &source.origin;
        let (before, checks) = (self.include_checks, checks | self.include_checks);
        let paths = include::matches(directory(origin), pattern, source.legacy_encoding, checks);
        let paths = paths.map_err(|text| origin.note(text))?;
        if paths.is_empty() {
            self.warnings.push(origin.note(format!("no file matches \"{pattern}\"")));
        }
        for path in paths {
            self.spend(4096, source)?;
            let shown = path.display();
            let unreadable = |error| origin.note(format!("cannot read {shown}: {error}"));
            let metadata = std::fs::metadata(&path).map_err(unreadable)?;
            if !metadata.is_file() || metadata.permissions().mode() & 0o111 != 0 {
                let why = "keepalived only includes regular files that are not executable";
                let note = origin.note(format!("{shown} is skipped: {why}"));
                if checks & include::READABLE != 0 {
                    return Err(note);
                }
                self.warnings.push(note);
                continue;
            }
            let text = crm_text::read(&path).map_err(unreadable)?;
            self.file(&text, Some(Arc::from(path.as_path())), depth + 1)?;
            self.include_checks = before;
            self.included.push(path);
        }
        Ok(())
    }

    /// Expands a line that begins with `~SEQ` or `~LST`.
    fn repeat(&mut self, line: &str, source: &Source, depth: usize) -> Result<(), Note> {
        let parts = line.split_once('(').and_then(|(kind, rest)| {
            rest.split_once(')').map(|(arguments, body)| (kind.trim_ascii(), arguments, body))
        });
        let (kind, arguments, body) = parts.unwrap_or_default();
        let mut arguments = arguments.to_owned();
        while let Some(replaced) = self.substitute_first(&arguments, source) {
            self.spend(replaced.len(), source)?;
            arguments = replaced;
        }
        let rounds = match kind {
            "~SEQ" | "~SEQx" => sequence(&arguments, kind == "~SEQx"),
            "~LST" => list(&arguments),
            _ => None,
        };
        let (names, rounds) = rounds.ok_or_else(|| {
            source
                .origin
                .note("expected ~SEQ(NAME, [START, [STEP,]] END) or ~LST(NAME, VALUE, ...)")
        })?;
        for values in rounds {
            self.spend(0, source)?;
            let values = values.into_iter().chain(std::iter::repeat(String::new()));
            self.parameters.extend(names.iter().cloned().zip(values));
            self.line(body.to_owned(), source, depth + 1)?;
        }
        Ok(())
    }

    /// The line with its first defined parameter replaced, if it has one.
    fn substitute_first(&self, line: &str, source: &Source) -> Option<String> {
        line.match_indices('$').find_map(|(at, _)| {
            let rest = &line[at + 1..];
            let braced = rest.strip_prefix('{');
            let (name, after) = split_name(braced.unwrap_or(rest));
            let (arguments, after) = match braced {
                Some(_) if name == "_RANDOM" => after.split_once('}')?,
                Some(_) => ("", after.strip_prefix('}')?),
                None if after.is_empty() || after.starts_with([' ', '\t', ',', ')']) => ("", after),
                None => return None,
            };
            let value = match name {
                "_INSTANCE" => self.host.to_owned(),
                "_HASH" => "#".to_owned(),
                "_BANG" => "!".to_owned(),
                "_PWD" => {
                    let absolute = std::path::absolute(directory(&source.origin).join(".")).ok()?;
                    absolute.to_string_lossy().into_owned()
                }
                "_RANDOM" => random(arguments)?.to_string(),
                name => self.parameters.get(name)?.clone(),
            };
            Some(format!("{}{value}{after}", &line[..at]))
        })
    }
}

fn directory(origin: &Origin) -> &Path {
    origin.file.as_deref().and_then(Path::parent).unwrap_or(Path::new(""))
}

/// The host and the rest of a line that begins with `@`.
fn condition(line: &str) -> Option<(&str, &str)> {
    let line = line.strip_prefix('@')?;
    let (host, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    Some((host, rest.trim_ascii_start()))
}

/// The name and the value in `$NAME=VALUE`.
fn definition(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = split_name(line.strip_prefix('$')?);
    let value = rest.trim_start_matches([' ', '\t']).strip_prefix('=')?;
    name.starts_with(|c: char| !c.is_ascii_digit()).then_some((name, value))
}

/// The name in the first `${NAME}` that substitution has left in a line.
fn undefined_parameter(line: &str) -> Option<&str> {
    line.split("${").skip(1).find_map(|rest| {
        let (name, after) = split_name(rest);
        (!name.is_empty() && after.starts_with('}')).then_some(name)
    })
}

fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()))
}

/// `NAME, [START, [STEP,]] END`
fn sequence(arguments: &str, hexadecimal: bool) -> Option<Rounds> {
    let mut parts = arguments.split(',').map(str::trim);
    let name = parts.next()?.to_owned();
    let number = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => i32::from_str_radix(digits, 16).ok().map(i64::from),
        None => text.parse::<i32>().ok().map(i64::from),
    };
    let direction = |start: i64, end: i64| if end < start { -1 } else { 1 };
    let (start, step, end) = match parts.map(number).collect::<Option<Vec<_>>>()?[..] {
        [end] => (direction(0, end), direction(0, end), end),
        [start, end] => (start, direction(start, end), end),
        [start, step, end]
            if step != 0 && (start == end || step.signum() == direction(start, end)) =>
        {
            (start, step, end)
        }
        _ => return None,
    };
    // More rounds than this exceed the limit of work in any case.
    let values = (0..=(end - start) / step).take(MAX_WORK / STEP).map(|round| start + round * step);
    let shown = |value: i64| if hexadecimal { format!("{value:x}") } else { value.to_string() };
    Some((vec![name], values.map(|value| vec![shown(value)]).collect()))
}

/// `NAME, VALUE, ...` or `{NAME, ...}, {VALUE, ...}, ...`
fn list(arguments: &str) -> Option<Rounds> {
    let items = |text: &str| text.split(',').map(|item| item.trim().to_owned()).collect::<Vec<_>>();
    let mut groups: Vec<Vec<String>> = if arguments.trim_start().starts_with('{') {
        let groups =
            arguments.split('{').skip(1).map(|group| Some(items(group.split_once('}')?.0)));
        groups.collect::<Option<_>>()?
    } else {
        items(arguments).into_iter().map(|item| vec![item]).collect()
    };
    (groups.len() > 1).then(|| (groups.remove(0), groups))
}

/// `[MIN [MAX]]`
fn random(arguments: &str) -> Option<u64> {
    let mut bounds = arguments.split_ascii_whitespace().map(|word| word.parse::<u32>().ok());
    let (least, most) = (bounds.next().unwrap_or(Some(0))?, bounds.next().unwrap_or(Some(32767))?);
    let bytes = ring::rand::generate(&ring::rand::SystemRandom::new()).ok()?.expose();
    Some(u64::from(least) + u64::from_ne_bytes(bytes) % (u64::from(most.checked_sub(least)?) + 1))
}
