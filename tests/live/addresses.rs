//! Sets of addresses in running clusters, and the VRRP agent beside keepalived.

use std::cell::RefCell;

use libtest_mimic::Failed;
use serde_json::Value;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const IP: &str = "/usr/bin/ip";
const WITH_KEEPALIVED: &[&str] = &[IP, "/usr/sbin/keepalived"];
const SCENES: &[Scene] = &[
    Scene {
        name: "a_changed_file_touches_only_its_changes",
        needs: &[IP],
        users: false,
        play: changed_file,
    },
    Scene { name: "single_addresses_become_a_set", needs: &[IP], users: false, play: conversion },
    Scene { name: "a_deaf_router_stays_out", needs: WITH_KEEPALIVED, users: true, play: deaf },
    Scene { name: "a_mismatch_is_reported", needs: WITH_KEEPALIVED, users: true, play: mismatch },
];
const PAIR: &[&str] = &["n1", "n2"];
const FILE: &str = "/srv/keepalived.conf";
/// The cluster of one node, whose address on `mgmt0` is 10.94.1.13, and the host of keepalived.
const OURS: &str = "ours";
const THEIRS: &str = "theirs";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[PAIR, &[OURS], &[THEIRS]], &[]))
}

fn instance(name: &str, id: u8, interface: &str, addresses: &str, rest: &str) -> String {
    let addresses = addresses.replace(' ', "\n");
    format!(
        "vrrp_instance {name} {{\ninterface {interface}\nvirtual_router_id {id}\n{rest}\nvirtual_ipaddress {{\n{addresses}\n}}\n}}\n"
    )
}

fn write(stage: &Stage, host: &str, text: &str) -> Result<(), Failed> {
    stage.sh(host, &format!("cat > {FILE} <<'END'\n{text}\nEND")).map(drop)
}

fn import(stage: &Stage, host: &str, text: &str) -> Result<(), Failed> {
    write(stage, host, text)?;
    stage.sh(host, &format!("crm import {FILE} --apply")).map(drop)
}

/// Waits until a script prints this.
fn prints(stage: &Stage, host: &str, script: &str, wanted: &str) -> Result<(), Failed> {
    let last = RefCell::new(String::new());
    let waited = stage.until(script, || {
        last.replace(stage.sh(host, script).unwrap_or_default());
        *last.borrow() == wanted
    });
    waited
        .map_err(|_| format!("{host}: {script} prints {:?}, not {wanted:?}", last.borrow()).into())
}

/// Waits until a host has exactly these of the virtual addresses.
fn holds(stage: &Stage, host: &str, wanted: &str) -> Result<(), Failed> {
    let script = r"ip -o address | grep -oE '(192\.0\.2\.[0-9]+|fd00:7[78]::1|fe80::1)/[0-9]+' | sort | xargs";
    prints(stage, host, script, wanted)
}

/// Logs the changes of addresses from now on.
fn watch(stage: &Stage, host: &str) -> Result<(), Failed> {
    stage.sh(host, "setsid ip -o monitor address > /run/changes 2>&1 &")?;
    let mark = "ip address replace 127.0.0.9/8 dev lo; grep -q 127.0.0.9 /run/changes && echo seen";
    prints(stage, host, mark, "seen")
}

fn removed(stage: &Stage, host: &str, wanted: &str) -> Result<(), Failed> {
    prints(
        stage,
        host,
        r"grep Deleted /run/changes | grep -oE '[0-9a-f.:]+/[0-9]+' | sort | xargs",
        wanted,
    )
}

fn state_is(stage: &Stage, host: &str, attribute: &str, wanted: &str) -> Result<(), Failed> {
    let query =
        format!("crm attrd_updater -n {attribute}-state -Q | grep -oE 'MASTER|BACKUP|FAULT'");
    prints(stage, host, &query, wanted)
}

