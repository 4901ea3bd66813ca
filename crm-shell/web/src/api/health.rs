//! The health checks for load balancers.

use axum::http::StatusCode;
use crm_client::service::Serving;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, Json};
use crate::app::App;
use crate::broker::instances::{Instance, Role, Roles};
use crate::error::Result;
use crate::health::Local;

const INACTIVE: &str = "the resource is not active on this node";

/// Why a check has failed. Anybody can ask, so the reasons are fixed texts.
type Check<T> = std::result::Result<T, &'static str>;

#[derive(Serialize, JsonSchema)]
pub struct Health {
    healthy: bool,
    reason: &'static str,
    /// For a healthy resource. One that is `unknown` stays healthy, because maintenance must not end its traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    serving: Option<Serving>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum HealthRole {
    Started,
    Promoted,
    Unpromoted,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HealthQuery {
    /// Without a role, what is promotable must be promoted.
    role: Option<HealthRole>,
}

fn verdict(check: Check<()>, serving: Option<Serving>) -> Result<Json<Health>> {
    let status = if check.is_ok() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    Ok(Json::new(&Health { healthy: check.is_ok(), reason: check.err().unwrap_or("ok"), serving })?
        .status(status))
}

fn quorate(app: &App) -> Check<Local> {
    let local = app.health.current().filter(|_| app.has_daemon());
    let local = local.ok_or("the daemon does not answer")?;
    if local.quorate { Ok(local) } else { Err("no quorum") }
}

pub fn node(call: &Call) -> Result<Json<Health>> {
    verdict(quorate(&call.app).map(drop), None)
}

pub fn resource(call: &Call, query: HealthQuery) -> Result<Json<Health>> {
    let found = quorate(&call.app)
        .and_then(|local| is_active(&local.roles, call.parameter("name"), query.role));
    verdict(found.map(drop), found.ok())
}

/// Without a role, what is promotable must be promoted.
fn is_active(roles: &Roles, name: &str, wanted: Option<HealthRole>) -> Check<Serving> {
    let Instance { role, is_monitored } = *roles.get(name).ok_or(INACTIVE)?;
    let has_role = match wanted {
        Some(HealthRole::Started) => true,
        Some(HealthRole::Promoted) => role == Role::Promoted,
        Some(HealthRole::Unpromoted) => role == Role::Unpromoted,
        None => role != Role::Unpromoted,
    };
    let serving = if is_monitored { Serving::Up } else { Serving::Unknown };
    if has_role { Ok(serving) } else { Err("the resource has another role on this node") }
}

#[cfg(test)]
mod tests {
    use crm_client::overview::{Seen, overview};
    use crm_client::predict::as_it_is;
    use crm_core::cib::{Element, parse};

    use super::*;
    use crate::broker::instances::roles_on;

    /// Three members, on which each resource has last run one operation: node, resource, operation, exit code.
    fn cib(resources: &str, operations: &[(&str, &str, &str, i32)]) -> Element {
        let agent = |id: &str| match id {
            "b-0" | "b-1" => "class='ocf' provider='pacemaker' type='remote'",
            "b-podman-0" | "b-podman-1" => "class='ocf' provider='heartbeat' type='podman'",
            _ => "class='ocf' provider='x' type='y'",
        };
        let state = |node: &str| {
            let history = |(_, id, name, rc): &(&str, &str, &str, i32)| {
                let (agent, status) = (agent(id), if *rc == 193 { -1 } else { 0 });
                let interval = if *name == "monitor" { 2000 } else { 0 };
                format!(
                    "<lrm_resource id='{id}' {agent}><lrm_rsc_op id='{id}_last_0' operation='{name}' call-id='1' \
                     rc-code='{rc}' op-status='{status}' interval='{interval}' transition-key='1:1:0:x'/>\
                     </lrm_resource>"
                )
            };
            let histories: String =
                operations.iter().filter(|op| op.0 == node).map(history).collect();
            let kind = match node.starts_with('b') {
                true => "remote_node='true'",
                false => "in_ccm='true' crmd='online' join='member' expected='member'",
            };
            format!(
                "<node_state id='{node}' uname='{node}' {kind}><lrm id='{node}'><lrm_resources>{histories}\
                 </lrm_resources></lrm></node_state>"
            )
        };
        let guests = ["b-0", "b-1"].into_iter().filter(|_| resources.contains("<bundle"));
        let states: String = NODES.into_iter().chain(guests).map(state).collect();
        let nodes = NODES.map(|name| format!("<node id='{name}' uname='{name}'/>")).concat();
        let resources = resources.replace('@', agent(""));
        parse(&format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config/><nodes>{nodes}</nodes>\
             <resources>{resources}</resources><constraints/></configuration><status>{states}</status></cib>"
        ))
        .unwrap()
    }

