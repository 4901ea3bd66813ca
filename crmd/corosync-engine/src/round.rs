//! The two-phase round that forms a view.
//!
//! Its state follows from the ordered frames alone, so all processes agree on it. Any change of the group or ring
//! discards it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;

use crate::Process;
use crate::wire::{Enter, Offer, mix};

/// A view that all offers lead to.
pub struct Proposal {
    /// The digest of the offers.
    pub id: u64,
    /// Its ring number: the highest that a member has offered.
    pub number: u64,
    /// The members, one process for each node.
    pub members: BTreeMap<Process, Offer>,
    /// Processes that have made an offer and are not admitted.
    pub refused: BTreeSet<Process>,
    pub entered: BTreeMap<NodeId, Enter>,
}

impl Proposal {
    fn new(mut offers: BTreeMap<Process, (Offer, u64)>) -> Proposal {
        let id = offers.values().fold(0, |digest, (_, frame)| mix(digest, *frame));
        // Node lists can differ, so one process decides for all.
        let rank = |(process, (offer, _)): &(&Process, &(Offer, u64))| {
            (offer.list, offer.is_quorate, offer.is_established, Reverse(**process))
        };
        let mut ranked: Vec<_> = offers.iter().collect();
        ranked.sort_by_key(|entry| Reverse(rank(entry)));
        let mut open: BTreeSet<u32> =
            ranked.iter().take(1).flat_map(|(_, (offer, _))| &offer.accepts).copied().collect();
        let refused: BTreeSet<Process> = ranked
            .iter()
            .map(|(process, _)| **process)
            .filter(|process| !open.remove(&process.node.0))
            .collect();
        offers.retain(|process, _| !refused.contains(process));
        let members: BTreeMap<Process, Offer> =
            offers.into_iter().map(|(process, (offer, _))| (process, offer)).collect();
        let number = members.values().map(|offer| offer.number).max().unwrap_or(0);
        Proposal { id, number, members, refused, entered: BTreeMap::new() }
    }

    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.members.keys().map(|process| process.node).collect()
    }
}

pub enum Round {
    /// The last round is complete.
    Done,
    /// Offers are collected, each with the hash of its frame.
    Offers(BTreeMap<Process, (Offer, u64)>),
    /// The members confirm the proposal.
    Entering(Proposal),
}

impl Round {
    pub fn new() -> Round {
        Round::Offers(BTreeMap::new())
    }

    /// Records an offer. Outside the first phase it starts a new round.
    pub fn offer(
        &mut self,
        from: Process,
        offer: Offer,
        frame: u64,
        mut group: impl Iterator<Item = Process>,
    ) {
        let mut offers = match std::mem::replace(self, Round::Done) {
            Round::Offers(offers) => offers,
            Round::Done | Round::Entering(_) => BTreeMap::new(),
        };
        offers.insert(from, (offer, frame));
        let is_silent = |process: Process| {
            offers.values().any(|(offer, _)| offer.silent.contains(&process.packed()))
        };
        let is_complete = group.all(|process| offers.contains_key(&process) || is_silent(process));
        *self = if is_complete {
            Round::Entering(Proposal::new(offers))
        } else {
            Round::Offers(offers)
        };
    }

    /// Records a confirmation. Returns the proposal once all its members have confirmed it.
    pub fn enter(&mut self, from: Process, enter: Enter) -> Option<Proposal> {
        let Round::Entering(proposal) = self else { return None };
        if enter.round == proposal.id && proposal.members.contains_key(&from) {
            proposal.entered.insert(from.node, enter);
        }
        if proposal.entered.len() < proposal.members.len() {
            return None;
        }
        match std::mem::replace(self, Round::Done) {
            Round::Entering(proposal) => Some(proposal),
            Round::Done | Round::Offers(_) => None,
        }
    }

    /// Whether the round cannot complete without this process.
    pub fn awaits(&self, process: Process) -> bool {
        match self {
            Round::Done => false,
            Round::Offers(offers) => {
                let is_excused =
                    offers.values().any(|(offer, _)| offer.silent.contains(&process.packed()));
                !offers.contains_key(&process) && !is_excused
            }
            Round::Entering(proposal) => {
                proposal.members.contains_key(&process)
                    && !proposal.entered.contains_key(&process.node)
            }
        }
    }
}
