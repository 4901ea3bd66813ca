//! Three controllers on a perfect ring, with sizes that are small enough to be exceeded.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use crm_api::proto::{self, commit_request::Change};
use crm_core::cib::Element;
use crm_messaging::group::{NodeId, RingId, View};
use crm_messaging::proto::peer::envelope::Body;

use crate::controller::cib::replica::{Chain, Replica, empty_cib};
use crate::controller::membership::{Sizes, WINDOW};
use crate::controller::testing::settings;
use crate::controller::{Controller, Durable, Effect, Input, Now, Reply, Request, RequestId, wire};

const SIZES: Sizes = Sizes { part: 2000, transfer: 200_000 };
const ALL: [u32; 3] = [1, 2, 3];

#[derive(Default)]
struct Cluster {
    members: BTreeMap<u32, Controller>,
    /// What each disk has.
    disks: BTreeMap<u32, Replica>,
    view: BTreeSet<u32>,
    ring: u64,
    queue: VecDeque<(u32, Bytes)>,
    ms: u64,
    parts: usize,
    failures: Vec<String>,
    refusals: Vec<String>,
}

impl Cluster {
    fn of(nodes: &[u32]) -> Cluster {
        let mut cluster = Cluster::default();
        cluster.form(nodes);
        cluster.run();
        cluster
    }

    /// Forms a view. Its new members start from their disks, and the other nodes lose power.
    fn form(&mut self, nodes: &[u32]) {
        self.ring += 1;
        self.queue.clear();
        let before = std::mem::replace(&mut self.view, nodes.iter().copied().collect());
        self.members.retain(|node, _| nodes.contains(node));
        for &node in nodes.iter().filter(|node| !before.contains(node)) {
            let stored = self.disks.get(&node);
            let cib = stored.map_or_else(empty_cib, |disk| disk.cib().clone());
            let links = stored.map(|disk| disk.links().clone()).unwrap_or_default();
            let mut replica =
                Replica::from_disk(cib, stored.map_or(Chain::default(), Replica::chain), links);
            if let Some(disk) = stored {
                replica.set_mark(disk.mark());
                replica.restore_revisions(disk.revisions().clone());
            }
            let mut controller = Controller::new(settings(3, node), replica);
            controller.context.membership.set_transfer_sizes(SIZES);
            self.members.insert(node, controller);
        }
        for &node in nodes {
            let is_new = |other: &&u32| !before.contains(other) || !before.contains(&node);
            let view = View {
                ring: RingId { seq: self.ring, representative: NodeId(nodes[0]) },
                members: nodes.iter().copied().map(NodeId).collect(),
                joined: nodes.iter().filter(is_new).copied().map(NodeId).collect(),
                departed: Vec::new(),
                quorate: nodes.len() > 1,
                votes: u32::try_from(nodes.len()).unwrap(),
                expected_votes: 3,
            };
            self.feed(node, Input::View(view));
        }
    }

    fn feed(&mut self, node: u32, input: Input) {
        let now = Now { mono: Duration::from_millis(self.ms), wall_ms: 1_000_000 + self.ms };
        let mut has_written = false;
        for effect in self.members.get_mut(&node).unwrap().handle(now, input) {
            match effect {
                Effect::Send(data) => self.send(node, data),
                Effect::Store(_) | Effect::Mark(..) | Effect::Snapshot => has_written = true,
                Effect::Event(event) if event.failed => self.failures.push(event.text),
                Effect::Reply(_, Reply::Refused(_, text)) => self.refusals.push(text),
                _ => {}
            }
        }
        if has_written {
            let replica = self.members[&node].replica().clone();
            let (era, version) = (replica.mark().era, replica.version().configuration());
            self.disks.insert(node, replica);
            self.feed(
                node,
                Input::Stored(Ok(Durable {
                    era,
                    version,
                    away: [].into(),
                    ticket_stamp: 0,
                    leases: Vec::new(),
                })),
            );
        }
    }

    fn send(&mut self, node: u32, data: Bytes) {
        if let Some(Body::State(_) | Body::Rejoin(_) | Body::Part(_)) = wire::decode(data.clone()) {
            assert!(data.len() <= SIZES.part + 32, "a message of {} bytes", data.len());
        }
        self.queue.push_back((node, data));
    }

