//! The quorum and votequorum services. Both report the engine's verdict, and neither can change it.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::{NodeId, View};

use super::{ClientId, Output};
use crate::Cluster;
use crate::wire::{Builder, Packet, QuorumRequest, Status, VoteRequest, count};

const TRACK_CURRENT: u32 = 1;
const TRACK_CHANGES: u32 = 2;
const TRACK_CHANGES_ONLY: u32 = 4;

/// The IDs of replies and events.
mod id {
    pub const GET_QUORATE: u32 = 0;
    pub const TRACK_START: u32 = 1;
    pub const TRACK_STOP: u32 = 2;
    pub const VERDICT_V0: u32 = 3;
    pub const GET_TYPE: u32 = 4;
    pub const MODEL_GET_TYPE: u32 = 5;
    pub const VERDICT_V1: u32 = 6;
    pub const NODE_LIST_V1: u32 = 7;

    pub const VOTE_STATUS: u32 = 0;
    pub const VOTE_INFO: u32 = 1;
    pub const VOTE_VERDICT: u32 = 3;
    pub const VOTE_NODE_LIST: u32 = 5;
}

/// The form of the events that a client expects.
#[derive(Clone, Copy)]
enum Format {
    QuorumV0,
    QuorumV1,
    /// With the context that the client has passed.
    Votequorum(u64),
}

#[derive(Default)]
pub(super) struct Quorum {
    /// The libquorum clients that have selected model 1.
    model_v1: BTreeSet<ClientId>,
    trackers: BTreeMap<ClientId, Format>,
}

impl Quorum {
    pub(super) fn disconnect(&mut self, id: ClientId) {
        self.model_v1.remove(&id);
        self.trackers.remove(&id);
    }

    pub(super) fn on_view(&self, cluster: &Cluster, view: &View, out: &mut Vec<Output>) {
        let left: Vec<NodeId> = view.departed.iter().map(|(node, _)| *node).collect();
        let joined: Vec<NodeId> = view.joined.iter().copied().collect();
        for (id, format) in &self.trackers {
            out.extend(
                events(*format, cluster, view, &joined, &left)
                    .into_iter()
                    .map(|e| Output::Event(*id, e)),
            );
        }
    }

    pub(super) fn request(
        &mut self,
        id: ClientId,
        request: QuorumRequest,
        cluster: &Cluster,
        view: &View,
        out: &mut Vec<Output>,
    ) -> Packet {
        let number = |id, value| Builder::new(id).u32(24, value).build();
        match request {
            QuorumRequest::GetQuorate => number(id::GET_QUORATE, view.quorate.into()),
            // 1 means that there is a quorum provider.
            QuorumRequest::Initialize => number(id::GET_TYPE, 1),
            QuorumRequest::ModelInitialize { model: 0 } => number(id::MODEL_GET_TYPE, 1),
            QuorumRequest::ModelInitialize { model: 1 } => {
                self.model_v1.insert(id);
                number(id::MODEL_GET_TYPE, 1)
            }
            QuorumRequest::ModelInitialize { .. } => {
                Packet::status(id::MODEL_GET_TYPE, Status::InvalidParam)
            }
            QuorumRequest::TrackStart { flags } => {
                let format =
                    if self.model_v1.contains(&id) { Format::QuorumV1 } else { Format::QuorumV0 };
                Packet::status(id::TRACK_START, self.track(id, flags, format, cluster, view, out))
            }
            QuorumRequest::TrackStop => Packet::status(id::TRACK_STOP, self.untrack(id)),
        }
    }

    pub(super) fn vote_request(
        &mut self,
        id: ClientId,
        request: VoteRequest,
        cluster: &Cluster,
        view: &View,
        out: &mut Vec<Output>,
    ) -> Packet {
        match request {
            VoteRequest::GetInfo { node } => vote_info(node, cluster, view),
            VoteRequest::TrackStart { context, flags } => Packet::status(
                id::VOTE_STATUS,
                self.track(id, flags, Format::Votequorum(context), cluster, view, out),
            ),
            VoteRequest::TrackStop => Packet::status(id::VOTE_STATUS, self.untrack(id)),
        }
    }

