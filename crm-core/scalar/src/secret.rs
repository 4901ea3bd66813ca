//! The one rule that decides what is secret: by a name, inside a value, and in what an agent prints.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// Shown in place of a secret.
pub const MASK: &str = "******";
/// The value in the CIB of a parameter that is stored outside it, as in Pacemaker.
pub const STORED: &str = "lrm://";
/// Among patterns for names, this one stands for [`is_secret_name`].
pub const RULE: &str = "@secrets";
/// The meta attribute that lists the parameters which were declared as secrets, as an executor gets it.
pub const DECLARED: &str = "CRM_meta_declared_secrets";

const PARTS: [&str; 8] =
    ["passw", "secret", "passphrase", "community", "credential", "apikey", "api_key", "_token"];
/// Elsewhere in a name, as in `key_file`, these do not count.
const ENDINGS: [&str; 6] = ["pass", "pwd", "_pw", "-pw", "token", "key"];
const HARMLESS: [&str; 5] =
    ["bypass", "totem.token", "transition-key", "operation_key", "rotate-key"];
/// Keys that are no credentials. Some services do call theirs `primary_key`, `routing_key` or `redis_cache_key`.
const PLAIN_KEYS: [&str; 8] =
    ["cache", "foreign", "lookup", "partition", "pub", "public", "shard", "sort"];

/// Whether a parameter, attribute or option with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    let has_ending = stem == "pw" || ENDINGS.iter().any(|it| stem.ends_with(it));
    PARTS.iter().any(|part| name.contains(part))
        || has_ending
            && !HARMLESS.iter().any(|ending| stem.ends_with(ending))
            && !is_plain_key(stem)
}

fn is_plain_key(name: &str) -> bool {
    let own = name.rsplit('.').next().unwrap_or(name).trim_start_matches('-');
    let purpose = own.strip_suffix("key").map(|purpose| purpose.trim_end_matches(['_', '-']));
    purpose.is_some_and(|purpose| PLAIN_KEYS.contains(&purpose))
}

/// Whether a value only locates a secret, as in `--key /etc/ssl/a.key`. A leading `/` is not enough: Base64 has it too.
pub fn is_location(name: &str, value: &str) -> bool {
    const NAMES: [&str; 5] = ["key", "file", "path", "dir", "script"];
    const DIRECTORIES: [&str; 8] =
        ["/etc/", "/home/", "/opt/", "/root/", "/run/", "/srv/", "/usr/", "/var/"];
    const EXTENSIONS: [&str; 2] = [".key", ".pem"];

    let name = name.to_ascii_lowercase();
    let is_one_path = value.chars().all(|c| c == '/' || is_in_name(c));
    let is_file = DIRECTORIES.iter().any(|directory| value.starts_with(directory))
        || EXTENSIONS.iter().any(|extension| value.ends_with(extension));
    NAMES.iter().any(|ending| name.ends_with(ending)) && is_one_path && is_file
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}

/// Whether a text has such a name anywhere.
pub fn mentions_secret(text: &str) -> bool {
    text.split(|c| !is_in_name(c)).any(is_secret_name)
}

/// Whether a name matches one of the patterns, in any case.
pub fn is_hidden(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| match pattern == RULE {
        true => is_secret_name(name),
        false => matches_glob(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase()),
    })
}

/// A pattern with `*` and `?`.
pub fn matches_glob(pattern: &str, text: &str) -> bool {
    let (p, t): (Vec<char>, Vec<char>) = (pattern.chars().collect(), text.chars().collect());
    let (mut i, mut j) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    while j < t.len() {
        if i < p.len() && p[i] == '*' {
            star = Some((i, j));
            i += 1;
        } else if i < p.len() && (p[i] == '?' || p[i] == t[j]) {
            i += 1;
            j += 1;
        } else if let Some((si, sj)) = star {
            i = si + 1;
            j = sj + 1;
            star = Some((si, sj + 1));
        } else {
            return false;
        }
    }
    p[i..].iter().all(|c| *c == '*')
}

/// Where a text has the password of a URL, as in `pg://user:PASSWORD@host/db`.
fn url_passwords(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices("://").filter_map(|(at, separator)| {
        let start = at + separator.len();
        let mut parts = text[start..].split(|c: char| c.is_whitespace() || "/\"<>".contains(c));
        let (credentials, _) = parts.next()?.rsplit_once('@')?;
        let password = start + credentials.find(':')? + 1..start + credentials.len();
        Some(password).filter(|password| !password.is_empty())
    })
}

