//! Shell commands as the audit trail records them: complete, except for secret values.

use crate::scalar::secret::{self, MASK, mentions_secret};

/// How many levels of `sh -c '...'` are read as commands.
const MAX_DEPTH: usize = 4;

/// A word with its quotes, and the blanks and operators before it.
#[derive(Clone, Copy)]
struct Word<'a> {
    gap: &'a str,
    text: &'a str,
}

/// The command with each secret value that it names replaced by a mask.
pub fn shell_command(command: &str) -> String {
    masked(&secret::conceal(command, |_| false), 0)
}

fn masked(command: &str, depth: usize) -> String {
    if !mentions_secret(command) {
        return command.to_string();
    }
    let has_chpasswd = command.contains("chpasswd");
    let words = split(command);
    let mut out = String::new();
    for pipeline in words.chunk_by(|_, next| !next.gap.contains([';', '&', '\n'])) {
        let names_secret = pipeline.iter().any(|word| is_name(word.text));
        let mut stages =
            pipeline.chunk_by(|_, next| !next.gap.contains(['|', '(', '`'])).peekable();
        while let Some(stage) = stages.next() {
            let feeds_secret = names_secret
                && stages.peek().is_some()
                && matches!(stage[0].text, "echo" | "printf");
            for (at, word) in stage.iter().enumerate() {
                let is_value =
                    (has_chpasswd && word.text.contains(':') && !mentions_secret(word.text))
                        || (feeds_secret && at > 0)
                        || (names_secret && is_argument_value(stage, at));
                out.push_str(word.gap);
                if is_value && !word.text.is_empty() {
                    out.push_str(MASK);
                } else {
                    let is_script = at > 0 && matches!(stage[at - 1].text, "-c" | "-ec" | "-lc");
                    out.push_str(&masked_word(word.text, is_script, depth));
                }
            }
        }
    }
    out
}

/// A secret name that stands alone: no path, assignment or phrase.
fn is_name(word: &str) -> bool {
    mentions_secret(word) && !word.contains(['/', '=', ' '])
}

/// Whether a word is the value for a secret name that stands alone in its pipeline.
fn is_argument_value(stage: &[Word<'_>], at: usize) -> bool {
    let before = |n: usize| at.checked_sub(n).map_or("", |i| stage[i].text);
    let Word { gap, text } = stage[at];
    if gap.contains(['<', '>']) {
        return gap.contains("<<<");
    }
    let follows_name = at > 1 && is_name(before(1)) && before(2) != "resource";
    (follows_name && (before(1).starts_with("--") || !text.starts_with(['/', '-'])))
        || before(2) == "set"
        || (matches!(before(1), "-v" | "--parameter-value") && !is_name(text))
        || text.starts_with("--parameter-value=")
}

fn masked_word(word: &str, is_script: bool, depth: usize) -> String {
    if !mentions_secret(word) {
        return word.to_string();
    }
    if is_script && depth < MAX_DEPTH {
        for quote in ['\'', '"'] {
            if let Some(script) = word.strip_prefix(quote).and_then(|w| w.strip_suffix(quote)) {
                return format!("{quote}{}{quote}", masked(script, depth + 1));
            }
        }
    }
    let mut end = 0;
    for part in word.split_inclusive('=') {
        end += part.len();
        if part.ends_with('=') && mentions_secret(part) {
            // A substitution is a command, not a value.
            let value = &word[end..];
            let is_command = value == "$" || value.starts_with("\"$(");
            return if is_command { word.to_string() } else { format!("{}{MASK}", &word[..end]) };
        }
    }
    // In a quoted phrase, such as an SQL statement, the value could be anywhere.
    if word.contains(char::is_whitespace) { MASK.to_string() } else { word.to_string() }
}

/// Splits at unquoted blanks and operators. The parts add up to the command; the last word may be empty.
fn split(command: &str) -> Vec<Word<'_>> {
    let is_gap = |c: char| c.is_whitespace() || ";&|()<>`".contains(c);
    let mut words = Vec::new();
    let mut rest = command;
    while !rest.is_empty() {
        let (gap, tail) = rest.split_at(rest.find(|c: char| !is_gap(c)).unwrap_or(rest.len()));
        let mut quote: Option<char> = None;
        let mut is_escaped = false;
        let mut end = tail.len();
        for (at, c) in tail.char_indices() {
            if is_escaped {
                is_escaped = false;
            } else if quote == Some(c) {
                quote = None;
            } else if c == '\\' && quote != Some('\'') {
                is_escaped = true;
            } else if quote.is_none() && matches!(c, '\'' | '"') {
                quote = Some(c);
            } else if quote.is_none() && is_gap(c) {
                end = at;
                break;
            }
        }
        words.push(Word { gap, text: &tail[..end] });
        rest = &tail[end..];
    }
    words
}

#[cfg(test)]
mod tests {
    use super::shell_command;

    #[test]
    fn only_values_are_masked() {
        for (command, recorded) in [
            ("DB_PASSWORD=abc touch /a; echo b", "DB_PASSWORD=****** touch /a; echo b"),
            ("mysql --password='two words' db", "mysql --password=****** db"),
            ("mysql --password hush db", "mysql --password ****** db"),
            ("sh -c 'PGPASSWORD=hush psql; id'", "sh -c 'PGPASSWORD=****** psql; id'"),
            ("echo root:hush | chpasswd; id", "echo ****** | chpasswd; id"),
            ("crm_resource -v hush -p passwd", "crm_resource -v ****** -p passwd"),
            ("crm resource secret db set key hush", "crm resource secret db set key ******"),
        ] {
            assert_eq!(shell_command(command), recorded);
        }
        for command in ["grep -c password /etc/login.defs; echo third", "PASSWORD=$(cat /a) id "] {
            assert_eq!(shell_command(command), command);
        }
    }
}