fn changed_file(stage: &Stage) -> Result<(), Failed> {
    let import_both = |addresses: &str| {
        [("n1", "priority 150"), ("n2", "priority 100")].iter().try_for_each(
            |(host, priority)| {
                let rest = format!("{priority}\nadvert_int 0.2\nversion 3");
                let file = instance("A", 51, "eth0", addresses, &rest)
                    + &instance("D", 54, "eth0", "fe80::1/64 fd00:77::1/64", &rest)
                    + &instance("E", 55, "mgmt0", "fe80::1/64 fd00:78::1/64", &rest);
                import(stage, host, &file)
            },
        )?;
        stage.rest(PAIR)
    };
    let ipv6 = "fd00:77::1/64 fd00:78::1/64 fe80::1/64 fe80::1/64";
    stage.up(PAIR)?;
    import_both("192.0.2.101/24 192.0.2.102/24 192.0.2.103/24")?;
    holds(stage, "n1", &format!("192.0.2.101/24 192.0.2.102/24 192.0.2.103/24 {ipv6}"))?;
    watch(stage, "n1")?;

    import_both("192.0.2.101/25 192.0.2.103/24 192.0.2.104/24")?;
    holds(stage, "n1", &format!("192.0.2.101/25 192.0.2.103/24 192.0.2.104/24 {ipv6}"))?;
    removed(stage, "n1", "192.0.2.101/24 192.0.2.102/24")?;
    assert_eq!(stage.sh("n1", "crm configure show | grep -o '192.0.2.10[23]'")?, "192.0.2.103");

    // The router follows the list, even if nothing of it is left.
    stage.sh("n1", "crm resource param A-addresses set addresses 192.0.2.200")?;
    holds(stage, "n1", &format!("192.0.2.200/32 {ipv6}"))?;
    stage.rest(PAIR)?;
    state_is(stage, "n1", "A-score", "MASTER")?;
    assert_eq!(stage.sh("n1", "grep -c 'A-vrrp: MASTER' /var/log/crm/vrrp.log")?, "1");

    // Only the instance on that link moves, although both have fe80::1.
    stage.sh("n1", "ip link set mgmt0 down")?;
    holds(stage, "n2", "fd00:78::1/64 fe80::1/64")?;
    holds(stage, "n1", "192.0.2.200/32 fd00:77::1/64 fe80::1/64")?;
    state_is(stage, "n2", "D-score", "BACKUP")?;
    state_is(stage, "n2", "E-score", "MASTER")
}

/// The steps that an import names when it refuses a cluster with a resource for each address.
fn conversion(stage: &Stage) -> Result<(), Failed> {
    let all = "192.0.2.101/24 192.0.2.102/24 192.0.2.103/24";
    let import_both =
        || PAIR.iter().try_for_each(|it| import(stage, it, &instance("VI_1", 51, "eth0", all, "")));
    stage.up(PAIR)?;
    stage.configure("n1", include_str!("../support/imported-by-0.2.crm"))?;
    stage.until("a master", || {
        PAIR.iter().any(|it| stage.sh(it, "ip address | grep 192.0.2.103").is_ok())
    })?;
    for host in PAIR {
        prints(stage, host, "crm attrd_updater -n VI_1-score -Q | grep -c 'value=\"1000'", "1")?;
    }
    stage.rest(PAIR)?;
    let master = PAIR.iter().find(|it| stage.sh(it, "ip address | grep 192.0.2.103").is_ok());
    let master = master.ok_or("no master")?;
    watch(stage, master)?;

    stage.sh("n1", "crm maintenance on")?;
    stage.sh("n1", "crm -F configure delete ip-192.0.2.101 ip-192.0.2.102 ip-192.0.2.103")?;
    import_both()?;
    stage.rest(PAIR)?;
    stage.sh("n1", "crm maintenance off")?;
    prints(stage, master, "ls /run/resource-agents | grep -c 'IPaddr2.*restore' || true", "0")?;
    stage.rest(PAIR)?;
    state_is(stage, master, "VI_1-score", "MASTER")?;
    holds(stage, master, all)?;
    removed(stage, master, "")?;
    stage.sh("n1", "crm resource stop VI_1")?;
    holds(stage, master, "")
}

/// Starts keepalived with one instance.
fn keepalived(stage: &Stage, host: &str, addresses: &str, rest: &str) -> Result<(), Failed> {
    write(stage, host, &instance("K", 51, "mgmt0", addresses, rest))?;
    let start = "setsid keepalived --dont-fork --log-console --vrrp";
    stage.sh(host, &format!("{start} -f {FILE} >> /var/log/keepalived.log 2>&1 &"))?;
    prints(stage, host, "test -s /run/vrrp.pid && echo runs", "runs")
}

fn router(stage: &Stage, parameters: &str) -> Result<(), Failed> {
    let text = format!(
        "property stonith-enabled=false\n\
         primitive ip ocf:crm:addresses params addresses=192.0.2.100 nic=mgmt0\n\
         primitive v ocf:crm:vrrp params addresses=192.0.2.100 attribute=V router_id=51 interface=mgmt0 {parameters}\n\
         clone vc v\n\
         location e ip rule V: defined V rule -inf: not_defined V"
    );
    stage.configure(OURS, &text)
}

