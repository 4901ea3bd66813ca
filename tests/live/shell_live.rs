//! The prompt beside real daemons: one that is killed or stops answering in the middle of a commit,
//! and waits that show what they wait for.

use crm_tests::terminal::Terminal;
use libtest_mimic::Failed;
use nix::sys::signal::Signal;

use crate::runner::Case;
use crate::stage::{self, Scene, Stage};

const DUMMY: &str = "/usr/lib/ocf/resource.d/pacemaker/Dummy";

const SCENES: &[Scene] = &[
    Scene {
        name: "a_daemon_that_dies_in_mid_commit_takes_nothing_that_was_typed_along",
        needs: &[DUMMY],
        users: false,
        play: dies,
    },
    Scene {
        name: "a_daemon_that_does_not_answer_a_commit_is_not_waited_for_for_ever",
        needs: &[DUMMY],
        users: false,
        play: hangs,
    },
    Scene {
        name: "a_batch_that_the_cluster_did_not_take_is_kept",
        needs: &[DUMMY],
        users: false,
        play: batch,
    },
    Scene {
        name: "a_move_that_is_waited_for_shows_its_way_and_leaves_nothing",
        needs: &[DUMMY],
        users: false,
        play: moves,
    },
    Scene {
        name: "keys_of_the_live_screen_act_on_what_is_marked_once_confirmed",
        needs: &[DUMMY],
        users: false,
        play: keys,
    },
    Scene {
        name: "a_password_is_nowhere_to_be_seen_and_comes_back_whole",
        needs: &[DUMMY],
        users: false,
        play: passwords,
    },
    Scene { name: "a_full_disk_leaves_what_was_there", needs: &[], users: false, play: full_disk },
    Scene {
        name: "what_is_under_way_is_shown_as_pending",
        needs: &[],
        users: false,
        play: pending,
    },
    Scene {
        name: "nodes_restart_stop_and_are_deleted_and_a_first_node_is_made",
        needs: &[],
        users: false,
        play: nodes,
    },
    Scene {
        name: "crm_mon_goes_on_in_the_background_and_starts_itself_once",
        needs: &[],
        users: false,
        play: background,
    },
    Scene { name: "settings_of_sbd_are_those_of_all_nodes", needs: &[], users: false, play: sbd },
    Scene {
        name: "a_remote_node_that_is_unreachable_is_reported",
        needs: &[],
        users: false,
        play: remote,
    },
    Scene {
        name: "why_knows_of_a_node_with_another_key",
        needs: &[],
        users: false,
        play: wrong_key,
    },
    Scene { name: "attributes_are_set_from_a_pipe", needs: &[], users: false, play: piped },
    Scene {
        name: "a_capacity_may_last_until_the_node_stops",
        needs: &[],
        users: false,
        play: transient_capacity,
    },
    Scene {
        name: "crm_mon_redraws_its_page_on_a_terminal",
        needs: &[],
        users: false,
        play: redraws,
    },
    Scene {
        name: "cluster_mon_writes_its_page_and_calls_its_program",
        needs: &[DUMMY, "/usr/lib/ocf/resource.d/pacemaker/ClusterMon"],
        users: false,
        play: cluster_mon,
    },
    Scene {
        name: "ha_cluster_exporter_has_its_metrics",
        needs: &["/usr/bin/ha_cluster_exporter"],
        users: false,
        play: exporter,
    },
];

/// Starts when it is told to.
const WAITS: &str = "#!/bin/sh
case $1 in
start) touch /run/waits.begun; until [ -e /run/waits.go ]; do sleep 0.05; done; touch /run/waits.up;;
stop) rm -f /run/waits.up;;
status) [ -e /run/waits.up ] || exit 3;;
esac
";

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    const HOSTS: [&[&str]; 5] =
        [&["solo"], &["p1", "p2"], &["i1", "i2"], &["w1"], &["m1", "m2", "m3"]];
    stage::cases(SCENES, || Stage::new(&HOSTS, &[("/etc/init.d/waits", 0o755, WAITS)]))
}

fn check(holds: bool, output: &str) -> Result<(), Failed> {
    if holds { Ok(()) } else { Err(Failed::from(output)) }
}

/// Starts a cluster of one node with a resource.
fn solo(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["solo"])?;
    stage.configure(
        "solo",
        "property stonith-enabled=false\n\
         primitive old ocf:pacemaker:Dummy op monitor interval=10s",
    )
}

