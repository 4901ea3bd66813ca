//! The fencing devices of a configuration: which there are, with which parameters, and where each may
//! run.
//!
//! A device is read as the scheduler reads any resource: with its template, references, and the rules
//! that hold for the node that runs it.

use std::collections::BTreeMap;

use crate::Score;
use crate::cib::Element;
use crate::model::status::planning::erase_histories;
use crate::rules::Moment;
use crate::scheduler::model::{Role, RscIx};
use crate::scheduler::{Constraints, Input, check};

/// All devices of a document.
#[derive(Debug)]
pub struct Devices {
    cluster: Constraints,
    all: Vec<RscIx>,
}

/// One device.
#[derive(Clone, Copy, Debug)]
pub struct Device<'a> {
    cluster: &'a Constraints,
    rsc: RscIx,
}

impl Devices {
    /// Reads every device that is not switched off.
    pub fn new(cib: &Element, now: Moment) -> Devices {
        let cluster = check(&Input::new(&without_histories(cib), now));
        let mut all: Vec<RscIx> = Vec::new();
        for rsc in cluster.all_resources().filter(|&r| cluster[r].is_fence_device) {
            let resource = &cluster[rsc];
            let is_off = resource.orphan || resource.goal == Some(Role::Stopped);
            // Of a clone one instance is as good as any other.
            let is_known = all.iter().any(|&known| cluster[known].xml_id == resource.xml_id);
            if !is_off && !is_known {
                all.push(rsc);
            }
        }
        Devices { cluster, all }
    }

    /// In the order of the document.
    pub fn iter(&self) -> impl Iterator<Item = Device<'_>> {
        self.all.iter().map(|&rsc| Device { cluster: &self.cluster, rsc })
    }

    /// The device of this name.
    pub fn find(&self, id: &str) -> Option<Device<'_>> {
        self.iter().find(|device| device.id() == id)
    }
}

impl<'a> Device<'a> {
    /// The resource's id.
    pub fn id(&self) -> &'a str {
        let resource = &self.cluster[self.rsc];
        &resource.xml_id
    }

    /// The agent without its class, such as `external/ssh` or `fence_ipmilan`.
    pub fn kind(&self) -> &str {
        &self.cluster[self.rsc].agent.kind
    }

    /// It takes part in unfencing (meta attribute `provides`).
    pub fn unfences(&self) -> bool {
        self.cluster[self.rsc].provides_unfencing
    }

    /// Its parameters for a node that runs it; without one, those that hold everywhere.
    pub fn params(&self, node: Option<&str>) -> BTreeMap<String, String> {
        let node = node.and_then(|name| self.cluster.node_named(name));
        let params = self.cluster.params(self.rsc, node);
        params.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    /// What the location constraints of the device, and of what it is in, say of a node. One that the
    /// document does not know yet is as good as any.
    pub fn preference(&self, node: &str) -> Score {
        let (cluster, node) = (self.cluster, self.cluster.node_named(node));
        let owners: Vec<RscIx> =
            std::iter::successors(Some(self.rsc), |owner| cluster[*owner].parent).collect();
        let of_device = cluster.locations.iter().filter(|l| !l.health && l.role.is_none());
        let of_node = of_device
            .filter(|location| owners.contains(&location.rsc))
            .flat_map(|location| &location.nodes)
            .filter(|(of, _)| Some(*of) == node)
            .map(|(_, score)| *score);
        let sum = of_node.reduce(|sum, score| sum + score);
        sum.unwrap_or(match cluster.options.symmetric || node.is_none() {
            true => Score::ZERO,
            false => Score::MINUS_INFINITY,
        })
    }
}

/// The document without what has run where: it is large, and a device may fence from a node whatever has
/// failed there.
fn without_histories(cib: &Element) -> Element {
    let mut cib = cib.clone();
    erase_histories(&mut cib);
    cib
}

/// Whether a type of fence agent leaves a message on an sbd disk.
pub fn is_sbd(kind: &str) -> bool {
    kind.ends_with("sbd")
}

/// Whether a type of fence agent relies on the target to reset itself.
pub fn is_self_fencing(kind: &str) -> bool {
    is_sbd(kind) || kind.ends_with("watchdog")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    #[test]
    fn what_is_off_is_no_device_and_a_clone_is_one() {
        let cib = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/></nodes><resources>\
             <clone id='c'><primitive id='a' class='stonith' type='fence_x'/></clone>\
             <primitive id='web' class='ocf' provider='p' type='t'/>\
             <primitive id='off' class='stonith' type='x'><meta_attributes id='m'>\
             <nvpair id='m1' name='target-role' value='stopped'/></meta_attributes></primitive>\
             </resources><constraints><rsc_location id='l' rsc='c' node='n1' score='-INFINITY'/>\
             </constraints></configuration></cib>",
        )
        .unwrap();
        let devices = Devices::new(&cib, Moment::default());
        let ids: Vec<&str> = devices.iter().map(|device| device.id()).collect();
        assert_eq!(ids, ["a"]);
        let device = devices.find("a").unwrap();
        assert!(device.preference("n1").is_forbidden());
        assert_eq!(device.preference("new"), Score::ZERO);
    }
}
