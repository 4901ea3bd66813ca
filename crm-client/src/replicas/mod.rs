//! The copies of replicated data: the instances of promotable DRBD and MySQL clones.
//!
//! A [`Replicated`] is one such primitive, and has a [`Replica`] (a *copy*) for each node. The state of a copy combines
//! the CIB, the scheduler's plan, the DRBD state in its member's report, and the conditions that its agent reports.
//!
//! `all` builds the copies from the CIB and the plan, and then adds what is reported. `handover.rs` decides whether a
//! copy can take over. Most of the rest of this file puts the state of a copy into words.
//!
//! - A *report* is what a member's observer has found on its machine; see [`Observed`].
//! - A *condition* is a finding of an agent's monitor about a running instance. The daemon passes it on as a
//!   [`Trouble`].
//! - A copy is *banned* while a constraint of DRBD's fence handler or of the daemon forbids its promotion.
//! - The [`Verdict`] is whether the MySQL agent considers a replica promotable.

mod handover;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;

use crm_api::trouble::Trouble;
use crm_core::Score;
use crm_core::agents::{Facts, Manages};
use crm_core::model::ownership::{DRBD_CONSTRAINT, drbd_bans};
use crm_core::model::status::history::base;
use crm_core::scalar::condition::{Condition, RESYNC, Severity};
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cluster, Location, Node, NodeIx, Role, RscIx, View as _};
use crm_drbd::{Disk, Status};
use schemars::JsonSchema;
use serde::Serialize;

use crate::describe::ctime;
use crate::service::Observed;

pub use handover::{Departure, Hindrance};
pub use verdict::Verdict;

/// A replicated primitive.
#[derive(Clone, Debug, Default)]
pub struct Replicated {
    /// Its ID.
    pub id: String,
    /// The ID of its clone.
    pub clone: String,
    /// The name of its DRBD resource; none for a database.
    pub drbd: Option<String>,
    /// The cluster may start and promote it.
    pub is_managed: bool,
    /// The IDs of the clone, of what must run with it, and of everything in those.
    pub users: BTreeSet<String>,
    /// One for each node that the constraints allow.
    pub copies: Vec<Replica>,
}

/// Whether a node can run resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    /// It can.
    #[default]
    Available,
    /// It is online, but in standby or shutting down.
    Resting,
    /// It has left, or was fenced.
    Offline,
    /// It has yet to be fenced.
    Unclean,
}

/// The copy on one node.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    /// The node.
    pub node: String,
    /// Whether that node can run resources.
    pub presence: Presence,
    /// An instance runs there.
    pub is_active: bool,
    /// That instance is promoted.
    pub is_promoted: bool,
    /// That instance has failed, or serves nobody.
    pub is_failed: bool,
    /// The plan has an instance there.
    pub is_assigned: bool,
    /// A constraint rules out its promotion, because another node has continued without it.
    pub is_banned: bool,
    /// That constraint is the daemon's, which ends within seconds once the copy has caught up.
    pub is_banned_by_daemon: bool,
    /// None while DRBD is down there, or if the node's release does not report it.
    pub drbd: Option<Status>,
    /// Its node cannot read the state of DRBD.
    pub is_unreadable: bool,
    /// `Some` while it catches up. The inner value is the progress in percent, if that is known.
    pub resync: Option<Option<u8>>,
    /// For MySQL, whether its agent reports it as current.
    pub verdict: Verdict,
    /// What its monitor reports.
    pub conditions: Vec<Condition>,
}

/// The state of a DRBD resource on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct DrbdCopy {
    /// The primitive that manages it.
    pub resource: String,
    /// Its name in DRBD.
    pub name: String,
    /// The node.
    pub node: String,
    /// Whether it is primary there.
    pub primary: bool,
    /// DRBD's name for the worst state of its disks.
    pub disk: String,
    /// Whether it is connected to all peers.
    pub connected: bool,
    /// Whether it has all data. Unlike DRBD, this does not count a secondary that has missed writes.
    pub up_to_date: bool,
    /// While it is being resynchronized: the progress in percent.
    pub progress: Option<u8>,
    /// How much a resynchronization has yet to copy to it, or a verification has found to differ.
    pub out_of_sync_kib: Option<u64>,
    /// All of that in a few words.
    pub state: String,
}

