//! Three real controllers and the real scheduler on a perfect ring, with simulated agents, links and fencing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crm_api::proto::{CommitRequest, commit_request};
use crm_core::cib::{Element, parse};
use crm_core::rules::Moment;
use crm_core::scheduler::{Input as SchedulerInput, schedule};
use crm_lrm::operation::{CallId, ExecutionStatus, ExitCode, Operation, OperationResult};
use crm_messaging::group::{Departure, NodeId, RingId, View};
use crm_remote::link::{Command, Event, Failure, Target};

use crate::controller::cib::replica::{Chain, Replica, empty_cib};
use crate::controller::testing::{settings, view};
use crate::controller::{
    Controller, Durable, Effect, FenceVerdict, Input, Now, Planned, Request, RequestId,
};

pub struct Cluster {
    pub members: BTreeMap<u32, Controller>,
    now: Duration,
    queue: VecDeque<(u32, Input)>,
    /// The open links and probes, by member and node.
    pub links: BTreeMap<(u32, String), Target>,
    /// Probes that have not been answered.
    probes: BTreeSet<(u32, String)>,
    /// Node and resource.
    pub running: BTreeSet<(String, String)>,
    /// Nodes that cannot be connected to.
    pub failing: BTreeMap<String, Failure>,
    /// Operations, as in the journal, that never end.
    pub hanging: BTreeSet<String>,
    /// What has been done, except for probes and monitors.
    journal: Vec<String>,
    /// The recurring operations that have been started on remote nodes, with their holders.
    pub monitors: Vec<String>,
    /// What the daemons of remote nodes report when they are connected to.
    pub uptime: Option<Duration>,
    /// The actions of all plans, as in the journal.
    pub planned: Vec<String>,
    /// What each operation in the journal was last called with.
    pub parameters: BTreeMap<String, BTreeMap<String, String>>,
    calls: u64,
}

impl Cluster {
    /// A settled cluster with a fence device, and this XML in `resources`, `constraints` and its properties.
    pub fn new(resources: &str, constraints: &str, properties: &str) -> Cluster {
        let text = format!(
            "<configuration><crm_config><cluster_property_set id='options'>{properties}</cluster_property_set>\
             </crm_config><nodes/><resources><primitive id='switch' class='stonith' type='fence_x'/>{resources}\
             </resources><constraints>{constraints}</constraints></configuration>"
        );
        let mut cib = empty_cib();
        *cib.child_or_insert("configuration") = parse(&text).unwrap();
        let replica = Replica::from_disk(cib, Chain::default(), VecDeque::new());
        let member = |n| (n, Controller::new(settings(3, n), replica.clone()));
        Cluster {
            members: (1..=3).map(member).collect(),
            now: Duration::from_secs(100),
            queue: (1..=3).map(|n| (n, Input::View(view(1, 3)))).collect(),
            links: BTreeMap::new(),
            probes: BTreeSet::new(),
            running: BTreeSet::new(),
            failing: BTreeMap::new(),
            hanging: BTreeSet::new(),
            journal: Vec::new(),
            monitors: Vec::new(),
            uptime: None,
            planned: Vec::new(),
            parameters: BTreeMap::new(),
            calls: 0,
        }
    }

    pub fn cib(&self) -> &Element {
        self.members[&1].replica().cib()
    }

    /// Continues with the members of this view only.
    pub fn install(&mut self, view: &View) {
        self.members.retain(|n, _| view.members.contains(&NodeId(*n)));
        self.links.retain(|(n, _), _| view.members.contains(&NodeId(*n)));
        self.queue.extend(self.members.keys().map(|n| (*n, Input::View(view.clone()))));
    }

