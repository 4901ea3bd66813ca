//! Excerpts: small parts of a large cluster, in which the failure of a resource is simulated much faster.
//!
//! An excerpt has some services, everything that constraints tie to them, and the fence devices. Its result is used only
//! if the failed resource is restarted in place, because then no other service can be affected.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::agents::Facts;
use crm_core::cib::Element;
use crm_core::model::status::{self, StatusMut, history::base};
use crm_core::scheduler::model::{RscIx, View as _};
use crm_rules::related::Related;

use crate::Error;
use crate::baseline::Baseline;
use crate::fault::Fault;
use crate::recovery::Until;
use crate::report::{Impact, Scenario};

/// An excerpt is filled until it has this many primitives.
const SIZE: usize = 16;
/// A smaller cluster is simulated as a whole.
const LARGE_CLUSTER: usize = 4 * SIZE;

/// The excerpts of one cluster.
#[derive(Default)]
pub struct Excerpts {
    all: Vec<Baseline>,
    /// The index of the excerpt that has a primitive, by its key.
    by_key: BTreeMap<String, usize>,
}

impl Excerpts {
    /// There are none if services affect each other without constraints: by their capacity, or through remote nodes.
    pub fn of(whole: &Baseline) -> Result<Excerpts, Error> {
        let mut excerpts = Excerpts::default();
        let cluster = &whole.cluster;
        let has_capacities = whole.cib.descendants().any(|element| element.name() == "utilization");
        if whole.instances.len() < LARGE_CLUSTER
            || has_capacities
            || cluster.nodes.iter().any(|node| node.is_remote())
        {
            return Ok(excerpts);
        }

        let is_device =
            |top: &RscIx| cluster.leaves(*top).iter().any(|&leaf| cluster[leaf].is_fence_device);
        let (devices, mut remaining): (Vec<RscIx>, Vec<RscIx>) =
            cluster.top.iter().copied().partition(is_device);

        while !remaining.is_empty() {
            let tops = take_related(whole, &mut remaining);
            // An agent that sets node attributes can move any service.
            let mut leaves = tops.iter().flat_map(|&top| cluster.leaves(top));
            if leaves.all(|leaf| Facts::of(&cluster[leaf].agent).publishes.is_none()) {
                excerpts.add(whole, &[tops, devices.clone()].concat())?;
            }
        }
        Ok(excerpts)
    }

    fn add(&mut self, whole: &Baseline, tops: &[RscIx]) -> Result<(), Error> {
        let mut excerpt = Baseline::new(&document(whole, tops), &whole.settings)?;
        // The document also has the operations that were only simulated.
        excerpt.rules.durations = whole.rules.durations.clone();

        // Without the other services, these might be placed differently.
        if excerpt.instances.keys().all(|place| whole.instances.contains_key(place)) {
            self.by_key
                .extend(excerpt.instances.keys().map(|(key, _)| (key.clone(), self.all.len())));
            self.all.push(excerpt);
        }
        Ok(())
    }

    /// The scenario of a fault; none if it takes the whole cluster to tell.
    pub fn simulate(
        &self,
        fault: &Fault,
        wanted: &dyn Fn(&Impact) -> bool,
    ) -> Result<Option<Scenario>, Error> {
        let Fault::Resource { resource, node } = fault else { return Ok(None) };
        let Some(excerpt) = self.by_key.get(resource).map(|&index| &self.all[index]) else {
            return Ok(None);
        };

        let faults = std::slice::from_ref(fault);
        let damage = excerpt.damage(faults);
        let mut sides = excerpt.react(&damage, Until::Stable)?;
        let mut events = sides.iter().flat_map(|side| &side.recovery.timeline.events);
        let stays_on_node = events.all(|event| event.resource.is_some() && *event.node == **node);

        let mut scenario = excerpt.judge(faults, &damage, &mut sides, &|_| true);
        let is_restart =
            stays_on_node && !scenario.impacts.is_empty() && scenario.casualties().next().is_none();
        scenario.impacts.retain(wanted);
        Ok(is_restart.then_some(scenario))
    }
}

