//! What partitions do to each other: fence races, reboot loops, and resources that run on both sides.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::model::properties::Properties;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{QuorumPolicy, Role, RscIx};

use crate::baseline::Baseline;
use crate::fencing::{Request, Success};
use crate::report::{Cause, Verdict};
use crate::scenario::{Damage, Side};
use crate::services::{Change, Event};
use crate::words::{list, seconds};
use crate::{Ms, Name};

const REQUIRE_QUORUM: &str = "crm configure property no-quorum-policy=stop";

/// A danger that the final placement of a scenario does not show.
pub struct Hazard {
    pub verdict: Verdict,
    pub cause: Cause,
    /// The services that it threatens; none for all.
    pub services: Option<BTreeSet<Name>>,
}

impl Baseline {
    /// Lets the side that fences first win, and removes its targets from the others.
    pub(crate) fn confront(&self, damage: &Damage<'_>, sides: &mut Vec<Side<'_>>) -> Vec<Hazard> {
        let first = |side: &&Side<'_>| {
            side.recovery.timeline.fenced.values().map(|it| it.begins).min().unwrap_or(Ms::MAX)
        };
        let Some(winner) = sides.iter().min_by_key(first) else { return Vec::new() };
        let mut hazards = Vec::from_iter(self.pretended_fencing(winner));
        for loser in sides.iter().filter(|side| !std::ptr::eq(*side, winner)) {
            hazards.extend(self.race(winner, loser));
        }
        for (old, new) in sides.iter().flat_map(|old| sides.iter().map(move |new| (old, new))) {
            if self.rules.has_leases && !old.partition.has_quorum && new.partition.has_quorum {
                hazards.extend(self.overrun_lease(old, new));
            }
        }
        if !self.rules.has_leases {
            hazards.extend(self.start_before_fencing(damage, winner, sides));
        }
        hazards.extend(self.return_after_fencing(damage, winner));
        let fenced = winner.recovery.timeline.fenced.clone();
        for side in sides.iter_mut() {
            side.partition.members.retain(|node| !fenced.contains_key(node));
        }
        sides.retain(|side| !side.partition.members.is_empty());
        hazards
    }

    /// What is started after a fencing that has left its target alive.
    fn pretended_fencing(&self, side: &Side<'_>) -> Option<Hazard> {
        let timeline = &side.recovery.timeline;
        let cause = timeline.fenced.values().find_map(|it| it.pretense.clone())?;
        let activated = timeline.events.iter().filter(|event| self.is_exclusive(event));
        Some(Hazard {
            verdict: Verdict::MayRunTwice,
            cause,
            services: Some(self.services_of(activated)),
        })
    }

    /// A fence device that has been started finishes its work even if the node that started it dies.
    fn race(&self, winner: &Side<'_>, loser: &Side<'_>) -> Option<Hazard> {
        let shots = loser.recovery.timeline.fenced.iter();
        let shots = shots.filter(|(target, _)| winner.partition.members.contains(*target));
        let shot = shots.map(|(_, it)| it.begins).min()?;
        let own = &winner.recovery.timeline.fenced;
        let is_alive = |node: &&Name| own.get(*node).is_none_or(|it| it.strikes > shot);
        let late = own.get(loser.partition.members.iter().find(is_alive)?);
        let cause = match late.filter(|it| it.begins < shot) {
            Some(Success { begins, strikes, .. }) => Cause::new(
                format!(
                    "both sides fence each other, and both can lose: the head start of {} is shorter than the {} \
                     that fencing takes",
                    seconds(shot - begins),
                    seconds(strikes - begins)
                ),
                "make the fencing delay of one side longer than a fence device takes (see --fence-time)",
            ),
            None => self.why_race(),
        };
        Some(Hazard { verdict: Verdict::AtRisk, cause, services: None })
    }

    /// What the side with quorum activates before the other one has stopped or demoted it.
    fn overrun_lease(&self, old: &Side<'_>, new: &Side<'_>) -> Option<Hazard> {
        let activations =
            new.recovery.timeline.events.iter().filter(|event| self.is_exclusive(event));
        let begins: BTreeMap<_, Ms> = activations
            .rev()
            .map(|event| ((&event.resource, event.change == Change::Promote), event.begins))
            .collect();
        let activated = |event: &Event| match event.change {
            Change::Stop => begins.get(&(&event.resource, false)).copied(),
            Change::Demote => begins.get(&(&event.resource, true)).copied(),
            Change::Start | Change::Promote => None,
        };
        let stops = &old.recovery.timeline;
        let late: Vec<&Event> = stops
            .events
            .iter()
            .filter(|event| activated(event).is_some_and(|at| at < event.ends))
            .collect();
        let lost = stops.events.iter().map(|event| event.begins).min()?;
        let needed = seconds(late.iter().map(|event| event.ends).max()? - lost);
        let (verdict, how) = match stops.has_assumed_timeout {
            true => (Verdict::MayRunTwice, format!("may take {needed} to stop (by the timeouts)")),
            false => (Verdict::RunsTwice, format!("takes {needed} to stop")),
        };
        let cause = Cause::new(
            format!(
                "the side without quorum {how}, and the other side starts when the lease expires"
            ),
            format!("configure fencing, or raise quorum-lease to at least {needed}"),
        );
        Some(Hazard { verdict, cause, services: Some(self.services_of(late.into_iter())) })
    }

    /// What one side activates while a node on another side, which is neither fenced yet nor has stopped it, still runs it.
    fn start_before_fencing(
        &self,
        damage: &Damage<'_>,
        winner: &Side<'_>,
        sides: &[Side<'_>],
    ) -> Option<Hazard> {
        let timeline = &winner.recovery.timeline;
        let others = damage.sides.iter().filter(|side| side.is_disjoint(&winner.partition.members));
        let overlaps = |event: &Event, node: &Name| {
            let Some(key) = &event.resource else { return false };
            let is_promotion = event.change == Change::Promote;
            let old = self.instances.get(&(key.to_string(), node.to_string()));
            let is_active = |rsc: RscIx| !is_promotion || self.cluster[rsc].role == Role::Promoted;
            let ending = if is_promotion { Change::Demote } else { Change::Stop };
            let own_side = sides.iter().filter(|side| side.partition.members.contains(node));
            let mut stops = own_side.flat_map(|side| &side.recovery.timeline.events);
            let stop = stops
                .find(|it| (&it.resource, &it.node, it.change) == (&event.resource, node, ending));
            let fencing = timeline.fenced.get(node);
            // Without either, the final placement shows it. A stop that takes no time still races with the start.
            old.copied().is_some_and(is_active)
                && (fencing.is_some() || stop.is_some())
                && fencing.is_none_or(|it| event.begins < it.strikes)
                && stop.is_none_or(|it| event.begins <= it.ends)
        };
        let nodes: Vec<&Name> = others.flatten().collect();
        let activations = timeline.events.iter().filter(|event| self.is_exclusive(event));
        let early = activations.filter(|event| nodes.iter().any(|node| overlaps(event, node)));
        let services = Some(self.services_of(early)).filter(|all| !all.is_empty())?;
        let cause = match self.cluster.options.fencing {
            true => Cause::new(
                "it starts without waiting for the fencing of the other side (meta attribute requires)",
                "remove 'requires', or set it to fencing",
            ),
            false => self.why_twice(),
        };
        Some(Hazard { verdict: Verdict::RunsTwice, cause, services: Some(services) })
    }

    /// Nodes that were rebooted behind a broken link, and that act without having met the others.
    fn return_after_fencing(&self, damage: &Damage<'_>, winner: &Side<'_>) -> Option<Hazard> {
        let fenced = &winner.recovery.timeline.fenced;
        let reboots = |node: &Name| fenced.get(node).is_some_and(|it| it.reboots);
        let others = damage.sides.iter().filter(|side| side.is_disjoint(&winner.partition.members));
        let returned =
            others.map(|side| side.iter().filter(|node| reboots(node)).cloned().collect());
        let returned = returned.max_by_key(BTreeSet::len).filter(|nodes| !nodes.is_empty())?;
        let has_quorum = self.partition(damage, &returned).has_quorum;
        let (setting, remedy) = if self.cluster.options.quorum_policy == QuorumPolicy::Ignore {
            ("no-quorum-policy=ignore", Step::repair(REQUIRE_QUORUM))
        } else if has_quorum && self.settings.conf.as_ref().is_some_and(|conf| conf.starts_alone) {
            ("wait_for_all: 0", Step::manual("remove 'wait_for_all: 0' from cluster.conf"))
        } else {
            return None;
        };
        let can_fence = |target: &Name| {
            let (members, broken) = (&returned, &damage.devices[..]);
            let request = Request { target, members, has_quorum, broken, time: 0, delay: 0 };
            self.rules.fencing.fence(&self.rules.voting, &request).is_ok()
        };
        let (verdict, deed) = match Properties::in_force(&self.cib).fences_unknown_nodes() {
            false => (Verdict::RunsTwice, "starts the resources too (startup-fencing=false)"),
            true if winner.partition.members.iter().any(can_fence) => {
                (Verdict::AtRisk, "fences the other side: the nodes keep rebooting each other")
            }
            true => return None,
        };
        let reason =
            format!("with {setting}, {} acts alone after its reboot, and {deed}", list(&returned));
        let remedies = vec![remedy, Step::manual("or keep fenced nodes off: stonith-action=off")];
        Some(Hazard { verdict, cause: Cause { reasons: vec![reason], remedies }, services: None })
    }

    /// Whether an event activates something that must not be active in two places.
    fn is_exclusive(&self, event: &Event) -> bool {
        let Some(key) = &event.resource else { return false };
        let mut instances = self.instances.range((key.to_string(), String::new())..);
        let instance = instances.next().filter(|((own, _), _)| **own == **key);
        let is_single = instance.is_some_and(|(_, &rsc)| {
            self.cluster[rsc].unique || !self.cluster[self.cluster.top_of(rsc)].variant.is_many()
        });
        event.change == Change::Promote || event.change == Change::Start && is_single
    }

    fn services_of<'a>(&self, events: impl Iterator<Item = &'a Event>) -> BTreeSet<Name> {
        let services = events.filter_map(|event| self.services.of_key(event.resource.as_ref()?));
        services.map(|service| service.name.clone()).collect()
    }

    fn why_race(&self) -> Cause {
        let cluster = &self.cluster;
        let has_idle_delay = cluster.options.priority_fencing_delay > 0;
        let reason = "both sides fence each other at the same time, and both can lose";
        let remedy = match self.rules.voting.is_two_node() {
            true if self.rules.fencing.has_base_delay() => {
                "remove pcmk_delay_base from the device for one node, or add a witness (quorum device)"
            }
            true if has_idle_delay => {
                "priority-fencing-delay gives no head start if both nodes have the same priority, or a device's \
                 delay cancels it: set the meta attribute priority on a resource, or pcmk_delay_max=10s on all fence devices"
            }
            true => "set pcmk_delay_max=10s on the fence devices, or add a witness (quorum device)",
            false => return Cause::with_step(reason, Step::repair(REQUIRE_QUORUM)),
        };
        Cause::new(reason, remedy)
    }
}
