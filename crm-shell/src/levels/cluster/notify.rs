//! `cluster notify`: the recipients of the built-in notifications.

use crm_api::observation::Deliveries;
use crm_api::topic::Topic;
use crm_client::notifications::{self, Destination};
use crm_core::alerts::MAIL;
use crm_language::message::Message;
use serde_json::json;

use crate::request::with_client;
use crate::session::{Call, Failure, Outcome, Session};

pub const HELP: &str = "\
The cluster sends one message when an incident or a loss of protection begins, and one when it ends.
add: a mail address, which needs sendmail on every node, or the URL of a webhook, which is stored as a secret.
remove: an address, a host, a URL, or an ID from the list.
test: every online node sends a message to every recipient. The exit status is 1 if one of them fails.";

const ADD: &str = "'crm cluster notify add ADDRESS-OR-URL' adds one";

pub fn notify(session: &mut Session, call: &Call<'_>) -> Outcome {
    let names: Vec<&str> = call.arguments.iter().skip(1).map(|it| it.text.as_str()).collect();
    match (call.get(0), names.is_empty()) {
        (None | Some("list"), true) => list(session),
        (Some("test"), true) => test(session),
        (Some("add"), false) => add(session, &names),
        (Some("remove"), false) => {
            crate::editor::settle(session)?;
            Ok(with_client(session, |client| {
                names.iter().try_for_each(|name| client.remove_recipient(name))
            })?)
        }
        _ => Err(call.usage()),
    }
}

fn add(session: &mut Session, names: &[&str]) -> Outcome {
    let all: Vec<Destination> =
        names.iter().map(|name| Destination::parse(name)).collect::<Result<_, _>>()?;
    crate::editor::settle(session)?;
    with_client(session, |client| all.iter().try_for_each(|it| client.add_recipient(it)))?;
    if let Err(reason) = notifications::sendmail()
        && all.iter().any(|it| matches!(it, Destination::Mail(_)))
    {
        session.printer.say(&Message::warning(reason).help("install it on every node"));
    }
    session.note("'crm cluster notify test' sends a test message from every node");
    Ok(())
}

fn list(session: &mut Session) -> Outcome {
    let all = notifications::recipients(&session.access.cib_without_history()?);
    let rows = all.iter().map(|it| {
        (&it.id, if it.path == MAIL { "mail" } else { "webhook" }, notifications::label(it))
    });
    if session.printer.json {
        return session.printer.print_json(&Vec::from_iter(
            rows.map(|(id, kind, to)| json!({ "id": id, "kind": kind, "to": to })),
        ));
    }
    rows.for_each(|(id, kind, to)| session.printer.print(&format!("{kind:<8} {to}  ({id})")));
    if all.is_empty() {
        session.note(format!("there is no recipient; {ADD}"));
    }
    Ok(())
}

fn test(session: &mut Session) -> Outcome {
    if notifications::recipients(&session.access.cib_without_history()?).is_empty() {
        return Err(Message::error("there is no recipient").help(ADD).into());
    }
    let (online, offline): (Vec<_>, Vec<_>) =
        session.access.state(None)?.members.into_iter().partition(|it| it.online);
    let mut results = Vec::new();
    for reply in session.access.query_nodes(
        &Topic::TestNotification,
        &Vec::from_iter(online.into_iter().map(|it| it.name)),
    )? {
        let deliveries: Deliveries = serde_json::from_slice(&reply.content)
            .unwrap_or_else(|_| vec![("any recipient".into(), Err(reply.trouble))]);
        results.extend(
            deliveries.into_iter().map(|(to, result)| (reply.node.clone(), to, result.err())),
        );
    }
    if session.printer.json {
        let rows = results
            .iter()
            .map(|(node, to, error)| json!({ "node": node, "to": to, "error": error }));
        session.printer.print_json(&Vec::from_iter(rows))?;
    }
    for (node, to, error) in &results {
        match error {
            Some(error) => {
                session.printer.say(&Message::error(format!("{node} cannot notify {to}: {error}")))
            }
            None if session.printer.json => {}
            None => session.printer.print(&format!("{node}: sent to {to}")),
        }
    }
    offline
        .iter()
        .for_each(|it| session.note(format!("{} is offline, and was not tested", it.name)));
    if results.iter().all(|(.., error)| error.is_none()) { Ok(()) } else { Err(Failure::Said) }
}