    fn track(
        &mut self,
        id: ClientId,
        flags: u32,
        format: Format,
        cluster: &Cluster,
        view: &View,
        out: &mut Vec<Output>,
    ) -> Status {
        if flags & (TRACK_CURRENT | TRACK_CHANGES) != 0 {
            out.extend(
                events(format, cluster, view, &[], &[])
                    .into_iter()
                    .map(|event| Output::Event(id, event)),
            );
        }
        if self.trackers.contains_key(&id) {
            return Status::Exist;
        }
        if flags & (TRACK_CHANGES | TRACK_CHANGES_ONLY) != 0 {
            self.trackers.insert(id, format);
        }
        Status::Ok
    }

    fn untrack(&mut self, id: ClientId) -> Status {
        self.trackers.remove(&id).map_or(Status::NotExist, |_| Status::Ok)
    }
}

/// The node list, if the format has one, and then the verdict.
fn events(
    format: Format,
    cluster: &Cluster,
    view: &View,
    joined: &[NodeId],
    left: &[NodeId],
) -> Vec<Packet> {
    let (members, size, quorate) =
        (&view.members, count(view.members.len()), u32::from(view.quorate));
    let packets = match format {
        Format::QuorumV0 => {
            vec![
                Builder::new(id::VERDICT_V0)
                    .u32(24, quorate)
                    .u64(32, view.ring.seq)
                    .u32(40, size)
                    .nodes(members),
            ]
        }
        Format::QuorumV1 => {
            let list = Builder::new(id::NODE_LIST_V1).ring(24, view.ring).u32(40, size);
            let list = list.u32(48, count(joined.len())).u32(56, count(left.len()));
            let verdict =
                Builder::new(id::VERDICT_V1).u32(24, quorate).ring(32, view.ring).u32(48, size);
            vec![list.nodes(members).nodes(joined).nodes(left), verdict.nodes(members)]
        }
        Format::Votequorum(context) => {
            let list = Builder::new(id::VOTE_NODE_LIST)
                .u64(24, context)
                .ring(32, view.ring)
                .u32(48, size)
                .pad(56);
            let verdict = Builder::new(id::VOTE_VERDICT).u32(24, quorate).u64(32, context);
            let verdict = verdict.u32(40, count(cluster.nodes.len())).pad(48);
            let verdict =
                cluster.nodes.iter().map(|node| node.conf.id).fold(verdict, |verdict, node| {
                    verdict.nodes([&node]).append(&node_state(node, view).to_ne_bytes())
                });
            vec![list.nodes(members), verdict]
        }
    };
    packets.into_iter().map(Builder::build).collect()
}

/// 1 for a member, 2 for a dead node.
fn node_state(node: NodeId, view: &View) -> u32 {
    if view.members.contains(&node) { 1 } else { 2 }
}

/// The votes are those of the node list. A quorum device or a tie-breaker shows only in the verdict.
fn vote_info(node: u32, cluster: &Cluster, view: &View) -> Packet {
    /// The size of `res_lib_votequorum_getinfo`, which ends with the name of the quorum device.
    const SIZE: usize = 320;
    let Some(node) = cluster.node(node).map(|node| &node.conf) else {
        return Builder::with_status(id::VOTE_INFO, Status::NotExist).pad(SIZE).build();
    };
    let members = cluster.nodes.iter().filter(|node| view.members.contains(&node.conf.id));
    let total = members.map(|node| node.conf.votes).fold(0, u32::saturating_add);
    let (quorum, expected) = (cluster.quorum, cluster.quorum.expected_votes);
    let needed = if quorum.two_node { 1 } else { expected / 2 + 1 };
    let flags = u32::from(quorum.two_node)
        | u32::from(view.quorate) << 1
        | u32::from(quorum.wait_for_all) << 2;
    let fields = [
        node.id.0,
        node_state(node.id, view),
        node.votes,
        expected,
        expected,
        total,
        needed,
        flags,
    ];
    Builder::new(id::VOTE_INFO)
        .append(fields.map(u32::to_ne_bytes).as_flattened())
        .pad(SIZE)
        .build()
}
