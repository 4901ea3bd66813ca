//! `crm drbd-ban-peer`: the common cases of DRBD 8.4's `fence-peer` handler, for which writes and failovers wait.
//!
//! The command adds the same constraint as `crm-fence-peer.sh`, which needs some thirty processes for that. The
//! constraint, or *ban*, allows only this node to be promoted. This node's disk must be up to date, and the peer must be
//! unable to ignore the ban: either a fence device has fenced it, or it has taken part in the commit, as when only the
//! replication link has failed. In any other case the command fails, and the handler falls back to that script.

use std::io::Write as _;
use std::process::{Command, ExitCode};

use crm_api::proto::StateReply;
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
    let state = access.state(None).ok()?;
    let cib = access.cib().ok()?;
    let constraint = constraint(&cib, resource, &state.local_node)?;

    let output = Command::new("drbdsetup").args(crm_drbd::QUERY).output().ok()?;
    let status = crm_drbd::read_one(&String::from_utf8_lossy(&output.stdout), resource);
    let is_up_to_date = status.currency(false).has_all_data();
    if !is_up_to_date || status.peers.iter().any(crm_drbd::Peer::is_connected) {
        return None;
    }

    let is_fenced = fenced_by_devices(&cib).any(|name| name == peer);
    let is_only_link_lost = status.primary && is_member(&state, peer);
    if !is_fenced && !is_only_link_lost {
        return None;
    }

    let mut configuration = cib.child("configuration")?.clone();
    configuration.child_or_insert("constraints").push(constraint);
    access.commit(&cib, &configuration, "crm drbd-ban-peer").ok()?;

    // A peer that had just failed is no longer a member when the commit has completed without it.
    (is_fenced || is_member(&access.state(None).ok()?, peer)).then_some(())
}

fn is_member(state: &StateReply, node: &str) -> bool {
    state.quorate && state.members.iter().any(|member| member.name == node && member.online)
}

/// The ban to add. Returns `None` unless a clone manages `resource`, and there is no ban yet.
fn constraint(cib: &Element, resource: &str, node: &str) -> Option<Element> {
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
    fn only_a_device_rules_out_a_peer_that_is_no_member() {
        for (device, standing, is_fenced) in [
            ("bmc", Standing::Fenced, true),
            (OPERATOR, Standing::Fenced, false),
            ("bmc", Standing::Lost, false),
        ] {
            let mut cib = crm_core::cib::parse("<cib><status/></cib>").unwrap();
            let mut status = StatusMut::new(&mut cib);
            status.set_standing(2u32, "n2", Standing::Member);
            status.set_standing(2u32, "n2", standing);
            let state = State::Successful;
            status.record_fencing(Attempt { target: "n2", device, state, ..Attempt::default() });

            assert_eq!(fenced_by_devices(&cib).any(|name| name == "n2"), is_fenced);
        }
    }

    #[test]
    fn no_ban_is_replaced() {
        let text = "<cib><configuration><resources><clone id='c'><nvpair name='drbd_resource' value='r0'/></clone></resources></configuration><status/></cib>";
        let mut cib = crm_core::cib::parse(text).unwrap();
        assert_eq!(constraint(&cib, "r1", "n1"), None);

        let ban = constraint(&cib, "r0", "n1").unwrap();
        assert_eq!(ban.id(), Some("drbd-fence-by-handler-r0-c"));

        cib.child_or_insert("configuration").push(ban);
        assert_eq!(constraint(&cib, "r0", "n2"), None);
    }
}
