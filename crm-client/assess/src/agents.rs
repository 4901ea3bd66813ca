//! What agents are assumed to write into the CIB: promotion scores, and the attributes of a healthy network.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::model::status::StatusMut;
use crm_core::model::status::simulated::StatusEditor;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cluster, Resource};

use crate::published::{self, Attribute};
use crate::services::{Change, Event, key};
use crate::{Error, Name};

/// The promotion score of instances that have no peer with one: that of DRBD with current data.
const FIRST_SCORE: i64 = 10_000;

/// The agents of a cluster.
pub struct Agents {
    /// The promotable primitives whose agents set a promotion score.
    scoring: BTreeSet<Name>,
    /// The attribute of each connectivity agent, check and VRRP router.
    connectivity: BTreeMap<Name, Attribute>,
}

impl Agents {
    pub fn read(cluster: &Cluster) -> Agents {
        let has_score = |resource: &Resource| {
            let name = format!("master-{}", resource.xml_id);
            cluster
                .nodes
                .iter()
                .any(|node| node.attributes.keys().any(|own| own.starts_with(&name)))
        };
        let promotable = || cluster.resources.iter().filter(|r| r.promotable && r.is_primitive());
        let mut scoring: BTreeSet<Name> = promotable().map(|r| key(r).clone()).collect();
        // An agent that runs without a score on any node sets none.
        for resource in promotable().filter(|r| !r.active_on.is_empty() && !has_score(r)) {
            scoring.remove(key(resource));
        }
        Agents { scoring, connectivity: published::by_resource(cluster, false) }
    }

    /// Writes what the agents would during these events. Returns the assumptions on which the next steps depend.
    pub fn act(
        &self,
        cib: &mut Element,
        plan: &Plan,
        events: &[Event],
    ) -> Result<Vec<String>, Error> {
        let (mut status, mut assumed) = (StatusEditor::new(cib), Vec::new());
        for event in events {
            let Some((resource, node)) = event.resource.as_ref().zip(plan.node_named(&event.node))
            else {
                continue;
            };
            if let Some(Attribute { name, values }) = self.connectivity.get(resource)
                && let Some(value) = values.get(&plan[node].name)
                && event.change == Change::Start
                && plan[node].attr(name).is_none()
            {
                status.update_transient(&event.node, name, |_| value.to_string())?;
                assumed.push(format!(
                    "{resource} sets the attribute {name} when it starts. The prediction assumes a healthy network."
                ));
            }
            if !self.scoring.contains(resource) {
                continue;
            }
            let name = format!("master-{resource}");
            let also = |change| {
                events.iter().any(|other| {
                    other.change == change
                        && other.resource == event.resource
                        && other.node == event.node
                })
            };
            if event.change == Change::Stop
                && !also(Change::Start)
                && plan[node].attr(&name).is_some()
            {
                StatusMut::new(status.cib()).set_transient(&event.node, &name, None);
            }
            if event.change != Change::Start {
                continue;
            }
            assumed.push(format!(
                "{resource} sets its promotion score when it starts. Where it is promoted depends on that score, so a \
                 switchover may follow or differ from the prediction."
            ));
            // A new instance gets the lowest positive score of its peers.
            let scores =
                plan.nodes.iter().filter_map(|peer| Some(plan.options.score(peer.attr(&name)?)));
            let score = scores
                .filter(|score| *score > Score::ZERO)
                .min()
                .unwrap_or(Score::new(FIRST_SCORE));
            // Agents in a bundle set the attribute on the guest node or on its host.
            let host = plan.guest_container(node).and_then(|container| plan[container].assigned);
            let unset =
                [node].into_iter().chain(host).filter(|&node| plan[node].attr(&name).is_none());
            for node in unset.filter(|_| !also(Change::Stop)) {
                status.update_transient(&plan[node].name, &name, |_| score.to_string())?;
            }
        }
        Ok(assumed)
    }
}