    /// Cuts n3 off, and lets it return before the others have fenced it.
    pub fn partition_briefly(&mut self) {
        let alone = View {
            ring: RingId { seq: 2, representative: NodeId(3) },
            members: [NodeId(3)].into(),
            departed: [1, 2].map(|n| (NodeId(n), Departure::Lost)).into(),
            ..view(2, 1)
        };
        let joined = |nodes: &[u32]| View {
            joined: nodes.iter().copied().map(NodeId).collect(),
            ..view(3, 3)
        };
        let apart = [(1, view(2, 2)), (2, view(2, 2)), (3, alone)];
        let together = [(1, joined(&[3])), (2, joined(&[3])), (3, joined(&[1, 2]))];
        self.queue
            .extend(apart.into_iter().chain(together).map(|(n, view)| (n, Input::View(view))));
    }

    /// Replaces a member's daemon by a new one.
    pub fn restart(&mut self, n: u32) {
        let mut cib = self.cib().clone();
        cib.child_or_insert("status").retain(|_| false);
        let mut settings = settings(3, n);
        settings.incarnation.replace_range(..1, "f");
        let replica = self.members[&n].replica();
        let (chain, mark) = (replica.chain(), replica.mark());
        let mut replica = Replica::from_disk(cib, chain, VecDeque::new());
        replica.set_mark(mark);
        self.members.insert(n, Controller::new(settings, replica));
        self.links.retain(|(holder, _), _| *holder != n);
        self.install(&View { joined: [NodeId(n)].into(), ..view(5, 3) });
    }

    pub fn request(&mut self, request: Request) {
        self.queue.push_back((1, Input::Client { id: RequestId(1), request }));
    }

    pub fn commit(&mut self, edit: impl FnOnce(&mut Element)) {
        let mut configuration = self.cib().child("configuration").unwrap().clone();
        edit(&mut configuration);
        let change = Some(commit_request::Change::Configuration(configuration.to_string()));
        self.request(Request::Commit(Box::new(CommitRequest {
            change,
            ..CommitRequest::default()
        })));
    }

    /// Lets something happen on a member's link.
    pub fn event(&mut self, member: u32, node: &str, event: Event) {
        let link = self.links[&(member, node.to_string())].link;
        self.queue.push_back((member, Input::Remote { node: node.into(), link, event }));
    }

    /// Runs for five seconds, and returns the journal of that time.
    pub fn settle(&mut self) -> Vec<String> {
        self.run_for(Duration::from_secs(5))
    }

    /// Returns the journal of that time.
    pub fn run_for(&mut self, time: Duration) -> Vec<String> {
        let end = self.now + time;
        while self.now < end {
            let mut steps = 0..100_000;
            while let Some((at, input)) = self.queue.pop_front() {
                steps.next().expect("the cluster loops");
                let wall_ms = 1_000_000 + u64::try_from(self.now.as_millis()).unwrap();
                let Some(member) = self.members.get_mut(&at) else { continue };
                for effect in member.handle(Now { mono: self.now, wall_ms }, input) {
                    self.perform(at, effect);
                }
            }
            for (at, node) in std::mem::take(&mut self.probes) {
                match self.failing.get(&node) {
                    _ if !self.links.contains_key(&(at, node.clone())) => {}
                    Some(Failure::Unreachable) => _ = self.probes.insert((at, node)),
                    _ => self.answer(at, &node),
                }
            }
            self.now += Duration::from_millis(50);
            self.queue.extend(self.members.keys().map(|n| (*n, Input::Tick)));
        }
        std::mem::take(&mut self.journal)
    }

    fn answer(&mut self, at: u32, node: &str) {
        let event = match self.failing.get(node) {
            Some(&kind) => Event::Failed { kind, reason: format!("{kind:?}") },
            None => Event::Connected { uptime: self.uptime },
        };
        self.event(at, node, event);
    }