impl Replica {
    /// Whether its DRBD disk has the newest data, as far as this copy shows. [`DrbdCopy::up_to_date`] also considers
    /// whether another copy is promoted.
    pub fn is_up_to_date(&self) -> bool {
        self.drbd.as_ref().is_some_and(|status| status.currency(self.is_banned).has_all_data())
    }

    /// Whether DRBD has paused its resynchronization.
    pub fn is_paused(&self) -> bool {
        self.drbd.as_ref().and_then(Status::resync_source).is_some_and(crm_drbd::Peer::is_paused)
    }

    /// The state of its DRBD disk, in words.
    fn describe_disk(&self, status: &Status) -> String {
        if status.is_client() {
            return "diskless on purpose".into();
        }

        let disk = status.disk();
        let has_consistent_data =
            matches!(disk, Disk::UpToDate | Disk::Consistent | Disk::Outdated);
        let may_have_diverged =
            has_consistent_data && !status.primary && status.abandoned_peer().is_some();

        // DRBD's own name for the disk's state is used unless it would hide that the data is not the primary's.
        if may_have_diverged {
            "possibly diverged".into()
        } else if status.differing_kib().is_some() {
            "different from the primary's".into()
        } else if matches!(disk, Disk::UpToDate) && !self.is_up_to_date() {
            "outdated".into()
        } else {
            disk.to_string()
        }
    }

    /// In words, that it is disconnected from all DRBD peers, or is still banned after it has reconnected.
    fn describe_isolation(&self, status: &Status) -> Option<String> {
        let is_connected = status.peers.iter().any(|peer| peer.is_connected());
        if !is_connected {
            return Some(match status.isolated_since {
                Some(time) => format!("disconnected since {} or earlier", ctime(time)),
                None => "disconnected".into(),
            });
        }

        let is_still_banned = self.is_banned && self.is_up_to_date();
        is_still_banned.then(|| "still banned from promotion".into())
    }

    /// The progress of its resynchronization, in words.
    fn describe_resync(&self, percent: Option<u8>) -> String {
        let Some(percent) = percent else { return "catching up".into() };

        // Only DRBD reports how much is left.
        let source = self.drbd.as_ref().and_then(Status::resync_source);
        let remainder = source.map(crm_drbd::conditions::remainder).unwrap_or_default();
        format!("catching up ({percent}% done{remainder})")
    }

    /// In words, that it is not promotable, with the conditions that may explain why.
    fn describe_not_promotable(&self) -> String {
        let causes = self.conditions.iter().filter(|cause| cause.severity > Severity::Notice);
        let causes: String = causes.map(|cause| format!(" ({})", cause.text)).collect();
        format!("not promotable{causes}")
    }

    /// One copy of [`Replicated::example`].
    fn example(node: String, state: &str) -> Replica {
        let drbd =
            if state.is_empty() { None } else { crm_drbd::read(&crm_drbd::example(state)).pop() };

        Replica {
            node,
            is_active: drbd.is_some(),
            is_promoted: drbd.as_ref().is_some_and(|status| status.primary),
            is_assigned: true,
            resync: drbd.as_ref().and_then(Status::progress).map(Some),
            drbd,
            ..Replica::default()
        }
    }
}

/// Completes the sentence "the copy is ...".
impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();

        if let Some(status) = &self.drbd {
            parts.push(self.describe_disk(status));
            if let Some(isolation) = self.describe_isolation(status) {
                parts.push(isolation);
            }
        }

        if let Some(percent) = self.resync {
            parts.push(self.describe_resync(percent));
        } else if self.verdict == Verdict::NotPromotable {
            parts.push(self.describe_not_promotable());
        }

        if parts.is_empty() {
            return f.write_str(if self.is_active { "in an unknown state" } else { "not running" });
        }
        f.write_str(&parts.join(", "))
    }
}

impl Replicated {
    /// For tests: the DRBD resource `r0`, which `db` uses, on the nodes `n1`, `n2` and so on. Each of `states` is an
    /// argument for [`crm_drbd::example`], or is empty for a node on which DRBD is down.
    #[doc(hidden)]
    pub fn example(states: &[&str]) -> Replicated {
        let copies = states
            .iter()
            .enumerate()
            .map(|(index, state)| Replica::example(format!("n{}", index + 1), state))
            .collect();

        Replicated {
            drbd: Some("r0".into()),
            is_managed: true,
            users: ["db".into()].into(),
            copies,
            ..Replicated::default()
        }
    }

