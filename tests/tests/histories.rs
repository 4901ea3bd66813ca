//! Three real daemons through random trouble, and what agents and clients saw of it, judged by the rules of
//! [`crm_tests::history`].
//!
//! `CRM_ROUNDS=N` plays more rounds than a few, `CRM_SEED=N` the same ones again.

use std::cell::RefCell;
use std::path::PathBuf;
use std::process::ExitCode;

use crm_core::cib::{Element, parse};
use crm_lab::LabError;
use crm_tests::history::{
    Reading, acknowledged_is_kept, lives, never_twice, versions_never_go_back,
};
use crm_tests::stage::{self, Scene, Stage};
use libtest_mimic::Failed;

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const SCENES: &[Scene] = &[Scene {
    name: "whatever_happens_the_history_of_real_daemons_is_in_order",
    needs: &[],
    users: false,
    play,
}];
/// Rounds unless `CRM_ROUNDS` says otherwise.
const ROUNDS: u64 = 4;
/// Everything is healed and judged after so many.
const PEACE: u64 = 4;

/// A service that leaves a sign of life ten times a second.
const TICKER: &str = "#!/bin/sh
file=/run/ticker.pid
lives() { [ -e $file ] && kill -0 $(cat $file) 2> /dev/null; }
case $1 in
start)
    lives && exit 0
    setsid sh -c 'read now rest < /proc/uptime; life=$now.$$
        while read now rest < /proc/uptime; do echo \"$life $now\" >> /srv/signs; sleep 0.1; done' \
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

fn main() -> ExitCode {
    stage::main(SCENES, || -> Result<Stage, LabError> {
        let file: PathBuf = "/etc/init.d/ticker".into();
        let mut files =
            vec![(file, 0o755, TICKER.into()), ("/srv/clock".into(), 0o644, "+0".into())];
        files.extend(with_own_clock().map(|daemon| ("/srv/daemon".into(), 0o644, daemon.into())));
        let stage = Stage::with_files(&[&HOSTS], &files)?;
        HOSTS.iter().try_for_each(|host| stage.lab.give_disk(host, "/var/lib/crm", 16 << 20))?;
        Ok(stage)
    })
}

/// The command for a daemon whose wall clock is off by what `/srv/clock` says, if libfaketime is installed. Hosts in
/// namespaces share the real one.
fn with_own_clock() -> Option<String> {
    let library =
        format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    let settings = "FAKETIME_TIMESTAMP_FILE=/srv/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1";
    std::fs::exists(&library)
        .ok()?
        .then(|| format!("env LD_PRELOAD=/.machine{library} {settings} crm"))
}

/// What clients were told.
#[derive(Default)]
struct Told {
    acknowledged: Vec<String>,
    readings: Vec<Reading>,
}

struct Play<'a> {
    stage: &'a Stage,
    random: RefCell<u64>,
    told: RefCell<Told>,
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn play(stage: &Stage) -> Result<(), Failed> {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
    let seed = number("CRM_SEED").unwrap_or(now.as_secs());
    let random = RefCell::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let play = Play { stage, random, told: RefCell::default() };
    stage.up(&HOSTS)?;
    stage.configure(
        HOSTS[0],
        "primitive switch stonith:external/switch params hostlist='h1 h2 h3'\n\
         primitive ticker lsb:ticker op monitor interval=1s",
    )?;
    stage.rest(&HOSTS)?;
    let rounds = number("CRM_ROUNDS").unwrap_or(ROUNDS);
    let mut done = Vec::new();
    for round in 1..=rounds {
        done.push(play.trouble()?);
        for client in 0..2 {
            play.commit(&format!("k{round}x{client}"));
            HOSTS.iter().for_each(|host| play.look(host));
        }
        if round % PEACE == 0 || round == rounds {
            let judged = play.heal().and_then(|()| play.judge());
            judged.map_err(|e| format!("CRM_SEED={seed}, round {round}, after {done:?}: {e:?}"))?;
            done.clear();
        }
    }
    Ok(())
}

