//! Splits a line of a script into its commands. That is exact enough to tell a command from a message, also in other
//! languages than the shell's.

/// Words that may precede a command.
const PREFIXES: &[&str] = &[
    "if", "then", "elif", "else", "do", "while", "until", "sudo", "exec", "nohup", "command",
    "env", "sh", "bash", "source", ".", "-c",
];
/// Commands whose arguments are only text.
const MESSAGES: &[&str] =
    &["echo", "printf", "print", "logger", "log", "mail", "mailx", "sendmail"];

/// The last part of a path.
pub fn base(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word)
}

fn split(line: &str) -> Vec<String> {
    let (mut all, mut text, mut quote) = (Vec::new(), String::new(), None);
    // The commands around a substitution, each with its open quote and the character that ends the substitution.
    let mut outer: Vec<(String, Option<char>, char)> = Vec::new();
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        if let Some((around, own, _)) = outer.pop_if(|(.., end)| *end == c && quote.is_none()) {
            all.push(std::mem::replace(&mut text, around));
            quote = own;
            continue;
        }
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (Some('\''), _) => text.push(c),
            (_, '\\') => text.extend(chars.next()),
            (_, '`') => outer.push((std::mem::take(&mut text), quote.take(), '`')),
            (_, '$') if chars.next_if_eq(&'(').is_some() => {
                outer.push((std::mem::take(&mut text), quote.take(), ')'));
            }
            (None, '"' | '\'') => quote = Some(c),
            (None, '#') if text.is_empty() || text.ends_with(char::is_whitespace) => break,
            (None, ';' | '|' | '&' | ')') => all.push(std::mem::take(&mut text)),
            _ => text.push(c),
        }
    }
    all.push(text);
    all.extend(outer.into_iter().map(|(text, ..)| text));
    all
}

/// The words of each command in a line, without those that only print something.
pub fn commands(line: &str) -> Vec<Vec<String>> {
    let words = |text: String| {
        // "grep [k]eepalived" does not find itself.
        let text = text.replace("[k]", "k");
        let words = text.split(|c: char| !c.is_alphanumeric() && !"_./-@$".contains(c));
        let words = words.filter(|word| !word.is_empty());
        words.skip_while(|word| PREFIXES.contains(&base(word))).map(str::to_owned).collect()
    };
    let does_something =
        |words: &Vec<String>| words.first().is_some_and(|word| !MESSAGES.contains(&base(word)));
    split(line).into_iter().map(words).filter(does_something).collect()
}
