//! Which changes of the configuration this partition accepts.
//!
//! It accepts all that can be acknowledged. Otherwise, a partition that may run resources accepts provisionally what it
//! needs for that: holds, repairs of fencing, and records. Under `no-quorum-policy=ignore` it accepts other changes too. A node that
//! waits for its peer after a boot accepts holds and repairs of fencing.

use std::sync::OnceLock;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::{Element, Version, restart};
use crm_core::model::change::resources;
use crm_core::model::ownership::Purpose;
use crm_messaging::group::NodeId;

use crate::controller::LastRun;
use crate::controller::cib::configuration::has_resources;
use crate::controller::context::Context;
use crate::controller::membership::Capability;
use crate::replication::Closed;

/// Within this time, a daemon that has replaced another one finds the peers that are running.
const REJOINING: Duration = Duration::from_secs(15);

/// What the client of a change is promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// No later partition acts without it (C1).
    Acknowledged,
    /// It is on the working disks of this partition, and is merged when the others return (C7).
    Provisional,
}

/// A client's change, as far as its acceptance depends on it.
#[derive(Clone, Debug)]
pub struct Edit {
    /// The configuration before and after it; none if it is not limited to that section.
    sections: Option<[Element; 2]>,
    /// Determining it takes time, and is rarely necessary.
    purpose: OnceLock<Purpose>,
    /// It has a confirmation timeout or ends one, which two partitions could decide differently.
    pub involves_confirmation: bool,
}

impl Edit {
    /// The change from one document to another.
    pub fn between(before: &Element, after: &Element) -> Edit {
        let sections =
            before.child("configuration").cloned().zip(after.child("configuration").cloned());
        let keeps_root =
            ["validate-with", "admin_epoch"].iter().all(|it| before.attr(it) == after.attr(it));
        Edit {
            sections: sections.filter(|_| keeps_root).map(Into::into),
            purpose: OnceLock::new(),
            involves_confirmation: false,
        }
    }

    /// A change whose purpose does not depend on its content.
    pub fn with_purpose(purpose: Purpose) -> Edit {
        Edit { sections: None, purpose: purpose.into(), involves_confirmation: false }
    }

    /// Whether it requests the restart of anything but a fence device.
    fn requests_restart(&self) -> bool {
        let Some([before, after]) = &self.sections else { return false };
        let earlier = restart::requests(before);
        let is_device = |id: &str| {
            resources(after)
                .get(id)
                .is_some_and(|resource| resource.attr("class") == Some("stonith"))
        };

        restart::requests(after).into_iter().any(|id| !earlier.contains(&id) && !is_device(id))
    }

    fn purpose(&self) -> Purpose {
        let compare = |[before, after]: &[Element; 2]| Purpose::of(before, after);
        *self.purpose.get_or_init(|| self.sections.as_ref().map_or(Purpose::Other, compare))
    }
}

impl Context {
    /// Whether this partition has an open era, or quorum where the members use no eras.
    pub fn may_commit(&self) -> bool {
        self.has_quorum() && self.closed_era().is_none()
    }

    /// Why no era is open, if the members use eras.
    pub(super) fn closed_era(&self) -> Option<Closed> {
        self.all_support(Capability::Eras).then(|| self.cib.closed())?
    }

    /// Whether a commit can be acknowledged now, or why not.
    pub fn check_writable(&self) -> Result<(), String> {
        if !self.all_support(Capability::Release04) {
            self.check_own_disk()?;
        }
        if !self.is_in_sync() {
            return Err("this node has not joined the cluster yet".into());
        }
        if !self.may_commit() {
            return Err(self.why_read_only());
        }
        if self.all_support(Capability::Eras) && !self.cib.has_enough_disks() {
            self.check_own_disk()?;
            return Err(
                "too few nodes can write to their disks; 'crm status' shows which cannot, and why"
                    .into(),
            );
        }
        Ok(())
    }

    /// For changes that this node has to store itself.
    pub fn check_own_disk(&self) -> Result<(), String> {
        let failed = |error| Err(format!("the disk of this node cannot be written: {error}"));
        self.cib.disk_error().map_or(Ok(()), failed)
    }

    /// Whether this partition may make provisional commits. A node of an older release would not merge them.
    pub fn may_commit_provisionally(&self) -> bool {
        let is_older = |node: &NodeId| self.membership.capabilities().predates_release_04(*node);
        let waits_with_resources =
            || has_resources(self.document()) && self.outdated_warning().is_some();
        self.is_in_sync()
            && self.all_support(Capability::Release04)
            && !self.nodes().keys().any(is_older)
            && (self.may_run_services() || waits_with_resources())
    }

