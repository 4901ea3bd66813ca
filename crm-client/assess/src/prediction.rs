//! The answer to one question: what the cluster will do about a CIB, or would do after some events.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status::simulated::{Missing, StatusEditor};
use crm_core::model::status::{self, Standing, StatusMut, remote_state};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, Role};
use crm_core::scheduler::{self, Input, Recorded, Schedule};
use crm_core::transition::simulate;

use crate::baseline::Baseline;
use crate::fault::Fault;
use crate::recovery::{Recovery, Transition, Until};
use crate::report::{Cause, Finding, Scenario};
use crate::rules::{Rules, Settings, members};
use crate::services::{Change, hosts, key};
use crate::survey::findings;
use crate::words::list;
use crate::{Error, Name};

/// Events that have not happened. Without any, the question is what the cluster does about its present state.
#[derive(Clone, Debug, Default)]
pub struct Question {
    /// Nodes that join.
    pub nodes_up: Vec<String>,
    /// Nodes that an administrator confirms to be off.
    pub confirmed_off: Vec<String>,
    /// What fails after that. A resource is named by its id, or by that of an instance.
    pub faults: Vec<Fault>,
}

/// Where an instance of a primitive is active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The id of the instance, such as `db:0`.
    pub instance: String,
    /// The id in the configuration.
    pub primitive: String,
    /// Empty if it is stopped.
    pub nodes: Vec<String>,
    /// It has the promoted role.
    pub is_promoted: bool,
    /// It is an instance of an anonymous clone, whose number means nothing.
    pub is_anonymous: bool,
}

/// What the cluster does until it is stable.
pub struct Prediction {
    /// The transitions that come before the faults, whatever these are.
    pub due: Vec<Transition>,
    /// The reaction. The last transition may have nothing but blocked actions.
    pub transitions: Vec<Transition>,
    /// The services that do not survive the faults, with the causes.
    pub casualties: Vec<Finding>,
    /// What the cluster waits for, and what the prediction assumes, in sentences.
    pub notes: Vec<String>,
    /// Whether the cluster has quorum in the end.
    pub has_quorum: bool,
    /// False if the transitions do not come to an end. A note says so.
    pub is_stable: bool,
    /// The CIB in the end.
    pub cib: Element,
    /// The placement before the events, where the CIB had none.
    pub assumed_placement: Option<Vec<Place>>,
    /// What is dead although the CIB may record it as active: an instance by its key, or all, on a node.
    dead: BTreeSet<(Option<Name>, Name)>,
    now: Moment,
}

/// Where every primitive is active.
pub fn placement(cluster: &Cluster) -> Vec<Place> {
    placement_without(cluster, &BTreeSet::new())
}

fn placement_without(cluster: &Cluster, dead: &BTreeSet<(Option<Name>, Name)>) -> Vec<Place> {
    let primitives = cluster.resources.iter().filter(|r| r.is_primitive() && !r.orphan);
    let places = primitives.map(|resource| {
        let is_alive = |node: &&Name| {
            [None, Some(key(resource).clone())]
                .into_iter()
                .all(|key| !dead.contains(&(key, Name::clone(node))))
        };
        let nodes = resource.active_on.iter().map(|&node| &cluster[node].name).filter(is_alive);
        Place {
            instance: resource.id.to_string(),
            primitive: resource.xml_id.to_string(),
            nodes: nodes.map(ToString::to_string).collect(),
            is_promoted: resource.role == Role::Promoted,
            is_anonymous: !resource.unique && resource.id != resource.xml_id,
        }
    });
    places.collect()
}

impl Prediction {
    fn new(
        transitions: Vec<Transition>,
        cib: Element,
        has_quorum: bool,
        now: Moment,
    ) -> Prediction {
        let (due, casualties, notes, dead) = Default::default();
        Prediction {
            due,
            transitions,
            casualties,
            notes,
            is_stable: true,
            has_quorum,
            cib,
            assumed_placement: None,
            dead,
            now,
        }
    }

    /// Where every primitive is active in the end.
    pub fn placement(&self) -> Vec<Place> {
        placement_without(&scheduler::status(&Input::new(&self.cib, self.now)), &self.dead)
    }
}

