//! Nodes without a power switch, on real kernels with a real watchdog (`softdog`): with nothing else, and with a disk
//! that they share.
//!
//! Two guests of the guest lab (see tests/README.md) and a witness. A service says ten times a second over the control
//! network, which is never cut, where it runs. Again and again its node loses the others, or its disk, or its daemon
//! and supervisor hang. The node has to end by itself within the bound that the documentation states, and only then may
//! the service be heard from the other one.
//!
//! Needs root and the lab's image, like `guest_cluster`. `CRM_MINUTES=N` lets each test go on for so long; the default
//! is one round of each kind.

mod beats;
mod kinds;

use std::fs::File;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crm_tests::agents::Machines as _;
use crm_tests::agents::cluster::NODES;
use crm_tests::harness::Test;
use libtest_mimic::Failed;

use crate::hosts::{self, Hosts, LOOK, NET};
use beats::Beats;
use kinds::{BOUND, KINDS, Kind, PLUGIN, TIMEOUT, Trouble};

/// Two nodes and the witness, which is on the network of the ring.
fn conf(addresses: &[String; 2]) -> String {
    let node = |(number, (name, address)): (usize, (&str, &String))| {
        format!(" node {{\n name: {name}\n nodeid: {number}\n ring0_addr: {address}\n }}\n")
    };
    let nodes: String = (1..).zip(NODES.into_iter().zip(addresses)).map(node).collect();
    let witness = format!("{NET}.1.1");
    format!(
        "totem {{\n version: 2\n cluster_name: dogs\n}}\nnodelist {{\n{nodes}}}\n\
             quorum {{\n device {{\n model: net\n votes: 1\n net {{\n host: {witness}\n tls: off\n }}\n }}\n}}\n\
             logging {{\n to_logfile: yes\n logfile: /var/log/crm.log\n to_syslog: no\n}}\n"
    )
}

/// Until the node itself notices that it is alone, and what a busy machine adds.
const NOTICE: Duration = Duration::from_secs(6);
const LIMIT: Duration = Duration::from_secs(180);
/// What the witness says.
const LOG: &str = "log";

/// Longer than it takes to fence a node.
const LONG: Duration = Duration::from_secs(25);

/// The service, and what the daemons say, told to the guest's console, which is a file outside.
const SERVICE: &str = "rsc_defaults resource-stickiness=100\n\
    primitive beat ocf:lab:Beat op start timeout=120s op stop timeout=120s op monitor interval=60s timeout=120s";
const TELL: &str = "touch /var/log/crm.log\n\
    tail -n 0 -F /var/log/crm.log < /dev/null > /dev/console 2> /dev/null &";

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    KINDS
        .iter()
        .map(|kind| Test::needing(kind.name, hosts::needs, move |()| rounds(kind)))
        .collect()
}

/// The cluster, and what is heard of its service.
struct Lab {
    kind: &'static Kind,
    hosts: Hosts,
    beats: Beats,
    witness: Child,
    /// Of the witness.
    files: tempfile::TempDir,
}

impl Drop for Lab {
    fn drop(&mut self) {
        let _ = self.witness.kill();
        let _ = self.witness.wait();
        self.hosts.end();
    }
}

impl Lab {
    fn new(kind: &'static Kind) -> Result<Lab, String> {
        let hosts = Hosts::boot(0, conf)?;
        let beats = Beats::listen(&hosts.lab, &format!("{NET}.0.1"))?;
        let files = tempfile::tempdir().map_err(|e| e.to_string())?;
        let witness = Command::new("nsenter")
            .args(["-t", &hosts.lab.holder()?.to_string(), "-n", "--"])
            .arg(crate::executable())
            .args(["qnetd", "-d", "-s", "off", "-l", &format!("{NET}.1.1"), "--directory"])
            .arg(files.path())
            .arg("--run-directory")
            .arg(files.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(files.path().join(LOG)).map_err(|e| e.to_string())?)
            .spawn()
            .map_err(|e| format!("nsenter: {e}"))?;
        let lab = Lab { kind, hosts, beats, witness, files };
        for node in NODES {
            lab.prepare(node)?;
        }
        lab.sh(NODES[0], kind.once)?;
        for node in NODES {
            lab.sh(node, "crm cluster stop")?;
        }
        lab.settle()?;
        let configure = format!("crm configure <<'END'\n{}\n{SERVICE}\nEND", kind.configuration);
        lab.sh(NODES[0], &configure)?;
        Ok(lab)
    }

