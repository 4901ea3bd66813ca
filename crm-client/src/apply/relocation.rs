//! A relocation is a standby, a move or a ban that is awaited. It succeeds when the services answer on their new nodes.
//!
//! Otherwise it is taken back, in three steps:
//!
//! 1. The attributes or constraints are restored.
//! 2. A service that has gone to a node where it does not serve would stay there, so it gets a [mark](marks) that keeps
//!    it off that node. Services that have moved successfully are not disturbed again.
//! 3. The client waits until everything serves again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::proto::AttributeUpdate;
use crm_core::checks::{self, Answer, is_changing, is_serving};
use crm_core::cib::Element;
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::status::history::base;
use crm_core::scheduler::model::{Cluster, Resource, Role, Task};

use super::way_back;
use crate::action::Action;
use crate::client::Client;
use crate::commit::Terms;
use crate::error::{Error, Reason, Result};
use crate::outcome::{
    Before, Deadline, Failure, Goal, Impairment, in_force, primitives_of, with_way_back,
};
use crate::predict::{Basis, Cost, as_it_is};
use crate::problems::require_status;
use crate::sys::{self, Hangups, Interrupts};

/// A primitive on a node.
type Place = (String, String);

/// A relocation that has not ended.
pub struct Relocation {
    action: Action,
    /// What messages call it.
    name: String,
    pub(super) before: Before,
    goal: Goal,
    /// Ctrl-C takes it back. A lost terminal does not end it, because the session may use an address that moves.
    _signals: Option<(Option<Hangups>, Option<Interrupts>)>,
}

impl Relocation {
    /// Whether the user has accepted that it leaves a service no node.
    pub(super) fn gives_up_services(&self) -> bool {
        !self.goal.given_up.is_empty()
    }
}

/// The places to which a relocation has sent services, and which they have to leave again.
#[derive(Default)]
struct Recall {
    /// A service has failed there.
    faulty: BTreeSet<Place>,
    /// It has not had the time to fail.
    untested: BTreeSet<Place>,
}

/// What messages call an action; none if it relocates nothing.
fn name_of(action: &Action) -> Option<String> {
    match action {
        Action::Standby { nodes, .. } => Some(format!("the standby of {}", nodes.join(", "))),
        Action::Move { resource, .. } => Some(format!("the move of {resource}")),
        Action::Ban { resource, .. } => Some(format!("the ban of {resource}")),
        _ => None,
    }
}

/// Whether an action is the standby of the last available nodes, which is meant to stop everything.
fn leaves_no_node(action: &Action, cluster: &Cluster) -> bool {
    let Action::Standby { nodes, .. } = action else { return false };

    let mut available = cluster.nodes.iter().filter(|node| node.available());
    available.all(|node| nodes.iter().any(|name| **name == *node.name))
}

/// The places where an instance has the role that serves clients, or is getting it.
fn places(cluster: &Cluster) -> BTreeMap<Place, &Resource> {
    let mut places = BTreeMap::new();

    for instance in cluster
        .resources
        .iter()
        .filter(|resource| resource.is_primitive() && !resource.is_fence_device)
    {
        let is_being_promoted =
            instance.pending.as_ref().is_some_and(|pending| pending.0 == Task::Promote);
        if instance.promotable && instance.role != Role::Promoted && !is_being_promoted {
            continue;
        }
        for &node in &instance.active_on {
            places.insert((instance.xml_id.to_string(), cluster[node].name.to_string()), instance);
        }
    }
    places
}

/// Where the primitives have served in one state of the cluster.
struct Origins(BTreeSet<Place>);

impl Origins {
    fn of(cluster: &Cluster) -> Origins {
        Origins(places(cluster).into_keys().collect())
    }

    /// Whether a primitive has served on other nodes only.
    fn is_new(&self, place: &Place) -> bool {
        !self.0.contains(place) && self.nodes_of(&place.0).next().is_some()
    }

    fn nodes_of(&self, primitive: &str) -> impl Iterator<Item = &str> {
        let later = self.0.range((primitive.to_string(), String::new())..);
        later.take_while(move |(id, _)| id == primitive).map(|(_, node)| node.as_str())
    }
}

fn place_of(failure: &Failure) -> Place {
    (failure.resource.clone(), failure.node.clone())
}

