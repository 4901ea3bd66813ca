//! Whose decisions are taken: those of Pacemaker 2.1.5, or of 3.0.2 (`docs/reference/scheduler/release-3.md`).

use crate::cib::Element;
use crate::cib::schema::Schema;
use crate::model::status::{self, NodeState};
use crate::scalar::compare_versions;

/// The feature set of Pacemaker 3.0.2: what our daemon says of itself, and new documents of theirs.
pub const FEATURE_SET: &str = "3.20.5";

/// The feature set from which on a document or a daemon knows the rules of 3.0.2.
const NEW_FEATURES: &str = "3.20.0";

/// The rules in force. A cluster in which members of an older release take part plans as they do, so
/// the caller says which these are. Each rule that differs has a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Release {
    /// Pacemaker 2.1.5.
    #[default]
    V2,
    /// Pacemaker 3.0.2.
    V3,
}

impl Release {
    /// The release that a document asks for: the newer one if its schema or feature set is that of
    /// Pacemaker 3, and no member of the cluster has said that it has an older daemon. All members
    /// have the same document, so they decide alike.
    pub fn of(cib: &Element) -> Release {
        let schema = cib.attr("validate-with").and_then(Schema::named);
        let by_schema =
            schema.is_some_and(|s| s >= Schema::Release(4, 0) && s != Schema::Unchecked);
        if !by_schema && !cib.attr("crm_feature_set").is_some_and(is_new) {
            return Release::V2;
        }
        if Release::is_known_to_all(cib) { Release::V3 } else { Release::V2 }
    }

    /// Whether no member of the cluster has said that it has an older daemon, which knows neither the
    /// newer rules nor their schemas.
    pub fn is_known_to_all(cib: &Element) -> bool {
        status::node_states(cib).filter_map(daemon_features).all(is_new)
    }

    /// The release whose number begins so: `2` or `3`.
    pub fn parse(text: &str) -> Option<Release> {
        match text {
            "2" => Some(Release::V2),
            "3" => Some(Release::V3),
            _ => None,
        }
    }

    fn is_new(self) -> bool {
        self == Release::V3
    }

