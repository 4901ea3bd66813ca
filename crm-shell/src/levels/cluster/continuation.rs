//! `cluster continue`: the nodes that are left continue without the others.

use crm_api::proto::FenceRequest;
use crm_client::problems::runs_only_corosync;
use crm_client::quorum::continue_without_absent;
use crm_language::message::Message;

use super::migrate;
use crate::command::Call;
use crate::failure::Outcome;
use crate::session::Session;

/// `cluster continue`
pub fn continue_here(session: &mut Session, _: &Call<'_>) -> Outcome {
    let state = session.access.state(None)?;
    let absent = state.members.iter().filter(|member| !member.online);
    let absent: Vec<&str> = absent.map(|member| member.name.as_str()).collect();
    if absent.is_empty() {
        session.note("all nodes are online; nothing was changed");
        return Ok(());
    }
    if let Some(node) = absent.iter().find(|node| runs_only_corosync(&state, node)) {
        let text = format!("continue: {node} is not off: it is a member of Corosync's ring");
        let help = format!("run 'crm cluster start' on {node}, or power it off");
        return Err(Message::error(text).help(help).into());
    }
    let names = absent.join(", ");
    let question = format!(
        "Are you sure that these nodes are powered off: {names}? If one still runs, its resources may run twice"
    );
    if !session.ask(&question) {
        return Err("continue: not done without a confirmation (-F or -y)".into());
    }
    for node in absent {
        let (node, action) = (node.to_string(), "off".to_string());
        session.access.fence(&FenceRequest {
            node,
            action,
            confirm: true,
            ..Default::default()
        })?;
    }
    continue_without_absent(session.access.as_mut())?;
    session.note(format!(
        "the cluster continues without {names}. Connect each to the cluster network before you power it on, or \
         remove it with 'crm cluster remove'. Until then, repeat this command if a daemon restarts"
    ));
    migrate::load::resume(session)
}
