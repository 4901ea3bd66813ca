//! The daemon of this node: starting it, and waiting for it and for the cluster.

use std::os::unix::process::CommandExt as _;
use std::process::{Command as Process, Stdio};
use std::time::{Duration, Instant};

use crm_api::proto::StateReply;
use crm_client::access::{Access, AccessError, socket_path};
use crm_client::systemd;
use crm_client::{Client, Error, WAIT};
use crm_language::message::Message;
use crm_lrm::neighbors;
use nix::fcntl::{Flock, FlockArg};

use crate::printer::Printer;
use crate::progress::Progress;
use crate::session::{Failure, Outcome, Session};

/// How long a supervisor may take to restart a daemon that has crashed.
const SUCCESSOR_WITHIN: Duration = Duration::from_secs(10);

/// Waits until the cluster is idle.
///
/// # Errors
/// It does not become idle in time, or there is no cluster.
pub fn wait_idle(session: &mut Session) -> Outcome {
    if session.access.is_live() { idle_within(session, WAIT) } else { Ok(()) }
}

/// Waits until the running cluster is idle.
pub fn idle_within(session: &mut Session, limit: Duration) -> Outcome {
    Ok(wait_with_progress(&session.printer, session.access.as_mut(), limit)?)
}

/// The same; a terminal shows what is left to do, and Ctrl-C ends the wait.
pub(crate) fn wait_with_progress(
    printer: &Printer,
    access: &mut dyn Access,
    limit: Duration,
) -> crm_client::Result<()> {
    let line = Progress::begin(printer, "waiting for the cluster");
    if !line.is_shown() {
        return Ok(access.state(Some(limit)).map(drop)?);
    }
    let begin = Instant::now();
    loop {
        let left = limit.saturating_sub(begin.elapsed());
        match access.state(Some(left.min(Duration::from_millis(300)))) {
            Err(AccessError::TimedOut(_)) if crm_client::sys::interrupted() => {
                return Err(Error::Interrupted);
            }
            Err(AccessError::TimedOut(_)) if begin.elapsed() < limit => {}
            outcome => return Ok(outcome.map(drop)?),
        }
        // A user who may not read the status can still wait.
        let Ok(overview) = Client::new(access).overview() else { continue };
        let steps = overview.plan.steps;
        let next = steps.first().map_or(String::new(), |s| format!(", now: {}", s.text));
        line.say(format!("waiting for the cluster: {} steps left{next}", steps.len()));
    }
}

/// [`start_here`] for a node that should have a cluster.conf. With `wait_for_all`, the daemon has no quorum until it
/// has seen every node once.
pub fn start_local(session: &mut Session, wait_for_all: bool) -> Outcome {
    if session.access.is_live() && session.access.state(None).is_ok() {
        return start_here(session);
    }
    // The service manager would skip the unit without an error.
    if crm_client::paths::is_in_no_cluster() {
        return Err(not_in_cluster());
    }
    if !wait_for_all {
        return start_here(session);
    }
    let flag = socket_path().with_file_name("wait-for-all");
    let created = flag
        .parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| std::fs::write(&flag, ""));
    created.map_err(|error| format!("{}: {error}", flag.display()))?;
    start_here(session).inspect_err(|_| _ = std::fs::remove_file(&flag))
}

fn not_in_cluster() -> Failure {
    let conf = crm_client::paths::cluster_conf();
    Message::error(format!("this machine is not in a cluster: there is no {}", conf.display()))
        .help("'crm cluster init' creates one, 'crm cluster join' joins one, and 'crm cluster import' takes over from Pacemaker")
        .into()
}

/// Waits while systemd is about to start the daemon, as after a restart of Corosync. Returns the rest of `limit`.
pub fn wait_for_unit(session: &mut Session, limit: Duration) -> Duration {
    let (begin, mut left) = (Instant::now(), limit);
    while matches!(session.access.state(None), Err(AccessError::NoDaemon { .. }))
        && !systemd::property("crm.service", "Job").is_empty()
        && !left.is_zero()
        && !crm_client::sys::interrupted()
    {
        std::thread::sleep(Duration::from_millis(100));
        left = limit.saturating_sub(begin.elapsed());
    }
    left
}

