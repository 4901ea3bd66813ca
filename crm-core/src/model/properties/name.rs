//! The names of the properties that code outside the model writes, removes or shows.

/// Whether failed nodes are fenced, under the name that every release knows.
pub const FENCING: &str = "stonith-enabled";
/// The action that fences a node.
pub const FENCING_ACTION: &str = "stonith-action";
/// The timeout of that action.
pub const FENCING_TIMEOUT: &str = "stonith-timeout";
/// How long a node takes to fence itself with its watchdog.
pub const WATCHDOG_TIMEOUT: &str = "stonith-watchdog-timeout";
/// Maintenance mode of the whole cluster.
pub const MAINTENANCE: &str = "maintenance-mode";
/// What a partition without quorum does.
pub const QUORUM_POLICY: &str = "no-quorum-policy";
/// Whether all resources are stopped.
pub const STOP_ALL: &str = "stop-all-resources";
/// Whether resources may run on any node by default.
pub const SYMMETRIC: &str = "symmetric-cluster";
/// How utilization affects placement.
pub const PLACEMENT: &str = "placement-strategy";
/// How many actions may run at a time in the cluster.
pub const BATCH_LIMIT: &str = "batch-limit";
/// How many operations may run at a time on a node.
pub const NODE_ACTION_LIMIT: &str = "node-action-limit";
/// How many live migrations a node may take part in at a time.
pub const MIGRATION_LIMIT: &str = "migration-limit";
/// The load from which a node gets fewer operations at a time.
pub const LOAD_THRESHOLD: &str = "load-threshold";
/// How long a remote node may be silent. A meta attribute of the same name overrides it.
pub const REMOTE_FAILURE_TIMEOUT: &str = "remote-failure-timeout";
/// The name of the cluster.
pub const CLUSTER_NAME: &str = "cluster-name";
/// The version of the coordinator (DC).
pub const VERSION: &str = "dc-version";
/// The messaging layer.
pub const INFRASTRUCTURE: &str = "cluster-infrastructure";
/// Whether a watchdog is in use.
pub const HAVE_WATCHDOG: &str = "have-watchdog";
/// The time of the last refresh.
pub const LAST_REFRESH: &str = "last-lrm-refresh";

/// The properties that the cluster writes itself.
pub const MAINTAINED: [&str; 5] =
    [VERSION, INFRASTRUCTURE, CLUSTER_NAME, HAVE_WATCHDOG, LAST_REFRESH];
