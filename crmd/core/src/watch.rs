//! What the supervisor decides: a state machine without clock and processes.

use std::time::Duration;

/// Nothing heard of the daemon for so long: it hangs, and is killed. The others cannot do that, for the
/// ring goes on without it.
const HUNG: Duration = Duration::from_secs(20);
/// The same before its first sign of life: it may have much to read.
const HUNG_AT_START: Duration = Duration::from_secs(60);
/// How often the supervisor looks. When it comes late itself the machine stood still, and the silence of
/// the daemon means nothing.
const LOOK: Duration = Duration::from_secs(5);
/// Where the others start the services of a lost node after a lease, the daemon's pulse is felt so often.
pub const PULSES: Duration = Duration::from_millis(100);
/// Without a pulse for so long the daemon's process stands still: the others have missed it, or will in a moment.
/// If they are more patient, so is the supervisor.
const STILL: Duration = Duration::from_millis(600);
/// The main loop has not noticed for so long that the quorum is lost.
const UNAWARE: Duration = Duration::from_millis(400);
/// The same after a pause of the process: the ring leaves that out of its time, so it is late itself.
const UNAWARE_AFTER_PAUSE: Duration = PULSES;
/// Without a pulse for longer than this the process has paused.
const PAUSE: Duration = Duration::from_millis(200);
/// The main loop has been silent for so long when its lease is over and services still run.
const SILENT_IN_LEASE: Duration = Duration::from_millis(200);
/// What is left to the next daemon in these cases: the node may have been cut off before, and its lease half over.
const HARDLY: Duration = Duration::from_millis(200);
/// A daemon that has lived so long has not died of its start.
const HEALTHY: Duration = Duration::from_secs(10);
/// So often a daemon is restarted that dies of its start, after growing pauses.
const RESTARTS: u32 = 8;
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// How the daemon ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// By itself, with this exit status: it has stopped, or has said what is wrong.
    Exited(u8),
    /// By a signal or a panic; the status is what a shell would make of it.
    Died(u8),
}

/// A sign that the daemon's process runs, whatever its main loop does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pulse {
    /// Its ring has quorum.
    pub quorate: bool,
    /// The others may exclude the node after this time if there is no further pulse.
    pub patience: Duration,
}

/// What a daemon says about its services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Instruction {
    /// They are stopped this long after its end; none: they go on.
    pub stop_after: Option<Duration>,
    /// The other nodes wait for the failure timeout even if they learn of a crash earlier, so the stops can wait as well.
    pub awaits_timeout: bool,
    /// The node has no quorum, and has so much time left to get it or to begin to stop them all. Until the daemon
    /// takes this back, its main loop gives a sign of life every [`PULSES`].
    pub lease: Option<Duration>,
}

/// What is to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Start the daemon.
    Start,
    /// Kill it: it hangs.
    Kill,
    /// Stop what it has left running.
    Release,
    /// End with this status. What the daemon has left running is to be stopped after this time,
    /// unless there is another daemon by then.
    Exit {
        /// Of the daemon.
        status: u8,
        /// None: it may go on.
        release_after: Option<Duration>,
    },
}

/// One daemon, over all its lives.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    /// Since when it runs.
    started: Option<Duration>,
    start_at: Option<Duration>,
    /// The last sign of life; none before the first one of this life.
    heard: Option<Duration>,
    looked: Duration,
    /// The last pulse; none before the first one of this life.
    pulse: Option<Duration>,
    /// How long there may be none.
    patience: Duration,
    /// When the failure timeout expires if there is no further pulse; none without quorum.
    member_until: Option<Duration>,
    /// See [`Instruction::awaits_timeout`].
    awaits_timeout: bool,
    /// The main loop has said that there is quorum.
    believes: bool,
    /// Since when there is none, and the main loop does not know it.
    unaware: Option<Duration>,
    /// Until when the ring may be late, because of a pause, in noticing that the quorum is lost.
    late_until: Duration,
    /// When somebody asked last what is due.
    asked: Duration,
    /// How long after the end of the daemon its services have to be stopped; none: never.
    stop_after: Option<Duration>,
    /// When the lease of a node without quorum ends. It outlives the daemon that has named it.
    lease_end: Option<Duration>,
    release_at: Option<Duration>,
    restarts: u32,
    is_ending: bool,
    /// The time-out of a watchdog that resets the machine if its daemon hangs.
    watchdog: Option<Duration>,
}

