//! The supervisor: the small process that `crm crmd` is for the init system. The daemon is its child.
//!
//! It passes signals on and ends with the daemon's exit status. A daemon that dies or hangs it starts
//! again at once, so that the new one takes over what runs. Where there is no fencing, the others start
//! the services of a node whose daemon is gone after a lease; if no daemon is back by then, the supervisor
//! has them stopped. It allocates next to nothing and the kernel does not choose it when memory is
//! short; should it be killed itself, the daemon ends with it, and the init system starts both again.
//! It also feeds the watchdog and reads the disks of sbd ([`life`]).

mod life;
mod link;
mod release;
mod stalls;

use std::fs;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use crm_service::manager;
use crmd_core::watch::{Act, End, Watch};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::{Pid, getpid, getppid};

use life::Life;
use link::{Said, hear, report};
pub(crate) use link::{Supervisor, Words, reported};
pub(crate) use release::release;
pub(crate) use stalls::told;
use stalls::{Notebook, Silences};

use crate::account::Ending;
use crate::clock::uptime;
use crate::clock::wall_ms;
use crate::notify::Heartbeat;
use crate::running::Running;

/// The argument that makes the executable the daemon itself.
pub(crate) const GUARDED: &str = "guarded";
/// The argument that makes it stop what a daemon has left running.
pub(crate) const RELEASE: &str = "release";
/// In the runtime directory: the [notes](crm_lrm::leftover) about running agents.
pub(crate) const AGENT_NOTES: &str = "agents";
const SCORE: &str = "/proc/self/oom_score_adj";

/// Signals that are meant for the daemon.
const PASSED_ON: [Signal; 6] = [
    Signal::SIGTERM,
    Signal::SIGINT,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];

struct Child {
    pid: Pid,
    socket: UnixStream,
    /// It has closed its end of the socket, as a process does some time before it can be reaped.
    has_disconnected: bool,
    /// None before its first heartbeat.
    silences: Option<Silences>,
    /// It was killed because it hung.
    is_hung: bool,
}

impl Child {
    fn new(pid: Pid, socket: UnixStream) -> Child {
        Child { pid, socket, has_disconnected: false, silences: None, is_hung: false }
    }

    fn heard(&mut self, now: Duration) {
        if let Some(stall) = self.silences.get_or_insert_with(|| Silences::new(now)).heard(now) {
            stalls::tell(&self.socket, stall);
        }
    }

    /// Notes on the disk that the daemon is silent, or no longer is.
    fn observe(&mut self, now: Duration, notebook: &Notebook) {
        let changes = WaitPidFlag::WSTOPPED | WaitPidFlag::WCONTINUED | WaitPidFlag::WNOHANG;
        match (waitid(Id::Pid(self.pid), changes), &mut self.silences) {
            (Ok(WaitStatus::Stopped(..)), Some(silences)) => silences.stopped(now),
            (Ok(WaitStatus::Continued(_)), Some(_)) => self.heard(now),
            _ => {}
        }
        if let Some(change) = self.silences.as_mut().and_then(|it| it.look(now, wall_ms())) {
            notebook.change(change);
        }
    }

    /// Tells the next daemon how this one has ended. One that never ran its main loop has recorded nothing.
    fn note_end(&self, now: Duration, end: End, running: &Running) {
        let (End::Exited(status) | End::Died(status)) = end;
        if let Some(silences) = &self.silences {
            let pause = silences.pause(now, wall_ms()).filter(|_| self.is_hung);
            Ending { status, was_hung: self.is_hung, stall: silences.stall(), pause }.save(running);
        }
    }
}

