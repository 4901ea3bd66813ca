//! The command lines and option files from which rgmanager's servers took their settings.

use crate::Machine;
use crate::config::Pairs;

/// The most files that one option file may include, itself among them.
const MOST_FILES: usize = 256;
/// The groups of an option file that the server or `mysqld_safe` reads.
const SERVER_GROUPS: &[&str] =
    &["mysqld", "server", "mariadb", "mariadbd", "client-server", "mysqld_safe", "safe_mysqld"];

/// Removes an option with its value, as `-D x`, `-Dx`, `--long x` or `--long=x`. The last one counts.
pub fn take(words: &mut Vec<&str>, names: &[&str]) -> Option<String> {
    let (mut kept, mut found) = (Vec::new(), None);
    let mut rest = words.iter().copied();
    while let Some(word) = rest.next() {
        let attached = |name: &&str| match word.strip_prefix(name)? {
            value if name.starts_with("--") => value.strip_prefix('='),
            value => Some(value),
        };
        let value =
            if names.contains(&word) { rest.next() } else { names.iter().find_map(attached) };
        match value {
            Some(value) => found = Some(unquoted(value).to_owned()),
            None => kept.push(word),
        }
    }
    *words = kept;
    found
}

fn unquoted(value: &str) -> &str {
    value.trim().trim_matches(['"', '\''])
}

/// The name and value on a line of an option file.
fn setting(line: &str) -> (&str, &str) {
    let line = line.split('#').next().unwrap_or_default().trim();
    let (name, value) = line.split_once(['=', ' ', '\t']).unwrap_or((line, ""));
    (name, unquoted(value.trim().trim_start_matches('=')))
}

/// A setting in the text of a postgresql.conf.
pub fn of_postgres<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().map(setting).rfind(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, it)| it)
}

/// The server's settings in a my.cnf and the files that it includes, with `-` in their names. The error is a file or
/// directory that cannot be read.
pub fn of_mysql(file: &str, machine: &dyn Machine) -> Result<Pairs, String> {
    let (mut found, mut budget) = (Pairs::default(), MOST_FILES);
    read_mysql(file, machine, &mut budget, &mut found).map(|()| found)
}

fn read_mysql(
    file: &str,
    machine: &dyn Machine,
    budget: &mut usize,
    found: &mut Pairs,
) -> Result<(), String> {
    *budget = budget.checked_sub(1).ok_or(file)?;
    let text = machine.read(file).ok_or(file)?;
    let mut is_for_server = false;
    for line in text.lines().map(str::trim) {
        match setting(line) {
            ("!include", other) => read_mysql(other, machine, budget, found)?,
            ("!includedir", directory) => {
                let mut files = machine.list(directory).ok_or(directory)?;
                files.sort();
                for other in files.iter().filter(|name| name.ends_with(".cnf")) {
                    read_mysql(other, machine, budget, found)?;
                }
            }
            (group, _) if group.starts_with('[') => {
                is_for_server = SERVER_GROUPS.contains(&group.trim_matches(['[', ']']));
            }
            (name, value) if is_for_server && !value.is_empty() => {
                found.set(name.replace('_', "-").trim_start_matches("loose-"), value);
            }
            _ => {}
        }
    }
    Ok(())
}
