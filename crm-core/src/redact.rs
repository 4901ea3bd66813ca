//! Prepares user-supplied text for logs and the history: no secret values, one line, bounded length.

use std::borrow::Cow;
use std::ops::Range;

/// Shown in place of a secret value.
pub const MASK: &str = "******";

/// A parameter holds a secret if its name contains one of these, in any case.
const SECRET_NAME_PARTS: [&str; 7] =
    ["passw", "secret", "passphrase", "community", "apikey", "api_key", "_token"];

/// Whether a parameter, attribute or option with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
}

/// The rule of [`is_secret_name`] as glob patterns.
pub fn secret_patterns() -> impl Iterator<Item = String> {
    SECRET_NAME_PARTS.iter().map(|part| format!("*{part}*"))
}

/// Where a text has the password of a URL, as in `pg://user:PASSWORD@host/db`.
pub fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, separator)| {
        let start = at + separator.len();
        let mut parts = text[start..].split(|c: char| c.is_whitespace() || "/\"<>".contains(c));
        let (credentials, _) = parts.next()?.rsplit_once('@')?;
        let password = start + credentials.find(':')? + 1..start + credentials.len();
        Some(password).filter(|password| !password.is_empty())
    })
}

/// The text with masks for the passwords in its URLs.
pub fn without_url_passwords(text: &str) -> Cow<'_, str> {
    let (mut masked, mut from) = (String::new(), 0);
    for password in url_passwords(text) {
        masked.extend([&text[from..password.start], MASK]);
        from = password.end;
    }
    if from == 0 { Cow::Borrowed(text) } else { Cow::Owned(masked + &text[from..]) }
}

/// A shell command line without the secrets that it names.
///
/// The line is not parsed, so a value may extend to its end: everything after the first secret name is masked. A name
/// that is not an assignment (`chpasswd`, `-p passwd`) may also follow its value, so then only the program is kept.
pub fn shell_command(command: &str) -> String {
    let words: Vec<&str> = command.split_whitespace().collect();
    let Some(at) = words.iter().position(|word| is_secret_name(word)) else {
        return command.to_string();
    };
    let word = words[at];
    let assignment = word.match_indices('=').find(|(end, _)| is_secret_name(&word[..*end]));
    match assignment {
        Some((end, _)) => [&words[..at], &[&format!("{}={MASK}", &word[..end])]].concat().join(" "),
        None => format!("{} {MASK}", words[0].split('=').next().unwrap_or_default()),
    }
}

/// The text with control characters escaped (`\n`, `\u{1b}`), cut to at most `limit` bytes.
pub fn one_line(text: &str, limit: usize) -> Cow<'_, str> {
    const ELLIPSIS: char = '…';
    let is_special =
        |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{fffe}' | '\u{ffff}');
    if text.len() <= limit && !text.contains(is_special) {
        return Cow::Borrowed(text);
    }
    let mut line = String::new();
    for c in text.chars() {
        match is_special(c) {
            true => line.extend(c.escape_default()),
            false => line.push(c),
        }
        if line.len() > limit {
            line.truncate(line.floor_char_boundary(limit.saturating_sub(ELLIPSIS.len_utf8())));
            line.push(ELLIPSIS);
            break;
        }
    }
    Cow::Owned(line)
}

/// The value of a node attribute as events report it.
pub fn attribute_value<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    const MAX_BYTES: usize = 256;
    match without_url_passwords(value) {
        _ if is_secret_name(name) => Cow::Borrowed(MASK),
        Cow::Borrowed(value) => one_line(value, MAX_BYTES),
        Cow::Owned(value) => Cow::Owned(one_line(&value, MAX_BYTES).into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_names_of_real_agents_are_recognized() {
        for name in
            ["passwd", "replication_passwd", "snmp_priv_passwd", "client_secret", "DB_Password"]
        {
            assert!(is_secret_name(name), "{name}");
        }
        for name in ["ip", "user", "token", "pcmk_host_list"] {
            assert!(!is_secret_name(name), "{name}");
        }
    }

    #[test]
    fn shell_commands_lose_their_secrets() {
        for (command, recorded) in [
            ("id -u", "id -u"),
            ("mysql -u root --password='two words' db", "mysql -u root --password=******"),
            ("PGPASSWORD=hush psql", "PGPASSWORD=******"),
            ("echo root:hush | chpasswd", "echo ******"),
            ("crm_resource -v hush -p passwd", "crm_resource ******"),
            ("x=hush; set-secret $x", "x ******"),
        ] {
            assert_eq!(shell_command(command), recorded);
        }
    }

    #[test]
    fn urls_lose_their_passwords() {
        assert_eq!(
            attribute_value("db", "pg://u:p@ss@h/db x://a:b@c"),
            "pg://u:******@h/db x://a:******@c"
        );
        for plain in ["http://h:80/a@b", "ssh://user@h:22", "pg://u:@h", "://"] {
            assert_eq!(without_url_passwords(plain), plain);
        }
    }

    #[test]
    fn text_becomes_one_bounded_line() {
        assert_eq!(one_line("x\nINFO forged\x1b\u{ffff}", 99), r"x\nINFO forged\u{1b}\u{ffff}");
        assert_eq!(one_line("ääää", 8), "ääää");
        assert_eq!(one_line("äääää", 8), "ää…");
        assert_eq!(attribute_value("a", &"x".repeat(65_000)).len(), 256);
        assert_eq!(attribute_value("db_passwd", "hush"), MASK);
    }
}
