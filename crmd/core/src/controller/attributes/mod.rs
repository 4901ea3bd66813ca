//! Transient node attributes. Permanent ones are part of the configuration, and are changed by a commit.

mod dampening;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::proto::{Attribute, AttributeQuery, AttributeUpdate};
use crm_core::checks::Answer;
use crm_core::cib::Element;
use crm_core::model::status::{NodeState, StatusMut, remote_state, transient};
use crm_core::model::{attributes, status};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, Settle};
use crm_rules::nodes::node_entries;
use prost::Message as _;

use super::context::{Context, StatusWriter};
use super::events::{Change, FencedNode};
use super::outbox::Outbox;
use super::{Refusal, Reply, RequestId, alerts};

/// A message with several changes takes no more once it has this many bytes.
const BATCH_BYTES: usize = 32 << 10;

/// Attribute changes that have not taken effect yet.
#[derive(Clone, Debug, Default)]
pub struct Attributes {
    /// Changes of local clients that will be sent together.
    batch: Vec<AttributeChange>,
    /// Local clients whose changes are in flight.
    clients: BTreeMap<u64, RequestId>,
    dampening: dampening::Dampening,
}

/// The outcome of one change.
#[derive(Clone)]
struct Applied {
    is_node_known: bool,
    /// A public attribute has a new value.
    is_changed: bool,
}

impl Attributes {
    /// How many clients are waiting.
    pub fn pending(&self) -> usize {
        self.clients.len()
    }

    pub fn wake_at(&self, cx: &Context) -> Option<Duration> {
        self.dampening.wake_at().filter(|_| cx.is_in_sync())
    }

    /// A local client sets or deletes an attribute, or changes its delay.
    pub fn update(
        &mut self,
        cx: &Context,
        client: RequestId,
        update: AttributeUpdate,
        out: &mut Outbox,
    ) {
        let (name, requested) = (&update.name, update.delay_ms.map(Duration::from_millis));
        let before = self.dampening.delay(name, None, false);
        if update.delay_only {
            if name.is_empty() {
                self.dampening.end_all_waits(cx.now.mono);
            } else if (transient::is_known(cx.document(), name) || self.dampening.knows(name))
                && self.dampening.delay(name, requested, true) != before
            {
                self.dampening.end_wait(name, cx.now.mono);
                self.share_delay(name, out);
            }
            return out.reply(client, Reply::Done);
        }
        let delay = self.dampening.delay(name, requested, update.change_delay);
        if delay != before {
            self.share_delay(name, out);
        }
        let damped = !delay.is_zero()
            && !self.dampening.is_full()
            && !is_restored_by_probe(cx.document(), &update);
        let change = AttributeChange {
            request: out.next_request(),
            node: update.node,
            name: update.name,
            value: update.value,
            delta: update.delta,
            set: update.set,
            damped,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
            private: update.private,
            utilization: update.utilization,
            delay_only: false,
        };
        self.clients.insert(change.request, client);
        match change.damped {
            true => out.send(Body::Attribute(change)),
            false => self.batch.push(change),
        }
    }

    /// Tells the other members the new delay of an attribute, which applies to their updates too.
    fn share_delay(&mut self, name: &str, out: &mut Outbox) {
        let delay = self.dampening.delay(name, None, false);
        let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);

