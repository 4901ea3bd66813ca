//! Events that a user asks to pretend before scheduling: nodes coming and going, tickets, results.

use crate::cib::Element;
use crate::model::properties::name::HAVE_WATCHDOG;
use crate::model::properties::written;
use crate::model::status::tickets::Switch;
use crate::scheduler::model::Release;

use super::graph::AgentRef;
use super::opspec::OpSpec;
use crate::model::status::simulated::{Missing, Outcome, StatusEditor, Subject, UnknownNode};

/// What to pretend (O-29).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Injections {
    /// Value of `have-quorum`.
    pub quorum: Option<String>,
    /// Value of the cluster option `have-watchdog`.
    pub watchdog: Option<String>,
    /// Nodes that come up.
    pub nodes_up: Vec<String>,
    /// Nodes that leave cleanly.
    pub nodes_down: Vec<String>,
    /// Nodes that fail.
    pub nodes_fail: Vec<String>,
    /// Tickets that are granted.
    pub tickets_grant: Vec<String>,
    /// Tickets that are revoked.
    pub tickets_revoke: Vec<String>,
    /// Tickets that go to standby.
    pub tickets_standby: Vec<String>,
    /// Tickets that become active.
    pub tickets_activate: Vec<String>,
    /// Results of operations, as `RSC_TASK_MS@NODE=RC`.
    pub operations: Vec<String>,
    /// Whose way of recording them is followed.
    pub release: Release,
    /// Under the newer rules, a failed start counts as one failure and not as infinitely many.
    pub start_may_fail: bool,
}

impl Injections {
    /// Whether anything is to be done. The quorum alone does not count (O-38).
    pub fn any(&self) -> bool {
        self.watchdog.is_some()
            || [
                &self.nodes_up,
                &self.nodes_down,
                &self.nodes_fail,
                &self.tickets_grant,
                &self.tickets_revoke,
                &self.tickets_standby,
                &self.tickets_activate,
                &self.operations,
            ]
            .iter()
            .any(|list| !list.is_empty())
    }

    /// Where states of unknown nodes come from: `--node-up` makes them welcome (O-32).
    pub fn missing(&self) -> Missing<'static> {
        Missing { configure: !self.nodes_up.is_empty(), id: None }
    }
}

/// What was done, for the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The quorum was set.
    Quorum(String),
    /// The watchdog was set.
    Watchdog(String),
    /// A node changed.
    Node(NodeChange, String),
    /// A ticket changed.
    Ticket(Switch, String),
    /// The result of an operation is being injected.
    Operation(String),
    /// A transient attribute was set.
    Attribute(AttributeChange),
    /// A specification was skipped, and why.
    Refused(String),
}

/// How a node changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeChange {
    /// It came up.
    Online,
    /// It left.
    Offline,
    /// It failed.
    Failing,
}

/// A transient attribute that was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttributeChange {
    /// Its name.
    pub name: String,
    /// Its value as it was asked for.
    pub value: String,
    /// The id of the node.
    pub node_id: String,
}

/// Applies `injections` to the document `cib`, in the order of O-29. `agent_of` knows the agents
/// of the configured resources; `time` is the wall clock in seconds of the epoch.
///
/// # Errors
/// A node that nobody knows. What came before it has been applied.
pub fn inject(
    cib: &mut Element,
    injections: &Injections,
    agent_of: &dyn Fn(&str) -> Option<AgentRef>,
    time: i64,
) -> Result<Vec<Change>, UnknownNode> {
    let mut changes = Vec::new();
    let missing = injections.missing();
    let mut editor = StatusEditor::new(cib).like(injections.release);
    if let Some(value) = &injections.quorum {
        changes.push(Change::Quorum(value.clone()));
        editor.set_quorum(value);
    }
    if let Some(value) = &injections.watchdog {
        changes.push(Change::Watchdog(value.clone()));
        set_watchdog(&mut editor, value);
    }
    for name in &injections.nodes_up {
        changes.push(Change::Node(NodeChange::Online, name.clone()));
        editor.node_up(name, missing, false)?;
    }
    for name in &injections.nodes_down {
        changes.push(Change::Node(NodeChange::Offline, name.clone()));
        editor.node_down(name, missing)?;
    }
    for name in &injections.nodes_fail {
        changes.push(Change::Node(NodeChange::Failing, name.clone()));
        editor.node_up(name, missing, true)?;
    }
    let tickets = [
        (Switch::Grant, &injections.tickets_grant),
        (Switch::Revoke, &injections.tickets_revoke),
        (Switch::Standby, &injections.tickets_standby),
        (Switch::Activate, &injections.tickets_activate),
    ];
    for (change, names) in tickets {
        for name in names {
            changes.push(Change::Ticket(change, name.clone()));
            editor.switch_ticket(name, change);
        }
    }
    for spec in &injections.operations {
        changes.push(Change::Operation(spec.clone()));
        inject_operation(&mut editor, spec, injections, agent_of, time, &mut changes)?;
    }
    Ok(changes)
}

