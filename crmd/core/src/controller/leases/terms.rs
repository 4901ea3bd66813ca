//! What this node stops when it loses quorum, and how the other members learn of it.
//!
//! The two sides of a partition may know different configurations, so neither derives the other's behaviour from its
//! own. Each node publishes its *terms*: its lease, and the unmanaged resources that it runs. It exempts a resource
//! from stopping only after a majority has stored terms that list it, and withdraws the exemption before it
//! publishes terms that do not. The other nodes therefore hold every resource that this node may leave running.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::cib::{Element, Version};
use crm_core::lease::StopOrder;
use crm_core::model::properties::clock;
use crm_core::model::status::history::base;
use crm_core::model::status::holds::{Hold, Lease};
use crm_core::model::status::{self, StatusMut};
use crm_core::scheduler;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{LeaseTerms, Receipt};

use super::holds;
use crate::controller::Effect;
use crate::controller::cib::calls;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::execution::Execution;
use crate::controller::lifecycle::Lifecycle;
use crate::controller::membership::Capability;
use crate::controller::outbox::Outbox;
use crate::controller::receipts::{self, Receipts};
use crate::controller::replica::Chain;
use crate::stops::{self, StopRules};

/// The minimum interval between two analyses of the configuration, per resource. It keeps a series of commits to a
/// large configuration from occupying the main loop.
const PAUSE_PER_RESOURCE: Duration = Duration::from_micros(200);

#[derive(Clone, Debug, Default)]
pub(super) struct Terms {
    rules: StopRules,
    /// The rules differ from the saved ones.
    is_unsaved: bool,
    analysis: Analysis,
    /// The version of the replica that was examined last.
    examined: Option<(Version, Chain)>,
    /// When an analysis that had to wait is due.
    deferred: Option<Duration>,
    /// A resource has started, stopped or changed its role.
    has_changed: bool,
    /// Resources that were found running, so no other node relies on this one to stop them.
    adopted: BTreeSet<String>,
    /// The entry that the status should have, and the resources in it.
    wanted: Option<Lease>,
    unmanaged: BTreeSet<String>,
    offer: Option<Offer>,
}

/// Terms that await acknowledgement.
#[derive(Clone, Debug)]
struct Offer {
    request: u64,
    terms: Option<Lease>,
    unmanaged: BTreeSet<String>,
    receipts: Receipts,
}

/// Which resources are managed on this node.
#[derive(Clone, Debug, Default)]
struct Analysis {
    /// The document that was analysed.
    input: Option<Element>,
    managed: BTreeSet<String>,
    unmanaged: BTreeSet<String>,
    /// Resources that are no longer configured are left running.
    keeps_orphans: bool,
    /// When a date rule changes the result, in seconds of the epoch.
    expires_s: Option<i64>,
    not_before: Duration,
}

impl Analysis {
    fn is_unmanaged(&self, resource: &str) -> bool {
        let id = base(resource);
        self.unmanaged.contains(id) || (self.keeps_orphans && !self.managed.contains(id))
    }
}