/// Whether the last daemon has been an active member, and has not handed over its resources.
pub fn has_left_resources() -> bool {
    socket_path().with_file_name(crm_api::MEMBER_FILE).exists()
}

/// Starts the daemon of this node and waits until it answers.
pub fn start_here(session: &mut Session) -> Outcome {
    if session.access.is_live() && session.access.state(None).is_ok() {
        session.note("the cluster runs here already");
        return Ok(());
    }
    if neighbors::conflicts_with_pacemaker(&crm_client::paths::cluster_conf()) {
        let text = format!("not started: {}", neighbors::PACEMAKER_RUNS);
        return Err(Message::error(text).help(neighbors::PACEMAKER_HELP).into());
    }
    if std::path::Path::new("/run/systemd/system").is_dir() && has_unit() {
        service("start")?;
        // The unit for the Corosync engine is skipped even if there is a corosync.conf.
        if !crm_client::paths::cluster_conf().exists()
            && systemd::property("crm.service", "ConditionResult") == "no"
        {
            return Err(not_in_cluster());
        }
        // That does nothing while the previous daemon is still exiting, because its unit is still active.
        return wait_until_up(session, Duration::from_secs(30), || service("start"));
    }
    let wrong = |what: &str, e: std::io::Error| Failure::from(format!("{what}: {e}"));
    // What it has to say before it writes a log of its own.
    let said = socket_path().with_file_name("crmd.err");
    let directory = said.parent().map_or(Ok(()), std::fs::create_dir_all);
    let errors = directory.and_then(|()| std::fs::File::create(&said));
    let errors = errors.map_err(|e| wrong(&said.display().to_string(), e))?;
    let own = std::env::current_exe().map_err(|e| wrong("own executable", e))?;
    let mut daemon = Process::new(own)
        .arg("crmd")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(errors)
        // Ctrl-C in this terminal is not meant for it.
        .process_group(0)
        .spawn()
        .map_err(|e| wrong("the daemon cannot be started", e))?;
    let mut has_rival = false;
    wait_until_up(session, Duration::from_secs(30), || {
        if !matches!(daemon.try_wait(), Ok(Some(_))) {
            return Ok(());
        }
        // A supervisor was faster; its daemon will answer.
        has_rival = has_rival || is_locked();
        if has_rival {
            return Ok(());
        }
        let why = std::fs::read_to_string(&said).unwrap_or_default();
        Err(format!("the daemon does not start: {}", why.trim().trim_start_matches("crmd: "))
            .into())
    })
}

/// Whether a daemon of this node holds the lock that only one can have.
pub(crate) fn is_locked() -> bool {
    let file = std::fs::File::open(socket_path().with_file_name("crmd.lock"));
    file.is_ok_and(|file| Flock::lock(file, FlockArg::LockSharedNonblock).is_err())
}

/// Whether the system's service manager has a unit for us.
pub fn has_unit() -> bool {
    crm_lrm::systemd::is_native("crm.service")
}

/// Lets a node that has just become one start the cluster with the machine, where the system can do that.
pub fn start_at_boot(session: &mut Session) {
    if !std::path::Path::new("/run/systemd/system").is_dir() || !has_unit() {
        return;
    }
    let done = Process::new("systemctl").args(["enable", "--quiet", "crm.service"]).status();
    if !done.is_ok_and(|status| status.success()) {
        session.warn(
            "the cluster will not start with this machine: 'crm cluster enable' shows the reason",
        );
    }
}

/// Asks the service manager.
pub fn service(action: &str) -> Outcome {
    match Process::new("systemctl").args([action, "crm.service"]).status() {
        Ok(s) if s.success() => Ok(()),
        Ok(s) => Err(Message::error(format!("systemctl {action} crm.service failed ({s})"))
            .help("'journalctl -u crm' may show the reason")
            .into()),
        Err(e) => Err(format!("systemctl {action} crm.service: {e}").into()),
    }
}

