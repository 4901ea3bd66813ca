//! Reports the resources that a standby leaves running. The reboot that usually follows would take them down.

use crm_core::scheduler::model::{Cluster, NodeIx, Resource};
use crm_language::message::Message;

use crate::client::Client;
use crate::error::{Reason, Result};
use crate::outcome::in_force;
use crate::predict::as_it_is;

/// A primitive that is active on a node in standby.
struct Remnant {
    id: String,
    node: String,
    is_managed: bool,
    /// A node that is not in standby has an instance too.
    runs_elsewhere: bool,
}

impl Remnant {
    fn help(&self) -> String {
        let id = &self.id;
        if self.is_managed {
            format!("'crm why {id}' shows the reason")
        } else {
            format!("it is unmanaged or in maintenance; 'crm why {id}' shows the setting")
        }
    }
}

fn remnants(cluster: &Cluster, nodes: &[String]) -> Vec<Remnant> {
    let drained: Vec<NodeIx> = nodes.iter().filter_map(|name| cluster.node_named(name)).collect();
    let is_service = |resource: &&Resource| resource.is_primitive() && !resource.is_fence_device;
    let services = || cluster.resources.iter().filter(is_service);

    let mut all = Vec::new();
    for resource in services() {
        let Some(node) = resource.active_on.iter().find(|node| drained.contains(node)) else {
            continue;
        };
        let instances = services().filter(|other| other.xml_id == resource.xml_id);
        let mut places = instances.flat_map(|instance| &instance.active_on);
        all.push(Remnant {
            id: resource.xml_id.to_string(),
            node: cluster[*node].name.to_string(),
            is_managed: resource.managed,
            runs_elsewhere: places.any(|place| !drained.contains(place)),
        });
    }
    all
}

impl Client<'_> {
    /// Reads the current state of the nodes and resources.
    pub(crate) fn cluster(&mut self) -> Result<Cluster> {
        Ok(as_it_is(&self.cib()?)?)
    }

    /// For a standby that is not awaited.
    pub(super) fn warn_of_unmanaged(&mut self, nodes: &[String]) {
        if !self.access.is_live() {
            return;
        }
        let Ok(cluster) = self.cluster() else {
            return;
        };

        if let Some(remnant) = remnants(&cluster, nodes).iter().find(|remnant| !remnant.is_managed)
        {
            let text = format!("{} keeps running on {}", remnant.id, remnant.node);
            self.report(Message::warning(text).help(remnant.help()));
        }
    }

    /// Fails if a resource runs only on these nodes, unless the request is forced. Warns of any other that remains.
    pub(super) fn require_drained(&mut self, nodes: &[String]) -> Result<()> {
        let cluster = self.cluster()?;
        let all = remnants(&cluster, nodes);
        let Some(remnant) = all.iter().min_by_key(|remnant| remnant.runs_elsewhere) else {
            return Ok(());
        };

        let text = format!("{} still runs on {}", remnant.id, remnant.node);
        if remnant.runs_elsewhere || self.settings.force {
            self.report(Message::warning(text).help(remnant.help()));
            return Ok(());
        }
        in_force(Some(Reason::new(text).help(remnant.help())))
    }
}