impl Play<'_> {
    fn below(&self, bound: usize) -> usize {
        let mut random = self.random.borrow_mut();
        *random ^= *random << 13;
        *random ^= *random >> 7;
        *random ^= *random << 17;
        usize::try_from(*random % bound as u64).unwrap_or(0)
    }

    /// One fault; what it was.
    fn trouble(&self) -> Result<String, Failed> {
        let host = HOSTS[self.below(HOSTS.len())];
        let signal = |signal: &str| {
            // The guardian comes first.
            let daemon = self.stage.processes(host, "crmd").last().copied();
            let kill = |pid| self.stage.sh(host, &format!("kill -{signal} {pid}"));
            // A host that is off has none.
            drop(daemon.map(kill));
        };
        let what =
            match self.below(8) {
                7 if with_own_clock().is_some() => {
                    let jump = ["+1h", "-1h", "+10y", "-10y", "-2", "+0"][self.below(6)];
                    drop(
                        self.stage
                            .sh(host, &format!("echo {jump} > /srv/new && mv /srv/new /srv/clock")),
                    );
                    "clock set"
                }
                0 => {
                    signal("KILL");
                    "daemon killed"
                }
                1 => {
                    signal("STOP");
                    "daemon stopped"
                }
                2 => {
                    self.stage.lab.set_cut(host, true)?;
                    "cut off"
                }
                3 => {
                    self.stage.lab.power_off(host)?;
                    "power lost"
                }
                4 => {
                    let fill = "dd if=/dev/zero of=/var/lib/crm/fill bs=64k 2> /dev/null; true";
                    drop(self.stage.sh(host, fill));
                    "disk full"
                }
                5 => {
                    drop(self.stage.sh(
                        host,
                        "crm crm_resource --move -r ticker; crm crm_resource -U -r ticker",
                    ));
                    "service moved"
                }
                _ => {
                    for host in HOSTS {
                        self.stage.lab.set_cut(host, false)?;
                    }
                    "cables plugged in"
                }
            };
        Ok(format!("{host}: {what}"))
    }

    /// A client on some host sets a property of this name.
    fn commit(&self, name: &str) {
        let host = HOSTS[self.below(HOSTS.len())];
        let command = format!("timeout 10 crm crm_attribute -n {name} -v 1");
        if self.stage.sh(host, &command).is_ok() {
            self.told.borrow_mut().acknowledged.push(name.to_string());
        }
    }

    fn document(&self, host: &str) -> Option<Element> {
        parse(&self.stage.sh(host, "timeout 10 crm cibadmin -Q").ok()?).ok()
    }

    /// A client on this host looks at the version.
    fn look(&self, host: &str) {
        // Who has no quorum says so, and may have no more than its disk took.
        let is_current = |cib: &Element| cib.attr("have-quorum") == Some("1");
        let Some(cib) = self.document(host).filter(is_current) else { return };
        let part = |name| cib.attr(name).and_then(|v| v.parse().ok()).unwrap_or(0);
        let version = ["admin_epoch", "epoch"].map(part);
        self.told.borrow_mut().readings.push(Reading { host: host.to_string(), version });
    }

    fn heal(&self) -> Result<(), Failed> {
        for host in HOSTS {
            self.stage.lab.set_cut(host, false)?;
            self.stage.lab.power_on(host)?;
            for pid in self.stage.processes(host, "crmd") {
                // It may have been fenced this moment.
                drop(self.stage.sh(host, &format!("kill -CONT {pid}")));
            }
        }
        // Again and again: a host may be switched off and on by the others at any moment.
        self.stage.until("every host is on and has room", || {
            HOSTS.iter().all(|host| {
                let is_on = self.stage.lab.power_on(host).is_ok();
                is_on && self.stage.sh(host, "rm -f /var/lib/crm/fill").is_ok()
            })
        })?;
        self.stage.rest(&HOSTS)
    }

    fn judge(&self) -> Result<(), Failed> {
        HOSTS.iter().for_each(|host| self.look(host));
        let signs = |host: &&str| {
            let log = self.stage.lab.disk(host, "/srv/signs").unwrap_or_default();
            lives(host, &String::from_utf8_lossy(&log))
        };
        let all: Vec<_> = HOSTS.iter().flat_map(signs).collect();
        never_twice(&all)?;
        let running = |host: &&&str| self.stage.sh(host, "/etc/init.d/ticker status").is_ok();
        let running: Vec<_> = HOSTS.iter().filter(running).collect();
        if running.len() != 1 || all.is_empty() {
            return Err(format!("in the end the service runs on {running:?}").into());
        }
        let told = self.told.borrow();
        versions_never_go_back(&told.readings)?;
        for host in HOSTS {
            let cib =
                self.document(host).ok_or_else(|| format!("{host} shows no configuration"))?;
            let config = cib.at(&["configuration", "crm_config"]);
            let pairs: Vec<&str> = config
                .into_iter()
                .flat_map(Element::descendants)
                .filter_map(|pair| pair.attr("name"))
                .collect();
            acknowledged_is_kept(&told.acknowledged, |name| pairs.contains(&name))?;
        }
        Ok(())
    }
}
