//! The processes and the systemd unit of the keepalived on this host.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crm_language::message::Message;
use crm_lrm::systemd::BOOT_GUARD;
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{boot_guard, leftovers, machine, poll};
use crate::session::{Failure, Session};

const DEFAULT_FILE: &str = "/etc/keepalived/keepalived.conf";
/// The limit for a start or stop.
const WAIT: Duration = Duration::from_secs(20);

/// Empty for a process that has exited.
fn command_line(pid: i32) -> Vec<String> {
    let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    line.split_terminator('\0').map(str::to_owned).collect()
}

/// The process that `ocf:crm:check` runs in place of keepalived.
fn is_placeholder(words: &[String]) -> bool {
    matches!(words, [_, agent, placeholder, ..] if agent == "agent" && placeholder == "placeholder")
}

/// Whether an argument of keepalived has `--snmp` or `-x`, which can follow other letters that take no value.
fn enables_snmp(word: &str) -> bool {
    const FLAGS: &str = "CDGILPRVXadln";

    let letters = word.strip_prefix('-').unwrap_or_default();
    word == "--snmp" || letters.trim_start_matches(|flag| FLAGS.contains(flag)).starts_with('x')
}

/// Whether the placeholder runs.
pub fn has_placeholder() -> bool {
    machine::processes(&["keepalived"]).into_iter().any(|pid| is_placeholder(&command_line(pid)))
}

/// The processes of every real keepalived, each with its configuration file.
fn processes() -> Vec<(i32, PathBuf)> {
    let with_file = |pid: i32| {
        let words = Some(command_line(pid)).filter(|it| !it.is_empty() && !is_placeholder(it))?;
        let separate = words.windows(2).find(|pair| matches!(&*pair[0], "-f" | "--use-file"));
        let attached = words
            .iter()
            .find_map(|word| word.strip_prefix("--use-file=").or(word.strip_prefix("-f")));
        let file = separate.map(|pair| &*pair[1]).or(attached).unwrap_or(DEFAULT_FILE);
        Some((pid, Path::new(&format!("/proc/{pid}/cwd")).join(file).canonicalize().ok()?))
    };
    machine::processes(&["keepalived"]).into_iter().filter_map(with_file).collect()
}

fn systemctl(words: &[&str]) -> Option<Output> {
    let run = || Command::new("systemctl").args(words).arg("keepalived.service").output().ok();
    machine::has_systemd().then(run)?
}

fn answers(question: &str, answer: &str) -> bool {
    systemctl(&[question]).is_some_and(|output| output.stdout.trim_ascii() == answer.as_bytes())
}

/// Returns whether systemd has loaded the guard. Versions before 243 ignore it.
fn install_guard(session: &mut Session) -> bool {
    let reload = || Command::new("systemctl").arg("daemon-reload").output();
    let is_loaded = boot_guard::write().and_then(|()| reload()).is_ok()
        && systemctl(&["show", "-p", "ExecCondition"])
            .is_some_and(|output| String::from_utf8_lossy(&output.stdout).contains(BOOT_GUARD));

    if !is_loaded {
        if let Err(error) = boot_guard::remove() {
            session.warn(error);
        }
        let _ = reload();
    }
    is_loaded
}

/// Keeps keepalived from starting at the next boot, where it would compete with the cluster.
pub fn replace_at_boot(session: &mut Session) {
    if !machine::has_systemd() {
        return session.note("make sure that keepalived does not start at boot any more");
    }
    // systemctl skips a masked unit, and still succeeds.
    let was_masked = answers("is-enabled", "masked-runtime");
    if was_masked {
        systemctl(&["unmask", "--runtime"]);
    }

    let is_guarded = crate::daemon::has_unit() && install_guard(session);
    let is_enabled = answers("is-enabled", "enabled");
    if is_enabled {
        // After a hand-back the cluster is disabled, and the host would boot with neither.
        crate::daemon::start_at_boot(session);
    }
    if is_enabled && is_guarded {
        session
            .note("keepalived.service stays enabled, but does not start keepalived while crm runs");
    } else if is_enabled {
        systemctl(&["disable"]);
        match answers("is-enabled", "enabled") {
            true => session.warn("keepalived.service could not be disabled, and would compete with the cluster after a reboot; run 'systemctl disable keepalived'"),
            false => session.note("keepalived.service is disabled"),
        }
    }
    if was_masked {
        systemctl(&["reset-failed"]);
        systemctl(&["mask", "--runtime"]);
    }
}

/// A running keepalived, and what it takes to start it again.
pub struct Keepalived {
    file: PathBuf,
    /// It runs as keepalived.service.
    is_unit: bool,
    was_enabled: bool,
    program: PathBuf,
    words: Vec<String>,
    directory: PathBuf,
}

