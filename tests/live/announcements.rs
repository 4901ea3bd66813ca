//! What the neighbours learn about addresses that were active on both sides of a split.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const SCENES: &[Scene] = &[Scene {
    name: "clients_return_after_a_healed_split",
    needs: &["/usr/bin/ip"],
    users: false,
    play: healed_split,
}];
const PAIR: &[&str] = &["n1", "n2"];
/// It sends nothing to the addresses, so its neighbour entries never expire, and only an announcement changes them.
const CLIENT: &str = "client";

/// The addresses are on the management network, which stays whole while the ring's network is split.
const ADDRESSES: [&str; 4] = ["10.94.1.101", "fd00:94::101", "fd00:94::102", "10.94.1.102"];
/// `four` runs under the installed agent, if there is one.
const CONFIGURATION: &str = "property stonith-enabled=false no-quorum-policy=ignore\n\
    rsc_defaults multiple-active=stop_unexpected\n\
    primitive set ocf:crm:addresses params addresses='10.94.1.101 fd00:94::101' nic=mgmt0\n\
    primitive six ocf:crm:IPaddr2 params ip=fd00:94::102 cidr_netmask=64 nic=mgmt0 nodad=true\n\
    primitive four ocf:heartbeat:IPaddr2 params ip=10.94.1.102 cidr_netmask=24 nic=mgmt0\n\
    group service set six four\n\
    location home service 100: n1";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[PAIR, &[CLIENT]], &[]))
}

/// Waits until the client's neighbour entries for all addresses name this host.
fn client_sends_to(stage: &Stage, host: &str) -> Result<(), Failed> {
    let mac = stage.sh(host, r"ip -o link show mgmt0 | grep -oP 'ether \K\S+'")?;

    for address in ADDRESSES {
        let has_entry = format!("ip neighbour show {address} | grep {mac}");
        let what = format!("the client sends to {host} for {address}");
        stage.until(&what, || stage.sh(CLIENT, &has_entry).is_ok())?;
    }
    Ok(())
}

/// Waits until a host has sent its last announcement, which could otherwise be taken for a later one.
fn is_quiet(stage: &Stage, host: &str) -> Result<(), Failed> {
    stage.until(&format!("{host} has finished its announcements"), || {
        ["announce", "send_arp"].iter().all(|name| stage.processes(host, name).is_empty())
    })
}

fn healed_split(stage: &Stage) -> Result<(), Failed> {
    stage.up(PAIR)?;
    stage.up(&[CLIENT])?;
    for address in ADDRESSES {
        let unknown_host = "lladdr 02:00:00:00:00:01 nud stale";
        stage.sh(CLIENT, &format!("ip neighbour add {address} dev mgmt0 {unknown_host}"))?;
    }

    stage.configure("n1", CONFIGURATION)?;
    client_sends_to(stage, "n1")?;
    stage.sh("n1", "setsid ip -o monitor address > /run/changes 2>&1 &")?;

    for releases_before_reunion in [false, true, false] {
        stage.rest(PAIR)?;
        is_quiet(stage, "n1")?;

        stage.lab.set_partition("n1", 1)?;
        client_sends_to(stage, "n2")?;
        if releases_before_reunion {
            stage.sh("n2", "crm node standby n2 reboot")?;
            stage.until("n2 has released the addresses", || {
                stage.sh("n2", "! ip address | grep 10.94.1.101").is_ok()
            })?;
        }
        stage.rest(&["n1"])?;
        stage.rest(&["n2"])?;
        is_quiet(stage, "n2")?;

        stage.lab.reconnect("n1")?;
        client_sends_to(stage, "n1")?;
        stage.rest(PAIR)?;
        stage.sh("n2", "crm node online n2")?;
    }

    // The only removal is that of the service's stop, which also proves that the changes were watched.
    stage.sh("n1", "! grep Deleted /run/changes")?;
    stage.sh("n1", "crm resource stop service")?;
    stage.until("a removal is logged", || stage.sh("n1", "grep Deleted /run/changes").is_ok())
}
