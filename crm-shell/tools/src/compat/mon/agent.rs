//! `crm_mon --external-agent`: a program that is run whenever an operation or fencing has ended.
//!
//! It gets what Pacemaker's gives it, in variables of its environment: `CRM_notify_node`, `_rsc`,
//! `_task`, `_rc`, `_target_rc`, `_status`, `_desc` and `_recipient`.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crm_api::proto::{Event, EventQuery};
use crm_client::access::{Access, AccessError};
use crm_client::describe::{result_text, status_text};
use crm_core::cib::Element;
use crm_core::model::status;
use crm_core::model::status::fencing::State;
use crm_core::model::status::history::{Operation, ResourceHistory};
use crm_core::transition::OpKey;

use super::fencing::attempts;
use super::options::Options;

/// How many programs may be at work at once; then the next ones wait.
const MOST: usize = 32;

/// How long a program may delay the next one. Programs that start together would report in any order.
const HEAD_START: Duration = Duration::from_secs(2);

const NOT_RUNNING: i32 = 7;
const TIMED_OUT: i32 = 2;

/// One thing to tell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    node: String,
    resource: Option<String>,
    task: String,
    target_rc: i32,
    rc: i32,
    status: i32,
    text: String,
}

/// What has been told, and whom to tell.
pub struct Teller {
    program: String,
    recipient: Option<String>,
    fencing: bool,
    /// Operations by node and id, with what was recorded of them, and the last fencing; none
    /// before the first look.
    known: Option<Known>,
    /// The number of the newest event at the last look.
    last_event: Option<u64>,
    children: Vec<Child>,
}

type Known = (BTreeMap<(String, String), String>, i64);

impl Teller {
    /// For the options, if they name a program.
    pub fn new(options: &Options) -> Option<Teller> {
        Some(Teller {
            program: options.agent.clone()?,
            recipient: options.recipient.clone(),
            fencing: options.watch_fencing,
            known: None,
            last_event: None,
            children: Vec::new(),
        })
    }

    /// Looks at the cluster; what is new since the last look is told. What was there at the first
    /// one is not news.
    pub fn look(&mut self, access: &mut dyn Access) -> Result<(), AccessError> {
        // The status section keeps only the last results, but a user with restricted access can read nothing else.
        let events = match self.new_events(access) {
            Err(AccessError::Denied(_)) => None,
            answer => Some(answer?),
        };
        let cib = access.cib()?;

        let (now, mut notices) = news(self.known.as_ref(), &cib, self.fencing);
        self.known = Some(now);
        self.last_event = events.as_ref().map(|(newest, _)| *newest);
        if let Some((_, events)) = events {
            notices.retain(|notice| notice.resource.is_none());
            notices.extend(events.iter().filter_map(|event| result(event, &cib)));
        }

        for notice in notices {
            self.tell(&notice);
        }
        self.children.retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        Ok(())
    }

    /// The number of the newest event, and the operations since the last look. The numbers restart if a history is lost.
    fn new_events(&self, access: &mut dyn Access) -> Result<(u64, Vec<Event>), AccessError> {
        let tail =
            access.events(&EventQuery { limit: 1, recent_only: true, ..EventQuery::default() })?;
        let Some(newest) = tail.last().map(|event| event.seq) else {
            return Err(AccessError::NeedsCluster("following events"));
        };
        let Some(after_seq) = self.last_event.filter(|last| *last < newest) else {
            return Ok((newest, Vec::new()));
        };

        let kinds = vec!["operation".into()];
        let mut events =
            access.events(&EventQuery { kinds, after_seq, ..EventQuery::default() })?;
        events.retain(|event| event.seq > after_seq && event.seq <= newest);
        Ok((newest, events))
    }

    fn tell(&mut self, notice: &Notice) {
        if self.children.len() >= MOST {
            // Whatever came of it: it has ended.
            let _ = self.children.remove(0).wait();
        }
        let mut command = Command::new(&self.program);
        command
            .env_remove(super::background::MARK)
            .env("CRM_notify_node", &notice.node)
            .env("CRM_notify_task", &notice.task)
            .env("CRM_notify_desc", &notice.text)
            .env("CRM_notify_rc", notice.rc.to_string())
            .env("CRM_notify_target_rc", notice.target_rc.to_string())
            .env("CRM_notify_status", notice.status.to_string())
            .stdin(Stdio::null());
        if let Some(resource) = &notice.resource {
            command.env("CRM_notify_rsc", resource);
        }
        if let Some(recipient) = &self.recipient {
            command.env("CRM_notify_recipient", recipient);
        }
        // A program that cannot be started is as good as one that fails: nobody waits for either.
        let Ok(mut child) = command.spawn() else { return };

        let started = Instant::now();
        while matches!(child.try_wait(), Ok(None)) && started.elapsed() < HEAD_START {
            std::thread::sleep(Duration::from_millis(5));
        }
        self.children.push(child);
    }
}

