//! The right of this machine to live: its watchdog, and its slots on the disks of sbd.
//!
//! The watchdog is armed when the daemon asks for it, or when most of the disks that are configured can be
//! read, and from then on until the daemon has ended as it should.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crm_sbd::permission::{Permission, handover_time};
use crm_sbd::settings::DelayStart;
use crm_sbd::slots::is_majority;
use crm_sbd::watcher::SlotUse;
use crm_sbd::{
    Disk, Fate, Message, News, Settings, Timeouts, Trials, Tried, Verdict, Watchdog, Watchers,
};
use crmd_core::controller::{self, Health};

use crate::logging::{notice, say};

/// This file exists from when the watchdog is armed until it is disarmed, across supervisors.
const HANDED_OVER: &str = "watchdog";
/// More than the others wait for a daemon that has said that it will be back.
const MARGIN: Duration = Duration::from_secs(10);
/// How often the disks are asked for news before there is a watchdog.
const LOOK: Duration = Duration::from_secs(1);
/// Shorter times would reset machines that are only busy.
const SHORTEST: Duration = Duration::from_secs(3);
const PATIENCE: Duration = Duration::from_secs(3);

/// Why the others cannot count on the watchdog of a node with disks.
const BY_DISKS: &str = "with SBD_DEVICE this node keeps running as long as it can read its disks, regardless of \
                        stonith-watchdog-timeout; fence it through the disks (stonith:external/sbd), and set that \
                        to 0";

const STARVING: &str = "crmd: the watchdog is no longer fed: the daemon reports no quorum, or does not respond. \
                        Unless that changes, this machine is reset within the watchdog's timeout";

/// All that the supervisor has to do with watchdogs and disks.
pub(super) struct Life {
    settings: Settings,
    trials: Trials,
    note: PathBuf,
    disks: Option<Watchers>,
    /// The times of each disk that has been read.
    times: BTreeMap<usize, Timeouts>,
    /// What is wrong with a disk.
    troubles: BTreeMap<usize, String>,
    armed: Option<(Watchdog, Permission)>,
    /// Why the watchdog cannot be armed. It is not tried again.
    refused: Option<String>,
    /// This node has given up its slots, because it could not obey a message.
    has_released_slots: bool,
    is_wanted: bool,
    /// The daemon's last report permitted feeding.
    has_quorum: bool,
    /// Neither quorum nor the disks permit feeding: the others may already count on a reset.
    is_starving: bool,
    /// The last verdict, so that a change is logged.
    is_fed: bool,
    told: controller::Watchdog,
}

impl Life {
    /// Nothing is armed yet. The disks are opened.
    pub(super) fn new(
        settings: Settings,
        trials: Trials,
        node: &str,
        run_directory: &Path,
    ) -> Life {
        let disks = (!settings.devices.is_empty()).then(|| Watchers::new(&settings.devices, node));
        Life {
            settings,
            trials,
            note: run_directory.join(HANDED_OVER),
            disks,
            times: BTreeMap::new(),
            troubles: BTreeMap::new(),
            armed: None,
            refused: None,
            has_released_slots: false,
            is_wanted: false,
            has_quorum: false,
            is_starving: false,
            is_fed: true,
            told: controller::Watchdog::default(),
        }
    }

    /// How soon something has to be done.
    pub(super) fn interval(&self) -> Option<Duration> {
        match &self.armed {
            Some((dog, _)) => Some(Permission::interval(dog.timeout())),
            None => self.disks.as_ref().map(|_| LOOK),
        }
    }

