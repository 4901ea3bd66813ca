//! The links from members to hosts, at the level of the controller's commands and events.

use crm_remote::link::{Command, Event, Failure, Target};

use super::hosts::Client;
use super::*;

pub(super) struct Link {
    /// Unique in the world, unlike the controller's number.
    id: u64,
    target: Target,
    is_probe: bool,
    /// The host's daemon, once connected.
    daemon: Option<u64>,
    /// When connecting fails, or the host counts as silent.
    deadline: Ms,
    has_heard_shutdown: bool,
    to_host: VecDeque<Command>,
    from_host: VecDeque<Event>,
}

/// The value of `stonith-watchdog-timeout` that disarms a watchdog.
const DISARMED: &str = "0";

impl Link {
    /// Whether this event tells the member that the host's watchdog is armed, and no later order disarms it.
    fn confirms_watchdog(&self, event: &Event) -> bool {
        let value = match event {
            Event::Connected { .. } if !self.is_probe => self.target.watchdog.as_deref(),
            Event::WatchdogChecked(value) => Some(value.as_str()),
            _ => None,
        };
        let disarms = |command: &Command| matches!(command, Command::CheckWatchdog(value) if value == DISARMED);
        let has_disarmed =
            |event: &Event| matches!(event, Event::WatchdogChecked(value) if value == DISARMED);

        value.is_some_and(|value| value != DISARMED)
            && !self.to_host.iter().any(disarms)
            && !self.from_host.iter().any(has_disarmed)
    }
}

impl Remotes {
    pub(super) fn reply(&mut self, node: &str, (member, id): Client, event: Event) {
        if let Some(link) = self.links.get_mut(&(member, node.into())).filter(|link| link.id == id)
        {
            link.from_host.push_back(event);
        }
    }

    fn close(&mut self, member: NodeId, node: &str) {
        let Some(link) = self.links.remove(&(member, node.into())) else { return };
        // Closing the socket discards what the host's kernel has not received.
        if !link.to_host.is_empty() && !self.hosts[node].cut.contains(&member) {
            self.closed.push((member, link));
        }
    }

    /// A member's daemon has ended.
    pub fn forget_daemon(&mut self, member: NodeId) {
        self.inbox.remove(&member);
        let own: Vec<_> = self.links.keys().filter(|(from, _)| *from == member).cloned().collect();
        own.iter().for_each(|(_, node)| self.close(member, node));
    }

    /// How many links are up.
    pub fn connections(&self) -> usize {
        self.links.values().filter(|link| link.daemon.is_some()).count()
    }

    /// The members that are connected to a node.
    pub fn holders(&self, node: &str) -> Vec<NodeId> {
        let connected =
            self.links.iter().filter(|((_, to), link)| to == node && link.daemon.is_some());
        connected.map(|((member, _), _)| *member).collect()
    }
}

impl World {
    /// Performs an [`Effect::Remote`].
    pub(in super::super) fn command_link(
        &mut self,
        member: NodeId,
        node: String,
        command: Command,
    ) {
        let is_probe = matches!(command, Command::Probe(_));
        let watchdog = match &command {
            Command::Connect(target) => target.watchdog.as_deref(),
            Command::CheckWatchdog(value) => Some(value.as_str()),
            _ => None,
        };
        if watchdog == Some(DISARMED) {
            self.remotes.maybe_disarmed.insert(node.clone());
        }

        match command {
            Command::Connect(target) | Command::Probe(target) => {
                self.remotes.close(member, &node);
                self.number += 1;
                let link = Link {
                    id: self.number,
                    deadline: self.now + supervisors::ms(target.timeout),
                    target: *target,
                    is_probe,
                    daemon: None,
                    has_heard_shutdown: false,
                    to_host: VecDeque::new(),
                    from_host: VecDeque::new(),
                };
                self.remotes.links.insert((member, node), link);
            }
            Command::Disconnect => self.remotes.close(member, &node),
            command => {
                let Some(link) = self.remotes.links.get_mut(&(member, node)) else { return };
                assert!(link.daemon.is_some(), "{command:?} before the link is up");
                match command {
                    Command::DeadAfter(time) => link.target.dead_after = time,
                    command => link.to_host.push_back(command),
                }
            }
        }
    }

    fn reaches(&self, member: NodeId, host: &Host) -> bool {
        let is_apart = host.place.is_some_and(|place| self.is_cut(member, place));
        host.is_responsive(self.now) && !host.cut.contains(&member) && !is_apart
    }

