//! The rules, in the order in which they apply. A later rewrite of the input overrides an earlier one.
//!
//! Each entry has the name of the rule, a summary for users, and its [`Stage`] with the function that implements it.
//!
//! `Shared` rules also run in clients (the predictor and `crm why`). `DaemonOnly` and `Daemon` rules run only on the
//! coordinator, and the latter are implemented there, behind [`DaemonRules`](super::DaemonRules).
//!
//! docs/design/plan-rules.md gives the condition and the reason for each rule. The summaries use these terms:
//!
//! - A *minority* is a partition without quorum. A *frozen* partition keeps its resources, but starts nothing new.
//! - A node's *lease* is the time that it has to stop its resources after it has lost contact, in a cluster without
//!   fencing.
//! - A node *holds* the resources that were left running when it went offline.
//! - A *successor* is a resource that a commit has added or changed while it removed another one.
//! - The *records* of replicated data are what its agent has stored in the CIB about which copy is the newest.

use crm_core::model::properties::clock;
use crm_core::model::status::planning;

use super::Code::{Daemon, DaemonOnly, Shared};
use super::Stage::{self, Input, Omit, Order, Revise, State};
use super::{
    Rule, absent, avoided, busy, devices, failed_stops, maintenance, probes, quorum, removals,
    switchover,
};

const fn rule(name: &'static str, summary: &'static str, stage: Stage) -> Rule {
    Rule { name, summary, stage }
}