/// The notice for the event of an operation, if Pacemaker would send one.
fn result(event: &Event, cib: &Element) -> Option<Notice> {
    let rc = event.exit_code?;
    let is_unrecorded = matches!(event.action.as_str(), "cancel" | "delete" | "notify");
    if is_unrecorded || !event.failed && rc == NOT_RUNNING {
        return None;
    }
    if let Some(failure) = event.failed.then(|| recorded_failure(event, cib)).flatten() {
        return Some(failure);
    }

    let target_rc = match event.action.as_str() {
        "monitor" if event.interval_ms == 0 => NOT_RUNNING,
        _ if event.failed => 0,
        _ => rc,
    };
    let status = if event.timed_out { TIMED_OUT } else { 0 };
    Some(Notice {
        node: event.node.clone(),
        resource: Some(event.resource.clone()),
        task: event.action.clone(),
        target_rc,
        rc,
        status,
        text: description(status, rc, target_rc)?,
    })
}

/// The same failure in the status section, which also has its expected exit code and its execution status.
fn recorded_failure(event: &Event, cib: &Element) -> Option<Notice> {
    let key = format!("{}_{}_{}", event.resource, event.action, event.interval_ms);
    let all =
        status::node_named(cib, &event.node)?.resources().flat_map(ResourceHistory::operations);
    let mut failures = all.filter(|op| op.is_last_failure() && op.key() == Some(&key));

    let op = failures.find(|op| op.exit_code() == event.exit_code)?;
    operation(&event.node, op, op.magic()?)
}

/// `CRM_notify_desc`. None for a pending operation, and for a resource that is stopped as expected.
fn description(status: i32, rc: i32, target_rc: i32) -> Option<String> {
    match status {
        -1 => None,
        0 if rc == target_rc => (rc != NOT_RUNNING).then(|| "OK".to_string()),
        0 => Some(result_text(rc).to_string()),
        other => Some(status_text(other).to_string()),
    }
}

/// What a document has that was not known, in the order of the document.
fn news(known: Option<&Known>, cib: &Element, fencing: bool) -> (Known, Vec<Notice>) {
    let mut notices = Vec::new();
    let mut operations = BTreeMap::new();
    for state in status::node_states(cib) {
        let node = state.name().or(state.id()).unwrap_or_default();
        for op in state.resources().flat_map(ResourceHistory::operations) {
            let Some(magic) = op.magic() else { continue };
            let owner = op.key().and_then(OpKey::parse).map_or("", |key| key.resource);
            let key = (node.to_string(), format!("{owner} {}", op.id()));
            let recorded = format!("{magic} {:?}", op.call_id());
            let new = known.is_some_and(|(old, _)| old.get(&key) != Some(&recorded));
            // A last failure is told by the entry of the operation itself, if it is the same one.
            let told = op.is_last_failure() && operations.values().any(|r: &String| *r == recorded);
            operations.insert(key, recorded);
            notices.extend(operation(node, op, magic).filter(|_| new && !told));
        }
    }
    let all = attempts(cib);
    let last = all.first().map_or(0, |a| a.completed);
    let before = known.map_or(last, |(_, last)| *last);
    let fresh = all.iter().rev().filter(|a| fencing && a.completed > before);
    notices.extend(fresh.map(|a| {
        let by = a.delegate.unwrap_or("the cluster");
        let outcome = match (a.state == State::Successful, a.reason) {
            (true, _) => "OK".to_string(),
            (false, Some(reason)) => format!("Error ({reason})"),
            (false, None) => "Error".to_string(),
        };
        Notice {
            node: a.target.to_string(),
            resource: None,
            task: "st_notify_fence".into(),
            target_rc: 0,
            rc: i32::from(a.state != State::Successful),
            status: 0,
            text: format!(
                "Operation {} of {} by {by} for {}@{by}: {outcome}",
                a.action, a.target, a.client
            ),
        }
    }));
    ((operations, last), notices)
}

