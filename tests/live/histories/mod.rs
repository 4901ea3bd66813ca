//! Real daemons with a promotable stack go through random faults, in layouts that `crm lab chaos` does not build. The
//! faults, the clients and the invariants are those of [`crm_lab_tool::chaos`].
//!
//! Each seed has a new lab and a few rounds of faults, or as many as `CRM_ROUNDS` says.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use crm_lab::{HostSpec, LabError};
use crm_lab_tool::chaos::clients::Clients;
use crm_lab_tool::chaos::faults::{Fault, Random, repair};
use crm_lab_tool::chaos::history::{Life, at_most};
use crm_messaging::config::ClusterConf;
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage, scene};

/// `start.sh` chooses the quorum settings by the first letter of a host's name.
const THREE: &[&str] = &["h1", "h2", "h3"];
const WITH_WITNESS: &[&str] = &["w1", "w2"];
const WITH_SBD: &[&str] = &["s1", "s2"];
const RESIZED: &[&str] = &["g1", "g2", "g3", "g4"];
const THREE_ON_COROSYNC: &[&str] = &["c1", "c2", "c3"];
const TWO_ON_COROSYNC: &[&str] = &["d1", "d2"];
const COROSYNC: &[&str] = &["/usr/sbin/corosync"];
const WITNESS: &str = "witness";

const SCENES: &[Scene] = &[
    scene("histories_of_three_nodes", |stage| play(stage, THREE)),
    scene("histories_of_two_nodes_with_a_witness", |stage| play(stage, WITH_WITNESS)),
    scene("histories_of_two_nodes_with_sbd", |stage| play(stage, WITH_SBD)),
    scene("histories_of_a_cluster_that_grows_and_shrinks", |stage| play(stage, RESIZED)),
    Scene {
        needs: COROSYNC,
        ..scene("histories_of_three_nodes_on_corosync", |stage| play(stage, THREE_ON_COROSYNC))
    },
    Scene {
        needs: COROSYNC,
        ..scene("histories_of_two_nodes_on_corosync", |stage| play(stage, TWO_ON_COROSYNC))
    },
];

const STACK: &str =
    "primitive disk ocf:test:disk op monitor interval=2s op monitor interval=1s role=Promoted
    clone disks disk meta promotable=true
    location promotable disks rule role=Promoted 10: defined #uname
    primitive ticker lsb:ticker op monitor interval=1s
    colocation ticker-with-disk inf: ticker disks:Promoted
    order disk-before-ticker Mandatory: disks:promote ticker:start";
/// Rounds unless `CRM_ROUNDS` says otherwise.
const ROUNDS: u64 = 4;
/// Everything is healed and judged after so many.
const PEACE: u64 = 4;

/// A service that leaves a sign of life ten times a second.
const TICKER: &str = "#!/bin/sh
name=${TICKER:-ticker}
file=/run/$name.pid
lives() { [ -e $file ] && kill -0 $(cat $file) 2> /dev/null; }
case $1 in
start)
    lives && exit 0
    setsid sh -c 'read now rest < /proc/uptime; life=$now.$$
        while read now rest < /proc/uptime; do echo \"$life $now\" >> /srv/$0; sleep 0.1; done' $name \
        < /dev/null > /dev/null 2>&1 &
    echo $! > $file ;;
stop)
    lives && kill -9 $(cat $file)
    while lives; do sleep 0.02; done
    rm -f $file ;;
status) lives || exit 3 ;;
*) exit 2 ;;
esac
";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let cases = stage::cases(SCENES, || -> Result<Stage, LabError> {
        let daemon = format!("sh /srv/start env {} crm", with_own_clock().unwrap_or_default());
        let files = [
            ("/etc/init.d/ticker", 0o755, TICKER),
            ("/usr/lib/ocf/resource.d/test/disk", 0o755, include_str!("disk.sh")),
            ("/usr/lib/stonith/plugins/external/slots", 0o755, include_str!("sbd.sh")),
            ("/srv/start", 0o755, include_str!("start.sh")),
            ("/srv/corosync", 0o755, include_str!("corosync.sh")),
            ("/srv/daemon", 0o644, &daemon),
            ("/srv/clock", 0o644, "+0"),
        ];
        let clusters = [THREE, WITH_WITNESS, WITH_SBD, RESIZED, THREE_ON_COROSYNC, TWO_ON_COROSYNC];
        let stage = Stage::new(&clusters, &files)?;
        for host in clusters.concat() {
            stage.lab.give_disk(host, "/var/lib/crm", 16 << 20)?;
        }
        stage.lab.share_disk(WITH_SBD, "/srv/sbd", 1 << 20)?;
        let service = ["crm", "qnetd", "-s", "off"].map(str::to_owned).to_vec();
        stage.lab.add(HostSpec { name: WITNESS.into(), octet: 30, files: Vec::new(), service })?;
        Ok(stage)
    });
    cases.into_iter().map(|case| case.for_seeds(1..2)).collect()
}

