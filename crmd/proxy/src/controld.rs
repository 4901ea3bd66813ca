//! The protocol of `pacemaker-controld`: node information, cleanups and injected failures.

use crm_api::proto::{CleanupRequest, FailRequest, StateReply};
use crm_core::cib::Element;
use crm_core::scheduler::model::Release;

use crate::cluster::{Failure, Host, echo, number, payload, rc, text};

/// Executes a request, and returns its reply if it has one.
pub(crate) async fn answer(
    host: &Host,
    session: &str,
    request: &Element,
) -> Result<Option<Element>, Failure> {
    let mut task = request.attr("crm_task").unwrap_or_default();
    if task == "hello" {
        return Ok(None);
    }
    let state = host.cluster.state().await?;
    let mut sender = state.local_node.as_str();
    let data = payload(request, "crm_xml");
    let content = match task {
        "node-info" => node_info(&host.node, &state, request),
        "list-nodes" => members(&state),
        "ping" => {
            let (node, reply) = ping(&state, request)?;
            sender = node;
            reply
        }
        "probe_again" => {
            let node = data.map(|data| text(data, "on_node")).unwrap_or_default();
            host.cluster.cleanup(CleanupRequest { node, ..CleanupRequest::default() }).await?;
            Element::new("reprobe")
        }
        "lrm_delete" | "lrm_fail" => {
            let target =
                data.and_then(|op| Some((op.child("primitive")?.id()?, op.attr("on_node")?)));
            let (resource, node) = target.ok_or_else(|| {
                Failure::new(rc::INVALID, "the request names no resource or node")
            })?;
            let (resource, node) = (resource.to_string(), node.to_string());
            let reply = Element::new("node_state").with("uname", &node);
            if task == "lrm_delete" {
                host.cluster
                    .cleanup(CleanupRequest { resource, node, ..Default::default() })
                    .await?;
            } else {
                let reason = format!("Simulated failure, requested on {}", host.node);
                host.cluster.fail(FailRequest { resource, node, reason }).await?;
            }
            task = "lrm_invoke";
            reply
        }
        _ => return Err(Failure::unsupported()),
    };
    let reply = Element::new("message")
        .with("t", "crmd")
        .with("version", Release::V2.feature_set())
        .with("subt", "response")
        .with("crm_task", task)
        .with("crm_sys_to", session)
        .with("crm_sys_from", "crmd")
        .with("src", sender)
        .with_child(Element::new("crm_xml").with_child(content));
    Ok(Some(echo(reply, request, &["reference"])))
}

fn membership(online: bool) -> &'static str {
    if online { "member" } else { "lost" }
}

/// Describes the member that the request names, or else the remote node itself.
fn node_info(remote: &str, state: &StateReply, request: &Element) -> Element {
    let info = Element::new("node").with("crm_subsystem", "crmd");
    let info = info.with("have-quorum", state.quorate.to_string());
    let describe = |id: &str, name: &str, online: bool, is_remote: bool| {
        let info = info.clone().with("id", id).with("uname", name).with("crmd", membership(online));
        info.with("remote_node", is_remote.to_string())
    };
    let (id, name) = (number::<u32>(request, "id"), request.attr("uname"));
    if id == 0 && name.is_none_or(|name| name == remote) {
        return describe(remote, remote, true, true);
    }
    match state.members.iter().find(|member| member.id == id || Some(&*member.name) == name) {
        Some(member) => describe(&member.id.to_string(), &member.name, member.online, false),
        None => info,
    }
}

fn members(state: &StateReply) -> Element {
    let nodes = state.members.iter().map(|member| {
        let node = Element::new("node").with("id", member.id.to_string());
        node.with("uname", &member.name).with("in_ccm", membership(member.online))
    });
    nodes.fold(Element::new("nodes"), Element::with_child)
}

/// The member that a ping is for, and the state of its controller.
fn ping<'a>(state: &'a StateReply, request: &'a Element) -> Result<(&'a str, Element), Failure> {
    let subsystem = request.attr("crm_sys_to").unwrap_or("crmd");
    let default = if subsystem == "dc" { &state.dc } else { &state.local_node };
    let node = request.attr("crm_host_to").unwrap_or(default);
    if !state.members.iter().any(|member| member.online && member.name == node) {
        return Err(Failure::new(rc::NO_SUCH, format!("'{node}' is not an online member")));
    }
    let controller = if node == state.dc { state.dc_controller.as_str() } else { "S_NOT_DC" };
    let reply = Element::new("ping_response").with("crm_subsystem", subsystem);
    Ok((node, reply.with("crmd_state", controller).with("result", "ok")))
}
