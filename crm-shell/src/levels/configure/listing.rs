//! Listings of the configuration for the eye: in colours, or with keywords in capitals.

use anstyle::{AnsiColor, Style};

/// Which colour each kind of word has, in the order of crmsh's option `colorscheme`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scheme {
    keyword: Style,
    id: Style,
    name: Style,
    value: Style,
    score: Style,
    reference: Style,
}

/// The names that a colour can have.
const COLOURS: &[(&str, Option<AnsiColor>)] = &[
    ("normal", None),
    ("black", Some(AnsiColor::Black)),
    ("red", Some(AnsiColor::Red)),
    ("green", Some(AnsiColor::Green)),
    ("yellow", Some(AnsiColor::Yellow)),
    ("blue", Some(AnsiColor::Blue)),
    ("magenta", Some(AnsiColor::Magenta)),
    ("cyan", Some(AnsiColor::Cyan)),
    ("white", Some(AnsiColor::White)),
];

impl Scheme {
    /// Reads six names of colours with commas between them.
    ///
    /// # Errors
    /// What is expected.
    pub fn parse(text: &str) -> Result<Scheme, String> {
        let colour = |name: &str| {
            let known = COLOURS.iter().find(|(known, _)| *known == name.trim());
            known.map(|(_, colour)| Style::new().fg_color(colour.map(Into::into)))
        };
        let all: Option<Vec<Style>> =
            text.split([',', ' ']).filter(|n| !n.is_empty()).map(colour).collect();
        match all.as_deref() {
            Some(&[keyword, id, name, value, score, reference]) => {
                Ok(Scheme { keyword, id, name, value, score, reference })
            }
            _ => {
                let names: Vec<&str> = COLOURS.iter().map(|(name, _)| *name).collect();
                Err(format!(
                    "six colours (keywords, ids, names, values, scores, references) of {}",
                    names.join(", ")
                ))
            }
        }
    }

    /// The listing in these colours.
    pub fn paint(&self, listing: &str) -> String {
        let mut out = String::with_capacity(listing.len() * 2);
        let mut refers = false;
        for line in listing.split_inclusive('\n') {
            let inner = line.starts_with('\t');
            let body = line.trim_start_matches('\t').trim_end_matches('\n');
            if inner {
                out.push('\t');
            }
            for (at, word) in words(body).into_iter().enumerate() {
                if at > 0 {
                    out.push(' ');
                }
                if at == 0 && !inner {
                    refers =
                        !matches!(word, "primitive" | "rsc_template" | "node" | "alert" | "role");
                }
                self.word(&mut out, word, at, inner, refers);
            }
            if line.ends_with('\n') {
                out.push('\n');
            }
        }
        out
    }

    fn word(&self, out: &mut String, word: &str, at: usize, inner: bool, refers: bool) {
        let mut put = |style: Style, text: &str| out.push_str(&format!("{style}{text}{style:#}"));
        if word == "\\" || word.starts_with(['<', '#']) {
            put(Style::new(), word);
        } else if let Some((name, value)) =
            word.split_once('=').filter(|(name, _)| !name.contains('"'))
        {
            put(self.name, name);
            put(Style::new(), "=");
            put(self.value, value);
        } else if at == 0 {
            put(self.keyword, word);
        } else if at == 1 && !inner {
            put(self.id, word);
        } else if word.ends_with(':') {
            put(self.score, word);
        } else {
            put(if refers { self.reference } else { Style::new() }, word);
        }
    }
}

/// The words of a line; a quoted text is one.
fn words(line: &str) -> Vec<&str> {
    let mut quoted = false;
    let blank = |c: char| {
        quoted ^= c == '"';
        c == ' ' && !quoted
    };
    line.split(blank).collect()
}

/// A listing with its keywords in capitals, where crmsh has them: at the beginning of lines.
pub fn capitals(listing: &str) -> String {
    let line = |line: &str| {
        let rest = line.strip_prefix('\t').unwrap_or(line);
        let word = rest.split(' ').next().unwrap_or_default();
        if word.contains(['=', ':', '<']) || matches!(word, "to" | "select") {
            return line.to_string();
        }
        line.replacen(word, &word.to_uppercase(), 1)
    };
    listing.lines().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTING: &str = "primitive a Dummy \\\n\tparams x=\"a b\" \\\n\top monitor interval=10s\ncolocation c inf: a b\n";

    #[test]
    fn colours_change_nothing_but_the_colours() {
        let scheme = Scheme::parse("yellow,normal,cyan,red,green,magenta").unwrap();
        let painted = scheme.paint(LISTING);
        assert_eq!(anstream::adapter::strip_str(&painted).to_string(), LISTING);
        for part in [
            "\x1b[33mprimitive\x1b[0m",
            "\x1b[31m\"a b\"\x1b[0m",
            "\x1b[32minf:\x1b[0m",
            "\x1b[35mb\x1b[0m",
        ] {
            assert!(painted.contains(part), "{part:?} not in {painted:?}");
        }
    }

    #[test]
    fn a_scheme_has_six_colours_that_exist() {
        for wrong in ["", "red", "red,red,red,red,red,pink", "red,red,red,red,red,red,red"] {
            assert!(Scheme::parse(wrong).is_err(), "{wrong}");
        }
    }
}
