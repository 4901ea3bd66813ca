//! What a reboot leaves of attributes, failures and resources.

use std::time::Instant;

use super::steps::{no_failures, noticed, place, say, settle};
use super::{Cluster, NODES};

/// What is there while the resource `thing` runs: `/run` does not survive a boot.
const STATE: &str = "/run/Dummy-thing.state";

pub fn play(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    let patient = NODES[1];
    cluster.crm(&format!(
        "configure\n\
         property stonith-enabled=false\n\
         primitive thing ocf:pacemaker:Dummy op monitor interval=20s timeout=200s \
         op start timeout=200s interval=0 op stop timeout=200s interval=0\n\
         location home thing 100: {patient}\n\
         commit\n"
    ))?;
    settle(cluster)?;
    // What is only true of this boot, and what is true for ever.
    cluster.must(patient, "crm_attribute -N $(hostname) -l reboot -n shade -v 3")?;
    cluster.must(patient, "crm_attribute -N $(hostname) -l forever -n rack -v 7")?;
    cluster.must(patient, &format!("rm {STATE}"))?;
    noticed(cluster, "thing")?;
    let count = "crm_failcount -G -r thing -N node2 | grep -o 'value=.*'";
    let counted = cluster.must(patient, count)?;
    if counted.trim() != "value=1" {
        return Err(format!("one failure is counted as {counted}"));
    }
    let boot = "cat /proc/sys/kernel/random/boot_id";
    let before = cluster.must(patient, boot)?;
    let as_new = |c: &Cluster| -> Result<(), String> {
        settle(c)?;
        let shade = c.sh(patient, "crm_attribute -N $(hostname) -l reboot -n shade -Q")?;
        if shade.status.success() {
            return Err("an attribute outlived the boot that it was for".into());
        }
        let rack = c.must(patient, "crm_attribute -N $(hostname) -l forever -n rack -Q -q")?;
        let counted = c.must(patient, count)?;
        if (rack.trim(), counted.trim()) != ("7", "value=0") {
            return Err(format!("rack {rack}, failures {counted}"));
        }
        no_failures(c)?;
        let (here, there) = (format!("test -e {STATE}"), format!("test ! -e {STATE}"));
        if place(c, "thing")? != patient {
            return Err("the resource did not come back".into());
        }
        c.must(patient, &here).and_then(|_| c.must(NODES[0], &there)).map(drop)
    };
    let gone = |c: &Cluster| {
        let online = c.status().ok().and_then(|s| {
            let nodes = s.child("nodes")?;
            let node = nodes.children_named("node").find(|n| n.attr("name") == Some(patient))?;
            node.attr("online").map(str::to_owned)
        });
        online.as_deref() == Some("false")
    };
    cluster.hosts.power(patient, false)?;
    cluster.until("the loss", gone)?;
    cluster.hosts.power(patient, true)?;
    as_new(cluster)?;
    if cluster.must(patient, boot)? == before {
        return Err("the guest did not boot".into());
    }
    say(start, "one node was switched off and on");

    cluster.must(patient, "crm_attribute -N $(hostname) -l reboot -n shade -v 3")?;
    NODES.iter().try_for_each(|node| cluster.hosts.power(node, false))?;
    NODES.iter().try_for_each(|node| cluster.hosts.power(node, true))?;
    as_new(cluster)?;
    say(start, "the power of the whole cluster failed");
    Ok(())
}
