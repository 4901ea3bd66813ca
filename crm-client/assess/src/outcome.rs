//! What the reactions to a scenario mean for each service, and why.

use std::cell::LazyCell;
use std::cmp::Reverse;

use crm_core::scalar::step::Step;
use crm_core::scheduler::input::op_config;
use crm_core::scheduler::model::{NodeKind, OnFail, QuorumPolicy, Requires, Role, RscIx, Task};
use crm_core::scheduler::{self, Input, Plan};

use crate::baseline::Baseline;
use crate::cause::explain;
use crate::defects::Obstacle;
use crate::fault::Fault;
use crate::hazards::Hazard;
use crate::recovery::Until;
use crate::report::{Cause, Impact, Scenario, Verdict};
use crate::scenario::{Damage, Failure, Side};
use crate::services::{Event, Part, key};
use crate::words::list;
use crate::{Error, Name, Nodes};

/// The most obstacles that one cause lists.
const LISTED: usize = 3;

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
        let mut sides = self.react(&damage, Until::Stable)?;
        Ok(self.judge(faults, &damage, &mut sides, wanted))
    }

    /// Combines the reactions. Only the sides that survive remain.
    pub(crate) fn judge(
        &self,
        faults: &[Fault],
        damage: &Damage<'_>,
        sides: &mut Vec<Side<'_>>,
        wanted: &dyn Fn(&Impact) -> bool,
    ) -> Scenario {
        let hazards = self.confront(damage, sides);
        let sides = &sides[..];
        let mut impacts = self.services.impacts(self.events(damage, sides));
        hazards.iter().for_each(|hazard| self.threaten(&mut impacts, hazard));
        impacts.retain(|(impact, _)| wanted(impact));
        let plan = LazyCell::new(|| {
            let side = sides.first()?;
            let view = self.rules.situation(&side.cib, &side.partition).scheduler_input();
            let input = Input { record: true, ..self.rules.input(&view, &self.recorded) };
            Some(scheduler::schedule(&input).plan)
        });
        for (impact, missing) in impacts.iter_mut().filter(|(it, _)| it.cause.reasons.is_empty()) {
            match (impact.verdict, missing) {
                (Verdict::Lost, Some(part)) => {
                    impact.cause = self.why_lost(part, damage, sides, || plan.as_ref())
                }
                (Verdict::RunsTwice, _) => impact.cause = self.why_twice(),
                _ => {}
            }
        }
        let mut impacts: Vec<Impact> = impacts.into_iter().map(|(impact, _)| impact).collect();
        impacts.sort_by_key(|impact| (Reverse(impact.verdict), impact.collateral));
        let failure = faults.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        Scenario { failure, faults: faults.to_vec(), impacts }
    }

    /// The faults, and what the surviving sides do on their own nodes.
    fn events(&self, damage: &Damage<'_>, sides: &[Side<'_>]) -> Vec<Event> {
        let mut events = damage.events.clone();
        let is_alive = |node: &Name| sides.iter().any(|side| side.partition.members.contains(node));
        // Nodes that the surviving side fences because of a failed resource are no fault.
        let is_fenced_peer = |node: &Name| {
            damage.sides.len() == 1 && damage.sides[0].contains(node) && !sides.is_empty()
        };
        let gone = self.members.iter().filter(|node| !is_alive(node) && !is_fenced_peer(node));
        events.extend(gone.map(|node| Event::fault(None, node.clone())));
        for side in sides {
            let is_own = |event: &&Event| {
                event.resource.is_none()
                    || side.partition.members.contains(&event.node)
                    || !self.members.contains(&event.node)
            };
            events.extend(side.recovery.timeline.events.iter().filter(is_own).cloned());
        }
        events
    }

    /// Gives a hazard's verdict to each of its services that has no worse one.
    fn threaten(&self, impacts: &mut Vec<(Impact, Option<&Part>)>, hazard: &Hazard) {
        let is_meant = |name: &Name| hazard.services.as_ref().is_none_or(|all| all.contains(name));
        for service in self.services.running.iter().filter(|service| is_meant(&service.name)) {
            let known = impacts.iter().position(|(impact, _)| *impact.service == *service.name);
            if known.is_some_and(|at| impacts[at].0.verdict >= hazard.verdict) {
                continue;
            }
            let replaced = known.map(|at| impacts.remove(at).0.nodes);
            let impact = Impact {
                service: service.name.to_string(),
                verdict: hazard.verdict,
                nodes: replaced.filter(|_| hazard.services.is_some()).unwrap_or_default(),
                outage_ms: None,
                collateral: false,
                restarted: Vec::new(),
                cause: hazard.cause.clone(),
            };
            impacts.push((impact, None));
        }
    }

    pub(crate) fn why_twice(&self) -> Cause {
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
            let remedy = Step::repair(format!("crm configure monitor {name}{arguments}"));
            return Some(Cause::with_step(reason, remedy));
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

    /// The obstacles on these nodes that concern the service of a part, or a service that it needs.
    fn obstacles_of(&self, part: &Part, nodes: &Nodes) -> Option<Cause> {
        let service = &self.services.of_key(part.keys.first()?)?.name;
        let concerns = |it: &&Obstacle| {
            let owner = self
                .services
                .owners
                .get(it.resource.as_str())
                .filter(|_| nodes.contains(it.node.as_str()));
            owner.is_some_and(|owner| owner == service || self.dependents(owner).contains(service))
        };
        let mut found: Vec<&Obstacle> = self.obstacles.iter().filter(concerns).collect();
        found.dedup_by_key(|obstacle| obstacle.reason.clone());

        let listed = found.into_iter().take(LISTED);
        let (reasons, mut remedies): (Vec<_>, Vec<_>) =
            listed.map(|obstacle| (obstacle.reason.clone(), obstacle.remedy.clone())).unzip();
        remedies.dedup();
        (!reasons.is_empty()).then_some(Cause { reasons, remedies })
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
            part.keys.contains(key(resource))
                || !failure.starved.is_disjoint(&part.keys)
                || resource.fillers.iter().any(hosts_it)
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
                    if damage.has_witness && !self.reach_witness(members) {
                        let reason =
                            format!("no quorum: {} cannot reach the witness", list(members));
                        let status =
                            Step::inspect("crm corosync status qdevice", "shows what to repair");
                        return Cause::with_step(
                            reason,
                            status.on_each(members.iter().map(|node| &**node)),
                        );
                    }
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
        if let Some(cause) = &side.recovery.timeline.unfenced {
            return cause.clone();
        }
        if let Some(cause) = self.obstacles_of(part, &side.partition.members) {
            return cause;
        }
        let Some(plan) = plan() else { return Cause::default() };
        let is_instance =
            |&rsc: &RscIx| plan[rsc].is_primitive() && part.keys.contains(key(&plan[rsc]));
        explain(plan, plan.all_resources().filter(is_instance).collect(), part.is_promoted)
    }
}