/// Predicts with the rules of the scheduler, the ring and the controller. `cib` is the whole document, in a current
/// schema, and `recorded` has its histories or those of a similar one.
///
/// # Errors
/// The CIB is inconsistent, or the question names a node that it does not have.
pub fn predict(
    cib: &Element,
    recorded: &Recorded,
    settings: &Settings,
    question: &Question,
) -> Result<Prediction, Error> {
    let (mut cib, mut settings) = (cib.clone(), settings.clone());
    let changes_members = change_members(&mut cib, question)?;
    settings.is_outdated &= !changes_members;
    let read = |cib: &Element| {
        scheduler::status(&Input { recorded: Some(recorded), ..Input::new(cib, settings.now) })
    };
    let mut cluster = read(&cib);
    // A node that is being added or removed is in only one of the two lists.
    let online = members(&cluster, true);
    settings.conf.take_if(|conf| {
        online
            .iter()
            .any(|name| conf.nodes.iter().all(|node| !node.name.eq_ignore_ascii_case(name)))
    });
    let rules = Rules::new(&cib, &cluster, &settings)?;
    let mut all = rules.partition(&cluster);
    if changes_members && !all.has_quorum && rules.voting.is_quorate(&all.members, all.has_witness)
    {
        StatusMut::new(&mut cib).set_quorum(true);
        (cluster, all.has_quorum) = (read(&cib), true);
    }
    if !question.faults.is_empty() {
        return after_faults(&cib, &settings, &question.faults);
    }
    let recovery = rules.recover(&mut cib, recorded, &mut all, 0, Until::Explained)?;
    let mut notes = notes(&recovery);
    notes.extend(recovery.timeline.unfenced.as_ref().map(sentence));
    if all.is_frozen {
        let absent =
            if rules.unconfirmed.is_empty() { members(&cluster, false) } else { rules.unconfirmed };
        let absent = list(absent);
        notes.push(format!("Nothing is started before {absent} is back, or is confirmed to be off ('crm node clearstate')."));
    }
    Ok(Prediction {
        notes,
        is_stable: !recovery.is_unsettled,
        ..Prediction::new(recovery.transitions, cib, all.has_quorum, settings.now)
    })
}

/// The placement in a stored input of the scheduler, and the one transition that was made of it.
///
/// # Errors
/// The input is inconsistent.
pub fn replay(
    input: &Element,
    recorded: &Recorded,
    now: Moment,
) -> Result<(Vec<Place>, Prediction), Error> {
    let given = Input {
        recorded: Some(recorded),
        record: true,
        show_scores: false,
        ..Input::new(input, now)
    };
    let cluster = scheduler::status(&given);
    let (before, has_quorum) = (placement(&cluster), cluster.options.have_quorum);
    let Schedule { plan, graph, .. } = scheduler::decide(cluster, &given);
    let mut cib = input.clone();
    simulate(
        &graph,
        &mut cib,
        &|name| plan.named(name).is_some(),
        &[],
        Missing::default(),
        now.epoch,
    )?;
    let transition = Transition { plan, graph, stalled: BTreeSet::new(), is_likely: false };
    Ok((before, Prediction::new(vec![transition], cib, has_quorum, now)))
}

/// Returns whether the question changes any node.
fn change_members(cib: &mut Element, question: &Question) -> Result<bool, Error> {
    for node in &question.nodes_up {
        if remote_state::find(cib, node).is_some_and(|state| state.is_awaited()) {
            StatusMut::new(cib).remote(node).set_awaited(false);
            continue;
        }
        // A node that was lost has been rebooted, and runs nothing.
        let is_lost =
            status::node_named(cib, node).is_some_and(|it| it.standing() == Some(Standing::Lost));
        if is_lost {
            StatusEditor::new(cib).node_down(node, Missing::default())?;
        }
        StatusEditor::new(cib).node_up(node, Missing::default(), false)?;
    }
    for node in &question.confirmed_off {
        StatusEditor::new(cib).node_fenced(node, Missing::default())?;
    }
    Ok(!question.nodes_up.is_empty() || !question.confirmed_off.is_empty())
}

