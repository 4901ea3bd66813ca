//! Failover domains as location scores.

use roxmltree::Node;

use super::{is_true, number};
use crate::cluster::{Cluster, is_same_host};
use crate::config::{Config, other_hosts_rule};
use crate::xml::{Ledger, path};

/// The score between two ranks of an ordered domain: more than the stickiness of a service that fails back.
const STEP: usize = 1000;
/// The score of the last rank: more than any stickiness.
const MEMBER: usize = 200_000;

/// A failover domain.
pub struct Domain {
    pub name: String,
    /// Its nodes, each with the number of ranks below it.
    pub members: Vec<(String, usize)>,
    pub is_restricted: bool,
    fails_back: bool,
}

pub fn domains(manager: Node<'_, '_>, ledger: &mut Ledger<'_>, cluster: &Cluster) -> Vec<Domain> {
    path(manager, &["failoverdomains"])
        .into_iter()
        .for_each(|list| ledger.translated(list, "location constraints"));
    let domain = |element: Node<'_, '_>| {
        let (is_ordered, mut members) = (is_true(element.attribute("ordered")), Vec::new());
        for member in path(element, &["failoverdomainnode"]) {
            let name = member.attribute("name").unwrap_or_default();
            let Some(node) = cluster.nodes.iter().find(|node| is_same_host(&node.name, name))
            else {
                ledger.ignored(member, format!("{name} is not a node of the cluster"));
                continue;
            };
            let priority = number(member.attribute("priority"))
                .filter(|priority| (1..=100).contains(priority));
            if is_ordered && priority.is_none() {
                ledger.mistake(
                    member,
                    "without a priority from 1 to 100, this node is the most preferred",
                );
            }
            members.push((node.name.clone(), priority.filter(|_| is_ordered).unwrap_or(0)));
            ledger.translated(member, "a location score");
        }
        let priorities = path(element, &["failoverdomainnode"])
            .into_iter()
            .map(|member| member.attribute("priority"));
        if !is_ordered && priorities.collect::<std::collections::BTreeSet<_>>().len() > 1 {
            ledger.mistake(element, "the priorities have no effect without ordered=\"1\"");
        }
        ledger.translated(element, "location constraints of its services");
        let ranks: std::collections::BTreeSet<u32> =
            members.iter().map(|(_, priority)| *priority).collect();
        Domain {
            name: element.attribute("name").unwrap_or_default().to_owned(),
            members: members
                .into_iter()
                .map(|(node, own)| (node, ranks.range(own + 1..).count()))
                .collect(),
            is_restricted: is_true(element.attribute("restricted")),
            fails_back: !is_true(element.attribute("nofailback")),
        }
    };
    path(manager, &["failoverdomains", "failoverdomain"]).into_iter().map(domain).collect()
}

impl Domain {
    /// Adds the constraints for a resource.
    pub fn constrain(&self, resource: &str, config: &mut Config) {
        let names: Vec<_> = self.members.iter().map(|(node, _)| node.clone()).collect();
        for (node, rank) in self.members.iter().filter(|(_, rank)| *rank > 0 || !self.is_restricted)
        {
            let score = rank * STEP + if self.is_restricted { 0 } else { MEMBER };
            config.constrain(
                "location",
                &format!("{resource}-on-{node}"),
                format!("{resource} {score}: {node}"),
            );
        }
        if self.is_restricted {
            let rule = format!("{resource} \\\n\trule -inf: {}", other_hosts_rule(&names));
            config.constrain("location", &format!("{resource}-in-{}", self.name), rule);
        }
    }

    /// The stickiness that each of a service's resources needs so that it does not fail back.
    pub fn stickiness(&self, resources: usize) -> Option<usize> {
        let highest = self.members.iter().map(|(_, rank)| *rank).max()?;
        (!self.fails_back && highest > 0).then(|| ((highest + 1) * STEP).div_ceil(resources.max(1)))
    }
}
