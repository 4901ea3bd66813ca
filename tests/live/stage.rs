//! Hosts in namespaces that run the daemon, and the scenes that are played on them.

use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use crm_lab::{HostSpec, Lab, LabError, Network};
use crm_tests::skip::{self, Skip};
use libtest_mimic::Failed;

use crate::CRM;
use crate::runner::Case;

/// Far beyond what anything takes on a busy machine; only what hangs reaches it.
const LIMIT: Duration = Duration::from_secs(300);
/// The bounds of the polling interval. It grows during a wait, because each poll starts several processes.
const POLLS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
/// Lines of each host's log that a failure shows.
const LOG_LINES: usize = 60;

/// A test on a new stage.
pub struct Scene {
    /// Its name.
    pub name: &'static str,
    /// Files without which it is ignored.
    pub needs: &'static [&'static str],
    /// It runs programs as other users, which only root can.
    pub users: bool,
    /// The test.
    pub play: fn(&Stage) -> Result<(), Failed>,
}

/// A scene without requirements.
pub const fn scene(name: &'static str, play: fn(&Stage) -> Result<(), Failed>) -> Scene {
    Scene { name, needs: &[], users: false, play }
}

/// Lays out the hosts of a scene, powered off.
type Make = fn() -> Result<Stage, LabError>;

/// The tests of these scenes.
pub fn cases(scenes: &'static [Scene], make: Make) -> Vec<Case> {
    scenes.iter().map(|scene| scene.case(make, || Ok(()))).collect()
}

impl Scene {
    /// Its test, with a further requirement.
    pub fn case(&'static self, make: Make, also_needs: fn() -> Result<(), Skip>) -> Case {
        let needs = move || {
            also_needs()?;
            skip::files(self.needs)?;
            if self.users { skip::root() } else { Ok(()) }
        };
        Case::isolated(self.name, needs, move || {
            let stage = make()?;
            let result = catch_unwind(AssertUnwindSafe(|| (self.play)(&stage)));
            result
                .unwrap_or_else(|_| Err("the scene panicked".into()))
                .inspect_err(|_| stage.print_logs())
        })
    }
}

/// Hosts with daemons.
pub struct Stage {
    /// The machines.
    pub lab: Lab,
}

/// Every host begins with this: the machine's agents, and a supervisor for the daemon.
const BOOT: &str = "#!/bin/sh\n\
    ln -sfn /.machine/usr/lib/ocf /usr/lib/ocf\n\
    while :; do $(cat /srv/daemon 2> /dev/null || echo crm) crmd; [ -e /run/halt ] && break; done\n";

impl Stage {
    /// Hosts with these names, one cluster for each list, with some files on each.
    pub fn new(clusters: &[&[&str]], files: &[(&str, u32, &str)]) -> Result<Stage, LabError> {
        let text = |(path, mode, text): &(&str, u32, &str)| {
            ((*path).into(), *mode, text.as_bytes().to_vec())
        };
        Stage::with_files(clusters, &files.iter().map(text).collect::<Vec<_>>())
    }

    /// The same with files that need not be text. The executable that `/srv/daemon` names, if a host
    /// has that file, is its daemon.
    pub fn with_files(
        clusters: &[&[&str]],
        files: &[(PathBuf, u32, Vec<u8>)],
    ) -> Result<Stage, LabError> {
        let network =
            |name: &str, third| Network { interface: name.into(), prefix: [10, 94, third] };
        let lab = Lab::carrying(Path::new(CRM), network("eth0", 0), network("mgmt0", 1))?;
        let key: Vec<u8> = (0..64).collect();
        let mut octet = 10;
        for names in clusters {
            let first = octet + 1;
            for name in *names {
                octet += 1;
                let plug_in = PLUG_IN.replace("@SWITCH@", &lab.power_switch().to_string());
                let own = [
                    ("/srv/boot", 0o755, BOOT),
                    ("/etc/hosts", 0o644, "127.0.0.1 localhost\n"),
                    ("/var/lib/crm/.keep", 0o644, ""),
                    ("/usr/lib/stonith/plugins/external/switch", 0o755, &*plug_in),
                ];
                let text = |(path, mode, text): (&str, u32, &str)| {
                    (path.into(), mode, text.as_bytes().to_vec())
                };
                let mut all: Vec<_> = own.into_iter().map(text).collect();
                all.push(("/etc/crm/cluster.conf".into(), 0o644, conf(names, first).into_bytes()));
                all.push(("/etc/crm/authkey".into(), 0o400, key.clone()));
                // The last one counts: a test may have its own.
                all.extend_from_slice(files);
                lab.add(HostSpec {
                    name: (*name).into(),
                    octet,
                    files: all,
                    service: vec!["sh".into(), "/srv/boot".into()],
                })?;
            }
        }
        Ok(Stage { lab })
    }

    fn print_logs(&self) {
        for name in self.lab.names() {
            let Some(log) = self.lab.disk(&name, "/var/log/crm.log") else { continue };
            let text = String::from_utf8_lossy(&log);
            let lines: Vec<&str> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
            let _ = writeln!(std::io::stderr(), "--- the end of the log of {name}:\n{last}");
        }
    }