/// A shell in `configure` that has this resource to commit.
fn editing(stage: &Stage, name: &str) -> Result<Terminal, Failed> {
    let mut t = Terminal::start(stage.lab.command("solo", &["crm"])?)?;
    t.prompt("# ")?;
    t.line("configure")?;
    t.prompt("configure# ")?;
    t.line(&format!("primitive {name} ocf:pacemaker:Dummy op monitor interval=10s"))?;
    t.prompt("configure*1# ")?;
    Ok(t)
}

/// The daemon of a host, as this process may signal it.
fn daemon(stage: &Stage, host: &str, signal: Signal) -> Result<(), Failed> {
    let found = stage.processes(host, "crmd");
    let [.., pid] = found[..] else { return Err(format!("{host} has no daemon").into()) };
    stage.sh(host, &format!("kill -{} {pid}", signal as i32)).map(drop)
}

fn dies(stage: &Stage) -> Result<(), Failed> {
    solo(stage)?;
    let mut t = editing(stage, "typed")?;
    // The preview needs the daemon, so the daemon is stopped at the question that follows it.
    t.line("location away old -inf: solo")?;
    t.prompt("configure*2# ")?;
    t.line("commit")?;
    t.expect("This affects running resources")?;
    daemon(stage, "solo", Signal::SIGSTOP)?;
    t.press("y\r")?;
    // The commit is on its way to a daemon that will not read it any more.
    t.expect("still waiting")?;
    daemon(stage, "solo", Signal::SIGKILL)?;
    let said = t.prompt("configure*2# ")?;
    for words in ["the commit was not answered", "what you typed is still here", "'commit'"] {
        if !said.contains(words) {
            return Err(format!("no {words:?} in {said:?}").into());
        }
    }
    // Its supervisor starts it again, and nothing half done is there.
    stage.rest(&["solo"])?;
    let now = stage.sh("solo", "crm configure show")?;
    if now.contains("typed") || !now.contains("primitive old") {
        return Err(format!("half done: {now}").into());
    }
    t.line("commit")?;
    t.expect("This affects running resources")?;
    t.press("y\r")?;
    t.prompt("configure# ")?;
    stage.sh("solo", "crm configure show typed")?;
    t.line("quit")?;
    t.leave()
}

fn hangs(stage: &Stage) -> Result<(), Failed> {
    solo(stage)?;
    // The supervisor would end a daemon that stands still before the shell has waited long enough.
    let [supervisor, ..] = stage.processes("solo", "crmd")[..] else {
        return Err("solo has no supervisor".into());
    };
    stage.sh("solo", &format!("kill -{} {supervisor}", Signal::SIGSTOP as i32))?;
    let mut t = editing(stage, "unheard")?;
    daemon(stage, "solo", Signal::SIGSTOP)?;
    t.line("commit")?;
    let said = t.prompt("configure*1# ")?;
    if !["still waiting", "no answer within 30 s", "still here"].iter().all(|s| said.contains(s)) {
        return Err(said.into());
    }
    daemon(stage, "solo", Signal::SIGCONT)?;
    stage.sh("solo", &format!("kill -{} {supervisor}", Signal::SIGCONT as i32))?;
    stage.rest(&["solo"])?;
    t.line("commit")?;
    t.prompt("configure# ")?;
    let now = stage.sh("solo", "crm configure show")?;
    if now.matches("primitive unheard").count() != 1 {
        return Err(now.into());
    }
    t.line("quit")?;
    t.leave()
}

fn batch(stage: &Stage) -> Result<(), Failed> {
    solo(stage)?;
    let lines = "primitive one ocf:pacemaker:Dummy params fake=x op monitor interval=10s";
    let script = format!(
        "export HOME=/root; mkdir -p /root; CRM_RUN_DIR=/run/nowhere crm configure 2>&1 <<'END'\n\
         {lines}\nprimitive two ocf:pacemaker:Dummy\nEND\ntrue"
    );
    let said = stage.sh("solo", &script)?;
    if said.matches("is not running on this node").count() != 1 {
        return Err(format!("said: {said}").into());
    }
    let Some((_, file)) = said.split_once("the batch is kept in ") else {
        return Err(format!("not kept: {said}").into());
    };
    // What was kept is what was said, for its owner alone, and runs.
    let kept = stage.sh(
        "solo",
        &format!("stat -c %a {file} && crm configure < {file} && crm configure show one two"),
    )?;
    if kept.starts_with("600\n") && kept.contains("primitive two") && kept.contains("fake=x") {
        Ok(())
    } else {
        Err(kept.into())
    }
}

