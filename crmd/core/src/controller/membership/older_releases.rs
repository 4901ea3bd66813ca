//! How releases up to 0.4 choose the winning replica. All members follow them while one of those releases is a member.
//!
//! They merge only provisional commits, and exclude a member with an acknowledged commit that the winner lacks.

use std::collections::BTreeMap;

use crm_core::cib::Version;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::capabilities;
use crate::controller::cib::replica::{Chain, links_from_wire};
use crate::replication::{Claim as Copy, Head, NO_ERA, best};

/// How replicas are ranked without eras: by the latest quorum, then by the newest configuration.
type Claim = (u64, Version);

fn claim(hello: &Hello) -> Claim {
    let newest = links_from_wire(&hello.links).next().map_or(Version::default(), |(v, _)| v);
    (hello.last_quorate, newest)
}

/// The member whose replica wins.
///
/// If a member does not support eras, or there has been no era yet, that is the best [`Claim`], and among equal ones
/// the lowest node's.
pub(super) fn winner(
    hellos: &BTreeMap<NodeId, Hello>,
    copies: Option<&BTreeMap<NodeId, Copy>>,
) -> Option<NodeId> {
    if let Some(copies) = copies.filter(|c| c.values().any(|copy| copy.mark.era != NO_ERA)) {
        let newest = best(copies)?;
        let rival = || lone_rival(copies, newest).or_else(|| active_rival(copies, newest));
        let all_agree = hellos.values().all(capabilities::is_release_03);
        return Some(all_agree.then(rival).flatten().unwrap_or(newest));
    }
    let best = hellos.values().map(claim).max();
    hellos.iter().find(|(_, h)| Some(claim(h)) == best).map(|(&node, _)| node)
}

/// The member that wins instead of `newest`, if it has continued alone, and has acknowledged commits that `newest` lacks as
/// well as all that any other member has acknowledged. The nodes that were confirmed as off have then started without
/// reaching it, and have opened an era but changed nothing.
fn lone_rival(copies: &BTreeMap<NodeId, Copy>, newest: NodeId) -> Option<NodeId> {
    let newest = Some(&copies[&newest]).filter(|copy| !copy.mark.alone)?;
    let has_all = |copy: &Copy| {
        let mut acknowledged = copies.values().map(|other| other.mark.acknowledged);
        acknowledged.all(|head| head == Head::default() || copy.log.contains(&head))
    };
    let mut rivals = copies.clone();
    rivals.retain(|_, copy| copy.mark.is_last() && newest.excludes(copy) && has_all(copy));
    best(&rivals)
}

/// The member that wins instead of `newest`, if that one has just started and lacks a commit that the running cluster has
/// acknowledged. An operator has then continued without it, and its era says only how often it had formed a ring.
fn active_rival(copies: &BTreeMap<NodeId, Copy>, newest: NodeId) -> Option<NodeId> {
    let mut active = copies.clone();
    active.retain(|_, copy| copy.preference > 0);
    let rival = best(&active)?;
    copies[&newest].excludes(&copies[&rival]).then_some(rival)
}

/// Whether `other` has commits that the winner's history excludes, by the rule from before eras.
///
/// A tail that only `other` has was never acknowledged, if the winner has been with the quorum: an
/// acknowledged commit would be there too. It may then be dropped: any length if the winner simply
/// lacks it, one commit if the winner has something else in its place. More than that is a fork.
/// What the winner cannot know any more (older than its links) is believed.
pub(super) fn forked(winner: &Hello, other: &Hello) -> bool {
    let ours: BTreeMap<Version, Chain> = links_from_wire(&winner.links).collect();
    let theirs: Vec<_> = links_from_wire(&other.links).collect();
    let Some(&(newest, chain)) = theirs.first() else { return false };
    if newest == Version::default() && chain == Chain::default() {
        return false;
    }
    match theirs.iter().position(|(v, c)| ours.get(v) == Some(c)) {
        Some(0) => false,
        Some(tail) => {
            let lacks = ours.last_key_value().map(|(v, _)| *v) == Some(theirs[tail].0);
            winner.last_quorate == 0 || !(lacks || tail == 1)
        }
        None => ours.first_key_value().is_none_or(|(oldest, _)| newest >= *oldest),
    }
}
