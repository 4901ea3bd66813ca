//! The cluster properties: names, types, defaults and what they mean.

/// The type of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// true or false.
    Boolean,
    /// A number.
    Integer,
    /// A number or INFINITY.
    Score,
    /// A duration.
    Time,
    /// One of these.
    OneOf(&'static [&'static str]),
    /// Any text.
    Text,
    /// Written by the cluster itself.
    Internal,
}

/// A cluster property.
#[derive(Clone, Copy, Debug)]
pub struct Property {
    /// Its name.
    pub name: &'static str,
    /// Its type.
    pub kind: Kind,
    /// What holds if it is not set.
    pub default: &'static str,
    /// One line about it.
    pub about: &'static str,
}

/// A property by name.
pub fn find(name: &str) -> Option<&'static Property> {
    PROPERTIES.iter().find(|p| p.name == name)
}

/// The names of all properties that are for people to set.
pub fn names() -> impl Iterator<Item = &'static str> {
    PROPERTIES.iter().filter(|p| p.kind != Kind::Internal).map(|p| p.name)
}

/// Properties that have a newer name, which wins if both are set (N-1). Both are understood
/// under all rules.
const RENAMED: [(&str, &str); 8] = [
    ("fence-reaction", "fencing-reaction"),
    ("stonith-action", "fencing-action"),
    ("stonith-enabled", "fencing-enabled"),
    ("stonith-max-attempts", "fencing-max-attempts"),
    ("stonith-timeout", "fencing-timeout"),
    ("stonith-watchdog-timeout", "fencing-watchdog-timeout"),
    ("stop-orphan-actions", "cancel-removed-actions"),
    ("stop-orphan-resources", "stop-removed-resources"),
];

/// The newer name of a property that has one.
pub fn newer_name(name: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(old, _)| *old == name).map(|(_, new)| *new)
}

/// The older name of a property that has one.
pub fn older_name(name: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(_, new)| *new == name).map(|(old, _)| *old)
}

/// The names that a property may have, the one that counts first (N-1).
pub fn names_of(name: &str) -> impl Iterator<Item = &str> {
    let pair = RENAMED.iter().find(|(old, new)| *old == name || *new == name);
    let (first, second) = pair.map_or((name, None), |(old, new)| (*new, Some(*old)));
    std::iter::once(first).chain(second)
}

/// The name from before Pacemaker 2, which counts only if the current one is not set.
pub(super) fn obsolete_name(name: &str) -> Option<&'static str> {
    match name {
        "join-finalization-timeout" => Some("crmd-finalization-timeout"),
        "join-integration-timeout" => Some("crmd-integration-timeout"),
        "transition-delay" => Some("crmd-transition-delay"),
        _ => None,
    }
}

const fn p(name: &'static str, kind: Kind, default: &'static str, about: &'static str) -> Property {
    Property { name, kind, default, about }
}

/// What fencing can do to a node.
const FENCINGS: Kind = Kind::OneOf(&["reboot", "off", "poweroff"]);
const REACTIONS: Kind = Kind::OneOf(&["stop", "panic"]);
const HEALTH: &[&str] = &["none", "migrate-on-red", "only-green", "progressive", "custom"];
const PLACEMENT: &[&str] = &["default", "utilization", "minimal", "balanced"];

