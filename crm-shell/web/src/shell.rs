//! A shell session for one request, with its output captured as JSON.

use std::cell::RefCell;
use std::rc::Rc;

use crm_client::access::Access;
use crm_core::cib::Element;
use crm_language::message::Source;
use crm_language::{Word, quote_word};
use crm_shell::failure::Failure;
use crm_shell::session::{Options, Session};
use serde_json::Value;

use crate::app::App;
use crate::error::{Error, Result};
use crate::guard::{Guard, Terms, revision_of};

pub struct Shell {
    pub session: Session,
    pub terms: Rc<RefCell<Terms>>,
    /// The diagnostics so far.
    pub messages: Vec<Value>,
    /// The last value that a command printed.
    output: Value,
}

impl Shell {
    /// A session that sees one version of the CIB.
    pub fn reading(app: &App, user: &str) -> Shell {
        Shell::over(app, app.cluster.access(user), None, Some(None))
    }

    /// A session that may change the cluster.
    pub fn writing(app: &App, user: &str) -> Shell {
        Shell::over(app, app.cluster.access(user), None, None)
    }

    /// A session on a scratch copy, with the cluster's revision history.
    pub fn scratch(app: &App, user: &str, copy: Box<dyn Access>) -> Shell {
        Shell::over(app, copy, Some(app.cluster.access(user)), None)
    }

    fn over(
        app: &App,
        inner: Box<dyn Access>,
        history: Option<Box<dyn Access>>,
        cache: Option<Option<Element>>,
    ) -> Shell {
        let terms = Rc::<RefCell<Terms>>::default();
        let guard = Guard { inner, history, cache, terms: terms.clone() };
        // The request is the confirmation.
        let mut options = Options { answer: Some(true), ..Options::default() };
        // The default for a file masks less.
        let secrets = crm_core::redact::secret_patterns();
        options.settings.insert("obscure_pattern".into(), secrets.collect::<Vec<_>>().join(" "));
        let mut session = Session::new(Box::new(guard), app.cluster.agents(&app.built_in), options);
        session.printer.json = true;
        Shell { session, terms, messages: Vec::new(), output: Value::Null }
    }

    /// The CIB as the user may see it, and its revision.
    pub fn cib(&mut self) -> Result<(Element, String)> {
        let cib = self.session.access.cib()?;
        let revision = revision_of(&cib, self.session.access.as_mut())?;
        Ok((cib, revision))
    }

    /// Calls into the shell's library. A failure carries the diagnostics and the status of the daemon's refusal.
    pub fn with<T>(
        &mut self,
        work: impl FnOnce(&mut Session) -> std::result::Result<T, Failure>,
    ) -> Result<T> {
        self.session.printer.captured = Some(String::new());
        let outcome = work(&mut self.session);
        self.collect();
        outcome.map_err(|failure| self.explain(failure))
    }

    fn collect(&mut self) {
        let captured = self.session.printer.captured.take().unwrap_or_default();
        for value in captured.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            match value.get("severity").and(value.get("message")) {
                Some(_) if self.messages.contains(&value) => {}
                Some(_) => self.messages.push(value),
                None => self.output = value,
            }
        }
    }

    fn explain(&mut self, failure: Failure) -> Error {
        let is_said = matches!(failure, Failure::Said);
        let mut error = Error::from(failure);
        let first = self.messages.iter().find(|message| message["severity"] == "error");
        if let Some(text) = first.and_then(|m| m["message"].as_str()).filter(|_| is_said) {
            error.text = text.into();
        }
        // The shell tolerates some errors of the daemon; only one that it reports decides the status.
        if let Some((status, text)) = self.terms.borrow_mut().error.take()
            && error.text.contains(&text)
        {
            error.status = status;
        }
        error.messages.splice(..0, std::mem::take(&mut self.messages));
        error
    }

    /// Runs one command and returns what it prints. The words are never parsed, so no value can add a command.
    pub fn run(&mut self, words: &[&str]) -> Result<Value> {
        let source = Rc::new(Source::default());
        let word = |text: &&str| Word { text: (*text).into(), span: 0..0, quoted: false };
        let words: Vec<Word> = words.iter().map(word).collect();
        self.with(|session| {
            session.execute(&words, &source)?;
            crm_shell::editor::finish(session)?;
            if session.failed > 0 { Err(Failure::Said) } else { Ok(()) }
        })?;
        Ok(self.output.take())
    }
}

/// Refuses a name that a command would take for an option.
pub fn name(text: &str) -> Result<&str> {
    match text.is_empty() || text.starts_with('-') || text.contains(char::is_control) {
        true => Err(Error::invalid(format!("{text:?} is not a valid name"))),
        false => Ok(text),
    }
}

/// Words as one line of the crm language.
pub fn statement<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    let quoted = |word: &str| match word.split_once('=') {
        Some((name, value)) if crm_language::is_bare(name) => {
            format!("{name}={}", quote_word(value))
        }
        _ => quote_word(word),
    };
    words.into_iter().map(quoted).collect::<Vec<_>>().join(" ")
}

/// Words as a command line that can be pasted into a POSIX shell.
pub fn command_line(words: &[String]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.:=/@+,".contains(c);
    let quoted = |word: &String| match !word.is_empty() && word.chars().all(is_plain) {
        true => word.clone(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    };
    format!("crm {}", words.iter().map(quoted).collect::<Vec<_>>().join(" "))
}
