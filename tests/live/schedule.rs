//! Which live tests are slow.

/// Tests that run only with `CRM_LONG=1`.
pub const LONG: &[&str] = &[];

/// Approximate durations in seconds of the tests that take more than [`USUAL`]. They only decide the order.
const SLOW: &[(&str, u16)] = &[
    ("real_agents::databases", 150),
    ("pcs::pcs_sets_up_changes_and_destroys_a_cluster", 90),
    ("fencing::a_node_without_quorum_is_reset_by_its_watchdog", 60),
    ("witness::the_half_that_reaches_the_ping_nodes_goes_on", 45),
    ("witness::one_of_two_nodes_goes_on_with_a_quorum_disk", 40),
    ("shell_live::a_daemon_that_does_not_answer_a_commit_is_not_waited_for_for_ever", 35),
    ("witness::one_of_two_nodes_goes_on_with_the_witness", 35),
    ("histories::histories_of_three_nodes", 30),
    ("histories::histories_of_two_nodes_with_a_witness", 30),
    ("histories::histories_of_two_nodes_with_sbd", 30),
    ("histories::histories_of_a_cluster_that_grows_and_shrinks", 30),
    ("histories::histories_of_three_nodes_on_corosync", 30),
    ("histories::histories_of_two_nodes_on_corosync", 30),
];
const USUAL: u16 = 10;

/// How long a test takes.
pub fn seconds(test: &str) -> u16 {
    SLOW.iter().find(|(name, _)| *name == test).map_or(USUAL, |(_, seconds)| *seconds)
}

/// Every test that is named here.
pub fn names() -> impl Iterator<Item = &'static str> {
    LONG.iter().copied().chain(SLOW.iter().map(|(name, _)| *name))
}
