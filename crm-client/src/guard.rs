//! The one question before planned work: would a service that is up stay down?

use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::status::{self, StatusMut};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::action::Action;
use crate::client::Client;
use crate::error::Result;
use crate::predict::{Cost, Predictor, Snapshot, Work};
use crate::problems::{self, require_status};
use crate::question::Question;
use crate::replicas::{Departure, Hindrance, Replicated};
use crate::resources::names::named;

/// Planned work.
#[derive(Clone, Copy, Debug)]
pub enum Planned<'a> {
    /// An action. Only a standby, a move, a ban, a stop and a restart are guarded.
    Action(&'a Action),
    /// The cluster stops on a node.
    Shutdown {
        /// The node.
        node: &'a String,
        /// The other nodes need its vote.
        ends_quorum: bool,
    },
    /// The daemon restarts with its resources running, and the partition loses quorum by that.
    QuorumLoss,
}

impl<'a> Planned<'a> {
    fn is_guarded(self) -> bool {
        let Planned::Action(action) = self else { return true };
        self.departure().is_some() || matches!(action, Action::Stop(_) | Action::Restart(_))
    }

    /// What it takes away from replicated data.
    fn departure(self) -> Option<Departure<'a>> {
        match self {
            Planned::Shutdown { node, .. } => Some(Departure::Nodes(std::slice::from_ref(node))),
            Planned::Action(Action::Standby { nodes, .. }) => Some(Departure::Nodes(nodes)),
            Planned::Action(Action::Move { resource, node: Some(node), .. }) => {
                Some(Departure::To(resource, node))
            }
            Planned::Action(
                Action::Move { resource, node, .. } | Action::Ban { resource, node, .. },
            ) => Some(Departure::From(resource, node.as_deref())),
            Planned::Action(_) | Planned::QuorumLoss => None,
        }
    }
}

/// What speaks against planned work.
#[derive(Clone, Debug, Default)]
pub struct Objections {
    /// The copy of replicated data that would have to take over is unusable or incomplete.
    pub copy: Option<Hindrance>,
    /// The predictor's answer.
    pub cost: Cost,
}

impl Objections {
    fn warnings(&self) -> Vec<Message> {
        let copy = self.copy.iter().map(|hindrance| match hindrance {
            Hindrance::Filtered(state) => format!("{state}, so clients will miss them there"),
            Hindrance::CatchingUp(state) | Hindrance::Unusable(state) => {
                format!("{state}, so the service may not be able to continue there")
            }
        });
        let outages = self.cost.outages.iter().map(|outage| {
            let remedies = &outage.cause.remedies;
            let help = (!remedies.is_empty()).then(|| remedies.join("; "));
            Message { help, ..Message::warning(outage.to_string()) }
        });
        let irreversible = self.cost.irreversible.iter().map(|reason| {
            format!(
                "this cannot be taken back yet, because what stops would not start again: {reason}"
            )
        });

        copy.map(Message::warning)
            .chain(outages)
            .chain(irreversible.map(Message::warning))
            .collect()
    }
}

