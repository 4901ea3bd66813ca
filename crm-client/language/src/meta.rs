//! The meta attributes: what a resource, a clone or a group tells the cluster about itself.

use crm_core::acl::READINESS_COMMAND;
use crm_core::checks;
use crm_core::model::properties::name::REMOTE_FAILURE_TIMEOUT;

use crate::properties::{Kind, Property};

const fn m(name: &'static str, kind: Kind, default: &'static str, about: &'static str) -> Property {
    Property { name, kind, default, about }
}

/// Which readiness checks the members make for a resource. Pacemaker lacks it.
pub const READINESS_CHECKS: &str = "readiness-checks";

const ROLES: &[&str] = &["Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave"];
const SEVERAL: &[&str] = &["stop_start", "stop_only", "block", "stop_unexpected"];
const REQUIRED: &[&str] = &["nothing", "quorum", "fencing", "unfencing"];

/// Those of any resource.
pub const RESOURCE: &[Property] = &[
    m("allow-migrate", Kind::Boolean, "false", "use live migration if the agent supports it"),
    m(
        "allow-unhealthy-nodes",
        Kind::Boolean,
        "false",
        "allow the resource on nodes that node health would exclude",
    ),
    m(checks::URL, Kind::Text, "", "a URL that the active node requests every 2 s"),
    m(
        checks::COMMAND,
        Kind::Text,
        "",
        "a shell command that the active node runs as root every 2 s; 0 means that the service answers",
    ),
    m(checks::TIMEOUT, Kind::Time, "10s", "how long the service may go without a good answer"),
    m(
        "container-attribute-target",
        Kind::Text,
        "",
        "host: read node attributes from a container's host",
    ),
    m(
        "critical",
        Kind::Boolean,
        "true",
        "when it reaches its migration-threshold, move what it is colocated with instead of \
         stopping it",
    ),
    m("description", Kind::Text, "", "a free-text comment"),
    m("failure-timeout", Kind::Time, "0", "failures expire after this time; 0: never"),
    m("interval-origin", Kind::Text, "", "the time from which operation intervals are counted"),
    m("is-managed", Kind::Boolean, "true", "the cluster may start and stop the resource"),
    m("maintenance", Kind::Boolean, "false", "do not start, stop or monitor the resource"),
    m(
        "migration-threshold",
        Kind::Score,
        "INFINITY",
        "number of failures on a node after which the resource fails over; 0: never",
    ),
    m(
        "multiple-active",
        Kind::OneOf(SEVERAL),
        "stop_start",
        "recovery policy if the resource is found running on several nodes",
    ),
    m(
        "priority",
        Kind::Integer,
        "0",
        "if not all resources can run, those with a higher priority are preferred",
    ),
    m(
        "provides",
        Kind::Text,
        "",
        "unfencing: this device must unfence a node before it runs resources",
    ),
    m("remote-addr", Kind::Text, "", "address of the guest node that the resource provides"),
    m(
        "remote-allow-migrate",
        Kind::Boolean,
        "true",
        "allow live migration of the connection to the guest node",
    ),
    m("remote-connect-timeout", Kind::Time, "60s", "timeout for connecting to the guest node"),
    m(
        REMOTE_FAILURE_TIMEOUT,
        Kind::Time,
        "",
        "overrides the property for this remote or guest node",
    ),
    m("remote-node", Kind::Text, "", "name of the guest node that the resource provides"),
    m("remote-port", Kind::Integer, "3121", "port of the guest node that the resource provides"),
    m(
        READINESS_CHECKS,
        Kind::OneOf(&["all", "presence", "none"]),
        "all",
        "what the nodes check in advance; presence lets files and versions differ",
    ),
    m(
        READINESS_COMMAND,
        Kind::Text,
        "",
        "a shell command that every node runs as root to check whether it could start the resource",
    ),
    m(
        "requires",
        Kind::OneOf(REQUIRED),
        "fencing",
        "precondition for starting; defaults to quorum for fence devices and if fencing is \
         disabled",
    ),
    m(
        "resource-stickiness",
        Kind::Score,
        "0",
        "score for staying on the current node, which prevents failback; 1 for clones",
    ),
    m("restart-type", Kind::OneOf(&["ignore", "restart"]), "ignore", "obsolete; use an order"),
    m("target-role", Kind::OneOf(ROLES), "Started", "the highest role that the resource may have"),
];

/// Those of clones, beside the ones of any resource.
pub const CLONE: &[Property] = &[
    m("clone-max", Kind::Integer, "", "number of instances; by default one per node"),
    m(
        "clone-min",
        Kind::Integer,
        "0",
        "instances that must run before resources ordered after the clone can start",
    ),
    m("clone-node-max", Kind::Integer, "1", "maximum number of instances per node"),
    m("clone-state", Kind::Text, "", "obsolete; has no effect"),
    m(
        "globally-unique",
        Kind::Boolean,
        "false",
        "instances are distinct rather than interchangeable",
    ),
    m(
        "interleave",
        Kind::Boolean,
        "false",
        "an order with another clone waits only for the instance on the same node",
    ),
    m("master-max", Kind::Integer, "1", "old name of promoted-max"),
    m("master-node-max", Kind::Integer, "1", "old name of promoted-node-max"),
    m(
        "notify",
        Kind::Boolean,
        "false",
        "notify the instances before and after each other's actions",
    ),
    m("ordered", Kind::Boolean, "false", "start instances one at a time"),
    m("promotable", Kind::Boolean, "false", "instances can be promoted"),
    m("promoted-max", Kind::Integer, "1", "maximum number of promoted instances"),
    m("promoted-node-max", Kind::Integer, "1", "maximum number of promoted instances per node"),
];

/// Those of groups, beside the ones of any resource.
pub const GROUP: &[Property] =
    &[m("container", Kind::Text, "", "the resource that the group's members run in")];

/// Those that `crm import` keeps on groups and their members.
pub const IMPORT: &[Property] = &[
    m(
        "import-missing-on",
        Kind::Text,
        "",
        "the hosts whose keepalived.conf lacks this member of a group",
    ),
    m(
        "import-source",
        Kind::Text,
        "",
        "the hosts that imported this group from an unusual path, with that path",
    ),
];

/// Whether the cluster reads a meta attribute of this name, on any kind of resource.
pub fn is_known(name: &str) -> bool {
    [RESOURCE, CLONE, GROUP].into_iter().flatten().any(|attribute| attribute.name == name)
}