    /// The time-out of the armed watchdog.
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.armed.as_ref().map(|(dog, _)| dog.timeout())
    }

    /// The daemon has said that it lives.
    pub(super) fn heard(&mut self, now: Duration, health: Health) {
        // An inherited watchdog must be fed even if the cluster no longer asks for one.
        let inherits = || self.armed.is_none() && self.disks.is_none() && self.note.exists();
        self.is_wanted |= health.guarded || (health.quorate && inherits());
        let quorate = health.permits_feeding(self.disks.is_some());
        self.has_quorum = quorate;
        if let Some((_, permission)) = &mut self.armed {
            permission.record_quorum(now, quorate);
        } else if self.is_wanted
            || (health.needs_watchdog(self.disks.is_some()) && self.has_tried_disks())
        {
            self.arm(now, quorate);
        }
    }

    /// Whether every disk has been read, and with it its timeouts, or has failed.
    fn has_tried_disks(&self) -> bool {
        let is_tried = |disk| self.times.contains_key(&disk) || self.troubles.contains_key(&disk);
        (0..self.settings.devices.len()).all(is_tried)
    }

    /// Hears the disks, and feeds the watchdog if it may. True: this node was told to stop its cluster.
    pub(super) fn look(&mut self, now: Duration) -> bool {
        let news: Vec<(usize, News)> = self.disks.iter().flat_map(Watchers::news).collect();
        let mut stops = false;
        for (disk, news) in news {
            match news {
                News::Ready(times) => _ = self.times.insert(disk, times),
                News::Trouble(text) => {
                    if self.troubles.insert(disk, text.clone()).as_ref() != Some(&text) {
                        say(&format!("crmd: {text}"));
                    }
                }
                News::Read => self.was_read(now, disk),
                News::Told(message) => match Fate::of(message) {
                    Some(fate) => {
                        return self.end(fate, "a fencing message was found on an SBD disk");
                    }
                    None => {
                        stops |= message == Message::Exit;
                        self.was_read(now, disk);
                    }
                },
            }
        }
        if self.armed.is_none() && is_majority(self.times.len(), self.settings.devices.len()) {
            self.arm(now, false);
        }
        let Some((dog, permission)) = &mut self.armed else { return stops };
        let verdict = permission.verdict(now);
        let disks = self.settings.devices.len();
        let has_lost_disks = disks > 0 && !is_majority(disks - self.troubles.len(), disks);
        self.is_starving = verdict == Verdict::Starve || (has_lost_disks && !self.has_quorum);
        let is_fed = verdict == Verdict::Feed;
        if std::mem::replace(&mut self.is_fed, is_fed) != is_fed && verdict != Verdict::End {
            match is_fed {
                true => notice("crmd: the watchdog is fed again"),
                false => say(STARVING),
            }
        }
        match verdict {
            Verdict::Feed => {
                if let Err(error) = dog.feed() {
                    say(&format!(
                        "crmd: the watchdog cannot be fed, and will reset this machine: {error}"
                    ));
                }
            }
            Verdict::Starve => {}
            Verdict::End => {
                let fate = self.settings.fate;
                return self.end(fate, "it has neither quorum nor most of its disks");
            }
        }
        stops
    }

    fn was_read(&mut self, now: Duration, disk: usize) {
        self.troubles.remove(&disk);
        if let Some((_, permission)) = &mut self.armed {
            permission.record_disk_read(now, disk);
        }
    }

    fn arm(&mut self, now: Duration, quorate: bool) {
        if self.refused.is_some() {
            return;
        }
        // What the nodes have agreed on counts more than what one of them has in a file.
        let agreed = self.times.values().map(|times| times.watchdog).min();
        let timeout = agreed.unwrap_or(self.settings.timeout).max(SHORTEST);
        let armed = match &self.settings.watchdog {
            None => {
                Err(("SBD_WATCHDOG_DEV specifies that this machine has no watchdog".into(), false))
            }
            Some(path) => Watchdog::arm(path, timeout, self.settings.sets_timeout)
                .and_then(|dog| dog.proven(path, &self.trials))
                .map_err(|error| (error.to_string(), error.is_busy())),
        };
        let (slots, is_busy) = match armed {
            Ok(dog) => {
                notice(&format!(
                    "crmd: the watchdog is armed: without quorum this machine is reset within {} s",
                    2 * dog.timeout().as_secs()
                ));
                if self.trials.result(dog.identity()) == Tried::Never {
                    notice(
                        "crmd: the watchdog has not been tested yet: see 'crm sbd test-watchdog'",
                    );
                }
                crm_sbd::feed_in_time();
                let disks = self.settings.devices.len();
                let heeds = self.settings.heeds_cluster;
                let mut permission = Permission::new(now, dog.timeout(), disks, heeds);
                permission.record_quorum(now, quorate);
                for (disk, times) in &self.times {
                    // It was read just now. To take a slot needs a moment.
                    permission.record_disk_read(now + 2 * times.allocate, *disk);
                }
                self.armed = Some((dog, permission));
                let slots = if self.note.exists() { SlotUse::Resume } else { SlotUse::Clear };
                self.note_armed();
                (slots, false)
            }
            Err((reason, is_busy)) => {
                say(&format!("crmd: this node cannot fence itself: {reason}"));
                self.refused = Some(reason);
                self.has_released_slots = !is_busy;
                (SlotUse::Release, is_busy)
            }
        };
        // The slot may be that of the program that has the watchdog.
        if let Some(disks) = self.disks.as_ref().filter(|_| !is_busy) {
            disks.begin(slots);
        }
    }

    /// Lets the next supervisor disarm the watchdog, and obey a message that arrives before it has started.
    fn note_armed(&self) {
        let path = self.settings.watchdog.as_deref().unwrap_or(Path::new(""));
        if let Err(error) = std::fs::write(&self.note, path.to_string_lossy().as_bytes()) {
            say(&format!("crmd: cannot write {}: {error}", self.note.display()));
        }
    }

    /// Ends the machine. Returns only if somebody plays its watchdog, or if the kernel refuses; then the
    /// watchdog does it, for nobody feeds it any more.
    fn end(&mut self, fate: Fate, reason: &str) -> bool {
        if let Some((dog, _)) = self.armed.take() {
            say(&format!("crmd: this machine fences itself ({fate:?}): {reason}"));
            self.refused = Some("it was ordered to fence this machine".into());
            if let Err(error) = dog.end(fate) {
                say(&format!("crmd: that has failed, so the watchdog will reset it: {error}"));
            }
        }
        false
    }

    /// What the daemon has to know, if it has changed since this was asked, or if the daemon is new.
    pub(super) fn news(&mut self, is_new: bool) -> Option<controller::Watchdog> {
        let troubles = self.refused.iter().chain(self.troubles.values()).map(String::as_str);
        // Who has lost the others and still reads its disks is not reset.
        let by_disks = !self.settings.devices.is_empty();
        let shared = (by_disks && self.is_wanted).then_some(BY_DISKS);
        let state = controller::Watchdog {
            armed: self.timeout().filter(|_| !by_disks),
            trouble: troubles.chain(shared).collect::<Vec<_>>().join("; "),
            ignores_sbd: !by_disks || self.has_released_slots,
        };
        let is_news = state != self.told || (is_new && state != controller::Watchdog::default());
        self.told = state.clone();
        is_news.then_some(state)
    }

    /// The daemon has ended as it should. What it left running others leave alone for the time that it
    /// has named, and no longer.
    pub(super) fn leave(&mut self, back_within: Option<Duration>) {
        if self.is_starving && back_within.is_some() {
            // A handover would postpone the reset.
            self.end(
                self.settings.fate,
                "its daemon restarts with neither quorum nor most of its disks",
            );
            return;
        }
        let note = std::fs::read_to_string(&self.note).ok();
        let done = match (self.armed.take(), back_within) {
            (Some((dog, _)), Some(within)) => {
                let msgwait = self.times.values().map(|times| times.msgwait).min();
                let time = handover_time(within + MARGIN, dog.timeout(), msgwait);
                return self.complain(dog.hand_over(time));
            }
            (Some((dog, _)), None) => dog.disarm(),
            (None, Some(_)) => return,
            (None, None) => match note {
                Some(path) => Watchdog::arm(Path::new(&path), self.settings.timeout, false)
                    .map_err(std::io::Error::other)
                    .and_then(Watchdog::disarm),
                None => return,
            },
        };
        let _ = std::fs::remove_file(&self.note);
        self.complain(done);
    }

    fn complain(&self, done: std::io::Result<()>) {
        if let Err(error) = done {
            say(&format!(
                "crmd: the watchdog cannot be disarmed, and will reset this machine: {error}"
            ));
        }
    }
}

