//! `repair reseed`: replaces the data of a MariaDB or MySQL replica. The agent does the work; this asks, and follows it.

use std::time::{Duration, Instant};

use crm_api::proto::{AttributeUpdate, CleanupRequest};
use crm_client::access::AccessError;
use crm_client::dialog::Dialog;
use crm_client::failure::{Failure, Outcome};
use crm_client::overview::{self, InstanceState, Overview};
use crm_client::replicas::{self, Hindrance, Replicated};
use crm_client::resources;
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_language::message::Message;
use resource_agents::reseed::{self, State};

use crate::wait;

const POLL: Duration = Duration::from_millis(500);
/// How long the replica's monitor may take to find the request, and later to report that the server replicates.
const REACTION: Duration = Duration::from_secs(120);

/// The instance that is reseeded.
struct Replica {
    primitive: String,
    clone: String,
    node: String,
}

/// Replaces the data of `resource` on `node` after a question, and waits until that instance can be promoted.
pub fn reseed(dialog: &mut dyn Dialog, resource: &str, node: &str) -> Outcome {
    if !dialog.access().is_live() {
        return Err(AccessError::NeedsCluster("a reseed").into());
    }
    let (cib, view) = look(dialog)?;
    let replica = Replica::find(&cib, &view, resource, node)?;
    if replica.state(dialog)?.is_none_or(|state| state.activity().is_none()) {
        replica.request(dialog, &cib, &view)?;
    }
    let kept = replica.follow_copy(dialog)?;
    let Replica { primitive, node, .. } = &replica;
    dialog.note(format!(
        "the old files are in {kept} on {node}; delete them when you no longer need them"
    ));
    replica.follow_replication(dialog)?;
    dialog.note(format!("{primitive} on {node} replicates, and can be promoted"));
    Ok(())
}

fn pause() -> Outcome {
    std::thread::sleep(POLL);
    match crm_client::sys::interrupted() {
        true => {
            Err("interrupted; the reseed continues, and 'crm status' shows its progress".into())
        }
        false => Ok(()),
    }
}

fn look(dialog: &mut dyn Dialog) -> Result<(Element, Overview), Failure> {
    let cib = dialog.access().cib()?;
    let view = overview::take(dialog.access(), &cib)?;
    Ok((cib, view))
}

fn attribute(dialog: &mut dyn Dialog, name: &str, node: &str) -> Result<Option<String>, Failure> {
    let found = dialog.access().transient(name)?.into_iter().find(|it| it.node == node);
    Ok(found.map(|it| it.value).filter(|value| !value.is_empty()))
}

impl Replica {
    /// `id` is the primitive or its clone.
    fn find(cib: &Element, view: &Overview, id: &str, node: &str) -> Result<Self, String> {
        let configured = cib.at(&["configuration", "resources"]);
        let found = view.resources.iter().filter(|row| row.promotable).find_map(|row| {
            let is_wanted = |it: &&Element| {
                it.attr("type") == Some("mysql") && (row.name == id || it.id() == Some(id))
            };
            let primitive = configured?.find_id(&row.name)?.descendants().find(is_wanted)?.id()?;
            Some(Self { primitive: primitive.into(), clone: row.name.clone(), node: node.into() })
        });
        let found =
            found.ok_or_else(|| format!("{id} is not a promotable clone of ocf:crm:mysql"))?;
        match view.nodes.iter().find(|row| row.name == node) {
            Some(row) if row.available => Ok(found),
            Some(row) => Err(format!(
                "{node} must be online and able to run {id}, but its state is: {}",
                row.state
            )),
            None => Err(format!("there is no node {node}")),
        }
    }

    fn instance(&self, view: &Overview, node: &str) -> Option<InstanceState> {
        let row = view.resources.iter().find(|row| row.name == self.clone)?;
        row.instances.iter().find(|it| it.node == node).map(|it| it.state)
    }

    fn state(&self, dialog: &mut dyn Dialog) -> Result<Option<State>, Failure> {
        let text = attribute(dialog, &State::attribute(&self.primitive), &self.node)?;
        Ok(text.as_deref().and_then(State::read))
    }

    fn set_state(&self, dialog: &mut dyn Dialog, state: Option<State>) -> Outcome {
        Ok(dialog.access().update_attribute(&AttributeUpdate {
            node: self.node.clone(),
            name: State::attribute(&self.primitive),
            value: state.map(|state| state.to_string()),
            transient: true,
            ..AttributeUpdate::default()
        })?)
    }

