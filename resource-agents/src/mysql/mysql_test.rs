use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use super::*;

/// A server that only greets: what a start has to wait for.
const SERVER: &str = r#"#!/usr/bin/env python3
import os, signal, socket, sys, time
words = dict(w[2:].split("=", 1) for w in sys.argv[1:] if "=" in w)
if "--broken" in sys.argv:
    open(words["log-error"], "a").write("now 0 [ERROR] InnoDB: it is broken\nnow 0 [ERROR] Aborting\n")
    sys.exit(1)
if "--recovering" in sys.argv:
    signal.pause()
if "--working" in sys.argv:
    end = time.monotonic() + 5
    while time.monotonic() < end:
        open("/dev/zero", "rb").read(1 << 20)
        time.sleep(0.05)
open(words["pid-file"], "w").write(str(os.getpid()))
s = socket.socket(socket.AF_UNIX)
s.bind(words["socket"])
s.listen()
os.write(1, b"ready")
while True:
    c, _ = s.accept()
    c.send(b"\x01\x00\x00\x00\x0a")
    c.close()
"#;

struct Stand {
    place: tempfile::TempDir,
}

/// A server that the agent has not started.
struct Outsider(Child);

impl Outsider {
    fn runs(&mut self) -> bool {
        self.0.try_wait().unwrap().is_none()
    }
}

impl Drop for Outsider {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Stand {
    fn new() -> Self {
        let place = tempfile::tempdir().unwrap();
        fs::create_dir_all(place.path().join("data/mysql")).unwrap();
        fs::write(place.path().join("my.cnf"), "").unwrap();
        let server = place.path().join("mysqld");
        fs::write(&server, SERVER).unwrap();
        fs::set_permissions(&server, fs::Permissions::from_mode(0o755)).unwrap();
        Self { place }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    /// Starts a server on this directory, with the resource's PID file and socket.
    fn outsider(&self, directory: &str) -> Outsider {
        for name in [directory, "run"] {
            fs::create_dir_all(self.path(name)).unwrap();
        }
        let mut command = Command::new("python3");
        command.arg(self.path("mysqld")).current_dir(self.path(directory)).stdout(Stdio::piped());
        command.arg(format!("--pid-file={}", self.path("run/pid").display()));
        command.arg(format!("--socket={}", self.path("run/socket").display()));
        let mut server = Outsider(command.spawn().unwrap());
        server.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        server
    }

    fn call(&self, action: &str, pairs: &[(&str, &str)]) -> Outcome {
        let path = |name: &str| self.place.path().join(name).display().to_string();
        let own = |name: &str| {
            nix::unistd::User::from_uid(nix::unistd::getuid())
                .unwrap()
                .map_or(name.into(), |u| u.name)
        };
        let group = nix::unistd::Group::from_gid(nix::unistd::getgid()).unwrap().unwrap().name;
        let base = [
            ("binary", path("mysqld")),
            ("config", path("my.cnf")),
            ("datadir", path("data")),
            ("log", path("log")),
            ("pid", path("run/pid")),
            ("socket", path("run/socket")),
            ("user", own("root")),
            ("group", group),
        ];
        let mut all: BTreeMap<String, String> =
            base.into_iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), v)).collect();
        all.extend(pairs.iter().map(|(k, v)| (format!("OCF_RESKEY_{k}"), (*v).to_owned())));
        all.insert("HA_RSCTMP".into(), path("state"));
        all.insert("CRM_RUN_DIR".into(), path("run"));
        run(&Context::new(&AGENT, all)?, action)
    }
}

