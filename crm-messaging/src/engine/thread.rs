//! The ring's thread: waits for packets, work or time, tells the [`Station`], and does what it says.

mod addresses;
mod arp;
mod carrier;
mod device;
mod report;
mod wires;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::time::TimeSpec;
use nix::time::ClockId;

use self::addresses::Own;
use self::wires::{Socket, Wires};
use super::backlog::{Backlog, Pace, STUCK};
use super::disk::{self, Disk};
use super::events::EventSender;
use super::handle::{Command, Shared, Work};
use super::peers::Peers;
use super::station::{Station, Wiring};
use super::troubles::Troubles;
use super::{EngineConfig, Nodes, StartError, sys};
use crate::group::{Event, NodeId};
use crate::link::{Boot, OVERHEAD, Sessions, system_random};
use crate::quorum::{Claim, Register};
use crate::totem::{RingConfig, Time};

/// Reads from one socket before the others and the clock are looked at again.
const READS: usize = 32;
/// With so few ring numbers left and a disk that stores no more, this node goes while it can
/// do so without harm to the others.
const LAST_NUMBERS: u64 = 20;
/// The IPv6 and UDP headers. A ring on IPv4 leaves as much room, because it can get an IPv6 link while it runs.
const HEADERS: usize = 48;
const STATS_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Driver {
    shared: Arc<Shared>,
    station: Station,
    wires: Wires,
    local: NodeId,
    /// The [`uptime`] at which the ring began.
    start: Duration,
    /// The [`uptime`] at which this node's addresses were last checked.
    addresses_checked: Duration,
    realtime: bool,
    stats_at: Time,
    troubles: Troubles,
    /// Why the latest write has failed, until it succeeds.
    disk_failure: Option<String>,
    backlog: Backlog,
    /// What a quorum device has said.
    claim: Option<Claim>,
}

impl Drop for Driver {
    fn drop(&mut self) {
        // However this thread ends, nobody shall go on waiting for it.
        self.shared.stop();
    }
}

impl Driver {
    pub(super) fn new(
        config: EngineConfig,
        shared: Arc<Shared>,
        events: EventSender,
    ) -> Result<Driver, StartError> {
        let (ids, list) = (config.node_ids(), config.list.clone());
        let me = config.nodes.iter().find(|node| node.id == config.local);
        let own = me.map(|node| node.addresses.clone()).unwrap_or_default();
        let links = Wires::open(&own)?;
        let name = &config.cluster_name;
        let sessions = Sessions::new(
            config.local,
            boot(),
            name,
            config.key,
            ids.into_iter(),
            system_random(),
        )?;
        let (first_ring, reserved) =
            disk::load(&config.state_dir, config.last_ring, SystemTime::now())?;
        let known = disk::load_electorates(&config.state_dir)?;
        let register = Register::with_list(config.local, list, known);
        let ring = RingConfig {
            me: config.local,
            incarnation: sessions.incarnation(),
            nodes: config.list.votes.clone(),
            quorum: config.list.config,
            timing: config.timing,
            max_packet: usize::from(config.mtu).saturating_sub(HEADERS + OVERHEAD),
            window: links.iter().map(super::net::Link::window).min().unwrap_or(16),
            first_ring,
            reserved,
        };
        let peers = Peers::new(config.local, &config.nodes);
        let wiring = Wiring {
            links: links.len(),
            peers: peers.links().collect(),
            every_link: config.every_link,
            multicast: config.multicast.keys().copied().collect(),
        };
        let disk = Disk::start(config.state_dir, Arc::clone(&shared), disk::RETRY)?;
        let mut troubles = Troubles::default();
        for text in super::settings::loopback_problems(&config.nodes) {
            tracing::warn!("{text}");
            troubles.own(text);
        }
        Ok(Driver {
            station: Station::new(ring, register, sessions, wiring),
            wires: Wires {
                links,
                own: own.iter().enumerate().map(|(link, at)| Own::new(link, *at)).collect(),
                multicast: config.multicast,
                groups: BTreeMap::new(),
                peers,
                disk,
                events,
                shared: Arc::clone(&shared),
                isolates_without_carrier: config.isolates_without_carrier,
                up: true,
            },
            shared,
            local: config.local,
            start: uptime(),
            addresses_checked: uptime(),
            realtime: config.realtime,
            stats_at: Time::default(),
            troubles,
            disk_failure: None,
            backlog: Backlog::default(),
            claim: None,
        })
    }