    /// The agent repeats the checks, because the answer may take long.
    fn request(&self, dialog: &mut dyn Dialog, cib: &Element, view: &Overview) -> Outcome {
        let Self { primitive, node, .. } = self;
        let name = format!("{primitive}-primary");
        let record = Properties::in_force(cib).text(&name);
        let is_promoted = |node: &str| self.instance(view, node) == Some(InstanceState::Promoted);
        if record.is_none() && view.nodes.iter().any(|row| is_promoted(&row.name)) {
            return Err(format!("{primitive} is not reseeded: the property {name} is missing, which ocf:crm:mysql sets at a promotion").into());
        }
        let primary = reseed::source(node, record, is_promoted)
            .map_err(|reason| format!("{primitive} is not reseeded: {reason}"))?;
        let is_running = self.instance(view, node) == Some(InstanceState::Unpromoted);

        self.warn_of_loss(dialog, &primary)?;
        if !dialog
            .ask(&format!("Replace the data of {primitive} on {node} with a copy from {primary}"))
        {
            return Err("reseed: not done without a confirmation (-F or -y)".into());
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

    /// The resource, and this instance of it.
    fn assess(
        &self,
        dialog: &mut dyn Dialog,
    ) -> Result<Option<(Replicated, replicas::Replica)>, Failure> {
        let all = wait::assess(dialog)?.replicated;

        Ok(all.into_iter().find(|data| data.id == self.primitive).and_then(|data| {
            let copy = data.copies.iter().find(|copy| copy.node == self.node)?.clone();
            Some((data, copy))
        }))
    }

    /// Nothing proves that no row is lost: the replica may be written to after its last monitor, or without its binary log.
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
            dialog.note(condition.advice);
        }
        Ok(())
    }

    /// Returns the directory with the old files.
    fn follow_copy(&self, dialog: &mut dyn Dialog) -> Result<String, Failure> {
        let Self { primitive, node, .. } = self;
        let progress = dialog.progress(format!("waiting for the monitor on {node}"));
        let (begin, mut printed) = (Instant::now(), None);
        loop {
            let state = match self.state(dialog)? {
                Some(State::Done(kept)) => return Ok(kept),
                Some(State::Failed(reason)) => {
                    let error = Message::error(format!(
                        "the reseed of {primitive} on {node} has failed: {reason}"
                    ));
                    return Err(error
                        .help("/var/log/crm/mysql.log on both nodes has the details")
                        .into());
                }
                Some(State::Requested(_)) if begin.elapsed() >= REACTION => {
                    self.set_state(dialog, None)?;
                    let error = Message::error(format!(
                        "{node} has not begun the reseed, so the request is withdrawn"
                    ));
                    return Err(error.help(format!("it needs this release, and must run and monitor {primitive}; see 'crm why {primitive}'")).into());
                }
                state => state.ok_or_else(|| {
                    format!("{node} has left the cluster; repeat the command when it is back")
                })?,
            };
            if let Some(activity) = state.activity() {
                let percent = state.progress().map(|it| format!(" ({it}%)")).unwrap_or_default();
                let (text, step) = (
                    format!("{node}: {activity}{percent}"),
                    (activity, state.progress().map(|it| it / 10)),
                );
                progress.say(&text);
                if !progress.is_shown() && printed.replace(step) != Some(step) {
                    dialog.note(text);
                }
            }
            pause()?;
        }
    }

    /// Waits while the replica catches up.
    fn follow_replication(&self, dialog: &mut dyn Dialog) -> Outcome {
        let node = &self.node;
        let _progress = dialog.progress(format!("{node}: catching up with the primary"));
        let mut busy = Instant::now();
        while busy.elapsed() < REACTION {
            if let Some((data, copy)) = self.assess(dialog)? {
                match data.obstacle(&copy, false) {
                    None | Some(Hindrance::Filtered(_)) => return Ok(()),
                    Some(Hindrance::CatchingUp(_)) => busy = Instant::now(),
                    Some(_) => {}
                }
            }
            pause()?;
        }
        Err(format!("{node} has the copy, but cannot be promoted; 'crm status' has the reason")
            .into())
    }
}
