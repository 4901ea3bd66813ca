//! A node in its namespace, as the measurement sees it: lines in, lines out.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

pub const NODES: usize = 3;

pub struct Node {
    process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    /// The process that carries the messages.
    carrier: u32,
}

/// The address of a node, counted from 1.
pub fn address(node: usize) -> String {
    format!("10.77.0.{node}")
}

impl Node {
    /// Starts a program in a node's namespace. Its first line names the process that carries messages.
    pub fn start(node: usize, program: &[&str]) -> Node {
        let mut process = Command::new("ip")
            .args(["netns", "exec", &format!("n{node}")])
            .args(program)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let to = process.stdin.take().unwrap();
        let from = BufReader::new(process.stdout.take().unwrap());
        let mut node = Node { process, to, from, carrier: 0 };
        node.carrier = node.line().parse().unwrap();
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
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.carrier)).unwrap();
        let used = |thread: std::io::Result<std::fs::DirEntry>| {
            let text = std::fs::read_to_string(thread.unwrap().path().join("schedstat")).unwrap();
            Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())
        };
        threads.map(used).sum()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Both are processes of this program, in a process namespace of its own.
        for process in [self.carrier, self.process.id()] {
            let _ = Command::new("kill").args(["-9", &process.to_string()]).status();
        }
        let _ = self.process.wait();
        // The next node needs its port. Its parent has gone, so the carrier is a child of this program, which is the
        // first process of the namespace.
        let _ = nix::sys::wait::waitpid(nix::unistd::Pid::from_raw(self.carrier as i32), None);
    }
}
