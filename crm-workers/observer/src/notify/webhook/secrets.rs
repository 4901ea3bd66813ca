//! Removes the secret parts of a URL from a server's reply, which may quote them.

use std::cmp::Reverse;

use ureq::http::Uri;

const MASK: &str = "******";
/// A shorter part would match ordinary text.
const MIN_SECRET: usize = 4;
/// A lowercase segment of the path up to this length is a word such as `send` or `webhook`.
const MAX_WORD: usize = 8;

pub fn masked(text: &str, url: &Uri) -> String {
    let mut secrets = parts(url);
    secrets.extend(Vec::from_iter(secrets.iter().flat_map(|&part| unescaped_runs(part))));
    secrets.push(url.path());

    secrets.retain(|secret| secret.len() >= MIN_SECRET);
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets.iter().fold(text.into(), |text, secret| text.replace(secret, MASK))
}

/// The credentials, the values of the query, and the segments of the path that may be tokens.
fn parts(url: &Uri) -> Vec<&str> {
    let credentials = url.authority().and_then(|authority| authority.as_str().rsplit_once('@'));
    let mut parts: Vec<&str> = credentials.iter().flat_map(|(both, _)| both.split(':')).collect();

    let parameters = url.query().into_iter().flat_map(|query| query.split('&'));
    parts.extend(parameters.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value)));

    let is_word = |segment: &str| {
        segment.len() <= MAX_WORD && segment.bytes().all(|byte| byte.is_ascii_lowercase())
    };
    let segments = url.path().split('/').filter(|segment| !segment.is_empty());
    // Without a query, even a word at the end is the secret.
    parts.extend(segments.clone().next_back().filter(|_| url.query().is_none()));
    parts.extend(segments.filter(|segment| !is_word(segment)));
    parts
}

/// What remains of a part whether the server encodes or decodes its special characters.
fn unescaped_runs(part: &str) -> impl Iterator<Item = &str> {
    let pieces = part.split('%').enumerate();
    let literal = pieces.filter_map(|(index, piece)| piece.get(if index == 0 { 0 } else { 2 }..));
    let runs = literal.flat_map(|piece| piece.split(|c: char| !c.is_ascii_alphanumeric()));
    runs.filter(|run| run.len() > MAX_WORD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_masked_and_words_are_not() {
        let mask = |text, url: &str| masked(text, &url.parse().unwrap());

        let url = "http://user:passw0rd@h/robot/send?token=T0KEN&sign=abcdefghij%2Bklmnopqrst";
        assert_eq!(mask("robot: send too fast", url), "robot: send too fast");
        assert_eq!(mask("T0KEN passw0rd", url), "****** ******");
        assert_eq!(mask("abcdefghij+klmnopqrst", url), "******+******");
        assert_eq!(mask("Cannot POST /hooks/hush", "http://h/hooks/hush"), "Cannot POST ******");
        assert_eq!(mask(r"\/hooks\/hush", "http://h/hooks/hush"), r"\/hooks\/******");
        assert_eq!(mask("bot1%3AAbCdEfGhIj", "http://h/bot1:AbCdEfGhIj/x"), "bot1%3A******");
    }
}
