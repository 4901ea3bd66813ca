//! What the daemon does with real agents and alert agents, in the lab.
//!
//! Needs namespaces and Debian's agents; what is missing is named, and its tests are ignored.

use crm_lab::LabError;
use libtest_mimic::Failed;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const DUMMY: &str = "/usr/lib/ocf/resource.d/pacemaker/Dummy";
const ALERT: &str = "/usr/share/pacemaker/alerts/alert_file.sh.sample";

const SCENES: &[Scene] = &[
    Scene {
        name: "alerts_reach_pacemakers_sample_agent",
        needs: &[DUMMY, ALERT],
        users: false,
        play: alerts,
    },
    Scene {
        name: "pacemakers_sample_agents_send_traps_and_mails",
        needs: &[DUMMY, ALERT, "/usr/bin/snmptrap", "/usr/bin/python3"],
        users: false,
        play: traps_and_mails,
    },
    Scene {
        name: "fencing_is_told_and_a_fabric_lets_nodes_in_again",
        needs: &[DUMMY, ALERT],
        users: false,
        play: fencing,
    },
    Scene {
        name: "secrets_reach_every_node_and_nothing_shows_them",
        needs: &[DUMMY],
        users: false,
        play: secrets,
    },
    Scene {
        name: "attributes_that_agents_set_are_kept_and_shown_as_by_attrd",
        needs: &[],
        users: false,
        play: attributes,
    },
    Scene {
        name: "a_reloadable_parameter_is_reloaded",
        needs: &[DUMMY],
        users: false,
        play: reload,
    },
    Scene {
        name: "nodes_compare_files_and_take_a_changed_cluster_conf",
        needs: &[],
        users: false,
        play: files,
    },
    Scene {
        name: "after_a_crash_and_a_reset_each_node_has_the_view_of_the_other",
        needs: &[],
        users: false,
        play: merged_histories,
    },
    Scene {
        name: "every_node_knows_the_past_after_restarts_and_can_report_it",
        needs: &[DUMMY, "/usr/bin/tar"],
        users: false,
        play: past,
    },
];

/// Two nodes of which nobody expects anything but that they remember.
const PAIR: [&str; 2] = ["p1", "p2"];
const THREE: [&str; 3] = ["n1", "n2", "n3"];
/// Three that fence each other.
const FENCED: [&str; 3] = ["f1", "f2", "f3"];

/// Command lines, what they print, and their exit codes.
const ATTRIBUTES: &str = include_str!("../tools/attributes");

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    stage::cases(SCENES, make)
}

fn make() -> Result<Stage, LabError> {
    let files = [("/srv/fence_fabric", 0o755, FABRIC)];
    Stage::new(&[&["solo"], &THREE, &PAIR, &FENCED, &["watched"]], &files)
}

fn expect(so: bool, what: impl Into<String>) -> Result<(), Failed> {
    if so { Ok(()) } else { Err(what.into().into()) }
}

fn alerts(s: &Stage) -> Result<(), Failed> {
    s.up(&["solo"])?;
    s.configure(
        "solo",
        &format!(
            "property stonith-enabled=false\n\
             alert file {ALERT} meta timestamp-format=now select nodes resources \
             attributes {{ watched }} to /var/log/alerts\n\
             alert off {ALERT} meta enabled=false to /var/log/alerts-off\n\
             alert rest {ALERT} to /var/log/alerts-rest\n\
             primitive r ocf:pacemaker:Dummy op monitor interval=10s"
        ),
    )?;
    s.rest(&["solo"])?;
    s.sh("solo", "crm attrd_updater -n other -U 1; crm attrd_updater -n watched -U 5")?;
    s.sh("solo", "crm crm_resource --fail -r r -N solo")?;
    s.rest(&["solo"])?;
    // The daemon again: its node comes into the membership.
    s.sh("solo", &format!("kill -9 {}", s.processes("solo", "crm crmd")[0]))?;
    let told = || {
        String::from_utf8_lossy(&s.lab.disk("solo", "/var/log/alerts").unwrap_or_default())
            .into_owned()
    };
    s.until("the node is announced", || told().contains("Node 'solo' is now 'member'"))?;
    let told = told();
    let lines: Vec<&str> = told.lines().collect();
    let wanted = [
        "now: Resource operation 'start' for 'r' on 'solo': ok",
        "now: Resource operation 'monitor (10000)' for 'r' on 'solo': ok",
        "now: Attribute 'watched' on node 'solo' was updated to '5'",
        "now: Resource operation 'asyncmon' for 'r' on 'solo': error",
        "now: Resource operation 'stop' for 'r' on 'solo': ok",
        "now: Resource operation 'start' for 'r' on 'solo': ok",
        "now: Resource operation 'monitor (10000)' for 'r' on 'solo': ok",
    ];
    expect(lines.len() >= wanted.len() && lines[..wanted.len()] == wanted, told.clone())?;
    expect(s.lab.disk("solo", "/var/log/alerts-off").is_none(), "a disabled alert was called")?;
    // Each recipient has a queue of its own.
    let rest = || s.sh("solo", "cat /var/log/alerts-rest").unwrap_or_default();
    s.until("the other recipient is told of both starts", || {
        rest().matches("'start'").count() >= 2
    })?;
    expect(!rest().contains("Attribute"), rest())
}

