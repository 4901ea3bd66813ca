//! `crm lab` as a user runs it. Under root, the commands run as the user nobody.
//!
//! `LAB_PRINT=1` shows what the commands print.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crm_core::cib::parse;
use crm_tests::page;
use crm_tests::skip::{self, Skip};
use libtest_mimic::Failed;

use crate::CRM;
use crate::runner::Case;

type Outcome<T = ()> = Result<T, Failed>;
type Test = fn(&User) -> Outcome;

const TESTS: &[(&str, Test)] = &[
    ("the_guide_page_is_true", |user| guide(user, false)),
    ("the_guide_pages_chaos_is_clean", |user| guide(user, true)),
    ("a_cib_keeps_its_placement_durations_and_alerts", production_cib),
    ("a_pending_switchover_happens_once_and_an_import_is_rehearsed", real_files),
    ("chaos_finds_a_split_brain_and_prints_how_to_replay_it", split_brain),
    ("failures_are_awaited_and_changes_are_reported", failures_and_changes),
    ("the_kernel_is_read_only_even_for_root", confinement),
    ("mistakes_are_explained_and_leave_nothing_behind", mistakes),
    ("restrictions_are_explained_with_the_command_that_lifts_them", restrictions),
    ("agents_run_on_a_kernel_without_pidfds", old_kernel),
];
/// Long enough for a busy machine.
const TOKEN: &str = "--token 5000";
const NOBODY: u32 = 65534;

/// The tests of this suite.
pub fn cases() -> Vec<Case> {
    let case = |&(name, test): &(&str, Test)| {
        Case::in_thread(name, move || namespaces().map(|()| test(&User::new()?)))
    };
    TESTS.iter().map(case).collect()
}

/// Requires that an unprivileged user may start a lab.
fn namespaces() -> Result<(), Skip> {
    static PROBED: OnceLock<Result<(), Skip>> = OnceLock::new();
    let probe = || {
        let up = User::new().and_then(|user| user.try_sh(&format!("crm lab up --nodes 1 {TOKEN}")));
        // Any other failure is left to the tests.
        let (status, output) = up.unwrap_or_default();
        let reason = output.lines().find(|line| line.starts_with("ERROR"));
        skip::unless(status != 77, reason.unwrap_or("needs namespaces"))
    };
    PROBED.get_or_init(probe).clone()
}

/// A directory with the executable, which is also the user's `TMPDIR`.
struct User(tempfile::TempDir, Identity);

#[derive(PartialEq)]
enum Identity {
    Unprivileged,
    /// Whoever runs the tests, even root.
    Caller,
}

impl User {
    fn new() -> Outcome<User> {
        let home = tempfile::tempdir()?;
        fs::set_permissions(&home, fs::Permissions::from_mode(0o777))?;
        // Another process copies it: a descriptor open for writing could leak into a fork, and make it unexecutable.
        Command::new("cp").arg(CRM).arg(home.path()).status()?;
        symlink("crm", home.path().join("crm-new"))?;
        let example = include_str!("../../../docs/examples/mysql-drbd.crm");
        for (name, text) in [("mysql-drbd.crm", example), ("cib.xml", include_str!("cib.xml"))] {
            fs::write(home.path().join(name), text)?;
        }
        Ok(User(home, Identity::Unprivileged))
    }

    /// The exit status and the output of a script.
    fn try_sh(&self, script: &str) -> Outcome<(i32, String)> {
        let home = self.0.path();
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec 2>&1\n{script}")]).current_dir(home).env("TMPDIR", home);
        command.env("PATH", format!("{}:/usr/bin:/bin", home.display())).env_remove("CRM_LAB");
        let has_other_users =
            fs::read_to_string("/proc/self/uid_map")?.split_whitespace().nth(2) != Some("1");
        if nix::unistd::geteuid().is_root() && has_other_users && self.1 == Identity::Unprivileged {
            command.uid(NOBODY).gid(NOBODY);
        }
        let output = command.stdin(Stdio::null()).output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if std::env::var_os("LAB_PRINT").is_some() {
            writeln!(std::io::stderr(), "$ {script}\n{text}")?;
        }
        Ok((output.status.code().unwrap_or(-1), text))
    }

    /// Runs a script that must exit with `status` and print these lines, as a guide page shows them.
    fn expect(&self, status: i32, script: &str, lines: &[&str]) -> Outcome<String> {
        let (code, text) = self.try_sh(script)?;
        let lines: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
        match page::missing(&text, &lines) {
            _ if code != status => Err(format!("{script}\nexited with {code}:\n{text}").into()),
            Some(line) => Err(format!("{script}\nprinted no line '{line}':\n{text}").into()),
            None => Ok(text),
        }
    }