    /// Runs a script on a host; what it printed, or a failure.
    pub fn sh(&self, host: &str, script: &str) -> Result<String, Failed> {
        let output = self.run(host, &["sh", "-c", script])?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_string())
        } else {
            let said = [output.stdout, output.stderr].concat();
            Err(format!("{host}: {script}: {}", String::from_utf8_lossy(&said)).into())
        }
    }

    /// Runs a program on a host.
    pub fn run(&self, host: &str, words: &[&str]) -> Result<Output, Failed> {
        Ok(self.lab.command(host, words)?.stdin(Stdio::null()).output()?)
    }

    /// Switches hosts on and waits until their daemons have formed their cluster and are idle.
    pub fn up(&self, hosts: &[&str]) -> Result<(), Failed> {
        hosts.iter().try_for_each(|host| self.lab.power_on(host))?;
        self.rest(hosts)
    }

    /// Waits until exactly these hosts are members and nothing is to be done.
    pub fn rest(&self, hosts: &[&str]) -> Result<(), Failed> {
        self.until(&format!("{hosts:?} are members and idle"), || self.is_at_rest(hosts))
    }

    /// Whether that is so now.
    pub fn is_at_rest(&self, hosts: &[&str]) -> bool {
        hosts.iter().all(|host| {
            let ask = "crm crm_mon -1 --output-as=xml";
            let Ok(text) = self.sh(host, ask) else { return false };
            let Ok(document) = crm_core::cib::parse(&text) else { return false };
            let nodes = document.child("nodes").into_iter().flat_map(|n| n.children());
            let online: Vec<&str> = nodes
                .filter(|n| n.attr("online") == Some("true") && n.attr("pending") == Some("false"))
                .filter_map(|n| n.attr("name"))
                .collect();
            let Some(dc) = document.at(&["summary", "current_dc"]).and_then(|d| d.attr("name"))
            else {
                return false;
            };
            online == hosts
                && self
                    .sh(host, &format!("crm crmadmin -S {dc}"))
                    .is_ok_and(|said| said.contains("S_IDLE"))
        })
    }

    /// Waits until something is so.
    pub fn until(&self, what: &str, so: impl Fn() -> bool) -> Result<(), Failed> {
        let start = Instant::now();
        while !so() {
            if start.elapsed() > LIMIT {
                return Err(format!("not seen within {} s: {what}", LIMIT.as_secs()).into());
            }
            std::thread::sleep((start.elapsed() / 4).clamp(POLLS.0, POLLS.1));
        }
        Ok(())
    }

    /// Feeds lines to `crm configure` on a host.
    pub fn configure(&self, host: &str, text: &str) -> Result<(), Failed> {
        let script = format!("crm configure <<'END'\n{text}\nEND");
        self.sh(host, &script).map(drop)
    }

    /// The processes of a host whose command line contains `text`, by number.
    pub fn processes(&self, host: &str, text: &str) -> Vec<i32> {
        let mut found: Vec<i32> = self
            .lab
            .processes(host)
            .into_iter()
            .filter(|(_, line)| line.contains(text))
            .map(|(pid, _)| pid)
            .collect();
        found.sort_unstable();
        found
    }
}

/// Checks that an output contains a text.
pub fn has(output: &str, wanted: &str) -> Result<(), Failed> {
    if output.contains(wanted) { Ok(()) } else { Err(format!("no '{wanted}' in: {output}").into()) }
}

/// Runs a script that must succeed, and checks that it prints a text.
pub fn prints(stage: &Stage, host: &str, script: &str, wanted: &str) -> Result<(), Failed> {
    let output = stage.sh(host, &format!("exec 2>&1\n{script}"))?;
    if output.contains(wanted) {
        Ok(())
    } else {
        Err(format!("{script}: no '{wanted}' in: {output}").into())
    }
}

/// Runs a command that must fail with a text.
pub fn refuses(stage: &Stage, host: &str, command: &str, wanted: &str) -> Result<(), Failed> {
    prints(stage, host, &format!("! {command}"), wanted)
}

/// The cluster configuration. The token is long, so that nothing depends on the machine's speed.
/// `first` is the last byte of the first address: 11 in the first cluster of a stage.
pub fn conf(names: &[&str], first: u8) -> String {
    let mut text = format!(
        "totem {{\n version: 2\n cluster_name: {}\n token: 8000\n}}\n\
         quorum {{\n provider: corosync_votequorum\n}}\n\
         logging {{\n to_logfile: yes\n logfile: /var/log/crm.log\n to_syslog: no\n}}\nnodelist {{\n",
        names[0]
    );
    for (number, name) in (1..).zip(names) {
        let octet = first + number - 1;
        text += &format!(
            " node {{\n  name: {name}\n  nodeid: {number}\n  ring0_addr: 10.94.0.{octet}\n }}\n"
        );
    }
    text + "}\n"
}

/// A STONITH plug-in for the lab's power switch. `off` and `on` wait while `/srv/hold-switch` exists.
const PLUG_IN: &str = "#!/bin/sh\n\
    switch=@SWITCH@\n\
    case \"$1\" in\n\
    gethosts) for host in $hostlist; do echo $host; done ;;\n\
    status) crm lab-stage power $switch list > /dev/null ;;\n\
    off | on) while [ -e /srv/hold-switch ]; do sleep 0.1; done; crm lab-stage power $switch $1 $2 ;;\n\
    reset) crm lab-stage power $switch off $2 && crm lab-stage power $switch on $2 ;;\n\
    getconfignames) echo hostlist ;;\n\
    getinfo-xml) echo '<parameters><parameter name=\"hostlist\"><content type=\"string\"/>\
    </parameter></parameters>' ;;\n\
    getinfo-*) echo switch ;;\n\
    *) exit 1 ;;\n\
    esac\n";
