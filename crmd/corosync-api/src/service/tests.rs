use std::collections::VecDeque;

use crm_messaging::config::ClusterConf;
use crm_messaging::group::Departure;

use super::*;

pub(crate) fn cluster(local: u32, size: u32, quorum: &str) -> Cluster {
    let node = |n| format!("node {{\nnodeid: {n}\nname: n{n}\nring0_addr: 10.0.0.{n}\n}}\n");
    let nodes: String = (1..=size).map(node).collect();
    let text =
        format!("totem {{\ncluster_name: c\n}}\nquorum {{\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n");
    Cluster::new(&ClusterConf::parse("f", &text).unwrap(), NodeId(local), &[])
}

/// The view of a node that moves from the members `old` to `new`.
pub(crate) fn view(seq: u64, old: &BTreeSet<NodeId>, new: &BTreeSet<NodeId>) -> View {
    View {
        ring: RingId { seq, representative: *new.first().unwrap() },
        members: new.clone(),
        joined: new - old,
        departed: (old - new).into_iter().map(|node| (node, Departure::Lost)).collect(),
        quorate: true,
        votes: 0,
        expected_votes: 0,
    }
}

pub(crate) fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// A request with these fields at these offsets.
pub(crate) fn request(id: u32, fields: &[(usize, &[u8])]) -> Bytes {
    let mut bytes = vec![0; 320];
    for (offset, field) in [(0, &id.to_ne_bytes()[..])].iter().chain(fields) {
        bytes.resize(bytes.len().max(offset + field.len()), 0);
        bytes[*offset..offset + field.len()].copy_from_slice(field);
    }
    bytes.into()
}

fn word(value: usize) -> [u8; 4] {
    u32::try_from(value).unwrap().to_ne_bytes()
}

pub(crate) fn join() -> Bytes {
    request(0, &[(16, &word(1)), (24, b"g"), (160, &word(1))])
}

pub(crate) fn mcast(payload: &[u8]) -> Bytes {
    request(2, &[(32, &word(payload.len())), (40, payload)])
}

fn with_key(id: u32, key: &str, more: &[(usize, &[u8])]) -> Bytes {
    let length = u16::try_from(key.len()).unwrap().to_ne_bytes();
    request(id, &[&[(16, &length[..]), (24, key.as_bytes())], more].concat())
}

fn field(packet: &Packet, offset: usize) -> u32 {
    u32::from_ne_bytes(packet.head[offset..offset + 4].try_into().unwrap())
}

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// One node alone in its view, with the clients 1 and 2 of one service.
struct Single(Service);

impl Single {
    fn new(api: Api, cluster: Cluster) -> Single {
        let mut service = Service::new(cluster);
        service.on_view(&view(1, &nodes(&[]), &nodes(&[1])));
        for id in [1, 2] {
            service.connect(ClientId(id.into()), Client { api, pid: id, max_message: 16 << 10 });
        }
        Single(service)
    }

    /// The reply and the events that a request causes before any message is ordered.
    fn ask(&mut self, client: u64, request: &Bytes) -> (Packet, Vec<Packet>) {
        self.0.on_request(ClientId(client), request);
        let mut outputs = self.0.take_outputs();
        let Some(Output::Reply(_, reply)) = outputs.pop() else { panic!("no reply") };
        (reply, events(outputs))
    }

    fn status(&mut self, client: u64, request: &Bytes) -> u32 {
        field(&self.ask(client, request).0, 16)
    }

    /// Orders all queued messages.
    fn settle(&mut self) -> Vec<Packet> {
        self.0.take_messages().iter().for_each(|message| self.0.on_message(NodeId(1), message));
        events(self.0.take_outputs())
    }
}

fn events(outputs: Vec<Output>) -> Vec<Packet> {
    let event = |output| if let Output::Event(_, packet) = output { Some(packet) } else { None };
    outputs.into_iter().filter_map(event).collect()
}

