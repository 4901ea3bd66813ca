//! `resource move`, `ban` and `clear`

use crm_client::failure::{Failure, Outcome};
use crm_client::resources::moves::Lifetime;
use crm_client::resources::names::require_node;
use crm_client::{Action, Error};
use crm_language::message::Message;

use super::{act, require};
use crate::command::Call;
use crate::editor::{self, open};
use crate::session::Session;

/// The arguments after the resource, which may come in any order.
#[derive(Default)]
struct Arguments {
    node: Option<String>,
    lifetime: Option<Lifetime>,
    force: bool,
    wait: bool,
}

fn arguments(session: &mut Session, call: &Call<'_>) -> Result<Arguments, Failure> {
    editor::settle(session)?;
    session.editor = None;
    let configuration = &open(session)?.now;
    require(configuration, call)?;
    let mut found = Arguments::default();
    for (at, word) in call.texts().into_iter().enumerate().skip(1) {
        match (word.as_str(), require_node(configuration, &word)) {
            ("force", _) => found.force = true,
            ("--wait", _) => found.wait = true,
            (_, Ok(())) if found.node.is_some() => {
                let text = format!("{word} is a second node; name only one");
                return Err(Message::error(text).at(call.place(at)).into());
            }
            (_, Ok(())) => found.node = Some(word),
            _ if Lifetime::resembles(&word) => found.lifetime = Some(word.parse()?),
            (_, Err(error)) => return Err(no_node(&word, &error).at(call.place(at)).into()),
        }
    }
    Ok(found)
}

fn no_node(name: &str, error: &Error) -> Message {
    Message { text: format!("node {name} not found"), ..error.to_message() }
}

pub(super) fn do_move(session: &mut Session, call: &Call<'_>) -> Outcome {
    let Arguments { node, lifetime, force, wait } = arguments(session, call)?;
    // At the prompt, a move without a target need not be forced in a file either.
    let force = force || node.is_none() && session.interactive && !session.access.is_live();
    let action = Action::Move { resource: call.arguments[0].text.clone(), node, lifetime, wait };
    apply(session, call, &action, force, false)
}

pub(super) fn ban(session: &mut Session, call: &Call<'_>) -> Outcome {
    let Arguments { node, lifetime, force, wait } = arguments(session, call)?;
    let action = Action::Ban { resource: call.arguments[0].text.clone(), node, lifetime };
    apply(session, call, &action, force, wait)
}

/// Carries out an action whose words may stand for the options `-F` and `-w`.
fn apply(
    session: &mut Session,
    call: &Call<'_>,
    action: &Action,
    force: bool,
    wait: bool,
) -> Outcome {
    session.editor = None;
    let terms = crate::request::terms(session);
    let outcome = crate::request::with_client(session, |client| {
        client.settings.force |= force;
        client.settings.wait |= wait;
        client.apply(action, terms)
    });
    outcome.map(drop).map_err(|error| crate::request::explain(session, call, error))
}

pub(super) fn clear(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (resource, node) = (call.arguments[0].text.clone(), call.get(1).map(str::to_string));
    act(session, call, Action::Clear { resource, node })
}
