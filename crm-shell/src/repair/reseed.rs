//! `repair reseed`: replaces the data of a MariaDB or MySQL replica. The agent does the work; this asks, and follows it.

use std::time::{Duration, Instant};

use crm_api::proto::{AttributeUpdate, CleanupRequest};
use crm_client::access::AccessError;
use crm_client::overview::{self, InstanceState, Overview};
use crm_client::replicas::{self, Hindrance, Replicated};
use crm_client::resources;
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_language::message::Message;
use resource_agents::reseed::{self, State};

use crate::command::{Action, Argument, Call, Command};
use crate::failure::{Failure, Outcome};
use crate::progress::Progress;
use crate::session::Session;
use crate::stack::wait;

const POLL: Duration = Duration::from_millis(500);
/// How long the replica's monitor may take to find the request, and later to report that the server replicates.
const REACTION: Duration = Duration::from_secs(120);

pub(super) const COMMAND: Command = Command::new(
    "reseed",
    "reseed <rsc> <node>",
    "replace the data of a MariaDB or MySQL replica with a copy of the primary's",
    (2, Some(2)),
    &[Argument::Resource, Argument::Node],
    Action::Run(run),
)
.help(
    "For a replica of ocf:crm:mysql that has diverged, cannot start, or has an empty data directory. It warns of what the \
     node may lose, and asks; -F answers. The primary must be running on another node, and keeps serving. The old files \
     are kept in .crm-reseed in the data directory, so its disk needs room for both.\n\n\
     MariaDB needs mariadb-backup on both nodes, and the primary must reach the replica's reseed_port (4444). MySQL uses \
     its clone plug-in. The command ends when the replica can be promoted. After Ctrl-C the copy continues; 'crm status' \
     shows its progress. Put the node in standby to cancel it.",
);

/// The instance that is reseeded.
struct Replica {
    primitive: String,
    clone: String,
    node: String,
}

fn run(session: &mut Session, call: &Call<'_>) -> Outcome {
    if !session.access.is_live() {
        return Err(AccessError::NeedsCluster("a reseed").into());
    }
    let (cib, view) = look(session)?;
    let replica = Replica::find(&cib, &view, &call.arguments[0].text, &call.arguments[1].text)?;
    if replica.state(session)?.is_none_or(|state| state.activity().is_none()) {
        replica.request(session, &cib, &view)?;
    }
    let kept = replica.follow_copy(session)?;
    let Replica { primitive, node, .. } = &replica;
    session.note(format!(
        "the old files are in {kept} on {node}; delete them when you no longer need them"
    ));
    replica.follow_replication(session)?;
    session.note(format!("{primitive} on {node} replicates, and can be promoted"));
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

fn look(session: &mut Session) -> Result<(Element, Overview), Failure> {
    let cib = session.access.cib()?;
    let view = overview::take(&mut *session.access, &cib)?;
    Ok((cib, view))
}

fn attribute(session: &mut Session, name: &str, node: &str) -> Result<Option<String>, Failure> {
    let found = session.access.transient(name)?.into_iter().find(|it| it.node == node);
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

    fn state(&self, session: &mut Session) -> Result<Option<State>, Failure> {
        let text = attribute(session, &State::attribute(&self.primitive), &self.node)?;
        Ok(text.as_deref().and_then(State::read))
    }

    fn set_state(&self, session: &mut Session, state: Option<State>) -> Outcome {
        Ok(session.access.update_attribute(&AttributeUpdate {
            node: self.node.clone(),
            name: State::attribute(&self.primitive),
            value: state.map(|state| state.to_string()),
            transient: true,
            ..AttributeUpdate::default()
        })?)
    }

    /// The agent repeats the checks, because the answer may take long.
    fn request(&self, session: &mut Session, cib: &Element, view: &Overview) -> Outcome {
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

        self.warn_of_loss(session, &primary)?;
        if !session
            .ask(&format!("Replace the data of {primitive} on {node} with a copy from {primary}"))
        {
            return Err("reseed: not done without a confirmation (-F or -y)".into());
        }
        self.set_state(session, Some(State::Requested(primary)))?;
        if !is_running {
            // A failed start keeps the instance off the node. The next start finds the request.
            let request = CleanupRequest {
                resource: primitive.clone(),
                node: node.clone(),
                failed_only: true,
                ..CleanupRequest::default()
            };
            resources::cleanup(&mut *session.access, cib, &request)?;
        }
        Ok(())
    }

    /// The resource, and this instance of it.
    fn assess(
        &self,
        session: &mut Session,
    ) -> Result<Option<(Replicated, replicas::Replica)>, Failure> {
        let all = wait::assess(session)?.replicated;

        Ok(all.into_iter().find(|data| data.id == self.primitive).and_then(|data| {
            let copy = data.copies.iter().find(|copy| copy.node == self.node)?.clone();
            Some((data, copy))
        }))
    }

    /// Nothing proves that no row is lost: the replica may be written to after its last monitor, or without its binary log.
    fn warn_of_loss(&self, session: &mut Session, primary: &str) -> Outcome {
        let node = &self.node;
        let mut errant = self.assess(session)?.map_or(Vec::new(), |(_, copy)| copy.conditions);
        errant.retain(|condition| condition.code == reseed::ERRANT_TRANSACTIONS);

        if errant.is_empty() {
            session.warn(format!(
                "if {node} has changes that {primary} lacks, they will remain only in its old files"
            ));
            return Ok(());
        }

        session.warn(format!(
            "{node} has transactions that {primary} lacks, and they will remain only in its old files"
        ));
        for condition in errant {
            session.note(condition.advice);
        }
        Ok(())
    }

    /// Returns the directory with the old files.
    fn follow_copy(&self, session: &mut Session) -> Result<String, Failure> {
        let Self { primitive, node, .. } = self;
        let progress =
            Progress::begin(&session.printer, format!("waiting for the monitor on {node}"));
        let (begin, mut printed) = (Instant::now(), None);
        loop {
            let state = match self.state(session)? {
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
                    self.set_state(session, None)?;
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
                    session.note(text);
                }
            }
            pause()?;
        }
    }

    /// Waits while the replica catches up.
    fn follow_replication(&self, session: &mut Session) -> Outcome {
        let node = &self.node;
        let _progress =
            Progress::begin(&session.printer, format!("{node}: catching up with the primary"));
        let mut busy = Instant::now();
        while busy.elapsed() < REACTION {
            if let Some((data, copy)) = self.assess(session)? {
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