/// Waits until the problems of VRRP are exactly one with this code and these words, or none.
fn reports(stage: &Stage, wanted: Option<(&str, &str)>) -> Result<(), Failed> {
    let last = RefCell::new(String::new());
    let waited = stage.until("a problem", || {
        last.replace(stage.sh(OURS, "crm cluster health --json || true").unwrap_or_default());
        let health: Value = serde_json::from_str(&last.borrow()).unwrap_or_default();
        let Some(all) = health["problems"].as_array() else { return false };
        let own: Vec<_> =
            all.iter().filter(|it| it["code"].to_string().contains("vrrp-")).collect();
        match (&own[..], wanted) {
            ([found], Some((code, words))) => {
                found["code"] == code && found["text"].to_string().contains(words)
            }
            (found, wanted) => found.is_empty() && wanted.is_none(),
        }
    });
    waited.map_err(|_| format!("not reported: {wanted:?}, but {}", last.borrow()).into())
}

/// Waits until the router has decided to stay behind keepalived. It must never have been master.
fn stays_behind(stage: &Stage) -> Result<(), Failed> {
    prints(
        stage,
        OURS,
        "crm attrd_updater -n V-why -Q | grep -o 'outside this cluster'",
        "outside this cluster",
    )?;
    assert_eq!(stage.sh(OURS, "grep -c MASTER /var/log/crm/vrrp.log || true")?, "0");
    holds(stage, OURS, "")
}

fn deaf(stage: &Stage) -> Result<(), Failed> {
    stage.up(&[OURS])?;
    stage.up(&[THEIRS])?;
    keepalived(stage, THEIRS, "192.0.2.100", "priority 255\nadvert_int 3")?;
    holds(stage, THEIRS, "192.0.2.100/32")?;
    router(stage, "advert_interval=3s source=10.94.1.99")?;
    reports(stage, Some(("vrrp-unavailable", "source address 10.94.1.99")))?;
    state_is(stage, OURS, "V", "FAULT")?;
    stage.sh(OURS, "crm resource param v delete source")?;
    stays_behind(stage)?;
    reports(stage, None)?;

    stage.sh(OURS, "ip address del 10.94.1.13/24 dev mgmt0")?;
    reports(stage, Some(("vrrp-unavailable", "mgmt0 has no address")))?;
    state_is(stage, OURS, "V", "FAULT")?;
    stage.sh(OURS, "crm status | grep 'cannot speak VRRP'")?;
    stage.sh(OURS, "ip address add 10.94.1.13/24 dev mgmt0")?;
    stays_behind(stage)?;

    keepalived(stage, OURS, "192.0.2.100", "priority 1\nadvert_int 3")?;
    reports(stage, Some(("vrrp-mismatch", "keepalived also runs")))
}

fn mismatch(stage: &Stage) -> Result<(), Failed> {
    const BOTH: &str = "192.0.2.100 192.0.2.101";
    const PASSWORD: &str = "authentication {\nauth_type PASS\nauth_pass other\n}";
    stage.up(&[OURS])?;
    stage.up(&[THEIRS])?;
    keepalived(stage, THEIRS, BOTH, "priority 50\nversion 3")?;
    holds(stage, THEIRS, "192.0.2.100/32 192.0.2.101/32")?;
    // The long interval only makes it listen patiently. keepalived would drop its advertisements, so it must not preempt.
    router(stage, "version=3 advert_interval=20s")?;
    reports(stage, Some(("vrrp-mismatch", "10.94.1.14 has a different list of addresses")))?;
    stays_behind(stage)?;

    // Once that router is gone the node serves, and it does not yield to another password.
    stage.sh(THEIRS, "kill $(cat /run/keepalived.pid)")?;
    prints(stage, THEIRS, "test -e /run/keepalived.pid || echo gone", "gone")?;
    holds(stage, OURS, "192.0.2.100/32")?;
    stage.sh(OURS, "crm configure set v.version 2 && crm configure set v.advert_interval 1s")?;
    stage.rest(&[OURS])?;
    keepalived(stage, THEIRS, "192.0.2.100", &format!("priority 255\n{PASSWORD}"))?;
    reports(stage, Some(("vrrp-two-masters", "different password")))?;
    stage.sh(OURS, "crm resource param v set password other")?;
    holds(stage, OURS, "")?;
    reports(stage, None)
}
