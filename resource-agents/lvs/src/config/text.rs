//! Comments and quoted texts in `ldirectord.cf`.

/// A line without its comment. A `#` in a quoted value that would otherwise be left open begins none.
pub fn without_comment(line: &str) -> &str {
    let is_closed = |before: &str| {
        let quotes = before.matches('"').count();
        quotes.is_multiple_of(2) || (quotes > 1 && before.trim_end().ends_with('"'))
    };
    let mut ends = line.match_indices('#').map(|(at, _)| &line[..at]);
    ends.find(|before| is_closed(before)).unwrap_or(line).trim_ascii_end()
}

/// Splits the `"request", "receive"` off the line of a real server. Both may contain quotes. The last
/// part is the line without them.
pub fn quoted_texts(line: &str) -> ([Option<&str>; 2], String) {
    let parts = line.split_once('"').map(|(before, rest)| (before, rest.rsplit_once('"')));
    let Some((before, Some((inner, after)))) = parts else {
        return ([None, None], line.to_owned());
    };
    let pair = inner.rmatch_indices('"').find_map(|(at, _)| {
        let first = inner[..at].trim_end_matches([',', ' ', '\t']);
        let request = first.strip_suffix('"').filter(|_| first.len() < at)?;
        Some([Some(request), Some(&inner[at + 1..])])
    });
    (pair.unwrap_or([Some(inner), None]), format!("{before} {after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_may_contain_quotes() {
        let (texts, rest) = quoted_texts(r#"gate 5 "/a b", "{"x":"y"}" u:3"#);
        assert_eq!((texts, rest.as_str()), ([Some("/a b"), Some(r#"{"x":"y"}"#)], "gate 5   u:3"));
        assert_eq!(without_comment("a=\"x#y\" # z"), "a=\"x#y\"");
        assert_eq!(without_comment("a=\"x\"y\" # \"z\""), "a=\"x\"y\"");
    }
}