    /// The feature set whose graphs these are, as agents hear it.
    pub fn feature_set(self) -> &'static str {
        if self.is_new() { FEATURE_SET } else { "3.16.1" }
    }

    /// The step that prints the scores of clones (N-2).
    pub fn clone_step(self) -> &'static str {
        if self.is_new() { "pcmk__clone_assign" } else { "pcmk__clone_allocate" }
    }

    /// The step that prints the scores of bundles (N-2).
    pub fn bundle_step(self) -> &'static str {
        if self.is_new() { "pcmk__bundle_assign" } else { "pcmk__bundle_allocate" }
    }

    /// The step that prints what a resource takes from its node (N-2).
    pub fn utilization_step(self) -> &'static str {
        if self.is_new() { "pcmk__assign_resource" } else { "pcmk__finalize_assignment" }
    }

    /// The attribute of a graph that says how long a fencing may take (N-3).
    pub fn fencing_timeout(self) -> &'static str {
        if self.is_new() { "fencing-timeout" } else { "stonith-timeout" }
    }

    /// The number of the first graph of a process (N-3).
    pub fn first_transition(self) -> u32 {
        u32::from(self.is_new())
    }

    /// A `migration-threshold` below 0 means none, not 1 (N-10).
    pub fn negative_threshold_is_none(self) -> bool {
        self.is_new()
    }

    /// A timeout of 0 means the default (N-11).
    pub fn zero_timeout_is_default(self) -> bool {
        self.is_new()
    }

    /// Fail counts name their operation, whatever feature set a document has (N-16).
    pub fn fail_counts_name_operations(self) -> bool {
        self.is_new()
    }

    /// Several instances on a node make a clone unique if nothing else is said (N-17).
    pub fn many_on_a_node_are_unique(self) -> bool {
        self.is_new()
    }

    /// What a document says that means nothing any more is forgotten: `restart-type`,
    /// `role_after_failure`, `remove-after-stop` and `probe_complete` (N-8).
    pub fn forgets_old_options(self) -> bool {
        self.is_new()
    }

    /// A constraint whose score or role cannot be read does not count (N-9).
    pub fn constraints_must_be_readable(self) -> bool {
        self.is_new()
    }

    /// Of a name that is there several times the first value counts, that of the highest score first;
    /// also in operations and in transient attributes (N-12, N-13).
    pub fn first_value_wins(self) -> bool {
        self.is_new()
    }

    /// What cannot be read in a rule makes that part of it false (N-14, N-15).
    pub fn rules_are_strict(self) -> bool {
        self.is_new()
    }

    /// `rsc_defaults` have no parameters (N-18).
    pub fn defaults_have_no_parameters(self) -> bool {
        self.is_new()
    }

    /// `on-fail="demote"` counts for operations that say what they are for: promotions, and monitors
    /// of the promoted role.
    pub fn demotes_by_configuration(self) -> bool {
        self.is_new()
    }

    /// The graph says what an operation really does when it fails (N-64).
    pub fn shows_what_counts(self) -> bool {
        self.is_new()
    }

    /// Why a node is fenced whose attribute `terminate` asks for it (N-22).
    pub fn termination(self) -> &'static str {
        if self.is_new() { "fencing was requested" } else { "termination was requested" }
    }

    /// A node that does not get further than the membership may be fenced after a time (N-21), and a
    /// request to fence a node comes before that (N-22).
    pub fn joining_may_time_out(self) -> bool {
        self.is_new()
    }

    /// Without quorum, remote nodes are only fenced if their connection cannot have gone to the other
    /// partition (N-24).
    pub fn remotes_may_be_elsewhere(self) -> bool {
        self.is_new()
    }

    /// A state may say what its node has room for (N-26).
    pub fn capacities_may_be_transient(self) -> bool {
        self.is_new()
    }

    /// A node state without a name is found by its id (N-23).
    pub fn states_need_no_name(self) -> bool {
        self.is_new()
    }

    /// A failure that has expired changes nothing about its resource (N-27).
    pub fn expired_failures_are_over(self) -> bool {
        self.is_new()
    }

    /// Results that say that a resource runs degraded are successes of every operation (N-28).
    pub fn degraded_is_success(self) -> bool {
        self.is_new()
    }

    /// An operation is not pending any more if its failure is known (N-29).
    pub fn failures_end_waiting(self) -> bool {
        self.is_new()
    }

    /// What a clone or group has on a node that is offline counts as active if it is not managed
    /// (N-70).
    pub fn left_alone_is_active(self) -> bool {
        self.is_new()
    }

    /// What is active on a node in maintenance is in maintenance itself, on all its nodes (N-19).
    pub fn maintenance_is_shared(self) -> bool {
        self.is_new()
    }

    /// A recorded task that says nothing about a role does not count as activity (N-29a).
    pub fn other_tasks_say_nothing(self) -> bool {
        self.is_new()
    }

    /// Mandatory colocations are applied before all others (N-30).
    pub fn mandatory_first(self) -> bool {
        self.is_new()
    }

    /// What a resource would like counts less with every colocation on the way (N-31).
    pub fn wishes_fade(self) -> bool {
        self.is_new()
    }

    /// Who can only be on one node may push another one away that does not hold on to it (N-32).
    pub fn makes_room(self) -> bool {
        self.is_new()
    }

    /// A colocation that names a role has an effect only in that role, also if it forbids (N-33).
    pub fn roles_must_match(self) -> bool {
        self.is_new()
    }

    /// Each part of a collective sees its colocations from the start: instances all of them, and
    /// groups those of their members (N-34, N-35).
    pub fn parts_see_colocations(self) -> bool {
        self.is_new()
    }

    /// What an administrator wants of a later member of a group also counts what the group prefers
    /// (N-36).
    pub fn members_know_locations(self) -> bool {
        self.is_new()
    }

    /// A mandatory colocation does not make nodes known that were not allowed (N-38).
    pub fn unknown_nodes_stay_unknown(self) -> bool {
        self.is_new()
    }

    /// An active instance is asked again and again to stay before it may move (N-40).
    pub fn instances_insist(self) -> bool {
        self.is_new()
    }

    /// A colocation with a member of a cloned group has a say in the promotion of the group (N-46).
    pub fn members_speak_for_groups(self) -> bool {
        self.is_new()
    }

    /// Promotion scores come from the host that a container will have, not from the one it has (N-50).
    pub fn scores_follow_containers(self) -> bool {
        self.is_new()
    }

    /// What a resource follows is not assigned again when it is (N-53).
    pub fn assigns_once(self) -> bool {
        self.is_new()
    }

    /// A bundle has the roles of what runs inside (N-52).
    pub fn bundles_have_roles(self) -> bool {
        self.is_new()
    }

    /// Clones may have partners if they can really have as many instances on a node, whatever
    /// `clone-node-max` says (N-51).
    pub fn counts_real_instances(self) -> bool {
        self.is_new()
    }

    /// What a promotable clone follows counts once for the promotion of its instances (N-45).
    pub fn promotion_follows_once(self) -> bool {
        self.is_new()
    }

    /// A colocation has no say in a promotion unless the other resource has the role that it names;
    /// instances are partners by node attribute (N-47, N-48).
    pub fn promotion_needs_role(self) -> bool {
        self.is_new()
    }

    /// An instance without a node is the last one to be promoted (N-49).
    pub fn inactive_are_last(self) -> bool {
        self.is_new()
    }

    /// The rule of a location for the role Started always applies (N-56).
    pub fn started_is_any_role(self) -> bool {
        self.is_new()
    }

    /// A rule of a location gives its own score and nothing else (N-57).
    pub fn rules_give_their_score(self) -> bool {
        self.is_new()
    }

    /// `score-attribute` leaves nodes alone that lack the attribute (N-58).
    pub fn missing_scores_are_none(self) -> bool {
        self.is_new()
    }

    /// Nodes are fenced at the same time unless the options say otherwise (N-60).
    pub fn fences_at_once(self) -> bool {
        self.is_new()
    }

    /// Each instance of an ordered clone is ordered with every later one (N-61).
    pub fn orders_all_instances(self) -> bool {
        self.is_new()
    }

    /// `kind="Serialize"` is a relation of its own beside those of other constraints for the same two
    /// actions, which it may hide otherwise (N-65).
    pub fn serializes_apart(self) -> bool {
        self.is_new()
    }

    /// What waits for an instance of a bundle waits for the service inside it, not only for the
    /// container (N-54).
    pub fn services_are_asked(self) -> bool {
        self.is_new()
    }

    /// A probe that cannot run holds back inactive instances of an active clone, too, but never
    /// stops active ones (N-63).
    pub fn probes_hold_instances(self) -> bool {
        self.is_new()
    }

    /// A member that is active before its group has come so far is stopped first (N-62).
    pub fn new_members_wait(self) -> bool {
        self.is_new()
    }

    /// Colocations compare names of nodes unless they name an attribute, and ask the host of a guest node
    /// where the resource takes its attributes from there (N-37).
    pub fn guests_may_stand_for_hosts(self) -> bool {
        self.is_new()
    }

    /// A node that has nothing of what a resource needs has less than nothing afterwards (N-71).
    pub fn capacities_go_below_zero(self) -> bool {
        self.is_new()
    }

    /// A clone restarts only if one and the same primitive stops and starts, and its notifications are
    /// made after its own actions (N-72).
    pub fn restarts_are_of_leaves(self) -> bool {
        self.is_new()
    }

    /// What is configured for a failed operation is found by its task and interval, whatever key it was
    /// recorded under (N-73).
    pub fn failures_find_their_operation(self) -> bool {
        self.is_new()
    }

    /// Whether an order of two sets needs its first action to be possible depends on that action, as in
    /// other orders, and not on the second one (N-74).
    pub fn sets_ask_first_action(self) -> bool {
        self.is_new()
    }

    /// The first reason of an action stays, also if it turns out later that it cannot be a migration
    /// (N-70).
    pub fn first_reason_stays(self) -> bool {
        self.is_new()
    }

    /// An asymmetric order holds back a stop that is needed, also of a resource that counts as stopped
    /// (N-75).
    pub fn needed_stops_are_held(self) -> bool {
        self.is_new()
    }

    /// What follows a group waits for the group itself, even if that has `notify` (N-76).
    pub fn only_clones_notify(self) -> bool {
        self.is_new()
    }

    /// Rules in parameters say when to plan again only once the parameters are needed (N-77).
    pub fn parameters_are_read_late(self) -> bool {
        self.is_new()
    }

    /// The instances of a clone that is not looked for anywhere stay in the order in which they were
    /// placed (N-72).
    pub fn unprobed_clones_keep_order(self) -> bool {
        self.is_new()
    }

    /// A shutdown lock does not bind the connection of a guest node (N-78).
    pub fn guests_are_not_locked(self) -> bool {
        self.is_new()
    }

    /// Where resources are sorted, the current node of a bundle is that of its first active container
    /// (N-79).
    pub fn bundles_are_where_containers_are(self) -> bool {
        self.is_new()
    }

    /// In a set with `ordering=listed`, `critical` of the later resource says whether the earlier one has
    /// influence (N-80).
    pub fn later_members_give_influence(self) -> bool {
        self.is_new()
    }

    /// An unknown resource in a set without order keeps only itself out of a colocation with another set,
    /// not those behind it (N-80).
    pub fn sets_skip_the_unknown(self) -> bool {
        self.is_new()
    }

    /// What the reason of an action says of a migration that is not possible (N-70).
    pub fn not_migratable(self) -> &'static str {
        if self.is_new() { "unmigrateable" } else { "unrunnable" }
    }
}

