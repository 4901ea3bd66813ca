//! Two nodes and a witness: real daemons on hosts in namespaces.
//!
//! The nodes' ring has one network, the way to the witness another, so a pulled cable parts the nodes
//! and nothing else.

use crm_lab::{HostSpec, LabError};
use crm_witness::tls::Authority;
use libtest_mimic::Failed;
use serde_json::Value;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

const SCENES: &[Scene] = &[
    scene("one_of_two_nodes_goes_on_with_the_witness", parted),
    scene("one_of_two_nodes_goes_on_with_a_quorum_disk", with_disk),
    scene("the_half_that_reaches_the_ping_nodes_goes_on", with_ping),
];
const NODES: [&str; 2] = ["n1", "n2"];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, hosts)
}

const SERVER: &str = "model: net\n  votes: 1\n  net {\n   host: 10.94.1.30\n   tls: required\n  }";
const DISK: &str = "model: disk\n  disk {\n   device: /srv/quorum\n  }";
/// The lab's power switch answers.
const PING: &str = "model: ping\n  timeout: 3000\n  ping {\n   ping: 10.94.1.254\n  }";

fn conf(device: &str) -> String {
    let node = |n: u32| {
        format!(" node {{\n  name: n{n}\n  nodeid: {n}\n  ring0_addr: 10.94.0.{}\n }}\n", 10 + n)
    };
    format!(
        "totem {{\n cluster_name: pair\n token: 10000\n}}\nnodelist {{\n{}{}}}\n\
         quorum {{\n device {{\n  {device}\n }}\n}}\n\
         logging {{\n to_logfile: yes\n logfile: /var/log/crm.log\n}}\n",
        node(1),
        node(2)
    )
}

fn hosts() -> Result<Stage, LabError> {
    let failed = |error: &dyn std::fmt::Display| LabError::Host(format!("certificates: {error}"));
    let directory = tempfile::tempdir().map_err(|e| failed(&e))?;
    let authority = Authority::open(directory.path()).map_err(|e| failed(&e))?;
    let read = |path: &std::path::Path| std::fs::read(path).map_err(|e| failed(&e));
    let bundle = read(&authority.sign("pair").map_err(|e| failed(&e))?)?;
    let own = ["ca.pem", "server.pem"].map(|name| {
        let place = std::path::Path::new("/etc/crm/qnetd").join(name);
        read(&directory.path().join(name)).map(|text| (place, 0o600, text))
    });
    let stage = Stage::with_files(
        &[&NODES],
        &[
            ("/etc/crm/cluster.conf".into(), 0o644, conf(SERVER).into_bytes()),
            ("/etc/crm/witness.pem".into(), 0o600, bundle),
        ],
    )?;
    stage.lab.add(HostSpec {
        name: "witness".into(),
        octet: 30,
        files: own.into_iter().collect::<Result<_, _>>()?,
        service: ["crm", "qnetd"].map(str::to_owned).to_vec(),
    })?;
    Ok(stage)
}

fn status(stage: &Stage, host: &str) -> Value {
    let said = stage.sh(host, "crm --json cluster status").unwrap_or_default();
    serde_json::from_str(&said).unwrap_or_default()
}

fn quorate(stage: &Stage) -> Vec<&'static str> {
    NODES.into_iter().filter(|host| status(stage, host)["quorate"] == true).collect()
}

/// Waits until each node's device says this.
fn device_says(stage: &Stage, host: &str, words: &str) -> Result<(), Failed> {
    stage.until(&format!("the device of {host} says that {words}"), || {
        let status = status(stage, host);
        status["quorum_device"]["says"].as_str().is_some_and(|says| says.contains(words))
    })
}