fn sentence(cause: &Cause) -> String {
    format!("{} ({}).", cause.reasons.join("; "), cause.help())
}

fn notes(recovery: &Recovery) -> Vec<String> {
    let unsettled =
        "The cluster does not become stable with this configuration; more actions follow.";
    recovery
        .assumed
        .iter()
        .cloned()
        .chain(recovery.is_unsettled.then(|| unsettled.into()))
        .collect()
}

fn after_faults(cib: &Element, settings: &Settings, asked: &[Fault]) -> Result<Prediction, Error> {
    let (baseline, due) = Baseline::settle(cib, settings, Until::Explained)?;
    let (mut faults, mut all_notes) = (Vec::new(), Vec::new());
    for fault in asked {
        match baseline.resolve(fault) {
            Some(fault) => faults.push(fault),
            None => all_notes.push(format!("'{fault}' has no effect: it is not active.")),
        }
    }
    let damage = baseline.damage(&faults);
    let mut sides = baseline.react(&damage, Until::Explained)?;
    let scenario =
        baseline.judge(&faults, &damage, &mut sides, &|impact| !impact.verdict.survives());
    // Unlike an assessment, the answer to a question also counts what the loss of quorum stops.
    let mut casualties = findings(&[Scenario { faults: Vec::new(), ..scenario }]);
    for finding in &mut casualties {
        finding.faults = vec![faults.clone()];
    }

    let side = sides.into_iter().next();
    let events = side.iter().flat_map(|side| &side.recovery.timeline.events);
    let started: BTreeSet<_> =
        events.filter(|it| it.change == Change::Start).map(|it| (&it.resource, &it.node)).collect();
    let failed = damage.events.iter().filter(|it| !started.contains(&(&it.resource, &it.node)));
    let is_gone =
        |node: &&Name| side.as_ref().is_none_or(|side| !side.partition.members.contains(*node));
    let gone = baseline.members.iter().filter(is_gone).map(|node| (None, node.clone()));
    let dead = failed.map(|it| (it.resource.clone(), it.node.clone())).chain(gone).collect();
    all_notes.extend(side.iter().flat_map(|side| notes(&side.recovery)));
    if baseline.was_stopped || settings.conf.is_none() {
        all_notes.extend(baseline.assumptions.iter().cloned());
    }
    let has_quorum = side.as_ref().is_some_and(|side| side.partition.has_quorum);
    let is_stable = side.as_ref().is_none_or(|side| !side.recovery.is_unsettled);
    let (transitions, cib) = side.map_or_else(
        || (Vec::new(), baseline.cib.clone()),
        |side| (side.recovery.transitions, side.cib),
    );
    Ok(Prediction {
        due: if baseline.was_stopped { Vec::new() } else { due },
        transitions,
        casualties,
        notes: all_notes,
        is_stable,
        has_quorum,
        cib,
        assumed_placement: baseline.was_stopped.then(|| placement(&baseline.cluster)),
        dead,
        now: settings.now,
    })
}

impl Baseline {
    /// A fault in the terms of a scenario; none if its subject is not active.
    fn resolve(&self, fault: &Fault) -> Option<Fault> {
        let cluster = &self.cluster;
        match fault {
            Fault::Node { node } => {
                let ix = cluster.node_named(node).filter(|&ix| cluster[ix].online)?;
                let Some(container) = cluster.guest_container(ix).map(|rsc| &cluster[rsc]) else {
                    return Some(fault.clone());
                };
                let node = hosts(cluster, container).next()?.to_string();
                Some(Fault::Resource { resource: key(container).to_string(), node })
            }
            Fault::Resource { resource, node } => {
                let ((resource, node), _) = self.instances.iter().find(|((_, host), rsc)| {
                    host == node
                        && [&cluster[**rsc].id, &cluster[**rsc].xml_id]
                            .iter()
                            .any(|id| id[..] == *resource)
                })?;
                Some(Fault::Resource { resource: resource.clone(), node: node.clone() })
            }
            _ => Some(fault.clone()),
        }
    }
}