    fn perform(&mut self, at: u32, effect: Effect) {
        let input = match effect {
            Effect::Send(data) => {
                let message =
                    |to: &u32| (*to, Input::Message { from: NodeId(at), data: data.clone() });
                return self.queue.extend(self.members.keys().map(message));
            }
            Effect::Store(_) | Effect::Mark(..) | Effect::Snapshot => {
                let replica = self.members[&at].replica();
                let (era, version) = (replica.mark().era, replica.version().configuration());
                Input::Stored(Ok(Durable::of(era, version, replica.cib())))
            }
            Effect::Plan { generation, cib, now_s } => {
                let now = Moment { epoch: now_s.try_into().unwrap(), offset: 0 };
                let graph = schedule(&SchedulerInput::new(&cib, now)).graph;
                self.planned.extend(graph.included().filter_map(|(_, action)| {
                    let (node, resource) = (action.node.as_ref()?, action.resource.as_ref()?);
                    Some(format!("{} {} {}", node.name, action.operation, resource.id))
                }));
                Input::Planned(Planned { generation, graph: Ok(graph) })
            }
            Effect::Fence(task) => {
                self.journal.push(format!("fence {}", task.target));
                self.running.retain(|(node, _)| *node != task.target);
                Input::FenceDone {
                    job: task.job,
                    device: task.device,
                    verdict: FenceVerdict::Done(crm_lrm::fencing::Switching::Reset),
                }
            }
            Effect::Execute(operation) => match self.run(&format!("n{at}"), *operation) {
                Some(result) => Input::Operation(result),
                None => return,
            },
            Effect::Remote { node, command } => return self.command(at, node, command),
            _ => return,
        };
        self.queue.push_back((at, input));
    }

    fn command(&mut self, at: u32, node: String, command: Command) {
        match command {
            Command::Connect(target) => {
                self.journal.push(format!("n{at} connects {node}"));
                self.probes.remove(&(at, node.clone()));
                self.links.insert((at, node.clone()), *target);
                self.answer(at, &node);
            }
            Command::Probe(target) => {
                self.links.insert((at, node.clone()), *target);
                self.probes.insert((at, node));
            }
            Command::Disconnect => _ = self.links.remove(&(at, node)),
            Command::DeadAfter(time) => self.links.get_mut(&(at, node)).unwrap().dead_after = time,
            Command::Execute(operation) => {
                if !operation.interval.is_zero() {
                    self.monitors.push(format!("{} through n{at}", operation.resource));
                }
                if let Some(result) = self.run(&node, *operation) {
                    self.event(at, &node, Event::Result(result));
                }
            }
            _ => {}
        }
    }

    fn run(&mut self, node: &str, operation: Operation) -> Option<Box<OperationResult>> {
        let (resource, action) = (&operation.resource, operation.action.as_str());
        let (line, place) =
            (format!("{node} {action} {resource}"), (node.into(), resource.clone()));
        if action != "monitor" && resource != "switch" {
            self.journal.push(line.clone());
            self.parameters.insert(line.clone(), operation.params.clone());
        }
        if self.hanging.remove(&line) {
            return None;
        }
        let mut exit = ExitCode::OK;
        match action {
            "start" | "migrate_from" => {
                let elsewhere = self.running.iter().find(|p| p.1 == *resource && **p != place);
                let is_safe = elsewhere.is_none() || resource == "switch";
                assert!(is_safe, "{line} beside {elsewhere:?}: {:?}", self.journal);
                self.running.insert(place);
            }
            "stop" if resource == "vm" && self.running.contains(&place) => {
                self.running.retain(|other| *other != place && other.0 != "g1");
            }
            "stop" | "migrate_to" => _ = self.running.remove(&place),
            _ if !self.running.contains(&place) => exit = ExitCode::NOT_RUNNING,
            _ => {}
        }
        self.calls += 1;
        Some(Box::new(OperationResult {
            operation,
            call_id: CallId(self.calls),
            status: ExecutionStatus::Done,
            exit,
            exit_reason: String::new(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            metadata: None,
            queue_time: Duration::ZERO,
            exec_time: Duration::ZERO,
            implementation: None,
        }))
    }
}
