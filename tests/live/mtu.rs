//! A pair on networks that do not carry packets of 1500 bytes.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const HOSTS: [&str; 2] = ["a", "b"];
const NEEDS: &[&str] = &["/usr/sbin/ip", "/proc/net/if_inet6"];

/// The daemon starts after the scene has set up the network.
const BOOT: &str = "#!/bin/sh\nuntil [ -e /srv/go ]; do sleep 0.05; done\ncrm crmd\n";
const IPV6: &str =
    "ip addr add fd94::$octet/64 dev eth0 nodad; sed -i s/10.94.0./fd94::/ /etc/crm/cluster.conf";
const SMALL: &str = "ip link set eth0 mtu 1280";
/// Also the packet size of releases up to 0.3.
const LARGE_PACKETS: &str = "sed -i '/^totem/a netmtu: 1500' /etc/crm/cluster.conf";

const fn scene(name: &'static str, play: fn(&Stage) -> Result<(), Failed>) -> Scene {
    Scene { name, needs: NEEDS, users: false, play }
}

const SCENES: &[Scene] = &[
    scene("ipv4_needs_no_fragments", |stage| unfragmented(stage, &[SMALL])),
    scene("ipv6_needs_no_fragments", |stage| unfragmented(stage, &[SMALL, IPV6])),
    scene("too_large_netmtu_on_ipv4", |stage| commits(stage, [&[SMALL, LARGE_PACKETS], &[SMALL]])),
    scene("too_large_netmtu_on_ipv6", |stage| {
        commits(stage, [&[SMALL, IPV6, LARGE_PACKETS], &[SMALL, IPV6]])
    }),
    // The interface of b drops larger frames, and a gets no error.
    scene("larger_packets_are_silently_dropped", |stage| commits(stage, [&[], &[SMALL]])),
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&HOSTS], &[("/srv/boot", 0o755, BOOT)]))
}

/// After these commands on each host, the cluster forms and replicates large commits in both directions.
fn commits(stage: &Stage, setups: [&[&str]; 2]) -> Result<(), Failed> {
    for ((octet, host), setup) in (11..).zip(HOSTS).zip(setups) {
        stage.lab.power_on(host)?;
        stage.sh(host, &format!("set -e; octet={octet}\n{}\ntouch /srv/go", setup.join("\n")))?;
    }
    stage.rest(&HOSTS)?;
    for (writer, reader) in [("a", "b"), ("b", "a")] {
        let value = stage.sh(writer, "head -c 30000 /dev/urandom | base64 -w 0")?;
        stage.sh(writer, &format!("crm crm_attribute -n large -v '{value}'"))?;
        let read = || stage.sh(reader, "crm crm_attribute -n large -G -q");
        stage.until("the value is replicated", || read().is_ok_and(|read| read == value))?;
    }
    Ok(())
}

fn unfragmented(stage: &Stage, setup: &[&str]) -> Result<(), Failed> {
    commits(stage, [setup; 2])?;
    for host in HOSTS {
        let ipv4 = stage.sh(host, "grep ^Ip: /proc/net/snmp | cut -d ' ' -f 20 | xargs")?;
        let ipv6 = stage.sh(host, "grep FragCreates /proc/net/snmp6 | xargs")?;
        assert_eq!([ipv4, ipv6], ["FragCreates 0", "Ip6FragCreates 0"]);
    }
    Ok(())
}