    fn sh(&self, node: &str, script: &str) -> Result<String, String> {
        let script = format!("PATH=/run/crm/bin:/usr/local/sbin:$PATH; {script}");
        let mut command = self.hosts.command(node, &["sh", "-c", &script])?;
        let output = command.stdin(Stdio::null()).output().map_err(|e| e.to_string())?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(said) } else { Err(format!("{node}: {script}: {said}")) }
    }

    /// Puts the watchdog and the service's agent in place, and begins anew with them.
    fn prepare(&self, node: &str) -> Result<(), String> {
        let agent = include_str!("beat.sh").replace("@LISTENER@", &self.beats.address());
        let Kind { before, sbd, .. } = self.kind;
        let script = format!(
            "set -e; d=/usr/lib/ocf/resource.d/lab; p=/usr/lib/stonith/plugins/external; mkdir -p $d $p\n\
             cat > $d/Beat <<'END'\n{agent}END\ncat > $p/disk <<'END'\n{PLUGIN}END\nchmod 755 $d/Beat $p/disk\n\
             cat > /etc/crm/before.sh <<'END'\n{before}\n{TELL}\nEND\n\
             cat > /etc/default/sbd <<'END'\n{sbd}\nEND\n\
             sync; . /etc/crm/before.sh"
        );
        self.sh(node, &script).map(drop)
    }

    /// Waits until both are members with quorum, the witness would decide between them, and nothing is to be done.
    fn settle(&self) -> Result<(), String> {
        let settled = |node: &&str| {
            let said =
                self.sh(node, "crm cluster wait 20 > /dev/null && crm --json cluster status");
            let said = said.unwrap_or_default();
            let wanted =
                ["\"quorate\":true", "\"members\":[\"node1\",\"node2\"]", "\"in_trouble\":false"];
            wanted.iter().all(|words| said.contains(words)) && !said.contains("not connected yet")
        };
        self.until("both nodes are there and idle", || NODES.iter().all(settled))
    }

    fn until(&self, what: &str, so: impl Fn() -> bool) -> Result<(), String> {
        let begin = Instant::now();
        while !so() {
            if begin.elapsed() > LIMIT {
                let status = self.sh(NODES[0], "crm status").unwrap_or_else(|e| e);
                return Err(format!("not seen in {} s: {what}\n{status}", LIMIT.as_secs()));
            }
            std::thread::sleep(LOOK / 4);
        }
        Ok(())
    }

    /// The last words of both guests and the witness.
    fn last_words(&self) -> String {
        let witness = std::fs::read(self.files.path().join(LOG)).unwrap_or_default();
        let witness = ("the witness", String::from_utf8_lossy(&witness).into_owned());
        let guests = NODES.map(|node| (node, self.hosts.lab.console(node)));
        let last = |(who, text): &(&str, String)| {
            let lines: Vec<&str> = text.lines().collect();
            format!("\n== {who}\n{}", lines[lines.len().saturating_sub(60)..].join("\n"))
        };
        guests.iter().chain([&witness]).map(last).collect()
    }

    /// Makes the trouble on a node.
    fn harm(&self, node: &str, trouble: Trouble) -> Result<(), String> {
        let broken = "dmsetup load sbd --table \"0 $(blockdev --getsz /dev/lab/shared) error\" && dmsetup resume sbd";
        match trouble {
            Trouble::Alone => {}
            // Nobody may answer to that any more.
            Trouble::Hung => {
                let stop = "(sleep 0.2; kill -STOP $(pidof crm crmd)) > /dev/null 2>&1 &";
                return self.sh(node, stop).map(drop);
            }
            Trouble::SilentDisk => _ = self.sh(node, "dmsetup suspend --noflush --nolockfs sbd")?,
            Trouble::BrokenDisk => _ = self.sh(node, broken)?,
            Trouble::OnlyTheDisk => return self.sh(node, broken).map(drop),
        }
        self.hosts.lab.run("ctl", &["cut", number(node), "1"]).map(drop)
    }

    /// One round: the node of the service is in trouble, ends by itself, and the other one takes over. Returns when
    /// the service was last heard from the one, and first from the other.
    fn round(&self, trouble: Trouble) -> Result<Option<(Duration, Duration)>, String> {
        self.until("every node can be fenced", || {
            NODES.iter().all(|node| self.sh(node, self.kind.armed).is_ok())
        })?;
        let was = self.beats.last().ok_or("the service is not heard")?.node;
        let begin = Instant::now();
        self.harm(&was, trouble)?;
        let made = [begin, Instant::now()];
        if trouble == Trouble::OnlyTheDisk {
            // Its quorum keeps it alive.
            std::thread::sleep(LONG);
            self.beats.stays(&was, begin, begin + LONG - NOTICE)?;
            let mend = "dmsetup load sbd --table \"0 $(blockdev --getsz /dev/lab/shared) linear /dev/lab/shared 0\"";
            self.sh(&was, &format!("{mend} && dmsetup resume sbd"))?;
            return self.settle().map(|()| None);
        }
        self.until("the other node has the service", || {
            self.beats.last().is_some_and(|beat| beat.node != was)
        })?;
        // Whoever still lives would be heard.
        std::thread::sleep(NOTICE);
        let (ended, taken) = self.beats.change(&was, made)?;
        self.hosts.power(&was, false)?;
        if trouble != Trouble::Hung {
            self.hosts.lab.run("ctl", &["join", number(&was), "1"])?;
        }
        self.hosts.power(&was, true)?;
        self.settle()?;
        Ok(Some((ended, taken)))
    }
}