fn is_new(set: &str) -> bool {
    compare_versions(Some(set), Some(NEW_FEATURES)).is_ge()
}

/// The feature set of the daemon on a node, if it has said so.
fn daemon_features(state: NodeState<'_>) -> Option<&str> {
    state.attribute("#feature-set")
}

#[cfg(test)]
mod tests {
    use super::Release;
    use crate::cib::parse;

    #[test]
    fn a_document_asks_for_newer_rules_if_every_member_knows_them() {
        let release = |root: &str, sets: &[&str]| {
            let states: String = (1..)
                .zip(sets)
                .map(|(id, set)| {
                    format!(
                        "<node_state id='{id}'><transient_attributes id='{id}'>\
                         <instance_attributes id='s{id}'><nvpair id='f{id}' name='#feature-set' \
                         value='{set}'/></instance_attributes></transient_attributes></node_state>"
                    )
                })
                .collect();
            let text = format!("<cib {root}><configuration/><status>{states}</status></cib>");
            Release::of(&parse(&text).unwrap())
        };
        let new = "validate-with='pacemaker-4.0'";
        assert_eq!(release(new, &[]), Release::V3);
        assert_eq!(release(new, &["3.20.5", "3.20.5"]), Release::V3);
        assert_eq!(release(new, &["3.20.5", "3.16.1"]), Release::V2, "one is older");
        assert_eq!(release("validate-with='pacemaker-3.9'", &["3.20.5"]), Release::V2);
        let set = "validate-with='pacemaker-3.9' crm_feature_set='3.20.1'";
        assert_eq!(release(set, &["3.20.5"]), Release::V3);
        assert_eq!(release("validate-with='none'", &[]), Release::V2);
    }
}