fn moves(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["p1", "p2"])?;
    stage.configure(
        "p1",
        "property stonith-enabled=false\n\
         primitive slow ocf:pacemaker:Dummy params op_sleep=2 op monitor interval=10s\n\
         location home slow 0: p1\n\
         rsc_defaults resource-stickiness=1",
    )?;
    stage.rest(&["p1", "p2"])?;
    let mut t = Terminal::start(stage.lab.command("p1", &["crm"])?)?;
    t.prompt("# ")?;
    let place = |t: &mut Terminal| -> Result<String, Failed> {
        t.line("resource locate slow")?;
        let said = t.prompt("# ")?;
        Ok(if said.contains("running on: p2") { "p2".into() } else { "p1".into() })
    };
    let from = place(&mut t)?;
    let to = if from == "p1" { "p2" } else { "p1" };
    t.line(&format!("resource move slow {to} --wait"))?;
    t.expect("waiting for the cluster")?;
    t.expect("slow")?;
    t.expect("no constraint is left behind")?;
    t.prompt("# ")?;
    if place(&mut t)? != to {
        return Err("it did not move".into());
    }
    let left = stage.sh("p1", "crm configure show")?;
    if left.contains("cli-prefer") {
        return Err(left.into());
    }
    stage::refuses(stage, "p1", "crm configure undo", "move the resource back")?;

    // A prompt that was opened before a move predicts from the present state.
    t.line("configure")?;
    t.line("show slow")?;
    t.expect("op_sleep")?;
    stage.sh("p1", &format!("crm resource move slow {from} --wait"))?;
    t.line(&format!("location elsewhere slow 1000: {to}"))?;
    t.line("commit --dry-run")?;
    t.expect("What it would cause")?;
    t.expect("move")?;
    t.line("delete elsewhere")?;
    t.line("up")?;
    stage.sh("p1", &format!("crm resource move slow {to} --wait"))?;

    // A move that fails leaves nothing that would repeat it after the cleanup.
    stage.sh("p1", &format!("crm -w resource param slow set fail_start_on {from}"))?;
    t.line(&format!("resource move slow {from} --wait"))?;
    t.expect("was taken back")?;
    t.prompt("# ")?;
    let left = stage.sh("p1", "crm configure show")?;
    check(!left.contains("cli-prefer"), &left)?;
    stage.sh(
        "p1",
        "crm -w resource param slow delete fail_start_on; crm -w resource cleanup slow",
    )?;

    // Without --wait it says what it leaves, and so does the status.
    t.line(&format!("resource ban slow {to}"))?;
    let said = t.prompt("# ")?;
    if !said.contains("cli-ban-slow-on-") || !said.contains("resource clear slow") {
        return Err(said.into());
    }
    t.line("status")?;
    t.expect("cli-ban-slow-on-")?;
    t.prompt("# ")?;
    t.line("quit")?;
    t.leave()
}

fn keys(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    stage.configure("w1", "property stonith-enabled=false\nprimitive d ocf:pacemaker:Dummy")?;
    stage.rest(&["w1"])?;
    let mut t = Terminal::start(stage.lab.command("w1", &["crm", "status", "--watch"])?)?;
    t.expect("Resources")?;
    let runs = || stage.sh("w1", "crm resource locate d").is_ok_and(|said| said.contains("w1"));
    let says = |text: &str| stage.sh("w1", "crm node show").is_ok_and(|said| said.contains(text));
    // Anything but a yes is a no; then the same with a yes.
    t.press("xnxy")?;
    stage.until("d is stopped", || !runs())?;
    t.press("sy")?;
    stage.until("d runs again", runs)?;
    t.press("ry")?;
    let restarts = || {
        let past = stage.sh("w1", "crm history resource d").unwrap_or_default();
        past.matches("start d on w1").count() == 3
    };
    stage.until("d was restarted", restarts)?;
    stage.sh("w1", "crm crm_resource --fail -r d -N w1")?;
    let failed = || stage.sh("w1", "crm resource failcount d show w1").unwrap_or_default();
    stage.until("d has failed", || !failed().ends_with("value=0"))?;
    // If the restart has seen that failure too, its report is on the screen. A key without a function closes it.
    t.press("zcy")?;
    stage.until("the failure is forgotten", || failed().ends_with("value=0"))?;
    // The other list.
    t.press("\tsy")?;
    stage.until("w1 is in standby", || says("standby=on"))?;
    t.press("oy")?;
    stage.until("w1 is not in standby", || says("standby=off"))?;
    t.press("my")?;
    stage.until("w1 is in maintenance", || says("maintenance=true"))?;
    t.press("ry")?;
    stage.until("w1 is ready", || says("maintenance=off"))?;
    t.press("wqq")?;
    t.leave()
}

