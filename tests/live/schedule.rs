//! Which live tests are slow.

/// Approximate durations in seconds of the tests that take more than [`USUAL`]. They only decide the order.
const SLOW: &[(&str, u16)] = &[
    ("real_agents::databases", 150),
    ("real_agents::databases_load", 150),
    ("real_agents::databases_features", 130),
    ("guide::galera.md", 100),
    ("guide::postgresql.md", 90),
    ("witness::one_of_two_nodes_goes_on_with_the_witness", 75),
    ("announcements::clients_return_after_a_healed_split", 50),
    ("members::a_remote_node_joins_fails_and_is_revoked", 50),
    ("histories::histories_of_two_nodes_with_sbd", 45),
    ("copies::a_copy_is_refused_until_it_is_made_to_replace_the_original", 45),
    ("shell_live::a_daemon_that_does_not_answer_a_commit_is_not_waited_for_for_ever", 35),
    ("day_two::every_command_acts_on_every_kind_of_resource", 35),
    ("lab_tool::chaos_finds_a_split_brain_and_prints_how_to_replay_it", 30),
    ("lab_tool::the_guide_page_is_true", 25),
    ("lab_tool::the_guide_pages_chaos_is_clean", 25),
    ("lab_tool::failures_are_awaited_and_changes_are_reported", 25),
    ("witness::the_half_that_reaches_the_ping_nodes_goes_on", 25),
    ("witness::one_of_two_nodes_goes_on_with_a_quorum_disk", 25),
    ("histories::histories_of_three_nodes", 25),
    ("histories::histories_of_two_nodes_with_a_witness", 25),
    ("histories::histories_of_a_cluster_that_grows_and_shrinks", 25),
    ("histories::histories_of_three_nodes_on_corosync", 25),
    ("histories::histories_of_two_nodes_on_corosync", 25),
    ("day_two::two_nodes_are_stopped_renamed_rekeyed_and_patched", 20),
    ("day_two::three_nodes_are_stopped_renamed_rekeyed_and_patched", 20),
    ("fencing::an_operator_confirms_what_no_device_does", 20),
    ("guide::from-pacemaker.md", 20),
    ("ring::a_stopped_daemon_takes_nobody_along", 15),
];
const USUAL: u16 = 10;

/// How long a test takes.
pub fn seconds(test: &str) -> u16 {
    SLOW.iter().find(|(name, _)| *name == test).map_or(USUAL, |(_, seconds)| *seconds)
}

/// Every test that is named here.
pub fn names() -> impl Iterator<Item = &'static str> {
    SLOW.iter().map(|(name, _)| *name)
}
