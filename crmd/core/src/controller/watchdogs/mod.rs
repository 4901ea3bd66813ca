//! Which nodes have an armed watchdog, and when the cluster may rely on that for fencing.
//!
//! With `stonith-watchdog-timeout`, a lost node counts as reset after that time, because its watchdog resets it. Once
//! the property is set, every daemon has its supervisor arm the watchdog, and publishes the timeout in a private
//! attribute. `have-watchdog` is true when every node has one.
//!
//! A member that has to be fenced, and that no device can fence, sees the order to wait for its watchdog. It then
//! stops feeding the watchdog.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::Version;
use crm_core::devices::{Devices, is_sbd};
use crm_core::model::properties::name::WATCHDOG_TIMEOUT;
use crm_core::model::status::{self, Standing};
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, FenceOutcome};
use crm_rules::fencing::{WATCHDOG, is_for_other_nodes};

use super::cib::configuration;
use super::context::Context;
use super::execution::Execution;
use super::facts;
use super::outbox::Outbox;
use super::{Service, Watchdog};

/// The attribute with the timeout of a node's watchdog in seconds; 0 if it has none that works.
const ARMED: &str = "#watchdog";
/// The attribute of a node that lets its watchdog reset it when it is ordered to.
const OBEYS: &str = "#watchdog-obeys";
/// The attribute of a node that a fence message on an sbd disk would not reset.
const IGNORES_SBD: &str = "#sbd-ignored";
/// How long a node that has joined may take to publish its watchdog before it counts as having none.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// What the supervisor needs to know to feed the watchdog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// This node is in a partition with quorum.
    pub quorate: bool,
    /// The cluster relies on watchdogs: this one has to be armed.
    pub guarded: bool,
    /// This node has quorum, or runs resources because quorum is ignored, and another partition may still fence it.
    pub contested: bool,
}

impl Health {
    /// Whether quorum entitles this node to feed its watchdog. A node that is fenced through sbd disks must not rely on
    /// a quorum that the other side can have, too: unable to read the disks, it would miss the message.
    pub fn permits_feeding(self, has_sbd_disks: bool) -> bool {
        self.quorate && !(has_sbd_disks && self.contested)
    }

    /// Whether the watchdog has to be armed now. A node that has never been able to read its sbd disks needs one as
    /// well, as soon as it has quorum, or runs resources without it.
    pub fn needs_watchdog(self, has_sbd_disks: bool) -> bool {
        self.guarded || (has_sbd_disks && (self.quorate || self.contested))
    }
}

/// What this member knows about watchdogs.
#[derive(Clone, Debug, Default)]
pub struct Watchdogs {
    own: Watchdog,
    /// The ring in which this node last published its timeout, and the value, until that is delivered.
    publishing: Option<(RingId, String)>,
    /// Since when some member has not published anything.
    unpublished_since: Option<Duration>,
    /// Absent nodes that had an armed watchdog when they departed.
    departed_armed: BTreeSet<NodeId>,
    /// The longest timeout that any node has had.
    longest: Duration,
    /// This node lets its watchdog reset it.
    is_self_fencing: bool,
    /// Whether the configuration of this version has an sbd device.
    has_sbd_device: Option<(Version, bool)>,
    /// Like `publishing`, for [`IGNORES_SBD`].
    publishing_sbd: Option<(RingId, bool)>,
    /// Nodes that ignored their sbd slot when they were last members.
    ignoring_sbd: BTreeSet<NodeId>,
}

impl Watchdogs {
    /// What the supervisor needs to know. `is_fence_target`: a device has been ordered to fence this node.
    pub fn health(&self, cx: &Context, execution: &Execution, is_fence_target: bool) -> Health {
        // An excluded member is fenced as if it had no quorum.
        let is_active = !cx.membership.is_self_excluded() && !self.is_self_fencing;
        let quorate = is_active && cx.view().is_some_and(|view| view.quorate);
        let guarded = quorate && cx.is_in_sync() && are_wanted(cx);
        let acts = quorate
            || (cx.is_in_sync()
                && cx.ignores_quorum()
                && execution.running().values().any(is_service));
        Health { quorate, guarded, contested: acts && (cx.may_have_rival() || is_fence_target) }
    }

    /// The supervisor has reported the state of this node's watchdog.
    pub fn on_report(&mut self, cx: &Context, watchdog: Watchdog, out: &mut Outbox) {
        if !watchdog.trouble.is_empty() && watchdog.trouble != self.own.trouble {
            let node = cx.local_name();
            out.log_failure(
                "fencing",
                &node,
                "",
                format!("{node} cannot rely on its watchdog: {}", watchdog.trouble),
            );
        }
        self.own = watchdog;
    }

    /// Whether a fence message on an sbd disk is known not to reset a node.
    pub fn ignores_sbd(&self, cx: &Context, name: &str) -> bool {
        cx.node_named(name).is_some_and(|node| match cx.standing(node) {
            Some(Standing::Member) => published(cx, node, IGNORES_SBD) == Some("1"),
            _ => self.ignoring_sbd.contains(&node),
        })
    }

