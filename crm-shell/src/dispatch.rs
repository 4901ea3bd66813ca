//! From a line of text to the command that it names, through levels and back.

use std::rc::Rc;

use crm_client::failure::{Failure, Outcome};
use crm_language::message::{Message, Place, Source};
use crm_language::{Content, Kind, Line, Word, lines, without_secrets};

use crate::command::{Action, Call, Command};
use crate::level::Level;
use crate::rules::ShellOption;
use crate::session::{JSON, Session};
use crate::{editor, help, rules, skill, table};

impl Session {
    /// Carries out a whole text, line by line. With errors nothing is committed in the end.
    pub fn run_text(&mut self, source: Source) {
        let source = Rc::new(source);
        for line in lines(&source.text) {
            let line = line.split(&source.text);
            self.run_line(&source, line);
            if self.quit || (self.lost && !self.interactive) {
                break;
            }
        }
    }

    /// Carries out one logical line.
    pub fn run_line(&mut self, source: &Rc<Source>, line: Line) {
        let place = |span| Some(Place { source: source.clone(), span });
        match line.content {
            Content::Blank => {}
            // Comments are kept by `load`; here they only explain the batch.
            Content::Comment(_) => {}
            Content::OpenQuote(at) => {
                let text = "syntax: the quote that is opened here is never closed";
                self.report(text.into(), place(at..at + 1));
            }
            Content::Words(mut words) => {
                let json = self.printer.json;
                if words.len() > 1 && words.last().is_some_and(|w| w.text == JSON) {
                    words.pop();
                    self.printer.json = true;
                }
                // A message needs the line of a file, but no mark under a command that has just been typed.
                let first = words.first().filter(|_| source.name.is_some());
                if let Err(failure) = self.execute(&words, source) {
                    self.report(failure, first.and_then(|word| place(word.span.clone())));
                }
                self.printer.json = json;
            }
        }
    }

    /// Carries out one line of words, which may lead through levels and back.
    ///
    /// # Errors
    /// The command is not known or failed.
    pub fn execute(&mut self, words: &[Word], source: &Rc<Source>) -> Outcome {
        self.begin_line(words);
        let outcome = self.carry_out(words, source);
        let line = std::mem::take(&mut self.line);
        if let Some(editor) = &mut self.editor {
            editor.end_line(&line);
        }
        outcome
    }

    /// Notes what is carried out, with the level that it is typed at.
    fn begin_line(&mut self, words: &[Word]) {
        let levels = self.levels.iter().map(|level| level.name()).filter(|name| !name.is_empty());
        let line = levels.chain(words.iter().map(|w| w.text.as_str()));
        self.line = without_secrets(line, &self.options.hidden());
        if let Some(editor) = &mut self.editor {
            editor.begin_line();
        }
    }

    fn carry_out(&mut self, words: &[Word], source: &Rc<Source>) -> Outcome {
        let depth = self.levels.len();
        let result = self.walk(words, source);
        match result {
            Ok(true) => Ok(()),
            Ok(false) => self.back_out(depth),
            Err(failure) => {
                // What failed does not stop what was done before from being kept or dropped.
                let keep = self.levels.len() > depth;
                if keep && !self.interactive {
                    let _ = self.leave_to(depth);
                } else {
                    self.levels.truncate(depth.max(1));
                }
                Err(failure)
            }
        }
    }

    /// Walks from level to level; true if the line ended in a level, which is then entered.
    fn walk(&mut self, words: &[Word], source: &Rc<Source>) -> Result<bool, Failure> {
        let mut rest = words;
        loop {
            let Some((name, arguments)) = rest.split_first() else { return Ok(true) };
            if name.text == "--help" || name.text == "-h" {
                let text = help::level(self.level());
                self.printer.print(&text);
                return Ok(false);
            }
            self.refuse_command_of_top_level(rest, source)?;
            let command = self.resolve(name, source)?;
            if let Action::Level(level) = command.action {
                self.levels.push(level);
                rest = arguments;
                continue;
            }
            if let Action::Entry(level, _) = command.action
                && let Some(next) = arguments.first()
                && table::names_command(level, &next.text)
            {
                self.levels.push(level);
                rest = arguments;
                continue;
            }
            if matches!(command.action, Action::Navigate(_)) && arguments.is_empty() {
                let call = Call { command, name, arguments, source };
                self.invoke(&call)?;
                return Ok(true);
            }
            let arguments = &rules::without_empty_arguments(command, arguments);
            let call = Call { command, name, arguments, source };
            self.invoke(&call)?;
            if let Action::Entry(level, _) = command.action
                && arguments.is_empty()
                && self.interactive
                && self.level() == Level::Root
            {
                // What it prints is an overview; the commands behind it are there for whoever wants more.
                self.levels.push(level);
                return Ok(true);
            }
            return Ok(matches!(command.action, Action::Navigate(_)));
        }
    }