    /// A partition that cannot start a resource does not stop it in order to start it.
    pub fn check_restarts(&self, edit: &Edit) -> Result<(), String> {
        let condition = self.condition_for_recovery();
        match condition.filter(|_| edit.requests_restart()) {
            Some(condition) => Err(format!(
                "nothing was restarted, because it could not be started again before {condition}. 'crm status' shows how to continue"
            )),
            None => Ok(()),
        }
    }

    /// Whether any change can be accepted now, or why not.
    pub fn check_accepts_changes(&self) -> Result<(), String> {
        self.accept(&Edit::with_purpose(Purpose::Recovery)).map(drop)
    }

    /// On which terms a change is accepted now, or why it is not.
    pub fn accept(&self, edit: &Edit) -> Result<Acceptance, String> {
        let Err(why) = self.check_writable() else { return Ok(Acceptance::Acknowledged) };
        let is_accepted = self.may_commit_provisionally()
            && !edit.involves_confirmation
            && match edit.purpose() {
                Purpose::Recovery => true,
                Purpose::Record => self.may_run_services() && !self.is_in_fence_race(),
                Purpose::Other => self.ignores_quorum(),
            };
        if is_accepted { Ok(Acceptance::Provisional) } else { Err(why) }
    }

    /// Whether a node that has to be fenced could still fence this partition instead. Nothing is promoted meanwhile. A
    /// primary that recorded its replica as outdated would continue without it, and that replica would never learn of it.
    fn is_in_fence_race(&self) -> bool {
        !self.may_commit() && !self.unclean_nodes().is_empty()
    }

    fn members_with_disks(&self) -> impl Iterator<Item = NodeId> {
        self.membership.active_members().filter(|node| !self.cib.has_failed_disk(*node))
    }

    /// Whether a version is on every disk of this partition that works.
    pub fn is_stored_provisionally(&self, version: Version) -> bool {
        self.members_with_disks().all(|node| self.cib.has_stored(node, version))
    }

    /// The warning while there are provisional commits that cannot be acknowledged.
    pub fn provisional_warning(&self) -> Option<Trouble> {
        self.replica()
            .mark()
            .provisional
            .filter(|_| self.is_in_sync() && self.check_writable().is_err())?;
        let nodes: Vec<String> = self.members_with_disks().map(|node| self.name_of(node)).collect();
        let place = match &nodes[..] {
            [] => "only in memory, because no disk can be written".to_string(),
            [node] => format!("on one disk only, that of {node}"),
            _ => format!("only on the disks of {}", nodes.join(", ")),
        };
        Some(Trouble::Provisional { place })
    }

    /// What the client of a provisional change is told.
    pub fn provisional_notice(&self, edit: &Edit) -> Option<String> {
        let warning = self.provisional_warning()?;
        let condition =
            self.condition_for_recovery().filter(|_| edit.purpose() == Purpose::Recovery);
        Some(match condition {
            Some(condition) => {
                format!("{warning}. A stop or standby cannot be taken back before {condition}")
            }
            None => warning.to_string(),
        })
    }

    /// The warning while this partition has quorum and still refuses changes.
    pub fn read_only_warning(&self) -> Option<Trouble> {
        let lacks_disks =
            || self.may_commit_provisionally() && self.may_commit() && !self.cib.has_enough_disks();
        let warning = self.obstacle().or_else(|| lacks_disks().then_some(Trouble::TooFewDisks));
        warning.filter(|_| !(self.ignores_quorum() && self.may_commit_provisionally()))
    }

    /// Why a partition with quorum has no era.
    fn obstacle(&self) -> Option<Trouble> {
        if !self.has_quorum() || !self.is_in_sync() {
            return None;
        }
        Some(match self.closed_era()? {
            Closed::NoView => return None,
            Closed::Unsure(nodes) if self.may_commit_provisionally() && !self.ignores_quorum() => {
                Trouble::LimitedChanges { nodes: self.roster.names(&nodes) }
            }
            Closed::Unsure(nodes) => Trouble::MayHaveCommits { nodes: self.roster.names(&nodes) },
            Closed::Unknown(nodes) if nodes.is_empty() => Trouble::LostCopies,
            Closed::Unknown(nodes) => Trouble::LostCopy { nodes: self.roster.names(&nodes) },
        })
    }

    /// Whether this daemon has only just replaced another one, so that the absence of its peers means nothing yet.
    fn is_rejoining(&self) -> bool {
        self.settings().last_run != LastRun::Left
            && !self.authority.has_met
            && self.now.mono < REJOINING
    }

    /// The reason that a client gets when this partition may not commit.
    pub fn why_read_only(&self) -> String {
        if self.is_rejoining() {
            return "the daemon of this node has just restarted, and has not rejoined the cluster yet: try again in a few \
                    seconds"
                .into();
        }

        self.obstacle().map(|why| why.to_string()).unwrap_or_else(|| {
            "this partition has no quorum, so nothing can be committed here: bring nodes back, or connect to \
             the other side"
                .into()
        })
    }
}