/// Watches over the daemon until it has ended. What the next one should record is left in `history` and `running`.
pub(crate) fn run(
    run_directory: &Path,
    node: &str,
    history: PathBuf,
    running: &Running,
) -> ExitCode {
    manager::detach_from_environment();
    match guard(run_directory, node, history, running) {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            crate::logging::say(&format!("crmd: the daemon cannot be supervised: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn guard(
    run_directory: &Path,
    node: &str,
    history: PathBuf,
    running: &Running,
) -> std::io::Result<u8> {
    // Before there is any other thread, which would take them.
    let mut signals: SigSet = PASSED_ON.into_iter().collect();
    signals.add(Signal::SIGCHLD);
    signals.thread_block()?;
    let signals = SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
    let settings = crm_sbd::Settings::new(&crm_sbd::settings::variables()?);
    settings.problems.iter().for_each(|problem| crate::logging::say(&format!("crmd: {problem}")));
    if let Some(reason) = life::forbids_start(&settings, node) {
        crate::logging::say(&format!("crmd: {reason}"));
        return Ok(1);
    }
    let node = settings.node.clone().unwrap_or_else(|| node.to_string());
    let delay = life::delay(&settings, uptime().unwrap_or(Duration::MAX));
    if !delay.is_zero() {
        let text = format!("crmd: SBD_DELAY_START: the daemon is started in {} s", delay.as_secs());
        crate::logging::notice(&text);
        crate::notify::start_is_delayed(delay);
    }
    let score = fs::read_to_string(SCORE).unwrap_or_default();
    // Without the right to it the supervisor is as likely to be chosen as any small process.
    let _ = fs::write(SCORE, "-1000");
    // The agents of a daemon that dies become children of this process, which thus learns their results.
    nix::sys::prctl::set_child_subreaper(true)?;
    let clock = Instant::now();
    let mut watch = Watch::new(delay);
    if let Some(left) = noted_lease(run_directory).filter(|left| !left.is_zero()) {
        // The process that waits to stop them does nothing beside a daemon, not even beside one that hangs.
        watch.inherit(left);
    }
    let mut life = Life::new(settings, crm_sbd::Trials::here(), &node, run_directory);
    let notebook = Notebook::start(history);
    let mut child: Option<Child> = None;
    let mut heart = Heartbeat::asked_for();
    // Set when the daemon has said that it ends as it should.
    let mut leaves: Option<Option<Duration>> = None;
    let mut was_started = false;
    loop {
        let mut is_new = false;
        while let Some(act) = watch.due(clock.elapsed()) {
            match act {
                Act::Start => {
                    child = Some(start(score.trim())?);
                    (is_new, was_started, leaves) = (true, true, None);
                }
                Act::Kill => {
                    crate::logging::say("crmd: the daemon hangs and is killed");
                    pass_on(&child, Signal::SIGKILL);
                    child.iter_mut().for_each(|child| child.is_hung = true);
                }
                Act::Release => release_after(None),
                Act::Exit { .. } => {}
            }
        }
        if life.look(clock.elapsed()) {
            crate::logging::say("crmd: a message on a disk of sbd asks this node to stop");
            watch.asked_to_end();
            pass_on(&child, Signal::SIGTERM);
        }
        watch.hurry(life.timeout());
        if let Some((child, news)) = child.as_ref().zip(life.news(is_new)) {
            report(&child.socket, &news);
        }
        let now = clock.elapsed();
        heart.beat(now);
        // A daemon that has announced its exit sends no more heartbeats.
        let silences =
            child.as_ref().and_then(|c| c.silences.as_ref()).filter(|_| leaves.is_none());
        let wake_at = silences.map_or(Duration::MAX, Silences::wake_at).min(watch.wake_at());
        let wait = wake_at.saturating_sub(now).min(heart.left(now));
        let wait = life.interval().map_or(wait, |at_most| wait.min(at_most));
        wait_for(&signals, child.as_mut(), wait);
        while let Some(said) = child.as_ref().and_then(|c| hear(&c.socket)) {
            match said {
                Said::Alive(health) => {
                    watch.heard(clock.elapsed(), health.quorate);
                    life.heard(clock.elapsed(), health);
                    child.iter_mut().for_each(|child| child.heard(clock.elapsed()));
                }
                Said::Pulse(pulse) => watch.felt(clock.elapsed(), pulse),
                Said::Leaves(back_within) => leaves = Some(back_within),
                Said::Instructed(instruction) => watch.instructed(clock.elapsed(), instruction),
            }
        }
        if let Some(child) = child.as_mut().filter(|_| leaves.is_none()) {
            child.observe(clock.elapsed(), &notebook);
        }
        while let Ok(Some(signal)) = signals.read_signal() {
            let signal = i32::try_from(signal.ssi_signo).ok().and_then(|s| s.try_into().ok());
            let Some(signal) = signal.filter(|s| *s != Signal::SIGCHLD) else { continue };
            if !matches!(signal, Signal::SIGUSR1 | Signal::SIGUSR2) {
                watch.asked_to_end();
                if !was_started {
                    return Ok(0);
                }
            }
            pass_on(&child, signal);
        }
        while let Some((pid, end)) = reap() {
            if child.as_ref().is_none_or(|c| c.pid != pid) {
                let (End::Exited(status) | End::Died(status)) = end;
                crm_lrm::leftover::record_exit(
                    &run_directory.join(AGENT_NOTES),
                    pid.as_raw(),
                    status,
                );
                continue;
            }
            // What it said last may not have been heard yet.
            while let Some(said) = child.as_ref().and_then(|c| hear(&c.socket)) {
                match said {
                    Said::Leaves(back_within) => leaves = Some(back_within),
                    Said::Instructed(instruction) => watch.instructed(clock.elapsed(), instruction),
                    Said::Alive(_) | Said::Pulse(_) => {}
                }
            }
            if let Some(child) = child.take() {
                child.note_end(clock.elapsed(), end, running);
            }
            let now = clock.elapsed();
            if let Some(Act::Exit { status, release_after: after }) = watch.ended(now, end) {
                after.into_iter().for_each(|after| {
                    note_lease(run_directory, after);
                    release_after(Some(after));
                });
                if let Some(back_within) = leaves.take() {
                    life.leave(back_within);
                } else if let Some(timeout) = life.timeout() {
                    crate::logging::say(&format!(
                        "crmd: the cluster has stopped uncleanly on this node: its watchdog resets it in {} s",
                        timeout.as_secs()
                    ));
                }
                return Ok(status);
            }
            watch.time_left(now).into_iter().for_each(|left| note_lease(run_directory, left));
            crate::logging::say("crmd: the daemon has died and is started again");
        }
    }
}

/// Waits for a signal or for a record from the daemon.
///
/// A closed socket is always ready, so it ends only one wait. Otherwise the supervisor would spin, with a watchdog at
/// real-time priority, and take the processor from the daemon whose exit it awaits.
fn wait_for(signals: &SignalFd, child: Option<&mut Child>, at_most: Duration) {
    let child = child.filter(|child| !child.has_disconnected);
    let mut all = vec![PollFd::new(signals.as_fd(), PollFlags::POLLIN)];
    all.extend(child.iter().map(|child| PollFd::new(child.socket.as_fd(), PollFlags::POLLIN)));

    let ms = u16::try_from(at_most.as_millis() + 1).unwrap_or(u16::MAX);
    // Interrupted or not, the next round looks at everything.
    let _ = poll(&mut all, PollTimeout::from(ms));

    let socket_events = all.get(1).and_then(PollFd::revents);
    if let Some((child, events)) = child.zip(socket_events) {
        child.has_disconnected = events.contains(PollFlags::POLLHUP);
    }
}

fn start(score: &str) -> std::io::Result<Child> {
    let (own, other) = UnixStream::pair()?;
    own.set_nonblocking(true)?;
    let mut command = Command::new("/proc/self/exe");
    manager::share_with(&mut command);
    let child = command
        .arg0("crmd")
        .args([GUARDED, &getpid().to_string(), score])
        .stdin(Stdio::from(std::os::fd::OwnedFd::from(other)))
        .spawn()?;
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap_or_default());
    Ok(Child::new(pid, own))
}

fn pass_on(child: &Option<Child>, signal: Signal) {
    if let Some(child) = child {
        // It may have ended just now.
        let _ = kill(child.pid, signal);
    }
}

/// A process that has ended.
fn reap() -> Option<(Pid, End)> {
    loop {
        return match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            // What a panic ends with.
            Ok(WaitStatus::Exited(pid, 101)) => Some((pid, End::Died(101))),
            Ok(WaitStatus::Exited(pid, status)) => {
                Some((pid, End::Exited(u8::try_from(status & 0xff).unwrap_or(1))))
            }
            Ok(WaitStatus::Signaled(pid, signal, _)) => {
                Some((pid, End::Died(u8::try_from(128 + signal as i32).unwrap_or(255))))
            }
            Err(Errno::EINTR) => continue,
            _ => None,
        };
    }
}

/// Has a process of its own stop what the daemon has left running.
fn release_after(after: Option<Duration>) {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("crmd").arg(RELEASE).stdin(Stdio::null()).process_group(0);
    command.args(after.map(|after| after.as_millis().to_string()));
    if let Err(error) = command.spawn() {
        crate::logging::say(&format!(
            "crmd: cannot stop the resources that the daemon left running: {error}"
        ));
    }
}

/// The supervisor takes its signals from a descriptor and has them blocked; its children inherit that.
pub(crate) fn unblock_signals() {
    // It cannot fail with a set that is valid.
    let _ = SigSet::all().thread_unblock();
}

/// Begins the life of the daemon as a child of its supervisor.
pub(crate) fn attach(supervisor: &str, score: &str) -> Result<Supervisor, String> {
    manager::detach_from_environment();
    let only = "only the daemon's own supervisor starts it in this way; use 'crmd'";
    let link = Supervisor::take().map_err(|_| only.to_string())?;
    unblock_signals();
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).map_err(|e| e.to_string())?;
    if getppid().to_string() != supervisor {
        return Err("the supervisor has exited".into());
    }
    // The supervisor's own is not meant for the daemon, and even less for its agents.
    let _ = fs::write(SCORE, score);
    Ok(link)
}