impl Client<'_> {
    /// Prepares to watch an action, before it is carried out. `accepted` is its cost.
    ///
    /// Returns `None` if it is not to be taken back: it is of another kind, is forced, or leaves no node.
    ///
    /// # Errors
    /// The CIB cannot be read.
    pub fn begin_relocation(
        &mut self,
        action: &Action,
        accepted: &Cost,
    ) -> Result<Option<Relocation>> {
        let Some(name) = name_of(action).filter(|_| !self.settings.force) else { return Ok(None) };
        let cib = self.cib()?;
        if require_status(&cib).is_err() || leaves_no_node(action, &as_it_is(&cib)?) {
            return Ok(None);
        }

        let chosen = accepted.outages.iter().filter(|outage| outage.basis == Basis::Configuration);
        let services = chosen.flat_map(|outage| &outage.services);
        let services: Vec<String> = services.map(|name| base(name).into()).collect();
        let mut given_up = primitives_of(&cib, &services);
        given_up.extend(services);

        let subjects = super::subjects(action, &cib);
        let goal = Goal { subjects, keeps_services: true, given_up, ..Goal::default() };
        let signals = self.has_observer().then(|| (Hangups::ignored(), Interrupts::noted(false)));
        let before = self.before(cib);
        Ok(Some(Relocation { action: action.clone(), name, before, goal, _signals: signals }))
    }

    /// Waits for the outcome of a relocation that has been carried out, and takes it back if it has failed.
    ///
    /// # Errors
    /// [`Error::Failed`] explains the failure, and what has become of the services.
    pub fn end_relocation(
        &mut self,
        relocation: &Relocation,
        timeout: Duration,
        terms: &mut Terms,
    ) -> Result<()> {
        let Relocation { action, name, before, .. } = relocation;

        let cause = match self.await_arrival(relocation, timeout) {
            Ok(None) => return Ok(()),
            Ok(Some(reason)) | Err(Error::Unfinished(reason)) => reason.text,
            Err(Error::Interrupted) => "you have interrupted it".into(),
            Err(error) => {
                let advice = way_back::advice(action, before).map(|advice| format!(": {advice}"));
                self.warn(format!("{name} stays in force{}", String::from_iter(advice)));
                return Err(error);
            }
        };
        sys::acknowledge_interrupt();

        let failures = self.failures_on_new_nodes(before)?;
        let cause = failures.first().map_or(cause, |failure| failure.text.clone());
        self.note(format!("taking {name} back"));

        if let Err(error) = self.restore(action, before, terms) {
            let reason = Reason::new(format!("{cause}, and it cannot be taken back: {error}"));
            let way_back = way_back::advice(action, before);
            return in_force(Some(reason)).map_err(|error| with_way_back(error, way_back));
        }

        let recall = self.recall(relocation, &failures)?;
        let outcome = self.bring_back(&recall, before)?;
        Err(Error::Failed(explanation(name, &cause, &recall, outcome)))
    }

    /// Returns why the services have not arrived, if they have not.
    fn await_arrival(
        &mut self,
        relocation: &Relocation,
        timeout: Duration,
    ) -> Result<Option<Reason>> {
        let Relocation { action, name, before, goal, .. } = relocation;

        let deadline =
            Deadline::flexible(timeout).with_way_out(format!("Ctrl-C takes {name} back"));
        if let Some(reason) = self.await_outcome(before, goal, deadline)? {
            return Ok(Some(reason));
        }
        if let Some(reason) = self.missed_target(action, before)? {
            return Ok(Some(reason));
        }

        // A service that crashes on its new node is restarted there, and may happen to be running now.
        let cluster = self.cluster()?;
        let current = places(&cluster);
        let failures = self.failures_on_new_nodes(before)?;
        let crash = failures.into_iter().find(|failure| current.contains_key(&place_of(failure)));
        Ok(crash.map(|failure| Reason::new(failure.text)))
    }

    /// The operations that have failed on nodes where their resources did not serve before.
    fn failures_on_new_nodes(&mut self, before: &Element) -> Result<Vec<Failure>> {
        let earlier = as_it_is(before)?;
        let origins = Origins::of(&earlier);

        let mut failures = Failure::since(&earlier, &self.cluster()?);
        failures.retain(|failure| origins.is_new(&place_of(failure)));
        Ok(failures)
    }

    /// Restores what an action has changed in the CIB `before`.
    fn restore(&mut self, action: &Action, before: &Element, terms: &mut Terms) -> Result<()> {
        match action {
            Action::Standby { nodes, .. } => {
                let cluster = as_it_is(before)?;
                let mut drained = nodes.clone();
                drained.retain(|name| {
                    cluster.node_named(name).is_some_and(|node| !cluster[node].standby)
                });
                self.carry_out(&Action::Online(drained), terms).map(drop)
            }
            Action::Move { resource, .. } | Action::Ban { resource, .. } => {
                self.restore_constraints(resource, before, terms)
            }
            _ => Ok(()),
        }
    }

    fn recall(&mut self, relocation: &Relocation, failures: &[Failure]) -> Result<Recall> {
        let origins = Origins::of(&as_it_is(&relocation.before)?);
        let cib = self.cib()?;
        let cluster = as_it_is(&cib)?;

        let mut recall = Recall::default();
        recall.faulty.extend(failures.iter().map(place_of));
        for Impairment { resource, node, .. } in Impairment::all(self.access) {
            if !relocation.before.was_impaired(&resource) {
                recall.faulty.insert((resource, node));
            }
        }

        for check in checks::all(&cib, &cluster) {
            for node in check.hosts(&cluster) {
                let place = (check.subject.clone(), cluster[node].name.to_string());
                match check.answer_on(&cluster, node) {
                    Some(Answer::Good) => false,
                    Some(Answer::Missing) => recall.faulty.insert(place),
                    Some(Answer::Awaited) | None => recall.untested.insert(place),
                };
            }
        }

        for (place, instance) in places(&cluster) {
            let is_named = relocation.goal.subjects.contains(&place.0);
            let has_arrived = instance.active_on.iter().any(|&node| is_serving(instance, node));
            if is_named || is_changing(instance) || !has_arrived {
                recall.untested.insert(place);
            }
        }

        recall.faulty.retain(|place| origins.is_new(place));
        recall.untested.retain(|place| origins.is_new(place) && !recall.faulty.contains(place));
        Ok(recall)
    }

    /// Returns why a service is not back. Only the marks of the faulty places stay.
    fn bring_back(&mut self, recall: &Recall, before: &Before) -> Result<Option<Reason>> {
        for place in recall.faulty.iter().chain(&recall.untested) {
            self.set_mark(place, true);
        }

        let outcome = self.await_recovery(before);

        for place in &recall.untested {
            self.set_mark(place, false);
        }
        match outcome {
            Err(Error::Unfinished(reason)) => Ok(Some(reason)),
            outcome => outcome,
        }
    }

    /// A user who may move a service need not have the right to do this, so a failure does not end the recovery.
    fn set_mark(&mut self, (resource, node): &Place, is_set: bool) {
        let mark = Mark {
            kind: Kind::Avoid,
            resource: resource.clone(),
            node: node.clone(),
            fault: marks::FAILED_MOVE.into(),
        };
        let update = AttributeUpdate {
            node: node.clone(),
            name: mark.attribute(),
            value: is_set.then_some(mark.fault),
            transient: true,
            ..AttributeUpdate::default()
        };

        if let Err(error) = self.access.update_attribute(&update) {
            self.warn(format!(
                "the attribute {} of {node} cannot be changed: {error}",
                update.name
            ));
        }
    }
}

/// The error of a relocation that has been taken back. `outage` is why a service has not returned.
fn explanation(name: &str, cause: &str, recall: &Recall, outage: Option<Reason>) -> Reason {
    let text = format!("{name} was taken back, because {cause}");

    match (outage, recall.faulty.first()) {
        (Some(outage), _) => {
            Reason { text: format!("{text}. The services are NOT back: {}", outage.text), ..outage }
        }
        (None, Some((resource, node))) => Reason::new(text).help(format!(
            "the services are up again. 'crm incident {resource}' has the details; repair {node}, run \
             'crm resource cleanup {resource}', and repeat the command"
        )),
        (None, None) => Reason::new(text).help("the services are up again"),
    }
}
