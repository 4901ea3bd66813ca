//! Pretended agents: what runs where, and what a probe sees of it.

use super::*;

/// The parameter of a resource that arrives when `migrate_to` begins, and not when it ends.
const MOVES_EARLY: &str = "moves_early";

/// `migrate_to` takes between half of this and all of it.
pub const LONGEST_MIGRATION: Ms = 2_000;

impl World {
    pub(super) fn execute(&mut self, node: NodeId, op: Box<Operation>) {
        let Some(n) = self.nodes.get_mut(&node) else { return };
        n.calls += 1;
        let call = n.calls;
        let service = op.agent.class != "stonith";
        let changes = matches!(&*op.action, "start" | "stop" | "promote" | "demote");
        assert!(!(self.maintenance && service && changes), "R6: {} of {}", op.action, op.resource);
        if service && changes {
            self.check_operation(node, &op.action, &op.resource);
        }
        if service && matches!(&*op.action, "start" | "promote") {
            self.check_is_only_activation(node, &op);
        }
        if service && op.action == "start" && self.bug == Some(Bug::StartsCountEarly) {
            self.report(node, op.clone(), call, 0);
        }
        let Some(n) = self.nodes.get_mut(&node) else { return };
        if op.interval.is_zero() {
            if !matches!(op.action.as_str(), "monitor" | "notify") {
                n.recurring.retain(|(r, _, _), _| *r != op.resource);
            }
            let slow = op.action == "start" && self.slow == Some(&op.resource);
            let hangs = op.action == "stop"
                && self.hanging_stop == Some(&op.resource)
                && self.runs(node, &op.resource);
            if hangs {
                self.safety.note_stop((node, op.resource.clone()), false);
            }
            let delay = if slow || hangs { 60_000 } else { 1 + self.draw("agents", 40) };
            let delay = match self.slow_stop {
                Some((r, ms)) if op.action == "stop" && r == op.resource && self.runs(node, r) => {
                    ms
                }
                _ if service && op.action == "stop" && self.runs(node, &op.resource) => {
                    delay + self.draw("stops", self.surroundings.stop_time + 1)
                }
                _ => delay,
            };
            let delay = match op.action.as_str() {
                "migrate_to" => self.begin_migration(node, &op),
                _ => delay + self.things.begin(self.now, node, &op),
            };
            if op.action == "start" && self.lost_result == Some(&op.resource) {
                return;
            }
            let limit = u64::try_from(op.timeout.as_millis()).unwrap_or(u64::MAX);
            let late = self.kills_agents && limit > 0 && delay > limit;
            let delay = if late { limit } else { delay };
            let now = self.now;
            let Some(n) = self.nodes.get_mut(&node) else { return };
            let end = n.busy.get(&op.resource).copied().unwrap_or(0).max(now) + delay;
            n.busy.insert(op.resource.clone(), end);
            let works = |later: &Later| matches!(later, Later::Ended(..) | Later::TimedOut(..));
            let what = if late { Later::TimedOut(op, call) } else { Later::Ended(op, call) };
            self.schedule_at(node, end - now, what);
            let all = self.nodes.values().flat_map(|n| n.later.values());
            self.at_once = self.at_once.max(all.filter(|later| works(later)).count());
            return;
        }
        n.recurring.insert((op.resource.clone(), op.action.clone(), op.interval), (call, None));
        let delay = u64::try_from(op.start_delay.as_millis()).unwrap();
        self.schedule_at(node, 1 + delay + self.slow_monitor, Later::Recur(op, call));
    }

    /// Returns how long the agent takes.
    fn begin_migration(&mut self, source: NodeId, op: &Operation) -> Ms {
        if op.params.contains_key(MOVES_EARLY) {
            self.migrate(source, op);
        }
        LONGEST_MIGRATION / 2 + self.random(LONGEST_MIGRATION / 2)
    }

    /// Moves a resource as a hypervisor does, without any operation on the target. Returns whether it has moved.
    fn migrate(&mut self, source: NodeId, op: &Operation) -> bool {
        let target = NodeId(op.params["CRM_meta_migrate_target"][1..].parse().unwrap());
        let ring = |node| self.nodes.get(&node).map(|n| n.inspect().ring());
        let is_cut_off = |node| self.isolated.contains(&node) || self.frozen.contains(&node);
        let is_reachable =
            ring(target) == ring(source) && !is_cut_off(source) && !is_cut_off(target);
        if !is_reachable || !self.sees(source, op) {
            return false;
        }
        self.active.remove(&(source, op.resource.clone()));
        for other in self.runs_where(&op.resource) {
            self.check_overlap(target, other, &op.resource);
        }
        self.works_with.insert((target, op.resource.clone()), own_parameters(op));
        self.active.insert((target, op.resource.clone()));
        self.quorum_policy.note_activation(&World::name(target), "start", &op.resource);
        self.move_guest(&op.resource, target);
        self.seen.note("live migration");
        true
    }