        let change =
            AttributeChange { name: name.into(), delay_ms, delay_only: true, ..Default::default() };
        out.send(Body::Attribute(change));
    }

    /// Sends the changes that arrived together, in as few messages as possible.
    pub fn send_batch(&mut self, out: &mut Outbox) {
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for change in std::mem::take(&mut self.batch) {
            bytes += change.encoded_len();
            changes.push(change);
            if bytes >= BATCH_BYTES {
                out.send(Body::Settle(Settle { changes: std::mem::take(&mut changes) }));
                bytes = 0;
            }
        }
        match changes.len() {
            0 => {}
            1 => out.send(Body::Attribute(changes.remove(0))),
            _ => out.send(Body::Settle(Settle { changes })),
        }
    }

    /// Sends the values whose delay has expired.
    pub fn apply_dampened(&mut self, cx: &Context, out: &mut Outbox) {
        if !cx.is_in_sync() {
            return;
        }
        let mut changes = self.dampening.take_due(cx.now.mono);
        if !changes.is_empty() {
            // Their clients were answered when the delay began, and some belong to other members.
            changes.iter_mut().for_each(|change| change.request = 0);
            out.send(Body::Settle(Settle { changes }));
        }
    }

    /// A single change has been delivered. It takes effect now, unless it is dampened.
    pub fn on_change(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        change: &AttributeChange,
        out: &mut Outbox,
    ) {
        if change.delay_only {
            self.dampening.delay(&change.name, Some(Duration::from_millis(change.delay_ms)), true);
            return;
        }
        if !change.damped {
            return self.on_batch(cx, from, std::slice::from_ref(change), out);
        }
        let is_own = from == cx.local();
        let due = cx.now.mono + Duration::from_millis(change.delay_ms);
        self.dampening.announced(change, is_own.then_some(due));
        if is_own {
            self.answer(change, attributes::node_id(cx.document(), &change.node).is_some(), out);
        }
    }

    /// Changes that take effect now have been delivered.
    pub fn on_batch(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        changes: &[AttributeChange],
        out: &mut Outbox,
    ) {
        let mut changed = Vec::new();
        for change in changes {
            if self.dampening.is_outdated(change) {
                continue;
            }
            let applied = self.apply(cx, change, out);
            changed.extend(applied.is_changed.then_some(change));
            if from == cx.local() {
                self.answer(change, applied.is_node_known, out);
            }
        }
        report(cx, &changed, out);
    }

    /// Drops the dampened values of a remote node that is off, and sets the attributes that record an unfencing. The
    /// running transition expects those, so they cause no new plan.
    pub fn on_fenced(
        &mut self,
        cx: &mut StatusWriter<'_>,
        target: &FencedNode,
        changes: &[AttributeChange],
        out: &mut Outbox,
    ) {
        if target.is_off && target.member().is_none() {
            self.forget_node(&target.name);
        }
        changes.iter().for_each(|change| _ = self.apply(cx, change, out));
    }

    fn apply(
        &mut self,
        cx: &mut StatusWriter<'_>,
        change: &AttributeChange,
        out: &mut Outbox,
    ) -> Applied {
        self.dampening.settled(change);
        let (node, name, value) = (&change.node, &change.name, change.value.as_deref());
        let mut is_node_known = false;
        if transient::is_private(cx.document(), name)
            || (change.private && !transient::is_known(cx.document(), name))
        {
            cx.update(|status| is_node_known = status.set_private(node, name, value));
            return Applied { is_node_known, is_changed: false };
        }
        let wanted = attributes::AttributeChange {
            node,
            name,
            value,
            delta: change.delta,
            transient: true,
            set: &change.set,
        };
        let write = |status: &mut StatusMut<'_>| {
            is_node_known = match change.utilization {
                true => status.change_utilization(&wanted),
                false => status.change_transient(&wanted),
            };
        };
        let is_changed = if transient::is_replaced_by(cx.document(), &wanted) {
            cx.change(write);
            true
        } else {
            cx.update(write)
        };
        if is_changed {
            let shown =
                value.map_or("(deleted)".into(), |v| crm_core::redact::attribute_value(name, v));
            let entry = Entry::new(Code::Attribute, node, format!("{name} of {node} is {shown}"));
            out.record(Entry { action: name.into(), ..entry });
            alerts::attribute(cx, node, name, value.unwrap_or_default(), out);
        }
        if is_node_known && value.is_none() && change.delta.is_none() {
            cx.update(|status| _ = status.mark_deleted(node, name));
        }
        Applied { is_node_known, is_changed }
    }

    fn answer(&mut self, change: &AttributeChange, is_node_known: bool, out: &mut Outbox) {
        match self.clients.remove(&change.request) {
            Some(client) if is_node_known => out.reply(client, Reply::Done),
            Some(client) => out.refuse(
                client,
                Refusal::NotFound,
                format!("node '{}' is not known", change.node),
            ),
            None => {}
        }
    }

    /// All members have the same replica from here on.
    pub fn on_sync(&mut self) {
        self.dampening.on_sync();
    }

    /// Drops the dampened values of a node that has departed.
    pub fn forget_node(&mut self, node: &str) {
        self.dampening.forget(node);
    }

    /// The transient or permanent attributes that a client asks for.
    pub fn query(&self, cx: &Context, query: &AttributeQuery) -> Vec<Attribute> {
        let mut found = Vec::new();
        let members = cx.nodes().iter().map(|(node, name)| (node.to_string(), name.clone()));
        let remote = remote_names(cx.document()).into_iter().map(|name| (name.into(), name.into()));
        for (id, node_name) in members.chain(remote) {
            let node_name = &node_name;
            if !(query.node.is_empty() || query.node == *node_name || query.node == id) {
                continue;
            }
            let known: BTreeMap<&str, &str> = if query.transient {
                let mut known = status::node_state(cx.document(), &id)
                    .map(NodeState::known_attributes)
                    .unwrap_or_default();
                // Clients see the newest value, even while it is dampened.
                known.extend(
                    self.dampening.waiting(node_name).map(|(n, v)| (n, v.unwrap_or_default())),
                );
                known
            } else {
                let entry = node_entries(cx.document()).find(|entry| entry.id() == Some(&id));
                entry.map(attributes::permanent).unwrap_or_default()
            };
            let wanted =
                known.into_iter().filter(|(name, _)| query.name.is_empty() || query.name == *name);
            found.extend(wanted.map(|(name, value)| Attribute {
                node: node_name.clone(),
                name: name.into(),
                value: value.into(),
            }));
        }
        found
    }
}

