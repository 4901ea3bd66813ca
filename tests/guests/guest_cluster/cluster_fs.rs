//! `docs/guide/cluster-fs.md`: the real `dlm_controld` and cluster file systems on our Corosync API, with faults while
//! both nodes write.

use std::collections::BTreeSet;
use std::process::{Child, Stdio};
use std::time::Instant;

use crm_tests::agents::Machines as _;
use tempfile::NamedTempFile;

use super::steps::{FENCING, Page, no_failures, on, prints, same, say, settle};
use super::{Cluster, NODES};

const PAGE: &str = include_str!("../../../docs/guide/cluster-fs.md");
const SURVIVOR: &str = NODES[0];
const VICTIM: &str = NODES[1];

/// The guests have neither udev nor tmpfiles, and `crm cluster restart` starts the next daemon itself.
const PREPARE: &str = "echo 'modprobe -a gfs2 dm-mod; mkdir -p /run/lvm; ln -sfn . /dev/misc' > /etc/crm/before.sh
    sh /etc/crm/before.sh; touch /run/halt
    echo 'activation { udev_sync = 0 udev_rules = 0 monitoring = 0 } devices { obtain_device_list_from_udev = 0 }' \
        > /etc/lvm/lvmlocal.conf";

/// Appends numbered lines to one file that all nodes share, and prints each line once it is synced. Without the
/// `stat`, OCFS2 appends at the size that this node saw last.
const WRITER: &str = "
import fcntl, itertools, os, sys, time
log = os.open('/srv/shared/log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
for number in itertools.count():
    line = f'{sys.argv[1]}-{number}'
    fcntl.lockf(log, fcntl.LOCK_EX)
    os.stat(log)
    os.write(log, f'{line}\\n'.encode())
    os.fsync(log)
    fcntl.lockf(log, fcntl.LOCK_UN)
    print(line, flush=True)
    time.sleep(0.2)
";

/// A process that runs [`WRITER`]. What it has acknowledged is recorded outside the guest.
struct Writer {
    process: Child,
    acknowledged: NamedTempFile,
}

impl Writer {
    fn start(cluster: &Cluster, node: &str, round: u64) -> Result<Writer, String> {
        let acknowledged = NamedTempFile::new().map_err(|e| e.to_string())?;
        let output = acknowledged.reopen().map_err(|e| e.to_string())?;
        let mut command =
            cluster.hosts.command(node, &["python3", "-c", WRITER, &format!("{node}.{round}")])?;
        let process =
            command.stdin(Stdio::null()).stdout(output).spawn().map_err(|e| e.to_string())?;
        let writer = Writer { process, acknowledged };
        writer.progresses(cluster)?;
        Ok(writer)
    }

    fn lines(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.acknowledged.path()).unwrap_or_default();
        text.lines().filter(|line| line.starts_with("node")).map(str::to_owned).collect()
    }

    /// Waits for more writes than could have been in progress.
    fn progresses(&self, cluster: &Cluster) -> Result<(), String> {
        let before = self.lines().len();
        cluster.until("writes are acknowledged", |_| self.lines().len() > before + 2)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Carries out the page's first section and the one named `setup`.
fn follow_guide(cluster: &Cluster, setup: &str) -> Result<(), String> {
    on(cluster, "both", PREPARE)?;
    cluster.crm(&format!("{FENCING}cd\nresource param fence set pcmk_delay_max 30\n"))?;
    for title in ["Enable the API", setup] {
        let section = PAGE
            .split("\n## ")
            .find(|section| section.starts_with(title))
            .ok_or("no such section")?;
        let section = section.replace("/dev/sdc", "/dev/lab/shared").replace("web", "agents");
        Page::new(&section)?.follow(cluster, title)?;
    }
    // The files that were edited must survive a power loss in the next seconds.
    on(cluster, "both", "sync")?;
    no_failures(cluster)
}

/// Makes the victim fail under writes. The survivor must resume, with no acknowledged write lost.
fn fail_under_writes(
    cluster: &Cluster,
    survivor: &Writer,
    round: u64,
    fault: &[&str],
) -> Result<(), String> {
    let victim = Writer::start(cluster, VICTIM, round)?;
    let before = cluster.hosts.fenced().len();
    let start = Instant::now();
    cluster.hosts.lab.run("ctl", fault)?;
    cluster.until("the victim is fenced", |c| c.hosts.fenced().len() > before)?;
    say(start, &format!("after 'ctl {}', {VICTIM} is fenced", fault.join(" ")));
    // Only when DLM has recovered is it certain that its fence agent has run.
    let recovered = "dlm_tool ls | grep -q 'change .*member 1 ' && ! dlm_tool ls | grep -q 'member 2\\|new change' && echo yes";
    survivor.progresses(cluster)?;
    say(start, "writes have resumed");
    prints(cluster, SURVIVOR, recovered, "yes")?;
    same("fencings", &cluster.hosts.fenced()[before..], [("off".to_owned(), VICTIM.to_owned())])?;
    let acknowledged = [victim.lines(), survivor.lines()].concat();
    let log = cluster.must(SURVIVOR, "cat /srv/shared/log")?;
    let stored: BTreeSet<&str> = log.lines().collect();
    let lost: Vec<&String> =
        acknowledged.iter().filter(|line| !stored.contains(line.as_str())).collect();
    say(start, &format!("{} writes were acknowledged", acknowledged.len()));
    same("lost writes", lost, Vec::<&String>::new())
}

/// Stops the writer and unmounts, then runs a read-only check of the file system.
fn check(cluster: &Cluster, writer: Writer, fsck: &str) -> Result<(), String> {
    drop(writer);
    cluster.must(
        SURVIVOR,
        "fuser -km /srv/shared; crm resource stop shared-clone && crm cluster wait 240",
    )?;
    cluster.must(SURVIVOR, &format!("! grep /srv/shared /proc/mounts && {fsck}"))?;
    no_failures(cluster)
}

/// `CRM_ROUNDS=N` sets the number of crashes, and of partitions.
pub fn gfs2_on_lvm(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    follow_guide(cluster, "GFS2 on shared LVM")?;
    say(start, "GFS2 is mounted on both nodes");
    let refusal =
        cluster.must(VICTIM, "! crm -F cluster restart 2>&1 && ! crm unit-stop --check")?;
    same("the refusal names the lockspace", refusal.contains("dlm:ls:data"), true)?;
    let writer = Writer::start(cluster, SURVIVOR, 0)?;
    let rounds = crm_sim::seeds::count("CRM_ROUNDS").unwrap_or(1);
    let faults: [&[&str]; 2] = [&["off", VICTIM], &["cut", VICTIM, "1"]];
    for (round, fault) in (0..2 * rounds).zip(faults.into_iter().cycle()) {
        if round > 0 {
            cluster.hosts.lab.run("ctl", &["join", VICTIM, "1"])?;
            cluster.hosts.power(VICTIM, true)?;
            prints(cluster, VICTIM, "grep -c /srv/shared /proc/mounts", "1")?;
            settle(cluster)?;
            say(start, "the fenced node has mounted again");
        }
        fail_under_writes(cluster, &writer, round, fault)?;
    }
    check(cluster, writer, "fsck.gfs2 -n /dev/store/data")
}

pub fn ocfs2_on_drbd(cluster: &Cluster) -> Result<(), String> {
    let start = Instant::now();
    follow_guide(cluster, "OCFS2 on dual-primary DRBD")?;
    say(start, "OCFS2 is mounted on both nodes");
    let writer = Writer::start(cluster, SURVIVOR, 0)?;
    fail_under_writes(cluster, &writer, 0, &["off", VICTIM])?;
    check(cluster, writer, "fsck.ocfs2 -fn /dev/drbd0")
}
