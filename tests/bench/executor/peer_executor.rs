//! Pacemaker's executor, running beside ours: it gets a host of the lab, because it keeps its
//! sockets and files in places that cannot be chosen.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use crm_bench::peers::Lab;
use nix::poll::{PollFd, PollFlags, poll};

/// Far more than the slowest command takes.
const PATIENCE_MS: u16 = 45_000;
/// Debian's.
const EXECUTOR: &str = "/usr/lib/pacemaker/pacemaker-execd";
const CLIENT: &str = include_str!("peer_executor.py");
/// Installs the agent, starts the executor `$1` and prints its ID, and runs the client `$2`.
const START: &str = r#"agents=/usr/lib/ocf/resource.d
mount -t tmpfs none $agents && mkdir $agents/bench && ln -s /bin/true $agents/bench/True || exit 1
PCMK_logfacility=none PCMK_logfile=none "$1" > /dev/null 2>&1 &
echo $!
exec python3 -c "$2""#;

/// A running executor with a client.
pub struct PeerExecutor {
    _lab: Lab,
    _client: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    /// Its `/proc/PID/stat`.
    stat: PathBuf,
}

/// Processor time.
#[derive(Clone, Copy)]
pub struct Used {
    /// Of the executor.
    pub own: Duration,
    /// Of agents that have ended.
    pub agents: Duration,
    at: Instant,
}

/// Processor time between two looks, and how long it was.
pub struct Span {
    /// Of the executor.
    pub own: Duration,
    /// Of its agents.
    pub agents: Duration,
    /// Between the looks.
    pub wall: Duration,
}

impl PeerExecutor {
    /// Starts it with the agent `ocf:bench:True`, or says why not.
    pub fn start() -> Result<Self, String> {
        if !Path::new(EXECUTOR).exists() {
            return Err(format!("there is no {EXECUTOR} (Debian's package pacemaker)"));
        }
        if !nix::unistd::geteuid().is_root() {
            return Err("its host needs root".into());
        }
        let lab = Lab::up(1);
        let mut command = lab.hosts[0].command(START);
        command.args([EXECUTOR, CLIENT]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut client = command.spawn().map_err(|e| format!("its client: {e}"))?;
        let to = client.stdin.take().ok_or("no input")?;
        let from = BufReader::new(client.stdout.take().ok_or("no output")?);
        let processes = lab.hosts[0].root.join("proc");
        let mut peer = Self { _lab: lab, _client: client, to, from, stat: PathBuf::new() };
        peer.stat = processes.join(peer.line()?).join("stat");
        match peer.line()?.as_str() {
            "ready" => Ok(peer),
            other => Err(format!("its client does not get ready: '{other}'")),
        }
    }

    fn line(&mut self) -> Result<String, String> {
        let mut line = String::new();
        self.from.read_line(&mut line).map_err(|e| e.to_string())?;
        Ok(line.trim().to_owned())
    }

    /// Lets the client do something, and waits until it has, or an answer is not to be expected.
    pub fn ask(&mut self, command: &str) -> Result<(), String> {
        writeln!(self.to, "{command}").map_err(|e| e.to_string())?;
        let mut news = [PollFd::new(self.from.get_ref().as_fd(), PollFlags::POLLIN)];
        let ready = poll(&mut news, PATIENCE_MS).map_err(|e| e.to_string())?;
        if ready == 0 {
            return Err(format!("{command}: it has no answer within {PATIENCE_MS} ms"));
        }
        match self.line()?.as_str() {
            "done" => Ok(()),
            other => Err(format!("{command}: '{other}'")),
        }
    }

    /// What it has used so far.
    pub fn used(&self) -> Result<Used, String> {
        let text = std::fs::read_to_string(&self.stat)
            .map_err(|e| format!("{}: {e}", self.stat.display()))?;
        // The name, in brackets, may have blanks; the state and ten numbers follow it.
        let numbers = text.rsplit_once(')').map_or("", |(_, rest)| rest);
        let ticks: Vec<u64> =
            numbers.split_whitespace().skip(11).take(4).filter_map(|n| n.parse().ok()).collect();
        let [user, system, agents_user, agents_system] = ticks[..] else {
            return Err(format!("{} cannot be read", self.stat.display()));
        };
        // A tick is 10 ms to every program of this system.
        let time = |ticks: u64| Duration::from_millis(ticks * 10);
        Ok(Used {
            own: time(user + system),
            agents: time(agents_user + agents_system),
            at: Instant::now(),
        })
    }

    /// What it has used since `before`.
    pub fn since(&self, before: Used) -> Result<Span, String> {
        let now = self.used()?;
        Ok(Span {
            own: now.own - before.own,
            agents: now.agents - before.agents,
            wall: now.at - before.at,
        })
    }
}
