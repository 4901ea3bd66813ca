//! `crm drbd-ban-peer`: the common case of DRBD 8.4's `fence-peer` handler, for which every failover waits.
//!
//! If a fence device has fenced the peer and this node's disk is up to date, the command adds the same constraint as
//! `crm-fence-peer.sh`, which needs some thirty processes for that. In any other case the command fails, and the
//! handler falls back to that script. The constraint, or *ban*, allows only this node to be promoted.

use std::io::Write as _;
use std::process::{Command, ExitCode};

use crm_core::cib::Element;
use crm_core::model::ownership::drbd_bans;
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
    let clone = drbd_bans::clones_of(cib, resource).next()?;
    let ban = drbd_bans::by_handler(node, resource, clone.id()?);

    if configuration.descendants().any(|element| element.id() == ban.id()) {
        return None;
    }
    Some(ban)
}

#[cfg(test)]
mod tests {
    use crm_core::model::status::fencing::{Attempt, OPERATOR, State};
    use crm_core::model::status::{Standing, StatusMut};

    use super::*;

    #[test]
    fn only_a_peer_that_a_device_has_fenced_is_banned_and_no_ban_is_replaced() {
        let text = "<cib><configuration><resources><clone id='c'><nvpair name='drbd_resource' value='r0'/></clone></resources></configuration><status/></cib>";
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