impl Watch {
    /// The daemon is to be started.
    pub fn new(now: Duration) -> Watch {
        Watch { start_at: Some(now), looked: now, ..Watch::default() }
    }

    /// What a daemon under an earlier supervisor has left running has to be stopped by then, unless the new one takes
    /// it over.
    pub fn inherit(&mut self, release_at: Duration) {
        self.release_at = Some(release_at);
    }

    /// A watchdog is armed: a daemon that hangs is killed while there is still time for the next one.
    pub fn hurry(&mut self, watchdog: Option<Duration>) {
        self.watchdog = watchdog;
    }

    /// How long a daemon may be silent, and how often the supervisor looks.
    fn times(&self) -> (Duration, Duration) {
        self.watchdog.map_or((HUNG, LOOK), |t| ((t * 3 / 5).min(HUNG), (t / 5).min(LOOK)))
    }

    /// The daemon's main loop goes round; whether it knows of a quorum.
    pub fn heard(&mut self, now: Duration, quorate: bool) {
        self.heard = Some(now);
        self.believes = quorate;
        self.unaware.take_if(|_| !quorate);
    }

    /// The daemon's process runs.
    pub fn felt(&mut self, now: Duration, pulse: Pulse) {
        self.patience = pulse.patience.max(STILL);
        self.member_until = pulse.quorate.then(|| now + pulse.patience);
        if self.pulse.replace(now).is_some_and(|before| now > before + PAUSE) {
            self.late_until = now + self.patience + PAUSE;
        }
        self.unaware = match pulse.quorate || !self.believes {
            true => None,
            false => self.unaware.or(Some(now)),
        };
    }

    /// The daemon watches over its services, and says what becomes of them should it end.
    pub fn instructed(&mut self, now: Duration, instruction: Instruction) {
        self.heard = Some(now);
        if self.stop_after.is_none() {
            // There are no pulses without a lease, so the silence until now means nothing.
            (self.pulse, self.unaware, self.asked) = (self.pulse.map(|_| now), None, now);
        }
        (self.stop_after, self.awaits_timeout) =
            (instruction.stop_after, instruction.awaits_timeout);
        self.lease_end = instruction.lease.map(|left| now + left);
        self.release_at = None;
    }

    /// Somebody has asked the daemon to end: it is not restarted.
    pub fn asked_to_end(&mut self) {
        self.is_ending = true;
    }

    /// The daemon has ended. Returns what follows from that at once.
    pub fn ended(&mut self, now: Duration, end: End) -> Option<Act> {
        let lived = self.started.take().map_or(Duration::ZERO, |at| now.saturating_sub(at));
        if lived >= HEALTHY {
            self.restarts = 0;
        }
        (self.heard, self.pulse, self.unaware, self.believes) = (None, None, None, false);
        // A daemon that exits may have left the ring, which ends its timeout.
        let has_time = self.awaits_timeout && matches!(end, End::Died(_));
        let member_until = self.member_until.take().filter(|_| has_time);
        self.plan_release(now, member_until.map_or(Duration::ZERO, |at| at.saturating_sub(now)));
        match end {
            End::Died(_) if !self.is_ending && self.restarts < RESTARTS => {
                let pause = match self.restarts {
                    0 => Duration::ZERO,
                    n => FIRST_PAUSE * 2u32.pow(n - 1),
                };
                self.restarts += 1;
                self.start_at = Some(now + pause);
                None
            }
            End::Exited(status) | End::Died(status) => {
                Some(Act::Exit { status, release_after: self.time_left(now) })
            }
        }
    }