const HUSH: &str = "zyqqxhush";

fn passwords(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    let define = |name: &str, value: &str| {
        let line = format!("primitive {name} ocf:pacemaker:Dummy params passwd={value}");
        stage.configure("w1", &line)
    };
    stage.sh(
        "w1",
        "crm configure show type:property | grep -q stonith-enabled || \
                    crm configure property stonith-enabled=false",
    )?;
    define("s", HUSH)?;
    stage.sh("w1", "crm -w resource param s set passwd another && crm -w resource restart s")?;
    let set = format!("crm -w configure set s.passwd {HUSH}");
    stage.sh("w1", &set)?;
    stage.rest(&["w1"])?;
    stage.sh("w1", "crm cib new copy force && crm report -d $HOME/report")?;
    for line in [
        "crm configure show; crm configure show xml; crm --json configure show; crm configure show ids",
        "crm history log; crm history events; crm --json history log; crm history transition",
        "crm history show 0; crm history diff -2 0; crm history transition showdot 0",
        "crm -c copy cib diff; crm status full; crm --json status; crm resource operations s; crm why s",
        "crm -c copy configure set s.passwd other; crm -c copy cib diff",
        "crm corosync log; cat /var/log/crm.log",
        "cat $(find $HOME/report -type f)",
        "crm configure set s.passwd; crm configure primitive s ocf:pacemaker:Dummy params passwd=x",
    ] {
        let said = stage.sh("w1", &format!("({line}) 2>&1; true"))?;
        if let Some(found) = said.lines().find(|l| l.contains(HUSH)) {
            return Err(format!("{line}: {found}").into());
        }
    }
    // Whole it comes back: from what was saved, and from what was shown.
    let back = "crm configure save $HOME/saved && crm -F -w configure delete s && \
        crm -w configure load update $HOME/saved && crm resource param s show passwd";
    let value = stage.sh("w1", back)?;
    let shown = "crm configure show s > $HOME/shown && crm -w configure load update $HOME/shown && \
        crm resource param s show passwd && stat -c %a $HOME/saved";
    let after = stage.sh("w1", shown)?;
    if value == HUSH && after == format!("{HUSH}\n600") {
        Ok(())
    } else {
        Err(format!("{value}, then {after}").into())
    }
}

fn pending(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    stage.configure(
        "w1",
        "property stonith-enabled=false\n\
         primitive waits lsb:waits op start timeout=1h interval=0 op monitor interval=1h",
    )?;
    stage.until("the start has begun", || stage.sh("w1", "test -e /run/waits.begun").is_ok())?;
    let shows = [
        ("crm crm_mon -1", "Starting", "Started"),
        ("crm crm_mon --output-as=xml", "role=\"Starting\"", "role=\"Started\""),
        ("crm status", "> start waits on w1", "Started"),
        ("crm status full", "Starting", "Started"),
    ];
    for (command, during, _) in shows {
        let said = stage.sh("w1", command)?;
        if !said.contains(during) {
            return Err(format!("{command}: {said}").into());
        }
    }
    stage.sh("w1", "touch /run/waits.go")?;
    stage.rest(&["w1"])?;
    for (command, during, then) in shows {
        let said = stage.sh("w1", command)?;
        if said.contains(during) || !said.contains(then) {
            return Err(format!("after it, {command}: {said}").into());
        }
    }
    stage.sh("w1", "crm -F -w configure delete waits").map(drop)
}

