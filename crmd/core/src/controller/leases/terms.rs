//! What this node stops when it loses quorum, and how the other members learn of it.
//!
//! The two sides of a partition may know different configurations, so neither derives the other's behaviour from its
//! own. Each node publishes its *terms*: its lease, and the unmanaged resources that it runs. It exempts a resource
//! from stopping only after a majority has acknowledged terms that list it, and withdraws the exemption before it
//! publishes terms that do not. The other nodes therefore hold every resource that this node may leave running.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_core::cib::{Element, Version, parse};
use crm_core::devices::Devices;
use crm_core::lease::StopOrder;
use crm_core::rules::Moment;
use crm_core::scheduler;
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Forget, LeaseTerms};

use super::holds;
use crate::controller::devices::WATCHDOG;
use crate::controller::features::Feature;
use crate::controller::history::base;
use crate::controller::receipts::Receipts;
use crate::controller::replica::Chain;
use crate::controller::{Controller, Effect, status};
use crate::stops::{self, StopRules};

/// The minimum interval between two analyses of the configuration, per resource. It keeps a series of commits to a
/// large configuration from occupying the main loop.
const PAUSE_PER_RESOURCE: Duration = Duration::from_micros(200);

#[derive(Debug, Default)]
pub(super) struct Terms {
    pub(super) rules: StopRules,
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
    wanted: Option<Element>,
    unmanaged: BTreeSet<String>,
    offer: Option<Offer>,
}

/// Terms that await acknowledgement.
#[derive(Debug)]
struct Offer {
    request: u64,
    unmanaged: BTreeSet<String>,
    receipts: Receipts,
}

/// Which resources are managed on this node.
#[derive(Debug, Default)]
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
    status::set_standing(&mut input, node, name, status::Standing::Member);
    if let Some(value) = status::transient(cib, node, "maintenance") {
        status::set_transient(&mut input, name, "maintenance", Some(value));
    }
    input
}

impl Controller {
    /// Keeps the stop rules and the published terms up to date.
    pub(super) fn follow_terms(&mut self) {
        self.analyse();
        if std::mem::take(&mut self.lease.terms.has_changed) {
            self.choose_terms();
        }
        self.offer_terms();
        if std::mem::take(&mut self.lease.terms.is_unsaved) {
            let rules =
                Some(&self.lease.terms.rules).filter(|rules| **rules != StopRules::default());
            let text = rules.and_then(|rules| serde_json::to_string(rules).ok());
            self.out.push(Effect::Save { name: stops::FILE, text });
        }
    }

