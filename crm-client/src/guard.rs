//! The check before planned work, such as a standby or a move: would a service that is up stay down?
//!
//! [`Client::guard`] has four steps:
//!
//! 1. The members repeat their *readiness checks*, which test whether a node has what a start needs.
//! 2. If the work needs a *copy* (a DRBD or MySQL instance on another node) to take over, it waits while that copy is
//!    catching up. What waiting does not resolve is a [`Hindrance`].
//! 3. The predictor simulates the work. The outages that it expects are the work's [`Cost`].
//! 4. [`Client::overrule`] refuses work that is certain to fail. It warns of the other [`Objections`], and asks the user.

use std::time::Duration;

use crm_api::topic::Topic;
use crm_core::cib::Element;
use crm_core::model::status::{self, StatusMut};
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::action::Action;
use crate::client::Client;
use crate::error::{Reason, Result};
use crate::outcome::primitives_of;
use crate::predict::{Basis, Cost, Predictor, Snapshot, Work};
use crate::problems::require_status;
use crate::question::Question;
use crate::replicas::{Departure, Hindrance, Replicated};
use crate::resources::names::{named, outermost};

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
    /// The daemon restarts with its resources running, and its partition loses quorum as a result.
    QuorumLoss,
}

impl<'a> Planned<'a> {
    /// Whether the work is of a kind that can leave a service down, and so is checked.
    fn is_guarded(self) -> bool {
        match self {
            Planned::Shutdown { .. } | Planned::QuorumLoss => true,
            Planned::Action(action) => matches!(
                action,
                Action::Standby { .. }
                    | Action::Move { .. }
                    | Action::Ban { .. }
                    | Action::Stop(_)
                    | Action::Restart(_)
            ),
        }
    }

    /// Whether the work is meant to take services down.
    fn is_stop(self) -> bool {
        matches!(self, Planned::Action(Action::Stop(_)))
    }

    /// Whether an outage with this basis means that the work cannot do what it is meant to.
    fn fails_by(self, basis: Basis) -> bool {
        match self {
            Planned::Action(Action::Stop(_)) | Planned::Shutdown { .. } | Planned::QuorumLoss => {
                false
            }
            Planned::Action(Action::Restart(_)) => basis != Basis::Check,
            Planned::Action(_) => matches!(basis, Basis::Failure | Basis::ConclusiveCheck),
        }
    }

    /// The nodes that the work moves services from or to, which determine the copies of replicated data that it needs.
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

/// The reasons not to do planned work.
#[derive(Clone, Debug, Default)]
pub struct Objections {
    /// The copy of replicated data that would have to take over is unusable or incomplete.
    pub copy: Option<Hindrance>,
    /// The outages that the predictor expects.
    pub cost: Cost,
}

impl Objections {
    /// Why the work is certain to fail, if it is.
    fn certain_failure(&self, planned: Planned<'_>) -> Option<Reason> {
        let outage = self.cost.outages.iter().find(|outage| planned.fails_by(outage.basis));
        let (text, cause) = match (outage, &self.cost.failed_start) {
            (Some(outage), _) => (outage.to_string(), &outage.cause),
            (None, Some(cause)) => {
                (format!("a start would fail: {}", cause.reasons.join("; ")), cause)
            }
            (None, None) => return None,
        };

        let mut steps: Vec<String> = cause.remedies.iter().map(ToString::to_string).collect();
        if let Some(outage) =
            outage.filter(|outage| outage.basis == Basis::Failure && !outage.lacks_promotion)
        {
            let cleanups = outage.services.iter().take(1);
            steps.extend(
                cleanups.map(|service| {
                    format!("after the repair, run 'crm resource cleanup {service}'")
                }),
            );
        }
        steps.push("-F accepts the outage".into());
        Some(Reason::new(format!("nothing was changed, because {text}")).help(steps.join("; ")))
    }

    fn warnings(&self) -> Vec<Message> {
        let mut warnings = Vec::new();

        if let Some(hindrance) = &self.copy {
            let text = match hindrance {
                Hindrance::Filtered(state) => format!("{state}, so clients will miss them there"),
                Hindrance::CatchingUp(state)
                | Hindrance::Delayed(state)
                | Hindrance::Misconfigured(state)
                | Hindrance::Unusable(state) => {
                    format!("{state}, so the service may not be able to continue there")
                }
            };
            warnings.push(Message::warning(text));
        }

        for outage in &self.cost.outages {
            let help = Some(outage.cause.help()).filter(|help| !help.is_empty());
            warnings.push(Message { help, ..Message::warning(outage.to_string()) });
        }

        if let Some(reason) = &self.cost.irreversible {
            let text = format!(
                "this cannot be taken back yet, because what stops would not start again: {reason}"
            );
            warnings.push(Message::warning(text));
        }
        warnings
    }
}

impl Client<'_> {
    /// Takes the steps in the module's header, and returns the cost that the user has accepted.
    ///
    /// # Errors
    /// Those of [`objections`](Self::objections) and [`overrule`](Self::overrule).
    pub fn guard(&mut self, planned: Planned<'_>, timeout: Duration) -> Result<Cost> {
        // People restart and move services because they have just changed something, so older results do not count.
        if planned.is_guarded() && !planned.is_stop() && !self.settings.force {
            self.repeat_checks();
        }

        let objections = self.objections(planned, timeout)?;
        self.overrule(planned, &objections)?;
        Ok(objections.cost)
    }