/// A recorded operation as news: what is under way is none, and neither is that nothing runs where
/// nothing should.
fn operation(node: &str, op: Operation<'_>, magic: &str) -> Option<Notice> {
    let (ended, key) = magic.split_once(';')?;
    let (status, rc) = ended.split_once(':')?;
    let (status, rc): (i32, i32) = (status.parse().ok()?, rc.parse().ok()?);
    let target_rc: i32 = key.split(':').nth(2)?.parse().ok()?;
    let name = OpKey::parse(op.key().unwrap_or(op.id()))?;
    let text = description(status, rc, target_rc)?;
    Some(Notice {
        node: op.node().unwrap_or(node).to_string(),
        resource: Some(name.resource.to_string()),
        task: name.task.to_string(),
        target_rc,
        rc,
        status,
        text,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cib(ops: &str, fenced: &str) -> Element {
        crm_core::cib::parse(&format!(
            "<cib><status><node_state uname='n1'><lrm><lrm_resources><lrm_resource id='a'>{ops}\
             </lrm_resource></lrm_resources></lrm></node_state>\
             <fence_history>{fenced}</fence_history></status></cib>"
        ))
        .unwrap()
    }

    fn op(id: &str, key: &str, call: u32, magic: &str) -> String {
        format!(
            "<lrm_rsc_op id='{id}' operation_key='{key}' call-id='{call}' \
             transition-magic='{magic}'/>"
        )
    }

    #[test]
    fn a_recovery_is_told_in_order_although_the_status_has_lost_its_stop() {
        let cib = cib(
            "<lrm_rsc_op id='a_last_failure_0' operation_key='a_monitor_1000' rc-code='7' \
             transition-magic='0:7;3:1:8:u'/>",
            "",
        );
        let event = |action: &str, interval_ms, rc, failed| Event {
            node: "n1".into(),
            resource: "a".into(),
            action: action.into(),
            exit_code: Some(rc),
            interval_ms,
            failed,
            ..Event::default()
        };
        let events = [
            event("monitor", 0, 7, false),
            event("monitor", 1000, 7, true),
            event("cancel", 1000, 0, false),
            event("stop", 0, 0, false),
            Event { timed_out: true, ..event("start", 0, 1, true) },
            event("monitor", 1000, 8, false),
        ];

        let told = events.iter().filter_map(|event| result(event, &cib));
        let told = told.map(|n| format!("{} {}/{} {}", n.task, n.rc, n.target_rc, n.text));

        assert_eq!(
            Vec::from_iter(told),
            ["monitor 7/8 not running", "stop 0/0 OK", "start 1/0 Timed Out", "monitor 8/8 OK"]
        );
    }

    #[test]
    fn only_what_is_new_and_worth_it_is_told() {
        let probe = op("a_last_0", "a_monitor_0", 1, "0:7;1:1:7:u");
        let (known, first) = news(None, &cib(&probe, ""), true);
        assert!(first.is_empty());
        let start = op("a_last_0", "a_start_0", 2, "0:0;2:1:0:u");
        let failed = op("a_monitor_10000", "a_monitor_10000", 3, "0:7;3:1:0:u");
        let again = op("a_last_failure_0", "a_monitor_10000", 3, "0:7;3:1:0:u");
        let fence = "<fence_event target='n2' action='reboot' delegate='n1' client='c' \
                     status='success' completed='9'/>";
        let (known, told) = news(Some(&known), &cib(&(start + &failed + &again), fence), true);
        let short: Vec<_> =
            told.iter().map(|n| (&*n.node, &*n.task, n.target_rc, n.rc, &*n.text)).collect();
        assert_eq!(
            short,
            [
                ("n1", "start", 0, 0, "OK"),
                ("n1", "monitor", 0, 7, "not running"),
                ("n2", "st_notify_fence", 0, 0, "Operation reboot of n2 by n1 for c@n1: OK"),
            ]
        );
        let pending = op("a_last_0", "a_stop_0", 4, "-1:193;4:2:0:u");
        let (_, told) = news(Some(&known), &cib(&pending, fence), true);
        assert!(told.is_empty(), "{told:?}");
    }
}
