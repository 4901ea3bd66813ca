//! A process that takes the place of a daemon which the cluster has replaced, for scripts that look for that daemon, or
//! stop it to force a failover.
//!
//! It has the daemon's process name and pid file. Under systemd it is also the daemon's unit, through a drop-in below
//! /run that exists only while the resource runs.

use std::cell::RefCell;
use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::SignalFd;

use crate::declare::{Code, Context, Failure};
use crate::{process, state};

/// The first argument of `crm agent` for this process.
pub const ARGUMENT: &str = "placeholder";
/// The kernel keeps so many bytes of a process name.
const LONGEST_NAME: usize = 15;
/// The limit for a start or stop of the process.
const WAIT: Duration = Duration::from_secs(10);
/// A stop belongs to the removal of the daemon's package if its executable vanishes within this time.
const REMOVAL: Duration = Duration::from_secs(30);
/// The unit of a daemon whose package has been removed.
const UNIT: &str = "# Written by ocf:crm:check, and removed when it stops.\n[Service]\n";

/// The process itself. Signals with which the daemon reloads or reports do not end it.
pub fn main(name: &str, pid_file: &str) -> ExitCode {
    use Signal::{SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2};
    let mut signals = real_time_signals();
    signals.extend([SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2]);

    let run = || -> io::Result<()> {
        signals.thread_block()?;
        let pending = SignalFd::new(&signals)?;
        fs::write("/proc/self/comm", name)?;
        crm_text::atomic::replace_state(Path::new(pid_file), &format!("{}\n", std::process::id()))?;

        while let Some(received) = pending.read_signal()? {
            let number = received.ssi_signo;
            match Signal::try_from(i32::try_from(number).map_err(io::Error::other)?) {
                Ok(SIGTERM | SIGINT) => break,
                Ok(SIGHUP) => crate::warn(&format!(
                    "the placeholder for {name} reads no file on SIGHUP; run 'systemctl reload {name}'"
                )),
                _ => crate::warn(&format!(
                    "the placeholder for {name} writes no dump on signal {number}; run 'crm status'"
                )),
            }
        }
        fs::remove_file(pid_file)
    };
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            crate::warn(&format!("the placeholder for {name}, with {pid_file}: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// They are the signals without a name.
fn real_time_signals() -> SigSet {
    let mut signals = SigSet::all();
    for named in Signal::iterator() {
        signals.remove(named);
    }
    signals
}

/// Whether a process runs under this name in this network namespace, so not in a container.
pub fn has_name(pid: i32, name: &str) -> bool {
    let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|own| own.trim_end() == name)
        && process::stat(pid).is_some_and(|stat| stat.runs)
        && network(&pid.to_string()) == network("self")
}

fn is_placeholder(pid: i32) -> bool {
    process::command_line(pid).split('\0').skip(1).take(2).eq(["agent", ARGUMENT])
}

fn systemctl(words: &[&str]) -> io::Result<String> {
    let output = Command::new("systemctl").args(words).stdin(Stdio::null()).output()?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(io::Error::other(text(&output.stderr))),
    }
}

#[derive(Default)]
struct Watch {
    /// The placeholder has been started once. From then on, its absence means that somebody has stopped it.
    is_established: bool,
    /// Its process at the last look.
    pid: Option<i32>,
    /// When it last ran while the real daemon was installed.
    beside_package: Option<Instant>,
    /// Set if systemd has not started it.
    child: Option<Child>,
}

/// The placeholder for one daemon.
pub struct Placeholder<'a> {
    name: &'a str,
    /// /run, which contains the directory of the agents' files.
    run: &'a Path,
    watch: RefCell<Watch>,
}

impl<'a> Placeholder<'a> {
    /// The one that the parameter `placeholder` names, if it is set.
    pub fn read(context: &'a Context) -> Result<Option<Self>, Failure> {
        let Some(name) = context.text("placeholder") else { return Ok(None) };
        let is_plain = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        if !is_plain || name.len() > LONGEST_NAME {
            let reason = format!(
                "\"placeholder\" must be a process name of at most {LONGEST_NAME} letters, digits, '-' and '_'"
            );
            return Err(Failure::new(Code::NotConfigured, reason));
        }
        let run = state::directory(context).parent().unwrap_or(Path::new("/run"));
        Ok(Some(Self { name, run, watch: RefCell::default() }))
    }

    /// The real daemon's. It is also the placeholder's `argv[0]`, which monitoring scripts look for.
    fn executable(&self) -> PathBuf {
        Path::new("/usr/sbin").join(self.name)
    }

    fn pid_file(&self) -> PathBuf {
        self.run.join(format!("{}.pid", self.name))
    }

    fn unit(&self) -> String {
        format!("{}.service", self.name)
    }

    fn units(&self) -> PathBuf {
        self.run.join("systemd/system")
    }

    /// Its name sorts after those of the administrator's drop-ins.
    fn drop_in(&self) -> PathBuf {
        self.units().join(format!("{}.d/zz-crm-placeholder.conf", self.unit()))
    }

    /// It tells the unit that the cluster is starting it. Only a start from outside imports the daemon's file again.
    fn own_start_marker(&self) -> PathBuf {
        self.drop_in().with_extension("starting")
    }

    fn pid(&self) -> Option<i32> {
        let pid = fs::read_to_string(self.pid_file()).ok()?.trim().parse().ok()?;
        (has_name(pid, self.name) && is_placeholder(pid)).then_some(pid)
    }

    /// How an administrator ends a stop.
    pub fn remedy(&self) -> String {
        match self.drop_in().exists() {
            true => format!("run 'systemctl start {}' on this node", self.name),
            false => "run 'crm node standby' and 'crm node online' on this node".into(),
        }
    }

