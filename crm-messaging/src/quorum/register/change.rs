//! Replacing the electorate: choosing a new one, storing and announcing it, and putting it in force.

use std::collections::BTreeSet;

use super::{InstalledView, Register};
use crate::group::{NodeId, RingId};
use crate::invariant;
use crate::quorum::electorate::MAX_CHOSEN;
use crate::quorum::{ChoiceId, Electorate, Electorates, TieBreaker};
use crate::totem::Time;

impl Register {
    // --- step 1: choosing ---

    /// Chooses a new electorate if one is due, and this node is the representative of a quorate view. `operational` is as
    /// in [`Register::on_statement`].
    pub fn tick(&mut self, operational: Option<RingId>, now: Time) {
        self.advance_claim_clock(now);
        if self.are_all_nodes_new() {
            self.put_in_force(self.node_list());
        }

        let Some(view) = self.quorate_view(operational) else { return };
        let has_pending_choice = self.known.chosen.iter().any(|it| it.id.ring == view.ring);
        if view.ring.representative != self.me || has_pending_choice {
            return;
        }

        // Unfinished choices of earlier views count until a later one is in force, even if that changes nothing.
        let wanted = self.wanted_electorate(&view, now);
        if !self.known.chosen.is_empty() || !wanted.is_equivalent_to(&self.in_force()) {
            self.choose(wanted, &view.members);
        }
    }

    /// The installed view, if it has quorum and its ring is Operational.
    fn quorate_view(&self, operational: Option<RingId>) -> Option<InstalledView> {
        self.view.as_ref().filter(|view| view.quorate && operational == Some(view.ring)).cloned()
    }

    /// Whether no listed node has an electorate. All machines are then new, and have the cluster.conf of a cluster whose
    /// node list was changed while it ran.
    fn are_all_nodes_new(&self) -> bool {
        let none = Electorates::default();
        if !self.is_new() || self.known != none || !self.listed.contains_key(&self.me) {
            return false;
        }

        self.listed.keys().all(|node| *node == self.me || self.others.get(node) == Some(&none))
    }

    /// The electorate that the options call for in this view.
    fn wanted_electorate(&self, view: &InstalledView, now: Time) -> Electorate {
        let in_force = self.in_force();
        let step = if in_force.id.ring == view.ring { in_force.id.step + 1 } else { 1 };

        let voters = self.wanted_voters(view, &in_force, now);
        let has_all_nodes = voters.len() == self.listed.len();
        let total = if has_all_nodes { self.config.expected_votes } else { self.votes_of(&voters) };

        Electorate {
            id: ChoiceId { ring: view.ring, step },
            chosen_by: view.members.clone(),
            voters: voters.iter().map(|node| (*node, self.votes_of_node(*node))).collect(),
            total,
            tie_breaker: self.wanted_tie_breaker(&view.members, &in_force),
            either: has_all_nodes && self.is_enough_for_either(total),
            list: self.list,
            device: self.options.device.map_or(0, |device| device.votes),
            ping: self.options.ping,
        }
    }

    /// The listed nodes, without those that `last_man_standing` or `allow_downscale` has stopped counting.
    fn wanted_voters(
        &self,
        view: &InstalledView,
        in_force: &Electorate,
        now: Time,
    ) -> BTreeSet<NodeId> {
        let options = &self.options;
        let mut voters: BTreeSet<NodeId> = self.listed.keys().copied().collect();

        // A node that has lost its vote regains it by becoming a member.
        if options.last_man_standing.is_some() || options.downscale_to.is_some() {
            voters.retain(|node| in_force.voters.contains_key(node) || view.members.contains(node));
        }

        if options.last_man_standing.is_some_and(|window| now.since(view.since) >= window) {
            voters.clone_from(&view.members);
        }

        if let Some(minimum) = options.downscale_to {
            for node in &self.left {
                let remaining = self.votes_of(&voters).saturating_sub(self.votes_of_node(*node));
                if remaining >= minimum {
                    voters.remove(node);
                }
            }
        }
        voters
    }

    /// The member that decides between two halves.
    fn wanted_tie_breaker(
        &self,
        members: &BTreeSet<NodeId>,
        in_force: &Electorate,
    ) -> Option<NodeId> {
        let mut candidates = members.clone();
        candidates.retain(|node| self.votes_of_node(*node) > 0);

        // With `model: ping` it must reach the ping nodes. If no member does, it stays the same.
        if self.options.ping {
            if candidates.iter().any(|node| self.reaches_ping_nodes(*node)) {
                candidates.retain(|node| self.reaches_ping_nodes(*node));
            } else if in_force.tie_breaker.is_some_and(|node| candidates.contains(&node)) {
                return in_force.tie_breaker;
            }
        }

        match self.options.tie_breaker.as_ref()? {
            TieBreaker::Lowest => candidates.pop_first(),
            TieBreaker::Highest => candidates.pop_last(),
            TieBreaker::FirstOf(preferred) => {
                let first = preferred.iter().copied().find(|node| candidates.contains(node));
                if self.options.ping { first.or(candidates.pop_first()) } else { first }
            }
        }
    }

