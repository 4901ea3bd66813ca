//! `node clearstate`: an administrator confirms that a node is off.

use crm_api::proto::FenceRequest;
use crm_client::problems::runs_only_corosync;
use crm_language::message::Message;

use super::check_node;
use crate::command::Call;
use crate::editor;
use crate::failure::Outcome;
use crate::levels::cluster::migrate::load;
use crate::session::Session;

pub(super) fn run(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    let node = call.arguments[0].text.clone();
    if session.access.is_live()
        && session.access.state(None).is_ok_and(|state| runs_only_corosync(&state, &node))
    {
        let text = format!("clearstate: {node} is not off: it is a member of Corosync's ring");
        let help = format!(
            "run 'crm cluster start' on {node}, or power it off and wait until Corosync has noticed"
        );
        return Err(Message::error(text).help(help).into());
    }
    if !is_listed(session, &node) {
        check_node(session, &node, "clearstate")?;
    }
    let question =
        format!("Are you sure that {node} is powered off? Its resources may be started elsewhere");
    if !session.ask(&question) {
        return Err("clearstate: not done without a confirmation (-F or -y)".into());
    }
    let request =
        FenceRequest { node, action: "off".into(), confirm: true, ..FenceRequest::default() };
    let said = session.access.fence(&request)?;
    session.printer.print(&said);
    load::resume(session)
}

/// Whether the daemon has a node in its node list. The CIB lacks it until the cluster has first had quorum.
fn is_listed(session: &mut Session, name: &str) -> bool {
    session.access.state(None).is_ok_and(|state| state.members.iter().any(|m| m.name == name))
}
