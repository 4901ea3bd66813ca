//! What a prediction needs to know besides the CIB.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::access::Access;
use crm_api::proto::{FileQuery, StateReply};
use crm_api::trouble::Trouble;
use crm_assess::Settings;
use crm_core::cib::Element;
use crm_messaging::config::ClusterConf;

use super::document::moment;

/// This machine's cluster.conf, if it lists exactly the cluster nodes of the CIB.
pub(crate) fn local_conf(cib: &Element) -> Option<ClusterConf> {
    let conf = ClusterConf::load(&crate::paths::cluster_conf()).ok()?;
    let nodes = cib.at(&["configuration", "nodes"])?.children_named("node");
    let members =
        nodes.filter(|node| matches!(node.attr("type"), None | Some("member" | "normal")));
    let names: BTreeSet<&str> = members.filter_map(|node| node.attr("uname")).collect();
    (names == conf.nodes.iter().map(|node| node.name.as_str()).collect()).then_some(conf)
}

/// The cluster.conf of a daemon, for users who cannot read the file.
fn served_conf(access: &mut dyn Access, node: &str) -> Option<ClusterConf> {
    let copies =
        access.read_file(&FileQuery { nodes: vec![node.into()], ..FileQuery::default() }).ok()?;
    copies.iter().find_map(|copy| ClusterConf::from_bytes(&copy.path, &copy.content).ok())
}

/// The settings that can be read without the daemon.
pub fn local_settings(cib: &Element) -> Settings {
    Settings { now: moment(), conf: local_conf(cib), ..Settings::default() }
}

/// The quorum settings and the state of the witness, as far as they can be read. A report names what is assumed instead.
pub(super) fn settings_of(
    access: &mut dyn Access,
    cib: &Element,
    state: Option<&StateReply>,
) -> Settings {
    let has_started_alone = |state: &StateReply| {
        state.typed_troubles().iter().any(|trouble| matches!(trouble, Trouble::StartedAlone { .. }))
    };
    Settings {
        now: moment(),
        conf: local_conf(cib).or_else(|| served_conf(access, &state?.local_node)),
        is_witness_down: state
            .and_then(|state| state.device.as_ref())
            .is_some_and(|it| it.in_trouble),
        is_outdated: state.is_some_and(|state| state.quorate && has_started_alone(state)),
        fence_time: None,
        reported_timeout: state
            .and_then(|state| state.ring.as_ref())
            .map(|ring| Duration::from_millis(ring.failure_timeout_ms))
            .filter(|timeout| !timeout.is_zero()),
    }
}