    /// Delivers the next message, if there is one.
    fn step(&mut self) -> bool {
        let Some((from, data)) = self.queue.pop_front() else { return false };
        let is_part = matches!(wire::decode(data.clone()), Some(Body::Part(_)));
        self.parts += usize::from(is_part);
        for node in self.view.clone() {
            self.feed(node, Input::Message { from: NodeId(from), data: data.clone() });
        }
        true
    }

    fn run(&mut self) {
        while self.step() {}
    }

    fn pass(&mut self, ms: u64) {
        self.ms += ms;
        self.view.clone().into_iter().for_each(|node| self.feed(node, Input::Tick));
    }

    /// Makes a request on n1.
    fn ask(&mut self, request: Request) -> Result<(), String> {
        self.feed(1, Input::Client { id: RequestId(1), request });
        self.run();
        self.refusals.pop().map_or(Ok(()), Err)
    }

    /// Sets a transient attribute of n1 to a value of this length, or deletes it.
    fn set(&mut self, name: &str, bytes: Option<usize>) -> Result<(), String> {
        self.ask(Request::UpdateAttribute(proto::AttributeUpdate {
            node: "n1".into(),
            name: name.into(),
            value: bytes.map(|bytes| "v".repeat(bytes)),
            transient: true,
            ..proto::AttributeUpdate::default()
        }))
    }

    fn commit(&mut self, command: &str, change: &str) -> Result<(), String> {
        self.ask(Request::Commit(Box::new(proto::CommitRequest {
            change: Some(Change::Patch(format!("<diff format='2'>{change}</diff>"))),
            author: "root".into(),
            command: command.into(),
            ..proto::CommitRequest::default()
        })))
    }

    /// Commits a resource with a description of this length.
    fn add(&mut self, id: &str, bytes: usize) -> Result<(), String> {
        let text = "d".repeat(bytes);
        let resource = format!("<primitive id='{id}' class='lsb' type='x' description='{text}'/>");
        self.commit(&format!("add {id}"), &create("/cib/configuration/resources", &resource))
    }

    fn cib(&self, node: u32) -> &Element {
        self.members[&node].replica().cib()
    }

    #[track_caller]
    fn assert_in_sync(&self, nodes: &[u32]) {
        for (node, member) in &self.members {
            assert_eq!(member.is_in_sync(), nodes.contains(node), "n{node}");
            assert!(
                !nodes.contains(node) || self.cib(*node) == self.cib(nodes[0]),
                "n{node} differs"
            );
        }
    }

    fn warns_of(&self, text: &str) -> bool {
        self.members[&1].state_reply().troubles.iter().any(|trouble| trouble.contains(text))
    }
}

fn create(path: &str, element: &str) -> String {
    format!("<change operation='create' path=\"{path}\" position='0'>{element}</change>")
}

#[test]
fn a_state_larger_than_a_message_arrives_in_parts_however_long_that_takes() {
    let mut cluster = Cluster::of(&[1, 2]);
    cluster.set("big", Some(100_000)).unwrap();
    cluster.form(&ALL);
    cluster.parts = 0;
    while cluster.step() {
        assert!(cluster.queue.len() <= 4 * WINDOW, "{} messages wait", cluster.queue.len());
        cluster.pass(2000);
    }
    assert!(cluster.parts > 50, "{}", cluster.parts);
    cluster.assert_in_sync(&ALL);
    assert!(cluster.cib(3).to_string().len() > 100_000);
    assert!(
        !cluster.failures.iter().any(|text| text.contains("synchronize")),
        "{:?}",
        cluster.failures
    );
}

#[test]
fn a_new_view_restarts_a_transfer() {
    let mut cluster = Cluster::of(&[1, 2]);
    cluster.set("big", Some(100_000)).unwrap();
    cluster.form(&ALL);
    cluster.parts = 0;
    while cluster.parts < 10 {
        assert!(cluster.step());
    }
    cluster.form(&[1, 3]);
    cluster.run();
    cluster.assert_in_sync(&[1, 3]);
    assert!(cluster.cib(3).to_string().len() > 100_000);
}

