//! The process of a router: feeds the election with checks, links and packets, and acts on its result.

use std::io;
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use super::election::{Election, Hold, State};
use super::host::Host;
use super::keepalived::LocalKeepalived;
use super::members::{LISTENING, Members};
use super::mismatch::{Mismatches, Reason};
use super::notify::Notifier;
use super::packet::Heard;
use super::track::{self, Health, OWNER};
use super::{CONTINUE, Settings};
use crate::attribute;
use crate::declare::{Code, Context, Failure, Outcome};
use crate::resident::{Events, REPEAT, Resident};

const SECOND: Duration = Duration::from_secs(1);
/// Packets that are read before anything else gets its turn. It is more than the socket's queue holds, so that after a
/// pause of this process no timer expires while the master's advertisement is still unread.
const BATCH: usize = 1024;

/// Runs a router until it is asked to exit.
pub fn serve(context: &Context, resident: &Resident<'_>) -> Outcome {
    let failed = |error: io::Error| Failure::new(Code::Error, error);
    let (settings, events) = (Settings::read(context)?, Events::open(context)?);
    let notifier = Notifier::new(context)?;
    let handover = resident.file(CONTINUE).read()?;
    let continues = handover.is_some();
    let mut host = Host::new(context, settings, continues).map_err(failed)?;
    resident.file(CONTINUE).remove()?;
    resident.report_ready()?;
    let health = loop {
        let health = host.observe().map_err(failed)?;
        // A predecessor's priority included all checks, so a successor must not bid with less.
        let is_needed =
            |track: &&track::Track| track.verdict.is_none() && (continues || track.weight == 0);
        let Some(missing) = host.settings.tracks.iter().find(is_needed) else { break health };
        if resident.request().is_some() {
            return Ok(Code::Ok);
        }
        if let Some(name) = &host.settings.attribute {
            let why = format!("waiting for the first result of {}", missing.name);
            attribute::set(context, &format!("{name}-why"), &why);
        }
        events.wait(REPEAT, &[]);
    };
    let now = Instant::now();
    let election = Election::new(host.settings.policy, host.local(&health), continues, now);
    let name = format!("{}-state", host.settings.attribute.as_deref().unwrap_or_default());
    let router = Router {
        members: Members::new(context, name).map_err(failed)?,
        // keepalived and older releases do not say what they have reported.
        notified: handover.map(|name| State::named(&name).unwrap_or(election.state())),
        resident,
        host,
        health,
        election,
        notifier,
        published: Default::default(),
        mismatches: Mismatches::default(),
        keepalived: LocalKeepalived::default(),
        complaint: None,
        next_advertisement: None,
        next_repeat: now,
        next_announcement: now,
    };
    router.run(&events).map_err(failed)
}

struct Router<'a> {
    resident: &'a Resident<'a>,
    host: Host<'a>,
    health: Health,
    election: Election,
    members: Members,
    notifier: Notifier,
    notified: Option<State>,
    published: [String; 3],
    mismatches: Mismatches,
    keepalived: LocalKeepalived,
    /// The problem that was last logged.
    complaint: Option<String>,
    /// Set while this node is master.
    next_advertisement: Option<Instant>,
    next_repeat: Instant,
    next_announcement: Instant,
}