/// A fence agent for a fabric: who is cut off has a file on the switch's disk, here that of the node
/// itself; `on` works from the node only, and notes the key that it was done with.
const FABRIC: &str = "#!/bin/sh\n\
    if [ \"$1\" = -o ]; then action=$2; else while read line; do case $line in action=*) action=${line#*=};; nodename=*) who=${line#*=};;\n\
    key=*) key=${line#*=};; esac; done; fi\n\
    case $action in\n\
    metadata) cat <<END\n\
    <resource-agent name='fence_fabric'><parameters><parameter name='key'/></parameters><actions>\n\
    <action name='on' on_target='1' automatic='1'/><action name='off'/><action name='status'/>\n\
    <action name='monitor'/><action name='metadata'/></actions></resource-agent>\nEND\n;;\n\
    on) [ \"$who\" = \"$(cat /proc/sys/kernel/hostname)\" ] || exit 1; echo \"$key\" >> /var/lib/fabric;;\n\
    off) exit 1;;\n\
    *) exit 0;;\n\
    esac\n";

fn fencing(s: &Stage) -> Result<(), Failed> {
    s.up(&FENCED)?;
    // Fence agents are looked for among the machine's programs: a place of the host's own for them.
    let room = "rm /usr/sbin && mkdir /usr/sbin && ln -s /.machine/usr/sbin/* /usr/sbin/ && \
        cp -p /srv/fence_fabric /usr/sbin/";
    FENCED.iter().try_for_each(|host| s.sh(host, room).map(drop))?;
    s.configure(
        "f1",
        &format!(
            "property stonith-enabled=true stonith-action=off\n\
             alert f {ALERT} meta timestamp-format=now select fencing to /var/log/alerts\n\
             primitive fence stonith:external/switch params hostlist=\"f1 f2 f3\"\n\
             primitive fabric stonith:fence_fabric params key=one pcmk_host_list=\"f1 f2 f3\" \
             meta provides=unfencing\n\
             primitive d ocf:pacemaker:Dummy op monitor interval=10s\nlocation l d 10: f3"
        ),
    )?;
    s.rest(&FENCED)?;
    let told = |host: &str| {
        let log = s.lab.disk(host, "/var/log/alerts").unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    };
    let keys = |host: &str| {
        let file = s.lab.disk(host, "/var/lib/fabric").unwrap_or_default();
        String::from_utf8_lossy(&file).split_whitespace().map(str::to_owned).collect::<Vec<_>>()
    };
    // Every node let itself in before it ran anything, and everybody was told.
    for host in FENCED {
        expect(keys(host) == ["one"], format!("{host}: {:?}", keys(host)))?;
        let wanted = format!("now: Fencing Operation on of {host} by {host} for crmd@");
        s.until(&wanted, || told("f1").contains(&wanted))?;
    }
    let attribute = |name: &str| s.sh("f1", &format!("crm attrd_updater -Q -n '{name}' -N f3"));
    expect(attribute("#digests-all")?.contains("fabric:fence_fabric:"), "no digest")?;
    // A changed device lets everybody in anew.
    s.sh("f1", "crm resource param fabric set key two")?;
    s.rest(&FENCED)?;
    for host in FENCED {
        expect(keys(host) == ["one", "two"], format!("{host}: {:?}", keys(host)))?;
    }
    // Who is fenced is told by the others, as is what cannot be done.
    s.sh("f1", "crm stonith_admin --fence f3")?;
    s.rest(&["f1", "f2"])?;
    let is_done = |line: &str| {
        line.starts_with("now: Fencing Operation off of f3 by f") && line.contains(": OK (ref=")
    };
    for host in ["f1", "f2"] {
        s.until(&format!("{host} tells that f3 is off"), || told(host).lines().any(is_done))?;
    }
    history_of_fencing(s, &["f1", "f2"])?;
    s.up(&FENCED)?;
    history_of_fencing(s, &FENCED)?;
    expect(keys("f3") == ["one", "two", "two"], format!("{:?}", keys("f3")))?;
    fencing_under_way(s)?;
    cleaned_history(s)?;
    s.up(&FENCED)?;
    s.until("f3 is let in once more", || keys("f3") == ["one", "two", "two", "two"])?;
    expect(keys("f1") == ["one", "two"], format!("{:?}", keys("f1")))
}

