//! `resource restart`

use std::time::Duration;

use crm_client::resources::restart::{Restart, are_over};
use crm_language::message::Message;

use super::{at_least_one, owner, set_meta, targets};
use crate::command::Call;
use crate::daemon::idle_within;
use crate::editor::{self, open};
use crate::failure::Outcome;
use crate::session::Session;

/// How long the stop or the start may take. The cluster continues after that.
const TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) fn restart(session: &mut Session, call: &Call<'_>) -> Outcome {
    at_least_one(call)?;
    if !session.access.is_live() {
        return set_meta(session, call, &call.texts(), "target-role", "Started");
    }
    editor::settle(session)?;
    crm_client::problems::require_status(&session.access.cib()?)?;
    session.editor = None;
    let editor = open(session)?;
    let mut restarts = Vec::new();
    let mut notes: Vec<String> = Vec::new();
    for (at, word) in call.texts().iter().enumerate() {
        for id in targets(&editor.now, word, call, at)? {
            let restart = Restart::prepare(&editor.base, &owner(&editor.now, &id));
            let restart = restart.map_err(|why| Message::error(why).at(call.place(at)))?;
            if !restart.was_running() {
                // Only a tag stands for resources with other names.
                if id != *word {
                    notes.push(format!("skipping {id} of the tag {word}: it is not running"));
                    continue;
                }
                notes.push(format!("{id} is not running; starting it with target-role=Started"));
            }
            restarts.push(restart);
        }
    }
    for note in notes {
        session.note(note);
    }
    let (running, stopped): (Vec<&Restart>, Vec<&Restart>) =
        restarts.iter().partition(|restart| restart.was_running());
    let stopped: Vec<String> = stopped.iter().map(|restart| restart.id().to_owned()).collect();
    set_meta(session, call, &stopped, "target-role", "Started")?;
    session.editor = None;
    crm_client::resources::edit(session.access.as_mut(), &session.line, |cib| {
        running.iter().for_each(|restart| restart.request(cib.child_or_insert("configuration")));
    })?;
    loop {
        idle_within(session, TIMEOUT)?;
        if are_over(session.access.as_mut())? {
            break;
        }
    }
    let cib = session.access.cib()?;
    for restart in &restarts {
        let id = restart.id();
        restart.verify(&cib).map_err(|why| {
            Message::error(format!("the restart of {id} has failed: {why}"))
                .help(format!("'crm why {id}' shows the reason"))
        })?;
    }
    Ok(())
}
