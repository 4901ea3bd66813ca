//! `repair reseed`: replaces the data of a MariaDB or MySQL replica with a copy from the primary.
//!
//! The agent makes the copy. This command asks for confirmation, writes a request to a transient attribute of the
//! replica's node, and follows the [`State`] that the agent writes to the same attribute.

use std::time::{Duration, Instant};

use crm_api::proto::{AttributeUpdate, CleanupRequest};
use crm_client::access::AccessError;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::overview::{self, InstanceState, Overview};
use crm_client::replicas::{self, Hindrance, Replicated};
use crm_client::resources;
use crm_core::agents::{Database, Facts, Manages};
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_language::message::Message;
use resource_agents::reseed::{self, State};

use crate::wait;

const POLL: Duration = Duration::from_millis(500);
/// How long the replica's monitor may take to find the request, and later to report that the server replicates.
const MONITOR_TIMEOUT: Duration = Duration::from_secs(120);

/// The instance that is reseeded.
struct Replica {
    primitive: String,
    clone: String,
    node: String,
}

/// Whether the administrator has agreed that a replica's data is replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Consent {
    /// It was part of a plan.
    Given,
    /// It has to be asked for.
    Needed,
}

/// Replaces the data of `resource` on `node`, and waits until that instance can be promoted.
pub fn reseed(dialog: &mut dyn Dialog, resource: &str, node: &str, consent: Consent) -> Outcome {
    if !dialog.access().is_live() {
        return Err(AccessError::NeedsCluster("a reseed").into());
    }
    let cib = dialog.access().cib()?;
    let view = overview::take(dialog.access(), &cib)?;
    let replica = Replica::find(&cib, &view, resource, node)?;

    // A reseed that is under way is only followed.
    let is_under_way = replica.state(dialog)?.is_some_and(|state| state.activity().is_some());
    if !is_under_way {
        replica.request(dialog, &cib, &view, consent)?;
    }

    let old_files = replica.follow_copy(dialog)?;
    let Replica { primitive, node, .. } = &replica;
    dialog.note(format!(
        "the old files are in {old_files} on {node}; delete them when you no longer need them"
    ));

    replica.follow_replication(dialog)?;
    dialog.note(format!("{primitive} on {node} replicates, and can be promoted"));
    Ok(())
}

/// Sleeps until the next poll. Fails if the user has interrupted the command.
fn pause() -> Outcome {
    std::thread::sleep(POLL);
    if crm_client::sys::interrupted() {
        return Err("interrupted; the reseed continues, and 'crm status' shows its progress".into());
    }
    Ok(())
}

/// The value of a node's transient attribute. An empty value counts as none.
fn attribute(dialog: &mut dyn Dialog, name: &str, node: &str) -> Result<Option<String>, Failure> {
    let entry = dialog.access().transient(name)?.into_iter().find(|entry| entry.node == node);
    Ok(entry.map(|entry| entry.value).filter(|value| !value.is_empty()))
}

impl Replica {
    /// Finds the instance on `node`, which must be available. `id` names the primitive or its clone.
    fn find(cib: &Element, view: &Overview, id: &str, node: &str) -> Result<Self, String> {
        let mut clones = view.resources.iter().filter(|row| row.promotable);
        let replica = clones
            .find_map(|clone| Self::in_clone(cib, &clone.name, id, node))
            .ok_or_else(|| format!("{id} is not a promotable clone of ocf:crm:mysql"))?;

        match view.nodes.iter().find(|row| row.name == node) {
            Some(row) if row.available => Ok(replica),
            Some(row) => Err(format!(
                "{node} must be online and able to run {id}, but its state is: {}",
                row.state
            )),
            None => Err(format!("there is no node {node}")),
        }
    }

    /// The instance on `node` of the `mysql` primitive in `clone`, if `id` names that primitive or the clone.
    fn in_clone(cib: &Element, clone: &str, id: &str, node: &str) -> Option<Self> {
        let clone_element = cib.at(&["configuration", "resources"])?.find_id(clone)?;
        let primitive = clone_element.descendants().find(|element| {
            let facts = Facts::of_element(element);
            let is_mysql =
                facts.manages == Manages::Database(Database::MySql) && facts.reports_copies;
            is_mysql && (clone == id || element.id() == Some(id))
        })?;

        Some(Self { primitive: primitive.id()?.into(), clone: clone.into(), node: node.into() })
    }

    /// The state of the clone's instance on `node`, if it has one there.
    fn instance_state(&self, view: &Overview, node: &str) -> Option<InstanceState> {
        let row = view.resources.iter().find(|row| row.name == self.clone)?;
        row.instances.iter().find(|instance| instance.node == node).map(|instance| instance.state)
    }

    /// The state of the reseed, from the node's attribute.
    fn state(&self, dialog: &mut dyn Dialog) -> Result<Option<State>, Failure> {
        let text = attribute(dialog, &State::attribute(&self.primitive), &self.node)?;
        Ok(text.as_deref().and_then(State::read))
    }

    /// Writes the node's attribute. `None` deletes it.
    fn set_state(&self, dialog: &mut dyn Dialog, state: Option<State>) -> Outcome {
        Ok(dialog.access().update_attribute(&AttributeUpdate {
            node: self.node.clone(),
            name: State::attribute(&self.primitive),
            value: state.map(|state| state.to_string()),
            transient: true,
            ..AttributeUpdate::default()
        })?)
    }

