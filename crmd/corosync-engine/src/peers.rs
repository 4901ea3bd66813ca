//! The processes in the group, and which of them have fallen silent.
//!
//! Corosync keeps a stopped process in the group. Silence is counted in this node's own heartbeats that have come back,
//! not in time, so a stalled ring or a pause of this daemon never makes a healthy peer look silent.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;

use crate::Process;
use crate::wire::Frame;

#[derive(Default)]
struct Peer {
    /// The incarnation and serial number of its last frame.
    last: Option<(u64, u64)>,
    missed_heartbeats: u32,
    /// Its last frame could not be opened.
    is_unauthentic: bool,
}

#[derive(Default)]
pub struct Peers(BTreeMap<Process, Peer>);

impl Peers {
    pub fn set_members(&mut self, members: &BTreeSet<Process>) {
        self.0.retain(|process, _| members.contains(process));
        for process in members {
            self.0.entry(*process).or_default();
        }
    }

    pub fn all(&self) -> impl Iterator<Item = Process> + '_ {
        self.0.keys().copied()
    }

    pub fn contains(&self, process: Process) -> bool {
        self.0.contains_key(&process)
    }

    pub fn has_process_on(&self, node: NodeId) -> bool {
        self.all().any(|process| process.node == node)
    }

    /// Records an authentic frame. Returns false if it is a replay, or from outside the group.
    pub fn accept(&mut self, from: Process, frame: &Frame) -> bool {
        let Some(peer) = self.0.get_mut(&from) else { return false };
        if peer
            .last
            .is_some_and(|(start, serial)| start != frame.incarnation || serial >= frame.serial)
        {
            return false;
        }
        *peer = Peer { last: Some((frame.incarnation, frame.serial)), ..Peer::default() };
        true
    }

    pub fn note_unauthentic(&mut self, from: Process) {
        self.0.entry(from).and_modify(|peer| peer.is_unauthentic = true);
    }

    pub fn unauthentic(&self) -> impl Iterator<Item = Process> + '_ {
        self.0.iter().filter(|(_, peer)| peer.is_unauthentic).map(|(process, _)| *process)
    }

    /// An own heartbeat has come back.
    pub fn count_heartbeat(&mut self, local: Process) {
        for (_, peer) in self.0.iter_mut().filter(|(process, _)| **process != local) {
            peer.missed_heartbeats = peer.missed_heartbeats.saturating_add(1);
        }
    }

    /// The processes that have missed more than `limit` heartbeats.
    pub fn silent(&self, limit: u32) -> impl Iterator<Item = Process> + '_ {
        self.0
            .iter()
            .filter(move |(_, peer)| peer.missed_heartbeats > limit)
            .map(|(process, _)| *process)
    }
}
