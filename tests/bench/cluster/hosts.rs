//! Hosts in namespaces, with our daemon or with corosync and Pacemaker.

use std::fmt::Write as _;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Set where this program runs inside the namespaces.
const INSIDE: &str = "CRM_BENCH_INSIDE";
const SETUP: &str = include_str!("host.sh");
/// Far beyond what anything takes.
const LIMIT: Duration = Duration::from_secs(1800);

/// Whose daemons run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stack {
    /// `CRM_BIN`.
    Ours,
    /// Corosync and Pacemaker.
    Peer,
}

/// Whether this process is the one inside.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs this program again in namespaces of its own.
pub fn isolate() {
    if std::env::var_os("CRM_BIN").is_none() {
        return println!("clusters are not measured: CRM_BIN names no executable");
    }
    let own = std::env::current_exe().unwrap();
    let status = Command::new("unshare")
        .args(["-m", "-n", "-p", "-f", "--kill-child", "--mount-proc"])
        .arg(own)
        .args(std::env::args().skip(1))
        .env(INSIDE, "1")
        .status();
    match status {
        Ok(status) if status.success() => {}
        Ok(status) => println!("the measurement ended with {status}"),
        Err(error) => println!("clusters are not measured: unshare: {error}"),
    }
}

fn succeed(command: &mut Command) {
    let status = command.status().unwrap();
    assert!(status.success(), "{command:?}: {status}");
}

/// One machine.
pub struct Host {
    pub name: String,
    holder: Child,
    /// Its first process.
    first: u32,
    links: PathBuf,
}

/// A cluster.
pub struct Hosts {
    pub stack: Stack,
    pub all: Vec<Host>,
    /// How long it took until all were together.
    pub formed: Duration,
    _disks: tempfile::TempDir,
}

impl Host {
    fn boot(number: usize, disks: &Path) -> Host {
        let name = format!("n{number}");
        let disk = disks.join(&name);
        std::fs::create_dir_all(&disk).unwrap();
        let setup = disks.join("host.sh");
        std::fs::write(&setup, SETUP).unwrap();
        let mut command = Command::new("unshare");
        command.args(["-m", "-n", "-p", "-i", "-u", "-f", "--kill-child", "--mount-proc", "sh"]);
        let holder = command.arg(setup).arg(&name).arg(&disk).spawn().unwrap();
        let children = format!("/proc/{0}/task/{0}/children", holder.id());
        let begin = Instant::now();
        let first = loop {
            assert!(begin.elapsed() < Duration::from_secs(30), "{name} does not boot");
            std::thread::sleep(Duration::from_millis(5));
            let text = std::fs::read_to_string(&children).unwrap_or_default();
            let first = text.split_whitespace().next().and_then(|pid| pid.parse::<u32>().ok());
            let is_ready = |pid: &u32| Path::new(&format!("/proc/{pid}/root/run/ready")).exists();
            if let Some(first) = first.filter(is_ready) {
                break first;
            }
        };
        let cable = format!(
            "ip link add p{number} type veth peer name eth0 netns {first} && \
             ip link set p{number} master bench up && \
             nsenter -t {first} -n ip addr add 10.95.0.{number}/24 dev eth0 && \
             nsenter -t {first} -n ip link set eth0 up"
        );
        succeed(Command::new("sh").arg("-c").arg(cable));
        Host { name, holder, first, links: disks.join("links") }
    }

    fn command(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["-t", &self.first.to_string(), "-m", "-n", "-p", "-i", "-u", "sh", "-c"]);
        let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", self.links.display());
        command.arg(script).env("PATH", path).env_remove(INSIDE).env_remove("CIB_file");
        let disk = self.links.with_file_name(&self.name);
        command
            .env("CRM_CONFIG", self.links.with_file_name("cluster.conf"))
            .env("CRM_AUTHKEY", self.links.with_file_name("authkey"))
            .env("CRM_STATE_DIR", disk.join("state"))
            .stdin(Stdio::null());
        command
    }

    fn spawn(&self, program: &str) {
        let mut command = self.command(&format!("exec setsid --fork {program}"));
        command.stdout(Stdio::null()).stderr(Stdio::null()).status().unwrap();
    }

    /// What a script prints, and whether it succeeds.
    pub fn run(&self, script: &str) -> (String, bool) {
        let output = self.command(script).output().unwrap();
        (String::from_utf8_lossy(&output.stdout).into_owned(), output.status.success())
    }

    /// The daemon's, as seen from here.
    pub fn socket(&self) -> PathBuf {
        format!("/proc/{}/root/run/crm/crm.sock", self.first).into()
    }

    /// The power fails.
    pub fn power_off(&self) {
        succeed(Command::new("kill").args(["-9", &self.first.to_string()]));
    }

    /// What all its processes use, shared pages in parts.
    pub fn memory_kib(&self) -> f64 {
        let own = std::fs::read_link(format!("/proc/{}/ns/pid", self.first)).unwrap();
        let processes = std::fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
        let inside =
            processes.filter(|p| std::fs::read_link(p.join("ns/pid")).is_ok_and(|ns| ns == own));
        let is_daemon = |path: &PathBuf| {
            let name = std::fs::read_to_string(path.join("comm")).unwrap_or_default();
            !matches!(name.trim(), "sh" | "sleep")
        };
        let pss = |path: PathBuf| {
            let text = std::fs::read_to_string(path.join("smaps_rollup")).unwrap_or_default();
            let line = text.lines().find_map(|line| line.strip_prefix("Pss:"))?;
            line.trim().strip_suffix(" kB")?.parse::<f64>().ok()
        };
        inside.filter(is_daemon).filter_map(pss).sum()
    }
}

