//! Views: coming into step, and what a new membership means for the status.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::{Element, parse};
use crm_core::scheduler::model::FEATURE_SET;
use crm_messaging::group::{Departure, ListId, NodeId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Position, Rejoin, Secret, State};

use super::coordinator::Duty;
use super::features::{self, Features};
use super::join::{Resolution, copies, resolve};
use super::replica::{links_from_wire, mark_to_wire};
use super::status::{self, Standing, property_is_on};
use super::wire::{ring_from_wire, ring_to_wire};
use super::{Controller, Effect};
use crate::replication::Word;

/// Messages held while coming into step; with more than this something is wrong with the others.
const MAX_HELD: usize = 100_000;

/// What the ring has delivered and this member cannot execute yet.
#[derive(Debug)]
pub(super) enum Delivered {
    Message(NodeId, Box<Body>),
    /// Messages are missing from here on.
    Gap,
}

/// Where this member is on the way into step.
#[derive(Debug)]
pub(super) enum Phase {
    /// No view yet.
    Waiting,
    /// Collecting where everyone stands.
    Hellos(BTreeMap<NodeId, Hello>),
    /// The replicas differ; waiting for the holder's, and for what the takers know.
    Exchange(Box<Exchange>),
    /// In step.
    InStep,
    /// Refused: this member's history is forked.
    Refused,
}

/// An exchange under way.
#[derive(Debug)]
pub(super) struct Exchange {
    hellos: BTreeMap<NodeId, Hello>,
    resolution: Resolution,
    state: Option<State>,
    /// The length of the state, if it was sent in parts.
    parts_bytes: u64,
    rejoined: BTreeMap<NodeId, Element>,
    /// What the takers told.
    secrets: Vec<Secret>,
}

impl Exchange {
    pub(super) fn hellos(&self) -> &BTreeMap<NodeId, Hello> {
        &self.hellos
    }

    /// Members that have not sent what the others need.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        let takers = &self.resolution.takers;
        if takers.is_empty() {
            return BTreeSet::new();
        }
        let holder = self.resolution.holders.first().filter(|_| self.state.is_none());
        let rejoining = takers.iter().filter(|t| !self.rejoined.contains_key(t));
        holder.into_iter().chain(rejoining).copied().collect()
    }
}

impl Controller {
    pub(super) fn on_view(&mut self, view: View) {
        self.announce(&view);
        for (node, how) in &view.departed {
            match how {
                Departure::Left => self.left.insert(*node),
                Departure::Lost => self.left.remove(node),
            };
            self.stored.remove(node);
            self.rooms.remove(node);
            self.diskless.remove(node);
            self.disk_troubles.remove(node);
            let name = self.name_of(*node);
            self.damping.forget(&name);
        }
        let came_alone = view.joined.iter().all(|n| *n == self.settings.local);
        let step = matches!(self.phase, Phase::InStep) && came_alone;
        // The others go on in step, and do not compare anything.
        let stays_out = matches!(self.phase, Phase::Refused)
            && came_alone
            && view.members.iter().any(|member| !self.refused.contains(member));
        if !matches!(self.phase, Phase::InStep | Phase::Refused) && self.position.is_some() {
            // The exchange was interrupted; what was delivered in it counts for those who share it.
            self.execute_held();
        }
        self.held.clear();
        self.transfer.enter(&view.members);
        self.features.retain(&view.members);
        self.lease.begin_view();
        self.ahead.forget();
        self.protocol.enter(&view.members, &view.joined);
        for (node, how) in &view.departed {
            // One that has restarted is back already.
            if *how == Departure::Left && !view.members.contains(node) {
                self.exclude(*node, Word::Ended);
            }
        }
        self.note_back(&view.joined);
        self.note_watchdogs();
        self.note_grace(&view);
        if !view.quorate {
            // The lease does not wait until the members are in step: one of them may hang.
            self.note_lease(self.quorate, false);
        }
        self.view = Some(view);
        if step {
            let left = std::mem::take(&mut self.left);
            let coordinator = self.next_coordinator();
            // Nobody has started afresh: who was away is on its way.
            let going = self.settings.nodes.keys().copied().collect();
            self.settle(&left, &going, coordinator, false, false);
        } else if stays_out {
            if self.silence.nodes.contains(&self.settings.local) {
                self.send_hello();
            }
        } else {
            self.silence.nodes.clear();
            self.phase = Phase::Hellos(BTreeMap::new());
            self.begin_waiting();
            self.lay_down_duty();
            self.send_hello();
        }
    }

