//! What this node stops when it loses quorum, and how the other members learn of it.
//!
//! The two sides of a partition may know different configurations, so neither derives the other's behaviour from its
//! own. Each node publishes its *terms*: its lease, and the unmanaged resources that it runs. It exempts a resource
//! from stopping only after a majority has stored terms that list it, and withdraws the exemption before it
//! publishes terms that do not. The other nodes therefore hold every resource that this node may leave running.
//!
//! An update has three steps: *analyse* the configuration for the stop order and what is unmanaged, *choose* the terms
//! for what runs here, and *publish* them. Published terms are an *offer* until enough members have sent a receipt.
//!
//! For example, node A runs `db`, and an operator makes `db` unmanaged:
//!
//! 1. A publishes terms that list `db`. If A loses quorum at this point, it still stops `db`.
//! 2. B writes the terms to its disk, and sends a [receipt](crate::controller::receipts).
//! 3. With receipts from a majority, A adds `db` to the exemptions in its [`StopRules`]. If A loses quorum from here
//!    on, it leaves `db` running, and the others *hold* `db`: they do not start it elsewhere.
//!
//! This file is A's side of this, and [`received`](super::received) is B's. The *lease* is the time within which a node
//! without quorum stops its resources. The stop rules are saved in a file, for the next daemon and for the supervisor,
//! which stops the resources if the daemon dies.
//!
//! [`TermsState`] holds the state of all three steps. The terms themselves have the type [`Lease`], which is a node's
//! whole entry in the status: not only the lease time, but also the list of resources to hold.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::{Element, Version};
use crm_core::lease::StopOrder;
use crm_core::model::properties::clock;
use crm_core::model::status::history::base;
use crm_core::model::status::holds::{Hold, Lease};
use crm_core::model::status::{self, StatusMut};
use crm_core::scheduler;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{LeaseTerms, Receipt};

use super::holds;
use crate::controller::Effect;
use crate::controller::cib::calls;
use crate::controller::cib::replica::Chain;
use crate::controller::context::Context;
use crate::controller::execution::Execution;
use crate::controller::lifecycle::Lifecycle;
use crate::controller::outbox::Outbox;
use crate::controller::receipts::Receipts;
use crate::stops::{self, StopRules};

/// The minimum interval between two analyses of the configuration, per resource. It keeps a series of commits to a
/// large configuration from occupying the main loop.
const PAUSE_PER_RESOURCE: Duration = Duration::from_micros(200);

/// The state of analysing, choosing and publishing this node's terms, and the stop rules that follow from them.
#[derive(Clone, Debug, Default)]
pub(super) struct TermsState {
    rules: StopRules,
    /// The rules differ from the saved ones.
    is_unsaved: bool,
    analysis: Analysis,
    /// The state of the replica that was examined last.
    examined: Option<ReplicaState>,
    /// When an analysis that had to wait is due.
    deferred: Option<Duration>,
    /// The terms have to be chosen again: the analysis is new, or a resource has started, stopped or changed its role.
    must_choose: bool,
    /// Resources that a probe has found running since the terms were last chosen. This daemon did not start them, so
    /// no other node relies on it to stop them. [`Self::choose`] therefore exempts the unmanaged ones from stopping at
    /// once, without waiting for a majority to store terms that list them.
    adopted: BTreeSet<String>,
    /// The terms that the status should have for this node; none for the default lease and no unmanaged resources.
    wanted: Option<Lease>,
    /// The unmanaged resources that run here, which `wanted` lists.
    unmanaged: BTreeSet<String>,
    offer: Option<Offer>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct ReplicaState {
    version: Version,
    /// Identifies the configuration.
    chain: Chain,
}

/// What has changed in the CIB since it was last examined.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CibChange {
    Nothing,
    StatusOnly,
    Configuration,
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
    /// The earliest time for the next analysis: see [`PAUSE_PER_RESOURCE`].
    not_before: Duration,
}

impl Analysis {
    /// Whether a date rule has changed the result since the analysis.
    fn is_expired(&self, cx: &Context) -> bool {
        self.expires_s.is_some_and(|at| cx.moment().epoch >= at)
    }

    /// Whether this node's transient `maintenance` attribute is as it was analysed.
    fn has_same_maintenance(&self, cx: &Context) -> bool {
        let Some(input) = &self.input else { return false };
        let analysed = status::transient(input, cx.local(), "maintenance");
        analysed == status::transient(cx.document(), cx.local(), "maintenance")
    }

    fn is_unmanaged(&self, resource: &str) -> bool {
        let id = base(resource);
        self.unmanaged.contains(id) || (self.keeps_orphans && !self.managed.contains(id))
    }
}