    /// Fails if a lab's file or server is left.
    fn check_clean(&self) -> Outcome {
        self.expect(0, "! ls -d crm-lab-*", &[])?;
        let home = self.0.path().to_string_lossy();
        for process in fs::read_dir("/proc")?.flatten() {
            let line = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
            if line.contains(&*home) {
                return Err(format!("a process is left: {line}").into());
            }
        }
        Ok(())
    }
}

impl Drop for User {
    fn drop(&mut self) {
        drop(self.try_sh("crm lab down"));
    }
}

/// Runs either the page's chaos, which has its own lab, or all its other commands.
fn guide(user: &User, chaos: bool) -> Outcome {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guide/lab.md"))?;
    // Both the token and the head start in the fencing race must suffice on a busy machine.
    let text =
        text.replace("--duration db:start=500ms", &format!("--duration db:start=500ms {TOKEN}"));
    let text = text.replace("--seed 23", &format!("--seed 23 {TOKEN}"));
    let text = text.replace("pcmk_delay_base=3s", "pcmk_delay_base=6s");
    let mut commands = page::commands(&text)?;
    commands.retain(|command| command.text.starts_with("crm lab chaos") == chaos);
    if commands.is_empty() {
        return Err("the page has no such commands".into());
    }
    for page::Command { text, output, .. } in commands {
        user.expect(0, &text, &Vec::from_iter(output.iter().map(String::as_str)))?;
    }
    user.check_clean()
}

fn production_cib(user: &User) -> Outcome {
    let (a, b) = ("Database-A.shop.example", "Database-B.shop.example");
    let active = |node| format!("{node} ... db, disk (promoted)");
    user.expect(0, &format!("crm lab load cib.xml {TOKEN}"), &["INFO: ... pingd", &active(b)])?;
    console(user, a)?;

    let alerts = format!("crm lab exec {b} cat /var/log/alerts.log");
    let is_started = format!("{alerts} | grep -q 'to=ops@shop.example resource .* db start'");
    user.expect(1, &is_started, &[])?;
    user.expect(0, "crm lab fail db", &[&format!("db has failed on {b}")])?;
    user.expect(0, &format!("timeout 300 sh -c \"until {is_started}; do sleep 0.2; done\""), &[])?;

    user.expect(0, &format!("crm lab wait && crm lab pause {b}"), &[])?;
    user.expect(0, "crm lab wait", &[&active(a), &format!("{b} ... off")])?;
    let cib = user.expect(0, &format!("crm lab exec {a} cibadmin -Q"), &[])?;
    let cib = parse(&cib).map_err(|error| error.message)?;
    let start = cib.find_id("db_last_0").and_then(|start| start.attr("exec-time"));
    let took: u64 = start.ok_or("db has no recorded start")?.parse()?;
    if took < 1200 {
        return Err(format!("db started in {took} ms instead of the recorded 1200").into());
    }
    user.expect(1, &format!("crm lab exec {b} true"), &["ERROR: ... is powered off"])?;
    user.expect(0, &format!("crm lab power-on {b} && crm lab wait"), &[&format!("{b} ... disk")])?;
    user.expect(0, "crm lab down", &[])?;
    user.check_clean()
}

/// The console's link logs in, and its API shows the lab's cluster.
fn real_files(user: &User) -> Outcome {
    fs::write(user.0.path().join("scores.xml"), include_str!("scores.xml"))?;
    user.expect(0, &format!("crm lab load scores.xml {TOKEN}"), &["b ... db (promoted)"])?;
    user.expect(0, "crm lab down", &[])?;

    let router = |priority| {
        format!(
            "vrrp_instance V {{\ninterface eth0\nvirtual_router_id 1\npriority {priority}\nvirtual_ipaddress {{\n192.0.2.1\n}}\n}}\n"
        )
    };
    fs::write(user.0.path().join("left.conf"), router(90))?;
    fs::write(user.0.path().join("right.conf"), router(100))?;
    let load = format!(
        "crm import left.conf right.conf --output new > /dev/null && crm lab load new {TOKEN}"
    );
    user.expect(0, &load, &["starting the lab 'lab' with the nodes left, right"])?;
    // The addresses run beside the router and the placeholder for keepalived.
    user.expect(0, "crm lab status | grep -E '^right .*running +([^ ]+, ){2}[^ ]+$'", &[])?;
    user.expect(
        0,
        "crm lab status | grep -E '^left .*running +((V-vrrp|keepalived)(, |$)){2}$'",
        &[],
    )?;
    user.expect(0, "crm lab down", &[])?;
    user.check_clean()
}