    fn invoke(&mut self, call: &Call<'_>) -> Outcome {
        if matches!(call.get(0), Some("--help" | "-h")) && call.arguments.len() == 1 {
            let text = help::command(self.level(), call.command);
            self.printer.print(&text);
            return Ok(());
        }
        let own = if call.command.is_absent() {
            Vec::new()
        } else {
            rules::check_options(self.level(), call)?
        };
        if own.is_empty() {
            return self.invoke_checked(call);
        }
        let (before, mut arguments) =
            ((self.options.wait, self.options.force, self.options.answer), call.arguments.to_vec());
        for (at, option) in own.into_iter().rev() {
            arguments.remove(at);
            match option {
                ShellOption::Wait => self.options.wait = true,
                // It must not revive a batch that has failed.
                ShellOption::Force => self.options.force = !self.is_aborted(),
                ShellOption::Yes => self.options.answer = Some(true),
            }
        }
        let outcome = self.invoke_checked(&Call { arguments: &arguments, ..*call });
        // The commit of a command line follows later.
        if self.interactive || call.source.name.is_some() {
            (self.options.wait, self.options.force, self.options.answer) = before;
        }
        outcome
    }

    fn invoke_checked(&mut self, call: &Call<'_>) -> Outcome {
        let (least, most) = call.command.arguments;
        let given = call.arguments.len();
        if given < least || most.is_some_and(|m| given > m) {
            let how_many = match most {
                Some(m) if m == least => format!("exactly {least}"),
                Some(m) if given > m => format!("at most {m}"),
                _ => format!("at least {least}"),
            };
            let plural = if how_many.ends_with(" 1") { "argument" } else { "arguments" };
            let typed = call.typed_name();
            let usage = call.typed_usage();
            let text = format!("{typed} takes {how_many} {plural}, not {given}; usage: {usage}");
            return Err(Message::error(text).at(call.place(given.saturating_sub(1))).into());
        }
        if let Some(skill) = skill::missing(&self.options, self.level(), call.command.name) {
            let text = format!("{} is for the skill level '{skill}'", call.command.name);
            let help = format!("'options skill-level {skill}', if you know what it does");
            return Err(Message::error(text).help(help).into());
        }
        match call.command.action {
            Action::Run(run) | Action::Navigate(run) | Action::Entry(_, run) => {
                let at = self.level();
                let name = match at {
                    Level::Root => call.command.name.to_string(),
                    _ => format!("{} {}", at.name(), call.command.name),
                };
                self.printer.begin();
                let begun = std::time::Instant::now();
                let outcome = self.run_in_batch(call, run);
                self.printer.end(&name);
                if self.options.debug {
                    // Not what it was called with: there may be a password in it.
                    let ms = begun.elapsed().as_secs_f64() * 1000.0;
                    let end = if outcome.is_ok() { "done" } else { "failed" };
                    self.printer.say(&Message::info(format!("{name}: {end} in {ms:.1} ms")));
                }
                outcome
            }
            Action::Absent(why) => {
                Err(Message::error(format!("{}: {why}", call.command.name)).into())
            }
            Action::Level(_) => Ok(()),
        }
    }

