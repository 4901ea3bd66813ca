//! Faults that the pretended world had not, and what is asked on global truth.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto;
use crm_core::cib::Version;
use crm_lrm::operation::{CallId, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;

use super::{Later, Ms, World};
use crate::controller::hooks::LEVEL;
use crate::controller::{Input, Reply, Request, RequestId, wire};
use crate::watch::End;

impl World {
    /// Gives a `Hello` the release of its sender. An earlier release accepts every member, so a node that stands for
    /// one takes all others for its equals.
    pub(super) fn with_level(&self, receiver: NodeId, input: Input) -> Input {
        let Input::Message { from, data } = &input else { return input };
        let Some(&level) = self.levels.get(from) else { return input };
        let Some(Body::Hello(mut hello)) = wire::decode(data.clone()) else { return input };

        hello.daemon_version = format!("0.{level}.0");
        hello.feature_level = if self.levels.contains_key(&receiver) { LEVEL } else { level };
        Input::Message { from: *from, data: wire::encode(Body::Hello(hello)) }
    }

    /// A client of `node` sets a permanent attribute: a commit. Returns the request's number.
    pub fn set_permanent(&mut self, node: NodeId, name: &str) -> u64 {
        let update = proto::AttributeUpdate {
            node: "n1".into(),
            name: name.into(),
            value: Some("1".into()),
            transient: false,
            ..Default::default()
        };
        self.number += 1;
        let id = self.number + 1_000_000;
        let request = Request::UpdateAttribute(update);
        self.feed(node, Input::Client { id: RequestId(id), request });
        id
    }

    /// Commits a property of the cluster.
    pub fn set_property(&mut self, name: &str, value: &str) {
        let mut cib = self.nodes.values().next().unwrap().controller.replica().cib().clone();
        let configuration = cib.child_mut("configuration").unwrap();
        let pair = crm_core::cib::Element::new("nvpair")
            .with("id", format!("p-{name}"))
            .with("name", name)
            .with("value", value);
        let is_set = |c: &crm_core::cib::Element| c.name() == "cluster_property_set";
        let config = configuration.child_mut("crm_config").unwrap();
        config.find_child_mut(is_set).unwrap().push(pair);
        let configuration = configuration.to_string();
        self.commit(configuration);
    }

    /// A client of `node` sets a transient attribute.
    pub fn set_transient(&mut self, node: NodeId, name: &str, value: &str) {
        self.set_transient_of(node, NodeId(1), name, value, None);
    }

    /// The same for that node itself.
    pub fn set_own_transient(&mut self, node: NodeId, name: &str, value: &str) {
        self.set_transient_of(node, node, name, value, None);
    }

    /// The same with dampening.
    pub fn set_dampened(&mut self, node: NodeId, name: &str, value: &str, delay: Ms) {
        self.set_transient_of(node, node, name, value, Some(delay));
    }

    fn set_transient_of(
        &mut self,
        node: NodeId,
        owner: NodeId,
        name: &str,
        value: &str,
        delay_ms: Option<Ms>,
    ) {
        let update = proto::AttributeUpdate {
            node: World::name(owner),
            name: name.into(),
            value: Some(value.into()),
            transient: true,
            delay_ms,
            ..Default::default()
        };
        self.number += 1;
        let id = RequestId(self.number + 1_000_000);
        self.feed(node, Input::Client { id, request: Request::UpdateAttribute(update) });
    }

    /// A machine has so much to do, in percent of its two cores.
    pub fn load(&mut self, node: NodeId, percent: u32) {
        self.feed(node, Input::Load { percent, cores: 2 });
    }

    /// A client asks for idleness and does not wait for the answer.
    pub fn ask_for_idleness(&mut self, node: NodeId) {
        self.number += 1;
        let id = RequestId(self.number + 1_000_000);
        self.feed(node, Input::Client { id, request: Request::WaitIdle });
    }

    /// A client asks how the cluster is; what it is told.
    pub fn ask_state(&mut self, node: NodeId) -> String {
        self.replies.clear();
        self.number += 1;
        let id = RequestId(self.number + 1_000_000);
        self.feed(node, Input::Client { id, request: Request::State });
        self.run_for(100);
        format!("{:?}", self.replies.last()).chars().take(90).collect()
    }

    /// Nodes on which an operation is under way.
    pub fn busy_nodes(&self) -> Vec<NodeId> {
        self.nodes.iter().filter(|(_, n)| n.inspect().is_executing()).map(|(id, _)| *id).collect()
    }

    /// What runs on a node.
    pub fn runs_on(&self, node: NodeId) -> Vec<String> {
        self.active.iter().filter(|(n, _)| *n == node).map(|(_, r)| r.clone()).collect()
    }

    pub fn any_up(&mut self) -> Option<NodeId> {
        let up: Vec<NodeId> = self.nodes.keys().copied().collect();
        let at = usize::try_from(self.random(up.len() as u64)).unwrap();
        up.get(at).copied()
    }

    pub fn count_up(&self) -> usize {
        self.nodes.len()
    }

    /// The request was answered with success.
    pub fn acknowledged(&self, id: u64) -> bool {
        self.answers.get(&id) == Some(&true)
    }

    /// Which nodes have this attribute in their configuration.
    pub fn who_has(&self, name: &str) -> Vec<NodeId> {
        let quoted = format!("name=\"{name}\"");
        let has = |n: &&NodeId| {
            let cib = self.nodes[n].controller.replica().cib();
            cib.child("configuration").unwrap().to_string().contains(&quoted)
        };
        self.nodes.keys().filter(has).copied().collect()
    }

    /// The version that a client of `node` is told who asks now.
    pub fn read_version(&mut self, node: NodeId) -> Version {
        self.replies.clear();
        let request = Request::QueryCib { section: String::new() };
        self.feed(node, Input::Client { id: RequestId(0), request });
        loop {
            let read = |reply: &Reply| {
                if let Reply::Cib { version, .. } = reply { Some(*version) } else { None }
            };
            match self.replies.iter().find_map(read) {
                Some(version) => return version,
                None => self.run_for(10),
            }
        }
    }

    /// Every node has one message ordered, and takes one.
    pub fn pass_one_message(&mut self) {
        for node in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.order_one(node);
            self.take_one(node);
        }
    }

    /// `node` alone takes all that its ring has ordered.
    pub fn hear(&mut self, node: NodeId) {
        while self.order_one(node) || self.take_one(node) {}
    }

    /// `node` is cut off. What it has sent last and nobody else has taken yet, nobody else ever
    /// hears, as the ring has it (`deliver_rest` in crm-messaging/src/totem/recovery.rs).
    pub fn cut_off_unheard(&mut self, node: NodeId) {
        let ring = self.nodes[&node].ring;
        let rest: Vec<NodeId> =
            self.rings[&ring].members.iter().copied().filter(|n| *n != node).collect();
        self.hear(node);
        self.form(&[node], &BTreeSet::new());
        let heard = rest.iter().map(|n| self.nodes[n].taken).max().unwrap_or(0);
        let order = &mut self.rings.get_mut(&ring).unwrap().order;
        let tail = order.split_off(heard);
        let first = tail.iter().position(|(from, _)| *from == node).unwrap_or(tail.len());
        order.extend_from_slice(&tail[..first]);
        let mut after = tail[first..].iter().filter(|(from, _)| *from != node).peekable();
        if after.peek().is_some() {
            order.push((super::GAP, Bytes::new()));
        }
        order.extend(after.cloned());
        self.form(&rest, &BTreeSet::new());
    }

    /// The daemon ends at once (killed, or a panic); the services run on, and it does not return.
    pub fn kill_only_the_daemon(&mut self, node: NodeId) {
        self.supervisors.cannot_start.insert(node);
        self.kill_daemon(node);
        self.daemon_ended(node, End::Died(137));
    }

    /// The same, but the supervisor's first attempt after this time succeeds. Returns when the time has passed.
    pub fn kill_daemon_for(&mut self, node: NodeId, time: Ms) {
        self.kill_only_the_daemon(node);
        self.run_for(time);
        self.supervisors.cannot_start.remove(&node);
    }

    /// Kills every agent that works but those that stop something. The executor reports them as
    /// cancelled; a service that was about to start does not.
    pub(super) fn end_starts(&mut self, node: NodeId) {
        let Some(n) = self.nodes.get_mut(&node) else { return };
        let goes_on = |op: &Operation| matches!(&*op.action, "stop" | "demote" | "notify");
        let ends = |later: &Later| match later {
            Later::Ended(op, _) | Later::TimedOut(op, _) => !goes_on(op),
            _ => false,
        };
        let ends: Vec<_> = n.later.iter().filter(|(_, l)| ends(l)).map(|(k, _)| *k).collect();
        let killed: Vec<Later> = ends.iter().filter_map(|k| n.later.remove(k)).collect();
        for later in &killed {
            if let Later::Ended(op, _) | Later::TimedOut(op, _) = later {
                n.busy.remove(&op.resource);
            }
        }
        for later in killed {
            let (Later::Ended(op, call) | Later::TimedOut(op, call)) = later else { continue };
            let result = OperationResult {
                operation: *op,
                call_id: CallId(call),
                status: ExecutionStatus::Cancelled,
                exit: ExitCode(0),
                exit_reason: String::new(),
                stdout: Vec::new(),
                stderr: Vec::new(),
                queue_time: Duration::ZERO,
                metadata: None,
                exec_time: Duration::from_millis(3),
                implementation: None,
            };
            self.feed(node, Input::Operation(Box::new(result)));
        }
    }

    pub(super) fn timed_out(&mut self, node: NodeId, op: Box<Operation>, call: u64) {
        if op.action == "stop" {
            self.safety.note_stop((node, op.resource.clone()), false);
        }
        // The service of a start that is killed may have come up.
        if op.action == "start" && self.safety.checks_stack && self.draw("killed starts", 2) == 0 {
            self.works_with.insert((node, op.resource.clone()), super::own_parameters(&op));
            self.active.insert((node, op.resource.clone()));
        }
        let result = OperationResult {
            operation: *op,
            call_id: CallId(call),
            status: ExecutionStatus::Timeout,
            exit: ExitCode(1),
            exit_reason: "killed at its time-out".into(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            queue_time: Duration::ZERO,
            metadata: None,
            exec_time: Duration::from_millis(3),
            implementation: None,
        };
        self.feed(node, Input::Operation(Box::new(result)));
    }

    pub fn runs_where(&self, resource: &str) -> Vec<NodeId> {
        self.active.iter().filter(|(_, r)| r == resource).map(|(n, _)| *n).collect()
    }

    pub fn states(&self) -> Vec<(NodeId, bool, String)> {
        let state = |(id, n): (&NodeId, &super::Node)| {
            (*id, n.controller.is_in_sync(), n.controller.state_reply().controller)
        };
        self.nodes.iter().map(state).collect()
    }
}
