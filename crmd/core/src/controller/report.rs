//! What the controller says about itself.

use crm_api::proto::{self, Member, StateReply, Version as WireVersion};
use crm_core::cib::remote::remote_resources;
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::{FencingUnderWay, Result as OpResult};

use super::Controller;
use super::membership::Phase;
use super::status::{self, Standing, property, property_is_on};

/// How an operation ended, in a few words.
pub(super) fn outcome_word(result: &OpResult) -> String {
    match result.status {
        1 => "cancelled".into(),
        2 => "timed out".into(),
        3 => "not supported".into(),
        7 => "not installed".into(),
        0 | 4 => match result.rc {
            0 => "ok".into(),
            7 => "not running".into(),
            8 => "promoted".into(),
            rc => format!("failed with {rc}"),
        },
        other => format!("error {other}"),
    }
}

impl Controller {
    /// Membership, coordinator, and what the controller is doing.
    pub(super) fn state_reply(&self) -> StateReply {
        let version = self.replica.version();
        let view = self.view.as_ref();
        let members = self
            .settings
            .nodes
            .iter()
            .map(|(&id, name)| {
                let online = view.is_some_and(|v| v.members.contains(&id));
                let standing = status::standing(self.replica.cib(), id);
                let pending = online && !(self.is_in_step() && standing == Some(Standing::Member));
                let daemon_version = self.features.version_of(id).to_string();
                Member { id: id.0, name: name.clone(), online, pending, daemon_version }
            })
            .collect();
        let controller = self.state_word().to_string();
        StateReply {
            cluster_name: self.settings.cluster_name.clone(),
            local_node: self.name_of(self.settings.local),
            dc: self.coordinator.map(|c| self.name_of(c)).unwrap_or_default(),
            quorate: view.is_some_and(|v| v.quorate),
            members,
            dc_controller: if self.is_coordinator() { controller.clone() } else { String::new() },
            controller,
            idle: self.is_idle(),
            version: Some(WireVersion {
                admin_epoch: version.admin_epoch,
                epoch: version.epoch,
                num_updates: version.num_updates,
            }),
            troubles: self.troubles(),
            fencing: self.fencing_in_words(&self.fencing_under_way()),
            device: self.device.clone(),
            ring_seq: self.ring().seq,
            daemon_version: self.settings.version.clone(),
            incarnation: self.settings.incarnation.clone(),
            trials: self.trials(),
            ring: None,
            needed_for_quorum: None,
        }
    }

    /// Fencing under way with the names that clients know.
    pub(super) fn fencing_in_words(&self, all: &[FencingUnderWay]) -> Vec<proto::FencingUnderWay> {
        let words = |one: &FencingUnderWay| proto::FencingUnderWay {
            target: one.target.clone(),
            action: one.action.clone(),
            client: one.client.clone(),
            executor: self.name_of(NodeId(one.executor)),
        };
        all.iter().map(words).collect()
    }

