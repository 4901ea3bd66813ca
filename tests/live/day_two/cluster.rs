//! Commands that act on the whole cluster, with fencing enabled.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use libtest_mimic::Failed;

use crate::stage::{Stage, prints, refuses};

use super::actions;

pub fn two_nodes(stage: &Stage) -> Result<(), Failed> {
    let hosts = &["a1", "a2"];
    hosts.iter().try_for_each(|host| stage.lab.power_on(host))?;
    for host in hosts {
        stage.sh(host, r"sed -i 's/quorum {/quorum {\n two_node: 1/' /etc/crm/cluster.conf")?;
    }
    hosts.iter().try_for_each(|host| stage.lab.power_off(host))?;
    all_operations(stage, hosts)
}

pub fn three_nodes(stage: &Stage) -> Result<(), Failed> {
    all_operations(stage, &["b1", "b2", "b3"])
}

pub fn crash_during_stop(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["s1"])?;
    stage.configure("s1", "primitive p ocf:test:Recorded\nproperty stonith-enabled=false")?;
    assert_eq!(actions(stage, &["s1"])?, ["start p s1"]);
    let script = r#"touch /srv/hold-stop-p /srv/record
        crm cluster stop &
        until grep -q 'stop p' /srv/record; do sleep 0.05; done
        for process in /proc/[0-9]*; do
            if [ "$(tr '\0' ' ' < $process/cmdline | cut -d ' ' -f 2)" = guarded ]; then daemon=${process#/proc/}; fi
        done
        kill -KILL "$daemon" && rm /srv/hold-stop-p && wait $! && [ ! -e /run/state-p ] && ! crm cluster wait 1"#;
    prints(stage, "s1", &format!("set +e\n{script}"), "stopping it again")
}

fn all_operations(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    stage.up(hosts)?;
    let (first, second, list) = (hosts[0], hosts[1], hosts.join(" "));
    let configuration = format!(
        "primitive power stonith:external/switch params hostlist=\"{list}\"
         clone fencing power
         primitive p ocf:test:Recorded op monitor interval=10s
         primitive m ocf:test:Recorded
         clone mc m meta promotable=true
         location home p 50: {second}
         rsc_defaults resource-stickiness=10
         property stonith-enabled=true stonith-action=off"
    );
    stage.configure(first, &configuration.replace("\n         ", "\n"))?;
    actions(stage, hosts)?;
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let helper = scope.spawn(|| serve_requests(stage, hosts, &is_over));
        let operations = scope.spawn(|| {
            [rotate_key, stop_and_start, roll, rename]
                .iter()
                .try_for_each(|step| step(stage, hosts))
        });
        let outcome = operations.join();
        is_over.store(true, Ordering::Relaxed);
        helper.join().map_err(|_| "the helper has panicked")??;
        outcome.map_err(|_| "an assertion has failed")?
    })?;
    // A node that was fenced would be off.
    assert!(hosts.iter().all(|host| stage.lab.is_on(host)));
    assert!(!stage.sh(first, "crm cibadmin -Q -o status")?.contains("fence_event"));
    Ok(())
}

