//! Machines and their daemons: power, starts, and what clients ask of one daemon.

use super::*;

impl World {
    /// Starts the daemon of a node, alone in a ring.
    pub fn boot(&mut self, node: NodeId) {
        self.power.booting.remove(&node);
        let Some((conf, next)) = self.read_conf(node) else { return };
        self.fenced.remove(&node);
        self.remotes.forget_daemon(node);
        if self.runs_on(node).is_empty() {
            self.safety.was_idle(node, self.now);
        }
        // A daemon that cannot use its directory does not start.
        let Some(replica) = self.recover(node) else {
            return self.trace(node, format_args!("its daemon cannot start"));
        };
        self.trace(node, format_args!("its daemon starts"));
        let writer = Writer::open(self.disks[&node].clone()).unwrap();
        self.number += 1;
        let boot = match self.bug {
            Some(Bug::RestartIsReboot) => {
                self.remove_saved(node);
                self.number
            }
            _ => self.boots.get(&node).copied().unwrap_or_default(),
        };
        let utc_offset_s = self.surroundings.utc_offset_s(self.clock().wall_ms);
        let settings = Settings {
            utc_offset_s,
            incarnation: format!("{:08}-0000-0000-0000-{:012}", node.0, self.number),
            boot: format!("boot-{boot}"),
            machine: self.power.machines.get(&node).cloned(),
            booted_by_ms: i64::try_from(*self.power.on_since.entry(node).or_insert(self.now)).ok(),
            version: "sim".into(),
            last_run: self.files[&node].last_run,
            ..Settings::new(&conf, node)
        };
        let controller = Controller::new(settings, replica);
        let quorum = controller.initial_quorum();
        let controller = match &next {
            Some(next) => controller.with_next_nodes(next),
            None => controller,
        };
        let lease = match (self.take_lease(node), self.bug) {
            (_, Some(Bug::NobodyAsked)) => Duration::from_secs(3600),
            (lease, _) => lease,
        };
        let mut entry = Node {
            started_with: conf,
            inquorate_since: None,
            controller: controller
                .with_secrets(
                    self.secrets.get(&node).into_iter().flat_map(|s| s.values().cloned()).collect(),
                )
                .with_fence_state(self.fence_states.get(&node).cloned().unwrap_or_default())
                .with_running(self.kept.get(&node).cloned().unwrap_or_default())
                .with_saved(|name| self.saved(node, name))
                .with_lease(lease),
            writer,
            shown: Default::default(),
            has_dropped: false,
            unsent: VecDeque::new(),
            taken: 0,
            ring: RingId { seq: 0, representative: node },
            quorate: false,
            heard: VecDeque::new(),
            later: BTreeMap::new(),
            recurring: BTreeMap::new(),
            calls: 0,
            busy: BTreeMap::new(),
            records: Default::default(),
        };
        if self.is_large {
            tamper(&mut entry.controller).treat_cluster_as_large();
        }
        match quorum.wait_for_all {
            true => self.seen_all.remove(&node),
            false => self.seen_all.insert(node),
        };
        self.self_fencing.daemon_starts(node);
        self.nodes.insert(node, entry);
        self.supervisor(node);
        self.start_ring(node, quorum);
        self.form(&[node], &BTreeSet::new());
    }

    /// Power off, without warning.
    pub fn crash(&mut self, node: NodeId) {
        self.lose_power(node);
        self.kill_daemon(node);
    }

    pub(super) fn lose_power(&mut self, node: NodeId) {
        self.trace(node, format_args!("it loses its power"));
        *self.boots.entry(node).or_default() += 1;
        self.power.booting.remove(&node);
        self.power.on_since.remove(&node);
        self.disk_loses_power(node);
        self.model().into_iter().for_each(|model| model.power_off(node));
        self.active.retain(|(n, _)| *n != node);
        self.things.running.retain(|(_, n), _| *n != node);
        self.kept.remove(&node);
        self.remove_saved(node);
        self.frozen.remove(&node);
        self.stopped.remove(&node);
        self.stuck.remove(&node);
        self.seen_all.remove(&node);
        self.supervisors.forget(node);
        self.self_fencing.forget(node);
        self.safety.is_off(node, self.now);
        self.quorum_policy.forget(&World::name(node));
        self.files.entry(node).and_modify(|files| files.last_run = LastRun::Left);
        if self.isolated.remove(&node) {
            self.connect();
        }
    }

    pub(super) fn kill_daemon(&mut self, node: NodeId) {
        let Some(dead) = self.nodes.remove(&node) else { return };
        self.end_ring(node);
        self.reform(dead.ring, |n| n != node, &BTreeSet::new());
    }

    /// The daemon dies and comes back before anybody has noticed; services run on.
    pub fn restart_daemon(&mut self, node: NodeId) {
        let Some(dead) = self.nodes.remove(&node) else { return };
        self.end_ring(node);
        let members = self.rings.get(&dead.ring).map(|r| r.members.clone()).unwrap_or_default();
        self.boot(node);
        let members: Vec<NodeId> = members.into_iter().collect();
        self.form(&members, &BTreeSet::new());
    }

    /// The daemon dies and comes back, and finds nobody: its cables are cut at that moment.
    pub fn restart_alone(&mut self, node: NodeId) {
        let Some(dead) = self.nodes.remove(&node) else { return };
        self.end_ring(node);
        self.boot(node);
        self.reform(dead.ring, |n| n != node, &BTreeSet::new());
    }

    /// A client of a node sets or deletes a secret.
    pub fn set_secret(&mut self, node: NodeId, parameter: &str, value: Option<&str>) {
        let update = proto::SecretUpdate {
            resource: "db".into(),
            parameter: parameter.into(),
            value: value.map(str::to_string),
        };
        self.number += 1;
        let id = RequestId(self.number);
        self.feed(node, Input::Client { id, request: Request::UpdateSecret(update) });
    }

    /// What a node's disk has of a secret.
    pub fn secret(&self, node: NodeId, parameter: &str) -> Option<&str> {
        Some(&self.secrets.get(&node)?.get(parameter)?.value.as_ref()?.0)
    }

    /// The daemon is asked to end and to be back within a minute.
    pub fn announce_restart(&mut self, node: NodeId) {
        if self.is_up(node) {
            self.feed(node, Input::Restart { within: Duration::from_secs(60) });
        }
    }

    pub fn stop(&mut self, node: NodeId) {
        if self.is_up(node) {
            self.feed(node, Input::Stop);
            if self.bug == Some(Bug::LeavesAtOnce) {
                self.perform(node, Effect::Leave);
            }
        }
    }

    pub fn is_up(&self, node: NodeId) -> bool {
        self.nodes.contains_key(&node)
    }
}
