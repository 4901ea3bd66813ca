//! Services that run but serve nobody: their checks, the carriers of their addresses, and repeated crashes.

use libtest_mimic::Failed;
use serde_json::Value;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, prints, refuses, scene};

const PAIR: [&str; 2] = ["n1", "n2"];

/// A web server, which listens on the port in `/srv/port`. Its stop also ends a process that is stopped by a signal.
const SERVER: &str = r#"#!/bin/sh
running() { [ -s /run/web.pid ] && read pid < /run/web.pid && kill -0 $pid 2> /dev/null; }
case $1 in
start) { crm lab-stage web /srv $(cat /srv/port) < /dev/null 2> /dev/null & echo $! > /run/web.pid; } | read -r _; echo >> /srv/starts ;;
stop) ! running || { kill -KILL $pid; crm lab-stage wait $pid; : > /run/web.pid; } ;;
status) running || exit 3 ;;
esac
"#;

/// The address is on the second interface, which the ring does not use.
const SHOP: &str = "property stonith-enabled=false
primitive vip ocf:crm:IPaddr2 params ip=10.94.1.100 op monitor interval=10s
primitive web lsb:web op monitor interval=1s
group shop vip web meta resource-stickiness=100 check-timeout=5s
location home shop 10: n1";
const SET_CHECK: &str = "crm resource meta shop set check http://10.94.1.100/";

const SCENES: &[Scene] = &[
    scene("a_hung_server_moves_and_its_outage_is_measured", hang),
    scene("a_common_cause_costs_one_move_and_ends_without_a_person", common_cause),
    scene("a_check_that_the_service_fails_is_refused", refusal),
    scene("a_restart_succeeds_only_with_an_answer", restart),
    scene("a_standby_is_taken_back_if_the_service_does_not_answer", standby),
    scene("a_group_takes_the_primary_of_its_data_along", stack),
    scene("a_clone_is_not_asked_through_the_address_of_one_instance", cloned),
    scene("the_second_crash_moves_the_service", crashes),
    Scene { needs: &["/usr/bin/ip"], ..scene("an_address_leaves_an_interface_that_is_down", link) },
    Scene { needs: &["/usr/bin/ip"], ..scene("a_peer_that_gets_no_answer_only_warns", peer) },
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || {
        let files = [
            ("/etc/init.d/web", 0o755, SERVER),
            ("/srv/port", 0o644, "80"),
            ("/srv/index.html", 0o644, "page"),
        ];
        Stage::new(&[&PAIR], &files)
    })
}

fn up(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    s.configure("n1", SHOP)?;
    s.rest(&PAIR)?;
    await_state(s, "running", "n1")
}

fn until(s: &Stage, command: &str) -> Result<(), Failed> {
    s.until(command, || s.sh("n1", command).is_ok())
}

fn await_state(s: &Stage, state: &str, node: &str) -> Result<(), Failed> {
    until(
        s,
        &format!("crm resource locate web | grep {node} && crm status | grep '^Services {state}'"),
    )
}

fn starts(s: &Stage) -> Result<Vec<usize>, Failed> {
    let count = |host| Ok(s.sh(host, "cat /srv/starts 2> /dev/null | wc -l")?.trim().parse()?);
    PAIR.into_iter().map(count).collect()
}

fn hang(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    prints(s, "n1", "crm status", "crm resource meta shop set check http://10.94.1.100")?;
    s.sh("n2", SET_CHECK)?;
    await_state(s, "up", "n1")?;
    assert_eq!(starts(s)?, [1, 0], "a check restarts nothing");

    s.sh("n1", "kill -STOP $(cat /run/web.pid)")?;
    await_state(s, "up", "n2")?;
    until(s, "crm cluster health")?;
    assert_eq!(starts(s)?, [1, 1]);

    let incident: Value = serde_json::from_str(&s.sh("n2", "crm --json incident last")?)?;
    stage::has(incident["title"].as_str().unwrap_or_default(), "web on n1: shop fails its check")?;
    assert!(incident["outages"][0]["at_most_ms"].as_u64() > Some(5000), "{incident}");
    Ok(())
}

fn common_cause(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    let on_both = |command| PAIR.iter().try_for_each(|host| s.sh(host, command).map(drop));
    s.sh("n1", "crm resource meta shop set check-command 'test ! -e /srv/broken'")?;
    s.sh("n1", "crm configure op_defaults timeout=10s")?;
    await_state(s, "up", "n1")?;

    on_both("touch /srv/broken")?;
    until(
        s,
        "crm history log | grep 'web cannot serve on n2 .* stays, because it has failed on n1 too'",
    )?;
    prints(s, "n1", "crm status", "look for a common cause")?;
    assert_eq!(starts(s)?, [1, 2]);

    on_both("rm /srv/broken")?;
    await_state(s, "up", "n2")?;
    assert_eq!(starts(s)?, [1, 2]);

    let incidents = s.sh("n1", "crm incident")?;
    assert_eq!(incidents.matches("fails its check").count(), 1, "{incidents}");

    let incident: Value = serde_json::from_str(&s.sh("n2", "crm --json incident last")?)?;
    assert!(incident["outages"][0]["at_most_ms"].as_u64() > Some(25_000), "{incident}");
    Ok(())
}