    /// Remembers what nodes have published. Their attributes end with their membership, and the next coordinator needs them.
    pub fn note_timeouts(&mut self, cx: &Context) {
        let ignoring = cx.nodes().iter().filter(|(_, name)| self.ignores_sbd(cx, name));
        self.ignoring_sbd = ignoring.map(|(node, _)| *node).collect();
        let seconds = cx.nodes().keys().filter_map(|&node| published_timeout(cx, node)).max();
        let own = self.own.armed.unwrap_or_default();
        self.longest = self.longest.max(Duration::from_secs(seconds.unwrap_or_default())).max(own);
    }

    /// How long after its loss, or after the order to reset itself, a node counts as reset; none if it never does. Twice
    /// the longest timeout is the least that is safe.
    pub fn reset_time(&self, cx: &Context, target: &str) -> Option<Duration> {
        // With `no-quorum-policy=ignore` a minority fences, too, but the majority keeps feeding its watchdogs.
        let configured = effective_timeout(cx).filter(|_| cx.has_quorum())?;
        let Some(node) = cx.node_named(target) else {
            // The node has confirmed a watchdog of at most this time, and needs up to as long to miss its connection. A
            // timeout that the cluster derives from the members says nothing about it.
            let accepted = facts::nodes::watchdog_timeout(cx.document(), target)?;
            let is_checked = timeout_for_remote(cx, target) == Some(accepted.as_str());
            return (is_checked && !configured.is_zero()).then(|| 2 * configured);
        };
        // A member has quorum, and keeps running unless its release understands the order.
        let resets = !cx.is_member(node) || published(cx, node, OBEYS).is_some();
        // Without a known timeout, no wait is long enough.
        (cx.properties().has_watchdog() && resets && !self.longest.is_zero())
            .then(|| configured.max(2 * self.longest))
    }

    /// The order to wait for this node's watchdog has been delivered, so the watchdog is no longer fed.
    pub fn fence_self(&mut self, cx: &Context, job: u64, out: &mut Outbox) {
        self.is_self_fencing = true;
        let node = cx.local_name();
        let message = format!("{node} has to be fenced, and is reset by its own watchdog");
        out.log_failure("fencing", &node, WATCHDOG, message.clone());
        // The others rely on the reset only if they get this acknowledgement.
        out.send(Body::FenceOutcome(FenceOutcome {
            canceled: false,
            job,
            device: WATCHDOG.to_string(),
            message,
            ..Default::default()
        }));
    }

    /// Publishes the state of this node's watchdog, if the status does not have it.
    pub fn publish(&mut self, cx: &Context, out: &mut Outbox) {
        if !cx.is_in_sync()
            || !cx.has_quorum()
            || !configuration::has_entry(cx.document(), cx.local())
        {
            return;
        }
        self.publish_sbd(cx, out);
        if self.own.armed.is_none() && self.own.trouble.is_empty() {
            return;
        }
        let timeout = self.own.armed.map_or(0, |timeout| timeout.as_secs()).to_string();
        let mut missing = vec![(ARMED, timeout.as_str()), (OBEYS, "1")];
        missing.retain(|(name, value)| published(cx, cx.local(), name) != Some(value));
        let publishing = (!missing.is_empty()).then(|| (cx.ring(), timeout.clone()));
        if self.publishing == publishing {
            return;
        }
        self.publishing = publishing;
        for (name, value) in missing {
            send_attribute(cx, name, value, out);
        }
    }

    /// Whether the cluster may take a node for reset without asking it: through sbd, or by waiting for its watchdog.
    pub fn is_reset_assumed(&mut self, cx: &Context) -> bool {
        cx.is_fencing_enabled() && (self.uses_sbd(cx) || are_wanted(cx))
    }

    fn uses_sbd(&mut self, cx: &Context) -> bool {
        let version = cx.replica().version().configuration();
        self.has_sbd_device.take_if(|(known, _)| *known != version);
        self.has_sbd_device.get_or_insert_with(|| (version, has_sbd_device(cx))).1
    }

    /// A slot outlasts the settings of its node, so a device cannot tell whether anything reads it.
    fn publish_sbd(&mut self, cx: &Context, out: &mut Outbox) {
        if !self.uses_sbd(cx) {
            return;
        }
        let ignores = self.own.ignores_sbd;
        let is_published = ignores == (published(cx, cx.local(), IGNORES_SBD) == Some("1"));
        let publishing = (!is_published).then(|| (cx.ring(), ignores));
        if std::mem::replace(&mut self.publishing_sbd, publishing) != publishing && !is_published {
            send_attribute(cx, IGNORES_SBD, if ignores { "1" } else { "0" }, out);
        }
    }