fn parted(stage: &Stage) -> Result<(), Failed> {
    stage.lab.power_on("witness")?;
    stage.up(&NODES)?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "this partition has its vote"))?;
    let seen = stage.sh("witness", "crm qnetd status")?;
    assert!(seen.contains("cluster pair: ffsplit") && seen.contains("1, 2"), "{seen}");

    // The nodes lose each other, and the witness decides. Which one wins depends on who reaches the
    // witness at that moment, and a busy machine may be late.
    stage.lab.set_cut("n1", true)?;
    stage.until("one of the nodes goes on", || quorate(stage).len() == 1)?;
    stage.lab.set_cut("n1", false)?;
    stage.rest(&NODES)?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "this partition has its vote"))?;

    // The witness is gone: it is said, and nothing else happens.
    let ring = |host| status(stage, host)["quorate"].clone();
    let views = stage.sh("n1", "crm corosync status | head -1")?;
    stage.lab.power_off("witness")?;
    for host in NODES {
        stage.until("the loss of the witness is a trouble", || {
            status(stage, host)["quorum_device"]["in_trouble"] == true
        })?;
        assert_eq!(ring(host), true);
    }
    assert_eq!(stage.sh("n1", "crm corosync status | head -1")?, views, "the ring is the same");

    // It comes back, and a node crashes: the other goes on.
    stage.lab.power_on("witness")?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "this partition has its vote"))?;
    stage.lab.power_off("n1")?;
    stage.until("n2 goes on alone", || {
        let status = status(stage, "n2");
        status["coordinator"] == "n2" && status["quorate"] == true
    })
}

/// Both nodes start anew with another device.
fn equip(stage: &Stage, device: &str) -> Result<(), Failed> {
    NODES.iter().try_for_each(|host| stage.lab.power_on(host))?;
    for host in NODES {
        stage.sh(host, &format!("cat > /etc/crm/cluster.conf <<'END'\n{}END", conf(device)))?;
        stage.lab.power_off(host)?;
    }
    stage.up(&NODES)
}

fn with_disk(stage: &Stage) -> Result<(), Failed> {
    stage.lab.share_disk(&NODES, "/srv/quorum", 1 << 20)?;
    equip(stage, DISK)?;
    device_says(stage, "n1", "crm mkqdisk -c /srv/quorum -l pair")?;
    stage.sh("n1", "crm mkqdisk -c /srv/quorum -l pair")?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "this partition has its vote"))?;

    stage.lab.set_cut("n1", true)?;
    stage.until("one of the nodes goes on", || quorate(stage).len() == 1)?;
    stage.lab.set_cut("n1", false)?;
    stage.rest(&NODES)?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "this partition has its vote"))?;

    stage.lab.power_off("n1")?;
    stage.until("n2 goes on alone", || {
        let status = status(stage, "n2");
        status["coordinator"] == "n2" && status["quorate"] == true
    })?;
    let seen = stage.sh("n2", "crm mkqdisk -L /srv/quorum")?;
    assert!(seen.contains("node 2 has the vote, partition 2"), "{seen}");
    Ok(())
}

fn with_ping(stage: &Stage) -> Result<(), Failed> {
    equip(stage, PING)?;
    NODES.iter().try_for_each(|host| device_says(stage, host, "all of them answer"))?;
    // The tie-breaker must be on the disks of both.
    let decides = |node: u32| {
        let file = "cat /var/lib/crm/electorates";
        let so = |host: &&str| {
            let text = stage.sh(host, file).unwrap_or_default();
            text.lines().any(|l| {
                l.starts_with("in-force") && l.split(' ').nth(3) == Some(&node.to_string())
            })
        };
        NODES.iter().all(so)
    };
    stage.until("n1 decides", || decides(1))?;
    // It loses the way to the ping node, and with that the decision.
    stage.sh("n1", "ip link set mgmt0 down")?;
    stage.until("n2 decides", || decides(2))?;
    stage.lab.set_cut("n1", true)?;
    stage.until("only n2 goes on", || quorate(stage) == ["n2"])?;
    // Nobody decides any more.
    stage.sh("n2", "ip link set mgmt0 down")?;
    stage.until("nobody goes on", || quorate(stage).is_empty())?;
    stage.sh("n2", "ip link set mgmt0 up")?;
    stage.until("n2 goes on again", || quorate(stage) == ["n2"])?;
    stage.lab.set_cut("n1", false)?;
    stage.rest(&NODES)
}
