//! `cluster continue`: the nodes that are left continue without the others.

use crm_api::proto::FenceRequest;
use crm_api::proto::StateReply;
use crm_client::failure::Outcome;
use crm_client::problems::runs_only_corosync;
use crm_client::quorum::continue_without_absent;
use crm_language::message::Message;
use crm_messaging::config::ClusterConf;

use crate::command::Call;
use crate::request::with_client;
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
        session.access.fence(&FenceRequest::confirmation(node))?;
    }
    continue_without_absent(session.access.as_mut())?;
    session.note(format!(
        "the cluster continues without {names}. Connect each to the cluster network before you power it on, or \
         remove it with 'crm cluster remove'. Until then, repeat this command if a daemon restarts"
    ));
    Ok(with_client(session, |client| client.resume_import())?)
}

/// Whether the daemon has quorum only through a confirmation, which its successor would not know of.
pub(crate) fn rests_on_confirmation(state: &StateReply) -> bool {
    let Ok(conf) = ClusterConf::load(&crm_client::paths::cluster_conf()) else { return false };
    let is_online =
        |name: &str| state.members.iter().any(|member| member.online && member.name == name);
    let online =
        conf.nodes.iter().filter(|node| is_online(&node.name)).map(|node| node.id).collect();
    let has_votes =
        conf.node_list().settled_electorate(&online).is_won_by(&online, state.device_works());
    // A file with other nodes has been edited since the daemon read it, and says nothing about its quorum.
    state.quorate && !has_votes && online.len() == 1 && conf.nodes.len() == state.members.len()
}

/// Asks before the restart of such a daemon.
pub(super) fn allows_restart(session: &mut Session, state: &StateReply) -> Outcome {
    if !rests_on_confirmation(state) {
        return Ok(());
    }
    let risk = "this node has quorum only because the others were confirmed as off. A restart ends that, and stops \
        the resources until the next 'crm cluster continue'";
    match session.ask(&format!("{}{}. Restart", risk[..1].to_uppercase(), &risk[1..])) {
        true => Ok(()),
        false => Err(Message::error(format!("not restarted: {risk}"))
            .help("remove the lost nodes with 'crm cluster remove NODE' first, or use -F")
            .into()),
    }
}
