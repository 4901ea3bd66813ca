//! Follows the state of DRBD, from the first monitor of a DRBD resource on, whichever agent manages it.
//!
//! The output of `drbdsetup events2` is only the signal to read the whole state again, so that a lost event cannot leave a wrong
//! state. After a change, the resource's monitor runs at once, and sets the promotion score.
//!
//! A disk that stalls causes no event, so the state is also read periodically, for its [counters](crm_drbd::stall).

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use crm_drbd::stall::{self, Watch};
use crm_drbd::{Disk, Status, conditions};
use crm_scalar::condition::Condition;
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::operation::Operation;

/// Events come in bursts.
const SETTLE: Duration = Duration::from_millis(50);
/// How often the state is read during a resynchronization, which sends no events, or after a failure.
const BUSY_PERIOD: Duration = Duration::from_secs(2);
/// How often it is read while a resource is up.
const SAMPLE_PERIOD: Duration = Duration::from_secs(3);
/// How often it is read otherwise, and how often the settings are read if there is no event.
const IDLE_PERIOD: Duration = Duration::from_secs(30);
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The events that have none of these, such as a new role, are part of a move and must not compete with it.
const URGENT: [&str; 6] =
    ["suspended:", "disk:", "connection:", "replication:", "quorum:", "destroy "];
const ONE_PERCENT: u16 = 100;

/// The resources that are up, or why that is not known.
pub(super) type Reading = Result<Vec<Status>, String>;

/// The DRBD resource that an operation monitors.
pub(super) fn monitored_by(operation: &Operation) -> Option<&str> {
    let is_monitor = operation.action == "monitor" && operation.agent.kind == crm_drbd::AGENT;
    operation.params.get(crm_drbd::PARAMETER).filter(|_| is_monitor).map(String::as_str)
}

pub(super) fn conditions(reading: &Reading, name: &str) -> Vec<Condition> {
    match reading {
        Ok(all) => find(all, name).map(conditions::of).unwrap_or_default(),
        Err(reason) => vec![conditions::unknown(name, reason)],
    }
}

/// Whether a notification leaves the built-in agent nothing to do that the events do not cause anyway. A move waits for four of
/// them, and a failover for six.
pub(super) fn is_needless(reading: &Reading, params: &BTreeMap<String, String>) -> bool {
    let value = |name: &str| params.get(name).map_or("", String::as_str);
    let status = reading.as_ref().ok().and_then(|all| find(all, value(crm_drbd::PARAMETER)));
    let Some(status) = status.filter(|it| it.disk() == Disk::UpToDate) else {
        return false;
    };
    let is_default = |name| matches!(value(name), "" | "false");
    // A secondary drops a fenced peer when it is promoted.
    let drops_peer =
        status.primary && !value(&format!("CRM_meta_{}", crm_drbd::FENCED_NODES)).is_empty();
    let task = value("CRM_meta_notify_operation");
    (matches!(task, "promote" | "demote") || task == "stop" && !drops_peer)
        && ["stop_outdates_secondary", "remove_master_score_if_peer_primary"]
            .into_iter()
            .all(is_default)
}

fn find<'a>(all: &'a [Status], name: &str) -> Option<&'a Status> {
    all.iter().find(|it| it.name == name)
}

/// Whether a score may have to change. The roles do not count: a monitor would only delay the move that changes them.
fn is_news(before: &[Status], after: &[Status], name: &str) -> bool {
    let essence = |all| {
        let mut status = find(all, name)?.clone().rounded(u16::MAX);
        let differs = status.differing_kib().is_some();
        for peer in &mut status.peers {
            peer.primary = false;
            peer.volumes.iter_mut().for_each(|volume| volume.out_of_sync_kib = None);
        }
        Some((status.volumes, status.peers, differs))
    };
    essence(before) != essence(after)
}

/// Adds what only an observer of both states knows.
fn continued(before: &[Status], status: Status, now: Option<i64>) -> Status {
    let earlier = find(before, &status.name).filter(|_| !status.has_good_peer());
    let isolated_since =
        earlier.and_then(|it| if it.has_good_peer() { now } else { it.isolated_since });
    Status { isolated_since, ..status.rounded(ONE_PERCENT) }
}

fn marks(all: &[Status]) -> Vec<String> {
    let stalls = all.iter().flat_map(|status| &status.stalls);
    stalls
        .filter(|disk| disk.are_peers_working)
        .map(|disk| stall::mark(stall::MAJOR, disk.minor))
        .collect()
}