fn nodes(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["m1", "m2", "m3"])?;
    stage.configure("m1", "property stonith-enabled=false")?;
    let mut t = Terminal::start(stage.lab.command("m1", &["crm"])?)?;
    t.prompt("# ")?;
    // Who restarts one node after the other never takes the quorum away.
    for host in ["m1", "m2", "m3"] {
        let said = stage.sh(host, "crm cluster restart && crm cluster status")?;
        check(said.contains("quorum: yes\nmembers: m1, m2, m3"), &said)?;
    }
    // A prompt outlives the daemon that it talked to.
    t.line("node show")?;
    let said = t.prompt("# ")?;
    check(said.contains("m1(1): member"), &said)?;
    t.line("quit")?;
    t.leave()?;
    // Stopped is stopped, also the second time.
    let said = stage.sh("m3", "touch /run/halt && crm cluster stop && crm cluster stop 2>&1")?;
    check(said.contains("stopped here already") && !said.contains("handing over"), &said)?;
    // A daemon that has crashed leaves this file behind.
    let member = format!("/run/crm/{}", crm_api::MEMBER_FILE);
    let said =
        stage.sh("m3", &format!("touch {member} && crm cluster stop 2>&1 && rm {member}"))?;
    check(said.contains("without handing over its resources"), &said)?;
    stage.rest(&["m1", "m2"])?;
    let said = stage.sh("m1", "! crm cluster restart 2>&1")?;
    check(said.contains("no quorum") && said.contains("-F"), &said)?;
    let said = stage.sh("m1", "! crm node delete m2 2>&1 && crm node delete m3 2>&1")?;
    check(said.contains("m2: it is online") && said.contains("cluster remove m3"), &said)?;
    // The others take it out of their files while they run.
    stage.sh("m1", "crm corosync del-node m3")?;
    for host in ["m1", "m2"] {
        let is_rewritten = || stage.sh(host, "! grep -w m3 /etc/crm/cluster.conf").is_ok();
        stage.until("m3 leaves cluster.conf", is_rewritten)?;
        stage.sh(host, "crm corosync del-node m3")?;
    }
    stage.sh("m1", "if crm node show | grep m3; then crm node delete m3; fi")?;
    stage.sh("m2", "crm -F cluster restart")?;
    // All that is left to say is that nothing keeps a service from running twice.
    let said = stage.sh("m2", "crm node show && ! crm cluster health --fail-on notice 2>&1")?;
    let problems = said.matches("[notice: ").count() + said.matches("WARNING").count();
    check(!said.contains("m3") && said.contains("fencing is off") && problems == 1, &said)?;
    // The one that was taken out begins a cluster of its own.
    let said = stage.sh("m3", "! crm cluster init 2>&1 && rm -r /etc/crm /var/lib/crm/*")?;
    check(said.contains("nothing was changed"), &said)?;
    let begin = "crm cluster init -y -n fresh && crm cluster start && crm cluster wait_for_startup && \
        crm configure property stonith-enabled=false && crm cluster status && crm configure schema";
    let said = stage.sh("m3", begin)?;
    check(said.ends_with("pacemaker-4.0"), &said)?;
    check(said.contains("cluster fresh on m3") && said.contains("quorum: yes"), &said)?;
    // Scripts from the time when init only wrote files list the other nodes next, and start the daemon themselves.
    let add = "crm corosync add-node 10.94.0.201 m4 && crm corosync add-node 10.94.0.202 m5 && \
        crm corosync add-node 10.94.0.203 m6 && crm cluster start && crm corosync status";
    let said = stage.sh("m3", add)?;
    check(said.matches("(not in the ring)").count() == 3 && said.contains("quorum: no"), &said)?;
    stage.sh("m3", "crm crmd > /run/own.log 2>&1 < /dev/null & echo $! > /run/own.pid")?;
    let replaced =
        "grep replacing /run/own.log && [ ! -e /run/crm/started-by-init ] && crm cluster status";
    stage.until("the daemon in the foreground answers", || stage.sh("m3", replaced).is_ok())?;
    // A second daemon leaves alone what the first has staged.
    let second = "kill -0 $(cat /run/own.pid) && touch /var/lib/crm/cluster.conf.next && \
        crm crmd 2>&1 | grep 'another crmd' && test -e /var/lib/crm/cluster.conf.next";
    stage.sh("m3", second).map(drop)
}

fn background(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    let said = stage.sh("w1", "! crm crm_mon -d -h /nowhere/page.html 2>&1")?;
    if !said.contains("/nowhere/page.html") {
        return Err(said.into());
    }
    let shown = || stage.sh("w1", "cat /run/page.html").unwrap_or_default();
    stage.sh("w1", "cd /run && crm crm_mon --daemonize -i 1 -p page.pid --as-html page.html")?;
    stage.until("the page is there", || shown().contains("w1"))?;
    stage.sh("w1", "crm node standby")?;
    stage.until("the page follows", || shown().contains("standby"))?;
    // The same once more finds it at work.
    stage.sh("w1", "cd /run && crm crm_mon -d -i 1 -p page.pid -h page.html")?;
    let running = stage.processes("w1", "crm_mon");
    stage.sh("w1", "crm node online && kill $(cat /run/page.pid)")?;
    if running.len() == 1 { Ok(()) } else { Err(format!("{running:?}").into()) }
}