/// Why this node must not start, if it was fenced and `SBD_STARTMODE` is `clean`.
pub(super) fn forbids_start(settings: &Settings, node: &str) -> Option<String> {
    let fenced = crm_sbd::watcher::was_fenced(&settings.devices, node);
    let (message, from) = fenced.filter(|_| settings.needs_clean_start)?;
    let message = message.as_str();
    Some(format!(
        "{from} has fenced this node ({message}), and SBD_STARTMODE=clean keeps it from starting; when you \
         know why: crm sbd message {node} clear"
    ))
}

/// How long the daemon is not started yet. Who has sent a message to the life of this machine before
/// this one must not find it back while it still waits for the end.
pub(super) fn delay(settings: &Settings, uptime: Duration) -> Duration {
    let msgwait = |path: &PathBuf| {
        Disk::open(path, PATIENCE)
            .and_then(|mut disk| disk.header())
            .ok()
            .map(|h| h.timeouts.msgwait)
    };
    let delay = match settings.delay_start {
        DelayStart::No => Duration::ZERO,
        DelayStart::For(time) => time,
        DelayStart::Msgwait => {
            settings.devices.iter().filter_map(msgwait).max().unwrap_or(2 * settings.timeout)
        }
    };
    delay.saturating_sub(uptime)
}

