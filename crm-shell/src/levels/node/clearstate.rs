//! `node clearstate`: an administrator confirms that a node is off.

use crm_client::failure::Outcome;
use crm_client::{Action, Error};

use super::explain;
use crate::command::Call;
use crate::request;
use crate::session::Session;

pub(super) fn run(session: &mut Session, call: &Call<'_>) -> Outcome {
    let action = Action::ConfirmFencing(call.arguments[0].text.clone());
    let applied = request::attempt(session, &action)?.map_err(|error| match error {
        Error::Declined(_) => "clearstate: not done without a confirmation (-F or -y)".into(),
        _ => explain(session, "clearstate", error),
    })?;
    session.printer.print(&applied.fencing.unwrap_or_default());
    Ok(request::with_client(session, |client| client.resume_import())?)
}
