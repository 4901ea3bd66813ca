//! `metrics`: the cluster and this node's ring in numbers, as text for Prometheus.

mod availability;
mod drbd;
mod exporter;
mod lvs_metrics;
mod prometheus;
mod services;

use std::collections::BTreeMap;

use crm_api::proto::{LinkState, PeerState, RingState, StateReply};
use crm_client::failure::{Failure, Outcome};
use crm_client::overview::Overview;
use crm_client::problems::{Problem, Severity};
use crm_core::cib::Element;
use crm_core::model::status::node_states;
use prometheus::Page;

use crate::command::Call;
use crate::session::Session;
use crate::status;

/// `metrics [listen [<address>:]<port>]`
pub fn metrics(session: &mut Session, call: &Call<'_>) -> Outcome {
    match (call.get(0), call.get(1)) {
        (None, _) => {
            let page = page(session)? + &availability::read(session.access.as_mut());
            session.printer.print(&page);
            Ok(())
        }
        (Some("listen"), Some(place)) => exporter::listen(session, place),
        _ => Err(call.usage()),
    }
}

/// The present state in numbers.
///
/// # Errors
/// The daemon does not answer.
pub(crate) fn page(session: &mut Session) -> Result<String, Failure> {
    let state = session.access.state(None)?;
    let overview = status::look_at(session)?;
    let mut text = text(&state);
    text.push_str(&problems(&overview.troubles));
    let cib = session.access.cib_without_history()?;
    text.push_str(&drbd::text(&overview.drbd));
    text.push_str(&services::text(&overview.services, &cib));
    text.push_str(&resources(&overview, &cib));
    if crm_lvs::command::has_director() {
        text.push_str(&lvs_metrics::text(crm_lvs::command::look().ok().as_ref()));
    }
    Ok(text)
}

/// The list of problems: its length, its length by severity, and each entry.
fn problems(all: &[Problem]) -> String {
    let mut page = Page(String::new());
    page.single("crm_troubles", "gauge", "Problems that 'crm status' lists.", all.len());
    page.metric("crm_problems", "gauge", "Problems by severity.");
    for severity in Severity::ALL {
        let count = all.iter().filter(|problem| problem.severity == severity).count();
        page.value("crm_problems", &[("severity", severity.as_str())], count);
    }
    let mut counts = BTreeMap::new();
    for problem in all {
        let subject = problem.subject.as_deref().unwrap_or_default();
        *counts.entry((problem.code, subject)).or_insert(0_usize) += 1;
    }
    page.metric(
        "crm_problem",
        "gauge",
        "Problems by code and subject; absent while there is none.",
    );
    for ((code, subject), count) in counts {
        let severity = code.severity().as_str();
        let labels = [("code", code.as_str()), ("severity", severity), ("subject", subject)];
        page.value("crm_problem", &labels, count);
    }
    page.0
}

/// What runs where, and how often it has failed.
fn resources(overview: &Overview, cib: &Element) -> String {
    let mut page = Page(String::new());
    page.metric("crm_node_available", "gauge", "Whether a node can run resources.");
    for node in &overview.nodes {
        page.value("crm_node_available", &[("node", &node.name)], u8::from(node.available));
    }
    page.metric("crm_node_version", "gauge", "The release that a member runs.");
    for node in &overview.nodes {
        if let Some(version) = &node.version {
            page.value("crm_node_version", &[("node", &node.name), ("version", version)], 1);
        }
    }
    page.metric(
        "crm_remote_node_connected",
        "gauge",
        "Whether a member is connected to a remote node.",
    );
    for (node, remote) in
        overview.nodes.iter().filter_map(|node| Some((node, node.remote.as_ref()?)))
    {
        let is_connected = remote.holder.is_some() && remote.failure.is_none() && !node.unclean;
        let holder = remote.holder.as_deref().unwrap_or_default();
        let labels = [("node", &*node.name), ("kind", remote.kind), ("holder", holder)];
        page.value("crm_remote_node_connected", &labels, u8::from(is_connected));
    }
    page.metric("crm_resource_active", "gauge", "Where a resource runs, and in which role.");
    // The members of a group have rows of their own; the instances of a clone do not.
    let resources = || overview.resources.iter().filter(|r| r.kind != "group");
    for (resource, place) in resources().flat_map(|r| r.places.iter().map(move |p| (r, p))) {
        let labels = [("resource", &*resource.name), ("node", &place.node), ("role", place.role)];
        page.value("crm_resource_active", &labels, 1);
    }
    page.metric(
        "crm_resource_trouble",
        "gauge",
        "Whether a resource failed, or should run and does not.",
    );
    for resource in resources() {
        page.value(
            "crm_resource_trouble",
            &[("resource", &resource.name)],
            u8::from(resource.trouble),
        );
    }
    let help = "Fail count of an operation; 1000000 (INFINITY) bans the resource from the node.";
    page.metric("crm_fail_count", "gauge", help);
    for state in node_states(cib) {
        let node = state.name().unwrap_or_default();
        for (name, value) in state.fail_counts() {
            let (resource, operation) = (name.resource, name.operation.unwrap_or_default());
            let count = if value == "INFINITY" { "1000000" } else { value };
            let labels = [("resource", resource), ("operation", operation), ("node", node)];
            if count.parse::<u32>().is_ok() {
                page.value("crm_fail_count", &labels, count);
            }
        }
    }
    page.0
}

