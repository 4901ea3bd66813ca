//! Probing offline remote nodes, so that they are connected again without a cleanup.
//!
//! A probe is a TLS handshake outside any transition. Unlike a start of the connection, it holds up nothing, and its
//! failure neither bans the connection nor gets the node fenced.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::cib::remote;
use crm_core::model::status::remote_state::{self, Phase};
use crm_core::model::status::{self, NodeState};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_remote::link::{Command, Event, Failure, Target};

use super::link::{announce, command};
use super::records::may_reconnect;
use super::scope::Scope;
use super::settings;
use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// How long one probe keeps trying.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause after a probe that has ended without the node becoming connected. It doubles up to the maximum.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The maximum after a rejection, which costs only a handshake, whereas an answer leads to a transition.
const MAX_PAUSE_REJECTED: Duration = Duration::from_secs(4);
/// The wait before a node that has shut down is probed. Its daemon exits only when it sees that its connection has
/// ended, and answers until then.
const EXIT_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default)]
struct Probe {
    /// None while no probe is wanted.
    target: Option<Target>,
    is_running: bool,
    not_before: Duration,
    /// Probes that the node has answered or rejected since it was last connected.
    rounds: u32,
    /// Why the node rejects this member.
    rejection: Option<String>,
}

/// By node.
#[derive(Clone, Debug, Default)]
pub(super) struct Probes(BTreeMap<String, Probe>);

impl Probes {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        let waiting = self.0.values().filter(|probe| probe.target.is_some() && !probe.is_running);
        waiting.map(|probe| probe.not_before).min()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> + '_ {
        self.0.iter().filter(|(_, probe)| probe.target.is_some()).filter_map(|(node, probe)| {
            let why = probe.rejection.as_ref()?;
            Some(format!(
                "remote node {node} stays offline until its key or certificate is corrected: {why}"
            ))
        })
    }

    /// Decides which nodes are probed: those that are awaited, and those that this member has failed to connect to.
    pub(super) fn follow_status(
        &mut self,
        cx: &Context,
        scope: &Scope,
        may_probe: bool,
        out: &mut Outbox,
    ) {
        let cib = cx.document();
        let awaited = scope.states(cib).into_iter().filter(|s| s.is_awaited()).map(|s| s.name());
        let nodes: BTreeSet<&str> =
            awaited.chain(failed_starts(cx).filter(|it| scope.has(it))).collect();
        let is_starting = |node: &str| {
            let mut histories = remote_state::histories(cib, node);
            histories.any(|(member, _, history)| cx.is_member(NodeId(member)) && history.is_busy())
        };
        let mut wanted: BTreeMap<&str, Target> = nodes
            .into_iter()
            .filter(|node| may_probe && may_reconnect(cib, node))
            .filter_map(|node| Some((node, remote::probe_parameters(cib, node)?)))
            .filter(|(node, _)| !is_starting(node))
            .filter_map(|(node, params)| Some((node, settings::target(node, params).ok()?)))
            .collect();

        for node in wanted.keys() {
            let has_shut_down = remote_state::phase(cib, node) == Phase::Stopped;
            let not_before = if has_shut_down { cx.now.mono + EXIT_TIME } else { Duration::ZERO };
            self.0.entry((*node).to_string()).or_insert(Probe { not_before, ..Probe::default() });
        }
        self.0.retain(|node, probe| {
            if !scope.has(node) {
                return true;
            }
            let target = wanted.remove(node.as_str());
            if target.as_ref().map(|t| &t.params) != probe.target.as_ref().map(|t| &t.params) {
                probe.stop(node, out);
                probe.target = target;
            }
            remote_state::phase(cib, node) != Phase::Up && remote::connection(cib, node).is_some()
        });
    }

    /// Ends the probe of a node to which this member is about to connect.
    pub(super) fn stop(&mut self, node: &str, out: &mut Outbox) {
        if let Some(probe) = self.0.get_mut(node) {
            probe.stop(node, out);
        }
    }

    /// Starts the probes that are due.
    pub(super) fn start_due(&mut self, cx: &Context, last_link: &mut u64, out: &mut Outbox) {
        for (node, probe) in &mut self.0 {
            let is_due = !probe.is_running && cx.now.mono >= probe.not_before;
            let Some(target) = probe.target.as_mut().filter(|_| is_due) else { continue };
            *last_link += 1;
            (target.link, target.timeout, probe.is_running) = (*last_link, PROBE_TIMEOUT, true);
            command(node, Command::Probe(Box::new(target.clone())), out);
        }
    }

    pub(super) fn on_event(
        &mut self,
        cx: &Context,
        node: &str,
        link: u64,
        event: Event,
        out: &mut Outbox,
    ) {
        let is_current = |probe: &&mut Probe| {
            probe.is_running && probe.target.as_ref().is_some_and(|target| target.link == link)
        };
        let Some(probe) = self.0.get_mut(node).filter(is_current) else { return };
        probe.is_running = false;
        let before = probe.rejection.take();
        match event {
            Event::Connected { .. } => out.send(announce(cx, node, Kind::Reachable, |_| {})),
            Event::Failed { kind: Failure::Credentials | Failure::Refused, reason } => {
                if before.as_ref() != Some(&reason) {
                    out.log_failure("membership", node, "", format!("{node} is offline: {reason}"));
                }
                probe.rejection = Some(reason);
            }
            _ => probe.rounds = 0,
        }
        let longest = if probe.rejection.is_some() { MAX_PAUSE_REJECTED } else { MAX_PAUSE };
        probe.not_before = cx.now.mono + (PAUSE * (1 << probe.rounds.min(8))).min(longest);
        probe.rounds = probe.rounds.saturating_add(1);
    }
}

impl Probe {
    fn stop(&mut self, node: &str, out: &mut Outbox) {
        self.target = None;
        if std::mem::take(&mut self.is_running) {
            command(node, Command::Disconnect, out);
        }
    }
}

/// The resources whose start has failed on this member.
fn failed_starts(cx: &Context) -> impl Iterator<Item = &str> {
    let state = status::node_state(cx.document(), cx.local());
    let counts = state.into_iter().flat_map(NodeState::fail_counts);
    counts.filter(|(name, _)| name.is_of("start", 0)).map(|(name, _)| name.resource)
}