#[test]
fn two_node_is_reported_by_cmap_and_votequorum() {
    let mut cmap = Single::new(Api::Cmap, cluster(1, 2, "two_node: 1"));
    let (reply, _) = cmap.ask(1, &with_key(2, "quorum.two_node", &[(280, &1_u64.to_ne_bytes())]));
    assert_eq!((reply.head[32], &reply.head[40..]), (2, &[1][..]));
    let (info, _) =
        Single::new(Api::VoteQuorum, cluster(1, 2, "two_node: 1")).ask(1, &request(0, &[]));
    assert_eq!(
        [36, 44, 48, 52].map(|offset| field(&info, offset)),
        [2, 1, 1, 7],
        "expected, total, quorum, flags"
    );
}

#[test]
fn cmap_trackers_see_changes_of_the_node_list_and_of_client_keys() {
    let mut node = Single::new(Api::Cmap, cluster(1, 2, "two_node: 1"));
    let track =
        |key, events| with_key(7, key, &[(280, &word(events)), (288, &77_u64.to_ne_bytes())]);
    let (tracker, _) = node.ask(1, &track("quorum.two_node", 7));
    node.ask(1, &track("app.", 15));
    node.0.set_cluster(cluster(1, 3, "two_node: 1"));
    let [deleted] = &node.settle()[..] else { panic!("one notification is expected") };
    assert_eq!(
        (&deleted.head[40..55], field(deleted, 296), &deleted.head[336..]),
        (&b"quorum.two_node"[..], 1, &[1][..])
    );

    let set = |key| with_key(0, key, &[(280, &1_u64.to_ne_bytes()), (288, &[2]), (296, &[255])]);
    assert_eq!(node.status(2, &set("totem.token")), Status::Access as u32);
    assert_eq!(field(&node.ask(2, &set("app.count")).1[0], 296), 4);
    let (_, events) = node.ask(2, &with_key(3, "app.count", &[(280, &word(2))]));
    assert_eq!((field(&events[0], 296), &events[0].head[336..]), (2, &[1, 255][..]));

    let delete = request(8, &[(16, &tracker.head[24..32])]);
    assert_eq!(
        node.status(2, &delete),
        Status::InvalidParam as u32,
        "the handle of another connection"
    );
    assert_eq!(node.ask(1, &delete).0.head[24..], 77_u64.to_ne_bytes());
    node.0.set_cluster(cluster(1, 2, "two_node: 1"));
    assert_eq!(node.settle(), []);
}

#[test]
fn fragments_must_add_up_and_are_split_again_for_each_receiver() {
    let mut node = Single::new(Api::Cpg, cluster(1, 1, ""));
    node.ask(1, &join());
    node.settle();
    let fragment = |total, position, size| {
        request(
            12,
            &[(32, &word(total)), (40, &word(size)), (48, &word(position)), (56, &vec![7; size])],
        )
    };
    assert_eq!(node.status(1, &fragment(1 << 30, 1, 10)), Status::TooBig as u32);
    assert_eq!(node.status(1, &fragment(20, 3, 10)), Status::InvalidParam as u32);
    assert_eq!(node.status(1, &fragment(20, 1, 10)), Status::Ok as u32);
    assert_eq!(node.status(1, &fragment(20, 3, 11)), Status::InvalidParam as u32);
    for position in 1..=3 {
        assert_eq!(node.status(1, &fragment(36_000, position, 12_000)), Status::Ok as u32);
    }
    let parts: Vec<_> =
        node.settle().iter().map(|part| (field(part, 192), part.payload.len())).collect();
    assert_eq!(parts, [(1, 15_360), (2, 15_360), (3, 5_280)]);
}

#[test]
fn a_sender_waits_while_its_messages_are_not_ordered() {
    let mut node = Single::new(Api::Cpg, cluster(1, 1, ""));
    node.ask(1, &join());
    let mut sent = 0;
    while node.0.accepts_request(ClientId(1)) {
        node.0.on_request(ClientId(1), &mcast(&[0; 10_000]));
        sent += 1;
        assert!(sent < 1000);
    }
    assert!(node.0.accepts_request(ClientId(2)));
    assert_eq!(node.status(2, &join()), Status::TryAgain as u32);
    assert_eq!(node.settle().len(), sent + 2);
    assert!(node.0.accepts_request(ClientId(1)));
}