    fn analyse(&mut self) {
        let (now, cib, local) = (self.now, self.replica.cib(), self.settings.local);
        let now_s = i64::try_from(now.wall_ms / 1000).unwrap_or(i64::MAX);
        let version = (self.replica.version(), self.replica.chain());
        let terms = &mut self.lease.terms;
        let is_expired = terms.analysis.expires_s.is_some_and(|at| now_s >= at);
        // With fencing, terms matter only when this node leaves cleanly with unmanaged resources still running.
        let is_needed = status::relies_on_leases(cib) || self.stopping.is_some();
        let is_due = is_expired
            || (is_needed && terms.analysis.input.is_none())
            || terms.deferred.is_some_and(|at| now.mono >= at);
        let before = terms.examined.replace(version);
        if before == Some(version) && !is_due {
            return;
        }
        if !is_needed {
            if terms.analysis.input.is_some() || terms.rules != StopRules::default() {
                *terms = Terms { is_unsaved: true, offer: terms.offer.take(), ..Terms::default() };
            }
            return;
        }
        let is_same_configuration = before.is_some_and(|(_, chain)| chain == version.1);
        let is_same_attribute = terms.analysis.input.as_ref().is_some_and(|input| {
            let maintenance = |cib| status::transient(cib, local, "maintenance");
            maintenance(input) == maintenance(cib)
        });
        if is_same_configuration && is_same_attribute && !is_due {
            return;
        }
        if now.mono < terms.analysis.not_before {
            terms.deferred = Some(terms.analysis.not_before);
            return;
        }
        terms.deferred = None;
        let name = self.settings.nodes.get(&local).map_or("", String::as_str);
        let document = analysis_input(cib, local, name);
        if terms.analysis.input.as_ref() == Some(&document) && !is_expired {
            return;
        }
        let moment = Moment { epoch: now_s, offset: self.settings.utc_offset_s };
        let cluster = scheduler::check(&scheduler::Input::new(&document, moment));
        let in_maintenance = cluster.options.maintenance
            || cluster.node_named(name).is_some_and(|node| cluster[node].maintenance);
        let primitives = |managed: bool| {
            let all = cluster.resources.iter().filter(|r| r.is_primitive());
            let chosen = all.filter(|r| (r.managed && !in_maintenance) == managed);
            chosen.map(|r| r.xml_id.to_string()).collect()
        };
        let count = u32::try_from(cluster.resources.len()).unwrap_or(u32::MAX);
        terms.analysis = Analysis {
            managed: primitives(true),
            unmanaged: primitives(false),
            keeps_orphans: in_maintenance || !cluster.options.stop_orphans,
            expires_s: cluster.run.recheck_at,
            not_before: now.mono + PAUSE_PER_RESOURCE * count,
            input: Some(document),
        };
        let order = StopOrder::of(&cluster);
        if terms.rules.order != order {
            terms.rules.order = order;
            terms.is_unsaved = true;
        }
        terms.has_changed = true;
    }

    fn choose_terms(&mut self) {
        let terms = &mut self.lease.terms;
        let mut entry =
            holds::new_entry(self.settings.local, holds::configured_lease(self.replica.cib()));
        terms.unmanaged.clear();
        for (resource, service) in self.local.services() {
            let agent = service.agent.as_ref().filter(|agent| agent.class != "stonith");
            if let Some(agent) = agent.filter(|_| terms.analysis.is_unmanaged(resource)) {
                entry.push(holds::new_hold(resource, agent, service.promoted));
                terms.unmanaged.insert(resource.clone());
            }
        }
        let is_needed = terms.analysis.input.is_some() && !holds::is_default(&entry);
        terms.wanted = is_needed.then_some(entry);
        let mut exempt = std::mem::take(&mut terms.adopted);
        exempt.extend(terms.rules.exempt.iter().cloned());
        terms.exempt(&exempt);
    }

    fn offer_terms(&mut self) {
        let can_publish = self.is_in_step() && self.quorate && self.all_support(Feature::Release02);
        let ring = self.ring();
        self.lease.terms.offer.take_if(|offer| !can_publish || offer.receipts.ring() != ring);
        let offer = self.lease.terms.offer.as_ref();
        let is_acknowledged = offer.is_some_and(|offer| self.is_acknowledged(&offer.receipts));
        let terms = &mut self.lease.terms;
        if let Some(offer) = terms.offer.take_if(|_| is_acknowledged) {
            terms.exempt(&offer.unmanaged);
        }
        if !can_publish || self.left_ring || terms.offer.is_some() {
            return;
        }
        let published = holds::entry(self.replica.cib(), self.settings.local);
        if published == terms.wanted.as_ref() && terms.rules.exempt.len() == terms.unmanaged.len() {
            return;
        }
        self.requests += 1;
        let (request, unmanaged) = (self.requests, terms.unmanaged.clone());
        terms.offer = Some(Offer { request, unmanaged, receipts: Receipts::new(ring) });
        let terms = terms.wanted.as_ref().map(Element::to_string).unwrap_or_default();
        self.send(Body::LeaseTerms(LeaseTerms { request, terms }));
    }