/// Where a text has secrets, in order: the password of a URL, and the value in `NAME=VALUE` or `--NAME VALUE`.
pub fn find(text: &str, is_secret: impl Fn(&str) -> bool) -> Vec<Range<usize>> {
    let (mut all, mut done) = (Vec::from_iter(url_passwords(text)), 0);
    for (at, separator) in text.match_indices(['=', ' ']) {
        let Some(before) = text.get(done..at) else { continue };
        let (head, name) = before.split_at(before.trim_end_matches(is_in_name).len());
        let rest = &text[at + 1..];
        let has_value = separator == "=" || name.starts_with("--") && !rest.starts_with('-');
        if has_value && !name.is_empty() && is_secret(name.trim_start_matches('-')) {
            let value = value_at(rest, head.chars().next_back());
            done = at + 1 + value.end;
            if !value.is_empty() && !is_location(name, &rest[value.clone()]) {
                all.push(at + 1 + value.start..done);
            }
        }
    }
    all.sort_by_key(|it| it.start);
    all.dedup_by(|next, last| {
        let overlaps = next.start < last.end;
        last.end = if overlaps { last.end.max(next.end) } else { last.end };
        overlaps
    });
    all
}

/// The value at the beginning of a text. In a list, it ends at the separator that has preceded its name.
fn value_at(text: &str, before_name: Option<char>) -> Range<usize> {
    let separator =
        before_name.map(|c| if c == '?' { '&' } else { c }).filter(|c| ",;&\"'".contains(*c));
    match text.chars().next() {
        _ if text.starts_with(MASK) => 0..MASK.len(),
        Some(quote @ ('"' | '\'')) => {
            1..text[1..].find([quote, '\n']).map_or(text.len(), |end| end + 1)
        }
        _ => {
            0..text
                .find(|c: char| c.is_whitespace() || c == '"' || Some(c) == separator)
                .unwrap_or(text.len())
        }
    }
}

/// A text with other content for some of its parts, which are in order.
pub fn replace<'a>(
    text: &'a str,
    parts: &[Range<usize>],
    mut with: impl FnMut() -> String,
) -> Cow<'a, str> {
    let (mut out, mut from) = (String::new(), 0);
    for part in parts {
        out.extend([&text[from..part.start], &with()]);
        from = part.end;
    }
    if parts.is_empty() { Cow::Borrowed(text) } else { Cow::Owned(out + &text[from..]) }
}

/// A text with masks for what [`find`] finds.
pub fn conceal(text: &str, is_secret: impl Fn(&str) -> bool) -> Cow<'_, str> {
    replace(text, &find(text, is_secret), || MASK.into())
}

/// The secrets among the parameters of an operation.
pub fn values(params: &BTreeMap<String, String>) -> Vec<&str> {
    let is_declared =
        |name: &str| params.get(DECLARED).is_some_and(|all| all.split(' ').any(|it| it == name));
    let mut all = Vec::new();
    for (name, value) in params.iter().filter(|(name, _)| !name.starts_with("CRM_meta_")) {
        match is_secret_name(name) || is_declared(name) {
            true => all.push(value.as_str()),
            false => all.extend(find(value, is_secret_name).into_iter().map(|it| &value[it])),
        }
    }
    all
}

/// A text with masks for these values. Very short ones would mask anything.
pub fn without_values<'a>(text: &str, values: impl IntoIterator<Item = &'a str>) -> String {
    let mut values = Vec::from_iter(values.into_iter().map(str::trim).filter(|it| it.len() > 2));
    // One secret may contain another.
    values.sort_by_key(|it| std::cmp::Reverse(it.len()));
    values.into_iter().fold(text.to_owned(), |text, value| text.replace(value, MASK))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_real_agents_are_judged() {
        for name in [
            "passwd",
            "DB_Password",
            "client_secret",
            "test_pass",
            "token",
            "api-token",
            "community",
            "access_key",
            "pwd2",
        ] {
            assert!(is_secret_name(name), "{name}");
        }
        for name in [
            "ip",
            "user",
            "key_file",
            "bypass",
            "totem.token",
            "pcmk_host_list",
            "smb_passdb_backend",
        ] {
            assert!(!is_secret_name(name), "{name}");
        }
    }

    #[test]
    fn secrets_are_found_inside_values() {
        for text in [
            "pg://u:%@h/db x://a:%@c",
            "username=www,password=%,ro",
            "https://h/?token=%&a=1",
            "-v --password=% db",
            "--token % -v",
            "passwd='%' ü",
            "o=--password=%",
            "password=%",
        ] {
            let masked = text.replace('%', MASK);
            assert_eq!(conceal(&text.replace('%', "hü@s=h"), is_secret_name), masked);
            assert_eq!(conceal(&masked, is_secret_name), masked);
        }
        assert_eq!(conceal("secret=pg://u:p@h/a,b c", is_secret_name), "secret=****** c");
        for plain in [
            "http://h:80/a@b",
            "ssh://user@h:22",
            "pg://u:@h",
            "://",
            "password=",
            "--password -v",
            "the token is",
            "=",
        ] {
            assert_eq!(conceal(plain, is_secret_name), plain);
        }
    }
}
