//! Chooses the member that watches the services while the coordinator cannot, for example because it is out of memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use crm_api::observation::NodeReport;
use crm_messaging::group::NodeId;

/// Whether the coordinator and all members with a lower number than `local` report that they cannot watch. Those keep
/// trying, so the duty returns to the first one that recovers.
pub(super) fn is_deputy(
    local: NodeId,
    coordinator: NodeId,
    reports: &BTreeMap<NodeId, Bytes>,
) -> bool {
    let mut lower = reports.range(..local).map(|(_, report)| report);
    local != coordinator
        && reports.get(&coordinator).is_some_and(cannot_watch)
        && lower.all(cannot_watch)
}

fn cannot_watch(report: &Bytes) -> bool {
    serde_json::from_slice::<NodeReport>(report).is_ok_and(|report| report.cannot_watch)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of three members, whose coordinator is the second.
    fn deputies(unable: &[u32]) -> Vec<u32> {
        let report = |node| format!(r#"{{"cannot_watch":{}}}"#, unable.contains(&node));
        let reports = (1..=3).map(|node| (NodeId(node), report(node).into())).collect();
        (1..=3).filter(|node| is_deputy(NodeId(*node), NodeId(2), &reports)).collect()
    }

    #[test]
    fn the_duty_passes_on_until_a_member_can_do_it() {
        assert!(deputies(&[]).is_empty());
        assert!(deputies(&[1]).is_empty());
        assert_eq!(deputies(&[2]), [1]);
        assert_eq!(deputies(&[1, 2]), [1, 3]);
    }
}
