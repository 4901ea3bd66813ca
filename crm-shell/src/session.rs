//! One run of the shell: where it reads and writes, what is being edited, and how far it got.

use std::io::{IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;

use crm_client::access::Access;
pub use crm_client::failure::{Failure, Outcome};
use crm_client::history::History;
use crm_client::predict::Snapshot;
use crm_client::predict::Trial;
use crm_language::agents::Agents;
use crm_language::message::{Message, Place};
use crm_language::visible::visible;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::editor::Editor;
use crate::level::Level;
use crate::printer::Printer;

pub use crate::command::Call;
pub use crate::settings::Options;

/// What came from the terminal.
enum Typed {
    /// One line, without its end.
    Line(String),
    /// The end of the input.
    End,
    /// Ctrl-C.
    Interrupt,
}

fn typed() -> Typed {
    let mut line = Vec::new();
    let mut byte = [0];
    // Byte by byte: what follows the line is for the next reader. A Ctrl-C that comes just before
    // the read would not end it, so the read waits for something to read.
    loop {
        if crm_client::sys::interrupted() {
            return Typed::Interrupt;
        }
        let stdin = std::io::stdin();
        let mut wait = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        if matches!(poll(&mut wait, PollTimeout::from(100u8)), Ok(0) | Err(Errno::EINTR)) {
            continue;
        }
        match nix::unistd::read(std::io::stdin(), &mut byte) {
            Ok(0) => return Typed::End,
            Ok(_) if byte[0] == b'\n' => {
                return Typed::Line(String::from_utf8_lossy(&line).into_owned());
            }
            Ok(_) => line.push(byte[0]),
            Err(Errno::EINTR) => {}
            Err(_) => return Typed::End,
        }
    }
}

/// Asks for JSON: on the command line for everything, at the end of a line for that line.
pub const JSON: &str = "--json";

/// One run of the shell.
pub struct Session {
    /// The CIB, in a cluster or a file.
    pub access: Box<dyn Access>,
    /// Output and messages.
    pub printer: Printer,
    /// The agents of this machine.
    pub agents: Box<dyn Agents>,
    /// What was asked for.
    pub options: Options,
    /// Somebody types at the prompt.
    pub interactive: bool,
    /// Somebody is there to answer and to edit: at the prompt, or at the terminal where a single
    /// command was given.
    pub attended: bool,
    /// Where the prompt is; the first one is always the root.
    pub levels: Vec<Level>,
    /// The configuration that is being edited.
    pub editor: Option<Editor>,
    /// The CIB that `why` or `simulate` was last asked about.
    pub asked_about: Option<Snapshot>,
    /// The text of an `edit` outside the prompt, which is kept if its commit fails.
    pub edited: Option<tempfile::NamedTempFile>,
    /// The line that is carried out, without secrets; empty between two lines.
    pub line: String,
    /// Errors in this batch so far; a batch with errors commits nothing.
    pub failed: usize,
    /// How many commands of this batch were not run because of them.
    pub skipped: usize,
    /// How many of the failed commands of a batch were mere queries.
    pub failed_queries: usize,
    /// The commands of this batch that have changed something, without secrets.
    pub carried_out: Vec<String>,
    /// The exit status if no command fails, as `apply --check` or `health --nagios` has set it.
    pub exit_status: u8,
    /// The name of the shadow CIB in use.
    pub shadow: Option<String>,
    /// The past, as far as it was looked at.
    pub history: History,
    /// The configuration from wizards that was begun or chosen last.
    pub template: Option<String>,
    /// The status that `cibstatus` works on.
    pub trial: Option<Trial>,
    /// The cluster did not take what a batch wanted: it is not there, or went away meanwhile. The
    /// batch goes no further.
    pub lost: bool,
    /// Leave.
    pub quit: bool,
}

impl Session {
    /// A run over a CIB, with these agents to check against.
    pub fn new(access: Box<dyn Access>, agents: Box<dyn Agents>, options: Options) -> Session {
        Session {
            access,
            printer: Printer::default(),
            agents,
            options,
            interactive: false,
            attended: false,
            levels: vec![Level::Root],
            editor: None,
            asked_about: None,
            edited: None,
            line: String::new(),
            failed: 0,
            skipped: 0,
            failed_queries: 0,
            carried_out: Vec::new(),
            exit_status: 0,
            shadow: None,
            history: History::default(),
            template: None,
            trial: None,
            lost: false,
            quit: false,
        }
    }

    /// The innermost level.
    pub fn level(&self) -> Level {
        self.levels.last().copied().unwrap_or(Level::Root)
    }

    /// Whether an error keeps the rest of a batch from changing anything.
    pub fn is_aborted(&self) -> bool {
        self.failed > self.failed_queries && !self.options.force
    }

    /// Says why a command failed, and counts it.
    pub fn report(&mut self, failure: Failure, place: Option<Place>) {
        self.failed += 1;
        if let Failure::Message(message) = failure {
            let mut message = *message;
            if message.place.is_none() {
                message.place = place;
            }
            self.printer.say(&message);
        }
    }

    /// What a command prints as text.
    ///
    /// # Errors
    /// Those of the command.
    pub fn text_of(
        &mut self,
        run: impl FnOnce(&mut Session) -> Outcome,
    ) -> Result<String, Failure> {
        let outer = self.printer.divert();
        let outcome = run(self);
        let text = self.printer.restore(outer);
        outcome.map(|()| text)
    }

    /// Prints text; at the prompt, what is longer than the screen goes through the pager.
    pub fn page(&mut self, text: &str) {
        let shown = self.printer.captured.is_none() && !self.printer.json;
        let watched = self.interactive && shown && std::io::stdout().is_terminal();
        let long = |rows: u16| rows > 0 && text.lines().count() >= usize::from(rows);
        // Without a terminal, asking for its size starts other programs.
        if !(watched && ratatui::crossterm::terminal::size().is_ok_and(|(_, rows)| long(rows))) {
            return self.printer.print(text);
        }
        let program = self.options.value("pager");
        let child = std::process::Command::new("/bin/sh")
            .args(["-c", &program])
            .stdin(std::process::Stdio::piped())
            .spawn();
        let Ok(mut child) = child else { return self.printer.print(text) };
        if let Some(mut pipe) = child.stdin.take() {
            // Whoever has seen enough closes it.
            let _ = pipe.write_all(visible(text).as_bytes());
        }
        if !child.wait().is_ok_and(|status| status.success()) {
            self.warn(format!("the pager '{program}' failed; 'options pager cat' disables paging"));
            self.printer.print(text);
        }
    }

    /// Whether the output is for a script that was written for crmsh.
    pub(crate) fn wants_crmsh_format(&self) -> bool {
        self.options.value("status_format") == "crmsh"
            && !self.printer.json
            && !std::io::stdout().is_terminal()
    }

    /// Says a warning.
    pub fn warn(&mut self, text: impl Into<String>) {
        self.printer.say(&Message::warning(text));
    }

    /// Says a note.
    pub fn note(&mut self, text: impl Into<String>) {
        self.printer.say(&Message::info(text));
    }

    /// Asks a question; without anybody to answer it is a no, and so is Ctrl-C.
    pub fn ask(&mut self, question: &str) -> bool {
        self.decide(question).unwrap_or(false)
    }

    /// Asks a question to which a no has consequences, too: `None` is neither, for Ctrl-C.
    pub fn decide(&mut self, question: &str) -> Option<bool> {
        decide(&self.options, self.attended, question)
    }
}

/// [`Session::decide`] for callers that have borrowed other parts of the session.
pub(crate) fn decide(options: &Options, attended: bool, question: &str) -> Option<bool> {
    if let Some(answer) = options.answer {
        return Some(answer);
    }
    if options.force {
        return Some(true);
    }
    if !attended {
        return Some(false);
    }
    loop {
        let mut out = std::io::stdout().lock();
        let _ = write!(out, "{question} (y/n)? ").and_then(|()| out.flush());
        let line = match typed() {
            Typed::Line(line) => line,
            Typed::End => return Some(false),
            Typed::Interrupt => return None,
        };
        match line.trim().to_ascii_lowercase().as_str() {
            "y" | "yes" => return Some(true),
            "n" | "no" => return Some(false),
            _ => {}
        }
    }
}
