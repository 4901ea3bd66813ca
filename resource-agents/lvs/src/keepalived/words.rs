//! The ways in which keepalived splits a line.

/// A line without its comment and surrounding blanks. `\#` and `\!` are literal characters, and a final
/// backslash survives a comment before it.
pub fn without_comment(line: &str) -> String {
    let mut kept = String::new();
    let mut quoted = false;
    let mut chars = line.trim_ascii().chars();
    while let Some(c) = chars.next() {
        match c {
            '#' | '!' if !quoted => {
                if chars.as_str().ends_with('\\') && !kept.is_empty() {
                    kept.push('\\');
                }
                break;
            }
            '\\' => match chars.next() {
                Some(next @ ('#' | '!')) if !quoted => kept.push(next),
                next => kept.extend(std::iter::once(c).chain(next)),
            },
            _ => {
                quoted ^= c == '"';
                kept.push(c);
            }
        }
    }
    kept.trim_ascii_end().to_owned()
}

/// The statements and braces of a line. Braces between double quotes are text.
pub fn split_at_braces(line: &str) -> impl Iterator<Item = &str> {
    let mut rest = line.trim_ascii();
    std::iter::from_fn(move || {
        let (mut quoted, mut escaped) = (false, false);
        let brace = rest.find(|c| {
            quoted ^= c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            !quoted && matches!(c, '{' | '}')
        });
        let (piece, after) = rest.split_at(brace.map_or(rest.len(), |at| at.max(1)));
        rest = after.trim_ascii_start();
        (!piece.is_empty()).then(|| piece.trim_ascii_end())
    })
}

/// The words of an ordinary statement.
pub fn split(text: &str) -> Vec<String> {
    let parts = text.split('"').enumerate();
    let words = parts.flat_map(|(at, part)| match at % 2 {
        0 => part.split_ascii_whitespace().collect(),
        _ => vec![part],
    });
    words.map(str::to_owned).collect()
}

/// The words of a text in which both kinds of quotes and C escapes count, as in script commands and
/// regular expressions. `None` if a quote or an escape is incomplete.
pub fn shell_words(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let (mut word, mut quote) = (None::<String>, None);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => word.get_or_insert_default().push(escape(&mut chars)?),
            _ if quote == Some(c) => quote = None,
            '"' | '\'' if quote.is_none() => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            _ if quote.is_none() && c.is_ascii_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// The character that the text after a backslash stands for.
fn escape(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> Option<char> {
    let first = chars.next()?;
    let hex = chars.peek().is_some_and(char::is_ascii_hexdigit);
    let mut number = |mut value: u32, radix: u32, most: usize| {
        for _ in 0..most {
            let Some(digit) = chars.peek().and_then(|c| c.to_digit(radix)) else { break };
            value = (value * radix + digit) & 0xff;
            chars.next();
        }
        char::from_u32(value)
    };
    match first {
        'x' if hex => number(0, 16, usize::MAX),
        '0'..='7' => number(first.to_digit(8)?, 8, 2),
        'c' => chars.next().map_or(Some('c'), |c| char::from_u32(u32::from(c) & 0x1f)),
        'a' => Some('\x07'),
        'b' => Some('\x08'),
        'E' => Some('\x1b'),
        'f' => Some('\x0c'),
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'v' => Some('\x0b'),
        other => Some(other),
    }
}
