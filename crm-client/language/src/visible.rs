//! Text from elsewhere on a terminal: what would steer the terminal is made visible instead.

use std::borrow::Cow;

/// The text with a picture for every control character, but for line ends, tabs and colours.
pub fn visible(text: &str) -> Cow<'_, str> {
    let steers = |c: char| c.is_control() && !matches!(c, '\n' | '\t');
    if !text.contains(steers) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(steers) {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let colour = colour(rest);
        if colour > 0 || rest.starts_with("\r\n") {
            let (kept, after) = rest.split_at(colour.max(2));
            out.push_str(kept);
            rest = after;
            continue;
        }
        let mut chars = rest.chars();
        out.extend(chars.next().map(picture));
        rest = chars.as_str();
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// How long the sequence is that sets colours (`ESC [ 3 1 m`) and begins a text; 0 if there is none.
fn colour(text: &str) -> usize {
    let Some(numbers) = text.strip_prefix("\x1b[") else { return 0 };
    let end = numbers.find(|c: char| !c.is_ascii_digit() && c != ';');
    end.filter(|end| numbers[*end..].starts_with('m')).map_or(0, |end| end + "\x1b[m".len())
}

/// Unicode has a picture for each of the old control characters.
fn picture(c: char) -> char {
    let picture = match u32::from(c) {
        0x7f => Some('\u{2421}'),
        code @ 0..0x20 => char::from_u32(0x2400 + code),
        _ => None,
    };
    picture.unwrap_or(char::REPLACEMENT_CHARACTER)
}

#[cfg(test)]
mod tests {
    use super::visible;

    #[test]
    fn only_colours_pass() {
        for (text, shown) in [
            ("plain\tü\n", "plain\tü\n"),
            ("\x1b[31mred\x1b[0m", "\x1b[31mred\x1b[0m"),
            ("a\x1b[2Jb", "a\u{241b}[2Jb"),
            ("a\x1b]0;title\x07", "a\u{241b}]0;title\u{2407}"),
            ("old\rnew\r\n", "old\u{240d}new\r\n"),
            ("\u{9b}2J\x7f\x1b[", "\u{fffd}2J\u{2421}\u{241b}["),
        ] {
            assert_eq!(visible(text), shown);
        }
    }
}