impl Router<'_> {
    fn run(mut self, events: &Events) -> io::Result<Code> {
        let mut has_changed = true;
        self.members.refresh(Duration::ZERO, Instant::now());
        let request = loop {
            let now = Instant::now();
            if has_changed || now >= self.next_repeat {
                if let Some(request) = self.resident.request() {
                    break request;
                }
                self.health = self.host.observe()?;
            }
            self.consult_members(now);
            self.receive(now);
            self.election.update(self.host.local(&self.health), now);
            self.publish(now);
            self.advertise(now);
            self.notify();
            let polling = self.polls_members(now).map(|every| now + every);
            let deadlines = [self.election.deadline(now), self.next_advertisement, polling];
            let next = deadlines.into_iter().flatten().fold(self.next_repeat, Instant::min);
            let sockets = self.host.sockets.iter().map(|sockets| sockets.as_fd());
            let readers: Vec<_> = sockets.chain([self.members.as_fd()]).collect();
            has_changed = events.wait(next.saturating_duration_since(Instant::now()), &readers);
        };
        if request == CONTINUE {
            // The successor reports a state that differs from this one.
            let state = self.notified.map(State::name).unwrap_or_default();
            let _ = self.resident.file(CONTINUE).write(state);
        } else {
            if self.election.is_last_master() {
                self.send(0);
            }
            self.resident.log("STOP");
            self.notifier.notify("STOP", self.notified_priority());
        }
        self.notifier.finish();
        Ok(Code::Ok)
    }

    /// The word for the published state that names this router's problem, if it has one. A change is logged.
    fn problem(&mut self, now: Instant) -> Option<String> {
        // Among members the scheduler decides, whatever their advertisements say.
        let mismatch = self.mismatches.current(now, |source| !self.members.contains(source));
        let (word, text) = match (&self.host.deafness, mismatch) {
            (Some(deafness), _) => (format!("deaf={}", deafness.word()), deafness.to_string()),
            _ if self.keepalived.is_lasting(now) => (
                "mismatch=local,keepalived".to_owned(),
                "a keepalived on this node has the same router".to_owned(),
            ),
            (None, Some((source, reason))) => (
                format!("mismatch={},{source}", reason.word()),
                format!("the router {source} {}", reason.text()),
            ),
            (None, None) => {
                if self.complaint.take().is_some() {
                    self.resident.log("the problem with VRRP has ended");
                }
                return None;
            }
        };
        if self.complaint.replace(word.clone()).as_ref() != Some(&word) {
            self.resident.log(&text);
        }
        Some(word)
    }

    /// How often the election needs news from the cluster that no advertisement brings.
    fn polls_members(&self, now: Instant) -> Option<Duration> {
        let is_delayed =
            self.host.settings.policy.preempt_after.is_some_and(|delay| !delay.is_zero());
        if self.election.needs_members(now) {
            Some(SECOND / 10)
        } else {
            (is_delayed && self.host.sockets.is_none() && self.election.state() == State::Backup)
                .then_some(SECOND)
        }
    }

    fn consult_members(&mut self, now: Instant) {
        if self.members.receive() {
            self.election.members(&self.members.known, now);
        }
        if let Some(age) = self.polls_members(now) {
            self.members.refresh(age, now);
        }
    }

    fn receive(&mut self, now: Instant) {
        for _ in 0..BATCH {
            let both = self.host.sockets.as_ref().zip(self.host.settings.group.as_ref());
            let Some(packet) = both.and_then(|(sockets, group)| sockets.receive(group)) else {
                break;
            };
            let Some(Heard { advertisement: heard, difference }) = packet else { continue };
            let is_member = self.members.contains(heard.source);
            let is_routine = is_member && self.election.state() != State::Master;
            // A router of another group may be heard for years, and asking costs a process.
            let is_routine = is_routine || difference.is_some_and(|reason| !reason.is_rival());
            self.members.refresh(if is_routine { SECOND * 60 } else { SECOND }, now);
            if let Some(reason) = difference {
                self.mismatches.note(heard, reason, now);
                self.election.heard_differing(heard, reason, is_member, now);
            } else if self.election.heard(heard, is_member, now) {
                self.mismatches.note(heard, Reason::Unheard, now);
                self.next_advertisement = Some(now);
                if heard.priority > 0 && now >= self.next_announcement {
                    self.next_announcement = now + SECOND;
                    self.host.announce();
                    self.notifier.notify_of_rival();
                }
            }
        }
    }

    fn send(&self, priority: u8) {
        if let (Some(sockets), Some(group)) = (&self.host.sockets, &self.host.settings.group) {
            sockets.send(group, priority);
        }
    }

    fn advertise(&mut self, now: Instant) {
        if self.election.state() != State::Master {
            self.next_advertisement = None;
            if self.election.take_resignation(now) {
                self.send(0);
            }
        } else if self.next_advertisement.is_none_or(|due| now >= due) {
            self.send(self.health.priority);
            self.next_advertisement = Some(now + self.host.settings.policy.interval);
        }
    }

    fn notified_priority(&self) -> u8 {
        let settings = &self.host.settings;
        if self.host.context.is_true("sync_group") {
            0
        } else if self.notified.is_none() {
            let is_placeholder = |id: &str| crate::check::is_placeholder(self.host.context, id);
            track::first_priority(settings.priority, &settings.tracks, is_placeholder)
        } else {
            self.health.priority
        }
    }

    fn notify(&mut self) {
        let priority = self.notified_priority();
        if self.notifier.pause(&self.host.settings.tracks, priority) {
            self.notified = None;
            return;
        }
        let state = self.election.state();
        if self.notified == Some(state) {
            return;
        }
        self.resident.log(&format!("{}: {}", state.name(), self.health.explanation));
        // At its start, the owner becomes master without passing through BACKUP.
        let is_passing =
            state == State::Backup && self.health.priority == OWNER && self.notified.is_none();
        if !is_passing {
            self.notifier.notify(state.name(), self.notified_priority());
        }
        self.notified = Some(state);
    }

    fn publish(&mut self, now: Instant) {
        let is_due = now >= self.next_repeat;
        if is_due {
            self.next_repeat = now + REPEAT;
            let context = self.host.context;
            if let Some((id, interface)) = context.text("router_id").zip(context.text("interface"))
            {
                self.keepalived.look(id, interface, now);
            }
        }
        let problem = self.problem(now).map_or(String::new(), |word| format!(" {word}"));
        let Some(name) = &self.host.settings.attribute else { return };
        let state = self.election.state().name();
        let (published, remark) = match self.election.hold() {
            Some(Hold::Listening { .. }) => (LISTENING, "; listening for a master".to_owned()),
            Some(Hold::Outsider { source, .. }) => {
                (state, format!("; the router {source}, outside this cluster, is master"))
            }
            None if self.election.is_deferring(now) => {
                (state, "; may not preempt a master".to_owned())
            }
            None => (state, String::new()),
        };
        let source = self.host.endpoint.map_or(String::new(), |(_, source)| format!(" {source}"));
        let values = [
            self.election.score(now).map_or("-INFINITY".to_owned(), |score| score.to_string()),
            format!("{published} {}{source}{problem}", self.health.priority),
            format!("{state}: {}{remark}", self.health.explanation),
        ];
        for ((suffix, value), last) in super::SUFFIXES.iter().zip(values).zip(&mut self.published) {
            if is_due || value != *last {
                attribute::set(self.host.context, &format!("{name}{suffix}"), &value);
                *last = value;
            }
        }
    }
}