/// Every one of these hosts tells that f3 was fenced, whatever it is asked with.
fn history_of_fencing(s: &Stage, hosts: &[&str]) -> Result<(), Failed> {
    for host in hosts {
        let told = |command: &str, wanted: &[&str]| -> Result<(), Failed> {
            let said = s.sh(host, command)?;
            let all = wanted.iter().all(|w| said.contains(w));
            expect(all, format!("{host}: {command}: {wanted:?} is not in\n{said}"))
        };
        told("crm crm_mon -1 -m2", &["Fencing History:", "turning off of f3 by f"])?;
        told(
            "crm crm_mon -1 --fence-history=2 --show-detail",
            &["off of f3 successful: delegate="],
        )?;
        told("crm crm_mon -1 -m --output-as=xml", &["<fence_event ", "target=\"f3\"", "success"])?;
        told("crm stonith_admin --history f3", &["of f3 successful: delegate=f", "1 event found"])?;
        told(
            "crm stonith_admin --history '*' --verbose",
            &["turning off of f3", "unfencing of f1"],
        )?;
        told("crm status", &["f3"])?;
        // Who was off has the fencing in the status that the others gave it, and no event of it.
        if *host != "f3" {
            told("crm history events", &["off of f3 confirmed"])?;
        }
    }
    Ok(())
}

/// A fencing that has begun is told as pending by every node, until it has ended.
fn fencing_under_way(s: &Stage) -> Result<(), Failed> {
    FENCED.iter().try_for_each(|host| s.sh(host, "touch /srv/hold-switch").map(drop))?;
    s.sh("f1", "crm stonith_admin --fence f3 --timeout 600 >/dev/null 2>&1 &")?;
    let pending = |host: &str, command: &str, wanted: &str| {
        s.sh(host, command).is_ok_and(|said| said.contains(wanted))
    };
    for host in ["f1", "f2"] {
        s.until("the fencing is pending", || {
            pending(
                host,
                "crm crm_mon -1",
                "Pending Fencing Actions:\n  * turning off of f3 for f1@",
            )
        })?;
        let said = s.sh(host, "crm crm_mon -1 --output-as=xml")?;
        expect(said.contains("status=\"pending\" extended-status=\"1\""), said)?;
        let said = s.sh(host, "crm stonith_admin --history f3 --verbose")?;
        expect(said.contains("turning off of f3 pending: client=f1, origin="), said)?;
    }
    // What is under way is not forgotten.
    s.sh("f1", "crm stonith_admin --history '*' --cleanup")?;
    expect(pending("f2", "crm crm_mon -1", "Pending Fencing"), "it is pending no longer")?;
    // The target comes first, while it is still on.
    FENCED.iter().rev().try_for_each(|host| s.sh(host, "rm /srv/hold-switch").map(drop))?;
    s.rest(&["f1", "f2"])?;
    let over = !pending("f1", "crm crm_mon -1", "Pending Fencing");
    expect(over, "it is pending still")?;
    let said = s.sh("f1", "crm stonith_admin --history f3 --broadcast")?;
    let told = said.starts_with("gather fencing-history from all nodes\n");
    expect(told && said.contains("turning off of f3 successful"), said)
}

/// What is forgotten is so on every node, and of the node that was named only.
fn cleaned_history(s: &Stage) -> Result<(), Failed> {
    let found = |host: &str| s.sh(host, "crm stonith_admin --history '*' --verbose");
    s.sh("f1", "crm stonith_admin --history f2 --cleanup")?;
    let said = found("f1")?;
    expect(said.contains("of f3 successful"), said)?;
    let said = s.sh("f2", "crm stonith_admin --history f3 --cleanup")?;
    expect(said.trim_end() == "cleaning up fencing-history for node f3", said)?;
    for host in ["f1", "f2"] {
        let said = found(host)?;
        expect(said.contains("0 events found"), format!("{host}: {said}"))?;
    }
    Ok(())
}