    pub(super) fn run(mut self) {
        if self.realtime {
            self.request_realtime();
        }
        self.join_groups();
        self.await_first_address();
        self.start = uptime();
        let mut buffer = vec![0; 1 << 16];
        while self.wires.up {
            let limit = self.claim_left().into_iter().chain(self.address_check_in()).min();
            let rest = self.station.rest(limit, &mut self.wires);
            self.wires.hand_over();
            let (ready, has_work) = self.wait(rest);
            if self.station.wake(uptime().saturating_sub(self.start)) {
                self.wires.sockets().for_each(|(_, socket)| socket.discard(&mut buffer));
            }
            self.end_claim();
            for (socket, flags) in ready {
                if let (Socket::Own(link), true) = (socket, flags.contains(PollFlags::POLLERR)) {
                    self.refusals(link);
                }
                if flags.contains(PollFlags::POLLIN) {
                    self.receive(socket, &mut buffer);
                }
            }
            if has_work {
                self.work();
            }
            self.station.turn(&mut self.wires);
            self.wires.hand_over();
            self.publish_partition();
            self.watch_the_layer_above();
            let now = self.station.now();
            if self.stats_at <= now {
                self.stats_at = now + STATS_EVERY;
                self.check_addresses();
                self.wires.peers.retain(|node| self.station.ring.has(node));
                self.publish();
            }
        }
        self.wires.hand_over();
        self.publish();
    }

    fn request_realtime(&self) {
        let (priority, memory) = (sys::realtime(), sys::lock_memory());
        for (is_granted, what) in [(priority, "real-time priority"), (memory, "locked memory")] {
            if !is_granted {
                tracing::info!("{what} was denied; the ring runs without it");
            }
        }
        self.shared.update_stats(|stats| {
            (stats.priority_denied, stats.memory_lock_denied) = (!priority, !memory);
        });
    }

    /// Sleeps until the layer above has work, at most for `time`. Returns whether it has.
    fn wait_for_work(&self, time: Duration) -> bool {
        let mut wake = [PollFd::new(self.shared.wake_fd(), PollFlags::POLLIN)];
        ppoll(&mut wake, Some(TimeSpec::from_duration(time)), None).is_ok_and(|ready| ready > 0)
    }

    /// Sleeps until there is something to do. Returns what each socket has, and whether the layer above has work.
    fn wait(&self, time: Duration) -> (Vec<(Socket, PollFlags)>, bool) {
        let fds =
            self.wires.sockets().map(|(_, socket)| socket.fd()).chain([self.shared.wake_fd()]);
        let mut fds: Vec<PollFd<'_>> = fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        // An interruption is as good as a result: everything is looked at again.
        let _ = ppoll(&mut fds, Some(TimeSpec::from_duration(time)), None);
        let mut flags = fds.iter().map(|fd| fd.revents().unwrap_or(PollFlags::empty()));
        let has_work = flags.next_back().is_some_and(|flags| !flags.is_empty());
        (self.wires.sockets().map(|(name, _)| name).zip(flags).collect(), has_work)
    }

    fn join_groups(&mut self) {
        for trouble in self.wires.join_groups() {
            self.trouble(trouble);
        }
    }

    fn receive(&mut self, name: Socket, buffer: &mut [u8]) {
        for read in 0..READS {
            let socket = self.wires.sockets().find(|(other, _)| *other == name);
            let Some(received) = socket.and_then(|(_, socket)| socket.receive(buffer)) else {
                return;
            };
            let (packets, segment) = (&mut buffer[..received.bytes], received.segment);
            match name {
                Socket::Own(link) => self.station.receive(link, packets, segment, &mut self.wires),
                Socket::Group(link) => self.station.receive_multicast(link, packets, segment),
            }
            self.station.perform(&mut self.wires);
            // Nearly always there is nothing behind a packet that came alone: the next poll tells.
            // A group is read to its end, so that the token does not overtake what lies there.
            if read == 0 && received.bytes <= segment && matches!(name, Socket::Own(_)) {
                return;
            }
        }
    }

    fn refusals(&mut self, link: usize) {
        while let Some(address) = self.wires.links[link].refusal() {
            if let Some(node) = self.wires.peers.at(&address) {
                self.station.ring.on_port_unreachable(node);
            }
        }
    }