/// The environment of a daemon whose wall clock is off by what `/srv/clock` says, if libfaketime is installed. Hosts in
/// namespaces share the real one.
fn with_own_clock() -> Option<String> {
    let library =
        format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    let settings = "FAKETIME_TIMESTAMP_FILE=/srv/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1";
    std::fs::exists(&library).ok()?.then(|| format!("LD_PRELOAD=/.machine{library} {settings}"))
}

/// Parses what a ticker has written: lines with the name of its run and the time in seconds. A power loss may have
/// truncated the last line.
fn lives(host: &str, log: &str) -> Vec<Life> {
    let mut lives: BTreeMap<&str, Life> = BTreeMap::new();
    for line in log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        let Some((name, at)) = line.split_once(' ') else { continue };
        let Some(at) = at.parse().ok().and_then(|at| Duration::try_from_secs_f64(at).ok()) else {
            continue;
        };
        let life = lives.entry(name).or_insert(Life { host: host.into(), first: at, last: at });
        (life.first, life.last) = (at.min(life.first), at.max(life.last));
    }
    lives.into_values().collect()
}

struct Play<'a> {
    stage: &'a Stage,
    hosts: &'static [&'static str],
    random: RefCell<Random>,
    clients: RefCell<Clients>,
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn play(stage: &Stage, hosts: &'static [&'static str]) -> Result<(), Failed> {
    let seed = number("CRM_SEEDS").ok_or("the test has no seed")?;
    let random = RefCell::new(Random::new(seed));
    let play = Play { stage, hosts, random, clients: RefCell::default() };
    if hosts == WITH_WITNESS {
        stage.lab.power_on(WITNESS)?;
    }
    stage.up(hosts)?;
    let device = match hosts == WITH_SBD {
        true => "stonith:external/slots params pcmk_reboot_timeout=120s".to_string(),
        false => format!("stonith:external/switch params hostlist='{}'", hosts.join(" ")),
    };
    let text = format!("primitive fence {device} pcmk_delay_max=3s\n{STACK}");
    stage.sh(hosts[0], &format!("crm configure <<'END'\n{}\nEND", text.replace("\n    ", "\n")))?;
    stage.rest(hosts)?;
    let rounds = crm_sim::seeds::count("CRM_ROUNDS").unwrap_or(ROUNDS);
    let mut done = Vec::new();
    for round in 1..=rounds {
        done.push(play.fault()?);
        for client in 0..2 {
            let mut clients = play.clients.borrow_mut();
            clients.commit(&stage.lab, play.any_host(), &format!("k{round}x{client}"));
            hosts.iter().for_each(|host| clients.read(&stage.lab, host));
        }
        if round % PEACE == 0 || round == rounds {
            let judged = play.heal().and_then(|members| {
                play.judge(&members)?;
                play.resize(&members)
            });
            judged
                .map_err(|e| format!("CRM_SEEDS={seed}, round {round}, after {done:?}: {e:?}"))?;
            done.clear();
        }
    }
    Ok(())
}