    /// Runs a command. In a batch, nothing changes after the first error, and what has changed until then is remembered.
    fn run_in_batch(
        &mut self,
        call: &Call<'_>,
        run: fn(&mut Session, &Call<'_>) -> Outcome,
    ) -> Outcome {
        if self.interactive {
            return run(self, call);
        }
        let changes = rules::changes(self.level(), call);
        if changes && self.is_aborted() {
            self.skipped += 1;
            if self.skipped == 1 {
                let text = "not run, because an earlier command has failed";
                self.printer.say(&Message::warning(text).at(call.place(usize::MAX)));
            }
            return Ok(());
        }
        let is_previewed =
            |it: &Session| it.editor.as_ref().is_some_and(|it| it.is_previewed && it.is_changed());
        let had_preview = is_previewed(self) && self.level() != Level::Configure;
        let outcome = run(self, call);
        self.failed_queries +=
            usize::from(outcome.is_err() && !self.lost && rules::is_query(self.level(), call));
        if had_preview && !is_previewed(self) {
            self.note("the changes that the dry run has shown are discarded");
        }
        let command = format!("crm {}", self.line);
        if changes && outcome.is_ok() && self.carried_out.last() != Some(&command) {
            self.carried_out.push(command);
        }
        outcome
    }

    /// `resource` and `node` are levels, but in `configure` they begin statements.
    fn refuse_command_of_top_level(&mut self, words: &[Word], source: &Rc<Source>) -> Outcome {
        let [first, second, ..] = words else { return Ok(()) };
        let Some(level) = Level::from_name(&first.text) else { return Ok(()) };

        let is_statement =
            self.level() == Level::Configure && Kind::from_keyword(&first.text).is_some();
        let is_named = |command: &Command| {
            let mut names = [command.name]
                .into_iter()
                .chain(command.aliases.iter().chain(command.old).copied());
            names.any(|name| name == second.text)
        };
        if !is_statement || !level.commands().iter().any(is_named) {
            return Ok(());
        }
        if level == Level::Node && editor::open(self)?.now.has_node(&second.text) {
            return Ok(());
        }

        let (first, second, span) = (&first.text, &second.text, first.span.start..second.span.end);
        let text = format!(
            "'{first} {second}' is a command of the top level; here it would define a {first} named {second}"
        );
        let place = Place { source: source.clone(), span };
        Err(Message::error(text).at(Some(place)).help("leave 'configure' with 'up' first").into())
    }

    fn resolve(&mut self, name: &Word, source: &Rc<Source>) -> Result<&'static Command, Failure> {
        let level = self.level();
        if name.text == "crm" {
            let place = Place { source: source.clone(), span: name.span.clone() };
            let message = Message::error("Unknown command 'crm'").at(Some(place));
            return Err(message
                .help("this is already the shell of crm, so leave that word out")
                .into());
        }

        let found = table::find(level, &name.text, self.interactive);
        // It reads the cluster and leaves uncommitted changes alone, so every level may use it.
        if matches!(found, table::Found::Guess(_) | table::Found::None(_))
            && name.text == "status"
            && let table::Found::Exact(status) = table::find(Level::Root, &name.text, false)
        {
            return Ok(status);
        }
        if matches!(found, table::Found::Guess(_) | table::Found::None(_))
            && level != Level::Root
            && Level::Root.commands().iter().any(|c| c.name == name.text)
        {
            // Better than a guess, and never run from here: it may want what is being edited.
            let text = format!("{}: Unknown command '{}'", level.name(), name.text);
            return Err(Message::error(text)
                .at(Some(Place { source: source.clone(), span: name.span.clone() }))
                .help("it is a command of the top level: use 'cd /' first")
                .into());
        }
        match found {
            table::Found::Exact(command) => Ok(command),
            table::Found::Old(command) => {
                let text = format!("'{}' is an old name; use '{}'", name.text, command.name);
                self.printer.say(&Message::warning(text));
                Ok(command)
            }
            table::Found::Guess(command) => {
                self.note(format!("'{}' is unknown; using '{}'", name.text, command.name));
                Ok(command)
            }
            table::Found::None(near) => {
                let at = if level == Level::Root {
                    String::new()
                } else {
                    format!("{}: ", level.name())
                };
                let mut message = Message::error(format!("{at}Unknown command '{}'", name.text))
                    .at(Some(Place { source: source.clone(), span: name.span.clone() }));
                let is_it = |c: &Command| c.name == name.text;
                let usual = [Level::Configure, Level::Cluster, Level::Resource, Level::Node];
                let mut homes = usual
                    .into_iter()
                    .filter(|it| level == Level::Root && it.commands().iter().any(is_it))
                    .peekable();
                if let Some(advice) = table::advice_instead_of(level, &name.text) {
                    message = message.help(advice);
                } else if homes.peek().is_some() {
                    let all =
                        Vec::from_iter(homes.map(|it| format!("'{} {}'", it.name(), name.text)));
                    message = message.help(format!("{} is there", all.join(" or ")));
                } else if !near.is_empty() {
                    message = message.help(format!("did you mean {}?", near.join(" or ")));
                }
                Err(message.into())
            }
        }
    }

    /// Goes back to a depth after a line that led through levels.
    fn back_out(&mut self, depth: usize) -> Outcome {
        if self.levels.len() <= depth {
            return Ok(());
        }
        self.leave_levels(depth, false)
    }

    /// Leaves levels down to a depth. Leaving `configure` asks whether to commit what changed; in
    /// a batch it commits.
    ///
    /// # Errors
    /// The commit failed.
    pub fn leave_to(&mut self, depth: usize) -> Outcome {
        self.leave_levels(depth, true)
    }

    fn leave_levels(&mut self, depth: usize, ask: bool) -> Outcome {
        let mut result = Ok(());
        while self.levels.len() > depth.max(1) {
            let left = self.levels.pop();
            if left == Some(Level::Configure) && !self.levels.contains(&Level::Configure) {
                result = editor::leave(self, ask);
                if ask && self.interactive && result.is_err() {
                    // What is not committed is still there, and so is its level.
                    self.levels.push(Level::Configure);
                    return result;
                }
            }
        }
        result
    }

    /// Ends a run: commits, or drops everything if there were errors. The exit status.
    pub fn finish(&mut self) -> u8 {
        let outcome = self.leave_to(1).and_then(|()| editor::finish(self));
        if let Err(failure) = outcome {
            self.report(failure, None);
        }
        if let Some(file) = self.edited.take().filter(|_| self.failed > 0) {
            crate::levels::configure::load::set_aside(self, file);
        }
        if let skipped @ 2.. = std::mem::take(&mut self.skipped) {
            self.warn(format!(
                "{skipped} commands were not run, because an earlier one has failed"
            ));
        }
        let carried_out = std::mem::take(&mut self.carried_out);
        if self.is_aborted() && !carried_out.is_empty() {
            self.warn(format!("already carried out:\n  {}", carried_out.join("\n  ")));
        }
        if self.failed == 0 { self.exit_status } else { 1 }
    }
}
