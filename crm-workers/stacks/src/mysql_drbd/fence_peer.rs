//! `crm drbd-ban-peer`: the common case of DRBD 8.4's `fence-peer` handler, for which every failover waits.
//!
//! If a fence device has fenced the peer and this node's disk is up to date, the command adds the same constraint as
//! `crm-fence-peer.sh`, which needs some thirty processes for that. In any other case the command fails, and the
//! handler falls back to that script. The constraint, or *ban*, allows only this node to be promoted.

use std::io::Write as _;
use std::process::{Command, ExitCode};

use crm_core::cib::Element;
use crm_core::model::ownership::DRBD_CONSTRAINT;
use crm_core::model::status::fencing::fenced_by_devices;

/// Runs the command. It takes no arguments: DRBD passes the resource and the peer in the environment.
pub fn main(arguments: &[String]) -> ExitCode {
    let resource = std::env::var("DRBD_RESOURCE");
    let peer = std::env::var("DRBD_PEER");
    let ([], Ok(resource), Ok(peer)) = (arguments, resource, peer) else {
        let _ = writeln!(std::io::stderr(), "crm drbd-ban-peer is for DRBD's fence-peer handler");
        return ExitCode::FAILURE;
    };

    match ban(&resource, &peer) {
        Some(()) => ExitCode::SUCCESS,
        None => ExitCode::FAILURE,
    }
}

/// Commits the ban. Returns `None` if this is not the common case, or if any step fails.
fn ban(resource: &str, peer: &str) -> Option<()> {
    let mut access = crm_client::access::open();
    let node = access.state(None).ok()?.local_node;
    let cib = access.cib().ok()?;
    let constraint = constraint(&cib, resource, &node, peer)?;

    let output = Command::new("drbdsetup").args(crm_drbd::QUERY).output().ok()?;
    let status = crm_drbd::read_one(&String::from_utf8_lossy(&output.stdout), resource);
    let is_up_to_date = status.currency(false).has_all_data();
    if !is_up_to_date || status.peers.iter().any(crm_drbd::Peer::is_connected) {
        return None;
    }

    let mut configuration = cib.child("configuration")?.clone();
    configuration.child_or_insert("constraints").push(constraint);
    access.commit(&cib, &configuration, "crm drbd-ban-peer").ok()
}

/// The ban to add. Returns `None` unless a device has fenced `peer`, a clone manages `resource`, and there is no ban
/// yet.
fn constraint(cib: &Element, resource: &str, node: &str, peer: &str) -> Option<Element> {
    if !fenced_by_devices(cib).any(|name| name == peer) {
        return None;
    }

    let configuration = cib.child("configuration")?;
    let clone = configuration.descendants().find(|element| is_clone_of(element, resource))?;
    let ban = promotion_only_on(node, resource, clone.id()?);

    if configuration.descendants().any(|element| element.id() == ban.id()) {
        return None;
    }
    Some(ban)
}

/// Whether an element is a clone that manages the DRBD resource `resource`.
fn is_clone_of(element: &Element, resource: &str) -> bool {
    let names_resource = |pair: &Element| {
        pair.attr("name") == Some(crm_drbd::PARAMETER) && pair.attr("value") == Some(resource)
    };
    matches!(element.name(), "clone" | "master") && element.descendants().any(names_resource)
}

/// The constraint of DRBD's fence handlers, which its unfence handlers remove after a resynchronization.
pub(crate) fn promotion_only_on(node: &str, resource: &str, clone: &str) -> Element {
    let id = format!("{DRBD_CONSTRAINT}-{resource}-{clone}");
    let rule_id = format!("{DRBD_CONSTRAINT}-{resource}-rule-{clone}");
    let expression_id = format!("{DRBD_CONSTRAINT}-{resource}-expr-{clone}");

    let expression = Element::new("expression")
        .with("attribute", "#uname")
        .with("operation", "ne")
        .with("value", node)
        .with("id", expression_id);
    let rule = Element::new("rule")
        .with("role", "Master")
        .with("score", "-INFINITY")
        .with("id", rule_id)
        .with_child(expression);
    Element::new("rsc_location").with("rsc", clone).with("id", id).with_child(rule)
}

#[cfg(test)]
mod tests {
    use crm_core::model::status::fencing::{Attempt, OPERATOR, State};
    use crm_core::model::status::{Standing, StatusMut};

    use super::*;

    #[test]
    fn only_a_peer_that_a_device_has_fenced_is_banned_and_no_ban_is_replaced() {
        let text = "<cib><configuration><clone id='c'><nvpair name='drbd_resource' value='r0'/></clone></configuration><status/></cib>";
        for (device, standing, is_banned) in [
            ("bmc", Standing::Fenced, true),
            (OPERATOR, Standing::Fenced, false),
            ("bmc", Standing::Lost, false),
        ] {
            let mut cib = crm_core::cib::parse(text).unwrap();
            let mut status = StatusMut::new(&mut cib);
            [Standing::Member, standing]
                .into_iter()
                .for_each(|it| status.set_standing(2u32, "n2", it));
            status.record_fencing(Attempt {
                target: "n2",
                device,
                state: State::Successful,
                ..Attempt::default()
            });
            let ban = constraint(&cib, "r0", "n1", "n2");
            assert_eq!(
                ban.as_ref().and_then(Element::id),
                is_banned.then_some("drbd-fence-by-handler-r0-c")
            );
            if let Some(ban) = ban {
                cib.child_or_insert("configuration").push(ban);
                assert_eq!(constraint(&cib, "r0", "n1", "n2"), None);
            }
        }
    }
}
