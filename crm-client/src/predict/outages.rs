//! Which services planned work would leave down.
//!
//! The cluster is simulated until it is stable, with and without the work. A service that is down or about to stop anyway
//! is therefore not blamed on the work, and one that is just moving counts as up.

use std::collections::BTreeSet;
use std::fmt;

use crm_api::trouble::Trouble;
use crm_assess::{Cause, FailedTest, Obstacle, Prediction, Question, Settings};
use crm_core::cib::Element;
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::ownership::DRBD_CONSTRAINT;
use crm_core::model::status::{self, StatusMut};
use crm_core::scheduler::{self, Input};

use super::document::document;
use super::{Error, Predictor, Repair};
use crate::acl_filter::{Filter, hidden_resources};
use crate::describe::node_list;
use crate::load::{Load, Loss};
use crate::problems::settings::no_device_fences;

/// The most failed checks that one outage lists.
const LISTED: usize = 3;

/// Planned work, in the terms of the predictor. A document is the CIB that the user has read, after the change.
#[derive(Clone, Copy)]
pub(crate) enum Work<'a> {
    /// These nodes give up their resources.
    Drain {
        nodes: &'a [String],
        /// The other nodes then have no quorum.
        ends_quorum: bool,
    },
    /// A constraint changes.
    Change(&'a Element),
    /// A constraint moves these primitives to a node.
    Move { changed: &'a Element, primitives: &'a BTreeSet<String>, node: &'a str },
    /// These resources are disabled. Their own services are meant to go down.
    Stop(&'a Element, &'a [String]),
    /// Resources are disabled, and enabled again once they have stopped.
    Restart(&'a Element),
}

/// Why an outage is expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// The constraints allow none of the available nodes, so the outage is what the work asks for.
    Configuration,
    /// A node is available, but the service has failed there, or its copy of the data cannot be promoted.
    Failure,
    /// No other instance has a promotion score. Some agents set one only when the primary is demoted.
    MissingScore,
    /// A readiness check has proved that a start would fail.
    ConclusiveCheck,
    /// A readiness check has found a defect, with which a start may still succeed.
    Check,
}

/// Services that would stay down for one cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The services.
    pub services: Vec<String>,
    /// Why, and what to do. It is empty if the user may not read it.
    pub cause: Cause,
    /// What the prediction rests on.
    pub basis: Basis,
    /// Instances keep running, and none of them can be promoted.
    pub lacks_promotion: bool,
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let services = node_list(self.services.iter().map(String::as_str), ", ");
        write!(f, "{services} would stay down")?;

        match self.cause.reasons.is_empty() {
            true => Ok(()),
            false => write!(f, ": {}", self.cause.reasons.join("; ")),
        }
    }
}

/// What planned work would cost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// The services that would stay down.
    pub outages: Vec<Outage>,
    /// Why the cluster could not start again what the work stops, if so.
    pub irreversible: Option<String>,
    /// Why a start that the work asks for would fail, even if another node could then run the service.
    pub failed_start: Option<Cause>,
}

/// A state in which the cluster has nothing left to do.
struct Settled {
    prediction: Prediction,
    load: Load,
    /// What the checks of the nodes have ruled out on the way.
    obstacles: Vec<Obstacle>,
}

/// Whether a simulation believes the checks of the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Checks {
    Heeded,
    OnlyConclusive,
    Ignored,
}

struct Simulation<'a> {
    predictor: &'a Predictor<'a>,
    settings: Settings,
}

impl Predictor<'_> {
    /// What the work would cost. Nothing is claimed if access control lists hide a part of the CIB from the predictor.
    pub(crate) fn cost(&self, work: Work<'_>) -> Result<Cost, Error> {
        if matches!(self.filter, Filter::Blind) {
            return Ok(Cost::default());
        }

        let troubles = self.daemon.as_ref().map(|daemon| daemon.troubles()).unwrap_or_default();
        let mut settings = self.settings.clone();
        settings.failed_tests.extend(failing_devices(self.base(), &troubles));
        // Such an instance does take over. What it would lose is no outage.
        settings.lossy_instances.clear();
        let simulation = Simulation { predictor: self, settings };

        let before = simulation.settle(self.base(), Checks::Heeded)?;
        let after = simulation.carry_out(work, Checks::Heeded)?;
        let outages = simulation.outages(work, &before, &after)?;
        let failed_start = self.failed_start(work, &after.obstacles);
        let mut cost = Cost { outages, irreversible: None, failed_start };
        cost.outages.iter_mut().for_each(|outage| self.hide(outage));

        if let Some(trouble) = troubles.iter().find(|trouble| prevents_starts(trouble)) {
            let reverted = simulation.revert(&after, Checks::Ignored)?;
            let is_lost = !before.load.losses(&reverted.load).is_empty();
            cost.irreversible = is_lost.then(|| trouble.to_string());
        }
        Ok(cost)
    }

    /// The conclusive obstacle on the node where a move or a restart is meant to start a resource.
    fn failed_start(&self, work: Work<'_>, obstacles: &[Obstacle]) -> Option<Cause> {
        let mut conclusive = obstacles.iter().filter(|obstacle| obstacle.is_conclusive);
        let obstacle = conclusive.find(|obstacle| match work {
            Work::Move { primitives, node, .. } => {
                obstacle.node == node && primitives.contains(&obstacle.resource)
            }
            Work::Restart(_) => {
                let cluster = scheduler::status(&Input::new(self.base(), self.settings.now));
                let instances = cluster
                    .resources
                    .iter()
                    .filter(|instance| *instance.xml_id == *obstacle.resource);
                let mut hosts = instances.flat_map(|instance| &instance.active_on);
                hosts.any(|&node| *cluster[node].name == *obstacle.node)
            }
            Work::Drain { .. } | Work::Change(_) | Work::Stop(..) => false,
        })?;

        if !self.filter.shows_reasons() {
            let reason = format!("a readiness check has failed on {}", obstacle.node);
            return Some(Cause { reasons: vec![reason], remedies: Vec::new() });
        }
        let reasons = vec![obstacle.reason.clone()];
        Some(Cause { reasons, remedies: vec![obstacle.remedy.clone()] })
    }

    fn hide(&self, outage: &mut Outage) {
        let count = outage.services.len();
        outage.services.retain(|service| self.filter.shows(service));

        let hidden = count - outage.services.len();
        outage.services.extend((hidden > 0).then(|| hidden_resources(hidden)));
        if !self.filter.shows_reasons() {
            outage.cause = Cause::default();
        }
    }
}