impl TermsState {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.deferred
    }

    pub(super) fn note_change(&mut self) {
        self.must_choose = true;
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

    /// Keeps the stop rules and the published terms up to date. `is_reset_assumed` is true if other nodes would assume
    /// that this node resets itself when they lose it.
    pub(super) fn update(
        &mut self,
        cx: &Context,
        lifecycle: &Lifecycle,
        execution: &Execution,
        is_reset_assumed: bool,
        out: &mut Outbox,
    ) {
        // Terms are needed whenever the others may take this node's resources for stopped without powering it off:
        // - without fencing, after its lease;
        // - when it leaves cleanly, which it may do with unmanaged resources still running;
        // - with SBD or a watchdog, where they assume a reset. Terms are published all the time there: leaving
        //   disarms the watchdog, and a node that has stopped before this one must not later assume a reset.
        let is_needed = cx.relies_on_leases() || is_reset_assumed || lifecycle.is_stopping();
        self.refresh_analysis(cx, is_needed);

        if std::mem::take(&mut self.must_choose) {
            self.choose(cx, execution);
        }
        self.publish(cx, lifecycle, out);

        if std::mem::take(&mut self.is_unsaved) {
            let is_default = self.rules == StopRules::default();
            let text = if is_default { None } else { serde_json::to_string(&self.rules).ok() };
            out.push(Effect::Save { name: stops::FILE, text });
        }
    }

    /// Repeats the analysis if its input may have changed, or discards it if it is not needed. This runs very often, so
    /// the cheap checks come first.
    fn refresh_analysis(&mut self, cx: &Context, is_needed: bool) {
        let now = cx.now.mono;
        let is_expired = self.analysis.is_expired(cx);
        let is_missing = is_needed && self.analysis.input.is_none();
        let is_deferral_over = self.deferred.is_some_and(|at| now >= at);
        // These call for an analysis even if the CIB has not changed.
        let is_due = is_expired || is_missing || is_deferral_over;

        let change = self.examine_cib(cx);
        if change == CibChange::Nothing && !is_due {
            return;
        }
        if !is_needed {
            return self.reset();
        }
        // Of the status, only the `maintenance` attribute matters.
        if change == CibChange::StatusOnly && self.analysis.has_same_maintenance(cx) && !is_due {
            return;
        }

        if now < self.analysis.not_before {
            self.deferred = Some(self.analysis.not_before);
            return;
        }
        self.deferred = None;

        let name = cx.nodes().get(&cx.local()).map_or("", String::as_str);
        let document = analysis_input(cx.document(), cx.local(), name);
        // The configuration may have changed only in parts that do not matter, such as node attributes.
        if self.analysis.input.as_ref() != Some(&document) || is_expired {
            self.analyse(cx, document, name);
        }
    }

    /// Returns what has changed in the CIB since the last call.
    fn examine_cib(&mut self, cx: &Context) -> CibChange {
        let current = ReplicaState { version: cx.replica().version(), chain: cx.replica().chain() };
        match self.examined.replace(current) {
            Some(previous) if previous == current => CibChange::Nothing,
            Some(previous) if previous.chain == current.chain => CibChange::StatusOnly,
            _ => CibChange::Configuration,
        }
    }

    /// Discards the analysis and the rules, if there are any. An offer stays open.
    fn reset(&mut self) {
        if self.analysis.input.is_some() || self.rules != StopRules::default() {
            *self =
                TermsState { is_unsaved: true, offer: self.offer.take(), ..TermsState::default() };
        }
    }

    /// Derives the stop order, and which resources are managed on this node, which is called `name`.
    fn analyse(&mut self, cx: &Context, document: Element, name: &str) {
        let cluster = scheduler::check(&scheduler::Input::new(&document, cx.moment()));
        let in_maintenance = cluster.options.maintenance
            || cx.lacks_required_fencing()
            || cluster.node_named(name).is_some_and(|node| cluster[node].maintenance);

        let mut managed = BTreeSet::new();
        let mut unmanaged = BTreeSet::new();
        for primitive in cluster.resources.iter().filter(|resource| resource.is_primitive()) {
            if primitive.managed && !in_maintenance {
                managed.insert(primitive.xml_id.to_string());
            } else {
                unmanaged.insert(primitive.xml_id.to_string());
            }
        }

        let resource_count = u32::try_from(cluster.resources.len()).unwrap_or(u32::MAX);
        self.analysis = Analysis {
            managed,
            unmanaged,
            keeps_orphans: in_maintenance || !cluster.options.stop_orphans,
            expires_s: cluster.run.recheck_at,
            not_before: cx.now.mono + PAUSE_PER_RESOURCE * resource_count,
            input: Some(document),
        };

        let order = StopOrder::of(&cluster);
        if self.rules.order != order {
            self.rules.order = order;
            self.is_unsaved = true;
        }
        self.must_choose = true;
    }

    /// Chooses the terms for the resources that run here.
    fn choose(&mut self, cx: &Context, execution: &Execution) {
        let mut entry = Lease::new(cx.local(), holds::configured_lease(cx.document()));
        self.unmanaged.clear();
        for (resource, service) in execution.running() {
            let Some(agent) = &service.agent else { continue };
            // A fence device is never held: it ends with the daemon.
            if agent.class != "stonith" && self.analysis.is_unmanaged(resource) {
                let agent = calls::agent(agent);
                entry.push(Hold {
                    resource,
                    agent,
                    is_promoted: service.promoted,
                    failed_stop: None,
                });
                self.unmanaged.insert(resource.clone());
            }
        }

        // Without an analysis, this node needs no terms (see `update`).
        let needs_entry = self.analysis.input.is_some() && !holds::is_default(&entry);
        self.wanted = needs_entry.then_some(entry);

        // Adopted resources become exempt without an offer. `set_exemptions` drops the resources that are managed
        // again, so they lose their exemption before terms without them are published.
        let mut candidates = std::mem::take(&mut self.adopted);
        candidates.extend(self.rules.exempt.iter().cloned());
        self.set_exemptions(&candidates);
    }

    /// Concludes the open offer, and makes a new one if the terms or the exemptions are not as they should be.
    fn publish(&mut self, cx: &Context, lifecycle: &Lifecycle, out: &mut Outbox) {
        let can_publish = cx.is_in_sync() && cx.has_quorum();

        // Receipts count only in the ring of their offer. A dropped offer is made again below.
        if let Some(offer) = &self.offer
            && (!can_publish || offer.receipts.ring() != cx.ring())
        {
            self.offer = None;
        }
        if let Some(accepted) = self.offer.take_if(|offer| offer.receipts.are_sufficient(cx)) {
            self.set_exemptions(&accepted.unmanaged);
        }
        if !can_publish || lifecycle.has_left() {
            return;
        }

        let published = status::holds::lease(cx.document(), cx.local());
        if let Some(offer) = &self.offer {
            // An open offer is normally awaited. But members with failed disks send no receipt, so that could take
            // forever. An offer that has reached the status, and is no longer what this node wants, is replaced.
            let is_outdated = offer.terms == published && offer.terms != self.wanted;
            if !is_outdated {
                return;
            }
            self.offer = None;
        }

        // Even terms that the status already has are offered again while an exemption is missing, because only receipts
        // grant it. The exempt resources are a subset of the unmanaged ones, so comparing the counts is enough.
        let are_all_exempt = self.rules.exempt.len() == self.unmanaged.len();
        if published != self.wanted || !are_all_exempt {
            self.send_offer(cx, out);
        }
    }

    fn send_offer(&mut self, cx: &Context, out: &mut Outbox) {
        let request = out.next_request();
        self.offer = Some(Offer {
            request,
            terms: self.wanted.clone(),
            unmanaged: self.unmanaged.clone(),
            receipts: Receipts::new(cx.ring()),
        });

        // Empty terms remove this node's entry.
        let terms = self.wanted.as_ref().map_or_else(String::new, Lease::to_string);
        out.send(Body::LeaseTerms(LeaseTerms { request, terms }));
    }

    /// Exempts those of the resources that are unmanaged, and no others.
    fn set_exemptions(&mut self, resources: &BTreeSet<String>) {
        let exempt = resources & &self.unmanaged;
        if self.rules.exempt != exempt {
            self.rules.exempt = exempt;
            self.is_unsaved = true;
        }
    }
}