fn configuration(count: usize) -> String {
    let mut text = String::from(
        "totem {\n version: 2\n cluster_name: bench\n transport: knet\n}\n\
         quorum {\n provider: corosync_votequorum\n}\n\
         logging {\n to_syslog: no\n to_logfile: yes\n logfile: /var/log/cluster.log\n}\nnodelist {\n",
    );
    for n in 1..=count {
        let _ =
            writeln!(text, " node {{\n  name: n{n}\n  nodeid: {n}\n  ring0_addr: 10.95.0.{n}\n }}");
    }
    text + "}\n"
}

impl Hosts {
    /// Machines with their daemons, without fencing and without resources.
    pub fn start(stack: Stack, count: usize) -> Hosts {
        let disks = tempfile::tempdir_in("/var/tmp").unwrap();
        let links = disks.path().join("links");
        std::fs::create_dir(&links).unwrap();
        if stack == Stack::Ours {
            let executable = std::fs::canonicalize(std::env::var("CRM_BIN").unwrap()).unwrap();
            succeed(Command::new(executable).arg("links").arg(&links).stdout(Stdio::null()));
        }
        std::fs::write(disks.path().join("cluster.conf"), configuration(count)).unwrap();
        let key = disks.path().join("authkey");
        std::fs::write(&key, [7u8; 64]).unwrap();
        std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o400)).unwrap();
        succeed(Command::new("sh").arg("-c").arg(
            "ip link set lo up; ip link show bench > /dev/null 2>&1 || ip link add bench type bridge; \
             ip link set bench up",
        ));
        let all: Vec<Host> = (1..=count).map(|n| Host::boot(n, disks.path())).collect();
        let begin = Instant::now();
        for host in &all {
            match stack {
                Stack::Ours => host.spawn("crmd"),
                Stack::Peer => {
                    let conf = disks.path().join("cluster.conf");
                    let copy = format!("cp {} /etc/corosync/corosync.conf", conf.display());
                    assert!(host.run(&copy).1);
                    host.spawn("corosync -f");
                    host.spawn(
                        "sh -c 'until corosync-cfgtool -s; do sleep 0.1; done; exec pacemakerd -f'",
                    );
                }
            }
        }
        let mut hosts = Hosts { stack, all, formed: Duration::ZERO, _disks: disks };
        let together = |hosts: &Hosts| {
            let text = hosts.all[0].run("crm_mon -1").0;
            let online =
                text.lines().find_map(|line| line.split_once("Online: [")?.1.split_once(']'));
            let online = online.map_or("", |(names, _)| names);
            online.split_whitespace().count() == hosts.all.len()
        };
        hosts.formed = hosts.until(begin, together);
        hosts.configure("property stonith-enabled=false");
        hosts.settle();
        hosts
    }

    /// Waits until something is so; the time since `begin`.
    pub fn until(&self, begin: Instant, so: impl Fn(&Hosts) -> bool) -> Duration {
        while !so(self) {
            assert!(begin.elapsed() < LIMIT, "{}", self.all[0].run("crm_mon -1").0);
            std::thread::sleep(Duration::from_millis(50));
        }
        begin.elapsed()
    }

    /// Waits until nothing is to be done.
    pub fn settle(&self) {
        let ask = "crmadmin -S $(crmadmin -D -q 2> /dev/null | tail -n 1)";
        self.until(Instant::now(), |hosts| hosts.all[0].run(ask).0.contains("S_IDLE"));
    }

    /// Feeds lines to `crm configure`.
    pub fn configure(&self, text: &str) {
        self.load(text);
    }

    /// The same; when the change was made.
    pub fn load(&self, text: &str) -> Instant {
        let provider = if self.stack == Stack::Ours { "crm" } else { "pacemaker" };
        let text = text.replace("@PROVIDER@", provider) + "\ncommit\n";
        let mut command = self.all[0].command("crm -F configure");
        let begin = Instant::now();
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        child.wait().unwrap();
        println!("{:?}: crm configure takes {:.1} s", self.stack, begin.elapsed().as_secs_f64());
        Instant::now()
    }

    /// How many resources run, everywhere or on one host: the agents' own files tell.
    pub fn running(&self, only: Option<&str>) -> usize {
        let hosts = self.all.iter().filter(|host| only.is_none_or(|name| host.name == name));
        let files = |host: &Host| {
            let place = if self.stack == Stack::Ours { "run/resource-agents" } else { "run" };
            let run = format!("/proc/{}/root/{place}", host.first);
            let all = std::fs::read_dir(run).into_iter().flatten().flatten();
            let name = |entry: std::fs::DirEntry| entry.file_name().into_string().ok();
            let is_one = |name: &String| name.starts_with("Dummy-r");
            all.filter_map(name).filter(is_one).count()
        };
        hosts.map(files).sum()
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in &mut self.all {
            // One may have lost its power already.
            let _ = host.holder.kill();
            let _ = host.holder.wait();
        }
    }
}