impl Keepalived {
    /// The one that runs with this file. One that runs only with another file is an error.
    pub fn find(file: &str) -> Result<Option<Self>, Failure> {
        let (all, own) = (processes(), Path::new(file).canonicalize().ok());
        let Some((pid, file)) = all.iter().find(|(_, file)| Some(file) == own.as_ref()) else {
            let Some((_, other)) = all.first() else { return Ok(None) };
            let text = format!(
                "keepalived runs here with another file, {}; nothing was changed",
                other.display()
            );
            return Err(Message::error(text)
                .help("import that file, or stop keepalived first")
                .into());
        };
        let link =
            |name| std::fs::read_link(format!("/proc/{pid}/{name}")).ok().filter(|it| it.exists());
        Ok(Some(Self {
            file: file.clone(),
            is_unit: machine::has_systemd() && leftovers::is_in_unit(*pid),
            was_enabled: answers("is-enabled", "enabled"),
            program: link("exe").unwrap_or_else(|| "keepalived".into()),
            words: command_line(*pid),
            directory: link("cwd").unwrap_or_else(|| "/".into()),
        }))
    }

    /// Warns if its command line has turned on SNMP. The translation sees only its file.
    pub fn warn_of_snmp(&self, session: &mut Session) {
        if let Some(option) = self.words.iter().skip(1).find(|word| enables_snmp(word)) {
            let text = format!("keepalived runs with {option}, but crm has no SNMP interface");
            let help = "change the checks of keepalived's MIB to 'crm metrics' or 'crm cluster health --nagios'";
            session.printer.say(&Message::warning(text).help(help));
        }
    }

    fn pids(&self) -> Vec<i32> {
        processes().into_iter().filter(|(_, file)| *file == self.file).map(|(pid, _)| pid).collect()
    }

    /// Sends the signals, and waits for the end of its processes.
    fn end(&self, signals: &[Signal]) -> Result<(), String> {
        let all = self.pids();
        for (signal, pid) in signals.iter().flat_map(|it| all.iter().map(move |pid| (it, pid))) {
            match kill(Pid::from_raw(*pid), *signal) {
                Ok(()) | Err(Errno::ESRCH) => {}
                Err(error) => {
                    return Err(format!("cannot end keepalived (process {pid}): {error}"));
                }
            }
        }
        let has_ended = poll::until(WAIT, || self.pids().is_empty());
        if has_ended { Ok(()) } else { Err("keepalived does not exit".into()) }
    }

    /// Ends it and leaves its addresses and the programs of its scripts in place. Returns whether no other keepalived runs.
    ///
    /// It removes its addresses at any signal that it can catch, and its parent process restarts a killed child, so all
    /// its processes are first stopped and then killed.
    pub fn kill(&self) -> Result<bool, Failure> {
        if self.is_unit {
            leftovers::release(&self.pids())?;
        }

        // Masked, so that systemd does not restart it.
        systemctl(&["mask", "--runtime"]);
        self.end(&[Signal::SIGSTOP, Signal::SIGKILL])?;
        if self.is_unit {
            let has_noticed = || {
                has_placeholder()
                    || !(answers("is-active", "active") || answers("is-active", "deactivating"))
            };
            poll::until(WAIT, has_noticed);
            systemctl(&["reset-failed"]);
        }
        Ok(processes().is_empty())
    }

    /// Starts it as it was started before, after a stop if it still runs.
    pub fn restart(&self) -> Result<(), String> {
        if machine::has_systemd() {
            boot_guard::remove()?;
        }
        // This also reloads the unit.
        systemctl(&["unmask", "--runtime"]);
        if self.was_enabled {
            systemctl(&["enable"]);
        }
        if self.is_unit {
            let output = systemctl(&["restart"]).ok_or("systemctl cannot be run")?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
            }
        } else {
            self.end(&[Signal::SIGTERM])?;
            let mut command = Command::new(&self.program);
            command.args(self.words.iter().skip(1)).current_dir(&self.directory).process_group(0);
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            command.spawn().map_err(|error| format!("{}: {error}", self.program.display()))?;
        }
        let runs = poll::until(WAIT, || !self.pids().is_empty());
        if runs { Ok(()) } else { Err("it has exited; see its log".into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snmp_is_recognized_among_other_options() {
        assert!(["--snmp", "-x", "-Dx"].into_iter().all(enables_snmp));
        assert!(!["--dont-fork", "-D", "-f/etc/x.conf", "x"].into_iter().any(enables_snmp));
    }
}