#[test]
fn a_start_ends_when_the_server_greets() {
    let stand = Stand::new();
    assert_eq!(stand.call("monitor", &[]), Ok(Code::NotRunning));
    assert_eq!(stand.call("start", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("start", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("monitor", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("monitor", &[]), Ok(Code::NotRunning));
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
}

#[test]
fn a_server_that_hangs_is_killed_without_the_wait_for_a_shutdown() {
    let stand = Stand::new();
    let mut server = stand.outsider("data");
    assert!(
        Command::new("kill")
            .args(["-STOP", &server.0.id().to_string()])
            .status()
            .unwrap()
            .success()
    );

    let monitor = [("CRM_meta_timeout", "1000"), ("CRM_meta_interval", "10000")];
    assert!(stand.call("monitor", &monitor).is_err());

    let begin = Instant::now();
    assert_eq!(stand.call("stop", &[("CRM_meta_timeout", "120000")]), Ok(Code::Ok));
    assert!(begin.elapsed() < Duration::from_secs(60) && !server.runs());
}

#[test]
fn a_stop_fails_at_once_while_the_executor_marks_the_disk_as_stalled() {
    let stand = Stand::new();
    let mut server = stand.outsider("data");
    let volume = crate::volume::Volume::of(&stand.path("data")).unwrap();
    let mark = stand.path("run").join(crm_drbd::stall::mark(volume.major, volume.minor));

    let mark = fs::File::create(mark).unwrap();
    let failure = stand.call("stop", &[]).unwrap_err();
    assert!(failure.reason.contains("disk has stalled") && server.runs(), "{failure:?}");

    mark.set_modified(std::time::SystemTime::now() - crm_drbd::stall::MARK_LIFETIME).unwrap();
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert!(!server.runs());
}

#[test]
fn a_full_backlog_is_silence_and_a_closed_socket_is_not() {
    use socket2::{Domain, SockAddr, Socket, Type};

    let stand = Stand::new();
    let path = stand.path("socket");
    let is_silent = || handshake::is_silent(&path, Duration::from_millis(20));

    let listener = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
    listener.bind(&SockAddr::unix(&path).unwrap()).unwrap();
    assert!(!is_silent());

    // The first connection fills the backlog.
    listener.listen(0).unwrap();
    assert!(is_silent());
    assert!(is_silent());
}

#[test]
fn a_missing_log_directory_is_created_for_the_server() {
    use std::os::unix::fs::MetadataExt as _;

    // Only root can give a directory away.
    if !nix::unistd::getuid().is_root() {
        return;
    }
    let stand = Stand::new();
    let log = stand.path("logs/error.log").display().to_string();
    let pairs = [("log", log.as_str()), ("user", "nobody")];
    assert_eq!(stand.call("start", &pairs), Ok(Code::Ok));
    assert_eq!(stand.call("stop", &pairs), Ok(Code::Ok));

    assert_ne!(stand.path("logs").metadata().unwrap().uid(), 0);
}

#[test]
fn a_failed_start_says_what_the_server_said() {
    let stand = Stand::new();
    let failure = stand.call("start", &[("additional_parameters", "--broken")]).unwrap_err();
    assert!(failure.reason.ends_with(": InnoDB: it is broken"), "{}", failure.reason);
}

#[test]
fn a_recovery_may_take_as_long_as_it_makes_progress() {
    let stand = Stand::new();
    let start = |option| {
        let pairs = [
            ("additional_parameters", option),
            ("start_stall_timeout", "2"),
            ("CRM_meta_timeout", "3600000"),
        ];
        let outcome = stand.call("start", &pairs);
        assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
        outcome
    };
    assert_eq!(start("--working"), Ok(Code::Ok));
    assert!(start("--recovering").unwrap_err().reason.contains("no progress for 2s"));
}

#[test]
fn what_is_missing_is_named() {
    let stand = Stand::new();
    fs::create_dir(stand.place.path().join("empty")).unwrap();
    let empty = stand.place.path().join("empty").display().to_string();
    for (pairs, code, words) in [
        (&[("binary", "/no/such")][..], Code::NotInstalled, "/no/such"),
        (&[("config", "/no/such")], Code::NotInstalled, "configuration /no/such"),
        (&[("datadir", "/no/such")], Code::NotInstalled, "data directory /no/such"),
        (&[("user", "nobody-at-all")], Code::NotInstalled, "user nobody-at-all"),
        (&[("datadir", &empty)], Code::Args, "right file system"),
    ] {
        let failure = stand.call("start", pairs).unwrap_err();
        assert_eq!(failure.code, code);
        assert!(failure.reason.contains(words), "{}", failure.reason);
    }
}

#[test]
fn a_server_without_a_pid_file_is_found_and_stopped() {
    let stand = Stand::new();
    let slow = [("additional_parameters", "--recovering"), ("CRM_meta_timeout", "200")];
    assert!(stand.call("start", &slow).unwrap_err().reason.contains("does not answer yet"));
    assert!(stand.call("monitor", &[]).unwrap_err().reason.contains("no PID file"));
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("monitor", &[]), Ok(Code::NotRunning));
}

#[test]
fn a_server_with_another_data_directory_is_neither_adopted_nor_stopped() {
    let stand = Stand::new();
    let mut other = stand.outsider("local");
    // On a passive node the data directory may not exist.
    for pairs in [&[][..], &[("datadir", "/no/such")]] {
        assert_eq!(stand.call("monitor", pairs), Ok(Code::NotRunning));
        let reason = stand.call("start", pairs).unwrap_err().reason;
        assert!(
            reason.starts_with(&format!("another server (process {})", other.0.id())),
            "{reason}"
        );
        assert_eq!(stand.call("stop", pairs), Ok(Code::Ok));
        assert!(
            other.runs() && stand.path("run/pid").exists() && stand.path("run/socket").exists()
        );
    }
}

#[test]
fn an_adopted_server_is_stopped_even_after_its_directory_has_gone() {
    let stand = Stand::new();
    let mut server = stand.outsider("data");
    assert_eq!(stand.call("monitor", &[]), Ok(Code::Ok));
    fs::rename(stand.path("data"), stand.path("moved")).unwrap();
    assert_eq!(stand.call("monitor", &[]).unwrap_err().code, Code::Error);
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert!(!server.runs());
}

#[test]
fn a_server_that_an_agent_has_started_is_recognized_without_its_directory_or_record() {
    let stand = Stand::new();
    assert_eq!(stand.call("start", &[]), Ok(Code::Ok));
    for name in ["data", "state"] {
        fs::remove_dir_all(stand.path(name)).unwrap();
    }
    assert_eq!(stand.call("monitor", &[]), Ok(Code::Ok));
    assert_eq!(stand.call("stop", &[]), Ok(Code::Ok));
    assert!(!stand.path("run/pid").exists());
}