    fn announce(&mut self, view: &View) {
        for (node, how) in &view.departed {
            let name = self.name_of(*node);
            let text = match how {
                Departure::Left => format!("{name} has left"),
                Departure::Lost => format!("contact with {name} is lost"),
            };
            self.tell("membership", &name, "", text, *how == Departure::Lost);
            self.alert_node(*node, "lost");
        }
        for node in &view.joined {
            let name = self.name_of(*node);
            self.event("membership", &name, "", format!("{name} is in the ring"));
            self.alert_node(*node, "member");
        }
        if self.view.as_ref().map(|v| v.quorate) != Some(view.quorate) {
            let word = if view.quorate { "this partition has quorum" } else { "no quorum" };
            let text = format!("{word} ({} of {} votes)", view.votes, view.expected_votes);
            // A node that starts has had none to lose.
            let lost = !view.quorate && self.view.is_some();
            self.tell("quorum", "", "", text, lost);
        }
    }

    pub(super) fn send_hello(&mut self) {
        self.transfer.cancel();
        let bounded = |state: &Element| {
            let mut state = state.clone();
            state.retain(|part| part.name() != "transient_attributes" || self.fits_hello(part));
            state.to_string()
        };
        let away = match self.last_quorate {
            0 => status::away(self.replica.cib()).map(bounded).collect(),
            _ => Vec::new(),
        };
        let hello = Hello {
            ring: Some(ring_to_wire(self.ring())),
            name: self.name_of(self.settings.local),
            incarnation: self.settings.incarnation.clone(),
            boot: self.settings.boot.clone(),
            position: self
                .position
                .filter(|_| !self.is_fresh())
                .map(|(ring, applied)| Position { ring: Some(ring_to_wire(ring)), applied }),
            last_quorate: self.claimed_quorum(),
            links: self.replica.links_to_wire(),
            coordinator: self.coordinator.map_or(0, |n| n.0),
            left: self.left.iter().map(|n| n.0).collect(),
            storage_ok: self.storage_error.is_none(),
            daemon_version: self.settings.version.clone(),
            leaving: self.stopping.is_some() || self.restart.within.is_some(),
            restarts: Some(self.restart.within.is_some()),
            merges: true,
            feature_set: FEATURE_SET.into(),
            copy: Some(mark_to_wire(&self.replica.mark())),
            num_updates: Some(self.replica.version().num_updates),
            away,
            memory: self.memory_for_hello(),
            without: self.silence.nodes.iter().map(|n| n.0).collect(),
            list_ring: self.list_id().ring,
            list_step: self.list_id().step,
            feature_level: features::LEVEL,
            current: Some(self.authority.is_current()),
            excluded: self.protocol.excluded().iter().map(|n| n.0).collect(),
            effective_list: self.effective_list(),
        };
        self.send(Body::Hello(hello));
    }

    /// Handles the messages by which members come into step; false if `body` is none.
    pub(super) fn on_join_message(&mut self, from: NodeId, body: &Body) -> bool {
        let ring = match body {
            Body::Hello(h) => h.ring.as_ref(),
            Body::State(s) => s.ring.as_ref(),
            Body::Rejoin(r) => r.ring.as_ref(),
            Body::Part(p) => p.ring.as_ref(),
            Body::Silent(s) => s.ring.as_ref(),
            _ => return false,
        };
        if ring_from_wire(ring) != self.ring() {
            return true;
        }
        match (body, &mut self.phase) {
            (Body::Silent(silent), _) => self.on_silent(silent),
            (Body::Hello(hello), _) if self.silence.nodes.contains(&from) => {
                self.on_late_hello(from, hello.clone());
            }
            (Body::Hello(hello), Phase::Hellos(hellos)) => {
                hellos.insert(from, hello.clone());
                self.check_hellos();
            }
            (Body::State(state), Phase::Exchange(e))
                if e.resolution.holders.first() == Some(&from) =>
            {
                let whole = self.transfer.assemble(from, state.parts_bytes);
                e.state = Some(whole.unwrap_or_else(|| state.clone()));
                e.parts_bytes = state.parts_bytes;
                self.check_exchange();
            }
            (Body::Rejoin(rejoin), Phase::Exchange(e)) if e.resolution.takers.contains(&from) => {
                let whole: Option<Rejoin> = self.transfer.assemble(from, rejoin.parts_bytes);
                let rejoin = whole.as_ref().unwrap_or(rejoin);
                let state =
                    parse(&rejoin.node_state).unwrap_or_else(|_| Element::new("node_state"));
                e.rejoined.insert(from, state);
                e.secrets.extend(rejoin.secrets.iter().cloned());
                self.check_exchange();
            }
            (Body::Part(part), Phase::Exchange(e)) => {
                let takers = &e.resolution.takers;
                // A member that is in sync does not need the state.
                if takers.contains(&from) || takers.contains(&self.settings.local) {
                    self.transfer.receive(from, part);
                }
                if from == self.settings.local {
                    self.send_part();
                }
                // The timeout is for a sender that makes no progress.
                self.begin_waiting();
            }
            _ => {}
        }
        true
    }