    /// Waits while a copy that the work needs is catching up, and returns the objections that remain.
    ///
    /// # Errors
    /// The timeout has expired, or the user has interrupted the wait.
    pub fn objections(&mut self, planned: Planned<'_>, timeout: Duration) -> Result<Objections> {
        let copy = match planned.departure() {
            Some(departure) => self.await_data(departure, timeout)?,
            None => None,
        };

        Ok(Objections { copy, cost: self.cost(planned) })
    }

    /// Warns of objections, and asks whether to continue. Neither a forced request nor a stop asks.
    ///
    /// # Errors
    /// The work is certain to fail and is not forced, or the answer is no.
    pub fn overrule(&mut self, planned: Planned<'_>, objections: &Objections) -> Result<()> {
        if !self.settings.force
            && let Some(reason) = objections.certain_failure(planned)
        {
            return Err(reason.into());
        }

        let warnings = objections.warnings();
        let needs_consent = !warnings.is_empty() && !self.settings.force && !planned.is_stop();

        for warning in warnings {
            self.report(warning);
        }
        if needs_consent { self.require(Question::AcceptOutage) } else { Ok(()) }
    }

    /// Predicts the outages that the work would cause.
    ///
    /// The cost is empty for a CIB file, which has no running services. It is also empty if the cluster cannot be read,
    /// because the work may be what repairs it.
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
        // If the state of replicated data is unavailable, the prediction uses the promotion scores as they are.
        let replicated = self.replicated_data(&cib).map(|(data, _)| data).unwrap_or_default();
        for data in replicated {
            anticipate_scores(&mut cib, &data);
        }

        match planned {
            Planned::Action(action) => self.predict_action_cost(cib, action),
            Planned::Shutdown { node, ends_quorum } => {
                let nodes = std::slice::from_ref(node);
                self.predict_work_cost(cib, Work::Drain { nodes, ends_quorum })
            }
            // No node is drained, because the resources keep running during the restart.
            Planned::QuorumLoss => {
                self.predict_work_cost(cib, Work::Drain { nodes: &[], ends_quorum: true })
            }
        }
    }

    /// Rehearses an action, and predicts the cost of the result.
    fn predict_action_cost(&mut self, cib: Element, action: &Action) -> Result<Cost> {
        // A restart is tried as its first half, the stop. `Work::Restart` predicts whether everything starts again.
        let first_step = match action {
            Action::Restart(names) => &Action::Stop(names.clone()),
            other => other,
        };
        // A rehearsal returns the CIB as the action would leave it, and commits nothing.
        let (rehearsal, _) = self.rehearse_quietly(&cib, first_step);
        // An impossible action has no cost. It reports the reason itself when it is applied.
        let Ok(changed_cib) = rehearsal else { return Ok(Cost::default()) };

        let stopped: Vec<String>;
        let primitives;
        let work = match action {
            Action::Standby { nodes, .. } => Work::Drain { nodes, ends_quorum: false },
            Action::Restart(_) => Work::Restart(&changed_cib),
            Action::Stop(names) => {
                let configuration = Configuration::new(&cib);
                stopped = names.iter().flat_map(|id| named(&configuration, id)).collect();
                Work::Stop(&changed_cib, &stopped)
            }
            Action::Move { resource, node: Some(node), .. } => {
                let service = outermost(&Configuration::new(&cib), resource);
                primitives = primitives_of(&cib, &[service]);
                Work::Move { changed: &changed_cib, primitives: &primitives, node }
            }
            _ => Work::Change(&changed_cib),
        };
        self.predict_work_cost(cib, work)
    }

    fn predict_work_cost(&mut self, cib: Element, work: Work<'_>) -> Result<Cost> {
        let snapshot = Snapshot::new(cib);
        let predictor = Predictor::new(self.access, &snapshot)?;
        Ok(predictor.cost(work)?)
    }

    /// Makes the members repeat their readiness checks. A member that does not answer keeps its last results.
    pub fn repeat_checks(&mut self) {
        // Work that repairs a cluster must not depend on this.
        let _ = self.access.query_nodes(&Topic::Readiness, &[]);
    }
}

/// Raises the promotion score of each usable, up-to-date DRBD copy to that of the primary.
///
/// A copy that has just caught up gets its score only with its agent's next action. A switchover causes such an action,
/// so the prediction has to assume that score.
fn anticipate_scores(cib: &mut Element, data: &Replicated) {
    // The score of a MySQL replica is its agent's verdict on the data, and is never assumed.
    if data.drbd.is_none() {
        return;
    }

    let attribute = format!("master-{}", data.id);
    let Some(primary) = data.copies.iter().find(|copy| copy.is_promoted) else { return };
    let Some(primary_score) = promotion_score(cib, &primary.node, &attribute) else { return };

    for copy in data.copies.iter().filter(|copy| copy.is_up_to_date()) {
        // This only affects which obstacle a stopped copy has, and not whether it has one.
        let is_cluster_busy = false;
        let is_usable = data.obstacle(copy, is_cluster_busy).is_none();
        let score = promotion_score(cib, &copy.node, &attribute);
        let is_score_lower = score.is_none_or(|score| score < primary_score);

        if is_usable && is_score_lower {
            StatusMut::new(cib).set_transient(
                &copy.node,
                &attribute,
                Some(&primary_score.to_string()),
            );
        }
    }
}

fn promotion_score(cib: &Element, node: &str, attribute: &str) -> Option<i64> {
    status::node_named(cib, node)?.attribute(attribute)?.parse().ok()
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