const LEASE: &str = "lease";

/// Tells the next daemon how long it has to join the others before it must stop what it finds.
fn note_lease(run_directory: &Path, left: Duration) {
    let Some(now) = uptime() else { return };
    // Without the note the next daemon has the least time.
    let _ = fs::write(run_directory.join(LEASE), (now + left).as_millis().to_string());
}

/// What is left of the time that [`note_lease`] has noted.
fn noted_lease(run_directory: &Path) -> Option<Duration> {
    let until = fs::read_to_string(run_directory.join(LEASE)).ok()?.trim().parse().ok()?;
    Some(Duration::from_millis(until).saturating_sub(uptime()?))
}

/// The same for the daemon: the note holds for one.
pub(crate) fn take_lease(run_directory: &Path) -> Option<Duration> {
    let left = noted_lease(run_directory);
    let _ = fs::remove_file(run_directory.join(LEASE));
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_supervisor_sleeps_while_a_daemon_that_has_closed_its_socket_exits() {
        let signals = SignalFd::new(&SigSet::empty()).unwrap();
        let (own, other) = UnixStream::pair().unwrap();
        let mut child = Child::new(getpid(), own);
        // Unlike a drop, this has its effect even while a process that another test starts has the descriptor.
        other.shutdown(std::net::Shutdown::Both).unwrap();
        wait_for(&signals, Some(&mut child), Duration::from_secs(60));

        let limit = Duration::from_millis(50);
        let start = Instant::now();
        wait_for(&signals, Some(&mut child), limit);
        assert!(start.elapsed() >= limit);
    }
}