    fn state_word(&self) -> &'static str {
        match (&self.phase, &self.duty) {
            (Phase::Waiting, _) => "S_STARTING",
            (Phase::Hellos(_) | Phase::Exchange(_), _) => "S_PENDING",
            (Phase::Refused, _) => "S_PENDING",
            (Phase::InStep, Some(_)) if self.is_idle() => "S_IDLE",
            (Phase::InStep, Some(duty)) => {
                match duty.state(self.is_held(), self.has_pending()) {
                    // Not idle for another reason: a fencing job.
                    "S_IDLE" => "S_TRANSITION_ENGINE",
                    state => state,
                }
            }
            (Phase::InStep, None) if self.coordinator.is_none() => "S_ELECTION",
            (Phase::InStep, None) => "S_NOT_DC",
        }
    }

    /// Shows in every status what cluster.conf would have protected and is not.
    #[must_use]
    pub fn with_unprotected(mut self, unprotected: Vec<String>) -> Controller {
        self.unprotected = unprotected;
        self
    }

    /// The quorum device of this node has another word.
    pub fn device_says(&mut self, device: proto::QuorumDevice) {
        self.device = Some(device);
    }

    /// Why the cluster cannot act as it should, in words.
    fn troubles(&self) -> Vec<String> {
        let mut troubles = self.unprotected.clone();
        if let Some(device) = self.device.as_ref().filter(|device| device.in_trouble) {
            troubles.push(Trouble::QuorumDevice.text(&[&device.says]));
        }
        let cib = self.replica.cib();
        troubles.extend(self.silence_trouble());
        let is_silent = |node: &NodeId| self.silence.nodes.contains(node);
        if matches!(self.phase, Phase::Refused) && is_silent(&self.settings.local) {
            troubles.push(Trouble::TooSlow.text(&[]));
        } else if let Some(trouble) = self.transfer_trouble(self.settings.local) {
            troubles.push(trouble);
        } else if matches!(self.phase, Phase::Refused) {
            troubles.push(Trouble::ForkedHere.text(&[]));
        }
        for &node in &self.refused {
            if node != self.settings.local {
                let kind = if is_silent(&node) { Trouble::Hangs } else { Trouble::Forked };
                let text = kind.text(&[&self.name_of(node)]);
                troubles.push(self.transfer_trouble(node).unwrap_or(text));
            }
        }
        if let Some(view) = self.view.as_ref().filter(|v| !v.quorate) {
            let votes = [view.votes, view.expected_votes].map(|votes| votes.to_string());
            troubles.push(Trouble::NoQuorum.text(&[&votes[0], &votes[1]]));
        }
        if let Some(error) = &self.storage_error {
            troubles.push(Trouble::OwnDisk.text(&[error]));
        }
        for &node in self.diskless.iter().filter(|n| **n != self.settings.local) {
            let name = self.name_of(node);
            troubles.push(match self.disk_troubles.get(&node) {
                Some(why) => Trouble::Disk.text(&[&name, why]),
                None => Trouble::SilentDisk.text(&[&name]),
            });
        }
        troubles.extend(self.size_trouble());
        troubles.extend(self.authority_trouble().or_else(|| self.commit_trouble()));
        troubles.extend(self.watchdog_troubles());
        let remote = cib.child("configuration").map(remote_resources).unwrap_or_default();
        troubles.extend(remote.iter().map(|id| Trouble::RemoteNode.text(&[id])));
        let late: Vec<&str> = self.lease.overrun().collect();
        if !late.is_empty() {
            troubles.push(Trouble::NotStopped.text(&[&late.join(", ")]));
        }
        troubles.extend(self.hold_troubles());
        let fencing = property_is_on(cib, "stonith-enabled", true);
        if !fencing && property(cib, "no-quorum-policy") == Some("ignore") {
            troubles.push(Trouble::NothingPrevents.text(&[]));
        }
        if self.relies_on_leases() && self.settings.nodes.len() > 1 {
            troubles.push(Trouble::FencingOff.text(&[]));
        }
        for (&node, name) in &self.settings.nodes {
            let trouble = status::node_state(cib, node).and_then(|s| s.attr("fence-trouble"));
            if let Some(trouble) = trouble {
                troubles.push(Trouble::CannotBeFenced.text(&[name, trouble]));
            }
            match status::standing(cib, node) {
                Some(Standing::Leased) if self.needs_confirmation() => {
                    troubles.push(Trouble::Unconfirmed.text(&[name, name]));
                }
                Some(Standing::Leased) => {
                    troubles.push(Trouble::Leased.text(&[name]));
                }
                Some(Standing::Away) => {
                    let minutes = status::away_seconds(cib, node).unwrap_or_default().div_ceil(60);
                    let minutes = minutes.to_string();
                    troubles.push(Trouble::Restarts.text(&[name, &minutes, name, name]));
                }
                Some(Standing::Lost) if fencing && trouble.is_none() && self.quorate => {
                    troubles.push(Trouble::NotYetFenced.text(&[name]));
                }
                Some(Standing::Lost) if !self.quorate && fencing => {
                    troubles.push(Trouble::NotFenced.text(&[name]));
                }
                _ => {}
            }
        }
        if self.is_held() && self.duty.is_some() {
            let members = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
            let missing = |(id, _): &(&NodeId, &String)| !members.contains(id);
            let names: Vec<_> =
                self.settings.nodes.iter().filter(missing).map(|(_, n)| n.as_str()).collect();
            if !names.is_empty() {
                troubles.push(Trouble::WaitingForNodes.text(&[&names.join(", ")]));
            }
        }
        if let Some(duty) = &self.duty {
            troubles.extend(duty.jobs.under_way());
            troubles.extend(duty.trouble.clone());
        }
        troubles
    }
}