fn set_watchdog(editor: &mut StatusEditor<'_>, value: &str) {
    let old = written::pairs(editor.cib()).find(|(name, _)| *name == HAVE_WATCHDOG);
    match old.map(|(_, old)| old == value) {
        Some(true) => return,
        Some(false) => written::set(editor.cib(), HAVE_WATCHDOG, Some(value)),
        None => written::maintain(editor.cib(), HAVE_WATCHDOG, value, true),
    }
    editor.configuration_changed();
}

fn inject_operation(
    editor: &mut StatusEditor<'_>,
    text: &str,
    injections: &Injections,
    agent_of: &dyn Fn(&str) -> Option<AgentRef>,
    time: i64,
    changes: &mut Vec<Change>,
) -> Result<(), UnknownNode> {
    let spec = match OpSpec::parse(text) {
        Ok(spec) => spec,
        Err(fields) => {
            let message = format!("Invalid operation spec: {text}.  Only found {fields} fields");
            changes.push(Change::Refused(message));
            return Ok(());
        }
    };
    let key = spec.key;
    let Some(agent) = agent_of(key.resource) else {
        changes.push(Change::Refused(format!("Invalid resource name: {}", key.resource)));
        return Ok(());
    };
    let missing = injections.missing();
    let failure =
        Failure { spec, resource: key.resource, start_may_fail: injections.start_may_fail };
    count_failure(editor, failure, missing, time, changes)?;
    let outcome = Outcome {
        task: key.task,
        interval_ms: key.interval_ms,
        rc: spec.rc,
        expected_rc: 0,
        exit_reason: "Simulated action result",
        notify: key.notify.map(|kind| (kind, key.task)),
        migration: None,
        digest: None,
        time,
    };
    let subject =
        Subject { id: key.resource, shown: key.resource, operations: None, agent: (&agent).into() };
    editor.record(spec.node, missing, subject, &outcome)
}

/// A pretended result.
#[derive(Clone, Copy)]
pub(super) struct Failure<'a> {
    pub spec: OpSpec<'a>,
    /// The name under which it counts.
    pub resource: &'a str,
    /// See [`Injections::start_may_fail`].
    pub start_may_fail: bool,
}

/// Counts a failure as the attribute manager would, unless the result is no failure
/// (O-36).
///
/// # Errors
/// The node is unknown; nothing was changed.
pub(super) fn count_failure(
    editor: &mut StatusEditor<'_>,
    Failure { spec, resource, start_may_fail }: Failure<'_>,
    missing: Missing<'_>,
    time: i64,
    changes: &mut Vec<Change>,
) -> Result<(), UnknownNode> {
    let key = spec.key;
    if spec.rc == 0 || (spec.rc == 7 && key.interval_ms == 0) {
        return Ok(());
    }
    let node_id = editor.node_state(spec.node, missing)?.id().unwrap_or(spec.node).to_string();
    let is_fatal = key.task == "stop" || (key.task == "start" && !start_may_fail);
    let operation = (resource, (key.task, key.interval_ms));
    for (name, value) in editor.count_failure(spec.node, missing, operation, is_fatal, time)? {
        changes.push(Change::Attribute(AttributeChange { name, value, node_id: node_id.clone() }));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{AgentRef, Change, Injections, inject};
    use crate::cib::parse;

    const CIB: &str = "<cib><configuration><crm_config/><nodes><node id='1' uname='n1'/></nodes>\
        </configuration><status/></cib>";

    fn agent_of(id: &str) -> Option<AgentRef> {
        (id == "a").then(|| AgentRef { class: "ocf".into(), provider: None, kind: "x".into() })
    }

    #[test]
    fn quorum_alone_is_nothing_to_inject() {
        let mut injections = Injections { quorum: Some("0".into()), ..Injections::default() };
        assert!(!injections.any());
        injections.tickets_grant.push("t".into());
        assert!(injections.any());
    }

    #[test]
    fn failures_leave_a_count_a_time_and_an_entry() {
        let mut cib = parse(CIB).unwrap();
        let injections = Injections {
            operations: vec!["a_monitor_10@n1=1".into(), "b_start_0@n1=1".into()],
            ..Injections::default()
        };
        let changes = inject(&mut cib, &injections, &agent_of, 77).unwrap();
        assert_eq!(changes.len(), 5);
        assert_eq!(changes[4], Change::Refused("Invalid resource name: b".into()));
        assert_eq!(cib.find_id("1-last-failure-a.monitor_10").unwrap().attr("value"), Some("77"));
        assert_eq!(cib.find_id("a_last_failure_0").unwrap().attr("rc-code"), Some("1"));
    }

    #[test]
    fn watchdog_and_tickets_make_what_is_missing() {
        let mut cib = parse(CIB).unwrap();
        let injections = Injections {
            watchdog: Some("true".into()),
            tickets_revoke: vec!["t".into()],
            ..Injections::default()
        };
        inject(&mut cib, &injections, &agent_of, 0).unwrap();
        let option = cib.find_id("cib-bootstrap-options-have-watchdog").unwrap();
        assert_eq!(option.attr("value"), Some("true"));
        assert_eq!(cib.find_id("t").unwrap().attr("granted"), Some("false"));
    }
}
