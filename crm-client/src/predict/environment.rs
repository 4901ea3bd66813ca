//! What a prediction needs to know besides the CIB.

use std::collections::BTreeSet;

use crm_api::proto::FileQuery;
use crm_assess::Settings;
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_messaging::config::ClusterConf;

use crate::access::Access;
use crate::problems::Daemon;
use crate::problems::settings::settings;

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
    Settings { now: Moment::now(), conf: local_conf(cib), ..Settings::default() }
}

/// As [`settings`], and asks the daemon for a cluster.conf that cannot be read.
pub(super) fn settings_of(
    access: &mut dyn Access,
    cib: &Element,
    daemon: Option<&Daemon>,
) -> Settings {
    let known = settings(cib, daemon);
    let conf = known
        .conf
        .or_else(|| local_conf(cib))
        .or_else(|| served_conf(access, &daemon?.state()?.local_node));
    Settings { conf, ..known }
}
