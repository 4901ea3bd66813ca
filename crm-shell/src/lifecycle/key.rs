//! `cluster rotate-key`, which drives the steps of [`crm_messaging::link::rotation`].

use crm_api::proto::FileCopy;
use crm_api::topic::Topic;
use crm_client::access::AccessError;
use crm_client::failure::advise;
use crm_client::failure::{Failure, Outcome};
use crm_client::sys::Hangups;
use crm_language::message::Message;
use crm_messaging::config::AuthKey;
use crm_messaging::link::rotation::{Envelope, Request, Status, Step};

use super::{absent, quorate_state};
use crate::command::Call;
use crate::session::Session;
use crate::setup::init;

/// `cluster rotate-key`
pub fn rotate(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let state = quorate_state(session)?;
    let missing = absent(&state);
    if !missing.is_empty() && !session.options.force {
        let text = format!("{} is offline and would not get the new key", missing.join(", "));
        let help =
            "start it, remove it with 'crm cluster remove', or use -F and copy the key there later";
        return Err(Message::error(text).help(help).into());
    }
    let names = state.members.iter().map(|member| member.name.clone());
    let nodes: Vec<String> = names.filter(|name| !missing.contains(&name.as_str())).collect();
    let _hangups = Hangups::ignored();
    replace_key(session, &nodes).map_err(|failure| {
        advise(failure, "the cluster keeps running; run 'crm cluster rotate-key' again to continue")
    })?;
    session.note(format!(
        "the key is replaced on {}; the old key is no longer accepted",
        nodes.join(", ")
    ));
    if !missing.is_empty() {
        let path = crm_client::paths::authkey();
        let missing = missing.join(", ");
        session
            .warn(format!("copy {} to {missing} before the cluster starts there", path.display()));
    }
    Ok(())
}

fn replace_key(session: &mut Session, nodes: &[String]) -> Outcome {
    let request = |step: Step, key_id: &[u8]| Request {
        step: step.into(),
        key_id: key_id.to_vec(),
        envelopes: Vec::new(),
    };
    let finish = |session: &mut Session, id: &[u8]| {
        ask_all(session, nodes, &request(Step::Switch, id))?;
        session.note("all nodes send with the new key");
        ask_all(session, nodes, &request(Step::Retire, id)).map(drop)
    };
    let offers = ask_all(session, nodes, &request(Step::Offer, &[]))?;
    if let Some(switched) = offers.iter().find(|status| status.accepts_previous) {
        // A node may have been removed since, so a further key follows.
        session.note("completing an interrupted key rotation first");
        finish(session, &switched.key_id)?;
    }
    let key = AuthKey::new(init::random::<{ init::KEY_BYTES }>()?.to_vec())
        .ok_or("the new key is too short")?;
    let envelopes: Option<Vec<Envelope>> =
        offers.iter().map(|status| Envelope::seal(&key, &status.offer)).collect();
    let envelopes = envelopes.ok_or("cannot encrypt the new key")?;
    ask_all(session, nodes, &Request { envelopes, ..request(Step::Stage, &key.id()) })?;
    session.note("all nodes have stored the new key");
    let state = session.access.state(None)?;
    if let Some(new) = state.members.iter().find(|m| m.online && !nodes.contains(&m.name)) {
        return Err(format!("{} has joined meanwhile and lacks the new key", new.name).into());
    }
    finish(session, &key.id())
}

fn ask(
    session: &mut Session,
    nodes: &[String],
    request: &Request,
) -> Result<Vec<FileCopy>, AccessError> {
    session.access.query_nodes(&Topic::KeyRotation(request.to_bytes()), nodes)
}

/// Succeeds only if every node has carried out the step.
fn ask_all(
    session: &mut Session,
    nodes: &[String],
    request: &Request,
) -> Result<Vec<Status>, Failure> {
    let answers = ask(session, nodes, request)?;
    let status = |answer: FileCopy| {
        let failed = |why| Failure::from(format!("key rotation failed on {}: {why}", answer.node));
        match answer.trouble.as_str() {
            "" => Status::from_bytes(&answer.content).ok_or_else(|| failed("its reply is invalid")),
            why => Err(failed(why)),
        }
    };
    answers.into_iter().map(status).collect()
}

/// A line for each of these nodes whose key file differs from the key in use.
pub fn changed_files(session: &mut Session, nodes: &[String]) -> Vec<String> {
    let answers = ask(session, nodes, &Request::default()).unwrap_or_default();
    let changed = |answer: &FileCopy| {
        let why = Status::from_bytes(&answer.content)?.file_problem;
        (!why.is_empty())
            .then(|| format!("the key on the disk of {} is not the one in use: {why}", answer.node))
    };
    answers.iter().filter_map(changed).collect()
}
