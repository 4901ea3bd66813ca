//! Servers on loopback that end with the test, and checks of them.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crm_lvs::config::{self, Check, names::Names};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// The limit for anything that should happen, on however slow a machine.
pub const TIMEOUT: Duration = Duration::from_secs(300);
/// The configurations, and the script that makes certificates.
pub const ORIGINALS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/real_servers/originals");

/// A program in PATH or where Debian installs servers.
pub fn find(program: &str) -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = versions.map(|version| version.path().join("bin"));
    let directories = directories.chain(std::env::split_paths(&path)).chain(["/usr/sbin".into()]);
    directories.map(|directory| directory.join(program)).find(|file| file.is_file())
}

/// A port that is free now.
pub fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

/// Runs a command that must succeed, and returns its output.
pub fn run(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Makes `v1.pem`, `v1.key` and others in a directory.
pub fn certificates(directory: &Path) {
    run(Command::new(Path::new(ORIGINALS).join("certificates")).current_dir(directory));
}

/// A running server.
pub struct Server {
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Starts a server in a directory, with its output in a file there.
    pub fn start(command: &mut Command, directory: &Path) -> Self {
        let log = directory.join("server.log");
        let file = std::fs::File::create(&log).unwrap();
        command.current_dir(directory).stdin(Stdio::null()).process_group(0);
        Self { child: command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap(), log }
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap()).into_owned()
    }

    pub fn wait_until(&mut self, mut ready: impl FnMut(&Self) -> bool) {
        let start = Instant::now();
        while !ready(self) {
            let alive = self.child.try_wait().unwrap().is_none();
            assert!(alive && start.elapsed() < TIMEOUT, "{}", self.log());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn wait_for_port(&mut self, at: SocketAddr) {
        self.wait_until(|_| TcpStream::connect(at).is_ok());
    }

    /// Sends a signal to its first process, and waits for that.
    pub fn stop(&mut self, signal: Signal) {
        nix::sys::signal::kill(self.pid(), signal).unwrap();
        self.child.wait().unwrap();
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id().try_into().unwrap())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|status| status.is_none()) {
            let _ = killpg(self.pid(), Signal::SIGKILL);
            let _ = self.child.wait();
        }
    }
}

pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Checks a server once, with these options of `ldirectord.cf`, separated by semicolons.
pub fn check(at: SocketAddr, options: &str) -> Result<(), String> {
    let text =
        format!("virtual=192.0.2.1:1\n\treal={at} masq\n\t{}\n", options.replace("; ", "\n\t"));
    let (config, _) = config::read(&text, &Names::given("", |_| Vec::new())).unwrap();
    let Check { questions, .. } = &*config.services[0].servers[0].checks[0];
    block_on(crm_lvs::probe::ask(&questions[0].probe, &questions[0].route, TIMEOUT)).map(drop)
}

/// Asserts that a check fails for this reason.
#[track_caller]
pub fn fails(outcome: Result<(), String>, reason: &str) {
    assert!(outcome.as_ref().is_err_and(|why| why.contains(reason)), "{outcome:?}");
}