/// What one reading leaves to the next.
#[derive(Default)]
struct Memory {
    settings: Option<Settings>,
    watch: Watch,
}

/// The output of `drbdsetup show`.
struct Settings {
    text: String,
    read_at: Instant,
}

pub(super) struct Follower {
    pub environment: BTreeMap<OsString, OsString>,
}

impl Follower {
    /// Never returns. With each reading, `publish` gets a test for the names of the resources that have changed.
    pub(super) async fn run(&self, publish: impl Fn(Reading, &dyn Fn(&str) -> bool)) {
        let mut known = Vec::new();
        let mut events = None;
        let mut memory = Memory::default();
        loop {
            let reading = if Path::new(crm_drbd::MODULE).exists() {
                if events.is_none() {
                    // Without it, the state is read every few seconds.
                    events = self.start(&["events2", "all"], Stdio::null()).await.ok();
                }
                let mut query = std::pin::pin!(self.query(&mut memory));
                match timeout(QUERY_TIMEOUT, &mut query).await {
                    Ok(reading) => reading,
                    // Further processes would hang in the kernel too.
                    Err(_) => {
                        publish(Err("drbdsetup does not answer".into()), &|_| false);
                        query.await
                    }
                }
            } else {
                events = None;
                Ok(Vec::new())
            };
            let now = SystemTime::UNIX_EPOCH.elapsed().ok().map(|it| it.as_secs().cast_signed());
            let reading: Reading =
                reading.map(|all| all.into_iter().map(|it| continued(&known, it, now)).collect());
            let latest = reading.as_ref().unwrap_or(&known).clone();
            let is_busy = reading.is_err()
                || latest.iter().flat_map(|it| &it.peers).any(|it| it.progress().is_some());
            self.mark_stalls(&known, reading.as_deref().unwrap_or_default());
            publish(reading, &|name| is_news(&known, &latest, name));
            known = latest;

            let period = if is_busy {
                BUSY_PERIOD
            } else if known.is_empty() {
                IDLE_PERIOD
            } else {
                SAMPLE_PERIOD
            };
            let may_have_changed = await_events(&mut events, period).await;
            memory
                .settings
                .take_if(|settings| may_have_changed || settings.read_at.elapsed() >= IDLE_PERIOD);
        }
    }

    async fn query(&self, memory: &mut Memory) -> Reading {
        // A reading that fails leaves nothing for the next one.
        let Memory { settings, mut watch } = std::mem::take(memory);
        let (state, settings) =
            tokio::join!(self.output(&crm_drbd::QUERY), self.read_settings(settings));
        let state = state?;
        let settings = settings?;

        let mut all = crm_drbd::read(&state);
        for status in &mut all {
            status.risks = crm_drbd::risks::read(&settings.text, &status.name);
        }
        watch.observe(&state, &mut all, Instant::now().into_std());

        *memory = Memory { settings: Some(settings), watch };
        Ok(all)
    }

    async fn read_settings(&self, known: Option<Settings>) -> Result<Settings, String> {
        if let Some(settings) = known {
            return Ok(settings);
        }
        let text = self.output(&crm_drbd::SETTINGS_QUERY).await?;
        Ok(Settings { text, read_at: Instant::now() })
    }

    /// Renews the [marks](stall::mark) for the agents, and removes those that no longer apply.
    fn mark_stalls(&self, before: &[Status], after: &[Status]) {
        let Some(directory) = self.environment.get(OsStr::new("CRM_RUN_DIR")) else { return };
        let directory = Path::new(directory);
        let current = marks(after);

        for name in marks(before).iter().filter(|name| !current.contains(name)) {
            // A mark that stays expires.
            let _ = std::fs::remove_file(directory.join(name));
        }
        for name in &current {
            if let Err(error) = std::fs::write(directory.join(name), "") {
                tracing::warn!(%error, name, "cannot inform the agents of a stalled disk");
            }
        }
    }