/// Waits for the end of a daemon; false if it has not come in time, or nobody waits any longer. A
/// supervisor may be faster than this loop: another incarnation has an end behind it.
pub fn has_ended(session: &mut Session, incarnation: &str, limit: Duration) -> bool {
    let _line = Progress::begin(&session.printer, "waiting for the daemon to end");
    let end = Instant::now() + limit;
    // While it stops it answers nothing else any more.
    let mut is_there = || match session.access.state(None) {
        Ok(state) => state.incarnation == incarnation,
        Err(error) => !matches!(error, AccessError::NoDaemon { .. }),
    };
    while is_there() {
        if Instant::now() >= end || crm_client::sys::interrupted() {
            return false;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    true
}

/// Stops the daemon of this node, and waits for that. A daemon that crashes meanwhile is restarted by its supervisor, and
/// knows nothing of the request.
///
/// # Errors
/// It has not stopped within `limit`, or has exited without handing over its resources.
pub fn stop(session: &mut Session, before: &StateReply, limit: Duration) -> Outcome {
    let end = Instant::now() + limit;
    let mut incarnation = before.incarnation.clone();
    loop {
        session.access.shutdown(None)?;
        if !has_ended(session, &incarnation, end.saturating_duration_since(Instant::now())) {
            let text = "the cluster has not stopped here yet: resources are still being moved away";
            return Err(Message::error(text)
                .help("the cluster is still working on it; 'crm status' shows the progress")
                .into());
        }
        let Some(next) = successor(session)? else { return Ok(()) };
        session.warn("the daemon has crashed during the stop and was restarted: stopping it again");
        incarnation = next;
    }
}

/// The incarnation of the daemon that replaces one that has crashed; none if it has left the cluster cleanly.
fn successor(session: &mut Session) -> Result<Option<String>, Failure> {
    let end = Instant::now() + SUCCESSOR_WITHIN;
    while has_left_resources() {
        if let Ok(state) = session.access.state(None) {
            return Ok(Some(state.incarnation));
        }
        if Instant::now() >= end {
            let text =
                "the daemon has exited without a clean stop: resources may still run on this node";
            return Err(Message::error(text)
                .help("see 'crm corosync log' for the reason, then 'crm cluster start' and stop it again")
                .into());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(None)
}

/// How long the others wait for a daemon that is restarted before they take its node for lost.
pub const RESTART_WITHIN: Duration = Duration::from_secs(120);

/// Waits until this node is in step with those that it was with: who restarts the next node before
/// that takes the quorum away.
pub fn wait_for_members(session: &mut Session, names: &[String]) -> Outcome {
    let _line = Progress::begin(&session.printer, "waiting for the other members");
    let end = Instant::now() + RESTART_WITHIN / 2;
    loop {
        let state = match session.access.state(None) {
            // The supervisor replaces a daemon that has crashed, or has stalled without quorum.
            Err(AccessError::NoDaemon { .. } | AccessError::Lost(_))
                if Instant::now() < end && !crm_client::sys::interrupted() =>
            {
                std::thread::sleep(Duration::from_millis(50));
                continue;
            }
            state => state?,
        };
        let is_there = |name: &&String| {
            state.members.iter().any(|m| m.name == **name && m.online && !m.pending)
        };
        let missing: Vec<&str> =
            names.iter().filter(|n| !is_there(n)).map(String::as_str).collect();
        if missing.is_empty() {
            return Ok(());
        }
        if Instant::now() >= end || crm_client::sys::interrupted() {
            let text = format!("the daemon runs, but not yet with {}", missing.join(", "));
            return Err(Message::error(text).help("'crm status' shows the reason").into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until the daemon answers; `still` says why it will not.
pub fn wait_until_up(
    session: &mut Session,
    limit: Duration,
    mut still: impl FnMut() -> Outcome,
) -> Outcome {
    let _line = Progress::begin(&session.printer, "waiting for the daemon");
    let end = Instant::now() + limit;
    loop {
        match session.access.state(None) {
            Ok(_) => return Ok(()),
            // The connection may have reached a daemon that was exiting.
            Err(AccessError::NoDaemon { .. } | AccessError::Lost(_))
                if Instant::now() < end && !crm_client::sys::interrupted() =>
            {
                still()?;
                std::thread::sleep(Duration::from_millis(50));
            }
            Err(e) => return Err(e.into()),
        }
    }
}
