//! Fixtures for the unit tests of components: a context as real controllers produce it, and the output of one call.

use std::collections::VecDeque;
use std::time::Duration;

use crm_core::cib::Element;
use crm_messaging::config::ClusterConf;
pub use crm_messaging::group::NodeId;
use crm_messaging::group::{Departure, ListId, RingId, View};
pub use crm_messaging::proto::peer::envelope::Body;

pub use super::Effect;
use super::cib::replica::{Chain, Replica, empty_cib};
pub use super::context::Context;
pub use super::events::Event;
pub use super::outbox::Outbox;
use super::{Controller, Durable, Input, Listing, Now, Reply, RequestId, Settings, wire};

pub const N1: NodeId = NodeId(1);
pub const N2: NodeId = NodeId(2);
pub const N3: NodeId = NodeId(3);
pub const CLIENT: RequestId = RequestId(7);
pub const NO_FENCING: &[(&str, &str)] = &[("stonith-enabled", "false")];
const START: Now = Now { mono: Duration::from_secs(100), wall_ms: 1_000_000 };

/// The settings of node `local` in a cluster of `nodes` nodes, which are named n1, n2 and so on.
pub fn settings(nodes: u32, local: u32) -> Settings {
    let entry = |n| format!("node {{\n name: n{n}\n nodeid: {n}\n ring0_addr: 127.0.0.{n}\n}}\n");
    let text = format!(
        "totem {{\n version: 2\n cluster_name: t\n}}\nquorum {{\n provider: corosync_votequorum\n}}\n\
         nodelist {{\n{}}}\n",
        (1..=nodes).map(entry).collect::<String>()
    );
    Settings {
        incarnation: format!("00000000-0000-0000-0000-{local:012}"),
        ..Settings::new(&ClusterConf::parse("cluster.conf", &text).unwrap(), NodeId(local))
    }
}

/// A view of the first `members` of three nodes. In ring 1 they have all joined; later the others were lost.
pub fn view(seq: u64, members: u32) -> View {
    View {
        ring: RingId { seq, representative: N1 },
        members: (1..=members).map(NodeId).collect(),
        joined: (1..=members).filter(|_| seq == 1).map(NodeId).collect(),
        departed: (members + 1..=3).map(|n| (NodeId(n), Departure::Lost)).collect(),
        quorate: members > 1,
        votes: members,
        expected_votes: 3,
    }
}

/// The context of n1, the coordinator of three synchronized nodes with these cluster properties.
pub fn context(properties: &[(&str, &str)]) -> Context {
    context_after_loss(3, properties)
}

/// The same after all but the first `survivors` nodes were lost.
pub fn context_after_loss(survivors: u32, properties: &[(&str, &str)]) -> Context {
    let mut members = controllers(properties);
    if survivors < 3 {
        members.truncate(survivors as usize);
        install(&mut members, &view(2, survivors));
    }
    members.swap_remove(0).context
}

/// The controllers of three synchronized nodes with these cluster properties.
pub fn controllers(properties: &[(&str, &str)]) -> Vec<Controller> {
    let mut members = new_controllers(properties);
    install(&mut members, &view(1, 3));
    members
}

/// The same before their first view.
pub fn new_controllers(properties: &[(&str, &str)]) -> Vec<Controller> {
    let mut set = Element::new("cluster_property_set").with("id", "cib-bootstrap-options");
    for (name, value) in properties {
        set.push(
            Element::new("nvpair").with("id", *name).with("name", *name).with("value", *value),
        );
    }
    let mut cib = empty_cib();
    cib.at_mut(&["configuration", "crm_config"]).unwrap().push(set);
    let replica = Replica::from_disk(cib, Chain::default(), VecDeque::new());
    (1..=3).map(|n| Controller::new(settings(3, n), replica.clone())).collect()
}

/// Passes one input to a controller. The messages that it sends are not delivered.
pub fn handle(controller: &mut Controller, input: Input) -> Output {
    Output { events: Vec::new(), effects: controller.handle(START, input) }
}

/// The delivery of a message.
pub fn message(from: NodeId, body: Body) -> Input {
    Input::Message { from, data: wire::encode(body) }
}

/// The first changed node list, which has the first `nodes` nodes.
pub fn changed_list(nodes: u32) -> Listing {
    Listing { id: ListId { ring: 1, step: 1 }, ..Listing::of(&settings(nodes, 1).conf) }
}

/// Delivers a view, and everything that follows from it on a perfect ring with perfect disks.
pub fn install(members: &mut [Controller], view: &View) {
    let count = members.len();
    let mut queue: VecDeque<_> = (0..count).map(|at| (at, Input::View(view.clone()))).collect();
    while let Some((at, input)) = queue.pop_front() {
        for effect in members[at].handle(START, input) {
            match effect {
                Effect::Send(data) => {
                    let from = members[at].context.local();
                    queue.extend(
                        (0..count).map(|to| (to, Input::Message { from, data: data.clone() })),
                    );
                }
                Effect::Store(_) | Effect::Mark(..) | Effect::Snapshot => {
                    let replica = members[at].replica();
                    let (era, version) = (replica.mark().era, replica.version().configuration());
                    queue.push_back((
                        at,
                        Input::Stored(Ok(Durable::of(era, version, replica.cib()))),
                    ));
                }
                _ => {}
            }
        }
    }
}

/// Advances both clocks.
pub fn pass(cx: &mut Context, ms: u64) {
    cx.now = Now { mono: cx.now.mono + Duration::from_millis(ms), wall_ms: cx.now.wall_ms + ms };
}

/// What a component has put out.
#[derive(Debug)]
pub struct Output {
    pub events: Vec<Event>,
    pub effects: Vec<Effect>,
}

/// Runs a call with an empty outbox.
pub fn output<T>(call: impl FnOnce(&mut Outbox) -> T) -> Output {
    let mut out = Outbox::default();
    call(&mut out);
    Output { events: out.take_events(), effects: out.take_effects() }
}

impl Output {
    pub fn is_empty(&self) -> bool {
        self.events.is_empty() && self.effects.is_empty()
    }

    /// The messages, without those that only add to the history.
    pub fn sent(&self) -> Vec<Body> {
        let message = |effect: &Effect| match effect {
            Effect::Send(data) => wire::decode(data.clone()),
            _ => None,
        };
        self.effects
            .iter()
            .filter_map(message)
            .filter(|body| !matches!(body, Body::Note(_)))
            .collect()
    }

    /// The kind of each reply, or of its refusal.
    pub fn replies(&self) -> Vec<String> {
        let kind = |effect: &Effect| match effect {
            Effect::Reply(_, Reply::Refused(why, _)) => Some(format!("{why:?}")),
            Effect::Reply(_, reply) => {
                Some(format!("{reply:?}").chars().take_while(char::is_ascii_alphabetic).collect())
            }
            _ => None,
        };
        self.effects.iter().filter_map(kind).collect()
    }
}
