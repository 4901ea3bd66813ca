//! Tickets.

use crm_client::describe::ctime;
use crm_client::failure::Outcome;
use crm_client::{Error, TicketChange};
use crm_core::cib::Element;
use crm_core::model::status::tickets::{self, Ticket};
use crm_language::message::Message;
use serde_json::json;

use crate::command::{Action, Argument, Call, Command};
use crate::editor::{self, open};
use crate::session::Session;

/// Its commands.
pub const COMMANDS: &[Command] = &[Command::new(
    "ticket",
    "ticket {show|time|grant|revoke|standby|activate|delete} [<ticket>]",
    "show or change the tickets of this site",
    (1, Some(2)),
    &[Argument::OneOf(&["show", "time", "grant", "revoke", "standby", "activate", "delete"])],
    Action::Run(ticket),
)];

fn ticket(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (action, name) = (call.arguments[0].text.clone(), call.get(1).map(str::to_string));
    if let Some(wanted) = TicketChange::ALL.into_iter().find(|change| change.word() == action) {
        return change(session, call, wanted);
    }
    editor::settle(session)?;
    session.editor = None;
    let cib = Element::clone(&open(session)?.base);
    let all: Vec<Ticket<'_>> = tickets::all(&cib).collect();
    session.editor = None;
    match action.as_str() {
        "show" | "time" => {
            let mut out = String::new();
            for t in &all {
                let id = t.id();
                if name.as_deref().is_some_and(|n| n != id) {
                    continue;
                }
                if action == "time" {
                    out.push_str(&match t.last_granted() {
                        Some(at) => format!("ticket {id} last time granted on {}\n", ctime(at)),
                        None => format!("ticket {id} was never granted\n"),
                    });
                    continue;
                }
                let granted = if t.is_granted() { "granted" } else { "revoked" };
                let standby = if t.is_standby() { ", in standby" } else { "" };
                out.push_str(&format!("ticket {id} is {granted}{standby}\n"));
            }
            if session.printer.json {
                let mut tickets = all;
                tickets.retain(|t| name.is_none() || name.as_deref() == Some(t.id()));
                let value = |t: &Ticket<'_>| json!({ "name": t.id(), "granted": t.is_granted(), "standby": t.is_standby(), "last_granted": t.last_granted() });
                return session.printer.print_json(&tickets.iter().map(value).collect::<Vec<_>>());
            }
            if let (true, Some(name)) = (out.is_empty(), name) {
                return Err(Message::error(format!("ticket {name} does not exist"))
                    .at(call.place(1))
                    .into());
            }
            session.printer.print(&out);
            Ok(())
        }
        other => Err(Message::error(format!("site: Unknown command 'ticket {other}'"))
            .at(call.place(0))
            .into()),
    }
}

fn change(session: &mut Session, call: &Call<'_>, change: TicketChange) -> Outcome {
    let error = |text: &str| Message::error(format!("site: {}: {text}", change.word()));
    let name = call.get(1).ok_or_else(|| error("which ticket?").at(call.place(0)))?;
    match crate::request::attempt(session, &crm_client::Action::Ticket(name.into(), change))? {
        Err(Error::Declined(_)) => {
            Err(error("not done without a confirmation").help("confirm with -F or -y").into())
        }
        outcome => Ok(outcome.map(drop)?),
    }
}
