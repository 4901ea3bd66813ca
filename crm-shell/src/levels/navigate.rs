//! Commands that every level has.

use crm_client::failure::Outcome;
use crm_language::message::Message;

use crate::command::Call;
use crate::level::Level;
use crate::session::Session;

/// `cd`
pub fn change(session: &mut Session, call: &Call<'_>) -> Outcome {
    let path = call.get(0).unwrap_or("..");
    if path.starts_with('/') {
        session.leave_to(1)?;
    }
    for step in path.split('/').filter(|s| !s.is_empty() && *s != ".") {
        if step == ".." {
            let depth = session.levels.len();
            session.leave_to(depth.saturating_sub(1))?;
            continue;
        }
        match Level::from_name(step) {
            Some(level) => session.levels.push(level),
            None => {
                return Err(Message::error(format!("cd: Not found: there is no level '{step}'"))
                    .at(call.place(0))
                    .into());
            }
        }
    }
    Ok(())
}

/// `up`
pub fn up(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let depth = session.levels.len();
    session.leave_to(depth.saturating_sub(1))
}

/// `quit`
pub fn quit(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let outcome = session.leave_to(1);
    if outcome.is_ok() {
        session.quit = true;
    }
    outcome
}