fn past(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    s.configure(
        "p1",
        "property stonith-enabled=false\n\
         primitive d ocf:pacemaker:Dummy op monitor interval=10s\nlocation l d 10: p2",
    )?;
    s.rest(&PAIR)?;
    for host in PAIR {
        let said = s.sh(host, "crm history events")?;
        let known = said.contains("start d on p2: ok") && said.contains("is complete");
        expect(
            known && said.contains("primitive d ocf:pacemaker:Dummy"),
            format!("{host}: {said}"),
        )?;
    }
    // Only the coordinator keeps the input. The other node fetches it.
    for host in PAIR {
        s.sh(host, "crm history show 0 | grep 'primitive d'")?;
    }
    for host in PAIR {
        s.sh(host, "crm -F cluster restart")?;
        s.rest(&PAIR)?;
        let said = s.sh(host, "crm history resource d")?;
        expect(said.contains("start d on p2: ok"), format!("{host} has forgotten: {said}"))?;
    }
    let numbers = |host: &str| -> Result<Vec<u64>, Failed> {
        let said = s.sh(host, "crm history transitions")?;
        let words = said.split_whitespace().filter_map(|w| w.strip_prefix("pe-input-"));
        Ok(words.filter_map(|n| n.parse().ok()).collect())
    };
    let counted = numbers("p1")?;
    let rising = counted.windows(2).all(|w| w[0] < w[1]);
    expect(rising && counted.len() > 1, format!("transitions are numbered {counted:?}"))?;

    s.sh("p2", "cd /var/lib && crm report past.tar.gz")?;
    let said = s.sh("p2", "cd /var/lib && crm -H past.tar.gz history resource d")?;
    expect(said.contains("start d on p2: ok"), said)
}

fn merged_histories(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    s.configure("p1", "property stonith-enabled=false")?;
    let events = |host| s.sh(host, "crm history events").unwrap_or_default();
    let stalls = |said: &str| said.matches("the daemon of p2 did not respond").count();
    let signal = |name: &str| {
        let daemon = *s.processes("p2", "crmd guarded").last().ok_or("p2 has no daemon")?;
        s.sh("p2", &format!("kill -{name} {daemon}"))
    };
    let stall = || {
        let note = "/var/lib/crm/history/stall.json";
        s.until("no stall is noted", || s.sh("p2", &format!("test ! -e {note}")).is_ok())?;
        signal("STOP")?;
        let is_long = format!("grep -E '\"duration_ms\":[0-9]{{4}}' {note}");
        s.until("the supervisor notes the stall", || s.sh("p2", &is_long).is_ok())
    };
    stall()?;
    signal("KILL")?;
    s.until("p1 knows of the crash", || events("p1").contains("SIGKILL (recorded by p2)"))?;
    let earlier = stalls(&events("p1"));
    expect(earlier > 0, events("p1"))?;

    stall()?;
    s.lab.power_off("p2")?;
    s.lab.power_on("p2")?;
    let (reset, loss) = ("lost power (recorded by p2)", "contact with p2 is lost (recorded by p1)");
    s.until("each has the other's events", || {
        events("p1").contains(reset) && events("p2").contains(loss)
    })?;
    let said = events("p1");
    let (before, _) = said.split_once(reset).unwrap_or_default();
    expect(stalls(before) > earlier, said.clone())?;

    let said = s.sh(
        "p1",
        "crm report -n 'p2 p9' -d /tmp/r 2>&1 && ls /tmp/r/p2 && crm -H /tmp/r history log",
    )?;
    let wanted = ["p9 could not be reached", "cluster.conf\n", "log.txt\n", reset];
    expect(wanted.iter().all(|it| said.contains(it)), said)?;
    s.lab.power_off("p1")?;
    expect(events("p2").contains(loss), events("p2"))
}