impl Client<'_> {
    /// Warns of the [objections](Self::objections) to planned work, and asks whether to continue.
    ///
    /// # Errors
    /// Those of [`objections`](Self::objections) and [`overrule`](Self::overrule).
    pub fn guard(&mut self, planned: Planned<'_>, timeout: Duration) -> Result<()> {
        let objections = self.objections(planned, timeout)?;
        self.overrule(&objections)
    }

    /// Waits while a copy that the work needs is catching up, and returns what then speaks against the work.
    ///
    /// # Errors
    /// The timeout has expired, or the user has interrupted the wait.
    pub fn objections(&mut self, planned: Planned<'_>, timeout: Duration) -> Result<Objections> {
        let copy = match planned.departure() {
            Some(departure) => self.await_data(departure, timeout)?,
            None => None,
        };

        // The administrator may have repaired a node since its last check.
        let mut cost = self.cost(planned);
        let rests_on_checks = cost.outages.iter().any(|outage| !outage.is_certain);
        if rests_on_checks && !self.settings.force && self.repeat_checks().is_some() {
            cost = self.cost(planned);
        }
        Ok(Objections { copy, cost })
    }

    /// Warns of objections, if there are any, and asks whether to continue. A forced request does not ask.
    ///
    /// # Errors
    /// The answer is no.
    pub fn overrule(&mut self, objections: &Objections) -> Result<()> {
        let warnings = objections.warnings();
        let needs_consent = !warnings.is_empty() && !self.settings.force;

        warnings.into_iter().for_each(|warning| self.report(warning));
        if needs_consent { self.require(Question::AcceptOutage) } else { Ok(()) }
    }

    /// What the work would cost now. A file has no services, and a cluster that cannot be read is no reason to object: the
    /// work may be its repair.
    pub fn cost(&mut self, planned: Planned<'_>) -> Cost {
        if !self.access.is_live() || !planned.is_guarded() {
            return Cost::default();
        }
        let Some(cib) = self.access.cib().ok().filter(|cib| require_status(cib).is_ok()) else {
            return Cost::default();
        };

        self.predict_cost(cib, planned).unwrap_or_else(|error| {
            self.warn(format!("it is not known whether a service would stay down: {error}"));
            Cost::default()
        })
    }

    fn predict_cost(&mut self, mut cib: Element, planned: Planned<'_>) -> Result<Cost> {
        for data in self.replicated_data(&cib).map(|(data, _)| data).unwrap_or_default() {
            anticipate_scores(&mut cib, &data);
        }

        let changed;
        let stopped: Vec<String>;
        let work = match planned {
            Planned::Shutdown { node, ends_quorum } => {
                Work::Drain { nodes: std::slice::from_ref(node), ends_quorum }
            }
            Planned::QuorumLoss => Work::Drain { nodes: &[], ends_quorum: true },
            Planned::Action(action) => {
                let first_step = match action {
                    Action::Restart(names) => &Action::Stop(names.clone()),
                    other => other,
                };
                // The action itself reports why it is not possible.
                let Ok(written) = self.rehearse_quietly(&cib, first_step).0 else {
                    return Ok(Cost::default());
                };
                changed = written;

                match action {
                    Action::Standby { nodes, .. } => Work::Drain { nodes, ends_quorum: false },
                    Action::Restart(_) => Work::Restart(&changed),
                    Action::Stop(names) => {
                        let configuration = Configuration::new(&cib);
                        stopped = names.iter().flat_map(|id| named(&configuration, id)).collect();
                        Work::Stop(&changed, &stopped)
                    }
                    _ => Work::Change(&changed),
                }
            }
        };

        let snapshot = Snapshot::new(cib);
        Ok(Predictor::new(self.access, &snapshot)?.cost(work)?)
    }

    /// Has the members repeat their readiness checks. None if the cluster cannot be read.
    pub fn repeat_checks(&mut self) -> Option<()> {
        let cib = self.access.cib().ok()?;
        let assessment = problems::assess(&cib, self.access).ok()?;

        problems::renew_readiness(&assessment, self.access);
        Some(())
    }
}

/// A DRBD copy that has just caught up gets its promotion score only with its agent's next action, which a switchover causes.
fn anticipate_scores(cib: &mut Element, data: &Replicated) {
    let name = format!("master-{}", data.id);
    let score = |cib: &Element, node: &str| -> Option<i64> {
        status::node_named(cib, node)?.attribute(&name)?.parse().ok()
    };

    let primary = data.copies.iter().find(|copy| copy.is_promoted && data.drbd.is_some());
    let Some(expected) = primary.and_then(|primary| score(cib, &primary.node)) else { return };

    for copy in data.copies.iter().filter(|copy| copy.is_up_to_date()) {
        if data.obstacle(copy, false).is_none() && score(cib, &copy.node) < Some(expected) {
            StatusMut::new(cib).set_transient(&copy.node, &name, Some(&expected.to_string()));
        }
    }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    fn score_of_secondary(state: &str) -> Option<String> {
        let mut cib = parse(
            "<cib><configuration><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes></configuration>\
             <status><node_state id='1' uname='n1'/><node_state id='2' uname='n2'/></status></cib>",
        )
        .unwrap();
        StatusMut::new(&mut cib).set_transient("n1", "master-disk", Some("10000"));

        let data = Replicated::example(&["Primary Connected Secondary UpToDate UpToDate", state]);
        anticipate_scores(&mut cib, &Replicated { id: "disk".into(), ..data });
        status::node_named(&cib, "n2")?.attribute("master-disk").map(String::from)
    }

    #[test]
    fn only_a_current_copy_is_expected_to_get_its_score() {
        let current = score_of_secondary("Secondary Connected Primary UpToDate UpToDate");
        assert_eq!(current.as_deref(), Some("10000"));
        assert_eq!(score_of_secondary("Secondary SyncTarget Primary Inconsistent UpToDate"), None);
    }
}
