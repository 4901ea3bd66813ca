//! Advice for two-node clusters that will not fail over, or will not start their services again after a reboot.

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, NodeState, Standing};
use crm_messaging::config::ClusterConf;

use super::Daemon;

/// The remedy that applies to every pair.
const WITNESS: &str = "add a witness (a quorum device) or a third node";

/// Explains why the loss of one node will stop the services until an administrator acts, and what the choices are.
/// That may be intended, so it is not a problem that fails a health check.
pub fn failover_advice(cib: &Element, daemon: &Daemon) -> Option<String> {
    let members = &daemon.state()?.members;
    if members.len() != 2 || daemon.manages_nothing() {
        return None;
    }

    // The local cluster.conf is irrelevant if the socket leads to another cluster.
    let conf = ClusterConf::parse("cluster.conf", &daemon.conf).ok()?;
    let describes_this_cluster =
        conf.nodes.iter().all(|node| members.iter().any(|member| member.name == node.name));
    if !describes_this_cluster {
        return None;
    }

    match members.iter().find(|member| !member.online) {
        None => for_pair(cib, &conf),
        Some(peer) => for_last_node(cib, &conf, &peer.name),
    }
}

/// The advice while `peer` is offline. `wait_for_all` applies again after a reboot, even to the node that has continued
/// alone.
fn for_last_node(cib: &Element, conf: &ClusterConf, peer: &str) -> Option<String> {
    let standing = status::node_named(cib, peer).and_then(NodeState::standing);
    let has_peer_left = standing == Some(Standing::Left);
    let would_wait = conf.quorum.wait_for_all && !Properties::in_force(cib).ignores_quorum();
    if !has_peer_left || !would_wait {
        return None;
    }

    Some(format!(
        "while {peer} is offline, the other node starts no services after a reboot, and waits for 'crm cluster \
         continue'"
    ))
}

/// The advice while both nodes are online.
fn for_pair(cib: &Element, conf: &ClusterConf) -> Option<String> {
    let properties = Properties::in_force(cib);
    let options = &conf.quorum_options;
    let [first, second] = &conf.nodes[..] else { return None };
    if options.device.is_some() || properties.ignores_quorum() {
        return None;
    }

    if conf.quorum.two_node {
        if properties.is_fencing_enabled() {
            return None;
        }
        return Some(format!(
            "this cluster does not fail over by itself: without fencing, the surviving node waits for 'crm \
             node clearstate NODE'. For automatic failover, enable fencing, or {WITNESS}"
        ));
    }

    let has_deciding_node = options.tie_breaker.is_some() || first.votes != second.votes;
    let critical_node =
        if has_deciding_node { "the node that decides the quorum" } else { "either node" };
    Some(format!(
        "this cluster does not fail over if {critical_node} is lost: the other one has no quorum. For automatic \
         failover, set 'two_node: 1' in cluster.conf and use fencing, or {WITNESS}"
    ))
}

#[cfg(test)]
mod tests {
    use crm_api::proto::{Member, StateReply};

    use super::*;

    fn advice(nodes: u32, quorum: &str, (name, value): (&str, &str)) -> Option<String> {
        let entry =
            |n| format!("node {{\n name: n{n}\n nodeid: {n}\n ring0_addr: 127.0.0.{n}\n}}\n");
        let conf = format!(
            "totem {{\n version: 2\n cluster_name: t\n}}\nquorum {{\n provider: corosync_votequorum\n{quorum}\n}}\n\
             nodelist {{\n{}}}\n",
            (1..=nodes).map(entry).collect::<String>()
        );
        ClusterConf::parse("cluster.conf", &conf).unwrap();
        let member = |id| Member { id, name: format!("n{id}"), online: true, ..Member::default() };
        let state = StateReply { members: (1..=nodes).map(member).collect(), ..Default::default() };
        let cib = crm_core::cib::parse(&format!(
            "<cib><configuration><crm_config><cluster_property_set id='s'><nvpair id='p' name='{name}' \
             value='{value}'/></cluster_property_set></crm_config></configuration></cib>"
        ));
        failover_advice(
            &cib.unwrap(),
            &Daemon { reply: Ok(state), conf, observed: Default::default() },
        )
    }

    #[test]
    fn the_last_node_is_told_that_it_will_wait_for_its_peer() {
        let node =
            |n| format!("node {{\n name: n{n}\n nodeid: {n}\n ring0_addr: 127.0.0.{n}\n}}\n");
        let advice = |quorum: &str, standing| {
            let text = format!(
                "totem {{\n}}\nquorum {{\n{quorum}\n}}\nnodelist {{\n{}{}}}\n",
                node(1),
                node(2)
            );
            let mut cib = Element::new("cib");
            for standing in [Standing::Member, standing] {
                status::StatusMut::new(&mut cib).set_standing(2u32, "n2", standing);
            }
            for_last_node(&cib, &ClusterConf::parse("cluster.conf", &text).unwrap(), "n2")
        };
        for standing in [Standing::Left, Standing::Fenced] {
            assert!(advice("two_node: 1", standing).unwrap().contains("'crm cluster continue'"));
        }
        assert_eq!(advice("two_node: 1", Standing::Lost), None);
        assert_eq!(advice("two_node: 1\nwait_for_all: 0", Standing::Left), None);
    }

    #[test]
    fn only_a_pair_that_will_wait_gets_advice() {
        let (fenced, unfenced) = (("stonith-enabled", "true"), ("stonith-enabled", "false"));
        let witness = "device {\n model: net\n votes: 1\n net {\n host: 127.0.0.9\n}\n}";
        assert!(advice(2, "two_node: 1", unfenced).unwrap().contains("clearstate"));
        assert!(advice(2, "", fenced).unwrap().contains("either node"));
        assert!(advice(2, "auto_tie_breaker: 1", fenced).unwrap().contains("decides the quorum"));
        assert_eq!(advice(2, "two_node: 1", fenced), None);
        assert_eq!(advice(2, witness, unfenced), None);
        assert_eq!(advice(2, "", ("no-quorum-policy", "ignore")), None);
        assert_eq!(advice(3, "", unfenced), None);
    }
}
