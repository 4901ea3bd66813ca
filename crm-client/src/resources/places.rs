//! Where resources run, as the scheduler reads the histories in the status section: one reading for every
//! command.

use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Role, RscIx, Variant, View as _};
use crm_core::scheduler::{self, Input};

/// An instance of a resource on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// The node.
    pub node: String,
    /// True for a promoted instance.
    pub promoted: bool,
}

/// What runs where in a document.
pub struct Places(Cluster);

impl Places {
    /// Reads the status section.
    pub fn of(cib: &Element) -> Places {
        Places(scheduler::status(&Input::new(cib, Moment::now())))
    }

    /// Where a primitive, group, clone or bundle runs; the union over its members. What is in a clone
    /// goes by its own name, without the number of an instance.
    pub fn running(&self, id: &str) -> Vec<Running> {
        let cluster = &self.0;
        let named = |r: &RscIx| *cluster[*r].id == *id || *cluster[*r].xml_id == *id;
        let mut places: Vec<Running> = Vec::new();
        for leaf in cluster.all_resources().filter(named).flat_map(|r| cluster.leaves(r)) {
            // The container of a replica stands for the resource in it.
            let is_promoted = |rsc: RscIx| cluster[rsc].role == Role::Promoted;
            let promoted = is_promoted(leaf) || inside(cluster, leaf).is_some_and(is_promoted);
            for node in &cluster[leaf].active_on {
                let node = cluster[*node].name.to_string();
                match places.iter_mut().find(|place| place.node == node) {
                    Some(known) => known.promoted |= promoted,
                    None => places.push(Running { node, promoted }),
                }
            }
        }
        places
    }

    /// The node inside the container that a bundle has on a host.
    pub fn bundle_node(&self, id: &str, host: &str) -> Option<&str> {
        let cluster = &self.0;
        let Variant::Bundle(bundle) = &cluster[cluster.resource(id)?].variant else { return None };
        let host = cluster.node_named(host)?;
        let here =
            bundle.replicas.iter().find(|it| cluster[it.container].active_on.contains(&host));
        Some(&cluster[here?.node?].name)
    }

    /// Whether any of it runs anywhere.
    pub fn is_running(&self, id: &str) -> bool {
        !self.running(id).is_empty()
    }
}

/// The resource in the container of a bundle's replica.
fn inside(cluster: &Cluster, container: RscIx) -> Option<RscIx> {
    let Variant::Bundle(bundle) = &cluster[cluster.bundle_of(container)?].variant else {
        return None;
    };
    bundle.replicas.iter().find(|replica| replica.container == container)?.child
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_stop_leaves_a_resource_running_and_a_clone_runs_where_its_instances_do() {
        let op = |operation: &str, call: u32, rc: u32| {
            format!(
                "<lrm_rsc_op id='{operation}{call}' operation='{operation}' interval='0' \
                 call-id='{call}' rc-code='{rc}' op-status='0' transition-key='{call}:1:0:u' \
                 transition-magic='0:{rc};{call}:1:0:u' on_node='n1'/>"
            )
        };
        let history = |id: &str, ops: String| {
            format!(
                "<lrm_resource id='{id}' class='ocf' provider='heartbeat' type='Dummy'>{ops}\
                 </lrm_resource>"
            )
        };
        let primitive = |id: &str| {
            format!("<primitive id='{id}' class='ocf' provider='heartbeat' type='Dummy'/>")
        };
        let text = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='1'><configuration><crm_config/><nodes>\
             <node id='1' uname='n1'/></nodes><resources>{}{}<clone id='c'>{}</clone></resources>\
             <constraints/></configuration><status><node_state id='1' uname='n1' in_ccm='true' \
             crmd='online' join='member' expected='member'><lrm id='1'><lrm_resources>{}{}{}\
             </lrm_resources></lrm></node_state></status></cib>",
            primitive("a"),
            primitive("b"),
            primitive("d"),
            history("a", op("start", 1, 0) + &op("stop", 2, 1)),
            history("b", op("start", 3, 0) + &op("stop", 4, 0)),
            history("d", op("start", 5, 0)),
        );
        let places = Places::of(&crm_core::cib::parse(&text).unwrap());
        let running = ["a", "b", "c", "d", "e"].map(|id| places.is_running(id));
        assert_eq!(running, [true, false, true, true, false]);
    }
}