#[test]
fn a_restart_is_possible_only_without_local_members_and_then_admits_none() {
    let mut node = Single::new(Api::Cpg, cluster(1, 1, ""));
    node.ask(1, &join());
    assert_eq!(node.0.close_groups(), Err(vec!["g".to_owned()]));
    node.0.disconnect(ClientId(1));
    assert_eq!(node.0.close_groups(), Ok(()));
    assert_eq!(node.status(2, &join()), Status::TryAgain as u32);
}

#[test]
fn damaged_requests_get_one_answer_or_end_the_connection() {
    let mut random = Random(1);
    for api in Api::ALL {
        let mut node = Single::new(api, cluster(1, 3, ""));
        let mut closed = 0;
        for _ in 0..3000 {
            let id = random.below(14);
            let mut bytes = request(id as u32, &[]).to_vec();
            for _ in 0..random.below(5) {
                let offset = [16, 24, 32, 40, 48, 152, 280, 288][random.below(8)];
                let value = [1, 2, 3, 8, 129, 256, u32::MAX as usize][random.below(7)];
                bytes[offset..offset + 4].copy_from_slice(&word(value));
            }
            bytes.truncate(random.below(1000));
            node.0.on_request(ClientId(1), &bytes.into());
            let outputs = node.0.take_outputs();
            closed += outputs.iter().filter(|output| matches!(output, Output::Close(..))).count();
            let answers = outputs
                .iter()
                .filter(|output| matches!(output, Output::Reply(..) | Output::Close(..)))
                .count();
            assert!(answers == 1 || (answers == 0 && api == Api::Cpg && id == 2), "{api:?} {id}");
            node.settle();
        }
        assert!(closed > 0);
    }
}

/// A process: node and PID.
type Member = (u32, u32);

/// A membership, and the messages that were delivered in it.
type Epoch = (Vec<Member>, Vec<(Member, Bytes)>);

/// What one client has been told.
#[derive(Default)]
struct History {
    epochs: Vec<Epoch>,
    last_ring: u64,
    awaits_ring: bool,
}

impl History {
    fn record(&mut self, event: &Packet) {
        let member = |offset| (field(event, offset), field(event, offset + 8));
        match field(event, 0) {
            4 => {
                let size = field(event, 160) as usize;
                self.awaits_ring |= matches!(field(event, 184 + size * 24 + 16), 3 | 4);
                self.epochs.push(((0..size).map(|i| member(184 + i * 24)).collect(), Vec::new()));
            }
            5 => {
                let (members, messages) = self.epochs.last_mut().unwrap();
                assert!(members.contains(&member(168)) && !self.awaits_ring);
                messages.push((member(168), event.payload.clone()));
            }
            _ => {
                let ring = u64::from_ne_bytes(event.head[32..40].try_into().unwrap());
                assert!(ring > std::mem::replace(&mut self.last_ring, ring));
                self.awaits_ring = false;
            }
        }
    }
}

enum Sent {
    Peer(Bytes),
    Hello(RingId),
}

/// Four nodes on an ideal engine. Node 4 does not serve the API.
struct Network {
    services: BTreeMap<NodeId, Service>,
    /// Unordered messages survive a change of view.
    queues: BTreeMap<NodeId, VecDeque<Sent>>,
    views: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The members whose `Hello` each controller is still waiting for.
    hellos: BTreeMap<NodeId, (RingId, BTreeSet<NodeId>)>,
    histories: BTreeMap<Member, History>,
    seq: u64,
    interrupted: usize,
}

impl Network {
    fn collect(&mut self) {
        for (node, service) in &mut self.services {
            self.queues
                .entry(*node)
                .or_default()
                .extend(service.take_messages().into_iter().map(Sent::Peer));
            for output in service.take_outputs() {
                if let Output::Event(id, event) = output {
                    self.histories.entry((node.0, id.0 as u32)).or_default().record(&event);
                }
            }
        }
    }

    fn install(&mut self, members: &BTreeSet<NodeId>) {
        self.seq += 1;
        for node in members {
            let old = self.views.insert(*node, members.clone()).unwrap_or_default();
            let view = view(self.seq, &old, members);
            if let Some(service) = self.services.get_mut(node) {
                self.interrupted += usize::from(service.is_synchronizing());
                service.on_view(&view);
            }
            self.collect();
            let was_in_sync =
                self.hellos.remove(node).is_none_or(|(_, missing)| missing.is_empty());
            if !view.joined.is_empty() || !was_in_sync {
                self.hellos.insert(*node, (view.ring, members.clone()));
                self.queues.entry(*node).or_default().push_back(Sent::Hello(view.ring));
            }
        }
    }