    pub(super) fn check_hellos(&mut self) {
        let Phase::Hellos(hellos) = &self.phase else { return };
        if self.unheard(hellos).is_empty() {
            let hellos = hellos.clone();
            self.compare(hellos);
        }
    }

    /// From the same set of these every member decides the same.
    pub(super) fn compare(&mut self, hellos: BTreeMap<NodeId, Hello>) {
        let resolution = resolve(&hellos);
        self.transfer.begin(&hellos);
        let local = self.settings.local;
        let members = self.view.iter().flat_map(|view| &view.members);
        self.silence.nodes = members.filter(|n| !hellos.contains_key(n)).copied().collect();
        // Said anew to all: who has just come knows none of them.
        self.rooms.clear();
        self.refused = resolution.refused.union(&self.silence.nodes).copied().collect();
        self.adopt_members_lists(&hellos);
        let copies = copies(&hellos);
        self.protocol.compare(&copies);
        self.speakers = copies.into_keys().collect();
        self.mergers = hellos.iter().filter(|(_, h)| h.merges).map(|(&n, _)| n).collect();
        self.features = Features::of(&hellos);
        self.disk_troubles.clear();
        let list = |h: &Hello| ListId { ring: h.list_ring, step: h.list_step };
        self.note_lists(hellos.iter().map(|(&node, hello)| (node, list(hello))).collect());
        self.diskless = hellos.iter().filter(|(_, h)| !h.storage_ok).map(|(&n, _)| n).collect();
        if resolution.refused.contains(&local) {
            self.note_fork();
            self.phase = Phase::Refused;
            self.coordinator = resolution.coordinator;
            return;
        }
        if resolution.holders.first() == Some(&local) && !resolution.takers.is_empty() {
            self.send_state();
        }
        if resolution.takers.contains(&local) {
            self.send_rejoin();
        }
        self.phase = Phase::Exchange(Box::new(Exchange {
            hellos,
            resolution,
            state: None,
            parts_bytes: 0,
            rejoined: BTreeMap::new(),
            secrets: Vec::new(),
        }));
        self.begin_waiting();
        self.check_exchange();
    }

    fn check_exchange(&mut self) {
        let Phase::Exchange(e) = &self.phase else { return };
        if !e.missing().is_empty() {
            return;
        }
        let Phase::Exchange(mut e) = std::mem::replace(&mut self.phase, Phase::Waiting) else {
            return;
        };
        self.transfer.exclude_unreached(&mut e.resolution, e.parts_bytes);
        self.refused.extend(&e.resolution.refused);
        if e.resolution.refused.contains(&self.settings.local) {
            self.phase = Phase::Refused;
            self.coordinator = e.resolution.coordinator;
            return;
        }
        e.rejoined.retain(|node, _| e.resolution.takers.contains(node));
        let taker = e.resolution.takers.contains(&self.settings.local);
        let before = self.replica.clone();
        if let (Some(state), true) = (&e.state, taker)
            && let Err(error) = self.replica.adopt(state)
        {
            // The holder wrote it, so this is damage on the way that the ring did not see.
            self.out.push(Effect::Warn(format!("the cluster's CIB cannot be read: {error}")));
            self.phase = Phase::Refused;
            return;
        }
        if let (Some(state), true) = (&e.state, taker) {
            self.note_size(state.cib.len());
        }
        self.report_dropped(&before);
        self.note_yielded((before.version().configuration(), before.chain()));
        self.authority.synchronized(&e.hellos);
        self.keep_removed_nodes();
        self.go_on_counting(&e.hellos);
        // Where a member of this ring was heard late, the count of its messages goes on.
        let holder = e.resolution.holders.first().and_then(|h| e.hellos.get(h));
        self.position = holder
            .and_then(|h| h.position.as_ref())
            .map(|p| (ring_from_wire(p.ring.as_ref()), p.applied));
        for hello in e.resolution.holders.iter().filter_map(|h| e.hellos.get(h)) {
            self.last_quorate = self.last_quorate.max(hello.last_quorate);
        }
        for (&node, hello) in &e.hellos {
            if let Some((version, _)) = links_from_wire(&hello.links).next()
                && !e.resolution.takers.contains(&node)
                && !self.transfer.is_excluded(node)
            {
                self.stored.insert(node, version);
            }
        }
        self.note_doubts(holder, &e.hellos);
        self.recall_restarts(&e.hellos, &e.resolution.holders);
        self.merge_memories(&e.hellos, &e.resolution);
        self.take_own_knowledge(&e.rejoined, &e.hellos);
        e.state.iter().for_each(|state| self.take_secrets(&state.secrets));
        self.take_secrets(&e.secrets);
        let left = e
            .resolution
            .holders
            .iter()
            .filter_map(|h| e.hellos.get(h))
            .flat_map(|h| h.left.iter().map(|&n| NodeId(n)))
            .collect();
        self.left.clear();
        let restarts = |h: &Hello| h.leaving && h.restarts.unwrap_or(true);
        let going = e.hellos.iter().filter(|(_, h)| restarts(h)).map(|(&n, _)| n).collect();
        self.settle(&left, &going, e.resolution.coordinator, e.resolution.cold, taker);
    }