    async fn output(&self, arguments: &[&str]) -> Result<String, String> {
        let output =
            async { self.start(arguments, Stdio::piped()).await?.wait_with_output().await };
        let output = output.await.map_err(|error| format!("drbdsetup: {error}"))?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(format!("drbdsetup failed: {}", crate::output::last_line(&output.stderr))),
        }
    }

    async fn start(&self, arguments: &[&str], stderr: Stdio) -> std::io::Result<Child> {
        let mut command = Command::new("drbdsetup");
        command.args(arguments).env_clear().envs(&self.environment).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(stderr);
        // Starting a program waits for the disk.
        tokio::task::spawn_blocking(move || command.spawn()).await?
    }
}

/// Returns when the state is to be read again. The result is false if DRBD is known to have had no event.
async fn await_events(events: &mut Option<Child>, period: Duration) -> bool {
    let mut has_had_event = false;
    let (mut buffer, mut due) = (vec![0; 16 << 10], Instant::now() + period);
    while let Some(pipe) = events.as_mut().and_then(|child| child.stdout.as_mut()) {
        match timeout_at(due, pipe.read(&mut buffer)).await {
            Err(_) => return has_had_event,
            Ok(Ok(length @ 1..)) => {
                has_had_event = true;
                let text = String::from_utf8_lossy(&buffer[..length]);
                let is_urgent = URGENT.iter().any(|word| text.contains(word));
                due = due.min(Instant::now() + if is_urgent { SETTLE } else { BUSY_PERIOD });
            }
            Ok(_) => *events = None,
        }
    }
    sleep(BUSY_PERIOD).await;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(words: &str) -> Vec<Status> {
        crm_drbd::read(&crm_drbd::example(words))
    }

    #[test]
    fn disks_and_connections_are_news_but_roles_and_progress_are_not() {
        let words = "Secondary SyncTarget Primary Inconsistent UpToDate";
        let is_news = |after: &[Status]| is_news(&state(words), after, "r0");
        assert!(is_news(&state("Secondary Connected Primary UpToDate UpToDate")) && is_news(&[]));
        assert!(!is_news(&state("Primary SyncTarget Secondary Inconsistent UpToDate")));
        assert!(!is_news(&crm_drbd::read(&crm_drbd::example(words).replace("600", "100"))));
    }

    #[test]
    fn the_agent_gets_the_notifications_that_it_acts_on() {
        for (role, parameters, expected) in [
            ("Primary", "CRM_meta_notify_operation=demote", true),
            ("Primary", "CRM_meta_notify_operation=start", false),
            ("Primary", "CRM_meta_notify_operation=stop CRM_meta_fenced_uname=n2", false),
            ("Secondary", "CRM_meta_notify_operation=stop CRM_meta_fenced_uname=n2", true),
            ("Secondary", "CRM_meta_notify_operation=promote stop_outdates_secondary=1", false),
            ("Secondary", "CRM_meta_notify_operation=promote drbd_resource=unknown", false),
        ] {
            let pairs = ["drbd_resource=r0"]
                .into_iter()
                .chain(parameters.split(' '))
                .filter_map(|it| it.split_once('='));
            let params = pairs.map(|(name, value)| (name.into(), value.into())).collect();

            let reading = Ok(state(&format!("{role} Connected Secondary UpToDate UpToDate")));
            assert_eq!(is_needless(&reading, &params), expected, "{parameters}");
        }
    }

    #[test]
    fn a_stall_is_marked_only_while_the_peers_work() {
        let directory = tempfile::tempdir().unwrap();
        let environment = BTreeMap::from([("CRM_RUN_DIR".into(), directory.path().into())]);
        let follower = Follower { environment };

        let mut known = Vec::new();
        for are_peers_working in [false, true, true, false] {
            let mut latest = state("Primary Connected Secondary UpToDate UpToDate");
            latest[0].stalls.push(crm_drbd::Stall { volume: 0, minor: 3, are_peers_working });
            follower.mark_stalls(&known, &latest);

            assert_eq!(directory.path().join("stalled-147:3").exists(), are_peers_working);
            known = latest;
        }
    }

    #[test]
    fn only_an_observed_loss_of_the_peer_has_a_time() {
        let (well, alone) = (
            "Secondary Connected Primary UpToDate UpToDate",
            "Secondary Connecting Unknown UpToDate DUnknown",
        );
        let mut known = Vec::new();
        let times =
            [(alone, 1), (well, 2), (alone, 3), (alone, 4), (well, 5)].map(|(words, now)| {
                known = vec![continued(&known, state(words).remove(0), Some(now))];
                known[0].isolated_since
            });
        assert_eq!(times, [None, None, Some(3), Some(3), None]);
    }
}