    /// Whether the daemon has run without interruption since the last call. The placeholder is started as soon as the
    /// real daemon has gone.
    pub fn has_run(&self) -> Result<bool, String> {
        let watch = &mut *self.watch.borrow_mut();
        if let Some(child) = &mut watch.child {
            // killall and pidof find a zombie, too.
            let _ = child.try_wait();
        }
        if !watch.is_established {
            if process::all().any(|pid| has_name(pid, self.name) && !is_placeholder(pid)) {
                return Ok(true);
            }
            let failed = |error| format!("cannot start the placeholder for {}: {error}", self.name);
            watch.pid = Some(self.establish(&mut watch.child).map_err(failed)?);
            watch.is_established = true;
        }
        let before = std::mem::replace(&mut watch.pid, self.pid());
        let is_installed = self.executable().exists();
        if watch.pid.is_some() {
            watch.beside_package = is_installed.then(Instant::now);
        } else if !is_installed
            && watch.beside_package.take().is_some_and(|it| it.elapsed() < REMOVAL)
        {
            watch.is_established = false;
        }
        Ok(before.is_some() && before == watch.pid)
    }

    fn establish(&self, child: &mut Option<Child>) -> io::Result<i32> {
        // After an upgrade the kernel marks the name of the running executable.
        let program = std::env::current_exe()?.display().to_string();
        let program = program.trim_end_matches(" (deleted)");
        let pid_file = self.pid_file().display().to_string();
        let arguments = ["agent", ARGUMENT, self.name, &pid_file];
        if let Some(pid) = self.pid() {
            // An earlier release may have written the drop-in.
            if self.drop_in().exists()
                && let Err(error) = self.write_drop_in(program, &arguments)
            {
                crate::warn(&format!("cannot update {}: {error}", self.drop_in().display()));
            }
            return Ok(pid);
        }

        let as_unit = || {
            self.start_unit(program, &arguments).inspect_err(|error| {
                crate::warn(&format!("systemctl will not reach the placeholder: {error}"));
                self.remove_unit();
            })
        };
        if !self.units().is_dir() || as_unit().is_err() {
            let mut command = Command::new(program);
            command.arg0(self.executable()).args(arguments).env_clear().process_group(0);
            *child = Some(command.stdin(Stdio::null()).spawn()?);
        }
        let end = Instant::now() + WAIT;
        loop {
            match self.pid() {
                Some(pid) => return Ok(pid),
                None if Instant::now() < end => sleep(Duration::from_millis(10)),
                None => return Err(io::Error::other(format!("it has not written {pid_file}"))),
            }
        }
    }

    fn write_drop_in(&self, program: &str, arguments: &[&str]) -> io::Result<()> {
        let drop_in = self.drop_in();
        let name = self.name;
        let command_line = format!("{} {}", self.executable().display(), arguments.join(" "));
        let import = format!("\"{program}\" import --reload {name}");
        let marker = self.own_start_marker();
        // A file that cannot be imported is a finding. It must not keep the host from serving what it has served.
        let import_at_start =
            format!("-/bin/sh -c 'rm \"{}\" 2> /dev/null || exec {import}'", marker.display());

        let text = format!(
            "# Written by ocf:crm:check, and removed when it stops.\n\
             [Unit]\nDescription=Placeholder for {name}: the cluster serves on this node while it runs\n\
             ConditionFileNotEmpty=\n\
             [Service]\nType=exec\nPIDFile=\nExecStartPre=\nExecStartPost=\nExecStop=\nExecStopPost=\n\
             ExecStartPost={import_at_start}\nExecReload=\nExecReload={import}\nTimeoutStartSec=10min\n\
             ExecStart=\nExecStart=\"@{program}\" {command_line}\n"
        );
        drop_in.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&drop_in, text)?;
        systemctl(&["daemon-reload"]).map(drop)
    }

    fn start_unit(&self, program: &str, arguments: &[&str]) -> io::Result<()> {
        let unit = self.unit();
        let file = self.units().join(&unit);
        // The mask that a takeover leaves.
        if file.is_symlink() {
            fs::remove_file(&file)?;
        }

        self.write_drop_in(program, arguments)?;
        if systemctl(&["show", "--value", "-p", "LoadState", &unit])? == "not-found" {
            fs::write(&file, UNIT)?;
            systemctl(&["daemon-reload"])?;
        }

        fs::write(self.own_start_marker(), "")?;
        systemctl(&["restart", &unit]).map(drop)
    }

    /// Gives the unit back to the real daemon.
    fn remove_unit(&self) {
        if fs::remove_file(self.drop_in()).is_err() {
            return;
        }
        let file = self.units().join(self.unit());
        if fs::read_to_string(&file).is_ok_and(|text| text == UNIT) {
            let _ = fs::remove_file(file);
        }
        if let Err(error) = systemctl(&["daemon-reload"]) {
            crate::warn(&format!("systemctl daemon-reload: {error}"));
        }
    }

    /// Ends the placeholder, and never the real daemon.
    pub fn remove(&self) -> Result<(), Failure> {
        if self.drop_in().exists() {
            // A unit with Restart= must not bring it back. At shutdown, the job may have to wait for this stop.
            let _ = systemctl(&["stop", "--no-block", &self.unit()]);
        }
        let is_own = |pid: &i32| has_name(*pid, self.name) && is_placeholder(*pid);
        let find = || Ok(process::all().filter(is_own).collect());
        process::terminate("the placeholder", find, WAIT / 5, WAIT / 2)?;
        self.remove_unit();
        Ok(())
    }
}