/// Whether an update sets an attribute that its node lacks, while resources are probed there and none is started. An agent
/// that is adopted thus restores its attribute. A delay would let a rule that needs it stop resources that are running.
fn is_restored_by_probe(cib: &Element, update: &AttributeUpdate) -> bool {
    let state = attributes::node_id(cib, &update.node).and_then(|id| status::node_state(cib, &id));
    let Some(state) = state.filter(|state| state.attribute(&update.name).is_none()) else {
        return false;
    };
    let is_pending =
        |name| state.pending().any(|(_, op)| op.is_pending_once() && op.name() == name);
    is_pending("monitor") && !is_pending("start")
}

/// Tells the coordinator of new values. One that the scheduler reads ends the transition at once: with its promotion
/// score, for example, an agent says that its data must not become the primary's.
fn report(cx: &Context, changed: &[&AttributeChange], out: &mut Outbox) {
    let is_needed = cx.is_coordinator() && !changed.is_empty();
    let decisive = is_needed.then(|| attributes::Decisive::of(cx.document()));
    for AttributeChange { name, utilization, .. } in changed {
        // An answer is withdrawn at each stop. An abort before the following start would cost a service its stickiness.
        if Answer::subject_of(name).is_some() {
            continue;
        }
        if !decisive.as_ref().is_some_and(|decisive| *utilization || decisive.contains(name)) {
            out.changed(Change::Attribute { name: name.clone() });
            continue;
        }
        if let Some(resource) = attributes::resource_of(name) {
            out.changed(Change::History { resource: resource.into() });
        }
        out.replan(format!("the attribute {name} has changed"));
    }
}

/// The remote and guest nodes that can have attributes: those with a state, and those with an entry.
fn remote_names(cib: &Element) -> BTreeSet<&str> {
    let entries = node_entries(cib).filter(|entry| entry.attr("type") == Some("remote"));
    entries
        .filter_map(Element::id)
        .chain(remote_state::all(cib).map(|state| state.name()))
        .collect()
}

#[cfg(test)]
mod tests;