impl Simulation<'_> {
    fn settle(&self, cib: &Element, checks: Checks) -> Result<Settled, Error> {
        let mut cib = self.predictor.prepared(cib)?;
        let obstacles = match checks {
            Checks::Heeded => crm_assess::ban_unready_nodes(&mut cib, &self.settings),
            Checks::OnlyConclusive => {
                let mut obstacles = self.settings.obstacles.clone();
                obstacles.retain(|obstacle| obstacle.is_conclusive);
                let settings =
                    Settings { now: self.settings.now, obstacles, ..Settings::default() };
                crm_assess::ban_unready_nodes(&mut cib, &settings)
            }
            Checks::Ignored => Vec::new(),
        };

        let recorded = self.predictor.base().recorded();
        let prediction = crm_assess::predict(&cib, recorded, &self.settings, &Question::default())?;
        let load = Load::of(&scheduler::status(&Input::new(&prediction.cib, self.settings.now)));
        Ok(Settled { prediction, load, obstacles })
    }

    fn carry_out(&self, work: Work<'_>, checks: Checks) -> Result<Settled, Error> {
        match work {
            Work::Drain { nodes, ends_quorum } => {
                let mut cib = Element::clone(self.predictor.base());
                for node in nodes {
                    let standby = AttributeChange { node, name: "standby", ..Default::default() };
                    set_attribute(&mut cib, &AttributeChange { value: Some("on"), ..standby });
                }

                let drained = self.settle(&cib, checks)?;
                if !ends_quorum {
                    return Ok(drained);
                }

                let mut cib = drained.prediction.cib;
                StatusMut::new(&mut cib).set_quorum(false);
                Ok(Settled { obstacles: drained.obstacles, ..self.settle(&cib, Checks::Ignored)? })
            }
            Work::Change(changed) | Work::Move { changed, .. } | Work::Stop(changed, _) => {
                self.settle(&self.predictor.completed(changed), checks)
            }
            Work::Restart(changed) => {
                let stopped = self.settle(&self.predictor.completed(changed), Checks::Ignored)?;
                self.revert(&stopped, checks)
            }
        }
    }

    /// Restores the present configuration in a later state.
    fn revert(&self, state: &Settled, checks: Checks) -> Result<Settled, Error> {
        let empty = Element::new("configuration");
        let configuration = self.predictor.base().child("configuration").unwrap_or(&empty);

        self.settle(&document(&state.prediction.cib, configuration)?, checks)
    }

    fn outages(
        &self,
        work: Work<'_>,
        before: &Settled,
        after: &Settled,
    ) -> Result<Vec<Outage>, Error> {
        let intended = match work {
            Work::Stop(_, resources) => services_of(self.predictor.base(), resources),
            _ => BTreeSet::new(),
        };
        let losses = |state: &Settled| {
            let mut losses = before.load.losses(&state.load);
            losses.retain(|loss| !intended.contains(loss.part.service.as_str()));
            losses
        };

        if losses(after).is_empty() {
            return Ok(Vec::new());
        }

        let unchecked = self.carry_out(work, Checks::Ignored)?;
        let repaired = self
            .predictor
            .load_of_repaired(&unchecked.prediction.cib, Repair::OperationsAndReplicas)?;
        let chosen = before.load.losses(&repaired);
        let is_chosen =
            |loss: &Loss<'_>| chosen.iter().any(|other| other.part.name == loss.part.name);

        let certain = losses(&unchecked);
        let lacks_score = certain.iter().any(|loss| {
            loss.is_demoted
                && !is_chosen(loss)
                && !is_promotion_ruled_out(&unchecked.prediction.cib, &loss.part.primitive)
        });
        let otherwise = if lacks_score { Basis::MissingScore } else { Basis::Failure };
        let basis =
            |loss: &Loss<'_>| if is_chosen(loss) { Basis::Configuration } else { otherwise };
        let mut outages = explained(&certain, &unchecked, basis);

        let proved = self.carry_out(work, Checks::OnlyConclusive)?;
        for (state, basis) in [(&proved, Basis::ConclusiveCheck), (after, Basis::Check)] {
            let mut further = losses(state);
            further.retain(|loss| {
                !outages.iter().any(|known| known.services.contains(&loss.part.name))
            });
            outages.extend(blamed_on_checks(&further, &state.obstacles, basis));
        }
        Ok(outages)
    }
}