    const NODES: [&str; 3] = ["n1", "n2", "n3"];

    /// The nodes whose check succeeds.
    fn healthy(cib: &Element, name: &str, role: &str) -> Vec<&'static str> {
        let cluster = as_it_is(cib).unwrap();
        let role = serde_json::from_value(role.to_lowercase().into()).ok();
        NODES
            .into_iter()
            .filter(|node| {
                is_active(&roles_on(&cluster, node, &Default::default()), name, role).is_ok()
            })
            .collect()
    }

    #[test]
    fn a_replica_that_was_never_promoted_is_unpromoted() {
        let cib = cib(
            "<clone id='c'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
             <primitive id='db' @/></clone>",
            &[("n1", "db", "promote", 0), ("n2", "db", "start", 0), ("n3", "db", "demote", 0)],
        );
        for name in ["c", "db"] {
            assert_eq!(healthy(&cib, name, ""), ["n1"]);
            assert_eq!(healthy(&cib, name, "Promoted"), ["n1"]);
            assert_eq!(healthy(&cib, name, "unpromoted"), ["n2", "n3"]);
            assert_eq!(healthy(&cib, name, "started"), NODES);
        }
        assert!(healthy(&cib, "other", "").is_empty());
    }

    #[test]
    fn a_failed_instance_is_unhealthy_and_named_in_the_overview() {
        let cib = cib(
            "<clone id='c'><primitive id='web' @><operations>\
             <op id='o' name='monitor' interval='2s' on-fail='block'/></operations></primitive></clone>",
            &[("n1", "web", "start", 0), ("n2", "web", "start", 0), ("n3", "web", "monitor", 1)],
        );
        assert_eq!(healthy(&cib, "web", ""), ["n1", "n2"]);
        assert_eq!(healthy(&cib, "c", "started"), ["n1", "n2"]);
        let notes = &overview(&cib, &Seen::default(), 0).resources[0].notes;
        assert!(notes.contains(&"failed on n3".into()), "{notes:?}");
    }

    #[test]
    fn a_cloned_group_needs_all_its_members() {
        let mut operations = NODES.map(|node| (node, "w1", "start", 0)).to_vec();
        operations.extend([("n1", "w2", "start", 0), ("n2", "w2", "start", 193)]);
        let group = "<clone id='c'><group id='g'><primitive id='w1' @/><primitive id='w2' @/></group></clone>";
        for name in ["w2", "g", "c"] {
            assert_eq!(healthy(&cib(group, &operations), name, ""), ["n1"], "{name}");
        }
    }

    #[test]
    fn the_host_of_a_replica_has_the_role_of_the_resource_in_it() {
        let cib = cib(
            "<bundle id='b'><podman image='i' replicas='2' promoted-max='1'/><network control-port='3121'/>\
             <primitive id='db' @/></bundle>",
            &[
                ("n1", "b-podman-0", "start", 0),
                ("n1", "b-0", "start", 0),
                ("b-0", "db", "promote", 0),
                ("n2", "b-podman-1", "start", 0),
                ("n2", "b-1", "start", 0),
                ("b-1", "db", "start", 0),
            ],
        );
        for name in ["b", "db"] {
            assert_eq!(healthy(&cib, name, ""), ["n1"], "{name}");
            assert_eq!(healthy(&cib, name, "unpromoted"), ["n2"], "{name}");
        }
    }
}