    /// Checks that a reseed is possible, asks for confirmation, and requests it. The agent repeats the checks,
    /// because the user may take long to answer.
    fn request(
        &self,
        dialog: &mut dyn Dialog,
        cib: &Element,
        view: &Overview,
        consent: Consent,
    ) -> Outcome {
        let Self { primitive, node, .. } = self;
        let property = format!("{primitive}-primary");
        let recorded_primary = Properties::in_force(cib).text(&property);
        let is_promoted =
            |node: &str| self.instance_state(view, node) == Some(InstanceState::Promoted);
        if recorded_primary.is_none() && view.nodes.iter().any(|row| is_promoted(&row.name)) {
            let text = format!(
                "{primitive} is not reseeded: the property {property} is missing, which ocf:crm:mysql sets at a promotion"
            );
            return Err(text.into());
        }

        let primary = reseed::source(node, recorded_primary, is_promoted)
            .map_err(|reason| format!("{primitive} is not reseeded: {reason}"))?;
        let is_running = self.instance_state(view, node) == Some(InstanceState::Unpromoted);

        if consent == Consent::Needed {
            self.warn_of_loss(dialog, &primary)?;
            let question =
                format!("Replace the data of {primitive} on {node} with a copy from {primary}");
            if !dialog.ask(&question) {
                return Err("reseed: not done without a confirmation (-F or -y)".into());
            }
        }

        self.set_state(dialog, Some(State::Requested(primary)))?;
        if !is_running {
            // A failed start keeps the instance off the node. The next start finds the request.
            let request = CleanupRequest {
                resource: primitive.clone(),
                node: node.clone(),
                failed_only: true,
                ..CleanupRequest::default()
            };
            resources::cleanup(dialog.access(), cib, &request)?;
        }
        Ok(())
    }

    /// The replication state of the resource, and of this instance.
    fn assess(
        &self,
        dialog: &mut dyn Dialog,
    ) -> Result<Option<(Replicated, replicas::Replica)>, Failure> {
        let replicated = wait::assess(dialog)?.replicated;
        let Some(data) = replicated.into_iter().find(|data| data.id == self.primitive) else {
            return Ok(None);
        };

        let copy = data.copies.iter().find(|copy| copy.node == self.node).cloned();
        Ok(copy.map(|copy| (data, copy)))
    }

    /// Warns that changes which only the replica has will be lost. There is a warning even without known errant
    /// transactions: the replica may be written to after its last monitor, or without its binary log.
    fn warn_of_loss(&self, dialog: &mut dyn Dialog, primary: &str) -> Outcome {
        let node = &self.node;
        let mut errant = self.assess(dialog)?.map_or(Vec::new(), |(_, copy)| copy.conditions);
        errant.retain(|condition| condition.code == reseed::ERRANT_TRANSACTIONS);

        if errant.is_empty() {
            dialog.warn(format!(
                "if {node} has changes that {primary} lacks, they will remain only in its old files"
            ));
            return Ok(());
        }

        dialog.warn(format!(
            "{node} has transactions that {primary} lacks, and they will remain only in its old files"
        ));
        for condition in errant {
            dialog.note(condition.advice.to_string());
        }
        Ok(())
    }

    /// Shows the progress until the agent has copied the data. Returns the directory with the old files.
    fn follow_copy(&self, dialog: &mut dyn Dialog) -> Result<String, Failure> {
        let Self { primitive, node, .. } = self;
        let progress = dialog.progress(format!("waiting for the monitor on {node}"));
        let started = Instant::now();
        let mut last_printed = None;

        loop {
            let state = match self.state(dialog)? {
                Some(State::Done(old_files)) => return Ok(old_files),
                Some(State::Failed(reason)) => {
                    let text = format!("the reseed of {primitive} on {node} has failed: {reason}");
                    let help = "/var/log/crm/mysql.log on both nodes has the details";
                    return Err(Message::error(text).help(help).into());
                }
                Some(State::Requested(_)) if started.elapsed() >= MONITOR_TIMEOUT => {
                    self.set_state(dialog, None)?;
                    let text =
                        format!("{node} has not begun the reseed, so the request is withdrawn");
                    let help = format!(
                        "it needs this release, and must run and monitor {primitive}; see 'crm why {primitive}'"
                    );
                    return Err(Message::error(text).help(help).into());
                }
                Some(state) => state,
                None => {
                    let text =
                        format!("{node} has left the cluster; repeat the command when it is back");
                    return Err(text.into());
                }
            };

            if let Some(activity) = state.activity() {
                let text = match state.progress() {
                    Some(percent) => format!("{node}: {activity} ({percent}%)"),
                    None => format!("{node}: {activity}"),
                };
                progress.say(&text);

                // Without a progress line, print a note for each activity and for each 10%.
                let step = (activity, state.progress().map(|percent| percent / 10));
                if !progress.is_shown() && last_printed != Some(step) {
                    last_printed = Some(step);
                    dialog.note(text);
                }
            }
            pause()?;
        }
    }

    /// Waits until the replica can be promoted. The wait does not time out while it is catching up.
    fn follow_replication(&self, dialog: &mut dyn Dialog) -> Outcome {
        let node = &self.node;
        let _progress = dialog.progress(format!("{node}: catching up with the primary"));

        let mut last_progress = Instant::now();
        while last_progress.elapsed() < MONITOR_TIMEOUT {
            if let Some((data, copy)) = self.assess(dialog)? {
                match data.obstacle(&copy, false) {
                    None
                    | Some(
                        Hindrance::Filtered(_)
                        | Hindrance::Delayed(_)
                        | Hindrance::Misconfigured(_),
                    ) => return Ok(()),
                    Some(Hindrance::CatchingUp(_)) => last_progress = Instant::now(),
                    Some(_) => {}
                }
            }
            pause()?;
        }
        Err(format!("{node} has the copy, but cannot be promoted; 'crm status' has the reason")
            .into())
    }
}