/// Carries out what the stand-ins for `ssh` and `reboot` ask for.
fn serve_requests(stage: &Stage, hosts: &[&str], is_over: &AtomicBool) -> Result<(), Failed> {
    while !is_over.load(Ordering::Relaxed) {
        for host in hosts {
            if let Some(command) = stage.lab.disk(hosts[0], &format!("/srv/ssh-{host}")) {
                let status = u8::from(stage.sh(host, &String::from_utf8_lossy(&command)).is_err());
                stage.sh(
                    hosts[0],
                    &format!("echo {status} > /srv/status-{host} && rm /srv/ssh-{host}"),
                )?;
            }
            if stage.lab.disk(host, "/srv/reboot").is_some() {
                stage.sh(host, "rm /srv/reboot && echo reboot >> /srv/patched")?;
                stage.lab.power_off(host)?;
                stage.lab.power_on(host)?;
            }
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

fn rotate_key(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    let key = |host: &&str| stage.lab.disk(host, "/etc/crm/authkey");
    let ring = || stage.sh(hosts[0], "crm corosync status");
    let (old, ring_before) = (key(&hosts[0]), ring()?);
    stage.sh(
        hosts[1],
        "cp -p /etc/crm/authkey /srv/old-key && head -c 64 /dev/urandom > /etc/crm/authkey",
    )?;
    refuses(stage, hosts[1], "crm cluster restart", "is not the one in use")?;
    refuses(stage, hosts[0], "crm corosync reload", "is not the one in use")?;
    let health = || stage.sh(hosts[1], "crm cluster health 2>&1; true").unwrap_or_default();
    stage.until("health reports the key", || health().contains("is not the one in use"))?;

    // One node cannot store its old key, so the first attempt stops with the nodes on different keys.
    stage.sh(hosts[1], "mkdir /etc/crm/authkey.previous")?;
    refuses(stage, hosts[0], "crm cluster rotate-key", "cannot write /etc/crm/authkey.previous")?;
    stage.sh(hosts[1], "rmdir /etc/crm/authkey.previous")?;
    prints(stage, hosts[1], "crm cluster rotate-key", "completing an interrupted")?;
    assert!(key(&hosts[0]) != old && hosts.iter().all(|host| key(host) == key(&hosts[0])));
    assert_eq!(ring()?, ring_before, "the membership has not changed");
    assert!(!health().contains("key"));
    stage.sh(hosts[1], "crm cluster restart")?;
    assert_eq!(actions(stage, hosts)?, [""; 0]);
    Ok(())
}

fn stop_and_start(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    let count =
        |all: &[String], action: &str| all.iter().filter(|line| line.starts_with(action)).count();
    // The shell is not on the coordinator in at least one of the rounds.
    for host in &hosts[..2] {
        prints(stage, host, "crm cluster stop --all", "stopped on all")?;
        for host in hosts {
            stage.until("the daemon has exited", || stage.processes(host, "crmd").is_empty())?;
            stage.sh(host, "! ls /run/state-*")?;
        }
        stage.sh(hosts[0], "touch /srv/no-ssh")?;
        refuses(stage, hosts[0], "crm cluster start --all", "nothing was started")?;
        stage.sh(hosts[0], "rm /srv/no-ssh && ! crm cluster status && crm cluster start --all")?;
        let all = actions(stage, hosts)?;
        let counts =
            ["stop p", "start p", "start m", "promote m"].map(|action| count(&all, action));
        assert_eq!(counts, [1, 1, hosts.len(), 1], "{all:?}");
    }

    let daemons = || Vec::from_iter(hosts.iter().map(|host| stage.processes(host, "crmd")));
    let before = daemons();
    stage.sh(hosts[0], "touch /srv/no-ssh")?;
    refuses(stage, hosts[0], "crm cluster restart --all", "was run on no node")?;
    stage.sh(hosts[0], "rm /srv/no-ssh && crm cluster restart --all && crm cluster wait")?;
    assert!(before.iter().zip(daemons()).all(|(old, new)| *old != new), "every daemon is new");
    assert_eq!(actions(stage, hosts)?, [""; 0]);
    Ok(())
}

fn roll(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    let (first, second) = (hosts[0], hosts[1]);
    let patched =
        |host: &&str| String::from_utf8(stage.lab.disk(host, "/srv/patched").unwrap_or_default());
    // It restarts the daemon, as an upgrade of the package does.
    let patch = "! ls /run/state-* && [ ! -e /srv/broken ] && crm -F cluster restart && echo patch >> /srv/patched";
    let command = format!("crm cluster roll --reboot -- sh -c '{patch}'");
    stage.sh(first, "touch /srv/broken")?;
    refuses(stage, first, &command, &format!("exited with status 1 on {first}"))?;
    prints(stage, first, &format!("crm node show {first}"), "standby=on")?;
    refuses(stage, first, "crm cluster roll -- true", "another command is unfinished")?;
    stage.sh(first, "rm /srv/broken")?;
    // This node may reboot before the command has returned.
    stage.run(first, &["sh", "-c", &command])?;
    let is_complete = || stage.sh(second, "cat /var/lib/crm/roll.log").unwrap_or_default();
    stage.until("another node has ended the roll", || {
        ["complete", "ERROR"].iter().any(|end| is_complete().contains(end))
    })?;
    prints(stage, second, "cat /var/lib/crm/roll.log", "the roll is complete")?;
    stage.sh(second, "! grep 'running the command' /var/lib/crm/roll.log")?;
    for host in hosts {
        assert_eq!(patched(host)?, "patch\nreboot\n", "{host}");
    }
    let left = stage.sh(first, "crm configure show")?;
    assert!(!left.contains("standby=on") && !left.contains("crm-roll"), "{left}");

    // The other nodes fail to take over: the node is brought back, and nothing is run.
    for host in hosts.iter().filter(|host| **host != second) {
        stage.sh(host, "touch /srv/fail-start-p")?;
    }
    refuses(
        stage,
        first,
        "crm cluster roll -- rm /srv/patched",
        &format!("the standby of {second} was taken back"),
    )?;
    stage.sh(second, "crm cluster wait 300 && test -e /srv/patched && test -e /run/state-p")?;
    hosts.iter().try_for_each(|host| stage.sh(host, "rm -f /srv/fail-*").map(drop))?;
    stage.sh(first, "crm resource cleanup p")?;
    actions(stage, hosts).map(drop)
}

fn rename(stage: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    for (old, new) in [(hosts[1], "sql2"), (hosts[0], "sql1")] {
        prints(
            stage,
            hosts[0],
            &format!("crm node rename {old} {new}"),
            &format!("is now called {new}"),
        )?;
        let seen = stage
            .sh(old, "crm configure show; crm cluster status; crm node show; crm crm_mon -1")?;
        let mentions = seen.lines().filter(|line| line.contains(old) && !line.contains("cluster"));
        assert_eq!(mentions.collect::<Vec<_>>(), [""; 0]);
        assert!(!seen.contains("maintenance") && !seen.contains("crm-rename"), "{seen}");
        assert_eq!(actions(stage, hosts)?, [""; 0]);
    }
    prints(stage, hosts[0], "crm configure show home", "50: sql2")?;
    prints(stage, hosts[0], "crm resource param power show hostlist", "sql1 sql2")?;
    // Agents find their node under its new name.
    stage.sh(hosts[0], "crm resource restart mc")?;
    prints(stage, hosts[0], "crm resource locate mc", "Promoted")
}

pub fn addresses(stage: &Stage) -> Result<(), Failed> {
    let hosts = &["g1", "g2"];
    let restart_with = |script: &str| {
        hosts.iter().try_for_each(|host| stage.sh(host, script).map(drop))?;
        hosts.iter().try_for_each(|host| stage.lab.power_off(host))?;
        hosts.iter().try_for_each(|host| stage.lab.power_on(host)).map_err(Failed::from)
    };
    stage.up(hosts)?;
    restart_with(
        r"sed -i 's/ring0_addr: 10.94.0\(.*\)/&\n ring2_addr: 10.94.1\1/' /etc/crm/cluster.conf",
    )?;
    stage.rest(hosts)?;
    prints(stage, "g1", "crm cluster status", "link 2 to g2")?;
    // The cluster moves to the second network while it runs, and starts again with that link alone.
    prints(stage, "g1", "crm corosync link remove 0 2>&1", "reload' applies the new node list")?;
    stage.sh("g1", "crm corosync reload")?;
    stage.until("both files lack link 0", || {
        stage.sh("g2", "! grep ring0 /etc/crm/cluster.conf").is_ok()
    })?;
    stage.rest(hosts)?;
    restart_with("true")?;
    stage.rest(hosts)?;

    let by_name = r"sed -n 's/.*ring2_addr: \(.*\)/\1/p' /etc/crm/cluster.conf | grep -n . |
        sed 's/\(.\):\(.*\)/\2 g\1/' > /srv/hosts
        { echo 127.0.1.1 $(cat /etc/hostname); grep -v $(cat /etc/hostname) /srv/hosts; } > /etc/hosts
        while read -r ip name; do sed -i s/$ip/$name/ /etc/crm/cluster.conf; done < /srv/hosts";
    restart_with(by_name)?;
    let status = || stage.sh("g1", "crm cluster status").unwrap_or_default();
    stage.until("the cause is named", || status().contains("g1 resolves to 127.0.1.1"))?;
    restart_with(
        "cat /srv/hosts >> /etc/hosts && rm -f /etc/host.conf && echo multi on > /etc/host.conf",
    )?;
    stage.rest(hosts)
}