    fn order_one(&mut self, from: NodeId) -> bool {
        let Some(sent) = self.queues.entry(from).or_default().pop_front() else { return false };
        for node in &self.views[&from] {
            match (&sent, self.services.get_mut(node)) {
                (Sent::Peer(data), Some(service)) => service.on_message(from, data),
                (Sent::Hello(ring), Some(service)) => service.on_hello(from, *ring),
                (_, None) => {}
            }
            if let (Sent::Hello(ring), Some((current, missing))) =
                (&sent, self.hellos.get_mut(node))
            {
                missing.retain(|member| *member != from || ring != current);
            }
        }
        self.collect();
        true
    }
}

/// Views arrive at any moment, also while the previous one is being synchronized.
#[test]
fn clients_see_virtual_synchrony_under_random_partitions() {
    let (all, mut interrupted) = (nodes(&[1, 2, 3, 4]), 0);
    for seed in 0..300 {
        let mut random = Random(seed);
        let mut net = Network {
            services: (1..=3).map(|n| (NodeId(n), Service::new(cluster(n, 4, "")))).collect(),
            queues: BTreeMap::new(),
            views: BTreeMap::new(),
            hellos: BTreeMap::new(),
            histories: BTreeMap::new(),
            seq: 0,
            interrupted: 0,
        };
        all.iter().for_each(|node| net.install(&[*node].into()));
        let mut clients: Vec<Member> = Vec::new();
        for step in 1..200_u32 {
            let node = NodeId(1 + random.below(3) as u32);
            let chosen = clients.get(random.below(clients.len().max(1))).copied();
            let service =
                |net: &mut Network, (node, pid): Member, work: &dyn Fn(&mut Service, ClientId)| {
                    work(net.services.get_mut(&NodeId(node)).unwrap(), ClientId(pid.into()));
                    net.collect();
                };
            match (random.below(40), chosen) {
                (0..=2, _) => {
                    let side: BTreeSet<NodeId> =
                        all.iter().copied().filter(|_| random.below(4) > 0).collect();
                    [&all - &side, side]
                        .iter()
                        .filter(|side| !side.is_empty())
                        .for_each(|side| net.install(side));
                }
                (3..=4, _) => {
                    clients.push((node.0, step));
                    service(&mut net, (node.0, step), &|service, id| {
                        service
                            .connect(id, Client { api: Api::Cpg, pid: step, max_message: 1 << 20 });
                        service.on_request(id, &join());
                    });
                }
                (5, Some(client)) => {
                    clients.retain(|other| *other != client);
                    service(&mut net, client, &|service, id| service.disconnect(id));
                }
                (6..=12, Some(client)) => service(&mut net, client, &|service, id| {
                    service.on_request(id, &mcast(&step.to_ne_bytes()))
                }),
                _ => drop(net.order_one(NodeId(1 + random.below(4) as u32))),
            }
        }
        net.install(&all);
        while all.iter().any(|node| net.order_one(*node)) {}
        interrupted += net.interrupted;

        clients.sort_unstable();
        for client in &clients {
            let history = &net.histories[client];
            assert_eq!(
                (&history.epochs.last().unwrap().0, history.last_ring),
                (&clients, net.seq),
                "seed {seed}"
            );
        }
        // Two clients that move together from one membership to the next have received the same messages.
        for (a, b) in clients.iter().flat_map(|a| clients.iter().map(move |b| (a, b))) {
            let shared = |client: &Member| -> Vec<_> {
                let pairs = net.histories[client].epochs.windows(2);
                let together = pairs.filter(|pair| {
                    pair.iter().all(|(members, _)| members.contains(a) && members.contains(b))
                });
                together.map(|pair| (&pair[0], &pair[1].0)).collect()
            };
            assert_eq!(shared(a), shared(b), "seed {seed}");
        }
    }
    assert!(interrupted > 300, "only {interrupted} exchanges were interrupted");
}
