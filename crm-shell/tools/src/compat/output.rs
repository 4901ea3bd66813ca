//! The output of a compatible command: text, XML, JSON, or nothing (O-1 to O-12).

use std::fs::File;
use std::io::{self, Write};

use crm_core::cib::Element;
use crm_core::scheduler::model::Release;

use super::console::{Console, Sink, Stream};
use crate::exit::Exit;
use crate::render::report::{Part, Style, write_text};

/// The version of the output's schema that we follow.
pub fn api_version(release: Release) -> &'static str {
    if release == Release::V3 { "2.42" } else { "2.25" }
}

/// Elements whose text is a document of its own, unless they have attributes.
const DOCUMENTS: &[&str] =
    &["content", "metadata", "output", "patchset", "updated", "xml", "xml-patchset"];
/// Those of them that releases before Pacemaker 3 have.
const OLDER_DOCUMENTS: &[&str] = &["metadata", "xml"];

/// The form of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Text(Style),
    /// For programs.
    Xml,
    /// For programs, too: only what has such a form, a line each. None of Pacemaker's.
    Json,
    /// The exit code alone.
    None,
}

/// What a command has said so far.
pub struct Output<'a> {
    console: Console<'a>,
    format: Format,
    /// Information lines are dropped in quiet text output.
    quiet: bool,
    release: Release,
    begun: bool,
    children: Vec<Element>,
    errors: Vec<String>,
}

impl<'a> Output<'a> {
    /// Nothing said yet.
    pub fn new(sink: &'a mut dyn Sink, format: Format, quiet: bool) -> Output<'a> {
        Output {
            console: Console::new(sink),
            format,
            quiet,
            release: Release::default(),
            begun: false,
            children: Vec::new(),
            errors: Vec::new(),
        }
    }

    /// Text has titles and items from now on, whatever was asked for.
    pub fn structure(&mut self) {
        if let Format::Text(style) = &mut self.format {
            *style = Style::Fancy;
        }
    }

    /// The output has the forms of this release from now on, unless it has those of a newer one already.
    pub fn follow(&mut self, release: Release) {
        if release == Release::V3 {
            self.release = release;
        }
    }

    /// The release whose forms the output has.
    pub fn release(&self) -> Release {
        self.release
    }

    /// Whether the output is XML.
    pub fn is_xml(&self) -> bool {
        self.format == Format::Xml
    }

    /// Whether nothing but what is essential is to be said.
    pub fn is_quiet(&self) -> bool {
        self.quiet && !self.is_xml()
    }

    /// A line that is never indented and vanishes in quiet mode and XML.
    pub fn info(&mut self, line: &str) {
        if matches!(self.format, Format::Text(_)) && !self.quiet {
            self.console.buffered(line);
            self.console.buffered("\n");
        }
    }

    /// An empty line, before a part that is not the first.
    pub fn space(&mut self) {
        if matches!(self.format, Format::Text(_)) && self.begun {
            self.console.buffered("\n");
        }
        self.begun = true;
    }

    /// A part of a text.
    pub fn text(&mut self, part: &Part) {
        if let Format::Text(style) = self.format {
            self.begun = true;
            let mut text = String::new();
            write_text(&mut text, part, style, 0);
            let has_items = !matches!(part, Part::Line(_) | Part::Space);
            if has_items {
                self.console.item(&text);
            } else {
                self.console.buffered(&text);
            }
        }
    }

    /// A child of the XML document.
    pub fn element(&mut self, element: Element) {
        if self.format == Format::Xml {
            self.children.push(element);
        }
    }

    /// A document in JSON.
    pub fn json(&mut self, value: &serde_json::Value) {
        if self.format == Format::Json {
            self.console.buffered(&format!("{value}\n"));
        }
    }

    /// An error, for standard error or the XML document.
    pub fn error(&mut self, line: &str) {
        match self.format {
            Format::Xml => self.errors.push(line.to_string()),
            Format::Text(_) | Format::Json | Format::None => self.console.error(line),
        }
    }

    /// What stands on standard error before a line of standard output.
    pub fn title(&mut self, text: &str) {
        self.console.title(text);
    }

    /// Writes what was said so far: another program takes this one's place.
    pub fn flush(&mut self) {
        self.console.finish();
    }

    /// A line for standard error whatever the format, as the library's log writes it.
    pub fn log(&mut self, line: &str) {
        self.console.error(line);
    }

    /// Ends the output; `request` is the command line of O-10.
    pub fn finish(mut self, request: &str, exit: Exit) -> Exit {
        if self.format == Format::Xml {
            let mut root = Element::new("pacemaker-result")
                .with("api-version", api_version(self.release))
                .with("request", request);
            for child in std::mem::take(&mut self.children) {
                root.push(child);
            }
            let mut status = Element::new("status")
                .with("code", exit.0.to_string())
                .with("message", exit.text());
            if !self.errors.is_empty() {
                let mut errors = Element::new("errors");
                for text in &self.errors {
                    errors.push(Element::new("error").with_text(text));
                }
                status.push(errors);
            }
            root.push(status);
            super::older_api::conform(&mut root);
            let cdata = if self.release == Release::V3 { DOCUMENTS } else { OLDER_DOCUMENTS };
            self.console.buffered(&root.to_pretty_with_cdata(cdata));
        }
        self.console.finish();
        exit
    }
}

/// The program as this process was called, with its path if that was typed.
fn as_called(program: &str) -> String {
    let called = std::env::args_os().next().map(std::path::PathBuf::from);
    let called = called.filter(|path| path.file_name().is_some_and(|name| name == program));
    called.map_or_else(|| program.to_string(), |path| path.to_string_lossy().into_owned())
}

/// A command line in one text; words with characters that a shell would touch are quoted.
pub fn request(program: &str, arguments: &[String]) -> String {
    let special = |c: char| c.is_whitespace() || "'\"\\$`&|;<>()[]{}*?!#~".contains(c);
    let mut line = as_called(program);
    for argument in arguments {
        line.push(' ');
        if argument.is_empty() || argument.contains(special) {
            line.push('\'');
            line.push_str(&argument.replace('\'', "'\\''"));
            line.push('\'');
        } else {
            line.push_str(argument);
        }
    }
    line
}

/// Sends standard output to a file (`--output-to`).
pub struct ToFile<'a> {
    file: File,
    errors: &'a mut dyn Sink,
}

