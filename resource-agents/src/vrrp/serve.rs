//! The process of a router: feeds the election with checks, links and packets, and acts on its result.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use super::election::{Election, Hold, Local, State};
use super::members::{LISTENING, Members};
use super::notify::Notifier;
use super::socket::{Endpoint, Sockets};
use super::track::{self, Health, OWNER};
use super::{CONTINUE, Settings};
use crate::attribute;
use crate::check::Verdict;
use crate::declare::{Code, Context, Failure, Outcome};
use crate::ipaddr2::netlink::{Address, Netlink, Plan};
use crate::ipaddr2::{announce, restore};
use crate::resident::{Events, REPEAT, Resident};
use crate::state::StateFile;

const SECOND: Duration = Duration::from_secs(1);
/// Packets that are read before anything else gets its turn.
const BATCH: usize = 64;

/// What is known about this node.
struct Host<'a> {
    context: &'a Context,
    settings: Settings,
    netlink: Netlink,
    addresses: Vec<Address>,
    endpoint: Option<Endpoint>,
    holds: bool,
}

impl Host<'_> {
    fn observe(&mut self) -> io::Result<Health> {
        let (context, settings) = (self.context, &mut self.settings);
        for track in &mut settings.tracks {
            track.verdict = match track.is_interface {
                true if self.netlink.is_up(&track.name)? => Some(Verdict::Passed),
                true => Some(Verdict::Failed),
                // The last verdict of a check that has stopped remains.
                false => Verdict::of(context, &track.name).or(track.verdict),
            };
        }
        self.addresses = self.netlink.addresses(settings.family)?;
        let is_here = |ip: &IpAddr| {
            restore::is_kept(context, *ip)
                || self
                    .addresses
                    .iter()
                    .any(|address| address.ip == *ip && !address.is_on_loopback())
        };
        self.holds = match context.text("follow") {
            Some(dummy) => {
                let file = StateFile::in_place(context, &format!("Dummy-{dummy}.state"));
                file.read().is_ok_and(|state| state.is_some())
            }
            // All of them make a master, and it remains one until the last has gone.
            None if self.holds => settings.addresses.iter().any(is_here),
            None => settings.addresses.iter().all(is_here),
        };
        let link = context.text("interface").map(|name| self.netlink.link(name)).transpose()?;
        self.endpoint = link.flatten().and_then(|link| {
            let own = self.addresses.iter().filter(|address| address.index == link.index);
            let own = own.map(|address| address.ip).filter(|ip| !settings.addresses.contains(ip));
            let is_multicast = settings.destinations.iter().any(IpAddr::is_multicast);
            let is_link_local =
                |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
            let best = own.min_by_key(|ip| is_link_local(ip) != is_multicast);
            Some((link.index, settings.source.or(best)?))
        });
        Ok(track::add_up(settings.priority, &settings.tracks))
    }

    fn local(&self, health: &Health) -> Local {
        let source = self.endpoint.map(|(_, source)| source);
        Local { priority: health.priority, is_faulty: health.is_faulty, holds: self.holds, source }
    }

    /// Tells the neighbours again where the addresses are, after another node has claimed them.
    fn announce(&mut self) {
        let own = self.addresses.iter().filter(|it| self.settings.addresses.contains(&it.ip));
        let link = |address: &Address| self.netlink.link_by_index(address.index).ok().flatten();
        let plans =
            own.clone().zip(own.map(link)).filter_map(|(it, link)| Some(Plan::of(it, &link?)));
        let plans: Vec<Plan> = plans.collect();
        // Closing a packet socket can take seconds.
        std::thread::spawn(move || {
            plans.iter().for_each(|plan| _ = announce::once(plan, announce::Packets::Both));
        });
    }
}

/// Runs a router until it is asked to exit.
pub fn serve(context: &Context, resident: &Resident<'_>) -> Outcome {
    let failed = |error: io::Error| Failure::new(Code::Error, error);
    let (settings, events) = (Settings::read(context)?, Events::open(context)?);
    let netlink = Netlink::open().map_err(failed)?;
    let mut host =
        Host { context, settings, netlink, addresses: Vec::new(), endpoint: None, holds: false };
    let notifier = Notifier::new(context)?;
    let continues = resident.file(CONTINUE).read()?.is_some();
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
        notified: continues.then(|| election.state()),
        resident,
        host,
        health,
        election,
        notifier,
        sockets: None,
        published: Default::default(),
        complaint: String::new(),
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
    sockets: Option<Sockets>,
    notified: Option<State>,
    published: [String; 3],
    /// The last problem that was logged.
    complaint: String,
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
                self.open_sockets();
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
            let sockets = self.sockets.iter().map(|sockets| sockets.as_fd());
            let readers: Vec<_> = sockets.chain([self.members.as_fd()]).collect();
            has_changed = events.wait(next.saturating_duration_since(Instant::now()), &readers);
        };
        if request != CONTINUE {
            if self.election.is_last_master() {
                self.send(0);
            }
            self.resident.log("STOP");
            self.notifier.notify("STOP", self.notified_priority());
        }
        self.notifier.finish();
        Ok(Code::Ok)
    }

    fn complain(&mut self, text: String) {
        if text != self.complaint {
            self.resident.log(&text);
            self.complaint = text;
        }
    }

    /// Follows the interface, which may be recreated or get another address.
    fn open_sockets(&mut self) {
        let endpoint = self.host.endpoint.filter(|_| self.host.settings.group.is_some());
        if endpoint == self.sockets.as_ref().map(|sockets| sockets.endpoint) {
            return;
        }
        let interface = self.host.context.text("interface").unwrap_or_default();
        let open = |endpoint| Sockets::open(interface, endpoint, &self.host.settings.destinations);
        self.sockets = endpoint.map(open).transpose().unwrap_or_else(|error| {
            self.resident.log(&format!("cannot use {interface} for VRRP: {error}"));
            None
        });
    }

    /// How often the election needs news from the cluster that no advertisement brings.
    fn polls_members(&self, now: Instant) -> Option<Duration> {
        let is_delayed =
            self.host.settings.policy.preempt_after.is_some_and(|delay| !delay.is_zero());
        if self.election.needs_members(now) {
            Some(SECOND / 10)
        } else {
            (is_delayed && self.sockets.is_none() && self.election.state() == State::Backup)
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
            let both = self.sockets.as_ref().zip(self.host.settings.group.as_ref());
            let heard = match both.and_then(|(sockets, group)| sockets.receive(group)) {
                None => break,
                Some(Ok(None)) => continue,
                Some(Ok(Some(heard))) => heard,
                Some(Err(reason)) => {
                    self.complain(reason);
                    continue;
                }
            };
            let is_member = self.members.contains(heard.source);
            let is_routine = is_member && self.election.state() != State::Master;
            self.members.refresh(if is_routine { SECOND * 60 } else { SECOND }, now);
            if self.election.heard(heard, is_member, now) {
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
        if let (Some(sockets), Some(group)) = (&self.sockets, &self.host.settings.group) {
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
        let checks = || settings.tracks.iter().filter(|track| !track.is_interface);
        if self.host.context.is_true("sync_group") {
            0
        } else if self.notified.is_none() && checks().all(|check| check.weight != 0) {
            // keepalived reports its first state before any weighted script has run.
            let mut tracks = settings.tracks.clone();
            tracks.retain(|track| {
                track.is_interface || matches!(track.verdict, Some(Verdict::Number(_)))
            });
            track::add_up(settings.priority, &tracks).priority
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
        }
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
            format!("{published} {}{source}", self.health.priority),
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