/// The top-level resources that are or contain one of these.
fn services_of<'a>(cib: &'a Element, resources: &[String]) -> BTreeSet<&'a str> {
    let tops = cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    let is_named = |top: &&Element| {
        resources.iter().any(|id| top.id() == Some(id) || top.find_id(id).is_some())
    };
    tops.filter(is_named).filter_map(Element::id).collect()
}

/// Whether an agent or DRBD has forbidden the promotion of an instance.
fn is_promotion_ruled_out(cib: &Element, primitive: &str) -> bool {
    let attribute = format!("master-{primitive}");
    let mut scores = status::node_states(cib).filter_map(|state| state.attribute(&attribute));

    let constraints = cib.at(&["configuration", "constraints"]).into_iter();
    let mut ids = constraints.flat_map(Element::children).filter_map(Element::id);

    scores.any(|score| score.starts_with('-')) || ids.any(|id| id.starts_with(DRBD_CONSTRAINT))
}

/// Groups losses by the scheduler's explanation. Its remedies are left out, because they would take the work back.
fn explained(
    losses: &[Loss<'_>],
    state: &Settled,
    basis_of: impl Fn(&Loss<'_>) -> Basis,
) -> Vec<Outage> {
    let mut outages: Vec<Outage> = Vec::new();

    for loss @ Loss { part, is_demoted } in losses {
        if outages.iter().any(|outage| outage.services.contains(&part.name)) {
            continue;
        }

        let reasons = state.prediction.transitions.last().map_or_else(Vec::new, |transition| {
            let plan = &transition.plan;
            let instances =
                plan.all_resources().filter(|&rsc| *plan[rsc].xml_id == *part.primitive);
            crm_assess::explain(plan, instances.collect(), *is_demoted).reasons
        });
        let basis = basis_of(loss);
        match outages
            .iter_mut()
            .find(|known| known.cause.reasons == reasons && known.basis == basis)
        {
            Some(outage) => {
                outage.services.push(part.name.clone());
                outage.lacks_promotion |= is_demoted;
            }
            None => outages.push(Outage {
                services: vec![part.name.clone()],
                cause: Cause { reasons, remedies: Vec::new() },
                basis,
                lacks_promotion: *is_demoted,
            }),
        }
    }
    outages
}

fn blamed_on_checks(losses: &[Loss<'_>], obstacles: &[Obstacle], basis: Basis) -> Option<Outage> {
    if losses.is_empty() {
        return None;
    }

    let is_lost =
        |obstacle: &&Obstacle| losses.iter().any(|loss| loss.part.primitive == obstacle.resource);
    let mut relevant: Vec<&Obstacle> = obstacles.iter().filter(is_lost).collect();
    // They may depend on a clone that keeps running elsewhere.
    if relevant.is_empty() {
        relevant.extend(obstacles);
    }
    relevant.truncate(LISTED);

    let reasons = relevant.iter().map(|obstacle| obstacle.reason.clone()).collect();
    let mut remedies: Vec<_> = relevant.iter().map(|obstacle| obstacle.remedy.clone()).collect();
    remedies.dedup();

    let services: BTreeSet<String> = losses.iter().map(|loss| loss.part.name.clone()).collect();
    Some(Outage {
        services: services.into_iter().collect(),
        cause: Cause { reasons, remedies },
        basis,
        lacks_promotion: losses.iter().any(|loss| loss.is_demoted),
    })
}

/// Whether a problem can keep a partition from starting resources, and does not end by itself.
fn prevents_starts(trouble: &Trouble) -> bool {
    matches!(
        trouble,
        Trouble::CannotBeFenced { .. }
            | Trouble::FencingContinues { .. }
            | Trouble::Unconfirmed { .. }
            | Trouble::StartedAlone { .. }
            | Trouble::AwaitsStopped { .. }
            | Trouble::NoQuorum { .. }
    )
}

/// The predictor assumes that fencing succeeds. Against a node whose fencing has just failed, no device does.
fn failing_devices(cib: &Element, troubles: &[Trouble]) -> Vec<FailedTest> {
    let mut failures = Vec::new();

    for trouble in troubles {
        let (Trouble::CannotBeFenced { node, error } | Trouble::FencingContinues { node, error }) =
            trouble
        else {
            continue;
        };

        failures.extend(no_device_fences(cib, node, error));
    }
    failures
}

#[cfg(test)]
mod tests;