/// All properties.
pub const PROPERTIES: &[Property] = &[
    p(
        "batch-limit",
        Kind::Integer,
        "0",
        "maximum number of concurrent actions in the cluster; 0: limited by load only",
    ),
    p(
        "cancel-removed-actions",
        Kind::Boolean,
        "true",
        "cancel recurring operations that were removed from the configuration",
    ),
    p(
        "cluster-delay",
        Kind::Time,
        "60s",
        "allowance for network delay, added to the timeout of an action",
    ),
    p("cluster-infrastructure", Kind::Internal, "", "the messaging layer (set by the cluster)"),
    p(
        "cluster-ipc-limit",
        Kind::Integer,
        "500",
        "accepted for compatibility with Pacemaker; has no effect",
    ),
    p("cluster-name", Kind::Text, "", "a descriptive name for the cluster"),
    p(
        "cluster-recheck-interval",
        Kind::Time,
        "15min",
        "how often time-based rules are re-evaluated",
    ),
    p(
        "concurrent-fencing",
        Kind::Boolean,
        "false",
        "allow fencing several nodes at once; defaults to true under Pacemaker 3 rules",
    ),
    p("crmd-finalization-timeout", Kind::Time, "30min", "obsolete; use join-finalization-timeout"),
    p("crmd-integration-timeout", Kind::Time, "3min", "obsolete; use join-integration-timeout"),
    p("crmd-transition-delay", Kind::Time, "0s", "obsolete; use transition-delay"),
    p("dc-deadtime", Kind::Time, "20s", "how long a starting node waits for the other nodes"),
    p("dc-version", Kind::Internal, "", "version of the coordinator (DC), set by the cluster"),
    p(
        "election-timeout",
        Kind::Time,
        "2min",
        "accepted for compatibility with Pacemaker; has no effect",
    ),
    p("enable-acl", Kind::Boolean, "false", "enforce access control lists"),
    p(
        "enable-startup-probes",
        Kind::Boolean,
        "true",
        "probe for running resources when a node joins",
    ),
    p("expected-quorum-votes", Kind::Internal, "", "obsolete"),
    p("fence-reaction", REACTIONS, "stop", "older name of fencing-reaction"),
    p(
        "fence-remote-without-quorum",
        Kind::Boolean,
        "false",
        "fence remote nodes even without quorum (Pacemaker 3 rules only)",
    ),
    p("fencing-action", FENCINGS, "reboot", "the action used to fence a node"),
    p(
        "fencing-enabled",
        Kind::Boolean,
        "true",
        "fence failed nodes before recovering their resources",
    ),
    p(
        "fencing-max-attempts",
        Kind::Integer,
        "10",
        "failed attempts to fence a node before the cluster pauses its retries",
    ),
    p(
        "fencing-reaction",
        REACTIONS,
        "stop",
        "how a node reacts when it is notified of its own fencing",
    ),
    p("fencing-timeout", Kind::Time, "60s", "timeout of a fencing action"),
    p(
        "fencing-watchdog-timeout",
        Kind::Time,
        "0",
        "how long to wait for a node to self-fence with its watchdog",
    ),
    p(
        "have-watchdog",
        Kind::Internal,
        "false",
        "whether a watchdog is in use (set by the cluster)",
    ),
    p(
        "join-finalization-timeout",
        Kind::Time,
        "30s",
        "timeout of the state exchange when nodes join",
    ),
    p(
        "join-integration-timeout",
        Kind::Time,
        "10s",
        "timeout for members to respond when nodes join",
    ),
    p("last-lrm-refresh", Kind::Internal, "", "time of the last refresh"),
    p(
        "load-threshold",
        Kind::Text,
        "",
        "load, such as 80%, above which a node runs fewer concurrent actions; unset: no \
         throttling",
    ),
    p("maintenance-mode", Kind::Boolean, "false", "do not start, stop or monitor any resource"),
    p(
        "migration-limit",
        Kind::Integer,
        "-1",
        "maximum number of concurrent live migrations per node; -1: no limit",
    ),
    p(
        "no-quorum-policy",
        Kind::OneOf(&["stop", "freeze", "ignore", "demote", "fence", "suicide"]),
        "stop",
        "what a partition without quorum does with its resources",
    ),
    p(
        "node-action-limit",
        Kind::Integer,
        "0",
        "maximum number of concurrent actions per node; 0: eight per CPU core, and at least 32",
    ),
    p(
        "node-health-base",
        Kind::Integer,
        "0",
        "base score of every node with node-health-strategy=progressive",
    ),
    p("node-health-green", Kind::Score, "0", "score of a health attribute with the value green"),
    p(
        "node-health-red",
        Kind::Score,
        "-INFINITY",
        "score of a health attribute with the value red",
    ),
    p(
        "node-health-strategy",
        Kind::OneOf(HEALTH),
        "none",
        "how node health attributes affect placement",
    ),
    p("node-health-yellow", Kind::Score, "0", "score of a health attribute with the value yellow"),
    p(
        "node-pending-timeout",
        Kind::Time,
        "0",
        "fence a node that hangs while joining after this time, if that is sooner than the \
         join timeouts; 0: disabled",
    ),
    p(
        "pe-error-series-max",
        Kind::Integer,
        "-1",
        "number of scheduler inputs with errors to keep; -1: all",
    ),
    p("pe-input-series-max", Kind::Integer, "4000", "number of normal scheduler inputs to keep"),
    p(
        "pe-warn-series-max",
        Kind::Integer,
        "5000",
        "number of scheduler inputs with warnings to keep",
    ),
    p("placement-strategy", Kind::OneOf(PLACEMENT), "default", "how utilization affects placement"),
    p(
        "priority-fencing-delay",
        Kind::Time,
        "0",
        "delay fencing of the node with the highest total resource priority, so that it wins a \
         fence race",
    ),
    p(
        "quorum-lease",
        Kind::Time,
        "500ms",
        "without fencing, how long a node that loses quorum has to stop its resources (500ms to 1h)",
    ),
    p(
        "remote-failure-timeout",
        Kind::Time,
        "6s",
        "how long a remote or guest node may be silent before it counts as failed (300ms to 24h)",
    ),
    p(
        "remove-after-stop",
        Kind::Boolean,
        "false",
        "remove a stopped resource from the local executor",
    ),
    p("shutdown-escalation", Kind::Time, "20min", "how long a node may take to shut down cleanly"),
    p(
        "shutdown-lock",
        Kind::Boolean,
        "false",
        "do not fail over the resources of a node that shut down cleanly",
    ),
    p("shutdown-lock-limit", Kind::Time, "0", "how long shutdown-lock applies; 0: indefinitely"),
    p(
        "start-failure-is-fatal",
        Kind::Boolean,
        "true",
        "a single failed start bans the resource from that node",
    ),
    p(
        "startup-fencing",
        Kind::Boolean,
        "true",
        "fence nodes that have not been seen since the cluster started",
    ),
    p(
        "status-for-everyone",
        Kind::Boolean,
        "false",
        "let every local user read the status, without resource parameters",
    ),
    p("stonith-action", FENCINGS, "reboot", "older name of fencing-action"),
    p("stonith-enabled", Kind::Boolean, "true", "older name of fencing-enabled"),
    p("stonith-max-attempts", Kind::Integer, "10", "older name of fencing-max-attempts"),
    p("stonith-timeout", Kind::Time, "60s", "older name of fencing-timeout"),
    p("stonith-watchdog-timeout", Kind::Time, "0", "older name of fencing-watchdog-timeout"),
    p("stop-all-resources", Kind::Boolean, "false", "stop all resources"),
    p("stop-orphan-actions", Kind::Boolean, "true", "older name of cancel-removed-actions"),
    p("stop-orphan-resources", Kind::Boolean, "true", "older name of stop-removed-resources"),
    p(
        "stop-removed-resources",
        Kind::Boolean,
        "true",
        "stop resources that were removed from the configuration",
    ),
    p(
        "symmetric-cluster",
        Kind::Boolean,
        "true",
        "resources may run on any node unless a constraint forbids it",
    ),
    p("transition-delay", Kind::Time, "0s", "wait this long for more events before acting"),
];