    /// The name of its data in messages.
    pub fn name(&self) -> &str {
        self.drbd.as_deref().unwrap_or(&self.id)
    }

    /// The state of a copy, as a clause.
    pub fn describe(&self, copy: &Replica) -> String {
        format!("the copy of {} on {} is {copy}", self.name(), copy.node)
    }

    /// The state of its DRBD resource on each node on which that is up.
    pub fn drbd_copies(&self) -> impl Iterator<Item = DrbdCopy> {
        self.copies.iter().filter_map(|copy| self.drbd_copy(copy))
    }

    fn drbd_copy(&self, copy: &Replica) -> Option<DrbdCopy> {
        let status = copy.drbd.as_ref()?;

        let has_other_primary =
            !status.primary && self.copies.iter().any(|other| other.is_promoted);
        // DRBD can call a disk UpToDate although another node has continued without it. Such a copy is superseded.
        let is_superseded = copy.is_banned || has_other_primary;
        let connected =
            !status.peers.is_empty() && status.peers.iter().all(|peer| peer.is_connected());
        let remaining_kib = status.resync_source().and_then(crm_drbd::Peer::out_of_sync_kib);

        Some(DrbdCopy {
            resource: self.id.clone(),
            name: status.name.clone(),
            node: copy.node.clone(),
            primary: status.primary,
            disk: status.disk().to_string(),
            connected,
            up_to_date: status.currency(is_superseded).has_all_data(),
            out_of_sync_kib: remaining_kib.or(status.differing_kib()),
            progress: status.progress(),
            state: copy.to_string(),
        })
    }
}

/// All replicated primitives. `troubles` are those that the daemon reports, and include the agents' conditions.
pub(crate) fn all(
    cluster: &Cluster,
    plan: &Plan,
    observed: &Observed,
    troubles: &[Trouble],
) -> Vec<Replicated> {
    let mut replicated = Vec::new();

    for &top in cluster.top.iter().filter(|&&top| cluster[top].promotable && !cluster[top].orphan) {
        // A cloned group has the instances of several primitives.
        let mut leaves = cluster.leaves(top);
        leaves.retain(|&leaf| Facts::of(&cluster[leaf].agent).reports_copies);
        leaves.sort_by_key(|&leaf| &cluster[leaf].xml_id);
        let primitives =
            leaves.chunk_by(|&left, &right| cluster[left].xml_id == cluster[right].xml_id);

        for instances in primitives {
            let nodes = plan.node_order.iter();
            let copies = nodes.filter_map(|&node| copy_on(cluster, plan, instances, node));

            let mut data = Replicated {
                id: cluster[instances[0]].xml_id.to_string(),
                clone: cluster[top].xml_id.to_string(),
                drbd: cluster.params(instances[0], None).get(crm_drbd::PARAMETER).map(Into::into),
                is_managed: instances.iter().all(|&leaf| cluster[leaf].managed),
                users: users(plan, top),
                copies: copies.collect(),
            };
            add_reports(&mut data, observed, troubles);
            replicated.push(data);
        }
    }
    replicated
}

/// The copy on a node, as far as the CIB and the plan describe it. None if the node is not meant to have one.
/// `instances` are those of one primitive in the clone.
fn copy_on(cluster: &Cluster, plan: &Plan, instances: &[RscIx], node: NodeIx) -> Option<Replica> {
    let top = cluster.top_of(*instances.first()?);
    let host = &cluster[node];
    let active = instances
        .iter()
        .map(|&leaf| &cluster[leaf])
        .find(|instance| instance.active_on.contains(&node));

    let forbidding: Vec<&Location> = plan
        .locations
        .iter()
        .filter(|location| location.rsc == top && forbids(location, node))
        .collect();
    if active.is_none() && forbidding.iter().any(|location| is_permanent_exclusion(location)) {
        return None;
    }

    // Only a running MySQL instance has a verdict. The state of DRBD comes from the report of its node.
    let verdict = match active {
        Some(instance) if Facts::of(&instance.agent).manages != Manages::Drbd => {
            Verdict::read(cluster, instance, host)
        }
        _ => Verdict::Unknown,
    };

    Some(Replica {
        node: host.name.to_string(),
        presence: presence(host),
        is_active: active.is_some(),
        is_promoted: active.is_some_and(|instance| instance.role == Role::Promoted),
        is_failed: active.is_some_and(|instance| instance.failed),
        is_assigned: instances.iter().any(|&leaf| plan[leaf].assigned == Some(node)),
        is_banned: forbidding.iter().any(|location| location.id.starts_with(DRBD_CONSTRAINT)),
        is_banned_by_daemon: forbidding
            .iter()
            .any(|location| drbd_bans::is_by_daemon(&location.id)),
        verdict,
        // `add_reports` fills in the rest.
        drbd: None,
        is_unreadable: false,
        resync: None,
        conditions: Vec::new(),
    })
}

