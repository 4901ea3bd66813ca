//! Remote and guest nodes: the connections that this member holds, and the operations of their connection resources.
//!
//! The status names one holder per node (`records.rs`), and only that member's link carries orders (`link.rs`). A link
//! that the status does not confirm is closed. When a link ends, its pending operations get no result: the node is
//! either fenced or probed again. `docs/design/remote.md` has the design.

pub(super) mod holds;
mod link;
mod minority;
mod probes;
mod records;
mod scope;
mod settings;
mod started;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::remote;
use crm_core::model::status::history::TransitionKey;
use crm_core::model::status::remote_state::{self, Phase};
use crm_lrm::operation::{ExecutionStatus, ExitCode};
use crm_messaging::group::{ListId, NodeId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::remote_change::Kind;
use crm_messaging::proto::peer::{
    AttributeChange, Failure as Reported, Forget, Order, RemoteChange, Result as OpResult,
};
use crm_remote::link::{Command, Event, Failure};
use crm_rules::fencing::WATCHDOG;

use super::cib::calls::{self, Host};
use super::cib::replica::Chain;
use super::context::{Context, StatusWriter};
use super::events::FencedNode;
use super::execution::orders::{cancelled_operation, service_of};
use super::outbox::Outbox;
use link::{Link, Stage, announce, command, done};
use minority::Minority;
pub use records::{forget_diverged, on_commit};
use scope::Scope;
use settings::FailureTimeouts;

/// The links of this member.
#[derive(Clone, Debug, Default)]
pub struct Remotes {
    /// By node.
    links: BTreeMap<String, Link>,
    probes: probes::Probes,
    last_link: u64,
    timeouts: FailureTimeouts,
    started: started::Started,
    /// Nodes and resources for which orders were given without quorum and not answered. They may have arrived after
    /// another member had taken over, so those resources are probed when this member has quorum again.
    doubtful: BTreeSet<(String, String)>,
    /// The configuration and the node list with which the links were last compared; none if the status has changed since
    /// in a way that may concern any of them.
    compared: Option<(Chain, ListId)>,
    /// The nodes whose state or connection has changed since.
    changed: BTreeSet<String>,
    /// At the last comparison, nothing kept this member from holding links and probing.
    was_unrestricted: bool,
    /// Whether any link [is waiting](Link::is_waiting). Otherwise most inputs need no pass over the links.
    has_waiting: bool,
}

impl Remotes {
    pub fn wake_at(&self) -> Option<Duration> {
        if !self.has_waiting {
            return self.probes.wake_at();
        }
        let migrations = self.links.values().filter_map(|link| link.migrates_until);
        let takeovers = self.links.values().filter_map(|link| link.minority.as_ref()?.wake_at());
        migrations.chain(takeovers).chain(self.probes.wake_at()).min()
    }

    pub fn warnings(&self, cx: &Context) -> Vec<Trouble> {
        let unfenced = remote_state::all(cx.document()).filter_map(|state| {
            let error = state.node().fence_error()?;
            Some(Trouble::CannotBeFenced { node: state.name().into(), error: error.into() })
        });
        unfenced
            .chain(self.probes.warnings().map(Trouble::Other))
            .chain(holds::warnings(cx))
            .collect()
    }

    /// Any ordered message has been delivered, and is about to be applied.
    pub fn observe(&mut self, cx: &Context, from: NodeId, body: &Body, out: &mut Outbox) {
        match body {
            Body::Order(order) => self.on_order(cx, order),
            Body::Result(result) if calls::is_connection(result.agent.as_ref()) => {
                self.note_change(&result.resource)
            }
            Body::Forget(forget) if !forget.fencing => self.invalidate(),
            Body::FenceOrder(order)
                if order.device == WATCHDOG
                    && cx.is_from_coordinator(from, order.ring.as_ref()) =>
            {
                self.on_watchdog_order(cx, &order.target, out);
            }
            _ => {}
        }
    }

    /// The members are in sync, and their status may have been replaced.
    pub fn on_sync(&mut self, cx: &mut StatusWriter<'_>, out: &mut Outbox) {
        records::release_forgotten(cx, out);
        self.invalidate();
    }

    /// The status has changed in a way that may concern links or probes. Most changes do not, and a comparison reads
    /// the states of all remote nodes.
    fn invalidate(&mut self) {
        self.compared = None;
    }

    /// The same for one node.
    fn note_change(&mut self, node: &str) {
        self.changed.insert(node.into());
    }

    /// Whether an order is for this component, and not for the local executor.
    pub fn executes(order: &Order) -> bool {
        !order.remote.is_empty() || calls::is_connection(order.agent.as_ref())
    }

    /// Executes an order for a connection, or for a resource on a remote node.
    pub fn execute(&mut self, cx: &Context, order: Order, out: &mut Outbox) {
        if order.remote.is_empty() {
            return self.operate_connection(cx, order, out);
        }
        // Otherwise the end of the link, or a new connection, is about to be announced. Either voids the order.
        if let Some(link) = self.links.get_mut(&order.remote)
            && matches!(link.stage, Stage::Up)
        {
            match link.minority.as_mut().filter(|minority| minority.awaits_takeover()) {
                Some(minority) => minority.defer(order),
                None => link.execute(cx, order, out),
            }
        }
    }

    fn operate_connection(&mut self, cx: &Context, order: Order, out: &mut Outbox) {
        let node = order.resource.clone();
        let mut result = done(cx, &order);
        let mut link = self.links.get_mut(&node).filter(|link| link.is_started());
        if let Some(link) = link.as_mut().filter(|_| calls::ends_recurring(&order)) {
            link.monitor = None;
        }
        match (order.operation.as_str(), link) {
            ("start" | "migrate_from", None) => return self.begin(cx, order, out),
            ("monitor", None) => result.rc = ExitCode::NOT_RUNNING.0,
            ("monitor", Some(link)) if order.interval_ms > 0 => link.monitor = Some(order),
            ("migrate_to", Some(link)) => link.expects_takeover = true,
            ("stop", _) => match self.close(&node, out) {
                Some(link) if link.expects_takeover => {
                    out.send(released(cx, &node, "no other member has taken it over"));
                }
                // Another partition may use the node from now on, so its history is no proof of what runs there.
                Some(link) if link.minority.is_some() => {
                    out.send(released(cx, &node, &no_quorum(cx)))
                }
                Some(_) => out.send(announce(cx, &node, Kind::Stopped, |_| {})),
                None => {}
            },
            (operation @ ("cancel" | "delete"), link) => {
                let key = cancelled_operation(&order).operation_key;
                if let Some(link) = link {
                    link.monitor.take_if(|m| operation == "delete" || m.operation_key == key);
                }
                result.operation_key = key;
            }
            _ => {}
        }
        out.send(Body::Result(result));
    }

    /// Begins a start or a `migrate_from`.
    fn begin(&mut self, cx: &Context, order: Order, out: &mut Outbox) {
        let node = order.resource.clone();
        let target = match cx.node_named(&node) {
            Some(_) => Err(format!("{node} is the name of a cluster member")),
            None => settings::target(&node, service_of(&order).parameters),
        };
        match target {
            Ok(mut target) => {
                let transition = TransitionKey::parse(&order.key).map_or(0, |key| key.transition);
                target.term = (cx.ring().seq, transition);
                target.timeout = Duration::from_millis(order.timeout_ms);
                self.probes.stop(&node, out);
                self.close(&node, out);
                self.links.insert(node, Link::new(target, order));
                self.has_waiting = true;
            }
            Err(why) => {
                let outcome = (ExecutionStatus::Done, ExitCode::NOT_CONFIGURED);
                out.send(failed(cx, &order, outcome, why));
            }
        }
    }

    fn close(&mut self, node: &str, out: &mut Outbox) -> Option<Link> {
        let link = self.links.remove(node)?;
        command(node, Command::Disconnect, out);
        if link.minority.is_some() {
            self.doubtful
                .extend(link.busy_resources().map(|id| (node.to_string(), id.to_string())));
        }
        Some(link)
    }

    /// Something has happened on a link or a probe.
    pub fn on_event(&mut self, cx: &Context, node: &str, id: u64, event: Event, out: &mut Outbox) {
        let Some(link) = self.links.get_mut(node).filter(|link| link.target.link == id) else {
            return self.probes.on_event(cx, node, id, event, out);
        };
        let state = || remote_state::find(cx.document(), node);
        let is_in_maintenance = || state().is_some_and(|state| state.is_in_maintenance());
        match event {
            Event::Result(result) => link.on_result(cx, *result, out),
            Event::Connected { uptime } => on_connected(cx, link, uptime, out),
            Event::Failed { kind, reason } => match &link.stage {
                Stage::Connecting(order) => {
                    let outcome = match kind {
                        Failure::Unreachable => (ExecutionStatus::Timeout, ExitCode::ERROR),
                        _ => (ExecutionStatus::Error, ExitCode::ERROR),
                    };
                    out.send(failed(cx, order, outcome, reason));
                    self.close(node, out);
                }
                Stage::Reconnecting(first) => {
                    let reason = first.clone();
                    self.lose(cx, node, reason, out);
                }
                _ => {}
            },
            // The agent of an interrupted operation may still run, so no probe could be trusted.
            Event::Lost { reason }
                if link.container.is_none()
                    && !link.is_busy()
                    && !link.expects_takeover
                    && link.minority.is_none()
                    && !is_in_maintenance()
                    && !remote::has_reconnect_interval(&link.target.params) =>
            {
                link.target.timeout = link.target.dead_after;
                link.connect(Stage::Reconnecting(reason), &mut self.last_link, out);
            }
            Event::Lost { reason } => self.lose(cx, node, reason, out),
            Event::Silent => {
                let time = link.target.dead_after;
                let reason = format!("it has not answered for {time:?} (remote-failure-timeout)");
                self.lose(cx, node, reason, out);
            }
            Event::NewClient if link.expects_takeover => {}
            Event::NewClient => self.release(cx, node, "another client has connected to it", out),
            Event::ShutdownRequested => {
                let accepted = !is_in_maintenance();
                link.command(Command::AnswerShutdown { accepted }, out);
                out.log("membership", node, "", format!("the daemon of {node} asks to stop"));
                if accepted {
                    out.send(Body::Attribute(AttributeChange {
                        node: node.into(),
                        name: "shutdown".into(),
                        value: Some((cx.now.wall_ms / 1000).to_string()),
                        ..AttributeChange::default()
                    }));
                }
            }
            Event::WatchdogChecked(value) => {
                out.send(announce(cx, node, Kind::Watchdog, |change| change.watchdog = value));
            }
        }
    }

    /// Reports the failure of a connection, with or without a monitor. In maintenance or without quorum it only counts
    /// as stopped.
    fn lose(&mut self, cx: &Context, node: &str, reason: String, out: &mut Outbox) {
        if remote_state::find(cx.document(), node).is_some_and(|s| s.is_in_maintenance())
            || self.links.get(node).is_some_and(|link| link.minority.is_some())
        {
            return self.release(cx, node, &reason, out);
        }
        let Some(link) = self.close(node, out) else { return };
        out.send(match &link.monitor {
            Some(order) => {
                failed(cx, order, (ExecutionStatus::Error, ExitCode::ERROR), reason.clone())
            }
            None => Body::Failure(Reported {
                resource: node.into(),
                node: cx.local_name(),
                reason: reason.clone(),
                time_s: cx.now.wall_ms / 1000,
                ..Reported::default()
            }),
        });
        out.send(announce(cx, node, Kind::Lost, |change| change.reason = reason));
    }

    /// Gives a connection up without blaming the node.
    fn release(&mut self, cx: &Context, node: &str, reason: &str, out: &mut Outbox) {
        let Some(link) = self.close(node, out) else { return };
        match link.stage {
            Stage::Deferred(order) | Stage::Connecting(order) => {
                out.send(Body::Result(OpResult { operation: "stop".into(), ..done(cx, &order) }));
            }
            _ => out.send(released(cx, node, reason)),
        }
    }

    /// A change of a node's state has been delivered.
    pub fn on_change(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        change: &RemoteChange,
        out: &mut Outbox,
    ) {
        records::on_change(cx, from, change, out);
        self.note_change(&change.node);
        if from == cx.local()
            && matches!(change.kind(), Kind::Connected | Kind::Moved)
            && let Some(link) = self.links.get_mut(&change.node)
            && matches!(link.stage, Stage::Announced)
        {
            link.stage = Stage::Up;
        }
        // The status needs a new answer, even if the maintenance was too short for this link to disarm the watchdog.
        if change.kind() == Kind::MaintenanceOff
            && let Some(link) = self.links.get_mut(&change.node)
            && matches!(link.stage, Stage::Up)
            && let Some(value) =
                link.target.watchdog.clone().filter(|value| value != settings::NO_WATCHDOG)
        {
            link.command(Command::CheckWatchdog(value), out);
        }
    }

    /// The history of a resource was erased, which ends its recurring operations.
    pub fn on_erased(&mut self, cx: &Context, host: &Host, resource: &str, out: &mut Outbox) {
        match host {
            Host::Remote(node) => {
                if let Some(link) =
                    self.links.get_mut(node).filter(|l| matches!(l.stage, Stage::Up))
                {
                    link.cancel_recurring(resource, out);
                }
            }
            Host::Member(member) if *member == cx.local() => {
                self.links.get_mut(resource).into_iter().for_each(|link| link.monitor = None);
            }
            Host::Member(_) => {}
        }
    }

    /// An order for any node has been delivered. A guest pauses while it is migrated, which is no failure.
    fn on_order(&mut self, cx: &Context, order: &Order) {
        if let Some(service) = self.started.on_order(cx.document(), order)
            && let Some(link) = self.links.get_mut(&order.remote)
        {
            link.note_running(&order.resource, service);
        }
        if calls::is_connection(order.agent.as_ref()) {
            self.note_change(&order.resource);
        } else if order.operation == "migrate_to" {
            let until = cx.now.mono + Duration::from_millis(order.timeout_ms);
            let guests = self.links.values_mut();
            for link in guests.filter(|link| link.container.as_ref() == Some(&order.resource)) {
                (link.migrates_until, self.compared) = (Some(until), None);
            }
        }
    }

    /// The cluster waits for a node's watchdog, which resets it only while it has no connection.
    fn on_watchdog_order(&mut self, cx: &Context, node: &str, out: &mut Outbox) {
        if self.links.get(node).is_some_and(Link::is_started) {
            self.lose(cx, node, "it is to be reset by its watchdog".into(), out);
        }
    }

    /// A fencing has been recorded. An attempt to connect to a node that is off would only hold up the recovery.
    pub fn on_fenced(
        &mut self,
        cx: &mut StatusWriter<'_>,
        target: &FencedNode,
        time_s: u64,
        out: &mut Outbox,
    ) {
        let Host::Remote(node) = &target.host else { return };
        self.invalidate();
        if target.is_off {
            records::on_fenced(cx, node, time_s, out);
            if self.links.get(node).is_some_and(|it| matches!(it.stage, Stage::Connecting(_))) {
                self.release(cx, node, "it has been fenced", out);
            }
        }
    }

    /// Brings the links in line with the status, and starts the connections and probes that are due.
    pub fn advance(
        &mut self,
        cx: &Context,
        is_being_fenced: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let basis = (cx.replica().chain(), cx.roster.newest().id);
        if self.has_waiting || !self.changed.is_empty() || self.compared != Some(basis) {
            self.advance_links(cx, basis, is_being_fenced, out);
            self.has_waiting = self.links.values().any(Link::is_waiting);
        }
        debug_assert_eq!(self.has_waiting, self.links.values().any(Link::is_waiting));
        self.probes.start_due(cx, &mut self.last_link, out);
    }

    fn advance_links(
        &mut self,
        cx: &Context,
        basis: (Chain, ListId),
        is_being_fenced: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        for link in self.links.values_mut() {
            if link.migrates_until.take_if(|until| cx.now.mono >= *until).is_some() {
                self.compared = None;
            }
        }
        if cx.is_in_sync() {
            if let Some(scope) = self.take_scope(cx, basis) {
                self.follow_status(cx, &scope, out);
            }
            for (node, link) in &mut self.links {
                // The record of that fencing would erase the history of whatever has been started since.
                if let Stage::Deferred(order) = &link.stage
                    && !is_being_fenced(node)
                {
                    let (stage, container) =
                        (Stage::Connecting(order.clone()), link.container.as_deref());
                    link.target.dead_after = self.timeouts.of(cx, node, container);
                    link.target.watchdog = settings::watchdog(cx, node, container);
                    // After a cleanup, this attempt holds up the fencing of a lost node.
                    let is_lost = remote_state::phase(cx.document(), node) == Phase::Lost;
                    if is_lost && container.is_none() && cx.is_fencing_enabled() {
                        link.target.timeout = link.target.timeout.min(link.target.dead_after);
                    }
                    link.connect(stage, &mut self.last_link, out);
                }
            }
        }
        for link in self.links.values_mut() {
            let due = link.minority.as_mut().map(|minority| minority.take_due(cx.now.mono));
            due.into_iter().flatten().for_each(|order| link.execute(cx, order, out));
        }
    }

    /// The nodes that have to be compared with the status now, if any.
    fn take_scope(&mut self, cx: &Context, basis: (Chain, ListId)) -> Option<Scope> {
        let is_same = self.compared.replace(basis) == Some(basis);
        let changed = std::mem::take(&mut self.changed);
        if is_same && changed.is_empty() {
            return None;
        }
        let is_unrestricted = cx.may_act() && minority::has_no_rival(cx);
        let was_unrestricted = std::mem::replace(&mut self.was_unrestricted, is_unrestricted);
        let is_limited = is_same && is_unrestricted && was_unrestricted;
        Some(if is_limited { Scope::Only(changed) } else { Scope::All })
    }

    fn follow_status(&mut self, cx: &Context, scope: &Scope, out: &mut Outbox) {
        let (local, may_hold) = (cx.local_name(), minority::has_no_rival(cx));
        self.probes.follow_status(cx, scope, cx.may_act(), out);
        let states: BTreeMap<&str, _> =
            scope.states(cx.document()).into_iter().map(|state| (state.name(), state)).collect();
        for (node, state) in &states {
            // If the end of the link has been announced already, this is ignored.
            if state.holder() == Some(&local) && !self.links.contains_key(*node) {
                out.send(released(cx, node, "its holder has no link to it"));
            }
        }
        for node in self.links.keys().filter(|it| scope.has(it)).cloned().collect::<Vec<_>>() {
            let Some(link) = self.links.get_mut(&node) else { continue };
            let state = states.get(node.as_str());
            let is_confirmed = state.is_some_and(|state| state.holder() == Some(&local));
            let is_up = matches!(link.stage, Stage::Up);
            if is_up && !is_confirmed && state.is_some_and(|s| s.holder() == Some(&link.holder)) {
                // This member has been renamed.
                announce_link(cx, link, Kind::Moved, None, out);
            } else if !may_hold && link.container.is_none() {
                // Guests stay with their hosts in any case.
                if is_up && is_confirmed && minority::must_stop_services(cx, &link.target) {
                    link.minority.get_or_insert_with(|| Minority::new(cx, &link.target));
                } else {
                    self.release(cx, &node, &no_quorum(cx), out);
                }
            } else if matches!(link.stage, Stage::Up | Stage::Reconnecting(_)) && !is_confirmed {
                // After a takeover the plan stops the connection here, and fencing in this partition has recorded that.
                let is_fenced = state.is_some_and(|state| state.phase() == Phase::Fenced)
                    && !remote_state::is_started_on(cx.document(), &node, cx.local().0);
                if !link.expects_takeover && !is_fenced {
                    // This member's history may still show it as running.
                    out.send(probe_again(node.clone(), local.clone()));
                }
                self.close(&node, out);
            } else if cx.may_act() && link.minority.as_ref().is_some_and(Minority::has_deferred) {
                self.release(
                    cx,
                    &node,
                    "quorum has returned before its services were stopped",
                    out,
                );
            } else if is_up {
                let deferred = link.minority.take().map(Minority::into_deferred);
                deferred.into_iter().flatten().for_each(|order| link.execute(cx, order, out));
                follow_settings(cx, &mut self.timeouts, link, out);
            }
        }
        if cx.may_act() {
            for (node, resource) in std::mem::take(&mut self.doubtful) {
                out.send(probe_again(resource, node));
            }
        }
    }
}

fn on_connected(cx: &Context, link: &mut Link, uptime: Option<Duration>, out: &mut Outbox) {
    let order = match std::mem::replace(&mut link.stage, Stage::Announced) {
        Stage::Connecting(order) => Some(order),
        _ => None,
    };
    let has_moved = order.as_ref().is_some_and(|order| order.operation == "migrate_from");
    let kind = if has_moved { Kind::Moved } else { Kind::Connected };
    // A daemon that is back within moments has restarted without its host, whose attributes still hold.
    announce_link(cx, link, kind, uptime.filter(|_| order.is_some()), out);
    if let Some(order) = order {
        out.send(Body::Result(done(cx, &order)));
    }
}

/// Has the status name this member as the holder.
fn announce_link(
    cx: &Context,
    link: &mut Link,
    kind: Kind,
    uptime: Option<Duration>,
    out: &mut Outbox,
) {
    (link.stage, link.holder) = (Stage::Announced, cx.local_name());
    out.send(announce(cx, &link.target.node, kind, |change| {
        change.container = link.container.clone().unwrap_or_default();
        change.watchdog = link.target.watchdog.clone().unwrap_or_default();
        change.uptime_s = uptime.map(|uptime| uptime.as_secs());
    }));
}

/// Passes changed settings to a link that is up.
fn follow_settings(
    cx: &Context,
    timeouts: &mut FailureTimeouts,
    link: &mut Link,
    out: &mut Outbox,
) {
    let (node, container) = (&link.target.node, link.container.as_deref());
    let migration = link.migrates_until.map(|until| until.saturating_sub(cx.now.mono));
    let dead_after = timeouts.of(cx, node, container).max(migration.unwrap_or_default());
    let watchdog = settings::watchdog(cx, node, container);
    if std::mem::replace(&mut link.target.dead_after, dead_after) != dead_after {
        link.command(Command::DeadAfter(dead_after), out);
    }
    if let Some(value) = watchdog.filter(|value| link.target.watchdog.as_ref() != Some(value)) {
        link.target.watchdog = Some(value.clone());
        link.command(Command::CheckWatchdog(value), out);
    }
}

fn released(cx: &Context, node: &str, reason: &str) -> Body {
    announce(cx, node, Kind::Released, |change| change.reason = reason.into())
}

fn no_quorum(cx: &Context) -> String {
    format!("{} has no quorum", cx.local_name())
}

fn probe_again(resource: String, node: String) -> Body {
    Body::Forget(Forget { resource, node, history_only: true, ..Forget::default() })
}

fn failed(
    cx: &Context,
    order: &Order,
    (status, exit): (ExecutionStatus, ExitCode),
    exit_reason: String,
) -> Body {
    Body::Result(OpResult { status: status as i32, rc: exit.0, exit_reason, ..done(cx, order) })
}

#[cfg(test)]
mod tests;
