//! The table of rules that differ between releases (`docs/reference/scheduler/release-3.md`).

use std::ops::RangeBounds;

use super::Release::{self, V2_1_6, V2_1_7, V2_1_8, V2_1_9, V3};

/// Makes a method of [`Release`] for each rule: whether that release is in the rule's range.
macro_rules! rules {
    ($($(#[$about:meta])+ $rule:ident: $releases:expr;)+) => {
        impl Release {
            $(
                $(#[$about])+
                pub fn $rule(self) -> bool {
                    RangeBounds::contains(&($releases), &self)
                }
            )+
        }
    };
}

rules! {
    // Pacemaker 2.1.6

    /// What is active on a node in maintenance is in maintenance itself, on all its nodes (N-19).
    maintenance_is_shared: V2_1_6..;
    /// A state may say what its node has room for (N-26).
    capacities_may_be_transient: V2_1_6..;
    /// A failure that has expired changes nothing about its resource (N-27).
    expired_failures_are_over: V2_1_6..;
    /// Results that say that a resource runs degraded are successes of every operation (N-28).
    degraded_is_success: V2_1_6..;
    /// An operation is not pending any more if its failure is known (N-29).
    failures_end_waiting: V2_1_6..;
    /// Mandatory colocations are applied before all others (N-30).
    mandatory_first: V2_1_6..;
    /// What a resource would like counts less with every colocation on the way (N-31).
    wishes_fade: V2_1_6..;
    /// Each part of a collective sees the colocations that it inherits from the start (N-34, N-35).
    parts_see_colocations: V2_1_6..;
    /// What a resource follows is not assigned again when it is (N-53).
    assigns_once: V2_1_6..;
    /// Where resources are sorted, the current node of a bundle is that of its first active container
    /// (N-79).
    bundles_are_where_containers_are: V2_1_6..;
    /// What waits for an instance of a bundle waits for the service inside it, not only for the
    /// container (N-54).
    services_are_asked: V2_1_6..;
    /// A member that is active before its group has come so far is stopped first (N-62).
    new_members_wait: V2_1_6..;
    /// A probe that cannot run holds back inactive instances of an active clone, too, but never
    /// stops active ones (N-63).
    probes_hold_instances: V2_1_6..;
    /// A clone restarts only if one and the same primitive stops and starts, and its notifications are
    /// made after its own actions (N-72).
    restarts_are_of_leaves: V2_1_6..;
    /// Whether an order of two sets needs its first action to be possible depends on that action, as in
    /// other orders, and not on the second one (N-74).
    sets_ask_first_action: V2_1_6..;
    /// An asymmetric order holds back a stop that is needed, also of a resource that counts as stopped
    /// (N-75).
    needed_stops_are_held: V2_1_6..;
    /// Lines of scores name the step of clones `pcmk__clone_assign` (N-2).
    names_clone_assignment: V2_1_6..;
    /// Status output says `maintenance` where that is why a resource is not managed (N-70).
    shows_maintenance: V2_1_6..;
    /// Status output has the description of every kind of resource, in parentheses (N-70).
    shows_descriptions: V2_1_6..;
    /// The notice about unfencing does not call every node a remote one (N-70).
    unfences_any_node: V2_1_6..;

    // Pacemaker 2.1.7

    /// Of the sets of meta-attributes in an operation, that with the highest score wins (N-12).
    highest_set_wins: V2_1_7..;
    /// A node that does not get further than the membership may be fenced after a time (N-21), and a
    /// request to fence a node comes before that (N-22).
    joining_may_time_out: V2_1_7..;
    /// A node state without a name is found by its id (N-23).
    states_need_no_name: V2_1_7..;
    /// What is configured for a failed operation is found by its task and interval, whatever key it was
    /// recorded under (N-73).
    failures_find_their_operation: V2_1_7..;
    /// `on-fail="demote"` counts for operations that say what they are for: promotions, and monitors
    /// of the promoted role (N-82).
    demotes_by_configuration: V2_1_7..;
    /// Rules in the meta-attributes of an operation see the attributes of its node (N-81).
    operations_see_nodes: V2_1_7..V3;
    /// Who can only be on one node may push another one away that does not hold on to it (N-32).
    makes_room: V2_1_7..;
    /// A colocation that names a role has an effect only in that role, also if it forbids (N-33).
    roles_must_match: V2_1_7..;
    /// A group, and its first and last member, also see what is configured for single members (N-34).
    groups_see_members: V2_1_7..;
    /// Instances see all colocations of their clone or bundle, also if there is one for every node (N-35).
    instances_see_everything: V2_1_7..;
    /// Colocations compare names of nodes unless they name an attribute, and ask the host of a guest node
    /// where the resource takes its attributes from there (N-37).
    guests_may_stand_for_hosts: V2_1_7..;
    /// A mandatory colocation does not make nodes known that were not allowed (N-38).
    unknown_nodes_stay_unknown: V2_1_7..;
    /// In place of a second list of inherited colocations, its first one counts several times (N-39).
    repeats_first_colocation: V2_1_7..;
    /// An active instance is asked again and again to stay before it may move (N-40).
    instances_insist: V2_1_7..;
    /// Promotion scores come from the host that a container will have, not from the one it has (N-50).
    scores_follow_containers: V2_1_7..;
    /// Clones may have partners if they can really have as many instances on a node, whatever
    /// `clone-node-max` says (N-51).
    counts_real_instances: V2_1_7..;
    /// A bundle has the roles of what runs inside (N-52).
    bundles_have_roles: V2_1_7..;
    /// In a set with `ordering=listed`, `critical` of the later resource says whether the earlier one has
    /// influence (N-80).
    later_members_give_influence: V2_1_7..;
    /// An unknown resource in a set without order keeps only itself out of a colocation with another set,
    /// not those behind it (N-80).
    sets_skip_the_unknown: V2_1_7..;
    /// Each instance of an ordered clone is ordered with every later one (N-61).
    orders_all_instances: V2_1_7..;
    /// The graph says what an operation really does when it fails, and a cancellation has only the
    /// defaults (N-64).
    shows_what_counts: V2_1_7..;
    /// `kind="Serialize"` is a relation of its own beside those of other constraints for the same two
    /// actions, which it may hide otherwise (N-65).
    serializes_apart: V2_1_7..;
    /// The instances of a clone that is not looked for anywhere stay in the order in which they were
    /// placed (N-72).
    unprobed_clones_keep_order: V2_1_7..;
    /// What follows a group waits for the group itself, even if that has `notify` (N-76).
    only_clones_notify: V2_1_7..;
    /// An action that cannot be a migration is called so, unless it has a reason already (N-70).
    first_reason_stays: V2_1_7..;
    /// Lines and titles of scores speak of assignment, not of allocation (N-2, N-70).
    names_assignment: V2_1_7..;

    // Pacemaker 2.1.8

    /// A timeout of 0 means the default (N-11).
    zero_timeout_is_default: V2_1_8..;
    /// A shutdown lock does not bind the connection of a guest node (N-78).
    guests_are_not_locked: V2_1_8..;
    /// What an administrator wants of a later member of a group also counts what the group prefers
    /// (N-36).
    members_know_locations: V2_1_8..;
    /// What a promotable clone follows counts once for the promotion of its instances (N-45).
    promotion_follows_once: V2_1_8..;
    /// A colocation with a member of a cloned group has a say in the promotion of the group (N-46).
    members_speak_for_groups: V2_1_8..;
    /// A colocation has no say in a promotion unless the other resource has the role that it names (N-47).
    promotion_needs_role: V2_1_8..;
    /// An instance without a node is the last one to be promoted (N-49).
    inactive_are_last: V2_1_8..;
    /// The rule of a location for the role Started always applies (N-56).
    started_is_any_role: V2_1_8..;
    /// A rule of a location gives its own score and nothing else (N-57).
    rules_give_their_score: V2_1_8..;
    /// What the planner adds to an action replaces a meta-attribute of the same name (N-64).
    planned_meta_wins: V2_1_8..;
    /// `crm_simulate` reports the fail count that it injects as a number (N-70).
    counts_injected_failures: V2_1_8..;
    /// The notice about a document without a schema calls that deprecated (N-70).
    calls_validation_deprecated: V2_1_8..;

    // Pacemaker 2.1.9

    /// `no-quorum-policy=suicide` is also called `fence` (N-25).
    knows_policy_fence: V2_1_9..;
    /// A node that has nothing of what a resource needs has less than nothing afterwards (N-71).
    capacities_go_below_zero: V2_1_9..;
    /// The first graph of a process has the number 1, not 0 (N-3).
    counts_transitions_from_one: V2_1_9..;

    // Pacemaker 3.0

    /// What a document says that means nothing any more is forgotten: `restart-type`,
    /// `role_after_failure`, `remove-after-stop` and `probe_complete` (N-8).
    forgets_old_options: V3..;
    /// A constraint whose score or role cannot be read does not count (N-9).
    constraints_must_be_readable: V3..;
    /// A `migration-threshold` below 0 means none, not 1 (N-10).
    negative_threshold_is_none: V3..;
    /// Of a name that is there several times the first value counts, also in operations and in transient
    /// attributes (N-13).
    first_value_wins: V3..;
    /// What cannot be read in a rule makes that part of it false (N-14, N-15).
    rules_are_strict: V3..;
    /// Fail counts name their operation, whatever feature set a document has (N-16).
    fail_counts_name_operations: V3..;
    /// Several instances on a node make a clone unique if nothing else is said (N-17).
    many_on_a_node_are_unique: V3..;
    /// `rsc_defaults` have no parameters (N-18).
    defaults_have_no_parameters: V3..;
    /// Without quorum, remote nodes are only fenced if their connection cannot have gone to the other
    /// partition (N-24).
    remotes_may_be_elsewhere: V3..;
    /// A recorded task that says nothing about a role does not count as activity (N-29a).
    other_tasks_say_nothing: V3..;
    /// Nodes are fenced at the same time unless the options say otherwise (N-60).
    fences_at_once: V3..;
    /// A `failure-timeout` that does not count still says when to plan again (N-73).
    dropped_timeouts_set_recheck: V3..;
    /// Rules in parameters say when to plan again only once the parameters are needed (N-77).
    parameters_are_read_late: V3..;
    /// What a clone or group has on a node that is offline counts as active if it is not managed
    /// (N-70).
    left_alone_is_active: V3..;
    /// Where Promoted is to be with Promoted, instances are partners by node attribute (N-48).
    partners_go_by_attribute: V3..;
    /// `score-attribute` leaves nodes alone that lack the attribute (N-58).
    missing_scores_are_none: V3..;
    /// The action that fences a node does not carry its attributes (N-64).
    fencing_omits_attributes: V3..;
    /// The nodes of bundles are not in the list of capacities (N-71).
    hides_capacities_of_bundles: V3..;
}