    /// No client is to see the version go back: the count of the status goes on from the highest that any member
    /// may have shown. A release that does not tell its own would not do the same, so nobody does then.
    fn go_on_counting(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let current = self.replica.version();
        let shown = |hello: &Hello| {
            let (version, _) = links_from_wire(&hello.links).next()?;
            let count = hello.num_updates?;
            Some(if version == current.configuration() { count } else { 0 })
        };
        let shown: Option<Vec<u64>> = hellos.values().map(shown).collect();
        self.alike = shown.is_some();
        if let Some(highest) = shown.and_then(|counts| counts.into_iter().max()) {
            self.replica.count_from(highest);
        }
    }

    /// A node is the authority on its own operation history and transient attributes: those of a
    /// member that comes from elsewhere replace what was known of it. A daemon that has just
    /// started knows nothing, so that its node is probed.
    fn take_own_knowledge(
        &mut self,
        rejoined: &BTreeMap<NodeId, Element>,
        hellos: &BTreeMap<NodeId, Hello>,
    ) {
        let names: BTreeMap<NodeId, String> =
            hellos.keys().map(|&n| (n, self.name_of(n))).collect();
        let fresh = |n: &NodeId| hellos.get(n).is_some_and(|h| h.position.is_none());
        self.replica.update_status(|cib| {
            for (node, hello) in hellos {
                if fresh(node) {
                    status::start_afresh(cib, *node, &names[node], &hello.boot);
                }
                status::set_boot(cib, *node, &names[node], &hello.boot);
            }
            for (&node, known) in rejoined.iter().filter(|(n, _)| !fresh(n)) {
                let own = |c: &Element| matches!(c.name(), "lrm" | "transient_attributes");
                let state = status::node_state_mut(cib, node, &names[&node]);
                state.retain(|c| !own(c));
                known.children().filter(|c| own(c)).for_each(|c| state.push(c.clone()));
            }
            // Said by the daemon that is there now: what was known may be of the one before an upgrade.
            for (node, hello) in hellos.iter().filter(|(_, h)| !h.feature_set.is_empty()) {
                status::node_state_mut(cib, *node, &names[node]);
                status::set_transient(cib, &names[node], "#feature-set", Some(&hello.feature_set));
            }
        });
    }

    /// The coordinator of a view that nobody joined: the old one, or the lowest that can.
    fn next_coordinator(&self) -> Option<NodeId> {
        let members = &self.view.as_ref()?.members;
        if let Some(old) = self.coordinator.filter(|c| members.contains(c)) {
            return Some(old);
        }
        let able = members.iter().find(|m| !self.refused.contains(m));
        self.fittest().or(able.copied())
    }

