//! Turns the arguments of the command line into words.
//!
//! Quotes reach the shell when a script expands a variable, or when a program splits a line at its spaces. crmsh parses
//! its arguments again, which removes these quotes, but also the quotes and backslashes inside a password. Here, only
//! quotes that enclose a whole value are removed.

use crm_language::{Word, quote_word, words};

/// The words, and the line that messages show. An empty argument is the only word that is empty and not quoted.
pub fn read(given: &[String]) -> (String, Vec<Word>) {
    let parsed = &given[..start_of_foreign_text(given)];
    let mut line = String::new();
    let mut all: Vec<Word> = Vec::new();
    let mut next = 0;

    while let Some(argument) = given.get(next) {
        // In `set NAME VALUE`, an equals sign is a part of the value.
        let may_have_name = !matches!(&all[..], [.., verb, _] if verb.text == "set");
        let enclosed = parsed.get(next..).and_then(|rest| unquote(rest, may_have_name));
        let had_quotes = enclosed.is_some();
        let (text, count) = enclosed.unwrap_or_else(|| (argument.clone(), 1));
        let shown =
            if had_quotes { given[next..next + count].join(" ") } else { quote_word(&text) };
        next += count;

        if !line.is_empty() {
            line.push(' ');
        }
        let start = line.len();
        line.push_str(&shown);
        let quoted = shown != text && !argument.is_empty();
        all.push(Word { text, span: start..line.len(), quoted });
    }
    (line, all)
}

/// Whether the word is an empty argument, as from an unset variable.
pub fn is_empty(word: &Word) -> bool {
    word.text.is_empty() && !word.quoted
}

/// Where XML or the command line of another program begins. Their quotes are their own.
fn start_of_foreign_text(given: &[String]) -> usize {
    let start = given.windows(2).position(|pair| {
        pair[0] == "--" || pair[0].eq_ignore_ascii_case("xml") && pair[1].starts_with('<')
    });
    start.unwrap_or(given.len())
}

/// Reads `"value"` or `name="value"` from the first arguments. Returns the word, and how many arguments it spans.
fn unquote(given: &[String], may_have_name: bool) -> Option<(String, usize)> {
    let first = given.first()?;
    let opening = first.find(['"', '\''])?;
    let prefix = &first[..opening];
    let is_name = prefix.strip_suffix('=').is_some_and(|name| !name.contains(['=', '\\']));
    let begins_value = prefix.is_empty() || may_have_name && (is_name || prefix == "xpath:");
    if !begins_value {
        return None;
    }

    // The caller's shell has already removed the quotes around an argument with spaces.
    let parts = given.iter().take_while(|part| !part.contains(char::is_whitespace));
    let mut text = String::new();
    for (count, part) in (1..).zip(parts) {
        text.push_str(part);
        match after_closing_quote(&text[opening..]) {
            Some("") => return Some((words(&text, 0).ok()?.pop()?.text, count)),
            Some(_) => return None,
            None => text.push(' '),
        }
    }
    None
}

/// What follows the quotation with which the text begins.
fn after_closing_quote(text: &str) -> Option<&str> {
    let mut rest = text.chars();
    let quote = rest.next()?;
    loop {
        match rest.next()? {
            '\\' if quote == '"' => _ = rest.next(),
            found if found == quote => return Some(rest.as_str()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Arguments and words are separated by `|`.
    fn parsed(given: &str) -> String {
        let given: Vec<String> = given.split('|').map(String::from).collect();
        let (line, all) = read(&given);
        assert_eq!(words(&line, 0).as_ref(), Ok(&all), "messages show the same words");
        Vec::from_iter(all.into_iter().map(|word| word.text)).join("|")
    }

    #[test]
    fn quotes_around_a_value_are_removed() {
        for (given, expected) in [
            (r#"a="s3cret"|b='ü'|c="""#, "a=s3cret|b=ü|c="),
            (r#"a="two||words"|b=1"#, "a=two  words|b=1"),
            (r#"$id="options"|xpath:"//nodes""#, "$id=options|xpath://nodes"),
            (r#"set|envfile|"/x""#, "set|envfile|/x"),
            (r#"a='"kept"'|b="x\"y""#, r#"a="kept"|b=x"y"#),
        ] {
            assert_eq!(parsed(given), expected);
        }
    }

    #[test]
    fn all_other_quotes_and_backslashes_stay() {
        for given in [
            r#"a=it's|b=it's|c=x"y"z|d=x\y|e=x\"#,
            r#"a="x|b="y|c='z"#,
            r#"a="x"y|b="x"y"|c=x"y"|d=""#,
            r#"a=--name="x"|b={"k":"v"}"#,
            r#"a="two words"|b=it's "so""#,
            r#"set|options|--name="x""#,
            r#"roll|--|echo|"x""#,
            r#"xml|<primitive|id="a"|type="b"/>"#,
        ] {
            assert_eq!(parsed(given), given);
        }
    }
}
