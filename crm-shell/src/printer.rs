//! Where output and messages of the shell go: a terminal, a pipe, JSON, or a text that a caller wants.

use std::io::{IsTerminal as _, Write as _};

use crm_client::failure::Outcome;
use crm_client::stdout;
use crm_language::message::{Message, Severity};
use crm_language::visible::visible;

/// Where output and messages go.
#[derive(Default)]
pub struct Printer {
    /// Colours in messages: standard error is a terminal.
    pub colour: bool,
    /// Colours and tables: standard output is a terminal.
    pub fancy: bool,
    /// Keywords of the configuration are shown in capitals.
    pub capitals: bool,
    /// Standard error is a terminal: long waits say there what they wait for.
    pub terminal: bool,
    /// Messages as JSON, one a line.
    pub json: bool,
    /// What is printed and said instead of written, for callers that want the text.
    pub captured: Option<String>,
    /// With `json`: what the command that runs has printed as text.
    plain: Option<String>,
    last: Option<String>,
    errors: usize,
}

/// How a printer was before its text was diverted.
pub struct Outer {
    json: bool,
    plain: Option<String>,
    captured: Option<String>,
}

impl Printer {
    /// Colours as `plain`, `color` (where there is a terminal that may have them) or `color-always`;
    /// `uppercase` has capitals for them.
    pub fn paint(&mut self, style: &str) {
        let is_dumb = std::env::var_os("TERM").is_some_and(|terminal| terminal == "dumb");
        let plain = is_dumb || std::env::var_os("NO_COLOR").is_some();
        let coloured = |terminal: bool| match style {
            "color-always" => true,
            "plain" | "uppercase" => false,
            _ => terminal && !plain,
        };
        self.capitals = style == "uppercase";
        self.colour = coloured(std::io::stderr().is_terminal());
        self.fancy = coloured(std::io::stdout().is_terminal());
    }

    /// Prints text for standard output; a missing line end is added.
    pub fn print(&mut self, text: &str) {
        if text.is_empty() {
            return;
        }
        let end = if text.ends_with('\n') { "" } else { "\n" };
        if let Some(plain) = &mut self.plain {
            plain.push_str(text);
            plain.push_str(end);
            return;
        }
        if let Some(captured) = &mut self.captured {
            captured.push_str(text);
            captured.push_str(end);
            return;
        }
        // A failure is reported when the process ends.
        let _ = stdout::write(&format!("{text}{end}"));
    }

    /// Prints a line at once, for output that has no end. False if nobody reads any more.
    pub fn line(&mut self, text: &str) -> bool {
        if let Some(captured) = &mut self.captured {
            captured.push_str(text);
            captured.push('\n');
            return true;
        }
        stdout::write(&format!("{text}\n")).is_ok()
    }

    /// Prints a value as one line of JSON.
    ///
    /// # Errors
    /// It has no form in JSON; nothing was printed.
    pub fn print_json(&mut self, value: &impl serde::Serialize) -> Outcome {
        let text = serde_json::to_string(value).map_err(|e| format!("JSON: {e}"))?;
        let plain = self.plain.take();
        self.print(&text);
        self.plain = plain;
        Ok(())
    }

    /// Turns to plain text that goes nowhere but to [`restore`](Printer::restore).
    pub fn divert(&mut self) -> Outer {
        Outer {
            json: std::mem::replace(&mut self.json, false),
            plain: self.plain.take(),
            captured: self.captured.replace(String::new()),
        }
    }

    /// What was printed since [`divert`](Printer::divert); everything is as before it.
    pub fn restore(&mut self, outer: Outer) -> String {
        self.json = outer.json;
        self.plain = outer.plain;
        std::mem::replace(&mut self.captured, outer.captured).unwrap_or_default()
    }

    /// A command begins; with JSON, what it prints as text is kept until [`end`](Printer::end).
    pub fn begin(&mut self) {
        self.plain = self.json.then(String::new);
    }

    /// A command has ended: what it printed as text becomes one object with its lines.
    pub fn end(&mut self, command: &str) {
        let Some(plain) = self.plain.take().filter(|p| !p.is_empty()) else { return };
        let lines: Vec<&str> = plain.lines().collect();
        let object = serde_json::json!({ "command": command, "lines": lines });
        self.print(&object.to_string());
    }

    /// Says something on standard error; the same thing only once in a row.
    pub fn say(&mut self, message: &Message) {
        if message.severity == Severity::Error {
            self.errors += 1;
        }
        let text =
            if self.json { message.to_json().to_string() } else { message.render(self.colour) };
        if self.last.as_ref() == Some(&text) {
            return;
        }
        if let Some(captured) = &mut self.captured {
            captured.push_str(&text);
            captured.push('\n');
            return;
        }
        let mut out = std::io::stderr().lock();
        let shown = if out.is_terminal() { visible(&text) } else { text.as_str().into() };
        let _ = writeln!(out, "{shown}");
        self.last = Some(text);
    }

    /// Lets the next message be printed even if it equals the last one.
    pub fn forget_last_message(&mut self) {
        self.last = None;
    }

    /// How many errors were said so far.
    pub fn errors(&self) -> usize {
        self.errors
    }
}

/// Names side by side, in lines of a width.
pub fn wrap(names: &[&str], width: usize) -> String {
    let mut out = String::new();
    let mut line = 0;
    for name in names {
        if line > 0 && line + name.len() + 1 > width {
            out.push_str("\n  ");
            line = 0;
        } else if line > 0 {
            out.push(' ');
            line += 1;
        }
        out.push_str(name);
        line += name.len();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_json_text_becomes_lines_and_values_stay_as_they_are() {
        let mut printer =
            Printer { json: true, captured: Some(String::new()), ..Printer::default() };
        printer.begin();
        printer.print("a\nb");
        assert!(printer.print_json(&serde_json::json!({ "x": 1 })).is_ok());
        printer.end("node show");
        printer.begin();
        printer.end("node online");
        let expected = "{\"x\":1}\n{\"command\":\"node show\",\"lines\":[\"a\",\"b\"]}\n";
        assert_eq!(printer.captured.as_deref(), Some(expected));
    }
}