/// Empties the node entries, except that of `node` if it has a `maintenance` attribute. Node attributes change often,
/// and no other one matters to the analysis.
fn strip_node_attributes(configuration: &mut Element, node: NodeId) {
    let Some(nodes) = configuration.child_mut("nodes") else { return };

    let id = node.to_string();
    for entry in nodes.children_mut() {
        let matters = entry.id() == Some(&id)
            && entry.descendants().any(|pair| pair.attr("name") == Some("maintenance"));
        if !matters {
            entry.retain(|_| false);
        }
    }
}

/// The parts of the document that decide the stop order and what is managed on a node.
fn analysis_input(cib: &Element, node: NodeId, name: &str) -> Element {
    let mut input = Element::new("cib");
    for attribute in ["validate-with", "crm_feature_set"] {
        if let Some(value) = cib.attr(attribute) {
            input.set_attr(attribute, value);
        }
    }

    if let Some(configuration) = cib.child("configuration") {
        let mut configuration = configuration.clone();
        strip_node_attributes(&mut configuration, node);
        input.push(configuration);
    }
    // Date rules have to see the same time as in the full document.
    clock::pin(cib, &mut input);

    // The status shows only this node, as a member, so that operation results do not change the input.
    let mut status = StatusMut::new(&mut input);
    status.set_standing(node, name, status::Standing::Member);
    if let Some(value) = status::transient(cib, node, "maintenance") {
        status.set_transient(name, "maintenance", Some(value));
    }
    input
}