    pub(in crate::controller) fn deliver_terms(&mut self, from: NodeId, message: &LeaseTerms) {
        if !self.all_support(Feature::Release02) {
            return;
        }
        let entry = parse(&message.terms).ok().filter(|entry| holds::node_of(entry) == Some(from));
        if self.replica.update_status(|cib| holds::put(cib, from, entry)) {
            self.write_mark();
        }
        self.send_receipt(from, message.request);
    }

    /// The receipts for the terms that were sent with this request.
    pub(in crate::controller) fn receipts_of_terms(
        &mut self,
        request: u64,
    ) -> Option<&mut Receipts> {
        let offer = self.lease.terms.offer.as_mut().filter(|offer| offer.request == request);
        offer.map(|offer| &mut offer.receipts)
    }

    /// Whether a node may still run its held resources after this device has reported it fenced. sbd and watchdogs rely on
    /// the node to reset itself, and a daemon that stops cleanly disarms the watchdog.
    pub(in crate::controller) fn may_outlive_fencing(&self, node: NodeId, device: &str) -> bool {
        let cib = self.replica.cib();
        let has_holds = holds::entry(cib, node).is_some_and(|e| e.children().next().is_some());
        let may_have_stopped =
            status::standing(cib, node).is_none() || !status::is_expected(cib, node);
        let is_self_fencing = |kind: &str| kind.ends_with("sbd") || kind.ends_with(WATCHDOG);
        has_holds
            && may_have_stopped
            && (device == WATCHDOG
                || Devices::new(cib, self.moment())
                    .find(device)
                    .is_some_and(|d| is_self_fencing(d.kind())))
    }

    /// A node is known to be off, so it runs nothing.
    pub(in crate::controller) fn release_holds(&mut self, node: NodeId) {
        let is_supported = self.all_support(Feature::Release02);
        if is_supported && self.replica.update_status(|cib| holds::put(cib, node, None)) {
            self.write_mark();
        }
    }

    /// An operator's cleanup ends the holds of failed stops. Returns what was cleaned up, and where.
    pub(in crate::controller) fn clean_up_holds(
        &mut self,
        forget: &Forget,
    ) -> Vec<(NodeId, String)> {
        let mut cleaned = Vec::new();
        if forget.request == 0 || !self.all_support(Feature::Release02) {
            return cleaned;
        }
        let asked = &forget.resource;
        let is_selected = |id: &str| asked.is_empty() || asked == id || asked == base(id);
        let nodes = self.settings.nodes.iter();
        let nodes = nodes.filter(|(_, name)| forget.node.is_empty() || forget.node == **name);
        let changed = self.replica.update_status(|cib| {
            for (&node, _) in nodes {
                cleaned.extend(
                    holds::clean_up(cib, node, is_selected).into_iter().map(|id| (node, id)),
                );
            }
        });
        if changed {
            self.write_mark();
        }
        cleaned
    }

    /// The warnings about resources that are held on offline nodes.
    pub(in crate::controller) fn hold_troubles(&self) -> Vec<String> {
        let mut troubles = Vec::new();
        for (&node, name) in &self.settings.nodes {
            let holds = holds::in_force(self.replica.cib(), node);
            for (kind, failed) in
                [(Trouble::HeldUnmanaged, false), (Trouble::HeldByFailedStop, true)]
            {
                let chosen =
                    holds.iter().filter(|hold| hold.attr(holds::FAILED_STOP).is_some() == failed);
                let ids: BTreeSet<&str> = chosen.filter_map(|hold| hold.attr("resource")).collect();
                if !ids.is_empty() {
                    troubles.push(kind.text(&[&Vec::from_iter(ids).join(", "), name, name]));
                }
            }
        }
        troubles
    }
}

impl Terms {
    /// Exempts those of the resources that are unmanaged, and no others.
    fn exempt(&mut self, resources: &BTreeSet<String>) {
        let exempt = resources & &self.unmanaged;
        if self.rules.exempt != exempt {
            self.rules.exempt = exempt;
            self.is_unsaved = true;
        }
    }
}
