use crate::Import;
use crate::account::Concern;
use crate::host::{Host, assert_has, obstacles, text};

const HA_CF: &str = "bcast eth0\nnode n1 n2\n";
const NO_STATUS: &str =
    "#!/bin/sh\ncase $1 in\nstart) touch /run/data;;\nstop) rm -f /run/data;;\nesac\nexit 0\n";

fn with_lines(lines: &str) -> Import {
    Host(&[]).import(&[&format!("{HA_CF}{lines}"), "n1 192.0.2.100\n"])
}

#[test]
fn the_tolerated_interruptions_are_kept() {
    for (lines, token, wait) in [
        ("", 30_000, 30_000),
        ("deadtime 10", 10_000, 20_000),
        ("deadtime 2500ms", 2500, 12_000),
        ("deadtime 30\ninitdead 120", 30_000, 120_000),
        ("deadtime 900", 600_000, 900_000),
    ] {
        assert_has(
            &with_lines(lines),
            &[&format!("token: {token} "), &format!("dc-deadtime={wait}ms")],
        );
    }
    let pings = "ping 192.0.2.1\nrespawn hacluster /usr/lib/heartbeat/ipfail\n";
    assert_has(&with_lines(pings), &["dampen=30s"]);
    assert_has(&with_lines(&format!("{pings}deadping 8")), &["dampen=8s"]);
    assert_has(&Host(&[]).import(&["<cib><configuration/></cib>"]), &["token: 30000 "]);
}

#[test]
fn a_lost_failover_is_marked() {
    for lines in [
        "stonith_host n1 baytech h u p",
        "stonith baytech /etc/ha.d/absent",
        "hbaping fc0",
        "respawn hacluster /usr/lib/heartbeat/dopd",
    ] {
        assert_eq!(obstacles(&with_lines(lines)), [Concern::Failover], "{lines}");
    }
    for lines in [
        "",
        "stonith_host * baytech h u p",
        "stonith_host n1 meatware n2\nstonith_host n2 meatware n1",
    ] {
        assert_eq!(obstacles(&with_lines(lines)), [], "{lines}");
    }
}

#[test]
fn a_script_without_status_follows_its_address() {
    for file in ["/etc/ha.d/resource.d/data", "/etc/init.d/data"] {
        let import = |group| Host(&[(file, NO_STATUS)]).import(&[HA_CF, group]);
        let placed = import("n1 data::a::b IPaddr::192.0.2.100/24/eth0");
        let params = format!(
            "data ocf:crm:script params file={file} status=none address=192.0.2.100 arguments=\"a b\""
        );
        assert_has(&placed, &[&params]);
        assert!(obstacles(&placed).is_empty() && !placed.risks_data);
        assert_eq!(obstacles(&import("n1 data")), [Concern::Data]);
    }
    let working = NO_STATUS.replace("esac", "status) [ -e /run/data ] || exit 3;;\nesac");
    let import = Host(&[("/etc/init.d/data", &working)]).import(&[HA_CF, "n1 192.0.2.100 data"]);
    assert_has(&import, &["data lsb:data op monitor"]);
}

#[test]
fn a_script_that_mounts_is_storage() {
    let script = NO_STATUS.replace("touch /run/data", "mount /dev/drbd0 /srv");
    assert!(
        Host(&[("/etc/ha.d/resource.d/data", &script)])
            .import(&[HA_CF, "n1 192.0.2.100 data"])
            .risks_data
    );
}

#[test]
fn the_scripts_of_the_package_keep_their_defaults() {
    let group = "n1 Delay WAS::9080 WinPopup AudibleAlarm::n1::n2 SendArp::192.0.2.7/eth1 drbd drbddisk::r0";
    let import = Host(&[]).import(&[HA_CF, group]);
    assert_has(
        &import,
        &[
            "startdelay=10 mondelay=0",
            "WAS params port=9080",
            "hostfile=hosts",
            "nodelist=\"n1 n2\"",
            "SendArp params ip=192.0.2.7 nic=eth1",
        ],
    );
    assert!(!text(&import).contains("lsb:drbd"));
}
