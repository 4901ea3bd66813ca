//! The past as a session sees it: of its cluster, and without its secrets.

use crm_client::failure::{Failure, Outcome};
use crm_client::history::{History, Source};
use crm_core::cib::Element;
use crm_language::message::Message;

use crate::session::Session;

/// Asks the history of the session.
///
/// # Errors
/// There is no past: a file has none.
pub fn past<T>(
    session: &mut Session,
    ask: impl FnOnce(&mut History, &mut dyn crm_client::access::Access) -> crm_client::Result<T>,
) -> Result<T, Failure> {
    let hidden = session.options.hidden();
    let mut live = session.shadow.is_some().then(crm_client::access::origin);
    let Session { history, access, .. } = session;
    history.secrets = crm_core::redact::Concealer::new(&hidden);
    // A copy of the configuration has no past; the cluster it was made of has.
    let access = live.as_mut().unwrap_or(access);
    if history.source == Source::Live && !access.is_live() {
        return Err(Message::error(
            "history needs a running cluster or a report, and a CIB file is in use",
        )
        .help("'history source DIRECTORY' reads what 'crm report' has collected")
        .into());
    }
    Ok(ask(history, access.as_mut())?)
}

/// Sets out to look at events as they come from the daemon: secrets are left out of them.
///
/// # Errors
/// A pattern of secrets cannot be read.
pub fn prepare(session: &mut Session) -> Outcome {
    let hidden = session.options.hidden();
    session.history.secrets = crm_core::redact::Concealer::new(&hidden);
    Ok(())
}

/// The document that a transition was planned from.
///
/// # Errors
/// It is not kept here, or there is no past.
pub fn input(session: &mut Session, name: &str) -> Result<Element, Failure> {
    past(session, |history, access| history.document(access, Some(name)))
}