fn seconds(micros: u64) -> f64 {
    micros as f64 / 1e6
}

fn text(state: &StateReply) -> String {
    let mut page = Page(String::new());
    let online = state.members.iter().filter(|m| m.online).count();
    page.single("crm_nodes", "gauge", "Nodes of the cluster.", state.members.len());
    page.single("crm_members", "gauge", "Nodes that are in the ring with this one.", online);
    let quorate = u8::from(state.quorate);
    page.single("crm_quorate", "gauge", "Whether this partition has quorum.", quorate);
    let Some(ring) = &state.ring else { return page.0 };
    totals(&mut page, ring);
    page.metric("crm_peer_silent_seconds", "gauge", "Time since the last packet of a node.");
    for peer in &ring.peers {
        if let Some(ms) = peer.silent_ms {
            page.value("crm_peer_silent_seconds", &[("node", &peer.name)], seconds(ms * 1000));
        }
    }
    suspicions(&mut page, state, ring);
    page.metric("crm_link_send_errors_total", "counter", "Sends that the kernel has refused.");
    for (link, errors) in ring.send_errors.iter().enumerate() {
        page.value("crm_link_send_errors_total", &[("link", &link.to_string())], errors);
    }
    type Pick = fn(&LinkState) -> Option<f64>;
    let links: [(&str, &str, &str, Pick); 4] = [
        ("crm_link_up", "gauge", "Whether a link carries packets from a node.", |l| {
            Some(u8::from(l.up).into())
        }),
        ("crm_link_round_trip_seconds", "gauge", "Smoothed round-trip time to a node.", |l| {
            l.round_trip_us.map(seconds)
        }),
        ("crm_link_probes_total", "counter", "Probes sent to a node on a link.", |l| {
            Some(l.asked as f64)
        }),
        ("crm_link_probes_lost_total", "counter", "Probes that were not answered.", |l| {
            Some(l.lost as f64)
        }),
    ];
    for (name, kind, help, pick) in links {
        page.metric(name, kind, help);
        for (peer, number, link) in ring.peers.iter().flat_map(numbered) {
            if let Some(value) = pick(link) {
                page.value(name, &[("node", &peer.name), ("link", &number.to_string())], value);
            }
        }
    }
    page.0
}

fn suspicions(page: &mut Page, state: &StateReply, ring: &RingState) {
    let of_millis = |ms: u64| seconds(ms.saturating_mul(1000));
    let help = "Silence after which a node is declared failed.";
    page.single("crm_failure_timeout_seconds", "gauge", help, of_millis(ring.failure_timeout_ms));
    let name = "crm_suspicions_total";
    page.metric(name, "counter", "Times that this node has suspected a silent node.");
    for it in &state.suspicions {
        page.value(name, &[("node", &it.node)], it.count);
    }
    let name = "crm_longest_silence_seconds";
    page.metric(name, "gauge", "Longest silence that a node has survived in the last 24 hours.");
    for it in &state.suspicions {
        page.value(name, &[("node", &it.node)], of_millis(it.longest_silence_ms));
    }
}

fn numbered(peer: &PeerState) -> impl Iterator<Item = (&PeerState, usize, &LinkState)> {
    peer.links.iter().enumerate().map(move |(number, link)| (peer, number, link))
}