fn forbids(location: &Location, node: NodeIx) -> bool {
    location.nodes.iter().any(|(scored, score)| *scored == node && score.is_forbidden())
}

/// Whether a constraint that forbids a node means that the node has no copy at all.
fn is_permanent_exclusion(location: &Location) -> bool {
    // The node may still run an unpromoted instance.
    if location.role == Some(Role::Promoted) {
        return false;
    }

    // The constraints of `crm resource move` and `crm resource ban` have this prefix.
    let is_from_command = location.id.starts_with("cli-");
    let is_temporary = location.health || is_from_command;
    !is_temporary
}

fn presence(node: &Node) -> Presence {
    if node.unclean {
        Presence::Unclean
    } else if !node.online {
        Presence::Offline
    } else if !node.available() {
        Presence::Resting
    } else {
        Presence::Available
    }
}

/// Completes each copy with the DRBD state that its node reports, and the conditions that its agent reports.
fn add_reports(data: &mut Replicated, observed: &Observed, troubles: &[Trouble]) {
    let is_drbd = data.drbd.is_some();

    for copy in &mut data.copies {
        let report = observed.reports.get(&copy.node);
        let mut statuses = report.into_iter().flat_map(|report| &report.drbd);
        copy.drbd = statuses.find(|status| Some(&status.name) == data.drbd.as_ref()).cloned();
        copy.resync = copy.drbd.as_ref().and_then(Status::progress).map(Some);

        for trouble in troubles {
            let Trouble::Condition {
                resource, node, code, severity, progress, text, advice, ..
            } = trouble
            else {
                continue;
            };
            if base(resource) != data.id || *node != copy.node {
                continue;
            }

            let condition = Condition::new(*severity, code, text, advice.clone());
            copy.conditions.push(Condition { progress: *progress, ..condition });

            // Planned work may stop a failed primary even if no copy can take over. A critical condition therefore
            // counts as a failure only for DRBD: that of a database may only mean that it is busy.
            copy.is_failed |= is_drbd && *severity == Severity::Critical;
            copy.is_unreadable |= code == crm_drbd::conditions::STATE_UNKNOWN;

            // For DRBD, the progress was taken from its status above. The condition would be wrong there, because a
            // primary also reports it while a peer is the one that catches up.
            if code == RESYNC && !is_drbd {
                copy.resync = Some(*progress);
            }
        }
    }
}

/// The IDs of a clone, of everything that must run with it, directly or indirectly, and of everything in those.
fn users(plan: &Plan, clone: RscIx) -> BTreeSet<String> {
    let mut tops = BTreeSet::from([clone]);
    let mut pending = vec![clone];

    while let Some(primary) = pending.pop() {
        for colocation in plan.colocations.iter() {
            if colocation.score >= Score::INFINITY && plan.top_of(colocation.primary) == primary {
                let dependent = plan.top_of(colocation.dependent);
                if tops.insert(dependent) {
                    pending.push(dependent);
                }
            }
        }
    }

    let parts = tops.into_iter().flat_map(|top| plan.descendants(top).into_iter().chain([top]));
    parts.map(|rsc| plan[rsc].xml_id.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_primary_is_not_given_up_for_a_stopped_replica() {
        let mut data = Replicated::example(&["Primary Connecting Unknown UpToDate DUnknown", ""]);
        data.drbd = None;
        let busy = Trouble::Condition {
            resource: data.id.clone(),
            node: "n1".into(),
            code: "connections-exhausted".into(),
            severity: Severity::Critical,
            progress: None,
            text: String::new(),
            advice: "".into(),
            delay_s: None,
        };

        add_reports(&mut data, &Observed::default(), &[busy]);

        let hindrance = data.hindrance(Departure::Nodes(&["n1".into()]), false);
        assert!(matches!(hindrance, Some(Hindrance::Unusable(_))), "{hindrance:?}");
    }
}