impl<'a> ToFile<'a> {
    /// Creates the file.
    ///
    /// # Errors
    /// What the system says.
    pub fn create(path: &str, errors: &'a mut dyn Sink) -> io::Result<ToFile<'a>> {
        Ok(ToFile { file: File::create(path)?, errors })
    }
}

impl Sink for ToFile<'_> {
    fn write(&mut self, stream: Stream, text: &str) -> io::Result<()> {
        match stream {
            Stream::Out => self.file.write_all(text.as_bytes()),
            Stream::Err => self.errors.write(stream, text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Exit, Format, Output, request};
    use crate::compat::console::Collected;
    use crm_core::cib::Element;

    #[test]
    fn xml_ends_with_the_status() {
        let mut all = Collected::default();
        let mut output = Output::new(&mut all, Format::Xml, false);
        output.info("not shown");
        output.element(Element::new("actions"));
        output.error("no");
        output.finish("crm_simulate -x 'a b'", Exit::NO_SUCH);
        assert_eq!(
            all.out,
            "<pacemaker-result api-version=\"2.25\" request=\"crm_simulate -x 'a b'\">\n  \
             <actions/>\n  <status code=\"105\" message=\"No such object\">\n    <errors>\n      \
             <error>no</error>\n    </errors>\n  </status>\n</pacemaker-result>\n"
        );
    }

    #[test]
    fn requests_quote_what_a_shell_would_touch() {
        let words = ["-x".to_string(), "a b".to_string(), "c=1".to_string()];
        assert_eq!(request("crm_simulate", &words), "crm_simulate -x 'a b' c=1");
    }
}