/// The settings of sbd are the same on all nodes, and disks are made where they are needed.
fn sbd(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["p1", "p2"])?;
    let check = |right: bool, said: &str| if right { Ok(()) } else { Err(Failed::from(said)) };
    let begin = "crm configure property stonith-enabled=false stonith-watchdog-timeout=20s && \
        crm cluster run 'mkdir -p /etc/sysconfig' && truncate -s 1M /srv/disk1 /srv/disk2 && crm sbd device add /srv/disk1 2>&1";
    let said = stage.sh("p1", begin)?;
    check(said.contains("initialized") && said.contains("is on p2 now"), &said)?;
    let same = "grep -x 'SBD_DEVICE=\"/srv/disk1\"' /etc/sysconfig/sbd";
    stage.sh("p1", same)?;
    stage.sh("p2", same)?;
    let said =
        stage.sh("p1", "! crm sbd configure watchdog-timeout=15 2>&1 && crm sbd configure show")?;
    check(said.contains("-F") && said.contains("watchdog 5 s"), &said)?;
    let said = stage.sh(
        "p1",
        "crm -F sbd configure watchdog-timeout=15 msgwait-timeout=30 && crm sbd status",
    )?;
    check(said.contains("watchdog 15 s, msgwait 30 s") && said.contains("timeout=20s"), &said)?;
    stage.sh("p1", "crm sbd device add /srv/disk2 && crm --json sbd status | grep '\"watchdog_timeout\":15.*disk2'")?;
    let wrong = "! crm sbd configure poll=3 2>&1 && ! crm sbd device remove /srv/disk3 2>&1 && \
        ! crm sbd configure watchdog-timeout=soon 2>&1";
    let said = stage.sh("p1", wrong)?;
    check(
        said.contains("expected one of") && said.contains("not in use") && said.contains("seconds"),
        &said,
    )?;
    let said = stage.sh("p1", "crm sbd purge 2>&1 && crm sbd status && crm configure show")?;
    check(said.contains("no shared disks") && !said.contains("stonith-watchdog-timeout"), &said)?;
    let left = stage.sh("p2", "cat /etc/sysconfig/sbd")?;
    check(!left.contains("SBD_DEVICE") && left.contains("SBD_WATCHDOG_DEV=\"/dev/null\""), &left)?;
    stage.sh("p1", "crm cluster run 'rm -r /etc/sysconfig'").map(|_| ())
}

fn remote(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["i1", "i2"])?;
    stage.configure("i1", "property stonith-enabled=false")?;
    let connection =
        "primitive far ocf:pacemaker:remote params server=127.0.0.1 port=1 op start timeout=1s";
    stage.configure("i1", connection)?;
    let said = |command: &str| stage.sh("i2", &format!("{command}; true")).unwrap_or_default();
    // Both members try to connect, one after the other.
    stage.rest(&["i1", "i2"])?;
    let why = said("crm why far");
    check(why.contains("its connection has failed"), &why)?;
    let status = said("crm status");
    check(status.contains("Remote nodes:") && status.contains("far is offline: "), &status)?;
    stage.sh("i1", "crm node standby far && crm node utilization far set cpu 2")?;
    let entry = stage.sh("i1", "crm cibadmin -Q -o nodes")?;
    check(entry.contains("type=\"remote\"") && entry.contains("name=\"cpu\""), &entry)?;

    stage.configure(
        "i1",
        &connection.replace("far", "slow").replace("=1s", "=1h").replace("port=1", "port=2"),
    )?;
    stage.until("a node that is being connected is not shown as online", || {
        said("crm status")
            .lines()
            .any(|row| row.split_whitespace().take(3).eq(["slow", "remote", "pending"]))
    })
}

fn wrong_key(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["i1", "i2"])?;
    let change_key = |command: &str| {
        stage.sh("i2", &format!("cd /etc/crm && {command}"))?;
        stage.lab.power_off("i2")?;
        stage.lab.power_on("i2").map_err(Failed::from)
    };
    change_key("cp -p authkey /srv/key && head -c 128 /dev/urandom > authkey")?;
    for (host, other) in [("i1", "i2"), ("i2", "i1")] {
        for command in ["crm status".to_owned(), format!("crm why {other}")] {
            let said = || stage.sh(host, &format!("{command}; true")).unwrap_or_default();
            stage.until(&command, || said().contains(&format!("{other} uses another key")))?;
        }
    }
    change_key("cp -p /srv/key authkey")?;
    stage.rest(&["i1", "i2"])
}

