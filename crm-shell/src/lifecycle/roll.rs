//! `cluster roll`: runs a command on one drained node after the other.

mod job;

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::proto::StateReply;
use crm_client::describe::node_list;
use crm_client::dialog::wait_for;
use crm_client::failure::advise;
use crm_client::failure::{Failure, Outcome};
use crm_client::predict::{Basis, Cost, Outage, as_it_is};
use crm_client::replicas::Hindrance;
use crm_client::{Action, Client, Planned};
use crm_core::cib::{Element, remote};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::properties::written;
use crm_language::message::Message;

use self::job::{Job, quote};
use super::{absent, commit, quorate_state, record, run_on, wait_until_idle};
use crate::command::Call;
use crate::conf_file;
use crate::request::{terms, with_client};
use crate::session::Session;
use crate::setup::init;
use crate::usage::{self, Given};

const RECORD: &str = crm_client::problems::unfinished::ROLL;
/// How long each step may take unless `--timeout` is given.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The pairs of a node and a service that a readiness check predicted to stay down without that node, before the roll began.
type Doubted = BTreeSet<(String, String)>;

/// What the command line asks for.
struct Roll {
    /// For a shell; empty if the nodes are only rebooted.
    command: String,
    reboot: bool,
    timeout: Duration,
}

/// How far a roll has come.
#[derive(Clone, Default)]
struct Position {
    /// Identifies the command, which may contain secrets.
    digest: String,
    /// Identifies the current attempt on the nodes, so that a command that has run is not run again.
    job: String,
    done: Vec<String>,
    /// The node that is being worked on.
    node: String,
    /// The roll has put that node in standby, and brings it back.
    drained: bool,
}

impl Position {
    fn read(cib: &Element) -> Option<Position> {
        let values = record::read(cib, RECORD)?;
        let value = |name: &str| values.get(name).cloned().unwrap_or_default();
        Some(Position {
            digest: value("digest"),
            job: value("job").chars().filter(char::is_ascii_hexdigit).collect(),
            done: value("done").split_whitespace().map(str::to_owned).collect(),
            node: value("node"),
            drained: value("drained") == "true",
        })
    }

    fn write(&self, cib: &mut Element) {
        let (done, drained) = (self.done.join(" "), if self.drained { "true" } else { "" });
        let values = [
            ("digest", &*self.digest),
            ("job", &self.job),
            ("done", &done),
            ("node", &self.node),
            ("drained", drained),
        ];
        written::replace_set(cib, RECORD, &values);
    }

