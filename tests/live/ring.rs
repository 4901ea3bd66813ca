//! The ring between real daemons on five hosts: multicast and broadcast, and a process that is stopped under load.

use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const HOSTS: [&str; 5] = ["a", "b", "c", "d", "e"];

const SCENES: &[Scene] = &[
    Scene { name: "a_stopped_daemon_takes_nobody_along", needs: &[], users: false, play: pauses },
    Scene {
        name: "messages_go_by_multicast_and_broadcast",
        needs: &["/usr/sbin/ip", "/proc/net/if_inet6"],
        users: false,
        play: multicast,
    },
];

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, || Stage::new(&[&HOSTS], &[]))
}

/// Clients commit all the time while one daemon is stopped: for less than `token`, and then until it is lost.
fn pauses(stage: &Stage) -> Result<(), Failed> {
    stage.up(&HOSTS)?;
    let load = "i=0; until [ -e /run/enough ]; do i=$((i + 1)); \
        crm crm_attribute -N $(uname -n) -n load -v $i 2>> /run/refused; done; touch /run/over";
    for host in &HOSTS[..2] {
        stage.sh(host, &format!("setsid sh -c '{load}' < /dev/null > /dev/null 2>&1 &"))?;
    }
    // The history also gets what e has recorded while it was alone.
    let own_losses =
        "crm history events | grep -v '(recorded by e)' | grep -o 'contact with . is lost'; true";
    let losses = |host| stage.sh(host, own_losses);
    // The supervisor comes first.
    let daemon = *stage.processes("e", "crmd").last().ok_or("e has no daemon")?;
    assert_eq!(stage.sh("e", &format!("cat /proc/{daemon}/comm"))?, "crmd");
    for seconds in ["0.001", "0.1", "2.3"] {
        stage.sh("e", &format!("kill -STOP {daemon}; sleep {seconds}; kill -CONT {daemon}"))?;
    }
    assert_eq!(losses("a")?, "");
    stage.sh("e", &format!("kill -STOP {daemon}"))?;
    stage.until("e is lost", || losses("a").is_ok_and(|lost| !lost.is_empty()))?;
    stage.sh("e", &format!("kill -CONT {daemon}; true"))?;
    for host in &HOSTS[..2] {
        stage.until("the clients end", || {
            stage.sh(host, "touch /run/enough; ls /run/over").is_ok()
        })?;
    }
    stage.rest(&HOSTS)?;
    for host in &HOSTS[..4] {
        assert_eq!(losses(host)?, "contact with e is lost", "at {host}");
        stage.sh(host, "! grep -s quorum /run/refused")?;
    }
    Ok(())
}

fn multicast(stage: &Stage) -> Result<(), Failed> {
    stage.up(&HOSTS)?;
    for (octet, host) in (11..).zip(HOSTS) {
        stage.sh(
            host,
            &format!("ip addr add fd94::{octet}/64 dev eth0 nodad; cp /etc/crm/cluster.conf /srv"),
        )?;
    }
    for (setting, network) in [
        ("mcastaddr: 239.255.1.1", "10.94.0."),
        ("broadcast: yes", "10.94.0."),
        ("mcastaddr: ff15::1", "fd94::"),
    ] {
        let edit = format!("s/^totem .*/&\\ninterface {{\\n{setting}\\n}}/; s/10.94.0./{network}/");
        for host in HOSTS {
            let daemon = *stage.processes(host, "crmd").last().ok_or("there is no daemon")?;
            stage.sh(
                host,
                &format!(
                    "sed '{edit}' /srv/cluster.conf > /etc/crm/cluster.conf; kill -9 {daemon}"
                ),
            )?;
        }
        stage.rest(&HOSTS)?;
        let reached = || stage.sh("a", "crm cluster status | grep -c 'multicast works'");
        stage.until(setting, || reached().is_ok_and(|count| count == "4"))?;
        let value = setting.repeat(2000);
        stage.sh("a", &format!("crm crm_attribute -n large -v '{value}'"))?;
        let read = || stage.sh("e", "crm crm_attribute -n large -G -q");
        stage.until("the value is everywhere", || read().is_ok_and(|read| read == value))?;
    }
    Ok(())
}