fn piped(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["i1", "i2"])?;
    let has = |value: &str| {
        let shown = || stage.sh("i2", "crm attrd_updater -Q -N i1 -n load").unwrap_or_default();
        stage.until(value, || shown().contains(&format!("value=\"{value}\"")))
    };
    stage.sh("i1", "seq -f load=%g 3000 | crm attrd_updater --from-stdin")?;
    has("3000")?;
    let bad = r"! printf 'load=a=b\r\n\nload\nload=c\n' | crm attrd_updater --from-stdin 2>&1";
    let said = stage.sh("i1", bad)?;
    assert!(said.contains("line 3: expected NAME=VALUE"), "{said}");
    has("a=b")?;
    let said = stage.sh("i1", "! yes load=1 | crm attrd_updater --from-stdin -N nobody 2>&1")?;
    assert!(said.contains("'nobody' is not known"), "{said}");
    // A line takes effect while its pipe stays open.
    let open = "echo load=open > /run/values; \
        { tail -f /run/values | crm attrd_updater --from-stdin; } > /dev/null 2>&1 &";
    stage.sh("i1", open)?;
    has("open")
}

/// A capacity that lasts until the node stops decides about placement like a configured one.
fn transient_capacity(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["i1", "i2"])?;
    stage.configure("i1", "property stonith-enabled=false placement-strategy=utilization")?;
    stage.sh("i1", "crm configure upgrade")?;
    stage.configure("i1", "primitive big ocf:heartbeat:Dummy utilization slots=2")?;
    let is = |place: &str| {
        let shown = || stage.sh("i1", "crm crm_resource --locate -r big 2>&1").unwrap_or_default();
        stage.until(place, || shown().contains(place))
    };
    stage.rest(&["i1", "i2"])?;
    is("NOT running")?;
    stage.sh("i1", "crm attrd_updater -N i2 --utilization -n slots -U 2 --wait=cluster")?;
    is("running on: i2")?;
    // It stays a capacity without the option.
    stage.sh("i2", "crm attrd_updater -n slots -U 1")?;
    is("NOT running")?;
    let said = stage.sh("i1", "crm attrd_updater -N i2 -Q -n slots")?;
    assert!(said.contains("value=\"1\""), "{said}");
    stage.sh(
        "i1",
        "for n in a1 a2 b1; do crm attrd_updater -n $n -U 1; done; crm attrd_updater -P '^a' -U 2",
    )?;
    let said =
        stage.sh("i1", "for n in a1 a2 b1; do crm crm_attribute -l reboot -n $n -G -q; done")?;
    assert_eq!(said.split_whitespace().collect::<Vec<_>>(), ["2", "2", "1"]);
    Ok(())
}

fn redraws(stage: &Stage) -> Result<(), Failed> {
    const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";
    stage.up(&["solo"])?;
    let command = stage.lab.command("solo", &["crm", "crm_mon", "--interval=1h"])?;
    let mut terminal = Terminal::start(command)?;
    terminal.before(CLEAR_SCREEN)?;
    terminal.expect("Online: [ solo ]")?;

    // Only the change can cause the next page.
    stage.sh("solo", "crm -F node standby solo")?;
    let rest_of_page = terminal.before(CLEAR_SCREEN)?;
    check(!rest_of_page.contains("Cluster Summary"), &rest_of_page)?;
    terminal.expect("solo: standby")
}