fn files(s: &Stage) -> Result<(), Failed> {
    s.up(&PAIR)?;
    let all = |script: &str| PAIR.iter().try_for_each(|host| s.sh(host, script).map(drop));
    // What is the same is said on standard error only.
    let said = s.sh("p1", "crm corosync diff 2>&1")?;
    expect(said.contains("cluster.conf is the same on p1, p2"), said)?;
    s.sh("p2", "echo '10.0.0.9 elsewhere' >> /etc/hosts")?;
    let said = s.sh("p1", "crm cluster diff /etc/hosts")?;
    let wanted = "--- p2\n+++ p1\n@@ -2 +1,0 @@\n-10.0.0.9 elsewhere";
    expect(said == wanted, said)?;
    let sums = s.sh("p1", "crm cluster diff /etc/hosts --checksum p2")?;
    let own = s.sh("p2", "sha1sum /etc/hosts")?;
    let own = own.split(' ').next().unwrap_or_default();
    let lines: Vec<&str> = sums.lines().collect();
    let heads = lines.len() == 3 && lines[0] == "Host              SHA1 checksum of /etc/hosts";
    expect(heads && lines[1].starts_with("p1              : "), sums.clone())?;
    expect(lines[2] == format!("p2              : {own}"), sums.clone())?;
    // Not every file, no key, and not what is not there.
    for file in ["/etc/passwd", "/etc/crm/authkey", "/etc/crm/none"] {
        expect(s.sh("p1", &format!("crm cluster diff {file}")).is_err(), file)?;
    }

    // Only a file that all have is taken.
    let edit = "sed -i 's/token: 8000/token: 7000/; s/to_syslog: no/debug: on/'";
    let edit = format!("{edit} /etc/crm/cluster.conf");
    s.sh("p1", &edit)?;
    expect(s.sh("p1", "crm corosync reload").is_err(), "p2 has another file")?;
    s.sh("p2", &edit)?;
    let said = s.sh("p1", "crm corosync reload")?;
    for wanted in ["logging.debug is on", "totem.token is 7000 ms"] {
        for host in PAIR {
            expect(said.contains(&format!("{host}: {wanted}")), said.clone())?;
        }
    }
    // Votes are counted as the daemon has them, whatever the file says by now.
    s.sh(
        "p2",
        "cd /etc/crm && cp cluster.conf /srv/kept && sed -i 's/name: p1/&\\nquorum_votes: 5/' cluster.conf && \
         crm cluster restart 2>&1 | grep 'would have no quorum' && cp /srv/kept cluster.conf",
    )?;
    // The details of a change of members, in the log of a daemon that was not restarted.
    s.sh("p2", "crm -F cluster restart")?;
    s.rest(&PAIR)?;
    s.until("p1 logs details", || s.sh("p1", "grep -q DEBUG /var/log/crm.log").is_ok())?;
    let said = s.sh("p2", "crm corosync reload")?;
    expect(said == "p1: nothing has changed\np2: nothing has changed", said)?;
    // Nodes are added and removed everywhere at once; whoever says it once more is told so.
    all("crm corosync add-node 10.94.0.99 p3")?;
    let said = s.sh("p1", "! crm corosync reload 2>&1")?;
    expect(said.contains("p2: nothing has changed\nWARNING: p3: it is not in the cluster"), said)?;
    all("crm corosync del-node p3")?;
    s.rest(&PAIR)
}

const PASSWORD: &str = "c0rrect-h0rse";

fn attributes(s: &Stage) -> Result<(), Failed> {
    s.up(&THREE)?;
    let mut wanted = ATTRIBUTES.lines().filter(|line| !line.starts_with('#'));
    for line in ATTRIBUTES.lines().filter_map(|line| line.strip_prefix("$ ")) {
        let script = format!("PATH=/run/crm/bin:$PATH; {{ {line}; }} 2>&1; echo \"= $?\"");
        let output = s.run("n1", &["sh", "-c", &script])?;
        let said = format!("$ {line}\n{}", String::from_utf8_lossy(&output.stdout));
        let answer: Vec<&str> = wanted.by_ref().take(said.lines().count()).collect();
        expect(said.lines().eq(answer.iter().copied()), format!("{said}\nnot {answer:#?}"))?;
    }
    Ok(())
}

