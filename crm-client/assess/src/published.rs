//! The node attributes that agents publish while all is well.

use std::collections::BTreeMap;

use crm_core::agents::{Facts, Published};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scalar::parse_bool;
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx};
use crm_core::scheduler::{self, Input};

use crate::Name;
use crate::locations::{attributes_read, locations, subjects};
use crate::services::key;

/// The score of `ocf:crm:vrrp` for each point of priority.
const POINT: i64 = 1000;

/// The attribute of one resource.
pub struct Attribute {
    /// Its name.
    pub name: String,
    /// Its value on each node.
    pub values: BTreeMap<Name, i64>,
}

/// The parameters of a resource on one node.
struct Parameters(BTreeMap<String, String>);

impl Parameters {
    fn of(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> Parameters {
        let all = cluster.params(rsc, Some(node));
        Parameters(all.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|text| !text.is_empty())
    }

    fn number(&self, name: &str, default: i64) -> i64 {
        self.text(name).and_then(|text| text.parse().ok()).unwrap_or(default)
    }

    fn flag(&self, name: &str) -> Option<bool> {
        self.text(name).and_then(parse_bool)
    }

    /// A router's priority while its checks pass. `files` are the checks that yield a number, which is then 0.
    fn priority(&self, files: &[&str]) -> i64 {
        let effect = |word: &str| {
            let (name, weight) = word.split_once('=')?;
            let (weight, sign) = weight.strip_suffix(",reverse").map_or((weight, 1), |it| (it, -1));
            let weight = weight.parse::<i64>().ok()?.clamp(0, 254);
            (!files.contains(&name)).then_some(weight * sign)
        };
        let tracks = ["track", "track_interfaces"].into_iter().filter_map(|name| self.text(name));
        let sum: i64 = tracks.flat_map(str::split_whitespace).filter_map(effect).sum();
        match self.number("priority", 100) {
            255 => 255,
            own => own.saturating_add(sum).clamp(1, 254),
        }
    }
}

fn attribute(cluster: &Cluster, rsc: RscIx, files: &[&str]) -> Option<Attribute> {
    let (agent, id) = (&cluster[rsc].agent, key(&cluster[rsc]));
    let kind = Facts::of(agent).publishes?;

    let on = |node: &NodeIx| (cluster[*node].name.clone(), Parameters::of(cluster, rsc, *node));
    let nodes: Vec<_> = cluster.node_order.iter().map(on).collect();
    let first = &nodes.first()?.1;
    let (parameter, default) = match kind {
        Published::Priority if first.flag("sync_group") == Some(true) => return None,
        Published::Priority => ("attribute", format!("{id}-score")),
        Published::CheckResult => ("name", id.to_string()),
        Published::LinkState => {
            ("name", format!("ethmonitor-{}", first.text("interface").unwrap_or_default()))
        }
        Published::Connectivity => ("name", "pingd".to_owned()),
    };
    // A router that does not preempt bids less than the stickiness of its addresses.
    let best = nodes.iter().map(|(_, it)| it).max_by_key(|it| it.priority(files));
    let point = if best?.flag("preempt") == Some(false) { 1 } else { POINT };
    let value = |it: &Parameters| match kind {
        Published::Priority => it.priority(files) * point,
        Published::CheckResult => i64::from(it.text("file").is_none()),
        Published::LinkState => it.number("multiplier", 1),
        Published::Connectivity => {
            let hosts = it.text("host_list").unwrap_or_default().split_whitespace().count();
            it.number("multiplier", 1).saturating_mul(hosts as i64)
        }
    };
    Some(Attribute {
        name: first.text(parameter).map_or(default, str::to_owned),
        values: nodes.iter().map(|(node, it)| (node.clone(), value(it))).collect(),
    })
}

/// The attribute of each primitive that publishes one; with `only_enabled`, not of those that are to be stopped.
pub(crate) fn by_resource(cluster: &Cluster, only_enabled: bool) -> BTreeMap<Name, Attribute> {
    let counts = |&rsc: &RscIx| {
        let it = &cluster[rsc];
        it.is_primitive() && !(only_enabled && (it.orphan || it.goal == Some(Role::Stopped)))
    };
    // One instance stands for its clone.
    let all: BTreeMap<&Name, RscIx> =
        cluster.all_resources().filter(counts).map(|rsc| (key(&cluster[rsc]), rsc)).collect();
    let reads_file = |rsc: RscIx| {
        Facts::of(&cluster[rsc].agent).publishes == Some(Published::CheckResult)
            && cluster.params(rsc, None).iter().any(|(name, _)| name[..] == *"file")
    };
    let files: Vec<&str> =
        all.iter().filter(|(_, rsc)| reads_file(**rsc)).map(|(id, _)| &id[..]).collect();
    all.iter()
        .filter_map(|(id, rsc)| Some(((*id).clone(), attribute(cluster, *rsc, &files)?)))
        .collect()
}

/// What the connectivity agents, checks and VRRP routers of a CIB publish on its nodes while every test passes.
pub fn healthy_attributes(cib: &Element, now: Moment) -> Vec<Attribute> {
    by_resource(&scheduler::status(&Input::new(cib, now)), false).into_values().collect()
}

/// The resources whose location rules read the attribute that a primitive publishes.
pub fn followers<'a>(cib: &'a Element, cluster: &Cluster, publisher: &str) -> Vec<&'a str> {
    let Some(attribute) = by_resource(cluster, false).remove(publisher) else { return Vec::new() };

    let reads_it =
        |constraint: &&Element| attributes_read(constraint).any(|name| name == attribute.name);
    locations(cib).filter(reads_it).flat_map(subjects).collect()
}
