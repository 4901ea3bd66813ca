//! Everyday administration on real daemons, judged by what the agents were asked to do.

mod cluster;
mod corrections;
mod guard;
mod relocations;
mod resources;
mod routes;

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

const SCENES: &[Scene] = &[
    scene("every_command_acts_on_every_kind_of_resource", resources::every_kind),
    scene("a_restart_is_completed_and_reports_its_result", resources::restart),
    scene("mistakes_are_refused_and_change_nothing", resources::mistakes),
    scene("a_cleanup_disturbs_nothing_that_is_healthy", resources::cleanups),
    scene("waiting_fails_if_a_service_is_left_down", resources::failed_takeover),
    scene("routes_delete_and_release_what_crmsh_does", routes::deletions),
    scene("routes_keep_the_members_of_a_stopped_group_stopped", routes::regrouping),
    scene("routes_write_and_await_each_commit_of_a_batch", routes::steps),
    scene("routes_report_the_same_outcome", routes::outcomes),
    scene("work_that_leaves_a_service_down_warns_and_asks", guard::warnings),
    scene("a_standby_with_a_broken_replica_is_refused", guard::broken_replica),
    scene("a_standby_reports_what_it_leaves_running", guard::remnants),
    scene("waiting_includes_the_first_value_of_a_dampened_attribute", guard::dampened_rule),
    scene("a_roll_stops_if_its_command_has_broken_a_node", guard::harmful_roll),
    scene("a_standby_of_the_last_node_fails_only_after_a_failure", guard::absent_peer),
    scene("waiting_fails_only_for_an_outage_that_concerns_the_command", guard::earlier_failures),
    scene("work_whose_start_fails_is_taken_back", relocations::failed_start),
    scene("an_interrupted_standby_is_taken_back", relocations::interrupted),
    scene("a_standby_without_a_wait_stays_and_every_view_names_its_end", relocations::not_awaited),
    scene("a_restart_repeats_the_readiness_checks", corrections::fresh_checks),
    scene("a_restart_clears_failed_starts", corrections::restart),
    scene("a_missing_secret_only_needs_to_be_set", corrections::missing_secret),
    scene("a_new_resource_that_cannot_be_stopped_blocks", corrections::untried),
    scene("slips_are_refused_with_their_meaning", corrections::slips),
    scene("fifty_clients_at_once_all_succeed", corrections::contention),
    scene("two_nodes_are_stopped_renamed_rekeyed_and_patched", cluster::two_nodes),
    scene("three_nodes_are_stopped_renamed_rekeyed_and_patched", cluster::three_nodes),
    scene("a_stop_is_completed_after_a_crash_of_the_daemon", cluster::crash_during_stop),
    scene("link_numbers_with_gaps_and_loopback_names", cluster::addresses),
];

/// Appends each start, stop, promotion and demotion to `/srv/record`. `/srv/fail-ACTION-NAME` makes one fail, with
/// the exit status in that file or 1, and `/srv/hold-ACTION-NAME` delays it. With `/srv/absent-NAME`, a probe reports that
/// the software is not installed.
const AGENT: &str = r#"#!/bin/sh
name=${OCF_RESOURCE_INSTANCE%:*} state=/run/state-${OCF_RESOURCE_INSTANCE%:*}
case $1 in
meta-data) echo '<resource-agent name="Recorded"><parameters><parameter name="colour"/></parameters>
    <actions><action name="monitor"/></actions></resource-agent>'; exit;;
monitor) [ ! -e "/srv/absent-$name" ] || exit 5; [ -e "$state" ] || exit 7; exit "$(cat "$state")";;
start | stop | promote | demote) echo "$1 $name" >> /srv/record;;
*) exit 3;;
esac
while [ -e "/srv/hold-$1-$name" ]; do sleep 0.05; done
[ ! -e "/srv/fail-$1-$name" ] || { read -r status < "/srv/fail-$1-$name"; exit "${status:-1}"; }
case $1 in
start) [ "$name" != m ] || crm crm_attribute -l reboot -n master-m -v 5; echo 0 > "$state";;
stop) rm -f "$state";;
promote) echo 8 > "$state";;
demote) echo 0 > "$state";;
esac
"#;

/// Hosts cannot reach each other's shells or their own power, so these leave requests for [`cluster`] to carry out.
const SSH: &str = r#"#!/bin/sh
shift 5
[ ! -e /srv/no-ssh ] || { echo "connection refused" >&2; exit 255; }
printf %s "$2" > "/srv/new-$1" && mv "/srv/new-$1" "/srv/ssh-$1"
while [ -e "/srv/ssh-$1" ]; do sleep 0.05; done
exit "$(cat "/srv/status-$1")"
"#;
const REBOOT: &str = "#!/bin/sh\ntouch /srv/reboot\n";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    const HOSTS: [&[&str]; 9] = [
        &["w1", "w2"],
        &["c1", "c2"],
        &["k1", "k2"],
        &["r1"],
        &["v1", "v2"],
        &["a1", "a2"],
        &["b1", "b2", "b3"],
        &["g1", "g2"],
        &["s1"],
    ];
    const FILES: [(&str, u32, &str); 5] = [
        // As under a service manager: a daemon that was stopped stays stopped.
        ("/srv/boot", 0o755, "#!/bin/sh\nrm -f /srv/reboot\ncrm crmd\n"),
        ("/usr/lib/ocf/resource.d/test/Recorded", 0o755, AGENT),
        ("/usr/lib/ocf/resource.d/heartbeat/docker", 0o755, AGENT),
        ("/usr/local/sbin/ssh", 0o755, SSH),
        ("/usr/local/sbin/reboot", 0o755, REBOOT),
    ];
    stage::cases(SCENES, || Stage::new(&HOSTS, &FILES))
}

/// Waits until the cluster is idle, and returns what agents have done since the last call: `ACTION NAME HOST`, sorted.
fn actions(stage: &Stage, hosts: &[&str]) -> Result<Vec<String>, Failed> {
    stage.sh(hosts[0], "crm cluster wait 300")?;
    let mut all = Vec::new();
    for host in hosts {
        let record = stage.sh(host, "touch /srv/record; cat /srv/record; rm /srv/record")?;
        all.extend(record.lines().map(|line| format!("{line} {host}")));
    }
    all.sort();
    Ok(all)
}