    /// On the coordinator: whether every node has an armed watchdog. For absent nodes, which are the ones that matter,
    /// the last known state holds.
    pub fn check_all_armed(&mut self, cx: &Context) -> bool {
        self.note_timeouts(cx);
        let were_armed = cx.properties().has_watchdog();
        let (present, absent): (BTreeSet<NodeId>, BTreeSet<NodeId>) =
            cx.nodes().keys().partition(|node| cx.is_member(**node));
        match were_armed {
            true => self.departed_armed.clone_from(&absent),
            false => self.departed_armed.retain(|node| absent.contains(node)),
        }
        let timeouts: Vec<Option<u64>> =
            present.into_iter().map(|node| published_timeout(cx, node)).collect();
        let none_broken = !timeouts.contains(&Some(0));
        if timeouts.contains(&None) {
            let since = *self.unpublished_since.get_or_insert(cx.now.mono);
            return were_armed && none_broken && cx.now.mono < since + PUBLISH_TIMEOUT;
        }
        self.unpublished_since = None;
        none_broken && absent.is_subset(&self.departed_armed)
    }

    /// The warnings about watchdogs that the cluster relies on and does not have.
    pub fn warnings(&self, cx: &Context) -> Vec<Trouble> {
        let mut warnings = Vec::new();
        if !self.own.trouble.is_empty() {
            warnings.push(Trouble::OwnWatchdog { error: self.own.trouble.clone() });
        }
        if cx.is_two_node() && cx.properties().watchdog_timeout().is_some() {
            warnings.push(Trouble::IdleWatchdogs);
        }
        for name in cx.nodes().values().filter(|name| self.ignores_sbd(cx, name)) {
            let devices = Devices::new(cx.document(), cx.moment());
            let device = devices.iter().find(|device| {
                is_sbd(device.kind()) && !is_for_other_nodes(&device.params(None), name)
            });
            warnings.extend(device.map(|device| Trouble::IgnoresSbd {
                node: name.clone(),
                device: device.id().into(),
            }));
        }
        if are_wanted(cx) {
            let is_broken = |(node, _): &(&NodeId, &String)| {
                **node != cx.local() && published(cx, **node, ARMED) == Some("0")
            };
            warnings.extend(
                cx.nodes()
                    .iter()
                    .filter(is_broken)
                    .map(|(_, name)| Trouble::NoWatchdog { node: name.clone() }),
            );
        }
        warnings
    }
}

/// Whether a node that no device can fence is reset by its own watchdog.
pub fn are_relied_on(cx: &Context) -> bool {
    are_wanted(cx) && cx.properties().has_watchdog()
}

/// Whether a clean stop, which disarms the watchdog, has to wait. Another partition would not learn of it, would take this
/// node for reset, and would start the services that are left running here (R1).
pub fn must_stay_armed(cx: &Context, execution: &Execution) -> bool {
    let may_fence = |node: &NodeId| {
        !cx.membership.is_active(*node) && cx.standing(*node) != Some(Standing::Left)
    };
    execution.running().values().any(is_service)
        && (!cx.has_quorum() || cx.may_have_rival())
        && cx.nodes().keys().any(may_fence)
        && cx.is_fencing_enabled()
        && (are_wanted(cx) || has_sbd_device(cx))
}

fn has_sbd_device(cx: &Context) -> bool {
    Devices::new(cx.document(), cx.moment()).iter().any(|device| is_sbd(device.kind()))
}

/// Whether watchdogs are the only way to fence a node.
pub fn are_only_fencing(cx: &Context) -> bool {
    are_wanted(cx)
        && Devices::new(cx.document(), cx.moment())
            .iter()
            .all(|device| device.kind().ends_with(WATCHDOG))
}

/// The value of `stonith-watchdog-timeout`, if it applies to a remote node. A `fence_watchdog` device with a host list
/// limits it to those hosts.
pub fn timeout_for_remote<'a>(cx: &'a Context, node: &str) -> Option<&'a str> {
    effective_timeout(cx)?;
    let devices = Devices::new(cx.document(), cx.moment());
    let is_excluded = devices.iter().filter(|d| d.kind().ends_with(WATCHDOG)).any(|device| {
        let params = device.params(None);
        params.contains_key("pcmk_host_list") && !crm_lrm::stonith::is_static_host(&params, node)
    });
    cx.properties().text(WATCHDOG_TIMEOUT).map(str::trim).filter(|_| !is_excluded)
}

/// No process runs for a fence device.
fn is_service(service: &Service) -> bool {
    service.agent.as_ref().is_none_or(|agent| agent.class != "stonith")
}

fn are_wanted(cx: &Context) -> bool {
    effective_timeout(cx).is_some()
}

/// With `two_node` the property has no effect: each node keeps quorum alone, so neither is reset.
fn effective_timeout(cx: &Context) -> Option<Duration> {
    cx.properties().watchdog_timeout().filter(|_| !cx.is_two_node())
}

fn send_attribute(cx: &Context, name: &str, value: &str, out: &mut Outbox) {
    out.send(Body::Attribute(AttributeChange {
        node: cx.local_name(),
        name: name.into(),
        value: Some(value.into()),
        private: true,
        ..AttributeChange::default()
    }));
}

fn published<'a>(cx: &'a Context, node: NodeId, name: &str) -> Option<&'a str> {
    status::node_state(cx.document(), node)?.known_attribute(name).filter(|value| !value.is_empty())
}

fn published_timeout(cx: &Context, node: NodeId) -> Option<u64> {
    published(cx, node, ARMED)?.parse().ok()
}

#[cfg(test)]
mod tests;