/// Pacemaker's agent runs crm_mon, which writes a page and tells a program what happens.
fn cluster_mon(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    let tell = "#!/bin/sh\necho $CRM_notify_rsc $CRM_notify_task $CRM_notify_rc >> /run/told\n";
    let begin = "cat > /run/tell && chmod 755 /run/tell && crm configure property stonith-enabled=false && \
        crm configure primitive watcher ocf:pacemaker:ClusterMon \
          params update=1000 htmlfile=/run/mon.html pidfile=/run/mon.pid extra_options='-E /run/tell'";
    stage.sh("w1", &format!("printf '%s' \"{}\" | {{ {begin}; }}", tell.replace('$', "\\$")))?;
    let read = |file: &str| stage.sh("w1", &format!("cat {file}")).unwrap_or_default();
    stage.until("the page shows the agent", || read("/run/mon.html").contains("watcher"))?;
    stage.sh("w1", "crm configure primitive later ocf:heartbeat:Dummy params state=/run/later op monitor interval=1s")?;
    let started = "later start 0\nlater monitor 0";
    stage.until("the program is told", || read("/run/told").ends_with(started))?;
    stage.sh("w1", "rm /run/told /run/later")?;
    stage.until("it is told of the recovery", || read("/run/told").lines().count() >= 4)?;
    assert_eq!(read("/run/told"), format!("later monitor 7\nlater stop 0\n{started}"));
    stage.sh("w1", "crm -w resource cleanup later")?;
    // Delay logs what it finds, with `ocf_log`.
    let talks = "crm -w configure primitive talks ocf:heartbeat:Delay params startdelay=0 stopdelay=0 mondelay=0 && \
        crm -w resource stop talks && crm history agents talks | grep 'Delay(talks)' && crm configure delete talks";
    stage.sh("w1", talks)?;
    stage.sh("w1", "crm -w resource stop watcher")?;
    let left = stage.processes("w1", "crm_mon");
    stage.sh("w1", "crm -w resource stop later && crm configure delete watcher later")?;
    if left.is_empty() { Ok(()) } else { Err(format!("{left:?}").into()) }
}

/// The exporter of Debian's package `prometheus-hacluster-exporter` calls Pacemaker's and Corosync's commands.
fn exporter(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    let begin = "cd /run/crm/bin && \
        crm configure property stonith-enabled=false && \
        { ha_cluster_exporter --web.listen-address=127.0.0.1:9664 --crm-mon-path=$PWD/crm_mon \
          --cibadmin-path=$PWD/cibadmin --corosync-cfgtoolpath-path=$PWD/corosync-cfgtool \
          --corosync-quorumtool-path=$PWD/corosync-quorumtool > /run/exporter.log 2>&1 & }";
    stage.sh("w1", begin)?;
    let ask = "exec 3<> /dev/tcp/127.0.0.1/9664 && printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3 && cat <&3";
    let ask = format!("bash -c \"{ask}\" 2> /dev/null || true");
    stage.until("the exporter answers", || {
        stage.sh("w1", &ask).is_ok_and(|page| page.contains("ha_cluster_scrape_success"))
    })?;
    let page = stage.sh("w1", &ask)?;
    stage.sh("w1", "pkill ha_cluster_expo")?;
    for metric in [
        "ha_cluster_scrape_success{collector=\"pacemaker\"} 1",
        "ha_cluster_scrape_success{collector=\"corosync\"} 1",
        "ha_cluster_pacemaker_nodes{node=\"w1\",status=\"online\",type=\"member\"} 1",
        "ha_cluster_pacemaker_stonith_enabled 0",
        "ha_cluster_corosync_quorate 1",
    ] {
        if !page.contains(metric) {
            return Err(format!("without {metric}:\n{page}").into());
        }
    }
    Ok(())
}

fn full_disk(stage: &Stage) -> Result<(), Failed> {
    stage.up(&["w1"])?;
    // Room for the little that is there, and for nothing more.
    let said = stage.sh(
        "w1",
        "mkdir -p /mnt/small && mount -t tmpfs -o size=16k tmpfs /mnt/small && cd /mnt/small && \
         echo old > kept && echo '<cib validate-with=\"pacemaker-3.9\" epoch=\"1\" num_updates=\"0\" \
         admin_epoch=\"0\"><configuration><crm_config/><nodes/><resources/><constraints/>\
         </configuration><status/></cib>' > cib.xml && cp cib.xml before.xml && \
         dd if=/dev/zero of=rest bs=1k count=16 2> /dev/null; \
         ! crm configure save kept 2>&1 && \
         ! CIB_file=/mnt/small/cib.xml crm configure property cluster-name=x 2>&1 && \
         ! CRM_CONFIG=/mnt/small/cluster.conf sh -c \
           'cp /etc/crm/cluster.conf /mnt/small/cluster.conf; crm corosync set totem.token 9000' 2>&1; \
         cat kept && cmp cib.xml before.xml && echo files: $(ls -A)",
    )?;
    let files = said.lines().last().unwrap_or_default();
    let whole = files == "files: before.xml cib.xml cluster.conf kept rest";
    let left = whole && said.contains("\nold\n") && said.contains("No space left");
    stage.sh("w1", "umount /mnt/small")?;
    if left { Ok(()) } else { Err(said.into()) }
}