    /// No daemon watches over the services from now on. One that ends before it took over has not changed what is
    /// due. At the end of a lease the next one still gets a moment to stop them itself, so that not two do it at once.
    /// `timeout` is what is left of the failure timeout.
    fn plan_release(&mut self, now: Duration, timeout: Duration) {
        let at_most =
            self.lease_end.map_or(Duration::MAX, |end| end.saturating_sub(now).max(HARDLY));
        let release = self.stop_after.map(|after| now + after.max(timeout).min(at_most));
        self.release_at = self.release_at.or(release);
    }

    /// How long the next daemon has before its services have to be stopped.
    pub fn time_left(&self, now: Duration) -> Option<Duration> {
        let end = self.release_at.into_iter().chain(self.lease_end).min()?;
        Some(end.saturating_sub(now))
    }

    /// What is due now. To be asked until there is nothing.
    pub fn due(&mut self, now: Duration) -> Option<Act> {
        if self.start_at.is_some_and(|at| now >= at) {
            self.start_at = None;
            self.started = Some(now);
            return Some(Act::Start);
        }
        if self.release_at.is_some_and(|at| now >= at) {
            (self.release_at, self.stop_after, self.lease_end) = (None, None, None);
            return Some(Act::Release);
        }
        if self.is_lost(now) {
            return Some(self.kill(now));
        }
        let (hung, look) = self.times();
        if now >= self.looked + look {
            if now > self.looked + 2 * look {
                self.heard = self.heard.map(|_| now);
            }
            self.looked = now;
        }
        let started = self.started?;
        let silent_at = self.heard.map_or(started + HUNG_AT_START, |at| at + hung);
        if now < silent_at {
            return None;
        }
        Some(self.kill(now))
    }

    /// A process that waits for a disk does not end by it. Its services are stopped in time all the same, and it is
    /// killed again when it has been silent for as long as before.
    fn kill(&mut self, now: Duration) -> Act {
        self.heard = Some(now);
        self.plan_release(now, Duration::ZERO);
        Act::Kill
    }

    /// Whether the daemon fails to stop services that others are about to start. What a machine that stood still
    /// has missed does not count.
    fn is_lost(&mut self, now: Duration) -> bool {
        let late = now.saturating_sub(self.asked + 2 * PULSES);
        self.asked = now;
        if self.stop_after.is_none() || self.started.is_none() || self.release_at.is_some() {
            return false;
        }
        self.pulse = self.pulse.map(|at| at + late);
        self.unaware = self.unaware.map(|at| at + late);
        let is_over = |since: Option<Duration>, time| since.is_some_and(|at| now >= at + time);
        if self.lease_end.is_some() {
            self.heard = self.heard.map(|at| now.min(at + late));
        }
        let is_overdue =
            is_over(self.lease_end, Duration::ZERO) && is_over(self.heard, SILENT_IN_LEASE);
        let is_late = self.unaware.is_some_and(|since| since < self.late_until);
        let is_unaware = is_over(self.unaware, if is_late { UNAWARE_AFTER_PAUSE } else { UNAWARE });
        if !is_overdue && !is_unaware && !is_over(self.pulse, self.patience) {
            return false;
        }
        if is_late {
            // The pause has used up the lease: the next daemon stops everything at once.
            self.lease_end = Some(now);
        }
        self.stop_after = self.stop_after.map(|after| after.min(HARDLY));
        (self.pulse, self.unaware) = (None, None);
        true
    }

