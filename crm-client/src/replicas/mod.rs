//! The copies of replicated data: the instances of promotable DRBD and MySQL clones.

mod handover;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;

use crm_api::trouble::Trouble;
use crm_core::Score;
use crm_core::agents::Facts;
use crm_core::model::ownership::DRBD_CONSTRAINT;
use crm_core::model::status::history::base;
use crm_core::scalar::condition::{Condition, RESYNC, Severity};
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cluster, NodeIx, Role, RscIx, View as _};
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
    /// The name of its DRBD resource.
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
    /// Its state.
    pub presence: Presence,
    /// An instance runs there.
    pub is_active: bool,
    /// That instance is promoted.
    pub is_promoted: bool,
    /// That instance has failed, or serves nobody.
    pub is_failed: bool,
    /// The plan has an instance there.
    pub is_assigned: bool,
    /// DRBD's fence handler has ruled out its promotion, because another node has continued without it.
    pub is_banned: bool,
    /// None while DRBD is down there, or if the node's release does not report it.
    pub drbd: Option<Status>,
    /// Its node cannot read the state of DRBD.
    pub is_unreadable: bool,
    /// While it catches up: the progress in percent, if that is known.
    pub resync: Option<Option<u8>>,
    /// MySQL: whether its agent finds it current.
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
    /// Whether its DRBD disk has the newest data, as far as anybody knows.
    pub fn is_up_to_date(&self) -> bool {
        self.drbd.as_ref().is_some_and(|status| status.currency(self.is_banned).has_all_data())
    }

    /// Whether DRBD has paused its resynchronization.
    pub fn is_paused(&self) -> bool {
        self.drbd.as_ref().and_then(Status::resync_source).is_some_and(crm_drbd::Peer::is_paused)
    }
}

/// Completes "the copy is".
impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if let Some(status) = &self.drbd {
            parts.push(match status.disk() {
                _ if status.is_client() => "diskless on purpose".into(),
                Disk::UpToDate | Disk::Consistent | Disk::Outdated
                    if !status.primary && status.abandoned_peer().is_some() =>
                {
                    "possibly diverged".into()
                }
                _ if status.differing_kib().is_some() => "different from the primary's".into(),
                Disk::UpToDate if !self.is_up_to_date() => "outdated".into(),
                disk => disk.to_string(),
            });
            if !status.peers.iter().any(|peer| peer.is_connected()) {
                let since =
                    status.isolated_since.map(|time| format!(" since {} or earlier", ctime(time)));
                parts.push(format!("disconnected{}", since.unwrap_or_default()));
            } else if self.is_banned && self.is_up_to_date() {
                parts.push("still banned by DRBD's fence handler".into());
            }
        }

        let source = self.drbd.as_ref().and_then(Status::resync_source);
        let left = source.map(crm_drbd::conditions::remainder).unwrap_or_default();
        match self.resync {
            Some(Some(percent)) => parts.push(format!("catching up ({percent}% done{left})")),
            Some(None) => parts.push("catching up".into()),
            None if self.verdict == Verdict::NotPromotable => {
                let causes =
                    self.conditions.iter().filter(|cause| cause.severity > Severity::Notice);
                let causes: String = causes.map(|cause| format!(" ({})", cause.text)).collect();
                parts.push(format!("not promotable{causes}"));
            }
            None if parts.is_empty() => parts
                .push(if self.is_active { "in an unknown state" } else { "not running" }.into()),
            None => {}
        }
        f.write_str(&parts.join(", "))
    }
}

