//! The shell as a front end of the client library: its settings, messages and questions.

use std::time::Duration;

use crm_client::access::{Access, Note};
use crm_client::failure::Failure;
use crm_client::{Action, Applied, Client, Error, Observer, Question, Settings, Terms};
use crm_language::message::Message;

use crate::command::Call;
use crate::level::Level;
use crate::printer::Printer;
use crate::progress::Progress;
use crate::session::{Options, Session, decide};
use crate::{daemon, editor};

struct Terminal<'a> {
    printer: &'a mut Printer,
    options: &'a Options,
    interactive: bool,
    attended: bool,
    /// Shown until the request ends.
    progress: Option<Progress>,
}

impl Observer for Terminal<'_> {
    fn report(&mut self, message: Message) {
        self.printer.say(&message);
    }

    fn confirm(&mut self, question: &Question) -> bool {
        let ask = || decide(self.options, self.attended, &question.to_string()).unwrap_or(false);
        let answer = match question {
            Question::Inherit { .. } => match self.options.value("manage_children").as_str() {
                "never" => false,
                "ask" if self.interactive => ask(),
                _ => true,
            },
            Question::Rebase => !self.interactive || ask(),
            // Scripts only get the warning.
            Question::AcceptOutage => !self.attended || ask(),
            _ => ask(),
        };
        if let (Question::Fence(node), true) = (question, answer) {
            let text = format!("waiting for the fencing of {node}");
            self.progress = Some(Progress::begin(self.printer, text));
        }
        answer
    }

    fn wait(&mut self, access: &mut dyn Access, timeout: Duration) -> crm_client::Result<()> {
        daemon::wait_with_progress(self.printer, access, timeout)
    }
}

/// Calls the client library with the settings of the session. A batch ends if the cluster cannot be read or refuses a
/// commit.
///
/// # Errors
/// Those of `work`.
pub fn with_client<T>(
    session: &mut Session,
    work: impl FnOnce(&mut Client<'_>) -> crm_client::Result<T>,
) -> crm_client::Result<T> {
    let Session { access, agents, printer, options, .. } = session;
    let (interactive, attended) = (session.interactive, session.attended);
    let mut terminal = Terminal { printer, options, interactive, attended, progress: None };
    let mut client =
        Client::new(access.as_mut()).with_agents(agents.as_mut()).with_observer(&mut terminal);
    let Options { force, wait, checks, .. } = *options;
    client.settings = Settings { force, wait, checks, hidden: options.hidden() };
    let outcome = work(&mut client);
    if let Err(Error::Unreadable(_) | Error::Commit(_) | Error::Undecided(_)) = outcome {
        session.lost = session.access.is_live();
    }
    outcome
}

/// What the revision history records of the current line.
pub fn terms(session: &Session) -> Terms {
    let (command, reason) = (format!("crm {}", session.line), session.options.reason.clone());
    Terms { expected: None, note: Note { command, reason, ..Note::default() } }
}

/// Carries out an action at once, after what a batch has committed so far. The inner error is that of the action.
///
/// # Errors
/// The commits of the batch cannot be written.
pub fn attempt(
    session: &mut Session,
    action: &Action,
) -> Result<crm_client::Result<Applied>, Failure> {
    editor::settle(session)?;
    // Fencing does not change the configuration that was read.
    if !matches!(action, Action::Fence(_) | Action::ConfirmFencing(_)) {
        session.editor = None;
    }
    let terms = terms(session);
    Ok(with_client(session, |client| client.apply(action, terms)))
}

/// [`attempt`] with the error as the shell reports it.
///
/// # Errors
/// The action has failed.
pub fn apply(session: &mut Session, call: &Call<'_>, action: &Action) -> Result<Applied, Failure> {
    attempt(session, action)?.map_err(|error| {
        let near = error.resource().and_then(|id| similar_resource(session, id));
        match (explain(session, call, error), near) {
            (Failure::Message(it), Some(near)) => it.help(format!("did you mean '{near}'?")).into(),
            (failure, _) => failure,
        }
    })
}

/// The resource that an unknown ID is probably a misspelling of.
fn similar_resource(session: &mut Session, id: &str) -> Option<String> {
    let cib = session.access.cib_without_history().ok()?;
    let all = crm_core::model::change::resources(cib.child("configuration")?);
    crm_language::vocabulary::nearest(id, all.into_keys())
        .filter(|near| *near != id)
        .map(String::from)
}

/// An error of a command, at the argument that it is about.
pub fn explain(session: &Session, call: &Call<'_>, error: Error) -> Failure {
    if error.resource().is_some() { call.locate(error) } else { advise(session, error) }
}

/// An error with the advice that fits where the user is.
pub fn advise(session: &Session, error: Error) -> Failure {
    let next = match &error {
        Error::Undecided(_)
            if session.interactive && session.levels.contains(&Level::Configure) =>
        {
            "; what you typed is still here: once the daemon answers, 'commit' applies it, or reports that it is \
             already applied"
        }
        Error::Undecided(_) if session.interactive => {
            ": once the daemon answers, check with 'configure show', and repeat this command if the change is missing"
        }
        Error::Conflict(_) if !session.interactive => {
            return error
                .to_message()
                .help("repeat the change on top of theirs, if it still applies")
                .into();
        }
        Error::Declined(Question::Rebase) => {
            return "not committed; your changes are still here".into();
        }
        Error::Declined(Question::ManageNodeAddress) => {
            let help = "choose an address that no node has; 'crm -F' commits this one anyway";
            return Message::error("not committed").help(help).into();
        }
        _ => return error.into(),
    };
    error.to_message().help(format!("a commit is applied completely or not at all{next}")).into()
}