#[test]
fn a_join_that_cannot_succeed_leaves_the_members_working() {
    let mut cluster = Cluster::of(&[1, 2]);
    cluster.set("big", Some(300_000)).unwrap();
    cluster.form(&ALL);
    cluster.run();
    cluster.assert_in_sync(&[1, 2]);
    assert!(cluster.warns_of("n3 cannot join, because the CIB is too large"));
    cluster.add("still", 0).unwrap();
    assert!(cluster.cib(2).find_id("still").is_some());
    cluster.set("big", None).unwrap();
    cluster.form(&[1, 2]);
    cluster.form(&ALL);
    cluster.run();
    cluster.assert_in_sync(&ALL);
    assert!(!cluster.warns_of("too large"));
}

#[test]
fn a_change_past_the_size_limit_is_refused_and_the_cib_can_be_made_smaller() {
    let mut cluster = Cluster::of(&ALL);
    cluster.members.get_mut(&1).unwrap().commits.set_size_limit(100_000);
    cluster.add("large", 80_000).unwrap();
    let before = cluster.cib(1).clone();
    for refused in [cluster.add("more", 30_000), cluster.set("more", Some(30_000))] {
        assert!(refused.unwrap_err().contains("the limit is"));
    }
    assert_eq!(cluster.cib(1), &before);
    assert!(cluster.warns_of("the CIB is"));
    // Small changes have a margin, which ends too.
    let small = (0..100).take_while(|n| cluster.set(&format!("a{n}"), Some(1000)).is_ok()).count();
    assert!((22..32).contains(&small), "{small}");
    cluster.set("a0", None).unwrap();
    let path = "/cib/configuration/resources/primitive[@id='large']";
    cluster.commit("delete", &format!("<change operation='delete' path=\"{path}\"/>")).unwrap();
    cluster.pass(30_000);
    assert!(!cluster.warns_of("the CIB is"));
    cluster.add("more", 30_000).unwrap();
}

#[test]
fn commits_cannot_nest_the_cib_deeper_than_it_can_be_parsed() {
    let mut cluster = Cluster::of(&ALL);
    cluster.add("p", 0).unwrap();
    let rules = |from: usize, to: usize, score: &str| {
        let innermost = format!("<expression id='e{to}' attribute='a' operation='defined'/>");
        (from..to)
            .rev()
            .fold(innermost, |inner, n| format!("<rule id='r{n}' {score}>{inner}</rule>"))
    };
    let location =
        format!("<rsc_location id='l' rsc='p'>{}</rsc_location>", rules(0, 100, "score='1'"));
    cluster.commit("outer", &create("/cib/configuration/constraints", &location)).unwrap();
    let path = format!("/cib/configuration/constraints/rsc_location{}", "/rule".repeat(100));
    let refusal =
        cluster.commit("inner", &create(&path, &rules(100, 200, "score='1'"))).unwrap_err();
    assert!(refusal.contains("nest"), "{refusal}");
    cluster.commit("inner", &create(&path, &rules(100, 121, "score='1'"))).unwrap();
    crm_core::cib::parse(&cluster.cib(1).to_string()).unwrap();
}

/// n1 and n2 acknowledge a commit and lose power `pause_ms` later. n2 comes back with an older copy of its disk, and
/// forms a majority with n3 before n1 is back.
fn restore_an_old_disk(pause_ms: u64) -> Cluster {
    let mut cluster = Cluster::of(&ALL);
    cluster.add("first", 0).unwrap();
    let copy = cluster.disks[&2].clone();
    cluster.form(&[1, 2]);
    cluster.run();
    cluster.add("last", 0).unwrap();
    cluster.pass(pause_ms);
    cluster.form(&[]);
    cluster.disks.insert(2, copy);
    for nodes in [&[2, 3][..], &ALL] {
        cluster.form(nodes);
        cluster.run();
    }
    cluster
}

#[test]
fn an_acknowledged_commit_that_the_cluster_lost_returns_with_its_node() {
    let cluster = restore_an_old_disk(1000);
    cluster.assert_in_sync(&ALL);
    assert!(cluster.disks[&3].cib().find_id("last").is_some());
}

#[test]
fn a_commit_that_is_dropped_is_named() {
    let cluster = restore_an_old_disk(0);
    cluster.assert_in_sync(&ALL);
    let dropped: Vec<_> =
        cluster.failures.iter().filter(|text| text.contains("dropped commits")).collect();
    assert!(
        matches!(dropped[..], [text] if text.contains("(add last)") && !text.contains("first")),
        "{dropped:?}"
    );
}