    /// Brings the current node back, in the same commit that records it.
    fn release(&mut self, session: &mut Session) -> Outcome {
        let (node, drained) = (std::mem::take(&mut self.node), std::mem::take(&mut self.drained));
        commit(session, |cib| {
            if drained {
                set_standby(cib, &node, "off");
            }
            self.write(cib);
        })
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn set_standby(cib: &mut Element, node: &str, value: &str) {
    let change = AttributeChange {
        node,
        name: "standby",
        value: Some(value),
        delta: None,
        transient: false,
        set: "",
    };
    set_attribute(cib, &change);
}

fn parse(call: &Call<'_>) -> Result<Roll, Failure> {
    let given = Given::read(call)?;
    let command = match given.words()[..] {
        [] => String::new(),
        ["--", line] => line.to_string(),
        ["--", ref words @ ..] => Vec::from_iter(words.iter().map(|word| quote(word))).join(" "),
        _ => return Err(call.usage()),
    };

    let seconds = given.last("--timeout", usage::seconds)?;
    if seconds == Some(0) || given.has("--abort") {
        return Err(call.usage());
    }
    let timeout = seconds.map_or(TIMEOUT, |seconds| Duration::from_secs(seconds.into()));

    let roll = Roll { command, reboot: given.has("--reboot"), timeout };
    if roll.command.trim().is_empty() && !roll.reboot { Err(call.usage()) } else { Ok(roll) }
}

/// `cluster roll [--reboot] [--timeout=<seconds>] -- <command>`, `cluster roll --abort`
pub fn roll(session: &mut Session, call: &Call<'_>) -> Outcome {
    if call.texts() == ["--abort"] {
        return abort(session);
    }
    let roll = parse(call)?;
    let state = quorate_state(session)?;
    let digest = format!("{} {}", roll.reboot, roll.command);
    let digest = hex(&crm_messaging::join::name_of(digest.as_bytes()));
    let mut position = match Position::read(&session.access.cib()?) {
        Some(open) if open.digest != digest => {
            return Err(Message::error("a roll with another command is unfinished")
                .help(
                    "repeat that command to continue it, or end it with 'crm cluster roll --abort'",
                )
                .into());
        }
        Some(open) => {
            session.note("continuing the unfinished roll");
            open
        }
        None => Position { digest, job: hex(&init::random::<8>()?), ..Position::default() },
    };
    // The commit history needs no second copy of the command.
    session.line = "cluster roll".into();
    let mut nodes: Vec<String> = state.members.iter().map(|member| member.name.clone()).collect();
    // This node comes last, since its reboot ends this process.
    nodes.sort_by_key(|node| (*node != position.node, *node == state.local_node));
    note_remote_nodes(session)?;
    let outcome = roll.all_nodes(session, &mut position, &nodes, &state.local_node);
    outcome.map_err(|failure| match (position.node.as_str(), position.done.is_empty()) {
        ("", true) => {
            // The failure that led here says more than one of this cleanup.
            let _ = commit(session, |cib| written::replace_set(cib, RECORD, &[]));
            advise(failure, "the command has not run on any node")
        }
        (node, _) => {
            let standby =
                if node.is_empty() { String::new() } else { format!("{node} stays in standby. ") };
            advise(
                failure,
                format!(
                    "{standby}Repeat the command to continue, or run 'crm cluster roll --abort'"
                ),
            )
        }
    })
}

/// Remote nodes take no commands from a member, so a roll covers only the members.
fn note_remote_nodes(session: &mut Session) -> Outcome {
    let cib = session.access.cib()?;
    let mut nodes = cib.child("configuration").map(remote::nodes).unwrap_or_default();
    nodes.retain(|node| node.kind != remote::Kind::Bundle);
    if !nodes.is_empty() {
        let names = node_list(nodes.iter().map(|node| node.name.as_str()), ", ");
        session.note(format!(
            "the command does not run on the remote and guest nodes ({names}); their connections and guests move \
             off each member in turn"
        ));
    }
    Ok(())
}

fn abort(session: &mut Session) -> Outcome {
    quorate_state(session)?;
    let Some(mut position) = Position::read(&session.access.cib()?) else {
        session.note("there is no unfinished roll");
        return Ok(());
    };
    let released = position.drained.then(|| format!("; {} is no longer in standby", position.node));
    position.release(session)?;
    commit(session, |cib| written::replace_set(cib, RECORD, &[]))?;
    let done = if position.done.is_empty() { "no node".into() } else { position.done.join(", ") };
    session.note(format!(
        "the roll is aborted after completing {done}{}",
        released.unwrap_or_default()
    ));
    Ok(())
}

impl Roll {
    fn all_nodes(
        &self,
        session: &mut Session,
        position: &mut Position,
        nodes: &[String],
        local: &str,
    ) -> Outcome {
        let mut doubted = Doubted::new();
        if position.done.is_empty() && position.node.is_empty() && !session.options.force {
            self.require_health(session)?;
            doubted = require_capacity(session, nodes)?;
        }

        for node in nodes {
            if position.done.contains(node) {
                continue;
            }
            let step = format!("[{}/{}] {node}", position.done.len() + 1, nodes.len());
            let is_resumed = position.node == *node;
            if !is_resumed {
                self.require_health(session)?;
                // A node may refuse remote commands; find that out before its services move.
                run_on(session, node, "true")?;
                self.drain(session, position, node, &step, &doubted)?;
            }
            let job = Job { node, id: position.job.clone(), timeout: self.timeout };
            if !(self.command.is_empty() || self.reboot && job.has_rebooted(session)) {
                wait_until_idle(session, &format!("{node} to be drained"), nodes, self.timeout)?;
                require_empty(session, node)?;
                let outcome = if is_resumed && job.was_reported(session) {
                    Ok(())
                } else {
                    session.note(format!("{step}: running the command"));
                    job.run(session, &self.command)?
                };
                if let Err(why) = outcome {
                    position.job = hex(&init::random::<8>()?);
                    commit(session, |cib| position.write(cib))?;
                    return Err(format!("the command {why} on {node}").into());
                }
            }
            if self.reboot && !job.has_rebooted(session) {
                if node == local {
                    return self.reboot_here(session, &job, nodes);
                }
                session.note(format!("{step}: rebooting"));
                job.reboot(session)?;
            }
            wait_until_idle(session, &format!("{node} to rejoin"), nodes, self.timeout)?;
            position.done.push(node.clone());
            position.release(session)?;
            session.note(format!("{step}: done"));
        }
        self.require_health(session)?;
        commit(session, |cib| written::replace_set(cib, RECORD, &[]))?;
        session.note(format!("the roll is complete on {}", position.done.join(", ")));
        Ok(())
    }

    /// Leaves the rest of the roll to another node, which reboots this one and brings it back.
    fn reboot_here(&self, session: &mut Session, job: &Job<'_>, nodes: &[String]) -> Outcome {
        let node = job.node;
        let Some(other) = nodes.iter().find(|other| *other != node) else {
            session.warn(format!(
                "{node} reboots now; repeat the command afterwards to end its standby"
            ));
            return job.reboot(session);
        };
        let force = if session.options.force { "-F " } else { "" };
        let (seconds, command) = (self.timeout.as_secs(), quote(&self.command));
        let command =
            if self.command.is_empty() { String::new() } else { format!(" -- {command}") };
        let log = job::detach(
            session,
            other,
            &format!("crm {force}cluster roll --reboot --timeout={seconds}{command}"),
        )?;
        session.note(format!(
            "{node} is this node and reboots now. {other} completes the roll and logs to {log}"
        ));
        Ok(())
    }

    /// All nodes are members, and every resource that should run does.
    fn require_health(&self, session: &mut Session) -> Outcome {
        wait_until_idle(session, "the cluster to become idle", &[], self.timeout)?;
        let state = quorate_state(session)?;
        if let Some(node) = absent(&state).first() {
            return Err(format!("{node} is offline").into());
        }
        let resources = crate::status::look_at(session)?.resources;
        let failed: Vec<&str> =
            resources.iter().filter(|row| row.trouble).map(|row| &*row.name).collect();
        if failed.is_empty() {
            return Ok(());
        }
        refuse_unless_forced(
            session,
            format!("'crm status' shows a problem with {}", failed.join(", ")),
        )
    }

    fn drain(
        &self,
        session: &mut Session,
        position: &mut Position,
        node: &str,
        step: &str,
        doubted: &Doubted,
    ) -> Outcome {
        let state = session.access.state(None)?;
        let without = StateReply { local_node: node.to_owned(), ..state };
        if self.reboot
            && without.quorate
            && conf_file::read_nodes()?.lacks_quorum_without(
                &without.local_node,
                &without.online_peers(),
                without.device_works(),
            )
        {
            refuse_unless_forced(
                session,
                format!("the other nodes have no quorum while {node} reboots"),
            )?;
        }
        let cost = self.guard(session, node, !position.done.is_empty(), doubted)?;

        session.note(format!("{step}: draining"));
        let relocation =
            with_client(session, |client| client.begin_relocation(&standby(node), &cost))?;
        let cluster = as_it_is(&session.access.cib()?)?;
        let drained = !cluster.node_named(node).is_some_and(|node| cluster[node].standby);
        let next = Position { node: node.to_owned(), drained, ..position.clone() };
        commit(session, |cib| {
            if drained {
                set_standby(cib, node, "on");
            }
            next.write(cib);
        })?;
        *position = next;

        let arrived = match &relocation {
            Some(relocation) => {
                let mut terms = terms(session);
                with_client(session, |client| {
                    client.end_relocation(relocation, self.timeout, &mut terms)
                })
                .map_err(Failure::from)
            }
            None => wait_until_idle(session, &format!("{node} to be drained"), &[], self.timeout),
        };
        let taken_over = arrived.and_then(|()| require_empty(session, node));
        if taken_over.is_err() {
            position.release(session)?;
        }
        taken_over
    }

    /// A roll refuses what other commands only warn of. A failed readiness check stops it only if the command may be its cause.
    fn guard(
        &self,
        session: &mut Session,
        node: &str,
        follows_another: bool,
        doubted: &Doubted,
    ) -> Result<Cost, Failure> {
        let action = standby(node);
        let planned = Planned::Action(&action);
        let is_forced = session.options.force;

        // The command may have broken something on the node that is to take over.
        if follows_another {
            Client::new(session.access.as_mut()).repeat_checks();
        }

        let what = format!("a replica that can take over from {node}");
        let objections = wait_for(session, &what, self.timeout, |session| {
            let objections =
                with_client(session, |client| client.objections(planned, self.timeout))?;

            // A replica that was just patched can be promoted only after it has synchronized.
            let may_catch_up = follows_another
                && !is_forced
                && objections.copy.is_none()
                && lacks_promotion(&objections.cost);
            Ok((!may_catch_up).then_some(objections))
        })?;

        if !is_forced {
            if let Some(Hindrance::Unusable(state)) = &objections.copy {
                refuse_unless_forced(session, format!("{node} has the only good copy: {state}"))?;
            }
            refuse_load(session, node, &objections.cost)?;
            if follows_another {
                refuse_new_outage(session, node, &objections.cost, doubted)?;
            }
        }
        with_client(session, |client| client.overrule(planned, &objections))?;
        Ok(objections.cost)
    }
}

fn standby(node: &str) -> Action {
    Action::Standby { nodes: vec![node.into()], until_reboot: false }
}

fn certain_outages(cost: &Cost) -> impl Iterator<Item = &Outage> {
    cost.outages.iter().filter(|outage| outage.basis != Basis::Check)
}

fn lacks_promotion(cost: &Cost) -> bool {
    let mut outages = certain_outages(cost);
    outages.any(|outage| outage.lacks_promotion && outage.basis != Basis::ConclusiveCheck)
}

/// Refuses a roll that would stop halfway, before it changes anything. Promotions are checked when a node's turn
/// comes, since a replica may have caught up by then.
fn require_capacity(session: &mut Session, nodes: &[String]) -> Result<Doubted, Failure> {
    let mut doubted = Doubted::new();
    Client::new(session.access.as_mut()).repeat_checks();

    for node in nodes {
        let cost = with_client(session, |client| Ok(client.cost(Planned::Action(&standby(node)))))?;
        if !lacks_promotion(&cost) {
            refuse_load(session, node, &cost)?;
        }

        let services = cost.outages.into_iter().flat_map(|outage| outage.services);
        doubted.extend(services.map(|service| (node.clone(), service)));
    }
    Ok(doubted)
}

fn refuse_new_outage(session: &mut Session, node: &str, cost: &Cost, doubted: &Doubted) -> Outcome {
    let is_new = |service: &String| !doubted.contains(&(node.to_owned(), service.clone()));
    let new = cost.outages.iter().find(|outage| outage.services.iter().any(is_new));
    let Some(outage) = new else { return Ok(()) };

    let problem = format!("{node} is not drained, because after the command {outage}");
    refuse_unless_forced(session, problem)
}

fn refuse_load(session: &mut Session, node: &str, cost: &Cost) -> Outcome {
    let Some(outage) = certain_outages(cost).next() else { return Ok(()) };

    let problem = format!("the other nodes cannot carry the load of {node}: {outage}");
    refuse_unless_forced(session, problem)
}

fn require_empty(session: &mut Session, node: &str) -> Outcome {
    // Also with -F: a restart of the daemon or a reboot would get the node fenced.
    let groups = session.access.state(None)?.groups_on(node).join(", ");
    if !groups.is_empty() {
        return Err(format!(
            "{groups} is still in use on {node}: stop the programs that use DLM there"
        )
        .into());
    }
    let cluster = as_it_is(&session.access.cib()?)?;
    let is_there = |on: &[_]| cluster.node_named(node).is_some_and(|node| on.contains(&node));
    match cluster.resources.iter().find(|r| r.is_primitive() && is_there(&r.active_on)) {
        None => Ok(()),
        Some(resource) => refuse_unless_forced(
            session,
            format!(
                "{} still runs on {node}: it is unmanaged, in maintenance, or cannot be stopped",
                resource.id
            ),
        ),
    }
}

fn refuse_unless_forced(session: &mut Session, problem: String) -> Outcome {
    if !session.options.force {
        return Err(format!("{problem} (-F continues anyway)").into());
    }
    session.warn(problem);
    Ok(())
}