impl Terms {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.deferred
    }

    pub(super) fn note_change(&mut self) {
        self.has_changed = true;
    }

    pub(super) fn adopt(&mut self, resource: &str) {
        self.adopted.insert(resource.to_string());
    }

    pub(super) fn is_unmanaged(&self, resource: &str) -> bool {
        self.analysis.is_unmanaged(resource)
    }

    /// Takes over the rules of the previous daemon.
    pub(super) fn restore(&mut self, rules: StopRules) {
        self.rules = rules;
    }

    pub(super) fn rules(&self) -> &StopRules {
        &self.rules
    }

    pub(super) fn on_receipt(&mut self, cx: &Context, from: NodeId, receipt: &Receipt) {
        if let Some(offer) = self.offer.as_mut().filter(|offer| offer.request == receipt.request) {
            offer.receipts.add(cx, from, receipt);
        }
    }

    /// Keeps the stop rules and the published terms up to date.
    pub(super) fn update(
        &mut self,
        cx: &Context,
        lifecycle: &Lifecycle,
        execution: &Execution,
        is_reset_assumed: bool,
        out: &mut Outbox,
    ) {
        // With fencing, terms matter only when this node leaves cleanly with unmanaged resources still running. That disarms
        // its watchdog, so nodes that would assume a reset have to know them even if they stop first.
        self.analyse(cx, cx.relies_on_leases() || is_reset_assumed || lifecycle.is_stopping());
        if std::mem::take(&mut self.has_changed) {
            self.choose(cx, execution);
        }
        self.publish(cx, lifecycle, out);
        if std::mem::take(&mut self.is_unsaved) {
            let rules = Some(&self.rules).filter(|rules| **rules != StopRules::default());
            let text = rules.and_then(|rules| serde_json::to_string(rules).ok());
            out.push(Effect::Save { name: stops::FILE, text });
        }
    }

    fn analyse(&mut self, cx: &Context, is_needed: bool) {
        let (now, cib, local) = (cx.now.mono, cx.document(), cx.local());
        let version = (cx.replica().version(), cx.replica().chain());
        let is_expired = self.analysis.expires_s.is_some_and(|at| cx.moment().epoch >= at);
        let is_due = is_expired
            || (is_needed && self.analysis.input.is_none())
            || self.deferred.is_some_and(|at| now >= at);
        let before = self.examined.replace(version);
        if before == Some(version) && !is_due {
            return;
        }
        if !is_needed {
            if self.analysis.input.is_some() || self.rules != StopRules::default() {
                *self = Terms { is_unsaved: true, offer: self.offer.take(), ..Terms::default() };
            }
            return;
        }
        let is_same_configuration = before.is_some_and(|(_, chain)| chain == version.1);
        let is_same_attribute = self.analysis.input.as_ref().is_some_and(|input| {
            let maintenance = |cib| status::transient(cib, local, "maintenance");
            maintenance(input) == maintenance(cib)
        });
        if is_same_configuration && is_same_attribute && !is_due {
            return;
        }
        if now < self.analysis.not_before {
            self.deferred = Some(self.analysis.not_before);
            return;
        }
        self.deferred = None;
        let name = cx.nodes().get(&local).map_or("", String::as_str);
        let document = analysis_input(cib, local, name);
        if self.analysis.input.as_ref() == Some(&document) && !is_expired {
            return;
        }
        let cluster = scheduler::check(&scheduler::Input::new(&document, cx.moment()));
        let in_maintenance = cluster.options.maintenance
            || cx.lacks_required_fencing()
            || cluster.node_named(name).is_some_and(|node| cluster[node].maintenance);
        let primitives = |managed: bool| {
            let all = cluster.resources.iter().filter(|r| r.is_primitive());
            let chosen = all.filter(|r| (r.managed && !in_maintenance) == managed);
            chosen.map(|r| r.xml_id.to_string()).collect()
        };
        let count = u32::try_from(cluster.resources.len()).unwrap_or(u32::MAX);
        self.analysis = Analysis {
            managed: primitives(true),
            unmanaged: primitives(false),
            keeps_orphans: in_maintenance || !cluster.options.stop_orphans,
            expires_s: cluster.run.recheck_at,
            not_before: now + PAUSE_PER_RESOURCE * count,
            input: Some(document),
        };
        let order = StopOrder::of(&cluster);
        if self.rules.order != order {
            self.rules.order = order;
            self.is_unsaved = true;
        }
        self.has_changed = true;
    }

    fn choose(&mut self, cx: &Context, execution: &Execution) {
        let mut entry = Lease::new(cx.local(), holds::configured_lease(cx.document()));
        self.unmanaged.clear();
        for (resource, service) in execution.running() {
            let agent = service.agent.as_ref().filter(|agent| agent.class != "stonith");
            if let Some(agent) = agent.filter(|_| self.analysis.is_unmanaged(resource)) {
                let (agent, is_promoted) = (calls::agent(agent), service.promoted);
                entry.push(Hold { resource, agent, is_promoted, failed_stop: None });
                self.unmanaged.insert(resource.clone());
            }
        }
        let is_needed = self.analysis.input.is_some() && !holds::is_default(&entry);
        self.wanted = is_needed.then_some(entry);
        let mut exempt = std::mem::take(&mut self.adopted);
        exempt.extend(self.rules.exempt.iter().cloned());
        self.exempt(&exempt);
    }

    fn publish(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        let can_publish =
            cx.is_in_sync() && cx.has_quorum() && cx.all_support(Capability::Release02);
        self.offer.take_if(|offer| !can_publish || offer.receipts.ring() != cx.ring());
        if let Some(offer) = self.offer.take_if(|offer| offer.receipts.are_sufficient(cx)) {
            self.exempt(&offer.unmanaged);
        }
        if !can_publish || lifecycle.has_left() {
            return;
        }
        let published = status::holds::lease(cx.document(), cx.local());
        // Members with failed disks send no receipt, and must not keep outdated terms in force.
        self.offer.take_if(|offer| offer.terms == published && offer.terms != self.wanted);
        if self.offer.is_some() {
            return;
        }
        if published == self.wanted && self.rules.exempt.len() == self.unmanaged.len() {
            return;
        }
        let (request, unmanaged) = (out.next_request(), self.unmanaged.clone());
        let receipts = Receipts::new(cx.ring());
        self.offer = Some(Offer { request, terms: self.wanted.clone(), unmanaged, receipts });
        let terms = self.wanted.as_ref().map(Lease::to_string).unwrap_or_default();
        out.send(Body::LeaseTerms(LeaseTerms { request, terms }));
    }

    /// Exempts those of the resources that are unmanaged, and no others.
    fn exempt(&mut self, resources: &BTreeSet<String>) {
        let exempt = resources & &self.unmanaged;
        if self.rules.exempt != exempt {
            self.rules.exempt = exempt;
            self.is_unsaved = true;
        }
    }
}