impl Play<'_> {
    fn below(&self, bound: usize) -> usize {
        self.random.borrow_mut().below(bound)
    }

    fn any_host(&self) -> &'static str {
        self.hosts[self.below(self.hosts.len())]
    }

    /// Injects one fault, and describes it. Some faults are replaced by those that are specific to a layout.
    fn fault(&self) -> Result<String, Failed> {
        let host = self.any_host();
        let what = match self.below(Fault::BASIC) {
            8 | 9 if self.hosts == RESIZED => {
                let enough = "[ $(grep -c nodeid: /etc/crm/cluster.conf) -gt 2 ]";
                let remove = format!("{enough} && timeout 5 crm cluster remove {host}");
                drop(self.stage.sh(self.any_host(), &remove));
                "remove".into()
            }
            8 if self.hosts == WITH_WITNESS => {
                self.stage.lab.power_off(WITNESS)?;
                "crash the witness".into()
            }
            7 if with_own_clock().is_some() => {
                let jump = ["+1h", "-1h", "+10y", "-10y", "-2", "+0"][self.below(6)];
                let set = format!("echo {jump} > /srv/new && mv /srv/new /srv/clock");
                drop(self.stage.sh(host, &set));
                format!("set the clock to {jump}")
            }
            number => {
                let fault = Fault::numbered(number, "ticker");
                fault.inject(&self.stage.lab, host)?;
                fault.to_string()
            }
        };
        Ok(format!("{host}: {what}"))
    }

    /// The hosts in the newest node list that any of them has.
    fn members(&self) -> Vec<&'static str> {
        let read = |host: &&str| {
            ClusterConf::from_bytes("", &self.stage.lab.disk(host, "/etc/crm/cluster.conf")?).ok()
        };
        let newest = self.hosts.iter().filter_map(read).max_by_key(|conf| conf.list);
        let is_listed =
            |host: &&str| newest.iter().flat_map(|conf| &conf.nodes).any(|n| n.name == *host);
        self.hosts.iter().copied().filter(is_listed).collect()
    }

    /// Repairs everything, and returns the members once they are at rest.
    fn heal(&self) -> Result<Vec<&'static str>, Failed> {
        if self.hosts == WITH_WITNESS {
            self.stage.lab.power_on(WITNESS)?;
        }
        for host in self.hosts {
            repair(&self.stage.lab, host)?;
        }
        // Again and again: a host may be powered off by fencing or by its watchdog at any moment.
        let is_repaired = |host: &&str| {
            let has_ended = self.stage.processes(host, "crmd").is_empty();
            let files =
                if has_ended { "/var/lib/crm/fill /run/joins" } else { "/var/lib/crm/fill" };
            self.stage.lab.power_on(host).is_ok()
                && self.stage.sh(host, &format!("rm -f {files}")).is_ok()
        };
        self.stage.until("every host is on, and the members are at rest", || {
            self.hosts.iter().all(is_repaired) && self.stage.is_at_rest(&self.members())
        })?;
        Ok(self.members())
    }

    /// Lets the hosts join again that were removed, or else removes some.
    fn resize(&self, members: &[&'static str]) -> Result<(), Failed> {
        if self.hosts != RESIZED {
            return Ok(());
        }
        let first = members[0];
        self.stage.until("the daemon has noticed that its disk has room again", || {
            self.stage.sh(first, "crm crm_attribute -n resized -v $(date +%N)").is_ok()
        })?;
        if members.len() > 2 && self.below(2) == 0 {
            let last = members[members.len() - 1];
            return self.stage.sh(first, &format!("crm cluster remove {last}")).map(drop);
        }
        let Some(host) = self.hosts.iter().find(|host| !members.contains(host)) else {
            return Ok(());
        };
        self.stage.sh(host, "rm -r /etc/crm")?;
        self.stage.lab.power_off(host)?;
        self.stage.lab.power_on(host)?;
        self.stage.sh(host, "touch /run/joins && rm -rf /var/lib/crm/*")?;
        // A token expires by the daemon's clock, which takes a moment to notice that it is set back.
        self.stage.sh(first, "echo +0 > /srv/new && mv /srv/new /srv/clock")?;
        let address = self
            .stage
            .lab
            .addresses(first)?
            .into_iter()
            .find(|a| a.to_string().starts_with("10.94.0."));
        let address = address.ok_or("the member has no address")?;
        let join = || {
            let token = self.stage.sh(first, "crm cluster token 2> /dev/null")?;
            self.stage.sh(host, &format!("crm cluster join {address} --token {token}"))
        };
        let joined = RefCell::new(Ok(String::new()));
        self.stage.until("a token is accepted", || {
            joined.replace(join()).ok();
            !format!("{:?}", joined.borrow()).contains("the token has expired")
        })?;
        joined.into_inner()?;
        // It has a new disk.
        self.clients.borrow_mut().forget_host(host);
        Ok(())
    }

    fn judge(&self, members: &[&str]) -> Result<(), Failed> {
        for service in ["ticker", "promotion"] {
            let signs = |host: &&str| {
                let log = self.stage.lab.disk(host, &format!("/srv/{service}")).unwrap_or_default();
                lives(host, &String::from_utf8_lossy(&log))
            };
            let all: Vec<_> = self.hosts.iter().flat_map(signs).collect();
            at_most(1, &all).map_err(|overlap| format!("{service}: {overlap}"))?;
            let status = format!("TICKER={service} /etc/init.d/ticker status");
            let running: Vec<_> =
                self.hosts.iter().filter(|host| self.stage.sh(host, &status).is_ok()).collect();
            if running.len() != 1 || all.is_empty() {
                return Err(format!("in the end the {service} runs on {running:?}").into());
            }
        }
        Ok(self.clients.borrow_mut().check(&self.stage.lab, members)?)
    }
}