fn totals(page: &mut Page, ring: &RingState) {
    let rotation = seconds(ring.rotation_us);
    page.single(
        "crm_token_rotation_seconds",
        "gauge",
        "Duration of the last token rotation.",
        rotation,
    );
    for (name, help, value) in [
        ("crm_messages_ordered_total", "Messages of this node that were ordered.", ring.ordered),
        ("crm_messages_delivered_total", "Messages handed to the daemon.", ring.delivered),
        ("crm_packets_sent_again_total", "Packets that were retransmitted.", ring.sent_again),
        ("crm_views_total", "Membership changes seen by this node.", ring.views),
        ("crm_packets_sent_total", "Packets sent.", ring.packets_out),
        ("crm_packets_received_total", "Packets received.", ring.packets_in),
    ] {
        page.single(name, "counter", help, value);
    }
    let name = "crm_packets_refused_total";
    page.metric(name, "counter", "Packets that were dropped, by reason.");
    for refused in &ring.refused {
        page.value(name, &[("reason", &refused.reason)], refused.packets);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_api::proto::{NodeSuspicions, Refused};

    #[test]
    fn every_value_has_its_labels_and_is_described() {
        let link =
            LinkState { up: true, round_trip_us: Some(250), asked: 9, lost: 1, multicast: false };
        let peer = PeerState {
            name: "a\"b".into(),
            silent_ms: Some(40),
            links: vec![link, LinkState::default()],
            ..PeerState::default()
        };
        let ring = RingState {
            rotation_us: 1500,
            refused: vec![Refused { reason: "replayed".into(), packets: 7 }],
            peers: vec![peer],
            ..RingState::default()
        };
        let suspicions =
            vec![NodeSuspicions { node: "b".into(), count: 2, longest_silence_ms: 1500 }];
        let ring = Some(ring);
        let text = text(&StateReply { quorate: true, ring, suspicions, ..StateReply::default() });
        for line in [
            "crm_suspicions_total{node=\"b\"} 2",
            "crm_longest_silence_seconds{node=\"b\"} 1.5",
            "crm_quorate 1",
            "crm_token_rotation_seconds 0.0015",
            "crm_packets_refused_total{reason=\"replayed\"} 7",
            "crm_peer_silent_seconds{node=\"a\\\"b\"} 0.04",
            "crm_link_up{node=\"a\\\"b\",link=\"1\"} 0",
            "crm_link_round_trip_seconds{node=\"a\\\"b\",link=\"0\"} 0.00025",
            "crm_link_probes_lost_total{node=\"a\\\"b\",link=\"0\"} 1",
        ] {
            assert!(text.lines().any(|l| l == line), "no {line} in:\n{text}");
        }
        let text = text + &services_of_one();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let name = line.split(['{', ' ']).next().unwrap();
            assert!(text.contains(&format!("# TYPE {name} ")), "{name} has no type");
        }
    }

    fn services_of_one() -> String {
        let cib = crm_core::cib::parse(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes><node id='1' uname='a'/></nodes>\
             <resources><primitive id='web' class='lsb' type='x'/></resources><constraints/></configuration><status>\
             <node_state id='1' uname='a' in_ccm='true' crmd='online' join='member' expected='member'>\
             <transient_attributes id='1'><instance_attributes id='s'><nvpair id='f' \
             name='fail-count-web#monitor_1000' value='INFINITY'/></instance_attributes></transient_attributes>\
             <lrm id='1'><lrm_resources><lrm_resource id='web' class='lsb' type='x'><lrm_rsc_op id='web_last_0' \
             operation_key='web_start_0' operation='start' interval='0' call-id='5' rc-code='0' op-status='0' \
             transition-magic='0:0;4:1:0:x' transition-key='4:1:0:x'/></lrm_resource></lrm_resources></lrm>\
             </node_state></status></cib>",
        );
        let cib = cib.unwrap();
        let overview =
            crm_client::overview::overview(&cib, &crm_client::overview::Seen::default(), 0);
        resources(&overview, &cib)
    }

    #[test]
    fn services_are_counted_with_their_nodes() {
        let text = services_of_one();
        for line in [
            "crm_node_available{node=\"a\"} 1",
            "crm_resource_active{resource=\"web\",node=\"a\",role=\"Started\"} 1",
            "crm_fail_count{resource=\"web\",operation=\"monitor_1000\",node=\"a\"} 1000000",
        ] {
            assert!(text.lines().any(|l| l == line), "no {line} in:\n{text}");
        }
    }

    #[test]
    fn the_dashboard_shows_numbers_that_exist() {
        let dashboard = include_str!("../../../packaging/grafana-dashboard.json");
        let known = include_str!("mod.rs");
        let names = dashboard
            .split("crm_")
            .skip(1)
            .map(|rest| rest.split(|c: char| c != '_' && !c.is_ascii_lowercase()).next().unwrap());
        let mut count = 0;
        for name in names {
            count += 1;
            assert!(known.contains(&format!("\"crm_{name}\"")), "crm_{name}");
        }
        assert!(count > 10);
    }
}
