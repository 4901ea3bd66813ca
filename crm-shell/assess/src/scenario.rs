//! One scenario: its faults are applied, each partition reacts, and the reactions are combined.

use std::cell::LazyCell;
use std::cmp::Reverse;

use crm_core::cib::Element;
use crm_core::lease;
use crm_core::model::properties::{Properties, override_value};
use crm_core::model::status::simulated::{Missing, Outcome, StatusEditor, Subject};
use crm_core::model::status::{Standing, StatusMut};
use crm_core::scheduler::input::op_config;
use crm_core::scheduler::model::{NodeKind, OnFail, QuorumPolicy, Requires, Role, RscIx, Task};
use crm_core::scheduler::{self, Input, Plan};
use crm_core::transition::AgentRef;
use crmd_core::controller::rules::LEASE_MARGIN;

use crate::baseline::{Baseline, monitor_interval};
use crate::cause::{INJECTED, explain};
use crate::fault::Fault;
use crate::recovery::{Partition, Recovery, Until, set_attribute};
use crate::report::{Cause, Impact, Scenario, Verdict};
use crate::services::{Event, Part, key};
use crate::words::list;
use crate::{Error, Ms, Name, Nodes, ms};

/// Two sides can kill each other if their fence devices start within this time.
const RACE_WINDOW: Ms = 1_000;

/// A primitive that has failed on a node.
struct Failure {
    rsc: RscIx,
    node: Name,
    /// It cannot be started there again.
    is_permanent: bool,
    /// It is the connection to a remote node that has crashed, and cannot be started anywhere.
    is_node_loss: bool,
}

/// The faults of a scenario, sorted by what they act on.
struct Damage<'a> {
    /// The surviving cluster nodes, by partition.
    sides: Vec<Nodes>,
    failures: Vec<Failure>,
    devices: Vec<&'a str>,
    has_witness: bool,
    has_quorum: bool,
    events: Vec<Event>,
}

/// A partition after its reaction.
struct Side<'a> {
    partition: Partition<'a>,
    recovery: Recovery,
    /// The input of its last transition.
    cib: Element,
    /// Unreachable nodes whose resources it does not recover without a confirmation.
    held: Nodes,
}

impl Baseline {
    /// Simulates faults that happen at the same time.
    ///
    /// # Errors
    /// The CIB is inconsistent.
    pub fn simulate(&self, faults: &[Fault]) -> Result<Scenario, Error> {
        self.simulate_for(faults, &|_| true)
    }

    /// As [`simulate`](Baseline::simulate), with only the impacts that are `wanted`: explanations are expensive.
    pub(crate) fn simulate_for(
        &self,
        faults: &[Fault],
        wanted: &dyn Fn(&Impact) -> bool,
    ) -> Result<Scenario, Error> {
        let damage = self.damage(faults);
        let (sides, race) = self.react(&damage)?;
        let mut events = damage.events.clone();
        let is_alive = |node: &Name| sides.iter().any(|side| side.partition.members.contains(node));
        // Nodes that the surviving side fences because of a failed resource are no fault.
        let is_fenced_peer = |node: &Name| {
            damage.sides.len() == 1 && damage.sides[0].contains(node) && !sides.is_empty()
        };
        let gone = self.members.iter().filter(|node| !is_alive(node) && !is_fenced_peer(node));
        events.extend(gone.map(|node| Event::fault(None, node.clone())));
        for side in &sides {
            let is_own = |event: &&Event| {
                event.resource.is_none()
                    || side.partition.members.contains(&event.node)
                    || !self.members.contains(&event.node)
            };
            events.extend(side.recovery.events.iter().filter(is_own).cloned());
        }
        let plan = LazyCell::new(|| {
            let input =
                Input { record: true, ..self.rules.input(&sides.first()?.cib, &self.recorded) };
            Some(scheduler::schedule(&input).plan)
        });
        let mut impacts = self.services.impacts(events);
        if let Some(cause) = &race {
            self.put_at_risk(&mut impacts, cause);
        }
        impacts.retain(|(impact, _)| wanted(impact));
        for (impact, missing) in &mut impacts {
            match (impact.verdict, missing) {
                (Verdict::Lost, Some(part)) => {
                    impact.cause = self.why_lost(part, &damage, &sides, || plan.as_ref())
                }
                (Verdict::RunsTwice, _) => impact.cause = self.why_twice(),
                _ => {}
            }
        }
        let mut impacts: Vec<Impact> = impacts.into_iter().map(|(impact, _)| impact).collect();
        impacts.sort_by_key(|impact| (Reverse(impact.verdict), impact.collateral));
        let failure = faults.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        Ok(Scenario { failure, faults: faults.to_vec(), impacts })
    }

