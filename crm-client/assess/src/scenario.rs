//! One scenario: its faults are applied, and each partition reacts.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::lease;
use crm_core::model::properties::Properties;
use crm_core::model::status::failures::Kind;
use crm_core::model::status::simulated::{Missing, Outcome, StatusEditor, Subject};
use crm_core::model::status::{Standing, StatusMut};
use crm_core::scheduler::input::op_config;
use crm_core::scheduler::model::{OnFail, QuorumPolicy, Role, RscIx, Task};
use crm_core::transition::AgentRef;
use crm_lrm::operation::signals_failures;
use crm_rules::leases::MARGIN as LEASE_MARGIN;

use crate::baseline::Baseline;
use crate::cause::INJECTED;
use crate::fault::Fault;
use crate::monitor_interval;
use crate::recovery::{Recovery, Until};
use crate::rules::Partition;
use crate::services::{Event, key};
use crate::{Error, Name, Nodes, ms};

/// A primitive that has failed on a node.
pub struct Failure {
    pub rsc: RscIx,
    pub node: Name,
    /// It cannot be started there again.
    pub is_permanent: bool,
    /// It is the connection to a remote node that has crashed, and cannot be started anywhere.
    pub is_node_loss: bool,
    /// The keys of the instances that need it, if the cluster leaves it failed and them beside it.
    pub starved: BTreeSet<Name>,
}

/// The faults of a scenario, sorted by what they act on.
pub struct Damage<'a> {
    /// The surviving cluster nodes, by partition.
    pub sides: Vec<Nodes>,
    pub failures: Vec<Failure>,
    pub devices: Vec<&'a str>,
    pub has_witness: bool,
    pub has_quorum: bool,
    pub events: Vec<Event>,
}

/// A partition after its reaction.
pub struct Side<'a> {
    pub partition: Partition<'a>,
    pub recovery: Recovery,
    /// The input of its last transition.
    pub cib: Element,
    /// Unreachable nodes whose resources it does not recover without a confirmation.
    pub held: Nodes,
}

