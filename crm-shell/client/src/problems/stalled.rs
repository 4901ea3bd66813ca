//! A recovery that makes no progress is an outage, and no longer a warning.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict::primitives;
use crm_core::model::status::history::{self, Operation, ResourceHistory};
use crm_core::model::status::{self, NodeState};

use super::{Code, Problem};

const LIMIT_MINUTES: i64 = 5;

/// `now` is in seconds of the epoch.
pub(super) fn escalate(cib: &Element, now: i64, all: &mut [Problem]) {
    for problem in all.iter_mut().filter(|problem| problem.code == Code::ResourceStarting) {
        let name = problem.subject.clone().unwrap_or_default();
        let minutes = waiting_since(cib, &name).map(|since| now.saturating_sub(since) / 60);
        if let Some(minutes) = minutes.filter(|minutes| *minutes >= LIMIT_MINUTES) {
            let text =
                format!("{}, but there has been no progress for {minutes} min", problem.text);
            *problem = Problem::new(
                Code::ResourceStopped,
                &name,
                text,
                "'crm history latest' shows what it waits for",
            );
        }
    }
}

/// When the newest operation of a resource began, if that is a failed monitor or is still pending.
fn waiting_since(cib: &Element, name: &str) -> Option<i64> {
    let resource =
        cib.at(&["configuration", "resources"])?.descendants().find(|it| it.id() == Some(name))?;
    let ids: Vec<&str> = primitives(resource).chain([name]).collect();
    let histories = status::node_states(cib).flat_map(NodeState::resources);
    let operations = histories
        .filter(|it| ids.contains(&history::base(it.id())))
        .flat_map(ResourceHistory::operations);
    let is_open =
        |op: &Operation<'_>| op.is_pending_once() || (op.is_last_failure() && op.interval_ms() > 0);
    operations
        .max_by_key(|op| (op.changed_at(), op.is_pending(), op.call_id(), is_open(op)))
        .filter(is_open)?
        .changed_at()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_nothing_has_followed_for_five_minutes_is_critical() {
        let code = |later: &str, now| {
            let text = format!(
                "<cib><configuration><resources><primitive id='db'/></resources></configuration><status><node_state id='1'>\
                 <lrm><lrm_resources><lrm_resource id='db'><lrm_rsc_op id='db_last_failure_0' operation='monitor' \
                 interval='10000' call-id='4' rc-code='7' op-status='0' last-rc-change='1000'/>{later}\
                 </lrm_resource></lrm_resources></lrm></node_state></status></cib>"
            );
            let mut all = [Problem::new(Code::ResourceStarting, "db", "", "")];
            escalate(&crm_core::cib::parse(&text).unwrap(), now, &mut all);
            all[0].code
        };
        assert_eq!(
            [code("", 1299), code("", 1300)],
            [Code::ResourceStarting, Code::ResourceStopped]
        );
        let stop = "<lrm_rsc_op id='db_last_0' operation='stop' call-id='5' rc-code='0' op-status='0' last-rc-change='1000'/>";
        assert_eq!(code(stop, 9000), Code::ResourceStarting);
    }
}
