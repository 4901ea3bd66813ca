//! The meta attributes: what a resource, a clone or a group tells the cluster about itself.

use crate::properties::{Kind, Property};

const fn m(name: &'static str, kind: Kind, default: &'static str, about: &'static str) -> Property {
    Property { name, kind, default, about }
}

const ROLES: &[&str] = &["Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave"];
const SEVERAL: &[&str] = &["stop_start", "stop_only", "block", "stop_unexpected"];
const REQUIRED: &[&str] = &["nothing", "quorum", "fencing", "unfencing"];

/// Those of any resource.
pub const RESOURCE: &[Property] = &[
    m("allow-migrate", Kind::Boolean, "false", "move it live if its agent can"),
    m("allow-unhealthy-nodes", Kind::Boolean, "false", "it may run on nodes of bad health"),
    m(
        "container-attribute-target",
        Kind::Text,
        "",
        "host: a container's attributes are its host's",
    ),
    m("critical", Kind::Boolean, "true", "what it is colocated with moves along when it fails"),
    m("description", Kind::Text, "", "a remark for people"),
    m("failure-timeout", Kind::Time, "0", "failures are forgotten after this time; 0: never"),
    m("interval-origin", Kind::Text, "", "the moment from which intervals of operations count"),
    m("is-managed", Kind::Boolean, "true", "the cluster may start and stop it"),
    m("maintenance", Kind::Boolean, "false", "do not start, stop or monitor it"),
    m(
        "migration-threshold",
        Kind::Score,
        "INFINITY",
        "after so many failures it leaves the node; 0: never",
    ),
    m(
        "multiple-active",
        Kind::OneOf(SEVERAL),
        "stop_start",
        "what happens if it is found running on several nodes",
    ),
    m(
        "priority",
        Kind::Integer,
        "0",
        "if not everything can run, resources with a higher priority are preferred",
    ),
    m(
        "provides",
        Kind::Text,
        "",
        "unfencing: the device has to switch nodes on before they run anything",
    ),
    m("remote-addr", Kind::Text, "", "address of the guest node that it provides"),
    m(
        "remote-allow-migrate",
        Kind::Boolean,
        "true",
        "the connection to its remote node can move live",
    ),
    m(
        "remote-connect-timeout",
        Kind::Time,
        "60s",
        "how long connecting to its remote node may take",
    ),
    m("remote-node", Kind::Text, "", "name of the guest node that it provides"),
    m("remote-port", Kind::Integer, "3121", "port of the guest node that it provides"),
    m(
        "requires",
        Kind::OneOf(REQUIRED),
        "fencing",
        "what it requires before it starts; quorum if fencing is off, and for fencing devices",
    ),
    m(
        "resource-stickiness",
        Kind::Score,
        "0",
        "how much it wants to stay where it runs; 1 for clones",
    ),
    m("restart-type", Kind::OneOf(&["ignore", "restart"]), "ignore", "obsolete; use an order"),
    m("target-role", Kind::OneOf(ROLES), "Started", "the role that it is to have at most"),
];

/// Those of clones, beside the ones of any resource.
pub const CLONE: &[Property] = &[
    m("clone-max", Kind::Integer, "", "how many instances there are; by default one for each node"),
    m("clone-min", Kind::Integer, "0", "instances that must run before what is ordered after them"),
    m("clone-node-max", Kind::Integer, "1", "instances on one node"),
    m("clone-state", Kind::Text, "", "obsolete; nothing reads it"),
    m("globally-unique", Kind::Boolean, "false", "instances differ from each other"),
    m(
        "interleave",
        Kind::Boolean,
        "false",
        "orders with another clone hold on each node by itself",
    ),
    m("master-max", Kind::Integer, "1", "old name of promoted-max"),
    m("master-node-max", Kind::Integer, "1", "old name of promoted-node-max"),
    m("notify", Kind::Boolean, "false", "instances are told of each other's starts and stops"),
    m("ordered", Kind::Boolean, "false", "instances start one after the other"),
    m("promotable", Kind::Boolean, "false", "instances can be promoted"),
    m("promoted-max", Kind::Integer, "1", "how many instances are promoted"),
    m("promoted-node-max", Kind::Integer, "1", "promoted instances on one node"),
];

/// Those of groups, beside the ones of any resource.
pub const GROUP: &[Property] =
    &[m("container", Kind::Text, "", "the resource that the group's members run in")];