/// As the lab counts them.
fn number(node: &str) -> &str {
    node.trim_start_matches("node")
}

fn rounds(kind: &'static Kind) -> Result<(), Failed> {
    let lab = Lab::new(kind)?;
    lab.until("the service is heard", || lab.beats.last().is_some())?;
    let minutes = crm_sim::seeds::count("CRM_MINUTES");
    let (begin, mut count) = (Instant::now(), 0);
    let goes_on = |count| match minutes {
        Some(minutes) => begin.elapsed() < Duration::from_secs(60 * minutes),
        None => count < kind.troubles.len(),
    };
    while goes_on(count) {
        let trouble = kind.troubles[count % kind.troubles.len()];
        count += 1;
        let round = lab.round(trouble);
        let line = match &round {
            Ok(Some((ended, taken))) => format!(
                "round {count}: {trouble:?}: its node ended after {:.1} s, the other one has the service after {:.1} s",
                ended.as_secs_f64(),
                taken.as_secs_f64()
            ),
            Ok(None) => format!("round {count}: {trouble:?}: the service stays"),
            Err(error) => format!("round {count}: {trouble:?}: {error}"),
        };
        writeln!(std::io::stderr(), "{line}")?;
        let wrong = match round {
            Ok(Some((ended, _))) if ended > BOUND + NOTICE => {
                format!("{} s are promised", BOUND.as_secs())
            }
            Ok(Some((_, taken))) if taken < 2 * TIMEOUT => "that is too early to be safe".into(),
            Ok(_) => continue,
            Err(_) => "it fails".into(),
        };
        return Err(format!("{line}: {wrong}{}", lab.last_words()).into());
    }
    Ok(())
}
