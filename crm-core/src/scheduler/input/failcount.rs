//! Fail counts, their expiry and thresholds (I-170 to I-182).

use std::cmp::Ordering;
use std::ops::Bound;

use crate::Score;
use crate::model::status::failures::{Kind, Name};
use crate::model::status::history;
use crate::scalar::{compare_versions, parse_int};
use crate::scheduler::model::{
    Cluster, HistoryIx, HistoryOp, NodeIx, RscIx, Severity, Subject, View,
};

/// Failures recorded for a resource on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FailCount {
    /// Sum of the counts (I-172).
    pub count: Score,
    /// Latest of the times, epoch seconds; 0 = none.
    pub last_failure: i64,
}

/// Counts as recorded, expired or not (I-170 to I-172).
pub fn recorded(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> FailCount {
    let mut sum = FailCount::default();
    let attributes = &cluster[node].attributes;
    let old = cluster.options.feature_set.as_deref();
    let by_operation = cluster.release.fail_counts_name_operations()
        || compare_versions(old, Some("3.0.13")) != Ordering::Less;
    let name = fail_name(cluster, rsc);
    let loose = !cluster[rsc].unique;
    let values = |kind: Kind| {
        let from = (Bound::Included(kind.prefix()), Bound::Unbounded);
        let named = attributes.range::<str, _>(from).map_while(move |(attribute, value)| {
            Some((Name::parse(attribute).filter(|name| name.kind == kind)?, value))
        });
        named.filter(|(it, _)| it.counts_for(name, loose, by_operation)).map(|(_, value)| value)
    };
    for value in values(Kind::Count) {
        sum.count = sum.count + cluster.options.score(value);
    }
    for value in values(Kind::Time) {
        sum.last_failure = sum.last_failure.max(parse_int(value).unwrap_or(0));
    }
    sum
}

/// The resource's name in the attributes: without instance number if that means nothing.
fn fail_name(cluster: &Cluster, rsc: RscIx) -> &str {
    let name = cluster[rsc].history_id();
    if cluster[rsc].unique { name } else { history::base(name) }
}

/// The count in force: 0 once expired (I-174). `entry` is the entry being examined, if any; a
/// failure that blocks drops the failure timeout for the rest of the run (I-173).
pub fn effective(
    view: &mut impl View,
    rsc: RscIx,
    node: NodeIx,
    entry: Option<(HistoryIx, usize)>,
) -> FailCount {
    let mut found = recorded(view.cluster(), rsc, node);
    if found.count == Score::ZERO {
        return found;
    }
    let mut timeout = timeout(view, rsc);
    let cluster = view.cluster();
    let now = cluster.now.epoch;
    if timeout > 0 && blocks(cluster, rsc, node, entry) {
        let text = format!(
            "Ignoring the failure timeout of {}: with on-fail=block failures do not expire",
            cluster[rsc].id
        );
        let subject = Subject::object(&cluster[rsc].xml_id);
        view.run().say(Severity::ConfigWarning, subject, text);
        view.run().lasting.insert(rsc);
    }
    let before = std::mem::replace(&mut timeout, self::timeout(view, rsc));
    let over = found.last_failure + timeout + 1;
    if found.last_failure > 0 && timeout > 0 && now >= over {
        found.count = Score::ZERO;
    } else if entry.is_some() {
        // Only who reads a failure looks ahead to when it expires, also where it never does:
        // Pacemaker then looks a second after it, as if the dropped timeout were 0, or under the
        // newer rules when the timeout would have ended (N-73).
        let newer = view.cluster().release.dropped_timeouts_set_recheck();
        view.run().recheck(if newer { found.last_failure + before + 1 } else { over });
    }
    found
}

/// After how many seconds a failure of a resource is over; 0 = never.
pub fn timeout(view: &mut impl View, rsc: RscIx) -> i64 {
    let lasts = view.run().lasting.contains(&rsc);
    if lasts { 0 } else { view.cluster()[rsc].failure_timeout }
}

/// [`effective`], with what is inside a container that is not a bundle's (I-175).
pub fn with_fillers(view: &mut impl View, rsc: RscIx, node: NodeIx) -> Score {
    let mut sum = effective(view, rsc, node, None).count;
    if view.cluster().bundle_of(rsc).is_none() {
        for filler in view.cluster()[rsc].fillers.clone() {
            sum = sum + effective(view, filler, node, None).count;
        }
    }
    sum
}

/// True if `on-fail="block"` is written at the operation that failed; defaults and meta-attributes
/// do not count (I-173).
fn blocks(cluster: &Cluster, rsc: RscIx, node: NodeIx, entry: Option<(HistoryIx, usize)>) -> bool {
    let r = &cluster[rsc];
    if !r.ops.iter().any(|op| op.attr("on-fail") == Some("block")) {
        return false;
    }
    // Without the number of an instance, also of one that has no history of its own.
    let history_id = &*r.xml_id;
    let blocking = |op: &HistoryOp| {
        let last_failure = history::failed_resource(&op.id);
        let failed = last_failure.is_some_and(|id| id == history_id)
            || (op.id == op.key && op.rc != op.target_rc);
        failed
            && r.ops.iter().any(|def| {
                def.attr("on-fail") == Some("block")
                    && Some(&def.name) == op.task.as_ref()
                    && def.interval == op.interval
            })
    };
    match entry {
        Some((history, op)) => blocking(&cluster[history].ops[op]),
        // By name: an entry that belongs to another anonymous instance counts too.
        None => cluster
            .histories
            .iter()
            .filter(|h| h.node == node && *h.id == *history_id)
            .any(|h| h.ops.iter().any(blocking)),
    }
}