    /// Adds a choice to the electorates that a view must win, if the view of these members may make it.
    fn choose(&mut self, choice: Electorate, members: &BTreeSet<NodeId>) {
        // Another partition may have put a later choice in force. An earlier one behind it would make the file invalid.
        let is_latest = self.known.all().all(|known| known.id < choice.id);
        // A representative that has missed a change of the node list must not undo it.
        let has_latest_list = choice.list >= self.known.list_in_force();
        let has_room = self.known.chosen.len() < MAX_CHOSEN;
        if !is_latest || !has_latest_list || !has_room {
            return;
        }

        let claimed = self.has_claim(members);
        let wins_both = self.wins_all(members, claimed) && self.wins(&choice, members, claimed);
        if wins_both && self.binds_outsiders(&choice, members) {
            self.known.chosen.push(choice);
        }
    }

    /// Whether no group can win an old electorate without one of these members, which will know of the choice.
    ///
    /// That holds for a majority, but not always for a view that has won with the quorum device, whose vote can later
    /// go to the other side. Nodes that are off or removed are no threat, and with `two_node` the other node is fenced.
    fn binds_outsiders(&self, choice: &Electorate, members: &BTreeSet<NodeId>) -> bool {
        let is_outsider = |node: &NodeId| {
            self.listed.contains_key(node) && !members.contains(node) && !self.off.contains(node)
        };

        self.may_be_in_force().all(|old| {
            let outsiders = old.voters.keys().copied().filter(is_outsider).collect();
            old.either || choice.counts_like(&old) || !old.is_won_by(&outsiders, true)
        })
    }

    // --- step 2: storing and announcing ---

    /// The text that has to be stored, if any. Call [`Register::stored`] when it is on disk.
    pub fn to_store(&mut self) -> Option<String> {
        if self.storing.is_some() || self.known == self.on_disk {
            return None;
        }

        // An unreadable file would keep the next daemon from starting. What is not stored is not advertised either.
        let text = self.known.to_string();
        if !invariant!(text.parse::<Electorates>().is_ok(), "unreadable electorates: {text}") {
            return None;
        }

        self.storing = Some(self.known.clone());
        Some(text)
    }

    /// Confirms that the text from [`Register::to_store`] is on disk.
    pub fn stored(&mut self) {
        if let Some(stored) = self.storing.take() {
            self.on_disk = stored;
            self.complete_choice();
        }
    }

    /// The statement for this node's probes: its stored electorates, and its claim on the quorum device.
    pub fn statement(&self) -> String {
        self.on_disk.to_string() + &self.claim_statement()
    }

    /// Handles the statement in another node's probe. A small probe has an empty one.
    ///
    /// `operational` is the installed ring, if this node is Operational in it. Only then does it adopt a choice, because
    /// a ballot that it has already cast for another view would ignore that choice.
    pub fn on_statement(&mut self, from: NodeId, statement: &[u8], operational: Option<RingId>) {
        let Ok(statement) = std::str::from_utf8(statement) else { return };
        if statement.is_empty() {
            return;
        }
        let Ok(theirs) = self.extract_claim(from, statement).parse::<Electorates>() else { return };

        if let Some(in_force) = &theirs.in_force
            && self.is_later_than_in_force(in_force.id)
        {
            self.put_in_force(in_force.clone());
        }

        if let Some(view) = self.quorate_view(operational)
            && view.ring.representative == from
        {
            for choice in theirs.chosen.iter().filter(|choice| choice.id.ring == view.ring) {
                self.adopt_choice(choice, &view.members);
            }
        }

        self.others.insert(from, theirs);
        self.complete_choice();
    }

    /// Adopts a choice that the representative has made in the installed view.
    fn adopt_choice(&mut self, choice: &Electorate, members: &BTreeSet<NodeId>) {
        let is_known = self.known.chosen.iter().any(|known| known.id == choice.id);
        // A voter must have the node list first: the nodes that could send it later may be leaving.
        let lacks_list = choice.list > self.list && choice.voters.contains_key(&self.me);

        if !is_known && !lacks_list && self.is_later_than_in_force(choice.id) {
            self.choose(choice.clone(), members);
        }
    }

    // --- step 3: putting in force ---

    /// Puts in force the latest choice that all members of its view have stored.
    fn complete_choice(&mut self) {
        let completed =
            self.known.chosen.iter().rfind(|choice| {
                choice.chosen_by.iter().all(|node| self.has_stored(*node, choice.id))
            });

        if let Some(choice) = completed.cloned() {
            self.put_in_force(choice);
        }
    }

    fn has_stored(&self, node: NodeId, choice: ChoiceId) -> bool {
        let stored = if node == self.me { Some(&self.on_disk) } else { self.others.get(&node) };
        stored.is_some_and(|stored| stored.all().any(|electorate| electorate.id == choice))
    }

    fn is_later_than_in_force(&self, choice: ChoiceId) -> bool {
        self.known.in_force.as_ref().is_none_or(|in_force| choice > in_force.id)
    }

    fn put_in_force(&mut self, electorate: Electorate) {
        self.rules_changed = true;
        self.known.chosen.retain(|choice| choice.id > electorate.id);
        self.known.in_force = Some(electorate);
    }
}
