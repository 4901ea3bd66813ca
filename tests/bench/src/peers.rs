//! A client of the peers lab in `tests/support/peers`, whose hosts can also run Pacemaker and Corosync.

use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Booted hosts on one switch. Dropping the lab kills everything that runs on them.
pub struct Lab {
    /// n1, n2, ...
    pub hosts: Vec<Host>,
    server: RefCell<(Child, BufReader<ChildStdout>)>,
    shared: tempfile::TempDir,
}

/// One machine.
pub struct Host {
    /// Its host name.
    pub name: String,
    /// Its IPv4 address.
    pub address: String,
    /// Its root directory, as this process sees it.
    pub root: PathBuf,
    /// The command that runs its further arguments on the host.
    enter: Vec<String>,
    shared: PathBuf,
}

impl Lab {
    /// Boots `count` hosts. Needs root.
    pub fn up(count: usize) -> Lab {
        let mut server = Command::new("python3")
            .arg("-B")
            .arg(crate::repository().join("tests/support/peers/serve.py"))
            .env("CRM_BIN", crate::executable())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the peers lab needs python3");
        let replies = BufReader::new(server.stdout.take().unwrap());
        // The hosts have their own /tmp.
        let shared = tempfile::tempdir_in("/var/tmp").unwrap();
        let mut lab = Lab { hosts: Vec::new(), server: RefCell::new((server, replies)), shared };
        lab.call::<()>(&json!(["lab", "up", count]));
        let names: Vec<String> = lab.call(&json!(["lab", "nodes"]));
        let host = |name: String| Host {
            address: lab.call(&json!(["lab", "ip", name])),
            root: format!("/proc/{}/root", lab.call::<u32>(&json!(["lab", "pid", name]))).into(),
            enter: lab.call(&json!(["lab", "nscmd", name, []])),
            shared: lab.shared().to_owned(),
            name,
        };
        lab.hosts = names.into_iter().map(host).collect();
        lab
    }

    /// A directory that has the same path on all hosts and here. Its subdirectory `bin` leads their `PATH`.
    pub fn shared(&self) -> &Path {
        self.shared.path()
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, request: &Value) -> T {
        let (server, replies) = &mut *self.server.borrow_mut();
        let mut reply = String::new();
        let asked = writeln!(server.stdin.as_ref().unwrap(), "{request}");
        let length = asked.and_then(|()| replies.read_line(&mut reply)).unwrap_or(0);
        assert!(length > 0, "the peers lab failed at {request}; it needs root, gcc and iproute2");
        serde_json::from_str(&reply).unwrap()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // Waiting closes the server's input, at which it takes the lab down.
        let _ = self.server.get_mut().0.wait();
    }
}

impl Host {
    /// A shell script that runs on the host. Further arguments become `$1`, `$2`, ...
    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new(&self.enter[0]);
        let path = format!("{}/bin:/usr/sbin:/usr/bin:/sbin:/bin", self.shared.display());
        command.args(&self.enter[1..]).args(["sh", "-c", script, "sh"]).stdin(Stdio::null());
        command.env_clear().envs([("PATH", &*path), ("HOME", "/run/home"), ("LANG", "C.UTF-8")]);
        command
    }

    /// The output of a script that may fail.
    pub fn ask(&self, script: &str) -> String {
        String::from_utf8_lossy(&self.command(script).output().unwrap().stdout).into_owned()
    }

    /// Runs a script that must succeed.
    pub fn run(&self, script: &str) {
        let output = self.command(script).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {script}: {}: {errors}", self.name, output.status);
    }
}
