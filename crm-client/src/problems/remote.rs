//! Remote, guest and bundle nodes: how each is attached, and why one is offline.

use std::fmt;

use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Code, Problem, steps};
use crate::describe::configured_role;

/// How a node that is not a member is attached to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Attachment {
    /// `remote`, `guest` or `bundle`.
    pub kind: &'static str,
    /// The member that holds the connection.
    pub holder: Option<String>,
    /// The virtual machine or container of a guest or bundle node.
    pub container: Option<String>,
    /// The node that runs the container.
    pub host: Option<String>,
    /// The reason of the connection's most recent failure, while the node is offline.
    pub failure: Option<String>,
}

impl Attachment {
    /// None for a member.
    pub fn of(cluster: &Cluster, node: NodeIx) -> Option<Attachment> {
        cluster[node].is_remote().then_some(())?;
        let (connection, container) = (cluster[node].connection, cluster.guest_container(node));
        let place =
            |rsc: Option<RscIx>| Some(cluster[*cluster[rsc?].active_on.first()?].name.to_string());
        let kind = match container {
            None => "remote",
            Some(container) if cluster.bundle_of(container).is_some() => "bundle",
            Some(_) => "guest",
        };
        Some(Attachment {
            kind,
            holder: place(connection),
            container: container.map(|rsc| cluster[rsc].id.to_string()),
            host: place(container),
            failure: connection
                .filter(|_| !cluster[node].online)
                .and_then(|rsc| failure(cluster, rsc)),
        })
    }
}

impl fmt::Display for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {} node", self.kind)?;
        match (&self.container, &self.host) {
            (Some(container), Some(host)) => write!(f, " in {container} on {host}")?,
            (Some(container), None) => write!(f, " in {container}, which is stopped")?,
            (None, _) => {}
        }
        match (&self.failure, &self.holder) {
            (Some(reason), _) => write!(f, "; its connection has failed: {reason}"),
            (None, Some(holder)) => write!(f, "; {holder} holds its connection"),
            (None, None) => write!(f, "; no member is connected to it"),
        }
    }
}

fn failure(cluster: &Cluster, connection: RscIx) -> Option<String> {
    let failed = cluster.failed_ops.iter().filter(|f| cluster[f.history].rsc == Some(connection));
    let operations = failed.filter_map(|f| cluster[f.history].ops.get(f.op));
    let reasons =
        operations.filter_map(|op| Some((op.last_change, op.rare().exit_reason.as_deref()?)));
    reasons.filter(|(_, reason)| !reason.is_empty()).max().map(|(_, reason)| reason.to_string())
}

/// Whether a resource is the implicit connection to a guest that does not run. The guest's own problem covers that.
pub(super) fn awaits_guest(cluster: &Cluster, rsc: RscIx) -> bool {
    let node = cluster.node_named(&cluster[rsc].id).filter(|&n| cluster[n].connection == Some(rsc));
    let container = node.and_then(|node| cluster.guest_container(node));
    container.is_some_and(|container| cluster[container].active_on.is_empty())
}

/// Whether a resource is the connection to a remote node that is offline. The node's own problem covers that.
pub(super) fn connects_offline_node(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster.node_named(&cluster[rsc].id).is_some_and(|node| {
        cluster[node].connection == Some(rsc)
            && cluster.guest_container(node).is_none()
            && !cluster[node].online
    })
}

/// Whether a remote node has no connection any more. Its entry with permanent attributes outlives that.
pub(super) fn is_deleted(cluster: &Cluster, node: NodeIx) -> bool {
    cluster[node].is_remote() && cluster[node].connection.is_none_or(|rsc| cluster[rsc].orphan)
}

/// The problem of a node that is offline, unless its connection is deleted or disabled, or its guest does not run.
pub(super) fn offline(cluster: &Cluster, node: NodeIx) -> Option<Problem> {
    let is_expected = |rsc: RscIx| {
        configured_role(&cluster[rsc]) == Some(Role::Stopped) || awaits_guest(cluster, rsc)
    };
    if is_deleted(cluster, node) || cluster[node].connection.is_some_and(is_expected) {
        return None;
    }
    let name = &*cluster[node].name;
    let failure = Attachment::of(cluster, node)?.failure;
    let reason = failure.as_deref().unwrap_or("its remote connection is not running");
    let mut text = format!("{name} is offline: {reason}");

    let mut steps = Vec::new();
    if cluster[node].remote_was_fenced {
        text += "; it has been fenced";
        steps.push(Step::manual(format!("power {name} on if it is off")));
    }
    if failure.is_some() {
        steps
            .push(Step::manual(format!("check the remote daemon on {name}, its key and its port")));
    }
    steps.push(steps::why(name));

    let problem = Problem::new(Code::NodeOffline, name, text, steps);
    Some(Problem { quotes_reasons: failure.is_some(), ..problem })
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::super::Assessment;

    #[test]
    fn a_node_whose_connection_was_deleted_is_no_problem() {
        let cib = parse(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config/><nodes>\
             <node id='1' uname='n1'/><node id='r1' uname='r1' type='remote'/></nodes><resources>\
             <primitive id='power' class='stonith' type='fence_x'><instance_attributes id='i'>\
             <nvpair id='p' name='pcmk_host_list' value='n1'/></instance_attributes></primitive></resources><constraints/>\
             </configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>",
        )
        .unwrap();
        let problems = Assessment::new(&cib, None, 10).problems;
        assert!(problems.iter().all(|p| p.subject.as_deref() != Some("r1")), "{problems:?}");
    }

    #[test]
    fn a_fenced_node_is_reported_once_and_no_start_is_promised_on_it() {
        let cib = parse(
            "<cib validate-with='pacemaker-3.9' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
             <nodes><node id='1' uname='n1'/></nodes><resources>\
             <primitive id='r1' class='ocf' provider='pacemaker' type='remote'/>\
             <primitive id='web' class='ocf' provider='heartbeat' type='Dummy'/>\
             <primitive id='power' class='stonith' type='fence_x'/></resources><constraints>\
             <rsc_location id='l' rsc='web' node='r1' score='1' resource-discovery='exclusive'/>\
             </constraints></configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
             <node_state id='r1' uname='r1' remote_node='true' in_ccm='false' node_fenced='9' awaited='true'/>\
             </status></cib>",
        )
        .unwrap();
        let problems = Assessment::new(&cib, None, 10).problems;
        let about = |name: &str| -> Vec<&str> {
            let own = problems.iter().filter(|problem| problem.subject.as_deref() == Some(name));
            own.map(|problem| &*problem.text).collect()
        };
        let offline = "r1 is offline: its remote connection is not running; it has been fenced";
        assert_eq!(about("r1"), [offline]);
        assert!(about("web")[0].starts_with("web does not run"), "{problems:?}");
    }
}