    /// The cluster has another node list.
    fn set_nodes(&mut self, nodes: &Nodes) {
        self.wires.peers.learn(&nodes.peers);
        let peers: Vec<(NodeId, usize)> = self.wires.peers.links().collect();
        if let Err(error) = self.station.set_peers(&peers) {
            return self.trouble(format!("cannot receive from new nodes: {error}"));
        }
        if let Some(me) = nodes.peers.iter().find(|node| node.id == self.local) {
            if let Err(trouble) = self.wires.bind(&me.addresses) {
                self.trouble(trouble);
            }
            self.join_groups();
            self.station.set_links(self.wires.links.len());
        }
        let now = self.station.now();
        self.station.ring.set_list(&nodes.list, now);
    }

    /// Takes what the layer above wants.
    fn work(&mut self) {
        let Work {
            messages,
            commands,
            claim,
            nodes,
            keys,
            stopped,
            stored,
            stored_electorates,
            failure,
        } = self.shared.take();
        if let Some(keys) = keys {
            self.station.set_keys(keys);
        }
        if let Some(claim) = claim {
            self.take_claim(claim);
        }
        if let Some(why) = failure {
            if self.disk_failure.replace(why.clone()).is_none() {
                tracing::warn!("{why}");
            }
            if self.station.ring.numbers_left() < LAST_NUMBERS {
                self.wires.give_up(why);
            }
        }
        if stored.is_some() || stored_electorates {
            self.disk_failure = None;
        }
        if let Some(nodes) = nodes {
            self.set_nodes(&nodes);
        }
        let now = self.station.now();
        let ring = &mut self.station.ring;
        if let Some(upto) = stored {
            ring.reserved(upto, now);
        }
        if stored_electorates {
            ring.electorates_stored(now);
        }
        let some = !messages.is_empty();
        for message in messages {
            ring.submit(message);
        }
        if some {
            ring.flush(now);
        }
        for command in commands {
            match command {
                Command::Leave => ring.leave(now),
                Command::DeclareDead(node) => ring.declare_dead(node),
                Command::UseNumbers(upto) => ring.reserved(upto, now),
                Command::StopWaiting => ring.stop_waiting(),
                Command::ContinueWithout(nodes) => ring.continue_without(nodes),
                Command::SetTakeover(takeover) => ring.set_takeover(takeover),
                Command::SetTiming(timing) => ring.set_timing(timing, now),
            }
        }
        if stopped {
            self.wires.up = false;
        }
    }

    /// Slows the ring down when the layer above does not keep up, and gives up when it is stuck.
    fn watch_the_layer_above(&mut self) {
        let now = self.station.now();
        let (delivered, untaken) = self.wires.events.weights();
        let pace = self.backlog.judge(delivered, untaken, now);
        self.station.ring.set_congested(pace != Pace::Enough, now);
        if pace == Pace::Stuck {
            self.wires.give_up(format!(
                "the daemon has not processed the cluster's messages for {} seconds",
                STUCK.as_secs()
            ));
        }
    }

    /// Keeps something about this node that a human should know, and logs it once.
    fn trouble(&mut self, trouble: String) {
        if let Some(text) = self.troubles.own(trouble) {
            tracing::warn!("{text}");
        }
    }
}

impl Wires {
    /// Gives the layer above what has been delivered since the last time.
    fn hand_over(&mut self) {
        self.up &= self.events.flush();
    }

    /// This node has to go.
    fn give_up(&mut self, why: String) {
        self.events.push(Event::Failed(why));
        self.up = false;
    }
}

/// This boot. Containers may share the kernel's boot ID, but those that have the same address differ in their network
/// namespace.
fn boot() -> Boot {
    let read = || -> std::io::Result<String> {
        let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
        let namespace = std::fs::read_link("/proc/self/ns/net")?;
        Ok(format!("{id} {}", namespace.display()))
    };
    // Without them, every start counts as another boot.
    let name = read().unwrap_or_else(|_| format!("{:?}", SystemTime::now()));

    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    Boot(digest.as_ref().first_chunk().copied().unwrap_or_default())
}

/// The time since the machine has booted. Unlike `Instant` it goes on during a suspend, which is a pause like any other.
fn uptime() -> Duration {
    ClockId::CLOCK_BOOTTIME.now().map_or(Duration::ZERO, Duration::from)
}