fn secrets(s: &Stage) -> Result<(), Failed> {
    s.up(&THREE)?;
    s.configure(
        "n1",
        "property stonith-enabled=false\n\
         primitive dummy ocf:pacemaker:Dummy params passwd=none op monitor interval=5s\n\
         location pinned dummy inf: n3",
    )?;
    s.rest(&THREE)?;
    s.sh("n1", &format!("crm resource secret dummy set passwd {PASSWORD}"))?;
    s.rest(&THREE)?;
    let file = "cat /var/lib/crm/secrets/dummy/passwd";
    for host in THREE {
        expect(s.sh(host, file)? == PASSWORD, format!("{host} has another value"))?;
        s.sh(host, "crm resource secret dummy check passwd")?;
    }
    // Nobody but the agent sees it: not the log, the status, the configuration or the CIB.
    for host in THREE {
        let shown = "crm configure show; crm cibadmin -Q; crm crm_mon -1; cat /var/log/crm.log; \
                     cat /var/lib/crm/cib/*";
        expect(!s.sh(host, shown)?.contains(PASSWORD), format!("{host} shows it"))?;
    }
    // A node that was down gets what it has missed when it joins.
    s.lab.power_off("n2")?;
    s.rest(&["n1", "n3"])?;
    s.sh("n1", "crm resource secret dummy set passwd another")?;
    s.up(&THREE)?;
    s.until("n2 has the new value", || s.sh("n2", file).is_ok_and(|v| v == "another"))?;
    expect(s.sh("n1", "crm resource secret dummy show passwd")? == "another", "show")?;
    s.sh("n1", "crm resource secret dummy unstash passwd")?;
    s.until("the file is gone", || s.sh("n2", file).is_err())?;
    // The shell hides a password even there.
    expect(s.sh("n1", "crm cibadmin -Q")?.contains("value=\"another\""), "not unstashed")
}

fn reload(s: &Stage) -> Result<(), Failed> {
    s.up(&["solo"])?;
    s.configure(
        "solo",
        "property stonith-enabled=false\n\
         primitive d ocf:pacemaker:Dummy params fake=one op monitor interval=10s",
    )?;
    s.rest(&["solo"])?;
    // From the history: the logfile gets its lines a moment later.
    let actions = || -> Result<Vec<String>, Failed> {
        let events = s.sh("solo", "crm history resource d")?;
        let action = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            let is_of_d = |three: &&[&str]| matches!(three, [_, "d", "on" | "every"]);
            Some(words.windows(3).find(is_of_d)?[0].to_owned())
        };
        Ok(events.lines().filter_map(action).collect())
    };
    let told = s.sh("solo", "crm ra info ocf:pacemaker:Dummy")?;
    expect(told.contains(&format!("Implemented by {DUMMY}")), told)?;
    let before = actions()?;
    s.sh("solo", "crm resource param d set fake two")?;
    s.rest(&["solo"])?;
    let after = actions()?[before.len()..].join(" ");
    let restarted = after.contains("stop") || after.contains("start");
    expect(after.contains("reload-agent") && !restarted, format!("a reload was '{after}'"))?;
    let before = actions()?;
    s.sh("solo", "crm resource param d set state /run/other.state")?;
    s.rest(&["solo"])?;
    let after = actions()?[before.len()..].join(" ");
    expect(after == "stop start monitor", format!("a restart was '{after}'"))
}

/// The traps go to a socket of the host, the mails to a `sendmail` that keeps them.
fn traps_and_mails(stage: &Stage) -> Result<(), Failed> {
    const RECEIVERS: &str = r#"
        printf '#!/bin/sh\ncat >> /run/mails\n' > /run/crm/bin/sendmail && chmod 755 /run/crm/bin/sendmail
        mkdir -p /srv/mibs
        echo 'SNMPv2-SMI DEFINITIONS ::= BEGIN enterprises OBJECT IDENTIFIER ::= { iso 3 6 1 4 1 } END' > /srv/mibs/smi
        echo 'SNMP-FRAMEWORK-MIB DEFINITIONS ::= BEGIN SnmpAdminString ::= OCTET STRING END' > /srv/mibs/framework
        for kind in snmp smtp; do install /usr/share/pacemaker/alerts/alert_$kind.sh.sample /srv/$kind; done
        python3 -c 'import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(("127.0.0.1", 1162)); traps = open("/run/traps", "wb", 0)
while True: traps.write(s.recv(9999))' > /dev/null 2>&1 &"#;
    stage.up(&["watched"])?;
    stage.sh("watched", RECEIVERS)?;
    let until = |script: &str| stage.until(script, || stage.sh("watched", script).is_ok());
    until("[ -e /run/traps ]")?;
    // Debian has no standard MIBs: those in /srv/mibs have what Pacemaker's own needs.
    stage.configure(
        "watched",
        "property stonith-enabled=false\n\
         alert trap /srv/snmp attributes trap_options='-Ir -M+/srv/mibs' trap_add_hires_timestamp_oid=false to 127.0.0.1:1162\n\
         alert mail /srv/smtp to admin@example.com\n\
         primitive noticed ocf:pacemaker:Dummy",
    )?;
    until("grep -q \"^Subject: .*'start' for 'noticed' on 'watched'\" /run/mails")?;
    until("grep -qa noticed /run/traps")
}
