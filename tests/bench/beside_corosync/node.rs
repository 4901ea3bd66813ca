//! A node on its host, as the measurement sees it: lines in, lines out.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use crm_bench::peers::Host;

pub const NODES: usize = 3;

pub struct Node {
    /// It is killed with its host.
    _process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    /// The directory in `/proc` of the process that carries the messages.
    carrier: PathBuf,
}

impl Node {
    /// Starts a command of a host. Its first line names the process that carries messages.
    pub fn start(host: &Host, command: &mut Command) -> Node {
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let to = process.stdin.take().unwrap();
        let from = BufReader::new(process.stdout.take().unwrap());
        let mut node = Node { _process: process, to, from, carrier: PathBuf::new() };
        node.carrier = host.root.join("proc").join(node.line());
        node
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        assert!(!line.is_empty(), "a node has ended");
        line.trim().to_owned()
    }

    /// Waits until it is together with the others.
    pub fn until_ready(&mut self) {
        assert_eq!(self.line(), "ready");
    }

    pub fn tell(&mut self, command: &str) {
        writeln!(self.to, "{command}").unwrap();
    }

    /// The numbers of its answer.
    pub fn answer(&mut self) -> Vec<f64> {
        self.line().split(' ').filter_map(|word| word.parse().ok()).collect()
    }

    pub fn ask(&mut self, command: &str) -> Vec<f64> {
        self.tell(command);
        self.answer()
    }

    /// Of all its threads. `/proc/PID/stat` counts in steps of 10 ms, a fifth of what an idle node uses in ten seconds.
    pub fn processor_time(&self) -> Duration {
        let threads = std::fs::read_dir(self.carrier.join("task")).unwrap();
        let used = |thread: std::io::Result<std::fs::DirEntry>| {
            let text = std::fs::read_to_string(thread.unwrap().path().join("schedstat")).unwrap();
            Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())
        };
        threads.map(used).sum()
    }
}