#[cfg(test)]
mod tests {
    use std::fs::{File, OpenOptions};
    use std::io::Read as _;
    use std::os::unix::fs::OpenOptionsExt as _;

    use nix::libc::O_NONBLOCK;

    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;
    const WELL: Health = Health { quorate: true, guarded: true, contested: false };

    fn trials(directory: &Path) -> Trials {
        Trials::new(directory, "QEMU", "1")
    }

    /// A machine whose watchdog is a pipe that the test reads.
    fn machine(directory: &Path) -> (Life, File) {
        let path = directory.join("dog");
        if !path.exists() {
            nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
        }
        let variable = ("SBD_WATCHDOG_DEV".to_string(), path.display().to_string());
        let settings = Settings::new(&[variable].into());
        let reader = OpenOptions::new().read(true).custom_flags(O_NONBLOCK).open(path).unwrap();
        (Life::new(settings, trials(directory), "n1", directory), reader)
    }

    fn told(reader: &mut File) -> String {
        let mut bytes = [0; 256];
        let length = reader.read(&mut bytes).unwrap_or(0);
        String::from_utf8_lossy(&bytes[..length]).replace('\0', ".")
    }

    #[test]
    fn the_watchdog_is_armed_when_it_is_wanted_and_disarmed_by_a_clean_stop() {
        let directory = tempfile::tempdir().unwrap();
        let (mut life, mut reader) = machine(directory.path());
        life.heard(MS(0), Health { guarded: false, ..WELL });
        assert_eq!((life.interval(), life.look(MS(0))), (None, false));
        assert!(life.news(true).is_some_and(|news| news.armed.is_none() && news.ignores_sbd));
        assert_eq!(told(&mut reader), "");
        life.heard(MS(1000), WELL);
        life.look(MS(2000));
        assert_eq!(life.news(false).unwrap().armed, Some(MS(5000)));
        assert_eq!((life.news(false), life.news(true).is_some()), (None, true));
        assert_eq!(told(&mut reader), "..");
        life.leave(None);
        assert_eq!(told(&mut reader), "V");
    }