    fn damage<'a>(&self, faults: &'a [Fault]) -> Damage<'a> {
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
                        Some(Failure { rsc, node, is_permanent: false, is_node_loss: true })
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
                    damage.failures.push(Failure { rsc, node, is_permanent, is_node_loss: false });
                }
            }
        }
        damage.sides.retain(|side| !side.is_empty());
        damage
    }

    fn partition<'a>(&self, damage: &'a Damage<'a>, members: &Nodes) -> Partition<'a> {
        let voting = &self.rules.voting;
        let has_witness = damage.has_witness && voting.is_supported(members, &damage.sides);
        let is_unchanged = *members == self.members && has_witness == self.has_witness;
        let has_quorum =
            damage.has_quorum && (is_unchanged || voting.is_quorate(members, has_witness));
        Partition {
            members: members.clone(),
            has_quorum,
            has_witness,
            broken_devices: &damage.devices,
        }
    }

    /// The partitions that remain, those with quorum first; and the cause of a fence race.
    fn react<'a>(&self, damage: &'a Damage<'a>) -> Result<(Vec<Side<'a>>, Option<Cause>), Error> {
        let options = &self.cluster.options;
        let resets = self.rules.fencing.resets_without_quorum
            || options.fencing && options.quorum_policy == QuorumPolicy::Suicide;
        let mut partitions: Vec<Partition<'a>> =
            damage.sides.iter().map(|side| self.partition(damage, side)).collect();
        partitions.retain(|partition| partition.has_quorum || !resets || !options.have_quorum);
        partitions
            .sort_by_key(|partition| (!partition.has_quorum, Reverse(partition.members.len())));
        let mut sides = Vec::new();
        for partition in partitions {
            sides.push(self.recover(damage, partition)?);
        }
        let first_shot =
            |side: &Side<'_>| side.recovery.fenced.values().min().copied().unwrap_or(Ms::MAX);
        let Some(winner) = sides.iter().min_by_key(|side| first_shot(side)) else {
            return Ok((sides, None));
        };
        let (fenced, members) = (winner.recovery.fenced.clone(), winner.partition.members.clone());
        let is_rival = |side: &Side<'_>| {
            let shots = side.recovery.fenced.iter().filter(|(target, _)| members.contains(*target));
            shots.map(|(_, time)| *time).min().is_some_and(|shot| {
                let is_late = |node: &Name| {
                    fenced.get(node).is_none_or(|time| time.saturating_add(RACE_WINDOW) > shot)
                };
                side.partition.members.iter().any(is_late)
            })
        };
        let race = sides.iter().any(is_rival).then(|| self.why_race());
        for side in &mut sides {
            side.partition.members.retain(|node| !fenced.contains_key(node));
        }
        sides.retain(|side| !side.partition.members.is_empty());
        Ok((sides, race))
    }

    /// Shows a partition the faults as its daemons would record them, and lets it react.
    fn recover<'a>(
        &self,
        damage: &Damage<'_>,
        mut partition: Partition<'a>,
    ) -> Result<Side<'a>, Error> {
        let (cluster, voting) = (&self.cluster, &self.rules.voting);
        let mut cib = self.cib.clone();
        let options = &cluster.options;
        let has_leases = !options.fencing && options.quorum_policy != QuorumPolicy::Ignore;
        let lost: Vec<&Name> = self.members.difference(&partition.members).collect();
        let mut start = if lost.is_empty() { 0 } else { voting.decision_time(&partition.members) };
        let node = |name: &str| cluster.node_named(name).map(|ix| &cluster[ix]);
        let is_held = |name: &Name| {
            has_leases && (voting.is_two_node() || node(name).is_some_and(|n| n.maintenance))
        };
        let held: Nodes = lost.iter().copied().filter(|name| is_held(name)).cloned().collect();
        if has_leases && partition.has_quorum && held.len() < lost.len() {
            let properties = Properties::at(&cib, self.rules.now, cluster.release);
            start += ms(lease::duration(properties.get(lease::PROPERTY)) + LEASE_MARGIN);
        }
        if has_leases && !partition.has_quorum {
            // Without fencing, a partition without quorum stops its resources under every policy but `ignore`.
            override_value(&mut cib, "no-quorum-policy", "stop");
        }
        cib.set_attr("have-quorum", if partition.has_quorum { "1" } else { "0" });
        if lost.iter().any(|name| node(name).is_some_and(|node| node.is_dc))
            && let Some(successor) = partition.members.first().and_then(|name| node(name))
        {
            cib.set_attr("dc-uuid", &successor.id);
        }
        let mut status = StatusEditor::new(&mut cib).like(cluster.release);
        for name in &lost {
            if held.contains(*name) {
                set_attribute(&mut status, name, "maintenance", |_| "true".into())?;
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
                start = start.max(interval.into());
            }
            for member in partition.members.iter().filter(|_| failure.is_node_loss) {
                self.count_failure(&mut status, failure.rsc, member, "start_0", true)?;
            }
        }
        let recovery =
            self.rules.recover(&mut cib, &self.recorded, &mut partition, start, Until::Stable)?;
        Ok(Side { partition, recovery, cib, held })
    }

    /// The interval of the monitor that finds a failure. A broken connection needs none.
    fn detection(&self, failure: &Failure) -> Option<u32> {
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
        self.count_failure(status, failure.rsc, node, &format!("monitor_{interval}"), false)?;
        if failure.is_permanent {
            self.count_failure(status, failure.rsc, node, "start_0", true)?;
        }
        Ok(())
    }

    fn count_failure(
        &self,
        status: &mut StatusEditor<'_>,
        rsc: RscIx,
        node: &str,
        operation: &str,
        is_fatal: bool,
    ) -> Result<(), Error> {
        let count = |old: &str| match is_fatal {
            true => "INFINITY".into(),
            false => (self.cluster.options.score(old) + crm_core::Score::new(1)).to_string(),
        };
        let (name, now) = (key(&self.cluster[rsc]), self.rules.now.epoch);
        // The scheduler reads one of the two forms, depending on the feature set of the CIB.
        for suffix in [format!("{name}#{operation}"), name.to_string()] {
            set_attribute(status, node, &format!("fail-count-{suffix}"), count)?;
            set_attribute(status, node, &format!("last-failure-{suffix}"), |_| now.to_string())?;
        }
        Ok(())
    }

    /// After a fence race no service is safe.
    fn put_at_risk(&self, impacts: &mut Vec<(Impact, Option<&Part>)>, cause: &Cause) {
        impacts.retain(|(impact, _)| !impact.verdict.survives());
        let others = self
            .services
            .running
            .iter()
            .filter(|s| impacts.iter().all(|(i, _)| *i.service != *s.name));
        let at_risk: Vec<Impact> = others
            .map(|service| Impact {
                service: service.name.to_string(),
                verdict: Verdict::AtRisk,
                nodes: Vec::new(),
                outage_ms: None,
                collateral: false,
                restarted: Vec::new(),
                cause: cause.clone(),
            })
            .collect();
        impacts.extend(at_risk.into_iter().map(|impact| (impact, None)));
    }

    fn why_race(&self) -> Cause {
        let cluster = &self.cluster;
        let has_idle_delay = cluster.options.priority_fencing_delay > 0;
        let remedy = match self.rules.voting.is_two_node() {
            true if self.rules.fencing.has_base_delay() => {
                "remove pcmk_delay_base from the device for one node, or add a witness (quorum device)"
            }
            true if has_idle_delay => {
                "priority-fencing-delay has no effect while both nodes have the same priority: set the meta \
                 attribute priority on a resource, or pcmk_delay_max=10s on the fence devices"
            }
            true => "set pcmk_delay_max=10s on the fence devices, or add a witness (quorum device)",
            false => "crm configure property no-quorum-policy=stop",
        };
        Cause::new("both sides fence each other at the same time, and both can lose", remedy)
    }

    fn why_twice(&self) -> Cause {
        let remedy = "enable fencing, and use no-quorum-policy=stop";
        let needs_no_quorum = self.cluster.resources.iter().any(|resource| {
            resource.is_primitive()
                && !resource.is_fence_device
                && resource.requires == Requires::Nothing
        });
        match self.cluster.options.quorum_policy {
            QuorumPolicy::Ignore => {
                Cause::new("no-quorum-policy is ignore, and nothing fences the other side", remedy)
            }
            _ if needs_no_quorum => Cause::new(
                "it starts without quorum or fencing (meta attribute requires)",
                "remove 'requires'",
            ),
            _ => Cause::new("it starts while the other side may still run it", remedy),
        }
    }

    /// Why the cluster does not react to the failure of a primitive, if it does not.
    fn why_ignored(&self, failure: &Failure) -> Option<Cause> {
        let resource = &self.cluster[failure.rsc];
        let name = &resource.xml_id;
        let Some(interval) = self.detection(failure) else {
            // The monitors of two roles need different intervals.
            let (what, arguments) = match resource.role {
                Role::Promoted => (" for the promoted role", ":Promoted 9s"),
                _ => ("", " 10s"),
            };
            let reason = format!("{name} has no monitor{what}, so its failure is not detected");
            return Some(Cause::new(reason, format!("crm configure monitor {name}{arguments}")));
        };
        let policy = match op_config(&self.cluster, failure.rsc, &Task::Monitor, interval).on_fail {
            OnFail::Ignore => "ignore",
            OnFail::Block => "block",
            OnFail::Stop => "stop",
            _ => return None,
        };
        Some(Cause::new(
            format!("the monitor of {name} has on-fail={policy}"),
            "use on-fail=restart",
        ))
    }

    fn why_lost<'p>(
        &self,
        part: &Part,
        damage: &Damage<'_>,
        sides: &[Side<'_>],
        plan: impl FnOnce() -> Option<&'p Plan>,
    ) -> Cause {
        let is_part = |failure: &&Failure| {
            let resource = &self.cluster[failure.rsc];
            let hosts_it = |guest: &RscIx| self.cluster[*guest].is_remote_connection;
            part.keys.contains(key(resource)) || resource.fillers.iter().any(hosts_it)
        };
        if let Some(cause) =
            damage.failures.iter().filter(is_part).find_map(|failure| self.why_ignored(failure))
        {
            return cause;
        }
        let Some(largest) = damage.sides.iter().max_by_key(|side| side.len()) else {
            let has_more =
                self.cluster.nodes.iter().any(|node| node.kind == NodeKind::Member && !node.online);
            let remedy = if has_more {
                format!("bring {} back online", list(self.offline()))
            } else {
                "add a node".into()
            };
            return Cause::new("no node is left", remedy);
        };
        let ignores_quorum = self.cluster.options.quorum_policy == QuorumPolicy::Ignore;
        let Some(side) = sides.first().filter(|side| side.partition.has_quorum || ignores_quorum)
        else {
            return match damage.has_quorum {
                true => {
                    let members = sides.first().map_or(largest, |side| &side.partition.members);
                    self.rules.voting.shortfall(members, damage.has_witness, &self.offline())
                }
                false if !self.cluster.options.have_quorum => Cause::new(
                    "the cluster has no quorum",
                    "bring enough nodes online to regain it",
                ),
                false => {
                    Cause { reasons: vec!["no-quorum-policy applies".into()], remedies: Vec::new() }
                }
            };
        };
        if !side.held.is_empty() && self.rules.voting.is_two_node() {
            let reason = format!(
                "without fencing or a witness, failover waits for 'crm node clearstate {}'",
                list(&side.held)
            );
            return Cause::new(reason, "configure fencing, or add a witness (quorum device)");
        }
        if let Some(cause) = &side.recovery.unfenced {
            return cause.clone();
        }
        let Some(plan) = plan() else { return Cause::default() };
        let is_instance =
            |&rsc: &RscIx| plan[rsc].is_primitive() && part.keys.contains(key(&plan[rsc]));
        explain(plan, plan.all_resources().filter(is_instance).collect(), part.is_promoted)
    }
}