    pub(super) fn run_links(&mut self) {
        for member in (1..=self.count).map(NodeId) {
            if !self.is_up(member) {
                self.remotes.forget_daemon(member);
            }
        }
        self.deliver_late_orders();
        for key in self.remotes.links.keys().cloned().collect::<Vec<_>>() {
            let Some(mut link) = self.remotes.links.remove(&key) else { continue };
            let (member, mut events) = (key.0, Vec::new());
            let end = match link.daemon {
                // A paused process counts no time against the host.
                _ if self.stopped.contains_key(&member) => {
                    link.deadline += SLICE;
                    None
                }
                None => self.try_to_connect(member, &mut link, &mut events),
                Some(_) => self.exchange(member, &mut link, &mut events),
            };
            if events.iter().any(|event| link.confirms_watchdog(event)) {
                self.remotes.maybe_disarmed.remove(&key.1);
            }

            let (id, is_over) = (link.target.link, end.is_some());
            let input = |event| Input::Remote { node: key.1.clone(), link: id, event };
            self.remotes
                .inbox
                .entry(member)
                .or_default()
                .extend(events.into_iter().chain(end).map(input));
            self.remotes.links.insert(key.clone(), link);
            if is_over {
                self.remotes.close(member, &key.1);
            }
        }
        // A daemon that has been told to stop exits with its last client.
        let leaving =
            self.remotes.hosts.iter().filter(|(_, host)| host.is_leaving).map(|(name, _)| name);
        let alone: Vec<String> =
            leaving.filter(|name| self.remotes.holders(name).is_empty()).cloned().collect();
        alone.iter().for_each(|name| self.on_host(name, "its daemon exits", Host::exit));
        for member in (1..=self.count).map(NodeId) {
            let inbox = if self.hangs(member) { None } else { self.remotes.inbox.remove(&member) };
            inbox.into_iter().flatten().for_each(|input| self.feed(member, input));
        }
    }

    /// Returns the event that ends the link, if any.
    fn try_to_connect(
        &mut self,
        member: NodeId,
        link: &mut Link,
        events: &mut Vec<Event>,
    ) -> Option<Event> {
        let (name, now) = (&link.target.node, self.now);
        let host = &self.remotes.hosts[name];
        let Some(since) = host.since.filter(|_| self.reaches(member, host) && !host.is_leaving)
        else {
            let reason = "the host does not answer".into();
            return (now >= link.deadline)
                .then_some(Event::Failed { kind: Failure::Unreachable, reason });
        };
        if host.has_wrong_key {
            return Some(Event::Failed {
                kind: Failure::Credentials,
                reason: "the key differs".into(),
            });
        }
        let daemon = Some(host.daemon);
        for other in (1..=self.count).map(NodeId) {
            let earlier = self.remotes.links.get_mut(&(other, name.clone()));
            if let Some(earlier) = earlier.filter(|earlier| earlier.daemon == daemon) {
                earlier.from_host.push_back(Event::NewClient);
            }
        }
        if link.is_probe {
            return Some(Event::Connected { uptime: None });
        }
        self.on_host(name, &format!("{member} connects"), |host, now| {
            host.renewed = now;
            link.target.watchdog.iter().for_each(|value| host.arm(value));
            host.cancel(|_| true);
            host.forget_crash();
        });
        (link.daemon, link.deadline) = (daemon, now + supervisors::ms(link.target.dead_after));
        events.push(Event::Connected { uptime: Some(Duration::from_millis(now - since)) });
        None
    }

    /// Carries commands and events over a link that is up. Returns the event that ends it, if any.
    fn exchange(
        &mut self,
        member: NodeId,
        link: &mut Link,
        events: &mut Vec<Event>,
    ) -> Option<Event> {
        let host = &self.remotes.hosts[&link.target.node];
        if !self.reaches(member, host) {
            return (self.now >= link.deadline).then_some(Event::Silent);
        }
        events.extend(link.from_host.drain(..));
        if host.since.is_none() || Some(host.daemon) != link.daemon {
            return Some(Event::Lost { reason: "its daemon closed the connection".into() });
        }
        if host.is_leaving && !std::mem::replace(&mut link.has_heard_shutdown, true) {
            events.push(Event::ShutdownRequested);
        }
        link.deadline = self.now + supervisors::ms(link.target.dead_after);
        self.remotes.hosts.get_mut(&link.target.node).expect("the host exists").renewed = self.now;
        self.deliver(member, link);
        None
    }

    fn deliver(&mut self, member: NodeId, link: &mut Link) {
        while let Some(command) = link.to_host.pop_front() {
            if let Command::Execute(op) = &command {
                self.begin_on_host(member, &link.target.node, op);
            }
            let mut duration = 1 + self.draw("remote agents", 80);
            if matches!(&command, Command::Execute(op) if op.action == "stop") {
                duration += self.draw("stops", self.surroundings.stop_time + 1);
            }
            let host = self.remotes.hosts.get_mut(&link.target.node).expect("the host exists");
            if let Command::CheckWatchdog(value) = &command {
                link.from_host.push_back(Event::WatchdogChecked(value.clone()));
            }
            host.obey((member, link.id), command, self.now, duration);
        }
    }

    /// A host that has been frozen still reads what it has received on a socket that is closed now.
    fn deliver_late_orders(&mut self) {
        for (member, mut link) in std::mem::take(&mut self.remotes.closed) {
            let host = &self.remotes.hosts[&link.target.node];
            let has_ended = host.since.is_none() || Some(host.daemon) != link.daemon;
            if has_ended {
                continue;
            }
            if host.is_responsive(self.now) {
                self.trace_host(
                    &link.target.node,
                    format_args!("orders of a closed link of {member} arrive"),
                );
                self.seen.note("remote: orders of a closed link");
                self.deliver(member, &mut link);
            } else {
                self.remotes.closed.push((member, link));
            }
        }
    }
}