    #[test]
    fn without_quorum_it_is_fed_no_more_and_the_machine_ends() {
        let directory = tempfile::tempdir().unwrap();
        let (mut life, mut reader) = machine(directory.path());
        life.heard(MS(0), WELL);
        let lost = Health::default();
        for now in (1000..=5000).step_by(1000) {
            life.heard(MS(now), lost);
            life.look(MS(now));
        }
        assert_eq!(told(&mut reader), ".b");
        life.heard(MS(6000), WELL);
        life.look(MS(6000));
        assert_eq!(told(&mut reader), "");
    }

    #[test]
    fn a_restart_does_not_postpone_a_reset() {
        let directory = tempfile::tempdir().unwrap();
        let (mut life, mut reader) = machine(directory.path());
        life.heard(MS(0), WELL);
        life.heard(MS(1000), Health { quorate: false, ..WELL });
        life.look(MS(1000));
        life.leave(Some(MS(120_000)));
        assert_eq!(told(&mut reader), ".b");
    }

    #[test]
    fn a_restart_that_was_announced_leaves_it_armed_for_the_next_supervisor() {
        let directory = tempfile::tempdir().unwrap();
        let (mut life, mut reader) = machine(directory.path());
        life.heard(MS(0), WELL);
        life.leave(Some(MS(120_000)));
        assert_eq!(told(&mut reader), "..");
        // The next one never has a quorum, and is stopped.
        let (mut next, _) = machine(directory.path());
        next.leave(None);
        assert_eq!(told(&mut reader), ".V");
        let (mut last, _) = machine(directory.path());
        last.leave(None);
        assert_eq!(told(&mut reader), "");
    }

    #[test]
    fn an_inherited_watchdog_is_fed_as_soon_as_there_is_quorum() {
        let directory = tempfile::tempdir().unwrap();
        let (mut life, _reader) = machine(directory.path());
        life.heard(MS(0), WELL);
        life.leave(Some(MS(120_000)));
        let (mut next, _) = machine(directory.path());
        next.heard(MS(0), Health::default());
        assert_eq!(next.timeout(), None);
        next.heard(MS(100), Health { guarded: false, ..WELL });
        assert_eq!(next.timeout(), Some(MS(5000)));
    }

    #[test]
    fn a_watchdog_that_is_not_there_is_said_once() {
        let directory = tempfile::tempdir().unwrap();
        let variable = ("SBD_WATCHDOG_DEV".to_string(), "/nonexistent/watchdog".to_string());
        let settings = Settings::new(&[variable].into());
        let mut life = Life::new(settings, trials(directory.path()), "n1", directory.path());
        life.heard(MS(0), WELL);
        life.heard(MS(1000), WELL);
        let news = life.news(false).unwrap();
        assert!(news.armed.is_none() && news.trouble.contains("/nonexistent/watchdog"), "{news:?}");
        assert_eq!(life.news(false), None);
    }

    #[test]
    fn a_watchdog_that_failed_its_trial_is_not_relied_on() {
        let directory = tempfile::tempdir().unwrap();
        trials(directory.path()).failed("played").unwrap();
        let (mut life, mut reader) = machine(directory.path());
        life.heard(MS(0), WELL);
        let news = life.news(false).unwrap();
        assert!(news.armed.is_none() && news.trouble.contains("does not reset"), "{news:?}");
        assert_eq!(told(&mut reader), ".V");
    }

    #[test]
    fn a_start_is_delayed_from_the_boot_on_only() {
        let variable = ("SBD_DELAY_START".to_string(), "yes".to_string());
        let settings = Settings::new(&[variable].into());
        assert_eq!(delay(&settings, MS(3000)), MS(7000));
        assert_eq!(delay(&settings, MS(60_000)), MS(0));
    }
}