/// Removes the first few top-level resources from a list, together with all that are related to them.
fn take_related(whole: &Baseline, remaining: &mut Vec<RscIx>) -> Vec<RscIx> {
    let cluster = &whole.cluster;
    let mut first = BTreeSet::new();
    let mut size = 0;
    for &top in remaining.iter() {
        first.insert(cluster[top].xml_id.to_string());
        size += cluster.leaves(top).len();
        if size >= SIZE {
            break;
        }
    }

    let related = Related::new(&whole.cib, &first);
    let is_taken = |top: &mut RscIx| {
        first.contains(&*cluster[*top].xml_id) || related.has(&cluster[*top].xml_id)
    };
    remaining.extract_if(.., is_taken).collect()
}

/// The CIB without the other top-level resources, their constraints and their histories.
fn document(whole: &Baseline, tops: &[RscIx]) -> Element {
    let cluster = &whole.cluster;
    let kept: BTreeSet<RscIx> = tops.iter().copied().collect();
    let others = cluster.all_resources().filter(|&rsc| !kept.contains(&cluster.outermost(rsc)));
    let dropped: BTreeSet<&str> = others.map(|rsc| &*cluster[rsc].xml_id).collect();
    let is_kept = |id: Option<&str>| id.is_none_or(|id| !dropped.contains(id));

    let mut cib = whole.cib.clone();
    if let Some(resources) = cib.at_mut(&["configuration", "resources"]) {
        resources.retain(|resource| is_kept(resource.id()));
    }
    if let Some(constraints) = cib.at_mut(&["configuration", "constraints"]) {
        constraints
            .retain(|constraint| is_kept(constraint.attr("rsc").or(constraint.attr("then"))));
    }

    for id in status::node_states(&whole.cib).filter_map(|state| state.id()) {
        if let Some(mut state) = StatusMut::new(&mut cib).existing_node(id) {
            state.retain_resources(|history| is_kept(Some(base(history.id()))));
        }
    }
    cib
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;
    use crate::rules::Settings;

    #[test]
    fn an_excerpt_gives_the_result_of_the_whole_cluster_or_none() {
        let primitive = |id: String, meta: &str| {
            format!(
                "<primitive id='{id}' class='ocf' provider='x' type='y'><meta_attributes id='{id}-a'>{meta}\
                 </meta_attributes><operations><op id='{id}-m' name='monitor' interval='10s'/></operations></primitive>"
            )
        };
        let group = |n| {
            format!(
                "<group id='g{n}'>{}{}</group>",
                primitive(format!("a{n}"), ""),
                primitive(format!("b{n}"), "")
            )
        };
        let groups: String = (0..40).map(group).collect();
        let mover =
            primitive("mover".into(), "<nvpair id='t' name='migration-threshold' value='1'/>");
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes><node id='1' uname='n1'/>\
             <node id='2' uname='n2'/></nodes><resources><primitive id='power' class='stonith' type='fence_x'/>\
             {groups}{mover}</resources><constraints><rsc_order id='o' first='g0' then='g38'/></constraints>\
             <rsc_defaults><meta_attributes id='d'><nvpair id='s' name='resource-stickiness' value='100'/>\
             </meta_attributes></rsc_defaults></configuration><status/></cib>"
        ));
        let whole = Baseline::new(&cib.unwrap(), &Settings::default()).unwrap();
        let excerpts = Excerpts::of(&whole).unwrap();

        let mut answered = BTreeSet::new();
        for fault in whole.faults() {
            let Some(quick) = excerpts.simulate(&fault, &|_| true).unwrap() else { continue };
            let full = whole.simulate(std::slice::from_ref(&fault)).unwrap();
            assert_eq!(format!("{quick:?}"), format!("{full:?}"));
            answered.insert(quick.failure);
        }
        assert!(
            answered.len() >= 78 && !answered.iter().any(|failure| failure.contains("mover")),
            "{answered:?}"
        );
    }
}