fn console(user: &User, node: &str) -> Outcome {
    let link = user.expect(0, "crm lab console", &[])?;
    let link = link.trim().trim_start_matches("http://");
    let (address, secret) = link.split_once("/#login=").ok_or("not a login link")?;
    let request = |head: &str, body: &str| -> Outcome<String> {
        let mut stream = TcpStream::connect(address)?;
        let length = body.len();
        write!(
            stream,
            "{head}\r\nHost: {address}\r\nOrigin: http://{address}\r\nConnection: close\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        Ok(reply)
    };
    let login = request("POST /api/v1/session HTTP/1.1", &format!(r#"{{"link":"{secret}"}}"#))?;
    let cookie =
        login.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
    let cookie = cookie.ok_or_else(|| format!("the link did not log in: {login}"))?;
    for path in ["overview", "demo"] {
        let reply = request(&format!("GET /api/v1/{path} HTTP/1.1\r\nCookie: {cookie}"), "")?;
        if !reply.contains(node) {
            return Err(format!("{path} does not show {node}: {reply}").into());
        }
    }
    Ok(())
}

fn split_brain(user: &User) -> Outcome {
    let unfenced =
        "primitive vip IPaddr2\\nproperty stonith-enabled=false no-quorum-policy=ignore\\n";
    user.expect(0, &format!("printf '{unfenced}' > unfenced.crm"), &[])?;
    let lines = [
        "FAILED in round 1: vip was active 2 times at once",
        "crm lab chaos --name=replay --seed=1 --rounds=1 --nodes=node1,node2 --token=5000 --load=/...unfenced.crm",
        "the nodes' logs are in",
    ];
    user.expect(
        1,
        &format!("crm lab chaos --load unfenced.crm --rounds 1 --seed 1 {TOKEN}"),
        &lines,
    )?;
    user.expect(0, "test -s crm-chaos-*/node2.log", &[])?;
    user.check_clean()
}

fn failures_and_changes(user: &User) -> Outcome {
    let file = "primitive a Dummy params state=old op monitor interval=3s timeout=60s\n\
                primitive b lsb:b\ngroup g a b\nproperty stonith-enabled=false\ncommit\n";
    fs::write(user.0.path().join("a.crm"), file)?;
    let load = format!("crm lab load a.crm --nodes 1 --duration a:start=1ms {TOKEN}");
    // The signal is sent once the first fault has been reported.
    let interrupt = "mkfifo out; sh -c 'echo $$; exec crm lab chaos --minutes 60 --seed 1' > out & \
                     { read -r pid; while read -r line; do echo \"$line\"; \
                     case $line in *'round 1:'*) kill -INT $pid;; esac; done; } < out; wait $!";
    let steps: [(i32, &str, &[&str]); 10] = [
        (0, &load, &["node1 ... a, b"]),
        (1, "crm lab fail g", &["name one of: a, b"]),
        (0, "crm lab fail a && crm lab wait 5m", &["will notice", "node1 ... a, b"]),
        (0, "crm lab exec node1 crm configure property batch-limit=7", &[]),
        (
            0,
            "sed s/old/new/ a.crm | crm lab load -",
            &[
                "in the lab to: batch-limit",
                "a:start=1ms no longer applies",
                "restarted a on node1",
            ],
        ),
        (130, interrupt, &["interrupted; repairing the lab", "PASSED"]),
        (0, "crm lab fail b && crm lab wait", &["it has no monitor"]),
        (0, "crm lab fail a --action stop", &["the next stop of a on node1 will fail"]),
        (
            0,
            "crm lab fail a && crm lab wait && crm lab exec node1 cibadmin -Q",
            &["a_stop_0 ... rc-code=\"1\""],
        ),
        (0, "crm lab down", &[]),
    ];
    for (status, script, lines) in steps {
        user.expect(status, script, lines)?;
    }
    user.check_clean()
}

fn confinement(_: &User) -> Outcome {
    let mut user = User::new()?;
    user.1 = Identity::Caller;
    user.expect(0, &format!("crm lab up --nodes 1 {TOKEN}"), &[])?;
    user.expect(0, "crm lab exec node1 cat /proc/mounts", &["/sys sysfs ro,"])?;
    user.expect(1, "crm lab exec node1 test -w /proc/sys/kernel/panic", &[])?;
    user.expect(0, "crm lab exec node1 test -w /proc/sys/net/ipv4/ip_forward", &[])?;
    let users = "readlink /proc/self/ns/user";
    user.expect(0, &format!("test $({users}) != $(crm lab exec node1 {users})"), &[])?;
    user.expect(0, "crm lab down", &[])?;
    user.check_clean()
}

/// Compiles the library that imitates other systems, and returns the assignment that preloads it.
fn imitation(user: &User) -> Outcome<String> {
    let home = user.0.path();
    fs::write(home.join("imitate.c"), include_str!("imitate.c"))?;
    let arguments = ["-shared", "-fPIC", "-o", "imitate.so", "imitate.c"];
    if !Command::new("cc").args(arguments).current_dir(home).status()?.success() {
        return Err("imitate.c does not compile".into());
    }
    Ok(format!("LD_PRELOAD={}/imitate.so", home.display()))
}

fn restrictions(_: &User) -> Outcome {
    const APPARMOR: &str = "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0";
    const CONTAINER: &str = "docker run --privileged";
    let mut user = User::new()?;
    let preload = imitation(&user)?;
    for identity in [Identity::Unprivileged, Identity::Caller] {
        user.1 = identity;
        let mut cases =
            vec![("unshare", CONTAINER), ("mount", CONTAINER), ("pivot_root", CONTAINER)];
        if user.expect(0, "id -u", &[])?.trim() != "0" {
            cases.extend([("capabilities", APPARMOR), ("unshare", "user.max_user_namespaces")]);
        }
        for (denied, advice) in cases {
            for command in ["crm demo --batch", "crm lab up"] {
                user.expect(77, &format!("DENY={denied} {preload} {command}"), &[advice])?;
            }
        }
        user.check_clean()?;
    }
    Ok(())
}

fn old_kernel(user: &User) -> Outcome {
    let preload = imitation(user)?;
    let load = format!("DENY=pidfd_open {preload} crm lab load - --nodes 1 {TOKEN}");
    user.expect(0, &format!("echo primitive app ocf:heartbeat:Dummy | {load}"), &[])?;
    user.expect(0, "crm lab exec node1 crm resource status app", &["is running on"])?;
    user.expect(0, "crm lab down", &[])?;
    user.check_clean()
}

fn mistakes(user: &User) -> Outcome {
    for (status, script, line) in [
        (1, "crm lab crash node1", "ERROR: the lab 'lab' is not running"),
        (2, "crm lab up --nodes 0", "a lab has 1 to 32 nodes"),
        (2, "crm lab up --nodes a,../b", "'../b' is not a valid host name"),
        (1, "crm lab up --executable /bin/true", "is not a crm executable"),
        (1, "crm lab load absent.crm", "could not open absent.crm"),
        (1, "echo 'primitiv x' | crm lab load -", "ERROR: - was not loaded"),
        (1, "crm lab load cib.xml --nodes 1", "--nodes 1 is too few"),
        (1, "crm lab load cib.xml --duration bd:start=1s", "there is no primitive bd"),
        (
            1,
            &format!("sed 's/<op id/<op colour=\"red\" id/' cib.xml | crm lab load - {TOKEN}"),
            "- was not loaded; correct the errors",
        ),
        (
            1,
            &format!(
                "sed 's/<op id/<op colour=\"red\" id/' cib.xml | crm lab load - --force {TOKEN}"
            ),
            "the cluster refused the configuration",
        ),
        (
            1,
            "echo primitive a ocf:crm:IPaddr2 params ipp=1 | crm lab load -",
            "\"ipp\" is not known",
        ),
        (1, "echo primitive a ocf:crm:IPadr2 | crm lab load -", "no such resource agent"),
        (
            1,
            "echo property stonith-enabeld=false | crm lab load -",
            "did you mean 'stonith-enabled'",
        ),
        (1, "echo 'colocation c inf: a nosuch' > c.crm; crm lab load c.crm", "c.crm:1"),
        (1, "TMPDIR=absent crm lab up", "set TMPDIR"),
        (1, "d=$(printf %0110d 0); mkdir $d; TMPDIR=$d crm lab up", "use a shorter TMPDIR"),
        (0, "crm lab list", "no lab is running"),
        (0, &format!("crm lab up --nodes 1 {TOKEN}"), "node1 ... on ... connected"),
        (0, "crm lab list", "lab: node1 (on)"),
        (1, "crm lab --name other status", "(running: lab)"),
        (0, "crm lab power-on node1", "already on: node1"),
        (0, "crm lab fencing works", "the fence devices work"),
        (1, "crm lab up", "ERROR: the lab 'lab' is already running"),
        (1, "crm lab crash node1 node9", "the lab has no node node9"),
        (1, "crm lab partition node1", "name only the nodes of one side"),
        (1, "crm lab resume node1", "node1 is not paused"),
        (1, "crm lab load cib.xml", "but the lab's nodes are node1"),
        (3, "crm lab exec node1 sh -c 'cat /proc/sys/kernel/hostname; exit 3'", "node1"),
        (0, "echo configure show | crm lab shell", "primitive lab-power"),
        (0, "crm lab status --json", r#"{"name":"node1","power":"on""#),
        (0, "crm lab down", "has been removed"),
        (0, "crm lab down", "is not running"),
    ] {
        user.expect(status, script, &[line])?;
    }
    user.check_clean()
}
