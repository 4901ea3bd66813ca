//! Which changes of the configuration this partition accepts.
//!
//! A partition that can acknowledge commits accepts every change. Any other accepts some changes *provisionally*: they
//! are stored on its own disks only, and are merged when the other nodes return. That depends on the [`Purpose`]:
//!
//! - If it may run resources, it accepts what it needs for that: holds, repairs of fencing, and records of agents.
//! - Under `no-quorum-policy=ignore`, it accepts other changes too.
//! - A node that waits for its peer after a boot accepts holds and repairs of fencing.
//!
//! An *era* is comparable to a term in Raft. Commits are acknowledged only while one is open.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Duration;

use crm_api::trouble::Trouble;
use crm_core::cib::{Element, Version, restart};
use crm_core::model::change::resources;
use crm_core::model::ownership::Purpose;
use crm_core::model::status::{self, history};
use crm_messaging::group::NodeId;

use crate::controller::LastRun;
use crate::controller::cib::configuration::has_resources;
use crate::controller::context::Context;
use crate::replication::Closed;

/// Within this time, a daemon that has replaced another one finds the peers that are running.
const REJOINING: Duration = Duration::from_secs(15);

/// What the client of a change is promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acceptance {
    /// No later partition acts without the change (invariant C1).
    Acknowledged,
    /// The change is on the working disks of this partition, and is merged when the other nodes return (invariant C7).
    Provisional,
}

/// A client's change, as far as its acceptance depends on it.
#[derive(Clone, Debug)]
pub struct Edit {
    /// None if the change is not limited to the configuration section.
    sections: Option<Sections>,
    /// Computed on demand, because that takes time and is rarely necessary.
    purpose: OnceLock<Purpose>,
    /// The change starts or ends a confirmation timeout, which two partitions could decide differently.
    pub involves_confirmation: bool,
}

/// The configuration section before and after a change.
#[derive(Clone, Debug)]
struct Sections {
    before: Element,
    after: Element,
}

impl Sections {
    /// None if a document has no configuration, or if the schema or the `admin_epoch` changes too.
    fn of(before: &Element, after: &Element) -> Option<Sections> {
        let root_attributes = ["validate-with", "admin_epoch"];
        if root_attributes.iter().any(|name| before.attr(name) != after.attr(name)) {
            return None;
        }

        Some(Sections {
            before: before.child("configuration")?.clone(),
            after: after.child("configuration")?.clone(),
        })
    }
}

impl Edit {
    /// The change from one document to another.
    pub fn between(before: &Element, after: &Element) -> Edit {
        Edit {
            sections: Sections::of(before, after),
            purpose: OnceLock::new(),
            involves_confirmation: false,
        }
    }

    /// A change whose purpose does not depend on its content.
    pub fn with_purpose(purpose: Purpose) -> Edit {
        Edit { sections: None, purpose: purpose.into(), involves_confirmation: false }
    }

    /// The restarts that it newly requests. Each is a resource, or none for the restart of a clone on one node.
    fn restarts(&self) -> Vec<Option<&Element>> {
        let Some(Sections { before, after }) = &self.sections else { return Vec::new() };
        let earlier = restart::requests(before);

        let requested = restart::requests(after).into_iter().filter(|id| !earlier.contains(id));
        requested.map(|id| resources(after).get(id).copied()).collect()
    }

    /// The primitives that it requests to restart on all nodes.
    fn restarted_primitives(&self) -> BTreeSet<&str> {
        let parts = self.restarts().into_iter().flatten().flat_map(Element::descendants);
        parts.filter(|part| part.name() == "primitive").filter_map(Element::id).collect()
    }

    /// Whether it requests the restart of anything but a fence device.
    fn requests_restart(&self) -> bool {
        let is_device = |resource: &Element| resource.attr("class") == Some("stonith");
        self.restarts().into_iter().any(|resource| !resource.is_some_and(is_device))
    }

    fn purpose(&self) -> Purpose {
        *self.purpose.get_or_init(|| match &self.sections {
            Some(Sections { before, after }) => Purpose::of(before, after),
            None => Purpose::Other,
        })
    }
}

impl Context {
    /// Whether this partition has quorum and an open era.
    pub fn may_commit(&self) -> bool {
        self.has_quorum() && self.cib.closed().is_none()
    }

    /// Whether a commit can be acknowledged now, or why not.
    pub fn check_writable(&self) -> Result<(), String> {
        if !self.is_in_sync() {
            return Err("this node has not joined the cluster yet".into());
        }
        if !self.may_commit() {
            return Err(self.why_read_only());
        }

        if !self.cib.can_acknowledge() {
            // If the local disk is among the failed ones, its error is the more specific reason.
            self.check_own_disk()?;
            return Err(
                "too few nodes can write to their disks; 'crm status' shows which cannot, and why"
                    .into(),
            );
        }
        Ok(())
    }