    /// In step from here on: the status follows the view, and the coordinator starts afresh.
    /// `going`: whose daemon is the one that said that it ends, if it did. `taken`: this replica is another's.
    fn settle(
        &mut self,
        left: &BTreeSet<NodeId>,
        going: &BTreeSet<NodeId>,
        coordinator: Option<NodeId>,
        cold: bool,
        taken: bool,
    ) {
        let Some(view) = self.view.clone() else { return };
        let was_quorate = std::mem::replace(&mut self.quorate, view.quorate);
        self.write_membership(&view, left, going, coordinator);
        if self.coordinator != coordinator
            && let Some(dc) = coordinator
        {
            let name = self.name_of(dc);
            self.event("dc", &name, "", format!("{name} coordinates"));
        }
        self.coordinator = coordinator;
        // No place in the order of a ring is counted twice: equal positions mean equal replicas.
        let before = self.position.filter(|(ring, _)| *ring == view.ring);
        self.position = Some((view.ring, before.map_or(0, |(_, applied)| applied + 1)));
        if view.quorate {
            self.last_quorate = view.ring.seq;
        }
        self.note_holds(&view, was_quorate, cold);
        self.note_lease(was_quorate, view.quorate);
        self.phase = Phase::InStep;
        self.begin_era(&view, taken);
        self.cold = cold;
        self.lay_down_duty();
        self.duty = self.is_coordinator().then(|| Duty::new("the membership has changed"));
        self.note_newcomers();
        self.take_up_jobs();
        self.execute_held();
        if self.eras {
            self.share_nodes();
        }
        self.ask_again();
        self.testify();
        if self.stopping.is_some()
            && !status::is_shutting_down(self.replica.cib(), self.settings.local)
        {
            self.ask_for_shutdown();
        }
        self.announce_restart();
    }

    fn write_membership(
        &mut self,
        view: &View,
        left: &BTreeSet<NodeId>,
        going: &BTreeSet<NodeId>,
        coordinator: Option<NodeId>,
    ) {
        let nodes = self.settings.nodes.clone();
        let (refused, silent, alike) = (&self.refused, &self.silence.nodes, self.alike);
        let fencing = property_is_on(self.replica.cib(), "stonith-enabled", true);
        let gone = if view.quorate && !fencing { Standing::Leased } else { Standing::Lost };
        let has_leases = alike && self.relies_on_leases() && !self.needs_confirmation();
        self.replica.update_status(|cib| {
            let leases_begin = has_leases && view.quorate && cib.attr("have-quorum") == Some("0");
            cib.set_attr("have-quorum", if view.quorate { "1" } else { "0" });
            match coordinator {
                Some(dc) => cib.set_attr("dc-uuid", dc.to_string()),
                None => {
                    cib.remove_attr("dc-uuid");
                }
            }
            for (&node, name) in &nodes {
                let now = match status::standing(cib, node) {
                    None if alike && silent.contains(&node) => {
                        // Whoever knew what it runs has started afresh.
                        status::set_standing(cib, node, name, Standing::Member);
                        gone
                    }
                    // Its time to stop everything was over before it was heard again.
                    Some(Standing::Lost)
                        if alike
                            && refused.contains(&node)
                            && !status::is_known_to_run(cib, node) =>
                    {
                        continue;
                    }
                    // It takes no part, so nobody could stop what it was running.
                    Some(Standing::Member | Standing::Lost | Standing::Leased)
                        if refused.contains(&node) =>
                    {
                        gone
                    }
                    // Its guardian gives its services the time that was announced.
                    Some(Standing::Away) if alike && refused.contains(&node) => continue,
                    _ if refused.contains(&node) => Standing::Pending,
                    Some(Standing::Away) if going.contains(&node) => continue,
                    _ if view.members.contains(&node) => Standing::Member,
                    Some(Standing::Member | Standing::Pending) if left.contains(&node) => {
                        Standing::Left
                    }
                    Some(Standing::Member) => gone,
                    Some(Standing::Pending) => Standing::Lost,
                    Some(Standing::Leased) if !view.quorate => Standing::Lost,
                    // It was lost without a quorum. Only the end of a lease erases what it ran.
                    Some(Standing::Lost) if leases_begin && status::is_known_to_run(cib, node) => {
                        Standing::Leased
                    }
                    _ => continue,
                };
                status::set_standing(cib, node, name, now);
            }
        });
    }

    /// Takes a message: at once, or later if not in step.
    pub(super) fn on_message(&mut self, from: NodeId, body: Body) {
        if self.on_join_message(from, &body) {
            return;
        }
        match self.phase {
            Phase::InStep => {
                let bytes = body.encoded_len();
                self.deliver(from, body);
                self.note_delivered(bytes, from == self.settings.local);
            }
            Phase::Refused => {}
            Phase::Waiting | Phase::Hellos(_) | Phase::Exchange(_) => {
                if self.held.len() < MAX_HELD {
                    self.held.push(Delivered::Message(from, Box::new(body)));
                }
            }
        }
    }

    fn execute_held(&mut self) {
        for delivered in std::mem::take(&mut self.held) {
            match delivered {
                Delivered::Message(from, body) => self.deliver(from, *body),
                Delivered::Gap => self.deliver_gap(),
            }
        }
    }
}