fn refusal(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    let set = "resource meta shop set";

    refuses(s, "n2", &format!("crm {set} check 10.94.1.100"), "must be a URL")?;
    refuses(
        s,
        "n2",
        &format!("crm {set} check tcp://127.0.0.1:81"),
        "does not pass this check on n1",
    )?;
    refuses(s, "n2", &format!("crm {set} check-command false"), "does not pass this check on n1")?;
    s.sh("n1", "! crm configure show shop | grep -E 'check(-command)?='")?;

    s.sh("n1", SET_CHECK)?;
    let renumber = "crm resource param vip set ip 10.94.1.101";
    refuses(s, "n1", renumber, "requests 10.94.1.100, which this change removes")?;
    s.sh("n1", "crm -w configure filter 'sed s/10.94.1.100/10.94.1.101/'")?;
    await_state(s, "up", "n1")?;

    s.sh("n2", &format!("crm -F {set} check 10.94.1.100"))?;
    until(s, "crm status | grep 'its check cannot be made'")?;
    await_state(s, "running", "n1")
}

fn restart(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", SET_CHECK)?;
    s.sh("n1", "crm configure op_defaults timeout=10s")?;

    s.sh("n2", "crm resource restart web")?;
    prints(s, "n2", "crm status", "Services up")?;

    s.sh("n1", "echo 81 > /srv/port")?;
    refuses(s, "n2", "crm resource restart web", "shop has not passed its check on n1")?;
    await_state(s, "up", "n2")?;

    s.sh("n1", "crm resource cleanup shop 2> /srv/said && ! grep nothing /srv/said")?;
    until(s, "! crm status | grep node-avoided")
}

fn standby(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.sh("n1", SET_CHECK)?;
    s.sh("n1", "crm configure op_defaults timeout=10s")?;

    s.sh("n2", "echo 81 > /srv/port")?;
    refuses(s, "n1", "crm -w node standby n1", "the standby of n1 was taken back")?;
    prints(s, "n1", "crm status", "Services up")?;
    prints(s, "n1", "crm resource locate web", "n1")?;

    s.sh("n2", "echo 80 > /srv/port && crm -w resource cleanup shop && crm -w node standby n1")?;
    prints(s, "n1", "crm resource locate web", "n2")
}

fn cloned(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    s.configure(
        "n1",
        "property stonith-enabled=false
        primitive vip ocf:crm:IPaddr2 params ip=10.94.1.100 op monitor interval=10s
        primitive web lsb:web op monitor interval=1s
        clone shop web
        colocation with-web inf: vip shop",
    )?;
    s.rest(&PAIR)?;

    refuses(s, "n2", SET_CHECK, "request localhost")?;
    s.sh("n2", &SET_CHECK.replace("crm ", "crm -F "))?;
    until(s, "crm status | grep 'its check cannot be made: 10.94.1.100'")?;

    s.sh("n2", "crm resource meta shop set check http://127.0.0.1/")?;
    until(s, "crm status | grep '^Services up.*shop'")
}

fn stack(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    s.configure(
        "n1",
        "primitive data ocf:crm:Stateful op monitor interval=10s op monitor interval=9s role=Promoted
        clone copies data meta promotable=true
        colocation with-data inf: shop copies:Promoted
        order after-data Mandatory: copies:promote shop:start",
    )?;
    s.rest(&PAIR)?;
    await_state(s, "running", "n1")?;
    s.sh("n1", SET_CHECK)?;
    await_state(s, "up", "n1")?;

    s.sh("n1", "kill -STOP $(cat /run/web.pid)")?;
    await_state(s, "up", "n2")?;
    s.rest(&PAIR)?;
    prints(s, "n1", "crm resource locate copies | grep -i promoted", "n2")
}

fn crashes(s: &Stage) -> Result<(), Failed> {
    up(s)?;
    let crash = "kill -KILL $(cat /run/web.pid)";

    s.sh("n1", crash)?;
    s.until("it is restarted", || starts(s).is_ok_and(|all| all == [2, 0]))?;
    s.rest(&PAIR)?;
    s.sh("n1", crash)?;
    await_state(s, "running", "n2")?;
    assert_eq!(starts(s)?, [2, 1]);
    Ok(())
}

fn link(s: &Stage) -> Result<(), Failed> {
    up(s)?;

    s.sh("n1", "ip link set mgmt0 down")?;
    await_state(s, "running", "n2")?;
    until(s, "crm incident last | grep 'vip on n1: the interface mgmt0 is down'")
}

fn peer(s: &Stage) -> Result<(), Failed> {
    up(s)?;

    s.sh("n2", "ip route add unreachable 10.94.1.100")?;
    s.sh("n1", SET_CHECK)?;
    until(s, "crm status | grep 'web on n2: shop answers on n1, but not to its peer'")?;
    await_state(s, "up", "n1")?;

    s.sh("n2", "ip route del unreachable 10.94.1.100")?;
    until(s, "crm cluster health")?;
    assert_eq!(starts(s)?, [1, 0]);
    Ok(())
}