    /// The init system has started it at boot.
    pub fn start_outside_cluster(&mut self, node: NodeId, resource: &str) {
        self.active.insert((node, resource.to_string()));
    }

    pub(super) fn ended(&mut self, node: NodeId, op: Box<Operation>, call: u64) {
        if let Some(rc) = self.things.finish(self.now, node, &op) {
            return self.report(node, op, call, rc);
        }
        let place = (node, op.resource.clone());
        let rc = match op.action.as_str() {
            "start" => {
                // A stonith device runs on no machine in particular, and a clone on many.
                if op.agent.class != "stonith" && !op.params.contains_key("CRM_meta_clone") {
                    let others =
                        self.runs_where(&place.1).into_iter().filter(|other| *other != node);
                    others.for_each(|other| self.check_overlap(node, other, &place.1));
                }
                // The group of every test that is strict.
                let first = (node, "c".to_string());
                let unordered = self.is_strict && place.1 == "d" && !self.active.contains(&first);
                assert!(!unordered, "R5: d has started before c");
                *self.starts.entry(place.1.clone()).or_default() += 1;
                let own = own_parameters(&op);
                let before = self.works_with.insert(place.clone(), own.clone());
                if self.active.contains(&place) && before != Some(own) {
                    self.left_over.push(place.1.clone());
                }
                self.active.insert(place);
                i32::from(self.broken_start == Some(&op.resource))
            }
            "stop" if self.broken_stop == Some(&op.resource) && self.active.contains(&place) => {
                self.safety.note_stop(place, false);
                1
            }
            "stop" => {
                if self.sees(node, &op) {
                    self.active.remove(&place);
                }
                self.safety.note_stop(place, true);
                0
            }
            "migrate_to" if op.params.contains_key(MOVES_EARLY) => {
                i32::from(self.active.contains(&place))
            }
            "migrate_to" => i32::from(!self.migrate(node, &op)),
            "migrate_from" => i32::from(!self.sees(node, &op)),
            "promote" => {
                match self.may_promote(node, call) {
                    None => return self.record_promotion(node, op, call),
                    Some(false) => return self.report(node, op, call, 1),
                    Some(true) => {}
                }
                let others: Vec<NodeId> =
                    self.safety.promoted.iter().copied().filter(|n| *n != node).collect();
                others.into_iter().for_each(|other| self.check_overlap(node, other, &place.1));
                self.safety.promoted.insert(node);
                0
            }
            "demote" => {
                self.safety.promoted.remove(&node);
                0
            }
            "notify" => {
                let meta = |name: &str| op.params.get(&format!("CRM_meta_notify_{name}")).cloned();
                if meta("type").as_deref() == Some("post")
                    && meta("operation").as_deref() == Some("stop")
                {
                    self.stops_notified.extend(meta("stop_uname").map(|names| (node, names)));
                }
                0
            }
            "monitor" if op.resource == "disk" && self.safety.promoted.contains(&node) => 8,
            "monitor" if self.sees(node, &op) => 0,
            "monitor" => 7,
            _ => 0,
        };
        self.check_against_hosts(node, &op);
        self.report(node, op, call, rc);
    }

    /// Whether what an operation is about runs where it looks.
    pub(super) fn sees(&self, node: NodeId, op: &Operation) -> bool {
        let place = (node, op.resource.clone());
        self.active.contains(&place) && self.works_with.get(&place) == Some(&own_parameters(op))
    }

    pub(super) fn recur(&mut self, node: NodeId, op: Box<Operation>, call: u64) {
        let lies = self.lying_monitor == Some(&op.resource) && self.draw("lying monitors", 2) == 0;
        let rc = if self.sees(node, &op) && !lies { 0 } else { 7 };
        let rc = self.things.finish(self.now, node, &op).unwrap_or(rc);
        let Some(n) = self.nodes.get_mut(&node) else { return };
        let key = (op.resource.clone(), op.action.clone(), op.interval);
        let Some((current, last)) = n.recurring.get_mut(&key) else { return };
        if *current != call {
            return;
        }
        let news = *last != Some(rc) || !matches!(rc, 0 | 8);
        *last = Some(rc);
        let interval = u64::try_from(op.interval.as_millis()).unwrap();
        self.schedule_at(node, interval, Later::Recur(op.clone(), call));
        if news {
            self.report(node, op, call, rc);
        }
    }

    pub(super) fn report(&mut self, node: NodeId, op: Box<Operation>, call: u64, rc: i32) {
        let slow = self.slow_stop.filter(|(id, _)| op.action == "stop" && *id == op.resource);
        let result = OperationResult {
            operation: *op,
            call_id: CallId(call),
            status: ExecutionStatus::Done,
            exit: ExitCode(rc),
            exit_reason: String::new(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            queue_time: Duration::ZERO,
            metadata: None,
            exec_time: Duration::from_millis(slow.map_or(3, |(_, time)| time)),
            implementation: None,
        };
        self.feed(node, Input::Operation(Box::new(result)));
    }
}