/// Every rule.
pub static RULES: &[Rule] = &[
    // State: corrections of the CIB for every reader.
    rule(
        "pinned-properties",
        "properties with date rules have the values that are in force in the cluster",
        State(clock::pin),
    ),
    rule(
        "stopped-devices",
        "fence devices end with the daemon of their node",
        State(|_, input| planning::forget_devices_of_stopped_nodes(input)),
    ),
    rule(
        "abandoned-restarts",
        "restart requests that the cluster has abandoned have no effect",
        State(|_, input| planning::remove_abandoned_restarts(input)),
    ),
    rule(
        "untried-resources",
        "a failed stop blocks a resource that has never run, instead of getting its node fenced",
        State(failed_stops::block_untried),
    ),
    // Input: rewrites of the scheduler's input.
    rule(
        "removed-resources",
        "a resource that has left the configuration keeps its definition until it has stopped",
        Input(Shared(removals::define)),
    ),
    rule(
        "successors",
        "what a commit has added or changed waits for what it has removed",
        Input(DaemonOnly(removals::mark_successors)),
    ),
    rule(
        "declared-secrets",
        "an executor learns which parameters were declared as secrets",
        Input(DaemonOnly(|_, input| crm_core::redact::declared::tell_executors(input))),
    ),
    rule(
        "expiring-device-failures",
        "a fence device that has failed is tried again after a minute",
        Input(Shared(devices::expire_failures)),
    ),
    rule(
        "held-resources",
        "what was left running on an offline node still counts as running",
        Input(Shared(absent::show_holds)),
    ),
    rule(
        "no-probes-while-absent",
        "no plan waits for probes on a node that holds resources or delays the stops of a minority",
        Input(Shared(absent::forbid_probes)),
    ),
    rule(
        "absent-in-maintenance",
        "resources stay on a node whose daemon restarts, whose lease runs, or that has left them running",
        Input(Shared(absent::show_in_maintenance)),
    ),
    rule(
        "unreachable-resources",
        "a minority stops its resources without waiting for those on unreachable nodes",
        Input(Shared(quorum::hide_unreachable_resources)),
    ),
    rule(
        "lease-policy",
        "a partition that relies on leases stops its resources when it has no quorum",
        Input(Shared(quorum::stop_within_lease)),
    ),
    rule(
        "migrating-connections",
        "the connection of a guest migrates with its virtual machine",
        Input(Daemon(|daemon, input| daemon.migrate_connections(input))),
    ),
    rule(
        "unconnected-remote-nodes",
        "the resources of a remote node without a connection count as active",
        Input(Daemon(|daemon, input| daemon.show_unconnected_remote_nodes(input))),
    ),
    rule(
        "held-remote-resources",
        "what was left running on a remote node still counts as running",
        Input(Daemon(|daemon, input| daemon.show_remote_holds(input))),
    ),
    rule(
        "unseen-guests",
        "a running guest that has never been reached may run anything",
        Input(Daemon(|daemon, input| daemon.add_unseen_guests(input))),
    ),
    rule(
        "unseen-remote-nodes",
        "a remote node that has never been reached is probed instead of fenced",
        Input(Daemon(|daemon, input| daemon.spare_unseen_remote_nodes(input))),
    ),
    rule(
        "awaited-remote-nodes",
        "an unreachable remote node is connected only when it answers",
        Input(Shared(|_, input| _ = planning::keep_awaited_stopped(input))),
    ),
    rule(
        "removed-nodes",
        "a node that may run resources counts even if its entry was deleted",
        Input(Daemon(|daemon, input| daemon.restore_removed_nodes(input))),
    ),
    rule(
        "unlisted-nodes",
        "an entry for a machine outside the cluster counts as offline",
        Input(Daemon(|daemon, input| daemon.mark_unlisted_nodes(input))),
    ),
    rule(
        "idle-newcomers",
        "a frozen minority places nothing on a node that has not had quorum since it started",
        Input(Daemon(|daemon, input| daemon.keep_newcomers_idle(input))),
    ),
    rule(
        "frozen-partition",
        "nothing new starts while an absent node may be serving with a quorum of its own",
        Input(Shared(quorum::freeze)),
    ),
    rule(
        "stale-records",
        "replicated data is not promoted while an absent node may have newer records",
        Input(Daemon(|daemon, input| daemon.withhold_stale_promotions(input))),
    ),
    rule(
        "unstopped-primary",
        "no database server is promoted while the old primary could be neither stopped nor fenced",
        Input(Shared(failed_stops::withhold_promotions)),
    ),
    rule(
        "required-fencing",
        "on the Corosync engine, nothing is managed without fencing",
        Input(Daemon(|daemon, input| daemon.require_fencing(input))),
    ),
    rule(
        "rejoined-targets",
        "nothing runs on a node that has rejoined while it is being fenced",
        Input(Daemon(|daemon, input| daemon.evacuate_rejoined_targets(input))),
    ),
    rule(
        "avoided-nodes",
        "a service stays off a node on which it could not serve, as long as another node can run it",
        Input(Shared(|situation, input| avoided::ban_marked_nodes(input, situation.now))),
    ),
    // Revise: changes of the graph before it is reported.
    rule(
        "stop-before-fencing",
        "the clones of a minority stop without waiting for fencing",
        Revise(Shared(quorum::stop_before_fencing)),
    ),
    rule(
        "fence-together",
        "a partition that has never had quorum fences all absent nodes at once",
        Revise(Daemon(|daemon, graph| daemon.fence_together(graph))),
    ),
    rule(
        "postponed-source-stop",
        "the stop that concludes a migration is postponed while its source is in maintenance",
        Revise(Shared(maintenance::waive_on_sources)),
    ),
    // Order: additions to the order of execution.
    rule(
        "announcements",
        "the fencing of a guest and the maintenance of a remote node are recorded before the next action",
        Order(Daemon(|daemon, graph| daemon.add_announcements(graph))),
    ),
    rule(
        "probe-before-leaving",
        "a node leaves only after its probes",
        Order(Shared(|_, graph| probes::before_leaving(graph))),
    ),
    rule(
        "probe-before-promoting",
        "a resource is promoted only after all its probes",
        Order(Shared(|_, graph| probes::before_promoting(graph))),
    ),
    rule(
        "probe-before-restarting",
        "a restart begins only after the probes that its start waits for",
        Order(Shared(|_, graph| probes::before_restarting(graph))),
    ),
    rule(
        "unprobed-successors",
        "a resource is probed only after those that the same commit has removed have stopped",
        Order(Shared(removals::waive_probes)),
    ),
    rule(
        "order-of-removal",
        "removed resources stop in the order that they had",
        Order(Shared(removals::order_stops)),
    ),
    rule(
        "promote-before-stopping",
        "a demoted instance is stopped after its successor has been promoted",
        Order(Shared(switchover::promote_before_stopping)),
    ),
    rule(
        "promote-before-starting",
        "a failed semi-synchronous server is started again after its successor has been promoted",
        Order(Shared(switchover::promote_before_starting)),
    ),
    // Omit: actions that wait for a later plan.
    rule(
        "removal-first",
        "a resource starts only after those that the same commit has removed have stopped",
        Omit(Shared(removals::omit_waiting_actions)),
    ),
    rule(
        "related-operation",
        "a resource waits for the running operations of those that a group, clone or constraint ties to it",
        Omit(Shared(busy::omit_related)),
    ),
    rule(
        "absent-executor",
        "an operation on a node that cannot take orders waits until that node is back or given up",
        Omit(Shared(absent::omit_operations)),
    ),
    rule(
        "unprobed-machine",
        "a guest is not taken for stopped before its virtual machine has been probed",
        Omit(Shared(probes::omit_guest_fencing)),
    ),
    rule(
        "outdated-fencing",
        "a partition whose configuration may be outdated fences no node",
        Omit(Shared(quorum::omit_fencing)),
    ),
    rule(
        "migration-in-maintenance",
        "a migrating resource is not stopped on a node in maintenance",
        Omit(Shared(maintenance::omit_migration_stops)),
    ),
    rule(
        "duplicate-in-maintenance",
        "what has to stop after a resource waits while that is also active on a node in maintenance",
        Omit(Shared(maintenance::omit_for_duplicates)),
    ),
    rule(
        "no-start-on-newcomers",
        "a frozen minority starts nothing on a node that has not had quorum since it started",
        Omit(Daemon(|daemon, selection| daemon.omit_on_newcomers(selection))),
    ),
    rule(
        "lost-migration-target",
        "a minority does not restart a resource that may have migrated to a lost node",
        Omit(Daemon(|daemon, selection| daemon.omit_restarts_after_migration(selection))),
    ),
    rule(
        "unlocated-migration",
        "the target of a migration stays, and nothing starts beside a migrating guest, until the resource is located",
        Omit(Daemon(|daemon, selection| daemon.omit_until_located(selection))),
    ),
    rule(
        "probe-before-stopping",
        "nothing stops while nodes that have just joined are probed",
        Omit(Daemon(|daemon, selection| daemon.omit_stops_until_probed(selection))),
    ),
];