impl Replicated {
    /// For tests: `r0` under `db` on the nodes `n1` and so on, in states as for [`crm_drbd::example`]. An empty one is down.
    #[doc(hidden)]
    pub fn example(states: &[&str]) -> Replicated {
        let copy = |(number, state): (u32, &&str)| {
            let drbd =
                crm_drbd::read(&crm_drbd::example(state)).pop().filter(|_| !state.is_empty());
            Replica {
                node: format!("n{number}"),
                is_active: drbd.is_some(),
                is_promoted: drbd.as_ref().is_some_and(|it| it.primary),
                is_assigned: true,
                resync: drbd.as_ref().and_then(Status::progress).map(Some),
                drbd,
                ..Replica::default()
            }
        };
        let copies = (1..).zip(states).map(copy).collect();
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

    /// The nodes on which its DRBD resource is up.
    pub fn drbd_copies(&self) -> impl Iterator<Item = DrbdCopy> {
        self.copies.iter().filter_map(|copy| {
            let status = copy.drbd.as_ref()?;
            let is_superseded = copy.is_banned
                || !status.primary && self.copies.iter().any(|other| other.is_promoted);
            let remaining = status.resync_source().and_then(crm_drbd::Peer::out_of_sync_kib);

            Some(DrbdCopy {
                resource: self.id.clone(),
                name: status.name.clone(),
                node: copy.node.clone(),
                primary: status.primary,
                disk: status.disk().to_string(),
                connected: !status.peers.is_empty()
                    && status.peers.iter().all(|peer| peer.is_connected()),
                up_to_date: status.currency(is_superseded).has_all_data(),
                out_of_sync_kib: remaining.or(status.differing_kib()),
                progress: status.progress(),
                state: copy.to_string(),
            })
        })
    }
}

/// All replicated primitives. `troubles` are the daemon's.
pub(crate) fn all(
    cluster: &Cluster,
    plan: &Plan,
    observed: &Observed,
    troubles: &[Trouble],
) -> Vec<Replicated> {
    let mut all = Vec::new();
    for &top in cluster.top.iter().filter(|&&top| cluster[top].promotable && !cluster[top].orphan) {
        let mut leaves = cluster.leaves(top);
        leaves.retain(|&leaf| Facts::of(&cluster[leaf].agent.kind).reports_copies);
        leaves.sort_by_key(|&leaf| &cluster[leaf].xml_id);
        for instances in leaves.chunk_by(|&a, &b| cluster[a].xml_id == cluster[b].xml_id) {
            let mut it = Replicated {
                id: cluster[instances[0]].xml_id.to_string(),
                clone: cluster[top].xml_id.to_string(),
                drbd: cluster.params(instances[0], None).get(crm_drbd::PARAMETER).map(Into::into),
                is_managed: instances.iter().all(|&leaf| cluster[leaf].managed),
                users: users(plan, top),
                copies: plan
                    .node_order
                    .iter()
                    .filter_map(|&node| placed(cluster, plan, instances, node))
                    .collect(),
            };
            add_reports(&mut it, observed, troubles);
            all.push(it);
        }
    }
    all
}

fn placed(cluster: &Cluster, plan: &Plan, instances: &[RscIx], node: NodeIx) -> Option<Replica> {
    let (top, host) = (cluster.top_of(*instances.first()?), &cluster[node]);
    let active =
        instances.iter().map(|&leaf| &cluster[leaf]).find(|it| it.active_on.contains(&node));
    let forbids = |scores: &[(NodeIx, Score)]| {
        scores.iter().any(|(on, score)| *on == node && score.is_forbidden())
    };
    let bans = || plan.locations.iter().filter(|it| it.rsc == top && forbids(&it.nodes));
    if active.is_none()
        && bans()
            .any(|it| it.role != Some(Role::Promoted) && !it.health && !it.id.starts_with("cli-"))
    {
        return None;
    }
    Some(Replica {
        node: host.name.to_string(),
        presence: match () {
            () if host.unclean => Presence::Unclean,
            () if !host.online => Presence::Offline,
            () if !host.available() => Presence::Resting,
            () => Presence::Available,
        },
        is_active: active.is_some(),
        is_promoted: active.is_some_and(|it| it.role == Role::Promoted),
        is_failed: active.is_some_and(|it| it.failed),
        is_assigned: instances.iter().any(|&leaf| plan[leaf].assigned == Some(node)),
        is_banned: bans().any(|it| it.id.starts_with(DRBD_CONSTRAINT)),
        drbd: None,
        is_unreadable: false,
        resync: None,
        verdict: active
            .filter(|instance| &*instance.agent.kind != crm_drbd::AGENT)
            .map_or(Verdict::Unknown, |instance| Verdict::read(cluster, instance, host)),
        conditions: Vec::new(),
    })
}

fn add_reports(it: &mut Replicated, observed: &Observed, troubles: &[Trouble]) {
    for copy in &mut it.copies {
        let mut states =
            observed.reports.get(&copy.node).into_iter().flat_map(|report| &report.drbd);
        copy.drbd = states.find(|status| Some(&status.name) == it.drbd.as_ref()).cloned();
        copy.resync = copy.drbd.as_ref().and_then(Status::progress).map(Some);
        for trouble in troubles {
            if let Trouble::Condition { resource, node, code, severity, progress, text, advice } =
                trouble
                && (base(resource), node) == (&it.id, &copy.node)
            {
                let condition = Condition::new(*severity, code, text, advice);
                copy.conditions.push(Condition { progress: *progress, ..condition });

                // A database may only be busy, and then still needs a replica that can take over.
                copy.is_failed |= it.drbd.is_some() && *severity == Severity::Critical;
                copy.is_unreadable |= code == crm_drbd::conditions::STATE_UNKNOWN;
                // A DRBD primary reports that about its peers too.
                if code == RESYNC && it.drbd.is_none() {
                    copy.resync = Some(*progress);
                }
            }
        }
    }
}

fn users(plan: &Plan, top: RscIx) -> BTreeSet<String> {
    let (mut tops, mut pending) = (BTreeSet::from([top]), vec![top]);
    while let Some(primary) = pending.pop() {
        let own = plan
            .colocations
            .iter()
            .filter(|it| it.score >= Score::INFINITY && plan.top_of(it.primary) == primary);
        pending.extend(
            own.map(|it| plan.top_of(it.dependent)).filter(|&dependent| tops.insert(dependent)),
        );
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
            advice: String::new(),
        };

        add_reports(&mut data, &Observed::default(), &[busy]);

        let hindrance = data.hindrance(Departure::Nodes(&["n1".into()]), false);
        assert!(matches!(hindrance, Some(Hindrance::Unusable(_))), "{hindrance:?}");
    }
}