/// The offers of other members that this one has not confirmed yet. Their holds have to survive a power loss here, so a
/// receipt waits for the disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Unconfirmed(BTreeMap<NodeId, (RingId, u64)>);

impl Unconfirmed {
    /// Records the terms that a member has published.
    pub(super) fn on_terms(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        message: &LeaseTerms,
        out: &mut Outbox,
    ) {
        if !cx.all_support(Capability::Release02) {
            return;
        }
        let entry = Lease::parse(&message.terms).filter(|entry| entry.member() == Some(from.0));
        let must_store =
            cx.update(|status| holds::put(status, from, entry)) || !cx.cib.has_stored_lease(from);
        if must_store {
            cx.persist(out);
        }
        self.0.remove(&from);
        match must_store && from != cx.local() {
            true => _ = self.0.insert(from, (cx.ring(), message.request)),
            false => receipts::confirm(cx, from, message.request, out),
        }
    }

    /// A write has ended.
    pub(super) fn on_written(&mut self, cx: &Context, out: &mut Outbox) {
        self.0.retain(|&from, &mut (ring, request)| {
            let (is_open, is_stored) = (ring == cx.ring(), cx.cib.has_stored_lease(from));
            if is_open && is_stored {
                receipts::confirm(cx, from, request, out);
            }
            is_open && !is_stored
        });
    }
}

/// The parts of the document that decide the stop order and what is managed on a node.
fn analysis_input(cib: &Element, node: NodeId, name: &str) -> Element {
    let mut input = Element::new("cib");
    for attribute in ["validate-with", "crm_feature_set"] {
        cib.attr(attribute).into_iter().for_each(|value| input.set_attr(attribute, value));
    }
    let mut configuration = cib.child("configuration").cloned();
    let id = node.to_string();
    let has_maintenance =
        |e: &Element| e.descendants().any(|pair| pair.attr("name") == Some("maintenance"));
    // Node attributes change often, and only one of them matters.
    let nodes = configuration.iter_mut().filter_map(|c| c.child_mut("nodes"));
    for entry in nodes.flat_map(Element::children_mut) {
        if entry.id() != Some(&id) || !has_maintenance(entry) {
            entry.retain(|_| false);
        }
    }
    configuration.into_iter().for_each(|configuration| input.push(configuration));
    clock::pin(cib, &mut input);
    let mut status = StatusMut::new(&mut input);
    status.set_standing(node, name, status::Standing::Member);
    if let Some(value) = status::transient(cib, node, "maintenance") {
        status.set_transient(name, "maintenance", Some(value));
    }
    input
}