impl Baseline {
    pub(crate) fn damage<'a>(&self, faults: &'a [Fault]) -> Damage<'a> {
        let mut damage = Damage {
            sides: vec![self.members.clone()],
            failures: Vec::new(),
            devices: Vec::new(),
            has_witness: self.has_witness,
            has_quorum: self.cluster.options.have_quorum,
            events: Vec::new(),
        };
        for fault in faults {
            match fault {
                Fault::Node { node } => {
                    damage.sides.iter_mut().for_each(|side| _ = side.remove(node.as_str()));
                    damage.events.push(Event::fault(None, node.as_str().into()));
                    let remote = self
                        .cluster
                        .node_named(node)
                        .map(|ix| &self.cluster[ix])
                        .filter(|n| n.is_remote());
                    let failure = remote.and_then(|node| node.connection).and_then(|rsc| {
                        let node = self.cluster[*self.cluster[rsc].active_on.first()?].name.clone();
                        Some(Failure {
                            rsc,
                            node,
                            is_permanent: false,
                            is_node_loss: true,
                            starved: BTreeSet::new(),
                        })
                    });
                    damage.failures.extend(failure);
                }
                Fault::Partition { nodes } => {
                    let is_cut = |node: &Name| nodes.iter().any(|own| **own == **node);
                    let split = |side: Nodes| {
                        <[Nodes; 2]>::from(side.into_iter().partition(|node| !is_cut(node)))
                    };
                    damage.sides = damage.sides.into_iter().flat_map(split).collect();
                }
                Fault::FenceDevice { resource } => damage.devices.push(resource),
                Fault::Witness => damage.has_witness = false,
                Fault::Quorum => damage.has_quorum = false,
                Fault::Resource { resource, node } | Fault::Restart { resource, node } => {
                    let Some(&rsc) = self.instances.get(&(resource.clone(), node.clone())) else {
                        continue;
                    };
                    let (node, is_permanent) =
                        (Name::from(node.as_str()), matches!(fault, Fault::Restart { .. }));
                    damage.events.push(Event::fault(Some(resource.as_str().into()), node.clone()));
                    damage.failures.retain(|failure| failure.rsc != rsc || failure.node != node);
                    let starved = self.starved_by(rsc, &node);
                    damage.events.extend(
                        starved.iter().map(|key| Event::fault(Some(key.clone()), node.clone())),
                    );
                    damage.failures.push(Failure {
                        rsc,
                        node,
                        is_permanent,
                        is_node_loss: false,
                        starved,
                    });
                }
            }
        }
        damage.sides.retain(|side| !side.is_empty());
        damage
    }

    /// The instances that stay beside a failed one that they need, because nothing recovers it.
    fn starved_by(&self, rsc: RscIx, node: &Name) -> BTreeSet<Name> {
        let on_fail = |interval| op_config(&self.cluster, rsc, &Task::Monitor, interval).on_fail;
        let is_left = matches!(
            monitor_interval(&self.cluster[rsc]).map(on_fail),
            None | Some(OnFail::Ignore | OnFail::Block)
        );
        let Some(service) = self.services.of_key(key(&self.cluster[rsc])).filter(|_| is_left)
        else {
            return BTreeSet::new();
        };
        let names = self.dependents(&service.name);
        let dependents = self.services.running.iter().filter(|other| names.contains(&other.name));
        dependents.flat_map(|other| other.keys_on(node)).cloned().collect()
    }

    pub(crate) fn partition<'a>(&self, damage: &'a Damage<'a>, members: &Nodes) -> Partition<'a> {
        let voting = &self.rules.voting;
        let candidates: Vec<Nodes> =
            damage.sides.iter().filter(|side| self.reach_witness(side)).cloned().collect();
        let has_witness = damage.has_witness
            && candidates.contains(members)
            && voting.is_supported(members, &candidates);
        let is_unchanged = *members == self.members && has_witness == self.has_witness;
        let has_quorum =
            damage.has_quorum && (is_unchanged || voting.is_quorate(members, has_witness));
        Partition {
            members: members.clone(),
            has_quorum,
            has_witness,
            is_frozen: self.is_frozen,
            broken_devices: &damage.devices,
        }
    }

    /// The reaction of each partition that is not reset at once, those with quorum first.
    pub(crate) fn react<'a>(
        &self,
        damage: &'a Damage<'a>,
        until: Until,
    ) -> Result<Vec<Side<'a>>, Error> {
        let options = &self.cluster.options;
        let resets = self.rules.fencing.resets_without_quorum
            || options.fencing && options.quorum_policy == QuorumPolicy::Suicide;
        let mut partitions: Vec<Partition<'a>> =
            damage.sides.iter().map(|side| self.partition(damage, side)).collect();
        partitions.retain(|partition| partition.has_quorum || !resets || !options.have_quorum);
        partitions
            .sort_by_key(|partition| (!partition.has_quorum, Reverse(partition.members.len())));
        partitions.into_iter().map(|partition| self.recover(damage, partition, until)).collect()
    }

    /// Shows a partition the faults as its daemons would record them, and lets it react.
    fn recover<'a>(
        &self,
        damage: &Damage<'_>,
        mut partition: Partition<'a>,
        until: Until,
    ) -> Result<Side<'a>, Error> {
        let (cluster, voting) = (&self.cluster, &self.rules.voting);
        let mut cib = self.cib.clone();
        let has_leases = self.rules.has_leases;
        let lost: Vec<&Name> = self.members.difference(&partition.members).collect();
        let mut start = if lost.is_empty() { 0 } else { voting.decision_time(&partition.members) };
        let node = |name: &str| cluster.node_named(name).map(|ix| &cluster[ix]);
        let is_held = |name: &Name| {
            has_leases && (voting.is_two_node() || node(name).is_some_and(|n| n.maintenance))
        };
        let held: Nodes = lost.iter().copied().filter(|name| is_held(name)).cloned().collect();
        if has_leases && partition.has_quorum && held.len() < lost.len() {
            let properties = Properties::at(&cib, self.rules.now, cluster.release);
            start += ms(lease::duration(&properties) + LEASE_MARGIN);
        }
        partition.is_frozen |= !held.is_empty() && voting.is_two_node();
        StatusMut::new(&mut cib).set_quorum(partition.has_quorum);
        if lost.iter().any(|name| node(name).is_some_and(|node| node.is_dc))
            && let Some(successor) = partition.members.first().and_then(|name| node(name))
        {
            StatusMut::new(&mut cib).set_coordinator(Some(&*successor.id));
        }
        let mut status = StatusEditor::new(&mut cib).like(cluster.release);
        for name in &lost {
            if held.contains(*name) {
                status.update_transient(name, "maintenance", |_| "true".into())?;
            } else if cluster.options.fencing {
                StatusMut::new(status.cib()).set_standing_of(name, Standing::Lost);
            } else {
                status.node_down(name, Missing::default())?;
            }
        }
        for failure in &damage.failures {
            let host = (!lost.contains(&&failure.node)).then_some(&failure.node);
            if let Some((host, interval)) = host.zip(self.detection(failure)) {
                self.record(&mut status, failure, host, interval)?;
                // Pacemaker's daemon for remote nodes only polls.
                let is_signaled = signals_failures(&cluster[failure.rsc].agent.class)
                    && node(host).is_some_and(|node| !node.is_remote());
                start = start.max(if is_signaled { 0 } else { interval.into() });
            }
            for member in partition.members.iter().filter(|_| failure.is_node_loss) {
                self.count_failure(&mut status, failure.rsc, member, ("start", 0), true)?;
            }
        }
        let recovery =
            self.rules.recover(&mut cib, &self.recorded, &mut partition, start, until)?;
        Ok(Side { partition, recovery, cib, held })
    }

    /// The interval of the monitor that finds a failure. A broken connection needs none.
    pub(crate) fn detection(&self, failure: &Failure) -> Option<u32> {
        monitor_interval(&self.cluster[failure.rsc]).or(failure.is_node_loss.then_some(1))
    }

    fn record(
        &self,
        status: &mut StatusEditor<'_>,
        failure: &Failure,
        node: &str,
        interval: u32,
    ) -> Result<(), Error> {
        let resource = &self.cluster[failure.rsc];
        let agent = AgentRef {
            class: resource.agent.class.to_string(),
            provider: resource.agent.provider.as_deref().map(Into::into),
            kind: resource.agent.kind.to_string(),
        };
        let subject = Subject {
            id: resource.history_id(),
            shown: resource.history_id(),
            operations: None,
            agent: (&agent).into(),
        };
        let monitor = Outcome {
            task: "monitor",
            interval_ms: interval.into(),
            rc: 1,
            expected_rc: if resource.role == Role::Promoted { 8 } else { 0 },
            exit_reason: INJECTED,
            notify: None,
            migration: None,
            digest: None,
            time: self.rules.now.epoch,
        };
        // An earlier failure would leave its digest in the entry.
        status.forget_last_failure(node, subject.id);
        status.record(node, Missing::default(), subject, &monitor)?;
        self.count_failure(status, failure.rsc, node, ("monitor", interval.into()), false)?;
        if failure.is_permanent {
            self.count_failure(status, failure.rsc, node, ("start", 0), true)?;
        }
        Ok(())
    }

    fn count_failure(
        &self,
        status: &mut StatusEditor<'_>,
        rsc: RscIx,
        node: &str,
        operation: (&str, u64),
        is_fatal: bool,
    ) -> Result<(), Error> {
        let count = |old: &str| match is_fatal {
            true => "INFINITY".into(),
            false => (self.cluster.options.score(old) + crm_core::Score::new(1)).to_string(),
        };
        let (name, now) = (key(&self.cluster[rsc]), self.rules.now.epoch);
        // The scheduler reads one of the two forms, depending on the feature set of the CIB.
        for operation in [Some(operation), None] {
            status.update_transient(node, &Kind::Count.name(name, operation), count)?;
            status
                .update_transient(node, &Kind::Time.name(name, operation), |_| now.to_string())?;
        }
        Ok(())
    }
}