    /// Fails if this node cannot write to its disk. For changes that this node has to store itself.
    pub fn check_own_disk(&self) -> Result<(), String> {
        match self.cib.disk_error() {
            Some(error) => Err(format!("the disk of this node cannot be written: {error}")),
            None => Ok(()),
        }
    }

    /// Whether this partition may make provisional commits.
    pub fn may_commit_provisionally(&self) -> bool {
        self.is_in_sync() && (self.may_run_services() || self.waits_to_start_resources())
    }

    /// Whether resources are configured, and this partition waits for absent nodes before it starts them.
    fn waits_to_start_resources(&self) -> bool {
        has_resources(self.document()) && self.outdated_warning().is_some()
    }

    /// Refuses the restart of a resource that this partition could not stop, or could not start again.
    pub fn check_restarts(&self, edit: &Edit) -> Result<(), String> {
        self.check_can_stop(edit)?;

        let Some(condition) = self.condition_for_recovery() else { return Ok(()) };
        if !edit.requests_restart() {
            return Ok(());
        }

        Err(format!(
            "nothing was restarted, because it could not be started again before {condition}. 'crm status' shows how to continue"
        ))
    }

    /// Nothing stops on a node whose daemon is restarting, so a restart would end without having stopped its resource.
    fn check_can_stop(&self, edit: &Edit) -> Result<(), String> {
        for state in status::away(self.document()) {
            let restarted = edit.restarted_primitives();
            let active = state.resources().filter(|history| history.is_active());
            let mut ids = active.map(|history| history::base(history.id()));

            if let Some((id, node)) = ids.find(|id| restarted.contains(id)).zip(state.name()) {
                return Err(format!(
                    "nothing was restarted, because {id} runs on {node}, whose daemon is restarting. Try again when {node} is back"
                ));
            }
        }
        Ok(())
    }

    /// Whether any change can be accepted now, or why not.
    pub fn check_accepts_changes(&self) -> Result<(), String> {
        self.accept(&Edit::with_purpose(Purpose::Recovery)).map(drop)
    }

    /// On which terms a change is accepted now, or why it is not.
    pub fn accept(&self, edit: &Edit) -> Result<Acceptance, String> {
        let Err(why) = self.check_writable() else { return Ok(Acceptance::Acknowledged) };
        if !self.may_commit_provisionally() || edit.involves_confirmation {
            return Err(why);
        }

        let is_accepted = match edit.purpose() {
            Purpose::Recovery => true,
            Purpose::Record => self.may_run_services() && !self.is_in_fence_race(),
            Purpose::Other => self.ignores_quorum(),
        };
        if is_accepted { Ok(Acceptance::Provisional) } else { Err(why) }
    }

    /// Whether a node that has to be fenced could still fence this partition instead.
    ///
    /// Nothing is promoted meanwhile, and records are refused: a primary that recorded its replica as outdated would
    /// continue without it, and the replica would never learn of that.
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
        let has_provisional_commits = self.replica().mark().provisional.is_some();
        if !has_provisional_commits || !self.is_in_sync() || self.check_writable().is_ok() {
            return None;
        }

        let nodes: Vec<String> = self.members_with_disks().map(|node| self.name_of(node)).collect();
        let place = match &nodes[..] {
            [] => "only in memory, because no disk can be written".to_string(),
            [node] => format!("on one disk only, that of {node}"),
            _ => format!("only on the disks of {}", nodes.join(", ")),
        };
        Some(Trouble::Provisional { place })
    }

    /// The message for the client of a provisional change.
    pub fn provisional_notice(&self, edit: &Edit) -> Option<String> {
        let warning = self.provisional_warning()?;

        if let Some(condition) = self.condition_for_recovery()
            && edit.purpose() == Purpose::Recovery
        {
            return Some(format!(
                "{warning}. A stop or standby cannot be taken back before {condition}"
            ));
        }
        Some(warning.to_string())
    }

    /// The warning while this partition has quorum and still refuses changes.
    pub fn read_only_warning(&self) -> Option<Trouble> {
        let warning = match self.obstacle() {
            Some(obstacle) => obstacle,
            None if self.lacks_only_disks() => Trouble::TooFewDisks,
            None => return None,
        };

        let accepts_changes_anyway = self.ignores_quorum() && self.may_commit_provisionally();
        if accepts_changes_anyway { None } else { Some(warning) }
    }

    /// Whether commits are provisional only because too few disks work.
    fn lacks_only_disks(&self) -> bool {
        self.may_commit_provisionally() && self.may_commit() && !self.cib.can_acknowledge()
    }

    /// Why a partition with quorum has no era.
    fn obstacle(&self) -> Option<Trouble> {
        if !self.has_quorum() || !self.is_in_sync() {
            return None;
        }

        Some(match self.cib.closed()? {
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

        if let Some(obstacle) = self.obstacle() {
            return obstacle.to_string();
        }

        "this partition has no quorum, so nothing can be committed here: bring nodes back, or connect to \
         the other side"
            .into()
    }
}
