//! The commands that a page of the guide shows, and what it says they print.
//!
//! They are in blocks of the kind `console`. `node1# COMMAND` is run on that host, and `$ COMMAND` on the reader's own
//! machine. A line that ends in a backslash continues, and `<<END` takes the lines up to `END` along. Lines below a command must appear in its output, in this order;
//! `...` stands for lines that do not matter, and for any text within a line.

/// A command of a page, and what it must print.
#[derive(Debug, PartialEq)]
pub struct Command {
    /// Where it is typed.
    pub host: String,
    /// What is typed.
    pub text: String,
    /// The lines below it.
    pub output: Vec<String>,
}

/// The commands of a page, or of a part of one.
pub fn commands(page: &str) -> Result<Vec<Command>, String> {
    let mut all: Vec<Command> = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if line != "```console" {
            continue;
        }
        let mut block = lines.by_ref().take_while(|l| *l != "```");
        let mut in_block = false;
        while let Some(line) = block.next() {
            let on_host = line.split_once("# ").filter(|(h, _)| is_host(h));
            let Some((host, first)) = on_host.or(line.strip_prefix("$ ").map(|text| ("", text)))
            else {
                let last = all.last_mut().filter(|_| in_block);
                last.ok_or_else(|| format!("no command before '{line}'"))?.output.push(line.into());
                continue;
            };
            in_block = true;
            let mut text = first.to_string();
            while text.ends_with('\\') {
                text += "\n";
                text += block.next().ok_or("the last line goes on")?;
            }
            if first.ends_with("<<END") {
                for more in block.by_ref() {
                    text += "\n";
                    text += more;
                    if more == "END" {
                        break;
                    }
                }
            }
            all.push(Command { host: host.into(), text, output: Vec::new() });
        }
    }
    Ok(all)
}

/// The first wanted line that does not come in its turn.
pub fn missing<'a>(output: &str, wanted: &'a [String]) -> Option<&'a str> {
    let mut lines = output.lines();
    let fits = |line: &str, pattern: &str| {
        let mut rest = line.trim();
        pattern.trim().split("...").all(|part| match rest.find(part.trim()) {
            Some(at) => {
                rest = &rest[at + part.trim().len()..];
                true
            }
            None => false,
        })
    };
    let wanted = wanted.iter().map(String::as_str).filter(|w| !matches!(w.trim(), "" | "..."));
    wanted.into_iter().find(|w| !lines.any(|line| fits(line, w)))
}

fn is_host(name: &str) -> bool {
    let kind = name.trim_end_matches(|c: char| c.is_ascii_digit());
    matches!(kind, "node" | "both" | "all" | "web" | "client")
}
