//! The client: its settings, its messages, reading the cluster's state, and waiting.

use std::time::Duration;

use crm_core::cib::Element;
use crm_language::agents::Agents;
use crm_language::draft::Checks;
use crm_language::message::Message;

use crate::access::Access;
use crate::dampening;
use crate::error::{Error, Result};
use crate::overview::{self, Overview};
use crate::question::Question;
use crate::revisions;

/// How long the cluster may take to carry out a change, apart from operations with a longer timeout.
pub const WAIT: Duration = Duration::from_secs(120);

/// How a client treats its requests.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Commit even if the checks find errors, and move a resource even if it is not predicted to arrive.
    pub force: bool,
    /// After each change, wait for its outcome. A standby, a move or a ban that fails is then taken back.
    pub wait: bool,
    /// How strict the checks are.
    pub checks: Checks,
    /// Patterns for the names of parameters whose values are masked in differences and recorded commands.
    pub hidden: Vec<String>,
}

impl Default for Settings {
    fn default() -> Settings {
        let hidden = vec![crm_core::redact::RULE.into()];
        Settings { force: false, wait: false, checks: Checks::Strict, hidden }
    }
}

/// An interactive front end. Without one, a client collects its messages, and answers every question with yes.
pub trait Observer {
    /// Receives a note, a warning, or a finding of the checks.
    fn report(&mut self, message: Message);

    /// Answers a question.
    fn confirm(&mut self, question: &Question) -> bool;

    /// Waits until the cluster is idle, for example while it shows the progress.
    ///
    /// # Errors
    /// The timeout has expired, or the user has interrupted the wait.
    fn wait(&mut self, access: &mut dyn Access, timeout: Duration) -> Result<()>;
}

/// Reads and changes a running cluster or a CIB file.
pub struct Client<'a> {
    /// How requests are treated.
    pub settings: Settings,
    pub(crate) access: &'a mut dyn Access,
    pub(crate) agents: Option<&'a mut dyn Agents>,
    observer: Option<&'a mut dyn Observer>,
    messages: Vec<Message>,
}

impl<'a> Client<'a> {
    /// A client with the default settings. Nothing is read before the first request.
    pub fn new(access: &'a mut dyn Access) -> Client<'a> {
        let settings = Settings::default();
        Client { settings, access, agents: None, observer: None, messages: Vec::new() }
    }

    /// Checks changed resources against the metadata of these agents. Without agents, those checks are skipped.
    #[must_use]
    pub fn with_agents(self, agents: &'a mut dyn Agents) -> Client<'a> {
        Client { agents: Some(agents), ..self }
    }

    /// Passes messages, questions and waits to an observer.
    #[must_use]
    pub fn with_observer(self, observer: &'a mut dyn Observer) -> Client<'a> {
        Client { observer: Some(observer), ..self }
    }

    /// The notes, warnings and findings since the last call, including those of failed requests. Empty if there is an
    /// observer.
    pub fn take_messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }

    /// The CIB, as far as the user may read it.
    ///
    /// # Errors
    /// [`Error::Unreadable`].
    pub fn cib(&mut self) -> Result<Element> {
        self.access.cib().map_err(Error::Unreadable)
    }

    /// Reads the CIB in order to change it. Reports an error message, but succeeds, if the CIB has no schema to
    /// validate the change against.
    ///
    /// # Errors
    /// [`Error::Unreadable`].
    pub fn cib_for_change(&mut self) -> Result<Element> {
        let cib = self.cib()?;
        if cib.attr("validate-with") == Some("none") {
            let text = "schema 'none' does not exist, so nothing is checked against one";
            let help = "set validate-with of the document to a schema, such as pacemaker-3.9";
            self.report(Message::error(text).help(help));
        }
        Ok(cib)
    }

    /// The revision of a CIB that this client has just read.
    ///
    /// # Errors
    /// ACLs hide the version attributes, and the daemon does not answer.
    pub fn revision(&mut self, cib: &Element) -> Result<String> {
        Ok(revisions::of(cib, self.access)?)
    }

    /// The state of the cluster: problems, nodes, resources, and what it is doing.
    ///
    /// # Errors
    /// The CIB cannot be read, or has an unknown schema.
    pub fn overview(&mut self) -> Result<Overview> {
        let cib = self.cib()?;
        overview::take(self.access, &cib)
    }

    /// Waits until the cluster is idle, and has the [attributes](crate::dampening) that its rules need. Returns at once
    /// for a CIB file.
    ///
    /// # Errors
    /// [`Error::Access`] with a timeout, or if the daemon does not answer.
    pub fn wait(&mut self, timeout: Duration) -> Result<()> {
        if !self.access.is_live() {
            return Ok(());
        }

        self.wait_until_idle(timeout)?;
        if dampening::await_first_values(self.access, timeout) {
            self.wait_until_idle(timeout)?;
        }
        Ok(())
    }

    pub(crate) fn wait_until_idle(&mut self, timeout: Duration) -> Result<()> {
        if let Some(observer) = &mut self.observer {
            return observer.wait(self.access, timeout);
        }

        // With a timeout, the daemon replies only when the cluster is idle.
        self.access.state(Some(timeout))?;
        Ok(())
    }

    /// Passes a message to the observer, or keeps it for [`take_messages`](Self::take_messages).
    pub(crate) fn report(&mut self, message: Message) {
        match &mut self.observer {
            Some(observer) => observer.report(message),
            None => self.messages.push(message),
        }
    }

    pub(crate) fn note(&mut self, text: impl Into<String>) {
        self.report(Message::info(text));
    }

    pub(crate) fn warn(&mut self, text: impl Into<String>) {
        self.report(Message::warning(text));
    }

    /// Whether a user at a terminal may follow the request.
    pub(crate) fn has_observer(&self) -> bool {
        self.observer.is_some()
    }

    /// Whether the user confirms. Without an observer, the answer is yes.
    pub(crate) fn ask(&mut self, question: &Question) -> bool {
        self.observer.as_mut().is_none_or(|observer| observer.confirm(question))
    }

    /// Asks a question, and fails with [`Error::Declined`] if the answer is no.
    pub(crate) fn require(&mut self, question: Question) -> Result<()> {
        if self.ask(&question) { Ok(()) } else { Err(Error::Declined(question)) }
    }
}