    /// When [`Watch::due`] has to be asked next.
    pub fn wake_at(&self) -> Duration {
        let look = self.looked + self.times().1;
        let is_felt = self.stop_after.is_some() && self.pulse.or(self.lease_end).is_some();
        let feel = is_felt.then(|| self.asked + PULSES);
        [self.start_at, self.release_at, feel].into_iter().flatten().fold(look, Duration::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;
    const HALF: Instruction = Instruction {
        stop_after: Some(Duration::from_millis(500)),
        awaits_timeout: false,
        lease: None,
    };
    /// The same from a daemon that has just lost its quorum.
    const LEASED: Instruction = Instruction { lease: HALF.stop_after, ..HALF };

    fn started() -> Watch {
        let mut watch = Watch::new(MS(0));
        assert_eq!((watch.due(MS(0)), watch.due(MS(0))), (Some(Act::Start), None));
        watch
    }

    #[test]
    fn a_daemon_that_dies_is_restarted_and_then_watches_over_its_services_itself() {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        assert_eq!(watch.ended(MS(20_000), End::Died(137)), None);
        assert_eq!(watch.due(MS(20_000)), Some(Act::Start));
        watch.instructed(MS(20_100), HALF);
        assert_eq!(watch.due(MS(20_600)), None);
    }

    #[test]
    fn a_daemon_survives_that_fencing_is_disabled_a_second_time() {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        watch.felt(MS(100), Pulse { quorate: true, patience: STILL });
        watch.instructed(MS(150), Instruction::default());
        assert_eq!(watch.due(MS(5_000)), None);
        watch.instructed(MS(6_000), HALF);
        let kill = (6_000..8_000).step_by(100).find(|at| watch.due(MS(*at)) == Some(Act::Kill));
        assert_eq!(kill, Some(6_600), "only the silence since then counts");
    }

    #[test]
    fn what_it_left_is_stopped_in_time_if_it_cannot_come_back() {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        assert_eq!(watch.ended(MS(20_000), End::Died(137)), None);
        assert_eq!(watch.due(MS(20_000)), Some(Act::Start));
        assert_eq!(watch.ended(MS(20_010), End::Died(137)), None);
        let mut acts = Vec::new();
        while watch.wake_at() < MS(60_000) {
            let now = watch.wake_at();
            while let Some(act) = watch.due(now) {
                acts.push((now.as_millis(), act));
                if act == Act::Start
                    && let Some(act) = watch.ended(now, End::Died(137))
                {
                    assert_eq!(act, Act::Exit { status: 137, release_after: None });
                    assert!(acts.contains(&(20_500, Act::Release)), "{acts:?}");
                    return;
                }
            }
        }
        panic!("restarted for ever: {acts:?}");
    }

    #[test]
    fn a_pause_before_the_loss_of_quorum_shortens_what_is_left_to_a_daemon_that_hangs() {
        // The main loop speaks once, and the ring loses its quorum at 1500 ms.
        let killed = |pause: std::ops::Range<u64>| {
            let mut watch = started();
            watch.instructed(MS(0), HALF);
            watch.heard(MS(0), true);
            let at = (0..3000).step_by(100).find(|&ms| {
                if !pause.contains(&ms) {
                    watch.felt(MS(ms), Pulse { quorate: ms < 1500, patience: STILL });
                }
                watch.due(MS(ms)) == Some(Act::Kill)
            });
            at.map(|ms| (ms, watch.time_left(MS(ms))))
        };
        assert_eq!(killed(0..0), Some((1900, Some(HARDLY))));
        assert_eq!(killed(600..1000), Some((1600, Some(MS(0)))));
        // The ring has made up for a pause that is long ago.
        assert_eq!(killed(100..500), killed(0..0));
    }

    #[test]
    fn an_end_of_its_own_is_passed_on_with_what_is_left_to_do() {
        let mut watch = started();
        watch.instructed(MS(50), Instruction::default());
        let exit = |status, release_after| Some(Act::Exit { status, release_after });
        assert_eq!(watch.clone().ended(MS(100), End::Exited(0)), exit(0, None));
        // A restart that was announced, without fencing.
        watch.instructed(MS(60), Instruction { stop_after: Some(MS(119_000)), ..HALF });
        assert_eq!(watch.clone().ended(MS(100), End::Exited(0)), exit(0, Some(MS(119_000))));
        watch.asked_to_end();
        assert_eq!(watch.ended(MS(100), End::Died(143)), exit(143, Some(MS(119_000))));
    }

    #[test]
    fn a_daemon_that_stands_still_after_a_long_life_is_killed_once() {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        let pulse = Pulse { quorate: true, patience: MS(0) };
        for now in (100..90_000).step_by(100) {
            watch.heard(MS(now), true);
            watch.felt(MS(now), pulse);
            assert_eq!(watch.due(MS(now)), None);
        }
        // It does not even end by the signal.
        let acts = (90_000..92_000).step_by(100).filter_map(|now| Some((now, watch.due(MS(now))?)));
        assert_eq!(acts.collect::<Vec<_>>(), [(90_500, Act::Kill), (90_700, Act::Release)]);
    }

    #[test]
    fn a_daemon_that_hangs_is_killed_but_not_for_a_machine_that_stood_still() {
        let mut watch = started();
        // Before its first sign of life it may take its time.
        assert_eq!(watch.due(MS(30_000)), None);
        watch.heard(MS(30_000), true);
        for now in (35_000..50_000).step_by(5_000) {
            assert_eq!(watch.due(MS(now)), None);
        }
        assert_eq!(watch.due(MS(50_000)), Some(Act::Kill));
        // Once is enough, unless it does not end. It has lived long, so that it may be started again as often as ever.
        assert_eq!([50_000, 55_000].map(|now| watch.due(MS(now))), [None, None]);
        assert_eq!(watch.started, Some(MS(0)));
        // One that hangs in its start has no first sign of life.
        let mut watch = started();
        assert_eq!([59_000, 60_000].map(|now| watch.due(MS(now))), [None, Some(Act::Kill)]);
        let mut watch = started();
        watch.hurry(Some(MS(5000)));
        watch.heard(MS(1000), true);
        assert_eq!(
            [1000, 2000, 3000, 4000].map(|now| watch.due(MS(now))),
            [None, None, None, Some(Act::Kill)]
        );
        let mut watch = started();
        watch.heard(MS(0), true);
        assert_eq!(watch.due(MS(600_000)), None);
        assert_eq!(watch.due(MS(605_000)), None);
    }

    fn beat(quorate: bool) -> Pulse {
        Pulse { quorate, patience: MS(500) }
    }

    /// Asked every 100 ms, as long as `daemon` says something: the process's pulse, and what the main loop knows.
    fn kill_of(daemon: impl Fn(u64) -> (Option<bool>, Option<bool>)) -> Option<u64> {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        for now in (100..5_000).step_by(100) {
            let (pulse, main) = daemon(now);
            pulse.iter().for_each(|quorate| watch.felt(MS(now), beat(*quorate)));
            main.iter().for_each(|quorate| watch.heard(MS(now), *quorate));
            if watch.due(MS(now)) == Some(Act::Kill) {
                return Some(now);
            }
        }
        None
    }

    #[test]
    fn without_fencing_a_daemon_that_does_not_hear_of_its_loss_is_killed_in_time() {
        let all_is_well = |_| (Some(true), Some(true));
        assert_eq!(kill_of(all_is_well), None);
        let lost = |now| now > 1_000;
        let aware = |now| (Some(!lost(now)), Some(!lost(now)));
        assert_eq!(kill_of(aware), None);
        let hangs = |now| (Some(!lost(now)), (!lost(now)).then_some(true));
        assert_eq!(kill_of(hangs), Some(1_500));
        let stands_still = |now| ((!lost(now)).then_some(true), (!lost(now)).then_some(true));
        assert_eq!(kill_of(stands_still), Some(1_600));
        // It may hang with quorum: nobody starts its services.
        let busy = |now| (Some(true), (!lost(now)).then_some(true));
        assert_eq!(kill_of(busy), None);
    }

    /// A daemon that loses its quorum at 1 s, and whose main loop goes round until this time: when it is killed.
    fn kill_in_lease(hangs_after: u64) -> Option<(u64, Watch)> {
        let mut watch = started();
        assert_eq!(watch.due(MS(1_000)), None);
        watch.instructed(MS(1_000), LEASED);
        for now in (1_000..5_000).step_by(100) {
            watch.felt(MS(now), beat(false));
            if now <= hangs_after {
                watch.heard(MS(now), false);
            }
            if watch.due(MS(now)) == Some(Act::Kill) {
                return Some((now, watch));
            }
        }
        None
    }

    #[test]
    fn a_daemon_that_hangs_while_it_has_services_to_stop_is_killed_at_the_end_of_its_lease() {
        let kills = [1_000, 1_300, 1_500, 3_000, 5_000].map(|at| Some(kill_in_lease(at)?.0));
        assert_eq!(kills, [Some(1_500), Some(1_500), Some(1_700), Some(3_200), None]);
        // The next one has to stop them at once. If it does not come, they are stopped without it.
        let (_, mut watch) = kill_in_lease(1_000).unwrap();
        assert_eq!(watch.ended(MS(1_510), End::Died(137)), None);
        assert_eq!(watch.time_left(MS(1_510)), Some(Duration::ZERO));
        let acts = [1_510, 1_600, 1_700].map(|now| watch.due(MS(now)));
        assert_eq!(acts, [Some(Act::Start), None, Some(Act::Release)]);
    }

    #[test]
    fn the_death_of_a_daemon_does_not_lengthen_its_lease() {
        let mut watch = started();
        watch.instructed(MS(1_000), LEASED);
        let mut again_with_quorum = watch.clone();
        again_with_quorum.instructed(MS(1_100), HALF);
        for (mut watch, left) in [(watch, MS(300)), (again_with_quorum, MS(500))] {
            assert_eq!(watch.ended(MS(1_200), End::Died(137)), None);
            assert_eq!(watch.time_left(MS(1_200)), Some(left));
        }
    }

    #[test]
    fn a_daemon_that_crashes_with_quorum_gets_what_is_left_of_the_failure_timeout() {
        let left = |instruction, quorate, patience, end| {
            let mut watch = started();
            watch.instructed(MS(1_000), instruction);
            watch.felt(MS(1_000), Pulse { quorate, patience: MS(patience) });
            watch.ended(MS(1_100), end);
            watch.time_left(MS(1_100)).map(|left| left.as_millis())
        };
        let (crash, patient) = (End::Died(137), Instruction { awaits_timeout: true, ..HALF });
        assert_eq!(left(patient, true, 3_300, crash), Some(3_200));
        assert_eq!(left(patient, true, 200, crash), Some(500), "it has been cut off for long");
        assert_eq!(left(patient, false, 3_300, crash), Some(500));
        assert_eq!(left(patient, true, 3_300, End::Exited(0)), Some(500));
        assert_eq!(
            left(Instruction { awaits_timeout: true, ..LEASED }, true, 3_300, crash),
            Some(400)
        );
        assert_eq!(left(HALF, true, 3_300, crash), Some(500));
    }

    #[test]
    fn what_was_left_under_another_supervisor_is_stopped_unless_the_daemon_takes_it_over() {
        let mut watch = started();
        watch.inherit(MS(3_000));
        let mut taken_over = watch.clone();
        taken_over.instructed(MS(100), HALF);
        assert_eq!((watch.due(MS(3_000)), taken_over.due(MS(3_000))), (Some(Act::Release), None));
    }

    #[test]
    fn a_machine_that_stood_still_is_no_reason_to_kill_its_daemon() {
        let mut watch = started();
        watch.instructed(MS(50), HALF);
        watch.felt(MS(100), beat(true));
        assert_eq!(watch.due(MS(100)), None);
        assert_eq!(watch.wake_at(), MS(200));
        assert_eq!(watch.due(MS(4_000)), None);
        watch.felt(MS(4_050), beat(true));
        assert_eq!(watch.due(MS(4_100)), None);
    }
}
